import { InvalidOptionError } from '../../host/errors.ts'
import { checkOptions, is } from '../../host/options.ts'
import type { Supervision } from '../supervision/supervision.ts'
import { isSupervision } from './actor.ts'
import type { AnyActor, SpawnOptions } from './context.ts'

/** Spawn options once checked, whatever the type of `args`. Their `name` is the {@link segmentOf} the given one. */
export interface AnySpawnOptions extends SpawnOptions {
  readonly args?: unknown
}

/** Characters that have a meaning in a path, or that a terminal or a log would not show as text. */
const ESCAPED = /[^\p{L}\p{M}\p{N}._~:@+-]/gu

/** The last part of the path of an actor with that name. Different names have different segments. */
export function segmentOf(name: string): string {
  return name === '' ? '%' : name.replace(ESCAPED, escaped)
}

function escaped(character: string): string {
  const code = character.codePointAt(0)!
  const hex = code.toString(16).toUpperCase()
  return code < 0x100 ? `%${hex.padStart(2, '0')}` : `%{${hex}}`
}

const CHECKS = {
  name: (value: unknown) => (typeof value === 'string' ? null : 'a string'),
  args: is.anything,
  supervise: isSupervision,
  restart: is.oneOf('permanent', 'transient', 'temporary'),
  significant: is.boolean,
  keepChildren: is.boolean,
  stopTimeoutMs: is.number(0),
  mailbox: is.objectWith('a mailbox strategy, such as bounded({ capacity: 1_000 })', 'create'),
  onUndelivered: is.function,
} as const

/** The supervision of actors that are spawned without one. */
interface Supervising {
  readonly supervise: Supervision
}

/**
 * @returns the options, with the supervision that the behaviour or the system names where they have none
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function checkSpawnOptions(
  where: string,
  options: AnySpawnOptions | undefined,
  actor: AnyActor,
  system: Supervising,
): AnySpawnOptions {
  if (options !== undefined && !isArgsOnly(options)) return checkedSpawnOptions(where, options, actor, system)
  return { ...options, supervise: actor.options?.supervise ?? system.supervise }
}

/** The same without a faster way for what most are. @throws {InvalidOptionError | UnknownOptionError} */
export function checkedSpawnOptions(
  where: string,
  given: AnySpawnOptions | undefined,
  actor: AnyActor,
  system: Supervising,
): AnySpawnOptions {
  checkOptions(where, given, CHECKS)
  const supervise = given?.supervise ?? actor.options?.supervise ?? system.supervise
  const options = { ...given, supervise }
  if (options.significant === true) checkSignificant(where, options)
  return options.name === undefined ? options : { ...options, name: segmentOf(options.name) }
}

/** Actors started in great number have no other option, and there is nothing to check in it. */
function isArgsOnly(options: AnySpawnOptions): boolean {
  if (typeof options !== 'object' || options === null) return false
  for (const option in options) if (option !== 'args') return false
  return true
}

/** Rejects the options with which `significant` has no effect. */
function checkSignificant(where: string, { supervise, restart, significant }: AnySpawnOptions): void {
  if ((supervise?.shutdown ?? 'never') === 'never')
    throw new InvalidOptionError(where, 'significant', 'false unless "supervise" sets "shutdown"', significant)
  if (restart === 'permanent')
    throw new InvalidOptionError(where, 'significant', 'false when "restart" is permanent', significant)
}

/** @throws {InvalidOptionError} for what `actor()` did not make: a protocol token, say, or a bare function */
export function checkActor(where: string, definition: AnyActor): void {
  const setup: unknown = definition?.setup
  if (typeof setup !== 'function') throw new InvalidOptionError(where, 'actor', 'created by actor(...)', definition)
}
