import type { Cancellable } from '../host/runtime.ts'
import type { Watcher } from '../kernel/actor/watcher.ts'
import { countRestarting } from '../kernel/cell/life.ts'
import { RESTARTING, RUNNING } from '../kernel/supervision/states.ts'
import type { ProxyRef } from './proxy-ref.ts'
import type { Task } from './task.ts'

const CHECK_MS = 50

/** An ask is rejected this long before its deadline at most, so that the cause reaches a caller behind other actors or nodes. */
const MARGIN_MS = 2 * CHECK_MS

/** After this many threads in a row have exited at their start, the module is considered broken. */
const MAX_EXITS = 5

/**
 * Lasts from a failed start of a threaded actor until a successful one, or the actor's end. Asks wait meanwhile, and those that are about
 * to time out get the error instead.
 */
export class StartFailure implements Watcher {
  /** The error of the latest attempt. */
  error: Error
  readonly #proxy: ProxyRef
  #timer: Cancellable | null = null
  #exits = 0
  #nextThreadAtMs = 0

  constructor(proxy: ProxyRef, error: Error) {
    this.error = error
    this.#proxy = proxy
    // Routers avoid the actor, as they avoid a local one that waits for its restart.
    countRestarting(RUNNING, RESTARTING)
    this.#checkLater()
    proxy.addWatcher(this)
  }

  /** Records the exit of a thread, after the supervisor's decision. @returns whether messages should wait for the next thread */
  exited(): boolean {
    const { state, ending, host } = this.#proxy.cell
    this.#exits++
    this.#nextThreadAtMs = host.runtime.clock.now() + (ending?.restartDelayMs ?? 0)
    return state <= RESTARTING && this.#exits < MAX_EXITS
  }

  /** Whether an ask with this much time left cannot wait for the next attempt. */
  outlasts(remainingMs: number): boolean {
    const delayMs = Math.max(0, this.#nextThreadAtMs - this.#proxy.cell.host.runtime.clock.now())
    return remainingMs <= delayMs + MARGIN_MS
  }

  end(): void {
    this.#proxy.removeWatcher(this)
    this.terminated()
  }

  terminated(): void {
    this.#timer?.cancel()
    countRestarting(RESTARTING, RUNNING)
  }

  #checkLater(): void {
    this.#timer = this.#proxy.cell.host.runtime.scheduler.after(CHECK_MS, () => this.#check(), true)
  }

  #check(): void {
    this.#checkLater()
    this.#proxy.thread?.rejectUnstarted(isExpiring, this.error)
    this.#proxy.queue?.rejectUnstarted(isExpiring, this.error)
  }
}

function isExpiring({ origin }: Task): boolean {
  return (origin?.remainingMs() ?? Infinity) <= MARGIN_MS
}
