import { getEventListeners } from 'node:events'
import { runInNewContext } from 'node:vm'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { ActorFailedError, ReplyError } from '../../host/errors.ts'
import type { SystemEvent } from '../../system/events.ts'
import { isPage, refusal, timePasses, watchEnds, world } from '../../testing/world.ts'
import { alwaysResume, oneForOne, stopOnFailure } from '../supervision/strategies.ts'
import { actor } from './actor.ts'
import type { Context } from './context.ts'
import { protocol } from './protocol.ts'
import type { Ref } from './ref.ts'

// Whose failure it is

interface Store {
  get: (key: string) => Promise<string>
}
const Store = protocol<Store>('store')

const silent = actor(Store, (ctx) => ({ get: () => ctx.reply<string>() }))

type Work = (ctx: Context<Messages>, store: Ref<Store>) => unknown

interface Messages {
  work: (work: Work) => unknown
  count: () => number
  got: (value: unknown) => void
  lost: (error: Error) => never
}

/** A service that does for its asker what the test says, and has a state to lose. */
const service = actor('service', (ctx: Context<Messages>, store: Ref<Store>) => {
  let count = 0
  return {
    work: (work: Work) => {
      count++
      return work(ctx, store)
    },
    count: () => count,
    got: () => {},
    lost: (error: Error) => {
      throw error
    },
  }
})

async function stage() {
  const { runtime, system, events } = await world()
  const ref = system.spawn(service, { args: system.spawn(silent), supervise: oneForOne() })
  const failures = (): number => events.filter(({ type }) => type === 'actor-failed').length
  return { runtime, system, ref, failures }
}

const ways: Record<string, Work> = {
  'returned from a handler': (_, store) => store.ask('get', 'a'),
  'awaited by a handler': async (_, store) => `found ${await store.ask('get', 'a')}`,
  'made by ctx.ask': (ctx, store) => ctx.ask(store, 'get', 'a'),
  'made by ctx.ask after an await': async (ctx, store) => {
    await null
    return ctx.ask(store, 'get', 'a')
  },
  'made after an await, with a time of its own': async (_, store) => {
    await null
    return store.ask('get', 'a', { timeoutMs: 150 })
  },
  'given to ctx.pipe': (ctx, store) => {
    ctx.pipe(store.ask('get', 'a'), 'got')
    return ctx.reply()
  },
  'given to ctx.pipe, whose error a message throws': (ctx, store) => {
    ctx.pipe(store.ask('get', 'a'), 'got', 'lost')
    return ctx.reply()
  },
  'made in ctx.task': (ctx, store) => {
    ctx.task(() => store.ask('get', 'a'))
    return ctx.reply()
  },
  'wrapped as a cause': (_, store) =>
    store.ask('get', 'a').catch((cause) => {
      throw new Error('no price', { cause: new Error('no database', { cause }) })
    }),
  'among others in Promise.any': (_, store) => Promise.any([store.ask('get', 'a'), store.ask('get', 'b')]),
}

for (const [way, work] of Object.entries(ways)) {
  test(`an ask ${way} that ends with its asker's time is no failure of the actor`, async (t) => {
    const { runtime, ref, failures } = await stage()
    const asked = refusal(t, ref.ask('work', work, { timeoutMs: 100 }))
    await runtime.advance(1_000)

    t.like(await asked, { outcome: 'unknown', reason: 'timeout' })
    const count = ref.ask('count')
    await runtime.advance(1_000)
    t.is(await count, 1)
    t.is(failures(), 0)
  })
}

test('an ask that outlives an asker who has aborted is no failure of the actor', async (t) => {
  const { runtime, ref, failures } = await stage()
  const abort = new AbortController()
  const { signal } = abort
  const work: Work = (_, store) => store.ask('get', 'a', { signal })
  const asked = refusal(t, ref.ask('work', work, { signal }))
  await runtime.advance(10)
  abort.abort()
  await runtime.advance(10_000)

  t.is((await asked).reason, 'aborted')
  t.is(failures(), 0)
})

