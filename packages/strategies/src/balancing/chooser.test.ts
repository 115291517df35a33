// [slow]
import {
  type ActorSystem,
  AskError,
  actor,
  createSystem,
  type Deferred,
  protocol,
  type Random,
  type Ref,
  ReplyError,
  SeededRandom,
} from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { within } from '../testing/within.ts'
import type { Reporting } from './chooser.ts'
import {
  type BalancingStrategy,
  balanced,
  balancer,
  group,
  HashBalancing,
  LeastConnections,
  LeastLoaded,
  LeastRequest,
  type LoadReport,
  node,
  PeakEwma,
  Prequal,
  pool,
  RoundRobin,
  type Target,
  TwoChoices,
  Zones,
} from './index.ts'
import { ServiceMeter } from './node.ts'
import { ErrorLoad, RecentErrors } from './recent-errors.ts'

interface Desk {
  /** Answers the number of the desk. */
  work: (job: string) => number
  note: (text: string) => void
}
const Desk = protocol<Desk>('desk')

test('balanced sends each message to the actor that the strategy picks, with no actor in between', async (t) => {
  const { runtime, desks, notes, owner } = await stage(3)
  const inTurn = balanced(desks, new RoundRobin(), owner)
  const byKey = balanced(desks, new HashBalancing(), owner)

  const answers = [1, 2, 3, 4].map(() => inTurn.ask('work', 'job'))
  const first = byKey.ask('work', 'key')
  const second = byKey.ask('work', 'key')
  t.true(inTurn.tell('note', 'x'))

  t.deepEqual(await within(runtime, Promise.all(answers)), [0, 1, 2, 0])
  t.is(await within(runtime, first), await within(runtime, second))
  t.deepEqual(notes, ['1: x'])
})

test('balanced sends an ask that reached no handler to the next target, and rejects it when there is none', async (t) => {
  const { runtime, system, desks, owner } = await stage(3)
  const ref = balanced(desks, new LeastConnections(), owner)
  await within(runtime, system.stop(desks[0]!))

  const answers = await within(runtime, Promise.all([1, 2, 3, 4].map(() => ref.ask('work', 'job'))))
  t.false(answers.includes(0))
  const error = await within(
    runtime,
    ref.ask('work', 'wrong').catch((error: unknown) => error),
  )
  t.true(error instanceof AskError && error.outcome === 'failed')

  ref.use([])
  t.false(ref.tell('note', 'x'))
  await t.throwsAsync(within(runtime, ref.ask('work', 'job')), { code: 'NO_ROUTEES' })
  ref.use([{ ref: desks[2]!, weight: 2 }])
  t.is(await within(runtime, ref.ask('work', 'job')), 2)
})

test('balanced learns from reports of nodes, and accepts their rejections, as a balancer does', async (t) => {
  const { runtime, system, owner } = await stage(0)
  const handled = [0, 0]
  const nodes = handled.map((_, i) => {
    const slow = actor(Desk, () => ({
      work: () => {
        handled[i]!++
        return new Promise<number>((done) => void runtime.scheduler.after(10, () => done(i)))
      },
      note: () => {},
    }))
    return system.spawn(node(slow))
  })
  const ref = balanced<Desk>(nodes, new LeastLoaded(), owner)
  await within(runtime, ref.ask('work', 'makes it ask who reports'))
  const others = Array.from({ length: 10 }, () => nodes[0]!.ask('work', 'of others'))
  await runtime.settle()

  const answers = await within(runtime, Promise.all([1, 2, 3].map(() => ref.ask('work', 'ours'))))

  t.deepEqual(answers, [1, 1, 1])
  await within(runtime, Promise.all(others))
})

