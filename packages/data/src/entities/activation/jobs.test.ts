// The section "Jobs and retries" of docs/entities.md.
import { DataCodec } from '@troupe/core/internal/network'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { job, query } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { EntityRow } from '../row/entity-row.ts'

/** An entity whose job `work` and alarm `ring` call `hooks`. `attempts` has the context and the time of each start of the job. */
async function start(hooks = {}, options = {}) {
  const attempts = []
  const agent = (ctx, node) => {
    const state = ctx.state({ log: [] })
    const note = (line) => state.log.push(line)
    const sleep = (ms) => new Promise((resolve) => cluster.systems.get(node).after(ms, resolve))
    return {
      start: ([payload, more] = []) => ctx.job('work', payload, more),
      alarm: ([name, time, payload]) => ctx.alarm(name, time, payload),
      many: (count) => Array.from({ length: count }, (_, i) => ctx.alarm('ring', { afterMs: 1e6, id: `${i}` })).length,
      startAndThrow: () => ctx.job('work') ?? JSON.parse(''),
      cancel: (id) => ctx.cancel('work', id),
      forget: ctx.forget,
      log: query(() => state.log),
      alarms: query(ctx.alarms),
      gaveUp: note,
      ring: (payload) => (hooks.ring ?? note)(payload),
      work: job((payload, context) => {
        attempts.push({ ...context, node, atMs: ctx.clock.now() })
        return (hooks.work ?? twoSteps)({ payload, note, sleep, ctx, ...context })
      }),
    }
  }
  const cluster = await EntityCluster.start({ agent }, { idleMs: 1, ...options })
  const ask = (...request) => cluster.ask('x', ...request)
  const logAfter = (ms) => cluster.world.advance(ms).then(() => ask('log'))
  return { cluster, ask, logAfter, attempts }
}

async function twoSteps({ payload, note, sleep, commit }) {
  await commit(() => note(`begin ${payload}`))
  await sleep(60_000)
  return () => note(`end ${payload}`)
}

const fail = () => {
  throw new Error('no luck')
}

const gapsOf = (times) => times.slice(1).map((atMs, i) => Math.round((atMs - times[i]) / 50) * 50)

slowTest('a job runs beside the mailbox, outlasts idleMs, and changes the state through turns (E10)', async (t) => {
  const { cluster, ask, logAfter, attempts } = await start({}, { idleMs: 400 })
  await ask('start', ['a'])
  t.deepEqual(await logAfter(10_000), ['begin a'])
  t.like(await ask('alarms'), [{ name: 'work', id: null, payload: 'a', isRunning: true }])
  t.is(cluster.regionOf().residents.counts().overdueAlarms, 0)
  t.deepEqual([await logAfter(51_000), await ask('alarms'), attempts.length], [['begin a', 'end a'], [], 1])
  await cluster.world.advance(2_000)
  t.deepEqual([cluster.regionOf().residents.counts().active, await cluster.rows(), cluster.log], [0, 1, []])
})

test('a job starts only if its turn is saved (E2)', async (t) => {
  const { cluster, ask, logAfter, attempts } = await start()
  await ask('startAndThrow')
  const { shards } = cluster.regionOf().type
  shards.write = () => new Promise(() => {})
  void cluster.send('x', 'start')
  await cluster.world.advance(1_000)
  await cluster.restart()
  t.deepEqual([await logAfter(3_000), attempts], [[], []])
})

slowTest('a job starts again on another node without a message, and its last turn takes effect once', async (t) => {
  const { cluster, ask, logAfter, attempts } = await start({}, { nodes: ['a', 'b', 'c'], idleMs: 60_000 })
  const work = ['a', { attempts: 1 }]
  await ask('start', work)
  await cluster.world.advance(500)
  const [{ node, commit, signal }] = attempts
  const others = [...cluster.systems.keys()].filter((other) => other !== node)
  cluster.world.network.partition([[node], others])
  await cluster.world.advance(5_000)
  t.like(attempts, [{ attempt: 1 }, { attempt: 1 }])
  const stale = commit(() => {}).catch((error) => error.name)
  cluster.world.network.heal()
  t.deepEqual([await cluster.during(stale), signal.aborted], ['AbortError', true])
  t.deepEqual(
    (await logAfter(80_000)).filter((line) => line === 'end a'),
    ['end a'],
  )
})

slowTest('a restart of its entity aborts a job, and starts it again without counting an attempt', async (t) => {
  const { ask, logAfter, attempts } = await start({}, { idleMs: 60_000 })
  await ask('start', ['a', { attempts: 1 }])
  await logAfter(100)
  await ask('startAndThrow')
  t.deepEqual(await logAfter(65_000), ['begin a', 'begin a', 'end a'])
  t.deepEqual(
    attempts.map(({ signal }) => signal.reason.message),
    [
      'the job "work" was interrupted because its entity restarted or moved',
      'the job "work" has already finished, or was cancelled or replaced',
    ],
  )
})

