import { isDeepStrictEqual } from 'node:util'
import {
  type Actor,
  AskError,
  actor,
  askAll,
  bounded,
  type CreateSystemOptions,
  createSystem,
  InvalidOptionError,
  type LogSink,
  oneForOne,
  protocol,
  type Ref,
  ReplyError,
  stopOnFailure,
  tellAll,
  UnknownOptionError,
} from '@troupe/core'
import {
  type Consumer,
  consumer,
  type DeliveryLog,
  deliveryGuarantee,
  producer,
  type SingletonOptions,
  singleton,
  topic,
  topics,
} from '@troupe/core/cluster'
import { into, type Output, observe, output, peers } from '@troupe/core/rx'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { FrameTooLargeError, NotSerializableError } from '../host/errors.ts'
import { DIALECT } from '../network/wire/dialect.ts'
import { eventsOf, type Node, type Recorder, recorder, World } from '../testing/network/world.ts'
import { memoryDeliveryLog } from './delivery/log.ts'

interface Desk {
  put: (n: number) => void
  fail: (code?: string) => void
  where: () => Hosted
}
const Desk = protocol<Desk>('desk')

/** The node and the fence of an incarnation. */
interface Hosted {
  readonly node: string
  readonly fence: number
}

/** A node with its ref of the singleton. */
interface Member extends Node {
  readonly desk: Ref<Desk>
}

class Cluster {
  readonly world = new World()
  readonly members: Member[] = []
  readonly got: number[] = []

  async add(options: Partial<SingletonOptions<Desk>> = {}, system: Partial<CreateSystemOptions> = {}): Promise<Member> {
    const { world, members } = this
    const name = `n${members.length + 1}`
    const membership = { probePeriodMs: 100, stableAfterMs: 300, aloneAfterMs: 100 }
    const seeds = members.slice(0, 1).map((member) => member.system.address)
    const node = await world.node(name, { seeds, membership, ...system })
    const desk = singleton(node.system, {
      name: 'desk',
      service: (fence) => this.#service({ node: name, fence }),
      supervise: oneForOne({ maxRestarts: 1, backoff: { minMs: 1 } }),
      ...options,
    })
    const member = { ...node, desk }
    members.push(member)
    const isUp = (): boolean => members.every((one) => isMember(one, members.length))
    await world.until('all are up', isUp)
    return member
  }

  /** Three members. The first one hosts the singleton. */
  async three(options: Partial<SingletonOptions<Desk>> = {}): Promise<readonly [Member, Member, Member]> {
    const members = [await this.add(options), await this.add(options), await this.add(options)] as const
    await this.where(members[2])
    return members
  }

  where({ desk }: Member): Promise<Hosted> {
    return this.world.during(desk.ask('where'))
  }

  #service(me: Hosted): Actor<Desk> {
    return actor(Desk, () => ({
      put: (n) => void this.got.push(n),
      fail: (code) => {
        throw code === undefined ? new Error('as told') : new ReplyError('refused', 'StaleEpochError', code)
      },
      where: () => me,
    }))
  }
}

function isMember({ system }: Node, count: number): boolean {
  return system.stopped || system.members.filter(({ state }) => state === 'up').length === count
}

test('a singleton runs once, on the oldest member, and answers on each', async (t) => {
  const cluster = new Cluster()
  const members = await cluster.three()
  const answers = [await cluster.where(members[0]), await cluster.where(members[1]), await cluster.where(members[2])]

  t.deepEqual(
    answers.map(({ node }) => node),
    ['n1', 'n1', 'n1'],
  )
  t.is(members.flatMap((member) => eventsOf(member, 'singleton-started')).length, 1)
  await cluster.world.stop()
})

test('the next host of a singleton handles the messages sent meanwhile in order, with a later fence', async (t) => {
  const cluster = new Cluster()
  const [a, b, c] = await cluster.three()
  const before = await cluster.where(c)
  const left = a.system.stop()
  for (let n = 1; n <= 200; n++) {
    c.desk.tell('put', n)
    await cluster.world.time.advance(1)
  }
  await cluster.world.during(left)
  const after = await cluster.where(c)

  t.deepEqual(
    cluster.got,
    Array.from({ length: 200 }, (_, i) => i + 1),
  )
  t.is(after.node, 'n2')
  t.true(after.fence > before.fence)
  t.deepEqual(
    eventsOf(a, 'singleton-stopped').map(({ reason }) => reason),
    ['handed-over'],
  )
  t.deepEqual(eventsOf(b, 'stop-task-failed'), [])
  await cluster.world.stop()
})

/** Stops the host of a singleton that has a long poll open, and a reply that takes 200 ms. @param busyMs delays the drain */
async function handOverWithPoll(busyMs: number) {
  const cluster = new Cluster()
  const members = await cluster.three()
  const { world } = cluster
  const service = (name: string) => () =>
    actor('shop', (ctx) => ({
      poll: () => ctx.reply(),
      sell() {
        const reply = ctx.reply()
        world.time.scheduler.after(200, () => reply.resolve('sold'))
        return reply
      },
      work: () => new Promise((resolve) => void world.time.scheduler.after(busyMs, resolve)),
      where: () => name,
    }))
  const [, ref] = members.map(({ system }) =>
    singleton(system, { name: 'shop', service: service(system.name), handOverMs: 2_000 }),
  )
  await world.during(ref.ask('where'))
  ref.ask('poll', undefined, { timeoutMs: 60_000 }).catch(() => {})
  const sold = ref.ask('sell')
  ref.tell('work')
  await world.time.advance(10)
  const beganMs = world.time.clock.now()
  void members[0].system.stop()
  await world.time.advance(300)
  const host = await world.during(ref.ask('where', undefined, { timeoutMs: 60_000 }))
  const pauseMs = world.time.clock.now() - beganMs
  await world.stop()
  return { answers: [await sold, host], pauseMs }
}

test('a handover waits for deferred replies for half of handOverMs, and not beyond its own limit', async (t) => {
  for (const [busyMs, maxPauseMs] of [
    [0, 1_500],
    [1_900, 2_500],
  ]) {
    const { answers, pauseMs } = await handOverWithPoll(busyMs)
    t.deepEqual(answers, ['sold', 'n2'])
    t.true(pauseMs < maxPauseMs, `${pauseMs} ms`)
  }
})

