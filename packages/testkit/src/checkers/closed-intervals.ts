import type { HistoryEvent } from './history.ts'

/**
 * Orders events by time, for histories that are not ordered, such as those merged from several recorders. Events of the
 * same instant count as concurrent: invokes come before ends, except that each process ends an operation before it
 * invokes the next. A history with events that have no time is returned unchanged.
 */
export function closedIntervals(history: readonly HistoryEvent[]): HistoryEvent[] {
  if (history.some(({ at }) => at === undefined)) return [...history]
  const timed = history.toSorted((a, b) => a.at! - b.at!)
  const ordered: HistoryEvent[] = []
  for (let start = 0; start < timed.length;) {
    let end = start + 1
    while (end < timed.length && timed[end]!.at === timed[start]!.at) end++
    for (const event of invokesFirst(timed.slice(start, end))) ordered.push(event)
    start = end
  }
  return ordered
}

/**
 * Orders the events of an instant in rounds. Each round has the invokes that are not blocked, and then the ends that block a
 * later invoke of their process. All other ends come last.
 */
function invokesFirst(instant: readonly HistoryEvent[]): HistoryEvent[] {
  const lastInvoke = new Map<number | string, number>()
  for (const [i, { type, process }] of instant.entries()) if (type === 'invoke') lastInvoke.set(process, i)
  const rounds = new Map<number | string, number>()
  const ranked = instant.map((event, i) => {
    const round = rounds.get(event.process) ?? 0
    if (event.type === 'invoke') return { event, rank: 2 * round }
    rounds.set(event.process, round + 1)
    return { event, rank: i < (lastInvoke.get(event.process) ?? -1) ? 2 * round + 1 : 2 * instant.length }
  })
  return ranked.sort((a, b) => a.rank - b.rank).map(({ event }) => event)
}
