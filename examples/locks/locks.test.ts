// [slow] [real time]
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import test from 'ava'
import { createSystem } from 'troupe'
import { replicaGroup } from 'troupe/strategies/replication'
import { manualRuntime, within } from 'troupe/testkit'
import { locks } from './locks.ts'

const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url))

test('a lease ends with its time, and its token then releases nothing', async (t) => {
  const runtime = manualRuntime()
  const service = replicaGroup(await createSystem({ name: 'a', runtime, log: false }), locks)
  const ask = (message, payload) => within(runtime, service.ask(message, payload))
  const acquire = (owner, ttlMs = 10_000) => ask('acquire', { lock: 'door', owner, ttlMs })

  t.like(await acquire('ada'), { token: 1 })
  await runtime.advance(9_000)
  t.is(await acquire('bob'), null)
  await runtime.advance(1_000)
  t.like(await acquire('bob'), { token: 2 })
  t.false(await ask('release', { lock: 'door', token: 1 }))
  await t.throwsAsync(acquire('bob', Number.NaN), { message: /positive number/ })
  t.true(await ask('release', { lock: 'door', token: 2 }))
  t.is(await ask('holderOf', 'door'), null)
})

test('three processes keep their locks through a kill of the primary, and of all of them', async (t) => {
  t.timeout(180_000)
  const programs = await bundlePrograms([pathOf('main.ts')])
  t.teardown(() => programs.remove())
  const { stdout } = await promisify(execFile)(process.execPath, [programs.path('main.ts')], { timeout: 170_000 })

  t.is(stdout, /```text\n(.+?)```/s.exec(readFileSync(pathOf('README.md'), 'utf8'))![1])
})

test('the lock service imports only the base packages', (t) => {
  const code = ['main.ts', 'servers.ts', 'locks.ts'].map((file) => readFileSync(pathOf(file), 'utf8')).join('')

  t.deepEqual([...new Set(code.match(/(?<=from ')@?troupe[^']*/g))].sort(), [
    'troupe',
    'troupe/node-disk',
    'troupe/strategies/replication',
    'troupe/transport-ws',
  ])
})
