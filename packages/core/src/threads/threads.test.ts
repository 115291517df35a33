// [slow] [real time]

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { threadId } from 'node:worker_threads'
import { cachedBuild } from '@troupe/test-tools/cached-build'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { actor, alwaysResume, createSystem, stopOnFailure } from '../index.ts'
import { watchEnds } from '../testing/world.ts'
import { manualRuntime } from '../testing.ts'
import { threaded, transfer } from '../threads.ts'
import { Progress } from './progress.ts'

const bundled = realpathSync(mkdtempSync(fileURLToPath(new URL('../../node_modules/.threads-', import.meta.url))))
const source = new URL('../testing/threads/worker.ts', import.meta.url)
const outfile = join(bundled, 'worker.mjs')
const entryPoints = [fileURLToPath(source)]
await cachedBuild(bundled, {
  entryPoints,
  outfile,
  bundle: true,
  packages: 'external',
  format: 'esm',
  target: 'node26',
})
source.searchParams.set('bundle', pathToFileURL(outfile).href)
const { fragile, impatient, small, twins, watched, worker } = await import(source.href)
test.after.always(() => rmSync(bundled, { recursive: true }))

// The tests are serial, so that a spinning thread starves no other.

async function start(t, options = {}) {
  const lines = []
  const events = []
  const log = (level, path, message) => lines.push(`${level} ${path} ${message}`)
  const system = await createSystem({ name: 'a', askTimeoutMs: 120_000, log, ...options })
  system.events.subscribe((event) => events.push(event))
  t.teardown(() => system.stop())
  const failures = () => events.filter(({ type }) => type === 'actor-failed').map(({ error }) => error.code)
  return { system, lines, events, failures }
}

const ending = (ask) => ask.catch(({ outcome, reason }) => `${outcome} ${reason}`)

async function until(holds) {
  while (!holds()) await new Promise((resolve) => setTimeout(resolve, 5))
}

/** Blocks the thread in a handler. */
async function held(ref, options = {}, name = 'hold') {
  const gate = new Int32Array(new SharedArrayBuffer(8))
  const answer = ending(ref.ask(name, gate, options))
  await until(() => Atomics.load(gate, 0) === 1)
  const release = () => {
    Atomics.store(gate, 1, 1)
    Atomics.notify(gate, 1)
  }
  return { answer, release }
}

/** A deadline could pass before a starved thread has started the handler. */
async function abortedOnceStarted(ref, name) {
  const abort = new AbortController()
  const { answer } = await held(ref, { signal: abort.signal }, name)
  abort.abort()
  return answer
}

for (const place of ['in a thread', 'on virtual time'])
  test.serial(`a threaded actor answers, fails and stops like any actor ${place}`, async (t) => {
    const isReal = place === 'in a thread'
    const { system, lines } = await start(t, isReal ? {} : { runtime: manualRuntime() })
    const ref = system.spawn(worker, { name: 'w' })
    t.is((await ref.ask('where')) !== threadId, isReal)

    for (let i = 0; i < 100; i++) ref.tell('note', i)
    t.deepEqual(await ref.ask('seen'), [...Array(100).keys()])
    t.deepEqual(await ref.ask('echo', new Map([[1n, new Date(5)]])), new Map([[1n, new Date(5)]]))
    const leftMs = await ref.ask('remaining', undefined, { timeoutMs: 60_000 })
    t.true(leftMs > 0 && leftMs <= 60_000)

    const mixed = [
      ref.ask('echo', 1),
      ref.ask('echo', () => {}),
      ref.ask('echo', { to: [Symbol()] }),
      ref.ask('other'),
      ref.ask('echo', 2),
    ]
    const unsendable = 'not-sent not-serializable'
    t.deepEqual(await Promise.all(mixed.map(ending)), [1, unsendable, unsendable, 'not-sent unhandled', 2])
    const cause = { cause: { name: 'TypeError', message: 'deep' } }
    t.like(await t.throwsAsync(ref.ask('refuse')), {
      outcome: 'failed',
      reason: 'refused',
      cause: { message: 'no', cause },
    })
    t.like(await t.throwsAsync(ref.ask('throw')), {
      reason: 'handler',
      cause: { causeName: 'RangeError', causeCode: 'E_BOOM', cause },
    })
    t.is((await ref.ask('seen')).length, 100)

    const bytes = new Uint8Array(1024)
    t.deepEqual(await ref.ask('increment', transfer(bytes)), new Uint8Array(1024).fill(1))
    t.is(bytes.length, 0)
    const part = new Uint8Array(8).subarray(4)
    await ref.ask('increment', transfer(part))
    t.deepEqual(part, new Uint8Array(4))

    await ref.ask('log')
    t.regex(lines.join('\n'), /^warn \/user\/w\S* from the thread$/m)
    const ended = new Promise((terminated) => ref.addWatcher({ terminated }))
    ref.tell('stop')
    t.is(await ended, 'stopped')
  })

