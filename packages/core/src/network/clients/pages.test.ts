import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import type * as core from '@troupe/core'
import {
  type Actor,
  AskError,
  actor,
  createSystem,
  InvalidOptionError,
  oneForOne,
  protocol,
  type Ref,
  type Terminated,
  TroupeError,
} from '@troupe/core'
import { createSystem as createClient, proofs } from '@troupe/core/client'
import { anyText } from '@troupe/test-tools/any-character'
import { anyValue } from '@troupe/test-tools/any-value'
import { cachedBuild } from '@troupe/test-tools/cached-build'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { SystemStoppedError } from '../../host/errors.ts'
import { behaviourContract, behaviourProtocols as expose, patient } from '../../testing/behaviour-contract.ts'
import {
  eventsOf,
  filled,
  MIB,
  narrowNetwork,
  Recorder,
  recorder,
  type Store,
  store,
  World,
  watcher,
} from '../../testing/network/world.ts'
import { RefusedError } from '../transport/link-errors.ts'

behaviourContract(
  test,
  'page and server, memory [real time]',
  async () => {
    const network = memoryNetwork()
    const there = await createSystem({ ...patient, name: 'there', transport: network.transport(), expose })
    const here = await createClient({ ...patient, name: 'here', transport: network.transport() })
    await here.connect(there.address)
    return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
  },
  { isClient: true },
)

/** Exchanges the refs of a page and its server. */
interface Desk {
  swap: (mine: { readonly [name: string]: Ref<Store> }) => { readonly [name: string]: Ref<Store> }
}
const Desk = protocol<Desk>('desk')

/** A server and a page over narrow links, with refs to two stores on each side. */
async function pair() {
  const world = new World()
  const network = narrowNetwork()
  const options = { expose: [Desk], clientMessageBytes: 4 * MIB, transport: network.transport('server') }
  const server = await world.node('server', options)
  const page = await world.page('page', { transport: network.transport('page') })
  const there = { one: store(server), other: store(server) }
  const here = { one: store(page), other: store(page) }
  let ofPage: Record<string, Ref<Store>> = {}
  const desk = actor(Desk, () => ({
    swap: (mine) => {
      ofPage = mine
      return { one: there.one.ref, other: there.other.ref }
    },
  }))
  server.system.register(Desk, server.system.spawn(desk))
  await world.connect(page, server)
  const found = await world.during(page.system.find(Desk))
  const ofServer = await world.during(found.ask('swap', { one: here.one.ref, other: here.other.ref }))
  return {
    world,
    network,
    toServer: [ofServer.one!, ofServer.other!, there.one.noted, there.other.noted] as const,
    toPage: [ofPage.one!, ofPage.other!, here.one.noted, here.other.noted] as const,
  }
}

slowTest(
  'large messages arrive complete in both directions, in order for each actor, with others between them',
  async (t) => {
    const { world, toServer, toPage } = await pair()
    for (const [one, other, ofOne, ofOther] of [toServer, toPage]) {
      one.tell('put', filled(3 * MIB))
      one.tell('note', 1)
      other.tell('note', 2)
      await world.until('the small one', () => ofOther.length > 0)

      t.deepEqual(ofOne, [])
      await world.until('the rest', () => ofOne.length === 2)
      t.deepEqual(ofOne, [3 * MIB, 1])
      t.is(Buffer.compare(await world.during(one.ask('get', 2 * MIB)), filled(2 * MIB)), 0)
      // Above the limit for clients and for pages.
      t.throws(() => one.tell('put', filled(17 * MIB)), { code: 'FRAME_TOO_LARGE' })
    }
    await world.stop()
  },
)

slowTest('5,000 offered messages arrive once and in order, in both directions [release]', async (t) => {
  const { world, toServer, toPage } = await pair()
  const numbers = Array.from({ length: 5_000 }, (_, i) => i)
  for (const [one, , noted] of [toServer, toPage]) {
    const sent = (async () => {
      for (const n of numbers) await one.offer('note', n)
    })()
    await world.during(sent)
    await world.until('all of them', () => noted.length >= numbers.length)

    t.deepEqual(noted, numbers)
  }
  await world.stop()
})

