// [slow] [release] [real time]
import { type ChildProcess, type ChildProcessWithoutNullStreams, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { actor, createSystem, SeededRandom } from '@troupe/core'
import { drawBelow } from '@troupe/core/internal/kernel'
import { manualRuntime } from '@troupe/core/testing'
import { bundlePrograms, type Programs } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { Redis } from 'ioredis'
import { LEAST_BYTES, startCacheServer } from './cache-server.ts'
import { Answer } from './clients/answer.ts'
import { Batcher } from './clients/batcher.ts'
import { Connection } from './clients/connection.ts'
import { Lane } from './clients/lane.ts'
import { RespServer } from './clients/resp-server.ts'
import { Session } from './clients/session.ts'
import { main } from './main.ts'
import { ALL_COMMANDS, COMMAND_TABLE } from './protocol/command-table.ts'
import { inlineRequest } from './protocol/inline-request.ts'
import { RawClient, requestBytes } from './protocol/raw-client.ts'
import { type Request, RequestParser } from './protocol/request-parser.ts'
import { glob } from './shards/glob.ts'
import { Keyspace, MAX_VALUE_BYTES } from './shards/keyspace.ts'
import { type Shard, shard } from './shards/shard.ts'
import { Shards } from './shards/shards.ts'
import { STRING_COMMANDS } from './shards/string-commands.ts'

const MIB = 1024 * 1024

type Server = Awaited<ReturnType<typeof startCacheServer>>

let server: Server
let spread: Awaited<ReturnType<typeof startSpread>>
let locked: Server
let folder: string
/** The port of `redis`. */
let real: number
let redis: ChildProcess | null = null

const has = (program: string): boolean => spawnSync(program, ['--version']).status === 0
// The tests compare replies with Redis: those about commands and clients with 7.0, those about keys with any 7.
const version = / v=(7\.\d+)/.exec(String(spawnSync('redis-server', ['--version']).stdout))?.[1]

// A hook, because a run that selects none of these tests must start no server: it would not end.
test.before(async () => {
  server = await startCacheServer()
  spread = await startSpread(3)
  locked = await startCacheServer({ password: 'open sesame', maxClients: 2 })
  folder = mkdtempSync(join(tmpdir(), 'troupe-cache-server-'))
  real = await freePort()
  if (version === undefined) return
  const options = {
    port: real,
    bind: '127.0.0.1',
    save: '',
    databases: 1,
    dir: folder,
    'proto-max-bulk-len': MAX_VALUE_BYTES,
  }
  const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])
  redis = spawn('redis-server', args, { stdio: 'ignore' })
})

test.after.always(async () => {
  redis?.kill('SIGKILL')
  if (redis !== null && redis.exitCode === null && redis.signalCode === null) await once(redis, 'exit')
  await Promise.all([server.stop(), spread.stop(), locked.stop()])
  rmSync(folder, { recursive: true })
})

/** Starts a server with several shards in this process. */
async function startSpread(count: number): Promise<{ port: number; stop(): Promise<void> }> {
  const system = await createSystem({ name: 'spread', askTimeoutMs: 60_000, messages: 'encoded' })
  const shards = new Shards(count)
  for (let place = 0; place < count; place++) shards.set(place, system.spawn(shard(LEAST_BYTES)))
  const options = { port: 0, host: '127.0.0.1', maxClients: 10, password: '', maxBytes: count * LEAST_BYTES }
  const front = new RespServer(shards, options)
  return { port: await front.listen(), stop: () => front.close().then(() => system.stop()) }
}

const withRedis = version === undefined ? test.skip : test.serial
const NEEDS_REDIS = version === undefined ? ' [needs redis-server 7]' : ''

/** Sends the same bytes to our server and to Redis, on new connections. @returns all that each sends until it closes */
async function both(text: string): Promise<[ours: string, theirs: string]> {
  const [ours, theirs] = await Promise.all(
    [server.port, real].map(async (where) => {
      const client = await RawClient.connectSoon(where)
      client.send(text)
      return client.rest()
    }),
  )
  return [ours!, theirs!]
}

