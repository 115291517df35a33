// Keeps the `AsyncLocalStorage` values of one request away from the handlers, jobs and timers of all others.
import { runInScope } from './scope.ts'

/** The parts of `node:async_hooks` that are used. */
interface Hooks {
  readonly AsyncLocalStorage: { readonly prototype: { readonly enterWith: EnterWith } }
  readonly AsyncResource: new (type: string) => Resource
}

interface Resource {
  runInAsyncScope<T>(task: () => T): T
}

interface EnterWith {
  (store: unknown): void
  readonly [WATCH]?: Watch
}

interface Watch {
  isChanged: boolean
  isSuspended: boolean
}

interface Host {
  readonly process?: { getBuiltinModule?(name: 'node:async_hooks'): Hooks | undefined }
}

/** All copies of this module share one watch. Jest loads a copy for each file of tests. */
const WATCH: unique symbol = /* @__PURE__ */ Symbol.for('troupe.enterWith')

const hooks = /* @__PURE__ */ loadHooks()
const empty = /* @__PURE__ */ emptyResource()

/**
 * `isChanged` says that code has called `enterWith` since the innermost `runIsolated` began. A loop over handlers isolates them one by
 * one only then, because that takes several times as long as a message (`npm run bench -- tell`).
 */
export const asyncContext: Watch = /* @__PURE__ */ watchEnterWith()

/** Calls `task` without the caller's `AsyncLocalStorage` values and `Scope`. An `enterWith` of the task does not reach the caller. */
export function runIsolated<T>(task: () => T): T {
  if (empty === null || asyncContext.isSuspended) return runInScope(undefined, task)
  const { isChanged } = asyncContext
  asyncContext.isChanged = false
  try {
    // Before Node 24, `enterWith` writes to the current resource, so each task needs a new one.
    return empty.runInAsyncScope(newResource).runInAsyncScope(task)
  } finally {
    asyncContext.isChanged = isChanged
  }
}

/** Calls `task` with the caller's values. An `enterWith` of the task does not reach the caller. */
export function runContained<T>(task: () => T): T {
  return hooks === undefined || asyncContext.isSuspended ? task() : newResource().runInAsyncScope(task)
}

/**
 * For work that may be terminated, as the simulator ends an endless loop. Node aborts the process if that skips the end of an
 * asynchronous scope, so none is entered meanwhile.
 */
export function withoutIsolation<T>(work: () => T): T {
  const { isSuspended } = asyncContext
  asyncContext.isSuspended = true
  try {
    return work()
  } finally {
    asyncContext.isSuspended = isSuspended
  }
}

function loadHooks(): Hooks | undefined {
  try {
    return (globalThis as Host).process?.getBuiltinModule?.('node:async_hooks')
  } catch {
    // In the Edge runtime of Next.js, each function of `process` throws.
    return undefined
  }
}

function newResource(): Resource {
  return new hooks!.AsyncResource('Troupe')
}

/**
 * A request may be the first to import this module, and Node has no public way to leave all contexts. So this erases the values that
 * the resource has inherited: `kResourceStore` before Node 24, and `context_frame` since. Other hosts keep the values of the import.
 */
function emptyResource(): Resource | null {
  if (hooks === undefined) return null
  const resource = newResource()
  for (const key of Object.getOwnPropertySymbols(resource))
    if (key.description === 'kResourceStore' || key.description === 'context_frame')
      Reflect.set(resource, key, undefined)
  return resource
}

/** Wraps `enterWith`, because no hook reports its calls. */
function watchEnterWith(): Watch {
  const watch = { isChanged: false, isSuspended: false }
  if (hooks === undefined) return watch
  const { prototype } = hooks.AsyncLocalStorage
  const original = prototype.enterWith
  if (original[WATCH] !== undefined) return original[WATCH]
  function enterWith(this: unknown, store: unknown): void {
    watch.isChanged = true
    original.call(this, store)
  }
  // Unlike an assignment, this does not throw if the prototype is frozen.
  Reflect.set(prototype, 'enterWith', Object.assign(enterWith, { [WATCH]: watch }))
  return watch
}
