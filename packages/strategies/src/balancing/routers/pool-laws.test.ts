import { actor, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { threaded, transfer } from '@troupe/core/threads'
import test from 'ava'
import { times } from '../../../../../scripts/testing/slow-suite.ts'
import { balancer, group, JumpHash, LeastConnections, LeastLoaded, node, pool, RoundRobin } from '../index.ts'

const STRATEGIES = [
  () => new LeastConnections(),
  () => new RoundRobin(),
  () => new LeastConnections(),
  (random) => new LeastLoaded(random),
  () => new JumpHash(),
]
const HOUR_MS = 3_600_000

/** A simulated thread shares this module, so its handlers can record their starts. */
async function stage({ seed = 1, isThreaded = true, overdueHandlerMs = 30_000, maxQueued = 10_000 } = {}) {
  const runtime = manualRuntime(seed)
  const system = await createSystem({ name: 'a', runtime, log: false, askTimeoutMs: HOUR_MS })
  const events = []
  system.events.subscribe((event) => events.push(event))
  const starts = []
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const setUp = (ctx, args) => {
    if (args === 'fail') throw new Error('no model')
    let version = args
    return {
      work({ id, ms = 0, style }) {
        starts.push({ id, version, atMs: runtime.clock.now() })
        if (style === 'throw') throw new Error('boom')
        if (style === 'quit') ctx.stop()
        if (style !== 'defer') return ms === 0 ? id : sleep(ms).then(() => id)
        const reply = ctx.reply()
        void sleep(ms).then(() => reply.resolve(id))
        return reply
      },
      configure: (next) => (version = next),
      hangLater: () => void ctx.after(1, 'hang'),
      hang: () => new Promise(() => {}),
    }
  }
  const plain = actor('worker', setUp, { overdueHandlerMs })
  const worker = isThreaded ? threaded(import.meta.url, plain, { maxQueued }) : plain
  const poolOf = (options = {}) => pool(worker, { size: 2, strategy: new LeastConnections(), ...options })
  return { runtime, system, events, starts, worker, poolOf }
}

const ending = (ask) => ask.catch(({ outcome, reason }) => `${outcome} ${reason}`)

/** @param isRough adds failures and stops, which may end accepted work @returns the broken laws */
async function brokenLaws(seed, isThreaded, isRough) {
  const overdueHandlerMs = isRough ? 200 : HOUR_MS
  const { runtime, system, events, starts, poolOf } = await stage({ seed, isThreaded, overdueHandlerMs })
  const random = runtime.random.stream('test')
  const oneOf = (...choices) => choices[random.below(choices.length)]
  const actorsBefore = system.stats().actors
  const pools = []
  const setUp = (ctx) => {
    for (const i of [0, 1]) pools[i] = ctx.spawn(poolOf({ strategy: STRATEGIES[seed % STRATEGIES.length] }))
    return {}
  }
  const app = system.spawn(actor('app', setUp), { stopTimeoutMs: oneOf(100, 5_000) })
  await runtime.settle()
  const startsOf = (id) => starts.filter((start) => start.id === id).length
  const tasks = []
  const send = (ref) => {
    const task = { id: tasks.length, isTold: random.below(4) === 0, abort: new AbortController() }
    tasks.push(task)
    const style = isRough ? oneOf('await', 'await', 'await', 'defer', 'throw', 'quit') : oneOf('await', 'defer')
    const bytes = new ArrayBuffer(1)
    const payload = { id: task.id, key: `${task.id}`, ms: oneOf(0, 0, 5, 300, 300, 6_000), style, bytes }
    if (random.below(4) === 0) transfer(payload, [bytes])
    if (task.isTold) return void ref.tell('work', payload)
    task.timeoutMs = oneOf(100, HOUR_MS, HOUR_MS)
    const options = { signal: task.abort.signal, timeoutMs: task.timeoutMs }
    void ending(ref.ask('work', payload, options)).then((end) => (task.end = end))
  }
  for (let step = 0; step < 40; step++) {
    const action = random.below(20)
    if (action < 11) send(oneOf(...pools))
    else if (action < 13) oneOf(...pools).tell('$resize', 1 + random.below(3))
    else if (action < 15 && tasks.length > 0) {
      const task = oneOf(...tasks.slice(-4))
      task.abort.abort()
      if (!task.isTold) task.startsAtAbort ??= startsOf(task.id)
    } else if (action < 17) await runtime.advance(oneOf(0, 3, 150))
    else if (action < 19) for (let turns = random.below(6); turns > 0; turns--) await null
    else if (isRough && step > 20) void system.stop(app, { drain: oneOf(true, false) })
  }
  await runtime.advance(200_000)
  void system.stop(app)
  await runtime.advance(20_000)

  const broken = []
  const letters = events
    .filter(({ type }) => type === 'dead-letter')
    .map((event) => (event.letter ?? event).payload?.id)
  for (const { id, isTold, end, startsAtAbort, timeoutMs } of tasks) {
    const count = startsOf(id)
    const check = (holds, law) => holds || broken.push(`${law}: task ${id}, ${count} starts, ${end}`)
    check(count <= 1, 'a task starts at most once')
    check(count === (startsAtAbort ?? count), 'an aborted task never starts')
    check(isTold || end !== undefined, 'an ask ends without waiting for its timeout')
    check(count === 0 || !`${end}`.startsWith('not-sent'), 'not-sent is true')
    check(!isTold || count === 1 || (isRough && letters.includes(id)), 'no tell is lost silently')
    const mustSucceed = !isRough && timeoutMs === HOUR_MS && startsAtAbort === undefined
    check(end === id || (!mustSucceed && typeof end !== 'number'), 'an accepted ask gets its own answer')
  }
  if (events.some(({ type }) => type === 'stale-context')) broken.push('no actor uses a stale context')
  if (system.stats().actors !== actorsBefore) broken.push('a stop leaves no actor')
  return broken
}

for (const isThreaded of [false, true])
  for (const isRough of [false, true])
    test(`pools of ${isThreaded ? 'threads' : 'actors'} keep their laws through resizes and aborts${isRough ? ', failures and stops' : ''}`, async (t) => {
      for (let seed = 1; seed <= times(5, 100); seed++)
        t.deepEqual(await brokenLaws(seed, isThreaded, isRough), [], `seed ${seed}`)
    })

test('a pool of threads starts each task on the next idle thread, also after a timeout and a resize', async (t) => {
  const { runtime, system, starts, poolOf } = await stage()
  const ref = system.spawn(poolOf())
  void ending(ref.ask('work', { ms: 1_000 }, { timeoutMs: 10 }))
  for (let i = 0; i < 5; i++) ref.tell('work', { ms: 100 })
  await runtime.advance(250)
  ref.tell('$resize', 3)
  await runtime.advance(1_000)
  t.deepEqual(
    starts.map(({ atMs }) => atMs - starts[0].atMs),
    [0, 0, 100, 200, 250, 300],
  )
})

test('a pool takes quick tasks back from a thread that has begun a long one, and keeps broadcasts in order', async (t) => {
  const { runtime, system, starts, poolOf } = await stage()
  const ref = system.spawn(poolOf({ args: 'old' }))
  for (let id = 0; id < 200; id++) {
    if (id === 150) ref.tell('$broadcast', ['configure', 'new'])
    ref.tell('work', { id, ms: id === 100 ? 1_000 : 0 })
  }
  await runtime.advance(100)
  t.is(starts.length, 200)
  t.true(starts.every(({ id, version }) => version === (id < 150 ? 'old' : 'new')))
})

test('a pool answers from another thread while one is stuck outside an ask, and replaces that one', async (t) => {
  const { runtime, system, events, poolOf } = await stage({ overdueHandlerMs: 200 })
  const ref = system.spawn(poolOf())
  ref.tell('hangLater')
  await runtime.advance(5)
  const answer = ref.ask('work', { id: 1 }, { timeoutMs: 50 })
  await runtime.advance(400)
  t.is(await answer, 1)
  t.like(
    events.find(({ type }) => type === 'actor-failed'),
    { error: { code: 'HANDLER_OVERDUE' } },
  )
})

test('a pool of threads that cannot start fails its asks with the cause', async (t) => {
  const { system, poolOf } = await stage()
  const ref = system.spawn(poolOf({ args: 'fail' }))
  for (let i = 0; i < 3; i++) await t.throwsAsync(ref.ask('work', {}), { message: /no model/ })
})

test('a pool holds maxQueued messages for each thread, and offers wait for room', async (t) => {
  const { runtime, system, starts, poolOf } = await stage({ maxQueued: 2 })
  const ref = system.spawn(poolOf())
  const offers = Array.from({ length: 20 }, () => ref.offer('work', { ms: 10 }))
  await runtime.advance(200)
  await Promise.all(offers)
  t.is(starts.length, 20)
  const asks = [1, 2, 3, 4, 5].map((id) => ending(ref.ask('work', { id })))
  t.deepEqual(await Promise.all(asks), [1, 2, 3, 4, 'not-sent mailbox-full'])
})

const ROUTERS = {
  pool: ({ poolOf }) => poolOf({ strategy: new RoundRobin() }),
  node: ({ poolOf }) => node(poolOf(), { maxInFlight: 2 }),
  group: (_, targets) => group(targets, { strategy: new LeastConnections() }),
  balancer: (_, targets) => balancer({ targets, strategy: new LeastConnections(), maxInFlight: 1 }),
}

for (const [kind, create] of Object.entries(ROUTERS))
  test(`a ${kind} of threads copies payloads, skips aborted asks, and avoids a stalled thread`, async (t) => {
    const staged = await stage()
    const { runtime, system, starts, worker } = staged
    const ref = system.spawn(create(staged, [system.spawn(worker), system.spawn(worker)]))
    const abort = new AbortController()
    const payload = { ms: 100 }
    for (payload.id of [1, 2, 3])
      void ending(ref.ask('work', payload, { signal: payload.id === 3 ? abort.signal : undefined }))
    await runtime.advance(50)
    abort.abort()
    await runtime.advance(200)
    t.deepEqual(
      starts.map(({ id }) => id),
      [1, 2],
    )

    void ending(ref.ask('work', { ms: 10_000 }, { timeoutMs: 10 }))
    await runtime.advance(20)
    for (let id = 0; id < 4; id++) {
      const answer = ending(ref.ask('work', { id }, { timeoutMs: 10 }))
      await runtime.advance(20)
      t.is(await answer, id)
    }
  })
