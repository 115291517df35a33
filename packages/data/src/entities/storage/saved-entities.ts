import { AskError, type AskOptions } from '@troupe/core'
import { Attempt, checkOptions, is, toError } from '@troupe/core/internal/kernel'
import type { SavedActor } from '@troupe/core/internal/operations'
import { capacity } from '../../embedded/capacity/capacity.ts'
import { ALL_POSITIONS, MergedListing } from '../../keyspace/client/merged-listing.ts'
import type { MergedPage } from '../../keyspace/client/pages.ts'
import type { KeyRange } from '../../keyspace/keyspace.ts'
import { isOverload, KeyspaceUnavailableError } from '../../rows/errors.ts'
import { withoutPrefix } from '../../rows/limits.ts'
import type { Listing, Page, Span, StoredRow } from '../../rows/operations.ts'
import { rangeAt, type ShardMap } from '../../shards/shard-map.ts'
import { pause } from '../../time/sleep.ts'
import { pendingOf } from '../context/alarms.ts'
import { storedBound } from '../format/placed-keys.ts'
import type { IndexedSpan } from '../format/region-protocol.ts'
import { after, collectionRows, generationRows, keyOf, partsOfRow, positionOf, stateRow } from '../format/row-keys.ts'
import { decodeValue, treeOf } from '../format/stored-values.ts'
import { EntityRow } from '../row/entity-row.ts'
import { digestOfSources, type Indexes, indexesNamed, isSorted } from '../row/indexes.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import { type Condition, cursorOf, type Query, type Selection, select } from './selection.ts'

/** `timeoutMs` applies to the wait for a new index and to each page of the listing, and defaults to 60 s. */
export interface EntityListOptions extends KeyRange, AskOptions {
  /**
   * Only entities with this value in one index: `{ status: 'running' }`. A sorted index also takes a range, `{ total: { gte: 100 } }`,
   * or the first values of its array, `{ byStatus: ['open', { lt: today }] }`. Default: all.
   */
  readonly where?: Readonly<Record<string, Condition>> | undefined
  /** The maximum number of entities. Default: all. */
  readonly limit?: number | undefined
  /** Lists the last entity first. Default false. */
  readonly reverse?: boolean | undefined
}

export interface ListedEntity<S> {
  readonly key: string
  /** As it was saved, without `migrate` and later defaults. Undefined for an entity that has only rows. */
  readonly state: S
  /** The `version` of that state. */
  readonly stateVersion: number
}

export interface EntityPageOptions extends EntityListOptions {
  /** The maximum number of entities. Default 50. */
  readonly limit?: number | undefined
  /** The `cursor` of the previous page. Default: the first page. */
  readonly cursor?: string | null | undefined
}

export interface EntityPage<S> {
  readonly items: ListedEntity<S>[]
  /** Continues after these items; null on the last page. It is safe in a URL, and is not encrypted. */
  readonly cursor: string | null
}

/** Options whose `prefix` has become `start` and `end`. */
type Bounded = Omit<EntityPageOptions, 'prefix'>

/** An entity, and the row by which a listing has found it. */
interface Found {
  readonly row: string
  readonly entity: EntityRow
}

const isText = (value: unknown): string | null => (typeof value === 'string' ? null : 'a string')

const WAITING = {
  timeoutMs: is.number(1, 2 ** 31 - 1),
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
} as const

const OPTIONS = {
  prefix: isText,
  start: isText,
  end: isText,
  where: is.object,
  limit: is.integer(0),
  reverse: is.boolean,
  ...WAITING,
} as const

const PAGE_OPTIONS = {
  ...OPTIONS,
  limit: is.integer(1),
  cursor: (value: unknown): string | null => (value === null ? null : isText(value)),
} as const

