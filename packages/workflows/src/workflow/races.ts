// A race leaves no entry in the history. These functions infer one from the places at which the function continued.

import type { Entry, History } from './history.ts'
import { isTimer, type Replay } from './replay.ts'

/** The `order` of each result upon which the function made a call, or ended. */
export function causalOrders({ calls, endedAfter }: Replay): ReadonlySet<number | null> {
  return new Set([endedAfter, ...[...calls.values()].map(({ after }) => after)])
}

/** The sleeps and timeouts that led to no call, and during which one of the `competitors` ended and led to one. */
export function overtakenTimers(history: History, competitors: ReadonlySet<Entry>): readonly Entry[] {
  const calls = [...history.calls.values()]
  const causal = new Set(calls.map(({ after }) => after))
  const winners = [...competitors].filter(({ order }) => causal.has(order))
  const isOvertaken = (timer: Entry): boolean => winners.some(({ order }) => timer.after < order && order < timer.order)
  const idle = calls.filter((entry) => isTimer(entry) && entry.signal === null && !causal.has(entry.order))
  return idle.filter((timer) => !competitors.has(timer) && isOvertaken(timer))
}
