import {
  type ActorSystem,
  AskError,
  actor,
  createSystem,
  type Deferred,
  InvalidOptionError,
  type LogSink,
  protocol,
  type Ref,
  UnknownOptionError,
} from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import * as fc from 'fast-check'
import { within } from '../testing/within.ts'
import { balancer, HashBalancing, LeastConnections, node, RandomChoice, RoundRobin } from './index.ts'
import { payloadSize } from './requests/payload-size.ts'
import { PriorityQueue, type Queued } from './requests/priority-queue.ts'
import { Shedding } from './requests/request-queue.ts'
import { HedgeDelay } from './resilience/hedge-delay.ts'
import { type Limited, Limits } from './resilience/limits.ts'
import { type Ejection, type EjectOptions, OutlierEjection } from './resilience/outlier-ejection.ts'
import { RetryBudget } from './resilience/retry-budget.ts'
import { SlowStart } from './resilience/slow-start.ts'
import { Affinity } from './targets/affinity.ts'
import { Capacity, Circuit } from './targets/health.ts'

interface Work {
  /** Answers the worker's name and the job, when the test says so. */
  run: (job: string) => string
  /** Answers at once. */
  who: () => string
  note: (text: string) => void
  fail: () => void
}
const Work = protocol<Work>('work')

test('a node has no more requests in its service than maxInFlight, queues some, and refuses the rest with NODE_FULL', async (t) => {
  const { runtime, system, worker } = await stage()
  const service = worker('a')
  const ref = system.spawn(node(service.definition, { maxInFlight: 2, maxQueued: 1 }))

  const answers = ['1', '2', '3'].map((job) => ref.ask('run', job))
  const refused = await t.throwsAsync(within(runtime, ref.ask('run', '4')), { instanceOf: AskError })

  t.deepEqual(service.jobs(), ['1', '2'])
  t.like(refused, { outcome: 'failed', reason: 'refused', cause: { causeCode: 'NODE_FULL' } })
  t.like(await within(runtime, ref.ask('$report')), { inFlight: 2, queued: 1, refused: 1, draining: false })
  service.finish('1')
  t.is(await within(runtime, answers[0]!), 'a: 1')
  t.deepEqual(service.jobs(), ['2', '3'])
})

test('a draining node finishes what it accepted, refuses the rest with NODE_DRAINING, answers, and stops', async (t) => {
  const { runtime, system, worker } = await stage()
  const service = worker('a')
  const ref = system.spawn(node(service.definition, { maxInFlight: 1 }))
  const accepted = [ref.ask('run', '1'), ref.ask('run', '2')]

  const drained = ref.ask('$drain')
  const refused = await t.throwsAsync(within(runtime, ref.ask('who')))
  service.finish('1')
  await runtime.settle()
  service.finish('2')

  t.like(refused, { cause: { causeCode: 'NODE_DRAINING' } })
  t.deepEqual(await within(runtime, Promise.all(accepted)), ['a: 1', 'a: 2'])
  await within(runtime, drained)
  t.like(await t.throwsAsync(within(runtime, ref.ask('who'))), { outcome: 'not-sent' })
})

test('a tell counts as in flight until its reply is settled, for tellTimeoutMs at most', async (t) => {
  const { runtime, system, worker } = await stage()
  const service = worker('a')
  const ref = system.spawn(node(service.definition, { maxInFlight: 1, maxQueued: 0, tellTimeoutMs: 100 }))
  const full = { cause: { causeCode: 'NODE_FULL' } }

  ref.tell('run', 'settled')
  t.like(await t.throwsAsync(within(runtime, ref.ask('who'))), full)
  service.finish('settled')
  t.is(await within(runtime, ref.ask('who')), 'a')

  ref.tell('run', 'forgotten')
  await runtime.advance(90)
  t.like(await t.throwsAsync(within(runtime, ref.ask('who'))), full)
  await runtime.advance(10)
  t.is(await within(runtime, ref.ask('who')), 'a')
})

test("a node passes on the asker's deadline and the error code of its service", async (t) => {
  const { runtime, system, worker } = await stage()
  const service = worker('a')
  const ref = system.spawn(node(service.definition, { maxInFlight: 1 }))

  await t.throwsAsync(within(runtime, ref.ask('run', 'slow', { timeoutMs: 50 })), { message: /within 50 ms/ })
  await runtime.advance(1)
  t.is(await within(runtime, ref.ask('who')), 'a', 'its place is free again')
  const error = await t.throwsAsync(within(runtime, ref.ask('fail')))
  t.like(error, { cause: { causeName: 'Error', message: `${ref.path}/service failed: broken` } }, String(error))
})

