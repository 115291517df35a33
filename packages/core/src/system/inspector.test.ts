import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { createSystem } from '../create-system.ts'
import { InvalidOptionError } from '../host/errors.ts'
import { realRuntime } from '../host/host.ts'
import { manualRuntime } from '../host/manual.ts'
import type { Runtime } from '../host/runtime.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { AnyActor } from '../kernel/actor/context.ts'
import { type Handlers, protocol } from '../kernel/actor/protocol.ts'
import { queuedFor } from '../kernel/actor/queued-for.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import { inspect } from '../kernel/diagnostics/inspect.ts'
import { alwaysRestart, oneForOne } from '../kernel/supervision/strategies.ts'
import type { CreateSystemOptions } from '../system-options.ts'
import type { ActorSystem } from './actor-system.ts'
import type { SystemEvent } from './events.ts'
import { copyState } from './inspector.ts'

interface Worker {
  work: () => void
  wait: () => Promise<void>
  fail: () => void
  spawn: (name: string) => void
}
const Worker = protocol<Worker>('worker')
const worker = actor(Worker, (ctx) => ({
  work: () => {},
  wait: () => new Promise<void>(() => {}),
  fail: () => {
    throw new Error('on purpose')
  },
  spawn: (name) => void ctx.spawn(worker as never, { name } as never),
}))

async function start() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  return { runtime, system }
}

const paths = (system: ActorSystem, options?: Parameters<ActorSystem['inspect']>[0]): readonly string[] =>
  system.inspect(options).actors.map(({ path }) => path)

test('inspect lists the actors of a node with path, kind, status, mailbox, restarts and number of children', async (t) => {
  const { runtime, system } = await start()
  const quiet = system.spawn(worker, { name: 'quiet', supervise: oneForOne({ backoff: { minMs: 10, jitter: 0 } }) })
  const busy = system.spawn(worker, { name: 'busy' })
  quiet.tell('fail')
  await runtime.advance(200)
  quiet.tell('spawn', 'child')
  for (const name of ['wait', 'work', 'work'] as const) busy.tell(name)
  await runtime.settle()
  system.spawn(worker, { name: 'new' })

  const { actors, next, complete } = system.inspect({ below: '/user' })

  const idle = { kind: 'worker', status: 'running', handling: null, queued: 0, restarts: 0, children: 0 }
  t.deepEqual(actors, [
    { ...idle, path: '/user', kind: 'guardian', children: 3 },
    { ...idle, path: '/user/quiet', restarts: 1, children: 1 },
    { ...idle, path: '/user/quiet/child' },
    { ...idle, path: '/user/busy', status: 'waiting', handling: 'wait', queued: 2 },
    { ...idle, path: '/user/new', status: 'starting' },
  ])
  t.is(next, null)
  t.true(complete)
  t.deepEqual(paths(system, { depth: 1 }), ['/', '/system', '/user'])
  t.deepEqual(paths(system, { below: '/user/quiet/child' }), ['/user/quiet/child'])
  t.deepEqual(paths(system, { below: '/user/nobody' }), [])
})

test('queuedFor returns the number of waiting messages for an actor of this node, and null for others', async (t) => {
  const { runtime, system } = await start()
  const ref = system.spawn(worker)
  await runtime.settle()
  const idle = queuedFor(ref)
  for (const name of ['wait', 'work', 'work'] as const) ref.tell(name)
  await runtime.settle()
  const busy = queuedFor(ref)
  await Promise.all([system.stop(ref), runtime.advance(10_000)])

  t.deepEqual([idle, busy, queuedFor(ref)], [0, 3, 0])
  t.is(queuedFor({ ...ref, id: 'elsewhere/1', path: '/user/w' } as AnyRef), null)
})

