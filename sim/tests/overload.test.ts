// [slow] [release] Overload and fairness with default options, on virtual cores.
import { actor, oneForOne, protocol } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import { threaded } from '@troupe/core/threads'
import { entities, entitiesOf, entity, job, memoryEngine, store } from '@troupe/data'
import { balancer, node as hostOf, LeastConnections, pool, RoundRobin } from '@troupe/strategies'
import { World } from '@troupe/testkit'
import { queue, workflow, workflows } from '@troupe/workflows'
import test from 'ava'
import { faultsOf } from '../../packages/console/src/cluster-view.ts'
import { appearInConsole } from '../../packages/console/src/console.ts'
import { metricsOf } from '../../packages/console/src/metrics.ts'
import { httpHandler } from '../../packages/server/src/http/handler.ts'

const Work = protocol('work')
const COST_MS = 40
const TIMEOUT_MS = 2_000

/** Starts the node `a`, which does the work, and the node `b`, which only calls. */
async function start({ hasEngine = false, ...options } = {}) {
  const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
  for (const name of ['a', 'b'])
    world.add(name, async (node) => {
      const membership = { foundAfterMs: 100 }
      const common = { seeds: node.others, membership, askTimeoutMs: TIMEOUT_MS, log: false }
      const system = await node.createSystem({ ...common, ...options })
      store(system, hasEngine ? { engine: node.outside(memoryEngine) } : { disk: node.disk })
    })
  await world.start()
  await world.advance(3_000)
  const [a, b] = [world.nodes.get('a'), world.nodes.get('b')]
  const ran = []
  const sleep = (ms) => new Promise((resolve) => a.system.after(ms, resolve))
  const costs = {
    awaits: sleep,
    blocks: (ms) => a.compute(ms),
    'sleeps, then blocks': (ms) => sleep(50).then(() => a.compute(ms)),
    'sleeps for long, then blocks': (ms) => sleep(300).then(() => a.compute(ms)),
    'awaits, then blocks': (ms) => Promise.resolve().then(() => a.compute(ms)),
  }
  const handlerOf =
    (how) =>
    ({ index, ms = COST_MS }) => {
      ran.push(index)
      return costs[how](ms)
    }
  return { world, a, b, ran, handlerOf }
}

const serviceOf = (work) => actor(Work, () => ({ work }))

async function remote({ world, a, b }, definition, count = 1) {
  for (let i = 0; i < count; i++) a.system.register(Work, a.system.spawn(definition))
  await world.advance(1_000)
  const refs = b.system.findAll(Work)
  return (index) => refs[index % count]
}

async function keyed({ world, a, b }, work, keyOf) {
  const definition = entity(Work, (ctx) => {
    const state = ctx.state({ count: 0 })
    return {
      work(payload) {
        state.count++
        return work(payload)
      },
      ping: () => {},
    }
  })
  entities(a.system, definition)
  const all = entities(b.system, definition, { runsEntities: false })
  await world.during(all.get('first').ask('ping', undefined, { timeoutMs: 30_000 }))
  return (index) => all.get(String(keyOf(index)))
}

async function balanced(scene, definition, count, options) {
  const targetOf = await remote(scene, definition, count)
  const front = scene.b.system.spawn(balancer({ strategy: new RoundRobin(), ...options }))
  for (let i = 0; i < count; i++) await scene.world.during(front.ask('$add', targetOf(i)))
  return () => front
}

function local({ a }, definition) {
  const ref = a.system.spawn(definition)
  return () => ref
}

const zipf = (index) => Math.floor(1_000 ** ((index * 0.618034) % 1))

/** Each returns the ref for the request with an index. */
const TARGETS = {
  'a local actor': (scene, work) => local(scene, serviceOf(work)),
  'a remote actor': (scene, work) => remote(scene, serviceOf(work)),
  '300 remote actors': (scene, work) => remote(scene, serviceOf(work), 300),
  'a pool': (scene, work) => local(scene, pool(serviceOf(work), { size: 3, strategy: new RoundRobin() })),
  'a pool of threads': (scene, work) =>
    local(scene, pool(threaded(import.meta.url, serviceOf(work)), { size: 1, strategy: new LeastConnections() })),
  'a balancer': (scene, work) => balanced(scene, serviceOf(work), 2),
  'a balancer with maxInFlight': (scene, work) => balanced(scene, serviceOf(work), 1, { maxInFlight: 2 }),
  'a balancer of nodes': (scene, work) => balanced(scene, hostOf(serviceOf(work)), 1),
  'a hot entity': (scene, work) => keyed(scene, work, () => 'hot'),
  '20 entities': (scene, work) => keyed(scene, work, (index) => index % 20),
  'thousands of entities': (scene, work) => keyed(scene, work, (index) => index),
  'entities with Zipf keys': (scene, work) => keyed(scene, work, zipf),
}

