import { type ActorSystem, type AskOptions, type Disk, InvalidOptionError, type Ref } from '@troupe/core'
import { checkOptions, is, promiseAnswer } from '@troupe/core/internal/kernel'
import type { BuiltInReplication } from '@troupe/strategies/internal'
import { capacity } from '../embedded/capacity/capacity.ts'
import type { Replication } from '../embedded/replication/replication.ts'
import { HELD_MS, localData } from '../local/local-data.ts'
import {
  type KeyspaceFolderError,
  type KeyspaceOptionsError,
  RevisionConflictError,
  reasonOf,
  unwrapped,
} from '../rows/errors.ts'
import type {
  ColumnValue,
  DeleteRequest,
  KeyspaceMessages,
  KeyspacePage,
  PageRequest,
  PutRequest,
  Row,
  Versioned,
} from '../rows/keyspace-messages.ts'
import { withoutPrefix } from '../rows/limits.ts'
import type { Partition } from '../rows/partition.ts'
import type { RowStore } from '../rows/table.ts'
import type { KeyspaceStatus, Operations } from '../shards/status.ts'
import { MergedListing } from './client/merged-listing.ts'
import { Updates } from './client/updates.ts'
import type { Watch } from './watch/watch.ts'
import type { KeyChange, WatchRequest } from './watch/watcher.ts'

/** `disk`, `rows`, `replaceAfterMs` and the number of replicas default to those of the node's `store`. */
export interface KeyspaceOptions {
  /** Assigns keys to shards. Default `new ByHash()`. */
  readonly partition?: Partition
  /**
   * The replication strategy of each shard. Default `new Majority({ copies: 3 })`: on five nodes, the data then survives one node
   * failure, and another one a few seconds later.
   */
  readonly replicate?: Replication | BuiltInReplication
  /**
   * Overrides the disk of the `store`. Without either, the type needs `inMemory`, except on virtual time.
   *
   * Never start a node with an old copy of its data folder. Unless a running node remembers the newer state of that folder, the
   * outdated node can form a quorum with a lagging replica. Acknowledged writes are then lost, and any replica that stored them
   * logs an error.
   */
  readonly disk?: Disk
  /** Keeps this type in memory on purpose, even if the store has a disk. Its data is lost when all nodes stop. */
  readonly inMemory?: boolean
  /** The storage of the rows. Default: the option of `store`. */
  readonly rows?: RowStore | 'memory'
  /** Whether this node holds replicas. Default true; false for a node that only uses the keyspace. */
  readonly holdsCopies?: boolean
  /** The minimum number of shards. Default 4, and 16 with an engine, which never changes it. */
  readonly shards?: number
  /** A shard is split when its keys and values exceed this size. Default 64 MiB. */
  readonly maxShardBytes?: number
  /**
   * How long a node with a disk may be offline before its replicas are rebuilt on other nodes. Default 90 s. If a node starts
   * with an empty data folder meanwhile, the wait is at most 10 s.
   */
  readonly replaceAfterMs?: number
}

/** Options of a write. */
export interface PutOptions extends AskOptions {
  /** The revision that the key must have now; 0 if it must not exist. Default: any. */
  readonly revision?: number
  /** The key is deleted after this time. Default: never. */
  readonly ttlMs?: number
}

export interface KeyRange {
  /** Only keys that start with this prefix. Cannot be combined with `start` or `end`. Default: all keys. */
  readonly prefix?: string | undefined
  /** The first key, inclusive. Default: unbounded. */
  readonly start?: string | undefined
  /** The end key, exclusive. Default: unbounded. */
  readonly end?: string | undefined
}

export interface ListOptions extends KeyRange, AskOptions {
  /** The maximum number of rows. Default: all. */
  readonly limit?: number
  /** Lists the last key first. Default false. */
  readonly reverse?: boolean
  /** Only rows with this value in the `ByColumn` column. Default: all. */
  readonly column?: ColumnValue
  /** Only these columns of `ColumnGroups`. Default: all. */
  readonly columns?: readonly string[]
}

