import { hash32 } from '@troupe/core'
import { isOverloaded, sleepThroughStop } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { Loadable, LoadedMany, Loader, RunningLoad } from '../../cache-options.ts'
import { Loaded } from '../../cached.ts'
import { NoCachesError } from '../../errors.ts'
import { valuesOf } from '../../ids.ts'
import { type Fetched, type FetchReply, isUnanswered, POLL_MS, type Question } from '../messages.ts'
import type { Moment } from './floors.ts'
import type { Owner, ReaderContext } from './owner.ts'
import type { Owners } from './owners.ts'

interface OwnerLoaderOptions extends Loader {
  readonly nearAfter: number
}

/** The values of one call so far. */
interface Reading {
  readonly found: Map<string, Loaded<unknown>>
  readonly load: RunningLoad
}

/** The reason for asking an owner: it ranks first, those before it are unreachable, or it has kept keys that it cannot save. */
type Role = 'first' | 'stand-in' | 'keeper'

/** How many answers that are too old an owner may give before it counts as unreachable. */
const MAX_TRIES = 4
/** A read waits for a handover for this multiple of `timeoutMs`. */
const HANDOVER_FACTOR = 4

/** Requests values from their owners. If an owner is unreachable, this reader loads them, or asks the next owner. */
export class OwnerLoader {
  readonly #ctx: ReaderContext
  readonly #owners: Owners
  readonly #options: OwnerLoaderOptions
  readonly #hot = new HotKeys()
  #requests = 0

  constructor(ctx: ReaderContext, owners: Owners, options: OwnerLoaderOptions) {
    this.#ctx = ctx
    this.#owners = owners
    this.#options = options
  }

  /** Returns the values of some keys, each with the time for which it may be held here. */
  async fetch(keys: readonly string[], load: RunningLoad): Promise<LoadedMany<unknown>> {
    const reading: Reading = { found: new Map(), load }
    await this.#fetchAll(keys, reading, [])
    return reading.found
  }

