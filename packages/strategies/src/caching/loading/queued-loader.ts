import type { Context } from '@troupe/core'
import { askTimeoutOf, onAbort } from '@troupe/core/internal/kernel'
import type { Loader } from '../cache-options.ts'
import type { CacheTimer } from '../cache-protocol.ts'
import { type LoadLimits, LoadQueue, type QueuedLoad } from './load-queue.ts'

type Call<T> = (signal: AbortSignal) => T | Promise<T>

/**
 * Puts the loader of a distributed cache's reader behind a queue. A later call waits for an aborted load of its key, but does not
 * share the result: only the owner knows whether the key has changed.
 *
 * @param endSignal returns the signal that a stop aborts, after the gets that wait
 * @param lentTimeoutMs returns the timeout of a load for an owner, or at most 0 if that is unknown. Such a call passes that signal
 */
export function queuedLoader(
  ctx: Context<CacheTimer>,
  options: Loader & LoadLimits,
  endSignal: () => AbortSignal,
  lentTimeoutMs: () => number,
): Loader {
  const queue = new LoadQueue(ctx, options)
  const budgetMs = askTimeoutOf(ctx) ?? 5_000
  const cancellations = new WeakMap<AbortSignal, Set<() => void>>()

  /** Many loads can share a signal, and Node warns of more than ten listeners. */
  function cancellationsOf(signal: AbortSignal): Set<() => void> {
    const known = cancellations.get(signal)
    if (known !== undefined) return known
    const all = new Set<() => void>()
    cancellations.set(signal, all)
    signal.addEventListener('abort', () => {
      for (const cancel of all) cancel()
      if (!endSignal().aborted) queue.check()
    })
    return all
  }

  async function run<T>(keys: readonly string[], signal: AbortSignal, call: Call<T>): Promise<T> {
    signal.throwIfAborted()
    const waiting = cancellationsOf(signal)
    const isLent = signal === endSignal()
    const started = await new Promise<QueuedLoad>((resolve, reject) => {
      const cancel = (): void => {
        queue.cancel(queued)
        reject(signal.reason)
      }
      const start = (): void => {
        waiting.delete(cancel)
        resolve(queued)
      }
      // An owner decides itself when a key is loaded again, so its loads only take a slot.
      const queued: QueuedLoad = {
        keys: isLent ? [] : keys,
        budgetMs,
        abandoned: false,
        start,
        covers: () => signal.aborted,
      }
      waiting.add(cancel)
      queue.add(queued)
    })
    try {
      const result = await (isLent ? withTimeout(ctx, signal, lentTimeoutMs(), call) : call(signal))
      queue.answered(started)
      return result
    } finally {
      queue.ended(started)
    }
  }

  const { load, loadMany } = options
  return {
    ...(load && { load: (key, signal) => run([key], signal, (own) => load(key, own)) }),
    ...(loadMany && { loadMany: (keys, signal) => run(keys, signal, (own) => loadMany(keys, own)) }),
  }
}

/** Aborts the signal of a call after a time, or together with `end`. */
async function withTimeout<T>(
  ctx: Context<CacheTimer>,
  end: AbortSignal,
  timeoutMs: number,
  call: Call<T>,
): Promise<T> {
  if (ctx.signal.aborted || timeoutMs <= 0) return call(end)
  const abort = new AbortController()
  const timer = ctx.after(timeoutMs, '$lapsed', () => abort.abort())
  const endWait = onAbort(end, () => abort.abort())
  try {
    return await call(abort.signal)
  } finally {
    timer.cancel()
    endWait?.()
  }
}
