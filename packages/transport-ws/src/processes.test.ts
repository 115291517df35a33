// [slow] [real time]
import { execFile } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import {
  type ActorSystem,
  AddressInUseError,
  AskError,
  actor,
  type CreateSystemOptions,
  createSystem,
  type MembershipOptions,
  type Peer,
  protocol,
  type Ref,
  type SystemEvent,
  type Terminated,
} from '@troupe/core'
import { createSystem as createPage } from '@troupe/core/client'
import { patient } from '@troupe/core/testing/internal'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { WebSocket } from 'ws'
import { browserTransport } from './browser.ts'
import { webSocketTransport } from './index.ts'
import { ChildNode, killAll } from './testing/child-node.ts'
import { type Counter, counter, counterOf } from './testing/counter.ts'
import { killMembers, MemberProcess, sharedNowMs } from './testing/member-process.ts'

/**
 * Short times for short tests, also in the child processes. But a busy machine may stop a process, so silence counts
 * only after 4 s.
 */
const times = { disconnectGraceMs: 1_000, reconnectMinMs: 20 }

interface Here {
  readonly system: ActorSystem
  readonly events: SystemEvent[]
}

async function here(port?: number, options: Partial<CreateSystemOptions> = {}): Promise<Here> {
  const transport = webSocketTransport(port === undefined ? {} : { port })
  const system = await createSystem({ ...patient, name: 'here', transport, ...times, ...options })
  const events: SystemEvent[] = []
  system.events.subscribe((event) => events.push(event))
  return { system, events }
}

interface Watcher {
  begun: () => void
  gone: (notice: Terminated) => void
}

/** Watches an actor, and lists its notices. Resolves when the other side has registered the watch. */
async function watch(
  { system }: Here,
  target: Ref<Counter>,
): Promise<{ readonly reasons: string[]; readonly first: Promise<string> }> {
  const reasons: string[] = []
  const { promise: first, resolve } = deferred<string>()
  const watcher = actor(protocol<Watcher>('watcher'), (context) => {
    context.watch(target, 'gone')
    return {
      begun: () => {},
      gone: ({ reason }) => {
        reasons.push(reason)
        resolve(reason)
      },
    }
  })
  await system.spawn(watcher).ask('begun')
  await target.ask('add', 0)
  return { reasons, first }
}

const programs = await bundlePrograms(
  ['child.ts', 'member.ts', 'test-environment.ts'].map((name) =>
    fileURLToPath(new URL(`./testing/${name}`, import.meta.url)),
  ),
)
ChildNode.program = programs.path('child.ts')
test.after.always(async () => {
  await killMembers()
  programs.remove()
})
test.afterEach.always(killAll)

// Serial, because these tests measure time and start processes.

slowTest('two processes ask each other at the same time, and each answer is right', async (t) => {
  // Long limits: this test loses no link, and the machine may be busy.
  const calm = { heartbeatMs: 5_000, disconnectGraceMs: 30_000 }
  const a = await ChildNode.start({ name: 'a', port: 0, ...calm })
  const b = await ChildNode.start({ name: 'b', port: 0, seeds: [a.address], ...calm })
  const node = await here(undefined, calm)
  await node.system.connect(a.address)
  await node.system.connect(b.address)
  const ofA = await node.system.find(counterOf('a'))
  const ofB = await node.system.find(counterOf('b'))

  const sums = await Promise.all([
    ofA.ask('askOther', { other: 'b', times: 1_000 }),
    ofB.ask('askOther', { other: 'a', times: 1_000 }),
  ])

  t.deepEqual(sums, [500_500, 500_500])
  t.is(new Set([await ofA.ask('pid'), await ofB.ask('pid'), process.pid]).size, 3)
  await node.system.stop()
  t.deepEqual(await Promise.all([a.stop(), b.stop()]), [0, 0])
})

