import type { ConfigurationChange } from './configuration.ts'
import type { SnapshotId } from './message.ts'
import { areConflicting, type TermStart, termStartsOf } from './term-starts.ts'

/** The leader lacks an entry that is committed here. Raft rules that out unless a member has lost its promises. */
export class DivergedError extends RangeError {}

/**
 * The entries of one member that are not compacted, and how far they are written, committed and applied.
 *
 * base < first ... last; applied <= applying <= committed <= last; persisted <= persisting <= last.
 */
export class RaftLog {
  /** Whether the host may be able to read entries before the first one here. */
  hasArchive = false
  /** The entry before the first one here. */
  #base: EntryId
  /** The latest term starts up to `#base`. */
  #compactedTerms: readonly TermStart[]
  #entries: Entry[]
  /** The last entry that is on disk. */
  #persisted: number
  /** The last entry that the host was told to write. */
  #persisting: number
  #committed: number
  #applied: number
  #applying: number
  /** Size of the entries that the host was told to apply and has not applied yet. */
  #applyingBytes = 0
  readonly #maxApplyingBytes: number
  /** A snapshot from the leader that the host has not installed yet. */
  #snapshot: SnapshotId | null = null
  #snapshotTaken = false

  /** @param entries those that follow `base`, all on disk */
  constructor(
    base: Omit<SnapshotId, 'configuration'>,
    entries: readonly Entry[],
    committed: number,
    maxApplyingBytes: number,
  ) {
    this.#base = base
    this.#compactedTerms = base.termStarts ?? []
    this.#entries = [...entries]
    this.#persisted = this.lastIndex
    this.#persisting = this.lastIndex
    this.#committed = Math.max(committed, base.index)
    this.#applied = base.index
    this.#applying = base.index
    this.#maxApplyingBytes = maxApplyingBytes
  }

  get firstIndex(): number {
    return this.#base.index + 1
  }

  get lastIndex(): number {
    return this.#base.index + this.#entries.length
  }

  get last(): EntryId {
    return this.#entries.at(-1) ?? this.#base
  }

  get committed(): number {
    return this.#committed
  }

