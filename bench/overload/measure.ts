import { setTimeout as sleep } from 'node:timers/promises'
import { AskError } from '@troupe/core'
import { isOverloaded } from '@troupe/core/internal/kernel'
import { causeOf, OpenLoop } from '../../packages/testkit/src/simulation/open-loop.ts'
import { realTime } from '../scale/real-time.ts'
import type { Request } from '../scale/work.ts'

export interface Figures {
  /** Answers per second in a closed loop. */
  readonly capacity: number
  /** One for each of `LOADS`. */
  readonly peaks: readonly Outcomes[]
  /** Null if the answers did not become normal. */
  readonly recoveryMs: number | null
}

/** The requests that ended within one window. */
export interface Outcomes {
  readonly perSecond: number
  /** Counted as `refused`, or else by their reason. */
  readonly failures: Readonly<Record<string, number>>
}

/** Multiples of the capacity. */
export const LOADS: readonly number[] = [2, 5]
const NORMAL_LOAD = 0.5
const NORMAL_LATENCY_MS = 1_000

/** Measures the capacity, each peak, and the recovery. No backlog drains after a peak. */
export async function measure(request: Request, inFlight: number, windowMs: number): Promise<Figures> {
  const capacity = await capacityOf(request, inFlight, windowMs)
  const counter = new OutcomeCounter(request)
  const peaks: Outcomes[] = []
  for (const times of LOADS) {
    new OpenLoop({ perSecond: times * capacity, forMs: 2 * windowMs, request: () => counter.send() }, realTime)
    await sleep(windowMs)
    peaks.push(await counter.window(windowMs))
  }
  return { capacity, peaks, recoveryMs: await recoveryOf(request, NORMAL_LOAD * capacity, 1.5 * windowMs) }
}

/** Two windows warm up, in which entities spread over their nodes. */
async function capacityOf(request: Request, inFlight: number, windowMs: number): Promise<number> {
  const counter = new OutcomeCounter(request)
  let isRunning = true
  const callers = Array.from({ length: inFlight }, async () => {
    // The pause lets timers run if requests fail immediately.
    while (isRunning) await counter.send().then(() => sleep(1))
  })
  await sleep(2 * windowMs)
  const { perSecond } = await counter.window(windowMs)
  isRunning = false
  await Promise.all(callers)
  return perSecond
}

/** @returns the time until the last request was sent that failed or was slow; null if that was in the last tenth */
async function recoveryOf(request: Request, perSecond: number, forMs: number): Promise<number | null> {
  const startMs = performance.now()
  let recoveryMs = 0
  const probe = async (): Promise<void> => {
    const sentMs = performance.now() - startMs
    const isNormal = await Promise.race([request().then(() => true), sleep(NORMAL_LATENCY_MS, false)]).catch(
      () => false,
    )
    if (!isNormal) recoveryMs = Math.max(recoveryMs, sentMs)
  }
  new OpenLoop({ perSecond, forMs, request: probe }, realTime)
  await sleep(forMs + NORMAL_LATENCY_MS)
  return recoveryMs < 0.9 * forMs ? recoveryMs : null
}

class OutcomeCounter {
  readonly #request: Request
  readonly #failures = new Map<string, number>()
  #answers = 0

  constructor(request: Request) {
    this.#request = request
  }

  async send(): Promise<void> {
    try {
      await this.#request()
      this.#answers++
    } catch (error) {
      const cause = isRefusal(error) ? 'refused' : causeOf(error)
      this.#failures.set(cause, (this.#failures.get(cause) ?? 0) + 1)
    }
  }

  async window(ms: number): Promise<Outcomes> {
    this.#answers = 0
    this.#failures.clear()
    const startMs = performance.now()
    await sleep(ms)
    const perSecond = (1_000 * this.#answers) / (performance.now() - startMs)
    return { perSecond, failures: Object.fromEntries(this.#failures) }
  }
}

/** A handler passes a refusal on with another outcome, but with the same cause. */
function isRefusal(error: unknown): boolean {
  return error instanceof AskError && isOverloaded(error.cause)
}
