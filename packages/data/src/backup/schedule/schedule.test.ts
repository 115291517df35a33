import { createSystem, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal'
import { World } from '@troupe/testkit'
import test from 'ava'
import { slowTest } from '../../../../../scripts/testing/slow-suite.ts'
import { entities, entity, keyspace, memoryEngine, store } from '../../index.ts'

const PATIENT = { timeoutMs: 60_000 }
const MINUTE = 60_000

/** A bucket in memory, outside of all nodes. */
class Bucket {
  objects = new Map()
  isDown = false
  corrupts = false
  #uploads = new Map()

  async listObjects(_, prefix) {
    if (this.isDown) throw new Error('the bucket is down')
    return [...this.objects.keys()].filter((Key) => Key.startsWith(prefix)).map((Key) => ({ Key }))
  }

  async getObjectResponse(key) {
    return this.objects.has(key) ? { body: this.objects.get(key) } : null
  }

  async getMultipartUploadId(key) {
    this.#uploads.set(key, [])
    return key
  }

  async uploadPart(key, _, data, partNumber) {
    this.#uploads.get(key).push(data.slice(0, this.corrupts ? -1 : undefined))
    return { partNumber, etag: '' }
  }

  async completeMultipartUpload(key) {
    this.objects.set(key, this.#uploads.get(key))
  }

  async abortMultipartUpload() {}

  async deleteObject(key) {
    this.objects.delete(key)
  }
}

const counter = entity(protocol('counter'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: (n) => (state.n += n) }
})

/** Three nodes whose program writes as soon as it has started, as a queue's `schedule` does. */
class Site {
  nodes = new Map()
  log = []
  restorers = []

  constructor(bucket, { seed = 1, hasEngine = false, writes = true } = {}) {
    this.world = new World({ seed })
    for (const name of 'abc')
      this.world.add(name, async (node) => {
        const engine = hasEngine ? node.outside(memoryEngine) : null
        const system = await node.createSystem({
          ...(engine ? { membership: engine.membership } : { seeds: node.others, membership: { minMembers: 2 } }),
          log: (level, _, line) => void (/warn|error/.test(level) && this.log.push(line)),
        })
        const data = store(system, engine ? { engine } : { disk: node.disk })
        const counters = entities(system, counter, { shards: 2 })
        const starts = keyspace(system, 'starts', { shards: 1 })
        const run = async () => {
          if (await data.scheduleBackups({ to: bucket, cron: '* * * * *', keep: 2, restore: true }))
            this.restorers.push(name)
          if (writes) await starts.put(name, true, PATIENT)
          this.nodes.set(name, { system, counters, starts })
        }
        run().catch((error) => this.log.push(`start failed: ${error.message}`))
      })
  }

  async start() {
    await this.world.start()
    return this.opened('abc')
  }

  async opened(names) {
    await this.world.run(this.world.nowMs + 2 * MINUTE, () => [...names].every((name) => this.nodes.has(name)))
    return this
  }

  crash(name) {
    this.world.crash(name)
    this.nodes.delete(name)
  }

  add(n) {
    const [{ counters }] = this.nodes.values()
    return this.world.during(counters.get('x').ask('add', n, PATIENT), MINUTE)
  }

  ageMs(name) {
    return [...this.nodes.get(name).system.extension(statusParts)].find(({ kind }) => kind === 'backups').read().ageMs
  }
}

async function bucketWithBackup(options) {
  const bucket = new Bucket()
  const site = await new Site(bucket, options).start()
  await site.add(7)
  await site.world.advance(MINUTE + 5_000)
  return bucket
}

slowTest('one node makes each backup, another one takes over, and only the newest are kept', async (t) => {
  const bucket = new Bucket()
  bucket.objects.set('troupe-notes.txt', []).set('troupe-old-2019-01-01T00-00-00.000Z.backup', [])
  const site = await new Site(bucket).start()
  const minutes = () => [...bucket.objects.keys()].slice(2).map((name) => Number(/T00-(\d\d)-/.exec(name)[1]))
  await site.world.run(3.5 * MINUTE)
  t.deepEqual(minutes(), [2, 3])
  t.true(site.ageMs('b') < 2 * MINUTE)

  for (const name of 'abc') {
    const last = minutes().at(-1)
    site.crash(name)
    await site.world.advance(2 * MINUTE)
    t.true(minutes().at(-1) > last, `without ${name}`)
    await site.world.during(site.world.boot(name), MINUTE)
    await site.opened(name)
  }
  t.is(bucket.objects.size, 4)
  t.deepEqual(site.restorers, [])
})

slowTest('a backup that is not intact replaces no good one, is reported, and lets the age grow', async (t) => {
  const bucket = new Bucket()
  const site = await new Site(bucket).start()
  await site.world.run(2.5 * MINUTE)
  const good = [...bucket.objects.keys()]
  bucket.corrupts = true
  await site.world.advance(4 * MINUTE)
  t.deepEqual([...bucket.objects.keys()], good)
  t.regex(site.log.join('\n'), /backups "troupe" have failed.*incomplete/)
  for (const name of 'abc') t.true(site.ageMs(name) > 4 * MINUTE)
  bucket.corrupts = false
  await site.world.advance(2 * MINUTE)
  for (const name of 'abc') t.true(site.ageMs(name) < 2 * MINUTE)
})

for (const hasEngine of [false, true])
  slowTest(
    `a new cluster ${hasEngine ? 'on an engine ' : ''}restores before its program writes, also if a node dies meanwhile`,
    async (t) => {
      const bucket = await bucketWithBackup({ hasEngine })
      for (let seed = 2; seed < 8; seed++) {
        const copy = new Bucket()
        copy.objects = new Map(bucket.objects)
        const site = new Site(copy, { seed, hasEngine })
        // The third read of the backup is its import, while the shards are locked.
        let reads = 0
        const read = copy.getObjectResponse.bind(copy)
        copy.getObjectResponse = (key) => (++reads === 3 && seed % 2 === 0 ? new Promise(() => {}) : read(key))
        await site.world.advance(2 * MINUTE)
        await site.world.start()
        if (seed % 2 === 0) {
          await site.world.run(site.world.nowMs + MINUTE, () => reads >= 3)
          t.is(site.nodes.size, 0)
          for (const name of 'abc') {
            site.crash(name)
            await site.world.during(site.world.boot(name), MINUTE)
            await site.world.advance(8_000)
          }
        }
        await site.opened('abc')
        t.is(site.nodes.size, 3, site.log.join('\n'))
        t.is(await site.add(1), 8, `seed ${seed}`)
      }
    },
  )

slowTest('a cluster with data starts while the bucket is down, and a new one does not', async (t) => {
  const bucket = new Bucket()
  const site = await new Site(bucket).start()
  await site.add(7)
  bucket.isDown = true
  for (const name of 'abc') site.crash(name)
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name))), MINUTE)
  await site.opened('abc')
  t.is(await site.add(1), 8)

  const fresh = await new Site(bucket).start()
  t.is(fresh.nodes.size, 0)
  t.is(fresh.log.filter((line) => line === 'start failed: the bucket is down').length, 3)
})

