import { actor, alwaysRestart, createSystem, type Deferred, oneForOne, protocol, type Ref } from '@troupe/core'
import { builtIn } from '@troupe/core/internal/kernel'
import { manualRuntime } from '@troupe/core/testing'
import { patient } from '@troupe/core/testing/internal'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import { webSocketTransport } from '@troupe/transport-ws'
import test from 'ava'
import { within } from '../testing/within.ts'
import type { BalancerControl } from './balancer.ts'
import type { BalancerOptions } from './balancer-options.ts'
import { NodeFullError } from './errors.ts'
import {
  balancer,
  group,
  HashBalancing,
  LeastConnections,
  node,
  RetryBudget,
  RoundRobin,
  type Target,
  Weighted,
} from './index.ts'

interface Desk {
  /** Answers the name of the desk; when depends on how it is. */
  work: (job: string) => string
}
const Desk = protocol<Desk>('desk')

test('a target that fails five times in a row gets nothing for 30 s, then one trial, then a growing share', async (t) => {
  const { runtime, desk, front, ask } = await stage()
  const a = desk('a')
  const b = desk('b')
  const ref = front({ targets: [a.ref, b.ref], slowStart: { windowMs: 60_000 } })
  a.how = 'ill'

  t.is((await ask(ref, 10)).filter((answer) => answer === 'failed').length, 5)
  t.deepEqual(new Set(await ask(ref, 20)), new Set(['b']))
  t.like(await report(ref), { ejections: 1, targets: [{ standing: 'ejected', available: false }, { standing: 'up' }] })

  await runtime.advance(30_000)
  t.like(await report(ref), { targets: [{ standing: 'on-trial', available: true }, { standing: 'up' }] })
  t.is((await ask(ref, 10)).filter((answer) => answer === 'failed').length, 5, 'ill yet: trials, one at a time')
  a.how = 'well'
  await runtime.advance(60_000)
  t.true((await ask(ref, 2)).includes('a'))
  t.like(await report(ref), { targets: [{ standing: 'up', share: 0.1 }, { share: 1 }] })
  await runtime.advance(30_000)
  const share = (await ask(ref, 1_000)).filter((answer) => answer === 'a').length / 500
  t.true(Math.abs(share - 0.5) < 0.02, `${share} of its usual share after half of the window`)
})

/** Lets requests to a target that never answers time out one after the other. */
async function timeOuts(times: number, timeoutMs: number, { eject = {}, parallel = 1, answerAfter = 0 } = {}) {
  const { runtime, desk, front } = await stage()
  const busy = desk('a')
  busy.how = 'busy'
  const ref = front({ targets: [busy.ref, desk('b').ref], strategy: new First(), eject })
  for (let i = 1; i <= times; i++) {
    const asks = Array.from({ length: parallel }, () => ref.ask('work', 'job', { timeoutMs }))
    await within(runtime, Promise.allSettled(asks))
    await runtime.advance(1_000)
    if (i !== answerAfter) continue
    busy.how = 'well'
    await within(runtime, ref.ask('work', 'job'))
    busy.how = 'busy'
  }
  return (await report(ref)).ejections
}

class First extends RoundRobin {
  override pick<T extends Target>([first]: readonly T[]): T | undefined {
    return first
  }
}

test('time-outs eject a target only if requests had 1 s, or if it has answered none for as long', async (t) => {
  t.is(await timeOuts(5, 1_000), 1)
  t.is(await timeOuts(4, 1_000), 0)
  t.is(await timeOuts(20, 20), 0)
  t.is(await timeOuts(2, 20, { parallel: 100 }), 0)
  t.is(await timeOuts(20, 250), 1, 'a target that hangs, for callers with short deadlines')
  t.is(await timeOuts(7, 250, { answerAfter: 4 }), 0, 'it has answered meanwhile')
})

