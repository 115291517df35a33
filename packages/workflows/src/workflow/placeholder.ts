// Stand-ins for the result of an added call, in a replay that only looks for the calls behind it.

/** A placeholder throws after this many reads, because a loop such as `while (list.length)` would never end. */
const MAX_READS = 100_000

/**
 * The placeholders in the order in which they are tried. None converts to 0, because a loop would never end with that as its increment.
 * NaN comes first: it ends every loop that compares with `<` or `>`.
 */
export function placeholders(): readonly unknown[] {
  return [anything(Number.NaN), anything(1), undefined]
}

/** Creates a truthy value that can be read, called and iterated without an error. It has no `then`, so that it can be a result. */
function anything(primitive: number): unknown {
  let reads = 0
  const placeholder: unknown = new Proxy(() => {}, {
    get: (_, key) => {
      if (key === 'then') return undefined
      if (++reads > MAX_READS) throw new RangeError('a loop over the result of an added step does not end')
      if (key === Symbol.toPrimitive) return () => primitive
      if (key === Symbol.iterator) return () => [].values()
      return placeholder
    },
    apply: () => placeholder,
  })
  return placeholder
}

type PromiseHook = (promise: Promise<unknown>, parent?: Promise<unknown>) => void

/** The `QuietPromise`s to which another is chained. The hooks of Node report that only for plain promises. */
const chainedTo = /* @__PURE__ */ new WeakSet<Promise<unknown>>()

interface NodeProcess {
  getBuiltinModule?(name: 'node:v8'): {
    readonly promiseHooks: { createHook(hooks: Record<'init' | 'before' | 'after', PromiseHook>): () => void }
  }
}

/**
 * Marks the promises of one replay as handled: those that its code creates, also in later reactions. This covers the promises of
 * async functions, which are never a `QuietPromise`. It needs the promise hooks of Node, and does nothing elsewhere.
 */
export class QuietScope {
  /** Each with its parent. */
  readonly #own = new WeakMap<Promise<unknown>, Promise<unknown> | undefined>()
  readonly #rejections = new Map<Promise<unknown>, unknown>()
  #isInside = false
  #removeHooks: (() => void) | undefined

  /** The hooks slow every promise of the process down, so they stay only until `close`. */
  open(): void {
    const { process } = globalThis as { readonly process?: NodeProcess }
    try {
      this.#removeHooks = process?.getBuiltinModule?.('node:v8').promiseHooks.createHook({
        init: (promise, parent) => this.#mark(promise, parent),
        before: (promise) => {
          this.#isInside = this.#own.has(promise)
          // This reaction takes over the error of its parent.
          this.#rejections.delete(this.#own.get(promise)!)
        },
        after: () => (this.#isInside = false),
      })
    } catch {
      // Another runtime may have the module without its hooks.
    }
  }

  run(code: () => void): void {
    this.#isInside = true
    code()
    this.#isInside = false
  }

  close(): void {
    this.#removeHooks?.()
  }

  /** The errors that the code has not handled. */
  get unhandled(): readonly unknown[] {
    return [...this.#rejections].flatMap(([promise, error]) => (chainedTo.has(promise) ? [] : [error]))
  }

  #mark(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
    if (!this.#isInside) return
    this.#own.set(promise, parent)
    // The handler creates another promise, which must not be marked in turn.
    this.#isInside = false
    Promise.prototype.then.call(promise, undefined, (error) => void this.#rejections.set(promise, error))
    this.#isInside = true
  }
}

/** Neither this promise nor any that is chained to it counts as an unhandled rejection, which would end the process. */
export class QuietPromise<T> extends Promise<T> {
  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    chainedTo.add(this)
    const chained = super.then(onValue, onError)
    Promise.prototype.then.call(chained, undefined, () => {})
    return chained
  }
}
