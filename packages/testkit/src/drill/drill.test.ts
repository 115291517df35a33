// [slow]
import { actor, InvalidOptionError, protocol, UnknownOptionError } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import test from 'ava'
import { drill } from './drill.ts'
import { DrillError } from './drill-error.ts'

const sleep = (node, ms) => new Promise((resolve) => node.runtime.scheduler.after(ms, resolve))
const fail = () => Promise.reject(new RangeError('broken'))

/** Nodes that do not know each other, and answer after 700 ms. */
function cluster({ onStart = () => {}, ...options } = {}) {
  const start = async (node, meter) => {
    await node.createSystem({ stopOnSignals: true })
    await onStart(node, meter)
    return node
  }
  return { start, request: (node) => sleep(node, 700), perSecond: 2, ...options }
}

const ROLLOUTS = {
  'rolling-restart': '-n1 +n1:2(n2,n3) -n2 +n2:2(n1,n3) -n3 +n3:2(n1,n2)',
  'surge-update': '+n4:2(n1,n2,n3) -n1 +n5:2(n2,n3,n4) -n2 +n6:2(n3,n4,n5) -n3',
  'replace-machines': '-n1 +n4:1(n2,n3) -n2 +n5:1(n3,n4) -n3 +n6:1(n4,n5)',
  scale: '+n4:1(n1,n2,n3,n5) +n5:1(n1,n2,n3,n4) -n5 -n4',
}
for (const [event, expected] of Object.entries(ROLLOUTS))
  test.serial(`the drill ${event} stops and starts nodes in order, and costs a healthy cluster nothing`, async (t) => {
    const log = []
    const onStart = async (node) => {
      await sleep(node, 2_000)
      log.push(`+${node.name}:${node.version}(${node.others})`.replaceAll('sim://', ''))
      node.system.onStop('before-stop', 'log', () => void log.push(`-${node.name}`))
    }
    const report = await drill(event, cluster({ onStart, perSecond: 5 }))
    t.is(log.slice(3).join(' '), expected)
    t.like(report, { failed: 0, longestWaitMs: 700, lost: null })
    t.deepEqual(report.overBudget, {})
  })

test.serial('a drill sends no request to a node whose status part is not ready', async (t) => {
  const warm = new Set()
  const onStart = (node) => {
    node.system.after(8_000, () => warm.add(node))
    const whyNotReady = (isWarm) => (isWarm ? null : 'cold')
    node.system.extension(statusParts).add({ kind: 'index', name: 'a', read: () => warm.has(node), whyNotReady })
  }
  const report = await drill('rolling-restart', cluster({ onStart, request: async (node) => warm.has(node) || fail() }))
  t.is(report.failed, 0)
  t.true(report.normalAfterMs > 3 * 8_000)
})

test.serial('a drill counts the failed requests and the lost writes of a planned event', async (t) => {
  const memory = new Set()
  const report = await drill(
    'rolling-restart',
    cluster({
      nodes: 1,
      onStart: () => memory.clear(),
      request: async (_, index) => memory.add(index),
      countLost: (_, answered) => answered.filter((index) => !memory.has(index)).length,
      mayFail: () => true,
    }),
  )
  t.true(report.failed >= 6 && report.lost >= 40)
  t.deepEqual(report.failures, { 'no-ready-node': report.failed })
  t.deepEqual(report.overBudget, { failed: report.failed, lost: report.lost })
})

test.serial('a drill ends a rollout at a node that does not become ready', async (t) => {
  const report = await drill('rolling-restart', cluster({ perSecond: 1, isReady: (node) => node.version === '1' }))
  t.deepEqual(report.overBudget, { operator: 'n1 is not ready (isReady: the check returned false)' })
  t.is(report.normalAfterMs, Number.POSITIVE_INFINITY)
})

test.serial('a drill reports a node that loses its readiness within stableMs after the event', async (t) => {
  const broken = new Set()
  const onStart = (node) => node.incarnation > 1 && node.system.after(50_000, () => broken.add(node))
  const options = cluster({ onStart, isReady: (node) => !broken.has(node) })
  t.deepEqual((await drill('crash', options)).overBudget, {})
  t.regex((await drill('crash', { ...options, stableMs: 60_000 })).overBudget.operator, /^n1 is not ready/)
})

test.serial('a drill ends a batch that hangs, and audits its answered requests', async (t) => {
  const batch = { size: 1_000, inFlight: 2, request: async (_, index) => index < 5 || new Promise(() => {}) }
  const report = await drill('batch', cluster({ nodes: 1, batch, countLost: (_, __, answered) => answered.length }))
  t.deepEqual(report.overBudget, { failed: 2, lost: 5 })
})

