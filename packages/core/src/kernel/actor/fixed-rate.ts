import { periodOf } from '../../host/options.ts'
import type { Cancellable } from '../../host/runtime.ts'
import type { Context } from './context.ts'
import { checkName, type Message } from './protocol.ts'

let lastTimer = 0

/**
 * Like `ctx.every`, but each tick is due at a multiple of `periodMs` from now, however late the previous one was. Ticks do not pile
 * up behind a slow handler, and those that a stall has missed are skipped. It is not a method of `ctx`, so that a browser
 * loads it only if it is used. After `cancel`, a timer without effect remains until the end of the period.
 *
 * ```ts
 * fixedRate(ctx, 1_000, 'sample')
 * ```
 * @param periodMs below 1 counts as 1
 * @throws {InvalidOptionError}
 */
export function fixedRate<P>(ctx: Context<P>, periodMs: number, ...message: Message<P>): Cancellable {
  const period = periodOf('fixedRate', periodMs)
  checkName('fixedRate', message[0])
  const { clock, signal } = ctx
  const timer = ctx.timer(`fixedRate ${++lastTimer}`)
  const startMs = clock.now()
  let ticks = 0
  let isCancelled = false
  const wait = (): void => {
    const elapsedMs = clock.now() - startMs
    // A timer of the host may fire early.
    ticks = Math.max(ticks, Math.floor(elapsedMs / period)) + 1
    // The sleep rejects only when the incarnation ends.
    ctx.sleep(ticks * period - elapsedMs).then(tick, () => {})
  }
  const tick = (): void => {
    if (isCancelled || signal.aborted) return
    if (!timer.active) timer.after(0, ...message)
    wait()
  }
  wait()
  return {
    cancel() {
      isCancelled = true
      timer.cancel()
    },
  }
}
