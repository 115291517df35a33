import { AsyncLocalStorage } from 'node:async_hooks'
import {
  type ActorSystem,
  AskError,
  actor,
  alwaysRestart,
  type ChildFailed,
  type Context,
  createSystem,
  inspect,
  oneForOne,
  protocol,
  type Ref,
  stopOnFailure,
  type Terminated,
} from '@troupe/core'
import { NoHandlersError } from '@troupe/core/internal/kernel'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import test, { type ExecutionContext } from 'ava'
import { probe } from './actor-probe.ts'
import type { Alone } from './behave/alone.ts'
import { behave } from './behave/behave.ts'
import { type Probe, type ProbeAnswer, ProbeError, type Received } from './probe.ts'
import { within } from './within.ts'

interface Ear {
  a: (n: number) => void
  b: () => string
  c: (list: readonly string[]) => number
}

test('expect returns messages in order, with their payloads', async (t) => {
  const { seen } = await stage(t)
  seen.ref.tell('a', 1)
  seen.ref.tell('c', ['x'])
  seen.ref.tell('a', 2)

  t.deepEqual(await seen.expect('a'), { name: 'a', payload: 1 })
  const next = await seen.expect()
  t.deepEqual(next, { name: 'c', payload: ['x'] })
  // The name determines the type of the payload.
  t.is(next.name === 'c' ? next.payload[0] : 'none', 'x')
  t.deepEqual(seen.pending, [{ name: 'a', payload: 2 }])
})

test('expect advances virtual time until the message arrives, and no further', async (t) => {
  const { system, runtime, seen } = await stage(t)
  system.after(250, () => seen.ref.tell('a', 1))
  await seen.expect('a')
  t.is(runtime.clock.now(), 250)
  await seen.expectNone()
  t.is(runtime.clock.now(), 350)
})

