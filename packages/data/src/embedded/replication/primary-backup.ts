import { type Actor, type ActorSystem, InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { withLag } from '@troupe/core/internal/network'
import { type ArbiterOptions, raft, raftClient, raftGroup } from '@troupe/strategies/consensus'
import type { Guarantee } from '@troupe/strategies/replication'
import type { RowAnswer, RowOperation, RowQuery, RowResult } from '../../rows/operations.ts'
import { goesInParts, type RowsClient } from '../../shards/group-client.ts'
import { isCurrentVoter, localMember, progressOfLeader } from './consensus.ts'
import type { Replication, ReplicationProgress, RowsCopyOptions } from './replication.ts'

const SETTLE_MS = 1_000

export interface PrimaryBackupOptions {
  /** The number of replicas of each row. Default 3. */
  readonly copies?: number
  /** The number of backups that must have a write before it is acknowledged. Default 1. */
  readonly acks?: number
  /**
   * `primary`: reads are current. `any`: the nearest replica answers, and may lack the writes of the last few seconds. Default
   * `primary`.
   */
  readonly reads?: 'primary' | 'any'
}

/**
 * A primary orders the writes of a shard, and waits for some of the backups. A shard survives the simultaneous loss of any `acks`
 * replicas. After a crash a backup takes over within a second, as long as a majority of the keyspace's oldest nodes is up.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function primaryBackup(options: PrimaryBackupOptions = {}): Replication {
  const check = { copies: is.integer(1, 9), acks: is.integer(1), reads: is.oneOf('primary', 'any') }
  checkOptions('PrimaryBackup', options, check)
  const { copies = 3, acks = 1, reads = 'primary' } = options
  if (acks >= copies) throw new InvalidOptionError('PrimaryBackup', 'acks', `less than "copies" (${copies})`, acks)
  const others = acks === 1 ? 'one other replica' : `${acks} other replicas`
  return new ArbitratedReplication('primary-backup', copies, acks, reads === 'any' ? 'staleRead' : 'read', {
    acknowledged: `The primary and ${others} have stored the write. If there are fewer nodes than that, all replicas have stored it.`,
    reads: reads === 'any' ? ANY : CURRENT,
    losesWhen: `More than ${acks === 1 ? 'one replica loses its' : `${acks} replicas lose their`} storage at the same time.`,
  })
}

/**
 * Every replica has a write before it is acknowledged, so every replica serves current reads, and one survivor is enough. An
 * unresponsive replica is removed within a second, and replaced; writes and reads wait that long.
 *
 * @param options `copies`: the number of replicas of each row. Default 2, which survives the loss of any one
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function synchronous(options: { readonly copies?: number } = {}): Replication {
  checkOptions('Synchronous', options, { copies: is.integer(1, 9) })
  return new ArbitratedReplication('synchronous', options.copies ?? 2, 'all', 'followerRead', {
    acknowledged:
      'Every replica has stored the write, except those that were removed from the view because they did not answer.',
    reads: CURRENT,
    losesWhen: 'All replicas in the view lose their storage.',
  })
}

/**
 * The primary acknowledges a write immediately, and replicates it afterwards. Use it for data that may be lost.
 *
 * @param options `copies`: the number of replicas of each row. Default 2
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function asynchronous(options: { readonly copies?: number } = {}): Replication {
  checkOptions('Asynchronous', options, { copies: is.integer(1, 9) })
  return new ArbitratedReplication('asynchronous', options.copies ?? 2, 0, 'staleRead', {
    acknowledged: 'The primary has stored the write, and sends it to the other replicas asynchronously.',
    reads: ANY,
    losesWhen: 'The primary crashes or is partitioned: the writes of the last few seconds may be lost.',
  })
}

const CURRENT = 'Current: a read reflects every write that was acknowledged before the read started.'
/**
 * A replica serves reads for at most 0.6 s after it last heard from the primary. If both are partitioned together, it hears from
 * the primary for another 2 s, until the primary steps down.
 */
const ANY = 'Any replica answers. A read may miss writes of the last 5 s, even those of the same client.'

/** Replica groups whose leader and voters are chosen by the keyspace's control group. */
class ArbitratedReplication implements Replication {
  readonly name: string
  readonly guarantee: Guarantee
  readonly copies: number
  readonly neededCopies: number
  readonly stepDown?: typeof stepDown
  readonly #acks: ArbiterOptions['acks']
  readonly #reads: 'read' | 'followerRead' | 'staleRead'

  constructor(
    name: string,
    copies: number,
    acks: ArbiterOptions['acks'],
    reads: 'read' | 'followerRead' | 'staleRead',
    guarantee: Guarantee,
  ) {
    this.name = name
    this.copies = copies
    this.neededCopies = acks === 'all' ? 1 : acks + 1
    this.guarantee = guarantee
    this.#acks = acks
    this.#reads = reads
    if (acks === 0) this.stepDown = stepDown
  }

  copy(options: RowsCopyOptions): Actor<RowsClient> {
    const { group, id, founders, machine, storage, views, onLeader, onDifference } = options
    return raft(raftGroup<RowOperation, RowResult, RowQuery, RowAnswer>(group), machine, {
      id,
      members: founders,
      ...(storage === null ? { inMemory: true } : { storage }),
      arbiter: { views, acks: this.#acks },
      onEvent: (event) => {
        if (event.type === 'leader-changed') onLeader?.(event.leader)
        if (event.type === 'results-differ') onDifference?.(event.member)
      },
    })
  }

  client(group: string): Actor<RowsClient> {
    return raftClient(raftGroup<RowOperation, RowResult, RowQuery, RowAnswer>(group), {
      reads: this.#reads,
      inParts: goesInParts,
    })
  }

  hasCaughtUp(system: ActorSystem, group: string, replica: string): Promise<boolean> {
    return isCurrentVoter(system, group, replica)
  }

  progress(system: ActorSystem, group: string): Promise<ReplicationProgress | null> {
    return progressOfLeader(system, group)
  }

  async settle(system: ActorSystem, group: string, wanted: readonly string[]): Promise<boolean> {
    // Members forward the request to the leader. Members that have left the group know no leader, and never answer.
    const members = system.findAll(raftGroup(group))
    return (
      members.length > 0 &&
      Promise.any(members.map((member) => member.ask('settle', wanted, { timeoutMs: withLag(member, SETTLE_MS) })))
    )
  }
}

/** A transfer holds new writes until the heir has all earlier ones. */
async function stepDown(system: ActorSystem, group: string, heirs: readonly string[]): Promise<void> {
  const { reached = {} } = (await progressOfLeader(system, group)) ?? {}
  const [heir] = heirs.toSorted((a, b) => (reached[b] ?? 0) - (reached[a] ?? 0))
  if (heir !== undefined) await localMember(system, group)?.ask('transfer', heir)
}
