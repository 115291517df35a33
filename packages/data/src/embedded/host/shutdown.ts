import type { Clock, Deferred, Member } from '@troupe/core'
import {
  type Group,
  groupsOf,
  isVoter,
  leaving,
  type Replica,
  type ShardMap,
  withDraining,
  withLeaving,
} from '../../shards/shard-map.ts'
import type { MapEditor } from '../control/control-group.ts'
import { type HostView, successorsOf } from '../control/hosts.ts'
import { hasTooFew } from '../control/status.ts'
import { withoutSuccessors } from '../placement/topology.ts'
import type { Peers } from './peers.ts'
import type { HostOptions } from './protocol.ts'
import { withRelieved } from './succession.ts'

/** The sum of the default limits of all phases of a stop. A process manager is told to wait longer. */
const STOP_MS = 64_000
/** A handover always gets this time. No replica moves while the shard map has no quorum, so it waits no longer for one. */
const MIN_MS = 4_500
/** The node demotes its replicas after this time of a handover. It is below `MIN_MS`, and below the 10 s after which Docker kills a process. */
const DEMOTE_MS = 3_000
/** A node restarts its host when its program opens a type that the store has kept. */
const REOPEN_MS = 3_000
/** A handover is stuck if the shard map has not changed for this time. */
const STUCK_MS = 30_000

/** An overloaded cluster needs many times as long as an idle one, so a handover gets the time that the earlier phases have left. */
export function handoverMsAfter(elapsedMs: number): number {
  return Math.max(MIN_MS, STOP_MS - elapsedMs)
}

/** The other parts of the stopping node. */
export interface Stopping {
  /** See `Replicas.stepDown`. */
  readonly stepDown: (map: ShardMap, staying: readonly string[], isLate: boolean) => boolean
  /** See `Succession.isReplaced`. */
  readonly isReplaced: (hosts: readonly HostView[]) => boolean
  /** The members of the cluster. */
  readonly members: () => readonly Member[]
  /** Whether a group has carried out the demotion of a replica. */
  readonly hasNoVote: (map: ShardMap, group: number, id: string) => Promise<boolean>
}

/**
 * The graceful stop of a node. Its replicas first move to other nodes: all in-memory replicas, and those on disk without which a
 * group would have no quorum until this node is back.
 *
 * A copy may outlast the stop, and the process may be killed at any time. So after `DEMOTE_MS`, this node and the absent ones give up
 * their votes in such a shard, and its remaining replicas are a quorum. Demoted replicas keep their data until the copy is complete.
 *
 * If no copy can give the other nodes a quorum, as in a cluster of two, the votes are given up until their nodes are back.
 * The next start then needs the last node, even in a group of three or more.
 *
 * A node announces its stop before it asks the others about theirs. So if two nodes stop together, at least one sees the other.
 */
export class Shutdown {
  readonly #reply: Deferred<boolean>
  readonly #peers: Peers
  readonly #editor: MapEditor
  readonly #clock: Clock
  readonly #hasDisk: boolean
  readonly #canDemote: boolean
  readonly #startMs: number
  readonly #node: Stopping
  /** The numbers of the groups that have confirmed the demotion of this node's replica, and of those that are being asked. */
  readonly #demotions = new Map<number, 'asked' | 'confirmed'>()
  /** The nodes that answered the latest poll; null until the first poll has finished. */
  #answered: ReadonlySet<string> | null = null
  #isAsking = false
  /** The time since which a running node of the map has had no host; null while each has one. */
  #reopeningMs: number | null = null
  /** The last time at which the shard map had a quorum, or the start of the stop. */
  #quorumMs: number
  #lastChange = { epoch: -1, atMs: 0 }

  /** @param reply resolved when the node can stop; with false if the others cannot take over */
  constructor(
    reply: Deferred<boolean>,
    peers: Peers,
    editor: MapEditor,
    clock: Clock,
    { disk, replicate }: Pick<HostOptions, 'disk' | 'replicate'>,
    node: Stopping,
  ) {
    this.#reply = reply
    this.#peers = peers
    this.#editor = editor
    this.#clock = clock
    this.#startMs = clock.now()
    this.#quorumMs = this.#startMs
    this.#hasDisk = disk !== null
    this.#canDemote = replicate.canDemote === true
    this.#node = node
  }

