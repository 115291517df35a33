import { InvalidOptionError, type Ref } from '@troupe/core'
import { is, NewerFormatError } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { replayArchive } from './archived-entries.ts'
import { membersOf, NOBODY } from './core/configuration.ts'
import type { SnapshotId } from './core/message.ts'
import type { Entry } from './core/raft-log.ts'
import type { Stored } from './core/ready.ts'
import type { RaftGroup } from './group.ts'
import type { RaftMachine } from './raft.ts'
import { type Command, SessionMachine } from './sessions.ts'
import { joined, readState } from './state-pieces.ts'
import { HEAD_BYTES, lengthAt, recordAt, recordOf } from './storage/file-record.ts'
import type { RaftStorage, StateChunks, StoredSnapshot } from './storage.ts'

// A backup is a sequence of records: its head, the entries behind the snapshot, the state in pieces, and the end.

interface Head {
  readonly format: number
  readonly snapshot: SnapshotId
  /** Plain data of the part that has made the backup. */
  readonly notes?: unknown
}

type Row = Head | { readonly entries: readonly Entry[] } | 'state' | 'end'

const FORMAT = 1

/**
 * Reads the state of a member as a stream of bytes, for a file or another store: the latest snapshot and the operations behind it.
 *
 * @param storage of the member
 * @param member the running member, on this node. The backup then has every operation acknowledged before the call. Without it the
 *   member must have stopped, and the backup also has the entries that it does not know to be committed
 */
export async function* raftBackup<O, R, Q, A>(
  storage: RaftStorage,
  member?: Ref<RaftGroup<O, R, Q, A>>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const record = recordWriter()
  let unread: StateChunks | null = null
  /** The storage keeps a snapshot until somebody has begun to read it, and stopped. */
  const release = async (): Promise<void> => {
    const state = unread
    unread = null
    if (state !== null) for await (const _piece of state) break
  }
  try {
    const stored = member === undefined ? await storage.load() : null
    // Asked first: a member that has just started loads its snapshot before it answers.
    const to = (await member?.ask('$readIndex')) ?? 0
    let saved: StoredSnapshot | null = null
    let entries: readonly Entry[] | null = null
    // All entries are read before the first `yield`: the member may compact them while a slow consumer writes.
    while (saved === null || entries === null) {
      await release()
      const last = saved?.snapshot.index ?? -1
      saved = await storage.readSnapshot()
      unread = saved?.state ?? null
      // A member compacts only entries that are in a newer snapshot.
      if (saved === null || saved.snapshot.index <= last)
        throw new InvalidOptionError('raftBackup', 'storage', 'the storage of a member that has run before', storage)
      const from = saved.snapshot.index + 1
      entries = member === undefined ? (stored?.entries ?? []) : await entriesOf(member, from, to)
    }
    yield record({ format: FORMAT, snapshot: saved.snapshot })
    for (const batch of batchesOf(entries)) yield record({ entries: batch })
    unread = null
    for await (const piece of saved.state) yield record('state', [piece])
    yield record('end')
  } finally {
    await release()
    if (member === undefined) await storage.close()
  }
}

/** A backup of a state alone, without entries. */
export async function* stateBackup(
  head: Omit<Head, 'format'>,
  state: StateChunks,
): AsyncGenerator<Uint8Array, void, undefined> {
  const record = recordWriter()
  yield record({ format: FORMAT, ...head })
  for await (const piece of state) yield record('state', [piece])
  yield record('end')
}

/** Returns a function that encodes consecutive records. */
function recordWriter(): (row: Row, data?: readonly Uint8Array[]) => Uint8Array {
  const codec = new DataCodec()
  let at = 0
  return (row, data = []) => {
    const bytes = recordOf(codec, at, row, data)
    at += bytes.length
    return bytes
  }
}

/** Reads a whole backup. @throws {InvalidOptionError} if it is corrupt or incomplete @throws {NewerFormatError} */
export async function checkRaftBackup(
  backup: StateChunks,
): Promise<{ readonly notes: unknown; readonly stateBytes: number }> {
  let head: Head | undefined
  let stateBytes = 0
  for await (const { row, data } of rowsIn(backup, 'refused')) {
    head ??= row as Head
    if (head.format > FORMAT) throw new NewerFormatError('the backup', head.format, FORMAT)
    stateBytes += data.length
  }
  return { notes: head?.notes, stateBytes }
}

