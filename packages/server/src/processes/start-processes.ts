import { existsSync, mkdirSync, realpathSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type ActorSystem, type CreateSystemOptions, createSystem, InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { majorityOfSeeds } from '@troupe/core/internal/network'
import { webSocketTransport } from '@troupe/transport-ws'
import { type Environment, secretOf } from '../settings.ts'
import { addressOf, type ClusterProcess, type Identity, ManagedProcess, type Program } from './cluster-process.ts'
import { ProcessError } from './errors.ts'
import { freePort } from './free-port.ts'
import { TemporaryFolder } from './temporary-folder.ts'

/** Options of {@link startProcesses}. */
export interface ProcessOptions {
  /** The arguments of each process. */
  readonly args?: readonly string[]
  /** Variables to add to those of this process. */
  readonly env?: Environment
  /** Node's options for each process. Default: those of this process, and tsx if a TypeScript module needs it. */
  readonly execArgv?: readonly string[]
  /** The parent of the data folders, which is kept. Default: a temporary folder, which is deleted. */
  readonly folder?: string | undefined
  /** Whether to print the output of the processes, and the log of `connect`, to the standard error. A function gets the output instead. Default true. */
  readonly log?: boolean | ((name: string, line: string) => void)
  /** Called when a process has failed by itself after its start, with the error that `crashes` gets. It may restart that process. */
  readonly onCrash?: (error: ProcessError) => void
  /** How long a process may take to start, to end, or to print what `waitFor` expects, in ms. Default 90,000. */
  readonly timeoutMs?: number
}

/** The processes that {@link startProcesses} has started. */
export interface ProcessCluster {
  /** All processes, including those that have ended, in the order of their names and of `add`. */
  readonly processes: readonly ClusterProcess[]
  /** An error for each time that a process has failed by itself after its start. */
  readonly crashes: readonly ProcessError[]
  /** The parent of their data folders. */
  readonly folder: string
  /** @throws {InvalidOptionError} if no process has that name */
  get(name: string): ClusterProcess
  /** Starts one more process. @returns resolves when it has joined */
  add(name: string): Promise<ClusterProcess>
  /**
   * Starts a system in this process, which connects to all processes and stops with the cluster. Pass `membership: true` to join the
   * nodes of `startNode` and `startServer`, or `role: 'client'` to reach only what they expose.
   */
  connect(options?: Partial<CreateSystemOptions>): Promise<ActorSystem>
  /** Stops the systems of `connect`, kills all processes, and deletes the temporary folder. */
  stop(): Promise<void>
  /** The same as `stop()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

const WHERE = 'startProcesses'
const MAX_PROCESSES = 100
/** A name is also the name of a folder. */
const NAME = /^\w[\w.-]{0,63}$/
/** The settings of a deployment. Inherited by accident, they could make a test restore or overwrite real backups. */
const NOT_INHERITED =
  /^(SEEDS|HOST|ADVERTISE|ZONE|ORIGIN|CONSOLE_(HOST|PORT|TOKEN)|BACKUP_\w+|TROUPE_TLS_\w+|TROUPE_SECRET)$/
/** Options with which a child would run the parent's program, take its debugger's port, or read the settings of a deployment. */
const PARENT_ONLY =
  /^(-e|-p|-pe|--eval|--env-file[\w-]*|--print|--input-type|--inspect[\w-]*|--test[\w-]*|--watch[\w-]*)(=|$)/
const LOADER = /(^|\s)--(import|loader|experimental-loader)\b/
const strings = (value: unknown): string | null =>
  Array.isArray(value) && value.every((one) => typeof one === 'string') ? null : 'an array of strings'

/**
 * Runs a module in several processes on this machine, for an example or a test. The processes end when this one does.
 *
 * ```ts
 * const cluster = await startProcesses(new URL('node.ts', import.meta.url), ['a', 'b', 'c'])
 * await cluster.get('b').kill()
 * await cluster.stop()
 * ```
 * Each process gets its own `NAME`, `PORT`, `NODE_PORT` and `DATA_FOLDER`, and the first ones as `SEEDS`. `startNode` and `startServer` read them.
 *
 * @param module a file URL or a path
 * @param names the names of the processes, or their number; they are then called `n1`, `n2` and so on
 * @returns resolves when each module has run to its end, and the nodes of `startNode` and `startServer` have all joined; rejects with
 *   {@link ProcessError} after it has stopped all processes
 */
export async function startProcesses(
  module: URL | string,
  names: number | readonly string[],
  options: ProcessOptions = {},
): Promise<ProcessCluster> {
  checkOptions(WHERE, options, {
    args: strings,
    env: is.object,
    execArgv: strings,
    folder: is.string,
    log: typeof options?.log === 'function' ? is.function : is.boolean,
    onCrash: is.function,
    timeoutMs: is.integer(1, 2 ** 31 - 1),
  })
  const all = namesOf(names)
  const cluster = new Cluster(urlOf(module), options)
  try {
    await cluster.start(all, all.length)
    return cluster
  } catch (error) {
    await cluster.stop()
    throw error
  }
}

class Cluster implements ProcessCluster {
  readonly folder: string
  /** Null if the user owns the folder. */
  readonly #temporary: TemporaryFolder | null
  readonly #isLogging: boolean
  readonly #program: Program
  readonly #env: Environment
  readonly #processes: ManagedProcess[] = []
  /** Includes the names and ports of processes that are about to start. */
  readonly #taken = new Set<string | number>()
  readonly #systems: Promise<ActorSystem>[] = []
  /** The addresses of the first processes. Later ones get the same list, because all members must agree on its majority. */
  #seeds: readonly string[] = []
  #stopped: Promise<void> | null = null

  constructor(module: string, options: ProcessOptions) {
    const { args = [], env, execArgv = nodeOptionsFor(module), folder, log = true, timeoutMs = 90_000 } = options
    this.#temporary = folder === undefined ? new TemporaryFolder() : null
    this.folder = this.#temporary?.path ?? resolve(folder!)
    mkdirSync(this.folder, { recursive: true })
    this.#isLogging = log !== false
    const print = (name: string, line: string): void => {
      if (typeof log === 'function') log(name, line)
      else if (log) console.error('%s', `[${name}] ${line}`)
    }
    const ended = (): readonly string[] => this.#processes.filter(({ pid }) => pid === null).map(({ name }) => name)
    this.#program = { module, args, execArgv, timeoutMs, log: print, ended, onCrash: options.onCrash }
    const inherited = Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name))
    this.#env = { ...Object.fromEntries(inherited), ...env }
    process.once('exit', this.#abandon)
  }

  get processes(): readonly ClusterProcess[] {
    return [...this.#processes]
  }

  get crashes(): readonly ProcessError[] {
    return this.#processes.flatMap(({ crashes }) => crashes)
  }

  get(name: string): ClusterProcess {
    const found = this.#processes.find((one) => one.name === name)
    if (found !== undefined) return found
    throw new InvalidOptionError(
      'cluster.get',
      'name',
      `one of ${this.#processes.map((one) => one.name).join(', ')}`,
      name,
    )
  }

  async add(name: string): Promise<ClusterProcess> {
    checkName('cluster.add', name, this.#taken)
    await this.start([name], 1)
    return this.get(name)
  }

  /** @param members the number of members that each new node waits for */
  async start(names: readonly string[], members: number): Promise<void> {
    for (const name of names) this.#taken.add(name)
    const identities: Identity[] = []
    for (const name of names)
      identities.push({ name, folder: join(this.folder, name), port: await this.#port(), nodePort: await this.#port() })
    if (this.#stopped !== null)
      throw new ProcessError(names.join(), 'refused', 'cannot start, because its cluster has stopped')
    if (this.#seeds.length === 0) this.#seeds = identities.map(addressOf)
    const env = { SEEDS: this.#seeds.join(), ...this.#env }
    const added = identities.map((identity) => new ManagedProcess(this.#program, identity, env))
    this.#processes.push(...added)
    await Promise.all(added.map((one) => one.start(members)))
  }

  async connect(options: Partial<CreateSystemOptions> = {}): Promise<ActorSystem> {
    if (this.#stopped !== null)
      throw new ProcessError('parent', 'refused', 'cannot connect, because the cluster has stopped')
    const secret = secretOf(this.#env.TROUPE_SECRET)
    const starting = createSystem({
      name: 'parent',
      log: this.#isLogging,
      transport: options.transport ?? webSocketTransport(options.role === 'client' ? {} : { port: 0 }),
      seeds: { name: WHERE, lookup: async () => this.#processes.map(({ address }) => address) },
      ...(secret !== undefined && { secret }),
      ...options,
      ...(options.membership === true && { membership: { minMembers: majorityOfSeeds(this.#seeds) } }),
    })
    this.#systems.push(starting)
    return starting
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #stop(): Promise<void> {
    // `connect` has reported a system that failed to start.
    await Promise.allSettled(this.#systems.map(async (system) => (await system).stop()))
    await Promise.all(this.#processes.map((one) => one.close()))
    process.off('exit', this.#abandon)
    this.#temporary?.close()
  }

  /** A child notices by itself that this process has ended, unless it is paused. */
  readonly #abandon = (): void => {
    for (const one of this.#processes) void one.close()
    this.#temporary?.delete()
  }

  async #port(): Promise<number> {
    for (;;) {
      const port = await freePort()
      if (this.#taken.has(port)) continue
      this.#taken.add(port)
      return port
    }
  }
}

function namesOf(names: number | readonly string[]): readonly string[] {
  const count = Array.isArray(names) ? names.length : names
  if (is.integer(1, MAX_PROCESSES)(count) !== null)
    throw new InvalidOptionError(WHERE, 'names', `1 to ${MAX_PROCESSES} names, or their number`, names)
  if (typeof names === 'number') return Array.from({ length: names }, (_, i) => `n${i + 1}`)
  for (const [i, name] of names.entries()) checkName(WHERE, name, new Set(names.slice(0, i)))
  return names
}

function checkName(where: string, name: string, taken: ReadonlySet<unknown>): void {
  if (taken.has(name))
    throw new InvalidOptionError(where, 'name', 'unique; to start a process again, call get(name).restart()', name)
  if (typeof name !== 'string' || !NAME.test(name))
    throw new InvalidOptionError(where, 'name', 'at most 64 letters, digits, dots, dashes or underscores', name)
}

/** Node runs a main module under its real path, and the child must import that same URL. */
function urlOf(module: URL | string): string {
  const path = String(module).startsWith('file:') ? fileURLToPath(module) : String(module)
  if (existsSync(path)) return pathToFileURL(realpathSync(path)).href
  throw new InvalidOptionError(WHERE, 'module', "an existing file, such as new URL('node.ts', import.meta.url)", path)
}

/** The Node options of this process that a child needs, and tsx if nothing else can load its module. */
export function nodeOptionsFor(module: string, own: readonly string[] = process.execArgv): readonly string[] {
  // A word without a dash is the value of the option before it.
  const isKept = (word: string, i: number): boolean =>
    !PARENT_ONLY.test(word.startsWith('-') ? word : (own[i - 1] ?? ''))
  const options = own.filter(isKept)
  const canLoad =
    !/\.[cm]?tsx?$/.test(module) ||
    Boolean(Reflect.get(process.features, 'typescript')) ||
    [...options, process.env.NODE_OPTIONS ?? ''].some((option) => LOADER.test(option))
  return canLoad ? options : [...options, ...tsxFor(module)]
}

function tsxFor(module: string): readonly string[] {
  // Webpack would follow an imported `createRequire`, and fail to bundle tsx.
  const { createRequire } = process.getBuiltinModule('node:module')
  try {
    return ['--import', pathToFileURL(createRequire(module).resolve('tsx')).href]
  } catch {
    // The child then fails with Node's error about the file extension.
    return []
  }
}
