// [slow]
import test from 'ava'
import * as fc from 'fast-check'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { Pending, PendingRequests } from './pending.ts'

test('pending requests know the oldest ask or tell of each key, in any order of answers', async (t) => {
  const steps = fc.array(fc.tuple(fc.constantFrom('a', 'b'), fc.boolean(), fc.option(fc.nat())), { maxLength: 40 })
  const property = fc.property(steps, (all) => {
    const requests = new PendingRequests()
    const open = []
    for (const [i, [key, isDurable, ended]] of all.entries()) {
      open.push(new Pending({ key, listener: isDurable ? {} : null }, '', i + 1))
      requests.add(open.at(-1))
      if (ended !== null) t.true(requests.delete(...open.splice(ended % open.length, 1)))
      const asks = open.filter(({ message }) => message.listener === null)
      for (const ask of asks) {
        t.is(requests.oldestBeside(ask), asks.find(({ message }) => message.key === ask.message.key).number)
        t.is(requests.oldest, open[0].number)
      }
    }
  })
  await fc.assert(property, { numRuns: 100 })
})

test('a slow request does not enlarge the row of another key in its shard', async (t) => {
  const desk = (ctx) => {
    const state = ctx.state({ last: 100 })
    return { next: () => `ticket ${++state.last}`, report: () => ctx.sleep(50_000) }
  }
  const cluster = await EntityCluster.start({ desk })
  const sizesOf = async (count) => {
    const sizes = []
    for (let i = 0; i < count; i++) {
      await cluster.ask('front', 'next')
      sizes.push(await cluster.bytes())
    }
    return sizes
  }
  const [calm] = await sizesOf(1)
  void cluster.send('office', 'report')
  t.is(Math.max(...(await sizesOf(12))), calm)
})
