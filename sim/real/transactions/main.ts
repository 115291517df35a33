/** `npm run transactions`: transactions add jobs and send messages, while real nodes are killed and their database restarts. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual, parseArgs } from 'node:util'
import { protocol } from '@troupe/core'
import { outbox } from '@troupe/data/postgres'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { commandRunner } from '@troupe/test-tools/commands'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { RELEASE, releasedProgram } from '@troupe/test-tools/released-program'
import pg from 'pg'
import { type ClusterProcess, type ProcessCluster, startProcesses } from '../../../packages/server/src/index.ts'
import type { Commands, Customer } from './node.ts'

const USAGE = `usage: npm run transactions -- [--count 1000] [--rolling] [--verbose]

--rolling  the nodes start with ${RELEASE}, from the Git history, and each kill updates one

status: 0 jobs, messages and rows agree, 1 otherwise, 2 wrong usage`

/** Each has its own customer, and runs its transactions one after the other. */
const CLIENTS = 8
const PAUSE_MS = 20
const PATIENT_MS = 120_000
const NODE = fileURLToPath(new URL('node.ts', import.meta.url))
/** The module of the processes. A restart can change their version through the environment. */
const LAUNCHER = "await import(process.env.IS_RELEASED === 'yes' ? process.env.RELEASED : process.env.CURRENT)"
const runCommand = commandRunner<Commands>()

/** Inserts an order, adds a job and tells the customer. Each third order is rolled back. */
async function order(pool: pg.Pool, id: number): Promise<void> {
  const client = await pool.connect()
  // The query in flight reports a lost connection too.
  const ignore = (): void => {}
  client.on('error', ignore)
  let hasEnded = false
  try {
    await client.query('BEGIN')
    // An earlier attempt may have committed without an answer.
    const { rowCount } = await client.query('INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING', [id])
    if (rowCount === 1) {
      if (id % 2 === 0) await outbox(client).add('mails', id)
      else await client.query("SELECT troupe.troupe_add_job('mails', to_jsonb($1::integer))", [id])
      await outbox(client).tell(protocol<Customer>('customer'), String(id % CLIENTS), 'ordered', id)
    }
    // The transactions commit in another order than they have made their calls.
    await sleep((id * 7) % PAUSE_MS)
    await client.query(id % 3 === 2 ? 'ROLLBACK' : 'COMMIT')
    hasEnded = true
  } finally {
    client.release(!hasEnded)
    if (hasEnded) client.off('error', ignore)
  }
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + PATIENT_MS; !(await holds()); await sleep(20))
    if (performance.now() > endMs) throw new Error(`gave up waiting for ${what}`)
}

/** Runs the transactions, and between each two faults a share of them. @returns the number of interrupted attempts */
async function runOrders(pool: pg.Pool, count: number, faults: readonly (() => Promise<unknown>)[]): Promise<number> {
  const share = Math.ceil(count / (faults.length + 1))
  let interrupted = 0
  let done = 0
  let allowed = share
  const client = async (first: number): Promise<void> => {
    for (let id = first; id < count; id += CLIENTS) {
      await until('the next fault', () => id < allowed)
      const attempt = (): Promise<boolean> =>
        order(pool, id).then(
          () => true,
          () => ++interrupted < 0,
        )
      await until(`order ${id}`, attempt)
      done++
    }
  }
  const injectFaults = async (): Promise<void> => {
    for (const fault of faults) {
      await until('the transactions', () => done >= Math.min(count, allowed - share / 2))
      allowed += share
      await fault()
    }
  }
  await Promise.all([injectFaults(), ...Array.from({ length: CLIENTS }, (_, first) => client(first))])
  return interrupted
}

