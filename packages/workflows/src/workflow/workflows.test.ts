import { isDeepStrictEqual } from 'node:util'
import { createSystem, protocol } from '@troupe/core'
import { entities, entity, memoryEngine, store } from '@troupe/data'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { type StepContext, type WorkflowContext, WorkflowError, workflow, workflows } from '../index.ts'
import { begun, Child, type Code, DAY, Flow, fail, never, ONCE, recorder, reject, Stage } from '../testing/stage.ts'

test('a run that is started twice runs once (W1)', async (t) => {
  const { calls, step } = recorder()
  const stage = await Stage.start(async (ctx, input) => [await step(ctx, 'a'), input, ctx.key])

  t.deepEqual(await stage.during(Promise.all([stage.runs.start('r', 1), stage.runs.start('r', 1)])), [true, false])
  t.deepEqual(await stage.during(stage.runs.run('r', 1)), ['a', 1, 'r'])
  t.deepEqual(calls, ['a'])
  t.deepEqual(stage.log, [])
})

test('a crash repeats the open step with the same id, and no saved one (W2, W3)', async (t) => {
  const ids: string[] = []
  let draws = 0
  const stage = await begun(async (ctx) => {
    const drawn = await ctx.step('draw', () => ({ number: ++draws }))
    drawn.number += 10
    await ctx.step('hang', ({ id }) => (ids.push(id) === 1 ? never() : null))
    return drawn.number
  })
  await stage.deploy()

  t.is(await stage.result(), 11)
  t.deepEqual(ids, [ids[0], ids[0]])
})

slowTest('a saga has the same effects if its node crashes in any one of its steps and undos (W2, W4)', async (t) => {
  const all = ['a', 'b', 'c', 'undo c', 'undo b', 'undo a']
  for (const [i, crashed] of all.entries()) {
    const calls: string[] = []
    const effect = (name: string) => (calls.push(name) === i + 1 ? never() : name === 'c' && reject('no'))
    const stage = await begun(async (ctx) => {
      for (const name of 'abc')
        await ctx.step(name, () => effect(name), { ...ONCE, undo: () => effect(`undo ${name}`) })
    })
    await stage.deploy()

    t.is((await stage.error(t)).step, 'c')
    t.deepEqual(calls, all.toSpliced(i, 0, crashed))
  }
})

test('a race keeps its winner in a replay, however long the chains of promises are (W3)', async (t) => {
  const stage = await begun(async (ctx) => {
    const slow = ctx.sleep('slow', 100).then(() => 'slow')
    const quick = (async () => {
      await ctx.step('quick', () => {})
      for (let i = 0; i < 50; i++) await undefined
      return 'quick'
    })()
    const winner = await Promise.race([slow, quick])
    await ctx.waitFor('go')
    return winner
  })
  await stage.deploy()
  await stage.during(stage.run.signal('go'))

  t.is(await stage.result(), 'quick')
})

test('a step is retried with backoff, also after a timeout, and then blocks its run with its cause', async (t) => {
  const starts: number[] = []
  const aborts: string[] = []
  const stage: Stage = await Stage.start((ctx) =>
    ctx.step(
      'flaky',
      ({ attempt, signal }) => {
        starts.push(stage.world.nowMs)
        signal.addEventListener('abort', () => aborts.push(signal.reason.name))
        return attempt === 2 ? never() : fail(`no ${attempt}`)
      },
      { attempts: 4, backoff: { minMs: 1_000, maxMs: 3_000 }, timeoutMs: 500 },
    ),
  )
  await stage.begin()

  t.like(await stage.error(t), {
    reason: 'blocked',
    step: 'flaky',
    message:
      'run "r" of flow: step "flaky" failed in attempt 4: no 4; deploy a fix, retry the run, or cancel it to undo it',
    cause: { message: 'no 4', code: 'MINE' },
  })
  t.deepEqual(
    starts.slice(1).map((time, i) => Math.floor((time - starts[i]!) / 500) * 500),
    [1_000, 2_500, 3_000],
  )
  t.deepEqual(aborts, ['TimeoutError'])
})

test('retryIf ends a step at once, and the workflow can catch its error', async (t) => {
  let attempts = 0
  const stage = await begun((ctx) =>
    ctx
      .step('card', () => fail(`declined ${++attempts}`), { retryIf: ({ message }) => !message.startsWith('declined') })
      .catch((error: WorkflowError) => (error.cause as Error).message),
  )

  t.is(await stage.result(), 'declined 1')
})

test('waits take signals once and in order, also earlier ones, and time out with null (W5)', async (t) => {
  const stage = await begun(async (ctx) => {
    await ctx.sleep('first', 1_000)
    const got = []
    for (let i = 0; i < 4; i++) got.push(await ctx.waitFor('go', { name: `go ${i}`, timeoutMs: 9_000 }))
    return got
  })
  for (const id of ['x', 'x', 'y']) await stage.during(stage.run.signal('go', id, { id }))
  await stage.world.advance(1_000)
  await stage.deploy()
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), ['x', 'y', true, null])
  await t.throwsAsync(stage.during(stage.run.signal('go')), { message: /has ended as completed/ })
})

