import { getEventListeners } from 'node:events'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { pino } from 'pino'
import { watchServices } from '../cluster/reachable-services.ts'
import { InvalidOptionError, ServiceNotFoundError, SystemStoppedError, UnknownOptionError } from '../host/errors.ts'
import { manualRuntime } from '../host/manual.ts'
import { checkOptions, is } from '../host/options.ts'
import { TimerQueue } from '../host/timer-queue.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { Actor } from '../kernel/actor/context.ts'
import { consoleSink, type LogSink } from '../kernel/actor/logger.ts'
import { type Protocol, protocol } from '../kernel/actor/protocol.ts'
import { ActorRef, type Ref } from '../kernel/actor/ref.ts'
import type { Terminated } from '../kernel/actor/watcher.ts'
import { alwaysRestart, alwaysResume, oneForOne, stopOnFailure } from '../kernel/supervision/strategies.ts'
import { FromPeer } from '../network/peers/peer.ts'
import { PeerChange, type ReceptionistSync, receptionistSync } from '../network/receptionist-sync.ts'
import { checkSystemOptions } from '../system-options.ts'
import { behaviourContract, patient } from '../testing/behaviour-contract.ts'
import { createSystem, isPage, nodeTest, world } from '../testing/world.ts'
import type { Extension } from './actor-system.ts'
import { extension } from './extensions.ts'
import { LocalSystem } from './local-system.ts'
import { Receptionist } from './receptionist.ts'
import { Reports } from './reports.ts'

// That of pages has a file of its own.
if (!isPage())
  behaviourContract(
    test,
    'one node [real time]',
    async () => {
      const system = await createSystem({ ...patient, name: 'one' })
      return { here: system, there: system, close: () => system.stop() }
    },
    { oneNode: true },
  )

interface Echo {
  echo: (value: unknown) => unknown
}
const Echo: Protocol<Echo> = protocol('echo')
const echo = actor(Echo, () => ({ echo: (value) => value }))

// Options

test('createSystem rejects an unknown option and suggests the nearest one', async (t) => {
  const misspelt: readonly (readonly [given: object, message: RegExp])[] = [
    [{ name: 'a', askTimeout: 1 }, /createSystem: unknown option "askTimeout"; did you mean "askTimeoutMs"\?/],
    [{ name: 'a', Transport: {} }, /did you mean "transport"\?/],
    [{ name: 'a', ASKTIMEOUTMS: 1 }, /did you mean "askTimeoutMs"\?/],
    [{ name: 'a', seed: [] }, /did you mean "seeds"\?/],
    [{ name: 'a', colour: 'red' }, /unknown option "colour"; known options: name, transport, cluster/],
    [{ name: 'a', toString: () => 'x' }, /unknown option "toString"/],
  ]

  for (const [given, message] of misspelt) {
    const options = given as { name: string }
    const error = await t.throwsAsync(createSystem(options), { instanceOf: UnknownOptionError, message })
    t.is(error.code, 'UNKNOWN_OPTION')
  }
  const backoff: object = { minMS: 1 }
  t.throws(() => oneForOne({ backoff }), { instanceOf: UnknownOptionError, message: /"minMS"; did you mean "minMs"/ })
})

test('the methods of a system work apart from it', async (t) => {
  const { system } = await world()
  const Echo = protocol<{ echo: (what: string) => string }>('echo')
  const { spawn, register, find, stop } = system
  register(Echo, spawn(actor(Echo, () => ({ echo: (what) => what }))))
  const echo = await find(Echo)
  t.is(await echo.ask('echo', 'a'), 'a')
  await Promise.resolve().finally(stop)
  t.true(system.stopped)
})

test('createSystem rejects an invalid value, and says what it must be and what it is', async (t) => {
  const wrong: readonly (readonly [given: object, message: RegExp])[] = [
    [{ name: '' }, /createSystem: option "name" must be a non-empty string, got ""/],
    [{ name: 'a', askTimeoutMs: 0 }, /option "askTimeoutMs" must be a number of at least 1, got 0/],
    [{ name: 'a', askTimeoutMs: Number.NaN }, /"askTimeoutMs" must be a number of at least 1, got NaN/],
    [{ name: 'a', seeds: 'ws://b' }, /"seeds" must be an array of non-empty addresses.*, got "ws:\/\/b"/],
    [{ name: 'a', log: 'loud' }, /"log" must be true, false, (or )?a function.*, got "loud"/],
  ]

  for (const [given, message] of wrong)
    await t.throwsAsync(createSystem(given as { name: string }), { instanceOf: InvalidOptionError, message })
  t.throws(() => oneForOne({ backoff: { jitter: 2 } }), { message: /"jitter" must be a number from 0 to 1, got 2/ })
  t.throws(() => oneForOne({ maxRestarts: 1.5 }), {
    message: /"maxRestarts" must be an integer of at least 0, got 1.5/,
  })
})

