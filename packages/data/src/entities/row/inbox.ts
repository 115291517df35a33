import { isIn } from '../../rows/ownership.ts'
import { compareStamps, type EncodedMessage, type Source } from '../format/durable-message.ts'
import { type Mark, NEVER } from '../format/row-format.ts'
import { positionOf } from '../format/row-keys.ts'

/** The maximum stored size of a mark, or of a stashed message without its name and payload. */
const ENTRY_BYTES = 160
const IDENTITY_BYTES = 128
/** This many marks enlarge a write so little that their release would cost more. */
const FEW_MARKS = 2

/**
 * Deduplicates the durable messages to an entity. Its size depends on the number of sending shards, not on the number of senders or
 * messages.
 *
 * Invariant: a message is handled, or in `stashed`, if and only if a mark covers its position and its stamp. That holds because a
 * shard delivers its messages to one receiver in stamp order, and later claims have higher stamps. A mark expires only after its
 * sender can no longer repeat the messages.
 */
export class Inbox {
  marks: readonly Mark[]
  /** In the order of their arrival. Their senders have deleted them. */
  readonly stashed: Set<EncodedMessage>
  /** Whether another check would release no mark. A type that this node has not joined must not cause one check after the other. */
  wasChecked = false

  constructor(marks: readonly Mark[] = [], stashed: readonly EncodedMessage[] = []) {
    this.marks = marks
    this.stashed = new Set(stashed)
  }

  has({ type, storage, key, stamp }: Source): boolean {
    const position = positionOf(key)
    const covers = (mark: Mark): boolean =>
      mark.type === type && mark.storage === storage && isIn(mark, position) && compareStamps(stamp, mark.stamp) <= 0
    return this.marks.some(covers)
  }

  add({ type, storage, from, to, stamp }: Source): void {
    const isWithin = (mark: Mark): boolean => from <= mark.from && (to === null || (mark.to !== null && mark.to <= to))
    const isReplaced = (mark: Mark): boolean =>
      mark.type === type && (mark.storage !== storage || (isWithin(mark) && compareStamps(mark.stamp, stamp) <= 0))
    this.wasChecked = false
    this.marks = [
      ...this.marks.filter((mark) => !isReplaced(mark)),
      { type, storage, from, to, stamp, keptUntilMs: NEVER },
    ]
  }

  /** The marks that stay until their senders confirm that they have deleted the messages. */
  get permanentMarks(): readonly Mark[] {
    return this.marks.filter(({ keptUntilMs }) => keptUntilMs === NEVER)
  }

  /** Whether the senders should be asked which marks can expire. */
  get needsCheck(): boolean {
    return !this.wasChecked && this.marks.length > FEW_MARKS && this.permanentMarks.length > FEW_MARKS
  }

  /** Drops the expired marks. @returns the others */
  prune(wallMs: number): readonly Mark[] {
    this.marks = this.marks.filter(({ keptUntilMs }) => keptUntilMs > wallMs)
    return this.marks
  }

  /** The maximum stored size. */
  get bytes(): number {
    let bytes = ENTRY_BYTES * this.marks.length
    for (const message of this.stashed) bytes += bytesOfStashed(message)
    return bytes
  }
}

export function bytesOfStashed({ name, payload }: EncodedMessage): number {
  return ENTRY_BYTES + IDENTITY_BYTES + 3 * name.length + payload.length
}
