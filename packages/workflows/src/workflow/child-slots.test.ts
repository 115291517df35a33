// [slow]
// The limits on concurrent runs, where runs have children.
import test from 'ava'
import { FinalError, workflow, workflows } from '../index.ts'
import { Child, Flow, fail, ONCE, Stage } from '../testing/stage.ts'

const LIMITED = { runConcurrency: 1 }
const parent = (ctx, input) => ctx.child('part', Child, input)

/** The run "r" has a descendant that an outage blocks, and "s" waits for a signal. */
async function outage(protocols, options = LIMITED) {
  const service = { isDown: true, sent: 0 }
  const code = (ctx, depth) => {
    if (ctx.key === 's') return ctx.waitFor('go')
    if (depth < protocols.length) return ctx.child('part', protocols[depth], depth + 1)
    return ctx.step('send', () => (service.isDown ? fail('down') : ++service.sent), ONCE)
  }
  const stage = await Stage.start(code, options, code)
  for (const id of 'rs') await stage.during(stage.runs.start(id, 0))
  await stage.world.advance(2_000)
  return { stage, service }
}

for (const protocols of [[Child], [Flow], [Child, Child, Flow]])
  test(`a blocked ${protocols.map(({ id }) => id).join('/')} frees the slot of its parent, and needs it back (W9, W11)`, async (t) => {
    const { stage, service } = await outage(protocols)
    t.like(await stage.status('s'), { pending: ['go'] })
    service.isDown = false
    await stage.world.advance(13_000)
    await stage.deploy()
    t.like(await stage.status(), { waitsFor: 'slot' })
    t.is(service.sent, 0)
    await stage.during(stage.runs.get('s').signal('go'))
    t.is(await stage.result(), 1)
  })

test('a parent can be cancelled and retried while its child waits for its slot', async (t) => {
  const { stage, service } = await outage([Child])
  await stage.during(stage.children.each({}, (run) => run.retry()))
  await stage.world.advance(500)
  await stage.during(stage.run.cancel())
  t.is((await stage.error(t)).reason, 'cancelled')
  await stage.during(stage.run.retry())
  await stage.during(stage.runs.get('s').signal('go'))
  await stage.world.advance(14_000)
  service.isDown = false
  t.is(await stage.result(), 1)
})

test('a parent keeps its slot until its other children have ended (W9)', async (t) => {
  const both = (ctx) => Promise.all(['bad', 'slow'].map((name) => ctx.child(name, Child, name)))
  const stage = await Stage.start(both, LIMITED, (ctx, name) =>
    name === 'bad' ? fail('bug') : ctx.sleep('nap', 3_000),
  )
  for (const id of 'rs') await stage.during(stage.runs.start(id, id))
  await stage.world.advance(2_000)
  t.like(await stage.status('s'), { waitsFor: 'slot' })
  await stage.world.advance(2_000)
  t.like(await stage.status('s'), { pending: ['bad', 'slow'] })
})

for (const owner of ['run', 'child'])
  test(`an undo that blocks a ${owner} stops no other run (W11)`, async (t) => {
    const code = async (ctx, id) => {
      await ctx.step('charge', () => {}, { ...ONCE, undo: () => fail('down') })
      if (id === 'r') throw new FinalError('no')
    }
    const stage = await Stage.start(owner === 'run' ? code : parent, LIMITED, code)
    for (const id of 'rs') await stage.during(stage.runs.start(id, id))
    await stage.world.advance(2_000)
    t.like(await stage.status('s'), { status: 'completed' })
  })

/** Four parents without a limit, whose children share one slot. */
async function lineOfChildren() {
  const begins = []
  const code = async (ctx, id) => {
    await ctx.step('begin', () => void begins.push(id))
    await ctx.waitFor('go')
  }
  const stage = await Stage.start(parent)
  const children = workflows(stage.system, workflow(Child, code), { shards: 1, runConcurrency: 1, inMemory: true })
  await stage.during(children.counts())
  for (const id of 'abcd') {
    await stage.during(stage.runs.start(id, id))
    await stage.world.advance(500)
  }
  return { stage, begins }
}

for (const [action, perSecond] of [
  ['cancel', 2],
  ['terminate', 0.03],
])
  test(`a slow each with ${action} begins only the child of the parent that it spares (W10)`, async (t) => {
    const { stage, begins } = await lineOfChildren()
    await stage.during(stage.runs.each({ end: 'd' }, (run) => run[action](), { perSecond }))
    await stage.world.advance(600)
    t.deepEqual(begins, ['a', 'd'])
  })

test('an each that never ends does not keep the slot of a cancelled child', async (t) => {
  const { stage, begins } = await lineOfChildren()
  void stage.runs.each({ end: 'b' }, (run) => run.cancel().then(() => new Promise(() => {})))
  await stage.world.advance(22_000)
  t.deepEqual(begins, ['a', 'b'])
})

for (const depth of [1, 2])
  test(`a deadline pauses while a descendant at depth ${depth} is in line, and then continues (W11)`, async (t) => {
    const code = (ctx, left) => ctx.child('part', left === 1 ? Child : Flow, left - 1)
    const stage = await Stage.start(code, { ...LIMITED, runConcurrency: 2 }, (ctx) => ctx.sleep('work', 5_000))
    for (const id of 'xy') await stage.during(stage.children.start(id, null))
    await stage.during(stage.runs.start('r', depth, { deadlineMs: 7_000 }))
    await stage.during(stage.runs.start('s', depth, { deadlineMs: 2_000 }))
    await stage.result()
    const { status, startedMs, endedMs } = await stage.status('s')
    t.deepEqual([status, Math.round((endedMs - startedMs) / 1_000)], ['cancelled', 7])
  })
