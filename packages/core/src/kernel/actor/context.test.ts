import test from 'ava'
import * as fc from 'fast-check'
import { InvalidOptionError, LinkedActorError, StaleContextError } from '../../host/errors.ts'
import { type ManualRuntime, manualRuntime } from '../../host/manual.ts'
import type { Cancellable } from '../../host/runtime.ts'
import type { ActorSystem } from '../../system/actor-system.ts'
import type { SystemEvent } from '../../system/events.ts'
import { createSystem, refusal, timePasses, world } from '../../testing/world.ts'
import { oneForOne, stopOnFailure } from '../supervision/strategies.ts'
import { actor } from './actor.ts'
import type { Context } from './context.ts'
import { fixedRate } from './fixed-rate.ts'
import { type Protocol, protocol } from './protocol.ts'
import type { AnyRef, Ref } from './ref.ts'
import type { KeyedTimer } from './timer.ts'

interface Clock {
  later: (what: string) => Promise<string>
  refuse: () => Promise<never>
  relay: (what: string) => Promise<string>
  twice: (what: string) => Promise<string>
  count: () => number
  tick: () => void
  end: () => void
}
const Clock = protocol<Clock>('clock')

test('a context that its set-up takes apart, and a deferred reply whose methods are handed on, work as a whole', async (t) => {
  const { runtime, system, events } = await world()
  const echo = system.spawn(actor('echo', () => ({ echo: (what: string) => what })))
  const cleanUps: string[] = []
  const clock = actor(
    Clock,
    ({ after, every, timer, ask, forward, reply, replyError, pipe, task, onStop, stop, spawn }) => {
      let ticks = 0
      const { cancel } = every(10, 'tick')
      const { after: start, cancel: callOff } = timer('key')
      start(5, 'tick')
      callOff()
      after(35, 'end')
      onStop(() => void cleanUps.push('cleaned up'))
      const child = spawn(actor('child', () => ({ echo: (what: string) => what })))
      return {
        later: (what) => {
          const answer = reply<string>()
          const { resolve, reject } = answer
          task(() => Promise.resolve(what).then(resolve, reject))
          pipe(Promise.resolve(), 'tick')
          return answer
        },
        refuse: () => replyError(new Error('no')),
        relay: (what) => ask(child, 'echo', what),
        twice: (what) => forward(echo, 'echo', what),
        count: () => ticks,
        tick: () => void ticks++,
        end: () => {
          cancel()
          if (ticks > 100) stop()
        },
      }
    },
  )
  const ref = system.spawn(clock, { supervise: oneForOne() })
  const answers = [ref.ask('later', 'a'), ref.ask('relay', 'b'), ref.ask('twice', 'c')]
  const refused = t.throwsAsync(ref.ask('refuse'), { code: 'ASK_FAILED' })
  await runtime.advance(100)

  t.deepEqual(await Promise.all(answers), ['a', 'b', 'c'])
  await refused
  const count = ref.ask('count')
  await runtime.advance(0)
  t.is(await count, 4)
  const stopped = system.stop()
  await runtime.advance(0)
  await stopped
  t.deepEqual(cleanUps, ['cleaned up'])
  t.deepEqual(
    events.filter(({ type }) => type !== 'system-stopped'),
    [],
  )
})

interface Sleeper {
  nap: (ms: number) => Promise<string>
  doze: () => void
}
const Sleeper = protocol<Sleeper>('sleeper')
const sleeper = actor(Sleeper, (ctx) => {
  // Nobody waits for these.
  void ctx.sleep(60_000)
  ctx.task(() => ctx.sleep(60_000))
  return {
    nap: async (ms) => {
      await ctx.sleep(ms)
      return `up at ${ctx.clock.now()}`
    },
    doze: () => void ctx.sleep(1),
  }
})

test("ctx.sleep takes as long as asked for on the system's clock, and refuses what is no number", async (t) => {
  const { runtime, system } = await world()
  const ref = system.spawn(sleeper)
  const naps = [ref.ask('nap', 30), ref.ask('nap', -1)]
  await runtime.advance(30)
  t.deepEqual(await Promise.all(naps), ['up at 30', 'up at 30'])

  const wrong = t.throwsAsync(ref.ask('nap', 'soon' as never))
  await runtime.advance(1)
  t.regex((await wrong)!.message, /delayMs/)
})

