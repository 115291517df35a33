// [slow] [real time]
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { serveConsole } from '@troupe/console'
import { type ActorSystem, actor, createSystem, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { build } from 'esbuild'
import { StatefulSet } from 'kubernetes-models/apps/v1'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1'
import { Service } from 'kubernetes-models/v1'
import { entities, entity, keyspace } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'
import { memoryNetwork, memoryTransport } from 'troupe/transport-memory'
import { parse, parseAllDocuments } from 'yaml'
import { defaultName } from './commands/node.ts'
import { run } from './index.ts'
import { called, emptyFolder } from './testing/called.ts'

const counter = actor(protocol<{ add: () => void }>('counter'), () => ({ add: () => {} }))

async function served(t: ExecutionContext) {
  const system = await createSystem({ name: 'ada\u001B[31m', log: false })
  t.teardown(() => system.stop())
  system.spawn(counter, { name: 'visits' })
  const { url } = await serveConsole(system, { token: 'secret' })
  return { system, env: { TROUPE_CONSOLE: url, TROUPE_TOKEN: 'secret' } }
}

test('status shows nodes, without what would control the terminal', async (t) => {
  const { env } = await served(t)
  const { status, out } = await called(['status'], { env })
  t.is(status, 0)
  t.regex(out, /^NODE +STATE .*\nada \[31m +connected /)
  const { nodes, faults } = JSON.parse((await called(['status', '--json'], { env })).out)
  t.deepEqual([nodes.length, faults], [1, []])
})

test('status names a node that cannot use its folder, and why', async (t) => {
  const { system, env } = await served(t)
  const folder = join(emptyFolder(t), 'data')
  writeFileSync(folder, '')
  keyspace(system, 'seats', { disk: nodeDisk(folder) })
  let shown = await called(['status'], { env })
  while (!/on ada \[31m: this node cannot load its replicas/.test(shown.out)) {
    await sleep(10)
    shown = await called(['status'], { env })
  }
  t.is(shown.status, 1)
  t.regex(shown.out, /^keyspace seats is not ready$/m)
  t.regex(shown.out, /^keyspace seats on ada \[31m: .*: E\w+/m)
})

slowTest('status ends with 0 for a single node with entities, and with 1 while a key cannot start', async (t) => {
  const { system, env } = await served(t)
  const cart = entity(protocol<{ count: () => number }>('carts'), (ctx) => {
    if (ctx.key === 'broken') throw new Error('no migration')
    return { count: () => 0 }
  })
  const carts = entities(system, cart, { inMemory: true })
  await carts.get('ada').ask('count', undefined, { timeoutMs: 60_000 })
  const healthy = await called(['status'], { env })
  t.is(healthy.status, 0)
  t.regex(healthy.out, /^entities carts: 1 in memory, 0 overdue alarms, 0 undelivered messages$/m)

  // A tell waits for its entity, so that it stays in memory.
  carts.get('broken').tell('count')
  let shown = await called(['status'], { env })
  while (shown.status === 0) shown = await called(['status'], { env })
  t.regex(shown.out, /^entities carts on ada \[31m: 1 key cannot start/m)
})

test('status names the work that keeps crashing its process', async (t) => {
  const { system, env } = await served(t)
  const suspects = [{ name: 'job "\u001b[31mhuge" of queue "videos"', crashes: 3, isRunning: false }]
  const attempts = { completed: 0, failed: 0, sumMs: 0 }
  system.extension(statusParts).add({ kind: 'queue', name: 'videos', read: () => ({ workers: 0, attempts, suspects }) })
  const { status, out } = await called(['status'], { env })
  t.is(status, 1)
  t.regex(out, /^job " \[31mhuge" of queue "videos" is held back after 3 crashes in a row/m)
})

test('status names a hot key as plain text, and the cluster stays healthy (P4)', async (t) => {
  const { system, env } = await served(t)
  const hotKeys = [{ key: '\u001b[31mstar; run', busy: 0.93 }]
  system.extension(statusParts).add({ kind: 'entities', name: 'fans', read: () => ({ hotKeys }) })
  const { status, out } = await called(['status'], { env })
  t.is(status, 0)
  t.regex(out, /the key " \[31mstar; run" of entities fans takes 93 % of the time of /)
})

test('status ends with 1 if a keyspace gives no status', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  system
    .extension(statusParts)
    .add({ kind: 'keyspace', name: 'seats', read: () => Promise.reject(new Error('broken')) })
  const { url } = await serveConsole(system, { port: 0 })
  const shown = await called(['status', '--url', url])
  t.is(shown.status, 1)
  t.regex(shown.out, /^a is not ready: no status from keyspace seats$/m)
})

test('status ends with 1 while one node is not ready, also on the console of another one', async (t) => {
  const network = memoryNetwork()
  const systems: ActorSystem[] = []
  const urls: string[] = []
  let waiting: string | null = 'this node has not heard from all members yet'
  for (const name of 'ab') {
    const seeds = systems.map(({ address }) => address)
    const system = await createSystem({ name, transport: memoryTransport({ network }), seeds, log: false })
    t.teardown(() => system.stop())
    const read = () => ({ isReady: name === 'a' || waiting === null, waiting, missing: 0, moving: 0, shards: [] })
    system.extension(statusParts).add({ kind: 'keyspace', name: 'seats', read })
    systems.push(system)
    urls.push((await serveConsole(system)).url)
  }
  const status = () => called(['status', '--url', urls[0]!])
  let shown = await status()
  while (!/^b /m.test(shown.out)) shown = await status()
  t.is(shown.status, 1)
  t.regex(shown.out, /^b is not ready: keyspace seats: this node has not heard/m)
  waiting = null
  while (shown.status !== 0) shown = await status()
})

test('status shows the phase and the error of a move that is stuck', async (t) => {
  const { system, env } = await served(t)
  const moves = [{ shard: 7, phase: 'adding', elapsedMs: 61_000, error: 'c is away' }]
  const read = () => ({ isReady: true, missing: 0, moving: 1, shards: [], moves })
  system.extension(statusParts).add({ kind: 'keyspace', name: 'seats', read })
  const { out } = await called(['status'], { env })
  t.regex(out, /^keyspace seats: a move of shard 7 has been in the phase "adding" for 61 s: c is away$/m)
})

test('status says what the loss of each zone would do, and names the nodes without a zone', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const report = (name, zones, nodes) => {
    const read = () => ({ isReady: true, missing: 0, moving: 0, shards: [], zones, nodes })
    system.extension(statusParts).add({ kind: 'keyspace', name, read })
  }
  const safe = [...'xyz'].map((name) => ({ name, atRisk: 0 }))
  report('safe', safe, [])
  report('exposed', safe.with(0, { name: 'x', atRisk: 2 }), [
    { id: '1', name: 'b', lastName: 'b', zone: null, copies: 1 },
  ])
  const { url } = await serveConsole(system)
  const { out } = await called(['status', '--url', url])
  t.regex(out, /^keyspace safe: tolerates the loss of one of the zones x, y, z$/m)
  t.regex(out, /^keyspace exposed: losing zone x would stop 2 shards; no zone is set on b$/m)
})

test('status says where each type is kept', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  keyspace(system, 'seats', { inMemory: true })
  const read = () => ({ isReady: true, missing: 0, moving: 0, shards: [], storage: 'disk' })
  // The node b does not report its storage.
  const nodes = ['a', 'b'].map((name) => ({ id: name, name, copies: 1, holdsCopies: true }))
  system.extension(statusParts).add({ kind: 'keyspace', name: 'mixed', read: () => ({ ...read(), nodes }) })
  system.extension(statusParts).add({ kind: 'keyspace', name: 'carts', read })
  const { url } = await serveConsole(system)
  const { out } = await called(['status', '--url', url])
  t.regex(out, /^keyspace seats: kept only in memory$/m)
  t.regex(out, /^keyspace carts: kept on disk$/m)
  t.regex(out, /^keyspace mixed: kept on disk by a$/m)
})

test('status says whether a rollback is possible', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const report = (name, release) => {
    const read = () => ({ isReady: true, missing: 0, moving: 0, shards: [], release })
    system.extension(statusParts).add({ kind: 'keyspace', name, read })
  }
  const { url } = await serveConsole(system)
  const status = async () => (await called(['status', '--url', url])).out
  report('kept', { name: '0.2', canRollBack: true, waitingFor: ['c', 'b'] })
  t.regex(await status(), /^release 0\.2: a rollback to 0\.2 is possible; the raise waits for b, c$/m)
  report('raised', { name: '0.3', canRollBack: true, rollbackTo: '0.4', waitingFor: [] })
  t.regex(await status(), /^release 0\.3: a rollback to 0\.4 is possible$/m)
  const group = { strategy: 'majority', copies: 1, primary: 'a', replicas: [], problem: null, version: 2 }
  system.extension(statusParts).add({ kind: 'replicas', name: 'seats', read: () => group })
  t.regex(await status(), /^release 0\.3: no rollback to an earlier release is possible$/m)
})

test('status and the manual name the same release for a rollback', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  await keyspace(system, 'rows', { inMemory: true, shards: 1 }).put('k', 1, { timeoutMs: 60_000 })
  const { url } = await serveConsole(system)
  const [line, release] = (await called(['status', '--url', url])).out.match(
    /^release .* rollback to (\S+) is possible$/m,
  )
  const pageOf = (path) => readFileSync(new URL(`../../../docs/${path}`, import.meta.url), 'utf8')

  t.true(pageOf('operate/update.md').includes(line))
  for (const path of ['operate/update.md', 'upgrading.md'])
    t.is(pageOf(path).match(/can return to (\d+\.\d+\.\d+)/)[1], `${release}.0`, path)
})