test('a failed expect names the missing message, the one that came instead and the pending ones', async (t) => {
  const { seen } = await stage(t)
  await fails(t, seen.expect('a', 10), 'no "a" within 10 ms: nothing came')
  await fails(t, seen.expect(), 'no message within 1000 ms: nothing came')
  seen.ref.tell('a', 1)
  seen.ref.tell('c', ['x'])
  await fails(t, seen.expect('b'), 'got "a" 1 instead of "b"; it was followed by "c" ["x"]')
  await fails(t, seen.expectNone(), 'got "c" ["x"], expected nothing')
  seen.ref.tell('c', ['x'.repeat(100)])
  for (let i = 0; i < 6; i++) seen.ref.tell('a', i)
  await fails(
    t,
    seen.expectNone(),
    /^got "c" \["x"\], "c" \["x{75}\.\.\., "a" 0, "a" 1, "a" 2 and 3 more, expected nothing/,
  )
})

test('a failed expect shows payloads that JSON cannot encode', async (t) => {
  const { system, runtime } = await stage(t)
  const seen = probe(system, runtime)
  const circle: { self?: object } = {}
  circle.self = circle
  seen.ref.tell('big' as never, ...([1n] as never))
  seen.ref.tell('circle' as never, ...([circle] as never))
  await fails(t, seen.expect('other'), 'got "big" "1n" instead of "other"; it was followed by "circle" [object Object]')
})

test('expectAll accepts messages in any order, each as often as it is named', async (t) => {
  const { seen } = await stage(t)
  seen.ref.tell('c', [])
  seen.ref.tell('a', 1)
  seen.ref.tell('a', 2)
  const [first, list, second] = await seen.expectAll(['a', 'c', 'a'])
  t.deepEqual([first.payload, list.payload, second.payload], [1, [], 2])

  seen.ref.tell('a', 3)
  await fails(t, seen.expectAll(['c', 'a', 'b'], 20), 'no "c", "b" within 20 ms; got "a" 3')
  seen.ref.tell('a', 4)
  seen.ref.tell('a', 5)
  seen.ref.tell('c', [])
  await fails(t, seen.expectAll(['c', 'a']), 'got "a" 5, expected "c"; it was followed by "c" []')
})

test('ignore hides messages of a name, pending ones too, and answers them', async (t) => {
  const { runtime, seen } = await stage(t)
  seen.ref.tell('c', [])
  seen.ref.tell('a', 1)
  await runtime.settle()
  seen.ignore('c', 'b')
  t.is(await within(runtime, seen.ref.ask('b')), undefined as never)
  seen.ref.tell('c', [])
  await seen.expect('a')
  await seen.expectNone()
})

test('a probe answers asks as its option says', async (t) => {
  const { runtime, seen } = await stage(t, (name) => `${name}!`)
  t.is(await within(runtime, seen.ref.ask('b')), 'b!')
  const got = await seen.expect('b')
  t.throws(() => seen.reply(got, 'late'), { instanceOf: ProbeError, message: /nothing to answer/ })
})

test('reply answers an ask later, in any order, with a value or an error, once', async (t) => {
  const { runtime, seen } = await stage(t)
  const one = seen.ref.ask('c', ['one'])
  const two = seen.ref.ask('b')
  const three = seen.ref.ask('b')
  const [first, second, third] = await seen.expectAll(['c', 'b', 'b'])

  seen.reply(second, 'two')
  seen.reply(first, 1)
  seen.replyError(third, new Error('not today'))
  t.is(await within(runtime, one), 1)
  t.is(await within(runtime, two), 'two')
  const error = await t.throwsAsync(within(runtime, three), { instanceOf: AskError })
  t.like(error, { outcome: 'failed', reason: 'refused' })
  t.throws(() => seen.reply(first, 2), { instanceOf: ProbeError })
})

test('expectTerminated sees the end of an actor, with the reason if it was watched before', async (t) => {
  const { system, runtime, seen } = await stage(t)
  const short = actor('short', (ctx) => ({
    end: () => ctx.stop(),
    fail: () => {
      throw new Error('on purpose')
    },
  }))
  const stopping = system.spawn(short)
  const failing = system.spawn(short, { supervise: stopOnFailure })
  const gone = system.spawn(short)
  await fails(t, seen.expectTerminated(stopping, 20), `${stopping.path} did not terminate within 20 ms`)
  stopping.tell('end')
  t.like(await seen.expectTerminated(stopping), { reason: 'stopped' })
  await seen.watch(failing)
  failing.tell('fail')
  gone.tell('end')
  await runtime.settle()
  t.like(await seen.expectTerminated(failing), { reason: 'failed' })
  t.like(await seen.expectTerminated(gone), { reason: 'not-found' })
  t.deepEqual(seen.pending, [])
})

test('a probe can stop or fail like any actor', async (t) => {
  const { system, runtime, seen } = await stage(t)
  const others = [probe(system, runtime), probe(system, runtime)] as const
  for (const other of others) await seen.watch(other.ref)
  await others[0].stop()
  await others[1].fail(new Error('on purpose'))
  t.like(await seen.expectTerminated(others[0].ref), { reason: 'stopped' })
  t.like(await seen.expectTerminated(others[1].ref), { reason: 'failed' })
  await system.stop()
  await fails(t, within(runtime, new Promise(() => {}), 5), 'the promise did not settle within 5 ms')
})

async function stage(
  t: ExecutionContext,
  answer?: ProbeAnswer,
): Promise<{ system: ActorSystem; runtime: ManualRuntime; seen: Probe<Ear> }> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  t.teardown(() => void system.stop())
  return { system, runtime, seen: probe<Ear>(system, runtime, answer) }
}

async function fails(t: ExecutionContext, work: Promise<unknown>, message: string | RegExp): Promise<void> {
  await t.throwsAsync(work, { instanceOf: ProbeError, code: 'PROBE_FAILED', message })
}

interface Typed {
  a: (n: number) => void
  b: () => string
}

// Never called; only checked by the compiler.
export async function probes(seen: Probe<Typed>, anything: Probe): Promise<void> {
  const a: number = (await seen.expect('a')).payload
  // @ts-expect-error: it is a number
  const wrong: string = (await seen.expect('a')).payload
  // @ts-expect-error: no such message
  await seen.expect('c')
  const [one, two] = await seen.expectAll(['b', 'a'])
  const none: undefined = one.payload
  const n: number = two.payload
  seen.reply(one, 'text')
  // @ts-expect-error: answered with a string
  seen.reply(one, 1)
  // @ts-expect-error: no such message
  seen.ignore('c')

  const unknown: unknown = (await anything.expect('whatever')).payload
  const received: Received = await anything.expect()
  anything.reply(received, 1)
  void [a, wrong, none, n, unknown]
}

const plain = actor(protocol<Typed>('plain'), () => ({ a: () => {}, b: () => 'b' }))
const withArgs = actor(protocol<Typed>('with-args'), (_, ear: Ref<Typed>) => ({
  a: (n) => void ear.tell('a', n),
  b: () => 'b',
}))

