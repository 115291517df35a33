import { actor, alwaysRestart, createSystem, SeededRandom } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { within } from '../testing/within.ts'
import { balancer, group, HashBalancing, LeastLoaded, node, RoundRobin } from './index.ts'
import { OutlierEjection } from './resilience/outlier-ejection.ts'

const errorOf = (code) => Object.assign(new Error('no'), { code })
const later = (ctx, work) => {
  const reply = ctx.reply()
  work.then(
    (value) => reply.resolve(value),
    (error) => reply.reject(error),
  )
  return reply
}
const rejecting = (code) => (ctx) => later(ctx, Promise.reject(errorOf(code)))
const refusing = (code) => (ctx) => ctx.replyError(errorOf(code))
const serviceOf = (handle) =>
  actor('prices', (ctx) => ({ get: (key) => handle(ctx, key) }), { supervise: alwaysRestart })
const nested = (handle) => (ctx) => later(ctx, ctx.spawn(serviceOf(handle)).ask('get'))
const forwarding = (handle) => (ctx) => ctx.forward(ctx.spawn(serviceOf(handle)))

/** The first of three targets uses `handle`. A far one is a node behind a group on another system. */
async function run(
  handle,
  { isFar = false, others = () => 1, strategy = new RoundRobin(), keyOf = String, requests = 60, gapMs = 500 } = {},
) {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const at = (name, seeds) =>
    createSystem({ name, runtime, log: false, ...(isFar && { transport: network.transport(), seeds }) })
  const there = await at('there', [])
  const here = isFar ? await at('here', [there.address]) : there
  const service = serviceOf(handle)
  there.register(
    service,
    there.spawn(isFar ? group([there.spawn(node(service))], { strategy: new RoundRobin() }) : service),
  )
  const targets = [await within(runtime, here.find(service)), ...[1, 2].map(() => here.spawn(serviceOf(others)))]
  const front = here.spawn(balancer({ strategy, targets }))
  for (let i = 0; i < requests; i++) {
    front.ask('get', keyOf(i)).catch(() => {})
    await runtime.advance(gapMs)
  }
  return (await within(runtime, front.ask('$report'))).ejections
}

const FAILURES = {
  'rejects its promise': () => Promise.reject(errorOf('57P03')),
  'rejects a deferred reply': rejecting('57P03'),
  'rejects a deferred reply without a code': rejecting(undefined),
  'replies an error of the network': refusing('EAI_AGAIN'),
  'never answers': (ctx) => ctx.reply(),
  'restarts before its deferred reply': (ctx) => ctx.task(() => Promise.reject(errorOf('P1001'))) ?? ctx.reply(),
  'passes on the failure of an ask': nested(() => Promise.reject(errorOf('P1001'))),
  'forwards to an actor that rejects': forwarding(rejecting('P1001')),
  'forwards to an empty group': (ctx) => ctx.forward(ctx.spawn(group([], { strategy: new RoundRobin() }))),
}
for (const [way, handle] of Object.entries(FAILURES))
  test(`a balancer ejects a target that ${way}`, async (t) => {
    for (const isFar of [false, true]) t.is(await run(handle, { isFar }), 1, `far: ${isFar}`)
  })

/** Sends 20 requests a second for a minute. Each target is a function that returns the time of its next request. */
async function runTimed(targetsMs, options) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const targetOf = (tookMs) => node(actor('prices', (ctx) => ({ get: () => ctx.sleep(tookMs(ctx.random)) }), options))
  const targets = targetsMs.map((tookMs) => system.spawn(targetOf(tookMs)))
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets }))
  for (let i = 0; i < 1_200; i++) {
    front.ask('get').catch(() => {})
    await runtime.advance(50)
  }
  return (await within(runtime, front.ask('$report'))).ejections
}

test('a balancer ejects a target that answers some requests just in time, while the others are idle', async (t) => {
  const sick = (random) => 3_000 + random.below(9_000)
  t.true((await runTimed([sick, () => 5], { interleave: ['get'] })) > 0)
  t.true((await runTimed([sick, () => 5, () => 5, () => 5], { interleave: ['get'] })) > 0)
})

