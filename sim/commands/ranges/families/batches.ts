/** A batch keeps as many asks in flight as fit its timeout, and meets some trouble. The score is the share of its rows that are answered. */
import { drawService, type ServiceLayout, startService, WORKERS } from '../services.ts'
import { type Family, FOREVER_MS, succeeds } from '../site.ts'

const TIMEOUT_MS = 4_000
/** The batch has this many rows for each ask in flight. */
const ROUNDS = 20

interface Batch extends ServiceLayout {
  readonly inFlight: number
  /** The wait of each ask, as a share of the timeout. */
  readonly waitShare: number
  /** The caller's work between two asks. */
  readonly pauseMs: number
  readonly trouble: 'slow first call' | 'slow call' | 'slow calls' | 'rush'
  /** The time of a slow call, as a share of the timeout. */
  readonly slowShare: number
}

export const batches: Family<Batch> = {
  draw(draw) {
    const layout = drawService(draw)
    return {
      ...layout,
      inFlight: draw.oneOf(12, 30, 70, 160),
      waitShare: draw.between(0.4, 0.85),
      pauseMs: draw.oneOf(0, 0, 30, 400),
      trouble: draw.oneOf('slow first call', 'slow call', 'slow calls', 'rush'),
      slowShare: draw.between(0.1, 0.8),
    }
  },

  async score(site, { service, inFlight, waitShare, pauseMs, trouble, slowShare }) {
    const nextRef = await startService(site, service)
    const paceMs = (waitShare * TIMEOUT_MS) / inFlight
    const ask = (isSlow = false): Promise<void> => {
      const ms = isSlow ? slowShare * TIMEOUT_MS : WORKERS[service] * paceMs * site.chance.between(0.8, 1.2)
      return nextRef().ask('work', ms, { timeoutMs: TIMEOUT_MS })
    }
    const isSlow = (row: number): boolean => {
      if (trouble === 'slow calls') return row % (3 * inFlight) === inFlight
      return (trouble === 'slow first call' && row === 0) || (trouble === 'slow call' && row === 3 * inFlight)
    }
    let [nextRow, answered] = [0, 0]
    const sendRows = async (): Promise<void> => {
      while (nextRow < ROUNDS * inFlight) {
        if (await succeeds(ask(isSlow(nextRow++)))) answered++
        await site.sleep(pauseMs * site.chance.between(0.5, 1.5))
      }
    }
    if (trouble === 'rush') void site.offer({ gapMs: paceMs, spacing: 'random', forMs: 2 * TIMEOUT_MS }, () => ask())
    await site.world.during(Promise.all(Array.from({ length: inFlight }, sendRows)), FOREVER_MS)
    return answered / nextRow
  },
}
