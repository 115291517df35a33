import type { Clock } from '@troupe/core'
import { DRIFT } from '../messages.ts'
import { slotOf } from '../slots.ts'

export interface Moment {
  readonly atMs: number
  /** Orders the moments of one instant. */
  readonly sequence: number
}

/** The place and time at which the reader last saw a value of a slot. */
interface Sighting extends Moment {
  /** The run of an owner. Null if no owner is known to have values that are as new. */
  readonly source: string | null
  /** The stamp of that owner which its values must exceed. */
  readonly floorMs: number
}

/** Stamps may be this far ahead of their clock, in ms. */
const STAMP_LEAD_MS = 1

/**
 * Keeps a reader from going back to an older value. After it has seen a slot in one place, it accepts from another place only values
 * that were loaded or written later.
 */
export class Floors {
  readonly #clock: Clock
  readonly #sightings = new Map<number, Sighting>()
  #sequence = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  now(): Moment {
    return { atMs: this.#clock.now(), sequence: ++this.#sequence }
  }

  /** The reader has seen a value that may be newer than those of all owners. */
  raise(key: string): void {
    this.#sightings.set(slotOf(key), { ...this.now(), source: null, floorMs: Number.POSITIVE_INFINITY })
  }

  /**
   * Records an answer of an owner. `sent` and `askedAtMs` relate the clock of the reader to the stamps of that owner.
   *
   * @returns the stamp that its value must exceed; null if the request is older than the last sighting elsewhere
   */
  answered(key: string, source: string, sent: Moment, askedAtMs: number): number | null {
    const slot = slotOf(key)
    const last = this.#sightings.get(slot)
    let floorMs = last?.floorMs ?? Number.NEGATIVE_INFINITY
    if (last !== undefined && last.source !== source) {
      if (sent.sequence < last.sequence) return null
      floorMs = askedAtMs - Math.max(0, (sent.atMs - last.atMs) / DRIFT - STAMP_LEAD_MS)
    }
    this.#sightings.set(slot, { atMs: this.#clock.now(), sequence: ++this.#sequence, source, floorMs })
    return floorMs
  }
}
