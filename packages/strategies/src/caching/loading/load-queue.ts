import type { Context } from '@troupe/core'
import { RenewedMap, RenewedSet } from '@troupe/core/internal'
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
const BLIND_WAIT_PART = 1 / 10
/** The weight that the longest load of a key keeps with each further load. */
const DECAY = 0.95
const SUSTAINED_DECAY = 0.99
/** While loads wait, the running ones are checked so often in each `loadTimeoutMs`. */
const CHECKS_PER_TIMEOUT = 10

interface Durations {
  readonly last: number
  readonly longest: number
  /** The longest that two loads in a row have reached. It fades slowly, because further loads may have caused it. */
  readonly sustained: number
}

/** The running loads of a key, the oldest first, and the duration of those that have ended since it last had none. */
interface KeyLoads {
  running: readonly QueuedLoad[]
  tookMs: Durations | null
}

/**
 * Decides when a load may call the source. A load occupies its keys, and one of `maxLoadsInFlight` slots, until the loader returns or
 * the load counts as hung. A timeout alone frees neither, because most database clients cannot abort a query.
 */
export class LoadQueue {
  readonly timeoutMs: number
  readonly lateness: Lateness
  readonly #ctx: Context<CacheTimer>
  readonly #slots: number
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
  #probedAtMs = Number.NEGATIVE_INFINITY
  #isCheckScheduled = false

  constructor(ctx: Context<CacheTimer>, limits: LoadLimits) {
    this.#ctx = ctx
    this.timeoutMs = limits.loadTimeoutMs ?? LOAD_TIMEOUT_MS
    this.lateness = new Lateness(this.timeoutMs)
    this.#slots = limits.maxLoadsInFlight ?? Number.POSITIVE_INFINITY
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
    const last = nowMs - startedMs
    this.lateness.answered(load.keys, startedMs, nowMs)
    if (!this.#running.has(load)) return
    if (last >= this.timeoutMs) this.lateness.blame(load.keys, startedMs)
    for (const key of load.keys) {
      const loads = this.#byKey.get(key)!
      const before = loads.tookMs ?? { last: 0, longest: 0, sustained: 0 }
      const longest = Math.max(last, DECAY * before.longest)
      const sustained = Math.max(Math.min(last, before.last), SUSTAINED_DECAY * before.sustained)
      loads.tookMs = { last, longest, sustained }
    }
  }

  ended(load: QueuedLoad): void {
    if (this.#running.has(load)) this.#release(load)
  }

  /** Releases the loads that count as hung, and repeats that while any load waits. */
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
    for (const key of load.keys) {
      const loads = this.#byKey.get(key)
      if (loads === undefined) this.#byKey.set(key, { running: [load], tookMs: null })
      else loads.running = [...loads.running, load]
    }
    load.start(nowMs)
  }

  #release(load: QueuedLoad): void {
    this.#running.delete(load)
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

  /** Lets a load start beside the outdated loads of its keys, when its get has used half of the time that it can spare. */
  #limitWait(load: QueuedLoad): void {
    const { budgetMs } = load
    const blocking = load.keys.filter((key) => this.isBusy(key)).map((key) => this.#byKey.get(key)!)
    if (blocking.length === 0) return
    const waitMs = blocking.reduce((shortestMs, { tookMs }) => {
      const ms = tookMs === null ? BLIND_WAIT_PART * budgetMs : (budgetMs - tookMs.longest) / 2
      return Math.min(shortestMs, ms)
    }, budgetMs)
    this.#ctx.after(Math.max(waitMs, MIN_WAIT_PART * budgetMs), '$lapsed', () => {
      if (!this.#waiting.has(load) || load.keys.some((key) => this.#isTooSlow(key, budgetMs))) return
      this.#urgent.add(load)
      if (!load.keys.some((key) => this.#awaitingKey.get(key)?.has(load))) return
      this.cancel(load)
      this.#admit(load, this.#ctx.clock.now())
    })
  }

  /** Whether the loads of a key take longer than a get waits, so that a further one would answer nobody. */
  #isTooSlow(key: string, budgetMs: number): boolean {
    const loads = this.#byKey.get(key)
    // The oldest load may be lost.
    const second = loads?.running[1]
    if (second === undefined) return false
    return Math.max(loads!.tookMs?.sustained ?? 0, this.#ctx.clock.now() - this.#running.get(second)!) >= budgetMs
  }

  #check(waiting: QueuedLoad | undefined): void {
    this.#releaseOvertaken()
    if (waiting !== undefined && this.#waiting.has(waiting)) this.#probeWith(waiting)
    if (this.#waiting.size === 0 || this.#isCheckScheduled || !Number.isFinite(this.timeoutMs)) return
    this.#isCheckScheduled = true
    this.#ctx.after(this.timeoutMs / CHECKS_PER_TIMEOUT, '$lapsed', () => {
      this.#isCheckScheduled = false
      this.check()
    })
  }

  #releaseOvertaken(): void {
    for (const [load, startedMs] of this.#running.entries()) {
      const isOverdue = this.#ctx.clock.now() >= startedMs + this.timeoutMs
      if (!isOverdue || !this.lateness.isOvertaken(startedMs)) return
      if (this.#isSuspect(load)) this.#giveUp(load)
    }
  }

  /** A silent source has either stalled or lost its loads. One further load tells which, because its answer overtakes them all. */
  #probeWith(waiting: QueuedLoad): void {
    const nowMs = this.#ctx.clock.now()
    if (nowMs < this.#probedAtMs + this.timeoutMs) return
    if (this.#running.size >= this.#slots && this.lateness.isWorkingSlowly(nowMs)) return
    const [oldest] = this.#running.keys()
    if (this.lateness.isPremature(nowMs - this.#running.get(oldest!)!, waiting.budgetMs)) return
    const ofKeys = waiting.keys.flatMap((key) => (this.isBusy(key) ? this.#byKey.get(key)!.running : []))
    const blockers = ofKeys.length === 0 ? [oldest!] : ofKeys
    if (!blockers.every((load) => this.#isSuspect(load))) return
    // A key that always hangs must not take every probe, so keys with older loads get one more timeout to come first.
    if (!blockers.includes(oldest!) && nowMs < this.#probedAtMs + 2 * this.timeoutMs) return
    this.#probedAtMs = nowMs
    for (const load of new Set(blockers)) this.#giveUp(load)
  }

  /** The load that waits for the oldest suspect one, or else the oldest waiting load. */
  #longestBlocked(): QueuedLoad | undefined {
    if (this.#waiting.size === 0) return undefined
    for (const running of this.#running.keys()) {
      if (!this.#isSuspect(running)) break
      for (const key of running.keys) {
        const [waiting] = this.#awaitingKey.get(key) ?? []
        if (waiting !== undefined) return waiting
      }
    }
    const [oldest] = this.#waiting
    return oldest
  }

  /** Whether a load has outlasted its gets, although the source answers. A second load may then run beside it. */
  #mayBeLost(load: QueuedLoad, key: string): boolean {
    return load.abandoned && this.lateness.isOvertaken(this.#running.get(load)!) && !this.lateness.isSlow(key)
  }

  #isSuspect(load: QueuedLoad): boolean {
    return this.#ctx.clock.now() >= this.#running.get(load)! + this.lateness.patienceMs(load.keys)
  }

  #giveUp(load: QueuedLoad): void {
    const startedMs = this.#running.get(load)!
    this.#hung.set(load, startedMs)
    this.lateness.blame(load.keys, startedMs)
    load.hung?.()
    this.#release(load)
  }
}