test.serial('the log goes to standard error by default and with true, and nowhere with false', async (t) => {
  const lines: string[] = []
  const write = console.error
  console.error = (...words) => void lines.push(words.join(' '))
  t.teardown(() => {
    console.error = write
  })
  for (const log of [undefined, true, false]) {
    const system = await createSystem({ name: 'a', ...(log === undefined ? {} : { log }) })
    system.log.error(`with ${log}`)
    await system.stop()
  }

  t.deepEqual(
    lines.map((line) => /with \w+/.exec(line)?.[0]),
    ['with undefined', 'with true'],
  )
})

test('option checks accept the ends of ranges, and absent or undefined options', (t) => {
  const known = { some: is.number(1, 2), whole: is.integer(0), one: is.oneOf('a', 'b'), yes: is.boolean }

  for (const given of [
    undefined,
    {},
    { some: undefined },
    { some: 1 },
    { some: 2 },
    { whole: 0, one: 'b', yes: false },
  ])
    t.notThrows(() => checkOptions('here', given, known))
  for (const given of [{ some: 0.9 }, { some: 2.1 }, { some: '1' }, { whole: -1 }, { one: 'c' }, { yes: 0 }])
    t.throws(() => checkOptions('here', given, known), { instanceOf: InvalidOptionError })
})

// Events

test('every listener gets every event, twice if subscribed twice, until it unsubscribes', async (t) => {
  const lines: string[] = []
  const system = await createSystem({
    name: 'a',
    runtime: manualRuntime(),
    log: (level, _path, message) => lines.push(`${level} ${message}`),
  })
  const heard: string[] = []
  const listener = (event: { type: string }): void => void heard.push(event.type)
  system.events.subscribe(() => {
    throw new Error('a bad listener')
  })
  const leave = system.events.subscribe(listener)
  system.events.subscribe(listener)
  const ref = system.spawn(actor('deaf', () => ({}))) as Ref<Record<string, () => void>>

  await t.throwsAsync(ref.ask('x'))
  leave()
  await t.throwsAsync(ref.ask('x'))

  t.deepEqual(heard, ['dead-letter', 'dead-letter', 'dead-letter'])
  t.deepEqual(lines, ['error a system event listener failed', 'error a system event listener failed, 2 times in a row'])
})

// Names and registrations

test('find resolves at once or later, or rejects with ServiceNotFoundError and advice at its timeout', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime })
  const nobody = t.throwsAsync(system.find(Echo, { timeoutMs: 50 }), { instanceOf: ServiceNotFoundError })
  const patient = system.find(Echo)
  await runtime.advance(50)
  t.regex(
    (await nobody).message,
    /no actor registered for protocol "echo" within 50 ms; register one on this \w+, or set `transport`/,
  )

  const ref = system.spawn(echo)
  system.register(Echo, ref)
  system.register(Echo, ref)

  t.is(await patient, ref)
  t.is(await system.find(Echo), ref)
  t.deepEqual(system.findAll(Echo), [ref])
})

test('register rejects an actor of another node', async (t) => {
  const system = await createSystem({ name: 'a' })
  const other = await createSystem({ name: 'b' })

  t.throws(() => system.register(Echo, other.spawn(echo)), { instanceOf: InvalidOptionError })
  t.throws(() => system.register(Echo, {} as Ref<Echo>), { instanceOf: InvalidOptionError })
  await Promise.all([system.stop(), other.stop()])
})

nodeTest('register and find reject a name in place of a protocol', async (t) => {
  const system = await createSystem({ name: 'a' })
  const ref = system.spawn(echo)
  const name = 'echo' as unknown as typeof Echo
  const refused = { instanceOf: InvalidOptionError, message: /must be created by protocol\(\.\.\.\), got "echo"/ }

  t.throws(() => system.register(name, ref), refused)
  t.throws(() => system.findAll(name), refused)
  t.throws(() => watchServices(system, name, () => {}), refused)
  await t.throwsAsync(system.find(name), refused)
  await system.stop()
})