test('a balancer sends asks and tells to its targets in turn', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const b = worker('b')
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets: [a.spawn(), b.spawn()] }))

  const answers = await within(runtime, Promise.all([1, 2, 3, 4].map(() => ref.ask('who'))))
  ref.tell('note', 'x')
  ref.tell('note', 'y')
  await runtime.settle()

  t.deepEqual(answers, ['a', 'b', 'a', 'b'])
  t.deepEqual([a.notes, b.notes], [['x'], ['y']])
})

test("equal keys go to the same target; chance comes from the balancer's own stream", async (t) => {
  const { runtime, system, worker } = await stage()
  const targets = ['a', 'b', 'c'].map((name) => worker(name).spawn())
  const byKey = system.spawn(balancer<Work>({ strategy: new HashBalancing(), targets, key: () => 'same' }))
  const byChance = system.spawn(balancer<Work>({ strategy: new RandomChoice(), targets }))

  const same = await within(runtime, Promise.all(Array.from({ length: 9 }, () => byKey.ask('who'))))
  const mixed = await within(runtime, Promise.all(Array.from({ length: 40 }, () => byChance.ask('who'))))

  t.is(new Set(same).size, 1)
  t.is(new Set(mixed).size, 3)
})

test('a request is refused when its key or priority function throws, and numbers are valid keys', async (t) => {
  const { runtime, system, worker } = await stage()
  const targets = ['a', 'b', 'c', 'd'].map((name) => worker(name).spawn())
  const userOf = (payload: unknown): number => (payload as { readonly user: number }).user
  const start = (options: object) =>
    system.spawn(balancer<{ who: (_: unknown) => string }>({ strategy: new HashBalancing(), targets, ...options }))
  const byKey = start({ key: (_: string, payload: unknown) => userOf(payload) })
  const byPriority = start({ key: () => 'k', priority: (_: string, payload: unknown) => userOf(payload) })

  for (const ref of [byKey, byPriority]) {
    t.like(await t.throwsAsync(within(runtime, ref.ask('who', null))), {
      outcome: 'failed',
      cause: { causeName: 'TypeError' },
    })
    ref.tell('who', null)
  }
  const noKey = await t.throwsAsync(within(runtime, byKey.ask('who', { user: {} })))
  t.like(noKey, { cause: { causeCode: 'INVALID_OPTION' } })

  const users = [...Array(20).keys()]
  const answers = () => within(runtime, Promise.all(users.map((user) => byKey.ask('who', { user }))))
  const first = await answers()
  t.is(new Set(first).size, 4)
  t.deepEqual(await answers(), first)
  t.is(typeof (await within(runtime, byPriority.ask('who', { user: 1 }))), 'string')
})

test('least connections avoids the busy target, as requests in flight are counted', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const b = worker('b')
  const ref = system.spawn(balancer<Work>({ strategy: new LeastConnections(), targets: [a.spawn(), b.spawn()] }))

  void ref.ask('run', 'long').catch(() => {})
  await runtime.settle()

  t.is(await within(runtime, ref.ask('who')), 'b')
  t.is(await within(runtime, ref.ask('who')), 'b')
})

test('requests wait in order while no target is available, until one is added or answers', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), maxInFlight: 1 }))
  const answers = ['1', '2', '3'].map((job) => ref.ask('run', job))
  await runtime.settle()
  t.like(await within(runtime, ref.ask('$report')), { queued: 3, targets: [] })

  ref.tell('$add', { ref: a.spawn() })
  for (const job of ['1', '2', '3']) {
    await runtime.settle()
    t.deepEqual(a.jobs(), [job])
    a.finish(job)
  }

  t.deepEqual(await within(runtime, Promise.all(answers)), ['a: 1', 'a: 2', 'a: 3'])
})

