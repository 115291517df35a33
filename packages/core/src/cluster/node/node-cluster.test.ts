// [slow] [own thread] Its tests of DNS wait for a real name server.
import { Resolver } from 'node:dns/promises'
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { leaseContract } from '../../testing/lease-contract.ts'
import { type NameServer, nameServer } from '../../testing/name-server.ts'
import { fileLease } from './file-lease.ts'
import { dnsSeeds, envSeeds, fileSeeds, srvSeeds } from './seeds.ts'

const HOST = 'nodes.example.test'
const SERVICE = '_troupe._tcp.nodes.example.test'

/** A name server on loopback, and a resolver that asks only that one. */
async function served(t: ExecutionContext): Promise<{ server: NameServer; resolver: Resolver }> {
  const server = await nameServer()
  t.teardown(() => server.close())
  const resolver = new Resolver({ timeout: 2_000, tries: 3 })
  resolver.setServers([server.address])
  return { server, resolver }
}

function never(): AbortSignal {
  return new AbortController().signal
}

test('dnsSeeds finds a node at each IPv4 and IPv6 address, and a later lookup finds changed records [real time]', async (t) => {
  const { server, resolver } = await served(t)
  const seeds = dnsSeeds({ host: HOST, port: 7_000, resolver })
  server.records.set(HOST, [
    { type: 'A', name: HOST, data: '10.0.0.1', ttl: 0 },
    { type: 'A', name: HOST, data: '10.0.0.2', ttl: 0 },
    { type: 'AAAA', name: HOST, data: 'fd00::3', ttl: 0 },
  ])

  t.deepEqual([...(await seeds.lookup(never()))].sort(), [
    'ws://10.0.0.1:7000',
    'ws://10.0.0.2:7000',
    'ws://[fd00::3]:7000',
  ])
  server.records.set(HOST, [{ type: 'A', name: HOST, data: '10.0.0.4', ttl: 0 }])
  t.deepEqual(await seeds.lookup(never()), ['ws://10.0.0.4:7000'])
  t.is(seeds.name, `dns ${HOST}`)
})

for (const trouble of ['fails', 'silent'] as const) {
  test(`dnsSeeds finds the addresses of one family if the question for the other ${trouble === 'fails' ? trouble : 'gets no answer'} [real time]`, async (t) => {
    const { server, resolver } = await served(t)
    const seeds = dnsSeeds({ host: HOST, port: 7_000, resolver })
    server.records.set(HOST, [
      { type: 'A', name: HOST, data: '10.0.0.1', ttl: 0 },
      { type: 'AAAA', name: HOST, data: 'fd00::3', ttl: 0 },
    ])
    server[trouble] = 'AAAA'
    const abort = new AbortController()
    t.deepEqual(await seeds.lookup(abort.signal), ['ws://10.0.0.1:7000'])
    abort.abort()
    server[trouble] = 'A'

    t.deepEqual(await seeds.lookup(never()), ['ws://[fd00::3]:7000'])
  })
}

test('dnsSeeds rejects if one question fails and the other finds no address [real time]', async (t) => {
  const { server, resolver } = await served(t)
  server.records.set(HOST, [{ type: 'A', name: HOST, data: '10.0.0.1', ttl: 0 }])
  server.fails = 'A'

  await t.throwsAsync(dnsSeeds({ host: HOST, port: 7_000, resolver }).lookup(never()), { code: 'ESERVFAIL' })
})

test('dnsSeeds asks for one family only if told so [real time]', async (t) => {
  const { server, resolver } = await served(t)
  server.records.set(HOST, [
    { type: 'A', name: HOST, data: '10.0.0.1', ttl: 0 },
    { type: 'AAAA', name: HOST, data: 'fd00::3', ttl: 0 },
  ])
  const lookup = (family: 4 | 6) => dnsSeeds({ host: HOST, port: 7_000, family, resolver }).lookup(never())

  t.deepEqual(await lookup(4), ['ws://10.0.0.1:7000'])
  t.deepEqual(await lookup(6), ['ws://[fd00::3]:7000'])
  t.is(server.questions, 2)
})

test('srvSeeds takes host and port from the records of a service [real time]', async (t) => {
  const { server, resolver } = await served(t)
  const seeds = srvSeeds({ service: SERVICE, scheme: 'wss', path: '/troupe', resolver })
  server.records.set(SERVICE, [
    { type: 'SRV', name: SERVICE, data: { target: 'a.example.test', port: 7_001 }, ttl: 0 },
    { type: 'SRV', name: SERVICE, data: { target: 'b.example.test', port: 7_002 }, ttl: 0 },
  ])

  t.deepEqual([...(await seeds.lookup(never()))].sort(), [
    'wss://a.example.test:7001/troupe',
    'wss://b.example.test:7002/troupe',
  ])
})

