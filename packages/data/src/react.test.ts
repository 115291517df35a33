// [slow] [own thread] It defines the global `window`.
import { setImmediate as turn } from 'node:timers/promises'
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { Activity, createElement, StrictMode } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'
import { renderToString } from 'react-dom/server'
import { entitiesOf } from './entities/api/exposure.ts'
import { entities } from './entities/clients/client.ts'
import { useConnection, useFollow, useStream } from './react.ts'
import { EntityCluster } from './testing/entity-cluster.ts'

// Components that render nothing need no more of a DOM than this.
globalThis.window = { HTMLIFrameElement: class {} }
const container = () => ({ nodeType: 1, tagName: 'DIV', ownerDocument: null, addEventListener() {} })

const Room = protocol('room')

async function setUp() {
  const users = new Set(['ada', 'bob'])
  const room = (ctx) => {
    const state = ctx.state({ topic: ctx.key })
    const lines = ctx.rows('lines')
    return {
      say: (texts) => texts.map((text) => lines.append(text)),
      lines: (after) => lines.list({ start: after + 1, limit: 500 }),
      forget: () => ctx.forget(),
      rename: (topic) => (state.topic = topic),
      topic: () => state.topic,
      me: () => ctx.caller.id,
      echo: (payload) => payload,
    }
  }
  const system = {
    admit: ({ token }) => (users.has(token) ? { id: token } : null),
    expose: [entitiesOf(Room, { messages: ['topic', 'me', 'echo', 'lines'], allow: (_, key) => key !== 'vault' })],
  }
  const cluster = await EntityCluster.start({ room }, { system, trap: false })
  const page = await cluster.page('ada', { token: 'ada' })
  /** The subscriptions that `rooms` has made. */
  const counts = { opened: 0, open: 0 }
  const rooms = (key, system = page) => counted(entities(system, Room).get(key), counts)
  const settle = async (ms = 1_000) => {
    await cluster.world.advance(ms)
    // React renders in an immediate, and runs effects in the next one.
    for (let i = 0; i < 3; i++) await turn()
  }
  return { cluster, users, page, rooms, counts, settle }
}

function counted(ref, counts) {
  for (const method of ['follow', 'stream']) {
    const create = ref[method].bind(ref)
    ref[method] = (...args) => ({
      subscribe(observer) {
        const subscription = create(...args).subscribe(observer)
        counts.opened++
        counts.open++
        return {
          unsubscribe() {
            counts.open--
            subscription.unsubscribe()
          },
        }
      },
    })
  }
  return ref
}

function Probe({ useHook, argument, results }) {
  results.push(useHook(argument))
}

/** Mounts a hook under StrictMode. `results` has the result of each render. */
function mount(useHook, argument) {
  const root = createRoot(container())
  const results = []
  const render = (argument, mode = 'visible') => {
    const probe = createElement(Probe, { useHook, argument, results })
    flushSync(() => root.render(createElement(StrictMode, null, createElement(Activity, { mode }, probe))))
  }
  render(argument)
  return { results, render, last: () => results.at(-1), unmount: () => root.unmount() }
}

test('useFollow renders each reply, keeps one subscription for inline arguments, and ends it on unmount', async (t) => {
  const { cluster, rooms, counts, settle } = await setUp()
  const hook = mount(() => useFollow(rooms('tea'), 'topic'))
  t.deepEqual(hook.last(), { value: undefined, error: undefined })
  const { opened } = counts
  await settle()
  t.is(hook.last().value, 'tea')
  await cluster.ask('tea', 'rename', 'coffee')
  await settle()
  const before = hook.last()
  hook.render()

  t.deepEqual(before, { value: 'coffee', error: undefined })
  t.is(hook.last(), before)
  t.deepEqual(counts, { opened, open: 1 })
  hook.unmount()
  t.is(counts.open, 0)
})

test('useFollow never renders the reply or error of its previous key or system', async (t) => {
  const { cluster, rooms, counts, settle } = await setUp()
  const hook = mount((ref) => useFollow(ref, 'me'), rooms('vault'))
  await settle()
  t.is(hook.last().error.cause.causeCode, 'ACCESS_DENIED')

  const bob = await cluster.page('bob', { token: 'bob' })
  for (const [ref, value] of [
    [rooms('tea'), 'ada'],
    [rooms('tea', bob), 'bob'],
    [null, undefined],
  ]) {
    hook.results.length = 0
    hook.render(ref)
    t.deepEqual(hook.results[0], { value: undefined, error: undefined })
    await settle()
    t.deepEqual(hook.last(), { value, error: undefined })
  }
  t.is(counts.open, 0)
})