test('ctx.sleep ends with its incarnation, at once, which fails nobody and leaves no unhandled rejection', async (t) => {
  const { runtime, system, events } = await world()
  const unhandled: unknown[] = []
  const listener = (reason: unknown): void => void unhandled.push(reason)
  process.on('unhandledRejection', listener)
  t.teardown(() => process.off('unhandledRejection', listener))
  const ref = system.spawn(sleeper)
  ref.tell('doze')
  const nap = t.throwsAsync(ref.ask('nap', 60_000, { timeoutMs: 120_000 }))
  await runtime.advance(10)

  const stopped = system.stop(ref)
  await runtime.advance(0)
  await stopped

  t.like(await nap, { outcome: 'unknown', reason: 'stopped' })
  await new Promise((resolve) => setImmediate(resolve))
  t.deepEqual(unhandled, [])
  t.deepEqual(
    events.filter(({ type }) => type === 'actor-failed' || type === 'actor-killed'),
    [],
  )
})

// Tasks

interface Worker {
  start: (work: (signal: AbortSignal) => unknown) => string
  fail: () => void
  ping: () => string
}

const worker = actor(protocol<Worker>('worker'), (context) => ({
  start: (work) => {
    context.task(work)
    return 'started'
  },
  fail: () => {
    throw new Error('boom')
  },
  ping: () => 'pong',
}))

test('a task runs beside the mailbox, and what it returns is dropped', async (t) => {
  const { runtime, system, events } = await world()
  const ref = system.spawn(worker)
  const log: string[] = []

  const started = await ref.ask('start', async () => {
    log.push('begun')
    await timePasses(runtime, 10)
    log.push('done')
    return 'nobody hears this'
  })
  t.is(started, 'started')
  t.is(await ref.ask('ping'), 'pong')
  t.deepEqual(log, ['begun'])
  await runtime.advance(10)

  t.deepEqual(log, ['begun', 'done'])
  t.deepEqual(events, [])
})

test('a task that throws or rejects fails its actor, as its supervision has it; the handler that began it has answered', async (t) => {
  for (const how of ['throw', 'reject', 'later'] as const) {
    const { runtime, system, events } = await world()
    const ref = system.spawn(worker, { supervise: oneForOne({ backoff: { minMs: 0, maxMs: 0 } }) })

    const started = ref.ask('start', () => {
      if (how === 'throw') throw new Error('lost')
      return how === 'reject' ? Promise.reject(new Error('lost')) : timePasses(runtime, 5).then(lose)
    })
    t.is(await started, 'started')
    await runtime.advance(10)

    t.like(events, [{ type: 'actor-failed', path: ref.path, error: { message: 'lost' }, directive: 'restart' }])
    t.is(await ref.ask('ping'), 'pong')
  }
})

test("the signal of a task is aborted when its incarnation is to end, and its failure afterwards is nobody's", async (t) => {
  for (const end of ['fail', 'stop'] as const) {
    const { runtime, system, events } = await world()
    const ref = system.spawn(worker, { supervise: oneForOne({ backoff: { minMs: 0, maxMs: 0 } }) })
    let signal: AbortSignal | undefined
    await ref.ask('start', (own: AbortSignal) => {
      signal = own
      return new Promise((_, reject) => own.addEventListener('abort', () => reject(new Error('aborted'))))
    })
    await ref.ask('start', () => timePasses(runtime, 50).then(lose))
    t.false(signal?.aborted)

    if (end === 'fail') ref.tell('fail')
    else void system.stop(ref)
    await runtime.advance(100)

    t.true(signal?.aborted)
    t.is(events.filter((event) => event.type === 'actor-failed').length, end === 'fail' ? 1 : 0)
    if (end === 'fail') t.is(await ref.ask('ping'), 'pong')
    else t.is((await refusal(t, ref.ask('ping'))).reason, 'stopped')
  }
})

