/*
 * Measures the time for which the handlers of each shard and key keep their node busy, on both stores.
 *
 * The time of a handler until its first `await` is exact. The runtime cannot see which handler continues after one, so that time is
 * estimated: a handler that ends gets the node's busy time since the previous start or end, and all waiting handlers share the rest.
 */
import { type ActorSystem, type Clock, type Extension, extension } from '@troupe/core'
import { hashOf } from '../rows/partition.ts'

/** The work of a shard since its claim. */
export interface ShardWork {
  readonly shard: number
  /** Identifies the claim. */
  readonly fence: number
  readonly busyMs: number
  readonly calls: number
  /** In ascending order. Empty unless they were requested. */
  readonly cuts: readonly Cut[]
  /** See `HandlerCost`. */
  readonly isCostly?: boolean
  /** Whether it refuses optional moves, because it runs long jobs or handlers. */
  readonly isPinned?: boolean
}

/** A position at which a shard can be split, and the share of its recent busy time that lies before that position. */
export type Cut = readonly [at: string, share: number]

/** A key that takes most of a node. More nodes cannot help it, because an entity handles one message at a time. */
export interface HotKey {
  readonly key: string
  /** Its share of the node's time, from 0 to 1. */
  readonly busy: number
}

/** A handler that has returned a promise. */
interface Waiting {
  readonly key: string
  /** The value of `NodeTime.sharedMs` up to which it is charged. */
  sharedMs: number
}

/** Routing and saving take at least this long, however cheap the handler is. */
const CALL_MS = 0.01
/** Cheaper handlers are timed only once in `SAMPLING` calls. */
const CHEAP_MS = 0.1
const SAMPLING = 32
/** Steps of this size never fall into the rhythm of a periodic load. */
const GOLDEN_RATIO = 0.618_033_988_75
/** A period ends after this time, or with this many keys. */
const PERIOD_MS = 10_000
const PERIOD_KEYS = 1_024
const MAX_CUTS = 32
/** A key is hot if it takes this share of the time, for `HOT_MS` or longer. */
const HOT = 0.6
const HOT_MS = 5_000
/** A node that is busy for this share of the time is limited by its CPU. A type that takes less than `OWN_SHARE` is not the cause. */
export const SATURATED = 0.8
export const OWN_SHARE = 0.25
/** With cheaper handlers most of the work is replication, which spreading multiplies by making batches smaller. */
export const COSTLY_CALL_MS = 1
/** Handlers are costly once a run of calls has taken this much more. One call counts for at most `MAX_CALL_MS`, as it may have met a pause. */
const COSTLY_EXCESS_MS = 150
const MAX_CALL_MS = 50
/** A smaller estimate may be Troupe's own work for the call. */
const MIN_ESTIMATE_MS = 10

/** Tells whether the handlers of a type are costly on this node, at any rate of calls. It is a cumulative sum test (CUSUM). */
export class HandlerCost {
  /** The time of the handlers until their first `await`, and before their end. Unlike `busyMs`, it does not grow while they wait. */
  workedMs = 0
  #isCostly = false
  #excessMs = 0

  /** It stays true. */
  get isCostly(): boolean {
    return this.#isCostly
  }

  add(tookMs: number, calls: number): void {
    this.#excessMs = Math.max(0, this.#excessMs + Math.min(tookMs, MAX_CALL_MS) - calls * COSTLY_CALL_MS)
    this.#isCostly ||= this.#excessMs >= COSTLY_EXCESS_MS
  }
}

