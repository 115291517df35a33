import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Entities, type EntitiesOptions, entities, entity } from '../../index.ts'
import { SimulatedRows } from '../../testing/simulated-rows.ts'
import { type CpuLoad, SpreadNeed } from './spread-need.ts'

const costly = (busy: number): CpuLoad => ({ busy, messageMs: 0.5 })
const IDLE = costly(0.02)

/** Observes a load each second. @param loadAt the nodes' loads, the first one leading @returns the seconds of the changes */
function changesIn(seconds: number, loadAt: (second: number, isSpread: boolean) => CpuLoad[], isUsed = true): number[] {
  const need = new SpreadNeed()
  const changes: number[] = []
  for (let second = 0; second < seconds; second++) {
    const { isSpread } = need
    const others = loadAt(second, isSpread)
    const leaders = others.splice(0, isSpread ? others.length : 1)
    need.observe(leaders, others, isUsed, 1_000 * second)
    if (need.isSpread !== isSpread) changes.push(second)
  }
  return changes
}

/** Three nodes under a load that takes this many cores on one node, and a tenth more when it is spread. */
function nodesUnder(cores: number, isSpread: boolean): CpuLoad[] {
  if (!isSpread) return [costly(Math.min(1, cores)), IDLE, IDLE]
  return [0.5, 0.25, 0.25].map((share) => costly(Math.min(1, 1.1 * share * cores)))
}

test('a steady load of any size moves the leaders at most once', (t) => {
  for (let percent = 0; percent <= 400; percent += 5)
    t.deepEqual(
      changesIn(600, (_, isSpread) => nodesUnder(percent / 100, isSpread)),
      percent < 80 ? [] : [3],
    )
})

test('leaders stay together in a burst, with cheap messages, without requests, and if no node has room', (t) => {
  const bursts = changesIn(60, (second) => nodesUnder(second % 4 < 3 ? 1 : 0, false))
  const cheap = changesIn(60, () => [{ busy: 1, messageMs: 0.02 }, IDLE, IDLE])
  const unused = changesIn(60, () => nodesUnder(1, false), false)
  const allBusy = changesIn(60, () => [costly(1), costly(0.9), costly(0.9)])
  t.deepEqual({ bursts, cheap, unused, allBusy }, { bursts: [], cheap: [], unused: [], allBusy: [] })
})

test('the leaders of an unused type gather, although other work keeps the nodes busy', (t) => {
  const need = new SpreadNeed()
  need.follow(true)
  for (let second = 0; second <= 30; second++) need.observe([costly(0.4), costly(0.4)], [], false, 1_000 * second)
  t.false(need.isSpread)
})

test('a recurring overload lengthens the wait, until the leaders stay spread', (t) => {
  const changes = changesIn(3_600, (second, isSpread) => nodesUnder(second % 100 < 10 ? 2 : 0, isSpread))
  t.deepEqual(changes, [3, 40, 103, 170, 203])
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

/** @param unmeasured the nodes that report no load, like those of preview 3 */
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

slowTest('entities spread while reads saturate their node, and gather afterwards', async (t) => {
  const { run } = await cluster({ shards: 4 })
  t.deepEqual(phasesOf(await run(8, 0.6)), [1])
  t.deepEqual(phasesOf(await run(8, 1)), [1, 3])
  t.deepEqual(phasesOf(await run(40, 0.6)), [3])
  t.deepEqual(phasesOf(await run(40, 0.1)), [3, 1])
})

slowTest('a type with one shard and no rows splits and spreads under overload [release]', async (t) => {
  const { run } = await cluster({})
  t.deepEqual(phasesOf(await run(12, 1)), [1, 3])
  t.deepEqual(phasesOf(await run(40, 0.6)), [3])
  t.deepEqual(phasesOf(await run(40, 0.1)), [3, 1])
})

slowTest('entities with spread: false stay on a saturated node', async (t) => {
  const { run } = await cluster({ spread: false })
  t.deepEqual(phasesOf(await run(10, 1)), [1])
})

slowTest('the next controller keeps the entities spread [release]', async (t) => {
  for (const crashed of NODES) {
    const { world, run } = await cluster({ shards: 4 })
    await run(10, 1)
    world.crash(crashed)
    const survivor = NODES.find((name) => name !== crashed)
    t.deepEqual(phasesOf((await run(12, 0.6, survivor)).slice(3)), [2])
  }
})

slowTest('entities stay spread while a node reports no load [release]', async (t) => {
  const { run } = await cluster({}, ['b'])
  t.deepEqual(phasesOf(await run(40, 0)), [3])
})
