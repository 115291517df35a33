/**
 * A payload or an answer from another node that is still in its bytes, because this node may only pass it on. The encoder copies those
 * bytes. A program never gets one.
 */
export abstract class Undecoded {
  /** Returns a new copy of the value. It does not throw. */
  abstract decode(): unknown
  /** Decodes the first item of an array with two, and leaves the second in its bytes. @returns null for any other value */
  abstract split(): readonly [unknown, Undecoded] | null
}

/** The key of a method `(name) => boolean` among the handlers of a built-in actor: whether that message may have an `Undecoded` payload. */
export const CARRIES: unique symbol = /* @__PURE__ */ Symbol('troupe.carries')

export function decoded(value: unknown): unknown {
  return value instanceof Undecoded ? value.decode() : value
}

/** Decodes also within so many levels of arrays and plain objects. It copies only those that hold such a value. */
export function decodedWithin(value: unknown, levels: number): unknown {
  if (levels === 0 || typeof value !== 'object' || value === null) return decoded(value)
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return decoded(value)
  let copy: object | null = null
  for (const [key, item] of Object.entries(value)) {
    const plain = decodedWithin(item, levels - 1)
    if (Object.is(plain, item)) continue
    copy ??= Array.isArray(value) ? [...value] : { ...value }
    Reflect.set(copy, key, plain)
  }
  return copy ?? value
}

/** Opens an answer that has a header beside the value to pass on. That value may still be `Undecoded`. */
export function pairOf(answer: unknown): unknown {
  return answer instanceof Undecoded ? (answer.split() ?? answer.decode()) : answer
}
