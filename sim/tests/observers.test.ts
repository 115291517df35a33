// [slow]
// `observe` misses no value in silence, whatever is behind the ref (law 19).
import { actor, protocol } from '@troupe/core'
import { createSystem as createClient } from '@troupe/core/client'
import { singleton } from '@troupe/core/cluster'
import { observe, output } from '@troupe/core/rx'
import { entities, entity } from '@troupe/data'
import { balanced, balancer, group, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { World } from '@troupe/testkit'
import test from 'ava'

const Ticker = protocol('ticker')
const tickerOn = (host) => (ctx) => {
  const prices = output(ctx, 'prices')
  const quote = (price) => {
    prices.next(price)
    return host
  }
  return { prices: prices.handler, quote, quit: () => ctx.stop() }
}
const ticker = actor(Ticker, tickerOn(''))

async function cluster(names, start) {
  const world = new World({ seed: 1 })
  const refs = {}
  for (const name of names)
    world.add(name, async (machine) => {
      const options = { seeds: machine.others, membership: true, expose: [Ticker] }
      refs[name] = start(await machine.createSystem(options), name)
    })
  await world.start()
  await world.advance(8_000)
  return { world, refs, systemOf: (name) => world.nodes.get(name).system }
}

/** Collects the values, and then the code of the error or `complete`. */
function follow(system, ref) {
  const seen = []
  observe(system, ref, 'prices').subscribe({
    next: (price) => seen.push(price),
    error: (error) => seen.push(error.code),
    complete: () => seen.push('complete'),
  })
  return seen
}

for (const [end, code] of [
  ['stop', 'VALUES_LOST'],
  ['crash', 'ACTOR_ENDED'],
])
  test(`an observer of a singleton gets ${code} after a ${end} of the host, and can subscribe again`, async (t) => {
    const start = (system, name) => singleton(system, { name: 'ticker', service: () => actor(Ticker, tickerOn(name)) })
    const { world, refs, systemOf } = await cluster('abc', start)
    const host = await world.during(refs.a.ask('quote', 0))
    const here = host === 'c' ? 'b' : 'c'
    const first = follow(systemOf(here), refs[here])
    await world.during(refs[here].ask('quote', 1))
    void world[end](host)
    await world.advance(60_000)
    const second = follow(systemOf(here), refs[here])
    await world.during(refs[here].ask('quote', 2))
    await world.advance(10_000)
    t.deepEqual([first, second], [[1, code], [2]])
  })

const front = actor(Ticker, (ctx) => {
  const child = ctx.spawn(ticker)
  return { unhandled: () => ctx.forward(child) }
})

test('an observer on the same node, on another node or in a page gets an error when the actor behind a ref stops', async (t) => {
  const { world, refs, systemOf } = await cluster('ab', (system) => system.spawn(front))
  systemOf('a').register(Ticker, refs.a)
  let page = null
  const openPage = async ({ runtime, transport }) => {
    page = await createClient({ name: 'page', runtime, transport, seeds: [systemOf('a').address], log: false })
  }
  world.add('page', openPage, true)
  await world.start()
  const followed = []
  for (const system of [systemOf('a'), systemOf('b'), page])
    followed.push(follow(system, await world.during(system.find(Ticker))))
  await world.advance(10_000)
  refs.a.tell('quote', 1)
  refs.a.tell('quit')
  await world.advance(2_000)
  t.deepEqual(followed, Array(3).fill([1, 'VALUES_LOST']))
})

test('an observer of a node completes when that node stops', async (t) => {
  const { world, refs, systemOf } = await cluster('ab', (system) => system.spawn(node(ticker)))
  systemOf('a').register(Ticker, refs.a)
  const followed = [
    follow(systemOf('a'), refs.a),
    follow(systemOf('b'), await world.during(systemOf('b').find(Ticker))),
  ]
  await world.advance(10_000)
  await world.during(refs.a.ask('quote', 1))
  await world.during(systemOf('a').stop(refs.a))
  await world.advance(10_000)
  t.deepEqual(followed, Array(2).fill([1, 'complete']))
})

const ROUTERS = {
  pool: () => pool(ticker, { size: 2, strategy: new RoundRobin() }),
  group: (targets) => group(targets, { strategy: new RoundRobin() }),
  balancer: (targets) => balancer({ targets, strategy: new RoundRobin() }),
}

for (const [name, router] of Object.entries(ROUTERS))
  test(`a ${name} refuses an observer`, async (t) => {
    const start = (system) => system.spawn(router([system.spawn(ticker), system.spawn(ticker)]))
    const { world, refs, systemOf } = await cluster('a', start)
    const seen = follow(systemOf('a'), refs.a)
    await world.advance(1_000)
    t.deepEqual(seen, ['ASK_FAILED'])
  })

test('observe throws for a value that is not the ref of an actor', async (t) => {
  const { world, refs, systemOf } = await cluster('a', (system) => system.spawn(ticker))
  const system = systemOf('a')
  for (const ref of [
    balanced([refs.a], new RoundRobin(), world.nodes.get('a').runtime),
    Promise.resolve(refs.a),
    undefined,
  ])
    t.throws(() => observe(system, ref, 'prices'), { code: 'INVALID_OPTION' })
})

test('an observer of an entity gets an error when the entity moves', async (t) => {
  const savingOn = (host) => (ctx) => {
    const state = ctx.state({ quotes: 0 })
    const { prices, quote } = tickerOn(host)(ctx)
    return { prices, quote: (price) => [quote(price), state.quotes++] }
  }
  const start = (system, name) => entities(system, entity(Ticker, savingOn(name)), { shards: 1 }).get('tea')
  const { world, refs, systemOf } = await cluster('abc', start)
  const [host] = await world.during(refs.a.ask('quote', 0))
  const here = host === 'c' ? 'b' : 'c'
  const seen = follow(systemOf(here), refs[here])
  await world.during(refs[here].ask('quote', 1))
  await world.during(world.stop(host))
  await world.advance(5_000)
  t.deepEqual(seen, [1, 'VALUES_LOST'])
})
