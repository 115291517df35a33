import type { Cancellable } from '../../host/runtime.ts'

/** Tasks by signal. An entry is deleted with its last task, because a signal may outlive all of them. */
const tasksOf = /* @__PURE__ */ new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `task` once `signal` is aborted: now, if it is already. However many tasks wait for one signal, it has one
 * listener: Node takes more than ten for a leak, and warns.
 *
 * @returns stops listening; null when there is nothing to stop
 */
export function onAbort(signal: AbortSignal, task: () => void): (() => void) | null {
  if (signal.aborted) {
    task()
    return null
  }
  const tasks = tasksOf.get(signal) ?? new Set()
  if (tasks.size === 0) {
    tasksOf.set(signal, tasks)
    signal.addEventListener('abort', aborted, { once: true })
  }
  // A function of its own: the same task given twice is called twice.
  const entry = (): void => task()
  tasks.add(entry)
  return () => {
    if (tasks.delete(entry) && tasks.size === 0) ignore(signal)
  }
}

function ignore(signal: AbortSignal): void {
  tasksOf.delete(signal)
  signal.removeEventListener('abort', aborted)
}

function aborted(this: AbortSignal): void {
  const tasks = tasksOf.get(this)
  ignore(this)
  for (const task of tasks ?? []) task()
}

// Not beside the timers of actors: pages load this, and would load those as well.
/** Resolves after `delayMs`; rejects with the reason of `signal` as soon as that is aborted. */
export function sleep(
  delayMs: number,
  signal: AbortSignal,
  after: (delayMs: number, task: () => void) => Cancellable,
): Promise<void> {
  const slept = new Promise<void>((resolve, reject) => {
    if (signal.aborted) return reject(signal.reason)
    const timer = after(delayMs, () => {
      unlisten?.()
      resolve()
    })
    const unlisten = onAbort(signal, () => {
      timer.cancel()
      reject(signal.reason)
    })
  })
  // Nobody need wait for it, and its early end is no error that anybody missed.
  slept.catch(() => {})
  return slept
}

/** Follows `work`, but rejects with the reason of `signal` if `applies` at the abort. */
export function abortable<T>(work: Promise<T>, signal: AbortSignal, applies: () => boolean): Promise<T> {
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(signal, () => applies() && reject(signal.reason))
    void work.then(resolve, reject).then(unlisten)
  })
}

/**
 * Returns a copy of `fields` with a `signal` that is created when it is read. Signals are costly, and many handlers read none.
 *
 * A getter in an object literal would cost more: V8 stores it in the old generation, where it keeps its whole scope alive.
 */
export function withSignal<T extends object>(
  fields: T,
  signalOf: () => AbortSignal,
): T & { readonly signal: AbortSignal } {
  return Object.assign(new Signalled(signalOf), fields)
}

class Signalled {
  /** An own property, so that a spread copies it. */
  declare readonly signal: AbortSignal
  readonly #signalOf: () => AbortSignal

  constructor(signalOf: () => AbortSignal) {
    this.#signalOf = signalOf
    Object.defineProperty(this, 'signal', { get: this.#signal, enumerable: true })
  }

  #signal(): AbortSignal {
    return this.#signalOf()
  }
}

/** The work that ends if one ask is aborted. Each handler that the ask passes may add some. */
export class AbortTasks {
  readonly #tasks = new Set<() => void>()

  /** @returns removes the task */
  add(task: () => void): () => void {
    this.#tasks.add(task)
    return () => void this.#tasks.delete(task)
  }

  run(): void {
    for (const task of this.#tasks) task()
    this.#tasks.clear()
  }
}
