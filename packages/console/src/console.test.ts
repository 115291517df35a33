// [real time]
import { spawnSync } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request, type ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type ActorSystem, actor, alwaysRestart, alwaysResume, createSystem, protocol, type Ref } from '@troupe/core'
import { internalsOf, statusParts } from '@troupe/core/internal/operations'
import { nodeDisk } from '@troupe/core/node-disk'
import { manualRuntime } from '@troupe/core/testing'
import { type Entities, entities, entity, keyspace, store } from '@troupe/data'
import { balancer, node as hostingNode, RoundRobin } from '@troupe/strategies/balancing'
import { anyOf } from '@troupe/test-tools/any-of'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork, memoryTransport } from '@troupe/transport-memory'
import { FinalError, queue, workflow, workflows } from '@troupe/workflows'
import test, { type ExecutionContext } from 'ava'
import { embedConsole } from '../../../scripts/build/embed-console.mjs'
import { nodeAgent } from './agent.ts'
import type { ClusterView } from './cluster-view.ts'
import type { EntityRow, EntityView } from './entities.ts'
import { files } from './files.ts'
import type { FollowedMessage, FollowedRequest } from './follow.ts'
import { History } from './history.ts'
import { appearInConsole, type CheckResult, type ConsoleOptions, faultsOf, serveConsole } from './index.ts'
import { findUserToken } from './user-token.ts'

const ASK = { timeoutMs: 60_000 } as const

interface Worker {
  block: (ms: number) => void
  fail: () => void
}
const Worker = protocol<Worker>('worker')
const worker = actor(Worker, () => ({
  block: (ms) => {
    const endMs = performance.now() + ms
    while (performance.now() < endMs);
  },
  fail: () => {
    throw Object.assign(new Error('no such table'), { code: 'NO_TABLE' })
  },
}))

/** A request of the user who has started the console, unless it has headers of its own. */
function fetch(url: string, init: RequestInit = {}): Promise<Response> {
  const own = { authorization: `Bearer ${findUserToken(Number(new URL(url).port))}` }
  return globalThis.fetch(url, { headers: own, ...init })
}

/** A node of a cluster of its own, with a console. */
async function served(t: ExecutionContext, options: ConsoleOptions = {}) {
  const system = await createSystem({ name: 'a', log: false, supervise: alwaysRestart })
  t.teardown(() => system.stop())
  const { url } = await serveConsole(system, options)
  const get = (path: string, headers?: Record<string, string>) => fetch(`${url}${path}`, headers && { headers })
  const view = async (): Promise<ClusterView> => (await (await get('/statusz')).json()) as ClusterView
  return { system, url, get, view }
}

slowTest('/readyz names what is missing, and is not ready from the beginning of a stop on', async (t) => {
  let isConnected = false
  const checks = {
    database: () => isConnected || 'no connection',
    disk: () => {
      if (!isConnected) throw new Error('is full')
      return true
    },
    mail: () => (isConnected ? true : new Promise<boolean>(() => {})),
  }
  const { system, get } = await served(t, { checks })

  const before = await get('/readyz')
  t.is(before.status, 503)
  t.deepEqual(await before.json(), {
    isReady: false,
    checks: [
      { name: 'running', isReady: true, reason: '' },
      { name: 'database', isReady: false, reason: 'no connection' },
      { name: 'disk', isReady: false, reason: 'is full' },
      { name: 'mail', isReady: false, reason: 'no answer within 800 ms' },
    ],
  })
  isConnected = true
  t.is((await get('/readyz')).status, 200)

  let whileStopping = 0
  system.onStop('actors-stopped', 'look', async () => {
    whileStopping = (await get('/readyz')).status
  })
  await system.stop()
  t.is(whileStopping, 503)
  await t.throwsAsync(get('/livez'))
})

slowTest('/readyz waits for the keyspaces of a node', async (t) => {
  const { system, get } = await served(t)
  const seats = keyspace<number>(system, 'seats', { inMemory: true })
  await seats.put('a', 1)
  // The other shards may still be starting.
  while (!(await get('/readyz')).ok) await sleep(10)

  // Without a node that holds copies it is never ready.
  keyspace(system, 'trips', { holdsCopies: false })
  t.is((await get('/readyz')).status, 503)
})

slowTest('a node that cannot read its folder says so in /readyz and /metrics, and is ready when it can', async (t) => {
  const { system, get } = await served(t)
  const parent = mkdtempSync(join(tmpdir(), 'troupe-console-'))
  t.teardown(() => rmSync(parent, { recursive: true }))
  const folder = join(parent, 'data')
  // No folder can be made in the place of a file, not even by root.
  writeFileSync(folder, '')
  const seats = keyspace<number>(system, 'seats', { disk: nodeDisk(folder) })
  const readiness = async () => {
    const response = await get('/readyz')
    const { checks } = (await response.json()) as { readonly checks: readonly CheckResult[] }
    return { status: response.status, reason: checks.find(({ name }) => name === 'keyspace seats')!.reason }
  }
  const gauge = async (name: string): Promise<string | undefined> =>
    new RegExp(`^troupe_keyspace_${name}\\{keyspace="seats"\\} (.+)$`, 'm').exec(
      await (await get('/metrics')).text(),
    )?.[1]

  let before = await readiness()
  for (; !/^this node cannot load its replicas .*: E\w+/.test(before.reason); before = await readiness())
    t.is(before.status, 503)
  t.is(before.status, 503)
  while ((await gauge('problem')) !== '1') await sleep(10)
  t.is(await gauge('ready'), '0')

  rmSync(folder)
  await seats.put('a', 1)
  // The other shards may still be starting, and a probe of a busy machine times out.
  while ((await readiness()).status !== 200 || (await gauge('ready')) !== '1') await sleep(10)
  t.deepEqual([await gauge('shards'), await gauge('shards_without_majority')], ['4', '0'])
})

