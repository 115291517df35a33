// [slow]
import test from 'ava'
import { type SimulatedNode, World } from 'troupe/testkit'
import { serve } from './cluster.ts'
import { parseFlags } from './flags.ts'
import { MEMBER, runLoad } from './load.ts'
import { formatReport } from './report.ts'

/** Runs the cluster and its load in virtual time. */
async function run(args: string, kill = (world: World, name: string): unknown => world.crash(name)) {
  const flags = parseFlags(args.split(' '))
  const world = new World({ seed: 1 })
  const server = async (node: SimulatedNode) => serve(await node.createSystem({ seeds: node.others, ...MEMBER }), flags)
  for (const name of ['a', 'b', 'c']) world.add(name, server)
  world.add('caller', (node) => node.createSystem({ seeds: node.others, ...MEMBER }))
  await world.start()

  const { system, runtime } = world.nodes.get('caller')!
  const add = (name: string) => {
    world.add(name, server)
    return world.boot(name)
  }
  return world.during(runLoad(system, runtime, { add, kill: (name) => kill(world, name) }, flags))
}

for (const args of [
  '--kill primary',
  '--kill youngest --balancing hash --eviction lru --writes behind --replication synchronous',
]) {
  test.serial(`the cluster loses a server, gains one, and keeps every write with ${args}`, async (t) => {
    const report = await run(args)
    t.log(formatReport(report))

    const serving = report.phases.map(({ answers }) => [...answers.values()].filter((count) => count > 0).length)
    t.deepEqual(serving, [3, 2, 3])
    t.true(report.phases.every(({ hits, misses }) => hits > 0 && misses > 0))
    t.true(report.acknowledged > 100)
    t.is(report.lost, 0)
    t.true(
      report.phases.reduce((sum, { failed }) => sum + failed, 0) <= 1,
      'only a write in flight on that server fails',
    )
  })
}

test.serial('asynchronous replication loses the writes that only the killed primary had', async (t) => {
  const report = await run('--kill primary --replication asynchronous', async (world, name) => {
    for (const other of ['a', 'b', 'c'].filter((each) => each !== name)) world.network.hold(name, other)
    await world.sleep(500)
    world.crash(name)
  })

  t.true(report.lost > 0)
})
