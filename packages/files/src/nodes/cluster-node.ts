import { appearInConsole } from '@troupe/console'
import {
  type ActorSystem,
  createSystem,
  type LogSink,
  type MemorySeeds,
  memorySeeds,
  type Transport,
} from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { BlockStore } from '../blocks/block-store.ts'
import { COPIES } from '../model/block.ts'
import { joinNames, type NameRow, type NamesDisk } from '../names/rows.ts'

export interface ClusterNodeOptions {
  readonly name: string
  readonly transport: Transport
  /** How long a node may be gone before the others do without it, in ms. */
  readonly disconnectGraceMs?: number | undefined
  /** Where log lines go; default: standard error. */
  readonly log?: LogSink | false | undefined
}

/** A killed process is gone at once, a busy one is not: two seconds tell them apart on one machine. */
export const GRACE_MS = 2_000

const CLUSTER = 'file-system'
/** How long the addresses must stay the same before the first nodes begin the cluster, in ms. */
const FOUND_AFTER_MS = 100
/** How long the view of the members must at least be stable before some count as down, in ms: several probes may be late at once. */
const LEAST_STABLE_MS = 1_000
/** How often a node looks whether it was told of others, in ms. A member does so a tenth as often. */
const LOOKUP_MS = 50
/** How long to wait for other nodes, in ms, and how often to look. */
const JOIN_MS = 20_000
const LOOK_MS = 10

/** A node of the cluster, whatever it is for. */
export class ClusterNode {
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
  readonly #seeds: MemorySeeds

  private constructor(system: ActorSystem, names: Keyspace<NameRow>, seeds: MemorySeeds) {
    this.system = system
    this.names = names
    this.#seeds = seeds
  }

  /** @param disk where a storage node keeps its copy of the names; null for all others */
  static async start(options: ClusterNodeOptions, disk: NamesDisk | null = null): Promise<ClusterNode> {
    const { name, transport, disconnectGraceMs = GRACE_MS, log } = options
    const seeds = memorySeeds()
    const stableAfterMs = Math.max(LEAST_STABLE_MS, disconnectGraceMs)
    const membership = { minMembers: COPIES, foundAfterMs: FOUND_AFTER_MS, stableAfterMs }
    const logging = log === undefined ? {} : { log }
    const system = await createSystem({
      name,
      cluster: CLUSTER,
      transport,
      seeds,
      lookupPeriodMs: LOOKUP_MS,
      membership,
      ...logging,
    })
    appearInConsole(system)
    seeds.add(system.address)
    return new ClusterNode(system, joinNames(system, disk), seeds)
  }

  /**
   * Finds these storage nodes. Resolves when they and the names can be used and this node is a member, or time is up: the
   * rest may come later.
   */
  async join(addresses: readonly string[]): Promise<void> {
    const { system, names } = this
    for (const address of addresses) this.#seeds.add(address)
    const isKnown = (): boolean => {
      const known = new Set(system.findAll(BlockStore).map(({ address }) => address))
      return addresses.every((address) => known.has(address))
    }
    // Until it is up, the others cannot count on it when some of them are lost.
    const isUp = (): boolean => system.members.some(({ uid, state }) => uid === system.uid && state === 'up')
    const deadlineMs = system.clock.now() + JOIN_MS
    while (!(isKnown() && isUp()) && system.clock.now() < deadlineMs)
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
    await names.get('', { timeoutMs: Math.max(1, deadlineMs - system.clock.now()) }).catch(() => {})
    // Members know one another from now on. An address of one that has ended would be dialled again and again.
    if (isUp()) for (const address of addresses) if (address !== system.address) this.#seeds.delete(address)
  }

  stop(): Promise<void> {
    return this.system.stop()
  }
}
