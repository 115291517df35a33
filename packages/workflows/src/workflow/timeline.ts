// The history as users see it: the current entries, and those that retries have replaced.

import { decode, type Entry, type EntryRows, entryOf, type History, type HistoryEntry, rowOf } from './history.ts'

/** The values in one page, unless it has one entry. */
const PAGE_BYTES = 8 * 1024 * 1024
const PAGE_RETRIED = 500
/** Retries must not let a run grow by its whole size each time. */
const RETRIED_VALUE_BYTES = 4 * 1024

/** A page of a run's entries. The last one is an array. */
export type Timeline = HistoryEntry[] | { readonly entries: HistoryEntry[]; readonly next: number }

/** Moves entries from the rows of the history to those of the retried entries. */
export async function archive(numbers: readonly number[], history: EntryRows, retried: EntryRows): Promise<void> {
  const rows = await Promise.all(numbers.map((number) => history.get(number)))
  for (const row of rows) {
    if (row === undefined) continue
    const entry = entryOf(row)
    if ((entry.value?.length ?? 0) > RETRIED_VALUE_BYTES) entry.value = null
    retried.put(entry.number, rowOf(entry))
    history.delete(entry.number)
  }
}

/**
 * The entries from a number on, as far as they fit in a reply.
 *
 * @param retried the rows of the retried entries, and the first number that counts; null if there was no retry
 */
export async function timelineOf(
  history: History,
  retried: { readonly rows: EntryRows; readonly start: number } | null,
  start: number,
): Promise<Timeline> {
  const rows = (await retried?.rows.list({ start: Math.max(start, retried.start), limit: PAGE_RETRIED + 1 })) ?? []
  const unread = rows[PAGE_RETRIED]?.key
  const current = [...history.entries.values()].filter(({ number }) => number >= start)
  const all = [...current, ...rows.map(({ value }) => entryOf(value))].sort((a, b) => a.number - b.number)
  const entries: HistoryEntry[] = []
  let bytes = 0
  for (const entry of all) {
    bytes += entry.value?.length ?? 0
    if (entry.number === unread || (bytes > PAGE_BYTES && entries.length > 0)) return { entries, next: entry.number }
    entries.push(history.entries.has(entry.number) ? shown(entry) : { ...shown(entry), isRetried: true })
  }
  return entries
}

function shown({ kind, name, target, id, status, startedMs, endedMs, failures, error, value }: Entry): HistoryEntry {
  return { kind, name, target, id, status, startedMs, endedMs, failures, error, value: decode(value) }
}
