import { protocol } from '@troupe/core'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import * as fc from 'fast-check'
import { type EntitiesOptions, entity } from '../../index.ts'
import { joinKeyspace } from '../../keyspace/join-keyspace.ts'
import { firstMap, type ShardMap } from '../../shards/shard-map.ts'
import { simulatedEntities } from '../../testing/simulated-entities.ts'
import { spreadMoves } from '../placement/rules/leaders.ts'
import type { LedShard } from '../placement/snapshot.ts'
import type { LeaderOptions } from './leader-placement.ts'

const NODES = ['a', 'b', 'c']

interface Cluster {
  readonly world: World
  /** The number of shards that each node leads, in all keyspaces. */
  counts(): readonly number[]
  /** The new leader of each change of leadership so far. */
  readonly changes: string[]
}

/** Three nodes with keyspaces of four shards. @param optionsOf called at each start of a node */
async function cluster(keyspaces: readonly string[], optionsOf: (node: string) => LeaderOptions): Promise<Cluster> {
  const world = new World({ seed: 1 })
  const leaders = new Map<string, string>()
  const changes: string[] = []
  for (const name of NODES)
    world.add(name, async (node) => {
      const membership = { minMembers: 2, foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, log: false })
      for (const keyspace of keyspaces) {
        const lead = (shard: number, isLeading: boolean): void => {
          if (!isLeading) return
          leaders.set(`${keyspace}/${shard}`, name)
          changes.push(name)
        }
        joinKeyspace(
          system,
          keyspace,
          { disk: node.disk },
          { ...optionsOf(name), kind: 'keyspace', lead, follow: () => {} },
        )
      }
    })
  await world.start()
  const counts = (): number[] => NODES.map((name) => [...leaders.values()].filter((leader) => leader === name).length)
  return { world, counts, changes }
}

slowTest('leaders are spread from the start and again after a restart, and then stay', async (t) => {
  const { world, counts, changes } = await cluster(['rows'], () => ({ leaders: 'spread', priority: 1 }))
  await world.advance(5_000)
  t.deepEqual(counts(), [2, 1, 1])
  t.is(changes.length, 4)

  world.crash('a')
  await world.advance(10_000)
  t.deepEqual(counts(), [0, 2, 2])

  changes.length = 0
  await world.during(world.boot('a'))
  await world.advance(30_000)
  t.deepEqual(counts(), [2, 1, 1])
  t.deepEqual(changes, ['a', 'a'])
})

slowTest('keyspaces give their odd shards to different nodes', async (t) => {
  const { world, counts, changes } = await cluster(['x', 'y', 'z'], () => ({ leaders: 'spread', priority: 1 }))
  await world.advance(5_000)
  t.deepEqual(counts(), [4, 4, 4])
  t.is(changes.length, 12)
})

slowTest('a node that keeps crashing gets no leaders', async (t) => {
  const { world, changes } = await cluster(['rows'], () => ({ leaders: 'spread', priority: 1 }))
  await world.advance(5_000)
  world.crash('a')
  await world.advance(10_000)
  changes.length = 0
  for (let i = 0; i < 4; i++) {
    await world.during(world.boot('a'))
    await world.advance(4_000)
    world.crash('a')
    await world.advance(1_000)
  }
  t.deepEqual(changes, [])
})

for (const leaders of ['spread', 'together'] as const)
  slowTest(
    `nodes with a higher priority lead all shards during a rolling update, with leaders ${leaders}`,
    async (t) => {
      const updated = new Set<string>()
      const { world, counts, changes } = await cluster(['rows'], (node) => ({
        leaders,
        priority: updated.has(node) ? 1 : 0,
      }))
      await world.advance(5_000)
      for (const name of NODES) {
        world.crash(name)
        await world.advance(3_000)
        updated.add(name)
        changes.length = 0
        await world.during(world.boot(name))
        await world.advance(15_000)
        const ledByOld = counts().filter((_, i) => !updated.has(NODES[i]!))
        t.true(ledByOld.every((count) => count === 0))
        t.true(changes.every((leader) => updated.has(leader)) && changes.length <= 4, changes.join())
      }
    },
  )

slowTest('idle entities run on one node, or on all with spread: true', async (t) => {
  const Where = protocol<{ where: () => string }>('where')
  const nodesWith = async (options: EntitiesOptions): Promise<number> => {
    const definitionOf = (name: string) => entity(Where, () => ({ where: () => name }))
    const { world, on, during } = await simulatedEntities(NODES, definitionOf, { shards: 4, ...options })
    await world.advance(5_000)
    const asks = Array.from({ length: 40 }, (_, i) => on('a').get(`k${i}`).ask('where'))
    return new Set(await during(Promise.all(asks))).size
  }
  t.is(await nodesWith({}), 1)
  t.is(await nodesWith({ spread: true }), 3)
  t.is(await nodesWith({ spread: false }), 1)
})

test('spreadMoves ends at the most even placement, and also ends when moves to one node fail', async (t) => {
  const nodes = ['a', 'b', 'c', 'd', 'e']
  const replicas = fc.shuffledSubarray(nodes, { minLength: 1, maxLength: 3 })
  const busiest = (leaders: readonly string[]): number =>
    Math.max(...nodes.map((node) => leaders.filter((leader) => leader === node).length))
  const placements = ([first, ...rest]: readonly string[][]): string[][] =>
    first === undefined ? [[]] : placements(rest).flatMap((others) => first.map((node) => [node, ...others]))

  const ends = (holders: string[][], failing: string | null): void => {
    const shards = holders.map((held, number) => {
      return { number, founders: [], first: null, copies: held.map((node) => ({ node, id: node })) }
    })
    const map: ShardMap = { ...firstMap('id', { partition: '', replicate: '', copies: 3 }, nodes), shards }
    const leaders = holders.map(([first]) => first!)
    const load = { rows: 0, bytes: 0, writesPerSecond: 0, readsPerSecond: 0 }
    for (let round = 0; ; round++) {
      const loads = leaders.map((leader, shard): LedShard => ({ ...load, shard, leader }))
      const moves = spreadMoves(map, loads, nodes).filter(({ copy }) => copy !== failing)
      if (moves.length === 0) break
      if (round === 20) throw new Error('the moves do not end')
      for (const { shard, copy } of moves) leaders[shard] = copy
    }
    if (failing === null) t.is(busiest(leaders), Math.min(...placements(holders).map(busiest)))
  }
  const holders = fc.array(replicas, { minLength: 1, maxLength: 7 })
  await fc.assert(fc.property(holders, fc.option(fc.constantFrom(...nodes), { freq: 2 }), ends), {
    numRuns: times(100, 5_000),
    examples: [[['dab', 'ebc', 'ace'].map((held) => [...held]), 'b']],
  })
})
