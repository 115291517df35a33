import type { Entry, Journal } from './journal.ts'
import type { Front, Place } from './places.ts'
import { answerTo } from './service.ts'

export interface Complaint {
  readonly law: string
  readonly detail: string
}

/** Checks the observations of a program that has ended, and whose systems have stopped. */
export function* complaintsOf(journal: Journal, place: Place, front: Front): Generator<Complaint> {
  for (const entry of journal.entries.values()) {
    const law = brokenLawOf(entry, journal, place)
    if (law !== null)
      yield { law, detail: `request ${entry.request.mark} ran ${entry.runs.length} times, and ${endOf(entry)}` }
  }
  if (front === 'keyed-balancer' && !journal.hasStopped) yield* spreadKeys(journal)
  yield* lostTells(journal)
  const { instances, cleanUps } = journal
  if (cleanUps !== instances) yield { law: 'each cleanup runs', detail: `${cleanUps} of ${instances} cleanups ran` }
}

function brokenLawOf(entry: Entry, { hasStopped }: Journal, place: Place): string | null {
  const { request, runs, end, abortedMs, printedMs } = entry
  if (end === null) return 'each ask ends'
  if (runs.length > 1) return 'a handler runs once'
  if (abortedMs !== null && printedMs !== null && printedMs > abortedMs + travelMsOf(place))
    return 'an abort follows its request'
  if ('value' in end)
    return end.value === answerTo(request) && isAnswered(entry) ? null : 'a request gets its own answer'
  const { outcome, message } = end.error
  const hasOwnMark = message.includes(request.mark)
  if (/<\d+>/.test(message) && !hasOwnMark) return 'a request gets its own answer'
  if (outcome === 'not-sent' && runs.length > 0) return 'not-sent means that no handler has run'
  if (outcome === 'failed' && hasOwnMark) return null
  if (abortedMs !== null) return null
  if (runs.length === 0) return hasStopped ? null : 'each place gives the same outcome'
  if (['relay', 'forward-to-full', 'forward-to-stopped'].includes(request.ending)) return null
  return hasStopped ? 'a graceful stop finishes what was begun' : 'each place gives the same outcome'
}

/** The time that an abort needs to reach the press. */
function travelMsOf(place: Place): number {
  return place === 'other-node' || place === 'server-of-a-page' ? 150 : 0
}

function isAnswered({ request: { ending } }: Entry): boolean {
  return !['refuse', 'throw', 'relay', 'forward-to-stopped'].includes(ending)
}

function endOf({ end }: Entry): string {
  if (end === null) return 'is pending'
  return 'value' in end ? `got ${JSON.stringify(end.value)}` : `ended as ${end.error.outcome}: ${end.error.message}`
}

function* spreadKeys({ entries }: Journal): Generator<Complaint> {
  for (const [key, requests] of Map.groupBy(entries.values(), ({ request }) => request.key)) {
    const instances = new Set(requests.flatMap(({ runs }) => runs))
    if (instances.size > 1)
      yield { law: 'a key stays with its target', detail: `${key} reached ${instances.size} targets` }
  }
}

function* lostTells({ tells, rejectedTells, deadTells, hasStopped }: Journal): Generator<Complaint> {
  const counts = [...tells.values()]
  if (counts.some((count) => count > 1)) yield { law: 'a handler runs once', detail: 'a tell was handled twice' }
  const lost = counts.filter((count) => count === 0).length
  const detail = `of ${counts.length} accepted tells, ${lost} were not handled, and ${deadTells} are dead letters`
  if (!hasStopped && lost + rejectedTells > 0) yield { law: 'a burst arrives whole', detail }
  else if (lost > deadTells) yield { law: 'an accepted tell is handled or reported', detail }
}
