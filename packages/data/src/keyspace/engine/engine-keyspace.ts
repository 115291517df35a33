import { type Actor, actor, alwaysResume, type Context, type Protocol, protocol, relayed } from '@troupe/core'
import { CLOSED, type ShardState } from '../../engine/engine.ts'
import { engineTerms } from '../../engine/node/engine-space.ts'
import type { Lease } from '../../engine/node/lease.ts'
import { ShardReads } from '../../engine/node/shard-reads.ts'
import type { SharedSpace } from '../../engine/node/shared-space.ts'
import { assert, isOverload, KeyspaceUnavailableError } from '../../rows/errors.ts'
import type { Changes, ChangesRequest, RowAnswer, RowOperation, RowQuery } from '../../rows/operations.ts'
import type { RowsClient } from '../../shards/group-client.ts'
import { groupName, rangeAt, type ShardMap } from '../../shards/shard-map.ts'
import type { WatchSources } from '../watch/watch-sources.ts'
import { retried, ShardWriter } from './keyspace-writes.ts'

/** How long the changes of a keyspace are kept for watches. */
const HISTORY_MS = 3_600_000
/** The number of expired rows, and of old changes of each shard, that one query deletes. */
const SWEPT_ROWS = 1_000
const MAX_CHANGES_BYTES = 1024 * 1024
const RETRY_MS = 50

/** Tells the nodes with watches about a write before their next heartbeat does. A lost message only delays the watches. */
interface Feed {
  $changed: (change: readonly [shard: number, revision: number]) => void
}

/** The latest known revision of a shard, and a promise of the next news about it. */
interface Head {
  readonly revision: number | null
  readonly next: Promise<void>
  readonly wake: () => void
}

/** The shards of a keyspace in the database of an engine. Every node reads and writes all of them, so they have no owners. */
export class EngineKeyspace {
  readonly #space: SharedSpace
  readonly #lease: Lease
  readonly #reads: ShardReads
  readonly #feed: Protocol<Feed>
  /** By shard. */
  readonly #writers = new Map<number, ShardWriter>()
  readonly #heads = new Map<number, Head>()
  #map: ShardMap | null = null
  #isWatched = false

  constructor(space: SharedSpace) {
    this.#space = space
    this.#lease = space.lease
    this.#reads = new ShardReads(space)
    this.#feed = protocol<Feed>(`troupe/engine/${space.name}`)
  }

