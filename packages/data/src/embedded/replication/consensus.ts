import type { Actor, ActorSystem, Ref } from '@troupe/core'
import { checkOptions, is, nodeOf } from '@troupe/core/internal/kernel'
import { withLag } from '@troupe/core/internal/network'
import {
  type ConfigurationChange,
  type MemberChange,
  type RaftGroup,
  type RaftStatus,
  raft,
  raftClient,
  raftGroup,
  raftGuarantee,
} from '@troupe/strategies/consensus'
import type { Guarantee } from '@troupe/strategies/replication'
import { type GroupClient, goesInParts } from '../../shards/group-client.ts'
import { hasReached } from './catch-up.ts'
import type { CopyOptions, Replication, ReplicationProgress } from './replication.ts'

const STATUS_MS = 1_000

type AnyMember = RaftGroup<unknown, unknown, unknown, unknown>

/**
 * Each shard is a Raft group: writes go to its leader, and are acknowledged when a quorum of replicas has them on disk.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function consensus(options: ConsensusOptions = {}): Replication {
  checkOptions('Majority', options, { copies: is.integer(1, 9), reads: is.oneOf('index', 'lease') })
  return new Consensus(options.copies, options.reads)
}

export interface ConsensusOptions {
  /** The number of replicas of each row. Default 3, which survives the loss of any one. */
  readonly copies?: number
  /**
   * `index`: a quorum of replicas confirms each read. `lease`: the leader reads under a lease. That is faster, but reads may be
   * stale if the clock rates of two nodes differ by more than 10 %. Default `index`.
   */
  readonly reads?: 'index' | 'lease'
}

/** Replicates any state machine, including the shard map and rows with votes. */
export class Consensus implements Replication {
  readonly name: string
  readonly guarantee: Guarantee = raftGuarantee
  readonly copies: number
  readonly canDemote = true
  readonly #reads: 'index' | 'lease'
  readonly #snapshotEvery: number | undefined

  /** @param snapshotEvery see `raft` */
  constructor(copies = 3, reads: 'index' | 'lease' = 'index', snapshotEvery?: number) {
    // All replicas of a group must use the same read mode, so it is part of the name.
    this.name = reads === 'lease' ? 'consensus with leases' : 'consensus'
    this.copies = copies
    this.#reads = reads
    this.#snapshotEvery = snapshotEvery
  }

