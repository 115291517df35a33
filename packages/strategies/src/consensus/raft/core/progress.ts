import { type Configuration, membersOf } from './configuration.ts'
import { bytesOf, type Entry, type EntryId } from './raft-log.ts'

/**
 * The progress of replication to one member.
 *
 * - `probe`: the leader does not know where the logs agree. It sends one append at a time to find out.
 * - `replicate`: it sends appends without waiting for answers, as far as `inflight` allows.
 * - `snapshot`: the member lacks entries that the leader has compacted. It gets no appends until it has the snapshot.
 */
export class Progress {
  /** The last entry that it is known to have on disk. 0 <= match < next, and it never decreases. */
  match = 0
  /** The next entry to send. match < next <= last index of the leader + 1. */
  next: number
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  /** Whether it has to answer before it gets another append. */
  isPaused = false
  /** The entry before those of a probe that is unanswered; null without such a probe. */
  probed: EntryId | null = null
  /** The last entry of the snapshot in transfer; 0 except in the state `snapshot`. */
  pendingSnapshot = 0
  /** Whether it has answered since the leader last checked for a majority. */
  isActive = false
  /** Whether it had answered before that check. */
  wasActive = false
  /** The last round of heartbeats that it has answered. */
  round = 0
  /** The latest round in which the member reported quiescence; 0 while it is active. */
  quiesceRound = 0
  /** Whether the host does not know where it is, as when its node is down. */
  isAbsent = false
  readonly inflight: Inflight
  /** The last commit index that it was sent. */
  #toldCommit = 0

  constructor(next: number, inflight: Inflight) {
    this.next = next
    this.inflight = inflight
  }

  get isBlocked(): boolean {
    return this.isPaused || this.state === 'snapshot'
  }

  becomeProbe(): void {
    const next = Math.max(this.match, this.pendingSnapshot) + 1
    this.#enter('probe')
    this.next = next
    this.#toldCommit = Math.min(this.#toldCommit, next - 1)
  }

  becomeReplicate(): void {
    this.#enter('replicate')
    this.next = this.match + 1
  }

  becomeSnapshot(index: number): void {
    this.#enter('snapshot')
    this.pendingSnapshot = index
    this.next = index + 1
    this.#toldCommit = index
  }

  /** An append was sent. */
  sent(previous: EntryId, entries: readonly Entry[], commit: number): void {
    if (entries.length > 0) {
      if (this.state === 'replicate') {
        this.next += entries.length
        this.inflight.add(this.next - 1, bytesOf(entries))
      } else this.probed = previous
    }
    if (this.state === 'probe' && this.probed !== null) this.isPaused = true
    if (this.state === 'replicate') this.isPaused = this.inflight.isFull
    this.#toldCommit = commit
  }

  told(commit: number): void {
    this.#toldCommit = commit
  }

  /** Whether an append without entries would raise its commit index. */
  mayCommitMore(commit: number): boolean {
    return commit > this.#toldCommit && this.#toldCommit < this.next - 1
  }

  /** It has all entries up to `index`. @returns whether that is new */
  accepted(index: number): boolean {
    if (index <= this.match) return false
    this.match = index
    this.next = Math.max(this.next, index + 1)
    this.isPaused = false
    return true
  }

  /** It has refused the entries behind `index`. @returns false when the answer is out of date */
  refused(index: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (index <= this.match) return false
      this.next = this.match + 1
    } else {
      if (this.next - 1 !== index) return false
      this.next = Math.max(Math.min(index, hint + 1), this.match + 1)
      this.isPaused = false
      this.probed = null
    }
    this.#toldCommit = Math.min(this.#toldCommit, this.next - 1)
    return true
  }

  #enter(state: Progress['state']): void {
    this.state = state
    this.isPaused = false
    this.probed = null
    this.pendingSnapshot = 0
    this.inflight.clear()
  }
}

/** Appends in flight to one member: the last index and the size of each, oldest first. Bounded in number and bytes. */
class Inflight {
  readonly #maxMessages: number
  readonly #maxBytes: number
  readonly #indexes: number[] = []
  readonly #sizes: number[] = []
  #first = 0
  #bytes = 0

  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages
    this.#maxBytes = maxBytes
  }

  get count(): number {
    return this.#indexes.length - this.#first
  }

  get isFull(): boolean {
    return this.count >= this.#maxMessages || this.#bytes >= this.#maxBytes
  }

  add(lastIndex: number, bytes: number): void {
    this.#indexes.push(lastIndex)
    this.#sizes.push(bytes)
    this.#bytes += bytes
  }

  /** The member has all entries up to `index`. */
  freeTo(index: number): void {
    while (this.#first < this.#indexes.length && this.#indexes[this.#first]! <= index) {
      this.#bytes -= this.#sizes[this.#first]!
      this.#first++
    }
    // Moving the rest is O(n): it happens once in `maxMessages` answers.
    if (this.#first < this.#maxMessages && this.#first < this.#indexes.length) return
    this.#indexes.splice(0, this.#first)
    this.#sizes.splice(0, this.#first)
    this.#first = 0
  }

  clear(): void {
    this.freeTo(Infinity)
  }
}

/** The progress of all members, the leader included, in the order of their ids. */
export class ProgressTable {
  #of = new Map<string, Progress>()
  readonly #maxInflightMessages: number
  readonly #maxInflightBytes: number

  constructor(maxInflightMessages: number, maxInflightBytes: number) {
    this.#maxInflightMessages = maxInflightMessages
    this.#maxInflightBytes = maxInflightBytes
  }

  get(id: string): Progress | undefined {
    return this.#of.get(id)
  }

  get all(): ReadonlyMap<string, Progress> {
    return this.#of
  }

  /** Keeps the progress of members that stay. @param next the first entry to send to a new member */
  adopt(configuration: Configuration, next: number): void {
    const old = this.#of
    this.#of = new Map(membersOf(configuration).map((id) => [id, old.get(id) ?? this.#begin(next)]))
  }

  #begin(next: number): Progress {
    const progress = new Progress(next, new Inflight(this.#maxInflightMessages, this.#maxInflightBytes))
    // A new member must not count as silent before it could answer.
    progress.isActive = true
    return progress
  }
}
