import { getEventListeners } from 'node:events'
import test from 'ava'
import { manualRuntime } from '../../host/manual.ts'
import { Attempt } from './attempt.ts'

const never = (): Promise<never> => new Promise(() => {})

test('an attempt that times out rejects, and aborts its signal with the same error', async (t) => {
  const runtime = manualRuntime()
  const attempt = new Attempt()
  const failure = t.throwsAsync(
    attempt.run(never, { timers: runtime.scheduler, timeoutMs: 10, error: () => new Error('late') }),
  )
  await runtime.advance(9)
  t.false(attempt.isAborted)
  await runtime.advance(1)
  t.is(attempt.signal.reason, await failure)
})

test('an aborted attempt waits for its work, and keeps the first reason', async (t) => {
  const attempt = new Attempt()
  const result = attempt.run(async () => 'done')
  attempt.abort(new Error('first'))
  attempt.abort(new Error('second'))
  t.is(await result, 'done')
  t.is(attempt.signal.reason.message, 'first')
})

test('an attempt that has ended has no timer, no listener, and creates no unread error', async (t) => {
  const runtime = manualRuntime()
  const { signal } = new AbortController()
  const attempt = new Attempt()
  attempt.follow(signal)
  const thrower = (): never => {
    throw new Error('failed')
  }
  const limit = { timers: runtime.scheduler, timeoutMs: 10, error: () => new Error('late') }
  await t.throwsAsync(attempt.run(thrower, limit), { message: 'failed' })
  await runtime.advance(10)
  t.false(attempt.isAborted)
  t.deepEqual(getEventListeners(signal, 'abort'), [])
  attempt.giveUp(() => t.fail())
})

test('an attempt gives up with the reason of a signal that it follows', async (t) => {
  const controller = new AbortController()
  const running = new Attempt()
  running.follow(controller.signal)
  const result = running.run(never)
  controller.abort(new Error('stopped'))
  await t.throwsAsync(result, { message: 'stopped' })

  const late = new Attempt()
  late.follow(controller.signal)
  await t.throwsAsync(
    late.run(() => t.fail()),
    { message: 'stopped' },
  )
})
