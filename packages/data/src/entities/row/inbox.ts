import type { Span } from '../../rows/operations.ts'
import { isIn } from '../../rows/ownership.ts'
import type { Activation } from '../activation/activation.ts'
import { type Claim, REMEMBERED_MS, type Source, type Stamp } from '../format/region-protocol.ts'
import { positionOf } from '../format/row-keys.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'

/** A high-water mark: all messages to this entity from a span of one entity type are handled, up to a stamp. */
export interface Mark {
  readonly type: string
  readonly storage: string
  readonly from: string
  readonly to: string | null
  readonly stamp: Stamp
  /** By the wall clock. {@link NEVER} until the senders are known to have deleted those messages. */
  keptUntilMs: number
}

/** A durable message that the entity has stashed. Its sender has deleted it. */
export interface StashedMessage {
  readonly name: string
  readonly payload: Uint8Array
}

export const NEVER: number = Number.MAX_SAFE_INTEGER
/** The maximum stored size of a mark, or of a stashed message without its name and payload. */
const ENTRY_BYTES = 160

/**
 * Deduplicates the durable messages to an entity. Its size depends on the number of sending shards, not on the number of senders or
 * messages.
 *
 * Invariant: a message is handled, or in `stashed`, if and only if a mark covers its position and its stamp. That holds because a
 * shard delivers its messages to one receiver in stamp order, and later claims have higher stamps.
 */
export class Inbox {
  marks: readonly Mark[] = []
  /** In the order of their arrival. */
  readonly stashed: Set<StashedMessage> = new Set()

  has([type, storage, , , key, stamp]: Source): boolean {
    const position = positionOf(key)
    const covers = (mark: Mark): boolean =>
      mark.type === type && mark.storage === storage && isIn(mark, position) && compareStamps(stamp, mark.stamp) <= 0
    return this.marks.some(covers)
  }

  add([type, storage, from, to, , stamp]: Source): void {
    const isWithin = (mark: Mark): boolean => from <= mark.from && (to === null || (mark.to !== null && mark.to <= to))
    const isReplaced = (mark: Mark): boolean =>
      mark.type === type && (mark.storage !== storage || (isWithin(mark) && compareStamps(mark.stamp, stamp) <= 0))
    this.marks = [
      ...this.marks.filter((mark) => !isReplaced(mark)),
      { type, storage, from, to, stamp, keptUntilMs: NEVER },
    ]
  }

  /** The maximum stored size. */
  get bytes(): number {
    let bytes = ENTRY_BYTES * this.marks.length
    for (const message of this.stashed) bytes += bytesOfStashed(message)
    return bytes
  }
}

export function bytesOfStashed({ name, payload }: StashedMessage): number {
  return ENTRY_BYTES + 3 * name.length + payload.length
}

export function compareStamps(a: Stamp, b: Stamp): number {
  return a[0] - b[0] || a[1] - b[1] || a[2] - b[2]
}

/**
 * Lets the marks of a stateless entity expire once their senders have deleted the messages, so that its row can be deleted.
 *
 * @returns whether a mark has changed
 */
export async function releaseMarks({ shard, path, row }: Activation): Promise<boolean> {
  const marks = row!.inbox?.marks.filter(({ keptUntilMs }) => keptUntilMs === NEVER) ?? []
  const areDelivered = await Promise.all(marks.map((mark) => isDelivered(shard, mark, path)))
  // A replaced sender may retry a message for some time.
  for (const [i, mark] of marks.entries())
    if (areDelivered[i]) mark.keptUntilMs = Math.ceil(shard.region.clock.latestWall()) + REMEMBERED_MS
  return areDelivered.includes(true)
}

/** Whether no outbox of a mark's span has a message for the entity at a path. False if that is unknown. */
async function isDelivered(shard: ClaimedShard, { type, from, to }: Mark, receiver: string): Promise<boolean> {
  const router = shard.region.types.joined.get(type)?.router
  for (let position: string | null = from; position !== null && (to === null || position < to); ) {
    const claim: Claim | null | undefined = router?.claimAt(position)
    if (claim?.version === undefined) return false
    const { region } = shard
    const span: Span | null = await claim.region
      .ask('$delivered', [claim.shard, position, receiver])
      .catch((error) => region.retries(`ask whether ${receiver} still needs its deduplication records`, error))
    if (span === null) return false
    position = span.to
  }
  return true
}
