import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { StaleContextError } from '../../host/errors.ts'
import { manualRuntime } from '../../host/manual.ts'
import { SeededRandom } from '../../host/random.ts'
import type { SystemEvent } from '../../system/events.ts'
import { LocalSystem } from '../../system/local-system.ts'
import { checkSystemOptions } from '../../system-options.ts'
import { refusal, timePasses, watchEnds, world } from '../../testing/world.ts'
import { actor } from '../actor/actor.ts'
import type { Context } from '../actor/context.ts'
import { type Protocol, protocol } from '../actor/protocol.ts'
import type { Ref } from '../actor/ref.ts'
import {
  alwaysRestart,
  alwaysResume,
  oneForAll,
  oneForOne,
  restForOne,
  type SupervisionOptions,
  stopOnFailure,
} from './strategies.ts'
import type { Directive, Supervision } from './supervision.ts'

interface Counter {
  add: (n: number) => number
  fail: (how: string) => void
}
const Counter: Protocol<Counter> = protocol('counter')

/** Counts, and fails when told to: in the handler itself or after so many awaits. */
const counter = actor(Counter, () => {
  let sum = 0
  return {
    add: (n) => (sum += n),
    fail: (how) => (how === 'throw' ? boom() : boomAfter(Number(how))),
  }
})

function boom(): never {
  throw Object.assign(new RangeError('boom'), { code: 'E_BOOM' })
}

async function boomAfter(hops: number): Promise<never> {
  for (let i = 0; i < hops; i++) await null
  return boom()
}

const AT_ONCE = { minMs: 0, maxMs: 0 } as const

// Failure in receive

test('a rejection after any number of awaits gives the same event, directive and reply as a throw (law 4)', async (t) => {
  const outcomes = []
  for (const how of ['throw', '0', '1', '7']) {
    const { system, events } = await world()
    const ref = system.spawn(counter, { name: 'counter' })
    const error = await refusal(t, ref.ask('fail', how))
    const [event] = events
    outcomes.push([
      event?.type === 'actor-failed' && [event.path, event.error.message, event.directive],
      [error.outcome, error.reason, error.message],
      error.cause instanceof Error && { ...error.cause, message: error.cause.message },
    ])
  }

  for (const outcome of outcomes) t.deepEqual(outcome, outcomes[0])
  t.deepEqual(outcomes[0], [
    ['/user/counter', 'boom', 'resume'],
    ['failed', 'handler', 'ask "fail" to /user/counter: /user/counter failed: boom'],
    {
      name: 'ActorFailedError',
      code: 'ACTOR_FAILED',
      retryable: false,
      causeName: 'RangeError',
      causeCode: 'E_BOOM',
      message: '/user/counter failed: boom',
    },
  ])
})

test('a child with stopOnFailure stops when it fails, and its watchers get the reason failed', async (t) => {
  const { runtime, system } = await world()
  const ends = watchEnds(system)
  const ref = system.spawn(counter, { name: 'counter', supervise: stopOnFailure })
  await ends.watch(ref)

  ref.tell('fail', 'throw')
  await runtime.settle()

  t.deepEqual(ends.log, ['/user/counter failed'])
})

test('a message that failed is not handled again, whatever the directive', async (t) => {
  for (const directive of ['resume', 'restart'] as const) {
    const { runtime, system, events } = await world()
    const ref = system.spawn(counter, { supervise: oneForOne({ decide: () => directive, backoff: AT_ONCE }) })

    ref.tell('fail', 'throw')
    ref.tell('add', 1)
    await runtime.advance(1_000)

    t.is(events.filter((event) => event.type === 'actor-failed').length, 1)
    t.is(await ref.ask('add', 1), 2)
  }
})

test('resume keeps the state and continues with the next message', async (t) => {
  const { system } = await world()
  const ref = system.spawn(counter, { supervise: oneForOne({ decide: () => 'resume' }) })
  await ref.ask('add', 40)

  ref.tell('fail', '3')

  t.is(await ref.ask('add', 2), 42)
})

test('escalate stops the child and fails its parent with the same error', async (t) => {
  const { runtime, system, events } = await world()
  let starts = 0
  const parent = actor('parent', (context) => {
    starts++
    const child = context.spawn(counter, { name: 'child', supervise: oneForOne({ decide: () => 'escalate' }) })
    return { failChild: () => child.tell('fail', 'throw') }
  })
  const ref = system.spawn(parent, { name: 'parent', supervise: oneForOne({ backoff: AT_ONCE }) })

  ref.tell('failChild')
  await runtime.advance(200)

  t.is(starts, 2)
  t.deepEqual(
    events.map((event) => event.type === 'actor-failed' && [event.path, event.error.message, event.directive]),
    [['/user/parent/child', 'boom', 'escalate'], ['/user/parent', 'boom', 'restart'], false],
  )
})

test('an escalation at the top stops only that actor', async (t) => {
  const { runtime, system } = await world()
  const other = system.spawn(counter)
  const ref = system.spawn(counter, { supervise: oneForOne({ decide: () => 'escalate' }) })

  ref.tell('fail', 'throw')
  await runtime.settle()

  t.is((await refusal(t, ref.ask('add', 1))).reason, 'stopped')
  t.is(await other.ask('add', 1), 1)
  t.is(await system.spawn(counter).ask('add', 2), 2)
})