test.serial('a drill kills a process whose stop hangs', async (t) => {
  const onStart = ({ system }) => system.onStop('before-stop', 'hang', () => new Promise(() => {}), { timeoutMs: 1e9 })
  const { normalAfterMs } = await drill('surge-update', cluster({ nodes: 1, onStart }))
  t.true(normalAfterMs > 75_000 && normalAfterMs < 80_000)
})

for (const [what, end] of [
  ['exits', (node) => node.exit('test')],
  ['stops its system', (node) => void node.system.stop()],
  ['blocks', (node) => node.compute(1e9)],
])
  test.serial(`a drill restarts a process that ${what}`, async (t) => {
    const starts = []
    const batch = { size: 1, inFlight: 1, request: async (node) => end(node) }
    const { overBudget } = await drill('batch', cluster({ onStart: ({ name }) => starts.push(name), batch }))
    t.deepEqual(starts, ['n1', 'n2', 'n3', 'n1'])
    t.is(overBudget.operator, undefined)
  })

test.serial('a drill excuses a repeated step only if it has outlasted the timeout of a stop', async (t) => {
  const restart = (stopMs, stepMs, options) => {
    const onStart = (node, meter) => {
      void meter.step(node.name, stepMs, options)
      meter.load('price')
      node.system.onStop('before-stop', 'wait', () => sleep(node, stopMs), { timeoutMs: 60_000 })
    }
    // A step counts as timed out if it is repeated only after the timeout, so the restart must be quicker than that.
    return drill('rolling-restart', cluster({ onStart, restartMs: 3_000 }))
  }
  const outlasted = await restart(10_000, 300_000)
  t.like(outlasted, { repeatedSteps: 3, repeatedLoads: 3 })
  t.deepEqual(outlasted.overBudget, {})
  const { signal } = new AbortController()
  t.deepEqual((await restart(30_000, 45_000, { signal })).overBudget, { repeatedSteps: 3 })
  t.deepEqual((await restart(0, 300_000)).overBudget, { repeatedSteps: 3 })
  t.deepEqual((await restart(10_000, 25_000)).overBudget, { repeatedSteps: 3 })
})

test.serial('a drill excuses the requests of a crashed node, and those that mayFail names', async (t) => {
  const start = (node) => node.createSystem({ seeds: node.others })
  const request = (system) =>
    system.name === 'n2'
      ? new Promise((resolve) => system.after(900, resolve))
      : system.connect('sim://n2', { timeoutMs: 500 })
  const options = { start, request, perSecond: 4, victim: () => 'n2' }
  const strict = await drill('crash', options)
  t.deepEqual(strict.overBudget, { failed: strict.failed - strict.failures['process-ended'] })
  const lenient = await drill('crash', {
    ...options,
    mayFail: ({ part, afterMs }) => part === 'n2' && afterMs < 40_000,
  })
  t.deepEqual(lenient, { ...strict, overBudget: {} })
})

test.serial('a drill holds the requests of a paused node until it resumes', async (t) => {
  const { failed, longestWaitMs } = await drill('pause', cluster())
  t.is(failed, 0)
  t.true(longestWaitMs > 29_000 && longestWaitMs < 32_000)
})

test.serial('a drill fills the disk of one node, and frees it', async (t) => {
  const full = new Set()
  const request = async ({ name, disk }, index) => {
    if ((await disk.room()).freeBytes === 0) full.add(name)
    const file = await disk.open(`file-${index}`)
    await file.append(new Uint8Array(1))
  }
  const report = await drill('full-disk', cluster({ request, victim: () => 'n3' }))
  t.deepEqual([[...full], report.failures, report.overBudget], [['n3'], { DiskFullError: 20 }, { failed: 20 }])
})

test.serial('a drill reports answers that stay slow after their cause', async (t) => {
  const slowFor = async (afterMs) => {
    let queryMs = 10
    const slowDatabase = ({ system }) => {
      queryMs = 2_000
      return () => system.after(afterMs, () => (queryMs = 10))
    }
    return (await drill('slow-database', cluster({ slowDatabase, request: (node) => sleep(node, queryMs) }))).overBudget
  }
  t.deepEqual(await slowFor(25_000), {})
  t.deepEqual(await slowFor(40_100), { recoveryMs: 40_000 })
  t.deepEqual(await slowFor(1e9), { operator: 'the answers do not return to normal' })
})