test('each restart of a singleton has a later fence, also in its set-up', async (t) => {
  const cluster = new Cluster()
  const [a] = await cluster.three()
  const before = await cluster.where(a)
  a.desk.tell('fail')
  const after = await cluster.where(a)

  t.deepEqual(after, { node: 'n1', fence: before.fence + 1 })
  await cluster.world.stop()
})

slowTest('a singleton that has used up its restarts moves to the next oldest member, and never returns', async (t) => {
  const cluster = new Cluster()
  const [a, b, c] = await cluster.three()
  for (const expected of ['n2', 'n3']) {
    c.desk.tell('fail')
    c.desk.tell('fail')
    await cluster.world.time.advance(2_000)
    t.is((await cluster.where(c)).node, expected)
  }
  c.desk.tell('fail')
  c.desk.tell('fail')
  await cluster.world.time.advance(2_000)
  const error = await t.throwsAsync(cluster.world.during(c.desk.ask('where', undefined, { timeoutMs: 500 })))

  t.true(error instanceof AskError)
  t.deepEqual(
    [a, b, c].flatMap((member) => eventsOf(member, 'singleton-stopped')).map(({ reason }) => reason),
    ['gave-up', 'gave-up', 'gave-up'],
  )
  const d = await cluster.add()
  t.is((await cluster.where(d)).node, 'n4')
  await cluster.world.stop()
})

test('failing requests neither end nor move a singleton by default', async (t) => {
  const cluster = new Cluster()
  const [, , c] = await cluster.three({ supervise: undefined } as object)
  for (let i = 0; i < 50; i++) await cluster.world.during(c.desk.ask('fail').catch(() => {}))

  t.is((await cluster.where(c)).node, 'n1')
  await cluster.world.stop()
})

slowTest('a singleton that cannot start moves to the next oldest member by default', async (t) => {
  const cluster = new Cluster()
  const failing = (): Actor<Desk> =>
    actor(Desk, () => {
      throw new Error('no licence on this machine')
    })
  await cluster.add({ supervise: undefined, service: failing } as object)
  const b = await cluster.add({ supervise: undefined } as object)
  await cluster.world.time.advance(10_000)

  t.is((await cluster.where(b)).node, 'n2')
  await cluster.world.stop()
})

slowTest('a singleton that needs a database survives an outage and then the loss of its host by default', async (t) => {
  const cluster = new Cluster()
  let isAway = true
  const service = (fence: number): Actor<Desk> =>
    actor(Desk, () => {
      if (isAway) throw new Error('the database is away')
      return { put: () => {}, fail: () => {}, where: () => ({ node: '', fence }) }
    })
  const options = { supervise: undefined, service } as object
  const members = [await cluster.add(options), await cluster.add(options), await cluster.add(options)]
  await cluster.world.time.advance(times(60_000, 600_000))
  isAway = false
  await cluster.world.time.advance(2_000)

  for (let last = members.pop(); last !== undefined; last = members.pop()) {
    t.true((await cluster.where(last)).fence > 0)
    await cluster.world.during(last.system.stop())
  }
  await cluster.world.stop()
})

test('a singleton whose fence is rejected by its resource gets a later one, above the clock', async (t) => {
  const cluster = new Cluster()
  const [a] = await cluster.three()
  const before = await cluster.where(a)
  a.desk.tell('fail', 'STALE_EPOCH')
  await cluster.world.time.advance(1_000)
  const after = await cluster.where(a)

  t.is(after.node, 'n1')
  t.true(after.fence >= before.fence + 1024)
  await cluster.world.stop()
})

test('a singleton gets a later fence after all members were gone, also if a clock was six hours ahead', async (t) => {
  const world = new World()
  let aheadMs = 6 * 3_600_000
  const { now, wall } = world.time.clock
  const runtime = { ...world.time, clock: { now, wall: () => wall() + aheadMs } }
  let highest = 0
  const service = (fence: number) =>
    actor('clerk', () => {
      if (fence < highest) throw Object.assign(new Error('a later token was seen'), { code: 'STALE_EPOCH' })
      highest = fence
      return { fence: () => fence }
    })
  const host = async (name: string) => {
    const { system } = await world.node(name, { runtime, membership: { aloneAfterMs: 100, stableAfterMs: 300 } })
    return { system, ref: singleton(system, { name: 'clerk', service }) }
  }
  const before = await host('a')
  const old = await world.during(before.ref.ask('fence'))
  await world.during(before.system.stop())
  aheadMs = 0
  const { ref } = await host('b')
  await world.time.advance(30_000)

  t.true((await world.during(ref.ask('fence'))) > old)
  await world.stop()
})

test('bufferMessages and bufferBytes limit the messages that wait for a host; further ones are rejected', async (t) => {
  const cluster = new Cluster()
  const limits = { role: 'desk', bufferMessages: 3, bufferBytes: 1_000 }
  const a = await cluster.add(limits)
  t.deepEqual(
    [1, 2, 3, 4].map((n) => a.desk.tell('put', n)),
    [true, true, true, false],
  )
  const full = await t.throwsAsync(cluster.world.during(a.desk.ask('put', 5)))

  t.is(
    (full as AskError).cause instanceof ReplyError && ((full as AskError).cause as ReplyError).causeCode,
    'SINGLETON_BUFFER_FULL',
  )
  t.deepEqual(
    eventsOf(a, 'dead-letter').map(({ reason, message, payload }) => [reason, message, payload]),
    [['mailbox-full', 'put', 4]],
  )
  await cluster.add(limits, {
    membership: { roles: ['desk'], probePeriodMs: 100, stableAfterMs: 300, aloneAfterMs: 100 },
  })
  await cluster.where(a)
  t.deepEqual(cluster.got, [1, 2, 3])
  await cluster.world.stop()
})