test('an error in a supervisor stops its actor, and the node continues', async (t) => {
  const { runtime, system, events } = await world()
  const failing: Supervision[] = [
    oneForOne({ decide: () => boom() }),
    { name: 'broken', supervise: () => boom() },
    { name: 'broken', supervise: () => ({ decide: () => boom() }) },
  ]

  for (const supervise of failing) {
    const ref = system.spawn(counter, { supervise })
    ref.tell('fail', 'throw')
    await runtime.settle()
    t.is((await refusal(t, ref.ask('add', 1))).reason, 'stopped')
  }
  t.is(await system.spawn(counter).ask('add', 1), 1)
  t.true(events.filter((event) => event.type === 'actor-failed').every((event) => event.directive === 'stop'))
})

test('an error in a supervisor is reported with 0 escalations, also if it decides about an escalated failure', async (t) => {
  const { runtime, system, events } = await world()
  const decide = (): never => {
    throw new Error('broken')
  }
  const parent = actor(protocol<{ failChild: () => void }>('parent'), (context) => {
    const child = context.spawn(counter, { supervise: oneForOne({ decide: () => 'escalate' }) })
    return { failChild: () => child.tell('fail', 'throw') }
  })

  system.spawn(parent, { supervise: oneForOne({ decide }) }).tell('failChild')
  await runtime.settle()

  const failures = events.filter((event) => event.type === 'actor-failed')
  t.deepEqual(
    failures.map(({ error, escalations }) => [error.message, escalations]),
    [
      ['boom', 0],
      ['broken', 0],
      ['boom', 1],
    ],
  )
})

test('a rejected pipe fails the actor, or is a message if onError is given', async (t) => {
  const { runtime, system, events } = await world()
  const seen: string[] = []
  const Piping: Protocol<{
    pipe: () => void
    handled: () => void
    take: (value: string) => void
    no: (error: Error) => void
  }> = protocol('piping')
  const ref = system.spawn(
    actor(Piping, (context) => ({
      pipe: () => context.pipe(Promise.reject(new Error('unseen')), 'take'),
      handled: () => {
        context.pipe(Promise.resolve('value'), 'take', 'no')
        context.pipe(Promise.reject(new Error('seen')), 'take', 'no')
      },
      take: (value) => void seen.push(value),
      no: (error) => void seen.push(error.message),
    })),
  )

  ref.tell('handled')
  await runtime.settle()
  t.deepEqual(seen, ['value', 'seen'])
  t.deepEqual(events, [])
  ref.tell('pipe')
  await runtime.settle()

  t.like(events, [{ type: 'actor-failed', error: { message: 'unseen' }, directive: 'resume' }])
})

test('a pipe that fails its actor does not change the answer of the running handler', async (t) => {
  for (const directive of ['resume', 'restart', 'stop'] as const) {
    const { runtime, system } = await world()
    const ref = system.spawn(
      actor('piping', (context) => ({
        work: async () => {
          context.pipe(Promise.reject(new Error('aside')), 'work' as never)
          await timePasses(runtime, 20)
          return 'done'
        },
      })),
      { supervise: oneForOne({ decide: () => directive }) },
    )
    const answer = ref.ask('work')

    await runtime.advance(20)

    t.is(await answer, 'done', directive)
  }
})

// Restart

test('a restart keeps the ref, name, mailbox, registrations and watchers, and resets the state (law 5)', async (t) => {
  const { runtime, system, events } = await world()
  const ends = watchEnds(system)
  const ref = system.spawn(counter, { name: 'counter', supervise: oneForOne({ backoff: AT_ONCE }) })
  system.register(Counter, ref)
  await ends.watch(ref)
  const { id } = ref

  await ref.ask('add', 1_000)
  ref.tell('fail', '2')
  const answers = Promise.all([ref.ask('add', 1), ref.ask('add', 10), ref.ask('add', 100)])
  await runtime.advance(1)

  t.deepEqual(await answers, [1, 11, 111])
  t.is(ref.id, id)
  t.is((await system.find(Counter)).id, id)
  t.deepEqual(ends.log, [])
  t.deepEqual(
    events.map((event) => event.type),
    ['actor-failed', 'actor-restarted'],
  )
  await system.stop(ref)
  await runtime.settle()
  t.deepEqual(ends.log, ['/user/counter stopped'])
})

test('messages wait in the mailbox during the backoff, and asks keep their deadlines', async (t) => {
  const { runtime, system } = await world()
  const ref = system.spawn(counter, { supervise: oneForOne({ backoff: { jitter: 0 } }) })
  ref.tell('fail', 'throw')
  const patient = ref.ask('add', 1)
  const hasty = refusal(t, ref.ask('add', 10, { timeoutMs: 50 }))
  let answered = false
  void patient.then(() => (answered = true))

  await runtime.advance(99)
  t.false(answered)
  t.like(await hasty, { outcome: 'not-sent', reason: 'timeout' })
  await runtime.advance(1)

  t.is(await patient, 1)
})

