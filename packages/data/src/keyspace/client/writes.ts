import type { Context, Deferred } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import {
  clockNotChecked,
  KeyspaceLimitError,
  overloaded,
  RevisionConflictError,
  WriteRejectedError,
} from '../../rows/errors.ts'
import type { DeleteRequest, PutRequest } from '../../rows/keyspace-messages.ts'
import { checkKey, encodedValue, MAX_BATCH_BYTES, MAX_VALUE_BYTES } from '../../rows/limits.ts'
import type { Batch, BatchResult, Change, RowOperation } from '../../rows/operations.ts'
import { bytesOfBatch } from '../../shards/group-client.ts'
import { rangeAt, type ShardMap } from '../../shards/shard-map.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import { MAX_PAUSE_MS } from '../../shards/write-pause.ts'
import { byShard, type ClientOptions, type FlushMessages, type Request, type Routing } from './routing.ts'
import { ShardWrites } from './shard-writes.ts'

type Done = Extract<BatchResult, { readonly revision: number }>

interface TimedChange extends Change {
  readonly ttlMs?: number
}

interface WriteRequest extends Request {
  readonly batch: readonly TimedChange[]
  readonly bytes: number
  readonly answer: (done: Done) => unknown
}

/** A batch fits in one message, also as a page of a watch, which adds some bytes to each change. */
const MAX_LARGE_BATCH_BYTES = MAX_VALUE_BYTES + 512 * 1024
const WATCHED_BYTES = 40

/** Checks and queues the writes of this node, and sends them to their shards in batches. */
export class Writes {
  readonly #ctx: Context<FlushMessages>
  readonly #options: ClientOptions
  readonly #routing: Routing
  readonly #codec = new DataCodec()
  readonly #windows = new Map<number, ShardWrites<WriteRequest>>()
  #writes: WriteRequest[] = []

  constructor(ctx: Context<FlushMessages>, options: ClientOptions, routing: Routing) {
    this.#ctx = ctx
    this.#options = options
    this.#routing = routing
  }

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
    checkKey(key, this.#routing.spare)
    const expected = { ...(revision !== undefined && { revision }), ...(above !== undefined && { above }) }
    if (!('value' in request)) return { key, value: null, ...expected }
    const value = encodedValue(this.#codec, request, this.#routing.spare)
    const { ttlMs } = request
    return { key, value, ...expected, ...(ttlMs !== undefined && { ttlMs }) }
  }

  #write(batch: readonly TimedChange[], answer: WriteRequest['answer']): Deferred<unknown> {
    const bytes = bytesOfBatch(batch)
    if (bytes > MAX_BATCH_BYTES) checkLargeBatch(batch)
    // A delete with revision 0 only requires that its key is absent, so it makes no room for the puts of its batch.
    const deletesRow = batch.some(({ value, revision }) => value === null && revision !== 0)
    const refusal = deletesRow || batch.every(({ value }) => value === null) ? null : this.#options.growth?.refusal()
    if (refusal) throw refusal
    // List the fields one by one: a spread takes a quarter of the CPU time of a single-node write, and of a read.
    const { position, reply, sinceMs, untilMs } = this.#routing.request(batch[0]!.key)
    const request: WriteRequest = { position, reply, sinceMs, untilMs, batch, bytes, answer }
    this.#writes.push(request)
    this.#routing.wake()
    return request.reply
  }

  /** Queues the writes again that wait in a window: their keys may belong to another shard now. */
  follow(map: ShardMap): void {
    this.#writes = [...[...this.#windows.values()].flatMap((window) => window.takeWaiting()), ...this.#writes]
    const numbers = new Set(map.shards.map(({ number }) => number))
    for (const number of this.#windows.keys()) if (!numbers.has(number)) this.#windows.delete(number)
  }

  /** Rejects all queued requests. */
  refuse(refusal: Error): void {
    this.#routing.reject(this.#writes.splice(0), refusal)
  }

  /** Rejects requests that time out before the first shards exist. */
  wait(): void {
    this.#writes = this.#routing.unexpired(this.#writes, () => this.#routing.notInitialized)
    if (this.#writes.length > 0) this.#routing.tryLater()
  }

  flush(map: ShardMap): void {
    const writes = this.#writes
    this.#writes = []
    const { clock, replicate } = this.#options
    // Multi-writer replicas accept writes without any other node, so they do not wait for a clock check.
    if (!clock.isCompared && replicate.handOver === undefined && writes.some(needsTime)) {
      this.#writes = this.#routing.unexpired(writes, clockNotChecked)
      return void this.#routing.tryLater()
    }
    const valid = writes.filter((request) => this.#isInOneShard(map, request))
    if (this.#isPaused(valid)) {
      this.#writes = valid
      return void this.#routing.tryLater()
    }
    for (const [shard, requests] of byShard(map, valid)) {
      const window = this.#windowOf(shard)
      window.add(requests)
      if (window.isFull) this.#routing.tryLater()
    }
  }

  /** Sends or rejects the writes that wait in a window. */
  advance(): void {
    for (const window of this.#windows.values()) {
      window.advance()
      if (window.isFull) this.#routing.tryLater()
    }
  }

  /** Whether writes are paused for a backup. They are sent together, and so in order, before any of them could time out. */
  #isPaused(writes: readonly WriteRequest[]): boolean {
    if (this.#options.pause.ended === null || writes.length === 0) return false
    const urgentMs = this.#ctx.clock.now() + MAX_PAUSE_MS / 2
    return writes.every(({ untilMs }) => untilMs > urgentMs)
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

  #windowOf(shard: number): ShardWrites<WriteRequest> {
    let window = this.#windows.get(shard)
    if (window === undefined) {
      const send = (requests: readonly WriteRequest[]): Promise<boolean> => this.#sendWrites(shard, requests)
      window = new ShardWrites(this.#ctx.clock, send, (late) => this.#routing.reject(late, overloaded(shard)))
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
    return this.#routing
      .clientOf(shard)
      .ask('write', operation, { timeoutMs: this.#routing.remainingMs(requests) })
      .then(
        (results) => {
          const nowMs = clock.now()
          for (const [i, request] of requests.entries())
            this.#written(request, (results as readonly BatchResult[])[i]!, nowMs)
          return true
        },
        (error) => {
          this.#routing.fail(shard, requests, error)
          return false
        },
      )
  }

  #written(request: WriteRequest, result: BatchResult, nowMs: number): void {
    if ('elsewhere' in result) return void this.#routing.later(request, this.#writes)
    this.#options.requests.write.answered(request.sinceMs, nowMs)
    if ('conflict' in result)
      request.reply.reject(new RevisionConflictError(result.conflict.key, result.conflict.revision))
    else if ('rejected' in result) request.reply.reject(new WriteRejectedError(result.rejected))
    else request.reply.resolve(request.answer(result))
  }
}

/** @throws {KeyspaceLimitError} */
function checkLargeBatch(batch: Batch): void {
  let bytes = 0
  for (const { key, value } of batch) bytes += bytesOfChange(key, value?.length ?? 0) + WATCHED_BYTES
  if (bytes <= MAX_LARGE_BATCH_BYTES) return
  throw new KeyspaceLimitError(
    'batch',
    `the batch is too large (${bytes} bytes); at most 15 MiB is allowed, so split the batch`,
  )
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
