import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is, lostClassIn, NewerFormatError, toError } from '@troupe/core/internal'
import type { Activation } from '../activation/activation.ts'
import type { StateOptions } from '../api/entity.ts'
import { areEqual, Copier, copyOf, hasSharedObject } from '../format/values.ts'
import { areSameTerms, termsOf } from '../row/indexes.ts'
import { encoded } from '../turn/limits.ts'
import type { Turn } from '../turn/turn.ts'
import { misfitOf } from './state-shape.ts'

type Migrate = (saved: unknown, version: number) => unknown

const NONE: readonly never[] = []
/** The search for losses walks the whole state. After the first change, it covers about this many bytes per change on average. */
const SEARCHED_BYTES = 16 * 1024
const CHECKS = { version: is.integer(1), migrate: is.function } as const

/** The state object that the handlers of one incarnation mutate in place. */
export class EntityState {
  readonly value: Record<string, unknown>
  readonly #version: number
  /** The fields that the initial state has, or had when a handler deleted them. */
  #fields: readonly string[]
  /** The encoded state after the last turn. Before the first turn it may differ from the row, because of defaults or a migration. */
  #applied: Uint8Array
  /** The number of changes before the next search for losses. */
  #changesToSkip = 0

  /** @throws {NewerFormatError | InvalidOptionError | UnknownOptionError | NotSerializableError} and what `migrate` throws */
  constructor(activation: Activation, initial: object, options: StateOptions<object>) {
    const { version = 1, migrate } = check(activation, initial, options)
    const { state, stateVersion } = activation.row
    if (state !== null && stateVersion > version) throw newerState(activation, stateVersion, version)
    const saved = state === null ? null : (activation.type.codec.decode(state) as object)
    const isOld = saved !== null && stateVersion < version && migrate !== undefined
    const current = isOld ? migrated(activation, saved, migrate, version) : saved
    const { deleted } = activation.row
    if (saved !== null && !isOld) warnOfMisfit(activation, saved, initial, version)
    const defaults = defaultsOf(initial, deleted)
    const isWhole = current !== null && Object.keys(defaults).every((name) => Object.hasOwn(current, name))
    // Fields keep their saved order, unless there are new ones.
    this.value = { ...(isWhole ? null : defaults), ...current }
    this.#fields = activation.type.fieldsOf([...Object.keys(defaults), ...deleted])
    this.#restore(activation)
    this.#version = version
    const bytes = this.#encode(activation).slice()
    this.#applied = state !== null && areEqual(bytes, state) ? state : bytes
    this.#warnOfLosses(activation)
  }

