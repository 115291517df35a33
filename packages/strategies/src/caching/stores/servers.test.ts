// [slow] [real time]
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { createSystem, InvalidOptionError } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { registerCompletionHandler } from 'ava'
import * as fc from 'fast-check'
import { Redis } from 'ioredis'
import { Redis as Valkey } from 'iovalkey'
import { Client as Memjs } from 'memjs'
import { createClient } from 'redis'
import { sharedCacheRules } from '../../testing/shared-cache-rules.ts'
import { cacheStoreContract } from '../../testing.ts'
import { type CacheStore, cache } from '../index.ts'
import { MemcachedStore } from './memcached.ts'
import { RedisStore } from './redis.ts'
import { ServerStore, type ServerStoreOptions } from './server-store.ts'
import type { ValueServer, Walk } from './shared/server-client.ts'

const NEVER = Number.POSITIVE_INFINITY
/** So long that no test takes a busy machine for a server that is away. */
const patient = { timeoutMs: 50_000 }
const folder = mkdtempSync(join(tmpdir(), 'troupe-servers-'))
const redisSocket = join(folder, 'redis.sock')
const memcachedPortFile = join(folder, 'port')
const closings: (() => void)[] = []

/** A real server that the tests of this file share. */
interface Engine {
  readonly program: string
  readonly process: ChildProcess | null
  /** A store with a namespace of its own. */
  store(options?: ServerStoreOptions): Promise<CacheStore>
}

let namespaces = 0
let redisClient: Promise<Redis> | undefined
let memcachedClient: Promise<Memjs> | undefined
const redisEngine: Engine = {
  ...start('redis-server', '--version', [
    '--port',
    '0',
    '--unixsocket',
    redisSocket,
    '--save',
    '',
    '--dir',
    folder,
    '--enable-debug-command',
    'local',
  ]),
  // The brackets and the star have a meaning in patterns.
  store: async (options) => {
    redisClient ??= redis()
    const client = await redisClient
    return new RedisStore({ client, namespace: `[*]${++namespaces}:`, ...patient, ...options })
  },
}
const memcachedEngine: Engine = {
  // Port -1 is a free one, which the server writes to a file.
  ...start('memcached', '-V', ['-p', '-1', '-U', '0', '-l', '127.0.0.1', '-u', 'root']),
  store: async (options) => {
    memcachedClient ??= memcached()
    const client = await memcachedClient
    return new MemcachedStore({ client, namespace: `${++namespaces}:`, ...patient, ...options })
  },
}
test.after.always(() => {
  for (const close of closings) close()
  for (const { process } of [redisEngine, memcachedEngine]) process?.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true })
})
// The clients of both servers may leave timers behind.
registerCompletionHandler(() => process.exit())
const redisTest = testWith(redisEngine)
const memcachedTest = testWith(memcachedEngine)

for (const engine of [redisEngine, memcachedEngine]) {
  const { program, process } = engine
  const missing = process === null ? `${program} is not installed` : null
  const counts = engine === redisEngine
  cacheStoreContract(test, program, async () => ({ store: await engine.store(), counts }), missing)

  const engineTest = testWith(engine)

  engineTest('a value is a miss once it has expired, even if the server still has it', async (t) => {
    const store = await engine.store()
    await store.set('a', 1, 60_000, 0)

    t.is(await store.get('a', 59_999), 1)
    t.is(await store.get('a', 60_000), undefined)
  })

  engineTest('a server that hangs is a miss in time, and shows no old value of a key that changed', async (t) => {
    const errors: unknown[] = []
    const store = await engine.store({ timeoutMs: 40, awayTimeoutMs: 10, onError: (error) => errors.push(error) })
    // On a busy machine a write may take longer than 40 ms.
    for (const key of ['deleted', 'replaced', 'kept']) while (!(await store.set(key, 'old', NEVER, 0))) await sleep(5)
    errors.length = 0
    process!.kill('SIGSTOP')
    t.teardown(() => process!.kill('SIGCONT'))

    // The threads of the server stop one after another, and may answer until then.
    while ((await store.get('kept', 0)) !== undefined);
    const answers = [store.get('kept', 0), store.delete('deleted'), store.set('replaced', 'new', NEVER, 0)]
    t.deepEqual(await Promise.all(answers), [undefined, false, false])
    t.is(errors.length, 1)

    process!.kill('SIGCONT')
    let found: readonly unknown[] = []
    while (found[2] === undefined) {
      await sleep(5)
      found = await store.getMany!(['deleted', 'replaced', 'kept'], 0)
    }
    t.deepEqual(found, [undefined, undefined, 'old'])
  })

  engineTest('two caches over one store share what one of them has loaded', async (t) => {
    const store = await engine.store()
    const system = await createSystem({ name: 'test', askTimeoutMs: 60_000, log: false })
    let loads = 0
    const load = async (key: string): Promise<string> => `${key}${++loads}`
    const here = system.spawn(cache<string>(store, { load }))
    const there = system.spawn(cache<string>(store, { load }))

    t.deepEqual(await here.ask('getMany', ['a', 'b']), ['a1', 'b2'])
    while ((await store.get('b', 0)) === undefined) await sleep(1)
    t.deepEqual(await there.ask('getMany', ['b', 'a']), ['b2', 'a1'])
    await system.stop()
  })
}

