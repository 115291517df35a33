import { statusParts } from '@troupe/core/internal/operations'
import test from 'ava'
import { begun, DAY, recorder } from '../testing/stage.ts'

/** A run that waits for a call or a version which its node no longer has. */
async function stranded(missing, waitOptions = {}) {
  const { calls, step } = recorder()
  const code = async (ctx) => {
    await step(ctx, 'charge')
    return ctx.waitFor('go', waitOptions).catch(() => 'late')
  }
  const stage = await begun(async () => {})
  stage.id = 'one'
  await stage.deploy(code, 2)
  await stage.begin()
  await (missing === 'go' ? stage.deploy((ctx) => step(ctx, 'charge'), 2) : stage.deploy(code, 1))
  await stage.world.advance(20_000)
  const part = () => [...stage.system.extension(statusParts)].find(({ kind }) => kind === 'workflows')
  const show = (what) => stage.during(part().inspect({ show: what }, 5_000))
  const watching = { signal: new AbortController().signal, onProgress() {} }
  const discard = async (message) => (await stage.during(part().act({ action: 'discard', message }, watching))).changed
  return { stage, calls, code, show, discard }
}

for (const missing of ['go', 'version 2']) {
  test(`a dead run that lacks "${missing}" is no fault, keeps its signals, and continues only after a retry`, async (t) => {
    const { stage, calls, code, show, discard } = await stranded(missing)
    t.like(await show('waiting'), { waiting: [{ message: missing, count: 1, key: 'one' }] })
    t.deepEqual([await discard('other'), await discard(missing), await discard(missing)], [0, 1, 0])
    t.deepEqual(
      [await show('waiting'), (await show('trouble')).blocked],
      [{ waiting: [] }, { count: 0, example: null }],
    )

    await stage.deploy(code, 2)
    await stage.during(stage.run.signal('go', 7))
    await stage.world.advance(120_000)
    t.like(await stage.status(), { status: 'blocked', isDead: true })
    t.deepEqual([await stage.ids({ status: 'dead' }), await stage.ids({ status: 'blocked' })], [['one'], []])
    t.true((await stage.ids({ newestFirst: true })).includes('one'))

    t.true(await stage.during(stage.run.retry()))
    t.deepEqual([await stage.result(), calls], [7, ['charge']])
  })

  test(`a dead run that lacks "${missing}" is a fault again after a retry without a fix, and a cancel undoes it`, async (t) => {
    const { stage, calls, code, show, discard } = await stranded(missing)
    await discard(missing)
    await stage.during(stage.run.retry())
    t.like(await show('trouble'), { blocked: { count: 1 } })
    await discard(missing)
    await stage.deploy(code, 2)
    await stage.during(stage.run.cancel())
    await stage.error(t)
    t.deepEqual([calls, await stage.ids({ status: 'dead' })], [['charge', 'undo charge'], []])
  })
}

test('a dead run gets a timeout that has passed meanwhile', async (t) => {
  const { stage, code, discard } = await stranded('go', { timeoutMs: DAY / 500 })
  await discard('go')
  await stage.deploy(code, 2)
  await stage.world.advance(DAY / 400)
  t.like(await stage.status(), { isDead: true })
  await stage.during(stage.run.retry())
  t.not(await stage.result(), true)
})

test('a run that is undoing is not moved, so that its undo is not forgotten', async (t) => {
  const { stage, show, discard } = await stranded('version 2')
  await stage.during(stage.run.cancel())
  t.deepEqual([await show('waiting'), await discard('version 2')], [{ waiting: [] }, 0])
  t.like(await show('trouble'), { blocked: { count: 1 } })
})