  copy<O, R, Q, A>({
    group,
    id,
    founders,
    machine,
    storage,
    onLeader,
    onDifference,
  }: CopyOptions<O, R, Q, A>): Actor<GroupClient<O, R, Q, A>> {
    return raft(raftGroup<O, R, Q, A>(group), machine, {
      id,
      members: founders,
      isNewId: true,
      ...(founders[0] !== undefined && { firstLeader: founders[0] }),
      reads: this.#reads,
      ...(this.#snapshotEvery !== undefined && { snapshotEvery: this.#snapshotEvery }),
      ...(storage === null ? { inMemory: true } : { storage }),
      onEvent: (event) => {
        if (event.type === 'leader-changed') onLeader?.(event.leader)
        if (event.type === 'results-differ') onDifference?.(event.member)
      },
    })
  }

  client<O, R, Q, A>(group: string): Actor<GroupClient<O, R, Q, A>> {
    return raftClient(raftGroup<O, R, Q, A>(group), { inParts: goesInParts })
  }

  async settle(
    system: ActorSystem,
    group: string,
    wanted: readonly string[],
    joining: readonly string[] = [],
    mayMove?: () => Promise<boolean>,
    demoted: readonly string[] = [],
    resting: readonly string[] = [],
  ): Promise<boolean> {
    const { members, answers } = await statuses(system, group)
    const known = answers.filter((answer) => answer !== null)
    const term = Math.max(0, ...known.map((answer) => answer.term))
    const at = answers.findIndex((answer) => answer?.role === 'leader' && answer.term === term)
    const leader = answers[at]
    if (leader === undefined || leader === null || leader.configuration.outgoing.length > 0) return false
    const isFinal = ({ id, configuration: { voters, outgoing } }: RaftStatus): boolean =>
      wanted.includes(id) &&
      outgoing.length === 0 &&
      voters.length === wanted.length &&
      wanted.every((one) => voters.includes(one))
    // The other replicas are deleted next, so a quorum must be able to elect a leader without their votes.
    if (isFinal(leader) && leader.configuration.learners.every((id) => resting.includes(id))) {
      // A replica that has applied the last change of the members has every write before it.
      const finished = known.filter(isFinal).map(({ id }) => id)
      return finished.length > wanted.length / 2 && joining.every((id) => finished.includes(id))
    }
    const current = known.filter((member) => isCurrent(system, group, leader, member)).map(({ id }) => id)
    const step = nextStep(leader, wanted, known, current, demoted, resting)
    if (step !== null && deposes(step, leader) && (await mayMove?.()) === false) return false
    const ref = members[at]!
    if (typeof step === 'string') await ref.ask('transfer', step)
    else if (step !== null) await ref.ask('change', step)
    return false
  }

  hasCaughtUp(system: ActorSystem, group: string, replica: string): Promise<boolean> {
    return isCurrentVoter(system, group, replica)
  }

  async lead(system: ActorSystem, group: string, replica: string, mayMove?: () => Promise<boolean>): Promise<void> {
    const { members, answers } = await statuses(system, group)
    const at = answers.findIndex((answer) => answer?.role === 'leader')
    const leader = answers[at]
    const next = members[answers.findIndex((answer) => answer?.id === replica)]
    // The group accepts no writes until the next leader has caught up.
    if (!leader || !next || !(await isCurrentNow(system, group, leader, next))) return
    if ((await mayMove?.()) !== false) await members[at]!.ask('transfer', replica)
  }

  progress(system: ActorSystem, group: string): Promise<ReplicationProgress | null> {
    return progressOfLeader(system, group)
  }
}

/** Whether the leader of a Raft group counts a member among its voters, and that member has the data. */
export async function isCurrentVoter(system: ActorSystem, group: string, id: string): Promise<boolean> {
  const { members, answers } = await statuses(system, group)
  const term = Math.max(0, ...answers.map((answer) => answer?.term ?? 0))
  const leader = answers.find((answer) => answer?.role === 'leader' && answer.term === term)
  const member = members[answers.findIndex((answer) => answer?.id === id)]
  if (!leader || member === undefined) return false
  const { voters, outgoing } = leader.configuration
  return voters.includes(id) && outgoing.length === 0 && isCurrentNow(system, group, leader, member)
}

/** Whether a Raft group has a leader that needs no vote of a member. */
export async function isDemoted(system: ActorSystem, group: string, id: string): Promise<boolean> {
  const { answers } = await statuses(system, group)
  const term = Math.max(0, ...answers.map((answer) => answer?.term ?? 0))
  const leader = answers.find((answer) => answer?.role === 'leader' && answer.term === term)
  if (!leader || leader.id === id) return false
  const { voters, outgoing } = leader.configuration
  return !voters.includes(id) && outgoing.length === 0
}

/** Asks the member after its leader has answered. A busy member has usually caught up with that answer by then. */
async function isCurrentNow(
  system: ActorSystem,
  group: string,
  leader: RaftStatus,
  member: Ref<AnyMember>,
): Promise<boolean> {
  return isCurrent(
    system,
    group,
    leader,
    await member.ask('status', undefined, { timeoutMs: withLag(member, STATUS_MS) }),
  )
}

/** A new leader may not know yet what is committed, but a member with an entry of its term has stored all earlier entries. */
function isCurrent(system: ActorSystem, group: string, leader: RaftStatus, { id, log, applied }: RaftStatus): boolean {
  // A member applies only entries that it has stored.
  return log.last.term === leader.term && hasReached(system, `${group}/${id}`, leader.commit, applied)
}

/** The member of a Raft group on this node. */
export function localMember(system: ActorSystem, group: string): Ref<AnyMember> | undefined {
  return system.findAll(raftGroup(group)).find((member) => nodeOf(member) === system.uid)
}

/** Longer than the largest replica takes to write its snapshot and its row file. */
const SNAPSHOT_MS = 3_600_000

/** Makes the member on this node replace its snapshot and its log by a new snapshot. @returns false if that has failed */
export async function saveState(system: ActorSystem, group: string): Promise<boolean> {
  return (await localMember(system, group)?.ask('$compact', undefined, { timeoutMs: SNAPSHOT_MS })) ?? false
}

/** The progress of a Raft group, if its member on this node leads. */
export async function progressOfLeader(system: ActorSystem, group: string): Promise<ReplicationProgress | null> {
  const status = await localMember(system, group)?.ask('status')
  return status?.stored === undefined ? null : { position: status.commit, reached: status.stored }
}

/** The members of a group and their statuses; null for a member that does not answer. */
async function statuses(
  system: ActorSystem,
  group: string,
): Promise<{ readonly members: readonly Ref<AnyMember>[]; readonly answers: readonly (RaftStatus | null)[] }> {
  const members = system.findAll(raftGroup(group))
  const answers = members.map((member) =>
    member.ask('status', undefined, { timeoutMs: withLag(member, STATUS_MS) }).catch(() => null),
  )
  return { members, answers: await Promise.all(answers) }
}

function deposes(step: ConfigurationChange | string, leader: RaftStatus): boolean {
  return typeof step === 'string' || step.steps.some(({ to, id }) => to === 'removed' && id === leader.id)
}

/**
 * The next membership change, or the name of the member that should take over leadership; null to wait.
 *
 * @param known the statuses of the members that have answered
 * @param current the ids of those that have the data
 * @param demoted see `Replication.settle`, as for `resting`
 */
function nextStep(
  { id, configuration: { voters, learners } }: RaftStatus,
  wanted: readonly string[],
  known: readonly RaftStatus[],
  current: readonly string[],
  demoted: readonly string[],
  resting: readonly string[],
): ConfigurationChange | string | null {
  const hasAnswered = (one: string): boolean => known.some((answer) => answer.id === one)
  const hasData = (one: string): boolean => current.includes(one)
  const absent = wanted.filter((one) => !voters.includes(one) && !learners.includes(one))
  const added = wanted.filter((one) => !voters.includes(one))
  if (absent.length > 0 || !added.every(hasData)) {
    const steps = [...absent.map(asLearner), ...demotions(voters, demoted, current)]
    return steps.length === 0 ? null : { steps, transition: 'auto' }
  }
  // The wanted voters need a quorum. The leader checks that too, but it still counts a replica that has just stopped.
  if (wanted.filter(hasAnswered).length <= wanted.length / 2) return null
  // Remove the leader last, or the others would have to wait for an election.
  const heir = wanted.includes(id) ? undefined : wanted.find((one) => voters.includes(one) && hasData(one))
  if (heir !== undefined) return heir
  const removed = [...voters, ...learners].filter((one) => !wanted.includes(one) && !resting.includes(one))
  const steps = [
    ...added.map((one): MemberChange => ({ to: 'voter', id: one })),
    ...voters.filter((one) => resting.includes(one)).map(asLearner),
    ...removed.map((one): MemberChange => ({ to: 'removed', id: one })),
  ]
  return { steps, transition: 'auto' }
}

/**
 * Makes learners of the demoted voters, if the other voters have the data. The platform may kill the node that stops at any time, so this
 * waits for no other step. A leader demotes itself, and names its successor afterwards.
 */
function demotions(voters: readonly string[], demoted: readonly string[], current: readonly string[]): MemberChange[] {
  const remaining = voters.filter((one) => !demoted.includes(one))
  if (remaining.length === 0 || !remaining.every((one) => current.includes(one))) return []
  return voters.filter((one) => demoted.includes(one)).map(asLearner)
}

function asLearner(id: string): MemberChange {
  return { to: 'learner', id }
}
