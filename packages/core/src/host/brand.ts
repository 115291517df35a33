/** A class of which a program may load several copies. Their `brand` is the same symbol. */
interface Branded {
  readonly brand: symbol
}

const isInstance = Function.prototype[Symbol.hasInstance]

/**
 * `instanceof` for a branded class. It accepts objects of another copy of Troupe too. A program loads several copies when it
 * depends on `troupe` and on `@troupe/core`, or when two of its packages need different versions.
 */
export function isOfClass(branded: Branded, value: unknown): boolean {
  if (isInstance.call(branded, value)) return true
  // A derived class inherits the brand, but has only its own instances.
  if (typeof value !== 'object' || value === null || !Object.hasOwn(branded, 'brand')) return false
  const { brand } = branded
  for (let above: object | null = Object.getPrototypeOf(value); above !== null; above = Object.getPrototypeOf(above)) {
    const made: unknown = above.constructor
    if (typeof made === 'function' && Object.hasOwn(made, 'brand') && (made as Partial<Branded>).brand === brand)
      return true
  }
  return false
}
