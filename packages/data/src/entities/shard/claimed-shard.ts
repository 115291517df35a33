import type { Cancellable } from '@troupe/core'
import { EngineError } from '../../rows/errors.ts'
import type { Batch, Listing, Page, Span, StoredRow } from '../../rows/operations.ts'
import { isIn } from '../../rows/ownership.ts'
import type { WriteResult } from '../../shards/shards.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import { sleep } from '../../time/sleep.ts'
import { Activation } from '../activation/activation.ts'
import { Stream } from '../activation/inbound.ts'
import { MovedError } from '../format/region-protocol.ts'
import { generationOf, IDS, keyOf, OUTBOX, positionOf, SIDE_ROWS } from '../format/row-keys.ts'
import type { RegionNode } from '../region/region.ts'
import type { Deduplication } from '../row/deduplication.ts'
import { AlarmClock } from './alarm-clock.ts'
import { Backlog } from './backlog.ts'
import { EvictionCache } from './eviction-cache.ts'
import { Outbox } from './outbox.ts'
import type { OutputGate } from './output-gate.ts'

type Row = readonly [key: string, row: StoredRow]

/** A pending read of a row. */
interface Load {
  readonly row: string
  loaded(row: StoredRow | null): void
}

/** Waits for the result of its batch. */
type Writer = Pick<OutputGate, 'batch' | 'saved' | 'conflicted'>

/** Batches share an operation up to this size. */
const OPERATION_BYTES = 2 * 1024 * 1024
/** The size of a row's revision and expiry. */
const BATCH_BYTES = 48
/** The number of rows read or deleted together. With the longest keys that is at most 2.6 MiB. */
const MAX_ROWS = 1_024
const PAGE_ROWS = 1_000
const SIDE_ROWS_PER_TIDY = 100
const RETRY_MS = 50
/** Deletions wait this long to share a write. */
const DELETE_MS = 20

/** A shard whose entities run on this node, until another claim. The storage requests of one turn of the region are batched. */
export class ClaimedShard {
  readonly region: RegionNode
  readonly number: number
  readonly fence: number
  /** The positions that the shard owns. They change only together with the fencing token. */
  readonly spans: readonly Span[]
  /** By the wall clock. */
  readonly claimedAtMs: number
  /** By key. */
  readonly activations: Map<string, Activation> = new Map()
  /** The unsaved deduplication records of evicted entities, by key. */
  readonly evicted: Map<string, Deduplication> = new Map()
  /** The side rows of entities that are not loaded, by key. */
  readonly sideRows: Map<string, Uint8Array> = new Map()
  readonly evictionCache: EvictionCache = new EvictionCache(this)
  /** By client. */
  readonly streams: Map<string, Stream> = new Map()
  readonly alarms: AlarmClock = new AlarmClock(this)
  readonly outbox: Outbox
  readonly backlog: Backlog
  /** Whether another node may run the entities. If so, no output since the last confirmation may be released. */
  isOver = false
  /** The time at which the fencing token was last confirmed, in ms of the system's clock. */
  confirmedMs = 0
  /** The revision of the latest successful write. */
  #revision: number
  #loads: Load[] = []
  #writers: Writer[] = []
  #deletions: (readonly [row: string, done: () => void])[] = []
  /** Outputs that wait for the fencing token to be confirmed: by the next confirmation, and by those in flight. */
  #outputs: (() => void)[] = []
  readonly #confirming: { readonly flush: number; readonly outputs: readonly (() => void)[] }[] = []
  #flushes = 0
  #isAwake = false
  #versions = 0

  /** Claims a shard, and reads its side rows and its outbox. Rejects if the storage is unreachable. */
  static async claim(region: RegionNode, number: number): Promise<ClaimedShard> {
    const fence = await region.shards.claim(number, region.claims.describe(number))
    const rows: Row[] = []
    for (let start = SIDE_ROWS; ; ) {
      const listing = { start, end: IDS, reverse: false, limit: PAGE_ROWS }
      const page = await region.shards.list(number, listing)
      rows.push(...page.rows)
      if (page.next === null) return new ClaimedShard(region, number, fence, page.spans, rows)
      start = page.next
    }
  }

