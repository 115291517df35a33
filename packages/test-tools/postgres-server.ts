import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { freePort } from './free-port.ts'

/** The uid of `nobody`. PostgreSQL and PgBouncer refuse to run as root. */
const NOBODY = 65_534
const isRoot = process.getuid?.() === 0
/** Debian keeps the server's programs off the path. */
const DEBIAN = '/usr/lib/postgresql'

/** Finds a program of PostgreSQL or PgBouncer. */
export function pathOf(program: string): string | undefined {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => Number(b) - Number(a)) : []
  const folders = [...(process.env.PATH ?? '').split(delimiter), ...versions.map((one) => join(DEBIAN, one, 'bin'))]
  return [...folders, '/usr/sbin'].map((folder) => join(folder, program)).find((path) => existsSync(path))
}

/** The reasons to skip a test; null if the program is installed. */
export const noPostgres: string | null = pathOf('initdb') ? null : 'needs PostgreSQL: apt-get install postgresql'
export const noPgBouncer: string | null = pathOf('pgbouncer')
  ? noPostgres
  : 'needs PgBouncer: apt-get install pgbouncer'

/** A PostgreSQL server on loopback, in a temporary folder. The superuser `troupe` needs no password; all other users do. */
export class PostgresServer {
  readonly port: number
  readonly #folder = mkdtempSync(join(tmpdir(), 'troupe-postgres-'))
  readonly #user = { cwd: this.#folder, ...(isRoot && { uid: NOBODY, gid: NOBODY }) }
  readonly #running = new Set<ChildProcess>()
  #server: ChildProcess | null = null

  private constructor(port: number) {
    this.port = port
  }

  static async start(): Promise<PostgresServer> {
    const server = new PostgresServer(await freePort())
    const folder = server.#folder
    process.once('exit', server.#abort)
    if (isRoot) chownSync(folder, NOBODY, NOBODY)
    const options = ['-D', folder, '-U', 'troupe', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync']
    await promisify(execFile)(pathOf('initdb')!, options, server.#user)
    writeFileSync(
      join(folder, 'pg_hba.conf'),
      'host all troupe 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n',
    )
    await server.resume()
    return server
  }

  get url(): string {
    return `postgres://troupe@127.0.0.1:${this.port}/postgres`
  }

  /** Ends the server without a checkpoint, so that its next start recovers as after a crash. */
  async crash(): Promise<void> {
    if (this.#server !== null) await this.#end(this.#server)
  }

  /** Starts the server after `crash`. A standby stays read-only until `SELECT pg_promote()`. */
  async resume(role: 'primary' | 'standby' = 'primary'): Promise<void> {
    if (role === 'standby') writeFileSync(join(this.#folder, 'standby.signal'), '')
    const options = ['-D', this.#folder, '-h', '127.0.0.1', '-p', String(this.port), '-k', '']
    // Recovery would otherwise sync each of the files that `initdb` has made.
    if (process.platform === 'linux') options.push('-c', 'recovery_init_sync_method=syncfs')
    this.#server = await this.#run('postgres', options, /ready to accept (read-only )?connections/)
  }

  /** Starts a PgBouncer in transaction mode, with two connections to this server. @returns its URL */
  async pgBouncer(): Promise<string> {
    const port = await freePort()
    const file = join(this.#folder, 'pgbouncer.ini')
    const lines = [
      '[databases]',
      `postgres = host=127.0.0.1 port=${this.port} user=troupe`,
      '[pgbouncer]',
      'listen_addr = 127.0.0.1',
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_type = any',
      'pool_mode = transaction',
      'default_pool_size = 2',
      // Anything that relied on the state of a session would fail.
      'server_reset_query = DISCARD ALL',
      'server_reset_query_always = 1',
    ]
    writeFileSync(file, `${lines.join('\n')}\n`)
    await this.#run('pgbouncer', [file], /process up/)
    return `postgres://troupe@127.0.0.1:${port}/postgres`
  }

  /** Ends all processes, and deletes the data. */
  async stop(): Promise<void> {
    await Promise.all([...this.#running].map((child) => this.#end(child)))
    process.off('exit', this.#abort)
    this.#abort()
  }

  readonly #abort = (): void => {
    for (const child of this.#running) child.kill('SIGQUIT')
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 })
  }

  async #end(child: ChildProcess): Promise<void> {
    if (!this.#running.has(child)) return
    child.kill(child === this.#server ? 'SIGQUIT' : 'SIGKILL')
    await once(child, 'exit')
  }

  #run(program: string, options: readonly string[], ready: RegExp): Promise<ChildProcess> {
    const env = { ...process.env, LC_ALL: 'C' }
    const child = spawn(pathOf(program)!, options, { ...this.#user, env, stdio: ['ignore', 'ignore', 'pipe'] })
    this.#running.add(child)
    return new Promise((resolve, reject) => {
      let log = ''
      child.stderr.on('data', (chunk) => {
        log = log.slice(-2_000) + chunk
        if (ready.test(log)) resolve(child)
      })
      child.once('error', reject)
      child.once('exit', () => {
        this.#running.delete(child)
        reject(new Error(`${program} has ended:\n${log}`))
      })
    })
  }
}
