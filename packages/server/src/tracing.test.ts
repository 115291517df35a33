// [slow] [own thread] OpenTelemetry is global.
import { AsyncLocalStorage } from 'node:async_hooks'
import * as api from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { actor, bounded, createSystem, protocol, traceWith } from '@troupe/core'
import { threaded } from '@troupe/core/threads'
import { entities, entitiesOf, entity, job } from '@troupe/data'
import {
  balancer,
  cache,
  distributedCache,
  LeastLoaded,
  Loaded,
  MemoryStore,
  node,
  Prequal,
  pool,
  RoundRobin,
  replicaGroup,
  WriteBehind,
} from '@troupe/strategies'
import { manualRuntime, within } from '@troupe/testkit'
import { queue, queueOf, workflow, workflows, workflowsOf } from '@troupe/workflows'
import test from 'ava'
import { httpHandler } from './index.ts'

const exporter = new InMemorySpanExporter()
api.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
api.trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }))
api.propagation.setGlobalPropagator(
  new CompositePropagator({ propagators: [new W3CTraceContextPropagator(), new W3CBaggagePropagator()] }),
)

const Desk = protocol('desk')
const Flow = protocol('flow')
const Child = protocol('child')
/** The trace id, the sampling decision and the baggage of each request. */
const REQUESTS = [`${'a'.repeat(32)} 1 ada`, `${'b'.repeat(32)} 0 bob`]

function current(): string {
  const { traceId, traceFlags } = api.trace.getActiveSpan()?.spanContext() ?? {}
  return `${traceId} ${traceFlags} ${api.propagation.getActiveBaggage()?.getEntry('user')?.value}`
}

/** Does what the instrumentation of an HTTP server does. */
function inRequest(request, task) {
  const [traceId, flags, user] = request.split(' ')
  const headers = { traceparent: `00-${traceId}-${'1'.repeat(16)}-0${flags}`, baggage: `user=${user}` }
  return api.context.with(api.propagation.extract(api.ROOT_CONTEXT, headers), task)
}

async function start(t, options = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, ...options })
  traceWith(system, api)
  t.teardown(() => within(runtime, system.stop(), 60_000))
  const post = (path, body) =>
    httpHandler(system).fetch(
      new Request(`http://localhost/troupe/${path}`, {
        method: 'POST',
        headers: { authorization: 'Bearer ada', 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }),
    )
  /** Makes all requests concurrently, and lets their work end. */
  async function each(send) {
    await within(runtime, Promise.all(REQUESTS.map((one, i) => inRequest(one, () => send(one, i)))), 60_000)
    await runtime.advance(5_000)
  }
  return { system, runtime, post, each }
}

/** `look` notes whether it runs in the context of the request that it is given. */
function observer() {
  const seen = []
  const look = (request) => void seen.push(current() === request ? 'own' : `${request} has ${current()}`)
  return { seen, look }
}

function slowService(look) {
  return actor('slow', (ctx) => ({
    work(request) {
      look(request)
      return ctx.sleep(100)
    },
  }))
}

for (const way of ['a call', 'HTTP']) {
  test(`the trace and baggage of ${way} reach entities, jobs, steps and threads`, async (t) => {
    const expose = [
      entitiesOf(Desk, { messages: ['open'], allow: () => true }),
      workflowsOf(Flow, { start: true, allow: () => true }),
      queueOf('mails', { add: true, allow: () => true }),
    ]
    const { system, post, each } = await start(t, { admit: () => ({ id: 'ada' }), expose })
    const seen = []
    const look = (place) => (request) => void seen.push(current() === request ? place : `${place} has ${current()}`)
    const plain = system.spawn(actor('plain', () => ({ look: look('actor') })))
    const inThread = actor('thread', () => ({
      pass: ({ request, to }) => look('thread')(request) ?? to.ask('look', request),
    }))
    const thread = system.spawn(threaded(import.meta.url, inThread, { traceWith: api }))
    const desk = entity(Desk, (ctx) => ({
      async open(request) {
        look('entity')(request)
        ctx.job('work', request)
        await thread.ask('pass', { request, to: plain })
      },
      work: job(look('entity job')),
    }))
    const child = workflow(Child, (ctx, request) => ctx.step('look', () => look('step of a child')(request)))
    const flow = workflow(Flow, async (ctx, request) => {
      await ctx.sleep('pause', 1_000)
      await ctx.step('look', () => look('step')(request))
      await ctx.child('child', Child, request)
    })
    workflows(system, child)
    const [desks, runs, mails] = [entities(system, desk), workflows(system, flow), queue(system, 'mails')]
    mails.work(look('queue job'))

    await each(async (request, i) => {
      if (way !== 'HTTP')
        return Promise.all([desks.get(`${i}`).ask('open', request), runs.start(`${i}`, request), mails.add(request)])
      for (const path of [`entities/desk/${i}/open`, `workflows/flow/${i}`, 'queues/mails']) {
        const response = await post(path, request)
        t.true(response.ok, await response.text())
      }
    })

    const places = ['actor', 'entity', 'entity job', 'queue job', 'step', 'step of a child', 'thread']
    t.deepEqual(seen.sort(), [...places, ...places].sort())
  })
}

