// [slow] [real time]
import { setTimeout as sleep } from 'node:timers/promises'
import * as api from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core'
import { InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import {
  type ActorSystem,
  actor,
  bounded,
  createSystem,
  InvalidOptionError,
  protocol,
  type Ref,
  type SystemEvent,
  traceWith,
} from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import { memoryNetwork, memoryTransport } from '@troupe/transport-memory'
import test, { type ExecutionContext } from 'ava'
import type { Tracer } from '../kernel/diagnostics/tracing.ts'
import { behaviourContract, behaviourProtocols as expose, patient } from '../testing/behaviour-contract.ts'

/** Adds a context to each message, so that all take the code path of traced ones. */
const everything: Tracer = {
  key: 255,
  sent: () => new Uint8Array(300),
  handle: (_message, _context, call) => call(() => {}),
  outside: (task) => task(),
  bound: (task) => task,
}

behaviourContract(
  test,
  'one node, traced',
  async () => {
    const system = await createSystem({ ...patient, name: 'one' })
    internalsOf(system).trace(everything)
    return { here: system, there: system, close: () => system.stop() }
  },
  { oneNode: true },
)

behaviourContract(test, 'two nodes, traced', async () => {
  const network = memoryNetwork()
  const start = (name: string): Promise<ActorSystem> =>
    createSystem({ ...patient, name, transport: memoryTransport({ network, address: `memory://${name}` }), expose })
  const here = await start('here')
  const there = await start('there')
  for (const system of [here, there]) internalsOf(system).trace(everything)
  await here.connect(there.address)
  return { here, there, close: () => Promise.all([here.stop(), there.stop()]).then(() => {}) }
})

const exporter = new InMemorySpanExporter()
api.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
api.trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }))
api.propagation.setGlobalPropagator(
  new CompositePropagator({ propagators: [new W3CTraceContextPropagator(), new W3CBaggagePropagator()] }),
)
const tracer = api.trace.getTracer('shop')

interface Shop {
  buy: (item: string) => Promise<string>
  note: (item: string) => void
  fail: () => void
  span: () => string
}
const Shop = protocol<Shop>('shop')

/** Accepts orders, and forwards a note of each after a while. */
const shop = (notes?: Ref<Shop>) =>
  actor(Shop, () => ({
    buy: async (item) => {
      await sleep(1)
      notes?.tell('note', item)
      return `sold ${item}`
    },
    note: () => {},
    fail: () => {
      throw new TypeError('no such item')
    },
    span: () => api.trace.getActiveSpan()?.spanContext().traceId ?? 'none',
  }))

async function node(t: ExecutionContext, name: string, network = memoryNetwork()): Promise<ActorSystem> {
  const transport = memoryTransport({ network, address: `memory://${name}` })
  const system = await createSystem({ name, transport, log: false })
  traceWith(system, api)
  t.teardown(() => system.stop())
  return system
}

/** Waits until a trace has the given number of spans, and returns them. */
async function spansOf(traceId: string, count: number): Promise<readonly ReadableSpan[]> {
  for (;;) {
    const spans = exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId)
    if (spans.length >= count) return spans
    await sleep(5)
  }
}

/** Calls `task` within a span. @returns the trace of that span, and the result */
async function within<T>(task: () => Promise<T>): Promise<{ readonly traceId: string; readonly result: T }> {
  return tracer.startActiveSpan('request', async (span) => {
    const result = await task()
    span.end()
    return { traceId: span.spanContext().traceId, result }
  })
}

