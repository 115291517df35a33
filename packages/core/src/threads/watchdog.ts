import { HandlerOverdueError } from '../host/errors.ts'
import type { Cancellable } from '../host/runtime.ts'
import type { ProxyRef } from './proxy-ref.ts'
import type { Thread } from './thread.ts'

/** The default of `stuckHandlerMs`, after which a local handler is reported. */
const WARN_MS = 20_000
const MAX_PERIOD_MS = 1_000

/** Work that holds up a thread while no caller waits for it. */
export interface Blocker {
  /** Stays the same until the thread makes progress. */
  readonly identity: object
  /** The message that runs or waits. Empty during the start. */
  readonly name: string
  readonly description: string
}

/** Logs a thread that stays blocked, and ends it after `maxBlockedMs`. It keeps no process alive. */
export class Watchdog {
  readonly #thread: Thread
  readonly #proxy: ProxyRef
  readonly #limitMs: number
  readonly #periodMs: number
  #timer: Cancellable | null = null
  #last: Blocker | null = null
  /** A sum of periods, so that a pause of the process does not count. */
  #blockedMs = 0

  constructor(thread: Thread, proxy: ProxyRef, maxBlockedMs: number) {
    this.#thread = thread
    this.#proxy = proxy
    this.#limitMs = maxBlockedMs
    this.#periodMs = Math.min(MAX_PERIOD_MS, Math.ceil(maxBlockedMs / 4))
  }

  /** Watches until the thread is idle. */
  start(): void {
    this.#timer ??= this.#proxy.cell.host.runtime.scheduler.after(this.#periodMs, () => this.#check(), true)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #check(): void {
    this.#timer = null
    const blocker = this.#thread.findBlocker()
    const isSame = blocker?.identity === this.#last?.identity && blocker?.description === this.#last?.description
    this.#last = blocker
    if (blocker !== null || !this.#thread.isIdle) this.start()
    if (blocker !== null && isSame) this.#stillBlocked(blocker)
    else this.#blockedMs = 0
  }

  #stillBlocked({ name, description }: Blocker): void {
    const { host, path } = this.#proxy.cell
    const hasWarned = this.#blockedMs >= WARN_MS
    this.#blockedMs += this.#periodMs
    const text = `has been blocked by ${description} for ${this.#blockedMs} ms`
    const { isReady } = this.#thread
    // On an overloaded machine, a fixed limit would end every start.
    const limitMs = isReady ? this.#limitMs : this.#limitMs * 2 ** this.#proxy.slowStarts
    if (this.#blockedMs >= limitMs) {
      if (!isReady) this.#proxy.slowStarts++
      const error = new HandlerOverdueError(path, name, this.#blockedMs)
      error.message = `the thread of ${path} ${text}; split that work, or raise maxBlockedMs`
      this.#thread.end(error)
    } else if (!hasWarned && this.#blockedMs >= WARN_MS)
      host.logger(path).warn(`its thread ${text}; maxBlockedMs of threaded() sets when such a thread is replaced`)
  }
}
