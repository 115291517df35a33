// Each change of docs/guides/workflow-changes.md, with a run that the new release starts and the old one ends.
import { AskError } from '@troupe/core'
import { store } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { FinalError, workflow, workflows } from '../index.ts'
import { begun, Child, DAY, Flow, never, Stage } from '../testing/stage.ts'

const SEARCH_MS = 20_000

/** Returns steps that record the ids of their attempts, by effect. */
function effects() {
  const ids = {}
  const work = (effect) => (step) => {
    ids[effect] = [...(ids[effect] ?? []), step.id]
    return effect
  }
  const counts = () => Object.fromEntries(Object.entries(ids).map(([effect, all]) => [effect, all.length]))
  return { ids, work, counts }
}

test('a run of a renamed step completes after a rollback, and after the removal of "formerly" (W6)', async (t) => {
  for (const nextName of ['charge', 'pay']) {
    const { work, counts } = effects()
    const code = (name, options) => async (ctx) => [
      await ctx.step(name, work('charge'), options),
      await ctx.waitFor('go'),
    ]
    const stage = await begun(code('pay', { formerly: 'charge' }))
    await stage.deploy(code(nextName))
    await stage.during(stage.run.signal('go'))

    t.deepEqual(await stage.result(), ['charge', true])
    t.deepEqual(counts(), { charge: 1 })
    t.is((await stage.timeline())[0], 'step pay completed')
  }
})

test('a renamed step that a rollback interrupts keeps its id, and can be undone (W3, W6)', async (t) => {
  const { ids, work } = effects()
  const undo = work('refund')
  const stage = await begun((ctx) =>
    ctx.step('pay', (step) => work('charge')(step) && never(), { formerly: 'charge', undo }),
  )
  await stage.deploy(async (ctx) => [await ctx.step('charge', work('charge'), { undo }), await ctx.waitFor('go')])
  await stage.world.advance(5_000)
  await stage.during(stage.run.cancel())
  await stage.error(t)

  const [id] = ids.charge
  t.deepEqual(ids, { charge: [id, id], refund: [id] })
})

test('a renamed child is not started again after a rollback (W6)', async (t) => {
  const { work, counts } = effects()
  const code = (name, options) => async (ctx) => [await ctx.child(name, Child, null, options), await ctx.waitFor('go')]
  const stage = await begun(code('pay', { formerly: 'charge' }), (ctx) => ctx.step('inner', work('charge')))
  await stage.deploy(code('charge'))
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), ['charge', true])
  t.deepEqual(counts(), { charge: 1 })
})

test('a new step may take the former name of a later one (W6)', async (t) => {
  const { work, counts } = effects()
  const stage = await begun(async (ctx) => [
    await ctx.step('email', work('email'), { formerly: 'notify' }),
    await ctx.waitFor('go'),
  ])
  await stage.deploy(async (ctx) => [
    await ctx.step('notify', work('notify'), { added: true }),
    await ctx.step('email', work('email')),
    await ctx.waitFor('go'),
  ])
  await stage.during(stage.run.signal('go'))

  t.deepEqual(await stage.result(), ['notify', 'email', true])
  t.deepEqual(counts(), { email: 1, notify: 1 })
})

const ADDED = {
  step: (ctx) => ctx.step('check', never, { added: true }),
  sleep: (ctx) => ctx.sleep('cool off', 30 * DAY, { added: true }),
  wait: (ctx) => ctx.waitFor('go', { added: true }),
}
for (const [kind, added] of Object.entries(ADDED))
  for (const shipOptions of [{}, { added: true }])
    test(`a run at an added ${kind} completes after a rollback, before a step with ${JSON.stringify(shipOptions)} (W6)`, async (t) => {
      const { work, counts } = effects()
      const code = (between) => async (ctx) => {
        await ctx.step('charge', work('charge'))
        await between(ctx)
        return ctx.step('ship', work('ship'), shipOptions)
      }
      const stage = await begun(code(added))
      await stage.deploy(code(() => {}))
      await stage.world.advance(SEARCH_MS)

      t.like(await stage.status(), { status: 'completed' })
      t.deepEqual(counts(), { charge: 1, ship: 1 })
    })

