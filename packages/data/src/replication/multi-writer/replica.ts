import { type Actor, actor, alwaysResume, type Context, type Protocol, protocol, type Ref, relayed } from '@troupe/core'
import { type RaftGroup, raft, raftGroup } from '@troupe/strategies/consensus'
import type { RowAnswer, RowOperation, RowQuestion, RowResult } from '../../rows/operations.ts'
import type { GroupClient, RowsCopyOptions } from '../replication.ts'
import { type MergeConflict, type MergeOperation, MultiWriterRows, type SentPage } from './machine.ts'
import type { MergeRule } from './merge.ts'

/** The messages of copies to each other. */
export interface Writer extends GroupClient<RowOperation, RowResult, RowQuestion, RowAnswer> {
  /** Returns the name of this copy, and how far it has the changes of another one. */
  $meet: (copy: string) => Meeting
  /** Adds changes. Returns when they are in the storage. */
  $merge: (page: SentPage & { readonly from: string }) => void
  $status: () => WriterStatus
}

export interface Meeting {
  readonly copy: string
  readonly received: number
}

export interface WriterStatus {
  readonly copy: string
  /** How many of its changes another copy lacks, by the name of that copy. Only those that can be reached. */
  readonly lags: Readonly<Record<string, number>>
}

interface Inner extends Writer {
  $load: () => void
  $loaded: () => void
  $ended: () => void
  $introduce: (ref: Ref<Writer>) => void
  $writers: (refs: readonly Ref<Writer>[]) => void
  $met: (met: { readonly ref: Ref<Writer>; readonly meeting: Meeting }) => void
  $push: () => void
}

type Store = RaftGroup<RowOperation | MergeOperation, RowResult | readonly MergeConflict[], RowQuestion, RowAnswer>

/** Another copy. */
interface Receiver {
  readonly ref: Ref<Writer>
  readonly copy: string
  /** The place of the last change here that it has. */
  sent: number
}

interface Peer extends Receiver {
  isBusy: boolean
}

const RETRY_MS = 200
/** Enough for a slow disk. */
const MERGE_MS = 10_000
/** The last changes of a copy that has to go. */
const FLUSH_MS = 3_000

export function writerProtocol(group: string): Protocol<Writer> {
  return protocol<Writer>(`keyspace-writer/${group}`)
}

/** A copy that takes writes by itself, and exchanges them with the others. */
export function writer(
  options: RowsCopyOptions,
  rule: MergeRule,
  report: ((conflict: MergeConflict) => void) | null,
): Actor<Writer> {
  const { group, id, machine, onLeader } = options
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
      ctx.self.tell('$load')
      ctx.onStop(() => exchange.flush())
      return {
        write: () => ctx.forward(store),
        read: () => ctx.forward(store),
        staleRead: () => ctx.forward(store),
        $load: () =>
          void store.ask('read', { kind: 'load' }).then(
            () => ctx.self.tell('$loaded'),
            () => !ctx.signal.aborted && ctx.after(RETRY_MS, '$load'),
          ),
        // Its storage is damaged: the keyspace makes another copy.
        $ended: () => ctx.stop(),
        $introduce: (ref) => exchange.introduce(ref),
        $loaded: () => {
          ctx.register(token)
          ctx.subscribe<Writer>(writerProtocol(group), '$writers')
          // Each copy deletes its expired rows by itself.
          onLeader?.(id)
        },
        $writers: (refs) => exchange.update(refs),
        $met: ({ ref, meeting }) => exchange.meet(ref, meeting),
        $meet: (copy) => ({ copy: id, received: rows.receivedFrom(copy) }),
        $merge: (page) => {
          const reply = ctx.reply<void>()
          const operation: MergeOperation = { kind: 'merge', ...page, nowMs: ctx.clock.wall() }
          store.ask('write', operation, { timeoutMs: MERGE_MS }).then(
            (conflicts) => {
              if (report !== null) for (const conflict of conflicts as readonly MergeConflict[]) report(conflict)
              reply.resolve()
            },
            (error) => reply.reject(relayed(error)),
          )
          return reply
        },
        $push: () => exchange.push(),
        $status: () => exchange.status(),
      }
    },
    { supervise: alwaysResume },
  )
}

interface HandOver {
  $attempt: () => Promise<void>
  $writers: (refs: readonly Ref<Writer>[]) => void
  $ended: () => void
}

