import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import suite, { keyvIteratorTests } from '@keyv/test-suite'
import { type Actor, type ActorSystem, type AskOptions, actor, createSystem, memorySeeds, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import { hasSmallDisks, withSmallDisk } from '@troupe/test-tools/small-disk'
import { manualRuntime, within } from '@troupe/testkit'
import { memoryNetwork } from '@troupe/transport-memory'
import test, { type ExecutionContext } from 'ava'
import Keyv from 'keyv'
import { statusOf } from '../embedded/control/status.ts'
import { togetherMoves } from '../embedded/placement/rules/leaders.ts'
import { type PlanOptions, placed } from '../embedded/placement/rules/replicas.ts'
import type { LedShard } from '../embedded/placement/snapshot.ts'
import { Consensus } from '../embedded/replication/consensus.ts'
import type { Replication } from '../embedded/replication/replication.ts'
import {
  ByRange,
  type KeyChange,
  type Keyspace,
  type KeyspaceOptions,
  keyspace,
  type ListOptions,
  RevisionConflictError,
} from '../index.ts'
import { KeyvStore } from '../keyv.ts'
import { KeyspaceLimitError } from '../rows/errors.ts'
import { lmdbRows } from '../rows/files/lmdb.ts'
import type { RowsClient } from '../shards/group-client.ts'
import { firstMap, type Group, type Replica, type ShardMap } from '../shards/shard-map.ts'
import { ASK, simulated } from '../testing/simulated.ts'

async function alone<V>(t: ExecutionContext, options?: KeyspaceOptions): Promise<Keyspace<V>> {
  const system = await createSystem({ name: 'alone', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  return keyspace<V>(system, 'seats', { inMemory: true, ...options })
}

test.serial('one process without options stores, changes and deletes rows [real time]', async (t) => {
  const seats = await alone<{ guest: string }>(t)
  const revision = await seats.put('a', { guest: 'ada' }, { revision: 0 })
  t.deepEqual(await seats.get('a'), { value: { guest: 'ada' }, revision })
  const error = await t.throwsAsync(seats.put('a', { guest: 'bob' }, { revision: 0 }), {
    instanceOf: RevisionConflictError,
  })
  t.is(error?.revision, revision)
  t.deepEqual(await seats.update('a', (seat) => ({ guest: `${seat?.guest} and bob` })), { guest: 'ada and bob' })
  t.is(await seats.update('a', () => undefined), undefined)
  t.is(await seats.get('a'), undefined)
  t.false(await seats.delete('a'))
})

test.serial(
  'list and watch take a prefix together with other options, but not with start or end [real time]',
  async (t) => {
    const seats = await alone<number>(t)
    for (const key of ['a', 'row/1', 'row/2', 'row0']) await seats.put(key, 1)

    const listed: string[] = []
    for await (const { key } of seats.list({ prefix: 'row/', reverse: true })) listed.push(key)
    const watched: string[] = []
    await new Promise<void>((resolve) =>
      t.teardown(seats.watch({ prefix: 'row/', initial: true }, ({ key }) => watched.push(key) === 2 && resolve())),
    )

    t.deepEqual(listed, ['row/2', 'row/1'])
    t.deepEqual(watched.sort(), ['row/1', 'row/2'])
    t.throws(() => seats.watch({ prefix: 'row/', start: 'row/2' }, () => {}), { code: 'INVALID_OPTION' })
  },
)

for (const partition of [undefined, new ByRange()]) {
  test.serial(
    `list returns each key once and in order, with a partition by ${partition?.name ?? 'hash'} [real time]`,
    async (t) => {
      const seats = await alone(t, { shards: 4, ...(partition && { partition }) })
      const keys = Array.from({ length: 1_200 }, (_, i) => `row/${String(i).padStart(4, '0')}`)
      await Promise.all(['before', 'row', 'row0', ...keys].map((key, i) => seats.put(key, i)))
      const listed = async (range: string | ListOptions): Promise<string[]> => {
        const found: string[] = []
        for await (const { key } of seats.list(range)) found.push(key)
        return found
      }
      t.deepEqual(await listed('row/'), keys)
      t.deepEqual(await listed({ start: 'row/0005', end: 'row/0008' }), keys.slice(5, 8))
      t.deepEqual(await listed({ reverse: true, limit: 1_100, end: 'row0' }), keys.toReversed().slice(0, 1_100))
      t.deepEqual((await listed({})).length, keys.length + 3)
    },
  )
}

test.serial('a key or a value above its limit is refused, and nothing is stored [real time]', async (t) => {
  const seats = await alone(t, { shards: 1 })
  for (const [key, value, reason] of [
    ['k'.repeat(1_025), 1, 'key'],
    ['茶'.repeat(634), 1, 'key'],
    ['k', new Uint8Array(15 * 1024 * 1024 - 4), 'value'],
  ] as const) {
    const error = await t.throwsAsync(seats.put(key, value), { instanceOf: KeyspaceLimitError })
    t.is(error?.reason, reason)
  }
  t.is(await seats.get('k'), undefined)
})

slowTest('200,000 writes and as many reads of one shard are answered when they come at once [release]', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'alone', runtime, log: false })
  const seats = keyspace<number>(system, 'seats', { shards: 1 })
  await within(runtime, seats.put('first', 0))
  const keys = Array.from({ length: 200_000 }, (_, i) => `${i % 100}`)

  const revisions = await within(runtime, Promise.all(keys.map((key) => seats.put(key, 1))))
  const rows = await within(runtime, Promise.all(keys.map((key) => seats.get(key))))

  t.is(new Set(revisions).size, keys.length)
  t.true(rows.every((row) => row?.value === 1))
  await within(runtime, system.stop())
})

