import { hash32 } from '@troupe/core'
import type { Cached, StoreFor } from '../../cached.ts'
import type { Invalidation } from '../../distributed/messages.ts'
import type { TagTimes } from '../../tag-times.ts'
import { ConcurrentLoads } from './concurrent-loads.ts'
import { digestOf } from './digest.ts'
import { InvalidationLog } from './invalidation-log.ts'
import { LoadLocks } from './load-locks.ts'
import { namesOfSave, SaveMarks } from './save-marks.ts'
import { type Guarded, isCommitted, SAVING, TEMPORARY, type Ticket, Tickets, type Wanted } from './tickets.ts'
import {
  existing,
  GENERATION,
  LEASE_MS,
  nameOfKey,
  nameOfLock,
  nameOfTag,
  type Seen,
  type Shareable,
  type Versions,
} from './versions.ts'

export type { Ticket }

/** The cache that uses the store. */
interface SharingCache {
  /** Its invalidations, which take effect here before they reach the server. */
  readonly tags: TagTimes
  readonly stamp: () => number
  /** How long it keeps expired values. */
  readonly keepMs: number
  readonly hasLoader: boolean
  readonly writesBehind: boolean
}

interface Load {
  readonly ticket: Ticket
  readonly cached: Cached
}

/** How long a copy in this process is used before its versions are checked again, in ms. */
const TRUST_MS = 1_000
/** How much longer than its entry a version lives, in ms. */
const MARGIN_MS = 2_000

/**
 * Makes one cache of all caches on a server. Each key and each tag has a random version there, which a change deletes. A value is
 * valid only if the versions from before it was read from the source still exist. The version of its key is checked in one of two ways:
 *
 * - A *committed* entry was stored by a script that compared the version, and then deleted it. A change deletes the version first and the
 *   entry second, so the commit either fails or is undone.
 * - Any other entry names the version, and each reader compares it. That needs no transaction, which memjs lacks, and also works for
 *   a copy in memory. It costs a second key.
 *
 * An eviction, a crash or a delayed command can only cause a miss.
 */
export class SharedStore implements StoreFor<unknown> {
  readonly name: string
  readonly time: 'monotonic' | 'wall'
  readonly locks: LoadLocks
  readonly saveMarks: SaveMarks
  readonly concurrentLoads: ConcurrentLoads
  readonly #store: StoreFor<unknown> & Shareable
  readonly #versions: Versions
  readonly #log: InvalidationLog
  readonly #tickets: Tickets
  readonly #cache: SharingCache
  readonly #commits: boolean
  /** When each copy in this process was last known to be valid. Null if the store keeps no copies. */
  readonly #checkedAtMs: WeakMap<Cached, number> | null
  /** The latest `set` of each key, while it waits for its versions. */
  readonly #setting = new Map<string, { readonly cached: Cached; done?: Promise<unknown> }>()
  readonly #saving = new WeakMap<Cached, Guarded>()
  /** Keys whose load is being checked. A read of their entry needs no lease. */
  readonly #finishing = new Set<string>()
  /** Ends when the server has all earlier invalidations of this cache. */
  #invalidating: Promise<unknown> = Promise.resolve()

  constructor(store: StoreFor<unknown> & Shareable, versions: Versions, cache: SharingCache) {
    this.name = store.name
    this.time = store.time
    this.locks = new LoadLocks(versions)
    this.saveMarks = new SaveMarks(versions)
    this.concurrentLoads = new ConcurrentLoads(cache.stamp)
    this.#store = store
    this.#versions = versions
    this.#log = new InvalidationLog(versions)
    this.#cache = cache
    this.#checkedAtMs = store.dropLocalCopy === undefined ? null : new WeakMap()
    this.#commits = versions.hasCommits && this.#checkedAtMs === null && !cache.writesBehind
    this.#tickets = new Tickets(versions, this.#log, cache.stamp, this.#commits)
  }

