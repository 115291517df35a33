import { type Actor, actor, alwaysResume, type Context, type Protocol, protocol, type Ref, relayed } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal/kernel'
import { patiently } from '@troupe/core/internal/network'
import { retry } from '@troupe/core/internal/operations'
import { type RaftGroup, raft, raftGroup } from '@troupe/strategies/consensus'
import type { RowAnswer, RowOperation, RowQuery, RowResult } from '../../../rows/operations.ts'
import type { GroupClient } from '../../../shards/group-client.ts'
import type { RowsCopyOptions } from '../replication.ts'
import { type MergeConflict, type MergeOperation, MultiWriterRows, type SentPage } from './machine.ts'
import type { MergeRule } from './merge.ts'

/** The messages between replicas. */
export interface Writer extends GroupClient<RowOperation, RowResult, RowQuery, RowAnswer> {
  /** Returns the name of this replica, and the position up to which it has the caller's changes. */
  $meet: (replica: string) => Meeting
  /** Merges changes. Returns when they are stored. */
  $merge: (page: SentPage & { readonly from: string }) => void
  /** Asks for all rows, including those that came from the caller. */
  $resend: (to: Ref<Writer>) => void
  $status: () => WriterStatus
}

export interface Meeting {
  readonly copy: string
  readonly received: number
}

export interface WriterStatus {
  readonly copy: string
  /** The position of its last change. */
  readonly place: number
  /** The number of this replica's changes that each reachable replica lacks, by name. */
  readonly lags: Readonly<Record<string, number>>
}

interface Inner extends Writer {
  $loaded: () => void
  $joined: () => void
  $ended: () => void
  $writers: (refs: readonly Ref<Writer>[]) => void
  $met: (met: { readonly ref: Ref<Writer>; readonly meeting: Meeting }) => void
  $push: () => void
}

type Store = RaftGroup<RowOperation | MergeOperation, RowResult | readonly MergeConflict[], RowQuery, RowAnswer>

/** Another replica. */
interface Receiver {
  readonly ref: Ref<Writer>
  /** Null if the receiver also needs the changes that came from it. */
  readonly copy: string | null
  /** The position of the last local change that the receiver has. */
  sent: number
}

interface Peer extends Receiver {
  readonly copy: string
  isBusy: boolean
}

/** The pause after a failed request. */
const DELAY_MS = 200
/** Long enough for a slow disk. */
const MERGE_MS = 10_000
const MAX_MERGE_MS = 40_000
/** The timeout for the last changes of a replica that is being removed. */
const FLUSH_MS = 3_000

export function writerProtocol(group: string): Protocol<Writer> {
  return protocol<Writer>(`keyspace-writer/${group}`)
}

/** The replicas that have the data of their group. */
export function completeWriterProtocol(group: string): Protocol<Writer> {
  return protocol<Writer>(`keyspace-complete-writer/${group}`)
}

/** A replica that accepts writes independently, and exchanges them with the others. */
export function writer(
  options: RowsCopyOptions,
  rule: MergeRule,
  report: ((conflict: MergeConflict) => void) | null,
): Actor<Writer> {
  const { group, id, machine, onLeader, joined = Promise.resolve() } = options
  const token: Protocol<Inner> = { id: writerProtocol(group).id }
  return actor(
    token,
    (ctx) => {
      let rows!: MultiWriterRows
      const make = (): MultiWriterRows => {
        rows = new MultiWriterRows(machine(), id, rule, () => exchange.wake())
        return rows
      }
      const store = ctx.spawn(storeOf(options, make), { name: 'store' })
      const exchange = new Exchange(ctx, id, () => rows)
      ctx.watch(store, '$ended')
      ctx.task(async () => {
        const load = (): Promise<unknown> => store.ask('read', { kind: 'load' })
        await retry(ctx, load, { what: 'cannot load the rows of a replica', delayMs: DELAY_MS })
        ctx.self.tell('$loaded')
      })
      ctx.onStop(() => exchange.flush())
      return {
        write: () => ctx.forward(store),
        read: () => ctx.forward(store),
        staleRead: () => ctx.forward(store),
        // The storage is corrupt: the keyspace rebuilds the replica.
        $ended: () => ctx.stop(),
        $loaded: () => {
          exchange.loaded()
          ctx.register(token)
          ctx.subscribe<Writer>(writerProtocol(group), '$writers')
          void joined.then(() => ctx.signal.aborted || ctx.self.tell('$joined'))
        },
        $joined: () => {
          ctx.register(completeWriterProtocol(group) as Protocol<Inner>)
          // Each replica deletes its own expired rows.
          onLeader?.(id)
        },
        $writers: (refs) => exchange.update(refs),
        $met: ({ ref, meeting }) => exchange.meet(ref, meeting),
        $meet: (replica) => ({ copy: id, received: rows.receivedFrom(replica) }),
        $merge: (page) => {
          const reply = ctx.reply<void>()
          const operation: MergeOperation = { kind: 'merge', ...page, nowMs: ctx.clock.wall() }
          store.ask('write', operation, { timeoutMs: MAX_MERGE_MS }).then(
            (conflicts) => {
              if (report !== null) for (const conflict of conflicts as readonly MergeConflict[]) report(conflict)
              reply.resolve()
            },
            (error) => reply.reject(relayed(error)),
          )
          return reply
        },
        $resend: (to) => exchange.resend(to),
        $push: () => exchange.push(),
        $status: () => exchange.status(),
      }
    },
    { supervise: alwaysResume },
  )
}