slowTest('/statusz names a busy entity by its key', async (t) => {
  const { system, get } = await served(t)
  const Cart = protocol<{ wait: () => Promise<void> }>('carts')
  const carts = entities(
    system,
    entity(Cart, (ctx) => ({ wait: () => ctx.sleep(600_000) })),
    { inMemory: true },
  )
  for (let i = 0; i < 3; i++) carts.get('ada').tell('wait')
  const titles = async (): Promise<readonly string[]> => {
    const { nodes } = (await (await get('/statusz')).json()) as ClusterView
    return nodes[0]!.actors.filter(({ kind }) => kind === 'carts').map(({ title }) => title)
  }
  while ((await titles()).length === 0) await sleep(10)
  t.deepEqual(await titles(), ['/entities/carts/ada'])
})

test('the console serves every script of the dashboard', async (t) => {
  const { get } = await served(t)
  for (const name of readdirSync('packages/console/page').filter((name) => name.endsWith('.js')))
    t.is((await get(`/${name}`)).status, 200, name)
})

test('/metrics counts refused connections from the start of the console', async (t) => {
  const network = memoryNetwork()
  const system = await createSystem({
    name: 'a',
    log: false,
    transport: memoryTransport({ network }),
    admit: () => null,
  })
  const page = await createSystem({ name: 'b', log: false, transport: memoryTransport({ network }), role: 'client' })
  t.teardown(async () => void (await Promise.all([page.stop(), system.stop()])))
  const { url } = await serveConsole(system)
  await t.throwsAsync(page.connect(system.address, ASK), { message: /denied/ })
  t.regex(await (await fetch(`${url}/metrics`)).text(), /^troupe_refused_connections_total\{code="denied"\} 1$/m)
})

test('/metrics has the counts of the system', async (t) => {
  const { system, get } = await served(t)
  const ref = system.spawn(worker)
  await t.throwsAsync(ref.ask('fail'))
  await ref.ask('block', 0)
  await keyspace<number>(system, 'seats', { inMemory: true }).put('a', 1)

  const response = await get('/metrics')
  const metrics = await response.text()
  t.regex(response.headers.get('content-type') ?? '', /^text\/plain; version=0\.0\.4/)
  t.regex(metrics, /^troupe_actor_failures_total 1$/m)
  t.regex(metrics, /^troupe_actor_restarts_total 1$/m)
  t.regex(metrics, /^process_resident_memory_bytes \d+$/m)
  // Counters do not grow by being read.
  t.regex(await (await get('/metrics')).text(), /^troupe_actor_failures_total 1$/m)

  const manual = readFileSync('docs/operate/metrics.md', 'utf8')
  const listed = manual.match(/^\| `troupe_.*?\|/gm)!.flatMap((cell) => cell.match(/troupe_\w+/g)!)
  t.deepEqual(listed.sort(), [...metrics.matchAll(/^# TYPE (troupe_\w+)/gm)].map(([, name]) => name!).sort())
})

slowTest('/metrics has the requests, the syncs and the room of a keyspace, and the counts of entities', async (t) => {
  const { system, get } = await served(t)
  const folder = mkdtempSync(join(tmpdir(), 'troupe-console-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  const seats = keyspace<number>(system, 'seats', { disk: nodeDisk(folder) })
  await Promise.all([seats.put('a', 1), seats.put('b', 2), seats.get('a')])
  await t.throwsAsync(keyspace(system, 'trips', { holdsCopies: false }).put('a', 1, { timeoutMs: 300 }))
  const cart = entity(protocol<{ wait: (ms: number) => Promise<void> }>('carts'), (ctx) => ({
    wait: (ms) => ctx.sleep(ms),
  }))
  const ada = entities(system, cart, { inMemory: true }).get('ada')
  await ada.ask('wait', 0, { timeoutMs: 60_000 })
  await t.throwsAsync(ada.ask('wait', 600_000, { timeoutMs: 50 }))

  const lines = (await (await get('/metrics')).text()).split('\n')
  const value = (name: string): number =>
    Number(lines.find((line) => line.startsWith(`troupe_${name} `))?.split(' ')[1])
  t.is(value('keyspace_request_duration_seconds_count{keyspace="seats",kind="write"}'), 2)
  t.is(value('keyspace_request_duration_seconds_bucket{le="+Inf",keyspace="seats",kind="read"}'), 1)
  t.is(value('keyspace_request_failures_total{keyspace="trips",kind="write",outcome="not-sent"}'), 1)
  t.is(value('keyspace_request_duration_seconds_count{keyspace="carts",kind="ask"}'), 1)
  t.is(value('keyspace_request_failures_total{keyspace="carts",kind="ask",outcome="unknown"}'), 1)
  t.true(value('keyspace_sync_duration_seconds_count{keyspace="seats"}') > 0)
  t.true(value('keyspace_disk_free_bytes{keyspace="seats"}') > 0)
  t.deepEqual([value('entities_active{keyspace="carts"}'), value('keyspace_missing_copies{keyspace="seats"}')], [1, 0])
})

test('/metrics has the age of the newest scheduled backup', async (t) => {
  const { system, get } = await served(t)
  const folder = mkdtempSync(join(tmpdir(), 'troupe-backups-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const hourAgo = new Date(Date.now() - 3_600_000).toISOString().replaceAll(':', '-')
  writeFileSync(join(folder, `shop-${hourAgo}.backup`), '')
  await store(system).scheduleBackups({ to: nodeDisk(folder), cron: '0 0 1 1 *', keep: 1, name: 'shop' })
  let age = 0
  while (age < 3_600)
    age = Number(/^troupe_backup_age_seconds\{name="shop"\} (.+)$/m.exec(await (await get('/metrics')).text())![1])
  t.true(age < 7_200)
  t.is((await get('/readyz')).status, 200)
})

test('/metrics says that a keyspace is not ready if it does not answer', async (t) => {
  const { system, get } = await served(t)
  system.extension(statusParts).add({ kind: 'keyspace', name: 'seats', read: () => Promise.reject(new Error('late')) })
  const metrics = await (await get('/metrics')).text()
  t.deepEqual(metrics.match(/^troupe_keyspace_.*/gm), ['troupe_keyspace_ready{keyspace="seats"} 0'])
})

if (spawnSync('promtool', ['--version']).error !== undefined)
  test.skip('promtool accepts /metrics [needs promtool]', () => {})
else
  test('promtool accepts /metrics', async (t) => {
    const { system, get } = await served(t)
    await keyspace<number>(system, 'seats', { inMemory: true }).put('a', 1)
    const input = await (await get('/metrics')).text()
    const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input })
    t.is(status, 0, `${stdout}${stderr}`)
  })

slowTest('/statusz shows each node that appears in consoles, and a node that blocks as the busiest', async (t) => {
  const network = memoryNetwork()
  const start = async (name: string): Promise<ActorSystem> => {
    const system = await createSystem({
      name,
      transport: memoryTransport({ network, address: `memory://${name}` }),
      log: false,
    })
    t.teardown(() => system.stop())
    return system
  }
  const a = await start('a')
  const b = await start('b')
  const { url } = await serveConsole(a)
  appearInConsole(b)
  await b.connect(a.address)
  const view = async (): Promise<ClusterView> => (await (await fetch(`${url}/statusz`)).json()) as ClusterView
  while ((await view()).nodes.length < 2) await sleep(10)

  t.deepEqual(
    (await view()).nodes.map(({ name, peers }) => [name, peers]),
    [
      ['a', [b.uid]],
      ['b', [a.uid]],
    ],
  )
  const quick = b.spawn(worker, { name: 'quick' })
  const slow = b.spawn(worker, { name: 'slow' })
  // The rank of the slow actor. A report may be older than its message.
  await anyOf(t, 1, async () => {
    quick.tell('block', 1)
    await slow.ask('block', 250, ASK)
    const [busiest] = (await view()).nodes[1]!.actors.toSorted((one, other) => other.load - one.load)
    return busiest?.path === '/user/slow' ? 0 : 1
  })
  const actorOf = async (path: string) => (await fetch(`${url}/actor?node=${b.uid}&path=${path}`)).json()
  t.like(await actorOf('/user/slow'), { kind: 'worker', status: 'running' })
  t.deepEqual(await actorOf('/user/none'), { error: 'This actor has stopped, or never existed.' })
})