test('a balancer keeps targets that are all slow, or all overloaded', async (t) => {
  const uneven = (random) => 100 + random.below(400)
  t.is(await runTimed([uneven, uneven, uneven]), 0)
  const slow = (random) => 3_000 + random.below(5_000)
  t.is(await runTimed([slow, slow, slow], { interleave: ['get'] }), 0)
})

const REFUSALS = {
  'refuses with replyError': refusing('EXPIRED'),
  'passes a refusal on through a deferred reply': nested(refusing('ERR_SOLD_OUT')),
  'forwards to an actor that refuses': forwarding(refusing('ENOENT')),
}
for (const [way, handle] of Object.entries(REFUSALS))
  test(`a balancer keeps a target that ${way}`, async (t) => {
    for (const isFar of [false, true]) t.is(await run(handle, { isFar }), 0, `far: ${isFar}`)
  })

test('rejections eject a target under any strategy, but not if all targets return them, or only a hot key gets them', async (t) => {
  const reject = rejecting('SOLD_OUT')
  t.is(await run(reject, { strategy: new LeastLoaded() }), 1)
  t.is(await run(reject, { strategy: new HashBalancing() }), 1)
  t.is(await run(reject, { others: reject }), 0)
  const handle = (ctx, key) => (key === 'hot' ? reject(ctx) : 1)
  const keyOf = (i) => (i % 3 === 0 ? 'hot' : 'cold')
  const strategy = { name: 'fixed', byKey: true, pick: (targets, key) => targets[key === 'hot' ? 0 : 1] }
  t.is(await run(handle, { strategy, keyOf }), 0)
})

test('random refusals eject no target, and a far higher rate of rejections does', (t) => {
  const ejected = (ofFirst, ofOthers) => {
    const random = new SeededRandom(1)
    const outliers = new OutlierEjection({}, 0)
    outliers.members([...'abcde'])
    const ids = new Set()
    for (let nowMs = 0; nowMs < 50_000; nowMs++) {
      const id = 'abcde'[random.below(5)]
      const isRejected = random.below(100) < (id === 'a' ? ofFirst : ofOthers)
      for (const one of isRejected ? outliers.rejected(id, undefined, nowMs) : outliers.ended(id, false, nowMs))
        ids.add(one.id)
    }
    return [...ids]
  }
  for (const percent of [5, 50, 95]) t.deepEqual(ejected(percent, percent), [])
  t.deepEqual(ejected(20, 1), ['a'])
  t.deepEqual(ejected(100, 50), ['a'])
})

test('repeated ejections grow longer at one request in 10 s', async (t) => {
  const timesMs = []
  const handle = (ctx) => timesMs.push(ctx.clock.now()) && rejecting('P1001')(ctx)
  await run(handle, { requests: 170, gapMs: 10_000 })
  const longestMs = Math.max(...timesMs.slice(1).map((ms, i) => ms - timesMs[i]))
  t.true(longestMs >= 150_000, `${longestMs} ms`)
})

test('a node whose service forwards to a stopped actor is avoided, and returns when it works again', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const backend = (name) => system.spawn(actor('backend', () => ({ get: () => name })))
  const backends = [backend('broken'), backend('fine')]
  const targets = [0, 1].map((i) =>
    system.spawn(node(actor('service', (ctx) => ({ get: () => ctx.forward(backends[i]) })))),
  )
  const front = system.spawn(balancer({ strategy: new RoundRobin(), targets, slowStart: false }))
  const answers = async () => {
    const asked = []
    for (let i = 0; i < 10; i++) {
      asked.push(front.ask('get').catch((error) => error.outcome))
      await runtime.advance(1_000)
    }
    return [...new Set(await Promise.all(asked))].sort()
  }
  void system.stop(backends[0])
  t.deepEqual(await answers(), ['fine', 'unknown'])
  t.deepEqual(await answers(), ['fine'])
  backends[0] = backend('repaired')
  await runtime.advance(120_000)
  t.deepEqual(await answers(), ['fine', 'repaired'])
})
