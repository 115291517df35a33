import type { Cancellable, Ref } from '@troupe/core'
import { assert } from '../../rows/errors.ts'
import type { Batch, Span, StoredRow } from '../../rows/operations.ts'
import { isIn } from '../../rows/ownership.ts'
import { BusyTime } from '../../shards/busy-time.ts'
import { bytesOfChange, type WriteResult } from '../../shards/shards.ts'
import { MovedError, type Region } from '../format/region-protocol.ts'
import { FAILED_LETTERS, generationOf, IDS, keyOf, OUTBOX, positionOf, SIDE_ROWS } from '../format/row-keys.ts'
import { AlarmClock } from './alarm-clock.ts'
import { Backlog } from './backlog.ts'
import { DeadLetters } from './dead-letters.ts'
import { Deletions } from './deletions.ts'
import { Drain } from './drain.ts'
import { EvictionCache } from './eviction-cache.ts'
import type { HostedType } from './hosted-type.ts'
import { Listings, PAGE_ROWS, type Row } from './listings.ts'
import { Outbox } from './outbox.ts'
import { Streams } from './streams.ts'
import { WaitingWork } from './waiting-work.ts'

/** A pending read of a row. */
export interface Load {
  readonly row: string
  loaded(row: StoredRow | null): void
}

/** Waits for the result of its batch. */
export interface Writer {
  /** The changes to save. They are taken when the write starts. */
  batch(): Batch
  saved(revision: number): void
  /** Nothing was saved, because a row has this other revision. */
  conflicted(revision: number): void
}

/** The region's side of a claim. */
export interface ShardOwner {
  /** Wakes an entity whose row in the alarm index is due. @returns whether it must be called again */
  fire(shard: ClaimedShard, key: string, atMs: number): boolean
  lend(shard: ClaimedShard, region: Ref<Region>): void
  /** @param moved the failure of requests that wait */
  ended(shard: ClaimedShard, moved: Error): void
}

/** Batches share an operation up to this size. */
const OPERATION_BYTES = 2 * 1024 * 1024
/** The size of a row's revision and expiry. */
const BATCH_BYTES = 48
/** The number of rows read together. With the longest keys that is at most 2.6 MiB. */
const MAX_LOADS = 1_024
/** A claim with waiting requests or running jobs is confirmed when its last confirmation is older than this. */
const UNCONFIRMED_MS = 2_000

/**
 * A shard that this node has claimed. It is all that an entity sees of the storage: it loads rows, saves them with the claim's
 * fencing token, and confirms that token. The requests of many entities share one operation.
 *
 * Invariants:
 * - A flush follows each queued load, write and confirmation, unless the claim ends first.
 * - Once the claim is over, no load, write, confirmation or timer calls back. So an output that is not released by then never is,
 *   and the router resends its request to the next owner.
 */
