import { test } from 'node:test'
import { assertNoViolations, explore } from 'troupe/testkit'
import { bank } from './scenario.ts'

test('no money is lost or created, whatever happens to the cluster', async (t) => {
  const exploration = await explore(bank, { seeds: 5 })
  for (const { message } of exploration.caveats) t.diagnostic(message)
  assertNoViolations(exploration)
})
