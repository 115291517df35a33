import type { ExecutionContext, TestFn } from 'ava'
import {
  ByColumn,
  ByRange,
  ColumnGroups,
  type KeyChange,
  type Keyspace,
  type KeyspaceOptions,
  type ListOptions,
  type WatchOptions,
} from '../index.ts'

/** Two nodes with one engine, on real or on virtual time. */
export interface KeyspacesUnderTest {
  /** Joins a keyspace on the first or the second node. */
  join<V>(node: 0 | 1, options?: KeyspaceOptions): Keyspace<V>
  /** Awaits work while time passes. */
  during<T>(work: Promise<T>): Promise<T>
  until(what: string, holds: () => boolean): Promise<void>
}

const PATIENT = { timeoutMs: 60_000 } as const

/** Tests the keyspaces of an engine. */
export function keyspaceContract(
  test: TestFn,
  name: string,
  start: (t: ExecutionContext) => Promise<KeyspacesUnderTest>,
): void {
  const listed = async (rows: Keyspace<never>, options: ListOptions): Promise<string[]> => {
    const keys: string[] = []
    for await (const { key } of rows.list({ ...PATIENT, ...options })) keys.push(key)
    return keys
  }

  test(`${name}: a keyspace checks revisions, and counts concurrent updates of two nodes exactly`, async (t) => {
    const { join, during } = await start(t)
    const a = join<number>(0)
    const b = join<number>(1)
    const revision = await during(a.put('x', 0, { revision: 0 }))
    t.deepEqual(await during(b.get('x')), { value: 0, revision })
    t.like(await t.throwsAsync(during(b.put('x', 1, { revision: 0 }))), { code: 'REVISION_CONFLICT', revision })
    const count = async (rows: Keyspace<number>): Promise<void> => {
      for (let i = 0; i < 15; i++) await rows.update('x', (n = 0) => n + 1, PATIENT)
    }
    await during(Promise.all([a, a, b, b].map(count)))
    t.is((await during(a.get('x')))?.value, 60)
    t.deepEqual(await during(Promise.all([a.delete('x'), a.delete('x')])), [true, false])
  })

  for (const options of [{}, { partition: new ByRange() }])
    test(`${name}: a keyspace lists in pages, in both directions (${options.partition?.name ?? 'hash'})`, async (t) => {
      const { join, during } = await start(t)
      const a = join<never>(0, options)
      const b = join<never>(1, options)
      const keys = ['', '\0', '\ud800', '\uff5e', ...Array.from({ length: 1_200 }, (_, i) => `k/${i}`)].sort()
      await during(Promise.all(keys.map((key) => a.put(key, 1 as never, PATIENT))))
      t.deepEqual(await during(listed(b, {})), keys)
      t.deepEqual(await during(listed(b, { reverse: true })), keys.toReversed())
      t.deepEqual(await during(listed(b, { prefix: 'k/119', limit: 3 })), ['k/119', 'k/1190', 'k/1191'])
    })

  test(`${name}: a watch gets each change of another node once, also an expiry, and resumes`, async (t) => {
    const { join, during, until } = await start(t)
    const a = join<number>(0, { partition: new ByRange() })
    const b = join<number>(1, { partition: new ByRange() })
    const watched = (options: WatchOptions) => {
      const seen: string[] = []
      const note = ({ key, value }: KeyChange<number>): number => seen.push(`${key}=${value}`)
      return { seen, watch: b.watch({ prefix: 'k', ...options }, note) }
    }
    const first = watched({})
    await during(
      a.batch([
        { key: 'k2', value: 1 },
        { key: 'k1', value: 2 },
        { key: 'other', value: 3 },
      ]),
    )
    await during(a.delete('k0'))
    await during(a.put('k2', 4, { ttlMs: 50, ...PATIENT }))
    await until('the watch lacks changes', () => first.seen.length >= 4)
    t.deepEqual(first.seen, ['k2=1', 'k1=2', 'k2=4', 'k2=undefined'])
    first.watch()
    await during(a.put('k3', 5))
    const resumed = watched({ after: first.watch.position() })
    const initial = watched({ initial: true })
    await until('a watch lacks rows', () => resumed.seen.length >= 1 && initial.seen.length >= 2)
    t.deepEqual([resumed.seen, initial.seen], [['k3=5'], ['k1=2', 'k3=5']])
  })

  test(`${name}: a batch stores a value of 15 MiB under the longest key, and deletes another key`, async (t) => {
    const { join, during } = await start(t)
    const rows = join<Uint8Array>(0, { shards: 1 })
    const key = 'k'.repeat(1_024)
    const value = new Uint8Array(15 * 1024 * 1024 - 5).fill(7, -1)
    await during(rows.put('gone', new Uint8Array(1), PATIENT))
    await during(rows.batch([{ key: 'gone' }, { key, value }], PATIENT))
    const [large, gone] = await during(Promise.all([rows.get(key, PATIENT), rows.get('gone', PATIENT)]))
    t.deepEqual([large?.value.length, large?.value.at(-1), gone], [value.length, 7, undefined])
  })

  test(`${name}: a keyspace places rows by a column`, async (t) => {
    const { join, during } = await start(t)
    const rows = join<never>(0, { partition: new ByColumn({ column: 'city' }) })
    const revision = await during(rows.put('ada', { city: 'London' } as never))
    t.true((await during(rows.put('ada', { city: 'Turin' } as never, { revision }))) > revision)
    t.deepEqual(
      [await during(listed(rows, { column: 'London' })), await during(listed(rows, { column: 'Turin' }))],
      [[], ['ada']],
    )
  })

  test(`${name}: a keyspace keeps groups of columns apart, and refuses a node with another partition`, async (t) => {
    const { join, during } = await start(t)
    const rows = join<object>(0, { partition: new ColumnGroups({ groups: { profile: ['name'], counts: ['visits'] } }) })
    await during(rows.put('ada', { name: 'Ada', visits: 1 }))
    await during(rows.put('ada', { visits: 2 }))
    t.deepEqual((await during(rows.get('ada')))?.value, { name: 'Ada', visits: 2 })
    await t.throwsAsync(during(join(1).get('ada')), { code: 'KEYSPACE_OPTIONS' })
  })
}
