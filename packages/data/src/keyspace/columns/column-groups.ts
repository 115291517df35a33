import { type Clock, InvalidOptionError, type Ref } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { KeyspaceLimitError, RevisionConflictError } from '../../rows/errors.ts'
import type {
  DeleteRequest,
  GetRequest,
  KeyspaceMessages,
  KeyspacePage,
  PageRequest,
  PutRequest,
  Row,
  Versioned,
} from '../../rows/keyspace-messages.ts'
import { checkKey, encodedValue } from '../../rows/limits.ts'
import { evenStarts, hashOf, type Partition } from '../../rows/partition.ts'
import { restOf } from '../../rows/row.ts'
import { type Front, frontActor } from './front.ts'
import { prefixEnd, StoredValues, storedListing } from './stored-values.ts'

/** Implements `ColumnGroups`. @throws {InvalidOptionError} when a column is in two groups */
export function columnGroups(groups: Readonly<Record<string, readonly string[]>>): Partition {
  const groupOf = new Map<string, string>()
  for (const [name, columns] of Object.entries(groups)) {
    if (!/^[\w-]{1,32}$/.test(name))
      throw new InvalidOptionError(
        'ColumnGroups',
        'groups',
        'named with 1 to 32 characters of A-Z, a-z, 0-9, _ and -',
        name,
      )
    if (!Array.isArray(columns)) throw new InvalidOptionError('ColumnGroups', name, 'an array of column names', columns)
    for (const column of columns) {
      const other = groupOf.get(column)
      if (other !== undefined)
        throw new InvalidOptionError('ColumnGroups', 'groups', `disjoint, but "${column}" is also in "${other}"`, name)
      groupOf.set(column, name)
    }
  }
  const names = [OTHERS, ...Object.keys(groups)]
  return {
    name: `columns ${JSON.stringify(Object.entries(groups).sort(([a], [b]) => (a < b ? -1 : 1)))}`,
    isOrdered: false,
    positionOf: (key) => {
      const { group, row } = partsOf(key)
      return prefixOf(group) + hashOf(row)
    },
    starts(shards) {
      const hashes = evenStarts(Math.max(1, Math.round(shards / names.length)))
      const starts = names.flatMap((name) => hashes.map((hash) => prefixOf(name) + hash)).sort()
      return ['', ...starts.slice(1)]
    },
    spanOf({ start }) {
      const { group } = partsOf(start)
      return { from: prefixOf(group), to: prefixEnd(prefixOf(group)) }
    },
    front(rows, agreed) {
      const all = { names, groupOf: (column: string) => groupOf.get(column) ?? OTHERS }
      return frontActor('keyspace-column-groups', agreed, (clock) => new GroupClient(clock, all, rows))
    },
  }
}

/** The group of all ungrouped columns. */
const OTHERS = ''

interface ColumnGroups {
  /** All groups. */
  readonly names: readonly string[]
  groupOf(column: string): string
}

const SEPARATOR = '/'

/** The prefix of the stored keys of a group. */
function prefixOf(group: string): string {
  return group + SEPARATOR
}

export function partsOf(stored: string): { readonly group: string; readonly row: string } {
  const at = stored.indexOf(SEPARATOR)
  return { group: stored.slice(0, at), row: stored.slice(at + 1) }
}

/** The revision of a value with columns of several groups. */
const SEVERAL = -1

type Columns = Readonly<Record<string, unknown>>

/** Splits rows into groups of columns, and joins them again. */
class GroupClient implements Front {
  readonly #clock: Clock
  readonly #groups: ColumnGroups
  readonly #rows: Ref<KeyspaceMessages<unknown>>
  readonly #codec = new DataCodec()

  constructor(clock: Clock, groups: ColumnGroups, rows: Ref<KeyspaceMessages<unknown>>) {
    this.#clock = clock
    this.#groups = groups
    this.#rows = rows
  }

  async put(request: PutRequest<unknown>, timeoutMs: number): Promise<number> {
    const parts = this.#partsOf(request)
    const { key, revision } = request
    if (revision === SEVERAL || (parts.length > 1 && revision !== undefined)) throw severalGroups(key)
    const values = this.#values(timeoutMs)
    const revisions = await Promise.all(parts.map((part) => orConflict(values.put(part))))
    return revisions.length === 1 ? revisions[0]! : SEVERAL
  }

  async get({ key, columns }: GetRequest, timeoutMs: number): Promise<Versioned<unknown> | undefined> {
    checkKey(key)
    const values = this.#values(timeoutMs)
    const groups = this.#groupsOf(columns)
    const parts = await Promise.all(groups.map((group) => values.get<Uint8Array>(prefixOf(group) + key)))
    return this.#joined(parts, columns, groups.length === 1)
  }

  async delete({ key, revision }: DeleteRequest, timeoutMs: number): Promise<boolean> {
    checkKey(key)
    if (revision !== undefined) throw severalGroups(key)
    const values = this.#values(timeoutMs)
    const keys = this.#groups.names.map((group) => prefixOf(group) + key)
    const existed = await Promise.all(keys.map((key) => values.delete({ key })))
    return existed.includes(true)
  }

