// [slow]
// The cells of "States and events" in docs/workflows.md that the scenario run-programs does not reach.
import test from 'ava'
import { FinalError } from '../index.ts'
import { Child, fail, ONCE, reject, Stage } from '../testing/stage.ts'

const holding = (begins) => async (ctx, input) => {
  await ctx.step('begin', () => void begins.push(input))
  return ctx.waitFor('go')
}

for (const action of ['cancel', 'terminate']) {
  test(`${action} of a parent begins none of its waiting children (W10)`, async (t) => {
    const begins = []
    const parent = (ctx) => Promise.all(Array.from({ length: 12 }, (_, i) => ctx.child(`${i}`, Child, i)))
    const stage = await (await Stage.start(parent, { runConcurrency: 2 }, holding(begins))).begin()
    await stage.world.advance(1_000)
    await stage.during(stage.run[action]())
    await stage.world.advance(2_000)
    t.deepEqual([begins.length, (await stage.during(stage.children.counts())).cancelled], [2, 12])
  })

  test(`a loop of ${action} begins only the run that it spares (W10)`, async (t) => {
    const begins = []
    const stage = await Stage.start(holding(begins), { runConcurrency: 1 })
    for (const id of 'abcdef') await stage.during(stage.runs.start(id, id))
    for (const id of 'abcde') {
      await stage.world.advance(100)
      await stage.during(stage.runs.get(id)[action]())
    }
    await stage.world.advance(500)
    t.deepEqual(begins, ['a', 'f'])
  })
}

test('each reaches the holder of a slot while its actions await the results of waiting runs', async (t) => {
  const stage = await Stage.start(holding([]), { runConcurrency: 1 })
  for (const id of 'abc') await stage.during(stage.runs.start(id, id))
  await stage.world.advance(500)
  const approve = (run) => run.signal('go').then(() => run.result())
  t.like(await stage.during(stage.runs.each({}, approve)), { done: 3, failed: 0 })
})

test('a repeated signal does not reach a replacement, and a repeated start keeps its signal (W10)', async (t) => {
  const stage = await Stage.start((ctx) => ctx.waitFor('go', { timeoutMs: 100 }))
  const start = (input) => stage.during(stage.runs.start('r', input, { debounceMs: 1_000 }))
  const signal = (id) => stage.during(stage.run.signal('go', id, { id }))
  for (const input of [5, 900]) {
    await start(input)
    await signal('first')
  }
  t.is(await stage.result(), null)
  await start(7)
  for (const id of ['first', 'second']) await signal(id)
  await start(7)
  t.is(await stage.result(), 'second')
})

test('a blocking step is attempted at growing intervals, unless its result cannot be saved (W11)', async (t) => {
  const attempts = { send: 0, save: 0 }
  const send = () => ++attempts.send && fail('down')
  const save = () => ++attempts.save && (() => {})
  const code = (ctx) => Promise.all([ctx.step('save', save), ctx.step('send', send, ONCE)])
  const stage = await (await Stage.start(code, { runConcurrency: 1 })).begin()
  await stage.world.advance(100_000)
  t.deepEqual(attempts, { send: 4, save: 1 })
})

test('a run that a bug has blocked frees its slot, and waits for one after the fix (W9, W11)', async (t) => {
  const begins = []
  const code = holding(begins)
  const stage = await Stage.start((ctx, id) => (id === 'r' ? fail('bug') : code(ctx, id)), {
    runConcurrency: 1,
  })
  for (const id of 'rs') await stage.during(stage.runs.start(id, id))
  await stage.world.advance(3_000)
  await stage.deploy(code)
  await stage.world.advance(10_000)
  t.like(await stage.status(), { status: 'running', wait: { limit: 'runConcurrency' } })
  t.deepEqual(begins, ['s'])
  await stage.during(stage.runs.get('s').signal('go'))
  await stage.world.advance(500)
  t.deepEqual(begins, ['s', 'r'])
})

test('a lowered deadline spares open runs', async (t) => {
  const stage = await (await Stage.start(holding([]), { deadlineMs: 10_000 })).begin()
  stage.options = { deadlineMs: 1_000 }
  await stage.deploy()
  t.regex((await stage.error(t)).message, /deadline of 10000 ms/)
})

test('a retried run that has left memory in line can fail again', async (t) => {
  const code = async (ctx) => {
    await ctx.waitFor('go')
    throw new FinalError('no')
  }
  const stage = await (await Stage.start(code, { runConcurrency: 1 })).begin()
  await stage.during(stage.runs.start('s', null))
  await stage.during(stage.run.signal('go'))
  await stage.during(stage.run.retry())
  await stage.deploy()
  await stage.during(stage.runs.get('s').signal('go'))
  t.is((await stage.error(t)).reason, 'failed')
})

test('one retry repeats all failures in nested errors, and no handled one (W8)', async (t) => {
  const calls = []
  const code = async (ctx) => {
    const step = (name) => ctx.step(name, () => calls.push(name) <= 3 && reject('down'), ONCE).catch((error) => error)
    const [, a, b] = await Promise.all(['handled', 'a', 'b'].map(step))
    await ctx.step('report', () => {})
    if (a || b) throw new Error('outer', { cause: new AggregateError([a, new Error('inner', { cause: b })]) })
  }
  const stage = await (await Stage.start(code)).begin()
  await stage.during(stage.run.retry())
  await stage.result()
  t.deepEqual(calls.slice(3), ['a', 'b'])
})

test('a child refuses the options that would have no effect', async (t) => {
  const code = (ctx, options) => ctx.child('part', Child, null, options)
  const stage = await Stage.start(code, {}, async () => 1)
  const all = { group: 'g', delayMs: 1, at: 1, replace: true, debounceMs: 1, deadlineMs: 1, timeoutMs: 1, attempts: 1 }
  for (const [name, value] of Object.entries(all))
    await t.throwsAsync(stage.during(stage.runs.run(name, { [name]: value })), {
      message: new RegExp(`cannot start.*"${name}"`),
    })
})

test('ctx.now stays the same in each replay of a run that was blocked before its first call', async (t) => {
  const stage = await (await Stage.start(() => fail('bug'), { runConcurrency: 1 })).begin()
  await stage.deploy(async (ctx) => {
    const nowMs = ctx.now()
    const savedMs = await ctx.step('save', () => nowMs)
    await ctx.waitFor('go')
    return nowMs - savedMs
  })
  await stage.during(stage.run.retry())
  await stage.world.advance(500)
  await stage.restart(t)
  await stage.during(stage.run.signal('go'))
  t.is(await stage.result(), 0)
})

for (const waitMs of [5_000, 30_000])
  test(`a run of 0.2.0 keeps the rest of its deadline through ${waitMs} ms in line (W11)`, async (t) => {
    let isDown = true
    const code = async (ctx) => {
      await ctx.step('send', () => isDown && ctx.key === 'r' && fail('down'), ONCE)
      await ctx.waitFor('go')
    }
    const stage = await Stage.start(code, { runConcurrency: 1 })
    await stage.during(stage.runs.start('r', null, { deadlineMs: 20_000 }))
    await stage.during(stage.runs.start('s', null))
    await stage.world.advance(500)
    await stage.editHistory((_, state) => delete state.deadline)
    isDown = false
    await stage.world.advance(waitMs)
    await stage.during(stage.runs.get('s').signal('go'))
    await stage.world.advance(21_000)
    const { status, startedMs, endedMs } = await stage.status()
    t.is(status, 'cancelled')
    t.true(endedMs - startedMs >= 20_000 + waitMs)
  })
