import { type AskOptions, checkOptions, InvalidOptionError, is } from '@troupe/core'
import { Attempt, type SavedActor } from '@troupe/core/internal'
import { ALL_POSITIONS, type MergedPage, pageOfAll } from '../../keyspace/client/pages.ts'
import type { KeyRange } from '../../keyspace/keyspace.ts'
import { isOverload, KeyspaceUnavailableError } from '../../rows/errors.ts'
import { withoutPrefix } from '../../rows/limits.ts'
import type { Listing, StoredRow } from '../../rows/operations.ts'
import { rangeAt } from '../../shards/shard-map.ts'
import { sleep } from '../../time/sleep.ts'
import { pendingOf } from '../context/alarms.ts'
import { storedBound } from '../format/placed-keys.ts'
import {
  after,
  collectionRows,
  encodedRowKey,
  generationRows,
  indexRows,
  keyOf,
  partsOfRow,
  positionOf,
  stateRow,
} from '../format/row-keys.ts'
import { EntityRow } from '../row/entity-row.ts'
import { type IndexValue, termOf } from '../row/indexes.ts'
import type { HostedType } from '../shard/hosted-type.ts'

/** `timeoutMs` applies to each page of the listing, and defaults to 60 s. */
export interface EntityListOptions extends KeyRange, AskOptions {
  /** Only entities with this value in one index: `{ status: 'running' }`. Default: all. */
  readonly where?: Readonly<Record<string, IndexValue>> | undefined
  /** The maximum number of entities. Default: all. */
  readonly limit?: number | undefined
  /** Lists the last key first. Default false. */
  readonly reverse?: boolean | undefined
}

export interface ListedEntity<S> {
  readonly key: string
  /** As it was saved, without `migrate` and later defaults. Undefined for an entity that has only rows. */
  readonly state: S
  /** The `version` of that state. */
  readonly stateVersion: number
}

const isText = (value: unknown): string | null => (typeof value === 'string' ? null : 'a string')

const OPTIONS = {
  prefix: isText,
  start: isText,
  end: isText,
  where: is.object,
  limit: is.integer(0),
  reverse: is.boolean,
  timeoutMs: is.number(1, 2 ** 31 - 1),
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
} as const

const PAGE_ROWS = 1_000
/** The size of an index row does not bound that of its state, so a page of an index is smaller. */
const INDEX_PAGE_ROWS = 100
/** Long enough for a failover, and for the first shards of a cluster. */
const TIMEOUT_MS = 60_000
const RETRY_MS = 50
/** A console shows this many collections of an entity, and this many rows of each. */
const SHOWN = 20

/** Reads the entities of one type from the storage, on any node and without starting them. */
export class SavedEntities {
  readonly #type: HostedType
  readonly #stopped = new AbortController()

  constructor(type: HostedType) {
    this.#type = type
  }

  /** Fails all current and future reads. */
  stop(error: Error): void {
    this.#stopped.abort(error)
  }

  async *list(range: string | EntityListOptions): AsyncGenerator<ListedEntity<unknown>, void, undefined> {
    if (typeof range !== 'string') checkOptions('list', range, OPTIONS)
    const options: Omit<EntityListOptions, 'prefix'> = withoutPrefix('list', range)
    const { start = '', end, where, limit = Number.POSITIVE_INFINITY, reverse = false } = options
    const term = where === undefined ? null : this.#termOf(where)
    const prefix = term === null ? stateRow('') : indexRows(term)
    const boundOf = (key: string): string => storedBound(prefix + (term === null ? key : encodedRowKey(key)))
    const pageRows = term === null ? Math.min(PAGE_ROWS, Math.max(limit, INDEX_PAGE_ROWS)) : INDEX_PAGE_ROWS
    const { codec } = this.#type
    let next: Listing | null = {
      start: boundOf(start),
      end: end === undefined ? after(prefix) : boundOf(end),
      reverse,
      limit: pageRows,
    }
    for (let left = limit; next !== null && left > 0; ) {
      const listing: Listing = next
      const page: MergedPage = await this.#retry(options, (untilMs) => this.#page(listing, term !== null, untilMs))
      for (const [row, stored] of page.rows) {
        const { exists, terms, state, stateVersion } = new EntityRow(this.#type, keyOf(row), stored)
        // The entity may have changed since its index row was read.
        if (!exists || (term !== null && !terms.includes(term))) continue
        yield { key: keyOf(row), state: state === null ? undefined : codec.decode(state), stateVersion }
        if (--left === 0) return
      }
      next = page.next
    }
  }

  #termOf(where: Readonly<Record<string, unknown>>): string {
    const names = Object.keys(this.#type.definition.index ?? {})
    const [name = '', ...others] = Object.keys(where)
    if (names.includes(name) && others.length === 0) return termOf('list({ where })', name, where[name])
    const declared = names.length === 0 ? 'this entity type has no indexes' : names.join(', ')
    throw new InvalidOptionError('list', 'where', `an object that names exactly one index (${declared})`, where)
  }

  /** A page of entities' rows. @returns null if positions have moved between shards meanwhile */
  async #page(listing: Listing, isIndex: boolean, untilMs: number): Promise<MergedPage | null> {
    const { shards, router } = this.#type
    const { layout } = router
    const revisions = new Map<number, number>()
    const page = await pageOfAll(layout, listing, ALL_POSITIONS, async (shard, limit) => {
      const own = await shards.list(shard, { ...listing, limit }, undefined, untilMs)
      revisions.set(shard, own.revision)
      return own
    })
    if (page === null || !isIndex) return page
    const rows = page.rows.map(([row]) => stateRow(keyOf(row)))
    const found = new Map<string, StoredRow | null>()
    const read = async ([shard, revision]: readonly [number, number]): Promise<void> => {
      const keys = rows.filter((row) => layout.ranges[rangeAt(layout, positionOf(keyOf(row)))]!.shard === shard)
      while (keys.length > 0) {
        const some = await shards.get(shard, keys, revision, untilMs)
        if ('elsewhere' in some) return
        for (const [i, key] of keys.splice(0, some.rows.length).entries()) found.set(key, some.rows[i]!)
      }
    }
    await Promise.all([...revisions].map(read))
    if (found.size < rows.length) return null
    return { rows: rows.flatMap((row) => (found.get(row) ? [[row, found.get(row)!] as const] : [])), next: page.next }
  }

