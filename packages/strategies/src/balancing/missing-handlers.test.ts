import { actor, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { threaded } from '@troupe/core/threads'
import test from 'ava'
import { within } from '../testing/within.ts'
import { balanced, balancer, HashBalancing, LeastConnections, LeastLoaded, node, pool, RoundRobin } from './index.ts'

/** The last `updated` targets also have the message `quote`. */
async function start({ count = 3, updated = 1, quoteMs = 10 } = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const targets = Array.from({ length: count }, (_, i) => {
    const isUpdated = i >= count - updated
    const setup = (ctx) => ({ price: () => i, ...(isUpdated && { quote: () => ctx.sleep(quoteMs).then(() => i) }) })
    return system.spawn(node(actor('prices', setup)))
  })
  const askAll = async (front, name, length) => {
    const asked = []
    for (let i = 0; i < length; i++) {
      asked.push(front.ask(name, `key ${i}`).catch((error) => `${error.outcome} ${error.reason}`))
      await runtime.advance(20)
    }
    return [...new Set(await within(runtime, Promise.all(asked)))].sort()
  }
  const hops = async () => {
    const reports = await within(runtime, Promise.all(targets.map((target) => target.ask('$report'))))
    return reports.reduce((sum, { answered, failed }) => sum + answered + failed, 0)
  }
  return { runtime, system, targets, askAll, hops }
}

const STRATEGIES = {
  RoundRobin: () => new RoundRobin(),
  LeastConnections: () => new LeastConnections(),
  LeastLoaded: () => new LeastLoaded(),
}

for (const [name, strategy] of Object.entries(STRATEGIES)) {
  test(`a balancer with ${name} passes an ask to the target that has its handler, and charges no target`, async (t) => {
    const { runtime, system, targets, askAll } = await start()
    const front = system.spawn(balancer({ strategy: strategy(), targets }))
    t.deepEqual(await askAll(front, 'quote', 60), [2])
    t.like(await within(runtime, front.ask('$report')), { ejections: 0 })
    t.deepEqual(await askAll(front, 'price', 60), [0, 1, 2])
  })

  test(`balanced with ${name} passes an ask to the target that has its handler`, async (t) => {
    const { runtime, targets, askAll } = await start()
    t.deepEqual(await askAll(balanced(targets, strategy(), runtime), 'quote', 60), [2])
  })
}

test('an ask that no target has a handler for fails as unhandled, and costs few hops', async (t) => {
  const { runtime, system, targets, askAll, hops } = await start({ count: 20, updated: 0 })
  t.deepEqual(await askAll(system.spawn(balancer({ strategy: new RoundRobin(), targets })), 'quote', 40), [
    'not-sent unhandled',
  ])
  t.is(await hops(), 20 + 39)
  t.deepEqual(await askAll(balanced(targets, new RoundRobin(), runtime), 'quote', 3), ['not-sent unhandled'])
})

test('an ask waits for the only target with its handler while that target is full', async (t) => {
  const { system, targets, askAll } = await start({ quoteMs: 50 })
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets, maxInFlight: 1 }))
  t.deepEqual(await askAll(front, 'quote', 20), [2])
})

test('a balancer does not repeat an ask whose handler has got unhandled from another actor', async (t) => {
  const { runtime, system, targets } = await start({ updated: 0 })
  let runs = 0
  const setup = (ctx) => ({
    buy() {
      runs++
      const reply = ctx.reply()
      targets[0].ask('quote').catch((error) => reply.reject(error))
      return reply
    },
  })
  const shops = [1, 2].map(() => system.spawn(actor('shop', setup)))
  await t.throwsAsync(
    within(runtime, system.spawn(balancer({ strategy: new RoundRobin(), targets: shops })).ask('buy')),
  )
  t.is(runs, 1)
})

test('a balancer passes on an ask to a pool of threads only if no handler has run', async (t) => {
  const { runtime, system, targets, askAll } = await start()
  let runs = 0
  const setup = (ctx) => {
    const empty = ctx.spawn(actor('empty', () => ({})))
    return { buy: () => ++runs && ctx.forward(empty) }
  }
  const threads = pool(threaded(import.meta.url, actor('prices', setup)), { size: 1, strategy: new LeastConnections() })
  const front = (to) => system.spawn(balancer({ strategy: new RoundRobin(), targets: to }))
  const pools = [system.spawn(threads), system.spawn(threads)]
  await runtime.advance(1_000)
  t.deepEqual(await askAll(front([...pools, targets[2]]), 'quote', 6), [2])
  t.deepEqual([await askAll(front(pools), 'buy', 2), runs], [['unknown unhandled'], 2])
})

test('an ask that a key ties to its target is not passed on, even if it is idempotent', async (t) => {
  const { runtime, system, targets, askAll } = await start()
  const front = system.spawn(balancer({ strategy: new HashBalancing(), targets, idempotent: 'all' }))
  t.deepEqual(await askAll(front, 'quote', 60), [2, 'not-sent unhandled'])
  t.like(await within(runtime, front.ask('$report')), { ejections: 0 })
  t.deepEqual(await askAll(balanced(targets, new HashBalancing(), runtime), 'quote', 60), [2, 'not-sent unhandled'])
})

test('a target that has no handler for its asks gets no tells, until it answers one', async (t) => {
  const { runtime, system, askAll } = await start()
  const notes = []
  const open = (name) => ({ price: () => 1, note: () => void notes.push(name) })
  const stuck = system.spawn(actor('prices', (ctx) => ({ connect: () => ctx.become(open('stuck')) })))
  const targets = [stuck, system.spawn(actor('prices', () => open('fine')))]
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  const tellAfterAsks = async () => {
    await askAll(front, 'price', 2)
    for (let i = 0; i < 4; i++) front.tell('note')
    await runtime.settle()
    return notes.splice(0).sort()
  }
  t.deepEqual(await tellAfterAsks(), ['fine', 'fine', 'fine', 'fine'])
  stuck.tell('connect')
  t.deepEqual(await tellAfterAsks(), ['fine', 'fine', 'stuck', 'stuck'])
})

test('the first target with a new handler does not get the tells of the others', async (t) => {
  const { runtime, system, targets, askAll } = await start({ count: 5 })
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  await askAll(front, 'quote', 10)
  for (let i = 0; i < 50; i++) front.tell('price')
  await runtime.advance(100)
  const reports = await within(runtime, Promise.all(targets.map((target) => target.ask('$report'))))
  t.deepEqual(
    reports.map(({ answered }) => answered),
    [10, 10, 10, 10, 20],
  )
})
