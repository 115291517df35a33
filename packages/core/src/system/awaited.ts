/** The errors for a program that uses the promise of a system as the system. */
import { InvalidOptionError } from '../host/errors.ts'

/**
 * Checks the argument `system` of a public function. The systems of nodes and pages pass, and so do stand-ins of tests.
 *
 * @throws {InvalidOptionError}
 */
export function checkSystem(where: string, system: unknown): void {
  const { then, spawn, events, clock } = (system ?? {}) as Readonly<Record<string, unknown>>
  if (then || !(spawn || events || clock)) throw notAwaited(where, 'createSystem', system)
}

/** The methods with which programs begin. */
const FIRST_CALLS = ['spawn', 'register', 'find', 'findAll', 'connect', 'ready', 'onStop']

/** Makes `system.spawn(...)` on a promise name the missing `await`, instead of "spawn is not a function". */
export function mustBeAwaited<T>(creator: string, starting: Promise<T>): Promise<T> {
  for (const method of FIRST_CALLS) {
    const value = (): never => {
      throw notAwaited(`system.${method}`, creator, starting)
    }
    Reflect.defineProperty(starting, method, { value, writable: true, configurable: true })
  }
  return starting
}

function notAwaited(where: string, creator: string, system: unknown): InvalidOptionError {
  return new InvalidOptionError(where, 'system', `the result of "await ${creator}(...)"`, system)
}
