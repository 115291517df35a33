import type { Context } from '@troupe/core'
import type { Loader } from '../cache-options.ts'
import type { CacheTimer } from '../cache-protocol.ts'
import { type LoadLimits, LoadQueue, type QueuedLoad } from './load-queue.ts'

/**
 * Puts the loader of a distributed cache's reader behind a queue. A later call waits for an aborted load of its key, but does not
 * share the result: only the owner knows whether the key has changed.
 */
export function queuedLoader(ctx: Context<CacheTimer>, options: Loader & LoadLimits): Loader {
  const queue = new LoadQueue(ctx, options)
  const cancellations = new WeakMap<AbortSignal, Set<() => void>>()

  /** Many loads can share a signal, and Node warns of more than ten listeners. */
  function cancellationsOf(signal: AbortSignal): Set<() => void> {
    const known = cancellations.get(signal)
    if (known !== undefined) return known
    const all = new Set<() => void>()
    cancellations.set(signal, all)
    signal.addEventListener('abort', () => {
      for (const cancel of all) cancel()
      if (!ctx.signal.aborted) queue.releaseHung()
    })
    return all
  }

  async function run<T>(keys: readonly string[], signal: AbortSignal, call: () => T | Promise<T>): Promise<T> {
    signal.throwIfAborted()
    const waiting = cancellationsOf(signal)
    const started = await new Promise<QueuedLoad>((resolve, reject) => {
      const cancel = (): void => {
        queue.cancel(queued)
        reject(signal.reason)
      }
      const start = (): void => {
        waiting.delete(cancel)
        resolve(queued)
      }
      const queued: QueuedLoad = { keys, start, covers: () => signal.aborted }
      waiting.add(cancel)
      queue.add(queued)
    })
    try {
      const result = await call()
      queue.ended(started, true)
      return result
    } catch (error) {
      queue.ended(started, false)
      throw error
    }
  }

  const { load, loadMany } = options
  return {
    ...(load && { load: (key, signal) => run([key], signal, () => load(key, signal)) }),
    ...(loadMany && { loadMany: (keys, signal) => run(keys, signal, () => loadMany(keys, signal)) }),
  }
}
