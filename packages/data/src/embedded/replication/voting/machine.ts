import { NewerFormatError } from '@troupe/core/internal/kernel'
import type { RaftMachine } from '@troupe/strategies/consensus'
import type {
  Batch,
  BatchResult,
  Found,
  RowAnswer,
  RowOperation,
  RowQuery,
  RowResult,
} from '../../../rows/operations.ts'
import type { Rows } from '../multi-writer/machine.ts'

/** Changes that the replicas vote on. */
export interface Proposal {
  readonly id: number
  /** Increases when a key has changed since the votes were cast, which starts a new vote. */
  readonly round: number
  readonly batch: Batch
  readonly nowMs: number
  /** The revisions of the batch's keys when the round started. */
  readonly revisions: readonly number[]
  /** By replica. */
  readonly votes: Readonly<Record<string, boolean>>
}

export interface Vote {
  readonly id: number
  readonly round: number
  readonly isYes: boolean
}

export interface VoteOperation {
  readonly kind: 'vote'
  readonly copy: string
  readonly votes: readonly Vote[]
}

/** The answer to a write: the ids of its batches, whose outcomes follow. */
export interface Proposed {
  readonly proposals: readonly number[]
}

export interface VotingOptions {
  readonly copies: number
  /** The number of replicas that must vote in favour. */
  readonly threshold: number
}

/** The first row of a snapshot. The rows of the inner state machine follow it. */
interface Header {
  readonly version: number
  readonly lastId: number
  readonly open: readonly Proposal[]
  readonly outcomes: readonly (readonly [id: number, outcome: BatchResult])[]
}

const VERSION = 1
/** The number of outcomes kept for proposers, which ask for them immediately. */
const MAX_OUTCOMES = 10_000

/** The rows of a shard whose changes are applied after enough votes. Votes are log entries, so all replicas count them alike. */
export class VotingRows
  implements RaftMachine<RowOperation | VoteOperation, RowResult | Proposed, RowQuery, RowAnswer>
{
  readonly #rows: Rows
  readonly #options: VotingOptions
  readonly #changed: () => void
  readonly #open = new Map<number, Proposal>()
  readonly #outcomes = new Map<number, BatchResult>()
  #lastId = 0

  /** @param changed called when there is a new proposal or an outcome */
  constructor(rows: Rows, options: VotingOptions, changed: () => void) {
    this.#rows = rows
    this.#options = options
    this.#changed = changed
  }

  get open(): Iterable<Proposal> {
    return this.#open.values()
  }

  outcomeOf(id: number): BatchResult | undefined {
    return this.#outcomes.get(id)
  }

  apply(operation: RowOperation | VoteOperation): RowResult | Proposed {
    if (operation.kind === 'vote') {
      for (const vote of operation.votes) this.#count(operation.copy, vote)
      this.#changed()
      return null
    }
    if (operation.kind !== 'write' || operation.digest !== undefined) return this.#rows.apply(operation)
    const proposals = operation.batches.map((batch) => {
      const id = ++this.#lastId
      const revisions = this.#revisionsOf(batch)
      this.#open.set(id, { id, round: 0, batch, nowMs: operation.nowMs, revisions, votes: {} })
      return id
    })
    this.#changed()
    return { proposals }
  }

  #revisionsOf(batch: Batch): readonly number[] {
    const found = this.#rows.query({ kind: 'get', keys: batch.map(({ key }) => key) }) as Found
    return 'rows' in found ? found.rows.map((row) => row?.revision ?? 0) : []
  }

  #count(replica: string, { id, round, isYes }: Vote): void {
    const proposal = this.#open.get(id)
    if (proposal === undefined || proposal.round !== round) return
    const votes = { ...proposal.votes, [replica]: isYes }
    this.#open.set(id, { ...proposal, votes })
    const all = Object.values(votes)
    const agreed = all.filter((vote) => vote).length
    const { copies, threshold } = this.#options
    if (agreed >= threshold) this.#decide(proposal)
    else if (all.length - agreed > copies - threshold) this.#end(id, { rejected: proposal.batch[0]!.key })
  }

  #decide({ id, round, batch, nowMs, revisions }: Proposal): void {
    const present = this.#revisionsOf(batch)
    if (present.some((revision, i) => revision !== revisions[i]))
      return void this.#open.set(id, { id, round: round + 1, batch, nowMs, revisions: present, votes: {} })
    const [result] = this.#rows.apply({ kind: 'write', batches: [batch], nowMs }) as readonly BatchResult[]
    this.#end(id, result!)
  }

  #end(id: number, outcome: BatchResult): void {
    this.#open.delete(id)
    this.#outcomes.set(id, outcome)
    if (this.#outcomes.size > MAX_OUTCOMES) this.#outcomes.delete(this.#outcomes.keys().next().value!)
  }

  query(query: RowQuery): RowAnswer {
    return this.#rows.query(query)
  }

  checksum(result: RowResult | Proposed): number {
    const isProposed = typeof result === 'object' && result !== null && 'proposals' in result
    return this.#rows.checksum?.(isProposed ? this.#lastId : result) ?? 0
  }

  onFailure(restart: (error: Error) => void): void {
    this.#rows.onFailure?.(restart)
  }

  // Snapshots

  sizeBytes(): number {
    return this.#rows.sizeBytes?.() ?? 0
  }

  rows(): Iterable<unknown> {
    const open = [...this.#open.values()]
    const header: Header = { version: VERSION, lastId: this.#lastId, open, outcomes: [...this.#outcomes] }
    const rows = this.#rows.rows!()
    return (function* () {
      yield header
      yield* rows
    })()
  }

  async restoreRows(rows: AsyncIterable<unknown>): Promise<void> {
    const source = rows[Symbol.asyncIterator]()
    const { version, lastId, open, outcomes } = (await source.next()).value as Header
    if (version > VERSION) throw new NewerFormatError('a voting replica', version, VERSION)
    await this.#rows.restoreRows!({ [Symbol.asyncIterator]: () => source })
    this.#lastId = lastId
    for (const proposal of open) this.#open.set(proposal.id, proposal)
    for (const [id, outcome] of outcomes) this.#outcomes.set(id, outcome)
  }

  snapshot(): unknown {
    return [...this.rows()]
  }

  restore(): void {
    throw new Error('the snapshot of a voting replica must consist of rows')
  }
}