slowTest('useFollow compares payloads by value, also those that JSON would confuse', async (t) => {
  const { rooms, counts, settle } = await setUp()
  const payloads = () => [
    ...[undefined, null, 1, '1', 2n ** 70n, Number.NaN, [], {}, ['a,b'], ['a', 'b'], { a: 'b' }, { a: ['b'] }],
    ...[new Map([[1, 2]]), new Map([[1, 3]]), new Set([1]), new Set([2]), new Date(0), new Date(1_000)],
  ]
  const hook = mount((payload) => useFollow(rooms('tea'), 'echo', payload), 'first')
  for (const [i, payload] of payloads().entries()) {
    hook.render(payload)
    const { opened } = counts
    hook.render(payloads()[i])
    await settle(100)
    t.deepEqual(hook.last().value, payload)
    t.deepEqual(counts, { opened, open: 1 })
  }
})

const textsOf = ({ items }) => items.map(({ value }) => value).join('')

slowTest(
  'useStream collects each row once while it is hidden and shown, and starts over for a new key or entity',
  async (t) => {
    const { cluster, rooms, counts, settle } = await setUp()
    await cluster.ask('tea', 'say', ['a', 'b', 'c'])
    const hook = mount(([key, after]) => useStream(rooms(key), 'lines', after), ['tea', 1])
    await settle()
    const first = hook.last()
    hook.render(['tea', 1])
    t.is(hook.last(), first)
    hook.render(['tea', 1], 'hidden')
    await settle()
    t.is(counts.open, 0)
    await cluster.ask('tea', 'say', ['d'])
    hook.render(['tea', 1])
    await settle()
    t.deepEqual([first, hook.last()].map(textsOf), ['bc', 'bcd'])

    await cluster.ask('tea', 'forget')
    await cluster.ask('tea', 'say', ['x', 'y'])
    await settle()
    t.deepEqual([textsOf(hook.last()), hook.last().error], ['xy', undefined])

    hook.results.length = 0
    hook.render(['vault', 0])
    await settle()
    t.is(hook.results.map(textsOf).join(''), '')
    t.is(hook.last().error.cause.causeCode, 'ACCESS_DENIED')
  },
)

slowTest('useStream renders once for rows that arrive together', async (t) => {
  const { cluster, rooms, settle } = await setUp()
  await cluster.ask('tea', 'say', Array(2_000).fill('a'))
  const hook = mount(() => useStream(rooms('tea'), 'lines'))
  await settle()
  t.is(hook.last().items.length, 2_000)
  // Four replies and the mount, each rendered twice by StrictMode.
  t.true(hook.results.length <= 10, `${hook.results.length} renders`)
})

test('the hooks render their initial values on a server, subscribe to nothing, and reject a circular payload', async (t) => {
  const { page, rooms, counts } = await setUp()
  const results = []
  const render = (useHook) => renderToString(createElement(Probe, { useHook, results }))
  render(() => useFollow(rooms('tea'), 'topic').value)
  render(() => useConnection(page))
  render(() => useStream(rooms('tea'), 'lines').items)
  t.deepEqual(results, [undefined, 'connecting', []])
  t.is(counts.opened, 0)
  const payload = []
  payload.push(payload, payload)
  t.throws(() => render(() => useFollow(rooms('tea'), 'echo', payload)), { code: 'INVALID_OPTION' })
})

slowTest('the hooks recover after a sign-out and a sign-in, and a stream continues at its cursor', async (t) => {
  const { cluster, users, page, rooms, settle } = await setUp()
  const hook = mount(() => [useFollow(rooms('tea'), 'topic'), useStream(rooms('tea'), 'lines'), useConnection(page)])
  const shown = () => {
    const [topic, lines, connection] = hook.last()
    return [topic.value, lines.items.map(({ value }) => value).join(), topic.error?.code, lines.error?.code, connection]
  }
  await cluster.ask('tea', 'say', ['one'])
  await settle()
  users.delete('ada')
  await cluster.during(cluster.system.revoke({ id: 'ada' }))
  await settle(120_000)
  t.deepEqual(shown(), ['tea', 'one', 'ASK_FAILED', 'ASK_FAILED', 'denied'])

  await cluster.ask('tea', 'say', ['two'])
  await cluster.ask('tea', 'rename', 'coffee')
  users.add('ada')
  await settle(15_000)
  t.deepEqual(shown(), ['coffee', 'one,two', undefined, undefined, 'online'])
})

slowTest(
  'useConnection reports a lost server, a revoked session and a stopped system, also to later components',
  async (t) => {
    const { cluster, users, page, settle } = await setUp()
    const hook = mount(useConnection, null)
    hook.render(page)
    await settle()
    await cluster.restart(['a'], 10_000)
    await settle(30_000)
    users.delete('ada')
    await cluster.during(cluster.system.revoke({ id: 'ada' }))
    await settle(30_000)
    t.is(mount(useConnection, page).results[0], 'denied')
    await cluster.during(page.stop())
    await settle()

    const states = hook.results.filter((state, i) => state !== hook.results[i - 1])
    t.deepEqual(states, ['connecting', 'online', 'offline', 'online', 'offline', 'denied', 'ended'])
  },
)