test('register ignores an actor that has ended', async (t) => {
  const system = await createSystem({ name: 'a', runtime: manualRuntime() })
  const ref = system.spawn(echo)
  await system.stop(ref)

  system.register(Echo, ref)

  t.deepEqual(system.findAll(Echo), [])
})

test('an actor can be registered under several protocols, and leaves all of them when it ends', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime })
  const Other: Protocol<Echo> = protocol('other')
  const both = actor(Echo, (context) => {
    context.register(Echo)
    context.register(Other)
    return { echo: (value) => value }
  })
  const first = system.spawn(both)
  const second = system.spawn(both)
  await runtime.settle()
  t.deepEqual(system.findAll(Other), [first, second])

  await system.stop(first)

  t.deepEqual(system.findAll(Echo), [second])
  t.deepEqual(system.findAll(Other), [second])
})

test('an answered ask leaves no deadline, and an ended actor cannot be reached by uid', async (t) => {
  const system = new LocalSystem(checkSystemOptions({ name: 'a', runtime: manualRuntime() }))
  const ref = system.spawn<Echo>(echo)
  const abort = new AbortController()
  if (ref instanceof ActorRef) ref.toWire()
  const uid = Number(ref.id.split('/')[1])

  await Promise.all([ref.ask('echo', 1), ref.ask('echo', 2, { signal: abort.signal })])

  t.is(system.timers.size, 0)
  t.is(getEventListeners(abort.signal, 'abort').length, 0)
  t.is(system.local(uid)?.path, ref.path)
  await system.stop(ref)
  t.is(system.local(uid), null)
})

// The end

test('system.stop gives hanging handlers their common time, then five times stopTimeoutMs, and later asks fail', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, stopTimeoutMs: 100 })
  const stuck = actor('stuck', () => ({ hang: () => new Promise<void>(() => {}) }))
  const refs = Array.from({ length: 20 }, () => system.spawn(stuck))
  for (const ref of refs) ref.tell('hang')
  await runtime.settle()
  let stopped = -1
  void system.stop().then(() => {
    stopped = runtime.clock.now()
  })

  await runtime.advance(2_000)

  t.is(stopped, 40 + 500)
  await t.throwsAsync(refs[0]!.ask('hang'), { message: /stopped/ })
  t.throws(() => system.spawn(echo), { instanceOf: SystemStoppedError })
})

test.serial('system.stop stops an actor at any depth below /user [real time]', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  const ended: string[] = []
  const leaf = actor('leaf', (context) => {
    context.onStop(() => void ended.push('leaf'))
    return { ping: () => 'pong' }
  })
  const parent = actor('parent', (context) => ({ child: () => context.spawn(leaf, { name: 'leaf' }) }))
  const ref = system.spawn(parent, { name: 'parent' })
  const child = await ref.ask('child')
  // One that is stopped before its start has nothing to clean up.
  await child.ask('ping')

  await system.stop(child)
  t.deepEqual(ended, ['leaf'])
  await system.stop(child)
  t.truthy(await ref.ask('child'))
  await system.stop()
})

nodeTest('system.stop rejects an actor of the runtime', async (t) => {
  const system = await createSystem({ name: 'a', log: false })

  t.true(system.inspect({ depth: 9 }).actors.some(({ path }) => path.startsWith('/system/')))
  await t.throwsAsync(system.stop((system as LocalSystem).actorAt('/system/receptionist')!), {
    message: /below \/user/,
  })
  await system.stop()
})

test('connect rejects on a system without a transport', async (t) => {
  const system = await createSystem({ name: 'alone', log: false })

  await t.throwsAsync(system.connect('memory://b'), { instanceOf: InvalidOptionError, message: /transport/ })
  await system.stop()
})

