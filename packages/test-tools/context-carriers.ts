// The ways in which Node carries the context of a request. A test file that uses them needs `[own thread]`.
import { AsyncLocalStorage, createHook, executionAsyncId } from 'node:async_hooks'

export interface Carrier {
  /** Runs `task` as the request `name`. */
  within<T>(name: string, task: () => Promise<T>): Promise<T>
  /** The name of the request in whose context the caller runs. */
  current(): string | undefined
  /** Changes the caller's context without restoring it, if the carrier allows that. */
  leaveBehind(name: string): void
}

export const CARRIERS: Readonly<Record<string, () => Carrier | Promise<Carrier>>> = {
  'AsyncLocalStorage.run': () => inStorage((storage, name, task) => storage.run(name, task)),
  enterWith: () =>
    inStorage(async (storage, name, task) => {
      await null
      storage.enterWith(name)
      return task()
    }),
  async_hooks: inHooks,
  'node:domain': inDomain,
}

function inStorage(
  enter: <T>(storage: AsyncLocalStorage<string>, name: string, task: () => Promise<T>) => Promise<T>,
): Carrier {
  const storage = new AsyncLocalStorage<string>()
  return {
    within: (name, task) => enter(storage, name, task),
    current: () => storage.getStore(),
    leaveBehind: (name) => storage.enterWith(name),
  }
}

/** As in cls-hooked, a resource without a context keeps the active one. */
function inHooks(): Carrier {
  const names = new Map<number, string | undefined>()
  const entered: string[] = []
  createHook({
    init: (id) => void names.set(id, entered.at(-1)),
    before: (id) => void (names.get(id) !== undefined && entered.push(names.get(id)!)),
    after: (id) => void (names.get(id) !== undefined && entered.pop()),
  }).enable()
  return {
    within(name, task) {
      entered.push(name)
      try {
        return task()
      } finally {
        entered.pop()
      }
    },
    current: () => entered.at(-1) ?? names.get(executionAsyncId()),
    leaveBehind() {},
  }
}

/** Loads the module after Troupe, as a program may. */
async function inDomain(): Promise<Carrier> {
  const { create } = await import('node:domain')
  return {
    within: (name, task) => Object.assign(create(), { name }).run(task),
    current: () => (process as { domain?: { name: string } | null }).domain?.name,
    leaveBehind() {},
  }
}
