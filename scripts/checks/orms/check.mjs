// `npm run check:orms [-- NAME...]`: runs the blocks of docs/guides/transactions.md with the real drivers and ORMs, on PostgreSQL.
// It installs them into this folder, so they are no dependencies of the workspace.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { transformSync } from 'esbuild'
import { createSystem } from '../../../packages/core/src/index.ts'
import { outbox, postgres } from '../../../packages/data/src/engine/postgres/postgres.ts'
import { Cart, Checkout, openShop } from '../../../packages/workflows/src/testing/shop.ts'
import { TOOLS, write } from './tools.mjs'

const here = fileURLToPath(new URL('.', import.meta.url))
const root = join(here, '../../..')
const work = join(here, 'work')
const pg = createRequire(join(root, 'packages', 'workflows', 'package.json'))('pg')
const guide = readFileSync(join(root, 'docs', 'guides', 'transactions.md'), 'utf8')
const AsyncFunction = (async () => {}).constructor

/** Ids that a tool could mistake for SQL, for a placeholder or for a date. */
const COMMITTED = ["it's \\' a ? $1 :id é😀", '2027-01-31T09:00:00.000Z']

const chosen = process.argv.slice(2)
const unknown = chosen.filter((name) => !TOOLS.some((tool) => tool.name === name))
if (unknown.length > 0) fail(`unknown tool ${unknown[0]}; choose from ${TOOLS.map(({ name }) => name).join(', ')}`)
if (noPostgres !== null) fail(noPostgres)
const tools = TOOLS.filter(({ name }) => chosen.length === 0 || chosen.includes(name))

install()
rmSync(work, { recursive: true, force: true })
process.on('exit', () => rmSync(work, { recursive: true, force: true }))
const troupe = [...nodeOptions, join(root, 'packages', 'cli', 'src', 'command.ts')]
const script = execFileSync(process.execPath, [...troupe, 'schema', '--outbox', '--overloads', '--views'], {
  encoding: 'utf8',
})
const server = await PostgresServer.start()
const counts = { ok: 0, FAILED: 0, skipped: 0 }
for (const [i, tool] of tools.entries()) {
  const missing = Object.keys(tool.packages).filter((name) => !isInstalled(name, tool.packages[name]))
  if (missing.length > 0) report('skipped', tool.name, `cannot install ${missing.join(', ')}`)
  else await attempt(tool.name, () => check(tool, `tool_${i}`))
}
await server.stop()
if (counts.ok > 0) await attempt('types', checkTypes)
console.log(`${counts.ok} ok, ${counts.FAILED} failed, ${counts.skipped} skipped`)
process.exit(counts.FAILED === 0 && counts.ok > 0 ? 0 : 1)

async function check(tool, database) {
  const admin = new pg.Client(server.url)
  await admin.connect()
  await admin.query(`CREATE DATABASE ${database}`).finally(() => admin.end())
  const url = Object.assign(new URL(server.url), { pathname: database }).href
  const folder = join(work, database)
  const block = new RegExp(`^### ${tool.section}\\n.*?^\`\`\`typescript\\n(.*?)^\`\`\``, 'ms').exec(guide)[1]
  const declarations = `import { outbox } from '../../../../packages/data/src/engine/postgres/postgres.ts'
    declare const order: { id: string; email: string }`
  write(folder, { 'block.ts': `${declarations}\n${tool.types}\n${block}` })

  const session = await tool.open({ url, folder, skip: (why) => report('skipped', tool.name, why) })
  const pool = new pg.Pool({ connectionString: url }).on('error', () => {})
  const { names, around = (run) => run() } = session
  const code = new AsyncFunction('outbox', 'order', ...Object.keys(names), transformSync(block, { loader: 'ts' }).code)
  /** Runs the block of the guide. Its call of `add` goes to `calls`, with the transaction. */
  const place = (id, calls) => {
    const observed = (tx) => ({ add: (queue, email) => calls(tx, queue, email) })
    return around(() => code(observed, { id, email: `${id}@example.org` }, ...Object.values(names)))
  }
  try {
    await session.migrate(script)
    await pool.query('CREATE TABLE public.orders (id text PRIMARY KEY, email text NOT NULL)')
    await checkRefusals(place, session.pool, pool)
    await checkEffects(place, pool)
  } finally {
    await Promise.all([session.close(), pool.end()])
  }
  const versions = Object.entries(tool.packages).filter(([name]) => !name.startsWith('@'))
  return `migration, commit, rollback, pool, ended transaction (${versions.map((pair) => pair.join(' ')).join(', ')})`
}

