/**
 * The members of a group and their roles. In a joint configuration there are two sets of voters, `voters` and the older
 * `outgoing`, and each decision needs a majority of both.
 *
 * @see Ongaro 2014, "Consensus: Bridging Theory and Practice", 4.3
 */
export interface Configuration {
  readonly voters: readonly string[]
  /** Empty unless the configuration is joint. */
  readonly outgoing: readonly string[]
  /** They receive the log and have no vote. Never voters at the same time. */
  readonly learners: readonly string[]
  /** Voters of `outgoing` that become learners when the joint configuration ends. */
  readonly nextLearners: readonly string[]
  /** Whether the leader ends a joint configuration by itself. */
  readonly leavesItself: boolean
  /** Absent: majorities decide. */
  readonly quorum?: QuorumSizes
}

/**
 * How many voters decide. With `writes + votes > voters`, a new leader has every committed entry.
 *
 * @see Howard, Malkhi & Spiegelman 2016, "Flexible Paxos: Quorum Intersection Revisited"
 */
export interface QuorumSizes {
  /** They must have an entry before it is committed. */
  readonly writes: number
  /** They must vote for a new leader. */
  readonly votes: number
  /** As `writes`, of the voters in `outgoing`. */
  readonly outgoingWrites: number
}

export const NOBODY: Configuration = { voters: [], outgoing: [], learners: [], nextLearners: [], leavesItself: false }

export function isJoint({ outgoing }: Configuration): boolean {
  return outgoing.length > 0
}

/** All members, each once, in order. */
export function membersOf({ voters, outgoing, learners, nextLearners }: Configuration): readonly string[] {
  return [...new Set([...voters, ...outgoing, ...learners, ...nextLearners])].sort()
}

export function isVoter({ voters, outgoing }: Configuration, id: string): boolean {
  return voters.includes(id) || outgoing.includes(id)
}

export type VoteResult = 'won' | 'lost' | 'pending'

/**
 * The last entry that a majority of each set of voters has.
 *
 * @param matchOf the last entry that a voter is known to have; 0 for none
 * @returns Infinity for a configuration without voters
 */
export function committedBy({ voters, outgoing, quorum }: Configuration, matchOf: (id: string) => number): number {
  if (quorum !== undefined) {
    const next = onSome(voters, quorum.writes, matchOf)
    return outgoing.length === 0 ? next : Math.min(next, onSome(outgoing, quorum.outgoingWrites, matchOf))
  }
  const first = onMajority(voters, matchOf)
  return outgoing.length === 0 ? first : Math.min(first, onMajority(outgoing, matchOf))
}

/** @param voteOf whether a voter has agreed; undefined until it has answered */
export function voteResult(
  { voters, outgoing, quorum }: Configuration,
  voteOf: (id: string) => boolean | undefined,
): VoteResult {
  const first = vote(voters, voteOf, quorum?.votes ?? majorityOf(voters))
  const second = vote(outgoing, voteOf, majorityOf(outgoing))
  if (first === 'lost' || second === 'lost') return 'lost'
  return first === 'won' ? second : first
}

function onMajority(voters: readonly string[], matchOf: (id: string) => number): number {
  const { length } = voters
  if (length === 0) return Infinity
  // This runs for each acknowledgement: groups of up to three need no array.
  const a = matchOf(voters[0]!)
  if (length === 1) return a
  if (length === 2) return Math.min(a, matchOf(voters[1]!))
  if (length === 3) {
    const b = matchOf(voters[1]!)
    const c = matchOf(voters[2]!)
    return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c))
  }
  return onSome(voters, (length >> 1) + 1, matchOf)
}

/** The last entry that `count` voters have. */
function onSome(voters: readonly string[], count: number, matchOf: (id: string) => number): number {
  return voters.map(matchOf).sort((x, y) => y - x)[count - 1] ?? 0
}

/** An empty set of voters agrees to everything. */
function majorityOf({ length }: readonly string[]): number {
  return length === 0 ? 0 : (length >> 1) + 1
}

