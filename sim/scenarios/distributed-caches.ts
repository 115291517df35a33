import { type Protocol, protocol, type Ref } from '@troupe/core'
import { type Cache, cache, distributedCache, MemoryStore } from '@troupe/strategies/caching'
import {
  type Checker,
  type FaultKind,
  type HistoryEvent,
  type Scenario,
  type SimulatedClient,
  type SimulatedNode,
  scenario,
  versionedSessions,
} from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'

const NAMES = ['n1', 'n2', 'n3'] as const
const KEYS = ['x', 'y'] as const

/** A value is its row plus this multiple of the `version` of the program that has loaded it. 0 stands for no version. */
const SHAPE = 1_000_000

/** One protocol for each cache: all clients must place keys on the same ones. */
const tokens: ReadonlyMap<string, Protocol<Cache<number>>> = new Map(
  NAMES.map((name) => [name, protocol<Cache<number>>(`cache-${name}`)]),
)

/** The rows of a database that no fault reaches, each with the number of its last write. */
const rows = (): Map<string, number> => new Map()

/** The database, from one node: each way takes up to 10 ms. */
export class Database {
  readonly #node: SimulatedNode | SimulatedClient
  readonly #rows: Map<string, number>

  constructor(node: SimulatedNode | SimulatedClient) {
    this.#node = node
    this.#rows = node.outside(rows)
  }

  async read(key: string, shape: number): Promise<number> {
    await this.#way()
    const version = this.#rows.get(key) ?? 0
    await this.#way()
    return version + shape * SHAPE
  }

  async write(key: string): Promise<number> {
    await this.#way()
    const version = (this.#rows.get(key) ?? 0) + 1
    this.#rows.set(key, version)
    return version
  }

  #way(): Promise<void> {
    const { random, runtime } = this.#node
    return new Promise((resolve) => void runtime.scheduler.after(random.below(10), resolve))
  }
}

/** A client's view of the database, and its distributed cache. */
interface User {
  readonly database: Database
  readonly cache: Ref<Cache<number>>
  readonly shape: number
}

const users = new WeakMap<SimulatedClient, User>()

/** Returns null until all caches are known, because each client must place keys alike. */
function userOf(client: SimulatedClient, failover: boolean, shapes: readonly number[]): User | null {
  const known = users.get(client)
  if (known !== undefined) return known
  if ([...tokens.values()].some((token) => client.system.findAll(token).length === 0)) return null
  const database = new Database(client)
  const shape = shapes[client.random.stream('shape').below(shapes.length)]!
  const front = distributedCache<number>({
    // A cache that is down keeps its keys until it is back.
    caches: () => Object.fromEntries([...tokens].map(([name, token]) => [name, client.system.findAll(token)[0]])),
    load: (key) => database.read(key, shape),
    version: shape || undefined,
    loadTimeoutMs: 300,
    timeoutMs: 100,
    awayTimeoutMs: 200,
    nearAfter: 1,
    failover,
  })
  const user = { database, cache: client.system.spawn(front), shape }
  users.set(client, user)
  return user
}

/** Latest acknowledged version of a key. */
interface Written {
  readonly version: number
  readonly event: HistoryEvent
}

/**
 * A read that begins after a write was acknowledged, to any client, returns nothing older. Answers have a `version`.
 */
export const neverOlder: Checker = {
  name: 'never older than acknowledged',
  check(history) {
    const written = new Map<string, Written>()
    const reading = new Map<number | string, { readonly event: HistoryEvent; readonly since: Written | undefined }>()
    for (const event of history) {
      const { process, type, f, key = '' } = event
      const latest = written.get(key)
      if (type === 'invoke') reading.set(process, { event, since: latest })
      if (type !== 'ok') continue
      const { version } = event.value as { version: number }
      const { event: call, since } = reading.get(process)!
      if (f !== 'read') {
        if (latest === undefined || latest.version < version) written.set(key, { version, event })
      } else if (since !== undefined && version < since.version) {
        const message = `${process} read version ${version} of ${key} after ${since.version} was acknowledged`
        return { verdict: 'illegal', message, conflict: [since.event, call, event] }
      }
    }
    return { verdict: 'ok' }
  },
}

/** A read returns only values of its client's version. Answers have `isForeign`. */
const ownVersion: Checker = {
  name: 'values of the own version',
  check(history) {
    const read = history.find(({ type, value }) => type === 'ok' && (value as { isForeign?: true }).isForeign)
    if (read === undefined) return { verdict: 'ok' }
    return { verdict: 'illegal', message: `${read.process} read a value of another version`, conflict: [read] }
  },
}

/**
 * @param failover whether the next owner takes changes of one that is out of reach
 * @param shapes the versions of values, from which each client and each start of a node draws one
 */
export function cachesUnder(
  name: string,
  kinds: readonly FaultKind[],
  failover: boolean,
  shapes: readonly number[] = [0],
): Scenario {
  return scenario({
    name,
    nodes: NAMES,
    clients: 3,
    durationMs: 8_000,
    convergeMs: 20_000,
    thinkMs: 15,
    faults: { kinds, meanGapMs: 400 },
    network: SITE,
    async start(node) {
      const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 })
      const database = new Database(node)
      const shape = shapes[node.random.stream('shape').below(shapes.length)]!
      // Some caches load rows themselves, others let the client load them.
      const load =
        node.random.stream('loader').below(2) === 0 ? {} : { load: (key: string) => database.read(key, shape) }
      const owner = cache<number>(() => new MemoryStore(), { lendMs: 3_000, version: shape || undefined, ...load })
      system.register(tokens.get(node.name)!, system.spawn(owner))
    },
    async client(client) {
      const user = userOf(client, failover, shapes)
      if (user === null) return
      const key = KEYS[client.random.below(KEYS.length)]!
      if (client.random.below(8) > 0) {
        await client.operation('read', { key, read: true }, async () => {
          const value = (await user.cache.ask('get', key)) ?? user.shape * SHAPE
          const isForeign = Math.floor(value / SHAPE) !== user.shape
          return { version: value % SHAPE, ...(isForeign && { isForeign }) }
        })
        return
      }
      await client.operation('write', { key }, async () => {
        const version = await user.database.write(key)
        if (client.random.below(10) === 0) await user.cache.ask('clear')
        else await user.cache.ask('delete', key)
        return { version }
      })
    },
    checkers: [versionedSessions(), neverOlder, ownVersion],
  })
}

/**
 * Distributed cache with copies near its clients: crashes, pauses, partitions and wrong clocks. No read is older than
 * an earlier one of the same client, or than an acknowledged write.
 */
export const distributedCaches: Scenario = cachesUnder(
  'distributed-caches',
  ['crash', 'pause', 'partition', 'clog', 'reset', 'clock', 'slow'],
  false,
)
