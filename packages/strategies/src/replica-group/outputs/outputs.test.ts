// [slow]
import { protocol } from '@troupe/core'
import { observe, output } from '@troupe/core/rx'
import test from 'ava'
import { Asynchronous, query, replicaGroup, replicaGroups, replicated } from '../../replication/index.ts'
import { GroupSite } from '../../testing/group-site.ts'

const auction = replicated(protocol('auction'), (ctx) => {
  const state = ctx.state({ price: 0 })
  const prices = output(ctx, 'prices')
  const latest = output(ctx, 'latest', { replay: 1 })
  return {
    bid(price) {
      state.price = price
      prices.next(price)
      latest.next(state)
      if (price < 0) throw new Error('negative')
    },
    flood: (bytes) => prices.next(new Uint8Array(bytes)),
    closeIn: (afterMs) => ctx.alarm('$close', { afterMs }),
    $close: () => prices.complete(),
    leak: query(() => prices.next(0)),
    prices: prices.handler,
    latest: latest.handler,
  }
})

const siteOf = (options = {}) =>
  new GroupSite('abcd', ({ system, disk, name }) =>
    replicaGroup(system, auction, { disk, holdsCopies: name !== 'd', ...options }),
  ).start()

/** Lists the values, the gaps and the end that a node sees. */
function watch(site, node, name = 'prices') {
  const seen = []
  const onLost = ({ count }) => void seen.push({ lost: count })
  const subscription = observe(site.world.nodes.get(node).system, site.refs[node], name, { onLost }).subscribe({
    next: (value) => seen.push(value),
    error: (error) => seen.push(error),
    complete: () => seen.push('complete'),
  })
  return { seen, subscription }
}

test('subscribers get each committed value and the end, also through a failover (R15)', async (t) => {
  const site = await siteOf()
  const [primary, backup] = await site.roles()
  const far = watch(site, 'd')
  await site.ask('d', 'bid', 1)
  const near = watch(site, backup)
  await site.ask(backup, 'closeIn', 5_000)
  await t.throwsAsync(site.ask(backup, 'bid', -1))
  await t.throwsAsync(site.ask(backup, 'leak'), { message: /only in a handler that is no query/ })
  const bids = [2, 3, 4].map((price) => site.refs[backup].ask('bid', price))
  site.world.pause(primary)
  await site.world.during(Promise.all(bids))
  await site.world.advance(6_000)

  t.deepEqual(far.seen, [1, 2, 3, 4, 'complete'])
  t.deepEqual(near.seen, [2, 3, 4, 'complete'])
  const late = watch(site, 'd')
  await site.world.advance(100)
  t.deepEqual(late.seen, ['complete'])
  await t.throwsAsync(site.ask('d', 'bid', 5), { message: /has ended permanently/ })
})

test('a subscriber that was cut off gets what it has missed, or the size of the gap (R15)', async (t) => {
  const site = await siteOf()
  const { seen } = watch(site, 'd')
  await site.ask('d', 'bid', 1)
  await site.world.advance(100)
  site.isolate('d')
  for (let i = 0; i < 6; i++) await site.ask('a', 'flood', 2e6)
  await site.ask('a', 'bid', 2)
  site.world.network.heal()
  await site.world.advance(10_000)

  t.deepEqual(
    seen.map((value) => value.length ?? value),
    [1, 2e6, { lost: 1 }, 2e6, 2e6, 2e6, 2e6, 2],
  )
})

test('a subscriber gets the values since its subscription, although it reaches the primary later (R15)', async (t) => {
  const site = await siteOf()
  await site.ask('a', 'bid', 1)
  site.isolate('d')
  await site.world.advance(10_000)
  const { seen } = watch(site, 'd')
  await site.world.advance(100)
  await site.ask('a', 'bid', 2)
  site.world.network.heal()
  await site.world.advance(10_000)

  t.deepEqual(seen, [2])
})

test('a subscriber learns of a gap after a lost write, and after a deletion (R15)', async (t) => {
  const site = await siteOf({ strategy: new Asynchronous() })
  const [primary, ...others] = await site.roles()
  const { seen } = watch(site, 'd')
  await site.ask('d', 'bid', 1)
  await site.world.advance(100)
  for (const backup of others.filter((name) => name !== 'd')) site.world.network.cut(primary, backup)
  await site.ask('d', 'bid', 2)
  await site.world.advance(20)
  site.world.crash(primary)
  await site.world.advance(3_000)
  await site.ask('d', 'bid', 3)
  await site.world.during(
    replicaGroups(site.world.nodes.get(others[0]).system)
      .delete('auction')
      .catch(() => {}),
  )
  await site.world.advance(8_000)
  await site.ask('d', 'bid', 4)
  await site.world.advance(100)

  t.deepEqual(seen, [1, 2, { lost: null }, 3, { lost: null }, 4])
})

test('each new subscriber of an output with replay gets a copy of the latest value', async (t) => {
  const site = await siteOf()
  await site.ask('a', 'bid', 1)
  await site.ask('a', 'bid', 2)
  const first = watch(site, 'd', 'latest')
  await site.world.advance(100)
  const second = watch(site, 'd', 'latest')
  await site.world.advance(100)
  for (const { subscription } of [first, second]) subscription.unsubscribe()
  await site.ask('a', 'bid', 3)
  watch(site, 'd', 'latest').subscription.unsubscribe()
  const third = watch(site, 'd', 'latest')
  await site.ask('d', 'bid', 4)
  await site.world.advance(100)

  t.deepEqual([first.seen, second.seen, third.seen], [[{ price: 2 }], [{ price: 2 }], [{ price: 3 }, { price: 4 }]])
  t.deepEqual(site.logs, [])

  await site.deploy('1')
  const later = watch(site, 'd', 'latest')
  await site.world.advance(100)
  t.deepEqual(later.seen, [{ price: 4 }])
})

test('a subscription through the ref of another node fails when that node stops (R15)', async (t) => {
  const site = await siteOf()
  const { world } = site
  world.nodes.get('a').system.register(protocol('found'), site.refs.a)
  site.refs.d = await world.during(world.nodes.get('d').system.find(protocol('found')))
  const [own, other] = [watch(site, 'a'), watch(site, 'd')]
  await site.ask('d', 'bid', 1)
  await world.during(world.stop('a'))
  await world.advance(2_000)

  t.deepEqual(own.seen, [1, 'complete'])
  t.like(other.seen, [1, { code: 'VALUES_LOST' }])
})