test('a target that fails behind a node is ejected as well, on this node or another one', async (t) => {
  const { runtime, system, desk, front, ask } = await stage()
  const network = memoryNetwork()
  const at = (name: string, seeds: readonly string[]) =>
    createSystem({ name, runtime, log: false, transport: network.transport(), seeds })
  t.teardown(() => system.stop())
  const there = await at('there', [])
  const here = await at('here', [there.address])
  const ill = desk('ill')
  const well = desk('well')
  ill.how = 'ill'
  const supervise = oneForOne({ decide: () => 'resume' })
  const local = system.spawn(node(ill.definition, { supervise }))
  there.register(Desk, there.spawn(node(ill.definition, { supervise })))
  const remote = await within(runtime, here.find(Desk))

  const near = front({ targets: [local, well.ref] })
  const far = here.spawn(balancer<Desk>({ strategy: new RoundRobin(), targets: [remote, here.spawn(well.definition)] }))

  for (const ref of [near, far]) t.is((await ask(ref, 20)).filter((answer) => answer === 'failed').length, 5)
  const error: unknown = await within(
    runtime,
    remote.ask('work', 'x').then(undefined, (error) => error),
  )
  t.like(error, { cause: { causeName: 'Error', causeCode: null } })
})

test('requests go to all reachable targets when fewer than half are healthy', async (t) => {
  const { desk, front, ask } = await stage()
  const desks = [desk('a'), desk('b')]
  const ref = front({ targets: desks.map((each) => each.ref), eject: { maxShare: 1 } })
  for (const each of desks) each.how = 'ill'
  t.deepEqual(new Set(await ask(ref, 10)), new Set(['failed']))
  t.like(await report(ref), { ejections: 2, queued: 0 })

  for (const each of desks) each.how = 'well'
  t.deepEqual((await ask(ref, 4)).sort(), ['a', 'a', 'b', 'b'])
})

test('a request is not sent to another target when its handler fails to reach an actor', async (t) => {
  const { runtime, system, desk, front } = await stage()
  const gone = desk('gone').ref
  await within(runtime, system.stop(gone))
  let begun = 0
  const desks = (['throws', 'rejects'] as const).map((how) =>
    actor(Desk, (ctx) => ({
      work: (job) => {
        begun++
        const asked = gone.ask('work', job)
        if (how === 'throws') return asked
        const reply: Deferred<string> = ctx.reply()
        asked.then(reply.resolve, (error) => reply.reject(error))
        return reply
      },
    })),
  )

  for (const service of desks) {
    for (const made of [service, node(service)]) {
      const ref = front({ targets: [system.spawn(made), system.spawn(made)] })
      begun = 0
      t.like(await t.throwsAsync(within(runtime, ref.ask('work', 'once'))), { code: 'ASK_FAILED' })
      t.is(begun, 1)
    }
  }
})

test('a balancer tries a full node with one more request at a time, not with the whole queue', async (t) => {
  const { runtime, system, desk, front } = await stage()
  const a = desk('a')
  const full = system.spawn(node(a.definition, { maxInFlight: 10, maxQueued: 0 }))
  const ref = front({ targets: [full], retry: { perSecond: 100 } })
  a.how = 'busy'

  const answers = Array.from({ length: 100 }, (_, i) => ref.ask('work', String(i), { timeoutMs: 10_000 }))
  await runtime.advance(1_000)
  const { refused } = await within(runtime, full.ask('$report'))
  t.true(refused >= 90 && refused <= 90 + 50, `${refused} refused: the first burst, and one each 20 ms`)

  a.how = 'well'
  a.finish()
  t.is((await within(runtime, Promise.all(answers))).length, 100)
})

