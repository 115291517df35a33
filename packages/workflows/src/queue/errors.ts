import { TroupeError } from '@troupe/core'
import type { Settings } from './messages.ts'

/** A partition of a queue has reached its limit. The job was not added. */
export class JobQueueFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.JobQueueFullError')
  override readonly name = 'JobQueueFullError'
  readonly code = 'JOB_QUEUE_FULL'
  override readonly retryable = true

  constructor({
    name,
    maxPartitionJobs,
    maxPartitionBytes,
  }: Pick<Settings, 'name' | `maxPartition${'Jobs' | 'Bytes'}`>) {
    super(
      `queue "${name}" is full: a partition holds at most ${maxPartitionJobs} jobs (maxPartitionJobs) and ${maxPartitionBytes} bytes ` +
        '(maxPartitionBytes); add workers, remove dead letters, or raise the limit',
    )
  }
}