const PAGE_ENTITIES = 50
const PAGE_ROWS = 1_000
/** A count reads this many index rows at a time. They have no values. */
const COUNTED_ROWS = 4_000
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
  readonly #runsEntities: boolean
  readonly #stopped = new AbortController()

  constructor(type: HostedType, runsEntities: boolean) {
    this.#type = type
    this.#runsEntities = runsEntities
  }

  /** Fails all current and future reads. */
  stop(error: Error): void {
    this.#stopped.abort(error)
  }

  async *list(range: string | EntityListOptions): AsyncGenerator<ListedEntity<unknown>, void, undefined> {
    if (typeof range !== 'string') checkOptions('list', range, OPTIONS)
    const options: Bounded = withoutPrefix('list', range)
    for await (const { entity } of this.#entities(this.#select('list', options), options)) yield this.#listed(entity)
  }

  async page(range: EntityPageOptions): Promise<EntityPage<unknown>> {
    checkOptions('page', range, PAGE_OPTIONS)
    const options: Bounded = withoutPrefix('page', range)
    const { limit = PAGE_ENTITIES } = options
    const found: Found[] = []
    // One more entity shows whether a page follows.
    for await (const one of this.#entities(this.#select('page', options), { ...options, limit: limit + 1 }))
      found.push(one)
    const items = found.slice(0, limit).map(({ entity }) => this.#listed(entity))
    return { items, cursor: found.length > limit ? cursorOf(found[limit - 1]!.row) : null }
  }

  async count(range: EntityListOptions): Promise<number> {
    checkOptions('count', range, OPTIONS)
    const options: Bounded = withoutPrefix('count', range)
    const { limit = Number.POSITIVE_INFINITY } = options
    const selection = this.#select('count', options)
    const { start, end } = selection
    let count = 0
    if (!selection.isIndex) {
      // Only its content shows whether a row is that of an existing entity.
      for await (const _ of this.#entities(selection, options)) count++
      return count
    }
    const first = { start, end, reverse: false, limit: Math.min(COUNTED_ROWS, limit) }
    for await (const { length } of this.#pages(first, COUNTED_ROWS, false, options)) {
      count += length
      if (count >= limit) break
    }
    return Math.min(count, limit)
  }

  async indexed(options: AskOptions): Promise<void> {
    checkOptions('indexed', options, WAITING)
    const { index = {} } = this.#type.definition
    if (Object.keys(index).length > 0) await this.#untilFilled(index, options)
  }

  /**
   * Waits until an owner has filled the indexes at each position. During a restore or a transfer, some positions have no owner.
   *
   * @returns those owners, as `#owners` names them
   */
  #untilFilled(wanted: Indexes, options: AskOptions): Promise<string> {
    const { router, name, wrapsValues } = this.#type
    const indexes = Object.entries(wanted).map(([name, index]) => [name, isSorted(index)] as const)
    // A program that runs no entities may be built differently, and so have other texts for the same functions.
    const own = this.#runsEntities ? [digestOfSources(wanted)] : []
    let failure: Error | null = null
    const filledIn = async (shard: number): Promise<readonly IndexedSpan[] | false> => {
      const claim = router.claimOf(shard)
      if (claim === null) return false
      return claim.region.ask('$indexed', { shard, fence: claim.fence, indexes }).catch((error) => {
        if (error instanceof AskError && error.reason === 'refused') failure = toError(error.cause)
        return false
      })
    }
    const read = async (): Promise<string | null> => {
      const owners = this.#owners()
      const shards = new Set(router.layout.ranges.map(({ shard }) => shard))
      const filled = await Promise.all([...shards].map(filledIn))
      const spans = filled.flatMap((answer) => answer || [])
      // In a rolling update, an index may have two meanings. Those of workflows keep theirs in all releases.
      const sources = new Set([...own, ...spans.flatMap(({ source }) => source ?? [])])
      if (!filled.includes(false) && leaveNoGap(spans) && (wrapsValues || sources.size <= 1)) return owners
      router.askForClaims()
      return null
    }
    const usual =
      'a large shard may need a longer timeoutMs, and all nodes that run the entities must declare the indexes alike'
    const why = (): string => failure?.message ?? router.problem() ?? usual
    return this.#retry(options, read, (ms) => `the indexes of "${name}" were not filled within ${ms} ms; ${why()}`)
  }

  /** A text that changes when this node learns of a new claim. */
  #owners(): string {
    const { router } = this.#type
    return router.layout.ranges.map(({ shard }) => `${shard} ${router.claimOf(shard)?.fence}`).join()
  }

  /** The stored rows of all shards from `start` to `end`, exclusive. */
  async *rows(start: string, end: string): AsyncGenerator<MergedPage['rows'][number], void, undefined> {
    const first = { start, end, reverse: false, limit: INDEX_PAGE_ROWS }
    for await (const rows of this.#pages(first, PAGE_ROWS, false, {})) yield* rows
  }

  /** Repeats a request until its result is not null. @returns rejects with {@link KeyspaceUnavailableError} */
  untilAnswered<T>(request: () => Promise<T | null>): Promise<T> {
    return this.#retry({}, request)
  }

  #select(call: string, options: Query): Selection {
    return select(call, this.#type.definition.index ?? {}, options)
  }

  #listed({ key, state, stateVersion }: EntityRow): ListedEntity<unknown> {
    return { key, state: state === null ? undefined : decodeValue(this.#type.codec, state), stateVersion }
  }

  async *#entities({ isIndex, start, end }: Selection, options: Bounded): AsyncGenerator<Found, void, undefined> {
    const { limit = Number.POSITIVE_INFINITY, reverse = false } = options
    const pageRows = isIndex ? INDEX_PAGE_ROWS : Math.min(PAGE_ROWS, Math.max(limit, INDEX_PAGE_ROWS))
    let left = limit
    for await (const rows of this.#pages(
      { start, end, reverse, limit: Math.min(pageRows, limit) },
      pageRows,
      isIndex,
      options,
    ))
      for (const [row, stored] of rows) {
        const entity = new EntityRow(this.#type, keyOf(row), stored)
        // The entity may have changed since its index row was read.
        if (!entity.exists || (isIndex && !entity.hasIndexRow(row))) continue
        yield { row, entity }
        if (--left === 0) return
      }
  }

  /** @param pageRows the limit after the first page @param withEntities whether index rows get the content of their entity's row */
  async *#pages(
    first: Listing,
    pageRows: number,
    withEntities: boolean,
    options: Query & AskOptions,
  ): AsyncGenerator<MergedPage['rows'], void, undefined> {
    if (first.limit === 0 || first.start >= first.end!) return
    const { shards, router, system, definition } = this.#type
    const wanted = options.where && indexesNamed(definition.index!, Object.keys(options.where))
    const merged = new MergedListing(system.extension(capacity).budget)
    const revisions = new Map<number, number>()
    const pageOf = async (listing: Listing, untilMs: number): Promise<MergedPage | null> => {
      const ranges = shards.storedRanges ?? router.layout.ranges
      const read = async (shard: number, part: Listing): Promise<Page> => {
        const page = await shards.list(shard, part, undefined, untilMs)
        revisions.set(shard, page.revision)
        return page
      }
      const page = await merged.page(listing, { ranges, span: ALL_POSITIONS, read })
      return page !== null && withEntities ? this.#withEntities(page, { ranges }, revisions, untilMs) : page
    }
    let owners: string | null = null
    try {
      for (let next: Listing | null = first; next !== null;) {
        const listing: Listing = next
        if (wanted !== undefined && owners !== this.#owners()) owners = await this.#untilFilled(wanted, options)
        const page: MergedPage = await this.#retry(options, (untilMs) => pageOf(listing, untilMs))
        // The new owner of a shard may have a program without the index.
        if (wanted !== undefined && owners !== this.#owners()) continue
        yield page.rows
        next = page.next && { ...page.next, limit: pageRows }
      }
    } finally {
      merged.close()
    }
  }

  /**
   * The keys of index rows, each with the content of its entity's row.
   *
   * @param revisions by shard, of its latest index rows
   * @returns null if positions have moved between shards meanwhile
   */
  async #withEntities(
    page: MergedPage,
    layout: Pick<ShardMap, 'ranges'>,
    revisions: ReadonlyMap<number, number>,
    untilMs: number,
  ): Promise<MergedPage | null> {
    const { shards } = this.#type
    const owned = new Map<number, string[]>([...revisions.keys()].map((shard) => [shard, []]))
    // An entity has two rows here if a version without sorted indexes has left one.
    const keys = new Set(page.rows.map(([row]) => keyOf(row)))
    for (const key of keys) owned.get(layout.ranges[rangeAt(layout, positionOf(key))]!.shard)!.push(stateRow(key))
    const found = new Map<string, StoredRow | null>()
    const read = async ([shard, rows]: readonly [number, string[]]): Promise<void> => {
      while (rows.length > 0) {
        const some = await shards.get(shard, rows, revisions.get(shard)!, untilMs)
        if ('elsewhere' in some) return
        for (const [i, row] of rows.splice(0, some.rows.length).entries()) found.set(keyOf(row), some.rows[i]!)
      }
    }
    await Promise.all([...owned].map(read))
    if (found.size < keys.size) return null
    const rows = page.rows.flatMap(([row]) => {
      const stored = found.get(keyOf(row))
      return stored ? [[row, stored] as const] : []
    })
    return { rows, next: page.next }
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
      for (let start = generationRows(key, generation); collections.length < SHOWN;) {
        const [first] = new Map(await read(start, after(generationRows(key, generation)), false, 1)).keys()
        if (first === undefined) break
        const name = partsOfRow(first)!.collection
        start = after(collectionRows(key, generation, name))
        const rows = await read(first, start, true, SHOWN)
        collections.push({
          name,
          rows: rows.map(([one, { value }]) => ({ key: partsOfRow(one)!.key, value: codec.decode(treeOf(value)) })),
        })
      }
    const state = row.state === null ? undefined : codec.decode(treeOf(row.state))
    return { state, alarms: row.alarms.map((alarm) => pendingOf(alarm, codec)), collections }
  }

  /** @returns null if the entity's shard is not known, or has changed */
  async #rowsOf(key: string, listing: Listing): Promise<MergedPage['rows'] | null> {
    const { shards, router } = this.#type
    const position = positionOf(key)
    const span = { from: position, to: `${position}\0` }
    const read = (shard: number, part: Listing): Promise<Page> => shards.list(shard, part)
    const page = await new MergedListing().page(listing, { ranges: router.layout.ranges, span, read })
    return page?.rows ?? null
  }

  /** Repeats a read until it returns a result. @returns rejects with {@link KeyspaceUnavailableError}, or the reason of the signal */
  #retry<T>(
    { timeoutMs = TIMEOUT_MS, signal }: AskOptions,
    read: (untilMs: number) => Promise<T | null>,
    explain?: (timeoutMs: number) => string,
  ): Promise<T> {
    const { system, name, router } = this.#type
    const untilMs = system.clock.now() + timeoutMs
    const attempt = new Attempt()
    let cause: unknown
    const repeat = async (): Promise<T> => {
      for (; !attempt.isAborted; await pause(system, RETRY_MS)) {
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
      if (explain !== undefined) return new KeyspaceUnavailableError('not-sent', explain(timeoutMs), cause)
      const what = `entity type "${name}" could not be listed within ${timeoutMs} ms, because a shard did not respond`
      return new KeyspaceUnavailableError('not-sent', `${what}; ${router.problem() ?? router.stallReason}`, cause)
    }
    attempt.follow(this.#stopped.signal)
    if (signal !== undefined) attempt.follow(signal)
    return attempt.run(repeat, { timers: system, timeoutMs, error })
  }
}

/** Whether each position is in at least one span. */
function leaveNoGap(spans: readonly Span[]): boolean {
  let end = ''
  for (const { from, to } of spans.toSorted((a, b) => (a.from < b.from ? -1 : 1))) {
    if (from > end) return false
    if (to === null) return true
    if (to > end) end = to
  }
  return false
}