test('a run at a wait that the code has lost is blocked without a signal, and continues when the wait returns', async (t) => {
  const waiting = (ctx) => ctx.waitFor('go')
  const stage = await begun(waiting)
  await stage.deploy(async () => 'skipped')
  await stage.world.advance(SEARCH_MS)
  t.regex(
    (await stage.status()).error.message,
    /the history has "go" as a wait of "go", but the code no longer reaches it/,
  )

  await stage.deploy(waiting)
  await stage.during(stage.run.signal('go', 7))
  t.is(await stage.result(), 7)
})

test('a deploy does not wake a waiting run for a step that it adds', async (t) => {
  for (const options of [{}, { added: true }]) {
    const { work, counts } = effects()
    const stage = await begun((ctx) => ctx.waitFor('go'))
    await stage.deploy(async (ctx) => [await ctx.step('check', work('check'), options), await ctx.waitFor('go')])
    await stage.world.advance(SEARCH_MS)

    t.like(await stage.status(), { status: 'running', pending: ['go'] })
    t.deepEqual(counts(), {})
  }
})

test('a search replays a few of many healthy runs, and all that are stranded', async (t) => {
  let replays = 0
  const code = (hasApproval) => async (ctx, needsApproval) => {
    replays++
    if (!needsApproval) await ctx.waitFor('go')
    else if (hasApproval) await ctx.waitFor('approved', { added: true })
  }
  const stage = await Stage.start(code(true))
  await stage.during(Promise.all(Array.from({ length: 600 }, (_, i) => stage.runs.start(`run ${i}`, i % 20 === 0))))
  await stage.deploy(code(false))
  replays = 0
  await stage.world.advance(SEARCH_MS)

  t.like(await stage.during(stage.runs.counts()), { completed: 30, running: 570 })
  t.is(replays, 20 + 2 * 30)
})

test('a search warns of a run that it cannot check, and continues the others', async (t) => {
  const stage = await begun((ctx) => ctx.waitFor('go', { added: true }))
  await stage.during(stage.runs.start('second'))
  await stage.deploy(async () => 'skipped')
  const { entities } = stage.runs
  const get = entities.get.bind(entities)
  entities.get = (key) => (key === 'r' ? { ask: () => Promise.reject(new Error('no answer')) } : get(key))
  await stage.world.advance(SEARCH_MS + 60_000)

  t.is(stage.log.filter((line) => /cannot check .* the wait of run "r" of flow; call retry on it/.test(line)).length, 1)
  t.like(await stage.status('second'), { status: 'completed' })
})

test('both releases of a new version can be rolled back with startVersion (W6)', async (t) => {
  const { work, counts } = effects()
  const first = async (ctx) => [await ctx.step('charge', work('charge')), await ctx.waitFor('go')]
  const second = async (ctx) =>
    ctx.version < 2 ? first(ctx) : [await ctx.step('authorize', work('authorize')), await ctx.waitFor('go')]
  const stage = await Stage.start(first)
  const finish = async () => {
    await stage.during(stage.run.signal('go'))
    return (await stage.result())[0]
  }

  await stage.deploy(second, 2, 1)
  await stage.begin()
  await stage.deploy(first)
  t.is(await finish(), 'charge')

  stage.id = 'later'
  await stage.deploy(second, 2)
  await stage.begin()
  await stage.deploy(second, 2, 1)
  t.is(await finish(), 'authorize')
  t.deepEqual(counts(), { charge: 1, authorize: 1 })
  t.throws(() => workflow(Flow, second, { version: 2, startVersion: 3 }), { message: /startVersion/ })
})

test('a waiting run of a newer version is blocked after a rollback, and continues with downgrade', async (t) => {
  const { work, counts } = effects()
  const code = async (ctx) => [await ctx.step('charge', work('charge')), await ctx.waitFor('go')]
  const stage = await Stage.start(code)
  await stage.deploy(code, 2)
  await stage.begin()
  await stage.deploy(code, 1)
  await stage.world.advance(SEARCH_MS)
  t.like(await stage.status(), { status: 'blocked' })

  await stage.during(stage.run.retry({ downgrade: true }))
  await stage.during(stage.run.signal('go'))
  t.deepEqual(await stage.result(), ['charge', true])
  t.deepEqual(counts(), { charge: 1 })
})

