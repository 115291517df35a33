import { assert } from '@troupe/core/internal/kernel'
import type { EntityRows } from '@troupe/data'
import { hashOf } from '../../codec.ts'
import { dropExtra, type JobRow, jobOf, newJob, type Phase, rowOf, type StoredJob, type Totals } from '../format.ts'
import { BATCH_BYTES, keyOf, MAX_PRIORITY, type NewJob, NO_JOB, prefixOf, type QueueContext } from '../messages.ts'

/** A job with the fields that it inherits from the jobs that it replaces. */
export type Arrival = NewJob & Pick<NonNullable<StoredJob['extras']>, 'sinceMs' | 'keptOrder'>

/** A job that waits for the end of a lease, with the position that it has had in its group since it was saved. */
type Replacement = Arrival & { readonly turn: number }

/** A larger payload has its own row, so that a change of the job does not write it again. */
const INLINE_BYTES = 1_024
const ORDERS_PER_PRIORITY = 2 ** 45
/** A job that leaves its group unblocks at most this many, so that a raised `groupConcurrency` cannot exceed the limits of a turn. */
const RAMP = 16
/** A longer backlog is read from the rows. */
const MAX_MIRRORED = 256

/**
 * The jobs of one partition, with an index for each phase. No operation depends on the number of jobs.
 *
 * Invariants:
 * - A job is in the index of its phase, unless it is blocked, or leased and not parked.
 * - A job of a group is in `groups` until it is completed or dead. All but the first `groupConcurrency` of each group are blocked.
 * - A job in `resumed` is also in `ready`, unless a version before 0.1.0 has taken it.
 */
export class JobStore {
  readonly #ctx: QueueContext
  readonly #totals: Totals
  readonly #jobs: EntityRows<JobRow, string>
  readonly #payloads: EntityRows<Uint8Array, string>
  /** The indexes hold keys of `jobs`. */
  readonly #ready: EntityRows<string, number>
  readonly #timers: EntityRows<string, string>
  readonly #dead: EntityRows<string, number>
  readonly #groups: EntityRows<string, string>
  /** The ready jobs that have waited for their group, at the positions that they had when they were added. */
  readonly #resumed: EntityRows<string, number>
  readonly #replacements: EntityRows<Replacement, string>
  /**
   * All jobs of `ready` by position, so that a partition without a backlog leases them without a read. Null until that index is next
   * empty. A failed turn restarts the entity, and so discards it.
   */
  #mirror: Map<number, StoredJob> | null = null

  constructor(ctx: QueueContext, totals: Totals) {
    this.#ctx = ctx
    this.#totals = totals
    this.#jobs = ctx.rows('jobs')
    this.#payloads = ctx.rows('payloads')
    this.#ready = ctx.rows('ready')
    this.#timers = ctx.rows('timers')
    this.#dead = ctx.rows('dead')
    this.#groups = ctx.rows('groups')
    this.#resumed = ctx.rows('resumed')
    this.#replacements = ctx.rows('replacements')
  }

  get(key: string): Promise<StoredJob | undefined> {
    return this.#jobs.get(key).then((row) => row && jobOf(row))
  }

  /** The job with an id, in the first group that has one. */
  async find(id: string): Promise<StoredJob | undefined> {
    const [row] = await this.#jobs.list({ prefix: prefixOf(id), limit: 1 })
    return row && jobOf(row.value)
  }