test('a full queue refuses with QUEUE_FULL, and a request that waits too long fails with QUEUE_TIMEOUT before its deadline', async (t) => {
  const { runtime, system } = await stage()
  const ref = system.spawn(
    balancer<Work>({ strategy: new RoundRobin(), limits: { pending: 1 }, queue: { timeoutMs: 100 } }),
  )

  const waiting = t.throwsAsync(ref.ask('who'))
  const full = await t.throwsAsync(within(runtime, ref.ask('who')))
  await runtime.advance(100)

  t.like(full, { reason: 'refused', retryable: true, cause: { causeCode: 'QUEUE_FULL' } })
  t.like(await waiting, { reason: 'refused', retryable: true, cause: { causeCode: 'QUEUE_TIMEOUT' } })
  t.like(await within(runtime, ref.ask('$report')), { queued: 0 })
})

test('requests that an ended target never handled go to another one', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const b = worker('b')
  const first = a.spawn()
  const second = b.spawn()
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets: [first, second] }))
  await within(runtime, system.stop(first))

  t.deepEqual(await within(runtime, Promise.all([ref.ask('who'), ref.ask('who'), ref.ask('who')])), ['b', 'b', 'b'])
  t.is((await within(runtime, ref.ask('$report'))).targets.length, 1)
})

test('requests that a stopped node has not begun go to another one', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const b = worker('b')
  const first = system.spawn(node(a.definition, { maxInFlight: 1 }))
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets: [first] }))
  const answers = ['begun', 'queued', 'queued too'].map((job) => ref.ask('run', job))
  await runtime.settle()

  const stopped = system.stop(first)
  await within(runtime, ref.ask('$add', { ref: b.spawn() }))
  await runtime.settle()
  t.deepEqual([a.jobs(), b.jobs()], [['begun'], ['queued', 'queued too']])
  for (const job of b.jobs()) b.finish(job)
  t.deepEqual(await within(runtime, Promise.all(answers.slice(1))), ['b: queued', 'b: queued too'])

  a.finish('begun')
  t.is(await within(runtime, answers[0]!), 'a: begun')
  await within(runtime, stopped)
})

test('requests in the mailbox of a service that ends go to another target', async (t) => {
  const { runtime, system, worker } = await stage()
  const b = worker('b')
  let begun = 0
  const blocking = actor(Work, (ctx) => ({
    run: () => {
      begun++
      return new Promise<string>((resolve) => ctx.signal.addEventListener('abort', () => resolve('a')))
    },
    who: () => 'a',
    note: () => {},
    fail: () => {},
  }))
  const first = system.spawn(node(blocking))
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets: [first] }))
  const answers = [1, 2, 3].map(() => ref.ask('who'))
  const running = ref.ask('run', 'x')
  const behind = [ref.ask('who'), ref.ask('who')]
  t.deepEqual(await within(runtime, Promise.all(answers)), ['a', 'a', 'a'])

  const stopped = system.stop(first)
  await within(runtime, ref.ask('$add', { ref: b.spawn() }))
  t.deepEqual(await within(runtime, Promise.all([running!, ...behind])), ['a', 'b', 'b'])
  t.is(begun, 1)
  await within(runtime, stopped)
})

test('a request of unknown outcome is not sent again, unless it is idempotent', async (t) => {
  for (const idempotent of [[], ['run']] as const) {
    const { runtime, system, worker } = await stage()
    const a = worker('a')
    const b = worker('b')
    const targets = [a.spawn(), b.spawn()]
    const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets, idempotent }))
    const answer = ref.ask('run', 'job')
    await runtime.settle()

    await within(runtime, system.stop(targets[0]!))
    await runtime.settle()

    t.deepEqual(b.jobs(), idempotent.length > 0 ? ['job'] : [])
    if (idempotent.length > 0) b.finish('job')
    if (idempotent.length > 0) t.is(await within(runtime, answer), 'b: job')
    else t.like(await t.throwsAsync(within(runtime, answer)), { cause: { causeCode: 'ASK_UNKNOWN' } })
  }
})

test('requests refused by a full or draining node go to another one', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const b = worker('b')
  const full = system.spawn(node(a.definition, { maxInFlight: 1, maxQueued: 0 }))
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets: [full, b.spawn()] }))
  void full.ask('run', 'long').catch(() => {})

  t.deepEqual(await within(runtime, Promise.all([ref.ask('who'), ref.ask('who')])), ['b', 'b'])
  a.finish('long')
  await runtime.advance(20)
  t.deepEqual((await within(runtime, Promise.all([ref.ask('who'), ref.ask('who')]))).sort(), ['a', 'b'])
  void full.ask('run', 'last').catch(() => {})
  void full.ask('$drain')
  t.deepEqual(await within(runtime, Promise.all([ref.ask('who'), ref.ask('who')])), ['b', 'b'])
})