// Never called; only checked by the compiler.
export async function behaviours(alone: Alone<Typed>): Promise<void> {
  const text: string | undefined = (await alone.handle('b')).reply
  await alone.handle('a', 1)
  // @ts-expect-error: a number is missing
  await alone.handle('a')
  // @ts-expect-error: no such message
  await alone.handle('c')
  await behave(plain)
  await behave(plain, { name: 'x', seed: 2 })
  // @ts-expect-error: its set-up takes arguments
  await behave(withArgs)
  await behave(withArgs, { argsFrom: (standIn) => standIn<Typed>('ear').ref })
  // @ts-expect-error: a ref to another protocol
  await behave(withArgs, { argsFrom: (standIn) => standIn<{ c: () => void }>('ear').ref })
  void text
}

interface Door {
  open: (who: string) => string
  close: () => void
  lock: (key: number) => Promise<boolean>
  break: () => void
  refuse: () => never
  later: () => number
}
const Door = protocol<Door>('door')

/** A door that opens, and closes after a while. */
const door = actor(Door, (ctx) => {
  let open = false
  return {
    open: (who) => {
      open = true
      ctx.after(5_000, 'close')
      return `welcome, ${who}`
    },
    close: () => {
      open = false
    },
    lock: async (key) => {
      await Promise.resolve()
      return key === 42
    },
    break: () => {
      throw new RangeError('hinges')
    },
    refuse: () => ctx.replyError(new TypeError('not today')),
    later: () => ctx.reply<number>(),
    [inspect]: () => ({ open }),
  }
})

test('behave returns the answer and the effects of each message, and fires timers when time advances', async (t) => {
  const alone = await behave(door)
  t.deepEqual(alone.started, { handled: [], effects: [] })

  const handled = await alone.handle('open', 'me')
  const answer: string | undefined = handled.reply
  t.is(answer, 'welcome, me')
  t.is(await handled.answer, 'welcome, me')
  t.deepEqual(handled.effects, [{ type: 'after', ms: 5_000, name: 'close', payload: undefined, key: null }])
  t.deepEqual(handled.handled, [{ name: 'open', payload: 'me' }])
  t.is(alone.runtime.clock.now(), 0)

  t.deepEqual(await alone.advance(4_999), { handled: [], effects: [] })
  t.deepEqual(await alone.advance(1), { handled: [{ name: 'close', payload: undefined }], effects: [] })
  t.deepEqual(alone.system.snapshot(alone.ref)?.state, { open: false })
})

test('the outcome of a message is replied, waiting, failed with the thrown error, or refused', async (t) => {
  const alone = await behave(door, { supervise: stopOnFailure })
  t.like(await alone.handle('lock', 42), { outcome: 'replied', reply: true, error: null })
  const waiting = await alone.handle('later')
  t.like(waiting, { outcome: 'waiting', reply: undefined, error: null })
  const refused = await alone.handle('refuse')
  t.like(refused, { outcome: 'refused', reply: undefined })
  t.true(refused.error instanceof TypeError)

  const failed = await alone.handle('break')
  t.is(failed.outcome, 'failed')
  t.true(failed.error instanceof RangeError)
  t.deepEqual(failed.effects, [{ type: 'failed', error: failed.error!, directive: 'stop' }])
  await t.throwsAsync(waiting.answer, { instanceOf: AskError })
  await t.throwsAsync(alone.handle('close'), { instanceOf: AskError, message: /stopped/ })
})

test('the outcome is failed if a handler rethrows the error of its own ask', async (t) => {
  const asking = actor('asking', (ctx, other: Ref<Door>) => ({ knock: () => ctx.ask(other, 'open', 'me') }))
  const alone = await behave(asking, {
    argsFrom: (standIn) => standIn<Door>('other', () => Promise.reject(new Error('no'))).ref,
  })
  const knocked = await alone.handle('knock')
  t.is(knocked.outcome, 'failed')
  t.like(knocked.error, { name: 'AskError', target: '/user/other' })
})

test('a reply that is deferred while the actor stops is abandoned after the stop timeout', async (t) => {
  const alone = await behave(
    actor('ending', (ctx) => ({
      end: () => {
        ctx.stop()
        return ctx.reply<number>()
      },
    })),
  )
  const ending = await alone.handle('end')
  t.like(ending, { outcome: 'waiting', reply: undefined, error: null })
  t.deepEqual(ending.effects, [{ type: 'stop', to: '/user/subject', drain: false }])
  await alone.advance(5_000)
  await t.throwsAsync(ending.answer, { code: 'ASK_UNKNOWN' })
})

