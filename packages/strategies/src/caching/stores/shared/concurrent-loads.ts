import type { Cached } from '../../cached.ts'
import { digestOf } from './digest.ts'
import { type Guarded, isCommitted, isOfLoad, remember, type Ticket } from './tickets.ts'

/** A load of some cache that was running when gets received a discarded value. */
interface ConcurrentLoad {
  readonly version: string
  /** The stamp of that answer. */
  readonly sinceMs: number
  /** The latest value that this cache has loaded. An entry with that value is not older than the answer. */
  digest: number
  /** Identifies the first entry since then. Later ones come from later loads. */
  storedAtMs: number | null
}

/**
 * The source may answer two loads in either order, so a discarded value can be newer than the one that another cache stores next. Unless
 * they are equal, that entry counts as expired here. Deleting it would discard further loads, and a busy key might never be stored.
 */
export class ConcurrentLoads {
  readonly #byKey = new Map<string, ConcurrentLoad>()
  readonly #stamp: () => number

  constructor(stamp: () => number) {
    this.#stamp = stamp
  }

  /** Gets have received a loaded value that is not stored. */
  discarded({ key, versionAtEnd: version }: Ticket, { value }: Cached): void {
    if (version === null || !isOfLoad(version)) return
    remember(this.#byKey, key, { version, sinceMs: this.#stamp(), digest: digestOf(value), storedAtMs: null })
  }

  loaded(key: string, { value, storedAtMs }: Cached): void {
    const load = this.#byKey.get(key)
    if (load !== undefined && storedAtMs > load.sinceMs) load.digest = digestOf(value)
  }

  /** This cache has replaced or deleted the entry. */
  forget(key: string): void {
    this.#byKey.delete(key)
  }

  /** Whether an entry may be older than a value that gets have received. */
  mayBeOlder(key: string, entry: Guarded): boolean {
    const load = this.#byKey.size === 0 ? undefined : this.#byKey.get(key)
    if (load === undefined || entry.freshUntilMs <= load.sinceMs) return false
    load.storedAtMs ??= entry.storedAtMs
    const isIts =
      load.storedAtMs === entry.storedAtMs && (entry.keyVersions?.[0] === load.version || isCommitted(entry))
    if (isIts && digestOf(entry.value) !== load.digest) return true
    this.forget(key)
    return false
  }
}