  get lastCommitted(): EntryId {
    return { term: this.termAt(this.#committed)!, index: this.#committed }
  }

  get persisted(): number {
    return this.#persisted
  }

  get applied(): number {
    return this.#applied
  }

  /** The last entry that the host was told to apply. */
  get applying(): number {
    return this.#applying
  }

  /** Whether the host still has to install a snapshot. */
  get isInstalling(): boolean {
    return this.#snapshot !== null
  }

  /** Whether a committed change of the members is not applied yet. */
  get hasUnappliedChange(): boolean {
    const from = this.#applied + 1 - this.firstIndex
    const to = this.#committed + 1 - this.firstIndex
    return this.#entries.slice(Math.max(0, from), Math.max(0, to)).some(({ change }) => change !== null)
  }

  /** The index of the first committed change of the members after `index`; null if there is none. */
  changeAfter(index: number): number | null {
    for (let at = Math.max(index + 1, this.firstIndex); at <= this.#committed; at++)
      if (this.#entries[at - this.firstIndex]!.change !== null) return at
    return null
  }

  /** @returns null if there is no such entry, or it is compacted */
  termAt(index: number): number | null {
    if (index === this.#base.index) return this.#base.term
    return this.#entries[index - this.firstIndex]?.term ?? null
  }

  has({ term, index }: EntryId): boolean {
    return this.termAt(index) === term
  }

  /** Whether a log with that last entry is at least as up to date as this one. @see Ongaro & Ousterhout 2014, §5.4.1 */
  isCoveredBy({ term, index }: EntryId): boolean {
    const { last } = this
    return term > last.term || (term === last.term && index >= last.index)
  }

  /** Entries from `index` on: as many as fit into `maxBytes`, and at least one. @returns null when they are compacted */
  from(index: number, maxBytes: number): readonly Entry[] | null {
    if (index < this.firstIndex) return null
    return limited(this.#entries, index - this.firstIndex, this.#entries.length, maxBytes)
  }

  /** The last entry up to `index` of `term` or an older one. Behind it this log cannot agree with one that has `term` there. */
  conflictBefore(index: number, term: number): EntryId {
    for (let at = index; at > 0; at--) {
      const own = this.termAt(at)
      if (own === null) return { index: at, term: 0 }
      if (own <= term) return { index: at, term: own }
    }
    return ORIGIN
  }

  /** Adds an entry of this member as the leader. */
  append(entry: Entry): void {
    this.#entries.push(entry)
  }

  /**
   * Adds entries that the leader has sent. Present ones stay, as a late append must not undo a later one.
   *
   * @returns the last index up to which this log equals the leader's, or null when `previous` is missing
   */
  take(previous: EntryId, entries: readonly Entry[], commit: number): number | null {
    if (!this.has(previous)) return null
    const fresh = entries.findIndex((entry) => !this.has(entry))
    if (fresh !== -1) this.#replaceFrom(entries.slice(fresh))
    const last = previous.index + entries.length
    this.commitTo(Math.min(commit, last))
    return last
  }

  commitTo(index: number): void {
    if (index > this.lastIndex)
      throw new RangeError(`entry ${index} is committed, but the log ends at ${this.lastIndex}`)
    if (index > this.#committed) this.#committed = index
  }

  /**
   * Compares an entry of the current leader with the committed ones. Terms never fall along a log, so that works beyond both its ends.
   *
   * @throws {DivergedError} if no log can have both
   */
  checkAgainst({ index, term }: EntryId): void {
    const last = this.lastCommitted
    const fits = index > last.index ? term >= last.term : term <= last.term && (this.termAt(index) ?? term) === term
    if (!fits)
      throw new DivergedError(`entry ${last.index} is committed, but the leader has a conflicting entry ${index}`)
  }

  /** The latest term starts up to an entry that is not compacted. */
  termStarts(index: number = this.lastIndex): readonly TermStart[] {
    return termStartsOf(this.#compactedTerms, this.#base, this.#entries.slice(0, index - this.#base.index))
  }

  /** Compares the term starts of the current leader with the committed entries. @throws {DivergedError} if no log can have both */
  checkTerms(starts: readonly TermStart[]): void {
    const own = this.termStarts(this.#committed)
    for (const start of starts) {
      const [term, index, previousTerm] = start
      this.checkAgainst({ term: previousTerm, index: index - 1 })
      this.checkAgainst({ term, index })
      if (own.some((one) => areConflicting(one, start)))
        throw new DivergedError(`entries of term ${term} are committed, but the leader has other entries of that term`)
    }
  }

  #replaceFrom(entries: readonly Entry[]): void {
    const { index } = entries[0]!
    if (index <= this.#committed)
      throw new DivergedError(`entry ${index} is committed, but the leader sent a conflicting entry`)
    this.#entries.length = index - this.firstIndex
    for (const entry of entries) this.#entries.push(entry)
    this.#persisted = Math.min(this.#persisted, index - 1)
    this.#persisting = Math.min(this.#persisting, index - 1)
  }

  /** Replaces the whole log by a snapshot that the host has received. */
  restore(snapshot: SnapshotId): void {
    this.#base = { term: snapshot.term, index: snapshot.index }
    this.#compactedTerms = snapshot.termStarts ?? []
    this.#entries = []
    this.#persisted = snapshot.index
    this.#persisting = snapshot.index
    this.#committed = snapshot.index
    this.#snapshot = snapshot
    this.#snapshotTaken = false
  }

  /** Takes the entries that the host has to write. */
  takeUnwritten(): readonly Entry[] {
    const entries = this.#persisting < this.lastIndex ? this.#entries.slice(this.#persisting + 1 - this.firstIndex) : []
    this.#persisting = this.lastIndex
    return entries
  }

  get hasUnwritten(): boolean {
    return this.#persisting < this.lastIndex || (this.#snapshot !== null && !this.#snapshotTaken)
  }

  takeSnapshot(): SnapshotId | null {
    if (this.#snapshotTaken) return null
    this.#snapshotTaken = true
    return this.#snapshot
  }

  /** All entries up to `last` are on disk, unless they were replaced meanwhile. */
  written(last: EntryId): void {
    if (last.index > this.#persisted && this.has(last)) this.#persisted = last.index
  }

  /** The host has installed a snapshot. */
  installed(snapshot: SnapshotId): void {
    if (this.#snapshot?.index === snapshot.index) this.#snapshot = null
    this.appliedTo(snapshot.index, [])
  }

  /** @param unwritten whether the host writes entries before it applies them */
  hasToApply(unwritten: boolean): boolean {
    return this.#snapshot === null && !this.#isApplyingMuch && this.#applying < this.#lastToApply(unwritten)
  }

  /** Takes the entries that the host has to apply. @param last no later entry is taken */
  takeCommitted(unwritten: boolean, last: number = Infinity): readonly Entry[] {
    if (!this.hasToApply(unwritten) || this.#applying >= last) return []
    const from = this.#applying + 1 - this.firstIndex
    const to = Math.min(last, this.#lastToApply(unwritten)) + 1 - this.firstIndex
    const entries = limited(this.#entries, from, to, this.#maxApplyingBytes - this.#applyingBytes)
    this.#applying += entries.length
    this.#applyingBytes += bytesOf(entries)
    return entries
  }

  get #isApplyingMuch(): boolean {
    return this.#applyingBytes >= this.#maxApplyingBytes
  }

  #lastToApply(unwritten: boolean): number {
    return unwritten ? this.#committed : Math.min(this.#committed, this.#persisted)
  }

  /** The host has applied `entries`, and is at `index`. */
  appliedTo(index: number, entries: readonly Entry[]): void {
    this.#applied = Math.max(this.#applied, index)
    this.#applying = Math.max(this.#applying, this.#applied)
    this.#applyingBytes -= bytesOf(entries)
  }

  /** The host has not applied all entries that it has taken. It gets the others again. */
  returnUnapplied(): void {
    this.#applying = this.#applied
    this.#applyingBytes = 0
  }

  /** Removes applied entries up to `index`. */
  compact(index: number): void {
    const to = Math.min(index, this.#applied, this.#persisted)
    if (to < this.firstIndex) return
    const term = this.termAt(to)!
    this.#compactedTerms = this.termStarts(to)
    this.#entries.splice(0, to - this.#base.index)
    this.#base = { term, index: to }
  }
}

/** The place of an entry in the log, and the term of the leader that created it. Unique for each entry. */
export interface EntryId {
  readonly term: number
  readonly index: number
}

/** One entry of the log. The host defines `data`. A new leader begins with an entry without data and change. */
export interface Entry extends EntryId {
  readonly data: Uint8Array
  /** Null unless the entry changes the members. */
  readonly change: ConfigurationChange | null
}

/** The place before the first entry of all. */
export const ORIGIN: EntryId = { term: 0, index: 0 }

export function bytesOf(entries: readonly Entry[]): number {
  let sum = 0
  for (const { data } of entries) sum += data.length
  return sum
}

/** The entries at `from` to `to - 1`: as many as fit into `maxBytes`, and at least one. */
function limited(entries: readonly Entry[], from: number, to: number, maxBytes: number): readonly Entry[] {
  let sum = 0
  for (let i = from; i < to; i++) {
    sum += entries[i]!.data.length
    if (sum > maxBytes && i > from) return entries.slice(from, i)
  }
  return entries.slice(from, to)
}
