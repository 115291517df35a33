import { actor, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../testing/within.ts'
import { balancer, HashBalancing, LeastConnections, LeastLoaded, node, RoundRobin } from '../index.ts'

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
