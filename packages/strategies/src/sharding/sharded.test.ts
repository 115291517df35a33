import { actor, createSystem, InvalidOptionError, protocol } from '@troupe/core'
import { onlyReads } from '@troupe/core/internal/kernel'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { query, replicaGroup, replicated } from '../replication/index.ts'
import { GroupSite } from '../testing/group-site.ts'
import { ListSharding, RangeSharding, RendezvousSharding, sharded } from './index.ts'

const Diary = protocol('diary')
const NAMES = ['low', 'high']
const OWNERS = [...'abcdwxyz']
const keys = { note: ({ owner }) => owner, notesOf: (owner) => owner }
const byRange = new RangeSharding({ points: ['m'], shards: NAMES })

function diaryOn(notes) {
  return {
    note: ({ owner, n }) => void notes.set(owner, [...(notes.get(owner) ?? []), n]),
    notesOf: query((owner) => notes.get(owner) ?? []),
    owners: query(() => [...notes.keys()]),
  }
}

const shardsBy = (make) => Object.fromEntries(NAMES.map((name) => [name, make(name)]))
const upTo = (count) => Array.from({ length: count }, (_, n) => n)

async function start(t, strategy) {
  const warnings = []
  const log = (level, _path, line) => level === 'warn' && warnings.push(line)
  const system = await createSystem({ name: 'a', log })
  t.teardown(() => system.stop())
  const shards = shardsBy(() => system.spawn(actor(Diary, () => diaryOn(new Map()))))
  return { system, shards, warnings, diary: system.spawn(sharded(Diary, { strategy, shards, keys })) }
}

for (const strategy of [
  new RendezvousSharding({ shards: NAMES }),
  byRange,
  new ListSharding({ lists: { low: ['a', 'z'] }, defaultShard: 'high' }),
]) {
  test(`sharded sends the messages of a key to its shard in their order, by ${strategy.name}`, async (t) => {
    const { diary, shards } = await start(t, strategy)
    for (const n of upTo(20)) for (const owner of OWNERS) diary.tell('note', { owner, n })

    for (const owner of OWNERS) t.deepEqual(await diary.ask('notesOf', owner), upTo(20))
    for (const name of NAMES) {
      const owned = OWNERS.filter((owner) => strategy.owner(owner) === name)
      t.not(owned.length, 0)
      t.deepEqual(await shards[name].ask('owners'), owned)
    }
  })
}

test('sharded fails the keys of a stopped shard as not sent, and gives them to no other shard', async (t) => {
  const { system, diary, shards } = await start(t, byRange)
  await system.stop(shards.low)

  t.like(await t.throwsAsync(diary.ask('note', { owner: 'a', n: 1 })), { outcome: 'not-sent', reason: 'stopped' })
  await diary.ask('note', { owner: 'z', n: 1 })
  t.deepEqual(await shards.high.ask('owners'), ['z'])
})

test('sharded rejects a message without a key or a shard, logs it for a tell, and continues', async (t) => {
  const { diary, warnings } = await start(t, new ListSharding({ lists: { low: ['a'], high: ['z'] } }))

  await t.throwsAsync(diary.ask('owners'), { message: /listed in `keys`.*owners/ })
  await t.throwsAsync(diary.ask('note', { n: 1 }), { message: /key of note.*a string.*undefined/ })
  await t.throwsAsync(diary.ask('notesOf', 7), { message: /String\(id\)/ })
  await t.throwsAsync(diary.ask('notesOf', 'constructor'), { message: /default shard.*constructor/ })
  await t.throwsAsync(diary.ask('note', null), { message: /owner/ })
  diary.tell('note', { owner: 'm', n: 1 })
  t.deepEqual(await diary.ask('notesOf', 'a'), [])
  t.regex(warnings.join(), /rejected "note", which was sent with tell/)
})

test('sharded and ListSharding reject invalid options', async (t) => {
  const { shards } = await start(t, byRange)
  const withOptions = (options) => () => sharded(Diary, { strategy: byRange, shards, keys, ...options })

  for (const [call, message] of [
    [() => sharded('diary', { strategy: byRange, shards, keys }), /protocol/],
    [() => sharded(Diary), /strategy/],
    [withOptions({ strategy: RangeSharding }), /a sharding strategy/],
    [withOptions({ shards: { low: shards.low } }), /"high" is missing/],
    [withOptions({ shards: { ...shards, middle: shards.low } }), /"middle" is unknown/],
    [withOptions({ shards: { ...shards, low: actor(Diary, () => ({})) } }), /a ref for each shard/],
    [withOptions({ keys: (payload) => payload.owner }), /a function for each message/],
    [withOptions({ keys: { note: 'owner' } }), /a function for each message/],
    [() => new ListSharding({ lists: { low: ['a'], high: ['a'] } }), /"a" is also in "low"/],
    [() => new ListSharding({ lists: { low: 'a' } }), /strings by shard/],
    [() => new ListSharding({ lists: { low: [1] } }), /strings by shard/],
    [() => new ListSharding({ lists: [['a']] }), /strings by shard/],
    [() => new ListSharding({ lists: {} }), /strings by shard/],
    [() => new ListSharding({ lists: { low: ['a'] }, defaultShard: { default: 'low' } }), /the name of a shard/],
  ])
    t.throws(call, { instanceOf: InvalidOptionError, message })
})

slowTest('sharded keeps the order of each key over replica groups, through the crash of a primary', async (t) => {
  const definition = replicated(Diary, (ctx) => diaryOn(ctx.state({ notes: new Map() }).notes))
  const groups = {}
  const site = await new GroupSite('abc', ({ name, system, disk }) => {
    groups[name] = shardsBy((shard) => replicaGroup(system, shard, definition, { disk }))
    return system.spawn(sharded(Diary, { strategy: byRange, shards: groups[name], keys }))
  }).start()
  const { primary } = await site.world.during(groups.a.low.ask('$status'))
  const sender = primary === 'a' ? 'b' : 'a'

  for (const n of upTo(20)) {
    if (n === 10) site.world.crash(primary)
    for (const owner of OWNERS) site.refs[sender].tell('note', { owner, n })
    await site.world.advance(1)
  }

  for (const owner of OWNERS) t.deepEqual(await site.ask(sender, 'notesOf', owner), upTo(20))
  t.deepEqual(await site.world.during(groups[sender].low.ask('owners')), [...'abcd'])
  t.true(onlyReads(site.refs[sender], 'notesOf'))
  t.false(onlyReads(site.refs[sender], 'note'))
})
