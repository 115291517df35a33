// [slow] [real time]
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { PassThrough, Readable, Writable } from 'node:stream'
import { serveConsole } from '@troupe/console'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, keyspace, memoryEngine, readFolders, store } from '@troupe/data'
import { lmdbRows } from '@troupe/data/lmdb'
import { fileSystem } from '@troupe/files'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { memoryNetwork, memoryTransport } from 'troupe/transport-memory'
import { called, emptyFolder } from './testing/called.ts'

const ROWS = 2_000

/** A node whose keyspace has its own disk, without a call of `store`. */
async function served(t, { rows = 0, allowActions = true, hasLmdb = false } = {}) {
  t.timeout(120_000)
  const folder = emptyFolder(t)
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const tables = hasLmdb ? { rows: await lmdbRows({ path: join(folder, 'rows') }) } : {}
  const seats = keyspace(system, 'seats', { disk: nodeDisk(join(folder, 'data')), shards: 2, ...tables })
  await Promise.all(Array.from({ length: rows }, (_, i) => seats.put(`k${i}`, `\u009b${i}`.padEnd(200))))
  const { url } = await serveConsole(system, { token: 'secret', allowActions })
  const env = { TROUPE_CONSOLE: url, TROUPE_TOKEN: 'secret' }
  const troupe = (args, terminal = {}) => called(args, { env, folder, ...terminal })
  return { system, seats, folder, troupe }
}

/** Takes each chunk a little later. */
function slowPipe() {
  const chunks = []
  const write = (chunk, _, done) => setTimeout(() => done(void chunks.push(chunk)), 2)
  return { output: new Writable({ write }), bytes: () => Buffer.concat(chunks) }
}

async function exported(troupe, ...sources) {
  const { output, bytes } = slowPipe()
  const { status } = await troupe(['export', ...sources], { output })
  return status === 0 ? bytes().toString().split('\n').slice(0, -1).sort() : status
}