test.serial(
  'updates of one key on one node call their functions once each, in order, also after one has thrown [real time]',
  async (t) => {
    const counts = await alone<number>(t)
    const calls: number[] = []
    const numbers = Array.from({ length: 100 }, (_, i) => i)
    const add =
      (i: number) =>
      (count = 0) => {
        calls.push(i)
        if (i === 50) throw new RangeError('no')
        return count + 1
      }
    await counts.put('total', 0)

    await Promise.allSettled(numbers.map((i) => counts.update('total', add(i))))

    t.deepEqual(calls, numbers)
    t.is((await counts.get('total'))?.value, 99)
  },
)

slowTest('an update keeps its time limit and its signal behind one that gets no answer', async (t) => {
  const { world, on, during } = await simulated<number>(['a', 'b', 'c'], () => ({}))
  await during(on('a').put('total', 0, ASK))
  await world.advance(5_000)
  for (const name of ['b', 'c']) world.crash(name)
  const update = (options: AskOptions) =>
    on('a')
      .update('total', () => 1, options)
      .catch(() => world.nowMs)
  const startMs = world.nowMs
  const abort = new AbortController()

  const [, hasty, aborted] = [update(ASK), update({ timeoutMs: 100 }), update({ ...ASK, signal: abort.signal })]
  abort.abort()

  t.is(await during(aborted), startMs)
  t.true((await during(hasty))! - startMs <= 200)
})

slowTest('many large rows can be read at the same time from any node [real time] [release]', async (t) => {
  const [seeds, network] = [memorySeeds(), memoryNetwork()]
  const start = async (name: string): Promise<Keyspace<string>> => {
    const membership = { minMembers: 2, foundAfterMs: 100 }
    const system = await createSystem({ name, transport: network.transport(), seeds, membership, log: false })
    t.teardown(() => system.stop())
    seeds.add(system.address)
    return keyspace<string>(system, 'large', { inMemory: true, shards: 1 })
  }
  const nodes = await Promise.all(['a', 'b'].map(start))
  const options = { timeoutMs: 60_000 }
  const value = 'v'.repeat(1_000_000)
  const keys = Array.from({ length: 20 }, (_, i) => `${i}`)
  for (const key of keys) await nodes[0]!.put(key, value, options)
  for (const rows of nodes) {
    const found = await Promise.all(keys.map((key) => rows.get(key, options)))
    t.true(found.every((row) => row?.value === value))
  }
})

test('a key with a time to live does not exist after it, and its row is deleted', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'alone', runtime, log: false })
  const seats = keyspace<number>(system, 'seats', { shards: 2 })
  await within(runtime, seats.put('a', 1, { ttlMs: 60_000 }))
  for (const value of [1, 2]) {
    await within(runtime, seats.put('b', value, { revision: 0, ttlMs: 100 }))
    t.is((await within(runtime, seats.get('b')))?.value, value)
    await runtime.advance(100)
  }
  t.is(await within(runtime, seats.get('b')), undefined)
  t.is((await within(runtime, seats.get('a')))?.value, 1)
  t.false(await within(runtime, seats.delete('b')))
  await within(runtime, system.stop())
})

