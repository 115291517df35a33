import type { Listing } from './operations.ts'

/** The messages of a keyspace, for balancers, caches and actors in front of it. `V` is plain data. */
export interface KeyspaceMessages<V> {
  /** Returns the new revision. */
  put: (change: PutRequest<V>) => number
  get: (request: string | GetRequest) => Versioned<V> | undefined
  /** Returns whether the key existed. */
  delete: (change: DeleteRequest) => boolean
  batch: (changes: readonly (PutRequest<V> | DeleteRequest)[]) => number
  page: (listing: PageRequest) => KeyspacePage<V>
}

export interface PageRequest extends Listing {
  /** Only rows with this value in the `ByColumn` column. Default: all. */
  readonly column?: ColumnValue
  /** Only these columns of `ColumnGroups`. Default: all. */
  readonly columns?: readonly string[]
  /** The `MergedListing` that has read the previous page. Default: the page is read on its own. @internal */
  readonly merged?: object
}

export interface GetRequest {
  readonly key: string
  /** Only these columns of `ColumnGroups`. Default: all. */
  readonly columns?: readonly string[]
}

/** A value by which `ByColumn` places rows. A missing column counts as null. */
export type ColumnValue = string | number | boolean | null

export interface PutRequest<V> {
  readonly key: string
  readonly value: V
  /** The revision that the key must have; 0 if it must not exist. Default: any. */
  readonly revision?: number
  /** The new revision must also exceed this one, which the row had elsewhere. */
  readonly above?: number
  /** The key is deleted after this time. Default: never. */
  readonly ttlMs?: number
}

export interface DeleteRequest {
  readonly key: string
  readonly revision?: number
  readonly above?: number
}

/** A value with its revision. */
export interface Versioned<V> {
  readonly value: V
  /** -1 if the value has columns of several groups, which each have their own revision. */
  readonly revision: number
}

export interface KeyspacePage<V> {
  readonly rows: readonly Row<V>[]
  /** The listing that continues this one; null at the end. */
  readonly next: PageRequest | null
}

export interface Row<V> extends Versioned<V> {
  readonly key: string
}
