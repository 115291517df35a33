import type { ActorSystem, Logger } from '@troupe/core'
import type { Replication } from '../replication/replication.ts'
import type { Digest } from '../rows/digest.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import type { HostView } from './hosts.ts'
import { type Copy, groupName, type Shard, type ShardMap, withLeaving } from './shard-map.ts'

/** Reads the checksum of a round from the replica of a shard on a node; null if it has none yet. */
export type ReadDigest = (node: string, shard: number, round: string) => Promise<Digest | null>

/** The time from the start of a node to its first pass over all shards, and between two passes. */
const FIRST_MS = 20_000
const PASS_MS = 600_000
/** A follower that has not applied the operation after these waits is left out of the comparison. */
const WAITS_MS = [0, 50, 200, 1_000] as const

/** Compares the rows of all replicas, one page at a time, and has a replica rebuilt that differs from a majority. */
export class Checksums {
  /** Describes replicas that differ without a majority, until a pass finds none. */
  problem: string | null = null
  readonly #system: ActorSystem
  readonly #options: { readonly name: string; readonly replicate: Replication }
  readonly #log: Logger
  /** The next page: of the first shard with at least that number. */
  #next = { shard: 0, start: '' }
  #dueMs: number
  #rounds = 0
  #unresolved: string | null = null

  constructor(system: ActorSystem, options: { readonly name: string; readonly replicate: Replication }, log: Logger) {
    this.#system = system
    this.#options = options
    this.#log = log
    this.#dueMs = system.clock.now() + FIRST_MS
  }

  /** Compares the next page if a pass is due. Call it every second on the controller. */
  async step(control: ControlClient, map: ShardMap, hosts: readonly HostView[], read: ReadDigest): Promise<void> {
    const nowMs = this.#system.clock.now()
    // Replicas that apply operations in different orders have nothing to compare.
    if (nowMs < this.#dueMs || this.#options.replicate.hasFixedShards === true) return
    const shard = map.shards.toSorted((a, b) => a.number - b.number).find(({ number }) => number >= this.#next.shard)
    if (shard === undefined) {
      this.#next = { shard: 0, start: '' }
      this.#dueMs = nowMs + PASS_MS
      this.problem = this.#unresolved
      this.#unresolved = null
      return
    }
    const start = shard.number === this.#next.shard ? this.#next.start : ''
    this.#next = { shard: shard.number + 1, start: '' }
    // A host of the first release has no `standing`, and computes no checksums.
    const isAsked = ({ node }: Copy): boolean =>
      hosts.some((host) => host.node === node && host.standing === 'admitted' && host.isConnected)
    const replicas = shard.copies.filter(isAsked)
    if (replicas.length < 2 || shard.copies.some(({ isJoining, isLeaving }) => isJoining || isLeaving)) return
    const digests = await this.#digests(map, shard, replicas, start, read)
    const votes = (digest: Digest): number => [...digests.values()].filter((other) => areEqual(digest, other)).length
    const [common] = [...digests.values()].sort((a, b) => votes(b) - votes(a))
    if (common === undefined) return
    const odd = [...digests].filter(([, digest]) => !areEqual(digest, common)).map(([{ node }]) => node)
    const nameOf = (node: string): string => hosts.find((host) => host.node === node)?.name ?? node
    const what = `shard ${shard.number} of the keyspace "${this.#options.name}"`
    if (odd.length === 0) {
      if (common.next !== null) this.#next = { shard: shard.number, start: common.next }
    } else if (2 * votes(common) > shard.copies.length) {
      this.#log.error(
        `the replica of ${what} on ${odd.map(nameOf).join(', ')} differs from the others, and is rebuilt; check that machine's disk and memory`,
      )
      // A new replica gets its rows from the leader.
      const [intact] = [...digests.keys()].filter(({ node }) => !odd.includes(node))
      await this.#options.replicate.lead?.(this.#system, groupName(this.#options.name, map, shard.number), intact!.id)
      for (const node of odd)
        await changeMap(control, (latest) => withLeaving(latest, node, ({ number }) => number === shard.number))
    } else {
      const names = [...digests.keys()].map(({ node }) => nameOf(node)).join(', ')
      this.#unresolved = `the replicas of ${what} on ${names} differ, and no majority agrees; compare their folders with "troupe export", and drain the wrong node`
      this.problem = this.#unresolved
    }
  }

  async #digests(
    map: ShardMap,
    { number }: Shard,
    replicas: readonly Copy[],
    start: string,
    read: ReadDigest,
  ): Promise<ReadonlyMap<Copy, Digest>> {
    const system = this.#system
    const { name, replicate } = this.#options
    const round = `${system.uid}.${++this.#rounds}`
    const digests = new Map<Copy, Digest>()
    const ask = async (replica: Copy): Promise<void> => {
      const digest = digests.has(replica) ? null : await read(replica.node, number, round)
      if (digest !== null) digests.set(replica, digest)
    }
    await Promise.all(replicas.map(ask))
    const client = system.spawn(replicate.client(groupName(name, map, number)))
    try {
      // A write without changes, which replicas of the first release apply too.
      await client.ask('write', { kind: 'write', batches: [], nowMs: 0, digest: { round, start } })
    } finally {
      await system.stop(client)
    }
    for (const waitMs of WAITS_MS) {
      if (digests.size === replicas.length) break
      await new Promise<void>((resolve) => void system.after(waitMs, resolve))
      await Promise.all(replicas.map(ask))
    }
    return digests
  }
}

function areEqual(a: Digest, b: Digest): boolean {
  return a.checksum === b.checksum && a.next === b.next
}