export interface WatchOptions extends KeyRange {
  /** Whether the current rows are delivered first, as changes. Default false. */
  readonly initial?: boolean
  /** Continues after a `position()` of an earlier watch of the same keys, on any node. Then `initial` has no effect. */
  readonly after?: string | undefined
  /**
   * Called when changes were lost, usually because this node was unreachable or `after` is too old. All current rows follow:
   * discard the rows that are not delivered again. Default: a warning in the log.
   *
   * A shard retains its last 10,000 changes, up to 8 MiB. After a merge, the old shard's changes stay in memory for 10 minutes.
   * The rows are also resent if the `after` position predates a restore, or was taken during the initial listing. A `MultiWriter`
   * watch resends the rows whenever it switches replicas.
   */
  readonly onLost?: () => void
  /** Called when the watch has ended, because this node has a wrong folder or wrong options. Default: an error in the log. */
  readonly onError?: (error: KeyspaceFolderError | KeyspaceOptionsError) => void
}

export interface GetOptions extends AskOptions {
  /** Only these columns of `ColumnGroups`. Default: all. */
  readonly columns?: readonly string[]
}

/** The number of rows in a page. */
const PAGE_ROWS = 1_000

/** The time for the nodes to discover each other and place the first replicas. */
const FIRST_MS = 60_000

/** The parts of a keyspace on this node. */
export interface Parts<V> {
  readonly system: ActorSystem
  readonly operations: Operations
  readonly watch: (request: WatchRequest<V>) => Watch
  /** Whether the first shards exist. */
  readonly isReady: () => boolean
  /** Whether queued updates may share a write. */
  readonly sharesUpdates: boolean
}

/** Typed rows that all nodes of a cluster share. */
export class Keyspace<V> {
  readonly name: string
  /** Accepts the same requests as messages, for a balancer, a cache or another actor in front of the keyspace. */
  readonly ref: Ref<KeyspaceMessages<V>>
  readonly #parts: Parts<V>
  readonly #updates: Updates<V>
  readonly #holds: ReadonlySet<object>

  constructor(name: string, ref: Ref<KeyspaceMessages<V>>, parts: Parts<V>) {
    this.name = name
    this.ref = ref
    this.#parts = parts
    this.#holds = parts.system.extension(localData).holds
    this.#updates = new Updates(parts.system, this, parts.sharesUpdates)
  }

  /** The first requests wait longer: the other nodes may still be starting. */
  #withStartTimeout(options: AskOptions): AskOptions {
    if (this.#holds.size > 0) return { timeoutMs: HELD_MS, ...options }
    return this.#parts.isReady() ? options : { timeoutMs: FIRST_MS, ...options }
  }

