import { TroupeError } from '@troupe/core'
import { rebuilt, type SavedError } from '../thrown.ts'
import type { Limits } from './messages.ts'

/** A partition of a queue has reached its limit. The job was not added. */
export class JobQueueFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.JobQueueFullError')
  override readonly name = 'JobQueueFullError'
  readonly code = 'JOB_QUEUE_FULL'
  override readonly retryable = true

  /** @internal */
  constructor(settings: Limits) {
    super(
      `queue "${settings.name}" is full: a partition holds at most ${settings.maxPartitionJobs} jobs (maxPartitionJobs) and ` +
        `${settings.maxPartitionBytes} bytes (maxPartitionBytes); add workers, remove dead letters, or raise the limit`,
    )
  }
}

/** A job has no result. For a dead letter, the `cause` is the error of its last attempt. */
export class JobError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.JobError')
  override readonly name = 'JobError'
  readonly code = 'JOB'
  override readonly retryable: boolean
  readonly reason: 'failed' | 'cancelled' | 'not-found' | 'not-kept' | 'timeout'

  /** @internal */
  constructor(reason: JobError['reason'], message: string, cause: SavedError | null = null) {
    super(message, cause === null ? undefined : { cause: rebuilt(cause) })
    this.reason = reason
    this.retryable = reason === 'timeout'
  }
}