  async batch(requests: readonly (PutRequest<unknown> | DeleteRequest)[], timeoutMs: number): Promise<number> {
    const stored = requests.map((request) => {
      const parts = 'value' in request ? this.#partsOf(request) : []
      if (parts.length !== 1) throw severalGroups(request.key)
      return parts[0]!
    })
    return orConflict(this.#values(timeoutMs).batch(stored))
  }

  /** The groups are listed concurrently, so they cannot share a `MergedListing`. */
  async page({ columns, merged: _, ...listing }: PageRequest, timeoutMs: number): Promise<KeyspacePage<unknown>> {
    const { reverse, limit } = listing
    const values = this.#values(timeoutMs)
    const prefixes = this.#groupsOf(columns).map(prefixOf)
    const pages = await Promise.all(prefixes.map((prefix) => values.page<Uint8Array>(storedListing(listing, prefix))))
    /** The continuation key of each group that has more rows. */
    const open = pages.flatMap(({ next }, i) =>
      next === null ? [] : [(reverse ? next.end! : next.start).slice(prefixes[i]!.length)],
    )
    const isBefore = (a: string, b: string): boolean => (reverse ? a > b : a < b)
    const until = open.sort((a, b) => (isBefore(a, b) ? -1 : 1))[0]
    const rows = new Map<string, Versioned<Uint8Array>[]>()
    for (const [i, page] of pages.entries()) {
      for (const { key: stored, ...part } of page.rows) {
        const key = stored.slice(prefixes[i]!.length)
        // `start` is inclusive and `end` is exclusive, so a reverse listing includes its continuation key.
        const isIncluded = until === undefined || (reverse ? key >= until : key < until)
        if (isIncluded) rows.getOrInsert(key, []).push(part)
      }
    }
    const keys = [...rows.keys()].sort((a, b) => (isBefore(a, b) ? -1 : 1))
    const found = keys
      .slice(0, limit)
      .map((key): Row<unknown> => ({ key, ...this.#joined(rows.get(key)!, columns, pages.length === 1)! }))
    const last = found.at(-1)?.key
    const isCut = last !== undefined && keys.length > limit
    const at = isCut ? (reverse ? last : `${last}\0`) : until
    if (at === undefined) return { rows: found, next: null }
    return { rows: found, next: { ...restOf(listing, at), ...(columns && { columns }) } }
  }

  #values(timeoutMs: number): StoredValues {
    return new StoredValues(this.#rows, this.#clock, timeoutMs)
  }

  #groupsOf(columns: readonly string[] | undefined): readonly string[] {
    return columns === undefined
      ? this.#groups.names
      : [...new Set(columns.map((column) => this.#groups.groupOf(column)))]
  }

  /** Splits a put into one put for each group that has columns in the value. */
  #partsOf({ key, value, ...options }: PutRequest<unknown>): readonly PutRequest<Uint8Array>[] {
    checkKey(key)
    if (typeof value !== 'object' || value === null || Array.isArray(value))
      throw new KeyspaceLimitError(
        'column',
        `the value of "${key}" must be an object, because the keyspace uses ColumnGroups`,
      )
    const columns = Object.entries(value)
    const groups = new Set(columns.map(([column]) => this.#groups.groupOf(column)))
    // An empty row must be stored too.
    if (groups.size === 0) groups.add(this.#groups.groupOf(''))
    return [...groups].map((group) => {
      const part = Object.fromEntries(columns.filter(([column]) => this.#groups.groupOf(column) === group))
      return { key: prefixOf(group) + key, value: encodedValue(this.#codec, { key, value: part }), ...options }
    })
  }

  #joined(
    parts: readonly (Versioned<Uint8Array> | undefined)[],
    columns: readonly string[] | undefined,
    isOneGroup: boolean,
  ): Versioned<Columns> | undefined {
    const found = parts.filter((part) => part !== undefined)
    if (found.length === 0) return undefined
    const entries = found.flatMap(({ value }) => Object.entries(this.#codec.decode(value) as Columns))
    const wanted = columns === undefined ? entries : entries.filter(([column]) => columns.includes(column))
    return { value: Object.fromEntries(wanted), revision: isOneGroup ? found[0]!.revision : SEVERAL }
  }
}

function severalGroups(key: string): KeyspaceLimitError {
  const what = `"${key}" has a separate revision for each column group`
  return new KeyspaceLimitError('column', `${what}; read and write one group at a time with get(key, { columns })`)
}

/** Reports a conflict with the row's key instead of the stored key. */
async function orConflict<T>(answer: Promise<T>): Promise<T> {
  try {
    return await answer
  } catch (error) {
    if (!(error instanceof RevisionConflictError)) throw error
    throw new RevisionConflictError(partsOf(error.key).row, error.revision)
  }
}