test('asks that fill the buffer of a singleton cost no accepted tell (law 28)', async (t) => {
  const cluster = new Cluster()
  const limits = { role: 'desk', bufferMessages: 3, bufferBytes: 1_000 }
  const a = await cluster.add(limits)
  a.desk.ask('put', 'x'.repeat(990), { timeoutMs: 10 }).catch(() => {})
  await cluster.world.time.advance(100)
  t.true(a.desk.tell('put', 'y'.repeat(100)))

  await cluster.add(limits, {
    membership: { roles: ['desk'], probePeriodMs: 100, stableAfterMs: 300, aloneAfterMs: 100 },
  })
  await cluster.where(a)
  t.deepEqual(cluster.got, ['y'.repeat(100)])
  await cluster.world.stop()
})

slowTest('a burst to a singleton arrives whole, before its first start and through a handover (law 28)', async (t) => {
  const cluster = new Cluster()
  const [a, , c] = await cluster.three()
  const alone = await cluster.world.node('alone', { membership: true })
  const early: number[] = []
  const box = actor('box', () => ({ put: (n: number) => early.push(n) }))
  const ref = singleton(alone.system, { name: 'box', service: () => box })
  const numbers = Array.from({ length: 10_000 }, (_, n) => n)
  t.true(numbers.every((n) => ref.tell('put', n)))
  await cluster.world.until('all of them', () => early.length === numbers.length)

  // The host is suspended, so that the answer to the handover could overtake the messages that wait for credit.
  const service = a.system.actorAt('/user/singleton-desk/desk')
  a.system.suspend(service)
  t.true(numbers.every((n) => c.desk.tell('put', n)))
  const left = a.system.stop()
  await cluster.world.time.advance(500)
  a.system.resume(service)
  await cluster.world.during(left)
  t.true(isDeepStrictEqual([early, cluster.got], [numbers, numbers]))
  await cluster.world.stop()
})

for (const end of ['stop', 'crash'])
  test(`members that do not call singleton block neither its start nor its move after a ${end} (law 16)`, async (t) => {
    const cluster = new Cluster()
    await cluster.add({ name: 'other' })
    const [host, next] = [await cluster.add(), await cluster.add()]
    await cluster.add({ name: 'other' })
    t.is((await cluster.where(next)).node, 'n2')
    if (end === 'stop') await cluster.world.during(host.system.stop())
    else cluster.world.kill(host)
    await cluster.world.until('next host', () => eventsOf(next, 'singleton-started').length > 0)
    t.is((await cluster.where(next)).node, 'n3')
    await cluster.world.stop()
  })

test('members that call singleton late and at the same time run one instance (law 16)', async (t) => {
  const cluster = new Cluster()
  const members = await cluster.three()
  let running = 0
  let most = 0
  const service = (name: string) => () =>
    actor('late', (ctx) => {
      most = Math.max(most, ++running)
      ctx.onStop(() => void running--)
      return { where: () => name }
    })
  const call = ({ system }: Node) => singleton(system, { name: 'late', service: service(system.name) })
  const [, ref] = members.slice(1).map(call)
  await cluster.world.time.advance(300)
  t.is(await cluster.world.during(ref.ask('where')), 'n2')
  call(members[0])
  await cluster.world.time.advance(300)
  t.deepEqual([await cluster.world.during(ref.ask('where')), most], ['n2', 1])
  await cluster.world.stop()
})

test('a running singleton stays when an older member calls singleton, and moves there when its host stops', async (t) => {
  const cluster = new Cluster()
  const [a, b, c] = await cluster.three()
  const { world } = cluster
  const call = ({ system }: Node) =>
    singleton(system, { name: 'late', service: () => actor('late', () => ({ where: () => system.name })) })
  t.is(await world.during(call(c).ask('where')), 'n3')
  const refs = [b, a].map(call)
  const hosts = () => world.during(Promise.all(refs.map((ref) => ref.ask('where'))))
  await world.time.advance(1_000)
  t.deepEqual(await hosts(), ['n3', 'n3'])
  await world.during(c.system.stop())
  t.deepEqual(await hosts(), ['n1', 'n1'])
  await world.stop()
})

test('a singleton answers again when a reply that its handler awaits was lost', async (t) => {
  const world = new World()
  const node = await world.node('a', { membership: true })
  const get = (key: string): string | Promise<string> => (key === 'lost' ? new Promise(() => {}) : key)
  const ref = singleton(node.system, { name: 'rows', service: () => actor('rows', () => ({ get })) })
  const lost = world.during(ref.ask('get', 'lost').catch(() => 'lost'))
  t.is(await lost, 'lost')
  const answer = ref.ask('get', 'row', { timeoutMs: 60_000 })
  await world.time.advance(60_000)
  t.is(await answer, 'row')
  await world.stop()
})

test('singleton rejects wrong options, and systems without membership', async (t) => {
  const world = new World()
  const node = await world.node('a')
  const service = (): Actor<Desk> =>
    actor(Desk, () => ({ put: () => {}, fail: () => {}, where: () => ({ node: '', fence: 0 }) }))
  const none = t.throws(() => singleton(node.system, { name: 'desk', service }))
  t.true(none instanceof InvalidOptionError && none.message.includes('membership'))
  const unknown = t.throws(() => singleton(node.system, { name: 'desk', service, rolle: 'x' } as never))
  t.true(unknown instanceof UnknownOptionError && unknown.suggestion === 'role')
  for (const wrong of [{ name: 'a b' }, { service: 1 }, { bufferMessages: -1 }, { handOverMs: 0 }])
    t.throws(() => singleton(node.system, { name: 'desk', service, ...wrong } as never), {
      instanceOf: InvalidOptionError,
    })
  await world.stop()
})

test('a singleton whose service function fails moves to the next oldest member, and voting continues', async (t) => {
  for (const broken of [
    (): never => {
      throw new RangeError('no licence')
    },
    () => undefined as never,
    () => ({ id: 'x' }) as never,
  ]) {
    const cluster = new Cluster()
    const { world } = cluster
    const first = await cluster.add({ service: broken })
    const second = await cluster.add()
    await world.until('next host', () => eventsOf(second, 'singleton-started').length > 0)
    const hosted = await world.during(second.desk.ask('where'))

    t.is(hosted.node, 'n2')
    t.true(eventsOf(first, 'actor-failed').every(({ path }) => path.endsWith('/desk')))
    t.is(eventsOf(first, 'singleton-stopped').length, 1)
    await world.stop()
  }
})

