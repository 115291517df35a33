import test from 'ava'
import { Lanes } from './lanes.ts'
import { manualRuntime } from './manual.ts'

test('a lane that spaces its starts continues under fake timers', async (t) => {
  const { clock, scheduler, advance } = manualRuntime()
  let busyMs = 0
  const lanes = new Lanes(
    { ...clock, busyMs: () => (busyMs += 10) },
    { ...scheduler, after: () => ({ cancel() {} }), afterRealTime: scheduler.after },
    {
      serve: (lane) => (lane.tasks.size > 0 ? lanes.runTask(lane.kind, lane.tasks.shift()) : lanes.close(lane)),
      switched() {},
      lookSoon() {},
    },
  )
  for (let i = 0; i < 4; i++) lanes.continued('jobs')
  const starts = []
  for (let i = 0; i < 3; i++) lanes.runInTurn('jobs', async () => starts.push(clock.now()))
  lanes.timesContinuations = false
  await advance(30)
  t.deepEqual(starts, [0, 9, 18])
})
