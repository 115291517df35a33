import { type Actor, type ActorSystem, checkOptions, InvalidOptionError, is } from '@troupe/core'
import { type ArbiterOptions, raft, raftClient, raftGroup } from '@troupe/strategies/consensus'
import type { Guarantee } from '@troupe/strategies/replication'
import type { RowAnswer, RowOperation, RowQuestion, RowResult } from '../rows/operations.ts'
import { isCurrentVoter } from './consensus.ts'
import type { Replication, RowsClient, RowsCopyOptions } from './replication.ts'

const SETTLE_MS = 1_000

export interface PrimaryBackupOptions {
  /** Number of copies of each row. Default 3. */
  readonly copies?: number
  /** Number of other copies that must have a write before it is acknowledged. Default 1. */
  readonly acks?: number
  /**
   * `primary`: answers are current. `any`: the nearest copies answer, which may lack writes of the last seconds. Default
   * `primary`.
   */
  readonly reads?: 'primary' | 'any'
}

/**
 * A primary orders the writes of a shard, and waits for some of the other copies. It survives the loss of any `acks` copies at
 * once. After a crash another copy is primary within a second, as long as the keyspace has a majority of its oldest nodes.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function primaryBackup(options: PrimaryBackupOptions = {}): Replication {
  const check = { copies: is.integer(1, 9), acks: is.integer(1), reads: is.oneOf('primary', 'any') }
  checkOptions('primaryBackup', options, check)
  const { copies = 3, acks = 1, reads = 'primary' } = options
  if (acks >= copies) throw new InvalidOptionError('primaryBackup', 'acks', `less than "copies" (${copies})`, acks)
  const others = acks === 1 ? 'one other replica' : `${acks} other replicas`
  return new ArbitratedReplication('primary-backup', copies, acks, reads === 'any' ? 'staleRead' : 'read', {
    acknowledged: `The primary and ${others} have it in their storage; all replicas, while there are fewer nodes than that.`,
    reads: reads === 'any' ? ANY : CURRENT,
    losesWhen: `More than ${acks === 1 ? 'one replica loses its' : `${acks} replicas lose their`} storage at the same time.`,
  })
}

/**
 * Every copy has a write before it is acknowledged, so every copy gives current answers, and one that is left is enough. A copy
 * that does not answer is given up within a second, and replaced; writes and reads wait that long.
 *
 * @param options `copies`: number of copies of each row. Default 2, which survives the loss of any one
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function synchronous(options: { readonly copies?: number } = {}): Replication {
  checkOptions('synchronous', options, { copies: is.integer(1, 9) })
  return new ArbitratedReplication('synchronous', options.copies ?? 2, 'all', 'followerRead', {
    acknowledged:
      'Every replica has it in its storage, except those that were removed from the view because they did not answer.',
    reads: CURRENT,
    losesWhen: 'All replicas in the view lose their storage.',
  })
}

/**
 * The primary acknowledges a write at once, and sends it to the other copies afterwards. For data that may be lost.
 *
 * @param options `copies`: number of copies of each row. Default 2
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function asynchronous(options: { readonly copies?: number } = {}): Replication {
  checkOptions('asynchronous', options, { copies: is.integer(1, 9) })
  return new ArbitratedReplication('asynchronous', options.copies ?? 2, 0, 'staleRead', {
    acknowledged: 'The primary has it in its storage, and sends it to the other replicas.',
    reads: ANY,
    losesWhen: 'The primary crashes or is cut off: the writes of the last seconds may be lost.',
  })
}

const CURRENT = 'Current: a state that has every write acknowledged before the read started.'
/**
 * A copy answers for at most 0.6 s after it has heard the primary. One that is cut off together with the primary hears it for 2 s
 * more, until that one has given up.
 */
const ANY = 'From any replica. An answer may lack writes of the last 5 s, even those of the same client.'

/** Copies in a group whose leader and voters the control group of the keyspace decides. */
class ArbitratedReplication implements Replication {
  readonly name: string
  readonly guarantee: Guarantee
  readonly copies: number
  readonly neededCopies: number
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
  }

  copy(options: RowsCopyOptions): Actor<RowsClient> {
    const { group, id, founders, machine, storage, views, onLeader } = options
    return raft(raftGroup<RowOperation, RowResult, RowQuestion, RowAnswer>(group), machine, {
      id,
      members: founders,
      ...(storage !== null && { storage }),
      arbiter: { views, acks: this.#acks },
      onEvent: (event) => {
        if (event.type === 'leader-changed') onLeader?.(event.leader)
      },
    })
  }

  client(group: string): Actor<RowsClient> {
    return raftClient(raftGroup<RowOperation, RowResult, RowQuestion, RowAnswer>(group), { reads: this.#reads })
  }

  hasCaughtUp(system: ActorSystem, group: string, copy: string): Promise<boolean> {
    return isCurrentVoter(system, group, copy)
  }

  async settle(system: ActorSystem, group: string, wanted: readonly string[]): Promise<boolean> {
    // Members forward it to the leader, except those that have left the group: these know of none, and never answer.
    const members = system.findAll(raftGroup(group))
    return (
      members.length > 0 && Promise.any(members.map((member) => member.ask('settle', wanted, { timeoutMs: SETTLE_MS })))
    )
  }
}
