// [slow] [own thread] One of its tests runs 240 steps in real time, and would starve beside other files.
import { createSystem } from '@troupe/core'
import test from 'ava'
import { workflow, workflows } from '../index.ts'
import { begun, Child, Flow, never, ONCE, recorder, reject, Stage } from '../testing/stage.ts'

const settle = (stage) => stage.world.advance(1_000)

test('retry from a step of an open run undoes only the steps that it repeats (W8)', async (t) => {
  const { calls, step } = recorder()
  let addresses = 0
  const stage = await Stage.start(async (ctx) => {
    await step(ctx, 'charge')
    const side = step(ctx, 'mail', () => new Promise((resolve) => stage.system.after(5_000, resolve)))
    const address = await ctx.step('look up', () => ++addresses)
    await step(ctx, 'label')
    await ctx.waitFor('go')
    await side
    return address
  })
  await stage.begin()
  t.true(await stage.during(stage.run.retry({ from: 'look up' })))
  await settle(stage)
  await stage.during(stage.run.signal('go'))
  t.is(await stage.result(), 2)
  t.deepEqual(calls, ['charge', 'mail', 'label', 'undo label', 'label'])
})

test('retry from a running step waits for its attempt, undoes it, and gives it a new id (W8)', async (t) => {
  const events = []
  const ids = new Set()
  const work = ({ id, signal }) =>
    ids.add(id).size > 1 ||
    new Promise((resolve) => signal.addEventListener('abort', () => resolve(events.push('aborted'))))
  const stage = await begun((ctx) => ctx.step('upload', work, { undo: () => events.push('undo') }))
  await stage.during(stage.run.retry({ from: 'upload' }))
  t.true(await stage.result())
  t.deepEqual(events, ['aborted', 'undo'])
})

test('retry from a step survives a crash in its undo, and a cancel then undoes the rest (W4)', async (t) => {
  const { calls, step } = recorder()
  let hangs = true
  const stage = await begun(async (ctx) => {
    await step(ctx, 'charge')
    await ctx.step('label', () => calls.push('label'), { undo: () => (hangs ? never() : calls.push('undo label')) })
    await ctx.waitFor('go')
  })
  await stage.during(stage.run.retry({ from: 'label' }))
  await t.throwsAsync(stage.during(stage.run.retry({ from: 'label' })), { message: /is undoing steps/ })
  await stage.during(stage.run.cancel())
  hangs = false
  await stage.deploy()
  t.is((await stage.error(t)).reason, 'cancelled')
  t.deepEqual(calls, ['charge', 'label', 'undo label', 'undo charge'])
})

test('retry from a step continues a run that a wrong result has blocked', async (t) => {
  const { calls, step } = recorder()
  let address = null
  const code = async (ctx) => {
    await step(ctx, 'charge')
    return (await ctx.step('look up', () => address)).zip
  }
  const stage = await (await Stage.start(code)).begin()
  address = { zip: '04109' }
  await stage.during(stage.run.retry({ from: 'look up' }))
  t.is(await stage.result(), '04109')
  t.deepEqual(calls, ['charge'])
})

const ADDED = {
  step: (ctx) => ctx.step('check', () => 'fine', { added: true }),
  'open step': (ctx) => ctx.step('check', never, { added: true }),
  'open sleep': (ctx) => ctx.sleep('check', 3_600_000, { added: true }),
  'open wait': (ctx) => ctx.waitFor('go', { name: 'check', added: true }),
}
for (const [title, call] of Object.entries(ADDED))
  test(`a run that has started with an added ${title} completes after a rollback`, async (t) => {
    const old = async (ctx) => [await ctx.step('charge', () => 'receipt'), await ctx.waitFor('go')]
    const stage = await begun((ctx) => call(ctx).then(() => old(ctx)))
    await stage.deploy(old)
    await stage.during(stage.run.signal('go'))
    t.deepEqual(await stage.result(), ['receipt', true])
  })

test('a race keeps its winner when a call is added in front of an added one (W3)', async (t) => {
  const code = (isNewer) => async (ctx) => {
    const slow = ctx.sleep('slow', 50).then(() => 'slow')
    if (isNewer) await ctx.step('newer', () => {}, { added: true })
    const winner = await Promise.race([slow, ctx.step('fast', () => 'fast', { added: true })])
    await ctx.waitFor('go', { added: true })
    return winner
  }
  const stage = await begun(code(false))
  await stage.deploy(code(true))
  await stage.during(stage.run.signal('go'))
  t.is(await stage.result(), 'fast')
})

test('downgrade continues a run of a newer version only if the code reaches its calls', async (t) => {
  const code = (name) => async (ctx) => [await ctx.step(name, () => name), await ctx.waitFor('go'), ctx.version]
  const stage = await Stage.start(code('charge'))
  await stage.deploy(code('pay'), 2)
  await stage.begin()
  await stage.deploy(code('charge'), 1)
  await stage.during(stage.run.signal('go'))
  await t.throwsAsync(stage.during(stage.run.retry({ downgrade: true })), { message: /the history has "pay"/ })
  t.like(await stage.status(), { status: 'blocked', version: 2 })
  await stage.deploy(code('pay'), 1)
  t.true(await stage.during(stage.run.retry({ downgrade: true })))
  t.deepEqual(await stage.result(), ['pay', true, 1])
})