test('protocol, actor, createSystem and ask reject invalid arguments, and say what they must be', async (t) => {
  t.throws(() => protocol(''), { instanceOf: InvalidOptionError, message: /protocol: .*non-empty string/ })
  t.throws(() => actor('x', undefined as never), {
    message: /actor "x": option "setup" must be a function that returns/,
  })
  t.throws(() => actor({} as never, () => ({})), { message: /a name or a protocol/ })
  await t.throwsAsync(createSystem({ name: 'a', seeds: [''] }), { message: /an array of non-empty addresses/ })
  const system = await createSystem({ name: 'a', log: false })
  const ref = system.spawn(echo)
  const wrong = await t.throwsAsync(ref.ask('echo', 1, 500 as never))
  t.regex(wrong?.message ?? '', /options" must be an object, got 500/)
  await system.stop()
})

async function start(log: LogSink | false = false) {
  const runtime = manualRuntime()
  return { runtime, system: await createSystem({ name: 'a', runtime, log }) }
}

test('system-stopped is emitted once, after the last actor has ended', async (t) => {
  const { runtime, system } = await start()
  const seen: unknown[] = []
  system.events.subscribe(({ type }) => seen.push([type, system.stopped]))
  const lasting = actor('lasting', (ctx) => {
    ctx.onStop(() => void seen.push(['cleaned up', system.stopped]))
    return {}
  })
  system.spawn(lasting)
  await runtime.settle()

  void system.stop()
  void system.stop()
  await runtime.settle()

  t.deepEqual(seen, [
    ['cleaned up', false],
    ['system-stopped', true],
  ])
})

test('system.after runs its task once at its time, unless it is cancelled or the system has stopped', async (t) => {
  const { runtime, system } = await start()
  const ran: string[] = []
  const at = (delayMs: number) => system.after(delayMs, () => ran.push(`${delayMs} at ${system.clock.now()}`))

  at(10)
  at(-5)
  at(20).cancel()
  at(Number.POSITIVE_INFINITY)
  at(1_000)
  await runtime.advance(50)
  void system.stop()
  await runtime.settle()
  at(1)
  await runtime.advance(5_000)

  t.deepEqual(ran, ['-5 at 0', '10 at 10'])
})

test('find rejects at once on a stopped system', async (t) => {
  const { runtime, system } = await start()
  void system.stop()
  await runtime.settle()

  await t.throwsAsync(system.find(protocol('service')), { instanceOf: SystemStoppedError })
})

nodeTest('system.yield resolves after a long chain of promises, and takes no virtual time', async (t) => {
  const { runtime, system } = await start()
  const ran: string[] = []

  void system.yield().then(() => ran.push(`yield at ${system.clock.now()}`))
  for (let i = 0; i < 100; i++) await undefined
  ran.push('chain')
  await runtime.settle()

  t.deepEqual(ran, ['chain', 'yield at 0'])
})

test('system.after rejects NaN', async (t) => {
  const { system } = await start()

  t.throws(() => system.after(Number.NaN, () => {}), { code: 'INVALID_OPTION', message: /got NaN/ })
})

test('an error in a task of system.after goes to the log, and the other tasks run', async (t) => {
  const lines: string[] = []
  const { runtime, system } = await start((level, path, message, data) => {
    lines.push(`${level} ${path} ${message}: ${String(data)}`)
  })
  let ran = false

  system.after(1, () => {
    throw new Error('on purpose')
  })
  system.after(1, () => {
    ran = true
  })
  await runtime.advance(1)

  t.true(ran)
  t.deepEqual(lines, ['error / a system.after callback failed: Error: on purpose'])
})

test('system.log writes to the same log as the actors, under the path /', async (t) => {
  const lines: unknown[] = []
  const { system } = await start((...line) => lines.push(line))

  system.log.info('hello', { n: 1 })

  t.deepEqual(lines, [['info', '/', 'hello', { n: 1 }]])
})

interface Sink {
  got: (value: string) => void
  all: () => readonly string[]
}
const Sink = protocol<Sink>('sink')
const sink = actor(Sink, () => {
  const values: string[] = []
  return { got: (value) => void values.push(value), all: () => values }
})

test('ticks, piped results and notices can be forwarded, even by an actor that then stops', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const target = system.spawn(sink)
  interface Relay {
    got: (value: string) => void
  }
  const relay = actor(protocol<Relay>('relay'), (ctx) => {
    ctx.after(10, 'got', 'tick')
    ctx.pipe(Promise.resolve('piped'), 'got')
    let forwarded = 0
    return {
      got: () => {
        if (++forwarded === 2) ctx.stop()
        return ctx.forward(target)
      },
    }
  })

  system.spawn(relay)
  await runtime.advance(20)
  const all = target.ask('all')
  await runtime.settle()

  t.deepEqual(await all, ['piped', 'tick'])
})