test.serial('a drill measures the share of the capacity that an overload keeps', async (t) => {
  const overload = (answerOneIn) => {
    const request = async (_, index) => index < 40 || index >= 40 + 60 * 8 || index % answerOneIn === 1 || fail()
    return drill('overload', cluster({ request, capacity: 4 }))
  }
  t.deepEqual((await overload(2)).overBudget, {})
  t.deepEqual((await overload(4)).overBudget, { capacityShare: 0.5 })
})

test.serial('a drill sends a rush after a quiet hour', async (t) => {
  const times = []
  const request = async ({ system }) => times.push(system.clock.now())
  await drill('rush', cluster({ nodes: 1, capacity: 10, request }))
  const countWithin = (fromS, toS) =>
    times.filter((ms) => ms - times[0] >= fromS * 1_000 && ms - times[0] < toS * 1_000).length
  t.deepEqual([countWithin(20, 3_620), countWithin(3_620, 3_680)], [60, 360])
})

test.serial('a drill limits a batch, and counts its failures but not its waits', async (t) => {
  const request = (node, index) => sleep(node, 4_900).then(() => index !== 3 || fail())
  const report = await drill('batch', cluster({ batch: { size: 12, inFlight: 4, request } }))
  t.like(report, { failures: { RangeError: 1 }, longestWaitMs: 700, normalAfterMs: 15_000, overBudget: { failed: 1 } })
  t.deepEqual(report.errors, { RangeError: 'broken' })
})

test.serial('a drill counts the bytes of a copy, which takes as long as its link needs', async (t) => {
  const Sink = protocol('sink')
  const start = async (node) => {
    const system = await node.createSystem({ seeds: node.others })
    if (node.name === 'n2') system.register(Sink, system.spawn(actor(Sink, () => ({ put: () => {} }))))
    return { sink: await system.find(Sink) }
  }
  const batch = { size: 20, inFlight: 1, request: ({ sink }) => sink.ask('put', new Uint8Array(50_000)) }
  const report = await drill('batch', { start, request: async () => {}, perSecond: 1, bytesPerSecond: 100_000, batch })
  t.is(Math.round(report.copiedBytes / 1e5), 10)
  t.is(report.normalAfterMs, 11_000)
})

test.serial('a drill does not pass if the writes cannot be counted', async (t) => {
  t.like(await drill('crash', cluster({ countLost: fail })), {
    lost: null,
    overBudget: { unreadable: 'broken' },
  })
  await t.throwsAsync(drill('crash', cluster({ countLost: () => {} })), { message: /countLost/ })
})

test.serial('a drill rejects a cluster that does not work before the event', async (t) => {
  const broken = [
    [
      { nodes: 1, start: (node) => node.createSystem({ seeds: [node.address], membership: { minMembers: 2 } }) },
      'not-ready',
      /n1 is not ready \(member: .*"joining"/,
    ],
    [
      { start: (node) => node.createSystem({ membership: true }), request: async () => {} },
      'not-ready',
      /separate clusters/,
    ],
    [{ start: fail }, 'not-ready', /n1 fails to start \(broken\)/],
    [{ start: () => {} }, 'not-ready', /n1 has no system/],
    [{ start: () => new Promise(() => {}) }, 'not-ready', /n1 has not finished its start/],
    [{ prepare: fail }, 'not-prepared', /broken/],
    [{ request: fail }, 'not-serving', /20 of 20 requests fail before the event \(broken\)/],
    [{ request: () => new Promise(() => {}) }, 'not-serving', /no answer within 60000 ms/],
  ]
  for (const [options, reason, message] of broken)
    t.like(await t.throwsAsync(drill('crash', cluster(options)), { instanceOf: DrillError, message }), { reason })
})

test.serial('a drill rejects an unknown event or option, and an event without its option', async (t) => {
  await t.throwsAsync(drill('restart', cluster()), {
    instanceOf: InvalidOptionError,
    message: /rolling-restart.*full-disk/,
  })
  await t.throwsAsync(drill('crash', cluster({ node: 2 })), { instanceOf: UnknownOptionError })
  await t.throwsAsync(drill('rush', cluster()), { message: /capacity.*the event "rush"/ })
  await t.throwsAsync(drill('crash', cluster({ victim: () => 'a' })), { message: /victim.*n1/ })
  await t.throwsAsync(drill('overload', cluster({ capacity: 2 })), { message: /capacity.*at least the 4 requests/ })
  await t.throwsAsync(drill('crash', cluster({ nodes: 1, mayFail: async () => true })), { message: /mayFail/ })
})