withRedis(`commands with wrong arguments get the same errors as from Redis${NEEDS_REDIS}`, async (t) => {
  const lines = [
    ...[
      'nope',
      'nope a "b c" \'\'',
      `nope ${'x'.repeat(100)} ${'y'.repeat(100)} z`,
      `${'n'.repeat(200)} a`,
      'nope "a\\r\\nb"',
    ],
    ...['get', 'GET a b', 'set a', 'mset a', 'mset a 1 b', 'mget', 'del', 'ping a b', 'echo', 'dbsize x', 'append a'],
    ...[
      'set a 1 EX',
      'set a 1 EX x',
      'set a 1 EX 0',
      'set a 1 EX -1',
      'set a 1 NX XX',
      'set a 1 EX 1 PX 1',
      'set a 1 nope',
    ],
    ...['set a 1 KEEPTTL EX 1', 'set a 1 EX 9223372036854775807', 'set a 1 PX 9223372036854775807', 'setex a 0 1'],
    ...['psetex a x 1', 'incrby a x', 'incrby a 1.5', 'incrby a 9223372036854775808', 'decrby a -9223372036854775808'],
    ...['expire a x', 'expire a 1 nope', 'expire a 1 NX XX', 'expire a 1 GT LT', 'pexpire a 9223372036854775807'],
    ...['select x', 'select 1', 'select 99999999999', 'hello 4', 'hello x', 'hello 3 nope', 'hello 2 auth a'],
    ...[
      'auth x',
      'auth x y',
      'auth a b c',
      'auth default x',
      'client',
      'client nope',
      'client setname',
      'client setname "a b"',
    ],
    ...[
      'client id x',
      'config get',
      'config nope',
      'command nope',
      'command count x',
      'flushall x',
      'flushall async x',
    ],
    ...[
      'scan x',
      'scan " 0"',
      'scan 0 match',
      'scan 0 count 0',
      'scan 0 count x',
      'scan 0 nope 1',
      'keys',
      'type',
      'info nope',
    ],
    ...[
      'client getname',
      'client setname me',
      'client getname',
      'config get save',
      'config get appendonly',
      'config get SAVE',
      'quit now',
      'ping',
    ],
  ]

  const [ours, theirs] = await both(`${lines.join('\r\n')}\r\n`)

  t.deepEqual(ours.split('\r\n'), theirs.split('\r\n'))
})

withRedis(
  `bytes that are no request get the same error as from Redis, and end the connection${NEEDS_REDIS}`,
  async (t) => {
    const ping = 'ping\r\n'
    const wrong = [
      ...[
        '*x\r\n',
        '*99999999999\r\n',
        '*1\r\nping\r\n',
        '*1\r\n:4\r\n',
        '*2\r\n$4\r\necho\r\n$-1\r\n',
        '*1\r\n$x\r\n',
      ],
      ...[`*1\r\n$${MAX_VALUE_BYTES + 1}\r\n`, '*01\r\n', '"a\r\n', `'a' "b"c\r\n`],
      ...['x', '*', '*1\r\n$'].map((start) => start + '1'.repeat(70_000)),
    ]
    for (const text of wrong) {
      const [ours, theirs] = await both(`*0\r\n*-1\r\n\r\n${ping}${text}`)
      t.is(ours, theirs, text.slice(0, 40))
      t.regex(ours, /^\+PONG\r\n-ERR Protocol error: /)
    }
  },
)

const KEYS = ['a', 'b', 'c', '\0\r\n\xff']
const VALUES = [
  '',
  '0',
  '-1',
  '42',
  '9223372036854775807',
  '-9223372036854775808',
  '007',
  ' 1',
  '1.5',
  'text',
  '\0\x80\xff\r\n',
]
const OPTIONS = ['NX', 'xx', 'GET', 'KEEPTTL', 'EXAT 99999999999', 'PXAT 1', 'nope']
const EXPIRES = ['NX', 'XX', 'gt', 'LT']
const REQUESTS = 200

/**
 * Returns a random request.
 *
 * @param place number of the request, below REQUESTS. Times to live of two requests differ by at least 100 s, so that
 * their order does not depend on the speed of a server. Absolute times may be equal.
 */
function randomRequest(place: number, random: SeededRandom): string[] {
  const seconds = String(100 * (1 + ((77 * place) % REQUESTS)))
  const millis = `${seconds}000`
  const pick = (...list: readonly string[]): string => list[drawBelow(list.length, random)]!
  const some = (list: readonly string[]): string[] =>
    pick('', pick(...list), `${pick(...list)} ${pick(...list)}`)
      .split(' ')
      .filter((word) => word !== '')
  const key = pick(...KEYS)
  const value = pick(...VALUES)
  const shapes = [
    [pick('get', 'GET', 'getdel', 'strlen', 'type', 'exists', 'persist', 'ttl', 'incr', 'decr', 'touch'), key],
    ['set', key, value, ...some([...OPTIONS, `EX ${seconds}`, `px ${millis}`])],
    [pick('setnx', 'getset', 'append', 'incrby', 'decrby'), key, value],
    ['setex', key, pick(seconds, '0'), value],
    ['psetex', key, pick(millis, '0'), value],
    ['expire', key, pick(seconds, '-1', '0'), ...some(EXPIRES)],
    ['pexpire', key, pick(millis, '-1', '0'), ...some(EXPIRES)],
    [pick('expireat', 'pexpireat'), key, pick('99999999999', '99999999999000', '1', '-5'), ...some(EXPIRES)],
    [pick('mget', 'del', 'exists', 'unlink', 'touch'), key, pick(...KEYS), pick(...KEYS)],
    ['mset', key, value, pick(...KEYS), pick(...VALUES)],
    ['keys', pick('*', '[a-b]', '[^a]', '?', '\\a', 'x*', '[c-a]*', '[')],
    [pick('ping', 'flushall', 'flushdb')],
    ['echo', value],
  ]
  return shapes[drawBelow(shapes.length, random)]!
}