function vote(voters: readonly string[], voteOf: (id: string) => boolean | undefined, needed: number): VoteResult {
  let agreed = 0
  let missing = 0
  for (const id of voters) {
    const vote = voteOf(id)
    if (vote === true) agreed++
    else if (vote === undefined) missing++
  }
  if (agreed >= needed) return 'won'
  return agreed + missing >= needed ? 'pending' : 'lost'
}

/** One step of a change: the new role of a member. */
export interface MemberChange {
  readonly to: 'voter' | 'learner' | 'removed'
  readonly id: string
}

/** A change of the members. Without steps it ends a joint configuration. */
export interface ConfigurationChange {
  readonly steps: readonly MemberChange[]
  /**
   * `auto`: in one step if one voter changes, otherwise through a joint configuration that the leader ends by itself. `joint`:
   * always through a joint configuration. `manual`: through one that lasts until an empty change ends it.
   */
  readonly transition: 'auto' | 'joint' | 'manual'
}

/** Ends a joint configuration. */
export const LEAVE_JOINT: ConfigurationChange = { steps: [], transition: 'auto' }

/** Whether a change is one that ends a joint configuration. */
export function isLeaving({ steps, transition }: ConfigurationChange): boolean {
  return steps.length === 0 && transition === 'auto'
}

/**
 * Why a configuration cannot be changed: another change is in progress (`joint`); there is no joint configuration to end
 * (`not-joint`); more than one voter would change at once (`several-voters`); or no voter would be left (`no-voters`).
 */
export type ChangeRefusal = 'joint' | 'not-joint' | 'several-voters' | 'no-voters'

/** The configuration after a change, or why the change is invalid. */
export function changedBy(configuration: Configuration, change: ConfigurationChange): Configuration | ChangeRefusal {
  if (isLeaving(change)) return leaveJoint(configuration)
  if (change.transition === 'auto' && change.steps.length <= 1) return simple(configuration, change.steps)
  return enterJoint(configuration, change.steps, change.transition !== 'manual')
}

/** @see Ongaro 2014, 4.1: majorities of sets that differ in one voter overlap */
export function simple(old: Configuration, steps: readonly MemberChange[]): Configuration | ChangeRefusal {
  if (isJoint(old)) return 'joint'
  const next = stepped(old, steps)
  if (typeof next === 'string') return next
  const added = next.voters.filter((id) => !old.voters.includes(id)).length
  const removed = old.voters.filter((id) => !next.voters.includes(id)).length
  return added + removed <= 1 ? next : 'several-voters'
}

export function enterJoint(
  old: Configuration,
  steps: readonly MemberChange[],
  leavesItself: boolean,
): Configuration | ChangeRefusal {
  if (isJoint(old)) return 'joint'
  if (old.voters.length === 0) return 'no-voters'
  return stepped({ ...old, outgoing: old.voters, leavesItself }, steps)
}

export function leaveJoint(old: Configuration): Configuration | ChangeRefusal {
  if (!isJoint(old)) return 'not-joint'
  const learners = [...old.learners, ...old.nextLearners].sort()
  return { voters: old.voters, outgoing: [], learners, nextLearners: [], leavesItself: false }
}

function stepped(old: Configuration, steps: readonly MemberChange[]): Configuration | ChangeRefusal {
  const voters = new Set(old.voters)
  const learners = new Set(old.learners)
  const nextLearners = new Set(old.nextLearners)
  for (const { to, id } of steps) {
    if (to === 'learner' && learners.has(id)) continue
    for (const set of [voters, learners, nextLearners]) set.delete(id)
    if (to === 'voter') voters.add(id)
    // A member of the outgoing set keeps its vote until the joint configuration ends.
    if (to === 'learner') (old.outgoing.includes(id) ? nextLearners : learners).add(id)
  }
  if (voters.size === 0) return 'no-voters'
  return { ...old, voters: [...voters].sort(), learners: [...learners].sort(), nextLearners: [...nextLearners].sort() }
}
