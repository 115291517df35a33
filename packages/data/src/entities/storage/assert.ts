/** Checks an invariant. @throws {Error} which is a bug of Troupe */
export function assert(holds: boolean, invariant: string): asserts holds {
  if (!holds) throw new Error(`an invariant of entities is broken: ${invariant}`)
}