interface Boss {
  hire: (name: string) => Ref<Worker>
  work: (n: number) => Promise<number>
  dismiss: (name: string) => void
  ended: (terminated: Terminated) => void
  pass: (n: number) => number
}
interface Worker {
  double: (n: number) => number
  note: (text: string) => void
}
const Worker = protocol<Worker>('worker')
const worker = actor(Worker, (_, base: number) => {
  if (base !== 1) throw new Error('a child must not run')
  throw new Error('a child must not run at all')
})

const boss = actor(protocol<Boss>('boss'), (ctx, audit: Ref<Worker>) => {
  const first = ctx.spawn(worker, { name: 'first', args: 1 })
  return {
    hire: (name) => {
      const hired = ctx.spawn(worker, { name, args: 1 })
      ctx.watch(hired, 'ended')
      return hired
    },
    work: async (n) => {
      audit.tell('note', `work ${n}`)
      const half = await ctx.ask(first, 'double', n)
      return first.ask('double', half)
    },
    dismiss: (name) => ctx.stop(ctx.child(Worker, name)!),
    ended: ({ ref, reason }) => void audit.tell('note', `${ref.path} ${reason}`),
    pass: (n) => ctx.forward(audit, 'double', n),
    childFailed: ({ error, ref }: ChildFailed) => void audit.tell('note', `${ref.path} failed: ${error.message}`),
  }
})

const BOSS = '/user/subject'

const aloneBoss = (): Promise<Alone<Boss>> => behave(boss, { argsFrom: (standIn) => standIn<Worker>('audit').ref })

test('children are probes: none of their code runs, and a test sees and answers their messages', async (t) => {
  const alone = await aloneBoss()
  const first = alone.child<Worker>('first')
  t.like(alone.started.effects, [{ type: 'spawn', actor: 'worker', name: 'first', args: 1 }])

  const working = await alone.handle('work', 5)
  t.is(working.outcome, 'waiting')
  t.deepEqual(working.effects, [
    { type: 'tell', to: '/user/audit', name: 'note', payload: 'work 5' },
    { type: 'ask', to: `${BOSS}/first`, name: 'double', payload: 5 },
  ])
  first.reply(await first.expect('double'), 10)
  first.reply(await first.expect('double'), 20)

  t.is(await within(alone.runtime, working.answer), 20)
  t.deepEqual((await alone.advance(0)).effects, [{ type: 'ask', to: `${BOSS}/first`, name: 'double', payload: 10 }])
  t.deepEqual(await alone.standIn<Worker>('audit').expect('note'), { name: 'note', payload: 'work 5' })
})

test('the actor is notified when a child stops or fails', async (t) => {
  const alone = await aloneBoss()
  const audit = alone.standIn<Worker>('audit')
  const hired = await alone.handle('hire', 'second')
  t.is(hired.reply?.path, `${BOSS}/second`)
  t.like(hired.effects, [
    { type: 'spawn', name: 'second' },
    { type: 'watch', to: `${BOSS}/second`, name: 'ended' },
  ])

  const dismissed = await alone.handle('dismiss', 'second')
  t.deepEqual(dismissed.effects[0], { type: 'stop', to: `${BOSS}/second`, drain: false })
  t.deepEqual(
    dismissed.handled.map(({ name }) => name),
    ['dismiss', 'ended'],
  )
  t.is((await audit.expect('note')).payload, `${BOSS}/second stopped`)

  await alone.child('first').fail(new Error('on purpose'))
  t.is((await audit.expect('note')).payload, `${BOSS}/first failed: on purpose`)
  t.throws(() => alone.child('third'), { message: 'no child "third" was started; the children are first, second' })
})

test('a probe outlives an answer that throws, and a child that fails keeps the supervision of its definition', async (t) => {
  const child = actor('child', () => ({}), { supervise: alwaysRestart })
  const parent = actor('parent', (ctx) => {
    ctx.watch(ctx.spawn(child, { name: 'child' }), 'ended')
    return { ended() {} }
  })
  await using alone = await behave(parent)
  await alone.child('child').fail(new Error('on purpose'))
  t.deepEqual((await alone.advance(1_000)).handled, [])

  const parser = alone.standIn('parser', (_name, text) => JSON.parse(text))
  await t.throwsAsync(within(alone.runtime, parser.ref.ask('parse', '{')))
  t.is(await within(alone.runtime, parser.ref.ask('parse', '7')), 7)
})