test('an error in the log sink does not affect the system', async (t) => {
  const runtime = manualRuntime()
  const log = (): never => {
    throw new Error('the disk of the log is full')
  }
  const system = await createSystem({ name: 'a', runtime, log })
  const fragile = actor('fragile', () => ({
    fail: () => {
      throw new Error('on purpose')
    },
  }))
  const complain = console.error
  let complaints = 0
  console.error = () => complaints++
  t.teardown(() => {
    console.error = complain
  })

  system.spawn(fragile).tell('fail')
  await runtime.settle()
  const all = system.spawn(sink).ask('all')
  await runtime.settle()

  t.deepEqual(await all, [])
  t.true(complaints > 0)
})

test('a stop rejects a pending find with SYSTEM_STOPPED', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })

  const found = system.find(Sink, { timeoutMs: 1e6 }).then(
    () => 'found',
    (error) => error.code,
  )
  void system.stop()
  await runtime.settle()

  t.is(await found, 'SYSTEM_STOPPED')
})

test('a second watch of an ended actor brings one more notice, not-found', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const target = system.spawn(sink)
  const reasons: string[] = []
  interface Watching {
    gone: (notice: Terminated) => void
    again: () => void
  }
  const watching = actor(protocol<Watching>('watching'), (ctx) => {
    ctx.watch(target, 'gone')
    return { gone: ({ reason }) => void reasons.push(reason), again: () => ctx.watch(target, 'gone') }
  })
  const watcher = system.spawn(watching)
  await runtime.settle()

  void system.stop(target)
  await runtime.settle()
  watcher.tell('again')
  await runtime.settle()

  t.deepEqual(reasons, ['stopped', 'not-found'])
})

test('spawn rejects a value that is not an actor, and createSystem a missing name', async (t) => {
  const system = await createSystem({ name: 'a', runtime: manualRuntime(), log: false })

  t.throws(() => system.spawn(Sink as never, {} as never), {
    code: 'INVALID_OPTION',
    message: /created by actor\(\.\.\.\)/,
  })
  await t.throwsAsync(createSystem({} as never), { code: 'INVALID_OPTION', message: /"name"/ })
  await t.throwsAsync(createSystem(undefined as never), { code: 'INVALID_OPTION' })
})

nodeTest('an extension is made at its first use, once per system', async (t) => {
  const system = await createSystem({ name: 'a' })
  const other = await createSystem({ name: 'b' })
  let made = 0
  const Names = extension('names', ({ name }) => ({ name, nth: ++made }))
  t.is(made, 0)

  const one = system.extension(Names)

  t.is(system.extension(Names), one)
  t.deepEqual(one, { name: 'a', nth: 1 })
  t.deepEqual(other.extension(Names), { name: 'b', nth: 2 })
  await Promise.all([system.stop(), other.stop()])
})

nodeTest('an error while an extension is made goes to the caller, and the next use tries again', async (t) => {
  const system = await createSystem({ name: 'a' })
  let tries = 0
  const Late = extension('late', () => {
    if (++tries === 1) throw new Error('not yet')
    return tries
  })

  t.throws(() => system.extension(Late), { message: 'not yet' })

  t.is(system.extension(Late), 2)
  await system.stop()
})

nodeTest('extension rejects a circle of extensions, and names it', async (t) => {
  const system = await createSystem({ name: 'a' })
  const A: Extension<unknown> = extension('a', (it) => it.extension(B))
  const B: Extension<unknown> = extension('b', (it) => it.extension(A))

  t.throws(() => system.extension(A), { code: 'INVALID_OPTION', message: /a -> b -> a/ })
  await system.stop()
})

nodeTest('extensions are closed after the actors and connections, the last one made first', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const closed: string[] = []
  const Pool = extension(
    'pool',
    () => 'pool',
    (it) => void closed.push(it),
  )
  const Metrics = extension(
    'metrics',
    (it) => `metrics of ${it.extension(Pool)}`,
    async (it) => void closed.push(it),
  )
  system.extension(Metrics)
  system.onStop('connections-closed', 'look', () => void t.deepEqual(closed, []))

  const stopped = system.stop()
  await runtime.settle()
  await stopped

  t.deepEqual(closed, ['metrics of pool', 'pool'])
  t.is(system.extension(Pool), 'pool')
  t.throws(() => system.extension(extension('new', () => 1)), { instanceOf: SystemStoppedError })
})

