/** The backup of a group is that of a Raft member without entries, whose head also names the group. A restore replays no operation. */
import { InvalidOptionError } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { BackupError } from '@troupe/core/internal/operations'
import { checkRaftBackup, stateBackup } from '../../consensus/raft/backup.ts'
import type { RunningMember } from '../../consensus/raft/raft.ts'
import { type Pause, piecesOf } from '../../consensus/raft/state-pieces.ts'
import type { StateChunks } from '../../consensus/raft/storage.ts'

/** The bytes of a backup, in chunks of any size, such as a Node stream or an array. */
export type GroupBackupChunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** The contents of a group's backup that is complete and intact. */
export interface GroupBackupSummary {
  /** The name of the group. */
  readonly group: string
  /** The wall time of its creation. */
  readonly atMs: number
  /** The size of the encoded state. */
  readonly bytes: number
}

interface Notes extends Omit<GroupBackupSummary, 'bytes'> {
  readonly hasWrites: boolean
}

export interface CheckedBackup {
  readonly summary: GroupBackupSummary
  readonly hasWrites: boolean
}

/** Captures the state that a member has now. Later operations do not change the backup. */
export function backupOf({ core, machine }: RunningMember, group: string, atMs: number, pause: Pause): StateChunks {
  const index = core.log.applied
  const snapshot = { term: core.log.termAt(index)!, index, configuration: core.configuration }
  const notes: Notes = { group, atMs, hasWrites: machine.isUsed }
  return stateBackup({ snapshot, notes }, piecesOf(machine, new DataCodec(), pause))
}

/**
 * Reads the whole backup of a replica group, and verifies its checksums and its end marker.
 *
 * @returns rejects with {@link BackupError} or {@link NewerFormatError}
 */
export async function checkGroupBackup(chunks: GroupBackupChunks): Promise<GroupBackupSummary> {
  return (await checked(chunks)).summary
}

/** @throws {BackupError | NewerFormatError} */
export async function checked(chunks: GroupBackupChunks): Promise<CheckedBackup> {
  const corrupt = (cause?: unknown): BackupError =>
    new BackupError(
      'corrupt',
      'this is not the complete and intact backup of a replica group; use another copy, or create one with `troupe backup --group NAME`',
      cause,
    )
  const { notes, stateBytes } = await checkRaftBackup(bytesOf(chunks)).catch((error: unknown) => {
    throw error instanceof InvalidOptionError ? corrupt(error) : error
  })
  if (notes === undefined) throw corrupt()
  const { group, atMs, hasWrites } = notes as Notes
  return { summary: { group, atMs, bytes: stateBytes }, hasWrites }
}

/** Also accepts a whole backup in one array of bytes, as the store does. */
export async function* bytesOf(chunks: GroupBackupChunks): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const chunk of chunks instanceof Uint8Array ? [chunks] : chunks) {
    if (!ArrayBuffer.isView(chunk))
      throw new BackupError('corrupt', 'the chunks of the backup are not bytes; read the file without an encoding')
    yield chunk
  }
}