  /**
   * Takes the next step of the stop. The host calls it on each tick.
   *
   * @param state the map is null if this node has no replicas. The first host is this node
   */
  step(state: () => { readonly map: ShardMap | null; readonly hosts: readonly HostView[] }): void {
    const decide = (): void => {
      const { map, hosts } = state()
      if (map === null || this.#isDone(map, hosts)) this.#reply.resolve(true)
      else if (this.#isStuck(map, hosts)) this.#reply.resolve(false)
    }
    decide()
    if (this.#isAsking) return
    this.#isAsking = true
    void this.#peers.refresh(state().hosts[0]!.version).then((answered) => {
      this.#answered = answered
      this.#isAsking = false
      decide()
    })
  }

  #isStuck({ control, shards, epoch }: ShardMap, hosts: readonly HostView[]): boolean {
    const isOnline = (node: string): boolean =>
      hosts.some((host) => host.node === node && host.isConnected && host.isReachable)
    const nowMs = this.#clock.now()
    if (!hasTooFew(control, undefined, isOnline)) this.#quorumMs = nowMs
    // The map does not change during a copy, and a node without a disk takes its data with it.
    const isCopying =
      !this.#hasDisk && shards.some(({ copies }) => copies.some(({ node, isJoining }) => isJoining && isOnline(node)))
    if (epoch !== this.#lastChange.epoch || isCopying) this.#lastChange = { epoch, atMs: nowMs }
    return nowMs - this.#quorumMs >= MIN_MS || nowMs - this.#lastChange.atMs >= STUCK_MS
  }

  #isDone(map: ShardMap, [own, ...peers]: readonly HostView[]): boolean {
    const { node } = own!
    if (this.#awaitsHost(map, [own!, ...peers])) return false
    if (!peers.some((peer) => mayTakeOver(peer) && !map.draining.includes(peer.node))) return true
    if (!map.relieved?.includes(node) && !map.draining.includes(node) && this.#node.isReplaced([own!, ...peers])) {
      this.#editor.propose('relieve', (latest) => withRelieved(latest, node))
      return false
    }
    if (!this.#hasDisk) {
      if (!map.draining.includes(node)) this.#editor.propose('drain', (latest) => withStopped(latest, node))
      return false
    }
    if (this.#answered === null) return false
    const survivors = new Survivors(map, [own!, ...peers], this.#answered, this.#canDemote)
    const isLate = this.#clock.now() - this.#startMs >= DEMOTE_MS
    if (!groupsOf(map).some((group) => survivors.needsCopy(group)))
      return this.#yieldVotes(map, survivors, isLate) && this.#node.stepDown(map, survivors.answering, isLate)
    this.#handOver(map, survivors, isLate)
    return false
  }

  #awaitsHost({ names = [] }: ShardMap, hosts: readonly HostView[]): boolean {
    const isReopening = ({ uid, name, state, reachable }: Member): boolean =>
      state === 'up' && reachable && names.some(([, one]) => one === name) && hosts.every((host) => host.uid !== uid)
    const nowMs = this.#clock.now()
    this.#reopeningMs = this.#node.members().some(isReopening) ? (this.#reopeningMs ?? nowMs) : null
    return this.#reopeningMs !== null && nowMs - this.#reopeningMs < REOPEN_MS
  }

  #handOver(map: ShardMap, survivors: Survivors, isLate: boolean): void {
    const { own, heirs, answering, running } = survivors
    const mayLeave = (group: Group): boolean =>
      survivors.needsCopy(group) && hasReplacement(group, survivors.answeringFor(group))
    const mayDemote = (group: Group): boolean =>
      this.#canDemote && isLate && group.number > 0 && survivors.needsCopy(group) && isMissed(group, own, running)
    const shrunk = <G extends Group>(group: G): G => (mayDemote(group) ? demoted(group, own, heirs, answering) : group)
    const handedOver = (old: ShardMap): ShardMap => withGroups(withLeaving(old, own, mayLeave), shrunk)
    if (handedOver(map) !== map) this.#editor.propose('hand-over', handedOver)
  }

  /** @returns whether no group needs the vote of this node any more */
  #yieldVotes(map: ShardMap, survivors: Survivors, isLate: boolean): boolean {
    const { own, heirs, running } = survivors
    const mustYield = (group: Group): boolean => survivors.canYield(group) && isVoteMissed(group, own, running, heirs)
    const yielded = (old: ShardMap): ShardMap =>
      withGroups(old, (group) => (mustYield(group) ? withVotesOf(group, running) : group))
    if (isLate && yielded(map) !== map) this.#editor.propose('yield', yielded)
    // All groups are asked together.
    const waiting = groupsOf(map).filter(
      (group) => mustYield(group) || (survivors.canYield(group) && this.#awaitsDemotion(map, group, own)),
    )
    return waiting.length === 0
  }

  /** The map only requests a demotion, so the group itself has to confirm it. */
  #awaitsDemotion(map: ShardMap, { number, copies }: Group, node: string): boolean {
    const own = copies.find((replica) => replica.node === node && replica.isDemoted)
    if (own === undefined || this.#demotions.get(number) === 'confirmed') return false
    if (this.#demotions.has(number)) return true
    this.#demotions.set(number, 'asked')
    void this.#node.hasNoVote(map, number, own.id).then((isConfirmed) => {
      if (isConfirmed) this.#demotions.set(number, 'confirmed')
      else this.#demotions.delete(number)
    })
    return true
  }
}

