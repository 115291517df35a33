// [slow]
import { DataCodec } from '@troupe/core/internal/network'
import { drill } from '@troupe/testkit'
import test from 'ava'
import { Asynchronous, replicaGroup } from '../../replication/index.ts'
import { GroupSite } from '../../testing/group-site.ts'
import { ValueHash } from './value-hash.ts'

/** The operations `order` and `note` depend on their node, as they would with a random id. */
const shopOn =
  ({ name }) =>
  () => {
    const state = { count: 0, notes: [], text: '' }
    const operations = {
      count: () => ({ count: ++state.count, at: new Date(state.count) }),
      fill: (length) => Object.assign(state, { text: 'x'.repeat(length) }).text.length,
      order: () => `id-${name}`,
      note: () => void state.notes.push(name),
      check: (nodes) => nodes.includes(name) && JSON.parse('{'),
    }
    return {
      apply: ([operation, payload]) => operations[operation](payload),
      snapshot: () => state,
      restore: (saved) => Object.assign(state, saved),
    }
  }

const shopSite = (options) =>
  new GroupSite('abc', (node) => replicaGroup(node.system, 'shop', shopOn(node), options)).start()
const differences = ({ logs }) => logs.filter((line) => /has (a )?different/.test(line))

async function burst(site, count, middle = () => {}) {
  for (let i = 0; i < count; i++) {
    site.refs.a.tell('write', ['count'])
    if (i === count >> 1) middle()
    if (i % 100 === 0) await site.world.advance(5)
  }
}

for (const [message, line] of [
  ['order', /different results for the operation \["order"/],
  ['note', /a different snapshot after the operation \["note"/],
])
  test(`the primary names each differing backup once, and the operation "${message}" (R11)`, async (t) => {
    const site = await shopSite()
    for (const sent of ['count', message, 'count', message]) {
      await site.ask('a', 'write', [sent])
      await site.world.advance(300)
    }

    t.is(differences(site).length, 2)
    for (const text of differences(site)) t.regex(text, line)
  })

test('a snapshot that cannot be read does not stop the group (R11)', async (t) => {
  const machine = () => {
    const items = []
    const snapshot = () => ({
      get last() {
        return items.at(-1)?.toFixed()
      },
    })
    return { apply: (item) => items.push(item), snapshot, restore() {} }
  }
  const site = await new GroupSite('abc', (node) => replicaGroup(node.system, 'list', machine)).start()

  t.is(await site.ask('a', 'write', 'no number'), 1)
})

test('one differing result among thousands is reported, also with a large state (R11)', async (t) => {
  const site = await shopSite()
  await site.ask('a', 'write', ['fill', 2_000_000])
  await burst(site, 4_000, () => site.refs.a.tell('write', ['order']))
  await site.world.advance(1_000)

  t.regex(differences(site).join(), /different results for the operation \["order"/)
})

test('a state that begins to differ under load is reported (R11)', async (t) => {
  const site = await shopSite()
  await site.ask('a', 'write', ['fill', 100_000])
  await burst(site, 3_000, () => site.refs.a.tell('write', ['note']))
  await site.world.advance(3_000)

  t.regex(differences(site).join(), /a different snapshot/)
})

test('a primary on which apply alone throws is named with that operation, although it is stopped (R11)', async (t) => {
  const site = await shopSite()
  const [primary] = await site.roles()
  await t.throwsAsync(site.ask('a', 'write', ['check', [primary]]))
  await site.world.advance(5_000)

  t.regex(differences(site).join(), /different results for the operation \["check"/)
})

test('equal replicas are not reported, even if an asynchronous primary loses writes', async (t) => {
  const site = await shopSite({ strategy: new Asynchronous() })
  const [primary, backup] = await site.roles()
  await burst(site, 500)
  await site.ask(primary, 'write', ['count'])
  site.isolate(primary)
  await site.ask(primary, 'write', ['count'])
  for (let i = 0; i < 5; i++) await site.ask(backup, 'write', ['fill', i])
  site.world.network.heal()
  await site.world.advance(8_000)
  await burst(site, 500)
  await site.world.advance(2_000)

  t.deepEqual(differences(site), [])
})

// Drills

const drillOf = (event, join, message) =>
  drill(event, {
    start: async (node) => join(await node.createSystem({ seeds: node.others, stopOnSignals: true, log: false }), node),
    request: (ref, index) => ref.ask('write', message === undefined ? index : [message]),
    perSecond: 2,
    stableMs: 2_000,
  })

test('a drill fails for a state machine whose replicas differ, and passes for one whose replicas agree', async (t) => {
  const join = (system, node) => replicaGroup(system, 'shop', shopOn(node), { disk: node.disk })

  t.regex((await drillOf('rolling-restart', join, 'note')).overBudget.operator, /different snapshot/)
  // This package cannot import the console, so the drill reads no status.
  t.deepEqual(Object.keys((await drillOf('rolling-restart', join, 'count')).overBudget), ['unreadable'])
})

test('a snapshot that omits the state fails a drill without countLost', async (t) => {
  const forgetful = (count = 0) => ({ apply: () => ++count, snapshot: () => null, restore() {} })
  const join = (system, { disk }) => replicaGroup(system, 'counter', forgetful, { disk })
  for (const event of ['rolling-restart', 'replace-machines'])
    t.regex((await drillOf(event, join)).overBudget.operator, /different results for the operation \d+/)
})

// Hashes

const hashOf = (value) => new ValueHash(Infinity).of(value)

test('a value has the hash of its decoded copy, and different values have different hashes', (t) => {
  const instance = Object.assign(new (class Seat {})(), { row: 1 })
  const values = [
    ...[-0, 1, 1.5, 2 ** 40, '1', 'null', null, undefined, true, false, 2n ** 70n, new Date(1), new Error('x')],
    ...[[1, 2], [2, 1], [[1], 2], [], {}, { a: 1, b: 2 }, { a: 2, b: 1 }, instance, new Uint8Array([1])],
    ...[new Map([[1, 2]]), new Map([[2, 1]]), new Set([3, 4])],
  ]
  const codec = new DataCodec()

  t.deepEqual(
    values.map((value) => hashOf(codec.decode(codec.encode(value).slice()))),
    values.map(hashOf),
  )
  t.is(new Set(values.map(hashOf)).size, values.length)
  t.is(hashOf({ a: new Set([1, 2]), b: 1 }), hashOf({ b: 1, a: new Set([2, 1]) }))
})

test('the hash of a cyclic value ends, and is incomplete', (t) => {
  const cyclic = {}
  Object.assign(cyclic, { left: cyclic, right: cyclic })
  const hash = new ValueHash(1_000_000)
  hash.of(cyclic)

  t.false(hash.isComplete)
})
