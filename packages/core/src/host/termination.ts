import type { Clock } from './runtime.ts'

/** One Ctrl-C arrives twice within this time under a parent that passes signals on, such as `npm start` or `node --watch`. */
export const ECHO_MS = 500

const SIGNAL = 'SIGTERM'
const SIGNAL_NUMBER = 15

/** Marks the listeners of all copies of Troupe in a process, so that none takes another for a handler of the program. */
const OF_TROUPE = Symbol.for('troupe.termination')

/** The part of Node's `process` that is used. */
export interface TerminableProcess {
  readonly pid: number
  prependListener(name: string, listener: (detail: unknown) => void): unknown
  off(name: string, listener: (detail: unknown) => void): unknown
  listeners(name: string): readonly object[]
  emit(name: string, ...details: readonly unknown[]): boolean
  kill(pid: number, name: string): unknown
  exit(status: number): void
}

/**
 * Delays a SIGTERM that would end the process until its systems have stopped. It listens only while there is a system, and a
 * listener does not keep the process alive. Other listeners are counted at each signal, because a program may add one at any time.
 */
export class Termination {
  readonly #process: TerminableProcess
  readonly #clock: Pick<Clock, 'now'>
  readonly #stops = new Set<() => Promise<unknown>>()
  readonly #listener = Object.assign(() => this.#signalled(), { [OF_TROUPE]: true })
  /** The time of the signal that has begun the stop; null before it. */
  #signalledMs: number | null = null

  constructor(process: TerminableProcess, clock: Pick<Clock, 'now'>) {
    this.#process = process
    this.#clock = clock
  }

  /** @returns removes `stop` */
  add(stop: () => Promise<unknown>): () => void {
    this.#stops.add(stop)
    this.#listen()
    return () => {
      this.#stops.delete(stop)
      if (this.#stops.size === 0 && this.#signalledMs === null) this.#unlisten()
    }
  }

  /** Includes systems that start meanwhile. */
  async stopAll(): Promise<void> {
    while (this.#stops.size > 0) {
      const stops = [...this.#stops]
      await Promise.all(stops.map((stop) => stop()))
      for (const stop of stops) this.#stops.delete(stop)
    }
  }

  /** Listens first, because a listener of `once` is gone when later ones run. */
  #listen(): void {
    const isListening = this.#process.listeners(SIGNAL).includes(this.#listener)
    if (this.#stops.size > 0 && !isListening) this.#process.prependListener(SIGNAL, this.#listener)
  }

  #unlisten(): void {
    this.#process.off(SIGNAL, this.#listener)
  }

  #signalled(): void {
    const nowMs = this.#clock.now()
    if (this.#signalledMs !== null) {
      if (nowMs - this.#signalledMs >= ECHO_MS) this.#raise()
    } else if (this.#isHandledByOthers()) {
      // Some libraries end the process only if they are the last listener. They must not see this one.
      this.#unlisten()
      void Promise.resolve().then(() => this.#listen())
    } else {
      this.#signalledMs = nowMs
      this.#process.prependListener('uncaughtException', printUncaught)
      void this.stopAll().then(() => this.#raise())
    }
  }

  #isHandledByOthers(): boolean {
    const others = this.#process.listeners(SIGNAL).filter((listener) => !(OF_TROUPE in listener))
    return others.length > exitHooksOf(this.#process)
  }

  #raise(): void {
    const process = this.#process
    this.#unlisten()
    process.off('uncaughtException', printUncaught)
    this.#signalledMs = null
    // Another copy of Troupe is still stopping, and raises the signal afterwards.
    if (process.listeners(SIGNAL).some((listener) => OF_TROUPE in listener)) return
    // Listeners are called directly, because an idle process would exit before a real signal reaches them.
    if (!process.emit(SIGNAL, SIGNAL, SIGNAL_NUMBER)) process.kill(process.pid, SIGNAL)
    // The kernel discards the signal for the first process of a container, which would stay without its systems.
    if (process.pid === 1 && process.listeners(SIGNAL).length === 0) process.exit(128 + SIGNAL_NUMBER)
  }
}

/** The program runs on during a stop, and its asks fail. Such an error must not end the process before the cleanups. */
export function printUncaught(error: unknown): void {
  console.error('Uncaught during the stop:', error)
}

/**
 * The listeners of the package signal-exit, which many libraries load. They do not handle a signal: they run hooks, and raise it
 * again. Its versions 4 and 3 publish their number here, so that all copies can recognize each other.
 */
function exitHooksOf(process: object): number {
  const emitters: ({ readonly count?: number } | undefined)[] = [
    Reflect.get(globalThis, Symbol.for('signal-exit: emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ]
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0)
}
