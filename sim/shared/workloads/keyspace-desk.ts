import {
  type ActorSystem,
  actor,
  type Deferred,
  type Disk,
  hash32,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import {
  ByHash,
  ByRange,
  type Engine,
  type Keyspace,
  type KeyspaceOptions,
  keyspace,
  RevisionConflictError,
  store,
} from '@troupe/data'
import {
  type Checker,
  counterInterval,
  linearizable,
  registerModel,
  type Scenario,
  type SimulatedClient,
  type SimulatedCluster,
  type SimulatedNode,
} from '@troupe/testkit'
import { agree, join } from '../checks/members.ts'
import { withIdleLinks } from '../faults/engine.ts'
import { BAD_LINKS, SITE } from '../faults/network.ts'
import { rowFilesOf } from '../faults/row-files.ts'
import { lastRead } from './last-read.ts'

/** Gives clients of the simulation access to the keyspace of each node. */
export interface Desk {
  get: (key: string) => number | null
  put: (row: Row) => void
  /** Stores the value with so much padding that it travels in parts. */
  putLarge: (row: Row) => void
  /** Returns whether the key had the value `from`. */
  cas: (change: { readonly key: string; readonly from: number | null; readonly to: number }) => boolean
  delete: (key: string) => void
  add: (row: Row) => void
  batch: (rows: readonly Row[]) => void
  list: (reverse: boolean) => readonly Row[]
  /** Returns whether no copy is missing or moving. */
  isWhole: () => boolean
  /** Drains a random node, or ends its draining. */
  drain: () => void
  /** Stops the system in order, and ends the process. */
  leave: () => void
}

interface Row {
  readonly key: string
  readonly value: number
}

/** A number, or a number that fills a large value. */
type Value = number | Uint8Array

export const Desk: Protocol<Desk> = protocol<Desk>('desk')

const MIN_SHARDS = 1
const LARGE_BYTES = 2_200_000
/** Two keys of one shard, so that one batch may change both. */
const PAIR = twoKeysOfOneShard()
const KEYS = ['x', 'y', ...PAIR] as const
/** Key of the sum, which `update` changes. */
export const SUM = 'sum'
export const TIMEOUT_MS = 2_000
/** Most rows that are written once, and must be in each later listing. */
const MOST_KEPT = 8

function twoKeysOfOneShard(): readonly [string, string] {
  const first = 'pair/0'
  // Keys with the same highest 8 bits share a shard, because no run has that many shards.
  const isNear = (key: string): boolean => hash32(key) >>> 24 === hash32(first) >>> 24
  for (let i = 1; ; i++) if (isNear(`pair/${i}`)) return [first, `pair/${i}`]
}

/** Options that all nodes of a run share. */
const terms = (): { options: KeyspaceOptions | null } => ({ options: null })

/**
 * Starts a node that takes part in a keyspace.
 *
 * @param disk null to keep copies in memory
 * @param fixed options in the place of those that the seed draws
 */
export async function startDesk(
  node: SimulatedNode,
  disk: Disk | null,
  replicate?: KeyspaceOptions['replicate'],
  { rows: ownRows, ...fixed }: KeyspaceOptions = {},
): Promise<void> {
  const common = node.outside(terms)
  common.options ??= {
    partition: node.random.below(2) === 0 ? new ByHash() : new ByRange(),
    shards: MIN_SHARDS + node.random.below(3),
    // Some runs split shards of a few rows, and merge them again.
    ...(node.random.below(2) === 0 && { maxShardBytes: 20 + node.random.below(150) }),
    replaceAfterMs: 1_000 + node.random.below(10_000),
    ...(replicate !== undefined && { replicate }),
    ...fixed,
  }
  const system = await join(node)
  const rows = keyspace<Value>(system, 'rows', {
    ...common.options,
    ...(disk !== null && { disk, ...(ownRows === undefined ? rowFilesOf(node, system) : { rows: ownRows }) }),
  })
  system.register(Desk, system.spawn(desk(rows, node), { name: 'desk' }))
}

/** Starts a node whose members and keyspace are in an engine. */
export async function startEngineDesk(node: SimulatedNode, engine: Engine): Promise<void> {
  const common = node.outside(terms)
  common.options ??= {
    partition: node.random.below(2) === 0 ? new ByHash() : new ByRange(),
    shards: MIN_SHARDS + node.random.below(2),
  }
  const system = await join(node, {}, { seeds: [], membership: withIdleLinks(engine.membership) })
  store(system, { engine })
  system.register(Desk, system.spawn(desk(keyspace<Value>(system, 'rows', common.options), node), { name: 'desk' }))
}

export function desk(rows: Keyspace<Value>, node: SimulatedNode) {
  return actor(Desk, (ctx) => {
    const answer = <T>(work: (ask: { readonly timeoutMs: number }) => Promise<T>): Deferred<T> => {
      const reply = ctx.reply<T>()
      work({ timeoutMs: ctx.remainingMs ?? TIMEOUT_MS }).then(reply.resolve, (error) => reply.reject(relayed(error)))
      return reply
    }
    return {
      get: (key) => answer(async (ask) => numberOf((await rows.get(key, ask))?.value) ?? absent(key)),
      put: ({ key, value }) => answer(async (ask) => void (await rows.put(key, value, ask))),
      putLarge: ({ key, value }) => answer(async (ask) => void (await rows.put(key, padded(value), ask))),
      cas: (change) => answer((ask) => changed(rows, change, ask)),
      delete: (key) => answer(async (ask) => void (await rows.delete(key, ask))),
      add: ({ key, value }) =>
        answer(async (ask) => void (await rows.update(key, (sum = 0) => numberOf(sum)! + value, ask))),
      batch: (all) => answer(async (ask) => void (await rows.batch(all, ask))),
      list: (reverse) =>
        answer(async (ask) => {
          const found: Row[] = []
          for await (const { key, value } of rows.list({ reverse, limit: 100, ...ask }))
            found.push({ key, value: numberOf(value)! })
          return found
        }),
      isWhole: () =>
        answer(async (ask) => {
          const { isReady, missing, moving } = await rows.status(ask)
          return isReady && missing + moving === 0
        }),
      drain: () =>
        answer(async (ask) => {
          const { nodes } = await rows.status(ask)
          const { id, isDraining } = nodes[node.random.below(nodes.length)]!
          await (isDraining ? rows.undrain(id, ask) : rows.drain(id, ask))
        }),
      leave: () => void node.system.stop().then(() => node.exit('stopped in order')),
    }
  })
}

function padded(value: number): Uint8Array {
  return new Uint8Array(new Float64Array(LARGE_BYTES / 8).fill(value).buffer)
}

/** A large value that was put together from the wrong parts counts as -1, which nobody writes. */
function numberOf(value: Value | undefined): number | undefined {
  if (typeof value !== 'object') return value
  const view = new DataView(value.buffer, value.byteOffset, value.length)
  const first = view.getFloat64(0, true)
  for (let at = 0; at < value.length; at += 65_536) if (view.getFloat64(at, true) !== first) return -1
  return value.length === LARGE_BYTES ? first : -1
}

function absent(key: string): 0 | null {
  return key === SUM ? 0 : null
}

async function changed(
  rows: Keyspace<Value>,
  { key, from, to }: { readonly key: string; readonly from: number | null; readonly to: number },
  ask: { readonly timeoutMs: number },
): Promise<boolean> {
  const row = await rows.get(key, ask)
  if ((numberOf(row?.value) ?? null) !== from) return false
  try {
    await rows.put(key, to, { revision: row?.revision ?? 0, ...ask })
    return true
  } catch (error) {
    if (error instanceof RevisionConflictError) return false
    throw error
  }
}

/** Keys of the rows that are written once, shared by all clients. A write may have failed. */
const written = (): { readonly kept: string[] } => ({ kept: [] })

/** Drains a node, like an operator who wants to replace it. */
export async function drainOne({ system, random }: SimulatedClient): Promise<void> {
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  await desks[random.below(desks.length)]!.ask('drain', undefined, { timeoutMs: TIMEOUT_MS })
}

/** Writes a large value to a key that all clients use. */
export async function writeLarge(client: SimulatedClient): Promise<void> {
  const desks = client.system.findAll(Desk)
  if (desks.length === 0) return
  const desk = desks[client.random.below(desks.length)]!
  const row = { key: KEYS[0], value: client.unique() }
  await client.operation('write', row, () => desk.ask('putLarge', row, { timeoutMs: TIMEOUT_MS }))
}

/** Runs one operation of a client, on any node. */
export async function useRows(client: SimulatedClient): Promise<void> {
  const { random, system } = client
  const below = (bound: number): number => random.below(bound)
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  const desk = desks[below(desks.length)]!
  const key = KEYS[below(KEYS.length)]!
  const one = below(20)
  const ask = { timeoutMs: TIMEOUT_MS }
  const value = client.unique()
  const write = async (key: string): Promise<void> =>
    void (await client.operation('write', { key, value }, () => desk.ask('put', { key, value }, ask)))
  if (one < 6) return void (await read(client, desk, key))
  if (one < 8) return list(client, desk, client.outside(written).kept)
  if (one === 8) {
    const { kept } = client.outside(written)
    if (kept.length >= MOST_KEPT) return
    const name = `kept/${below(1_000)}/${value}`
    kept.push(name)
    return write(name)
  }
  if (one < 11)
    return void (await client.operation('add', { key: SUM }, () => desk.ask('add', { key: SUM, value: 1 }, ask)))
  if (one === 11) return void (await read(client, desk, SUM))
  if (PAIR.includes(key)) {
    const batch = desk.ask(
      'batch',
      PAIR.map((one) => ({ key: one, value })),
      ask,
    )
    batch.catch(() => {})
    await Promise.all(PAIR.map((one) => client.operation('write', { key: one, value }, () => batch)))
  } else if (one === 12) await client.operation('write', { key, value: null }, () => desk.ask('delete', key, ask))
  else if (one < 17) await write(key)
  else {
    const from = await read(client, desk, key)
    if (from === undefined) return
    await client.operation('cas', { key, value: [from, value] }, () => desk.ask('cas', { key, from, to: value }, ask))
  }
}

function read(
  client: Pick<SimulatedClient, 'operation'>,
  desk: Ref<Desk>,
  key: string,
): Promise<number | null | undefined> {
  return client.operation('read', { key, read: true }, () => desk.ask('get', key, { timeoutMs: TIMEOUT_MS }))
}

/** A listing counts as a read of each key that was written before it began. */
async function list(client: SimulatedClient, desk: Ref<Desk>, kept: readonly string[]): Promise<void> {
  const isReverse = client.random.below(2) === 0
  const listing = desk.ask('list', isReverse, { timeoutMs: TIMEOUT_MS })
  const found = (key: string) => async (): Promise<number | null> =>
    (await listing).find((row) => row.key === key)?.value ?? absent(key)
  await Promise.all([...KEYS, SUM, ...kept].map((key) => client.operation('read', { key, read: true }, found(key))))
  const rows = await listing.catch(() => null)
  if (rows === null) return
  const keys = rows.map(({ key }) => key)
  const sorted = [...new Set(keys)].sort()
  if (isReverse) sorted.reverse()
  const pair = PAIR.map((key) => rows.find((row) => row.key === key)?.value)
  if (keys.join() !== sorted.join()) client.note('wrong listing', `not each key once, in order: ${keys.join()}`)
  if (pair[0] !== pair[1]) client.note('wrong listing', `half a batch: ${pair.join()}`)
}

/** Whether all are members, and each node can read each key. */
export function answers(cluster: SimulatedCluster): Promise<boolean> {
  return everywhere(cluster, (desk) => KEYS.map((key) => desk.ask('get', key, { timeoutMs: 500 }).then(() => true)))
}

/** Adds 1 to the sum, on any node. */
export async function count(client: SimulatedClient): Promise<void> {
  const desks = client.system.findAll(Desk)
  if (desks.length === 0) return
  const desk = desks[client.random.below(desks.length)]!
  await client.operation('add', { key: SUM }, () => desk.ask('add', { key: SUM, value: 1 }, { timeoutMs: TIMEOUT_MS }))
}

/** Whether all nodes read the same sum. */
export async function haveSameSum(cluster: SimulatedCluster): Promise<boolean> {
  const sums = new Set<number | null>()
  const areRead = await everywhere(cluster, (desk) => [
    desk.ask('get', SUM, { timeoutMs: 500 }).then((sum) => sums.add(sum).size > 0),
  ])
  return areRead && sums.size === 1
}

/** Reads the sum on each node. */
export async function readSum(cluster: SimulatedCluster): Promise<void> {
  for (const { system } of cluster.nodes.values())
    await lastRead(cluster, SUM, () => deskOf(system)!.ask('get', SUM, { timeoutMs: TIMEOUT_MS }))
}

/** Whether all nodes are members, and none reports a missing copy. */
export function isWhole(cluster: SimulatedCluster): Promise<boolean> {
  return everywhere(cluster, (desk) => [desk.ask('isWhole', undefined, { timeoutMs: 500 })])
}

/** Whether all nodes are members, and all their answers are true. */
export async function everywhere(
  cluster: SimulatedCluster,
  ask: (desk: Ref<Desk>) => Promise<boolean>[],
): Promise<boolean> {
  if (!agree(cluster)) return false
  const desks = [...cluster.nodes.values()].flatMap(({ system }) => deskOf(system) ?? [])
  if (desks.length < cluster.nodes.size) return false
  const all = Promise.all(desks.flatMap(ask)).then(
    (answers) => answers.every(Boolean),
    () => false,
  )
  // Asks from a node that crashes never settle.
  return Promise.race([all, cluster.sleep(1_000).then(() => false)])
}

/** Stops a node in order. The simulator restarts it, like a service manager. */
export function stopInOrder({ nodes }: SimulatedCluster, name: string): void {
  const system = nodes.get(name)?.system
  if (system !== undefined) deskOf(system)?.tell('leave')
}

/** The desk of this node. */
export function deskOf(system: ActorSystem): Ref<Desk> | undefined {
  return system.findAll(Desk).find(({ id }) => id.startsWith(system.uid))
}

/** Reads all rows on each node, after all faults. */
export async function readRows(cluster: SimulatedCluster): Promise<void> {
  for (const { system } of cluster.nodes.values()) {
    const desk = deskOf(system)!
    for (const key of [...KEYS, SUM])
      await lastRead(cluster, key, () => desk.ask('get', key, { timeoutMs: TIMEOUT_MS }))
  }
}

/** Check that each key is linearizable, and that listings have each key once. */
export const KEYSPACE_CHECKERS: readonly Checker[] = [
  forKeys((key) => key !== SUM, linearizable(registerModel())),
  forKeys((key) => key === SUM, counterInterval()),
  {
    name: 'listings',
    check(history) {
      const wrong = history.find(({ f }) => f === 'wrong listing')
      return wrong === undefined
        ? { verdict: 'ok' }
        : { verdict: 'illegal', message: String(wrong.value), conflict: [wrong] }
    },
  },
]

/** Limits a checker to some keys. */
function forKeys(isMeant: (key: string) => boolean, checker: Checker): Checker {
  return {
    name: checker.name,
    check: (history) => checker.check(history.filter(({ key }) => key !== undefined && isMeant(key))),
  }
}

/** Common options of scenarios with a keyspace on disks. */
export const ROWS_ON_DISKS = {
  nodes: { min: 3, max: 5 },
  clients: 4,
  durationMs: 10_000,
  convergeMs: 30_000,
  thinkMs: 100,
  faults: {
    kinds: ['crash', 'pause', 'partition', 'clog', 'reset', 'slow', 'clock', 'slow-disk', 'disk-errors', ...BAD_LINKS],
  },
  network: SITE,
  client: (client) => (client.random.below(600) === 0 ? writeLarge(client) : useRows(client)),
  converged: answers,
  settle: readRows,
  checkers: KEYSPACE_CHECKERS,
} satisfies Partial<Scenario>
