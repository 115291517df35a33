// docs/queues.md, on virtual time.
import { createSystem, InvalidOptionError } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { memoryEngine, store } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime, World, within } from '@troupe/testkit'
import test from 'ava'
import { JobQueueFullError, queue } from '../index.ts'
import { partitionOf } from './messages.ts'

const DAY_MS = 86_400_000

/** Nodes with the queue `jobs`. `runs` has each start of a handler of `work`. */
async function start(options = {}, { nodes = ['a'], hasEngine = false, byNode = {} } = {}) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  const queues = {}
  const stores = {}
  const systems = {}
  const log = []
  const runs = []
  for (const name of nodes)
    world.add(name, async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      systems[name] = await node.createSystem({
        seeds: node.others,
        membership: { minMembers: Math.min(2, nodes.length), foundAfterMs: 100 },
        log: (level, _, line) => void (['warn', 'error'].includes(level) && log.push(line)),
      })
      stores[name] = store(systems[name], hasEngine ? { engine } : { disk: node.disk })
      queues[name] = queue(systems[name], 'jobs', { shards: 1, ...options, ...byNode[name] })
    })
  await world.start()
  await world.advance(nodes.length > 1 ? 4_000 : 1_000)
  const during = (work) => world.during(work, 300_000)
  const sleep = (ms, node = 'a') => new Promise((resolve) => systems[node].after(ms, resolve))
  const call = (method, ...args) => during(queues.a[method](...args))
  return {
    world,
    queues,
    stores,
    systems,
    log,
    runs,
    during,
    sleep,
    call,
    add: (...jobs) => during(Promise.all(jobs.map(([payload, more]) => queues.a.add(payload, more)))),
    counts: async () => (await call('status')).counts,
    all: async (method) => {
      const items = []
      await during(
        (async () => {
          for await (const item of queues.a[method]()) items.push(item)
        })(),
      )
      return items
    },
    work: (handler = () => {}, more = {}, node = 'a') =>
      queues[node].work((payload, context) => {
        runs.push({ payload, node, atMs: world.nowMs, ...context })
        return handler(payload, context)
      }, more),
    ran: async (ms = 100) => {
      await world.advance(ms)
      return runs.map(({ payload }) => payload)
    },
  }
}

const range = (count) => Array.from({ length: count }, (_, i) => i)
const never = () => new Promise(() => {})
const fail = () => {
  throw new Error('no luck')
}
const gapsOf = (runs) => runs.slice(1).map(({ atMs }, i) => Math.round((atMs - runs[i].atMs) / 100) * 100)
const NONE = { waiting: 0, delayed: 0, active: 0, dead: 0, completed: 0 }

test('a worker runs each job once, with a copy of its payload (Q1)', async (t) => {
  const { queues, during, work, ran, counts, log } = await start()
  const payload = { to: new Set(['ada']), at: new Date(5) }
  const added = [queues.a.add(payload), queues.a.add(undefined), queues.a.add('x'.repeat(5_000))]
  payload.to.clear()
  await during(Promise.all(added))
  work()
  t.deepEqual(await ran(), [{ to: new Set(['ada']), at: new Date(5) }, undefined, 'x'.repeat(5_000)])
  t.deepEqual([await counts(), log], [{ ...NONE, completed: 3 }, []])
})

