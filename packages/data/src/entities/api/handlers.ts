import { withRole } from '@troupe/core/internal/kernel'

export { type Handler, handlerOf, query, type Role, roleOf } from '@troupe/core/internal/kernel'

/** The second argument of a job. */
export interface JobContext {
  /** Aborts when the job is cancelled or replaced, when the attempt times out, and when its entity restarts or moves. */
  readonly signal: AbortSignal
  /** The `id` that the job was started with; null if it has none. */
  readonly id: string | null
  /** One more than the number of failed attempts. */
  readonly attempt: number
  /**
   * Runs `work` as a turn of the entity.
   *
   * @returns the result of `work`, once the turn is saved. Rejects if the turn fails, and when `signal` aborts
   */
  readonly commit: <T>(work: () => T) => Promise<Awaited<T>>
}

/**
 * Declares a handler of an entity as a job, which runs beside the mailbox. Only `ctx.job` and `ctx.alarm` can start it. It runs at
 * least once: a restart or a move starts it again. If it returns a function, that function is its last turn, which takes effect once.
 *
 * ```ts
 * return {
 *   prompt: (text) => ctx.job('answer', text),
 *   answer: job(async (text, { signal }) => {
 *     const reply = await model(text, signal)
 *     return () => lines.append(reply)
 *   }),
 * }
 * ```
 * @throws {InvalidOptionError}
 */
export function job<A extends unknown[]>(
  handler: (payload: A[0], context: JobContext) => unknown,
): (...payload: A) => void {
  // The entity passes the context, which the protocol does not have.
  return withRole('job', handler as (...all: unknown[]) => unknown)
}

/**
 * Declares a handler of an entity that finishes or frees what the store has accepted. A store without room for more data does not
 * refuse its turns.
 *
 * ```ts
 * return { cancel: finishing((reason) => void (state.cancelled = reason)) }
 * ```
 * @throws {InvalidOptionError}
 */
export function finishing<A extends unknown[], R>(handler: (...payload: A) => R): (...payload: A) => R {
  return withRole('finishing', handler)
}
