import type { Disk } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { type EntryId, ORIGIN } from '../core/raft-log.ts'
import { wholeBatchesIn } from '../state-pieces.ts'
import { numbersOf, recordAt, recordsIn } from '../storage/file-record.ts'
import { stepIn } from '../storage/log-step.ts'
import { headIn } from '../storage/snapshot-files.ts'
import { type Damage, readableBytesOf } from './damage.ts'
import { type LinkedEntry, linkedEntriesOf, type SalvagedGroup } from './salvaged-log.ts'

/** The intact data of a stopped member. */
export interface SalvagedMember {
  /** The last entry that it is known to have had. */
  readonly last: EntryId
  /** From the log and the archive, by index. */
  readonly entries: ReadonlyMap<number, LinkedEntry>
  /** The newest first. */
  readonly snapshots: readonly SalvagedSnapshot[]
}

export interface SalvagedSnapshot {
  readonly id: EntryId
  readonly isInFile: boolean
  /** @returns null if the state cannot be used at all */
  read(): Promise<SalvagedState | null>
}

export interface SalvagedState {
  readonly pieces: readonly Uint8Array[]
  /** False if it lacks rows. */
  readonly isWhole: boolean
}

/** The snapshot files of a member. */
interface Place {
  readonly disk: Disk
  /** All names on the disk. */
  readonly files: readonly string[]
  /** The files are called `NAME.1` and so on. */
  readonly name: string
  readonly report: (damage: Damage) => void
}

/** More than the first record of a snapshot file. */
const HEAD_BYTES = 64 * 1024

const codec = /* @__PURE__ */ new DataCodec()

/** @param group undefined if the log has no intact step of it @throws {NewerFormatError} */
export async function salvageMember(place: Place, group: SalvagedGroup | undefined): Promise<SalvagedMember> {
  const entries = new Map(group?.entries)
  const snapshots = (group?.saved ?? []).map(
    ({ snapshot, state }): SalvagedSnapshot => ({
      id: snapshot,
      isInFile: false,
      read: async () => ({ pieces: state, isWhole: true }),
    }),
  )
  let last = group?.last ?? ORIGIN
  // As at a start, the log counts only if it continues the committed entries.
  const committed = (id: EntryId): void => {
    if (id.index > last.index || (entries.get(id.index)?.term ?? id.term) !== id.term) last = id
  }
  for (const number of numbersOf(place.name, place.files)) {
    const file = `${place.name}.${number}`
    const start = await readableBytesOf(place.disk, file, HEAD_BYTES)
    const record = start && recordAt(codec, start, 0)
    const head = record && headIn(record, file)
    if (head !== null && head.follows === undefined) {
      snapshots.push({ id: head.snapshot, isInFile: true, read: () => stateIn(place, file) })
      continue
    }
    for (const entry of await archivedIn(place, file)) {
      committed(entry)
      entries.set(entry.index, entry)
    }
  }
  snapshots.sort((a, b) => b.id.index - a.id.index)
  if (snapshots[0] !== undefined) committed(snapshots[0].id)
  return { last, entries, snapshots }
}

async function archivedIn({ disk, report }: Place, file: string): Promise<readonly LinkedEntry[]> {
  const records = [...recordsIn(codec, (await readableBytesOf(disk, file)) ?? new Uint8Array(0))]
  // A crash may leave an invalid end, whose entries are still in the log.
  if (records.length === 0 || records.some(({ at }, i) => at !== (records[i - 1]?.end ?? 0)))
    report({ file, what: 'is corrupt' })
  return records.flatMap((record) => (Array.isArray(record.value) ? linkedEntriesOf(stepIn(record)) : []))
}

async function stateIn({ disk, report }: Place, file: string): Promise<SalvagedState | null> {
  /** The pieces between the corrupt parts. */
  const runs: Uint8Array[][] = [[]]
  let end = 0
  for (const record of recordsIn(codec, (await readableBytesOf(disk, file)) ?? new Uint8Array(0))) {
    if (record.at > end) runs.push([])
    end = record.end
    if (record.value === 'state') runs.at(-1)!.push(record.data)
    if (record.value === 'end' && runs.length === 1) return { pieces: runs[0]!, isWhole: true }
  }
  report({ file, what: 'is corrupt' })
  const batches = runs.map(wholeBatchesIn)
  // The first batch describes the state.
  return batches[0]!.length === 0 ? null : { pieces: batches.flat(), isWhole: false }
}
