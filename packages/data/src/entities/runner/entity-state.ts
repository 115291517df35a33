import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is, NewerFormatError, toError } from '@troupe/core/internal/kernel'
import { kindOf, LEAF, OBJECT, setField } from '@troupe/strategies/internal'
import type { Activation } from '../activation/activation.ts'
import type { StateOptions } from '../api/entity.ts'
import { isFlat, survey } from '../format/storable.ts'
import { copyOfValue, decodeValue, encodeValue } from '../format/stored-values.ts'
import { areEqual } from '../format/values.ts'
import { areSameTerms, termsOf } from '../row/indexes.ts'
import { encoded } from '../turn/limits.ts'
import type { Turn } from '../turn/turn.ts'
import { Shadow } from './shadow.ts'
import { misfitOf } from './state-shape.ts'

type Fields = Record<string, unknown>
type Migrate = (saved: unknown, version: number) => unknown

const NONE: readonly never[] = []
/** The objects of a state from this size on are remembered, for the next survey and for its shadow. */
const LARGE_BYTES = 2_048
const CHECKS = { version: is.integer(1), migrate: is.function } as const

/** The state object that the handlers of one incarnation mutate in place. */
export class EntityState {
  readonly value: Fields
  readonly #version: number
  /** The fields that the initial state has, or had when a handler deleted them. */
  #fields: readonly string[]
  /** The encoded state after the last turn. Before the first turn it may differ from the row, because of defaults or a migration. */
  #applied: Uint8Array
  /** The objects of a large state at its last encoding. */
  #objects: readonly object[] = NONE
  /** Null unless a read has found a large state to be the same as `#applied`. */
  #shadow: Shadow | null = null

  /** @throws {NewerFormatError | InvalidOptionError | UnknownOptionError | NotSerializableError} and what `migrate` throws */
  constructor(activation: Activation, initial: object, options: StateOptions<object>) {
    const { version = 1, migrate } = check(activation, initial, options)
    const { state, stateVersion } = activation.row
    if (state !== null && stateVersion > version) throw newerState(activation, stateVersion, version)
    const { type, shard, key } = activation
    const saved = state === null ? null : (decodeValue(type.codec, state) as Fields)
    const isOld = saved !== null && stateVersion < version && migrate !== undefined
    const current = isOld ? migrated(activation, saved, migrate, version) : saved
    const { deleted } = activation.row
    if (saved !== null && !isOld) warnOfMisfit(activation, saved, initial, version)
    const defaults = defaultsOf(activation, initial, deleted)
    this.#fields = type.fieldsOf([...Object.keys(defaults), ...deleted])
    this.#version = version
    this.value = current === null ? defaults : withDefaults(current, defaults)
    // Unsaved fields keep their values over an eviction, because a default may be random or a timestamp.
    const kept = shard.evicted.takeDefaults(key)
    if (kept !== null) {
      const unsaved = decodeValue(type.codec, kept) as Fields
      if (this.#isSavedIn(activation)) setFields(this.value, unsaved)
      else this.value = unsaved
    }
    const bytes = this.#encode(activation).slice()
    this.#applied = state !== null && areEqual(bytes, state) ? state : bytes
  }

  /** Whether the row has a state of this version. */
  #isSavedIn({ row }: Activation): boolean {
    return row.state !== null && row.stateVersion === this.#version
  }