slowTest('an answer that waits in the socket while the asker is busy counts, also after its timeout', async (t) => {
  const child = await ChildNode.start({ name: 'a', port: 0, expose: [{ id: counterOf('a').id }] })
  const node = await here(undefined, { seeds: [child.address] })
  const transport = browserTransport({ webSocket: WebSocket })
  const page = await createPage({ ...patient, name: 'page', transport, seeds: [child.address] })
  for (const system of [node.system, page]) {
    const ref = await system.find(counterOf('a'))
    const asked = ref.ask('pid', undefined, { timeoutMs: 300 })
    // The ask leaves, and the answer comes while this thread is busy.
    await new Promise((resolve) => setImmediate(resolve))
    const untilMs = performance.now() + 900
    while (performance.now() < untilMs);
    t.is(await asked, child.process.pid!)
  }
  await Promise.all([page.stop(), node.system.stop()])
  await child.stop()
})

slowTest('nodes and pages connect under fake timers, and where bytes have classes of another realm', async (t) => {
  const { stdout } = await promisify(execFile)('node', [programs.path('test-environment.ts')], { timeout: 60_000 })

  t.is(stdout, 'node 1,2,3\npage 1,2,3\nbrowser 1,2,3\n')
})

slowTest('watchers get node-down once after the grace period of a process that gets SIGKILL', async (t) => {
  const child = await ChildNode.start({ name: 'a', port: 0, ...times })
  const node = await here()
  await node.system.connect(child.address)
  const { reasons, first } = await watch(node, await node.system.find(counterOf('a')))
  const startMs = performance.now()
  await child.kill()

  t.is(await first, 'node-down')
  const tookMs = performance.now() - startMs
  // Even on a busy machine this is shorter than the default grace period of 10 s.
  t.true(tookMs >= 950 && tookMs < 10_000, `${tookMs} ms`)
  await sleep(200)
  t.deepEqual(reasons, ['node-down'])
  await node.system.stop()
})

slowTest('a process that is stopped briefly is not disconnected, and disconnects no other', async (t) => {
  // Allows silence for 8 s.
  const calm = { ...times, heartbeatMs: 2_000 }
  const child = await ChildNode.start({ name: 'a', port: 0, ...calm })
  const node = await here(undefined, calm)
  await node.system.connect(child.address)
  const ref = await node.system.find(counterOf('a'))
  const { reasons } = await watch(node, ref)
  child.process.kill('SIGSTOP')
  await sleep(5_000)
  child.process.kill('SIGCONT')

  t.is(await ref.ask('add', 1), 1)
  await sleep(3_200)
  t.deepEqual(reasons, [])
  t.false(node.events.some(({ type }) => type === 'peer-lost'))
  t.false(child.events.includes('peer-lost'))
  await node.system.stop()
  await child.stop()
})

slowTest('a process that is stopped for longer loses its link, and reconnects within the grace period', async (t) => {
  const calm = { ...times, heartbeatMs: 700, disconnectGraceMs: 30_000 }
  const child = await ChildNode.start({ name: 'a', port: 0, ...calm })
  const node = await here(undefined, calm)
  await node.system.connect(child.address)
  const ref = await node.system.find(counterOf('a'))
  const { reasons } = await watch(node, ref)
  child.process.kill('SIGSTOP')
  while (!node.events.some(({ type }) => type === 'peer-lost')) await sleep(20)
  ref.tell('add', 5)
  child.process.kill('SIGCONT')
  while (node.system.peers.length === 0) await sleep(20)

  t.is(await ref.ask('add', 1), 6)
  t.deepEqual(reasons, [])
  t.false(child.events.includes('peer-down'))
  await node.system.stop()
  await child.stop()
})