test('a trace of OpenTelemetry continues on another node, and after an await', async (t) => {
  const network = memoryNetwork()
  const a = await node(t, 'a', network)
  const b = await node(t, 'b', network)
  await a.connect(b.address)
  a.register(Shop, a.spawn(shop(), { name: 'notes' }))
  const notes = await b.find(Shop)
  const orders = b.spawn(shop(notes), { name: 'orders' })
  b.register(Shop, orders)
  while (a.findAll(Shop).length < 2) await sleep(1)
  const remote = a.findAll(Shop).find(({ path }) => path === '/user/orders')!

  const { traceId, result } = await within(() => remote.ask('buy', 'tea'))
  t.is(result, 'sold tea')

  const spans = await spansOf(traceId, 5)
  const byId = new Map(spans.map((span) => [span.spanContext().spanId, span]))
  const rows = spans.map((span) => {
    const parent = byId.get(span.parentSpanContext?.spanId ?? '')
    return [parent?.name ?? '', span.name, span.kind, span.attributes['messaging.destination.name']]
  })
  const { PRODUCER, CONSUMER, INTERNAL } = api.SpanKind
  t.deepEqual(
    rows.toSorted(([, one], [, other]) => String(one).localeCompare(String(other))),
    [
      ['send buy', 'process buy', CONSUMER, '/user/orders'],
      ['send note', 'process note', CONSUMER, '/user/notes'],
      ['', 'request', INTERNAL, undefined],
      ['request', 'send buy', PRODUCER, '/user/orders'],
      ['process buy', 'send note', PRODUCER, '/user/notes'],
    ],
  )
  const processed = spans.find(({ name }) => name === 'process buy')!
  t.like(processed.links[0]?.context, { spanId: processed.parentSpanContext?.spanId, isRemote: true })
})

test('tracestate travels with the context', async (t) => {
  const system = await node(t, 'a')
  const seen: (string | undefined)[] = []
  const ref = system.spawn(
    actor(Shop, () => ({
      buy: async () => '',
      note: () => void seen.push(api.trace.getActiveSpan()?.spanContext().traceState?.serialize()),
      fail: () => {},
      span: () => '',
    })),
  )
  const traceState = api.createTraceState(`congo=${'t'.repeat(200)},rojo=${'r'.repeat(200)}`)
  const parent = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), traceFlags: 1, traceState }
  api.context.with(api.trace.setSpanContext(api.ROOT_CONTEXT, parent), () => ref.tell('note', 'tea'))
  await ref.ask('span')
  t.deepEqual(seen, [traceState.serialize()])
})

test('messages that are sent outside of a span belong to no trace, even if the process has active spans', async (t) => {
  const system = await node(t, 'a')
  const one = system.spawn(shop())
  const other = system.spawn(shop())
  // Both are handled in one drain, which the first of them begins.
  const inside = within(() => one.ask('span'))
  const outside = other.ask('span')
  const { traceId, result } = await inside
  t.is(result, traceId)
  t.is(await outside, 'none')

  // The timer of the system was started in a span, but serves all messages.
  const late = new Promise<string>((resolve, reject) => {
    void within(async () => void system.after(5, () => other.ask('span').then(resolve, reject)))
  })
  t.is(await late, 'none')
})

test('a trace that is not sampled keeps its id in a handler, and exports no span', async (t) => {
  const system = await node(t, 'a')
  const ref = system.spawn(shop())
  const parent = { traceId: 'c'.repeat(32), spanId: 'd'.repeat(16), traceFlags: 0 }
  const seen = api.context.with(api.trace.setSpanContext(api.ROOT_CONTEXT, parent), () => ref.ask('span'))
  t.is(await seen, parent.traceId)
  t.deepEqual(await spansOf(parent.traceId, 0), [])
})

test('baggage reaches a handler on another node, with and without a span', async (t) => {
  const network = memoryNetwork()
  const a = await node(t, 'a', network)
  const b = await node(t, 'b', network)
  await a.connect(b.address)
  const Desk = protocol('desk')
  const seen = () => [
    api.propagation.getActiveBaggage()?.getEntry('tenant')?.value,
    api.trace.getActiveSpan()?.spanContext().traceId,
  ]
  const inner = b.spawn(actor(Desk, () => ({ seen })))
  b.register(Desk, b.spawn(actor(Desk, () => ({ seen: () => sleep(1).then(() => inner.ask('seen')) }))))
  const desk = await a.find(Desk)
  const value = `Zoë, ${'x'.repeat(3_000)}`
  const scope = api.propagation.setBaggage(api.ROOT_CONTEXT, api.propagation.createBaggage({ tenant: { value } }))

  t.deepEqual(await api.context.with(scope, () => desk.ask('seen')), [value, undefined])
  const { traceId, result } = await api.context.with(scope, () => within(() => desk.ask('seen')))
  t.deepEqual(result, [value, traceId])
  t.deepEqual(await desk.ask('seen'), [undefined, undefined])
})

