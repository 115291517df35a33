import { type ActorSystem, AskError, type AskOptions } from '@troupe/core'
import { isOverloaded } from '@troupe/core/internal/kernel'

/** A long poll is answered with null after this time. */
export const POLL_MS = 10_000
/** The delay after a poll that an overloaded type has refused. */
const REFUSED_MS = 500

/**
 * Repeats a long poll until it has an answer. A move, an outage or an overload loses the poll, but not the work that it waits for.
 *
 * @returns null after `timeoutMs`; by default there is no limit
 */
export async function pollUntilAnswered<T>(
  system: ActorSystem,
  options: AskOptions,
  poll: (options: AskOptions) => Promise<T | null>,
): Promise<T | null> {
  const { timeoutMs = Number.POSITIVE_INFINITY, signal } = options
  const { clock } = system
  const untilMs = clock.now() + timeoutMs
  for (let leftMs = Math.max(1, timeoutMs); leftMs > 0; leftMs = untilMs - clock.now()) {
    try {
      const answer = await poll({ ...options, timeoutMs: Math.min(leftMs, 2 * POLL_MS) })
      if (answer !== null) return answer
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof AskError) || error.reason === 'aborted' || system.stopped) throw error
      if (isOverloaded(error.cause)) await pause(system, Math.min(leftMs, REFUSED_MS))
      else if (error.outcome !== 'unknown' && error.reason !== 'timeout') throw error
    }
  }
  return null
}

/** Resolves after a time, when `work` has ended, or when the system stops. */
export function pause(system: ActorSystem, ms: number, work?: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const forget = system.onStop('actors-stopped', 'a pause of workflows or queues', () => resolve())
    const end = (): void => {
      timer.cancel()
      forget()
      resolve()
    }
    const timer = system.after(ms, end)
    void work?.then(end)
  })
}
