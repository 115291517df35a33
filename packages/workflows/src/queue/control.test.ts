import { createSystem } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime, World, within } from '@troupe/testkit'
import test from 'ava'
import { queue } from '../index.ts'

const range = (count) => Array.from({ length: count }, (_, i) => i)

async function start(options = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const jobs = queue(system, 'jobs', { shards: 1, ...options })
  const done = (work) => within(runtime, work)
  const sleep = (ms) => new Promise((resolve) => system.after(ms, resolve))
  const addAll = (count, payload, optionsOf) =>
    done(Promise.all(range(count).map((i) => jobs.add(payload, optionsOf(i)))))
  /** Runs all jobs. @returns their payloads in the order of their starts */
  const order = async (concurrency, forMs) => {
    const started = []
    jobs.work((payload) => started.push(payload) && sleep(10), { concurrency })
    await runtime.advance(forMs)
    return started
  }
  return { runtime, system, jobs, done, sleep, addAll, order }
}

test('the next job of an urgent group starts before jobs of a low priority', async (t) => {
  const { addAll, order } = await start()
  await addAll(16, 'low', (i) => ({ id: `${i}`, priority: 10 }))
  await addAll(5, 'urgent', () => ({ group: 'g', priority: -10 }))

  t.is((await order(1, 1_000)).lastIndexOf('urgent'), 4)
})

slowTest('a group waits neither for later groups nor for the backlog of an earlier one', async (t) => {
  const { addAll, order } = await start()
  await addAll(60, 'large', () => ({ group: 'large' }))
  await addAll(3, 'early', () => ({ group: 'early' }))
  await addAll(200, 'late', (i) => ({ group: `${i}` }))
  const started = await order(1, 4_000)

  t.is(started.length, 263)
  t.true(started.lastIndexOf('early') < 60, `${started.lastIndexOf('early')}`)
  t.true(started.indexOf('late') < 8)
})

test('a group runs at most groupConcurrency jobs, and starts them in order (Q3, Q4)', async (t) => {
  const { runtime, jobs, done, sleep } = await start({ groupConcurrency: 3 })
  await done(Promise.all(range(12).map((i) => jobs.add(i, { group: 'g' }))))
  const started = []
  let running = 0
  let most = 0
  const handle = async (i) => {
    started.push(i)
    most = Math.max(most, ++running)
    await sleep(10 + 10 * (i % 2))
    running--
  }
  jobs.work(handle, { concurrency: 10 })
  await runtime.advance(1_000)

  t.deepEqual([started, most], [range(12), 3])
})

test('a full partition refuses no job that fits in another one', async (t) => {
  const { jobs, done, addAll } = await start({ maxPartitionJobs: 2 })
  await addAll(2, 0, () => ({ group: 'g' }))
  await addAll(14, 0, () => ({}))

  await t.throwsAsync(done(jobs.add(0)), { code: 'JOB_QUEUE_FULL' })
})

test('adds and removes of one process take effect in the order of the calls', async (t) => {
  const { jobs, done, order } = await start()
  await done(
    Promise.all(['first', 'second'].flatMap((text) => [jobs.remove({ id: 'x' }), jobs.add(text, { id: 'x' })])),
  )

  t.deepEqual(await order(1, 100), ['second'])
})

test('replace keeps only the last job with an id, and waits for an active one', async (t) => {
  const { runtime, jobs, done, sleep } = await start()
  const ran = []
  const replace = (text) => jobs.add(text, { id: 'x', delayMs: 100, replace: true })
  jobs.work((text) => ran.push(text) && sleep(1_000), { concurrency: 2 })
  await done(Promise.all([replace('a'), replace('b')]))
  await runtime.advance(300)
  for (const text of ['c', 'd']) await done(replace(text))
  await runtime.advance(300)
  t.deepEqual(ran, ['b'])

  await runtime.advance(2_000)
  await done(replace('e'))
  await runtime.advance(300)
  t.deepEqual(ran, ['b', 'd', 'e'])
})

test('a job has its own start, attempts and backoff, and hooks report its attempts (Q5)', async (t) => {
  const { runtime, jobs, done } = await start()
  const events = []
  const at = runtime.clock.wall() + 3_000
  const handle = (text, { attempt, starts, postpone }) => {
    if (text === 'later') return starts === 1 ? postpone(500) : events.push(`attempt ${attempt}, start ${starts}`)
    return Promise.reject(text === 'fatal' ? new TypeError() : { message: `early: ${runtime.clock.wall() < at}` })
  }
  jobs.work(handle, {
    retryIf: (error) => !(error instanceof TypeError),
    onCompleted: ({ payload }) => events.push(`${payload} completed`),
    onFailed: ({ payload, isDead }) => events.push(`${payload} ${isDead ? 'dead' : 'failed'}`),
  })
  await done(jobs.add('fatal', { id: 'fatal' }))
  await done(jobs.add('later'))
  await done(jobs.add('own', { id: 'own', at: new Date(at), attempts: 2, backoff: { minMs: 10 } }))
  await runtime.advance(3_200)

  t.deepEqual(events, ['fatal dead', 'attempt 1, start 2', 'later completed', 'own failed', 'own dead'])
  t.like(await done(jobs.get({ id: 'own' })), { status: 'dead', failures: 2, error: 'early: false', payload: 'own' })
  t.like(await done(jobs.get({ id: 'fatal' })), { failures: 1, error: 'TypeError' })
})

