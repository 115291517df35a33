// [slow] [real time]
// The option `expose` of `sharedSystem`, as clients see it.
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSystem, protocol, sharedSystem } from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { entities, entitiesOf, entity } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { webSocketTransport } from '@troupe/transport-ws'
import test from 'ava'
import { httpClient } from './http-client/client.ts'
import { httpHandler, startServer } from './index.ts'

const Lamp = protocol('lamp')
const lamp = entity(Lamp, (ctx) => ({
  on: () => 'on',
  off: () => 'off',
  plan: () => void ctx.alarm('off', { afterMs: 3_600_000 }),
}))
const admit = () => ({ id: 'ada' })

slowTest('a reload exposes and withdraws messages, over HTTP and for a page that is connected', async (t) => {
  t.timeout(120_000)
  const PORT = String(await freePort())
  const DATA_FOLDER = mkdtempSync(join(tmpdir(), 'troupe-reload-'))
  t.teardown(() => rmSync(DATA_FOLDER, { recursive: true, force: true }))
  const options = { admit, env: { PORT, DATA_FOLDER }, log: false, stopOnSignals: false }
  const start = () => startServer({ server: createServer(), ...options })
  const load = (...messages) =>
    sharedSystem(t.title, start, {
      expose: messages.length === 0 ? [] : [entitiesOf(Lamp, { messages, allow: () => true })],
    })
  const system = await load()
  t.teardown(() => system.stop())
  const own = entities(system, lamp).get('a')
  const page = await createPage({
    name: 'page',
    transport: webSocketTransport(),
    seeds: [`ws://127.0.0.1:${PORT}/troupe`],
  })
  t.teardown(() => page.stop())
  const refs = [
    httpClient(`http://127.0.0.1:${PORT}/troupe`).entities(Lamp).get('a'),
    clientEntities(page, Lamp).get('a'),
  ]
  const ask = (name) =>
    Promise.all(
      refs.map((ref) =>
        ref.ask(name, undefined, { timeoutMs: 30_000 }).catch((error) => error.cause?.causeCode ?? error.code),
      ),
    )
  await t.throwsAsync(refs[0].ask('on'), { code: 'NOT_FOUND' })

  await load('on', 'off')
  t.deepEqual(await ask('off'), ['off', 'off'])
  await t.throwsAsync(own.ask('plan'), { message: /"expose" does not list/ })
  await load('on')
  t.deepEqual(await ask('off'), ['NOT_FOUND', 'ACCESS_DENIED'])
  await own.ask('plan')

  await t.throwsAsync(load(7), { code: 'INVALID_OPTION' })
  t.deepEqual(await ask('on'), ['on', 'on'])
})

test('only the first expose counts without reload, and a node without admit is refused', async (t) => {
  const start = (options) => () => createSystem({ name: 'a', log: false, ...options })
  const load = (...messages) =>
    sharedSystem(t.title, start({ admit }), {
      reload: false,
      expose: [entitiesOf(Lamp, { messages, allow: () => true })],
    })
  const system = await load('on')
  t.teardown(() => system.stop())
  entities(system, lamp, { inMemory: true })
  await load('off')
  const { fetch } = httpHandler(system)
  const ref = httpClient('http://localhost/troupe', { fetch: (url, init) => fetch(new Request(url, init)) })
    .entities(Lamp)
    .get('a')
  t.is(await ref.ask('on'), 'on')
  await t.throwsAsync(ref.ask('off'), { code: 'NOT_FOUND' })

  await t.throwsAsync(sharedSystem('without admit', start({}), { expose: [] }), { message: /"admit"/ })
})

test('a reload that withdraws a message ends its HTTP followers before their next value', async (t) => {
  const Counter = protocol('counter')
  const load = (...expose) => sharedSystem(t.title, () => createSystem({ name: 'a', admit, log: false }), { expose })
  const system = await load(entitiesOf(Counter, { messages: ['get'], allow: () => true }))
  t.teardown(() => system.stop())
  const counter = entity(Counter, (ctx) => {
    const state = ctx.state({ count: 0 })
    return { add: () => ++state.count, get: () => state.count }
  })
  const own = entities(system, counter, { inMemory: true, shards: 1 }).get('a')
  await own.ask('add')
  const fetch = (url, init) => httpHandler(system).fetch(new Request(url, init))
  const counts = httpClient('http://app/troupe', { fetch }).entities(Counter).get('a').follow('get')
  t.teardown(() => counts.return())
  t.is((await counts.next()).value, 1)
  await load()
  await own.ask('add')
  await t.throwsAsync(counts.next(), { code: 'ACCESS_DENIED' })
})