async function family(parent) {
  const { calls, step } = recorder()
  const carrier = { isDown: true }
  const stage = await begun(
    (ctx) => step(ctx, 'charge').then(() => parent(ctx)),
    async (ctx) => {
      await ctx.step('book', () => carrier.isDown && reject('down'), ONCE)
      await ctx.sleep('pick up', 10_000)
      await step(ctx, 'ship')
    },
  )
  await settle(stage)
  carrier.isDown = false
  const { value: info } = await stage.during(stage.children.list().next())
  return { stage, calls, info, child: stage.children.get(info.id) }
}

test('a child names its parent, and is not retried after that parent has undone it', async (t) => {
  const { stage, calls, info, child } = await family((ctx) => ctx.child('ship', Child, null))
  t.deepEqual(info.parent, { workflow: 'flow', id: 'r' })
  t.false(await stage.during(child.retry()))
  await t.throwsAsync(stage.during(child.retry({ from: 'book' })), { message: /its parent "r" of flow has undone it/ })
  await stage.during(stage.run.retry())
  await stage.result()
  t.deepEqual(calls, ['charge', 'undo charge', 'charge', 'ship'])
})

test('a parent that has caught the failure of a child cancels its retry when it is undone', async (t) => {
  const { stage, calls, child } = await family((ctx) => ctx.child('ship', Child, null).catch(() => ctx.waitFor('go')))
  t.true(await stage.during(child.retry()))
  await stage.during(stage.run.cancel())
  await stage.world.advance(20_000)
  t.like(await stage.during(child.status()), { status: 'cancelled' })
  t.deepEqual(calls, ['charge', 'undo charge'])
})

test('a replay on the real runtime keeps the winners of races with long chains of promises (W3) [real time]', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const through = async (promise, depth) => (depth === 0 ? promise : await through(promise, depth - 1))
  const replays = []
  const code = async (ctx) => {
    const winners = []
    for (let i = 0; i < 120; i++) {
      const first = through(
        ctx.step(`first ${i}`, () => 'first'),
        i,
      )
      const second = ctx.step(`second ${i}`, () => 'second')
      winners.push(await Promise.race([first, second]))
      await second
    }
    replays.push(winners)
    await ctx.waitFor('go')
  }
  const runs = workflows(system, workflow(Flow, code), { inMemory: true, shards: 1 })
  const patient = { timeoutMs: 120_000 }
  await runs.start('r', undefined, patient)
  for await (const info of runs.get('r').follow()) if (info.pending[0] === 'go') break
  await t.throwsAsync(runs.entities.get('r').ask('$due', 0, patient))
  await runs.get('r').signal('go', undefined, patient)
  await runs.get('r').result()
  t.true(replays[0].includes('first'))
  t.deepEqual(replays, [replays[0], replays[0]])
})

test('a child is not retried after its parent has replaced it and completed', async (t) => {
  const { stage, calls, child } = await family((ctx) => ctx.child('ship', Child, null, { undo: () => {} }))
  await stage.during(stage.run.retry())
  await stage.result()
  t.false(await stage.during(child.retry()))
  t.is(calls.filter((call) => call === 'ship').length, 1)
})

test('retry from a child cancels the run of it that an operator has retried', async (t) => {
  const { stage, calls, child } = await family((ctx) => ctx.child('ship', Child, null).catch(() => ctx.waitFor('go')))
  await stage.during(child.retry())
  await stage.during(stage.run.retry({ from: 'ship' }))
  await stage.result()
  await stage.world.advance(20_000)
  t.deepEqual(calls, ['charge', 'ship'])
})

test('retry from a step of an open run restarts the timeout of its race (W8)', async (t) => {
  let tookMs = 0
  const stage = await Stage.start(async (ctx) => {
    const reserve = ctx.step(
      'reserve',
      () => new Promise((resolve) => stage.system.after(tookMs, () => resolve('reserved'))),
    )
    const winner = await Promise.race([reserve, ctx.sleep('timeout', 60_000)])
    await ctx.waitFor('go')
    return winner
  })
  await stage.begin()
  await stage.world.advance(57_000)
  tookMs = 10_000
  await stage.during(stage.run.retry({ from: 'reserve' }))
  await stage.during(stage.run.signal('go'))
  t.is(await stage.result(), 'reserved')
})

test('downgrade skips the undo of an added step that a rollback has removed, and runs the others', async (t) => {
  const { calls, step } = recorder()
  const code = (isNew) => async (ctx) => {
    await step(ctx, 'charge')
    if (isNew) await ctx.step('hold', () => {}, { added: true, undo: () => {} })
    await ctx.waitFor('go')
  }
  const stage = await begun(code(true))
  await stage.deploy(code(false))
  await stage.during(stage.run.cancel())
  t.regex((await stage.error(t)).message, /the added call "hold" must be undone/)
  t.true(await stage.during(stage.run.retry({ downgrade: true })))
  t.is((await stage.error(t)).reason, 'cancelled')
  t.deepEqual(calls, ['charge', 'undo charge'])
})