/**
 * Sends the stored changes of a removed copy to any present one, and ends. The receiver does the same if it is removed
 * later. This actor accepts no changes, so two removed copies never rely on each other.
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
      const sendAll = async (ref: Ref<Writer>): Promise<boolean> => {
        const before = rows
        await ctx.ask(store, 'read', { kind: 'load' })
        const { copy, received } = await ctx.ask(ref, '$meet', id)
        const heir: Receiver = { ref, copy, sent: received }
        while (!ctx.signal.aborted && (await sendPage(rows, id, heir, MERGE_MS)));
        // A store that has restarted meanwhile may not have applied its whole log.
        return rows === before
      }
      ctx.watch(store, '$ended')
      ctx.subscribe(writerProtocol(group), '$writers', { reachable: true })
      ctx.self.tell('$attempt')
      return {
        $attempt: async () => {
          const ref = writers[ctx.random.below(Math.max(1, writers.length))]
          const failed = (error: unknown): boolean => {
            ctx.log.debug('retrying the handover of a removed replica', error)
            return false
          }
          const isDone = ref !== undefined && (await sendAll(ref).catch(failed))
          if (ctx.signal.aborted) return
          if (isDone) ctx.stop()
          else ctx.after(RETRY_MS, '$attempt')
        },
        $writers: (refs) => {
          writers = refs
        },
        // Its storage is damaged.
        $ended: () => ctx.stop(),
      }
    },
    { supervise: alwaysResume },
  )
}

/** Each copy keeps its rows in a group of one member, which has all that a copy needs: a log, snapshots, and sessions. */
function storeOf({ group, id, storage }: RowsCopyOptions, make: () => MultiWriterRows): Actor<Store> {
  const store: Protocol<Store> = raftGroup(`${group}/${id}`)
  return raft(store, make, { id, members: [id], isNewId: true, ...(storage !== null && { storage }) })
}

/** @returns false if there was nothing to send */
async function sendPage(rows: MultiWriterRows, from: string, peer: Receiver, timeoutMs: number): Promise<boolean> {
  const page = rows.changesFor(peer.copy, peer.sent)
  if (page.next === peer.sent) return false
  if (page.entries.length > 0) await peer.ref.ask('$merge', { from, ...page }, { timeoutMs })
  peer.sent = page.next
  return true
}

/** Sends the changes of a copy to the others, each at its own pace. */
class Exchange {
  readonly #ctx: Context<Inner>
  readonly #copy: string
  readonly #rows: () => MultiWriterRows
  /** By the id of their ref. */
  readonly #peers = new Map<string, Peer>()
  #known = new Set<string>()
  #isAwake = false

  constructor(ctx: Context<Inner>, copy: string, rows: () => MultiWriterRows) {
    this.#ctx = ctx
    this.#copy = copy
    this.#rows = rows
  }

  update(refs: readonly Ref<Writer>[]): void {
    const present = new Set(refs.map(({ id }) => id))
    for (const id of this.#peers.keys()) if (!present.has(id)) this.#peers.delete(id)
    const before = this.#known
    this.#known = present
    for (const ref of refs) if (ref.id !== this.#ctx.self.id && !before.has(ref.id)) this.introduce(ref)
  }

  introduce(ref: Ref<Writer>): void {
    if (!this.#known.has(ref.id)) return
    ref.ask('$meet', this.#copy).then(
      (meeting) => this.#ctx.self.tell('$met', { ref, meeting }),
      () => {
        if (!this.#ctx.signal.aborted) this.#ctx.after(RETRY_MS, '$introduce', ref)
      },
    )
  }

  meet(ref: Ref<Writer>, { copy, received }: Meeting): void {
    if (!this.#known.has(ref.id)) return
    this.#peers.set(ref.id, { ref, copy, sent: received, isBusy: false })
    this.push()
  }

  /** There are changes. Those that are queued now are sent together. */
  wake(): void {
    if (this.#isAwake || this.#ctx.signal.aborted) return
    this.#isAwake = true
    this.#ctx.self.tell('$push')
  }

  push(): void {
    this.#isAwake = false
    for (const peer of this.#peers.values()) if (!peer.isBusy) void this.#send(peer)
  }

  async #send(peer: Peer): Promise<void> {
    peer.isBusy = true
    try {
      while (await sendPage(this.#rows(), this.#copy, peer, MERGE_MS));
    } catch {
      if (!this.#ctx.signal.aborted) this.#ctx.after(RETRY_MS, '$push')
    } finally {
      peer.isBusy = false
    }
  }

  status(): WriterStatus {
    const { place } = this.#rows()
    return {
      copy: this.#copy,
      lags: Object.fromEntries([...this.#peers.values()].map(({ copy, sent }) => [copy, place - sent])),
    }
  }

  /** Sends the last changes before this copy ends. Without a disk nothing else has them. */
  async flush(): Promise<void> {
    await Promise.all([...this.#peers.values()].map((peer) => this.#finish(peer).catch(() => {})))
  }

  async #finish(peer: Peer): Promise<void> {
    while (await sendPage(this.#rows(), this.#copy, peer, FLUSH_MS));
  }
}
