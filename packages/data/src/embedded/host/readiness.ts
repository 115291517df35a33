import type { ActorSystem } from '@troupe/core'
import { type Group, groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import { type HostView, liveMembers, successorsOf } from '../control/hosts.ts'
import { hasTooFew } from '../control/status.ts'
import { nodeWitness } from '../folder/witness.ts'
import { controlReplicas } from '../placement/rules/replicas.ts'

/** A member that has the keyspace introduces itself within this time. */
const INTRODUCTION_MS = 3_000
/** A platform starts the next node as soon as it has decided to stop an old one. That one gets its signal within this time. */
export const SURGE_MS = 15_000
/** The program may never open a type, so the wait for one that it has not opened ends. */
export const OPEN_MS = 60_000

/**
 * Decides when a started node can cover for another one, so that a rolling update may continue. The node then stays ready, whatever
 * happens to other nodes.
 *
 * A group without a quorum blocks no node: its replicas cannot catch up, and their peers may start only once this node is ready. But
 * an empty node with a new name waits for a quorum of the shard map, because it can neither serve nor cover for any node until then.
 */
export class Readiness {
  readonly #system: ActorSystem
  readonly #hasDisk: boolean
  readonly #neededCopies: number | undefined
  #caughtUpMs: number | null = null
  #replaces: readonly string[] = []
  /** The time since which this node has been up in its cluster; null until then. */
  #upMs: number | null = null

  /** @param neededCopies see `Replication` */
  constructor(system: ActorSystem, hasDisk: boolean, neededCopies: number | undefined) {
    this.#neededCopies = neededCopies
    this.#system = system
    this.#hasDisk = hasDisk
  }

  get hasCaughtUp(): boolean {
    return this.#caughtUpMs !== null
  }

  /** The time at which this node has caught up; null until then. */
  get caughtUpMs(): number | null {
    return this.#caughtUpMs
  }

  /** See `HostFacts`. */
  get replaces(): readonly string[] {
    return this.#replaces
  }

  /**
   * @param hosts this node first
   * @param hasMetAll whether they include all connected hosts
   * @param wasEmpty whether this node has started without a stored map
   * @returns the reason why the node is not ready; null if it is
   */
  waiting(map: ShardMap, hosts: readonly HostView[], hasMetAll: boolean, wasEmpty: boolean): string | null {
    if (this.hasCaughtUp) return null
    const { members, uid, clock } = this.#system
    if (members.every((member) => member.uid !== uid || member.state !== 'joining')) this.#upMs ??= clock.now()
    const hasWaited = hasMetAll && clock.now() - (this.#upMs ?? Number.POSITIVE_INFINITY) >= INTRODUCTION_MS
    const isPresent = (node: string): boolean =>
      hosts.some(
        (host) => host.node === node && host.isConnected && host.isStalled !== true && host.standing !== 'refused',
      )
    const successors = successorsOf(
      map,
      hosts.filter(({ isConnected }) => isConnected),
    )
    const isEmptied = this.#hasDisk && [...successors.values()].includes(hosts[0]!.node)
    const isNew = wasEmpty || isEmptied
    // A leader's report follows the replica by up to a poll, and the status counts that replica as missing until then.
    const reported = new Set(hosts.flatMap(({ node, lagging }) => (isPresent(node) ? lagging.map(([, id]) => id) : [])))
    const isReported = ({ copies }: Group): boolean =>
      copies.some(({ node, id, isLeaving }) => node === hosts[0]!.node && isLeaving !== true && reported.has(id))
    const vacanciesOf = (group: Group): readonly string[] => (isNew ? vacancies(map, group, hosts) : [])
    const lacking = groupsOf(map).filter(
      (group) =>
        isReported(group) || vacanciesOf(group).length > 0 || this.#lacksReplica(map, group, hosts[0]!, isPresent),
    )
    const knowsAll = hasWaited || liveMembers(members).every((member) => hosts.some(({ uid }) => uid === member.uid))
    const isEarly = isNew && clock.now() - (this.#upMs ?? clock.now()) < SURGE_MS && isSurging(map, hosts)
    const isStranger = wasEmpty && !isEmptied && this.#hasDisk && hosts[0]!.holdsCopies
    const isStranded = isStranger && this.#awaitsQuorum(hosts[0]!) && hasTooFew(map.control, undefined, isPresent)
    if (lacking.length === 0 && knowsAll && !isEarly && !isStranded) this.#caughtUpMs = clock.now()
    const lacksQuorum = (group: Group): boolean =>
      hasWaited && hasTooFew(group, group === map.control ? undefined : this.#neededCopies, isPresent)
    // New replicas, and the leaders of some strategies, depend on the control group.
    const awaited = lacksQuorum(map.control) ? [] : lacking.filter((group) => !lacksQuorum(group))
    this.#replaces = [...new Set(awaited.flatMap(vacanciesOf))]
    if (this.#replaces.length > 0) {
      const names = new Map(map.names)
      return `the replicas of ${this.#replaces.map((node) => names.get(node) ?? node).join(', ')} are being rebuilt`
    }
    const count = awaited.length
    if (count > 0)
      return `${count} ${count === 1 ? 'replica on this node is' : 'replicas on this node are'} catching up`
    if (!knowsAll) return 'this node has not heard from all members yet'
    if (isStranded) return 'this node has no data yet, and the shard map has no quorum; start the nodes that have it'
    return isEarly ? 'another new node has no data yet, so an old one may be about to stop' : null
  }

  /** A known node may lack the files of a type, and so may one that has never opened any. Neither must block a cold start. */
  #awaitsQuorum({ isKept }: HostView): boolean {
    if (this.#system.extension(nodeWitness).hadData) return false
    return !isKept || this.#upMs === null || this.#system.clock.now() - this.#upMs < OPEN_MS
  }

  /** Whether a group waits for a replica on this node: a restarted or demoted one, or a new one that it needs to be complete. */
  #lacksReplica(map: ShardMap, group: Group, own: HostView, isPresent: (node: string) => boolean): boolean {
    const mine = group.copies.find(({ node }) => node === own.node)
    // The remaining voters must not stop before the copy is complete, although this node is back.
    if (mine?.isDemoted === true) return true
    if (mine !== undefined && mine.isJoining !== true)
      return mine.isLeaving !== true && own.behind?.includes(group.number) === true
    if (!own.isAvailable || map.draining.includes(own.node)) return false
    // A replica on a disk is kept while its node is offline, and the group may be unable to change meanwhile.
    const away = group.copies.filter(({ node }) => !isPresent(node))
    if (this.#hasDisk && away.some(({ isLeaving }) => isLeaving !== true)) return false
    const others = group.copies.filter(({ node }) => node !== own.node && isPresent(node))
    const enough = mine === undefined ? others : others.filter(({ isJoining }) => isJoining !== true)
    return enough.length < (group === map.control ? controlReplicas(0) : map.terms.copies)
  }
}

/**
 * Whether another node beyond `copies` still lacks its data. The stop of an old node may then be under way, although no node shows it yet.
 *
 * @param hosts this node first
 */
function isSurging(map: ShardMap, [own, ...others]: readonly HostView[]): boolean {
  const running = others.filter(
    ({ node, isConnected, isAvailable }) => isConnected && isAvailable && !map.draining.includes(node),
  )
  if (!own!.holdsCopies || running.length <= map.terms.copies) return false
  const joining = groupsOf(map).flatMap(({ copies }) => copies.filter(({ isJoining }) => isJoining))
  return running.some(({ node }) => joining.some((replica) => replica.node === node))
}

/**
 * The absent nodes of a group, if a running node can take their place. A platform stops the next node as soon as a new one is ready, so
 * the new node waits for those replicas, wherever they are rebuilt.
 *
 * @param hosts this node first
 */
function vacancies({ draining }: ShardMap, { copies }: Group, hosts: readonly HostView[]): readonly string[] {
  const running = hosts.filter(({ isConnected, isAvailable }) => isConnected && isAvailable).map(({ node }) => node)
  const usable = running.filter((node) => !draining.includes(node))
  const isFree = (node: string): boolean => copies.every((replica) => replica.node !== node || replica.isJoining)
  if (!usable.includes(hosts[0]!.node) || !usable.some(isFree)) return []
  return copies.map(({ node }) => node).filter((node) => !running.includes(node))
}
