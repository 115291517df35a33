import test from 'ava'
import { isPage, nodeTest, timePasses, world } from '../../testing/world.ts'
import { actor } from '../actor/actor.ts'
import { bounded } from '../mailbox/bounded.ts'

const endOf = (ask) => ask.catch((error) => `${error.outcome}: ${error.cause?.causeCode ?? error.cause?.message}`)

/** The first request waits longer than the second, so each ends while the other is pending. */
async function twoAtOnce(end, others = () => ({})) {
  const { runtime, system, lines } = await world()
  const setup = (ctx) => ({
    ...others(ctx),
    async get({ name, ms }) {
      await timePasses(runtime, ms)
      return end(ctx, name, runtime)
    },
  })
  const ref = system.spawn(actor('desk', setup, { interleave: ['get'] }))
  const ends = Promise.all([endOf(ref.ask('get', { name: 'a', ms: 20 })), endOf(ref.ask('get', { name: 'b', ms: 10 }))])
  await runtime.advance(100)
  return { ends: await ends, lines }
}

test('a reply that is deferred after an await answers the request of its own handler (law 29)', async (t) => {
  const { ends } = await twoAtOnce((ctx, name, runtime) => {
    const reply = ctx.reply()
    void timePasses(runtime, 30).then(() => reply.resolve(name))
    return reply
  })
  t.deepEqual(ends, ['a', 'b'])
})

test('a reply that is given before its handler returns it arrives (law 29)', async (t) => {
  const { ends } = await twoAtOnce(async (ctx, name, runtime) => {
    const reply = ctx.reply()
    reply.resolve(name)
    reply.resolve('second')
    await timePasses(runtime, 30)
    return reply
  })
  t.deepEqual(ends, ['a', 'b'])
})

test('replyError after an await refuses the request of its own handler, also through a finally that waits (law 29)', async (t) => {
  const { ends } = await twoAtOnce(async (ctx, name, runtime) => {
    if (name === 'a') return name
    try {
      return ctx.replyError(new Error('revoked'))
    } finally {
      await timePasses(runtime, 30)
    }
  })
  t.deepEqual(ends, ['a', 'failed: revoked'])
})

test('forward after an await passes on the message of its own handler (law 29)', async (t) => {
  const echo = actor('echo', () => ({ get: ({ name }) => `echo ${name}` }))
  const { ends } = await twoAtOnce((ctx) => ctx.forward(ctx.spawn(echo)))
  t.deepEqual(ends, ['echo a', 'echo b'])
})

test('stash after an await keeps the message of its own handler (law 29)', async (t) => {
  const seen = new Set()
  const { ends } = await twoAtOnce(
    (ctx, name) => {
      if (seen.has(name) || name === 'a') return name
      seen.add(name)
      ctx.after(30, 'release')
      return ctx.stash()
    },
    (ctx) => ({ release: () => ctx.unstash() }),
  )
  t.deepEqual(ends, ['a', 'b'])
})

test('a message that is stashed after an await is not left behind by an unstash before its handler ends', async (t) => {
  const seen = new Set()
  const { ends } = await twoAtOnce((ctx, name) => {
    if (seen.has(name)) return name
    seen.add(name)
    const stashed = ctx.stash()
    ctx.unstash()
    return stashed
  })
  t.deepEqual(ends, ['a', 'b'])
})

test('a refusal that no handler returns lets no request pass that it may have been meant for (law 29)', async (t) => {
  const { ends, lines } = await twoAtOnce((ctx, name) => {
    if (name === 'b') ctx.replyError(new Error('revoked'))
    return 'allowed'
  })
  t.deepEqual(ends, ['failed: NO_MESSAGE', 'failed: NO_MESSAGE'])
  t.regex(lines.join(), /error .*ctx\.replyError .*return its result/)
})