test('a restart draws other numbers than the incarnation before, and the same again in a run with the same seed', async (t) => {
  const run = async (): Promise<number[][]> => {
    const { runtime, system } = await world()
    const drawn: number[][] = []
    const ref = system.spawn(
      actor('drawer', ({ random }) => {
        drawn.push([random.next(), random.next(), random.next()])
        return {
          fail: () => {
            throw new Error('boom')
          },
        }
      }),
      { name: 'drawer', supervise: oneForOne({ backoff: { minMs: 0, maxMs: 0 } }) },
    )
    for (let i = 0; i < 3; i++) {
      ref.tell('fail')
      await runtime.advance(1)
    }
    return drawn
  }

  const first = await run()

  t.is(first.length, 4)
  t.is(new Set(first.flat()).size, 12)
  t.deepEqual(await run(), first)
})

// Pieces of these tests

function lose(): never {
  throw new Error('lost')
}

// Keyed timers

interface Timed {
  mark: (what: string) => void
  run: (action: (context: Context<Timed>) => void) => void
  block: (ms: number) => Promise<void>
}

test('starting a keyed timer again replaces it: only the last one sends', async (t) => {
  const { runtime, marks, run } = await timed()
  run((context) => {
    context.timer('k').after(10, 'mark', 'first')
    context.timer('k').after(30, 'mark', 'second')
    context.timer('other').every(20, 'mark', 'other')
    context.timer('k2').every(5, 'mark', 'never')
    context.timer('k2').after(25, 'mark', 'once')
  })

  await runtime.advance(40)

  t.deepEqual(marks, ['other 20', 'once 25', 'second 30', 'other 40'])
})

test('a tick of a keyed timer that is queued already is not handled once the timer is started again or cancelled', async (t) => {
  for (const action of ['restart', 'cancel'] as const) {
    const { runtime, marks, run, ref } = await timed()
    run((context) => context.timer('k').after(10, 'mark', 'old'))
    await runtime.settle()
    ref.tell('block', 20)
    run((context) => {
      if (action === 'cancel') context.timer('k').cancel()
      else context.timer('k').after(10, 'mark', 'new')
    })

    await runtime.advance(100)

    t.deepEqual(marks, action === 'cancel' ? [] : ['new 30'])
  }
  for (const action of ['restart', 'cancel'] as const) {
    const { runtime, marks, run } = await timed()
    run((context) => {
      context.timer('k').after(10, 'mark', 'old')
      // Within one handler: due while it waits, called off before it ends.
      const work = async (): Promise<void> => {
        await timePasses(runtime, 20)
        if (action === 'cancel') context.timer('k').cancel()
        else context.timer('k').after(10, 'mark', 'new')
      }
      return work()
    })

    await runtime.advance(100)

    t.deepEqual(marks, action === 'cancel' ? [] : ['new 30'])
  }
})

test('a keyed timer is active from its start until its message is handled or it is cancelled', async (t) => {
  const { runtime, run } = await timed()
  const seen: boolean[] = []
  let timer: KeyedTimer<Timed> | undefined
  run((context) => {
    timer = context.timer('k')
    seen.push(timer.active)
    timer.after(10, 'run', () => seen.push(context.timer('k').active))
    seen.push(timer.active)
  })
  await runtime.advance(9)
  seen.push(timer?.active === true)
  await runtime.advance(1)
  timer?.every(10, 'mark', 'tick')
  await runtime.advance(50)
  seen.push(timer?.active === true)
  timer?.cancel()
  timer?.cancel()
  seen.push(timer?.active === true)

  t.deepEqual(seen, [false, true, true, false, true, false])
})

test('ticks of a keyed timer do not pile up behind a slow handler', async (t) => {
  const { runtime, marks, run, ref } = await timed()
  run((context) => context.timer('k').every(10, 'mark', 'tick'))
  await runtime.settle()
  ref.tell('block', 95)

  await runtime.advance(96)

  t.deepEqual(marks, ['tick 95'])
})

