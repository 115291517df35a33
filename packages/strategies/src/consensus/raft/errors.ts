import { TroupeError } from '@troupe/core'

/** The leader lost its role before the request was committed. The operation was not applied, and will not be. */
export class LeaderLostError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.LeaderLostError')
  override readonly name = 'LeaderLostError'
  readonly code = 'LEADER_LOST'
  override readonly retryable = true

  constructor(id: string, what: string) {
    super(`"${id}" lost the lead before ${what}; nothing was done, ask again`)
  }
}

/** The group rejects an operation or a change at present. Nothing was done. */
export class RaftRefusedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.RaftRefusedError')
  override readonly name = 'RaftRefusedError'
  readonly code = 'RAFT_REFUSED'
  override readonly retryable: boolean
  readonly reason:
    | 'full'
    | 'transferring'
    | 'changing'
    | 'refused'
    | 'no-member'
    | 'unreachable'
    | 'too-large'
    | 'malformed'
    | 'outdated'
    | 'arbiter'
    | 'no-arbiter'

  constructor(id: string, reason: RaftRefusedError['reason']) {
    super(`"${id}" refuses this: ${WORDS[reason]}`)
    this.reason = reason
    this.retryable = !FINAL.has(reason)
  }
}

const WORDS: Readonly<Record<RaftRefusedError['reason'], string>> = {
  full: 'too many operations wait for it; ask again later, and send fewer at once',
  transferring: 'another member is about to lead; ask again in a moment',
  changing: 'another change of the members is in progress; ask again when it has ended',
  'no-member': 'it is not, or not yet, a member of the group; ask another one',
  unreachable:
    'a majority of the new voters cannot be reached, so the group would stand still; start new members first, and remove lost ones',
  refused: 'there would be no voters left, or there is no joint configuration to leave',
  'too-large': 'an operation may have at most 4 MiB when encoded; split it',
  malformed: 'the message does not match its type',
  outdated: 'it has not heard from a leader for a while; ask another one',
  arbiter: 'an arbiter decides who its members are; use settle',
  'no-arbiter': 'it has no arbiter; use change',
}

const FINAL: ReadonlySet<RaftRefusedError['reason']> = new Set([
  'refused',
  'too-large',
  'malformed',
  'arbiter',
  'no-arbiter',
])

/** The storage of a member lacks entries that it had acknowledged, or has different ones. The member stops. */
export class HistoryLostError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.HistoryLostError')
  override readonly name = 'HistoryLostError'
  readonly code = 'RAFT_HISTORY_LOST'

  constructor(id: string, options: ErrorOptions) {
    super(
      `"${id}" lacks entries that it had acknowledged: its storage was emptied or replaced by an older copy, its first ` +
        '"members" differ from those of the others, or with acks 0 a new leader lacks its last entries; remove it from the group, ' +
        'and add it under a new id with an empty storage, as a keyspace does by itself',
      options,
    )
  }
}

/** The session was dropped, because it was idle while many others were active. */
export class SessionExpiredError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.SessionExpiredError')
  override readonly name = 'SessionExpiredError'
  readonly code = 'SESSION_EXPIRED'

  constructor(session: number) {
    super(
      `session ${session} has expired; its last operation may have been applied: read the state before you repeat it`,
    )
  }
}

/** A member was first started with other `members` than another one of its group. It stops before it acknowledges anything. */
export class FoundersDifferError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.FoundersDifferError')
  override readonly name = 'FoundersDifferError'
  readonly code = 'RAFT_FOUNDERS_DIFFER'

  constructor(id: string, own: readonly string[], other: string, founders: readonly string[]) {
    super(
      `"${id}" began with the members ${own.join(', ')}, "${other}" with ${founders.join(', ')}: these are two groups. ` +
        'Stop the wrong one, remove its storage, and start it with the members of the others. If the group is in use already, ' +
        'start it without members, and add it by a change',
    )
  }
}

/** The files of a Raft member are damaged or missing, and not by a crash. They were not changed. */
export class RaftStorageDamagedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.RaftStorageDamagedError')
  override readonly name = 'RaftStorageDamagedError'
  readonly code = 'RAFT_STORAGE_DAMAGED'
  readonly file: string
  /** For a corrupt file of the log: the length of its intact beginning. Otherwise null. */
  readonly intactBytes: number | null

  constructor(file: string, what: string, intactBytes: number | null = null) {
    super(
      `"${file}" of a Raft member ${what}: it may have lost its vote, or entries it has acknowledged; remove the member from ` +
        'its group, delete all its files, and add it again under a new id. Do not restore a backup: that loses them as well',
    )
    this.file = file
    this.intactBytes = intactBytes
  }
}