withRedis(
  `random commands get the same replies as from Redis, in RESP 2 and 3, from one shard and from three${NEEDS_REDIS}`,
  async (t) => {
    const clients = await Promise.all([server.port, spread.port, real].map((where) => RawClient.connectSoon(where)))
    for (let seed = 0; seed < times(4, 1_000); seed++) {
      const random = new SeededRandom(seed)
      const requests = [
        ['hello', seed % 2 === 0 ? '2' : '3'],
        ['flushall'],
        ...Array.from({ length: REQUESTS }, (_, place) => randomRequest(place, random)),
      ]

      const [ours, spreadOut, theirs] = await Promise.all(clients.map((client) => client.ask(...requests)))

      for (const [i, request] of requests.entries()) {
        if (i === 0) continue // Connection ids differ.
        const plain = (reply: string): string => {
          if (request[0] === 'keys') return reply.split('\r\n').sort().join()
          return request[0] === 'ttl' && isSameLife(reply, theirs![i]!) ? theirs![i]! : reply
        }
        const said = [ours, spreadOut].map((replies) => plain(replies![i]!))
        t.deepEqual(
          said,
          [plain(theirs![i]!), plain(theirs![i]!)],
          `seed ${seed}, request ${i}: ${JSON.stringify(request)}`,
        )
      }
    }
    for (const { socket } of clients) socket.destroy()
  },
)

withRedis(
  `INFO keyspace counts earlier writes of its pipeline, and no later ones, on one shard and on three${NEEDS_REDIS}`,
  async (t) => {
    const fresh = [await startCacheServer(), await startSpread(3)]
    const clients = await Promise.all([...fresh.map(({ port }) => port), real].map((at) => RawClient.connectSoon(at)))
    const info = ['info', 'keyspace']
    const writes = Array.from({ length: 9 }, (_, i) => ['set', `key ${i}`, 'v', ...(i % 3 === 0 ? ['ex', '1000'] : [])])
    const requests = [
      ...[['flushall'], info, ['set', 'a', '1'], info, ['set', 'b', '2', 'ex', '100'], info, ['persist', 'b'], info],
      ...[...writes, info, ['del', 'a', 'b', 'key 0'], info, ['psetex', 'short', '1', 'v'], ['flushdb'], info],
    ]

    const said = await Promise.all(clients.map((client) => client.ask(...requests)))

    // Redis estimates the average time to live, which also depends on the speed of a server.
    const plain = said.map((replies) => replies.map((reply) => reply.replace(/^\$\d+/, '').replace(/avg_ttl=\d+/, '')))
    t.deepEqual(plain[0], plain[2])
    t.deepEqual(plain[1], plain[2])
    for (const replies of said.slice(0, 2)) {
      const averages = replies.flatMap((reply) => /avg_ttl=(\d+)/.exec(reply)?.[1] ?? []).map(Number)
      t.deepEqual(
        averages.map((ms) => Math.ceil(ms / 100_000)),
        [0, 1, 0, 10, 10],
      )
    }
    for (const { socket } of clients) socket.destroy()
    await Promise.all(fresh.map((each) => each.stop()))
  },
)

/**
 * Whether two replies are about the same time to live. Those of two keys differ by at least 100 s, more than any server
 * is late.
 */
function isSameLife(one: string, other: string): boolean {
  const [a, b] = [one, other].map((reply) => Number(reply.slice(1)))
  return Math.min(a!, b!) > 0 && Math.abs(a! - b!) < 50
}

test('ioredis stores bytes, counts, scans and sees keys expire', async (t) => {
  const client = new Redis(server.port, { keyPrefix: 'io:' })
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, i) => i))

  t.is(await client.set('bytes', bytes), 'OK')
  t.deepEqual(await client.getBuffer('bytes'), bytes)
  t.deepEqual(await client.pipeline().incr('n').incrby('n', 41).get('n').exec(), [
    [null, 1],
    [null, 42],
    [null, '42'],
  ])
  t.is(await client.set('short', 'v', 'PX', 20), 'OK')
  while ((await client.exists('short')) === 1) await sleep(5)
  await client.mset(Object.fromEntries(Array.from({ length: 200 }, (_, i) => [`many:${i}`, i])))
  const found: string[] = []
  for await (const keys of client.scanStream({ match: 'io:many:*', count: 50 })) found.push(...keys)
  t.is(found.length, 200)
  t.is(new Set(found).size, 200)
  client.disconnect()
})

