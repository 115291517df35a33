// [real time]
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { createSystem } from '@troupe/core'
import { entities } from '@troupe/data'
import test from 'ava'
import { bundlePrograms } from '../../scripts/bundle-programs.ts'
import { slowTest } from '../../scripts/slow-suite.ts'
import { account } from './account.ts'

test('a repeated transfer moves its money once, and one above the balance moves none', async (t) => {
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const accounts = entities(system, account)
  const transfer = (id: string) => accounts.get('ada').ask('transfer', { to: 'bob', cents: 600 }, { id })

  t.deepEqual([await transfer('1'), await transfer('1'), await transfer('2')], [true, true, false])
  t.deepEqual(await accounts.get('ada').ask('statement'), { cents: 400, sent: 1, received: 0 })
  for await (const { cents, received } of accounts.get('bob').follow('statement'))
    if (received > 0) return void t.deepEqual([cents, received], [1_600, 1])
})

slowTest('2,000 transfers are each made once through two kills and a restart of all three processes', async (t) => {
  t.timeout(180_000)
  const main = fileURLToPath(new URL('main.ts', import.meta.url))
  const programs = await bundlePrograms([main])
  t.teardown(() => programs.remove())
  const { stdout } = await promisify(execFile)(process.execPath, [programs.path(main)], { timeout: 170_000 })

  t.is(stdout.match(/kill -9/g)?.length, 3)
  t.regex(stdout, /\n2000 sent, 2000 received\n20000 of 20000 cents\neach transfer was made once\n$/)
})