test('a balancer follows the actors registered under a protocol', async (t) => {
  const { runtime, system, worker } = await stage()
  const ref = system.spawn(balancer({ strategy: new RoundRobin(), follow: Work }))
  const early = ref.ask('who')
  await runtime.settle()

  const target = worker('a').spawn()
  system.register(Work, target)
  t.is(await within(runtime, early), 'a')
  await within(runtime, system.stop(target))
  await runtime.settle()
  t.deepEqual((await within(runtime, ref.ask('$report'))).targets, [])
})

test('a followed target that was removed or drained stays out when others register, until it is added again', async (t) => {
  const { runtime, system, worker } = await stage()
  const ref = system.spawn(balancer({ strategy: new RoundRobin(), follow: Work }))
  const [drained, removed, kept, late] = ['a', 'b', 'c', 'd'].map((name) => worker(name).spawn()) as Ref<Work>[]
  const targets = async () => (await within(runtime, ref.ask('$report'))).targets.map((target) => target.ref.id)
  for (const each of [drained!, removed!, kept!]) system.register(Work, each)
  await runtime.settle()

  await within(runtime, ref.ask('$drain', drained!))
  await within(runtime, ref.ask('$remove', removed!))
  system.register(Work, late!)
  await runtime.settle()
  t.deepEqual(await targets(), [kept!.id, late!.id])

  await within(runtime, ref.ask('$add', drained!))
  await within(runtime, system.stop(late!))
  t.deepEqual(await targets(), [kept!.id, drained!.id])
})

test('an error that a handler answers with goes to the asker, and to no other target', async (t) => {
  const { runtime, system, worker } = await stage()
  const a = worker('a')
  const b = worker('b')
  const ref = system.spawn(balancer<Work>({ strategy: new RoundRobin(), targets: [a.spawn(), b.spawn()] }))

  const error = await t.throwsAsync(within(runtime, ref.ask('fail')))

  t.like(error, { outcome: 'failed', cause: { causeName: 'Error' } })
  t.is(await within(runtime, ref.ask('who')), 'b')
})

test('a balancer rejects invalid options and unknown control messages', async (t) => {
  const { runtime, system, worker } = await stage()
  const misspelt = { strategy: new RoundRobin(), maxInflight: 1 }
  const ref: Ref<{ $stop: () => void }> = system.spawn(
    balancer<Work & { $stop: () => void }>({ strategy: new RoundRobin(), targets: [] }),
  )

  t.throws(() => balancer<Work>(misspelt), { instanceOf: UnknownOptionError, message: /"maxInFlight"/ })
  // @ts-expect-error the name of a protocol is not the protocol
  t.throws(() => balancer({ strategy: new RoundRobin(), follow: 'work' }), { instanceOf: InvalidOptionError })
  // A text would be appended where weights are added up.
  const weight = '2' as unknown as number
  t.throws(() => balancer<Work>({ strategy: new RoundRobin(), targets: [{ ref: worker('a').spawn(), weight }] }), {
    instanceOf: InvalidOptionError,
    message: /"weight" must be a number above 0/,
  })
  t.throws(() => node(worker('a').definition, { maxInFlight: 0 }), { instanceOf: InvalidOptionError })
  t.like(await t.throwsAsync(within(runtime, ref.ask('$stop'))), { cause: { causeCode: 'UNKNOWN_CONTROL' } })
})

test('a node logs an unknown control message whose sender does not wait for an answer', async (t) => {
  const runtime = manualRuntime()
  const lines: string[] = []
  const log: LogSink = (level, _path, message) => void lines.push(`${level} ${message}`)
  const system = await createSystem({ name: 'test', runtime, log })
  const ref: Ref<{ $drian: () => void }> = system.spawn(
    node(actor<Work & { $drian: () => void }>('work', () => ({}) as never)),
  )
  ref.tell('$drian')
  await runtime.settle()
  t.deepEqual(lines, ['warn rejected "$drian", which was sent with tell'])
  await within(runtime, system.stop())
})

async function stage() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  return { runtime, system, worker: (name: string) => worker(system, name) }
}

