import { test } from 'node:test'
import { assertNoViolations, explore } from 'troupe/testkit'
import { shop } from './scenario.ts'

test('no tea is sold twice, whatever happens to the network', async (t) => {
  const exploration = await explore(shop, { seeds: 50 })
  for (const { message } of exploration.caveats) t.diagnostic(message)
  assertNoViolations(exploration)
})