test('waits double from 100 ms to 10 s, with a jitter of 0.2, and start at 100 ms again after a long run', (t) => {
  const decide = decisions({ maxRestarts: 1_000 })
  const bounds = [100, 200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000]
  const delays = bounds.map(() => decide(0).delayMs)

  for (const [i, delay] of delays.entries())
    t.true(Math.abs(delay - bounds[i]!) <= 0.2 * bounds[i]!, `wait ${i + 1}: ${delay} ms`)
  t.is(new Set(delays.slice(-2)).size, 2)
  const upAgainMs = 5_050 + 12_000
  t.true(decide(5_050).delayMs >= 8_000)
  t.true(decide(upAgainMs + 1_000).delayMs >= 8_000)
  t.true(decide(upAgainMs + 1_000 + 12_000 + 5_051).delayMs <= 120)
})

/** Fails as soon as it starts: its first handler finds out that a resource is gone. */
const hopeless = actor(protocol<{ work: () => void }>('hopeless'), (context) => {
  context.after(0, 'work')
  return { work: boom }
})

test('waits grow to maxMs and stay there for an actor that fails in each start, with each supervision', async (t) => {
  const backoff = { minMs: 50, maxMs: 800, jitter: 0 }
  for (const supervise of [oneForOne, oneForAll, restForOne])
    for (const cleanUpMs of [0, 700]) {
      const { runtime, system, events } = await world()
      const home = actor('home', (context) => {
        const together = supervise({ maxRestarts: Infinity, backoff })
        context.spawn(hopeless, { supervise: together })
        // A wait begins once all that goes down with the child has ended.
        const slow = actor('slow', (own) => {
          own.onStop(() => timePasses(runtime, cleanUpMs))
          return {}
        })
        context.spawn(slow, { supervise: together })
        return {}
      })
      system.spawn(home)
      await runtime.advance(20_000)

      const waits = events.flatMap((event) => (event.type === 'actor-failed' ? [event.delayMs] : []))
      t.deepEqual(waits.slice(0, 5), [50, 100, 200, 400, 800])
      t.true(waits.length > 10 && waits.slice(4).every((ms) => ms === 800), `${waits}`)
    }
})

test('an actor that fails in each start reaches maxRestarts, however long its waits are', async (t) => {
  const limits: (SupervisionOptions & { readonly maxRestarts: number })[] = [
    { maxRestarts: 8 },
    { maxRestarts: 8, withinMs: 1_000, backoff: { minMs: 10, maxMs: 1_000 } },
    { maxRestarts: 6, backoff: { minMs: 1_000 } },
    { maxRestarts: 30, withinMs: 500, backoff: { maxMs: 60_000 } },
    { maxRestarts: 3, withinMs: 1, backoff: { factor: 1 } },
  ]
  for (const supervise of [oneForOne, oneForAll, restForOne])
    for (const limit of limits) {
      const { runtime, system, events, lines } = await world()
      const ends = watchEnds(system)
      await ends.watch(system.spawn(hopeless, { name: 'hopeless', supervise: supervise(limit) }))
      await runtime.advance(3_600_000)

      t.is(events.filter(({ type }) => type === 'actor-restarted').length, limit.maxRestarts)
      t.deepEqual(ends.log, ['/user/hopeless failed'])
      t.true(lines.some((line) => line.startsWith('error exceeded its restart limit')))
    }
})

test('one failure every 2 s never reaches the limit of 5 restarts in 10 s', async (t) => {
  const { runtime, system, events } = await world()
  const parser = system.spawn(
    actor('parser', () => ({ work: boom, ping: () => 'up' })),
    { supervise: oneForOne() },
  )
  for (let i = 0; i < 100; i++) {
    parser.tell('work')
    await runtime.advance(2_100)
  }
  await runtime.advance(100 * 12_000)

  t.false(events.some(({ type }) => type === 'restart-limit'))
  t.is(await parser.ask('ping'), 'up')
})

test('failed set-ups count towards the limit, although they wait 100 ms with any backoff', async (t) => {
  const { runtime, system, events } = await world()
  const supervise = oneForOne({ maxRestarts: 200, backoff: AT_ONCE })
  system.spawn(actor('hopeless', boom), { supervise })
  await runtime.advance(60_000)

  t.is(events.filter(({ type }) => type === 'actor-restarted').length, 200)
  t.is(events.at(-1)?.type, 'restart-limit')
})

test('rare failures never reach the limit, be that 5 or 1,000', (t) => {
  for (const maxRestarts of [5, 1_000]) {
    const decide = decisions({ maxRestarts })
    const directives = Array.from({ length: 3_000 }, (_, i) => decide(i * 15_000).directive)

    t.deepEqual(new Set(directives), new Set(['restart']))
  }
})

test('alwaysRestart, and maxRestarts Infinity, restart an actor after any number of failures', async (t) => {
  const patient = oneForOne({ maxRestarts: Infinity })
  for (const [supervise, longestMs] of [
    [alwaysRestart, 1_200],
    [patient, 12_000],
  ] as const) {
    const { runtime, system, events } = await world()
    let isAway = true
    const guest = actor(Counter, () => {
      if (isAway) boom()
      return { add: (n) => n, fail: boom }
    })
    const ref = system.spawn(guest, { supervise })
    await runtime.advance(600_000)
    isAway = false
    await runtime.advance(longestMs)

    t.is(await ref.ask('add', 1), 1)
    t.false(events.some(({ type }) => type === 'restart-limit'))
  }
})

