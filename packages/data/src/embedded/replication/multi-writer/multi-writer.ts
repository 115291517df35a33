import type { Actor, ActorSystem, Ref } from '@troupe/core'
import { checkOptions, is, nodeOf } from '@troupe/core/internal/kernel'
import { withLag } from '@troupe/core/internal/network'
import type { Guarantee } from '@troupe/strategies/replication'
import type { RowsClient } from '../../../shards/group-client.ts'
import { hasReached } from '../catch-up.ts'
import type { Replication, ReplicationProgress, RowsCopyOptions } from '../replication.ts'
import { writerClient } from './client.ts'
import { type MergeConflict, OwnRevisions } from './machine.ts'
import { lastWriter, type MergeRule, mergedBy } from './merge.ts'
import { handOver, storeName, type Writer, type WriterStatus, writer, writerProtocol } from './replica.ts'

const STATUS_MS = 1_000

export interface MultiWriterOptions<V> {
  /** The number of replicas of each row. Default 3. */
  readonly copies?: number
  /**
   * Merges values that were written concurrently on several replicas: `lastWriter()`, `counters()`, `sets()`, or a function that
   * gets the earlier value first. A function must give the same result in any merge order. Default `lastWriter()`.
   */
  readonly merge?: MergeRule | ((earlier: V, later: V, key: string) => V)
  /** Called for each conflict, on each node whose replica detects it. */
  readonly onConflict?: (conflict: MergeConflict) => void
}

/**
 * Every replica accepts writes immediately, even during a partition. The replicas exchange their writes and converge. Revisions and
 * conditions of `put` are local to the replica that answers. A write fails if its replica is lost before it answers, because the
 * write may have been applied.
 *
 * Requests other than writes are retried on another replica. If a node is absent for longer than `replaceAfterMs`, its replicas
 * are replaced. When the node returns with its data, its old replicas first send their writes to the other replicas.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export class MultiWriter<V = unknown> implements Replication {
  readonly name: string
  readonly guarantee: Guarantee = {
    acknowledged: 'One replica has stored the write, and sends it to the others asynchronously.',
    reads: 'A read returns the writes that one replica has received. Connected replicas converge to the same values.',
    losesWhen: 'The acknowledging replica loses its storage before another replica has received the write.',
  }
  readonly copies: number
  readonly neededCopies = 1
  readonly hasFixedShards = true
  readonly #rule: MergeRule
  readonly #report: ((conflict: MergeConflict) => void) | null

  constructor(options: MultiWriterOptions<V> = {}) {
    checkOptions('MultiWriter', options, { copies: is.integer(1, 9), merge: isRule, onConflict: is.function })
    const { copies = 3, merge = lastWriter(), onConflict = null } = options
    const rule = typeof merge === 'function' ? mergedBy(merge as (earlier: unknown, later: unknown) => unknown) : merge
    this.name = `multi-writer/${rule.name}`
    this.copies = copies
    this.#rule = rule
    this.#report = onConflict
  }

  copy(options: RowsCopyOptions): Actor<RowsClient> {
    return writer(options, this.#rule, this.#report)
  }

  handOver(options: RowsCopyOptions): Actor<object> {
    return handOver(options, this.#rule)
  }

  revisionOf(replica: string, revision: number): number {
    return new OwnRevisions(replica).tagged({ revision }).revision
  }

  logOf(group: string, replica: string): string {
    return storeName(group, replica)
  }

  client(group: string): Actor<RowsClient> {
    return writerClient(group)
  }

  writers(system: ActorSystem, group: string): readonly Ref<Writer>[] {
    return system.findAll(writerProtocol(group))
  }

  /** A removed replica sends the rest of its changes to the others. */
  async settle(system: ActorSystem, group: string, wanted: readonly string[]): Promise<boolean> {
    const statuses = await Promise.all(this.writers(system, group).map(statusOf))
    const areCurrent = wanted.map((replica) => hasChangesOf(statuses, replica, system, group))
    return areCurrent.every(Boolean) && wanted.every((one) => statuses.some(({ copy }) => copy === one))
  }

  async hasCaughtUp(system: ActorSystem, group: string, replica: string): Promise<boolean> {
    const isReachable = (ref: Ref<Writer>): boolean =>
      system.members.every(({ uid, reachable }) => reachable || uid !== nodeOf(ref))
    const writers = this.writers(system, group).filter(isReachable)
    return hasChangesOf(await Promise.all(writers.map(statusOf)), replica, system, group)
  }

  async progress(system: ActorSystem, group: string): Promise<ReplicationProgress | null> {
    const local = this.writers(system, group).find((ref) => nodeOf(ref) === system.uid)
    return local === undefined ? null : progressOf(await statusOf(local))
  }
}

function isRule(value: unknown): string | null {
  if (typeof value === 'function') return null
  return is.objectWith('lastWriter(), counters(), sets() or a function', 'merged')(value)
}

function statusOf(writer: Ref<Writer>): Promise<WriterStatus> {
  return writer.ask('$status', undefined, { timeoutMs: withLag(writer, STATUS_MS) })
}

function progressOf({ place, lags }: WriterStatus): ReplicationProgress {
  const reached = Object.entries(lags).map(([replica, lag]) => [replica, place - lag])
  return { position: place, reached: Object.fromEntries(reached) }
}

/** Whether a replica has the changes of all these sources. Each of them is observed, so that their rounds run together. */
function hasChangesOf(sources: readonly WriterStatus[], replica: string, system: ActorSystem, group: string): boolean {
  const hasChanges = (source: WriterStatus): boolean => {
    if (source.copy === replica) return true
    const { position, reached } = progressOf(source)
    const own = reached[replica]
    if (own === undefined) return false
    return hasReached(system, `${group}/${replica}/${source.copy}`, position, own)
  }
  return sources.map(hasChanges).every(Boolean)
}
