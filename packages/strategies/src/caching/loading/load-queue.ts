import type { Context } from '@troupe/core'
import { RenewedMap, RenewedSet } from '@troupe/core/internal'
import type { CacheOptions } from '../cache-options.ts'
import type { CacheTimer } from '../cache-protocol.ts'

/** One call of the user's `load` or `loadMany`. */
export interface QueuedLoad {
  readonly keys: readonly string[]
  /** Calls the loader. Report its end, in a later microtask, with {@link LoadQueue.ended}. */
  start(nowMs: number): void
  /** Whether another load of the key would only repeat this running one. */
  covers(key: string): boolean
  /** The load counts as hung, and blocks no others any more. It may still end. */
  hung?(): void
}

export type LoadLimits = Pick<CacheOptions<unknown>, 'loadTimeoutMs' | 'maxLoadsInFlight'>

/** The default of `loadTimeoutMs`. */
export const LOAD_TIMEOUT_MS = 10_000
/** The load from before a change of the key, and one for the gets after it. */
const MAX_LOADS_PER_KEY = 2
/** A load may count as hung after this multiple of `loadTimeoutMs`. */
const HUNG_FACTOR = 3
/** While loads wait, the running ones are checked so often in each `loadTimeoutMs`. */
const CHECKS_PER_TIMEOUT = 10

/**
 * Decides when a load may call the source. A load occupies its keys, and one of `maxLoadsInFlight` slots, until the loader returns.
 * A timeout frees neither, because most database clients cannot abort a query.
 */
export class LoadQueue {
  readonly timeoutMs: number
  readonly #ctx: Context<CacheTimer>
  readonly #slots: number
  readonly #hungMs: number
  /** The start of each running load, the oldest first. */
  readonly #running = new RenewedMap<QueuedLoad, number>()
  readonly #runningByKey = new RenewedMap<string, readonly QueuedLoad[]>()
  /** Each waiting load is also in either `#awaitingKey` or `#awaitingSlot`. */
  readonly #waiting = new RenewedSet<QueuedLoad>()
  readonly #awaitingKey = new RenewedMap<string, Set<QueuedLoad>>()
  readonly #awaitingSlot = new SlotQueue()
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
  isBusy(key: string): boolean {
    const running = this.#runningByKey.get(key)
    if (running === undefined) return false
    return running.length >= MAX_LOADS_PER_KEY || running.some((load) => load.covers(key))
  }

  /** Starts a load now, or when its keys and a slot are free. */
  add(load: QueuedLoad, nowMs: number = this.#ctx.clock.now()): void {
    this.#admit(load, nowMs)
    if (this.#waiting.has(load)) this.#check(load)
  }

  /** Removes a load that has not started. */
  cancel(load: QueuedLoad): void {
    this.#waiting.delete(load)
    this.#awaitingSlot.cancel(load)
    for (const key of load.keys) this.#awaitingKey.get(key)?.delete(load)
  }

  ended(load: QueuedLoad, hasSucceeded: boolean): void {
    const startedMs = this.#running.get(load)
    if (startedMs === undefined) return
    if (hasSucceeded) {
      const endedMs = this.#ctx.clock.now()
      this.#answeredAtMs = endedMs
      this.#answeredStartMs = Math.max(this.#answeredStartMs, startedMs)
      if (endedMs >= startedMs + this.timeoutMs) this.#lateAnswer = { startedMs, endedMs }
    }
    this.#release(load)
  }

  /** Releases the suspect loads that a later load has overtaken. They cannot be waiting in the source's queue. */
  releaseHung(): void {
    for (const [load, startedMs] of this.#running.entries()) {
      if (startedMs >= this.#answeredStartMs || !this.#isSuspect(load)) return
      load.hung?.()
      this.#release(load)
    }
  }

  #admit(load: QueuedLoad, nowMs: number): void {
    const busyKey = load.keys.find((key) => this.isBusy(key))
    if (busyKey === undefined && this.#running.size < this.#slots) return void this.#start(load, nowMs)
    this.#waiting.add(load)
    if (busyKey === undefined) this.#awaitingSlot.add(load)
    else this.#awaitingKey.set(busyKey, (this.#awaitingKey.get(busyKey) ?? new Set<QueuedLoad>()).add(load))
  }

  #start(load: QueuedLoad, nowMs: number): void {
    this.#running.set(load, nowMs)
    for (const key of load.keys) this.#runningByKey.set(key, this.#runningByKey.get(key)?.concat(load) ?? [load])
    load.start(nowMs)
  }

  #release(load: QueuedLoad): void {
    this.#running.delete(load)
    for (const key of load.keys) {
      const running = this.#runningByKey.get(key) ?? []
      if (running.every((other) => other === load)) this.#runningByKey.delete(key)
      else
        this.#runningByKey.set(
          key,
          running.filter((other) => other !== load),
        )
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

  /** Checks whether a load waits for hung ones, and repeats that while any load waits. */
  #check(waiting: QueuedLoad): void {
    this.releaseHung()
    if (this.#waiting.has(waiting)) this.#probeWith(waiting)
    if (this.#isCheckScheduled || !Number.isFinite(this.timeoutMs)) return
    this.#isCheckScheduled = true
    this.#ctx.after(this.timeoutMs / CHECKS_PER_TIMEOUT, '$lapsed', () => {
      this.#isCheckScheduled = false
      const waiting = this.#longestBlocked()
      if (waiting !== undefined) this.#check(waiting)
    })
  }

