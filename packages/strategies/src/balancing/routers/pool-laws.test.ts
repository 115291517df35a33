import { actor, bounded, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { threaded, transfer } from '@troupe/core/threads'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { balancer, group, JumpHash, LeastConnections, LeastLoaded, node, pool, RoundRobin } from '../index.ts'

const STRATEGIES = [
  () => new LeastConnections(),
  () => new RoundRobin(),
  () => new LeastConnections(),
  () => new LeastLoaded(),
  () => new JumpHash(),
]
const HOUR_MS = 3_600_000

/** A simulated thread shares this module, so its handlers can record their starts. */
async function stage({ seed = 1, isThreaded = true, overdueHandlerMs = 30_000, interleave = [], ...limits } = {}) {
  const runtime = manualRuntime(seed)
  const lines = []
  const log = (_level, _path, message) => lines.push(message)
  const system = await createSystem({ name: 'a', runtime, log, askTimeoutMs: HOUR_MS })
  const events = []
  system.events.subscribe((event) => events.push(event))
  const starts = []
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const setUp = (ctx, args) => {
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
      version: () => version,
      workLater: (task) => void ctx.after(1, 'work', task),
      async offerAll({ to, count, abortMs }) {
        const abort = new AbortController()
        void sleep(abortMs).then(() => abort.abort())
        const offers = Array.from({ length: count }, (_, n) => to.offer('take', n, { signal: abort.signal }))
        return (await Promise.allSettled(offers)).map(({ reason }, n) => reason?.reason ?? n)
      },
      hangLater: () => void ctx.after(1, 'hang'),
      hang: () => new Promise(() => {}),
    }
  }
  const plain = actor('worker', setUp, { overdueHandlerMs, interleave })
  const worker = isThreaded ? threaded(import.meta.url, plain, limits) : plain
  const poolOf = (options = {}) => pool(worker, { size: 2, strategy: new LeastConnections(), ...options })
  const failures = () => events.filter(({ type }) => type === 'actor-failed').map(({ error }) => error.code)
  return { runtime, system, events, failures, lines, starts, worker, poolOf }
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
    for (const i of [0, 1]) pools[i] = ctx.spawn(poolOf({ strategy: STRATEGIES[seed % STRATEGIES.length]() }))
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

for (const name of ['hang', 'hangLater'])
  for (const maxBlockedMs of [undefined, 60_000])
    test(`a pool avoids and logs a thread that the tell "${name}" blocks, ${maxBlockedMs ? 'and replaces it after maxBlockedMs' : 'and keeps it'}`, async (t) => {
      const { runtime, system, starts, lines, failures, poolOf } = await stage({ maxBlockedMs })
      const ref = system.spawn(poolOf())
      ref.tell(name)
      await runtime.advance(5)
      for (let id = 0; id < 4; id++) ref.tell('work', { id })
      await runtime.advance(30)
      t.is(starts.length, 4)
      await runtime.advance(59_000)
      t.deepEqual([lines.length, failures()], [1, []])
      t.regex(lines[0], name === 'hang' ? /blocked by "hang" for 20000 ms/ : /blocked by a timer or a callback/)
      await runtime.advance(3_000)
      t.deepEqual(failures(), maxBlockedMs ? ['HANDLER_OVERDUE'] : [])
    })

test('maxBlockedMs spares an idle thread, a series of tells, and an ask whose caller waits', async (t) => {
  const { runtime, system, lines, worker } = await stage({ maxBlockedMs: 100 })
  const ref = system.spawn(worker)
  await runtime.advance(500)
  for (let i = 0; i < 10; i++) ref.tell('work', { ms: 99 })
  const answer = ref.ask('work', { id: 1, ms: 1_000 })
  await runtime.advance(3_000)
  t.deepEqual([await answer, lines], [1, []])
})

test('a pause of the process does not count against a thread', async (t) => {
  const { runtime, system, failures, poolOf } = await stage({ maxBlockedMs: 10_000 })
  const ref = system.spawn(poolOf())
  ref.tell('workLater', { ms: 61_000 })
  await runtime.advance(5)
  void ending(ref.ask('work', { ms: 61_000 }, { timeoutMs: 100 }))
  await runtime.advance(200)
  await runtime.skip(60_000)
  await runtime.advance(2_000)
  t.deepEqual(failures(), [])
})

test('a pool of one thread keeps an interleaved message behind synchronous ones', async (t) => {
  const { system, poolOf } = await stage({ interleave: ['version'] })
  const ref = system.spawn(poolOf({ size: 1 }))
  for (const version of [1, 2]) ref.tell('configure', version)
  t.is(await ref.ask('version'), 2)
})

test('a broadcast stays behind the tasks that an ending thread returns', async (t) => {
  const { runtime, system, starts, poolOf } = await stage({ maxBlockedMs: 2 })
  const ref = system.spawn(poolOf({ args: 'old' }))
  ref.tell('hangLater')
  await runtime.advance(20)
  ref.tell('work', {})
  ref.tell('$broadcast', ['configure', 'new'])
  await runtime.advance(500)
  t.like(starts, [{ version: 'old' }])
})

test('the key function of a pool of threads can use the classes of a payload', async (t) => {
  const { system, poolOf } = await stage()
  class Name {
    parts = ['a']
    get text() {
      return this.parts.join()
    }
  }
  const keys = []
  const key = (_, payload) => `${keys.push(payload.text ?? payload.names[0].text + payload.bytes.toString('hex'))}`
  const ref = system.spawn(poolOf({ strategy: new JumpHash(), key }))
  t.deepEqual(await ref.ask('configure', new Name()), { parts: ['a'] })
  const reply = await ref.ask('configure', { names: [new Name()], bytes: Buffer.of(255) })
  t.deepEqual([keys, reply], [['a', 'aff'], { names: [{ parts: ['a'] }], bytes: Buffer.of(255) }])
})

test('the offers of a thread wait while their consumer makes progress, and never arrive after an abort', async (t) => {
  const { runtime, worker } = await stage()
  const system = await createSystem({ name: 'b', runtime, log: false, askTimeoutMs: 50 })
  const taken = []
  const consumer = actor('consumer', (ctx) => ({ take: (n) => ctx.sleep(40).then(() => taken.push(n)) }))
  const to = system.spawn(consumer, { mailbox: bounded({ capacity: 1 }) })
  const answer = system.spawn(worker).ask('offerAll', { to, count: 7, abortMs: 130 }, { timeoutMs: 1_000 })
  await runtime.advance(500)
  t.deepEqual(await answer, [0, 1, 2, 3, 4, 'aborted', 'aborted'])
  t.deepEqual(taken, [0, 1, 2, 3, 4])
})

test('an offer waits while a pool that has shrunk works off its excess', async (t) => {
  const { runtime, starts, poolOf } = await stage({ maxQueued: 2 })
  const system = await createSystem({ name: 'b', runtime, log: false, askTimeoutMs: 50 })
  const ref = system.spawn(poolOf({ size: 4 }))
  const offers = Promise.allSettled(Array.from({ length: 10 }, () => ref.offer('work', { ms: 40 })))
  await runtime.advance(5)
  ref.tell('$resize', 1)
  await runtime.advance(500)
  await offers
  t.is(starts.length, 10)
})

test('a stop lets a running task finish after drainTimeoutMs, and begins no other', async (t) => {
  for (const isThreaded of [true, false])
    for (const drain of [true, false]) {
      const { runtime, system, poolOf } = await stage({ isThreaded })
      const ref = system.spawn(poolOf({ size: 1 }))
      const endings = [4_900, 10].map((ms, id) => ending(ref.ask('work', { id, ms })))
      await runtime.advance(1)
      void system.stop(ref, { drain })
      await runtime.advance(10_000)
      t.deepEqual(await Promise.all(endings), [0, 'not-sent stopped'], `threaded: ${isThreaded}, drain: ${drain}`)
    }
})

test('a stop logs the work that it cuts short', async (t) => {
  const { runtime, system, lines, poolOf } = await stage()
  const ref = system.spawn(poolOf())
  ref.tell('hang')
  void system.stop(ref, { drain: true })
  await runtime.advance(10_000)
  t.regex(lines.join('\n'), /raise drainTimeoutMs.*terminated while it handled "hang"/s)
})

test('a router reports the tells that a full routee rejects', async (t) => {
  const { runtime, system, events, starts, worker } = await stage({ isThreaded: false })
  const routee = system.spawn(worker, { mailbox: bounded({ capacity: 2 }) })
  const ref = system.spawn(group([routee], { strategy: new RoundRobin() }))
  for (let i = 0; i < 8; i++) await ref.offer('work', { ms: 10 })
  await runtime.advance(100)
  t.is(starts.length + events.filter(({ type }) => type === 'dead-letter').length, 8)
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

for (const [kind, create] of Object.entries(ROUTERS))
  test(`a ${kind} loses at most one ask to a thread that a tell blocks`, async (t) => {
    const staged = await stage()
    const { runtime, system, starts, worker } = staged
    const ref = system.spawn(create(staged, [system.spawn(worker), system.spawn(worker)]))
    ref.tell('hang')
    for (let id = 0; id < 8; id++) {
      void ending(ref.ask('work', { id }, { timeoutMs: 10 }))
      await runtime.advance(100)
    }
    t.true(starts.length >= 7)
  })
