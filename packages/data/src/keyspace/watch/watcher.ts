import type { Context } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import type { Refusal } from '../../embedded/host/identity/identity.ts'
import type { ChangeRecord, Listing, Page, StoredRow } from '../../rows/operations.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { type Cursor, encodePosition, type Position, type Watched } from './watch-position.ts'
import type { Sources, WatchSources } from './watch-sources.ts'

/** A change of a key. */
export interface KeyChange<V> {
  readonly key: string
  /** Undefined if the key was deleted, or has expired. */
  readonly value: V | undefined
  readonly revision: number
}

export interface WatchRequest<V> {
  /** The first key. */
  readonly start: string
  /** The end key, exclusive; null for none. */
  readonly end: string | null
  /** Whether the current rows come first. */
  readonly initial: boolean
  /** A saved position; null to start at the call. */
  readonly after: string | null
  readonly onChange: (change: KeyChange<V>) => void
  /** Changes were lost, and the current rows follow. Null to log that. */
  readonly onLost: (() => void) | null
  /** The watch has ended, because this node refuses the keyspace. Null to log that. */
  readonly onError: ((error: Refusal) => void) | null
}

const RETRY_MS = 50
const LIMIT = 1_000
/** The last changes of a source count as lost if no host has had them for this long. */
const SOURCE_MS = 5_000
/** The first changes wait this long for the cursors of all other shards, without which a position cannot be resumed. */
const PLACES_MS = 1_500

/** The moment of the call of `watch`, and the revisions that the replicas of this node had then. */
interface Call {
  readonly atMs: number
  readonly revisions: ReadonlyMap<number, number>
}

/** A part of a listing: later changes of its keys are those after its revision. */
interface ListedPage {
  /** The start of the next page; null for the last page. */
  readonly next: string | null
  readonly revision: number
}

/** The state of a watch since its start, or since changes were lost. */
export class Run {
  /** A run starts at a call, at a saved position, or with the current rows. In the last case both fields are null. */
  readonly call: Call | null
  readonly saved: Position | null
  /** The id of the keyspace; null until there is a map with shards. */
  id: string | null = null
  /** The `lastNumber` of the latest map. */
  lastNumber = 0
  isOver = false
  /** The cursor of each watched shard; null while it is unknown. */
  readonly cursors: Map<number, Cursor | null> = new Map()
  /** Merged shards that are no longer watched. */
  readonly ended: Set<number> = new Set()
  readonly listed: Map<number, readonly ListedPage[]> = new Map()
  /** Transfers whose source has no more changes. */
  readonly given: Set<number> = new Set()

  constructor(call: Call | null, saved: Position | null) {
    this.call = call
    this.saved = saved
  }

  position(watched: Watched): string {
    if (this.id === null && this.saved !== null) return encodePosition(watched, this.saved)
    const cursors = [...this.cursors].flatMap(([shard, cursor]) =>
      cursor === null || cursor.after < this.listedUpTo(shard) ? [] : [{ shard, ...cursor }],
    )
    const id = cursors.length === this.cursors.size ? this.id : null
    return encodePosition(watched, { id, lastNumber: this.lastNumber, cursors, given: [...this.given] })
  }

  /** The revision of the last page of a shard; 0 if it was not listed. */
  listedUpTo(shard: number): number {
    return Math.max(0, ...(this.listed.get(shard) ?? []).map(({ revision }) => revision))
  }
}

/**
 * Reads the changes of all shards concurrently. A key moves to another shard by a transfer, which leaves a record in both shards.
 * The changes after the target's record wait until the source is read up to its own record.
 */
export class Watcher {
  run: Run
  readonly #ctx: Context<object>
  readonly #name: string
  readonly #request: WatchRequest<unknown>
  readonly #sources: WatchSources
  readonly #codec = new DataCodec()

  constructor(ctx: Context<object>, name: string, request: WatchRequest<unknown>, sources: WatchSources, run: Run) {
    this.#ctx = ctx
    this.#name = name
    this.#request = request
    this.#sources = sources
    this.run = run
  }