slowTest('a job that keeps making its entity restart repeats with a growing delay', async (t) => {
  const work = ({ ctx }) => ctx.entity({ id: 'agent' }, 'x').ask('startAndThrow')
  const { cluster, ask, attempts } = await start({ work }, { idleMs: 60_000 })
  await ask('start', ['a', { attempts: 3, backoff: { minMs: 500 } }])
  await cluster.world.advance(10_000)
  const gaps = gapsOf(attempts.map(({ atMs }) => atMs))
  t.deepEqual(gaps.slice(1), [500, 1_000, 2_000, 4_000])
  t.regex(cluster.log.join(), /job "work" of .* is held back for \d+ ms: its entity restarted in its last 2 runs/)
})

slowTest('a job that has run for a minute starts again immediately after a restart of its entity', async (t) => {
  const { cluster, ask, attempts } = await start({ work: () => new Promise(() => {}) }, { idleMs: 60_000 })
  await ask('start', ['a', { backoff: { minMs: 600_000 } }])
  for (let starts = 2; starts <= 4; starts++) {
    await cluster.world.advance(61_000)
    await ask('startAndThrow')
    await cluster.world.advance(500)
    t.is(attempts.length, starts)
  }
})

test('a restart during a commit, or during the handler of an alarm, is not a failed attempt', async (t) => {
  const ended = []
  const cell = (ctx) => {
    const slowly = (name) => ctx.sleep(100).then(() => ended.push(name))
    return {
      start: (name) => {
        ctx.alarm(name, { afterMs: 0, attempts: 1 })
        ctx.task(() => ctx.sleep(50).then(fail))
      },
      ring: () => slowly('ring'),
      work: job((_, { commit }) => commit(() => slowly('work'))),
    }
  }
  const cluster = await EntityCluster.start({ cell })
  for (const name of ['work', 'ring']) await cluster.ask(name, 'start', name)
  await cluster.world.advance(2_000)
  t.deepEqual([ended, cluster.deadLetters], [['work', 'ring'], []])
})

test('ctx.replyError ends an alarm or a job with a warning (E8)', async (t) => {
  const cell = (ctx) => {
    const reject = () => ctx.replyError(new Error('no luck'))
    return { start: (name) => ctx.job(name), ring: reject, work: job(() => reject), alarms: ctx.alarms }
  }
  const cluster = await EntityCluster.start({ cell })
  for (const name of ['work', 'ring']) {
    await cluster.ask('x', 'start', name)
    await cluster.world.advance(100)
    t.regex(cluster.log.join(), new RegExp(`"${name}" of .*/x will not be retried.*no luck`))
  }
  t.deepEqual(await cluster.ask('x', 'alarms'), [])
})

test('a job that is cancelled, replaced or forgotten is aborted, and commits nothing more', async (t) => {
  const { ask, logAfter, attempts } = await start({}, { idleMs: 60_000 })
  for (const id of ['kept', 'cancelled', 'replaced']) await ask('start', [id, { id }])
  await logAfter(100)
  t.deepEqual(
    [await ask('cancel', 'cancelled'), await ask('cancel', 'cancelled'), await ask('cancel')],
    [true, false, false],
  )
  await ask('start', ['new', { id: 'replaced' }])
  await logAfter(100)
  t.deepEqual(
    attempts.map(({ signal }) => signal.aborted),
    [false, true, true, false],
  )
  await t.throwsAsync(attempts[1].commit(t.fail), { name: 'AbortError', any: true })
  t.deepEqual((await logAfter(61_000)).slice(4), ['end kept', 'end new'])
  await ask('start')
  await logAfter(100)
  await ask('forget')
  t.deepEqual([await logAfter(61_000), attempts.length, attempts[4].signal.aborted], [[], 5, true])
})

test('commit resolves with a copy of the result once its turn is saved', async (t) => {
  const seen = []
  const work = async ({ commit, note, ctx }) => {
    const value = { n: 1 }
    seen.push(await commit(async () => note(await ctx.rows('a').get(1)) && value), value)
  }
  const { cluster, ask } = await start({ work })
  const { shards } = cluster.regionOf().type
  const write = shards.write.bind(shards)
  shards.write = (...all) => cluster.world.sleep(1_000).then(() => write(...all))
  await ask('start')
  await cluster.world.advance(900)
  t.deepEqual(seen, [])
  await cluster.world.advance(200)
  t.deepEqual(seen[0], { n: 1 })
  t.not(seen[0], seen[1])
})

