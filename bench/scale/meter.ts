import { OpenLoop, type Timeline } from '../../packages/testkit/src/simulation/open-loop.ts'
import type { Figures, Request } from './work.ts'

/** Virtual or real time. */
export interface Time extends Timeline {
  advance(ms: number): Promise<void>
}

/** Twice the default timeout of an ask, so a collapse shows within one window. */
const WINDOW_MS = 10_000
/** A cluster gets two minutes to adapt, and the two windows after them count. */
const MAX_WINDOWS = 14
/** A cluster that has this share of the ideal in three windows in a row has adapted. */
const TARGET = 0.8
/** The quiet time before a rush, and the share of the ideal that the manual plans for a peak. */
const QUIET_WINDOWS = 3
const QUIET_PER_SECOND = 2
const RUSH_WINDOWS = 2
const RUSH_SHARE = 0.6
const OVERLOADS = [0.5, 1, 2, 5]

/** Sends requests, and counts their answers in windows. No backlog drains between two windows. */
export class Meter {
  failed = 0
  #answered = 0
  readonly #time: Time
  readonly #request: Request

  constructor(time: Time, request: Request) {
    this.#time = time
    this.#request = request
  }

  /** @param perSecond the rate of an open loop; null for none @returns the answers per second */
  async window(perSecond: number | null): Promise<number> {
    const before = this.#answered
    const startMs = this.#time.now()
    if (perSecond !== null) new OpenLoop({ perSecond, forMs: WINDOW_MS, request: () => this.#send() }, this.#time)
    await this.#time.advance(WINDOW_MS)
    return (1_000 * (this.#answered - before)) / (this.#time.now() - startMs)
  }

  /** Starts a closed loop, which never ends. */
  keepInFlight(count: number): void {
    const next = (): void => void this.#send().then(() => this.#time.at(this.#time.now() + 1, next))
    for (let i = 0; i < count; i++) next()
  }

  /**
   * Measures until the cluster has adapted.
   *
   * @returns the rate of the last two windows, and the seconds from which all windows had 0.8 of the ideal, if the last one did
   */
  async settle(ideal: number, perSecond: number | null): Promise<Figures> {
    const rates: number[] = []
    let slowWindows = 0
    while (rates.length < Math.min(MAX_WINDOWS, slowWindows + 3)) {
      rates.push(await this.window(perSecond))
      if (rates.at(-1)! < TARGET * ideal) slowWindows = rates.length
    }
    return {
      ideal,
      answers: (rates.at(-1)! + rates.at(-2)!) / 2,
      ...(slowWindows < rates.length && { afterSeconds: (slowWindows * WINDOW_MS) / 1_000 }),
    }
  }

  /** Offers the ideal rate until the cluster has adapted, and then multiples of it. Each has one window to fill the queues. */
  async overload(capacity: number): Promise<readonly Figures[]> {
    const rows = [await this.settle(capacity, capacity)]
    for (const times of OVERLOADS) {
      const offered = times * capacity
      await this.window(offered)
      rows.push({ ideal: Math.min(offered, capacity), answers: await this.window(offered), times })
    }
    return rows
  }

  /** Offers the planned peak after a quiet time, and counts the requests of that peak that fail. */
  async rush(capacity: number): Promise<readonly Figures[]> {
    for (let i = 0; i < QUIET_WINDOWS; i++) await this.window(QUIET_PER_SECOND)
    const failedBefore = this.failed
    const ideal = RUSH_SHARE * capacity
    let answers = 0
    for (let i = 0; i < RUSH_WINDOWS; i++) answers += (await this.window(ideal)) / RUSH_WINDOWS
    // The last requests may still time out.
    await this.window(null)
    return [{ ideal, answers, failed: this.failed - failedBefore }]
  }

  async #send(): Promise<void> {
    try {
      await this.#request()
      this.#answered++
    } catch {
      this.failed++
    }
  }
}
