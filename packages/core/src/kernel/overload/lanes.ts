import type { Clock, Scheduler } from '../../host/runtime.ts'
import { COSTLY_MS, Lane, type Task } from './lane.ts'
import { Continuations, FIRST_QUOTA } from './throttle.ts'

/** A kind gets a lane when its costly work has taken this long while other work was ready. One outlier counts for at most half. */
const BUSY_MS = 20
/** So many tasks of a kind may start in one slice, outside of a lane, once their promise reactions have proved cheap. */
const MAX_BURST = 64
/** Promise reactions are timed through chains of this length. */
const REACTION_DEPTH = 16

/** The tasks of one kind that have started in a slice, outside of a lane. */
interface Burst {
  slice: number
  started: number
  quota: number
}

/** The dispatcher's side of the lanes. */
interface LaneHost {
  /** Gives a lane one slice. */
  serve(lane: Lane): void
  /** The first lane has opened, or the last one has closed. */
  switched(hasLanes: boolean): void
  /** Starts a slice soon, unless one is running. */
  checkClockSoon(): void
}

/**
 * Finds the kinds of work that keep the thread busy, and gives at most one of them a turn in each iteration of the event loop. A kind
 * is a protocol, or the jobs of an entity type, a workflow or a queue.
 */
export class Lanes {
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #host: LaneHost
  readonly #continuations: Continuations
  /** In the order of their last turns. */
  readonly #open = new Map<string, Lane>()
  /** The time of costly work, by kind. */
  readonly #charges = new Map<string, number>()
  /** Whether a turn is running or scheduled. */
  #isTurning = false
  #serving: Lane | null = null
  /** Whether the ring has had a slice in the last iteration. The next one may bring the rest of that work. */
  #isRingActive = false
  #isInTask = false
  /** The asynchronous handlers that have started in this slice, outside of lanes. */
  #awaited = 0
  #slice = 0
  readonly #bursts = new Map<string, Burst>()
  /** False once the continuations of this slice have proved cheap. */
  timesContinuations = true
  /** The total time of the first drains of slices. They run among promise reactions, and do not count as such. */
  drainedMs = 0
  /** The kind whose reactions were slow at the last probe. A single probe may have met a pause of the process. */
  #suspect: string | null = null

  constructor(clock: Clock, scheduler: Scheduler, host: LaneHost) {
    this.#clock = clock
    this.#scheduler = scheduler
    this.#host = host
    this.#continuations = new Continuations(clock)
  }

  of(kind: string | null): Lane | undefined {
    return kind === null ? undefined : this.#open.get(kind)
  }

  // Tasks

  /**
   * Runs work that is no handler, such as a job: immediately, unless its kind is busy, or many tasks start together.
   *
   * @returns false if it waits in the lane of its kind
   */
  runInTurn(kind: string, task: Task): boolean {
    if (this.#isInTask) {
      void task()
      return true
    }
    if (this.#open.has(kind) || !this.#joinsBurst(kind)) {
      this.#opened(kind).tasks.push(task)
      return false
    }
    const sinceMs = this.#clock.now()
    this.runTask(kind, task)
    this.charge(kind, this.#clock.now() - sinceMs)
    return true
  }

  /** Cheap tasks should start together, because they then end together, and share their commits. */
  #joinsBurst(kind: string): boolean {
    const burst = this.#bursts.getOrInsert(kind, { slice: 0, started: 0, quota: FIRST_QUOTA })
    if (burst.slice !== this.#slice) burst.started = 0
    burst.slice = this.#slice
    if (burst.started >= burst.quota) return false
    if (++burst.started === FIRST_QUOTA) void this.#setQuota(burst)
    return true
  }

  async #setQuota(burst: Burst): Promise<void> {
    const tookMs = await this.#reactionsMs()
    const fitting = tookMs > 0 ? (burst.started * BUSY_MS) / tookMs : MAX_BURST
    burst.quota = Math.max(FIRST_QUOTA, Math.min(MAX_BURST, fitting))
  }

  runTask(kind: string, task: Task): void {
    this.#isInTask = true
    try {
      const running = task()
      if (running === undefined) return
      this.#serving?.throttle.started('')
      const sinceMs = this.#clock.now()
      void running.then(() => this.continued(kind, '', sinceMs))
    } finally {
      this.#isInTask = false
    }
  }

  // Signs of a busy kind

  beginSlice(): void {
    this.#isRingActive = this.#serving === null
    this.#awaited = 0
    this.#slice++
    this.timesContinuations = true
    const stall = this.#continuations.beginIteration()
    if (stall !== null) this.#opened(stall.kind).throttle.stalled(this.#clock.now(), stall)
  }

