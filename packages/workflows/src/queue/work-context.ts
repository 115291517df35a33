import type { Omissible } from '../omissible.ts'
import type { JobName } from './messages.ts'

/** The second argument of a worker's handler. Its `id` is the same in each attempt, so it can make calls to other systems idempotent. */
export interface FullWorkContext extends JobName {
  /** One more than the number of failed attempts. */
  readonly attempt: number
  /** Aborts at the timeout, when the job is cancelled, and when another worker may get the job. */
  readonly signal: AbortSignal
  /** The number of starts of the job, with this one. Unlike `attempt`, it also counts crashes, stalls and postponements. */
  readonly starts: number
  /** Lets the job run again after a delay, without a failure. It takes effect when the handler returns. */
  postpone(delayMs: number): void
  /**
   * Sets the `progress` that `get` returns. The latest value is sent within 200 ms.
   *
   * @param value plain data of at most 4 KiB
   * @throws {NotSerializableError | KeyspaceLimitError}
   */
  publish(value: unknown): void
}

/**
 * A {@link FullWorkContext} that a unit test can make by hand: it needs only `id`, `group`, `attempt` and `signal`. A handler uses the
 * other fields without `?.`.
 */
export type WorkContext = Omissible<FullWorkContext, Exclude<keyof FullWorkContext, FirstFields>>

type FirstFields = 'id' | 'group' | 'attempt' | 'signal'