test('a timer at a fixed rate keeps its phase after late and missed ticks, while every drifts', async (t) => {
  const { runtime, marks, run } = await timed()
  let rate: Cancellable
  run((context) => {
    rate = fixedRate(context, 100, 'mark', 'rate')
    context.timer('delay').every(100, 'mark', 'delay')
  })

  await runtime.skip(105)
  await runtime.advance(110)
  await runtime.skip(290)
  await runtime.advance(195)
  rate.cancel()
  await runtime.advance(500)

  const timesOf = (what: string) =>
    marks.filter((mark) => mark.startsWith(what)).map((mark) => Number(mark.split(' ')[1]))
  t.deepEqual(timesOf('delay').slice(0, 2), [105, 205])
  const [first, second, late, ...rest] = timesOf('rate')
  t.deepEqual([first, second, rest], [105, 200, [600, 700]])
  t.true(late >= 505 && late < 600)
})

test('a delay that is no number is refused and leaves the timer as it was; a key is a string', async (t) => {
  const { runtime, marks, run } = await timed()
  const errors: unknown[] = []
  run((context) => {
    context.timer('k').after(10, 'mark', 'kept')
    for (const action of [
      () => context.timer('k').after(Number.NaN, 'mark', 'never'),
      () => context.timer(1 as never),
    ]) {
      try {
        action()
      } catch (error) {
        errors.push(error)
      }
    }
  })

  await runtime.advance(10)

  t.deepEqual(marks, ['kept 10'])
  t.true(errors.length === 2 && errors.every((error) => error instanceof InvalidOptionError))
})

test('a restart ends keyed timers and their keys: an old one can start nothing', async (t) => {
  const { runtime, marks, run, ref, events } = await timed()
  let old: KeyedTimer<Timed> | undefined
  run((context) => {
    old = context.timer('k')
    old.every(10, 'mark', 'old')
    context.timer('tick').after(5, 'mark', 'tick queued')
  })
  await runtime.settle()
  ref.tell('run', async () => {
    await timePasses(runtime, 7)
    throw new Error('over')
  })
  await runtime.advance(8)

  t.throws(() => old?.after(1, 'mark', 'zombie'), { instanceOf: StaleContextError })
  t.notThrows(() => old?.cancel())
  t.false(old?.active)
  run((context) => context.timer('k').after(5, 'mark', 'new'))
  await runtime.advance(50)

  t.deepEqual(marks, ['new 13'])
  t.deepEqual(
    events.filter((event) => event.type === 'stale-context'),
    [{ type: 'stale-context', path: ref.path, action: 'timer' }],
  )
})

test('keyed timers do what a plain list of deadlines does', async (t) => {
  const key = fc.constantFrom('a', 'b', 'c')
  const step = fc.oneof(
    fc.record({ do: fc.constant('after' as const), key, ms: fc.integer({ min: 0, max: 20 }) }),
    fc.record({ do: fc.constant('every' as const), key, ms: fc.integer({ min: 1, max: 20 }) }),
    fc.record({ do: fc.constant('cancel' as const), key }),
    fc.record({ do: fc.constant('wait' as const), ms: fc.integer({ min: 0, max: 15 }) }),
  )
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), async (steps) => {
      const { runtime, marks, run } = await timed()
      const twin = new Map<string, { due: number; period: number; label: string }>()
      const expected: string[] = []
      let nowMs = 0
      const pass = async (ms: number): Promise<void> => {
        const until = nowMs + ms
        for (; nowMs <= until; nowMs++) {
          for (const [name, timer] of [...twin]) {
            if (timer.due !== nowMs) continue
            expected.push(`${timer.label} ${nowMs}`)
            if (timer.period > 0) timer.due += timer.period
            else twin.delete(name)
          }
        }
        nowMs = until
        await runtime.advance(ms)
      }

      for (const [i, s] of steps.entries()) {
        if (s.do === 'wait') {
          await pass(s.ms)
          continue
        }
        run((context) => {
          const timer = context.timer(s.key)
          if (s.do === 'cancel') timer.cancel()
          else timer[s.do](s.ms, 'mark', `${s.key}${i}`)
        })
        // The message is handled before time goes on; what is due at once is seen at the next step.
        await drained()
        if (s.do === 'cancel') twin.delete(s.key)
        else twin.set(s.key, { due: nowMs + s.ms, period: s.do === 'every' ? s.ms : 0, label: `${s.key}${i}` })
        await pass(0)
      }
      await pass(50)

      t.deepEqual([...marks].sort(byTime), [...expected].sort(byTime))
    }),
    { numRuns: 100 },
  )
})

