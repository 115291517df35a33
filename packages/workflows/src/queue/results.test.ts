// [slow]
// Results, progress, cancellation, pauses, debouncing and the order of dead letters, on virtual time.
import { createSystem } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { JobError, queue } from '../index.ts'
import { FinalError } from '../thrown.ts'

const range = (count) => Array.from({ length: count }, (_, i) => i)
const never = () => new Promise(() => {})

async function start(options = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const jobs = queue(system, 'jobs', { shards: 1, ...options })
  const done = (work) => within(runtime, work)
  const collect = async (items) => {
    const found = []
    for await (const item of items) found.push(item)
    return found
  }
  const part = [...system.extension(statusParts)].find(({ kind }) => kind === 'queue')
  return {
    runtime,
    jobs,
    done,
    all: (items) => done(collect(items)),
    shown: async (query) => (await done(part.inspect({ show: 'jobs', ...query }, 5_000))).map(({ id }) => id),
  }
}

test('result waits through a retry and a long delay, and is kept for keepMs', async (t) => {
  const { runtime, jobs, done, all } = await start({ keepMs: 5_000, backoff: { minMs: 10 } })
  jobs.work((n, { attempt }) => (attempt === 1 ? Promise.reject(new Error('busy')) : new Set([2 * n])))
  const job = await done(jobs.add(21, { delayMs: 12_000 }))
  const result = jobs.result(job)
  await t.throwsAsync(done(jobs.result(job, { timeoutMs: 100 })), { code: 'JOB', message: /timeoutMs/ })
  await runtime.advance(12_500)

  t.deepEqual([await result, await done(jobs.result(job))], [new Set([42]), new Set([42])])
  t.like(await done(jobs.get(job.id)), { status: 'completed', payload: 21, result: new Set([42]), failures: 1 })
  t.like(await all(jobs.list({ status: 'completed' })), [{ id: job.id }])
  await runtime.advance(6_000)
  t.is((await t.throwsAsync(done(jobs.result(job)))).reason, 'not-found')
})

test('result rejects for a dead letter, which keeps the stack and the fields of its error', async (t) => {
  const { jobs, done, all } = await start({ keepMs: 5_000, attempts: 1 })
  jobs.work((isPlain) => Promise.reject(isPlain ? { status: 429, message: 'slow down' } : new RangeError('too far')))
  const error = await t.throwsAsync(done(jobs.add(false).then((job) => jobs.result(job))), { instanceOf: JobError })
  await t.throwsAsync(done(jobs.add(true, { id: 'plain' }).then((job) => jobs.result(job))))

  t.like(error, { reason: 'failed', cause: { name: 'RangeError', message: 'too far' } })
  t.regex((await all(jobs.deadLetters())).find(({ payload }) => !payload).cause.stack, /results\.test/)
  t.like(await done(jobs.get('plain')), { error: 'slow down', cause: { fields: { status: 429 } } })
})

test('a FinalError makes a job a dead letter in its first attempt', async (t) => {
  const { runtime, jobs, done } = await start()
  jobs.work(() => Promise.reject(new FinalError('no such mailbox')), { retryIf: () => true })
  await done(jobs.add(0, { id: 'x' }))
  await runtime.advance(100)

  t.like(await done(jobs.get('x')), { status: 'dead', failures: 1 })
})

test('a result that cannot be kept repeats no job, and its error says why', async (t) => {
  const { jobs, done } = await start({ keepMs: 5_000 })
  const values = [() => {}, new Uint8Array(2 * 1024 * 1024)]
  jobs.work((i) => values[i])
  const run = (i) => done(jobs.add(i).then((job) => jobs.result(job)))

  await t.throwsAsync(run(0), { message: /completed without its result: .*is a function/ })
  await t.throwsAsync(run(1), { message: /completed without its result: .*at most 1048576/ })
  t.like(await done(jobs.status()), { counts: { completed: 2 }, failures: { length: 0 } })
  const plain = await start()
  await t.throwsAsync(plain.done(plain.jobs.result({ id: 'x' })), { message: /pass the option "keepMs"/ })
})