test('the id of a signal lasts as long as its run, and a rejection does not use it up (W5)', async (t) => {
  const runtime = manualRuntime()
  const twice = workflow(Flow, async (ctx) => [
    await ctx.waitFor('go'),
    await ctx.waitFor('go', { name: 'again', timeoutMs: 3 * DAY }),
  ])
  const runs = workflows(await createSystem({ name: 'a', runtime, log: false }), twice, { shards: 1 })
  const run = runs.get('r')
  const send = () => within(runtime, run.signal('go', 1, { id: 'one' }))
  t.like(await t.throwsAsync(send()), { reason: 'not-found' })
  await within(runtime, runs.start('r', null))
  await within(runtime, run.cancel())
  t.like(await t.throwsAsync(send()), { reason: 'ended' })

  await within(runtime, run.retry())
  for (let i = 0; i < 2; i++) await send().then(() => runtime.skip(2 * DAY))
  t.deepEqual(await within(runtime, run.result()), [1, null])
  await t.notThrowsAsync(send())
})

for (const storage of ['the embedded store', 'an engine'])
  test(`a month of sleep on ${storage} uses no memory, ends on time, and the run is removed later (W5)`, async (t) => {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'a', runtime, log: false })
    if (storage === 'an engine') store(system, { engine: memoryEngine(system.clock) })
    let replays = 0
    const sleeper = workflow(Flow, async (ctx) => {
      replays++
      await ctx.sleep('month', 30 * DAY)
      return ctx.step('wake', () => system.clock.now())
    })
    const runs = workflows(system, sleeper, { shards: 1, keepMs: DAY, idleMs: 100 })
    await within(runtime, runs.start('r', null))
    await runtime.advance(3_000)
    await runtime.skip(29 * DAY)
    await runtime.advance(3_000)
    t.is(replays, 1)

    await runtime.skip(DAY)
    t.true(Number(await within(runtime, runs.get('r').result())) >= 30 * DAY)
    t.is(replays, 2)
    await runtime.skip(DAY)
    await runtime.advance(3_000)
    t.like(await t.throwsAsync(within(runtime, runs.get('r').result())), { reason: 'not-found' })
  })

test('a failure waits for running steps, and then undoes all that started in reverse order (W4)', async (t) => {
  const { calls, step } = recorder()
  const stage: Stage = await Stage.start(async (ctx) => {
    await ctx.step('a', () => 7, { undo: ({ result }) => calls.push(`undo a ${result}`) })
    const slow = () => stage.world.sleep(500).then(() => calls.push('slow ended'))
    await Promise.all([step(ctx, 'slow', slow), step(ctx, 'bad', () => reject('no')), ctx.sleep('nap', DAY)])
    await step(ctx, 'unreached')
  })
  await stage.begin()

  t.is((await stage.error(t)).step, 'bad')
  t.deepEqual(calls, ['slow', 'bad', 'slow ended', 'undo bad', 'undo slow', 'undo a 7'])
  t.true((await stage.timeline()).includes('sleep nap cancelled'))
})

test('a cancel aborts the running step, which a crash does not start again, and undoes it (W4)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(async (ctx) => {
    await step(ctx, 'a')
    const work = ({ signal }: { signal: AbortSignal }) => {
      signal.addEventListener('abort', () => calls.push('aborted'))
      return never()
    }
    await ctx.step('deaf', work, { undo: ({ result }) => calls.push(`undo deaf ${result}`) })
  })

  t.true(await stage.during(stage.run.cancel('changed my mind')))
  t.false(await stage.during(stage.run.cancel()))
  t.like(await stage.during(stage.run.status()), { status: 'undoing', pending: ['deaf'] })
  await stage.deploy()
  t.like(await stage.error(t), { reason: 'cancelled', message: 'run "r" of flow: changed my mind' })
  t.deepEqual(calls, ['a', 'aborted', 'undo deaf undefined', 'undo a'])
})

test('an undo that keeps failing blocks the run, and no earlier undo overtakes it (W4)', async (t) => {
  const { calls, step } = recorder()
  let isDown = true
  const stage = await begun(async (ctx) => {
    await step(ctx, 'a')
    await ctx.step('b', () => {}, { attempts: 2, backoff: { minMs: 10 }, undo: () => isDown && fail('down') })
    reject('no')
  })

  t.like(await stage.error(t), { reason: 'blocked', step: 'b', retryable: true, cause: { message: 'down' } })
  t.deepEqual(calls, ['a'])
  isDown = false
  await stage.world.advance(2_000)
  t.is((await stage.error(t)).reason, 'failed')
  t.deepEqual(calls, ['a', 'undo a'])
})

test('retry keeps results and handled failures, and repeats undone steps with new ids', async (t) => {
  const calls: [name: string, id: string][] = []
  let isDown = true
  const stage = await begun(async (ctx) => {
    const step = (name: string, work = () => {}, undo?: () => void) =>
      ctx.step(name, ({ id }) => calls.push([name, id]) && work(), { ...ONCE, ...(undo && { undo }) })
    await step('handled', () => reject('no')).catch(() => ctx.waitFor('go', { timeoutMs: 1 }))
    await Promise.all([step('kept'), step('undone', undefined, () => {})])
    await step('later')
    await step('last', () => isDown && reject('down'))
    return 'done'
  })
  await stage.error(t)
  const first = new Map(calls.splice(0))
  isDown = false

  t.true(await stage.during(stage.run.retry()))
  t.is(await stage.result(), 'done')
  t.deepEqual(
    calls.map(([name, id]) => [name, id === first.get(name)]),
    [
      ['undone', false],
      ['later', true],
      ['last', true],
    ],
  )
  t.false(await stage.during(stage.run.retry()))
})

