// [slow]
import test from 'ava'
import { Child, Flow, Stage } from '../testing/stage.ts'

/** Each run records its input, and waits for a signal if that starts with "hold". */
async function stageOf(options = {}) {
  const begins = []
  const stage = await Stage.start(async (ctx, input) => {
    await ctx.step('begin', () => void begins.push(input))
    if (String(input).startsWith('hold')) await ctx.waitFor('go')
    return ctx.now()
  }, options)
  const start = (id, input, plan) => stage.during(stage.runs.start(id, input, plan))
  const finish = async (id) => {
    await stage.during(stage.runs.get(id).signal('go'))
    await stage.world.advance(500)
  }
  return { stage, begins, start, finish, advance: (ms) => stage.world.advance(ms) }
}

test('a delayed run waits through a restart, keeps its signals, and reads the time of its begin', async (t) => {
  const { stage, begins, start, finish, advance } = await stageOf()
  await start('r', 'hold', { delayMs: 60_000 })
  await stage.deploy()
  await finish('r')
  const { startedMs, waitsFor } = await stage.status()
  t.deepEqual([waitsFor, begins, await stage.ids({ status: 'waiting' })], ['delay', [], ['r']])
  await advance(60_000)
  t.true((await stage.result()) >= startedMs + 60_000)
})

test('a cancel ends a run that waits, and starts no step', async (t) => {
  const { stage, begins, start, advance } = await stageOf()
  await start('r', 'x', { at: new Date(stage.system.clock.wall() + 5_000) })
  await stage.during(stage.run.cancel())
  await advance(10_000)
  t.like(await stage.status(), { status: 'cancelled', waitsFor: undefined })
  t.deepEqual(begins, [])
})

test('debounceMs merges starts, for at most maxWaitMs, and loses no input', async (t) => {
  const { begins, start, advance } = await stageOf()
  const answers = []
  for (let i = 0; i < 6; i++) {
    answers.push(await start('r', i, { debounceMs: 3_000, maxWaitMs: 7_000 }))
    await advance(2_000)
  }
  await advance(3_000)
  t.deepEqual(begins, [3, 5])
  t.deepEqual(answers, [true, false, false, false, true, false])
})

test('a start with replace follows a run that has begun, also after a restart', async (t) => {
  const { stage, begins, start } = await stageOf()
  await start('r', 'hold')
  t.deepEqual([await start('r', 'b', { replace: true }), await start('r', 'c', { replace: true })], [true, false])
  await stage.deploy()
  t.like(await stage.status(), { hasReplacement: true })
  await stage.during(stage.run.signal('go'))
  for (let i = 0; i < 20; i++) t.false(await start('r', 'c'))
  await stage.world.advance(500)
  t.deepEqual(begins, ['hold', 'c'])
  t.deepEqual(await stage.timeline(), ['step begin completed'])
})

test('a replacement with another group leaves its line, and joins the other one (W9)', async (t) => {
  const { begins, start, finish } = await stageOf()
  for (const group of 'ab') await start(group, `hold ${group}`, { group })
  await start('r', 'old', { group: 'a' })
  await start('r', 'new', { group: 'b', replace: true })
  await finish('a')
  t.deepEqual(begins, ['hold a', 'hold b'])
  await finish('b')
  t.deepEqual(begins, ['hold a', 'hold b', 'new'])
})

test('runs beyond runConcurrency wait in order, also across a restart, a cancel and a retry (W9)', async (t) => {
  const { stage, begins, start, finish, advance } = await stageOf({ runConcurrency: 2 })
  for (const id of 'edcba') await start(id, `hold ${id}`)
  await advance(200_000)
  t.deepEqual(begins, ['hold e', 'hold d'])
  t.like(await stage.status('c'), { waitsFor: 'slot' })
  await stage.deploy()
  await stage.during(stage.runs.get('c').cancel())
  await stage.during(stage.runs.get('c').retry())
  for (const id of 'edb') await finish(id)
  t.deepEqual(begins, ['hold e', 'hold d', 'hold b', 'hold a', 'hold c'])
})

