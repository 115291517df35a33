// [slow] [release] [real time]
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { RELEASE } from '@troupe/test-tools/released-program'
import test from 'ava'
import { called } from '../../packages/cli/src/testing/called.ts'
import type { Commands } from './group-node.ts'
import { buildProgram, PATIENT_MS, until } from './processes.ts'

const run = commandRunner<Commands>()
/** The address of each node's latest console, by name. */
const consoles = new Map()

const built = buildProgram(fileURLToPath(new URL('group-node.ts', import.meta.url)))
const previous = built.then(({ released }) => released(RELEASE))
test.after.always(async () => (await built).remove())

async function started(t, names, env) {
  t.timeout(4 * PATIENT_MS)
  const log = (name, line) => line.startsWith('dashboard: ') && consoles.set(name, line.split(' ')[1])
  const options = { env: { ...env, ALLOW_ACTIONS: 'yes' }, execArgv: [], log, timeoutMs: PATIENT_MS }
  const cluster = await startProcesses((await built).launcher, names, options)
  t.teardown(() => cluster.stop())
  await untilWhole(cluster.processes[0])
  return cluster
}

function untilWhole(node) {
  const isWhole = ({ whyNotReady, replicas }) =>
    whyNotReady === null && replicas.filter(({ state }) => state === 'current').length === 3
  return until(() => run(node, 'status'), isWhole)
}

function troupe(node, ...args) {
  return called(args, { env: { TROUPE_CONSOLE: consoles.get(node.name) } })
}

/** Writes one empty row after the other until the work has ended. */
async function amidWrites(node, firstKey, work) {
  const startedMs = performance.now()
  const figures = { written: 0, failed: 0, longestMs: 0 }
  let tookMs = null
  const ended = work().finally(() => (tookMs = Math.round(performance.now() - startedMs)))
  for (let key = firstKey; tookMs === null; key++) {
    const sentMs = performance.now()
    await run(node, 'write', key, 1, 0).then(
      () => figures.written++,
      () => figures.failed++,
    )
    figures.longestMs = Math.max(figures.longestMs, Math.round(performance.now() - sentMs))
    await sleep(10)
  }
  return { result: await ended, tookMs, ...figures }
}

/** @returns a function that restarts nodes under writes, and counts the rows after each */
function deployer(t, { processes: [a, b] }) {
  let rows = 0
  return async (env, nodes, signal = 'SIGTERM') => {
    for (const node of nodes) {
      const { written, failed } = await amidWrites(node === a ? b : a, rows, async () => {
        await node.kill(signal)
        await node.restart(env)
        await untilWhole(node)
      })
      rows += written
      t.deepEqual([failed, (await run(node, 'read')).rows], [0, rows])
    }
    return rows
  }
}

test.serial(
  'an actor of the previous release is rolled back, updated and killed, and loses no write (R9)',
  async (t) => {
    const { NEW } = await built
    const [old, updated] = [await previous, NEW].map((env) => ({ ...env, GROUP_CODE: 'actor' }))
    const cluster = await started(t, ['a', 'b', 'c'], old)
    const [a, b, c] = cluster.processes
    const deploy = deployer(t, cluster)

    await deploy(updated, [a, b])
    await deploy(old, [b, a])
    await deploy(updated, [a, b, c])
    const rows = await deploy(updated, [a, b, c], 'SIGKILL')
    await Promise.all(cluster.processes.map((node) => node.kill('SIGKILL')))
    await Promise.all(cluster.processes.map((node) => node.restart(updated)))
    t.is((await run(a, 'read')).rows, rows)
  },
)

test.serial('a group of the previous release is updated, operated and rolled back, and loses no write', async (t) => {
  const { NEW } = await built
  const OLD = await previous
  const cluster = await started(t, ['a', 'b', 'c', 'd'], OLD)
  const [a, b, c, d] = cluster.processes
  const file = join(cluster.folder, 'table.backup')
  const deploy = deployer(t, cluster)

  await deploy(NEW, [a, b])
  t.is((await troupe(a, 'backup', '--group', 'table', file)).status, 0)
  await deploy(NEW, [c, d])
  t.is((await troupe(a, 'backup', '--group', 'table', file)).status, 0)
  t.is((await troupe(b, 'restore', '--group', 'table', '--force', file)).status, 0)
  t.is((await troupe(a, 'drain', '--replicas', 'a')).status, 0)
  await deploy(OLD, [d, c, b, a])
})

test.serial('a group of 200 MB is backed up and restored while writes continue', async (t) => {
  const cluster = await started(t, ['a', 'b', 'c'], (await built).NEW)
  const [a, b] = cluster.processes
  const file = join(cluster.folder, 'table.backup')
  for (let key = 0; key < 20_000; key += 100) await run(a, 'write', key, 100, 10_000)

  const backup = await amidWrites(b, 100_000, () => troupe(a, 'backup', '--group', 'table', file))
  await run(a, 'write', 0, 100, 0)
  const restore = await amidWrites(b, 200_000, () => troupe(a, 'restore', '--group', 'table', '--force', file))
  t.log(JSON.stringify({ fileBytes: statSync(file).size, backup, restore }))

  t.like(backup, { result: { status: 0 }, failed: 0 })
  // The write that is in flight at the switch fails.
  t.true(restore.result.status === 0 && restore.failed <= 1)
  await untilWhole(b)
  await a.kill()
  t.is((await run(b, 'read')).bytes, 200_000_000)
})
