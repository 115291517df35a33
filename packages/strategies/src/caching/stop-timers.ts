import { type Actor, actor, type Cancellable, type Context, protocol } from '@troupe/core'
import { timeToStopMs } from '@troupe/core/internal/kernel'
import type { CacheTimer } from './cache-protocol.ts'

/** Longer than the stop of the cache may take, whose own limit counts. */
const LONGER_THAN_ANY_STOP_MS = 2 ** 31 - 1
/** The default of `stopTimeoutMs`, for a runtime that does not tell the real limit. */
const USUAL_STOP_MS = 5_000

interface StopListener {
  /** The stop waits for the result. Timers from before the stop no longer fire. */
  stopping(leftMs: number): Promise<void>
  /** No timer fires any more. Also called if the actor is killed. */
  stopped?(): void
}

/** Timers that also work while the actor stops. A stopping actor gets no timer messages, but its child does. */
export class StopTimers {
  readonly #ctx: Context<CacheTimer>
  /** The context of that child, once it has started. */
  #alarm: Context<CacheTimer> | null = null

  constructor(ctx: Context<CacheTimer>, listener: StopListener) {
    this.#ctx = ctx
    let stopping: Promise<void> | null = null
    const stop = (): Promise<void> => {
      stopping ??= listener.stopping(timeToStopMs(ctx.self) ?? USUAL_STOP_MS)
      return stopping
    }
    const alarm = actor(protocol<CacheTimer>('alarm'), (own) => {
      this.#alarm = own
      own.signal.addEventListener('abort', () => listener.stopped?.())
      return { $lapsed: (task) => task() }
    })
    ctx.spawn(alarm, { name: 'alarm' })
    // The child started last is stopped first: while it waits for the listener, the alarm still works.
    ctx.spawn(atStop(stop), { name: 'last-saves', stopTimeoutMs: LONGER_THAN_ANY_STOP_MS })
    // If the actor is stopped before that child has started.
    ctx.onStop(stop)
  }

  after(delayMs: number, task: () => void): Cancellable {
    const host = this.#ctx.signal.aborted ? (this.#alarm ?? this.#ctx) : this.#ctx
    return host.after(delayMs, '$lapsed', task)
  }

  /** Unlike `ctx.sleep`, it lasts into a stop. */
  async sleep(delayMs: number): Promise<void> {
    const untilMs = this.#ctx.clock.now() + delayMs
    try {
      await this.#ctx.sleep(delayMs)
    } catch (error) {
      if (this.#alarm === null || this.#alarm.signal.aborted) throw error
      await this.#alarm.sleep(untilMs - this.#ctx.clock.now())
    }
  }
}

function atStop(last: () => Promise<void>): Actor<object> {
  return actor(protocol<object>('last-saves'), (ctx) => {
    ctx.onStop(last)
    return {}
  })
}