  private constructor(region: RegionNode, number: number, fence: number, spans: readonly Span[], rows: readonly Row[]) {
    this.region = region
    this.number = number
    this.fence = fence
    this.spans = spans
    this.claimedAtMs = region.clock.wall()
    this.#revision = fence
    this.backlog = new Backlog(region.clock)
    for (const [row, { value }] of rows) if (row < OUTBOX) this.sideRows.set(keyOf(row), value)
    // Side rows show that an earlier claim saw a node of the first release, which may be restarting.
    if (this.sideRows.size > 0) region.claims.sawOldMember()
    this.outbox = new Outbox(
      this,
      rows.filter(([row]) => row >= OUTBOX),
    )
  }

  /** Starts delivering messages and alarms. */
  start(): void {
    this.outbox.start()
    this.alarms.set(0)
  }

  /** Whether the shard has entities in memory, or something to clean up. */
  get hasWork(): boolean {
    return this.activations.size + this.evicted.size + this.sideRows.size > 0
  }

  /** Drops unneeded records and streams, and the side rows after a rolling update. */
  tidy(wallMs: number): void {
    let left = this.region.claims.hasOldMembers ? 0 : SIDE_ROWS_PER_TIDY
    for (const key of this.sideRows.keys()) {
      if (left-- === 0) break
      this.activationOf(key).saveAgain()
    }
    for (const [key, requests] of this.evicted) {
      requests.prune(wallMs, this.settledOf)
      if (!requests.hasUnsaved) this.evicted.delete(key)
    }
    for (const { client, held } of this.streams.values())
      if (held.size === 0 && this.region.router.regionOf(client) === undefined) this.streams.delete(client)
  }

  owns(key: string): boolean {
    const position = positionOf(key)
    for (const span of this.spans) if (isIn(span, position)) return true
    return false
  }

  activationOf(key: string): Activation {
    let activation = this.activations.get(key)
    if (activation === undefined) {
      activation = new Activation(this, key)
      this.activations.set(key, activation)
    }
    return activation
  }

  streamOf(client: string): Stream {
    let stream = this.streams.get(client)
    if (stream === undefined) {
      stream = new Stream(client)
      this.streams.set(client, stream)
    }
    return stream
  }

  /** The number below which a client retries no request. */
  readonly settledOf = (client: string): number => this.streams.get(client)?.settled ?? 0

  /** A string that no other activation of an entity has received, on any node. */
  nextVersion(): string {
    return `${this.fence}.${++this.#versions}`
  }

