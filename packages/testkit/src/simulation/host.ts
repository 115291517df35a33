import { AmbientTrap, entrySite, type OnAmbientCall } from './ambient-trap.ts'
import { AmbientCallError } from './simulation-error.ts'
import type { RunServices } from './stand-ins.ts'

/** Called for each uncaught error of a run, and how it surfaced, such as `unhandled-rejection`. */
export type Uncaught = (error: unknown, what: string) => void

/** How a run treats calls whose results do not depend on the seed. */
export interface Ambience {
  /** Called for those that cannot be simulated. */
  readonly onAmbientCall: OnAmbientCall
  /** Simulate the others. */
  readonly services: RunServices
}

type Listener = (...args: unknown[]) => void
const UNCAUGHT = { unhandledRejection: 'unhandled-rejection', uncaughtException: 'uncaught-exception' } as const
type UncaughtName = keyof typeof UNCAUGHT

/**
 * Runs all pending promise jobs and ticks synchronously, in 31 ns if there are none. Virtual time may advance only
 * after that. An `await` is not enough, as a chain of promises may be longer. Undocumented, but present in Node 26.
 */
const tickCallback = (process as { _tickCallback?: () => void })._tickCallback
// Saved, as the globals are replaced by traps during a run.
const { setImmediate, performance } = globalThis
const { threadCpuUsage } = process
const now = performance.now

/**
 * Stack frames of the simulation below each turn. The limit of stack traces is raised by them, so that awaiting
 * functions stay visible.
 */
const FRAMES_BELOW = 8
/** Serializes the runs of one process, as they replace global state. */
let lastHold: Promise<void> = Promise.resolve()

/**
 * Interface of a run to the Node process around it: stack, promise jobs, globals, and handlers of uncaught errors.
 * Restores all of them when the run ends, even after an error.
 */
export class Host {
  /** Whether promise jobs can run synchronously. If not, a turn costs 1.2 µs instead of 0.1. */
  readonly #drainsJobs: boolean
  readonly #trap: AmbientTrap | null
  readonly #onAmbientCall: OnAmbientCall | null
  /** True from the first burst until the last has ended. */
  #isHolding = false
  /** True while code of the run is on the stack, and not that of a test runner for example. */
  #isInside = false
  #uncaught: Uncaught = () => {}

  /**
   * @param ambience null: ambient calls are allowed, and are those of the host
   * @param drainsJobs whether to run promise jobs synchronously if Node supports it
   */
  constructor(ambience: Ambience | null, drainsJobs = true) {
    this.#drainsJobs = drainsJobs && tickCallback !== undefined
    this.#onAmbientCall = ambience?.onAmbientCall ?? null
    this.#trap = ambience && new AmbientTrap(ambience.onAmbientCall, ambience.services, () => this.#isInside)
  }

  /** Time of the host's clock, in ms. */
  nowMs(): number {
    return now.call(performance)
  }

  /** The CPU time that the run's thread has used, in ms. Other programs on a busy machine do not increase it. */
  cpuMs(): number {
    const { user, system } = threadCpuUsage.call(process)
    return (user + system) / 1_000
  }

  /** Whether the current code runs between two bursts, in a turn of the host. */
  get isBetweenBursts(): boolean {
    return this.#isHolding && !this.#isInside && this.#onAmbientCall !== null
  }

  /** Reports a callback of the host that has called into the run. */
  intruded(): void {
    const wayOut = 'await only simulated events, or call the synchronous variant, such as scryptSync or gzipSync'
    this.#onAmbientCall?.(new AmbientCallError('a callback of the host', entrySite(), wayOut))
  }

  /** Runs all promise jobs. @returns false if that needs a turn of the host */
  drainJobs(): boolean {
    if (!this.#drainsJobs) return false
    try {
      // Only safe outside of promise jobs. `hold` calls bursts from the host's event loop.
      tickCallback!.call(process)
    } catch (error) {
      this.#uncaught(error, UNCAUGHT.uncaughtException)
    }
    return true
  }

  /** Calls `burst` until it returns true, with turns of the host in between. */
  async hold(uncaught: Uncaught, burst: () => boolean): Promise<void> {
    const before = lastHold
    const { promise, resolve: release } = Promise.withResolvers<void>()
    lastHold = promise
    await before
    this.#uncaught = uncaught
    const restore = this.#takeOver()
    try {
      await this.#repeat(burst)
    } finally {
      this.#isInside = false
      this.#isHolding = false
      restore()
      release()
    }
  }

  #repeat(burst: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const next = (): void => {
        this.#isInside = true
        this.#isHolding = true
        try {
          if (burst()) {
            this.#isHolding = false
            resolve()
          } else setImmediate(next)
        } catch (error) {
          reject(error)
        } finally {
          // Otherwise the host runs the promise jobs after this callback, and they belong to the run too.
          if (this.#drainsJobs) this.#isInside = false
        }
      }
      setImmediate(next)
    })
  }

  /** Replaces the global state. @returns a function that restores it */
  #takeOver(): () => void {
    const restoreListeners = (Object.keys(UNCAUGHT) as UncaughtName[]).map((name) => this.#listen(name))
    this.#trap?.install()
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = stackTraceLimit + FRAMES_BELOW
    return () => {
      Error.stackTraceLimit = stackTraceLimit
      this.#trap?.remove()
      for (const restore of restoreListeners) restore()
    }
  }

  /** Replaces the listeners of uncaught errors. Errors that do not belong to the run are passed on to them. */
  #listen(name: UncaughtName): () => void {
    const others = process.rawListeners(name) as Listener[]
    const listener = (error: unknown, ...more: unknown[]): void => {
      if (this.#isInside) this.#uncaught(error, UNCAUGHT[name])
      else if (others.length > 0) for (const other of others) other.call(process, error, ...more)
      else throw error
    }
    process.removeAllListeners(name)
    process.on(name, listener)
    return () => {
      process.off(name, listener)
      for (const other of others) process.on(name, other as () => void)
    }
  }
}

/** Calls `task` in a later turn of the host, after all pending promise jobs. */
export function inNextHostTurn(task: () => void): void {
  setImmediate(task)
}