test('a job that adds its successor ends the trace, and one that adds to another queue continues it', async (t) => {
  const { system, each } = await start(t)
  const [polls, mails] = [queue(system, 'polls'), queue(system, 'mails')]
  const seen = []
  const look = (place, request) => void seen.push(`${place} ${current().startsWith(request.slice(0, 32))}`)
  polls.work(async ({ request, isFirst }) => {
    look(isFirst ? 'first' : 'successor', request)
    if (isFirst) await Promise.all([polls.add({ request }), mails.add(request)])
  })
  mails.work((request) => look('mail', request))

  await each((request) => polls.add({ request, isFirst: true }))

  t.deepEqual([...new Set(seen)].sort(), ['first true', 'mail true', 'successor false'])
})

for (const way of ['another queue', 'an actor']) {
  test(`a job that adds its successor through ${way} ends the trace`, async (t) => {
    const { system, each } = await start(t)
    const [polls, saves] = [queue(system, 'polls'), queue(system, 'saves')]
    const planner = system.spawn(actor('planner', () => ({ next: (request) => polls.add({ request }) })))
    const seen = new Set()
    polls.work(async ({ request, isFirst }) => {
      seen.add(`${isFirst ? 'first' : 'successor'} ${current().startsWith(request.slice(0, 32))}`)
      if (isFirst) await (way === 'an actor' ? planner.ask('next', request) : saves.add(request))
    })
    saves.work((request) => polls.add({ request }))

    await each((request) => polls.add({ request, isFirst: true }))

    t.deepEqual([...seen].sort(), ['first true', 'successor false'])
  })
}

test('a job keeps the trace of a request with large baggage, and the log says that it drops the baggage', async (t) => {
  const lines = []
  const { system, runtime } = await start(t, { log: (_level, _path, line) => lines.push(line) })
  const mails = queue(system, 'mails')
  const seen = []
  mails.work(() => void seen.push(current()))

  await within(
    runtime,
    inRequest(REQUESTS[0] + 'x'.repeat(500), () => mails.add(0)),
    60_000,
  )
  await runtime.advance(5_000)

  t.deepEqual(seen, [`${'a'.repeat(32)} 1 undefined`])
  t.regex(lines.join(), /"process mails" gets no baggage/)
})

test('a failure is logged in the context of its request', async (t) => {
  const logged = []
  const log = (_level, _path, _line, error) => error instanceof Error && logged.push([error.message, current()])
  const { system, each } = await start(t, { log })
  const fail = (place) => (request) => {
    throw new Error(`${place} of ${request}`)
  }
  const failLater = (place) => async (request) => fail(place)(await request)
  const plain = actor('plain', () => ({ now: fail('handler'), later: failLater('async handler') }))
  const desks = entities(
    system,
    entity(Desk, (ctx) => ({
      later: failLater('entity'),
      start: (request) => ctx.job('work', request, { attempts: 1 }),
      work: job(fail('entity job')),
    })),
  )
  const runs = workflows(
    system,
    workflow(Flow, (ctx, request) => ctx.step('fail', () => fail('step')(request), { attempts: 1 })),
  )
  const mails = queue(system, 'mails', { attempts: 1 })
  mails.work(fail('queue job'))

  await each((request, i) =>
    Promise.allSettled([
      system.spawn(plain).ask('now', request),
      system.spawn(plain).ask('later', request),
      desks.get(`failing ${i}`).ask('later', request),
      desks.get(`working ${i}`).ask('start', request),
      runs.start(`${i}`, request),
      mails.add(request),
    ]),
  )

  const places = ['async handler', 'entity', 'entity job', 'handler', 'queue job', 'step']
  for (const request of REQUESTS) {
    const own = logged.filter(([, context]) => context === request).map(([message]) => message)
    t.deepEqual(own.sort(), places.map((place) => `${place} of ${request}`).sort())
  }
})