slowTest('a cluster that has deleted all its rows does not restore them', async (t) => {
  const site = await new Site(new Bucket(), { writes: false }).start()
  await site.world.during(site.nodes.get('a').starts.put('k', 1, PATIENT), MINUTE)
  await site.world.run(1.5 * MINUTE)
  await site.world.during(site.nodes.get('a').starts.delete('k'), MINUTE)
  for (const name of 'abc') site.crash(name)
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name))), MINUTE)
  await site.opened('abc')
  t.is(await site.world.during(site.nodes.get('a').starts.get('k', PATIENT), MINUTE), undefined)
})

slowTest('a folder keeps whole backups, and loses the file of an interrupted one', async (t) => {
  const world = new World({ seed: 1 })
  let disk = null
  world.add('a', async (node) => {
    disk = node.disk
    const system = await node.createSystem({ membership: {}, log: false })
    await (await disk.open('shop-2019-01-01T00-00-00.000Z.backup.partial')).close()
    await keyspace(system, 'rows').put('k', 1, PATIENT)
    await store(system).scheduleBackups({ to: disk, cron: '* * * * *', keep: 1, name: 'shop' })
  })
  await world.start()
  await world.run(2.5 * MINUTE)
  t.regex((await world.during(disk.list(), MINUTE)).join(), /^shop-2020-01-01T00-02-00\.\d{3}Z\.backup$/)
})

test('scheduleBackups names a wrong option', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const wrong = { to: '/mnt/backups', cron: 'daily', keep: 0, name: '../x' }
  for (const [option, value] of Object.entries(wrong))
    await t.throwsAsync(
      store(system).scheduleBackups({ to: new Bucket(), cron: '0 3 * * *', keep: 7, [option]: value }),
      {
        code: 'INVALID_OPTION',
        message: new RegExp(`"${option}" must be`),
      },
    )
})