test('balanced throws for a class in place of a strategy, and for a missing context', async (t) => {
  const { desks, owner } = await stage(1)

  t.throws(() => balanced(desks, RoundRobin as never, owner), { message: /such as new RoundRobin\(\)/ })
  t.throws(() => balanced(desks, new RoundRobin(), undefined as never), { message: /an actor's context/ })
})

test('a failed ask that is not awaited publishes an event with its target and message', async (t) => {
  const { runtime, system, desks, owner } = await stage(2)
  const unawaited: unknown[] = []
  system.events.subscribe((event) => event.type === 'unawaited-ask' && unawaited.push(event))
  const ref = balanced(desks, new RoundRobin(), owner)
  void ref.ask('work', 'wrong')
  await runtime.advance(1_000)
  t.like(unawaited, { length: 1, 0: { target: desks[0]!.path, message: 'work' } })

  // All targets are gone for a while.
  ref.use([])
  void ref.ask('work', 'job')
  // There has been none yet.
  void balanced<Desk>([], new RoundRobin(), owner).ask('work', 'job')
  const early = actor('early', (context) => {
    void balanced<Desk>([], new RoundRobin(), context).ask('work', 'job')
    return {}
  })
  system.spawn(early)
  await runtime.advance(1_000)
  t.is(unawaited.length, 4)
})

test('a failed ask without a target is an event of the system of its owner when systems share a runtime', async (t) => {
  const { runtime, system } = await stage(0)
  const other = await createSystem({ name: 'b', runtime, log: false })
  const reports: string[] = []
  for (const { name, events } of [system, other])
    events.subscribe((event) => event.type === 'unawaited-ask' && reports.push(`${name}: ${event.message}`))
  const random = new SeededRandom(1)

  for (const { name, clock } of [system, other])
    void balanced<Desk>([], new RoundRobin(), { clock, random }).ask('work', `with the clock of ${name}`)
  const asking = actor('asking', (context) => {
    void balanced<Desk>([], new RoundRobin(), context).ask('note', 'in an actor')
    return {}
  })
  system.spawn(asking)
  await runtime.advance(1_000)

  t.deepEqual(reports.sort(), ['a: note', 'a: work', 'b: work'])
})

interface Stage {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly desks: readonly Ref<Desk>[]
  readonly notes: readonly string[]
  readonly owner: { readonly clock: ManualRuntime['clock']; readonly random: SeededRandom }
}

async function stage(size: number): Promise<Stage> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const notes: string[] = []
  const desks = Array.from({ length: size }, (_, i) =>
    system.spawn(
      actor(Desk, (ctx) => ({
        work: (job) => (job === 'wrong' ? (ctx.replyError(new RangeError('no such job')) as never) : i),
        note: (text) => void notes.push(`${i}: ${text}`),
      })),
    ),
  )
  return { runtime, system, desks, notes, owner: { clock: system.clock, random: new SeededRandom(1) } }
}

interface LoadDesk {
  /** Answers when the test says so. */
  work: (job: string) => void
}
const LoadDesk = protocol<LoadDesk>('desk')

interface Table {
  rows: () => readonly unknown[]
}

test('service time is busy time divided by answers, for one request at a time and for four', (t) => {
  const single = new ServiceMeter()
  const fourfold = new ServiceMeter()
  t.is(single.meanMs, null)

  single.began(100)
  for (const atMs of [110, 120, 130]) single.answered(atMs)
  single.began(500)
  single.answered(510)
  fourfold.began(0)
  for (let i = 0; i < 200; i++) fourfold.answered(10 * (1 + Math.floor(i / 4)))

  t.is(single.meanMs, 10)
  t.true(Math.abs(fourfold.meanMs! - 2.5) < 0.5, String(fourfold.meanMs))
})

test('a node with more load than assumed rejects a request unseen, and another node gets it at once', async (t) => {
  const { runtime, system, desks, nodes, finish } = await loadStage(2)
  const front = system.spawn(balancer<LoadDesk>({ strategy: new LeastLoaded(), targets: nodes }))
  await finish([front.ask('work', 'makes it ask who reports')])

  // Others come to the one, then to the other: the balancer cannot know.
  for (const busy of [0, 1]) {
    const others = Array.from({ length: 20 }, () => nodes[busy]!.ask('work', 'of others'))
    await runtime.settle()
    const ours = Array.from({ length: 5 }, () => front.ask('work', `ours ${busy}`))
    await runtime.settle()

    const got = desks.map(({ jobs }) => jobs.filter((job) => job === `ours ${busy}`).length)
    t.deepEqual([got[busy], got[1 - busy]], [0, 5])
    await finish([...others, ...ours])
    // An old report does not exclude a target.
    await runtime.advance(10_000)
  }
  const { retries, targets } = await within(runtime, front.ask('$report'))
  t.like(retries, { spent: 0, refused: 0 })
  t.true(targets.every(({ inFlight, available }) => inFlight === 0 && available))
})

test('a target that was too busy to report its load when it joined is asked again after an answer', async (t) => {
  const { runtime, system } = await loadStage(0)
  const heard: string[] = []
  const starting = actor<LoadDesk & Reporting>({ id: 'starting' }, (ctx) => ({
    work: () => void heard.push('work'),
    $load: () => (heard.push('$load') === 1 ? (ctx.reply() as never) : [0, 5]),
    $serve: () => [heard.push('$serve'), 0, 5],
  }))
  const targets = [system.spawn(starting) as unknown as Ref<LoadDesk>]
  const front = system.spawn(balancer<LoadDesk>({ strategy: new LeastLoaded(), targets }))

  await within(runtime, Promise.all([front.ask('work', '1'), front.ask('work', '2')]))
  t.deepEqual(heard, ['$load', 'work', 'work'])
  await runtime.advance(1_100)
  for (const job of ['3', '4']) await within(runtime, front.ask('work', job))
  t.deepEqual(heard.slice(3), ['work', '$load', '$serve'])
})

test('a target that answers every message with a list is not taken for a node', async (t) => {
  for (const rows of [[], ['row'], ['row', 1], ['row', 1, null], [3, 5]]) {
    for (const strategy of [new LeastLoaded(), new Prequal()]) {
      const { runtime, system } = await loadStage(0)
      let asked = 0
      const table = actor<Record<never, never>>({ id: 'table' }, (ctx) => ({
        // Asked for ever, it would not end by itself.
        unhandled: () => (++asked > 50 ? ctx.replyError(new Error('asked again and again')) : rows),
      }))
      const targets = [system.spawn(table) as unknown as Ref<Table>]
      const front = system.spawn(balancer<Table>({ strategy, targets }))

      for (let i = 0; i < 5; i++) t.deepEqual(await within(runtime, front.ask('rows')), rows)
    }
  }
})

test('the third node takes a request whatever its load, after two have rejected it', async (t) => {
  const { runtime, system, desks, nodes, finish } = await loadStage(3)
  const fronts: ((strategy: Hopeful) => Ref<LoadDesk>)[] = [
    (strategy) => system.spawn(balancer<LoadDesk>({ strategy, targets: nodes })),
    (strategy) => system.spawn(group<LoadDesk>(nodes, { strategy })),
  ]
  for (const start of fronts) {
    const strategy = new Hopeful()
    const front = start(strategy)
    await finish([front.ask('work', 'makes it ask who reports')])
    const others = nodes.map((node) => node.ask('work', 'of others'))
    await runtime.settle()
    const before = strategy.picks

    const answer = front.ask('work', 'ours')
    await runtime.settle()

    t.is(strategy.picks - before, 3)
    t.is(desks.filter(({ jobs }) => jobs.at(-1) === 'ours').length, 1)
    await finish([...others, answer])
  }
})

test('a request that a node rejects while the group stops fails as not handled', async (t) => {
  const { runtime, system } = await loadStage(0)
  const turnDown: Deferred<unknown>[] = []
  const busy = actor<Reporting>({ id: 'busy' }, (ctx) => ({
    $load: () => [0, 5],
    $serve: () => {
      turnDown.push(ctx.reply())
      return turnDown.at(-1) as never
    },
  }))
  const strategy = new Hopeful()
  const front = system.spawn(group<LoadDesk>([system.spawn(busy) as unknown as Ref<LoadDesk>], { strategy }))
  await within(
    runtime,
    front.ask('work', 'makes it ask who reports').catch(() => {}),
  )
  const answer = front.ask('work', 'ours').catch((error) => error.cause?.causeCode ?? error.code)
  await runtime.settle()

  const stopped = system.stop(front)
  await runtime.settle()
  turnDown[0]!.resolve([20, 5])

  t.is(await within(runtime, answer), 'QUEUE_CLOSED')
  await within(runtime, stopped)
})

test('a pool sees the load of its routees without a message, whichever actor it comes from', async (t) => {
  const { runtime, system } = await loadStage(0)
  const handled: string[][] = []
  const slow = actor(LoadDesk, () => {
    const own: string[] = []
    handled.push(own)
    // The next message waits as long as the promise is pending.
    return {
      work: (job) => {
        own.push(job)
        return new Promise<void>((done) => void runtime.scheduler.after(10, done))
      },
    }
  })
  const front = system.spawn(pool(slow, { size: 4, strategy: new LeastLoaded() }))
  await within(runtime, front.ask('work', 'makes it ask who reports'))
  const { routees } = await within(runtime, front.ask('$report'))
  const busy = routees.slice(1).map(({ ref }) => ref as Ref<LoadDesk>)
  const others = busy.flatMap((routee) => Array.from({ length: 5 }, () => routee.ask('work', 'of others')))
  await runtime.settle()

  const ours = Array.from({ length: 4 }, () => front.ask('work', 'ours'))
  await within(runtime, Promise.all([...others, ...ours]))

  t.deepEqual(
    handled.map((own) => own.filter((job) => job === 'ours').length),
    [4, 0, 0, 0],
  )
})

/** Visits the targets in turn, and reports each as idle. */
class Hopeful extends LeastLoaded {
  picks = 0

  override pick<T extends Target>(targets: readonly T[]): T | undefined {
    return targets[this.picks++ % targets.length]
  }

  override atMost(): number {
    return 0
  }
}

interface LoadStage {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly desks: readonly { readonly jobs: readonly string[] }[]
  readonly nodes: readonly Ref<LoadDesk>[]
  /** Has all desks finish what they have, until these are answered. */
  finish(asks: readonly Promise<unknown>[]): Promise<void>
}

async function loadStage(size: number): Promise<LoadStage> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const desks = Array.from({ length: size }, () => ({ jobs: [] as string[], open: [] as Deferred<void>[] }))
  const nodes = desks.map(({ jobs, open }) => {
    const desk = actor(LoadDesk, (ctx) => ({
      work: (job) => {
        jobs.push(job)
        open.push(ctx.reply())
        return open.at(-1) as never
      },
    }))
    return system.spawn(node(desk))
  })
  const finish = async (asks: readonly Promise<unknown>[]): Promise<void> => {
    await runtime.settle()
    for (const { open } of desks) for (const reply of open.splice(0)) reply.resolve()
    await within(runtime, Promise.all(asks))
  }
  return { runtime, system, desks, nodes, finish }
}

