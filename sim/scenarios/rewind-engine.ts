import { protocol } from '@troupe/core'
import {
  type Entities,
  entities,
  entity,
  exportBackup,
  type Keyspace,
  keyspace,
  memoryEngine,
  store,
} from '@troupe/data'
import type { SimulatedNode } from '@troupe/testkit'
import { storeScenario } from '../shared/checks/true-status.ts'
import { faultyEngine } from '../shared/faults/engine.ts'

interface List {
  append: (id: number) => void
  read: () => readonly number[]
}

const list = entity(protocol<List>('list'), (ctx) => {
  const state = ctx.state({ ids: [] as number[] })
  return { append: (id) => void state.ids.push(id), read: () => state.ids }
})

/** So many that some get no write after a rewind, which would hide a stale state. */
const KEYS = Array.from({ length: 80 }, (_, i) => `${i}`)
const DURATION_MS = 12_000
const PATIENT = { timeoutMs: 60_000 } as const

/** The events of a run, numbered in their order. */
class Ledger {
  lastEvent = 0
  /** The id of an append is the number of its start. */
  readonly acknowledged: { readonly key: string; readonly id: number; readonly end: number }[] = []
  /** The database has lost all that happened between these two events. */
  readonly rewinds: { readonly from: number; readonly to: number }[] = []
  isOver = false
  /** The latest start of each node, with the rows that its watch has shown. */
  readonly nodes = new Map<string, { lists: Entities<List>; rows: Keyspace<number>; mirror: Map<string, number> }>()
}

const ledgerOf = (): Ledger => new Ledger()

/**
 * The engine in memory is rewound under load, as in a failover to an asynchronous standby. Only saves from the lost period are missing
 * afterwards, none is doubled, the entities have their stored states, and each watch shows the stored rows.
 */
export const rewindEngine = storeScenario({
  name: 'rewind-engine',
  nodes: { min: 1, max: 4 },
  durationMs: DURATION_MS,
  convergeMs: 120_000,
  faults: { kinds: ['crash', 'pause', 'partition', 'reset', 'slow'] },
  async start(node) {
    const engine = faultyEngine(node, 8_000, 2_000)
    const system = await node.createSystem({ membership: engine.membership, exitWhenDown: true })
    const { random } = node
    const ledger = node.outside(ledgerOf)
    store(system, { engine })
    const lists = entities(system, list, { shards: 4 })
    const rows = keyspace<number>(system, 'rows', { shards: 2 })
    const mirror = new Map<string, number>()
    rows.watch({ initial: true, onLost: () => mirror.clear() }, ({ key, value }) =>
      value === undefined ? mirror.delete(key) : mirror.set(key, value),
    )
    ledger.nodes.set(node.name, { lists, rows, mirror })
    const write = (): void => {
      if (ledger.isOver) return
      const key = KEYS[random.below(KEYS.length)]!
      const id = ++ledger.lastEvent
      const appended = lists.get(key).ask('append', id)
      // A request that fails may or may not have had its effect, and the checks allow both.
      void Promise.allSettled([
        appended.then(() => ledger.acknowledged.push({ key, id, end: ++ledger.lastEvent })),
        random.below(3) === 0 ? rows.delete(key) : rows.put(key, id),
      ])
      system.after(random.below(random.below(8) === 0 ? 2_000 : 100), write)
    }
    write()
    scheduleRewind(node)
  },
  async settle(cluster) {
    const { world } = cluster
    const anyNode = (): SimulatedNode => cluster.nodes.values().next().value!
    const ledger = anyNode().outside(ledgerOf)
    const complain = (name: string, message: string): void =>
      void world.violations.push({ kind: 'safety', name, message, atMs: world.nowMs })
    ledger.isOver = true
    // Requests time out, and a node that is down restarts.
    await cluster.sleep(20_000)
    const first = anyNode()
    const { lists, rows } = ledger.nodes.get(first.name)!
    const stored = new Map<string, unknown>()
    for await (const line of exportBackup(store(first.system).backup())) {
      const { entity, key, state } = JSON.parse(line)
      if (entity !== undefined) stored.set(key, state.ids)
    }
    for (const key of KEYS) {
      const ids = await lists.get(key).ask('read', undefined, PATIENT)
      if (`${ids}` !== `${stored.get(key) ?? ''}`)
        complain('stored state', `${key} has ${ids}, its row ${stored.get(key)}`)
      if (new Set(ids).size < ids.length) complain('once', `${key} has an append twice: ${ids}`)
      for (const { id, end } of ledger.acknowledged.filter((one) => one.key === key && !ids.includes(one.id)))
        if (!ledger.rewinds.some(({ from, to }) => from < end && id < to))
          complain('durable', `${key} lacks the append ${id}, which no rewind has touched`)
    }
    const listed: string[] = []
    for await (const { key, value } of rows.list()) listed.push(`${key},${value}`)
    for (const [name, { mirror }] of ledger.nodes)
      if (`${[...mirror].sort()}` !== `${listed}`)
        complain('watch', `${name} shows ${[...mirror].sort()} for ${listed}`)
  },
})

function scheduleRewind(node: SimulatedNode): void {
  const { random, system } = node
  const ledger = node.outside(ledgerOf)
  system.after(1_000 + random.below(DURATION_MS / 2), () => {
    const from = ++ledger.lastEvent
    const earlier = ledger.rewinds.length
    const rewind = node.outside(memoryEngine).snapshot()
    system.after(random.below(4_000), () => {
      // A standby never has writes that its primary has lost.
      if (ledger.isOver || ledger.rewinds.length > earlier) return
      rewind()
      ledger.rewinds.push({ from, to: ++ledger.lastEvent })
    })
  })
}
