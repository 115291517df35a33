import type { Context } from '@troupe/core'
import { RenewedMap, RenewedSet } from '@troupe/core/internal/kernel'
import type { CacheOptions } from '../cache-options.ts'
import type { CacheTimer } from '../cache-protocol.ts'
import { Lateness } from './lateness.ts'
import { SlotQueue } from './slot-queue.ts'

/** One call of the user's `load` or `loadMany`. */
export interface QueuedLoad {
  readonly keys: readonly string[]
  /** The time that its first get has left when it is added, in ms. */
  readonly budgetMs: number
  /** All its gets have timed out. */
  readonly abandoned: boolean
  /** Calls the loader. Report its end, in a later microtask, with {@link LoadQueue.answered} and {@link LoadQueue.ended}. */
  start(nowMs: number): void
  /** Whether another load of the key would only repeat this running one. */
  covers(key: string): boolean
  /** The load counts as hung, and blocks no others any more. It may still end. */
  hung?(): void
}

export type LoadLimits = Pick<CacheOptions<unknown>, 'loadTimeoutMs' | 'maxLoadsInFlight'>

/** The default of `loadTimeoutMs`. */
export const LOAD_TIMEOUT_MS = 10_000
/** So many loads of a key start without a wait: the one from before a change, and one for the gets after it. */
const PROMPT_LOADS_PER_KEY = 2
/** A further load waits at least this part of its get's time, which limits the loads of a key that keeps changing. */
const MIN_WAIT_PART = 1 / 20
/** The part that it waits while the duration of the key's loads is unknown. */
const BLIND_WAIT_PART = 0.18
/** Once that is known, it waits this part of the time that its get can spare. */
const SPARE_WAIT_PART = 0.8
/** The weight that the usual duration of a key's loads keeps with each further load. */
const DECAY = 0.98
/** An urgent load that takes this multiple of the usual duration has waited in the source's queue. */
const QUEUED_FACTOR = 1.15
/** After so many such loads in a row, the source has no room for urgent loads. */
const CROWDED_AFTER = 2
/** Then no load is urgent for this long, in ms. */
const CROWDED_MS = 120_000
/** A load may count as hung after this multiple of `loadTimeoutMs`. */
const HUNG_FACTOR = 3
/** While loads wait, the running ones are checked so often in each `loadTimeoutMs`. */
const CHECKS_PER_TIMEOUT = 10

/** The loads that occupy a key, the oldest first. */
interface KeyLoads {
  running: readonly QueuedLoad[]
  /** The longest duration of a load since the key last had none, without the loads that may have waited behind the others. */
  usualMs: number | null
}

/**
 * Decides when a load may call the source. A load occupies one of `maxLoadsInFlight` slots until the loader returns or the load counts
 * as hung, because most database clients cannot abort a query. It occupies its keys as long, unless {@link Lateness} allows a repeat.
 */
export class LoadQueue {
  readonly timeoutMs: number
  readonly lateness: Lateness
  readonly #ctx: Context<CacheTimer>
  readonly #slots: number
  readonly #hungMs: number
  /** The start of each running load, the oldest first. */
  readonly #running = new RenewedMap<QueuedLoad, number>()
  readonly #byKey = new RenewedMap<string, KeyLoads>()
  /** The start of each hung load. */
  readonly #hung = new WeakMap<QueuedLoad, number>()
  /** Each waiting load is also in either `#awaitingKey` or `#awaitingSlot`. */
  readonly #waiting = new RenewedSet<QueuedLoad>()
  readonly #awaitingKey = new RenewedMap<string, Set<QueuedLoad>>()
  readonly #awaitingSlot = new SlotQueue<QueuedLoad>()
  /** The loads whose gets cannot wait any longer for the outdated loads of their keys. */
  readonly #urgent = new WeakSet<QueuedLoad>()
  /** The number of urgent loads in a row that have waited in the source's queue. */
  #queuedInRow = 0
  #crowdedUntilMs = Number.NEGATIVE_INFINITY
  #lastStartMs = Number.NEGATIVE_INFINITY
  #answeredAtMs = Number.NEGATIVE_INFINITY
  /** The latest start of a load that has succeeded. */
  #answeredStartMs = Number.NEGATIVE_INFINITY
  /** The last load that has succeeded after its timeout. */
  #lateAnswer: { readonly startedMs: number; readonly endedMs: number } | null = null
  #probedAtMs = Number.NEGATIVE_INFINITY
  #isCheckScheduled = false

