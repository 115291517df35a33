// [slow]
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { begun, Child, DAY, fail, never, ONCE, recorder, reject, Stage } from '../testing/stage.ts'

const status = async (stage) => (await stage.during(stage.run.status())).status

// Bugs

test('a throw at a place that the run has passed blocks it, and a rollback continues it (W7)', async (t) => {
  const { calls, step } = recorder()
  const code = (isBroken) => async (ctx) => {
    await step(ctx, 'charge')
    await Promise.all([ctx.waitFor('go'), isBroken && fail('on purpose')])
    return step(ctx, 'ship')
  }
  const stage = await begun(code(false))
  await stage.deploy(code(true))
  await stage.during(stage.run.signal('go'))
  t.like(await stage.error(t), { reason: 'blocked', cause: { message: 'on purpose' } })

  await stage.deploy(code(false))
  t.is(await stage.result(), 'ship')
  t.deepEqual(calls, ['charge', 'ship'])
})

test('a bug blocks a run, a final error fails it, and a cancel undoes it (W7)', async (t) => {
  const bugs = [
    async () => undefined.field,
    async () => JSON.parse('{'),
    async () => new Array(-1),
    (ctx) => ctx.step('a', () => {}),
    (ctx) => ctx.sleep('s', Number.NaN),
    async () => () => {},
  ]
  const intended = [async () => reject('no'), (ctx) => ctx.step('s', () => reject('no'))]
  const undone = []
  const code = async (ctx, i) => {
    await ctx.step('a', () => {}, { undo: () => undone.push(i) })
    return [...bugs, ...intended][i](ctx)
  }
  const stage = await Stage.start(code)
  const reasons = []
  for (let i = 0; i < 8; i++) reasons.push(await stage.during(stage.runs.run(`${i}`, i).catch(({ reason }) => reason)))
  t.deepEqual(reasons, [...bugs.map(() => 'blocked'), 'failed', 'failed'])
  t.deepEqual(undone, [6, 7])

  const progress = await stage.during(stage.runs.each({ status: 'blocked' }, (run) => run.cancel()))
  await stage.world.advance(500)
  t.like(progress, { done: 6, changed: 6, failed: 0 })
  t.is(undone.length, 8)
})

slowTest('retry repeats a step whose result has exceeded a limit, under its id (W7)', async (t) => {
  const ids = []
  const work = ({ id }) => new Uint8Array(ids.push(id) === 1 ? 16_000_000 : 1)
  const code = async (ctx) => (await ctx.step('s', work, { undo: () => t.fail() })).length
  const stage = await (await Stage.start(code)).begin()
  t.is(await status(stage), 'blocked')
  await stage.during(stage.run.retry())

  t.is(await stage.result(), 1)
  t.is(ids[0], ids[1])
})

for (const hasWait of [false, true])
  test(`a foreign await blocks a run ${hasWait ? 'with' : 'without'} an open wait, until it is fixed (W7)`, async (t) => {
    const { calls, step } = recorder()
    const code = (isBroken) => async (ctx) => {
      if (hasWait) void ctx.waitFor('go')
      await step(ctx, 'charge')
      if (isBroken) await stage.world.sleep(5)
      return step(ctx, 'ship')
    }
    const stage = await Stage.start(code(true), { idleMs: 100 })
    await stage.begin()
    await stage.world.advance(5_000)
    t.regex((await stage.error(t)).message, /awaits something other than a step/)
    t.is(stage.log.length, 1)

    await stage.deploy(code(false))
    t.is(await stage.result(), 'ship')
    t.deepEqual(calls, ['charge', 'ship'])
  })

slowTest('many blocked runs are checked at a fixed rate, and all continue soon after a fix (W7)', async (t) => {
  let replays = 0
  const broken = async () => replays++ + undefined.field
  const stage = await Stage.start(broken, { idleMs: 50 })
  await stage.during(Promise.all(Array.from({ length: 300 }, (_, i) => stage.runs.start(`${i}`))))
  replays = 0
  await stage.world.advance(10_000)
  t.true(replays > 0 && replays <= 41, `${replays} replays`)

  await stage.deploy(async () => 'fixed')
  await stage.world.advance(6_000)
  t.like(await stage.during(stage.runs.counts()), { blocked: 0, completed: 300 })
})

test('a cancel ends a run of a newer version that has nothing to undo', async (t) => {
  const code = (ctx) => ctx.step('quote', () => 1).then(() => ctx.waitFor('go'))
  const stage = await Stage.start(code)
  await stage.deploy(code, 2)
  await stage.begin()
  await stage.deploy(code, 1)
  await stage.during(stage.run.cancel())

  t.is(await status(stage), 'cancelled')
})

// Changed code