test('the default limit grants 5 restarts within 10 s, and stops the actor with restart-limit at the 6th', async (t) => {
  const { runtime, system, events } = await world()
  const ends = watchEnds(system)
  const ref = system.spawn(counter, { name: 'counter', supervise: oneForOne({ backoff: AT_ONCE }) })
  await ends.watch(ref)

  for (let i = 0; i < 6; i++) {
    t.deepEqual(ends.log, [])
    ref.tell('fail', 'throw')
    await runtime.advance(1)
  }

  t.deepEqual(ends.log, ['/user/counter failed'])
  t.is(events.filter((event) => event.type === 'actor-restarted').length, 5)
  t.is(events.filter((event) => event.type === 'restart-limit').length, 1)
  t.is((await refusal(t, ref.ask('add', 1))).outcome, 'not-sent')
})

test('N failures within the window are restarts, and failure N + 1 stops the actor and is reported (law 7)', async (t) => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 0, max: 6 }),
      fc.iterator(fc.integer({ min: 1, max: 1_400 }), { minLength: Number.POSITIVE_INFINITY }),
      fc.boolean(),
      async (most, gaps, late) => {
        const { runtime, system, events } = await world()
        const count = (type: SystemEvent['type']): number => events.filter((event) => event.type === type).length
        const supervise = oneForOne({ maxRestarts: most, withinMs: 10_000, backoff: AT_ONCE })
        const ref = system.spawn(counter, { name: 'counter', supervise })

        for (let failures = 1; failures <= most + 1; failures++) {
          t.is(count('restart-limit'), 0)
          ref.tell('fail', late ? '2' : 'throw')
          await runtime.advance(gaps.next().value)
        }

        t.is(count('actor-restarted'), most)
        t.is(count('restart-limit'), 1)
        t.is((await refusal(t, ref.ask('add', 1))).outcome, 'not-sent')
      },
    ),
    { numRuns: 30 },
  )
})

test('the restart window slides: the 6th restart is granted 10 s after the 1st', (t) => {
  const decide = decisions()
  for (const atMs of [0, 2_000, 4_000, 6_000, 8_000]) t.is(decide(atMs).directive, 'restart')

  t.like(decide(9_999), { directive: 'stop', limitReached: true })
  t.like(decide(10_000), { directive: 'restart', limitReached: false })
  t.like(decide(11_999), { directive: 'stop', limitReached: true })
})

test('an undefined option has its default', (t) => {
  const unlimited: object = { maxRestarts: undefined, withinMs: undefined, backoff: { minMs: undefined } }
  const decide = decisions(unlimited)

  for (let i = 0; i < 5; i++) t.true(decide(0).delayMs > 0)
  t.is(decide(0).directive, 'stop')
})

test('each child has its own count of restarts with one-for-one', (t) => {
  const supervision = oneForOne({ maxRestarts: 1 })
  const decide = (): string =>
    supervision
      .supervise()
      .decide({ error: new Error('x'), nowMs: 0, random: new SeededRandom(1), restart: 'transient', ended: false })
      .directive

  t.deepEqual([decide(), decide()], ['restart', 'restart'])
})

test('a failed set-up is repeated after at least 100 ms, even with a backoff of 0 (law 7)', async (t) => {
  const { runtime, system, events } = await world()
  let starts = 0
  const broken = actor(Counter, () => {
    starts++
    return boom()
  })
  const ref = system.spawn(broken, { supervise: oneForOne({ backoff: AT_ONCE }) })
  const queued = refusal(t, ref.ask('add', 1))

  await runtime.advance(99)
  t.is(starts, 1)
  await runtime.advance(1)
  t.is(starts, 2)
  await runtime.advance(10_000)

  t.is(starts, 6)
  t.is(events.filter((event) => event.type === 'restart-limit').length, 1)
  t.like(await queued, { outcome: 'not-sent', reason: 'stopped' })
})

test('a resume decision after a failed set-up stops the actor', async (t) => {
  const { runtime, system, events } = await world()
  system.spawn(
    actor(Counter, () => boom()),
    { supervise: oneForOne({ decide: () => 'resume' }) },
  )

  await runtime.settle()

  t.like(events, [{ type: 'actor-failed', directive: 'stop' }])
})

test('timers, queued ticks, pipes, watches and become of the old incarnation have no effect after a restart (law 5)', async (t) => {
  const { runtime, system } = await world()
  const seen: string[] = []
  const target = system.spawn(actor('target', () => ({})))
  let starts = 0
  const Old: Protocol<{
    see: (what: string) => void
    begin: () => void
    fail: () => void
    block: () => Promise<void>
  }> = protocol('old')
  const ref = system.spawn(
    actor(Old, (context) => {
      const life = ++starts
      const see = (what: string): void => void seen.push(`${what} in life ${life}`)
      const block = async (): Promise<void> => {
        await timePasses(runtime, 50)
        boom()
      }
      const dull = { see: (what: string) => see(`${what}, dully`), begin: () => {}, fail: () => {}, block }
      return {
        see,
        begin: () => {
          context.become(dull)
          context.watch(target, 'see', 'notice')
          context.after(20, 'see', 'tick queued')
          context.every(30, 'see', 'every tick')
          context.after(500, 'see', 'tick')
          context.pipe(
            timePasses(runtime, 500).then(() => 'pipe'),
            'see',
          )
          context.pipe(Promise.resolve('pipe queued'), 'see')
          context.pipe(timePasses(runtime, 500).then(boom), 'see')
        },
        fail: boom,
        block,
      }
    }),
    { supervise: oneForOne({ backoff: AT_ONCE }) },
  )

  ref.tell('begin')
  ref.tell('block')
  ref.tell('see', 'message')
  await runtime.advance(60)
  t.is(starts, 2)
  await system.stop(target)
  await runtime.advance(1_000)

  t.deepEqual(seen, ['message in life 2'])
  t.is(starts, 2)
})