test('singletons named desk and desk-proxy are separate', async (t) => {
  const cluster = new Cluster()
  const { system, desk } = await cluster.add()
  const other = singleton(system, {
    name: 'desk-proxy',
    service: () => actor(Desk, () => ({ put: () => {}, fail: () => {}, where: () => ({ node: 'x', fence: 0 }) })),
  })

  t.is((await cluster.world.during(other.ask('where'))).node, 'x')
  t.is((await cluster.world.during(desk.ask('where'))).node, 'n1')
  await cluster.world.stop()
})

slowTest('a node that waits for the vote of another logs its name', async (t) => {
  const cluster = new Cluster()
  const { world } = cluster
  const first = await cluster.add()
  const texts: string[] = []
  const second = await cluster.add(
    {},
    { log: (_level, _source, text) => void (text.startsWith('singleton') && texts.push(text)) },
  )
  const silent = await cluster.add()
  await cluster.where(second)
  silent.system.suspend(silent.system.actorAt('/user/singleton-desk'))

  await world.during(first.system.stop())
  await world.until('it says so', () => texts.length > 0)

  t.deepEqual(texts, ['singleton "desk" is waiting for n3; check that these nodes are healthy'])
  await world.stop()
})

interface Price {
  readonly tea: number
  readonly from?: Ref<Screen>
}
interface Screen {
  show: (price: Price) => void
}
const Screen = protocol<Screen>('screen')
const Prices = topic<Price>('prices')

/** A screen on a node, with the messages that it has shown. */
function screen({ system }: Node): { ref: Ref<Screen>; shown: Price[] } {
  const shown: Price[] = []
  const one: Actor<Screen> = actor(Screen, () => ({ show: (price) => void shown.push(price) }))
  return { ref: system.spawn(one), shown }
}

test('a published message reaches each subscriber on each node once and in order, with its refs', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const screens = [screen(a), screen(b), screen(b)]
  for (const [i, { ref }] of screens.entries()) {
    const { system } = i === 0 ? a : b
    topics(system).subscribe(Prices, ref, 'show')
    topics(system).subscribe(Prices, ref, 'show')
  }
  await world.time.advance(50)
  const from = screens[0]!.ref
  const reached = [1, 2, 3].map((tea) => topics(a.system).publish(Prices, { tea, from }))
  await world.time.advance(50)

  t.deepEqual(reached, [2, 2, 2])
  for (const { shown } of screens) {
    t.deepEqual(
      shown.map(({ tea }) => tea),
      [1, 2, 3],
    )
    t.is(shown[0]!.from!.id, from.id)
  }
  await world.stop()
})

test('a subscription on the same node begins and ends at once', async (t) => {
  const world = new World()
  const a = await world.node('a')
  const { ref, shown } = screen(a)
  const leave = topics(a.system).subscribe(Prices, ref, 'show')
  t.is(topics(a.system).publish(Prices, { tea: 1 }), 1)
  leave()
  t.is(topics(a.system).publish(Prices, { tea: 2 }), 0)
  topics(a.system).subscribe(Prices, ref, 'show')
  // Unsubscribing twice does nothing.
  leave()
  topics(a.system).publish(Prices, { tea: 3 })
  await world.time.advance(50)

  t.deepEqual(shown, [{ tea: 1 }, { tea: 3 }])
  await world.stop()
})

test('a node gets one copy of a published message, and none without subscribers', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const c = await world.node('c')
  await world.connect(c, a)
  const many = Array.from({ length: 5 }, () => screen(b))
  for (const { ref } of many) topics(b.system).subscribe(Prices, ref, 'show')
  await world.time.advance(50)
  const before = [b.system.stats().messagesHandled, c.system.stats().messagesHandled]
  topics(a.system).publish(Prices, { tea: 1 })
  await world.time.advance(50)

  // The copy, and one message for each subscriber.
  t.deepEqual([b.system.stats().messagesHandled - before[0]!, c.system.stats().messagesHandled - before[1]!], [6, 0])
  await world.stop()
})

test('a subscription ends with unsubscribe, and with its subscriber', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const left = screen(b)
  const ended = screen(b)
  const leave = topics(b.system).subscribe(Prices, left.ref, 'show')
  topics(b.system).subscribe(Prices, ended.ref, 'show')
  await world.time.advance(50)
  leave()
  await world.during(b.system.stop(ended.ref))
  await world.time.advance(50)

  t.is(topics(a.system).publish(Prices, { tea: 1 }), 0)
  await world.time.advance(50)
  t.deepEqual([left.shown, ended.shown], [[], []])
  t.deepEqual(eventsOf(b, 'dead-letter'), [])
  await world.stop()
})

test('an actor of a page gets published messages of all nodes through its server until it ends', async (t) => {
  const world = new World()
  const Desk = protocol<{ join: (screen: Ref<Screen>) => void }>('desk')
  const a = await world.node('a', { expose: [Desk] })
  const b = await world.node('b')
  await world.connect(b, a)
  const desk = actor(Desk, () => ({ join: (ref) => void topics(a.system).subscribe(Prices, ref, 'show') }))
  a.system.register(Desk, a.system.spawn(desk))
  const tabs = [await world.page('one'), await world.page('two')]
  const shown: string[] = []
  for (const { system } of tabs) {
    await world.during(system.connect(a.system.address))
    const one = actor(Screen, () => ({ show: ({ tea }) => void shown.push(`${system.name}: ${tea}`) }))
    const found = await world.during(system.find(Desk))
    await world.during(found.ask('join', system.spawn(one)))
  }
  await world.time.advance(50)

  topics(b.system).publish(Prices, { tea: 1 })
  topics(a.system).publish(Prices, { tea: 2 })
  t.throws(() => topics(a.system).publish(Prices, { tea: (() => 3) as never }), { instanceOf: NotSerializableError })
  topics(a.system).publish(Prices, { tea: 4 })
  await world.time.advance(50)
  t.deepEqual(shown.toSorted(), ['one: 1', 'one: 2', 'one: 4', 'two: 1', 'two: 2', 'two: 4'])

  for (const { system } of tabs) await world.during(system.stop())
  await world.time.advance(50)
  t.is(topics(b.system).publish(Prices, { tea: 5 }), 0)
  await world.stop()
})

