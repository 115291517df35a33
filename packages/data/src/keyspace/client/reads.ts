import { type Context, type Deferred, InvalidOptionError, relayed } from '@troupe/core'
import { textsOf } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { isTimeout } from '../../rows/errors.ts'
import type { GetRequest, KeyspacePage, PageRequest, Row, Versioned } from '../../rows/keyspace-messages.ts'
import { checkKey } from '../../rows/limits.ts'
import type { Found, Listing, Page, RowQuery, StoredRow } from '../../rows/operations.ts'
import { isExpired } from '../../rows/row.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { MAX_REQUESTS } from '../../shards/write-window.ts'
import { ALL_POSITIONS, MergedListing } from './merged-listing.ts'
import { firstShardOf, fittingPage, type MergedPage, orderedPage } from './pages.ts'
import {
  byShard,
  type ClientOptions,
  type FlushMessages,
  outcomeOf,
  REDIRECT_MS,
  type Request,
  type Routing,
} from './routing.ts'

/** The size of the rows that a shard returns in one answer. Nodes accept messages of 16 MiB. */
const MAX_ANSWER_BYTES = 8 * 1024 * 1024
/** Reads wait this long for the answer to earlier ones. */
const READ_BATCH_MS = 50

interface ReadRequest extends Request {
  readonly key: string
}

/** Sends the reads of this node to their shards in batches, and assembles the pages of listings. */
export class Reads {
  readonly #ctx: Context<FlushMessages>
  readonly #options: ClientOptions
  readonly #routing: Routing
  readonly #codec = new DataCodec()
  #reads: ReadRequest[] = []
  /** The time of the latest unanswered reads of each shard, in ms. */
  readonly #readingMs = new Map<number, number>()

  constructor(ctx: Context<FlushMessages>, options: ClientOptions, routing: Routing) {
    this.#ctx = ctx
    this.#options = options
    this.#routing = routing
  }

