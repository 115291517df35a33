import { type ActorSystem, type Clock, InvalidOptionError, type TableMembershipOptions } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { BTree } from '../../rows/b-tree.ts'
import { EngineError } from '../../rows/errors.ts'
import type { Batch, BatchResult, Change, Changes, ChangesRequest, Listing, StoredRow } from '../../rows/operations.ts'
import { compareKeys, isExpired, storedRow } from '../../rows/row.ts'
import { type GroupMark, keyOfMark } from '../../shards/group-marks.ts'
import { membershipOf } from '../breakers.ts'
import {
  CLOSED,
  type Commit,
  type Committed,
  type Database,
  type Engine,
  type Heartbeat,
  type KnownSpace,
  type Leases,
  type Listed,
  type Restored,
  type RestoreStep,
  type ShardPart,
  type Space,
  type Write,
} from '../engine.ts'
import { type Outbox, POLL_MS } from '../outbox.ts'
import { DEFAULT_MAX_CONNECTIONS } from '../scheduler.ts'
import { isRoot, RETIRED, rootOf } from '../splits.ts'
import { MemoryMembers, type Moment } from './memory-members.ts'
import { inTransaction, MemoryOutbox } from './memory-outbox.ts'

/**
 * - `outage`: queries fail without an effect
 * - `lost-answers`: queries take effect, and then fail
 * - `delay`: queries miss their deadline, and take effect later
 * - `slow`: queries take 200 ms, so that a burst fills the node's connections, and renewals of leases contend for a lock
 */
export type EngineFault = 'outage' | 'lost-answers' | 'delay' | 'slow'

/** The time for each way of a query. */
const LATENCY_MS = 1
const SLOW_LATENCY_MS = 100
/** The deadline of a query, and of its wait for a connection. */
const TIMEOUT_MS = 1_000
/** A delayed query takes effect after its caller has retried. */
const DELAY_MS = 1_500

interface Shard {
  readonly shard: number
  owner: string | null
  holder: string | null
  fence: number
  revision: number
  serial: number
  /** Empty unless it is a root. */
  readonly rows: BTree<string, StoredRow>
  /** The changes of a keyspace, in order. One without a key has deleted a missing row. */
  log: { readonly revision: number; readonly key: string | null; readonly row: StoredRow | null }[]
  /** The last write of each node to a keyspace. */
  readonly writers: Map<string, { readonly serial: number; readonly results: readonly BatchResult[] }>
}

interface Tables {
  readonly members: MemoryMembers
  readonly outbox: MemoryOutbox
  readonly spaces: Map<string, Space>
  /** By the id of their space, and in the order of their numbers. */
  readonly shards: Map<number, readonly Shard[]>
  /** The marks of replica groups. The list is replaced at each change. */
  groups?: readonly GroupMark[]
  /** The latest restore, and its latest step. */
  restore?: { readonly id: string; readonly serial: number }
}

/**
 * An engine in memory that all nodes of a simulation share, and that survives their crashes.
 *
 * ```ts
 * store(system, { engine: node.outside(memoryEngine) })
 * ```
 * @param clock the clock of the database
 * @param options `outbox` enables `transaction`, as that option of `postgres` enables `outbox(client)`
 */
export function memoryEngine(clock: Clock, options: { readonly outbox?: boolean } = {}): MemoryEngine {
  checkOptions('memoryEngine', options, { outbox: is.boolean })
  return new MemoryEngine(clock, options.outbox === true)
}

/** Behaves as `postgres` does, and injects the faults of a database. */
export class MemoryEngine implements Engine {
  readonly name = 'the engine in memory'
  readonly leaseMs = 5_000
  readonly timeoutMs: number = TIMEOUT_MS
  /** Further queries of a node wait for a connection, in order. */
  readonly connections = 10
  readonly outboxPollMs: number | undefined
  readonly membership: TableMembershipOptions = membershipOf(this)
  readonly #clock: Clock
  #tables: Tables = { members: new MemoryMembers(), outbox: new MemoryOutbox(), spaces: new Map(), shards: new Map() }
  readonly #faults = new Set<{ readonly fault: EngineFault; readonly node: string | undefined }>()
  #lastId = 0
  #lastCall = 0

