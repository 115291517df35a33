import type { Disk } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import type { Entry, EntryId } from '../core/raft-log.ts'
import type { HardState } from '../core/ready.ts'
import { RaftStorageDamagedError } from '../errors.ts'
import { contentOf, looksTorn, numbersOf } from './file-record.ts'
import { GroupLog, type Run } from './group-log.ts'
import { LogContent, type LogStep, readSteps, type SmallSnapshot } from './log-step.ts'
import type { LogPosition } from './synced-file.ts'

/** One file of the log. */
export interface Segment {
  readonly number: number
  /** The size when the next one began; 0 before. */
  sizeBytes: number
}

/** The contents of the files of a log. */
interface Recovered {
  readonly segments: readonly Segment[]
  readonly groups: ReadonlyMap<string, FoundLog>
  /** The last segment, without a part that a crash has torn. */
  readonly lastBytes: Uint8Array
  readonly tail: InvalidTail | null
}

/** Data after the last valid step that is not known to have been synced. It is a torn write, or corruption in the last writes. */
export interface InvalidTail {
  readonly bytes: number
  readonly looksTorn: boolean
}

/**
 * Reads all files of a log, and changes none.
 *
 * @param files all names on the disk
 * @param synced the log must be intact up to there
 * @throws {RaftStorageDamagedError | NewerFormatError}
 */
export async function readLog(
  disk: Disk,
  log: string,
  files: readonly string[],
  synced: LogPosition,
): Promise<Recovered> {
  const codec = new DataCodec()
  const segments: Segment[] = []
  const groups = new Map<string, FoundLog>()
  let lastBytes: Uint8Array = new Uint8Array(0)
  let tail: InvalidTail | null = null
  const numbers = numbersOf(log, files)
  if ((numbers.at(-1) ?? 0) < synced.segment)
    throw new RaftStorageDamagedError(`${log}.${synced.segment}`, 'is missing')
  for (const [i, number] of numbers.entries()) {
    if (number !== numbers[0]! + i) throw new RaftStorageDamagedError(`${log}.${number - 1}`, 'is missing')
    const name = `${log}.${number}`
    const bytes = await contentOf(disk, name)
    const { steps, end, isDamaged } = readSteps(codec, bytes, name)
    // Each segment but the last was on disk as a whole: a crash cannot have torn it.
    const wholeBytes = i < numbers.length - 1 ? bytes.length : 0
    if (isDamaged || end < wholeBytes || (number === synced.segment && end < synced.bytes))
      throw new RaftStorageDamagedError(name, `is corrupt at byte ${end}`, end)
    segments.push({ number, sizeBytes: end })
    lastBytes = bytes.subarray(0, end)
    tail = tailOf(bytes, end)
    for (const step of steps) {
      groups.getOrInsertComputed(step.group, () => new FoundLog()).take(step, number)
    }
  }
  return { segments, groups, lastBytes, tail }
}

export function tailOf(file: Uint8Array, end: number): InvalidTail | null {
  // Zeros are prepared space.
  const bytes = file.subarray(end).findLastIndex((byte) => byte !== 0) + 1
  return bytes === 0 ? null : { bytes, looksTorn: looksTorn(file, end) }
}

/**
 * The log of one group while its files are read. Those that were removed leave gaps, which copies fill in any order.
 */
class FoundLog {
  #hard: HardState = { term: 0, vote: null, commit: 0 }
  #hardFile = 0
  /** The index of the last entry. */
  #last = 0
  readonly #entries = new Map<number, { readonly entry: Entry; readonly file: number }>()
  /** Terms of entries that other entries follow, by index. */
  readonly #terms = new Map<number, number>()
  #saved: SmallSnapshot | null = null
  #savedFile = 0
  isDropped = false

  take({ kind, hard, previous, entries, saved }: LogStep, file: number): void {
    this.isDropped = kind === 'drop'
    if (kind === 'reset' || kind === 'drop') this.#entries.clear()
    if (kind === 'drop') this.#saved = null
    if (saved !== undefined) {
      this.#saved = saved
      this.#savedFile = file
    }
    this.#hard = hard
    this.#hardFile = file
    this.#terms.set(previous.index, previous.term)
    if (entries.length === 0) this.#last = previous.index
    for (const entry of entries) {
      if (kind !== 'copy') for (; this.#last >= entry.index; this.#last--) this.#entries.delete(this.#last)
      this.#entries.set(entry.index, { entry, file })
      this.#last = Math.max(this.#last, entry.index)
    }
  }

  /** Returns the entries behind the last gap. */
  joined(): GroupLog {
    let index = this.#last
    while (this.#entries.has(index)) index--
    const base: EntryId = { term: this.#terms.get(index) ?? 0, index }
    const entries: Entry[] = []
    const runs: Run[] = []
    for (let found = this.#entries.get(++index); found !== undefined; found = this.#entries.get(++index)) {
      entries.push(found.entry)
      if (runs.at(-1)?.file !== found.file) runs.push({ from: index, file: found.file })
    }
    const content = new LogContent()
    content.take({ kind: 'reset', hard: this.#hard, previous: base, entries })
    return new GroupLog(content, runs, this.#hardFile, this.#saved, this.#savedFile)
  }
}