/** An actor whose jobs end when the test says so. */
function worker(system: ActorSystem, name: string) {
  const running = new Map<string, Deferred<string>>()
  const notes: string[] = []
  const definition = actor(Work, (ctx) => ({
    run: (job) => {
      const reply = ctx.reply<string>()
      running.set(job, reply)
      return reply
    },
    who: () => name,
    note: (text) => void notes.push(text),
    fail: () => {
      throw new Error('broken')
    },
  }))
  return {
    definition,
    notes,
    spawn: (): Ref<Work> => system.spawn(definition, { name, stopTimeoutMs: 10 }),
    jobs: () => [...running.keys()],
    finish: (job: string) => {
      running.get(job)!.resolve(`${name}: ${job}`)
      running.delete(job)
    },
  }
}

// Mechanisms on their own

// Outlier ejection

test('ejection: the fifth failure in a row takes a target out for 30 s, a success in between starts anew', (t) => {
  const outliers = ejection(3)

  t.deepEqual(repeat(4, () => outliers.ended('a', true, 1_000)).flat(), [])
  t.deepEqual(outliers.ended('a', false, 1_000), [])
  t.deepEqual(repeat(4, () => outliers.ended('a', true, 1_000)).flat(), [])
  t.deepEqual(brief(outliers.ended('a', true, 1_000)), [['a', 31_000]])
})

test('ejection: each time is 30 s longer, at most 300 s; 10 s of successes take one time off', (t) => {
  const outliers = ejection(3, { sweepMs: 1e9 })
  let nowMs = 0
  const outForMs = repeat(12, () => {
    const [{ untilMs }] = fail(outliers, 'a', 5, nowMs) as [Ejection]
    const forMs = untilMs - nowMs
    nowMs = untilMs
    return forMs / 1_000
  })
  t.deepEqual(outForMs, [30, 60, 90, 120, 150, 180, 210, 240, 270, 300, 300, 300])

  const forgiving = ejection(3)
  fail(forgiving, 'a', 5, 0)
  for (const nowMs of [30_000, 40_000]) forgiving.ended('a', false, nowMs)
  t.deepEqual(brief(fail(forgiving, 'a', 5, 40_000)), [['a', 70_000]])
  t.deepEqual(brief(fail(forgiving, 'a', 5, 900_000)), [['a', 960_000]], 'time without requests takes nothing off')
})

test('ejection: at most 10 % of the targets are out at once, but one always may be', (t) => {
  for (const [targets, most] of [
    [2, 1],
    [19, 1],
    [20, 2],
    [35, 3],
  ] as const) {
    const outliers = ejection(targets)
    const out = names(targets).flatMap((id) => fail(outliers, id, 50, 0))
    t.is(out.length, most, `${targets} targets`)
    t.is(outliers.total, most)
  }
})

test('ejection: success rates below mean - 1.9 deviations are out at the sweep, from 5 targets and 100 requests each', (t) => {
  const sweep = (targets: number, requests: number): readonly Ejection[] => {
    const outliers = ejection(targets, { failures: 1e9 })
    // a answers 70 %, the others 99 %: with ten of them the mean is 96.1 %, the deviation 8.7 points.
    for (const id of names(targets)) {
      const failures = requests * (id === 'a' ? 0.3 : 0.01)
      for (let i = 0; i < requests; i++) outliers.ended(id, i < failures, 9_999)
    }
    return outliers.ended('b', false, 10_000)
  }

  t.deepEqual(brief(sweep(10, 100)), [['a', 40_000]])
  t.deepEqual(sweep(10, 99), [], 'too few requests')
  t.deepEqual(sweep(4, 100), [], 'too few targets')
})

// Circuit

test('circuit: open until its time is over, then one trial at a time, closed once a trial ends well', (t) => {
  const circuit = new Circuit()
  t.deepEqual([circuit.state(0), circuit.begin(0)], ['closed', false])
  circuit.open(1_000)

  t.deepEqual([circuit.state(999), circuit.admits(999), circuit.changesAtMs(0)], ['open', false, 1_000])
  t.deepEqual([circuit.state(1_000), circuit.admits(1_000)], ['half-open', true])
  t.true(circuit.begin(1_000))
  t.deepEqual([circuit.admits(1_000), circuit.begin(1_000)], [false, false])
  t.false(circuit.tried(false))
  t.true(circuit.begin(1_100), 'the next one is a trial too')
  circuit.open(2_500)
  t.false(circuit.tried(true), 'it was opened again meanwhile')
  t.true(circuit.begin(2_500))
  t.true(circuit.tried(true))
  t.is(circuit.state(2_500), 'closed')
})