for (const hasEngine of [false, true]) {
  const where = hasEngine ? 'on an engine' : 'on the embedded store'

  slowTest(`jobs start by priority across partitions, and delayed jobs on time, ${where} (Q5)`, async (t) => {
    const { add, work, ran, call, world } = await start({}, { hasEngine })
    const priorities = [3, -100, 100, 0, 7, -2, 50, 1]
    await add(...priorities.map((priority) => [priority, { priority, id: `p${priority}` }]))
    await add(['late', { delayMs: 5_000, priority: -100 }])
    await world.advance(1_000)
    const { counts, oldest } = await call('status')
    t.deepEqual([counts, Math.round(oldest.waitedMs / 500)], [{ ...NONE, waiting: 8, delayed: 1 }, 2])
    work()
    t.deepEqual(await ran(3_500), [-100, -2, 0, 1, 3, 7, 50, 100])
    t.is((await ran(600)).at(-1), 'late')
  })

  slowTest(`a group keeps its order through retries, delays, removals and dead letters, ${where} (Q4)`, async (t) => {
    const { add, work, ran, call, counts } = await start({ attempts: 2 }, { hasEngine })
    const group = 'ada'
    await add(
      ['removed first', { group, id: 'x' }],
      ['flaky', { group }],
      ['urgent', { group, priority: -5 }],
      ['removed', { group, id: 'y' }],
      ['broken', { group, id: 'broken', delayMs: 3_000 }],
      ['last', { group }],
    )
    const remove = (id) => call('remove', { id, group })
    t.deepEqual([await remove('y'), await remove('x'), await remove('x')], [true, true, false])
    work((name, { attempt }) => (name === 'broken' || (name === 'flaky' && attempt === 1)) && fail(), {
      concurrency: 9,
    })
    await ran()
    await add(['other', { group: 'ad' }])
    t.deepEqual(await ran(5_000), ['flaky', 'other', 'flaky', 'urgent', 'broken', 'broken', 'last'])
    t.deepEqual(await counts(), { ...NONE, dead: 1, completed: 4 })
  })
}

slowTest('an id prevents duplicates until keepIdsMs after the job is completed (Q2)', async (t) => {
  const { add, work, ran } = await start({ keepIdsMs: 5_000 })
  const id = '__proto__'
  const news = async (...jobs) => (await add(...jobs)).map(({ isNew }) => isNew)
  t.deepEqual(await news([1, { id }], [1, { id }]), [true, false])
  work()
  await ran(4_000)
  t.deepEqual(await news([1, { id }]), [false])
  await ran(2_100)
  t.deepEqual([await news([4, { id }]), await ran()], [[true], [1, 4]])
})

slowTest('remove finds a job by its id and its group, also if the id is generated', async (t) => {
  const { add, call, work, ran } = await start()
  const jobs = await add(...[undefined, 'a', 'b'].map((group) => [group, { id: 'sync', group }]))
  for (const options of [{}, {}, { group: 'a' }]) jobs.push(...(await add(['generated', options])))
  await t.throwsAsync(call('remove', 'sync'), { message: /"job" must be an object with its id and group/ })
  for (const job of [{ id: 'sync' }, jobs[1], ...jobs.slice(3)]) t.true(await call('remove', job))
  work()
  t.deepEqual(await ran(), ['b'])
})

slowTest('a queue spreads a bulk of jobs over its partitions, and holds more than one of them could', async (t) => {
  const { add, work, ran } = await start({ maxPartitionJobs: 100 })
  await add(...range(800).map((i) => [i]))
  work(undefined, { concurrency: 64 })
  t.deepEqual(
    (await ran(1_000)).sort((a, b) => a - b),
    range(800),
  )
})

slowTest('each partition has its own shard, so a backlog moves no jobs', async (t) => {
  const { add, world, stores, during } = await start({ shards: undefined, maxShardBytes: 10_000 })
  await add(...range(800).map((i) => [i]))
  await world.advance(20_000)

  t.is((await during(stores.a.status())).keyspaces['queue-jobs'].shards, 8)
})

