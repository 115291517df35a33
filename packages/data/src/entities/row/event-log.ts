import type { Change } from '../../rows/operations.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import type { EventRange } from '../format/row-format.ts'
import { eventRow } from '../format/row-keys.ts'

/**
 * The events of an entity. Each event has its own row, saved together with the resulting state.
 *
 * Invariant: each stored event is in `first..last`, or in `garbage`. Reads see `first..last` only.
 */
export class EventLog {
  /** The number of the last event; 0 if there is none. */
  last: number
  /** The number of the latest events that are kept. */
  kept: number
  /** Events whose rows are still to be deleted. There may be too many for one write. */
  garbage: readonly EventRange[]
  /** The latest events, which are not yet in a write. */
  #unsaved: Uint8Array[] = []

  constructor(last: number, kept: number, garbage: readonly EventRange[] = []) {
    this.last = last
    this.kept = kept
    this.garbage = garbage
  }

  get first(): number {
    return Math.max(1, this.last - this.kept + 1)
  }

  add(events: readonly Uint8Array[], kept: number): void {
    const { first } = this
    for (const event of events) this.#unsaved.push(event)
    this.last += events.length
    // A higher limit does not restore discarded events.
    this.kept = Math.min(kept, this.last - first + 1)
    this.#discard(first, this.first - 1)
  }

  /** Deletes all events. The next one has the number 1. */
  clear(): void {
    this.#discard(this.first, this.last)
    this.#unsaved = []
    this.last = 0
  }

  #discard(first: number, last: number): void {
    if (first > last) return
    const latest = this.garbage.at(-1)
    if (latest?.last === first - 1) this.garbage = this.garbage.with(-1, { first: latest.first, last })
    else this.garbage = [...this.garbage, { first, last }]
  }

  /** Adds the changes since the last call to a write, and as many deletions as fit `spareBytes`. */
  takeChanges(key: string, changes: Change[], spareBytes: number): void {
    const { first, last } = this
    const unsavedFrom = last - this.#unsaved.length + 1
    let left = Math.floor(spareBytes / bytesOfChange(eventRow(key, 0), 0))
    const garbage: EventRange[] = []
    for (const range of this.garbage) {
      let number = range.first
      for (; number <= range.last && left > 0; number++, left--)
        // After `clear` a new event may have taken the number of an old one.
        if (number < first || number > last) changes.push({ key: eventRow(key, number), value: null })
      if (number <= range.last) garbage.push({ first: number, last: range.last })
    }
    this.garbage = garbage
    for (const [i, value] of this.#unsaved.entries())
      if (unsavedFrom + i >= first) changes.push({ key: eventRow(key, unsavedFrom + i), value })
    this.#unsaved = []
  }
}