test('capacity: a refusal bounds it to the present requests, then to 1, 3, 7 more, and is forgotten in the end', (t) => {
  const capacity = new Capacity(20)
  t.is(capacity.size(0), Number.POSITIVE_INFINITY)

  capacity.refused(5, 100)

  t.deepEqual(
    [100, 119, 120, 140, 160].map((at) => capacity.size(at)),
    [5, 5, 6, 8, 12],
  )
  t.is(capacity.growsAtMs(125), 140)
  capacity.refused(7, 160)
  t.is(capacity.size(160), 7)
  const laterMs = 160 + 21 * 20
  capacity.reached(laterMs)
  t.is(capacity.size(laterMs), Number.POSITIVE_INFINITY)
  t.is(capacity.growsAtMs(1_000), Number.POSITIVE_INFINITY)
})

test('capacity: a silent target gets at most 63 more, as refusals may be on their way', (t) => {
  const capacity = new Capacity(20)
  capacity.refused(5, 100)

  t.deepEqual(
    [200, 220, 5_000].map((at) => capacity.size(at)),
    [36, 68, 68],
  )
  t.deepEqual([capacity.growsAtMs(200), capacity.growsAtMs(220)], [220, Number.POSITIVE_INFINITY])
  capacity.reached(230)
  t.deepEqual([capacity.size(239), capacity.size(240)], [68, 132])
})

test('capacity: an unreachable target gets nothing for a second, then one request, and more when it answers', (t) => {
  const capacity = new Capacity(20)
  capacity.away(1_000, 0)

  t.deepEqual(
    [0, 999, 1_000, 1_999, 2_000].map((at) => capacity.size(at)),
    [0, 0, 1, 1, 3],
  )
  t.deepEqual(
    [capacity.isAway(999), capacity.isAway(1_000), capacity.growsAtMs(5), capacity.growsAtMs(1_000)],
    [true, false, 1_000, 2_000],
  )
  capacity.reached(1_500)
  t.deepEqual(
    [1_500, 1_520, 1_540].map((at) => capacity.size(at)),
    [1, 2, 4],
  )
})

// Slow start

test('slow start: with a window of 60 s half the share after 30 s, a tenth after 1 s, all of it after 60 s', (t) => {
  const start = new SlowStart()

  t.deepEqual(
    [0, 1_000, 6_000, 30_000, 45_000, 60_000, Infinity].map((ms) => start.share(ms)),
    [0.1, 0.1, 0.1, 0.5, 0.75, 1, 1],
  )
  t.is(new SlowStart({ aggression: 2 }).share(15_000), 0.5)
  t.is(new SlowStart({ minShare: 0.01 }).share(0), 0.01)
  t.is(new SlowStart({ windowMs: 500 }).share(250), 0.5)
})

// Retry budget

test('retry budget: a fifth of the requests of the last 10 s, and 10 a second', (t) => {
  const budget = new RetryBudget()
  t.is(budget.left(0), 100)
  for (let i = 0; i < 50; i++) budget.earn(0)
  t.is(budget.left(0), 110)

  t.is(repeat(200, () => budget.spend(0)).filter(Boolean).length, 110)
  t.deepEqual([budget.spent, budget.refused], [110, 90])
  t.is(budget.left(9_999), 0)
  t.is(budget.left(10_000), 100, 'what was earned and spent 10 s ago is forgotten')
})

test('retry budget: whatever happens, no more than a fifth and 10 a second are spent in any 10 s', async (t) => {
  const step = fc.record({ afterMs: fc.nat(900), requests: fc.nat(40), retries: fc.nat(60) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const budget = new RetryBudget()
      const log: { atMs: number; requests: number; spent: number }[] = []
      let nowMs = 0
      for (const { afterMs, requests, retries } of steps) {
        nowMs += afterMs
        for (let i = 0; i < requests; i++) budget.earn(nowMs)
        log.push({ atMs: nowMs, requests, spent: repeat(retries, () => budget.spend(nowMs)).filter(Boolean).length })
        // A second slice of its own time may have gone already, so nine seconds are sure.
        const lately = log.filter(({ atMs }) => atMs > nowMs - 9_000)
        const earned = log.filter(({ atMs }) => atMs > nowMs - 11_000)
        const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
        const most = 100 + 0.2 * sum(earned.map((entry) => entry.requests)) + 1e-6
        if (sum(lately.map(({ spent }) => spent)) > most) return false
      }
      return true
    }),
    { numRuns: 50 },
  )
  t.pass()
})