test('a call that is marked as added runs without a placeholder, and an error names the mark (W6)', async (t) => {
  const code = (options) => async (ctx) => {
    if ((await ctx.step('plan', () => 'pro', options)) === 'pro') return ctx.waitFor('go')
  }
  const stage = await begun((ctx) => ctx.waitFor('go'))
  await stage.deploy(code({}))
  await stage.during(stage.run.signal('go', 1))
  t.regex((await stage.error(t)).message, /if "plan" is new, pass it \{ added: true \}/)

  await stage.deploy(code({ added: true }))
  t.is(await stage.result(), 1)
})

test('a placeholder ends a loop that counts with it, and leaves no rejection unhandled (W6)', async (t) => {
  let laps = 0
  const stage = await begun((ctx) => ctx.step('old', () => {}).then(() => ctx.waitFor('go')))
  await stage.deploy(async (ctx) => {
    const settings = ctx.step('new', () => ({ size: 2 }))
    void settings.then(({ size }) => size)
    for (let i = 0, { size } = await settings; i < 4 && laps < 1_000; i += size) laps++
    return ctx.waitFor('go')
  })
  await stage.during(stage.run.signal('go'))

  t.is((await stage.error(t)).reason, 'blocked')
  t.true(laps < 100, `${laps} laps`)
})

test('a placeholder that fails an async function of the workflow does not end the process (W6)', async (t) => {
  const stage = await begun((ctx) => ctx.step('old', () => {}).then(() => ctx.waitFor('go')))
  await stage.deploy(async (ctx) => {
    const check = async () => JSON.parse(await ctx.step('new', () => '{}'))
    const checked = check()
    await ctx.step('another', () => {})
    await ctx.step('old', () => {})
    await ctx.waitFor('go')
    return checked
  })
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), {})
})

test('the output of a run that does not exist rejects', async (t) => {
  const stage = await Stage.start(async () => {})

  await t.throwsAsync(stage.during(stage.run.output().next()), { message: /no run has this id/ })
})

// Retries

test('retry({ from }) gives a failed step a new id', async (t) => {
  const ids = []
  const stage = await begun((ctx) => ctx.step('pay', ({ id }) => ids.push(id) === 1 && reject('declined'), ONCE))
  await stage.during(stage.run.retry({ from: 'pay' }))
  await stage.world.advance(500)
  t.is(ids.length, 2)
  t.not(ids[0], ids[1])
})

test('a signal id prevents a duplicate after retry({ from }) of its wait', async (t) => {
  const stage = await begun(async (ctx) => ((await ctx.waitFor('go')) ? 'ok' : reject('rejected')))
  await stage.during(stage.run.signal('go', false, { id: 'once' }))
  await stage.world.advance(500)
  await stage.during(stage.run.retry({ from: 'go' }))
  await stage.during(stage.run.signal('go', false, { id: 'once' }))
  await stage.world.advance(500)
  t.is(await status(stage), 'running')
})

test('a retry under a deployment with a bug at a passed place undoes nothing again', async (t) => {
  const { calls, step } = recorder()
  const code = (isBroken) => async (ctx) => {
    await step(ctx, 'charge')
    if (isBroken) undefined.field
    await ctx.waitFor('go')
    await step(ctx, 'ship', () => reject('down'))
  }
  const stage = await begun(code(false))
  await stage.during(stage.run.signal('go'))
  await stage.world.advance(500)
  await stage.deploy(code(true))
  calls.length = 0
  await stage.during(stage.run.retry())
  await stage.world.advance(500)
  t.is(await status(stage), 'blocked', calls.join())
})

for (const slow of ['undone', 'other'])
  test(`retry repeats the same calls if the branch "${slow}" has ended last (W8)`, async (t) => {
    const calls = []
    let isDown = true
    const stage = await Stage.start(
      async (ctx) => {
        const step = (name, work = () => {}, options = {}) =>
          ctx.step(name, () => calls.push(name) && stage.world.sleep(name === slow ? 50 : 1).then(work), {
            ...ONCE,
            ...options,
          })
        await step('handled', () => reject('no')).catch(() => step('fallback'))
        await Promise.all([
          step('undone', undefined, { undo: () => {} }),
          step('other').then(() => step('after other')),
        ])
        await ctx.child('child', Child)
        await ctx.sleep('nap', 1_000)
        const decision = await ctx.waitFor('go')
        await step('last', () => isDown && reject('down'))
        return decision
      },
      {},
      async (ctx) => ctx.step('pay', () => calls.push('child')),
    )
    await stage.begin()
    await stage.during(stage.run.signal('go', 'yes'))
    await stage.error(t)
    calls.length = 0
    isDown = false
    await stage.during(stage.run.retry())

    t.is(await stage.world.during(stage.run.result(), 500), 'yes')
    t.deepEqual(calls, ['undone', 'last'])
    const retried = (await stage.during(stage.run.history())).filter(({ isRetried }) => isRetried)
    t.deepEqual(
      retried.map(({ kind, name, status }) => `${kind} ${name} ${status}`),
      ['step undone completed', 'step last failed', 'undo undone completed'],
    )
  })

