import { createSystem, type Ref } from '@troupe/core'
import type { Assertions } from '@troupe/core/testing'
import { type Cache, type CacheOptions, type CacheStore, cache, Loaded, WriteBehind } from '../caching/index.ts'

type Rule = (t: Assertions, connect: () => Promise<CacheStore>) => Promise<void>
type CacheRef = Ref<Cache<number>>

/** One row, whose next load or save can be held after it has taken effect. */
class Row {
  value: number | undefined = 1
  loads = 0
  #hold: ((release: () => void) => void) | null = null

  /** @returns when the next call has arrived, with the function that lets it return */
  hold(): Promise<() => void> {
    return new Promise((resolve) => {
      this.#hold = resolve
    })
  }

  async load(): Promise<Loaded<number>> {
    const loaded = new Loaded(this.value, { tags: ['prices'] })
    this.loads++
    await this.#pass()
    return loaded
  }

  async save(value: number | undefined): Promise<void> {
    this.value = value
    await this.#pass()
  }

  async #pass(): Promise<void> {
    const hold = this.#hold
    this.#hold = null
    if (hold !== null) await new Promise<void>(hold)
  }
}

interface Stage {
  readonly a: CacheRef
  readonly b: CacheRef
  readonly row: Row
  readonly store: CacheStore
  /** Opens one more cache on the server. Its values are the row times its version. */
  withVersion(version: number): Promise<CacheRef>
  /** Reads a key twice, so that the server has stored it. */
  warm(ref: CacheRef): Promise<unknown>
}

function rule(check: (t: Assertions, stage: Stage) => Promise<void>, options: CacheOptions<number> | null = {}): Rule {
  return async (t, connect) => {
    const system = await createSystem({ name: 'test', askTimeoutMs: 60_000, log: false })
    const row = new Row()
    const source: CacheOptions<number> = { load: () => row.load(), save: (_key, value) => row.save(value), ...options }
    const open = async (): Promise<CacheRef> =>
      system.spawn(cache<number>(await connect(), options === null ? {} : source))
    const withVersion = async (version: number): Promise<CacheRef> => {
      const load = (): Promise<Loaded<number>> =>
        row.load().then(({ value, options }) => new Loaded(value! * version, options))
      return system.spawn(cache<number>(await connect(), { ...source, load, version }))
    }
    const warm = (ref: CacheRef): Promise<unknown> => ref.ask('get', 'k').then(() => ref.ask('get', 'k'))
    await check(t, { a: await open(), b: await open(), row, store: await connect(), warm, withVersion })
    await system.stop()
  }
}

const CHANGES: Record<string, (ref: CacheRef) => Promise<void>> = {
  delete: (ref) => ref.ask('delete', 'k'),
  invalidate: (ref) => ref.ask('invalidate', ['prices']),
  clear: (ref) => ref.ask('clear'),
  set: (ref) => ref.ask('set', { key: 'k', value: 2 }),
}

/** The rules of two caches on one server, by title. `connect` makes a store with a client of its own. */
export const sharedCacheRules: Record<string, Rule> = {
  'an invalidation of another tag does not discard a load': rule(async (t, { a, b, row, warm }) => {
    const reading = warm(a)
    const release = await row.hold()
    await Promise.all([a, b].map((ref) => ref.ask('invalidate', ['other'])))
    release()
    await reading
    t.deepEqual([await b.ask('get', 'k'), row.loads], [1, 1])
  }),

  'the slower of two saves does not cache its older value': rule(async (t, { a, b, row }) => {
    const writing = a.ask('set', { key: 'k', value: 2 })
    const release = await row.hold()
    await b.ask('set', { key: 'k', value: 3 })
    release()
    await writing
    t.deepEqual([await a.ask('get', 'k'), await b.ask('get', 'k')], [3, 3])
  }),

  'a value that was loaded before a write-behind save is gone after it': rule(
    async (t, { a, b, store, warm }) => {
      await a.ask('set', { key: 'k', value: 2 })
      await store.delete('k')
      await warm(b)
      await a.ask('flush')
      t.is(await b.ask('get', 'k'), 2)
    },
    { writes: new WriteBehind({ delayMs: 600_000 }) },
  ),

  'tagged writes and invalidations that nobody awaits keep their order': rule(async (t, { a, b }) => {
    const keys = ['invalidated', 'deleted', 'kept']
    const changes = [
      a.ask('set', { key: 'invalidated', value: 1, tags: ['t'] }),
      a.ask('invalidate', ['t']),
      a.ask('set', { key: 'deleted', value: 1, tags: ['t'] }),
      a.ask('delete', 'deleted'),
      a.ask('set', { key: 'kept', value: 1, tags: ['t'] }),
      a.ask('set', { key: 'kept', value: 2, tags: ['t'] }),
    ]
    t.deepEqual(await a.ask('getMany', keys), [undefined, undefined, 2])
    await Promise.all(changes)
    t.deepEqual(await b.ask('getMany', keys), [undefined, undefined, 2])
  }, null),

  'a write-behind write is saved although another version has replaced its entry': rule(
    async (t, { a, warm, withVersion }) => {
      const tens = await withVersion(10)
      await a.ask('set', { key: 'k', value: 2 })
      await warm(tens)
      t.is(await a.ask('get', 'k'), 2)
      await a.ask('flush')
      t.is(await tens.ask('get', 'k'), 20)
    },
    { writes: new WriteBehind({ delayMs: 600_000 }) },
  ),

  'an entry of 0.2.0 is a hit until it is deleted': rule(async (t, { a, b, store }) => {
    const never = Number.POSITIVE_INFINITY
    await store.set('k', { value: 0, storedAtMs: 1, freshUntilMs: never, tags: null }, never, 0)
    t.is(await a.ask('get', 'k'), 0)
    await b.ask('delete', 'k')
    t.is(await a.ask('get', 'k'), 1)
  }),
}

for (const [name, change] of Object.entries(CHANGES)) {
  sharedCacheRules[`${name} ends the value that another cache has stored`] = rule(async (t, { a, b, row, warm }) => {
    await warm(a)
    t.deepEqual([await b.ask('get', 'k'), row.loads], [1, 1])
    row.value = 2
    await change(b)
    t.is(await a.ask('get', 'k'), 2)
  })

  sharedCacheRules[`${name} ends the value of another version, which is a miss for all others`] = rule(
    async (t, { a, row, warm, withVersion }) => {
      const [tens, hundreds] = [await withVersion(10), await withVersion(100)]
      t.deepEqual([await warm(a), await warm(hundreds), await warm(tens), row.loads], [1, 100, 10, 3])
      row.value = 2
      await change(hundreds)
      t.is(await warm(tens), 20)
      await change(a)
      t.deepEqual([await tens.ask('get', 'k'), row.loads], [20, 5])
    },
  )

  sharedCacheRules[`${name} ends the value that another cache is loading`] = rule(async (t, { a, b, row }) => {
    const early = a.ask('get', 'k')
    const release = await row.hold()
    row.value = 2
    await change(b)
    const late = a.ask('get', 'k')
    await a.ask('flush')
    release()
    await early
    t.deepEqual([await late, await a.ask('get', 'k'), await b.ask('get', 'k')], [2, 2, 2])
  })
}