test('topic rejects a name without a protocol', async (t) => {
  const system = await createSystem({ name: 'a' })
  const name = 'news' as unknown as ReturnType<typeof topic<string>>
  const refused = { instanceOf: InvalidOptionError, message: /must be created by topic\(\.\.\.\), got "news"/ }

  t.throws(() => topics(system).publish(name, 'x'), refused)
  t.throws(() => topics(system).subscribe(name, system.spawn(actor('reader', () => ({}))), 'hear' as never), refused)
  await system.stop()
})

test('publish throws for a message without a CBOR form, and no subscriber gets it', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const here = screen(a)
  const there = screen(b)
  topics(a.system).subscribe(Prices, here.ref, 'show')
  topics(b.system).subscribe(Prices, there.ref, 'show')
  await world.time.advance(50)
  const broken = { tea: (() => 1) as never }

  t.throws(() => topics(a.system).publish(Prices, broken), { instanceOf: NotSerializableError })
  await world.time.advance(50)
  t.deepEqual([here.shown, there.shown], [[], []])
  const error = t.throws(() => topics(a.system).subscribe(Prices, { ...there.ref } as Ref<Screen>, 'show'))
  t.true(error instanceof InvalidOptionError)
  await world.stop()
})

interface Board {
  post: (posting: { readonly text: string; readonly by?: Ref<Recorder> }) => void
}
const Board = protocol<Board>('board')

interface Echo {
  repeat: (question: { readonly text: string }) => string
}
const Echo = protocol<Echo>('echo')

interface Publisher {
  subscribe: (board: Ref<Board>) => void
}
const Publisher = protocol<Publisher>('publisher')

/** A board on a node, with its texts and their authors. */
function board(node: Node, full = false) {
  const texts: string[] = []
  const givers: Ref<Recorder>[] = []
  const definition = actor(Board, () => ({
    post: ({ text, by }) => {
      texts.push(text)
      if (by !== undefined) givers.push(by)
    },
  }))
  const options = full ? { mailbox: bounded({ capacity: 1, overflow: 'reject' }) } : {}
  return { ref: node.system.spawn(definition, options), texts, givers }
}

test('tellAll encodes a payload once in each call', async (t) => {
  const world = new World()
  const here = await world.node('here')
  const there = [await world.node('a'), await world.node('b'), await world.node('c')]
  for (const node of there) await world.connect(node, here)
  const boards = there.map((node) => board(node))
  const refs: Ref<Board>[] = []
  for (const [i, { ref }] of boards.entries()) refs.push(await world.lend(ref, there[i]!, here))
  let reads = 0
  const posting = {
    get text() {
      return `read ${++reads}`
    },
  }

  t.deepEqual(tellAll(refs, 'post', posting), [])
  for (const ref of refs) ref.tell('post', posting)
  await world.time.advance(20)

  t.deepEqual(
    boards.map(({ texts }) => texts),
    [
      ['read 1', 'read 2'],
      ['read 1', 'read 3'],
      ['read 1', 'read 4'],
    ],
  )
  await world.stop()
})

test('askAll encodes a payload once, and returns the answers in the order of the refs', async (t) => {
  const world = new World()
  const here = await world.node('here')
  const there = [await world.node('a'), await world.node('b')]
  for (const node of there) await world.connect(node, here)
  const definition = (answer: string) =>
    actor(Echo, () => ({
      repeat: ({ text }) => {
        if (answer === 'none') throw new Error('no answer')
        return `${answer}: ${text}`
      },
    }))
  const refs = [here.system.spawn(definition('here'))]
  for (const [i, node] of there.entries())
    refs.push(await world.lend(node.system.spawn(definition(['a', 'none'][i]!)), node, here))
  let reads = 0
  const question = {
    get text() {
      return `read ${++reads}`
    },
  }

  const answers = await world.during(Promise.allSettled(askAll(refs.toReversed(), 'repeat', question)))

  t.deepEqual(
    answers.map((answer) => (answer.status === 'fulfilled' ? answer.value : answer.reason.code)),
    // The actor on this node gets the object itself.
    ['ASK_FAILED', 'a: read 1', 'here: read 2'],
  )
  await world.stop()
})

test('tellAll gives each client the refs in the payload', async (t) => {
  const world = new World()
  const server = await world.node('server', { expose: [Publisher] })
  const subscribers: Ref<Board>[] = []
  const desk = actor(Publisher, () => ({ subscribe: (ref) => void subscribers.push(ref) }))
  server.system.register(Publisher, server.system.spawn(desk))
  const hidden = recorder(server)
  const boards = []
  for (const name of ['x', 'y', 'z']) {
    const client = await world.node(name, { role: 'client' })
    await world.connect(client, server)
    const own = board(client)
    const ref = await world.during(client.system.find(Publisher))
    ref.tell('subscribe', own.ref)
    boards.push(own)
  }
  await world.time.advance(20)

  tellAll(subscribers, 'post', { text: 'write to me', by: hidden.ref })
  await world.time.advance(20)
  for (const [i, { givers }] of boards.entries()) givers[0]!.tell('note', i)
  await world.time.advance(20)

  t.deepEqual(
    boards.map(({ texts }) => texts),
    [['write to me'], ['write to me'], ['write to me']],
  )
  t.deepEqual(hidden.noted.toSorted(), [0, 1, 2])
  await world.stop()
})