test('retry repeats the step that is the cause of the error, and skips what its failure led to (W8)', async (t) => {
  let isDown = true
  const stage = await begun(async (ctx) => {
    try {
      return await ctx.step('charge', () => (isDown ? reject('down') : 'paid'), ONCE)
    } catch (cause) {
      await ctx.sleep('pause', 1)
      await ctx.step('alert', () => {})
      throw new Error('the payment failed', { cause })
    }
  })
  isDown = false
  await stage.during(stage.run.retry())

  t.is(await stage.result(), 'paid')
})

test('retry keeps a finished sleep, unless it has lost a race against a repeated step (W8)', async (t) => {
  let isDown = true
  const stage = await Stage.start(async (ctx) => {
    const limit = ctx.sleep('limit', 500).then(() => 'too slow')
    const winner = await Promise.race([ctx.step('work', () => stage.world.sleep(10), { undo: () => {} }), limit])
    await Promise.all([ctx.sleep('trial', 2_000).then(() => isDown && reject('no')), ctx.waitFor('go')])
    return winner ?? 'in time'
  })
  await stage.begin()
  await stage.error(t)
  isDown = false
  await stage.during(stage.run.retry())
  await stage.during(stage.run.signal('go'))

  t.is(await stage.world.during(stage.run.result(), 400), 'in time')
})

for (const sleepMs of [5, 500])
  test(`retry keeps a sleep of a parallel branch that ends ${sleepMs < 50 ? 'before' : 'after'} an undone step (W8)`, async (t) => {
    let isDown = true
    const stage = await begun(async (ctx) => {
      const book = async () => {
        await ctx.step('reserve', () => stage.world.sleep(50), { undo: () => {} })
        await ctx.step('confirm', () => stage.world.sleep(1_000).then(() => isDown && reject('down')), ONCE)
      }
      await ctx.sleep('start', 300)
      await Promise.all([book(), ctx.sleep('cool', sleepMs)])
    })
    await stage.error(t)
    isDown = false
    await stage.during(stage.run.retry())
    await stage.result()

    const retried = (await stage.during(stage.run.history())).filter(({ isRetried }) => isRetried)
    t.deepEqual(
      retried.map(({ kind, name }) => `${kind} ${name}`),
      ['step reserve', 'step confirm', 'undo reserve'],
    )
  })

test('retry repeats the sleeps and timeouts that have lost races in a long loop (W8)', async (t) => {
  let isDown = true
  const stage = await begun(async (ctx) => {
    const winners = new Set()
    for (let i = 0; i < 20; i++) {
      const limit = i % 2 ? ctx.sleep(`limit ${i}`, 100) : ctx.waitFor('go', { name: `limit ${i}`, timeoutMs: 100 })
      winners.add(await Promise.race([ctx.step(`work ${i}`, () => 'work', { undo: () => {} }), limit]))
    }
    await ctx.sleep('nap', 500)
    await ctx.step('last', () => isDown && reject('down'), ONCE)
    return [...winners]
  })
  await stage.error(t)
  isDown = false
  await stage.during(stage.run.retry())

  t.deepEqual(await stage.result(), ['work'])
})

test('retry from a call repeats it under a new id (W8)', async (t) => {
  const ids = []
  const stage = await begun(async (ctx) => {
    if ((await ctx.step('stock', ({ id }) => ids.push(id))) === 1) reject('sold out')
    return ctx.waitFor('go')
  })
  await t.throwsAsync(stage.during(stage.run.retry({ from: 'stok' })), { message: /no call with the name "stok"/ })
  t.true(await stage.during(stage.run.retry({ from: 'stock' })))
  await stage.world.advance(100)

  t.is(new Set(ids).size, 2)
})

// Waits and errors

slowTest('a deadline ends on time behind more open calls than an entity has alarms (W5)', async (t) => {
  const stage = await begun((ctx) => {
    const waits = Array.from({ length: 1_100 }, (_, i) => ctx.waitFor('go', { name: `go ${i}`, timeoutMs: DAY }))
    const steps = Array.from({ length: 510 }, (_, i) => ctx.step(`step ${i}`, never))
    return Promise.race([...waits, ...steps, ctx.sleep('deadline', 3_000).then(() => 'over')])
  })
  await stage.deploy()

  t.is(await stage.world.during(stage.run.result(), 6_000), 'over')
})