async function checkRefusals(place, toolPool, pool) {
  await assert.rejects(async () => outbox(toolPool).add('mails', 'pool'), /a pool/)
  const elsewhere = (tx, queue, email) => outbox(tx, { schema: 'missing?' }).add(queue, email)
  await assert.rejects(place('elsewhere', elsewhere), /"missing\?" has no outbox/)

  let ended
  const keep = async (tx) => {
    ended = outbox(tx)
  }
  await place('ended', keep)
  // Most tools notice this themselves. Drizzle has the error of its driver in `cause`.
  const isEnded = ({ message, cause }) =>
    /has ended|already (complete|committed|released|closed)/i.test([message, cause])
  await assert.rejects(ended.add('mails', 'ended'), isEnded)
  await pool.query('DELETE FROM orders')
  assert.equal((await pool.query('SELECT FROM troupe.troupe_outbox')).rowCount, 0)
}

async function checkEffects(place, pool) {
  const jobIds = []
  for (const id of [COMMITTED[0], 'rolled back', COMMITTED[1]]) {
    const placed = place(id, async (tx, queue, email) => {
      const jobId = await outbox(tx).add(queue, email)
      const options = { id, group: id, priority: -1, at: 4e12, attempts: 2, replace: true }
      assert.equal(await outbox(tx).add(queue, 'later', options), id)
      await Promise.all([outbox(tx).start(Checkout, id, 7n), outbox(tx).tell(Cart, 'ada', 'add', id)])
      if (!COMMITTED.includes(id)) throw new Error('declined')
      jobIds.push(jobId)
    })
    await (COMMITTED.includes(id) ? placed : assert.rejects(placed, /declined/))
  }

  const system = await createSystem({ name: 'shop', log: false, askTimeoutMs: 60_000 })
  try {
    const engine = postgres(pool, { outbox: true, views: true })
    const { carts, checkouts } = openShop(system, { engine })
    const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat().sort()
    for (let polls = 0; (await column('SELECT id FROM troupe.troupe_outbox')).length > 0; await sleep(50))
      assert.ok(++polls < 1_200, 'the outbox has kept calls for a minute')
    const ids = await column('SELECT id FROM orders')
    assert.deepEqual(ids, COMMITTED.toSorted())
    const jobs = (selected, condition) => column(`SELECT ${selected} FROM troupe.troupe_jobs WHERE ${condition}`)
    assert.deepEqual(await jobs('payload', "status = 'waiting'"), await column('SELECT email FROM orders'))
    assert.deepEqual(await jobs('id', "status = 'waiting'"), jobIds.sort())
    assert.deepEqual(await jobs('id', 'job_group = id AND priority = -1 AND run_at = to_timestamp(4e9)'), ids)
    assert.deepEqual(await column('SELECT id FROM troupe.troupe_runs'), ids)
    for (const id of ids) assert.deepEqual(await checkouts.get(id).result(), { paid: 7n })
    assert.deepEqual(await carts.get('ada').ask('items'), COMMITTED)
  } finally {
    await system.stop()
  }
}

function checkTypes() {
  const compilerOptions = { skipLibCheck: true, isolatedDeclarations: false }
  const config = { extends: '../../../../tsconfig.check.json', compilerOptions, include: ['*/block.ts'], exclude: [] }
  write(work, { 'tsconfig.json': JSON.stringify(config) })
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  const { status, stdout } = spawnSync(process.execPath, [tsc, '-p', work], { encoding: 'utf8' })
  assert.equal(status, 0, stdout)
  return "the guide's blocks compile against the types of the packages"
}

/** Installs all missing packages together. If that fails, it installs those of each tool, so that the other tools still run. */
function install() {
  const installAll = (wanted) => {
    const packages = Object.entries(Object.assign({}, ...wanted.map((tool) => tool.packages)))
    const missing = packages.filter(([name, version]) => !isInstalled(name, version))
    if (missing.length === 0) return true
    const options = [
      '--prefix',
      '.',
      '--save-exact',
      '--no-package-lock',
      '--ignore-scripts',
      '--no-audit',
      '--no-fund',
    ]
    const command = ['npm install', ...options, ...missing.map((pair) => pair.join('@'))].join(' ')
    console.log(command)
    return spawnSync(command, { cwd: here, shell: true, stdio: 'inherit' }).status === 0
  }
  if (!existsSync(join(here, 'package.json'))) write(here, { 'package.json': '{ "private": true, "type": "module" }' })
  if (!installAll(tools)) for (const tool of tools) installAll([tool])
}

function isInstalled(name, version) {
  const manifest = join(here, 'node_modules', name, 'package.json')
  return existsSync(manifest) && JSON.parse(readFileSync(manifest, 'utf8')).version === version.split('@').at(-1)
}

async function attempt(name, run) {
  try {
    report('ok', name, await run())
  } catch (error) {
    report('FAILED', name, error.stack)
  }
}

function report(outcome, name, text) {
  counts[outcome]++
  console.log(`${outcome.padEnd(8)}${name}: ${text}`)
}

function fail(message) {
  console.error(message)
  process.exit(2)
}