test('the dashboard asks for all its modules at once', async (t) => {
  const { get } = await served(t)
  const html = await (await get('/')).text()
  const asked = [...html.matchAll(/(?:href|src)="([\w-]+\.js)"/g)].map(([, name]) => name!)
  const imported = new Set<string>()
  for (const name of asked) {
    const script = await (await get(`/${name}`)).text()
    for (const [, module] of script.matchAll(/^(?:im|ex)port .* from '\.\/([\w-]+\.js)'$/gm)) imported.add(module!)
  }
  t.deepEqual([...imported, 'main.js'].sort(), asked.sort())
})

test('failures of one kind are one problem with a count', async (t) => {
  const { system, view } = await served(t)
  const ref = system.spawn(worker, { name: 'orders' })
  for (let i = 0; i < 3; i++) await t.throwsAsync(ref.ask('fail'))
  ref.tell('sell' as 'fail')
  await ref.ask('block', 0)

  // On a busy machine any turn may be a slow one.
  const problems = (await view()).nodes[0]!.problems.filter(({ type }) => type !== 'slow-turn')
  t.deepEqual(
    problems.map(({ type, code, subject, count }) => [type, code, subject, count]),
    [
      ['dead-letter', 'unhandled', '/user/orders', 1],
      ['actor-failed', 'NO_TABLE', '/user/orders', 3],
    ],
  )
})

test('/explain has the advice of the manual', async (t) => {
  const { get } = await served(t)
  t.regex(
    ((await (await get('/explain?code=stuck-handler')).json()) as { text: string }).text,
    /^stuck-handler: .*timeout/,
  )
  const unknown = await get('/explain?code=ASK_LOST')
  t.is(unknown.status, 404)
  t.regex(((await unknown.json()) as { error: string }).error, /Did you mean .*ASK_UNKNOWN/)
})

test('/cluster/events continues after the last event that a reader has seen', async (t) => {
  const { system, get } = await served(t)
  const ref = system.spawn(worker, { name: 'orders' })
  await t.throwsAsync(ref.ask('fail'))
  await ref.ask('block', 0)

  const read = async (headers: Record<string, string>, count: number): Promise<string[]> => {
    const { body } = await get('/cluster/events', headers)
    let received = ''
    for await (const chunk of body!) {
      received += new TextDecoder().decode(chunk)
      if (received.split('\n\n').length > count) break
    }
    return [...received.matchAll(/^id: (\d+)$/gm)].map(([, id]) => id!)
  }
  // On a busy machine events of slow turns may follow.
  const [first, second] = await read({}, 2)
  t.is((await read({ 'last-event-id': first }, 1))[0], second)
  for (const id of ['1', '400', `${first}0`, 'nonsense']) t.is((await read({ 'last-event-id': id }, 1))[0], first, id)
})

/** Nodes on virtual time. The first has a console. */
async function simulated(t: ExecutionContext, ...names: string[]) {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const systems = await Promise.all(
    names.map((name) => {
      const transport = memoryTransport({ network, address: `memory://${name}` })
      return createSystem({ name, transport, runtime, log: false, supervise: alwaysResume, askTimeoutMs: 3_600_000 })
    }),
  )
  t.teardown(async () => {
    const stopped = Promise.all(systems.map((system) => system.stop()))
    await runtime.advance(120_000)
    await stopped
  })
  /** Lets virtual time pass until a request has ended. */
  const passing = async <T>(request: Promise<T>): Promise<T> => {
    while ((await Promise.race([request.then(() => true), sleep(1, false)])) === false) await runtime.advance(100)
    return request
  }
  return { runtime, systems, passing, url: (await serveConsole(systems[0]!)).url }
}