test('a store on a server rejects a client that cannot send commands', (t) => {
  t.throws(() => new RedisStore({ client: {} as Redis, namespace: 'a' }), {
    instanceOf: InvalidOptionError,
    message: /ioredis/,
  })
  const client = { callBuffer() {}, get() {}, set() {}, delete() {} }
  for (const Store of [RedisStore, MemcachedStore]) t.throws(() => new Store({ client }), { message: /"namespace"/ })
  t.throws(() => new MemcachedStore({ client: {} as Memjs, namespace: 'a' }), {
    instanceOf: InvalidOptionError,
    message: /memjs/,
  })
})

redisTest('a client of node-redis works, and one with a key prefix', async (t) => {
  await redis()
  const connected = createClient({ socket: { path: redisSocket, tls: false } })
  await connected.connect()
  t.teardown(() => connected.destroy())
  const store = new RedisStore({ client: connected, namespace: 'node-redis:', ...patient })
  await store.set('a', { bytes: Uint8Array.of(0, 255) }, NEVER, 0)
  t.deepEqual(await store.get('a', 0), { bytes: Uint8Array.of(0, 255) })

  const prefixing = new Redis(redisSocket, { keyPrefix: 'an [app]:' })
  t.teardown(() => prefixing.disconnect())
  const prefixed = new RedisStore({ client: prefixing, namespace: 'cache:', ...patient })
  for (const key of ['a', 'b']) await prefixed.set(key, key, NEVER, 0)
  t.is(await prefixed.size(), 2)
  await prefixed.clear()
  t.deepEqual(await prefixed.getMany(['a', 'b'], 0), [undefined, undefined])
})

redisTest('a store whose client never connects answers in time', async (t) => {
  const lost = new Redis(join(folder, 'nobody.sock'), { retryStrategy: () => 10 }).on('error', () => {})
  t.teardown(() => lost.disconnect())
  const away = new RedisStore({ client: lost, namespace: 'cache:', timeoutMs: 20 })

  t.is(await away.get('a', 0), undefined)
  t.false(await away.set('a', 1, NEVER, 0))
})

// Caches that share a server

const sharers = {
  ioredis: async () => {
    const client = new Redis({ path: redisSocket, db: 15, keyPrefix: 'app:' })
    closings.push(() => client.disconnect())
    return client
  },
  iovalkey: async () => {
    const client = new Valkey({ path: redisSocket, db: 15 })
    closings.push(() => client.disconnect())
    return client
  },
  'node-redis': async () => {
    const client = await createClient({ socket: { path: redisSocket, tls: false }, database: 15 }).connect()
    closings.push(() => client.destroy())
    return client
  },
}
for (const [title, rule] of Object.entries(sharedCacheRules)) {
  for (const [name, connectTo] of Object.entries(sharers))
    redisTest(`${name}: ${title} (C3)`, async (t) => {
      await redisEngine.store()
      const namespace = `${++namespaces}:`
      await rule(t, async () => new RedisStore({ client: await connectTo(), namespace, ...patient }))
    })
  memcachedTest(`memjs: ${title} (C3)`, async (t) => {
    const namespace = `${++namespaces}:`
    await rule(t, async () => new MemcachedStore({ client: await memcached(), namespace, ...patient }))
  })
}

