import type { Clock } from './runtime.ts'
import { ECHO_MS, printUncaught, type TerminableProcess, Termination } from './termination.ts'

/** Signals by which the operating system asks the process to end. */
export interface Signals {
  /**
   * Runs `end` once, at the first of the signals `names`, and then ends the process with the status that it returns. If
   * several functions wait for a signal, the process ends after all of them, with the highest status. Another signal, at least
   * half a second later, ends the process immediately with status 1.
   *
   * @param end must not reject
   * @returns removes `end`
   */
  onSignal(names: readonly string[], end: (name: string) => Promise<number>): () => void
  /**
   * Ends the process as a signal does: after `end` and all functions that wait for a signal. Optional, because runtimes of
   * users may be older.
   */
  exit?(end: () => Promise<number>): void
  /**
   * Runs `stop` at a SIGTERM that nobody else handles, and then lets that signal end the process. It also runs before `onSignal` or
   * `exit` ends the process. Optional, like `exit`.
   *
   * @param stop must not reject
   * @returns removes `stop`
   */
  beforeTermination?(stop: () => Promise<unknown>): () => void
}

/** The part of Node's `process` that is used. */
export interface SignalledProcess extends TerminableProcess {
  on(name: string, listener: () => void): unknown
}

/** The signals of one process, shared by all its systems: none may end the process before the others have stopped. */
export class ProcessSignals implements Signals {
  readonly #process: SignalledProcess
  readonly #clock: Pick<Clock, 'now'>
  /** The functions to run, by the name of the signal, in the order they were added. */
  readonly #waiting = new Map<string, Set<(name: string) => Promise<number>>>()
  /** One listener per signal: with several, each would take the first signal for another one. */
  readonly #listeners = new Map<string, () => void>()
  readonly #termination: Termination
  #ending = false
  /** The time of the first signal. */
  #signalledMs: number | null = null

  constructor(process: SignalledProcess, clock: Pick<Clock, 'now'>) {
    this.#process = process
    this.#clock = clock
    this.#termination = new Termination(process, clock)
  }

  beforeTermination(stop: () => Promise<unknown>): () => void {
    return this.#termination.add(stop)
  }

  onSignal(names: readonly string[], end: (name: string) => Promise<number>): () => void {
    // A new function, because the same one may be added twice.
    const entry = (name: string): Promise<number> => end(name)
    for (const name of names) this.#add(name, entry)
    return () => {
      for (const name of names) this.#remove(name, entry)
    }
  }

  #add(name: string, entry: (name: string) => Promise<number>): void {
    const waiting = this.#waiting.getOrInsert(name, new Set())
    waiting.add(entry)
    if (this.#listeners.has(name)) return
    const listener = (): void => this.#signalled(name)
    this.#listeners.set(name, listener)
    this.#process.on(name, listener)
  }

  #remove(name: string, entry: (name: string) => Promise<number>): void {
    this.#waiting.get(name)?.delete(entry)
    // While the process ends, the second signal still needs its listener.
    if (this.#ending || this.#waiting.get(name)?.size !== 0) return
    const listener = this.#listeners.get(name)
    this.#listeners.delete(name)
    if (listener !== undefined) this.#process.off(name, listener)
  }

  exit(end: () => Promise<number>): void {
    const others = new Set([...this.#waiting.values()].flatMap((waiting) => [...waiting]))
    if (!this.#ending) this.#end([end(), ...Array.from(others, (other) => other('exit'))])
  }

  #signalled(name: string): void {
    const nowMs = this.#clock.now()
    this.#signalledMs ??= nowMs
    if (nowMs - this.#signalledMs >= ECHO_MS) this.#process.exit(1)
    // After `exit` the process is ending in order already.
    else if (!this.#ending) this.#end(Array.from(this.#waiting.get(name) ?? [], (end) => end(name)))
  }

  #end(ends: readonly Promise<number>[]): void {
    this.#ending = true
    let statusOfErrors = 0
    this.#process.prependListener('uncaughtException', (error) => {
      statusOfErrors = 1
      printUncaught(error)
    })
    void Promise.all(ends).then(async (statuses) => {
      await this.#termination.stopAll()
      this.#process.exit(Math.max(statusOfErrors, ...statuses))
    })
  }
}

let ofThisProcess: ProcessSignals | null = null

/** The signals of this process; null in browsers. */
export function hostSignals(): Signals | null {
  const process = (globalThis as { process?: Partial<SignalledProcess> }).process
  if (process === undefined || typeof process.prependListener !== 'function' || typeof process.exit !== 'function')
    return null
  ofThisProcess ??= new ProcessSignals(process as SignalledProcess, globalThis.performance)
  return ofThisProcess
}