for (const [target, how, factor, hasEngine] of [
  ['a local actor', 'awaits', 2],
  ['a local actor', 'blocks', 5],
  ['a remote actor', 'awaits', 5],
  ['a remote actor', 'blocks', 2],
  ['300 remote actors', 'blocks', 5],
  ['a pool', 'blocks', 2],
  ['a pool of threads', 'awaits', 2],
  ['a balancer', 'blocks', 5],
  ['a balancer with maxInFlight', 'awaits', 2],
  ['a balancer of nodes', 'awaits', 5],
  ['a hot entity', 'awaits', 5],
  ['a hot entity', 'blocks', 2, true],
  ['20 entities', 'blocks', 2],
  ['thousands of entities', 'blocks', 5],
  ['thousands of entities', 'blocks', 2, true],
  ['thousands of entities', 'awaits, then blocks', 2],
  ['thousands of entities', 'sleeps, then blocks', 2],
  ['thousands of entities', 'sleeps for long, then blocks', 2],
  ['entities with Zipf keys', 'blocks', 2],
])
  test.serial(
    `overload by ${factor} costs only the excess: ${target}${hasEngine ? ' on an engine' : ''}, with a handler that ${how} (law 20)`,
    async (t) => {
      const scene = await start({ hasEngine })
      const { world, ran } = scene
      const refOf = await TARGETS[target](scene, scene.handlerOf(how))
      const refusals = new Set()
      const request = (index) => {
        const answer = refOf(index).ask('work', { index })
        answer.catch(({ outcome }) => outcome === 'not-sent' && refusals.add(index))
        return answer
      }
      const capacity = 1_000 / COST_MS
      const report = await world.offer({
        perSecond: factor * capacity,
        warmUpMs: 3 * TIMEOUT_MS,
        forMs: 6_000,
        request,
      })
      const figures = JSON.stringify(report)
      t.true(report.perSecond >= (target.includes('entities') ? 0.85 : 0.9) * capacity, figures)
      t.true(report.answered + report.failures['mailbox-full'] >= 0.95 * report.offered, figures)
      t.false(ran.some((index) => refusals.has(index)))
    },
  )

for (const [target, latencyMs, ms] of [
  ['a remote actor', 150, 40],
  ['a hot entity', 150, 40],
  ['a balancer of nodes', 150, 20],
  ['a remote actor', 1, 600],
])
  test.serial(
    `${target} at ${latencyMs} ms with handlers of ${ms} ms answers and refuses in time (law 20)`,
    async (t) => {
      const scene = await start({ hasEngine: true })
      scene.world.network.setModel({ minLatencyMs: latencyMs })
      const refOf = await TARGETS[target](scene, scene.handlerOf('awaits'))
      const request = (index) => refOf(index).ask('work', { index, ms })
      const report = await scene.world.offer({ perSecond: 2_000 / ms, warmUpMs: 6_000, forMs: 150 * ms, request })
      t.true(report.perSecond >= 900 / ms, JSON.stringify(report))
      t.true(report.answered + report.failures['mailbox-full'] >= 0.9 * report.offered, JSON.stringify(report))
    },
  )

/** A request that fails if its answer leaves less than a quarter of the timeout. */
const withLaterWork =
  ({ clock }, ask, timeoutMs = TIMEOUT_MS) =>
  async (index) => {
    const sentMs = clock.now()
    await ask(index)
    if (clock.now() - sentMs > 0.75 * timeoutMs) throw new Error('too late')
  }

for (const target of ['a local actor', 'a remote actor', 'a hot entity', 'a balancer of nodes'])
  for (const factor of [1.05, 1.3, 3])
    test.serial(
      `${target} at ${factor} times its capacity leaves callers a quarter of their timeout (law 20)`,
      async (t) => {
        const scene = await start({ hasEngine: true })
        const refOf = await TARGETS[target](scene, scene.handlerOf('awaits'))
        const request = withLaterWork(scene.a.system, (index) => refOf(index).ask('work', { index, ms: 30 }))
        const warmUpMs = TIMEOUT_MS * (4 + 1 / (factor - 1))
        const report = await scene.world.offer({ perSecond: (factor * 1_000) / 30, warmUpMs, forMs: 30_000, request })
        t.true(report.answered >= 900, JSON.stringify(report))
      },
    )

for (const [target, how, ms, factor, timeouts] of [
  ['300 remote actors', 'blocks', 40, 1.05, 10],
  ['a local actor', 'awaits', 20, 1.05, 5],
  // The 64 requests that a node serves at once fill most of the timeout.
  ['a balancer of nodes', 'awaits', 32, 1.5, 8],
])
  test.serial(`${target} at ${factor} times its capacity leaves callers time after a burst (law 20)`, async (t) => {
    const scene = await start()
    const refOf = await TARGETS[target](scene, scene.handlerOf(how))
    const request = withLaterWork(scene.b.system, (index) => refOf(index).ask('work', { ms }))
    for (let i = 0; i < 100; i++) request(i).catch(() => {})
    const perSecond = (factor * 1_000) / ms
    const report = await scene.world.offer({ perSecond, warmUpMs: timeouts * TIMEOUT_MS, forMs: 20_000, request })
    t.true(report.perSecond >= 950 / ms, JSON.stringify(report))
  })