test('inspect shows whether an actor is restarting or stopping', async (t) => {
  const { runtime, system } = await start()
  const ref = system.spawn(worker, { name: 'w', supervise: oneForOne({ backoff: { minMs: 100, jitter: 0 } }) })
  const status = () => system.inspect({ below: '/user/w' }).actors[0]?.status

  ref.tell('fail')
  await runtime.settle()
  t.is(status(), 'restarting')
  await runtime.advance(10_000)
  ref.tell('wait')
  await runtime.settle()
  void system.stop(ref)
  await runtime.settle()
  t.is(status(), 'stopping')
  await runtime.advance(5_000)

  t.is(status(), undefined)
})

test('inspect returns 100 actors by default, 1,000 at most, and where to continue', async (t) => {
  const { runtime, system } = await start()
  for (let i = 0; i < 250; i++) system.spawn(worker)
  await runtime.settle()

  const first = system.inspect()

  t.is(first.actors.length, 100)
  t.is(system.inspect({ limit: 1_000 }).actors.length, 254)
  t.throws(() => system.inspect({ limit: 1_001 }), { instanceOf: InvalidOptionError })
  t.throws(() => system.inspect({ limits: 3 } as never), { code: 'UNKNOWN_OPTION', message: /did you mean "limit"/ })
  t.throws(() => system.inspect({ after: 'x' }), { instanceOf: InvalidOptionError })
  t.throws(() => system.inspect({ below: '/user', after: first.next ?? '' }), { instanceOf: InvalidOptionError })
})

test('inspect shows each actor once over all pages, parents first, also when actors end in between', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(8), { minLength: 1, maxLength: 25 }),
      fc.integer({ min: 1, max: 7 }),
      fc.nat(30),
      async (parents, limit, ending) => {
        const { runtime, system } = await start()
        // A tree: each actor below one of those that were there before it.
        const refs: Ref<Worker>[] = []
        for (const [i, parent] of parents.entries()) {
          const above = parent < i ? refs[parent] : undefined
          if (above === undefined) refs.push(system.spawn(worker, { name: `n${i}` }))
          else {
            above.tell('spawn', `n${i}`)
            await runtime.settle()
            refs.push(refs[0] as Ref<Worker>)
          }
        }
        await runtime.settle()
        const all = paths(system, { limit: 1_000 })
        const shown: string[] = []
        let stopped = ''
        let after: string | null = null
        do {
          const page = system.inspect({ limit, ...(after !== null && { after }) })
          shown.push(...page.actors.map(({ path }) => path))
          after = page.next
          const victim = refs[ending]
          if (victim !== undefined && stopped === '') {
            stopped = victim.path
            void system.stop(victim)
            await runtime.settle()
          }
        } while (after !== null)

        t.is(new Set(shown).size, shown.length)
        const mayMiss = (path: string): boolean => stopped !== '' && `${path}/`.startsWith(`${stopped}/`)
        t.deepEqual(
          shown.filter((path) => !mayMiss(path)),
          all.filter((path) => !mayMiss(path)),
        )
      },
    ),
    { numRuns: 60 },
  )
})

test('the option busiest lists the fullest mailboxes first, and no empty ones', async (t) => {
  const { runtime, system } = await start()
  const depths = [3, 0, 7, 1, 7, 2]
  for (const [i, depth] of depths.entries()) {
    const ref = system.spawn(worker, { name: `w${i}` })
    ref.tell('wait')
    for (let n = 0; n < depth; n++) ref.tell('work')
  }
  await runtime.settle()

  t.deepEqual(paths(system, { busiest: true }), ['/user/w2', '/user/w4', '/user/w0', '/user/w5', '/user/w3'])
  t.deepEqual(paths(system, { busiest: true, limit: 2 }), ['/user/w2', '/user/w4'])
})

// State

class Counter implements Handlers<{ add: (n: number) => void }> {
  total = 0
  readonly #secret = 1

  add(n: number): void {
    this.total += n * this.#secret
  }
}