test('a forwarded message is one effect, and its answer is that of the other actor', async (t) => {
  const alone = await aloneBoss()
  const audit = alone.standIn<Worker>('audit')
  const passed = await alone.handle('pass', 3)
  t.deepEqual(passed.effects, [{ type: 'forward', to: '/user/audit', name: 'double', payload: 3 }])
  audit.reply(await audit.expect('double'), 6)
  t.is(await passed.answer, 6)
})

interface Everything {
  timers: () => void
  tick: (n: number) => void
  calledOff: () => void
  aside: () => string
  back: () => void
  piped: (n: number) => void
  work: () => void
  places: () => void
  links: (ref: Ref<Everything>) => void
}
const Everything = protocol<Everything>('everything')

const everything = actor(Everything, (ctx: Context<Everything>) => {
  const rest = (aside: () => string | ReturnType<typeof ctx.stash>) => ({
    timers: () => {
      ctx.after(10, 'tick', 1)
      ctx.every(20, 'tick', 2)
      ctx.timer('k').after(30, 'tick', 3)
    },
    tick: () => {},
    calledOff: () => {
      ctx.after(10, 'tick', 1).cancel()
      ctx.timer('k').every(5, 'tick', 2)
      ctx.timer('k').cancel()
    },
    aside,
    back: () => {
      ctx.become(rest(() => 'now'))
      ctx.unstash()
    },
    piped: (n: number) => {
      if (n < 3) ctx.pipe(Promise.resolve(n + 1), 'piped')
    },
    work: () => ctx.task(() => {}),
    places: () => {
      ctx.register(Everything)
      ctx.subscribe(Everything, 'back')
    },
    links: (ref: Ref<Everything>) => {
      ctx.link(ref)
      ctx.unlink(ref)
      ctx.watch(ref, 'tick', 9)
      ctx.unwatch(ref)
      ctx.self.tell('tick', 8)
    },
  })
  return rest(() => ctx.stash())
})

test('timers are effects when they are set and cancelled, and fire when time advances', async (t) => {
  const alone = await behave(everything)
  t.deepEqual((await alone.handle('timers')).effects, [
    { type: 'after', ms: 10, name: 'tick', payload: 1, key: null },
    { type: 'every', ms: 20, name: 'tick', payload: 2, key: null },
    { type: 'after', ms: 30, name: 'tick', payload: 3, key: 'k' },
  ])
  t.deepEqual(
    (await alone.advance(40)).handled.map(({ payload }) => payload),
    [1, 2, 3, 2],
  )

  const calledOff = (await (await behave(everything)).handle('calledOff')).effects
  t.deepEqual(calledOff, [
    { type: 'after', ms: 10, name: 'tick', payload: 1, key: null },
    { type: 'cancel', name: 'tick', key: null },
    { type: 'every', ms: 5, name: 'tick', payload: 2, key: 'k' },
    { type: 'cancel', name: null, key: 'k' },
  ])
})

test('a sleeping handler continues when time advances', async (t) => {
  const Napper = protocol<{ nap: () => Promise<void>; woke: () => void }>('napper')
  const napper = actor(Napper, (ctx) => ({
    nap: async () => {
      await ctx.sleep(50)
      ctx.self.tell('woke')
    },
    woke: () => {},
  }))
  const alone = await behave(napper)
  t.is((await alone.handle('nap')).outcome, 'waiting')

  t.deepEqual((await alone.advance(49)).handled, [])
  t.deepEqual(
    (await alone.advance(1)).handled.map(({ name }) => name),
    ['woke'],
  )
})

test('stash, become, pipe, task, register, subscribe, link and watch work as in a system', async (t) => {
  const alone = await behave(everything)
  const aside = await alone.handle('aside')
  t.like(aside, { outcome: 'waiting', effects: [{ type: 'stash' }] })
  const back = await alone.handle('back')
  t.like(back.effects, [{ type: 'become' }, { type: 'unstash' }])
  // Not listed again, as a stashed message is listed when it is first handled.
  t.deepEqual(back.handled, [{ name: 'back', payload: undefined }])
  t.is(await aside.answer, 'now')

  const piped = await alone.handle('piped', 1)
  t.deepEqual(
    piped.effects,
    [1, 2].map(() => ({ type: 'pipe' as const, name: 'piped', onError: null })),
  )
  t.deepEqual(
    piped.handled.map(({ payload }) => payload),
    [1, 2, 3],
  )
  t.deepEqual((await alone.handle('work')).effects, [{ type: 'task' }])
  t.deepEqual((await alone.handle('places')).effects.slice(0, 2), [
    { type: 'register', protocol: 'everything' },
    { type: 'subscribe', protocol: 'everything' },
  ])

  const other = alone.standIn<Everything>('other').ref
  t.deepEqual((await alone.handle('links', other)).effects, [
    { type: 'link', to: '/user/other' },
    { type: 'unlink', to: '/user/other' },
    { type: 'watch', to: '/user/other', name: 'tick' },
    { type: 'unwatch', to: '/user/other' },
    { type: 'tell', to: '/user/subject', name: 'tick', payload: 8 },
  ])
})