for (const [way, work] of Object.entries(ways)) {
  if (way.includes('time of its own')) continue
  test(`an ask ${way} ends when the asker of its actor aborts, and the actor takes the next message`, async (t) => {
    const { runtime, system, ref, failures } = await stage()
    const front = system.spawn(service, { args: ref as never })
    const abort = new AbortController()
    const hop: Work = (_, next) => (next as unknown as typeof ref).ask('work', work)
    const aborted = refusal(t, front.ask('work', hop, { signal: abort.signal }))
    await runtime.advance(10)
    const counts = Promise.all([front.ask('count'), ref.ask('count')])
    abort.abort()
    await runtime.advance(10)

    t.is((await aborted).reason, 'aborted')
    t.deepEqual(await counts, [1, 1])
    t.is(failures(), 0)
  })
}

/** As `fetch` fails when its signal ends it. */
const ended = (name: string): DOMException => new DOMException('The operation was aborted', name)

for (const [way, earlyMs, wrap] of [
  ['', 0, (error: Error) => error],
  [' a moment early', 2, (error: Error) => error],
  [' as a cause', 0, (cause: Error) => new TypeError('fetch failed', { cause })],
  [' from all of several', 0, (error: Error) => new AggregateError([error, error])],
] as const)
  test(`a time-out that a handler gets${way} when its asker's time is over is no failure of the actor`, async (t) => {
    const { runtime, ref, failures } = await stage()
    const work: Work = async (ctx) => {
      await ctx.sleep(Math.floor(ctx.remainingMs!) - earlyMs)
      throw wrap(ended('TimeoutError'))
    }
    const asked = refusal(t, ref.ask('work', work, { timeoutMs: 100 }))
    await runtime.advance(1_000)
    t.like(await asked, { outcome: 'unknown', reason: 'timeout' })
    const count = ref.ask('count')
    await runtime.advance(10)
    t.is(await count, 1)
    t.is(failures(), 0)
  })

test('work that a handler aborts for an asker who has aborted is no failure of the actor', async (t) => {
  const { runtime, ref, failures } = await stage()
  const abort = new AbortController()
  const { signal } = abort
  const work: Work = () =>
    new Promise((_, reject) => signal.addEventListener('abort', () => reject(ended('AbortError'))))
  const asked = refusal(t, ref.ask('work', work, { signal }))
  await runtime.advance(10)
  abort.abort()
  await runtime.advance(10)
  t.is((await asked).reason, 'aborted')
  t.is(failures(), 0)
})

for (const [whose, told] of [
  ['while its asker waits', false],
  ['when nobody waits for it', true],
] as const)
  test(`a time-out that a handler gets ${whose} is a failure of the actor`, async (t) => {
    const { runtime, ref, failures } = await stage()
    const work: Work = async (ctx) => {
      await ctx.sleep(50)
      throw ended('TimeoutError')
    }
    const asked = told ? null : refusal(t, ref.ask('work', work, { timeoutMs: 100 }))
    if (told) ref.tell('work', work)
    await runtime.advance(1_000)
    if (asked !== null)
      t.like(await asked, { outcome: 'failed', reason: 'handler', cause: { causeName: 'TimeoutError' } })
    t.is(failures(), 1)
  })

test('an ask that ends by a shorter time-out or a signal of the actor itself is its failure', async (t) => {
  const { runtime, ref, failures } = await stage()
  const late = refusal(
    t,
    ref.ask('work', (_, store) => store.ask('get', 'a', { timeoutMs: 50 }), { timeoutMs: 1_000 }),
  )
  await runtime.advance(500)
  t.like(await late, { outcome: 'unknown', reason: 'timeout', cause: { causeCode: 'ASK_UNKNOWN' } })
  t.is(failures(), 1)

  const own: Work = (_, store) => store.ask('get', 'a', { signal: AbortSignal.abort() })
  const aborted = refusal(t, ref.ask('work', own))
  await runtime.advance(500)
  t.like(await aborted, { outcome: 'failed', reason: 'handler', cause: { causeCode: 'ASK_NOT_SENT' } })
  t.is(failures(), 2)
})