test('children run in parallel, and a failed one cancels the others before the parent is undone', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(
    async (ctx) => {
      await step(ctx, 'parent')
      const twice = await ctx.child('first', Child, 21, { undo: ({ result }) => calls.push(`undo first ${result}`) })
      await Promise.all([ctx.child('sleeper', Child, 'sleep'), ctx.child('bad', Child, `no ${twice}`)])
    },
    async (ctx, input) => {
      if (typeof input === 'number') return 2 * input
      if (input === 'sleep') await step(ctx, 'child')
      await ctx.sleep('nap', input === 'sleep' ? DAY : 500)
      reject(String(input))
    },
  )

  t.like(await stage.error(t), { step: 'bad', message: 'run "r" of flow: child "bad" failed: no 42' })
  t.deepEqual(calls, ['parent', 'child', 'undo child', 'undo first 42', 'undo parent'])
})

test('a parent is blocked until its node has called workflows for the child', async (t) => {
  const { calls, step } = recorder()
  const Plain = protocol<Flow>('plain')
  const stage = await Stage.start(async (ctx) => [
    await step(ctx, 'a'),
    await ctx.child('x', Child, 1),
    await ctx.child('y', Plain, 1),
  ])
  const plain = entity(Plain, () => ({ run: () => {}, go: () => {} }))
  entities(stage.system, plain, { shards: 1 })
  await stage.begin()
  t.like(await stage.error(t), { reason: 'blocked', step: 'x' })

  const child = workflow(Child, async () => {})
  workflows(stage.system, child, { shards: 1 })
  await stage.world.advance(3_000)
  t.regex((await stage.error(t)).message, /child "y" cannot start: .* not called workflows\(...\) for "plain"/)
  t.deepEqual(calls, ['a'])
  await stage.during(stage.run.cancel())
  t.is((await stage.error(t)).reason, 'cancelled')
})

test('retry of a parent retries its failed child, and repeats no completed one', async (t) => {
  const { calls, step } = recorder()
  let isDown = true
  const stage = await begun(
    async (ctx) => [await step(ctx, 'a'), await ctx.child('x', Child, 'good'), await ctx.child('y', Child, 'bad')],
    (ctx, input) => step(ctx, String(input), () => (input === 'bad' && isDown ? reject('down') : input)),
  )
  await stage.error(t)
  isDown = false
  await stage.during(stage.run.retry())

  t.deepEqual(await stage.result(), ['a', 'good', 'bad'])
  t.deepEqual(calls, ['a', 'good', 'bad', 'undo bad', 'undo a', 'a', 'bad'])
})

test('retry of a parent starts a new child if the input of the child has changed', async (t) => {
  let seat = 0
  let isDown = true
  const stage = await begun(
    async (ctx) => ctx.child('print', Child, await ctx.step('reserve', () => ++seat, { undo: () => {} })),
    (ctx, input) => ctx.step('print', () => (isDown ? reject('down') : `seat ${input}`), ONCE),
  )
  await stage.error(t)
  isDown = false
  await stage.during(stage.run.retry())

  t.is(await stage.result(), 'seat 2')
})

test('retry after a cancel keeps the result of a step that ended during the undo', async (t) => {
  let runs = 0
  const stage: Stage = await Stage.start((ctx) => ctx.step('slow', () => stage.world.sleep(1_000).then(() => ++runs)))
  await stage.begin()
  await stage.during(stage.run.cancel())
  await stage.error(t)
  await stage.during(stage.run.retry())

  t.is(await stage.result(), 1)
})

slowTest('retry keeps more late results than a turn holds, also after a crash', async (t) => {
  let runs = 0
  const stage: Stage = await Stage.start(async (ctx) => {
    const work = () => stage.world.sleep(1_000).then(() => new Uint8Array(500_000).fill(++runs))
    await Promise.all([...'abcdefg'].map((name) => ctx.step(name, work)))
    await ctx.waitFor('go')
    return runs
  })
  await stage.begin()
  await stage.during(stage.run.cancel())
  await stage.error(t)
  await stage.during(stage.run.retry())
  await stage.deploy()
  await stage.during(stage.run.signal('go'))

  t.is(await stage.result(), 7)
})

slowTest('retry repeats more calls than a turn can move, also if its node crashes meanwhile', async (t) => {
  let rounds = 0
  const stage = await Stage.start(async (ctx) => {
    if ((await ctx.step('round', () => ++rounds, { undo: () => {} })) > 1) return ctx.waitFor('go')
    for (let i = 0; i < 6; i++)
      await Promise.all(Array.from({ length: 100 }, (_, j) => ctx.step(`${i} ${j}`, () => {})))
    return reject('no')
  })
  stage.id = 'x'.repeat(512)
  await stage.begin()
  await stage.error(t)
  await stage.during(stage.run.retry())
  await stage.deploy()
  await stage.during(stage.run.signal('go'))

  t.is(await stage.result(), true)
  await stage.world.advance(1_000)
  await stage.deploy()
  t.deepEqual(await stage.timeline(), ['step round completed', 'signal go completed', 'wait go completed'])
  t.is((await stage.during(stage.run.history())).filter(({ isRetried }) => isRetried).length, 602)
})