for (const place of ['memory', 'files']) {
  slowTest(`rows in ${place} are there again after a restart, if the node has a disk [real time]`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-keyspace-'))
    t.teardown(() => rmSync(folder, { recursive: true }))
    for (const start of [1, 2, 3]) {
      const system = await createSystem({ name: 'alone', askTimeoutMs: 60_000, log: false })
      const rows = place === 'files' ? { rows: await lmdbRows({ path: join(folder, 'rows') }) } : {}
      const counts = keyspace<number>(system, 'counts', { disk: nodeDisk(folder), shards: 4, ...rows })
      for (const key of ['a', 'b', 'c']) t.is(await counts.update(key, (n = 0) => n + 1), start)
      await system.stop()
    }
  })
}

slowTest('keyspaces whose rows are in the same folder keep them apart [real time]', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-keyspace-'))
  const system = await createSystem({ name: 'alone', askTimeoutMs: 60_000, log: false })
  t.teardown(() => rmSync(folder, { recursive: true }))
  t.teardown(() => system.stop())
  const path = join(folder, 'rows')
  const [one, other] = [await lmdbRows({ path }), await lmdbRows({ path })]
  const all = [one, other, other, other].map((rows, i) =>
    keyspace<number>(system, `k${i}`, { disk: nodeDisk(folder), shards: 1, rows }),
  )
  await Promise.all(all.map((rows, i) => rows.put('key', i)))
  for (const [i, rows] of all.entries()) t.is((await rows.get('key'))?.value, i)
})

if (isSlow && !hasSmallDisks()) test.skip('LMDB does not end the process on a full disk [needs unshare]', () => {})
else
  slowTest(
    'LMDB does not end the process on a full disk, and no acknowledged row is lost [real time] [release]',
    async (t) => {
      const folder = mkdtempSync(join(tmpdir(), 'troupe-keyspace-'))
      t.teardown(() => rmSync(folder, { recursive: true }))
      const program = [process.execPath, 'scripts/run.mjs', 'packages/data/src/testing/full-disk.ts', folder]
      const { stdout } = await promisify(execFile)('unshare', withSmallDisk(folder, 4, program))
      const { stored, lost, refusal } = JSON.parse(stdout)
      t.true(stored > 0)
      t.is(lost, 0)
      t.regex(refusal, /the cache's disk is full/)
    },
  )

test('a failed request that nobody awaits is an event, and the process goes on', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'alone', runtime, log: false })
  const forgotten: string[] = []
  system.events.subscribe((event) => void (event.type === 'unawaited-ask' && forgotten.push(event.message)))
  const seats = keyspace<number>(system, 'seats')
  await within(runtime, seats.put('a', 1))

  void seats.put('a', 2, { revision: 99 })
  void seats.delete('a', { revision: 99 })
  void seats.batch([])
  void seats.update('a', () => JSON.parse('{'))
  await runtime.advance(1_000)

  t.deepEqual(forgotten.sort(), ['batch', 'delete', 'put', 'update'])
  await within(runtime, system.stop())
})

slowTest(
  'a node whose folder is in use takes the place of no other one, and uses the keyspace [real time]',
  async (t) => {
    const [seeds, network] = [memorySeeds(), memoryNetwork()]
    const folder = mkdtempSync(join(tmpdir(), 'troupe-keyspace-'))
    t.teardown(() => rmSync(folder, { recursive: true }))
    const start = async (name: string): Promise<{ rows: Keyspace<number>; errors: string[] }> => {
      const errors: string[] = []
      const system = await createSystem({
        name,
        transport: network.transport(),
        seeds,
        membership: { foundAfterMs: 100 },
        log: (level, _path, message, data) => {
          if (level === 'error') errors.push(`${message}: ${(data as { readonly code?: string }).code}`)
        },
      })
      t.teardown(() => system.stop())
      seeds.add(system.address)
      return { rows: keyspace<number>(system, 'rows', { disk: nodeDisk(folder), shards: 2 }), errors }
    }
    const first = await start('first')
    await first.rows.put('k', 1)
    const second = await start('second')
    t.is((await second.rows.get('k'))?.value, 1)
    await second.rows.put('k', 2)
    // The requests may be answered before the node has tried to lock its folder.
    while (second.errors.length === 0) await second.rows.put('k', 2)
    const { nodes } = await second.rows.status()
    t.deepEqual(nodes.map(({ name, copies, problem }) => [name, copies, /use .* for/.test(problem ?? '')]).sort(), [
      ['first', 2, false],
      ['second', 0, true],
    ])
    t.is(second.errors.length, 1)
    t.regex(second.errors[0] ?? '', /cannot load its replicas.*FILE_IN_USE/)
  },
)

