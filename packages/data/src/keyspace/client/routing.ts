import { type Context, type Deferred, type Ref, relayed } from '@troupe/core'
import { textsOf } from '@troupe/core/internal/kernel'
import type { ClusterClock } from '@troupe/strategies/internal'
import type { Growth } from '../../embedded/host/growth.ts'
import type { Replication } from '../../embedded/replication/replication.ts'
import { HELD } from '../../local/local-data.ts'
import {
  isTimeout,
  KeyspaceFolderError,
  KeyspaceOptionsError,
  KeyspaceUnavailableError,
  type Named,
  noAnswer,
  notInitialized,
} from '../../rows/errors.ts'
import { FRONT_SPARE } from '../../rows/limits.ts'
import type { RowAnswer, RowOperation, RowQuery, RowResult } from '../../rows/operations.ts'
import type { Partition } from '../../rows/partition.ts'
import type { GroupClient } from '../../shards/group-client.ts'
import type { RequestMeter } from '../../shards/meters.ts'
import { timeLeftMs } from '../../shards/replies.ts'
import { groupName, rangeAt, type ShardMap } from '../../shards/shard-map.ts'
import type { WritePause } from '../../shards/write-pause.ts'

export interface ClientOptions extends Named {
  readonly partition: Partition
  readonly replicate: Pick<Replication, 'client' | 'handOver'>
  /** Explains a request without an answer, if the cause is known. */
  readonly whyUnavailable: () => string | null
  /** Names a broken or slow link to another node. Absent for a storage without replicas. */
  readonly linkTrouble?: () => string | null
  /** The reason why this node cannot use the keyspace; null while it can. */
  readonly refusal?: () => Error | null
  /** Absent for a storage without replicas. */
  readonly growth?: Growth
  /** Whether requests must wait for the restore at the start. */
  readonly isHeld: () => boolean
  readonly clock: ClusterClock
  readonly pause: WritePause
  readonly requests: Readonly<Record<'read' | 'write', RequestMeter>>
}

type ShardClient = Ref<GroupClient<RowOperation, RowResult, RowQuery, RowAnswer>>

/** The messages that the client sends to itself. */
export interface FlushMessages {
  $wake: () => void
  $flush: () => void
  $again: () => void
}

/** The maximum time reserved for telling the caller why there is no answer. */
const MARGIN_MS = 50
/** A request to a shard that no longer owns the key waits this long for the new map. */
export const REDIRECT_MS = 20

/** A request that waits for its shard. */
export interface Request {
  readonly position: string
  readonly reply: Deferred<unknown>
  /** Its start and its deadline, in ms of the system's clock. */
  readonly sinceMs: number
  readonly untilMs: number
}

/** The part of the client that reads and writes share: the shard map, the clients of the shards, deadlines and retries. */
export class Routing {
  #map: ShardMap | null = null
  /** Whether a `$flush` is scheduled. */
  #isAwake = false
  /** Whether an `$again` is scheduled. */
  #isWaiting = false
  readonly #ctx: Context<FlushMessages>
  readonly #options: ClientOptions
  readonly #shards = new Map<number, ShardClient>()

  constructor(ctx: Context<FlushMessages>, options: ClientOptions) {
    this.#ctx = ctx
    this.#options = options
  }

  get refusal(): Error | null {
    return this.#options.refusal?.() ?? null
  }

  /** Null before the first map, and while requests are held. */
  get map(): ShardMap | null {
    return this.#options.isHeld() ? null : this.#map
  }