// The 64 requests that a node serves at once take 70 % of the timeout.
for (const [target, workers, ms] of [
  ['an actor', 1, 22],
  ['a pool', 3, 66],
])
  test.serial(`the queues of a node and of ${target} behind it count as one (law 20)`, async (t) => {
    const scene = await start()
    const service = serviceOf(scene.handlerOf('awaits'))
    const hosted = workers === 1 ? service : pool(service, { size: workers, strategy: new LeastConnections() })
    const front = (await balanced(scene, hostOf(hosted), 1))()
    const request = withLaterWork(scene.b.system, () => front.ask('work', { ms }))
    for (let i = 0; i < 82; i++) request(i).catch(() => {})
    const capacity = (workers * 1_000) / ms
    const load = { perSecond: 1.05 * capacity, warmUpMs: 5 * TIMEOUT_MS, forMs: 20_000 }
    const report = await scene.world.offer({ ...load, request })
    t.true(report.perSecond >= 0.9 * capacity, JSON.stringify(report))
  })

test.serial(
  'a balancer whose queue is full at three quarters of the timeout leaves callers time (law 20)',
  async (t) => {
    const timeoutMs = 12_000
    const scene = await start()
    const front = (await TARGETS['a balancer with maxInFlight'](scene, scene.handlerOf('awaits')))()
    const ask = () => front.ask('work', { ms: 100 }, { timeoutMs })
    const request = withLaterWork(scene.b.system, ask, timeoutMs)
    for (let i = 0; i < 240; i++) request(i).catch(() => {})
    const report = await scene.world.offer({ perSecond: 10.7, warmUpMs: 6 * timeoutMs, forMs: 120_000, request })
    t.true(report.perSecond >= 9.5, JSON.stringify(report))
  },
)

for (const target of ['a local actor', 'a remote actor', 'a hot entity'])
  test.serial(`${target} answers the asks that still wait at the end of a rush (law 20)`, async (t) => {
    const scene = await start({ hasEngine: true })
    const refOf = await TARGETS[target](scene, scene.handlerOf('awaits'))
    const request = (index) => refOf(index).ask('work', { ms: 20 })
    const report = await scene.world.offer({ perSecond: 100, forMs: 20_000, request })
    // One timeout has room for 100. A queue that keeps shedding answers 50.
    const answeredAfterRush = report.answered - 20 * report.perSecond
    t.true(answeredAfterRush >= 85, JSON.stringify(report))
  })

/** Keeps 100 asks of 16 ms in flight, which need 80 % of their timeout. @returns the number of failed rows */
async function failedRowsOf(world, service, msOf = () => 16) {
  let [rows, failed] = [0, 0]
  const sendRows = async () => {
    while (rows < 2_000) await service.ask('work', { ms: msOf(rows++) }).catch(() => failed++)
  }
  await world.during(Promise.all(Array.from({ length: 100 }, sendRows)), 200_000)
  return failed
}

test.serial('a slow call costs a batch beyond the limit of a node at most one round (law 20)', async (t) => {
  const scene = await start()
  const front = local(scene, hostOf(serviceOf(scene.handlerOf('awaits'))))()
  const failed = await failedRowsOf(scene.world, front, (row) => (row === 50 ? 800 : 16))
  t.true(failed <= 100, `${failed} have failed`)
})

test.serial('a batch beyond the limit of a node is served whole after an overload (law 20)', async (t) => {
  const scene = await start()
  const front = local(scene, hostOf(serviceOf(scene.handlerOf('awaits'))))()
  const request = () => front.ask('work', { ms: 16 })
  await scene.world.offer({ perSecond: 125, forMs: 8_000, request })
  await scene.world.offer({ perSecond: 20, forMs: 5 * TIMEOUT_MS, request })
  t.is(await failedRowsOf(scene.world, front), 0)
})

test.serial('one slow call fails few rows of a quick batch that overflows the queue of a node', async (t) => {
  const scene = await start()
  const front = local(scene, hostOf(serviceOf(scene.handlerOf('awaits'))))()
  let [rows, failed, repeated] = [0, 0, 0]
  const send = (ms) =>
    front.ask('work', { ms }).catch((error) => {
      if (error.cause?.causeCode !== 'NODE_FULL') return failed++
      repeated++
      return scene
        .handlerOf('awaits')({ ms: 400 })
        .then(() => send(ms))
    })
  const sendRows = async () => {
    while (rows < 12_000) await send(rows++ === 1_500 ? 800 : 4)
  }
  await scene.world.during(Promise.all(Array.from({ length: 400 }, sendRows)), 200_000)
  t.true(repeated > 0)
  t.true(failed <= 600, `${failed} have failed`)
})

