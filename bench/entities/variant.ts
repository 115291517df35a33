import { type ChildProcess, execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePort } from '@troupe/test-tools/free-port'
import { noPostgres } from '@troupe/test-tools/postgres-server'
import { type Bundle, bundle } from '../bundle.ts'
import { stopClient } from '../replication/contest.ts'
import type { Load, Sample } from '../replication/load.ts'
import { answerOf, killAll, start } from '../replication/processes.ts'
import type { Counters, NodeOptions, Works } from './work.ts'

const MEMBERS = ['a', 'b', 'c']

/** `now`: this checkout. `spread`: the same with `spread: true`. `before`: another commit. */
export type VariantName = 'now' | 'spread' | 'before'

/** The processes of one column of the bench. */
export class Variant {
  readonly name: VariantName
  /** Number of changes that its cluster has made to warm up. */
  warmUps = 0
  readonly #dir: string
  readonly #commit: string | undefined
  readonly #running = new Map<string, ChildProcess>()
  #members: readonly string[] = []
  #ports: readonly number[] = []

  /** @param dir has the bundled `node-main.js` @param commit that of the bundle, if it is not this checkout */
  constructor(name: VariantName, dir: string, commit?: string) {
    this.name = name
    this.#dir = dir
    this.#commit = commit
  }

  /** Has a process do some work. */
  ask<K extends keyof Works>(process: string, kind: K, ...work: Parameters<Works[K]>): ReturnType<Works[K]> {
    const child = this.#running.get(process)!
    const answer = answerOf(child)
    child.send([kind, ...work])
    return answer as ReturnType<Works[K]>
  }

  /** Starts the process `alone`, which has no cluster and no disk, for some work. */
  async alone<T>(work: () => Promise<T>): Promise<T> {
    await this.#start({ name: 'alone', port: null, folder: null })
    try {
      return await work()
    } finally {
      await this.kill('alone')
    }
  }

  /** Starts what is missing of the members with disks and the process `client`, and waits until the cluster has settled. */
  async cluster(size: number = MEMBERS.length): Promise<void> {
    if (this.#members.length !== size) {
      await this.kill()
      this.warmUps = 0
      this.#members = MEMBERS.slice(0, size)
      this.#ports = await Promise.all(this.#members.map(() => freePort()))
    }
    const members = this.#members.map((name, i) => ({
      name,
      port: this.#ports[i]!,
      folder: join(this.#dir, `${this.name}-${size}`, name),
    }))
    const missing = [...members, { name: 'client', port: 0, folder: null }].filter(
      ({ name }) => !this.#running.has(name),
    )
    if (missing.length === 0) return
    await Promise.all(missing.map((options) => this.#start(options)))
    await this.ask('client', 'begin', { nodes: size, running: this.name === 'spread' ? size : 1 })
  }

  /** The sums over the processes of the cluster. */
  async counters(): Promise<Counters> {
    const all = await Promise.all([...this.#members, 'client'].map((name) => this.ask(name, 'counters')))
    const sum = (name: keyof Counters): number => all.reduce((total, one) => total + one[name], 0)
    return { cpuMs: sum('cpuMs'), syncs: sum('syncs'), deposits: sum('deposits') }
  }

  /** Runs `hops-main.ts`. */
  hops(): Promise<Readonly<Record<string, number>>> {
    return this.#figuresOf('hops-main')
  }

  /** Runs `engine-main.ts`, for this checkout only. */
  async engine(quick: boolean): Promise<Readonly<Record<string, readonly number[]>>> {
    if (this.name !== 'now') return {}
    if (noPostgres === null) return this.#figuresOf('engine-main', quick ? 'quick' : '')
    console.error(`engine is skipped: it ${noPostgres}`)
    return {}
  }

  async #figuresOf<T>(program: string, ...args: readonly string[]): Promise<T> {
    const built = await bundle(`entities/${program}.ts`, this.#commit)
    try {
      return JSON.parse(
        (await promisify(execFile)(process.execPath, [join(built.dir, `${program}.js`), ...args])).stdout,
      )
    } finally {
      built.remove()
    }
  }

  /** @param name default: all processes */
  async kill(name?: string): Promise<void> {
    const names = name === undefined ? [...this.#running.keys()] : [name]
    await killAll(names.map((one) => this.#running.get(one)!))
    for (const one of names) this.#running.delete(one)
  }

  async #start(own: Pick<NodeOptions, 'name' | 'port' | 'folder'>): Promise<void> {
    if (own.folder !== null) mkdirSync(own.folder, { recursive: true })
    const seeds = this.#ports.map((port) => `ws://127.0.0.1:${port}`)
    const options: NodeOptions = { ...own, seeds, spread: this.name === 'spread' }
    this.#running.set(own.name, await start(join(this.#dir, 'node-main.js'), JSON.stringify(options)))
  }
}

/** The column of a single PostgreSQL: a row for each counter, and a client in a process of its own. */
export class Postgres {
  readonly #built: Bundle
  readonly #client: ChildProcess

  private constructor(built: Bundle, client: ChildProcess) {
    this.#built = built
    this.#client = client
  }

  /** @returns null if it is not installed */
  static async start(): Promise<Postgres | null> {
    if (noPostgres !== null) {
      console.error(`postgres is skipped: it ${noPostgres}`)
      return null
    }
    const built = await bundle('replication/process-main.ts')
    const folder = join(built.dir, 'data')
    mkdirSync(folder)
    const postgres = new Postgres(built, await start(join(built.dir, 'process-main.js'), 'client', 'postgres', folder))
    // Reads need rows.
    await postgres.perSecond({ kind: 'writes', inFlight: 256, forMs: 200 })
    return postgres
  }

  async perSecond(load: Load): Promise<number> {
    this.#client.send(load)
    return (await answerOf<Sample>(this.#client)).perSecond
  }

  async stop(): Promise<void> {
    await stopClient(this.#client)
    this.#built.remove()
  }
}