test('tellAll sends the same object within a node, and returns the refs that have rejected it', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const open = board(a)
  const full = board(a, true)
  const remote = await world.lend(board(b).ref, b, a)
  full.ref.tell('post', { text: 'first' })

  t.deepEqual(tellAll([open.ref, full.ref], 'post', { text: 'second' }), [full.ref])
  t.throws(() => tellAll([open.ref, remote], 'post', { text: Symbol('third') as never }), {
    instanceOf: NotSerializableError,
  })
  await world.time.advance(20)

  t.deepEqual([open.texts.length, full.texts], [2, ['first']])
  await world.stop()
})

test('tellAll sends a payload that is too large for one receiver to all others, and throws', async (t) => {
  const world = new World()
  const here = await world.node('here')
  const small = await world.node('small', {}, { ...DIALECT, messageBytes: 262_144 })
  const large = await world.node('large')
  const boards = [board(small), board(large), board(here)]
  const refs: Ref<Board>[] = []
  for (const [i, node] of [small, large, here].entries()) {
    if (node !== here) await world.connect(node, here)
    refs.push(await world.lend(boards[i]!.ref, node, here))
  }

  const tell = () => tellAll(refs, 'post', { text: 'x'.repeat(300_000) })
  t.throws(tell, { instanceOf: FrameTooLargeError })
  await world.time.advance(20)
  t.deepEqual(
    boards.map(({ texts }) => texts.length),
    [0, 1, 1],
  )
  await world.stop()
})

interface Shop {
  order: (n: number) => Promise<void> | void
}
const Shop = protocol<Shop>('shop')
const Orders = protocol<Consumer<number>>('orders')

/** A shop on a node, with the handled orders. It waits for `open` if that is given. */
async function shop(
  world: World,
  handle: (n: number) => Promise<void> | void,
  options: { readonly window?: number; readonly maxAttempts?: number; readonly retryMs?: number } = {},
): Promise<{ shopAt: Awaited<ReturnType<World['node']>>; buyerAt: Awaited<ReturnType<World['node']>> }> {
  const [shopAt, buyerAt] = await world.pair()
  const one: Actor<Shop> = actor(Shop, () => ({ order: handle }))
  const target = shopAt.system.spawn(one, { supervise: oneForOne({ maxRestarts: 100, backoff: { minMs: 1 } }) })
  shopAt.system.register(Orders, shopAt.system.spawn(consumer({ target, message: 'order', retryMs: 10, ...options })))
  return { shopAt, buyerAt }
}

test('messages of a producer are handled in order, and its answers have the confirmed number', async (t) => {
  const world = new World()
  const handled: number[] = []
  const { buyerAt } = await shop(world, (n) => void handled.push(n))
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders }))
  const answers = Array.from({ length: 200 }, (_, i) => orders.ask('send', i + 1))

  t.deepEqual(await world.during(Promise.all(answers)), handled)
  t.is(handled.length, 200)
  t.regex(deliveryGuarantee.acknowledged, /handled/)
  await world.stop()
})

test('a producer sends at most its window, and accepts at most its capacity', async (t) => {
  const world = new World()
  const open: (() => void)[] = []
  const received: number[] = []
  const { shopAt, buyerAt } = await shop(
    world,
    (n) => {
      received.push(n)
      return new Promise<void>((resolve) => void open.push(resolve))
    },
    { window: 4 },
  )
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders, capacity: 10 }))
  await world.time.advance(100)
  const before = shopAt.system.stats().messagesHandled
  for (let n = 1; n <= 10; n++) orders.tell('send', n)
  const full = await t.throwsAsync(world.during(orders.ask('send', 11)))
  orders.tell('send', 12)
  await world.time.advance(200)

  t.is(((full as AskError).cause as ReplyError).causeCode, 'DELIVERY_BUFFER_FULL')
  t.like(eventsOf(buyerAt, 'dead-letter'), [{ reason: 'mailbox-full', message: 'send', payload: 12 }])
  t.deepEqual(received, [1])
  // Four deliveries, and one of them at the target.
  t.is(shopAt.system.stats().messagesHandled - before, 5)
  await world.stop()
})

test('a producer sends 64 messages ahead by default', async (t) => {
  const world = new World()
  const { shopAt, buyerAt } = await shop(world, () => new Promise<void>(() => {}))
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders }))
  await world.time.advance(100)
  const before = shopAt.system.stats().messagesHandled
  for (let n = 1; n <= 500; n++) orders.tell('send', n)
  await world.time.advance(200)

  t.is(shopAt.system.stats().messagesHandled - before, 64 + 1)
  await world.stop()
})

test('a restarted producer continues after its log, and no message is handled twice', async (t) => {
  const world = new World()
  const handled: number[] = []
  const { buyerAt } = await shop(world, (n) => void handled.push(n))
  const log = memoryDeliveryLog<number>()
  let breaks = true
  const broken = {
    ...log,
    append: (seq: number, value: number) => {
      log.append(seq, value)
      if (value === 3 && breaks) throw new Error('the log is written, and broken')
    },
  }
  const supervise = oneForOne({ backoff: { minMs: 1 } })
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders, log: broken }), { supervise })
  for (const n of [1, 2, 3]) orders.tell('send', n)
  await world.time.advance(50)
  breaks = false
  t.is(await world.during(orders.ask('send', 4)), 4)

  t.deepEqual(handled, [1, 2, 3, 4])
  t.deepEqual(log.load().unconfirmed, [])
  await world.stop()
})

test('a producer sends nothing before its log has written it, and reads the log when it restarts', async (t) => {
  const world = new World()
  const handled: number[] = []
  const { buyerAt } = await shop(world, (n) => void handled.push(n))
  const memory = memoryDeliveryLog<number>()
  const after = async <R>(delayMs: number, result: R): Promise<R> => {
    await new Promise<void>((resolve) => void world.time.scheduler.after(delayMs, resolve))
    return result
  }
  let breaks = false
  const log: DeliveryLog<number> = {
    load: () => after(50, memory.load()),
    begin: (session) => after(50, memory.begin(session)),
    append: async (seq, value) => {
      if (breaks) throw new Error('the disk is full')
      // The second append completes before the first.
      await after(seq === 1 ? 100 : 10, memory.append(seq, value))
    },
    confirmed: (seq) => after(10, memory.confirmed(seq)),
  }
  const supervise = oneForOne({ backoff: { minMs: 1 } })
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders, log, capacity: 3 }), { supervise })
  const answers = [1, 2, 3].map((n) => orders.ask('send', n))
  const full = orders.ask('send', 4)
  await world.time.advance(140)
  t.deepEqual(handled, [])
  t.deepEqual(await world.during(Promise.all(answers)), [1, 2, 3])
  t.like(await t.throwsAsync<AskError>(world.during(full)), { cause: { causeCode: 'DELIVERY_BUFFER_FULL' } })

  breaks = true
  t.like(await t.throwsAsync<AskError>(world.during(orders.ask('send', 5))), { outcome: 'unknown', reason: 'stopped' })
  breaks = false
  t.is(await world.during(orders.ask('send', 6)), 4)
  t.deepEqual(handled, [1, 2, 3, 6])
  await world.time.advance(20)
  t.deepEqual(memory.load().unconfirmed, [])
  await world.stop()
})