interface Work {
  /** Takes 10 ms, or answers an error at once. */
  do: (job: { readonly isBad: boolean }) => string
}
const Work = protocol<Work>('work')

const strategies: Record<string, (random: Random) => BalancingStrategy> = {
  'least connections': () => new LeastConnections(),
  'two choices': () => new TwoChoices(),
  'least request': () => new LeastRequest(),
  'peak ewma': () => new PeakEwma(),
  'least loaded': () => new LeastLoaded(),
  prequal: () => new Prequal(),
  zones: () => new Zones({ zones: ['here'], within: new LeastConnections() }),
}
type Front = Pick<Ref<Work>, 'ask'>
type Strategy = BalancingStrategy
const fronts: Record<string, (system: ActorSystem, targets: readonly Ref<Work>[], strategy: Strategy) => Front> = {
  balancer: (system, targets, strategy) => system.spawn(balancer<Work>({ strategy, targets })),
  group: (system, targets, strategy) => system.spawn(group<Work>(targets, { strategy })),
  balanced: (system, targets, strategy) =>
    balanced(targets, strategy, { clock: system.clock, random: new SeededRandom(1) }),
}

for (const [name, strategy] of Object.entries(strategies)) {
  test(`${name}: a target that fails at once gets less than its share, until it is healthy again`, async (t) => {
    for (const [kind, start] of Object.entries(fronts)) {
      for (const isNode of isSlow ? [true, false] : [kind === 'balancer']) {
        const { runtime, system, targets, states, load } = await errorStage(isNode)
        states[0]!.isIll = true
        const front = start(system, targets, strategy())

        // Its share is 64 of 320.
        const failed = await load(front, 320)
        t.true(failed < 32, `${kind}: ${failed} failed`)

        states[0]!.isIll = false
        await runtime.advance(2_000)
        states[0]!.hits = 0
        await load(front, 320)
        t.true(states[0]!.hits > 32, `${kind}: ${states[0]!.hits} after it was well again`)
      }
    }
  })
}