test('idempotent requests are sent again within a budget that balancers can share; beyond it they fail with ASK_UNKNOWN', async (t) => {
  const { runtime, system, desk, front } = await stage()
  const budget = new RetryBudget({ perSecond: 0.2, share: 0 })
  const a = desk('a')
  const b = desk('b')
  const fronts = [1, 2].map(() => front({ targets: [a.ref, b.ref], idempotent: 'all', retry: budget }))
  a.how = 'busy'
  const answers = fronts.map((ref) => ref.ask('work', 'x'))
  await runtime.settle()
  await within(runtime, system.stop(a.ref))
  t.deepEqual(await within(runtime, Promise.all(answers)), ['b', 'b'])

  const c = desk('c')
  c.how = 'busy'
  fronts[0]!.tell('$add', c.ref)
  const last = [1, 2].map(() => fronts[0]!.ask('work', 'y').catch((error) => error))
  await runtime.settle()
  await within(runtime, system.stop(c.ref))

  const [answer, error] = (await within(runtime, Promise.all(last))).sort((x) => (x === 'b' ? -1 : 1))
  t.is(answer, 'b')
  t.like(error, { cause: { causeCode: 'ASK_UNKNOWN' } })
  t.regex(error.message, /not retried: the retry budget is exhausted/)
  t.like(await report(fronts[1]!), { retries: { spent: 2, refused: 1, left: 0 } })
})

test('hundreds of idempotent requests of a lost target are handled by the two others', async (t) => {
  const { runtime, system, desk, front } = await stage()
  const a = desk('a')
  const b = desk('b')
  const c = desk('c')
  const ref = front({ targets: [a.ref, b.ref, c.ref], idempotent: 'all' })
  await runtime.advance(2_000)
  a.how = 'busy'
  const answers = Array.from({ length: 600 }, (_, i) => ref.ask('work', String(i)))
  await runtime.settle()
  await within(runtime, system.stop(a.ref))

  t.deepEqual(new Set(await within(runtime, Promise.all(answers))), new Set(['b', 'c']))
})

for (const isThere of [false, true]) {
  const when = isThere ? 'when one worker is there' : 'before any worker is there'
  slowTest(
    `1,500 idempotent jobs that are sent ${when} are shared by two later workers when the first one is cut off`,
    async (t) => {
      const { runtime } = await stage()
      const network = memoryNetwork()
      const at = (name: string, seeds: readonly string[] = []) =>
        createSystem({ name, runtime, log: false, transport: network.transport(), seeds })
      const here = await at('here')
      const ref = here.spawn(balancer<Desk>({ strategy: new LeastConnections(), idempotent: 'all', follow: Desk }))
      const join = async (name: string) => {
        const system = await at(name, [here.address])
        const work = () => new Promise<string>((done) => void runtime.scheduler.after(1, () => done(name)))
        system.register(Desk, system.spawn(actor(Desk, () => ({ work }))))
        await runtime.advance(10)
        return system
      }
      const ask = () => Array.from({ length: 1_500 }, (_, i) => ref.ask('work', String(i), { timeoutMs: 60_000 }))

      const early = isThere ? null : ask()
      const first = await join('a')
      const answers = Promise.all(early ?? ask())
      await runtime.advance(50)
      network.cut(here.address, first.address)
      await join('b')
      await runtime.advance(100)
      await join('c')

      const names = await within(runtime, answers, 10_000)
      const [b, c] = ['b', 'c'].map((name) => names.filter((each) => each === name).length)
      t.true(Math.abs(b! - c!) < 200, `${b} and ${c}`)
    },
  )
}

test('a new target gets more than 64 requests at once when they would fail otherwise, and when they go by key', async (t) => {
  const { runtime, desk, front } = await stage()
  const options = [
    { limits: { pending: 0 } },
    { queue: { maxBytes: 0 } },
    { queue: { timeoutMs: 100 } },
    { queue: { shed: {} } },
  ]
  const a = desk('a')
  a.how = 'busy'

  for (const each of [...options, { strategy: new HashBalancing() }, { affinity: {} }]) {
    const ref = front({ targets: [a.ref], ...each })
    const answers = Array.from({ length: 100 }, (_, i) => ref.ask('work', String(i), { timeoutMs: 10_000 }))
    await runtime.advance('queue' in each && 'timeoutMs' in each.queue ? 100 : 0)
    a.finish()
    t.is((await within(runtime, Promise.all(answers), 0)).length, 100, JSON.stringify(each))
  }
})