for (const way of ['a script', 'PEXPIRE GT', 'PTTL'])
  redisTest(`versions outlive their entries, and expire too, with ${way}`, async (t) => {
    const client = await redis()
    const callBuffer = async (...words) => {
      const isAllowed = way === 'a script' && words[1].includes('-- prolong')
      if (words[0] === 'EVAL' && !isAllowed) throw new Error('unknown command')
      return words.at(-1) === 'GT' && way === 'PTTL' ? client.callBuffer('PEXPIRE') : client.callBuffer(...words)
    }
    const system = await createSystem({ name: 'test', askTimeoutMs: 60_000, log: false })
    const ref = system.spawn(
      cache(new RedisStore({ client: { callBuffer }, namespace: 'cache:', ...patient }), { save: () => {} }),
    )
    const lives = Object.entries({ long: 86_400_000, short: 600_000 })
    await Promise.all(lives.map(([key, ttlMs]) => ref.ask('set', { key, value: 1, ttlMs, tags: ['t'] })))
    await ref.ask('set', { key: 'forever', value: 1 })
    const ttlOf = (name) => client.pttl(`cache:\x01\x03${name}`)
    t.true((await ttlOf('key:long')) > 86_400_000 && (await ttlOf('tag:t')) > 86_400_000)
    t.true((await ttlOf('key:short')) > 600_000)
    t.is(await ttlOf('key:forever'), -1)
    await ref.ask('clear')
    t.is(await client.dbsize(), 0)
    await system.stop()
  })

memcachedTest('values that are too large do not make the store bypass the server', async (t) => {
  const store = await memcachedEngine.store()
  for (let i = 0; i < 4; i++) t.false(await store.set('large', new Uint8Array(2 ** 21), NEVER, 0))
  t.true(await store.set('small', 1, NEVER, 0))
})

// Namespaces

/** Some are the beginning of others, or have a meaning in patterns. */
const names = [
  'app',
  'app:',
  'app:1',
  'a*',
  'a?',
  '[a]',
  'a\\',
  'appk',
  'app/k',
  'cache:',
  'cache:pages:',
  'a\0',
  'a\x01',
]
const keys = ['', 'k', '1', ':1', 'pages:k', 'life', '\0k', '*']

async function setAll(stores: readonly (RedisStore<string> | MemcachedStore<string>)[]): Promise<void> {
  for (const [i, store] of stores.entries()) {
    await Promise.all(keys.map((key) => store.set(key, `${i} ${key}`, NEVER, 0)))
  }
}

redisTest('each namespace has its own keys, and clear removes those of one only', async (t) => {
  const client = await redis()
  const stores = names.map((namespace) => new RedisStore<string>({ client, namespace, ...patient }))
  await setAll(stores)
  await client.set('appendix', 'of somebody else')
  await client.hset('app:hash', 'field', 'of somebody else')
  for (const [i, store] of stores.entries()) {
    t.is(await store.size(), keys.length, names[i])
    await store.clear()
    t.is(await store.size(), 0, names[i])
    for (const [j, other] of stores.entries())
      t.deepEqual(
        await other.getMany(keys, 0),
        keys.map((key) => (j > i ? `${j} ${key}` : undefined)),
        names[j],
      )
  }
  t.deepEqual((await client.keys('*')).sort(), ['app:hash', 'appendix'])
})

memcachedTest('each namespace has its own keys, and clear removes those of one only', async (t) => {
  const client = await memcached()
  const stores = names
    .filter((name) => /^[\w.:-]+$/.test(name))
    .map((namespace) => new MemcachedStore<string>({ client, namespace, ...patient }))
  await setAll(stores)
  for (const [i, store] of stores.entries()) {
    await store.clear()
    for (const [j, other] of stores.entries())
      t.deepEqual(
        await other.getMany(keys, 0),
        keys.map((key) => (j > i ? `${j} ${key}` : undefined)),
      )
  }
})

redisTest('two pairs of namespace and key share an entry only if they are equal', async (t) => {
  const client = await redis()
  const text = fc.string({ unit: fc.constantFrom('a', ':', '\0', '\x01', '\x02', '*'), maxLength: 4 })
  const place = fc.tuple(text, text).map(([namespace, key]) => ({ namespace: `n${namespace}`, key }))
  const property = fc.property(place, place, async (one, other) => {
    fc.pre(one.namespace !== other.namespace || one.key !== other.key)
    const [first, second] = [one, other].map(({ namespace }) => new RedisStore({ client, namespace, ...patient }))
    await first!.set(one.key, 1, NEVER, 0)
    await second!.set(other.key, 2, NEVER, 0)
    const found = [await first!.get(one.key, 0), await second!.get(other.key, 0)]
    await first!.clear()
    const isOther = one.namespace !== other.namespace
    return found.join() === '1,2' && (await second!.get(other.key, 0)) === (isOther ? 2 : undefined)
  })
  await t.notThrowsAsync(fc.assert(property))
})