test('retry repeats a sleep that has failed the run by winning a race, and no other sleep', async (t) => {
  let isSlow = true
  const stage = await begun(async (ctx) => {
    await ctx.sleep('before', 100)
    const limit = ctx.sleep('limit', 1_000).then(() => reject('too slow'))
    return Promise.race([ctx.step('work', () => (isSlow ? never() : 'done'), { timeoutMs: 2_000 }), limit])
  })
  await stage.error(t)
  const [, before] = await stage.during(stage.run.history())
  isSlow = false
  await stage.during(stage.run.retry())

  t.is(await stage.result(), 'done')
  t.deepEqual((await stage.during(stage.run.history()))[1], before)
})

test('follow shows the progress, list selects by status, and result can stop waiting', async (t) => {
  const stage = await Stage.start(async (ctx, input) => input ?? ctx.sleep('nap', 1_000).then(() => ctx.waitFor('go')))
  const seen: string[] = []
  stage.run.follow().subscribe((info) => info && seen.push(`${info.status} ${info.steps} ${info.pending}`))
  await stage.during(stage.runs.run('done', 1))
  await stage.begin()
  const listed = async (status: 'running' | 'completed') => {
    const ids: string[] = []
    for await (const { id } of stage.runs.list({ status })) ids.push(id)
    return ids
  }

  t.deepEqual(await stage.during(Promise.all([listed('running'), listed('completed')])), [['r'], ['done']])
  t.like(await t.throwsAsync(stage.during(stage.run.result({ timeoutMs: 2_000 }))), { reason: 'timeout' })
  await t.throwsAsync(stage.during(stage.run.result({ signal: AbortSignal.abort(new Error('gone')) })), {
    message: 'gone',
  })
  await stage.during(stage.run.signal('go'))
  await stage.world.advance(100)
  t.deepEqual(seen, ['running 0 nap', 'running 1 go', 'completed 2 '])
})

slowTest('result keeps waiting through a long sleep and a restart of the entity', async (t) => {
  const stage = await begun((ctx) => ctx.sleep('nap', 12_000).then(() => 'awake'))
  const result = stage.run.result()
  await stage.world.advance(100)
  await stage.restart(t)

  t.is(await stage.during(result), 'awake')
})

slowTest('waiting for a result writes nothing, and delays neither a signal nor a stop', async (t) => {
  const stage = await begun(async (ctx) => [await ctx.waitFor('go'), await ctx.sleep('nap', DAY)])
  const stored = () => stage.world.files('a')
  await stage.world.advance(2_000)
  const before = stored()
  const results = Promise.allSettled(Array.from({ length: 50 }, () => stage.run.result()))
  await stage.world.advance(35_000)
  t.true(isDeepStrictEqual(stored(), before))

  await stage.world.during(stage.run.signal('go'), 100)
  await stage.world.during(stage.world.stop('a'), 1_000)
  t.true((await stage.world.during(results, 100)).every(({ status }) => status === 'rejected'))
})

test('a step that first reads its signal after a restart of its run finds it aborted (W2)', async (t) => {
  const steps: StepContext[] = []
  const stage = await begun((ctx) => ctx.step('hang', (step) => steps.push(step) && never()))
  await stage.restart(t)
  await stage.world.advance(2_000)

  t.deepEqual(
    steps.map(({ signal }) => signal.aborted),
    [true, false],
  )
})

// Changed code

/** A workflow with the steps of these names. `go` is a wait. */
function stepsOf(step: ReturnType<typeof recorder>['step'], ...names: string[]): Code {
  return async (ctx) => {
    const results = []
    for (const name of names) results.push(await (name === 'go' ? ctx.waitFor('go') : step(ctx, name)))
    return results.join()
  }
}

test('a run continues when steps were added or reordered (W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(stepsOf(step, 'a', 'b', 'go'))
  await stage.deploy(async (ctx, input) => {
    const { list } = (await step(ctx, 'first', () => ({ list: [1] }))) as { list: number[] }
    return [...list.map(String), await stepsOf(step, 'b', 'middle', 'a', 'go', 'last')(ctx, input)].join()
  })
  await stage.during(stage.run.signal('go'))

  t.is(await stage.result(), '1,b,middle,a,true,last')
  t.deepEqual(calls, ['a', 'b', 'first', 'middle', 'last'])
})

test('an open step continues after a step that was added in front of it (W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun((ctx) => step(ctx, 'open', never))
  await stage.deploy(stepsOf(step, 'added', 'open'))

  t.is(await stage.result(), 'added,open')
  t.deepEqual(calls, ['open', 'added', 'open'])
})

test('a cancel undoes the saved steps behind an added one (W4, W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(stepsOf(step, 'a', 'go'))
  await stage.deploy(stepsOf(step, 'added', 'a', 'go'))
  await stage.during(stage.run.cancel())

  t.is((await stage.error(t)).reason, 'cancelled')
  t.deepEqual(calls, ['a', 'added', 'undo a', 'undo added'])
})

