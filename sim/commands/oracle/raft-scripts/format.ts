import {
  type Configuration,
  type ConfigurationChange,
  isJoint,
} from '../../../../packages/strategies/src/consensus/raft/core/configuration.ts'
import type { RaftMessage, SnapshotId } from '../../../../packages/strategies/src/consensus/raft/core/message.ts'
import type { Progress } from '../../../../packages/strategies/src/consensus/raft/core/progress.ts'
import type { Entry } from '../../../../packages/strategies/src/consensus/raft/core/raft-log.ts'
import type { HardState, Role } from '../../../../packages/strategies/src/consensus/raft/core/ready.ts'

// Formats the state and the messages of members as the scripts print them.

export const ROLES: Readonly<Record<Role, string>> = {
  follower: 'StateFollower',
  'pre-candidate': 'StatePreCandidate',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
}

const STATES = { probe: 'StateProbe', replicate: 'StateReplicate', snapshot: 'StateSnapshot' }

/** `voters=(1 2 3)&&(1) learners=(4) autoleave` */
export function configurationText(configuration: Configuration): string {
  const { voters, outgoing, learners, nextLearners, leavesItself } = configuration
  const set = (ids: readonly string[]): string => `(${ids.join(' ')})`
  return [
    `voters=${set(voters)}${isJoint(configuration) ? `&&${set(outgoing)}` : ''}`,
    ...(learners.length > 0 ? [`learners=${set(learners)}`] : []),
    ...(nextLearners.length > 0 ? [`learners_next=${set(nextLearners)}`] : []),
    ...(leavesItself ? ['autoleave'] : []),
  ].join(' ')
}

/** `StateReplicate match=11 next=15 paused inflight=3[full]` */
export function progressText(progress: Progress, { learners }: Configuration, id: string): string {
  const { state, match, next, inflight, pendingSnapshot, isActive } = progress
  return [
    `${STATES[state]} match=${match} next=${next}`,
    ...(learners.includes(id) ? ['learner'] : []),
    ...(progress.isBlocked ? ['paused'] : []),
    ...(pendingSnapshot > 0 ? [`pendingSnap=${pendingSnapshot}`] : []),
    ...(isActive ? [] : ['inactive']),
    ...(inflight.count > 0 ? [`inflight=${inflight.count}${inflight.isFull ? '[full]' : ''}`] : []),
  ].join(' ')
}

export function hardStateText({ term, vote, commit }: HardState): string {
  return `HardState Term:${term}${vote === null ? '' : ` Vote:${vote}`} Commit:${commit}`
}

export function snapshotText({ index, term, configuration }: SnapshotId): string {
  const { voters, outgoing, learners, nextLearners, leavesItself } = configuration
  const [v, o, l, n] = [voters, outgoing, learners, nextLearners].map((ids) => `[${ids.join(' ')}]`)
  const members = `Voters:${v} VotersOutgoing:${o} Learners:${l} LearnersNext:${n} AutoLeave:${leavesItself}`
  return `Index:${index} Term:${term} ConfState:${members}`
}

/** Changes that a script proposed in their older form, which has another name in the output. */
export const OLD_FORM: WeakSet<ConfigurationChange> = new WeakSet()

const LETTERS = { voter: 'v', learner: 'l', removed: 'r' }

/** `1/3 EntryNormal "data"` */
export function entryText({ term, index, data, change }: Entry): string {
  if (change === null) return `${term}/${index} EntryNormal "${new TextDecoder().decode(data)}"`
  const steps = change.steps.map(({ to, id }) => ` ${LETTERS[to]}${id}`)
  return `${term}/${index} EntryConfChange${OLD_FORM.has(change) ? '' : 'V2'}${steps.join('')}`
}

/** ` Entries:[...]`: one on the same line, several on lines of their own. */
export function entriesText(entries: readonly Entry[]): string {
  if (entries.length === 0) return ''
  if (entries.length === 1) return ` Entries:[${entryText(entries[0]!)}]`
  return ` Entries:[\n${entries.map((entry) => `  ${entryText(entry)}\n`).join('')}]`
}

/** `1->2 MsgApp Term:1 Log:1/2 Commit:2 Entries:[...]` */
export function messageText(message: RaftMessage): string {
  const { kind, from, to, term } = message
  const text = (name: string, logTerm = 0, index = 0): string =>
    `${from}->${to} ${name} Term:${term} Log:${logTerm}/${index}`
  const commitText = (commit: number): string => (commit === 0 ? '' : ` Commit:${commit}`)
  switch (kind) {
    case 'vote':
      return text(message.isPre ? 'MsgPreVote' : 'MsgVote', message.last.term, message.last.index)
    case 'vote-reply':
      return text(message.isPre ? 'MsgPreVoteResp' : 'MsgVoteResp') + (message.isGranted ? '' : ' Rejected (Hint: 0)')
    case 'append': {
      const { previous, entries, commit } = message
      return text('MsgApp', previous.term, previous.index) + commitText(commit) + entriesText(entries)
    }
    case 'append-reply': {
      const { index, hint } = message
      return text('MsgAppResp', hint?.term, index) + (hint === null ? '' : ` Rejected (Hint: ${hint.index})`)
    }
    case 'heartbeat':
      return text('MsgHeartbeat') + commitText(message.commit)
    case 'heartbeat-reply':
      return text('MsgHeartbeatResp')
    case 'install':
      return `${text('MsgSnap')}\n  Snapshot: ${snapshotText(message.snapshot)}`
    case 'timeout-now':
      return text('MsgTimeoutNow')
  }
}