test('of two waits, the one whose signal was saved first wins (W5)', async (t) => {
  const stage = await begun(async (ctx) => {
    await ctx.sleep('nap', 1_000)
    return Promise.race([ctx.waitFor('yes'), ctx.waitFor('no')])
  })
  for (const name of ['no', 'yes']) await stage.during(stage.run.signal(name, name))

  t.is(await stage.result(), 'no')
})

for (const gapMs of [0, 300, 1_000])
  test(`a wait for several signals loses none of those that arrive ${gapMs} ms apart, across continueAsNew (W5)`, async (t) => {
    const seen = []
    const stage = await begun(async (ctx) => {
      const { signal, payload } = await ctx.waitFor(['remove', 'add'])
      await ctx.step('apply', ({ id }) => seen.push([id, `${signal} ${payload}`]))
      await ctx.sleep('rest', 500)
      return ctx.continueAsNew(null)
    })
    for (const [i, name] of ['add', 'remove', 'other', 'add', 'remove'].entries()) {
      await stage.during(stage.run.signal(name, i))
      await stage.world.advance(gapMs)
      if (i === 1) await stage.deploy()
    }
    await stage.world.advance(5_000)

    t.deepEqual([...new Map(seen).values()], ['add 0', 'remove 1', 'add 3', 'remove 4'])
    t.deepEqual(stage.log, [])
  })

test('a wait for several signals times out, and an invalid list is a bug', async (t) => {
  const lists = [['yes', 'no'], [], ['yes', 1], Array.from({ length: 17 }, (_, i) => `signal ${i}`)]
  const stage = await Stage.start((ctx, i) => ctx.waitFor(lists[i], { timeoutMs: 50 }))
  const [timedOut, ...errors] = await stage.during(
    Promise.all(lists.map((_, i) => stage.runs.run(`${i}`, i).catch(({ message }) => message))),
  )

  t.is(timedOut, null)
  for (const error of errors) t.regex(error, /a list of 1 to 16 strings/)
})

test('a wait for several signals takes one that a node of preview 3 has saved (W5)', async (t) => {
  const stage = await begun((ctx) => ctx.waitFor(['yes', 'no']))
  const signal = [3, 'signal', 'no', null, null, 'completed', 0, 0, 0, null, Uint8Array.of(7), 0, 0, false, false]
  await stage.editHistory((rows) => rows.put(3, [...signal, null, null]))

  t.is(await status(stage), 'completed')
  t.deepEqual(await stage.result(), { signal: 'no', payload: 7 })
})

test('a wait with a list keeps its result after a node of preview 3 has ended it', async (t) => {
  const stage = await begun(async (ctx) => {
    const results = [await ctx.waitFor(['yes', 'no'], { timeoutMs: 50 }), await ctx.waitFor(['yes'])]
    await ctx.waitFor('go')
    return results
  })
  await stage.during(stage.run.signal('yes', 7))
  // Such a node saves only the fields that it knows.
  await stage.editHistory(async (rows) => {
    for (const { key, value } of await rows.list()) rows.put(key, value.slice(0, 17))
  })
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), [null, { signal: 'yes', payload: 7 }])
})

test('an error keeps its message, code, causes and stack, whatever was thrown', async (t) => {
  const thrown = [
    { code: '23505', message: 'duplicate key' },
    new AggregateError([new Error('refused ::1'), new Error('refused 127.0.0.1')]),
    new Error('outer', { cause: new Error('middle', { cause: Object.assign(new Error('inner'), { code: 7 }) }) }),
  ]
  const stage = await Stage.start((ctx, i) => ctx.step('s', () => Promise.reject(thrown[i]), ONCE))
  const [plain, many, nested] = await stage.during(
    Promise.all([0, 1, 2].map((i) => t.throwsAsync(stage.runs.run(`${i}`, i)))),
  )

  t.like(plain.cause, { message: 'duplicate key', code: '23505' })
  t.regex(many.message, /refused ::1; refused 127.0.0.1; deploy a fix/)
  t.like(nested.cause, { message: 'outer', cause: { message: 'middle', cause: { message: 'inner', code: '7' } } })
  t.regex(nested.cause.stack, /^Error: outer\n {4}at [^/\n]*mistakes\.test/)
})

test('steps that fail together are not retried together', async (t) => {
  const times = []
  const work = ({ attempt }) => (attempt === 1 ? fail('no') : times.push(stage.world.nowMs))
  const stage = await Stage.start((ctx) => Promise.all(Array.from({ length: 20 }, (_, i) => ctx.step(`${i}`, work))))
  await stage.begin()
  await stage.result()

  t.true(times.at(-1) - times[0] > 100)
})

test('a warning names a step whose result loses its class', async (t) => {
  const stage = await begun((ctx) => ctx.step('read', () => new URL('https://host')))

  t.regex(stage.log.join(), /step "read" contains an instance of URL/)
})