  constructor(clock: Clock, hasOutbox: boolean) {
    this.#clock = clock
    this.outboxPollMs = hasOutbox ? POLL_MS : undefined
  }

  /**
   * Runs a transaction of the application. It commits when `work` resolves, and is rolled back if `work` rejects. Faults do not
   * affect it.
   *
   * ```ts
   * await engine.transaction((outbox) => outbox.add('mails', mail))
   * ```
   */
  async transaction<T>(work: (outbox: Outbox) => Promise<T>): Promise<T> {
    if (this.outboxPollMs === undefined)
      throw new InvalidOptionError('memoryEngine', 'outbox', 'true for an engine with transactions', undefined)
    return inTransaction(
      { clock: this.#clock, nextNumber: () => ++this.#lastCall, commit: (calls) => this.#tables.outbox.insert(calls) },
      work,
    )
  }

  /**
   * Starts a fault.
   *
   * @param node the name of the affected node. Default: all nodes
   * @returns ends the fault
   */
  inject(fault: EngineFault, node?: string): () => void {
    const injected = { fault, node }
    this.#faults.add(injected)
    return () => void this.#faults.delete(injected)
  }

  /** @returns rewinds the database to this moment, as a failover to an asynchronous standby does */
  snapshot(): () => void {
    const tables = copyOf(this.#tables)
    return () => {
      this.#tables = copyOf(tables)
    }
  }

  connect(system: ActorSystem): Database {
    const pool = new MemoryPool(system, this)
    const query =
      <A extends readonly unknown[], R>(run: (...values: A) => R) =>
      (...values: A): Promise<R> =>
        pool.use(() => this.#query(system, () => run(...values)))
    const ifSlow = (): MemoryMembers | null => (this.#faultsOf(system).includes('slow') ? this.#tables.members : null)
    return {
      members: query(
        (renewal) => ifSlow()?.deferRenewal(renewal, this.#moment) ?? this.#tables.members.renew(renewal, this.#moment),
      ),
      open: query((name, shards, partition) => this.#open(name, shards, partition)),
      heartbeat: query(
        (node, spaces, since = 0) =>
          ifSlow()?.deferHeartbeat(node, this.#moment) ?? this.#heartbeat(node, spaces, since),
      ),
      leave: query((uid) => this.#tables.members.changeNode(uid, () => ({ state: 'left' }), this.#moment)),
      drain: query((uid, space, isDraining) =>
        this.#tables.members.changeNode(
          uid,
          ({ drained }) => ({ drained: drained.filter((id) => id !== space).concat(isDraining ? space : []) }),
          this.#moment,
        ),
      ),
      assign: query((space, moves) => {
        for (const { shard: number, from, to } of moves) {
          const shard = this.#shard(space, number)
          if (shard?.owner === from) shard.owner = to
        }
      }),
      split: query((space, shard, from, parts) => this.#split(space, shard, from, parts)),
      claim: query((space, claims) =>
        claims.map(({ shard: number, holder }) => {
          const shard = isRoot(number) ? this.#existing(space, number) : this.#shard(space, number)
          if (shard === undefined || shard.owner === RETIRED) return 0
          if (shard.fence === CLOSED) return CLOSED
          const fence = Math.max(shard.revision + 1, this.#nowUs)
          Object.assign(shard, { fence, revision: fence, serial: 0, holder: holder ?? null })
          return fence
        }),
      ),
      commit: query((space, commit) => this.#commit(space, commit)),
      commitAll: query((commits) => commits.map(({ space, commit }) => this.#commit(space, commit))),
      read: query((space, shards, keys, maxBytes) => {
        const rows = keys.map(([shard, key]) => this.#shard(space, rootOf(shard))?.rows.get(key) ?? null)
        let bytes = 0
        return {
          shards: shards.map((number) => this.#shard(space, number)).map((shard) => (shard ? { ...shard } : null)),
          rows: rows.filter((row, i) => {
            bytes += row?.value.length ?? 0
            return i === 0 || bytes <= maxBytes
          }),
        }
      }),
      list: query((space, listings, maxBytes) => {
        let bytes = 0
        return listings.flatMap(({ shard, listing }) => {
          if (bytes >= maxBytes) return []
          const revision = this.#shard(space, shard)?.revision ?? 0
          const page = { ...pageOf(this.#shard(space, rootOf(shard)), listing, maxBytes), revision }
          for (const [, { value }] of page.rows) bytes += value.length
          return page
        })
      }),
      expiries: query((spaces) => spaces.map((id) => firstExpiry(this.#tables.shards.get(id) ?? []))),
      expire: query((space, nowMs, limit) => {
        let count = 0
        for (const { rows } of this.#tables.shards.get(space) ?? [])
          for (const [key, row] of rows.toArray())
            if (count < limit && isExpired(row, nowMs) && rows.delete(key)) count++
        return count
      }),
      write: query((space, shard, write) => this.#write(this.#existing(space, shard), write)),
      changes: query((space, shard, request, maxBytes) => changesOf(this.#existing(space, shard), request, maxBytes)),
      revisionAt: query((space, shard, timeUs) => revisionAt(this.#existing(space, shard), timeUs)),
      sweep: query((space, nowMs, historyMs, limit) => {
        const shards = this.#tables.shards.get(space) ?? []
        for (const shard of shards) {
          const kept = revisionAt(shard, this.#nowUs - 1_000 * historyMs)
          if (kept > 1) shard.log = shard.log.filter(({ revision }) => revision >= kept)
        }
        const expired = shards.flatMap(({ rows }) => rows.toArray().filter(([, row]) => isExpired(row, nowMs)))
        return { expired: expired.slice(0, limit).map(([key]) => key), isDone: expired.length < limit }
      }),
      calls: query((types, busy) => this.#tables.outbox.calls(types, busy, this.#clock.wall())),
      laneCalls: query((type, lanes) => this.#tables.outbox.laneCalls(type, lanes, this.#clock.wall())),
      waitingCalls: query((type, keys) => this.#tables.outbox.waitingCalls(type, keys)),
      settle: query((settlements) => this.#tables.outbox.settle(settlements, this.#clock.wall())),
      backlog: query(() =>
        this.#tables.outbox.backlog(this.#clock.wall(), (type) => {
          const space = this.#tables.spaces.get(type)
          return space?.partition === 'entities' ? space.id : null
        }),
      ),
      spaces: query(() =>
        Array.from(this.#tables.spaces, ([name, { id }]) => ({
          name,
          id,
          users: this.#tables.members.usersOf(id, this.#moment),
        })),
      ),
      erase: query((space) => {
        for (const [name, { id }] of this.#tables.spaces) if (id === space) this.#tables.spaces.delete(name)
        this.#tables.shards.delete(space)
        return true
      }),
      markGroups: query((marks) => {
        const all = [...(this.#tables.groups ?? []), ...marks]
        this.#tables.groups = [...new Map(all.map((mark) => [keyOfMark(mark), mark])).values()]
        return this.#tables.groups
      }),
      diagnose: query(() => []),
      freeze: query(() => {
        const { spaces, shards, members } = copyOf(this.#tables)
        return {
          storedRelease: members.release,
          spaces: [...spaces].map(([name, space]) => {
            const all = shards.get(space.id)!
            const revision = Math.max(...all.map(({ revision }) => revision))
            return { ...space, name, revision, isClosed: all[0]!.fence === CLOSED }
          }),
          list: query((space, shard, listing, maxBytes) => pageOf(shards.get(space)?.[shard - 1], listing, maxBytes)),
          release() {},
        }
      }),
      restore: query((id, serial, step) => {
        const last = this.#tables.restore
        if (last?.id === id ? serial !== last.serial && serial !== last.serial + 1 : step.kind !== 'close')
          return 'replaced'
        const result = this.#restore(step)
        if (result === 'done') this.#tables.restore = { id, serial }
        return result
      }),
    }
  }

  #heartbeat(node: Heartbeat, spaces: readonly KnownSpace[], since: number): Leases {
    return {
      ...this.#tables.members.heartbeat(node, since, this.#moment),
      maxConnections: DEFAULT_MAX_CONNECTIONS,
      spaces: spaces.flatMap(({ id, digest: known }) => {
        const stored = this.#tables.shards.get(id)?.filter(({ owner }) => owner !== RETIRED) ?? []
        const shards = stored.map(({ shard, owner, holder, fence, revision }) => ({
          shard,
          owner,
          holder,
          fence,
          revision,
        }))
        // The holder changes only with the fence.
        const digest = `[${shards.map(({ shard, owner, fence, revision }) => `${shard} ${owner} ${fence} ${revision}`)}]`
        return digest === known ? [] : { id, digest, shards }
      }),
    }
  }

  #faultsOf({ name }: ActorSystem): readonly EngineFault[] {
    return [...this.#faults].filter(({ node = name }) => node === name).map(({ fault }) => fault)
  }

  #query<T>(system: ActorSystem, run: () => T): Promise<T> {
    const faults = this.#faultsOf(system)
    const fault = faults.find((one) => one !== 'slow')
    const latencyMs = faults.includes('slow') ? SLOW_LATENCY_MS : LATENCY_MS
    return new Promise((resolve, reject) => {
      if (fault !== undefined) {
        const reason = fault === 'delay' ? 'timeout' : 'unreachable'
        const fail = (): void => reject(new EngineError(reason, `${this.name} has the injected fault "${fault}"`))
        system.after(fault === 'delay' ? TIMEOUT_MS : 2 * latencyMs, fail)
      }
      if (fault === 'outage') return
      system.after(fault === 'delay' ? DELAY_MS : latencyMs, () => {
        try {
          const result = run()
          if (fault === undefined) system.after(latencyMs, () => resolve(result))
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  #shard(space: number, number: number): Shard | undefined {
    const shards = this.#tables.shards.get(space)
    return isRoot(number) ? shards?.[number - 1] : shards?.find(({ shard }) => shard === number)
  }

  #existing(space: number, number: number): Shard {
    const shard = this.#shard(space, number)
    if (shard === undefined) throw new EngineError('schema', `${this.name} has no such shard; restart the nodes`)
    return shard
  }

  get #nowUs(): number {
    return Math.floor(1_000 * this.#clock.wall())
  }

  get #moment(): Moment {
    return { nowMs: this.#clock.now(), nowUs: this.#nowUs }
  }

  #write(shard: Shard, { writer, serial, nowMs, batches }: Write): readonly BatchResult[] | null {
    const last = shard.writers.get(writer)
    if (last !== undefined && last.serial >= serial) return last.results
    if (shard.fence === CLOSED) return null
    const results = batches.map((batch) => {
      const conflict = conflictOf(shard, batch, nowMs)
      if (conflict !== null) return { conflict }
      const revision = batch.reduce(
        (least, { above = 0 }) => Math.max(least, above + 1),
        Math.max(shard.revision + 1, this.#nowUs),
      )
      shard.revision = revision
      let deleted = 0
      for (const change of batch) {
        const old = shard.rows.get(change.key)
        const row = apply(shard, change)
        if (row === null && old !== undefined && !isExpired(old, nowMs)) deleted++
        shard.log.push({ revision, key: row === null && old === undefined ? null : change.key, row })
      }
      return { revision, deleted }
    })
    shard.writers.set(writer, { serial, results })
    return results
  }

  #restore(step: RestoreStep): Restored {
    const { spaces, shards } = this.#tables
    const closed = [...shards.values()].flat().filter(({ fence }) => fence === CLOSED)
    if (step.kind === 'close') {
      for (const [name, { id }] of spaces)
        if (shards.get(id)!.some(({ fence, rows }) => fence !== CLOSED && rows.size > 0)) return { used: name }
      for (const shard of step.spaces.flatMap((id) => shards.get(id) ?? [])) shard.fence = CLOSED
    } else if (step.kind === 'clear') for (const shard of closed) Object.assign(shard, { rows: noRows(), log: [] })
    else if (step.kind === 'load')
      for (const { shard, key, ...row } of step.rows) this.#existing(step.space, shard).rows.set(key, row)
    else
      for (const shard of closed) {
        const revision = Math.max(shard.revision + 1, step.revision + 1, this.#nowUs)
        Object.assign(shard, { fence: 0, revision, log: [{ revision, key: null, row: null }] })
      }
    return 'done'
  }

  #open(name: string, count: number, partition: string): Space {
    const { spaces, shards } = this.#tables
    const known = spaces.get(name)
    if (known !== undefined) return known
    // As in PostgreSQL, the time tells the spaces of two databases apart.
    this.#lastId = Math.max(this.#lastId + 1, this.#nowUs)
    const space = { id: this.#lastId, shards: count, partition }
    spaces.set(name, space)
    shards.set(
      space.id,
      Array.from({ length: count }, (_, i) => emptyShard(i + 1)),
    )
    return space
  }

  #split(space: number, number: number, from: string, parts: readonly ShardPart[]): void {
    const { shards } = this.#tables
    const shard = this.#shard(space, number)
    if (shard?.owner !== from || shard.fence === CLOSED) return
    const revision = shard.revision + 1
    Object.assign(shard, { owner: RETIRED, holder: null, fence: revision, revision })
    const added = parts.map(({ shard, owner }) => ({ ...emptyShard(shard), owner, revision }))
    shards.set(
      space,
      [...shards.get(space)!, ...added].sort((a, b) => a.shard - b.shard),
    )
  }

  #commit(space: number, { serial, nowMs, shards, batches }: Commit): Committed {
    const accepted = new Map<number, Shard>()
    const revisions = shards.map(({ shard: number, fence, revision, next = 0 }) => {
      const shard = this.#shard(space, number)
      if (shard?.fence !== fence || shard.revision < revision || shard.serial >= serial) return 0
      shard.serial = serial
      shard.revision = Math.max(shard.revision + 1, next)
      accepted.set(number, { ...shard, rows: this.#existing(space, rootOf(number)).rows })
      return shard.revision
    })
    const conflicts = batches.flatMap(({ shard: number, changes }, batch) => {
      const shard = accepted.get(number)
      if (shard === undefined) return []
      const conflict = conflictOf(shard, changes, nowMs)
      if (conflict !== null) return { batch, ...conflict }
      for (const change of changes) apply(shard, change)
      const settlements = changes.flatMap(({ settles }) => settles ?? [])
      if (settlements.length > 0) this.#tables.outbox.settle(settlements, this.#clock.wall())
      return []
    })
    return { revisions, conflicts }
  }
}

/** The connections of one node. */
class MemoryPool {
  readonly #system: ActorSystem
  readonly #name: string
  #free: number
  readonly #waiting = new Set<() => void>()

  constructor(system: ActorSystem, { name, connections }: MemoryEngine) {
    this.#system = system
    this.#name = name
    this.#free = connections
  }

  async use<T>(query: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--
    else await this.#wait()
    try {
      return await query()
    } finally {
      const [next] = this.#waiting
      if (next === undefined) this.#free++
      else next()
    }
  }

  #wait(): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#system.after(TIMEOUT_MS, () => {
        this.#waiting.delete(connected)
        reject(new EngineError('pool', `no connection to ${this.#name} became available in time`))
      })
      const connected = (): void => {
        this.#waiting.delete(connected)
        timer.cancel()
        resolve()
      }
      this.#waiting.add(connected)
    })
  }
}

function noRows(): Shard['rows'] {
  return new BTree<string, StoredRow>(undefined, compareKeys)
}

function emptyShard(shard: number): Shard {
  const log = [{ revision: 0, key: null, row: null }]
  return {
    shard,
    owner: null,
    holder: null,
    fence: 0,
    revision: 0,
    serial: 0,
    rows: noRows(),
    log,
    writers: new Map(),
  }
}

function firstExpiry(shards: readonly Shard[]): number | null {
  let firstMs: number | null = null
  for (const { rows } of shards)
    for (const { expiresAtMs } of rows.values())
      if (expiresAtMs !== undefined) firstMs = Math.min(expiresAtMs, firstMs ?? expiresAtMs)
  return firstMs
}

function pageOf(shard: Shard | undefined, { start, end, reverse, limit }: Listing, maxBytes: number): Listed {
  if (shard === undefined) return { rows: [], following: null, fence: 0, revision: 0 }
  const { fence, revision } = shard
  const entries = reverse ? shard.rows.entriesReversed(end ?? undefined, undefined, true) : shard.rows.entries(start)
  const rows: [string, StoredRow][] = []
  let bytes = 0
  for (const [key, row] of entries) {
    if (key < start || (end !== null && key >= end)) break
    if (rows.length >= limit || bytes >= maxBytes) return { rows, following: key, fence, revision }
    rows.push([key, row])
    bytes += row.value.length
  }
  return { rows, following: null, fence, revision }
}

function conflictOf({ rows }: Shard, batch: Batch, nowMs: number): { key: string; revision: number } | null {
  for (const { key, revision } of batch) {
    const row = rows.get(key)
    const actual = row === undefined || isExpired(row, nowMs) ? 0 : row.revision
    if ((revision ?? actual) !== actual) return { key, revision: actual }
  }
  return null
}

/** @returns the new row, which has the revision of the shard */
function apply({ rows, revision }: Shard, { key, value, expiresAtMs }: Change): StoredRow | null {
  const row = value && storedRow(new Uint8Array(value), revision, expiresAtMs)
  if (row === null) rows.delete(key)
  else rows.set(key, row)
  return row
}

function changesOf({ log, revision }: Shard, { after, start, end, limit }: ChangesRequest, maxBytes: number): Changes {
  const first = log.findLastIndex((record) => record.revision === after) + 1
  if (first === 0) return { tooOld: true }
  let next = after
  let bytes = 0
  for (const record of log.slice(first, first + limit)) {
    if (bytes < maxBytes) next = record.revision
    bytes += record.row?.value.length ?? 0
  }
  const changes = log
    .slice(first)
    .flatMap(({ key, ...record }) =>
      record.revision <= next && key !== null && key >= start && (end === null || key < end) ? { ...record, key } : [],
    )
  return { changes, next, isLast: next === revision }
}

function revisionAt({ log }: Shard, timeUs: number): number {
  return log.findLast(({ revision }) => revision < timeUs)?.revision ?? 1
}

/** Rows are never mutated, so the copy shares them. */
function copyOf({ members, outbox, spaces, shards, ...rest }: Tables): Tables {
  const copied = (shard: Shard): Shard => ({
    ...shard,
    rows: shard.rows.clone(),
    log: [...shard.log],
    writers: new Map(shard.writers),
  })
  return {
    ...rest,
    members: members.copy(),
    outbox: outbox.copy(),
    spaces: new Map(spaces),
    shards: new Map([...shards].map(([id, all]) => [id, all.map(copied)])),
  }
}
