import type { ActorSystem, Context, Ref } from '@troupe/core'
import { carriedMsOf, patiently } from '@troupe/core/internal/network'
import { type BlockStore, nodeOf, type StoreReport } from '../blocks/block-store.ts'
import { PUT_TIMEOUT_MS } from '../blocks/block-writer.ts'
import type { Age, Blocks } from '../blocks/blocks.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import { restAfter } from '../model/background.ts'
import { type BlockId, COPIES } from '../model/block.ts'
import { Limit } from '../model/limit.ts'
import { PackedSet } from '../model/packed-ids.ts'
import { activeCollector } from './collector.ts'
import { type HealingPlan, planHealing } from './healing-plan.ts'
import { HealingQueue } from './healing-queue.ts'
import { locate, replicasOf } from './inventory.ts'

export interface HealingOptions {
  readonly system: ActorSystem
  /** The blocks of this node. */
  readonly store: Ref<BlockStore>
  readonly blocks: Blocks
  /** Quiet time after a change before anybody acts, in ms: nodes often come and go together. */
  readonly settleMs: number
}

/** The result of a round. */
export interface HealingOutcome {
  /** When to check again, in ms from now; null when there is nothing left to do. */
  readonly againMs: number | null
  /** Whether blocks lack a replica that no node takes. */
  readonly hasStranded: boolean
  /** The last failure among the blocks that wait for a retry. */
  readonly error: Error | null
}

/** The nodes, as one round sees them. */
interface Round {
  readonly stores: LivingStores
  readonly refusing: readonly string[]
  /** The nodes that know other names, or none. */
  readonly foreign: readonly string[]
  /** Whether only the last replica of a block is copied, because a node may return. */
  readonly isWaiting: boolean
}

interface Work extends Pick<HealingPlan, 'copies' | 'extras'> {
  /** The blocks to copy that no other node has. */
  readonly sole: readonly BlockId[]
}

type Surroundings = Pick<Context<never>, 'signal' | 'clock' | 'sleep'>

/** The blocks in flight take at most half of the 8 MiB that may wait for one peer. */
const AT_ONCE = 4
/** The delay of a retry doubles up to this while nothing advances, in ms. */
const RETRY_MS = 5_000
/** A link counts as busy for this time after a lasting transfer, in ms. */
const BUSY_MS = 1_000
/** The least time between two blocks for a node that refuses them, in ms. */
const PROBE_MS = 10_000
/** After this many failed copies in a row, a node gets no more before the next retry. */
const MAX_FAILURES = 16
/** The longest wait of a restarted node for the deletions that it has missed, in ms. */
const CATCH_UP_MS = 10_000

/** Works through the {@link HealingQueue}, one batch in each round. */
export class HealingRounds {
  readonly counts = { healed: 0, dropped: 0 }
  readonly #ctx: Surroundings
  readonly #system: ActorSystem
  readonly #catchesUpUntilMs: number
  readonly #store: Ref<BlockStore>
  readonly #own: Blocks['ids']
  readonly #settleMs: number
  readonly #limit = new Limit(AT_ONCE)
  readonly #queue: HealingQueue
  /** The blocks that lack a replica, because too few nodes take one. */
  readonly #stranded = new PackedSet()
  /** The number of blocks of the last retry, and its delay. */
  #retry = { count: 0, delayMs: 0 }
  #error: Error | null = null
  #probedMs = Number.NEGATIVE_INFINITY
  /** By node, the last error and the number of failed copies in a row, since the last retry. */
  readonly #failures = new Map<string, { readonly error: unknown; readonly count: number }>()

  constructor(ctx: Surroundings, { system, store, blocks, settleMs }: HealingOptions) {
    this.#ctx = ctx
    this.#system = system
    this.#catchesUpUntilMs = ctx.clock.now() + (blocks.ids.size > 0 ? CATCH_UP_MS : 0)
    this.#store = store
    this.#own = blocks.ids
    this.#settleMs = settleMs
    this.#queue = new HealingQueue(blocks.ids)
  }