  /** @param passed the owners that have not answered */
  async #fetchAll(keys: readonly string[], reading: Reading, passed: readonly Owner[]): Promise<void> {
    const byOwner = Map.groupBy(keys, (key) => {
      // Even without failover, another owner may have unsaved writes from a reader with another list.
      const owners = this.#owners.writeBehind ? this.#owners.ranked(key) : this.#owners.candidates(key)
      return owners.find((each) => !passed.includes(each))
    })
    const parts = [...byOwner].map(async ([owner, some]) => {
      if (owner === undefined) return this.#withoutOwner(some, reading, passed)
      const missing = await this.#fetchFrom(owner, some, reading, passed.length === 0 ? 'first' : 'stand-in')
      if (missing.length === 0) return
      if (owner.isForeign) {
        warnLimited(this.#ctx, `${owner.mismatch}, so it caches nothing for this reader`)
        // Without a source, a value of another version is a plain miss.
        if (!owner.facts!.loads) return
      }
      if (this.#mayLoadHere) return this.#loadHere(missing, reading)
      return this.#fetchAll(missing, reading, [...passed, owner])
    })
    await Promise.all(parts)
  }

  /** @returns the keys without an answer that is new enough */
  async #fetchFrom(owner: Owner, keys: readonly string[], reading: Reading, role: Role): Promise<readonly string[]> {
    const { clock } = this.#ctx
    const { floors, terms } = this.#owners
    const patientUntilMs = clock.now() + HANDOVER_FACTOR * terms.timeoutMs
    const requestId = ++this.#requests
    const isOpen = (key: string): boolean => reading.load.covers(key)
    let isClosed = false
    let missing = keys
    let fresh: readonly string[] = []
    let reply: FetchReply | undefined
    for (let tries = 0; missing.length > 0 && tries < MAX_TRIES && !owner.isOut;) {
      const { abandoned, over, abort } = reading.load
      if (abandoned || over || abort.signal.aborted) throw abort.signal.reason
      if (!owner.isCurrent) {
        if (await owner.greet()) continue
        break
      }
      if (owner.isForeign) break
      const sent = floors.now()
      const { source } = owner
      try {
        const poll: Partial<Question> = { requestId, isRepeated: reply === null, isClosed }
        isClosed = !missing.some(isOpen)
        reply = await owner.fetch({ keys: missing, fresh, isFailover: role === 'stand-in', ...poll })
      } catch (error) {
        await this.#failed(owner, error, sent)
        break
      }
      fresh = []
      // Later gets need a request of their own, so that this one can stay with the next load.
      if (reply === 'changed' && missing.some(isOpen)) terms.dropHeld({ keys: missing.filter(isOpen) })
      if (reply === 'changed') reply = null
      if (reply === null) continue
      if (reply === 'refused') {
        if (clock.now() >= patientUntilMs) throw (this.#owners.ranked(keys[0]!)[0] ?? owner).unreachable('get')
        await sleepThroughStop(this.#ctx, POLL_MS)
        this.#owners.update()
      } else if ('keptBy' in reply) {
        const keeper = this.#owners.keeper(reply.keptBy)
        if ((await this.#fetchFrom(keeper, reply.keys, reading, 'keeper')).length > 0) throw keeper.unreachable('get')
        const kept = new Set(reply.keys)
        missing = missing.filter((key) => !kept.has(key))
      } else if (source === owner.source) {
        missing = this.#accept(owner, missing, reply, sent, reading, role)
        fresh = missing
        tries++
      }
    }
    return missing
  }

  /** With write-behind the source may be out of date, and only an owner can tell. */
  get #mayLoadHere(): boolean {
    return this.#owners.terms.loads && !this.#owners.writeBehind
  }

  /** @throws the error, unless the values may be found without this owner */
  async #failed(owner: Owner, error: unknown, sent: Moment): Promise<void> {
    // Another load would add to that overload.
    if (isUnanswered(error) && isOverloaded(error.cause)) throw error
    const isOverdue = this.#ctx.clock.now() >= sent.atMs + this.#owners.terms.timeoutMs
    if (!isUnanswered(error) || error.reason === 'link-lost' || (error.reason === 'timeout' && isOverdue))
      return owner.missed(error)
    // The owner passes on the failed asks of its loader, and those look like its own silence. A load that has timed out may still run.
    if ((await owner.greet()) && (error.reason === 'timeout' || !this.#mayLoadHere)) throw error
  }

  /** @returns the keys whose value is too old */
  #accept(owner: Owner, keys: readonly string[], reply: Fetched, sent: Moment, reading: Reading, role: Role): string[] {
    const elapsedMs = this.#ctx.clock.now() - sent.atMs
    return keys.filter((key, i) => {
      const { value, storedAtMs, ttlMs, tags } = reply.found[i]!
      // A miss in a cache without a source has no age.
      if (value === undefined && owner.facts?.loads === false) {
        if (role === 'stand-in') this.#missWithout(this.#owners.ranked(key)[0])
        return false
      }
      // A keeper has the latest write. A floor would make the other keys of the slot load again.
      if (role !== 'keeper') {
        const floorMs = this.#owners.floors.answered(key, owner.source, sent, reply.askedAtMs)
        if (floorMs === null || storedAtMs <= floorMs) return true
      }
      const isHeld = owner.tag !== null && role === 'first' && this.#hot.read(key) >= this.#options.nearAfter
      const held = isHeld ? { ttlMs: Math.max(0, ttlMs - elapsedMs), tags: [owner.tag!, ...(tags ?? [])] } : null
      reading.found.set(key, new Loaded(value, held ?? { ttlMs: 0 }))
      return false
    })
  }

  async #withoutOwner(keys: readonly string[], reading: Reading, passed: readonly Owner[]): Promise<void> {
    const { terms, writeBehind, former } = this.#owners
    const mayHaveWrites = writeBehind ? [...passed, ...former].filter(({ hasEnded }) => !hasEnded) : []
    if (!terms.loads || !mayHaveWrites.every(({ isForeign }) => isForeign)) return void this.#missWithout(passed[0])
    // An owner of another version cannot serve its unsaved writes, but it can save them.
    if (mayHaveWrites.length > 0) await Promise.all(mayHaveWrites.map(({ ref }) => ref.ask('flush')))
    return this.#loadHere(keys, reading)
  }

  /** @throws unless the cache is known to have no source, so that undefined only means "not cached" */
  #missWithout(owner: Owner | undefined): void {
    const known = [...this.#owners.all, ...this.#owners.former].flatMap(({ facts }) => facts ?? [])
    if (known.length === 0 || known.some(({ loads }) => loads)) throw owner?.unreachable('get') ?? new NoCachesError()
    warnLimited(this.#ctx, 'keys are misses while their owner is unreachable', owner?.unreachable('get'))
  }

  /** Loads values without the owner. They are not held here, because no recall would reach this reader. */
  async #loadHere(keys: readonly string[], { found, load }: Reading): Promise<void> {
    const loaded = await this.load(keys, load.abort.signal)
    for (const key of keys) {
      this.#owners.floors.raise(key)
      found.set(key, new Loaded(loaded.get(key)?.value, { ttlMs: 0 }))
    }
  }

  async load(keys: readonly string[], signal: AbortSignal): Promise<Map<string, Loaded<unknown>>> {
    const { load, loadMany } = this.#options
    const whole = (value: Loadable<unknown>): Loaded<unknown> => (value instanceof Loaded ? value : new Loaded(value))
    if (loadMany !== undefined && (keys.length > 1 || load === undefined))
      return new Map(valuesOf(keys, await loadMany(keys, signal)).map((value, i) => [keys[i]!, whole(value)]))
    return new Map(await Promise.all(keys.map(async (key) => [key, whole(await load!(key, signal))] as const)))
  }
}

const COUNTERS = 4_096
/** All counts are halved after this many reads, so that old reads stop counting. */
const HALVED_EVERY = 8 * COUNTERS

/**
 * Counts reads by the hash of their key, in 4 KiB for any number of keys. Two keys share a counter with a probability
 * of 1 in 4,096.
 */
class HotKeys {
  readonly #counts = new Uint8Array(COUNTERS)
  #reads = 0

  /** Counts a read. @returns the recent reads of the key, including this one, at most 255 */
  read(key: string): number {
    if (++this.#reads % HALVED_EVERY === 0) for (let i = 0; i < COUNTERS; i++) this.#counts[i]! >>= 1
    const at = hash32(key, 1) % COUNTERS
    if (this.#counts[at]! < 255) this.#counts[at]!++
    return this.#counts[at]!
  }
}