for (const place of ['in a thread', 'on virtual time']) {
  const startIn = (t) => start(t, place === 'in a thread' ? {} : { runtime: manualRuntime() })

  test.serial(`requests share nothing, and a bad value fails only its own ask ${place}`, async (t) => {
    const { system, failures } = await startIn(t)
    const ref = system.spawn(worker)
    const counter = { n: 0 }
    const bumps = [ref.ask('bump', counter), ref.ask('bump', counter)]
    ref.tell('note', counter)
    void ref.offer('note', counter)
    counter.n = 100
    t.deepEqual(await Promise.all([...bumps, ref.ask('seen')]), [1, 1, [{ n: 0 }, { n: 0 }]])
    t.deepEqual(Object.keys(await ref.ask('echo', Object.assign(Array(1), { named: 1 }))), ['named'])
    t.deepEqual(await ref.ask('buffer'), Buffer.of(97))

    const bytes = transfer(new Uint8Array(8))
    const [first, second] = [ref.ask('increment', bytes), t.throwsAsync(ref.ask('increment', bytes))]
    t.regex((await second).message, /moved already/)
    t.is((await first).length, 8)

    // AVA's thread has a larger stack than a main thread, so one of these depths fails only at deserialization.
    const deep = [5_000, 10_000, 15_000, 100_000].map((depth) => ending(ref.ask('nest', depth).then(() => 'read')))
    const bad = 'unknown not-serializable'
    t.deepEqual(await Promise.all([deep[3], ending(ref.ask('self')), ref.ask('echo', 1)]), [bad, bad, 1])
    t.true((await Promise.all(deep)).every((end) => end === bad || end === 'read'))
    t.deepEqual(failures(), [])
  })

  test.serial(`a threaded actor takes args, and uses refs and ports ${place}`, async (t) => {
    const { system } = await startIn(t)
    const seen = []
    const to = system.spawn(actor('listener', () => ({ progress: (n) => seen.push(n) })))
    const ref = system.spawn(worker, { args: new Map([['to', [to]]]) })
    t.is((await ref.ask('args')).get('to')[0], to)
    t.deepEqual(await ref.ask('report', { padding: Array(1_000).fill({}), to }), [3, 'unhandled', to])
    t.deepEqual(seen, [1, 2, 3])
    const { port1, port2 } = new MessageChannel()
    ref.tell('post', transfer(port2))
    t.deepEqual(await once(port1, 'message'), ['hello'])
  })

  test.serial(`asks fail with the cause while the actor cannot start ${place}`, async (t) => {
    const runtime = place === 'in a thread' ? undefined : manualRuntime()
    const { system } = await start(t, runtime && { runtime })
    const errorOf = async (ask) => (await Promise.all([t.throwsAsync(ask), runtime?.advance(3_000)]))[0]
    const failing = system.spawn(worker, { args: { fails: true } })
    const uncloneable = system.spawn(worker, { args: () => {} })
    await until(() => failing.isFailingToStart)
    for (let i = 0; i < 2; i++) {
      const cause = { message: 'no model', causeCode: 'E_MODEL' }
      t.like(await errorOf(failing.ask('where', undefined, { timeoutMs: 3_000 })), { outcome: 'not-sent', cause })
      t.regex((await errorOf(uncloneable.ask('where'))).message, /args cannot be cloned/)
    }
  })

  test.serial(`offers wait for room below maxQueued ${place}`, async (t) => {
    const { system } = await startIn(t)
    const ref = system.spawn(small)
    await Promise.all(Array.from({ length: 20 }, (_, n) => ref.offer('note', n)))
    await new Promise((resolve) => ref.whenEmpty(resolve))
    t.deepEqual(await ref.ask('seen'), [...Array(20).keys()])
  })
}