for (const [change, codeOf] of Object.entries<(step: ReturnType<typeof recorder>['step']) => Code>({
  renamed: (step) => stepsOf(step, 'a', 'pay', 'go', 'z'),
  removed: (step) => stepsOf(step, 'a', 'go', 'z'),
  'turned into a sleep': (step) => async (ctx) => [await step(ctx, 'a'), await ctx.sleep('charge', 1)],
}))
  test(`a run whose step was ${change} is blocked without an effect, and resumes after a fix (W6)`, async (t) => {
    const { calls, step } = recorder()
    const stage = await begun(stepsOf(step, 'a', 'charge', 'go', 'z'))
    await stage.deploy(codeOf(step), 2)
    await stage.during(stage.run.signal('go'))

    const error = await stage.error(t)
    t.like(error, { reason: 'blocked', step: 'charge' })
    t.regex(
      error.message,
      /the history has "charge" as a step, but the code (no longer reaches it|calls it as a sleep)/,
    )
    t.deepEqual(calls, ['a', 'charge'])

    await stage.deploy((ctx, input) => stepsOf(step, 'a', ctx.version < 2 ? 'charge' : 'pay', 'go', 'z')(ctx, input), 2)
    await stage.world.advance(5_000)
    t.deepEqual(calls, ['a', 'charge', 'z'])
    t.is(await stage.result(), 'a,charge,true,z')
  })

test('a renamed step takes the result of its former name (W6)', async (t) => {
  const stage = await begun(stepsOf(recorder().step, 'charge', 'go'))
  await stage.deploy((ctx) => Promise.all([ctx.step('pay', () => 'pay', { formerly: 'charge' }), ctx.waitFor('go')]))
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), ['charge', true])
})

test('a renamed step keeps its own result when another step has its former name (W6)', async (t) => {
  const stage = await begun(async (ctx) => [
    await ctx.step('pay', () => 'pay', { formerly: 'charge' }),
    await ctx.step('charge', () => 'charge'),
    await ctx.waitFor('go'),
  ])
  await stage.deploy()
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), ['pay', 'charge', true])
})

test('a run continues when the result of an added step goes into the arguments of saved calls (W6)', async (t) => {
  const rest = async (ctx: WorkflowContext<Flow>, ms: number) => [
    await ctx.child('child', Child, { ms }),
    await ctx.sleep('nap', ms),
    await ctx.waitFor('go', { timeoutMs: 1_000 * ms }),
  ]
  const stage = await begun(
    (ctx) => rest(ctx, 50),
    async (_, input) => input,
  )
  await stage.deploy(async (ctx) => rest(ctx, (await ctx.step('settings', () => ({ ms: 70 }))).ms))
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), [{ ms: 50 }, undefined, true])
})

slowTest('a loop over the stand-in for an added step ends (W6)', async (t) => {
  const stage = await begun((ctx) => ctx.waitFor('go'))
  let rounds = 0
  await stage.deploy(async (ctx) => {
    const items = (await ctx.step('items', () => [1, 2, 3])) ?? []
    while (items.length && ++rounds < 1e7) items.splice(0, 2)
    return ctx.waitFor('go')
  })
  await stage.during(stage.run.signal('go'))

  t.is(await stage.result(), true)
  t.true(rounds < 1e7)
})

test('an open undo continues after a step that was added in front of it (W4, W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun((ctx) => ctx.step('a', () => reject('no'), { ...ONCE, undo: never }))
  await stage.deploy(stepsOf(step, 'added', 'a'))

  t.is((await stage.error(t)).step, 'a')
  t.deepEqual(calls, ['added', 'undo a', 'undo added'])
})

test('a run that an added step has stopped resumes after a rollback (W6)', async (t) => {
  const { step } = recorder()
  const stage = await begun(stepsOf(step, 'a', 'go'))
  await stage.deploy(async (ctx, input) => {
    await ctx.step('check', () => reject('broken'), ONCE)
    return stepsOf(step, 'a', 'go')(ctx, input)
  })
  await stage.during(stage.run.signal('go'))

  t.regex((await stage.error(t)).message, /has "a" as a step, but step "check" failed/)
  await stage.deploy(stepsOf(step, 'a', 'go'))
  t.is(await stage.result(), 'a,true')
})

test('a race keeps its winner when a step was added to the winning branch (W3, W6)', async (t) => {
  const { step } = recorder()
  const racing =
    (...names: string[]): Code =>
    async (ctx, input) => {
      const slow = ctx.sleep('slow', 100).then(() => 'slow')
      const winner = await Promise.race([stepsOf(step, ...names)(ctx, input).then(() => 'quick'), slow])
      return [winner, await ctx.waitFor('go'), await ctx.waitFor('go', { name: 'again' })]
    }
  const stage = await begun(racing('quick'))
  for (let i = 0; i < 2; i++) {
    await stage.deploy(racing('added', 'quick'))
    await stage.during(stage.run.signal('go'))
    await stage.world.advance(200)
  }

  t.deepEqual(await stage.result(), ['quick', true, true])
})

