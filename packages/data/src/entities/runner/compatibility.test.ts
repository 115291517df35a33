// Tests of unusual programs that worked on an earlier release, and keep working.
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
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

test('an array as the initial state, also of events, gives its indexes as fields, with a warning', async (t) => {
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
  for (const key of ['score/x', 'log/x']) t.is(await cluster.ask(key, 'goal', 1), 1)
  await cluster.restart()
  for (const key of ['score/x', 'log/x']) t.is(await cluster.ask(key, 'goal', 1), 2)
  t.regex(cluster.log.join(), /ctx.state of \/entities\/score\/x.*\{ items: \[\] \}/)
})

for (const [what, migrate, views, warning] of [
  ['returns nothing discards the state', () => {}, 1, /the saved state is discarded/],
  ['only changes its argument keeps those changes', (saved) => void saved.views++, 3, /its changes .* are used/],
])
  test(`a migrate that ${what}, with a warning`, async (t) => {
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
    t.is(await cluster.ask('x', 'view'), views)
    t.regex(cluster.log.join(), warning)
  })

test('an async migrate fails, and leaves the saved state as it is', async (t) => {
  let options = {}
  const cluster = await EntityCluster.start({
    page: (ctx) => {
      const state = ctx.state({ views: 0 }, options)
      return { view: () => ++state.views }
    },
  })
  await cluster.ask('x', 'view')
  options = { version: 2, migrate: async (saved) => saved }
  await cluster.restart()
  t.regex((await cluster.ask('x', 'view')).message, /synchronous/)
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
    passed: () => ctx.forward(ctx.entity(protocol('till'), 'other'), 'sell'),
    pay: () => sold(ctx.tell(ctx.entity(protocol('till'), 'other'), 'book', new Money(5))),
    book(money) {
      state.sales += money.cents
    },
    total: () => new Money(state.sales),
    sales: () => state.sales,
  }
}

test('a caller on the same node gets an answer without an encoding by reference, with a warning', async (t) => {
  const cluster = await EntityCluster.start({ till }, BY_REFERENCE)
  const totals = []
  cluster
    .ref('x')
    .follow('total')
    .subscribe(({ cents }) => totals.push(cents))
  for (const name of ['sell', 'later', 'passed']) t.is((await cluster.ask('x', name)).cents, 5)
  await cluster.world.advance(1_000)
  t.is(totals.at(-1), 2)
  await cluster.restart()
  t.is(await cluster.ask('x', 'sales'), 2)
  t.regex(cluster.log.join(), /"sell" works only for callers on the entity's node/)
})

test('a node that is alone tells an entity a payload without an encoding by reference, with a warning', async (t) => {
  const cluster = await EntityCluster.start({ till }, BY_REFERENCE)
  await cluster.ask('x', 'pay')
  await cluster.world.advance(1_000)
  t.is(await cluster.ask('other', 'sales'), 5)
  t.regex(cluster.log.join(), /"book" is not saved/)
})

slowTest(
  'in a cluster a returned timer is no answer, and a value without an encoding fails its turn (E2)',
  async (t) => {
    const cluster = await EntityCluster.start({ till }, { nodes: ['a', 'b', 'c'] })
    t.is(await cluster.ask('x', 'timed'), undefined)
    for (const name of ['sell', 'pay']) t.like(await cluster.ask('x', name), { outcome: 'failed' })
    t.is(await cluster.ask('x', 'sales'), 1)
  },
)