slowTest('a failing job backs off, becomes a dead letter, and runs again after retry (Q5)', async (t) => {
  const { add, work, ran, runs, call, all, counts, log } = await start({
    attempts: 4,
    backoff: { minMs: 500, maxMs: 1_500 },
  })
  let isFixed = false
  work((payload) => payload === 'bad' && !isFixed && fail())
  await add(['bad', { id: 'one' }])
  await ran(10_000)
  const [first, second, third] = gapsOf(runs)
  t.true(first >= 500 && first <= 600 && second >= 1_000 && second <= 1_200 && third === 1_500, `${gapsOf(runs)}`)
  t.deepEqual(
    runs.map(({ attempt }) => attempt),
    [1, 2, 3, 4],
  )
  t.like(await all('deadLetters'), [{ id: 'one', group: null, payload: 'bad', failures: 4, error: 'no luck' }])
  t.deepEqual(
    (await call('status')).failures.map(({ isDead }) => isDead),
    [true, false, false, false],
  )
  t.regex(log[0], /attempt 1 of job "one" of queue "jobs" failed/)
  isFixed = true
  t.deepEqual([await call('retry', { id: 'one' }), await call('retry', { id: 'one' })], [true, false])
  await ran()
  t.deepEqual([runs.at(-1).attempt, await counts()], [1, { ...NONE, completed: 1 }])
})

slowTest('a failed attempt leaves the status with its job, or a day after it', async (t) => {
  const { world, add, work, ran, call } = await start({ attempts: 1 })
  const failed = async () => (await call('status')).failures.map(({ id }) => id).sort()
  let isFixed = false
  work(() => isFixed || fail())
  await add([1, { id: 'removed' }], [2, { id: 'kept' }])
  await ran(1_000)
  t.deepEqual(await failed(), ['kept', 'removed'])

  await call('remove', { id: 'removed' })
  t.deepEqual(await failed(), ['kept'])

  world.setClockError('a', DAY_MS)
  await ran(70_000)
  t.deepEqual(await failed(), ['kept'])

  isFixed = true
  await call('retry', { id: 'kept' })
  await ran(1_000)
  world.setClockError('a', 2 * DAY_MS)
  await ran(70_000)
  t.deepEqual(await failed(), [])
})

slowTest('a job that hangs, or throws anything, fails alone with a clear error', async (t) => {
  const { add, work, ran, runs, all, counts } = await start({ attempts: 2 })
  const handlers = {
    hangs: never,
    null: () => Promise.reject(null),
    long: () => Promise.reject(new Error('x'.repeat(2_000_000))),
    emoji: () => Promise.reject(new Error(`x${'😀'.repeat(600)}`)),
    fine: () => () => 'a result is ignored',
  }
  await add(...Object.keys(handlers).map((id) => [id, { id }]))
  work((id) => handlers[id](), { timeoutMs: 1_000 })
  await ran(6_000)
  const dead = Object.fromEntries((await all('deadLetters')).map(({ id, failures, error }) => [id, [failures, error]]))
  t.deepEqual(dead, {
    hangs: [2, 'the job took longer than 1000 ms (timeoutMs)'],
    null: [2, 'thrown: null'],
    long: [2, 'x'.repeat(1_000)],
    emoji: [2, `x${'😀'.repeat(499)}\ud83d`],
  })
  t.is(runs.find(({ id }) => id === 'hangs').signal.reason.name, 'TimeoutError')
  t.is((await counts()).completed, 1)
})

slowTest('add rejects a bad payload or option, and the jobs beside it are added', async (t) => {
  const { queues, systems, during, counts } = await start()
  const jobs = [
    [1],
    [{ f() {} }],
    [new Uint8Array(15 * 1024 * 1024)],
    [2, { priority: 0.5 }],
    [3, { delay: 5 }],
    [4, { id: '' }],
    [5],
  ]
  const results = await during(Promise.allSettled(jobs.map((job) => queues.a.add(...job))))
  t.deepEqual(
    results.map(({ reason }) => reason?.code),
    [undefined, 'NOT_SERIALIZABLE', 'KEYSPACE_LIMIT', 'INVALID_OPTION', 'UNKNOWN_OPTION', 'INVALID_OPTION', undefined],
  )
  t.regex(results[1].reason.message, /^a job of queue "jobs" cannot be encoded: .*\.f is a function/)
  t.is((await counts()).waiting, 2)
  t.throws(() => queue(systems.a, 'two words'), { instanceOf: InvalidOptionError })
  t.throws(() => queue(systems.a, 'b', { rateLimit: { max: 1 } }), { message: /"perMs"/ })
  t.throws(() => queue(systems.a, 'b', { atempts: 1 }), { message: /attempts/ })
  t.throws(() => queue(systems.a, 'jobs'), { code: 'NAME_TAKEN' })
  t.throws(() => queues.a.work(() => {}, { concurrency: 0 }), { instanceOf: InvalidOptionError })
})

