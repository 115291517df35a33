/* The options of starts and jobs. A client or the outbox refuses those that it cannot pass on, so that none is dropped. */
import { InvalidOptionError } from '../../host/errors.ts'

/** All options of a member's `start` and `add`, besides those of any request. A test of types keeps the list complete. */
export const WORK_OPTIONS = [
  'delayMs',
  'at',
  'priority',
  'group',
  'replace',
  'debounceMs',
  'maxWaitMs',
  'deadlineMs',
  'attempts',
  'backoff',
] as const

/** For a call that takes none of them. A value such as 0 or null asks for nothing, and passes. @throws {InvalidOptionError} */
export function refuseWorkOptions(where: string, options: unknown): void {
  for (const name of WORK_OPTIONS) {
    const value = (options as Readonly<Record<string, unknown>> | undefined)?.[name]
    if (value)
      throw new InvalidOptionError(where, name, 'left out here; set it in a handler or a worker on a node', value)
  }
}