test('status marks a drained node and says how to regain a quorum, and drain warns of shards at risk', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const nodes = [{ id: '1', uid: system.uid, name: 'a', isDraining: true }]
  const read = () => ({ isReady: true, missing: 2, moving: 0, shards: [], withoutMajority: 1, atRisk: 2, nodes })
  system.extension(statusParts).add({ kind: 'keyspace', name: 'seats', read })
  const { url } = await serveConsole(system, { allowActions: true })
  const { out } = await called(['status', '--url', url])
  t.regex(out, /^a +connected, drained /m)
  t.regex(
    out,
    /^keyspace seats has 1 shard without a quorum\n {2}\[critical\] start the offline .*check the network.*"troupe recover" or "troupe restore"$/m,
  )
  t.deepEqual(await called(['drain', '--url', url]), {
    status: 0,
    out: 'a has stopped.',
    err: 'Warning: 2 shards of keyspace seats may have no quorum while a is stopped.',
  })
})

test('doctor has colours on a terminal only, and not with NO_COLOR', async (t) => {
  t.true((await called(['doctor'], { isTerminal: true })).out.includes('\u001B[32m'))
  t.false((await called(['doctor'], { isTerminal: true, env: { NO_COLOR: '1' } })).out.includes('\u001B'))
  t.false((await called(['doctor'])).out.includes('\u001B'))
})

