import type { Runtime } from '../host/runtime.ts'
import type { Logger } from '../kernel/actor/logger.ts'
import type { UnawaitedAsks } from '../kernel/ask/answer.ts'
import type { StopPhases } from './stop-phases.ts'

interface Stoppable {
  readonly runtime: Runtime
  readonly log: Logger
  readonly unawaited: UnawaitedAsks
  readonly stopPhases: StopPhases
  readonly exitsWhenDown: boolean
}

/** Begins the stop of a system once, for whatever cause, and ends the process if that cause calls for it. */
export class Shutdown {
  readonly #system: Stoppable
  readonly #stop: () => Promise<boolean>
  /** Null until the stop begins. */
  #stopping: Promise<boolean> | null = null
  /** Null unless signals stop the system. */
  #ignoreSignals: (() => void) | null = null
  /** Null unless only an unhandled SIGTERM stops the system. */
  #ignoreTermination: (() => void) | null = null

  /** @param stop resolves with whether all ended in order */
  constructor(system: Stoppable, stop: () => Promise<boolean>) {
    this.#system = system
    this.#stop = stop
  }

  get hasBegun(): boolean {
    return this.#stopping !== null
  }

  /** Begins the stop, or joins the present one. @returns whether all ended in order */
  begin(): Promise<boolean> {
    this.#stopping ??= this.#run()
    return this.#stopping
  }

  /**
   * Stops the system and ends the process at one of these signals. Called once, when the node is up.
   *
   * @param names null for the default: a SIGTERM that nobody else handles
   */
  onSignals(names: readonly string[] | null): void {
    const { signals } = this.#system.runtime
    if (signals === undefined) return
    if (names === null)
      this.#ignoreTermination = signals.beforeTermination?.(() => this.#stopFor('the process ends')) ?? null
    else if (names.length > 0)
      this.#ignoreSignals = signals.onSignal(names, async (name) => ((await this.#stopFor(name)) ? 0 : 1))
  }

  #stopFor(cause: string): Promise<boolean> {
    const { log, runtime, unawaited } = this.#system
    log.info(`stops: ${cause}`)
    // The program does not know of the signal. A loop that repeats a refused ask must let the event loop turn.
    unawaited.beforeFailure = () => new Promise((resolve) => runtime.scheduler.yield(resolve))
    return this.begin()
  }

  /** Stops the system for an operator. With `stopOnSignals` the process ends as well, as after a signal. */
  asSignalled(): void {
    const { signals } = this.#system.runtime
    if (this.#ignoreSignals !== null && signals?.exit !== undefined) signals.exit(async () => 0)
    else void this.begin()
  }

  /** Stops the system because this node counts as down, and ends the process with `exitWhenDown`. */
  asDown(): void {
    const { runtime, stopPhases, exitsWhenDown } = this.#system
    stopPhases.isUrgent = true
    const stop = (): Promise<number> => this.begin().then(() => 1)
    if (exitsWhenDown) runtime.signals?.exit?.(stop)
    else void stop()
  }

  async #run(): Promise<boolean> {
    // `#stopping` must be set before the first task runs: it may spawn, connect or stop.
    await undefined
    const isOrderly = await this.#stop()
    this.#ignoreSignals?.()
    this.#ignoreTermination?.()
    return isOrderly
  }
}