  /** A silent source has either stalled or lost its loads. One further load tells which, because its answer overtakes them all. */
  #probeWith(waiting: QueuedLoad): void {
    const nowMs = this.#ctx.clock.now()
    if (nowMs < this.#probedAtMs + this.#hungMs) return
    const busyKeys = waiting.keys.filter((key) => this.isBusy(key))
    const [oldest] = this.#running.keys()
    const blockers = busyKeys.length === 0 ? [oldest!] : busyKeys.flatMap((key) => this.#runningByKey.get(key)!)
    if (!blockers.every((load) => this.#isSuspect(load))) return
    // A key that always hangs must not take every probe, so keys with older loads get one more timeout to come first.
    if (!blockers.includes(oldest!) && nowMs < this.#probedAtMs + this.#hungMs + this.timeoutMs) return
    this.#probedAtMs = nowMs
    for (const load of new Set(blockers)) {
      load.hung?.()
      this.#release(load)
    }
  }

  /** The load that waits for the oldest suspect one, or else the oldest waiting load. */
  #longestBlocked(): QueuedLoad | undefined {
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

  /** Whether a running load is old enough to be hung, and the source is not working through a backlog ahead of it. */
  #isSuspect(load: QueuedLoad): boolean {
    const startedMs = this.#running.get(load)!
    const late = this.#lateAnswer
    // A pool answers only roughly in order, so slightly later loads count as ahead too.
    const isBehind = late !== null && late.startedMs < startedMs + this.timeoutMs
    const progressMs = isBehind ? Math.max(startedMs, late.endedMs) : startedMs
    return this.#ctx.clock.now() >= progressMs + this.#hungMs
  }
}

/** In an overload, the oldest load gets one of so many slots, so that no key starves. */
const OLDEST_EVERY = 10

/**
 * The loads that wait for a slot, the oldest first. After one has waited in vain, the newest go first until the queue is empty.
 * Otherwise each load of an overload would start just before its gets time out.
 */
class SlotQueue {
  readonly #loads = new RenewedMap<number, QueuedLoad>()
  readonly #positions = new RenewedMap<QueuedLoad, number>()
  /** `first <= position < end` for each load. Cancelled loads leave gaps. */
  #first = 0
  #end = 0
  #taken = 0
  #isOverloaded = false

  get size(): number {
    return this.#loads.size
  }

  add(load: QueuedLoad): void {
    if (this.size === 0) this.#isOverloaded = false
    this.#positions.set(load, this.#end)
    this.#loads.set(this.#end++, load)
  }

  cancel(load: QueuedLoad): void {
    if (!this.#positions.has(load)) return
    this.#isOverloaded = true
    this.#remove(load)
  }

  /** The queue must not be empty. */
  take(): QueuedLoad {
    this.#taken++
    const takesNewest = this.#isOverloaded && this.#taken % OLDEST_EVERY !== 0
    let load: QueuedLoad | undefined
    while (load === undefined) load = this.#loads.get(takesNewest ? --this.#end : this.#first++)
    this.#remove(load)
    return load
  }

  #remove(load: QueuedLoad): void {
    this.#loads.delete(this.#positions.get(load)!)
    this.#positions.delete(load)
  }
}