test('a request with a long timeout waits in the queue until 3 s before its deadline', async (t) => {
  const { runtime, front } = await stage()
  const ref = front({})
  const ended: string[] = []
  for (const timeoutMs of [5_000, 60_000]) {
    ref.ask('work', 'x', { timeoutMs }).catch(({ cause }) => ended.push(`${timeoutMs} ${cause.causeCode}`))
  }

  await runtime.advance(2_000)
  t.deepEqual(ended, ['5000 QUEUE_TIMEOUT'])
  await runtime.advance(54_999)
  t.is(ended.length, 1)
  await runtime.advance(1)
  t.is(ended[1], '60000 QUEUE_TIMEOUT')
})

test('an idempotent request is sent to a second target when it takes longer than 95 % of the others; the first answer counts', async (t) => {
  const { runtime, desk, front, ask } = await stage()
  const a = desk('a')
  const b = desk('b')
  const ref = front({ targets: [a.ref, b.ref], idempotent: ['work'], hedge: { minDelayMs: 10 } })
  await ask(ref, 20)
  a.how = 'busy'

  const answers = [ref.ask('work', 'x'), ref.ask('work', 'y')]
  await runtime.advance(9)
  t.deepEqual(
    [a.jobs, b.jobs].map(({ length }) => length),
    [11, 11],
  )
  t.deepEqual(await within(runtime, Promise.all(answers), 1), ['b', 'b'])

  t.deepEqual(b.jobs.slice(-2).sort(), ['x', 'y'])
  t.like(await report(ref), {
    hedges: 1,
    priorities: [{ inFlight: 0, pending: 0, retries: 0 }],
    targets: [{ inFlight: 0 }, { inFlight: 0 }],
  })
})

test('a strategy picks no second target while the retry budget is used up', async (t) => {
  const { runtime, desk, front, ask } = await stage()
  const a = desk('a')
  const b = desk('b')
  let picks = 0
  const strategy = { name: 'counting', pick: <T>(targets: readonly T[]) => targets[picks++ % targets.length] }
  const retry = { share: 0, perSecond: 0 }
  const ref = front({ strategy, targets: [a.ref, b.ref], idempotent: ['work'], hedge: {}, retry })
  await ask(ref, 20)
  a.how = 'busy'

  const answer = ref.ask('work', 'x')
  await runtime.advance(100)
  a.finish()
  t.is(await within(runtime, answer), 'a')
  t.is(picks, 21)
})

test('a request that is not idempotent is neither hedged nor sent again after an unknown outcome', async (t) => {
  const { runtime, system, desk, front, ask } = await stage()
  const a = desk('a')
  const b = desk('b')
  const ref = front({ targets: [a.ref, b.ref], hedge: { minDelayMs: 1 } })
  await ask(ref, 20)
  a.how = 'busy'

  const answer = t.throwsAsync(ref.ask('work', 'x'))
  await runtime.advance(1_000)
  await within(runtime, system.stop(a.ref))

  t.like(await answer, { cause: { causeCode: 'ASK_UNKNOWN' } })
  t.false(b.jobs.includes('x'))
})

test('a request that may have been handled fails with an unknown outcome when it waits in vain for another target', async (t) => {
  const { runtime, system, desk, front } = await stage()
  const a = desk('a')
  const ref = front({ targets: [a.ref], idempotent: 'all', queue: { timeoutMs: 100 } })
  a.how = 'busy'
  const answer = t.throwsAsync(ref.ask('work', 'x'))
  await runtime.settle()

  await within(runtime, system.stop(a.ref))
  t.like(await report(ref), { queued: 1 })
  await runtime.advance(100)

  t.like(await answer, { cause: { causeCode: 'ASK_UNKNOWN' } })
  t.like(await report(ref), { queued: 0, expired: 1 })
})

