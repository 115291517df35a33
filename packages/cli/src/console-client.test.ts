// [slow] [real time]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type RequestListener, validateHeaderValue } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text as textOf } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { serveConsole } from '@troupe/console'
import { verdictOf } from '@troupe/console/internal'
import { actor, alwaysResume, createSystem, protocol } from '@troupe/core'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { entities, entity } from 'troupe/data'
import { memoryNetwork } from 'troupe/transport-memory'
import { eventData } from './commands/watch.ts'
import { consoleAddress } from './console-address.ts'
import { ConsoleClient, SilenceError } from './console-client.ts'
import { CommandError } from './terminal.ts'
import { called } from './testing/called.ts'

const HOSTILE = 'a\u001B[2J\u009B\r\u2028\u202E\u2066b'

async function served(t: ExecutionContext) {
  const system = await createSystem({ name: HOSTILE, supervise: alwaysResume, log: false })
  t.teardown(() => system.stop())
  const echo = actor(HOSTILE, () => ({
    echo: (value: unknown) => value,
    repeat: (count: number) => 'x'.repeat(count),
    fail: () => Promise.reject(new Error(HOSTILE)),
  }))
  const ref = system.spawn(echo, { name: 'echo' })
  const { url } = await serveConsole(system, { allowActions: true })
  return { system, ref, url, env: { TROUPE_CONSOLE: url } }
}

