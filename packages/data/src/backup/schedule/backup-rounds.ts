import type { ActorSystem } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal/kernel'
import { type ClusterClock, clusterClockOf, nextTime, type Repetition } from '@troupe/strategies/internal'
import { droppedTypesOf } from '../../dropped/node.ts'
import { groupList } from '../../groups/group-list.ts'
import { localData } from '../../local/local-data.ts'
import { BackupError } from '../../rows/errors.ts'
import { groupLabel, groupNamed } from '../../shards/group-marks.ts'
import type { BackupsView } from '../../shards/views.ts'
import { backup } from '../backup.ts'
import { contentsOf } from '../contents.ts'
import { idsOf } from '../format.ts'
import { unservedGroups } from '../group-backup.ts'
import { unjoinedTypes } from '../survey.ts'
import { isDatedAhead, type KeptBackup } from './order.ts'
import type { Pruned, Series } from './series.ts'

export interface RoundOptions {
  readonly name: string
  readonly repetition: Repetition
  readonly keep: number
  readonly omit: readonly string[]
  /** Whether this node is the one that makes the backups. */
  readonly isFirst: () => boolean
  /** Whether a running node has written a backup, and has not verified it. */
  readonly isUnverified: (backup: string) => Promise<boolean>
}

/** A cluster without a backup of its own makes up for none this soon after its start, because it may lack the real data by mistake. */
const FIRST_MS = 5 * 60_000
/** A backup is overdue when the next one is due too, but within these limits. */
const MIN_LATE_MS = 5 * 60_000
const MAX_LATE_MS = 60 * 60_000
/** A node knows its peers, and so which of them is the first, after this time. */
const SETTLED_MS = 30_000
const SHARDS_POLL_MS = 5_000
/** The first pause after a corrupt backup that stays in the archive. It doubles, so that such backups do not fill the archive. */
const LEFTOVER_MS = 5_000

/** Makes the due backups of one schedule, and judges them. The archive decides both, whichever node has written to it. */
export class BackupRounds {
  readonly #system: ActorSystem
  readonly #clock: ClusterClock
  readonly #series: Series
  readonly #options: RoundOptions
  /** The start of the schedule on this node, by the monotonic clock. */
  #startedMs: number
  /** The newest backup that is neither dated ahead, nor waits for its verification. */
  #newest: KeptBackup | null = null
  /** The wall time from which the next backup is overdue; null if none is expected. */
  #overdueMs: number | null = null
  /** The findings about the newest backup, on the node that has verified it. */
  #findings: (Pruned & { readonly backup: string; readonly lacks: readonly string[] }) | null = null
  /** The last failed attempt, and its time by the monotonic clock. */
  #failed: { readonly error: unknown; readonly atMs: number } | null = null

  constructor(system: ActorSystem, series: Series, options: RoundOptions) {
    this.#system = system
    this.#clock = clusterClockOf(system)
    this.#series = series
    this.#options = options
    this.#startedMs = system.clock.now()
  }

  /** Call it when the cluster has its data. */
  start(): void {
    this.#startedMs = this.#clock.now()
  }

  get view(): Omit<BackupsView, 'waiting'> {
    const nowMs = this.#clock.wall()
    const ageMs = this.#newest === null ? this.#runningMs : Math.max(0, nowMs - this.#newest.atMs)
    const state = this.#newest === null ? 'none was made' : `the newest is ${Math.round(ageMs / 60_000)} min old`
    const isOverdue = this.#overdueMs !== null && nowMs > this.#overdueMs
    const undeleted = this.#findings?.undeleted ?? null
    return {
      ageMs,
      hasBackup: this.#newest !== null,
      problem: isOverdue ? `are overdue: ${state}; see the logs of all nodes` : this.#defect,
      undeleted: undeleted && `are more than ${this.#options.keep}, until an old one can be deleted: ${undeleted}`,
      lastCopies: this.#findings?.lastCopies ?? [],
    }
  }