/** Three nodes, and a fourth whose code has an added wait. It has started some runs. */
async function withCanary() {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
  const runs = {}
  for (const name of ['canary', 'a', 'b', 'c'])
    world.add(name, async (node) => {
      const options = { seeds: node.others, membership: { minMembers: 2 }, log: false }
      const system = await node.createSystem(options)
      store(system, { disk: node.disk })
      const code = async (ctx) => node.version === '2' && ctx.waitFor('go', { added: true })
      runs[name] = workflows(system, workflow(Flow, code), { shards: 8, spread: true })
    })
  const stop = (name) => world.during(world.stop(name), 120_000)
  const boot = (name, version) => world.during(world.boot(name, version), 120_000)
  const countRunning = async () => (await world.during(runs.a.counts())).running
  await world.start()
  await stop('canary')
  await boot('canary', '2')
  await world.advance(120_000)
  await world.during(Promise.all(Array.from({ length: 40 }, (_, i) => runs.a.start(`run ${i}`))))
  await world.advance(1_000)
  return { world, runs, stop, boot, countRunning, waiting: await countRunning() }
}

slowTest('the runs of a canary continue some minutes after it has left (W6)', async (t) => {
  const { world, stop, countRunning, waiting } = await withCanary()
  await stop('canary')
  await world.advance(180_000)
  t.true(waiting > 0)
  t.is(await countRunning(), waiting)
  await world.advance(180_000)
  t.is(await countRunning(), 0)
})

slowTest(
  'a node that is still to be updated passes no added wait after the first updated node has restarted (W6)',
  async (t) => {
    const { world, runs, stop, boot, countRunning, waiting } = await withCanary()
    const { nodes } = await world.during(runs.a.entities.status())
    await world.during(runs.a.entities.drain(nodes.find(({ name }) => name === 'canary').id), 120_000)
    await stop('canary')
    await world.advance(120_000)
    await boot('canary', '2')
    await world.advance(300_000)
    t.true(waiting > 0)
    t.is(await countRunning(), waiting)
  },
)

for (const ending of ['cancelled', 'failed'])
  test(`a step with an undo that two releases add is undone after each rollback, in a ${ending} run (W6)`, async (t) => {
    const { work, counts } = effects()
    const code = (isNew) => async (ctx) => {
      await ctx.step('charge', work('charge'), { undo: work('refund') })
      if (isNew && ctx.version >= 2) await ctx.step('reserve', work('reserve'), { undo: work('release') })
      await ctx.waitFor('go')
      throw new FinalError('declined')
    }
    const stage = await Stage.start(code(false))
    const end = async () => {
      await stage.during(ending === 'cancelled' ? stage.run.cancel() : stage.run.signal('go'))
      await stage.error(t)
      t.like(await stage.status(), { status: ending })
    }

    await stage.deploy(code(true), 2, 1)
    await stage.begin()
    await stage.deploy(code(false))
    await end()
    t.deepEqual(counts(), { charge: 1, refund: 1 })

    stage.id = 'later'
    await stage.deploy(code(true), 2)
    await stage.begin()
    await stage.deploy(code(true), 2, 1)
    await end()
    t.deepEqual(counts(), { charge: 2, reserve: 1, release: 1, refund: 2 })
  })

test('a run that must undo an added step after a rollback is blocked until a downgrade skips that undo', async (t) => {
  const { work, counts } = effects()
  const code = (isNew) => async (ctx) => {
    await ctx.step('charge', work('charge'), { undo: work('refund') })
    if (isNew) await ctx.step('reserve', work('reserve'), { added: true, undo: work('release') })
    await ctx.waitFor('go')
  }
  const stage = await begun(code(true))
  await stage.deploy(code(false))
  await stage.during(stage.run.cancel())
  t.like(await stage.status(), { status: 'blocked' })

  await stage.during(stage.run.retry({ downgrade: true }))
  await stage.error(t)
  t.deepEqual(counts(), { charge: 1, reserve: 1, refund: 1 })
})

test('a search for lost waits that keeps timing out is a warning', async (t) => {
  const stage = await begun((ctx) => ctx.waitFor('go'))
  const timeout = new AskError('flow', 'list', 'unknown', 'timeout', 'no answer')
  const next = () => new Promise((_, reject) => stage.system.after(30_000, () => reject(timeout)))
  stage.runs.entities.list = () => ({ [Symbol.asyncIterator]: () => ({ next }) })
  await stage.world.advance(200_000)

  t.regex(stage.log.join('\n'), /cannot check the waiting runs of flow; still retrying after 120 s/)
})
