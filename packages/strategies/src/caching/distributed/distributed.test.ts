import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type ActorSystem, AskError, actor, createSystem, InvalidOptionError, type Ref } from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { patient } from '@troupe/core/testing/internal'
import { webSocketTransport } from '@troupe/transport-ws'
import test from 'ava'
import { within } from '../../testing/within.ts'
import {
  type Cache,
  type Cached,
  type CacheOptions,
  cache,
  type DistributedCacheOptions,
  distributedCache,
  MemoryStore,
} from '../index.ts'
import type { Borrowing, Lender } from './messages.ts'

const keys = Array.from({ length: 30 }, (_, i) => `key-${i}`)

test('each key has one owner, which loads it once for all users', async (t) => {
  const { runtime, caches, user } = await stage({ load: async (key) => `${key} loaded` })
  const users = [user(), user(), user()]

  const answers = await within(runtime, Promise.all(users.map((ref) => ref.ask('getMany', keys))))
  for (const answer of answers)
    t.deepEqual(
      answer,
      keys.map((key) => `${key} loaded`),
    )
  const stats = await within(runtime, Promise.all(Object.values(caches).map((ref) => ref.ask('stats'))))
  t.is(
    stats.reduce((sum, { loads }) => sum + loads, 0),
    30,
  )
  t.true(stats.every(({ entries }) => entries > 3))
  t.like(await within(runtime, users[0]!.ask('stats')), { store: 'distributed', entries: 30 })
})

test('the first user that asks loads for all when the owner has no loader', async (t) => {
  const { runtime, caches, user } = await stage()
  const calls: string[] = []
  const load = async (key: string): Promise<string> => {
    calls.push(key)
    await new Promise<void>((resolve) => void runtime.scheduler.after(2_000, resolve))
    return `${key} ${calls.length}`
  }
  const users = [user({ load }), user({ load })]

  t.deepEqual(await within(runtime, Promise.all(users.map((ref) => ref.ask('get', 'k')))), ['k 1', 'k 1'])
  t.is(await within(runtime, user().ask('get', 'k')), 'k 1', 'one without a loader finds it too')
  t.deepEqual(calls, ['k'], 'a load of 2 s is no silence, though that is 500 ms')
  t.is(Object.keys(caches).length, 3)
})

test('another waiting user loads when the one that loads for all has stopped', async (t) => {
  const { runtime, system, user } = await stage()
  const first = user({ load: () => new Promise<string>(() => {}) })
  // The stop waits for this get.
  const lost = first.ask('get', 'k', { timeoutMs: 1_000 }).catch(() => 'lost')
  await runtime.settle()
  let loads = 0
  const load = async (): Promise<string> => `load ${++loads}`
  const others = [user({ load }), user({ load })]
  const waiting = Promise.all(others.map((ref) => ref.ask('get', 'k')))
  await runtime.advance(10)
  void system.stop(first)

  t.deepEqual(await within(runtime, waiting), ['load 1', 'load 1'])
  t.is(await lost, 'lost')
})

test('getMany sends one request to each owner, which calls its loader once', async (t) => {
  const calls: (readonly string[])[] = []
  const { runtime, user } = await stage({
    loadMany: async (some) => {
      calls.push(some)
      return new Map(some.map((key) => [key, key]))
    },
  })
  t.deepEqual(await within(runtime, user().ask('getMany', keys)), keys)
  t.is(calls.length, 3)
})

test('a slow getMany loads each key once, although the owners store none of the results', async (t) => {
  let loads = 0
  const load = () => new Promise((resolve) => runtime.scheduler.after(100 * ++loads, () => resolve(undefined)))
  const { runtime, user } = await stage({ load })
  await within(runtime, user().ask('getMany', keys))
  t.is(loads, keys.length)
})

test('a slow getMany does not hold on to a value that another user has deleted (C2)', async (t) => {
  let version = 'old'
  const load = (key) => (key === 'fast' ? version : new Promise((resolve) => runtime.scheduler.after(4_000, resolve)))
  const { runtime, caches, user } = await stage({ load })
  const [reader, writer] = [0, 1].map(() => user({ caches: { only: caches['cache-0'] } }))
  reader.tell('getMany', ['fast', 'slow'])
  await runtime.advance(600)
  version = 'new'
  await within(runtime, writer.ask('delete', 'fast'))
  t.is(await within(runtime, reader.ask('get', 'fast')), 'new')
})