slowTest('a slow actor of a server delays only its own messages beyond 4,096', async (t) => {
  const world = new World()
  const server = await world.node('server', { expose: [Recorder] })
  const page = await world.page('page')
  const slow = recorder(server)
  const quick = recorder(server)
  for (const { ref } of [slow, quick]) server.system.register(Recorder, ref)
  await world.connect(page, server)
  await world.until('both', () => page.system.findAll(Recorder).length === 2)
  const [toSlow, toQuick] = page.system.findAll(Recorder) as [Ref<Recorder>, Ref<Recorder>]
  server.system.suspend(slow.ref)

  for (let n = 0; n < 5_000; n++) toSlow.tell('note', n)
  toQuick.tell('note', 1)
  await world.time.advance(10)

  t.deepEqual(quick.noted, [1])
  t.is(server.system.stats().remote?.received, 4_097)
  server.system.resume(slow.ref)
  await world.until('all of them', () => slow.noted.length === 5_000)
  t.true(slow.noted.every((n, i) => n === i))
  await world.stop()
})

slowTest(
  'a page over 20 lost links repeats no message, keeps the order, and gets one notice for each watch (laws 1, 10)',
  async (t) => {
    const world = new World()
    const server = await world.node('server', { expose: [Recorder] })
    const page = await world.page('page')
    const { ref, noted } = recorder(server)
    server.system.register(Recorder, ref)
    await world.connect(page, server)
    const atPage = await world.during(page.system.find(Recorder))
    const own = recorder(page)
    const ends: string[] = []
    const watching = actor(
      protocol<{ gone: (notice: Terminated) => void; look: (at: Ref<Recorder>) => void }>('w'),
      (ctx) => ({
        look: (at) => ctx.watch(at, 'gone'),
        gone: ({ reason }) => void ends.push(reason),
      }),
    )
    const other = recorder(server)
    server.system.register(Recorder, other.ref)
    await world.until('both', () => page.system.findAll(Recorder).length === 2)
    page.system.spawn(watching).tell('look', page.system.findAll(Recorder)[1]!)
    let next = 0
    for (let round = 0; round < 20; round++) {
      for (let i = 0; i < 10; i++) {
        atPage.tell('note', ++next)
        atPage.tell('tellTo', { to: own.ref, number: next })
      }
      if (round === 10) void server.system.stop(other.ref)
      await world.time.advance(round % 3)
      world.network.cut('memory://server', 'memory://page')
      await world.time.advance(50)
      world.network.restore('memory://server', 'memory://page')
      await world.until('a link', () => page.system.peers.length === 1)
    }
    await world.time.advance(100)

    for (const list of [noted, own.noted]) {
      t.true(list.length > 50, String(list.length))
      t.true(
        list.every((n, i) => i === 0 || n > list[i - 1]!),
        String(list),
      )
    }
    t.deepEqual(ends, ['stopped'])
    t.is(eventsOf(server, 'peer-down').length, 0)
    t.is(eventsOf(server, 'link-broken').length, 0)
    await world.stop()
  },
)

test('a page proves the secret of clients, and is rejected with another one, with none, and by a server without one', async (t) => {
  const secret = 'correct horse battery staple'
  const clientSecret = 'what may stand in a page'
  const world = new World()
  const server = await world.node('server', { secret, clientSecret, expose: [Recorder] })
  const open = await world.node('open')
  server.system.register(Recorder, recorder(server).ref)
  const page = await world.page('page', { secret: proofs(clientSecret) })
  await world.connect(page, server)

  t.is(await world.during((await world.during(page.system.find(Recorder))).ask('echo', 1)), 1)
  const refused = { instanceOf: RefusedError, message: /\(secret\)/ }
  await t.throwsAsync(world.connect(await world.page('stranger'), server), refused)
  await t.throwsAsync(
    world.connect(await world.page('guest', { secret: proofs('not what stands in a page') }), server),
    refused,
  )
  await t.throwsAsync(world.connect(page, open), refused)
  t.throws(() => proofs('too short'), { code: 'INVALID_OPTION', message: /16 bytes/ })
  await world.stop()
})