slowTest('a backup of rows in LMDB is restored from a file, and exports the same lines as both clusters', async (t) => {
  const old = await served(t, { rows: ROWS, hasLmdb: true })
  const file = join(old.folder, 'shop.backup')
  t.regex((await old.troupe(['backup', 'shop.backup'])).out, /^Backed up seats \(2000 rows\), as of 20/)
  t.is(statSync(file).mode & 0o077, process.platform === 'win32' ? 0o066 : 0)
  t.regex((await old.troupe(['restore', file, '--check'], { env: {} })).out, /^The backup is intact/)
  t.like(await old.troupe(['restore', file]), { status: 1, out: '' })
  const next = await served(t, { hasLmdb: true })
  t.like(JSON.parse((await next.troupe(['restore', file, '--json'])).out), { keyspaces: [{ rows: ROWS }] })
  const lines = await exported(old.troupe)
  t.is(lines.length, ROWS)
  t.regex(lines[0], /"value":"\\u009b0 /)
  t.deepEqual([await exported(old.troupe, file), await exported(next.troupe)], [lines, lines])
})

slowTest('a backup passes through pipes, and one that is cut or changed there restores nothing', async (t) => {
  const { output, bytes } = slowPipe()
  const old = await served(t, { rows: ROWS })
  t.like(await old.troupe(['backup'], { output }), { status: 0, out: '' })
  const { troupe, seats } = await served(t)
  const restore = (backup) => troupe(['restore'], { input: Readable.from([backup]) })
  t.regex((await restore(bytes().subarray(0, -1))).err, /incomplete/)
  t.regex((await restore(bytes().fill(7, 300_000, 300_001))).err, /corrupt from byte/)
  t.is(await seats.get('k0'), undefined)
  t.is((await restore(bytes())).status, 0)
  t.deepEqual(await seats.get('k0'), await old.seats.get('k0'))
})

slowTest('a backup that breaks off leaves the older file, and no other', async (t) => {
  const { troupe, folder } = await served(t, { rows: 10 })
  await troupe(['backup', 'shop.backup'])
  const whole = readFileSync(join(folder, 'shop.backup'))
  const ends = [(response) => response.destroy(), (response) => response.end()]
  const server = createServer((_, response) => response.write(whole.subarray(0, -1), () => ends.shift()(response)))
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  while (ends.length > 0) {
    const { status, err } = await troupe(['backup', 'shop.backup', '--url', `127.0.0.1:${server.address().port}`])
    t.is(status, 1)
    t.regex(err, /backup is incomplete/)
  }
  t.deepEqual(readdirSync(folder), ['data', 'shop.backup'])
  t.deepEqual(readFileSync(join(folder, 'shop.backup')), whole)
})

test('backup, export and restore need the token and allowActions', async (t) => {
  const { troupe, folder } = await served(t, { allowActions: false })
  writeFileSync(join(folder, 'large'), Buffer.alloc(20_000_000))
  for (const args of [['backup', 'shop.backup'], ['export'], ['restore', 'large'], ['undrain']]) {
    t.regex((await troupe(args)).err, /allowActions/)
    t.regex((await troupe([...args, '--token', 'wrong'])).err, /rejected the token/)
  }
  t.false(existsSync(join(folder, 'shop.backup')))
})

slowTest(
  'backup and export end with 1 while the folder has data that nobody serves, unless it is omitted',
  async (t) => {
    const { troupe, folder } = await served(t, { rows: 1 })
    for (const name of ['old', 'older']) writeFileSync(join(folder, 'data', `store-has.${name}`), '')
    for (const args of [['backup', 'shop.backup'], ['export']]) {
      const { status, err } = await troupe(args)
      t.deepEqual([status, /--omit old,older\)/.test(err)], [1, true])
    }
    t.false(existsSync(join(folder, 'shop.backup')))
    t.regex((await troupe(['backup', 'shop.backup', '--omit', 'old,older'])).out, /^Backed up seats \(1 row\)/)
    t.is((await exported(troupe, '--omit', 'old,older')).length, 1)
    t.is(await exported(troupe, 'shop.backup', '--omit', 'seats'), 2)
    t.regex((await troupe(['delete-type', 'old'])).err, /Pass --yes/)
    t.regex((await troupe(['delete-type', 'seats', '--yes'])).err, /is open on a/)
    for (const name of ['old', 'older']) t.is((await troupe(['delete-type', name, '--yes'])).status, 0)
    t.is((await troupe(['backup', 'shop.backup'])).status, 0)
  },
)

test('wrong files and a terminal as the pipe are wrong calls', async (t) => {
  const { troupe } = await served(t)
  for (const args of [['restore', 'none'], ['restore', '.'], ['export', 'none'], ['recover', 'none'], ['backup']])
    t.is((await troupe(args, { isTerminal: true })).status, 2, args.join(' '))
  t.regex((await troupe(['backup', 'none/shop.backup'])).err, /^Folder not found: none\./)
})