test('watch prints the events of a node, and ends with status 3 when the node stops', async (t) => {
  const { system, env } = await served(t)
  const lines: string[] = []
  const terminal = { out: (line: string) => void lines.push(line), err: () => {}, isTerminal: false, env, folder: '.' }
  const watching = run(['watch', '--json'], terminal)
  const failing = actor('failing', () => ({ fail: () => Promise.reject(new Error('no tea')) }))
  // Events before the connection are not printed.
  while (!lines.some((line) => line.includes('no tea'))) {
    system.spawn(failing).tell('fail')
    await sleep(10)
  }
  t.like(JSON.parse(lines.find((line) => line.includes('no tea'))!), { type: 'actor-failed' })
  await system.stop()
  t.is(await watching, 3)
})

test('tree lists the actors of a node, and top the busiest', async (t) => {
  const { system, env } = await served(t)
  t.regex(
    (await called(['tree', '/user'], { env })).out,
    /^ {2}user {2}guardian, running\n(.*\n)* {4}visits {2}counter, running$/m,
  )
  t.regex((await called(['tree', 'visits'], { env })).out, /^ +visits {2}counter, running$/)
  const missing = await called(['tree', '/nope', '--json'], { env })
  t.is(missing.status, 1)
  t.regex(JSON.parse(missing.err).error, /^There is no actor \/nope/)
  // Both have a queue.
  for (const [kind, name] of [
    ['troupe/stuck', 'theirs'],
    ['stuck', 'mine'],
  ] as const) {
    const ref = system.spawn(
      actor(kind, () => ({ wait: () => {} })),
      { name },
    )
    system.suspend(ref)
    ref.tell('wait')
  }
  const [top, all] = await Promise.all([called(['top'], { env }), called(['top', '--all'], { env })])
  t.regex(top.out, /^LOAD +QUEUE +RESTARTS +NODE +ACTOR +KIND\n(.*\n)*.*\/user\/mine/)
  t.deepEqual([top.out.includes('theirs'), all.out.includes('theirs')], [false, true])
})

test('a node that does not answer is status 3, a refusal 1, a wrong call 2', async (t) => {
  const { env } = await served(t)
  const silent = await called(['status', '--url', 'http://127.0.0.1:1'])
  t.is(silent.status, 3)
  t.regex(silent.err, /^Cannot reach the console at http:\/\/127\.0\.0\.1:1: /)
  t.is((await called(['status'])).status, 3)

  const refused = await called(['status', '--token', 'wrong'], { env })
  t.is(refused.status, 1)
  t.regex(refused.err, /rejected the token.* --token .*TROUPE_TOKEN/)

  for (const args of [['perform'], ['explain'], ['top', '--sort', 'name'], ['status', '--jason']]) {
    const { status, err } = await called(args)
    t.is(status, 2, args.join(' '))
    t.regex(err, /^error: /)
  }
  t.is((await called(['--help'])).status, 0)
})

test('explain says what an error code or a reason means', async (t) => {
  const { out } = await called(['explain', 'ask_unknown'])
  t.regex(out, /^ASK_UNKNOWN\n\nNo answer arrived\./)
  t.regex((await called(['explain', 'mailbox-full'])).out, /^MAILBOX_FULL/)
  t.regex((await called(['explain', 'stale-ref'])).out, /^stale-ref: .*no longer exists/)
  // The dashboard sends its readers here.
  for (const event of ['slow-turn', 'stuck-handler', 'high-water', 'ask-cycle'])
    t.regex((await called(['explain', event])).out, new RegExp(`^${event}: .*\\. `))

  const unknown = await called(['explain', 'ASK_TIMEOUT'])
  t.is(unknown.status, 1)
  t.regex(unknown.err, /Did you mean .*ASK_UNKNOWN/)
})

test('--version prints the version of the package', async (t) => {
  const { status, out } = await called(['--version'])
  t.deepEqual([status, out], [0, JSON.parse(readFileSync('packages/cli/package.json', 'utf8')).version])
})

test('--version is a usage error after files and demo', async (t) => {
  t.is((await called(['files', 'rm', 'x', '--version'])).status, 2)
  t.is((await called(['demo', '--version'])).status, 2)
})

test('doctor looks at Node and at the project', async (t) => {
  const findings = JSON.parse((await called(['doctor', '--json'])).out)
  t.like(findings[0], { name: 'Node', isGood: true })
})

interface Stock {
  add: (item: { readonly name: string; readonly count: number }) => void
  count: (name: string) => number
}