test('set-up runs again after the children have ended, the last one first, and the clean-ups are done (law 5)', async (t) => {
  const { runtime, system } = await world()
  const log: string[] = []
  const child = actor(protocol<Record<never, never>>('child'), (context, name: string) => {
    log.push(`${name} starts`)
    context.onStop(async () => {
      await timePasses(runtime, 10)
      log.push(`${name} gone`)
    })
    return {}
  })
  const parent = actor('parent', (context) => {
    log.push('set-up')
    context.onStop(() => void log.push('clean-up'))
    context.spawn(child, { name: 'a', args: 'a' })
    context.spawn(child, { name: 'b', args: 'b' })
    return { fail: boom }
  })
  const ref = system.spawn(parent, { supervise: oneForOne({ backoff: AT_ONCE }) })

  ref.tell('fail')
  await runtime.advance(30)

  const life = ['set-up', 'a starts', 'b starts']
  t.deepEqual(log, [...life, 'b gone', 'a gone', 'clean-up', ...life])
})

test('a restart fails asks with a deferred reply at once, with the outcome unknown', async (t) => {
  const { runtime, system } = await world()
  const ref = system.spawn(
    actor('owing', (context) => ({ owe: () => context.reply<string>(), fail: boom })),
    { supervise: oneForOne() },
  )
  const owed = refusal(t, ref.ask('owe'))

  ref.tell('fail')
  await runtime.settle()

  t.like(await owed, { outcome: 'unknown', reason: 'stopped' })
  t.is(runtime.clock.now(), 0)
})

test('a stop replaces a restart, during its end and its wait', async (t) => {
  for (const afterMs of [5, 50]) {
    const { runtime, system, events } = await world()
    let starts = 0
    const ref = system.spawn(
      actor('restarting', (context) => {
        starts++
        context.onStop(() => timePasses(runtime, 10))
        return { fail: boom }
      }),
      { supervise: oneForOne() },
    )
    ref.tell('fail')
    await runtime.advance(afterMs)

    const stopped = system.stop(ref)
    await runtime.advance(1_000)
    await stopped

    t.is(starts, 1)
    t.is(events.filter((event) => event.type === 'actor-restarted').length, 0)
  }
})

// The fence: zombies (law 6)

test('a handler that fails during a stop or restart fails its ask, is reported and changes nothing else', async (t) => {
  for (const restarting of [false, true]) {
    const { runtime, system, events } = await world()
    const ends = watchEnds(system)
    const waiting = actor(protocol<Counter>('waiting'), (ctx) => {
      let sum = 0
      return {
        add: (n) => (sum += n),
        fail: async () => {
          if (restarting) ctx.pipe(Promise.reject(new Error('piped')), 'fail' as never)
          else ctx.stop()
          await timePasses(runtime, 10)
          boom()
        },
      }
    })
    const supervise = oneForOne({ backoff: AT_ONCE })
    const ref = system.spawn(waiting, { name: 'waiting', supervise })
    await ends.watch(ref)

    const asked = refusal(t, ref.ask('fail', ''))
    await runtime.advance(1_000)

    t.like(await asked, { outcome: 'failed', reason: 'handler' })
    const failures = events.filter((event) => event.type === 'actor-failed')
    t.deepEqual(
      failures.map(({ error, directive }) => `${error.message} ${directive}`),
      restarting ? ['piped restart', 'boom restart'] : ['boom stop'],
    )
    t.is(events.filter(({ type }) => type === 'actor-restarted').length, restarting ? 1 : 0)
    t.deepEqual(ends.log, restarting ? [] : ['/user/waiting stopped'])
  }
})

test('each call on the context of an old incarnation throws StaleContextError, has no effect and is reported (law 6)', async (t) => {
  const { runtime, system, events } = await world()
  const contexts: Context<Counter>[] = []
  const ref = system.spawn(
    actor(Counter, (context) => {
      contexts.push(context)
      return { add: (n) => n, fail: boom }
    }),
    { supervise: oneForOne({ backoff: AT_ONCE }) },
  )
  ref.tell('fail', 'throw')
  await runtime.advance(1)
  const [old, present] = contexts as [Context<Counter>, Context<Counter>]
  const calls: Record<string, (context: Context<Counter>) => unknown> = {
    spawn: (context) => context.spawn(counter),
    stop: (context) => context.stop(),
    watch: (context) => context.watch(ref, 'add', 1),
    unwatch: (context) => context.unwatch(ref),
    link: (context) => context.link(ref),
    unlink: (context) => context.unlink(ref),
    after: (context) => context.after(1, 'add', 1),
    every: (context) => context.every(1, 'add', 1),
    timer: (context) => context.timer('key'),
    become: (context) => context.become({ add: (n) => n, fail: () => {} }),
    stash: (context) => context.stash(),
    unstash: (context) => context.unstash(),
    task: (context) => context.task(() => {}),
    pipe: (context) => context.pipe(Promise.resolve(1), 'add'),
    reply: (context) => context.reply(),
    replyError: (context) => context.replyError(new Error('x')),
    forward: (context) => context.forward(ref),
    register: (context) => context.register(Counter),
    find: (context) => context.find(Counter),
    subscribe: (context) => context.subscribe(protocol('x'), 'add' as never),
  }

  for (const [name, call] of Object.entries(calls)) {
    const message = new RegExp(`${name} after a restart or a stop`)
    t.throws(() => call(old), { instanceOf: StaleContextError, message }, name)
  }
  t.deepEqual(
    events.flatMap((event) => (event.type === 'stale-context' ? [event.action] : [])),
    Object.keys(calls),
  )
  t.true(old.signal.aborted)
  t.false(present.signal.aborted)
  t.is(await ref.ask('add', 1), 1)
})

