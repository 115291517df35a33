// [slow]
import { AskError, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { PrimaryBackup } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import test from 'ava'
import { ByColumn, ColumnGroups, entities, entity, keyspace, memoryEngine, store } from '../index.ts'
import { localData } from '../local/local-data.ts'
import { MemoryBucket } from '../testing/memory-bucket.ts'
import { droppedTypesOf } from './node.ts'
import { partitionNamed } from './strategies.ts'

const PATIENT = { timeoutMs: 30_000 }
const counter = entity(protocol('old'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: (n) => (state.n += n) }
})
const openCounters = (system) => entities(system, counter, { shards: 1 })

/** Each node opens `rows`, and also `old` while `site.open` is set. */
async function start(names, { open = openCounters, hasEngine = false, bucket = null, seed = 1, atMs = 0 } = {}) {
  const world = new World({ seed })
  const on = {}
  const site = {
    ...{ world, on, open, log: [] },
    done: (work) => world.during(work, 120_000),
    status: (name) => site.done(on[name].data.status()),
    add: (name, n) => site.done(on[name].old.get('x').ask('add', n, PATIENT)),
    backups: () => [...on.a.system.extension(statusParts)].find(({ kind }) => kind === 'backups').read(),
    async restart(some, { wipes = false } = {}) {
      await site.done(Promise.all([...some].map((name) => world.stop(name))))
      if (wipes) for (const name of some) world.wipe(name)
      await site.done(Promise.all([...some].map((name) => world.boot(name))))
      await world.advance(wipes ? 25_000 : 8_000)
    },
  }
  for (const name of names)
    world.add(name, async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      const membership = engine?.membership ?? { minMembers: Math.min(2, names.length) }
      const log = (level, _, line) => void (/warn|error/.test(level) && site.log.push(line))
      const system = await node.createSystem({ ...(!engine && { seeds: node.others }), membership, log })
      const data = store(system, engine ? { engine } : { disk: node.disk })
      if (bucket !== null) void data.scheduleBackups({ to: bucket, cron: '* * * * *', keep: 1, restore: true })
      on[name] = {
        system,
        data,
        disk: node.disk,
        rows: keyspace(system, 'rows', { shards: 1 }),
        old: site.open?.(system),
      }
    })
  await world.advance(atMs)
  await world.start()
  await site.done(on.a.rows.put('k', 1))
  return site
}

test('a dropped type serves the old nodes during the update, outlasts all disks, and returns with its data', async (t) => {
  const site = await start('abc')
  await site.add('a', 1)
  site.open = null
  for (const name of 'ab') {
    await site.restart(name)
    t.like(await site.status('c'), { isReady: true, missing: 0 })
    await site.add('c', 1)
  }
  await t.throwsAsync(site.done(site.on.a.data.deleteType('old')), { message: /is open on c/ })
  await site.restart('c')
  for (const name of 'abc') {
    await site.restart(name, { wipes: true })
    t.like(await site.status(name), { missing: 0, dropped: [{ name: 'old', risk: null }] })
  }
  site.open = openCounters
  await site.restart('b')
  t.is(await site.add('b', 1), 4)
})

test('a program that opens a type late takes it over from the store', async (t) => {
  for (const names of ['a', 'abc']) {
    const site = await start(names)
    await site.add('a', 1)
    site.open = null
    await site.restart(names)
    site.log.length = 0
    for (const node of Object.values(site.on)) node.old = openCounters(node.system)
    t.is(await site.add('a', 1), 2)
    await site.world.advance(5_000)
    t.like(await site.status('a'), { isReady: true, missing: 0, dropped: undefined })
    t.deepEqual(site.log, [])
  }
})

for (const hasEngine of [false, true]) {
  const where = hasEngine ? 'on an engine' : 'on disks'

  test(`a dropped type ${where} is backed up, and restored without its program`, async (t) => {
    const bucket = new MemoryBucket()
    const lost = await start('a', { hasEngine, bucket })
    await lost.add('a', 7)
    lost.open = null
    await lost.restart('a')
    await lost.world.run(65_000)
    const site = await start('abc', { hasEngine, bucket, open: null, seed: 2, atMs: 70_000 })
    await site.restart('c')
    t.deepEqual((await site.status('c')).dropped, [{ name: 'old', risk: null }])
    site.open = openCounters
    await site.restart('abc')
    t.is(await site.add('a', 1), 8)
  })

  test(`deleteType deletes a dropped type ${where} from all nodes, and lets its backups expire`, async (t) => {
    const bucket = new MemoryBucket()
    const site = await start('abc', { hasEngine, bucket })
    await site.add('a', 7)
    site.open = null
    await site.restart('abc')
    await site.world.run(65_000)
    await t.throwsAsync(site.done(site.on.b.data.deleteType('rows')), { message: /is open on/ })
    await t.throwsAsync(site.done(site.on.b.data.deleteType('olt')), { message: /must be a stored type/ })
    t.deepEqual(await site.done(site.on.b.data.deleteType('old')), { missed: [] })
    await site.world.run(125_000)
    for (const name of 'abc') {
      t.is((await site.status(name)).dropped, undefined)
      t.notRegex((await site.done(site.on[name].disk.list())).join(), /old/)
    }
    t.regex([...bucket.objects.keys()].join(), /^[^,]+T00-02-[^,]+$/)
    site.open = openCounters
    await site.restart('abc')
    t.is(await site.add('a', 1), 1)
  })
}