slowTest('watchers get node-restarted at once when a process restarts on the same port', async (t) => {
  const calm = { ...times, disconnectGraceMs: 30_000 }
  const port = await freePort()
  const child = await ChildNode.start({ name: 'a', port, ...calm })
  const node = await here(undefined, { ...calm, seeds: [child.address] })
  const { first } = await watch(node, await node.system.find(counterOf('a')))
  await child.kill()
  const second = await ChildNode.start({ name: 'a', port, ...calm })

  t.is(await first, 'node-restarted')
  const next = await untilFound(node.system, second.process.pid!)
  t.is(await next.ask('add', 1), 1)
  await node.system.stop()
  await second.stop()
})

test.serial('watchers get the notice at once when a process stops in order', async (t) => {
  const child = await ChildNode.start({ name: 'a', port: 0, disconnectGraceMs: 60_000 })
  const node = await here(undefined, { disconnectGraceMs: 60_000 })
  await node.system.connect(child.address)
  const { first } = await watch(node, await node.system.find(counterOf('a')))
  const startMs = performance.now()

  t.is(await child.stop(), 0)
  t.is(await first, 'stopped')
  t.true(performance.now() - startMs < 30_000)
  t.like(node.events.find(({ type }) => type === 'peer-down') as object, { reason: 'left' })
  await node.system.stop()
})

slowTest('a port in use gives AddressInUseError with the address, within a process and between two', async (t) => {
  const { system } = await here(0)
  const port = Number(new URL(system.address).port)

  const error = await t.throwsAsync(here(port), { instanceOf: AddressInUseError })
  t.regex(error.message, new RegExp(`127\\.0\\.0\\.1:${port} is in use`))
  await t.throwsAsync(ChildNode.start({ name: 'b', port }), {
    message: new RegExp(`127\\.0\\.0\\.1:${port} is in use`),
  })
  await system.stop()
})

slowTest('sockets that send random bytes are closed, and the process keeps serving its peers', async (t) => {
  const child = await ChildNode.start({ name: 'a', port: 0, ...times })
  const node = await here()
  await node.system.connect(child.address)
  const ref = await node.system.find(counterOf('a'))

  for (let i = 0; i < 50; i++) {
    const socket = new WebSocket(child.address)
    await once(socket, 'open')
    socket.send(i % 5 === 0 ? 'text' : randomBytes(1 + i * 37))
    const [code] = (await once(socket, 'close')) as [number]
    t.is(code, 1002)
  }

  t.is(await ref.ask('add', 7), 7)
  t.is(child.events.filter((type) => type === 'link-broken').length, 40)
  t.false(node.events.some(({ type }) => type === 'peer-lost'))
  await node.system.stop()
  t.is(await child.stop(), 0)
})

slowTest('two systems that dial each other over sockets at the same time keep one link', async (t) => {
  for (let round = 0; round < 10; round++) {
    const a = await here(0)
    const b = await here(0)
    const peers = await Promise.all([a.system.connect(b.system.address), b.system.connect(a.system.address)])
    a.system.register(counterOf('x'), a.system.spawn(counter('x')))
    const ref = await b.system.find(counterOf('x'))

    t.is(await ref.ask('add', 1), 1)
    await sleep(30)
    t.deepEqual(
      peers.map(({ uid }: Peer) => uid),
      [b.system.uid, a.system.uid],
    )
    t.is([...a.events, ...b.events].filter(({ type }) => type === 'peer-up').length, 2)
    t.is([...a.events, ...b.events].filter(({ type }) => type === 'peer-lost').length, 0)
    await Promise.all([a.system.stop(), b.system.stop()])
  }
})

