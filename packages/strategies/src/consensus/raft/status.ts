import { type Configuration, membersOf } from './core/configuration.ts'
import type { RaftCore } from './core/raft-core.ts'
import { bytesOf, type EntryId } from './core/raft-log.ts'
import type { Role } from './core/ready.ts'

/** The state of one member, as it knows it. */
export interface RaftStatus {
  readonly id: string
  readonly role: Role
  readonly term: number
  /** Null if it is unknown. */
  readonly leader: string | null
  readonly commit: number
  readonly applied: number
  readonly configuration: Configuration
  /** The entries that are not compacted yet. They are in memory and on disk. */
  readonly log: { readonly entries: number; readonly bytes: number; readonly last: EntryId }
  /** The latest snapshot: its last entry, and the size of the encoded state. */
  readonly snapshot: { readonly index: number; readonly bytes: number }
  /** The last entry that each member is known to have stored, by id. Only a leader has it. */
  readonly stored?: Readonly<Record<string, number>>
}

/** The state of a group, from the answers of its members. */
export interface RaftGroupStatus {
  /** Null while the group has no leader, and so accepts nothing. */
  readonly leader: string | null
  readonly term: number
  /** The last entry that is known to be committed. */
  readonly commit: number
  /** By id. Empty when no member has answered. */
  readonly members: readonly MemberReport[]
}

export interface MemberReport {
  readonly id: string
  /** Number of committed entries that it has not applied yet; null if it has not answered. */
  readonly lag: number | null
  readonly status: RaftStatus | null
}

export function statusOf(core: RaftCore, stateBytes: number): RaftStatus {
  const { id, role, term, leader, log, configuration, snapshot, leadership } = core
  const entries = log.from(log.firstIndex, Infinity) ?? []
  return {
    id,
    role,
    term,
    leader,
    commit: log.committed,
    applied: log.applied,
    configuration,
    log: { entries: entries.length, bytes: bytesOf(entries), last: { term: log.last.term, index: log.last.index } },
    snapshot: { index: snapshot.index, bytes: stateBytes },
    ...(leadership !== null && {
      stored: Object.fromEntries(Array.from(leadership.progress, ([member, { match }]) => [member, match])),
    }),
  }
}

/** Joins the answers of members. Those that have not answered are known from the latest configuration. */
export function groupStatus(answers: readonly RaftStatus[]): RaftGroupStatus {
  const term = Math.max(0, ...answers.map((answer) => answer.term))
  const commit = Math.max(0, ...answers.map((answer) => answer.commit))
  const latest = answers.reduce<RaftStatus | null>(
    (best, answer) => (best === null || answer.applied > best.applied ? answer : best),
    null,
  )
  const ids = latest === null ? [] : membersOf(latest.configuration)
  return {
    // A follower may still name a leader that is lost.
    leader: answers.find((answer) => answer.role === 'leader' && answer.term === term)?.id ?? null,
    term,
    commit,
    members: ids.map((id) => {
      const status = answers.find((answer) => answer.id === id) ?? null
      return { id, lag: status === null ? null : commit - status.applied, status }
    }),
  }
}
