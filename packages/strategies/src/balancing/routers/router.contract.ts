import { ActorFailedError, actor, protocol, type Ref, ReplyError } from '@troupe/core'
import type { Assertions, TestFunction } from '@troupe/core/testing'
import * as fc from 'fast-check'
import { failure, type RouterStage, routerStage, type Work } from '../../testing/router-stage.ts'
import { within } from '../../testing/within.ts'
import {
  type BalancingStrategy,
  HashBalancing,
  LeastConnections,
  RandomChoice,
  RoundRobin,
  type RouterControl,
  type RouterOptions,
} from '../index.ts'

type AnyRouter = Ref<Work & RouterControl<Work>>

/**
 * The tests that every router passes.
 *
 * @param start a router over so many workers of the stage; it need not have begun yet
 */
export function routerContract(
  test: TestFunction,
  name: string,
  start: (stage: RouterStage, size: number, options: RouterOptions) => AnyRouter,
): void {
  for (const [title, keep] of Object.entries(promises)) {
    test(`${name}: ${title}`, async (t) => {
      const stage = await routerStage()
      await keep(t, stage, (size, options) => start(stage, size, options))
    })
  }
}

type Start = (size: number, options: RouterOptions) => AnyRouter

const promises: Record<string, (t: Assertions, stage: RouterStage, start: Start) => Promise<void>> = {
  'messages go to the routees that the strategy picks, from the first one on': async (
    t,
    { runtime, workers },
    start,
  ) => {
    const router = start(3, { strategy: new RoundRobin() })

    const answers = await within(runtime, Promise.all([1, 2, 3, 4, 5].map(() => router.ask('who'))))
    for (const text of ['a', 'b', 'c', 'd']) router.tell('note', text)
    await runtime.settle()

    t.deepEqual(answers, [0, 1, 2, 0, 1])
    t.deepEqual(
      workers.map(({ notes }) => notes),
      [['b'], ['c'], ['a', 'd']],
    )
  },

  'a message is refused when its key function throws': async (t, { runtime }, start) => {
    const keyOf = (_: string, payload: unknown): string => (payload as { readonly user: { id: string } }).user.id
    const router = start(2, { strategy: new HashBalancing(), key: keyOf })

    const { cause } = await within(runtime, failure(router.ask('keyed', { key: 'a' })))
    t.is(cause instanceof ReplyError && cause.causeName, 'TypeError')
    t.is((await within(runtime, router.ask('$report'))).routees.length, 2)
  },

  'equal keys go to the same routee, and the router passes its own Random': async (t, { runtime }, start) => {
    const byKey = start(3, { strategy: new HashBalancing() })
    const byOwnKey = start(3, { strategy: new HashBalancing(), key: (name) => name })
    const byChance = start(3, { strategy: new RandomChoice() })
    const keys = Array.from({ length: 20 }, (_, i) => `key ${i}`)
    const ask = (router: AnyRouter): Promise<number[]> =>
      within(runtime, Promise.all(keys.map((key) => router.ask('keyed', { key }))))

    const first = await ask(byKey)

    t.deepEqual(await ask(byKey), first)
    t.is(new Set(first).size, 3)
    t.is(new Set(await ask(byOwnKey)).size, 1)
    t.is(new Set(await ask(byChance)).size, 3)
  },

  'picks the same routees as the strategy does alone': async (t, { runtime, workers }, start) => {
    const size = 4
    const picks = fc.array(fc.string(), { minLength: 1, maxLength: 30 })
    const kinds: readonly (() => BalancingStrategy)[] = [() => new RoundRobin(), () => new HashBalancing()]
    await fc.assert(
      fc.property(picks, fc.constantFrom(...kinds), async (keys, make) => {
        const before = workers.length
        const router = start(size, { strategy: make(), key: (_name, text) => keys[Number(text)] })
        keys.forEach((_key, i) => {
          router.tell('note', String(i))
        })
        const { routees } = await within(runtime, router.ask('$report'))
        await runtime.settle()

        const twin = make()
        const targets = routees.map(({ id, weight }) => ({ id, weight, inFlight: 0 }))
        const expected = new Map(routees.map(({ id }) => [id, [] as string[]]))
        keys.forEach((key, i) => {
          expected.get(twin.pick(targets, key, 0)!.id)!.push(String(i))
        })
        const got = workers.slice(before)
        return routees.every(({ id, ref }) => {
          const { notes } = got.find((worker) => worker.ref.id === ref.id)!
          return notes.join() === expected.get(id)!.join()
        })
      }),
      { numRuns: 40 },
    )
    t.true(true)
  },

  'keeps the order of one sender with one routee': async (t, { runtime, system, workers }, start) => {
    for (const strategy of [new RoundRobin(), new LeastConnections()]) {
      const router = start(1, { strategy })
      const numbers = Array.from({ length: 500 }, (_, i) => String(i))
      // Some before the router has begun, and the rest turn by turn.
      const sender = system.spawn(
        actor(protocol<{ send: (from: number) => void }>('sender'), (ctx) => ({
          send: (from) => {
            for (const each of numbers.slice(from, from + 100)) router.tell('note', each)
            if (from + 100 < numbers.length) ctx.self.tell('send', from + 100)
          },
        })),
      )

      sender.tell('send', 0)
      await runtime.settle()

      t.deepEqual(workers.at(-1)!.notes, numbers)
    }
  },

  'relays the answer, the deadline and the error of an ask': async (t, stage, start) => {
    const { runtime, workers } = stage
    const router = start(1, { strategy: new RoundRobin() })

    const answer = router.ask('run', 'job')
    const late = await within(runtime, failure(router.ask('run', 'late', { timeoutMs: 50 })))
    workers[0]!.running.get('job')!.resolve('done')
    const abandoned = failure(router.ask('run', 'abandoned', { timeoutMs: 60_000 }))
    const broken = await within(runtime, failure(router.ask('fail')))
    router.tell('end')

    t.is(await within(runtime, answer), 'done')
    t.deepEqual([late.outcome, late.reason], ['unknown', 'timeout'])
    t.deepEqual([broken.outcome, broken.reason], ['failed', 'handler'])
    await runtime.advance(5_000)
    t.deepEqual([(await abandoned).outcome, (await abandoned).reason], ['unknown', 'stopped'])
  },

  'counts requests in flight only for strategies that use them': async (t, { runtime, workers }, start) => {
    const router = start(2, { strategy: new LeastConnections() })
    const inFlight = async (of: AnyRouter): Promise<(number | null)[]> =>
      (await within(runtime, of.ask('$report'))).routees.map((routee) => routee.inFlight)

    const jobs = ['1', '2', '3'].map((job) => router.ask('run', job))
    const late = failure(router.ask('run', 'late', { timeoutMs: 20 }))
    router.tell('note', 'a tell is not counted')
    await runtime.settle()
    t.deepEqual(await inFlight(router), [2, 2])
    await within(runtime, late)
    const after = await inFlight(router)
    t.deepEqual([...after].sort(), [1, 2])
    t.is(await within(runtime, router.ask('who')), after.indexOf(1), 'the less busy one')
    for (const { running } of workers) for (const [job, reply] of running) reply.resolve(job)
    t.deepEqual(await within(runtime, Promise.all(jobs)), ['1', '2', '3'])
    t.deepEqual(await inFlight(router), [0, 0])
    const broken = await within(runtime, failure(router.ask('fail')))
    t.deepEqual(
      [broken.outcome, broken.reason, broken.cause instanceof ActorFailedError && broken.cause.causeCode],
      ['failed', 'handler', 'E_BROKEN'],
    )

    t.deepEqual(await inFlight(start(2, { strategy: new RoundRobin() })), [null, null])
  },

  'a broadcast reaches every routee, in order with routed messages, and answers with their number': async (
    t,
    { runtime, workers },
    start,
  ) => {
    const router = start(3, { strategy: new RoundRobin() })

    router.tell('note', 'before')
    const reached = router.ask('$broadcast', ['note', 'all'])
    router.tell('note', 'after')

    t.is(await within(runtime, reached), 3)
    await runtime.settle()
    t.deepEqual(
      workers.map(({ notes }) => notes),
      [['before', 'all'], ['all', 'after'], ['all']],
    )
  },

  'without routees asks fail at once with NO_ROUTEES, and tells and broadcasts become dead letters': async (
    t,
    { runtime, deadLetters },
    start,
  ) => {
    const router = start(1, { strategy: new RoundRobin() })
    router.tell('end')
    await runtime.settle()

    const asked = failure(router.ask('who'))
    router.tell('note', 'x')
    const reached = router.ask('$broadcast', ['note', 'y'])
    await runtime.settle()

    const { outcome, reason, cause } = await asked
    t.deepEqual([outcome, reason, cause instanceof ReplyError && cause.causeCode], ['failed', 'refused', 'NO_ROUTEES'])
    t.is(await reached, 0)
    t.deepEqual(deadLetters, Array(2).fill(`unhandled note ${router.path}/no-routees`))
  },

  'refuses unknown and malformed control messages': async (t, { runtime, workers }, start) => {
    const router = start(1, { strategy: new RoundRobin() })
    const untyped = router as Ref<Record<string, (payload?: unknown) => unknown>>
    const codeOf = async (...[control, payload]: [string, unknown?]): Promise<unknown> => {
      const { cause } = await within(runtime, failure(untyped.ask(control, payload)))
      return cause instanceof ReplyError && cause.causeCode
    }

    t.is(await codeOf('$drain'), 'UNKNOWN_CONTROL')
    t.is(await codeOf('$broadcast', 'note'), 'INVALID_OPTION')
    untyped.tell('$drain')
    t.is(await within(runtime, router.ask('who')), 0)
    t.is(workers.length, 1)
  },
}