slowTest('errors that all targets answer alike neither eject one nor divert requests', async (t) => {
  const { system, targets, states, load } = await errorStage(true)
  const front = system.spawn(balancer<Work>({ strategy: new LeastConnections(), targets }))

  t.is(await load(front, 1_000, 0.5), 500)

  const hits = states.map((state) => state.hits)
  t.true(Math.max(...hits) - Math.min(...hits) < 60, `${hits}`)
  t.is((await front.ask('$report')).ejections, 0)
})

test('an error counts as requests in flight, more of them the more often the target fails compared with others', (t) => {
  const load = new ErrorLoad()
  const [ill, well, other] = [1, 2, 3].map(() => ({ recent: new RecentErrors() }))
  load.members([ill!, well!, other!])
  for (let i = 0; i < 20; i++) for (const target of [well!, other!]) load.answered(target, 10)

  t.is(load.failed(ill!, 0, 0), 10, 'it counts as having taken as long as good answers do')
  t.is(ill!.recent.penalty, 1)
  load.failed(ill!, 0, 0)
  t.is(ill!.recent.penalty, 4)
  load.fade(100)
  t.is(ill!.recent.penalty, 1, 'it fades within some times of service')
  load.fade(1_000)
  t.is(ill!.recent.penalty, 0)

  for (let i = 0; i < 200; i++) for (const target of [ill!, well!, other!]) load.failed(target, 0, 1_000)
  load.fade(10_000)
  for (const target of [ill!, well!, other!]) load.failed(target, 0, 10_000)
  t.deepEqual(
    [ill!, well!, other!].map(({ recent }) => recent.penalty),
    [0, 0, 0],
  )
})

