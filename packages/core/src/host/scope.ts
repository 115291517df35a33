// Follows a handler through its awaits, so that `maxInFlight` knows the asks that it waits for. Programs without that option pay nothing.

/** A handler that has a slot, or for which one with a slot waits. */
export interface Scope {
  /** False once the request has ended. Its timers and sockets may still have this scope. */
  readonly isOpen: boolean
  /** See `AskLoad.heldLimits`. */
  heldLimits: readonly number[]
  askStarted?(): void
  askEnded?(): void
}

/** The part of `AsyncLocalStorage` that is used. */
interface Storage {
  run<T>(scope: Scope | undefined, task: () => T): T
  getStore(): Scope | undefined
}

interface Host {
  readonly process?: {
    getBuiltinModule?(name: 'node:async_hooks'): { readonly AsyncLocalStorage: new () => Storage } | undefined
  }
}

let storage: Storage | null = null

export function currentScope(): Scope | undefined {
  return storage === null ? undefined : storage.getStore()
}

/** @param scope undefined for the runtime's own tasks, which serve many requests */
export function runInScope<T>(scope: Scope | undefined, task: () => T): T {
  if (scope === currentScope()) return task()
  storage ??= createStorage()
  return storage.run(scope, task)
}

/** In a browser, a scope ends at the first await. */
function createStorage(): Storage {
  const hooks = (globalThis as Host).process?.getBuiltinModule?.('node:async_hooks')
  if (hooks !== undefined) return new hooks.AsyncLocalStorage()
  const scopes: (Scope | undefined)[] = []
  return {
    getStore: () => scopes.at(-1),
    run(scope, task) {
      scopes.push(scope)
      try {
        return task()
      } finally {
        scopes.pop()
      }
    },
  }
}