// Pieces of these tests

/** Sorts by time, then by name: the twin does not know the order of the timers, which decides within one instant. */
function byTime(a: string, b: string): number {
  const [x = '', at = '0'] = a.split(' ')
  const [y = '', bt = '0'] = b.split(' ')
  return Number(at) - Number(bt) || (x < y ? -1 : 1)
}

async function drained(): Promise<void> {
  for (let i = 0; i < 10; i++) await null
}

interface Stage {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly events: SystemEvent[]
  readonly marks: string[]
  readonly ref: ReturnType<ActorSystem['spawn']> & { tell: (name: keyof Timed, payload: unknown) => boolean }
  run(action: (context: Context<Timed>) => unknown): void
}

async function timed(): Promise<Stage> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const events: SystemEvent[] = []
  system.events.subscribe((event) => events.push(event))
  const marks: string[] = []
  const ref = system.spawn(
    actor(protocol<Timed>('timed'), (context) => ({
      mark: (what) => void marks.push(`${what} ${context.clock.now()}`),
      run: (action) => action(context),
      block: (ms) => timePasses(runtime, ms),
    })),
    { supervise: oneForOne({ backoff: { minMs: 0, maxMs: 0 } }) },
  )
  return { runtime, system, events, marks, ref: ref as Stage['ref'], run: (action) => void ref.tell('run', action) }
}

interface Partner {
  link: (ref: AnyRef) => void
  unlink: (ref: AnyRef) => void
  fail: () => void
  hang: () => Promise<void>
  ping: () => string
}
const Partner: Protocol<Partner> = protocol('partner')

/** A link passes on only the end of an actor. */
const partner = actor(
  Partner,
  (context) => ({
    link: (ref) => context.link(ref),
    unlink: (ref) => context.unlink(ref),
    fail: () => {
      throw new Error('boom')
    },
    hang: () => new Promise<void>(() => {}),
    ping: () => 'pong',
  }),
  { supervise: stopOnFailure },
)
const AT_ONCE = { minMs: 0, maxMs: 0 } as const
const restarted = oneForOne({ backoff: AT_ONCE })

test('linked actors fail together, whichever made the link: the other one fails with LinkedActorError', async (t) => {
  for (const failing of ['a', 'b'] as const) {
    const { runtime, system, events } = await world()
    const a = system.spawn(partner, { name: 'a' })
    const b = system.spawn(partner, { name: 'b' })
    await a.ask('link', b)

    const [first, second] = failing === 'a' ? [a, b] : [b, a]
    first.tell('fail')
    await runtime.settle()

    const [own, together] = events.filter((event) => event.type === 'actor-failed')
    t.like(own, { path: first.path, error: { message: 'boom' } })
    t.like(together, { path: second.path, directive: 'stop' })
    t.true(together?.error instanceof LinkedActorError)
    t.like(together?.error, { code: 'LINKED_ACTOR', linked: first.path, reason: 'failed' })
    t.is((await refusal(t, second.ask('ping'))).reason, 'stopped')
  }
})

test('a link to an actor that has not started fails it once it has', async (t) => {
  const { runtime, system, events } = await world()
  const log: string[] = []
  const late = actor(protocol<{ work: () => void }>('late'), () => {
    log.push('set-up')
    return { work: () => void log.push('work') }
  })
  const ref = system.spawn(
    actor(protocol<{ begin: () => void }>('first'), (context) => ({
      begin: () => {
        const other = system.spawn(late)
        other.tell('work')
        context.link(other)
        throw new Error('boom')
      },
    })),
    { supervise: stopOnFailure },
  )

  ref.tell('begin')
  await runtime.settle()

  t.deepEqual(log, ['set-up'])
  const [own, together] = events.filter((event) => event.type === 'actor-failed')
  t.is(own?.error.message, 'boom')
  t.true(together?.error instanceof LinkedActorError)
})