// Entries of preview 1: its names, and values of the same CBOR

const oldValue = Buffer.from('82f6636f6c64', 'hex')

redisTest('entries of preview 1 are read, counted, replaced, deleted and cleared', async (t) => {
  const client = await redis()
  const store = new RedisStore<string>({ client, namespace: 'old:', ...patient })
  const write = (): Promise<unknown[]> => Promise.all(['a', 'b', 'c'].map((key) => client.set(`old:${key}`, oldValue)))
  await write()
  t.deepEqual(await store.getMany(['a', 'b', 'c'], 0), ['old', 'old', 'old'])
  t.is(await store.size(), 3)

  // The old entry does not come back when the new one is lost.
  await store.set('a', 'new', NEVER, 0)
  t.is(await store.size(), 3)
  await client.del('old:\0a')
  t.is(await store.get('a', 0), undefined)
  t.deepEqual(await Promise.all([store.delete('b'), store.get('b', 0)]), [true, undefined])
  t.is(await store.get('b', 0), undefined)
  t.is(await client.exists('old:b'), 0)

  await write()
  await store.clear()
  t.deepEqual(await store.getMany(['a', 'b', 'c'], 0), [undefined, undefined, undefined])
  t.is(await store.size(), 0)
})

memcachedTest('entries of preview 1 are read, replaced, deleted and cleared', async (t) => {
  const client = await memcached()
  const life = Buffer.alloc(16, 7)
  await client.set('old:life', life, { expires: 0 })
  const write = (): Promise<unknown> =>
    Promise.all(
      ['a', 'b', 'c'].map((key) => client.set(`old:k${key}`, Buffer.concat([life, oldValue]), { expires: 0 })),
    )
  await write()
  const store = new MemcachedStore<string>({ client, namespace: 'old:', ...patient })
  t.deepEqual(await store.getMany(['a', 'b', 'c'], 0), ['old', 'old', 'old'])

  await store.set('a', 'new', NEVER, 0)
  t.is(await store.get('a', 0), 'new')
  await client.delete('old:/ka')
  t.is(await store.get('a', 0), undefined)
  t.true(await store.delete('b'))
  t.is(await store.get('b', 0), undefined)

  await write()
  await store.clear()
  t.deepEqual(await store.getMany(['a', 'b', 'c'], 0), [undefined, undefined, undefined])
})

// Large databases and outages

redisTest('clear and size scan the keys of others in steps, and delay no other call', async (t) => {
  const client = await redis()
  await client.call('DEBUG', 'POPULATE', '30000', 'foreign')
  const sent: string[] = []
  const spy = {
    callBuffer: (command: string, ...args: (string | Buffer)[]) => {
      sent.push(command)
      return client.callBuffer(command, ...args)
    },
  }
  const store = new RedisStore<string>({ client: spy, namespace: 'few:', ...patient })
  for (const key of ['a', 'b']) await store.set(key, 'old', NEVER, 0)

  const cleared = store.clear().then(() => sent.push('cleared'))
  t.deepEqual(await store.getMany(['a', 'b'], 0), [undefined, undefined], 'a miss at once')
  await store.set('b', 'new', NEVER, 0)
  t.is(await store.get('b', 0), 'new')
  t.false(sent.includes('cleared'))
  await cleared
  t.deepEqual(await store.getMany(['a', 'b'], 0), [undefined, 'new'])
  t.true(sent.filter((command) => command === 'SCAN').length >= 20)

  const size = store.size().then((entries) => {
    sent.push('counted')
    return entries
  })
  await store.get('b', 0)
  t.false(sent.includes('counted'))
  t.is(await size, 1)

  await Promise.all(Array.from({ length: 5 }, () => store.clear()))
  t.is(await store.size(), 0)
  t.is(await client.dbsize(), 30_000)
})

