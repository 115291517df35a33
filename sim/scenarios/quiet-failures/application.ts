/** The program of the nodes: a keyspace with any strategy and a counter, on disks, in memory or in an engine, with their users. */
import { type ActorSystem, type Clock, protocol } from '@troupe/core'
import {
  type EntityRef,
  entities,
  entity,
  type Keyspace,
  type KeyspaceOptions,
  keyspace,
  MultiWriter,
  memoryEngine,
  query,
  type Replication,
  type RowsCopyOptions,
  store,
  Voting,
} from '@troupe/data'
import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import type { SimulatedNode } from '@troupe/testkit'
import { replicationOf } from '../../../packages/data/src/keyspace/strategies.ts'
import type { Found } from '../../../packages/data/src/rows/operations.ts'
import { resolving } from '../../shared/faults/addresses.ts'

const STRATEGIES = {
  consensus: () => new Majority(),
  primaryBackup: () => new PrimaryBackup(),
  synchronous: () => new Synchronous({ copies: 3 }),
  asynchronous: () => new Asynchronous({ copies: 3 }),
  multiWriter: () => new MultiWriter(),
  voting: () => new Voting({ validate: () => true }),
} as const satisfies Readonly<Record<string, () => KeyspaceOptions['replicate']>>
const STORAGES = ['disks', 'disks', 'disks', 'memory', 'memory', 'engine'] as const
/** Users are patient, so a request fails only if Troupe has stopped making progress. */
export const PATIENT = { timeoutMs: 20_000 } as const
const THINK_MS = 600
/** Few, but large. */
const LARGE = { oneIn: 12, bytes: 150_000 } as const

interface Counter {
  add: () => number
  count: () => number
}

/** The handles of one process. */
export interface Services {
  readonly system: ActorSystem
  readonly rows: Keyspace<Uint8Array>
  readonly counter: EntityRef<Counter>
  /** Whether its own replica has a row. */
  holds(key: string): boolean
}

/** All that a run remembers outside of its machines. */
export class Records {
  readonly clock: Clock
  terms: { readonly strategy: keyof typeof STRATEGIES; readonly storage: (typeof STORAGES)[number] } | null = null
  readonly services: Map<string, Services> = new Map()
  /** The time of each acknowledged write, by key. */
  readonly written: Map<string, number> = new Map()
  increments = 0
  readonly failures: { readonly node: string; readonly sinceMs: number; readonly error: string }[] = []
  /** The nodes that were marked as down. */
  readonly downed: Set<string> = new Set()
  /** Whether users send requests. */
  isOpen = true
  #lastNumber = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  nextKey(): string {
    return `row-${++this.#lastNumber}`
  }
}

export const recordsOf = (clock: Clock): Records => new Records(clock)

/** Starts a node with the default timings. */
export async function startNode(node: SimulatedNode): Promise<void> {
  const { random } = node
  const records = node.outside(recordsOf)
  const strategies = Object.keys(STRATEGIES) as (keyof typeof STRATEGIES)[]
  records.terms ??= {
    strategy: strategies[random.below(strategies.length)]!,
    storage: STORAGES[random.below(STORAGES.length)]!,
  }
  const { strategy, storage } = records.terms
  const engine = storage === 'engine' ? node.outside(memoryEngine) : null
  const system = await node.createSystem({
    transport: resolving(node),
    ...(engine === null ? { seeds: node.others, membership: { minMembers: 2 } } : { membership: engine.membership }),
  })
  system.events.subscribe((event) => event.type === 'member-down' && records.downed.add(event.member.name))
  store(system, engine !== null ? { engine } : storage === 'disks' ? { disk: node.disk } : {})
  const { replicate, holds } = inspected(replicationOf(STRATEGIES[strategy]()))
  const rows = keyspace<Uint8Array>(system, 'rows', { shards: 1, ...(engine === null && { replicate }) })
  const counter = entities(system, counting, { shards: 1 }).get('visits')
  const services = { system, rows, counter, holds }
  records.services.set(node.name, services)
  const use = (): void => {
    if (records.isOpen) void request(node, services, records)
    system.after(random.below(2 * THINK_MS), use)
  }
  system.after(THINK_MS, use)
}

const counting = entity(protocol<Counter>('counter'), (ctx) => {
  const state = ctx.state({ count: 0 })
  return { add: () => ++state.count, count: query(() => state.count) }
})

async function request({ name, random }: SimulatedNode, { rows, counter }: Services, records: Records): Promise<void> {
  const sinceMs = records.clock.now()
  try {
    if (random.below(3) === 0) {
      await counter.ask('add', undefined, PATIENT)
      records.increments++
      return
    }
    const key = records.nextKey()
    await rows.put(key, new Uint8Array(random.below(LARGE.oneIn) === 0 ? LARGE.bytes : 20), PATIENT)
    records.written.set(key, records.clock.now())
  } catch (error) {
    records.failures.push({ node: name, sinceMs, error: String(error) })
  }
}

/** Gives the checker the state of the latest replica, past all of Troupe's own reports. */
function inspected(strategy: Replication): { readonly replicate: Replication } & Pick<Services, 'holds'> {
  let state: ReturnType<RowsCopyOptions['machine']> | null = null
  const copy: Replication['copy'] = (options) =>
    strategy.copy({ ...options, machine: () => (state = options.machine()) })
  const get = (target: Replication, name: keyof Replication): unknown => {
    const member = target[name]
    if (name === 'copy') return copy
    return typeof member === 'function' ? member.bind(target) : member
  }
  const holds = (key: string): boolean => {
    const found = state?.query({ kind: 'get', keys: [key] }) as Found | undefined
    return found !== undefined && 'rows' in found && found.rows[0] !== null
  }
  return { replicate: new Proxy(strategy, { get }), holds }
}
