import { singleton } from '@troupe/core/cluster'
import { type Engine, type Entities, entities, memoryEngine, store } from '@troupe/data'
import { type SimulatedNode, World } from '@troupe/testkit'
import { type Counter, counterOn, desk, type Figures, IDLE_MS, KEYS, Queries, SETTLE_MS, sum } from './work.ts'

const PATIENT = { timeoutMs: 60_000 }

/**
 * Runs a cluster with entities and a singleton on the engine in memory, on virtual time. Every node uses both, then all are idle, then a
 * tenth are killed, and as many join.
 *
 * @throws {Error} if a change is lost or doubled, or a node has logged a warning or stopped
 */
export async function simulate(size: number): Promise<Figures> {
  const frames = new Map<string, number>()
  const world = new World({
    seed: 1,
    mode: 'fifo',
    trap: false,
    turnLimitMs: 600_000,
    observe: ({ kind, from }) => void (kind === 'sent' && frames.set(from, (frames.get(from) ?? 0) + 1)),
  })
  const queries = new Queries()
  const running = new Map<string, { readonly counters: Entities<Counter>; readonly ping: () => Promise<unknown> }>()
  const warnings: string[] = []
  const program = async (node: SimulatedNode): Promise<void> => {
    const engine: Engine = queries.counted(node.outside(memoryEngine))
    const system = await node.createSystem({
      membership: engine.membership,
      log: (level, _, line) => void ((level === 'warn' || level === 'error') && warnings.push(`${node.name}: ${line}`)),
    })
    store(system, { engine })
    const ref = singleton(system, { name: 'desk', service: () => desk })
    running.set(node.name, {
      counters: entities(system, counterOn(node.name)),
      ping: () => ref.ask('ping', undefined, PATIENT),
    })
  }
  const timed = async (work: Promise<unknown>): Promise<number> => {
    const startMs = world.nowMs
    await world.during(work)
    return world.nowMs - startMs
  }
  let added = 0
  /** Each node adds to a key, and each key is added to. */
  const addFromAll = (): Promise<unknown> => {
    const nodes = [...running.values()]
    const add = (i: number): Promise<number> =>
      nodes[i % nodes.length]!.counters.get(KEYS[i % KEYS.length]!).ask('add', undefined, PATIENT)
    const count = Math.max(nodes.length, KEYS.length)
    added += count
    return Promise.all(Array.from({ length: count }, (_, i) => add(i)))
  }
  const pingFromAll = (): Promise<unknown> => Promise.all([...running.values()].map(({ ping }) => ping()))

  for (let i = 0; i < size; i++) world.add(`n${i}`, program)
  await world.start()
  const startMs = await timed(addFromAll())
  await world.during(pingFromAll())
  await world.advance(SETTLE_MS)

  frames.clear()
  queries.reset()
  await world.advance(IDLE_MS)
  const seconds = IDLE_MS / 1_000
  const idle = {
    messages: sum(frames.values()) / size / seconds,
    mostMessages: Math.max(...frames.values()) / seconds,
    queries: queries.queries / size / seconds,
    rows: queries.rows / size / seconds,
    links: Math.max(...Array.from(world.nodes.values(), ({ system }) => system.peers.length)),
  }

  const first = running.get('n0')!.counters
  const hosts = await world.during(Promise.all(KEYS.map((key) => first.get(key).ask('where', undefined, PATIENT))))
  // The oldest node has the singleton, and the others have entities.
  const oldest = world.nodes.get('n0')!.system.members[0]!.name
  const victims = [...new Set([oldest, ...hosts, ...running.keys()])].slice(0, Math.ceil(size / 10))
  for (const name of victims) {
    world.crash(name)
    running.delete(name)
  }
  const failoverMs = await timed(addFromAll())
  await world.during(Promise.all(victims.map((name) => world.boot(name))))
  const joinMs = await timed(addFromAll())
  await world.advance(3_000)
  await world.during(pingFromAll())

  const last = running.get(victims[0]!)!.counters
  const counts = await world.during(Promise.all(KEYS.map((key) => last.get(key).ask('get', undefined, PATIENT))))
  const total = sum(counts)
  if (total !== added) throw new Error(`${added} increments were acknowledged, but the counters have ${total}`)
  const { nodes } = await world.during(last.status())
  if (nodes.length !== size) throw new Error(`the status lists ${nodes.length} of ${size} nodes`)
  for (const { name, system } of world.nodes.values())
    if (system.members.filter(({ state }) => state === 'up').length !== size) throw new Error(`${name} misses members`)
  if (warnings.length > 0) throw new Error(warnings[0])
  return { nodes: size, ...idle, hosts: new Set(hosts).size, startMs, failoverMs, joinMs }
}
