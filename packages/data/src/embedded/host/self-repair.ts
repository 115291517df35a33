import { logRetry } from '@troupe/core/internal/operations'
import { RaftStorageDamagedError } from '@troupe/strategies/internal'
import { type CorruptFolderError, titleOf } from '../../rows/errors.ts'
import { type Group, groupName, groupsOf, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import { CONTROL } from '../control/control-group.ts'
import { successorsOf } from '../control/hosts.ts'
import { isUnreadable } from '../folder/watched-disk.ts'
import type { HostNode } from './host-node.ts'

const CHECK_MS = 1_000
/** For this time, a node that has met no other one may still found a cluster alone, and promises no rebuild. */
const ALONE_MS = 10_000

/**
 * Sets the corrupt files of a keyspace aside, so that this node joins it again as an empty one. That is safe once every group works without
 * this node, because its other replicas then have all that was acknowledged.
 */
export class SelfRepair {
  readonly #node: HostNode
  readonly #corruption: CorruptFolderError
  readonly #startedMs: number

  constructor(node: HostNode, damage: CorruptFolderError) {
    this.#node = node
    this.#corruption = damage
    this.#startedMs = node.ctx.clock.now()
  }

  /** @returns true when the files are discarded, and false if they must be kept */
  async run(): Promise<boolean> {
    const { ctx, identity } = this.#node
    for (; identity.refusal === null; await ctx.sleep(CHECK_MS)) {
      const outcome = await this.#attempt().catch((error: unknown) => {
        logRetry(ctx, error, { what: 'cannot check or discard the corrupt files of this node' })
        return 'waiting'
      })
      // An unreadable file may work again, so the caller tries it between two attempts.
      if (outcome !== 'waiting' || isUnreadable(this.#corruption)) return outcome === 'discarded'
    }
    return false
  }

  async #attempt(): Promise<'discarded' | 'kept' | 'waiting'> {
    const { ctx, system, options, identity, map, problems } = this.#node
    // With a handover, a replica may have acknowledged writes that no other one has.
    if (system.members.length === 0 || options.replicate.handOver !== undefined) return 'kept'
    const stored = await identity.inspect()
    const latest = map.hasShards ? map.latest : null
    const known = latest ?? stored
    if (known === null && system.members.length === 1) {
      if (system.members[0]!.state !== 'joining') return 'kept'
      if (ctx.clock.now() - this.#startedMs < ALONE_MS) return 'waiting'
    }
    if (known !== null && !this.#hasEnoughPeers(known)) return 'kept'
    if (latest !== null && !(await this.#isOwn(latest, stored))) return 'kept'
    if (!isUnreadable(this.#corruption))
      problems.report(
        `${this.#corruption.what}; this node will rebuild its replicas when the other nodes have a quorum without it`,
      )
    if (latest === null || !(await this.#worksWithoutThisNode(latest)) || identity.refusal !== null) return 'waiting'
    await identity.discard(this.#corruption.what)
    ctx.log.error(
      `this node has discarded its corrupt files of ${titleOf(options)}, keeps them as aside-N.*, and rebuilds its replicas; check the disk`,
    )
    return 'discarded'
  }

  /** Whether the folder belongs to the keyspace of the cluster. @param stored null if the record is corrupt */
  async #isOwn(latest: ShardMap, stored: ShardMap | null): Promise<boolean> {
    if (stored !== null) return stored.id === latest.id
    const { identity, replicas } = this.#node
    if (await identity.section!.mentions(latest.id)) return true
    return replicas.files!.belongTo(latest).catch((error: unknown) => {
      if (error instanceof RaftStorageDamagedError) return false
      throw error
    })
  }

  #hasEnoughPeers(map: ShardMap): boolean {
    const { identity, system } = this.#node
    // A corrupt record has lost the id of this node, so only the name identifies its replicas.
    const formerIds = successorsOf(map, [{ node: identity.node, name: system.name, holdsCopies: true }])
    const isOnPeer = ({ node }: Replica): boolean => node !== identity.node && !formerIds.has(node)
    return groupsOf(map).every((group) => group.copies.filter(isOnPeer).length >= this.#neededOf(group))
  }

  /** Whether enough replicas of each group are current. No replica of this node runs, so none of them counts. */
  async #worksWithoutThisNode(map: ShardMap): Promise<boolean> {
    const { system, options } = this.#node
    for (const group of groupsOf(map)) {
      const strategy = group.number === 0 ? CONTROL : options.replicate
      const name = groupName(options.name, map, group.number)
      const answers = await Promise.all(group.copies.map(({ id }) => strategy.hasCaughtUp?.(system, name, id)))
      if (answers.filter((isCurrent) => isCurrent === true).length < this.#neededOf(group)) return false
    }
    return true
  }

  #neededOf({ number, copies }: Group): number {
    const majority = Math.floor(copies.filter(({ isJoining }) => !isJoining).length / 2) + 1
    return number === 0 ? majority : (this.#node.options.replicate.neededCopies ?? majority)
  }
}