for (const place of ['the owner', 'a user'])
  test(`no other user repeats a load of ${place} whose ask has timed out`, async (t) => {
    let loads = 0
    const load = () => {
      loads++
      return database.ask('query', undefined, { timeoutMs: 100 })
    }
    const { runtime, system, user } = await stage(place === 'the owner' ? { load } : {})
    const database = system.spawn(actor('database', (ctx) => ({ query: () => ctx.reply() })))
    await within(runtime, Promise.allSettled([0, 1, 2].map(() => user({ load }).ask('get', 'k'))))
    t.is(loads, 1)
  })

test('users that need a newer value after a stall share one load', async (t) => {
  let loads = 0
  const load = () => new Promise((resolve) => runtime.scheduler.after(100, () => resolve(`${++loads}`)))
  const { runtime, system, caches, user } = await stage({ load })
  const users = [0, 1, 2].map(() => user({ load: () => 'here' }))
  const read = () => within(runtime, Promise.all(users.map((ref) => ref.ask('get', 'k'))))
  await read()
  for (const owner of Object.values(caches)) system.suspend(owner)
  await read()
  for (const owner of Object.values(caches)) system.resume(owner)
  await runtime.advance(2_000)
  t.deepEqual(await read(), ['2', '2', '2'])
})

test('an error of a loader rejects the get, and the user does not load instead', async (t) => {
  let calls = 0
  const load = async (): Promise<string> => {
    calls++
    throw new Error('no such row')
  }
  const { runtime, user } = await stage({ load })
  await t.throwsAsync(within(runtime, user({ load }).ask('get', 'k')), { message: /no such row/ })
  t.is(calls, 1)
})

test('a user loads the keys of a stopped owner itself, and sends changes to the next owner', async (t) => {
  const { runtime, system, caches, user } = await stage({ load: async () => 'by the owner' })
  const ref = user({ load: async () => 'here' })
  await within(runtime, system.stop(caches['cache-0']!))

  const answers = await within(runtime, Promise.all(keys.map((key) => ref.ask('get', key))))
  const lost = keys.filter((_, i) => answers[i] === 'here')
  t.true(lost.length > 3 && lost.length < 27)
  await within(runtime, ref.ask('delete', lost[0]!))
  for (const name of ['clear', 'flush'] as const) {
    const asked = within(runtime, ref.ask(name))
    if (name === 'clear') await t.notThrowsAsync(asked)
    else await t.throwsAsync(asked, { instanceOf: AskError }, 'what it had not saved is lost')
  }
  const strict = user({ failover: false })
  await t.throwsAsync(within(runtime, strict.ask('delete', lost[0]!)), { instanceOf: AskError })
  await t.throwsAsync(within(runtime, user({ caches: {} }).ask('delete', 'k')), { message: /no cache owns this key/ })
})

test('gets without a loader find what was set at the next owner while the first one was silent', async (t) => {
  const { runtime, system, caches, user } = await stage()
  const writer = user()
  const reader = user()
  system.suspend(caches['cache-0']!)
  await within(runtime, Promise.all(keys.map((key) => writer.ask('set', { key, value: `${key} set` }))))
  t.deepEqual(
    await within(runtime, reader.ask('getMany', keys)),
    keys.map((key) => `${key} set`),
  )
  system.resume(caches['cache-0']!)
  await runtime.advance(2_000)
  t.is(await within(runtime, reader.ask('get', keys[0]!)), undefined, 'the first owner begins anew')
  await within(runtime, writer.ask('set', { key: keys[0]!, value: 'new' }))
  t.is(await within(runtime, reader.ask('get', keys[0]!)), 'new')
})

test('an owner does not count as away when a slow set times out', async (t) => {
  const { runtime, user } = await stage({ load: async () => 'by the owner', save: () => new Promise(() => {}) })
  const ref = user({ load: async () => 'here' })

  const error = await within(runtime, t.throwsAsync(ref.ask('set', { key: 'k', value: 'new' }, { timeoutMs: 100 })))
  t.is((error as AskError).reason, 'timeout')
  t.deepEqual(
    await within(runtime, ref.ask('getMany', keys)),
    keys.map(() => 'by the owner'),
  )
})

