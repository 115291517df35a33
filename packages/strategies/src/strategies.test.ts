// [slow]
import * as core from '@troupe/core'
import {
  type Actor,
  type ActorSystem,
  type AnyRef,
  AskError,
  actor,
  createSystem,
  InvalidOptionError,
  oneForOne,
  protocol,
  type Ref,
} from '@troupe/core'
import * as client from '@troupe/core/client'
import * as cluster from '@troupe/core/cluster'
import * as nodeCluster from '@troupe/core/node-cluster'
import * as nodeDisk from '@troupe/core/node-disk'
import * as rx from '@troupe/core/rx'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import * as fc from 'fast-check'
import { balancer } from './balancing/balancer.ts'
import { LeastConnections } from './balancing/index.ts'
import { node } from './balancing/node.ts'
import { group } from './balancing/routers/group.ts'
import { pool } from './balancing/routers/pool.ts'
import { RoundRobin } from './balancing/strategies/round-robin.ts'
import { cache } from './caching/cache.ts'
import * as lmdb from './caching/stores/lmdb.ts'
import * as memcached from './caching/stores/memcached.ts'
import { MemoryStore } from './caching/stores/memory.ts'
import * as redis from './caching/stores/redis.ts'
import { paxosAcceptor } from './consensus/paxos/acceptor.ts'
import { Fence, StaleEpochError } from './failover/fence.ts'
import { activePassive, type Fenced, fenced, type Grant, type Lease, lease } from './failover/index.ts'
import * as strategies from './index.ts'
import { registerReplica } from './replication/quorum-register.ts'
import {
  ColumnSharding,
  columnGroup,
  columnTable,
  KeyValue,
  keyValueShard,
  RangeSharding,
  RendezvousSharding,
  shardedStore,
} from './sharding/index.ts'
import { within } from './testing/within.ts'

interface Work {
  work: (how: string) => string | Promise<string>
}
const Work = protocol<Work>('work')

/** A database that all services need, and that may be away. */
const database = { isAway: false }

async function query(how: string): Promise<string> {
  await null
  if (how === 'lost') return new Promise(() => {})
  if (database.isAway || how === 'bad') throw new Error(`cannot do "${how}"`)
  return how
}

const service = actor(Work, () => ({ work: query }))

/** Cannot even start without the database. */
const guest = actor(Work, () => {
  if (database.isAway) throw new Error('no connection')
  return { work: query }
})

const strategy = (): RoundRobin => new RoundRobin()

/** All that hosts a service, or stands in front of what does. */
const hosts: Record<string, (system: ActorSystem, service: Actor<Work>) => Ref<Work>> = {
  node: (system, service) => system.spawn(node(service)),
  pool: (system, service) => system.spawn(pool(service, { size: 2, strategy: strategy() })),
  'node of a pool': (system, service) => system.spawn(node(pool(service, { size: 2, strategy: strategy() }))),
  'pool of pools': (system, service) =>
    system.spawn(pool(pool(service, { size: 2, strategy: strategy() }), { size: 2, strategy: strategy() })),
  'balancer over nodes': (system, service) => {
    const targets = [1, 2, 3].map(() => system.spawn(node(service)))
    return system.spawn(balancer({ strategy: strategy(), targets }))
  },
  'group of nodes': (system, service) => {
    const targets = [1, 2, 3].map(() => system.spawn(node(service)))
    return system.spawn(group(targets, { strategy: strategy() }))
  },
}

async function world(): Promise<{ runtime: ManualRuntime; system: ActorSystem }> {
  const runtime = manualRuntime()
  return { runtime, system: await createSystem({ name: 'a', runtime, log: false }) }
}

/** The answer, after as much time as an ask has by default. */
async function answer(runtime: ManualRuntime, ask: Promise<unknown>): Promise<unknown> {
  const answered = ask.then(
    (value) => value,
    (error: Error) => `failed: ${error.message}`,
  )
  await runtime.advance(5_000)
  return answered
}

for (const [name, host] of Object.entries(hosts)) {
  test.serial(`${name}: a good request is answered after any number of bad ones`, async (t) => {
    const { runtime, system } = await world()
    const ref = host(system, service)
    for (const [count, atOnce] of [
      [20, 1],
      [1, 200],
    ] as const) {
      for (let i = 0; i < count; i++) {
        const asks = Array.from({ length: atOnce }, () => ref.ask('work', 'bad').catch(() => {}))
        await within(runtime, Promise.all(asks), 5_000)
      }

      t.is(await within(runtime, ref.ask('work', 'good'), 1_500), 'good', `${count} times ${atOnce}`)
    }
  })

  slowTest(`${name}: answers again after an outage, in its handlers or in its set-up`, async (t) => {
    t.teardown(() => {
      database.isAway = false
    })
    for (const one of [service, guest]) {
      const { runtime, system } = await world()
      database.isAway = true
      const ref = host(system, one)
      for (let minute = 0; minute < times(10, 60); minute++) {
        ref.ask('work', 'good').catch(() => {})
        await runtime.advance(60_000)
      }
      database.isAway = false
      await runtime.advance(2_000)

      t.is(await answer(runtime, ref.ask('work', 'good')), 'good')
    }
  })
}

for (const [name, host] of Object.entries(hosts))
  test(`${name}: answers again when replies that its handlers await were lost`, async (t) => {
    const { runtime, system } = await world()
    const ref = host(system, service)
    for (let i = 0; i < 6; i++) ref.ask('work', 'lost').catch(() => {})
    await runtime.advance(5_000)
    // Ask now and then: a handler is overdue only while others wait for it.
    for (let s = 0; s < 120; s++) {
      ref.ask('work', 'good').catch(() => {})
      await runtime.advance(1_000)
    }
    for (let i = 0; i < 6; i++) t.is(await within(runtime, ref.ask('work', 'good'), 100), 'good')
  })