  get(key: string, nowMs: number): unknown {
    const setting = this.#setting.get(key)?.cached
    if (setting !== undefined) return this.#cache.tags.hasInvalidated(setting) ? undefined : setting
    const found = this.#store.get(key, nowMs) as Guarded | Promise<Guarded | undefined> | undefined
    if (found === undefined) return undefined
    if (found instanceof Promise) return this.#checkEntry(key, found, nowMs)
    const checkedAtMs = this.#checkedAtMs?.get(found) ?? 0
    const isSuspect = this.#cache.tags.hasInvalidated(found, checkedAtMs)
    return nowMs < checkedAtMs + TRUST_MS && !isSuspect ? found : this.#checkCopy(key, found, isSuspect, nowMs)
  }

  /** An entry that has expired already only removes the previous one. */
  set(key: string, cached: Guarded, expiresAtMs: number, nowMs: number): unknown {
    this.#setting.delete(key)
    this.#tickets.forgetHit(key)
    this.concurrentLoads.forget(key)
    if (cached.keyVersions !== undefined) return this.#putLoaded(key, cached, expiresAtMs, nowMs)
    if (expiresAtMs <= nowMs) return this.delete(key)
    // A tier that has a copy assumes that the server has no entry, but another cache may have committed one.
    if (this.#versions.hasCommits && this.#store.writesThrough === false) this.#store.dropLocalCopy?.(key)
    const saved = this.#saving.get(cached)
    if (saved !== undefined) return this.#putSaved(key, saved, expiresAtMs, nowMs)
    const hasCopies = this.#checkedAtMs !== null
    if (cached.tags === null && !hasCopies)
      return Promise.all([this.#versions.delete(nameOfKey(key)), this.#store.set(key, cached, expiresAtMs, nowMs)])

    const done = this.#guard(key, cached, hasCopies ? this.#versions.unique() : null).then((guarded) => {
      const latest = this.#setting.get(key)
      if (latest?.cached !== cached) return latest?.done
      this.#setting.delete(key)
      return this.#put(key, guarded, expiresAtMs, nowMs)
    })
    this.#setting.set(key, { cached, done })
    return done
  }

  async delete(key: string): Promise<boolean> {
    this.#setting.delete(key)
    this.#tickets.forgetHit(key)
    this.concurrentLoads.forget(key)
    const [, isDeleted] = await Promise.all([this.#versions.delete(nameOfKey(key)), this.#store.delete(key)])
    return isDeleted
  }

  clear(): void | Promise<void> {
    this.#setting.clear()
    return this.#store.clear()
  }

  size(): number | Promise<number> {
    return this.#store.size()
  }

  async invalidate(tags: readonly string[]): Promise<void> {
    // The log comes first. A load that misses the record has then read its versions before they are deleted.
    const done = this.#log
      .append(tags)
      .then(() => Promise.all(tags.map((tag) => this.#versions.delete(nameOfTag(tag)))))
    this.#invalidating = this.#invalidating.then(() => done)
    await done
  }

  /** Call it after a change. @returns false if the server may still have values from before */
  confirm({ keys = [], tags = [], all = false }: Invalidation): Promise<boolean> {
    if (all) return this.#versions.confirmClear()
    return this.#versions.confirm(keys, [...keys.map(nameOfKey), ...tags.map(nameOfTag)])
  }

  /** Invalidates the values of a key that were loaded, or are being loaded. */
  async invalidateLoaded(key: string): Promise<void> {
    if (this.#versions.hasCommits) await this.#versions.verify(key, (entry) => !isCommitted(entry), true)
    else await this.#versions.delete(nameOfKey(key))
  }

  /**
   * Deletes the entry of a key, and gives the key a new version. The `set` of `cached` after its save can then tell whether another
   * cache has used the key meanwhile. Call `saveMarks.end` later.
   *
   * @returns false if the server may still have the previous value
   */
  async beforeSave(key: string, cached: Cached): Promise<boolean> {
    const { isOrdered } = this.#versions
    const marking = this.saveMarks.begin(key)
    // A load that has the new version must find the mark.
    if (!isOrdered) await marking
    const clearing = Promise.all([
      this.#guard(key, cached, SAVING + this.#versions.unique()),
      // A read with a lease finds out whether the server runs scripts.
      this.#commits && !this.#versions.canCommit(key) ? this.#tickets.lookUp(key, 0) : null,
      // The new version ends neither a committed entry nor one that was only set.
      this.#store.delete(key),
      marking,
    ])
    if (!isOrdered) await clearing
    const [[guarded], marked] = await Promise.all([clearing, this.saveMarks.check(key)])
    this.#saving.set(cached, guarded)
    // Without its version, neither this value nor that of the other save is stored.
    if (marked === 'contended') await this.delete(key)
    return marked !== 'unreachable'
  }

  /** @param isRunning whether the value of a load may still be stored. Its version expires soon after it returns false */
  beforeLoad<W extends Wanted>(loads: readonly W[], isRunning: (load: W) => boolean): Promise<Ticket[]> {
    return Promise.all(loads.map((load) => this.#tickets.take(load, () => isRunning(load))))
  }

  /**
   * The lock to hold while a loaded value is stored. Null if waiting could not end with the value of another cache: new entries
   * stay in their process, or a copy of the previous entry hides the one on the server.
   */
  versionToLock(ticket: Ticket, previous: Cached | null): string | null {
    if (this.#store.writesThrough === false) return null
    if (previous !== null && this.#checkedAtMs?.has(previous)) return null
    const [version = null] = ticket.keyVersions
    return version === null ? null : nameOfLock(ticket.key, version)
  }

  /** Returns the entries to store. Null stands for a value that some cache has changed or invalidated since its ticket, or is saving. */
  async afterLoad(loads: readonly Load[]): Promise<(Cached | null)[]> {
    for (const { ticket, cached } of loads) {
      this.#tickets.end(ticket)
      this.concurrentLoads.loaded(ticket.key, cached)
      this.#finishing.add(ticket.key)
    }
    const checkingTags = this.#checkTags(loads)
    // An ordered server reads the versions before the caller's read of the entries. That read then sees the commit that deleted one.
    if (!this.#versions.isOrdered) await checkingTags
    const keys = loads.map(({ ticket }) => ticket.key)
    const present = await this.#versions.get([GENERATION, ...keys.map(nameOfKey), ...keys.flatMap(namesOfSave)])
    const ofTags = await checkingTags
    return loads.map(({ ticket, cached }, i): Guarded | null => {
      const { key, keyVersions, previous } = ticket
      this.#finishing.delete(key)
      ticket.versionAtEnd = present?.[i + 1] ?? null
      if (present === undefined || keyVersions.includes(null)) return { ...cached, keyVersions: [null, null] }
      const marksAt = 1 + keys.length + 2 * i
      const isBeingSaved = present[marksAt] !== null || present[marksAt + 1] !== null
      if (isBeingSaved || !matches(keyVersions, [present[i + 1]!, present[0]!])) {
        // The version may have been evicted. Readers of the new value must not get the previous one afterwards.
        if (isCommitted(previous)) void this.#versions.verify(key, isStoredAtOtherTime(previous.storedAtMs), false)
        return null
      }
      if (cached.tags === null) return { ...cached, keyVersions }
      const tagVersions = ofTags[i]!
      if (tagVersions !== null) return { ...cached, keyVersions, tagVersions }
      this.#tickets.discarded(key, cached.tags)
      return null
    })
  }

  /** Returns the versions of the tags of each load, or null if one may have been invalidated since its ticket. */
  async #checkTags(loads: readonly Load[]): Promise<(Seen | null)[]> {
    const allTags = [...new Set(loads.flatMap(({ cached }) => cached.tags ?? []))]
    if (allTags.length === 0) return loads.map(() => [])
    await this.#invalidating
    const { isOrdered, isSharded } = this.#versions
    const names = allTags.map(nameOfTag)
    // Creating them first saves two round trips if one is missing.
    if (isOrdered) for (const name of names) void this.#versions.add(name, this.#versions.unique(), LEASE_MS)
    const reading = isOrdered ? this.#versions.get(names) : existing(this.#versions, names, LEASE_MS)
    // The log must not be read before the versions.
    if (!isOrdered || isSharded) await reading
    const positions = [...new Set(loads.map(({ ticket }) => ticket.logPosition))]
    const logs = await Promise.all(positions.map((position) => this.#log.since(position)))
    const found = await reading
    const byTag = new Map(allTags.map((tag, i) => [tag, found?.[i] ?? null]))
    return loads.map(({ ticket, cached }) => {
      const tags = cached.tags ?? []
      const isLogged = logs[positions.indexOf(ticket.logPosition)]!
      const isValid = tags.every((tag) => !isLogged(tag) || ticket.tagVersions.get(tag) === byTag.get(tag))
      return isValid ? tags.map((tag) => byTag.get(tag)!) : null
    })
  }

  // Reads

  async #checkEntry(key: string, reading: Promise<Guarded | undefined>, nowMs: number): Promise<Guarded | undefined> {
    const { hasLoader, keepMs } = this.#cache
    // The store sends the read of the entry and that of its versions in one request.
    const mayLease = hasLoader && this.#versions.hasCommits && !this.#finishing.has(key)
    const needsLease = mayLease && !this.#tickets.expectsHit(key, nowMs)
    const starting = needsLease ? this.#tickets.lookUp(key, keepMs) : undefined
    const versions = starting?.then((start) => start?.keyVersions) ?? this.#versions.get([nameOfKey(key), GENERATION])
    const entry = await reading
    const valid = entry && (await this.#isValid(entry, await versions)) === true ? entry : undefined
    if (valid !== undefined && valid.freshUntilMs > nowMs) {
      if (mayLease) this.#tickets.hit(key, valid.freshUntilMs)
      return valid
    }
    this.#tickets.forgetHit(key)
    const start = await starting
    if (start !== undefined) this.#tickets.missed(key, start)
    return valid
  }

  async #checkCopy(key: string, copy: Guarded, isSuspect: boolean, nowMs: number): Promise<unknown> {
    const askedAtMs = this.#cache.stamp()
    const isValid = await this.#isValid(copy, await this.#versions.get([nameOfKey(key), GENERATION]))
    if (isValid === undefined) return isSuspect ? undefined : copy
    // A copy without versions cannot be checked, so it is read again.
    if (isValid && copy.keyVersions !== undefined) {
      this.#checkedAtMs?.set(copy, askedAtMs)
      return copy
    }
    if (this.#store.get(key, nowMs) === copy) this.#store.dropLocalCopy?.(key)
    return this.#checkEntry(key, Promise.resolve(this.#store.get(key, nowMs) as Guarded | undefined), nowMs)
  }

  /** @returns undefined if the server is unavailable */
  async #isValid(entry: Guarded, ofKey: Seen | undefined): Promise<boolean | undefined> {
    const { keyVersions, gen, tags, tagVersions } = entry
    if (ofKey === undefined) return undefined
    if (keyVersions !== undefined && !matches(keyVersions, ofKey)) return false
    if (gen !== undefined && gen !== hash32(ofKey[1] ?? '')) return false
    if (!Array.isArray(tags)) return true
    await this.#invalidating
    const ofTags = await this.#versions.get(tags.map(nameOfTag))
    return ofTags && matches(tagVersions, ofTags)
  }

  // Writes

  /** Replaces the version of a key, or deletes it. @returns the entry with its versions */
  async #guard(key: string, cached: Cached, version: string | null): Promise<Guarded> {
    const name = nameOfKey(key)
    const [, tagVersions, [generation]] = await Promise.all([
      version === null ? this.#versions.delete(name) : this.#versions.set(name, version, LEASE_MS),
      this.#tagVersions(cached.tags ?? []),
      version === null ? [] : existing(this.#versions, [GENERATION], null),
    ])
    return version === null
      ? { ...cached, tagVersions }
      : { ...cached, tagVersions, keyVersions: [version, generation!] }
  }

  #put(key: string, entry: Guarded, expiresAtMs: number, nowMs: number): unknown {
    if (this.#cache.tags.hasInvalidated(entry)) return this.#store.delete(key)
    this.#checkedAtMs?.set(entry, this.#cache.stamp())
    const names = (entry.tags ?? []).map(nameOfTag)
    if (entry.keyVersions !== undefined) names.push(nameOfKey(key))
    return Promise.all([this.#store.set(key, entry, expiresAtMs, nowMs), this.#prolong(names, expiresAtMs - nowMs)])
  }

  async #putLoaded(key: string, entry: Guarded, expiresAtMs: number, nowMs: number): Promise<unknown> {
    const [version = null] = entry.keyVersions!
    if (version === null) {
      // Without the server, only the memory of a tiered store can use the entry.
      this.#checkedAtMs?.set(entry, this.#cache.stamp())
      if (expiresAtMs > nowMs) this.#store.setLocalCopy?.(key, entry, expiresAtMs, nowMs)
      else this.#store.dropLocalCopy?.(key)
    } else if (version.startsWith(TEMPORARY) && this.#canCommit(key, entry)) {
      if ((await this.#commit(key, entry, expiresAtMs, nowMs)) !== undefined) return
    } else return expiresAtMs > nowMs ? this.#put(key, entry, expiresAtMs, nowMs) : this.delete(key)
    // Readers have seen a value that the server lacks. Another value there may be older.
    return this.#versions.verify(key, hasDigest(digestOf(entry.value)), false)
  }

  async #putSaved(key: string, entry: Guarded, expiresAtMs: number, nowMs: number): Promise<void> {
    if (this.#canCommit(key, entry)) {
      if ((await this.#commit(key, entry, expiresAtMs, nowMs)) !== true) await this.delete(key)
      return
    }
    const reading = this.#versions.get([nameOfKey(key)])
    const [present] = await Promise.all([reading, this.#put(key, entry, expiresAtMs, nowMs)])
    // Another cache has loaded or saved the key meanwhile. Only the source knows which value is the latest.
    if (present?.[0] !== entry.keyVersions![0]) await this.delete(key)
  }

  #canCommit(key: string, entry: Guarded): boolean {
    if (!this.#commits || entry.keyVersions!.includes(null) || this.#cache.tags.hasInvalidated(entry)) return false
    return this.#versions.canCommit(key)
  }

  /** @returns whether the entry is stored; undefined if that is unknown */
  async #commit(key: string, entry: Guarded, expiresAtMs: number, nowMs: number): Promise<boolean | undefined> {
    const { keyVersions = [], tagVersions = [], ...cached } = entry
    const [version, generation] = keyVersions
    const committed = { ...cached, gen: hash32(generation!), ...(cached.tags !== null && { tagVersions }) }
    try {
      const [isStored] = await Promise.all([
        this.#versions.commit(key, keyVersions, committed, expiresAtMs, nowMs),
        this.#prolong((entry.tags ?? []).map(nameOfTag), expiresAtMs - nowMs),
      ])
      if (isStored) this.locks.deleted(nameOfLock(key, version!))
      return isStored
    } catch (error) {
      // The value cannot be encoded. Other caches must not keep reading the previous one.
      await this.delete(key)
      throw error
    }
  }

  async #prolong(names: readonly string[], lifeMs: number): Promise<void> {
    if (lifeMs <= 0) return
    const ttlMs = lifeMs === Number.POSITIVE_INFINITY ? null : Math.ceil(lifeMs) + MARGIN_MS
    await Promise.all(names.map((name) => this.#versions.prolong(name, ttlMs)))
  }

  async #tagVersions(tags: readonly string[]): Promise<Seen> {
    if (tags.length === 0) return []
    await this.#invalidating
    return existing(this.#versions, tags.map(nameOfTag), LEASE_MS)
  }
}

function matches(seen: Seen | undefined, present: Seen): boolean {
  return present.every((version, i) => version !== null && version === seen?.[i])
}

// Tests of entries on the server, which may be those of any program. They outlive their load, so they hold no value.

function isStoredAtOtherTime(storedAtMs: number): (entry: unknown) => boolean {
  return (entry) => !isCommitted(entry) || entry.storedAtMs !== storedAtMs
}

function hasDigest(digest: number): (entry: unknown) => boolean {
  return (entry) => {
    const { value, expiresAtMs } = (entry ?? {}) as { value?: unknown; expiresAtMs?: number }
    // A tiered store wraps its entries.
    return digest === digestOf(expiresAtMs === undefined ? value : (value as Cached | undefined)?.value)
  }
}
