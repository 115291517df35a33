import type { Replica } from '../../shards/shard-map.ts'
import { CatchUp } from '../replication/catch-up.ts'
import type { ReplicationProgress } from '../replication/replication.ts'

interface Follower {
  readonly catchUp: CatchUp
  /** Its last known position, which outlasts its connection. */
  reached: number
  isCurrent: boolean
}

/** Finds the replicas that lack the writes of a leader on this node. */
export class LagWatch {
  /** By replica id. */
  #followers = new Map<string, Follower>()
  /** The ids of the followers that are online. */
  #online: readonly string[] = []
  /** Null if the leader may have a write that was not observed. */
  #position: number | null = null

  /** The ids of the replicas that are more than a round behind. An offline one stays among them until it has caught up. */
  get lagging(): readonly string[] {
    return [...this.#followers].flatMap(([id, { isCurrent }]) => (isCurrent ? [] : id))
  }

  /** Whether all online replicas are known to have every write. An idle group then needs no observation. */
  get isLevel(): boolean {
    const position = this.#position
    return position !== null && this.#online.every((id) => this.#followers.get(id)!.reached >= position)
  }

  /** Call it when the leader may have a new write. */
  changed(): void {
    this.#position = null
  }

  /** @param followers the other replicas that count @param online the nodes that are online */
  update(followers: readonly Replica[], online: ReadonlySet<string>): void {
    const unknown = (): Follower => ({ catchUp: new CatchUp(true), reached: 0, isCurrent: true })
    this.#followers = new Map(followers.map(({ id }) => [id, this.#followers.get(id) ?? unknown()]))
    this.#online = followers.filter(({ node }) => online.has(node)).map(({ id }) => id)
  }

  observe({ position, reached }: ReplicationProgress, nowMs: number): void {
    this.#position = position
    for (const [id, follower] of this.#followers) {
      follower.reached = reached[id] ?? follower.reached
      follower.isCurrent = follower.catchUp.observe(position, follower.reached, nowMs)
    }
  }
}
