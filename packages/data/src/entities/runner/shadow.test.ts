import test from 'ava'
import { query } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'

const CHANGES = {
  field: (state) => state.items[70].count++,
  'new field': (state) => (state.items[0].note = undefined),
  'deleted field': (state) => delete state.items[99].count,
  push: (state) => state.items.push(undefined),
  pop: (state) => state.items.pop(),
  swap: (state) => state.items.reverse(),
  map: (state) => state.map.set('a', 2),
  set: (state) => state.set.delete(1),
  date: (state) => state.date.setTime(2),
  bytes: (state) => state.bytes[5_000]++,
  dictionary: (state) => (state.dictionary.a = 1),
  constructor: (state) => (state.words.constructor = 2),
}

for (const [name, change] of Object.entries(CHANGES))
  test(`a change of a large state is noticed after reads: ${name} (E10)`, async (t) => {
    const shelf = (ctx) => {
      const state = ctx.state({
        items: Array.from({ length: 100 }, (_, count) => ({ count })),
        map: new Map([['a', 1]]),
        set: new Set([1]),
        date: new Date(1),
        bytes: Buffer.alloc(10_000),
        dictionary: Object.create(null),
        words: { constructor: 1 },
      })
      return { read: query(() => 1), peek: query(() => void change(state)), change: () => void change(state) }
    }
    const cluster = await EntityCluster.start({ shelf })
    for (const message of ['read', 'read']) t.is(await cluster.ask('one', message), 1)
    t.like(await cluster.ask('one', 'peek'), { outcome: 'failed' })
    for (const message of ['read', 'read', 'change']) await cluster.ask('one', message)
    t.is(await cluster.during(cluster.entitiesOf().count()), 1)
  })