  get(wanted: string | GetRequest): Deferred<unknown> {
    const { key, columns } = typeof wanted === 'object' ? wanted : { key: wanted }
    checkColumns(columns)
    checkKey(key, this.#routing.spare)
    const { position, reply, sinceMs, untilMs } = this.#routing.request(key)
    const request: ReadRequest = { position, reply, sinceMs, untilMs, key }
    this.#reads.push(request)
    this.#routing.wake()
    return request.reply
  }

  /** Rejects all queued requests. */
  refuse(refusal: Error): void {
    this.#routing.reject(this.#reads.splice(0), refusal)
  }

  /** Rejects requests that time out before the first shards exist. */
  wait(): void {
    this.#reads = this.#routing.unexpired(this.#reads, () => this.#routing.notInitialized)
    if (this.#reads.length > 0) this.#routing.tryLater()
  }

  flush(map: ShardMap): void {
    const reads = this.#reads
    this.#reads = []
    const urgentMs = this.#ctx.clock.now() + 2 * READ_BATCH_MS
    for (const [shard, requests] of byShard(map, reads)) {
      const isUrgent = requests.some(({ untilMs }) => untilMs <= urgentMs)
      if (!isUrgent && this.#isReading(shard)) for (const request of requests) this.#reads.push(request)
      else
        for (let first = 0; first < requests.length; first += MAX_REQUESTS)
          this.#sendReads(shard, requests.slice(first, first + MAX_REQUESTS))
    }
  }

  /**
   * Whether new reads wait for the answer to earlier ones, to be batched: a message costs far more than a read in it. A shard that
   * does not answer soon gets them anyway. Writes are already batched by their wait for the disk.
   */
  #isReading(shard: number): boolean {
    const sinceMs = this.#readingMs.get(shard)
    if (sinceMs === undefined || this.#ctx.clock.now() - sinceMs >= READ_BATCH_MS) return false
    this.#routing.tryLater()
    return true
  }

  #hasRead(shard: number, sinceMs: number): void {
    if (this.#readingMs.get(shard) !== sinceMs) return
    this.#readingMs.delete(shard)
    if (this.#reads.length > 0) this.#routing.wake()
  }

  #sendReads(shard: number, requests: readonly ReadRequest[]): void {
    const sinceMs = this.#ctx.clock.now()
    this.#readingMs.set(shard, sinceMs)
    const question: RowQuery = { kind: 'get', keys: requests.map(({ key }) => key), maxBytes: MAX_ANSWER_BYTES }
    this.#routing
      .clientOf(shard)
      .ask('read', question, { timeoutMs: this.#routing.remainingMs(requests) })
      .then(
        (answer) => {
          this.#hasRead(shard, sinceMs)
          const found = answer as Found
          const nowMs = this.#ctx.clock.now()
          for (const [i, request] of requests.entries()) {
            if ('elsewhere' in found) this.#routing.later(request, this.#reads)
            else if (i >= found.rows.length) this.#reads.push(request)
            else {
              this.#options.requests.read.answered(request.sinceMs, nowMs)
              request.reply.resolve(this.#versioned(found.rows[i]!))
            }
          }
          if ('rows' in found && found.rows.length < requests.length) this.#routing.wake()
        },
        (error) => {
          this.#hasRead(shard, sinceMs)
          this.#routing.fail(shard, requests, error)
        },
      )
  }

  #versioned(row: StoredRow | null): Versioned<unknown> | undefined {
    if (row === null || (row.expiresAtMs !== undefined && isExpired(row, this.#options.clock.wall()))) return undefined
    return { value: this.#codec.decode(row.value), revision: row.revision }
  }

  /** The first rows of a listing, from one shard or from all of them. */
  page({ column, columns, merged: earlier, ...listing }: PageRequest): Deferred<unknown> {
    checkColumns(columns)
    if (column !== undefined)
      throw new InvalidOptionError('list', 'column', 'omitted unless the keyspace uses ByColumn', column)
    if (this.#routing.refusal !== null) throw this.#routing.refusal
    const sinceMs = this.#ctx.clock.now()
    const untilMs = this.#routing.deadline(sinceMs)
    const meter = this.#options.requests.read
    const reply = this.#ctx.reply<KeyspacePage<unknown>>()
    const merged = earlier instanceof MergedListing ? earlier : new MergedListing()
    const attempt = async (): Promise<void> => {
      for (; this.#ctx.clock.now() < untilMs; await this.#ctx.sleep(REDIRECT_MS)) {
        if (this.#routing.refusal !== null) throw this.#routing.refusal
        const whole = await this.#pageOf(listing, merged, untilMs)
        if (whole === null) continue
        const page = fittingPage(listing, whole)
        const rows: Row<unknown>[] = []
        for (const [key, row] of page.rows) {
          const found = this.#versioned(row)
          if (found !== undefined) rows.push({ key, value: found.value, revision: found.revision })
        }
        meter.answered(sinceMs, this.#ctx.clock.now())
        return reply.resolve({ rows, next: page.next })
      }
      throw this.#routing.map?.shards.length ? this.#routing.noAnswer('a shard') : this.#routing.notInitialized
    }
    attempt().catch((error) => {
      const failure = isTimeout(error) ? this.#routing.noAnswer('a shard', error) : error
      meter.failed(outcomeOf(error), sinceMs, textsOf(failure).message)
      reply.reject(relayed(failure))
    })
    return reply
  }

  /** @returns null while rows move from one shard to another */
  async #pageOf(listing: Listing, merged: MergedListing, untilMs: number): Promise<MergedPage | null> {
    const map = this.#routing.map
    if (map === null || map.shards.length === 0) return null
    const { isOrdered, spanOf } = this.#options.partition
    const read = (shard: number, part: Listing): Promise<Page> => {
      const options = { timeoutMs: Math.max(1, untilMs - this.#ctx.clock.now()) }
      return this.#routing.clientOf(shard).ask('read', { kind: 'list', ...part }, options) as Promise<Page>
    }
    if (isOrdered) return orderedPage(listing, await read(firstShardOf(map, listing), listing))
    return merged.page(listing, { ranges: map.ranges, span: spanOf?.(listing) ?? ALL_POSITIONS, read })
  }
}

function checkColumns(columns: readonly string[] | undefined): void {
  if (columns !== undefined)
    throw new InvalidOptionError('get', 'columns', 'omitted unless the keyspace uses ColumnGroups', columns)
}
