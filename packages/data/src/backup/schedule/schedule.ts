import {
  type ActorSystem,
  actor,
  type Disk,
  extension,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import { is, requireOptions, toError } from '@troupe/core/internal/kernel'
import { internalsOf, retry, statusParts, warnLimited } from '@troupe/core/internal/operations'
import { clusterClockOf, type Repetition, scheduleProblemOf } from '@troupe/strategies/internal'
import { groupList } from '../../groups/group-list.ts'
import { HELD, localData } from '../../local/local-data.ts'
import { BackupError } from '../../rows/errors.ts'
import type { BackupsView } from '../../shards/views.ts'
import { sleep } from '../../time/sleep.ts'
import { areNames } from '../backup.ts'
import { contentsOf } from '../contents.ts'
import type { BackupChunks, BackupSummary } from '../format.ts'
import { findReachable } from '../survey.ts'
import { DiskArchive, isDisk } from './archive.ts'
import { BackupRounds } from './backup-rounds.ts'
import { type Bucket, isBucket } from './bucket.ts'
import { BucketArchive } from './bucket-archive.ts'
import { restoreNewest, warnIfForeign } from './first-restore.ts'
import { Series } from './series.ts'

export interface BackupScheduleOptions {
  /** `nodeDisk(folder)` of `troupe/node-disk`, `s3Bucket(options)` of `troupe/server`, or an `S3mini` client of the package `s3mini`. */
  readonly to: Disk | Bucket
  /** The times of the backups, such as `0 3 * * *`. */
  readonly cron: string
  /** The IANA time zone of `cron`. Default UTC. */
  readonly timeZone?: string
  /** The number of backups to keep. Older ones are deleted after a new one was verified. */
  readonly keep: number
  /** The start of the file names. Clusters that share a folder or bucket need different names. Default `troupe`. */
  readonly name?: string
  /** The names of keyspaces and entity types to omit, and `group:NAME` for a replica group. Default: none. */
  readonly omit?: readonly string[]
  /** Whether a new cluster first restores the newest backup. The requests of this node wait meanwhile. Default false. */
  readonly restore?: boolean
}

/** `waiting`: another node may have to restore first. `open`: the application of this node may write. */
type Phase = 'waiting' | 'restoring' | 'open'

interface Scheduler {
  phase: () => Phase
}

interface Maker {
  isUnverified: (backup: string) => boolean
}

const NAME = /^[A-Za-z0-9][\w-]{0,63}$/
const NAME_RULE = '1 to 64 characters of A-Z, a-z, 0-9, _ and -, of which the first is a letter or digit'
/** The archive is listed at least this often. */
const CHECK_MS = 60_000
/** After a failure. The status is then green within a minute of the end of its cause. */
const MAX_PAUSE_MS = 30_000
const POLL_MS = 200
const STANDBY_MS = 5_000

/** The series that this node has a schedule for. */
const scheduled = /* @__PURE__ */ extension('scheduled-backups', (): Series[] => [])

/** See `Store.scheduleBackups`. */
export async function scheduleBackups(
  system: ActorSystem,
  options: BackupScheduleOptions,
): Promise<BackupSummary | null> {
  const isPlace = (value: unknown): string | null =>
    isDisk(value) || isBucket(value) ? null : 'nodeDisk(folder), s3Bucket(options), or a client of the package s3mini'
  const isName = (value: unknown): string | null => (typeof value === 'string' && NAME.test(value) ? null : NAME_RULE)
  requireOptions(
    'scheduleBackups',
    options,
    { to: isPlace, cron: is.string, keep: is.integer(1) },
    { timeZone: is.string, name: isName, omit: areNames, restore: is.boolean },
  )
  const repetition = { pattern: options.cron, timeZone: options.timeZone ?? 'UTC' }
  const problem = scheduleProblemOf(repetition)
  if (problem !== null)
    throw new InvalidOptionError(
      'scheduleBackups',
      'cron',
      `a cron pattern in an IANA time zone (${problem})`,
      options.cron,
    )
  return new Schedule(system, options, repetition).start(options.restore === true)
}

/** Finds the newest backup of this node's schedules that has no write from after a wall time. @throws {BackupError} */
export async function scheduledBackupAt(system: ActorSystem, wallMs: number): Promise<() => BackupChunks> {
  const all = system.extension(scheduled)
  if (all.length === 0)
    throw new BackupError('mismatch', 'this node has no scheduled backups; call scheduleBackups, or pass a backup file')
  const lists = await Promise.all(all.map(async (series) => (await series.ordered()).map((kept) => ({ series, kept }))))
  const backups = lists.flat()
  const found: typeof backups = []
  for (const list of lists)
    for (const { series, kept } of list) {
      // A backup gets its name before its snapshot.
      if (kept.atMs > wallMs || ((await series.headOf(kept)).atMs ?? 0) > wallMs) continue
      found.push({ series, kept })
      break
    }
  const [newest] = found.sort((a, b) => b.kept.atMs - a.kept.atMs)
  if (newest !== undefined) return () => newest.series.archive.read(newest.kept.name)
  backups.sort((a, b) => b.kept.atMs - a.kept.atMs)
  const oldest = backups.length === 0 ? 'none was made yet' : `the oldest is ${backups.at(-1)!.kept.name}`
  throw new BackupError(
    'mismatch',
    `there is no scheduled backup from before ${new Date(wallMs).toISOString()}: ${oldest}`,
  )
}

/**
 * The scheduled backups as one node sees them. The archive is their only record, so a restore finds no rows of the schedule in its
 * way. The first reachable node makes them. In a partition two nodes may try, which at worst makes one backup too many.
 */
class Schedule {
  readonly #system: ActorSystem
  readonly #name: string
  readonly #series: Series
  readonly #rounds: BackupRounds
  readonly #protocol: Protocol<Scheduler>
  readonly #makers: Protocol<Maker>
  readonly #self: Ref<Scheduler>
  #phase: Phase = 'waiting'
  /** Whether this node has restored the cluster, or has waited for another one to do so. */
  #hasSeenRestore = false
  /** Why the last check has failed. */
  #failure: string | null = null

  constructor(
    system: ActorSystem,
    { to, keep, name = 'troupe', omit = [] }: BackupScheduleOptions,
    repetition: Repetition,
  ) {
    this.#system = system
    this.#name = name
    // The groups wait for a restore too.
    system.extension(groupList)
    const archive = isDisk(to) ? new DiskArchive(to) : new BucketArchive(system, to)
    this.#series = new Series(archive, name, clusterClockOf(system))
    this.#rounds = new BackupRounds(system, this.#series, {
      name,
      repetition,
      keep,
      omit,
      isFirst: () => this.#isFirst,
      isUnverified: (backup) => this.#isUnverified(backup),
    })
    this.#protocol = protocol<Scheduler>(`troupe/backups/${name}`)
    const definition = actor(this.#protocol, () => ({ phase: () => this.#phase }))
    this.#self = system.spawn(definition, { name: `troupe-backups-${name}` })
    system.register(this.#protocol, this.#self)
    this.#makers = protocol<Maker>(`troupe/backup-maker/${name}`)
    const maker = actor(this.#makers, () => ({ isUnverified: (backup) => this.#series.unverified === backup }))
    system.register(this.#makers, system.spawn(maker, { name: `troupe-backup-maker-${name}` }))
    system.extension(scheduled).push(this.#series)
    const whyNotReady = ({ waiting }: BackupsView): string | null => waiting ?? null
    system.extension(statusParts).add({ kind: 'backups', name, read: () => this.#view, whyNotReady })
  }

  async start(mayRestore: boolean): Promise<BackupSummary | null> {
    const system = this.#system
    let restored: BackupSummary | null = null
    try {
      if (mayRestore) this.#holds.add(this)
      if (mayRestore) restored = await this.#restoreOnce()
    } catch (error) {
      // A stop is no failed restore: the next start tries again. A rejection could end the process before the stop is complete.
      if (internalsOf(system).isStopping) return new Promise(() => {})
      // Otherwise the other nodes would wait for this one. Its requests stay held: a write would prevent the restore.
      await system.stop(this.#self)
      throw error
    }
    this.#phase = 'open'
    this.#holds.delete(this)
    this.#rounds.start()
    // The start does not wait for the archive.
    if (mayRestore && !this.#hasSeenRestore && !this.#isRehearsal)
      warnIfForeign(system, this.#series).catch((error) =>
        system.log.warn(`cannot check the newest backup of "${this.#name}": ${toError(error).message}`),
      )
    void this.#run()
    return restored
  }

  get #isRehearsal(): boolean {
    return this.#system.extension(localData).defaults?.rehearsal === true
  }

  get #holds(): Set<object> {
    return this.#system.extension(localData).holds
  }

  get #view(): BackupsView {
    const { view } = this.#rounds
    const waiting = this.#holds.has(this) ? HELD : null
    const { trouble } = this.#series.archive
    const problem = this.#failure ?? (trouble === null ? view.problem : `wait for their bucket: ${trouble}`)
    return { ...view, waiting, problem }
  }

  /** The other reachable nodes that have this schedule. */
  get #peers(): readonly Ref<Scheduler>[] {
    return findReachable(this.#system, this.#protocol).filter(({ id }) => id !== this.#self.id)
  }

  get #isFirst(): boolean {
    return this.#peers.every(({ id }) => id > this.#self.id)
  }

  /** A node that does not answer may be the one that verifies the backup. */
  async #isUnverified(backup: string): Promise<boolean> {
    const makers = findReachable(this.#system, this.#makers)
    const answers = await Promise.all(makers.map((maker) => maker.ask('isUnverified', backup).catch(() => true)))
    return answers.includes(true)
  }

  /** Waits until one node has restored the cluster, or has found that it is not new. Another node takes over from one that dies. */
  async #restoreOnce(): Promise<BackupSummary | null> {
    for (; ; await sleep(this.#system, POLL_MS)) {
      const before = await this.#phaseOfPeers()
      if (before === 'open') return null
      this.#hasSeenRestore ||= before === 'restoring'
      if (before === 'restoring') continue
      const contents = await contentsOf(this.#system)
      const isUsed = contents.hasRows && !contents.isRestoring
      // One shard without a quorum must not stop the others. It may still turn out to be locked, so the loop continues.
      if (isUsed) this.#holds.delete(this)
      if (!contents.isComplete) continue
      if (isUsed) return null
      // The nodes know each other by now. If two still restore concurrently, one of the restores is retried.
      if ((await this.#phaseOfPeers()) !== 'waiting' || !this.#isFirst) continue
      this.#phase = 'restoring'
      this.#hasSeenRestore = true
      try {
        return await restoreNewest(this.#system, this.#series, contents)
      } catch (error) {
        if (!(error instanceof BackupError) || error.reason !== 'unavailable') throw error
        warnLimited(this.#system, `the restore at the start is retried: ${error.message}`, undefined, 'first restore')
        this.#phase = 'waiting'
      }
    }
  }

  /** The most advanced phase of the other nodes. One that does not answer may be busy with a restore. */
  async #phaseOfPeers(): Promise<Phase> {
    const phases = await Promise.all(this.#peers.map((peer) => peer.ask('phase').catch((): Phase => 'restoring')))
    if (phases.includes('open')) return 'open'
    return phases.includes('restoring') ? 'restoring' : 'waiting'
  }

  /** It ends with the system, whose timers then never fire. */
  async #run(): Promise<void> {
    const system = this.#system
    const check = (): Promise<number | 'stand-by'> =>
      this.#check().catch((error) => {
        this.#failure = `have failed, and are retried within a minute: ${toError(error).message}`
        warnLimited(
          system,
          `the scheduled backups "${this.#name}" ${this.#failure}`,
          undefined,
          `backups ${this.#name}`,
        )
        throw error
      })
    const what = `the scheduled backups "${this.#name}" have failed`
    for (;;) {
      const wait = await retry(system, check, {
        what,
        delayMs: 5_000,
        maxDelayMs: MAX_PAUSE_MS,
        isExpected: true,
      })
      this.#failure = null
      await (wait === 'stand-by' ? this.#standBy() : sleep(system, Math.min(wait, CHECK_MS)))
    }
  }

  /** See `BackupRounds.run`. */
  async #check(): Promise<number | 'stand-by'> {
    if (!this.#isRehearsal) return this.#rounds.run()
    // The backups of a rehearsal would replace those of the real cluster.
    await this.#rounds.observe()
    return CHECK_MS
  }

  /** Waits for the next check while another node makes a due backup. If that node is lost, the check comes early. */
  async #standBy(): Promise<void> {
    for (let waitedMs = 0; waitedMs < CHECK_MS && !this.#isFirst; waitedMs += STANDBY_MS)
      await sleep(this.#system, STANDBY_MS)
  }
}
