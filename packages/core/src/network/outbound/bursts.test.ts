// [slow]
import { actor, bounded, protocol, SeededRandom } from '@troupe/core'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { simulatedNetwork } from '@troupe/transport-memory/simulated'
import test from 'ava'
import { eventsOf, MIB, World } from '../../testing/network/world.ts'
import { DIALECT, Feature } from '../wire/dialect.ts'

const Desk = protocol('desk')
const WAYS = ['node to node', 'page to node', 'node to page']
const COUNT = times(7_000, 100_000)
const range = (length) => Array.from({ length }, (_, n) => n)

/** A sender and a receiver. `sink` starts an actor of the receiver, and returns the sender's ref. */
async function connected(t, way, { dialect = DIALECT, bytesPerSecond } = {}) {
  const model = { minLatencyMs: 1, meanLatencyMs: 1, capacityBytes: MIB / 4, bytesPerSecond }
  const network = bytesPerSecond && simulatedNetwork({ random: new SeededRandom(1), model })
  const world = new World(1, network && { transport: (address) => network.transport(address.at(-1)) })
  t.teardown(() => world.stop())
  const warnings = []
  const log = (level, _path, line) => void (level === 'warn' && warnings.push(line))
  const a = await world.node('a', { expose: [Desk], log }, dialect)
  const b = await (way.includes('page') ? world.page('b', { log }) : world.node('b', { log }))
  let held = null
  const set = (refs) => {
    held = refs
  }
  a.system.register(Desk, a.system.spawn(actor(Desk, () => ({ get: () => held, set }))))
  await world.connect(b, a)
  const desk = await world.during(b.system.find(Desk))
  const [from, to] = way === 'node to page' ? [a, b] : [b, a]
  const sinks = async (count, { pauseMs = 0, mailbox } = {}) => {
    const got = []
    const definition = actor('sink', (ctx) => ({
      put: ({ n }) => got.push(n),
      pause: () => ctx.sleep(pauseMs),
    }))
    const locals = range(count).map(() => to.system.spawn(definition, mailbox && { mailbox }))
    held = locals
    const refs = await world.during(to === a ? desk.ask('get') : desk.ask('set', locals).then(() => held))
    if (pauseMs > 0) for (const local of locals) local.tell('pause')
    await world.time.advance(0)
    return { got, refs, ref: refs[0] }
  }
  return { world, from, to, warnings, sinks }
}

/** @returns the number of tells that have returned true */
function burst(ref, count, bytes = undefined) {
  return range(count).filter((n) => ref.tell('put', { n, bytes })).length
}

const isInOrder = (numbers) => numbers.every((n, i) => n === i)

for (const way of WAYS) {
  test(`${way}: a burst of tells to a slow actor arrives in order, before a later ask (law 28)`, async (t) => {
    const { world, warnings, sinks } = await connected(t, way)
    const { ref, got } = await sinks(1, { pauseMs: 100 })
    t.is(burst(ref, COUNT), COUNT)
    t.is(await world.during(ref.ask('put', { n: COUNT })), COUNT + 1)
    t.true(isInOrder(got))
    t.deepEqual(warnings, [])
  })

  test(`${way}: each ask of a burst gets its reply (law 28)`, async (t) => {
    const { world, sinks } = await connected(t, way)
    const { ref } = await sinks(1)
    const replies = await world.during(Promise.all(range(COUNT).map((n) => ref.ask('put', { n }))))
    t.true(replies.every((reply, n) => reply === n + 1))
  })

  test(`${way}: a graceful stop hands a burst to an actor that is busy for longer (law 28)`, async (t) => {
    const { world, from, sinks } = await connected(t, way)
    const { ref, got } = await sinks(1, { pauseMs: 8_000 })
    t.is(burst(ref, COUNT), COUNT)
    await world.during(from.system.stop(), 1_000)
    await world.time.advance(8_000)
    t.is(got.length, COUNT)
    t.true(isInOrder(got))
  })

  slowTest(`${way}: a graceful stop waits for a slow link (law 28)`, async (t) => {
    const { world, from, sinks } = await connected(t, way, { bytesPerSecond: 4 * MIB })
    const { ref, got } = await sinks(1)
    t.is(burst(ref, 50, new Uint8Array(200_000)), 50)
    await world.during(from.system.stop())
    t.deepEqual(got, range(50))
  })

  slowTest(`${way}: a tell beyond the budget returns false, and is a logged dead letter (law 28)`, async (t) => {
    const { world, from, warnings, sinks } = await connected(t, way)
    const { ref } = await sinks(1, { pauseMs: 1_000 })
    // A page knows of a backlog only after the turn.
    const fitting = Math.floor(({ 'node to node': 224, 'node to page': 84, 'page to node': 96 }[way] * MIB) / 1_000_220)
    t.is(burst(ref, fitting + 20, new Uint8Array(1_000_000)), fitting)
    t.is(eventsOf(from, 'dead-letter').length, 20)
    t.is(warnings.filter((line) => line.includes('outbound-full')).length, 5)
    world.kill(from)
  })

  test(`${way}: a tell that a remote mailbox rejects is logged there (law 28)`, async (t) => {
    const { world, to, warnings, sinks } = await connected(t, way)
    const { ref } = await sinks(1, { pauseMs: 100, mailbox: bounded({ capacity: 2 }) })
    burst(ref, 3)
    await world.time.advance(10)
    t.is(eventsOf(to, 'dead-letter').length, 1)
    t.regex(warnings.join(), /"put" to .* is a dead letter \(mailbox-full\)/)
  })
}