test('a linked actor that stops in order fails nobody', async (t) => {
  const { runtime, system, events } = await world()
  const a = system.spawn(partner)
  const b = system.spawn(partner)
  const c = system.spawn(partner)
  await a.ask('link', b)
  await b.ask('link', c)

  await system.stop(c)
  t.is(await b.ask('ping'), 'pong')
  await system.stop(a)
  await runtime.settle()

  t.is(await b.ask('ping'), 'pong')
  t.deepEqual(events, [])
})

test('being killed is an end that links pass on, and they do not wait for a handler', async (t) => {
  const { runtime, system, events } = await world()
  const a = system.spawn(partner, { name: 'a', stopTimeoutMs: 50 })
  const b = system.spawn(partner, { name: 'b', stopTimeoutMs: 10 })
  await a.ask('link', b)
  a.tell('hang')
  b.tell('hang')
  await runtime.settle()

  void system.stop(b)
  await runtime.advance(10)

  t.like(
    events.find((event) => event.type === 'actor-failed'),
    { path: '/user/a', error: { linked: '/user/b', reason: 'killed' } },
  )
  t.is((await refusal(t, a.ask('ping'))).reason, 'stopping')
})

test('the failure of a linked actor is supervised like any other: whoever is restarted begins without the link', async (t) => {
  const { runtime, system, events } = await world()
  const a = system.spawn(partner, { name: 'a', supervise: restarted })
  const b = system.spawn(partner, { name: 'b' })
  await a.ask('link', b)

  b.tell('fail')
  await runtime.advance(1)

  t.is(await a.ask('ping'), 'pong')
  t.deepEqual(
    events.flatMap((event) => (event.type === 'actor-failed' ? [`${event.path} ${event.directive}`] : [])),
    ['/user/b stop', '/user/a restart'],
  )
})

test('a restart ends the links of its incarnation in both directions, and is itself no end that others hear of', async (t) => {
  const { runtime, system, events } = await world()
  const a = system.spawn(partner, { name: 'a', supervise: oneForOne({ backoff: AT_ONCE, maxRestarts: 1 }) })
  const b = system.spawn(partner, { name: 'b' })
  await a.ask('link', b)
  a.tell('fail')
  await runtime.advance(1)
  t.is(await b.ask('ping'), 'pong')

  // The second failure is its end.
  a.tell('fail')
  await runtime.advance(1)

  t.is(await b.ask('ping'), 'pong')
  b.tell('fail')
  await runtime.settle()
  t.false(events.some((event) => event.type === 'actor-failed' && event.error instanceof LinkedActorError))
})

test('a restart of the one that was linked leaves the link as it is', async (t) => {
  const { runtime, system, events } = await world()
  const a = system.spawn(partner, { name: 'a' })
  const b = system.spawn(partner, { name: 'b', supervise: oneForOne({ backoff: AT_ONCE, maxRestarts: 1 }) })
  await a.ask('link', b)
  b.tell('fail')
  await runtime.advance(1)
  t.is(await a.ask('ping'), 'pong')

  b.tell('fail')
  await runtime.advance(1)

  t.like(events.at(-1), { type: 'actor-failed', path: '/user/a', error: { linked: '/user/b', reason: 'failed' } })
})

test('linking an actor that is gone already throws LinkedActorError: not-found', async (t) => {
  const { system } = await world()
  const a = system.spawn(partner)
  const gone = system.spawn(partner, { name: 'gone' })
  await system.stop(gone)

  const error = await refusal(t, a.ask('link', gone))

  t.like(error.cause, { causeName: 'LinkedActorError', causeCode: 'LINKED_ACTOR' })
  t.regex(error.message, /is linked to \/user\/gone, which has terminated \(not-found\)/)
})

test('a set-up that links an actor that is gone does not spin, whatever its backoff', async (t) => {
  const { runtime, system } = await world()
  const gone = system.spawn(partner)
  await system.stop(gone)
  let starts = 0
  system.spawn(
    actor('hopeless', (context) => {
      starts++
      context.link(gone)
      return {}
    }),
    { supervise: oneForOne({ backoff: AT_ONCE, maxRestarts: 1_000 }) },
  )

  await runtime.advance(1_000)

  t.true(starts <= 11, String(starts))
})