test('a message whose handler fails is sent again until it is handled, or maxAttempts times', async (t) => {
  const world = new World()
  const tried: number[] = []
  const { buyerAt } = await shop(
    world,
    (n) => {
      tried.push(n)
      if (n === 2) throw new Error('out of stock')
    },
    { maxAttempts: 3 },
  )
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders }))
  const answers = [1, 2, 3].map((n) => orders.ask('send', n))

  t.deepEqual(await world.during(Promise.all(answers)), [1, 2, 3])
  t.deepEqual(tried, [1, 2, 2, 2, 3])
  await world.stop()
})

test('a message whose handler fails waits for its delay while others are handled', async (t) => {
  const world = new World()
  const tried: number[] = []
  const { buyerAt } = await shop(
    world,
    (n) => {
      tried.push(n)
      throw new Error('out of stock')
    },
    { retryMs: 1_000 },
  )
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders }))
  for (let n = 1; n <= 5; n++) {
    orders.tell('send', n)
    await world.time.advance(100)
  }
  t.deepEqual(tried, [1])
  await world.time.advance(1_000)

  t.deepEqual(tried, [1, 1])
  await world.stop()
})

test('a consumer ends with its target, and producers take another', async (t) => {
  const world = new World()
  const lines: string[] = []
  const log: LogSink = (level, path, message) => void lines.push(`${level} ${path} ${message}`)
  const shopAt = await world.node('a', { log })
  const buyerAt = await world.node('b')
  await world.connect(buyerAt, shopAt)
  const handled: string[] = []
  const open = (name: string, fails: boolean): void => {
    const order = (n: number): void => {
      if (fails) throw new Error('closed for good')
      handled.push(`${name} ${n}`)
    }
    const target = shopAt.system.spawn(
      actor(Shop, () => ({ order })),
      { name, supervise: stopOnFailure },
    )
    shopAt.system.register(
      Orders,
      shopAt.system.spawn(consumer({ target, message: 'order' }), { name: `${name}-orders` }),
    )
  }
  open('first', true)
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders }))
  const answers = [1, 2].map((n) => orders.ask('send', n))
  await world.time.advance(500)
  open('second', false)

  t.deepEqual(await world.during(Promise.all(answers)), [1, 2])
  t.deepEqual(handled, ['second 1', 'second 2'])
  t.true(lines.includes('warn /user/first-orders the consumer is stopping because its target has terminated (failed)'))
  await world.stop()
})

test('a consumer logs once which producers have the same id', async (t) => {
  const world = new World()
  const errors: string[] = []
  const log: LogSink = (level, _path, message) => void (level === 'error' && errors.push(message))
  const shopAt = await world.node('a', { log })
  const buyerAt = await world.node('b')
  await world.connect(buyerAt, shopAt)
  const target = shopAt.system.spawn(actor(Shop, () => ({ order: () => {} })))
  shopAt.system.register(Orders, shopAt.system.spawn(consumer({ target, message: 'order' })))
  const tills = [shopAt, buyerAt].map(({ system }) => system.spawn(producer<number>({ id: 'till', consumer: Orders })))
  for (let n = 0; n < 5; n++) {
    for (const till of tills) till.tell('send', n)
    await world.time.advance(2_000)
  }

  t.deepEqual(errors, ['two producers have the id "till": give each producer a unique id'])
  await world.stop()
})

test('producer and consumer reject wrong options', (t) => {
  const target = {} as Ref<Shop>
  t.throws(() => consumer({ target, message: 'order' }), { instanceOf: InvalidOptionError })
  t.throws(() => producer({ id: '', consumer: Orders }), { instanceOf: InvalidOptionError })
  t.throws(() => producer({ id: 'a', consumer: {} as never }), { message: /a ref to a consumer, or the protocol/ })
  t.throws(() => producer({ id: 'a', consumer: Orders, log: {} as never }), { instanceOf: InvalidOptionError })
})

test('a producer rejects a message without a CBOR form, and earlier ones arrive', async (t) => {
  const world = new World()
  const handled: number[] = []
  const { buyerAt } = await shop(world, (n) => void handled.push(n))
  const log = memoryDeliveryLog<number>()
  const orders = buyerAt.system.spawn(producer<number>({ id: 'b', consumer: Orders, log }))
  orders.tell('send', 1)
  const bad = orders.ask('send', (() => {}) as never)
  const good = orders.ask('send', 2)

  const { cause } = await t.throwsAsync<AskError>(world.during(bad), { code: 'ASK_FAILED' })
  t.is((cause as ReplyError).causeCode, 'NOT_SERIALIZABLE')
  t.is(await world.during(good), 2)
  t.deepEqual(handled, [1, 2])
  t.is(log.load().last, 2)
  await world.stop()
})

interface Feed {
  items: Output<unknown>
  publish: (item: unknown) => void
  end: (error?: string) => void
  fail: () => void
  quit: () => void
}
const Feed = protocol<Feed>('feed')

function feed(counts: number[] = []) {
  return actor(Feed, (ctx) => {
    const items = output(ctx, 'items', { onObservers: (count) => counts.push(count) })
    return {
      items: items.handler,
      publish: (item) => items.next(item),
      end: (error) => (error === undefined ? items.complete() : items.error(new RangeError(error))),
      fail: () => {
        throw new Error('broken')
      },
      quit: () => ctx.stop(),
    }
  })
}