  constructor(ctx: Context<CacheTimer>, limits: LoadLimits) {
    this.#ctx = ctx
    this.timeoutMs = limits.loadTimeoutMs ?? LOAD_TIMEOUT_MS
    this.lateness = new Lateness(this.timeoutMs)
    this.#slots = limits.maxLoadsInFlight ?? Number.POSITIVE_INFINITY
    this.#hungMs = HUNG_FACTOR * this.timeoutMs
  }

  /** When a load has last succeeded. */
  get answeredAtMs(): number {
    return this.#answeredAtMs
  }

  /** Whether a running load has exceeded its timeout. */
  get hasOverdue(): boolean {
    const [oldestStartMs] = this.#running.values()
    return oldestStartMs !== undefined && this.#ctx.clock.now() >= oldestStartMs + this.timeoutMs
  }

  /** Whether a new load of the key has to wait for a running one. */
  isBusy(key: string, isUrgent = false): boolean {
    const running = this.#byKey.get(key)?.running
    if (running === undefined) return false
    if (running.length >= PROMPT_LOADS_PER_KEY && !isUrgent) return true
    return running.some((load) => load.covers(key) && !this.#mayBeLost(load, key))
  }

  /** Starts a load now, or when its keys and a slot are free. */
  add(load: QueuedLoad, nowMs: number = this.#ctx.clock.now()): void {
    this.#admit(load, nowMs)
    if (this.#waiting.has(load)) this.#check(load)
    if (this.#waiting.has(load)) this.#limitWait(load)
  }

  /** Removes a load that has not started. */
  cancel(load: QueuedLoad): void {
    this.#waiting.delete(load)
    this.#awaitingSlot.cancel(load)
    for (const key of load.keys) this.#awaitingKey.get(key)?.delete(load)
  }

  /** The loader has returned a result. */
  answered(load: QueuedLoad): void {
    const startedMs = this.#running.get(load) ?? this.#hung.get(load)!
    const nowMs = this.#ctx.clock.now()
    const tookMs = nowMs - startedMs
    this.lateness.answered(load.keys, startedMs, nowMs)
    if (!this.#running.has(load)) return
    this.#answeredAtMs = nowMs
    this.#answeredStartMs = Math.max(this.#answeredStartMs, startedMs)
    if (tookMs >= this.timeoutMs) this.#lateAnswer = { startedMs, endedMs: nowMs }
    this.#measure(load, tookMs, startedMs < this.#answeredStartMs)
  }

  ended(load: QueuedLoad): void {
    if (this.#running.has(load)) this.#release(load)
  }

  /** Frees what late and hung loads occupy, and repeats that while any load waits. */
  check(): void {
    this.#check(this.#longestBlocked())
  }

  #admit(load: QueuedLoad, nowMs: number): void {
    const busyKey = load.keys.find((key) => this.isBusy(key, this.#urgent.has(load)))
    if (busyKey === undefined && this.#running.size < this.#slots) return void this.#start(load, nowMs)
    this.#waiting.add(load)
    if (busyKey === undefined) this.#awaitingSlot.add(load)
    else this.#awaitingKey.set(busyKey, (this.#awaitingKey.get(busyKey) ?? new Set<QueuedLoad>()).add(load))
  }

  #start(load: QueuedLoad, nowMs: number): void {
    this.#running.set(load, nowMs)
    this.#lastStartMs = nowMs
    for (const key of load.keys) {
      const loads = this.#byKey.get(key)
      if (loads === undefined) this.#byKey.set(key, { running: [load], usualMs: null })
      else loads.running = [...loads.running, load]
    }
    load.start(nowMs)
  }

  #release(load: QueuedLoad): void {
    this.#running.delete(load)
    this.#freeKeys(load)
  }

  /** Also starts the loads that can start now. */
  #freeKeys(load: QueuedLoad): void {
    for (const key of load.keys) {
      const loads = this.#byKey.get(key)
      if (loads === undefined || loads.running.every((other) => other === load)) this.#byKey.delete(key)
      else loads.running = loads.running.filter((other) => other !== load)
      const awaiting = this.#awaitingKey.get(key)
      if (awaiting === undefined) continue
      for (const next of awaiting) this.#awaitingSlot.add(next)
      this.#awaitingKey.delete(key)
    }
    while (this.#running.size < this.#slots && this.#awaitingSlot.size > 0) {
      const next = this.#awaitingSlot.take()
      this.#waiting.delete(next)
      this.#admit(next, this.#ctx.clock.now())
    }
  }

  /** Lets a load start beside the outdated loads of its keys, when its get has used most of the time that it can spare. */
  #limitWait(load: QueuedLoad): void {
    const { budgetMs } = load
    const blocking = load.keys.filter((key) => this.isBusy(key)).map((key) => this.#byKey.get(key)!)
    if (blocking.length === 0) return
    const waitMs = blocking.reduce((shortestMs, { usualMs }) => {
      const ms = usualMs === null ? BLIND_WAIT_PART * budgetMs : SPARE_WAIT_PART * (budgetMs - usualMs)
      return Math.min(shortestMs, ms)
    }, budgetMs)
    this.#ctx.after(Math.max(waitMs, MIN_WAIT_PART * budgetMs), '$lapsed', () => {
      if (!this.#waiting.has(load) || load.keys.some((key) => this.#isTooSlow(key, budgetMs))) return
      if (this.#ctx.clock.now() < this.#crowdedUntilMs) return
      this.#urgent.add(load)
      if (!load.keys.some((key) => this.#awaitingKey.get(key)?.has(load))) return
      this.cancel(load)
      this.#admit(load, this.#ctx.clock.now())
    })
  }

  /** Urgent loads that end in their order, and later than usual, show a full pool. More of them would delay every get. */
  #measure(load: QueuedLoad, tookMs: number, wasOvertaken: boolean): void {
    const isUrgent = this.#urgent.has(load)
    const mayHaveQueued = isUrgent && !wasOvertaken
    let expectedMs = 0
    for (const key of load.keys) {
      const loads = this.#byKey.get(key)
      if (loads === undefined) continue
      if (!mayHaveQueued && tookMs < load.budgetMs) loads.usualMs = Math.max(tookMs, DECAY * (loads.usualMs ?? 0))
      expectedMs = Math.max(expectedMs, QUEUED_FACTOR * (loads.usualMs ?? load.budgetMs))
    }
    if (!isUrgent) return
    const hasQueued = mayHaveQueued && tookMs >= Math.min(expectedMs, load.budgetMs)
    this.#queuedInRow = hasQueued ? this.#queuedInRow + 1 : 0
    if (this.#queuedInRow >= CROWDED_AFTER) this.#crowdedUntilMs = this.#ctx.clock.now() + CROWDED_MS
  }

  /** Whether the loads of a key take longer than a get waits, so that a further one would answer nobody. */
  #isTooSlow(key: string, budgetMs: number): boolean {
    // The oldest load may be lost.
    const second = this.#byKey.get(key)?.running[1]
    return second !== undefined && this.#ctx.clock.now() - this.#running.get(second)! >= budgetMs
  }

  #check(waiting: QueuedLoad | undefined): void {
    this.#releaseOvertaken()
    this.#repeatLate()
    if (waiting !== undefined && this.#waiting.has(waiting)) this.#probeWith(waiting)
    if (this.#waiting.size === 0 || this.#isCheckScheduled || !Number.isFinite(this.timeoutMs)) return
    this.#isCheckScheduled = true
    this.#ctx.after(this.timeoutMs / CHECKS_PER_TIMEOUT, '$lapsed', () => {
      this.#isCheckScheduled = false
      this.check()
    })
  }

  /** Releases the suspect loads that a later load has overtaken. They cannot be waiting in the source's queue. */
  #releaseOvertaken(): void {
    for (const [load, startedMs] of this.#running.entries()) {
      if (startedMs >= this.#answeredStartMs || !this.#isSuspect(load)) return
      this.#giveUp(load)
    }
  }

  /** Lets the next loads of a key start beside a late one, which keeps its slot. */
  #repeatLate(): void {
    const nowMs = this.#ctx.clock.now()
    for (const [load, startedMs] of this.#running.entries()) {
      if (nowMs < startedMs + this.timeoutMs || this.#running.size >= this.#slots) return
      const next = this.#blockedBy(load)
      if (next === undefined || !load.keys.some((key) => this.lateness.mayRepeat(key))) continue
      // Any load that is still within its timeout serves as a probe.
      const mayProbe = nowMs >= this.#lastStartMs + this.timeoutMs && this.lateness.mayProbe(next.budgetMs)
      if (!mayProbe && !this.lateness.isOvertaken(startedMs)) continue
      this.lateness.repeated(load.keys, startedMs)
      this.#freeKeys(load)
    }
  }

  /** Gives up the suspect loads that block another one, at most once in the time that makes a load suspect. */
  #probeWith(waiting: QueuedLoad): void {
    const nowMs = this.#ctx.clock.now()
    if (nowMs < this.#probedAtMs + this.#hungMs) return
    const [oldest] = this.#running.keys()
    const ofKeys = waiting.keys.flatMap((key) => (this.isBusy(key) ? this.#byKey.get(key)!.running : []))
    const blockers = ofKeys.length === 0 ? [oldest!] : ofKeys
    if (!blockers.every((load) => this.#isSuspect(load))) return
    // A key that always hangs must not take every probe, so keys with older loads get one more timeout to come first.
    if (!blockers.includes(oldest!) && nowMs < this.#probedAtMs + this.#hungMs + this.timeoutMs) return
    this.#probedAtMs = nowMs
    for (const load of new Set(blockers)) this.#giveUp(load)
  }

  /** The load that waits for the oldest suspect one, or else the oldest waiting load. */
  #longestBlocked(): QueuedLoad | undefined {
    if (this.#waiting.size === 0) return undefined
    for (const running of this.#running.keys()) {
      if (!this.#isSuspect(running)) break
      const waiting = this.#blockedBy(running)
      if (waiting !== undefined) return waiting
    }
    const [oldest] = this.#waiting
    return oldest
  }

  /** A load that waits for a key that this one occupies. */
  #blockedBy(load: QueuedLoad): QueuedLoad | undefined {
    for (const key of load.keys) {
      const [waiting] = this.#awaitingKey.get(key) ?? []
      if (waiting !== undefined && this.#byKey.get(key)?.running.includes(load)) return waiting
    }
    return undefined
  }

  /** Whether a load has outlasted its gets, although the source answers. A second load may then run beside it. */
  #mayBeLost(load: QueuedLoad, key: string): boolean {
    return load.abandoned && this.lateness.isOvertaken(this.#running.get(load)!) && !this.lateness.isSlow(key)
  }

  /** Whether a running load is old enough to be hung, and the source is not working through a backlog ahead of it. */
  #isSuspect(load: QueuedLoad): boolean {
    const startedMs = this.#running.get(load)!
    const late = this.#lateAnswer
    // A pool answers only roughly in order, so slightly later loads count as ahead too.
    const isBehind = late !== null && late.startedMs < startedMs + this.timeoutMs
    const progressMs = isBehind ? Math.max(startedMs, late.endedMs) : startedMs
    return this.#ctx.clock.now() >= progressMs + this.#hungMs
  }

  #giveUp(load: QueuedLoad): void {
    this.#hung.set(load, this.#running.get(load)!)
    load.hung?.()
    this.#release(load)
  }
}