test('messages of an old continuation to itself are dead letters stale-ref; those of other actors arrive (law 6)', async (t) => {
  const { runtime, system, events } = await world()
  const contexts: Context<Counter>[] = []
  const ref = system.spawn(
    actor(Counter, (context) => {
      contexts.push(context)
      let sum = 0
      return { add: (n) => (sum += n), fail: boom }
    }),
    { supervise: oneForOne({ backoff: AT_ONCE }) },
  )
  ref.tell('fail', 'throw')
  await runtime.advance(1)
  const [old, present] = contexts as [Context<Counter>, Context<Counter>]

  old.self.tell('add', 100)
  const asked = await refusal(t, old.self.ask('add', 100))
  present.self.tell('add', 1)

  t.is(old.self.id, ref.id)
  t.like(asked, { outcome: 'not-sent', reason: 'stale-ref' })
  t.like(
    events.filter((event) => event.type === 'dead-letter'),
    [{ reason: 'stale-ref', target: ref.path, message: 'add', payload: 100 }],
  )
  t.is(old.remainingMs, null)
  t.is(await ref.ask('add', 1), 2)
})

test('a handler that exceeds the stop timeout is abandoned: its answer is dropped and counted, and the next incarnation is unaffected', async (t) => {
  const { runtime, system, events } = await world()
  let release: (value: string) => void = () => {}
  const ref = system.spawn(
    actor('slow', (context) => ({
      hang: () => {
        context.pipe(Promise.reject(new Error('aside')), 'hang' as never)
        return new Promise<string>((resolve) => (release = resolve))
      },
      ping: () => 'pong',
    })),
    { stopTimeoutMs: 200, supervise: oneForOne({ backoff: AT_ONCE }) },
  )
  const hung = refusal(t, ref.ask('hang'))
  const queued = ref.ask('ping')
  await runtime.advance(200)

  t.is(await queued, 'pong')
  t.like(await hung, { outcome: 'unknown', reason: 'stopped' })
  release('late')
  await runtime.settle()
  t.is(await ref.ask('ping'), 'pong')
  t.is(events.filter((event) => event.type === 'stale-result').length, 1)
})

test('the late answer of an abandoned handler is not taken for that of the running handler', async (t) => {
  const { runtime, system } = await world()
  const release: ((value: string) => void)[] = []
  const Slow: Protocol<{ hang: (failing: boolean) => string }> = protocol('slow')
  const ref = system.spawn(
    actor(Slow, (context) => ({
      hang: (failing) => {
        if (failing) context.pipe(Promise.reject(new Error('aside')), 'hang' as never)
        return new Promise<string>((resolve) => release.push(resolve))
      },
    })),
    { stopTimeoutMs: 200, supervise: oneForOne({ backoff: AT_ONCE }) },
  )
  const old = refusal(t, ref.ask('hang', true))
  const young = ref.ask('hang', false)
  await runtime.advance(200)
  await old

  release[0]?.('old')
  await runtime.settle()
  release[1]?.('young')

  t.is(await young, 'young')
})

test('set-up runs again after a child that exceeds the stop timeout is killed, with all below it', async (t) => {
  const { runtime, system, events } = await world()
  const stuck = actor(protocol<Record<never, never>>('stuck'), (context, depth: number) => {
    if (depth < 2) context.spawn(stuck, { name: 'below', args: depth + 1 })
    context.onStop(() => new Promise(() => {}))
    return {}
  })
  let starts = 0
  const ref = system.spawn(
    actor('parent', (context) => {
      if (++starts === 1) for (const name of ['a', 'b']) context.spawn(stuck, { name, args: 1 })
      return { fail: boom, starts: () => starts }
    }),
    { name: 'parent', stopTimeoutMs: 100, supervise: oneForOne({ backoff: AT_ONCE }) },
  )
  ref.tell('fail')
  await runtime.advance(99)
  t.is(starts, 1)

  await runtime.advance(1)

  t.is(await ref.ask('starts'), 2)
  t.deepEqual(
    events.flatMap((event) => (event.type === 'actor-killed' ? [event.path] : [])),
    ['/user/parent/b', '/user/parent/b/below', '/user/parent/a', '/user/parent/a/below'],
  )
})