test('a change at the next owner completes when no user holds a value that the first one lent', async (t) => {
  let version = 1
  const load = async (): Promise<string> => `v${version}`
  const { runtime, system, caches, user } = await stage({ load, lendMs: 1_000 })
  await runtime.advance(1_100)
  const reader = user({ load })
  const writer = user({ load })
  for (let i = 0; i < 3; i++) await within(runtime, reader.ask('getMany', keys))
  for (const owner of Object.values(caches).slice(1)) system.suspend(owner)

  version = 2
  const changing = keys.map(async (key) => {
    await writer.ask('delete', key)
    return reader.ask('get', key)
  })
  t.deepEqual(
    await within(runtime, Promise.all(changing)),
    keys.map(() => 'v2'),
  )
})

test('a user keeps a value that it reads again, and a change completes when no user has the old one', async (t) => {
  let version = 1
  const { runtime, caches, user } = await stage({ load: async () => `v${version}`, lendMs: 1_000 })
  const reader = user()
  const writer = user()
  await runtime.advance(1_100)
  const read = (): Promise<string | undefined> => within(runtime, reader.ask('get', 'k'))
  const questions = async (): Promise<number> => {
    const all = await within(runtime, Promise.all(Object.values(caches).map((ref) => ref.ask('stats'))))
    return all.reduce((sum, { hits, misses }) => sum + hits + misses, 0)
  }
  for (let i = 0; i < 10; i++) t.is(await read(), 'v1')
  t.is(await questions(), 2)

  version = 2
  await within(runtime, writer.ask('delete', 'k'))
  t.is(await read(), 'v2')
  for (let i = 0; i < 10; i++) {
    await runtime.advance(400)
    t.is(await read(), 'v2')
  }
  t.is(await questions(), 3, 'a lease in use is renewed, without the value')
})

test('a change waits for the lease of a silent user, and no user returns a value after its lease', async (t) => {
  let version = 1
  const load = async (): Promise<string> => `v${version}`
  const { runtime, system, caches, user } = await stage({ load, lendMs: 1_000 })
  await runtime.advance(1_100)
  const reader = user({ load })
  const writer = user()
  for (let i = 0; i < 3; i++) await within(runtime, reader.ask('get', 'k'))
  const stuck = system.spawn(distributedCache<string>({ caches, load }), { name: 'stuck' })
  for (let i = 0; i < 3; i++) await within(runtime, stuck.ask('get', 'k'))
  // It hears nothing any more, like one that is cut off.
  await within(runtime, system.stop(stuck))

  version = 2
  const changed = writer.ask('delete', 'k')
  await runtime.advance(900)
  t.is(await Promise.race([changed.then(() => 'done'), runtime.settle().then(() => 'waits')]), 'waits')
  await within(runtime, changed)
  t.is(await within(runtime, reader.ask('get', 'k')), 'v2')

  for (const owner of Object.values(caches)) await within(runtime, system.stop(owner))
  version = 3
  await runtime.advance(1_000)
  t.is(await within(runtime, reader.ask('get', 'k')), 'v3')
})

test('a new owner delays changes by lendMs, and renews no lease that missed a recall', async (t) => {
  const { runtime, system, caches } = await stage({ load: async (key) => key, lendMs: 1_000 })
  const owner = caches['cache-0'] as Ref<Cache<string>> & Ref<Lender>
  const startedMs = runtime.clock.now()
  await within(runtime, owner.ask('delete', 'k'))
  t.true(runtime.clock.now() - startedMs >= 1_000)

  // It answers nothing, like one that can send and does not hear.
  const deaf = system.spawn(actor<Borrowing>('deaf', (ctx) => ({ $drop: () => ctx.reply(), $load: () => new Map() })))
  const question = { keys: ['k'], fresh: [], by: deaf, loads: false, patienceMs: 100 }
  const first = (await within(runtime, owner.ask('$fetch', question)))!.lease
  const changed = owner.ask('delete', 'k')
  await runtime.advance(500)
  t.deepEqual(await within(runtime, owner.ask('$lease', deaf)), first)
  const renewedMs = runtime.clock.now()
  await within(runtime, changed)
  t.true(runtime.clock.now() - renewedMs >= 1_000, 'it may answer with the old value until then')
  t.not((await within(runtime, owner.ask('$lease', deaf))).id, first.id)
})