test('a schedule with an interval adds a job at each of its multiples', async (t) => {
  const { jobs, done, order } = await start()
  await done(jobs.schedule('tick', 1, { everyMs: 1_000 }))

  t.deepEqual(await order(1, 3_000), [1, 1, 1])
})

test('the replacement of an active job starts before a later job of its group (Q4)', async (t) => {
  const { runtime, jobs, done, sleep } = await start()
  const started = []
  jobs.work((text) => started.push(text) && sleep(1_000))
  await done(jobs.add('save', { id: 'save', group: 'g' }))
  await runtime.advance(100)
  await done(jobs.add('earlier', { group: 'g' }))
  await done(jobs.add('save again', { id: 'save', group: 'g', replace: true }))
  await done(jobs.add('later', { group: 'g' }))
  await runtime.advance(5_000)

  t.deepEqual(started, ['save', 'earlier', 'save again', 'later'])
})

test('a graceful stop waits for a hook, which can still add a job', async (t) => {
  const { runtime, system, jobs, done, sleep } = await start()
  let added = null
  jobs.work(() => {}, { onCompleted: async () => (added = await sleep(300).then(() => jobs.add('audit'))) })
  await done(jobs.add('mail'))
  await runtime.advance(100)
  await done(system.stop())

  t.like(added, { isNew: true })
})

test('purge keeps the jobs that its process adds after the call', async (t) => {
  const { jobs, done, addAll } = await start()
  await done(jobs.add('old'))
  const purged = jobs.purge()
  await addAll(20, 'new', (i) => ({ id: `${i}` }))

  t.like(await done(purged), { changed: 1 })
  t.is((await done(jobs.status())).counts.waiting, 20)
})

slowTest('purge removes a backlog in batches at its rate, and spares an active job', async (t) => {
  const { runtime, jobs, done, sleep, addAll } = await start()
  await addAll(1_201, 'job', () => ({ group: 'g' }))
  jobs.work(() => sleep(60_000))
  await runtime.advance(100)
  const reports = []
  const startMs = runtime.clock.now()

  const purged = await done(jobs.purge({ perSecond: 1_000, onProgress: ({ done }) => reports.push(done) }))

  t.like(purged, { done: 1_200, changed: 1_200, failed: 0 })
  t.is(reports.length, 13)
  t.true(runtime.clock.now() - startMs >= 1_000)
  t.like(await done(jobs.status()), { counts: { waiting: 0, active: 1 } })
})

slowTest('a paused queue starts no job, each retries dead letters, and purge removes the backlog', async (t) => {
  const { runtime, jobs, done, addAll } = await start({ attempts: 1 })
  let runs = 0
  jobs.work((text) => ++runs && Promise.reject(new Error(text)), { concurrency: 100 })
  await addAll(510, 'down', () => ({ group: 'g' }))
  await addAll(2, 'other', () => ({}))
  await runtime.advance(3_000)
  await done(jobs.pause())
  await addAll(1, 'delayed', () => ({ delayMs: 60_000 }))

  t.like(await done(jobs.each({ status: 'dead', error: 'down' }, (job) => jobs.retry(job))), { changed: 510 })
  t.like(await done(jobs.purge()), { changed: 511 })
  t.like(await done(jobs.status()), { isPaused: true, counts: { waiting: 0, delayed: 0, dead: 2 } })
  await addAll(1, 'last', () => ({}))
  t.is(runs, 512)
  await done(jobs.resume())
  await runtime.advance(100)
  t.is(runs, 513)
})

slowTest('a clock that was ahead silences no schedule, whether a step or a restart corrects it', async (t) => {
  const stepMs = 30 * 86_400_000
  for (const restarts of [false, true]) {
    const world = new World({ seed: 1 })
    const started = []
    let jobs = null
    world.add('a', async (node) => {
      jobs = queue(await node.createSystem({ membership: {}, log: false }), 'jobs', { shards: 1, disk: node.disk })
      jobs.work((kind) => void started.push(kind))
    })
    await world.start()
    await world.during(jobs.schedule('cron', 'cron', { cron: '* * * * *' }))
    await world.during(jobs.schedule('interval', 'interval', { everyMs: 60_000 }))
    world.setClock('a', { stepMs })
    await world.run(70_000)
    if (restarts) await world.during(world.stop('a').then(() => world.boot('a')))
    else world.setClock('a', { stepMs: -stepMs })
    await world.run(150_000)
    started.length = 0
    await world.run(270_000)
    t.deepEqual(started.sort(), ['cron', 'cron', 'interval', 'interval'])
  }
})

