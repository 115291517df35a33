// [slow]
import test from 'ava'
import { FinalError } from '../index.ts'
import { Child, DAY, fail, ONCE, recorder, Stage } from '../testing/stage.ts'

const FAST = { backoff: { minMs: 10, maxMs: 10 } }

/** Charges, and then runs `rest`. */
async function checkout(rest, options = {}, child = undefined) {
  const { calls, step } = recorder()
  const codeOf = (next) => async (ctx) => {
    await step(ctx, 'charge')
    return next(ctx)
  }
  const stage = await (await Stage.start(codeOf(rest), options, child)).begin()
  await stage.world.advance(1_000)
  return { stage, calls, deploy: (next) => stage.deploy(codeOf(next)) }
}

test('a step without attempts blocks its run, and a deployment continues it (W7)', async (t) => {
  let attempts = 0
  const { stage, calls, deploy } = await checkout((ctx) => ctx.step('ship', () => attempts++ + undefined.zip, FAST))
  const { status, error } = await stage.status()
  t.deepEqual([status, error.step, error.cause.name, attempts], ['blocked', 'ship', 'TypeError', 5])

  await deploy((ctx) => ctx.step('ship', () => attempts++ + undefined.zip, FAST))
  await stage.world.advance(1_000)
  t.like(await stage.status(), { status: 'blocked' })
  t.is(attempts, 6)

  await deploy((ctx) => ctx.step('ship', () => 'parcel'))
  await stage.world.advance(61_000)
  t.is(await stage.result(), 'parcel')
  t.deepEqual(calls, ['charge'])
})

test('retry gives a step that blocks its run one more attempt, and cancel undoes the run (W7)', async (t) => {
  const seen = []
  const { stage, calls } = await checkout((ctx) =>
    ctx.step('ship', ({ attempt }) => seen.push(attempt) && fail('down'), ONCE),
  )
  t.true(await stage.during(stage.run.retry()))
  await stage.world.advance(1_000)
  t.deepEqual(seen, [1, 2])
  t.true(await stage.during(stage.run.cancel()))
  t.is((await stage.error(t)).reason, 'cancelled')
  t.deepEqual(calls, ['charge', 'undo charge'])
})

const refuse = () => {
  throw new FinalError('declined')
}
const OUTCOMES = {
  'a FinalError of the function': [async () => refuse(), 'failed'],
  'a FinalError of a step': [(ctx) => ctx.step('ship', refuse), 'failed'],
  'retryIf that returns false in the last attempt': [
    (ctx) => ctx.step('ship', () => fail('no'), { ...ONCE, retryIf: () => false }),
    'failed',
  ],
  'a final failure as the cause of another error': [
    (ctx) => ctx.step('ship', refuse).catch((cause) => Promise.reject(new Error('sorry', { cause }))),
    'failed',
  ],
  'a plain error of the function': [async () => fail('an assertion'), 'blocked'],
  'a bug in the handling of a final failure': [
    (ctx) => ctx.step('ship', refuse).catch(({ no }) => no.field),
    'blocked',
  ],
  'a catch block around a step without attempts': [
    (ctx) => ctx.step('ship', () => fail('down'), ONCE).catch(refuse),
    'blocked',
  ],
  'retryIf that throws': [(ctx) => ctx.step('ship', () => fail('no'), { retryIf: ({ no }) => no.field }), 'blocked'],
  'a result that cannot be saved': [(ctx) => ctx.step('ship', () => () => {}), 'blocked'],
  'a plain error of a child without the option': [(ctx) => ctx.child('ship', Child, 'throws'), 'running'],
  'a failing step of a child without the option': [(ctx) => ctx.child('ship', Child, null), 'running'],
}
for (const [title, [rest, status]] of Object.entries(OUTCOMES))
  test(`${title} leaves the run ${status} (W7)`, async (t) => {
    const { stage, calls } = await checkout(rest, {}, (ctx, input) =>
      input === 'throws' ? fail('oops') : ctx.step('hand over', () => fail('down'), ONCE),
    )
    t.like(await stage.status(), { status })
    t.deepEqual(calls, status === 'failed' ? ['charge', 'undo charge'] : ['charge'])
  })

test('a deadline undoes a blocked run, also after a restart, and a retry gets a new one', async (t) => {
  let isDown = true
  const ship = (ctx) => ctx.step('ship', () => (isDown ? fail('down') : 'parcel'), ONCE)
  const { stage, calls, deploy } = await checkout(ship, { deadlineMs: 120_000 })
  await deploy(ship)
  await stage.world.advance(120_000)
  t.regex((await stage.error(t)).message, /deadline of 120000 ms/)
  isDown = false
  await stage.during(stage.run.retry())
  t.is(await stage.result(), 'parcel')
  t.deepEqual(calls, ['charge', 'undo charge', 'charge'])
})

test('a step that keeps failing shows its error, and retry repeats it now', async (t) => {
  let isDown = true
  const options = { attempts: Infinity, backoff: { minMs: 1_000, maxMs: DAY } }
  const { stage } = await checkout((ctx) => ctx.step('ship', () => (isDown ? fail('unavailable') : 'parcel'), options))
  t.like(await stage.status(), { status: 'running', error: null })
  await stage.world.advance(300_000)
  t.like(await stage.status(), { status: 'running', isFailing: true, error: { step: 'ship' } })
  for (const filter of [{ error: 'unavailable' }, { status: 'failing' }, { status: 'running', newestFirst: true }])
    t.deepEqual(await stage.ids(filter), ['r'])
  isDown = false
  t.true(await stage.during(stage.run.retry()))
  await stage.world.advance(100)
  t.like(await stage.status(), { status: 'completed', error: null })
  t.deepEqual(await stage.ids({ status: 'failing' }), [])
})

test('the function gets the fields of a plain object that a step has thrown', async (t) => {
  const thrown = { message: 'refused', status: 429, details: { field: 'zip' } }
  const { stage } = await checkout((ctx) => ctx.step('ship', () => Promise.reject(thrown), ONCE), {})
  t.like((await stage.error(t)).cause, { message: 'refused', status: 429, details: '{"field":"zip"}' })
})

test('a step can return the rest of its context', async (t) => {
  const { stage } = await checkout((ctx) => ctx.step('ship', ({ signal, id, ...rest }) => [rest]))
  t.deepEqual(await stage.result(), [{ attempt: 1 }])
})

test('an attempt that a retry has started early does not count, and keeps the time of the next one', async (t) => {
  let attempts = 0
  const options = { attempts: 2, backoff: { minMs: 100_000, maxMs: 100_000 } }
  const { stage, calls } = await checkout((ctx) => ctx.step('ship', () => ++attempts < 3 && fail('down'), options), {})
  await stage.during(stage.run.retry())
  await stage.world.advance(90_000)
  t.is(attempts, 2)
  t.false(await stage.result())
  t.deepEqual(calls, ['charge'])
})

test('terminating a child blocks its parent, which a retry from that call continues (W7)', async (t) => {
  const child = (ctx) => ctx.waitFor('go', { timeoutMs: 5_000 })
  const { stage, calls } = await checkout((ctx) => ctx.child('ship', Child, null), {}, child)
  await stage.during(stage.children.each({}, (run) => run.terminate()))
  t.regex((await stage.error(t)).message, /terminated; retry the run from "ship"/)
  await stage.during(stage.run.retry({ from: 'ship' }))
  t.is(await stage.result(), null)
  t.deepEqual(calls, ['charge'])
})
