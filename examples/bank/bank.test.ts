// [slow] [real time] [release]
import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { createSystem } from '@troupe/core'
import { entities } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { hasNatsServer, NatsServer } from '@troupe/test-tools/nats-server'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { Account, account, OPENING_CENTS } from './account.ts'
import { startBank } from './servers.ts'

test('a repeated transfer moves its money once, and one above the balance moves none', async (t) => {
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const accounts = entities(system, account, { inMemory: true })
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

const ON_POSTGRES =
  'on PostgreSQL, 2,000 transfers are each made once through the same kills and a crash of the database [release]'
if (noPostgres !== null) test.skip(`${ON_POSTGRES} [${noPostgres}]`, () => {})
else
  slowTest(ON_POSTGRES, async (t) => {
    t.timeout(180_000)
    const main = fileURLToPath(new URL('main.ts', import.meta.url))
    const [programs, database] = await Promise.all([bundlePrograms([main]), PostgresServer.start()])
    t.teardown(() => database.stop().then(() => programs.remove()))
    const env = { ...process.env, BANK_DATABASE_URL: database.url }
    const run = promisify(execFile)(process.execPath, [programs.path(main)], { env, timeout: 170_000 })
    const secondKill = new Promise((resolve) =>
      run.child.stdout.on('data', (chunk) => chunk.includes('transfer 1000') && resolve()),
    )
    await Promise.race([secondKill, run])
    await database.crash()
    await database.resume()
    const { stdout } = await run

    t.is(stdout.match(/kill -9/g)?.length, 3)
    t.regex(stdout, /\n2000 sent, 2000 received\n20000 of 20000 cents\neach transfer was made once\n$/)
  })

const KEYS = Array.from({ length: 20 }, (_, i) => `${i}`)
const PATIENT = { timeoutMs: 60_000 }

/** The programs of a test: `troupe(...args)` runs the command, and `start(names)` a cluster with a client. */
async function bank(t) {
  t.timeout(300_000)
  const [main, command] = ['main.ts', '../../packages/cli/src/command.ts'].map((path) =>
    fileURLToPath(new URL(path, import.meta.url)),
  )
  const programs = await bundlePrograms([main, command])
  t.teardown(() => programs.remove())
  const troupe = async (...args) =>
    (await promisify(execFile)(process.execPath, [programs.path(command), ...args])).stdout
  async function start(names, env) {
    const { cluster, client } = await startBank(programs.path(main), [...names], env)
    t.teardown(async () => {
      await cluster.stop()
      if (cluster.crashes.length > 0) throw cluster.crashes[0]
    })
    const killSome = (some, signal) => Promise.all([...some].map((name) => cluster.get(name).kill(signal)))
    return {
      folder: cluster.folder,
      url: cluster.get('a').url,
      accounts: clientEntities(client, Account),
      kill: () => killSome(names).then(() => client.stop()),
      killSome,
      startSome: (some) => Promise.all([...some].map((name) => cluster.get(name).restart())),
    }
  }
  return { troupe, start }
}

/** Makes transfers until the returned function is called. That rejects if one has failed. */
function transferring(accounts) {
  let isOver = false
  const tellers = KEYS.map(async (key, i) => {
    for (let n = 1; !isOver; n++)
      await accounts.get(key).ask('transfer', { to: `${(i + n) % KEYS.length}`, cents: 1 + (n % 7) }, PATIENT)
  })
  return () => {
    isOver = true
    return Promise.all(tellers)
  }
}

const sum = (statements, field) => statements.reduce((total, statement) => total + statement[field], 0)

/** The statements of all accounts, once no deposit is under way. */
async function settled(accounts) {
  for (let tries = 0; ; tries++, await sleep(100)) {
    const statements = await Promise.all(KEYS.map((key) => accounts.get(key).ask('statement', undefined, PATIENT)))
    if (sum(statements, 'received') >= sum(statements, 'sent') || tries === 300) return statements
  }
}

slowTest(
  'a backup under load restores the exact sum on five nodes, after all folders are deleted [release]',
  async (t) => {
    const { troupe, start } = await bank(t)
    const old = await start('abc')
    const stop = transferring(old.accounts)
    while ((await old.accounts.get('0').ask('statement', undefined, PATIENT)).sent < 20) await sleep(20)
    const file = join(old.folder, 'bank.backup')
    await troupe('backup', file, '--url', old.url)
    await stop()
    await old.kill()
    for (const name of 'abc') rmSync(join(old.folder, name), { recursive: true })

    const next = await start('abcde')
    await troupe('restore', file, '--url', next.url)
    const statements = await settled(next.accounts)
    t.true(statements[0].sent >= 20)
    t.is(sum(statements, 'received'), sum(statements, 'sent'))
    t.is(sum(statements, 'cents'), KEYS.length * OPENING_CENTS)
  },
)

slowTest('one folder of three recovers each account exactly on five nodes [release]', async (t) => {
  const { troupe, start } = await bank(t)
  const old = await start('abc')
  const stop = transferring(old.accounts)
  while ((await old.accounts.get('0').ask('statement', undefined, PATIENT)).sent < 20) await sleep(20)
  await stop()
  const before = await settled(old.accounts)
  // A single folder may lack the latest writes. The last ones here only delete delivered messages.
  await sleep(2_000)
  await old.kill()
  for (const name of 'ab') rmSync(join(old.folder, name), { recursive: true })

  const next = await start('abcde')
  t.regex(await troupe('recover', join(old.folder, 'c'), '--yes', '--url', next.url), /\naccount +\d+ +- +\d+/)
  t.deepEqual(await settled(next.accounts), before)
  t.is(sum(before, 'cents'), KEYS.length * OPENING_CENTS)
})

const MOVED = 'backups under load move the exact sum from disks into PostgreSQL, and back [release]'
if (noPostgres !== null) test.skip(`${MOVED} [${noPostgres}]`, () => {})
else
  slowTest(MOVED, async (t) => {
    const { troupe, start } = await bank(t)
    const database = await PostgresServer.start()
    t.teardown(() => database.stop())
    let old = await start('ab')
    for (const env of [{ ...process.env, BANK_DATABASE_URL: database.url }, process.env]) {
      const sentOf = async ({ accounts }) => (await accounts.get('0').ask('statement', undefined, PATIENT)).sent
      const least = (await sentOf(old)) + 10
      const stop = transferring(old.accounts)
      while ((await sentOf(old)) < least) await sleep(20)
      const file = join(old.folder, 'bank.backup')
      await troupe('backup', file, '--url', old.url)
      await stop()
      await old.kill()
      old = await start('ab', env)
      await troupe('restore', file, '--url', old.url)
      const statements = await settled(old.accounts)
      t.true(statements[0].sent >= least)
      t.is(sum(statements, 'received'), sum(statements, 'sent'))
      t.is(sum(statements, 'cents'), KEYS.length * OPENING_CENTS)
    }
  })

const ON_ENGINES =
  'on PostgreSQL and NATS the sum is exact after two kills, restarts of both engines, and a stop and a start of all servers'
const noEngines = noPostgres ?? (hasNatsServer ? null : 'needs NATS: apt-get install nats-server')
if (noEngines !== null) test.skip(`${ON_ENGINES} [${noEngines}]`, () => {})
else
  slowTest(ON_ENGINES, async (t) => {
    const { start } = await bank(t)
    const [database, broker] = await Promise.all([PostgresServer.start(), NatsServer.start()])
    t.teardown(() => Promise.all([database.stop(), broker.kill()]))
    const env = { ...process.env, BANK_DATABASE_URL: database.url, BANK_NATS_URL: broker.url }
    const { accounts, killSome, startSome } = await start('abc', env)
    // A request that was sent to a killed server has an unknown outcome, and its id makes it safe to repeat.
    const transfer = (i, id) =>
      accounts
        .get(KEYS[i])
        .ask('transfer', { to: KEYS[(7 * i) % 10], cents: 1 + (i % 3) }, { id, ...PATIENT })
        .catch((error) => (error.outcome === 'failed' ? Promise.reject(error) : sleep(50).then(() => transfer(i, id))))
    let rounds = 0
    /** Makes transfers from all accounts until a fault has ended, and once more. */
    async function through(fault) {
      let isOver = false
      const ended = fault().finally(() => (isOver = true))
      for (let isLast = false; !isLast; rounds++) {
        isLast = isOver
        await Promise.all(KEYS.map((_, i) => transfer(i, `${rounds}`)).concat(sleep(200)))
      }
      await ended
    }
    await through(() => sleep(0))
    await through(() => killSome('ab'))
    await through(() => database.crash().then(() => database.resume()))
    await through(() => broker.restart())
    await through(() => killSome('c', 'SIGTERM').then(() => startSome('abc')))
    await through(() => killSome('abc', 'SIGTERM').then(() => startSome('b')))

    const received = (key) => KEYS.flatMap((_, i) => (KEYS[(7 * i) % 10] === key ? 1 + (i % 3) : []))
    const books = KEYS.map((key, i) => ({
      cents: OPENING_CENTS + rounds * received(key).reduce((total, cents) => total + cents, -1 - (i % 3)),
      sent: rounds,
      received: rounds * received(key).length,
    }))
    t.deepEqual(await settled(accounts), books)
  })
