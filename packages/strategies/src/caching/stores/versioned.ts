import type { Cached, StoreFor } from '../cached.ts'
import type { Shareable, Versions } from './shared/versions.ts'

/**
 * The stored form of an entry with a `version`. It has no `freshUntilMs`, which makes it a miss for every cache without a version.
 * It keeps its key, so their changes reach it.
 */
interface VersionedEntry extends Omit<Cached, 'freshUntilMs'> {
  readonly version: string
  readonly untilMs: number
}

type Store = StoreFor<unknown> & Shareable

/** A store does not look into its entries, and `sizeOf` reads only their value. So it takes an entry without `freshUntilMs` too. */
interface OpaqueStore extends Omit<Store, 'set'> {
  set(key: string, entry: Omit<Cached, 'freshUntilMs'>, expiresAtMs: number, nowMs: number): unknown
}

/** A view of a store that marks entries with the `version` of a cache's values, and hides all others. */
export function versioned(store: OpaqueStore, version: string): Store {
  /** A shared store recognizes a copy in memory by its identity. */
  const originals = new WeakMap<VersionedEntry, Cached>()
  const keepsCopies = store.dropLocalCopy !== undefined

  function marked(cached: Cached): VersionedEntry {
    const { freshUntilMs, ...others } = cached
    const entry: VersionedEntry = { ...others, version, untilMs: freshUntilMs }
    if (keepsCopies) originals.set(entry, cached)
    return entry
  }

  function own(found: unknown): Cached | undefined {
    const entry = found as VersionedEntry | null | undefined
    if (entry?.version !== version) return undefined
    if (!keepsCopies) return unmarked(entry)
    return originals.getOrInsertComputed(entry, unmarked)
  }

  function markingCommits(versions: Versions): Versions {
    const commit: Versions['commit'] = (key, seen, entry, expiresAtMs, nowMs) =>
      versions.commit(key, seen, marked(entry as Cached), expiresAtMs, nowMs)
    // A spread would freeze the getters.
    return Object.assign(Object.create(versions) as Versions, { commit })
  }

  const { getMany, sharedVersions, writesThrough, dropLocalCopy, setLocalCopy } = store
  return {
    name: store.name,
    time: store.time,
    get(key, nowMs) {
      const found = store.get(key, nowMs)
      const isLater = typeof (found as { then?: unknown } | null | undefined)?.then === 'function'
      return isLater ? Promise.resolve(found).then(own) : own(found)
    },
    set: (key, cached, expiresAtMs, nowMs) => store.set(key, marked(cached), expiresAtMs, nowMs),
    delete: (key) => store.delete(key),
    clear: () => store.clear(),
    size: () => store.size(),
    sharedVersions: sharedVersions && markingCommits(sharedVersions),
    ...(getMany && { getMany: async (keys, nowMs) => (await store.getMany!(keys, nowMs)).map(own) }),
    ...(writesThrough !== undefined && { writesThrough }),
    ...(dropLocalCopy && { dropLocalCopy: (key) => store.dropLocalCopy!(key) }),
    ...(setLocalCopy && {
      setLocalCopy: (key, cached, expiresAtMs, nowMs) =>
        store.setLocalCopy!(key, marked(cached as Cached), expiresAtMs, nowMs),
    }),
  }
}

function unmarked({ version: _version, untilMs, ...others }: VersionedEntry): Cached {
  return { ...others, freshUntilMs: untilMs }
}
