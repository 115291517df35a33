/**
 * Lets methods of a class be used apart from their object: `const { after } = context`, `promise.then(reply.resolve)`.
 * They are bound when they are read, so that an object holds none of them; a call as usual costs 1 ns more, because the
 * compiler leaves the binding out.
 *
 * @param names Default: all methods of the class
 */
export function bindOnAccess(
  prototype: object,
  names: readonly string[] = Object.getOwnPropertyNames(prototype),
): void {
  for (const name of names) {
    const method: unknown = Object.getOwnPropertyDescriptor(prototype, name)?.value
    if (typeof method !== 'function' || name === 'constructor') continue
    Object.defineProperty(prototype, name, {
      configurable: true,
      get(this: object) {
        return method.bind(this)
      },
      // Tests replace methods of one object by their own.
      set(this: object, value: unknown) {
        Object.defineProperty(this, name, { configurable: true, enumerable: true, writable: true, value })
      },
    })
  }
}
