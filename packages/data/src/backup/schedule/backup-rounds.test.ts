// [slow]
import { statusParts } from '@troupe/core/internal/operations'
import { World } from '@troupe/testkit'
import test from 'ava'
import { keyspace, store } from '../../index.ts'
import { MemoryBucket } from '../../testing/memory-bucket.ts'
import { newestFirst } from './order.ts'

const MINUTE = 60_000
const DAY = 24 * 60 * MINUTE
const denied = () => Promise.reject(Object.assign(new Error('Access Denied'), { status: 403 }))

async function start(names, options) {
  const [world, bucket, on] = [new World({ seed: 1 }), new MemoryBucket(), {}]
  for (const name of names)
    world.add(name, async (node) => {
      const membership = { minMembers: Math.min(2, names.length) }
      const system = await node.createSystem({ seeds: node.others, membership, log: false })
      const data = store(system, { disk: node.disk })
      void data.scheduleBackups({ to: bucket, cron: '* * * * *', keep: 2, restore: true, ...options })
      const { read } = [...system.extension(statusParts)].find(({ kind }) => kind === 'backups')
      on[name] = { view: read, rows: keyspace(system, 'rows', { shards: 1 }) }
    })
  await world.start()
  const put = (value) => world.during(on.a.rows.put('k', value))
  await put('old')
  return {
    ...{ world, bucket, on, put },
    times: () => [...bucket.objects.keys()].map((name) => name.slice(12, 23)),
    async restart(name, offMs = 0) {
      await world.during(world.stop(name))
      await world.advance(offMs)
      await world.during(world.boot(name))
    },
    async restored() {
      world.wipe('a')
      await world.during(world.boot('a'))
      return (await world.during(on.a.rows.get('k'))).value
    },
  }
}

test('a node that is off at the time of each backup makes up for it once', async (t) => {
  const { world, times, restart } = await start('a', { cron: '0 3 * * *', keep: 9 })
  await restart('a', DAY)
  await world.advance(7 * MINUTE)
  t.deepEqual(times(), ['01-02T00-05'])
  await restart('a', 3 * DAY)
  await world.advance(MINUTE)
  await restart('a')
  await world.advance(MINUTE)
  t.deepEqual(times(), ['01-02T00-05', '01-05T00-07'])
})

test('each node reports backups as overdue while their upload hangs', async (t) => {
  const { world, bucket, on } = await start('ab')
  const upload = bucket.getMultipartUploadId.bind(bucket)
  bucket.getMultipartUploadId = (key) => world.sleep(Math.max(0, 7.1 * MINUTE - world.nowMs)).then(() => upload(key))
  await world.run(7 * MINUTE)
  for (const name of 'ab') t.regex(on[name].view().problem, /are overdue/)
  await world.run(8.5 * MINUTE)
  for (const name of 'ab') t.is(on[name].view().problem, null)
})

test('no node counts a backup until its maker has verified it', async (t) => {
  const { world, bucket, on } = await start('ab', { cron: '1 0 * * *' })
  const counted = () => [...'ab'].map((name) => on[name].view().hasBackup)
  bucket.getObjectResponse = () => Promise.reject(new Error('connection reset'))
  await world.run(2.5 * MINUTE)
  t.deepEqual([bucket.objects.size, counted()], [1, [false, false]])
  delete bucket.getObjectResponse
  await world.run(3.5 * MINUTE)
  t.deepEqual([bucket.objects.size, counted()], [1, [true, true]])
})

test('a backup that fails its verification does not count, although it cannot be deleted', async (t) => {
  const { world, bucket, on, put, restart, restored } = await start('a')
  await world.run(1.5 * MINUTE)
  Object.assign(bucket, { corrupts: true, deleteObject: denied })
  await put('new')
  await world.run(3.5 * MINUTE)
  await restart('a')
  await world.advance(20_000)
  t.regex(on.a.view().problem, /have failed/)
  t.true(on.a.view().ageMs > 2.5 * MINUTE)
  t.is(await restored(), 'old')
  bucket.corrupts = false
  delete bucket.deleteObject
  await world.advance(MINUTE)
  t.notRegex([...bucket.objects.keys()].join(), /rejected|T00-02/)
})

test('a node verifies the newest backup that it takes over, and replaces a corrupt one', async (t) => {
  const { world, bucket, restart, restored } = await start('a', { cron: '1 0 * * *' })
  await world.run(1.5 * MINUTE)
  const [[name, [bytes]]] = bucket.objects
  bucket.objects.set(name, [bytes.subarray(0, -1)])
  await restart('a')
  await world.advance(7 * MINUTE)
  t.false(bucket.objects.has(name))
  t.is(await restored(), 'old')
})

test('the fault of the retention ends with its cause, before the next backup and on a node that has stood in', async (t) => {
  const { world, bucket, on, restart } = await start('abc', { cron: '1,2,3 0 * * *', keep: 1 })
  const reporters = () => [...'abc'].filter((name) => on[name].view().undeleted !== null)
  bucket.deleteObject = denied
  await world.run(2.5 * MINUTE)
  await restart(reporters()[0], MINUTE)
  t.is(reporters().length, 1)
  delete bucket.deleteObject
  await world.advance(1.5 * MINUTE)
  t.deepEqual([reporters(), bucket.objects.size], [[], 1])
})

test('a clock that was ahead at a start decides neither the restore nor the retention, and silences no backup', async (t) => {
  for (const keep of [2, 9]) {
    const { world, put, times, restart, restored } = await start('a', { keep })
    await world.run(1.5 * MINUTE)
    await restored()
    await restart('a')
    world.setClock('a', { stepMs: 60 * DAY })
    await world.run(3.5 * MINUTE)
    world.setClock('a', { stepMs: -60 * DAY })
    await put('new')
    await world.run(5.5 * MINUTE)
    if (keep === 2) t.deepEqual(times(), ['01-01T00-01', '01-01T00-04', '01-01T00-05'])
    await world.during(world.stop('a'))
    await world.advance(90 * DAY)
    t.is(await restored(), 'new')
  }
})

test('the revisions place a backup of 0.2.0 that is dated ahead', (t) => {
  const backups = [1, 99, 2].map((day, revision) => ({ name: `day ${day}`, atMs: day * DAY, revision }))
  const ordered = newestFirst(
    backups,
    ({ revision }) => ({ keyspaces: [{ name: 'rows', id: 'x', revision }] }),
    3 * DAY,
  )
  t.deepEqual(ordered, backups.toReversed())
})
