import { type ChildProcess, fork } from 'node:child_process'
import { EventEmitter } from 'node:events'
import { mock } from 'node:test'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { createSystem } from '../create-system.ts'
import { InvalidOptionError, SystemStoppedError } from '../host/errors.ts'
import { manualRuntime } from '../host/manual.ts'
import { ProcessSignals } from '../host/signals.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { CreateSystemOptions } from '../system-options.ts'
import type { SystemEvent } from './events.ts'
import { internalsOf } from './internals.ts'
import type { StopPhase } from './stop-phases.ts'

const CHILD = fileURLToPath(new URL('../testing/stopped-by-signal.ts', import.meta.url))
const programs = bundlePrograms([CHILD])
const running = new Set<ChildProcess>()
test.after.always(async () => {
  for (const child of running) child.kill('SIGKILL')
  await programs.then(({ remove }) => remove())
})

/** Longer than any stall of a machine. */
const LONG_MS = 50_000

async function start(options: Partial<CreateSystemOptions> = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, ...options })
  const failed: Extract<SystemEvent, { type: 'stop-task-failed' }>[] = []
  system.events.subscribe((event) => event.type === 'stop-task-failed' && failed.push(event))
  const steps: string[] = []
  return { runtime, system, failed, steps }
}

test('a stop runs its phases in fixed order, whatever the order in which tasks were added', async (t) => {
  const { runtime, system, steps } = await start()
  const echo = system.spawn(
    actor('echo', (ctx) => {
      ctx.onStop(() => void steps.push('actor'))
      return { echo: (value: string) => value }
    }),
  )
  system.onStop('connections-closed', 'files', () => void steps.push('connections-closed'))
  system.onStop('actors-stopped', 'leave', () => void steps.push('actors-stopped'))
  system.onStop('before-stop', 'drain', async () => void steps.push(await echo.ask('echo', 'before-stop')))

  const stopped = system.stop()
  t.throws(() => system.spawn(actor('late', () => ({}))), { instanceOf: SystemStoppedError })
  await runtime.settle()
  await stopped

  t.deepEqual(steps, ['before-stop', 'actor', 'actors-stopped', 'connections-closed'])
})

test('an ask of a system that has stopped says so', async (t) => {
  const { runtime, system } = await start()
  const ref = system.spawn(actor('echo', () => ({ echo: (value: string) => value })))
  const stopped = system.stop()
  await runtime.settle()
  await stopped

  const error = await t.throwsAsync(ref.ask('echo', 'late'))
  t.like(error, { outcome: 'not-sent', reason: 'stopped', cause: { causeCode: 'SYSTEM_STOPPED' } })
  t.regex(error.message, /system "a" has stopped: cannot deliver "echo"; use another node/)
})

test('tasks of one phase run concurrently, and the next phase waits for all of them', async (t) => {
  const { runtime, system, steps } = await start()
  const wait = (ms: number, name: string) => (): Promise<void> =>
    new Promise((resolve) => {
      steps.push(`${name} begins`)
      runtime.scheduler.after(ms, () => {
        steps.push(`${name} at ${runtime.clock.now()}`)
        resolve()
      })
    })
  system.onStop('before-stop', 'slow', wait(300, 'slow'))
  system.onStop('before-stop', 'quick', wait(100, 'quick'))
  system.onStop('actors-stopped', 'next', wait(0, 'next'))

  const stopped = system.stop()
  await runtime.advance(300)
  await stopped

  t.deepEqual(steps, ['slow begins', 'quick begins', 'quick at 100', 'slow at 300', 'next begins', 'next at 300'])
})

