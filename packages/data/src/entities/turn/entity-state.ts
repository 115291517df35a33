import { checkOptions, InvalidOptionError, is, NewerFormatError } from '@troupe/core'
import type { StateOptions } from '../entity.ts'
import type { Activation } from '../region/activation.ts'
import { areEqual, Copier, copyOf, lostClassIn } from '../values.ts'
import { encoded } from './limits.ts'
import type { Turn } from './turn.ts'

const CHECKS = { version: is.integer(1), migrate: is.function } as const

/** The state object that the handlers of one incarnation change in place. */
export class EntityState {
  readonly value: Record<string, unknown>
  readonly #version: number
  /** Its encoding after the last turn. Before the first one it may differ from the row: by defaults, and by a migration. */
  #committed: Uint8Array

  /** @throws {NewerFormatError | InvalidOptionError | UnknownOptionError | NotSerializableError} and what `migrate` throws */
  constructor(activation: Activation, initial: object, options: StateOptions<object>) {
    const { version = 1, migrate } = check(activation, initial, options)
    const { state, stateVersion } = activation.row!
    if (state !== null && stateVersion > version) throw newerState(activation, stateVersion, version)
    const saved = state === null ? null : (activation.shard.region.types.decode(state) as object)
    const isOld = saved !== null && stateVersion < version && migrate !== undefined
    const current: unknown = isOld ? migrated(activation, () => migrate(saved, stateVersion), version) : saved
    if (isOld && !isFields(current))
      throw new InvalidOptionError(
        `ctx.state of ${activation.path}`,
        'migrate',
        'a function that returns the new state',
        current,
      )
    this.value = { ...new Copier(true).copy({ ...initial }), ...(current as object | null) }
    this.#version = version
    const bytes = this.#encode(activation).slice()
    this.#committed = state !== null && areEqual(bytes, state) ? state : bytes
    this.#warnOfClasses(activation)
  }

  /** Another call of `ctx.state`: an entity has one state, which gets the fields that it lacks. @throws {InvalidOptionError} */
  extend(activation: Activation, initial: object, options: StateOptions<object>, isInSetUp: boolean): void {
    const { version = this.#version } = check(activation, initial, options)
    if (version !== this.#version)
      throw new InvalidOptionError(`ctx.state of ${activation.path}`, 'version', 'that of the first call', version)
    const wasChanged = this.isChanged(activation)
    Object.assign(this.value, { ...new Copier(true).copy({ ...initial }), ...this.value })
    if (!wasChanged) this.#committed = this.#encode(activation).slice()
    if (!isInSetUp) return
    const line = `${activation.path} calls ctx.state or ctx.events twice: both return one object with all fields, so call it once`
    activation.shard.region.warn(line, 'second state')
  }

  /** A state without an encoding counts as changed: its turn fails then. */
  isChanged(activation: Activation): boolean {
    try {
      return !areEqual(this.#encode(activation), this.#committed)
    } catch {
      return true
    }
  }

  /** @throws {NotSerializableError} */
  addTo(turn: Turn, activation: Activation): void {
    const bytes = this.#encode(activation)
    turn.isStateChanged = !areEqual(bytes, this.#committed)
    turn.state = turn.isStateChanged ? bytes.slice() : this.#committed
    turn.stateVersion = this.#version
    if (turn.isStateChanged) this.#warnOfClasses(activation)
  }

  committed(turn: Turn): void {
    this.#committed = turn.state ?? this.#committed
  }

  /** @returns a part of a larger buffer */
  #encode(activation: Activation): Uint8Array {
    return encoded(activation, 'the state', () => activation.shard.region.types.carrier.storedCodec.encode(this.value))
  }

  #warnOfClasses(activation: Activation): void {
    const name = lostClassIn(this.value)
    if (name === null) return
    const why =
      'it comes back without its class and methods after a restart, and keys may share it, so keep plain data there'
    activation.shard.region.warn(`the state of ${activation.path} has an object of the class ${name}: ${why}`, name)
  }
}

function migrated(activation: Activation, migrate: () => unknown, version: number): unknown {
  try {
    return copyOf(migrate())
  } catch (error) {
    const { path, row, shard } = activation
    const what = `migrate has thrown for ${path}, from version ${row!.stateVersion} to ${version}`
    shard.region.warn(`${what}: the state is unchanged, and the key fails until a program can migrate it`, 'migrate')
    throw error
  }
}

function check(activation: Activation, initial: object, options: StateOptions<object>): StateOptions<object> {
  checkOptions('ctx.state', options, CHECKS)
  if (!isFields(initial))
    throw new InvalidOptionError(
      `ctx.state of ${activation.path}`,
      'initial',
      'an object with fields, such as { items: [] }',
      initial,
    )
  const name = lostClassIn(initial)
  if (name !== null && Object.getPrototypeOf(initial) !== Object.prototype)
    activation.shard.region.warn(
      `ctx.state of ${activation.path} keeps only the fields of a ${name}, not its methods`,
      name,
    )
  return options
}

function isFields(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !(Symbol.iterator in value) && !(value instanceof Promise)
}

function newerState({ path }: Activation, saved: number, known: number): NewerFormatError {
  const error = new NewerFormatError(`the state of ${path}`, saved, known)
  error.message = `the state of ${path} has version ${saved}, and this program knows versions up to ${known}; no node has the newer program, so its messages wait: start that program again`
  return error
}