test('admit sees the values of its HTTP request, and its enterWith does not reach the connection', async (t) => {
  const storage = new AsyncLocalStorage()
  const seen = []
  const admit = () => seen.push(storage.getStore()) && (storage.enterWith('ada') ?? null)
  const { runtime, post } = await start(t, { admit })

  const both = storage.run('connection', () => Promise.all([post('queues/mails', 1), post('queues/mails', 2)]))
  await within(runtime, both, 60_000)

  t.deepEqual(seen, ['connection', 'connection'])
})

const QUEUES = {
  'a node': (_system, service) => node(service, { maxInFlight: 1 }),
  'a balancer': (system, service) =>
    balancer({ strategy: new RoundRobin(), targets: [system.spawn(service)], maxInFlight: 1 }),
}

for (const [name, inFront] of Object.entries(QUEUES))
  test(`a request that waits in ${name} keeps its trace and baggage`, async (t) => {
    const { system, each } = await start(t)
    const { seen, look } = observer()
    const front = system.spawn(inFront(system, slowService(look)))

    await each((request) => front.ask('work', request))

    t.deepEqual(seen, ['own', 'own'])
  })

test('a hedged request keeps its trace and baggage', async (t) => {
  const { system, runtime, each } = await start(t)
  const { seen, look } = observer()
  const service = actor('stuck', (ctx) => ({ quick: () => {}, work: (request) => look(request) ?? ctx.reply() }))
  const targets = [system.spawn(service), system.spawn(service)]
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets, idempotent: 'all', hedge: {} }))
  for (let i = 0; i < 200; i++) await within(runtime, front.ask('quick'), 1_000)

  await each((request) => t.throwsAsync(front.ask('work', request)))

  t.deepEqual(seen, ['own', 'own', 'own', 'own'])
})

test('an offer that waits for room keeps its trace and baggage', async (t) => {
  const { system, each } = await start(t)
  const { seen, look } = observer()
  const service = system.spawn(slowService(look), { mailbox: bounded({ capacity: 1 }) })

  await each((request) => Promise.all([service.offer('work', request), service.offer('work', request)]))

  t.deepEqual(seen, ['own', 'own', 'own', 'own'])
})

test('a queued load runs in the context of its get, without the enterWith of an earlier load', async (t) => {
  const { system, each } = await start(t)
  const { seen, look } = observer()
  const storage = new AsyncLocalStorage()
  const source = system.spawn(slowService(() => {}))
  function load(request) {
    look(request)
    seen.push(storage.getStore())
    storage.enterWith(request)
    return source.ask('work')
  }
  const values = system.spawn(cache(() => new MemoryStore({ maxEntries: 10 }), { load, maxLoadsInFlight: 1 }))

  await each((request) => values.ask('get', request))

  t.deepEqual(seen, ['own', undefined, 'own', undefined])
})

test('a load that repeats an invalidated one runs in the context of the get that needs it', async (t) => {
  const { system, runtime } = await start(t)
  const seen = []
  const source = system.spawn(slowService(() => {}))
  const load = () => seen.push(current()) && source.ask('work').then(() => new Loaded(1, { tags: ['all'] }))
  const values = system.spawn(cache(() => new MemoryStore({ maxEntries: 10 }), { load }))

  const gets = []
  for (const request of REQUESTS) {
    gets.push(inRequest(request, () => values.ask('get', 'key')))
    await runtime.advance(10)
    if (gets.length === 1) values.tell('invalidate', ['all'])
    await runtime.advance(10)
  }
  await within(runtime, Promise.all(gets), 60_000)

  t.deepEqual(seen, REQUESTS)
})

for (const delayMs of [0, 1_000])
  test(`a save that is written behind by ${delayMs} ms runs in the context of its set`, async (t) => {
    const { system, each } = await start(t)
    const { seen, look } = observer()
    const source = system.spawn(slowService(look))
    const options = { save: (key) => source.ask('work', key), writes: new WriteBehind({ delayMs, maxInFlight: 1 }) }
    const values = system.spawn(cache(() => new MemoryStore({ maxEntries: 10 }), options))

    await each((key) => values.ask('set', { key, value: 1 }))

    t.deepEqual(seen, ['own', 'own'])
  })