test('a node lets its service take any time over a tell', async (t) => {
  const { runtime, system } = await world()
  const failed: unknown[] = []
  system.events.subscribe((event) => event.type === 'actor-failed' && failed.push(event))
  for (const maxInFlight of [64, 1]) {
    const ref = system.spawn(node(service, { maxInFlight }))
    ref.tell('work', 'good')
    ref.tell('work', 'lost')
    for (let i = 0; i < 10; i++) ref.tell('work', 'good')
    await runtime.advance(600_000)
  }
  t.deepEqual(failed, [])
})

test('a message goes to another target while one waits for its restart, and is queued while all do', async (t) => {
  const patient = oneForOne({ backoff: { minMs: 3_000 } })
  const fronts: Record<string, (system: ActorSystem) => Ref<Work>> = {
    pool: (system) => system.spawn(pool(service, { size: 3, strategy: strategy(), supervise: patient })),
    balancer: (system) => {
      const targets = [1, 2, 3].map(() => system.spawn(node(service, { supervise: patient })))
      return system.spawn(balancer({ strategy: strategy(), targets }))
    },
    group: (system) => {
      const targets = [1, 2, 3].map(() => system.spawn(service, { supervise: patient }))
      return system.spawn(group(targets, { strategy: strategy() }))
    },
  }
  for (const [name, start] of Object.entries(fronts)) {
    const { runtime, system } = await world()
    const front = start(system)
    for (const up of [2, 1]) {
      await t.throwsAsync(within(runtime, front.ask('work', 'bad'), 100))
      for (let i = 0; i < 10; i++) t.is(await within(runtime, front.ask('work', 'good'), 100), 'good', `${name}, ${up}`)
    }
    await t.throwsAsync(within(runtime, front.ask('work', 'bad'), 100))

    t.is(await within(runtime, front.ask('work', 'good'), 4_000), 'good', name)
  }
})

test('a node stops when it exceeds the maxRestarts that it was given', async (t) => {
  const { runtime, system } = await world()
  const ref = system.spawn(node(service, { supervise: oneForOne({ maxRestarts: 8 }) }))
  for (let i = 0; i < 9; i++) {
    t.is((await ref.ask('$report')).failed, i)
    ref.ask('work', 'bad').catch(() => {})
    await runtime.advance(12_000)
  }
  for (let i = 0; i < 9; i++) ref.ask('work', 'bad', { timeoutMs: 60_000 }).catch(() => {})
  await runtime.advance(60_000)

  await t.throwsAsync(ref.ask('$report'), { message: /stopped|not-found|gone/ })
})

/** Actors that hold something in memory: what is put in, by which question it comes back, and nonsense that they are told. */
const holders: Record<string, readonly [Actor<never>, put: readonly unknown[], get: readonly unknown[], ...string[]]> =
  {
    shard: [keyValueShard(), ['put', { key: 'k', value: 1 }], ['get', 'k'], 'put', 'scan'],
    'shard that is scanned': [keyValueShard(), ['put', { key: 'k', value: 1 }], ['scan', {}], 'put'],
    'column group': [columnGroup(), ['merge', { key: 'k', columns: { a: 1 } }], ['get', 'k'], 'merge'],
    cache: [
      cache(new MemoryStore({ maxEntries: 10 })),
      ['set', { key: 'k', value: 1 }],
      ['get', 'k'],
      'set',
      'get',
      'delete',
    ],
    'register replica': [
      registerReplica(),
      ['write', { key: 'k', entry: { counter: 1, writer: 'w', deleted: false, value: 1 } }],
      ['read', 'k'],
      'write',
      'list',
    ],
    'register replica that is listed': [
      registerReplica(),
      ['write', { key: 'k', entry: { counter: 1, writer: 'w', deleted: false, value: 1 } }],
      ['list', ''],
      'write',
    ],
    acceptor: [
      paxosAcceptor(),
      ['prepare', { key: 'k', ballot: { counter: 1, writer: 'w' } }],
      ['read', 'k'],
      'prepare',
      'accept',
    ],
    'fenced shard': [
      fenced(keyValueShard()),
      ['put', { epoch: 1, payload: { key: 'k', value: 1 } }],
      ['get', { epoch: 1, payload: 'k' }],
      'put',
    ],
    lease: [
      lease(),
      ['acquire', { owner: 'a', ttlMs: 1e9 }],
      ['renew', { owner: 'a', epoch: 1, ttlMs: 1e9 }],
      'acquire',
      'renew',
      'release',
    ],
  } as never

/** Keys that cannot be compared, numbers that compare with nothing or with anything, and what is no request at all. */
const nonsense: readonly unknown[] = [
  undefined,
  null,
  7,
  'x',
  [],
  { key: null },
  { epoch: 1 },
  { key: { toString: 1, valueOf: 1 }, value: 1, columns: {}, entry: { counter: 1, writer: 'w' } },
  { key: 'other', entry: { counter: Number.NaN, writer: 'w' } },
  { epoch: Number.NaN, payload: { key: 'k', value: 2 } },
  { epoch: Number.POSITIVE_INFINITY, payload: { key: 'k', value: 2 } },
]

for (const [name, [definition, put, get, ...messages]] of Object.entries(holders)) {
  test(`${name}: malformed requests fail and change no state`, async (t) => {
    const { runtime, system } = await world()
    const ref = system.spawn(definition) as unknown as Ref<Record<string, (payload: unknown) => unknown>>
    const ask = ([message, payload]: readonly unknown[]): Promise<unknown> =>
      answer(runtime, ref.ask(message as string, payload))
    await ask(put)
    const before = await ask(get)
    for (const message of messages)
      for (const payload of nonsense) {
        ref.ask(message, payload).catch(() => {})
        ref.tell(message, payload)
      }
    await runtime.advance(10_000)

    t.notRegex(String(before), /failed/)
    t.like({ after: await ask(get) }, { after: before })
  })
}

interface Bank {
  get: (how: string) => Promise<string>
}
const Bank = protocol<Bank>('bank')

