// The dispatcher cannot time or delay the code after an `await`. It can only start less of such work, once that has held up the thread.
import type { Clock } from '../../host/runtime.ts'

/** A new lane starts this much asynchronous work in its first turn. */
export const FIRST_QUOTA = 8
const MAX_QUOTA = 1_024
/** The promise reactions after a turn may take this long, in ms. */
const REACTIONS_MS = 5
/** A continuation is costly if it holds the thread for this time, in ms. */
const COSTLY_MS = 1
/** The continuations of a kind are throttled if so many costly ones take so long in one iteration of the event loop. */
const STALL_COUNT = 4
const STALL_MS = 20
/** After so many cheap continuations, the others of that iteration are not timed. */
const TIMED_CHEAP = 8
/** Work that one event has resumed ends together, after one long gap. Such a batch stalls the loop from this time on, in ms. */
const BATCH_MS = 200
/** A gap that spans several iterations counts only if their mean is this long, in ms. */
const LONG_ITERATION_MS = 25
/** Starts are a little closer than their cost, so that the thread stays busy. */
const SPACING = 0.9
/** The cost of spaced work is measured again over this time, once its first continuations are due. */
const WINDOW_MS = 250

/** Continuations of one message that have held up the event loop. */
export interface Stall {
  readonly kind: string
  readonly costMs: number
  /** The message; empty for tasks. */
  readonly name: string
  /** The time for which their handlers wait before they compute. */
  readonly waitMs: number
}

/** The costly continuations of one message in an iteration of the event loop. */
interface Costs {
  count: number
  sumMs: number
  maxMs: number
  /** The shortest wait, which the stall has delayed least. */
  waitMs: number
}

/** Limits the asynchronous handlers or tasks that one lane starts. */
export class Throttle {
  /** The starts in one turn. It adapts to work that continues immediately, in promise reactions. */
  #quota = FIRST_QUOTA
  #started = 0
  /** The time for which work holds the thread after a timer or I/O, and so the time between starts; 0 if that is little. */
  costMs = 0
  /** Only the starts of these messages are spaced. */
  readonly #names = new Set<string>()
  #nextStartMs = 0
  /** The starts since the cost was set, and the time of the continuations. */
  #window = { sinceMs: 0, starts: 0, busyMs: 0 }

  get isSpacing(): boolean {
    return this.costMs > 0
  }

  get hasStarted(): boolean {
    return this.#started > 0
  }

  isDue(nowMs: number): boolean {
    const { sinceMs, starts, busyMs } = this.#window
    // The time of continuations may include other work, so it can only lower the cost.
    if (this.isSpacing && nowMs - sinceMs >= WINDOW_MS)
      this.#setCost(nowMs, Math.min(this.costMs, busyMs / Math.max(1, starts)))
    return !this.isSpacing || nowMs >= this.#nextStartMs
  }

  /** Only a short delay is made up for, because the work of many starts would stall the loop again. */
  beginTurn(nowMs: number): void {
    this.#started = 0
    this.#nextStartMs = Math.max(this.#nextStartMs, nowMs - Math.max(REACTIONS_MS, this.costMs))
  }

  mayStart(nowMs: number): boolean {
    return this.#started < this.#quota && this.isDue(nowMs)
  }

