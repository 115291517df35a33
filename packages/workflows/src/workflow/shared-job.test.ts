// [slow]
import { statusParts } from '@troupe/core/internal/operations'
import test from 'ava'
import { fail, never, Stage } from '../testing/stage.ts'

const range = (count) => Array.from({ length: count }, (_, i) => i)

/** A run with parallel steps, which record their starts. */
async function fanOut(count, work, options = {}, stepOptions = {}) {
  const starts = []
  const wait = (ms) => new Promise((resolve) => stage.system.after(ms, resolve))
  const step = (ctx, i) => ctx.step(`${i}`, (attempt) => starts.push(i) && work(i, wait, attempt), stepOptions)
  const stage = await Stage.start((ctx) => Promise.all(range(count).map((i) => step(ctx, i))), options)
  await stage.begin()
  const jobs = async () => {
    const { keyed } = [...stage.system.extension(statusParts)].find(({ kind }) => kind === 'entities')
    return (await stage.during(keyed.saved('r', {}))).alarms.length
  }
  return { stage, starts, jobs }
}

test('a run has few jobs, however many of its steps are open [release]', async (t) => {
  const { stage, starts, jobs } = await fanOut(700, (i, wait) => wait(1_000 + 10 * i).then(() => i))
  t.is(starts.length, 500)
  t.is(await jobs(), 9)
  await stage.world.advance(4_000)
  t.true((await jobs()) <= 9)
  t.deepEqual(await stage.result(), range(700))
  t.is(starts.length, 700)
})

test('steps that share a job are retried, and are repeated after a crash (W2)', async (t) => {
  const work = (i, wait, { attempt }) => (i === 15 && attempt === 1 ? fail('flaky') : wait(i % 2 === 0 ? 0 : 5_000))
  const { stage, starts } = await fanOut(20, work)
  await stage.world.advance(2_000)
  await stage.deploy()
  await stage.result()
  t.deepEqual(
    [14, 15, 17].map((i) => starts.filter((one) => one === i).length),
    [1, 3, 2],
  )
})

test('a graceful stop finishes the steps that share a job, and starts none that wait for a slot', async (t) => {
  const { stage, starts } = await fanOut(40, (_, wait) => wait(3_000), { concurrency: 12 })
  await stage.during(stage.world.stop('a'))
  t.is(starts.length, 12)
  await stage.during(stage.world.boot('a'))
  await stage.result()
  t.is(starts.length, 40)
})

test('a cancel waits for the steps that share a job before it undoes them (W4)', async (t) => {
  const events = []
  const work = (_, wait) => wait(3_000).then(() => events.push('done'))
  const { stage } = await fanOut(20, work, {}, { undo: () => events.push('undo') })
  await stage.during(stage.run.cancel())
  await stage.error(t)
  t.deepEqual(events, [...Array(20).fill('done'), ...Array(20).fill('undo')])
})

test('a terminated run keeps no shared job', async (t) => {
  const { stage, jobs } = await fanOut(20, never, { keepMs: Infinity })
  await stage.during(stage.run.terminate())
  t.is(await jobs(), 0)
})
