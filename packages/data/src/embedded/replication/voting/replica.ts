import {
  type Actor,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import type { BatchResult, Found, RowAnswer, RowOperation, RowQuery, RowResult } from '../../../rows/operations.ts'
import type { GroupClient, RowsClient } from '../../../shards/group-client.ts'
import type { Consensus } from '../consensus.ts'
import type { RowsCopyOptions } from '../replication.ts'
import {
  type Proposal,
  type Proposed,
  type Vote,
  type VoteOperation,
  type VotingOptions,
  VotingRows,
} from './machine.ts'

/** A change that a replica votes on. */
export interface Ballot<V = unknown> {
  readonly key: string
  /** Undefined deletes the key. */
  readonly value: V | undefined
  /** Undefined if the key does not exist. */
  readonly present: V | undefined
}

export type Validator<V = unknown> = (ballot: Ballot<V>) => boolean | Promise<boolean>

/** The messages of voting replicas. */
export interface Voter extends RowsClient {
  /** Returns the outcomes of proposals, when all are decided. */
  $outcomes: (ids: readonly number[]) => readonly BatchResult[]
}

interface Inner extends Voter {
  $poll: () => void
  $ended: () => void
}

export type VotingClient = Ref<GroupClient<RowOperation | VoteOperation, RowResult | Proposed, RowQuery, RowAnswer>>

interface Asked {
  readonly ids: readonly number[]
  readonly reply: Deferred<readonly BatchResult[]>
  readonly untilMs: number
}

const VOTE_MS = 10_000
const RETRY_MS = 200

export function voterProtocol(group: string): Protocol<Voter> {
  return protocol<Voter>(`keyspace-voter/${group}`)
}

/** A replica that votes on each change with its node's validator. */
export function voter(
  consensus: Consensus,
  options: RowsCopyOptions,
  voting: VotingOptions,
  validate: Validator,
): Actor<Voter> {
  const token: Protocol<Inner> = { id: voterProtocol(options.group).id }
  return actor(
    token,
    (ctx) => {
      let rows!: VotingRows
      const make = (): VotingRows => {
        rows = new VotingRows(options.machine(), voting, () => caster.wake())
        return rows
      }
      const member = ctx.spawn(consensus.copy({ ...options, machine: make }), { name: 'member' })
      const client: VotingClient = ctx.spawn(consensus.client(options.group), { name: 'client' })
      const caster = new VoteCaster(ctx, options.id, () => rows, client, validate)
      ctx.watch(member, '$ended')
      ctx.register(token)
      return {
        write: () => ctx.forward(member),
        read: () => ctx.forward(member),
        staleRead: () => ctx.forward(member),
        $outcomes: (ids) => caster.ask(ids),
        $poll: () => caster.poll(),
        // The storage is corrupt: the keyspace rebuilds the replica.
        $ended: () => ctx.stop(),
      }
    },
    { supervise: alwaysResume },
  )
}

/** Casts the votes of one replica, and reports outcomes to the waiting proposers. */
class VoteCaster {
  readonly #ctx: Context<Inner>
  readonly #replica: string
  readonly #rows: () => VotingRows
  readonly #client: VotingClient
  readonly #validate: Validator
  readonly #codec = new DataCodec()
  /** The rounds in which this replica has voted, by proposal. */
  readonly #voted = new Map<number, number>()
  #asked: Asked[] = []
  #isAwake = false

  constructor(ctx: Context<Inner>, replica: string, rows: () => VotingRows, client: VotingClient, validate: Validator) {
    this.#ctx = ctx
    this.#replica = replica
    this.#rows = rows
    this.#client = client
    this.#validate = validate
  }

  wake(): void {
    if (this.#isAwake || this.#ctx.signal.aborted) return
    this.#isAwake = true
    this.#ctx.self.tell('$poll')
  }

  ask(ids: readonly number[]): Deferred<readonly BatchResult[]> {
    // Read the remaining time first: deferring the reply ends the current message.
    const untilMs = this.#ctx.clock.now() + (this.#ctx.remainingMs ?? 0)
    const reply = this.#ctx.reply<readonly BatchResult[]>()
    this.#asked.push({ ids, reply, untilMs })
    this.wake()
    return reply
  }

  poll(): void {
    this.#isAwake = false
    const rows = this.#rows()
    const nowMs = this.#ctx.clock.now()
    this.#asked = this.#asked.filter(({ ids, reply, untilMs }) => {
      const outcomes = ids.flatMap((id) => rows.outcomeOf(id) ?? [])
      if (outcomes.length < ids.length) return untilMs > nowMs
      reply.resolve(outcomes)
      return false
    })
    const open = [...rows.open]
    const ids = new Set(open.map(({ id }) => id))
    for (const id of this.#voted.keys()) if (!ids.has(id)) this.#voted.delete(id)
    const due = open.filter(({ id, round, votes }) => this.#voted.get(id) !== round && !(this.#replica in votes))
    if (due.length === 0) return
    for (const { id, round } of due) this.#voted.set(id, round)
    void this.#vote(due)
  }

  async #vote(due: readonly Proposal[]): Promise<void> {
    try {
      // This fails if the row file is corrupt. The member then rebuilds it.
      const votes = await Promise.all(due.map((proposal) => this.#judge(proposal)))
      const operation: VoteOperation = { kind: 'vote', copy: this.#replica, votes }
      await this.#client.ask('write', operation, { timeoutMs: VOTE_MS })
    } catch (error) {
      logRetry(this.#ctx, error, { what: 'cannot cast the votes of this replica' })
      // Cast the same votes again while the proposals are open.
      for (const { id } of due) this.#voted.delete(id)
      if (!this.#ctx.signal.aborted) this.#ctx.after(RETRY_MS, '$poll')
    }
  }

  /** A validator that throws votes against the change. */
  async #judge({ id, round, batch }: Proposal): Promise<Vote> {
    const found = this.#rows().query({ kind: 'get', keys: batch.map(({ key }) => key) }) as Found
    const present = 'rows' in found ? found.rows : []
    const decoded = (value: Uint8Array | null | undefined): unknown => (value ? this.#codec.decode(value) : undefined)
    try {
      const ballots = batch.map(({ key, value }, i) => ({
        key,
        value: decoded(value),
        present: decoded(present[i]?.value),
      }))
      const answers = await Promise.all(ballots.map((ballot) => this.#validate(ballot)))
      return { id, round, isYes: answers.every((answer) => answer === true) }
    } catch (error) {
      this.#ctx.log.error("the keyspace's validator threw an error, which counts as a vote against the write", error)
      return { id, round, isYes: false }
    }
  }
}
