import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { NatsServer } from '@troupe/test-tools/nats-server'
import { type Bundle, bundle } from '../bundle.ts'
import type { Measured } from './sample.ts'

const SOURCE = fileURLToPath(new URL('erlang/remote.erl', import.meta.url))
/** Port of an epmd of our own, which ends with the bench. One that `erl` starts would keep running. */
const EPMD_PORT = String(20_000 + (process.pid % 10_000))

/** Time limit of a sample, in ms. */
const LIMIT_MS = 60_000

/** Memory that idle connections cost the server process. */
export interface IdleFigures {
  readonly connections: number
  /** Live bytes per connection. */
  readonly bytes: number
}

/** Result of a process for one workload, or for idle connections. Null if its runtime does not support it. */
export interface Line {
  readonly name: string
  readonly measured?: Measured
  readonly idle?: IdleFigures | null
}

/** The built programs for pairs of processes. */
export class Pairs {
  readonly #bundle: Bundle
  /** The same programs with the packages of another commit. */
  readonly #before: Bundle | null
  readonly #epmd: ChildProcess | null

  private constructor(bundle: Bundle, before: Bundle | null, epmd: ChildProcess | null) {
    this.#bundle = bundle
    this.#before = before
    this.#epmd = epmd
  }

  /**
   * @param erlang whether to build the column `erlang`
   * @param commit commit for the column `before`
   */
  static async build(erlang: boolean, commit?: string): Promise<Pairs> {
    const before = commit === undefined ? null : await bundle('remote/sample-main.ts', commit)
    const built = await bundle('remote/sample-main.ts')
    return new Pairs(built, before, erlang && compileErlang(built.dir) ? await startEpmd() : null)
  }

  /** False if `erl`, `erlc` or `epmd` are not on the path, or were not asked for. */
  get hasErlang(): boolean {
    return this.#epmd !== null
  }

  remove(): void {
    this.#epmd?.kill()
    this.#bundle.remove()
    this.#before?.remove()
  }

  /** @throws {Error} with its output if a process fails */
  async run(column: string, names: readonly string[], quick: boolean): Promise<Line[]> {
    const size = quick ? 'quick' : 'full'
    const { dir } = column === 'before' ? this.#before! : this.#bundle
    if (column !== 'erlang') {
      const runtime = column === 'before' ? 'troupe' : column
      const broker = column === 'nats' ? await NatsServer.start() : null
      const options = { timeout: LIMIT_MS, env: { ...process.env, NATS_URL: broker?.url } }
      const sample = spawn(process.execPath, [join(dir, 'sample-main.js'), runtime, size, ...names], options)
      return lines(sample).finally(() => broker?.kill())
    }
    const server = this.#erl('server', ['serve'])
    try {
      await Promise.race([once(server.stdout!, 'data'), once(server, 'close')])
      return await lines(this.#erl('client', ['main', size, nodeName('server'), ...names]))
    } finally {
      server.kill()
    }
  }

  #erl(name: string, run: readonly string[]): ChildProcess {
    // One scheduler, to compare with one JavaScript thread.
    const flags = ['+S', '1:1', '-noshell', '-pa', this.#bundle.dir, '-start_epmd', 'false', '-setcookie', 'bench']
    const env = { ...process.env, ERL_EPMD_PORT: EPMD_PORT }
    return spawn('erl', [...flags, '-name', nodeName(name), '-run', 'remote', ...run], { env, timeout: LIMIT_MS })
  }
}

function nodeName(name: string): string {
  return `${name}_${process.pid}@127.0.0.1`
}

/** @returns false if Erlang is not on the path */
function compileErlang(dir: string): boolean {
  const { error, status, stderr, stdout } = spawnSync('erlc', ['-o', dir, SOURCE])
  if (error !== undefined) return false
  if (status !== 0) throw new Error(`erlc ended with ${status}\n${stdout}${stderr}`)
  return spawnSync('erl', ['-noshell', '-eval', 'halt().']).status === 0
}

/** @returns null if it is not on the path */
async function startEpmd(): Promise<ChildProcess | null> {
  const epmd = spawn('epmd', ['-port', EPMD_PORT, '-address', '127.0.0.1'], { stdio: 'ignore' })
  const started = await Promise.race([
    once(epmd, 'spawn').then(() => true),
    once(epmd, 'error').then(() => false),
  ]).catch(() => false)
  return started ? epmd : null
}

function lines(child: ChildProcess): Promise<Line[]> {
  const output = { out: '', err: '' }
  child.stdout!.on('data', (chunk) => (output.out += chunk))
  child.stderr!.on('data', (chunk) => (output.err += chunk))
  return new Promise((resolve, reject) => {
    child.on('error', reject)
    child.on('close', (status, signal) => {
      const found = output.out.split('\n').filter((line) => line.startsWith('{'))
      if (status === 0) resolve(found.map((line) => JSON.parse(line) as Line))
      else reject(new Error(`${child.spawnargs.join(' ')} ended with ${status ?? signal}: ${output.err}`))
    })
  })
}
