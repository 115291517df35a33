// [slow]
import { statusParts, statusVerdict } from '@troupe/core/internal/operations'
import test from 'ava'
import { drill } from './drill.ts'

const sleep = (node, ms) => new Promise((resolve) => node.runtime.scheduler.after(ms, resolve))
const fail = () => Promise.reject(new RangeError('broken'))
const STUCK = { kind: 'runs-blocked', cause: 'a run is blocked', remedy: 'retry it' }

/** Nodes that do not know each other, and answer after 700 ms. */
function cluster({ onStart = () => {}, system = { stopOnSignals: true }, ...options } = {}) {
  const start = async (node) => {
    await node.createSystem(system)
    await onStart(node)
    return node
  }
  return { start, request: (node) => sleep(node, 700), perSecond: 2, ...options }
}

/** @param faults returns the faults that a node sees */
const withStatus = (faults) => (node) => {
  node.system.extension(statusVerdict).read = async () => faults(node)
}

// `+` is a start with its version, `-` the end of a stop, and `?` an audit. `*` marks a disk with data.
const SECOND_UPDATE = '-n1 +n1:2* -n2 +n2:2* ?'
const STORIES = {
  rollback: `-n1 +n1:2* -n2 +n2:2* ? -n1 +n1:1* -n2 +n2:1* ? ${SECOND_UPDATE}`,
  'surge-rollback': '+n3:2 +n4:2 -n1 -n2 ? +n5:1 +n6:1 -n3 -n4 ? -n5 +n5:2* -n6 +n6:2* ?',
  canary: `+n3:2 ? -n3 ? ${SECOND_UPDATE}`,
  'full-restart': '-n2 -n1 +n1:1* +n2:1* ?',
}
for (const [event, expected] of Object.entries(STORIES))
  test.serial(`the drill ${event} changes the nodes in order, and audits each stage`, async (t) => {
    const log = []
    const onStart = async (node) => {
      const file = await node.disk.open('data')
      log.push(`+${node.name}:${node.version}${file.sizeBytes > 0 ? '*' : ''}`)
      await file.append(new Uint8Array(1))
      await file.sync()
      await node.disk.sync()
      const slowStop = () => sleep(node, 20_000).then(() => void log.push(`-${node.name}`))
      node.system.onStop('connections-closed', 'log', slowStop, { timeoutMs: 30_000 })
    }
    const countLost = () => {
      log.push('?')
      return 0
    }
    const report = await drill(event, cluster({ nodes: 2, onStart, countLost }))
    t.is(log.slice(2).join(' '), expected)
    t.deepEqual(report.overBudget, {})
  })

test.serial('a rollback names the stage that misses its budget', async (t) => {
  const failsIn = async (incarnation) => {
    const request = async (node) => node.name !== 'n1' || node.incarnation !== incarnation || fail()
    const { overBudget, failed, errors } = await drill('rollback', cluster({ request }))
    t.deepEqual([overBudget.failed, errors], [failed, { RangeError: 'broken' }])
    return overBudget.stage
  }
  t.deepEqual([await failsIn(2), await failsIn(3), await failsIn(4)], ['update', 'rollback', 'second-update'])
})

test.serial('a rollback continues after failed requests, and ends where it needs an operator', async (t) => {
  let audits = 0
  const served = new Set()
  const options = {
    request: async (node) => node.incarnation === 1 || served.has(node) || (served.add(node) && fail()),
    countLost: () => (++audits === 3 ? 7 : 0),
  }
  const report = await drill('rollback', cluster(options))
  t.like(report, { failed: 9, lost: 7, failures: { RangeError: 9 } })
  t.deepEqual(report.overBudget, { stage: 'update', failed: 9, lost: 7 })

  const stuck = await drill('rollback', cluster({ ...options, isReady: ({ incarnation }) => incarnation < 3 }))
  t.regex(stuck.overBudget.operator, /^n1 is not ready/)
  t.is(audits, 3 + 2)
})

test.serial('a rollback counts each request once', async (t) => {
  let requests = 0
  const report = await drill('rollback', cluster({ request: async () => void requests++ }))
  t.is(report.requests, requests - 40)
})

test.serial('a rollback finds writes that only the new version loses', async (t) => {
  const report = await drill('rollback', cluster({ countLost: ({ version }) => (version === '2' ? 7 : 0) }))
  t.deepEqual(report.overBudget, { stage: 'update', lost: 7 })
})

