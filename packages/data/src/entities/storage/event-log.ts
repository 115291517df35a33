import type { Change } from '../../rows/operations.ts'
import { eventRow } from '../messages.ts'

/** The events of an entity. Each one has a row of its own, saved together with the state that it leads to. */
export class EventLog {
  /** The number of the last event; 0 without any. */
  last: number
  /** The number of the latest events that are kept. */
  kept: number
  /** The first event that may have a row. */
  #first: number
  #unsaved: readonly (readonly [number: number, event: Uint8Array])[] = []
  /** All events up to this one are deleted, whatever is kept. */
  #cleared = 0
  /** The last event that is being saved, and the last one that is being deleted. */
  #saving = { last: 0, over: 0 }

  constructor(last: number, kept: number) {
    this.last = last
    this.kept = kept
    this.#first = Math.max(1, last - kept + 1)
  }

  add(events: readonly Uint8Array[]): void {
    this.#unsaved = [...this.#unsaved, ...events.map((event) => [++this.last, event] as const)]
  }

  /** Has all events deleted. */
  clear(): void {
    this.#unsaved = []
    this.#cleared = this.last
  }

  /** The changes of rows since the last save, for the entity with `key`. */
  changes(key: string): readonly Change[] {
    const over = Math.max(this.#cleared, this.last - this.kept)
    this.#saving = { last: this.last, over }
    const changes: Change[] = []
    for (let number = this.#first; number <= over; number++) changes.push({ key: eventRow(key, number), value: null })
    for (const [number, value] of this.#unsaved) if (number > over) changes.push({ key: eventRow(key, number), value })
    return changes
  }

  /** The latest changes are done. */
  saved(): void {
    const { last, over } = this.#saving
    this.#unsaved = this.#unsaved.filter(([number]) => number > last)
    this.#first = Math.max(this.#first, over + 1)
  }
}
