// Mistakes of a program that would lose data. Each is refused before anything is acknowledged.
import { protocol } from '@troupe/core'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'

class Money {
  #cents
  constructor(cents) {
    this.#cents = cents
  }
  get cents() {
    return this.#cents
  }
}

test('an array as the initial state, also of events, fails the setup', async (t) => {
  const cluster = await EntityCluster.start({
    score: (ctx) => {
      const goals = ctx.state([0, 0])
      return { goal: (team) => ++goals[team] }
    },
    log: (ctx) => {
      const { state, add } = ctx.events([0, 0], (goals, team) => void goals[team]++)
      return { goal: (team) => add(team) ?? state[team] }
    },
  })
  for (const key of ['score/x', 'log/x']) t.regex((await cluster.ask(key, 'goal', 1)).message, /\{ items: \[\] \}/)
})

for (const [what, migrate] of [
  ['returns nothing', () => {}],
  ['only changes its argument', (saved) => void saved.views++],
  ['returns an array', (saved) => [saved]],
  ['is async', async (saved) => saved],
])
  test(`a migrate that ${what} fails, and leaves the saved state as it is`, async (t) => {
    let options = {}
    const cluster = await EntityCluster.start({
      page: (ctx) => {
        const state = ctx.state({ views: 0 }, options)
        return { view: () => ++state.views }
      },
    })
    await cluster.ask('x', 'view')
    options = { version: 2, migrate }
    await cluster.restart()
    t.regex((await cluster.ask('x', 'view')).message, /synchronous function that returns the new state/)
    options = {}
    await cluster.restart()
    t.is(await cluster.ask('x', 'view'), 2)
  })

const BY_REFERENCE = { system: { messages: 'by-reference' } }

const till = (ctx) => {
  const state = ctx.state({ sales: 0 })
  const sold = (answer) => {
    state.sales++
    return answer
  }
  return {
    timed: () => sold(ctx.timer('closing')),
    sell: () => sold(new Money(5)),
    later: () => {
      const reply = ctx.reply()
      reply.resolve(sold(new Money(5)))
      return reply
    },
    asked: () => ctx.ask(ctx.entity(protocol('till'), 'other'), 'timed', undefined, { idempotencyKey: 'a' }),
    pay: () => sold(ctx.tell(ctx.entity(protocol('till'), 'other'), 'book', new Money(5))),
    book(money) {
      state.sales += money.cents
    },
    total: () => new Money(state.sales),
    sales: () => state.sales,
  }
}

for (const nodes of [['a'], ['a', 'b', 'c']])
  test(`on ${nodes.length} nodes, a returned timer is no answer, and a value without an encoding fails its turn (E2)`, async (t) => {
    const cluster = await EntityCluster.start({ till }, { nodes, ...(nodes.length === 1 && BY_REFERENCE) })
    t.is(await cluster.ask('x', 'timed'), undefined)
    for (const name of ['sell', 'later', 'pay', 'total']) t.like(await cluster.ask('x', name), { outcome: 'failed' })
    t.deepEqual([await cluster.ask('x', 'sales'), await cluster.ask('other', 'sales')], [1, 0])
  })

test('an ask with an unknown option is not sent', async (t) => {
  const cluster = await EntityCluster.start({ till })
  const asked = cluster.ref('other').ask('timed', undefined, { idempotencyKey: 'a' })
  await t.throwsAsync(asked, { code: 'UNKNOWN_OPTION', message: /timeoutMs, signal, id/ })
  t.regex((await cluster.ask('x', 'asked')).message, /unknown option "idempotencyKey"/)
  t.is(await cluster.ask('other', 'sales'), 0)
})

test('a callback of an earlier request cannot answer that of the running handler (law 29)', async (t) => {
  const seen = []
  const cluster = await EntityCluster.start({
    desk: (ctx) => ({
      leave() {
        for (const call of [() => ctx.reply().resolve('stray'), () => ctx.replyError(new Error('no')), ctx.stash])
          void ctx
            .sleep(500)
            .then(call)
            .catch((error) => seen.push(error.code))
      },
      get: () => ctx.sleep(1_000).then(() => 'own'),
    }),
  })
  await cluster.ask('desk/x', 'leave')
  t.is(await cluster.ask('desk/x', 'get'), 'own')
  t.deepEqual(seen, ['NO_MESSAGE', 'NO_MESSAGE', 'NO_MESSAGE'])
})