interface HandOver {
  $writers: (refs: readonly Ref<Writer>[]) => void
  $ended: () => void
}

/**
 * Sends the stored changes of a removed replica to any live replica, and stops. The receiver does the same if it is removed later.
 * This actor accepts no changes, so two removed replicas never rely on each other.
 */
export function handOver(options: RowsCopyOptions, rule: MergeRule): Actor<HandOver> {
  const { group, id, machine } = options
  return actor(
    protocol<HandOver>('keyspace-hand-over'),
    (ctx) => {
      let rows!: MultiWriterRows
      let writers: readonly Ref<Writer>[] = []
      const make = (): MultiWriterRows => (rows = new MultiWriterRows(machine(), id, rule, () => {}))
      const store = ctx.spawn(storeOf(options, make), { name: 'store' })
      const sendAll = async (): Promise<void> => {
        while (writers.length === 0) await ctx.sleep(DELAY_MS)
        const ref = writers[ctx.random.below(writers.length)]!
        const before = rows
        await ctx.ask(store, 'read', { kind: 'load' })
        const { copy: replica, received } = await ctx.ask(ref, '$meet', id)
        const heir: Receiver = { ref, copy: replica, sent: received }
        while (!ctx.signal.aborted && (await sendPage(rows, id, heir, MERGE_MS)));
        // A store that has restarted meanwhile may not have applied its whole log.
        if (rows !== before) await sendAll()
      }
      ctx.watch(store, '$ended')
      ctx.subscribe(writerProtocol(group), '$writers', { reachable: true })
      ctx.task(async (signal) => {
        await retry(ctx, sendAll, { what: 'cannot hand over the writes of a removed replica', delayMs: DELAY_MS })
        if (!signal.aborted) ctx.stop()
      })
      return {
        $writers: (refs) => {
          writers = refs
        },
        // The storage is corrupt.
        $ended: () => ctx.stop(),
      }
    },
    { supervise: alwaysResume },
  )
}

export function storeName(group: string, replica: string): string {
  return `${group}/${replica}`
}

/** Each replica stores its rows in a single-member Raft group, which provides a log, snapshots and sessions. */
function storeOf({ group, id, storage }: RowsCopyOptions, make: () => MultiWriterRows): Actor<Store> {
  const store: Protocol<Store> = raftGroup(storeName(group, id))
  // Without followers no heartbeat waits behind an operation, so it may be as large as a message.
  const maxOperationBytes = 16 * 1024 * 1024
  return raft(store, make, {
    id,
    members: [id],
    isNewId: true,
    maxOperationBytes,
    ...(storage === null ? { inMemory: true } : { storage }),
  })
}

/** @returns false if there was nothing to send */
async function sendPage(rows: MultiWriterRows, from: string, peer: Receiver, waitMs: number): Promise<boolean> {
  const page = rows.changesFor(peer.copy, peer.sent)
  if (page.next === peer.sent) return false
  if (page.entries.length > 0)
    await patiently(peer.ref, waitMs, (options) => peer.ref.ask('$merge', { from, ...page }, options))
  peer.sent = page.next
  return true
}

/** Sends the changes of a replica to each peer, at that peer's pace. */
class Exchange {
  readonly #ctx: Context<Inner>
  readonly #replica: string
  readonly #rows: () => MultiWriterRows
  /** By ref id. */
  readonly #peers = new Map<string, Peer>()
  #known = new Set<string>()
  #isAwake = false
  /** The position of the last change that the storage had at the start. */
  #loadedPlace = 0
  /** The replicas that it has met since the start. */
  readonly #met = new Set<string>()