const stock = actor(protocol<Stock>('stock'), () => {
  const counts = new Map<string, number>()
  return {
    add: ({ name, count }) => void counts.set(name, count),
    count: (name) => counts.get(name) ?? 0,
  }
})

/** Two connected nodes. Only `a` takes requests. */
async function pair(t: ExecutionContext, isSecondOpen: boolean) {
  const network = memoryNetwork()
  const start = async (name: string): Promise<ActorSystem> => {
    const options = {
      log: false,
      transport: memoryTransport({ network, address: `memory://${name}` }),
      seeds: ['memory://a'],
    } as const
    const system = await createSystem({ name, ...options })
    t.teardown(() => system.stop())
    system.spawn(stock, { name: 'stock' })
    return system
  }
  const a = await start('a')
  const b = await start('b')
  await b.ready()
  const { url } = await serveConsole(a, { token: 'secret', allowActions: true })
  const second = await serveConsole(b, { allowActions: isSecondOpen })
  const env = { TROUPE_CONSOLE: url, TROUPE_TOKEN: 'secret' }
  // The consoles have to find each other.
  while (JSON.parse((await called(['status', '--json'], { env })).out).nodes.length < 2) await sleep(10)
  return { b, second: second.url, env }
}

test('tell and ask send messages to an actor of any node, and drain stops a node', async (t) => {
  const { b, env } = await pair(t, true)
  for (const node of [[], ['--node', 'b']]) {
    const told = await called(['tell', 'stock', 'add', '{"name":"tea","count":3}', ...node], { env })
    t.is(told.status, 0, told.err)
    t.is((await called(['ask', '/user/stock', 'count', '"tea"', ...node], { env })).out, '3')
  }
  const short = { ...env, TROUPE_CONSOLE: env.TROUPE_CONSOLE.replace('http://', '') }
  t.is((await called(['ask', 'stock', 'count', '"tea"'], { env: short })).out, '3')
  const wrong = await called(['status', '--url', '127.0.0.1:99999'], { env })
  t.is(wrong.status, 2)
  t.regex(wrong.err, /^The console address must look like http/)
  t.regex((await called(['ask', 'stock', 'count', 'tea'], { env })).err, /needs double quotes/)
  t.regex((await called(['ask', 'shop', 'count'], { env })).err, /There is no actor \/user\/shop/)
  const unknown = await called(['ask', 'stock', 'burn'], { env })
  t.is(unknown.status, 1)
  t.regex(unknown.err, /^ask "burn" to .*\/user\/stock: the actor has no handler with that name$/)

  t.is((await called(['drain', 'b'], { env })).out, 'b has stopped.')
  t.true(b.stopped)
  t.is((await called(['drain'], { env })).out, 'a has stopped.')
})

test('a node refuses messages and its stop unless its console allows actions', async (t) => {
  const { b, env, second } = await pair(t, false)
  for (const args of [
    ['drain', 'b'],
    ['tell', 'stock', 'add', '--url', second],
  ]) {
    const refused = await called(args, { env })
    t.is(refused.status, 1)
    t.regex(refused.err, /"allowActions: true"/)
  }
  t.false(b.stopped)
})

slowTest('ask reaches an entity by its path, and status names the node whose copies are missing', async (t) => {
  const network = memoryNetwork()
  const Cart = protocol<{ add: (tea: string) => number }>('cart')
  const cart = entity(Cart, (ctx) => {
    const state = ctx.state({ teas: [] as string[] })
    return { add: (tea) => state.teas.push(tea) }
  })
  const bare = async (name: string) => {
    const transport = memoryTransport({ network, address: `memory://${name}` })
    const membership = { minMembers: 3, foundAfterMs: 100 }
    const system = await createSystem({ name, transport, seeds: ['memory://a'], membership, log: false })
    t.teardown(() => system.stop())
    return system
  }
  const start = async (name: string) => {
    const system = await bare(name)
    return { system, carts: entities(system, cart, { disk: nodeDisk(emptyFolder(t)) }) }
  }
  const [a, , c] = await Promise.all([start('a'), start('b'), start('c')])
  const env = { TROUPE_CONSOLE: (await serveConsole(a.system, { allowActions: true })).url }

  t.is((await called(['ask', '/entities/cart/ada/1', 'add', '"tea"', '--timeout', '60'], { env })).out, '1')
  t.is(await c.carts.get('ada/1').ask('add', 'more', { timeoutMs: 60_000 }), 2)

  while ((await a.carts.status()).missing > 0) await sleep(10)
  await c.system.stop()
  while ((await a.carts.status()).missing === 0) await sleep(10)
  t.regex((await called(['status'], { env })).out, /^keyspace cart is missing 2 replicas: c is offline$/m)

  const { url } = await serveConsole(await bare('c'))
  while (JSON.parse((await called(['status', '--json', '--url', url])).out).nodes.length < 2) await sleep(10)
  t.regex((await called(['status', '--url', url])).out, /2 replicas: c is running, but has not opened the keyspace$/m)
})