interface ErrorStage {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly targets: readonly Ref<Work>[]
  readonly states: readonly { isIll: boolean; hits: number }[]
  /** Has 8 callers ask one after the other. @returns how many requests failed */
  load(front: Front, requests: number, badShare?: number): Promise<number>
}

async function errorStage(isNode: boolean): Promise<ErrorStage> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const states = Array.from({ length: 5 }, () => ({ isIll: false, hits: 0 }))
  const targets = states.map((state) => {
    const worker = actor(Work, (ctx) => ({
      do: ({ isBad }) => {
        state.hits++
        if (isBad || state.isIll) return ctx.replyError(new Error('no')) as never
        const reply = ctx.reply<string>()
        void runtime.scheduler.after(10, () => reply.resolve('done'))
        return reply
      },
    }))
    return system.spawn(isNode ? node(worker) : worker)
  })
  const load = async (front: Front, requests: number, badShare = 0): Promise<number> => {
    let failed = 0
    let sent = 0
    const caller = async (): Promise<void> => {
      while (sent < requests) {
        sent++
        const isBad = Math.floor(sent * badShare) > Math.floor((sent - 1) * badShare)
        await front.ask('do', { isBad }).catch(() => failed++)
      }
    }
    await within(runtime, Promise.all(Array.from({ length: 8 }, caller)))
    return failed
  }
  return { runtime, system, targets, states, load }
}

interface FaultDesk {
  /** Answers when the test says so. */
  work: (job: string) => string
}
const FaultDesk = protocol<FaultDesk>('desk')

/** The methods of a strategy. */
const parts = ['pick', 'members', 'atMost', 'ended', 'reported', 'probe'] as const
type Part = (typeof parts)[number]

const faultFronts: Record<
  string,
  (system: ActorSystem, targets: readonly Ref<FaultDesk>[], strategy: Faulty) => Pick<Ref<FaultDesk>, 'ask'>