test('the runs of a group take turns, and hold up no other group (W9)', async (t) => {
  const { begins, start, finish, advance } = await stageOf({ runConcurrency: 2 })
  for (const id of ['a1', 'a2', 'a3', 'b1']) await start(id, `hold ${id}`, { group: id[0] })
  await advance(500)
  t.deepEqual(begins, ['hold a1', 'hold b1'])
  for (const id of ['b1', 'a1']) await finish(id)
  t.deepEqual(begins, ['hold a1', 'hold b1', 'hold a2'])
})

test('a semaphore takes back a slot that no run holds, and then leaves no row', async (t) => {
  const { stage, begins, start, advance } = await stageOf()
  const semaphore = '$troupe/slots/g'
  await stage.during(stage.runs.entities.get(semaphore).ask('$acquire', { semaphore, run: 'lost', ticket: 'old' }))
  await start('r', 'x', { group: 'g' })
  await advance(62_000)
  t.deepEqual(begins, ['x'])
  t.is(await stage.during(stage.runs.entities.count({ prefix: semaphore })), 0)
})

test('a descendant of a run of the same workflow needs no slot', async (t) => {
  const code = (ctx, depth) =>
    depth === 0 ? Promise.resolve('leaf') : ctx.child('inner', depth === 1 ? Flow : Child, depth - 1)
  const stage = await (await Stage.start(code, { runConcurrency: 1 }, code)).begin(2)
  t.is(await stage.result(), 'leaf')
})

test('start rejects options that contradict each other', async (t) => {
  const { stage, start } = await stageOf()
  for (const plan of [{ at: 1, delayMs: 1 }, { maxWaitMs: 1 }, { group: '' }, { at: new Date('x') }, { deadlineMs: 0 }])
    await t.throwsAsync(start('r', 1, plan), { code: 'INVALID_OPTION' })
  await t.throwsAsync(stage.runs.run('r', 1, { replace: true }), { code: 'INVALID_OPTION' })
})

test('list finds runs by attribute and by time, the newest first and in pages', async (t) => {
  const { stage, start, advance } = await stageOf({ attributes: { size: (input) => input.length } })
  for (const [id, input] of Object.entries({ b: 'hold', a: 'four', d: 'three', c: null })) await start(id, input)
  await advance(500)
  t.deepEqual(await stage.ids({ attributes: { size: 4 } }), ['a', 'b'])
  t.deepEqual(await stage.ids({ attributes: { size: '4' }, status: 'running' }), ['b'])
  t.deepEqual(await stage.ids({ newestFirst: true, limit: 2 }), ['c', 'd'])
  t.deepEqual(await stage.ids({ before: await stage.status('d') }), ['a', 'b'])
  t.regex(stage.log.join(), /run "c" of flow lacks the attribute "size"/)
  for (const attributes of [{ colour: 'red' }, { size: undefined }, { size: 'x'.repeat(201) }])
    await t.throwsAsync(stage.ids({ attributes }), { code: 'INVALID_OPTION' })
})

test('a schedule with overlap "skip" starts no run beside its previous one', async (t) => {
  const { stage, begins, finish, advance } = await stageOf()
  await stage.during(stage.runs.schedule('sync', 'hold', { everyMs: 10_000, overlap: 'skip' }))
  await advance(40_000)
  t.like((await stage.during(stage.runs.schedules().next())).value, { overlap: 'skip', skipped: 3 })
  await finish((await stage.ids({}))[0])
  await advance(10_000)
  t.is(begins.length, 2)
})

for (const times of [{ everyMs: 60_000 }, { cron: '* * * * *' }])
  test(`a paused schedule with ${Object.keys(times)} stays paused when it is set again, and skips the missed times`, async (t) => {
    const { stage, begins, advance } = await stageOf()
    await stage.during(stage.runs.schedule('sync', 'x', { cron: '*/2 * * * *' }))
    t.true(await stage.during(stage.runs.pauseSchedule('sync')))
    t.false(await stage.during(stage.runs.pauseSchedule('missing')))
    await stage.deploy()
    await stage.during(stage.runs.schedule('sync', 'x', times))
    await advance(200_000)
    t.like((await stage.during(stage.runs.schedules().next())).value, { isPaused: true })
    t.true(await stage.during(stage.runs.resumeSchedule('sync')))
    await advance(60_000)
    t.is(begins.length, 1)
  })