  /** Rejects with the keyspace's own error. As with an ask, a failure that is not awaited logs a warning. */
  #answer<T>(name: string, request: () => Promise<T>): Promise<T> {
    return promiseAnswer(this.ref, this.#parts.system, name, (resolve, reject) => {
      request().then(resolve, (error) => reject(reasonOf(error)))
    }) as Promise<T>
  }

  /**
   * Stores a value.
   *
   * @returns its revision. Rejects with {@link RevisionConflictError}, {@link KeyspaceLimitError} or {@link AskError}
   */
  put(key: string, value: V, options: PutOptions = {}): Promise<number> {
    const { revision, ttlMs, ...ask } = options
    const change = { key, value, ...(revision !== undefined && { revision }), ...(ttlMs !== undefined && { ttlMs }) }
    return this.#answer('put', () => this.ref.ask('put', change, this.#withStartTimeout(ask)))
  }

  /** @returns undefined if the key does not exist */
  get(key: string, { columns, ...options }: GetOptions = {}): Promise<Versioned<V> | undefined> {
    const request = columns === undefined ? key : { key, columns }
    return this.#answer('get', () => this.ref.ask('get', request, this.#withStartTimeout(options)))
  }

  /** @returns whether the key existed */
  delete(key: string, options: Omit<PutOptions, 'ttlMs'> = {}): Promise<boolean> {
    const { revision, ...ask } = options
    const change = { key, ...(revision !== undefined && { revision }) }
    return this.#answer('delete', () => this.ref.ask('delete', change, this.#withStartTimeout(ask)))
  }

  /**
   * Reads a value, transforms it and writes it back. After a concurrent write to the key, `change` is called again. Updates of one
   * key on this node run in order, and queued updates share one write. `timeoutMs` limits each step: the wait in the queue, the
   * read and the write.
   *
   * Queued updates share a read and a write only if they have the same `timeoutMs`, and never with `ByColumn`, `ColumnGroups` or
   * `Voting`. An update that times out in the queue is an exception to the order.
   *
   * @param change returns the new value; undefined deletes the key
   * @returns the new value
   */
  update(
    key: string,
    change: (value: V | undefined) => V | undefined,
    options: GetOptions = {},
  ): Promise<V | undefined> {
    return this.#answer('update', () => this.#updates.run(key, change, options))
  }

  /** Applies several changes atomically. All keys must be in one shard. @returns the new revision */
  batch(changes: readonly (PutRequest<V> | DeleteRequest)[], options: AskOptions = {}): Promise<number> {
    return this.#answer('batch', () => this.ref.ask('batch', changes, this.#withStartTimeout(options)))
  }

  /**
   * Watches a range of keys. Each change is delivered once, and the changes of a key in order. The watch gets every change made
   * after the call, and may get some of the latest earlier ones.
   *
   * @param range a key prefix, or a start and an end
   * @param onChange called on this node for each change
   * @returns a handle that ends the watch and reports its position
   * @throws {InvalidOptionError} for a keyspace with `ByColumn` or `ColumnGroups`, and for a position of other keys
   */
  watch(range: string | WatchOptions, onChange: (change: KeyChange<V>) => void): Watch {
    const options: WatchOptions = withoutPrefix('watch', range)
    checkOptions('watch', options, {
      prefix: is.anything,
      start: is.anything,
      end: is.anything,
      initial: is.boolean,
      after: is.string,
      onLost: is.function,
      onError: is.function,
    })
    const { start = '', end = null, initial = false, after = null, onLost = null, onError = null } = options
    return this.#parts.watch({ start, end, initial, after, onLost, onError, onChange })
  }

  /** The nodes, and how many replicas are missing or rebalancing, as seen by this node. */
  status(options: AskOptions = {}): Promise<KeyspaceStatus> {
    return this.#parts.operations.status(options)
  }

  /**
   * Moves all replicas of a node to other nodes. Resolves when the decision is committed; `status` shows the progress.
   *
   * A node with a disk stays drained if it restarts within `replaceAfterMs`. A drained node's last log file may still contain
   * rows. While another node is absent, a drain can finish only with `Majority` or `Voting`.
   *
   * @param node the node's `id` in `status`
   * @returns rejects with {@link InvalidOptionError} for an unknown id, and with {@link KeyspaceUnavailableError}
   */
  drain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#parts.operations.drain(node, options)
  }

  /** Reverts `drain`: the node gets its share of the replicas again. */
  undrain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#parts.operations.undrain(node, options)
  }

  /**
   * Lists rows in key order, by UTF-16 code units. A key that exists throughout the listing is listed once. A key that changes
   * meanwhile may have its old or its new value.
   *
   * @param range a key prefix, or a start and an end
   */
  async *list(range: string | ListOptions = {}): AsyncGenerator<Row<V>, void, undefined> {
    const {
      start = '',
      end,
      limit = Infinity,
      reverse = false,
      column,
      columns,
      ...ask
    }: Omit<ListOptions, 'prefix'> = withoutPrefix('list', range)
    const first = { start, end: end ?? null, reverse, limit: PAGE_ROWS }
    let next: PageRequest | null = {
      ...first,
      ...(column !== undefined && { column }),
      ...(columns !== undefined && { columns }),
    }
    const merged = new MergedListing(this.#parts.system.extension(capacity).budget)
    try {
      for (let left = limit; next !== null && left > 0;) {
        const page: KeyspacePage<V> = await unwrapped(
          this.ref.ask('page', { ...next, merged, limit: Math.min(left, PAGE_ROWS) }, this.#withStartTimeout(ask)),
        )
        for (const row of page.rows) yield row
        left -= page.rows.length
        next = page.next
      }
    } finally {
      merged.close()
    }
  }
}
