import { RenewedMap } from '@troupe/core/internal/kernel'
import type { Cached } from '../../cached.ts'
import { COUNTER, type InvalidationLog, positionOf } from './invalidation-log.ts'
import { existing, GENERATION, LEASE_MS, nameOfKey, nameOfTag, type Seen, type Versions } from './versions.ts'

/** An entry with the versions that it depends on. A value that was only `set` depends only on its tags. */
export interface Guarded extends Cached {
  /** The versions of the key and of the namespace. */
  readonly keyVersions?: Seen
  /** Replaces `keyVersions` in a committed entry: a hash of the generation. Each entry stores this name. */
  readonly gen?: number
  readonly tagVersions?: Seen
}

/** A key to load, with the entry that the load is to replace. */
export interface Wanted {
  readonly key: string
  readonly previous: Guarded | null
}

/** The versions from before a load. */
export interface Ticket extends Wanted, Start {
  /** The versions of the tags that the previous load of the key has returned. They decide if the log has a gap. */
  readonly tagVersions: ReadonlyMap<string, string | null>
  /** The version of the key after the load. */
  versionAtEnd: string | null
}

interface Start {
  readonly keyVersions: Seen
  readonly logPosition: number | null
  /** Whether the version of the key existed before, so that it may expire soon. */
  readonly isShared: boolean
}

/** The first character of a key's version while a cache saves that key. */
export const SAVING = '!'
/** The first character of a key's version that a commit may delete. The creators of other versions need them beyond the load. */
export const TEMPORARY = '~'
/** Only the versions that loads create have this character. */
const OF_LOAD = '.'

/** Maximum number of remembered hits, of misses, and of keys whose last load was discarded because of its tags. */
const MAX_KEYS = 10_000
/** A load that starts later than this after its miss reads the versions again, in ms. */
const MAX_MISS_AGE_MS = 1_000

/** Reads or creates the versions that a load needs before it starts, and keeps them from expiring until it ends. */
export class Tickets {
  readonly #versions: Versions
  readonly #log: InvalidationLog
  readonly #now: () => number
  readonly #prefix: string
  #created = 0
  readonly #misses = new Map<string, Start & { readonly atMs: number }>()
  /** Until when the entry of each recent hit is fresh. */
  readonly #hits = new RenewedMap<string, number>()
  readonly #discarded = new Map<string, readonly string[]>()
  readonly #running = new RenewedMap<Ticket, () => boolean>()
  #isRenewing = false

  constructor(versions: Versions, log: InvalidationLog, now: () => number, areTemporary: boolean) {
    this.#versions = versions
    this.#log = log
    this.#now = now
    this.#prefix = (areTemporary ? TEMPORARY : '') + versions.unique()
  }

  /**
   * Reads the versions beside an entry. If that has expired or is missing, the server creates the version of the key.
   *
   * @returns undefined if the server is unavailable
   */
  async lookUp(key: string, keepMs: number): Promise<Start | undefined> {
    const version = this.#newVersion()
    const found = await this.#versions.get([nameOfKey(key), GENERATION, COUNTER], { key, version, keepMs })
    this.#misses.delete(key)
    return (
      found && { keyVersions: found.slice(0, 2), logPosition: positionOf(found[2]), isShared: found[0] !== version }
    )
  }

  /** Whether a key probably has a fresh entry. Its read then needs no lease, whose script costs Redis ten times as much as `MGET`. */
  expectsHit(key: string, nowMs: number): boolean {
    return nowMs < (this.#hits.get(key) ?? 0)
  }

  hit(key: string, freshUntilMs: number): void {
    // Finding the oldest key of a full map would slow each hit.
    if (this.#hits.size >= MAX_KEYS) this.#hits.clear()
    this.#hits.set(key, freshUntilMs)
  }

  forgetHit(key: string): void {
    this.#hits.delete(key)
  }

  /** Lets the next load of a key start without a round trip. */
  missed(key: string, start: Start): void {
    const { keyVersions, logPosition } = start
    if (logPosition === null || keyVersions.includes(null) || keyVersions[0]!.startsWith(SAVING)) return
    remember(this.#misses, key, { ...start, atMs: this.#now() })
  }

  /** Lets the next load of a key read the versions of these tags before it starts. */
  discarded(key: string, tags: readonly string[]): void {
    remember(this.#discarded, key, tags)
  }

  /** @param isRunning whether the load may still return a value */
  async take({ key, previous }: Wanted, isRunning: () => boolean): Promise<Ticket> {
    const miss = this.#misses.get(key)
    const tags = this.#discarded.get(key) ?? []
    this.#misses.delete(key)
    this.#discarded.delete(key)
    const [start, ofTags] = await Promise.all([
      miss !== undefined && this.#now() < miss.atMs + MAX_MISS_AGE_MS ? miss : this.#start(key, previous),
      existing(this.#versions, tags.map(nameOfTag), LEASE_MS),
    ])
    const tagVersions = new Map(tags.map((tag, i) => [tag, ofTags[i]!]))
    const ticket = { ...start, key, previous, tagVersions, versionAtEnd: null }
    if (start.keyVersions.includes(null)) return ticket
    if (start.isShared || tags.length > 0) this.#renew(ticket)
    this.#running.set(ticket, isRunning)
    this.#renewLater()
    return ticket
  }

  end(ticket: Ticket): void {
    this.#running.delete(ticket)
    this.#misses.delete(ticket.key)
  }

  async #start(key: string, previous: Guarded | null): Promise<Start> {
    const name = nameOfKey(key)
    const created = this.#newVersion()
    void this.#versions.add(name, created, LEASE_MS)
    // The other loads of this turn create theirs first, and then all share one read.
    await null
    const [logPosition, [generation], found] = await Promise.all([
      this.#log.position(),
      existing(this.#versions, [GENERATION], null),
      this.#versions.get([name]),
    ])
    let version = found?.[0] ?? null
    const isShared = version !== created
    // A load must not share the version of a save in progress, because it may read the value from before that save.
    if (version?.startsWith(SAVING) && version !== previous?.keyVersions?.[0]) {
      version = this.#newVersion()
      await this.#versions.set(name, version, LEASE_MS)
    }
    return { keyVersions: [version, generation!], logPosition, isShared }
  }

  #newVersion(): string {
    return this.#prefix + OF_LOAD + (this.#created++).toString(36)
  }

  #renewLater(): void {
    if (this.#isRenewing) return
    this.#isRenewing = true
    this.#versions.inBackground(LEASE_MS / 3, () => {
      this.#isRenewing = false
      for (const [ticket, isRunning] of this.#running.entries()) {
        if (isRunning()) this.#renew(ticket)
        else this.#running.delete(ticket)
      }
      if (this.#running.size > 0) this.#renewLater()
    })
  }

  #renew({ key, tagVersions }: Ticket): void {
    const names = [nameOfKey(key), ...Array.from(tagVersions.keys(), nameOfTag)]
    for (const name of names) void this.#versions.prolong(name, LEASE_MS)
  }
}

export function isOfLoad(version: string): boolean {
  return version.includes(OF_LOAD)
}

/** @param entry may be that of any program */
export function isCommitted(entry: unknown): entry is Guarded {
  return (entry as Guarded | null | undefined)?.gen !== undefined
}

export function remember<T>(byKey: Map<string, T>, key: string, value: T): void {
  byKey.set(key, value)
  if (byKey.size > MAX_KEYS) byKey.delete(byKey.keys().next().value!)
}
