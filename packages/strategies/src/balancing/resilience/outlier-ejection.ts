import { checkOptions, defined, is } from '@troupe/core/internal/kernel'
import { rejectsUnusually, Streak, type Tally } from './rejections.ts'

/** When a target with many errors gets no requests for a while. */
export interface EjectOptions {
  /** The number of failures in a row that eject a target. Default 5. */
  readonly failures?: number
  /** The interval between comparisons of all success rates, in ms. Default 10,000. */
  readonly sweepMs?: number
  /** The duration of the first ejection, in ms. The second one takes twice as long, and so on. Default 30,000. */
  readonly baseMs?: number
  /** The longest duration of an ejection, in ms. Default 300,000. */
  readonly maxMs?: number
  /** The part of the targets that may be ejected at the same time. One always may. Default 0.1. */
  readonly maxShare?: number
  /** The number of targets with enough requests that a comparison needs. Default 5. */
  readonly minTargets?: number
  /** The number of requests since the last comparison that a target needs to take part. Default 100. */
  readonly minRequests?: number
  /**
   * A target is ejected if its success rate is below the mean by more than this many standard deviations. Default 1.9.
   */
  readonly deviations?: number
  /** If a smaller part of the targets is healthy, ejected ones get requests too. Default 0.5. */
  readonly panicShare?: number
}

/**
 * The defaults of Envoy. Five failures in a row are hardly random. If more than one target in ten fails, they probably
 * have a common cause, and ejecting them would only overload the others.
 */
const DEFAULTS = {
  failures: 5,
  sweepMs: 10_000,
  baseMs: 30_000,
  maxMs: 300_000,
  maxShare: 0.1,
  minTargets: 5,
  minRequests: 100,
  deviations: 1.9,
  panicShare: 0.5,
} as const satisfies Required<EjectOptions>

/** A target that gets no requests until `untilMs`. */
export interface Ejection {
  readonly id: string
  readonly untilMs: number
}

/** The record of one target. */
interface Record {
  readonly id: string
  inARow: number
  /** Whether its latest request counts as a failure. */
  isFailing: boolean
  /** Since the last comparison. */
  answered: number
  failed: number
  /** The rejections that were not charged as failures. Those routed by key are left out, because keys differ between targets. */
  rejected: number
  streak: Streak | null
  /** The start of the healthy time that has not lowered `timesEjected` yet; null from an ejection until the next success. */
  wellSinceMs: number | null
  untilMs: number
  /** Decreases for each `sweepMs` between successes. Time without requests proves no recovery. */
  timesEjected: number
}

const NONE: readonly Ejection[] = []

/**
 * Finds targets that are worse than the others, by failures in a row and by success rate. It needs no timer: the first
 * answer after `sweepMs` starts a comparison. O(1) for each answer, O(targets) for a comparison.
 *
 * @see Envoy, "Outlier detection", and outlier_detection.proto
 */