test('an owner releases the refs of users whose leases have ended', async (t) => {
  const { runtime, system, caches } = await stage({ load: async (key) => key, lendMs: 1_000 })
  const owner = caches['cache-0'] as Ref<Cache<string>> & Ref<Lender>
  const borrow = async (): Promise<WeakRef<object>> => {
    const borrower = system.spawn(actor<Borrowing>('borrower', () => ({ $drop: () => {}, $load: () => new Map() })))
    await within(runtime, owner.ask('$lease', borrower))
    await within(runtime, system.stop(borrower))
    return new WeakRef(borrower)
  }
  const borrowers = await Promise.all(Array.from({ length: 20 }, borrow))
  await runtime.advance(2_000)
  await borrow()

  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  await runtime.settle()
  collect()
  const left = borrowers.filter((borrower) => borrower.deref() !== undefined).length
  t.true(left <= 1, `${left} of 20 are left`)
})

test('a load that outlasts a write shows no value that is newer than the entry of that write', async (t) => {
  let row = 1
  const after = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const { runtime, user } = await stage({
    load: () => after(150).then(() => row),
    save: async (_key, value) => {
      row = value
      await after(100)
    },
  })
  const [reader, writer] = [user(), user()]
  const first = reader.ask('get', 'k')
  await runtime.advance(1)
  const writes = writer.ask('set', { key: 'k', value: 2 }).then(() => writer.ask('set', { key: 'k', value: 3 }))

  await runtime.advance(160)
  const second = reader.ask('get', 'k')
  await within(runtime, writes)

  t.deepEqual([await first, await second, await within(runtime, reader.ask('get', 'k'))], [2, 2, 3])
})

test('a user that has loaded a value itself never gets an older one from the owner', async (t) => {
  let version = 1
  const load = async (): Promise<string> => `v${version}`
  const { runtime, system, caches, user } = await stage({ load })
  const ref = user({ load, timeoutMs: 50, awayTimeoutMs: 100 })
  const other = user({ load })
  t.is(await within(runtime, ref.ask('get', 'k')), 'v1')
  for (const owner of Object.values(caches)) system.suspend(owner)

  version = 2
  t.is(await within(runtime, ref.ask('get', 'k')), 'v2', 'the owner is silent')
  for (const owner of Object.values(caches)) system.resume(owner)
  t.is(await within(runtime, other.ask('get', 'k')), 'v1', 'nobody has told the owner')
  await runtime.advance(100)
  t.is(await within(runtime, ref.ask('get', 'k')), 'v2')
  t.is(await within(runtime, other.ask('get', 'k')), 'v2')
})

test('an owner that comes back with its store does not return what others have changed meanwhile', async (t) => {
  let version = 1
  const load = async (): Promise<string> => `v${version}`
  const { runtime, system, user } = await stage()
  const afterRestart = async (options: Partial<DistributedCacheOptions<string>>): Promise<Set<string | undefined>> => {
    version = 1
    const disk = new MemoryStore<Cached<string>>()
    const first = system.spawn(cache<string>(disk, { load }))
    const second = system.spawn(cache<string>(new MemoryStore(), { load }))
    const writer = user({ caches: { first, second }, load, ...options })
    await within(runtime, writer.ask('getMany', keys))
    await within(runtime, system.stop(first))
    await runtime.advance(10)
    version = 2
    await within(runtime, Promise.all(keys.map((key) => writer.ask('delete', key).catch(() => {}))))
    // The user of a node that has restarted knows of no change.
    const caches = { first: system.spawn(cache<string>(disk, { load })), second }
    return new Set(await within(runtime, user({ caches, ...options }).ask('getMany', keys)))
  }
  t.deepEqual(await afterRestart({}), new Set(['v2']))
  // Without failover the changes have failed, so the entries are valid.
  t.deepEqual(await afterRestart({ failover: false }), new Set(['v1', 'v2']))
})