/** The values of one subscription, and how it ended. */
function observeItems(node: Node, ref: Ref<Feed>): { readonly heard: unknown[]; unsubscribe(): void } {
  const heard: unknown[] = []
  const subscription = observe(node.system, ref, 'items').subscribe({
    next: (item) => heard.push(item),
    error: (error) => heard.push(`${error.name}: ${error.reason ?? error.message}`),
    complete: () => heard.push('complete'),
  })
  return { heard, unsubscribe: () => subscription.unsubscribe() }
}

const isOver = ({ heard }: { readonly heard: readonly unknown[] }): boolean => typeof heard.at(-1) === 'string'

test('output of an actor on another node is observed in order, and completes when the actor stops', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const counts: number[] = []
  const here = a.system.spawn(feed(counts))
  const there = await world.lend(here, a, b)
  const first = observeItems(b, there)
  const second = observeItems(b, there)
  await world.until('two observers', () => counts.includes(2))

  for (let n = 1; n <= 100; n++) there.tell('publish', { n })
  await world.until('the values', () => first.heard.length === 100)
  second.unsubscribe()
  await world.until('one observer', () => counts.at(-1) === 1)
  there.tell('publish', { n: 101 })
  there.tell('quit')
  await world.until('the end', () => isOver(first))

  const values = Array.from({ length: 100 }, (_, i) => ({ n: i + 1 }))
  t.deepEqual([first.heard, second.heard], [[...values, { n: 101 }, 'complete'], values])
  t.deepEqual([eventsOf(a, 'dead-letter'), eventsOf(b, 'dead-letter')], [[], []])
  await world.stop()
})

test('an observer on another node gets the reason of the end: the output, the actor or the node', async (t) => {
  const world = new World()
  const [a, b] = await world.pair({ disconnectGraceMs: 2_000 })
  const refs = Array.from({ length: 4 }, () => a.system.spawn(feed(), { supervise: stopOnFailure }))
  const lent: Ref<Feed>[] = []
  for (const ref of refs) lent.push(await world.lend(ref, a, b))
  const ends = lent.map((ref) => observeItems(b, ref))

  lent[0]!.tell('end')
  lent[1]!.tell('end', 'too much')
  lent[2]!.tell('fail')
  await world.until('three ends', () => ends.slice(0, 3).every(isOver))
  const late = observeItems(b, lent[2]!)
  await world.until('the end of the late one', () => isOver(late))
  world.kill(a)
  await world.until('the last end', () => ends.every(isOver))

  t.deepEqual(
    [...ends, late].map(({ heard }) => heard),
    [
      ['complete'],
      ['RangeError: too much'],
      ['ActorEndedError: failed'],
      ['ActorEndedError: node-down'],
      ['ActorEndedError: not-found'],
    ],
  )
})

test('a lost connection does not end a subscription that began before or during it', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const counts: number[] = []
  const ref = await world.lend(a.system.spawn(feed(counts)), a, b)
  const before = observeItems(b, ref)
  await world.until('an observer', () => counts.includes(1))

  world.network.cut(a.system.address, b.system.address)
  const during = observeItems(b, ref)
  await world.time.advance(3_000)
  world.network.restore(a.system.address, b.system.address)
  await world.until('two observers', () => counts.includes(2))
  ref.tell('publish', 1)
  await world.until('the value', () => before.heard.length > 0 && during.heard.length > 0)

  t.deepEqual([before.heard, during.heard], [[1], [1]])
  await world.stop()
  t.deepEqual(
    [before.heard, during.heard],
    [
      [1, 'complete'],
      [1, 'complete'],
    ],
  )
})

test('an actor forgets the observers of a node that is down', async (t) => {
  const world = new World()
  const [a, b] = await world.pair({ disconnectGraceMs: 2_000 })
  const counts: number[] = []
  const ref = await world.lend(a.system.spawn(feed(counts)), a, b)
  observeItems(b, ref)
  await world.until('an observer', () => counts.includes(1))

  world.kill(b)
  await world.until('no observer', () => counts.at(-1) === 0)

  t.deepEqual(counts, [1, 0])
})

test('a value that cannot be encoded ends only the subscriptions of other nodes', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const here = a.system.spawn(feed())
  const far = observeItems(b, await world.lend(here, a, b))
  const near = observeItems(a, here)
  await world.time.advance(10)
  const local = (): void => {}

  here.tell('publish', local)
  here.tell('publish', 2)
  await world.until('the end', () => isOver(far))

  t.is(far.heard.length, 1)
  t.regex(String(far.heard[0]), /^NotSerializableError: message "next" cannot be encoded: payload is a function/)
  t.deepEqual(near.heard, [local, 2])
  t.deepEqual(eventsOf(a, 'actor-failed'), [])
  await world.stop()
})

test('an observer made by into tells an actor on another node', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const ref = await world.lend(a.system.spawn(feed()), a, b)
  const { heard } = observeItems(b, ref)
  await world.time.advance(10)
  const sink = into(ref, 'publish')

  sink.next('x')
  sink.next(ref)
  await world.until('both', () => heard.length === 2)

  t.is(heard[0], 'x')
  t.is((heard[1] as Ref<Feed>).id, ref.id)
  await world.stop()
})

test('peers emits the present list at once and after each change, and completes with an empty one', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const lists: string[] = []

  peers(a.system).subscribe({
    next: (list) => lists.push(list.map(({ name }) => name).join(' ')),
    complete: () => lists.push('complete'),
  })
  const c = await world.node('c')
  await world.connect(c, a)
  world.network.cut(a.system.address, b.system.address)
  await world.until('the loss of b', () => a.system.peers.length === 1)
  world.network.restore(a.system.address, b.system.address)
  await world.until('b again', () => a.system.peers.length === 2)
  await world.during(a.system.stop())

  t.deepEqual(lists, ['b', 'b c', 'c', 'b c', 'c', '', 'complete'])
  await world.stop()
})