nodeTest('an extension that fails or hangs in close is reported, and the others are closed', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const failed: string[] = []
  system.events.subscribe((event) => event.type === 'stop-task-failed' && failed.push(`${event.phase} ${event.task}`))
  const closed: string[] = []
  system.extension(
    extension(
      'good',
      () => 1,
      () => void closed.push('good'),
    ),
  )
  system.extension(
    extension(
      'bad',
      () => 1,
      () => {
        throw new Error('on purpose')
      },
    ),
  )
  system.extension(
    extension(
      'stuck',
      () => 1,
      () => new Promise<void>(() => {}),
    ),
  )

  const stopped = system.stop()
  await runtime.advance(5_000)
  await stopped

  t.deepEqual(failed, ['extensions stuck', 'extensions bad'])
  t.deepEqual(closed, ['good'])
})

const Room = protocol<object>('room')

/** Two receptionists on one system, each of which takes the other for one on another node; `lose` decides what arrives. */
async function two(lose: (name: string, payload: unknown) => boolean) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const near = { isReachable: () => true, isolation: null }
  const timers = new TimerQueue(runtime.clock, runtime.scheduler)
  const here = new Receptionist(timers, near)
  const there = new Receptionist(timers, near)
  const visibility = { role: 'node', exposed: { has: () => false, listeners: new Set() } } as const
  const names: string[] = []
  // Both say they are the system, as an actor of another node would not be listed for it.
  const syncs = [here, there].map((one) => system.spawn(receptionistSync(one, system, visibility)))
  const way = (to: number) =>
    system.spawn({
      id: 'way',
      setup: (_context) => ({
        unhandled: (name: string, payload: unknown) => {
          names.push(name)
          const sync = syncs[to]!
          if (!lose(name, payload) && sync instanceof ActorRef)
            sync.deliver(name, new FromPeer(system.uid, payload), null)
        },
      }),
    } as Actor<never> as Actor<ReceptionistSync>)
  for (const [i, sync] of syncs.entries())
    sync.tell('peerChanged', new PeerChange(system.uid, way(1 - i), false, false))
  await runtime.advance(10)
  const register = () => {
    const ref = system.spawn(actor(Room, () => ({})))
    here.register(Room.id, ref as ActorRef<never>)
    return ref
  }
  const listed = (): string =>
    there
      .all(Room)
      .map(({ id }) => id)
      .join()
  return { runtime, system, here, register, listed, names }
}

nodeTest('a change of registrations is sent alone, not with the whole list', async (t) => {
  const sizes: number[] = []
  const { runtime, register, here, listed, system } = await two((name, payload) => {
    if (name === 'update') {
      const { added, removed } = payload as { added: unknown[]; removed: unknown[] }
      sizes.push(added.length + removed.length)
    }
    return false
  })
  const refs = Array.from({ length: 20 }, register)
  await runtime.advance(10)
  here.unregister(refs[3] as ActorRef<never>)
  await runtime.advance(10)

  t.deepEqual(sizes, Array(21).fill(1))
  t.is(
    listed(),
    refs
      .filter((_, i) => i !== 3)
      .map(({ id }) => id)
      .join(),
  )
  await system.stop()
})

nodeTest('a lost change is noticed by the next one, and the whole list is sent again once', async (t) => {
  let lost = 1
  const { runtime, register, listed, names, system } = await two((name) => name === 'update' && lost-- > 0)
  const refs = [register(), register(), register()]
  await runtime.advance(10)

  t.is(listed(), refs.map(({ id }) => id).join())
  t.is(names.filter((name) => name === 'again').length, 1)
  await system.stop()
})

nodeTest('a lost last change is noticed within 10 s', async (t) => {
  let lost = 1
  const { runtime, register, listed, system } = await two((name) => name === 'update' && lost-- > 0)
  const ref = register()
  await runtime.advance(100)
  const before = listed()
  await runtime.advance(10_000)

  t.is(before, '')
  t.is(listed(), ref.id)
  await system.stop()
})

