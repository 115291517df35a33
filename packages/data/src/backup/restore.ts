/*
 * A restore is a transfer of each shard's span from the shard to itself, with the rows of the backup. So it needs no replicated
 * operation of its own, and a locked shard serves nothing until it has all rows:
 *
 * 1. Lock: each shard gives up its span, if it is empty.
 * 2. Import: the replica groups are restored. Then each shard receives its rows, and is sealed when the whole backup has been read.
 * 3. Open: each shard owns its span again, once all are sealed.
 *
 * Another restore starts from step 1, or completes step 3 if that has started.
 */

import { type ActorSystem, InvalidOptionError, type Ref } from '@troupe/core'
import { checkOptions, is, neverRefused } from '@troupe/core/internal/kernel'
import { retry } from '@troupe/core/internal/operations'
import type { Growth } from '../embedded/host/growth.ts'
import { isGettingShards } from '../embedded/placement/first-shards.ts'
import type { Replication } from '../embedded/replication/replication.ts'
import { BackupAgent } from '../local/backup-agent.ts'
import { type JoinedKeyspace, localData } from '../local/local-data.ts'
import { assert, BackupError } from '../rows/errors.ts'
import { isRestore, RESTORE_STEP } from '../rows/machine/transfers.ts'
import type { ExportedRow, Holdings, RowResult, Span, TransferOperation } from '../rows/operations.ts'
import type { Partition } from '../rows/partition.ts'
import type { RowsClient } from '../shards/group-client.ts'
import { groupName, rangeAt, type ShardMap } from '../shards/shard-map.ts'
import { sleep } from '../time/sleep.ts'
import type { BackupOptions } from './backup.ts'
import { makeRoomForDropped } from './dropped-restore.ts'
import { restoreEngine } from './engine-backup.ts'
import type { BackupChunks, BackupSummary, SavedKeyspace } from './format.ts'
import { GroupRestore } from './group-restore.ts'
import {
  awaitRelease,
  BackupSource,
  bytesOfImport,
  checkJoined,
  failureOf,
  importedRows,
  STEP_BYTES,
} from './importing.ts'
import { findReachable } from './survey.ts'

/** Revisions and fencing tokens continue this far above the backup's, because the old cluster has issued more since. */
const REVISION_GAP = 1_000_000_000
const POLL_MS = 100
const RECLAIM_MS = 2_000

/** See `Store.restore`. */
export async function restore(
  system: ActorSystem,
  read: () => BackupChunks,
  options: Pick<BackupOptions, 'timeoutMs'> = {},
): Promise<BackupSummary> {
  if (typeof read !== 'function')
    throw new InvalidOptionError(
      'restore',
      'read',
      'a function that opens the backup, because the backup is read twice',
      read,
    )
  checkOptions('restore', options, { timeoutMs: is.number(1) })
  const backup = await BackupSource.verified(read)
  const groups = await GroupRestore.planned(system, backup, options.timeoutMs)
  groups.checkAvailable()
  await makeRoomForDropped(system, backup.head)
  return restoreFrom(system, backup, groups, options.timeoutMs)
}

export async function restoreFrom(
  system: ActorSystem,
  backup: BackupSource,
  groups: GroupRestore,
  timeoutMs = 30_000,
): Promise<BackupSummary> {
  const { engine } = system.extension(localData)
  if (engine !== null) await restoreEngine(engine, backup, groups, timeoutMs)
  else {
    const restoration = new Restoration(system, backup, groups, timeoutMs)
    await restoration.run().finally(() => restoration.close())
  }
  const { summary } = await backup.checked()
  return groups.skipped.length === 0 ? summary : { ...summary, skippedGroups: groups.skipped }
}

/** A keyspace of the new cluster. */
interface Destination {
  readonly partition: Partition
  readonly map: ShardMap
  readonly growth: Growth
  /** Undefined if the backup does not have it. */
  readonly saved: SavedKeyspace | undefined
  /** By shard. With `MultiWriter` each replica is a separate target. */
  readonly targets: ReadonlyMap<number, readonly Target[]>
}

