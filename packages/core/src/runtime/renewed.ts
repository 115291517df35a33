/**
 * Replaces a map or set if it is empty. Use it for one with constant insertions and deletions: V8 rehashes that often, and each table
 * points to the next. Once a table is in the old generation, the chain keeps deleted values alive until a full garbage collection.
 */
export function renewed<T extends Map<unknown, unknown> | Set<unknown>>(collection: T): T {
  if (collection.size > 0) return collection
  return (collection instanceof Map ? new Map() : new Set()) as T
}