test('retry repeats an added step that has failed (W6)', async (t) => {
  const { step } = recorder()
  let isDown = true
  const stage = await begun(stepsOf(step, 'a', 'go'))
  await stage.deploy(async (ctx, input) => {
    await ctx.step('check', () => isDown && reject('down'), ONCE)
    return stepsOf(step, 'a', 'go')(ctx, input)
  })
  await stage.during(stage.run.signal('go'))
  await stage.error(t)
  isDown = false
  await stage.during(stage.run.retry())

  t.is(await stage.result(), 'a,true')
})

test('an added step whose result leads past a saved step blocks the run before the other branch (W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(stepsOf(step, 'charge', 'go'))
  await stage.deploy(async (ctx, input) =>
    stepsOf(step, (await step(ctx, 'flag')) ? 'pay' : 'charge', 'go')(ctx, input),
  )
  await stage.during(stage.run.signal('go'))
  await stage.world.advance(200)

  t.like(await stage.error(t), { reason: 'blocked', step: 'charge' })
  t.deepEqual(calls, ['charge', 'flag'])
})

for (const [change, call] of Object.entries<Code>({
  renamed: (ctx) => ctx.step('other fee', () => {}),
  'turned into a sleep': (ctx) => ctx.sleep('fee', 1),
}))
  slowTest(`a run is blocked if a step that was added earlier is ${change} (W6)`, async (t) => {
    const { step } = recorder()
    const stage = await begun(stepsOf(step, 'a', 'go'))
    await stage.deploy(async (ctx, input) => [
      await stepsOf(step, 'fee', 'a', 'go')(ctx, input),
      await ctx.waitFor('go', { name: 'end' }),
    ])
    await stage.during(stage.run.signal('go'))
    await stage.world.advance(200)
    await stage.deploy(async (ctx, input) => [
      await call(ctx, input),
      await stepsOf(step, 'a', 'go')(ctx, input),
      await ctx.waitFor('go', { name: 'end' }),
    ])
    await stage.during(stage.run.signal('go'))

    t.like(await stage.error(t), { reason: 'blocked', step: 'fee' })
  })

test('a cancel does not run a renamed step again (W4, W6)', async (t) => {
  const { calls, step } = recorder()
  const mailing =
    (name: string): Code =>
    async (ctx, input) => [await ctx.step(name, () => calls.push('mail')), await stepsOf(step, 'a', 'go')(ctx, input)]
  const stage = await begun(mailing('mail'))
  await stage.deploy(mailing('renamed'))
  await stage.during(stage.run.cancel())

  t.like(await stage.error(t), { reason: 'blocked', step: 'mail' })
  t.deepEqual(calls, ['mail', 'a'])
})

slowTest('a cancel behind an added step continues no parallel branch (W4, W6)', async (t) => {
  const { calls, step } = recorder()
  const branches =
    (...names: string[]): Code =>
    (ctx, input) =>
      Promise.all([stepsOf(step, ...names)(ctx, input), ctx.sleep('nap', 4_000).then(() => step(ctx, 'ship'))])
  const stage = await begun(branches('a'))
  await stage.deploy(async (ctx, input) => {
    const slow = ctx.step('added', () => stage.world.sleep(4_000)).then(() => step(ctx, 'a'))
    return Promise.all([slow, branches()(ctx, input)])
  })
  await stage.during(stage.run.cancel())

  t.is((await stage.error(t)).reason, 'cancelled')
  t.deepEqual(calls, ['a', 'undo a'])
})

test('a cancel behind an added wait blocks the run with an error that names the wait (W4, W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(async (ctx) => [await step(ctx, 'a'), await ctx.sleep('nap', DAY)])
  await stage.deploy(async (ctx) => [await ctx.waitFor('go'), await step(ctx, 'a'), await ctx.sleep('nap', DAY)])
  await stage.during(stage.run.cancel())

  t.like(await stage.error(t), { reason: 'blocked', step: 'go' })
  await stage.during(stage.run.signal('go'))
  t.is((await stage.error(t)).reason, 'cancelled')
  t.deepEqual(calls, ['a', 'undo a'])
})

slowTest('a run continues when a step was added to each round of a long loop (W6)', async (t) => {
  const { calls, step } = recorder()
  const loop = (...names: string[]) => Array.from({ length: 150 }, (_, i) => names.map((name) => name + i)).flat()
  const stage = await begun(stepsOf(step, ...loop('send'), 'go'))
  await stage.world.advance(3_000)
  await stage.deploy(stepsOf(step, ...loop('check', 'send'), 'go'))
  await stage.during(stage.run.signal('go'))

  await stage.result()
  t.deepEqual(calls, [...loop('send'), ...loop('check')])
})

for (const hasUndo of [true, false])
  slowTest(
    `a run that fails after a rollback is undone ${hasUndo ? 'with' : 'past'} an added step (W4, W6)`,
    async (t) => {
      const calls: string[] = []
      let isSlow = true
      const effect = (name: string) => () => (isSlow ? never() : calls.push(name))
      const old: Code = async (ctx) => {
        await ctx.step('a', () => {}, { undo: effect('undo a') })
        await ctx.waitFor('go')
        reject('no')
      }
      const next: Code = (ctx, input) =>
        ctx.step('added', effect('added'), hasUndo ? { undo: effect('undo added') } : {}).then(() => old(ctx, input))
      const stage = await begun(old)
      await stage.deploy(next)
      await stage.during(stage.run.signal('go'))
      await stage.deploy(old)
      await stage.world.advance(1_000)
      isSlow = false
      await stage.deploy(next)

      t.is((await stage.error(t)).reason, 'failed')
      t.deepEqual(calls, ['added', 'undo a', ...(hasUndo ? ['undo added'] : [])])
    },
  )