slowTest('a full partition refuses a job immediately, and accepts it when there is room', async (t) => {
  const { add: addAnywhere, work, ran, world } = await start({ maxPartitionJobs: 3, maxPartitionBytes: 3_000 })
  const add = (...jobs) => addAnywhere(...jobs.map(([payload, more]) => [payload, { ...more, group: 'one' }]))
  const large = 'x'.repeat(2_000)
  await add([large, { id: 'large' }])
  const sinceMs = world.nowMs
  await t.throwsAsync(add([large]), { instanceOf: JobQueueFullError })
  await add([1], [2])
  await t.throwsAsync(add([3]), { code: 'JOB_QUEUE_FULL', message: /at most 3 jobs/ })
  t.true(world.nowMs - sinceMs < 100)
  t.like(await add([large, { id: 'large' }]), [{ isNew: false }])
  work()
  await ran()
  await t.notThrowsAsync(add([large], [3], [4]))
})

slowTest('a scheduled job that finds its partition full is kept as a dead letter', async (t) => {
  const { add, queues, systems, during, world } = await start({ maxPartitionJobs: 1 })
  await add([1, { group: 'one' }])
  await during(queues.a.schedule('tick', 2, { everyMs: 60_000, group: 'one' }))
  await world.advance(61_000)
  const part = [...systems.a.extension(statusParts)].find(
    ({ kind, name }) => kind === 'entities' && name === 'queue-jobs',
  )
  t.like(await during(part.inspect({}, 9_000)), {
    count: 1,
    letters: [{ payload: { group: 'one' }, reason: 'refused' }],
  })
})

slowTest('the error of a full partition has the limit that applies, even if the caller has another one', async (t) => {
  const byNode = { a: { runsEntities: false }, b: { maxPartitionJobs: 1 } }
  const { add } = await start({}, { nodes: ['a', 'b'], byNode })
  await t.throwsAsync(add([1, { group: 'one' }], [2, { group: 'one' }]), { message: /at most 1 jobs/ })
})

slowTest('the largest jobs, ids and errors fit in a turn, in bulk [release]', async (t) => {
  const { add, work, ran, counts, all, queues, during, log } = await start({ attempts: 1 })
  const text = (i, length) => `${i}`.padEnd(length, '語')
  const sizeOf = (i) => (i < 60 ? 255 * 1024 : 1_000)
  const names = range(10_000).map((i) => ({ id: text(i, 128), group: text(i, 120) }))
  const together = names.filter((name) => partitionOf(name) === 0).slice(0, 1_100)
  await add(...together.map((name, i) => [new Uint8Array(sizeOf(i)), name]))
  let open = () => {}
  const gate = new Promise((resolve) => (open = resolve))
  work(() => gate.then(() => Promise.reject(new Error(text(0, 1_000)))), { concurrency: 2_000 })
  t.is((await ran(500)).length, 1_000)
  open()
  await ran(1_000)
  t.deepEqual([await counts(), (await all('deadLetters')).length], [{ ...NONE, dead: 1_100 }, 1_100])
  t.deepEqual(
    log.filter((line) => !line.startsWith('attempt 1')),
    [],
  )
  t.true(await during(queues.a.retry(together[0])))
})

