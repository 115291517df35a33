import type { ActorSystem } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Keyspace, keyspace, type StoreOptions, store } from '../../index.ts'

interface Site {
  readonly stores: number
  readonly others: number
  readonly program: (system: ActorSystem) => unknown
  readonly inMemory?: boolean
  /** Default: the nodes with a store. */
  readonly seeds?: readonly string[]
}

const plain = (): void => {}
const named = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`)

/** Starts all nodes together. The keyspace is that of the first one. */
async function start({ stores, others, program, inMemory, seeds = named('s', stores) }: Site) {
  const world = new World({ seed: 1 })
  const rows = new Map<string, Keyspace<number>>()
  const options = { seeds: seeds.map((name) => `sim://${name}`), membership: { minMembers: 2 }, log: false } as const
  const add = (name: string): void =>
    void world.add(name, async (node) => {
      const system = await node.createSystem(options)
      if (!name.startsWith('s')) return void program(system)
      const place: StoreOptions = inMemory ? { inMemory } : { disk: node.disk }
      store(system, place)
      rows.set(name, keyspace(system, 'rows', { shards: 1 }))
    })
  for (const name of [...named('s', stores), ...named('o', others)]) add(name)
  await world.start()
  const put = (timeoutMs: number): Promise<unknown> => world.during(rows.get('s0')!.put('k', 1, { timeoutMs }), 60_000)
  return { world, add, put }
}

for (const [what, program] of [
  ['members without a store', plain],
  ['members with an empty store', (system: ActorSystem) => store(system, {})],
  ['workers of another keyspace', (system: ActorSystem) => keyspace(system, 'jobs', { holdsCopies: false })],
] as const)
  for (const [stores, inMemory] of [
    [1, false],
    [3, false],
    [1, true],
  ] as const)
    test(`five ${what} do not hold up ${stores} with a store ${inMemory ? 'in memory' : 'on disk'}`, async (t) => {
      const { put } = await start({ stores, others: 5, program, inMemory })
      await t.notThrowsAsync(put(6_000))
    })

test('seeds without a store get 12 s to open one', async (t) => {
  const { put } = await start({ stores: 1, others: 2, program: plain, seeds: ['s0', 'o0', 'o1'] })
  await t.throwsAsync(put(11_000), { message: /is not initialized/ })
  await t.notThrowsAsync(put(4_000))
})

test('members without a store that come and go do not hold up the first start', async (t) => {
  const { world, add, put } = await start({ stores: 1, others: 1, program: plain })
  const scripts = async (): Promise<void> => {
    for (const name of named('script', 8).map((one) => `o-${one}`)) {
      add(name)
      await world.boot(name)
      await world.sleep(1_000)
      await world.stop(name)
    }
  }
  const running = scripts()
  await t.notThrowsAsync(put(6_000))
  await world.during(running, 60_000)
})

test('members without a store do not stand in for absent seeds', async (t) => {
  const { put } = await start({ stores: 1, others: 2, program: plain, seeds: named('s', 3) })
  await t.throwsAsync(put(40_000), { message: /is not initialized/ })
})