test('a stop logs the messages that a peer of an earlier release has not taken in time (law 28)', async (t) => {
  const dialect = { ...DIALECT, features: DIALECT.features & ~Feature.finishing }
  const { world, from, warnings, sinks } = await connected(t, 'node to node', { dialect })
  const { ref, got } = await sinks(1, { pauseMs: 8_000 })
  burst(ref, 5_000)
  await world.during(from.system.stop())
  await world.time.advance(8_000)
  t.deepEqual([got.length, eventsOf(from, 'dead-letter').length], [4_096, 904])
  t.regex(warnings.join(), /dead letter \(node-down\)/)
})

test('a stop sends the tells to a node whose first link is not open yet (law 28)', async (t) => {
  const { world, from, sinks } = await connected(t, 'node to node')
  const { ref, got } = await sinks(1)
  const third = await world.node('c')
  await world.connect(third, from)
  let stopped = null
  const visitor = actor('visitor', () => ({
    visit(sink) {
      burst(sink, 100)
      stopped = third.system.stop()
    },
  }))
  ;(await world.lend(third.system.spawn(visitor), third, from)).tell('visit', ref)
  await world.until('stop', () => stopped !== null)
  await world.during(stopped)
  t.deepEqual(got, range(100))
})

test('asks behind a standing queue of asks fail immediately, and those to other actors do not (law 20)', async (t) => {
  const { world, sinks } = await connected(t, 'node to node')
  const [slow, quick] = [await sinks(1, { pauseMs: 100 }), await sinks(1)]
  const first = Promise.all(range(7_000).map((n) => slow.ref.ask('put', { n })))
  await world.time.advance(1)
  const error = await t.throwsAsync(world.during(slow.ref.ask('put', { n: 0 }), 0))
  t.like(error, { outcome: 'not-sent', reason: 'outbound-full' })
  t.is(await world.during(quick.ref.ask('put', { n: 0 })), 1)
  t.is((await world.during(first)).length, 7_000)
})

slowTest('a burst on a slow link hardly delays the messages to other actors (law 19)', async (t) => {
  const { world, sinks } = await connected(t, 'node to node', { bytesPerSecond: 4 * MIB })
  const { refs } = await sinks(2)
  burst(refs[0], 2_000, new Uint8Array(10_000))
  await t.notThrowsAsync(world.during(refs[1].ask('put', { n: 0 }), 500))
})

slowTest('a burst to more actors than a peer keeps windows for arrives whole (law 28) [release]', async (t) => {
  const { world, sinks } = await connected(t, 'node to node')
  const { refs, got } = await sinks(70_000)
  for (const [n, ref] of refs.entries()) ref.tell('put', { n })
  await world.until('all of them', () => got.length === refs.length)
  t.is(new Set(got).size, refs.length)
})

for (const way of WAYS)
  test(`${way}: a tell to a peer that has stopped returns false, and is logged unless that was a page (law 28)`, async (t) => {
    const { world, to, warnings, sinks } = await connected(t, way)
    const { ref } = await sinks(1)
    await world.during(to.system.stop())
    await world.time.advance(1_000)
    warnings.length = 0
    t.false(ref.tell('put', { n: 0 }))
    t.is(/"put" .* dead letter \(node-down\)/.test(warnings.join()), way !== 'node to page')
  })

test('a tell to an actor that the stop of its node has ended is logged there (law 28)', async (t) => {
  const { world, to, warnings, sinks } = await connected(t, 'node to node')
  const { ref } = await sinks(1)
  to.system.onStop('actors-stopped', 'late tell', async () => {
    ref.tell('put', { n: 0 })
    await new Promise((resolve) => world.time.scheduler.after(100, resolve))
  })
  await world.during(to.system.stop())
  t.regex(warnings.join(), /"put" .* dead letter \(stale-ref\)/)
})