slowTest('a burst of large jobs is sent one MiB at a time, and a later remove stays behind it', async (t) => {
  const { queues, during } = await start()
  const added = range(12).map((i) => queues.a.add(new Uint8Array(255 * 1024), { id: `${i}`, group: 'one' }))
  const status = Promise.resolve().then(() => queues.a.status())
  const removed = queues.a.remove({ id: '11', group: 'one' })
  t.like(await during(Promise.all([status, removed, ...added])), [{ counts: { waiting: 5 } }, true])
})

slowTest('the log and the status name the group of a failed job', async (t) => {
  const { add, work, ran, call, log } = await start()
  await add([1, { id: 'sync', group: 'ada' }])
  work(fail)
  await ran()
  t.like((await call('status')).failures, [{ id: 'sync', group: 'ada' }])
  t.regex(log[0], /job "sync" in group "ada" of queue "jobs" failed/)
})

slowTest('workers on all nodes share the jobs within their concurrency and the rate limit (Q6)', async (t) => {
  const nodes = ['a', 'b', 'c']
  const { add, work, ran, runs, sleep } = await start({ shards: 3, rateLimit: { max: 10, perMs: 1_000 } }, { nodes })
  await add(...range(50).map((i) => [i]))
  for (const node of nodes) work(() => sleep(300, node), { concurrency: 2 }, node)
  t.is((await ran(5_000)).length, 50)
  t.true(runs.slice(10).every(({ atMs }, i) => atMs - runs[i].atMs >= 990))
  for (const node of nodes) {
    const own = runs.filter((run) => run.node === node)
    t.true(own.length > 10 && own.slice(2).every(({ atMs }, i) => atMs - own[i].atMs >= 300))
  }
})

slowTest('the job of a crashed worker goes to another one, and a long job keeps its lease (Q1, Q3)', async (t) => {
  const { add, work, ran, runs, world, counts, sleep } = await start({ attempts: 1 }, { nodes: ['a', 'b', 'c'] })
  work(never, { leaseMs: 6_000 }, 'b')
  await add(['x'])
  await ran()
  work(() => sleep(10), {}, 'a')
  t.is((await ran(20_000)).length, 1)
  world.crash('b')
  await ran(12_000)
  t.like(runs, [{ node: 'b' }, { node: 'a', attempt: 1, id: runs[0].id }])
  t.deepEqual(await counts(), { ...NONE, completed: 1 })
})

slowTest('a job that crashes each of its workers becomes a dead letter', async (t) => {
  const { add, work, ran, world, all, during } = await start({ maxStalls: 1 })
  await add(['poison'])
  for (const count of [1, 2]) {
    work(never, { leaseMs: 1_000 })
    t.is((await ran(3_000)).length, count)
    world.crash('a')
    await during(world.boot('a'))
  }
  await ran(3_000)
  t.regex((await all('deadLetters'))[0].error, /^the job has stalled 2 times/)
})

slowTest('a worker that is cut off aborts its job before another worker starts it (Q3)', async (t) => {
  const { add, work, ran, runs, world } = await start({}, { nodes: ['a', 'b', 'c'] })
  work(never, { leaseMs: 2_000 }, 'b')
  await add(['x'])
  await ran()
  let wasAborted = false
  work(() => (wasAborted = runs[0].signal.aborted))
  world.network.partition([['a', 'c'], ['b']])
  await ran(40_000)
  t.true(wasAborted)
})

for (const what of ['worker', 'system'])
  slowTest(`a ${what} that stops finishes its running jobs, and leaves the others (Q7)`, async (t) => {
    const { add, work, ran, sleep, world, during, counts, log } = await start({}, { nodes: ['a', 'b', 'c'] })
    await add(...range(5).map((i) => [i]))
    const worker = work(() => sleep(2_000, 'b'), { concurrency: 2 }, 'b')
    await ran(500)
    await during(what === 'worker' ? worker.stop() : world.stop('b'))
    t.deepEqual([await counts(), (await ran()).length], [{ ...NONE, waiting: 3, completed: 2 }, 2])
    t.deepEqual(
      log.filter((line) => line.includes('queue "jobs"')),
      [],
    )
  })

