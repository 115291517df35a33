import type { Disk } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { type Entry, type EntryId, ORIGIN } from '../core/raft-log.ts'
import { HEAD_BYTES, isKnownDurable, lengthAt, numbersOf, recordsIn } from '../storage/file-record.ts'
import { checkedStepIn, type LogStep, type SmallSnapshot, stepIn } from '../storage/log-step.ts'
import { tailOf } from '../storage/recovery.ts'
import { LOG_START, type LogPosition, SyncedFile } from '../storage/synced-file.ts'
import { type Damage, readableBytesOf } from './damage.ts'

/** An entry, and the term of the one before it; 0 if that is unknown. */
export interface LinkedEntry extends Entry {
  readonly previousTerm: number
}

export function linkedEntriesOf({ previous, entries }: LogStep): readonly LinkedEntry[] {
  return entries.map((entry, i) => ({ ...entry, previousTerm: (entries[i - 1] ?? previous).term }))
}

/** The intact steps of one group. */
export class SalvagedGroup {
  /** By index, with gaps. */
  readonly entries: Map<number, LinkedEntry> = new Map()
  /** The snapshots that lie in the log, the oldest first. */
  readonly saved: SmallSnapshot[] = []
  last: EntryId = ORIGIN
  /** Whether a lost part of the log may have had entries after `last`. */
  mayLackEnd = true

  take(step: LogStep): void {
    const { kind, previous, entries, saved } = step
    const last = entries.at(-1) ?? previous
    if (saved !== undefined) this.saved.push(saved)
    if (kind === 'reset') this.entries.clear()
    if (kind === 'write') for (let index = last.index + 1; this.entries.delete(index);) index++
    for (const entry of linkedEntriesOf(step)) this.entries.set(entry.index, entry)
    const showsEnd = kind !== 'copy' || entries.length === 0
    if (showsEnd) this.mayLackEnd = false
    if (showsEnd || last.index > this.last.index) this.last = last
  }
}

/** Reads every intact record of a stopped log, including those after corrupt parts. It changes no file. */
export class SalvagedLog {
  /** By their names without the prefix; null for a group that was dropped. */
  readonly groups: Map<string, SalvagedGroup | null> = new Map()
  readonly damage: Damage[] = []
  readonly #prefix: string
  readonly #codec = new DataCodec()
  /** The full names of all groups so far. */
  readonly #names = new Set<string>()

  /** @param prefix selects the groups by the start of their names */
  constructor(prefix: string) {
    this.#prefix = prefix
  }

  /** @param known a position that the caller knows to be synced @throws {NewerFormatError} */
  async read(disk: Disk, log: string, files: readonly string[], known: LogPosition): Promise<void> {
    const recorded = await new SyncedFile(disk, log).read(files).catch(() => LOG_START)
    const numbers = numbersOf(log, files)
    const last = Math.max(numbers.at(-1) ?? 0, known.segment, recorded.segment)
    for (let number = numbers[0] ?? Math.max(1, last); number <= last; number++) {
      const file = `${log}.${number}`
      const bytes = await readableBytesOf(disk, file)
      if (bytes === null) {
        this.#lose({ file, what: 'is missing or unreadable', isAtEnd: number === last })
        continue
      }
      const sizes = [known, recorded].map((position) => (position.segment === number ? position.bytes : 0))
      this.#readSegment(file, bytes, Math.max(...sizes, number < last ? bytes.length : 0), number === last)
    }
  }

  #readSegment(file: string, bytes: Uint8Array, syncedBytes: number, isLast: boolean): void {
    let end = 0
    const isTorn = (): boolean =>
      end >= syncedBytes && tailOf(bytes, end)?.looksTorn !== false && !isKnownDurable(this.#codec, bytes, end)
    const skipTo = (at: number, isAtEnd: boolean): void => {
      const what =
        at > bytes.length
          ? `is truncated (${bytes.length} bytes, expected at least ${at})`
          : `is corrupt from byte ${end} onward, for ${at - end} bytes`
      this.#lose({ file, what, isAtEnd }, this.#ownerOf(bytes, end, at))
    }
    for (const record of recordsIn(this.#codec, bytes)) {
      if (record.at > end && isTorn()) break
      if (record.at > end) skipTo(record.at, false)
      this.#take(checkedStepIn(record, file))
      end = record.end
    }
    const tailBytes = tailOf(bytes, end)?.bytes ?? 0
    if (!isTorn()) skipTo(Math.max(syncedBytes, end + tailBytes), isLast)
    else if (tailBytes > 0) this.damage.push({ file, what: `ends with ${tailBytes} bytes that look like a torn write` })
  }

  #take(step: LogStep): void {
    this.#names.add(step.group)
    if (!step.group.startsWith(this.#prefix)) return
    const name = step.group.slice(this.#prefix.length)
    const group = step.kind === 'drop' ? null : (this.groups.get(name) ?? new SalvagedGroup())
    this.groups.set(name, group)
    group?.take(step)
  }

  /** @param owner the only group that has lost a step; null if any may have */
  #lose(damage: Damage, owner: string | null = null): void {
    this.damage.push(damage)
    for (const [name, group] of this.groups)
      if (group !== null && (owner === null || owner === this.#prefix + name)) group.mayLackEnd = true
  }

  /** The group of a corrupt part that is exactly one record, and still has a known name. */
  #ownerOf(bytes: Uint8Array, from: number, to: number): string | null {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    if (lengthAt(view, from) !== to - from) return null
    const dataAt = from + HEAD_BYTES + view.getUint32(from + 6)
    try {
      const value = this.#codec.decode(bytes.subarray(from + HEAD_BYTES, dataAt))
      const { group } = stepIn({ value, data: bytes.subarray(dataAt, to), end: to })
      return this.#names.has(group) ? group : null
    } catch {
      return null
    }
  }
}
