import { createSystem } from '@troupe/core'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { overloadOf } from '../../engine/scheduler.ts'
import { EngineError } from '../../rows/errors.ts'
import { retried } from './keyspace-writes.ts'

test('a query that waits for a restore fails with that reason, although its last attempt is refused', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const refuse = () => Promise.reject(overloadOf({ name: 'the engine' }))
  let attempts = 0
  const query = () => (++attempts === 1 ? Promise.reject(new EngineError('restoring', 'being restored')) : refuse())
  const untilMs = system.clock.now() + 3_000

  await t.throwsAsync(within(runtime, retried({ system }, untilMs, query)), { message: /being restored/ })
  await t.throwsAsync(within(runtime, retried({ system }, untilMs, refuse)), { message: /overloaded/ })
})