  /** The state, the alarms and the last rows of an entity, for consoles. @returns null if it has none of them */
  async inspect(key: string, options: AskOptions): Promise<SavedActor | null> {
    const { codec } = this.#type
    const read = (start: string, end: string, reverse: boolean, limit: number): Promise<MergedPage['rows']> =>
      this.#retry(options, () =>
        this.#rowsOf(key, { start: storedBound(start), end: storedBound(end), reverse, limit }),
      )
    const stored = new Map(await read(stateRow(key), `${stateRow(key)}\0`, false, 1)).get(stateRow(key)) ?? null
    const row = new EntityRow(this.#type, key, stored)
    if (!row.exists && row.alarms.length === 0) return null
    const collections: SavedActor['collections'][number][] = []
    const generation = row.collections?.generation ?? null
    if (generation !== null)
      for (let start = generationRows(key, generation); collections.length < SHOWN; ) {
        const [first] = new Map(await read(start, after(generationRows(key, generation)), false, 1)).keys()
        if (first === undefined) break
        const name = partsOfRow(first)!.collection
        start = after(collectionRows(key, generation, name))
        const rows = await read(first, start, true, SHOWN)
        collections.push({
          name,
          rows: rows.map(([one, { value }]) => ({ key: partsOfRow(one)!.key, value: codec.decode(value) })),
        })
      }
    const state = row.state === null ? undefined : codec.decode(row.state)
    return { state, alarms: row.alarms.map((alarm) => pendingOf(alarm, codec)), collections }
  }

  /** @returns null if the entity's shard is not known, or has changed */
  async #rowsOf(key: string, listing: Listing): Promise<MergedPage['rows'] | null> {
    const { shards, router } = this.#type
    const position = positionOf(key)
    const span = { from: position, to: `${position}\0` }
    const page = await pageOfAll(router.layout, listing, span, (shard) => shards.list(shard, listing))
    return page?.rows ?? null
  }

  /** Repeats a read until it returns a result. @returns rejects with {@link KeyspaceUnavailableError}, or the reason of the signal */
  #retry<T>({ timeoutMs = TIMEOUT_MS, signal }: AskOptions, read: (untilMs: number) => Promise<T | null>): Promise<T> {
    const { system, name, router } = this.#type
    const untilMs = system.clock.now() + timeoutMs
    const attempt = new Attempt()
    let cause: unknown
    const repeat = async (): Promise<T> => {
      for (; !attempt.isAborted; await sleep(system, RETRY_MS)) {
        if (this.#type.types.isHeld) continue
        const found = await read(untilMs).catch((error) => {
          if (isOverload(error)) throw new KeyspaceUnavailableError('not-sent', error.message, error)
          cause = error
          return null
        })
        if (found !== null) return found
      }
      throw attempt.reason
    }
    const error = (): Error => {
      const what = `entity type "${name}" could not be listed within ${timeoutMs} ms, because a shard did not respond`
      return new KeyspaceUnavailableError('not-sent', `${what}; ${router.problem() ?? router.stallReason}`, cause)
    }
    attempt.follow(this.#stopped.signal)
    if (signal !== undefined) attempt.follow(signal)
    return attempt.run(repeat, { timers: system, timeoutMs, error })
  }
}