test.serial('a distributed cache works over WebSockets [real time]', async (t) => {
  const there = await createSystem({ ...patient, name: 'there', transport: webSocketTransport({ port: 0 }) })
  const here = await createSystem({ ...patient, name: 'here', transport: webSocketTransport(), seeds: [there.address] })
  t.teardown(async () => {
    await here.stop()
    await there.stop()
  })
  const owner = cache<{ n: number }>(new MemoryStore(), { lendMs: 50, ttlMs: 60_000 })
  const token = { id: 'rows' } as const
  there.register(token, there.spawn(owner))
  const caches = { there: (await here.find(token)) as Ref<Cache<{ n: number }>> }
  let n = 0
  // An owner that a busy machine holds up is not to be taken for one that is away.
  const user = here.spawn(distributedCache({ caches, load: async () => ({ n: ++n }), timeoutMs: 60_000 }))

  t.deepEqual(await user.ask('getMany', ['a', 'b']), [{ n: 1 }, { n: 2 }])
  for (let i = 0; i < 3; i++) t.deepEqual(await user.ask('get', 'a'), { n: 1 })
  await user.ask('delete', 'a')
  t.deepEqual(await user.ask('get', 'a'), { n: 3 })
})

test('a get fails when the owner rejects requests of users', async (t) => {
  const { runtime, system, user } = await stage()
  const other = system.spawn(actor<Cache<string>>({ id: 'cache' }, () => ({}) as never))
  const asked = within(runtime, user({ caches: { other } }).ask('get', 'k'))
  t.like(await t.throwsAsync(asked), { cause: { causeCode: 'ASK_NOT_SENT' } })
})

test('a user keeps its values when the caches function returns the same refs in a new object', async (t) => {
  const { runtime, caches, user } = await stage({ lendMs: 1_000, load: async (key) => key })
  await runtime.advance(1_100)
  const ref = user({ caches: () => ({ ...caches }) })
  for (let i = 0; i < 10; i++) t.is(await within(runtime, ref.ask('get', 'k')), 'k')
  t.like(await within(runtime, ref.ask('stats')), { loads: 2, hits: 8 })
})

test('a cache keeps its keys while the caches function returns no ref for it', async (t) => {
  const { runtime, system, caches, user } = await stage({ load: async (key) => key })
  let first = caches['cache-0']
  const ref = user({ caches: () => ({ ...caches, 'cache-0': first }), load: async (key) => `past ${key}` })
  t.deepEqual(await within(runtime, ref.ask('getMany', keys)), keys)

  await within(runtime, system.stop(caches['cache-0']!))
  first = undefined
  const answers = await within(runtime, ref.ask('getMany', keys))
  t.true(answers.some((answer) => answer?.startsWith('past ')))
  t.true(answers.some((answer) => !answer?.startsWith('past ')))

  first = system.spawn(cache<string>(new MemoryStore(), { load: async (key) => `new ${key}` }))
  const later = await within(runtime, ref.ask('getMany', keys))
  t.deepEqual(
    later.map((answer) => answer?.startsWith('new ')),
    answers.map((answer) => answer?.startsWith('past ')),
  )
})

test('a distributed cache rejects malformed payloads and keeps running', async (t) => {
  const { runtime, user } = await stage({ load: async (key) => key })
  const ref = user()
  const wrong: (() => Promise<unknown>)[] = [
    () => ref.ask('get', undefined as never),
    () => ref.ask('getMany', [1] as never),
    () => ref.ask('set', {} as never),
    () => ref.ask('delete', 5 as never),
    () => ref.ask('invalidate', 't' as never),
  ]
  for (const ask of wrong)
    t.like(await t.throwsAsync(within(runtime, ask())), { cause: { causeCode: 'INVALID_OPTION' } })
  t.is(await within(runtime, ref.ask('get', 'k')), 'k')
})

test('distributedCache rejects invalid options', (t) => {
  t.throws(() => distributedCache({ caches: {}, timeoutMs: 0 }), { instanceOf: InvalidOptionError })
  t.throws(() => distributedCache({ caches: null as never }), { instanceOf: InvalidOptionError })
  t.throws(() => distributedCache({ caches: { red: Promise.resolve() as never } }), { message: /refs by name/ })
})

interface Stage {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly caches: Readonly<Record<string, Ref<Cache<string>>>>
  user(options?: Partial<DistributedCacheOptions<string>>): Ref<Cache<string>>
}

/** Three owners, and users of them. */
async function stage(options: CacheOptions<string> = {}): Promise<Stage> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const names = ['cache-0', 'cache-1', 'cache-2']
  const caches = Object.fromEntries(
    names.map((name) => [name, system.spawn(cache<string>(new MemoryStore(), options), { name })]),
  )
  return { runtime, system, caches, user: (more) => system.spawn(distributedCache<string>({ caches, ...more })) }
}
