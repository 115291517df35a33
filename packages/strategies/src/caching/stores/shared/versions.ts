/**
 * Short strings that caches keep on their shared server, beside the entries. The server may evict any of them. No method rejects:
 * a result is undefined if the server is unavailable.
 */
export interface Versions {
  /** Whether calls for different names take effect in order too. */
  readonly isOrdered: boolean
  /** A string that no cache has used before. */
  unique(): string
  get(names: readonly string[]): Promise<readonly (string | null)[] | undefined>
  /** Sets a name that has no value. A later `get` tells which value counts. @returns false if the command has failed */
  add(name: string, value: string, ttlMs: number | null): Promise<boolean>
  set(name: string, value: string, ttlMs: number | null): Promise<unknown>
  /** If the server is unavailable, the name is deleted when it is back. */
  delete(name: string): Promise<unknown>
  /** Adds 1 atomically. Also returns undefined if the client cannot do that. */
  increment(name: string): Promise<number | undefined>
  /** Lets an existing name live at least so long. */
  prolong(name: string, ttlMs: number | null): Promise<unknown>
  /** Waits before the next poll. */
  pause(ms: number): Promise<void>
  /** Tries now to delete what has changed during an outage. @returns whether that has worked; null if nothing has changed */
  catchUp(): Promise<boolean> | null
  /** Calls `listener` for each failed or bypassed call of the store, until `signal` is aborted. */
  onFailure(listener: FailureListener, signal: AbortSignal): void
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
}

/** The version of the whole namespace, which `clear` deletes. */
export const GENERATION = 'generation'

/** How long a version lives before an entry prolongs it, in ms. A slower load is not cached. */
export const UNUSED_TTL_MS = 600_000
