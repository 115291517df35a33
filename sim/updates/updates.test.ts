// [slow] [release] [real time]
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { RELEASE } from '@troupe/test-tools/released-program'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import type { Commands } from './node.ts'
import { buildProgram, PATIENT_MS, until } from './processes.ts'

const NODE = fileURLToPath(new URL('node.ts', import.meta.url))
/** The release before the previous one: 0.4.0. */
const OUTDATED_RELEASE = '9c5509b1'
/** 0.3.0. On PostgreSQL, nothing tells a node of 0.4.0 from one of 0.5.0. */
const OUTDATED_ON_POSTGRES = '8ad03b66'
const run = commandRunner<Commands>()

let built = null
test.after.always(async () => (await built)?.remove())

async function build() {
  const program = await buildProgram(NODE)
  const outdated = {
    disks: await program.released(OUTDATED_RELEASE),
    postgres: await program.released(OUTDATED_ON_POSTGRES),
  }
  return { ...program, OLD: await program.released(RELEASE), outdated }
}

/** Writes the numbers from 0 on through all nodes in turn, each until it is acknowledged. */
function startLoad(nodes) {
  let count = 0
  let turn = 0
  let isRunning = true
  const write = async () => {
    while (isRunning) {
      const n = count++
      await until(
        () => run(nodes[turn++ % nodes.length], 'write', n),
        () => true,
      )
      await sleep(200)
    }
  }
  const writers = Promise.allSettled([write(), write()])
  return {
    continues(from = count) {
      return until(
        async () => count,
        (now) => now >= from + 6,
      )
    },
    async stop() {
      isRunning = false
      for (const { reason } of await writers) if (reason !== undefined) throw reason
      return Array.from({ length: count }, (_, n) => n)
    },
  }
}

async function updateWithRollback(t, DATABASE_URL) {
  t.timeout(4 * PATIENT_MS)
  built ??= build()
  const { launcher, outdated, OLD, NEW } = await built
  const OUTDATED = DATABASE_URL ? outdated.postgres : outdated.disks
  const options = { env: { ...OLD, DATABASE_URL }, execArgv: [], log: false, timeoutMs: PATIENT_MS }
  const cluster = await startProcesses(launcher, ['a', 'b', 'c'], options)
  t.teardown(() => cluster.stop())
  const [a, b, c] = cluster.processes
  const load = startLoad(cluster.processes)
  t.teardown(load.stop)
  const replace = async (node, version) => {
    await node.kill('SIGTERM')
    await node.restart(version)
    await untilWhole(node)
    await load.continues()
  }
  await untilWhole(a)
  await load.continues()

  for (const node of [a, b]) await replace(node, NEW)
  for (const node of [b, a]) await replace(node, OLD)
  for (const node of [a, b, c]) await replace(node, NEW)
  t.like(await run(a, 'status'), { release: { name: '0.3', canRollBack: true, rollbackTo: '0.5' } })
  for (const node of [c, b, a]) await replace(node, OLD)
  for (const node of [a, b]) await replace(node, NEW)
  const numbers = await load.stop()

  const losesNothing = () => checkLists(t, a, numbers)
  await losesNothing()
  await c.kill('SIGTERM')
  return { updated: [a, b], node: c, OUTDATED, losesNothing }
}

function untilWhole(node) {
  const isWhole = ({ isReady, missing, withoutMajority }) => isReady && missing + withoutMajority === 0
  return until(() => run(node, 'status'), isWhole)
}

async function checkLists(t, node, numbers) {
  const lists = await until(
    () => run(node, 'read'),
    ({ worked }) => worked.length >= numbers.length,
  )
  const sorted = (list) => list.toSorted((x, y) => x - y)
  t.deepEqual(Object.values(lists).map(sorted), [numbers, numbers, numbers])
}

/** Starts a node of this version beside outdated ones, and then follows the advice that it gives. */
async function updateFromOutdated(t, DATABASE_URL) {
  t.timeout(4 * PATIENT_MS)
  built ??= build()
  const { launcher, outdated, NEW } = await built
  const OUTDATED = DATABASE_URL ? outdated.postgres : outdated.disks
  const options = { env: { ...OUTDATED, DATABASE_URL }, execArgv: [], log: false, timeoutMs: PATIENT_MS }
  const cluster = await startProcesses(launcher, ['a', 'b', 'c'], options)
  t.teardown(() => cluster.stop())
  const [a, , c] = cluster.processes
  await untilWhole(a)
  const load = startLoad([a])
  await load.continues()
  const numbers = await load.stop()

  await c.kill('SIGTERM')
  await c.restart(NEW)
  const advice = /before 0\.5\.0, .* or stop all nodes and start them with this version/
  await until(
    () => run(c, 'status'),
    ({ nodes }) => nodes.some(({ problem }) => advice.test(problem)),
  )
  await Promise.all(cluster.processes.map((node) => node.kill('SIGTERM')))
  await Promise.all(cluster.processes.map((node) => node.restart(NEW)))

  await checkLists(t, c, numbers)
}

const TITLE =
  'a rolling update from the previous release and its rollbacks lose nothing, and an outdated node is noticed'
const OUTDATED_TITLE = 'a node refuses to work beside outdated ones, and opens their data after a stop of all'

slowTest(`on disks, ${TITLE}`, async (t) => {
  const { updated, node, OUTDATED, losesNothing } = await updateWithRollback(t, '')
  // The node may never become a member.
  node.restart(OUTDATED).catch(() => {})
  await until(
    async () => updated.map(({ output }) => output).join(),
    (output) => /before 0\.5\.0, .* is marked as down/.test(output),
  )
  await node.kill()
  await losesNothing()
})

slowTest(`on disks, ${OUTDATED_TITLE}`, (t) => updateFromOutdated(t, ''))

if (noPostgres !== null) test.skip(`on PostgreSQL, ${TITLE} [${noPostgres}]`, () => {})
else {
  slowTest(`on PostgreSQL, ${TITLE}`, async (t) => {
    const { updated, node, OUTDATED, losesNothing } = await updateWithRollback(t, await databaseFor(t))
    await node.restart(OUTDATED)
    await until(
      () => run(updated[0], 'status'),
      ({ nodes }) => nodes.some(({ problem }) => /before 0\.5\.0/.test(problem)),
    )
    await node.kill()
    await losesNothing()
  })

  slowTest(`on PostgreSQL, ${OUTDATED_TITLE}`, async (t) => updateFromOutdated(t, await databaseFor(t)))
}

async function databaseFor(t) {
  const server = await PostgresServer.start()
  t.teardown(() => server.stop())
  return server.url
}