test('each priority has its own limits', async (t) => {
  const { runtime, desk, front } = await stage()
  const a = desk('a')
  const priority = (_: string, job: unknown): number => (String(job).startsWith('now') ? 0 : 1)
  const ref = front({ targets: [a.ref], priority, limits: { inFlight: 2, pending: 2 }, maxInFlight: 4 })
  a.how = 'busy'
  const send = (job: string): Promise<string> => ref.ask('work', job).catch((error) => error.cause.causeCode)

  const later = ['1', '2', '3', '4', '5'].map(send)
  const now = ['now 1', 'now 2', 'now 3'].map(send)
  await runtime.settle()

  t.deepEqual(a.jobs, ['1', '2', 'now 1', 'now 2'], 'a flood of the one leaves room for the other')
  t.is(await within(runtime, later[4]!), 'QUEUE_FULL')
  t.like(await report(ref), {
    queued: 3,
    overflows: { inFlight: 4, pending: 1 },
    priorities: [
      { priority: 0, inFlight: 2, pending: 1 },
      { priority: 1, inFlight: 2, pending: 2 },
    ],
  })
  a.how = 'well'
  a.finish()
  await within(runtime, Promise.all([...later, ...now]))
  t.deepEqual(a.jobs.slice(4), ['3', '4', 'now 3'], 'as places of each become free')
})

test('the queue serves the most urgent request first', async (t) => {
  const { runtime, desk, front } = await stage()
  const a = desk('a')
  const ref = front({ targets: [a.ref], maxInFlight: 1, priority: (_, job) => Number(job) })
  a.how = 'busy'

  const answers = ['5', '4', '3', '3.5', 'none'].map((job) => ref.ask('work', job))
  await runtime.settle()
  a.how = 'well'
  a.finish()

  await within(runtime, Promise.all(answers))
  t.deepEqual(a.jobs, ['5', '3', '3.5', '4', 'none'])
})

test('the queue holds at most maxBytes, and rejects its requests with QUEUE_CLOSED when the balancer ends', async (t) => {
  const { runtime, system, front } = await stage()
  const ref = front({ targets: [], queue: { maxBytes: 3_000 } })
  const code = (answer: Promise<unknown>): Promise<unknown> => answer.then(undefined, (error) => error.cause.causeCode)

  const waiting = code(ref.ask('work', 'x'.repeat(1_000)))
  t.is(await within(runtime, code(ref.ask('work', 'x'.repeat(1_000)))), 'QUEUE_FULL')
  t.like(await report(ref), { queued: 1, queuedBytes: 2_000, refused: 1 })
  await within(runtime, system.stop(ref))

  t.is(await within(runtime, waiting), 'QUEUE_CLOSED')
})

test('a balancer that stops still relays the answers in flight, those of removed targets included', async (t) => {
  for (const isTakenOff of [false, true]) {
    const { runtime, system, front } = await stage()
    const replies: Deferred<string>[] = []
    const desk = actor(Desk, (ctx) => ({
      work: () => {
        const reply = ctx.reply<string>()
        replies.push(reply)
        return reply
      },
    }))
    // It stands for a node, whose refusal says that no handler has run.
    const target = system.spawn(builtIn(desk))
    const ref = front({ targets: [target] })
    const answers = ['1', '2'].map((job) => ref.ask('work', job).catch((error) => error.cause.causeCode))
    await runtime.settle()
    if (isTakenOff) await within(runtime, ref.ask('$remove', target))

    const stopped = system.stop(ref)
    await runtime.advance(50)
    replies[0]!.resolve('done')
    replies[1]!.reject(new NodeFullError('target', 1, 1))
    await runtime.advance(50)
    replies[2]?.resolve('sent again')
    t.deepEqual(await within(runtime, Promise.all(answers)), ['done', isTakenOff ? 'QUEUE_CLOSED' : 'sent again'])
    await within(runtime, stopped, 1)
  }
})

test('answers that arrive after the end of a balancer change nothing', async (t) => {
  const { runtime, system, front } = await stage()
  const replies: Deferred<string>[] = []
  const late = actor(Desk, (ctx) => ({
    work: () => {
      const reply = ctx.reply<string>()
      replies.push(reply)
      return reply
    },
  }))
  const ref = front({ targets: [system.spawn(late)], limits: { inFlight: 1 } })
  const answers = ['1', '2'].map((job) => ref.ask('work', job).catch((error) => error.code))
  await runtime.settle()
  // The second one is sent outside of a handler: asks of a handler would end with the balancer.
  replies[0]!.resolve('done')
  await runtime.settle()

  await within(runtime, system.stop(ref))
  replies[1]!.reject(new NodeFullError('late', 1, 1))
  await runtime.advance(100)

  t.deepEqual(await Promise.all(answers), ['done', 'ASK_UNKNOWN'])
})

