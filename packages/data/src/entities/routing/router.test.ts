// Tests of a rolling update from the first release. Actors that know only its messages stand in for its nodes.
import { actor, DataCodec } from '@troupe/core'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { regionProtocol } from '../messages.ts'
import { EntityRow } from '../storage/entity-row.ts'
import { Inbox } from '../storage/inbox.ts'
import { entityTypesOf } from '../types.ts'

const list = (ctx) => {
  const state = ctx.state({ items: [] })
  return { read: () => state.items, push: (item) => state.items.push(item) }
}

test('ids and durable messages wait while their shard is on a node of the first release, and nothing overtakes an id', async (t) => {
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

test('a row keeps what was acknowledged when the first release writes it back', async (t) => {
  const types = entityTypesOf((await EntityCluster.start({ list })).system)
  const source = ['cart', 'storage', '', null, 'ada', [1, 1, 1]]
  const row = new EntityRow(null, types)
  row.declared = ['once']
  row.inbox = new Inbox()
  row.inbox.add(source)
  row.inbox.stashed.add({ name: 'push', payload: Uint8Array.of(1) })
  const codec = new DataCodec()
  const stored = codec.decode(row.takeChanges('x', types, 0)[0].value)
  // It knows seven fields, keeps records until their third field, and answers none without a fourth.
  const [version, state, records, ...rest] = stored.slice(0, 7)
  const kept = records.filter(([, , keptUntilMs, answer]) => keptUntilMs > 8e15 && answer === null)
  const back = new EntityRow({ value: codec.encode([version, state, kept, ...rest]), revision: 1 }, types)
  t.is(version, 1)
  t.true(back.inbox.has(source))
  t.deepEqual([...back.inbox.stashed], [...row.inbox.stashed])
})
