import { type Context, type Deferred, relayed } from '@troupe/core'
import type { Changes, ChangesRequest, Listing, Page } from '../../rows/operations.ts'
import type { DiskMeter } from '../../shards/meters.ts'
import { replyWith } from '../../shards/replies.ts'
import type { Replicas } from './replicas.ts'
import type { Marks, Revisions } from './revisions.ts'

/** The requests of watchers to the hosts of replicas. The answer is null if no local replica of the shard can serve them. */
export interface FeedMessages {
  /** Answers as soon as there are changes after the revision, or after 10 s without any. */
  $changes: (request: FeedRequest) => Changes | null
  $rows: (request: { readonly shard: number } & Listing) => Page | null
  /** @param request `ageMs` is the time since the call of `watch` */
  $marks: (request: { readonly shard: number; readonly ageMs: number }) => Marks | null
  $sourceOf: (transfer: number) => ReturnType<Revisions['sourceOf']>
}

export interface FeedRequest extends ChangesRequest {
  readonly shard: number
  /**
   * Whether the revision comes from a saved position. It then also counts as too old if the shard has not reached it, as after a
   * recovery.
   */
  readonly isResumed?: boolean
}

interface Waiter {
  readonly request: ChangesRequest
  readonly reply: Deferred<Changes | null>
  readonly sinceMs: number
}

const WAIT_MS = 10_000

/** Serves the changes of shards to their watchers, from the local replicas. */
export class Feeds {
  readonly #ctx: Context<FeedMessages>
  readonly #replicas: Replicas
  readonly #revisions: Revisions
  readonly #disk: DiskMeter | null
  /** Counts the changes of each shard, to detect those that arrive while a replica answers. */
  readonly #changed = new Map<number, number>()
  /** By shard. */
  readonly #waiting = new Map<number, Waiter[]>()

  constructor(ctx: Context<FeedMessages>, replicas: Replicas, revisions: Revisions, disk: DiskMeter | null) {
    this.#ctx = ctx
    this.#replicas = replicas
    this.#revisions = revisions
    this.#disk = disk
    revisions.isCurrent = (shard) => this.#serves(shard) && replicas.leaderOf(shard) !== null
  }

  changes({ shard, isResumed, ...request }: FeedRequest): Deferred<Changes | null> | Changes {
    const merged = this.#revisions.merged(shard)
    if (merged !== null) return merged.history.read(request, merged.revision)
    const waiter = { request, reply: this.#ctx.reply<Changes | null>(), sinceMs: this.#ctx.clock.now() }
    const replica = this.#replicas.get(shard)
    if (isResumed !== true || replica === undefined) this.#read(shard, waiter)
    else
      replica.ask('read', { kind: 'list', start: '', end: '', reverse: false, limit: 1 }).then(
        (page) =>
          (page as Page).revision < request.after ? waiter.reply.resolve({ tooOld: true }) : this.#read(shard, waiter),
        (error) => waiter.reply.reject(relayed(error)),
      )
    return waiter.reply
  }

  rows({ shard, ...listing }: { readonly shard: number } & Listing): Deferred<Page | null> | null {
    const replica = this.#replicas.get(shard)
    if (replica === undefined || !this.#serves(shard)) return null
    return replyWith(this.#ctx, replica.ask('staleRead', { kind: 'list', ...listing }) as Promise<Page | null>)
  }

  /** Called when a local replica has changed. */
  changed(shard: number): void {
    this.#changed.set(shard, (this.#changed.get(shard) ?? 0) + 1)
    const waiters = this.#waiting.get(shard)
    if (waiters === undefined) return
    this.#waiting.delete(shard)
    for (const waiter of waiters) this.#read(shard, waiter)
  }

  get hasWaiters(): boolean {
    return this.#waiting.size > 0
  }

  /**
   * Redirects watchers to other hosts if changes may not arrive here, and ends long polls, whose watchers may be gone. Call it
   * every second.
   */
  poll(): void {
    const nowMs = this.#ctx.clock.now()
    this.#revisions.dropOld()
    for (const [shard, waiters] of this.#waiting) {
      const isCurrent = this.#revisions.isCurrent(shard)
      const isOver = ({ sinceMs }: Waiter): boolean => !isCurrent || nowMs - sinceMs > WAIT_MS
      for (const { request, reply } of waiters.filter(isOver))
        reply.resolve(isCurrent ? { changes: [], next: request.after, isLast: true } : null)
      const others = waiters.filter((waiter) => !isOver(waiter))
      if (others.length === 0) this.#waiting.delete(shard)
      else this.#waiting.set(shard, others)
    }
  }

  /** A follower applies only what it has stored, so one with a slow disk would delay its watchers. */
  #serves(shard: number): boolean {
    return this.#replicas.leads(shard) || (this.#disk?.isSlow !== true && !this.#replicas.isBehind(shard))
  }

  #read(shard: number, waiter: Waiter): void {
    const replica = this.#replicas.get(shard)
    if (replica === undefined || !this.#serves(shard)) return void waiter.reply.resolve(null)
    const before = this.#changed.get(shard)
    replica.ask('staleRead', { kind: 'changes', ...waiter.request }).then(
      (answer) => {
        const changes = answer as Changes
        const isNew = 'tooOld' in changes || changes.changes.length > 0 || changes.next > waiter.request.after
        if (isNew) return waiter.reply.resolve(changes)
        if (this.#changed.get(shard) !== before) return this.#read(shard, waiter)
        this.#waiting.getOrInsert(shard, []).push(waiter)
      },
      (error) => waiter.reply.reject(relayed(error)),
    )
  }
}