const withClients = has('redis-cli') && has('redis-benchmark') ? test : test.skip
withClients('redis-cli and redis-benchmark work with the server [needs redis-cli]', async (t) => {
  const run = async (program: string, ...args: string[]): Promise<string> =>
    (await promisify(execFile)(program, ['-p', String(server.port), ...args])).stdout

  t.is(await run('redis-cli', '-3', 'set', 'cli', 'a b'), 'OK\n')
  t.is(await run('redis-cli', 'get', 'cli'), 'a b\n')
  t.regex(await run('redis-cli', 'info', 'server'), /redis_version:7/)
  t.regex(await run('redis-benchmark', '-t', 'set,get', '-n', '100', '-P', '4', '--csv'), /"GET","[1-9]/)
})

test('a client without the password gets an error, and may send only short requests', async (t) => {
  const client = await RawClient.connect(locked.port)

  const [get, nope, wrong, hello] = await client.ask(['get', 'a'], ['nope'], ['auth', 'sesame'], ['hello', '3'])
  t.is(get, '-NOAUTH Authentication required.\r\n')
  t.regex(nope!, /^-ERR unknown command/)
  t.regex(wrong!, /^-WRONGPASS /)
  t.regex(hello!, /^-NOAUTH HELLO must be called/)
  t.deepEqual(await client.ask(['auth', 'open sesame'], ['get', 'a']), ['+OK\r\n', '$-1\r\n'])

  const stranger = await RawClient.connect(locked.port)
  stranger.send('*11\r\n')
  const third = await RawClient.connect(locked.port)
  t.is(await third.rest(), '-ERR max number of clients reached\r\n')
  t.is(await stranger.rest(), '-ERR Protocol error: unauthenticated multibulk length\r\n')
  client.socket.destroy()
})

test('a client that sends a value over the limit gets an error, and is not disconnected while it writes', async (t) => {
  const request = requestBytes(['set', 'large', 'v'.repeat(2 * MAX_VALUE_BYTES)])
  for (let i = 0; i < times(2, 5); i++) {
    const client = await RawClient.connect(server.port)
    client.send(request)
    t.is(await client.rest(), '-ERR Protocol error: invalid bulk length\r\n')
  }
})

test('the server closes connections that speak HTTP, so a web page cannot send commands', async (t) => {
  const page = await RawClient.connect(server.port)
  page.send('POST / HTTP/1.1\r\nHost: localhost\r\n\r\nset page 1\r\n')
  t.is(await page.rest(), '')
  const other = await RawClient.connect(server.port)
  other.send('PUT / HTTP/1.1\r\nHost: localhost\r\n\r\nset page 1\r\n')
  t.regex(await other.rest(), /^-ERR unknown command 'PUT'[^\n]*\n$/)

  const client = await RawClient.connect(server.port)
  t.deepEqual(await client.ask(['exists', 'page']), [':0\r\n'])
  client.socket.destroy()
})

slowTest('the server buffers some MiB for a client that does not read, and sends the rest when it reads', async (t) => {
  const shards = new Shards(1)
  const system = await createSystem({ name: 'slow-reader', askTimeoutMs: 60_000 })
  shards.set(0, system.spawn(shard(LEAST_BYTES)))
  const batchers = [new Batcher(shards, 0)]
  let most = 0
  let accepted: Socket | null = null
  const listener = createServer((socket) => {
    accepted = socket
    const session = new Session(1, { password: '', config: {}, clients: new Map() })
    const limits = { maxArgumentBytes: MIB, maxRequestBytes: 2 * MIB }
    const connection = new Connection(socket, session, { shards, batchers, limits, info: () => '' })
    socket.on('data', (piece: Buffer) => {
      connection.read(piece, piece.length)
      most = Math.max(most, socket.writableLength)
    })
    socket.on('drain', () => {
      most = Math.max(most, socket.writableLength)
    })
  }).listen(0, '127.0.0.1')
  await once(listener, 'listening')
  const client = await RawClient.connect((listener.address() as AddressInfo).port)
  const value = 'v'.repeat(MIB)
  await client.ask(['set', 'large', value])

  client.socket.pause()
  client.send(requestBytes(['get', 'large']).repeat(20))
  while (!(accepted! as Socket).isPaused()) await sleep(5)
  const ahead = (accepted! as Socket).writableLength
  client.socket.resume()
  const replies = await client.replies(20)

  t.true(ahead > 0)
  t.true(most <= 3 * MIB, `${most} bytes`)
  t.true(replies.every((reply) => reply.length === value.length + 12))
  client.socket.destroy()
  listener.close()
  await system.stop()
})

test('a short request for a huge reply is an error, and affects no other client', async (t) => {
  const client = await RawClient.connect(server.port)
  await client.ask(['set', 'huge', 'v'.repeat(MAX_VALUE_BYTES)])

  const [reply, next] = await client.ask(['mget', ...new Array(200).fill('huge')], ['del', 'huge'])
  t.is(reply, '-ERR the reply would be too large: ask for fewer keys at once\r\n')
  t.is(next, ':1\r\n')
  client.socket.destroy()
})

test('a full server evicts the least recently used keys', async (t) => {
  const small = await startCacheServer({ maxBytes: LEAST_BYTES })
  const client = await RawClient.connect(small.port)
  const value = 'v'.repeat(MAX_VALUE_BYTES)

  for (let i = 0; i < 4; i++) await client.ask(['set', `key ${i}`, value], ['strlen', 'key 0'])

  const [used, unused, last] = await client.ask(['exists', 'key 0'], ['exists', 'key 1'], ['exists', 'key 3'])
  t.deepEqual([used, unused, last], [':1\r\n', ':0\r\n', ':1\r\n'])
  client.socket.destroy()
  await small.stop()
})

const withRedis70 = version === '7.0' ? test.serial : test.skip
const NEEDS_REDIS_70 = version === '7.0' ? '' : ' [needs redis-server 7.0]'

/** Whether the command is the same in Redis 7.0: some have more subcommands there, and CLIENT SETINFO is of 7.2. */
const isSame = (name: string): boolean => !['client', 'command', 'config', 'client|setinfo'].includes(name)

withRedis70(`COMMAND INFO describes each command as Redis does, in RESP 2 and 3${NEEDS_REDIS_70}`, async (t) => {
  const [ours, theirs] = await Promise.all([server.port, real].map((at) => RawClient.connectSoon(at)))
  const names = [...ALL_COMMANDS.keys()].filter(isSame)
  for (const resp of ['2', '3']) {
    const requests = [['hello', resp], ...names.map((name) => ['command', 'info', name])]
    const [said, expected] = await Promise.all([ours!.ask(...requests), theirs!.ask(...requests)])
    for (const [i, name] of names.entries()) t.is(said[i + 1], expected[i + 1], name)
  }
  for (const { socket } of [ours!, theirs!]) socket.destroy()
})

withRedis70(`COMMAND DOCS has the version, the group and the arguments of each command${NEEDS_REDIS_70}`, async (t) => {
  const clients = [server.port, real].map((at) => new Redis(at))
  const names = [...COMMAND_TABLE.keys()].filter(isSame)
  const [ours, theirs] = await Promise.all(
    clients.map(async (client) => fieldsOf(await client.call('command', 'docs', ...names))),
  )
  for (const name of names) {
    for (const field of ['since', 'group', 'arguments'])
      t.deepEqual(
        plainArguments(fieldsOf(ours![name])[field]),
        plainArguments(fieldsOf(theirs![name])[field]),
        `${name} ${field}`,
      )
  }
  for (const client of clients) client.disconnect()
})

/** Converts a flat list of names and values to an object. */
function fieldsOf(reply: unknown): Record<string, unknown> {
  const list = reply as readonly unknown[]
  return Object.fromEntries(list.flatMap((name, i) => (i % 2 === 0 ? [[name, list[i + 1]]] : [])))
}

/** Removes the version in which Redis added each argument. */
function plainArguments(given: unknown): unknown {
  if (!Array.isArray(given)) return given
  return given.map((each) => {
    const { since: _, ...fields } = fieldsOf(each)
    return { ...fields, arguments: plainArguments(fields.arguments) }
  })
}

withRedis70(`CLIENT and COMMAND get the same replies and errors as from Redis${NEEDS_REDIS_70}`, async (t) => {
  const clients = await Promise.all([server.port, real].map((at) => RawClient.connectSoon(at)))
  const lines = [
    ...['client no-evict', 'client no-evict x', 'client no-evict on', 'client no-evict OFF', 'client getname'],
    ...['client kill', 'client kill a b', 'client kill 1:2', 'client kill id 99999', 'client kill id x'],
    ...[
      'client kill id 0',
      'client kill nope 1',
      'client kill type x',
      'client kill type pubsub',
      'client kill id 1 id',
    ],
    ...['client kill skipme x', 'client kill user nope', 'client kill id x id', 'client kill addr 1:2 skipme no'],
    ...['client list type x', 'client list type replica', 'client list id x', 'client list id', 'client list foo'],
    ...['client list id 99999', 'client list type normal x', 'client info x', 'CLIENT nope', 'client setname a b'],
    ...['command getkeys', 'command getkeys get', 'command getkeys get a', 'command getkeys nope a', 'COMMAND nope'],
    ...['command getkeys get a b', 'command getkeys ping a', 'command getkeys mset a 1 b 2', 'command getkeys del a b'],
    ...['command getkeys set a 1 EX 5', 'command getkeys config get x', 'command count x', 'command info nope'],
    ...['command docs nope', 'command list x', 'command list filterby', 'command list filterby nope x'],
    ...['command list filterby module x', 'command list filterby pattern GETS*', 'command list filterby aclcat nope'],
    ...['command list filterby pattern client|i[d]', 'ping'],
  ]
  for (const resp of [2, 3]) {
    const requests = [`hello ${resp}`, ...lines].map((line) => line.split(' '))
    const [ours, theirs] = await Promise.all(clients.map((client) => client.ask(...requests)))
    for (const [i, request] of requests.entries()) if (i > 0) t.is(ours![i], theirs![i], request.join(' '))
  }
  for (const { socket } of clients) socket.destroy()
})

withRedis70(
  `CLIENT LIST has the fields of Redis, and INFO those of the client that asks${NEEDS_REDIS_70}`,
  async (t) => {
    const fields = async (at: number): Promise<readonly string[]> => {
      const client = await RawClient.connectSoon(at)
      const asked = [
        ['client', 'setname', 'me'],
        ['client', 'no-evict', 'on'],
        ['client', 'info'],
      ]
      const line = (await client.ask(...asked))[2]!.split('\r\n')[1]!
      const { localPort } = client.socket
      client.socket.destroy()
      t.regex(line, new RegExp(`^id=\\d+ addr=127.0.0.1:${localPort} laddr=127.0.0.1:${at} .*\n$`))
      t.regex(line, / name=me age=\d+ idle=\d+ flags=e db=0 .* cmd=client\|info user=default redir=-1 resp=2\n$/)
      return line.split(' ').map((field) => field.split('=')[0]!)
    }
    t.deepEqual(await fields(server.port), await fields(real))
  },
)

test('CLIENT KILL closes the connections that match all filters, and its own after the reply', async (t) => {
  const own = await startCacheServer()
  const [a, b, c] = await Promise.all([1, 2, 3].map(() => RawClient.connectSoon(own.port)))
  const ids = await Promise.all(
    [a!, b!, c!].map(async (client) => (await client.ask(['client', 'id']))[0]!.slice(1, -2)),
  )
  const ended = once(b!.socket, 'close')

  const [one, listed, none] = await a!.ask(
    ['client', 'kill', 'id', ids[1]!, 'type', 'normal'],
    ['client', 'list', 'id', ids[2]!, ids[1]!, ids[0]!],
    ['client', 'kill', 'id', ids[0]!],
  )
  await ended
  t.deepEqual([one, none], [':1\r\n', ':0\r\n'])
  t.deepEqual(
    [...listed!.matchAll(/^id=(\d+)|\nid=(\d+)/g)].map((match) => match[1] ?? match[2]),
    [ids[2], ids[0]],
  )

  const closed = once(c!.socket, 'close')
  t.deepEqual(await a!.ask(['client', 'kill', `127.0.0.1:${c!.socket.localPort}`]), ['+OK\r\n'])
  await closed
  a!.send('client kill skipme no\r\nping\r\n')
  t.is(await a!.rest(), ':1\r\n')
  await own.stop()
})

test('HELP lists the subcommands with their arguments', async (t) => {
  const client = await RawClient.connectSoon(server.port)
  const [help] = await client.ask(['client', 'help'])
  t.regex(help!, /\+CLIENT <subcommand> .*\r\n\+GETNAME\r\n/)
  t.regex(help!, /\r\n\+NO-EVICT ON\|OFF\r\n/)
  t.regex(help!, /\r\n\+LIST \[TYPE client-type\] \[ID client-id \[client-id ...\]\]\r\n/)
  client.socket.destroy()
})

test('CLIENT SETINFO stores the name and version of a library, and rejects line breaks', async (t) => {
  const client = await RawClient.connectSoon(server.port)
  const replies = await client.ask(
    ...['lib-name', 'LIB-VER', 'nope'].map((attribute) => ['client', 'setinfo', attribute, '5.1']),
    ['client', 'setinfo', 'lib-name', 'a b'],
    ['client', 'info'],
  )
  t.deepEqual(replies.slice(0, 4), [
    '+OK\r\n',
    '+OK\r\n',
    "-ERR Unrecognized option 'nope'\r\n",
    '-ERR lib-name cannot contain spaces, newlines or special characters.\r\n',
  ])
  t.regex(replies[4]!, / lib-name=5.1 lib-ver=5.1\n/)
  client.socket.destroy()
})

const LIMITS = { maxArgumentBytes: 1_000_000, maxRequestBytes: 2_000_000 }

function parsed(pieces: readonly string[]): { requests: Request[]; error: string | null } {
  const parser = new RequestParser(LIMITS, true)
  const requests: Request[] = []
  // Like a socket, the next piece overwrites the last one.
  const shared = Buffer.alloc(2_000_000)
  for (const piece of pieces) parser.push(shared, shared.write(piece, 'latin1'), (request) => requests.push(request))
  return { requests, error: parser.error }
}

const bytes = fc.string({ unit: fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code)) })

