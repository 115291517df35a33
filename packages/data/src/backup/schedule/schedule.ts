import {
  type ActorSystem,
  actor,
  type Disk,
  InvalidOptionError,
  is,
  type Protocol,
  protocol,
  type Ref,
  requireOptions,
} from '@troupe/core'
import { statusParts, toError, warnLimited } from '@troupe/core/internal'
import type { Repetition } from '../../entities/format/alarm.ts'
import { nextTime, problemOf } from '../../entities/turn/schedule.ts'
import { BackupError } from '../../rows/errors.ts'
import type { BackupsView } from '../../shards/views.ts'
import { sleep } from '../../time/sleep.ts'
import { backup } from '../backup.ts'
import type { BackupSummary } from '../format.ts'
import { type Bucket, BucketArchive, DiskArchive, isBucket, isDisk } from './archive.ts'
import { restoreIfNew } from './first-restore.ts'
import { Series } from './series.ts'

export interface BackupScheduleOptions {
  /** `nodeDisk(folder)` of `troupe/node-disk`, or an `S3mini` client of the package `s3mini`. */
  readonly to: Disk | Bucket
  /** The times of the backups, such as `0 3 * * *`. */
  readonly cron: string
  /** The IANA time zone of `cron`. Default UTC. */
  readonly timeZone?: string
  /** The number of backups to keep. Older ones are deleted after a new one was verified. */
  readonly keep: number
  /** The start of the file names. Clusters that share a folder or bucket need different names. Default `troupe`. */
  readonly name?: string
  /** Whether a new cluster first restores the newest backup. Default false. */
  readonly restore?: boolean
}

/** `waiting`: another node may have to restore first. `open`: the application of this node may write. */
type Phase = 'waiting' | 'restoring' | 'open'

interface Scheduler {
  phase: () => Phase
}

const NAME = /^[A-Za-z0-9][\w-]{0,63}$/
const NAME_RULE = '1 to 64 characters of A-Z, a-z, 0-9, _ and -, of which the first is a letter or digit'
/** The archive is listed at least this often, and a backup that has failed is retried after this time. */
const CHECK_MS = 60_000
const POLL_MS = 200

/** See `Store.scheduleBackups`. */
export async function scheduleBackups(
  system: ActorSystem,
  options: BackupScheduleOptions,
): Promise<BackupSummary | null> {
  const isPlace = (value: unknown): string | null =>
    isDisk(value as Disk) || isBucket(value as Bucket) ? null : 'nodeDisk(folder), or a client of the package s3mini'
  const isName = (value: unknown): string | null => (typeof value === 'string' && NAME.test(value) ? null : NAME_RULE)
  requireOptions(
    'scheduleBackups',
    options,
    { to: isPlace, cron: is.string, keep: is.integer(1) },
    { timeZone: is.string, name: isName, restore: is.boolean },
  )
  const repetition = { pattern: options.cron, timeZone: options.timeZone ?? 'UTC' }
  const problem = problemOf(repetition)
  if (problem !== null)
    throw new InvalidOptionError(
      'scheduleBackups',
      'cron',
      `a cron pattern in an IANA time zone (${problem})`,
      options.cron,
    )
  return new Schedule(system, options, repetition).start(options.restore === true)
}

/**
 * The scheduled backups as one node sees them. The archive is their only record, so a restore finds no rows of the schedule in its
 * way. The first reachable node makes them. In a partition two nodes may try, which at worst makes one backup too many.
 */
class Schedule {
  readonly #system: ActorSystem
  readonly #name: string
  readonly #series: Series
  readonly #repetition: Repetition
  readonly #keep: number
  readonly #protocol: Protocol<Scheduler>
  readonly #self: Ref<Scheduler>
  #phase: Phase = 'waiting'
  /** The wall times at which this node opened, and of the newest backup that it knows. */
  #openedMs: number
  #newestMs: number | null = null