for (const hasEngine of [false, true])
  slowTest(`a node that stops finishes long jobs, and returns longer ones, engine: ${hasEngine} (Q7)`, async (t) => {
    const { add, work, ran, runs, sleep, world, during, counts, log } = await start({ maxStalls: 0 }, { hasEngine })
    await add([20_000, { priority: -1 }], [60_000])
    work((ms) => sleep(ms), { concurrency: 2 })
    await ran()
    await during(world.stop('a'))
    t.deepEqual(
      runs.map(({ signal }) => signal.aborted),
      [false, true],
    )
    t.regex(log.join('\n'), /^job .* is aborted: .*stopTimeoutMs$/)
    await during(world.boot('a'))
    t.deepEqual(await counts(), { ...NONE, waiting: 1, completed: 1 })
  })

slowTest('a node that cannot save an outcome reports that, and does not wait for its lease to stop', async (t) => {
  const { add, work, ran, sleep, world, during, log } = await start({}, { nodes: ['a', 'b', 'c'] })
  await add([1])
  work(() => sleep(1_000))
  await ran()
  for (const node of 'bc') world.crash(node)
  const sinceMs = world.nowMs
  await during(world.stop('a'))
  t.true(world.nowMs - sinceMs < 10_000)
  t.regex(log.join('\n'), /has stopped with 1 unsaved outcome/)
})

slowTest('jobs wait in the queue for a distant start of the rate limit, which no restart postpones (Q6)', async (t) => {
  const { add, work, ran, during, counts } = await start({ rateLimit: { max: 1, perMs: 20_000 } })
  await add([1], [2], [3])
  for (let i = 0; i < 3; i++) {
    const worker = work(undefined, { concurrency: 9 })
    await ran()
    t.deepEqual(await counts(), { ...NONE, waiting: 2, completed: 1 })
    await during(worker.stop())
  }
  work()
  await add(['urgent', { priority: -1 }])
  t.deepEqual(await ran(19_500), [1])
  t.deepEqual(await ran(1_000), [1, 'urgent'])
})

slowTest('a clock that is set back stops neither the rate limit nor a group (Q6)', async (t) => {
  const { add, work, ran, runs, world, call } = await start({ rateLimit: { max: 1, perMs: 5_000 } })
  world.setClockError('a', DAY_MS)
  await add(...range(3).map((i) => [i, { group: 'ada' }]))
  work()
  t.deepEqual(await ran(), [0])
  world.setClockError('a', 0)
  t.is((await call('status')).oldest.waitedMs, 0)
  t.deepEqual(await ran(17_000), [0, 1, 2])
  t.true(gapsOf(runs).every((ms) => ms >= 5_000))
})

slowTest('an idle worker sends no requests, and starts a new job immediately', async (t) => {
  const { add, work, ran, systems } = await start()
  const part = [...systems.a.extension(statusParts)].find(({ kind }) => kind === 'entities')
  const asks = () => part.read().requests.ask.durations.counts.reduce((sum, count) => sum + count)
  await add(['next month', { delayMs: 30 * DAY_MS }])
  work()
  await ran()
  const before = asks()
  await ran(100_000)
  t.is(asks(), before)
  await add(['now'])
  t.deepEqual(await ran(20), ['now'])
})

