/** The start of a function whose parameters are plain names: `a => `, `(a, b) => `, `function f(a) {`, or a method. */
const PLAIN_PARAMETERS = /^(?:async\s+)?[\w$]+\s*=>|^[\w$\s]*\([\w$\s,]*\)\s*(?:=>|\{)/
/** The ways in which such a function can see more arguments than it names. Bound functions and proxies show native code. */
const FURTHER_ARGUMENTS = /\barguments\b|\beval\b|\[native code\]/

type Callback = (...parameters: never[]) => unknown

const arities = new WeakMap<Callback, number>()

/**
 * Returns the signal to pass to a callback as its argument `position`, or nothing if the callback cannot see that argument. Node
 * creates a signal at its first use, which takes half the CPU time of a cache miss (`npm run bench -- cache-actor`).
 */
export function signalFor(callback: Callback, position: number, abort: AbortController): AbortSignal {
  let arity = arities.get(callback)
  if (arity === undefined) {
    const source = Function.prototype.toString.call(callback)
    const head = FURTHER_ARGUMENTS.test(source) ? undefined : PLAIN_PARAMETERS.exec(source)?.[0]
    // Wrappers may overwrite `length`, so the commas count.
    arity = head?.split(',').length ?? Number.POSITIVE_INFINITY
    arities.set(callback, arity)
  }
  return position < arity ? abort.signal : (undefined as never)
}
