import { TroupeError } from '@troupe/core'
import { DivergedError } from './core/raft-log.ts'

/** The leader lost its role before the request was committed. The operation was not applied, and will not be. */
export class LeaderLostError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.LeaderLostError')
  override readonly name = 'LeaderLostError'
  readonly code = 'LEADER_LOST'
  override readonly retryable = true

  constructor(id: string, what: string) {
    super(`"${id}" lost leadership before ${what}; nothing was changed, so try again`)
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
    super(`"${id}" rejected the request: ${WORDS[reason]}`)
    this.reason = reason
    this.retryable = !FINAL.has(reason)
  }
}

const WORDS: Readonly<Record<RaftRefusedError['reason'], string>> = {
  full: 'too many operations are pending; try again later with fewer concurrent operations',
  transferring: 'a leadership transfer is in progress; try again shortly',
  changing: 'another membership change is in progress; try again when it has finished',
  'no-member': 'this node is not a member of the group, or has not been added yet; ask another member',
  unreachable:
    'a majority of the new voters is unreachable, so the group would lose its quorum; ' +
    'start new members first, and remove lost ones',
  refused: 'the change would remove all voters, or the group has no joint configuration to leave',
  'too-large': 'the encoded operation exceeds 4 MiB (maxOperationBytes), or 64 MiB in parts; split it',
  malformed: 'the fields of the message do not match its type',
  outdated: 'this member has not heard from a leader recently; ask another member',
  arbiter: 'an arbiter controls the membership of this group; use "settle"',
  'no-arbiter': 'the group has no arbiter; use "change"',
}

const FINAL: ReadonlySet<RaftRefusedError['reason']> = new Set([
  'refused',
  'too-large',
  'malformed',
  'arbiter',
  'no-arbiter',
])

/** The storage of a member lacks entries that it had acknowledged, or the member has different entries or results. The member stops. */
export class HistoryLostError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.HistoryLostError')
  override readonly name = 'HistoryLostError'
  readonly code = 'RAFT_HISTORY_LOST'

  constructor(id: string, options: ErrorOptions) {
    super(
      `${historyLossOf(id, options.cause)}Remove this member from the group, and add it under a new id with empty storage; ` +
        'a keyspace does this automatically',
      options,
    )
  }
}

/** The cause of a {@link HistoryLostError} of a member whose state differs from that of a majority. */
export class ResultsDifferError extends Error {
  constructor(index: number) {
    super(`has applied the entries up to ${index} with other results than a majority of the voters`)
  }
}

function historyLossOf(id: string, cause: unknown): string {
  if (cause instanceof ResultsDifferError)
    return `"${id}" ${cause.message}; check the memory and the disk of its node. `
  if (cause instanceof DivergedError)
    return (
      `"${id}" has committed entries that its leader lacks, so the group has lost acknowledged writes. ` +
      'Another member started with an older copy of its storage, the members have different initial "members", ' +
      'or (with acks 0) the leader changed before the writes were replicated. '
    )
  return (
    `"${id}" is missing entries that it had acknowledged: its storage was wiped or replaced by an older copy, ` +
    'or its initial "members" differ from those of the other members. '
  )
}

/** The session was dropped, because it was idle while many others were active. */
export class SessionExpiredError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.SessionExpiredError')
  override readonly name = 'SessionExpiredError'
  readonly code = 'SESSION_EXPIRED'

  constructor(session: number) {
    super(
      `session ${session} has expired; its last operation may have been applied, so read the state before you retry`,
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
      `"${id}" was bootstrapped with the members ${own.join(', ')}, but "${other}" was bootstrapped with ` +
        `${founders.join(', ')}, so they form two groups. ` +
        'Stop the misconfigured member, delete its storage, and start it with the same members as the others. ' +
        'If the group is already in use, start it without members, and add it with "change"',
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
      `the Raft file "${file}" ${what}, so the member's recorded vote or its log entries may be lost; ` +
        'remove the member from its group, delete all its files, and add it again under a new id. ' +
        'Do not restore the files from a backup, which may lack the same data',
    )
    this.file = file
    this.intactBytes = intactBytes
  }
}
