import { type ChildProcess, spawn } from 'node:child_process'
import { EventEmitter } from 'node:events'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { types } from 'node:util'
import { InvalidOptionError } from '@troupe/core'
import type { Environment } from '../settings.ts'
import { type ChildSettings, JOINED, LOADED, preload } from './child.ts'
import { ProcessError } from './errors.ts'
import { Output } from './output.ts'

/** One process of a {@link ProcessCluster}. It keeps its name, ports and folder when it restarts. */
export interface ClusterProcess {
  readonly name: string
  /** The address of its node, on `NODE_PORT`. */
  readonly address: string
  /** The address of its HTTP server, if it has one on `PORT`. */
  readonly url: string
  /** Its `DATA_FOLDER`. */
  readonly folder: string
  /** Null while it is not running. */
  readonly pid: number | null
  /** Its standard output and error since its last start. At least the last million characters are kept. */
  readonly output: string
  /**
   * Waits until its output matches.
   *
   * @returns rejects with {@link ProcessError} if the process ends first, or after `timeoutMs`
   */
  waitFor(pattern: RegExp): Promise<RegExpMatchArray>
  /**
   * Sends a signal, and waits until the process has ended.
   *
   * @param signal default `SIGKILL`, which is a crash. A node of `startNode` stops gracefully on `SIGTERM`
   * @returns its exit code, or null if a signal has ended it; rejects with {@link ProcessError} after `timeoutMs`
   */
  kill(signal?: NodeJS.Signals): Promise<number | null>
  /**
   * Kills the process if it is running, and starts it again.
   *
   * @param env variables to change, for this start and all later ones
   * @returns resolves when it has joined a majority; rejects with {@link ProcessError} if it ends first, or after `timeoutMs`
   */
  restart(env?: Environment): Promise<void>
  /** Freezes the process with `SIGSTOP`, as a stalled machine would. Windows does not support it. */
  pause(): void
  resume(): void
}

/** The values that all processes of a cluster share. */
export interface Program extends Omit<ChildSettings, 'members'> {
  readonly args: readonly string[]
  readonly execArgv: readonly string[]
  readonly timeoutMs: number
  readonly log: (name: string, line: string) => void
  readonly onCrash: ((error: ProcessError) => void) | undefined
  /** The names of the processes that are not running. */
  readonly ended: () => readonly string[]
}

/** The values that a process keeps when it restarts. */
export interface Identity {
  readonly name: string
  readonly folder: string
  readonly port: number
  readonly nodePort: number
}

/** One run of a process, from its start to its end. */
interface Run {
  readonly child: ChildProcess
  readonly output: Output
  /** A process is `joining` once its module has reached its end. */
  phase: 'loading' | 'joining' | 'started'
  isKilled: boolean
  /** Describes how it has ended; null while it runs. */
  ending: string | null
}

/** How long the output of an ended process may take to arrive, in ms. A process that it has detached may keep the pipes open. */
const DRAIN_MS = 1_000
/** The shortest wait for a killed process, in ms. Only the machine can delay its end, so a short `timeoutMs` does not apply. */
const KILL_MS = 60_000
const HAS_PROCESS_GROUPS = process.platform !== 'win32'

export function addressOf({ nodePort }: Identity): string {
  return `ws://127.0.0.1:${nodePort}`
}

export class ManagedProcess implements ClusterProcess {
  readonly name: string
  readonly address: string
  readonly url: string
  readonly folder: string
  readonly crashes: ProcessError[] = []
  readonly #program: Program
  /** Emits `change` after each change of a run. */
  readonly #events = new EventEmitter().setMaxListeners(0)
  #env: Environment
  #run: Run | null = null
  #isClosed = false

  constructor(program: Program, identity: Identity, env: Environment) {
    const { name, folder, port, nodePort } = identity
    this.name = name
    this.address = addressOf(identity)
    this.url = `http://127.0.0.1:${port}`
    this.folder = folder
    this.#program = program
    this.#env = { ...env, NAME: name, DATA_FOLDER: folder, PORT: String(port), NODE_PORT: String(nodePort) }
  }

  get pid(): number | null {
    return this.#run?.ending === null ? (this.#run.child.pid ?? null) : null
  }

  get output(): string {
    return this.#run?.output.text ?? ''
  }

  /** @param members see `ChildSettings` */
  async start(members: number): Promise<void> {
    if (this.#isClosed)
      throw new ProcessError(this.name, 'refused', 'cannot start, because its cluster has stopped', this.output)
    if (this.#run?.ending === null)
      throw new ProcessError(this.name, 'refused', 'is being restarted already', this.output)
    const run = this.#spawn(members)
    this.#run = run
    try {
      await this.#until(
        run,
        () => run.phase === 'started',
        'during its start',
        () => this.#whyLate(run, members),
      )
    } catch (error) {
      this.#killNow(run)
      throw error
    }
  }

  #whyLate({ phase }: Run, members: number): string {
    const peers = members > 1 ? 'all processes' : 'a majority of the processes'
    const why = phase === 'loading' ? 'its module has not reached its end' : `its node has not joined ${peers}`
    const ended = this.#program.ended()
    return `has not started: ${why}${ended.length === 0 ? '' : ` (not running: ${ended.join(', ')})`}`
  }