  /** A generation of collections that no entity of this shard has had. */
  nextGeneration(): string {
    return generationOf(this.fence, ++this.#versions)
  }

  /** Calls `task` later, unless the claim has ended. */
  after(delayMs: number, task: () => void): Cancellable {
    return this.region.types.system.after(delayMs, () => {
      if (!this.isOver) task()
    })
  }

  end(): void {
    if (this.isOver) return
    this.isOver = true
    this.alarms.end()
    const moved = new MovedError('the entity may have moved to another node')
    for (const { held } of this.streams.values()) for (const request of held.values()) request.move(moved)
    for (const activation of this.activations.values()) activation.end(moved)
    this.activations.clear()
    this.evictionCache.endAll()
    this.region.claims.ended(this)
  }

  // Storage

  /** Reads a row as this claim last wrote it. Anything that depends on it is confirmed or fenced later. */
  load(load: Load): void {
    this.#loads.push(load)
    this.#wake()
  }

  /** The rows from `start` to `end`, exclusive. Ends early if the claim ends. Waits for an engine; throws if replicas time out. */
  async *rows(start: string, end: string): AsyncGenerator<Row, void, undefined> {
    for (let next: string | null = start; next !== null; ) {
      const listing: Listing = { start: next, end, reverse: false, limit: PAGE_ROWS }
      const page: Page | null = await this.region.shards.list(this.number, listing).catch((error) => {
        if (error instanceof EngineError) return null
        throw error
      })
      if (page === null) {
        await sleep(this.region.types.system, RETRY_MS)
        if (this.isOver) return
        continue
      }
      for (const row of page.rows) {
        if (this.isOver) return
        yield row
      }
      next = page.next
    }
  }

  /** Reads a page of one entity's rows, as this claim last wrote them. Retries until it succeeds; never settles once the claim is over. */
  page(key: string, listing: Listing): Promise<Page> {
    return new Promise((resolve) => {
      const attempt = (): void =>
        void this.region.shards.list(this.number, listing, revision).then(
          (page) => {
            // A transfer has ended the claim, or the storage has lost writes.
            const isOwned = page.spans.some((span) => isIn(span, positionOf(key)))
            if (!isOwned || page.revision < revision) this.end()
            if (!this.isOver) resolve(page)
          },
          (error) => {
            this.region.retries(`read rows of shard ${this.number}`, error)
            this.after(RETRY_MS, attempt)
          },
        )
      const revision = this.#revision
      attempt()
    })
  }

  save(writer: Writer): void {
    this.#writers.push(writer)
    this.#wake()
  }

  /** Deletes a row soon. */
  delete(row: string, done: () => void): void {
    if (this.#deletions.push([row, done]) === 1) this.after(DELETE_MS, () => this.#wake())
  }

  /** Calls `output` if the claim is still valid at a moment after this call. Otherwise the claim ends. */
  confirm(output: () => void = () => {}): void {
    this.#outputs.push(output)
    this.#wake()
  }

  #wake(): void {
    if (this.#isAwake || this.isOver) return
    this.#isAwake = true
    this.region.flushSoon(this)
  }

  /** Sends the requests queued since the last flush. */
  flush(): void {
    this.#isAwake = false
    if (this.isOver) return
    const flush = ++this.#flushes
    for (const loads of chunksOf(this.#loads.splice(0))) this.#load(loads)
    if (this.#outputs.length > 0) {
      this.#confirming.push({ flush, outputs: this.#outputs })
      this.#outputs = []
      this.#confirm(flush)
    }
    for (const deletions of chunksOf(this.#deletions.splice(0)))
      this.#writers.push({
        batch: () => deletions.map(([key]) => ({ key, value: null })),
        saved: () => {
          for (const [, done] of deletions) done()
        },
        conflicted: () => {},
      })
    let writers: Writer[] = []
    let batches: Batch[] = []
    let bytes = 0
    for (const writer of this.#writers.splice(0)) {
      const batch = writer.batch()
      let size = BATCH_BYTES
      for (const { key, value } of batch) size += bytesOfChange(key, value?.length ?? 0)
      if (bytes > 0 && bytes + size > OPERATION_BYTES) {
        this.#write(flush, writers, batches)
        writers = []
        batches = []
        bytes = 0
      }
      writers.push(writer)
      batches.push(batch)
      bytes += size
    }
    if (writers.length > 0) this.#write(flush, writers, batches)
  }

  #load(loads: readonly Load[]): void {
    const keys = loads.map(({ row }) => row)
    this.region.shards.get(this.number, keys, this.#revision).then(
      (found) => {
        if (this.isOver) return
        // A transfer has ended the claim.
        if ('elsewhere' in found) return this.end()
        for (const [i, load] of loads.entries())
          if (i < found.rows.length) load.loaded(found.rows[i]!)
          else this.load(load)
      },
      () => this.after(RETRY_MS, () => this.#load(loads)),
    )
  }

  #write(flush: number, writers: readonly Writer[], batches: readonly Batch[]): void {
    const ended = this.backlog.add(batches)
    const attempt = (): void =>
      void this.region.shards.write(this.number, this.fence, batches).then(
        (results) => {
          ended()
          this.#written(flush, writers, results)
        },
        () => this.after(RETRY_MS, attempt),
      )
    attempt()
  }

  #written(flush: number, writers: readonly Writer[], results: readonly WriteResult[]): void {
    if (results.some((result) => !('revision' in result || 'conflict' in result))) this.end()
    if (this.isOver) return
    this.#confirmed(flush)
    for (const result of results) if ('revision' in result) this.#revision = Math.max(this.#revision, result.revision)
    for (const [i, result] of results.entries())
      if ('revision' in result) writers[i]!.saved(result.revision)
      else if ('conflict' in result) writers[i]!.conflicted(result.conflict.revision)
  }

  #confirm(flush: number): void {
    this.region.shards.fence(this.number).then(
      (fence) => (fence === this.fence ? this.#confirmed(flush) : this.end()),
      () => this.after(RETRY_MS, () => (this.#confirming[0]?.flush ?? Infinity) <= flush && this.#confirm(flush)),
    )
  }

  /** A token that was valid after a flush was valid after all earlier ones. Releasing their outputs too preserves the order. */
  #confirmed(flush: number): void {
    this.confirmedMs = this.region.clock.now()
    while (!this.isOver && this.#confirming.length > 0 && this.#confirming[0]!.flush <= flush)
      for (const output of this.#confirming.shift()!.outputs) output()
  }
}

function* chunksOf<T>(items: readonly T[]): Generator<readonly T[]> {
  for (let first = 0; first < items.length; first += MAX_ROWS) yield items.slice(first, first + MAX_ROWS)
}
