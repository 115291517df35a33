import test from 'ava'
import { ColumnSharding, ListSharding, RangeSharding, RendezvousSharding } from './index.ts'

const KEYS = ['a', 'de', 'm', 'us', 'z']

test('a sharding strategy places keys by its options as by its earlier arguments', (t) => {
  const shards = ['low', 'high']
  const ranges = [
    { start: '', shard: 'low' },
    { start: 'm', shard: 'high' },
  ]
  // The names of options are valid names of shards.
  const lists = { lists: ['de'], groups: ['us'] }
  for (const [made, earlier] of [
    [new RendezvousSharding({ shards }), new RendezvousSharding(shards)],
    [new RangeSharding({ points: ['m'], shards }), new RangeSharding(ranges)],
    [new ListSharding({ lists, defaultShard: 'rest' }), new ListSharding(lists, 'rest')],
  ])
    for (const key of KEYS) t.is(made.owner(key), earlier.owner(key))
  t.deepEqual(
    new ColumnSharding({ groups: lists, defaultGroup: 'rest' }).project(KEYS),
    new ColumnSharding(lists, 'rest').project(KEYS),
  )
})

test('a sharding strategy names a misspelt or missing option', (t) => {
  t.throws(() => new ListSharding({ lists: { europe: ['de'] }, defaultShart: 'rest' }), {
    message: /did you mean "defaultShard"/,
  })
  t.throws(() => new RangeSharding({ points: ['m'] }), { message: /"shards" must be 2 ids/ })
})
