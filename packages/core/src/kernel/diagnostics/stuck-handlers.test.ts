import test from 'ava'
import { manualRuntime } from '../../host/manual.ts'
import { StuckHandlers } from './stuck-handlers.ts'

test('handlers that have ended are dropped before the next check, and a stuck one among them is reported once', async (t) => {
  const time = manualRuntime(1)
  const reported = []
  const stuck = new StuckHandlers(1_000, time, ({ path }) => reported.push(path))
  const handlers = Array.from({ length: 1_000 }, (_, i) => ({
    path: `/${i}`,
    pending: 'work',
    sinceMs: 0,
    queued: 0,
    watched: false,
  }))
  for (const handler of handlers) {
    stuck.add(handler)
    if (handler.path !== '/7') handler.pending = null
  }

  t.true(handlers.filter(({ watched }) => watched).length < 100)
  await time.advance(3_000)
  t.deepEqual(reported, ['/7'])
})