  /** The encoded fields that are defaults or results of a migration, and are not saved; null if there are none. */
  unsavedFields(activation: Activation): Uint8Array | null {
    const { row, type } = activation
    if (!this.#isSavedIn(activation)) return this.#applied
    if (areEqual(row.state!, this.#applied)) return null
    const saved = decodeValue(type.codec, row.state!) as Fields
    const applied = decodeValue(type.codec, this.#applied) as Fields
    const fields = Object.entries(applied).filter(([name]) => !Object.hasOwn(saved, name))
    return fields.length === 0 ? null : encodeValue(type, Object.fromEntries(fields)).slice()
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
    const defaults = defaultsOf(activation, initial, this.#fields)
    Object.assign(this.value, { ...defaults, ...this.value })
    this.#fields = activation.type.fieldsOf([...this.#fields, ...Object.keys(defaults)])
    this.#shadow = null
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
      return this.#changedBytes(activation) !== null
    } catch {
      return true
    }
  }

  /** @returns null if the state is that of the last turn; otherwise a view into a larger buffer */
  #changedBytes(activation: Activation): Uint8Array | null {
    if (this.#shadow?.isCurrent === true) return null
    this.#shadow = null
    const bytes = this.#encode(activation)
    if (!areEqual(bytes, this.#applied)) return bytes
    if (this.#objects !== NONE) this.#shadow = new Shadow(this.#objects)
    return null
  }

  /** @throws {NotSerializableError} and what `termsOf` throws */
  addTo(turn: Turn, activation: Activation): void {
    const bytes = this.#changedBytes(activation)
    turn.isStateChanged = bytes !== null
    turn.state = bytes?.slice() ?? this.#applied
    turn.stateVersion = this.#version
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
      const wayOut =
        'changes to this entity and queries by an index that lacks it will fail until you correct the value or the index'
      type.warn(`${activation.path} cannot be indexed, and ${wayOut}: ${toError(error).message}`, 'index')
      return null
    }
  }

  /** Whether the index functions accept the state. */
  isIndexable(activation: Activation): boolean {
    try {
      this.#terms(activation)
      return true
    } catch {
      return false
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
  #encode({ row, type }: Activation): Uint8Array {
    return encoded(row, 'the state', () => {
      if (type.wrapsValues) return encodeValue(type, this.value)
      if (this.#objects === NONE && isFlat(this.value)) {
        const bytes = type.codec.viewStored(this.value)
        if (bytes.length < LARGE_BYTES) return bytes
      }
      const surveyed = survey(this.value, this.#objects)
      const bytes = encodeValue(type, this.value, surveyed)
      this.#objects = bytes.length < LARGE_BYTES ? NONE : surveyed.objects
      return bytes
    })
  }
}

/** Adds the missing fields in place, because a part of the state may refer to its root. */
function withDefaults(state: Fields, defaults: Fields): Fields {
  // Fields keep their saved order, unless there are new ones.
  if (Object.keys(defaults).every((name) => Object.hasOwn(state, name))) return state
  const all = { ...defaults, ...state }
  for (const name of Object.keys(state)) delete state[name]
  setFields(state, all)
  return state
}

function setFields(state: Fields, fields: Fields): void {
  for (const [name, field] of Object.entries(fields)) setField(state, name, field)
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

/** A copy of the initial state without some fields. @throws {NotSerializableError} */
function defaultsOf({ row }: Activation, initial: object, without: readonly string[]): Fields {
  const fields = encoded(row, 'the initial state', () => copyOfFields(initial))
  for (const name of without) delete fields[name]
  return fields
}

/** The root may be an instance of a class that only declares fields. @throws {NotSerializableError} */
function copyOfFields(root: object): Fields {
  const prototype: object | null = Object.getPrototypeOf(root)
  const isBare = prototype === null || (kindOf(prototype) === OBJECT && Reflect.ownKeys(prototype).length === 1)
  return copyOfValue(isBare ? { ...root } : root) as Fields
}

/** @returns the fields of the new state @throws {InvalidOptionError} and what `migrate` throws */
function migrated(activation: Activation, saved: object, migrate: Migrate, version: number): Fields {
  const { path, row, type } = activation
  const which = `${path} (version ${row.stateVersion} to ${version})`
  let result: unknown
  try {
    result = migrate(saved, row.stateVersion)
  } catch (error) {
    const consequence = 'the state is unchanged, and requests to this key will fail until you fix the migration'
    type.warn(`migrate threw an error for ${which}: ${consequence}`, 'migrate')
    throw error
  }
  if (isFields(result)) return encoded(row, 'the migrated state', () => copyOfFields(result))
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
  return options
}

function isFields(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || kindOf(value) === LEAF) return false
  return !(Symbol.iterator in value) && !(value instanceof Promise)
}

function newerState({ path }: Activation, saved: number, known: number): NewerFormatError {
  const error = new NewerFormatError(`the state of ${path}`, saved, known)
  error.message =
    `the state of ${path} has version ${saved}, but this program supports versions up to ${known}; ` +
    'messages to this entity are queued until you redeploy the newer program'
  return error
}