test('a full history drops its oldest jobs, and remove or a new job with the id deletes one', async (t) => {
  const { jobs, done, all } = await start({ keepMs: 60_000, keepIdsMs: 0, maxPartitionJobs: 3 })
  const group = 'g'
  const kept = async () => (await all(jobs.list({ status: 'completed' }))).map(({ id }) => id)
  jobs.work((id) => id)
  for (const id of 'abcde') await done(jobs.add(id, { id, group }).then((job) => jobs.result(job)))
  t.deepEqual(await kept(), ['e', 'd', 'c'])

  t.true(await done(jobs.remove({ id: 'd', group })))
  await done(jobs.add('again', { id: 'e', group, delayMs: 1_000 }))
  t.deepEqual([await kept(), await done(jobs.result({ id: 'e', group }))], [['c'], 'again'])
})

test('get returns the latest progress, and finds a job of a group by its id', async (t) => {
  const { runtime, jobs, done } = await start()
  const contexts = []
  jobs.work((_, own) => contexts.push(own) && never())
  await done(jobs.add('video', { id: 'one', group: 'ada' }))
  await runtime.advance(10)
  const [context] = contexts
  for (const percent of [10, 20]) context.publish({ percent })
  await runtime.advance(300)

  t.like(await done(jobs.get('one')), { group: 'ada', status: 'active', progress: { percent: 20 } })
  t.deepEqual([await done(jobs.get({ id: 'one' })), await done(jobs.get('on'))], [null, null])
  t.throws(() => context.publish('x'.repeat(5_000)), { code: 'KEYSPACE_LIMIT' })
})

test('cancel aborts an active job before the next one of its group starts, and frees its id (Q3)', async (t) => {
  const { runtime, jobs, done } = await start({ keepMs: 5_000 })
  const group = 'g'
  const signals = []
  const events = []
  const handle = (text, { signal }) => {
    events.push(`${text} beside ${signals.filter(({ aborted }) => !aborted).length}`)
    if (text === 'slow') return signals.push(signal) && never()
  }
  jobs.work(handle, { concurrency: 5, onFailed: () => events.push('failed') })
  const [slow, waiting] = await done(Promise.all(['slow', 'waiting', 'next'].map((id) => jobs.add(id, { id, group }))))
  await runtime.advance(10)
  const result = jobs.result(slow).catch((error) => error)
  const calls = [
    jobs.cancel(waiting),
    jobs.cancel(slow, 'too slow'),
    jobs.cancel(slow),
    jobs.add('again', { id: 'slow', group }),
  ]
  t.like(await done(Promise.all(calls)), [true, true, false, { isNew: true }])
  await runtime.advance(50)

  t.deepEqual(events, ['slow beside 0', 'next beside 0', 'again beside 0'])
  t.regex(signals[0].reason.message, /is cancelled: too slow$/)
  t.like(await result, { reason: 'cancelled' })
  t.is((await t.throwsAsync(done(jobs.result(waiting)))).reason, 'cancelled')
  t.like(await done(jobs.status()), { counts: { active: 0, dead: 0, completed: 2 } })
})

test('a pause with forMs holds all jobs for that time, and shortens no other pause', async (t) => {
  const { runtime, jobs, done } = await start()
  let starts = 0
  jobs.work(async (_, { postpone }) => {
    if (++starts > 1) return
    await Promise.all([jobs.pause({ forMs: 3_000 }), jobs.pause({ forMs: 1_000 })])
    postpone(0)
  })
  await done(Promise.all(range(8).map((i) => jobs.add(i, { id: `${i}` }))))
  await runtime.advance(2_900)
  t.deepEqual([starts, typeof (await done(jobs.status())).pausedUntilMs], [1, 'number'])
  await runtime.advance(200)
  t.is(starts, 9)

  await done(Promise.all([jobs.pause(), jobs.pause({ forMs: 100 }), jobs.add(9)]))
  await runtime.advance(1_000)
  t.is(starts, 9)
})

test('a debounced job starts after maxWaitMs, although it is replaced all the time', async (t) => {
  const { runtime, jobs, done } = await start()
  const ran = []
  jobs.work((i) => ran.push(i))
  for (const i of range(12)) {
    await done(jobs.add(i, { id: 'x', debounceMs: 200, maxWaitMs: 450 }))
    await runtime.advance(100)
  }
  await runtime.advance(200)

  t.deepEqual(ran, [4, 9, 11])
  await t.throwsAsync(jobs.add(0, { id: 'x', maxWaitMs: 1 }), { message: /"debounceMs" must be set/ })
  await t.throwsAsync(jobs.add(0, { debounceMs: 1 }), { message: /"id" must be set/ })
})

