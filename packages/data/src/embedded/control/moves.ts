import type { Logger } from '@troupe/core'
import { type Named, titleOf } from '../../rows/errors.ts'
import { type Group, groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import type { SlowMove } from '../../shards/status.ts'
import type { HostView } from './hosts.ts'

interface MoveProgress {
  readonly phase: SlowMove['phase']
  readonly sinceMs: number
  /** The names of its offline nodes. */
  offline: readonly string[]
  failure: string | null
  isLogged: boolean
}

const SLOW_MS = 10_000
/** A move with an error is logged after this time. */
const STUCK_MS = 30_000

/** Keeps the phase and the last error of each move, on the controller. */
export class Moves {
  readonly #keyspace: Named
  readonly #log: Logger
  /** By group number. */
  readonly #moves = new Map<number, MoveProgress>()

  constructor(keyspace: Named, log: Logger) {
    this.#keyspace = keyspace
    this.#log = log
  }

  /** @param map null on a node that is not the controller */
  observe(map: ShardMap | null, hosts: readonly HostView[], nowMs: number): void {
    const groups = map === null ? [] : groupsOf(map)
    for (const number of this.#moves.keys())
      if (groups.every((group) => group.number !== number)) this.#moves.delete(number)
    for (const group of groups) {
      const phase = phaseOf(map!, group)
      if (phase !== this.#moves.get(group.number)?.phase) this.#moves.delete(group.number)
      if (phase === null) continue
      const move = this.#moves.get(group.number) ?? {
        phase,
        sinceMs: nowMs,
        offline: [],
        failure: null,
        isLogged: false,
      }
      this.#moves.set(group.number, move)
      const names = new Map(map!.names)
      const isOnline = (node: string): boolean =>
        hosts.some((host) => host.node === node && host.isConnected && host.version !== null)
      move.offline = group.copies.filter(({ node }) => !isOnline(node)).map(({ node }) => names.get(node) ?? node)
      const error = errorOf(move)
      if (move.isLogged || error === null || nowMs - move.sinceMs < STUCK_MS) continue
      move.isLogged = true
      this.#log.warn(
        `a replica move in group ${group.number} of ${titleOf(this.#keyspace)} is stuck in phase "${phase}": ${error}`,
      )
    }
  }

  /** Records that a step of a move has failed. */
  failed(group: number, error: unknown): void {
    const move = this.#moves.get(group)
    if (move !== undefined) move.failure = error instanceof Error ? error.message : String(error)
  }

  slow(nowMs: number): readonly SlowMove[] {
    return [...this.#moves]
      .filter(([, { sinceMs }]) => nowMs - sinceMs >= SLOW_MS)
      .map(([shard, move]) => ({
        keyspace: this.#keyspace.name,
        shard,
        phase: move.phase,
        elapsedMs: Math.round(nowMs - move.sinceMs),
        error: errorOf(move),
      }))
  }
}

function phaseOf({ transfers }: ShardMap, { number, copies }: Group): SlowMove['phase'] | null {
  if (copies.some(({ isJoining }) => isJoining)) return 'adding'
  if (copies.some(({ isLeaving }) => isLeaving)) return 'removing'
  return transfers.some(({ source }) => source === number) ? 'transferring' : null
}

function errorOf({ offline, failure }: MoveProgress): string | null {
  const reasons = [offline.length > 0 ? `the replicas on ${offline.join(', ')} are offline` : null, failure]
  return reasons.filter((reason) => reason !== null).join('; ') || null
}