test.serial('a blocked handler sees an abort, and a thread that is stuck in a callback is replaced', async (t) => {
  const { system, failures } = await start(t)
  const [ref, stuck] = [system.spawn(worker), system.spawn(impatient)]
  const abort = new AbortController()
  const listener = system.spawn(actor('listener', () => ({ progress: () => abort.abort() })))
  t.is(await ending(ref.ask('untilAborted', listener, { signal: abort.signal })), 'unknown aborted')
  t.deepEqual([await ref.ask('echo', 1), failures()], [1, []])

  await (await held(stuck, {}, 'blockLater')).answer
  const late = new AbortController()
  const waiting = ending(stuck.ask('echo', 1, { signal: late.signal }))
  await until(() => stuck.load === 1)
  late.abort()
  t.deepEqual([await waiting, await stuck.ask('echo', 2), failures()], ['unknown aborted', 2, ['HANDLER_OVERDUE']])
})

test.serial('a misspelled or overridden resource limit causes one warning', async (t) => {
  const { system, lines } = await start(t, { runtime: manualRuntime() })
  process.execArgv.push('--max-old-space-size=4096')
  t.teardown(() => process.execArgv.pop())
  const resourceLimits = { maxOldGenerationSizeMb: 64, stackSizeMB: 8 }
  const limited = threaded(
    import.meta.url,
    actor('limited', () => ({ ping() {} })),
    { resourceLimits },
  )
  for (let i = 0; i < 2; i++) await system.spawn(limited).ask('ping')
  t.is(lines.length, 2)
  t.regex(lines[0], /stackSizeMB.*stackSizeMb/)
  t.regex(lines[1], /--max-old-space-size=\d+ overrides/)
})

for (const supervise of [undefined, alwaysResume])
  test.serial(
    `a crash fails only the running request, and a new thread handles the others in order, with ${supervise?.name ?? 'restarts'}`,
    async (t) => {
      const { system, failures } = await start(t)
      const ref = system.spawn(worker, supervise && { supervise })
      const before = ref.ask('echo', 'before')
      const crash = t.throwsAsync(ref.ask('exit'))
      ref.tell('note', 1)
      const moved = ending(ref.ask('increment', transfer(new Uint8Array(8))))
      const after = [ref.ask('note', 2), ref.ask('seen')]

      t.like(await crash, { outcome: 'unknown', cause: { causeCode: 'THREAD_EXITED' } })
      t.deepEqual(await Promise.all([before, moved, ...after]), ['before', 'not-sent stopped', 2, [1, 2]])
      t.is(await ending(ref.ask('function')), 'unknown not-serializable')
      t.deepEqual(failures(), ['THREAD_EXITED'])
    },
  )

test.serial('a thread that its supervision does not restart fails the waiting requests as not-sent', async (t) => {
  const { system } = await start(t)
  const ref = system.spawn(worker, { supervise: stopOnFailure })
  const ends = watchEnds(system)
  await ends.watch(ref)
  t.deepEqual(await Promise.all([ref.ask('exit'), ref.ask('echo', 1)].map(ending)), [
    'unknown stopped',
    'not-sent stopped',
  ])
  await ends.watch(system.spawn(actor('other', () => ({}))))
  t.deepEqual(ends.log, [`${ref.path} failed`])
})