/** Waits until all calls and jobs have ended, and prints the comparison. @returns whether everything agrees */
async function audit(pool: pg.Pool, machine: ClusterProcess): Promise<boolean> {
  const column = async <T>(text: string): Promise<T[]> =>
    (await pool.query({ text, rowMode: 'array' })).rows.map(([value]) => value)
  await until(
    'the outbox',
    async () => (await column("SELECT 1 FROM troupe.troupe_outbox WHERE status = 'waiting'")).length === 0,
  )
  let completed = 0
  await until('the jobs', async () => {
    const counts = await runCommand(machine, 'counts').catch(() => null)
    completed = counts?.completed ?? 0
    return counts !== null && counts.waiting + counts.delayed + counts.active === 0
  })
  const orders = await column<number>('SELECT id FROM orders ORDER BY id')
  const mails = await column<number>('SELECT id FROM mails ORDER BY id')
  const told = await column<number[]>(
    "SELECT state -> 'orders' FROM troupe.troupe_entities WHERE type = 'customer' ORDER BY key",
  )
  const expected = Array.from({ length: CLIENTS }, (_, client) => orders.filter((id) => id % CLIENTS === client))
  const left = await column('SELECT 1 FROM troupe.troupe_outbox')
  const checks = [
    [`${orders.length} rows, none from a rollback`, orders.every((id) => id % 3 !== 2)],
    [`${completed} completed jobs`, completed === orders.length],
    [`${mails.length} rows have had their job`, isDeepStrictEqual(mails, orders)],
    [`${told.flat().length} messages, each once and in order`, isDeepStrictEqual(told, expected)],
    [`${left.length} calls left in the outbox`, left.length === 0],
  ] as const
  for (const [text, holds] of checks) console.log(`${holds ? 'ok    ' : 'FAILED'} ${text}`)
  return checks.every(([, holds]) => holds)
}

async function run(count: number, isRolling: boolean, isVerbose: boolean): Promise<boolean> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-transactions-'))
  const [server, programs] = await Promise.all([PostgresServer.start(), bundlePrograms([NODE])])
  // A restart of the database closes the idle connections.
  const pool = new pg.Pool({ connectionString: server.url, max: CLIENTS }).on('error', () => {})
  let cluster: ProcessCluster | null = null
  try {
    const launcher = join(folder, 'launcher.mjs')
    writeFileSync(launcher, LAUNCHER)
    const released = isRolling && { IS_RELEASED: 'yes', RELEASED: await releasedProgram(NODE, folder) }
    const env = { DATABASE_URL: server.url, CURRENT: programs.path(NODE), ...released }
    await pool.query('CREATE TABLE orders (id integer PRIMARY KEY); CREATE TABLE mails (id integer PRIMARY KEY)')
    cluster = await startProcesses(launcher, ['a', 'b', 'c'], {
      env,
      execArgv: [],
      log: isVerbose,
      timeoutMs: PATIENT_MS,
    })
    const machines = cluster.processes

    const restart = (machine: ClusterProcess): Promise<void> => machine.restart({ IS_RELEASED: 'no' })
    const restartDatabase = async (): Promise<void> => {
      await server.crash()
      await server.resume()
    }
    const [a, b, c] = machines.map((machine) => () => restart(machine))
    const faults = [a!, restartDatabase, b!, c!, () => Promise.all(machines.map(restart))]
    const interrupted = await runOrders(pool, count, faults)
    const nodes = isRolling ? `3 nodes updated from ${RELEASE}` : '3 nodes'
    console.log(
      `${count} transactions, ${nodes}, 6 kills, 1 crash of the database, ${interrupted} interrupted attempts`,
    )
    return await audit(pool, machines[0]!)
  } finally {
    await cluster?.stop()
    await pool.end()
    await server.stop()
    programs.remove()
    rmSync(folder, { recursive: true, force: true })
  }
}

function usage(problem: string): never {
  console.error(`${problem}\n\n${USAGE}`)
  process.exit(2)
}

function parse(): Parameters<typeof run> {
  try {
    const flag = { type: 'boolean', default: false } as const
    const { values } = parseArgs({
      options: { count: { type: 'string', default: '1000' }, rolling: flag, verbose: flag },
    })
    if (!/^[1-9]\d{2,6}$/.test(values.count)) throw new Error('--count must be from 100 to 9999999')
    return [Number(values.count), values.rolling, values.verbose]
  } catch (error) {
    return usage((error as Error).message)
  }
}

if (noPostgres !== null) usage(noPostgres)
process.exitCode = (await run(...parse())) ? 0 : 1
