import type { Clock, Ref } from '@troupe/core'
import { RevisionConflictError, unwrapped } from '../../rows/errors.ts'
import type {
  DeleteRequest,
  KeyspaceMessages,
  KeyspacePage,
  PutRequest,
  Versioned,
} from '../../rows/keyspace-messages.ts'
import type { Listing } from '../../rows/operations.ts'

/** Conditions of a change. */
export interface SwapOptions {
  /** The revision that the key must have; 0 if it must not exist. */
  readonly revision: number
  readonly above?: number
  readonly expiresAtMs?: number | undefined
}

/** Accesses the stored values behind a front. An instance serves one request. */
export class StoredValues {
  readonly #rows: Ref<KeyspaceMessages<unknown>>
  readonly #clock: Clock
  readonly #untilMs: number

  constructor(rows: Ref<KeyspaceMessages<unknown>>, clock: Clock, timeoutMs: number) {
    this.#rows = rows
    this.#clock = clock
    this.#untilMs = clock.now() + timeoutMs
  }

  get #options(): { readonly timeoutMs: number } {
    return { timeoutMs: Math.max(0, this.#untilMs - this.#clock.now()) }
  }

  async get<T>(key: string): Promise<Versioned<T> | undefined> {
    return (await unwrapped(this.#rows.ask('get', key, this.#options))) as Versioned<T> | undefined
  }

  /** Compare-and-swap. @returns the new revision; null on a revision conflict */
  swap(key: string, value: unknown, { expiresAtMs, ...conditions }: SwapOptions): Promise<number | null> {
    const ttlMs = expiresAtMs === undefined ? undefined : Math.max(0, expiresAtMs - this.#clock.wall())
    const request = { key, value, ...conditions, ...(ttlMs !== undefined && { ttlMs }) }
    return unlessConflict(this.put(request))
  }

  /** @returns null on a revision conflict */
  remove(key: string, conditions: SwapOptions): Promise<boolean | null> {
    return unlessConflict(this.delete({ key, ...conditions }))
  }

  put(request: PutRequest<unknown>): Promise<number> {
    return unwrapped(this.#rows.ask('put', request, this.#options))
  }

  delete(request: DeleteRequest): Promise<boolean> {
    return unwrapped(this.#rows.ask('delete', request, this.#options))
  }

  batch(requests: readonly (PutRequest<unknown> | DeleteRequest)[]): Promise<number> {
    return unwrapped(this.#rows.ask('batch', requests, this.#options))
  }

  async page<T>(listing: Listing): Promise<KeyspacePage<T>> {
    return (await unwrapped(this.#rows.ask('page', listing, this.#options))) as KeyspacePage<T>
  }
}

/** Translates a listing of row keys into one of stored keys with a prefix. */
export function storedListing({ start, end, ...listing }: Listing, prefix: string): Listing {
  return { ...listing, start: prefix + start, end: end === null ? prefixEnd(prefix) : prefix + end }
}

/** The smallest string that is greater than all strings with the prefix. */
export function prefixEnd(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1)
}

/** @returns null on a revision conflict */
export async function unlessConflict<T>(answer: Promise<T>): Promise<T | null> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof RevisionConflictError) return null
    throw error
  }
}
