/*
 * Backups of a store with an engine. A backup reads one snapshot of the database. A restore closes the shards, loads the rows in many
 * short transactions, and opens all shards in one. The database records that they are closed, so they stay closed whichever node dies.
 */

import { extension } from '@troupe/core'
import { droppedTypesOf } from '../dropped/node.ts'
import { partitionNamed } from '../dropped/strategies.ts'
import type { Restored, RestoredRow, RestoreStep, Snapshot } from '../engine/engine.ts'
import type { EngineNode } from '../engine/node/engine-node.ts'
import type { EngineSpace } from '../engine/node/engine-space.ts'
import type { Lease } from '../engine/node/lease.ts'
import { backlogOf } from '../engine/node/outbox-monitor.ts'
import { retried } from '../keyspace/engine/keyspace-writes.ts'
import { pagesOf } from '../local/backup-pages.ts'
import { BackupError, EngineError, KeyspaceUnavailableError } from '../rows/errors.ts'
import { rangeAt } from '../shards/shard-map.ts'
import { withoutForgottenRows } from './forgotten-rows.ts'
import type { SavedKeyspace, ScheduleNotes } from './format.ts'
import type { GroupBackup } from './group-backup.ts'
import type { GroupRestore } from './group-restore.ts'
import {
  awaitRelease,
  type BackupSource,
  bytesOfImport,
  checkJoined,
  failureOf,
  importedRows,
  STEP_BYTES,
} from './importing.ts'
import { warnOfUnknown } from './survey.ts'

/** The limits of one query. */
const PAGE_ROWS = 2_000
const PAGE_BYTES = 1024 * 1024

/** The number of shards of a dropped type that a restore creates. It is the default of all types. */
const SHARDS = 16

type Destination = Pick<EngineSpace, 'id' | 'partition' | 'ranges'>

const restores = /* @__PURE__ */ extension('restores', () => ({ count: 0 }))

/** Yields a backup of all spaces in the database, whether or not a running node has joined them. */
export async function* backUpEngine(
  node: EngineNode,
  timeoutMs: number,
  omit: readonly string[],
  notes: ScheduleNotes,
  groups: GroupBackup,
): AsyncGenerator<Uint8Array, void, undefined> {
  const { lease } = node
  const failed = (what: string) => (error: unknown) => {
    throw error instanceof EngineError ? new BackupError('unavailable', `${what}: ${error.message}`, error) : error
  }
  const snapshot = await retried(lease, lease.clock.now() + timeoutMs, async () => {
    await opened(node, omit)
    return lease.breakers.unguarded.freeze()
  }).catch(failed('no backup was made'))
  try {
    warnOfUnknown(
      lease.system,
      omit,
      snapshot.spaces.map(({ name }) => name),
    )
    const spaces = snapshot.spaces.filter(({ name }) => !omit.includes(name))
    const closed = spaces.find(({ isClosed }) => isClosed)
    if (closed !== undefined)
      throw new BackupError(
        'unavailable',
        `no backup was made: "${closed.name}" is being restored; complete the restore first`,
      )
    if (spaces.length === 0 && !groups.hasAny)
      throw new BackupError('unavailable', `no backup was made: ${lease.engine.name} has nothing to back up`)
    await warnOfOutbox(lease)
    const keyspaces = spaces.map(({ name, id, partition, revision }) => {
      return {
        name,
        id: String(id),
        partition,
        revision,
        isTimed: true,
        ...(!node.spaces.has(name) && { isDropped: true }),
      } as const
    })
    const list: Snapshot['list'] = (...values) => snapshot.list(...values).catch(failed('the backup is incomplete'))
    const head = { ...notes, atMs: Math.floor(lease.clock.wall()), keyspaces, release: snapshot.storedRelease }
    yield* groups.writeWith(head, withoutForgottenRows(head, pagesIn({ spaces, list })))
  } finally {
    snapshot.release()
  }
}

/** The calls belong to the application's transactions, so only a backup of the whole database has them. */
async function warnOfOutbox(lease: Lease): Promise<void> {
  const left = (await backlogOf(lease))?.filter(({ problem, hasRelay }) => problem !== null || !hasRelay) ?? []
  if (left.length === 0) return
  const types = left.map(({ type }) => JSON.stringify(type)).join(', ')
  lease.system.log.warn(
    `the backup lacks the undelivered calls to ${types}; back up the table troupe_outbox with the database`,
  )
}

async function* pagesIn(
  snapshot: Pick<Snapshot, 'spaces' | 'list'>,
  limit = PAGE_ROWS,
): AsyncGenerator<Uint8Array, void, undefined> {
  for (const { name, id, shards } of snapshot.spaces)
    for (let shard = 1; shard <= shards; shard++)
      for (let start: string | null = ''; start !== null;) {
        const page = await snapshot.list(id, shard, { start, end: null, reverse: false, limit }, PAGE_BYTES)
        yield* pagesOf(name, page.rows)
        start = page.following
      }
}

/** A summary of the rows in all shards of a store. */
export interface StoreContents {
  /** The ids of the keyspaces, as in the head of a backup. */
  readonly ids: readonly string[]
  readonly hasRows: boolean
  /** Whether a restore has taken a shard out of service. */
  readonly isRestoring: boolean
  /** Whether all shards have answered. */
  readonly isComplete: boolean
}