/** @returns null if the member has compacted some of them */
async function entriesOf<O, R, Q, A>(
  member: Ref<RaftGroup<O, R, Q, A>>,
  from: number,
  to: number,
): Promise<readonly Entry[] | null> {
  const entries: Entry[] = []
  while (from + entries.length <= to) {
    const some = await member.ask('$entries', { from: from + entries.length, to })
    if (some === null) return null
    for (const entry of some) entries.push(entry)
  }
  return entries
}

/** Limits the memory that a reader needs for one record. */
const BATCH_BYTES = 1024 * 1024
/** The approximate size of an entry without its data. */
const ENTRY_BYTES = 35

function* batchesOf(entries: readonly Entry[]): Generator<readonly Entry[], void, undefined> {
  let from = 0
  let size = 0
  for (const [i, { data }] of entries.entries()) {
    size += ENTRY_BYTES + data.length
    if (size < BATCH_BYTES) continue
    yield entries.slice(from, i + 1)
    from = i + 1
    size = 0
  }
  if (from < entries.length) yield entries.slice(from)
}

/**
 * Builds the state of a stopped member: its snapshot, and all its entries, also those that it does not know to be committed. The
 * storage stays open.
 *
 * @param machine called once or twice. The last one gets the state
 * @returns false if the member has never run
 */
export async function replayRaft<O, R, Q, A>(
  storage: RaftStorage,
  machine: () => RaftMachine<O, R, Q, A>,
): Promise<boolean> {
  const codec = new DataCodec()
  const stored = await storage.load()
  const saved = stored === null ? null : await storage.readSnapshot()
  if (stored === null || saved === null) return false
  const sessions = new SessionMachine(machine as () => RaftMachine<unknown, unknown, unknown, unknown>)
  const install = await readState(sessions, codec, saved.state, async () => {})
  install()
  const range = { after: saved.snapshot.index, to: stored.snapshot.index }
  if (storage.archive !== undefined) await replayArchive(sessions, storage.archive, range, codec, async () => {})
  for (const { change, data, index } of stored.entries)
    if (change === null && data.length > 0) sessions.apply(codec.decode(data) as Command, index)
  return true
}

/** Larger than the number of entries that the old group may have had behind a backup. */
const GAP = 1_000_000_000

/**
 * Founds a new group with the state of a backup. Its only voter is `id`: start that member with this storage, and add the others by
 * `change`. If it fails, call it again with the same storage. If that is refused because the storage has a log, which a failed sync can
 * leave, use another storage.
 *
 * @param storage empty
 * @param id of the new member; no member of the old group ever had it
 * @throws {InvalidOptionError} also for a backup that is damaged or incomplete
 * @throws {NewerFormatError}
 */
export async function restoreRaft(storage: RaftStorage, backup: StateChunks, id: string): Promise<void> {
  const expected = is.string(id)
  if (expected !== null) throw new InvalidOptionError('restoreRaft', 'id', expected, id)
  try {
    const stored = await storage.load()
    if (stored !== null && !isUnfinished(stored))
      throw new InvalidOptionError('restoreRaft', 'storage', 'empty, but it contains the log of a member', storage)
    const rows = rowsIn(backup, 'ignored')
    const { format, snapshot: old } = (await rows.next()).value!.row as Head
    if (format > FORMAT) throw new NewerFormatError('the backup', format, FORMAT)
    const entries: Entry[] = []
    let next = await rows.next()
    for (
      ;
      next.done !== true && typeof next.value.row === 'object' && 'entries' in next.value.row;
      next = await rows.next()
    )
      for (const entry of next.value.row.entries) entries.push(entry)
    const former = [
      ...membersOf(old.configuration),
      ...entries.flatMap(({ change }) => change?.steps.map((step) => step.id) ?? []),
    ]
    if (former.includes(id))
      throw new InvalidOptionError(
        'restoreRaft',
        'id',
        `different from the members of the old group (${former.join(', ')})`,
        id,
      )

    // Without voters, so that the member does nothing if this process ends before the entries are written.
    // The storage would ignore a snapshot older than that of a call that has failed.
    const gap = Math.max(GAP, (stored?.snapshot.index ?? 0) - old.index)
    const snapshot = { term: old.term, index: old.index + gap, configuration: NOBODY }
    const first = next
    await storage.writeSnapshot(snapshot, stateIn(first, rows))
    const codec = new DataCodec()
    const moved = entries.map((entry) => movedEntry(codec, entry, old.index, gap))
    const last = moved.at(-1) ?? snapshot
    const found: Entry = {
      term: last.term + 1,
      index: last.index + 1,
      data: new Uint8Array(0),
      change: { steps: [{ id, to: 'voter' }], transition: 'auto' },
    }
    const { term, index } = found
    // With the snapshot, so that the log begins behind it, whatever a failed call has left there.
    await storage.write({
      hard: { term, vote: null, commit: index },
      entries: [...moved, found],
      snapshot,
      sync: true,
      token: { term, last: { term, index }, snapshot },
    })
  } finally {
    await storage.close()
  }
}