for (const [how, work] of Object.entries({
  throws: fail,
  'throws in a commit': ({ commit, note }) => commit(() => note('lost') && fail()),
  'throws in its last turn': () => fail,
}))
  test(`a job that ${how} is retried with backoff, and then given up once`, async (t) => {
    const { ask, logAfter, attempts } = await start({ work }, { idleMs: 100 })
    await ask('start', ['a', { id: 'one', attempts: 4, backoff: { minMs: 1_000, maxMs: 3_000 }, onGiveUp: 'gaveUp' }])
    await logAfter(500)
    t.like(await ask('alarms'), [{ failures: 1, isRunning: false }])
    t.deepEqual(await logAfter(10_000), [{ name: 'work', id: 'one', payload: 'a', error: 'no luck' }])
    t.deepEqual(
      attempts.map(({ attempt }) => attempt),
      [1, 2, 3, 4],
    )
    t.deepEqual([gapsOf(attempts.map(({ atMs }) => atMs)), await ask('alarms')], [[1_000, 2_000, 3_000], []])
  })

test('an attempt that exceeds timeoutMs is aborted, commits nothing more, and counts as a failure', async (t) => {
  const work = async ({ sleep, commit, note, attempt }) => {
    if (attempt === 1) await new Promise(() => {})
    await sleep(2_010)
    await commit(() => note('late')).catch((error) => t.is(error.name, 'TimeoutError'))
    return () => note('late')
  }
  const { cluster, ask, logAfter, attempts } = await start({ work }, { idleMs: 60_000 })
  await ask('start', ['a', { attempts: 2, timeoutMs: 2_000, onGiveUp: 'gaveUp' }])
  await cluster.world.advance(2_500)
  t.like(await ask('alarms'), [{ failures: 1, isRunning: false }])
  await cluster.restart()
  t.like(await logAfter(10_000), { length: 1, 0: { error: 'the job "work" timed out after 2000 ms' } })
  t.deepEqual(
    attempts.map(({ signal }) => signal.reason.name),
    ['TimeoutError', 'TimeoutError'],
  )
})

test('timeoutMs drops a commit that waits for a busy entity, but not the last turn of a job that has returned', async (t) => {
  const work = async ({ sleep, commit, note, payload }) => {
    await sleep(100)
    if (payload === 'commits') await commit(() => note(payload))
    return () => note(payload)
  }
  const { cluster, ask, logAfter } = await start({ work, ring: () => cluster.world.sleep(1_000) }, { idleMs: 60_000 })
  for (const id of ['commits', 'returns']) await ask('start', [id, { id, attempts: 1, timeoutMs: 500 }])
  await ask('alarm', ['ring', { afterMs: 0 }])
  t.deepEqual([await logAfter(2_000), cluster.deadLetters], [['returns'], ['rejected work /entities/agent/x']])
  t.regex(
    (await ask('alarm', ['ring', { afterMs: 0, timeoutMs: 1 }])).message,
    /unless the handler is declared with job/,
  )
})

test('the failures of an alarm are counted across a crash, and the last one is a dead letter', async (t) => {
  let rings = 0
  const { cluster, ask } = await start({ ring: () => ++rings && fail() }, { idleMs: 100 })
  await ask('alarm', ['ring', { afterMs: 0, attempts: 3 }])
  await cluster.world.advance(1_500)
  await cluster.restart()
  await cluster.world.advance(10_000)
  t.deepEqual([rings, cluster.deadLetters], [3, ['rejected ring /entities/agent/x']])
  t.true(cluster.log.some((line) => /"ring" of .*x failed \(attempt 3\); giving up: no luck/.test(line)))
})

test('alarms with ids are independent, and a follower sees their list change (E7, E11)', async (t) => {
  const { cluster, ask, logAfter } = await start({}, { idleMs: 100 })
  const lists = []
  cluster
    .ref('x')
    .follow('alarms')
    .subscribe((alarms) => lists.push(alarms.map(({ payload }) => payload).join('')))
  for (const [id, afterMs, payload] of [
    ['1', 3_000, 'a'],
    ['2', 1_000, 'b'],
    [undefined, 2_000, 'c'],
    ['1', 4_000, 'd'],
  ]) {
    await cluster.world.advance(20)
    await ask('alarm', ['ring', { afterMs, id }, payload])
  }
  t.deepEqual(await logAfter(5_000), ['b', 'c', 'd'])
  t.deepEqual(lists, ['', 'a', 'ba', 'bca', 'bcd', 'cd', 'd', ''])
})