const bank = actor(Bank, (ctx) => ({
  get: (how) => {
    if (how === 'throw') throw Object.assign(new Error('no money'), { code: 11_000 })
    if (how === 'refuse') return ctx.replyError(new RangeError('no account'))
    // Otherwise the payment is under way for ever.
    return ctx.reply<string>()
  },
}))

const supervise = oneForOne({ decide: () => 'resume' })
const learning = { strategy: new LeastConnections() }

/** Actors that others ask in place of a bank. */
const between: Record<string, (system: ActorSystem, to: Ref<Bank>) => Ref<Bank>> = {
  balancer: (system, to) => system.spawn(balancer({ targets: [to], strategy: new RoundRobin() })),
  'balancer that asks again': (system, to) =>
    system.spawn(
      balancer({ targets: [to], strategy: new RoundRobin(), idempotent: 'all', retry: { perSecond: 0, share: 0 } }),
    ),
  group: (system, to) => system.spawn(group([to], { strategy: new RoundRobin() })),
  'group that counts': (system, to) => system.spawn(group([to], learning)),
  pool: (system, to) => system.spawn(pool(handingOn(to), { size: 1, strategy: new RoundRobin() })),
  'pool that counts': (system, to) => system.spawn(pool(handingOn(to), { size: 1, ...learning })),
  node: (system, to) => system.spawn(node(handingOn(to))),
  cache: (system, to) => {
    const load = async (how: string): Promise<string> => {
      await null
      return to.ask('get', how)
    }
    return system.spawn(cache(() => new MemoryStore({ maxEntries: 10 }), { load })) as unknown as Ref<Bank>
  },
}

const handingOn = (to: Ref<Bank>) => actor(Bank, (ctx) => ({ get: () => ctx.forward(to) }))

for (const [name, place] of Object.entries(between)) {
  test(`an ask through a ${name} fails with the outcome and reason that it has without one`, async (t) => {
    for (const last of ['link-lost', 'stopped']) {
      const runtime = manualRuntime()
      const network = memoryNetwork()
      const at = (name: string, seeds: readonly string[]) =>
        createSystem({ name, runtime, log: false, transport: network.transport(`memory://${name}`), seeds })
      const there = await at('there', [])
      const here = await at('here', [there.address])
      const home = there.spawn(bank, { supervise })
      there.register(Bank, home)
      const far = await within(runtime, here.find(Bank))
      const near = place(here, far)
      const refs = {
        directly: far,
        through: near,
        nested: between.balancer!(here, between['group that counts']!(here, near)),
      }
      for (const how of ['throw', 'refuse', last]) {
        const ends = Object.values(refs).map(async (ref) => {
          const error: unknown = await ref.ask('get', how).catch((error: unknown) => error)
          return error instanceof AskError ? [error.outcome, error.reason, error.retryable] : error
        })
        await runtime.advance(10)
        if (how === 'link-lost') network.sever(there.address)
        if (how === 'stopped') void there.stop(home)
        const [direct, ...others] = await within(runtime, Promise.all(ends))
        t.deepEqual(others, [direct, direct], how)
      }
      await within(runtime, Promise.all([here.stop(), there.stop()]))
    }
  })
}

/** The usual service of users: it asks another one in its handler, and catches nothing. */
const asking = (to: Ref<Bank>) => actor(Bank, () => ({ get: (how) => to.ask('get', how) }))
const services: Record<string, (system: ActorSystem, to: Ref<Bank>) => Ref<Bank>> = {
  'without a host': (system, to) => system.spawn(asking(to), { supervise }),
  'in a node': (system, to) => system.spawn(node(asking(to))),
  'in a pool': (system, to) => system.spawn(pool(asking(to), { size: 2, strategy: new RoundRobin() })),
  'behind a balancer': (system, to) =>
    system.spawn(balancer({ targets: [system.spawn(asking(to), { supervise })], strategy: new RoundRobin() })),
}

for (const [name, host] of Object.entries(services)) {
  test(`a service ${name} answers "unknown" when an ask of its handler ends so`, async (t) => {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'shop', runtime, log: false })
    const home = system.spawn(bank, { stopTimeoutMs: 10 })
    const ref = host(system, home)
    const ended = ref.ask('get', 'pay').catch((error: unknown) => error)
    await runtime.advance(10)
    void system.stop(home)

    t.like(await within(runtime, ended), { outcome: 'unknown', reason: 'stopped', retryable: false })
    await within(runtime, system.stop())
  })
}

/** All that a program can call or make, by name. */
const exported = {
  ...core,
  ...cluster,
  ...nodeCluster,
  ...nodeDisk,
  ...rx,
  ...strategies,
  ...lmdb,
  ...memcached,
  ...redis,
}

const definition = core.actor('empty', () => ({}))
let system: ActorSystem
let ref: Ref<object>
test.before(async () => {
  system = await core.createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  ref = system.spawn(definition)
})
test.after.always(() => system.stop())
const random = new core.SeededRandom(1)
const roundRobin = new strategies.RoundRobin()
const store = new strategies.MemoryStore()

/** Options with one that nobody knows. */
type Odd = never
type AnyAsk = { ask(name: string, payload: unknown, options: Odd): unknown }
type Taker = (odd: Odd) => unknown