export async function contentsOfEngine(node: EngineNode, timeoutMs: number): Promise<StoreContents> {
  const { lease } = node
  const read = async (): Promise<StoreContents> => {
    await opened(node)
    const snapshot = await lease.breakers.unguarded.freeze()
    try {
      const { spaces } = snapshot
      const hasRows = (await pagesIn(snapshot, 1).next()).done === false
      const isRestoring = spaces.some(({ isClosed }) => isClosed)
      return { ids: spaces.map(({ id }) => String(id)), hasRows, isRestoring, isComplete: true }
    } finally {
      snapshot.release()
    }
  }
  return retried(lease, lease.clock.now() + timeoutMs, read).catch((error) => {
    // The breakers have logged an outage.
    if (!(error instanceof EngineError || error instanceof KeyspaceUnavailableError)) throw error
    return { ids: [], hasRows: false, isRestoring: false, isComplete: false }
  })
}

/** @throws unless this node can use all spaces that it has joined */
async function opened(node: EngineNode, except: readonly string[] = []): Promise<void> {
  for (const [name, space] of node.spaces) {
    if (except.includes(name)) continue
    await space.open()
    if (!space.isOpen || space.refusal !== null) throw space.unavailable()
  }
}

/** @param timeoutMs how long each step is retried */
export async function restoreEngine(
  node: EngineNode,
  backup: BackupSource,
  groups: GroupRestore,
  timeoutMs: number,
): Promise<void> {
  const { lease, spaces } = node
  const { system, breakers, clock } = lease
  const { keyspaces } = backup
  const stored = new Map(keyspaces.map(({ name, partition }) => [name, partitionNamed(partition) ?? undefined]))
  checkJoined(backup, (name) => spaces.get(name)?.partition ?? stored.get(name))
  const id = `${system.uid}/${++system.extension(restores).count}`
  let serial = 0
  const apply = async (step: RestoreStep): Promise<Restored> => {
    serial++
    const result = await retried(lease, clock.now() + timeoutMs, () =>
      breakers.callUnguarded('restore', (database) => database.restore(id, serial, step)),
    )
    if (result !== 'replaced') return result
    throw new BackupError('unavailable', 'another restore has started, or the database has lost writes')
  }
  const announce = async (): Promise<void> => {
    void node.wakeAll()
    await node.refresh()
  }
  let hasClosed = false
  try {
    await retried(lease, clock.now() + timeoutMs, () => opened(node))
    await awaitRelease(system, backup.head, [...spaces.keys()], timeoutMs)
    const destinations = new Map<string, Destination>(spaces)
    for (const saved of keyspaces.filter(({ name }) => !destinations.has(name)))
      destinations.set(saved.name, await retried(lease, clock.now() + timeoutMs, () => openDropped(lease, saved)))
    hasClosed = true
    const result = await apply({ kind: 'close', spaces: keyspaces.map(({ name }) => destinations.get(name)!.id) })
    if (typeof result === 'object') {
      hasClosed = false
      const advice = 'restore into a new schema, before the application writes to it'
      throw new BackupError('has-data', `nothing was restored: "${result.used}" already has data; ${advice}`)
    }
    await announce()
    await groups.run()
    while ((await apply({ kind: 'clear', limit: PAGE_ROWS })) === 'more');
    for await (const step of loadsOf(lease, destinations, backup)) await apply(step)
    await apply({ kind: 'open', revision: keyspaces.reduce((max, { revision }) => Math.max(max, revision), 0) })
  } catch (error) {
    throw failureOf(error, hasClosed)
  }
  await announce()
}

/** Creates the space of a type that the program does not open. */
async function openDropped({ system, breakers }: Lease, saved: SavedKeyspace): Promise<Destination> {
  const partition = partitionNamed(saved.partition)!
  const shards = partition.starts(SHARDS).length
  const space = await breakers.callUnguarded('open', (database) => database.open(saved.name, shards, partition.name))
  if (space.partition !== partition.name)
    throw new BackupError(
      'mismatch',
      `"${saved.name}" has another partition in this database; restore into a new schema`,
    )
  droppedTypesOf(system).programChanged()
  return { id: space.id, partition, ranges: partition.starts(space.shards).map((from, i) => ({ from, shard: i + 1 })) }
}

/** The pages of an embedded store alternate between keyspaces, so a step collects rows by space. */
async function* loadsOf(
  lease: Lease,
  spaces: ReadonlyMap<string, Destination>,
  backup: BackupSource,
): AsyncGenerator<RestoreStep, void, undefined> {
  const collected = new Map<number, RestoredRow[]>()
  let bytes = 0
  function* flush(): Generator<RestoreStep> {
    for (const [space, rows] of collected) yield { kind: 'load', space, rows }
    collected.clear()
    bytes = 0
  }
  const storageOf = (name: string): string => String(spaces.get(name)!.id)
  for await (const { keyspace, rows } of importedRows(lease.system, backup, storageOf)) {
    const space = spaces.get(keyspace)!
    if (!collected.has(space.id)) collected.set(space.id, [])
    for (const row of rows) {
      collected.get(space.id)!.push({ ...row, shard: rangeAt(space, space.partition.positionOf(row.key)) + 1 })
      bytes += bytesOfImport(row)
    }
    if (bytes >= STEP_BYTES) yield* flush()
  }
  yield* flush()
}