test.serial(
  'a queued message survives an actor that stops in its thread, and a crash after an interleaved message',
  async (t) => {
    const { system } = await start(t)
    const ref = system.spawn(fragile)
    t.deepEqual(await Promise.all([ref.ask('throw'), ref.ask('echo', 1)].map(ending)), ['failed handler', 1])
    const [crashed, queued] = await Promise.all(
      [ref.ask('exitLater'), ref.ask('echo', 2), ref.ask('where')].map(ending),
    )
    t.deepEqual([crashed, queued], ['unknown stopped', 2])
  },
)

test.serial('a thread that logs in an endless loop does not hold up the timers that end it', async (t) => {
  const { system, failures } = await start(t)
  const ref = system.spawn(impatient)
  t.is(await abortedOnceStarted(ref, 'chatter'), 'unknown aborted')
  t.deepEqual([await ref.ask('echo', 1), failures()], [1, ['HANDLER_OVERDUE']])
})

test.serial('a thread that is woken without room for its log line waits again', async (t) => {
  const { system } = await start(t)
  const buffer = Progress.bufferFor(1)
  const shared = new Int32Array(buffer)
  let isDone = false
  const reserved = system
    .spawn(worker)
    .ask('reserveLogs', buffer)
    .finally(() => (isDone = true))
  for (let wakes = 0; wakes < 2 && !isDone; await new Promise((resolve) => setTimeout(resolve, 5)))
    for (const index of shared.keys()) wakes += Atomics.notify(shared, index)
  t.false(isDone)
  new Progress(buffer).releaseNotice()
  await reserved
})

test.serial('a thread holds at most maxQueued messages, and is restarted when it runs out of memory', async (t) => {
  const { system } = await start(t)
  const ref = system.spawn(small)
  t.deepEqual(await Promise.all([1, 2, 3, 4].map((n) => ending(ref.ask('echo', n)))), [
    1,
    2,
    3,
    'not-sent mailbox-full',
  ])
  t.regex((await t.throwsAsync(ref.ask('fill'))).message, /has exited: .*memory/)
  t.is(await ref.ask('echo', 5), 5)
})

test.serial('an abort ends a thread that waits or spins, but a caller that waits keeps it', async (t) => {
  const { system, failures } = await start(t)
  const ref = system.spawn(impatient)
  const threads = [await ref.ask('where')]
  t.deepEqual([await ref.ask('block', 500), await ref.ask('where')], ['timed-out', threads[0]])
  for (const name of ['hold', 'spin']) {
    t.is(await abortedOnceStarted(ref, name), 'unknown aborted')
    threads.push(await ref.ask('where'))
  }
  t.deepEqual([new Set(threads).size, failures()], [3, ['HANDLER_OVERDUE', 'HANDLER_OVERDUE']])
})

test.serial('a deadline ends a stuck thread, but not one that has deferred the reply', async (t) => {
  const runtime = manualRuntime()
  const { system, failures } = await start(t, { runtime })
  const ref = system.spawn(impatient)
  for (const [name, expected] of Object.entries({ never: [], hang: ['HANDLER_OVERDUE'] })) {
    const answer = ending(ref.ask(name, undefined, { timeoutMs: 50 }))
    await runtime.advance(1_000)
    t.deepEqual([await answer, failures()], ['unknown timeout', expected])
  }
})

test.serial('maxBlockedMs ends a start that hangs, and the next one gets twice the time', async (t) => {
  const { system, events, failures } = await start(t)
  system.spawn(watched, { args: { hangs: true } })
  await until(() => failures().length >= 2)
  t.regex(events.filter(({ type }) => type === 'actor-failed')[1].error.message, /for 400 ms/)
})

test.serial('an ask that expires or is aborted behind a blocked handler never runs', async (t) => {
  const { system } = await start(t)
  const ref = system.spawn(worker)
  const { release } = await held(ref)
  const aborted = ending(ref.ask('note', 'aborted', { signal: AbortSignal.timeout(10) }))
  await Promise.all([aborted, ending(ref.ask('note', 'expired', { timeoutMs: 300 }))])
  await ending(ref.ask('echo', 'a moment later', { timeoutMs: 100 }))
  release()
  t.deepEqual(await ref.ask('seen'), [])
})

