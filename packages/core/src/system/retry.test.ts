import test from 'ava'
import { manualRuntime } from '../host/manual.ts'
import { AskError, actor, createSystem, protocol } from '../index.ts'
import { logRetry, retry } from './retry.ts'

async function start() {
  const runtime = manualRuntime()
  const lines = []
  const log = (level, _path, message) => lines.push(`${level}: ${message}`)
  const system = await createSystem({ name: 'a', runtime, log })
  const times = []
  const failing = (failures, error = new Error('no space')) => {
    const sinceMs = system.clock.now()
    return async () => {
      if (times.push(system.clock.now() - sinceMs) <= failures) throw error
      return 'done'
    }
  }
  return { runtime, system, lines, times, failing }
}

test('retry doubles its pause up to the maximum, and returns the first result', async (t) => {
  const { runtime, system, times, failing } = await start()
  const result = retry(system, failing(4), { what: 'cannot save', delayMs: 10, maxDelayMs: 30 })
  await runtime.advance(1_000)
  t.is(await result, 'done')
  t.deepEqual(times, [0, 10, 30, 60, 90])
})

test('retry starts no attempt while one is still running', async (t) => {
  const { runtime, system } = await start()
  let attempts = 0
  const slow = () => new Promise((resolve) => system.after(60_000, () => resolve(++attempts)))
  const result = retry(system, slow, { what: 'cannot send', untilMs: system.clock.now() + 1_000 })
  await runtime.advance(120_000)
  t.is(await result, 1)
  t.is(attempts, 1)
})

test('retry rejects with the last error at its deadline, and with a final error immediately', async (t) => {
  const { runtime, system, times, failing } = await start()
  const late = retry(system, failing(99), { what: 'cannot save', untilMs: system.clock.now() + 120 })
  const rejected = t.throwsAsync(late, { message: 'no space' })
  await runtime.advance(120)
  await rejected
  t.deepEqual(times.splice(0), [0, 50, 100])
  await t.throwsAsync(retry(system, failing(99), { what: 'cannot save', isFinal: () => true }), { message: 'no space' })
  t.is(times.length, 1)
})

test('retry ends with null when its result is no longer needed', async (t) => {
  const { runtime, system, times, failing } = await start()
  let isOver = false
  const result = retry(system, failing(99), { what: 'cannot save', isOver: () => isOver })
  await runtime.advance(60)
  isOver = true
  await runtime.advance(1_000)
  t.is(await result, null)
  t.deepEqual(times, [0, 50])
})

test('retry warns of an unexpected error, ever more rarely, and not of a failed ask', async (t) => {
  const { runtime, system, lines, times, failing } = await start()
  void retry(system, failing(3, new AskError('/a', 'get', 'unknown', 'timeout', 'late')), { what: 'cannot ask' })
  await runtime.advance(1_000)
  times.length = 0
  void retry(system, failing(7), { what: 'cannot save' })
  await runtime.advance(1_000)
  const warnings = lines.filter((line) => line.startsWith('warn'))
  t.is(warnings.length, 3)
  t.true(warnings.every((line) => line.includes('cannot save; retrying')))
})

test('retry in an actor ends when the actor stops', async (t) => {
  const { runtime, system, times, failing } = await start()
  const saver = actor(protocol('saver'), (ctx) => {
    ctx.task(() => retry(ctx, failing(99), { what: 'cannot save' }))
    return {}
  })
  const ref = system.spawn(saver)
  await runtime.advance(60)
  void system.stop(ref)
  await runtime.advance(1_000)
  t.is(times.length, 2)
})

test('an expected failure is a warning once it has lasted a minute, and not when it recurs after a pause', async (t) => {
  const { runtime, system, lines } = await start()
  const failEvery = async (gapMs, times, options) => {
    for (let i = 0; i < times; i++) {
      logRetry(system, new Error('no leader'), { isExpected: true, ...options })
      await runtime.advance(gapMs)
    }
    return lines.splice(0).filter((line) => line.startsWith('warn'))
  }
  t.deepEqual(await failEvery(1_000, 60, { what: 'cannot save' }), [])
  t.deepEqual(await failEvery(1_000, 1, { what: 'cannot save' }), ['warn: cannot save; still retrying after 60 s'])
  const later = await failEvery(1_000, 500, { what: 'cannot save' })
  t.deepEqual(
    later.map((line) => Number(/after (\d+) s/.exec(line)[1])),
    [120, 240, 480],
  )
  t.deepEqual(await failEvery(90_000, 9, { what: 'cannot read' }), [])
  t.is((await failEvery(600_000, 3, { what: 'cannot compare', maxDelayMs: 600_000 })).length, 1)
})

test('retry warns of an expected failure whose attempts take more than a minute', async (t) => {
  const { runtime, system, lines } = await start()
  const timeOut = () => new Promise((_, reject) => system.after(90_000, () => reject(new Error('no answer'))))
  void retry(system, timeOut, { what: 'cannot save', isExpected: true })
  await runtime.advance(300_000)
  t.deepEqual(
    lines.filter((line) => line.startsWith('warn')),
    ['warn: cannot save; still retrying after 180 s'],
  )
})

test('work that succeeds after each expected failure causes no warning', async (t) => {
  const { runtime, system, lines, times, failing } = await start()
  for (let i = 0; i < 10; i++) {
    times.length = 0
    const result = retry(system, failing(1), { what: 'cannot save', isExpected: true })
    await runtime.advance(20_000)
    await result
  }
  t.notRegex(lines.join(), /warn/)
})
