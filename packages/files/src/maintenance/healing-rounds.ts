import type { Context, Ref } from '@troupe/core'
import { type BlockStore, nodeOf, type Shelves, type StoreReport } from '../blocks/block-store.ts'
import { PUT_TIMEOUT_MS } from '../blocks/block-writer.ts'
import { type LivingStores, stateOf } from '../blocks/living-stores.ts'
import type { BlockId } from '../model/block.ts'
import { Limit } from '../model/limit.ts'
import { unpackIds } from '../model/packed-ids.ts'
import { type HealingPlan, type Inventories, planHealing } from './healing-plan.ts'

export interface HealingOptions {
  /** The blocks of this node. */
  readonly store: Ref<BlockStore>
  /** Quiet time after a change before anybody acts, in ms: nodes often come and go together. */
  readonly settleMs: number
}

/** The result of a round. */
export interface HealingOutcome {
  /** When to look again, in ms from now; null when there is nothing left to do. */
  readonly againMs: number | null
}

/** The blocks in flight take at most half of the 8 MiB that may wait for one peer. */
const AT_ONCE = 4
/** How long to leave a node alone that could not take a copy, in ms: its disk may be full. */
const RETRY_MS = 5_000
/** After this many failed copies in a row, a round sends a node no more. */
const MAX_FAILURES = 16

/** One look around after another, with what they have done so far. */
export class HealingRounds {
  readonly counts = { healed: 0, dropped: 0 }
  readonly #ctx: Pick<Context<never>, 'signal' | 'log'>
  readonly #store: Ref<BlockStore>
  readonly #settleMs: number
  readonly #limit = new Limit(AT_ONCE)
  /**
   * The copies that were due in the round before. During a write some nodes have the block already and others not yet: what is
   * missing in two rounds running is missing indeed.
   */
  #suspected = new Set<BlockId>()
  /** Copies that had to wait for others in the round before, and when to look at them again, in ms. */
  #held = 0
  #heldMs: number
  /** The state of the nodes before the last round, if that found nothing to do. */
  #settled: string | null = null
  /** By node, the last error and the number of failed copies in a row, in this round. */
  readonly #failures = new Map<string, { readonly error: unknown; readonly count: number }>()

  constructor(ctx: Pick<Context<never>, 'signal' | 'log'>, { store, settleMs }: HealingOptions) {
    this.#ctx = ctx
    this.#store = store
    this.#settleMs = settleMs
    this.#heldMs = settleMs
  }