slowTest('status ends with status 0 at each step of an update that adds a keyspace', async (t) => {
  const network = memoryNetwork()
  const start = async (name: string, appVersion: string) => {
    const transport = memoryTransport({ network, address: `memory://${name}` })
    const membership = { minMembers: 3, foundAfterMs: 100, appVersion }
    const system = await createSystem({ name, transport, seeds: ['memory://a'], membership, log: false })
    t.teardown(() => system.stop())
    // A member without any data would not be waited for.
    keyspace(system, 'prices', { inMemory: true })
    return { system, url: (await serveConsole(system)).url }
  }
  const nodes = await Promise.all([start('a', '2'), start('b', '2'), start('c', '1')])
  const lines = [
    // The first node creates the keyspace alone after 3 s, which a busy machine may need for the first status.
    /^keyspace seats: (not initialized, requests are waiting for more nodes|4 shards, .*); continue the rolling update with b, c$/m,
    /^keyspace seats: 4 shards, .* losing one more node would stop 4 shards; continue the rolling update with c$/m,
    /^keyspace seats: 4 shards, .* tolerates the loss of one more node$/m,
  ]
  for (const [i, { system, url }] of nodes.entries()) {
    keyspace(system, 'seats', { inMemory: true })
    const status = () => called(['status'], { env: { TROUPE_CONSOLE: url } })
    let shown = await status()
    for (let left = 200; left > 0 && (shown.status !== 0 || !lines[i]!.test(shown.out)); left--)
      shown = await sleep(100).then(status)
    t.regex(shown.out, lines[i]!)
    t.is(shown.status, 0)
    // A node waits up to 3 s for members that lack the keyspace.
    for (let i = 0; i < 100 && !(await fetch(`${url}/readyz`)).ok; i++) await sleep(100)
    t.is((await fetch(`${url}/readyz`)).status, 200)
  }
})

test('each command names a misread variable of a .env file once, without its value', async (t) => {
  const env = { '\uFEFFTROUPE_TOKEN': 'hunter2' }
  for (const args of [['status'], ['dev', 'missing.ts'], ['node', 'missing.ts']]) {
    const { err } = await called(args, { env })
    t.is(err.match(/^TROUPE_TOKEN in the .env file has no effect/gm)?.length, 1, args[0])
    t.notRegex(err, /hunter2/)
  }
  const { err } = await called(['status', '--json'], { env })
  t.deepEqual(
    err.split('\n').flatMap((line) => Object.keys(JSON.parse(line))),
    ['warning', 'error'],
  )
})

test('node refuses an unknown flag', async (t) => {
  const { status, err } = await called(['node', '--defaults', '0.5'])
  t.is(status, 2)
  t.regex(err, /unknown option '--defaults'/i)
})

slowTest('node refuses a type without a disk [release]', async (t) => {
  const folder = emptyFolder(t)
  writeFileSync(
    join(folder, 'shop.mjs'),
    `import { keyspace } from 'troupe/data'
    export function start(system) {
      keyspace(system, 'seats')
      process.exit(0)
    }`,
  )
  const command = fileURLToPath(new URL('./command.ts', import.meta.url))
  const child = spawn(process.execPath, [...nodeOptions, command, 'node', 'shop.mjs'], { cwd: folder })
  t.teardown(() => child.kill())
  const [chunks, [status]] = await Promise.all([child.stderr.toArray(), once(child, 'exit')])
  t.is(status, 1)
  t.regex(chunks.join(''), /inMemory/)
})

slowTest('node runs the actors of a file until it is drained, and delivers their output', async (t) => {
  const folder = emptyFolder(t)
  writeFileSync(
    join(folder, 'shop.ts'),
    `import { type ActorSystem, actor, protocol } from 'troupe'
    const stock = actor(protocol<{ count: (name: string) => number }>('stock'), () => ({ count: (name) => name.length }))
    setInterval(() => {}, 1_000) // The process ends all the same.
    export function start(system: ActorSystem): void {
      system.spawn(stock, { name: 'stock' })
      system.onStop('before-stop', 'report', () => console.log('x'.repeat(1_000_000)))
    }`,
  )
  // As plain JavaScript: the command has to load what runs TypeScript itself.
  const programs = await bundlePrograms([fileURLToPath(new URL('./command.ts', import.meta.url))])
  t.teardown(() => programs.remove())
  const command = ['--conditions=@troupe/source', programs.path('command.ts')]
  const args = ['node', 'shop.ts', '--name', 'ada', '--allow-actions', '--json']
  const child = spawn(process.execPath, [...command, ...args], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => child.kill())
  const exit = once(child, 'exit')

  const [line] = await once(child.stdout, 'data')
  const { name, address, console: url } = JSON.parse(String(line))
  t.is(name, 'ada')
  t.regex(address, /^ws:\/\/127\.0\.0\.1:\d+/)
  const env = { TROUPE_CONSOLE: url }
  t.is((await called(['ask', 'stock', 'count', '"tea"'], { env })).out, '3')
  // The reader of its output is slow.
  child.stdout.pause()
  const drained = called(['drain'], { env })
  await sleep(500)
  t.is((await textOf(child.stdout)).length, 1_000_001)
  t.is((await drained).out, 'ada has stopped.')
  t.deepEqual(await exit, [0, null])
})

test('a node is named after its host, and adds its port or process id if its seeds may run there too', (t) => {
  const seeds = ['ws://127.0.0.1:7001']
  t.is(defaultName({ port: 7001 }, [], {}), hostname())
  t.is(defaultName({ port: 7002 }, seeds, { HOSTNAME: 'a' }), 'a-7002')
  t.is(defaultName({ port: 0 }, seeds, {}), `${hostname()}-${process.pid}`)
  t.is(defaultName({ host: '0.0.0.0', port: 7001 }, seeds, { HOSTNAME: 'pod-1' }), 'pod-1')
})