test('snapshot shows the public fields of the handlers, or the result of [inspect], also during a handler', async (t) => {
  const { runtime, system } = await start()
  const counter = system.spawn(actor('counter', () => new Counter() as { add: (n: number) => void }))
  counter.tell('add', 5)
  const rows = new Map([['k', 1]])
  const own = system.spawn(
    actor('own', () => ({ hang: () => new Promise<void>(() => {}), [inspect]: () => ({ rows: rows.size }) })),
  ) as Ref<{ hang: () => Promise<void> }>
  own.tell('hang')
  await runtime.settle()

  t.like(system.snapshot(counter), { kind: 'counter', status: 'running', state: { total: 5 }, error: null })
  t.like(system.snapshot(own), { status: 'waiting', handling: 'hang', state: { rows: 1 } })
})

test('snapshot reports an error in [inspect], and returns null for an ended actor', async (t) => {
  const { runtime, system } = await start()
  const bad: AnyActor = actor('bad', () => ({
    work: () => {},
    [inspect]: () => {
      throw new Error('no view')
    },
  }))
  const ref = system.spawn(bad as typeof worker)
  await runtime.settle()

  t.like(system.snapshot(ref), { status: 'running', state: null, error: 'no view' })
  void system.stop(ref)
  await runtime.settle()

  t.is(system.snapshot(ref), null)
  const other = await createSystem({ name: 'b' })
  t.throws(() => other.snapshot(ref), { instanceOf: InvalidOptionError })
  t.throws(() => system.snapshot({} as AnyRef), { instanceOf: InvalidOptionError })
  await other.stop()
})

test('snapshot cuts a state at 4 levels, 50 entries, 500 characters of a text and 1,000 values', (t) => {
  const { clock } = manualRuntime()
  const copy = (state: unknown): unknown => copyState(state, {}, clock)

  t.deepEqual(copy({ a: { b: { c: { d: { e: {} } } } } }), { a: { b: { c: { d: { e: '[Object]' } } } } })
  t.deepEqual((copy(new Array(60).fill(1)) as unknown[]).slice(49), [1, '[10 more]'])
  t.deepEqual(copy(Object.fromEntries(Array.from({ length: 52 }, (_, i) => [`k${i}`, i]))), {
    ...Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`k${i}`, i])),
    '[more]': 2,
  })
  t.is(copy('x'.repeat(501)), `${'x'.repeat(500)}[1 more]`)
  const wide = copy(Array.from({ length: 50 }, () => new Array(50).fill(0))) as unknown[][]
  const values = wide.flat().filter((value) => value === 0).length + wide.filter(Array.isArray).length
  t.true(values <= 1_000 && values > 900, String(values))
})

test('snapshot copies a state as plain data, without getters, methods and endless circles', (t) => {
  const { clock } = manualRuntime()
  const circle: Record<string, unknown> = { n: 1 }
  circle.self = circle
  const state = {
    circle,
    map: new Map([['k', new Set([1])]]),
    bytes: new Uint8Array(9),
    at: new Date(0),
    error: new TypeError('bad'),
    big: 5n,
    gone: undefined,
    not: Number.NaN,
    promise: Promise.resolve(),
    method: () => 1,
    get danger(): never {
      throw new Error('called')
    },
    ['__proto__']: { polluted: true },
  }

  const copied = copyState(state, { depth: 2 }, clock) as Record<string, unknown>

  t.deepEqual(JSON.parse(JSON.stringify(copied)), {
    circle: { n: 1, self: { n: 1, self: '[Object]' } },
    map: { '[Map]': 1, entries: [['k', '[Set]']] },
    bytes: '[Uint8Array of 9 bytes]',
    at: '[1970-01-01T00:00:00.000Z]',
    error: '[TypeError: bad]',
    big: '5n',
    gone: '[undefined]',
    not: '[NaN]',
    promise: '[Promise]',
    danger: '[getter]',
    ['__proto__']: { polluted: true },
  })
  t.is(Reflect.get(copied, 'polluted'), undefined)
})

