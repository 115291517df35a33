import type { DataCodec } from '@troupe/core'
import { checkFormat } from '@troupe/core/internal/kernel'
import type { ConfigurationChange } from '../core/configuration.ts'
import type { Doubt } from '../core/doubt.ts'
import type { SnapshotId } from '../core/message.ts'
import { bytesOf, type Entry, type EntryId, ORIGIN } from '../core/raft-log.ts'
import type { HardState, Stored } from '../core/ready.ts'
import { type FileRecord, isKnownDurable, recordAt, recordOf } from './file-record.ts'

/** The effect of one write on the log of a group. A log can begin with any step, so that earlier files can be removed. */
export interface LogStep {
  /** The group whose log it changes; '' in files of a single member. */
  readonly group: string
  /**
   * - `write`: an entry at the place of an earlier one replaces it and all behind it.
   * - `reset`: the same, after `previous` has replaced all earlier entries.
   * - `copy`: the entries were in an older file, which can now be removed. They replace none.
   * - `drop`: nothing is left of the group.
   */
  readonly kind: 'write' | 'reset' | 'copy' | 'drop'
  /** The state after this step. */
  readonly hard: HardState
  /** The entry before the first of `entries`; the last one if there are none. */
  readonly previous: EntryId
  /** In order. */
  readonly entries: readonly Entry[]
  /** The latest snapshot, if it is small enough for the log. */
  readonly saved?: SmallSnapshot | undefined
}

/** A snapshot that needs no file of its own. */
export interface SmallSnapshot {
  readonly snapshot: SnapshotId
  readonly state: readonly Uint8Array[]
}

const FORMAT = 1
const NO_VOTE: HardState = { term: 0, vote: null, commit: 0 }

/** A step as it is stored, without the data of its entries. A later format is a list too, and says its number at the same place. */
type Row = readonly [
  durableBytes: number,
  hard: readonly [term: number, vote: string | null, commit: number, doubt?: Doubt],
  previous: readonly [term: number, index: number],
  isReset: boolean,
  /** For each entry its term, its index, and the length of its data. */
  numbers: readonly number[],
  changes: readonly (readonly [entry: number, change: ConfigurationChange])[],
  /** Missing in files of preview 1. */
  format?: number,
  /** Missing in files of a single member. */
  group?: string,
  kind?: 'copy' | 'drop' | null,
  /** Its state lies behind the data of the entries, in pieces of these lengths. */
  saved?: readonly [snapshot: SnapshotId, lengths: readonly number[]],
]

/**
 * A step is written after the syncs of the steps before it, and records how far the file is on disk. A crash cannot explain
 * damage before `durableBytes` of any step.
 *
 * @param at place of the record in its file @param durableBytes how much of the file is on disk
 */
export function stepRecord(codec: DataCodec, at: number, durableBytes: number, step: LogStep): Uint8Array {
  const { group, kind, hard, previous, entries, saved } = step
  const numbers: number[] = []
  const changes: [number, ConfigurationChange][] = []
  const parts: Uint8Array[] = []
  for (const { term, index, data, change } of entries) {
    if (change !== null) changes.push([parts.length, change])
    parts.push(data)
    numbers.push(term, index, data.length)
  }
  const state = [hard.term, hard.vote, hard.commit] as const
  const row = [
    durableBytes,
    hard.doubt === undefined ? state : ([...state, hard.doubt] as const),
    [previous.term, previous.index],
    kind === 'reset',
    numbers,
    changes,
    FORMAT,
  ] as const
  const other = kind === 'copy' || kind === 'drop' ? kind : null
  const shared: Row[number][] = other === null && saved === undefined ? [...row, group] : [...row, group, other]
  if (saved !== undefined) {
    shared.push([saved.snapshot, saved.state.map(({ length }) => length)])
    parts.push(...saved.state)
  }
  return recordOf(codec, at, group === '' ? row : shared, parts)
}

/** A step that has only entries, for a file that is no log. */
export function entriesRecord(codec: DataCodec, at: number, previous: EntryId, entries: readonly Entry[]): Uint8Array {
  return stepRecord(codec, at, 0, { group: '', kind: 'write', hard: NO_VOTE, previous, entries })
}

export function stepIn({ value, data }: FileRecord): LogStep {
  return stepOf(value as Row, data)
}

/** @throws {NewerFormatError} */
export function checkedStepIn({ value, data }: FileRecord, file: string): LogStep {
  const row = value as Row
  checkFormat(file, row[6], FORMAT)
  // Copied, so that an entry which is kept for long does not keep the whole file in memory.
  return stepOf(row, data.slice())
}