slowTest('megabytes in both directions arrive equal and in order', async (t) => {
  interface Sink {
    take: (bytes: Uint8Array) => number
  }
  const Sink = protocol<Sink>('sink')
  const sink = actor(Sink, () => {
    let next = 0
    return { take: (bytes) => (bytes[0] === next++ % 256 && bytes.length === 65_536 ? next : -1) }
  })
  const a = await here(0)
  const b = await here(0)
  await b.system.connect(a.system.address)
  const Ca = protocol<Sink>('sink-a')
  const Cb = protocol<Sink>('sink-b')
  a.system.register(Ca, a.system.spawn(sink))
  b.system.register(Cb, b.system.spawn(sink))
  const refs = [await b.system.find(Ca), await a.system.find(Cb)]

  const answers = await Promise.all(
    Array.from({ length: 100 }, (_, i) =>
      refs.map((ref) => ref.ask('take', new Uint8Array(65_536).fill(i % 256))),
    ).flat(),
  )

  t.deepEqual(answers, Array.from({ length: 100 }, (_, i) => [i + 1, i + 1]).flat())
  await Promise.all([a.system.stop(), b.system.stop()])
})

test.serial('small frames that wait in a socket are not overwritten by later ones', async (t) => {
  interface Echo {
    echo: (bytes: Uint8Array) => Uint8Array
  }
  const Echo = protocol<Echo>('echo')
  // One byte is above the maximum, so nearly every frame waits.
  const narrow = (port?: number): Partial<CreateSystemOptions> => ({
    transport: webSocketTransport({ ...(port === undefined ? {} : { port }), highWaterBytes: 1 }),
  })
  const a = await here(0, narrow(0))
  const b = await here(undefined, narrow())
  await b.system.connect(a.system.address)
  a.system.register(Echo, a.system.spawn(actor(Echo, () => ({ echo: (bytes) => bytes }))))
  const ref = await b.system.find(Echo)
  const sent = Array.from({ length: 1_000 }, (_, i) => new Uint8Array((i * 37) % 1_500).fill(i))

  const answers = await Promise.all(sent.map((bytes) => ref.ask('echo', bytes)))

  t.deepEqual(answers.map(hashOf), sent.map(hashOf))
  t.deepEqual(
    [...a.events, ...b.events].filter(({ type }) => type === 'peer-lost'),
    [],
  )
  await Promise.all([a.system.stop(), b.system.stop()])
})