  /** @param follow called once, with a map that has shards without replicas @param refuse called if this node must not use the keyspace */
  start(follow: (map: ShardMap) => void, refuse: (error: Error) => void): void {
    const noGroup = { number: 0, founders: [], copies: [] }
    this.#space.start({
      layout: (id, numbers, ranges) => {
        this.#map = {
          id,
          epoch: 1,
          terms: engineTerms(this.#space.partition.name),
          control: noGroup,
          shards: numbers.map((number) => ({ ...noGroup, number, first: null })),
          ranges,
          transfers: [],
          lastNumber: numbers.length,
          draining: [],
        }
        follow(this.#map)
      },
      refused: refuse,
      polled: (shards: readonly ShardState[]) => {
        for (const [i, { revision }] of shards.entries()) this.#changed(i + 1, revision)
      },
      sweep: () => this.#sweep(),
    })
  }

  /** The actor that takes the place of a replica group's client. */
  client(group: string): Actor<RowsClient> {
    const map = this.#map!
    const { number } = map.shards.find(({ number }) => groupName(this.#space.name, map, number) === group)!
    return actor(protocol<RowsClient>(group), (ctx) => {
      const later = <T>(work: (untilMs: number) => Promise<T>) => {
        // `ctx.reply` takes the request away from the context, and its deadline with it.
        const untilMs = ctx.clock.now() + (ctx.remainingMs ?? Number.POSITIVE_INFINITY)
        const reply = ctx.reply<T>()
        work(untilMs).then(reply.resolve, (error) =>
          reply.reject(
            relayed(isOverload(error) ? new KeyspaceUnavailableError('not-sent', error.message, error) : error),
          ),
        )
        return reply
      }
      const read = (query: RowQuery) =>
        later((untilMs) => retried(this.#lease, untilMs, () => this.#read(number, query, untilMs)))
      const write = (operation: RowOperation) =>
        later(async (untilMs) => {
          assert(operation.kind === 'write', 'a client sends only writes')
          return this.#writerOf(number).write(operation.batches, operation.nowMs, untilMs)
        })
      return { write, read, staleRead: read }
    })
  }

  async #read(shard: number, query: RowQuery, untilMs: number): Promise<RowAnswer> {
    assert(query.kind === 'get' || query.kind === 'list', 'a client only gets and lists rows')
    if (query.kind === 'list') return this.#reads.list(shard, query, untilMs)
    const { state, rows } = await this.#reads.get(shard, query.keys, untilMs)
    if (state?.fence === CLOSED) throw this.#space.closed()
    return state === null ? { elsewhere: true } : { rows }
  }

  #writerOf(shard: number): ShardWriter {
    const written = (revision: number): void => {
      for (const feed of this.#lease.system.findAll(this.#feed)) feed.tell('$changed', [shard, revision])
    }
    if (!this.#writers.has(shard)) this.#writers.set(shard, new ShardWriter(this.#space, shard, written))
    return this.#writers.get(shard)!
  }

  /** Deletes expired rows by ordinary writes, so that watches see them go. @returns whether there may be more to delete */
  async #sweep(): Promise<boolean> {
    const { breakers, clock, engine } = this.#lease
    const { id, partition } = this.#space
    const nowMs = clock.wall()
    const { expired, isDone } = await breakers.call('sweep', (database) =>
      database.sweep(id, nowMs, HISTORY_MS, SWEPT_ROWS),
    )
    // Only an expired or missing row has the revision 0, so a row that was written meanwhile stays.
    const remove = (key: string): Promise<unknown> =>
      this.#writerOf(rangeAt(this.#space, partition.positionOf(key)) + 1).write(
        [[{ key, value: null, revision: 0 }]],
        nowMs,
        clock.now() + engine.leaseMs,
      )
    await Promise.all(expired.map(remove))
    return !isDone
  }

  // Watches

  /** The sources of a watcher. */
  sourcesOf(ctx: Pick<Context<object>, 'sleep'>): WatchSources {
    const { system, breakers } = this.#lease
    if (!this.#isWatched) {
      const feed = actor(this.#feed, (own) => {
        own.register(this.#feed)
        return { $changed: ([shard, revision]) => this.#changed(shard, revision) }
      })
      system.spawn(feed, { name: `keyspace-feed-${this.#space.name}`, supervise: alwaysResume })
    }
    this.#isWatched = true
    /** The watcher asks again after null. The breakers have logged the error. */
    const orNull = <T>(answer: Promise<T>): Promise<T | null> =>
      answer.catch(() => ctx.sleep(RETRY_MS).then(() => null))
    const revisionAt = async (shard: number, callMs: number): Promise<number> => {
      const timeUs = this.#lease.databaseUs(callMs)
      if (timeUs === null) throw this.#space.unavailable()
      return breakers.call('revisionAt', (database) => database.revisionAt(this.#space.id, shard, timeUs))
    }
    return {
      map: null,
      update() {},
      meet() {},
      setReachable() {},
      hasEnded: () => false,
      isHere: () => false,
      changes: ({ shard, ...request }) => orNull(this.#changes(shard, request)),
      rows: (shard, listing) => orNull(this.#reads.list(shard, listing)),
      revisionAt: (shard, callMs) => orNull(revisionAt(shard, callMs)),
      sourceOf: async () => null,
    }
  }

  /** Queries only a shard whose latest known revision differs from the cursor. Without changes it answers at the next heartbeat. */
  async #changes(shard: number, request: ChangesRequest): Promise<Changes> {
    const { revision, next } = this.#heads.get(shard) ?? this.#changed(shard, null)
    if (revision !== request.after) {
      const answer = await this.#lease.breakers.call('changes', (database) =>
        database.changes(this.#space.id, shard, request, MAX_CHANGES_BYTES),
      )
      if ('tooOld' in answer || answer.next !== request.after) return answer
    }
    await next
    return { changes: [], next: request.after, isLast: true }
  }

  #changed(shard: number, revision: number | null): Head {
    this.#heads.get(shard)?.wake()
    const { promise: next, resolve: wake } = Promise.withResolvers<void>()
    const head = { revision, next, wake }
    this.#heads.set(shard, head)
    return head
  }
}