/** The other nodes, as a stopping node with a disk sees them. */
class Survivors {
  readonly own: string
  /** The nodes that may take replicas. One that is slow to answer or to start is among them, but does not count for a quorum. */
  readonly heirs: readonly string[]
  /** The heirs that are known to run. */
  readonly answering: readonly string[]
  /** The same with the draining nodes, which take no replica, but still vote. */
  readonly running: readonly string[]
  /** Includes the nodes that are stopping. */
  readonly #online: readonly string[]
  readonly #successors: ReadonlyMap<string, string>
  /** See `Replication`. */
  readonly #canDemote: boolean

  /** @param hosts this node first */
  constructor(map: ShardMap, hosts: readonly HostView[], answered: ReadonlySet<string>, canDemote: boolean) {
    const idsOf = (some: readonly HostView[]): readonly string[] => some.map(({ node }) => node)
    const connected = hosts.filter(({ isConnected }) => isConnected)
    const peers = hosts.slice(1)
    const staying = peers.filter((peer) => mayTakeOver(peer) && !map.draining.includes(peer.node))
    const runs = ({ node, isAvailable }: HostView): boolean => isAvailable && answered.has(node)
    this.own = hosts[0]!.node
    this.heirs = idsOf(staying.filter(({ isConnected }) => isConnected))
    this.answering = idsOf(staying.filter(runs))
    this.running = idsOf(peers.filter(runs))
    this.#online = idsOf(connected.filter(({ isReachable }) => isReachable))
    this.#successors = successorsOf(map, connected)
    this.#canDemote = canDemote
  }