> = {
  balancer: (system, targets, strategy) => system.spawn(balancer<FaultDesk>({ strategy, targets })),
  group: (system, targets, strategy) => system.spawn(group<FaultDesk>(targets, { strategy })),
  balanced: (system, targets, strategy) =>
    balanced(targets, strategy, { clock: system.clock, random: new SeededRandom(1) }),
}

for (const [name, start] of Object.entries(faultFronts)) {
  test(`${name}: a strategy that throws fails the request it was called for, and no other`, async (t) => {
    for (const part of parts) {
      const { runtime, system, targets, finish } = await faultStage()
      const strategy = new Faulty()
      strategy.bad = part === 'members' ? part : null
      const front = start(system, targets, strategy)
      if (part !== 'members') await finish(front.ask('work', 'makes it ask who reports'))

      strategy.bad = part
      let error = await finish(front.ask('work', 'first').catch((error: unknown) => error))
      // A failure of `probe` belongs to no request, so the next one reports it.
      if (part === 'probe')
        error = await within(
          runtime,
          front.ask('work', 'next').catch((error: unknown) => error),
        )
      strategy.bad = null

      t.is(codeOf(error), 'STRATEGY_FAILED', `${part}: ${error}`)
      t.regex(String((error as Error).cause ?? error), /faulty/)
      t.is(await finish(front.ask('work', 'later')), 'done', part)
      await within(runtime, system.stop())
    }
  })
}

test('a queued request fails when the strategy throws for it, and the next ones are served', async (t) => {
  const { system, runtime, targets, finish } = await faultStage()
  const strategy = new Faulty()
  const front = system.spawn(balancer<FaultDesk>({ strategy, targets: targets.slice(0, 1), maxInFlight: 1 }))
  await finish(front.ask('work', 'makes it ask who reports'))
  const served = front.ask('work', 'served')
  const unlucky = front.ask('work', 'unlucky').catch((error: unknown) => error)
  front.tell('work', 'told')
  const lucky = front.ask('work', 'lucky')
  await runtime.settle()

  strategy.throwsFor = 2
  t.is(await finish(served), 'done')
  t.is(codeOf(await within(runtime, unlucky)), 'STRATEGY_FAILED')
  t.is(await finish(lucky), 'done')
  t.like(await within(runtime, front.ask('$report')), { queued: 0, targets: [{ inFlight: 0 }] })
})

function codeOf(error: unknown): string | undefined {
  const { cause } = error as Error
  const told = cause instanceof ReplyError ? cause.causeCode : (error as { readonly code?: string }).code
  return told ?? undefined
}

/** Takes the first one, and throws where it is told to. */
class Faulty implements BalancingStrategy {
  readonly name = 'faulty'
  readonly learnsFrom = 'reports'
  bad: Part | null = null
  /** So many picks throw, and no more. */
  throwsFor = 0

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    this.#check('pick')
    if (this.throwsFor-- > 0) throw new Error('faulty')
    return targets[0]
  }

  members(): void {
    this.#check('members')
  }

  atMost(): number {
    this.#check('atMost')
    return 1_000
  }

  ended(): void {
    this.#check('ended')
  }

  reported(_target: Target, _report: LoadReport): void {
    this.#check('reported')
  }

  probe(): undefined {
    this.#check('probe')
  }

  #check(part: Part): void {
    if (this.bad === part) throw new Error('faulty')
  }
}

async function faultStage(): Promise<{
  runtime: ManualRuntime
  system: ActorSystem
  targets: readonly Ref<FaultDesk>[]
  /** Has the desks finish what they have, again and again, until this is answered. */
  finish<T>(answer: Promise<T>): Promise<T>
}> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const open: Deferred<string>[] = []
  const desk = actor(FaultDesk, (ctx) => ({
    work: () => {
      const reply = ctx.reply<string>()
      open.push(reply)
      return reply
    },
  }))
  const targets = [1, 2].map(() => system.spawn(node(desk)))
  const finish = async <T>(answer: Promise<T>): Promise<T> => {
    await runtime.settle()
    for (const reply of open.splice(0)) reply.resolve('done')
    return within(runtime, answer)
  }
  return { runtime, system, targets, finish }
}
