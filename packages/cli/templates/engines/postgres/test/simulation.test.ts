import { test } from 'node:test'
import { assertNoViolations, explore } from 'troupe/testkit'
import { bankOnEngine } from './on-engine.ts'

test('no money is lost or created, whatever happens to the cluster', async (t) => {
  const exploration = await explore(bankOnEngine, { seeds: 5 })
  for (const { message } of exploration.caveats) t.diagnostic(message)
  assertNoViolations(exploration)
})