  async waitFor(pattern: RegExp): Promise<RegExpMatchArray> {
    if (!types.isRegExp(pattern)) throw new InvalidOptionError('waitFor', 'pattern', 'a regular expression', pattern)
    const run = this.#run!
    let match: RegExpMatchArray | null = null
    const matches = (): boolean => {
      match = run.output.text.match(new RegExp(pattern))
      return match !== null
    }
    await this.#until(run, matches, `without printing ${pattern}`, () => `has not printed ${pattern}`)
    return match!
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    const run = this.#run
    if (run === null) return null
    if (run.child.kill(signal)) run.isKilled = true
    // A paused process handles no signal.
    if (HAS_PROCESS_GROUPS) this.resume()
    const limitMs = Math.max(this.#program.timeoutMs, signal === 'SIGKILL' ? KILL_MS : 0)
    await this.#until(
      run,
      () => run.ending !== null,
      '',
      () => `has not ended after ${signal}`,
      limitMs,
    )
    return run.child.exitCode
  }

  async restart(env: Environment = {}): Promise<void> {
    await this.kill()
    this.#env = { ...this.#env, ...env }
    await this.start(1)
  }

  pause(): void {
    this.#run?.child.kill('SIGSTOP')
  }

  resume(): void {
    this.#run?.child.kill('SIGCONT')
  }

  /** Kills the process permanently. The signal is sent before this returns. */
  close(): Promise<unknown> {
    this.#isClosed = true
    if (this.#run !== null) this.#killNow(this.#run)
    return this.kill()
  }

  /** It does not wait for the event `exit`, which an exiting parent never handles. */
  #killNow(run: Run): void {
    const { pid, exitCode, signalCode } = run.child
    if (pid === undefined || (exitCode ?? signalCode) !== null) return
    run.isKilled = true
    killGroup(pid)
    run.child.kill('SIGKILL')
  }

  #spawn(members: number): Run {
    const { module, args, execArgv } = this.#program
    const settings: ChildSettings = { module, members }
    const child = spawn(process.execPath, [...execArgv, '--import', preload(), fileURLToPath(module), ...args], {
      env: { ...this.#env, TROUPE_CHILD: JSON.stringify(settings) },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
      // Ctrl-C then reaches only the parent, and one signal ends the processes that the child has started.
      detached: HAS_PROCESS_GROUPS,
    })
    const output = new Output(
      (line) => this.#program.log(this.name, line),
      () => this.#events.emit('change'),
    )
    const run: Run = { child, output, phase: 'loading', isKilled: false, ending: null }
    child.on('error', (error) => this.#end(run, `could not be run (${error.message})`))
    if (child.pid === undefined) return run
    output.read(child.stdout!)
    output.read(child.stderr!)
    const pipe = child.stdio[3] as Readable
    // The pipe fails only if the child has ended, which `exit` reports.
    pipe.on('error', () => {})
    pipe.on('data', (steps: Buffer) => {
      if (steps.includes(LOADED)) run.phase = 'joining'
      if (steps.includes(JOINED)) run.phase = 'started'
      this.#events.emit('change')
    })
    child.once('exit', (code, signal) => {
      killGroup(child.pid!)
      const late = setTimeout(() => {
        for (const stream of child.stdio) stream?.destroy()
      }, DRAIN_MS)
      child.once('close', () => {
        clearTimeout(late)
        this.#end(run, signal === null ? `has exited with code ${code}` : `was ended by ${signal}`)
      })
    })
    return run
  }

  #end(run: Run, ending: string): void {
    run.ending ??= ending
    if (run.phase === 'started' && !run.isKilled && run.child.exitCode !== 0) {
      this.#program.log(this.name, `the process ${ending}`)
      const crash = new ProcessError(this.name, 'ended', ending, run.output.text)
      this.crashes.push(crash)
      // The waits for this run end first, even if the callback throws.
      queueMicrotask(() => this.#program.onCrash?.(crash))
    }
    this.#events.emit('change')
  }

  /**
   * @param whenEnded completes the error if the run ends first
   * @param whenLate the error after the timeout
   */
  #until(
    run: Run,
    holds: () => boolean,
    whenEnded: string,
    whenLate: () => string,
    timeoutMs: number = this.#program.timeoutMs,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (failure: ProcessError | null): void => {
        clearTimeout(timer)
        this.#events.off('change', check)
        if (failure === null) resolve()
        else reject(failure)
      }
      const check = (): void => {
        if (holds()) settle(null)
        else if (run.ending !== null)
          settle(new ProcessError(this.name, 'ended', `${run.ending} ${whenEnded}`, run.output.text))
      }
      const timer = setTimeout(() => {
        settle(new ProcessError(this.name, 'timeout', `${whenLate()}; timeoutMs is ${timeoutMs}`, run.output.text))
      }, timeoutMs)
      this.#events.on('change', check)
      check()
    })
  }
}

/** Kills the processes that a child has left behind. */
function killGroup(pid: number): void {
  try {
    if (HAS_PROCESS_GROUPS) process.kill(-pid, 'SIGKILL')
  } catch {
    // The group is empty.
  }
}