slowTest('a schedule adds one job at each time, however often it is set, until it is deleted', async (t) => {
  const { call, work, ran, runs, all } = await start()
  const options = { cron: '*/10 * * * * *', group: 'reports' }
  work()
  for (const payload of ['old', 'new']) await call('schedule', 'report', payload, options)
  await t.throwsAsync(call('schedule', 'report', 0, { cron: 'daily' }), {
    instanceOf: InvalidOptionError,
    message: /^schedule: option "cron" must be a cron pattern/,
  })
  await t.throwsAsync(call('schedule', 'other', 0, { cron: '* * * * *', timeZone: 'Nowhere' }), {
    code: 'INVALID_OPTION',
    message: /Nowhere/,
  })
  t.deepEqual(await all('schedules'), [{ id: 'report', cron: options.cron, timeZone: 'UTC' }])
  t.deepEqual(
    [await ran(30_000), gapsOf(runs)],
    [
      ['new', 'new', 'new'],
      [10_000, 10_000],
    ],
  )
  t.regex(runs[0].id, /^report@\d{4}-.*0\.000Z$/)
  t.deepEqual([await call('unschedule', 'report'), await call('unschedule', 'report')], [true, false])
  t.deepEqual([(await ran(30_000)).length, await all('schedules')], [3, []])
})

slowTest('the options of one process apply in all partitions, if the others pass none', async (t) => {
  const byNode = { b: { attempts: 5, backoff: { minMs: 10, maxMs: 10 }, rateLimit: { max: 20, perMs: 1_000 } } }
  const { add, work, ran, runs, log, world } = await start({ shards: 8 }, { nodes: ['a', 'b', 'c'], byNode })
  await world.advance(5_000)
  await add(...range(16).map((i) => [i, { id: `${i}` }]))
  work(fail, { concurrency: 16 })
  t.is((await ran(10_000)).length, 80)
  t.true(runs.slice(20).every(({ atMs }, i) => atMs - runs[i].atMs > 900))
  t.regex(log.join('\n'), /"attempts" is 3 here, and 5 in the store.*opened it without options/)
})

slowTest('different options replace the stored ones everywhere, and both processes report that', async (t) => {
  const byNode = { a: { attempts: 1 }, b: { attempts: 1 }, c: { attempts: 1 } }
  const { add, work, ran, log, world, during } = await start({ shards: 8 }, { nodes: ['a', 'b', 'c'], byNode })
  work(fail, { concurrency: 16 })
  await add(['first'])
  await ran(5_000)
  const reports = () => log.filter((line) => line.includes('different options'))
  t.deepEqual(reports(), [])
  byNode.c = { attempts: 2 }
  await during(world.stop('c').then(() => world.boot('c')))
  await ran(10_000)
  await add(...range(16).map((i) => [i, { id: `${i}` }]))
  t.is((await ran(10_000)).length, 33)
  t.regex(reports()[0], /"attempts" is 2 here, and 1 in the store\): this process has replaced/)
  t.regex(reports()[1], /"attempts" is 1 here, and 2 in the store\): another process has replaced/)
})

slowTest('a script keeps the options that it omits, and a worker resets all of them but keepMs', async (t) => {
  const byNode = { a: { attempts: 5, keepMs: DAY_MS, maxPartitionJobs: 1 } }
  const { add, work, ran, call, world, during, log } = await start({}, { byNode })
  work(() => 'kept')
  const [job] = await add(['first'])
  await ran()
  byNode.a = { attempts: 5 }
  await during(world.stop('a').then(() => world.boot('a')))
  const later = ['later', { group: 'g', delayMs: DAY_MS }]
  await add(later)
  await ran(2_000)
  await t.throwsAsync(add(later), { code: 'JOB_QUEUE_FULL' })
  t.regex(log.join('\n'), /"keepMs" is the default here.*has omitted them/)

  work()
  await ran(2_000)
  await add(later)
  t.is(await call('result', job), 'kept')
})

async function privateQueue(role) {
  const runtime = manualRuntime()
  const log = []
  const transport = { listen: async () => '', dial: never, close: async () => {} }
  const more = { runtime, transport, role, seeds: ['server'], log: (_, __, line) => void log.push(line) }
  return { runtime, log, jobs: queue(await createSystem({ name: 'script', ...more }), 'jobs') }
}