redisTest('after an outage the store deletes the old values of changed keys for all others too', async (t) => {
  const client = await redis()
  let isDown = false
  const flaky = {
    callBuffer: (command: string, ...args: (string | Buffer)[]) =>
      isDown ? Promise.reject(new Error('down')) : client.callBuffer(command, ...args),
  }
  const store = new RedisStore<number>({ client: flaky, namespace: 'flaky:', ...patient, awayTimeoutMs: 0 })
  const other = new RedisStore<number>({ client, namespace: 'flaky:', ...patient })
  await surviveOutage(t.is, store, 10, (isAway) => {
    isDown = isAway
  })

  // Without another call of the first store.
  while ((await other.size()) > 1) await sleep(10)
  t.is(await other.get('k3', 0), 3)
})

slowTest(
  'after an outage no changed key shows its old value, even if more keys changed than are remembered [release]',
  async (t) => {
    const server = new MapServer()
    const store = new ServerStore<number>('test', server, { awayTimeoutMs: 0 })
    await surviveOutage(t.is, store, 200_100, (isAway) => {
      server.isDown = isAway
    })

    while (server.entries.size > 1) await sleep(10)
    t.deepEqual([...server.entries.keys()], ['ek3'])
  },
)

/** Changes all keys while the server is away, and one of them once it is back. */
async function surviveOutage(
  equal: (actual: unknown, expected: unknown) => unknown,
  store: ServerStore<number>,
  count: number,
  setAway: (isAway: boolean) => void,
): Promise<void> {
  const changed = Array.from({ length: count }, (_, i) => `k${i}`)
  await Promise.all(changed.map((key) => store.set(key, 1, NEVER, 0)))
  setAway(true)
  await Promise.all(changed.map((key, i) => (i % 2 === 0 ? store.delete(key) : store.set(key, 2, NEVER, 0))))
  setAway(false)

  equal((await store.getMany(changed, 0)).filter((value) => value !== undefined).length, 0)
  equal(await store.set('k3', 3, NEVER, 0), true)
  equal(await store.get('k3', 0), 3)
}

slowTest('a store writes at most 10,000 new keys to a server that cannot be cleared', async (t) => {
  const server = new MapServer()
  server.refusesClear = true
  const store = new ServerStore<number>('test', server, { awayTimeoutMs: 60_000 })
  await store.set('old', 1, NEVER, 0)
  await store.clear()

  const sets = Array.from({ length: 10_000 }, (_, i) => store.set(`${i}`, i, NEVER, 0))
  t.true((await Promise.all(sets)).every(Boolean))
  t.false(await store.set('one more', 1, NEVER, 0))
  t.true(await store.set('7', 8, NEVER, 0))
  t.deepEqual(await store.getMany(['old', 'one more', '7'], 0), [undefined, undefined, 8])
})

memcachedTest('processes see what each other sets after the server has restarted', async (t) => {
  const client = await memcached()
  const [writer, reader, other] = [1, 2, 3].map(
    () => new MemcachedStore<number>({ client, namespace: 'restarted:', ...patient }),
  )
  for (let round = 0; round < 5; round++) {
    await writer!.set('a', round, NEVER, 0)
    t.is(await reader!.get('a', 0), round)
    // Leaves the server empty, as a restart does.
    await client.flush()
    await Promise.all([writer!.set('b', round, NEVER, 0), other!.set('c', round, NEVER, 0), reader!.get('d', 0)])
    t.deepEqual(await reader!.getMany(['a', 'b', 'c'], 0), [undefined, round, round])
  }
})

memcachedTest('a connection that ends within a reply affects no later reply', async (t) => {
  const port = await memcachedPort()
  for (const cut of ['destroy', 'end'] as const) {
    const proxy = new CuttingProxy(port, cut)
    const options = { logger: { log() {} }, timeout: 5, retry_delay: 0.01 }
    const client = Memjs.create(`127.0.0.1:${await proxy.listen()}`, options)
    closings.push(() => {
      client.close()
      proxy.close()
    })
    const store = new MemcachedStore<string>({ client, namespace: `${cut}:`, timeoutMs: 3_000, awayTimeoutMs: 1 })
    const values = ['x', 'y', 'z'].map((letter) => letter.repeat(100_000))
    for (const [i, value] of values.entries()) await store.set(`k${i}`, value, NEVER, 0)
    for (let round = 0; round < 3; round++) {
      proxy.cutAfterBytes = 50_000
      const found = await store.getMany(['k0', 'k1', 'k2'], 0)
      t.true(found.every((value, i) => value === undefined || value === values[i]))
      proxy.cutAfterBytes = NEVER
      const again = await store.getMany(['k0', 'k1', 'k2'], 0)
      t.true(isDeepStrictEqual(again, values), `${cut}, round ${round}: ${again.map((value) => value?.length)}`)
      t.true(await store.set('small', 'v', NEVER, 0))
      t.is(await store.get('small', 0), 'v')
    }
  }
})

