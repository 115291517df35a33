// These types depend on the user's `moduleResolution`, so no public declaration may import this file.
import sorted from 'sorted-btree'

export type BTree<K, V> = sorted.default<K, V>
/** The default import of this CommonJS package is its `exports` in Node, and the class itself in Bun. */
export const BTree: typeof sorted.default = typeof sorted === 'function' ? sorted : sorted.default
