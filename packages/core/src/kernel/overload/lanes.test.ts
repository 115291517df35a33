import test from 'ava'
import { manualRuntime } from '../../host/manual.ts'
import { Lanes } from './lanes.ts'

test('a lane that spaces its starts continues under fake timers', async (t) => {
  const { clock, scheduler, advance } = manualRuntime()
  let busyMs = 0
  const lanes = new Lanes(
    { ...clock, busyMs: () => (busyMs += 10) },
    { ...scheduler, after: () => ({ cancel() {} }), afterRealTime: scheduler.after },
    {
      serve: (lane) => (lane.tasks.size > 0 ? lanes.runTask(lane.kind, lane.tasks.shift()) : lanes.close(lane)),
      switched() {},
      checkClockSoon() {},
    },
  )
  for (let i = 0; i < 4; i++) lanes.continued('jobs', '', 0)
  const starts = []
  for (let i = 0; i < 3; i++) lanes.runInTurn('jobs', async () => starts.push(clock.now()))
  lanes.timesContinuations = false
  await advance(30)
  t.deepEqual(starts, [0, 9, 18])
})

test('many tasks of a kind start together only while their promise reactions are cheap', async (t) => {
  const { clock, scheduler, advance } = manualRuntime()
  let nowMs = 0
  const lanes = new Lanes({ ...clock, now: () => nowMs }, scheduler, {
    serve: (lane) => lanes.close(lane),
    switched() {},
    checkClockSoon() {},
  })
  const startedOf100 = async (kind, costMs) => {
    const task = () => Promise.resolve().then(() => (nowMs += costMs))
    lanes.beginSlice()
    const started = Array.from({ length: 100 }, () => lanes.runInTurn(kind, task)).filter(Boolean)
    await advance(1)
    return started.length
  }
  t.is(await startedOf100('mails', 0.01), 8)
  t.is(await startedOf100('mails', 0.01), 64)
  t.is(await startedOf100('videos', 10), 8)
  t.is(await startedOf100('videos', 10), 8)
  await startedOf100('mails', 10)
  t.is(await startedOf100('mails', 10), 8)
})