// With quick handlers, the queue of the node is full before any ask is old. With slower ones, it never fills.
for (const ms of [8, 10, 16, 20])
  test.serial(
    `a node with handlers of ${ms} ms leaves a quarter of the timeout at any overload (law 20)`,
    async (t) => {
      for (const load of [1.5, 2, 3, 5]) {
        const scene = await start()
        const { clock } = scene.a.system
        const front = local(scene, hostOf(serviceOf(scene.handlerOf('awaits'))))()
        const fromMs = clock.now() + 5 * TIMEOUT_MS
        let inTime = 0
        const request = async () => {
          const askedMs = clock.now()
          await front.ask('work', { ms })
          if (askedMs >= fromMs && clock.now() - askedMs <= 0.75 * TIMEOUT_MS) inTime++
        }
        await scene.world.offer({ perSecond: (load * 1_000) / ms, forMs: 10 * TIMEOUT_MS, request })
        const share = (inTime * ms) / (5 * TIMEOUT_MS)
        t.true(share >= 0.9, `${share} of the capacity at a load of ${load}`)
      }
    },
  )

test.serial('a balancer tries a stalled target again as soon as the other one is overloaded (law 20)', async (t) => {
  const scene = await start()
  const front = (await balanced(scene, serviceOf(scene.handlerOf('awaits')), 2))()
  const request = (index) => front.ask('work', { ms: index === 0 ? 1.5 * TIMEOUT_MS : COST_MS })
  const report = await scene.world.offer({ perSecond: 45, warmUpMs: 10_000, forMs: 20_000, request })
  t.like(await scene.world.during(front.ask('$report')), { ejections: 1 })
  t.true(report.perSecond >= 42, JSON.stringify(report))
})

test.serial('a batch that fits is served whole again soon after a rush (law 20)', async (t) => {
  const scene = await start()
  const { world, a } = scene
  const target = TARGETS['a local actor'](scene, scene.handlerOf('awaits'))()
  const request = () => target.ask('work', {})
  let [rows, failedAtMs] = [0, 0]
  const sendRows = async () => {
    while (rows++ < 2_000) await request().catch(() => (failedAtMs = a.system.clock.now()))
  }
  // Each ask waits for 80 % of its timeout.
  const batch = Promise.all(Array.from({ length: 40 }, sendRows))
  await world.offer({ perSecond: 25, forMs: 6_000, request })
  const calmFromMs = a.system.clock.now()
  await world.during(batch, 200_000)
  t.true(failedAtMs > 0 && failedAtMs < calmFromMs + 3 * TIMEOUT_MS, `${failedAtMs - calmFromMs} ms`)
})

for (const [target, refsOf] of [
  ['a local actor', (scene, work) => local(scene, serviceOf(work))],
  ['a remote actor', (scene, work) => remote(scene, serviceOf(work))],
  [
    'remote actors with maxInFlight',
    (scene, work) =>
      remote(
        scene,
        actor(Work, () => ({ work }), { maxInFlight: 1 }),
        900,
      ),
  ],
])
  test.serial(`a batch that needs 98 % of its timeout is served whole by ${target} (law 20)`, async (t) => {
    const scene = await start()
    const refOf = await refsOf(scene, scene.handlerOf('awaits'))
    let [rows, failed] = [0, 0]
    const sendRows = async () => {
      while (rows < 900)
        await refOf(rows++)
          .ask('work', { ms: 10 })
          .catch(() => failed++)
    }
    await scene.world.during(Promise.all(Array.from({ length: 196 }, sendRows)), 200_000)
    t.is(failed, 0)
  })

test.serial('least connections before separate services leaves callers time at each of them (law 20)', async (t) => {
  const { world, a, handlerOf } = await start({ askTimeoutMs: 5_000 })
  const targets = ['x', 'y', 'z'].map((id) => a.system.spawn(actor(id, () => ({ work: handlerOf('awaits') }))))
  const front = a.system.spawn(balancer({ targets, strategy: new LeastConnections() }))
  const request = async (index) => {
    const sentMs = a.system.clock.now()
    await front.ask('work', { ms: 50 + ((index * 37) % 101) })
    if (a.system.clock.now() - sentMs > 3_750) throw new Error('too late')
  }
  const report = await world.offer({ perSecond: 39, warmUpMs: 60_000, forMs: 60_000, request })
  t.true(report.answered >= 0.9 * 1_800, JSON.stringify(report))
})

test.serial('a least-connections pool keeps both overloaded routees busy (law 20)', async (t) => {
  const scene = await start({ askTimeoutMs: 5_000 })
  const workers = pool(serviceOf(scene.handlerOf('awaits')), { size: 2, strategy: new LeastConnections() })
  const target = local(scene, workers)()
  const request = () => target.ask('work', { ms: 20 })
  const report = await scene.world.offer({ perSecond: 380, warmUpMs: 10_000, forMs: 15_000, request })
  t.true(report.perSecond >= 95, JSON.stringify(report))
})

test.serial('an overloaded actor leaves its callers time for work after the answer (law 20)', async (t) => {
  const scene = await start()
  const target = TARGETS['a local actor'](scene, scene.handlerOf('awaits'))()
  const front = actor('front', (ctx) => ({ work: () => ctx.ask(target, 'work', {}).then(() => ctx.sleep(200)) }))
  const request = () => scene.a.system.spawn(front).ask('work')
  const report = await scene.world.offer({ perSecond: 50, warmUpMs: 6_000, forMs: 12_000, request })
  t.true(report.perSecond >= 0.85 * 25, JSON.stringify(report))
})