  async payloadOf(job: StoredJob): Promise<Uint8Array> {
    return job.payload ?? (await this.#payloads.get(keyOf(job)))!
  }

  async firstOf(group: string): Promise<StoredJob | undefined> {
    return (await this.#load(await this.#groups.list({ prefix: prefixOf(group), limit: 1 })))[0]
  }

  /** The number of further jobs that a group can take without blocking them. */
  async roomIn(group: string, concurrency: number): Promise<number> {
    const first = await this.#groups.list({ prefix: prefixOf(group), limit: concurrency })
    if (first.length === 0 || first.length === concurrency) return concurrency - first.length
    // The concurrency may have been raised, and a new job must not pass the blocked ones.
    return (await this.get(first.at(-1)!.value))?.phase === 'blocked' ? 0 : concurrency - first.length
  }

  /** @param isBlocked whether its group has no room @param turn its position in its group; by default the end */
  add(arrival: Arrival, isBlocked: boolean, turn?: number): void {
    const job = newJob(arrival)
    this.#putPayload(job, arrival.payload)
    this.admit(job, this.#startOf(arrival), isBlocked, turn)
  }

  #startOf({ atMs, delayMs, sinceMs, maxWaitMs }: Arrival): number {
    // Without a delay, a blocked job must not depend on the clock, which may be set back.
    const startMs = atMs ?? (delayMs === 0 ? 0 : this.#ctx.clock.wall() + delayMs)
    return sinceMs === undefined || maxWaitMs === undefined ? startMs : Math.min(startMs, sinceMs + maxWaitMs)
  }

  /** Gives a job that is not leased the payload and the retries of another one. It keeps its position. */
  overwrite(job: StoredJob, { payload, retries, trace }: NewJob): void {
    this.#dropPayload(job)
    this.#putPayload(job, payload)
    job.retries = retries ?? null
    job.extras = { ...job.extras, hash: hashOf(payload) }
    if (trace === undefined) dropExtra(job, 'trace')
    else job.extras = { ...job.extras, trace }
    this.save(job)
    if (job.phase === 'ready') this.#mirror?.set(positionOf(job.priority, job.order), job)
  }

  replacementOf(leased: StoredJob): Promise<Arrival | undefined> {
    return this.#replacements.get(keyOf(leased))
  }

  dropReplacement(leased: StoredJob): void {
    if (leased.isReplaced) this.#replacements.delete(keyOf(leased))
    leased.isReplaced = false
  }

  /** Keeps a job until the lease of the job with its id has ended. */
  replaceLater(leased: StoredJob, replacement: Arrival): void {
    this.#replacements.put(keyOf(leased), { ...replacement, turn: ++this.#totals.lastNumber })
    leased.isReplaced = true
    this.save(leased)
  }

  /** Adds the replacement of a job that was deleted at the end of its lease. Call `unblock` afterwards. */
  async addReplacement(job: StoredJob): Promise<void> {
    const { turn, ...replacement } = (await this.#replacements.get(keyOf(job)))!
    this.#replacements.delete(keyOf(job))
    // If a later job is unblocked, the replacement takes the slot that the deleted job has freed.
    this.add(replacement, job.group !== null && !(await this.#hasUnblockedAfter(job.group, turn)), turn)
  }

  async #hasUnblockedAfter(group: string, turn: number): Promise<boolean> {
    const prefix = prefixOf(group)
    const range = { start: prefix + padded(turn), end: prefix + padded(Number.MAX_SAFE_INTEGER), limit: 1 }
    const [next] = await this.#load(await this.#groups.list(range))
    return next !== undefined && next.phase !== 'blocked'
  }

  /** Puts a new or dead job into its group, by default at the end. */
  admit(job: StoredJob, atMs: number, isBlocked: boolean, turn?: number): void {
    if (job.group !== null) {
      job.turn = turn ?? ++this.#totals.lastNumber
      this.#groups.put(prefixOf(job.group) + padded(job.turn), keyOf(job))
    }
    if (isBlocked) this.move(job, 'blocked', atMs)
    else this.schedule(job, atMs)
  }

  /** Makes a job ready, now or later. */
  schedule(job: StoredJob, atMs: number): void {
    const nowMs = this.#ctx.clock.wall()
    this.move(job, atMs > nowMs ? 'delayed' : 'ready', Math.max(atMs, nowMs))
  }

  /** Saves a job at the end of a phase, unless it has kept its position there. */
  move(job: StoredJob, phase: Phase, atMs: number): void {
    this.#leave(job)
    job.phase = phase
    job.atMs = atMs
    job.order = (phase === 'ready' ? job.extras?.keptOrder : undefined) ?? ++this.#totals.lastNumber
    if (phase === 'blocked' || phase === 'delayed') job.extras = { ...job.extras, heldMs: this.#ctx.clock.wall() }
    else dropExtra(job, 'keptOrder')
    this.#totals.counts[phase]++
    if (phase === 'completed') this.#dropPayload(job)
    if (phase === 'delayed' || phase === 'completed') {
      this.#timers.put(timerOf(job), keyOf(job))
      this.wakeAt(atMs)
    } else if (phase === 'dead') this.#dead.put(job.order, keyOf(job))
    else if (phase === 'ready') this.offer(job)
    this.save(job)
  }

  /** Saves a leased job as a delayed one. */
  park(job: StoredJob, untilMs: number): void {
    const readyMs = job.extras?.readyMs ?? job.atMs
    this.#leave(job)
    job.extras = { ...job.extras, readyMs }
    job.phase = 'delayed'
    job.atMs = untilMs
    this.#totals.counts.delayed++
    this.#timers.put(timerOf(job), keyOf(job))
    this.wakeAt(untilMs)
    this.save(job)
  }

  /** Reverses `park`. */
  unpark(job: StoredJob): void {
    const readyMs = job.extras?.readyMs
    assert(job.phase === 'delayed' && readyMs !== undefined, 'a parked job is saved as delayed')
    this.#leave(job)
    job.phase = 'ready'
    job.atMs = readyMs
    this.#totals.counts.ready++
    this.save(job)
  }

  save(job: StoredJob): void {
    this.#jobs.put(keyOf(job), rowOf(job))
  }

  delete(job: StoredJob): void {
    this.#leave(job)
    this.#dropPayload(job)
    this.#jobs.delete(keyOf(job))
  }

  /** Takes a job out of its group. Call `unblock` afterwards. */
  leaveGroup({ group, turn }: StoredJob): void {
    if (group !== null) this.#groups.delete(prefixOf(group) + padded(turn))
  }

  /** Unblocks the jobs that are now among the first of the groups that some jobs have left. */
  async unblock(left: readonly StoredJob[], concurrency: number): Promise<void> {
    const counts = new Map<string, number>()
    for (const { group } of left) if (group !== null) counts.set(group, (counts.get(group) ?? 0) + 1)
    await Promise.all([...counts].map(([group, count]) => this.#unblock(group, concurrency, RAMP * count)))
  }

  async #unblock(group: string, concurrency: number, limit: number): Promise<void> {
    const blocked: StoredJob[] = []
    for (const { value } of (await this.#groups.list({ prefix: prefixOf(group), limit: concurrency })).toReversed()) {
      const job = await this.get(value)
      if (job?.phase !== 'blocked') break
      blocked.unshift(job)
    }
    for (const job of blocked.slice(0, limit)) {
      // A job that is missing from `resumed` could be passed by a later one of its group.
      const hasCompetitors = this.#totals.priority !== NO_JOB || concurrency > 1
      this.schedule(job, job.atMs)
      if (job.phase !== 'ready' || !hasCompetitors) continue
      this.#resumed.put(positionOf(job.priority, job.turn), keyOf(job))
      this.#totals.isTurnOfResumed ??= true
    }
  }

  /** Lets workers take a ready job. A job that has been leased returns to its position. */
  offer(job: StoredJob): void {
    assert(job.phase === 'ready', 'only a ready job is offered')
    const position = positionOf(job.priority, job.order)
    this.#ready.put(position, keyOf(job))
    if (this.#totals.priority === NO_JOB) this.#mirror = new Map()
    this.#mirror?.set(position, job)
    if (this.#mirror !== null && this.#mirror.size > MAX_MIRRORED) this.#mirror = null
    this.#totals.priority = Math.min(this.#totals.priority, job.priority)
  }

  /** Removes a ready job from its index. */
  withdraw(job: StoredJob): void {
    const position = positionOf(job.priority, job.order)
    this.#ready.delete(position)
    this.#mirror?.delete(position)
    if (job.group !== null && this.#totals.isTurnOfResumed !== undefined)
      this.#resumed.delete(positionOf(job.priority, job.turn))
  }

  /** Removes the first jobs from the index `ready`, up to a priority. */
  async take(limit: number, priority: number): Promise<StoredJob[]> {
    const mirror = this.#mirror
    const rows = mirror === null ? await this.#ready.list({ limit: limit + 1 }) : indexOf(mirror)
    const first = rows.slice(0, limit).filter(({ key }) => priorityAt(key) <= priority)
    const jobs = mirror === null ? await this.#load(first) : first.map(({ key }) => mirror.get(key)!)
    const taken = fitting(this.#totals.isTurnOfResumed === undefined ? jobs : await this.#withResumed(jobs))
    for (const job of taken) this.withdraw(job)
    const positions = new Set(taken.map((job) => positionOf(job.priority, job.order)))
    const next = rows.find(({ key }) => !positions.has(key))
    this.#totals.priority = next === undefined ? NO_JOB : priorityAt(next.key)
    return taken
  }

  /**
   * Gives every second place to a job that has waited for its group, if it was added before the job in that place. Such a job thus
   * waits for no later backlog, and a group with a backlog takes at most half of the places from the others.
   */
  async #withResumed(ready: readonly StoredJob[]): Promise<StoredJob[]> {
    const totals = this.#totals
    const rows = await this.#resumed.list({ limit: ready.length + 1 })
    if (rows.length === 0) delete totals.isTurnOfResumed
    if (rows.length === 0) return [...ready]
    const resumed = (await Promise.all(rows.map((row) => this.#resumedAt(row)))).filter((job) => job !== null)
    const chosen = new Map<string, StoredJob>()
    const isFree = (job: StoredJob): boolean => !chosen.has(keyOf(job))
    while (chosen.size < ready.length) {
      const first = ready.find(isFree)!
      const competitor = totals.isTurnOfResumed ? resumed.find(isFree) : undefined
      const job = competitor?.priority === first.priority && competitor.turn < first.order ? competitor : first
      chosen.set(keyOf(job), job)
      totals.isTurnOfResumed = job !== competitor
    }
    return [...chosen.values()]
  }

  /** @returns null, and deletes the row, if its job is no longer ready */
  async #resumedAt({ key, value }: { readonly key: number; readonly value: string }): Promise<StoredJob | null> {
    const job = await this.get(value)
    const isReady = job?.phase === 'ready' && (await this.#ready.get(positionOf(job.priority, job.order))) !== undefined
    if (isReady && positionOf(job.priority, job.turn) === key) return job
    this.#resumed.delete(key)
    return null
  }

  /** The jobs from a key on. */
  async from(start: string, limit: number): Promise<StoredJob[]> {
    return (await this.#jobs.list({ start, limit })).map(({ value }) => jobOf(value))
  }

  /** A page of an index, with the key of the next page. */
  async pageOf(
    index: 'ready' | 'timers' | 'groups',
    start: string | number | undefined,
    limit: number,
  ): Promise<{ readonly jobs: readonly StoredJob[]; readonly next: string | number | null }> {
    const indexes = { ready: this.#ready, timers: this.#timers, groups: this.#groups }
    const rows = await (indexes[index] as EntityRows<string>).list({ start, limit: limit + 1 })
    return { jobs: await this.#load(rows.slice(0, limit)), next: rows[limit]?.key ?? null }
  }

  /** The ready job that has waited longest. It is the first of its priority. */
  async oldest(): Promise<StoredJob | undefined> {
    const heads: { readonly value: string }[] = []
    for (let start = 0; ;) {
      const [head] = await this.#ready.list({ start, limit: 1 })
      if (head === undefined) return (await this.#load(heads)).sort((a, b) => a.atMs - b.atMs)[0]
      heads.push(head)
      start = positionOf(priorityAt(head.key) + 1, 0)
    }
  }

  /** The dead letters before a position, the latest first. */
  async deadBefore(end: number | undefined, limit: number): Promise<StoredJob[]> {
    return this.#load(await this.#dead.list({ end, reverse: true, limit }))
  }

  /** The first delayed and completed jobs whose time has come. Sets the alarm for the others. */
  async due(limit: number): Promise<StoredJob[]> {
    const rows = await this.#timers.list({ limit: limit + 1 })
    const nowMs = this.#ctx.clock.wall()
    const due = rows.slice(0, limit).filter(({ key }) => Number.parseInt(key, 10) <= nowMs)
    const next = rows[due.length]
    if (next !== undefined) this.wakeAt(Number.parseInt(next.key, 10))
    return this.#load(due)
  }

  /** A partition has one alarm, for the earliest of its deadlines. */
  wakeAt(atMs: number): void {
    if (atMs >= this.#totals.wakeMs) return
    this.#totals.wakeMs = atMs
    this.#ctx.alarm('wake', { at: atMs })
  }

  /** Reads the jobs of index rows in one request. */
  #load(rows: readonly { readonly value: string }[]): Promise<StoredJob[]> {
    return Promise.all(rows.map(({ value }) => this.get(value) as Promise<StoredJob>))
  }

  #leave(job: StoredJob): void {
    if (job.phase === null) return
    assert(this.#totals.counts[job.phase] > 0, 'each saved job is counted in its phase')
    this.#totals.counts[job.phase]--
    if (job.phase === 'delayed' || job.phase === 'completed') this.#timers.delete(timerOf(job))
    else if (job.phase === 'dead') this.#dead.delete(job.order)
    dropExtra(job, 'readyMs')
    dropExtra(job, 'heldMs')
  }

  #putPayload(job: StoredJob, payload: Uint8Array): void {
    if (payload.length <= INLINE_BYTES) job.payload = payload
    else this.#payloads.put(keyOf(job), payload)
    job.bytes = payload.length
    this.#totals.bytes += job.bytes
  }

  #dropPayload(job: StoredJob): void {
    if (job.bytes > INLINE_BYTES) this.#payloads.delete(keyOf(job))
    this.#totals.bytes -= job.bytes
    job.payload = null
    job.bytes = 0
  }
}

/** The first jobs whose payloads fit in one reply, and at least one. */
function fitting(jobs: readonly StoredJob[]): StoredJob[] {
  let bytes = 0
  return jobs.filter((job, i) => {
    bytes += job.bytes
    return bytes <= BATCH_BYTES || i === 0
  })
}

/** The rows of the index `ready` that has these jobs. */
function indexOf(jobs: ReadonlyMap<number, StoredJob>): { readonly key: number; readonly value: string }[] {
  return Array.from(jobs, ([key, job]) => ({ key, value: keyOf(job) })).sort((a, b) => a.key - b.key)
}

function timerOf({ atMs, order }: StoredJob): string {
  return `${padded(Math.ceil(atMs))}:${padded(order)}`
}

export function padded(number: number): string {
  return String(number).padStart(16, '0')
}

function positionOf(priority: number, order: number): number {
  return (priority + MAX_PRIORITY) * ORDERS_PER_PRIORITY + order
}

function priorityAt(position: number): number {
  return Math.floor(position / ORDERS_PER_PRIORITY) - MAX_PRIORITY
}