test('a burst of small messages with large contexts fits into frames', async (t) => {
  const network = memoryNetwork()
  const a = await node(t, 'a', network)
  const b = await node(t, 'b', network)
  await a.connect(b.address)
  const Tally = protocol('tally')
  let count = 0
  const add = () => ++count
  for (let i = 0; i < 10; i++) b.register(Tally, b.spawn(actor(Tally, () => ({ add }))))
  while (a.findAll(Tally).length < 10) await sleep(1)
  internalsOf(a).trace({ ...everything, sent: () => new Uint8Array(9_000) })

  for (const ref of a.findAll(Tally)) for (let i = 0; i < 250; i++) ref.tell('add')
  await Promise.all(a.findAll(Tally).map((ref) => ref.ask('add', undefined, { timeoutMs: 60_000 })))

  t.is(count, 2_510)
})

test('a failed handler is an error in its span', async (t) => {
  const system = await node(t, 'a')
  const ref = system.spawn(shop())
  const { traceId } = await within(() => ref.ask('fail').catch(() => {}))
  const [failed] = (await spansOf(traceId, 3)).filter(({ name }) => name === 'process fail')
  t.deepEqual(failed?.status, { code: api.SpanStatusCode.ERROR, message: 'no such item' })
  t.is(failed?.attributes['error.type'], 'TypeError')
})

test('traceWith rejects a value that is not the module of OpenTelemetry', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const error = t.throws(() => traceWith(system, {} as typeof api), { instanceOf: InvalidOptionError })
  t.regex(error.message, /import \* as api from '@opentelemetry\/api'/)
})

test('a tracer that throws is reported, and each message is handled once', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const events: SystemEvent[] = []
  system.events.subscribe((event) => void (event.type === 'interceptor-failed' && events.push(event)))
  const fails = (): never => {
    throw new Error('full')
  }
  let handled = 0
  const Count = protocol<{ count: () => number }>('count')
  const ref = system.spawn(actor(Count, () => ({ count: () => ++handled })))

  const ends = [
    internalsOf(system).trace({ ...everything, handle: fails }),
    internalsOf(system).trace({
      ...everything,
      handle: (_message, _context, call) => {
        call(fails)
        fails()
      },
    }),
    internalsOf(system).trace({ ...everything, sent: fails }),
  ]
  t.is(await ref.ask('count'), 1)
  t.deepEqual(
    events.map((event) => event.type === 'interceptor-failed' && event.step),
    ['sent', 'handle', 'handle', 'handle'],
  )
  for (const end of ends) end()
  t.is(await ref.ask('count'), 2)
  t.is(events.length, 4)
})

test('a traced tell to a full mailbox returns false, and an unhandled one is passed to onUndelivered', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  internalsOf(system).trace(everything)
  const returned: string[] = []
  const Slow = protocol<{ wait: () => Promise<void> }>('slow')
  const ref = system.spawn(
    actor(Slow, () => ({ wait: () => new Promise<void>(() => {}) })),
    {
      mailbox: bounded({ capacity: 1, overflow: 'reject' }),
      stopTimeoutMs: 1,
      onUndelivered: ({ message }) => void returned.push(message),
    },
  )
  t.true(ref.tell('wait'))
  await sleep(5)
  t.true(ref.tell('wait'))
  t.false(ref.tell('wait'))
  await system.stop(ref)
  t.deepEqual(returned, ['wait'])
})