  /** Restores unsaved fields to their values from before an eviction, because a default may be random or a timestamp. */
  #restore({ shard, type, key }: Activation): void {
    const { codec } = type
    const bytes = shard.evicted.takeDefaults(key)
    if (bytes === null) return
    for (const [name, field] of Object.entries(codec.decode(bytes) as object)) {
      // Keep an equal value: it may have a class, which the decoded one has lost.
      if (Object.hasOwn(this.value, name) && areEqual(codec.encodeStored(this.value[name]), codec.encodeStored(field)))
        continue
      Object.defineProperty(this.value, name, { value: field, writable: true, enumerable: true, configurable: true })
    }
  }

  /** The encoded fields that are defaults or results of a migration, and are not saved; null if there are none. */
  unsavedFields({ row, type }: Activation): Uint8Array | null {
    const { state, stateVersion } = row
    const { codec } = type
    if (state === null || stateVersion !== this.#version) return this.#applied
    if (areEqual(state, this.#applied)) return null
    const saved = codec.decode(state) as object
    const fields = Object.entries(codec.decode(this.#applied) as object).filter(([name]) => !Object.hasOwn(saved, name))
    return fields.length === 0 ? null : codec.encodeStored(Object.fromEntries(fields))
  }

  /** Handles another call of `ctx.state`: an entity has one state, which gains the missing fields. @throws {InvalidOptionError} */
  extend(activation: Activation, initial: object, options: StateOptions<object>, isInSetUp: boolean): void {
    const { version = this.#version } = check(activation, initial, options)
    if (version !== this.#version)
      throw new InvalidOptionError(
        `ctx.state of ${activation.path}`,
        'version',
        'the same as in the first call',
        version,
      )
    const wasChanged = this.isChanged(activation)
    const defaults = defaultsOf(initial, this.#fields)
    Object.assign(this.value, { ...defaults, ...this.value })
    this.#fields = activation.type.fieldsOf([...this.#fields, ...Object.keys(defaults)])
    if (!wasChanged) this.#applied = this.#encode(activation).slice()
    if (!isInSetUp) return
    const line =
      `${activation.path} calls ctx.state or ctx.events twice; ` +
      'both calls return the same object with all fields, so remove one of the calls'
    activation.type.warn(line, 'second state')
  }

  /** A state that cannot be encoded counts as changed, so that its turn fails. */
  isChanged(activation: Activation): boolean {
    try {
      return !areEqual(this.#encode(activation), this.#applied)
    } catch {
      return true
    }
  }

  /** @throws {NotSerializableError} and what `termsOf` throws */
  addTo(turn: Turn, activation: Activation): void {
    const bytes = this.#encode(activation)
    turn.isStateChanged = !areEqual(bytes, this.#applied)
    turn.state = turn.isStateChanged ? bytes.slice() : this.#applied
    turn.stateVersion = this.#version
    if (turn.isStateChanged) this.#sampleLosses(activation, bytes.length)
    if (!turn.hasEffects) return
    turn.deleted = this.#deleted()
    turn.terms = turn.isForgotten ? NONE : this.#terms(activation)
  }

  #terms({ type, key, path }: Activation): readonly string[] {
    const { index } = type.definition
    return index === undefined ? NONE : termsOf(index, this.value, key, path)
  }

  /** The terms of a saved state that another program has indexed differently; null if there is nothing to correct. */
  correctedTerms(activation: Activation): readonly string[] | null {
    const { state, terms } = activation.row
    const { type } = activation
    if (state === null || type.definition.index === undefined) return null
    try {
      const current = this.#terms(activation)
      return areSameTerms(current, terms) ? null : current
    } catch (error) {
      // A failed setup would leave no handler that could correct the state.
      const wayOut = 'changes to this entity will fail until you correct the value or the index'
      type.warn(`${activation.path} cannot be indexed, and ${wayOut}: ${toError(error).message}`, 'index')
      return null
    }
  }

  #deleted(): readonly string[] {
    let deleted: string[] | null = null
    for (const name of this.#fields) {
      if (Object.hasOwn(this.value, name)) continue
      deleted ??= []
      deleted.push(name)
    }
    return deleted ?? NONE
  }

  applied(turn: Turn): void {
    this.#applied = turn.state ?? this.#applied
  }

  /** @returns a view into a larger buffer */
  #encode(activation: Activation): Uint8Array {
    return encoded(activation.row, 'the state', () => activation.type.codec.viewStored(this.value))
  }

  #sampleLosses(activation: Activation, stateBytes: number): void {
    if (this.#changesToSkip > 0 && stateBytes >= SEARCHED_BYTES) {
      this.#changesToSkip--
      return
    }
    this.#changesToSkip = Math.floor(stateBytes / SEARCHED_BYTES)
    this.#warnOfLosses(activation)
  }

  #warnOfLosses(activation: Activation): void {
    if (hasSharedObject(this.value)) {
      const why =
        'after an eviction or a restart, the references will point to two separate objects, so store the object once and refer to it by key'
      activation.type.warn(
        `the state of ${activation.path} references the same object in two places: ${why}`,
        'shared object',
      )
    }
    const name = lostClassIn(this.value)
    if (name === null) return
    const why =
      'the instance loses its class and methods after a restart, and may be shared between keys, so store plain data only'
    activation.type.warn(`the state of ${activation.path} contains an instance of ${name}: ${why}`, name)
  }
}

function warnOfMisfit({ type, row, path }: Activation, saved: object, initial: object, version: number): void {
  // The states of workflows and queues are not the user's.
  const misfit = type.wrapsValues ? null : misfitOf(saved, initial, row.deleted)
  if (misfit === null) return
  const remedy =
    `convert it with ctx.state(initial, { version: ${version + 1}, migrate: (saved) => ... }), or discard it with migrate: () => ({}); ` +
    'if the field has several shapes on purpose, give it the initial value null'
  type.warn(`the saved state of ${path} does not fit its initial state: ${misfit}; ${remedy}`, 'misfit')
}

/** A copy of the initial state without some fields. */
function defaultsOf(initial: object, without: readonly string[]): Record<string, unknown> {
  const fields: Record<string, unknown> = { ...initial }
  for (const name of without) delete fields[name]
  return new Copier(true).copy(fields)
}

/** @returns the fields of the new state @throws {InvalidOptionError} and what `migrate` throws */
function migrated(activation: Activation, saved: object, migrate: Migrate, version: number): object {
  const { path, row, type } = activation
  const which = `${path} (version ${row.stateVersion} to ${version})`
  let result: unknown
  try {
    result = copyOf(migrate(saved, row.stateVersion))
  } catch (error) {
    const consequence = 'the state is unchanged, and requests to this key will fail until you fix the migration'
    type.warn(`migrate threw an error for ${which}: ${consequence}`, 'migrate')
    throw error
  }
  if (isFields(result)) return result
  if (result instanceof Promise) result.catch(() => {})
  const expected = 'a synchronous function that returns the new state as an object, or {} to discard the saved one'
  throw new InvalidOptionError(`ctx.state of ${path}`, 'migrate', expected, result)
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
    activation.type.warn(
      `ctx.state of ${activation.path} saves only the fields of the ${name} instance, not its methods`,
      name,
    )
  return options
}

function isFields(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !(Symbol.iterator in value) && !(value instanceof Promise)
}

function newerState({ path }: Activation, saved: number, known: number): NewerFormatError {
  const error = new NewerFormatError(`the state of ${path}`, saved, known)
  error.message =
    `the state of ${path} has version ${saved}, but this program supports versions up to ${known}; ` +
    'messages to this entity are queued until you redeploy the newer program'
  return error
}
