// [slow] [real time]
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, hash32 } from '@troupe/core'
import { addRedisReplica, hasRedis, startRedis, startRedisCluster } from '@troupe/test-tools/redis-server'
import { releasedProgram } from '@troupe/test-tools/released-program'
import test from 'ava'
import { Cluster, Redis } from 'ioredis'
import * as ioredis5 from 'ioredis-5'
import { Redis as Valkey, Cluster as ValkeyCluster } from 'iovalkey'
import { createCluster } from 'redis'
import * as redis6 from 'redis-6'
import { sharedCacheRules } from '../../../testing/shared-cache-rules.ts'
import { cacheStoreContract } from '../../../testing.ts'
import { cache, Grace, Loaded, tiered, WriteBehind } from '../../index.ts'
import { RedisStore } from '../redis.ts'

const [server, masters] = hasRedis ? await Promise.all([startRedis(), startRedisCluster()]) : []
const closings = []
test.after.always(() => {
  for (const close of closings) close()
  if (hasRedis) for (const each of [server, ...masters]) each.stop()
})
const redisTest = (title, body) =>
  hasRedis ? test.serial(title, body) : test.skip(`${title} [needs redis-server]`, body)

/** So long that no test takes a busy machine for a server that is away. */
const timeoutMs = 50_000
const current = { createSystem, cache, Loaded, RedisStore, WriteBehind }
const keysTo = (count) => Array.from({ length: count }, (_, i) => `product:${i}`)
const addressOf = ({ host, port }) => ({ host, port })
let namespaces = 0

function closedLater(client) {
  closings.push(() => (client.destroy ? client.destroy() : client.disconnect()))
  return client
}

async function emptyServer() {
  await server.call('FLUSHALL')
  return closedLater(new Redis(addressOf(server)))
}