/** Exports with options, called with unusual ones. */
const takers: Readonly<Partial<Record<keyof typeof exported, Taker>>> = {
  sharedSystem: (odd) => core.sharedSystem('odd', async () => system, odd),
  actor: (odd) => core.actor('a', () => ({}), odd),
  bounded: core.bounded,
  createSystem: core.createSystem,
  keepLeaseHolder: core.keepLeaseHolder,
  keepMajority: core.keepMajority,
  oneForAll: core.oneForAll,
  oneForOne: core.oneForOne,
  priority: core.priority,
  restForOne: core.restForOne,
  staticQuorum: core.staticQuorum,

  consumer: cluster.consumer,
  producer: cluster.producer,
  singleton: (odd) => cluster.singleton(system, odd),
  dnsSeeds: nodeCluster.dnsSeeds,
  envSeeds: nodeCluster.envSeeds,
  fileLease: nodeCluster.fileLease,
  srvSeeds: nodeCluster.srvSeeds,
  into: (odd) => rx.into(ref as never, 'x' as never, odd),
  output: (odd) => rx.output({} as never, 'x' as never, odd),

  Aperture: (odd) => new strategies.Aperture(odd),
  BoundedRingHash: (odd) => new strategies.BoundedRingHash(odd),
  LeastRequest: (odd) => new strategies.LeastRequest(odd),
  LeastLoaded: (odd) => new strategies.LeastLoaded(odd),
  RoundRobin: (odd) => new strategies.RoundRobin(odd),
  TwoChoices: (odd) => new strategies.TwoChoices(odd),
  Asynchronous: (odd) => new strategies.Asynchronous(odd),
  Majority: (odd) => new strategies.Majority(odd),
  Synchronous: (odd) => new strategies.Synchronous(odd),
  Maglev: (odd) => new strategies.Maglev(odd),
  PeakEwma: (odd) => new strategies.PeakEwma(odd),
  Prequal: (odd) => new strategies.Prequal(odd),
  RandomChoice: (odd) => new strategies.RandomChoice(odd),
  RetryBudget: (odd) => new strategies.RetryBudget(odd),
  RingHash: (odd) => new strategies.RingHash(odd),
  Weighted: (odd) => new strategies.Weighted(odd),
  Zones: (odd) => new strategies.Zones(odd),
  balancer: strategies.balancer,
  group: (odd) => strategies.group([], odd),
  node: (odd) => strategies.node(definition, odd),
  pool: (odd) => strategies.pool(definition, odd),

  Grace: (odd) => new strategies.Grace(odd),
  MemoryStore: (odd) => new strategies.MemoryStore(odd),
  RefreshAhead: (odd) => new strategies.RefreshAhead(odd),
  StaleWhileRevalidate: (odd) => new strategies.StaleWhileRevalidate(odd),
  WriteBehind: (odd) => new strategies.WriteBehind(odd),
  cache: (odd) => strategies.cache(store, odd),
  distributedCache: strategies.distributedCache,
  LmdbStore: lmdb.LmdbStore.open,
  MemcachedStore: (odd) => new memcached.MemcachedStore(odd),
  RedisStore: (odd) => new redis.RedisStore(odd),

  PaxosRegister: (odd) => new strategies.PaxosRegister(odd),
  diskRaftStorage: (odd) => strategies.diskRaftStorage(nodeDisk.nodeDisk('nowhere'), 'a', odd),
  paxosAcceptor: strategies.paxosAcceptor,
  paxosRegister: strategies.paxosRegister,
  raft: (odd) => strategies.raft(strategies.raftGroup('a'), () => ({}) as never, odd),
  sharedRaftLog: (odd) => strategies.sharedRaftLog(nodeDisk.nodeDisk('nowhere'), odd),

  activePassive: strategies.activePassive,
  fenced: (odd) => strategies.fenced(definition, odd),
  PrimaryBackup: (odd) => new strategies.PrimaryBackup(odd),
  exposed: (odd) => core.createSystem({ name: 'b', expose: [core.exposed(core.protocol('some'), odd)] }),
  quorumRegister: strategies.quorumRegister,
  registerReplica: strategies.registerReplica,
  replicaGroup: (odd) => strategies.replicaGroup(system, 'group', () => ({}) as never, odd),
  sharded: (odd) => strategies.sharded(core.protocol('none'), odd),
}

/** Options within options, and those of methods. */
const parts: Readonly<Record<string, Taker>> = {
  'createSystem membership': (odd) => core.createSystem({ name: 'b', membership: odd }),
  'backoff of a supervision': (odd) => core.oneForOne({ backoff: odd }),
  'system.spawn': (odd) => system.spawn(definition, odd),
  'system.find': (odd) => system.find(core.protocol('none'), odd),
  'system.connect': (odd) => system.connect('memory://none', odd),
  'system.stop': (odd) => system.stop(ref, odd),
  'system.inspect': (odd) => system.inspect(odd),
  'createSystem of a page': client.createSystem,
  'ref.ask': (odd) => (ref as AnyAsk).ask('x', undefined, odd),
  ...Object.fromEntries(
    ['limits', 'queue', 'eject', 'slowStart', 'retry', 'hedge', 'affinity'].map((part): [string, Taker] => [
      `balancer ${part}`,
      (odd) => strategies.balancer({ strategy: roundRobin, [part]: odd }),
    ]),
  ),
  'balancer queue.shed': (odd) => strategies.balancer({ strategy: roundRobin, queue: { shed: odd } }),
  'targets of a balancer': (odd) => strategies.balancer({ strategy: roundRobin, targets: [odd] }),
  'targets of a group': (odd) => strategies.group([odd], { strategy: roundRobin }),
  'balanced targets': (odd) => strategies.balanced([odd], roundRobin, { clock: system.clock, random }),
  'MemoryStore.resize': (odd) => store.resize(odd),
}

/** Exports without options, and errors. */
const others = `
  SeededRandom askAll downAll extension fixedRate forClients hash32 keepOldest
  memorySeeds protocol randomDispatch readinessOf realRuntime relayed staticSeeds tellAll
  diskDeliveryLog reachableServices topic topics watchServices fileSeeds nodeDisk
  events observe peers systemScheduler traceWith untilStopped
  HashBalancing JumpHash LeastConnections balanced
  Adaptive Arc Fifo Lfu Lru S3Fifo Sieve WTinyLfu Loaded WriteAround WriteThrough tiered
  diskEntries memoryRaftStorage raftBackup raftClient raftGroup replayRaft restoreRaft
  lease query replicated replicaGroups checkGroupBackup
  ColumnSharding ListSharding RangeSharding RendezvousSharding columnGroup columnTable keyValueShard shardedStore
`

