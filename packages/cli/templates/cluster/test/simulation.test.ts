import { test } from 'node:test'
import { assertNoViolations, explore } from 'troupe/testkit'
import { theatre } from './scenario.ts'

test('no seat is given away twice, whatever happens to the cluster', async (t) => {
  const exploration = await explore(theatre, { seeds: 10 })
  for (const { message } of exploration.caveats) t.diagnostic(message)
  assertNoViolations(exploration)
})
