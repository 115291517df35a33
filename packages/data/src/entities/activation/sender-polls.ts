/** Asks the senders of an entity which requests they may still retry, so that the entity can drop its other records. */
import { withLag } from '@troupe/core/internal/network'
import type { Deduplication, Session } from '../row/deduplication.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import type { Activation } from './activation.ts'

/** The delay before a sender is polled again when its records are full and all still needed. */
const POLL_MS = 20
const ANSWER_MS = 1_000

export function pollIfDue(activation: Activation, sender: string): void {
  const session = activation.row.requests?.sessionOf(sender)
  if (session !== undefined && session.records.length >= session.pollAt) pollSender(activation, session, false)
}

/** Drops unneeded records, and polls the senders about the rest. @returns whether the sender can continue now */
export function makeRoom(activation: Activation, requests: Deduplication, sender: string): boolean {
  const { type, shard } = activation
  requests.prune(type.clock.wall(), shard.streams.settledOf)
  if (!requests.isFull(sender)) return true
  for (const session of requests.sessions) pollSender(activation, session, true)
  return false
}

/** Erases the saved replies of a forgotten entity, which may have its data. A reply stays if its sender may still wait for it. */
export function eraseReplies(activation: Activation): void {
  const { shard, row, gate, mailbox } = activation
  // In a cluster, an absent sender may only be partitioned. On a lone node it is an earlier process.
  const { address, members } = activation.type.system
  const isLone = address === '' && members.length === 0
  for (const session of row.requests?.sessions ?? []) {
    const records = session.withData
    if (records.length === 0) continue
    const asked = records.map(({ number }) => number)
    const erase = async (): Promise<void> => {
      const pending = new Set((await pendingOf(shard, session.client, asked)) ?? (isLone ? [] : asked))
      const answered = records.filter(({ number }) => !pending.has(number))
      for (const record of answered) session.eraseOutcome(record)
      if (answered.length > 0 && !shard.isOver) gate.saveAgain()
      mailbox.closed()
    }
    mailbox.opened()
    gate.release(() => void erase())
  }
}

/**
 * Polls a sender once it has been sent all outcomes so far.
 *
 * @param isAwaited whether requests wait for room. If so, the records of an unreachable sender are collapsed
 */
function pollSender(activation: Activation, session: Session, isAwaited: boolean): void {
  const { shard } = activation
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
      activation.runner.resume()
    })
  }
  activation.gate.release(() => void poll())
}

/** @returns null for a client that has stopped; all numbers if it does not answer */
async function pendingOf(
  { type }: ClaimedShard,
  client: string,
  numbers: readonly number[],
): Promise<readonly number[] | null> {
  const region = type.router.regionOf(client)
  if (region === undefined) return null
  return region.ask('$pending', numbers, { timeoutMs: withLag(region, ANSWER_MS) }).catch(() => numbers)
}
