import { MAX_BATCH_BYTES } from '../rows/limits.ts'
import type { Batch, RowAnswer, RowOperation, RowQuery, RowResult } from '../rows/operations.ts'
import { MAX_WRITE_BYTES } from './shards.ts'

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

const SHORT_KEY_LENGTH = 512

/** The size of the keys and values of a batch. A long key counts with the most bytes that it can have. */
export function bytesOfBatch(batch: Batch): number {
  let bytes = 0
  for (const { key, value } of batch)
    bytes += key.length * (key.length > SHORT_KEY_LENGTH ? 3 : 1) + (value?.length ?? 0)
  return bytes
}

/** Whether an operation of a keyspace, a transfer or a restore goes through the Raft log in parts. */
export function goesInParts(operation: unknown): boolean {
  const known = operation as RowOperation
  if (known.kind === 'write') return known.batches.some((batch) => bytesOfBatch(batch) > MAX_BATCH_BYTES)
  if (known.kind !== 'import' && known.kind !== 'own') return false
  // Leaves room for the two cursors of the page.
  return known.rows.some(([, row]) => row !== null && row.value.length > MAX_WRITE_BYTES - 64 * 1024)
}