test.serial(
  'a stop lets the running handler finish, a drain also the others, and the stop timeout terminates the thread',
  async (t) => {
    const { system } = await start(t)
    const outcomesOf = async (drain, stopTimeoutMs) => {
      const ref = system.spawn(worker, { stopTimeoutMs })
      const { answer, release } = await held(ref)
      const queued = ending(ref.ask('echo', 'queued'))
      await until(() => ref.load === 2)
      const stopped = system.stop(ref, { drain })
      await until(() => drain || ref.cell.queued > 0)
      if (stopTimeoutMs > 100) release()
      await stopped
      return Promise.all([answer, queued])
    }
    t.deepEqual(await outcomesOf(false, 60_000), [undefined, 'not-sent stopped'])
    t.deepEqual(await outcomesOf(true, 60_000), [undefined, 'queued'])
    t.deepEqual(await outcomesOf(true, 100), ['unknown stopped', 'not-sent stopped'])
  },
)

test.serial('a module that does not define the actor fails its askers with the reason', async (t) => {
  const { system } = await start(t)
  const stray = threaded(
    'data:text/javascript,',
    actor('stray', () => ({ echo: (n) => n })),
  )
  const error = await t.throwsAsync(system.spawn(stray, { supervise: stopOnFailure }).ask('echo', 1))
  t.like(error, { outcome: 'not-sent' })
  t.regex(error.message, /does not call threaded\(import\.meta\.url, \.\.\.\) for "stray"/)
  t.regex(
    (await t.throwsAsync(system.spawn(twins[0], { supervise: stopOnFailure }).ask('where'))).message,
    /only threaded actor of its protocol/,
  )
  const missing = threaded(
    join(bundled, 'missing.mjs'),
    actor('missing', () => ({})),
  )
  await t.throwsAsync(system.spawn(missing).ask('any'), { message: /Cannot find module '.*missing\.mjs'$/ })
  t.throws(() => threaded('./worker.ts', worker), { code: 'INVALID_OPTION' })
  t.throws(() => transfer({}, [new Uint8Array(1)]), { code: 'INVALID_OPTION' })
})

/** Starts a thread under Jest, whose module fails with its findings. That saves compiling Troupe. */
async function findingsUnderJest(t, parent, level) {
  const { system } = await start(t)
  const folder = realpathSync(mkdtempSync(join(parent, '.threads-')))
  process.env.JEST_WORKER_ID = '1'
  t.teardown(() => {
    delete process.env.JEST_WORKER_ID
    rmSync(folder, { recursive: true })
  })
  const file = join(folder, 'typed.ts')
  writeFileSync(join(folder, 'package.json'), '{}')
  writeFileSync(join(folder, 'level.ts'), level)
  writeFileSync(file, "import { Level } from './level'; throw new Error([Level.High, __filename].join())")
  const typed = threaded(
    file,
    actor('typed', () => ({})),
  )
  const { message } = await t.throwsAsync(system.spawn(typed).ask('any'))
  return message.replace(file, 'FILE')
}

const ENUM = 'export enum Level { High = 7 }'

test.serial('under a test runner, a thread compiles its module with tsx if that is installed', async (t) => {
  const besideTsx = fileURLToPath(new URL('../..', import.meta.url))
  t.regex(await findingsUnderJest(t, besideTsx, ENUM), /7,FILE$/)
})

test.serial('without tsx, a thread strips types, and has __filename and imports without extensions', async (t) => {
  t.regex(
    await findingsUnderJest(
      t,
      tmpdir(),
      '#!/usr/bin/env node\nconst __filename: number = 7\nexport const Level = { High: __filename }',
    ),
    /7,FILE$/,
  )
})

test.serial('without tsx, the error for an enum or a type imported as a value says to install it', async (t) => {
  for (const level of [ENUM, 'export interface Level {}'])
    t.regex(await findingsUnderJest(t, tmpdir(), level), /install tsx/)
})