test('ids of events grow across a restart, so a reader of the earlier run misses none', (t) => {
  const run = (startMs: number): History => {
    const history = new History(() => startMs)
    for (let i = 0; i < 3; i++) history.add({ type: 'actor-restarted', path: '/user/a', restarts: i })
    return history
  }
  const earlier = run(1_800_000_000_000)
  const later = run(1_800_000_000_001)
  for (const { id } of earlier.after(0)) t.deepEqual([later.isOwn(id), later.after(id).length], [false, 3])
})

test('a quiet event stream gets comments, and an event is one line whatever its text has', async (t) => {
  const { runtime, systems, url } = await simulated(t, 'a')
  const reader = (await fetch(`${url}/cluster/events`)).body!.pipeThrough(new TextDecoderStream()).getReader()
  await runtime.advance(10_000)
  t.is((await reader.read()).value, ':\n')

  const message = 'a\u2028b\u2029c\u0085d\u202ee\r\n\u009b\u001b'
  systems[0]!.spawn(actor('desk', () => ({ fail: () => Promise.reject(new Error(message)) }))).tell('fail')
  await runtime.advance(1)
  const [, data] = /^id: \d+\ndata: ([ -~]+)\n\n/.exec((await reader.read()).value!)!
  t.is(JSON.parse(data!).text, `failed (resume): ${message}`)
  await reader.cancel()
})

slowTest('a reader that falls behind the history is told how many events it has missed', async (t) => {
  const { systems, url } = await simulated(t, 'a')
  const { body } = await fetch(`${url}/cluster/events`)
  const { history } = systems[0]!.extension(nodeAgent)
  const path = `/user/${'a'.repeat(290)}`
  for (let i = 0; i < 10_000; i++) history.add({ type: 'actor-restarted', path, restarts: i })
  history.add({ type: 'actor-restarted', path: '/user/last', restarts: 0 })

  let received = ''
  for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
    received += chunk
    if (received.slice(-200).includes('/user/last')) break
  }
  const dropped = Number(/"(\d+) events were dropped/.exec(received)?.[1])
  t.is(received.split(path).length - 1 + dropped, 10_000)
})

test('a node or a keyspace that does not answer delays no route for long, and is named', async (t) => {
  const { runtime, systems, passing, url } = await simulated(t, 'a', 'b', 'c')
  const [a, b, c] = systems
  for (const system of [b, c]) appearInConsole(system)
  await passing(Promise.all([b.connect(a.address), c.connect(a.address)]))
  await runtime.advance(1_000)
  b.suspend(internalsOf(b).actorAt('/user/troupe-console'))
  for (const system of [a, c])
    system.extension(statusParts).add({ kind: 'keyspace', name: 'seats', read: () => new Promise(() => {}) })

  const view = await (await passing(fetch(`${url}/statusz`))).json()
  t.deepEqual(view.silent, [{ uid: b.uid, name: 'b' }])
  t.is(view.nodes.length, 2)
  for (const { problems } of view.nodes) t.like(problems, [{ type: 'no-status', subject: 'keyspace seats' }])
  for (const route of ['actors', 'actor', 'follow'])
    t.is((await passing(fetch(`${url}/${route}?node=${b.uid}&path=/user`))).status, 504, route)
  t.regex(await (await passing(fetch(`${url}/metrics`))).text(), /^troupe_keyspace_ready\S+ 0$/m)
  t.true(a.clock.now() < 600_000)
})

test('/statusz has the message and the stack of a failure, and the version and uptime of the node', async (t) => {
  const { runtime, systems, url } = await simulated(t, 'a')
  function connectToBank(): never {
    throw new Error(`${'x'.repeat(300)}${'\nlong'.repeat(1_000)}`, { cause: new RangeError('no route') })
  }
  const desk = actor('desk', () => ({ pay: connectToBank }))
  for (const name of ['one', 'two']) systems[0]!.spawn(desk, { name }).tell('pay')
  await runtime.advance(60_000)

  const [node] = ((await (await fetch(`${url}/statusz`)).json()) as ClusterView).nodes
  t.like(node, { version: 'source', runtime: `Node ${process.versions.node}`, uptimeMs: 60_000 })
  t.like(node.problems, [
    { subject: '/user/two', message: 'pay', text: 'x'.repeat(300) },
    { subject: '/user/one', message: 'pay', stack: undefined },
  ])
  t.regex(node.problems[0].stack, /^Error: x+\n +at .*connectToBank.*\nCaused by RangeError: no route\n +at /s)
})

test('/statusz, /metrics and faultsOf show the same faults', async (t) => {
  const { system, get, view } = await served(t)
  const status = { ageMs: 0, hasBackup: false, problem: 'fail: the key has expired', waiting: null }
  t.regex(await (await get('/metrics')).text(), /^troupe_faults\{severity="warning"\} 0$/m)
  system.extension(statusParts).add({ kind: 'backups', name: 'night"ly', read: () => status })
  const faults = await faultsOf(system)
  t.like(faults, [{ kind: 'backups-failing', cause: 'backups night"ly on a fail: the key has expired' }])
  t.deepEqual((await view()).verdict, faults)
  const metrics = await (await get('/metrics')).text()
  t.true(metrics.includes('troupe_fault{severity="warning",kind="backups-failing",subject="night\\"ly"} 1\n'))
  t.regex(metrics, /^troupe_faults\{severity="warning"\} 1$/m)
})

test('the build embeds the same files that a checkout reads', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-console-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  embedConsole(folder)
  const built = await import(pathToFileURL(join(folder, 'files.js')).href)
  t.deepEqual(built.files(), files())
  t.is(built.VERSION, JSON.parse(readFileSync('packages/console/package.json', 'utf8')).version)
})

