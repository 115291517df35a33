import { DataCodec, temporalTypeOf } from '@troupe/core/internal/network'
import { entityAt } from '../entities/format/region-protocol.ts'
import { userDataOf } from '../entities/format/row-format.ts'
import { byEntity, keyOf, partsOfRow, type RowKey, stateRow } from '../entities/format/row-keys.ts'
import { treeOf } from '../entities/format/stored-values.ts'
import { type Cell, cellKey, isCellKey, type Place, rowKeyOf } from '../keyspace/columns/cells.ts'
import { partsOf } from '../keyspace/columns/column-groups.ts'
import type { KeyedRow } from '../rows/row.ts'
import { type BackupChunks, BackupReader, type SavedKeyspace } from './format.ts'

/** A line of the export, before it is encoded as JSON. */
interface Line {
  readonly key: string
  readonly group?: string
  readonly collection?: string
  readonly row?: RowKey
  readonly revision: number
  readonly stateVersion?: number
  readonly expiresAtMs?: number | undefined
  readonly value: unknown
}

/** Converts the stored rows of a keyspace into the rows that its users see. */
interface Decoder {
  /** @returns null for a row that users do not see, or that `rest` returns */
  decode(row: KeyedRow): Line | null
  rest?(): Iterable<Line>
}

/** Represents a ref to an entity in a decoded value. */
class EntityPath {
  readonly path: string

  constructor(path: string) {
    this.path = path
  }
}

const codec = /* @__PURE__ */ new DataCodec(({ path }) => new EntityPath(path))

/**
 * Yields the rows and entity states of a backup as JSON lines, without line breaks and in no particular order. A value that JSON
 * cannot represent becomes an object with one field, such as `{"$bigint":"1"}`. The `stateVersion` field gives the `version`
 * with which a state was saved.
 *
 * ```ts
 * for await (const line of exportBackup(data.backup())) console.log(line)
 * ```
 * @throws {BackupError | NewerFormatError} after the lines that precede a corrupt part
 */
export async function* exportBackup(chunks: BackupChunks): AsyncGenerator<string, void, undefined> {
  const reader = new BackupReader(chunks)
  const { keyspaces, atMs } = await reader.head()
  const decoders = new Map(keyspaces.map((keyspace) => [keyspace.name, decoderOf(keyspace)]))
  const types = new Set(keyspaces.filter(({ partition }) => partition === byEntity.name).map(({ name }) => name))
  const isLive = (line: Line | null): line is Line => line !== null && (line.expiresAtMs ?? Infinity) > (atMs ?? 0)
  const textOf = (name: string, { value, ...line }: Line): string =>
    JSON.stringify(
      types.has(name)
        ? { entity: name, ...line, [line.collection === undefined ? 'state' : 'value']: jsonOf(value) }
        : { keyspace: name, ...line, value: jsonOf(value) },
    )
  for await (const { keyspace, rows } of reader.pages())
    for (const row of rows) {
      const line = decoders.get(keyspace)!.decode(row)
      if (isLive(line)) yield textOf(keyspace, line)
    }
  for (const [name, decoder] of decoders)
    for (const line of decoder.rest?.() ?? []) if (isLive(line)) yield textOf(name, line)
}

function decoderOf({ partition }: SavedKeyspace): Decoder {
  if (partition === byEntity.name) return new EntityDecoder()
  if (partition.startsWith('column ')) return new CellDecoder()
  if (partition.startsWith('columns ')) return { decode: groupOf }
  return {
    decode: ({ key, value, revision, expiresAtMs }) => ({ key, revision, expiresAtMs, value: codec.decode(value) }),
  }
}

/** Decodes the states and collections of entities, without the rows that `forget` has deleted. */
class EntityDecoder implements Decoder {
  /** By the key of each entity that has rows. */
  readonly #generations = new Map<string, string | null>()
  /** Rows that came before the row of their entity. They are few, because each shard is saved in the order of its keys. */
  readonly #early: KeyedRow[] = []

