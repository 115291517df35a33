/** The laws of streams and presence. */

import { AskError, type ReplyError } from '@troupe/core'
import { BROKEN_SET_UP, PAGE } from './interpreter.ts'
import type { Journal, Row, Subscription } from './journal.ts'
import { type Complaint, historyOf, type Snapshot } from './model.ts'
import { FAULTS, has } from './program.ts'

/** @param possible the possible last snapshots of each entity */
export function* judgeSubscriptions(
  journal: Journal,
  possible: ReadonlyMap<string, readonly Snapshot[]>,
): Generator<Complaint> {
  for (const subscription of journal.subscriptions) {
    const { op, key, error } = subscription
    if (op === 'follow') continue
    if (
      error !== null &&
      !isReset(error) &&
      !journal.ended.has(subscription.from) &&
      !journal.textOf(error).includes(BROKEN_SET_UP)
    )
      yield { rule: 'E13 Streams: a subscription fails', detail: `${op} ${key}: ${error}` }
    if (op === 'follow presence') {
      yield* presence(journal, subscription)
      continue
    }
    const complaints = possible.get(key)!.map((last) => stream(journal, subscription, historyOf(last)))
    if (!complaints.includes(null)) yield complaints.find((complaint) => complaint?.isPending) ?? complaints[0]!
  }
  yield* notices(journal)
}

function isOpen({ ended }: Journal, { from, error, isUnsubscribed }: Subscription): boolean {
  return error === null && !isUnsubscribed && !ended.has(from)
}

function isReset(error: unknown): boolean {
  return error instanceof AskError && (error.cause as ReplyError | undefined)?.causeCode === 'STREAM_RESET'
}

function stream(journal: Journal, subscription: Subscription, history: readonly Snapshot[]): Complaint | null {
  const { key, values, error, isOverrun } = subscription
  const rows = values.map(({ value }) => value as Row)
  const detail = `a stream of ${key} yielded ${rows.map((row) => `${row.key}:${row.value}`).join(' ')}`
  if (isOverrun) return { rule: 'E14 Backpressure: a row arrives while the consumer is busy', detail }
  if (rows.some((row, i) => i > 0 && row.key <= rows[i - 1]!.key))
    return { rule: 'E13 Streams: a row is doubled, or out of order', detail }
  const generations = generationsOf(history)
  const fitting = generations.filter((snapshots) => explains(snapshots, rows))
  if (fitting.length === 0) return { rule: 'E13 Streams: a row is skipped, or not committed', detail }
  const current = generations.at(-1)!
  if (isReset(error) && (rows.length === 0 || fitting[0] === current))
    return { rule: 'E13 Streams: a stream is reset without forget', detail }
  if (!isOpen(journal, subscription)) return null
  if (!fitting.includes(current)) return { rule: 'E13 Streams: a stream outlives forget', detail, isPending: true }
  const isBehind = nextKey(current.at(-1)!, rows.at(-1)?.key ?? 0) > 0
  return isBehind ? { rule: 'E13 Streams: a row does not arrive', detail, isPending: true } : null
}

/** Splits a history before each `forget`. */
function generationsOf(history: readonly Snapshot[]): Snapshot[][] {
  const generations: Snapshot[][] = []
  for (const snapshot of history)
    if (snapshot.turn?.steps.some(({ part }) => part.op === 'forget') !== false) generations.push([snapshot])
    else generations.at(-1)!.push(snapshot)
  return generations
}

/** Whether each row directly followed its predecessor in a snapshot, and these snapshots are in order. */
function explains(snapshots: readonly Snapshot[], rows: readonly Row[]): boolean {
  let from = 0
  return rows.every(({ key, value }, i) => {
    const after = rows[i - 1]?.key ?? 0
    from = snapshots.findIndex((one, at) => at >= from && nextKey(one, after) === key && one.rows[key] === value)
    return from >= 0
  })
}

/** @returns -1 if there is no row after that key */
function nextKey({ rows }: Snapshot, after: number): number {
  return rows.findIndex((value, key) => key > after && value !== undefined)
}

/** The followed callers, and the sum of the notices on the latest node, must become those of the open subscriptions. */
function* presence(journal: Journal, subscription: Subscription): Generator<Complaint> {
  if (!isOpen(journal, subscription)) return
  const { key, values } = subscription
  const open = journal.subscriptions.filter((other) => other.key === key && isOpen(journal, other))
  const expected = JSON.stringify(open.map(({ from }) => (from === journal.page ? PAGE : '')).sort())
  const shown = JSON.stringify(values.at(-1)?.value)
  const detail = `${key} has the subscriptions ${expected}`
  if (shown !== expected)
    yield { rule: 'E15 Presence: ctx.followers is wrong', detail: `${detail}, and shows ${shown}`, isPending: true }
  const heard = journal.notices.filter((notice) => notice.key === key)
  const fence = Math.max(...heard.map((notice) => notice.fence))
  const sum = heard.reduce((count, notice) => count + (notice.fence !== fence ? 0 : notice.isPresent ? 1 : -1), 0)
  if (has(journal.program, 'onFollow') && sum !== open.length)
    yield { rule: 'E15 Presence: onFollow misses a change', detail: `${detail}, and counts ${sum}`, isPending: true }
}

function* notices(journal: Journal): Generator<Complaint> {
  const present = new Set<string>()
  for (const { key, fence, id, isPresent } of journal.notices) {
    const detail = `the follower ${id} of ${key} under the fence ${fence}`
    if (present.has(detail) === isPresent) yield { rule: 'E15 Presence: a follower comes or goes twice', detail }
    if (isPresent) present.add(detail)
    else present.delete(detail)
  }
  // Without a fault, only the end of a subscription makes a follower go.
  const gone = journal.notices.filter(({ isPresent }) => !isPresent).length
  const closed = journal.subscriptions.filter((subscription) => !isOpen(journal, subscription)).length
  if (gone > closed && !has(journal.program, ...FAULTS, 'complete update'))
    yield {
      rule: 'E15 Presence: a follower goes without a cause',
      detail: `${gone} have gone, and ${closed} have ended`,
    }
}