test('every export that takes options rejects unknown ones', async (t) => {
  const callables = Object.entries(exported).flatMap(([name, value]) =>
    typeof value === 'function' && !(value.prototype instanceof Error) ? [name] : [],
  )
  t.deepEqual([...Object.keys(takers), ...others.trim().split(/\s+/)].sort(), callables.sort())

  const accepted: string[] = []
  for (const [name, take] of [...Object.entries(takers), ...Object.entries(parts)]) {
    const error = await Promise.resolve({ misspelt: 1 } as Odd)
      .then(take)
      .catch((error: unknown) => error)
    if (!(error instanceof core.UnknownOptionError)) accepted.push(`${name}: ${error}`)
  }
  t.deepEqual(accepted, [])
})

test('a misspelt weight is rejected with the correct name', async (t) => {
  const targets = [{ ref, wieght: 2 }]
  t.throws(() => strategies.balancer({ strategy: roundRobin, targets }), { message: /"wieght".*did you mean "weight"/ })

  const front = system.spawn(strategies.balancer({ strategy: roundRobin }))
  const refused = await t.throwsAsync(front.ask('$add', targets[0]!))
  t.like(refused, { cause: { causeCode: 'UNKNOWN_OPTION' } })
  t.like(await front.ask('$report'), { targets: [] })
})

test('node, fenced and pool reject a value that is not an actor', (t) => {
  for (const take of [
    strategies.node,
    strategies.fenced,
    (odd: never) => strategies.pool(odd, { size: 1, strategy: roundRobin }),
  ])
    t.throws(() => take(ref as never), { instanceOf: core.InvalidOptionError, message: /created by actor/ })
})

interface Register {
  write: (value: string) => void
  read: () => string | null
}
const Register = protocol<Register>('register')
const register = actor(Register, () => {
  let value: string | null = null
  return {
    write: (next) => {
      value = next
    },
    read: () => value,
  }
})

interface Writer {
  save: (text: string) => number
  /** Begins, and goes on when the test lets it: a process that was paused. */
  saveLate: (text: string) => string
}
const Writer = protocol<Writer>('writer')

test('a lease has one owner at a time, and each grant a higher epoch', async (t) => {
  const { runtime, system } = await stage()
  const ref = system.spawn(lease())
  const acquire = (owner: string): Promise<Grant> => within(runtime, ref.ask('acquire', { owner, ttlMs: 100 }))

  t.like(await acquire('a'), { granted: true, epoch: 1 })
  t.like(await acquire('b'), { granted: false, owner: 'a', epoch: 1, remainingMs: 100 })
  await runtime.advance(100)
  t.like(await acquire('b'), { granted: true, owner: 'b', epoch: 2 })
  t.like(await acquire('b'), { granted: true, epoch: 3 }, 'a new run of the same owner is not the old one')
})

test('a renewal extends only the latest grant, and a late release has no effect', async (t) => {
  const { runtime, system } = await stage()
  const ref = system.spawn(lease())
  await within(runtime, ref.ask('acquire', { owner: 'a', ttlMs: 100 }))
  await runtime.advance(90)

  t.true((await within(runtime, ref.ask('renew', { owner: 'a', epoch: 1, ttlMs: 100 }))).granted)
  await runtime.advance(90)
  t.false((await within(runtime, ref.ask('acquire', { owner: 'b', ttlMs: 100 }))).granted)
  await runtime.advance(20)
  await within(runtime, ref.ask('acquire', { owner: 'b', ttlMs: 100 }))
  await within(runtime, ref.ask('release', { owner: 'a', epoch: 1 }))
  t.false((await within(runtime, ref.ask('renew', { owner: 'a', epoch: 1, ttlMs: 100 }))).granted)
  t.true((await within(runtime, ref.ask('renew', { owner: 'b', epoch: 2, ttlMs: 100 }))).granted)
})

test('a lease rejects an invalid ttlMs, and its owner keeps it', async (t) => {
  const { runtime, system } = await stage()
  const ref = system.spawn(lease())
  await within(runtime, ref.ask('acquire', { owner: 'a', ttlMs: 100 }))
  for (const ttlMs of [undefined, Number.NaN, Number.POSITIVE_INFINITY] as number[]) {
    await t.throwsAsync(within(runtime, ref.ask('renew', { owner: 'a', epoch: 1, ttlMs })), { message: /ttlMs/ })
    await t.throwsAsync(within(runtime, ref.ask('acquire', { owner: 'a', ttlMs })), { message: /ttlMs/ })
  }

  t.like(await within(runtime, ref.ask('acquire', { owner: 'b', ttlMs: 100 })), {
    granted: false,
    owner: 'a',
    epoch: 1,
  })
})

test('epochs keep increasing after a restart of a lease that has a storage', async (t) => {
  const { runtime, system } = await stage()
  let saved = 0
  const storage = {
    load: () => saved,
    save: (epoch: number) => {
      saved = epoch
    },
  }
  const first = system.spawn(lease(storage))
  await within(runtime, first.ask('acquire', { owner: 'a', ttlMs: 100 }))
  await within(runtime, system.stop(first))

  t.like(await within(runtime, system.spawn(lease(storage)).ask('acquire', { owner: 'b', ttlMs: 100 })), { epoch: 2 })
})

test('a fence admits equal and higher epochs, and rejects lower ones with STALE_EPOCH', (t) => {
  const fence = new Fence()
  for (const epoch of [1, 1, 3, 3]) fence.admit(epoch)

  const error = t.throws(() => fence.admit(2), { instanceOf: StaleEpochError })
  t.like(error, { code: 'STALE_EPOCH', epoch: 2, current: 3 })
  t.is(fence.highest, 3)
})

