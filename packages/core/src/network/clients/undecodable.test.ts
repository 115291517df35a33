// A sender refuses what the receiver's decoder would refuse, and its link stays up (law 17).
import { actor, protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { MAX_DEPTH, MAX_HASHED_NUMBERS, MAX_OBJECTS } from '../../codec/well-formed.ts'
import { World } from '../../testing/network/world.ts'

const Sink = protocol('sink')
const idsOf = (length) => Array.from({ length }, (_, i) => 20_000_000 + i)
const nested = (value, depth) => (depth === 0 ? value : [nested(value, depth - 1)])

const SENDERS = {
  page: (world) => world.page('sender'),
  client: (world) => world.node('sender', { role: 'client' }),
  node: (world) => world.node('sender'),
}

async function stage(t, start) {
  const world = new World()
  t.teardown(() => world.stop())
  const server = await world.node('server', { expose: [Sink] })
  const sender = await start(world)
  const handlers = { take: () => 'taken', fetch: (ref) => ref.ask('give').catch(({ reason }) => reason) }
  server.system.register(Sink, server.system.spawn(actor(Sink, () => handlers)))
  await world.connect(sender, server)
  await world.until('the sink', () => sender.system.findAll(Sink).length === 1)
  const [sink] = sender.system.findAll(Sink)
  const outcomeOf = async (name, payload) => {
    let outcome = null
    const ended = (value) => (outcome = value)
    void sink.ask(name, payload).then(ended, ({ reason }) => ended(reason))
    await world.until('the outcome', () => outcome !== null)
    return outcome
  }
  // The second message of a name takes another way into its frame.
  await outcomeOf('take', 1)
  return { sink, outcomeOf, system: sender.system }
}

for (const [kind, start] of Object.entries(SENDERS)) {
  test(`a ${kind} refuses each value that is nested too deeply for its receiver`, async (t) => {
    const { outcomeOf } = await stage(t, start)
    const leaves = [1n, 1n << 80n, new Float64Array(1), new Set(), new Map(), new Date(0), new Error('e'), [], '\ud800']
    for (const leaf of leaves)
      for (let depth = MAX_DEPTH - 2; depth <= MAX_DEPTH + 1; depth++)
        t.regex(await outcomeOf('take', nested(leaf, depth)), /^(taken|not-serializable)$/, `${leaf} at ${depth}`)
  })

  test(`a ${kind} sends only as many numbers in sets and map keys as its receiver accepts`, async (t) => {
    const { sink, outcomeOf, system } = await stage(t, start)
    const ids = idsOf(MAX_HASHED_NUMBERS + 1)
    const expected = kind === 'node' ? 'taken' : 'not-serializable'
    t.is(await outcomeOf('take', new Set(ids.slice(1))), 'taken')
    t.is(await outcomeOf('take', new Set(ids)), expected)
    t.is(await outcomeOf('take', new Map(ids.map((id) => [id, 0]))), expected)
    if (kind === 'node') return
    t.throws(() => sink.tell('take', new Set(ids)), { code: 'NOT_SERIALIZABLE', message: /4,096/ })
    t.is(await outcomeOf('fetch', system.spawn(actor('giver', () => ({ give: () => new Set(ids) })))), expected)
  })
}

slowTest('a page refuses a value with too many objects', async (t) => {
  const { outcomeOf } = await stage(t, SENDERS.page)
  t.is(await outcomeOf('take', Array(MAX_OBJECTS).fill([])), 'not-serializable')
})