test('a clean-up that exceeds its timeout does not shorten the clean-ups of the next incarnation', async (t) => {
  const { runtime, system } = await world()
  const log: string[] = []
  let lives = 0
  let release: () => void = () => {}
  const child = actor('child', (context) => {
    context.onStop(async () => {
      await timePasses(runtime, 40)
      log.push('child gone')
    })
    return {}
  })
  const ref = system.spawn(
    actor('parent', (context) => {
      const life = ++lives
      context.onStop(() => (life === 1 ? new Promise<void>((resolve) => (release = resolve)) : undefined))
      if (life === 2) context.spawn(child)
      return { fail: boom }
    }),
    { stopTimeoutMs: 100, supervise: oneForOne({ backoff: AT_ONCE }) },
  )
  ref.tell('fail')
  await runtime.advance(100)
  t.is(lives, 2)

  const stopped = system.stop(ref).then(() => log.push('parent gone'))
  await runtime.settle()
  release()
  await runtime.advance(50)
  await stopped

  t.deepEqual(log, ['child gone', 'parent gone'])
})

test('subscriptions end with their incarnation, also if it is killed', async (t) => {
  const runtime = manualRuntime()
  const system = new LocalSystem(checkSystemOptions({ name: 'a', runtime, log: false }))
  const { registry } = system
  const subscribe = registry.subscribe.bind(registry)
  let open = 0
  registry.subscribe = (protocol, listener) => {
    const end = subscribe(protocol, listener)
    open++
    return () => {
      open--
      end()
    }
  }
  const Subscriber: Protocol<{ refs: (refs: readonly Ref<Counter>[]) => void; hang: () => Promise<void> }> =
    protocol('subscriber')
  const subscriber = actor(Subscriber, (context) => {
    context.subscribe(Counter, 'refs')
    return { refs: () => {}, hang: () => new Promise<void>(() => {}) }
  })
  const orderly = system.spawn<{ hang: () => Promise<void> }>(subscriber)
  const killed = system.spawn<{ hang: () => Promise<void> }>(subscriber, { stopTimeoutMs: 10 })
  killed.tell('hang')
  await runtime.settle()
  t.is(open, 2)

  void system.stop(orderly)
  void system.stop(killed)
  await runtime.advance(10)

  t.is(open, 0)
})

// Pieces of these tests

test('an invalid decision of a supervisor stops the actor and is reported', async (t) => {
  const nonsense: readonly unknown[] = [
    undefined,
    null,
    { directive: 'revive', delayMs: 0, limitReached: false },
    { directive: 'restart', delayMs: Number.NaN, limitReached: false },
    { directive: 'restart' },
  ]
  for (const decision of nonsense) {
    const { runtime, system, events } = await world()
    const supervise: Supervision = { name: 'odd', supervise: () => ({ decide: () => decision as never }) }
    const ref = system.spawn(
      actor(protocol<{ fail: () => void }>('failing'), () => ({
        fail: () => {
          throw new Error('boom')
        },
      })),
      { supervise },
    )
    ref.tell('fail')
    await runtime.settle()

    t.like(events, [
      { type: 'actor-failed', directive: 'stop', error: { code: 'INVALID_OPTION' } },
      { type: 'actor-failed', directive: 'stop', error: { message: 'boom' } },
    ])
    t.is((await refusal(t, ref.ask('fail'))).reason, 'stopped')
  }
})

test('a permanent actor that stops itself in its set-up restarts at most every 100 ms', async (t) => {
  const { runtime, system } = await world()
  let setUps = 0
  const definition = actor(protocol<{ idle: () => void }>('stopping'), (context) => {
    setUps++
    context.stop()
    return { idle: () => {} }
  })
  const supervise = oneForOne({ maxRestarts: 1_000, backoff: { minMs: 0, maxMs: 0 } })
  system.spawn(definition, { restart: 'permanent', supervise })
  await runtime.advance(1_000)

  t.is(setUps, 11)
})

/** The decision of one child's supervisor at an instant. */
function decisions(options?: SupervisionOptions): (nowMs: number) => { directive: Directive; delayMs: number } {
  const supervisor = oneForOne(options).supervise()
  const random = new SeededRandom(7)
  return (nowMs) => supervisor.decide({ error: new Error('x'), nowMs, random, restart: 'transient', ended: false })
}

interface Tally {
  add: (n: number) => number
  fail: () => void
}
const Tally = protocol<Tally>('tally')

/** Counts from 0 in each run. */
const tally = (options = {}) =>
  actor(
    Tally,
    () => {
      let sum = 0
      return { add: (n) => (sum += n), fail: throwBoom }
    },
    options,
  )

function throwBoom(): never {
  throw new Error('boom')
}

test('createSystem({ supervise }) applies to every actor that is spawned without a supervision, and to no other', async (t) => {
  const { runtime, system, events } = await world({ supervise: alwaysRestart })
  const ends = watchEnds(system)
  const home = actor('home', (context) => {
    context.spawn(tally(), { name: 'child' }).tell('fail')
    return {}
  })
  system.spawn(home, { name: 'home' })
  system.spawn(tally(), { name: 'plain' }).tell('fail')
  system.spawn(tally(), { name: 'permanent', restart: 'permanent' }).tell('fail')
  const own = system.spawn(tally(), { name: 'own', supervise: stopOnFailure })
  await ends.watch(own)
  own.tell('fail')
  await runtime.advance(1_000)

  const restarted = events.flatMap((event) => (event.type === 'actor-restarted' ? [event.path] : []))
  t.deepEqual(restarted.sort(), ['/user/home/child', '/user/permanent', '/user/plain'])
  t.deepEqual(ends.log, ['/user/own failed'])
})

