import test from 'ava'
import { ColumnSharding, ListSharding, RangeSharding, RendezvousSharding } from './index.ts'

test('a sharding strategy rejects arguments that are not its options, and names those', (t) => {
  t.throws(() => new RendezvousSharding(['a', 'b']), { message: /new RendezvousSharding\(\{ shards \}\)/ })
  t.throws(() => new RangeSharding([{ start: '', shard: 'a' }]), {
    message: /new RangeSharding\(\{ points, shards \}\)/,
  })
  t.throws(() => new ListSharding({ europe: ['de'] }, 'rest'), { code: 'UNKNOWN_OPTION', message: /lists/ })
  t.throws(() => new ListSharding({ lists: ['de'] }), { message: /strings by shard/ })
  t.throws(() => new ColumnSharding({ login: ['email'] }, 'rest'), { code: 'UNKNOWN_OPTION', message: /groups/ })
  t.throws(() => new ColumnSharding({ groups: ['email'] }, 'rest'), { message: /columns by group/ })
})

test('a sharding strategy names a misspelt or missing option', (t) => {
  t.throws(() => new ListSharding({ lists: { europe: ['de'] }, defaultShart: 'rest' }), {
    message: /did you mean "defaultShard"/,
  })
  t.throws(() => new RangeSharding({ points: ['m'] }), { message: /"shards" must be 2 ids/ })
})
