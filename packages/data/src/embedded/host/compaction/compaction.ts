import { type ActorSystem, hash32 } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import { type Named, titleOf } from '../../../rows/errors.ts'
import { FileRows } from '../../../rows/files/file-rows.ts'
import type { RowsMachine } from '../../../rows/machine/machine.ts'
import type { RowStore } from '../../../rows/table.ts'
import type { ShardMap } from '../../../shards/shard-map.ts'
import type { KeyspaceStatus } from '../../../shards/status.ts'
import { sleep } from '../../../time/sleep.ts'
import { type Compacted, type CompactedReplica, keyspacesIn } from '../../folder/node-record.ts'
import type { Section } from '../../folder/section.ts'
import { isFileOf } from '../../replicas/replica-files.ts'
import type { LocalShard, Replicas } from '../../replicas/replicas.ts'
import { localMember, saveState } from '../../replication/consensus.ts'
import type { Identity } from '../identity/identity.ts'

/** The parts of a host that a compaction uses. */
interface Parts {
  readonly system: ActorSystem
  readonly options: Named & { readonly rows: RowStore | null }
  readonly map: { readonly saved: ShardMap | null }
  readonly identity: Identity
  readonly replicas: Replicas
  readonly report: { status(): KeyspaceStatus }
}

/** Finds the deletions that a feature has acknowledged, and carries out in the background. Each has a key. */
export interface Sweeps {
  /** Pages of keys, which include those of all pending sweeps in a shard. */
  candidates(machine: RowsMachine, wallMs: number): Iterable<readonly string[]>
  isPending(machine: RowsMachine, key: string): boolean
}

export interface CompactionResult {
  /** Whether a replica was not compacted. */
  readonly hasFailed: boolean
  /** The record that the folder saves once the log is rewritten. */
  readonly compacted: Compacted
}

const HOUR_MS = 3_600_000
/**
 * The time between two compactions. Each node adds up to an hour, which keeps the nodes apart. Deleted data must be gone after two
 * days: a reply is kept for one day before it is deleted, and the history of a row leaves with the second compaction.
 */
export const PERIOD_MS: number = 20 * HOUR_MS
/** The time between two attempts of a scheduled compaction. */
export const ATTEMPT_MS: number = 10 * 60_000
/** A sweep has stalled if no row is deleted for this long. After a failover, that of events continues within a minute. */
const STALLED_MS = 120_000
const SWEEP_POLL_MS = 200
/** Watches read the latest changes within this time. */
export const SETTLE_MS = 1_000

/**
 * Writes the files of one keyspace on this node again, without the data that was deleted or replaced. Afterwards the entries that
 * had this data are compacted, but still lie in the files of the node's log.
 */
export class Compaction {
  readonly section: Section
  readonly #host: Parts
  /** The `updates` of each machine when its files last had no deleted data. An idle replica needs no compaction. */
  readonly #cleanAt = new WeakMap<object, number>()

  constructor(host: Parts, section: Section) {
    this.#host = host
    this.section = section
  }