const hurried = { timeoutMs: 50 }
const failing: Record<string, { work: Work; outcome: string; causeName?: string }> = {
  'returns the ask': { work: (_, store) => store.ask('get', 'a', hurried), outcome: 'unknown, timeout' },
  'awaits the ask': {
    work: async (_, store) => `${await store.ask('get', 'a', hurried)}`,
    outcome: 'unknown, timeout',
  },
  'throws an error with the ask as its cause': {
    work: (_, store) =>
      store.ask('get', 'a', hurried).catch((cause) => {
        throw new RangeError('not paid', { cause })
      }),
    outcome: 'unknown, timeout',
    causeName: 'RangeError',
  },
  'returns the first answer of several asks': {
    work: (_, store) => Promise.any([store.ask('get', 'a', hurried), store.ask('get', 'b', hurried)]),
    outcome: 'unknown, timeout',
    causeName: 'AggregateError',
  },
  'answers with the error of the ask': {
    work: (ctx, store) => {
      const reply = ctx.reply<string>()
      store.ask('get', 'a', hurried).catch(reply.reject)
      return reply
    },
    outcome: 'unknown, timeout',
  },
  'answers with an error of its own': {
    work: (ctx, store) => {
      const reply = ctx.reply<string>()
      store.ask('get', 'a', hurried).catch((cause) => reply.reject(new RangeError('not paid', { cause })))
      return reply
    },
    outcome: 'failed, refused',
    causeName: 'RangeError',
  },
  'asks for what the other has no handler for': {
    work: (_, store) => store.ask('none' as 'get', 'a'),
    outcome: 'failed, handler',
  },
}
for (const [does, { work, outcome, causeName = 'AskError' }] of Object.entries(failing)) {
  test(`the outcome is "${outcome}" when the asked actor ${does}`, async (t) => {
    const { runtime, ref } = await stage()
    const asked = refusal(t, ref.ask('work', work))
    await runtime.advance(1_000)
    const { outcome: was, reason, cause } = await asked
    t.is(`${was}, ${reason}`, outcome)
    t.like(cause, { causeName })
  })
}

test('an actor that is stopped or restarted does not fail when its handler awaits with ctx.signal', async (t) => {
  const { runtime, system, ref, failures } = await stage()
  const work: Work = (ctx, store) => store.ask('get', 'a', { signal: ctx.signal })
  const ends = Promise.all([refusal(t, ref.ask('work', work)), refusal(t, ref.ask('count'))])
  await runtime.advance(10)
  const stopped = system.stop(ref)
  await runtime.advance(10)

  t.deepEqual(
    (await ends).map(({ outcome, reason }) => `${outcome}, ${reason}`),
    ['unknown, stopped', 'not-sent, stopped'],
  )
  await stopped
  t.is(failures(), 0)
})

test("over three hops the end of the first asker's time fails nobody", async (t) => {
  const { runtime, system, events } = await world()
  const relay = actor(Store, (_, to: Ref<Store>) => ({ get: (key) => to.ask('get', key) }))
  const third = system.spawn(relay, { args: system.spawn(silent) })
  const first = system.spawn(relay, { args: system.spawn(relay, { args: third }) })
  const asked = refusal(t, first.ask('get', 'a', { timeoutMs: 100 }))
  await runtime.advance(1_000)

  t.is((await asked).reason, 'timeout')
  t.false(events.some(({ type }) => type === 'actor-failed'))
})

// Thrown values

