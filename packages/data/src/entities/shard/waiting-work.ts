import type { Cancellable, Ref } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal/kernel'
import type { WaitingView } from '../../shards/views.ts'
import type { Region } from '../format/region-protocol.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import { firstAble, LENT_MS, lend } from './lending.ts'

/** A durable message, an alarm or a job for which no node has a handler, or whose handler keeps failing. */
export interface Waiting {
  readonly kind: WaitingView['kind']
  readonly name: string
  /** By the wall clock: when an alarm or a job was due, or when this claim has found a message. */
  readonly sinceMs: number
  /** The text of the latest failure; null if the handler is missing. */
  readonly error: string | null
}

/** An operator's order to move waiting work to the dead letters. */
export interface Discard {
  readonly keys: ReadonlySet<string>
  /** Null for any name. */
  readonly name: string | null
  /** The names of the work that it has moved, and its number. */
  readonly names: Set<string>
  moved: number
}

/** Work is reported after this time, so that the restart of the only node with its handler causes no fault. */
export const REPORTED_MS = 10_000
/** The reason in the log for work that an operator has moved. */
export const DISCARDED = 'no node has a handler for it, and an operator has given it up'
/** How often the other nodes are asked again, although none has joined. One may have reloaded its code, or missed the query. */
const RECHECK_MS = 60_000
/** The first delay after a failed setup on another node. It doubles up to `RECHECK_MS`. */
const MIN_RECHECK_MS = 1_000

/**
 * The work of one shard that waits for a handler that works, whether or not its entities are in memory. Nothing of it is stored: each claim finds
 * it again, from the alarm index and from the senders' outboxes.
 *
 * A query about a handler runs the setup on every node. So the shard repeats it only for a node that joins, and for a sample.
 */
export class WaitingWork {
  readonly discards: Set<Discard> = new Set()
  readonly #shard: ClaimedShard
  /** By key, and by an id that outlasts an eviction. `foundMs` is in ms of the system's clock. */
  readonly #work = new Map<string, Map<string, Waiting & { readonly foundMs: number }>>()
  /** The ids of the regions that have joined since the last complete search. */
  readonly #unasked = new Set<Ref<Region>['id']>()
  #timer: Cancellable | null = null
  /** Counts the searches. Only the latest one continues. */
  #searches = 0
  /** A key whose setup has failed on another node, which may have the handler. The next sample includes it. */
  #undecidedKey: string | null = null
  /** The searches in a row that a failed setup has caused. */
  #repeats = 0

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  get isEmpty(): boolean {
    return this.#work.size === 0
  }

  has(key: string): boolean {
    return this.#work.has(key)
  }

  get(key: string, id: string): Waiting | undefined {
    return this.#work.get(key)?.get(id)
  }

  /** Whether the other nodes were already asked for this handler. */
  lacks(key: string, name: string): boolean {
    for (const work of this.#work.get(key)?.values() ?? []) if (work.name === name && work.error === null) return true
    for (const { keys, names } of this.discards) if (keys.has(key) && names.has(name)) return true
    return false
  }

  add(key: string, id: string, work: Waiting): void {
    const ofKey = this.#work.getOrInsertComputed(key, () => new Map())
    const { sinceMs, foundMs } = ofKey.get(id) ?? { ...work, foundMs: this.#shard.type.clock.now() }
    ofKey.set(id, { ...work, sinceMs, foundMs })
    if (work.error !== null) return
    if (this.#timer === null || (key === this.#undecidedKey && this.#repeats === 0)) this.#searchLater()
  }

  delete(key: string, id: string): void {
    const ofKey = this.#work.get(key)
    if (ofKey?.delete(id) === true && ofKey.size === 0) this.#work.delete(key)
  }

  /** Whether an operator has given up that work. It then counts as moved. */
  discard(key: string, name: string): boolean {
    for (const order of this.discards) {
      if (!order.keys.has(key) || (order.name ?? name) !== name) continue
      order.names.add(name)
      order.moved++
      return true
    }
    return false
  }

  /** The work that has waited long enough to be reported, by key. */
  *reported(): Generator<readonly [key: string, work: readonly Waiting[]]> {
    const untilMs = this.#shard.type.clock.now() - REPORTED_MS
    for (const [key, ofKey] of this.#work) {
      const work = [...ofKey.values()].filter(({ foundMs }) => foundMs <= untilMs)
      if (work.length > 0) yield [key, work]
    }
  }

  // The search for a node with a handler

  /** Called when nodes have joined the type. */
  nodesJoined(regions: readonly Ref<Region>[]): void {
    if (this.isEmpty || regions.length === 0) return
    for (const { id } of regions) this.#unasked.add(id)
    this.#repeats = 0
    this.#searchAfter(0)
  }

  /** Called when another node cannot tell whether it has a handler. */
  setupFailed(key: string): void {
    this.#undecidedKey = key
  }

  #searchLater(): void {
    const isUndecided = this.#undecidedKey !== null
    this.#searchAfter(isUndecided ? backoffMs(MIN_RECHECK_MS, RECHECK_MS, this.#repeats) : RECHECK_MS)
    this.#repeats = isUndecided ? this.#repeats + 1 : 0
  }

  #searchAfter(delayMs: number): void {
    const search = ++this.#searches
    this.#timer?.cancel()
    this.#timer = this.#shard.after(delayMs, () => void this.#search(search))
  }

  /** Asks the new nodes about all work. Without any, it asks all nodes about a sample. */
  async #search(search: number): Promise<void> {
    const shard = this.#shard
    const { regions } = shard.type.router
    const joined = regions.filter(({ id }) => this.#unasked.has(id))
    // An idle shard would not notice that another node has claimed it, and has done the work.
    shard.confirm()
    const needs = this.#needs(joined.length > 0 ? 'all' : 'sample')
    this.#undecidedKey = null
    for (const [key, handler] of needs) {
      const isOffered = (await firstAble(joined.length > 0 ? joined : regions, shard, key, { handler })) !== null
      const isLent = isOffered && (await lend(shard, key, { handler }))
      if (shard.isOver || search !== this.#searches) return
      // The other node may not be able to claim the shard yet.
      if (isLent) return this.#searchAfter(LENT_MS)
    }
    this.#unasked.clear()
    this.#timer = null
    if (this.isEmpty) this.#repeats = 0
    else this.#searchLater()
  }

  /** One key for each name comes first. The others follow, because the handlers may depend on the key. */
  #needs(scope: 'all' | 'sample'): readonly (readonly [key: string, name: string])[] {
    const samples = new Map<string, readonly [string, string]>()
    const others: (readonly [string, string])[] = []
    for (const [key, ofKey] of this.#work)
      for (const name of new Set(ofKey.values().flatMap(({ name, error }) => (error === null ? [name] : []))))
        if (!samples.has(name)) samples.set(name, [key, name])
        else if (scope === 'all' || key === this.#undecidedKey) others.push([key, name])
    return [...samples.values(), ...others]
  }
}