test.serial('refusals do not use up the restarts of an actor that asks from a tell (law 20)', async (t) => {
  const scene = await start({ askTimeoutMs: 500 })
  const target = TARGETS['a local actor'](scene, scene.handlerOf('awaits'))()
  const setup = (ctx) => ({ order: () => ctx.ask(target, 'work', { ms: 10 }), ping() {} })
  const bystander = scene.a.system.spawn(actor('bystander', setup), { supervise: oneForOne({ maxRestarts: 2 }) })
  // One in five asks is admitted, so a multiple of five would always hit the same outcome.
  const request = async (index) => (index % 229 === 0 ? bystander.tell('order') : target.ask('work', { ms: 10 }))
  await scene.world.offer({ perSecond: 500, forMs: 10_000, request })
  await scene.world.advance(20_000)
  t.true(scene.a.system.stats().failures > 2)
  await t.notThrowsAsync(scene.world.during(bystander.ask('ping')))
})

test.serial('a long poll that keeps expiring is no overload', async (t) => {
  const scene = await start()
  const ref = TARGETS['a local actor'](scene, scene.handlerOf('awaits'))()
  await scene.world.offer({ perSecond: 0.25, forMs: 30_000, request: () => ref.ask('work', { ms: 3_000 }) })
  t.like(internalsOf(scene.a.system).overload.refusals, [{ lasting: null }])
})

for (const how of ['blocks', 'sleeps, then blocks'])
  test.serial(`an entity answers many async reads beside an import that ${how} (law 21)`, async (t) => {
    const { world, a, handlerOf } = await start({ hasEngine: true })
    const all = entities(
      a.system,
      entity(Work, () => ({ work: handlerOf(how), read: async () => 1 })),
    )
    await world.during(all.get('popular').ask('read', undefined, { timeoutMs: 30_000 }))
    let index = 0
    const importer = async () => {
      while (index < 150) await all.get(`${index++}`).ask('work', {})
    }
    const imported = Promise.all(Array.from({ length: 10 }, importer))
    const report = await world.offer({ perSecond: 100, forMs: 5_000, request: () => all.get('popular').ask('read') })
    await world.during(imported)
    t.deepEqual(report.failures, {})
  })

test.serial('a balancer keeps using all of its overloaded nodes over a long link (law 20)', async (t) => {
  const scene = await start()
  scene.world.network.setModel({ minLatencyMs: 60 })
  const front = (await balanced(scene, hostOf(serviceOf(scene.handlerOf('awaits')), { maxInFlight: 16 }), 3))()
  const request = (index) => front.ask('work', { index })
  const report = await scene.world.offer({ perSecond: 375, warmUpMs: 5_000, forMs: 5_000, request })
  t.true(report.perSecond >= 0.9 * 75, JSON.stringify(report))
})

test.serial('a balancer sends a refused ask to a target that can still answer it (law 20)', async (t) => {
  const scene = await start()
  let started = 0
  const service = actor(Work, (ctx) => {
    const ms = started++ === 0 ? 80 : 10
    return { work: () => ctx.sleep(ms) }
  })
  const front = (await balanced(scene, service, 2))()
  const report = await scene.world.offer({ perSecond: 50, forMs: 12_000, request: () => front.ask('work') })
  t.true(report.answered >= 0.98 * report.offered, JSON.stringify(report))
})

test.serial('a lasting backlog that fits its deadlines also serves two asks to one entity (law 20)', async (t) => {
  const scene = await start()
  const refOf = await keyed(scene, scene.handlerOf('blocks'), (index) => (index % 10 === 1 ? index - 1 : index))
  let index = 0
  const call = async () => {
    while (++index < 200) await refOf(index).ask('work', { index })
  }
  const inFlight = (0.7 * TIMEOUT_MS) / COST_MS
  await t.notThrowsAsync(scene.world.during(Promise.all(Array.from({ length: inFlight }, call))))
})