test('the refusal or the deferred reply of another request is no answer (law 29)', async (t) => {
  for (const call of [(ctx) => ctx.replyError(new Error('revoked')), (ctx) => ctx.reply()]) {
    let shared = null
    const { ends } = await twoAtOnce((ctx) => {
      shared ??= call(ctx)
      shared.reject?.(new Error('revoked'))
      return shared
    })
    t.deepEqual(ends, ['failed: NO_MESSAGE', 'failed: revoked'])
  }
})

test('work that outlives its handler cannot answer the next request (law 29)', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    statement({ user, ms }) {
      const work = timePasses(runtime, ms).then(() => {
        const reply = ctx.reply()
        reply.resolve(`statement of ${user}`)
        return reply
      })
      return Promise.race([work, timePasses(runtime, 20).then(() => 'too slow')])
    },
  })
  const ref = system.spawn(actor('bank', setup))
  const ends = [endOf(ref.ask('statement', { user: 'a', ms: 25 })), endOf(ref.ask('statement', { user: 'b', ms: 10 }))]
  await runtime.advance(100)
  t.deepEqual(await Promise.all(ends), ['too slow', 'statement of b'])
})

nodeTest('a callback of an earlier request costs the only pending handler nothing (law 29)', async (t) => {
  const echo = actor('echo', () => ({ get: () => 'echo' }))
  const calls = [(ctx) => ctx.forward(ctx.spawn(echo)), (ctx) => ctx.stash(), (ctx) => ctx.replyError(new Error('no'))]
  for (const [call, result] of calls.flatMap((call) => ['own', undefined].map((result) => [call, result]))) {
    const { runtime, system, lines } = await world()
    const setup = (ctx) => ({
      leave: () => void timePasses(runtime, 10).then(() => call(ctx)),
      async get() {
        await timePasses(runtime, 20)
        return result
      },
    })
    const ref = system.spawn(actor('desk', setup))
    ref.tell('leave')
    const end = endOf(ref.ask('get'))
    await runtime.advance(100)
    t.is(await end, result)
    t.regex(lines.join(), /error .*return its result/)
  }
})

test('a forward or a stash in a callback of an earlier request never takes that of a handler with a result (law 29)', async (t) => {
  const echo = actor('echo', () => ({ get: () => 'echo' }))
  for (const call of [(ctx) => ctx.forward(ctx.spawn(echo)), (ctx) => ctx.stash()]) {
    const { runtime, system } = await world()
    const setup = (ctx) => ({
      leave: () => void timePasses(runtime, 10).then(() => call(ctx)),
      get: async () => timePasses(runtime, 20).then(() => 'own'),
    })
    const ref = system.spawn(actor('desk', setup))
    ref.tell('leave')
    const end = endOf(ref.ask('get'))
    await runtime.advance(100)
    t.is(await end, isPage() ? 'failed: NO_MESSAGE' : 'own')
  }
})

test('a callback of an earlier request never answers for the first call of a handler that is not async (law 29)', async (t) => {
  const echo = actor('echo', () => ({ get: () => 'echo' }))
  const calls = [
    (ctx) => ctx.forward(ctx.spawn(echo)),
    (ctx) => ctx.stash(),
    (ctx) => ctx.replyError(new Error('no')),
    (ctx) => ctx.reply().resolve('foreign'),
  ]
  for (const [call, result] of calls.flatMap((call) => ['own', undefined].map((result) => [call, result]))) {
    const { runtime, system } = await world()
    const setup = (ctx) => ({
      leave: () => void timePasses(runtime, 10).then(() => call(ctx)),
      get: () => timePasses(runtime, 20).then(() => result),
    })
    const ref = system.spawn(actor('desk', setup))
    ref.tell('leave')
    const end = endOf(ref.ask('get', undefined, { timeoutMs: 50 }))
    await runtime.advance(100)
    t.true([result, 'failed: NO_MESSAGE'].includes(await end), `${call}: ${await end}`)
  }
})