test('a queue that was not empty for 100 ms rejects requests after 5 ms, and serves the newest first', async (t) => {
  const { runtime, desk, front } = await stage()
  const a = desk('a')
  const ref = front({ targets: [a.ref], maxInFlight: 1, queue: { shed: {} } })
  a.how = 'busy'
  const ends: string[] = []
  const send = (job: string): void => {
    const note = (end: string) => (): number => ends.push(`${job} ${end}`)
    ref.ask('work', job).then(note('done'), note('shed'))
  }

  for (const job of ['0', '1', '2']) send(job)
  await runtime.advance(101)
  t.deepEqual(ends, [], 'a burst')
  for (const job of ['3', '4']) send(job)
  await runtime.advance(1)
  t.deepEqual(ends, ['1 shed', '2 shed'])
  a.how = 'well'
  a.finish()
  await runtime.settle()
  t.deepEqual(a.jobs, ['0', '4', '3'])
})

test('queued requests wait for the end of an outage when no target can be reached', async (t) => {
  const { runtime, desk, front } = await stage()
  const ref = front({ targets: [], queue: { shed: {} } })
  const answers: Promise<string>[] = []
  for (const job of ['1', '2', '3', '4']) {
    answers.push(ref.ask('work', job))
    await runtime.advance(100)
  }

  ref.tell('$add', { ref: desk('a').ref })

  t.deepEqual(await within(runtime, Promise.all(answers)), ['a', 'a', 'a', 'a'])
})

test('a drained target gets no new requests, answers the ones it has, and is removed; then its keys move to another target', async (t) => {
  const { runtime, desk, front } = await stage()
  const desks = ['a', 'b', 'c'].map(desk)
  const ref = front({ strategy: new HashBalancing(), targets: desks.map((each) => each.ref), affinity: {} })
  const home = desks.find(({ name }) => name === 'a')!
  const keys = await within(runtime, keysOf(ref, 'a'))
  home.how = 'busy'
  const last = ref.ask('work', keys[0]!)
  await runtime.settle()

  let drained = false
  void ref.ask('$drain', home.ref).then(() => (drained = true))
  const waiting = Promise.all(keys.map((key) => ref.ask('work', key)))

  t.is((await report(ref)).queued, keys.length)
  t.deepEqual([drained, (await report(ref)).targets.length], [false, 3])
  home.finish()
  t.is(await within(runtime, last), 'a')
  const moved = await within(runtime, waiting)
  t.false(moved.includes('a'))
  await runtime.settle()
  t.deepEqual([drained, (await report(ref)).targets.length], [true, 2])
  ref.tell('$add', { ref: home.ref })
  home.how = 'well'
  t.deepEqual(await within(runtime, Promise.all(keys.map((key) => ref.ask('work', key)))), moved, 'they stay there')
})

test('a target that replaces an ended one begins with a tenth of its share', async (t) => {
  const { runtime, system, desk, front, ask } = await stage()
  const a = desk('a')
  const b = desk('b')
  const ref = front({ targets: [a.ref, b.ref] })
  t.like(await report(ref), { targets: [{ share: 1 }, { share: 1 }] }, 'nobody starts slowly when all start')

  await within(runtime, system.stop(a.ref))
  ref.tell('$add', { ref: desk('a').ref })

  t.like(await report(ref), { targets: [{ share: 1 }, { share: 0.1 }] })
  const share = (await ask(ref, 1_000)).filter((answer) => answer === 'a').length / 500
  t.true(Math.abs(share - 0.1) < 0.02, String(share))
})

