import { type ActorSystem, type Extension, extension, type Member } from '@troupe/core'
import type { ShardMap } from '../../shards/shard-map.ts'
import { creators } from './creators.ts'
import { type HostView, isMajority } from './hosts.ts'

/*
 * A rolling update that adds a keyspace continues only when the updated node is ready, but the bootstrap may need more nodes. So
 * such a node must become ready without the keyspace. A node of a new cluster must not, even if its peers are late with the
 * keyspace too. Signs that the cluster ran before this node distinguish the two cases.
 */

/** A member that has joined the keyspace introduces itself within this time. */
const INTRODUCTION_MS = 3_000
/** Without a sign of an update, an older member counts as not updated after this time. The first requests wait equally long. */
const START_MS = 60_000

interface Signs {
  isUpdate: boolean
}

/** Whether this node has seen a sign of an update. All its keyspaces share this state. */
const signs: Extension<Signs> = /* @__PURE__ */ extension<Signs>('rollout', () => ({ isUpdate: false }))

/** Finds the members that a rolling update has not yet given a keyspace. */
export class Rollout {
  /** The names of these members. */
  pending: readonly string[] = []
  /** Whether the bootstrap has had to wait for them. It stays true, so the node stays ready during the bootstrap. */
  isDeferred = false
  readonly #system: ActorSystem
  /** The time since which each member has lacked the keyspace, by uid. */
  #lackingMs = new Map<string, number>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** The `pending` members for the status: no update is expected to give the keyspace to a bystander. */
  get awaited(): readonly string[] {
    if (this.pending.length === 0) return []
    const names = new Set(this.#system.extension(creators).members.map(({ name }) => name))
    return this.pending.filter((name) => names.has(name))
  }

  /** Whether a member that lacks the keyspace is about to count as `pending`. */
  get isUndecided(): boolean {
    return this.#lackingMs.size > this.pending.length && this.#system.extension(signs).isUpdate
  }

  /** Call it with the first map of this run, from the disk or from another node. */
  firstMap({ shards }: ShardMap): void {
    if (shards.length > 0) this.#system.extension(signs).isUpdate = true
  }

  /**
   * @param hosts the nodes that have the keyspace, including this one
   * @param isHeldUp whether a member that lacks the keyspace has data of it, as after a rollback
   */
  observe(hosts: readonly HostView[], isBootstrapped: boolean, isHeldUp: boolean): void {
    const { members, uid, clock } = this.#system
    const self = members.find((member) => member.uid === uid)
    if (self?.state !== 'up') return
    const seen = this.#system.extension(signs)
    seen.isUpdate ||= members.some((member) => member.appVersion !== self.appVersion || isEarlierRun(member, self))

    const nowMs = clock.now()
    const up = members.filter(({ state, reachable }) => state === 'up' && reachable)
    const lacking = up.filter((member) => hosts.every((host) => host.uid !== member.uid))
    this.#lackingMs = new Map(lacking.map(({ uid }) => [uid, this.#lackingMs.get(uid) ?? nowMs]))
    const patienceMs = ({ upNumber }: Member): number => {
      if (seen.isUpdate) return INTRODUCTION_MS
      return upNumber < self.upNumber ? START_MS : Number.POSITIVE_INFINITY
    }
    const pending = lacking.filter((member) => nowMs - this.#lackingMs.get(member.uid)! >= patienceMs(member))
    this.pending = pending.map(({ name }) => name).sort()

    if (isBootstrapped || pending.length === 0) return
    const hasHolder = hosts.some(({ holdsCopies }) => holdsCopies)
    const voters = this.#system.extension(creators).members
    const expected = new Set(up.filter((member) => !pending.includes(member)).map(({ uid }) => uid))
    const updated = voters.filter(({ uid }) => expected.has(uid))
    this.isDeferred ||= isHeldUp || !hasHolder || !isMajority(updated.length, voters)
  }
}

function isEarlierRun(member: Member, self: Member): boolean {
  return member.uid !== self.uid && member.address === self.address
}
