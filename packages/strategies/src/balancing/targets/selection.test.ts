import { actor, createSystem, SeededRandom } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../testing/within.ts'
import { balanced, balancer, HashBalancing, LeastConnections, LeastLoaded, node, pool, RoundRobin } from '../index.ts'

/** Four nodes that need 100 ms for a request. All but "a" have just restarted. */
async function restarted(options) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const start = (name) =>
    system.spawn(node(actor('desk', (ctx) => ({ work: () => ctx.sleep(100).then(() => name) }))), { name })
  const targets = [...'abcd'].map(start)
  const front = system.spawn(balancer({ targets, ...options }))
  await runtime.advance(3_000)
  for (const [i, name] of [...'bcd'].entries()) {
    await within(runtime, system.stop(targets[i + 1]))
    front.tell('$add', start(name))
  }
  await runtime.advance(3_000)
  return { runtime, front, oldest: targets[0] }
}

for (const [name, strategy] of Object.entries({
  LeastConnections: new LeastConnections(),
  LeastLoaded: new LeastLoaded(),
  RoundRobin: new RoundRobin(),
  HashBalancing: new HashBalancing(),
}))
  test(`slow start builds no queue at the last old node, with ${name}`, async (t) => {
    const { runtime, front } = await restarted({ strategy })
    const waits = []
    for (let i = 0; i < 100; i++) {
      const sentMs = runtime.clock.now()
      waits.push(front.ask('work', `key ${i}`).then(() => runtime.clock.now() - sentMs))
      await runtime.advance(40)
    }
    const worstMs = Math.max(...(await within(runtime, Promise.all(waits))))
    t.true(worstMs <= (name === 'HashBalancing' ? 700 : 300), `${worstMs} ms`)
  })

test('slow start builds no queue of tells', async (t) => {
  for (const strategy of [new RoundRobin(), new HashBalancing()]) {
    const { runtime, front, oldest } = await restarted({ strategy })
    for (let i = 0; i < 100; i++) {
      front.tell('work', `key ${i}`)
      await runtime.advance(40)
    }
    const sentMs = runtime.clock.now()
    const answeredMs = await within(
      runtime,
      oldest.ask('work').then(() => runtime.clock.now()),
    )
    t.true(answeredMs - sentMs <= 700, `${strategy.name}: ${answeredMs - sentMs} ms`)
  }
})

test('a key that returns early in a slow start stays when the load ends', async (t) => {
  const { runtime, front } = await restarted({ strategy: new HashBalancing(), slowStart: { windowMs: 1e9 } })
  const keys = Array.from({ length: 20 }, (_, i) => `key ${i}`)
  const inBurst = await within(runtime, Promise.all(keys.map((key) => front.ask('work', key))))
  for (const [i, key] of keys.entries()) t.is(await within(runtime, front.ask('work', key)), inBurst[i])
})

test('routing by key warns once for each message whose payload has no key', async (t) => {
  const runtime = manualRuntime()
  const lines = []
  const system = await createSystem({ name: 'a', runtime, log: (_level, _path, line) => lines.push(line) })
  const echo = actor('echo', () => ({ unhandled: () => 1 }))
  const targets = [system.spawn(echo), system.spawn(echo)]
  const strategy = new HashBalancing()
  const warningsOf = async (front) => {
    const messages = Object.entries({ number: 7, id: { id: 7 }, text: 'k', keyed: { key: 7 }, bare: undefined })
    for (const [name, payload] of [...messages, ...messages]) await within(runtime, front.ask(name, payload))
    return lines.splice(0).flatMap((line) => /"(\w+)" has no key/.exec(line)?.[1] ?? [])
  }
  for (const front of [
    system.spawn(balancer({ targets, strategy })),
    system.spawn(balancer({ targets, strategy: new RoundRobin(), affinity: {} })),
    system.spawn(pool(echo, { size: 2, strategy })),
    balanced(targets, strategy, { clock: system.clock, random: new SeededRandom(1) }),
  ])
    t.deepEqual(await warningsOf(front), ['number', 'id'])
  t.deepEqual(await warningsOf(system.spawn(balancer({ targets, strategy: new RoundRobin() }))), [])
  t.deepEqual(await warningsOf(system.spawn(balancer({ targets, strategy, key: (name) => name }))), [])
})
