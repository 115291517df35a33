/*
 * A handler that has changed an entity in two different ways, and then throws, may have taken its first change back. Its next run must
 * then make those changes again, so the entity deletes their derived ids. `api/derived-ids.ts` is the other side.
 */
import type { StoredRow } from '../../rows/operations.ts'
import { RequestId } from '../format/request-ids.ts'
import { Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { startCommit } from './commit.ts'
import type { Inbound } from './inbound.ts'

/** Resolves when the deletion is saved, and never if the claim ends first. @param ids those of the run's asks to this entity */
export async function freeIdsIfTakenBack(activation: Activation, ids: readonly string[]): Promise<void> {
  const { key, shard, type, mailbox } = activation
  mailbox.opened()
  await new Promise<void>((resolve) => activation.whenLoaded(resolve))
  const load = async (id: RequestId): Promise<readonly { row: string; change: string }[]> => {
    const stored = await new Promise<StoredRow | null>((loaded) => shard.load({ row: id.row, loaded }))
    const first = id.loaded(stored, type.clock.wall())
    return first === null ? [] : [{ row: id.row, change: `${first.digest}/${first.name}` }]
  }
  const stored = (await Promise.all(ids.map((id) => load(new RequestId(key, id))))).flat()
  if (new Set(stored.map(({ change }) => change)).size > 1 && !shard.isOver) {
    const turn = new Turn<Inbound>()
    for (const { row } of stored) turn.change({ key: row, value: null })
    startCommit(activation, turn)
  }
  await new Promise<void>((resolve) => activation.gate.release(resolve))
  mailbox.closed()
}