  answeringFor({ copies }: Group): readonly string[] {
    return withoutSuccessors(this.answering, copies, this.#successors)
  }

  /** Whether a group can leave its votes to fewer replicas until the others are back. */
  canYield(group: Group): boolean {
    const hasQuorum = !hasTooFew(group, undefined, (node) => this.#online.includes(node))
    return hasQuorum && (this.#canDemote || group.number === 0)
  }

  /** Whether a group would lose its quorum without this node, and a further replica on an heir would help. */
  needsCopy(group: Group): boolean {
    if (!isMissed(group, this.own, this.answeringFor(group))) return false
    const heirs = withoutSuccessors(this.heirs, group.copies, this.#successors)
    const voting = group.copies.filter(({ isJoining }) => !isJoining)
    const spares = heirs.filter((heir) => voting.every(({ node }) => node !== heir))
    const hasNoReplica = spares.length === heirs.length
    return spares.length > 0 && (2 * heirs.length > voting.length || (hasNoReplica && this.canYield(group)))
  }
}

function mayTakeOver({ isAvailable, isArriving, isStopping, isReachable }: HostView): boolean {
  return isReachable && (isAvailable || (isArriving && !isStopping))
}

/** Whether a group would lose its quorum without a node. The map does not show whether its demoted replicas still vote. */
function isMissed({ copies }: Group, node: string, others: readonly string[]): boolean {
  const isMissedAmong = (voting: readonly Replica[]): boolean => {
    const left = voting.filter((replica) => others.includes(replica.node)).length
    return 2 * left <= voting.length && voting.some((replica) => replica.node === node)
  }
  return isMissedAmong(copies.filter(({ isJoining }) => !isJoining)) || isMissedAmong(copies.filter(isVoter))
}

/** Whether a group needs the vote of a node, and has a replica on the `heirs` that has a vote or will get one. */
function isVoteMissed({ copies }: Group, own: string, running: readonly string[], heirs: readonly string[]): boolean {
  const voters = copies.filter(isVoter)
  const left = voters.filter(({ node }) => running.includes(node)).length
  const hasHeir = copies.some(({ node, isLeaving }) => heirs.includes(node) && !isLeaving)
  return hasHeir && 2 * left <= voters.length && voters.some(({ node }) => node === own)
}

/** Demotes the voters on all other nodes. @returns the same group if no voter would remain */
function withVotesOf<G extends Group>(group: G, nodes: readonly string[]): G {
  const { copies } = group
  if (!copies.some((replica) => isVoter(replica) && !replica.isLeaving && nodes.includes(replica.node))) return group
  const changed = (replica: Replica): Replica =>
    isVoter(replica) && !nodes.includes(replica.node) ? { ...replica, isDemoted: true } : replica
  return { ...group, copies: copies.map(changed) }
}

/** Whether a node is free to replace one more replica. A group must not shrink, or the loss of one disk could lose its data. */
function hasReplacement({ copies }: Group, others: readonly string[]): boolean {
  const free = others.filter((other) => copies.every(({ node }) => node !== other)).length
  const leaving = copies.filter(({ isLeaving }) => isLeaving).length
  const joining = copies.filter(({ isJoining }) => isJoining).length
  // More joining replicas than leaving ones only bring the group up to its size.
  return free > Math.max(0, leaving - joining)
}

/**
 * Leaves the votes of a shard that is being copied to the replicas on the `heirs`. Those of absent nodes are replaced immediately.
 *
 * @param answering the heirs that are known to run
 * @returns the same shard if no voter would remain, or one that may not run
 */
function demoted<G extends Group>(shard: G, own: string, heirs: readonly string[], answering: readonly string[]): G {
  const voters = shard.copies.filter(isVoter)
  const remaining = voters.filter(({ node }) => heirs.includes(node))
  const isSafe = remaining.length > 0 && remaining.every(({ node }) => answering.includes(node))
  if (!isSafe || remaining.length === voters.length || !shard.copies.some(({ isJoining }) => isJoining)) return shard
  const changed = (replica: Replica): Replica => {
    if (!voters.includes(replica) || remaining.includes(replica)) return replica
    return { ...(replica.node === own ? replica : leaving(replica)), isDemoted: true }
  }
  return { ...shard, copies: shard.copies.map(changed) }
}

/** @returns the same map if `change` returns each group as it is */
function withGroups(map: ShardMap, change: <G extends Group>(group: G) => G): ShardMap {
  const control = change(map.control)
  const shards = map.shards.map(change)
  const isSame = control === map.control && shards.every((shard, i) => shard === map.shards[i])
  return isSame ? map : { ...map, control, shards }
}

/** A stop is not a removal: the node counts as missing until another node takes its place. */
function withStopped(map: ShardMap, node: string): ShardMap {
  const drained = withDraining(map, node, true)
  return { ...drained, unreplaced: [...(drained.unreplaced ?? []), node] }
}