test('a debounced job keeps its place in a backlog after maxWaitMs', async (t) => {
  const { runtime, jobs, done } = await start()
  const debounce = (text) => done(jobs.add(text, { id: 'x', group: 'g', debounceMs: 50, maxWaitMs: 100 }))
  await debounce('old')
  await done(jobs.add('later', { group: 'g' }))
  await runtime.advance(200)
  await debounce('new')
  const ran = []
  jobs.work((text) => ran.push(text))
  await runtime.advance(100)

  t.deepEqual(ran, ['new', 'later'])
})

for (const how of ['each', 'each without a status', 'deadLetters'])
  slowTest(`dead letters that ${how} retries keep the order of their group (Q8)`, async (t) => {
    const { runtime, jobs, done, all } = await start({ attempts: 1 })
    const count = how === 'each' ? 510 : 12
    const ran = []
    let isDown = true
    jobs.work((i) => (isDown ? Promise.reject(new Error('down')) : ran.push(i)))
    const [first] = await done(Promise.all(range(count).map((i) => jobs.add(i, { group: 'g' }))))
    await runtime.advance(1_000)
    // The first job now is the latest dead letter.
    await done(jobs.retry(first))
    await runtime.advance(100)
    isDown = false
    if (how === 'deadLetters') for (const job of await all(jobs.deadLetters())) await done(jobs.retry(job))
    else await done(jobs.each(how === 'each' ? { status: 'dead' } : {}, (job) => jobs.retry(job)))
    await runtime.advance(1_000)

    t.deepEqual(ran, range(count))
  })

test('a console lists waiting and delayed jobs in the order of their starts, in pages', async (t) => {
  const { runtime, jobs, done, shown } = await start()
  for (const [id, options] of Object.entries({
    first: { group: 'g' },
    blocked: { group: 'g' },
    second: {},
    urgent: { priority: -1 },
    late: { delayMs: 9_000 },
    soon: { delayMs: 5_000 },
  })) {
    await done(jobs.add(0, { id, ...options }))
    await runtime.advance(10)
  }

  t.deepEqual(await shown({ status: 'waiting' }), ['urgent', 'first', 'second', 'blocked'])
  t.deepEqual(await shown({ status: 'waiting', skip: '1', limit: '2' }), ['first', 'second'])
  t.deepEqual(await shown({ status: 'delayed' }), ['soon', 'late'])
})

test('a schedule with overlap "skip" adds no job while its previous one is open', async (t) => {
  const { runtime, jobs, done, all } = await start()
  await done(jobs.schedule('poll', 'news', { everyMs: 10_000, overlap: 'skip' }))
  await runtime.advance(35_000)
  t.like(await all(jobs.schedules()), [{ skipped: 2 }])
  let count = 0
  jobs.work(() => void count++)
  await runtime.advance(20_000)
  t.is(count, 3)
})

test('the delay of a debounced job counts from its add, also while the job with its id is active', async (t) => {
  const { runtime, jobs, done } = await start()
  const started = []
  let finish = () => {}
  jobs.work((n) => started.push(n) === 1 && new Promise((resolve) => (finish = resolve)))
  await done(jobs.add(1, { id: 'x' }))
  await runtime.advance(100)
  await done(jobs.add(2, { id: 'x', debounceMs: 3_000 }))
  await runtime.advance(2_000)
  finish()
  await runtime.advance(900)
  t.deepEqual(started, [1])

  await runtime.advance(200)
  t.deepEqual(started, [1, 2])
})

test('get finds a completed job by its id, also if one with that id was cancelled in another group', async (t) => {
  const { jobs, done } = await start({ keepMs: 60_000, keepIdsMs: 0 })
  const groups = range(40).map((i) => `g${10 + i}`)
  const last = groups.pop()
  jobs.work((n) => n)
  await done(Promise.all(groups.map((group) => jobs.add(1, { id: 'x', group, delayMs: 9_000 }))))
  await done(Promise.all(groups.map((group) => jobs.cancel({ id: 'x', group }))))
  await done(jobs.add(2, { id: 'x', group: last }).then((job) => jobs.result(job)))

  t.like(await done(jobs.get('x')), { group: last, result: 2 })
})
