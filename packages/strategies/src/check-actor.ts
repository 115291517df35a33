import { InvalidOptionError, type Supervision } from '@troupe/core'
import { resumeAfterWork } from '@troupe/core/internal/kernel'

/** Rejects a value that is not an actor, such as a ref, before it is spawned. @throws {InvalidOptionError} */
export function checkActor(where: string, option: string, given: unknown): void {
  const isActor = typeof (given as { readonly setup?: unknown } | null | undefined)?.setup === 'function'
  if (!isActor) throw new InvalidOptionError(where, option, 'created by actor(...)', given)
}

/** The supervision in the options of an actor. */
interface AnyActor {
  readonly options?: { readonly supervise?: Supervision | undefined }
}

/**
 * Returns the supervision of an actor that this library spawns for a user. By default
 * neither a bad request nor an outage stops the actor for good.
 */
export function supervisionOf({ options }: AnyActor, given: Supervision | undefined): Supervision {
  return given ?? options?.supervise ?? resumeAfterWork
}