  /** @param waitMs for so long, only the last replica of a block is copied */
  async run(stores: LivingStores, waitMs: number): Promise<HealingOutcome> {
    const reports = await stores.reports()
    const refusing = reports.filter(({ isRefusing }) => isRefusing).map(({ node }) => node)
    const foreign = await this.#shareLabel(stores, reports)
    const state = [stateOf(reports), stores.nodes.filter((node) => stores.isDraining(node)), refusing, foreign].join(
      '/',
    )
    if (state === this.#settled) return { againMs: null }
    this.#failures.clear()
    const outcome = await this.#checkAll(stores, refusing, foreign, waitMs)
    this.#settled = outcome.againMs === null ? state : null
    return outcome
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

  /** Checks all blocks, a part at a time. */
  async #checkAll(
    stores: LivingStores,
    refusing: readonly string[],
    foreign: readonly string[],
    waitMs: number,
  ): Promise<HealingOutcome> {
    const suspected = this.#suspected
    this.#suspected = new Set()
    let failures = 0
    // Copies here that others count on just now, or still have to make.
    let held = 0
    // After each copy there may be one too many elsewhere.
    let isUnsure = false
    let isWaiting = false
    for (const shelves of await partsOf(stores)) {
      const inventories = await takeInventory(stores, shelves)
      // A node that takes no new replicas keeps those that it has.
      const rank = (node: string, id: BlockId): number =>
        Number(refusing.includes(node) && !inventories.get(node)?.has(id))
      const order = (id: BlockId): string[] => stores.order(id).sort((a, b) => rank(a, id) - rank(b, id))
      const plan = planHealing(nodeOf(this.#store), inventories, order)
      for (const { id } of plan.copies) this.#suspected.add(id)
      const isLast = (id: BlockId): boolean => [...inventories.values()].filter((ids) => ids.has(id)).length === 1
      const due = plan.copies.filter(({ id }) => waitMs === 0 || isLast(id))
      const ready = due.filter(({ id }) => suspected.has(id))
      isUnsure ||= due.length > 0
      isWaiting ||= waitMs > 0 && plan.copies.length + plan.waiting > 0
      // A node with other names would collect the block as unused.
      const extras = plan.extras.filter(({ owners }) => !owners.some((node) => foreign.includes(node)))
      const results = await this.#carryOut(ready, extras, stores)
      if (waitMs === 0) held += plan.waiting
      failures += results.filter(({ status }) => status === 'rejected').length
      held += results.filter((result) => result.status === 'fulfilled' && result.value === false).length
    }
    // Others are done within milliseconds, or long after if one has failed.
    this.#heldMs = held !== this.#held || held === 0 ? this.#settleMs : Math.min(RETRY_MS, 2 * this.#heldMs)
    this.#held = held
    if (failures > 0) return { againMs: RETRY_MS }
    if (held > 0) return { againMs: this.#heldMs }
    if (isUnsure) return { againMs: this.#settleMs }
    return { againMs: isWaiting ? waitMs : null }
  }

  /** @returns of each step: false for a copy that others count on just now */
  async #carryOut(
    copies: HealingPlan['copies'],
    extras: HealingPlan['extras'],
    stores: LivingStores,
  ): Promise<readonly PromiseSettledResult<unknown>[]> {
    const work: Promise<unknown>[] = [
      ...copies.map(({ id, to }) => this.#limit.run(() => this.#copy(id, to, stores))),
      ...extras.map(({ id, owners }) => this.#limit.run(() => this.#drop(id, owners, stores))),
    ]
    const results = await Promise.allSettled(work)
    const failed = results.filter((result) => result.status === 'rejected')
    if (failed.length > 0)
      this.#ctx.log.warn(`${failed.length} copies could not be mended, trying again later: ${failed[0]?.reason}`)
    return results
  }

  async #copy(id: BlockId, to: readonly string[], stores: LivingStores): Promise<void> {
    if (this.#ctx.signal.aborted) return
    const usable = to.filter((node) => (this.#failures.get(node)?.count ?? 0) < MAX_FAILURES)
    if (usable.length === 0) throw this.#failures.get(to[0]!)!.error
    const block = await this.#store.ask('copy', id)
    if (block === undefined) return
    const put = async (node: string): Promise<void> => {
      try {
        if (await stores.ref(node).ask('put', block, { timeoutMs: PUT_TIMEOUT_MS })) this.counts.healed++
        this.#failures.delete(node)
      } catch (error) {
        this.#failures.set(node, { error, count: (this.#failures.get(node)?.count ?? 0) + 1 })
        throw error
      }
    }
    for (const result of await Promise.allSettled(usable.map(put)))
      if (result.status === 'rejected') throw result.reason
  }

  /** @returns whether the copy here is gone: others may count on it just now */
  async #drop(id: BlockId, owners: readonly string[], stores: LivingStores): Promise<boolean> {
    if (this.#ctx.signal.aborted) return false
    const kept = await Promise.all(owners.map((node) => stores.ref(node).ask('keep', id)))
    const isDropped = kept.every(Boolean) && (await this.#store.ask('drop', id))
    // After a failure above they keep it for a while: it is unknown which of them have promised it.
    for (const node of owners) stores.ref(node).tell('release', id)
    if (isDropped) this.counts.dropped++
    return isDropped
  }
}

/** Blocks of one node that are listed in a message. */
const LISTED = 100_000

/** All shelves, in parts that are small enough for a message. */
export async function partsOf(stores: LivingStores, nodes = stores.nodes): Promise<readonly Shelves[]> {
  const reports = await Promise.all(nodes.map((node) => stores.ref(node).ask('report')))
  const most = Math.max(0, ...reports.map(({ blocks }) => blocks))
  let of = 1
  while (of < 256 && most / of > LISTED) of *= 2
  return Array.from({ length: of }, (_, part) => ({ part, of }))
}

/** Asks every node for what it has. One that does not answer fails the round: its copies must not count as lost. */
export async function takeInventory(stores: LivingStores, shelves: Shelves): Promise<Inventories> {
  const inventories = stores.nodes.map(async (node): Promise<[string, Set<BlockId>]> => {
    return [node, new Set(unpackIds(await stores.ref(node).ask('inventory', shelves, { timeoutMs: LIST_MS })))]
  })
  return new Map(await Promise.all(inventories))
}

/** How long a node may take to list its blocks, in ms. */
const LIST_MS = 30_000