  decode(saved: KeyedRow): Line | null {
    const { key: row, value, revision } = saved
    const key = keyOf(row)
    if (row !== stateRow(key)) {
      if (this.#generations.has(key)) return this.#rowOf(saved)
      if (partsOfRow(row) !== null) this.#early.push(saved)
      return null
    }
    const { state, stateVersion, collections } = userDataOf(codec.decode(value))
    if (collections !== null) this.#generations.set(key, collections.generation)
    return state === null ? null : { key, revision, stateVersion, value: codec.decode(treeOf(state)) }
  }

  #rowOf({ key: row, value, revision }: KeyedRow): Line | null {
    const key = keyOf(row)
    const parts = partsOfRow(row)
    if (parts === null || parts.generation !== this.#generations.get(key)) return null
    return { key, collection: parts.collection, row: parts.key, revision, value: codec.decode(treeOf(value)) }
  }

  *rest(): Generator<Line> {
    for (const row of this.#early) {
      const line = this.#rowOf(row)
      if (line !== null) yield line
    }
  }
}

/** The column groups of a row are in different shards, so each gets a line. */
function groupOf({ key: stored, value, revision, expiresAtMs }: KeyedRow): Line {
  const { group, row } = partsOf(stored)
  return { key: row, group, revision, expiresAtMs, value: codec.decode(codec.decode(value) as Uint8Array) }
}

/** Decodes the rows of `ByColumn`. The few rows that were moving are buffered until the directory has been read too. */
class CellDecoder implements Decoder {
  /** Cells that may or may not have the row, by their stored key. */
  readonly #marked = new Map<string, Line | null>()
  /** Changes that are only in the directory, by key. The line is null for a deletion. */
  readonly #arrivals = new Map<string, { readonly at: string; readonly line: Line | null }>()

  decode({ key: stored, value, revision }: KeyedRow): Line | null {
    const key = rowKeyOf(stored)
    const lineOf = (part: { row?: Uint8Array; revision?: number; expiresAtMs?: number }): Line | null =>
      part.row === undefined
        ? null
        : { key, revision: part.revision ?? revision, expiresAtMs: part.expiresAtMs, value: codec.decode(part.row) }
    if (!isCellKey(stored)) {
      const { at, arrival } = codec.decode(value) as Place
      if (arrival !== undefined) this.#arrivals.set(key, { at, line: lineOf(arrival) })
      return null
    }
    const cell = codec.decode(value) as Cell
    if ('row' in cell && cell.isLeaving !== true) return lineOf(cell)
    this.#marked.set(stored, 'row' in cell ? lineOf(cell) : null)
    return null
  }

  *rest(): Generator<Line> {
    for (const line of this.#marked.values()) if (line !== null && !this.#arrivals.has(line.key)) yield line
    // An unmarked cell already has the row.
    for (const [key, { at, line }] of this.#arrivals)
      if (line !== null && this.#marked.has(cellKey(at, key))) yield line
  }
}

function jsonOf(value: unknown): unknown {
  if (value === undefined) return { $undefined: true }
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (Object.is(value, -0)) return { $number: '-0' }
  if (typeof value === 'number' && !Number.isFinite(value)) return { $number: String(value) }
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(jsonOf)
  if (value instanceof Uint8Array) return { $bytes: value.toBase64() }
  if (value instanceof ArrayBuffer) return jsonOf(new Uint8Array(value))
  if (value instanceof DataView) return jsonOf(value.buffer)
  if (temporalTypeOf(value) !== undefined) return String(value)
  if (ArrayBuffer.isView(value)) return { [`$${value.constructor.name}`]: Array.from(value as Int8Array, jsonOf) }
  if (value instanceof Date) return { $date: value.toJSON() }
  if (value instanceof Map) return { $map: jsonOf([...value]) }
  if (value instanceof Set) return { $set: jsonOf([...value]) }
  if (value instanceof EntityPath) return { $entity: entityAt(value.path) }
  if (value instanceof Error) {
    const { name, message, cause } = value
    return { $error: jsonOf({ ...value, name, message, ...(cause !== undefined && { cause }) }) }
  }
  const fields = Object.entries(value).map(([name, field]) => [name, jsonOf(field)] as const)
  const object = Object.fromEntries(fields)
  // Escape an object that would be mistaken for one of the forms above.
  return fields.length === 1 && fields.every(([name]) => name.startsWith('$')) ? { $object: object } : object
}