  get #defect(): string | null {
    const { foreign = null, lacks = [] } = this.#findings ?? {}
    if (foreign !== null) {
      const wayOut = 'a restore could load its data, so give each cluster its own folder, bucket or name'
      return `share their place with another cluster, which has made ${foreign.name}; ${wayOut}`
    }
    if (lacks.length === 0) return null
    const types = lacks.map((name) => `"${name}"`).join(', ')
    const commands = new Set(lacks.map((name) => `"troupe delete-${groupNamed(name) === null ? 'type' : 'group'}"`))
    return `lack ${types}, which no node serves; start the nodes that open it, or use ${[...commands].join(' or ')}`
  }

  get #runningMs(): number {
    return this.#clock.now() - this.#startedMs
  }

  /** Reads the archive without changing it. @returns the backups, the newest first */
  async observe(): Promise<readonly KeptBackup[]> {
    const backups = await this.#series.list(false)
    const nowMs = this.#clock.wall()
    const [last = null, previous = null] = backups.filter((kept) => !isDatedAhead(kept, nowMs))
    // The first node verifies the backups of others itself.
    const mustAsk = last !== null && last.name !== this.#newest?.name && !this.#options.isFirst()
    this.#newest = mustAsk && (await this.#options.isUnverified(last.name)) ? previous : last
    if (this.#newest === null || !this.#options.isFirst()) this.#findings = null
    return backups
  }

  /**
   * Makes a backup if one is due, and if this node is the first.
   *
   * @returns the time until the next round in ms, or `stand-by` if another node must make a due backup
   */
  async run(): Promise<number | 'stand-by'> {
    const { isFirst, repetition } = this.#options
    const backups = await this.observe()
    const dueMs = this.#after(Math.max(this.#clock.wall() - this.#runningMs, this.#newest?.atMs ?? 0))
    const periodMs = (nextTime(repetition, dueMs) ?? dueMs) - dueMs
    this.#overdueMs = dueMs + Math.min(MAX_LATE_MS, Math.max(MIN_LATE_MS, periodMs))
    const waitMs = (): number => Math.max(0, dueMs - Math.floor(this.#clock.wall()))
    if (waitMs() > 0) {
      if (!isFirst()) return waitMs()
      const isMissed = await this.#isMissed()
      if (isMissed === null) return Math.min(waitMs(), SHARDS_POLL_MS)
      if (!isMissed && !(await this.#canComplete())) {
        await this.#review()
        return waitMs()
      }
    }
    if (!isFirst()) return 'stand-by'
    this.#pauseAfterLeftover(periodMs)
    const made = await this.#make(backups).catch((error) => {
      this.#failed = { error, atMs: this.#clock.now() }
      throw error
    })
    this.#newest = made
    this.#overdueMs = null
    this.#system.log.info(`the backup ${made.name} is written and verified`)
    await this.#prune(made)
    return 0
  }

  #after(wallMs: number): number {
    const { repetition } = this.#options
    const atMs = nextTime(repetition, wallMs)
    if (atMs === null) throw new Error(`the pattern "${repetition.pattern}" matches no future time`)
    return atMs
  }

  /** Whether a backup was due before the start of this node. @returns null until the shards answer */
  async #isMissed(): Promise<boolean | null> {
    const newest = this.#newest
    const isEarly = this.#runningMs < FIRST_MS
    if (newest === null ? isEarly : this.#after(newest.atMs) > this.#clock.wall()) return false
    const { ids, hasRows, hasGroupWrites, isComplete } = await contentsOf(this.#system)
    if (!isComplete) return this.#runningMs < SETTLED_MS ? null : false
    if ((hasRows || hasGroupWrites) && !isEarly) return true
    return newest !== null && (await this.#isOwn(newest, ids))
  }

  /** False also if the backup cannot be read. */
  async #isOwn(kept: KeptBackup, ids: readonly string[]): Promise<boolean> {
    const head = await this.#series.headOf(kept).catch(() => null)
    return head !== null && idsOf(head).some((id) => ids.includes(id))
  }

  /** Whether a type that the newest backup lacks is served again, or was deleted. */
  async #canComplete(): Promise<boolean> {
    const lacks = this.#findings?.lacks ?? []
    if (lacks.length === 0) return false
    const unserved = await this.#unserved()
    return lacks.some((name) => !unserved.includes(name))
  }

  /** Takes over the newest backup from the node that has made it, and checks whether the findings of the retention still hold. */
  async #review(): Promise<void> {
    const newest = this.#newest
    if (newest === null) return
    if (this.#findings?.backup === newest.name) {
      const { undeleted, foreign, lastCopies } = this.#findings
      if (undeleted !== null || foreign !== null || lastCopies.length > 0) await this.#prune(newest)
      return
    }
    if (this.#runningMs < SETTLED_MS) return
    if (this.#series.verified !== newest.name) await this.#series.verify(newest)
    const { ids, isComplete } = await contentsOf(this.#system)
    if (await this.#isOwn(newest, ids)) await this.#prune(newest)
    else if (isComplete && this.#findings === null)
      this.#findings = { backup: newest.name, foreign: null, undeleted: null, lastCopies: [], lacks: [] }
  }

  /** @throws the last failure while the pause lasts */
  #pauseAfterLeftover(periodMs: number): void {
    const { leftovers } = this.#series
    if (leftovers === 0 || this.#failed === null) return
    const pauseMs = Math.min(periodMs, backoffMs(LEFTOVER_MS, MAX_LATE_MS, leftovers - 1))
    if (this.#clock.now() - this.#failed.atMs < pauseMs) throw this.#failed.error
  }

  /** A dropped type or a group that no node serves must not cost the others their backup. */
  async #make(backups: readonly KeptBackup[]): Promise<KeptBackup> {
    try {
      return await this.#write(backups, [])
    } catch (error) {
      const isOfStore = error instanceof BackupError && (error.reason === 'unjoined' || error.reason === 'unavailable')
      const unserved = isOfStore ? await this.#unserved() : []
      if (unserved.length === 0) throw error
      return this.#write(backups, unserved)
    }
  }

  #write(backups: readonly KeptBackup[], lacks: readonly string[]): Promise<KeptBackup> {
    const dates = backups.map(({ atMs }) => atMs)
    let atMs = Math.floor(this.#clock.wall())
    // A clock that was ahead may have used this name.
    while (dates.includes(atMs)) atMs++
    const follows = dates.filter((dateMs) => dateMs > atMs)
    const deleted = [
      ...this.#system.extension(localData).deleted,
      ...this.#system.extension(groupList).deleted.map(groupLabel),
    ]
    const omit = [...this.#options.omit, ...lacks]
    return this.#series.add(atMs, backup(this.#system, { omit }, { follows, lacks, deleted }))
  }

  async #unserved(): Promise<readonly string[]> {
    const names = [...(await this.#unservedTypes()), ...(await unservedGroups(this.#system)).map(groupLabel)]
    return names.filter((name) => !this.#options.omit.includes(name))
  }

  async #unservedTypes(): Promise<readonly string[]> {
    const { engine, keyspaces } = this.#system.extension(localData)
    if (engine !== null) return []
    const dropped = await droppedTypesOf(this.#system).list()
    const withoutQuorum = dropped.filter(({ name, risk }) => risk !== null && keyspaces.has(name))
    return [...(await unjoinedTypes(this.#system)), ...withoutQuorum.map(({ name }) => name)]
  }

  async #prune(good: KeptBackup): Promise<void> {
    const { name, keep, omit } = this.#options
    const isRetry = this.#findings?.backup === good.name
    const { lacks = [] } = await this.#series.headOf(good)
    this.#findings = { ...(await this.#series.prune(good, { keep, omit, isRetry })), backup: good.name, lacks }
    if (isRetry) return
    for (const problem of [this.view.undeleted, this.#defect])
      if (problem !== null) this.#system.log.warn(`the scheduled backups "${name}" ${problem}`)
  }
}
