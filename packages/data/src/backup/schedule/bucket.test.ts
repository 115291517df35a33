// [real time]
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import test from 'ava'
import { S3mini } from 's3mini'
import { hasS3Server, startS3Server } from '../../../../../scripts/testing/s3-server.ts'
import { slowTest } from '../../../../../scripts/testing/slow-suite.ts'
import { keyspace, store } from '../../index.ts'

const TITLE = 'backups of several parts go to a real bucket, and a new cluster restores the newest'

if (!hasS3Server) test.skip(`${TITLE} [needs weed]`, () => {})
else
  slowTest(TITLE, async (t) => {
    t.timeout(240_000)
    const server = await startS3Server()
    t.teardown(server.stop)
    const clientOf = (bucket, changes) =>
      new S3mini({ ...server.keys, endpoint: `${server.url}/${bucket}`, ...changes })
    const bucket = clientOf('backups')
    await bucket.createBucket()
    const start = async (to, cron) => {
      const system = await createSystem({ name: 'a', log: false })
      t.teardown(() => system.stop())
      const photos = keyspace(system, 'photos')
      const restored = await store(system).scheduleBackups({ to, cron, keep: 2, restore: true })
      return { system, photos, restored }
    }
    const names = async () => (await bucket.listObjects()).map(({ Key }) => Key).sort()

    const first = await start(bucket, '*/2 * * * * *')
    t.is(first.restored, null)
    const photos = Array.from({ length: 20 }, () => new Uint8Array(randomBytes(1_000_000)))
    for (const [i, photo] of photos.entries()) await first.photos.put(`p${i}`, photo, { timeoutMs: 60_000 })
    const afterWrites = `troupe-${new Date().toISOString().replaceAll(':', '-')}`
    // Only the retention removes the backups from before.
    for (let kept = []; kept.length < 2 || kept[0] < afterWrites; kept = await names()) await sleep(200)
    await first.system.stop()

    const second = await start(bucket, '0 0 1 1 *')
    t.deepEqual(second.restored.keyspaces, [{ name: 'photos', rows: 20 }])
    for (const [i, photo] of photos.entries()) t.is(Buffer.compare((await second.photos.get(`p${i}`)).value, photo), 0)

    await t.throwsAsync(start(clientOf('missing'), '0 0 1 1 *'), { message: /the bucket does not exist/ })
    await t.throwsAsync(start(clientOf('backups', { secretAccessKey: 'wrong' }), '0 0 1 1 *'), { message: /403/ })
  })
