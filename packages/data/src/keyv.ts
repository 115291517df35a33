import { InvalidOptionError } from '@troupe/core'
import type { Keyspace } from './keyspace/keyspace.ts'

/** The number of concurrent requests of `clear`. */
const CLEAR_CONCURRENCY = 100

/** The stores of each keyspace in this process. */
const storesOf = new WeakMap<Keyspace<unknown>, Set<KeyvStore>>()

/**
 * Lets [Keyv](https://keyv.org) store its values in a keyspace, with their TTL. Give each namespace its own `KeyvStore`; the stores
 * may share the keyspace.
 *
 * Leave Keyv's `useKeyPrefix` option on. If several namespaces share a store, `clear` fails, because Keyv 5 does not say which
 * namespace to clear. Clearing namespace `a` also clears a nested namespace `a:b`, unless the same process has a store for `a:b`.
 *
 * ```ts
 * const sessions = new Keyv({ store: new KeyvStore(keyspace(system, 'sessions')), namespace: 'web' })
 * await sessions.set('ada', { cart: ['tea'] }, 60_000)
 * ```
 */
export class KeyvStore {
  /** Keyv 5 offers its `iterator` only for known dialects. The etcd dialect lists keys by prefix, as this store does. */
  readonly opts: { readonly dialect: string } = { dialect: 'etcd' }
  /** Keyv 5 sets it, and prefixes all keys with it. It is undeclared at run time, because Keyv 6 prefixes keys only if it is absent. */
  declare namespace?: string | undefined
  readonly #rows: Keyspace<unknown>
  /** The namespaces of the instances of Keyv that have used this store before the latest one. */
  readonly #earlier = new Set<string | undefined>()
  #isUsed = false

  constructor(rows: Keyspace<unknown>) {
    this.#rows = rows
    storesOf.getOrInsert(rows, new Set()).add(this)
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.#rows.get(key))?.value as Value | undefined
  }

  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    await this.#rows.put(key, value, ttlMs === undefined ? {} : { ttlMs })
    return true
  }

  delete(key: string): Promise<boolean> {
    return this.#rows.delete(key)
  }

  /** Deletes the keys of the namespace, or all keys if there is none. Keys that are added concurrently may remain. */
  async clear(): Promise<void> {
    this.#checkNamespace()
    let deletions: Promise<boolean>[] = []
    const prefix = prefixOf(this.namespace)
    // The keys of the namespace `a:b` start with the prefix of `a` too.
    const nested = [...storesOf.get(this.#rows)!]
      .map(({ namespace }) => prefixOf(namespace))
      .filter((other) => prefix !== '' && other !== prefix && other.startsWith(prefix))
    for await (const { key } of this.#rows.list(prefix)) {
      if (nested.some((other) => key.startsWith(other))) continue
      deletions.push(this.#rows.delete(key))
      if (deletions.length < CLEAR_CONCURRENCY) continue
      await Promise.all(deletions)
      deletions = []
    }
    await Promise.all(deletions)
  }

  async *iterator<Value>(namespace?: string): AsyncGenerator<(string | Awaited<Value> | undefined)[], void> {
    for await (const { key, value } of this.#rows.list(prefixOf(namespace))) yield [key, value as Awaited<Value>]
  }

  /** Keyv 5 calls this once, before it sets `namespace`. There are no events: Keyv reports a request that is rejected. */
  on(): this {
    if (this.#isUsed) this.#earlier.add(this.namespace)
    this.#isUsed = true
    return this
  }

  /** Keyv 5 does not tell a store which instance calls it, so a shared store would clear the namespace that was set last. */
  #checkNamespace(): void {
    const namespaces = [...new Set([...this.#earlier, this.namespace])]
    if (namespaces.length > 1) {
      const expected =
        'the same in every Keyv instance that shares this store; give each instance its own new KeyvStore(keyspace)'
      throw new InvalidOptionError('KeyvStore.clear', 'namespace', expected, namespaces.join(', '))
    }
  }
}

function prefixOf(namespace: string | undefined): string {
  return namespace === undefined || namespace === '' ? '' : `${namespace}:`
}