test('snapshot copies for 5 ms at most, and marks what it leaves out', (t) => {
  let nowMs = 0
  const clock = { now: () => (nowMs += 1), wall: () => 0 }
  const state = Array.from({ length: 100 }, () => new Array(100).fill(1))

  const copied = copyState(state, { entries: 1_000, values: 1_000_000 }, clock) as unknown[]

  t.is(copied.at(-1), '[96 more]')
})

// Suspension

test('a suspended actor handles no message until it resumes, and then all of them in order', async (t) => {
  const { runtime, system } = await start()
  const got: number[] = []
  const ref = system.spawn(actor('w', () => ({ take: (n: number) => void got.push(n) })))
  ref.tell('take', 1)
  await runtime.settle()

  t.true(system.suspend(ref))
  for (const n of [2, 3]) ref.tell('take', n)
  const asked = ref.ask('take', 4)
  await runtime.settle()
  t.deepEqual(got, [1])
  t.like(system.snapshot(ref), { status: 'suspended', queued: 3 })

  t.true(system.resume(ref))
  await runtime.settle()
  await asked
  t.deepEqual(got, [1, 2, 3, 4])
  t.is(system.snapshot(ref)?.status, 'running')
})

test('suspend does not affect the running handler, restarts and stops', async (t) => {
  const { runtime, system } = await start()
  let release = (): void => {}
  let ended = 0
  const slow = actor('slow', () => ({
    wait: async () => {
      await new Promise<void>((resolve) => {
        release = resolve
      })
      ended++
      throw new Error('on purpose')
    },
    count: () => ++ended,
  }))
  const ref = system.spawn(slow, { supervise: oneForOne({ backoff: { minMs: 10, jitter: 0 } }) })
  ref.tell('wait')
  ref.tell('count')
  await runtime.settle()

  system.suspend(ref)
  release()
  await runtime.advance(1_000)

  t.is(ended, 1)
  t.like(system.snapshot(ref), { status: 'suspended', restarts: 1, queued: 1 })
  let stopped = false
  void system.stop(ref).then(() => {
    stopped = true
  })
  await runtime.settle()
  t.true(stopped)
  t.false(system.suspend(ref))
  t.false(system.resume(ref))
})

// Counters

test('stats count actors, messages handled, failures, restarts and dead letters by reason', async (t) => {
  const { runtime, system } = await start()
  await runtime.settle()
  const before = system.stats()
  const ref = system.spawn(worker, { supervise: oneForOne({ backoff: { minMs: 10, jitter: 0 } }) })
  const brief = system.spawn(worker)
  for (let i = 0; i < 1_000; i++) ref.tell('work')
  ref.tell('fail')
  ref.tell('work')
  await runtime.advance(1_000)
  void system.stop(brief)
  await runtime.settle()
  brief.tell('work')
  brief.tell('work')
  await runtime.settle()

  const { actors, actorsStarted, messagesHandled, ...rest } = system.stats()

  t.is(actors, before.actors + 1)
  t.is(actorsStarted, before.actorsStarted + 2)
  t.is(messagesHandled - before.messagesHandled, 1_002)
  t.deepEqual(rest, { failures: 1, restarts: 1, systemBacklogs: 0, deadLetters: { stopped: 2 }, remote: null })
})

slowTest('stats count each message once, wherever it waits', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(fc.record({ to: fc.nat(3), count: fc.integer({ min: 1, max: 300 }), settle: fc.boolean() }), {
        maxLength: 12,
      }),
      fc.constantFrom(0, 0.02, 1),
      async (steps, costMs) => {
        const runtime = manualRuntime()
        let nowMs = 0
        const clock = { now: () => runtime.clock.now() + nowMs, wall: () => 0 }
        const system = await createSystem({ name: 'a', runtime: { ...runtime, clock }, log: false })
        let handled = 0
        const busy = actor('busy', () => ({
          work: (wait: boolean) => {
            nowMs += costMs
            handled++
            return wait ? Promise.resolve() : undefined
          },
        }))
        const refs = Array.from({ length: 4 }, () => system.spawn(busy))
        for (const { to, count, settle } of steps) {
          for (let i = 0; i < count; i++) refs[to]?.tell('work', i % 50 === to)
          if (settle) await runtime.settle()
        }
        await runtime.settle()

        t.is(
          handled,
          steps.reduce((sum, { count }) => sum + count, 0),
        )
        t.is(system.stats().messagesHandled, handled)
      },
    ),
    { numRuns: 60 },
  )
})