/** Collects the changes of a range. Resolves with them when a key called `last` has a value. */
function watched(rows: Keyspace<number>, initial: boolean): Promise<KeyChange<number>[]> {
  return new Promise((resolve) => {
    const changes: KeyChange<number>[] = []
    const unwatch = rows.watch({ initial }, (change) => {
      changes.push(change)
      if (change.key !== 'last' || change.value === undefined) return
      unwatch()
      resolve(changes)
    })
  })
}

test.serial('watch gives the present rows, then each change once [real time]', async (t) => {
  const rows = await alone<number>(t, { shards: 1 })
  await rows.put('a', 1)
  await rows.put('b', 1)
  await rows.delete('b')
  const changes = watched(rows, true)
  await rows.put('a', 2)
  await rows.delete('a')
  await rows.put('last', 1)
  const [first, ...others] = (await changes).map(({ key, value }) => [key, value])
  t.true(['a', 'last'].includes(String(first![0])))
  t.deepEqual(others.at(-1) ?? first, ['last', 1])
  const values = (await changes).flatMap(({ key, value }) => (key === 'a' ? [value] : []))
  t.deepEqual(values, [1, 2, undefined].slice(3 - values.length))
})

test.serial('a batch needs keys of one shard [real time]', async (t) => {
  const rows = await alone<number>(t)
  const changes = Array.from({ length: 20 }, (_, i) => ({ key: `k${i}`, value: i }))
  t.is((await t.throwsAsync(rows.batch(changes), { instanceOf: KeyspaceLimitError }))?.reason, 'shards')
  t.is((await t.throwsAsync(rows.batch([]), { instanceOf: KeyspaceLimitError }))?.reason, 'batch')
  t.is(await rows.get('k0'), undefined)
})

let keyvSystem: ActorSystem
let keyvRows: Keyspace<unknown>

test.before(async () => {
  keyvSystem = await createSystem({ name: 'keyv' })
  keyvRows = keyspace(keyvSystem, 'keyv', { inMemory: true, shards: 2 })
})
test.after.always(() => keyvSystem.stop())

type Run = (t: { readonly expect: ReturnType<typeof expectOf> }) => void | Promise<void>

/** The functions of vitest that the suite calls, in those of ava. Ava compares more strictly. */
function runner(name: string) {
  const before: (() => Promise<void>)[] = []
  const after: (() => Promise<void>)[] = []
  return {
    beforeEach: (hook: () => Promise<void>) => void before.push(hook),
    afterEach: (hook: () => Promise<void>) => void after.push(hook),
    it: (title: string, run: Run) =>
      test.serial(`${name}: ${title} [real time]`, async (t) => {
        for (const hook of before) await hook()
        await run({ expect: expectOf(t) })
        for (const hook of after) await hook()
      }),
  }
}

function expectOf(t: ExecutionContext) {
  const expect = (actual: unknown) => ({
    toBe: (expected: unknown) => t.is(actual, expected),
    toEqual: (expected: unknown) => t.deepEqual(actual, expected),
    toBeTruthy: () => t.truthy(actual),
    toBeFalsy: () => t.falsy(actual),
    toBeNull: () => t.is(actual, null),
    toBeUndefined: () => t.is(actual, undefined),
    toBeDefined: () => t.not(actual, undefined),
  })
  return Object.assign(expect, { assertions: (count: number) => t.plan(count) })
}

const store = () => new KeyvStore(keyvRows)
suite(runner('keyv') as never, Keyv as never, store as never)
keyvIteratorTests(runner('iterator') as never, Keyv as never, store as never)

test.serial('clear deletes more keys than are deleted at once, and no other namespace [real time]', async (t) => {
  const [many, other] = ['many', 'many:other'].map((namespace) => new Keyv({ store: store(), namespace }))
  const keys = Array.from({ length: 250 }, (_, i) => `${i}`)
  await Promise.all(keys.map((key) => many!.set(key, key)))
  await other!.set('0', 'kept')
  await many!.clear()
  t.deepEqual(
    await many!.get(keys),
    keys.map(() => undefined),
  )
  t.is(await other!.get('0'), 'kept')
})

