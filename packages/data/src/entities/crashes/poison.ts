/*
 * The policy for work that may end its process: entity jobs, workflow steps, queue jobs, alarms and durable messages.
 *
 * A crash interrupts all work of a process, so one crash proves nothing. Work that keeps being interrupted is a suspect. It is held
 * back, and then runs apart from other interrupted work. Only crashes of such isolated runs lead to giving up. New work may be poison
 * too, so it waits during the run that decides. The owner of the work stores the counts.
 */
import { backoffMs } from '@troupe/core/internal/kernel'

/** The crashes that have interrupted one piece of work in a row. */
export interface Crashes {
  readonly count: number
  /** The number of the latest ones in which it ran alone. */
  readonly alone: number
}

/** Work is a suspect from this number of crashes on. */
export const SUSPECT_CRASHES = 2
const ISOLATED_CRASHES = 2
const MIN_TOLERATED = SUSPECT_CRASHES + ISOLATED_CRASHES - 1
const MIN_HOLD_MS = 2_000
const MAX_HOLD_MS = 10 * 60_000
/** Work that has run this long is not blamed for a crash beside a suspect, or for earlier restarts of its entity. */
export const PROVEN_MS = 60_000
/** A job that has run this long is in no crash loop. Otherwise an endless job would add up the crashes of years. */
export const FORGET_MS = 3_600_000

export function crashed({ count, alone }: Crashes, wasAlone: boolean): Crashes {
  return { count: count + 1, alone: wasAlone ? alone + 1 : 0 }
}

/** The delay before the next start. @param count the number of interruptions in a row */
export function holdMs(count: number, minMs: number = MIN_HOLD_MS): number {
  return count < SUSPECT_CRASHES ? 0 : backoffMs(minMs, MAX_HOLD_MS, count - SUSPECT_CRASHES)
}

/** Whether to give up. @param tolerated the number of crashes that the work may survive */
export function isPoison({ count, alone }: Crashes, tolerated: number): boolean {
  return count > tolerated && alone >= Math.min(ISOLATED_CRASHES, tolerated)
}

/** Whether the next run must be isolated. With a low limit that begins earlier, so that the limit still applies. */
export function isSuspect({ count }: Crashes, tolerated: number = Number.POSITIVE_INFINITY): boolean {
  return count >= (tolerated > SUSPECT_CRASHES ? SUSPECT_CRASHES : 1)
}

/** Whether one more isolated crash gives up work that has few attempts left. */
export function isLastChance(crashes: Crashes): boolean {
  return isPoison(crashed(crashes, true), MIN_TOLERATED)
}

/** The error that gives up work with a number of remaining attempts; null if it runs again. It always gets its isolated runs. */
export function poisonError(crashes: Crashes, attempts: number): Error | null {
  const tolerated = Math.max(attempts - 1, MIN_TOLERATED)
  if (!isPoison(crashes, tolerated)) return null
  return new Error(`its process crashed ${crashes.count} times in a row while it ran`)
}

/**
 * The context of an entity job that a crash has interrupted has a function under this key. A job with its own name and attempts, such
 * as a workflow step, calls it with that name, and gets the crashes.
 */
export const RESUMED: unique symbol = /* @__PURE__ */ Symbol.for('troupe.resumed')
