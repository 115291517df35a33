import type { Clock, Deferred } from '@troupe/core'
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
    const staying = peers.filter((peer) => mayTakeOver(peer) && !map.draining.includes(peer.node))
    if (staying.length === 0) return true
    if (!map.relieved?.includes(node) && !map.draining.includes(node) && this.#node.isReplaced([own!, ...peers])) {
      this.#editor.propose('relieve', (latest) => withRelieved(latest, node))
      return false
    }
    if (!this.#hasDisk) {
      if (!map.draining.includes(node)) this.#editor.propose('drain', (latest) => withStopped(latest, node))
      return false
    }
    if (this.#answered === null) return false
    // A node that is slow to answer or to start may still take over, but does not count for a quorum.
    const heirs = staying.filter(({ isConnected }) => isConnected).map(({ node }) => node)
    const others = staying.filter((peer) => peer.isAvailable && this.#answered!.has(peer.node)).map(({ node }) => node)
    const successors = successorsOf(map, [own!, ...peers.filter(({ isConnected }) => isConnected)])
    const othersFor = ({ copies }: Group): readonly string[] => withoutSuccessors(others, copies, successors)
    const online = [node, ...peers.filter((peer) => peer.isConnected && peer.isReachable).map(({ node }) => node)]
    const hasQuorum = (group: Group): boolean => !hasTooFew(group, undefined, (one) => online.includes(one))
    const mayYield = peers.every(({ keepsDemotions, isConnected }) => keepsDemotions === true || !isConnected)
    const canYield = (group: Group): boolean => mayYield && (this.#canDemote || group.number === 0) && hasQuorum(group)
    const isNeeded = (group: Group): boolean =>
      isMissed(group, node, othersFor(group)) &&
      needsCopy(group, withoutSuccessors(heirs, group.copies, successors), canYield(group))
    const isLate = this.#clock.now() - this.#startMs >= DEMOTE_MS
    // A draining node takes no replica, but still votes.
    const running = peers.filter((peer) => peer.isAvailable && this.#answered!.has(peer.node)).map(({ node }) => node)
    if (!groupsOf(map).some(isNeeded)) {
      const mustYield = (group: Group): boolean => canYield(group) && isVoteMissed(group, node, running, heirs)
      const yielded = <G extends Group>(group: G): G => (mustYield(group) ? withVotesOf(group, running) : group)
      const changed = (old: ShardMap): ShardMap => withGroups(old, yielded)
      if (isLate && changed(map) !== map) this.#editor.propose('yield', changed)
      const waiting = groupsOf(map).filter(
        (group) => mustYield(group) || (canYield(group) && this.#awaitsDemotion(map, group, node)),
      )
      return waiting.length === 0 && this.#node.stepDown(map, others, isLate)
    }
    const mayLeave = (group: Group): boolean => isNeeded(group) && hasReplacement(group, othersFor(group))
    const mayDemote = this.#canDemote && isLate
    const shrunk = <G extends Group>(group: G): G =>
      mayDemote && group.number > 0 && isNeeded(group) && isMissed(group, node, running)
        ? demoted(group, node, heirs, others)
        : group
    const handedOver = (old: ShardMap): ShardMap => withGroups(withLeaving(old, node, mayLeave), shrunk)
    if (handedOver(map) !== map) this.#editor.propose('hand-over', handedOver)
    return false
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

/**
 * Whether moves could give these nodes a quorum of a group.
 *
 * @param canYield whether a single replica can become that quorum
 */
function needsCopy({ copies }: Group, nodes: readonly string[], canYield: boolean): boolean {
  const voting = copies.filter(({ isJoining }) => !isJoining)
  const isSpare = nodes.some((node) => voting.every((replica) => replica.node !== node))
  const hasNone = voting.every((replica) => !nodes.includes(replica.node))
  return isSpare && (2 * nodes.length > voting.length || (canYield && hasNone))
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