for (const target of ['a local actor', 'a balancer of nodes', 'a hot entity']) {
  test.serial(`${target} serves a burst that fits its deadlines, also behind slower asks (law 20)`, async (t) => {
    const scene = await start()
    const refOf = await TARGETS[target](scene, scene.handlerOf('awaits'))
    for (const costs of [Array(46).fill(40), [...Array(8).fill(200), ...Array(100).fill(1)]]) {
      const answers = costs.map((ms, index) => refOf(index).ask('work', { index, ms }))
      await t.notThrowsAsync(scene.world.during(Promise.all(answers)))
    }
  })

  test.serial(`${target} refuses nothing because of one slow handler (law 20)`, async (t) => {
    const scene = await start()
    const refOf = await TARGETS[target](scene, scene.handlerOf('awaits'))
    const request = (index) => refOf(index).ask('work', { index, ms: index === 150 ? 1_700 : 18 })
    t.deepEqual((await scene.world.offer({ perSecond: 50, forMs: 8_000, request })).failures, {})
  })

  test.serial(`${target} keeps all tells and their order in an overload, and recovers (law 20)`, async (t) => {
    const scene = await start()
    const { world, ran } = scene
    const ref = (await TARGETS[target](scene, scene.handlerOf('awaits')))(0)
    const request = async (index) => ref[index % 5 === 0 ? 'tell' : 'ask']('work', { index })
    const { failures } = await world.offer({ perSecond: 60, forMs: 6_000, request })
    await world.advance(1_000)
    t.true(failures['mailbox-full'] > 100)
    t.is(ran.filter((index) => index % 5 === 0).length, 72)
    t.deepEqual(
      ran,
      [...ran].sort((x, y) => x - y),
    )
    const burst = Array.from({ length: 45 }, (_, index) => ref.ask('work', { index }))
    await t.notThrowsAsync(world.during(Promise.all(burst)))
  })
}

for (const [what, pass] of Object.entries({
  forwarded: (ctx, to) => ctx.forward(to),
  'passed on by an ask': (ctx, to, payload) => ctx.ask(to, 'work', payload),
}))
  test.serial(`a refused ask that a handler has ${what} is unknown, and fails no actor (law 20)`, async (t) => {
    const scene = await start()
    const { world, b } = scene
    const target = (await TARGETS['a remote actor'](scene, scene.handlerOf('awaits')))(0)
    const front = actor(Work, (ctx) => ({ work: (payload) => pass(ctx, target, payload) }))
    const outcomes = new Set()
    const note = ({ outcome, cause }) => cause?.message.includes('overloaded') && outcomes.add(outcome)
    const request = (index) => b.system.spawn(front).ask('work', { index }).catch(note)
    await world.offer({ perSecond: 60, forMs: 5_000, request })
    t.deepEqual([[...outcomes], b.system.stats().failures], [['unknown'], 0])
  })

test.serial('a refused ask that an entity has forwarded is unknown (law 20)', async (t) => {
  const scene = await start()
  const target = (await TARGETS['a remote actor'](scene, scene.handlerOf('awaits')))(0)
  const front = entity(protocol('front'), (ctx) => ({ work: () => ctx.forward(target) }))
  const [, fronts] = [scene.a, scene.b].map(({ system }) =>
    entities(system, front, { runsEntities: system.name === 'b' }),
  )
  const outcomes = new Set()
  const note = ({ outcome, cause }) => cause?.message.includes('overloaded') && outcomes.add(outcome)
  const request = (index) => fronts.get(`${index}`).ask('work', { index }).catch(note)
  await scene.world.offer({ perSecond: 60, forMs: 6_000, request })
  t.deepEqual([...outcomes], ['unknown'])
})

for (const kind of ['actor', 'entity'])
  test.serial(`a refusal passes through each ${kind} of a chain of asks, and fails none (law 20)`, async (t) => {
    const scene = await start()
    const { world, a, b } = scene
    const target = (await TARGETS['a remote actor'](scene, scene.handlerOf('awaits')))(0)
    const setUp = (ctx) => ({
      pass: ({ index, hops }) =>
        hops === 0
          ? ctx.ask(target, 'work', { index })
          : ctx.ask(refOf(index, hops), 'pass', { index, hops: hops - 1 }),
    })
    const Link = protocol('link')
    const [, links] = [a, b].map(({ system }) =>
      entities(system, entity(Link, setUp), { runsEntities: system === b.system }),
    )
    const refOf = (index, hops) =>
      kind === 'actor' ? b.system.spawn(actor(Link, setUp)) : links.get(`${index}.${hops}`)
    const outcomes = new Set()
    const note = ({ outcome, cause }) => cause?.causeCode === 'OVERLOADED' && outcomes.add(outcome)
    const request = (index) => refOf(index, 3).ask('pass', { index, hops: 2 }).catch(note)
    await world.offer({ perSecond: 60, forMs: 6_000, request })
    t.deepEqual([[...outcomes], b.system.stats().failures], [['unknown'], 0])
  })

test.serial('callers that retry immediately do not occupy an overloaded node', async (t) => {
  const scene = await start()
  const { world } = scene
  const ref = TARGETS['a local actor'](scene, scene.handlerOf('awaits'))(0)
  const endMs = world.nowMs + 6_000
  let answers = 0
  const call = async () => {
    while (world.nowMs < endMs)
      await ref.ask('work', {}).then(
        () => answers++,
        () => {},
      )
  }
  await world.during(Promise.all(Array.from({ length: 60 }, call)))
  t.true(answers >= 150, `${answers} answers`)
})

