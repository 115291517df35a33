import { type Configuration, membersOf } from './core/configuration.ts'
import { bytesOf, type Entry, type RaftLog } from './core/raft-log.ts'

/** States up to four times this size are saved after each `every` entries. */
const SMALL_LOG_BYTES = 1024 * 1024
/** Entries of this size make a snapshot due, however few they are. The log is in memory. */
const LARGE_LOG_BYTES = 32 * 1024 * 1024
/** The approximate size of an entry without its data. */
const ENTRY_BYTES = 20

/**
 * Decides when a member saves its state. Members save at different entries, so that not all of them are busy at once. A large state
 * is saved less often: after entries of a quarter or a half of its size. Large entries make it save more often: after 32 MiB of
 * them, or the size of the state if that is more.
 */
export class SnapshotSchedule {
  readonly #id: string
  readonly #every: number
  /** The last applied entry. */
  #index: number
  /** Entries since the last snapshot, and the size of their data. */
  #count = 0
  #bytes = 0
  #configuration: Configuration | null = null
  /** The place of this member among all, from 0 to 1: the part of an interval by which it is later than the first one. */
  #share = 0

  /** @param index the entry of the present state @param archivedBytes the size of the entries between the snapshot and it */
  constructor(id: string, every: number, index: number, archivedBytes = 0) {
    this.#bytes = archivedBytes
    this.#id = id
    this.#every = every
    this.#index = index
  }

  /** The size of the entries since the last snapshot. */
  get bytes(): number {
    return this.#bytes
  }

  /** The state was saved, or was replaced by that at `index`. */
  restart(index: number): void {
    this.#index = index
    this.#count = 0
    this.#bytes = 0
  }

  /**
   * @param entries that were applied now, up to `index`
   * @param stateBytes size of the last snapshot
   * @returns whether to save the state now
   */
  isDue(entries: readonly Entry[], index: number, configuration: Configuration, stateBytes: number): boolean {
    const before = this.#index
    this.#index = index
    this.#count += entries.length
    this.#bytes += bytesOf(entries)
    // The first entries say little about the size of the others.
    if (this.#count === 0 || this.#bytes + SMALL_LOG_BYTES < stateBytes / 8) return false
    const interval = this.#intervalFor(stateBytes)
    const share = this.#shareIn(configuration)
    const first = Math.floor(interval * share)
    const isAtInterval = Math.floor((before - first) / interval) !== Math.floor((index - first) / interval)
    // The maximum differs a little between members, which keeps them apart too.
    if (!isAtInterval && this.#bytes < (1 - share / 4) * largeLogBytes(stateBytes)) return false
    this.restart(index)
    return true
  }

  /**
   * Returns the last entry that a snapshot at `index` makes unnecessary; less than 1 for none. Some entries stay for members that are
   * slightly behind, which would need the whole state otherwise. Entries that are larger than that state would save them nothing.
   */
  compactable(log: RaftLog, index: number, stateBytes: number): number {
    const first = Math.max(log.firstIndex, index + 1 - this.#every)
    const kept = log.from(first, Infinity)?.slice(0, Math.max(0, index + 1 - first)) ?? []
    let last = first - 1
    let excess = bytesOf(kept) - Math.min(largeLogBytes(stateBytes) / 2, Math.max(SMALL_LOG_BYTES, stateBytes))
    for (let i = 0; excess > 0; i++, last++) excess -= kept[i]!.data.length
    return Math.min(last, index)
  }

  /** Entries between two snapshots. Members whose states differ a little in size agree on it, because it is rounded. */
  #intervalFor(stateBytes: number): number {
    const entryBytes = ENTRY_BYTES + this.#bytes / this.#count
    let interval = this.#every
    while (interval * entryBytes + SMALL_LOG_BYTES < stateBytes / 4) interval *= 2
    return interval
  }

  #shareIn(configuration: Configuration): number {
    if (configuration === this.#configuration) return this.#share
    const members = membersOf(configuration)
    this.#configuration = configuration
    this.#share = Math.max(0, members.indexOf(this.#id)) / Math.max(1, members.length)
    return this.#share
  }
}

function largeLogBytes(stateBytes: number): number {
  return Math.max(LARGE_LOG_BYTES, stateBytes)
}