test('deleteType names an offline node, which erases its files when it returns', async (t) => {
  const site = await start('abc')
  await site.add('a', 7)
  site.open = null
  await site.restart('abc')
  await site.done(site.world.stop('c'))
  await site.world.advance(3_000)
  t.deepEqual(await site.done(site.on.a.data.deleteType('old')), { missed: ['c'] })
  await site.done(site.world.boot('c'))
  await site.world.advance(15_000)
  t.notRegex((await site.done(site.on.c.disk.list())).join(), /old/)
  t.deepEqual(await site.done(site.on.a.data.deleteType('old')), { missed: [] })
  await site.world.advance(5_000)
  for (const name of 'abc') t.is((await site.status(name)).dropped, undefined)
})

test('a dropped type that the store cannot run is at risk, stops no backup or restore, and keeps its last backup', async (t) => {
  const bucket = new MemoryBucket()
  const open = (system) => keyspace(system, 'old', { shards: 1, replicate: new PrimaryBackup() })
  const site = await start('a', { bucket, open })
  await site.world.run(65_000)
  const early = Object.assign(new MemoryBucket(), { objects: new Map(bucket.objects) })
  const [last] = bucket.objects.keys()
  site.open = null
  await site.restart('a')
  await site.world.run(185_000)
  t.regex((await site.status('a')).dropped[0].risk, /only its program/)
  t.regex([...bucket.objects.keys()].join(), /^[^,]+T00-01-[^,]+,[^,]+T00-03-[^,]+$/)
  t.deepEqual(site.backups().lastCopies, [{ type: 'old', backup: last }])
  t.regex(site.backups().problem, /^lack "old"/)

  await site.done(site.on.a.data.deleteType('old'))
  await site.world.run(245_000)
  t.is(site.backups().problem, null)
  t.is(bucket.objects.size, 1)

  const restored = await start('a', { bucket: early, open: null, seed: 2, atMs: 70_000 })
  t.regex(restored.log.join(), /"old" is not restored/)
  await restored.world.run(125_000)
  t.deepEqual(restored.backups().lastCopies, [{ type: 'old', backup: last }])
})

test('the name of a partition by columns is enough to rebuild it', (t) => {
  for (const partition of [
    new ByColumn({ column: 'home town' }),
    new ColumnGroups({ groups: { b: ['x'], a: ['y', 'z'] } }),
  ]) {
    const rebuilt = partitionNamed(partition.name)
    t.deepEqual([rebuilt.name, rebuilt.starts(6)], [partition.name, partition.starts(6)])
  }
})

test('a search for dropped types that keeps timing out is a warning', async (t) => {
  const site = await start('a')
  const { system } = site.on.a
  const timeout = new AskError('catalog', 'list', 'unknown', 'timeout', 'no answer')
  const types = droppedTypesOf(system)
  types.search = () => new Promise((_, reject) => system.after(40_000, () => reject(timeout)))
  types.programChanged()
  await site.world.advance(200_000)

  t.regex(site.log.join('\n'), /cannot list the stored types; still retrying after 140 s/)
})

test('a failed query for the dropped types of an engine is a warning, and is repeated', async (t) => {
  const site = await start('a', { hasEngine: true })
  site.open = null
  await site.restart('a')
  const { system } = site.on.a
  const database = system.extension(localData).engine.lease.breakers.unguarded
  const { spaces } = database
  database.spaces = () => Promise.reject(new Error('permission denied'))
  await site.world.advance(40_000)
  t.regex(site.log.join('\n'), /cannot list the stored types; retrying/)

  database.spaces = spaces
  await site.world.advance(40_000)
  t.deepEqual((await site.status('a')).dropped, [{ name: 'old', risk: null }])
})
