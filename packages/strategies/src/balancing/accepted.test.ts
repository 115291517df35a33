// A router handles each accepted message once, or reports it.
import { actor, bounded, createSystem, oneForAll, protocol, relayed, SeededRandom } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { manualRuntime } from '@troupe/core/testing'
import { times } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { within } from '../testing/within.ts'
import { balanced, balancer, group, HashBalancing, LeastConnections, node, pool, RoundRobin } from './index.ts'

const Mail = protocol('mail')

async function stage() {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const warnings = []
  const deadLetters = []
  const start = async (name, seeds = []) => {
    const log = (level, _path, line) => level === 'warn' && warnings.push(line)
    const system = await createSystem({ name, runtime, log, transport: network.transport(), seeds })
    system.events.subscribe((event) => event.type === 'dead-letter' && deadLetters.push(event.payload ?? event))
    return system
  }
  const system = await start('here')
  const handled = []
  // Unlike `ctx.sleep`, a stop does not abort it.
  const pause = (ms) => new Promise((done) => void runtime.scheduler.after(ms, done))
  const mailer = (ms = 0) =>
    actor(Mail, () => ({
      async send(mail) {
        if (ms > 0) await pause(ms)
        handled.push(mail)
      },
      count: () => handled.length,
    }))
  /** Starts an actor on another node. */
  const remote = async (definition) => {
    const there = await start('there', [system.address])
    there.register(Mail, there.spawn(definition))
    return within(runtime, system.find(Mail))
  }
  const front = (targets, options) => system.spawn(balancer({ strategy: new RoundRobin(), targets, ...options }))
  return { runtime, system, warnings, deadLetters, handled, mailer, start, remote, front }
}

const numbers = (length) => Array.from({ length }, (_, i) => i)
const tellAll = (ref, mails) => mails.filter((mail) => ref.tell('send', mail)).length

const FRONTS = {
  'a node': ({ system }, mailer) => system.spawn(node(mailer)),
  'a pool': ({ system }, mailer) => system.spawn(pool(mailer, { size: 1, strategy: new LeastConnections() })),
  'a node with a pool': ({ system }, mailer) =>
    system.spawn(node(pool(mailer, { size: 1, strategy: new LeastConnections() }))),
  'a balancer': ({ system, front }, mailer) => front([system.spawn(node(mailer))]),
  'a balancer by key': ({ system, front }, mailer) =>
    front([system.spawn(node(mailer)), system.spawn(node(mailer))], { strategy: new HashBalancing(), key: () => 'k' }),
  'a balancer with a remote node': async ({ remote, front }, mailer) => front([await remote(node(mailer))]),
}

for (const [name, start] of Object.entries(FRONTS)) {
  test(`a burst of tells passes ${name} whole and in order (law 26)`, async (t) => {
    const scene = await stage()
    const ref = await start(scene, scene.mailer())
    const mails = numbers(times(1_000, 100_000))

    t.is(tellAll(ref, mails), mails.length)
    await scene.runtime.advance(10_000)

    t.true(scene.handled.join() === mails.join(), `${scene.handled.length} are handled`)
  })

  test(`no tell expires behind slow ones in ${name} (law 26)`, async (t) => {
    const scene = await stage()
    const ref = await start(scene, scene.mailer(1_000))
    tellAll(ref, numbers(80))
    await scene.runtime.advance(81_000)
    t.deepEqual(scene.handled, numbers(80))
  })

  if (name.includes('remote')) continue
  test(`system.stop finishes the tells that were sent to ${name} before (law 26)`, async (t) => {
    const scene = await stage()
    const ref = await start(scene, scene.mailer(5))
    tellAll(ref, numbers(400))
    await within(scene.runtime, scene.system.stop(), 10_000)
    t.deepEqual([scene.handled, scene.deadLetters], [numbers(400), []])
  })
}

test('an ask waits behind the tells of a node, unless it would time out there', async (t) => {
  const { runtime, system, mailer } = await stage()
  const ref = system.spawn(node(mailer(1)))
  tellAll(ref, numbers(1_000))
  const count = ref.ask('count')
  await runtime.advance(100)

  const hurried = await t.throwsAsync(within(runtime, ref.ask('count', undefined, { timeoutMs: 100 })))
  t.like(hurried, { cause: { causeCode: 'NODE_FULL' } })
  t.is(await within(runtime, count), 1_000)
})

test('a balancer keeps the tells that a bounded mailbox rejects, also during its stop (law 26)', async (t) => {
  const { runtime, system, mailer, front, handled, deadLetters } = await stage()
  const ref = front([system.spawn(mailer(1), { mailbox: bounded({ capacity: 20 }) })])
  tellAll(ref, numbers(500))
  await within(runtime, system.stop(ref))
  await runtime.advance(100)
  t.deepEqual([handled, deadLetters], [numbers(500), []])
})