test.serial('a lasting overload has Retry-After, a metric, and a fault until it ends', async (t) => {
  const logged = []
  const log = (level, _path, line) => (level === 'error' || /overloaded/.test(line)) && logged.push(level)
  const expose = [entitiesOf(Work, { messages: ['work'], allow: () => true })]
  const scene = await start({ admit: () => ({ id: 'ada' }), expose, log })
  const { world, a, b } = scene
  for (const { system } of [a, b]) appearInConsole(system)
  await TARGETS['a hot entity'](scene, scene.handlerOf('awaits'))
  const handler = httpHandler(b.system)
  const refusals = []
  const request = async (index) => {
    const headers = { 'content-type': 'application/json', 'idempotency-key': `key-${index}` }
    const init = { method: 'POST', headers, body: JSON.stringify({ index, ms: 200 }) }
    const response = await handler.fetch(new Request('https://app.example/troupe/entities/work/hot/work', init))
    if (response.status === 503)
      refusals.push({ index, after: response.headers.get('retry-after'), ...(await response.json()) })
    return response.status
  }
  const overloads = async () => (await world.during(faultsOf(b.system))).filter(({ kind }) => kind === 'overloaded')
  await world.offer({ perSecond: 10, forMs: 5_000, request })
  t.deepEqual(await overloads(), [])
  await world.offer({ perSecond: 10, forMs: 15_000, request: (index) => request(100 + index) })
  t.like(await overloads(), [{ severity: 'warning', subject: 'work' }])
  t.like(refusals[0], { after: '1', outcome: 'not-sent', code: 'ASK_NOT_SENT' })
  t.regex(refusals[0].detail, /overloaded/)
  t.regex(
    await metricsOf(a.system, new Map()).getSingleMetricAsString('troupe_refused_asks_total'),
    /\{kind="work"\} \d\d/,
  )
  t.deepEqual(logged, ['warn'])
  await world.advance(6_000)
  t.deepEqual(await overloads(), [])
  t.true((await world.during(request(refusals[0].index))) < 300)
  t.is(scene.ran.filter((index) => index === refusals[0].index).length, 1)
})

for (const ms of [0.2, 2])
  test.serial(`handlers of ${ms} ms get a quarter of the thread beside a batch of 100 ms handlers`, async (t) => {
    const scene = await start()
    const { world, a } = scene
    const busy = a.system.spawn(serviceOf(scene.handlerOf('blocks')))
    const other = a.system.spawn(actor(protocol('other'), () => ({ work: () => a.compute(ms) })))
    for (let index = 0; index < 100; index++) busy.tell('work', { index, ms: 100 })
    const report = await world.offer({
      perSecond: 250 / ms,
      warmUpMs: 1_000,
      forMs: 3_000,
      request: () => other.ask('work'),
    })
    t.deepEqual(report.failures, {})
    t.true(report.p99Ms < 250, `${report.p99Ms}`)
    t.true(scene.ran.length >= 20)
  })

for (const [title, how, perSecond, keyOf, expected] of [
  ['a hot key that waits for I/O', 'awaits', 16, (index) => (index % 4 === 0 ? index : 'hot'), ['hot']],
  ['a hot key that takes turns with others', 'blocks', 14, (index) => (index % 4 === 0 ? index : 'hot'), ['hot']],
  ['no key under an even load', 'blocks', 14, (index) => index % 10, []],
])
  test(`the status of an overloaded type names ${title} (P4)`, async (t) => {
    const scene = await start({ hasEngine: true })
    const { world, a } = scene
    appearInConsole(a.system)
    const targetOf = await keyed(scene, scene.handlerOf(how), keyOf)
    await world.offer({ perSecond, forMs: 16_000, request: (index) => targetOf(index).ask('work', { index, ms: 200 }) })
    const faults = await world.during(faultsOf(a.system))
    t.true(faults.some(({ kind }) => kind === 'overloaded'))
    t.deepEqual(
      faults.filter(({ kind }) => kind === 'hot-key').map(({ cause }) => cause.split('"')[1]),
      expected,
    )
  })

for (const target of ['a local actor', 'a hot entity'])
  test(`asks that expire in the queue of ${target} are an overload, but no refusals`, async (t) => {
    const scene = await start()
    const ref = (await TARGETS[target](scene, scene.handlerOf('awaits')))(0)
    // The queue empties after each batch, and has answered no ask late.
    for (let round = 0; round < 5; round++) {
      for (let index = 0; index < 10; index++) ref.tell('work', { index, ms: 250 })
      ref.ask('work', {}).catch(() => {})
      await scene.world.advance(4_000)
    }
    t.like(internalsOf(scene.a.system).overload.refusals, [{ kind: 'work', total: 0, lasting: { count: 5 } }])
  })

test('the actors of the cluster and of the store refuse nothing', async (t) => {
  const { world, a, handlerOf } = await start()
  const work = handlerOf('awaits')
  const refs = ['troupe.own', 'troupe/own', 'program'].map((id) => a.system.spawn(actor(id, () => ({ work }))))
  const parent = actor('store', (ctx) => ({ work, child: () => ctx.spawn(serviceOf(work)) }))
  const host = a.system.spawn(neverRefused(parent))
  refs.push(host, await world.during(host.ask('child')))
  await world.offer({
    perSecond: 50,
    forMs: 8_000,
    request: (index) => refs[index % 5].ask('work', { index, ms: 200 }),
  })
  t.deepEqual(
    internalsOf(a.system).overload.refusals.map(({ kind }) => kind),
    ['program'],
  )
})

