/* Sends a dead letter again, or deletes it, on the node that runs its shard. `storage/dead-letters.ts` is the other side. */
import { slotOf } from '@troupe/strategies/internal'
import type { StoredRow } from '../../rows/operations.ts'
import type { Activation } from '../activation/activation.ts'
import { startCommit } from '../activation/commit.ts'
import type { Inbound } from '../activation/inbound.ts'
import type { Alarm } from '../format/alarm.ts'
import { type DeadWork, decodeLetter } from '../format/dead-letter.ts'
import { type LetterAction, MovedError } from '../format/region-protocol.ts'
import { Turn } from '../turn/turn.ts'

/**
 * One write deletes the row and saves the work, so the work returns once. It never settles if the claim ends first.
 *
 * @returns false if the dead letter is gone
 */
export async function actOnLetter(activation: Activation, { row, action }: LetterAction): Promise<boolean> {
  const { shard, mailbox } = activation
  const { leaving } = shard.deadLetters
  if (leaving.has(row)) throw new MovedError('another request is changing the dead letter')
  leaving.add(row)
  mailbox.opened()
  try {
    await new Promise<void>((resolve) => activation.whenLoaded(resolve))
    const stored = await new Promise<StoredRow | null>((loaded) => shard.load({ row, loaded }))
    if (shard.isOver) throw new MovedError('the entity has moved to another node')
    if (stored !== null) {
      const turn = new Turn<Inbound>()
      turn.change({ key: row, value: null })
      if (action === 'retry') revive(turn, activation, decodeLetter(stored.value).work)
      startCommit(activation, turn)
    }
    await new Promise<void>((resolve) => activation.gate.release(resolve))
    return stored !== null
  } finally {
    leaving.delete(row)
    mailbox.closed()
  }
}

function revive(turn: Turn, { row, shard, type }: Activation, work: DeadWork): void {
  if ('message' in work) return void turn.send(work.message)
  const isTaken = row.alarms.some((other) => slotOf(other) === slotOf(work.alarm))
  const id = isTaken ? `retry ${shard.nextVersion()}` : work.alarm.id
  const alarm: Alarm = { ...work.alarm, id, atMs: Math.ceil(type.clock.wall()), failures: 0, isRunning: false }
  // A newer alarm has its place, and its schedule.
  turn.setAlarm(slotOf(alarm), isTaken ? { ...alarm, repetition: null } : alarm)
}
