// [slow] [real time]
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { schemaSql } from '@troupe/data/postgres'
import { freePort } from '@troupe/test-tools/free-port'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import pg from 'pg'
import { parse } from 'yaml'
import { called, emptyFolder } from './testing/called.ts'

const NODE = ['--conditions=@troupe/source', '--import=tsx']

async function createdProject(t) {
  const folder = emptyFolder(t)
  t.regex(
    (await called(['create', 'bank', '--engine', 'postgres', '--no-install'], { folder })).out,
    /docker compose up/,
  )
  return join(folder, 'bank')
}

test('create --engine postgres writes a Compose file whose database the program uses by default', async (t) => {
  const project = await createdProject(t)
  const read = (file) => readFileSync(join(project, file), 'utf8')
  const { database, a } = parse(read('compose.yaml').replaceAll(/\$\{\w+:-(\w*)\}/g, '$1'), { merge: true }).services
  const { POSTGRES_USER: user, POSTGRES_PASSWORD: password } = database.environment
  t.is(a.environment.DATABASE_URL, `postgres://${user}:${password}@database:5432/${user}`)
  t.true(read('src/main.ts').includes(a.environment.DATABASE_URL.replace('@database', '@127.0.0.1')))
  t.deepEqual(Object.keys(JSON.parse(read('package.json')).dependencies), ['pg', 'troupe'])
  for (const wrong of [
    ['--engine', 'redis'],
    ['--engine', 'postgres', '--template', 'actors'],
    ['--template', 'engines'],
  ])
    t.is((await called(['create', 'other', '--no-install', ...wrong], { folder: project })).status, 2)
})

test('doctor finds a driver that the project imports and lacks', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-doctor-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  t.notRegex((await called(['doctor'], { folder })).out, /pg|database/)
  writeFileSync(join(folder, 'main.ts'), 'import "troupe/postgres"; import "troupe/transport-nats"')
  const { status, out } = await called(['doctor'], { folder })
  t.is(status, 1)
  t.regex(out, /^warn pg: not installed\n +Run `npm install pg`.\nwarn @nats-io\/transport-node: not installed/m)
  t.is((await called(['doctor', '--database', 'localhost'], { folder })).status, 2)
})

test('schema prints the DDL with the chosen parts', async (t) => {
  const parts = async (...flags) => (await called(['schema', ...flags])).out.match(/(?<=^-- )troupe_\w+/gm)
  t.deepEqual(await parts(), ['troupe_format'])
  t.deepEqual(await parts('--outbox', '--views'), ['troupe_format', 'troupe_outbox_format', 'troupe_views_format'])
  const { out } = await called(['schema', '--schema', 'my shop', '--views', '--json'])
  t.is(JSON.parse(out).sql, schemaSql({ schema: 'my shop', views: true }))
  t.is((await called(['schema', '--schema', 'pg_shop'])).status, 2)
})

const ON_POSTGRES =
  'the project of create --engine postgres passes its tests, runs on PostgreSQL, and doctor checks that [release]'
if (noPostgres !== null) test.skip(`${ON_POSTGRES} [${noPostgres}]`, () => {})
else
  slowTest(ON_POSTGRES, async (t) => {
    t.timeout(180_000)
    const [project, server] = await Promise.all([createdProject(t), PostgresServer.start()])
    t.teardown(() => server.stop())
    const files = ['test/unit.test.ts', 'test/simulation.test.ts']
    const tests = await promisify(execFile)(process.execPath, [...NODE, '--test', '--test-reporter=tap', ...files], {
      cwd: project,
      env: {},
    })
    t.regex(tests.stdout, /^# pass 2$/m)

    const doctor = async (url, ...more) =>
      (await called(['doctor', ...more], { folder: project, env: { DATABASE_URL: url } })).out
    t.regex(await doctor(''), /^ok +database: not checked/m)
    t.regex(
      await doctor(server.url),
      /^ok +privileges: sufficient\nok +schema troupe: the first node creates the tables$/m,
    )

    // The node starts before its database.
    await server.crash()
    const env = { DATABASE_URL: server.url, PORT: String(await freePort()), ALLOW_ACTIONS: 'yes' }
    const child = spawn(process.execPath, [...NODE, 'src/main.ts'], { cwd: project, env })
    t.teardown(() => child.kill('SIGKILL'))
    const exit = once(child, 'exit')
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
    const printed = async (pattern) => {
      while (!pattern.test(output) && child.exitCode === null) await sleep(20)
      t.regex(output, pattern)
      return pattern.exec(output)[1]
    }
    const url = await printed(/dashboard: (\S+)\/\?token=\S+\n/)
    await printed(/ECONNREFUSED.*check that the server is running/)
    t.is((await fetch(`${url}/readyz`)).status, 503)
    t.regex(await doctor(server.url), /^warn database: not usable\n.*ECONNREFUSED/m)
    await server.resume()
    await printed(/ada has paid bob 250 cents, and has 9750 left/)
    while (!(await fetch(`${url}/readyz`)).ok) await sleep(50)
    t.regex((await called(['status', '--url', url])).out, /account: \d+ shards in PostgreSQL schema "troupe"/)
    t.regex((await called(['backup', 'bank.backup', '--url', url], { folder: project })).out, /^Backed up account/)
    child.kill()
    t.deepEqual(await exit, [0, null], output)

    const admin = new pg.Client({ connectionString: server.url })
    await admin.connect()
    await admin.query(`CREATE ROLE app LOGIN PASSWORD 'right'; ALTER ROLE app SET default_transaction_read_only = on;
      INSERT INTO troupe.troupe_format VALUES (3)`)
    await admin.end()
    const asApp = (password) => server.url.replace('troupe@', `app:${password}@`)
    t.regex(await doctor(server.url), /^warn schema troupe: format 3\n +This version supports format 2/m)
    t.regex(await doctor(asApp('wrong')), /check the user and password/)
    t.regex(
      await doctor(asApp('right')),
      /^warn writes: read-only$.*lacks USAGE on the schema; .*DELETE on troupe_changes/ms,
    )
    t.regex(await doctor('', '--database', asApp('right'), '--schema', 'new'), /lacks CREATE on the database/)
  })
