import { hash32 } from '@troupe/core'

/**
 * Short strings that caches keep on their shared server, beside the entries. The server may evict any of them. No method rejects:
 * a result is undefined if the server is unavailable.
 */
export interface Versions {
  /** Whether calls for different names take effect in order too. */
  readonly isOrdered: boolean
  /** Whether that order may hold only among the entry, version and locks of one key. */
  readonly isSharded: boolean
  /** Whether caches on this kind of server may commit entries. */
  readonly hasCommits: boolean
  /** Whether the server is being bypassed. */
  isAway(): boolean
  /** A string that no cache has used before. */
  unique(): string
  get(names: readonly string[], lease?: Lease): Promise<Seen | undefined>
  /** Sets a name that has no value. A later `get` tells which value counts. @returns false if the command has failed */
  add(name: string, value: string, ttlMs: number | null): Promise<boolean>
  /** @returns false if the command has failed */
  set(name: string, value: string, ttlMs: number | null): Promise<boolean>
  /** If the server is unavailable, the name is deleted when it is back. */
  delete(name: string): Promise<unknown>
  /** Adds 1 atomically. Also returns undefined if the client cannot do that. */
  increment(name: string): Promise<number | undefined>
  /** Lets an existing name live at least so long. */
  prolong(name: string, ttlMs: number | null): Promise<unknown>
  canCommit(key: string): boolean
  /**
   * If the versions of a key and of the namespace are unchanged, atomically stores an entry, and deletes the key's version and its lock.
   * An entry that has expired is deleted instead.
   *
   * @returns whether they were unchanged
   * @throws if the entry cannot be encoded
   */
  commit(key: string, versions: Seen, entry: unknown, expiresAtMs: number, nowMs: number): Promise<boolean | undefined>
  /**
   * Reads the entry of a key as soon as the server allows, and deletes it if it fails a test. No read returns such an entry meanwhile.
   *
   * @param isChange whether the version of the key is deleted first
   */
  verify(key: string, accepts: (entry: unknown) => boolean, isChange: boolean): Promise<void>
  /** Call it after a change. @returns false if the server may still have earlier entries of these keys, or these versions */
  confirm(keys: readonly string[], names: readonly string[]): Promise<boolean>
  /** The same after a `clear`. */
  confirmClear(): Promise<boolean>
  /** Starts a timer that does not keep the process running. */
  inBackground(delayMs: number, task: () => void): void
  /** Waits before the next poll. */
  pause(ms: number): Promise<void>
  /** Tries now to delete what has changed during an outage. @returns whether that has worked; null if nothing has changed */
  catchUp(): Promise<boolean> | null
  /** Calls `listener` for each failed or bypassed call of the store, until `signal` is aborted. */
  onFailure(listener: FailureListener, signal: AbortSignal): void
}

/** Values of versions, in the order of their names. Null stands for one that is unknown, and matches nothing. */
export type Seen = readonly (string | null)[]

/** Asks a read to create the version of a key whose entry is missing or expired. A server may ignore it. */
export interface Lease {
  readonly key: string
  readonly version: string
  /** How long the server keeps an expired entry. */
  readonly keepMs: number
}

/** @param news the error, if it is the first of an outage */
export type FailureListener = (key: string, news: { readonly error: unknown } | null) => void

/** The members by which a store tells a cache that other caches use it too. */
export interface Shareable {
  readonly sharedVersions?: Versions | undefined
  /** False if a new entry stays in this process. */
  readonly writesThrough?: boolean
  /** Forgets the copy of an entry in this process. Only a store that keeps such copies has it. */
  dropLocalCopy?(key: string): void
  /** Keeps an entry in this process, and never sends it to the server. */
  setLocalCopy?(key: string, value: unknown, expiresAtMs: number, nowMs: number): void
}

/** The version of the whole namespace, which `clear` deletes. */
export const GENERATION = 'generation'

/** How long a version or lock lives unless a running load or an entry prolongs it, in ms. */
export const LEASE_MS = 15_000

export function nameOfKey(key: string): string {
  return `key:${key}`
}

export function nameOfTag(tag: string): string {
  return `tag:${tag}`
}

export function nameOfLock(key: string, version: string): string {
  return `lock:${hash32(version).toString(36)}:${key}`
}

/** The key or tag that a name belongs to. Empty for the names of the whole namespace. */
export function subjectOf(name: string): string {
  return /^(?:key|tag|lock:\w+):(.*)/s.exec(name)?.[1] ?? ''
}

/** Reads versions, and creates those that are missing. */
export async function existing(versions: Versions, names: readonly string[], ttlMs: number | null): Promise<Seen> {
  const found = await versions.get(names)
  if (found === undefined) return names.map(() => null)
  if (!found.includes(null)) return found
  for (const [i, name] of names.entries()) if (found[i] === null) void versions.add(name, versions.unique(), ttlMs)
  return (await versions.get(names)) ?? found
}
