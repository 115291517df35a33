import { type Context, type Deferred, type Ref, relayed } from '@troupe/core'
import type { Changes, ChangesRequest, Listing, Page, RowAnswer, RowQuestion } from '../rows/operations.ts'

/** Requests of watchers to the hosts of copies. The answer is null where there is no copy of the shard. */
export interface FeedMessages {
  /** Answers as soon as there are changes after the revision, or after 10 s without any. */
  $changes: (request: { readonly shard: number } & ChangesRequest) => Changes | null
  $rows: (request: { readonly shard: number } & Listing) => Page | null
}

/** A copy on this node. Its history is that of all copies, up to some revision. */
type CopyRef = Ref<{ readonly staleRead: (question: RowQuestion) => RowAnswer }>

interface Waiter {
  readonly request: ChangesRequest
  readonly reply: Deferred<Changes | null>
  readonly sinceMs: number
}

const WAIT_MS = 10_000

/** Gives the changes of shards to their watchers, from the copies on this node. */
export class Feeds {
  readonly #ctx: Context<FeedMessages>
  readonly #copyOf: (shard: number) => CopyRef | undefined
  /** Counts the changes of each shard, to notice those that come while a copy answers. */
  readonly #changed = new Map<number, number>()
  /** By shard. */
  readonly #waiting = new Map<number, Waiter[]>()

  constructor(ctx: Context<FeedMessages>, copyOf: (shard: number) => CopyRef | undefined) {
    this.#ctx = ctx
    this.#copyOf = copyOf
  }

  changes({ shard, ...request }: { readonly shard: number } & ChangesRequest): Deferred<Changes | null> {
    const reply = this.#ctx.reply<Changes | null>()
    this.#read(shard, { request, reply, sinceMs: this.#ctx.clock.now() })
    return reply
  }

  rows({ shard, ...listing }: { readonly shard: number } & Listing): Deferred<Page | null> {
    const reply = this.#ctx.reply<Page | null>()
    const copy = this.#copyOf(shard)
    if (copy === undefined) reply.resolve(null)
    else
      copy.ask('staleRead', { kind: 'list', ...listing }).then(
        (page) => reply.resolve(page as Page),
        (error) => reply.reject(relayed(error)),
      )
    return reply
  }

  /** A copy on this node has changed. */
  changed(shard: number): void {
    this.#changed.set(shard, (this.#changed.get(shard) ?? 0) + 1)
    const waiters = this.#waiting.get(shard)
    if (waiters === undefined) return
    this.#waiting.delete(shard)
    for (const waiter of waiters) this.#read(shard, waiter)
  }

  /** Answers long polls that have expired: their watchers may have gone. Call it now and then. */
  look(): void {
    const nowMs = this.#ctx.clock.now()
    for (const [shard, waiters] of this.#waiting) {
      const isOver = ({ sinceMs }: Waiter): boolean => nowMs - sinceMs > WAIT_MS
      for (const { request, reply } of waiters.filter(isOver))
        reply.resolve({ changes: [], next: request.after, isLast: true })
      this.#waiting.set(
        shard,
        waiters.filter((waiter) => !isOver(waiter)),
      )
    }
  }

  #read(shard: number, waiter: Waiter): void {
    const copy = this.#copyOf(shard)
    if (copy === undefined) return void waiter.reply.resolve(null)
    const before = this.#changed.get(shard)
    copy.ask('staleRead', { kind: 'changes', ...waiter.request }).then(
      (answer) => {
        const changes = answer as Changes
        const isNew = 'tooOld' in changes || changes.changes.length > 0 || changes.next > waiter.request.after
        if (isNew) return waiter.reply.resolve(changes)
        if (this.#changed.get(shard) !== before) return this.#read(shard, waiter)
        this.#waiting.set(shard, [...(this.#waiting.get(shard) ?? []), waiter])
      },
      (error) => waiter.reply.reject(relayed(error)),
    )
  }
}
