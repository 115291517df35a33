import { estimateBytes, PART_BYTES } from './value-parts.ts'

/** An operation with its position in the log. */
export interface LogEntry {
  /** Numbers without gaps, from 1. */
  readonly sequence: number
  /** The epoch of the primary that has ordered it. */
  readonly epoch: number
  readonly operation: unknown
}

/** The position of the last entry of a log. Two logs with the same position have the same entries up to there. */
export interface Position {
  readonly sequence: number
  readonly epoch: number
}

export const START: Position = { sequence: 0, epoch: 0 }

/** The encoded size of an entry without its operation. */
const ENTRY_BYTES = 40

/**
 * The latest operations of a replica: between `limit` and twice as many, and all that are still needed. Older ones
 * are only in the state machine.
 */
export class ReplicationLog {
  readonly #limit: number
  #entries: LogEntry[] = []
  /** The estimated size of each operation. Null until it is needed: a backup sends nothing. */
  #sizes: (number | null)[] = []
  /** The position before the first entry. */
  #base: Position = START

  constructor(limit: number) {
    this.#limit = limit
  }

  get last(): Position {
    // Only these fields: positions are part of each message and each answer, and an operation may be large.
    const { sequence, epoch } = this.#entries.at(-1) ?? this.#base
    return { sequence, epoch }
  }

  append(entry: LogEntry, operationBytes: number | null = null): void {
    this.#entries.push(entry)
    this.#sizes.push(operationBytes)
  }

  /** Removes old entries, but none after `sequence`. */
  compact(sequence: number): void {
    const { length } = this.#entries
    const dispensable = Math.min(length - this.#limit, sequence - this.#base.sequence)
    // A cut moves all remaining entries, so it has to remove more than remain.
    if (2 * dispensable > length) this.#cut(dispensable)
  }

  at(sequence: number): LogEntry | undefined {
    return this.#entries[sequence - this.#base.sequence - 1]
  }

  /** Whether this log continues from `position`. If that was removed, or is in another history, a backup needs a snapshot. */
  has({ sequence, epoch }: Position): boolean {
    const known = sequence === this.#base.sequence ? this.#base : this.at(sequence)
    return known?.epoch === epoch
  }

  /** Returns the entries after `sequence` that fit into `maxBytes`, or a single larger one. */
  batchAfter(sequence: number, maxBytes: number): { readonly entries: readonly LogEntry[]; readonly bytes: number } {
    const entries: LogEntry[] = []
    let bytes = 0
    for (let entry = this.at(sequence + 1); entry !== undefined; entry = this.at(entry.sequence + 1)) {
      const entryBytes = this.bytesAt(entry.sequence)
      if (entries.length > 0 && bytes + entryBytes > maxBytes) break
      entries.push(entry)
      bytes += entryBytes
    }
    return { entries, bytes }
  }

  /** The estimated size of an entry of this log. */
  bytesAt(sequence: number): number {
    const index = sequence - this.#base.sequence - 1
    this.#sizes[index] ??= sizeOf(this.#entries[index]!.operation)
    const bytes = this.#sizes[index]
    return ENTRY_BYTES + (bytes < Infinity ? bytes : PART_BYTES)
  }

  /** The estimated size of the remaining entries after `from`, up to and including `to`. */
  bytesBetween(from: number, to: number): number {
    let bytes = 0
    for (let sequence = Math.max(from, this.#base.sequence) + 1; sequence <= to; sequence++)
      bytes += this.bytesAt(sequence)
    return bytes
  }

  /** Returns the position of an entry, or of the last one that was removed. */
  positionAt(sequence: number): Position {
    const { epoch } = this.at(sequence) ?? this.#base
    return { sequence, epoch }
  }

  /** Removes all entries after `sequence`. */
  truncate(sequence: number): void {
    this.#entries.length = Math.max(0, sequence - this.#base.sequence)
    this.#sizes.length = this.#entries.length
  }

  /** Clears the log after a snapshot. The next entry follows `position`. */
  reset(position: Position): void {
    this.#entries = []
    this.#sizes = []
    this.#base = { sequence: position.sequence, epoch: position.epoch }
  }

  #cut(count: number): void {
    const { sequence, epoch } = this.#entries[count - 1]!
    this.#base = { sequence, epoch }
    this.#entries = this.#entries.slice(count)
    this.#sizes = this.#sizes.slice(count)
  }
}

export function comparePositions(a: Position, b: Position): number {
  return a.epoch - b.epoch || a.sequence - b.sequence
}

/** An operation that is passed by reference may have a getter or a `toJSON` that throws. */
function sizeOf(operation: unknown): number {
  try {
    return estimateBytes(operation)
  } catch {
    return Infinity
  }
}
