import type { Clock } from '@troupe/core'
import { isVoter, type ShardMap } from '../../shards/shard-map.ts'
import type { HostView } from '../control/hosts.ts'

/** A restart of the only node with data, or a slow start of a cluster, ends sooner. */
const LOST_MS = 15_000

/** Notices when no running node has any data of a type. Only then may an operator delete a type that programs still open. */
export class Loss {
  readonly #clock: Clock
  #found: { readonly cause: string; readonly sinceMs: number } | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the data is missing, for however short a time. */
  get isSuspected(): boolean {
    return this.#found !== null
  }

  /** Says where the data was; null unless it has been missing for a while. */
  get cause(): string | null {
    return this.#found !== null && this.#clock.now() - this.#found.sinceMs >= LOST_MS ? this.#found.cause : null
  }

  /** Call it on each tick. @param isKnown see `Bootstrap.isKnown` */
  observe(map: ShardMap | null, hosts: readonly HostView[], isKnown: boolean): void {
    const cause = causeOf(
      map,
      hosts.filter(({ isConnected }) => isConnected),
      isKnown,
    )
    this.#found = cause === null ? null : { cause, sinceMs: this.#found?.sinceMs ?? this.#clock.now() }
  }
}

function causeOf(map: ShardMap | null, running: readonly HostView[], isKnown: boolean): string | null {
  // Such a node may have the data in its folder.
  const isUndecided = ({ standing, keyspace, elsewhere }: HostView): boolean =>
    standing !== 'admitted' || elsewhere !== null || (keyspace !== null && keyspace !== map?.id)
  const groups = map === null ? [] : map.shards.length === 0 ? [map.control] : map.shards
  const runs = (node: string): boolean => running.some((host) => host.node === node)
  const hasReplica = groups.some(({ copies }) => copies.some((replica) => !replica.isJoining && runs(replica.node)))
  // A map without shards is a new proposal, or it belongs to nodes that may have created the shards.
  const isStale = isKnown && map?.shards.length === 0 && running.every(({ keyspace }) => keyspace === null)
  if ((hasReplica && !isStale) || running.some(isUndecided)) return null
  if (map === null && !isKnown) return null
  const names = new Map(map?.names)
  const holders = new Set(
    groups.flatMap(({ copies }) => copies.filter(isVoter).flatMap(({ node }) => names.get(node) ?? [])),
  )
  return holders.size === 0
    ? 'the nodes that stored it are offline, have lost it, or cannot run it'
    : `it was on ${[...holders].sort().join(', ')}`
}