test('the supervision of a behaviour overrides that of the system, and that of the spawn overrides both', async (t) => {
  const { runtime, system } = await world({ supervise: alwaysRestart })
  const behaviour = tally({ supervise: alwaysResume })
  const resumed = system.spawn(behaviour)
  const restarted = system.spawn(behaviour, { supervise: oneForOne() })
  for (const ref of [resumed, restarted]) {
    await ref.ask('add', 1)
    ref.tell('fail')
  }
  await runtime.advance(1_000)

  t.is(await resumed.ask('add', 1), 2)
  t.is(await restarted.ask('add', 1), 1)
})

test('alwaysResume keeps the state of an actor, and repeats a failed set-up until it succeeds', async (t) => {
  const { runtime, system } = await world()
  let isAway = true
  const guest = actor(Tally, () => {
    if (isAway) throwBoom()
    let sum = 0
    return { add: (n) => (sum += n), fail: throwBoom }
  })
  const ref = system.spawn(guest, { supervise: alwaysResume })
  await runtime.advance(600_000)
  isAway = false
  await runtime.advance(1_200)
  for (let i = 0; i < 100; i++) {
    await ref.ask('add', 1)
    await refusal(t, ref.ask('fail'))
  }

  t.is(await ref.ask('add', 0), 100)
})

slowTest('alwaysRestart: bad requests among others delay none of them', async (t) => {
  const { runtime, system, events } = await world({ supervise: alwaysRestart })
  const service = actor(protocol<{ work: (isGood: boolean) => Promise<void> }>('service'), (context) => ({
    work: async (isGood) => {
      // The notice of a child that has failed waits in the queue as well.
      if (!isGood) context.spawn(tally(), { supervise: stopOnFailure }).tell('fail')
      await context.sleep(8)
      if (!isGood) throwBoom()
    },
  }))
  const ref = system.spawn(service)
  const delays: number[] = []
  for (let i = 0; i < 500; i++) {
    const sentMs = runtime.clock.now()
    const isGood = i % 5 !== 0
    const answer = ref.ask('work', isGood)
    answer.then(
      () => delays.push(runtime.clock.now() - sentMs),
      () => {},
    )
    await runtime.advance(10)
  }
  await runtime.advance(1_000)

  t.is(delays.length, 400)
  t.true(Math.max(...delays) < 30, `${Math.max(...delays)} ms`)
  t.is(events.filter(({ type }) => type === 'actor-restarted').length, 100)
})

test('alwaysRestart: a message that is stashed before its handler fails is tried again after a delay only', async (t) => {
  const { runtime, system, events } = await world({ supervise: alwaysRestart })
  const stubborn = actor(Tally, (context) => ({
    add: () => {
      context.stash()
      return throwBoom()
    },
    fail: () => {},
  }))
  system.spawn(stubborn).tell('add', 1)
  await runtime.advance(10_000)

  t.true(events.filter(({ type }) => type === 'actor-restarted').length < 30)
})

slowTest(
  'alwaysRestart: an actor that sends itself a failing message again restarts 1,000 times a second, and others go on',
  async (t) => {
    const { runtime, system, events } = await world({ supervise: alwaysRestart })
    const Loop = protocol<{ next: () => void }>('loop')
    const loop = actor(Loop, (context) => ({
      next: () => {
        context.self.tell('next')
        throwBoom()
      },
    }))
    system.spawn(loop).tell('next')
    await runtime.advance(3_000)

    const restarts = events.filter(({ type }) => type === 'actor-restarted').length
    t.true(restarts > 3_000 && restarts <= 4_001, `${restarts}`)
  },
)

test('alwaysRestart restarts at once while other messages wait, and otherwise after a delay', async (t) => {
  const runtime = manualRuntime()
  // As on a host, where a timer takes 1 ms or more: one for each bad request would hold up the good ones.
  const after = (delayMs: number, task: () => void) => runtime.scheduler.after(Math.max(1, delayMs), task)
  const host = { ...runtime, scheduler: { ...runtime.scheduler, after } }
  const { system, events } = await world({ supervise: alwaysRestart, runtime: host })
  const delays = () =>
    events.splice(0).flatMap((event) => (event.type === 'actor-failed' ? [Math.round(event.delayMs)] : []))
  const ref = system.spawn(tally())
  for (let i = 0; i < 300; i++) ref.tell('fail')
  const answers: number[] = []
  void ref.ask('add', 1).then((answer) => answers.push(answer))
  await runtime.settle()
  t.deepEqual(answers, [1])
  t.deepEqual(delays(), Array(300).fill(0))

  ref.tell('fail')
  await runtime.advance(1_000)
  t.true(delays()[0]! >= 80)

  // Nothing is taken from the queue: a source that is away must not be asked without a pause.
  const broken = actor('broken', (context) => {
    context.task(() => Promise.reject(new Error('away')))
    return { work: () => context.stash() }
  })
  const waiting = system.spawn(broken)
  for (let i = 0; i < 100; i++) waiting.tell('work')
  await runtime.advance(10_000)
  t.true(delays().length < 30)
})
