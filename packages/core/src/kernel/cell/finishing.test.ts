import test from 'ava'
import { timePasses, world } from '../../testing/world.ts'
import { actor } from '../actor/actor.ts'

const PATIENT = { timeoutMs: 60_000 }
const endOf = (ask) => ask.catch((error) => `${error.outcome}, ${error.reason}`)

const DEFERRALS = {
  'a pipe': (ctx, reply, later) =>
    ctx.pipe(
      later.then(() => reply),
      'finish',
    ),
  'a task': (ctx, reply, later) => ctx.task(() => later.then(() => reply.resolve('done'))),
  'a tick': (ctx, reply) => ctx.after(100, 'finish', reply),
  'a tell': (ctx, reply, later) => later.then(() => ctx.self.tell('finish', reply)),
}

for (const [how, defer] of Object.entries(DEFERRALS)) {
  test(`a graceful stop waits for a reply that comes by ${how}, and refuses new asks (law 30)`, async (t) => {
    const { runtime, system } = await world()
    const setup = (ctx) => ({
      async work(ms) {
        await timePasses(runtime, ms)
        const reply = ctx.reply()
        void defer(ctx, reply, timePasses(runtime, 100))
        return reply
      },
      finish: (reply) => reply.resolve('done'),
    })
    const ref = system.spawn(actor('office', setup))
    const ends = [endOf(ref.ask('work', 0)), endOf(ref.ask('work', 150)), endOf(ref.ask('work', 0))]
    await runtime.advance(10)

    const stopped = system.stop(ref).then(() => runtime.clock.now())
    for (const ms of [10, 180]) {
      await runtime.advance(ms)
      ends.push(endOf(ref.ask('work', 0)))
    }
    await runtime.advance(1_000)

    t.deepEqual(await Promise.all(ends), ['done', 'done', 'not-sent, stopped', ...Array(2).fill('not-sent, stopping')])
    t.true((await stopped) <= 251)
  })
}

test('a graceful stop finishes stashed asks, and those that were forwarded to a child (law 30)', async (t) => {
  const { runtime, system } = await world()
  const printer = actor('printer', () => ({ work: (n) => timePasses(runtime, 10).then(() => n) }))
  const setup = (ctx) => {
    const child = ctx.spawn(printer)
    ctx.after(50, 'open')
    return {
      work: () => ctx.stash(),
      open() {
        ctx.become({ work: () => ctx.forward(child) })
        ctx.unstash()
      },
    }
  }
  const ref = system.spawn(actor('office', setup))
  const ends = Promise.all([1, 2, 3].map((n) => endOf(ref.ask('work', n))))
  await runtime.advance(10)

  void system.stop(ref)
  await runtime.advance(1_000)

  t.deepEqual(await ends, [1, 2, 3])
})

test('the stop of a system lets each actor handle its queued tells, before it aborts their signal (law 30)', async (t) => {
  const { runtime, system } = await world()
  const sent = []
  const mailer = system.spawn(actor('mailer', (ctx) => ({ send: (n) => ctx.sleep(10).then(() => sent.push(n)) })))
  const shop = system.spawn(actor('shop', (ctx) => ({ sell: (n) => ctx.sleep(5).then(() => mailer.tell('send', n)) })))
  for (let n = 0; n < 20; n++) shop.tell('sell', n)
  await runtime.advance(1)

  void system.stop()
  await runtime.advance(300)

  t.is(sent.length, 20)
  t.true(system.stopped)
})

test('tells that do not fit into the stop timeout are logged dead letters, and cost no cleanup (law 30)', async (t) => {
  const { runtime, system, events, lines } = await world()
  const log = []
  const setup = (ctx) => {
    ctx.onStop(() => ctx.log.info('closed'))
    return { send: () => timePasses(runtime, 900).then(() => log.push('sent')) }
  }
  const mailer = system.spawn(actor('mailer', setup))
  for (let n = 0; n < 20; n++) mailer.tell('send')

  void system.stop()
  await runtime.advance(5_000)

  t.deepEqual([log.length, events.filter(({ type }) => type === 'dead-letter').length], [5, 15])
  t.regex(lines.join(), /warn has not handled its queue.*info closed/)
})

test('the stop of a system lets a request use an actor that was spawned later (law 30)', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    sell() {
      const reply = ctx.reply()
      void timePasses(runtime, 100).then(() => ledger.ask('book').then(reply.resolve, reply.reject))
      return reply
    },
  })
  const office = system.spawn(actor('office', setup))
  const ledger = system.spawn(actor('ledger', () => ({ book: () => 'booked' })))
  const end = endOf(office.ask('sell'))
  await runtime.advance(10)

  void system.stop()
  await runtime.advance(91)

  t.is(await end, 'booked')
  t.true(system.stopped)
})

test('the stop of a system waits for the pipe that opens a stash of tells (law 30)', async (t) => {
  const { runtime, system } = await world()
  const written = []
  const setup = (ctx) => {
    ctx.pipe(timePasses(runtime, 100), 'connected')
    return {
      write: () => ctx.stash(),
      connected() {
        ctx.become({ write: (line) => void written.push(line) })
        ctx.unstash()
      },
    }
  }
  const ref = system.spawn(actor('log', setup))
  for (const line of ['a', 'b']) ref.tell('write', line)
  await runtime.advance(10)

  void system.stop()
  await runtime.advance(200)

  t.deepEqual(written, ['a', 'b'])
  t.true(system.stopped)
})

test('the actors of a system share one time for replies that never come (law 30)', async (t) => {
  const { runtime, system } = await world()
  const feed = actor('feed', (ctx) => ({ poll: () => ctx.reply() }))
  for (let n = 0; n < 5; n++) void endOf(system.spawn(feed).ask('poll', undefined, PATIENT))
  await runtime.settle()

  void system.stop()
  await runtime.advance(6_001)

  t.true(system.stopped)
})