test('the callback of a shared connection refuses the request that waits for it, also without returning that', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => {
    const callbacks = []
    void timePasses(runtime, 10).then(() => callbacks.shift()())
    return {
      async check() {
        const { promise, resolve } = Promise.withResolvers()
        callbacks.push(() => resolve(void ctx.replyError(new Error('revoked'))))
        await promise
        return 'allowed'
      },
    }
  }
  const end = endOf(system.spawn(actor('gate', setup)).ask('check'))
  await runtime.advance(100)
  t.is(await end, 'failed: NO_MESSAGE')
})

nodeTest('an abort reaches a ctx.ask after an await, also with interleave and beside a task (law 13)', async (t) => {
  const { runtime, system } = await world()
  const printed = []
  const press = system.spawn(actor('press', (ctx) => ({ rest: () => ctx.sleep(100), print: (n) => printed.push(n) })))
  const setup = (ctx) => {
    ctx.task(() => timePasses(runtime, 1_000))
    return { order: (n) => timePasses(runtime, 5).then(() => ctx.ask(press, 'print', n)) }
  }
  const ref = system.spawn(actor('station', setup, { interleave: ['order'] }))
  const caller = new AbortController()
  press.tell('rest')
  for (const n of [1, 2, 3, 4]) void endOf(ref.ask('order', n, n % 2 === 1 ? { signal: caller.signal } : {}))
  await runtime.advance(10)

  caller.abort()
  await runtime.advance(200)

  t.deepEqual(printed, [2, 4])
})

test('the only pending handler need not return its forward on a node, and fails in a page', async (t) => {
  const { runtime, system } = await world()
  const echo = system.spawn(actor('echo', () => ({ say: (text) => text })))
  const setup = (ctx) => ({
    async say() {
      await null
      ctx.forward(echo)
    },
  })
  const end = endOf(system.spawn(actor('front', setup)).ask('say', 'hello'))
  await runtime.settle()
  t.is(await end, isPage() ? 'failed: NO_MESSAGE' : 'hello')
})

nodeTest('the only pending handler need not return its refusal, if it has no result', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    async check(key) {
      await null
      if (key === 'old') ctx.replyError(new Error('revoked'))
    },
  })
  const ref = system.spawn(actor('gate', setup))
  const ends = Promise.all(['old', 'new'].map((key) => endOf(ref.ask('check', key))))
  await runtime.settle()
  t.deepEqual(await ends, ['failed: revoked', undefined])
})

test('a handler that defers its reply after an await, and returns nothing, does not acknowledge its request', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    async save() {
      await null
      const reply = ctx.reply()
      void timePasses(runtime, 10).then(() => reply.reject(new Error('the disk is full')))
    },
  })
  const end = endOf(system.spawn(actor('store', setup)).ask('save'))
  await runtime.advance(100)
  t.is(await end, 'failed: NO_MESSAGE')
})

test('a reply that no handler returns acknowledges no request beside interleaved handlers (law 29)', async (t) => {
  for (const forgetful of ['a', 'b']) {
    const { ends } = await twoAtOnce(async (ctx, name, runtime) => {
      if (name === forgetful) ctx.reply()
      await timePasses(runtime, 20)
      return name === forgetful ? undefined : name
    })
    t.deepEqual(ends, forgetful === 'a' ? ['failed: NO_MESSAGE', 'b'] : ['a', 'failed: NO_MESSAGE'])
  }
})

test('a handler without a result is acknowledged once another handler has returned its reply (law 29)', async (t) => {
  const { ends } = await twoAtOnce(async (ctx, name, runtime) => {
    if (name === 'a') return
    const reply = ctx.reply()
    await timePasses(runtime, 30)
    reply.resolve(name)
    return reply
  })
  t.deepEqual(ends, [undefined, 'b'])
})