export class ClaimedShard {
  readonly type: HostedType
  readonly number: number
  readonly fence: number
  /** The positions that the shard owns. They change only together with the fencing token. */
  readonly spans: readonly Span[]
  /** By the wall clock. */
  readonly claimedAtMs: number
  readonly streams: Streams = new Streams()
  readonly evicted: EvictionCache = new EvictionCache()
  readonly listings: Listings = new Listings(this)
  readonly deletions: Deletions = new Deletions(this, () => this.#wake())
  readonly drain: Drain = new Drain(this)
  readonly waiting: WaitingWork = new WaitingWork(this)
  readonly alarms: AlarmClock
  readonly busy: BusyTime
  readonly outbox: Outbox
  readonly deadLetters: DeadLetters
  readonly backlog: Backlog
  /** The time at which the fencing token was last confirmed, in ms of the system's clock. */
  confirmedMs = 0
  readonly #owner: ShardOwner
  /**
   * - `awake`: requests are queued, and a flush follows.
   * - `lingering`: that flush will wait for the next turn of the event loop.
   * - `due`: it has begun to wait, and is not delayed again.
   * - `over`: another node may run the entities.
   */
  #phase: 'idle' | 'awake' | 'lingering' | 'due' | 'over' = 'idle'
  #revision: number
  #loads: Load[] = []
  #writers: Writer[] = []
  /** Outputs that wait for the fencing token to be confirmed: by the next confirmation, and by those in flight. */
  #outputs: (() => void)[] = []
  readonly #confirming: { readonly flush: number; readonly outputs: readonly (() => void)[] }[] = []
  /** The number of unanswered requests to the storage, and the time since which none has been answered. */
  #unanswered = 0
  #waitingSinceMs = 0
  #flushes = 0
  #versions = 0

  /**
   * Claims a shard, which fences its previous owner, and reads a page of its dead letters, its side rows and its outbox.
   *
   * @param description see `Shards.claim`
   * @returns rejects if the storage is unreachable
   */
  static async claim(type: HostedType, owner: ShardOwner, number: number, description?: string): Promise<ClaimedShard> {
    const fence = await type.shards.claim(number, description)
    const rows: Row[] = []
    for (let start = FAILED_LETTERS; ;) {
      const page = await type.shards.list(number, { start, end: IDS, reverse: false, limit: PAGE_ROWS })
      rows.push(...page.rows)
      if (page.next === null) return new ClaimedShard(type, owner, { number, fence, spans: page.spans }, rows)
      // One page of dead letters is enough for the status.
      start = page.next.startsWith(FAILED_LETTERS) ? SIDE_ROWS : page.next
    }
  }

  private constructor(
    type: HostedType,
    owner: ShardOwner,
    { number, fence, spans }: Pick<ClaimedShard, 'number' | 'fence' | 'spans'>,
    rows: readonly Row[],
  ) {
    this.type = type
    this.#owner = owner
    this.number = number
    this.fence = fence
    this.spans = spans
    this.claimedAtMs = type.clock.wall()
    this.#revision = fence
    this.busy = new BusyTime(type.system, type.cost)
    this.alarms = new AlarmClock(this, (key, atMs) => owner.fire(this, key, atMs))
    this.backlog = new Backlog(type.clock)
    const messages = rows.filter(([row]) => row >= OUTBOX)
    this.outbox = new Outbox(this, messages)
    const letters = rows.filter(([row]) => row < SIDE_ROWS)
    this.deadLetters = new DeadLetters(this, letters)
    for (const [row, { value }] of rows) if (row.startsWith(SIDE_ROWS)) this.evicted.sideRows.set(keyOf(row), value)
  }

  /** Starts delivering messages and alarms. */
  start(): void {
    this.outbox.start()
    this.alarms.set(0)
  }

  get isOver(): boolean {
    return this.#phase === 'over'
  }

  /** The revision of the latest successful write. */
  get revision(): number {
    return this.#revision
  }

  owns(key: string): boolean {
    const position = positionOf(key)
    for (const span of this.spans) if (isIn(span, position)) return true
    return false
  }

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
    return this.type.system.after(delayMs, () => {
      if (!this.isOver) task()
    })
  }

