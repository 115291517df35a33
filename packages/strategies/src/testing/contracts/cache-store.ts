import type { Assertions, TestRunner } from '@troupe/core/testing'
import { withAssertions } from '@troupe/core/testing/internal'
import type { CacheStore } from '../../caching/stores/store.ts'

/** An empty store for one test. */
export interface CacheStoreFixture {
  readonly store: CacheStore
  /** Called after the test. */
  close?(): void | Promise<void>
  /** False for a store whose `size` is NaN. Default true. */
  readonly counts?: boolean
}

/**
 * Tests the rules of a `CacheStore`.
 *
 * ```ts
 * cacheStoreContract(test, 'map', () => ({ store: new MapStore() }))
 * ```
 * @param make called once for each test; tests may run concurrently
 * @param cannot the reason to skip all tests, such as a missing server
 */
export function cacheStoreContract(
  runner: TestRunner,
  name: string,
  make: () => CacheStoreFixture | Promise<CacheStoreFixture>,
  cannot: string | null = null,
): void {
  const test = withAssertions(runner)
  for (const [title, check] of Object.entries(RULES)) {
    const run = async (t: Assertions): Promise<void> => {
      const fixture = await make()
      try {
        await check(t, fixture)
      } finally {
        await fixture.close?.()
      }
    }
    if (cannot === null) test(`${name}: ${title}`, run)
    else test.skip(`${name}: ${title} [${cannot}]`, run)
  }
}

const NEVER = Number.POSITIVE_INFINITY

const RULES: Record<string, (t: Assertions, fixture: CacheStoreFixture) => Promise<void>> = {
  'get returns the last value of a key, and undefined for others': async (t, { store, counts = true }) => {
    await store.set('a', 1, NEVER, 0)
    await store.set('b', 2, NEVER, 0)
    await store.set('a', 3, NEVER, 0)

    t.is(await store.get('a', 0), 3)
    t.is(await store.get('b', 0), 2)
    t.is(await store.get('c', 0), undefined)
    t.is(await store.size(), counts ? 2 : Number.NaN)
  },

  'delete removes a key, and clear removes all': async (t, { store, counts = true }) => {
    for (const key of ['a', 'b', 'c']) await store.set(key, key, NEVER, 0)
    await store.delete('a')
    await store.delete('none')

    t.is(await store.get('a', 0), undefined)
    t.is(await store.get('b', 0), 'b')
    await store.clear()
    t.is(await store.get('b', 0), undefined)
    t.is(await store.size(), counts ? 0 : Number.NaN)
  },

  'get returns falsy, nested and binary values as they were set': async (t, { store }) => {
    const values = [null, false, 0, '', { list: [1, { deep: 'yes' }] }, Uint8Array.of(1, 2, 255)]
    for (const [i, value] of values.entries()) await store.set(`${i}`, value, NEVER, 0)

    for (const [i, value] of values.entries()) {
      const found = await store.get(`${i}`, 0)
      t.deepEqual(found instanceof Uint8Array ? [...found] : found, value instanceof Uint8Array ? [...value] : value)
    }
  },

  'any string is a key': async (t, { store, counts = true }) => {
    const keys = ['', '__proto__', 'constructor', 'ünï/cödé 🎭', 'a\u0000b', 'x'.repeat(600)]
    for (const key of keys) await store.set(key, `value of ${key}`, NEVER, 0)

    for (const key of keys) t.is(await store.get(key, 0), `value of ${key}`)
    t.is(await store.size(), counts ? keys.length : Number.NaN)
  },

  'keys with different lone surrogates are different keys': async (t, { store, counts = true }) => {
    const cut = [0, 1, 20, 61, 62, 63, 64, 200, 600].map((length) => 'x'.repeat(length))
    const keys = cut.flatMap((text) => ['\ud83c', '\ud83d', '\ude00'].flatMap((half) => [text + half, half + text]))
    const distinct = [...new Set([...keys, '\ufffd', 'x\ufffd'])]
    for (const key of distinct) await store.set(key, [key, { [key]: key }], NEVER, 0)

    for (const key of distinct) t.deepEqual(await store.get(key, 0), [key, { [key]: key }])
    t.is(await store.size(), counts ? distinct.length : Number.NaN)
    for (const key of distinct) await store.delete(key)
    for (const key of distinct) t.is(await store.get(key, 0), undefined)
  },

  'calls for one key take effect in order, awaited or not': async (t, { store }) => {
    const calls = [store.set('a', 1, NEVER, 0), store.delete('a'), store.set('a', 2, NEVER, 0)]
    const last = [store.set('b', 1, NEVER, 0), store.delete('b')]
    await Promise.all([...calls, ...last])

    t.is(await store.get('a', 0), 2)
    t.is(await store.get('b', 0), undefined)
  },

  'get returns the result of earlier calls that nobody has awaited': async (t, { store }) => {
    await Promise.all(['a', 'b', 'c'].map((key) => store.set(key, 1, NEVER, 0)))
    const calls: unknown[] = [store.set('a', 2, NEVER, 0), store.delete('b')]
    const changed = await Promise.all(['a', 'b', 'c'].map((key) => store.get(key, 0)))
    calls.push(store.clear(), store.set('c', 3, NEVER, 0))
    const cleared = ['a', 'b', 'c'].map((key) => store.get(key, 0))

    t.deepEqual(changed, [2, undefined, 1])
    t.deepEqual(await Promise.all(cleared), [undefined, undefined, 3])
    await Promise.all(calls)
    t.is(await store.get('c', 0), 3)
  },
}