for (const isRolledBack of [true, false])
  test(`an added wait takes ${isRolledBack ? 'no signal after a rollback' : 'its signal after a restart'} (W5)`, async (t) => {
    const old: Code = (ctx) => ctx.sleep('pause', 5_000).then(() => ctx.waitFor('go'))
    const next: Code = async (ctx, input) => [await ctx.waitFor('go', { name: 'added' }), await old(ctx, input)]
    const stage = await begun(old)
    await stage.deploy(next)
    await stage.world.advance(5_000)
    t.deepEqual(await stage.timeline(), ['sleep pause completed', 'wait added running'])
    await stage.deploy(isRolledBack ? old : next)
    await stage.during(stage.run.signal('go', 1))
    if (!isRolledBack) await stage.during(stage.run.signal('go', 2))

    t.deepEqual(await stage.result(), isRolledBack ? 1 : [1, 2])
  })

test('retry checks a waiting run against the current code (W6)', async (t) => {
  const { calls, step } = recorder()
  const stage = await begun(stepsOf(step, 'charge', 'go'))
  t.false(await stage.during(stage.run.retry()))
  t.like(await stage.during(stage.run.status()), { status: 'running' })
  await stage.deploy(stepsOf(step, 'authorize', 'go'))
  await stage.during(stage.run.retry())

  t.like(await stage.during(stage.run.status()), { status: 'blocked', error: { step: 'charge' } })
  t.deepEqual(calls, ['charge'])
})

test('a run of a newer version waits for a node with that version (W6)', async (t) => {
  const code: Code = async (ctx) => [await ctx.waitFor('go'), ctx.version]
  const stage = await Stage.start(code)
  await stage.deploy(code, 2)
  await stage.begin()
  await stage.deploy(code, 1)
  await stage.during(stage.run.signal('go'))

  t.regex((await stage.error(t)).message, /needs version 2 .* has version 1/)
  await stage.deploy(code, 2)
  t.deepEqual(await stage.result(), [true, 2])
})

// Bad input

test('workflows names itself and its own options when it rejects an option', async (t) => {
  const system = await createSystem({ name: 'a', runtime: manualRuntime(), log: false })
  const join = () => workflows(system, workflow(Flow, never), { keepMS: 5_000 } as object)

  t.throws(join, { message: 'workflows: unknown option "keepMS"; did you mean "keepMs"?' })
})

test('the warnings about a failed attempt and a failed run name the run', async (t) => {
  const stage = await begun((ctx) => ctx.step('s', () => reject('no'), ONCE).catch(() => reject('sold out')))

  t.deepEqual(stage.log, ['run "r" of flow: step "s" failed in attempt 1: no', 'run "r" of flow failed: sold out'])
})

test('a run whose result cannot be saved is named in the log', async (t) => {
  const stage = await begun((ctx) => ctx.step('s', () => new Uint8Array(16_000_000)))

  t.regex(stage.log.join('\n'), /^run "r" of flow: step "s" cannot be saved: its result has at least \d+ bytes/)
})

test('a copy of the context of a step or an undo has its signal', async (t) => {
  const copies: StepContext[] = []
  const copy = (step: StepContext) => void copies.push({ ...step })
  await begun((ctx) => ctx.step('s', copy, { undo: copy }).then(() => reject('no')))

  t.deepEqual(
    copies.map(({ signal }) => signal instanceof AbortSignal),
    [true, true],
  )
})

test('a step accepts Infinity for its attempts and its timeout', async (t) => {
  const options = { attempts: Infinity, timeoutMs: Infinity, backoff: { minMs: 1, maxMs: 1 } }
  const stage: Stage = await Stage.start((ctx) =>
    ctx.step('s', ({ attempt }) => (attempt < 7 ? fail('no') : stage.world.sleep(50).then(() => attempt)), options),
  )
  await stage.begin()

  t.is(await stage.result(), 7)
})