  constructor(ctx: Context<Inner>, replica: string, rows: () => MultiWriterRows) {
    this.#ctx = ctx
    this.#replica = replica
    this.#rows = rows
  }

  loaded(): void {
    this.#loadedPlace = this.#rows().place
  }

  update(refs: readonly Ref<Writer>[]): void {
    const present = new Set(refs.map(({ id }) => id))
    for (const id of this.#peers.keys()) if (!present.has(id)) this.#peers.delete(id)
    const before = this.#known
    this.#known = present
    for (const ref of refs)
      if (ref.id !== this.#ctx.self.id && !before.has(ref.id)) this.#ctx.task(() => this.#introduce(ref))
  }

  async #introduce(ref: Ref<Writer>): Promise<void> {
    const meeting = await this.#retry('meet', ref, () => ref.ask('$meet', this.#replica))
    if (meeting !== null) this.#ctx.self.tell('$met', { ref, meeting })
  }

  /** Repeats a request for as long as its replica is listed. */
  #retry<T>(what: string, ref: Ref<Writer>, request: () => Promise<T>): Promise<T | null> {
    const isOver = (): boolean => this.#ctx.signal.aborted || !this.#known.has(ref.id)
    return retry(this.#ctx, request, {
      what: `cannot ${what} the replica at ${ref.address}`,
      delayMs: DELAY_MS,
      isOver,
    })
  }

  meet(ref: Ref<Writer>, { copy: replica, received }: Meeting): void {
    if (!this.#known.has(ref.id)) return
    // New changes then reuse positions that the peer counts as received.
    const hasLostChanges = !this.#met.has(replica) && received > this.#loadedPlace
    this.#met.add(replica)
    if (hasLostChanges) {
      this.#ctx.log.warn(`this replica has lost writes that it had sent to ${ref.address}, so both exchange all rows`)
      ref.tell('$resend', this.#ctx.self)
    }
    this.#peers.set(ref.id, { ref, copy: replica, sent: hasLostChanges ? 0 : received, isBusy: false })
    this.push()
  }

  resend(ref: Ref<Writer>): void {
    const receiver: Receiver = { ref, copy: null, sent: 0 }
    const sendAll = async (): Promise<void> => {
      while (await sendPage(this.#rows(), this.#replica, receiver, MAX_MERGE_MS));
    }
    this.#ctx.task(() => this.#retry('send all rows to', ref, sendAll))
  }

  /** Schedules a send, so that the changes queued until then go together. */
  wake(): void {
    if (this.#isAwake || this.#ctx.signal.aborted) return
    this.#isAwake = true
    this.#ctx.self.tell('$push')
  }

  push(): void {
    this.#isAwake = false
    for (const peer of this.#peers.values()) if (!peer.isBusy) this.#ctx.task(() => this.#send(peer))
  }

  async #send(peer: Peer): Promise<void> {
    let timeoutMs = MERGE_MS
    const sendAll = async (): Promise<void> => {
      try {
        while (await sendPage(this.#rows(), this.#replica, peer, timeoutMs)) timeoutMs = MERGE_MS
      } catch (error) {
        // The disk of the peer may be too slow for one page.
        timeoutMs = backoffMs(timeoutMs, MAX_MERGE_MS)
        throw error
      }
      // In the same turn as the last page, so that a change after it starts a new send.
      peer.isBusy = false
    }
    peer.isBusy = true
    await this.#retry('send changes to', peer.ref, sendAll)
  }

  status(): WriterStatus {
    const { place } = this.#rows()
    return {
      copy: this.#replica,
      place,
      lags: Object.fromEntries([...this.#peers.values()].map(({ copy: replica, sent }) => [replica, place - sent])),
    }
  }

  /** Sends the last changes before this replica stops, because its node may be about to end. */
  async flush(): Promise<void> {
    // The changes stay in the log, from which a restart or the handover sends them.
    const failed = (error: unknown): void => this.#ctx.log.debug('cannot send the last changes to a replica', error)
    await Promise.all([...this.#peers.values()].map((peer) => this.#finish(peer).catch(failed)))
  }

  async #finish(peer: Peer): Promise<void> {
    while (await sendPage(this.#rows(), this.#replica, peer, FLUSH_MS));
  }
}
