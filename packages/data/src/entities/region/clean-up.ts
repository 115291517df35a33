// Finds out which records and marks an entity still needs, by asking their senders.
import type { Span } from '../../rows/operations.ts'
import { type Claim, REMEMBERED_MS } from '../messages.ts'
import type { Session } from '../storage/deduplication.ts'
import { type Mark, NEVER } from '../storage/inbox.ts'
import type { Activation } from './activation.ts'
import type { ClaimedShard } from './claimed-shard.ts'

/** How soon a sender is asked again whose records are full, and all needed. */
const POLL_MS = 20
const POLL = { timeoutMs: 1_000 } as const

/**
 * Asks a sender which requests it may still repeat, once it has had the outcomes up to now.
 *
 * @param isAwaited whether requests wait for room. Then the records of a sender that cannot be asked are collapsed
 */
export function pollSender(activation: Activation, session: Session, isAwaited: boolean): void {
  const { shard, runner } = activation
  const isRunning = session.poll !== 'none'
  if (isAwaited || !isRunning) session.poll = isAwaited ? 'awaited' : 'running'
  if (isRunning) return
  const asked = session.records.map(({ number }) => number)
  const poll = async (): Promise<void> => {
    const pending = await pendingOf(shard, session.client, asked)
    const count = session.records.length
    if (pending === null && session.poll === 'awaited') session.collapse()
    session.polled(asked, pending ?? asked)
    shard.after(session.records.length < count ? 0 : POLL_MS, () => {
      session.poll = 'none'
      runner.resume()
    })
  }
  activation.release(() => void poll())
}

/** @returns null for a client that has ended, or is of the first release; all numbers if it does not answer */
async function pendingOf(
  shard: ClaimedShard,
  client: string,
  numbers: readonly number[],
): Promise<readonly number[] | null> {
  const region = shard.region.router.regionOf(client)
  if (region === undefined || shard.streams.get(client)?.settled === 0) return null
  return region.ask('$pending', numbers, POLL).catch(({ reason }) => (reason === 'unhandled' ? null : numbers))
}

/**
 * Lets the marks of an entity without a state expire, if their senders have deleted the messages. So its row can go.
 *
 * @returns whether a mark has changed
 */
export async function releaseMarks({ shard, path, row }: Activation): Promise<boolean> {
  const marks = row!.inbox?.marks.filter(({ keptUntilMs }) => keptUntilMs === NEVER) ?? []
  const areDelivered = await Promise.all(marks.map((mark) => isDelivered(shard, mark, path)))
  // A sender that was replaced may repeat a message for some time.
  for (const [i, mark] of marks.entries())
    if (areDelivered[i]) mark.keptUntilMs = Math.ceil(shard.region.clock.wall()) + REMEMBERED_MS
  return areDelivered.includes(true)
}

/** Whether no outbox of a mark's span has a message for the entity at a path. False if that is not known. */
async function isDelivered(shard: ClaimedShard, { type, from, to }: Mark, receiver: string): Promise<boolean> {
  const router = shard.region.types.joined.get(type)?.router
  for (let position: string | null = from; position !== null && (to === null || position < to); ) {
    const claim: Claim | null | undefined = router?.claimAt(position)
    if (claim?.version === undefined) return false
    const span: Span | null = await claim.region.ask('$delivered', [claim.shard, position, receiver]).catch(() => null)
    if (span === null) return false
    position = span.to
  }
  return true
}