test.serial('clear refuses a store that cannot tell the namespace of their Keyv [real time]', async (t) => {
  const shared = store()
  const [first, second] = ['first', 'second'].map(
    (namespace) => new Keyv({ store: shared, namespace, throwOnErrors: true }),
  )
  await Promise.all([first!.set('a', 1), second!.set('a', 2)])
  await t.throwsAsync(first!.clear(), { code: 'INVALID_OPTION', message: /its own new KeyvStore/ })
  t.deepEqual([await first!.get('a'), await second!.get('a')], [1, 2])
})

slowTest('keyv reports a value that is too large, and set resolves to false', async (t) => {
  const keyv = new Keyv({ store: store() })
  const errors: Error[] = []
  keyv.on('error', (error: Error) => errors.push(error))
  t.false(await keyv.set('large', 'v'.repeat(15 * 1024 * 1024)))
  t.is((errors[0] as { code?: string }).code, 'KEYSPACE_LIMIT')
})

/** Counts the reads that travel together, and takes a while for each message. */
class SlowReads implements Replication {
  readonly #plain = new Consensus(1)
  readonly name: string = this.#plain.name
  readonly guarantee: Replication['guarantee'] = this.#plain.guarantee
  readonly copies = 1
  readonly copy: Replication['copy'] = (options) => this.#plain.copy(options)
  readonly settle: Replication['settle'] = (...wanted) => this.#plain.settle(...wanted)
  tookMs = 5
  sent: number[] = []

  client(group: string): Actor<RowsClient> {
    const token = protocol<RowsClient>('slow')
    return actor(
      token,
      (ctx) => {
        const shard = ctx.spawn(this.#plain.client(group))
        return {
          write: () => ctx.forward(shard),
          staleRead: () => ctx.forward(shard),
          read: async (question) => {
            this.sent.push((question as { readonly keys: readonly string[] }).keys.length)
            await ctx.sleep(this.tookMs)
            return shard.ask('read', question)
          },
        }
      },
      { interleave: ['read'] },
    )
  }
}

test('reads wait for the answer to earlier ones of their shard, and are then sent together', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const replicate = new SlowReads()
  const rows = keyspace<number>(system, 'rows', { shards: 1, replicate })
  await within(runtime, rows.put('a', 1))
  const readAll = async (): Promise<void> => {
    const reads = [rows.get('a')]
    await runtime.advance(1)
    for (let i = 0; i < 5; i++) reads.push(rows.get('a'))
    await runtime.advance(1)
    for (let i = 0; i < 5; i++) reads.push(rows.get('a'))
    for (const row of await within(runtime, Promise.all(reads))) t.is(row?.value, 1)
  }

  await readAll()
  t.deepEqual(replicate.sent.splice(0), [1, 10])

  // They do not wait for one that does not answer.
  replicate.tookMs = 1_000
  const beganMs = runtime.clock.now()
  await readAll()
  t.deepEqual(replicate.sent, [1, 10])
  t.true(runtime.clock.now() - beganMs < 1_100)
  await within(runtime, system.stop())
})

const SHARDS = 16
const TERMS = { partition: 'hash', replicate: 'consensus', copies: 3 }

/** A map with shards that have no copies yet. */
function emptyMap(): ShardMap {
  const shards = Array.from({ length: SHARDS }, (_, i) => ({ number: i + 2, founders: [], copies: [], first: null }))
  return { ...firstMap('m', TERMS, ['a']), shards, lastNumber: SHARDS + 1 }
}

/** Plans again and again, as if each planned copy were made at once. Returns also the copies that were added. */
function settled(map: ShardMap, options: Partial<PlanOptions>): { readonly map: ShardMap; readonly added: Replica[] } {
  const added: Replica[] = []
  const cleared = <G extends Group>(group: G): G => ({
    ...group,
    copies: group.copies.filter(({ isLeaving }) => !isLeaving),
  })
  for (;;) {
    const next = placed(map, { copies: 3, present: [], lost: new Set(), ...options })
    if (next === map) return { map, added }
    const before = new Set(map.shards.flatMap(({ copies }) => copies.map(({ id }) => id)))
    added.push(...next.shards.flatMap(({ copies }) => copies).filter(({ id }) => !before.has(id)))
    map = { ...next, control: cleared(next.control), shards: next.shards.map(cleared) }
  }
}

