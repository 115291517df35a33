/**
 * A payload or an answer from another node that is still in its bytes, because this node may only pass it on. The encoder copies those
 * bytes, if it is the whole value or an item of that. A program never gets one.
 */
export abstract class Undecoded {
  /** Returns a new copy of the value. It does not throw. */
  abstract decode(): unknown
}

export function decoded(value: unknown): unknown {
  return value instanceof Undecoded ? value.decode() : value
}