/** @returns the address of a server that stands in for a console */
async function mock(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.teardown(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('the address of a console may be copied from a browser, and the token from a file', (t) => {
  for (const [url, expected, token = 'env'] of [
    ['localhost:9001', 'http://localhost:9001'],
    [' HTTP://[::1]:9001/#/actors?node=a\r\n', 'http://[::1]:9001'],
    ['"https://example.org/ops/troupe/index.html"', 'https://example.org/ops/troupe'],
    ['<http://a:1/statusz/>', 'http://a:1'],
    ['a:1/?token=x%2By&from=http://b#/', 'http://a:1', 'x+y'],
  ] as const) {
    const address = consoleAddress({ url }, { TROUPE_TOKEN: '\uFEFFenv\r\n' })
    t.deepEqual(address, { url: expected, authorization: `Bearer ${token}` })
  }
  t.deepEqual(consoleAddress({ url: 'http://u:p%40@a' }, {}), {
    url: 'http://a',
    authorization: `Basic ${btoa('u:p@')}`,
  })
  t.throws(() => consoleAddress({ url: 'ws://a:7001' }, {}), { message: /the address for other nodes/ })
  t.throws(() => consoleAddress({ url: 'ws://me:secret@a:1/?token=x' }, {}), { message: /not ws:\/\/a:1\/\./ })
  t.throws(() => consoleAddress({ url: 'a', token: '\uFFFD\uFFFDx' }, {}), { message: /save that file as UTF-8/ })
})

test('fuzz: any address and token make a valid request, or an error without a stack', async (t) => {
  const part = fc.constantFrom(
    ...'a1:/?#@%[]. "\\\n\u00e9\u20ac',
    'http://',
    'ws://',
    '::1',
    '?token=',
    '%0A',
    'statusz',
  )
  const text = fc.array(part).map((parts) => parts.join(''))
  const property = fc.property(text, text, (given, token) => {
    try {
      const { url, authorization = '' } = consoleAddress({ url: given }, { TROUPE_TOKEN: token })
      t.regex(new URL(`${url}/livez`).pathname, /\/livez$/)
      validateHeaderValue('authorization', authorization)
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
    }
  })
  await fc.assert(property, { seed: 29, numRuns: 2_000 })
})

test('a server that is not a console, or a proxy without one, is status 3', async (t) => {
  for (const [status, body, message] of [
    [200, '<html>', /is not a Troupe console/],
    [200, '{}', /is not a Troupe console/],
    [502, '<html>', /the proxy cannot reach the console/],
  ] as const) {
    const url = await mock(t, (_, response) => response.writeHead(status).end(body))
    for (const command of ['status', 'watch']) {
      const result = await called([command, '--url', url])
      t.is(result.status, 3)
      t.regex(result.err, message)
    }
  }
})

test('a console that is silent before or within its response ends each kind of request', async (t) => {
  const silent = await mock(t, () => {})
  const stalled = await mock(t, (request, response) => {
    if (request.url !== '/livez') response.writeHead(200, { 'content-type': 'text/event-stream' }).write('{')
  })
  const requests = [silent, stalled].flatMap((url) => {
    const client = new ConsoleClient({ url }, { env: {} }, 1)
    const chunks = (async function* () {
      yield Buffer.from('x')
    })()
    const streams = [client.events('/events'), client.download('/backup', {})].map((opened) => opened.then(textOf))
    return [client.get('/statusz'), client.post('/ask', {}), client.upload('/restore', chunks), ...streams]
  })
  const asked = called(['ask', 'a', 'b', '--timeout', '0.001', '--url', silent])
  await Promise.all(requests.map((request) => t.throwsAsync(request, { instanceOf: SilenceError })))
  t.is((await asked).status, 3)
  t.regex((await asked).err, /did not respond within 3 s.* may still take effect/)
})

test('a quiet stream outlives the limit of silence while its console answers /livez', async (t) => {
  const url = await mock(t, (request, response) => {
    if (request.url === '/livez') return void response.end('ok')
    response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
    setTimeout(() => response.end('late'), 3_500)
  })
  t.is(await textOf(await new ConsoleClient({ url }, { env: {} }, 1).events('/events')), 'late')
})

test('fuzz: events are the same however their stream is cut into chunks', async (t) => {
  const data = fc.array(fc.constantFrom('a', ' ', ':', 'data:', '\u2028', '\u0085')).map((parts) => parts.join(''))
  const lineEnd = fc.constantFrom('\n', '\r\n', '\r')
  const property = fc.property(fc.array(data), lineEnd, fc.integer({ min: 1, max: 9 }), async (all, end, size) => {
    const text = all
      .map((data) => `: alive\n\nretry: 1\nid: 7\ndata: ${data}\ndata: 2\n\n`.replaceAll('\n', end))
      .join('')
    const read: string[] = []
    for await (const event of eventData(text.match(new RegExp(`.{1,${size}}`, 'gs')) ?? [])) read.push(event)
    t.deepEqual(
      read,
      all.map((data) => `${data}\n2`),
    )
  })
  await fc.assert(property, { seed: 29, numRuns: 300 })
})

test('no command passes control characters or direction marks to the terminal, and JSON keeps its value', async (t) => {
  const { env, ref } = await served(t)
  await ref.ask('fail').catch(String)
  const echo = ['ask', 'echo', 'echo', JSON.stringify(HOSTILE)]
  const commands = [echo, ['ask', 'echo', 'fail'], ['status'], ['tree'], ['drain', 'nobody'], ['explain', HOSTILE]]
  for (const args of [...commands, ...commands.map((args) => [...args, '--json'])]) {
    const { out, err } = await called(args, { env })
    t.regex(out + err, /^[\n -~]+$/, args.join(' '))
  }
  t.is(JSON.parse((await called(echo, { env })).out), HOSTILE)
})

test('ask delivers the payload that was typed, or refuses it', async (t) => {
  const { env } = await served(t)
  const echo = (json: string) => called(['ask', 'echo', 'echo', json, '--json'], { env })
  t.is(
    (await echo('\uFEFF[9007199254740991, 0.1, "9007199254740993"]\r\n')).out,
    '[9007199254740991,0.1,"9007199254740993"]',
  )
  for (const [json, message] of [
    ['{"id":-9007199254740993}', /would round to -9007199254740992/],
    ['1e999', /would round to Infinity/],
    ['"caf\uFFFD"', /not valid UTF-8/],
  ] as const) {
    const { status, err } = await echo(json)
    t.is(status, 2)
    t.regex(err, message)
  }
})

test('ask --id makes a request to an entity safe to repeat', async (t) => {
  const { system, env } = await served(t)
  const counter = entity(protocol<{ add: () => number }>('counter'), (ctx) => {
    const state = ctx.state({ count: 0 })
    return { add: () => ++state.count }
  })
  entities(system, counter, { inMemory: true, shards: 1 })
  const replies: string[] = []
  for (const id of ['a', 'a', 'b'])
    replies.push((await called(['ask', '/entities/counter/x', 'add', '--id', id, '--timeout', '60'], { env })).out)
  t.deepEqual(replies, ['1', '1', '2'])
  t.is((await called(['ask', 'echo', 'echo', '--id', 'a'], { env })).status, 2)
})

test('ask lists the entity types for an unknown one, and keeps an error about a key on one line', async (t) => {
  const { system, env } = await served(t)
  const show = entity(protocol<{ fail: () => void }>('show'), () => ({ fail: () => Promise.reject(new Error('no')) }))
  entities(system, show, { inMemory: true, shards: 1 })
  const ask = (path: string) => called(['ask', path, 'fail', '--timeout', '60'], { env })
  t.regex((await ask('/entities/show/a\nb')).err, /^[^\n]*a\\u000ab: no$/)
  t.like(await ask('/entities/shwo/k'), {
    status: 1,
    err: 'There is no entity type "shwo" on this node. Available entity types: show',
  })
})

// Serial, because the fuzz tests block this thread for longer than a console waits for a node's report.
test.serial('a name that several nodes have is refused as a target, and a uid is accepted', async (t) => {
  const network = memoryNetwork()
  const start = async (at: string) => {
    const options = { name: 'twin', seeds: ['memory://1'], log: false } as const
    const system = await createSystem({ ...options, transport: network.transport(at) })
    t.teardown(() => system.stop())
    return { system, url: (await serveConsole(system, { allowActions: true })).url }
  }
  const first = await start('memory://1')
  const second = await start('memory://2')
  const env = { TROUPE_CONSOLE: first.url }
  while (JSON.parse((await called(['status', '--json'], { env })).out).nodes.length < 2) await sleep(10)

  for (const args of ['drain twin', 'tree --node twin', 'tell a b --node twin']) {
    const { status, err } = await called(args.split(' '), { env })
    t.is(status, 1)
    t.true(err.startsWith('2 nodes are named "twin"') && err.includes(`${second.system.uid} (memory://2)`), err)
  }
  t.is((await called(['drain', second.system.uid], { env })).status, 0)
  t.deepEqual([first.system.stopped, second.system.stopped], [false, true])
})

test('a node that does not respond fails status, and keeps its name from meaning another node', async (t) => {
  const { url } = await served(t)
  const view = await new ConsoleClient({ url }, { env: {} }).cluster()
  const silent = [HOSTILE, 'frozen'].map((name, i) => ({ uid: `uid-${i}`, name }))
  const body = JSON.stringify({ ...view, silent, verdict: verdictOf({ ...view, silent }, new Map()) })
  const env = { TROUPE_CONSOLE: await mock(t, (_, response) => response.end(body)) }

  const { status, out } = await called(['status'], { env })
  t.deepEqual([status, out.split('\n').at(-2)], [1, 'frozen is unreachable'])
  t.regex((await called(['drain', 'frozen'], { env })).err, /^The node "frozen" does not respond/)
  t.regex((await called(['drain', HOSTILE], { env })).err, /^2 nodes are named/)
})

slowTest('all output reaches a slow pipe, and watch ends quietly when its pipe is closed', async (t) => {
  const { url, ref } = await served(t)
  const programs = await bundlePrograms([fileURLToPath(new URL('./command.ts', import.meta.url))])
  t.teardown(() => programs.remove())
  const troupe = (...args: string[]) => {
    const child = spawn(process.execPath, [programs.path('command.ts'), ...args, '--url', url])
    t.teardown(() => child.kill())
    return { child, errors: textOf(child.stderr), exit: once(child, 'exit') }
  }

  const ask = troupe('ask', 'echo', 'repeat', '2000000')
  await once(ask.child.stdout, 'readable')
  await sleep(200)
  t.is((await textOf(ask.child.stdout)).length, 2_000_003)
  t.deepEqual(await ask.exit, [0, null])

  await ref.ask('fail').catch(String)
  const watch = troupe('watch')
  t.regex(String((await once(watch.child.stdout, 'data'))[0]), /^[\n -~]+$/)
  watch.child.stdout.destroy()
  while (watch.child.exitCode === null) await Promise.all([ref.ask('fail').catch(String), sleep(50)])
  t.deepEqual([await watch.exit, await watch.errors], [[0, null], ''])
})
