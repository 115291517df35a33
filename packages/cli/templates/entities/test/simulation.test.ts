import { test } from 'node:test'
import { assertNoViolations, explore } from 'troupe/testkit'
import { bank } from './scenario.ts'

test('no money is lost or created, whatever happens to the cluster', async () => {
  assertNoViolations(await explore(bank, { seeds: 5 }))
})
