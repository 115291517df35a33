import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { misfitOf } from './state-shape.ts'

test('a saved state does not fit after a change of type, a new nested field or a new name', (t) => {
  t.is(misfitOf({ tags: [] }, { tags: new Set() }, []), '"tags" is an array instead of a Set')
  t.is(misfitOf({ a: { b: '1' } }, { a: { b: 0 } }, []), '"a.b" is a string instead of a number')
  t.regex(misfitOf({ user: { name: 'ada' } }, { user: { name: '', age: 0 } }, []), /^"user.age" is missing/)
  t.regex(misfitOf({ count: 3 }, { total: 0 }, []), /has "count" but not "total"/)
})

test('a saved state fits with new, optional, deleted and nullable fields, unions and dictionaries', (t) => {
  const fitting = [
    [{ a: 1 }, { a: 0, added: '' }],
    [
      { a: 1, optional: '' },
      { a: 0, added: 0 },
    ],
    [{ other: 1 }, { deleted: 0 }],
    [
      { a: 'x', b: null },
      { a: null, b: 0 },
    ],
    [{ phase: { kind: 'paid', at: 1 } }, { phase: { kind: 'open', items: [] } }],
    [{ byName: { ada: 1 } }, { byName: {} }],
    [{ instance: {} }, { instance: new URL('http://localhost') }],
  ]
  for (const [saved, initial] of fitting) t.is(misfitOf(saved, initial, ['deleted']), null, JSON.stringify(saved))
})

test('an entity warns of a saved state that does not fit, keeps it, and is silent after a migration (E8)', async (t) => {
  let declared = [{ items: 0 }]
  const cart = (ctx) => {
    const state = ctx.state(...declared)
    return { set: (items) => (state.items = items), get: () => state.items }
  }
  const cluster = await EntityCluster.start({ cart })
  await cluster.ask('ada', 'set', 2)
  declared = [{ items: [] }]
  await cluster.restart()
  t.is(await cluster.ask('ada', 'get'), 2)
  t.regex(cluster.log.pop(), /cart\/ada does not fit .* "items" is a number instead of an array; .*version: 2, migrate/)
  declared = [{ items: [] }, { version: 2, migrate: () => ({}) }]
  await cluster.restart()
  t.deepEqual(await cluster.ask('ada', 'get'), [])
  t.deepEqual(cluster.log, [])
})