/** The names of the sampled messages that were sent to an actor. */
function sentTo({ path }) {
  const spans = exporter.getFinishedSpans().filter((span) => span.attributes['messaging.destination.name'] === path)
  return spans.map(({ name }) => name).filter((name) => name.startsWith('send '))
}

for (const Strategy of [LeastLoaded, Prequal])
  test(`a trace crosses a balancer with ${Strategy.name}, and omits its probes`, async (t) => {
    const { system, each } = await start(t)
    const { seen, look } = observer()
    const target = system.spawn(node(slowService(look)), { name: Strategy.name })
    const front = system.spawn(balancer({ strategy: new Strategy(), targets: [target] }))

    // The first answers tell the balancer that its target reports its load.
    for (let round = 0; round < 2; round++) await each((request) => front.ask('work', request))

    t.deepEqual(seen, ['own', 'own', 'own', 'own'])
    t.is(sentTo(target).at(-1), 'send $serve')
    t.false(sentTo(target).includes('send $load'))
  })

test('a trace crosses the broadcast of a pool', async (t) => {
  const { system, each } = await start(t)
  const { seen, look } = observer()
  const workers = system.spawn(pool(slowService(look), { size: 2, strategy: new RoundRobin() }))

  await each((request) => workers.ask('$broadcast', ['work', request]))

  t.deepEqual(seen, ['own', 'own', 'own', 'own'])
})

for (const loader of ['owner', 'reader'])
  test(`a trace crosses a distributed cache whose ${loader} loads, and omits its greeting`, async (t) => {
    const { system, each } = await start(t)
    const { seen, look } = observer()
    const loadsIn = (place) => (place === loader ? { load: look } : {})
    const definition = cache(() => new MemoryStore({ maxEntries: 10 }), { ...loadsIn('owner'), save: look })
    const owner = system.spawn(definition, { name: `with-${loader}` })
    const reader = system.spawn(distributedCache({ caches: { owner }, ...loadsIn('reader') }))

    await each((key) => reader.ask('get', key))
    await each((key) => reader.ask('set', { key, value: 1 }))
    await each((key) => reader.ask('delete', key))

    t.deepEqual(seen, ['own', 'own', 'own', 'own'])
    t.deepEqual(sentTo(owner), ['send $fetch', 'send $set', 'send $invalidate'])
  })

test('a replica group applies writes outside of all traces', async (t) => {
  const { system, each } = await start(t)
  const seen = []
  const machine = () => ({ apply: () => void seen.push(current()), snapshot: () => null, restore: () => {} })
  const group = replicaGroup(system, 'log', machine, { copies: 1, inMemory: true })

  await each((request) => group.ask('write', request, { timeoutMs: 30_000 }))

  t.deepEqual(seen, [current(), current()])
})

test("the commit and the returned function of an entity's job continue its trace", async (t) => {
  const { system, each } = await start(t)
  const { seen, look } = observer()
  const desk = entity(Desk, (ctx) => ({
    open: (request) => ctx.job('work', request),
    work: job(async (request, { commit }) => {
      await commit(() => look(request))
      return () => look(request) ?? ctx.job('follow', request)
    }),
    follow: job(look),
  }))
  const desks = entities(system, desk)

  await each((request, i) => desks.get(`${i}`).ask('open', request))

  t.deepEqual(seen, Array(6).fill('own'))
})

const RESTARTS = {
  directly: (ctx, next) => ctx.job('poll', next),
  'through a message': (ctx, next) => ctx.tell(ctx.self, 'open', next),
  'through another job': (ctx, next) => ctx.job('pause', next),
}

for (const [way, restart] of Object.entries(RESTARTS))
  test(`an entity's job that starts itself again ${way} ends the trace`, async (t) => {
    const { system, each } = await start(t)
    const seen = []
    const desk = entity(Desk, (ctx) => ({
      open: (next) => ctx.job('poll', next),
      pause: job((next) => () => ctx.job('poll', next)),
      poll: job(({ request, round }) => () => {
        seen.push(`${round} ${current() === request}`)
        if (round < 2) restart(ctx, { request, round: round + 1 })
      }),
    }))
    const desks = entities(system, desk)

    await each((request, i) => desks.get(`${i}`).ask('open', { request, round: 0 }))

    t.deepEqual(seen.sort(), ['0 true', '0 true', '1 false', '1 false', '2 false', '2 false'])
  })
