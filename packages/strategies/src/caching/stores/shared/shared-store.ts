import type { Cached, StoreFor } from '../../cached.ts'
import type { TagTimes } from '../../tag-times.ts'
import { InvalidationLog } from './invalidation-log.ts'
import { LoadLocks } from './load-locks.ts'
import { GENERATION, type Shareable, UNUSED_TTL_MS, type Versions } from './versions.ts'

/** Values of versions, in the order of their names. Null stands for one that is unknown, and matches nothing. */
type Seen = readonly (string | null)[]

/** An entry with the versions that it depends on. Troupe 0.2.0 ignores both fields, and writes neither. */
interface Guarded extends Cached {
  /** The versions of the key and of the namespace. A value that was only `set` needs none. */
  readonly keyVersions?: Seen
  readonly tagVersions?: Seen
}

/** The versions from before a load. */
export interface Ticket {
  readonly key: string
  readonly keyVersions: Seen
  readonly logPosition: number | null
  /** The versions that the previous load of the key has seen, by tag. They decide if the log has a gap. */
  readonly tagVersions: ReadonlyMap<string, string | null> | undefined
}

/** How long a copy in this process is used before its versions are checked again, in ms. */
const TRUST_MS = 1_000
/** The first character of a key's version while a cache saves that key. */
const SAVING = '!'
/** Maximum number of keys whose last load was discarded because of its tags. */
const MAX_DISCARDED = 10_000

/**
 * Makes one cache of all caches on a server. Each key and each tag has a random version there, which a change deletes. An entry names
 * the versions from before its value was read from the source, and is a miss unless they still exist.
 *
 * Readers do the check, so writers need no transaction, which memjs lacks. An eviction, a crash or a delayed command can only
 * cause a miss.
 */
export class SharedStore implements StoreFor<unknown> {
  readonly name: string
  readonly time: 'monotonic' | 'wall'
  readonly locks: LoadLocks
  readonly #store: StoreFor<unknown> & Shareable
  readonly #versions: Versions
  readonly #log: InvalidationLog
  /** The invalidations of this cache, which take effect here before they reach the server. */
  readonly #tags: TagTimes
  readonly #stamp: () => number
  /** When each copy in this process was last known to be valid. Null if the store keeps no copies. */
  readonly #checkedAtMs: WeakMap<Cached, number> | null
  /** The latest `set` of each key, while it waits for its versions. */
  readonly #setting = new Map<string, { readonly cached: Cached; done?: Promise<unknown> }>()
  readonly #saving = new WeakMap<Cached, Guarded>()
  readonly #discarded = new Map<string, Ticket['tagVersions']>()
  /** Ends when the server has all earlier invalidations of this cache. */
  #invalidating: Promise<unknown> = Promise.resolve()

  constructor(store: StoreFor<unknown> & Shareable, versions: Versions, tags: TagTimes, stamp: () => number) {
    this.name = store.name
    this.time = store.time
    this.locks = new LoadLocks(versions)
    this.#store = store
    this.#versions = versions
    this.#log = new InvalidationLog(versions)
    this.#tags = tags
    this.#stamp = stamp
    this.#checkedAtMs = store.dropLocalCopy === undefined ? null : new WeakMap()
  }

  get(key: string, nowMs: number): unknown {
    const setting = this.#setting.get(key)?.cached
    if (setting !== undefined) return this.#tags.hasInvalidated(setting) ? undefined : setting
    const found = this.#store.get(key, nowMs) as Guarded | Promise<Guarded | undefined> | undefined
    if (found === undefined) return undefined
    if (found instanceof Promise) return this.#checkEntry(key, found)
    const checkedAtMs = this.#checkedAtMs?.get(found) ?? 0
    const isSuspect = this.#tags.hasInvalidated(found, checkedAtMs)
    return nowMs < checkedAtMs + TRUST_MS && !isSuspect ? found : this.#checkCopy(key, found, isSuspect, nowMs)
  }