  /** Records the time of one handler or task. */
  charge(kind: string | null, tookMs: number): void {
    if (kind === null || tookMs < COSTLY_MS || this.#open.has(kind)) return
    const chargedMs = (this.#charges.get(kind) ?? 0) + Math.min(tookMs, BUSY_MS / 2)
    if (chargedMs < BUSY_MS) this.#charges.set(kind, chargedMs)
    else this.#opened(kind)
  }

  /** A slice has ended at a message of this kind, with a crowd left in the ring. The kind of that crowd ends most slices. */
  crowded(kind: string | null): void {
    this.charge(kind, BUSY_MS / 2)
  }

  /** The ring is empty, or fast, so the work so far holds up nothing. */
  clearCharges(): void {
    if (this.#charges.size > 0) this.#charges.clear()
  }

  /** A handler has returned a promise. */
  awaited(actor: { readonly kind: string | null; readonly queued: number }, name: string): void {
    if (this.#serving !== null) this.#serving.awaited(actor, name)
    else if (++this.#awaited === FIRST_QUOTA && actor.kind !== null) void this.#probe(actor.kind)
  }

  async #probe(kind: string): Promise<void> {
    const isSlow = (await this.#reactionsMs()) >= Math.max(BUSY_MS, COSTLY_MS * this.#awaited)
    if (isSlow && this.#suspect === kind) this.#opened(kind)
    this.#suspect = isSlow ? kind : null
  }

  /** The promise of a handler or a task has resolved. */
  continued(kind: string | null, name: string, sinceMs: number): void {
    if (kind === null || !this.timesContinuations) return
    const nowMs = this.#clock.now()
    const tookMs = this.#continuations.ended(kind, name, nowMs - sinceMs)
    this.timesContinuations = this.#continuations.areTimed
    const stall = this.#continuations.stallOf(kind, name)
    this.#open.get(kind)?.throttle.continued(nowMs, tookMs)
    if (stall !== null) this.#opened(kind).throttle.stalled(nowMs, stall)
    // Only a slice marks the next iteration.
    if (this.#continuations.hasCostly) this.#host.checkClockSoon()
  }

  /** The time of the promise reactions that are due, and of short chains that follow them. */
  async #reactionsMs(): Promise<number> {
    const sinceMs = this.#clock.now() - this.drainedMs
    for (let i = 0; i < REACTION_DEPTH; i++) await undefined
    return this.#clock.now() - this.drainedMs - sinceMs
  }

  // Turns

  #opened(kind: string): Lane {
    const lane = this.#open.getOrInsertComputed(kind, () => new Lane(kind, this.#clock))
    this.#charges.delete(kind)
    if (!this.#isTurning) this.#schedule()
    return lane
  }

  close(lane: Lane): void {
    this.#open.delete(lane.kind)
  }

  #schedule(): void {
    this.#isTurning = this.#open.size > 0
    this.#host.switched(this.#isTurning)
    if (this.#isTurning) this.#scheduler.yield(this.#turn)
  }

  readonly #turn = (): void => {
    const lane = this.#nextDue()
    if (lane === null) return void this.#turnAfterPause()
    const isYielding = this.#isRingActive && this.#clock.now() < lane.yieldsUntilMs
    this.#isRingActive = false
    if (isYielding) return void this.#schedule()
    this.#open.delete(lane.kind)
    this.#open.set(lane.kind, lane)
    this.#serving = lane
    try {
      this.#continuations.exclude(() => this.#host.serve(lane))
    } finally {
      this.#serving = null
      if (lane.throttle.hasStarted) void this.#reactionsMs().then((tookMs) => lane.reacted(tookMs))
      this.#schedule()
    }
  }

  /** Messages are delivered under fake timers too, so a real timer also ends the pause. */
  #turnAfterPause(): void {
    let isOver = false
    const end = (): void => {
      if (isOver) return
      isOver = true
      timer.cancel()
      this.#turn()
    }
    const timer = this.#scheduler.after(1, end)
    this.#scheduler.afterRealTime?.(1, end)
  }

  #nextDue(): Lane | null {
    let next: Lane | null = null
    for (const lane of this.#open.values()) {
      const isEarlier = next === null || lane.yieldsUntilMs < next.yieldsUntilMs
      if (isEarlier && (!lane.throttle.isSpacing || lane.isDue(this.#clock.now()))) next = lane
    }
    return next
  }
}