test('a token keeps others out, except from health checks', async (t) => {
  const { get, url } = await served(t, { token: 'secret', host: '0.0.0.0' })
  t.is((await get('/statusz')).status, 401)
  t.is((await get('/metrics', { authorization: 'Bearer wrong' })).status, 401)
  t.is((await get('/metrics', { authorization: 'Bearer secret' })).status, 200)
  t.deepEqual(await (await get('/readyz')).json(), { isReady: true })

  const login = await fetch(`${url}/?token=secret`, { redirect: 'manual' })
  t.is(login.headers.get('location'), './')
  const cookie = login.headers.get('set-cookie')!.split(';')[0]!
  t.is((await get('/', { cookie })).status, 200)
  t.is((await fetch(`${url}/?token=wrong`)).status, 403)
  const page = await get('/', { accept: 'text/html' })
  t.is(page.status, 401)
  t.regex(await page.text(), /<form action="\.\/">.*name="token"/s)
})

test('a console without a token shows anybody its status, and states only by its link', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const { url, link } = await serveConsole(system, { allowActions: true })
  const other = await serveConsole(system)
  const statusOf = async (path: string, init: RequestInit = {}) => (await globalThis.fetch(url + path, init)).status

  for (const path of ['/', '/livez', '/readyz', '/statusz', '/metrics', '/cluster/members'])
    t.is(await statusOf(path), 200, path)
  for (const path of ['/actors', '/actor', '/entities', '/entities/saved', '/entity', '/part', '/follow'])
    t.is(await statusOf(path), 401, path)
  for (const path of ['/ask', '/tell', '/stop', '/backup', '/part'])
    t.is(await statusOf(path, { method: 'POST' }), 401, path)

  const cookieFrom = async (link: string) =>
    (await globalThis.fetch(link, { redirect: 'manual' })).headers.get('set-cookie')!.split(';')[0]!
  const ofOther = `Bearer ${new URL(other.link).searchParams.get('token')}`
  t.is(await statusOf('/actors', { headers: { authorization: ofOther } }), 401)
  const cookie = `${await cookieFrom(other.link)}; ${await cookieFrom(link)}`
  t.is(await statusOf('/actors', { headers: { cookie } }), 200)
})

test('the link of a console does not contain a token that was given', async (t) => {
  const { system } = await served(t)
  const { url, link } = await serveConsole(system, { token: 'secret' })
  t.is(link, url)
})

test('serveConsole refuses to listen for other machines without a token', async (t) => {
  const { system } = await served(t)
  const error = await t.throwsAsync(serveConsole(system, { host: '0.0.0.0' }))
  t.regex(error.message, /token.*other machines can reach 0\.0\.0\.0/)
})

test('a page of another origin cannot read a console without a token by a name of its own', async (t) => {
  const { url } = await served(t)
  // `fetch` sets this header itself.
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(`${url}/statusz`, { headers: { host: 'example.org' } }, resolve)
      .on('error', reject)
      .end()
  })
  t.is(response.statusCode, 401)
  t.regex(await text(response), /Open the console by its IP address/)
})

test('actions need the token, the type JSON, which other sites cannot send, and at most 1 MiB', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  // As it is read from a file.
  const { url } = await serveConsole(system, { token: 'secret\n', allowActions: true })
  const post = async (headers: Record<string, string>, body: string | Uint8Array): Promise<number> =>
    (await fetch(`${url}/stop`, { method: 'POST', headers, body })).status
  const authorization = 'Bearer secret'
  const json = { authorization, 'content-type': 'application/json' }

  t.is(await post({ 'content-type': 'application/json' }, '{}'), 401)
  t.is(await post({ authorization, 'content-type': 'text/plain' }, '{}'), 415)
  t.is(await post(json, `"${'a'.repeat(1024 * 1024)}"`), 413)
  t.is(await post(json, '[]'), 400)
  t.is(await post(json, '{"payload":9007199254740993}'), 400)
  t.is(await post(json, Buffer.from('{"payload":"ü"}', 'latin1')), 400)
  t.false(system.stopped)
  t.is(await post(json, '\ufeff{"a":"\\"9007199254740993","b":0.90071992547409931}'), 202)
})

const PICTURE_BYTES = 3_000_000

test('a viewer that never reads costs the memory of two pictures, and is gone after half a minute', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', log: false, runtime })
  let reads = 0
  const read = (): string => {
    reads++
    return 'x'.repeat(PICTURE_BYTES)
  }
  system.extension(statusParts).add({ kind: 'large', name: 'part', read })
  const { url } = await serveConsole(system)
  const responses: ServerResponse[] = []
  subscribe('http.server.request.start', (message) => {
    const { request, response } = message as { readonly request: IncomingMessage; readonly response: ServerResponse }
    if (request.url === '/live') responses.push(response)
  })

  const viewer = connect(Number(new URL(url).port), '127.0.0.1')
  viewer.on('error', () => {})
  viewer.write('GET /live HTTP/1.1\r\nhost: localhost\r\n\r\n')
  while (reads === 0) await sleep(1)
  const [response] = responses
  const closed = once(response!, 'close')
  let most = 0
  let left = 0
  let stuckSeconds = 0
  while (!response!.destroyed) {
    await runtime.advance(1_000)
    // The operating system takes what it has room for, perhaps late.
    await sleep(1)
    stuckSeconds = response!.writableLength === left ? stuckSeconds + 1 : 0
    left = response!.writableLength
    most = Math.max(most, left)
  }
  await closed
  t.true(stuckSeconds <= 31, `${stuckSeconds} s`)
  t.true(most < 2 * PICTURE_BYTES, `${most} bytes`)

  await runtime.advance(2_000)
  const before = reads
  await runtime.advance(10_000)
  t.is(reads, before, 'nothing is measured for nobody')
  viewer.destroy()
  const stopped = system.stop()
  await runtime.advance(10_000)
  await stopped
})

