import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { LivingStores } from '../blocks/living-stores.ts'
import { type BlockId, COPIES } from '../model/block.ts'
import { createdMsOf, type NameRow } from '../names/rows.ts'
import { blocksIn, type Inventories, locate, partsOf, replicasOf, takeInventory } from './inventory.ts'

const CHECK_MS = 500
/** The checks take at most one part in so many of the time. */
const REST = 5
/** The wait for a connection to each member, in ms. A member that stays unreachable counts as absent. */
const CONNECT_MS = 5_000

/**
 * A storage node becomes ready when another one may stop: the blocks that lacked a replica at its start have got it. It then stays
 * ready, so the loss of another node does not take it out of a load balancer.
 */
export class Readiness {
  /** Null once the node is ready. */
  whyNot: string | null = null
  readonly #system: ActorSystem
  readonly #names: Keyspace<NameRow>
  readonly #startMs: number
  /** Null before the first count. Later blocks do not join, because those of uploads in progress always lack a replica. */
  #lacking: ReadonlySet<BlockId> | null = null

  constructor(system: ActorSystem, names: Keyspace<NameRow>) {
    this.#system = system
    this.#names = names
    this.#startMs = system.clock.now()
    if (system.members.length === 0) return
    this.whyNot = 'the replicas of the blocks have not been counted yet'
    system.after(0, () => void this.#check())
  }

  async #check(): Promise<void> {
    const system = this.#system
    let tookMs = 0
    try {
      // The answer also shows that this node has joined.
      const isUsed = (await createdMsOf(this.#names)) !== null
      const startMs = system.clock.now()
      if (!isUsed) this.#lacking = new Set()
      else if (this.#knowsStores) this.#lacking = await this.#stillLacking()
      tookMs = system.clock.now() - startMs
      if (this.#lacking !== null)
        this.whyNot = this.#lacking.size === 0 ? null : `the replicas of ${this.#lacking.size} blocks are being rebuilt`
    } catch (error) {
      this.whyNot = `the replicas of the blocks cannot be counted: ${(error as Error).message}`
    }
    if (this.whyNot !== null) system.after(Math.max(CHECK_MS, REST * tookMs), () => void this.#check())
  }

  get #knowsStores(): boolean {
    const { members, peers, uid, clock } = this.#system
    const sinceMs = clock.now() - this.#startMs
    const isConnected = members.every((member) => member.uid === uid || peers.some((peer) => peer.uid === member.uid))
    return sinceMs >= (isConnected ? CHECK_MS : CONNECT_MS)
  }

  async #stillLacking(): Promise<ReadonlySet<BlockId>> {
    const stores = LivingStores.of(this.#system)
    // A full disk must not hold up an update permanently. The status reports its files as endangered.
    const wanted = Math.min(COPIES, (await stores.reports()).filter(({ isRefusing }) => !isRefusing).length)
    const lacking = new Set<BlockId>()
    const count = (inventories: Inventories): void => {
      for (const id of blocksIn(inventories)) if (replicasOf(id, inventories) < wanted) lacking.add(id)
    }
    if (this.#lacking !== null) count(await locate(stores, [...this.#lacking]))
    else for (const shelves of await partsOf(stores)) count(await takeInventory(stores, shelves))
    return lacking
  }
}