/** Relays bytes between a client and a server, and ends a connection after a number of bytes from the server. */
class CuttingProxy {
  cutAfterBytes: number = NEVER
  readonly #server: Server

  constructor(port: number, cut: 'destroy' | 'end') {
    this.#server = createServer((socket: Socket) => {
      const upstream = connect(port, '127.0.0.1')
      let bytes = 0
      socket.on('data', (chunk) => upstream.write(chunk))
      upstream.on('data', (chunk) => {
        const left = this.cutAfterBytes - bytes
        bytes += chunk.length
        if (left > chunk.length) return void socket.write(chunk)
        socket.write(chunk.subarray(0, Math.max(0, left)), () =>
          cut === 'end' ? socket.end() : socket.resetAndDestroy(),
        )
        upstream.destroy()
      })
      socket.on('close', () => upstream.destroy()).on('error', () => {})
      upstream.on('error', () => {})
    })
  }

  listen(): Promise<number> {
    return new Promise((resolve) => {
      this.#server.listen(0, '127.0.0.1', () => resolve((this.#server.address() as { port: number }).port))
    })
  }

  close(): void {
    this.#server.close()
  }
}

/** A server in memory, for tests of many thousand entries. */
class MapServer implements ValueServer {
  readonly entries = new Map<string, Uint8Array>()
  isDown = false
  refusesClear = false

  async get(keys: readonly string[]): Promise<(Uint8Array | null)[]> {
    this.#check()
    return keys.map((key) => this.entries.get(key) ?? null)
  }

  async set(key: string, bytes: Uint8Array): Promise<void> {
    this.#check()
    this.entries.set(key, bytes)
  }

  async delete(keys: readonly string[]): Promise<number> {
    this.#check()
    return keys.filter((key) => this.entries.delete(key)).length
  }

  // biome-ignore lint/correctness/useYield: a walk of no steps
  async *clear(isKept: (key: string) => boolean): Walk<void> {
    this.#check()
    if (this.refusesClear) throw new Error('not permitted')
    for (const key of this.entries.keys()) if (!isKept(key)) this.entries.delete(key)
  }

  // biome-ignore lint/correctness/useYield: a walk of no steps
  async *size(): Walk<number> {
    this.#check()
    return this.entries.size
  }

  #check(): void {
    if (this.isDown) throw new Error('down')
  }
}

function start(program: string, versionFlag: string, args: readonly string[]): Pick<Engine, 'program' | 'process'> {
  if (spawnSync(program, [versionFlag]).status !== 0) return { program, process: null }
  const env = { ...process.env, MEMCACHED_PORT_FILENAME: memcachedPortFile }
  return { program, process: spawn(program, args, { stdio: 'ignore', env }) }
}

function testWith({ program, process }: Engine): typeof test.serial {
  const run = (title: string, body: () => void): void =>
    process !== null
      ? test.serial(`${program}: ${title}`, body)
      : test.skip(`${program}: ${title} [needs ${program}]`, body)
  return run as typeof test.serial
}

let databases = 0
/** A client of an empty database; there are 16. */
async function redis(): Promise<Redis> {
  while (!existsSync(redisSocket)) await sleep(2)
  const client = new Redis({ path: redisSocket, db: databases++ })
  closings.push(() => client.disconnect())
  return client
}

async function memcachedPort(): Promise<number> {
  for (;;) {
    const written = existsSync(memcachedPortFile) ? readFileSync(memcachedPortFile, 'utf8') : ''
    const [, port] = /TCP INET: (\d+)\n/.exec(written) ?? []
    if (port !== undefined) return Number(port)
    await sleep(2)
  }
}

async function memcached(): Promise<Memjs> {
  const client = Memjs.create(`127.0.0.1:${await memcachedPort()}`, { logger: { log() {} }, timeout: 120 })
  closings.push(() => client.close())
  return client
}