for (const action of ['purge', 'cancel'])
  slowTest(`${action} of all jobs starts none of them (Q10)`, async (t) => {
    const { runtime, jobs, done, sleep, addAll } = await start()
    const started = []
    await addAll(1, 'delayed', () => ({ id: 'a', group: 'g', delayMs: 60_000 }))
    await addAll(5, 'behind', (i) => ({ id: `b${i}`, group: 'g' }))
    await addAll(action === 'cancel' ? 10 : 0, 'plain', (i) => ({ id: `${i}` }))
    jobs.work((text) => started.push(text) && sleep(60_000))
    await runtime.advance(100)
    started.length = 0
    const slowly = { perSecond: 10 }
    await done(action === 'purge' ? jobs.purge(slowly) : jobs.each({}, (job) => jobs.cancel(job), slowly))
    await runtime.advance(100)

    t.deepEqual(started, [])
    t.like(await done(jobs.status()), { counts: { waiting: 0, delayed: 0, active: 0 } })
  })

slowTest(
  'a due job keeps its place through a debounce, and through a postponement only with a pause (Q11)',
  async (t) => {
    const { runtime, jobs, done } = await start()
    const started = []
    await done(Promise.all(['old', 'yields', 'limited', 'last'].map((text, i) => jobs.add(text, { id: `0~${i}` }))))
    for (const text of ['newer', 'newest']) await done(jobs.add(text, { id: '0~0', debounceMs: 200 }))
    await runtime.advance(300)
    jobs.work(async (text, { starts, postpone }) => {
      started.push(text)
      if (starts > 1) return
      if (text === 'limited') await jobs.pause({ forMs: 100 })
      if (text === 'limited' || text === 'yields') postpone(0)
    })
    await runtime.advance(500)

    t.deepEqual(started, ['newest', 'yields', 'limited', 'limited', 'last', 'yields'])
  },
)

slowTest('a pause holds a job that has reserved its start with the rate limit', async (t) => {
  const { runtime, jobs, done, addAll, order } = await start({ rateLimit: { max: 1, perMs: 900 } })
  await addAll(2, 'job', () => ({}))
  const started = await order(2, 200)
  await done(jobs.pause({ forMs: 3_000 }))
  await runtime.advance(2_000)
  t.is(started.length, 1)
  await runtime.advance(2_000)
  t.is(started.length, 2)
})

slowTest('the key of a client stays used for keepIdsMs after its job is deleted (Q2)', async (t) => {
  const { runtime, jobs, done, sleep } = await start({ keepIdsMs: 2_000 })
  const request = (id, fingerprint = 'same') => jobs.prepare('job', { id }, { fingerprint })()
  const countNew = async () =>
    (await done(Promise.all(range(150).map((i) => request(`0~${i}`))))).filter(({ isNew }) => isNew).length
  await countNew()
  jobs.work(() => sleep(60_000))
  await runtime.advance(100)
  await done(jobs.purge())
  t.like(await done(Promise.all([jobs.cancel({ id: '0~0' }), request('0~0')])), [true, { isNew: false }])

  t.is(await countNew(), 0)
  await t.throwsAsync(done(request('0~1', 'other')), { code: 'IDEMPOTENCY_KEY_REUSED' })
  await runtime.advance(3_500)
  t.is(await countNew(), 150)
})

slowTest('purge deletes the replacement of an active job', async (t) => {
  const { runtime, jobs, done, sleep } = await start({ keepMs: 60_000 })
  const started = []
  jobs.work((payload) => started.push(payload) && sleep(1_000).then(() => payload), { concurrency: 2 })
  const put = (id, payload) => jobs.add(payload, { id, replace: true })
  for (const payload of ['first', 'second']) {
    await done(Promise.all([put('a', payload), put('b', payload)]))
    await runtime.advance(100)
  }
  const [purged] = await done(Promise.all([jobs.purge(), put('b', 'after the call')]))
  await runtime.advance(3_000)

  t.is(purged.changed, 1)
  t.false(started.includes('second'))
  t.true(started.includes('after the call'))
  t.is(await done(jobs.result({ id: 'a' })), 'first')
})

test('await using stops a worker after its running job', async (t) => {
  const { runtime, jobs, done, sleep, addAll } = await start()
  await addAll(2, 'mail', () => ({}))
  const ended = []
  const work = async () => {
    await using _ = jobs.work((payload) => sleep(1_000).then(() => ended.push(payload)), { concurrency: 1 })
    await done(sleep(500))
  }
  await work()
  t.deepEqual(ended, ['mail'])
  await runtime.advance(5_000)
  t.deepEqual(ended, ['mail'])
})
