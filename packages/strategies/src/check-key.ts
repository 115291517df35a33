import { InvalidOptionError } from '@troupe/core'

/** Rejects a key that is not a string: it would make each later scan or listing fail. @throws {InvalidOptionError} */
export function checkKey(where: string, key: unknown): void {
  if (typeof key !== 'string') throw new InvalidOptionError(where, 'key', 'a string', key)
}