  get notInitialized(): KeyspaceUnavailableError {
    const why = this.#options.isHeld() ? HELD : this.#options.whyUnavailable()
    return why === null ? notInitialized(this.#options) : new KeyspaceUnavailableError('not-sent', why)
  }

  noAnswer(who: string, cause?: unknown): KeyspaceUnavailableError {
    const why = this.#options.whyUnavailable()
    return why === null
      ? noAnswer(who, cause, this.#options.linkTrouble?.())
      : new KeyspaceUnavailableError('unknown', why, cause)
  }

  /** Room that the front of the partition may add to keys and values. */
  get spare(): number {
    return this.#options.partition.front === undefined ? 0 : FRONT_SPARE
  }

  follow(map: ShardMap): void {
    this.#map = map
    const numbers = new Set(map.shards.map(({ number }) => number))
    for (const [number, ref] of this.#shards) {
      if (numbers.has(number)) continue
      this.#shards.delete(number)
      this.#ctx.stop(ref)
    }
  }

  clientOf(number: number): ShardClient {
    const known = this.#shards.get(number)
    if (known !== undefined) return known
    const { name, replicate } = this.#options
    const group = groupName(name, this.#map!, number)
    const ref: ShardClient = this.#ctx.spawn(replicate.client(group), { name: `shard-${number}` })
    this.#shards.set(number, ref)
    return ref
  }

  /** The deadline of the current request, in ms of the system's clock. It leaves time for an error to reach the caller. */
  deadline(nowMs: number): number {
    const leftMs = timeLeftMs(this.#ctx)
    return nowMs + leftMs - Math.min(MARGIN_MS, leftMs / 10)
  }

  request(key: string): Request {
    if (this.refusal !== null) throw this.refusal
    const sinceMs = this.#ctx.clock.now()
    const untilMs = this.deadline(sinceMs)
    return { position: this.#options.partition.positionOf(key), reply: this.#ctx.reply(), sinceMs, untilMs }
  }

  remainingMs(requests: readonly Request[]): number {
    const lastMs = requests.reduce((last, { untilMs }) => Math.max(last, untilMs), 0)
    return Math.max(1, lastMs - this.#ctx.clock.now())
  }

  /** Already queued messages are handled first, so that their requests are batched. */
  wake(): void {
    if (this.#isAwake) return
    this.#isAwake = true
    this.#ctx.self.tell('$wake')
  }

  /** Call it on `$flush`. */
  flushing(): void {
    this.#isAwake = false
  }

  /** Call it on `$again`. */
  retrying(): void {
    this.#isWaiting = false
  }

  /** Resends a request when the new owner is known. Its caller may have given up by then. */
  later<R extends Request>(request: R, queue: R[]): void {
    if (request.untilMs <= this.#ctx.clock.now())
      return void this.#meterOf(request).failed('unknown', request.sinceMs, 'no shard has accepted the key in time')
    queue.push(request)
    this.tryLater()
  }

  tryLater(): void {
    if (this.#isWaiting) return
    this.#isWaiting = true
    this.#ctx.after(REDIRECT_MS, '$again')
  }

  /** Rejects the expired requests. @returns the others */
  unexpired<R extends Request>(requests: R[], error: () => Error): R[] {
    const nowMs = this.#ctx.clock.now()
    const expired = requests.filter(({ untilMs }) => untilMs <= nowMs)
    if (expired.length === 0) return requests
    this.reject(expired, error())
    return requests.filter(({ untilMs }) => untilMs > nowMs)
  }

  fail(shard: number, requests: readonly Request[], error: unknown): void {
    this.reject(requests, isTimeout(error) ? this.noAnswer(`shard ${shard}`, error) : error)
  }

  reject(requests: readonly Request[], error: unknown): void {
    for (const request of requests) {
      this.#meterOf(request).failed(outcomeOf(error), request.sinceMs, textsOf(error).message)
      request.reply.reject(relayed(error))
    }
  }

  #meterOf(request: Request): RequestMeter {
    return this.#options.requests['batch' in request ? 'write' : 'read']
  }
}

export function byShard<R extends Request>(map: ShardMap, requests: readonly R[]): Map<number, R[]> {
  const groups = new Map<number, R[]>()
  for (const request of requests) {
    const { shard } = map.ranges[rangeAt(map, request.position)]!
    const group = groups.get(shard)
    if (group === undefined) groups.set(shard, [request])
    else group.push(request)
  }
  return groups
}

export function outcomeOf(error: unknown): 'not-sent' | 'unknown' {
  if (error instanceof KeyspaceOptionsError || error instanceof KeyspaceFolderError) return 'not-sent'
  return error instanceof KeyspaceUnavailableError ? error.outcome : 'unknown'
}