function loads({ shards }: ShardMap): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const { node } of shards.flatMap(({ copies }) => copies)) counts[node] = (counts[node] ?? 0) + 1
  return counts
}

test('copies are spread evenly, each shard on different nodes', (t) => {
  const { map } = settled(emptyMap(), { present: ['a', 'b', 'c', 'd', 'e'] })
  for (const { copies } of map.shards) t.is(new Set(copies.map(({ node }) => node)).size, 3)
  const counts = Object.values(loads(map))
  t.is(counts.length, 5)
  t.true(Math.max(...counts) - Math.min(...counts) <= 1)
})

test('from three to four nodes exactly the share of the new one moves', (t) => {
  const three = settled(emptyMap(), { present: ['a', 'b', 'c'] }).map
  const { map, added } = settled(three, { present: ['a', 'b', 'c', 'd'] })
  t.is(added.length, (SHARDS * 3) / 4)
  t.true(added.every(({ node }) => node === 'd'))
  t.deepEqual(loads(map), { a: 12, b: 12, c: 12, d: 12 })
})

test('a node that is away keeps its copies, and a lost one is replaced by others', (t) => {
  const four = settled(emptyMap(), { present: ['a', 'b', 'c', 'd'] }).map
  t.is(placed(four, { copies: 3, present: ['a', 'b', 'c'], lost: new Set() }), four)
  const { map, added } = settled(four, { present: ['a', 'b', 'c'], lost: new Set(['d']) })
  t.is(added.length, 12)
  t.deepEqual(loads(map), { a: 16, b: 16, c: 16 })
  t.true(map.control.copies.every(({ node }) => node !== 'd'))
})

test('a draining node is emptied, and forgotten when it is gone', (t) => {
  const four = settled(emptyMap(), { present: ['a', 'b', 'c', 'd'] }).map
  const drained = settled({ ...four, draining: ['d'] }, { present: ['a', 'b', 'c', 'd'] }).map
  t.deepEqual(loads(drained), { a: 16, b: 16, c: 16 })
  t.deepEqual(drained.draining, ['d'])
  t.deepEqual(settled(drained, { present: ['a', 'b', 'c'], lost: new Set(['d']) }).map.draining, [])
})

test('the control group keeps five copies while one of five nodes is away', (t) => {
  const five = settled(emptyMap(), { present: ['a', 'b', 'c', 'd', 'e'] }).map
  t.is(five.control.copies.length, 5)
  t.is(placed(five, { copies: 3, present: ['a', 'b', 'c', 'd'], lost: new Set() }), five)
})

/** A keyspace in order, on nodes that all hold copies. */
function inOrder(nodes: readonly string[], draining: readonly string[] = []): ShardMap {
  const shard = { number: 100, founders: [], copies: [], first: null }
  const map = { ...firstMap('k', TERMS, nodes.slice(0, 1)), shards: [shard], draining, lastNumber: 100 }
  const full = placed(map, { copies: 3, present: nodes, lost: new Set() })
  const whole = <G extends { readonly copies: ShardMap['control']['copies'] }>(group: G): G => ({
    ...group,
    copies: group.copies.map(({ node, id }) => ({ node, id })),
  })
  return { ...full, control: whole(full.control), shards: full.shards.map(whole) }
}

test('status misses no copy because of nodes that drain or only use the keyspace', (t) => {
  const holders = ['a', 'b', 'c', 'd', 'e']
  const present = new Map(holders.map((name) => [name, { name, holdsCopies: true }]))
  t.is(statusOf(inOrder(holders), new Consensus(), present).missing, 0)
  t.is(statusOf(inOrder(holders, ['e']), new Consensus(), present).missing, 0)
  const four = new Map([...present].slice(0, 4)).set('web', { name: 'web', holdsCopies: false })
  t.is(statusOf(inOrder(holders.slice(0, 4)), new Consensus(), four).missing, 0)
  four.delete('a')
  t.true(statusOf(inOrder(holders.slice(0, 4)), new Consensus(), four).missing > 0)
})

