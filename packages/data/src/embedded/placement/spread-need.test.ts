import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Entities, type EntitiesOptions, entities, entity } from '../../index.ts'
import { SimulatedRows } from '../../testing/simulated-rows.ts'
import { SpreadNeed, type TypeLoad } from './spread-need.ts'

/** @param own the share of the node's time that the handlers of the type take, with 0.5 ms each */
function loadOf(busy: number, own: number, messageMs = 0.3): TypeLoad {
  const shards = [{ shard: 1, busy: own, callsPerSecond: 2_000 * own, cuts: [], standbys: [] }]
  return { node: '', busy, shards, messageMs, isCostly: false }
}
const IDLE = loadOf(0.02, 0)

/** Observes a load each second. @returns the second in which the type spreads; -1 for none */
function spreadsAt(loadAt: (second: number) => TypeLoad[]): number {
  const need = new SpreadNeed()
  return Array.from({ length: 60 }).findIndex((_, second) => need.observe(loadAt(second), 1_000 * second))
}

test('a type with cheap handlers spreads after it has saturated its node for 3 s', (t) => {
  for (let percent = 0; percent <= 100; percent += 5)
    t.is(
      spreadsAt(() => [loadOf(percent / 100, percent / 200), IDLE, IDLE]),
      percent < 80 ? -1 : 3,
    )
})

test('leaders stay together in a burst, with cheap messages, beside a busy neighbour, and if no node has room (P7)', (t) => {
  const bursts = spreadsAt((second) => [second % 4 < 3 ? loadOf(1, 0.5) : IDLE, IDLE, IDLE])
  const cheap = spreadsAt(() => [loadOf(1, 0.5, 0.02), IDLE, IDLE])
  const neighbour = spreadsAt(() => [loadOf(1, 0.05), IDLE, IDLE])
  const allBusy = spreadsAt(() => [loadOf(1, 0.5), loadOf(0.9, 0), loadOf(0.9, 0)])
  t.deepEqual({ bursts, cheap, neighbour, allBusy }, { bursts: -1, cheap: -1, neighbour: -1, allBusy: -1 })
})

interface Worker {
  /** Takes that much CPU time, and changes nothing. @returns the name of the node */
  work: (ms: number) => string
}
const Worker = protocol<Worker>('worker')
const NODES = ['a', 'b', 'c']

interface Cluster {
  readonly world: World
  /** Sends work to 16 entities each second. @returns the nodes that ran it, for each second */
  run(seconds: number, cores: number, from?: string): Promise<string[]>
}

/** @param unmeasured the nodes whose runtime measures no load */
async function cluster(options: EntitiesOptions, unmeasured: readonly string[] = []): Promise<Cluster> {
  const world = new World({ seed: 1 })
  const joined = new Map<string, Entities<Worker>>()
  for (const name of NODES)
    world.add(name, async (node) => {
      let busyMs = 0
      const clock = {
        now: () => node.runtime.clock.now(),
        wall: () => node.runtime.clock.wall(),
        ...(!unmeasured.includes(name) && { busyMs: () => busyMs }),
      }
      const membership = { minMembers: 2, foundAfterMs: 100 }
      const runtime = { ...node.runtime, clock }
      const system = await node.createSystem({ seeds: node.others, membership, runtime, log: false })
      const work = (ms: number): string => {
        busyMs += ms
        return name
      }
      const worker = entity(Worker, () => ({ work }))
      joined.set(
        name,
        entities(system, worker, { disk: node.disk, rows: new SimulatedRows().mount(system), ...options }),
      )
    })
  await world.start()
  await world.advance(3_000)
  const run = async (seconds: number, cores: number, from = 'a'): Promise<string[]> => {
    const places: string[] = []
    for (let second = 0; second < seconds; second++) {
      const ask = (i: number) =>
        joined
          .get(from)!
          .get(`k${i}`)
          .ask('work', (1_000 * cores) / 16)
      const nodes = await world.during(Promise.all(Array.from({ length: 16 }, (_, i) => ask(i))))
      places.push([...new Set(nodes)].sort().join(''))
      await world.advance(1_000)
    }
    return places
  }
  return { world, run }
}

/** The number of nodes in each phase. */
const phasesOf = (places: readonly string[]): number[] =>
  places.filter((place, i) => place !== places[i - 1]).map((place) => place.length)

slowTest('cheap entities stay together, and costly ones spread at a low load and stay so (P8)', async (t) => {
  const { run } = await cluster({})
  t.deepEqual(phasesOf(await run(8, 0.01)), [1])
  t.is(phasesOf(await run(12, 0.1)).at(-1), 3)
  t.deepEqual(phasesOf(await run(40, 0)), [3])
})

slowTest('entities with spread: false stay on a saturated node', async (t) => {
  const { run } = await cluster({ spread: false })
  t.deepEqual(phasesOf(await run(10, 1)), [1])
})

slowTest('entities stay spread after a restart of all nodes (P8) [release]', async (t) => {
  const { world, run } = await cluster({ shards: 4 })
  await run(15, 0.1)
  for (const name of NODES) world.crash(name)
  await world.start()
  await world.advance(60_000)
  t.deepEqual(phasesOf(await run(3, 0)), [3])
})

slowTest('entities stay spread while a node reports no load [release]', async (t) => {
  const { run } = await cluster({}, ['b'])
  t.deepEqual(phasesOf(await run(40, 0)), [3])
})
