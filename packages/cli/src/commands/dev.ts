import { type ChildProcess, spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import { extname, relative, resolve } from 'node:path'
import { SourceWatcher } from '../dev/source-watcher.ts'
import { CALLED_WRONGLY, CommandError, DONE, type Terminal } from '../terminal.ts'
import { typescriptOptions } from '../typescript.ts'

/** A source in a checkout, else JavaScript. */
const STANDBY = new URL(`../dev/standby${extname(import.meta.url)}`, import.meta.url).href
/** A program that has not stopped by then is killed. That loses no saved data. */
const RESTART_MS = 1_000
const STOP_MS = 10_000
/** The next process starts this long after the current one, so that they do not compete for the CPU. */
const STANDBY_MS = 700

/** `troupe dev FILE`: runs a program, and restarts it when a source file changes. It ends at SIGINT or SIGTERM. */
export async function dev(file: string, terminal: Terminal): Promise<number> {
  const path = resolve(terminal.folder, file)
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true)
    throw new CommandError(`${file} is not a file. Pass the program of your node, such as src/main.ts.`, CALLED_WRONGLY)
  const runs = new Runs([...typescriptOptions(path), `--import=${STANDBY}`, path], terminal)
  const watcher = new SourceWatcher(terminal.folder, path, (changed) => {
    terminal.err(`${relative(terminal.folder, changed)} has changed. Restarting.`)
    runs.restart()
  })
  runs.restart()
  const signal = await new Promise((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve))
  watcher.close()
  // A terminal sends SIGINT to the program too, and a second signal would cut its stop short.
  await runs.stop(signal === 'SIGTERM')
  return DONE
}

/** Runs one process at a time, because each locks the data folder. The next one loads Troupe in advance. */
class Runs {
  readonly #args: readonly string[]
  readonly #terminal: Terminal
  #current: Run | null = null
  #next: Run | null = null
  #timer: NodeJS.Timeout | undefined
  /** Resolves after the restarts and the stop that were requested so far. */
  #idle: Promise<void> = Promise.resolve()
  #isRestartQueued = false

  constructor(args: readonly string[], terminal: Terminal) {
    this.#args = args
    this.#terminal = terminal
  }

  restart(): void {
    if (this.#isRestartQueued) return
    this.#isRestartQueued = true
    this.#idle = this.#idle.then(() => this.#restart())
  }

  async #restart(): Promise<void> {
    clearTimeout(this.#timer)
    const run = this.#next ?? new Run(this.#args, this.#terminal)
    this.#next = null
    await Promise.all([this.#current?.stop(true, RESTART_MS), run.ready])
    // The program is read from here on, so it has all changes until now.
    this.#isRestartQueued = false
    this.#current = run
    run.start()
    this.#timer = setTimeout(() => {
      this.#next = new Run(this.#args, this.#terminal)
    }, STANDBY_MS)
  }

  async stop(sendsSignal: boolean): Promise<void> {
    await this.#idle
    clearTimeout(this.#timer)
    await Promise.all([this.#current?.stop(sendsSignal, STOP_MS), this.#next?.stop(true, 0)])
  }
}

class Run {
  /** Resolves when the process waits for `start`, or has ended. */
  readonly ready: Promise<unknown>
  readonly #child: ChildProcess
  readonly #ended: Promise<void>
  #isStopping = false

  constructor(args: readonly string[], terminal: Terminal) {
    const env = { NODE_ENV: 'development', ...terminal.env, TROUPE_STANDBY: 'yes' }
    const child = spawn(process.execPath, args, { cwd: terminal.folder, env, stdio: [0, 1, 2, 'ipc'] })
    this.#child = child
    this.#ended = new Promise((resolve) => {
      const ended = (how: unknown): void => {
        if (!this.#isStopping) terminal.err(`The program has ended (${how}). Save a file to start it again.`)
        resolve()
      }
      child.once('exit', (status, signal) => ended(signal ?? `status ${status}`)).on('error', ended)
    })
    this.ready = Promise.race([this.#ended, new Promise((resolve) => child.once('message', resolve))])
  }

  start(): void {
    if (this.#child.connected) this.#child.send('start')
  }

  async stop(sendsSignal: boolean, timeoutMs: number): Promise<void> {
    this.#isStopping = true
    if (sendsSignal) this.#child.kill('SIGTERM')
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), timeoutMs)
    await this.#ended
    clearTimeout(timer)
  }
}
