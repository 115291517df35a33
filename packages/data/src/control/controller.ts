import type { ActorSystem } from '@troupe/core'
import type { Replication } from '../replication/replication.ts'
import type { Partition } from '../rows/partition.ts'
import type { ControlClient } from './control-group.ts'
import type { LeaderPlacement } from './leader-placement.ts'
import { placed } from './placement.ts'
import { type Copy, type Group, groupName, groupsOf, type Shard, type ShardMap } from './shard-map.ts'

export interface ConductorOptions {
  readonly name: string
  readonly partition: Partition
  readonly replicate: Replication
  /** The number of shards at the beginning. */
  readonly shards: number
}

/** The nodes as the leader of the control group sees them. */
export interface Nodes {
  readonly present: readonly string[]
  readonly lost: ReadonlySet<string>
  /** Whether enough nodes have the map for the first shards. */
  readonly areReady: boolean
}

/**
 * Keeps a keyspace in order: decides where copies are, and leads each group there. It runs on the leader of the control
 * group. A second one that still believes to lead does no harm: maps are replaced by their epoch, and groups change their
 * members one step at a time.
 */
export class Conductor {
  readonly #system: ActorSystem
  readonly #options: ConductorOptions
  readonly #control: Replication
  readonly #leaders: LeaderPlacement
  /** The copies that each group is known to consist of, by its number. */
  readonly #settled = new Map<number, string>()

  constructor(system: ActorSystem, control: Replication, leaders: LeaderPlacement, options: ConductorOptions) {
    this.#leaders = leaders
    this.#system = system
    this.#control = control
    this.#options = options
  }

  /** Does the next steps. Call it again and again. */
  async step(client: ControlClient, map: ShardMap, nodes: Nodes): Promise<void> {
    const next = this.#next(map, nodes)
    if (next !== map) return this.#replace(client, map, next)
    const settled = await Promise.all(groupsOf(map).map((group) => this.#settle(map, group)))
    const done = new Set(groupsOf(map).filter((_, i) => settled[i]))
    const cleared = <G extends Group>(group: G): G => {
      const isChanged = group.copies.some(({ isJoining, isLeaving }) => isJoining || isLeaving)
      return done.has(group) && isChanged ? { ...group, copies: group.copies.flatMap(joined) } : group
    }
    const shards = map.shards.map(cleared)
    const control = cleared(map.control)
    if (control !== map.control || shards.some((shard, i) => shard !== map.shards[i]))
      await this.#replace(client, map, { ...map, control, shards })
  }

  #next(map: ShardMap, { present, lost, areReady }: Nodes): ShardMap {
    const { copies } = this.#options.replicate
    const options = { copies, present, lost }
    if (map.shards.length > 0 || !areReady) return placed(map, options)
    return this.#leaders.withFirstLeaders(this.#withShards(map, options))
  }

  /** The first shards, spread over the present nodes. */
  #withShards(map: ShardMap, options: Parameters<typeof placed>[1]): ShardMap {
    const starts = this.#options.partition.starts(this.#options.shards)
    const shards = starts.map((from, i): Shard => {
      const first = { from, to: starts[i + 1] ?? null }
      return { number: map.lastNumber + 1 + i, founders: [], copies: [], first }
    })
    const ranges = shards.map(({ first, number }) => ({ from: first!.from, shard: number }))
    const full = placed({ ...map, shards, ranges, lastNumber: map.lastNumber + shards.length }, options)
    const founded = (shard: Shard): Shard => {
      const copies = shard.copies.flatMap(joined)
      return { ...shard, copies, founders: copies.map(({ id }) => id) }
    }
    return { ...full, shards: full.shards.map(founded) }
  }

  /** @returns whether the group consists of exactly the copies that are to stay */
  async #settle(map: ShardMap, { number, copies }: Group): Promise<boolean> {
    const wanted = copies.filter(({ isLeaving }) => isLeaving !== true).map(({ id }) => id)
    const key = wanted.join()
    if (this.#settled.get(number) === key) return true
    const strategy = number === 0 ? this.#control : this.#options.replicate
    const group = groupName(this.#options.name, map, number)
    // A group that cannot change now holds up no other one.
    const isSettled = await strategy.settle(this.#system, group, wanted).catch(() => false)
    if (isSettled) this.#settled.set(number, key)
    return isSettled
  }

  async #replace(client: ControlClient, map: ShardMap, next: ShardMap): Promise<void> {
    await client.ask('write', { epoch: map.epoch, map: next })
  }
}

/** The copy when its group consists of those that are to stay: nothing if it was to go. */
function joined({ node, id, isLeaving }: Copy): readonly Copy[] {
  return isLeaving ? [] : [{ node, id }]
}