test('a schedule starts a job, never two at a time, and continues after giving up', async (t) => {
  const work = ({ sleep }) => sleep(2_500).then(fail)
  const { cluster, ask, attempts } = await start({ work }, { idleMs: 100 })
  await ask('alarm', ['work', { cron: '* * * * * *', attempts: 1 }])
  await cluster.world.advance(9_000)
  t.deepEqual(gapsOf(attempts.map(({ atMs }) => atMs)), [3_000, 3_000])
})

test('a job in the setup runs once, however often its entity starts (E10)', async (t) => {
  let runs = 0
  const cell = (ctx) => ctx.job('work') ?? { get: () => runs, work: job(() => ++runs) }
  const cluster = await EntityCluster.start({ cell }, { idleMs: 1 })
  for (let i = 0; i < 3; i++) await cluster.ask('x', 'get').then(() => cluster.world.advance(50))
  t.is(runs, 1)
})

test('no message can start a job, and wrong options fail only their turn (E9)', async (t) => {
  const { ask, attempts } = await start()
  t.like(await ask('work'), { outcome: 'not-sent', reason: 'unhandled' })
  const wrong = [
    { id: '' },
    { attempts: 0 },
    { timeoutMs: 0 },
    { onGiveUp: 'gaveUp' },
    { attempts: 1, onGiveUp: 'work' },
    { backoff: { minMs: 5, maxMs: 4 } },
    { afterMs: 1 },
  ]
  for (const options of wrong) t.regex((await ask('start', [1, options])).message, /ctx\.job/)
  t.regex((await ask('many', 1_001)).message, /at most 1000 are allowed/)
  t.deepEqual([await ask('many', 1_000), attempts], [1_000, []])
})

test('preview 2 neither runs nor drops jobs and alarms with options', async (t) => {
  const { cluster, ask } = await start({}, { idleMs: 60_000 })
  await ask('start', ['a', { timeoutMs: 90_000 }])
  for (const id of [undefined, '1']) await ask('alarm', ['ring', { at: 2 ** 50, id }, 'b'])
  const codec = new DataCodec()
  const { row } = cluster.regionOf().residents.runnerOf('x').activation
  const saved = codec.decode(row.takeChanges([], 0, 0, true).value).slice(0, 7)
  t.deepEqual(
    saved[3].map(([name, atMs]) => [name, atMs]),
    [
      ['ring', 2 ** 50],
      [null, Number.MAX_SAFE_INTEGER],
    ],
  )
  // It has run the plain alarm, and deleted its row of the index.
  const back = new EntityRow(row.type, 'x', { value: codec.encode(saved.with(3, saved[3].slice(1))), revision: 1 })
  t.deepEqual(
    back.alarms,
    row.alarms.filter(({ id, name }) => id !== null || name === 'work'),
  )
  t.deepEqual([row.alarmTimes, back.alarmTimes], [[2 ** 50, 2 ** 50 + 1], [2 ** 50 + 1]])
})

test('ref.ask in a job has a deadline of its own, and may go to its own entity (E12)', async (t) => {
  const answers = []
  const cell = (ctx) => ({
    start: () => ctx.job('work'),
    wait: (ms) => ctx.sleep(ms).then(() => ms),
    work: job(async () => {
      await ctx.sleep(50)
      for (const key of ['y', 'x']) answers.push(await ctx.entity({ id: 'cell' }, key).ask('wait', 1_000))
    }),
  })
  const cluster = await EntityCluster.start({ cell })
  await cluster.ask('x', 'start')
  t.is(await cluster.ask('x', 'wait', 100, { timeoutMs: 200 }), 100)
  await cluster.world.advance(2_500)
  t.deepEqual([answers, cluster.log], [[1_000, 1_000], []])
})

slowTest('an alarm at a time of ctx.clock is punctual on a node with a wrong clock (E7)', async (t) => {
  const timer = (ctx) => {
    const state = ctx.state({ lateMs: null })
    return {
      set: () => ctx.alarm('ring', { at: ctx.clock.wall() + 1_000 }, ctx.clock.wall() + 1_000),
      ring: (atMs) => (state.lateMs = ctx.clock.wall() - atMs),
      read: () => state.lateMs,
    }
  }
  const cluster = await EntityCluster.start({ timer }, { nodes: ['a', 'b'], shards: 2, spread: true })
  cluster.world.setClock('a', { stepMs: 3_600_000 })
  const keys = [...'stuvwxyz']
  await cluster.during(Promise.all(keys.map((key) => cluster.send(key, 'set'))))
  await cluster.world.advance(1_500)
  t.true(cluster.regionOf('a').residents.counts().active > 0)
  for (const key of keys) {
    const lateMs = await cluster.ask(key, 'read')
    t.true(lateMs !== null && lateMs >= 0 && lateMs < 100, `${key}: ${lateMs}`)
  }
})
