import type { ActorSystem, Logger } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import { type Named, titleOf } from '../../rows/errors.ts'
import type { Digest } from '../../rows/operations.ts'
import { groupName, isMoving, type Replica, type Shard, type ShardMap, withLeaving } from '../../shards/shard-map.ts'
import { sleep } from '../../time/sleep.ts'
import type { Replication } from '../replication/replication.ts'
import { type ClusterView, changeMap } from './control-group.ts'

/** Reads the checksum of a round from the replica of a shard on a node; null if it has none yet. */
export type ReadDigest = (node: string, shard: number, round: string) => Promise<Digest | null>

/** The time from the start of a node to its first pass over all shards, and between two passes. */
const FIRST_MS = 60_000
const PASS_MS = 600_000
const PAGE_MS = 1_000
/** A follower that has not applied the operation after these delays is excluded from the comparison. */
const WAITS_MS = [0, 50, 200, 1_000] as const

/**
 * Compares the rows of all replicas, one page at a time, and rebuilds any replica that differs from the majority.
 *
 * Replicas scan their rows at 1 MiB a second. The first pass starts one minute after startup, and later passes are 10 minutes
 * apart.
 */
export class Checksums {
  readonly #system: ActorSystem
  readonly #options: Named & { readonly replicate: Replication }
  readonly #log: Logger
  /** Describes replicas that differ without a majority, by shard. */
  readonly #unresolved = new Map<number, string>()
  /** Infinite during a pass. */
  #dueMs: number
  #rounds = 0

  constructor(system: ActorSystem, options: Named & { readonly replicate: Replication }, log: Logger) {
    this.#system = system
    this.#options = options
    this.#log = log
    // Replicas that apply operations in different orders have nothing to compare.
    this.#dueMs = options.replicate.hasFixedShards === true ? Number.POSITIVE_INFINITY : system.clock.now() + FIRST_MS
  }

  /** Starts a pass over all shards if one is due and this node is the controller. @returns a difference that needs an operator */
  check(current: () => ClusterView | null, read: ReadDigest): string | null {
    const cluster = current()
    if (cluster?.control == null) return null
    if (this.#system.clock.now() >= this.#dueMs) void this.#pass(cluster.map, current, read)
    return cluster.map.shards.map(({ number }) => this.#unresolved.get(number)).find(Boolean) ?? null
  }

  async #pass({ shards }: ShardMap, current: () => ClusterView | null, read: ReadDigest): Promise<void> {
    const startMs = this.#system.clock.now()
    this.#dueMs = Number.POSITIVE_INFINITY
    for (const { number } of shards) {
      try {
        for (let start: string | null = ''; start !== null; await sleep(this.#system, PAGE_MS))
          start = await this.#compare(current(), number, start, read)
      } catch (error) {
        const what = `cannot compare the replicas of shard ${number} of ${titleOf(this.#options)}`
        logRetry(this.#system, error, {
          what,
          isExpected: true,
          maxDelayMs: PASS_MS + this.#system.clock.now() - startMs,
        })
      }
    }
    this.#dueMs = this.#system.clock.now() + (this.#unresolved.size > 0 ? FIRST_MS : PASS_MS)
  }

  /** @returns the first key of the next page; null when the shard is done for this pass */
  async #compare(cluster: ClusterView | null, number: number, start: string, read: ReadDigest): Promise<string | null> {
    const shard = cluster?.map.shards.find((one) => one.number === number)
    if (cluster?.control == null || shard === undefined) return null
    const { map, hosts, control } = cluster
    const isAsked = ({ node }: Replica): boolean =>
      hosts.some((host) => host.node === node && host.standing === 'admitted' && host.isConnected)
    const replicas = shard.copies.filter(isAsked)
    if (shard.copies.length < 2) this.#unresolved.delete(number)
    if (replicas.length < 2 || isMoving(shard)) return null
    const digests = await this.#digests(map, shard, replicas, start, read)
    const votes = (digest: Digest): number => [...digests.values()].filter((other) => areEqual(digest, other)).length
    const [common] = [...digests.values()].sort((a, b) => votes(b) - votes(a))
    if (common === undefined) return null
    const odd = [...digests].filter(([, digest]) => !areEqual(digest, common)).map(([replica]) => replica)
    if (odd.length === 0) {
      if (common.next === null) this.#unresolved.delete(number)
      return common.next
    }
    const { name, replicate } = this.#options
    const on = (some: Iterable<Replica>): string =>
      `of shard ${number} of ${titleOf(this.#options)} on ` +
      `${[...some].map(({ node }) => new Map(map.names).get(node) ?? node).join(', ')}`
    if (2 * votes(common) <= shard.copies.length) {
      const advice = 'compare their folders with "troupe export", and remove the node with the wrong data'
      this.#unresolved.set(number, `the replicas ${on(digests.keys())} differ, and no majority agrees; ${advice}`)
      return null
    }
    // The difference remains a problem if the rebuild cannot be started.
    this.#unresolved.set(number, `the replica ${on(odd)} differs from the others`)
    // A new replica gets its rows from the leader, so the leader must be intact.
    const intact = [...digests.keys()].find((replica) => !odd.includes(replica))!
    await replicate.lead?.(this.#system, groupName(name, map, number), intact.id)
    for (const { node } of odd)
      await changeMap(control, (latest) => withLeaving(latest, node, (group) => group.number === number))
    this.#unresolved.delete(number)
    this.#log.error(
      `the replica ${on(odd)} differs from the others and is being rebuilt; check the disk and memory of that node`,
    )
    return null
  }

  async #digests(
    map: ShardMap,
    { number }: Shard,
    replicas: readonly Replica[],
    start: string,
    read: ReadDigest,
  ): Promise<ReadonlyMap<Replica, Digest>> {
    const system = this.#system
    const { name, replicate } = this.#options
    const round = `${system.uid}.${++this.#rounds}`
    const digests = new Map<Replica, Digest>()
    const ask = async (replica: Replica): Promise<void> => {
      const digest = digests.has(replica) ? null : await read(replica.node, number, round)
      if (digest !== null) digests.set(replica, digest)
    }
    await Promise.all(replicas.map(ask))
    const client = system.spawn(neverRefused(replicate.client(groupName(name, map, number))))
    try {
      // A write without changes marks the place in the log.
      await client.ask('write', { kind: 'write', batches: [], nowMs: 0, digest: { round, start } })
    } finally {
      await system.stop(client)
    }
    for (const waitMs of WAITS_MS) {
      if (digests.size === replicas.length) break
      await sleep(this.#system, waitMs)
      await Promise.all(replicas.map(ask))
    }
    return digests
  }
}

function areEqual(a: Digest, b: Digest): boolean {
  return a.checksum === b.checksum && a.next === b.next
}
