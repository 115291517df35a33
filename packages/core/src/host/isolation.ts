/*
 * Keeps the asynchronous context of one request away from the handlers, jobs and timers of all others. Each carrier needs its own means:
 *
 * - `node:domain` and libraries on `async_hooks`, such as cls-hooked, enter a context before each callback of the host. Nested code
 *   cannot leave it. So work that serves many requests starts in a microtask of which no hook learns: `deferIsolated`.
 * - `AsyncLocalStorage` keeps its values on the current resource. So each task gets a resource without them: `runIsolated`.
 * - `enterWith` changes the resource of a whole drain. After such a call, each handler gets its own: `asyncContext.isChanged`.
 */
import type { Scheduler } from './runtime.ts'
import { runInScope } from './scope.ts'

/** The parts of `node:async_hooks` that are used. */
interface Hooks {
  readonly AsyncLocalStorage: { new (): Storage; readonly prototype: { readonly enterWith: EnterWith } }
  readonly AsyncResource: new (type: string) => Resource
  executionAsyncId(): number
}

interface Storage {
  run<T, A extends unknown[]>(store: unknown, task: (...args: A) => T, ...args: A): T
  enterWith(store: unknown): void
  getStore(): unknown
  disable(): void
}

interface Resource {
  runInAsyncScope<T, A extends unknown[]>(task: (...args: A) => T, self?: undefined, ...args: A): T
  emitDestroy(): void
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
  readonly process?: {
    readonly versions?: Readonly<Record<string, string | undefined>>
    getBuiltinModule?(name: 'node:async_hooks'): Hooks | undefined
  }
}

const WATCH: unique symbol = /* @__PURE__ */ Symbol.for('troupe.enterWith')

const hooks = /* @__PURE__ */ loadHooks()
const TaskResource = /* @__PURE__ */ resourceClass()
const resolved = /* @__PURE__ */ Promise.resolve()
const untracked = /* @__PURE__ */ untrackedPromise()
/** The context of this module's import, for hosts on which the values of a resource cannot be erased. */
const imported = /* @__PURE__ */ (() => (hooks === undefined ? null : newResource()))()
/** Node adds this key to each promise while hooks are enabled. */
const ASYNC_ID = /* @__PURE__ */ (() =>
  Object.getOwnPropertySymbols(imported ?? {}).find((key) => key.description === 'async_id_symbol'))()
/** The parent of tasks without values, because erasing takes as long as a whole ask. Null until it can be made outside of all requests. */
let empty: Resource | null = null
/** The resource that tasks share, see `runUnhooked`. */
let unchanged: Resource | null = null
/** Whether a promise reaction has had a resource, which shows that hooks are enabled. */
let hasSeenHooks = false
/** Undefined until the first use. */
let isErasable: boolean | undefined
let hasWrapped = false
/** False if `enterWith` cannot be wrapped. Each handler is then isolated. */
let isWatched = true

/**
 * `isChanged` says that code has called `enterWith` since the innermost isolated task began. A loop over handlers isolates them one by
 * one only then, because that takes several times as long as a message (`npm run bench -- tell`).
 */
export const asyncContext: Watch = /* @__PURE__ */ sharedWatch()

/** The asynchronous context in which one system calls the user's code. */
export class TaskContext {
  readonly #scheduler: Scheduler
  /** The context around `createSystem`; null for an empty one. */
  readonly #inherited: Resource | null

  /** @param inherits whether tasks see the context of this call */
  constructor(scheduler: Scheduler, inherits: boolean) {
    this.#scheduler = scheduler
    this.#inherited = inherits && hooks !== undefined ? runInScope(undefined, newResource) : null
    watchEnterWith()
  }

