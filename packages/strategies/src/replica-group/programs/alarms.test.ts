// [slow]
import { protocol, SeededRandom } from '@troupe/core'
import test from 'ava'
import { query, replicaGroup, replicated } from '../../replication/index.ts'
import { GroupSite } from '../../testing/group-site.ts'

const DAY = 86_400_000

const timers = (setUp = () => {}, exit = () => {}) =>
  replicated(protocol('timers'), (ctx) => {
    const state = ctx.state({ rung: [], sum: 0 })
    setUp(ctx)
    return {
      set: ({ name = '$ring', payload, ...time }) => ctx.alarm(name, time, payload),
      setAndThrow() {
        ctx.alarm('$ring', { afterMs: 0 }, 'undone')
        throw new Error('failed')
      },
      cancel: (id) => ctx.cancel('$ring', id),
      $ring: (payload) => void state.rung.push([payload, ctx.clock.wall()]),
      $fail() {
        state.rung.push('half')
        throw new Error('broken')
      },
      $flood: () => void state.rung.push('x'.repeat(5e6)),
      add(amount) {
        if (amount === 0) throw new Error('nothing')
        state.sum += amount
        return amount < 0 ? ctx.replyError(new Error('negative')) : { sum: state.sum }
      },
      $exit: () => exit(),
      now: () => ctx.clock.wall(),
      rung: query(() => state.rung),
      sum: query(() => state.sum),
      pending: query(() => ctx.alarms()),
      setInQuery: query(() => ctx.alarm('$ring', { afterMs: 0 })),
    }
  })

const siteOf = (definitionOf = () => timers(), names = 'abc') =>
  new GroupSite(names, ({ system, disk, version }) =>
    replicaGroup(system, definitionOf(version), { disk, copies: names.length }),
  ).start()

test('an alarm takes effect once and on time, through a failover and a restart of all nodes (R14)', async (t) => {
  const site = await siteOf()
  const [primary, backup] = await site.roles()
  const startMs = await site.ask(backup, 'now')
  await site.ask(backup, 'set', { id: 'soon', at: startMs + 3_000, payload: 'soon' })
  await site.ask(backup, 'set', { id: 'late', at: new Date(startMs + 20_000), payload: 'late' })
  await t.throwsAsync(site.ask(backup, 'setAndThrow'))
  site.world.crash(primary)
  await site.world.advance(4_000)
  await site.world.during(site.world.boot(primary))
  await site.deploy('1')
  await site.world.advance(10_000)

  const [soon, late, ...rest] = await site.ask('a', 'rung')
  t.deepEqual([soon[0], late[0], rest], ['soon', 'late', []])
  for (const lateMs of [soon[1] - startMs - 3_000, late[1] - startMs - 20_000]) t.true(lateMs >= 0 && lateMs < 50)
})

test('many alarms fire in the order of their times, unless they were replaced or cancelled (R14)', async (t) => {
  const site = await siteOf()
  const random = new SeededRandom(1)
  const startMs = (await site.ask('a', 'now')) + 2_000
  const expected = new Map()
  const requests = Array.from({ length: 1_500 }, () => {
    const [id, at] = [`${random.below(600)}`, startMs + random.below(50)]
    expected.delete(id)
    if (random.below(4) === 0) return site.refs.a.ask('cancel', id)
    expected.set(id, at)
    return site.refs.a.ask('set', { id, at, payload: id })
  })
  await site.world.during(Promise.all(requests))
  const order = [...expected].sort((a, b) => a[1] - b[1]).map(([id]) => id)

  t.deepEqual(
    (await site.ask('b', 'pending')).map(({ id }) => id),
    order,
  )
  await site.world.advance(3_000)
  t.deepEqual(
    (await site.ask('b', 'rung')).map(([id]) => id),
    order,
  )
})

test('an alarm that throws or is too large changes nothing, is retried, and is given up (R14)', async (t) => {
  const site = await siteOf()
  await site.ask('a', 'set', { name: '$fail', afterMs: 0, attempts: 3, onGiveUp: '$ring', payload: 7 })
  await site.ask('a', 'set', { name: '$flood', afterMs: 0, attempts: 1 })
  await site.world.advance(1_500)
  t.like(await site.ask('a', 'pending'), [{ name: '$fail', failures: 2 }])
  await site.world.advance(1_000)

  t.like(await site.ask('a', 'rung'), { length: 1, 0: { 0: { name: '$fail', payload: 7, error: 'broken' } } })
  t.deepEqual(await site.ask('a', 'pending'), [])
  t.regex(site.logs.join(), /"\$flood".*giving up.*"\$fail".*attempt 3\); giving up/)
})

