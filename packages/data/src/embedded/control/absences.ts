import type { ActorSystem } from '@troupe/core'
import { nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import { type HostView, hasEnded, successorsOf } from './hosts.ts'
import { hasTooFew } from './status.ts'

/** Replaces `replaceAfterMs`, if it is shorter, once a new node waits to take the place of an absent one. */
const SUCCESSOR_MS = 10_000

/** Decides which absent nodes are lost. Every node keeps the times, so a change of the controller restarts none. */
export class Absences {
  readonly #system: ActorSystem
  readonly #replaceAfterMs: number
  /** By the id of the node. */
  readonly #sinceMs = new Map<string, number>()

  constructor(system: ActorSystem, replaceAfterMs: number) {
    this.#system = system
    this.#replaceAfterMs = replaceAfterMs
  }

  get isEmpty(): boolean {
    return this.#sinceMs.size === 0
  }

  observe(map: ShardMap, hosts: readonly HostView[]): void {
    const present = new Set(presentHosts(map, hosts).map(({ node }) => node))
    // A node that misses most of the others may be the one that is cut off. Their absence proves nothing then.
    const isCutOff = hasTooFew(map.control, undefined, (node) => hosts.some((host) => host.node === node))
    const absent = new Set(isCutOff ? [] : namedIn(map).filter((node) => !present.has(node)))
    for (const node of this.#sinceMs.keys()) if (!absent.has(node)) this.#sinceMs.delete(node)
    for (const node of absent) if (!this.#sinceMs.has(node)) this.#sinceMs.set(node, this.#system.clock.now())
  }

  /** The nodes whose replicas are to be rebuilt on other nodes. @param isUrgent whether requests wait for that */
  lost(map: ShardMap, hosts: readonly HostView[], isUrgent: boolean): readonly string[] {
    const { members, uid, clock } = this.#system
    if (!hosts.some(({ hasDisk }) => hasDisk)) {
      // A node that rejoins does not know all members yet.
      const isJoining = members.some((member) => member.uid === uid && member.state === 'joining')
      return isJoining ? [] : namedIn(map).filter((node) => hasEnded(node, this.#system))
    }
    if (isUrgent) return [...this.#sinceMs.keys()]
    const connected = hosts.filter(({ isConnected }) => isConnected)
    const emptied = successorsOf(map, connected).keys()
    const succeeded = new Set([...emptied, ...connected.flatMap(({ replaces }) => replaces)])
    const graceMs = (node: string): number =>
      succeeded.has(node) ? Math.min(this.#replaceAfterMs, SUCCESSOR_MS) : this.#replaceAfterMs
    return [...this.#sinceMs].filter(([node, sinceMs]) => clock.now() - sinceMs > graceMs(node)).map(([node]) => node)
  }
}

/** The hosts that may get replicas of this map. */
export function presentHosts(map: ShardMap, hosts: readonly HostView[]): HostView[] {
  return hosts.filter(({ isAvailable, version }) => isAvailable && version?.id === map.id)
}

function namedIn(map: ShardMap): readonly string[] {
  return [...new Set([...map.draining, ...nodesOf(map)])]
}