interface Shop {
  buy: (item: string) => Promise<string>
  reserve: (item: string) => Promise<void>
  note: (item: string) => void
}
const Shop = protocol<Shop>('shop')

/** Resolves after that time, and never earlier: a timer starts at the beginning of the turn that sets it. */
async function passed(ms: number): Promise<void> {
  const endMs = performance.now() + ms
  while (performance.now() < endMs) await sleep(1)
}

const shop = (next?: Ref<Shop>) =>
  actor(Shop, () => ({
    buy: async (item) => {
      await next?.ask('reserve', item)
      return 'sold'
    },
    reserve: async (item) => {
      await passed(25)
      next?.tell('note', item)
      await passed(25)
    },
    note: () => {
      throw new Error('the book is full')
    },
  }))

async function node(t: ExecutionContext, name: string, network = memoryNetwork()): Promise<ActorSystem> {
  const transport = memoryTransport({ network, address: `memory://${name}` })
  const system = await createSystem({ name, transport, log: false })
  t.teardown(() => system.stop())
  appearInConsole(system)
  return system
}

/** The pictures that a viewer gets, one after the other. */
async function* pictures(url: string): AsyncGenerator<FollowedRequest> {
  const { body } = await fetch(url)
  let received = ''
  for await (const chunk of body!) {
    received += new TextDecoder().decode(chunk)
    for (let end = received.indexOf('\n\n'); end >= 0; end = received.indexOf('\n\n')) {
      yield JSON.parse(received.slice('data: '.length, end)) as FollowedRequest
      received = received.slice(end + 2)
    }
  }
}

test('the console tells a balancer, a node and its service apart, and names an unnamed actor by its protocol', async (t) => {
  const a = await node(t, 'a')
  const book = a.spawn(shop())
  a.register(Shop, a.spawn(hostingNode(shop(book))))
  const front = a.spawn(balancer({ follow: Shop, strategy: new RoundRobin() }))
  const { url } = await serveConsole(a)

  let messages: readonly FollowedMessage[] = []
  let isSent = false
  for await (const picture of pictures(`${url}/follow?node=${a.uid}&path=${front.path}`)) {
    if (!isSent) front.tell('reserve', 'tea')
    isSent = true
    messages = picture.messages
    if (picture.state === 'over') break
  }
  const labels = [`${Shop.id} balancer`, `${Shop.id} node`, `${Shop.id} service`, Shop.id]
  const requests = messages.filter(({ name }) => name === 'reserve' || name === 'note')
  t.deepEqual(
    requests.map(({ to }) => to.label),
    labels,
  )
  // The report lists only busy actors.
  const refs = requests.slice(0, 3).map(({ to }) => internalsOf(a).actorAt(to.actor) as Ref<Shop>)
  for (const ref of refs) a.suspend(ref)
  for (const ref of refs) ref.tell('buy', 'tea')
  const [report] = ((await (await fetch(`${url}/statusz`)).json()) as ClusterView).nodes
  for (const ref of refs) a.resume(ref)
  t.like(
    report!.problems.find(({ type }) => type === 'actor-failed'),
    { subject: book.path, label: Shop.id },
  )
  t.deepEqual(report!.actors.flatMap(({ kind, label }) => (kind === Shop.id ? label : [])).sort(), labels.slice(0, 3))
})

test('/follow shows the way of the next request over nodes and actors', async (t) => {
  const network = memoryNetwork()
  const a = await node(t, 'a', network)
  const b = await node(t, 'b', network)
  await a.connect(b.address)
  b.register(Shop, b.spawn(shop(b.spawn(shop(), { name: 'book' })), { name: 'stock' }))
  const orders = a.spawn(shop(await a.find(Shop)), { name: 'orders' })
  const { url } = await serveConsole(a)
  while (((await (await fetch(`${url}/statusz`)).json()) as { nodes: unknown[] }).nodes.length < 2) await sleep(10)

  const states: string[] = []
  let messages: readonly FollowedMessage[] = []
  for await (const picture of pictures(`${url}/follow?node=${a.uid}&path=/user/orders`)) {
    if (states.length === 0) void Promise.all([orders.ask('buy', 'tea'), orders.ask('buy', 'milk')])
    if (states.at(-1) !== picture.state) states.push(picture.state)
    messages = picture.messages
    if (picture.state === 'over') break
  }
  t.deepEqual([states[0], states.at(-1)], ['waiting', 'over'])
  t.deepEqual(
    messages.map(({ name, isAsk, from, to, error, lost }) => [name, isAsk, from, to, error || lost]),
    [
      ['buy', true, { node: a.uid, actor: '' }, { node: a.uid, actor: '/user/orders' }, ''],
      ['reserve', true, { node: a.uid, actor: '/user/orders' }, { node: b.uid, actor: '/user/stock' }, ''],
      ['note', false, { node: b.uid, actor: '/user/stock' }, { node: b.uid, actor: '/user/book' }, 'the book is full'],
    ],
  )
  // Nobody looks any more, so nothing is traced.
  for (const system of [a, b]) while (Reflect.get(system, 'tracing') !== null) await sleep(5)
  const [buy, reserve, note] = messages
  t.is(buy?.sentMs, 0)
  // The clock of the other node is known to a part of the time that a message takes.
  t.true(buy!.begunMs! <= reserve!.sentMs && reserve!.endedMs! - reserve!.begunMs! >= 25, JSON.stringify(messages))
  t.true(note!.sentMs >= reserve!.begunMs! && note!.sentMs <= buy!.endedMs!, JSON.stringify(messages))
})