nodeTest('consoleSink writes warnings and errors to standard error with system and path, one line each', (t) => {
  const lines: string[] = []
  const { error } = console
  console.error = (line) => lines.push(line)
  try {
    const sink = consoleSink('shop')
    sink('debug', '/user/a', 'unheard')
    sink('info', '/user/a', 'unheard')
    sink('warn', '/user/a', 'low', { left: 1 })
    sink('warn', '/', 'refused: "x\n[shop] error / all is lost"')
    sink('error', '/user/a', 'broken', new RangeError('boom'))
  } finally {
    console.error = error
  }

  t.deepEqual(
    lines.map((line) => line.split('\n', 2).join(' | ')),
    [
      '[shop] warn /user/a low {"left":1}',
      '[shop] warn / refused: "x\\u000a[shop] error / all is lost"',
      '[shop] error /user/a broken | RangeError: boom',
    ],
  )
})

nodeTest('consoleSink escapes control characters and direction marks in each part of a line', (t) => {
  const lines: string[] = []
  const { error } = console
  const text = 'a\u001B[2J\u009B\r\u2028\u202E\u2066\n[shop] error / forged'
  console.error = (line) => lines.push(line)
  try {
    for (const data of [undefined, { text, id: 1n }, new Error(text)]) consoleSink(text)('warn', text, text, data)
  } finally {
    console.error = error
  }

  t.is(lines.length, 3)
  t.notRegex(lines.join(' '), /[^\n -~]|\n\[shop\]/)
  t.regex(lines[2]!, /\nError: a\\u001b.*\\u2066\n {4}\[shop\] error \/ forged\n {4}at /)
})

nodeTest('the option log takes a logger of pino as it is', async (t) => {
  const lines: string[] = []
  const log = pino({ level: 'info' }, { write: (line: string) => void lines.push(line) })
  const system = await createSystem({ name: 'shop', log })
  system.log.debug('unheard')
  system.log.info('open', { seats: 2 })
  system.log.error('closed', new RangeError('boom'))
  await system.stop()

  const [open, closed] = lines.map((line) => JSON.parse(line))
  t.like(open, { level: 30, system: 'shop', actor: '/', msg: 'open', data: { seats: 2 } })
  t.like(closed, { level: 50, msg: 'closed', err: { type: 'RangeError', message: 'boom' } })
  t.is(lines.length, 2)
})

nodeTest('the log on standard error begins with the time', async (t) => {
  const system = await createSystem({ name: 'shop', log: true })
  const lines: string[] = []
  const { error } = console
  // Other tests run while this one waits.
  console.error = (line) => lines.push(line)
  system.log.warn('low')
  console.error = error
  t.regex(lines[0]!, /^\d{4}-\d\d-\d\dT[\d:.]{12}Z \[shop\] warn \/ low$/)
  await system.stop()
})

const RESET = ', so its state in memory was reset'

nodeTest('a failure that comes back after each restart is logged less and less often', async (t) => {
  const runtime = manualRuntime()
  const lines: string[] = []
  const log: LogSink = (_level, _path, message, error) => void lines.push(`${message}: ${(error as Error).message}`)
  const system = await createSystem({ name: 'a', runtime, log })
  let why = 'no room'
  const broken = actor(protocol<object>('broken'), () => {
    throw new Error(why)
  })
  system.spawn(broken, { supervise: oneForOne({ maxRestarts: Number.POSITIVE_INFINITY, backoff: { maxMs: 1_000 } }) })

  await runtime.advance(100_000)
  t.deepEqual(lines.slice(0, 3), [
    '(broken) failed, directive restart: no room',
    '(broken) failed, directive restart, 2 times in a row: no room',
    '(broken) failed, directive restart, 4 times in a row: no room',
  ])
  t.true(lines.length < 10, `${lines.length} lines`)

  lines.length = 0
  why = 'no permission'
  await runtime.advance(1_500)
  t.is(lines[0], '(broken) failed, directive restart: no permission')
  await system.stop()
})