/** Reads well `reads` times, then throws. */
function closing(key: string, reads: number): Error {
  let left = reads
  return Object.defineProperty(new Error('closed'), key, {
    get: () => {
      if (left-- > 0) return 'open'
      throw new Error('closed')
    },
  })
}

const thrown: Record<string, () => unknown> = {
  null: () => null,
  'a symbol': () => Symbol('thrown'),
  'a frozen error': () => Object.freeze(new Error('frozen')),
  'an object without a prototype': () => Object.create(null),
  'an error that is its own cause': () => {
    const error = new Error('circle')
    error.cause = new AggregateError([error], 'circle', { cause: error })
    return error
  },
  'an error whose message is a symbol': () => Object.assign(new Error('none'), { message: Symbol('message') }),
  'a revoked proxy': () => {
    const { proxy, revoke } = Proxy.revocable(new Error('revoked'), {})
    revoke()
    return proxy
  },
  'a proxy that is revoked later': () => {
    const { proxy, revoke } = Proxy.revocable(new Error('revoked'), {})
    queueMicrotask(revoke)
    return proxy
  },
}
for (const key of ['message', 'name', 'code', 'cause', 'retryable', 'stack'])
  for (const reads of [0, 1, 2, 3])
    thrown[`an error whose ${key} can be read ${reads} times`] = () => closing(key, reads)

test('an asker is told of anything a handler throws, rejects or answers with, and the actor goes on', async (t) => {
  const { runtime, system } = await world({ log: false })
  const fragile = actor('fragile', (ctx) => ({
    throw: (what: string) => {
      throw thrown[what]!()
    },
    reject: async (what: string) => {
      await null
      throw thrown[what]!()
    },
    refuse: (what: string) => ctx.replyError(thrown[what]!()),
    defer: (what: string) => {
      const answer = ctx.reply<void>()
      answer.reject(thrown[what]!())
      return answer
    },
  }))
  const ref = system.spawn(fragile, { supervise: { ...oneForOne(), supervise: () => ({ decide: () => RESUME }) } })
  for (const what of Object.keys(thrown)) {
    for (const way of ['throw', 'reject', 'refuse', 'defer'] as const) {
      const asked = refusal(t, ref.ask(way, what))
      await runtime.advance(1)
      t.is((await asked).outcome, 'failed', `${way} ${what}`)
    }
  }
})

const RESUME = { directive: 'resume', delayMs: 0, limitReached: false } as const

test('the name, message and code of an error of another realm reach the asker', async (t) => {
  const { runtime, system } = await world({ log: false })
  const foreign = (): Error =>
    runInNewContext(`Object.assign(new RangeError('no such file'), { code: 'ENOENT' })`) as Error
  t.false(foreign() instanceof Error)
  const reader = actor('reader', (ctx) => ({
    throw: () => {
      throw foreign()
    },
    refuse: () => ctx.replyError(foreign()),
  }))
  const ref = system.spawn(reader, { supervise: alwaysResume })
  for (const way of ['throw', 'refuse'] as const) {
    const asked = refusal(t, ref.ask(way))
    await runtime.advance(1)
    const { cause } = await asked
    t.like(cause, { causeName: 'RangeError', causeCode: 'ENOENT' })
    t.regex((cause as Error).message, /no such file/)
  }
})

test('the code of an error reaches its asker as a text, be it a text or a number', async (t) => {
  const { runtime, system } = await world({ log: false })
  const database = system.spawn(
    actor('database', (ctx) => ({
      fail: (code: string | number) => {
        throw Object.assign(new Error('duplicate key'), { code })
      },
      refuse: (code: string | number) => ctx.replyError(Object.assign(new Error('duplicate key'), { code })),
    })),
    { supervise: oneForOne() },
  )
  for (const code of ['E11000', 11_000, 0]) {
    const asked = [refusal(t, database.ask('refuse', code)), refusal(t, database.ask('fail', code))]
    await runtime.advance(1_000)
    const [refused, failed] = (await Promise.all(asked)).map(({ cause }) => cause)
    t.true(refused instanceof ReplyError && refused.causeCode === String(code))
    t.true(failed instanceof ActorFailedError && failed.causeCode === String(code))
  }
})