test('one candidate is active, and another one takes over within 4/3 of the lease time when it stops', async (t) => {
  const { runtime, system, candidate } = await pair()
  const a = candidate('a')
  const b = candidate('b')
  await runtime.settle()
  t.like(await within(runtime, a.ask('$status')), { active: true, epoch: 1 })
  t.like(await within(runtime, b.ask('$status')), { active: false })
  t.is(await within(runtime, a.ask('save', 'x')), 1)
  t.like(await t.throwsAsync(within(runtime, b.ask('save', 'x'))), { cause: { causeCode: 'NOT_ACTIVE' } })

  await runtime.advance(30_000)
  t.like(await within(runtime, a.ask('$status')), { active: true, epoch: 1 }, 'it renews in time')
  await within(runtime, system.stop(a))
  await runtime.advance(4_000)

  t.is(await within(runtime, b.ask('save', 'y')), 2)
})

test('a candidate that cannot renew its lease stops its service when the lease ends', async (t) => {
  const { runtime, system, candidate, guard } = await pair()
  const a = candidate('a')
  await runtime.settle()
  await within(runtime, system.stop(guard))

  await runtime.advance(1_000)
  t.is(await within(runtime, a.ask('save', 'x')), 1)
  await runtime.advance(2_000)
  t.like(await t.throwsAsync(within(runtime, a.ask('save', 'x'))), { cause: { causeCode: 'NOT_ACTIVE' } })
})

test('a fenced resource rejects a candidate that was paused past the end of its lease', async (t) => {
  const { runtime, resource, candidate, guard, unpause } = await pair()
  const a = candidate('a')
  const b = candidate('b')
  await runtime.settle()
  const paused = a.ask('saveLate', 'from the old one', { timeoutMs: 60_000 })
  await runtime.settle()

  // The lease gives its place away, as it does when no renewal comes for its time.
  await within(runtime, guard.ask('release', { owner: 'a', epoch: 1 }))
  await runtime.advance(2_000)
  t.is(await within(runtime, b.ask('save', 'from the new one')), 2)
  unpause()
  await runtime.settle()
  await paused.catch(() => {})

  t.is(await within(runtime, resource.ask('read', { epoch: 2 })), 'from the new one')
  t.deepEqual(refusals, ['STALE_EPOCH'])
})

test('a fenced resource answers requests of the present epoch, and rejects those of earlier ones', async (t) => {
  const { runtime, system } = await stage()
  const ref: Ref<Fenced<Register>> = system.spawn(fenced(register, { highest: 5 }))

  await within(runtime, ref.ask('write', { epoch: 5, payload: 'x' }))
  t.is(await within(runtime, ref.ask('read', { epoch: 6 })), 'x')
  t.like(await t.throwsAsync(within(runtime, ref.ask('write', { epoch: 5, payload: 'y' }))), {
    cause: { causeCode: 'STALE_EPOCH' },
  })
})

/** The answers of the resource to the write of the paused node. */
const refusals: string[] = []

/** A fenced resource, a lease, and candidates whose service writes to the resource in its epoch. */
async function pair() {
  const { runtime, system } = await stage()
  const resource = system.spawn(fenced(register))
  const guard = system.spawn(lease())
  let unpause = (): void => {}
  const pause = new Promise<void>((resolve) => {
    unpause = resolve
  })
  const service = (epoch: number) =>
    actor(Writer, () => ({
      save: (text) => resource.ask('write', { epoch, payload: text }).then(() => epoch),
      saveLate: async (text) => {
        await pause
        return resource.ask('write', { epoch, payload: text }).then(
          () => 'written',
          (error) => {
            refusals.push(error.cause.causeCode)
            return 'refused'
          },
        )
      },
    }))
  const candidate = (owner: string) => system.spawn(activePassive({ lease: guard, owner, service }), { name: owner })
  return { runtime, system, resource, guard: guard as Ref<Lease>, candidate, unpause: () => unpause() }
}

test('a candidate is active again after its service could not start, and after it failed', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  let away: 'the factory' | 'the set-up' | null = 'the factory'
  const service = (epoch: number) => {
    if (away === 'the factory') throw new Error('no connection')
    return actor('service', () => {
      if (away !== null) throw new Error('no connection')
      return {
        epoch: () => epoch,
        fail: () => {
          throw new Error('as asked')
        },
      }
    })
  }
  const ref = system.spawn(activePassive({ lease: system.spawn(lease()), owner: 'a', service }))
  await runtime.advance(300_000)
  away = 'the set-up'
  await runtime.advance(300_000)
  away = null
  await runtime.advance(1_000)
  t.true((await within(runtime, ref.ask('epoch'))) > 1)

  for (let i = 0; i < 20; i++) {
    await t.throwsAsync(within(runtime, ref.ask('fail')))
    await runtime.advance(1_000)
  }
  t.true((await within(runtime, ref.ask('epoch'))) > 20)
})

const ids = (count: number): string[] => Array.from({ length: count }, (_, i) => `shard-${i}`)
const keys = (count: number): string[] => Array.from({ length: count }, (_, i) => `key/${i}`)

test('shardings and their routers reject missing and invalid arguments by name', (t) => {
  const none = undefined as never
  for (const [make, option] of [
    [() => new RendezvousSharding({ shards: 'abc' as never }), 'shards'],
    [() => new RangeSharding(none), 'options'],
    [() => new ColumnSharding({ groups: {}, defaultGroup: none }), 'defaultGroup'],
    [() => shardedStore({} as never, none), 'strategy'],
    [() => shardedStore(new RendezvousSharding({ shards: ['a'] }), none), 'refs'],
    [() => columnTable(none, none), 'strategy'],
  ] as const)
    t.throws(make, { instanceOf: InvalidOptionError, message: new RegExp(`option "${option}"`) })
})

test('rendezvous: a new shard takes its share of the keys, and no other key moves', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 12 }), fc.array(fc.string(), { maxLength: 200 }), (count, some) => {
      const before = new RendezvousSharding({ shards: ids(count) })
      const after = new RendezvousSharding({ shards: ids(count + 1) })
      return some.every((key) => after.owner(key) === before.owner(key) || after.owner(key) === `shard-${count}`)
    }),
  )
  const nine = new RendezvousSharding({ shards: ids(9) })
  const ten = new RendezvousSharding({ shards: ids(10) })
  const moved = keys(20_000).filter((key) => nine.owner(key) !== ten.owner(key))
  t.true(Math.abs(moved.length / 2_000 - 1) < 0.1, `${moved.length} of 20,000 moved, 2,000 would be ideal`)
})