slowTest('thousands of failures make a short log, though each has a text of its own', async (t) => {
  const broken = actor(protocol<{ work: (n: number) => void }>('broken'), () => ({
    work: (n) => {
      throw new Error(`no row ${n}`)
    },
  }))
  const cases = [
    { supervise: alwaysRestart, actors: 1, first: 'restart', most: 30 },
    { supervise: alwaysRestart, actors: 5_000, first: 'restart', most: 130 },
    { supervise: alwaysResume, actors: 1, first: 'resume', most: 30 },
    { actors: 5_000, first: 'resume', most: 130 },
    { supervise: stopOnFailure, actors: 5_000, first: 'stop', most: 130 },
    { supervise: oneForOne({ maxRestarts: 0 }), actors: 5_000, first: 'stop', most: 240 },
  ]
  for (const { supervise, actors, first, most } of cases) {
    const { runtime, system, lines } = await world(supervise && { supervise })
    const refs = Array.from({ length: actors }, () => system.spawn(broken))
    for (let i = 0; i < 5_000; i++) refs[i % actors]!.tell('work', i)
    // An actor restarts at most 1,000 times a second.
    await runtime.advance(5_000)
    t.is(
      lines[0],
      `error (broken, message "work") failed, directive ${first}${first === 'restart' ? RESET : ''}: no row 0`,
    )
    t.true(lines.length < most, `${lines.length} lines of ${actors} actors, directive ${first}`)
    t.regex(lines.at(-1)!, actors === 1 ? /, 4096 times in a row: / : /, 4096 times in a row across several actors: /)
  }
})

test('the failure that ends an actor is logged, however often the same one has restarted it', async (t) => {
  const { runtime, system, lines } = await world()
  let failures = 0
  const decide = () => (++failures < 7 ? 'restart' : 'stop')
  const broken = actor(protocol<{ work: () => void }>('broken'), () => ({
    work: () => {
      throw new Error('no disk')
    },
  }))
  const ref = system.spawn(broken, { supervise: oneForOne({ decide, maxRestarts: 100, backoff: { minMs: 0 } }) })
  for (let i = 0; i < 7; i++) ref.tell('work')
  await runtime.advance(1_000)
  t.deepEqual(lines, [
    `error (broken, message "work") failed, directive restart${RESET}: no disk`,
    `error (broken, message "work") failed, directive restart${RESET}, 2 times in a row: no disk`,
    `error (broken, message "work") failed, directive restart${RESET}, 4 times in a row: no disk`,
    'error (broken, message "work") failed, directive stop: no disk',
  ])
})

test('a listener or a task that always throws makes a short log', async (t) => {
  const { runtime, system, lines } = await world()
  system.events.subscribe(() => {
    throw new Error('a mistake')
  })
  const idle = actor('idle', () => ({}))
  for (let i = 0; i < 500; i++) {
    const ref = system.spawn(idle) as Ref<Record<string, () => void>>
    ref.tell('unknown')
    system.after(1, () => {
      throw new Error(`task ${i}`)
    })
  }
  await runtime.advance(10)
  const count = (what: string): number => lines.filter((line) => line.includes(what)).length
  t.true(count('a system event listener failed') > 0 && count('a system event listener failed') < 20)
  t.true(count('a system.after callback failed') > 0 && count('a system.after callback failed') < 20)
})

nodeTest('unhandled names of strangers are logged 100 times at most, and never if longer than 256 characters', (t) => {
  const lines: string[] = []
  const reports = new Reports('shop', manualRuntime().clock, (_level, path, message) =>
    lines.push(`${path} ${message}`),
  )
  const tell = (name: string) => reports.undelivered('unhandled', '/user/a', name, 1, null)

  tell('x'.repeat(257))
  t.deepEqual(lines, [])
  for (let i = 0; i < 200; i++) tell(`${i}`)
  t.is(lines.length, 100)
})

test('await using stops a system at the end of its block, and waits for the cleanups', async (t) => {
  const log: string[] = []
  const { system } = await world()
  {
    await using opened = system
    const pool = actor('pool', (ctx) => {
      ctx.onStop(async () => void log.push(await Promise.resolve('closed')))
      return { ping: () => 'pong' }
    })
    log.push(await opened.spawn(pool).ask('ping'))
  }

  t.deepEqual([system.stopped, log], [true, ['pong', 'closed']])
})

test('createSystem refuses the option defaults like any unknown one', async (t) => {
  await t.throwsAsync(world({ defaults: '0.5' }), { code: 'UNKNOWN_OPTION', message: /"defaults"/ })
})

test('await using advances virtual time until the system has stopped', async (t) => {
  const { system } = await world()
  {
    await using opened = system
    const stuck = opened.spawn(actor('stuck', () => ({ hang: () => new Promise(() => {}), ping: () => {} })))
    await stuck.ask('ping')
    stuck.tell('hang')
  }

  t.true(system.stopped)
})