// Asks that nobody awaits

interface Shop {
  buy: (how: string) => string
}
const Shop = protocol<Shop>('shop')

/** A shop that asks a mailer and forgets to await it, and what became of that. */
async function forgetfulShop(ask: (ctx: Context<Shop>, mailer: Ref<Mailer>) => unknown) {
  const all = await world()
  const mailer = all.system.spawn(
    actor('mailer', () => ({
      send: (to: string): void => {
        throw new Error(`no mail for ${to}`)
      },
    })),
    { supervise: oneForOne() },
  )
  const shop = all.system.spawn(
    actor(Shop, (ctx) => ({
      buy: (how) => {
        ask(ctx, mailer)
        return how
      },
    })),
  )
  const unawaited = (): readonly SystemEvent[] => all.events.filter(({ type }) => type === 'unawaited-ask')
  return { ...all, mailer, shop, unawaited }
}

interface Mailer {
  send: (to: string) => void
}

const forgotten: Record<string, (ctx: Context<Shop>, mailer: Ref<Mailer>) => unknown> = {
  'ref.ask': (_, mailer) => mailer.ask('send', 'joe'),
  'ctx.ask': (ctx, mailer) => ctx.ask(mailer, 'send', 'joe'),
  'ref.ask with a time-out': (_, mailer) => mailer.ask('send', 'joe', { timeoutMs: 100 }),
  'ref.ask with an option that nobody knows': (_, mailer) => mailer.ask('send', 'joe', { wait: 1 } as never),
  'ref.offer with an option that nobody knows': (_, mailer) => mailer.offer('send', 'joe', { wait: 1 } as never),
}
for (const [way, ask] of Object.entries(forgotten)) {
  test(`a failed ask by ${way} that nobody awaits is a warning and an event that name asker, target and message`, async (t) => {
    const { runtime, shop, mailer, unawaited, lines, system } = await forgetfulShop(ask)
    const bought = shop.ask('buy', 'tea')
    await runtime.advance(1_000)

    t.is(await bought, 'tea')
    t.like(unawaited(), { length: 1, 0: { target: mailer.path, message: 'send' } })
    const warnings = lines.filter((line) => line.includes('was not awaited'))
    t.is(warnings.length, 1)
    t.true(
      warnings[0]!.startsWith(`warn an ask failed and was not awaited: ask "send" to ${mailer.path}: `),
      warnings[0],
    )
    if (!way.includes('option')) t.like(unawaited(), { 0: { asker: shop.path } })
    t.false(system.stopped)
  })
}

test('an ask that is awaited after it has failed rejects as ever, and is no warning within 200 ms', async (t) => {
  const { runtime, mailer, unawaited } = await forgetfulShop(() => {})
  const soon = mailer.ask('send', 'joe')
  const late = mailer.ask('send', 'ann')
  await runtime.advance(200)
  t.is((await refusal(t, soon)).messageName, 'send')
  t.is(unawaited().length, 0)
  await runtime.advance(1_000)
  t.is(unawaited().length, 1)
  t.is((await refusal(t, late)).messageName, 'send')
})

test('the promise of an ask is one like any other, however many are made', async (t) => {
  const { runtime, system, unawaited, mailer } = await forgetfulShop(() => {})
  const echo = system.spawn(actor('echo', () => ({ echo: (n: number) => n })))
  const asks = Array.from({ length: 1_000 }, (_, n) => echo.ask('echo', n))
  const all = [mailer.ask('send', 'joe'), ...asks]
  t.true(all.every((ask) => ask instanceof Promise && Promise.resolve(ask) === ask))
  const first = Promise.race(asks)
  const ends = Promise.allSettled(all)
  const failing = t.throwsAsync(Promise.all(all), { code: 'ASK_FAILED' })
  const found = Promise.any(all)
  const chain = asks[7]!.then((n) => Number(n) + 1).finally(() => {})
  await runtime.advance(1_000)

  t.is(await first, 0)
  t.is((await ends).filter(({ status }) => status === 'fulfilled').length, 1_000)
  t.is(await found, 0)
  t.is(await chain, 8)
  await failing
  t.is(unawaited().length, 0)
})