class Restoration {
  readonly #system: ActorSystem
  readonly #backup: BackupSource
  readonly #groups: GroupRestore
  readonly #timeoutMs: number
  readonly #destinations = new Map<string, Destination>()
  readonly #clients: Ref<RowsClient>[] = []
  #hasLocked = false

  constructor(system: ActorSystem, backup: BackupSource, groups: GroupRestore, timeoutMs: number) {
    this.#system = system
    this.#backup = backup
    this.#groups = groups
    this.#timeoutMs = timeoutMs
  }

  async run(): Promise<void> {
    await this.#connect()
    try {
      await this.#restore()
    } catch (error) {
      throw failureOf(error, this.#hasLocked)
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => this.#system.stop(client)))
  }

  async #connect(): Promise<void> {
    const system = this.#system
    const { keyspaces } = system.extension(localData)
    checkJoined(this.#backup, (name) => keyspaces.get(name)?.options.partition)
    await this.#untilSettled()
    await awaitRelease(system, this.#backup.head, [...keyspaces.keys()], this.#timeoutMs)
    // All maps are taken at one moment, because a keyspace may split while the restore waits for another one.
    for (const [joined, map] of await this.#untilSettled()) this.#add(joined, map)
  }

  async #untilSettled(): Promise<ReadonlyMap<JoinedKeyspace, ShardMap>> {
    const system = this.#system
    const { keyspaces } = system.extension(localData)
    const untilMs = system.clock.now() + this.#timeoutMs
    const findUnsettled = (): JoinedKeyspace | undefined =>
      [...keyspaces.values()].find((joined) => !this.#isSettled(joined))
    for (let unsettled = findUnsettled(); unsettled !== undefined; unsettled = findUnsettled()) {
      if (system.clock.now() >= untilMs)
        throw new BackupError(
          'unavailable',
          `nothing was restored: "${unsettled.options.name}" is not initialized, or is rebalancing; start all nodes, and try again`,
        )
      await sleep(system, POLL_MS)
    }
    return new Map(Array.from(keyspaces.values(), (joined) => [joined, joined.map()!]))
  }

  /** Whether all shards exist, are reachable, and have stable spans. */
  #isSettled({ options, map }: JoinedKeyspace): boolean {
    const { name, replicate } = options
    const known = map()
    if (known === null || known.shards.length === 0) return false
    if (known.transfers.length > 0 || isGettingShards(known, options)) return false
    return known.shards.every(({ number, copies }) => {
      const writers = replicate.writers?.(this.#system, groupName(name, known, number))
      return writers === undefined || writers.length === copies.length
    })
  }

  #add(joined: JoinedKeyspace, map: ShardMap): void {
    const { name, partition, replicate, growth } = joined.options
    const saved = this.#backup.keyspaces.find((one) => one.name === name)
    const targets = new Map<number, readonly Target[]>()
    for (const [i, { from, shard }] of map.ranges.entries()) {
      const group = groupName(name, map, shard)
      const span = { from, to: map.ranges[i + 1]?.from ?? null }
      const refs = replicate.writers?.(this.#system, group) ?? [this.#spawn(replicate, group)]
      const nowUs = saved?.isTimed ? Math.ceil(1_000 * this.#system.clock.wall()) : 0
      const revision = Math.max(saved?.revision ?? 0, nowUs) + REVISION_GAP
      const options = { keyspace: name, span, revision, backup: this.#backup.name, timeoutMs: this.#timeoutMs }
      targets.set(
        shard,
        refs.map((ref) => new Target(ref, options)),
      )
    }
    this.#destinations.set(name, { partition, map, growth, saved, targets })
  }

  #spawn(replicate: Replication, group: string): Ref<RowsClient> {
    const client = this.#system.spawn(neverRefused(replicate.client(group)))
    this.#clients.push(client)
    return client
  }

  async #restore(): Promise<void> {
    const all = [...this.#destinations.values()].flatMap(({ targets }) => [...targets.values()].flat())
    await each(all, (target) => target.inspect())
    const locked = all.filter(({ phase }) => phase === 'locked')
    // A keyspace that the backup lacks, such as an omitted one, keeps its rows.
    const used = all.find(({ phase, keyspace }) => phase === 'used' && this.#destinations.get(keyspace)!.saved)
    if (used !== undefined) {
      if (locked.length === 0) throw hasData(used)
      const { id } = await this.#backup.checked()
      if (!locked.every((target) => target.isSealedWith(id))) throw hasData(used)
      this.#hasLocked = true
      return each(locked, (target) => target.open())
    }
    // An interrupted restore of another backup may have locked a keyspace that this one lacks.
    const targets = all.filter(({ phase, keyspace }) => phase === 'locked' || this.#destinations.get(keyspace)!.saved)
    this.#hasLocked = true
    await each(targets, (target) => target.lock())
    const late = targets.find(({ phase }) => phase === 'used')
    if (late !== undefined) {
      const fresh = targets.filter((target) => target.phase === 'locked' && !locked.includes(target))
      await each(fresh, (target) => target.open())
      this.#hasLocked = false
      throw hasData(late)
    }
    await this.#reclaim()
    await this.#groups.run()
    await this.#import(targets)
    const { id } = await this.#backup.checked()
    await each(targets, (target) => target.seal(id))
    await each(targets, (target) => target.open())
  }

  /** The lock ended the claims of entities, which an idle shard would not notice. Its alarms and messages would never be delivered. */
  async #reclaim(): Promise<void> {
    const system = this.#system
    // An unreachable node leads nothing, and checks its claims when it leads again.
    const reclaim = (): Promise<void> =>
      each(findReachable(system, BackupAgent), (agent) => agent.ask('reclaim', undefined, { timeoutMs: RECLAIM_MS }))
    const untilMs = system.clock.now() + this.#timeoutMs
    await retry(system, reclaim, { what: 'cannot renew the claims of the entities', delayMs: POLL_MS, untilMs })
  }

  async #import(targets: readonly Target[]): Promise<void> {
    let bytes = 0
    const storageOf = (name: string): string => this.#destinations.get(name)!.map.id
    for await (const { keyspace, rows } of importedRows(this.#system, this.#backup, storageOf)) {
      const { map, partition, growth, targets: byShard } = this.#destinations.get(keyspace)!
      for (const saved of rows) {
        const { key, ...row } = saved
        const size = bytesOfImport(saved)
        if (bytes + size > STEP_BYTES) {
          const refusal = growth.refusal()
          if (refusal !== null) throw refusal
          await each(targets, (target) => target.flush())
          bytes = 0
        }
        bytes += size
        const { shard } = map.ranges[rangeAt(map, partition.positionOf(key))]!
        for (const target of byShard.get(shard)!) target.rows.push([key, row])
      }
    }
  }
}

function hasData({ keyspace }: Target): BackupError {
  const advice =
    'restore into a new cluster with empty folders and without BACKUP_TO, before the application writes to it'
  const caution = 'if the nodes store files, keep each folder "blocks"'
  return new BackupError('has-data', `nothing was restored: "${keyspace}" already has data; ${advice}; ${caution}`)
}

/** Rejects only when all calls have settled, so that none outlives the restore. */
async function each<T>(items: readonly T[], work: (item: T) => PromiseLike<unknown>): Promise<void> {
  for (const result of await Promise.allSettled(items.map(work))) if (result.status === 'rejected') throw result.reason
}

interface TargetOptions {
  readonly keyspace: string
  readonly span: Span
  /** All later revisions exceed this one. */
  readonly revision: number
  /** The name of the backup. */
  readonly backup: string
  readonly timeoutMs: number
}

/**
 * The state of a shard, as the restore has last seen it:
 *
 * - `unknown`: it is not inspected yet
 * - `empty`: it is in service, and has no rows
 * - `used`: it serves rows of its own
 * - `locked`: a restore has taken its span
 */
type Phase = 'unknown' | 'empty' | 'used' | 'locked'

/** A shard that receives rows. */
class Target {
  readonly keyspace: string
  /** Rows for the next import. */
  rows: ExportedRow[] = []
  phase: Phase = 'unknown'
  readonly #ref: Ref<RowsClient>
  readonly #options: TargetOptions
  /** The latest transfer of the shard. */
  #transfer = 0
  /** A transfer that an interrupted restore has started, but not fenced. */
  #begun: number | null = null
  /** The cursor of the next page. */
  #after = ''
  #pages = 0

  constructor(ref: Ref<RowsClient>, options: TargetOptions) {
    this.#ref = ref
    this.#options = options
    this.keyspace = options.keyspace
  }

  /** Whether it has all rows of the backup with this id. */
  isSealedWith(id: string): boolean {
    return this.#after === id
  }

  async inspect(): Promise<void> {
    const { timeoutMs } = this.#options
    const holdings = (await this.#ref.ask('read', { kind: 'holdings' }, { timeoutMs })) as Holdings
    const outgoing = holdings.outgoing.find(({ transfer }) => isRestore(transfer))
    const incoming = holdings.incoming.find(({ transfer }) => isRestore(transfer))
    this.#begun = outgoing?.state === 'copying' ? outgoing.transfer : null
    this.#transfer = incoming?.transfer ?? Math.max(...holdings.pieces.map(({ transfer }) => transfer))
    this.#after = incoming?.after ?? ''
    if (holdings.isRestoring) this.phase = 'locked'
    else this.phase = holdings.rows > 0 ? 'used' : 'empty'
  }

  /** The phase becomes `locked`, or `used` if a write came first. */
  async lock(): Promise<void> {
    const { span } = this.#options
    assert(this.phase === 'empty' || this.phase === 'locked', 'a restore locks only a shard without rows of its own')
    if (this.phase === 'empty') {
      this.#transfer += RESTORE_STEP
      const transfer = this.#begun ?? this.#transfer
      await this.#write({ kind: 'begin', transfer, span })
      const state = await this.#write({ kind: 'fence', transfer })
      if (state === 'copying') {
        this.phase = 'used'
        return this.#repeat({ kind: 'cancel', transfer, span }, 'cancelling', 'refused')
      }
      if (state !== 'fenced') throw this.#disturbed
      this.phase = 'locked'
    }
    this.#transfer += RESTORE_STEP
    this.#after = ''
    await this.#repeat({ kind: 'receive', transfer: this.#transfer, span }, 'clearing', '')
  }

  async flush(): Promise<void> {
    if (this.rows.length > 0) await this.#import(`${this.#options.backup}/${++this.#pages}`)
  }

  seal(id: string): Promise<void> {
    return this.#import(id)
  }

  async #import(next: string): Promise<void> {
    assert(this.phase === 'locked', 'only a locked shard imports rows')
    const page = { transfer: this.#transfer, after: this.#after, next, rows: this.rows }
    this.rows = []
    await this.#repeat({ kind: 'import', ...page }, null, next)
    this.#after = next
  }

  open(): Promise<void> {
    const page = { transfer: this.#transfer, after: this.#after, next: '', rows: [] }
    return this.#repeat({ kind: 'own', ...page, revision: this.#options.revision }, null, 'owned')
  }

  /** Repeats an operation while its result is `busy`. @param expected its final result, or the cursor in that result */
  async #repeat(operation: TransferOperation, busy: string | null, expected: string): Promise<void> {
    let result: RowResult
    do result = await this.#write(operation)
    while (busy !== null && result === busy)
    const state = typeof result === 'object' && result !== null && 'after' in result ? result.after : result
    if (state !== expected) throw this.#disturbed
  }

  async #write(operation: TransferOperation): Promise<RowResult> {
    return this.#ref.ask('write', operation, { timeoutMs: this.#options.timeoutMs })
  }

  get #disturbed(): BackupError {
    return new BackupError(
      'unavailable',
      `another restore, a split or a failover has changed a shard of "${this.keyspace}"`,
    )
  }
}