/** Whether `restoreRaft` has failed before it had written the log. Other snapshots without members are at entry 0. */
function isUnfinished({ snapshot, entries }: Stored): boolean {
  return entries.length === 0 && snapshot.index > 0 && membersOf(snapshot.configuration).length === 0
}

/**
 * Moves an entry behind all that the old group may have had. The index of an entry is the number of the session that it opens: a client
 * of the old group could otherwise share its session with a new one.
 *
 * @param after the entry of the snapshot. Sessions up to there are in the state, and keep their numbers
 */
function movedEntry(codec: DataCodec, { term, index, data, change }: Entry, after: number, gap: number): Entry {
  const moved = { term, index: index + gap, change: null }
  // Changes of the old members have no meaning in the new group.
  if (change !== null || data.length === 0) return { ...moved, data: new Uint8Array(0) }
  const command = codec.decode(data) as Command
  if ('part' in command) {
    const session = command.session > after ? command.session + gap : command.session
    return { ...moved, data: codec.encode({ ...command, session }).slice() }
  }
  if ('to' in command || command[0] !== 2 || command[1] <= after) return { ...moved, data }
  const [kind, session, ...rest] = command
  return { ...moved, data: codec.encode([kind, session + gap, ...rest]).slice() }
}

interface RowAndData {
  readonly row: Row
  readonly data: Uint8Array
}

type Rows = AsyncGenerator<RowAndData, undefined, undefined>

/** The pieces of the state. Throws if the backup has no end, so that the storage keeps nothing. */
async function* stateIn(first: IteratorResult<RowAndData, undefined>, rows: Rows): AsyncGenerator<Uint8Array> {
  for (let next = first; next.done !== true; next = await rows.next()) {
    if (next.value.row === 'end') return
    yield next.value.data
  }
}

/** @param backup in pieces of any size */
async function* rowsIn(backup: StateChunks, afterEnd: 'ignored' | 'refused'): Rows {
  const codec = new DataCodec()
  /** The parts of the record that is not complete yet. */
  let parts: Uint8Array[] = []
  let size = 0
  let neededBytes = HEAD_BYTES
  /** Where that record begins in the backup. */
  let place = 0
  let hasEnded = false
  const damaged = (): InvalidOptionError =>
    new InvalidOptionError('restoreRaft', 'backup', `intact, but it is corrupt or truncated at byte ${place}`, backup)
  for await (const piece of backup) {
    // A copy, because the source may use its buffer again.
    parts.push(new Uint8Array(piece))
    size += piece.length
    if (size < neededBytes) continue
    let rest = joined(parts)
    for (neededBytes = HEAD_BYTES; rest.length >= neededBytes;) {
      const length = lengthAt(new DataView(rest.buffer, rest.byteOffset), 0, place)
      if (length === null) throw damaged()
      neededBytes = length
      if (length > rest.length) break
      const record = recordAt(codec, rest, 0, place)
      if (record === null) throw damaged()
      yield { row: record.value as Row, data: record.data }
      hasEnded = record.value === 'end'
      if (hasEnded && afterEnd === 'ignored') return
      rest = rest.subarray(record.end)
      place += record.end
      neededBytes = HEAD_BYTES
    }
    parts = [rest]
    size = rest.length
  }
  if (!hasEnded || size > 0) throw damaged()
}
