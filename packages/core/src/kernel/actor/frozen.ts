import { ActorRef } from './ref.ts'

/**
 * Freezes plain objects and arrays, and the entries of maps and sets. It leaves out maps, sets and byte arrays, which
 * JavaScript cannot freeze, and instances of classes, which may need to change.
 */
export function frozen<T>(value: T): T {
  const seen = new Set<object>()
  // A list instead of recursion, which a deep payload would overflow.
  const open: unknown[] = [value]
  while (open.length > 0) {
    const next = open.pop()
    if (typeof next !== 'object' || next === null || next instanceof ActorRef || seen.has(next)) continue
    seen.add(next)
    if (next instanceof Map) for (const [key, inner] of next) open.push(key, inner)
    else if (next instanceof Set) for (const inner of next) open.push(inner)
    else if (Array.isArray(next) || isPlain(next)) {
      Object.freeze(next)
      // Getters are not called.
      for (const { value: inner } of Object.values(Object.getOwnPropertyDescriptors(next))) open.push(inner)
    }
  }
  return value
}

function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}