test('the parser returns requests of any bytes unchanged, however they are split', async (t) => {
  const request = fc.array(bytes, { minLength: 1, maxLength: 12 })
  const cuts = fc.array(fc.nat(60), { maxLength: 20 })
  await fc.assert(
    fc.property(fc.array(request, { maxLength: 5 }), cuts, (requests, lengths) => {
      let text = requests.map(requestBytes).join('')
      const pieces = lengths.map((length) => {
        const piece = text.slice(0, length)
        text = text.slice(length)
        return piece
      })

      t.deepEqual(parsed([...pieces, text]), { requests, error: null })
    }),
  )
})

test('the parser joins a large value that arrives in many pieces', (t) => {
  const value = 'abcdefghij'.repeat(50_000)
  const text = requestBytes(['set', 'key', value])
  const pieces = Array.from({ length: Math.ceil(text.length / 1_000) }, (_, i) =>
    text.slice(i * 1_000, (i + 1) * 1_000),
  )

  const { requests } = parsed(pieces)

  t.true(requests.length === 1 && requests[0]![2] === value)
})

test('the parser rejects a request over the limit before all of it has arrived', (t) => {
  const value = 'x'.repeat(900_000)

  const { requests, error } = parsed(['*9\r\n', ...Array.from({ length: 3 }, () => `$900000\r\n${value}\r\n`)])

  t.deepEqual([requests, error], [[], 'too big request'])
})