/** The steps in one file of a log. */
interface FoundSteps {
  /** The steps before the first invalid one. */
  readonly steps: readonly LogStep[]
  /** The place of the first invalid step, or the end of the file. */
  readonly end: number
  /** Whether the invalid step was on disk once. If not, no promise rests on it. */
  readonly isDamaged: boolean
}

/** @throws {NewerFormatError} */
export function readSteps(codec: DataCodec, file: Uint8Array, name: string): FoundSteps {
  const steps: LogStep[] = []
  let end = 0
  for (let record = recordAt(codec, file, 0); record !== null; record = recordAt(codec, file, end)) {
    steps.push(checkedStepIn(record, name))
    end = record.end
  }
  return { steps, end, isDamaged: isKnownDurable(codec, file, end) }
}

function stepOf(
  [, hard, previous, isReset, numbers, changes, , group = '', kind, saved]: Row,
  data: Uint8Array,
): LogStep {
  const changeOf = new Map(changes)
  const entries: Entry[] = []
  let at = 0
  for (let i = 0; i < numbers.length; i += 3) {
    const term = numbers[i]!
    const index = numbers[i + 1]!
    const length = numbers[i + 2]!
    entries.push({ term, index, data: data.subarray(at, at + length), change: changeOf.get(i / 3) ?? null })
    at += length
  }
  const state = saved?.[1].map((length) => {
    at += length
    return data.subarray(at - length, at)
  })
  const [term, vote, commit, doubt] = hard
  return {
    group,
    kind: kind ?? (isReset ? 'reset' : 'write'),
    hard: doubt === undefined ? { term, vote, commit } : { term, vote, commit, doubt },
    previous: { term: previous[0], index: previous[1] },
    entries,
    saved: state && { snapshot: saved![0], state },
  }
}

/** The entries and the state that the steps of a log add up to. */
export class LogContent {
  hard: HardState = NO_VOTE
  /** The entry before the first of `entries`. */
  base: EntryId = ORIGIN
  readonly entries: Entry[] = []
  /** Whether there was no step yet. */
  isEmpty = true
  #dataBytes = 0

  get last(): EntryId {
    return this.entries.at(-1) ?? this.base
  }

  /** The entry before `index`. Its term is 0 if it was compacted: then the snapshot covers `index` too. */
  before(index: number): EntryId {
    const { base, entries } = this
    if (index - 1 === base.index) return base
    return entries[index - 2 - base.index] ?? { term: 0, index: index - 1 }
  }

  /** About the size of its steps on a disk. */
  get sizeBytes(): number {
    return 100 + 20 * this.entries.length + this.#dataBytes
  }

  /** Adds a `write` or a `reset`. Its entries must not leave a gap. */
  take({ hard, previous, kind, entries }: Omit<LogStep, 'group'>): void {
    if (this.isEmpty || kind === 'reset') {
      this.#cut(0)
      this.base = { term: previous.term, index: previous.index }
    }
    this.isEmpty = false
    this.hard = hard
    const [first] = entries
    if (first === undefined) return
    const kept = first.index - this.base.index - 1
    this.#cut(Math.max(0, kept))
    if (kept < 0) this.base = this.before(first.index)
    for (const entry of entries) this.entries.push(entry)
    this.#dataBytes += bytesOf(entries)
  }

  #cut(length: number): void {
    this.#dataBytes -= bytesOf(this.entries.splice(length))
  }

  /** Removes entries up to `index`. */
  compact(index: number): void {
    const gone = this.entries.splice(0, Math.max(0, index - this.base.index))
    this.#dataBytes -= bytesOf(gone)
    const last = gone.at(-1)
    if (last !== undefined) this.base = { term: last.term, index: last.index }
  }
}

/**
 * The state from which a member with this log and a snapshot starts. The snapshot may be newer than the log. The entries behind
 * it are kept only if the log has its last entry. Otherwise they belong to a leader that was deposed, or follow a gap.
 */
export function startFrom(snapshot: SnapshotId, { hard, base, entries }: LogContent): Stored {
  const own = snapshot.index === base.index ? base : entries[snapshot.index - base.index - 1]
  const behind = own?.term === snapshot.term ? entries.slice(snapshot.index - base.index) : []
  const { term, vote, commit } = hard
  return {
    // The leader of a later term may have sent the snapshot. This member has not voted in that term.
    hard: {
      ...hard,
      term: Math.max(term, snapshot.term),
      vote: term < snapshot.term ? null : vote,
      commit: Math.max(commit, snapshot.index),
    },
    snapshot,
    entries: behind,
  }
}
