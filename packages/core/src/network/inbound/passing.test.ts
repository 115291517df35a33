// [own thread] it replaces methods of the codec
// A payload or an answer that only passes through a node stays in its bytes, and no program can tell.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { actor, bounded, protocol } from '@troupe/core'
import test from 'ava'
import { Cbor } from '../../codec/cbor.ts'
import { PlainBytes } from '../../codec/plain-bytes.ts'
import { eventsOf, World } from '../../testing/network/world.ts'

const Echo = protocol('echo')
const order = () => ({ id: 7, note: 'x'.repeat(100), at: new Date(5), lines: [{ sku: 'чай' }] })

/** A sender, a node in the middle with the handlers of `middleOf`, and an actor behind it that returns its payload. */
async function stage(t, middleOf, { options = {}, spawn = {}, isPage = false, answer = (payload) => payload } = {}) {
  const world = new World()
  t.teardown(() => world.stop())
  const middle = await world.node('middle', { expose: [Echo], ...options })
  const last = await world.node('last')
  const sender = await (isPage ? world.page('sender') : world.node('sender'))
  await world.connect(last, middle)
  await world.connect(sender, middle)
  const received = []
  const echo = (payload) => {
    received.push(payload)
    return answer(payload)
  }
  const target = await world.lend(last.system.spawn(actor('last', () => ({ echo }))), last, middle)
  const definition = actor(Echo, (ctx) => middleOf(ctx, target))
  const gateway = middle.system.spawn(definition, spawn)
  middle.system.register(Echo, gateway)
  const ref = await world.during(sender.system.find(Echo))
  const ask = (payload) => world.during(ref.ask('echo', payload))
  // The first message finds the handler.
  await ask({}).catch(() => {})
  received.length = 0
  return { world, middle, last, gateway, ref, ask, received }
}

const forwarding = (ctx, target) => ({ echo: () => ctx.forward(target) })

/** Counts how often a value with the note of an order is decoded. */
function countDecoding(t) {
  const counted = { orders: 0 }
  for (const [prototype, name] of [
    [Cbor.prototype, 'decodePart'],
    [PlainBytes.prototype, 'decode'],
  ]) {
    const original = prototype[name]
    t.teardown(() => Object.assign(prototype, { [name]: original }))
    prototype[name] = function (...args) {
      const value = original.apply(this, args)
      if (value?.note?.length >= 100) counted.orders++
      return value
    }
  }
  return counted
}

test.serial('a node that forwards decodes neither the payload nor the answer, of any size', async (t) => {
  const { world, ref, ask, received } = await stage(t, (ctx, target) => {
    const inner = ctx.spawn(actor('inner', (inner) => forwarding(inner, target)))
    return { echo: () => ctx.forward(inner) }
  })
  const counted = countDecoding(t)

  for (const note of ['x'.repeat(100), 'x'.repeat(40_000), 'x'.repeat(300_000)]) {
    counted.orders = 0
    t.deepEqual(await ask({ ...order(), note }), { ...order(), note })
    t.is(counted.orders, 2)
  }
  ref.tell('echo', order())
  await world.until('the tell', () => received.length === 4)
  t.deepEqual(received[3], order())
})

test.serial('a node that forwards a tell does not decode it', async (t) => {
  const { world, ref, received } = await stage(t, forwarding)
  const counted = countDecoding(t)

  ref.tell('echo', order())
  await world.until('the tell', () => received.length === 1)

  t.deepEqual(received, [order()])
  t.is(counted.orders, 1)
})

test('a handler that changes its payload forwards the change, however it gets the payload', async (t) => {
  const handlersOf = (change) => ({
    parameter: (payload) => change(payload),
    rest: (...args) => change(args[0]),
    preset: (payload = {}) => change(payload),
    bound: ((...args) => change(args[0])).bind(null),
    ofArguments() {
      // biome-ignore lint/complexity/noArguments: the subject of the test
      return change(arguments[0])
    },
  })
  const { world, ref } = await stage(t, (ctx, target) => {
    const change = (payload) => {
      payload.id++
      return ctx.forward(target, 'echo', payload)
    }
    const changeInPlace = (payload) => {
      payload.id++
      return ctx.forward(target)
    }
    return { ...handlersOf(change), echo: changeInPlace }
  })

  for (const name of ['echo', ...Object.keys(handlersOf())])
    for (const _ of [1, 2]) t.deepEqual(await world.during(ref.ask(name, order())), { ...order(), id: 8 }, name)
})