  set(key: string, cached: Guarded, expiresAtMs: number, nowMs: number): unknown {
    this.#setting.delete(key)
    if (cached.keyVersions !== undefined) return this.#put(key, cached, expiresAtMs, nowMs)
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

  /** Invalidates the values of a key that were loaded, or are being loaded. */
  async invalidateLoaded(key: string): Promise<void> {
    await this.#versions.delete(nameOfKey(key))
  }

  /** Marks a key, so that the `set` of this entry after its save can tell whether another cache has used the key meanwhile. */
  async beforeSave(key: string, cached: Cached): Promise<void> {
    this.#saving.set(cached, await this.#guard(key, cached, SAVING + this.#versions.unique()))
  }

  /** @param loads each key, with the entry that the load is to replace */
  async beforeLoad(loads: readonly { readonly key: string; readonly previous: Guarded | null }[]): Promise<Ticket[]> {
    const names = loads.map(({ key }) => nameOfKey(key))
    this.#create(names, UNUSED_TTL_MS)
    // The other loads of this turn create theirs first, and then all share one read.
    await null
    const [logPosition, [generation], found] = await Promise.all([
      this.#log.position(),
      this.#existing([GENERATION], null),
      this.#versions.get(names),
    ])
    const tickets = loads.map(async ({ key, previous }, i) => {
      let version = found?.[i] ?? null
      // A load must not share the version of a save in progress, because it may read the value from before that save.
      if (version?.startsWith(SAVING) && version !== previous?.keyVersions?.[0]) {
        version = this.#versions.unique()
        await this.#versions.set(nameOfKey(key), version, UNUSED_TTL_MS)
      }
      const tagVersions = this.#discarded.get(key)
      this.#discarded.delete(key)
      return { key, keyVersions: [version, generation!], logPosition, tagVersions }
    })
    return Promise.all(tickets)
  }

  /**
   * The version to lock while a loaded value is stored. Null if waiting could not end with the value of another cache: new entries
   * stay in their process, or a copy of the previous entry hides the one on the server.
   */
  versionToLock(ticket: Ticket, previous: Cached | null): string | null {
    if (this.#store.writesThrough === false) return null
    if (previous !== null && this.#checkedAtMs?.has(previous)) return null
    return ticket.keyVersions[0] ?? null
  }

  /** Returns the entries to store. Null stands for a value that some cache has changed or invalidated since its ticket. */
  async afterLoad(loads: readonly { readonly ticket: Ticket; readonly cached: Cached }[]): Promise<(Cached | null)[]> {
    const allTags = [...new Set(loads.flatMap(({ cached }) => cached.tags ?? []))]
    const found = await this.#tagVersions(allTags)
    const byTag = new Map(allTags.map((tag, i) => [tag, found[i]!]))
    const [isLogged, present] = await Promise.all([
      allTags.length === 0 ? () => false : this.#log.since(loads[0]!.ticket.logPosition),
      this.#versions.get([GENERATION, ...loads.map(({ ticket }) => nameOfKey(ticket.key))]),
    ])
    return loads.map(({ ticket, cached }, i): Guarded | null => {
      const { key, keyVersions } = ticket
      // Without the server, only the memory of a tiered store can use the entry.
      if (present === undefined || keyVersions.includes(null)) return { ...cached, keyVersions: [null, null] }
      if (!matches(keyVersions, [present[i + 1]!, present[0]!])) return null
      if (cached.tags === null) return { ...cached, keyVersions }
      if (cached.tags.every((tag) => !isLogged(tag) || ticket.tagVersions?.get(tag) === byTag.get(tag)))
        return { ...cached, keyVersions, tagVersions: cached.tags.map((tag) => byTag.get(tag)!) }
      this.#discarded.set(key, byTag)
      if (this.#discarded.size > MAX_DISCARDED) this.#discarded.delete(this.#discarded.keys().next().value!)
      return null
    })
  }

  // Reads

  async #checkEntry(key: string, reading: Promise<Guarded | undefined>): Promise<Guarded | undefined> {
    // The store sends both reads in one request.
    const versions = this.#versions.get([nameOfKey(key), GENERATION])
    const entry = await reading
    return entry && (await this.#isValid(entry, await versions)) === true ? entry : undefined
  }

  async #checkCopy(key: string, copy: Guarded, isSuspect: boolean, nowMs: number): Promise<unknown> {
    const askedAtMs = this.#stamp()
    const isValid = await this.#isValid(copy, await this.#versions.get([nameOfKey(key), GENERATION]))
    if (isValid === undefined) return isSuspect ? undefined : copy
    // A copy without versions cannot be checked, so it is read again.
    if (isValid && copy.keyVersions !== undefined) {
      this.#checkedAtMs?.set(copy, askedAtMs)
      return copy
    }
    if (this.#store.get(key, nowMs) === copy) this.#store.dropLocalCopy?.(key)
    return this.#checkEntry(key, Promise.resolve(this.#store.get(key, nowMs) as Guarded | undefined))
  }

  /** @returns undefined if the server is unavailable */
  async #isValid({ keyVersions, tags, tagVersions }: Guarded, ofKey: Seen | undefined): Promise<boolean | undefined> {
    if (ofKey === undefined) return undefined
    if (keyVersions !== undefined && !matches(keyVersions, ofKey)) return false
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
      version === null ? this.#versions.delete(name) : this.#versions.set(name, version, UNUSED_TTL_MS),
      this.#tagVersions(cached.tags ?? []),
      version === null ? [] : this.#existing([GENERATION], null),
    ])
    return version === null
      ? { ...cached, tagVersions }
      : { ...cached, tagVersions, keyVersions: [version, generation!] }
  }

  #put(key: string, entry: Guarded, expiresAtMs: number, nowMs: number): unknown {
    if (this.#tags.hasInvalidated(entry)) return this.#store.delete(key)
    this.#checkedAtMs?.set(entry, this.#stamp())
    const stored = this.#store.set(key, entry, expiresAtMs, nowMs)
    const names = (entry.tags ?? []).map(nameOfTag)
    if (entry.keyVersions !== undefined) names.push(nameOfKey(key))
    const ttlMs = expiresAtMs === Number.POSITIVE_INFINITY ? null : Math.ceil(expiresAtMs - nowMs) + UNUSED_TTL_MS / 2
    return Promise.all([stored, ...names.map((name) => this.#versions.prolong(name, ttlMs))])
  }

  async #putSaved(key: string, entry: Guarded, expiresAtMs: number, nowMs: number): Promise<void> {
    const reading = this.#versions.get([nameOfKey(key)])
    const [present] = await Promise.all([reading, this.#put(key, entry, expiresAtMs, nowMs)])
    // Another cache has loaded or saved the key meanwhile. Only the source knows which value is the latest.
    if (present?.[0] !== entry.keyVersions![0]) await this.delete(key)
  }

  async #tagVersions(tags: readonly string[]): Promise<Seen> {
    if (tags.length === 0) return []
    await this.#invalidating
    return this.#existing(tags.map(nameOfTag), UNUSED_TTL_MS)
  }

  /** Reads versions, and creates those that are missing. */
  async #existing(names: readonly string[], ttlMs: number | null): Promise<Seen> {
    const found = await this.#versions.get(names)
    if (found === undefined) return names.map(() => null)
    if (!found.includes(null)) return found
    this.#create(
      names.filter((_, i) => found[i] === null),
      ttlMs,
    )
    return (await this.#versions.get(names)) ?? found
  }

  #create(names: readonly string[], ttlMs: number | null): void {
    for (const name of names) void this.#versions.add(name, this.#versions.unique(), ttlMs)
  }
}

function matches(seen: Seen | undefined, present: Seen): boolean {
  return present.every((version, i) => version !== null && version === seen?.[i])
}

function nameOfKey(key: string): string {
  return `key:${key}`
}

function nameOfTag(tag: string): string {
  return `tag:${tag}`
}