slowTest('recover refuses the folder of a running node, reports first, and restores only after a yes', async (t) => {
  const old = await served(t, { rows: ROWS })
  const folder = join(old.folder, 'data')
  const lines = await exported(old.troupe)
  const { troupe, seats } = await served(t)
  t.regex((await troupe(['recover', folder, '--yes'])).err, /is in use by .*; stop it first/)
  t.regex((await troupe(['export', folder])).err, /is in use by .*"troupe export --url/)
  await old.system.stop()
  t.deepEqual(await exported(troupe, folder), lines)
  const declined = await troupe(['recover', folder], { input: Readable.from([]) })
  t.is(declined.status, 1)
  t.regex(declined.out, /^KEYSPACE +SHARDS +LOST +MAY BE BEHIND\nseats +2 +- +-\nThese folders contain all writes/)
  t.is(await seats.get('k0'), undefined)
  t.is((await troupe(['recover', folder, '--to', 'saved'], { env: {} })).status, 0)
  t.regex(
    (await troupe(['recover', folder], { input: Readable.from(['yes\n']) })).out,
    /Restored seats \(2000 rows\)\.$/,
  )
  t.deepEqual([await exported(troupe), await exported(troupe, 'saved')], [lines, lines])
})

slowTest(
  'recover and export read the names of files, and leave out only a keyspace that they cannot read',
  async (t) => {
    const folder = emptyFolder(t)
    const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
    store(system, { disk: nodeDisk(folder) })
    const partition = { name: 'by-tenant', isOrdered: true, positionOf: (key) => key, starts: () => [''] }
    await keyspace(system, 'custom', { partition, shards: 1 }).put('a', 1)
    await (await fileSystem(system, { folder: join(folder, 'blocks') })).write('paid.txt', 'paid')
    await system.stop()
    const { output, bytes } = slowPipe()

    const recovered = await called(['recover', folder, '--to', join(emptyFolder(t), 'saved')])
    const { err } = await called(['export', folder], { output })

    t.regex(recovered.out, /all rows of "custom" are left out.*"blocks".*Saved files/s)
    t.regex(err, /all rows of "custom" are left out/)
    t.regex(bytes().toString(), /"keyspace":"files".*paid\.txt/)
    await t.throwsAsync(readFolders({ a: nodeDisk(folder) }), { message: /custom partition "by-tenant"/ })
  },
)

slowTest('drain --replicas and undrain act on all keyspaces', async (t) => {
  const { troupe, system } = await served(t, { rows: 1 })
  await keyspace(system, 'second', { inMemory: true }).put('k', 1)
  const draining = async () =>
    Object.values((await store(system).status()).keyspaces).map(({ nodes }) => nodes[0].isDraining)
  const { status, out, err } = await troupe(['drain', '--replicas'])
  t.is(status, 0)
  t.regex(out, /^a is drained, but keeps its replicas/)
  t.regex(err, /^Warning: keyspace seats has 1 replica of each row, but 0 other nodes/)
  t.deepEqual(await draining(), [true, true])
  t.is((await troupe(['undrain', 'a'])).status, 0)
  t.deepEqual(await draining(), [false, false])
  t.regex((await troupe(['undrain', 'z'])).err, /\(a\)/)
})

slowTest('compact removes a deleted row from the files', async (t) => {
  const { troupe, seats, folder } = await served(t)
  const data = join(folder, 'data')
  const isStored = () =>
    readdirSync(data, { withFileTypes: true }).some(
      (file) => file.isFile() && readFileSync(join(data, file.name)).includes('ada@example.org'),
    )
  await seats.put('12A', 'ada@example.org')
  await seats.delete('12A')
  t.true(isStored())

  const { status, out } = await troupe(['compact'])

  t.deepEqual([status, out.trim(), isStored()], [0, 'The files of a have no deleted data.', false])
})

slowTest('clear-loss needs --yes, and the name of a node', async (t) => {
  const { troupe, seats } = await served(t)
  await seats.put('12A', 'ada')

  t.regex((await troupe(['clear-loss', 'a'])).err, /then pass --yes/)
  t.regex((await troupe(['clear-loss', 'b', '--yes'])).err, /the name or id of a node/)
  t.regex((await troupe(['clear-loss', 'a', '--yes'])).out, /a has no files set aside/)
})

slowTest('remove refuses to leave too few nodes, and with --force ends when the node has no replica', async (t) => {
  t.timeout(120_000)
  const network = memoryNetwork()
  const systems = []
  for (const name of 'ab') {
    const seeds = systems.map(({ address }) => address)
    const membership = { minMembers: 2, foundAfterMs: 100 }
    const system = await createSystem({ name, transport: memoryTransport({ network }), seeds, membership, log: false })
    t.teardown(() => system.stop())
    systems.push(system)
  }
  const [seats] = systems.map((system) => keyspace(system, 'seats', { inMemory: true, shards: 1 }))
  await seats.put('k', 1)
  const { url } = await serveConsole(systems[0], { allowActions: true })
  const refused = await called(['remove', 'b', '--url', url])
  t.is(refused.status, 1)
  t.regex(refused.err, /or pass --force/)
  t.regex((await called(['remove', 'b', '--force', '--url', url])).out, /^b has no replicas/)
  t.is((await seats.status()).nodes.find(({ name }) => name === 'b').copies, 0)
})

test('a store with an engine is backed up and exported, and status and /readyz show an outage of its database', async (t) => {
  t.timeout(120_000)
  const folder = emptyFolder(t)
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const engine = memoryEngine(system.clock)
  const data = store(system, { engine })
  const cart = entity(protocol('cart'), (ctx, state = ctx.state({ n: 0 })) => ({ add: () => ++state.n }))
  await entities(system, cart).get('x').ask('add')
  const { url } = await serveConsole(system, { token: 'secret', allowActions: true })
  const troupe = (...args) => called(args, { env: { TROUPE_CONSOLE: url, TROUPE_TOKEN: 'secret' }, folder })

  const healthy = await troupe('status')
  t.regex(healthy.out, /keyspace cart: 16 shards in the engine in memory, 0 rebalancing, 0 unavailable/)
  t.deepEqual([healthy.status, (await fetch(`${url}/readyz`)).status], [0, 200])
  t.regex((await troupe('backup', 'shop.backup')).out, /^Backed up cart \(1 row\)/)
  t.regex((await troupe('restore', 'shop.backup')).err, /"cart" already has data; restore into a new schema/)
  const output = new PassThrough()
  await called(['export', '--url', url, '--token', 'secret'], { output })
  t.like(JSON.parse(output.read()), { entity: 'cart', key: 'x', state: { n: 1 } })

  t.regex((await troupe('drain', '--replicas')).out, /^a is drained, but keeps its shards until/)
  t.regex((await troupe('undrain')).out, /^a accepts shards again/)
  t.regex((await troupe('remove', 'a')).err, /no other node can run its entities/)
  t.regex((await troupe('remove', 'a', '--force')).err, /"force".*omitted when the store uses an engine/)

  engine.inject('outage')
  await t.throwsAsync(data.drain('a'), { code: 'ENGINE_FAILED' })
  const failing = await troupe('status')
  t.regex(failing.out + failing.err, /16 unavailable.*keyspace cart on a: the engine in memory has the injected fault/s)
  t.deepEqual([failing.status, (await fetch(`${url}/readyz`)).status], [1, 503])
})

slowTest('status names a lost lease, and an outage once for all keyspaces', async (t) => {
  t.timeout(120_000)
  const database = await createSystem({ name: 'database' })
  t.teardown(() => database.stop())
  const engine = memoryEngine(database.clock)
  const transport = memoryNetwork().transport()
  const system = await createSystem({ name: 'a', transport, membership: engine.membership, log: false })
  t.teardown(() => system.stop())
  store(system, { engine })
  for (const name of ['seats', 'prices']) await keyspace(system, name).put('k', 1)
  const { url } = await serveConsole(system)

  const end = engine.inject('outage')
  let out = ''
  while (!/a (is not ready|is unreachable|did not report)/.test(out) || !/injected fault/.test(out))
    out = (await called(['status', '--url', url])).out
  end()
  t.regex(out, /^a +no lease /m)
  t.regex(out, /^a is not ready: it cannot renew its lease in the database$/m)
  t.regex(out, /^keyspaces seats, prices on a: .*injected fault/m)
})

slowTest('restore --entity brings back one entity from a file, and explains a wrong call', async (t) => {
  const { system, troupe } = await served(t)
  const counter = entity(protocol('counter'), (ctx) => {
    const state = ctx.state({ n: 0 })
    return { add: (n) => (state.n += n) }
  })
  const ada = entities(system, counter, { inMemory: true, shards: 1 }).get('a/d&a é')
  await ada.ask('add', 1)
  await troupe(['backup', 'shop.backup'])
  await ada.ask('add', 10)
  const restore = (...args) => troupe(['restore', ...args])
  const name = ['--entity', 'counter/a/d&a é']
  t.regex(
    (await restore('shop.backup', ...name)).out,
    /^Restored counter.* \(rows: 0, alarms: 0, events: 0\), as of 20/,
  )
  t.is(await ada.ask('add', 0), 1)
  t.regex((await restore('shop.backup', '--entity', 'counter/bob')).err, /the backup does not have that entity/)
  t.regex((await restore(...name, '--before', '2027-01-31T09:00Z')).err, /no scheduled backups/)
  t.regex((await restore(...name, '--before', '2027-01-31T09:00')).err, /a time with its zone/)
  t.regex((await restore('--before', '2027-01-31T09:00Z')).err, /--entity TYPE\/KEY/)
})