// Stuck handlers and slow turns

interface Slow {
  wait: () => Promise<void>
  quick: () => Promise<void>
  go: () => void
}
const Slow = protocol<Slow>('slow')

interface Lossy {
  lose: () => Promise<void>
  get: () => string
}

async function startSlow(options: Partial<CreateSystemOptions> = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, ...options })
  const stuck: Extract<SystemEvent, { type: 'stuck-handler' }>[] = []
  system.events.subscribe((event) => event.type === 'stuck-handler' && stuck.push(event))
  const gates: (() => void)[] = []
  const slow = actor(Slow, () => ({
    wait: () => new Promise<void>((resolve) => gates.push(resolve)),
    quick: async () => {},
    go: () => {},
  }))
  return { runtime, system, stuck, gates, ref: system.spawn(slow, { name: 'slow' }) }
}

test('a handler pending for more than 20 s is reported once, by path, message and what waits behind it', async (t) => {
  const { runtime, ref, stuck, gates } = await startSlow()
  ref.tell('wait')
  ref.tell('go')

  await runtime.advance(19_999)
  t.is(stuck.length, 0)
  await runtime.advance(5_001)
  await runtime.advance(100_000)

  t.deepEqual(stuck, [{ type: 'stuck-handler', path: '/user/slow', message: 'wait', pendingMs: 20_000, queued: 1 }])
  // The next one is another handler, though it is the same actor's.
  gates[0]?.()
  ref.tell('wait')
  await runtime.advance(25_000)
  t.is(stuck.length, 2)
})

test('handlers that end in time are not reported, however many there are one after the other', async (t) => {
  const { runtime, ref, stuck, gates } = await startSlow()

  for (let i = 0; i < 30; i++) {
    ref.tell('wait')
    ref.tell('quick')
    await runtime.advance(2_000)
    gates.pop()?.()
  }
  await runtime.advance(100_000)

  t.deepEqual(stuck, [])
})

test('a handler of an actor that has ended meanwhile is not reported', async (t) => {
  const { runtime, system, ref, stuck } = await startSlow()
  ref.tell('wait')
  await runtime.settle()

  void system.stop(ref)
  await runtime.advance(60_000)

  t.deepEqual(stuck, [])
})

test('stuckHandlerMs sets the limit, and one timer looks after all handlers, only while one is pending', async (t) => {
  const runtime = manualRuntime()
  const background: number[] = []
  const counting: Runtime = {
    ...runtime,
    scheduler: {
      ...runtime.scheduler,
      after: (delayMs, task, isBackground) => {
        if (isBackground === true) background.push(delayMs)
        return runtime.scheduler.after(delayMs, task)
      },
    },
  }
  const { system, ref, stuck, gates } = await startSlow({ runtime: counting, stuckHandlerMs: 400 })
  const others = Array.from({ length: 50 }, (_, i) =>
    system.spawn(
      actor('o', () => ({ hang: () => new Promise(() => {}) })),
      { name: `o${i}` },
    ),
  )
  ref.tell('go')
  await runtime.advance(1_000)
  t.deepEqual(background, [])

  ref.tell('wait')
  for (const other of others) other.tell('hang')
  await runtime.advance(400)

  t.is(stuck.length, 51)
  t.deepEqual(background, [100, 100, 100, 100, 100])
  for (const other of others) void system.stop(other)
  gates[0]?.()
  await runtime.advance(20_000)
  const looks = background.length
  await runtime.advance(20_000)
  t.is(background.length, looks)
})

