/**
 * The `version` of each cache that states one, by its own ref. A ref from another node is another object, so a reader finds only the
 * owners of its own node here. Those belong to the same program.
 */
export const localVersions: WeakMap<object, string> = new WeakMap()