slowTest(
  'doctor, sim and node name the cause if a file of the project is saved in a form that they cannot use',
  async (t) => {
    const folder = emptyFolder(t)
    writeFileSync(join(folder, 'package.json'), '\uFEFF{ "type": "module" }\r\n')
    t.regex((await called(['doctor'], { folder })).out, /^ok +modules: module$/m)
    writeFileSync(join(folder, 'package.json'), '{ "type": "module", }')
    t.regex((await called(['doctor'], { folder })).err, /^\S+package\.json is not valid JSON: [^\n]+$/)
    writeFileSync(join(folder, 'shop.ts'), '\uFEFFexport {}', 'utf16le')
    for (const command of ['sim', 'node'])
      t.regex((await called([command, 'shop.ts'], { folder })).err, /shop\.ts is not UTF-8/)
  },
)

test('completion knows the commands and their options', async (t) => {
  const { out } = await called(['completion', 'bash'])
  const completed = (...words: readonly string[]): string => {
    const typed = `COMP_WORDS=(${words.join(' ')}); COMP_CWORD=${words.length - 1}; _troupe; echo "\${COMPREPLY[*]}"`
    return spawnSync('bash', ['-c', `${out}\n${typed}`], { encoding: 'utf8' }).stdout.trim()
  }
  t.is(completed('troupe', 'st'), 'status')
  t.is(completed('npx', 'troupe', 'sim', '--se'), '--seeds')
  t.regex((await called(['completion', 'zsh'])).out, /^ +'status:show nodes .*'$/m)
})