  /** Repeats a request to the storage until it is answered. @returns null if the claim has ended meanwhile */
  retry<T>(what: string, request: () => Promise<T>, isOver: () => boolean = () => this.isOver): Promise<T | null> {
    const answer = this.type.retry(`${what} shard ${this.number}`, request, { isOver })
    if (this.#unanswered++ === 0) this.#waitingSinceMs = this.type.clock.now()
    answer.then(this.#answered, this.#answered)
    return answer
  }

  readonly #answered = (): void => {
    if (--this.#unanswered > 0) this.#waitingSinceMs = this.type.clock.now()
  }

  /** The time for which the storage has answered none of the shard's requests; 0 without a request. */
  get waitedMs(): number {
    return this.#unanswered === 0 ? 0 : this.type.clock.now() - this.#waitingSinceMs
  }

  /** Makes another node claim the shard, which ends this claim. */
  lendTo(region: Ref<Region>): void {
    if (!this.isOver) this.#owner.lend(this, region)
  }

  end(): void {
    if (this.isOver) return
    this.#phase = 'over'
    this.alarms.end()
    this.busy.close()
    const moved = new MovedError('the entity may have moved to another node')
    this.streams.moveAll(moved)
    this.#owner.ended(this, moved)
  }

  // A write, on the way there

  /** Queues a writer for the next flush. */
  save(writer: Writer): void {
    this.#writers.push(writer)
    this.#wake()
  }

  /** Control continues in `flush`, which the region calls after the messages that it has already received. */
  #wake(): void {
    if (this.#phase !== 'idle') return
    this.#phase = 'awake'
    this.type.region?.tell('$flush', this.number)
  }

  /** Lets the turns that are queued now join the next flush. Their outputs would otherwise need a confirmation after it. */
  linger(): void {
    if (this.#phase === 'awake') this.#phase = 'lingering'
  }

  /** Sends the loads, confirmations and writes that were queued since the last flush. */
  flush(): void {
    if (this.isOver) return
    if (this.#phase === 'lingering') {
      this.#phase = 'due'
      void this.type.system.yield().then(() => this.isOver || this.type.region?.tell('$flush', this.number))
      return
    }
    this.#phase = 'idle'
    const flush = ++this.#flushes
    this.#loadAll()
    this.#confirmAll(flush)
    this.deletions.takeWriters(this.#writers)
    this.#writeAll(flush)
    const queued = this.#loads.length + this.#outputs.length + this.#writers.length
    assert(queued === 0 || this.#phase !== 'idle', 'a flush follows each request that is queued in a shard')
  }

  /** Takes the batch of each writer, and packs the batches into operations. */
  #writeAll(flush: number): void {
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

  /** Retries until the storage answers. Control continues in `#written`. */
  #write(flush: number, writers: readonly Writer[], batches: readonly Batch[]): void {
    const ended = this.backlog.add(batches)
    void this.retry('write to', () => this.type.shards.write(this.number, this.fence, batches)).then((results) => {
      if (results === null) return
      ended()
      this.#written(flush, writers, results)
    })
  }

  // A write, on the way back

  /** Reports each result to its writer. If the storage has rejected the fencing token, the claim ends instead. */
  #written(flush: number, writers: readonly Writer[], results: readonly WriteResult[]): void {
    if (results.some((result) => !('revision' in result || 'conflict' in result))) this.end()
    if (this.isOver) return
    this.#confirmed(flush)
    for (const result of results) if ('revision' in result) this.#revision = Math.max(this.#revision, result.revision)
    for (const [i, result] of results.entries())
      if ('revision' in result) writers[i]!.saved(result.revision)
      else if ('conflict' in result) writers[i]!.conflicted(result.conflict.revision)
  }

  // Confirmations

  /** Calls `output` if the claim is still valid at a moment after this call. Otherwise the claim ends. */
  confirm(output: () => void = () => {}): void {
    this.#outputs.push(output)
    this.#wake()
  }

  /**
   * The announcement of a newer claim may be lost. A request that waits, for a deferred reply or for a node with a newer program, would
   * then never learn that its entity has moved, and neither would a long job. A storage that publishes claims reports that itself.
   */
  confirmIfWaiting(nowMs: number): void {
    const isDue = nowMs - this.confirmedMs > UNCONFIRMED_MS && this.#confirming.length === 0
    const { shards, router } = this.type
    const mayMissClaim = shards.lookUpClaims === undefined && router.regions.length > 0
    if (isDue && mayMissClaim && (this.streams.holdsRequests || this.drain.hasJobs)) this.confirm()
  }

  #confirmAll(flush: number): void {
    if (this.#outputs.length === 0) return
    this.#confirming.push({ flush, outputs: this.#outputs })
    this.#outputs = []
    this.#confirm(flush)
  }

  #confirm(flush: number): void {
    // A later write or confirmation may release these outputs meanwhile.
    const isOver = (): boolean => this.isOver || (this.#confirming[0]?.flush ?? Infinity) > flush
    void this.retry('confirm the claim of', () => this.type.shards.fence(this.number), isOver).then((fence) => {
      if (fence === this.fence) this.#confirmed(flush)
      else if (fence !== null) this.end()
    })
  }

  /** A token that was valid after a flush was valid after all earlier ones. Releasing their outputs too preserves the order. */
  #confirmed(flush: number): void {
    this.confirmedMs = this.type.clock.now()
    while (!this.isOver && this.#confirming.length > 0 && this.#confirming[0]!.flush <= flush)
      for (const output of this.#confirming.shift()!.outputs) output()
  }

  // Loads

  /** Reads a row as this claim last wrote it. Anything that depends on it is confirmed or fenced later. */
  load(load: Load): void {
    this.#loads.push(load)
    this.#wake()
  }

  #loadAll(): void {
    const loads = this.#loads.splice(0)
    for (let first = 0; first < loads.length; first += MAX_LOADS) this.#load(loads.slice(first, first + MAX_LOADS))
  }

  #load(loads: readonly Load[]): void {
    const keys = loads.map(({ row }) => row)
    void this.retry('read from', () => this.type.shards.get(this.number, keys, this.#revision)).then((found) => {
      if (found === null || this.isOver) return
      // A transfer has ended the claim.
      if ('elsewhere' in found) return this.end()
      for (const [i, load] of loads.entries())
        if (i < found.rows.length) load.loaded(found.rows[i]!)
        else this.load(load)
    })
  }
}
