import type { Deferred } from '@troupe/core'
import { type Group, groupsOf, type ShardMap, withDraining, withLeaving } from '../../shards/shard-map.ts'
import type { MapEditor } from '../control/control-group.ts'
import { type HostView, successorsOf, withoutSuccessors } from '../control/hosts.ts'
import type { Peers } from './peers.ts'

/** See `Replicas.stepDown`. */
type StepDown = (map: ShardMap, staying: readonly string[]) => boolean

/**
 * The graceful stop of a node. Its replicas first move to other nodes: all in-memory replicas, and those on disk without which a
 * group would have no quorum until this node is back.
 *
 * A node announces its stop before it asks the others about theirs. So if two nodes stop together, at least one sees the other.
 */
export class Shutdown {
  readonly #reply: Deferred<void>
  readonly #peers: Peers
  readonly #editor: MapEditor
  readonly #hasDisk: boolean
  readonly #stepDown: StepDown
  /** The nodes that answered the latest poll; null until the first poll has finished. */
  #answered: ReadonlySet<string> | null = null
  #isAsking = false

  /** @param reply resolved when the node can stop */
  constructor(reply: Deferred<void>, peers: Peers, editor: MapEditor, hasDisk: boolean, stepDown: StepDown) {
    this.#reply = reply
    this.#peers = peers
    this.#editor = editor
    this.#hasDisk = hasDisk
    this.#stepDown = stepDown
  }

  /**
   * Takes the next step of the stop. The host calls it on each tick.
   *
   * @param state the map is null if this node has no replicas. The first host is this node
   */
  step(state: () => { readonly map: ShardMap | null; readonly hosts: readonly HostView[] }): void {
    const decide = (): void => {
      const { map, hosts } = state()
      if (map === null || this.#isDone(map, hosts)) this.#reply.resolve()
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

  #isDone(map: ShardMap, [own, ...peers]: readonly HostView[]): boolean {
    const { node } = own!
    const staying = peers
      .filter(({ node, isAvailable, isReachable }) => isAvailable && isReachable && !map.draining.includes(node))
      .map(({ node }) => node)
    if (staying.length === 0) return true
    if (!this.#hasDisk) {
      if (!map.draining.includes(node)) this.#editor.propose('drain', (latest) => withStopped(latest, node))
      return false
    }
    if (this.#answered === null) return false
    const others = staying.filter((other) => this.#answered!.has(other))
    const successors = successorsOf(map, [own!, ...peers.filter(({ isConnected }) => isConnected)])
    const othersFor = ({ copies }: Group): readonly string[] => withoutSuccessors(others, copies, successors)
    const isNeeded = (group: Group): boolean => isMissed(group, node, othersFor(group))
    if (!groupsOf(map).some(isNeeded)) return this.#stepDown(map, others)
    const mayLeave = (group: Group): boolean => isNeeded(group) && hasReplacement(group, othersFor(group))
    if (withLeaving(map, node, mayLeave) !== map)
      this.#editor.propose('hand-over', (latest) => withLeaving(latest, node, mayLeave))
    return false
  }
}

/** Whether a group would lose its quorum without a node, although the other nodes could form one. */
function isMissed({ copies }: Group, node: string, others: readonly string[]): boolean {
  const voting = copies.filter(({ isJoining }) => !isJoining)
  const left = voting.filter((replica) => others.includes(replica.node)).length
  const isSpare = others.some((other) => voting.every((replica) => replica.node !== other))
  const canHaveQuorum = isSpare && 2 * others.length > voting.length
  return canHaveQuorum && 2 * left <= voting.length && voting.some((replica) => replica.node === node)
}

/** Whether a node is free to replace one more replica. A group must not shrink, or the loss of one disk could lose its data. */
function hasReplacement({ copies }: Group, others: readonly string[]): boolean {
  const free = others.filter((other) => copies.every(({ node }) => node !== other)).length
  return free > copies.filter(({ isLeaving }) => isLeaving).length - copies.filter(({ isJoining }) => isJoining).length
}

/** A stop is not a removal: the node counts as missing until another node takes its place. */
function withStopped(map: ShardMap, node: string): ShardMap {
  const drained = withDraining(map, node, true)
  return { ...drained, unreplaced: [...(drained.unreplaced ?? []), node] }
}