/** An actor whose `lose` awaits what never comes, and what has been seen of it. */
async function lossy(overdueHandlerMs: number | undefined) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, supervise: alwaysRestart })
  const failures: unknown[] = []
  system.events.subscribe((event) => event.type === 'actor-failed' && failures.push(event.error))
  const setup = () => ({ lose: () => new Promise<void>(() => {}), get: () => 'row' })
  const ref = system.spawn(actor('lossy', setup, overdueHandlerMs === undefined ? {} : { overdueHandlerMs }), {
    name: 'l',
  })
  return { runtime, ref, failures }
}

test('an ask that has timed out says its time in whole ms', async (t) => {
  const { runtime, ref } = await lossy(undefined)
  // An ask made in a handler gets the rest of the time of the ask handled there: a fraction, for example.
  const lost = t.throwsAsync(ref.ask('lose', undefined, { timeoutMs: 889.25 }), { message: /no reply within 890 ms;/ })
  await runtime.advance(1_000)
  await lost
})

test('an actor with overdueHandlerMs fails if a handler goes on that long after its ask, and others wait', async (t) => {
  const { runtime, ref, failures } = await lossy(30_000)
  const lost = t.throwsAsync(ref.ask('lose'), { message: /no reply within 5000 ms/ })
  const waiting = ref.ask('get', undefined, { timeoutMs: 60_000 })
  await runtime.advance(34_999)
  t.deepEqual(failures, [])

  // The handler still has `stopTimeoutMs` to end in.
  await runtime.advance(15_000)
  await lost
  t.is(await waiting, 'row')
  t.is(failures.length, 1)
  t.like(failures[0], { code: 'HANDLER_OVERDUE', messageName: 'lose' })
  t.regex(String(failures[0]), /\/user\/l is still handling "lose" .* a timeout and ctx\.signal/)
})

const patient: Record<string, { limitMs?: number; lose: (ref: Ref<Lossy>) => unknown; others?: number }> = {
  'was told its message': { limitMs: 30_000, lose: (ref) => ref.tell('lose') },
  'has an asker who waits': {
    limitMs: 30_000,
    lose: (ref) => ref.ask('lose', undefined, { timeoutMs: 1e9 }),
  },
  'keeps nobody waiting': { limitMs: 30_000, lose: (ref) => ref.ask('lose').catch(() => {}), others: 0 },
  'has no such limit': { lose: (ref) => ref.ask('lose').catch(() => {}) },
}
for (const [what, { limitMs, lose, others = 3 }] of Object.entries(patient))
  test(`a handler that ${what} may take any time`, async (t) => {
    const { runtime, ref, failures } = await lossy(limitMs)
    void lose(ref)
    for (let i = 0; i < others; i++) ref.tell('get')
    await runtime.advance(600_000)
    t.deepEqual(failures, [])
  })

test('slowTurnMs sets the time from which on a turn is reported as slow; without it that is 50 ms', async (t) => {
  for (const [slowTurnMs, tookMs, reports] of [
    [undefined, 49, 0],
    [undefined, 50, 1],
    [200, 199, 0],
    [10, 10, 1],
  ] as const) {
    const runtime = manualRuntime()
    let nowMs = 0
    const clock = { now: () => nowMs, wall: () => 0 }
    const slow: SystemEvent[] = []
    const system = await createSystem({
      name: 'a',
      runtime: { ...runtime, clock },
      log: false,
      ...(slowTurnMs && { slowTurnMs }),
    })
    system.events.subscribe((event) => event.type === 'slow-turn' && slow.push(event))
    const busy = actor('busy', () => ({
      work: () => {
        nowMs += tookMs
      },
    }))

    const ref = system.spawn(busy)
    await runtime.settle()
    ref.tell('work')
    await runtime.settle()

    t.is(slow.length, reports, `${slowTurnMs} ${tookMs}`)
  }
})

test('a timer in the background keeps no process alive', (t) => {
  const { scheduler } = realRuntime()
  const before = process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length

  const timer = scheduler.after(60_000, () => {}, true)

  t.is(process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length, before)
  timer.cancel()
})
