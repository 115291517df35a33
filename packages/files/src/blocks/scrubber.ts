import type { ActorSystem } from '@troupe/core'
import { paced } from '../model/background.ts'
import { SHELVES, unpackIds } from '../model/packed-ids.ts'
import type { Blocks } from './blocks.ts'

export interface ScrubReport {
  /** The number of replicas that were read. */
  readonly checked: number
  /** The number of replicas that were corrupt or missing. */
  readonly damaged: number
}

/** The background scrub reads each replica once in this time, in ms. */
const PASS_MS = 7 * 24 * 3_600_000
/** The wall clock is divided into slots, and each has the next shelf. */
const SLOT_MS = PASS_MS / SHELVES
/** One step compares shelves with their folders until it has seen so many replicas, or so many shelves. */
const STEP_BLOCKS = 250
const STEP_SHELVES = 8
/** The background scrub rests after reading so many replicas. */
const READ_BLOCKS = 16

/** Checks the replicas of one node. `Blocks` reports each loss. */
export class Scrubber {
  readonly #blocks: Blocks
  #listedShelf = 0
  #scrubbedSlot: number | undefined

  constructor(blocks: Blocks) {
    this.#blocks = blocks
    this.#scrubbedSlot = blocks.label.scrubbedSlot
  }

  /** Reads the replicas of the shelves from `first` to before `end`. */
  async scrub(first: number, end: number): Promise<ScrubReport> {
    let checked = 0
    let damaged = 0
    for (let shelf = first; shelf < end; shelf++) {
      const listed = this.#idsOn(shelf)
      await this.#blocks.relist(shelf)
      damaged += listed.filter((id) => !this.#blocks.ids.has(id)).length
      for (const id of this.#idsOn(shelf)) {
        const bytes = await this.#blocks.read(id)
        checked++
        if (bytes === undefined && this.#blocks.setAside.has(id)) damaged++
      }
    }
    return { checked, damaged }
  }

  /** One step of the background scrub. It reads the shelves in turn, and catches up on the slots that it has missed while it was off. */
  async step(system: ActorSystem): Promise<void> {
    await this.#relistSome()
    const due = Math.floor(system.clock.wall() / SLOT_MS)
    for (let slot = nextSlot(this.#scrubbedSlot, due); slot <= due; slot++) {
      const shelf = slot % SHELVES
      await this.#blocks.relist(shelf)
      const ids = this.#idsOn(shelf)
      for await (const id of paced(system, ids, READ_BLOCKS)) await this.#blocks.read(id)
      this.#scrubbedSlot = slot
      if (ids.length > 0) return this.#blocks.relabel({ scrubbedSlot: slot })
    }
  }

  /** Lists all shelves once a replica is missing, because whole folders are usually lost together. */
  async #relistSome(): Promise<void> {
    let blocks = 0
    let shelves = 0
    let hasLoss = false
    for (let i = 0; i < SHELVES && (hasLoss || (blocks < STEP_BLOCKS && shelves < STEP_SHELVES)); i++) {
      this.#listedShelf = (this.#listedShelf + 1) % SHELVES
      const listed = this.#idsOn(this.#listedShelf)
      if (listed.length === 0) continue
      await this.#blocks.relist(this.#listedShelf)
      hasLoss ||= listed.some((id) => !this.#blocks.ids.has(id))
      blocks += listed.length
      shelves++
    }
  }

  #idsOn(shelf: number): readonly string[] {
    return unpackIds(this.#blocks.ids.packed(shelf, shelf + 1))
  }
}

/** After a long pause or a step of the clock, it continues in another pass, but with the next shelf. */
function nextSlot(scrubbed: number | undefined, due: number): number {
  if (scrubbed === undefined) return due
  const passes = due === scrubbed ? 0 : Math.floor((due - scrubbed - 1) / SHELVES)
  return Math.max(0, scrubbed + 1 + passes * SHELVES)
}