test('a node that is no member warns of its private queue, and keeps its jobs for a later worker of its own', async (t) => {
  const { runtime, log, jobs } = await privateQueue('node')
  t.regex(log.join('\n'), /"queue-jobs" is private to this process/)
  await within(runtime, jobs.schedule('x', 1, { cron: '0 3 1 1 *' }))
  await within(runtime, jobs.add(2))
  t.is(log.filter((line) => /are lost when this process ends, unless it calls work/.test(line)).length, 1)
  t.is(await within(runtime, new Promise((resolve) => jobs.work(resolve))), 2)
})

test('a client adds jobs to its private queue only for its own worker', async (t) => {
  const { runtime, jobs } = await privateQueue('client')
  await t.throwsAsync(within(runtime, jobs.add(1)), { message: /"system" must be a member of the cluster/ })
  await t.throwsAsync(within(runtime, jobs.schedule('x', 1, { cron: '* * * * *' })), { instanceOf: InvalidOptionError })
  const added = jobs.add(2)
  t.is(await within(runtime, new Promise((resolve) => jobs.work(resolve))), 2)
  t.true((await added).isNew)
})

slowTest(
  'a queue with options and a worker stays empty until its first job, so a backup can be restored',
  async (t) => {
    const source = await start({ attempts: 5 })
    await source.add(['saved'])
    const chunks = []
    const collect = async () => {
      for await (const chunk of source.stores.a.backup()) chunks.push(chunk)
    }
    await source.during(collect())
    const { work, ran, during, stores } = await start({ attempts: 5 })
    work()
    await ran(1_000)
    await during(stores.a.restore(() => chunks))
    t.deepEqual(await ran(15_000), ['saved'])
  },
)

slowTest('a member warns if it creates a queue alone because its seeds do not respond', async (t) => {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  const log = []
  world.add('server', async () => {})
  world.add('script', async (node) => {
    const options = { seeds: node.others, membership: true, log: (_, __, line) => void log.push(line) }
    queue(await node.createSystem(options), 'jobs')
  })
  await world.start()
  await world.advance(10_000)
  t.is(log.filter((line) => /"queue-jobs" is created on this node alone/.test(line)).length, 1)
})

slowTest('a job that always blocks its process for longer than the lease becomes a dead letter', async (t) => {
  const { add, work, ran, world, counts } = await start({ maxStalls: 1 })
  await add(['blocks'])
  work(never, { leaseMs: 1_000 })
  for (const count of [1, 2]) {
    t.is((await ran()).length, count)
    world.pause('a')
    await world.advance(2_000)
    world.resume('a')
  }
  t.deepEqual([(await ran()).length, await counts()], [2, { ...NONE, dead: 1 }])
})

slowTest('the jobs beside one that crashes each of its workers are completed', async (t) => {
  const { add, work, ran, runs, sleep, world, during, counts } = await start()
  await add(...range(8).map((i) => [i]))
  for (let crashes = 0; crashes < 4; crashes++) {
    runs.length = 0
    work(() => sleep(200), { concurrency: 8, leaseMs: 10_000 })
    for (let i = 0; i < 300 && !(await ran()).includes(0); i++);
    world.crash('a')
    await during(world.boot('a'))
  }
  work()
  await ran(30_000)
  t.deepEqual(await counts(), { ...NONE, dead: 1, completed: 7 })
})

slowTest('a worker that its handler stops starts none of the jobs that it got with that one (Q7)', async (t) => {
  const { add, work, ran, counts } = await start()
  await add([1], [2], [3])
  const worker = work(() => void worker.stop(), { concurrency: 24 })
  t.deepEqual([await ran(), await counts()], [[1], { ...NONE, waiting: 2, completed: 1 }])
})

slowTest('processes that each add one job use several partitions', async (t) => {
  const { add, world, during } = await start({ maxPartitionJobs: 3 })
  for (const i of range(4)) {
    await t.notThrowsAsync(add([i]))
    await during(world.stop('a'))
    await during(world.boot('a'))
  }
})
