import { AskError } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'

/** Requests that arrive at a fixed rate, whether or not the earlier ones have been answered. */
export interface Load {
  /** Requests per second. */
  readonly perSecond: number
  /** The measured time, in ms. */
  readonly forMs: number
  /** The time for which the load runs before it is measured, in ms. Default 0. */
  readonly warmUpMs?: number
  /** Sends one request, which counts as answered if its promise resolves. `index` counts from 0. */
  request(index: number): Promise<unknown>
  /** Called before each request. The load ends early if it returns true. @internal */
  until?(): boolean
}

/** The outcome of the requests that a {@link Load} has sent in its measured time. */
export interface LoadReport {
  readonly offered: number
  readonly answered: number
  /** The answers that arrived in the measured time, per second. Answers to a backlog that drains afterwards do not count. */
  readonly perSecond: number
  /** Latencies of the answers, from the time at which their requests were due, in ms. NaN without an answer. */
  readonly p50Ms: number
  readonly p99Ms: number
  /** The other requests, counted by the `reason` of an `AskError`, the name of another error, or as `pending`. */
  readonly failures: Readonly<Record<string, number>>
}

/** The time in which a load runs, in ms. */
export interface Timeline {
  now(): number
  at(atMs: number, task: () => void): void
}

/** Sends the requests of a load, and counts their outcomes. */
export class OpenLoop {
  /** The end of the measured time. */
  readonly endMs: number
  /** Whether `until` has ended the load. */
  isCutShort = false
  readonly #load: Load
  readonly #time: Timeline
  readonly #startMs: number
  readonly #measuredFromMs: number
  readonly #latenciesMs: number[] = []
  readonly #failures = new Map<string, number>()
  #offered = 0
  #pending = 0
  #answeredInTime = 0

  /** @throws {UnknownOptionError | InvalidOptionError} */
  constructor(load: Load, time: Timeline) {
    const required = { perSecond: is.number(0.001), forMs: is.number(1), request: is.function }
    requireOptions('offer', load, required, { warmUpMs: is.number(0), until: is.function })
    this.#load = load
    this.#time = time
    this.#startMs = time.now()
    this.#measuredFromMs = this.#startMs + (load.warmUpMs ?? 0)
    this.endMs = this.#measuredFromMs + load.forMs
    this.#schedule(0)
  }

  /** The number of measured requests without an outcome. */
  get pending(): number {
    return this.#pending
  }

  report(): LoadReport {
    const sorted = Float64Array.from(this.#latenciesMs).sort()
    const percentile = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN
    return {
      offered: this.#offered,
      answered: sorted.length,
      perSecond: (1_000 * this.#answeredInTime) / this.#load.forMs,
      p50Ms: percentile(0.5),
      p99Ms: percentile(0.99),
      failures: { ...Object.fromEntries(this.#failures), ...(this.#pending > 0 && { pending: this.#pending }) },
    }
  }

  #dueMs(index: number): number {
    return this.#startMs + (1_000 * index) / this.#load.perSecond
  }

  #schedule(index: number): void {
    const { perSecond, forMs, warmUpMs = 0 } = this.#load
    if (1_000 * index >= perSecond * (warmUpMs + forMs)) return
    this.#time.at(this.#dueMs(index), () => {
      this.isCutShort = this.#load.until?.() === true
      if (this.isCutShort) return
      this.#schedule(index + 1)
      void this.#send(index)
    })
  }

  async #send(index: number): Promise<void> {
    const dueMs = this.#dueMs(index)
    const isMeasured = dueMs >= this.#measuredFromMs
    if (isMeasured) {
      this.#offered++
      this.#pending++
    }
    try {
      await this.#load.request(index)
      const nowMs = this.#time.now()
      if (nowMs >= this.#measuredFromMs && nowMs <= this.endMs) this.#answeredInTime++
      if (isMeasured) this.#latenciesMs.push(nowMs - dueMs)
    } catch (error) {
      const cause = causeOf(error)
      if (isMeasured) this.#failures.set(cause, (this.#failures.get(cause) ?? 0) + 1)
    }
    if (isMeasured) this.#pending--
  }
}

/** The key under which a report counts an error. */
export function causeOf(error: unknown): string {
  if (error instanceof AskError) return error.reason
  return Error.isError(error) ? error.name : typeof error
}