// Hedging

test('hedging: an answer is late after the 95th percentile, which is unknown before 20 answers', (t) => {
  const hedge = new HedgeDelay()
  for (let i = 1; i < 20; i++) hedge.answered(i)
  t.is(hedge.delayMs, Number.POSITIVE_INFINITY)
  hedge.answered(20)
  t.is(hedge.delayMs, 19)

  for (let round = 0; round < 3; round++) for (let i = 1; i <= 100; i++) hedge.answered(i)
  t.true(Math.abs(hedge.delayMs - 95) <= 2, String(hedge.delayMs))
  t.is(lateAfter(new HedgeDelay({ minDelayMs: 30 }), 20), 30)
})

// Limits

test('limits: each priority has its own; overflows are counted, and unused priorities forgotten', (t) => {
  const limits = new Limits({ pending: 1, inFlight: 2, retries: 0 })

  t.deepEqual(
    repeat(3, () => take(limits, 'inFlight', 0)),
    [true, true, false],
  )
  t.true(take(limits, 'inFlight', 7))
  t.true(take(limits, 'pending', 7))
  t.false(limits.hasRoom('pending', 7))
  t.false(take(limits, 'retries', 7))
  t.deepEqual(limits.overflows, { inFlight: 1, pending: 0, retries: 1 })
  t.deepEqual(limits.usages, [
    { priority: 0, inFlight: 2, pending: 0, retries: 0 },
    { priority: 7, inFlight: 1, pending: 1, retries: 0 },
  ])
  limits.leave('pending', 7)
  limits.leave('inFlight', 7)
  t.deepEqual(
    limits.usages.map(({ priority }) => priority),
    [0],
  )
})

test('each mechanism rejects invalid options', (t) => {
  const misspelt = { failure: 5, share: 1, minAnswer: 1, window: 1, maxKey: 1, pendings: 1, wait: 1 }
  const doors: ((options: object) => unknown)[] = [
    (options) => new OutlierEjection(options, 0),
    (options) => new SlowStart(options),
    (options) => new RetryBudget({ ...options, share: 0.1 }),
    (options) => new HedgeDelay(options),
    (options) => new Limits(options),
    (options) => new Shedding(options),
    (options) => new Affinity(options),
  ]

  for (const open of doors)
    t.throws(() => open(misspelt), { instanceOf: UnknownOptionError, message: /did you mean|known/ })
})

function ejection(targets: number, options: EjectOptions = {}): OutlierEjection {
  const outliers = new OutlierEjection(options, 0)
  outliers.members(names(targets))
  return outliers
}

function fail(outliers: OutlierEjection, id: string, times: number, nowMs: number): readonly Ejection[] {
  return repeat(times, () => outliers.ended(id, true, nowMs).map((ejected) => ({ ...ejected }))).flat()
}

function brief(ejections: readonly Ejection[]): [id: string, untilMs: number][] {
  return ejections.map(({ id, untilMs }) => [id, untilMs])
}

function take(limits: Limits, what: Limited, priority: number): boolean {
  const admitted = limits.admits(what, priority)
  if (admitted) limits.enter(what, priority)
  return admitted
}

function lateAfter(hedge: HedgeDelay, answers: number): number {
  for (let i = 1; i <= answers; i++) hedge.answered(i)
  return hedge.delayMs
}

/** a, b, ... and so on. */
function names(count: number): string[] {
  return Array.from({ length: count }, (_, i) => (i < 26 ? String.fromCharCode(97 + i) : `t${i}`))
}

function repeat<T>(times: number, act: () => T): T[] {
  return Array.from({ length: times }, act)
}