test('create starts a project in a new folder, and rejects one that exists', async (t) => {
  const folder = emptyFolder(t)
  const { status, out } = await called(['create', 'My Shop', '--no-install'], { folder })
  t.is(status, 0)
  t.regex(out, /^Created My Shop\./)
  const project = join(folder, 'My Shop')
  t.is(JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')).name, 'my-shop')
  t.true(existsSync(join(project, '.gitignore')))
  t.is((await called(['create', 'My Shop', '--no-install'], { folder })).status, 2)
  const json = await called(['create', 'other', '--no-install', '--json'], { folder })
  t.like(JSON.parse(json.out), { template: 'actors', isInstalled: false })
})

test('each template keeps .env and keys out of git and of its image', async (t) => {
  for (const template of ['actors', 'agent', 'browser', 'chat', 'cluster', 'entities', 'next']) {
    const project = await createdProject(t, template)
    for (const file of ['.gitignore', '.dockerignore']) {
      const rules = readFileSync(join(project, file), 'utf8').split('\n')
      for (const rule of ['**/.env*', '**/*.key', '**/*.pem']) t.true(rules.includes(rule), `${template} ${file}`)
    }
  }
})

test('git ignores no file of a new project', async (t) => {
  for (const template of ['actors', 'agent', 'browser', 'chat', 'cluster', 'entities', 'next']) {
    const cwd = await createdProject(t, template)
    execFileSync('git', ['init', '--quiet'], { cwd })
    t.is(`${execFileSync('git', ['ls-files', '--others', '--ignored', '--exclude-standard'], { cwd })}`, '', template)
  }
})

async function createdProject(t: ExecutionContext, template: string): Promise<string> {
  const folder = emptyFolder(t)
  t.is((await called(['create', 'My Shop', '--template', template, '--no-install'], { folder })).status, 0)
  return join(folder, 'My Shop')
}

/** With tsx, as the scripts of the templates. Node itself strips no types below node_modules, where the project is. */
function runTestsOf(project: string, names = ['unit', 'simulation']) {
  const files = names.map((name) => `test/${name}.test.ts`)
  const options = [...nodeOptions, '--import=tsx', '--test', '--test-reporter=tap', ...files]
  return spawnSync(process.execPath, options, { cwd: project, encoding: 'utf8', env: {} })
}

const TEMPLATES = ['actors', 'cluster', 'entities', 'browser']

for (const template of TEMPLATES) {
  // The tests of these two simulate many seeds.
  const mark = ['cluster', 'entities'].includes(template) ? ' [release]' : ''
  slowTest(`create starts a project from the template ${template}, whose tests pass${mark}`, async (t) => {
    const tests = runTestsOf(await createdProject(t, template))

    t.is(tests.status, 0, tests.stdout + tests.stderr)
    t.regex(tests.stdout, /^# pass 2$/m)
  })

  slowTest(
    `the template ${template} can listen on all interfaces, and stops gracefully while it is alone [release]`,
    async (t) => {
      const port = await freePort()
      const absent = await freePort()
      const env = {
        PATH: process.env.PATH,
        HOST: '0.0.0.0',
        // The page of the template browser takes PORT.
        ...(template === 'browser'
          ? { PORT: String(await freePort()), NODE_PORT: String(port) }
          : { PORT: String(port) }),
        ADVERTISE: `ws://127.0.0.1:${port}`,
        SEEDS: `ws://127.0.0.1:${port}, ws://127.0.0.1:${absent}`,
        TROUPE_SECRET: 'a secret of this test',
        CONSOLE_TOKEN: 'secret',
      }
      const args = ['--conditions=@troupe/source', '--import=tsx', 'src/main.ts']
      const child = spawn(process.execPath, args, { cwd: await createdProject(t, template), env })
      t.teardown(() => child.kill('SIGKILL'))
      const exit = once(child, 'exit')
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
      // The first request of the template actors fails if its node is already stopping.
      const started = template === 'actors' ? 'teas: ' : 'dashboard: '
      while (!output.includes(started) && child.exitCode === null) await sleep(20)

      t.regex(output, /^dashboard: http:\/\/0\.0\.0\.0:/m)
      child.kill()
      t.deepEqual(await exit, [0, null], output)
    },
  )
}

// `npm run check:next` runs its other tests.
slowTest('create starts a project from the template next, whose unit tests pass [release]', async (t) => {
  const tests = runTestsOf(await createdProject(t, 'next'), ['unit'])

  t.is(tests.status, 0, tests.stdout + tests.stderr)
  t.regex(tests.stdout, /^# pass 5$/m)
})

slowTest(
  'the default seeds of the template entities find a credit that is not saved with its debit [release]',
  async (t) => {
    const project = await createdProject(t, 'entities')
    const file = join(project, 'src/account.ts')
    const sound = readFileSync(file, 'utf8')
    const planted = sound.replace(
      "ctx.tell(ctx.entity(Account, to), 'credit',",
      "ctx.entity(Account, to).tell('credit',",
    )
    t.not(planted, sound)
    writeFileSync(file, planted)

    const { status, stdout } = runTestsOf(project)

    t.is(status, 1)
    // The unit test passes: only faults show this bug.
    t.regex(stdout, /^# pass 1$/m)
    t.regex(stdout, /safety violation money is conserved .*: the accounts hold \d+ cents of 60000/)
  },
)

test('the page of the template browser loads nothing of Node', async (t) => {
  const page = fileURLToPath(new URL('../templates/browser/page/page.ts', import.meta.url))
  const conditions = ['@troupe/source']
  const options = { bundle: true, format: 'esm', platform: 'browser', write: false, logLevel: 'silent' } as const
  const { outputFiles } = await build({ entryPoints: [page], conditions, ...options })
  t.is(outputFiles.length, 1)
})

/** Its register forgets what was written. */
const FORGETFUL = `
import { linearizable, registerModel, scenario, type Scenario } from 'troupe/testkit'

export const forgetful: Scenario = scenario({
  name: 'forgetful',
  nodes: 1,
  clients: 1,
  durationMs: 2_000,
  faults: false,
  start: async (node) => void (await node.createSystem()),
  async client(client) {
    await client.operation('write', { value: 1 }, async () => {})
    await client.operation('read', { read: true }, async () => null)
  },
  checkers: [linearizable(registerModel())],
})
`

slowTest('sim finds a violation in a project, replay repeats it, and check judges its history [release]', async (t) => {
  const folder = emptyFolder(t)
  writeFileSync(join(folder, 'forgetful.ts'), FORGETFUL)

  const found = await called(['sim', 'forgetful.ts', '--seeds', '2', '--jobs', '1', '--shrink', '5'], { folder })
  t.is(found.status, 1, found.err)
  const [, repro] = /^again: npx troupe replay (\S+)$/m.exec(found.out) ?? []
  t.is(repro, join('sim-failures', 'forgetful-0', 'repro.json'), found.out)

  // As an editor of Windows saves it.
  const edited = readFileSync(join(folder, repro!), 'utf8').replaceAll('\n', '\r\n')
  writeFileSync(join(folder, repro!), `\uFEFF${edited}`)
  const replayed = await called(['replay', repro!, '--json'], { folder })
  t.is(replayed.status, 1, replayed.err)
  t.like(JSON.parse(replayed.out), { scenario: 'forgetful', isSame: true })

  const history = repro!.replace('repro.json', 'history.jsonl')
  const checked = await called(['check', history, '--model', 'register'], { folder })
  t.is(checked.status, 1, checked.err)
  t.regex(checked.out, /^illegal\n(.*\n)*.* read -> null /)
  t.is(
    JSON.parse((await called(['check', history, '--model', 'register', '--json'], { folder })).out).verdict,
    'illegal',
  )
})

/** Its actor trusts whatever it is sent. */
const TRUSTING = `
import { actor, protocol, stopOnFailure } from 'troupe'
import { type Scenario, scenario } from 'troupe/testkit'

const Till = protocol<{ pay: (bill: { amount: number }) => number }>('till')
const till = actor(Till, () => ({ pay: ({ amount }) => amount }))

export const trusting: Scenario = scenario({
  name: 'trusting',
  nodes: 1,
  durationMs: 10_000,
  async start(node) {
    const system = await node.createSystem()
    system.register(Till, system.spawn(till, { supervise: stopOnFailure }))
  },
})
`

slowTest('fuzz finds an actor that fails with a malformed payload, and replay repeats it [release]', async (t) => {
  const folder = emptyFolder(t)
  writeFileSync(join(folder, 'trusting.ts'), TRUSTING)
  const options = ['--messages', 'pay', '--seeds', '1', '--shrink', '1']

  const found = await called(['fuzz', 'trusting.ts', ...options], { folder })
  t.is(found.status, 1, found.err)
  t.regex(found.out, /TypeError in pay \(trusting\.ts\)/)
  const [, repro] = /^again: npx troupe replay (\S+)$/m.exec(found.out) ?? []
  const replayed = await called(['replay', repro!, '--json'], { folder })
  t.like(JSON.parse(replayed.out), { scenario: 'trusting-fuzz', isSame: true })
})

test('sim, replay and check end with status 2 if they are called wrongly', async (t) => {
  for (const [args, reason] of [
    [['sim', 'away.ts'], /^file not found: away\.ts$/],
    [['sim', 'away.ts', '--seeds', 'many'], /^--seeds must be a positive integer, not many$/],
    [['fuzz', 'away.ts', '--messages', 'pay,'], /^--messages must be a comma-separated list of message names$/],
    [['replay', 'away.json'], /away\.json cannot be read/],
    [['check', 'away.jsonl', '--model', 'regster'], /did you mean register\?/],
  ] as const) {
    const { status, err } = await called(args)
    t.is(status, 2, args.join(' '))
    t.regex(err, reason)
  }
})

// `npm run check:install` starts the nodes of compose.yaml, each in the root folder that its image would have.

const template = fileURLToPath(new URL('../templates/cluster/', import.meta.url))
const read = (name: string): string => readFileSync(`${template}${name}`, 'utf8')

/** The settings that a file of the package server documents. */
function settingsOf(file: string): string[] {
  const [sentence] = /The settings are [^.]+\./.exec(read(`../../../server/src/${file}`))!
  return sentence.match(/[A-Z_]{2,}/g)!
}

const MODELS = { Service, StatefulSet, PodDisruptionBudget }

test('kubernetes.yaml has what the schema of Kubernetes asks for', (t) => {
  const objects = parseAllDocuments(read('deploy/kubernetes.yaml')).map((document) => document.toJS())
  t.deepEqual(
    objects.map(({ kind }) => kind),
    Object.keys(MODELS),
  )
  for (const object of objects) t.notThrows(() => new MODELS[object.kind as 'Service'](object).validate())
})

test('compose.yaml and kubernetes.yaml have settings that the program reads, and the latter spreads the nodes', (t) => {
  const [, statefulSet] = parseAllDocuments(read('deploy/kubernetes.yaml')).map((document) => document.toJS())
  const { metadata, spec } = statefulSet.spec.template
  const settings = spec.containers[0].env.map(({ name }: { name: string }) => name)
  const nodes: { environment: object }[] = Object.values(parse(read('deploy/compose.yaml'), { merge: true }).services)
  for (const { environment } of nodes) settings.push(...Object.keys(environment))
  t.true(settings.length > 15)
  for (const name of new Set(settings)) t.true(OF_NODES.includes(name), name)
  t.like(spec.topologySpreadConstraints[0], {
    topologyKey: 'kubernetes.io/hostname',
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector: { matchLabels: metadata.labels },
  })
})

const OF_NODES = settingsOf('start-node.ts')
const READ_BY_TROUPE = {
  actors: ['NAME', 'CONSOLE_PORT', 'CONSOLE_TOKEN', 'CONSOLE_HOST', 'ALLOW_ACTIONS'],
  cluster: OF_NODES,
  entities: OF_NODES,
  'engines/postgres': OF_NODES.filter((name) => !['SEEDS', 'DATA_FOLDER', 'ROW_MEMORY_MIB', 'ZONE'].includes(name)),
  browser: settingsOf('server.ts'),
  chat: settingsOf('server.ts'),
  agent: settingsOf('server.ts'),
  next: settingsOf('server.ts'),
}

function sourceOf(name: string): string {
  const files = readdirSync(`${template}../${name}/src`)
  return files.map((file) => read(`../${name}/src/${file}`)).join('')
}

for (const [name, settings] of Object.entries(READ_BY_TROUPE))
  test(`the README of the template ${name} lists its settings`, (t) => {
    const listed = read(`../${name}/README.md`)
      .match(/^\| `[A-Z].*? \|/gm)!
      .join()
      .match(/[A-Z_]{2,}/g)!
    const own = sourceOf(name).match(/(?<=process\.env\.)[A-Z_]+/g) ?? []
    t.deepEqual(listed.sort(), [...new Set([...settings, ...own])].sort())
  })

test('the package server documents each setting that it reads', (t) => {
  const source = ['settings', 'server', 'start-node'].map((name) => read(`../../../server/src/${name}.ts`)).join('')
  const readers = /(?<=(?:\.read|\.isYes|required|\.port|\.nodeEndpoint)\(')[A-Z_]+/g
  t.deepEqual([...new Set(source.match(readers))].sort(), settingsOf('server.ts').sort())
})

const hasSystemd = spawnSync('systemd-analyze', ['--version']).status === 0

;(hasSystemd ? test : test.skip)('systemd finds no fault in seats.service [needs systemd-analyze]', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-service-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'seats.service')
  // systemd looks for the program.
  writeFileSync(file, read('deploy/seats.service').replace('/usr/bin/node', process.execPath))
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', file], { encoding: 'utf8' })
  t.deepEqual([status, stderr], [0, ''])
})