test('beyond their budget a node and its balancer reject tells and delay offers, and lose none (law 26)', async (t) => {
  const { runtime, system, mailer, front, handled, warnings, deadLetters } = await stage()
  const ref = front([system.spawn(node(mailer(1_000), { maxInFlight: 1 }))])
  const large = new Uint8Array(32 * 2 ** 20)
  let accepted = 0
  while (accepted < 100 && ref.tell('send', large)) {
    accepted++
    await runtime.settle()
  }
  t.is(accepted, 1 + 8 + 8)
  t.regex(warnings.join(), /rejected "send"/)

  let isQueued = false
  void ref.offer('send', 'offered').then(() => (isQueued = true))
  await runtime.advance(500)
  t.false(isQueued)
  await runtime.advance(20_000)
  t.deepEqual(
    [handled.length, handled.at(-1), deadLetters.length, ref.tell('send', 1)],
    [accepted + 1, 'offered', 0, true],
  )
})

const DROPS = {
  'a balancer without targets': ({ front }) => front([]),
  'a balancer that finds no key': ({ system, front, mailer }) => front([system.spawn(mailer())], { affinity: {} }),
  'a group with a full routee': ({ system, mailer }) =>
    system.spawn(
      group([system.spawn(mailer(1), { mailbox: bounded({ capacity: 5 }) })], { strategy: new RoundRobin() }),
    ),
  'a group with a stopped routee': ({ system, mailer }) => {
    const routee = system.spawn(mailer())
    void system.stop(routee)
    return system.spawn(group([routee], { strategy: new RoundRobin() }))
  },
  'a node without a handler': ({ system }) => system.spawn(node(actor('deaf', () => ({})))),
  'a node whose stop times out': ({ runtime, system, mailer }) => {
    const ref = system.spawn(node(mailer(300), { maxInFlight: 2 }))
    runtime.scheduler.after(1, () => void system.stop(ref))
    return ref
  },
}

for (const [name, start] of Object.entries(DROPS))
  test(`${name} logs the tells that it drops, and makes dead letters of them (law 26)`, async (t) => {
    const scene = await stage()
    const { runtime, handled, deadLetters, warnings } = scene
    t.is(tellAll(start(scene), numbers(100)), 100)
    await runtime.advance(20_000)

    t.deepEqual(
      [...handled, ...deadLetters].sort((a, b) => a - b),
      numbers(100),
    )
    t.true(deadLetters.length > 0)
    t.regex(warnings.join(), /"send"/)
  })

const ROUTERS = {
  balancer: (targets) => balancer({ strategy: new RoundRobin(), targets }),
  'balancer by key': (targets) => balancer({ strategy: new HashBalancing(), targets, key: (_, mail) => mail }),
  group: (targets) => group(targets, { strategy: new RoundRobin() }),
}

for (const [name, router] of Object.entries(ROUTERS))
  test(`a ${name} gives no tell to a node that is down, although that notice is still queued (law 26)`, async (t) => {
    const { runtime, system, mailer, start, handled, deadLetters } = await stage()
    const there = await start('there', [system.address])
    there.register(Mail, there.spawn(mailer()))
    const ref = system.spawn(router([await within(runtime, system.find(Mail)), system.spawn(mailer())]))
    await runtime.settle()
    const lost = system.findAll(Mail)[0]
    await within(runtime, there.stop())

    ref.tell('$add', lost)
    tellAll(ref, numbers(100))
    await runtime.advance(1_000)
    t.deepEqual([handled.toSorted((a, b) => a - b), deadLetters], [numbers(100), []])
  })

test('a balancer gives no tell to a target that has withdrawn, although that notice is still queued (law 26)', async (t) => {
  const { runtime, system, mailer, start, handled } = await stage()
  const there = await start('there', [system.address])
  const leaving = there.spawn(actor(Mail, () => ({ send() {} })))
  there.register(Mail, leaving)
  system.register(Mail, system.spawn(mailer()))
  const ref = system.spawn(balancer({ strategy: new RoundRobin(), follow: Mail }))
  await runtime.advance(100)
  const listed = system.findAll(Mail)
  void there.stop(leaving)
  await runtime.advance(100)

  ref.tell('$followed', listed)
  tellAll(ref, numbers(100))
  await runtime.advance(1_000)
  t.is(handled.length, 100)
})

test('a tell waits in its balancer while a singleton is full (law 26)', async (t) => {
  const runtime = manualRuntime()
  const transport = memoryNetwork().transport()
  const system = await createSystem({ name: 'here', runtime, log: false, transport, membership: true })
  const handled = []
  const service = () => actor(Mail, () => ({ send: (mail) => void handled.push(mail) }))
  const targets = [singleton(system, { name: 'mail', service, bufferMessages: 2 })]
  tellAll(system.spawn(balancer({ strategy: new RoundRobin(), targets })), numbers(5))
  await runtime.advance(5_000)
  t.deepEqual(handled, numbers(5))
})