const BATCH = Array.from({ length: 200 }, (_, index) => ({ index, ms: 10 }))

/** Each joins a node, and returns a function that starts the batch. */
const BATCHES = {
  'plain actors': (system, work) => () => BATCH.map((one) => system.spawn(serviceOf(work)).tell('work', one)),
  'entity turns'(system, work, options) {
    const all = entities(
      system,
      entity(Work, () => ({ work })),
      options,
    )
    return () => BATCH.map((one) => all.get(`${one.index}`).tell('work', one))
  },
  'entity jobs'(system, work, options) {
    const all = entities(
      system,
      entity(Work, (ctx) => ({ start: (one) => ctx.job('work', one), work: job(work) })),
      options,
    )
    return () => BATCH.map((one) => all.get(`${one.index}`).tell('start', one))
  },
  'workflow runs'(system, work, options) {
    const runs = workflows(
      system,
      workflow(Work, (ctx, one) => ctx.step('work', () => work(one))),
      options,
    )
    return () => BATCH.map((one) => runs.start(`${one.index}`, one))
  },
  'parallel steps'(system, work, options) {
    const fanOut = (ctx) => Promise.all(BATCH.map((one) => ctx.step(`${one.index}`, () => work(one))))
    const runs = workflows(system, workflow(Work, fanOut), options)
    return () => runs.start('all')
  },
  'queue jobs'(system, work, options) {
    const jobs = queue(system, 'work', options)
    if (options.runsEntities) jobs.work(work, { concurrency: 100 })
    return () => BATCH.map((one) => jobs.add(one))
  },
}

for (const [batch, how, hasEngine] of [
  ...Object.keys(BATCHES).map((name) => [name, 'blocks', false]),
  ['workflow runs', 'blocks', true],
  ['workflow runs', 'awaits, then blocks', false],
])
  test.serial(
    `a quiet type answers within 250 ms beside ${batch}${hasEngine ? ' on an engine' : ''}, with work that ${how} (law 21)`,
    async (t) => {
      const { world, a, b, ran, handlerOf } = await start({ hasEngine, askTimeoutMs: 5_000 })
      const cart = entity(protocol('cart'), (ctx) => {
        const state = ctx.state({ count: 0 })
        return { add: () => ++state.count }
      })
      entities(a.system, cart)
      const carts = entities(b.system, cart, { runsEntities: false })
      const begin = BATCHES[batch](a.system, handlerOf(how), { runsEntities: true })
      BATCHES[batch](b.system, () => {}, { runsEntities: false })
      await world.advance(5_000)
      a.system.after(0, () => a.compute(1))
      a.system.after(100, begin)
      const report = await world.offer({
        perSecond: 20,
        forMs: 3_000,
        request: (i) => carts.get(`${i % 30}`).ask('add'),
      })
      t.deepEqual([report.failures, ran.length], [{}, BATCH.length])
      t.true(report.p99Ms <= 250, `${report.p99Ms} ms`)
    },
  )

test.serial('a quiet actor does not wait behind thousands of actors with cheap messages (law 21)', async (t) => {
  const { world, a, ran, handlerOf } = await start()
  const crowd = Array.from({ length: 3_000 }, () => a.system.spawn(serviceOf(handlerOf('blocks'))))
  const quiet = a.system.spawn(actor(protocol('quiet'), () => ({ ping() {} })))
  await world.advance(1_000)
  a.system.after(100, () => {
    for (const [index, ref] of crowd.entries()) ref.tell('work', { index, ms: 0.1 })
  })
  const { p99Ms } = await world.offer({ perSecond: 50, forMs: 1_000, request: () => quiet.ask('ping') })
  t.is(ran.length, crowd.length)
  t.true(p99Ms <= 50, `${p99Ms} ms`)
})

for (const batch of ['workflow runs', 'parallel steps'])
  test.serial(`a stop leaves the ${batch} that wait for the thread to the next start`, async (t) => {
    const world = new World({ seed: 1, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
    const ran = []
    let begin = null
    world.add('a', async (node) => {
      const system = await node.createSystem({ seeds: node.others, membership: { foundAfterMs: 100 }, log: false })
      store(system, { disk: node.disk })
      const work = ({ index, ms }) => {
        ran.push(index)
        node.compute(ms)
      }
      begin = BATCHES[batch](system, work, { runsEntities: true })
    })
    await world.start()
    await world.advance(5_000)
    const { system } = world.nodes.get('a')
    system.after(0, begin)
    await world.until('too few steps', () => ran.length >= 40)
    await world.during(world.stop('a'))
    t.true(ran.length < 60, `${ran.length} have run`)
    await world.during(world.boot('a'))
    await world.advance(10_000)
    t.deepEqual([ran.length, new Set(ran).size], [BATCH.length, BATCH.length])
  })