  constructor(system: ActorSystem, { to, keep, name = 'troupe' }: BackupScheduleOptions, repetition: Repetition) {
    this.#system = system
    this.#name = name
    this.#series = new Series(isDisk(to) ? new DiskArchive(to) : new BucketArchive(to), name)
    this.#repetition = repetition
    this.#keep = keep
    this.#openedMs = system.clock.wall()
    this.#protocol = protocol<Scheduler>(`troupe/backups/${name}`)
    const definition = actor(this.#protocol, () => ({ phase: () => this.#phase }))
    this.#self = system.spawn(definition, { name: `troupe-backups-${name}` })
    system.register(this.#protocol, this.#self)
  }

  async start(mayRestore: boolean): Promise<BackupSummary | null> {
    const system = this.#system
    let restored: BackupSummary | null = null
    try {
      if (mayRestore) restored = await this.#restoreOnce()
    } catch (error) {
      // Otherwise the other nodes would wait for this one.
      await system.stop(this.#self)
      throw error
    }
    this.#phase = 'open'
    this.#openedMs = system.clock.wall()
    system.extension(statusParts).add({ kind: 'backups', name: this.#name, read: () => this.#view })
    void this.#run()
    return restored
  }

  get #view(): BackupsView {
    return { ageMs: Math.max(0, this.#system.clock.wall() - (this.#newestMs ?? this.#openedMs)) }
  }

  /** The other reachable nodes that have this schedule. */
  get #peers(): readonly Ref<Scheduler>[] {
    const { members } = this.#system
    const silent = new Set(members.filter(({ reachable }) => !reachable).map(({ address }) => address))
    return this.#system
      .findAll(this.#protocol)
      .filter(({ id, address }) => id !== this.#self.id && !silent.has(address))
  }

  get #isFirst(): boolean {
    return this.#peers.every(({ id }) => id > this.#self.id)
  }

  /** Waits until one node has restored the cluster, or has found that it is not new. Another node takes over from one that dies. */
  async #restoreOnce(): Promise<BackupSummary | null> {
    for (; ; await sleep(this.#system, POLL_MS)) {
      // A peer that does not answer is asked again in the next round. If it is restoring too, one of the two restores is retried.
      const phases = await Promise.all(this.#peers.map((peer) => peer.ask('phase').catch(() => null)))
      if (phases.includes('open')) return null
      if (phases.includes('restoring') || !this.#isFirst) continue
      this.#phase = 'restoring'
      try {
        return await restoreIfNew(this.#system, this.#series)
      } catch (error) {
        if (!(error instanceof BackupError) || error.reason !== 'unavailable') throw error
        warnLimited(this.#system, `the restore at the start is retried: ${error.message}`, undefined, 'first restore')
        this.#phase = 'waiting'
      }
    }
  }

  /** It ends with the system, whose timers then never fire. */
  async #run(): Promise<void> {
    const system = this.#system
    for (;;) {
      const waitMs = await this.#check().catch((error) => {
        const line = `the scheduled backups "${this.#name}" have failed, and are retried in a minute: ${toError(error).message}`
        warnLimited(system, line, undefined, `backups ${this.#name}`)
        return CHECK_MS
      })
      await sleep(system, Math.min(waitMs, CHECK_MS))
    }
  }

  /** Makes a backup if one is due, and if this node is the first. @returns the time until the next check */
  async #check(): Promise<number> {
    const system = this.#system
    const kept = await this.#series.list()
    const nowMs = Math.floor(system.clock.wall())
    // A backup that a wrong clock has dated far ahead must not suspend the schedule.
    this.#newestMs = kept.find(({ atMs }) => atMs <= nowMs + CHECK_MS)?.atMs ?? null
    // A new cluster does not catch up on missed times: its empty backup would become the newest one.
    const dueMs = nextTime(this.#repetition, Math.max(this.#openedMs, this.#newestMs ?? 0)) ?? Number.POSITIVE_INFINITY
    if (dueMs > nowMs) return dueMs - nowMs
    if (!this.#isFirst) return CHECK_MS
    const made = await this.#series.add(nowMs, backup(system))
    this.#newestMs = made.atMs
    system.log.info(`the backup ${made.name} is written and verified`)
    await this.#series.prune(made, this.#keep)
    return 0
  }
}