async function open(t, storeOptions, { wrap = (store) => store, ...options } = {}, troupe = current) {
  const system = await troupe.createSystem({ name: 'test', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  return system.spawn(
    troupe.cache(wrap(new troupe.RedisStore({ namespace: 'cache:', timeoutMs, ...storeOptions })), options),
  )
}

// Costs

/** Holds the commands of a client, and sends them in rounds. */
function metered(client) {
  const held = []
  const callBuffer = (...words) => new Promise((resolve) => held.push({ words, resolve }))
  const costOf = async (request) => {
    const cost = { roundTrips: 0, commands: 0 }
    let isAnswered = false
    void request.then(() => {
      isAnswered = true
    })
    for (;;) {
      for (let i = 0; i < 5; i++) await new Promise(setImmediate)
      const round = held.splice(0)
      if (round.length === 0 && isAnswered) return cost
      if (round.length > 0 && !isAnswered) cost.roundTrips++
      cost.commands += round.length
      const replies = round.map(({ words }) => client.callBuffer(...words))
      await Promise.allSettled(replies)
      for (const [i, { resolve }] of round.entries()) resolve(replies[i])
    }
  }
  return { client: { callBuffer, nodes: client.nodes?.bind(client) }, costOf }
}

const tagged = { load: (key) => new Loaded(1, { tags: [key] }) }
for (const [name, options, roundTrips, commands] of [
  ['an entry', {}, 2, 4],
  ['an absent value', { load: () => undefined }, 2, 4],
  ['an entry with a new tag', tagged, 2, 7],
  ['an entry of a tier', { wrap: (store) => tiered({ maxEntries: 9 }, store, { writeThrough: true }) }, 2, 7],
  ['an entry of a write-behind cache', { save() {}, writes: new WriteBehind() }, 2, 7],
  ['an entry in a cluster', { isCluster: true }, 2, 6],
  ['an entry with a new tag in a cluster', { isCluster: true, ...tagged }, 3, 10],
])
  redisTest(`the miss of ${name} awaits ${roundTrips} round trips, and sends ${commands} commands`, async (t) => {
    const { isCluster, ...others } = options
    const { client, costOf } = metered(isCluster ? clusterClients.ioredis() : await emptyServer())
    const ref = await open(t, { client, namespace: `${++namespaces}:` }, { load: () => 1, ttlMs: 60_000, ...others })
    await costOf(ref.ask('getMany', keysTo(20)))
    t.deepEqual(await costOf(ref.ask('get', 'k')), { roundTrips, commands })
  })

redisTest('a hit is one command, and an entry in its grace period costs no more than a miss', async (t) => {
  const { client, costOf } = metered(await emptyServer())
  let loads = 0
  const load = () => new Loaded(1, { ttlMs: loads++ === 0 ? 1 : 60_000 })
  const ref = await open(t, { client }, { load, reads: new Grace({ graceMs: 60_000, patienceMs: 60_000 }) })
  await costOf(ref.ask('get', 'k'))
  await sleep(5)
  t.deepEqual(await costOf(ref.ask('get', 'k')), { roundTrips: 2, commands: 4 })
  t.deepEqual(await costOf(ref.ask('get', 'k')), { roundTrips: 1, commands: 1 })
})

redisTest('a repeated hit runs no script, and a miss after an own change still awaits two round trips', async (t) => {
  const server = await emptyServer()
  const sent = []
  const { client, costOf } = metered({ callBuffer: (...words) => sent.push(words[0]) && server.callBuffer(...words) })
  const ref = await open(t, { client }, { load: () => 1, ttlMs: 60_000 })
  for (let i = 0; i < 3; i++) await costOf(ref.ask('get', 'k'))
  sent.length = 0
  await costOf(ref.ask('get', 'k'))
  t.deepEqual(sent, ['MGET'])
  await costOf(ref.ask('delete', 'k'))
  t.like(await costOf(ref.ask('get', 'k')), { roundTrips: 2 })
  await costOf(ref.ask('get', 'k'))
  await (await open(t, { client: server })).ask('delete', 'k')
  t.like(await costOf(ref.ask('get', 'k')), { roundTrips: 3 })
})

const hundredBytes = { load: () => 'x'.repeat(100), ttlMs: 3_600_000 }
const bytesIn = (info) => Number(/used_memory:(\d+)/.exec(info)[1])

redisTest('a loaded or saved value of 100 bytes takes one key, and at most 400 bytes', async (t) => {
  const client = await emptyServer()
  const ref = await open(t, { client }, { ...hundredBytes, save() {} })
  await ref.ask('getMany', keysTo(600))
  await ref.ask('set', { key: 'saved', value: 1 })
  t.is(await client.dbsize(), 601 + ['generation', 'invalidations'].length)
  // Within one transaction, the buffers of the clients stay the same.
  const [[, full], , [, empty]] = await client.multi().info('memory').flushall('SYNC').info('memory').exec()
  const bytes = Math.round((bytesIn(full) - bytesIn(empty)) / 600)
  t.log(`${bytes} bytes for each entry`)
  t.true(bytes > 200 && bytes <= 400)
})

for (const scripts of [true, false])
  redisTest(
    `versions end soon after short entries and failed loads, ${scripts ? 'with' : 'without'} scripts`,
    async (t) => {
      const client = await emptyServer()
      const load = (key) => (key === 'bad' ? Promise.reject(new Error('failed')) : new Loaded(1, { tags: [key] }))
      const callBuffer = async (...words) => (scripts || words[0] !== 'EVAL' ? client.callBuffer(...words) : null)
      const ref = await open(t, { client: { callBuffer } }, { load, ttlMs: 1_000 })
      await ref.ask('getMany', keysTo(5))
      await t.throwsAsync(ref.ask('get', 'bad'))
      await ref.ask('set', { key: 'set', value: 1, tags: ['t'] })
      const lives = await Promise.all((await client.keys('cache:*:*')).map((key) => client.pttl(key)))
      t.true(lives.length > 0 && lives.every((ms) => ms !== -1 && ms <= 15_000), `${lives}`)
    },
  )

// Scripts

for (const change of [['delete', 'k'], ['set', { key: 'k', value: 2 }], ['clear']])
  redisTest(`a commit that arrives after ${change[0]} stores nothing (C3)`, async (t) => {
    const client = await emptyServer()
    const other = await open(t, { client })
    let commit = null
    const callBuffer = (...words) => {
      if (!words[1].startsWith('-- commit')) return client.callBuffer(...words)
      commit = other.ask(...change).then(() => client.callBuffer(...words))
      return commit
    }
    await (await open(t, { client: { callBuffer } }, { load: () => 1 })).ask('get', 'k')
    t.is(await commit, 0)
    t.is(await other.ask('get', 'k'), change[1]?.value)
  })

for (const [title, rule] of Object.entries(sharedCacheRules))
  redisTest(`beside a cache whose ACL forbids scripts: ${title} (C3)`, async (t) => {
    await server.call('ACL', 'SETUSER', 'plain', 'on', 'nopass', '~*', '+@all', '-@scripting')
    const clients = [
      await emptyServer(),
      closedLater(new Redis({ ...addressOf(server), username: 'plain', password: 'any' })),
    ]
    for (let turn of [0, 1]) {
      const options = { namespace: `${turn}:`, timeoutMs, onError: (error) => t.fail(`${error}`) }
      await rule(t, async () => new RedisStore({ client: clients[turn++ % 2], ...options }))
    }
  })

redisTest('a write-behind save ends the older value that a plain cache has committed (C3)', async (t) => {
  const client = await emptyServer()
  const rows = new Map([['k', 1]])
  const writes = new WriteBehind({ delayMs: 600_000 })
  const writer = await open(t, { client }, { save: (key, value) => void rows.set(key, value), writes })
  const reader = await open(t, { client }, { load: (key) => rows.get(key) })
  await writer.ask('set', { key: 'k', value: 2 })
  await client.del('cache:\0k')
  t.is(await reader.ask('get', 'k'), 1)
  await writer.ask('flush')
  t.is(await reader.ask('get', 'k'), 2)
})

redisTest('concurrent saves of two caches leave no value while one of them is open (C10)', async (t) => {
  const client = await emptyServer()
  const entered = Promise.withResolvers()
  const hanging = Promise.withResolvers()
  let row = 0
  const load = () => row
  const hang = () => {
    entered.resolve()
    return hanging.promise
  }
  const slow = await open(t, { client }, { load, save: hang, saveTimeoutMs: 60_000 })
  const quick = await open(t, { client }, { load, save: () => void row++ })
  const unfinished = slow.ask('set', { key: 'k', value: 2 })
  await entered.promise
  await quick.ask('set', { key: 'k', value: 1 })
  t.is(await quick.ask('get', 'k'), 1)
  row = 2
  t.is(await quick.ask('get', 'k'), 2)
  hanging.resolve()
  await unfinished
})

redisTest('a server that refuses writes fails a set without an expiry before its save (C10)', async (t) => {
  const client = await emptyServer()
  const ref = await open(t, { client }, { load: () => 1, save: () => t.fail() })
  await ref.ask('get', 'k')
  await client.config('SET', 'min-replicas-to-write', 1)
  t.teardown(() => client.config('SET', 'min-replicas-to-write', 0))
  await t.throwsAsync(ref.ask('set', { key: 'k', value: 2 }), { message: /give the cache a ttlMs/ })
})

redisTest('a server that has lost its scripts, and is full, is still read', async (t) => {
  const client = await emptyServer()
  let loads = 0
  const ref = await open(t, { client }, { load: () => ++loads })
  await ref.ask('get', 'k')
  await client.script('FLUSH')
  await client.config('SET', 'maxmemory', 1)
  t.teardown(() => client.config('SET', 'maxmemory', 0))
  t.deepEqual(await ref.ask('getMany', ['new', 'k']), [2, 1])
})

redisTest('a server that needs a password says so, and keeps the connection', async (t) => {
  const locked = await startRedis('--requirepass', 'secret')
  const client = closedLater(new Redis({ ...addressOf(locked), enableReadyCheck: false, retryStrategy: null }))
  closings.push(locked.stop)
  const errors = []
  await (await open(t, { client, onError: (error) => errors.push(error) }, { load: () => 1 })).ask('get', 'k')
  t.regex(errors[0].message, /NOAUTH/)
})

// Proxies

/** As Twemproxy and Envoy do, splits `MGET` and `DEL`, and sends a script to the server of its first key. */
function proxyTo(t, shards) {
  const shardOf = (key) => shards[(hash32(`${key}`) >>> 8) % shards.length]
  const callBuffer = async (command, ...args) => {
    if (args.at(-1) === 'GT') t.fail('Twemproxy closes the connection at PEXPIRE GT')
    if (command !== 'MGET' && command !== 'DEL')
      return shardOf(args[command.startsWith('EVAL') ? 2 : 0]).callBuffer(command, ...args)
    const replies = await Promise.all(args.map((key) => shardOf(key).callBuffer(command, key)))
    return command === 'MGET' ? replies.flat() : replies.reduce((sum, count) => sum + count)
  }
  return { callBuffer }
}

for (const isAddedLater of [false, true])
  redisTest(
    `a cache hits and sees changes behind a proxy that ${isAddedLater ? 'gains a shard' : 'shards'} (C3)`,
    async (t) => {
      const shards = [await emptyServer()]
      let value = 1
      const ref = await open(t, { client: proxyTo(t, shards) }, { load: () => value, ttlMs: 600_000 })
      if (isAddedLater) for (const key of ['a', 'b', 'c']) await ref.ask('get', key)
      shards.push(closedLater(new Redis({ ...addressOf(server), db: 1 })))
      const keys = keysTo(20)
      for (const key of keys) await ref.ask('get', key)
      value = 2
      for (const key of keys) await ref.ask('delete', key)
      for (const key of keys) t.is(await ref.ask('get', key), 2)
      value = 3
      t.deepEqual(await ref.ask('getMany', keys), Array(20).fill(2))
    },
  )

// Redis Cluster

const clusterClients = {
  ioredis: (options) => closedLater(new Cluster([addressOf(masters[0])], { keyPrefix: 'app:', ...options })),
  'ioredis 5': () => closedLater(new ioredis5.Cluster([addressOf(masters[0])], { keyPrefix: 'app:' })),
  iovalkey: () => closedLater(new ValkeyCluster([addressOf(masters[0])], { keyPrefix: 'app:' })),
  'node-redis': async () =>
    closedLater(await createCluster({ rootNodes: [{ socket: addressOf(masters[0]) }] }).connect()),
}
const onMasters = (...words) => Promise.all(masters.map((master) => master.call(...words)))

for (const [name, connect] of Object.entries(clusterClients)) {
  const clients = []
  const storeOn = async (at, namespace) => {
    clients[at] ??= connect()
    return new RedisStore({ client: await clients[at], namespace, timeoutMs })
  }
  const fresh = async () => ({ store: await storeOn(0, `${++namespaces}:`), counts: true })
  cacheStoreContract(test, `a cluster of ${name}`, fresh, hasRedis ? null : 'redis-server is not installed')

  for (const [title, rule] of Object.entries(sharedCacheRules))
    redisTest(`a cluster of ${name}: ${title} (C3)`, async (t) => {
      const namespace = `${++namespaces}:`
      let opened = 0
      await rule(t, () => storeOn(opened++ % 2, namespace))
    })

  redisTest(`a cluster of ${name} spreads entries over all masters, and clears all`, async (t) => {
    await onMasters('FLUSHALL')
    await onMasters('SCRIPT', 'FLUSH')
    const keys = [...keysTo(40), '', '{}', '{a}', '}{', 'ä\n', '\ud83d']
    const ref = await open(t, { client: await connect() }, { load: (key) => new Loaded(key, { tags: ['all', key] }) })
    for (let i = 0; i < 2; i++) t.deepEqual(await ref.ask('getMany', keys), keys)
    t.like(await ref.ask('stats'), { loads: keys.length, entries: keys.length, storeFailures: 0 })
    t.true((await onMasters('DBSIZE')).every((size) => Number(size) > 10))
    // This client may not know the masters yet.
    await new RedisStore({ client: await connect(), namespace: 'cache:', timeoutMs }).clear()
    t.deepEqual(await onMasters('DBSIZE'), ['0', '0', '0'])
  })

  redisTest(`a cluster of ${name} follows a key whose slot moves`, async (t) => {
    await onMasters('FLUSHALL')
    let value = 1
    const ref = await open(t, { client: await connect() }, { load: () => value })
    for (let i = 0; i < 2; i++) await ref.ask('get', 'k')
    const found = await onMasters('KEYS', '*}k')
    const at = found.findIndex(Boolean)
    const [from, to] = [masters[at], masters[(at + 1) % 3]]
    const slot = await from.call('CLUSTER', 'KEYSLOT', /\{\w+\}/.exec(found[at])[0])
    const toId = await to.call('CLUSTER', 'MYID')
    await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', await from.call('CLUSTER', 'MYID'))
    await from.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId)
    value = 2
    await ref.ask('delete', 'k')
    const reading = ref.ask('get', 'k')
    for (const master of [to, ...masters]) await master.call('CLUSTER', 'SETSLOT', slot, 'NODE', toId)
    t.deepEqual([await reading, await ref.ask('get', 'k')], [2, 2])
    // A redirection may reorder the commands of one load.
    for (let i = 0; i < 2; i++) await ref.ask('get', 'k')
    value = 3
    t.is(await ref.ask('get', 'k'), 2)
  })
}

for (const options of [{ scaleReads: 'slave' }, { enableAutoPipelining: true }])
  redisTest(`a cluster of ioredis works with ${Object.keys(options)}`, async (t) => {
    const ref = await open(t, { client: clusterClients.ioredis(options), namespace: `${++namespaces}:` }, tagged)
    for (let i = 0; i < 2; i++) await ref.ask('getMany', keysTo(20))
    t.like(await ref.ask('stats'), { loads: 20, entries: 20, storeFailures: 0 })
  })

redisTest('a namespace with a hash tag keeps the names of one server', async (t) => {
  const client = clusterClients.ioredis()
  await (await open(t, { client, namespace: '{shop}' }, { load: () => 1 })).ask('get', 'k')
  t.is(await client.exists('{shop}\0k'), 1)
})

redisTest('a cache in a cluster answers from its source if a brace of its namespace is no hash tag', async (t) => {
  for (const namespace of ['{shop', '{}shop']) {
    const errors = []
    const options = { client: clusterClients.ioredis(), namespace, onError: (error) => errors.push(error) }
    t.is(await (await open(t, options, { load: () => 1 })).ask('get', 'k'), 1)
    t.regex(errors[0].message, /CROSSSLOT/)
  }
})

redisTest('a cluster of node-redis 5 is used again after the failover of a master [release]', async (t) => {
  const own = await startRedisCluster()
  closings.push(...own.map(({ stop }) => stop))
  closings.push((await addRedisReplica(own, own[2])).stop)
  const client = createCluster({ rootNodes: [{ socket: addressOf(own[0]) }] }).on('error', () => {})
  const storeOptions = { client: closedLater(await client.connect()), timeoutMs: 500 }
  const ref = await open(t, storeOptions, { load: (key) => key })
  await ref.ask('getMany', keysTo(20))
  own[2].stop()

  const missesOfRound = async () => {
    const { loads } = await ref.ask('stats')
    await ref.ask('getMany', keysTo(20))
    return (await ref.ask('stats')).loads - loads
  }
  let rounds = 0
  while ((await missesOfRound()) > 0 && ++rounds < 80) await sleep(250)
  t.true(rounds > 0 && rounds < 80, `${rounds} rounds had misses`)
})

// Key prefixes

const onServer = () => ({ socket: addressOf(server) })
const prefixingClients = {
  ioredis: (keyPrefix) => new Redis({ ...addressOf(server), keyPrefix }),
  'ioredis that pipelines': (keyPrefix) => new Redis({ ...addressOf(server), keyPrefix, enableAutoPipelining: true }),
  'ioredis 5': (keyPrefix) => new ioredis5.Redis({ ...addressOf(server), keyPrefix }),
  iovalkey: (keyPrefix) => new Valkey({ ...addressOf(server), keyPrefix }),
  'node-redis': (keyPrefix) => redis6.createClient({ ...onServer(), keyPrefix }).connect(),
  'node-redis, as bytes': (text) => redis6.createClient({ ...onServer(), keyPrefix: Buffer.from(text) }).connect(),
  'a pool of node-redis': (keyPrefix) => redis6.createClientPool({ ...onServer(), keyPrefix }).connect(),
  'a cluster of ioredis': (keyPrefix) => new Cluster([addressOf(masters[0])], { keyPrefix }),
  'the nodes of ioredis': (keyPrefix) => new Cluster([addressOf(masters[0])], { redisOptions: { keyPrefix } }),
  'a cluster of iovalkey': (keyPrefix) => new ValkeyCluster([addressOf(masters[0])], { keyPrefix }),
  'the nodes of iovalkey': (keyPrefix) => new ValkeyCluster([addressOf(masters[0])], { redisOptions: { keyPrefix } }),
  'a cluster of node-redis': (keyPrefix) =>
    redis6.createCluster({ rootNodes: [{ socket: addressOf(masters[0]) }], keyPrefix }).connect(),
}

for (const [name, connect] of Object.entries(prefixingClients))
  redisTest(`the key prefix of ${name} separates two applications`, async (t) => {
    const onAll = async (...words) => [await server.call(...words), ...(await onMasters(...words))]
    await onAll('FLUSHALL')
    const cacheOf = async (site) => {
      const load = (key) => new Loaded(`${key} of ${site}`, { tags: ['all'] })
      return open(t, { client: closedLater(await connect(`${site}:`)) }, { load, ttlMs: 600_000 })
    }
    const [staging, production] = [await cacheOf('[stäging]'), await cacheOf('production')]
    for (let i = 0; i < 2; i++) await staging.ask('getMany', keysTo(9))
    t.deepEqual(await production.ask('getMany', ['product:0', 'b']), ['product:0 of production', 'b of production'])
    t.like(await staging.ask('stats'), { loads: 9, entries: 9, storeFailures: 0 })

    await staging.ask('delete', 'product:0')
    await staging.ask('invalidate', ['all'])
    await staging.ask('clear')
    await production.ask('getMany', ['product:0', 'b'])
    t.like(await production.ask('stats'), { loads: 2, entries: 2, storeFailures: 0 })
    const names = (await onAll('KEYS', '*')).flatMap((list) => list.split('\n')).filter(Boolean)
    t.deepEqual(
      names.filter((key) => !key.startsWith('production:')),
      [],
    )
  })

// The previous release

async function released(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-released-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const entries = ['core', 'strategies/caching', 'strategies/caching/redis']
  writeFileSync(join(folder, 'all.ts'), entries.map((entry) => `export * from '@troupe/${entry}'`).join('\n'))
  const release = await import(await releasedProgram(join(folder, 'all.ts'), folder))
  return { ...release, createSystem: (options) => release.createSystem({ ...options, defaults: '0.5' }) }
}

redisTest('caches of the previous release and of this one share entries and changes (C3) [release]', async (t) => {
  const old = await released(t)
  const client = await emptyServer()
  const changes = [['delete', 'k'], ['invalidate', ['t']], ['clear'], ['set', { key: 'k', value: 2 }]]
  const writings = [() => ({}), () => ({ save() {} }), (troupe) => ({ save() {}, writes: new troupe.WriteBehind() })]
  const check = async (releases, writing, change, isDuringLoad) => {
    const namespace = `${++namespaces}:`
    const source = { value: 1, loads: 0 }
    const changeRow = () => {
      source.value = 2
      return b.ask(...change)
    }
    const load = async (troupe) => {
      const loaded = new troupe.Loaded(source.value, { tags: ['t'] })
      if (++source.loads === 1 && isDuringLoad) await changeRow()
      return loaded
    }
    const [a, b] = await Promise.all(
      releases.map((troupe) =>
        open(t, { client, namespace }, { load: () => load(troupe), ...writing(troupe) }, troupe),
      ),
    )
    await a.ask('get', 'k')
    if (!isDuringLoad) {
      t.deepEqual([await b.ask('get', 'k'), source.loads], [1, 1])
      await changeRow()
    }
    t.deepEqual([await a.ask('get', 'k'), await b.ask('get', 'k')], [2, 2])
  }
  for (const writing of writings)
    for (const change of changes)
      for (const isDuringLoad of [true, false]) {
        await check([old, current], writing, change, isDuringLoad)
        await check([current, old], writing, change, isDuringLoad)
      }
})

redisTest('a full server has nearly the hit ratio that it had in the previous release [release]', async (t) => {
  t.timeout(300_000)
  const hitsOf = async (troupe, policy) => {
    const full = await startRedis('--maxmemory', '2mb', '--maxmemory-policy', policy)
    const client = closedLater(new Redis(addressOf(full)))
    closings.push(full.stop)
    const ref = await open(t, { client }, hundredBytes, troupe)
    // About a Zipf distribution over 50,000 keys.
    const keyAt = (i) => `product:${Math.floor(Math.exp((hash32(`${i}`) / 2 ** 32) * Math.log(50_000)))}`
    for (let i = 0; i < 20_000; i += 20)
      await Promise.all(Array.from({ length: 20 }, (_, j) => ref.ask('get', keyAt(i + j))))
    const { hits, entries } = await ref.ask('stats')
    t.log(`${policy}, ${troupe === current ? 'now' : 'before'}: ${(hits / 200).toFixed(1)} % hits, ${entries} entries`)
    return hits
  }
  const old = await released(t)
  for (const policy of ['allkeys-lru', 'allkeys-lfu'])
    t.true((await hitsOf(current, policy)) > 0.96 * (await hitsOf(old, policy)))
})