  /** Says that this version of Node defeats the isolation; null if it works. The manual names the same limit for Bun and Deno. */
  get warning(): string | null {
    if (hooks === undefined || this.#inherited !== null || canErase()) return null
    const { node, bun, deno } = (globalThis as Host).process?.versions ?? {}
    if (bun !== undefined || deno !== undefined) return null
    return (
      `Troupe cannot clear AsyncLocalStorage on Node ${node}, so handlers see the values of the code that first imported Troupe; ` +
      'import it outside of any request, and update Troupe'
    )
  }

  /** Calls `task` with the system's `AsyncLocalStorage` values. The caller must be work of the system, or follow a `defer`. */
  run<T>(task: () => T): T {
    return runIn(this.#inherited, task)
  }

  /** Runs `task` after the current JavaScript turn, outside of the caller's context. It must not throw. */
  defer(task: () => void): void {
    const scheduler = this.#scheduler
    if (scheduler.detach === undefined) scheduler.defer(() => this.run(task))
    else scheduler.detach(this.#inherited === null ? task : () => this.run(task))
  }

  /** Starts work that outlives the caller's request, such as a listener. It starts immediately if the scheduler cannot detach it. */
  start<T>(work: () => Promise<T>): Promise<T> {
    if (this.#scheduler.detach === undefined) return this.run(work)
    return new Promise((resolve, reject) => this.defer(() => void (async () => work())().then(resolve, reject)))
  }
}

/** A value that follows code through its awaits and into its callbacks. A host without `node:async_hooks` never has one. */
export class ContextValue<V> {
  readonly #storage = hooks && new hooks.AsyncLocalStorage()

  get value(): V | undefined {
    return this.#storage?.getStore() as V | undefined
  }

  /** An `enterWith` of the task does not reach the caller. That way takes 0.1 µs, and `AsyncLocalStorage.run` 0.4. */
  run<T>(value: V, task: () => T): T {
    return this.call(value, callTask<T>, task, undefined)
  }

  /** The same with arguments, so that a handler needs no closure. */
  call<T, A, B>(value: V, task: Task<V, A, B, T>, a: A, b: B): T {
    const storage = this.#storage
    if (storage === undefined) return task(value, a, b)
    const { isChanged, isSuspended } = asyncContext
    try {
      if (isSuspended) return storage.run(value, task, value, a, b)
      return newResource().runInAsyncScope(enterAndCall<V, A, B, T>, undefined, storage, value, task, a, b)
    } finally {
      asyncContext.isChanged = isChanged
    }
  }
}

type Task<V, A, B, T> = (value: V, a: A, b: B) => T

function enterAndCall<V, A, B, T>(storage: Storage, value: V, task: Task<V, A, B, T>, a: A, b: B): T {
  storage.enterWith(value)
  return task(value, a, b)
}

function callTask<T>(_value: unknown, task: () => T): T {
  return task()
}

/** Calls `task` without the caller's `AsyncLocalStorage` values and `Scope`. An `enterWith` of the task does not reach the caller. */
export function runIsolated<T>(task: () => T): T {
  return runIn(null, task)
}

/** Runs `task` in a microtask, outside of every asynchronous context. An error becomes an unhandled rejection. */
export function deferIsolated(task: () => void): void {
  if (hasSeenHooks || hooks === undefined || !canErase()) return void deferUntracked(task)
  // Without hooks, a plain reaction has no resource either. That saves a quarter of a sequential ask (`npm run bench -- actors`).
  let isMoved = false
  const move = (): void => {
    isMoved = true
    hasSeenHooks = true
    deferUntracked(task)
  }
  const reaction = resolved.then(() => {
    if (isMoved) return
    if (hooks.executionAsyncId() === 0) runUnhooked(task)
    else move()
  })
  // The reaction would notice the hooks too, but the task would then run one microtask late.
  if (ASYNC_ID !== undefined && ASYNC_ID in reaction) move()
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

function deferUntracked(task: () => void): void {
  void untracked.then(() => {
    if (empty === null) prepareEmpty()
    runIn(null, task)
  })
}

/** While no hook is enabled, only `enterWith` can change a resource. So tasks share one until that is called. */
function runUnhooked(task: () => void): void {
  if (empty === null) prepareEmpty()
  if (asyncContext.isSuspended || !isWatched) return void runIn(null, task)
  const resource = unchanged ?? emptyResource()
  unchanged = null
  asyncContext.isChanged = false
  resource.runInAsyncScope(task)
  if (!asyncContext.isChanged) unchanged = resource
}

function runIn<T>(inherited: Resource | null, task: () => T): T {
  if (hooks === undefined || asyncContext.isSuspended) return runInScope(undefined, task)
  const resource = inherited === null ? emptyResource() : inherited.runInAsyncScope(newResource)
  const { isChanged } = asyncContext
  asyncContext.isChanged = !isWatched
  try {
    return resource.runInAsyncScope(task)
  } finally {
    asyncContext.isChanged = isChanged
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

/**
 * A settled promise whose reactions have no asynchronous resource. The resource of a reaction is the promise that `then` returns, and
 * this one returns a plain object, as ECMAScript allows (NewPromiseCapability). A pending promise that was prepared earlier would have
 * the context of its creator, which may be a request too.
 */
function untrackedPromise(): PromiseLike<void> {
  class NoPromise {
    constructor(executor: (resolve: () => void, reject: (error: unknown) => void) => void) {
      executor(ignore, report)
    }
  }
  const ignore = (): void => {}
  const report = (error: unknown): void => void Promise.reject(error)
  // The global `Promise` may be a library's. An own `constructor` on a promise would make V8 slow down all promises.
  const settled = (async () => {})()
  const prototype = { __proto__: Object.getPrototypeOf(settled), constructor: { [Symbol.species]: NoPromise } }
  return Object.setPrototypeOf(settled, prototype)
}

function resourceClass(): Hooks['AsyncResource'] | null {
  if (hooks === undefined) return null
  return class extends hooks.AsyncResource {
    /** It keeps no process alive. Detectors of leaks, such as that of Vitest, ask this. */
    hasRef(): boolean {
      return false
    }
  }
}

function newResource(): Resource {
  return new TaskResource!('Troupe')
}

/** Call it in a microtask without a resource. The simulator runs those within the callback of its caller, whose id is not 0. */
function prepareEmpty(): void {
  if (hooks === undefined || hooks.executionAsyncId() !== 0 || !canErase()) return
  empty = erased(newResource())
  // Hooks forget it then, with any context that a library had failed to leave, as `runPromise` of cls-hooked does.
  empty.emitDestroy()
}

function emptyResource(): Resource {
  if (empty !== null) return empty.runInAsyncScope(newResource)
  return canErase() ? erased(newResource()) : imported!.runInAsyncScope(newResource)
}

/** Node has no public way to drop the values that a resource has inherited: they are its `context_frame`. */
function erased(resource: Resource): Resource {
  for (const key of Object.getOwnPropertySymbols(resource))
    if (key.description === 'context_frame') Reflect.set(resource, key, undefined)
  return resource
}

function canErase(): boolean {
  isErasable ??= erasesProbe()
  return isErasable
}

function erasesProbe(): boolean {
  const probe = new hooks!.AsyncLocalStorage()
  // `run` leaves an entry in the context of its caller.
  const isErased = newResource().runInAsyncScope(() =>
    probe.run(true, () => erased(newResource()).runInAsyncScope(() => probe.getStore() === undefined)),
  )
  probe.disable()
  return isErased
}

/** All copies of this module share one watch, through the wrapper of the first. Jest loads a copy for each file of tests. */
function sharedWatch(): Watch {
  return hooks?.AsyncLocalStorage.prototype.enterWith[WATCH] ?? { isChanged: false, isSuspended: false }
}

/** Wraps `enterWith`, because no hook reports its calls. */
function watchEnterWith(): void {
  if (hooks === undefined || hasWrapped) return
  hasWrapped = true
  const { prototype } = hooks.AsyncLocalStorage
  const original = prototype.enterWith
  if (original[WATCH] === asyncContext) return
  function enterWith(this: unknown, store: unknown): void {
    asyncContext.isChanged = true
    original.call(this, store)
  }
  // Unlike an assignment, this does not throw if the prototype is frozen.
  isWatched = Reflect.set(prototype, 'enterWith', Object.assign(enterWith, { [WATCH]: asyncContext }))
}