test('unlink ends a link in both directions; linking twice or oneself is one link or none', async (t) => {
  const { runtime, system, events } = await world()
  const a = system.spawn(partner, { name: 'a', supervise: oneForOne({ decide: () => 'resume' }) })
  const b = system.spawn(partner, { name: 'b', supervise: oneForOne({ decide: () => 'resume' }) })
  const c = system.spawn(partner, { name: 'c' })
  const d = system.spawn(partner, { name: 'd' })
  await a.ask('link', a)
  await a.ask('link', c)
  await a.ask('link', c)
  await b.ask('link', d)
  await b.ask('unlink', d)
  await b.ask('unlink', d)

  c.tell('fail')
  d.tell('fail')
  await runtime.settle()

  t.deepEqual(
    events.flatMap((event) => (event.type === 'actor-failed' ? [`${event.path}: ${event.error.name}`] : [])),
    ['/user/c: Error', '/user/a: LinkedActorError', '/user/d: Error'],
  )
})

test('a ring of linked actors fails once each', async (t) => {
  const { runtime, system, events } = await world()
  const ring = Array.from({ length: 20 }, (_, i) => system.spawn(partner, { name: `n${i}` }))
  for (const [i, ref] of ring.entries()) await ref.ask('link', ring[(i + 1) % ring.length]!)

  ring[7]?.tell('fail')
  await runtime.settle()

  const failed = events.flatMap((event) => (event.type === 'actor-failed' ? [event.path] : []))
  t.is(failed.length, ring.length)
  t.is(new Set(failed).size, ring.length)
})

// Drains

interface Hand {
  work: (what: string) => Promise<void>
}
const Hand: Protocol<Hand> = protocol('worker')

interface Boss {
  /** Hands it to a child. */
  hand: (job: { to: number; what: string }) => void
  leave: () => void
  rest: (ms: number) => Promise<void>
}
const Boss: Protocol<Boss> = protocol('boss')

test('a drain reaches the children: each handles what it has, the youngest first, before the clean-ups', async (t) => {
  for (const by of ['system', 'itself'] as const) {
    const { runtime, system, log, boss, events } = await family()
    const ref = system.spawn(boss())
    for (const to of [0, 1]) for (const what of ['x', 'y']) ref.tell('hand', { to, what })

    let gone = false
    if (by === 'itself') ref.tell('leave')
    const stopped = system.stop(ref, { drain: true }).then(() => (gone = true))
    await runtime.advance(100)
    await stopped

    t.true(gone)
    t.deepEqual(log, [
      // Both work at once until one of them is to stop.
      '0 x',
      '1 x',
      '0 y',
      '1 y',
      'child 1 gone',
      'child 0 gone',
      'boss gone',
    ])
    t.deepEqual(events, [])
  }
})

test('a drain goes all the way down', async (t) => {
  const { runtime, system } = await family()
  const log: string[] = []
  interface Node {
    pass: (hops: number) => Promise<void>
  }
  const node = (depth: number): ReturnType<typeof actor<Node>> =>
    actor(protocol<Node>('node'), (context) => {
      const child: Ref<Node> | null = depth === 0 ? null : context.spawn(node(depth - 1))
      context.onStop(() => void log.push(`${depth} gone`))
      return {
        pass: async (hops) => {
          await timePasses(runtime, 10)
          log.push(`${depth} passes ${hops}`)
          child?.tell('pass', hops)
        },
      }
    })
  const ref = system.spawn(node(2))
  ref.tell('pass', 1)
  ref.tell('pass', 2)

  const stopped = system.stop(ref, { drain: true })
  await runtime.advance(1_000)
  await stopped

  t.deepEqual(
    log.filter((line) => line.startsWith('0')),
    ['0 passes 1', '0 passes 2', '0 gone'],
  )
  t.deepEqual(
    log.filter((line) => line.endsWith('gone')),
    ['0 gone', '1 gone', '2 gone'],
  )
})