test.serial('a proxy that damages frames loses the connection, and nothing damaged is delivered', async (t) => {
  const node = await here(0)
  node.system.register(counterOf('a'), node.system.spawn(counter('a')))
  let isDamaging = false
  let damaged = 0
  const proxy = createServer((socket) => {
    const wire = connect(Number(new URL(node.system.address).port), '127.0.0.1')
    for (const end of [socket, wire]) end.on('error', () => end.destroy())
    socket.on('data', (bytes) => {
      // The last byte belongs to a number.
      if (isDamaging) bytes[bytes.length - 1]! ^= 1 << (damaged++ % 4)
      wire.write(bytes)
    })
    socket.on('close', () => wire.destroy())
    wire.pipe(socket)
  })
  proxy.listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  const client = await here()
  await client.system.connect(`ws://127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  const ref = await client.system.find(counterOf('a'))
  t.is(await ref.ask('add', 3), 3)

  isDamaging = true
  const { outcome } = (await t.throwsAsync(ref.ask('add', 3), { instanceOf: AskError }))!
  isDamaging = false

  t.is(outcome, 'unknown')
  t.true(damaged > 0)
  while (client.system.peers.length === 0) await sleep(5)
  t.is(await ref.ask('add', 3), 6)
  t.regex(node.events.find((event) => event.type === 'link-broken')?.message ?? '', /checksum/)
  await Promise.all([client.system.stop(), node.system.stop()])
  proxy.close()
})

function hashOf(bytes: Uint8Array): string {
  return createHash('sha1').update(bytes).digest('hex')
}

async function untilFound(system: ActorSystem, pid: number): Promise<Ref<Counter>> {
  for (;;) {
    const ref = await system.find(counterOf('a'))
    if ((await ref.ask('pid').catch(() => 0)) === pid) return ref
    await sleep(20)
  }
}

function deferred<T>(): { readonly promise: Promise<T>; resolve(value: T): void } {
  let resolve!: (value: T) => void
  const promise = new Promise<T>((fulfil) => {
    resolve = fulfil
  })
  return { promise, resolve }
}

/** Short times for short tests, but a busy machine may stop a process for 3 s without its death. */
const membership: MembershipOptions = {
  probePeriodMs: 500,
  suspicionPeriods: 6,
  stableAfterMs: 600,
  removeAfterMs: 200,
  aloneAfterMs: 30_000,
  minMembers: 3,
}

function start(name: string, seeds: readonly string[]): Promise<MemberProcess> {
  return MemberProcess.start(programs.path('member.ts'), { reconnectMinMs: 20, name, port: 0, seeds, membership })
}

/** Waits until each of them reports an event. @returns the time that each needed, in ms */
function untilAllReport(
  members: readonly MemberProcess[],
  event: string,
  about: string,
  sinceMs: number,
): Promise<number[]> {
  return Promise.all(members.map((member) => member.sees(event, about, sinceMs)))
}

let a: MemberProcess
let b: MemberProcess
let c: MemberProcess
let d: MemberProcess

/** Starts four members. All their tests use them, because a process costs a quarter of a second of CPU. */
async function startMembers(): Promise<void> {
  a = await start('a', [])
  ;[b, c, d] = await Promise.all([start('b', [a.address]), start('c', [a.address]), start('d', [a.address])])
  for (const { name } of [a, b, c, d]) await untilAllReport([a, b, c, d], 'member-up', name, 0)
}

test.serial('a member that gets SIGTERM is leaving, down and removed, and never unreachable', async (t) => {
  await startMembers()
  const sinceMs = sharedNowMs()
  d.process.kill('SIGTERM')

  t.is(await d.exited, 0)
  await untilAllReport([a, b, c], 'member-removed', 'd', sinceMs)
  const seen = [a, b, c].map(({ sightings }) =>
    sightings.filter(({ about, event }) => about === 'd' && event.startsWith('member-')).map(({ event }) => event),
  )
  // A member may learn of the end from another one before it learns that `d` is leaving.
  t.true(seen.some((events) => events.includes('member-leaving')))
  for (const events of seen) {
    t.deepEqual(events.slice(-2), ['member-down', 'member-removed'])
    t.false(events.includes('member-unreachable'))
  }
})

test.serial('a member with a blocked event loop stays a member, and suspects no other (law 15)', async (t) => {
  const sinceMs = sharedNowMs()
  c.tell({ blockMs: 1_500 })
  await c.until('the end of it', () => c.blockedUntilMs > sinceMs)
  await sleep(600)

  for (const member of [a, b]) t.is(member.sawAfterMs('member-down', 'c', sinceMs), null, member.name)
  for (const { name } of [a, b]) t.is(c.sawAfterMs('member-suspected', name, sinceMs), null)
})

slowTest('a member that is paused for longer is down, and rejoins when it continues', async (t) => {
  const pausedMs = sharedNowMs()
  c.process.kill('SIGSTOP')
  await untilAllReport([a, b], 'member-down', 'c', pausedMs)
  const continuedMs = sharedNowMs()
  c.process.kill('SIGCONT')

  await untilAllReport([a, b, c], 'member-up', 'c', continuedMs)
  t.true(c.isRunning)
  for (const { name } of [a, b])
    for (const member of [a, b, c]) t.is(member.sawAfterMs('member-down', name, pausedMs), null)
})

slowTest('a member that gets SIGKILL loses its connections at once, and is then down for all', async (t) => {
  const sinceMs = sharedNowMs()
  await c.kill()
  const lostMs = await untilAllReport([a, b], 'peer-lost', 'c', sinceMs)
  const downMs = await untilAllReport([a, b], 'member-down', 'c', sinceMs)

  // At once, and not due to silence, which takes several periods.
  t.true(Math.max(...lostMs) < Math.min(...downMs), `${lostMs} and ${downMs} ms`)
})
