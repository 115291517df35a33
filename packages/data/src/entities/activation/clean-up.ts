/** Frees the storage that an entity no longer needs, in the background. */
import type { Span } from '../../rows/operations.ts'
import { type Claim, packOutboxQuery, REMEMBERED_MS } from '../format/region-protocol.ts'
import type { Mark } from '../format/row-format.ts'
import { after, generationRows, rowsOfEntity } from '../format/row-keys.ts'
import type { Router } from '../routing/router.ts'
import { PAGE_ROWS } from '../row/collections.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import type { Activation } from './activation.ts'

/** The time for the owners of shards to answer a question for their claims. */
const CLAIMS_MS = 1_000

/** Deletes the rows of earlier generations, a page at a time. The next owner of the shard continues an interrupted sweep. */
export async function sweepRows(activation: Activation): Promise<void> {
  const { shard, key } = activation
  const { collections } = activation.row
  if (collections?.startSweep() !== true) return
  const end = after(rowsOfEntity(key))
  for (let clears = -1; clears !== collections.clears;) {
    clears = collections.clears
    // Rows before this moment's generation are garbage only once the turn that ended theirs is saved.
    await new Promise<void>((resolve) => activation.gate.release(resolve))
    for (let start: string | null = rowsOfEntity(key); start !== null;) {
      const page = await shard.deletions.garbagePage(key, { start, end, reverse: false, limit: PAGE_ROWS })
      if (clears !== collections.clears) break
      const live = collections.generation === null ? null : generationRows(key, collections.generation)
      const isLive = (row: string): boolean => live !== null && row.startsWith(live)
      const garbage = page.rows.filter(([row]) => !isLive(row))
      await Promise.all(garbage.map(([row]) => new Promise<void>((resolve) => shard.deletions.add(row, resolve))))
      start = page.next !== null && isLive(page.next) ? after(live!) : page.next
    }
  }
  collections.endSweep()
  activation.gate.saveAgain()
}

/** Lets marks expire once their senders have deleted the messages. Writes then shrink, and the row of a stateless entity can be deleted. */
export async function releaseMarks(activation: Activation): Promise<void> {
  const { shard, type, path, row } = activation
  const { inbox } = row
  if (inbox === null || !(row.isEmpty || inbox.needsCheck)) return
  const marks = inbox.permanentMarks
  inbox.wasChecked = true
  activation.mailbox.opened()
  const areDelivered = await Promise.all(marks.map((mark) => isDelivered(type, mark, path)))
  activation.mailbox.closed()
  const released = marks.filter((_, i) => areDelivered[i])
  // A replaced sender may retry a message for some time.
  for (const mark of released) mark.keptUntilMs = Math.ceil(type.clock.latestWall()) + REMEMBERED_MS
  // A sender may be in a failover, or have yet to delete its last message. The write schedules the next check.
  if (inbox.permanentMarks.some((mark) => type.types.joined.has(mark.type))) inbox.wasChecked = false
  if ((released.length > 0 || inbox.needsCheck) && !shard.isOver) activation.gate.saveAgain()
}

/** Whether no outbox of a mark's span has a message for the entity at a path. False if that is unknown. */
async function isDelivered(own: HostedType, { type, from, to }: Mark, receiver: string): Promise<boolean> {
  const router = own.types.joined.get(type)?.router
  for (let position: string | null = from; position !== null && (to === null || position < to);) {
    const claim: Claim | null = router === undefined ? null : await claimAt(own, router, position)
    if (claim === null) return false
    const span: Span | null = await claim.region
      .ask('$delivered', packOutboxQuery({ shard: claim.shard, position, receiver }))
      .catch((error) => own.retries(`ask whether ${receiver} still needs its deduplication records`, error))
    if (span === null) return false
    position = span.to
  }
  return true
}

/** A node that has sent nothing to a shard may not know its claim yet. */
async function claimAt({ system }: HostedType, router: Router, position: string): Promise<Claim | null> {
  if (router.claimAt(position) === null) {
    router.askForClaims()
    await new Promise<void>((resolve) => system.after(CLAIMS_MS, resolve))
  }
  return router.claimAt(position)
}
