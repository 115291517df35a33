import { ActorRef } from '../kernel/actor/ref.ts'
import { temporalTypeOf } from './marks.ts'

/** The name of a class whose instance in a value would be decoded as another kind of object; null if there is none. */
export function lostClassIn(value: unknown): string | null {
  if (typeof value !== 'object' || value === null) return null
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype || prototype === null) {
    for (const key in value) {
      const name = lostClassIn((value as Record<string, unknown>)[key])
      if (name !== null) return name
    }
    return null
  }
  if (prototype === Array.prototype || prototype === Set.prototype || prototype === Map.prototype) {
    for (const item of value as Iterable<unknown>) {
      const name = lostClassIn(item)
      if (name !== null) return name
    }
    return null
  }
  if (value instanceof ActorRef || value instanceof Error || temporalTypeOf(value) !== undefined) return null
  const name = value.constructor?.name ?? 'without a name'
  // Classes of another realm have other prototypes, and the same names.
  return /^(Object|Array|Map|Set|Date|(Array)?Buffer|DataView|\w+\d+(Clamped)?Array)$/.test(name) ? null : name
}