test('queue: serves the newest first on demand, and skips priorities that may not be sent', (t) => {
  const queue = new PriorityQueue<Queued>()
  for (const sequence of [1, 2, 3, 4]) queue.add(queued(sequence, sequence % 2))

  t.is(queue.take(true, () => true)?.sequence, 4)
  t.is(queue.take(true, (priority) => priority === 1)?.sequence, 3)
  t.is(
    queue.take(false, () => false),
    null,
  )
  t.deepEqual(
    queue.takeLate(({ sequence }) => sequence < 2).map(({ sequence }) => sequence),
    [1],
  )
  t.deepEqual(takeAll(queue), [2])
})

test('queue: behaves like a sorted list', async (t) => {
  const act = fc.record({ what: fc.constantFrom('add', 'add', 'take', 'newest', 'remove', 'back'), which: fc.nat(99) })
  await fc.assert(
    fc.property(fc.array(act, { maxLength: 200 }), (acts) => {
      const queue = new PriorityQueue<Queued>()
      let twin: Queued[] = []
      const taken: Queued[] = []
      acts.forEach(({ what, which }, i) => {
        const add = (request: Queued): void => {
          queue.add(request)
          twin.push(request)
          twin.sort((a, b) => a.priority - b.priority || a.sequence - b.sequence)
        }
        const take = (got: Queued | null, expected: Queued | undefined): void => {
          if (got !== (expected ?? null)) throw new Error(`step ${i}: ${got?.sequence}, not ${expected?.sequence}`)
          twin = twin.filter((request) => request !== expected)
          if (got !== null) taken.push(got)
        }
        if (what === 'add') add(queued(i, which % 3))
        if (what === 'back' && taken.length > 0) add(taken.splice(which % taken.length, 1)[0]!)
        if (what === 'take')
          take(
            queue.take(false, () => true),
            twin[0],
          )
        if (what === 'newest')
          take(
            queue.take(true, () => true),
            twin.findLast(({ priority }) => priority === twin[0]!.priority),
          )
        const victim = twin[which % Math.max(1, twin.length)]
        if (what === 'remove' && victim !== undefined) take(queue.remove(victim) ? victim : null, victim)
      })
      return queue.size === twin.length && queue.sizeBytes === 10 * twin.length
    }),
    { numRuns: 200 },
  )
  t.pass()
})

test('shedding: a queue is overloaded when it was not empty for 100 ms, unless no target is reachable', (t) => {
  const shedding = new Shedding()
  shedding.rest(1_000)

  t.deepEqual(
    [1_100, 1_101].map((at) => shedding.isOverloaded(at)),
    [false, true],
  )
  shedding.rest(1_200)
  t.false(shedding.isOverloaded(1_300))
  t.is(shedding.waitMs, 5)
})

test('payloadSize estimates the bytes of a payload from at most 1,000 values', (t) => {
  t.is(payloadSize('four'), 8)
  t.is(payloadSize({ body: new Uint8Array(5_000) }), 32 + 8 + 5_000)
  t.is(payloadSize(new Map([['k', [1, 2]]])), 32 + 2 + 32 + 16)
  t.is(payloadSize(undefined), 8)
  const circle: unknown[] = []
  circle.push(circle)
  t.is(payloadSize(circle), 32_000)
})

function takeAll(queue: PriorityQueue<Queued>): number[] {
  const taken: number[] = []
  for (let next = queue.take(false, () => true); next !== null; next = queue.take(false, () => true)) {
    taken.push(next.sequence)
  }
  return taken
}

function queued(sequence: number, priority = 0): Queued {
  return { sequence, priority, owner: sequence % 4, sizeBytes: 10 }
}

test('affinity: a key keeps its target while it is used, and further keys overflow until they may have expired', (t) => {
  const affinity = new Affinity({ maxKeys: 2, ttlMs: 100 })
  affinity.settle('k', 'a', 0)
  affinity.settle('l', 'b', 0)
  affinity.settle('k', 'a', 50)

  t.deepEqual([affinity.homeOf('k', 149), affinity.homeOf('l', 99)], ['a', 'b'])
  affinity.settle('m', 'c', 60)
  t.deepEqual(
    ['k', 'l', 'm'].map((key) => affinity.homeOf(key, 60)),
    ['a', 'b', undefined],
  )
  t.deepEqual([affinity.overflows(159), affinity.overflows(160)], [true, false])
  t.is(affinity.homeOf('k', 150), undefined)
  affinity.settle('n', 'c', 1_000)
  t.is(affinity.size, 1, 'those that are over leave with the next one')
})