nodeTest('a forward after an await keeps its order with the further messages of its handler (law 1)', async (t) => {
  const { runtime, system } = await world()
  const log = []
  const ledger = system.spawn(actor('ledger', () => ({ unhandled: (name) => void log.push(name) })))
  const setup = (ctx) => ({
    async add() {
      await null
      const forwarded = ctx.forward(ledger)
      ledger.tell('commit')
      return forwarded
    },
  })
  system.spawn(actor('desk', setup)).tell('add')
  await runtime.settle()
  t.deepEqual(log, ['add', 'commit'])
})

test('a reply that its handler never returns costs no other request its value (law 29)', async (t) => {
  const { ends } = await twoAtOnce((ctx, name) => {
    if (name === 'a') return name
    ctx.reply()
    throw Object.assign(new Error('broken'), { code: 'BROKEN' })
  })
  t.deepEqual(ends, ['a', 'failed: BROKEN'])
})

test('the task of one request does not inherit the abort of another (law 29)', async (t) => {
  const { runtime, system } = await world()
  const bank = system.spawn(actor('bank', () => ({ charge: () => timePasses(runtime, 50).then(() => 'charged') })))
  const setup = (ctx) => ({
    sell() {
      const reply = ctx.reply()
      ctx.task(() => timePasses(runtime, 10).then(async () => reply.resolve(await ctx.ask(bank, 'charge'))))
      return reply
    },
    browse: () => timePasses(runtime, 100),
  })
  const ref = system.spawn(actor('office', setup))
  const visitor = new AbortController()
  const sold = endOf(ref.ask('sell'))
  void endOf(ref.ask('browse', undefined, { signal: visitor.signal }))
  await runtime.advance(20)

  visitor.abort()
  await runtime.advance(200)

  t.is(await sold, 'charged')
})

test('a pipe that rejects before its handler has returned the reply fails that reply', async (t) => {
  const { runtime, system } = await world()
  const setup = (ctx) => ({
    async sell() {
      await null
      const reply = ctx.reply()
      ctx.pipe(Promise.reject(new Error('declined')), 'charged')
      return reply
    },
  })
  const end = endOf(system.spawn(actor('office', setup)).ask('sell'))
  await runtime.settle()
  t.regex(await end, /^failed: .*declined$/)
})

test('an ask that a handler has forwarded to a full or stopped actor ends as unknown (law 27)', async (t) => {
  const { runtime, system } = await world()
  const printer = actor('printer', () => ({ print: () => timePasses(runtime, 10) }))
  const [full, stopped] = [system.spawn(printer, { mailbox: bounded({ capacity: 1 }) }), system.spawn(printer)]
  const till = system.spawn(actor('till', (ctx) => ({ pay: (to) => ctx.forward(to, 'print') })))
  await system.stop(stopped)
  full.tell('print')
  await runtime.settle()
  full.tell('print')

  t.like(await till.ask('pay', full).catch((error) => error), { outcome: 'unknown', reason: 'mailbox-full' })
  t.like(await till.ask('pay', stopped).catch((error) => error), { outcome: 'unknown', reason: 'stopped' })
})

test('an abort reaches the asks of each actor that a request passes (law 13)', async (t) => {
  const { runtime, system } = await world()
  const printed = []
  const press = system.spawn(actor('press', (ctx) => ({ rest: () => ctx.sleep(100), print: (n) => printed.push(n) })))
  const station = (n, next) =>
    system.spawn(
      actor('station', (ctx) => ({
        order() {
          const printing = ctx.ask(press, 'print', n).catch(() => {})
          return next === null ? printing : ctx.forward(next)
        },
      })),
    )
  const first = station(1, station(2, station(3, null)))
  const caller = new AbortController()
  press.tell('rest')
  const end = first.ask('order', undefined, { signal: caller.signal }).catch((error) => error.reason)
  await runtime.advance(10)

  caller.abort()
  await runtime.advance(200)

  t.is(await end, 'aborted')
  t.deepEqual(printed, [])
})