test('a task that throws, rejects or exceeds 5 s is reported, and the stop continues', async (t) => {
  const { runtime, system, failed, steps } = await start()
  system.onStop('before-stop', 'throws', () => {
    throw new Error('thrown')
  })
  system.onStop('before-stop', 'rejects', () => Promise.reject(new Error('rejected')))
  system.onStop('before-stop', 'hangs', () => new Promise<void>(() => {}))
  system.onStop(
    'actors-stopped',
    'rejects late',
    () => new Promise<void>((_, reject) => void runtime.scheduler.after(6_000, () => reject(new Error('late')))),
  )
  system.onStop('connections-closed', 'last', () => void steps.push(`last at ${runtime.clock.now()}`))

  const stopped = system.stop()
  await runtime.advance(20_000)
  await stopped

  t.deepEqual(steps, ['last at 10000'])
  t.deepEqual(
    failed.map(({ phase, task, error }) => `${phase} ${task}: ${error.message}`),
    [
      'before-stop throws: thrown',
      'before-stop rejects: rejected',
      'before-stop hangs: "hangs" took longer than 5000 ms',
      'actors-stopped rejects late: "rejects late" took longer than 5000 ms',
    ],
  )
})

for (const [how, stop, limitMs] of [
  ['a stop', 'begin', 20_000],
  ['the stop of a node that is down', 'asDown', 5_000],
] as const)
  test(`a task with a timeoutMs of 20 s delays ${how} by ${limitMs} ms`, async (t) => {
    const { runtime, system, failed } = await start()
    system.onStop('before-stop', 'hangs', () => new Promise<void>(() => {}), { timeoutMs: 20_000 })
    t.throws(() => system.onStop('before-stop', 'wrong', () => {}, { timeoutMs: -1 }), { code: 'INVALID_OPTION' })
    void internalsOf(system).shutdown[stop]()

    await runtime.advance(limitMs - 1)
    t.is(failed.length, 0)
    await runtime.advance(1)
    t.is(failed.length, 1)
  })

test('stopPhaseTimeoutMs sets the limit of a phase', async (t) => {
  const { runtime, system, failed } = await start({ stopPhaseTimeoutMs: 50 })
  system.onStop('before-stop', 'hangs', () => new Promise<void>(() => {}))
  let stoppedAt = -1
  void system.stop().then(() => {
    stoppedAt = runtime.clock.now()
  })

  await runtime.advance(1_000)

  t.is(failed.length, 1)
  t.is(stoppedAt, 50)
})

test('a transport that does not close in time is reported, and the stop continues', async (t) => {
  const transport = {
    listen: async () => '',
    dial: () => Promise.reject(new Error('no')),
    close: () => new Promise<void>(() => {}),
  }
  const { runtime, system, failed } = await start({ transport: transport as never })

  const stopped = system.stop()
  await runtime.advance(5_000)
  await stopped

  t.deepEqual(
    failed.map(({ phase, task }) => [phase, task]),
    [['connections', 'transport']],
  )
})

test('a removed task does not run, and onStop rejects a phase that is over or unknown', async (t) => {
  const { runtime, system, steps } = await start()
  const takeBack = system.onStop('before-stop', 'a', () => void steps.push('a'))
  takeBack()
  system.onStop('before-stop', 'b', () => {
    system.onStop('actors-stopped', 'c', () => void steps.push('c'))
    t.throws(() => system.onStop('before-stop', 'd', () => {}), { instanceOf: SystemStoppedError })
    void system.stop()
  })
  t.throws(() => system.onStop('later' as StopPhase, 'x', () => {}), { instanceOf: InvalidOptionError })

  const stopped = system.stop()
  await runtime.settle()
  await stopped

  t.deepEqual(steps, ['c'])
})

// Signals

class FakeProcess extends EventEmitter {
  pid = 7
  readonly statuses: number[] = []
  /** The signals that it has sent itself. */
  readonly raised: string[] = []

  exit(status: number): void {
    this.statuses.push(status)
  }

  kill(_pid: number, name: string): void {
    this.raised.push(name)
  }

  signal(name: string): void {
    this.emit(name)
  }
}

function runtimeOf(process) {
  const runtime = manualRuntime()
  return { ...runtime, signals: new ProcessSignals(process, runtime.clock) }
}

async function signalled(options: Partial<CreateSystemOptions> = {}) {
  const process = new FakeProcess()
  const runtime = runtimeOf(process)
  return { ...(await start({ runtime, stopOnSignals: true, ...options })), process, runtime }
}

