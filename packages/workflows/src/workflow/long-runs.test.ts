// [slow]
import { createSystem } from '@troupe/core'
import { memoryEngine, store } from '@troupe/data'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { workflow, workflows } from '../index.ts'
import { begun, Child, DAY, Flow, never, recorder, reject, Stage } from '../testing/stage.ts'

async function all(items) {
  const found = []
  for await (const item of items) found.push(item)
  return found
}

test('the output has each published value once, also after a crash, and ends with the run', async (t) => {
  const stage = await begun(async (ctx) => {
    ctx.publish('started')
    await ctx.step('stream', async ({ publish }) => {
      for (const word of ['a', 'b']) await publish(word)
    })
    ctx.publish('waiting')
    await ctx.waitFor('go')
    ctx.publish('done')
  })
  t.like(await stage.during(stage.run.status()), { progress: 'waiting' })
  await stage.deploy()
  const output = all(stage.run.output())
  await stage.during(stage.run.signal('go'))

  t.is((await stage.during(output)).map(({ value }) => value).join(), 'started,a,b,waiting,done')
  t.deepEqual(await stage.during(all(stage.run.output(4))), [{ key: 5, value: 'done' }])
})

test('ctx.now gives the same times in every replay', async (t) => {
  const replays = []
  const stage = await begun(async (ctx) => {
    const startMs = ctx.now()
    await ctx.sleep('nap', 100)
    replays.push([startMs, ctx.now()])
    await ctx.waitFor('go')
  })
  await stage.deploy()
  await stage.during(stage.run.signal('go'))

  t.deepEqual(replays, [replays[0], replays[0]])
  t.true(replays[0][1] - replays[0][0] >= 100)
})

test('continueAsNew empties the history, and neither loses nor repeats a signal (W5)', async (t) => {
  const ids = new Set()
  const code = async (ctx, seen = []) => {
    const value = await ctx.waitFor('go')
    await ctx.step('slow', ({ id }) => ids.add(id) && stage.world.sleep(100))
    return value === 'end' ? [...seen, ctx.version] : ctx.continueAsNew([...seen, value])
  }
  const stage = await Stage.start(code)
  await stage.begin()
  for (const id of ['a', 'b', 'c']) await stage.during(stage.run.signal('go', id, { id }))
  await stage.world.advance(150)
  await stage.deploy(code, 2)
  for (const id of ['a', 'end']) await stage.during(stage.run.signal('go', id, { id }))

  t.deepEqual(await stage.result(), ['a', 'b', 'c', 2])
  t.is(ids.size, 4)
  t.is((await stage.timeline()).length, 3)
})

test('a node runs at most `concurrency` steps, and a cancel does not wait for a slot', async (t) => {
  let running = 0
  let most = 0
  const work = async () => {
    most = Math.max(most, ++running)
    await stage.world.sleep(1_000)
    running--
  }
  const stage = await Stage.start((ctx) => Promise.all([...'abc'].map((name) => ctx.step(name, work))), {
    concurrency: 2,
  })
  await stage.begin()
  await stage.during(stage.runs.start('second'))
  const second = stage.runs.get('second')
  await stage.during(second.cancel())
  t.like(await t.throwsAsync(stage.world.during(second.result(), 100)), { reason: 'cancelled' })

  await stage.result()
  await stage.during(stage.runs.run('third'))
  t.is(most, 2)
})

test('a schedule starts one run for each time, and is not listed as a run', async (t) => {
  const stage = await Stage.start(async (_, input) => input)
  await stage.during(stage.runs.schedule('tick', 7, { everyMs: 2_000 }))
  t.like(await stage.during(all(stage.runs.schedules())), [{ id: 'tick', everyMs: 2_000 }])
  await stage.world.advance(4_000)
  t.true(await stage.during(stage.runs.unschedule('tick')))
  await stage.world.advance(4_000)

  const runs = await stage.during(all(stage.runs.list()))
  t.like(runs, [{ status: 'completed' }, { status: 'completed' }])
  t.regex(runs.map(({ id }) => id).join(), /^tick@[^,]+000Z,tick@[^,]+000Z$/)
  await t.throwsAsync(stage.runs.schedule('x', 1, {}), { message: /"everyMs" instead/ })
})

