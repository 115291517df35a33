// [slow] [release] [real time]
import { rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { startProcesses } from '@troupe/server'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { commandRunner } from '@troupe/test-tools/commands'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { releasedProgram } from '@troupe/test-tools/released-program'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import type { Commands } from './node.ts'

const NODE = fileURLToPath(new URL('node.ts', import.meta.url))
const PATIENT_MS = 180_000
const run = commandRunner<Commands>()

let built = null
test.after.always(async () => (await built)?.remove())

/** The launcher loads the version that `PROGRAM` names. */
async function build() {
  const { path, remove } = await bundlePrograms([NODE])
  const folder = dirname(path(NODE))
  const launcher = join(folder, 'launcher.mjs')
  writeFileSync(launcher, 'await import(process.env.PROGRAM)')
  return { launcher, remove, NEW: { PROGRAM: path(NODE) }, OLD: { PROGRAM: await releasedProgram(NODE, folder) } }
}

/** Repeats `read` until its result is as wanted. */
async function until(read, isWanted) {
  for (const endMs = performance.now() + PATIENT_MS; ; await sleep(200)) {
    const result = await read().catch((error) => error)
    if (!(result instanceof Error) && isWanted(result)) return result
    if (performance.now() > endMs) throw new Error(`never ${isWanted}: ${result.message ?? JSON.stringify(result)}`)
  }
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
  const { launcher, OLD, NEW } = await built
  const options = { env: { ...OLD, DATABASE_URL }, execArgv: [], log: false, timeoutMs: PATIENT_MS }
  const cluster = await startProcesses(launcher, ['a', 'b', 'c'], options)
  t.teardown(() => cluster.stop())
  const [a, b, c] = cluster.processes
  const statusOf = (node) => () => run(node, 'status')
  const isWhole = ({ isReady, missing, withoutMajority }) => isReady && missing + withoutMajority === 0
  const load = startLoad(cluster.processes)
  t.teardown(load.stop)
  const replace = async (node, version) => {
    await node.kill('SIGTERM')
    await node.restart(version)
    await until(statusOf(node), isWhole)
    await load.continues()
  }
  await until(statusOf(a), isWhole)
  await load.continues()

  for (const node of [a, b]) await replace(node, NEW)
  const { release } = await until(statusOf(a), ({ release }) => release?.waitingFor.join() === 'c')
  t.like(release, { name: '0.2', canRollBack: true })
  for (const node of [b, a]) await replace(node, OLD)
  for (const node of [a, b, c]) await replace(node, NEW)
  const numbers = await load.stop()
  await until(statusOf(c), ({ release }) => release?.name === '0.3' && !release.canRollBack)

  const sorted = (list) => list.toSorted((x, y) => x - y)
  const losesNothing = async () => {
    const lists = await until(
      () => run(a, 'read'),
      ({ worked }) => worked.length >= numbers.length,
    )
    t.deepEqual(Object.values(lists).map(sorted), [numbers, numbers, numbers])
  }
  await losesNothing()
  await c.kill('SIGTERM')
  return { node: c, OLD, losesNothing }
}

const TITLE =
  'a rolling update from the previous release and a rollback halfway lose nothing, and a later one is refused'

slowTest(`on disks, ${TITLE}`, async (t) => {
  const { node, OLD, losesNothing } = await updateWithRollback(t, '')
  await node.restart(OLD)
  await node.waitFor(/run the newer version again/)
  await node.kill('SIGTERM')
  rmSync(node.folder, { recursive: true })
  await node.restart(OLD)
  await node.waitFor(/needs Troupe 0\.3 or later: update this node/)
  await losesNothing()
})

if (noPostgres !== null) test.skip(`on PostgreSQL, ${TITLE} [${noPostgres}]`, () => {})
else
  slowTest(`on PostgreSQL, ${TITLE}`, async (t) => {
    const server = await PostgresServer.start()
    t.teardown(() => server.stop())
    const { node, OLD, losesNothing } = await updateWithRollback(t, server.url)
    // The node never joins.
    node.restart(OLD).catch(() => {})
    await until(
      async () => node.output,
      (output) => output.includes('run the newer version again'),
    )
    await node.kill()
    await losesNothing()
  })