test('the first signal stops the system, and the process ends with status 0 if all ended in order', async (t) => {
  const { process, runtime, system } = await signalled()
  let stopped = false
  system.onStop('connections-closed', 'see', () => {
    stopped = true
  })

  process.signal('SIGINT')
  t.deepEqual(process.statuses, [])
  await runtime.settle()

  t.true(stopped)
  t.deepEqual(process.statuses, [0])
})

test('a second signal ends the process with status 1, unless a parent has only passed on the first', async (t) => {
  const { process, runtime, system } = await signalled()
  system.onStop('before-stop', 'hang', () => new Promise<void>(() => {}))

  process.signal('SIGTERM')
  await runtime.advance(20)
  process.signal('SIGTERM')
  t.deepEqual(process.statuses, [])

  await runtime.advance(500)
  process.signal('SIGTERM')
  t.deepEqual(process.statuses, [1])
})

test('the process ends with status 1 if an actor was killed or a task failed', async (t) => {
  const stuck = actor('stuck', () => ({ hang: () => new Promise<void>(() => {}) }))
  for (const [reason, arrange] of [
    ['killed', (system) => void system.spawn(stuck).tell('hang')],
    ['passed over', (system) => void system.onStop('before-stop', 'bad', () => Promise.reject(new Error('bad')))],
  ] as const satisfies readonly (readonly [string, (system: Awaited<ReturnType<typeof start>>['system']) => void])[]) {
    const { process, runtime, system } = await signalled()
    arrange(system)
    await runtime.settle()

    process.signal('SIGTERM')
    await runtime.advance(30_000)

    t.deepEqual(process.statuses, [1], reason)
  }
})

test('a process with several systems ends after all of them have stopped', async (t) => {
  const process = new FakeProcess()
  const runtime = runtimeOf(process)
  await createSystem({ name: 'a', runtime, log: false, stopOnSignals: true })
  const b = await createSystem({ name: 'b', runtime, log: false, stopOnSignals: ['SIGTERM'] })
  b.onStop('before-stop', 'slow', () => new Promise((resolve) => void runtime.scheduler.after(1_000, resolve)))

  process.signal('SIGTERM')
  await runtime.advance(999)
  t.deepEqual(process.statuses, [])
  await runtime.advance(1)

  t.deepEqual(process.statuses, [0])
})

test('a system that ends the process by itself waits for those with stopOnSignals, and the status is the highest', async (t) => {
  const process = new FakeProcess()
  const runtime = runtimeOf(process)
  const other = await createSystem({ name: 'a', runtime, log: false, stopOnSignals: true })
  other.onStop('before-stop', 'slow', () => new Promise((resolve) => void runtime.scheduler.after(1_000, resolve)))

  runtime.signals.exit(() => Promise.resolve(1))
  // A first signal does not cut that short.
  process.signal('SIGTERM')
  await runtime.advance(999)
  t.deepEqual(process.statuses, [])
  await runtime.advance(1)

  t.deepEqual(process.statuses, [1])
  t.true(other.stopped)
})

test('createSystem rejects exitWhenDown without membership', async (t) => {
  await t.throwsAsync(signalled({ exitWhenDown: true }), { instanceOf: InvalidOptionError, message: /exitWhenDown/ })
})

test('a stopped system removes its signal listeners', async (t) => {
  const { process, runtime, system } = await signalled()
  t.deepEqual(process.eventNames(), ['SIGTERM', 'SIGINT'])

  const stopped = system.stop()
  await runtime.settle()
  await stopped

  t.deepEqual(process.eventNames(), [])
})

test('createSystem rejects stopOnSignals for a runtime without signals', async (t) => {
  await t.throwsAsync(start({ stopOnSignals: true }), { instanceOf: InvalidOptionError, message: /stopOnSignals/ })
  await t.notThrowsAsync(start({ stopOnSignals: false }))
})

