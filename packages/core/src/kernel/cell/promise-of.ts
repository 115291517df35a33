/**
 * Makes a native promise of anything that `await` would wait for: a promise of this or another realm, or an object with a
 * `then`.
 *
 * @returns null when there is nothing to wait for
 */
export function promiseOf(result: unknown): Promise<unknown> | null {
  if ((typeof result !== 'object' && typeof result !== 'function') || result === null) return null
  try {
    // `Promise.resolve` calls a foreign `then` later, and turns what it throws into a rejection.
    return result instanceof Promise || typeof (result as { then?: unknown }).then === 'function'
      ? Promise.resolve(result)
      : null
  } catch (thrown) {
    return Promise.reject(thrown)
  }
}

/** Whether a set-up has returned handlers. A promise is none. */
export function isHandlers(returned: unknown): returned is object {
  if (typeof returned !== 'object' || returned === null) return false
  if (!(returned instanceof Promise)) return true
  // An entity refuses an async setup, whose rejection must not end the process.
  returned.catch(() => {})
  return false
}