  get title(): string {
    return titleOf(this.#host.options)
  }

  /** The part of its period that has passed since its last compaction; 0 while it runs no replicas. */
  get progress(): number {
    const { system, identity, replicas } = this.#host
    const last = this.section.compacted
    if (last === null || identity.standing !== 'admitted' || replicas.isStarting) return 0
    // A time in the future is that of a wrong clock.
    return Math.abs(system.clock.wall() - last.atMs) / (PERIOD_MS + (hash32(identity.node) % HOUR_MS))
  }

  /** How well the cluster has the data of this keyspace: with all replicas, with a quorum of each shard, or with less. */
  get redundancy(): 'full' | 'quorum' | 'none' {
    const { isReady, missing, withoutMajority } = this.#host.report.status()
    if (!isReady || withoutMajority > 0) return 'none'
    return missing === 0 ? 'full' : 'quorum'
  }

  /** Waits until the local replicas have applied the sweeps that are pending now. @returns false if one has stalled */
  async awaitSweeps(sweeps: Sweeps): Promise<boolean> {
    const { system } = this.#host
    const pending: string[] = []
    for (const machine of this.#machines)
      for (const keys of sweeps.candidates(machine, system.clock.wall())) {
        pending.push(...keys.filter((key) => sweeps.isPending(machine, key)))
        await sleep(system, 0)
      }
    for (const key of pending) if (!(await this.#awaitSweep(sweeps, key))) return false
    return true
  }

  async #awaitSweep(sweeps: Sweeps, key: string): Promise<boolean> {
    const { system, replicas } = this.#host
    // A replica that is loading cannot tell.
    const isPending = (): boolean =>
      replicas.shards.some(({ machine }) => machine === null || sweeps.isPending(machine, key))
    let fewest = { rows: Number.POSITIVE_INFINITY, atMs: 0 }
    while (isPending()) {
      const rows = this.#machines.reduce((sum, { size }) => sum + size.rows, 0)
      if (rows < fewest.rows) fewest = { rows, atMs: system.clock.now() }
      if (system.clock.now() - fewest.atMs > STALLED_MS) return false
      await sleep(system, SWEEP_POLL_MS)
    }
    return true
  }

  get #machines(): readonly RowsMachine[] {
    return this.#host.replicas.shards.flatMap(({ machine }) => machine ?? [])
  }

  /** Waits until the replicas have all acknowledged writes. @returns their revisions by id; null if one cannot tell */
  async catchUp(): Promise<ReadonlyMap<string, number> | null> {
    const { system, replicas, identity } = this.#host
    if (identity.standing !== 'admitted' || replicas.hasLeftovers) return null
    const revisions = new Map<string, number>()
    const read = async ({ id, raftGroup }: LocalShard): Promise<void> => {
      await localMember(system, raftGroup)?.ask('followerRead', { kind: 'load' })
      const revision = replicas.shards.find((shard) => shard.id === id)?.machine?.revision
      if (revision !== undefined) revisions.set(id, revision)
    }
    const { shards } = replicas
    await Promise.all(shards.map((shard) => read(shard).catch((error) => this.#failed(error))))
    return revisions.size === shards.length ? revisions : null
  }

  /**
   * @param upTo the revisions up to which obsolete history is dropped. Default: those of the last compaction, so that a watch can
   *   still resume after hours
   */
  async run(upTo?: ReadonlyMap<string, number>): Promise<CompactionResult> {
    const { system, replicas } = this.#host
    const nowMs = system.clock.wall()
    const before = this.section.compacted
    const done: CompactedReplica[] = []
    let hasFailed = false
    for (const { id } of replicas.shards) {
      // The replicas before this one may have taken minutes.
      const shard = replicas.shards.find((one) => one.id === id)
      if (shard === undefined) continue
      const last = before?.replicas.find((replica) => replica.id === id)
      // A run that another replica has failed is repeated soon.
      const isRecent = upTo === undefined && last !== undefined && Math.abs(nowMs - last.atMs) < PERIOD_MS / 2
      // The history of a moved replica may be as old as the limit.
      const oldest = upTo?.get(id) ?? last?.revision ?? (shard.isFounder ? 0 : Number.POSITIVE_INFINITY)
      const compacted = isRecent ? last : await this.#compact(shard, oldest).catch((error) => this.#failed(error))
      hasFailed ||= compacted === null
      const kept = compacted ?? last
      if (kept !== undefined) done.push(kept)
    }
    await this.section.dropFormer()
    await this.#removeFormerRows()
    return { hasFailed, compacted: { atMs: hasFailed ? (before?.atMs ?? 0) : nowMs, replicas: done } }
  }

  /** Deletes the row files of keyspaces whose other files an operator has deleted. */
  async #removeFormerRows(): Promise<void> {
    const { options, map } = this.#host
    const { name, rows } = options
    if (!(rows instanceof FileRows)) return
    const stored = keyspacesIn(await this.section.folder.disk.list())
    await rows.remove((replica) => {
      const [keyspace = '', file = ''] = replica.split('/')
      if (rows.has(replica)) return false
      return keyspace === name ? map.saved !== null && !isFileOf(map.saved, file) : !stored.includes(keyspace)
    })
  }

  /** @returns null if it has failed */
  async #compact({ id, raftGroup, machine }: LocalShard, upTo: number): Promise<CompactedReplica | null> {
    const { system, replicas } = this.#host
    if (machine === null) return null
    const { revision, updates, files } = machine
    const compacted = { id, atMs: system.clock.wall(), revision }
    if (this.#cleanAt.get(machine) === updates) return compacted
    const isClean = machine.dropObsoleteHistory(upTo)
    const snapshot = (): Promise<boolean> => saveState(system, raftGroup)
    const isDone = await (files?.compact(snapshot) ?? snapshot())
    // A restart, or a snapshot from the leader, has brought the history back.
    if (!isDone || replicas.shards.every((shard) => shard.machine !== machine)) return null
    if (isClean) this.#cleanAt.set(machine, updates)
    return compacted
  }

  #failed(error: unknown): null {
    logRetry(this.#host.system, error, { what: `cannot compact a replica of ${this.title}`, maxDelayMs: ATTEMPT_MS })
    return null
  }
}
