import { actor, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { threaded } from '@troupe/core/threads'
import { LeastConnections, pool, RoundRobin } from '@troupe/strategies/balancing'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { within } from '@troupe/testkit'
import test from 'ava'

const PLACES = {
  'a thread': (one) => one,
  'a pool with a shared queue': (one) => pool(one, { size: 1, strategy: new LeastConnections() }),
  'a pool without one': (one) => pool(one, { size: 1, strategy: new RoundRobin() }),
}

/** A simulated thread shares this module, so its handlers can record their messages. */
async function stage(t, place, options) {
  const runtime = manualRuntime()
  const warnings = []
  const system = await createSystem({
    name: 'a',
    runtime,
    log: (level, _path, line) => level === 'warn' && warnings.push(line),
  })
  t.teardown(() => within(runtime, system.stop()))
  const got = []
  const sink = actor('sink', (ctx) => ({ put: (n) => got.push(n), pause: () => ctx.sleep(100) }))
  const ref = system.spawn(PLACES[place](threaded(import.meta.url, sink, options)))
  await runtime.advance(10)
  ref.tell('pause')
  return { runtime, system, warnings, got, ref }
}

for (const place of Object.keys(PLACES)) {
  slowTest(`a burst of tells to ${place} arrives in order, before a later ask (law 28)`, async (t) => {
    const { runtime, warnings, got, ref } = await stage(t, place)
    const numbers = Array.from({ length: 11_000 }, (_, n) => n)
    t.true(numbers.every((n) => ref.tell('put', n)))
    t.is(await within(runtime, ref.ask('put', numbers.length)), numbers.length + 1)
    t.true(got.every((n, i) => n === i))
    t.deepEqual(warnings, [])
  })

  test(`a tell beyond maxQueued of ${place} is a logged dead letter (law 28)`, async (t) => {
    const { runtime, system, warnings, got, ref } = await stage(t, place, { maxQueued: 3 })
    const results = [1, 2, 3].map((n) => ref.tell('put', n))
    await runtime.advance(200)
    // Without a shared queue, the thread is chosen after the tell has returned.
    t.deepEqual(results, [true, true, place === 'a pool without one'])
    t.deepEqual([got, system.stats().deadLetters], [[1, 2], { 'mailbox-full': 1 }])
    t.regex(warnings.join(), /dead letter \(mailbox-full\)/)
  })
}
