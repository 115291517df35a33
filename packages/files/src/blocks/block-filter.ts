import type { BlockId } from './block.ts'

/** Bits for each id: one in a hundred others is taken for one of them. */
const BITS = 10
const PROBES = 7
/** A message has at most 16 MiB. */
const MAX_BYTES = 15 * 1024 * 1024

/** As it travels. */
export interface FilterBits {
  readonly bits: Uint8Array
  readonly turn: number
}

/**
 * A set of block ids in little memory, a Bloom filter. It has all ids that were added, and a few others: which ones depends on the
 * turn.
 */
export class BlockFilter {
  readonly bits: Uint8Array
  readonly turn: number

  /** @param ids how many are expected at most; more make it less exact */
  static for(ids: number, turn: number): BlockFilter {
    return new BlockFilter({ bits: new Uint8Array(Math.min(MAX_BYTES, Math.ceil((ids * BITS) / 8) + 64)), turn })
  }

  constructor({ bits, turn }: FilterBits) {
    this.bits = bits
    this.turn = turn
  }

  add(id: BlockId): void {
    for (const at of this.#places(id)) this.bits[at >> 3]! |= 1 << (at & 7)
  }

  has(id: BlockId): boolean {
    for (const at of this.#places(id)) if ((this.bits[at >> 3]! & (1 << (at & 7))) === 0) return false
    return true
  }

  /** Two parts of the hash, others in each turn, make all places. */
  *#places(id: BlockId): Generator<number> {
    const from = 8 * (this.turn % 7)
    const first = Number.parseInt(id.slice(from, from + 8), 16)
    const step = (Number.parseInt(id.slice(from + 8, from + 16), 16) | 1) >>> 0
    for (let i = 0; i < PROBES; i++) yield (first + i * step) % (8 * this.bits.length)
  }
}
