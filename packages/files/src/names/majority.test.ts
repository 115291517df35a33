import { World } from '@troupe/testkit'
import test from 'ava'
import { whileMajority } from './majority.ts'

test('a lost quorum does not count empty replacements as replicas', async (t) => {
  const world = new World({ seed: 1 })
  world.add('a', async (node) => void (await node.createSystem({ transport: undefined })))
  await world.start()
  const nodes = [null, null, 'survivor', 'new-1', 'new-2'].map((name) => ({ name, copies: 1 }))
  const rows = { status: async () => ({ withoutMajority: 1, nodes }) }
  await t.throwsAsync(world.during(whileMajority(world.nodes.get('a').system, rows, new Promise(() => {}))), {
    message: 'the names have no quorum, with 2 of their replicas offline',
  })
})