test('an alarm that ends its process is held back, and the other alarms fire (R14)', async (t) => {
  let crashes = 0
  const site = await new GroupSite('abc', (node) => {
    const exit = () => {
      if (site.world.nodes.get(node.name) === node) crashes++
      node.exit('out of memory')
    }
    return replicaGroup(node.system, timers(undefined, exit), { disk: node.disk })
  }).start()
  const at = (await site.ask('a', 'now')) + 1_000
  for (const [id, name] of ['$ring', '$exit', '$ring'].entries())
    await site.ask('a', 'set', { name, at, id: `${id}`, payload: id })
  for (let round = 0; round < 15; round++) {
    await site.world.advance(2_000)
    for (const name of 'abc') if (!site.world.nodes.has(name)) await site.world.during(site.world.boot(name))
  }

  t.true(crashes <= 6)
  t.deepEqual(
    (await site.ask('a', 'rung')).map(([id]) => id),
    [0, 2],
  )
  t.like(await site.ask('a', 'pending'), [{ name: '$exit', failures: 1 }])
  t.regex(site.logs.join(), /the alarm "\$exit"/)
})

test('an alarm of the setup needs no request, is set once, and ends with its declaration', async (t) => {
  const site = await siteOf((version) =>
    timers((ctx) => {
      if (version !== '2') ctx.alarm('$ring', { afterMs: 5_000, id: 'once' }, 'once')
      if (version === '3') ctx.alarm('$ring', { at: ctx.clock.wall() + DAY, id: 'tomorrow' })
      if (version === '1') ctx.alarm('$ring', { cron: '*/10 * * * * *' }, 'each')
    }),
  )
  await site.world.advance(30_000)
  await site.deploy('2')
  const rung = await site.ask('a', 'rung')
  await site.deploy('3')
  await site.world.advance(20_000)

  t.is(rung.filter(([payload]) => payload === 'once').length, 1)
  t.true(rung.length >= 4)
  t.deepEqual(await site.ask('a', 'rung'), rung)
})

test('a wrong alarm fails its request, and no caller reaches a handler with a leading $', async (t) => {
  const site = await siteOf(undefined, 'a')
  await t.throwsAsync(site.ask('a', 'set', { name: 'rnig', afterMs: 1 }), { message: /a handler of replicated/ })
  await t.throwsAsync(site.ask('a', 'set', { name: 'sum', afterMs: 1 }), { message: /that is no query/ })
  await t.throwsAsync(site.ask('a', 'set', { after: 1 }), { message: /afterMs/ })
  await t.throwsAsync(site.ask('a', 'setInQuery'), { message: /a query changes the state/ })
  t.is((await t.throwsAsync(site.ask('a', '$ring'))).reason, 'unhandled')
})

test('an ask with an id takes effect once for 24 hours, on any node and through a restart (R16)', async (t) => {
  const site = await siteOf()
  const add = (node, amount, id) => site.world.during(site.refs[node].ask('add', amount, { id }))
  const both = [...'ab'].map((node) => site.refs[node].ask('add', 5, { id: 'x' }))
  t.deepEqual(await site.world.during(Promise.all(both)), [{ sum: 5 }, { sum: 5 }])
  await t.throwsAsync(add('a', -1, 'refused'), { message: /negative/ })
  await t.throwsAsync(add('a', 0, 'thrown'), { message: /nothing/ })
  await site.deploy('1')
  for (const name of 'abc') site.world.setClock(name, { stepMs: DAY - 60_000 })
  await site.world.advance(5_000)

  t.deepEqual(await add('c', 5, 'x'), { sum: 5 })
  await t.throwsAsync(add('c', -1, 'refused'), { message: /negative/ })
  await t.throwsAsync(add('c', 6, 'x'), { message: /id was already used for a different request/ })
  t.deepEqual(await add('c', 10, 'thrown'), { sum: 14 })
  await t.throwsAsync(add('c', 1, ''), { code: 'INVALID_OPTION' })

  for (const name of 'abc') site.world.setClock(name, { stepMs: DAY / 4 })
  await site.world.advance(5_000)
  t.deepEqual(await add('c', 5, 'x'), { sum: 19 })
})

test('the other nodes outvote the wrong clock of a primary (R17)', async (t) => {
  const site = await siteOf()
  const [primary] = await site.roles()
  const beforeMs = await site.ask(primary, 'now')
  await site.ask(primary, 'set', { afterMs: DAY })
  site.world.setClock(primary, { stepMs: 30 * DAY })
  t.true((await site.ask(primary, 'now')) - beforeMs < 1_000)
  await site.world.advance(10_000)

  t.true((await site.ask(primary, 'now')) - beforeMs < 12_000)
  t.deepEqual(await site.ask(primary, 'rung'), [])
})

test('the time of a lone node continues after its clock was ahead (R17)', async (t) => {
  const site = await siteOf(undefined, 'a')
  site.world.setClock('a', { stepMs: 30 * DAY })
  const aheadMs = await site.ask('a', 'now')
  site.world.setClock('a', { stepMs: -30 * DAY })
  await site.ask('a', 'set', { afterMs: 9_000 })
  await site.world.advance(10_100)

  const passedMs = (await site.ask('a', 'now')) - aheadMs
  t.true(passedMs >= 9_000 && passedMs <= 10_100)
  t.is((await site.ask('a', 'rung')).length, 1)
  t.regex(site.logs.join(), /s ahead of the clocks/)
})