test('terminate ends a run and its child without an undo, and remove frees the id', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(
    async (ctx) => [await step(ctx, 'a'), await ctx.child('child', Child)],
    (ctx) => step(ctx, 'hang', never),
  )
  t.false(await stage.during(stage.run.remove()))
  t.true(await stage.during(stage.run.terminate('stuck')))
  t.false(await stage.during(stage.run.retry()))
  await stage.deploy()
  await stage.world.advance(1_000)

  t.like(await stage.error(t), { reason: 'cancelled', message: 'run "r" of flow: stuck' })
  t.deepEqual(calls, ['a', 'hang'])
  t.true(await stage.during(stage.run.remove()))
  t.true(await stage.during(stage.runs.start('r')))
})

test('list selects by error, time and version, and each keeps its rate', async (t) => {
  const code = async (_, input) => reject(input)
  const stage = await Stage.start(code)
  for (const id of ['a', 'b']) await t.throwsAsync(stage.during(stage.runs.run(id, `no ${id}`)))
  await stage.deploy(code, 2)
  await t.throwsAsync(stage.during(stage.runs.run('c', 'no c')))
  const ids = async (filter) => (await all(stage.runs.list(filter))).map(({ id }) => id).join('')
  const { startedMs } = await stage.during(stage.runs.get('c').status())
  const filters = [{ error: 'no b' }, { version: 1 }, { sinceMs: startedMs }, { untilMs: startedMs, limit: 1 }]
  t.deepEqual(await stage.during(Promise.all(filters.map(ids))), ['b', 'ab', 'c', 'a'])

  const beforeMs = stage.world.nowMs
  const progress = await stage.during(stage.runs.each({}, (run) => run.signal('go'), { perSecond: 2 }))
  t.like(progress, { done: 3, failed: 3, error: 'run "a" of flow: it has ended as failed, and takes no signal' })
  t.true(stage.world.nowMs - beforeMs >= 999)
})

for (const [before, after] of [
  [Infinity, DAY],
  [DAY, 3 * DAY],
])
  test(`a run that has ended with a keepMs of ${before} follows one of ${after}`, async (t) => {
    const runtime = manualRuntime()
    const engine = memoryEngine(runtime.clock)
    const start = async (keepMs) => {
      const system = await createSystem({ name: 'a', runtime, log: false })
      store(system, { engine })
      return [
        system,
        workflows(
          system,
          workflow(Flow, async () => {}),
          { keepMs, shards: 1 },
        ),
      ]
    }
    const [old, oldRuns] = await start(before)
    // The first check finds an empty store.
    await runtime.advance(61_000)
    await within(runtime, oldRuns.run('r'))
    await runtime.advance(61_000)
    await within(runtime, old.stop())
    const [, runs] = await start(after)
    await runtime.advance(62_000)
    const isKept = async (ms) => {
      await runtime.skip(ms)
      await runtime.advance(2_000)
      return (await within(runtime, runs.get('r').status())) !== null
    }

    t.deepEqual([await isKept(after - DAY / 2), await isKept(DAY)], [true, false])
  })

for (const keepMs of [undefined, 7 * DAY])
  test(`a failed run ${keepMs ? 'is removed after keepMs' : 'outlasts the default keepMs'}`, async (t) => {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'a', runtime, log: false })
    const code = async (_, input) => input ?? reject('no')
    const runs = workflows(system, workflow(Flow, code), { shards: 1, keepMs })
    await within(runtime, Promise.allSettled([runs.run('good', 1), runs.run('bad')]), 60_000)
    await runtime.skip(30 * DAY)
    await runtime.advance(5_000)

    t.like(await within(runtime, runs.counts()), { completed: 0, failed: keepMs ? 0 : 1 })
  })
