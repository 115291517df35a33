import type { Clock } from '@troupe/core'
import { DRIFT } from '../messages.ts'
import { slotOf } from '../slots.ts'

/** The moment at which a request was sent. */
export interface Sent {
  readonly atMs: number
  /** Orders it among the sightings of the same instant. */
  readonly sequence: number
}

/** A request with its answer, which relates the clock of the reader to the stamps of an owner. */
export interface Exchange {
  readonly sent: Sent
  readonly askedAtMs: number
}

/** The place and time at which the reader last saw a value of a slot. */
interface Sighting extends Sent {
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

  now(): Sent {
    return { atMs: this.#clock.now(), sequence: ++this.#sequence }
  }

  /** The reader has loaded a key itself. */
  loaded(key: string): void {
    this.#record(slotOf(key), null, Number.POSITIVE_INFINITY)
  }

  /** An owner has taken a change of the reader. @param exchange null if the owner has not said when */
  changed(key: string, source: string, exchange: Exchange | null): void {
    const slot = slotOf(key)
    const floorMs = floorOf(this.#sightings.get(slot), source, exchange)
    if (floorMs === null) this.loaded(key)
    else this.#record(slot, source, floorMs)
  }

  /** Whether a value is new enough. */
  accepts(key: string, storedAtMs: number, source: string, exchange: Exchange): boolean {
    const slot = slotOf(key)
    const floorMs = floorOf(this.#sightings.get(slot), source, exchange)
    if (floorMs === null) return false
    this.#record(slot, source, floorMs)
    return storedAtMs > floorMs
  }

  #record(slot: number, source: string | null, floorMs: number): void {
    this.#sightings.set(slot, { atMs: this.#clock.now(), sequence: ++this.#sequence, source, floorMs })
  }
}

/** @returns null if the request is older than the last sighting elsewhere, so that its answer proves nothing */
function floorOf(last: Sighting | undefined, source: string, exchange: Exchange | null): number | null {
  if (last === undefined) return Number.NEGATIVE_INFINITY
  if (last.source === source) return last.floorMs
  if (exchange === null || exchange.sent.sequence < last.sequence) return null
  const { sent, askedAtMs } = exchange
  return askedAtMs - Math.max(0, (sent.atMs - last.atMs) / DRIFT - STAMP_LEAD_MS)
}