/** The busy time of a node, divided at each start and end of a handler. */
class NodeTime {
  /** The number of waiting handlers. */
  waiting = 0
  /** The time that a handler would have got if it had always been waiting. */
  sharedMs = 0
  readonly #clock: Clock
  #lastMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The busy time since the previous call. Always 0 if the runtime does not measure it. */
  take(): number {
    const beforeMs = this.#lastMs
    this.#lastMs = this.#clock.busyMs?.() ?? 0
    return Math.max(0, this.#lastMs - beforeMs)
  }

  /** Gives that time to the waiting handlers. */
  share(): void {
    const tookMs = this.take()
    if (this.waiting > 0) this.sharedMs += tookMs / this.waiting
  }
}

const nodeTime: Extension<NodeTime> = /* @__PURE__ */ extension('node-time', (system) => new NodeTime(system.clock))

/** Calls a handler that belongs to no shard, so that its time is not taken for that of a waiting entity. */
export function outsideOfShards<T>(system: ActorSystem, handler: () => Promise<T>): Promise<T> {
  const node = system.extension(nodeTime)
  node.share()
  const result = handler()
  node.take()
  node.waiting++
  const end = (): void => {
    node.take()
    node.waiting--
  }
  result.then(end, end)
  return result
}

interface KeyTime {
  busyMs: number
  /** The part that is no estimate, and its longest call. */
  exactMs: number
  longestMs: number
}

class Period {
  readonly sinceMs: number
  /** The busy time of the node at the start. */
  readonly nodeBusyMs: number
  readonly keys: Map<string, KeyTime> = new Map()
  /** The calls of the shard before the start. */
  readonly calls: number

  constructor(clock: Clock, calls: number) {
    this.calls = calls
    this.sinceMs = clock.now()
    this.nodeBusyMs = clock.busyMs?.() ?? 0
  }
}

/** Times the handlers of one claimed shard. It has no timer. */
export class BusyTime {
  busyMs = 0
  calls = 0
  readonly #clock: Clock
  readonly #node: NodeTime
  readonly #cost: HandlerCost
  readonly #waiting = new Set<Waiting>()
  #previous: Period
  #current: Period
  /** The number of calls for which a timed one stands. */
  #weight = 1
  #phase = 0
  /** The value of `calls` at the last `age`. */
  #agedCalls = 0
  /** The timed calls since `#weight` was chosen, and the totals at that time. */
  #timed = 0
  #before = { busyMs: 0, calls: 0 }

  constructor(system: ActorSystem, cost: HandlerCost) {
    this.#cost = cost
    this.#clock = system.clock
    this.#node = system.extension(nodeTime)
    this.#current = new Period(system.clock, 0)
    this.#previous = new Period(system.clock, 0)
  }

