import { type ActorSystem, hash32 } from '@troupe/core'
import { logRetry } from '@troupe/core/internal'
import { type Named, titleOf } from '../../../rows/errors.ts'
import type { Folder } from '../../folder/folder.ts'
import type { Compacted, CompactedReplica } from '../../folder/node-record.ts'
import type { LocalShard, Replicas } from '../../replicas/replicas.ts'
import { localMember } from '../../replication/consensus.ts'
import type { Identity } from '../identity/identity.ts'

/** The parts of a host that a compaction uses. */
interface Parts {
  readonly system: ActorSystem
  readonly options: Named
  readonly identity: Identity
  readonly replicas: Replicas
}

const HOUR_MS = 3_600_000
/**
 * With up to an hour more, which keeps the nodes apart. Deleted data must be gone after two days: a reply is kept for one day before
 * it is deleted, and the history of a row leaves with the second compaction.
 */
const PERIOD_MS = 20 * HOUR_MS
/** Longer than the largest replica takes to write its snapshot and its row file. */
const SNAPSHOT_MS = HOUR_MS
/** Watches read the latest changes, and entities delete their rows, within this time. */
export const SETTLE_MS = 1_000

/**
 * Writes the files of one keyspace on this node again, without the data that was deleted or replaced. Afterwards the entries that
 * had this data are compacted, but still lie in the files of the node's log.
 */
export class Compaction {
  readonly folder: Folder
  readonly #host: Parts

  constructor(host: Parts, folder: Folder) {
    this.#host = host
    this.folder = folder
  }

  get title(): string {
    return titleOf(this.#host.options)
  }

  /** The part of its period that has passed since its last compaction; 0 while it runs no replicas. */
  get progress(): number {
    const { system, identity, replicas } = this.#host
    const last = this.folder.compacted
    if (last === null || identity.standing !== 'admitted' || replicas.isStarting) return 0
    // A time in the future is that of a wrong clock.
    return Math.abs(system.clock.wall() - last.atMs) / (PERIOD_MS + (hash32(identity.node) % HOUR_MS))
  }

  /** Waits until the replicas have all acknowledged writes. @returns their revisions by id; null if one cannot tell */
  async catchUp(): Promise<ReadonlyMap<string, number> | null> {
    const { system, replicas, identity } = this.#host
    if (identity.standing !== 'admitted') return null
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
   * @returns what to save once the log is rewritten; null if a replica has failed
   */
  async run(upTo?: ReadonlyMap<string, number>): Promise<Compacted | null> {
    const { system, replicas } = this.#host
    const atMs = system.clock.wall()
    const earlier = new Map(this.folder.compacted?.replicas.map((replica) => [replica.id, replica]))
    const done: CompactedReplica[] = []
    let hasFailed = false
    for (const { id } of replicas.shards) {
      const last = earlier.get(id)
      // The replicas before this one may have taken minutes.
      const shard = replicas.shards.find((one) => one.id === id)
      if (shard === undefined) continue
      const compacted = await this.#compact(shard, last, upTo?.get(id) ?? last?.revision ?? 0).catch((error) =>
        this.#failed(error),
      )
      if (compacted === null) hasFailed = true
      else done.push(compacted)
    }
    await this.folder.dropFormer()
    return hasFailed ? null : { atMs, replicas: done }
  }

  async #compact(
    { id, raftGroup, machine }: LocalShard,
    last: CompactedReplica | undefined,
    upTo: number,
  ): Promise<CompactedReplica | null> {
    const member = localMember(this.#host.system, raftGroup)
    if (machine === null || member === undefined) return null
    const { revision, files } = machine
    if (last?.isClean === true && last.revision === revision) return last
    const isClean = machine.dropObsoleteHistory(upTo)
    const snapshot = (): Promise<boolean> => member.ask('$compact', undefined, { timeoutMs: SNAPSHOT_MS })
    const isDone = await (files?.compact(snapshot) ?? snapshot())
    // A restart, or a snapshot from the leader, has brought the history back.
    const isSame = this.#host.replicas.shards.some((shard) => shard.machine === machine)
    return isDone && isSame ? { id, revision, isClean } : null
  }

  #failed(error: unknown): null {
    logRetry(this.#host.system, error, { what: `cannot compact a replica of ${this.title}` })
    return null
  }
}