test('a strategy that learns from reports gets the load of a node with each answer, and when it probes', async (t) => {
  const { runtime, system, desk, front, ask } = await stage()
  const a = desk('a')
  const b = desk('b')
  const served = system.spawn(node(a.definition, { maxInFlight: 1 }))
  const reports: { id: string; requests: number }[] = []
  const ended: [string, boolean][] = []
  let probing = false
  class Curious extends RoundRobin {
    readonly learnsFrom = 'reports'
    reported({ id }: Target, load: { requests: number }): void {
      reports.push({ id, ...load })
    }
    ended({ id }: Target, _now: number, _took: number, failed: boolean): void {
      ended.push([id, failed])
    }
    probe<T extends Target>(targets: readonly T[]): T | undefined {
      const wanted = probing ? targets.find(({ id }) => id === served.id) : undefined
      probing = false
      return wanted
    }
  }
  const ref = front({ strategy: new Curious(), targets: [served, b.ref] })
  await ask(ref, 2)
  t.deepEqual(ended, [
    [served.id, false],
    [b.ref.id, false],
  ])
  a.how = 'busy'
  const before = reports.length

  const slow = [served.ask('work', 'x'), served.ask('work', 'y'), ref.ask('work', 'z')]
  await runtime.advance(10)
  probing = true
  await ask(ref, 1)
  t.deepEqual(
    reports.slice(before).filter(({ id }) => id === served.id),
    [{ id: served.id, requests: 3, serviceMs: 0 }],
  )
  a.finish()
  await runtime.advance(0)
  a.finish()
  await runtime.advance(0)
  a.finish()
  await within(runtime, Promise.all(slow))
  t.like(
    reports.findLast(({ id }) => id === served.id),
    { requests: 0 },
  )
  t.like(
    reports.findLast(({ id }) => id === b.ref.id),
    { requests: 0 },
    'the runtime knows it of an actor on this node',
  )
})

slowTest(
  'a balancer over WebSockets sends no job twice when a node is lost and another one joins [real time]',
  async (t) => {
    const done: string[] = []
    const worker = async (name: string, seeds: readonly string[]) => {
      const transport = webSocketTransport({ port: 0 })
      const system = await createSystem({ ...patient, name, transport, seeds, reconnectMinMs: 20 })
      const work = async (job: string): Promise<string> => {
        done.push(job)
        await new Promise((resolve) => setTimeout(resolve, 1))
        return name
      }
      system.register(Desk, system.spawn(node(actor(Desk, () => ({ work })))))
      return { system, transport }
    }
    const a = await worker('a', [])
    const b = await worker('b', [a.system.address])
    const seeds = [a.system.address, b.system.address]
    const here = await createSystem({ ...patient, name: 'here', transport: webSocketTransport({ port: 0 }), seeds })
    t.teardown(() => Promise.all([a.system, here].map((system) => system.stop())))
    const ref = here.spawn(balancer<Desk>({ strategy: new RoundRobin(), follow: Desk }))
    const ask = (prefix: string, jobs: number): Promise<string>[] =>
      Array.from({ length: jobs }, (_, i) =>
        ref.ask('work', `${prefix} ${i}`).catch((error) => `${prefix} ${i}: ${error.cause?.causeCode}`),
      )
    while (new Set(await Promise.all(ask('first', 2))).size < 2);
    done.length = 0

    const jobs = ask('job', 100)
    const one = await Promise.race(jobs)
    await b.transport.close()
    const answers = await Promise.all(jobs)
    await worker('c', [here.address]).then((c) => t.teardown(() => c.system.stop()))
    while (!(await Promise.all(ask('last', 4))).includes('c'));

    const begun = done.filter((job) => job.startsWith('job'))
    const kinds = new Set(answers.map((answer) => answer.replace(/^job \d+: /, '')))
    t.regex(one, /^[ab]$/)
    t.is(new Set(begun).size, begun.length, 'none is done twice')
    t.true(answers.every((answer, i) => answer.includes(':') || begun.includes(`job ${i}`)))
    t.true(kinds.has('a') && kinds.has('ASK_UNKNOWN'))
    t.true(
      [...kinds].every((kind) => ['a', 'b', 'ASK_UNKNOWN'].includes(kind)),
      [...kinds].join(),
    )
    await b.system.stop()
  },
)