test('a failed find, connect or ready of a system that nobody awaits is a warning and an event', async (t) => {
  const { runtime, system, events } = await world()
  const calls: Record<string, () => Promise<unknown>> = {
    'system.find': () => system.find(Store, { timeoutMs: 10 }),
    'system.connect': () => system.connect('memory://nobody'),
  }
  if (!isPage()) calls['system.ready'] = () => system.ready({ members: 2, timeoutMs: 10 })
  for (const call of Object.values(calls)) {
    void call()
    const awaited = t.throwsAsync(call())
    await runtime.advance(20)
    await awaited
  }
  await runtime.advance(1_000)
  const unawaited = events.filter((event) => event.type === 'unawaited-ask')
  t.deepEqual(
    unawaited.map(({ message }) => message),
    Object.keys(calls),
  )
})

slowTest('forgotten asks made in great number are all reported', async (t) => {
  const { runtime, mailer, unawaited } = await forgetfulShop(() => {})
  // A page has timers for each ask, which take long on virtual time.
  const asks = isPage() ? 1_200 : 12_000
  for (let i = 0; i < asks; i++) void mailer.ask('send', 'joe', { timeoutMs: 10 })
  await runtime.advance(5_000)
  t.is(unawaited().length, asks)
})

test('an ask that fails as its system stops can be awaited after the stop, without a warning', async (t) => {
  const { runtime, system, unawaited } = await forgetfulShop(() => {})
  const holder = system.spawn(actor(protocol<{ hold: () => void }>('holder'), (ctx) => ({ hold: () => ctx.reply() })))
  const held = holder.ask('hold', undefined, { timeoutMs: 60_000 })
  await runtime.advance(1)
  const stopped = system.stop().then(() => refusal(t, held))
  await runtime.advance(5_001)

  t.is((await stopped).reason, 'stopped')
  t.is(unawaited().length, 0)
})

test('a failed ask that nobody has awaited when its system stops is reported then', async (t) => {
  const { runtime, system, mailer, unawaited } = await forgetfulShop(() => {})
  void mailer.ask('send', 'joe')
  await runtime.advance(1)
  t.is(unawaited().length, 0)
  const stopped = system.stop()
  await runtime.advance(1)
  await stopped
  t.is(unawaited().length, 1)
})

// Signals

test('1,000 asks with one signal add one listener, which goes with the last of them', async (t) => {
  const { runtime, system } = await world()
  const { signal } = new AbortController()
  const echo = system.spawn(
    actor('echo', () => ({
      echo: async (ms: number) => {
        await timePasses(runtime, ms)
        return ms
      },
    })),
  )
  const asks = Array.from({ length: 1_000 }, (_, i) => echo.ask('echo', i % 2, { signal }))
  t.is(getEventListeners(signal, 'abort').length, 1)
  await runtime.advance(2_000)
  await Promise.all(asks)
  t.is(getEventListeners(signal, 'abort').length, 0)
})

test('a watched actor whose handler hangs after ctx.stop() is killed after its stop timeout (law 9)', async (t) => {
  const quitter = actor('quitter', (ctx) => ({
    quit: () => {
      ctx.stop()
      return new Promise(() => {})
    },
  }))
  const { runtime, system, events } = await world()
  const ref = system.spawn(quitter, { stopTimeoutMs: 50 })
  await watchEnds(system).watch(ref)
  ref.tell('quit')
  await runtime.advance(60)

  t.is(events.filter(({ type }) => type === 'actor-killed').length, 1)
})