test('a restarted server is another node: watches end, and its new actors are found', async (t) => {
  const world = new World()
  const first = await world.node('server', { expose: [Recorder] })
  first.system.register(Recorder, recorder(first).ref)
  const page = await world.page('page', { seeds: ['memory://server'] })
  const before = await world.during(page.system.find(Recorder))
  const { reasons } = watcher(page, before)
  await world.time.advance(5)
  world.kill(first)
  const second = await world.node('server', { expose: [Recorder] })
  const { ref, noted } = recorder(second)
  second.system.register(Recorder, ref)

  await world.until('the end', () => reasons.length > 0)
  const after = await world.during(page.system.find(Recorder))
  t.deepEqual(reasons, ['node-restarted'])
  t.is(await world.during(after.ask('echo', 2)), 2)
  t.deepEqual(noted, [2])
  await t.throwsAsync(world.during(before.ask('echo', 3)), { message: /not-sent, node-down/ })
  await world.stop()
})

for (const kind of ['page', 'node'] as const)
  test(`a ${kind} that stops rejects a pending connect, also between two attempts`, async (t) => {
    for (const ms of [0, 1, 130]) {
      const world = new World()
      const { system } = await (kind === 'page' ? world.page('here') : world.node('here'))
      const connected = t.throwsAsync(system.connect('memory://nobody', { timeoutMs: 10_000 }), {
        instanceOf: SystemStoppedError,
      })
      await world.time.advance(ms)
      await world.during(system.stop())

      await world.during(connected, 100)
    }
  })

behaviourContract(test, 'memory [real time]', async () => {
  const network = memoryNetwork()
  const there = await createSystem({ ...patient, name: 'there', transport: network.transport() })
  const here = await createSystem({ ...patient, name: 'here', transport: network.transport() })
  await here.connect(there.address)
  return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
})

interface Told {
  readonly name: string
  readonly payload: unknown
}

interface Mirror {
  [name: string]: (payload: unknown) => Told
}
const Mirror = protocol<Mirror>('mirror')

/** Answers each message with its name and payload, and passes the payload to `told`. */
function mirror(told: (payload: unknown) => void = () => {}): Actor<Mirror> {
  const unhandled = (name: string, payload: unknown): Told => {
    told(payload)
    return { name, payload }
  }
  return actor(Mirror, () => ({ unhandled }) as never)
}

/** Two nodes and a page, with the refs that they have of each other's mirrors. */
async function mirrors(t: ExecutionContext): Promise<{ world: World; all: Ref<Mirror>[] }> {
  const world = new World()
  t.teardown(() => world.stop())
  let handed: unknown
  const a = await world.node('a', { expose: [Mirror] })
  a.system.register(Mirror, a.system.spawn(mirror((payload) => (handed = payload))))
  const all: Ref<Mirror>[] = []
  for (const other of [await world.node('b'), await world.page('page')]) {
    await world.connect(other, a)
    const ofA = await world.during(other.system.find(Mirror))
    await world.during(ofA.ask('take', other.system.spawn(mirror())))
    all.push(ofA, handed as Ref<Mirror>)
  }
  return { world, all }
}

slowTest(
  'any text arrives equal between nodes and pages, as message name, payload, key, item and answer',
  async (t) => {
    const { world, all } = await mirrors(t)
    // Names that every object inherits do not count as messages from other nodes.
    const name = anyText.filter((text) => text !== '' && !(text in {}) && !text.startsWith('$'))
    const value = anyValue(fc.oneof(anyText, fc.date({ noInvalidDate: true }), fc.integer()))
    await fc.assert(
      fc.property(fc.constantFrom(...all), name, value, async (there, name, payload) => {
        const told = await world.during(there.ask(name, payload))
        t.true(isDeepStrictEqual(told, { name, payload }))
      }),
      { numRuns: times(60, 2_000) },
    )
  },
)