export class OutlierEjection {
  readonly #settings: Required<EjectOptions>
  readonly #records = new Map<string, Record>()
  /** The total for all targets, since the start. */
  readonly #all: Tally = { ended: 0, rejected: 0 }
  #sweepAtMs: number
  #total = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: EjectOptions, nowMs: number) {
    checkOptions('balancer eject', options, {
      failures: is.integer(1),
      sweepMs: is.number(1),
      baseMs: is.number(1),
      maxMs: is.number(1),
      maxShare: is.number(0, 1),
      minTargets: is.integer(2),
      minRequests: is.integer(1),
      deviations: is.number(0),
      panicShare: is.number(0, 1),
    })
    this.#settings = { ...DEFAULTS, ...defined(options) }
    this.#sweepAtMs = nowMs + this.#settings.sweepMs
  }

  get panicShare(): number {
    return this.#settings.panicShare
  }

  /** The number of ejections since the start. */
  get total(): number {
    return this.#total
  }

  /** Sets the targets. Records of others are dropped, and new targets start with an empty one. */
  members(ids: readonly string[]): void {
    const present = new Set(ids)
    for (const id of this.#records.keys()) if (!present.has(id)) this.#records.delete(id)
    for (const id of ids) {
      if (this.#records.has(id)) continue
      this.#records.set(id, {
        id,
        inARow: 0,
        isFailing: false,
        answered: 0,
        failed: 0,
        rejected: 0,
        streak: null,
        wellSinceMs: null,
        untilMs: 0,
        timesEjected: 0,
      })
    }
  }

  /** Records the end of a request. @returns the targets to eject now */
  ended(id: string, failed: boolean, nowMs: number): readonly Ejection[] {
    const swept = nowMs >= this.#sweepAtMs ? this.#sweep(nowMs) : NONE
    const record = this.#records.get(id)
    if (record === undefined) return swept
    this.#all.ended++
    if (!failed) this.#succeeded(record, nowMs)
    return this.#count(record, failed ? 1 : 0, nowMs) ? [...swept, record] : swept
  }

  /** Like `ended`, for an error that is a failure only if the other targets succeed. @param key if the request was routed by it */
  rejected(id: string, key: string | undefined, nowMs: number): readonly Ejection[] {
    const swept = nowMs >= this.#sweepAtMs ? this.#sweep(nowMs) : NONE
    const record = this.#records.get(id)
    if (record === undefined) return swept
    record.streak ??= new Streak(this.#settings.failures, this.#all)
    this.#all.ended++
    this.#all.rejected++
    const failures = record.streak.add(key, this.#all)
    if (failures === 0 && key === undefined) record.rejected++
    return this.#count(record, failures, nowMs) ? [...swept, record] : swept
  }

  /** Ends an ejection early. A further one is still longer. */
  endEjection(id: string, nowMs: number): void {
    const record = this.#records.get(id)
    if (record !== undefined) record.untilMs = Math.min(record.untilMs, nowMs)
  }

  isFailing(id: string): boolean {
    return this.#records.get(id)?.isFailing === true
  }

  #succeeded(record: Record, nowMs: number): void {
    record.streak = null
    if (record.timesEjected === 0 || nowMs < record.untilMs) return
    const { sweepMs } = this.#settings
    record.wellSinceMs ??= nowMs
    const periods = Math.floor((nowMs - record.wellSinceMs) / sweepMs)
    record.wellSinceMs += periods * sweepMs
    record.timesEjected = Math.max(0, record.timesEjected - periods)
  }

  /** Counts one request. @param failures may include the rejections before it. @returns whether the target is ejected */
  #count(record: Record, failures: number, nowMs: number): boolean {
    record.answered++
    record.isFailing = failures > 0
    if (!record.isFailing) {
      record.inARow = 0
      return false
    }
    record.failed++
    record.inARow += failures
    return record.inARow >= this.#settings.failures && this.#eject(record, nowMs)
  }

  #sweep(nowMs: number): readonly Ejection[] {
    const { sweepMs, minRequests } = this.#settings
    const sweeps = 1 + Math.floor((nowMs - this.#sweepAtMs) / sweepMs)
    this.#sweepAtMs += sweeps * sweepMs
    const inService = [...this.#records.values()].filter(({ untilMs }) => untilMs <= nowMs)
    chargeRejections(inService)
    const outliers = this.#outliers(inService.filter(({ answered }) => answered >= minRequests))
    for (const record of this.#records.values()) {
      record.answered = 0
      record.failed = 0
      record.rejected = 0
    }
    return outliers.filter((record) => this.#eject(record, nowMs))
  }

  /** The targets with an unusually low success rate, the worst first. */
  #outliers(judged: readonly Record[]): readonly Record[] {
    const { minTargets, deviations } = this.#settings
    if (judged.length < minTargets) return []
    const rates = judged.map(successRate)
    const mean = rates.reduce((sum, rate) => sum + rate, 0) / rates.length
    const variance = rates.reduce((sum, rate) => sum + (rate - mean) ** 2, 0) / rates.length
    const least = mean - deviations * Math.sqrt(variance)
    return judged.filter((record) => successRate(record) < least).sort((a, b) => successRate(a) - successRate(b))
  }

  #eject(record: Record, nowMs: number): boolean {
    const { baseMs, maxMs, maxShare } = this.#settings
    record.inARow = 0
    const out = [...this.#records.values()].filter(({ untilMs }) => untilMs > nowMs)
    // Requests that were in flight at the ejection say nothing new.
    if (out.includes(record)) return false
    if (out.length >= Math.max(1, Math.floor(this.#records.size * maxShare))) return false
    record.timesEjected++
    record.wellSinceMs = null
    record.untilMs = nowMs + Math.min(maxMs, baseMs * record.timesEjected)
    this.#total++
    return true
  }
}

/** Counts the rejections of a target as failures if it has far more of them than the others. */
function chargeRejections(records: readonly Record[]): void {
  const all: Tally = { ended: 0, rejected: 0 }
  for (const { answered, rejected } of records) {
    all.ended += answered
    all.rejected += rejected
  }
  for (const record of records)
    if (rejectsUnusually({ ended: record.answered, rejected: record.rejected }, all)) record.failed += record.rejected
}

function successRate({ answered, failed }: Record): number {
  return 1 - failed / answered
}