test.serial('a full restart may fail requests until all nodes are ready, and loses what is in memory', async (t) => {
  const memory = new Set()
  const options = {
    onStart: () => memory.clear(),
    request: async (_, index) => memory.add(index),
    countLost: (_, answered) => answered.filter((index) => !memory.has(index)).length,
  }
  const report = await drill('full-restart', cluster(options))
  t.true(report.failures['no-ready-node'] >= 20 && report.lost >= 40)
  t.deepEqual(report.overBudget, { lost: report.lost })

  const coldFor = (ms) => (node) => {
    node.isCold = node.incarnation > 1
    node.system.after(ms, () => (node.isCold = false))
  }
  const request = async (node) => !node.isCold || fail()
  t.true((await drill('full-restart', cluster({ onStart: coldFor(20_000), request }))).overBudget.failed > 10)
})

test.serial('SIGTERM stops a system gracefully by default', async (t) => {
  const report = await drill('rolling-restart', cluster({ system: {}, perSecond: 9 }))
  t.is(report.overBudget.killed, undefined)
})

test.serial('SIGTERM kills a process without a handler', async (t) => {
  const killed = /^SIGTERM kills n1, .*stopOnSignals/
  for (const [event, system] of [
    ['rolling-restart', { stopOnSignals: false }],
    ['rolling-restart', { stopOnSignals: ['SIGINT'] }],
    ['rollback', { stopOnSignals: false }],
  ]) {
    const report = await drill(event, cluster({ system, perSecond: 9 }))
    t.regex(report.overBudget.killed, killed)
    t.true(report.failures['process-ended'] > 0)
  }
})

test.serial("a drill runs a program's own handler of SIGTERM, and kills one that hangs", async (t) => {
  const handledBy = (stop) => {
    const onStart = (node) => node.runtime.signals.onSignal(['SIGTERM'], () => stop(node).then(() => 0))
    return drill('rolling-restart', cluster({ system: {}, onStart }))
  }
  t.deepEqual((await handledBy(({ system }) => system.stop())).overBudget, {})
  t.regex((await handledBy(() => new Promise(() => {}))).overBudget.killed, /^n1 .* within 75 s/)
})

test.serial('a restart takes 10 s, or restartMs', async (t) => {
  const downSeconds = async (event, options) => {
    const times = []
    const onStart = (node) => {
      if (node.name !== 'n1') return
      times.push(node.system.clock.wall())
      node.system.onStop('connections-closed', 'log', () => void times.push(node.system.clock.wall()))
    }
    const batch = { size: 1, inFlight: 1, request: async ({ system }) => void system.stop() }
    await drill(event, cluster({ onStart, batch, ...options }))
    // The platform notices an exit within a second.
    return Math.floor((times[2] - times[1] - 1) / 1_000)
  }
  for (const event of ['rolling-restart', 'batch']) {
    t.is(await downSeconds(event), 10)
    t.is(await downSeconds(event, { restartMs: 40_000 }), 40)
  }
  await t.throwsAsync(drill('crash', cluster({ restartMs: 0 })), { message: /restartMs/ })
})

test.serial('a fault that remains needs an operator', async (t) => {
  const onStart = withStatus(({ name }) => (name === 'n2' ? [STUCK] : []))
  const operator = 'runs-blocked: a run is blocked (retry it)'
  t.deepEqual((await drill('crash', cluster({ onStart }))).overBudget, { operator })
})

test.serial('a drill waits for a fault that ends by itself, but not for one that returns', async (t) => {
  const verdict = async (isFaulty) => {
    let reads = 0
    const onStart = withStatus(() => (isFaulty(reads++) ? [STUCK] : []))
    return Object.keys((await drill('pause', cluster({ nodes: 1, onStart, mayFail: () => true }))).overBudget)
  }
  t.deepEqual(await verdict((reads) => reads < 30), [])
  t.deepEqual(await verdict((reads) => reads % 2 === 0), ['operator'])
})

test.serial('a drill does not pass if it cannot read the status of a part', async (t) => {
  const onStart = ({ system }) => system.extension(statusParts).add({ kind: 'index', name: 'a', read() {} })
  t.regex((await drill('canary', cluster({ onStart }))).overBudget.unreadable, /call appearInConsole/)
  t.regex((await drill('crash', cluster({ onStart }))).overBudget.unreadable, /call appearInConsole/)
  t.regex((await drill('canary', cluster({ onStart: withStatus(fail) }))).overBudget.unreadable, /status.*broken/)
})