test('a stop without drain cuts a drain short, in order, be it the turn of the actor or of its children', async (t) => {
  for (const afterMs of [50, 250]) {
    const { runtime, system, log, boss, events } = await family()
    const ref = system.spawn(boss(100))
    for (const what of ['a', 'b', 'c', 'd']) ref.tell('hand', { to: 0, what })
    if (afterMs === 250) await runtime.settle()
    else for (let i = 0; i < 2; i++) ref.tell('rest', 100)

    const drained = system.stop(ref, { drain: true })
    await runtime.advance(afterMs)
    const stopped = system.stop(ref)
    await runtime.advance(1_000)
    await Promise.all([drained, stopped])

    const handled = afterMs === 250 ? ['0 a', '0 b', '0 c'] : ['0 a']
    t.deepEqual(
      log.filter((line) => line !== 'child 1 gone'),
      [...handled, 'child 0 gone', 'boss gone'],
    )
    t.deepEqual(
      events.flatMap((event) => (event.type === 'dead-letter' ? [`${event.message} ${String(event.payload)}`] : [])),
      afterMs === 250 ? ['work d'] : ['work b', 'work c', 'work d', 'rest 100'],
    )
  }
})

test('a drain may take longer than stopTimeoutMs in the actor itself; its children have that time together', async (t) => {
  const { runtime, system, log, boss, events } = await family()
  const ref = system.spawn(boss(100), { stopTimeoutMs: 250 })
  for (let i = 0; i < 4; i++) ref.tell('rest', 100)
  for (const what of ['a', 'b', 'c', 'd']) ref.tell('hand', { to: 0, what })

  const drained = system.stop(ref, { drain: true })
  await runtime.advance(649)
  t.deepEqual(log, ['child 1 gone', '0 a', '0 b'])
  await runtime.advance(1)
  await drained

  t.like(
    events.find((event) => event.type === 'actor-killed'),
    { path: ref.path, why: 'children or cleanups did not finish within 250 ms' },
  )
  t.deepEqual(
    events.flatMap((event) => (event.type === 'dead-letter' ? [event.payload] : [])),
    ['d'],
  )
})

test('an actor that is stopped without drain stops its children without', async (t) => {
  const { runtime, system, log, boss, events } = await family()
  const ref = system.spawn(boss())
  ref.tell('hand', { to: 0, what: 'x' })
  ref.tell('hand', { to: 0, what: 'y' })
  await runtime.settle()

  const stopped = system.stop(ref)
  await runtime.advance(100)
  await stopped

  t.deepEqual(log, ['child 1 gone', '0 x', 'child 0 gone', 'boss gone'])
  t.like(events, [{ type: 'dead-letter', reason: 'stopped', payload: 'y' }])
})

// Pieces of these tests

interface Family {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly events: SystemEvent[]
  readonly log: string[]
  /** Two children that take `workMs` for each job, by default 10. */
  boss(workMs?: number): ReturnType<typeof actor<Boss>>
}

async function family(): Promise<Family> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const events: SystemEvent[] = []
  system.events.subscribe((event) => events.push(event))
  const log: string[] = []
  const worker = (id: number, workMs: number) =>
    actor(Hand, (context) => {
      context.onStop(() => void log.push(`child ${id} gone`))
      return {
        work: async (what) => {
          await timePasses(runtime, workMs)
          log.push(`${id} ${what}`)
        },
      }
    })
  const boss = (workMs = 10) =>
    actor(Boss, (context) => {
      const children = [0, 1].map((id) => context.spawn(worker(id, workMs)))
      context.onStop(() => void log.push('boss gone'))
      return {
        hand: ({ to, what }) => void children[to]?.tell('work', what),
        leave: () => context.stop(undefined, { drain: true }),
        rest: (ms) => timePasses(runtime, ms),
      }
    })
  return { runtime, system, events, log, boss }
}

test('by default a failed request does not reach a linked actor, and the end of a linked actor restarts it', async (t) => {
  const { runtime, system, events } = await world()
  const plain = actor(Partner, partner.setup)
  const [a, b] = [system.spawn(plain, { name: 'a' }), system.spawn(partner, { name: 'b' })]
  await a.ask('link', b)

  a.tell('fail')
  await runtime.settle()
  b.tell('fail')
  await runtime.settle()

  t.deepEqual(
    events.flatMap((event) => (event.type === 'actor-failed' ? [`${event.path} ${event.directive}`] : [])),
    ['/user/a resume', '/user/b stop', '/user/a restart'],
  )
})