test('a restart creates new state and children, cancels timers, and repeats the effects of the set-up', async (t) => {
  const failing = actor('failing', (ctx) => {
    let count = 0
    ctx.spawn(door, { name: 'door' })
    return {
      count: () => ++count,
      fail: () => {
        throw new Error('on purpose')
      },
    }
  })
  const alone = await behave(failing, { supervise: oneForOne({ backoff: { minMs: 100, jitter: 0 } }) })
  await alone.handle('count')
  const before = alone.child('door').ref
  const failed = await alone.handle('fail')
  t.like(failed, { outcome: 'failed', effects: [{ type: 'failed', directive: 'restart' }] })

  const restarted = await alone.advance(100)
  t.like(restarted.effects, [{ type: 'spawn', actor: 'door', name: 'door' }])
  t.not(alone.child('door').ref.id, before.id)
  t.is((await alone.handle('count')).reply, 1)
})

test('a seed determines the random numbers of the actor', async (t) => {
  const dice = actor('dice', (ctx) => ({ roll: () => ctx.random.next() }))
  const rolls = []
  for (const seed of [1, 1, 2]) rolls.push((await (await behave(dice, { seed })).handle('roll')).reply)
  t.is(rolls[0], rolls[1])
  t.not(rolls[0], rolls[2])
})

test('behave rejects failing set-ups and invalid arguments, and shows the effects of onStop', async (t) => {
  const broken = actor('broken', (): { a: () => void } => {
    throw new RangeError('no set-up')
  })
  await t.throwsAsync(behave(broken), { instanceOf: RangeError })
  await t.throwsAsync(behave(actor('nothing', (() => undefined) as never)), { instanceOf: NoHandlersError })
  await t.throwsAsync(behave(door, { nmae: 'x' } as never), { code: 'UNKNOWN_OPTION' })
  const token: unknown = Door
  await t.throwsAsync(behave(token as typeof door), { code: 'INVALID_OPTION' })
  await t.throwsAsync(behave(door, { seed: 0.5 }), { code: 'INVALID_OPTION', message: /seed/ })
  const parent = actor('parent', (ctx) => ({ spawn: () => void ctx.spawn(token as typeof door) }))
  t.like((await (await behave(parent)).handle('spawn')).error, { code: 'INVALID_OPTION' })

  const heir = await behave(
    actor('tidy', (ctx, heir: Ref<Worker>) => {
      ctx.onStop(() => void heir.tell('note', 'gone'))
      return {}
    }),
    { argsFrom: (standIn) => standIn<Worker>('heir').ref },
  )
  t.deepEqual((await heir.stop()).effects, [{ type: 'tell', to: '/user/heir', name: 'note', payload: 'gone' }])
})

test('a set-up may destructure its context', async (t) => {
  const alone = await behave(
    actor(protocol<{ tick: () => void; later: () => number }>('apart'), ({ after, reply }) => {
      after(10, 'tick')
      return {
        tick: () => {},
        later: () => {
          const answer = reply<number>()
          void Promise.resolve(1).then(answer.resolve, answer.reject)
          return answer
        },
      }
    }),
  )
  t.deepEqual(alone.started.effects, [{ type: 'after', ms: 10, name: 'tick', payload: undefined, key: null }])
  t.is((await alone.handle('later')).reply, 1)
})

test('behave lets a handler see a mock around it only with inheritContext', async (t) => {
  const mocks = new AsyncLocalStorage()
  const mailer = actor('mailer', () => ({ send: () => mocks.getStore() ?? 'real' }))
  const replyWith = (options) =>
    mocks.run('mock', async () => (await (await behave(mailer, options)).handle('send')).reply)
  t.deepEqual([await replyWith({ inheritContext: true }), await replyWith({})], ['mock', 'real'])
})