  /** @param waitMs for so long, only the last replica of a block is copied */
  async run(stores: LivingStores, waitMs: number): Promise<HealingOutcome> {
    const queue = this.#queue
    const reports = await stores.reports()
    const refusing = reports.filter(({ isRefusing }) => isRefusing).map(({ node }) => node)
    const round = { stores, refusing, foreign: await this.#shareLabel(stores, reports), isWaiting: waitMs > 0 }
    if (!queue.hasDue) {
      queue.resume('retry')
      this.#failures.clear()
      this.#error = null
    }
    if (!round.isWaiting) queue.resume('absence')
    for (const node of stores.nodes) if (!refusing.includes(node)) queue.resume(`room:${node}`)
    await queue.update(stores, reports)

    const restMs = await this.#check(queue.take(), round)
    await this.#probe(round)
    const againMs = queue.hasDue ? restMs : (this.#nextRetryMs() ?? (queue.count('absence') > 0 ? waitMs : null))
    return { againMs, hasStranded: this.#stranded.size > 0, error: this.#error }
  }

  /** Other nodes are done within milliseconds, or long after if one has failed. @returns null if no block needs a retry */
  #nextRetryMs(): number | null {
    const count = this.#queue.count('retry')
    const delayMs =
      count > 0 && count === this.#retry.count ? Math.min(RETRY_MS, 2 * this.#retry.delayMs) : this.#settleMs
    this.#retry = { count, delayMs }
    return count === 0 ? null : delayMs
  }

  /** Tells new nodes which names refer to the blocks that they will get. @returns the nodes that know other names, or none */
  async #shareLabel(stores: LivingStores, reports: readonly StoreReport[]): Promise<readonly string[]> {
    const own = reports.find(({ node }) => node === nodeOf(this.#store))?.namesCreatedMs ?? null
    if (own === null) return []
    const unbound = reports.filter(({ namesCreatedMs }) => namesCreatedMs === null)
    await Promise.allSettled(unbound.map(({ node }) => stores.ref(node).ask('bind', own)))
    const current = unbound.length === 0 ? reports : await stores.reports()
    return current.filter(({ namesCreatedMs }) => namesCreatedMs !== own).map(({ node }) => node)
  }

  /** @returns the rest before the next batch, in ms. Only the search for work is paced, and the copies are not */
  async #check(ids: readonly BlockId[], round: Round): Promise<number> {
    try {
      const startMs = this.#ctx.clock.now()
      const { copies, extras, sole } = await this.#plan(ids, round)
      if (copies.length + extras.length === 0) return restAfter(this.#ctx.clock.now() - startMs)
      // During a write, some nodes have the block and others not yet. So a replica must be missing twice.
      const settled = copies.length > 0 ? this.#ctx.sleep(this.#settleMs) : null
      const [deleted] = await Promise.all([this.#maybeDeleted(sole), settled])
      for (const id of deleted) this.#queue.postpone(id, 'retry')
      const suspects = [...copies, ...extras].map(({ id }) => id).filter((id) => !deleted.has(id))
      await this.#carryOut(await this.#plan(suspects, round), round.stores)
      return 0
    } catch (error) {
      for (const id of ids) this.#queue.postpone(id, 'retry')
      throw error
    }
  }

  /** A block that only this node has may be one whose deletion it has missed. In doubt it is copied, except just after a restart. */
  async #maybeDeleted(ids: readonly BlockId[]): Promise<ReadonlySet<BlockId>> {
    if (ids.length === 0) return new Set()
    const deleted = await activeCollector(this.#system)
      ?.ask('deletedAmong', { node: nodeOf(this.#store), ids }, { timeoutMs: this.#settleMs })
      .catch(() => null)
    return new Set(deleted === null && this.#ctx.clock.now() < this.#catchesUpUntilMs ? ids : deleted)
  }

  /** Returns the work that is possible now, and postpones the rest. */
  async #plan(ids: readonly BlockId[], { stores, refusing, foreign, isWaiting }: Round): Promise<Work> {
    const own = ids.filter((id) => this.#own.has(id))
    const inventories = await locate(stores, own)
    for (const id of ids) this.#stranded.delete(id)
    const orders = new Map<BlockId, string[]>()
    for (const id of own) {
      // A node that takes no new replicas keeps those that it has.
      const closed = refusing.filter((node) => !inventories.get(node)!.has(id))
      const all = stores.order(id)
      const open = all.filter((node) => !closed.includes(node))
      const passedOver = open.length < COPIES ? all : all.slice(0, all.indexOf(open[COPIES - 1]!))
      for (const node of closed) if (passedOver.includes(node)) this.#queue.postpone(id, `room:${node}`)
      if (closed.length > 0 && open.length < COPIES) this.#stranded.add(id)
      orders.set(id, open)
    }
    const plan = planHealing(nodeOf(this.#store), inventories, (id) => orders.get(id)!)
    const mayWait = (id: BlockId): boolean => isWaiting && replicasOf(id, inventories) > 1
    for (const { id } of plan.copies) if (mayWait(id)) this.#queue.postpone(id, 'absence')
    for (const id of plan.waiting) this.#queue.postpone(id, isWaiting ? 'absence' : 'retry')
    return {
      copies: plan.copies.filter(({ id }) => !mayWait(id)),
      sole: plan.copies.map(({ id }) => id).filter((id) => replicasOf(id, inventories) === 1),
      // A node with other names would collect the block as unused.
      extras: plan.extras.filter(({ owners }) => !owners.some((node) => foreign.includes(node))),
    }
  }

  async #carryOut({ copies, extras }: Work, stores: LivingStores): Promise<void> {
    const results = await Promise.allSettled([
      ...copies.map(({ id, to }) => this.#limit.run(() => this.#copy(id, to, stores))),
      ...extras.map(({ id, owners }) => this.#limit.run(() => this.#drop(id, owners, stores))),
    ])
    // Also after a success, because a copy may make the replica of this node one too many.
    for (const { id } of [...copies, ...extras]) if (this.#own.has(id)) this.#queue.postpone(id, 'retry')
    for (const result of results) if (result.status === 'rejected') this.#error = result.reason
  }

  /** Sends each refusing node one block that it has missed, because only a write shows that a failed disk works again. */
  async #probe({ stores, refusing }: Round): Promise<void> {
    if (refusing.length === 0 || this.#ctx.clock.now() - this.#probedMs < PROBE_MS) return
    const probes = refusing.map(async (node) => {
      const id = this.#queue.sample(`room:${node}`)
      if (id !== undefined) await this.#copy(id, [node], stores)
    })
    // The node reports its refusal as a fault.
    await Promise.allSettled(probes)
    this.#probedMs = this.#ctx.clock.now()
  }

  async #copy(id: BlockId, to: readonly string[], stores: LivingStores): Promise<void> {
    if (this.#ctx.signal.aborted) return
    const usable = to.filter((node) => (this.#failures.get(node)?.count ?? 0) < MAX_FAILURES)
    if (usable.length === 0) throw this.#failures.get(to[0]!)!.error
    const block = await this.#store.ask('copy', id)
    if (block === undefined || this.#mayBeInFlight(block.age, stores)) return
    const put = async (node: string): Promise<void> => {
      try {
        const store = stores.ref(node)
        if (await patiently(store, PUT_TIMEOUT_MS, (options) => store.ask('put', block, options))) this.counts.healed++
        this.#failures.delete(node)
      } catch (error) {
        this.#failures.set(node, { error, count: (this.#failures.get(node)?.count ?? 0) + 1 })
        throw error
      }
    }
    for (const result of await Promise.allSettled(usable.map(put)))
      if (result.status === 'rejected') throw result.reason
  }

  /** On busy links, the replicas of an upload arrive seconds apart. A copy would send one of them twice. */
  #mayBeInFlight(age: Age | undefined, stores: LivingStores): boolean {
    if (age === undefined || age.idleMs < 0 || age.idleMs >= PUT_TIMEOUT_MS) return false
    const sinceMs = this.#ctx.clock.now() - BUSY_MS
    return stores.nodes.some((node) => carriedMsOf(stores.ref(node)) > sinceMs)
  }

  /** The replica stays if another node counts on it just now. */
  async #drop(id: BlockId, owners: readonly string[], stores: LivingStores): Promise<void> {
    if (this.#ctx.signal.aborted) return
    const kept = await Promise.all(owners.map((node) => stores.ref(node).ask('keep', id)))
    const isDropped = kept.every(Boolean) && (await this.#store.ask('drop', id))
    // After a failure above they keep it for a while: it is unknown which of them have promised it.
    for (const node of owners) stores.ref(node).tell('release', id)
    if (isDropped) this.counts.dropped++
  }
}
