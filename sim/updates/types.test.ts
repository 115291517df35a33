// [slow] [release] [real time]
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { RELEASE } from '@troupe/test-tools/released-program'
import test from 'ava'
import { buildProgram, PATIENT_MS, until } from './processes.ts'
import type { Commands } from './types-node.ts'

const run = commandRunner<Commands>()
const KEYS = Array.from({ length: 20 }, (_, i) => `key-${i}`)

async function untilReady(node) {
  const [, url] = await node.waitFor(/dashboard: (http:\/\/[^/\s]+)/)
  return until(
    () => fetch(`${url}/readyz`),
    ({ ok }) => ok,
  )
}

test('a type of the previous release outlasts new machines without it, and a rollback on new machines (law 1)', async (t) => {
  t.timeout(4 * PATIENT_MS)
  const { launcher, NEW, released, remove } = await buildProgram(
    fileURLToPath(new URL('types-node.ts', import.meta.url)),
  )
  t.teardown(remove)
  const OLD = await released(RELEASE)
  const options = { env: { ...OLD, HAS_COUPONS: 'yes' }, execArgv: [], log: false, timeoutMs: PATIENT_MS }
  const cluster = await startProcesses(launcher, ['a', 'b', 'c'], options)
  t.teardown(() => cluster.stop())
  const { processes } = cluster
  const [a, , c] = processes
  const addToAll = (node) => Promise.all(KEYS.map((key) => run(node, 'add', key, 1)))
  const replace = async (nodes, version, HAS_COUPONS) => {
    for (const node of nodes) {
      await node.kill('SIGTERM')
      rmSync(node.folder, { recursive: true })
      await node.restart({ ...version, HAS_COUPONS })
      await untilReady(node)
    }
  }
  const areAll = (sums, sum) => t.deepEqual(new Set(sums), new Set([sum]))
  await Promise.all(processes.map(untilReady))
  areAll(await addToAll(a), 1)

  await replace(processes.slice(0, 2), NEW, 'no')
  areAll(await addToAll(c), 2)
  await replace([c], NEW, 'no')
  await replace(processes, NEW, 'yes')
  areAll(await addToAll(a), 3)

  await replace([a], NEW, 'no')
  await replace(processes, OLD, 'yes')
  areAll(await addToAll(a), 4)
})
