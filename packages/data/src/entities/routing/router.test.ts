// Tests of a rolling update from bd99a459. Actors that know only its messages stand in for its nodes.
import { actor, DataCodec } from '@troupe/core'
import test from 'ava'
import { slowTest } from '../../../../../scripts/testing/slow-suite.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { entityTypesOf } from '../api/types.ts'
import { unpackSource } from '../format/durable-message.ts'
import { regionProtocol } from '../format/region-protocol.ts'
import { EntityRow } from '../row/entity-row.ts'
import { EventLog } from '../row/event-log.ts'
import { Inbox } from '../row/inbox.ts'

const list = (ctx) => {
  const state = ctx.state({ items: [] })
  return { read: () => state.items, push: (item) => state.items.push(item) }
}

test('ids and durable messages wait while their shard is on a node of bd99a459, and nothing overtakes an id', async (t) => {
  const from = (ctx) => ({ send: (item) => ctx.tell(ctx.entity({ id: 'list' }, 'z'), 'push', item) })
  const cluster = await EntityCluster.start({ list, from })
  await cluster.ask('x', 'read')
  const seen = []
  const old = cluster.system.spawn(actor('old', () => ({ $request: (request) => seen.push(request[10]) })))
  const { router } = entityTypesOf(cluster.system).joined.get('list')
  const claim = router.claimAt('')
  router.applyClaim({ shard: claim.shard, fence: claim.fence + 0.5, region: old })

  const waiting = [cluster.send('x', 'push', 'with id', { id: 'a' }), cluster.send('x', 'push', 'behind it')]
  await cluster.ask('from/x', 'send', 'durable')
  await cluster.ask('y', 'push', 'plain')
  await cluster.world.advance(3_000)
  t.deepEqual(seen, ['plain'])

  // A higher claim ends that of this node, which then claims the shard again.
  const [region] = cluster.system.findAll(regionProtocol('list'))
  region.tell('$claimed', { shard: claim.shard, fence: claim.fence + 0.5, region: old })
  t.deepEqual(await cluster.during(Promise.all(waiting)), [1, 2])
  t.deepEqual(await cluster.ask('z', 'read'), ['durable'])
})

slowTest(
  'beside a node of bd99a459 the inbox has a row of its own, until 15 minutes after that node has gone',
  async (t) => {
    const setUp = (ctx) => {
      const { read, push } = list(ctx)
      const state = ctx.state({ isOpen: false })
      const open = () => {
        state.isOpen = true
        ctx.unstash()
      }
      return { read, open, push: (item) => (state.isOpen ? push(item) : ctx.stash()) }
    }
    const from = (ctx) => ({ send: (item) => ctx.tell(ctx.entity({ id: 'list' }, 'z'), 'push', item) })
    const cluster = await EntityCluster.start({ list: setUp, from })
    const old = actor(regionProtocol('list'), (ctx) => {
      ctx.register(regionProtocol('list'))
      return { unhandled: () => {} }
    })
    cluster.system.spawn(old)
    await cluster.ask('from/x', 'send', 'stashed')
    await cluster.world.advance(1_000)
    t.is(await cluster.rows(), 3, 'the state, the index that wakes a stash, and the side row')
    await cluster.restart()
    await cluster.ask('z', 'open')
    t.deepEqual(await cluster.ask('z', 'read'), ['stashed'])
    await cluster.world.advance(14 * 60_000)
    t.is(await cluster.rows(), 2)
    await cluster.world.advance(2 * 60_000)
    t.is(await cluster.rows(), 1)
  },
)

test('the inbox and the garbage of events survive when bd99a459 drops all that it does not know', async (t) => {
  const { type } = (await EntityCluster.start({ list })).regionOf()
  const source = unpackSource(['cart', 'storage', '', null, 'ada', [1, 1, 1]])
  const row = new EntityRow(type, 'x', null)
  row.log = new EventLog(0, 1, [{ first: 1, last: 9 }])
  row.inbox = new Inbox()
  row.inbox.add(source)
  row.inbox.stashed.add({ name: 'push', payload: Uint8Array.of(1) })
  const codec = new DataCodec()
  const [version, state, , ...rest] = codec.decode(row.takeChanges([], 0, 0, true).value).slice(0, 7)
  t.is(version, 1)
  // It has saved the row without the records, or has deleted it.
  for (const stored of [{ value: codec.encode([version, state, [], ...rest]), revision: 1 }, null]) {
    const back = new EntityRow(type, 'x', stored, row.side)
    t.true(back.inbox.has(source))
    t.deepEqual([[...back.inbox.stashed], back.log.garbage], [[...row.inbox.stashed], [{ first: 1, last: 9 }]])
  }
})