test('a cleanup can give the deferred replies before their callers time out (law 30)', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => {
    const batch = []
    ctx.onStop(() => timePasses(runtime, 10).then(() => batch.map((reply) => reply.resolve('saved'))))
    return { save: () => batch[batch.push(ctx.reply()) - 1] }
  }
  const ref = system.spawn(actor('writer', setup))
  const ends = Promise.all([endOf(ref.ask('save')), endOf(ref.ask('save'))])
  await runtime.advance(1)

  void system.stop()
  await runtime.advance(5_000)

  t.deepEqual(await ends, ['saved', 'saved'])
})

test('a deferred reply whose caller gives up does not end the wait for a stashed ask (law 30)', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => {
    ctx.onStop(() => {})
    ctx.after(500, 'open')
    return {
      poll: () => ctx.reply(),
      work: () => ctx.stash(),
      open() {
        ctx.become({ work: () => 'done' })
        ctx.unstash()
      },
    }
  }
  const ref = system.spawn(actor('office', setup))
  void endOf(ref.ask('poll', undefined, { timeoutMs: 5 }))
  const end = endOf(ref.ask('work'))
  await runtime.advance(10)

  void system.stop(ref)
  await runtime.advance(1_000)

  t.is(await end, 'done')
})

test('a request that a stop waits for can spawn a child (law 30)', async (t) => {
  const { runtime, system } = await world()
  const job = actor('job', () => ({ run: () => 'done' }))
  const setup = (ctx) => ({ work: () => timePasses(runtime, 10).then(() => ctx.ask(ctx.spawn(job), 'run')) })
  const ref = system.spawn(actor('office', setup))
  const end = endOf(ref.ask('work'))
  await runtime.advance(1)

  void system.stop(ref)
  await runtime.advance(100)

  t.is(await end, 'done')
})

test('an actor that stops itself finishes its pipes, and handles no further tell (law 30)', async (t) => {
  const { runtime, system } = await world()
  const bids = []
  const setup = (ctx) => ({
    close() {
      const reply = ctx.reply()
      ctx.pipe(
        timePasses(runtime, 100).then(() => reply),
        'saved',
      )
      ctx.stop()
      return reply
    },
    saved: (reply) => reply.resolve('closed'),
    bid: (cents) => bids.push(cents),
  })
  const ref = system.spawn(actor('auction', setup))
  const end = endOf(ref.ask('close'))
  ref.tell('bid', 1)
  await runtime.advance(10)
  ref.tell('bid', 2)
  await runtime.advance(1_000)

  t.is(await end, 'closed')
  t.deepEqual(bids, [])
})

test('a reply that never comes delays a stop by its timeout, and costs no actor its cleanup (law 30)', async (t) => {
  const { runtime, system, events } = await world()
  const saved = []
  const saving = (ctx) => {
    ctx.onStop(() => timePasses(runtime, 1_000).then(() => void saved.push(runtime.clock.now())))
    return { poll: () => ctx.reply() }
  }
  const parent = system.spawn(actor('parent', (ctx) => ({ spawn: () => ctx.spawn(actor('feed', saving)) })))
  const feeds = [await parent.ask('spawn'), await parent.ask('spawn')]
  const ends = Promise.all(feeds.map((feed) => endOf(feed.ask('poll', undefined, PATIENT))))
  await runtime.settle()

  void system.stop(parent)
  await runtime.advance(20_000)

  t.deepEqual(await ends, ['unknown, stopped', 'unknown, stopped'])
  t.deepEqual(saved, [6_000, 7_000])
  t.deepEqual(events, [])
})

test('a stop does not wait for a reply whose caller has given up, or whose work it has aborted (law 30)', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    poll: () => ctx.reply(),
    nap() {
      ctx.pipe(ctx.sleep(3_000), 'woken')
      return ctx.reply()
    },
  })
  const ref = system.spawn(actor('feed', setup))
  const ends = Promise.all([endOf(ref.ask('poll', undefined, { timeoutMs: 100 })), endOf(ref.ask('nap'))])
  await runtime.settle()

  const stopped = system.stop(ref).then(() => runtime.clock.now())
  await runtime.advance(1_000)

  t.deepEqual(await ends, ['unknown, timeout', 'unknown, stopped'])
  t.true((await stopped) <= 150)
})

test('a failed pipe fails its reply during a stop too (law 30)', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    sell() {
      ctx.pipe(
        timePasses(runtime, 100).then(() => Promise.reject(new Error('declined'))),
        'charged',
      )
      return ctx.reply()
    },
  })
  const ref = system.spawn(actor('office', setup))
  const end = endOf(ref.ask('sell'))
  await runtime.settle()

  void system.stop(ref)
  await runtime.advance(101)

  t.is(await end, 'failed, handler')
})

test('a cleanup runs if a setup registers it after the stop timeout, or if an earlier one hangs (law 9)', async (t) => {
  const { runtime, system, lines } = await world()
  const closed = []
  const setup = async (ctx) => {
    ctx.onStop(() => void closed.push('file'))
    ctx.onStop(() => new Promise(() => {}))
    await timePasses(runtime, 8_000)
    ctx.onStop(() => void closed.push('connection'))
    ctx.onStop(() => Promise.reject(new Error('already closed')))
    return {}
  }
  const ref = system.spawn(actor('session', setup))
  await runtime.settle()

  void system.stop(ref)
  await runtime.advance(10_000)

  t.deepEqual(closed, ['file', 'connection'])
  t.true(lines.includes('error a cleanup failed: already closed'))
})
