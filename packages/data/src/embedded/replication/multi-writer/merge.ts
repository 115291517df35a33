import { DataCodec } from '@troupe/core/internal/network'

/** A version vector: the number of writes of each replica that a value includes, by replica id. Plain data. */
export type Versions = Readonly<Record<string, number>>

/** `concurrent`: each version has writes that the other lacks. */
export type Order = 'equal' | 'earlier' | 'later' | 'concurrent'

/** A value on one replica. */
export interface Written {
  /** Undefined if the key was deleted. */
  readonly value: unknown
  readonly versions: Versions
  /** Metadata that the merge rule stores with the value. */
  readonly notes: unknown
}

/** Merges values of a key that were written concurrently on several replicas. */
export interface MergeRule {
  readonly name: string
  /** @returns the metadata that the rule needs to merge this write later: plain data, or undefined */
  noted?(before: Written | null, value: unknown, replica: string, count: number): unknown
  /**
   * Must give the same result on all replicas, in any merge order.
   *
   * @param later written after `earlier`, by the replicas' hybrid logical clocks
   */
  merged(earlier: Written, later: Written, key: string): Pick<Written, 'value' | 'notes'>
}

/** Last writer wins, by a hybrid logical clock: wall time, advanced so that a write is later than every write that it has seen. */
export function lastWriter(): MergeRule {
  return { name: 'last-writer', merged: (_earlier, later) => later }
}

/** For numbers: increments and decrements on one side are also applied to the other. A deletion is a decrement to 0. */
export function counters(): MergeRule {
  const sum = (parts: Versions): number => Object.values(parts).reduce((total, part) => total + part, 0)
  const partsOf = ({ notes }: Written): Versions => (notes ?? {}) as Versions
  return {
    name: 'counters',
    noted(before, value, replica) {
      const parts = before === null ? {} : partsOf(before)
      const change = (typeof value === 'number' ? value : 0) - sum(parts)
      return { ...parts, [replica]: (parts[replica] ?? 0) + change }
    },
    merged(earlier, later) {
      const a = partsOf(earlier)
      const b = partsOf(later)
      const parts: Record<string, number> = { ...a }
      // Each replica changes only its own part, so the side that has seen more of its writes has the newer part.
      for (const [replica, part] of Object.entries(b))
        if ((later.versions[replica] ?? 0) >= (earlier.versions[replica] ?? 0)) parts[replica] = part
      const isDeleted = earlier.value === undefined && later.value === undefined
      return { value: isDeleted ? undefined : sum(parts), notes: parts }
    },
  }
}

/** Elements by their encoded form, each with the write that added it. */
type Elements = Readonly<Record<string, readonly [element: unknown, replica: string, count: number]>>

/**
 * For arrays of distinct elements: an element added on any replica is kept, unless a replica that had seen it removed it.
 *
 * @see Bieniusa et al. 2012, "An Optimized Conflict-free Replicated Set"
 */
export function sets(): MergeRule {
  const codec = new DataCodec()
  const nameOf = (element: unknown): string =>
    codec.encode(element).reduce((name, byte) => name + String.fromCharCode(byte), '')
  const elementsOf = ({ notes }: Written): Elements => (notes ?? {}) as Elements
  return {
    name: 'sets',
    noted(before, value, replica, count) {
      const known = before === null ? {} : elementsOf(before)
      const elements = Array.isArray(value) ? value.map((element) => [nameOf(element), element] as const) : []
      return Object.fromEntries(elements.map(([name, element]) => [name, known[name] ?? [element, replica, count]]))
    },
    merged(earlier, later) {
      const joined = { ...unseen(elementsOf(earlier), later), ...unseen(elementsOf(later), earlier) }
      const names = Object.keys(joined).sort()
      const isDeleted = names.length === 0 && (earlier.value === undefined || later.value === undefined)
      const elements = names.map((name) => joined[name]!).map(([element]) => element)
      return { value: isDeleted ? undefined : elements, notes: joined }
    },
  }
  /** The elements that the other side also has, or has not seen and so cannot have removed. */
  function unseen(own: Elements, other: Written): Elements {
    const others = elementsOf(other)
    const isKept = ([name, [, replica, count]]: readonly [string, Elements[string]]): boolean =>
      name in others || count > (other.versions[replica] ?? 0)
    return Object.fromEntries(Object.entries(own).filter(isKept))
  }
}

/** Merges with a function of the application. A value wins over a concurrent deletion. */
export function mergedBy(merge: (earlier: unknown, later: unknown, key: string) => unknown): MergeRule {
  return {
    name: 'function',
    merged(earlier, later, key) {
      if (earlier.value === undefined || later.value === undefined)
        return { value: earlier.value ?? later.value, notes: undefined }
      return { value: merge(earlier.value, later.value, key), notes: undefined }
    },
  }
}

/** @returns the order of `a` relative to `b` */
export function compareVersions(a: Versions, b: Versions): Order {
  const hasMore = Object.entries(a).some(([replica, count]) => count > (b[replica] ?? 0))
  const hasLess = Object.entries(b).some(([replica, count]) => count > (a[replica] ?? 0))
  if (hasMore) return hasLess ? 'concurrent' : 'later'
  return hasLess ? 'earlier' : 'equal'
}

export function joinVersions(a: Versions, b: Versions): Versions {
  const joined: Record<string, number> = { ...a }
  for (const [replica, count] of Object.entries(b)) joined[replica] = Math.max(joined[replica] ?? 0, count)
  return joined
}
