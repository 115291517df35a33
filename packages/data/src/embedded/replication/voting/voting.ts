import {
  type Actor,
  type ActorSystem,
  actor,
  alwaysResume,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { withLag } from '@troupe/core/internal/network'
import { retry } from '@troupe/core/internal/operations'
import type { Guarantee } from '@troupe/strategies/replication'
import type { BatchResult, RowOperation, RowResult } from '../../../rows/operations.ts'
import type { RowsClient } from '../../../shards/group-client.ts'
import { replyWith, timeLeftMs } from '../../../shards/replies.ts'
import { Consensus } from '../consensus.ts'
import type { Replication, ReplicationProgress, RowsCopyOptions } from '../replication.ts'
import type { Proposed, VotingOptions } from './machine.ts'
import { type Validator, type Voter, type VotingClient, voter, voterProtocol } from './replica.ts'

export interface VotingReplicationOptions<V> {
  /** The number of replicas of each row. Default 3. */
  readonly copies?: number
  /** The number of replicas that must vote for a write. Default: a majority. */
  readonly threshold?: number
  /** Casts the vote of this node's replica. Nodes may have different validators. */
  readonly validate: Validator<V>
}

/**
 * Every replica votes on each write, and a write is applied only with enough votes. Other writes fail with
 * {@link WriteRejectedError}. Otherwise it works like `Majority`, with two more round trips per write.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export class Voting<V = unknown> implements Replication {
  readonly name = 'voting'
  readonly hasFixedCopies = true
  readonly validatesWrites = true
  readonly guarantee: Guarantee
  readonly copies: number
  readonly #options: VotingOptions
  readonly #validate: Validator
  readonly #consensus: Consensus

  constructor(options: VotingReplicationOptions<V>) {
    const check = { copies: is.integer(1, 9), threshold: is.integer(1) }
    requireOptions('Voting', options, { validate: is.function }, check)
    const { copies = 3, validate } = options
    const { threshold = Math.floor(copies / 2) + 1 } = options
    if (threshold > copies)
      throw new InvalidOptionError('Voting', 'threshold', `at most "copies" (${copies})`, threshold)
    this.copies = copies
    this.#options = { copies, threshold }
    this.#validate = validate as Validator
    this.#consensus = new Consensus(copies)
    const { acknowledged, reads, losesWhen } = this.#consensus.guarantee
    const agreed = `${threshold} of ${copies} replicas have accepted the write after checking it against the values that it replaces.`
    this.guarantee = { acknowledged: `${agreed} ${acknowledged}`, reads, losesWhen }
  }

  copy(options: RowsCopyOptions): Actor<RowsClient> {
    return voter(this.#consensus, options, this.#options, this.#validate)
  }

  client(group: string): Actor<RowsClient> {
    return proposer(this.#consensus, group)
  }

  settle(system: ActorSystem, group: string, wanted: readonly string[], joining?: readonly string[]): Promise<boolean> {
    return this.#consensus.settle(system, group, wanted, joining)
  }

  progress(system: ActorSystem, group: string): Promise<ReplicationProgress | null> {
    return this.#consensus.progress(system, group)
  }

  hasCaughtUp(system: ActorSystem, group: string, replica: string): Promise<boolean> {
    return this.#consensus.hasCaughtUp(system, group, replica)
  }
}

interface Proposer extends RowsClient {
  $voters: (refs: readonly Ref<Voter>[]) => void
}

/** After this time another replica is asked for the outcome. */
const OUTCOME_MS = 500

/** Proposes writes, and waits for their outcomes. */
function proposer(consensus: Consensus, group: string): Actor<RowsClient> {
  const token: Protocol<Proposer> = protocol<Proposer>('keyspace-proposer')
  return actor(
    token,
    (ctx) => {
      const client: VotingClient = ctx.spawn(consensus.client(group), { name: 'client' })
      let voters: readonly Ref<Voter>[] = []
      let next = 0
      ctx.subscribe(voterProtocol(group), '$voters', { reachable: true })
      const outcomesOf = (ids: readonly number[], untilMs: number): Promise<readonly BatchResult[]> => {
        const askNext = async (): Promise<readonly BatchResult[]> => {
          const one = voters[next % Math.max(1, voters.length)]
          const timeoutMs = Math.min(Math.max(1, untilMs - ctx.clock.now()), withLag(one, OUTCOME_MS))
          try {
            if (one === undefined) throw new Error('no replica is reachable')
            return await one.ask('$outcomes', ids, { timeoutMs })
          } catch (cause) {
            next++
            throw new Error('the replicas did not finish voting in time', { cause })
          }
        }
        return retry(ctx, askNext, { what: 'a write has no outcome yet', delayMs: 20, untilMs, isExpected: true })
      }
      const write = async (operation: RowOperation, timeoutMs: number): Promise<RowResult> => {
        const untilMs = ctx.clock.now() + timeoutMs
        const result = await client.ask('write', operation, { timeoutMs })
        if (result === null || typeof result !== 'object' || !('proposals' in result)) return result as RowResult
        return outcomesOf((result as Proposed).proposals, untilMs)
      }
      return {
        write: (operation) => replyWith(ctx, write(operation, timeLeftMs(ctx))),
        read: () => ctx.forward(client),
        staleRead: () => ctx.forward(client),
        $voters: (refs) => {
          voters = refs
          // Start with the local replica.
          next = Math.max(
            0,
            refs.findIndex(({ address }) => address === ctx.self.address),
          )
        },
      }
    },
    { supervise: alwaysResume },
  )
}