// The default supervision

const fails = (): never => {
  throw new RangeError('boom')
}
const FAILING_WORK = {
  'its handler': () => fails(),
  'its handler, after an await': async () => fails(await null),
  'a pipe': (ctx) => ctx.pipe(Promise.reject(new RangeError('boom')), 'got'),
  'a task': (ctx) => ctx.task(async () => fails()),
  'the handler of a piped result': (ctx) => ctx.pipe(Promise.resolve(fails), 'got'),
  'a pipe that the handler of a piped result starts': (ctx) =>
    ctx.pipe(
      Promise.resolve(() => ctx.pipe(Promise.reject(new RangeError('boom')), 'got')),
      'got',
    ),
}

for (const [what, work] of Object.entries(FAILING_WORK))
  test(`a deferred reply fails with ${what}, and the actor keeps its state and its other replies (law 4)`, async (t) => {
    const { runtime, system } = await world()
    const ref = system.spawn(
      actor('desk', (ctx) => {
        const waiting = []
        return {
          wait: () => waiting[waiting.push(ctx.reply()) - 1],
          work: () => {
            const reply = ctx.reply()
            return work(ctx) ?? reply
          },
          got: (next) => next(),
          release: () => waiting.map((reply) => reply.resolve('released')).length,
        }
      }),
    )
    const other = ref.ask('wait')
    const failing = refusal(t, ref.ask('work'))
    await runtime.advance(5_000 - 1)

    t.is(await ref.ask('release'), 1)
    await runtime.advance(1)
    t.like(await failing, { outcome: 'failed', reason: 'handler', cause: { causeName: 'RangeError' } })
    t.is(await other, 'released')
  })

test('an actor keeps its state after a failed tick, and restarts after a failed setup', async (t) => {
  const { runtime, system } = await world()
  let setups = 0
  const ref = system.spawn(
    actor('ticker', (ctx) => {
      if (++setups === 1) fails()
      let ticks = 0
      ctx.every(1_000, 'tick')
      return { tick: () => fails(ticks++), ticks: () => ticks }
    }),
  )
  await runtime.advance(3_500)

  t.deepEqual([setups, await ref.ask('ticks')], [2, 3])
})

test('ctx.ask after an await does not get the deadline of another pending handler', async (t) => {
  const { runtime, system } = await world()
  const clock = system.spawn(actor('clock', (ctx) => ({ left: () => ctx.remainingMs })))
  const ref = system.spawn(
    actor(
      'front',
      (ctx) => ({
        hurry: () => ctx.sleep(90),
        peek: async () => {
          await ctx.sleep(10)
          return ctx.ask(clock, 'left')
        },
      }),
      { interleave: ['peek'] },
    ),
  )
  const answers = Promise.all([ref.ask('hurry', undefined, { timeoutMs: 100 }), ref.ask('peek')])
  await runtime.advance(100)

  // A page cannot tell the handlers apart, so the ask has its own timeout there.
  t.is((await answers)[1], isPage() ? 5_000 : 4_990)
})

test('a child restarts while its failed parent waits for a handler that asks this child', async (t) => {
  const { runtime, system } = await world()
  let setups = 0
  const child = actor('child', () => (++setups === 1 ? fails() : { get: () => 'ok' }))
  const other = system.spawn(
    actor('other', () => ({ fails })),
    { supervise: stopOnFailure },
  )
  const parent = system.spawn(
    actor('parent', (ctx) => {
      const ref = ctx.spawn(child)
      return { link: () => ctx.link(other), get: () => ctx.ask(ref, 'get') }
    }),
  )
  parent.tell('link')
  const answer = parent.ask('get')
  await runtime.advance(50)
  other.tell('fails')
  await runtime.advance(5_000)

  t.is(await answer, 'ok')
})
