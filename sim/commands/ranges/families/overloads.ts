/** Requests arrive faster than a service answers, and their callers have work left. The score is the share of its capacity that they get. */
import { drawService, type ServiceLayout, startService, WORKERS } from '../services.ts'
import { type Arrivals, answersIn, type Family, FOREVER_MS } from '../site.ts'

const MEASURED_TIMEOUTS = 15

interface Overload extends ServiceLayout, Pick<Arrivals, 'spacing'> {
  readonly timeoutMs: number
  /** The number of requests that the service answers during one timeout. */
  readonly perTimeout: number
  /** As a multiple of the capacity. */
  readonly load: number
  /** The caller's work after the answer, as a share of the timeout. */
  readonly laterShare: number
  /** The queue fills by the load alone, during one slow call, or by a burst of requests. */
  readonly start: 'slowly' | 'stall' | 'burst'
  /** The time of a handler is near the mean, or one in twenty takes five times as long. */
  readonly spread: 'narrow' | 'heavy'
}

export const overloads: Family<Overload> = {
  draw(draw) {
    const layout = drawService(draw)
    return {
      ...layout,
      timeoutMs: draw.oneOf(1_500, 5_000, 12_000),
      perTimeout: draw.oneOf(25, 45, 70) * Math.min(2, WORKERS[layout.service]),
      load: draw.oneOf(draw.between(1.03, 1.15), draw.between(1.15, 1.6), draw.between(1.6, 4)),
      laterShare: draw.oneOf(0, draw.between(0, 0.25), 0.25),
      spacing: draw.oneOf('even', 'random'),
      start: draw.oneOf('slowly', 'slowly', 'stall', 'burst'),
      spread: draw.oneOf('narrow', 'narrow', 'heavy'),
    }
  },

  async score(site, { service, timeoutMs, perTimeout, load, laterShare, spacing, start, spread }) {
    const nextRef = await startService(site, service)
    const paceMs = timeoutMs / perTimeout
    const factor = (): number => {
      if (spread === 'narrow') return site.chance.between(0.6, 1.4)
      return site.chance.happens(0.05) ? 5 : site.chance.between(0.48, 1.1)
    }
    const ask = (ms = WORKERS[service] * paceMs * factor()): Promise<void> => nextRef().ask('work', ms, { timeoutMs })
    const request = async (): Promise<void> => {
      const dueMs = site.nowMs + timeoutMs
      await ask()
      if (site.nowMs + laterShare * timeoutMs > dueMs) throw new Error('too late for the rest of the work')
    }
    if (start === 'stall') for (let i = 0; i < WORKERS[service]; i++) ask(timeoutMs).catch(() => {})
    if (start === 'burst') for (let i = 0; i < 2 * perTimeout; i++) ask().catch(() => {})

    // A queue refuses nothing before it is full.
    const warmUpMs = timeoutMs * (6 + (start === 'slowly' ? 1 / (load - 1) : 0))
    const arrivals = { gapMs: paceMs / load, spacing, forMs: warmUpMs + MEASURED_TIMEOUTS * timeoutMs }
    const outcomes = await site.world.during(site.offer(arrivals, request), FOREVER_MS)
    return answersIn(outcomes.filter(({ atMs }) => atMs >= warmUpMs)) / (MEASURED_TIMEOUTS * perTimeout)
  },
}