test('stopOnSignals rejects SIGKILL and unknown names', async (t) => {
  for (const name of ['SIGKILL', 'SIGTREM'])
    await t.throwsAsync(signalled({ stopOnSignals: [name] }), {
      instanceOf: InvalidOptionError,
      message: /signals \(SIGTERM/,
    })
})

// A SIGTERM that nobody else handles

/** Systems without `stopOnSignals` in one process. The first needs 1 s to stop, the second 2 s. */
async function byDefault({ hasTwoCopies = false } = {}) {
  const process = new FakeProcess()
  const runtime = runtimeOf(process)
  const second = hasTwoCopies ? { ...runtime, signals: new ProcessSignals(process, runtime.clock) } : runtime
  const systems = [await createSystem({ name: 'a', runtime, log: false })]
  systems.push(await createSystem({ name: 'b', runtime: second, log: false }))
  for (const [i, system] of systems.entries())
    system.onStop(
      'before-stop',
      'slow',
      () => new Promise((done) => void runtime.scheduler.after(1_000 * (i + 1), done)),
    )
  return { process, runtime, systems, stopped: () => systems.map((system) => system.stopped) }
}

test('an unhandled SIGTERM stops all systems, also those of another copy of Troupe, and is raised again', async (t) => {
  for (const hasTwoCopies of [false, true]) {
    const { process, runtime, stopped } = await byDefault({ hasTwoCopies })
    process.signal('SIGTERM')
    await runtime.advance(1_999)
    t.deepEqual(process.raised, [])
    await runtime.advance(1)

    t.deepEqual(stopped(), [true, true])
    t.deepEqual([process.raised, process.statuses, process.eventNames()], [['SIGTERM'], [], []])
  }
})

test('a loop of refused asks does not starve the stop at a SIGTERM', async (t) => {
  const { process, runtime, systems } = await byDefault()
  const ref = systems[0].spawn(actor('api', () => ({ hit: () => 1 })))
  process.signal('SIGTERM')
  await runtime.advance(1_000)
  let hasTurned = false
  runtime.scheduler.yield(() => {
    hasTurned = true
  })
  const loop = async () => {
    for (let i = 0; i < 100 && !hasTurned; i++) await ref.ask('hit').catch(() => {})
    return hasTurned
  }
  const looping = loop()
  // `advance` would turn the event loop before the ask has failed.
  await new Promise(setImmediate)
  await runtime.advance(1_000)

  t.true(await looping)
  t.deepEqual(process.raised, ['SIGTERM'])
})

test.serial('an uncaught error is printed, and does not end the stop at an unhandled SIGTERM', async (t) => {
  const { process, runtime } = await byDefault()
  const printed = mock.method(console, 'error', () => {})
  t.teardown(() => printed.mock.restore())
  const error = new Error('refused')
  const isCaught = () => process.emit('uncaughtException', error)

  t.false(isCaught())
  process.signal('SIGTERM')
  t.true(isCaught())
  await runtime.advance(2_000)

  t.false(isCaught())
  t.is(printed.mock.calls[0].arguments[1], error)
  t.deepEqual(process.raised, ['SIGTERM'])
})

test.serial('an uncaught error does not end the stop of stopOnSignals, and makes its status 1', async (t) => {
  const { process, runtime } = await signalled()
  const printed = mock.method(console, 'error', () => {})
  t.teardown(() => printed.mock.restore())

  process.signal('SIGTERM')
  t.true(process.emit('uncaughtException', new Error('refused')))
  await runtime.advance(1_000)

  t.deepEqual([printed.mock.callCount(), process.statuses], [1, [1]])
})

test('a listener that the program adds later handles SIGTERM alone, for as long as it listens', async (t) => {
  const { process, runtime, stopped } = await byDefault()
  const seen = []
  process.once('SIGTERM', () => seen.push(process.listenerCount('SIGTERM')))

  process.signal('SIGTERM')
  await runtime.advance(10_000)
  t.deepEqual([seen, stopped(), process.raised], [[0], [false, false], []])

  process.signal('SIGTERM')
  await runtime.advance(10_000)
  t.deepEqual([stopped(), process.raised], [[true, true], ['SIGTERM']])
})

test('the hooks of signal-exit do not handle SIGTERM, and run after the stop', async (t) => {
  const { process, runtime, stopped } = await byDefault()
  const seen = []
  process.__signal_exit_emitter__ = { count: 1 }
  process.on('SIGTERM', () => process.listenerCount('SIGTERM') === 1 && seen.push(stopped()))

  process.signal('SIGTERM')
  await runtime.advance(10_000)

  t.deepEqual(seen, [[true, true]])
})

test('a second unhandled SIGTERM ends the process immediately, unless it is an echo', async (t) => {
  const { process, runtime } = await byDefault()
  process.signal('SIGTERM')
  process.signal('SIGTERM')
  await runtime.advance(500)
  t.deepEqual(process.raised, [])

  process.signal('SIGTERM')
  t.deepEqual(process.raised, ['SIGTERM'])
})

test('the first process of a container exits with status 143 after an unhandled SIGTERM', async (t) => {
  const { process, runtime } = await byDefault()
  process.pid = 1
  process.signal('SIGTERM')
  await runtime.advance(2_000)
  t.deepEqual(process.statuses, [143])
})

test('a system with stopOnSignals ends the process only after those without it have stopped', async (t) => {
  const { process, runtime, stopped } = await byDefault()
  await createSystem({ name: 'c', runtime, log: false, stopOnSignals: true })
  process.signal('SIGTERM')
  await runtime.advance(1_999)
  t.deepEqual(process.statuses, [])
  await runtime.advance(1)
  t.deepEqual([stopped(), process.statuses, process.raised], [[true, true], [0], []])
})

test('systems share one listener for SIGTERM until the last has stopped, and stopOnSignals: false has none', async (t) => {
  const { process, runtime, systems } = await byDefault()
  await createSystem({ name: 'c', runtime, log: false, stopOnSignals: false })
  for (const system of systems) {
    t.is(process.listenerCount('SIGTERM'), 1)
    void system.stop()
    await runtime.advance(2_000)
  }
  t.deepEqual(process.eventNames(), [])
})

// Signals to a real process

/** Starts a process with a node whose handler runs. Its messages go to `heard`. */
async function startProcess(handlerMs: number | 'forever', stopTimeoutMs: number, mode = 'stopOnSignals') {
  const child = fork((await programs).path(CHILD), [`${handlerMs}`, `${stopTimeoutMs}`, mode], { execArgv: [] })
  running.add(child)
  const heard: string[] = []
  // Not `exit`, which may come before the last messages.
  const exited = new Promise<number | null>((resolve) => child.once('close', resolve))
  const hears = (what: string): Promise<void> =>
    new Promise((resolve, reject) => {
      child.on('message', (said) => said === what && resolve())
      void exited.then((status) => reject(new Error(`ended with ${status} before it said "${what}"`)))
    })
  child.on('message', (said) => heard.push(String(said)))
  await hears('handler began')
  return { child, heard, exited }
}

slowTest(
  'SIGTERM lets the running handler end and clean-ups run, and the process ends with status 0 [real time]',
  async (t) => {
    const { child, heard, exited } = await startProcess(50, LONG_MS)

    child.kill('SIGTERM')

    t.is(await exited, 0)
    t.deepEqual(heard, ['handler began', 'handler ended', 'clean-up ran', 'stopped'])
  },
)

slowTest('an unhandled SIGTERM lets the running handler end, and then ends the process [real time]', async (t) => {
  const { child, heard, exited } = await startProcess(50, LONG_MS, 'default')

  child.kill('SIGTERM')
  await exited

  t.is(child.signalCode, 'SIGTERM')
  t.deepEqual(heard, ['handler began', 'handler ended', 'clean-up ran', 'stopped'])
})

slowTest(
  'SIGTERM kills a handler that hangs at its limit, and the process ends with status 1 [real time]',
  async (t) => {
    const { child, heard, exited } = await startProcess('forever', 300)

    child.kill('SIGTERM')

    t.is(await exited, 1)
    t.deepEqual(heard, ['handler began', 'actor-killed', 'clean-up ran', 'stopped'])
  },
)