test('dnsSeeds and srvSeeds find no nodes if the name does not exist or has no such record [real time]', async (t) => {
  const { server, resolver } = await served(t)
  const nodes = dnsSeeds({ host: HOST, port: 7_000, resolver })
  const service = srvSeeds({ service: SERVICE, resolver })

  t.deepEqual(await nodes.lookup(never()), [])
  t.deepEqual(await service.lookup(never()), [])
  server.records.set(HOST, [])
  server.records.set(SERVICE, [])
  t.deepEqual(await nodes.lookup(never()), [])
  t.deepEqual(await service.lookup(never()), [])
  t.is(server.questions, 6)
})

test('srvSeeds finds no nodes if the record says that the service is not available (RFC 2782) [real time]', async (t) => {
  const { server, resolver } = await served(t)
  server.records.set(SERVICE, [{ type: 'SRV', name: SERVICE, data: { target: '.', port: 0 }, ttl: 0 }])

  t.deepEqual(await srvSeeds({ service: SERVICE, resolver }).lookup(never()), [])
})

test('a lookup rejects if the name server fails [real time]', async (t) => {
  const { server, resolver } = await served(t)
  server.fails = true

  await t.throwsAsync(dnsSeeds({ host: HOST, port: 7_000, resolver }).lookup(never()), { code: 'ESERVFAIL' })
  await t.throwsAsync(srvSeeds({ service: SERVICE, resolver }).lookup(never()), { code: 'ESERVFAIL' })
})

test('a lookup at a silent name server rejects when its signal aborts [real time]', async (t) => {
  const { server } = await served(t)
  const resolver = new Resolver({ timeout: 60_000, tries: 1 })
  resolver.setServers([server.address])
  server.silent = true
  const abort = new AbortController()
  const look = dnsSeeds({ host: HOST, port: 7_000, resolver }).lookup(abort.signal)
  abort.abort()

  await t.throwsAsync(look, { code: 'ECANCELLED' })
})

test('dnsSeeds and srvSeeds reject missing and unknown options', (t) => {
  t.throws(() => dnsSeeds({ host: HOST } as never), { code: 'INVALID_OPTION', message: /port/ })
  t.throws(() => dnsSeeds({ host: HOST, port: 7_000, shceme: 'ws' } as never), { message: /did you mean "?scheme/ })
  t.throws(() => dnsSeeds({ host: HOST, port: 7_000, family: 5 as never }), { message: /family/ })
  t.throws(() => srvSeeds({} as never), { code: 'INVALID_OPTION', message: /service/ })
})

const { signal } = new AbortController()

test('fileSeeds reads the file at each lookup, and finds no nodes if it does not exist', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-seeds-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'seeds')
  const seeds = fileSeeds(path)

  t.deepEqual(await seeds.lookup(signal), [])
  writeFileSync(`${path}.new`, '# ours\nws://a:7000, ws://b:7000 # two of them\n\n  ws://c:7000\n')
  renameSync(`${path}.new`, path)
  t.deepEqual(await seeds.lookup(signal), ['ws://a:7000', 'ws://b:7000', 'ws://c:7000'])
  writeFileSync(path, '')
  t.deepEqual(await seeds.lookup(signal), [])
})

test('fileSeeds reads UTF-8 with any line ends, quotes and byte-order mark, and names the cause for another file', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-seeds-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'seeds')
  const lines = ['# für uns, 一', '', ' ws://a:7000 # ours', '"ws://b:7000",\tws://c:7000', '']
  for (const mark of ['', '\uFEFF'])
    for (const end of ['\n', '\r\n', '\r']) {
      writeFileSync(path, mark + lines.join(end))
      const found = await fileSeeds(path).lookup(signal)
      t.deepEqual(found, ['ws://a:7000', 'ws://b:7000', 'ws://c:7000'], JSON.stringify(mark + end))
    }
  for (const [content, message] of [
    [Buffer.from('\uFEFFws://a:7000', 'utf16le'), /seeds is not UTF-8.*save it as UTF-8/],
    [Buffer.from('ws://a:7000', 'utf16le'), /seeds has a NUL character/],
    ['ws://a:7000\n\0', /seeds has a NUL character/],
  ]) {
    writeFileSync(path, content)
    await t.throwsAsync(fileSeeds(path).lookup(signal), { message })
  }
})