test('the parser splits a line at blanks, with quotes and escapes as in redis-cli', (t) => {
  t.deepEqual(inlineRequest(' set  "a b" \'c\\\'d\' "\\x41\\n\\"" '), ['set', 'a b', "c'd", 'A\n"'])
  t.deepEqual(inlineRequest('"" '), [''])
  t.deepEqual(inlineRequest(' '), [])
  for (const wrong of ['"a', "'a", '"a"b']) t.is(inlineRequest(wrong), null)
})

test('a glob pattern of many stars is matched quickly', (t) => {
  const isMatch = glob(`${'a*'.repeat(50)}b`)

  t.false(isMatch('a'.repeat(5_000)))
  t.true(isMatch(`${'a'.repeat(5_000)}b`))
})

slowTest('a glob pattern that takes too long on a long key is an error', (t) => {
  const isMatch = glob(`*${'a'.repeat(50_000)}b`)
  t.throws(() => isMatch('a'.repeat(100_000)), { instanceOf: RangeError, message: /takes too long/ })
})

/** Returns how much more heap is in use after `work`, in bytes. */
function bytesKept(work: () => void): number {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  collect()
  const before = process.memoryUsage().heapUsed
  work()
  collect()
  return process.memoryUsage().heapUsed - before
}

slowTest('a value uses the memory that is counted for it, also after many short appends', (t) => {
  const keys = new Keyspace(64 * MIB)

  const appended = bytesKept(() => {
    for (let i = 0; i < times(MIB / 4, MIB); i++) STRING_COMMANDS.append!(keys, ['append', `key ${i % 4}`, 'x'])
  })
  const typed = bytesKept(() => {
    const line = `set key ${'v'.repeat(60_000)}`
    for (let i = 0; i < 32; i++) STRING_COMMANDS.set!(keys, ['set', `typed ${i}`, inlineRequest(line)![2]!])
  })

  t.true(appended < 2 * MIB, `appended: ${appended} bytes`)
  t.true(typed < 4 * MIB, `typed: ${typed} bytes`)
  t.true(keys.store.stats().sizeBytes > 2 * MIB)
})