slowTest('rendezvous: 10 shards share 100,000 keys within 4 % of the average', (t) => {
  const sharding = new RendezvousSharding({ shards: ids(10) })
  const held = new Map<string, number>()
  for (const key of keys(100_000)) held.set(sharding.owner(key), (held.get(sharding.owner(key)) ?? 0) + 1)

  for (const [shard, count] of held) t.true(Math.abs(count / 10_000 - 1) < 0.04, `${shard} holds ${count}`)
  t.is(held.size, 10)
})

test('rendezvous: owners are distinct shards, and the second one owns the key when the first is removed', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 2, max: 9 }), fc.string(), (count, key) => {
      const sharding = new RendezvousSharding({ shards: ids(count) })
      const owners = sharding.owners(key, 3)
      const without = new RendezvousSharding({ shards: ids(count).filter((shard) => shard !== owners[0]) })
      return (
        owners.length === Math.min(3, count) &&
        new Set(owners).size === owners.length &&
        owners[0] === sharding.owner(key) &&
        owners[1] === without.owner(key)
      )
    }),
  )
  const reversed = new RendezvousSharding({ shards: ids(5).reverse() })
  t.true(keys(100).every((key) => reversed.owner(key) === new RendezvousSharding({ shards: ids(5) }).owner(key)))
  t.throws(() => new RendezvousSharding({ shards: ['a', 'a'] }), { instanceOf: InvalidOptionError })
  t.throws(() => new RendezvousSharding({ shards: [] }), { instanceOf: InvalidOptionError })
})

const text = fc.string({ maxLength: 3 })
const splits = fc
  .uniqueArray(
    text.filter((point) => point !== ''),
    { maxLength: 8 },
  )
  .map((points) => points.sort())

test('range: the ranges cover each key once, and each key is in the range of its owner', async (t) => {
  await fc.assert(
    fc.property(splits, text, (points, key) => {
      const sharding = new RangeSharding({ points, shards: ids(points.length + 1) })
      const all = sharding.ranges('', null)
      const tiles = all.every(({ start }, i) => start === (i === 0 ? '' : all[i - 1]!.end)) && all.at(-1)!.end === null
      const holders = all.filter(({ start, end }) => start <= key && (end === null || key < end))
      return tiles && holders.length === 1 && holders[0]!.shard === sharding.owner(key)
    }),
  )
  t.pass()
})

test('range: a scan covers exactly the shards that may have a key of it, in order', async (t) => {
  await fc.assert(
    fc.property(splits, text, fc.option(text), fc.array(text, { maxLength: 40 }), (points, start, end, some) => {
      const sharding = new RangeSharding({ points, shards: ids(points.length + 1) })
      const ranges = sharding.ranges(start, end)
      const inside = some.filter((key) => key >= start && (end === null || key < end))
      const ascending = ranges.every(({ start: from }, i) => i === 0 || ranges[i - 1]!.end === from)
      const needed = ranges.every((range) => range.end === null || range.start < range.end)
      return ascending && needed && inside.every((key) => ranges.some(({ shard }) => shard === sharding.owner(key)))
    }),
  )
  t.deepEqual(new RangeSharding({ points: ['m'], shards: ['a', 'b'] }).ranges('k', 'm'), [
    { shard: 'a', start: 'k', end: 'm' },
  ])
})

test('range: gaps, unsorted ranges and repeated shards are rejected', (t) => {
  t.throws(() => new RangeSharding([{ start: 'a', shard: 'x' }]), { instanceOf: InvalidOptionError })
  t.throws(() => new RangeSharding({ points: ['b', 'a'], shards: ids(3) }), { instanceOf: InvalidOptionError })
  t.throws(() => new RangeSharding({ points: ['a'], shards: ids(3) }), {
    instanceOf: InvalidOptionError,
    message: /2 ids/,
  })
  t.throws(() => new RangeSharding({ points: ['a'], shards: ['x', 'x'] }), { instanceOf: InvalidOptionError })
})

for (const [name, strategy] of [
  ['rendezvous', new RendezvousSharding({ shards: ids(3) })],
  ['range', new RangeSharding({ points: ['key/3', 'key/6'], shards: ids(3) })],
] as const) {
  test(`a store over ${name} shards behaves like one map, in scans too`, async (t) => {
    const { runtime, system, counted } = await stage()
    const shards = Object.fromEntries(ids(3).map((id) => [id, counted(system.spawn(keyValueShard<number>()))]))
    const store = system.spawn(shardedStore(strategy, shards))

    for (const [i, key] of keys(9).entries()) await within(runtime, store.ask('put', { key, value: i }))

    t.is(await within(runtime, store.ask('get', 'key/4')), 4)
    t.is(await within(runtime, store.ask('get', 'none')), undefined)
    t.true(await within(runtime, store.ask('delete', 'key/4')))
    t.false(await within(runtime, store.ask('delete', 'key/4')))
    const rows = await within(runtime, store.ask('scan', { start: 'key/2', end: 'key/8' }))
    t.deepEqual(
      rows.map(({ key }) => key),
      ['key/2', 'key/3', 'key/5', 'key/6', 'key/7'],
    )
    t.is((await within(runtime, store.ask('scan', { limit: 2 }))).length, 2)
  })
}

test('range: a scan returns 200,000 rows of one shard', async (t) => {
  const { runtime, system } = await stage()
  const rows = Array.from({ length: 200_000 }, (_, value) => ({ key: `${value}`, value }))
  const shard = actor(KeyValue, () => ({ get: () => 0, put: () => {}, delete: () => false, scan: () => rows }))
  const store = system.spawn(
    shardedStore(new RangeSharding({ points: [], shards: ['only'] }), { only: system.spawn(shard) }),
  )
  t.is((await within(runtime, store.ask('scan', {}))).length, rows.length)
})