test('/follow shows why a message was lost', async (t) => {
  const a = await node(t, 'a')
  const book = a.spawn(shop())
  const orders = a.spawn(shop(book), { name: 'orders' })
  await a.stop(book)
  const { url } = await serveConsole(a)
  for await (const { state, messages } of pictures(`${url}/follow?node=${a.uid}&path=/user/orders`)) {
    if (state === 'waiting') orders.tell('reserve', 'tea')
    if (state !== 'over') continue
    t.deepEqual(
      messages.map(({ name, lost }) => [name, lost]),
      [
        ['reserve', ''],
        ['note', 'stopped'],
      ],
    )
    break
  }
})

test('/follow leads through an entity, and leaves out the messages of the runtime', async (t) => {
  const a = await createSystem({ name: 'a', log: false })
  t.teardown(() => a.stop())
  const book = a.spawn(
    actor(Shop, () => ({ buy: async () => '', reserve: async () => {}, note: () => {} })),
    { name: 'book' },
  )
  const Cart = protocol<{ add: (item: string) => number }>('carts')
  const cart = entity(Cart, (ctx) => {
    const state = ctx.state({ items: [] as string[] })
    return {
      add: (item) => {
        ctx.tell(book, 'note', item)
        return state.items.push(item)
      },
    }
  })
  const carts = entities(a, cart, { inMemory: true })
  const Desk = protocol<{ order: (item: string) => Promise<number> }>('desk')
  const desk = a.spawn(
    actor(Desk, () => ({ order: (item) => carts.get('ada').ask('add', item, { timeoutMs: 60_000 }) })),
    { name: 'desk' },
  )
  await desk.ask('order', 'tea', { timeoutMs: 60_000 })

  const { url } = await serveConsole(a)
  for await (const { state, messages } of pictures(`${url}/follow?node=${a.uid}&path=/user/desk`)) {
    if (state === 'waiting') desk.tell('order', 'milk')
    if (state !== 'over') continue
    t.deepEqual(
      messages.map(({ name, from, to, endedMs }) => [name, from.actor, to.actor, endedMs !== null]),
      [
        ['order', '', '/user/desk', true],
        ['add', '/user/desk', '/entities/carts/ada', true],
        ['note', '/entities/carts/ada', '/user/book', true],
      ],
    )
    break
  }
})

slowTest('/follow shows the next request to an entity, from whichever node it comes', async (t) => {
  const network = memoryNetwork()
  const start = async (name: string, seeds: readonly string[]): Promise<ActorSystem> => {
    const transport = memoryTransport({ network, address: `memory://${name}` })
    const system = await createSystem({ name, transport, seeds: [...seeds], membership: { minMembers: 2 }, log: false })
    t.teardown(() => system.stop())
    appearInConsole(system)
    return system
  }
  const a = await start('a', [])
  const b = await start('b', [a.address])
  const Cart = protocol<{ add: (item: string) => string }>('carts')
  const cart = entity(Cart, () => ({ add: (item) => item }))
  const carts = entities(a, cart, { inMemory: true })
  const others = entities(b, cart, { inMemory: true })
  await carts.get('ada').ask('add', 'tea', { timeoutMs: 60_000 })
  const { url } = await serveConsole(a)
  while (((await (await fetch(`${url}/statusz`)).json()) as { nodes: unknown[] }).nodes.length < 2) await sleep(10)

  for await (const { state, messages } of pictures(`${url}/follow?path=/entities/carts/ada`)) {
    if (state === 'waiting') void others.get('ada').ask('add', 'milk', { timeoutMs: 60_000 })
    if (state !== 'over') continue
    t.deepEqual(
      messages.map(({ name, from, to }) => [name, from, to.actor]),
      [['add', { node: b.uid, actor: '' }, '/entities/carts/ada']],
    )
    break
  }
})

test('/follow refuses an actor or node that is not there', async (t) => {
  const a = await node(t, 'a')
  const { url } = await serveConsole(a)
  t.is((await fetch(`${url}/follow?node=${a.uid}&path=/user/none`)).status, 404)
  t.is((await fetch(`${url}/follow?node=none&path=/user/none`)).status, 404)
})

interface Cart {
  add: (tea: string) => number
}
const Cart = protocol<Cart>('cart')
const cart = entity(Cart, (ctx) => {
  const state = ctx.state({ teas: [] as string[] })
  return { add: (tea) => state.teas.push(tea) }
})

interface Member {
  readonly system: ActorSystem
  readonly carts: Entities<Cart>
}

/** Two nodes with carts, of which one has a console. */
async function cluster(t: ExecutionContext, idleMs?: number) {
  const network = memoryNetwork()
  const start = async (name: string, seeds: readonly string[]): Promise<Member> => {
    const transport = memoryTransport({ network, address: `memory://${name}` })
    const membership = { minMembers: 2 }
    const system = await createSystem({ name, transport, seeds: [...seeds], membership, log: false })
    t.teardown(() => system.stop())
    appearInConsole(system)
    return { system, carts: entities(system, cart, { inMemory: true, idleMs }) }
  }
  const a = await start('a', [])
  const b = await start('b', [a.system.address])
  const { url } = await serveConsole(a.system)
  const get = async <T>(path: string): Promise<T> => (await (await fetch(`${url}${path}`)).json()) as T
  return { a, b, get, url }
}

slowTest('/entities finds entities of all nodes by key, and /entity shows the state of one', async (t) => {
  const { a, b, get, url } = await cluster(t)
  const names = Array.from({ length: 20 }, (_, i) => `ada ${i}`)
  const start = (): Promise<unknown> =>
    Promise.all(['ada', ...names, 'bob'].map((name) => a.carts.get(name).ask('add', 'oolong', { ...ASK, id: 'first' })))

  // One of the two runs none of them, or only some.
  const other = await serveConsole(b.system)
  let found: readonly EntityRow[] = []
  for (const from of [url, other.url]) {
    found = []
    // The nodes may have to learn of each other, and a new leader has no entities in memory.
    while (found.length < 21) {
      await start()
      found = (await (await fetch(`${from}/entities?name=cart&prefix=ada`)).json()) as readonly EntityRow[]
    }
    t.is(found[0]?.key, 'ada')
  }
  t.deepEqual(found.map(({ key }) => key).sort(), ['ada', ...names].sort())

  const view = await get<EntityView>('/entity?name=cart&key=ada')
  t.deepEqual(view, { key: 'ada', node: found[0]!.node, state: { teas: ['oolong'] } })
  t.is((await fetch(`${url}/entity?name=cart&key=eve`)).status, 404)
  t.deepEqual(await get('/entities?name=none&prefix='), [])
})