slowTest('a mistake blocks its own run with a clear error, and a cancel undoes it', async (t) => {
  const large = new Uint8Array(16_000_000)
  const mistakes: [RegExp, Code][] = [
    [/two calls have the name "a"/, (ctx) => ctx.step('a', () => {}).catch(() => 'caught')],
    [/two calls have the name "go".*"name" of waitFor/, (ctx) => Promise.all([ctx.waitFor('go'), ctx.waitFor('go')])],
    [/"name" must be a string of 1 to 80/, (ctx) => ctx.step('x'.repeat(81), () => {})],
    [/step "s" cannot be saved: its result has at least 1600\d+ bytes/, (ctx) => ctx.step('s', () => large)],
    [/saved: its result cannot be encoded: .*function; send plain data only/, (ctx) => ctx.step('s', () => never)],
    [/the result has at least 1600\d+ bytes/, async () => large],
    [/step "s" cannot start: its input has/, (ctx) => ctx.child('s', Flow, large)],
    [/step "s" cannot start: .*did you mean "attempts"/, (ctx) => ctx.step('s', () => {}, { attemps: 1 } as object)],
    [/step "s" cannot start: .*got NaN/, (ctx) => ctx.sleep('s', new Date('no date'))],
    [
      /step "s" failed in attempt 1: it took more than 50 ms/,
      (ctx) => ctx.step('s', never, { ...ONCE, timeoutMs: 50 }),
    ],
    [/"inner" was called by a step or a timer/, (ctx) => ctx.step('s', () => ctx.sleep('inner', 1), ONCE)],
    [
      /fetch failed \(refused\); deploy/,
      () => Promise.reject(new Error('fetch failed', { cause: new Error('refused') })),
    ],
    [/thrown: null/, () => Promise.reject(null)],
    [/x$/, async () => reject(`${'x'.repeat(999)}😀`)],
  ]
  const undone = new Set<string>()
  const stage = await Stage.start(async (ctx, input) => {
    await ctx.step('a', () => {}, { undo: () => undone.add(ctx.key) })
    return mistakes[Number(input)]?.[1](ctx, input) ?? 'fine'
  })

  for (const [i, [message]] of mistakes.entries())
    await t.throwsAsync(stage.during(stage.runs.run(String(i), i)), { instanceOf: WorkflowError, message })
  t.deepEqual([...undone], [String(mistakes.length - 1)])
  await stage.during(stage.runs.each({ status: 'blocked' }, (run) => run.cancel()))
  await stage.world.advance(1_000)
  t.is(undone.size, mistakes.length)
  t.is(await stage.during(stage.runs.run('good', -1)), 'fine')
  t.like(await t.throwsAsync(stage.runs.start('large', large)), { reason: 'limit' })
  await t.throwsAsync(stage.run.signal('go', Symbol()), { code: 'NOT_SERIALIZABLE' })
})

test('a step that uses ctx fails, also while its run passes results to the code', async (t) => {
  const stage: Stage = await Stage.start(async (ctx) => {
    const nap = ctx.sleep('nap', 1_000)
    const misuse = () => nap.then(() => stage.system.yield()).then(() => ctx.sleep('inner', 1))
    const outer = ctx.step('outer', misuse, ONCE)
    await nap
    await ctx.waitFor('go')
    return outer
  })
  await stage.begin()
  await stage.during(stage.run.signal('go'))

  t.regex((await stage.error(t)).message, /step "outer" failed .* "inner" was called by a step/)
})

slowTest('a run with the longest id starts 500 children, and stops 500 steps with long errors [release]', async (t) => {
  const many = (call: (name: string) => Promise<unknown>) =>
    Promise.all(Array.from({ length: 500 }, (_, i) => call(String(i).padEnd(80, '語'))))
  const stage = await Stage.start(
    async (ctx) => {
      await many((name) => ctx.child(name, Child, new Uint8Array(1_000)))
      await many((name) =>
        ctx.step(`s${name.slice(0, -1)}`, () => fail('語'.repeat(1_000)), { backoff: { minMs: DAY } }),
      )
    },
    {},
    async () => {},
  )
  stage.id = '語'.repeat(512)
  await stage.begin()
  await stage.world.advance(20_000)
  await stage.during(stage.run.cancel())

  t.regex((await stage.error(t)).message, /the run was cancelled$/)
  t.is((await stage.timeline()).length, 1_000)
})

slowTest(
  'a run starts more calls than an entity has alarms, and more child input than a turn holds [release]',
  async (t) => {
    const stage = await begun(
      async (ctx) => {
        const numbers = await Promise.all(Array.from({ length: 1_100 }, (_, i) => ctx.step(`s${i}`, () => i)))
        await ctx.waitFor('go')
        const sizes = Array.from({ length: 8 }, (_, i) => ctx.child(`c${i}`, Child, new Uint8Array(500_000)))
        return [numbers.length, numbers.every((number, i) => number === i), new Set(await Promise.all(sizes))]
      },
      async (_, input) => (input as Uint8Array).length,
    )
    await stage.world.advance(3_000)
    await stage.deploy()
    await stage.during(stage.run.signal('go'))

    t.deepEqual(await stage.result(), [1_100, true, new Set([500_000])])
  },
)

slowTest('a run fails at the limits of its history, and refuses too many signals, but no awaited one', async (t) => {
  const stage = await Stage.start(async (ctx, input) => {
    if (input === undefined) return ctx.waitFor('awaited' as 'go')
    for (let i = 0; ; i++) await ctx.step(`s${i}`, () => new Uint8Array(Number(input)))
  })
  await stage.begin()
  await stage.during(Promise.all(Array.from({ length: 1_000 }, () => stage.run.signal('go'))))

  await t.throwsAsync(stage.during(stage.run.signal('go')), { message: /1000 signals that no wait has taken/ })
  await stage.during(stage.run.signal('awaited' as 'go'))
  // These steps take several seconds.
  if (times(0, 1) === 0) return
  await t.throwsAsync(stage.during(stage.runs.run('bytes', 15e6)), { message: /"s4" cannot be saved: .* 64 MiB/ })
  await t.throwsAsync(stage.during(stage.runs.run('steps', 0)), { message: /"s10000" cannot start: .* 10000 steps/ })
})