test('range: a scan sends no message to shards outside its range or behind its limit', async (t) => {
  const { runtime, system, counted, messages } = await stage()
  const shards = Object.fromEntries(ids(3).map((id) => [id, counted(system.spawn(keyValueShard<number>()))]))
  const store = system.spawn(shardedStore(new RangeSharding({ points: ['b', 'c'], shards: ids(3) }), shards))
  for (const key of ['a1', 'a2', 'b1', 'c1']) await within(runtime, store.ask('put', { key, value: 1 }))
  const before = messages()

  await within(runtime, store.ask('scan', { start: 'a', end: 'b' }))
  t.is(messages() - before, 1)
  await within(runtime, store.ask('scan', { limit: 3 }))
  t.is(messages() - before, 3)
})

test('column: a projection sends one message to each group with a requested column, and none to others', async (t) => {
  const { runtime, system, counted, messages } = await stage()
  const strategy = new ColumnSharding({ groups: { names: ['first', 'last'], sizes: ['height'] }, defaultGroup: 'rest' })
  const groups = Object.fromEntries(strategy.groups.map((group) => [group, counted(system.spawn(columnGroup()))]))
  const table = system.spawn(columnTable(strategy, groups))
  await within(runtime, table.ask('put', { key: 'k', columns: { first: 'A', last: 'B', height: 1, other: true } }))
  await within(runtime, table.ask('put', { key: 'k', columns: { last: 'C' } }))
  const before = messages()

  t.deepEqual(await within(runtime, table.ask('project', { key: 'k', columns: ['last', 'first'] })), {
    last: 'C',
    first: 'A',
  })
  t.is(messages() - before, 1)
  const two = await within(runtime, table.ask('project', { key: 'k', columns: ['height', 'other', 'toString'] }))
  t.deepEqual(two, { height: 1, other: true, toString: null })
  t.is(messages() - before, 3)
  t.is(await within(runtime, table.ask('project', { key: 'none', columns: ['first'] })), null)
  await within(runtime, table.ask('delete', 'k'))
  t.is(await within(runtime, table.ask('project', { key: 'k', columns: ['first', 'height', 'other'] })), null)
})

test('column: a write that reaches only some of its groups fails with the outcome failed, not not-sent', async (t) => {
  const { runtime, system } = await stage()
  const names = system.spawn(columnGroup())
  const rest = system.spawn(columnGroup())
  const table = system.spawn(
    columnTable(new ColumnSharding({ groups: { names: ['first'] }, defaultGroup: 'rest' }), { names, rest }),
  )
  await within(runtime, system.stop(rest))

  const failed = { outcome: 'failed', reason: 'refused', cause: { causeCode: 'ASK_NOT_SENT' } }
  const write = table.ask('put', { key: 'k', columns: { first: 'A', other: 1 } })
  t.like(await within(runtime, t.throwsAsync(write)), failed)
  t.deepEqual(await within(runtime, table.ask('project', { key: 'k', columns: ['first'] })), { first: 'A' })
  t.like(await within(runtime, t.throwsAsync(table.ask('delete', 'k'))), failed)
  const inOne = table.ask('put', { key: 'k', columns: { other: 1 } })
  t.like(await within(runtime, t.throwsAsync(inOne)), { outcome: 'not-sent' })
})

test('a column in two groups, a shard without a ref and a ref without a shard are rejected', async (t) => {
  const { system } = await stage()
  const ref = system.spawn(keyValueShard())

  t.throws(() => new ColumnSharding({ groups: { a: ['x'], b: ['x'] }, defaultGroup: 'rest' }), {
    message: /"x" is also in "a"/,
  })
  t.throws(() => shardedStore(new RendezvousSharding({ shards: ['a', 'b'] }), { a: ref }), {
    message: /"b" is missing/,
  })
  t.throws(() => shardedStore(new RendezvousSharding({ shards: ['a'] }), { a: ref, b: ref }), {
    message: /"b" is unknown/,
  })
})

test('a message whose shard cannot be found is rejected, and the next ones are answered', async (t) => {
  const { runtime, system } = await stage()
  const shard = system.spawn(keyValueShard<number>())
  const owner = (key: string): string => (key === 'odd' ? 'nobody' : key.toLowerCase() && 'a')
  const store = system.spawn(shardedStore({ name: 'own', shards: ['a'], owner }, { a: shard }))
  const table = system.spawn(
    columnTable(new ColumnSharding({ groups: {}, defaultGroup: 'a' }), { a: system.spawn(columnGroup()) }),
  )
  const refused = (answer: Promise<unknown>) => t.throwsAsync(within(runtime, answer), { code: 'ASK_FAILED' })
  const odd = undefined as never
  await within(runtime, store.ask('put', { key: 'k', value: 1 }))

  t.like(await refused(store.ask('get', 'odd')), { reason: 'refused', cause: { causeCode: 'INVALID_OPTION' } })
  for (const answer of [store.ask('get', odd), store.ask('put', odd), store.ask('delete', odd), store.ask('scan', odd)])
    await refused(answer)
  for (const answer of [table.ask('put', odd), table.ask('project', odd)]) await refused(answer)

  t.is(await within(runtime, store.ask('get', 'k')), 1)
  t.is(await within(runtime, table.ask('project', { key: 'k', columns: [] })), null)
})

/** A system, and relays that count what goes through them. */
async function stage() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  let count = 0
  const relay = (to: AnyRef) =>
    system.spawn(
      actor('relay', (ctx) => ({
        unhandled: () => {
          count++
          return ctx.forward(to)
        },
      })),
    )
  return { runtime, system, messages: () => count, counted: <P>(to: Ref<P>): Ref<P> => relay(to) as AnyRef as Ref<P> }
}
