import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import { pathOf } from '@troupe/test-tools/postgres-server'
import type { Contestant } from '../contestant.ts'
import { COUNTERS } from '../load.ts'
import { spawnServer } from '../processes.ts'

/** The part of `pg` that is used here. The package has no types. */
interface Pool {
  query(query: { name?: string; text: string; values?: readonly string[] }): Promise<{ rows: { value: string }[] }>
  end(): Promise<void>
}

/** The uid of `nobody`. PostgreSQL refuses to run as root. */
const NOBODY = 65_534
const START_MS = 60_000

/** A single PostgreSQL with its default settings, which sync each commit. The client is a default pool of `pg`, with prepared statements. */
export const contestant: Contestant = {
  async start(own) {
    const isRoot = process.getuid?.() === 0
    // Another user may have no way into the checkout.
    const folder = isRoot ? mkdtempSync(join(tmpdir(), 'troupe-bench-')) : own
    const user = { cwd: folder, ...(isRoot && { uid: NOBODY, gid: NOBODY }) }
    if (isRoot) chownSync(folder, NOBODY, NOBODY)
    process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
    execFileSync(
      pathOf('initdb') ?? 'initdb',
      ['-D', folder, '-U', 'bench', '-A', 'trust', '--no-locale', '--no-sync'],
      user,
    )
    const port = await freePort()
    const settings = ['-h', '127.0.0.1', '-p', String(port), '-k', '', '-c', 'log_min_messages=panic']
    const server = spawnServer(pathOf('postgres') ?? 'postgres', ['-D', folder, ...settings], user)
    const pg = createRequire(import.meta.url)('pg') as { Pool: new (options: object) => Pool }
    const pool = new pg.Pool({ host: '127.0.0.1', port, user: 'bench', database: 'postgres', idleTimeoutMillis: 0 })
    const text = `CREATE TABLE rows (key text PRIMARY KEY, value text);
      CREATE TABLE counts (key text PRIMARY KEY, value integer)`
    for (const endMs = performance.now() + START_MS; ; await sleep(100)) {
      const error = await pool.query({ text }).then(
        () => null,
        (error: Error) => error,
      )
      if (error === null) break
      if (performance.now() > endMs) throw error
    }
    await pool.query({ text: `INSERT INTO counts SELECT i::text, 0 FROM generate_series(0, ${COUNTERS - 1}) i` })
    const put = 'INSERT INTO rows VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2'
    const get = 'SELECT value FROM rows WHERE key = $1'
    const increment = 'UPDATE counts SET value = value + 1 WHERE key = $1 RETURNING value'
    return {
      put: async (key, value) => void (await pool.query({ name: 'put', text: put, values: [key, value] })),
      get: async (key) => (await pool.query({ name: 'get', text: get, values: [key] })).rows[0]?.value,
      increment: async (key) =>
        Number((await pool.query({ name: 'increment', text: increment, values: [key] })).rows[0]!.value),
      async stop() {
        await pool.end()
        // An immediate shutdown, which also ends the other processes of the server.
        server.kill('SIGQUIT')
        await once(server, 'exit')
      },
    }
  },
}