test('withoutMajority counts shards that no majority can decide for, neither of the old copies nor of the new ones', (t) => {
  const here = (...nodes: string[]) => new Map(nodes.map((node) => [node, { name: node, holdsCopies: true }]))
  const copies = ['a', 'b', 'c'].map((node): Replica => ({ node, id: node }))
  const of = (...more: Replica[]): ShardMap => ({
    ...emptyMap(),
    shards: [{ number: 2, founders: [], first: null, copies: [...copies, ...more] }],
  })
  const lost = (map: ShardMap, ...nodes: string[]): boolean =>
    statusOf(map, new Consensus(), here(...nodes)).withoutMajority === 1

  t.false(lost(of(), 'a', 'b'))
  t.true(lost(of(), 'a', 'z'))
  const growing = of({ node: 'd', id: 'd', isJoining: true }, { node: 'e', id: 'e', isJoining: true })
  t.false(lost(growing, 'a', 'b'), 'two of the three that have everything')
  t.true(lost(growing, 'a', 'd', 'e'), 'the new ones may have no data yet')
  t.true(lost(growing, 'a', 'd'))
  t.is(statusOf(null, new Consensus(), here('a')).withoutMajority, 0)

  const atRisk = (...nodes: string[]): number => statusOf(of(), new Consensus(), here(...nodes)).atRisk
  t.deepEqual([atRisk('a', 'b', 'c'), atRisk('a', 'b'), atRisk('a')], [0, 1, 0])
})

test('withoutMajority counts a shard whose move has changed its voters, and has left it without a leader', (t) => {
  const copies: Replica[] = [
    { node: 'a', id: 'a' },
    { node: 'b', id: 'b' },
    { node: 'c', id: 'c', isLeaving: true },
    { node: 'd', id: 'd', isJoining: true },
  ]
  const map: ShardMap = { ...emptyMap(), shards: [{ number: 2, founders: [], first: null, copies }] }
  // The map still has a quorum in a and c, but the group may need b or d.
  const count = (a: object, c: object): number => {
    const hosts = Object.entries({ a, c }).map(
      ([name, facts]) => [name, { name, holdsCopies: true, ...facts }] as const,
    )
    return statusOf(map, new Consensus(), new Map(hosts)).withoutMajority
  }
  const leaderless = { leading: [], leaderless: [2] }
  const following = { leading: [], leaderless: [] }

  t.is(count(leaderless, leaderless), 1)
  t.is(count(leaderless, following), 1, 'a removed replica keeps its last leader')
  t.is(count({ leading: [2], leaderless: [] }, leaderless), 0)
  t.is(count(following, following), 0, 'an election')
})

test('one node leads the shards that it has copies of, until it has much to do', (t) => {
  const present = ['a', 'b', 'c', 'd']
  const { map: planned } = settled(emptyMap(), { present })
  const shards = planned.shards.map((shard) => ({
    ...shard,
    copies: shard.copies.map(({ node, id }) => ({ node, id })),
  }))
  const map = { ...planned, shards }
  /** All shards have the same work. Each is led by its first copy, or by `leader` if that has one. */
  const led = (writesPerSecond: number, leader?: string): LedShard[] =>
    map.shards.map(({ number: shard, copies }) => ({
      ...{ shard, rows: 1, bytes: 1, writesPerSecond, readsPerSecond: 0 },
      leader: copies.some(({ node }) => node === leader) ? leader! : copies[0]!.node,
    }))
  const moved = (loads: readonly LedShard[], moves: ReturnType<typeof togetherMoves>): LedShard[] =>
    loads.map((load) => {
      const copy = moves.find(({ shard }) => shard === load.shard)?.copy
      const all = map.shards.flatMap(({ copies }) => copies)
      return copy === undefined ? load : { ...load, leader: all.find(({ id }) => id === copy)!.node }
    })
  const ledByD = (loads: readonly LedShard[]): number => loads.filter(({ leader }) => leader === 'd').length

  let loads = led(100)
  for (let i = 0; i < 3; i++) loads = moved(loads, togetherMoves(map, loads, present, 'd'))
  t.is(ledByD(loads), 12)
  t.deepEqual(togetherMoves(map, loads, present, 'd'), [])
  t.deepEqual(togetherMoves(map, led(100), ['a', 'b', 'c'], 'd'), [])

  // 12 shards with 1,000 writes a second are too many for one node. What it gives away does not come back.
  loads = led(1_000, 'd')
  for (let i = 0; i < 5; i++) loads = moved(loads, togetherMoves(map, loads, present, 'd'))
  t.is(ledByD(loads), 10)
})