test('fileSeeds rejects if the file cannot be read', async (t) => {
  await t.throwsAsync(fileSeeds(tmpdir()).lookup(signal), { code: 'EISDIR' })
  t.throws(() => fileSeeds(''), { code: 'INVALID_OPTION' })
})

test('envSeeds finds the addresses in a variable, and no nodes if it is unset', async (t) => {
  t.teardown(() => delete process.env.TROUPE_TEST_SEEDS)
  const seeds = envSeeds({ variable: 'TROUPE_TEST_SEEDS' })

  t.deepEqual(await seeds.lookup(signal), [])
  process.env.TROUPE_TEST_SEEDS = 'ws://a:7000,ws://b:7000 ws://c:7000'
  t.deepEqual(await seeds.lookup(signal), ['ws://a:7000', 'ws://b:7000', 'ws://c:7000'])
  t.is(envSeeds().name, 'environment variable TROUPE_SEEDS')
})

leaseContract(test, 'file', () => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-lease-'))
  let nowMs = 0
  // Clocks of different nodes do not agree.
  const clock = (aheadMs: number) => ({ now: () => nowMs + aheadMs, wall: () => 0 })
  return {
    here: fileLease({ folder, clock: clock(0) }),
    there: fileLease({ folder, clock: clock(1_000_000) }),
    pass: (ms) => {
      nowMs += ms
    },
    close: () => rmSync(folder, { recursive: true }),
  }
})

test('a lease of a newer format is never taken: its owner may be alive', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-lease-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'lease.4'), JSON.stringify({ format: 2, holder: 'a' }))
  let nowMs = 0
  const lease = fileLease({ folder, clock: { now: () => nowMs, wall: () => 0 } })
  for (; nowMs < 10_000; nowMs += 1_000) await t.throwsAsync(lease.acquire('b', 1_000), { code: 'NEWER_FORMAT' })
  t.deepEqual(readdirSync(folder), ['lease.4'])
})

test('two leases in one folder are independent, and leave no other files', async (t) => {
  const parent = mkdtempSync(join(tmpdir(), 'troupe-lease-'))
  t.teardown(() => rmSync(parent, { recursive: true }))
  const folder = join(parent, 'new')
  const one = fileLease({ folder, name: 'one' })
  const two = fileLease({ folder, name: 'two' })

  t.true(await one.acquire('a', 1_000))
  t.true(await two.acquire('b', 1_000))
  for (let i = 0; i < 5; i++) {
    await one.release('a')
    t.true(await one.acquire('a', 1_000))
  }
  t.deepEqual(readdirSync(folder).sort(), ['one.6', 'two.1'])
  t.throws(() => fileLease({ folder, name: '../x' }), { code: 'INVALID_OPTION' })
})

const withProc = existsSync('/proc') ? test : test.skip
withProc('fileLease rejects if the folder cannot be created', async (t) => {
  await t.throwsAsync(fileLease({ folder: '/proc/troupe' }).acquire('a', 1_000), { message: /mkdir '\/proc\/troupe'/ })
})

for (const text of ['', '{', 'null', '7', '{"owner":1}', '{"owner":"a","ttlMs":null,"count":1}', '\0\0\0\0']) {
  test(`a file of ${JSON.stringify(text)} is a lease that expires after the ttl of the next claim`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-lease-'))
    t.teardown(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, 'lease.4'), text)
    let nowMs = 0
    const lease = fileLease({ folder, clock: { now: () => nowMs, wall: () => 0 } })

    t.false(await lease.acquire('b', 1_000))
    t.false(await lease.renew('b', 1_000))
    nowMs = 999
    t.false(await lease.acquire('b', 1_000))
    nowMs = 1_000
    t.true(await lease.acquire('b', 1_000))
    t.deepEqual(readdirSync(folder), ['lease.5'])
  })
}

test('fileLease ignores and keeps files of other names', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-lease-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const others = ['lease.0', 'lease.007', 'lease.99999999999999999999', 'lease.x', 'lease.-1', 'lease.1e3', 'lease.']
  for (const file of others) writeFileSync(join(folder, file), '')
  const lease = fileLease({ folder })

  t.true(await lease.acquire('../a/b', 1_000))
  t.true(await lease.renew('../a/b', 1_000))
  t.deepEqual(readdirSync(folder).sort(), [...others, 'lease.1'].sort())
})