const MANY_KEYS = Array.from({ length: 60 }, (_, i) => `key ${i}`)

slowTest('the port opens when all nodes are up, so the first client can write', async (t) => {
  const port = await freePort()
  await startMain(t, '--port', String(port), '--nodes', '2')

  const client = await RawClient.connectSoon(port)
  const written = await writeAll(client)

  t.deepEqual(new Set(written), new Set(['+OK\r\n']))
  client.socket.destroy()
})

slowTest('a killed node loses its keys only, and is replaced', async (t) => {
  const server = await startMain(t, '--port', '0', '--nodes', '3')
  let text = ''
  server.stdout.on('data', (piece) => {
    text += piece
  })
  while (!text.includes('Ctrl-C')) await once(server.stdout, 'data')
  const pids = [...text.matchAll(/process (\d+)/g)].map(([, pid]) => Number(pid))
  const client = await RawClient.connect(Number(/127\.0\.0\.1:(\d+)/.exec(text)![1]))
  const written = await writeAll(client)
  const size = await replied(client, ['dbsize'])
  const all = await replied(client, ['mget', ...MANY_KEYS])

  process.kill(pids[1]!, 'SIGKILL')
  while (!text.includes('ended')) await once(server.stdout, 'data')
  const after = await replied(client, ['mget', ...MANY_KEYS])
  const again = await replied(client, ['mset', ...MANY_KEYS.flatMap((key) => [key, 'new'])])

  t.true(written.every((reply) => reply === '+OK\r\n'))
  t.is(size, ':60\r\n')
  t.is(all.match(/key/g)!.length, 60)
  const kept = after.match(/key/g)!.length
  t.true(kept > 10 && kept < 50, `${kept} keys`)
  t.is(after.match(/\$-1/g)!.length, 60 - kept)
  t.is(again, '+OK\r\n')
  t.is((await replied(client, ['mget', ...MANY_KEYS])).match(/new/g)!.length, 60)

  server.kill('SIGTERM')
  t.deepEqual(await once(server, 'exit'), [0, null])
  for (const pid of pids) t.throws(() => process.kill(pid, 0))
})

/** Starts the program in a process of its own, for one test. */
async function startMain(t: ExecutionContext, ...args: string[]): Promise<ChildProcessWithoutNullStreams> {
  const programs = await bundled(t)
  const server = spawn(process.execPath, [programs.path('main.ts'), ...args])
  t.teardown(() => server.kill('SIGKILL'))
  server.stderr.on('data', (piece) => t.log(String(piece)))
  return server
}

async function bundled(t: ExecutionContext): Promise<Programs> {
  const files = ['main.ts', 'node-process.ts'].map((file) => fileURLToPath(new URL(file, import.meta.url)))
  const programs = await bundlePrograms(files)
  t.teardown(() => programs.remove())
  return programs
}

