// [slow] [real time]
// The hooks over the typed client, as the template `next` uses them. Only this package can import both, and React.
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { createElement, StrictMode } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'
import { createSystem, protocol } from 'troupe'
import { entities, entitiesOf, entity } from 'troupe/data'
import { httpClient } from 'troupe/http-client'
import { useFollow, useStream } from 'troupe/react'
import { httpHandler } from 'troupe/server'

// Components that render nothing need no more of a DOM than this.
globalThis.window = { HTMLIFrameElement: class {} }

const Room = protocol('room')
const room = (ctx) => {
  const state = ctx.state({ topic: ctx.key })
  const lines = ctx.rows('lines')
  return {
    say: (texts) => texts.map((text) => lines.append(text)),
    lines: (after) => lines.list({ start: after + 1, limit: 500 }),
    forget: () => ctx.forget(),
    rename: (topic) => (state.topic = topic),
    topic: () => state.topic,
    echo: (payload) => payload,
  }
}

function Probe({ useHook, argument, results }) {
  results.push(useHook(argument))
}

/** Mounts a hook under StrictMode. `results` has the result of each render. */
function mount(useHook, argument) {
  const root = createRoot({ nodeType: 1, tagName: 'DIV', ownerDocument: null, addEventListener() {} })
  const results = []
  const render = (argument) =>
    flushSync(() => root.render(createElement(StrictMode, null, createElement(Probe, { useHook, argument, results }))))
  render(argument)
  return { results, render, last: () => results.at(-1), unmount: () => root.unmount() }
}

/** A node in memory, and a typed client that calls its HTTP handler. */
async function setUp(t) {
  const users = new Set(['ada'])
  const system = await createSystem({
    name: 'a',
    log: false,
    admit: ({ token }) => (users.has(token) ? { id: token } : null),
    expose: [entitiesOf(Room, { messages: ['topic', 'echo', 'lines'], allow: () => true })],
  })
  t.teardown(() => system.stop())
  const own = entities(system, entity(Room, room), { inMemory: true }).get('tea')
  const handler = httpHandler(system)
  const signals = []
  const fetch = (url, init) => {
    signals.push(init.signal)
    return handler.fetch(new Request(url, init))
  }
  const rooms = httpClient('http://localhost/troupe', { token: 'ada', fetch }).entities(Room)
  const until = async (isDone) => {
    while (!isDone()) await sleep(5)
  }
  return { users, own, rooms, signals, until }
}

test('useFollow follows over HTTP, and ends its requests on unmount', async (t) => {
  const { own, rooms, signals, until } = await setUp(t)
  const tea = () => rooms.get('tea')
  const hook = mount((n) => [useFollow(tea(), 'topic').value, useFollow(tea(), 'echo', { n }).value?.n].join(), 1)
  await until(() => hook.last() === 'tea,1')
  await own.ask('rename', 'coffee')
  await until(() => hook.last() === 'coffee,1')
  hook.render(2)
  t.is(hook.last(), 'coffee,')
  await until(() => hook.last() === 'coffee,2')
  hook.unmount()
  await until(() => signals.every(({ aborted }) => aborted))
})

test('useStream over HTTP shows each row once, and starts over when the entity is forgotten', async (t) => {
  const { own, rooms, until } = await setUp(t)
  await own.ask('say', ['a', 'b'])
  const hook = mount((ref) => useStream(ref, 'lines', 1), rooms.get('tea'))
  const shown = () =>
    hook
      .last()
      .items.map(({ value }) => value)
      .join('')
  await until(() => shown() === 'b')
  await own.ask('say', ['c', 'd'])
  await until(() => shown() === 'bcd')
  await own.ask('forget')
  await own.ask('say', ['e'])
  await until(() => shown() === 'e')
  t.true(hook.results.every(({ error }) => error === undefined))
  hook.unmount()
})

test('refused hooks over HTTP continue without a focus when their ref returns from null', async (t) => {
  const { users, own, rooms, until } = await setUp(t)
  await own.ask('say', ['a'])
  users.delete('ada')
  const hook = mount((ref) => ({ topic: useFollow(ref, 'topic'), lines: useStream(ref, 'lines') }), rooms.get('tea'))
  await until(() => hook.last().topic.error?.status === 401 && hook.last().lines.error?.status === 401)
  hook.render(null)
  users.add('ada')
  hook.render(rooms.get('tea'))
  await until(() => hook.last().topic.value !== undefined && hook.last().lines.items.length > 0)
  t.deepEqual(hook.last(), {
    topic: { value: 'tea', error: undefined },
    lines: { items: [{ key: 1, value: 'a' }], error: undefined },
  })
  hook.unmount()
})

test.serial('a hook over HTTP shows a refusal, and tries again when the page gets the focus', async (t) => {
  const page = new EventTarget()
  for (const method of ['addEventListener', 'removeEventListener']) {
    globalThis[method] = page[method].bind(page)
    t.teardown(() => delete globalThis[method])
  }
  const { users, rooms, until } = await setUp(t)
  users.delete('ada')
  const hook = mount((ref) => useFollow(ref, 'topic'), rooms.get('tea'))
  await until(() => hook.last().error !== undefined)
  t.is(hook.last().error.status, 401)
  users.add('ada')
  page.dispatchEvent(new Event('focus'))
  await until(() => hook.last().value !== undefined)
  t.deepEqual(hook.last(), { value: 'tea', error: undefined })
  hook.unmount()
})