slowTest('/entity shows the saved state of an entity that is in no memory, and does not start it', async (t) => {
  const { a, get } = await cluster(t, 10)
  await a.carts.get('ada').ask('add', 'x'.repeat(1_000), ASK)
  while ((await get<readonly EntityRow[]>('/entities?name=cart&prefix=ada')).length > 0) await sleep(20)

  const view = await get<EntityView & { state: { teas: string[] } }>('/entity?name=cart&key=ada')
  t.is(view.node, null)
  t.true(view.state.teas[0]!.length < 600, 'the text is cut')
  t.deepEqual(await get('/entities?name=cart&prefix=ada'), [])
})

slowTest('/part has the runs of a workflow and the timeline of one, and /metrics counts them', async (t) => {
  const { system, get } = await served(t)
  const pay = workflow(protocol<{ run: (cents: number) => number }>('pay'), (ctx, cents) =>
    ctx.step('charge', () => (cents > 0 ? cents : Promise.reject(new FinalError('no amount'))), { attempts: 1 }),
  )
  const runs = workflows(system, pay, { inMemory: true })
  await Promise.allSettled([runs.run('good', 3, ASK), runs.run('bad', 0, ASK)])
  const part = (query: string) => get(`/part?kind=workflows&name=pay&${query}`)

  t.like(await (await part('status=failed')).json(), { length: 1, 0: { id: 'bad', error: { step: 'charge' } } })
  t.like(await (await part('id=good')).json(), {
    status: 'completed',
    entries: [{ value: 3 }, { name: 'charge', value: 3 }],
  })
  const wrong = ['id=none', 'name=none', 'status=none', `id=${'x'.repeat(513)}`]
  t.deepEqual(await Promise.all(wrong.map(async (query) => (await part(query)).status)), [404, 404, 400, 400])
  const metrics = await (await get('/metrics')).text()
  t.regex(metrics, /^troupe_workflows_started_total\{workflow="pay"\} 2$/m)
  t.regex(metrics, /^troupe_workflows_ended_total\{workflow="pay",status="failed"\} 1$/m)
  t.notRegex(metrics, /^troupe_keyspace_\w+\{workflow=/m)
})

slowTest('/part has the status of a queue, and /metrics has its jobs and attempts', async (t) => {
  const { system, get } = await served(t)
  const mails = queue<string>(system, 'mails', { inMemory: true, attempts: 1, shards: 1 })
  await mails.add('ada', { id: 'bad' })
  await new Promise((stopped) => {
    const worker = mails.work(() => {
      stopped(worker.stop())
      throw new Error('no mailbox')
    })
  })
  await mails.add('bob', { id: 'next' })

  t.like(await (await get('/part?kind=queue&name=mails')).json(), {
    counts: { waiting: 1, dead: 1 },
    oldest: { id: 'next' },
    failures: [{ id: 'bad', error: 'no mailbox' }],
  })
  const metrics = await (await get('/metrics')).text()
  t.regex(metrics, /^troupe_queue_jobs\{queue="mails",status="dead"\} 1$/m)
  t.regex(metrics, /^troupe_queue_oldest_job_seconds\{queue="mails"\} [\d.]+$/m)
  t.regex(metrics, /^troupe_queue_attempts_total\{queue="mails",outcome="failed"\} 1$/m)
  t.regex(metrics, /^troupe_queue_workers\{queue="mails"\} 0$/m)
})

slowTest(
  '/entities/saved lists by prefix and index, and /entity shows rows and alarms, without starting an entity',
  async (t) => {
    const { a, b, get, url } = await cluster(t)
    let starts = 0
    const order = entity(
      protocol<{ set: (n: number) => void }>('order'),
      (ctx) => {
        const state = ctx.state({ n: 0 })
        starts++
        return {
          set: (n) => {
            state.n = n
            for (let i = 0; i < 25; i++) ctx.rows('lines').append(i)
            ctx.rows('tags').put('new', true)
            ctx.alarm('set', { at: 2 ** 50, id: 'later' }, 0)
          },
        }
      },
      { index: { n: (state: { n: number }) => state.n } },
    )
    const [orders] = [a, b].map(({ system }) => entities(system, order, { inMemory: true, idleMs: 1, shards: 2 }))
    for (const [key, n] of Object.entries({ a1: 1, a2: 2, b1: 1 })) await orders!.get(key).ask('set', n, ASK)
    while ((await get<readonly EntityRow[]>('/entities?name=order&prefix=')).length > 0) await sleep(20)
    const before = starts

    t.deepEqual(await get('/entities/saved?name=order&prefix=a'), { indexes: ['n'], keys: ['a1', 'a2'] })
    t.like(await get('/entities/saved?name=order&index=n&value=1'), { keys: ['a1', 'b1'] })
    t.is((await fetch(`${url}/entities/saved?name=order&index=none`)).status, 404)
    const { alarms, collections } = await get<EntityView>('/entity?name=order&key=a1')
    t.like(alarms, [{ name: 'set', id: 'later', atMs: 2 ** 50, payload: 0 }])
    t.deepEqual(
      collections?.map(({ name, rows }) => [name, rows.length, rows[0]]),
      [
        ['tags', 1, { key: 'new', value: true }],
        ['lines', 20, { key: 25, value: 24 }],
      ],
    )
    t.is(starts, before)
  },
)
