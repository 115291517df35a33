import { DataCodec } from '@troupe/core/internal/network'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { unpackSource } from '../format/durable-message.ts'
import { sideRow } from '../format/row-keys.ts'
import { EntityRow } from './entity-row.ts'

test('the inbox and the garbage in a side row of an earlier version move into the row of their entity', async (t) => {
  const { type } = (await EntityCluster.start({ list: () => ({}) })).regionOf()
  const [never, stamp, payload] = [Number.MAX_SAFE_INTEGER, [1, 1, 1], Uint8Array.of(1)]
  const inbox = [
    ['@', 0, never, null, ['mark', 'cart', 'storage', '', null, stamp]],
    ['@', 0, never, null, ['stashed', 'push', payload]],
  ]
  const side = new DataCodec().encode([1, inbox, [[1, 9]]]).slice()
  const changes = []

  const { value } = new EntityRow(type, 'x', null, side).takeChanges(changes, 0, 0)

  const row = new EntityRow(type, 'x', { value, revision: 1 })
  t.true(row.inbox.has(unpackSource(['cart', 'storage', '', null, 'ada', stamp])))
  t.deepEqual([[...row.inbox.stashed], row.log.garbage], [[{ name: 'push', payload }], [{ first: 1, last: 9 }]])
  t.is(changes.find(({ key }) => key === sideRow('x')).value, null)
})