  /** Call it before a handler. @returns whether that call is timed; `returned` must then follow */
  start(): boolean {
    this.calls++
    this.#phase = (this.#phase + GOLDEN_RATIO) % 1
    if (this.#phase * this.#weight >= 1) return false
    this.#node.share()
    return true
  }

  /** Call it when a timed handler has returned or thrown. @param rest the promise that it has returned, if any */
  returned(key: string, rest: Promise<unknown> | null): void {
    const node = this.#node
    const tookMs = node.take()
    // One slow call, or a pause of the garbage collector, must not count many times.
    if (tookMs > SAMPLING * CHEAP_MS) this.#weight = 1
    const exactMs = this.#weight * (CALL_MS + tookMs)
    const time = this.#charge(key, exactMs)
    time.exactMs += exactMs
    time.longestMs = Math.max(time.longestMs, exactMs)
    this.#cost.add(tookMs, this.#weight)
    this.#cost.workedMs += exactMs
    if (++this.#timed === SAMPLING) this.#chooseWeight()
    if (rest === null) return
    const waiting: Waiting = { key, sharedMs: node.sharedMs }
    const since = { atMs: this.#clock.now(), sharedMs: node.sharedMs }
    this.#waiting.add(waiting)
    node.waiting++
    const end = (): void => {
      if (!this.#waiting.delete(waiting)) return
      node.waiting--
      const lastMs = node.take()
      const sharedMs = lastMs + node.sharedMs
      this.#cost.workedMs += lastMs
      this.#charge(key, sharedMs - waiting.sharedMs)
      this.#addEstimate(sharedMs - since.sharedMs, since.atMs)
    }
    rest.then(end, end)
  }

  /** A handler that only waits gets the usual work of its node too. So only the time beyond twice that counts as its cost. */
  #addEstimate(estimateMs: number, sinceMs: number): void {
    if (estimateMs < MIN_ESTIMATE_MS) return
    const ownMs = estimateMs - 2 * this.#nodeBusy * (this.#clock.now() - sinceMs)
    if (ownMs >= MIN_ESTIMATE_MS / 2) this.#cost.add(ownMs, 0)
  }

  /** Whether other code, or a lack of CPU, saturates the node of these shards. A call counts as at least `CHEAP_MS`, for its routing. */
  static isStarved(shards: readonly BusyTime[]): boolean {
    const shareOf = (shard: BusyTime): number => {
      const { sinceMs, calls, keys } = shard.#previous
      const busyMs = [...keys.values(), ...shard.#current.keys.values()].reduce((sum, time) => sum + time.busyMs, 0)
      return Math.max(busyMs, CHEAP_MS * (shard.calls - calls)) / Math.max(1, shard.#clock.now() - sinceMs)
    }
    const share = shards.reduce((sum, shard) => sum + shareOf(shard), 0)
    return share < OWN_SHARE && shards.some((shard) => shard.#nodeBusy >= SATURATED)
  }

  /** The share of the recent time in which the node was busy. */
  get #nodeBusy(): number {
    const { sinceMs, nodeBusyMs } = this.#previous
    return ((this.#clock.busyMs?.() ?? 0) - nodeBusyMs) / Math.max(1, this.#clock.now() - sinceMs)
  }

  /** Call it when the claim has ended. Its handlers may never end. */
  close(): void {
    this.#node.waiting -= this.#waiting.size
    this.#waiting.clear()
  }

  /** Charges the waiting handlers for their time so far. Call it before reading `busyMs`. */
  update(): void {
    const { sharedMs } = this.#node
    for (const waiting of this.#waiting) {
      if (sharedMs > waiting.sharedMs) this.#charge(waiting.key, sharedMs - waiting.sharedMs)
      waiting.sharedMs = sharedMs
    }
  }

  /** Forgets the keys of earlier periods. Call it about every second while the shard has entities in memory. */
  age(nowMs: number): void {
    // Samples of a few calls would miss the costly ones.
    if (this.calls - this.#agedCalls < SAMPLING) this.#weight = 1
    this.#agedCalls = this.calls
    if (nowMs - this.#current.sinceMs >= PERIOD_MS) this.#startPeriod()
  }

  /** About `MAX_CUTS` cuts at even steps of busy time, from the first key on. A key with more than one step has a cut on each side. */
  get cuts(): readonly Cut[] {
    const byPosition = new Map<string, number>()
    let totalMs = 0
    for (const [key, { busyMs }] of [...this.#previous.keys, ...this.#current.keys]) {
      const position = hashOf(key)
      byPosition.set(position, (byPosition.get(position) ?? 0) + busyMs)
      totalMs += busyMs
    }
    const cuts: Cut[] = []
    let before = 0
    for (const position of [...byPosition.keys()].sort()) {
      const after = before + byPosition.get(position)! / totalMs
      if (cuts.length === 0 || after - cuts.at(-1)![1] > 1 / MAX_CUTS) cuts.push([position, before])
      before = after
    }
    return cuts
  }

  /** Estimates do not count: on a node that is starved of CPU, a key that only waits gets all the time. Nor does one pause. */
  get hotKeys(): readonly HotKey[] {
    const elapsedMs = this.#clock.now() - this.#previous.sinceMs
    const isShort = elapsedMs < HOT_MS && this.#previous.keys.size < PERIOD_KEYS
    const periods = isShort ? [] : [this.#previous.keys, this.#current.keys]
    return [...new Set(periods.flatMap((keys) => [...keys.keys()]))].flatMap((key) => {
      const times = periods.flatMap((keys) => keys.get(key) ?? [])
      const exactMs = times.reduce((sum, time) => sum + time.exactMs, 0)
      const busy = (exactMs - Math.max(...times.map(({ longestMs }) => longestMs))) / elapsedMs
      return busy >= HOT ? { key, busy: Math.min(1, busy) } : []
    })
  }

  #charge(key: string, busyMs: number): KeyTime {
    const { keys } = this.#current
    const time = keys.get(key) ?? { busyMs: 0, exactMs: 0, longestMs: 0 }
    keys.set(key, time)
    this.busyMs += busyMs
    time.busyMs += busyMs
    if (keys.size === PERIOD_KEYS) this.#startPeriod()
    return time
  }

  #startPeriod(): void {
    this.#previous = this.#current
    this.#current = new Period(this.#clock, this.calls)
  }

  #chooseWeight(): void {
    const { busyMs, calls } = this
    const isCheap = busyMs - this.#before.busyMs < CHEAP_MS * (calls - this.#before.calls)
    this.#weight = isCheap ? SAMPLING : 1
    this.#timed = 0
    this.#before = { busyMs, calls }
  }
}