  /** @returns the time that the work is expected to take later */
  started(name: string): number {
    this.#started++
    if (!this.#names.has(name)) return 0
    if (this.#nextStartMs >= this.#window.sinceMs) this.#window.starts++
    this.#nextStartMs += SPACING * this.costMs
    return this.costMs
  }

  /** Records the time of the promise reactions after a turn. @returns whether they were too long */
  reacted(tookMs: number): boolean {
    if (tookMs > REACTIONS_MS) this.#quota = Math.max(1, Math.floor((this.#started * REACTIONS_MS) / tookMs))
    else if (this.#started >= this.#quota) this.#quota = Math.min(MAX_QUOTA, 2 * this.#quota)
    return tookMs > REACTIONS_MS
  }

  stalled(nowMs: number, { costMs, name, waitMs }: Stall): void {
    this.#nextStartMs = nowMs
    this.#names.add(name)
    this.#setCost(nowMs + waitMs, costMs)
  }

  continued(nowMs: number, tookMs: number): void {
    if (nowMs > this.#window.sinceMs) this.#window.busyMs += tookMs
  }

  #setCost(sinceMs: number, costMs: number): void {
    this.costMs = costMs < COSTLY_MS / 2 ? 0 : costMs
    if (!this.isSpacing) this.#names.clear()
    this.#window = { sinceMs, starts: 0, busyMs: 0 }
  }
}

/** Estimates the cost of continuations from the busy time between the ends of asynchronous work. */
export class Continuations {
  readonly #clock: Clock
  /** The costly ones of this iteration of the event loop, by kind and message. */
  readonly #costly = new Map<string, Map<string, Costs>>()
  #cheap = 0
  #busyMs = 0
  /** The iterations since that was read. */
  #iterations = 0
  /** The work that has ended in this iteration after a long gap, and the mean cost in the batch directly before it. */
  #batch: { readonly first: Omit<Stall, 'costMs'>; tookMs: number; count: number } | null = null
  #lastBatchCostMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get areTimed(): boolean {
    return this.#cheap < TIMED_CHEAP || this.#batch !== null
  }

  get hasCostly(): boolean {
    return this.#costly.size > 0
  }

  /** @returns a kind whose batches stall the loop. One long gap may have any cause, so two in a row must agree on the cost */
  beginIteration(): Stall | null {
    this.#cheap = 0
    this.#iterations++
    if (this.hasCostly) this.#costly.clear()
    const batch = this.#batch
    if (batch === null) return null
    const lastMs = this.#lastBatchCostMs
    const costMs = batch.tookMs / batch.count
    this.#batch = null
    this.#lastBatchCostMs = costMs
    const isSteady = batch.count >= STALL_COUNT && Math.max(costMs, lastMs) < 2 * Math.min(costMs, lastMs)
    return isSteady && costMs >= COSTLY_MS ? { ...batch.first, costMs: Math.min(costMs, lastMs) } : null
  }

  /** Runs the turn of a lane, whose time must not count for the work that ends next. */
  exclude(turn: () => void): void {
    const sinceMs = this.#clock.busyMs?.() ?? 0
    turn()
    this.#busyMs += (this.#clock.busyMs?.() ?? 0) - sinceMs
  }

  /** Call it when asynchronous work has ended. @returns the busy time since the last call */
  ended(kind: string, name: string, ageMs: number): number {
    const busyMs = this.#clock.busyMs?.() ?? 0
    const tookMs = busyMs - this.#busyMs
    this.#busyMs = busyMs
    const waitMs = Math.max(0, ageMs - tookMs)
    this.#countInBatch(kind, name, waitMs, tookMs)
    if (tookMs < COSTLY_MS) this.#cheap++
    else {
      const byName = this.#costly.getOrInsertComputed(kind, () => new Map())
      const costs = byName.getOrInsert(name, { count: 0, sumMs: 0, maxMs: 0, waitMs })
      costs.count++
      costs.sumMs += tookMs
      costs.maxMs = Math.max(costs.maxMs, tookMs)
      costs.waitMs = Math.min(costs.waitMs, waitMs)
    }
    return tookMs
  }

  #countInBatch(kind: string, name: string, waitMs: number, tookMs: number): void {
    if (this.#batch !== null) {
      this.#batch.count++
      this.#batch.tookMs += tookMs
    } else if (tookMs >= Math.max(BATCH_MS, LONG_ITERATION_MS * this.#iterations))
      this.#batch = { first: { kind, name, waitMs }, tookMs, count: 1 }
    else if (tookMs < this.#lastBatchCostMs / 2 && this.#iterations > 0) this.#lastBatchCostMs = 0
    this.#iterations = 0
  }

  /** Null unless a message stalls this iteration. Its slowest continuation may include any other work, and is left out. */
  stallOf(kind: string, name: string): Stall | null {
    const costs = this.#costly.get(kind)?.get(name)
    if (costs === undefined || costs.count < STALL_COUNT) return null
    const sumMs = costs.sumMs - costs.maxMs
    return sumMs < STALL_MS ? null : { kind, name, costMs: sumMs / (costs.count - 1), waitMs: costs.waitMs }
  }
}