test('a waiting message is decoded for the handler that the actor has by then', async (t) => {
  for (const isStashed of [true, false]) {
    const { world, ref } = await stage(t, (ctx) => ({
      echo: () => (isStashed && ctx.remainingMs > 10_000 ? ctx.stash() : null),
      read: () => {
        ctx.become({ echo: (payload) => payload.id })
        ctx.unstash()
      },
    }))
    if (!isStashed) ref.tell('read')
    const answer = ref.ask('echo', order(), { timeoutMs: 20_000 })
    if (isStashed) ref.tell('read')

    t.is(await world.during(answer), 7)
  }
})

test('a reply that is deferred for a tell, and never given, is not kept', async (t) => {
  const replies = []
  const { world, ref } = await stage(t, (ctx) => ({
    echo: () => ctx.remainingMs === null && replies.push(new WeakRef(ctx.reply())),
  }))
  ref.tell('echo', order())
  await world.until('the tell', () => replies.length === 1)

  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  for (let i = 0; i < 5 && replies[0].deref() !== undefined; i++) {
    await world.time.settle()
    collect()
  }
  t.true(replies[0].deref() === undefined)
})

test('handlers behind a proxy are called only for their messages', async (t) => {
  const called = []
  const handlerOf = (name) => (payload) => called.push(name) && payload.id
  const handlers = new Proxy({}, { get: (_, name) => (name === 'then' ? undefined : handlerOf(name)) })
  const { ask } = await stage(t, () => handlers)

  t.is(await ask(order()), 7)
  t.deepEqual(called, ['echo', 'echo'])
})

test('a local actor, a dead letter and onUndelivered get the value of a forwarded payload', async (t) => {
  const undelivered = []
  const { world, middle, ref, ask } = await stage(
    t,
    (ctx) => {
      const reader = ctx.spawn(actor('reader', () => ({ echo: (payload) => payload.id })))
      return { echo: () => ctx.forward(reader), end: () => ctx.stop() }
    },
    { spawn: { onUndelivered: ({ payload }) => undelivered.push(payload) } },
  )
  t.is(await ask(order()), 7)

  ref.tell('end')
  ref.tell('echo', order())
  await t.throwsAsync(ask(order()))
  await world.until('the tell', () => undelivered.length === 1)

  t.deepEqual([...undelivered, eventsOf(middle, 'dead-letter').at(-1).payload], [order(), order()])
})

test('an interceptor and a mailbox of the program get the value of a forwarded payload', async (t) => {
  const seen = []
  const strategy = bounded({ capacity: 10 })
  const create = (...args) => {
    const mailbox = strategy.create(...args)
    const { push } = mailbox
    return Object.assign(mailbox, { push: (head, payload) => seen.push(payload) && push.call(mailbox, head, payload) })
  }
  const interceptors = [{ sent: ({ payload }) => void seen.push(payload) }]

  for (const settings of [{ options: { interceptors } }, { spawn: { mailbox: { ...strategy, create } } }]) {
    const { ask } = await stage(t, forwarding, settings)
    seen.length = 0
    await ask(order())
    t.deepEqual(seen[0], order())
  }
})

test('a page gets a forwarded answer whole, may use its refs, and does not read its internal errors', async (t) => {
  const internal = Object.assign(new Error('/secret/path'), { syscall: 'open' })
  const answers = { plain: order, error: () => ({ ...order(), internal }), ref: () => ({ ...order(), ref: own }) }
  const { last, ask } = await stage(t, forwarding, { isPage: true, answer: (kind) => answers[kind]?.() })
  const own = last.system.spawn(actor('own', () => ({ ping: () => 'pong' })))

  t.deepEqual(await ask('plain'), order())
  t.notRegex((await ask('error')).internal.message, /secret/)
  t.is((await ask('ref')).ref.path, own.path)
})

test.serial('a node decodes the payloads of a client, which it has to check', async (t) => {
  const { ask } = await stage(t, forwarding, { isPage: true })
  const counted = countDecoding(t)

  t.deepEqual(await ask(order()), order())
  // The page has a decoder of its own, and the answer passes.
  t.is(counted.orders, 2)
})

test('a deferred reply to an undecoded tell is not kept', async (t) => {
  let calls = 0
  const { world, gateway, ref } = await stage(t, (ctx) => ({
    echo: () => (++calls === 1 ? null : ctx.reply()),
  }))

  ref.tell('echo', order())
  await world.until('the tell', () => calls === 2)

  t.false(gateway.target.incarnation.own.outlastsTurn)
})
