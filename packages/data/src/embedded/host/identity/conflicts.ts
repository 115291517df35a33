import type { ActorSystem } from '@troupe/core'
import { type HostView, isMajority, liveMembers } from '../../control/hosts.ts'

/*
 * A keyspace is identified by the id of its map. A node that finds a map in its folder uses it only when the cluster has the same
 * keyspace, or no other one:
 *
 * - While the cluster serves a keyspace, nodes with a different one are foreign, however many they are.
 * - When all nodes start together, the majority's keyspace is served. If there is a conflict and no majority, none is served.
 * - If two are served because their nodes met late, the one on fewer nodes yields, or the younger one in a tie.
 */

/** How long to wait for members that have not joined the keyspace. */
const JOIN_WAIT_MS = 2_000
/** How long to wait for a cluster to form, and for unresponsive disks. */
const ALONE_MS = 10_000

/** Decides whether this node may use the keyspace that it has. */
export class ConflictResolver {
  readonly #system: ActorSystem
  readonly #startedMs: number
  /** The time since which this node has been up and has seen the same conflicts; null before it is up. */
  #since: { readonly atMs: number; readonly conflicting: number } | null = null
  /** The conflicting hosts that this node has met while it was waiting, by id. One that stops still counts. */
  readonly #met = new Map<string, HostView>()

  constructor(system: ActorSystem) {
    this.#system = system
    this.#startedMs = system.clock.now()
  }

  /** @param hosts this node first, which has a keyspace */
  decide(hosts: readonly HostView[]): 'admitted' | 'waiting' | 'foreign' {
    const { members, clock, uid } = this.#system
    if (members.length === 0) return 'admitted'
    const own = hosts[0]!
    const allies = hosts.filter(({ keyspace }) => keyspace === own.keyspace)
    const conflicting = [...conflictingHosts(hosts), ...this.#stoppedConflicting(hosts)]
    const isUp = members.some((member) => member.uid === uid && member.state !== 'joining')
    if (isUp && this.#since?.conflicting !== conflicting.length)
      this.#since = { atMs: clock.now(), conflicting: conflicting.length }
    const hasWaited = this.#since !== null && clock.now() - this.#since.atMs >= JOIN_WAIT_MS
    const ours = allies.filter(isAdmitted)
    const theirs = conflicting.filter(isAdmitted)
    if (ours.length > theirs.length) return 'admitted'
    if (theirs.length > 0) {
      if (!hasWaited) return isAdmitted(own) ? 'admitted' : 'waiting'
      const oldest = members.find((member) => [...ours, ...theirs].some((host) => host.uid === member.uid))
      return ours.length === theirs.length && ours.some((host) => host.uid === oldest?.uid) ? 'admitted' : 'foreign'
    }
    if (isUp && isMajority(allies.length, members) && allies.length > conflicting.length) return 'admitted'
    if (conflicting.length > 0) return 'waiting'
    const hasHeard = hasWaited || (isUp && hosts.length >= liveMembers(members).length)
    const isDecided = hasHeard && hosts.every(({ standing }) => standing !== 'loading')
    return isDecided || clock.now() - this.#startedMs >= ALONE_MS ? 'admitted' : 'waiting'
  }

  #stoppedConflicting(hosts: readonly HostView[]): readonly HostView[] {
    if (isAdmitted(hosts[0]!)) return []
    for (const { node } of hosts) this.#met.delete(node)
    for (const other of this.#met.values()) if (!this.#stillCounts(other, hosts)) this.#met.delete(other.node)
    const stopped = [...this.#met.values()]
    for (const other of conflictingHosts(hosts)) this.#met.set(other.node, other)
    return stopped
  }

  /** A host that returns with this keyspace had a wrong folder. One that never served its own only delays the start. */
  #stillCounts(other: HostView, hosts: readonly HostView[]): boolean {
    const returned = hosts.find(({ name }) => name === other.name)
    if (isAdmitted(other)) return returned?.keyspace !== hosts[0]!.keyspace
    return returned === undefined && this.#system.clock.now() - this.#startedMs < ALONE_MS
  }
}

/** The hosts whose keyspace differs from the first host's, and that have not yielded. */
export function conflictingHosts([own, ...others]: readonly HostView[]): readonly HostView[] {
  return others.filter(
    ({ keyspace, standing }) => keyspace != null && keyspace !== own!.keyspace && standing !== 'refused',
  )
}

function isAdmitted({ standing }: HostView): boolean {
  return standing === 'admitted'
}
