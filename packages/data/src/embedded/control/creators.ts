import { type ActorSystem, type Extension, extension, type Member } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { WorkerWitness } from '../folder/witness.ts'
import { liveMembers } from './hosts.ts'

/*
 * Only members that may hold data take part in the creation of a keyspace. A program opens its store after its node has joined, so a
 * member without a store gets some time for that.
 */

/** The time for a seed, from when this node first sees it. Seeds are usually the nodes with data. */
export const SEED_WAIT_MS = 12_000
/** The time for all other members together, from when this node is up. So members that come and go cannot prolong it. */
const OTHERS_WAIT_MS = 3_000

/** Tells the members that create keyspaces from those that only use them, or do not. */
export class Creators {
  readonly #system: ActorSystem
  /** The time at which each member was first seen while this node was up, by uid. */
  #seenMs = new Map<string, number>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** The uids of the members that have opened no store in time, and of those that have one only as workers. */
  bystanders(): { readonly plain: ReadonlySet<string>; readonly workers: ReadonlySet<string> } {
    const { members, uid: own, clock } = this.#system
    const plain = new Set<string>()
    const workers = new Set<string>()
    const census = networkOf(this.#system).census()
    const nowMs = clock.now()
    if (census === null) return { plain, workers }
    this.#seenMs = new Map(members.map(({ uid }) => [uid, this.#seenMs.get(uid) ?? nowMs]))
    // Bystanders may fill `minMembers`, but must not stand in for absent nodes with data.
    if (census.missesMostSeeds) return { plain, workers }
    const declared = new Set(this.#system.findAll(WorkerWitness).map(nodeOf))
    for (const { uid } of members.filter(isHeardFrom)) {
      if (declared.has(uid) && census.workers.has(uid)) workers.add(uid)
      const isLate = census.seeds.has(uid)
        ? nowMs - this.#seenMs.get(uid)! >= SEED_WAIT_MS
        : nowMs - this.#seenMs.get(own)! >= OTHERS_WAIT_MS
      if (isLate && census.plain.has(uid)) plain.add(uid)
    }
    return { plain, workers }
  }

  /** The live members whose majority creates a keyspace. */
  get members(): readonly Member[] {
    const { plain, workers } = this.bystanders()
    return liveMembers(this.#system.members).filter(({ uid }) => !plain.has(uid) && !workers.has(uid))
  }
}

/** A member on the other side of a partition may have opened a store there. */
function isHeardFrom(member: Member): boolean {
  return member.state === 'down' || (member.reachable && !member.suspected)
}

export const creators: Extension<Creators> = /* @__PURE__ */ extension('creators', (system) => new Creators(system))
