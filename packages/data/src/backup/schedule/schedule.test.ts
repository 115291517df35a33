// [release]
import { actor, createSystem, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, memoryEngine, store } from '../../index.ts'
import { MemoryBucket } from '../../testing/memory-bucket.ts'

const PATIENT = { timeoutMs: 60_000 }
const MINUTE = 60_000

const viewOn = (system) => [...system.extension(statusParts)].find(({ kind }) => kind === 'backups').read()

const counter = entity(protocol('counter'), (ctx) => {
  const state = ctx.state({ n: 0 })
  return { add: (n) => (state.n += n) }
})

/** Three nodes whose program writes as soon as it has started, as a queue's `schedule` does. */
class Site {
  nodes = new Map()
  log = []
  restorers = []
  /** The requests of a program that does not wait for the restore. */
  early = []

  constructor(bucket, { seed = 1, hasEngine = false, writes = true, awaits = true, rehearsal = false } = {}) {
    this.world = new World({ seed })
    for (const name of 'abc')
      this.world.add(name, async (node) => {
        const engine = hasEngine ? node.outside(memoryEngine) : null
        const system = await node.createSystem({
          ...(engine ? { membership: engine.membership } : { seeds: node.others, membership: { minMembers: 2 } }),
          log: (level, _, line) => void (/warn|error/.test(level) && this.log.push(line)),
        })
        const data = store(system, { ...(engine ? { engine } : { disk: node.disk }), rehearsal })
        const counters = entities(system, counter, { shards: 2 })
        const starts = keyspace(system, 'starts', { shards: 1 })
        const run = async () => {
          if (await data.scheduleBackups({ to: bucket, cron: '* * * * *', keep: 2, restore: true }))
            this.restorers.push(name)
          if (writes) await starts.put(name, true, PATIENT)
          this.nodes.set(name, { system, counters, starts })
        }
        run().catch((error) => this.log.push(`start failed: ${error.message}`))
        if (!awaits) this.early.push(counters.get('x').ask('add', 1), starts.put('early', true))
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
    return viewOn(this.nodes.get(name).system).ageMs
  }
}

async function bucketWithBackup(options) {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket, options).start()
  await site.add(7)
  await site.world.advance(MINUTE + 5_000)
  return bucket
}

slowTest('one node makes each backup, another one takes over, and only the newest are kept', async (t) => {
  const bucket = new MemoryBucket()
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

slowTest('only one node makes the backup that is due right after a rolling restart', async (t) => {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  await site.world.run(1.5 * MINUTE)
  for (const name of 'abc') {
    await site.world.during(site.nodes.get(name).system.stop())
    site.crash(name)
    await site.world.during(site.world.boot(name), MINUTE)
    await site.opened(name)
  }
  let uploads = 0
  bucket.onUpload = () => void uploads++

  await site.world.run(2.5 * MINUTE)

  t.is(uploads, 1)
})

slowTest('a backup is only seconds late if its node crashes just before it is due [release]', async (t) => {
  for (const name of 'abc') {
    const bucket = new MemoryBucket()
    const site = await new Site(bucket).start()
    await site.world.run(MINUTE - 100)
    site.crash(name)
    await site.world.advance(15_000)
    t.is(bucket.objects.size, 1, `without ${name}`)
  }
})

slowTest('a backup that a short outage has failed is retried within seconds', async (t) => {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  await site.world.run(MINUTE - 100)
  bucket.isDown = true
  await site.world.advance(2_000)
  bucket.isDown = false
  await site.world.advance(10_000)
  t.regex(site.log.join(), /have failed, and are retried/)
  t.is(bucket.objects.size, 1)
})

slowTest(
  'a backup that is not intact replaces no good one, is reported, and lets the age grow [release]',
  async (t) => {
    const bucket = new MemoryBucket()
    const site = await new Site(bucket).start()
    await site.world.run(2.5 * MINUTE)
    const good = [...bucket.objects.keys()]
    bucket.corrupts = true
    await site.world.advance(4 * MINUTE)
    t.deepEqual([...bucket.objects.keys()], good)
    t.regex(site.log.join('\n'), /backups "troupe" have failed.*incomplete/)
    t.regex([...site.nodes.values()].map(({ system }) => viewOn(system).problem).join(), /have failed/)
    for (const name of 'abc') t.true(site.ageMs(name) > 4 * MINUTE)
    bucket.corrupts = false
    await site.world.advance(2 * MINUTE)
    for (const name of 'abc') t.true(site.ageMs(name) < 2 * MINUTE)
  },
)

for (const hasEngine of [false, true])
  slowTest(
    `a new cluster ${hasEngine ? 'on an engine ' : ''}restores before its program writes, also if a node dies meanwhile [release]`,
    async (t) => {
      const bucket = await bucketWithBackup({ hasEngine })
      for (let seed = 2; seed < 8; seed++) {
        const copy = new MemoryBucket()
        copy.objects = new Map(bucket.objects)
        const site = new Site(copy, { seed, hasEngine })
        // The second read of the backup is its import, while the shards are locked.
        let reads = 0
        const read = copy.getObjectResponse.bind(copy)
        copy.getObjectResponse = (key) => (++reads === 2 && seed % 2 === 0 ? new Promise(() => {}) : read(key))
        await site.world.advance(2 * MINUTE)
        await site.world.start()
        if (seed % 2 === 0) {
          await site.world.run(site.world.nowMs + MINUTE, () => reads >= 2)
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

for (const hasEngine of [false, true])
  slowTest(`requests wait for the restore ${hasEngine ? 'on an engine ' : ''}if the program does not`, async (t) => {
    const bucket = await bucketWithBackup({ hasEngine })
    const site = new Site(bucket, { seed: 2, hasEngine, awaits: false })
    const list = bucket.listObjects.bind(bucket)
    let answer = null
    const answered = new Promise((resolve) => (answer = resolve))
    bucket.listObjects = (...values) => answered.then(() => list(...values))
    // An engine takes the ids of its spaces from the time.
    await site.world.advance(2 * MINUTE)
    await site.world.start()
    await site.world.advance(70_000)
    for (const { system } of site.world.nodes.values())
      t.regex(viewOn(system).waiting, /waits until the cluster has its data/)
    site.world.at(site.world.nowMs, answer)
    await site.opened('abc')
    await site.world.during(Promise.all(site.early), MINUTE)
    t.is(await site.add(0), 10)
    t.is(site.restorers.length, 1)
  })

slowTest('a cluster keeps the backups of another one that shares its bucket, and reports that', async (t) => {
  const foreign = [...(await bucketWithBackup({ seed: 2 })).objects.values()][0]
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  t.regex(site.log.join('\n'), /finds no backup, so it starts empty/)
  await site.world.run(1.5 * MINUTE)
  const name = [...bucket.objects.keys()][0].replace(/-00\.\d+Z/, '-20.000Z')
  bucket.objects.set(name, foreign)
  await site.world.run(2.5 * MINUTE)
  const problems = [...site.nodes.values()].map(({ system }) => viewOn(system).problem)
  t.regex(problems.join(), /share their place with another cluster/)

  await site.world.run(4.5 * MINUTE)
  t.true(bucket.objects.has(name))
  t.is(bucket.objects.size, 3)
})

slowTest('a cluster that has written before it finds the backups of its predecessor warns at its start', async (t) => {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  const restart = async (names) => {
    site.log.length = 0
    for (const name of names) site.crash(name)
    await site.world.during(Promise.all([...names].map((name) => site.world.boot(name))), MINUTE)
    await site.opened(names)
    await site.world.advance(6_000)
    return site.log.join('\n')
  }
  for (const [name, parts] of (await bucketWithBackup({ seed: 2 })).objects)
    bucket.objects.set(name.replace(/T.*Z/, 'T00-00-00.000Z'), parts)

  for (const names of ['abc', 'b'])
    t.regex(await restart(names), /another cluster has made the newest backup, troupe-\S+\.backup/)
  await site.world.run(1.5 * MINUTE)
  t.notRegex(await restart('abc'), /another cluster/)
})

slowTest('a node that cannot read the newest backup at its start says so, and serves', async (t) => {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  await site.world.run(1.25 * MINUTE)
  const [name] = bucket.objects.keys()
  bucket.objects.set(name, [new TextEncoder().encode('this is no backup')])

  site.crash('b')
  await site.world.during(site.world.boot('b'), MINUTE)
  await site.opened('b')
  await site.world.advance(6_000)

  t.regex(site.log.join('\n'), /cannot check the newest backup of "troupe"/)
  t.is(await site.add(1), 1)
})

slowTest('a backup survives an upload of a part that fails twice', async (t) => {
  const bucket = new MemoryBucket()
  const upload = bucket.uploadPart.bind(bucket)
  let calls = 0
  bucket.uploadPart = (...values) => (++calls <= 2 ? Promise.reject(new Error('status 503')) : upload(...values))
  const site = await new Site(bucket).start()
  await site.world.run(1.5 * MINUTE)
  t.is(bucket.objects.size, 1)
  t.notRegex(site.log.join(), /failed/)
})

slowTest('a new cluster waits out an outage of its bucket, and downloads the rows of its backup once', async (t) => {
  const bucket = await bucketWithBackup()
  const read = bucket.getObjectResponse.bind(bucket)
  let reads = 0
  bucket.getObjectResponse = (key) => ++reads && read(key)
  bucket.isDown = true
  const site = new Site(bucket, { seed: 2 })
  await site.world.start()
  await site.world.advance(30_000)
  bucket.isDown = false
  await site.opened('abc')
  t.is(await site.add(1), 8)
  t.is(reads, 2, 'the head, and the whole')
})

for (const hasEngine of [false, true])
  slowTest(
    `a corrupt backup is never served ${hasEngine ? 'on an engine' : 'from disks'}, and the one before it is restored`,
    async (t) => {
      const bucket = await bucketWithBackup({ hasEngine })
      const [[name, [bytes]]] = bucket.objects
      const later = name.replace(/-00\.\d+Z/, '-30.000Z')
      bucket.objects.set(later, [bytes.subarray(0, -1)])
      const site = new Site(bucket, { seed: 2, hasEngine })
      const restart = async () => {
        for (const one of 'abc') site.crash(one)
        await site.world.during(Promise.all([...'abc'].map((one) => site.world.boot(one))), MINUTE)
        await site.world.advance(30_000)
      }
      await site.world.advance(2 * MINUTE)
      await site.world.start()
      await site.world.advance(30_000)
      t.regex(site.log.join('\n'), /start failed: troupe-\S+-30.000Z.backup: .*incomplete.*move it away/)

      bucket.objects.clear()
      await restart()
      t.regex(site.log.join('\n'), /start failed: a restore into this cluster is incomplete, and no backup is left/)
      t.is(site.nodes.size, 0)

      bucket.objects.set(name, [bytes])
      await restart()
      t.is(await site.add(1), 8)
    },
  )

slowTest('a new cluster whose only backup was rejected does not start empty', async (t) => {
  const bucket = new MemoryBucket()
  const name = 'troupe-2019-01-01T00-00-00.000Z.backup'
  bucket.objects.set(name, []).set(`${name}.rejected`, [])
  const site = new Site(bucket)
  await site.world.start()
  await site.world.advance(10_000)
  t.regex(site.log.join('\n'), /start failed: \S+ has failed its verification, and no other backup is left/)
  t.is(site.nodes.size, 0)
})

slowTest('a backup in cold storage or under a lock stays, and the retention deletes the others', async (t) => {
  const bucket = new MemoryBucket()
  const refuse = (code) => Promise.reject(Object.assign(new Error(code), { status: 403, code }))
  const [ancient, cold] = ['2019-01-01', '2019-12-31'].map((day) => `troupe-${day}T00-00-00.000Z.backup`)
  const site = await new Site(bucket).start()
  bucket.objects.set(ancient, []).set(cold, [])
  const { getObjectResponse, deleteObject } = MemoryBucket.prototype
  bucket.getObjectResponse = (key) => (key <= cold ? refuse('InvalidObjectState') : getObjectResponse.call(bucket, key))
  bucket.deleteObject = (key) => (key.includes('T00-02-') ? refuse('AccessDenied') : deleteObject.call(bucket, key))
  await site.world.run(5.5 * MINUTE)

  t.deepEqual(
    [...bucket.objects.keys()].map((name) => name.slice(7, 23)),
    ['2019-12-31T00-00', '2020-01-01T00-02', '2020-01-01T00-04', '2020-01-01T00-05'],
  )
  const views = [...site.nodes.values()].map(({ system }) => viewOn(system))
  t.deepEqual(
    views.map(({ problem }) => problem),
    [null, null, null],
  )
  t.regex(views.map(({ undeleted }) => undeleted).join(), /cannot delete troupe-\S+: AccessDenied/)
})

slowTest('a rehearsal restores the newest backup, and neither adds nor deletes one', async (t) => {
  const bucket = await bucketWithBackup()
  const names = [...bucket.objects.keys()]
  const site = await new Site(bucket, { seed: 2, rehearsal: true }).start()
  await site.world.advance(3 * MINUTE)
  t.is(await site.add(1), 8)
  t.deepEqual([...bucket.objects.keys()], names)
  t.true(viewOn(site.nodes.get('a').system).hasBackup)
})

slowTest('restoreEntity takes the last scheduled backup before a time', async (t) => {
  const site = await new Site(new MemoryBucket()).start()
  const { system, counters } = site.nodes.get('b')
  const restoreAt = (ms) => site.world.during(store(system).restoreEntity(counters.get('x'), new Date(ms)), MINUTE)
  const times = []
  for (const n of [1, 10]) {
    await site.add(n)
    await site.world.advance(MINUTE + 1_000)
    times.push(system.clock.wall())
  }
  await site.add(100)
  await restoreAt(times[0])
  t.is(await site.add(0), 1)
  await restoreAt(times[1])
  t.is(await site.add(0), 11)
  await t.throwsAsync(restoreAt(0), { message: /no scheduled backup from before 1970.*the oldest is troupe-2020/ })
})

slowTest('a cluster with data that starts slowly does not need the bucket', async (t) => {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  await site.add(7)
  bucket.isDown = true
  for (const name of 'abc') site.crash(name)
  for (const name of 'abc') {
    await site.world.during(site.world.boot(name), MINUTE)
    await site.world.advance(10_000)
  }
  await site.opened('abc')
  t.is(site.nodes.size, 3, site.log.join('\n'))
})

slowTest('a node that stops while it waits for its cluster reports no failed restore', async (t) => {
  const site = await new Site(new MemoryBucket()).start()
  const { world } = site
  for (const name of 'abc') site.crash(name)
  const { system } = await world.during(world.boot('a'), MINUTE)
  await world.advance(15_000)
  const slowToStop = actor(protocol('slow'), (ctx) => {
    ctx.onStop(() => world.sleep(4_000))
    return {}
  })
  system.spawn(slowToStop)
  await world.during(system.stop(), MINUTE)

  t.false(site.nodes.has('a'))
  t.notRegex(site.log.join(), /start failed/)
})

slowTest('a cluster with data starts while the bucket is down, and a new one does not [release]', async (t) => {
  const bucket = new MemoryBucket()
  const site = await new Site(bucket).start()
  await site.add(7)
  bucket.isDown = true
  for (const name of 'abc') site.crash(name)
  await site.world.during(Promise.all([...'abc'].map((name) => site.world.boot(name))), MINUTE)
  await site.opened('abc')
  t.is(await site.add(1), 8)

  const fresh = await new Site(bucket).start()
  const problems = [...fresh.world.nodes.values()].map(({ system }) => viewOn(system).problem)
  t.regex(problems.join(), /wait for their bucket: cannot list the bucket: the bucket is down/)
  await fresh.world.advance(5 * MINUTE)
  t.is(fresh.nodes.size, 0)
  t.is(fresh.log.filter((line) => line === 'start failed: cannot list the bucket: the bucket is down').length, 3)
})

slowTest('a cluster that has deleted all its rows does not restore them', async (t) => {
  const site = await new Site(new MemoryBucket(), { writes: false }).start()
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
      store(system).scheduleBackups({ to: new MemoryBucket(), cron: '0 3 * * *', keep: 7, [option]: value }),
      {
        code: 'INVALID_OPTION',
        message: new RegExp(`"${option}" must be`),
      },
    )
})
