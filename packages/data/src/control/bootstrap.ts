import type { ActorSystem, Logger } from '@troupe/core'
import { type HostView, hasEnded, isMajority, liveMembers } from './hosts.ts'
import { controlCopies } from './placement.ts'
import { Rollout } from './rollout.ts'
import { firstMap, type ShardMap, type Terms } from './shard-map.ts'

/*
 * A keyspace is bootstrapped once, although messages are lost and nodes crash meanwhile:
 *
 * 1. The oldest member proposes a map without shards. Each node that has none takes it over, and keeps it.
 * 2. The first shards are created when more than half of the members have the same map. So no second map gets that far.
 * 3. A map without shards gives way to one with shards: nothing has been stored in it.
 */

/** The wait for members that have not joined the keyspace yet. */
const PATIENCE_MS = 2_000
/** After this time without some of the members the log names them. */
const LATE_MS = 10_000

/** Decides when a keyspace gets its first map and its first shards. */
export class Bootstrap {
  readonly rollout: Rollout
  readonly #system: ActorSystem
  readonly #name: string
  readonly #log: Logger
  readonly #startedMs: number
  /** The last time at which all members had joined the keyspace. */
  #completeMs: number

  /** @param name of the keyspace */
  constructor(system: ActorSystem, name: string, log: Logger) {
    this.#system = system
    this.#name = name
    this.#log = log
    this.rollout = new Rollout(system)
    this.#startedMs = system.clock.now()
    this.#completeMs = this.#startedMs
  }

  /** Call it on each tick. @returns the reason why the bootstrap is overdue; null if it is not */
  observe(hosts: readonly HostView[], isDone: boolean): string | null {
    const { rollout } = this
    const wasDeferred = rollout.isDeferred
    rollout.observe(hosts, isDone)
    if (rollout.isDeferred !== wasDeferred) {
      const what = `keyspace "${this.#name}" is new, and its requests wait until a majority of the nodes has it`
      this.#log.info(`${what}: continue the rolling update with ${rollout.pending.join(', ')}`)
    }
    if (isDone || rollout.isDeferred) return null
    const nowMs = this.#system.clock.now()
    const late = this.#system.members.filter(
      ({ state, uid }) => state === 'up' && hosts.every((host) => host.uid !== uid),
    )
    if (late.length === 0) this.#completeMs = nowMs
    if (nowMs - this.#completeMs <= LATE_MS) return null
    const names = late.map(({ name }) => name).sort()
    return `the keyspace "${this.#name}" has not begun: call keyspace(system, "${this.#name}") on ${names.join(', ')} too`
  }

  /**
   * Step 1, on a node without a map.
   *
   * @returns null if another node is to propose the map, or members are missing
   */
  propose(hosts: readonly HostView[], terms: Terms): ShardMap | null {
    const { uid, members } = this.#system
    const counted = members.filter(({ state }) => state === 'up' || state === 'leaving')
    const joined = members.length === 0 ? hosts : counted.flatMap((one) => hosts.filter((host) => host.uid === one.uid))
    const holders = joined.filter(({ holdsCopies }) => holdsCopies).map(({ node }) => node)
    if (joined.find(({ holdsCopies }) => holdsCopies)?.uid !== uid || !this.#areEnough(joined.length, counted.length))
      return null
    return firstMap(uid, terms, holders.slice(0, controlCopies(holders.length)))
  }

  /** Step 2: whether enough nodes have the map for the first shards. */
  isAccepted({ id }: ShardMap, hosts: readonly HostView[]): boolean {
    const following = hosts.filter(({ version }) => version?.id === id)
    return this.#areEnough(following.length, liveMembers(this.#system.members).length)
  }

  #areEnough(nodes: number, all: number): boolean {
    const { members, clock } = this.#system
    return nodes >= all || (clock.now() - this.#startedMs > PATIENCE_MS && isMajority(nodes, members))
  }

  /** Whether most initial members of a keyspace in memory have ended before they created its first shards. */
  isAbandoned({ shards, control }: ShardMap): boolean {
    const ended = control.copies.filter(({ node }) => hasEnded(node, this.#system))
    return shards.length === 0 && 2 * ended.length >= control.copies.length
  }
}

/** Whether a node that has the map `old` takes over `next`. */
export function replaces(next: ShardMap, old: ShardMap | null): boolean {
  if (old === null) return true
  if (next.id === old.id) return next.epoch > old.epoch
  return old.shards.length === 0 && next.shards.length > 0
}
