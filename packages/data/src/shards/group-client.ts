import type { RowAnswer, RowOperation, RowQuery, RowResult } from '../rows/operations.ts'

/** The messages that reach a replicated state machine from any node. Requests are retried until their deadline. */
export interface GroupClient<O, R, Q, A> {
  /** Applies an operation exactly once. */
  write: (operation: O) => R
  /** Reads with the consistency that the strategy guarantees. */
  read: (query: Q) => A
  /** Reads from any replica, immediately. */
  staleRead: (query: Q) => A
}

/** The messages of a shard. */
export type RowsClient = GroupClient<RowOperation, RowResult, RowQuery, RowAnswer>