test('a stop does not wait for the deferred reply of an overdue tell', async (t) => {
  const { runtime, system } = await stage()
  system.spawn(node(actor(Mail, (ctx) => ({ send: () => ctx.reply() })))).tell('send', 0)
  await runtime.advance(60_000)
  await t.notThrowsAsync(within(runtime, system.stop(), 100))
})

test('an overdue tell is still handled where the service has forwarded it (law 26)', async (t) => {
  const { runtime, system, mailer, handled } = await stage()
  const slow = system.spawn(mailer(1_000))
  const service = actor(Mail, (ctx) => ({ send: () => ctx.forward(slow) }))
  tellAll(system.spawn(node(service, { tellTimeoutMs: 100 })), numbers(3))
  await runtime.advance(4_000)
  t.deepEqual(handled, numbers(3))
})

test('a draining node rejects tells, so its balancer sends them elsewhere (law 26)', async (t) => {
  const { runtime, system, mailer, front, handled } = await stage()
  const [draining, other] = [system.spawn(node(mailer(100))), system.spawn(node(mailer()))]
  const ref = front([draining, other])
  draining.tell('send', 'first')
  draining.tell('$drain')
  await runtime.settle()

  t.false(draining.tell('send', 'late'))
  tellAll(ref, numbers(10))
  await runtime.advance(100)
  t.deepEqual(handled, [...numbers(10), 'first'])
})

test('a draining node that restarts with its cohort accepts tells again (law 26)', async (t) => {
  const { runtime, system, mailer, handled } = await stage()
  const supervise = oneForAll()
  // The drain outlasts the time that a restart gives to the node's tells.
  const ref = system.spawn(node(mailer(4_500)), { supervise })
  const sibling = system.spawn(
    actor('sibling', (ctx) => ({ fail: () => ctx.task(() => Promise.reject(new Error('broken'))) })),
    { supervise },
  )
  ref.tell('send', 'first')
  ref.tell('$drain')
  await runtime.settle()
  sibling.tell('fail')
  await runtime.advance(10_000)

  t.like(await within(runtime, ref.ask('$report')), { draining: false })
  t.true(ref.tell('send', 'second'))
  await runtime.advance(4_500)
  t.deepEqual(handled, ['first', 'second'])
})

test('a stopping balancer, and a node that is stopped with drain, serve the asks in their queues', async (t) => {
  const { runtime, system, mailer, front } = await stage()
  for (const [ref, options] of [
    [front([system.spawn(mailer(10))], { maxInFlight: 1 }), {}],
    [system.spawn(node(mailer(10), { maxInFlight: 1 })), { drain: true }],
  ]) {
    const answers = Promise.all(numbers(50).map((mail) => ref.ask('send', mail)))
    await t.notThrowsAsync(within(runtime, Promise.all([answers, system.stop(ref, options)])))
  }
})

/** Ways in which a handler that has done its work ends with the error of a full node. */
const ENDINGS = {
  'forwards to a full node': (ctx, full) => ctx.forward(full, 'send', 0),
  'refuses with that cause': (ctx, full) => full.ask('send', 0).catch((error) => ctx.replyError(error.cause)),
  'relays that error': (ctx, full) => full.ask('send', 0).catch((error) => ctx.replyError(relayed(error))),
  'rethrows that error': (_ctx, full) => full.ask('send', 0),
  'refuses with its own QUEUE_FULL': (ctx) => ctx.replyError(Object.assign(new Error('full'), { code: 'QUEUE_FULL' })),
}

for (const [name, end] of Object.entries(ENDINGS))
  test(`no router repeats a handler that ${name} (law 27)`, async (t) => {
    const { runtime, system, mailer, front, remote } = await stage()
    const full = system.spawn(node(mailer(1e6), { maxInFlight: 1, maxQueued: 0 }))
    full.tell('send', 0)
    let runs = 0
    const till = actor(Mail, (ctx) => ({
      pay() {
        runs++
        return end(ctx, full)
      },
    }))
    const counted = pool(till, { size: 1, strategy: new LeastConnections() })
    const owner = { clock: system.clock, random: new SeededRandom(1) }
    for (const target of [system.spawn(till), system.spawn(node(counted)), await remote(node(till))])
      for (const ref of [front([target]), balanced([target, system.spawn(till)], new RoundRobin(), owner)]) {
        runs = 0
        const { outcome } = await t.throwsAsync(within(runtime, ref.ask('pay')))
        t.deepEqual([runs, outcome], [1, 'failed'])
      }
  })

test('a retry that reaches no handler does not hide that the first attempt may have been handled (law 27)', async (t) => {
  const { runtime, system, front, remote, mailer } = await stage()
  const dying = actor(Mail, () => ({ send: () => new Promise(() => {}) }))
  const first = system.spawn(dying, { stopTimeoutMs: 10 })
  const ref = front([first, await remote(mailer())], { idempotent: 'all' })
  const answer = ref.ask('send', () => 'cannot be sent')
  await runtime.settle()
  void system.stop(first)

  t.like(await t.throwsAsync(within(runtime, answer)), { outcome: 'unknown' })
})