/** Sets each key to itself. Repeats that if a node was too slow on a busy machine. @returns the replies */
async function writeAll(client: RawClient): Promise<string[]> {
  for (;;) {
    const replies = await client.ask(...MANY_KEYS.map((key) => ['set', key, key]))
    if (!replies.some((reply) => reply.includes('does not answer'))) return replies
  }
}

/** Repeats a request while a missing node refuses it. */
async function replied(client: RawClient, request: readonly string[]): Promise<string> {
  for (;;) {
    const [reply] = await client.ask(request)
    if (!reply!.startsWith('-TRYAGAIN')) return reply!
    await sleep(50)
  }
}

test('invalid options print the usage, with status 2', async (t) => {
  for (const args of [['--port', 'x'], ['--nodes', '0'], ['--nodes', '3', '--memory-mib', '20'], ['--nope']]) {
    let text = ''
    t.is(await main(args, { write: (more) => (text += more) }), 2)
    t.regex(text, /usage: npm run example/)
  }
})

const REFUSED = '-TRYAGAIN [^\\r]*\\r\\n'

slowTest('each request of a pipeline gets one reply, in order, while shards stop and start', async (t) => {
  const system = await createSystem({ name: 'come-and-go', askTimeoutMs: 60_000, messages: 'encoded' })
  const shards = new Shards(2)
  const dead = system.spawn(shard(LEAST_BYTES))
  await system.stop(dead)
  const states = [0, 1].map(() => [system.spawn(shard(LEAST_BYTES)), null, dead])
  const options = { port: 0, host: '127.0.0.1', maxClients: 10, password: '', maxBytes: LEAST_BYTES }
  const server = new RespServer(shards, options)
  const client = await RawClient.connect(await server.listen())
  const seen = new Set<string>()

  for (let seed = 0; seed < times(50, 2_000); seed++) {
    const random = new SeededRandom(seed)
    const asked = Array.from({ length: 100 }, (_, i) => requestAndReply(i, random))
    let isAnswered = false
    const answered = client.ask(...asked.map(({ request }) => request)).finally(() => {
      isAnswered = true
    })
    while (!isAnswered) {
      for (const [place, refs] of states.entries()) shards.set(place, refs[drawBelow(refs.length, random)]!)
      await nextTurn()
    }

    for (const [i, reply] of (await answered).entries()) {
      const { request, expected } = asked[i]!
      t.regex(reply, new RegExp(`^(${expected})$`), `seed ${seed}, request ${i}: ${request.join(' ')}`)
      seen.add(`${request[0]} ${reply.slice(0, 9)}`)
    }
  }

  t.true(seen.has('mset +OK\r\n') && seen.has('mset -TRYAGAIN'), [...seen].join())
  client.socket.destroy()
  await server.close()
  await system.stop()
})

/** Returns a request, and its expected reply, which contains a mark or key if the command allows it. */
function requestAndReply(i: number, random: SeededRandom): { request: string[]; expected: string } {
  const a = drawBelow(20, random)
  const b = drawBelow(20, random)
  const value = (key: number): string => `\\$-1\\r\\n|\\$\\d+\\r\\nof ${key}\\r\\n`
  const kinds = [
    { request: ['echo', `mark ${i}`], expected: `\\$\\d+\\r\\nmark ${i}\\r\\n` },
    { request: ['set', `${a}`, `of ${a}`], expected: `\\+OK\\r\\n|${REFUSED}` },
    { request: ['get', `${a}`], expected: `${value(a)}|${REFUSED}` },
    { request: ['incr', `count ${a}`], expected: `:\\d+\\r\\n|${REFUSED}` },
    { request: ['mset', `${a}`, `of ${a}`, `${b}`, `of ${b}`], expected: `\\+OK\\r\\n|${REFUSED}` },
    { request: ['mget', `${a}`, `${b}`], expected: `\\*2\\r\\n(${value(a)})(${value(b)})|${REFUSED}` },
  ]
  return kinds[drawBelow(kinds.length, random)]!
}

test('a stalled node delays a pipeline by two seconds, however many parts it has, and then serves again', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime })
  let wake = (): void => {}
  const awake = new Promise<void>((resolve) => {
    wake = resolve
  })
  const standing = actor<Shard>('standing', () => ({
    run: (requests) => awake.then(() => requests.map(() => '$1\r\n1\r\n')),
    stats: () => awake.then(() => new Keyspace(1).stats()),
  }))
  const shards = new Shards(1)
  shards.set(0, system.spawn(standing))
  const lane = new Lane(new Batcher(shards, 0), () => {})
  const part = async (ms: number): Promise<string | null> => {
    const answer = new Answer(['get', 'key'], '$-1\r\n')
    lane.push(answer)
    lane.send()
    await nextTurn()
    await runtime.advance(ms)
    return answer.text
  }

  t.regex((await part(2_000))!, /^-TRYAGAIN .* may have been done/)
  for (let i = 0; i < 5; i++) t.regex((await part(0))!, /^-TRYAGAIN .* was not done/)
  wake()
  await runtime.advance(1)
  t.is(await part(1), '$1\r\n1\r\n')
  await system.stop()
})