test('a protocol id with half of a surrogate pair finds its actor, and no other', async (t) => {
  const world = new World()
  const [a, b] = await world.pair()
  const [party, smile] = ['party \ud83c', 'party \ud83d'].map((id) => protocol<Mirror>(id))
  a.system.register(party!, a.system.spawn(mirror()))

  const found = await world.during(b.system.find(party!))
  t.deepEqual(await world.during(found.ask('hello', 1)), { name: 'hello', payload: 1 })
  await t.throwsAsync(world.during(b.system.find(smile!, { timeoutMs: 100 })))
  await world.stop()
})

const folder = join(
  fileURLToPath(new URL('../../../../../node_modules/.cache/troupe', import.meta.url)),
  `copy-${process.pid}`,
)
test.after.always(() => rmSync(folder, { recursive: true, force: true }))

/** Another copy of the runtime. A program that depends on `troupe` and on `@troupe/core` has two. */
const anotherCopy = memoized(async () => {
  mkdirSync(folder, { recursive: true })
  await cachedBuild(folder, {
    entryPoints: [fileURLToPath(new URL('../../index.ts', import.meta.url))],
    outdir: folder,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    packages: 'external',
    format: 'esm',
    target: 'node26',
  })
  return (await import(pathToFileURL(join(folder, 'index.mjs')).href)) as typeof core
})

function memoized<T>(make: () => Promise<T>): () => Promise<T> {
  let made: Promise<T> | null = null
  return () => (made ??= make())
}

slowTest('instanceof recognises an error of another copy by its class', async (t) => {
  const copy = await anotherCopy()
  const error = t.throws(() => copy.protocol(''))

  t.false(error.constructor === InvalidOptionError)
  t.true(error instanceof InvalidOptionError)
  t.true(error instanceof TroupeError)
  t.false(error instanceof AskError)
  t.false(new Error('other') instanceof TroupeError)
})

slowTest('instanceof works as usual for a class that an application derives', async (t) => {
  const copy = await anotherCopy()
  class OwnError extends TroupeError {
    readonly code = 'OWN'
  }
  class OtherError extends copy.TroupeError {
    readonly code = 'OTHER'
  }

  t.true(new OwnError() instanceof OwnError)
  t.true(new OwnError() instanceof copy.TroupeError)
  t.false(new OtherError() instanceof OwnError)
  t.false((t.throws(() => copy.protocol('')) as Error) instanceof OwnError)
})

interface Guest {
  welcome(text: string): string
}
interface Room {
  join(guest: Ref<Guest>): string
  leave(guests: Map<string, Ref<Guest>>): string
  fail(): void
}

test('systems of two copies exchange actors, refs and errors', async (t) => {
  const copy = await anotherCopy()
  const Room = protocol<Room>('room')
  const room = actor(Room, () => ({
    join: (guest) => guest.ask('welcome', 'hello'),
    leave: (guests) => [...guests.values()].join(),
    fail: () => {
      throw new RangeError('no')
    },
  }))
  const network = memoryNetwork()
  const a = await createSystem({
    name: 'a',
    askTimeoutMs: 60_000,
    transport: network.transport('memory://a'),
    log: false,
  })
  const b = await copy.createSystem({
    name: 'b',
    askTimeoutMs: 60_000,
    transport: network.transport('memory://b'),
    log: false,
  })
  t.teardown(() => Promise.all([a.stop(), b.stop()]))
  // Definitions and supervision of one copy in the system of the other.
  b.register(Room, b.spawn(room, { supervise: oneForOne({ maxRestarts: 3, withinMs: 1_000 }) }))
  await a.connect(b.address)
  const guest = a.spawn(
    actor<Guest>('guest', () => ({ welcome: (text) => `${text} yourself` })),
    { name: 'guest' },
  )
  const found = await a.find(Room)

  t.is(await found.ask('join', guest), 'hello yourself')
  t.is(await found.ask('leave', new Map([['g', guest]])), `${guest}`)
  t.true((await t.throwsAsync(found.ask('fail'))) instanceof copy.AskError)
  // A ref of the other system, in a message between two actors of this one.
  const local = b.findAll(Room)[0]!
  t.is(await local.ask('join', guest), 'hello yourself')
  t.is(await found.ask('leave', new Map([['r', local as unknown as Ref<Guest>]])), `${local}`)
})
