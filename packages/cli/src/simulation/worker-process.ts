import { type ChildProcess, fork } from 'node:child_process'
import type { Traits } from '@troupe/testkit/internal'
import { UsageError } from './printer.ts'
import type { Program } from './scenario-file.ts'
import type { Report, Task } from './tasks.ts'
import { WorkerErrors } from './worker-errors.ts'

/** A task hangs if it uses this much CPU time, or does no work for this long. A slow machine therefore fails no task. */
const HANG_MS = 300_000
/** Loading a scenario takes less, unless its file hangs. */
const START_MS = 60_000

/** A worker process has exited during a task, or was killed. */
export class WorkerLostError extends Error {
  override readonly name = 'WorkerLostError'
}

/** The workers that are not closed yet. A stuck one would outlive this process. */
const open = new Set<Worker>()
process.on('exit', () => {
  for (const worker of open) worker.close()
})

/** A process that runs a scenario, and does one task at a time. */
export class Worker {
  readonly #process: ChildProcess
  /** The reason why it accepts no more tasks. */
  #lost: WorkerLostError | null = null
  #settle: ((report: Report | Error) => void) | null = null
  #onWork: (cpuMs: number) => void = () => {}
  #onProgress: (report: Extract<Report, { report: 'progress' }>) => void = () => {}

  constructor({ file, args = [], nodeOptions = [] }: Program) {
    // Keep the output of a scenario out of standard output.
    const stdio = ['ignore', 2, 'pipe', 'ipc'] as ['ignore', number, 'pipe', 'ipc']
    this.#process = fork(file, [...args], {
      stdio,
      serialization: 'advanced',
      execArgv: ['--enable-source-maps', ...nodeOptions],
    })
    const errors = new WorkerErrors(this.#process.stderr!)
    open.add(this)
    this.#process.on('message', (report: Report) => {
      if (report.report === 'working') this.#onWork(report.cpuMs)
      else if (report.report === 'progress') this.#onProgress(report)
      else this.#done(report)
    })
    this.#process.on('error', (error) => this.#lose(error.message))
    this.#process.on('exit', () => open.delete(this))
    // By `close` all its output has arrived.
    this.#process.on('close', (status, signal) => {
      const how = errors.isHeapFull ? 'because it ran out of memory' : `with ${signal ?? `status ${status}`}`
      this.#lose(`the worker process exited ${how}`)
    })
  }

  /** Whether it accepts no more tasks. */
  get isLost(): boolean {
    return this.#lost !== null
  }

  /**
   * Resolves with the traits of the scenario when the worker is ready for a task.
   *
   * @throws {UsageError} if the worker cannot load the scenario
   */
  async ready(): Promise<Traits> {
    const report = await this.#within(START_MS, this.#next()).catch((error: unknown) => {
      throw new UsageError(Error.isError(error) ? error.message : String(error))
    })
    if (report.report !== 'ready') throw new UsageError(`the worker process sent ${report.report} before it was ready`)
    return report.traits
  }

  /**
   * @throws {WorkerLostError} when the process ends before the task does
   * @throws {Error} if the task fails
   */
  async perform(
    task: Task,
    onProgress: (report: Extract<Report, { report: 'progress' }>) => void = () => {},
    limitMs: number = HANG_MS,
  ): Promise<Report> {
    if (this.#lost !== null) throw this.#lost
    this.#onProgress = onProgress
    const next = this.#next()
    this.#process.send(task)
    return this.#within(limitMs, next)
  }

  /** Stops the current task early, if the task supports that. */
  stop(): void {
    if (this.#process.connected) this.#process.send({ task: 'stop' } satisfies Task)
  }

  /** Kills the process, and with it the current task. */
  close(): void {
    this.#process.kill('SIGKILL')
  }

  async #within<T>(limitMs: number, work: Promise<T>): Promise<T> {
    const kill = (why: string): void => {
      this.#lose(`the worker process ${why} and was killed`)
      this.close()
    }
    const timer = setTimeout(() => kill(`made no progress for ${limitMs / 1_000} s`), limitMs)
    let usedMs = 0
    this.#onWork = (cpuMs) => {
      usedMs += cpuMs
      if (usedMs > limitMs) kill(`did not finish within ${limitMs / 1_000} s of CPU time`)
      else timer.refresh()
    }
    try {
      return await work
    } finally {
      clearTimeout(timer)
      this.#onWork = () => {}
    }
  }

  #lose(why: string): void {
    this.#lost ??= new WorkerLostError(why)
    this.#done(this.#lost)
  }

  #next(): Promise<Report> {
    return new Promise((resolve, reject) => {
      this.#settle = (report) => {
        this.#settle = null
        if (Error.isError(report)) reject(report)
        else if (report.report === 'failed') reject(new Error(report.message))
        else resolve(report)
      }
    })
  }

  #done(report: Report | Error): void {
    this.#settle?.(report)
  }
}
