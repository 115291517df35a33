import {
  type Actor,
  actor,
  alwaysResume,
  type Context,
  DataCodec,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { MAX_PAUSE_MS, type WritePause } from '../backup/write-pause.ts'
import { groupName, rangeAt, type ShardMap } from '../control/shard-map.ts'
import {
  clockNotChecked,
  isTimeout,
  KeyspaceFolderError,
  KeyspaceLimitError,
  KeyspaceOptionsError,
  KeyspaceUnavailableError,
  type Named,
  noAnswer,
  notInitialized,
  overloaded,
  RevisionConflictError,
  WriteRejectedError,
} from '../errors.ts'
import type { ClusterClock } from '../host/health/cluster-clock.ts'
import type { RequestMeter } from '../host/health/meters.ts'
import type { Refusal } from '../host/identity/identity.ts'
import type { GroupClient, Replication } from '../replication/replication.ts'
import { isExpired } from '../rows/machine.ts'
import type {
  Batch,
  BatchResult,
  Change,
  Found,
  Listing,
  Page,
  RowAnswer,
  RowOperation,
  RowQuery,
  RowResult,
  StoredRow,
} from '../rows/operations.ts'
import type { Partition } from '../rows/partition.ts'
import { checkKey, encodedValue, FRONT_SPARE } from './limits.ts'
import { ALL_POSITIONS, firstShardOf, type MergedPage, orderedPage, pageOfAll } from './pages.ts'
import type {
  DeleteRequest,
  GetRequest,
  KeyspaceMessages,
  KeyspacePage,
  PageRequest,
  PutRequest,
  Row,
  Versioned,
} from './protocol.ts'
import { MAX_BATCH_BYTES, MAX_REQUESTS, WriteWindow } from './write-window.ts'

export interface ClientOptions extends Named {
  readonly partition: Partition
  readonly replicate: Replication
  /** The reason why this node cannot use the keyspace; null while it can. */
  readonly refusal?: () => Refusal | null
  readonly clock: ClusterClock
  readonly pause: WritePause
  readonly requests: Readonly<Record<'read' | 'write', RequestMeter>>
}

type ShardClient = Ref<GroupClient<RowOperation, RowResult, RowQuery, RowAnswer>>

interface Inner extends KeyspaceMessages<unknown> {
  $map: (map: ShardMap) => void
  $wake: () => void
  $flush: () => void
  $again: () => void
}

/** The size of the rows that a shard returns in one answer. Nodes accept messages of 16 MiB. */
const MAX_ANSWER_BYTES = 8 * 1024 * 1024
/** The default timeout of an ask. */
const DEFAULT_MS = 5_000
/** The maximum time reserved for telling the caller why there is no answer. */
const MARGIN_MS = 50
/** A request to a shard that no longer owns the key waits this long for the new map. */
const REDIRECT_MS = 20
/** Reads wait this long for the answer to earlier ones. */
const READ_BATCH_MS = 50

/** A request that waits for its shard. */
interface Request {
  readonly position: string
  readonly reply: Deferred<unknown>
  /** Its start and its deadline, in ms of the system's clock. */
  readonly sinceMs: number
  readonly untilMs: number
}

type Done = Extract<BatchResult, { readonly revision: number }>

interface TimedChange extends Change {
  readonly ttlMs?: number
}

interface WriteRequest extends Request {
  readonly batch: readonly TimedChange[]
  readonly bytes: number
  readonly answer: (done: Done) => unknown
}

interface ReadRequest extends Request {
  readonly key: string
}

/** An actor that accesses the rows of a keyspace from this node. Requests that are queued together are batched per shard. */
export function keyspaceClient(
  options: ClientOptions,
): Actor<KeyspaceMessages<unknown> & { $map: (map: ShardMap) => void }> {
  const token: Protocol<Inner> = protocol<Inner>(`keyspace/${options.name}`)
  return actor(
    token,
    (ctx) => {
      const client = new Client(ctx, options)
      /** Rejects an invalid request with the reason, without failing this actor. */
      const valid = (begin: () => Deferred<unknown>): Deferred<unknown> | Forwarded => {
        try {
          return begin()
        } catch (error) {
          return ctx.replyError(error)
        }
      }
      return {
        put: (request) => valid(() => client.put(request)),
        get: (request) => valid(() => client.get(request)),
        delete: (request) => valid(() => client.delete(request)),
        batch: (requests) => valid(() => client.batch(requests)),
        page: (listing) => valid(() => client.page(listing)),
        $map: (map) => client.follow(map),
        // Answers that arrive together make their callers send more requests. By now these are queued ahead of the next message.
        $wake: () => void ctx.self.tell('$flush'),
        $flush: () => client.flush(),
        $again: () => client.again(),
      }
    },
    { supervise: alwaysResume },
  )
}

class Client {
  readonly #ctx: Context<Inner>
  readonly #options: ClientOptions
  readonly #codec = new DataCodec()
  readonly #shards = new Map<number, ShardClient>()
  readonly #windows = new Map<number, WriteWindow<WriteRequest>>()
  #map: ShardMap | null = null
  #writes: WriteRequest[] = []
  #reads: ReadRequest[] = []
  /** The time of the latest unanswered reads of each shard, in ms. */
  readonly #readingMs = new Map<number, number>()
  #isAwake = false
  #isWaiting = false

  constructor(ctx: Context<Inner>, options: ClientOptions) {
    this.#ctx = ctx
    this.#options = options
  }

  get #refusal(): Refusal | null {
    return this.#options.refusal?.() ?? null
  }

  follow(map: ShardMap): void {
    this.#map = map
    this.#writes = [...[...this.#windows.values()].flatMap((window) => window.takeWaiting()), ...this.#writes]
    const numbers = new Set(map.shards.map(({ number }) => number))
    for (const [number, ref] of this.#shards) {
      if (numbers.has(number)) continue
      this.#shards.delete(number)
      this.#windows.delete(number)
      this.#ctx.stop(ref)
    }
    this.#wake()
  }

  // Requests

  put(request: PutRequest<unknown>): Deferred<unknown> {
    return this.#write([this.#changeOf(request)], ({ revision }) => revision)
  }

  delete(request: DeleteRequest): Deferred<unknown> {
    return this.#write([this.#changeOf(request)], ({ deleted }) => deleted > 0)
  }

  batch(requests: readonly (PutRequest<unknown> | DeleteRequest)[]): Deferred<unknown> {
    if (requests.length === 0) throw new KeyspaceLimitError('batch', 'a batch needs at least one change')
    const changes = requests.map((request) => this.#changeOf(request))
    if (new Set(changes.map(({ key }) => key)).size < changes.length)
      throw new KeyspaceLimitError('batch', 'a batch contains the same key twice; remove the earlier change')
    return this.#write(changes, ({ revision }) => revision)
  }

  #changeOf(request: PutRequest<unknown> | DeleteRequest): TimedChange {
    const { key, revision, above } = request
    checkKey(key, this.#spare)
    const expected = { ...(revision !== undefined && { revision }), ...(above !== undefined && { above }) }
    if (!('value' in request)) return { key, value: null, ...expected }
    const value = encodedValue(this.#codec, request, this.#spare)
    const { ttlMs } = request
    return { key, value, ...expected, ...(ttlMs !== undefined && { ttlMs }) }
  }

  /** Room that the front of the partition may add to keys and values. */
  get #spare(): number {
    return this.#options.partition.front === undefined ? 0 : FRONT_SPARE
  }

  #write(batch: readonly TimedChange[], answer: WriteRequest['answer']): Deferred<unknown> {
    let bytes = 0
    for (const { key, value } of batch) bytes += key.length + (value?.length ?? 0)
    if (bytes > MAX_BATCH_BYTES)
      throw new KeyspaceLimitError('batch', `a batch has ${bytes} bytes, but at most 2 MiB are allowed; split it`)
    // List the fields one by one: a spread takes a quarter of the CPU time of a single-node write, and of a read.
    const { position, reply, sinceMs, untilMs } = this.#request(batch[0]!.key)
    const request: WriteRequest = { position, reply, sinceMs, untilMs, batch, bytes, answer }
    this.#writes.push(request)
    this.#wake()
    return request.reply
  }

  get(wanted: string | GetRequest): Deferred<unknown> {
    const { key, columns } = typeof wanted === 'object' ? wanted : { key: wanted }
    checkColumns(columns)
    checkKey(key, this.#spare)
    const { position, reply, sinceMs, untilMs } = this.#request(key)
    const request: ReadRequest = { position, reply, sinceMs, untilMs, key }
    this.#reads.push(request)
    this.#wake()
    return request.reply
  }

  /** The deadline of the current request, in ms of the system's clock. It leaves time for an error to reach the caller. */
  #deadline(nowMs: number): number {
    const leftMs = this.#ctx.remainingMs ?? DEFAULT_MS
    return nowMs + leftMs - Math.min(MARGIN_MS, leftMs / 10)
  }

  #request(key: string): Request {
    if (this.#refusal !== null) throw this.#refusal
    const sinceMs = this.#ctx.clock.now()
    const untilMs = this.#deadline(sinceMs)
    return { position: this.#options.partition.positionOf(key), reply: this.#ctx.reply(), sinceMs, untilMs }
  }

  // Turns

  /** Already queued messages are handled first, so that their requests are batched. */
  #wake(): void {
    if (this.#isAwake) return
    this.#isAwake = true
    this.#ctx.self.tell('$wake')
  }

  flush(): void {
    this.#isAwake = false
    const map = this.#map
    const [writes, reads] = [this.#writes, this.#reads]
    if (this.#refusal !== null) this.#reject([...writes, ...reads], this.#refusal)
    // The requests wait for the first shards.
    else if (map === null || map.shards.length === 0) return void this.#wait()
    this.#writes = []
    this.#reads = []
    if (map === null || this.#refusal !== null) return
    this.#flushWrites(map, writes)
    const urgentMs = this.#ctx.clock.now() + 2 * READ_BATCH_MS
    for (const [shard, requests] of byShard(map, reads)) {
      const isUrgent = requests.some(({ untilMs }) => untilMs <= urgentMs)
      if (!isUrgent && this.#isReading(shard)) for (const request of requests) this.#reads.push(request)
      else
        for (let first = 0; first < requests.length; first += MAX_REQUESTS)
          this.#sendReads(shard, requests.slice(first, first + MAX_REQUESTS))
    }
  }

  #flushWrites(map: ShardMap, writes: WriteRequest[]): void {
    const { clock, replicate } = this.#options
    // Multi-writer replicas accept writes without any other node, so they do not wait for a clock check.
    if (!clock.isCompared && replicate.handOver === undefined && writes.some(needsTime)) {
      this.#writes = this.#unexpired(writes, clockNotChecked)
      return void this.#tryLater()
    }
    const valid = writes.filter((request) => this.#isInOneShard(map, request))
    if (this.#isPaused(valid)) {
      this.#writes = valid
      return void this.#tryLater()
    }
    for (const [shard, requests] of byShard(map, valid)) {
      const window = this.#windowOf(shard)
      window.add(requests)
      if (window.isFull) this.#tryLater()
    }
  }

  /** Whether writes are paused for a backup. They are sent together, and so in order, before any of them could time out. */
  #isPaused(writes: readonly WriteRequest[]): boolean {
    if (this.#options.pause.ended === null || writes.length === 0) return false
    const urgentMs = this.#ctx.clock.now() + MAX_PAUSE_MS / 2
    return writes.every(({ untilMs }) => untilMs > urgentMs)
  }

  /**
   * Whether new reads wait for the answer to earlier ones, to be batched: a message costs far more than a read in it. A shard that
   * does not answer soon gets them anyway. Writes are already batched by their wait for the disk.
   */
  #isReading(shard: number): boolean {
    const sinceMs = this.#readingMs.get(shard)
    if (sinceMs === undefined || this.#ctx.clock.now() - sinceMs >= READ_BATCH_MS) return false
    this.#tryLater()
    return true
  }

  #hasRead(shard: number, sinceMs: number): void {
    if (this.#readingMs.get(shard) !== sinceMs) return
    this.#readingMs.delete(shard)
    if (this.#reads.length > 0) this.#wake()
  }

  /** Rejects requests that time out before the first shards exist. */
  #wait(): void {
    this.#writes = this.#unexpired(this.#writes, () => this.#notInitialized)
    this.#reads = this.#unexpired(this.#reads, () => this.#notInitialized)
    if (this.#writes.length + this.#reads.length > 0) this.#tryLater()
  }

  /** Rejects the expired requests. @returns the others */
  #unexpired<R extends Request>(requests: R[], error: () => Error): R[] {
    const nowMs = this.#ctx.clock.now()
    const expired = requests.filter(({ untilMs }) => untilMs <= nowMs)
    if (expired.length === 0) return requests
    this.#reject(expired, error())
    return requests.filter(({ untilMs }) => untilMs > nowMs)
  }

  get #notInitialized(): KeyspaceUnavailableError {
    return notInitialized(this.#options)
  }

  /** Rejects a batch that no single shard can apply. */
  #isInOneShard(map: ShardMap, { batch, position, reply }: WriteRequest): boolean {
    if (batch.length === 1) return true
    const shardOf = (at: string): number => map.ranges[rangeAt(map, at)]!.shard
    const other = batch.find(({ key }) => shardOf(this.#options.partition.positionOf(key)) !== shardOf(position))
    if (other === undefined) return true
    const what = `the keys "${batch[0]!.key}" and "${other.key}" of a batch are in different shards`
    reply.reject(new KeyspaceLimitError('shards', `${what}; write them separately, or store both values under one key`))
    return false
  }

  #windowOf(shard: number): WriteWindow<WriteRequest> {
    let window = this.#windows.get(shard)
    if (window === undefined) {
      const send = (requests: readonly WriteRequest[]): Promise<boolean> => this.#sendWrites(shard, requests)
      window = new WriteWindow(this.#ctx.clock, send, (late) => this.#reject(late, overloaded(shard)))
      this.#windows.set(shard, window)
    }
    return window
  }

  /** @returns whether the shard has answered */
  #sendWrites(shard: number, requests: readonly WriteRequest[]): Promise<boolean> {
    const { clock } = this.#options
    const latestMs = clock.latestWall()
    const batches = requests.map(({ batch }) => withExpiry(batch, latestMs))
    const operation: RowOperation = { kind: 'write', nowMs: clock.wall(), batches }
    return this.#clientOf(shard)
      .ask('write', operation, { timeoutMs: this.#remainingMs(requests) })
      .then(
        (results) => {
          const nowMs = clock.now()
          for (const [i, request] of requests.entries())
            this.#written(request, (results as readonly BatchResult[])[i]!, nowMs)
          return true
        },
        (error) => {
          this.#fail(shard, requests, error)
          return false
        },
      )
  }

  #written(request: WriteRequest, result: BatchResult, nowMs: number): void {
    if ('elsewhere' in result) return void this.#later(request, this.#writes)
    this.#options.requests.write.answered.add(nowMs - request.sinceMs)
    if ('conflict' in result)
      request.reply.reject(new RevisionConflictError(result.conflict.key, result.conflict.revision))
    else if ('rejected' in result) request.reply.reject(new WriteRejectedError(result.rejected))
    else request.reply.resolve(request.answer(result))
  }

  #sendReads(shard: number, requests: readonly ReadRequest[]): void {
    const sinceMs = this.#ctx.clock.now()
    this.#readingMs.set(shard, sinceMs)
    const question: RowQuery = { kind: 'get', keys: requests.map(({ key }) => key), maxBytes: MAX_ANSWER_BYTES }
    this.#clientOf(shard)
      .ask('read', question, { timeoutMs: this.#remainingMs(requests) })
      .then(
        (answer) => {
          this.#hasRead(shard, sinceMs)
          const found = answer as Found
          const nowMs = this.#ctx.clock.now()
          for (const [i, request] of requests.entries()) {
            if ('elsewhere' in found) this.#later(request, this.#reads)
            else if (i >= found.rows.length) this.#reads.push(request)
            else {
              this.#options.requests.read.answered.add(nowMs - request.sinceMs)
              request.reply.resolve(this.#versioned(found.rows[i]!))
            }
          }
          if ('rows' in found && found.rows.length < requests.length) this.#wake()
        },
        (error) => {
          this.#hasRead(shard, sinceMs)
          this.#fail(shard, requests, error)
        },
      )
  }

  #fail(shard: number, requests: readonly Request[], error: unknown): void {
    this.#reject(requests, isTimeout(error) ? noAnswer(`shard ${shard}`, error) : error)
  }

  #reject(requests: readonly Request[], error: unknown): void {
    for (const request of requests) {
      this.#meterOf(request).failures[outcomeOf(error)]++
      request.reply.reject(relayed(error))
    }
  }

  #meterOf(request: Request): RequestMeter {
    return this.#options.requests['batch' in request ? 'write' : 'read']
  }

  #versioned(row: StoredRow | null): Versioned<unknown> | undefined {
    if (row === null || (row.expiresAtMs !== undefined && isExpired(row, this.#options.clock.wall()))) return undefined
    return { value: this.#codec.decode(row.value), revision: row.revision }
  }

  #remainingMs(requests: readonly Request[]): number {
    const lastMs = requests.reduce((last, { untilMs }) => Math.max(last, untilMs), 0)
    return Math.max(1, lastMs - this.#ctx.clock.now())
  }

  /** Resends a request when the new owner is known. Its caller may have given up by then. */
  #later<R extends Request>(request: R, queue: R[]): void {
    if (request.untilMs <= this.#ctx.clock.now()) return void this.#meterOf(request).failures.unknown++
    queue.push(request)
    this.#tryLater()
  }

  #tryLater(): void {
    if (this.#isWaiting) return
    this.#isWaiting = true
    this.#ctx.after(REDIRECT_MS, '$again')
  }

  again(): void {
    this.#isWaiting = false
    for (const window of this.#windows.values()) {
      window.advance()
      if (window.isFull) this.#tryLater()
    }
    this.#wake()
  }

  #clientOf(number: number): ShardClient {
    const known = this.#shards.get(number)
    if (known !== undefined) return known
    const { name, replicate } = this.#options
    const group = groupName(name, this.#map!, number)
    const ref: ShardClient = this.#ctx.spawn(replicate.client(group), { name: `shard-${number}` })
    this.#shards.set(number, ref)
    return ref
  }

  // Listings

  /** The first rows of a listing, from one shard or from all of them. */
  page({ column, columns, ...listing }: PageRequest): Deferred<unknown> {
    checkColumns(columns)
    if (column !== undefined)
      throw new InvalidOptionError('list', 'column', 'omitted unless the keyspace uses byColumn()', column)
    if (this.#refusal !== null) throw this.#refusal
    const sinceMs = this.#ctx.clock.now()
    const untilMs = this.#deadline(sinceMs)
    const meter = this.#options.requests.read
    const reply = this.#ctx.reply<KeyspacePage<unknown>>()
    const attempt = async (): Promise<void> => {
      for (; this.#ctx.clock.now() < untilMs; await this.#ctx.sleep(REDIRECT_MS)) {
        if (this.#refusal !== null) throw this.#refusal
        const page = await this.#pageOf(listing, untilMs)
        if (page === null) continue
        const rows: Row<unknown>[] = []
        for (const [key, row] of page.rows) {
          const found = this.#versioned(row)
          if (found !== undefined) rows.push({ key, value: found.value, revision: found.revision })
        }
        meter.answered.add(this.#ctx.clock.now() - sinceMs)
        return reply.resolve({ rows, next: page.next })
      }
      throw this.#map?.shards.length ? noAnswer('a shard') : this.#notInitialized
    }
    attempt().catch((error) => {
      meter.failures[outcomeOf(error)]++
      reply.reject(relayed(isTimeout(error) ? noAnswer('a shard', error) : error))
    })
    return reply
  }

  /** @returns null while rows move from one shard to another */
  async #pageOf(listing: Listing, untilMs: number): Promise<MergedPage | null> {
    const map = this.#map
    if (map === null || map.shards.length === 0) return null
    const { isOrdered, spanOf } = this.#options.partition
    const options = { timeoutMs: Math.max(1, untilMs - this.#ctx.clock.now()) }
    const pageOf = (shard: number, limit: number): Promise<Page> =>
      this.#clientOf(shard).ask('read', { kind: 'list', ...listing, limit }, options) as Promise<Page>
    if (isOrdered) return orderedPage(listing, await pageOf(firstShardOf(map, listing), listing.limit))
    return pageOfAll(map, listing, spanOf?.(listing) ?? ALL_POSITIONS, pageOf)
  }
}

function checkColumns(columns: readonly string[] | undefined): void {
  if (columns !== undefined)
    throw new InvalidOptionError('get', 'columns', 'omitted unless the keyspace uses columnGroups()', columns)
}

function byShard<R extends Request>(map: ShardMap, requests: readonly R[]): Map<number, R[]> {
  const groups = new Map<number, R[]>()
  for (const request of requests) {
    const { shard } = map.ranges[rangeAt(map, request.position)]!
    const group = groups.get(shard)
    if (group === undefined) groups.set(shard, [request])
    else group.push(request)
  }
  return groups
}

/** Whether the result of a batch depends on the wall clock. A row that has expired has the revision 0. */
function needsTime({ batch }: WriteRequest): boolean {
  return batch.some(({ revision, ttlMs }) => revision !== undefined || ttlMs !== undefined)
}

/** A TTL counts from the time at which its change is sent. */
function withExpiry(batch: readonly TimedChange[], wallMs: number): Batch {
  if (batch.every(({ ttlMs }) => ttlMs === undefined)) return batch
  return batch.map(({ ttlMs, ...change }) =>
    ttlMs === undefined ? change : { ...change, expiresAtMs: wallMs + ttlMs },
  )
}

function outcomeOf(error: unknown): 'not-sent' | 'unknown' {
  if (error instanceof KeyspaceOptionsError || error instanceof KeyspaceFolderError) return 'not-sent'
  return error instanceof KeyspaceUnavailableError ? error.outcome : 'unknown'
}