test.serial('a view reaches a thread and returns without the rest of its buffer, at any depth', async (t) => {
  const { system } = await start(t)
  const ref = system.spawn(worker)
  const sizesOf = ({ small, list: [part], map }) => [small, part, map.get(1)].map(({ buffer }) => buffer.byteLength)
  const floats = new Float64Array([1, 2, 3, 4, 5]).subarray(0, 3)
  const views = {
    small: Buffer.from('key'),
    list: [floats.subarray(1)],
    map: new Map([[1, new DataView(floats.buffer, 8, 4)]]),
  }

  const echoed = await ref.ask('echo', views)
  t.deepEqual(sizesOf(echoed), [3, 16, 4])
  t.deepEqual([Buffer.from(echoed.small).toString(), echoed.list[0]], ['key', new Float64Array([2, 3])])
  t.is((await ref.ask('echo', Buffer.from('key'))).buffer.byteLength, 3)
  const { error } = await ref.ask('echo', { error: new RangeError('no', { cause: { body: Buffer.from('key') } }) })
  t.like(error, { name: 'RangeError', message: 'no', cause: { body: { buffer: { byteLength: 3 } } } })
  t.is((await ref.ask('smallBuffer')).bytes.buffer.byteLength, 3)
})

test.serial('a view keeps its buffer if that is shared, moved, sent too or covered by views', async (t) => {
  const { system } = await start(t)
  const ref = system.spawn(worker)
  const shared = new Uint8Array(new SharedArrayBuffer(8), 4)
  await ref.ask('increment', shared)
  t.deepEqual([...shared], [1, 1, 1, 1])

  const { buffer } = new Uint8Array(8)
  const both = await ref.ask('echo', { buffer, view: new Uint8Array(buffer, 4) })
  t.is(both.view.buffer, both.buffer)
  const [first, second] = await ref.ask('echo', [new Uint8Array(buffer, 0, 6), new Uint8Array(buffer, 2)])
  t.is(first.buffer, second.buffer)
  await ref.ask('note', transfer({ view: new Uint8Array(buffer, 4) }, [buffer]))
  t.true(buffer.detached)
})

test.serial('a process stays alive until its thread has handled a tell, and then exits without a stop', async (t) => {
  const urlOf = (file) => JSON.stringify(new URL(file, import.meta.url).href)
  const program = `
    const { createSystem } = await import(${urlOf('../index.ts')})
    const { worker } = await import(${urlOf('../testing/threads/worker.ts')})
    const system = await createSystem({ name: 'a', log: (_level, _path, message) => console.log(message) })
    const ref = system.spawn(worker)
    ref.tell('block', 300)
    ref.tell('log')`
  const args = [...nodeOptions, '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 120_000 })
  t.regex(stdout, /^from the thread$/m)
})

slowTest('a handler may block for longer than the limits of heartbeats and overdue handlers', async (t) => {
  const { system, failures } = await start(t)
  const ref = system.spawn(worker)
  const first = await ref.ask('where')
  await ref.ask('block', 35_000)
  t.deepEqual([await ref.ask('where'), failures()], [first, []])
})

test.serial('a child in a thread survives a failed request', async (t) => {
  const { system } = await start(t)
  t.true(await system.spawn(worker).ask('childSurvives'))
})

test.serial('the waiting tells of a thread hold at most 256 MiB, and an offer waits for them (law 28)', async (t) => {
  const { system, lines } = await start(t)
  const ref = system.spawn(worker)
  const text = 'x'.repeat(64 * 1024 * 1024)
  const accepted = Array.from({ length: 6 }, () => ref.tell('remaining', { text }))
  t.deepEqual(accepted, [true, true, true, true, false, false])
  t.regex(lines.join(), /"remaining" .* dead letter \(mailbox-full\)/)
  await ref.offer('remaining')
  await ref.ask('remaining')
  t.true(ref.tell('remaining', { text }))
})