async function keysOf(ref: Ref<Desk>, name: string): Promise<string[]> {
  const keys = Array.from({ length: 30 }, (_, i) => `key ${i}`)
  const homes = await Promise.all(keys.map((key) => ref.ask('work', key)))
  return keys.filter((_, i) => homes[i] === name)
}

type Front = Ref<Desk & BalancerControl<Desk>>

async function stage() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const desk = (name: string) => {
    const jobs: string[] = []
    const open: (() => void)[] = []
    const state = {
      name,
      how: 'well' as 'well' | 'ill' | 'busy',
      jobs,
      finish: () => open.splice(0).map((end) => end()),
    }
    const definition = actor(Desk, (ctx) => ({
      work: (job) => {
        jobs.push(job)
        if (state.how === 'ill') throw new Error('ill')
        if (state.how === 'well') return name
        const reply: Deferred<string> = ctx.reply()
        open.push(() => reply.resolve(name))
        return reply
      },
    }))
    const ref = system.spawn(definition, { name, stopTimeoutMs: 1, supervise: oneForOne({ decide: () => 'resume' }) })
    return Object.assign(state, { definition, ref })
  }
  const front = (options: Partial<BalancerOptions<Desk>>): Front =>
    system.spawn(balancer<Desk>({ strategy: new RoundRobin(), ...options }))
  /** Asks one after the other. */
  const ask = async (ref: Front, times: number): Promise<string[]> => {
    const answers: string[] = []
    for (let i = 0; i < times; i++) {
      answers.push(
        await within(
          runtime,
          ref.ask('work', 'job').catch(() => 'failed'),
        ),
      )
    }
    return answers
  }
  return { runtime, system, desk, front, ask }
}

function report(ref: Front): ReturnType<typeof ref.ask<'$report'>> {
  return ref.ask('$report')
}

test('the other targets share the requests evenly while the service of one waits for its restart', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const Parser = protocol<{ parse: (text: string) => number }>('parser')
  const parser = (number: number) => actor(Parser, () => ({ parse: (text) => number + JSON.parse(text) }))
  const targets = [0, 1, 2, 3].map((number) => system.spawn(node(parser(number), { supervise: alwaysRestart })))
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  await t.throwsAsync(within(runtime, front.ask('parse', '{')))

  const counts = [0, 0, 0, 0]
  for (let i = 0; i < 30; i++) counts[await within(runtime, front.ask('parse', '0'))]!++

  t.deepEqual(counts.toSorted(), [0, 10, 10, 10])
})

test('a followed node announces its weight, also after a restart, unless $add overrides it', async (t) => {
  const { runtime, desk, ask } = await stage()
  const network = memoryNetwork()
  const at = (name, seeds) => createSystem({ name, runtime, log: false, transport: network.transport(), seeds })
  const here = await at('here', [])
  const there = await at('there', [here.address])
  const { definition } = desk('big')
  let big = null
  const restart = async (options) => {
    if (big !== null) await within(runtime, there.stop(big))
    big = there.spawn(node(definition, options), { name: 'big' })
    there.register(Desk, big)
    await runtime.advance(1_000)
  }
  here.register(Desk, here.spawn(node(desk('small').definition, { weight: 0.5 })))
  const front = here.spawn(balancer({ strategy: new Weighted(), follow: Desk }))
  const weights = async () => (await within(runtime, report(front))).targets.map(({ weight }) => weight)
  await restart({ weight: 2 })
  const router = here.spawn(group({ follow: Desk }, { strategy: new Weighted() }))
  for (const ref of [router, front]) t.is((await ask(ref, 20)).filter((name) => name === 'big').length, 16)

  await restart({})
  t.deepEqual(await weights(), [0.5, 1])
  await within(runtime, front.ask('$add', { ref: here.findAll(Desk)[1], weight: 7 }))
  await restart({ weight: 3 })
  t.deepEqual(await weights(), [0.5, 7])
  t.throws(() => node(definition, { weight: 0 }), { code: 'INVALID_OPTION' })
})
