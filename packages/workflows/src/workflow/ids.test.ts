import { protocol } from '@troupe/core'
import { entities, entity } from '@troupe/data'
import test from 'ava'
import { queue } from '../index.ts'
import { begun, reject, Stage } from '../testing/stage.ts'

const isReused = ({ cause }) => (cause?.causeCode ?? cause?.code) === 'IDEMPOTENCY_KEY_REUSED'

test('an ask, a job and a signal with the id of an undo take effect once beside those of its step (W4)', async (t) => {
  const ids = []
  const stage = await Stage.start(async (ctx, isListener) => {
    if (isListener) return [await ctx.waitFor('go'), await ctx.waitFor('go', { name: 'again' })]
    const send =
      (cents) =>
      async ({ id, attempt }) => {
        ids.push(id)
        await payer.ask('book', cents, { id })
        await mails.add(cents, { id })
        await stage.runs.get('listener').signal('go', cents, { id })
        if (attempt === 1) throw new Error('the answer is lost')
      }
    await ctx.step('charge', send(-30), { undo: send(30) })
    reject('sold out')
  })
  const account = entity(protocol('account'), (ctx) => {
    const state = ctx.state({ bookings: [] })
    return { book: (cents) => void state.bookings.push(cents), bookings: () => state.bookings }
  })
  const payer = entities(stage.system, account, { inMemory: true }).get('payer')
  const mails = queue(stage.system, 'mails', { inMemory: true })
  await stage.during(stage.runs.start('listener', true))
  await stage.begin()

  t.like(await stage.error(t), { reason: 'failed' })
  t.deepEqual(await stage.during(payer.ask('bookings')), [-30, 30])
  t.deepEqual(await stage.during(stage.runs.get('listener').result()), [-30, 30])
  t.is((await stage.during(mails.status())).counts.waiting, 2)
  t.is(new Set(ids).size, 1)
})

for (const options of [{}, { group: 'g' }])
  test(`a start ${options.group ? 'with a group ' : ''}is refused if its run has another input, also after continueAsNew and the end (W1)`, async (t) => {
    const stage = await Stage.start(async (ctx, input) => {
      await ctx.waitFor('go')
      if (input !== 'next') return ctx.continueAsNew('next')
    })
    const start = (input) => stage.during(stage.runs.start(stage.id, input, options))
    t.true(await start({ a: 1, b: 2 }))
    for (const isOpen of [true, true, false]) {
      t.false(await start({ b: 2, a: 1 }))
      t.true(isReused(await t.throwsAsync(start('next'))))
      if (isOpen) await stage.during(stage.run.signal('go'))
      await stage.deploy()
    }
  })

test('a start is compared with the replacement of a run (W1)', async (t) => {
  const stage = await begun((ctx) => ctx.waitFor('go'))
  const start = (input, options) => stage.during(stage.runs.start(stage.id, input, options))
  await start('second', { replace: true })
  t.false(await start('second'))
  await stage.during(stage.run.signal('go'))
  await stage.world.advance(200)

  t.false(await start('second'))
  t.true(isReused(await t.throwsAsync(start(undefined))))
})

test('a signal is refused if its id had another payload, also after continueAsNew (W5)', async (t) => {
  const stage = await begun(async (ctx) => {
    await ctx.waitFor('go')
    await ctx.sleep('rest', 1_000)
    return ctx.continueAsNew()
  })
  const signal = (payload) => stage.during(stage.run.signal('go', payload, { id: 'click' }))
  for (const _ of [1, 2]) {
    await signal('yes')
    t.true(isReused(await t.throwsAsync(signal('no'))))
    await stage.world.advance(2_000)
  }

  t.deepEqual(await stage.timeline(), ['wait go running'])
})

test('unknown options of starts, signals, schedules, jobs and calls are refused', async (t) => {
  const wrong = { delay: 1 }
  const calls = [
    (ctx) => ctx.step('a', () => {}, wrong),
    (ctx) => ctx.sleep('a', 1, wrong),
    (ctx) => ctx.waitFor('go', wrong),
    (ctx) => ctx.child('a', protocol('flow'), 0, wrong),
  ]
  const stage = await Stage.start((ctx, i) => calls[i](ctx))
  const { runs, run } = stage
  const mails = queue(stage.system, 'mails', { inMemory: true })
  const requests = [
    () => runs.start('r', 0, wrong),
    () => runs.start('r', 0, { ...wrong, group: 'g' }),
    () => runs.run('r', 0, wrong),
    () => run.signal('go', 0, wrong),
    () => run.retry(wrong),
    () => runs.schedule('s', 0, { everyMs: 1_000, ...wrong }),
    () => mails.add(0, wrong),
    () => mails.schedule('s', 0, { everyMs: 1_000, ...wrong }),
  ]
  for (const request of requests) await t.throwsAsync(stage.during(request()), { code: 'UNKNOWN_OPTION' })
  t.is(await stage.status(), null)
  for (const i of calls.keys()) await t.throwsAsync(stage.during(runs.run(`${i}`, i)), { message: /"delay"/ })
})

test('a job is refused if its id has another payload, in one batch and after its completion (Q2)', async (t) => {
  const stage = await Stage.start(async () => {})
  const mails = queue(stage.system, 'mails', { inMemory: true })
  const add = (payload) =>
    mails.add(payload, { id: 'welcome' }).then(
      ({ isNew }) => isNew,
      ({ code }) => code,
    )
  const payloads = [{ to: 'ada', n: 1 }, { n: 1, to: 'ada' }, { to: 'bob' }]
  t.deepEqual(await stage.during(Promise.all(payloads.map(add))), [true, false, 'IDEMPOTENCY_KEY_REUSED'])
  mails.work(() => {})
  await stage.world.advance(1_000)

  t.deepEqual(await stage.during(Promise.all(payloads.map(add))), [false, false, 'IDEMPOTENCY_KEY_REUSED'])
})