  apply(map: ShardMap): void {
    const { run } = this
    this.#sources.map = map
    this.#sources.update(null)
    if (map.shards.length === 0 || run.isOver) return
    if (run.id === null) this.#begin(run, map)
    else if (run.id !== map.id) this.#restart(run)
    else this.#addNew(run, map, 'start')
  }

  fail(refusal: Refusal): void {
    const { onError } = this.#request
    if (onError !== null) this.#call('onError', onError, refusal)
    else this.#ctx.log.error('a watch has terminated with an error; pass onError to handle the error', refusal)
  }

  #begin(run: Run, map: ShardMap): void {
    const { saved } = run
    if (saved !== null && saved.id !== map.id) return void this.#restart(run)
    run.id = map.id
    if (saved === null) return void this.#addNew(run, map, 'search')
    run.lastNumber = saved.lastNumber
    for (const transfer of saved.given) run.given.add(transfer)
    for (const { shard, after, taken } of saved.cursors) this.#add(run, shard, { after, taken })
    this.#addNew(run, map, 'start')
  }

  /** @param place `start` for shards created after the run started: they have received their rows, and all their changes are new */
  #addNew(run: Run, { shards, lastNumber }: ShardMap, place: 'start' | 'search'): void {
    for (const { number } of shards) if (number > run.lastNumber) this.#add(run, number, place)
    run.lastNumber = Math.max(run.lastNumber, lastNumber)
  }

  #add(run: Run, shard: number, place: Cursor | 'start' | 'search'): void {
    if (run.cursors.has(shard) || run.ended.has(shard)) return
    run.cursors.set(shard, place === 'search' ? null : place === 'start' ? { after: 0, taken: 0 } : place)
    this.#ctx.task(() => this.#follow(run, shard))
  }

  /** Called when changes are lost. Restarts with the rows of all shards; the caller discards rows that are not delivered again. */
  #restart(run: Run): void {
    if (run.isOver) return
    run.isOver = true
    this.run = new Run(null, null)
    this.#begin(this.run, this.#sources.map!)
    const { onLost } = this.#request
    if (onLost !== null) this.#call('onLost', onLost, undefined)
    else
      this.#ctx.log.warn(
        `a watch missed changes of keyspace "${this.#name}" and is redelivering all current rows; pass onLost to handle this`,
      )
  }

  async #follow(run: Run, shard: number): Promise<void> {
    const { start, end } = this.#request
    let isResumed = run.saved !== null
    const cursor = run.cursors.get(shard) ?? (await this.#findPlace(run, shard))
    for (let answeredMs = this.#ctx.clock.now(); cursor !== null && !run.isOver;) {
      const request = { shard, after: cursor.after, start, end, limit: LIMIT, isResumed }
      const answer = await this.#sources.changes(request)
      const isGone = this.#sources.hasEnded(shard)
      if (answer !== null || !isGone) answeredMs = this.#ctx.clock.now()
      // If changes of a merged shard are lost, the target of its transfer detects that.
      if (answer === null && this.#ctx.clock.now() - answeredMs > SOURCE_MS) break
      if (answer === null) continue
      if ('tooOld' in answer) return this.#restart(run)
      isResumed = false
      await this.#takeAll(run, shard, cursor, answer.changes)
      if (run.isOver) return
      const isAtEnd = answer.next === request.after
      if (!isAtEnd) Object.assign(cursor, { after: answer.next, taken: 0 })
      else if (isGone) break
    }
    if (run.isOver) return
    run.cursors.delete(shard)
    run.ended.add(shard)
  }

  /** @returns null if the run is over */
  async #findPlace(run: Run, shard: number): Promise<Cursor | null> {
    const { call } = run
    const sinceMs = this.#ctx.clock.now()
    let after: number | null = null
    while (after === null && !run.isOver) {
      after = await (call === null ? this.#list(run, shard) : this.#revisionAt(shard, call))
      const isLate = call === null || this.#ctx.clock.now() - sinceMs > SOURCE_MS
      if (after === null && isLate && this.#sources.hasEnded(shard)) this.#restart(run)
    }
    if (after === null) return null
    const cursor = { after, taken: 0 }
    run.cursors.set(shard, cursor)
    const lacksPlaces = (): boolean => call !== null && [...run.cursors.values()].includes(null)
    while (lacksPlaces() && this.#ctx.clock.now() - sinceMs < PLACES_MS) await this.#ctx.sleep(RETRY_MS / 5)
    return cursor
  }

  async #revisionAt(shard: number, { atMs, revisions }: Call): Promise<number | null> {
    const own = revisions.get(shard)
    if (own !== undefined && this.#sources.isHere(shard)) return own
    const revision = await this.#sources.revisionAt(shard, atMs)
    return revision === null ? null : revision || (own ?? 0)
  }

  /** Delivers the rows of a shard, from the next page on. @returns the revision to watch from; null if no host answers now */
  async #list(run: Run, shard: number): Promise<number | null> {
    const pages = [...(run.listed.get(shard) ?? [])]
    run.listed.set(shard, pages)
    const { end } = this.#request
    for (let start: string | null = pages.at(-1)?.next ?? this.#request.start; start !== null;) {
      const listing: Listing = { start, end, reverse: false, limit: LIMIT }
      const page: Page | null = await this.#sources.rows(shard, listing)
      if (page === null) return null
      for (const [key, row] of page.rows) if (!run.isOver) this.#tell(key, row, row.revision)
      if (run.isOver) return null
      start = page.next
      pages.push({ next: start, revision: page.revision })
    }
    return Math.min(...pages.map(({ revision }) => revision))
  }

  /** The cursor moves before each call of `onChange`, which may ask for the position. */
  async #takeAll(run: Run, shard: number, cursor: Cursor, records: readonly ChangeRecord[]): Promise<void> {
    const listed = run.listed.get(shard)
    for (let i = cursor.taken; i < records.length && !run.isOver; i++) {
      const record = records[i]!
      const { revision } = record
      if ('transfer' in record) {
        if (record.isOwner) await this.#untilGiven(run, record.transfer)
        else if (revision > run.listedUpTo(shard)) run.given.add(record.transfer)
        if (run.isOver) return
      }
      const isLast = records[i + 1]?.revision !== revision
      cursor.taken = isLast ? 0 : cursor.taken + 1
      if (isLast) cursor.after = revision
      if ('transfer' in record) continue
      const page = listed?.find(({ next }) => next === null || record.key < next)
      if (page === undefined || revision > page.revision) this.#tell(record.key, record.row, revision)
    }
  }

  /** Waits until the source of a transfer is read to its end. Restarts the watch if these changes are lost. */
  async #untilGiven(run: Run, transfer: number): Promise<void> {
    const sources = this.#sources
    let source: Awaited<ReturnType<Sources['sourceOf']>> = null
    for (let knownMs = this.#ctx.clock.now(); !run.isOver && !run.given.delete(transfer);) {
      const isOpen = sources.map!.transfers.some((one) => one.transfer === transfer)
      if (isOpen || (source !== null && run.cursors.has(source.shard))) knownMs = this.#ctx.clock.now()
      if (this.#ctx.clock.now() - knownMs > SOURCE_MS) return this.#restart(run)
      if (source === null) {
        source = await sources.sourceOf(transfer)
        if (run.given.has(transfer)) continue
        // The transfer started and ended while this watcher had no map that showed it.
        if (source !== null) this.#add(run, source.shard, run.call === null ? 'start' : 'search')
      }
      // The rows of the span may be in neither listing.
      if (source !== null && source.revision <= run.listedUpTo(source.shard)) return this.#restart(run)
      // The span was transferred before the watch started.
      if (source !== null && source.revision <= (run.cursors.get(source.shard)?.after ?? 0))
        return void run.given.delete(transfer)
      await this.#ctx.sleep(RETRY_MS)
    }
  }

  #tell(key: string, row: StoredRow | null, revision: number): void {
    const value = row === null ? undefined : this.#codec.decode(row.value)
    this.#call('onChange', this.#request.onChange, { key, value, revision })
  }

  #call<T>(name: string, listener: (value: T) => void, value: T): void {
    try {
      listener(value)
    } catch (error) {
      this.#ctx.log.error(
        `the ${name} callback of a watch threw an error${this.run.isOver ? '' : '; the watch continues'}`,
        error,
      )
    }
  }
}
