import { test } from 'node:test'
import { assertNoViolations, explore } from 'troupe/testkit'
import { pages } from './scenario.ts'

test('no saved note is lost, whatever happens to the server', async (t) => {
  const exploration = await explore(pages, { seeds: 5 })
  for (const { message } of exploration.caveats) t.diagnostic(message)
  assertNoViolations(exploration)
})
