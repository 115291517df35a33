import { InvalidOptionError, toError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'
import type { Clock } from '../host/runtime.ts'
import { ActorRef } from '../kernel/actor/ref.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import type { ActorInfo } from '../kernel/diagnostics/inspect.ts'
import { shownState } from '../kernel/diagnostics/inspect.ts'

/** Options of {@link ActorSystem.inspect}. */
export interface InspectOptions {
  /** Path of the first actor. Default `/`, which includes all actors. */
  readonly below?: string
  /** How many levels below that actor are included. Default 32. */
  readonly depth?: number
  /** The maximum number of actors per page, up to 1,000. Default 100. */
  readonly limit?: number
  /** `next` of the previous page. */
  readonly after?: string
  /** Only actors with messages in their mailboxes, the fullest first, among the first 100,000. Default false. */
  readonly busiest?: boolean
}

/** A page of actors. */
export interface Inspection {
  /** Parents before their children, and siblings in the order of their start; or the busiest first. */
  readonly actors: readonly ActorInfo[]
  /** The option `after` for the next page; null if this is the last one. It stays valid when actors end. */
  readonly next: string | null
  /** False if there are more actors than the search for the busiest includes. */
  readonly complete: boolean
}

/** One actor and its state. */
export interface ActorSnapshot extends ActorInfo {
  /** The result of its method `[inspect]`, or the public fields of its handlers, as plain data within the limits. */
  readonly state: unknown
  /** The message of an error in `[inspect]`; null if there was none. */
  readonly error: string | null
}

const DEFAULT_LIMIT = 100
const MAX_LIMIT = 1_000
const DEFAULT_DEPTH = 32
/** The search for the busiest actors includes at most so many, which takes about 5 ms. */
const MAX_VISITED = 100_000

const CHECKS = {
  below: is.string,
  depth: is.integer(0),
  limit: is.integer(1, MAX_LIMIT),
  after: is.string,
  busiest: is.boolean,
} as const

const STATE_CHECKS = {
  depth: is.integer(0, 100),
  entries: is.integer(0, 100_000),
  textLength: is.integer(0),
  values: is.integer(0, 1_000_000),
  timeMs: is.number(0),
} as const

/** Shows actors without sending them messages. */
export class Inspector {
  readonly #cellAt: (path: string) => Cell | null
  readonly #clock: Clock

  constructor(cellAt: (path: string) => Cell | null, clock: Clock) {
    this.#cellAt = cellAt
    this.#clock = clock
  }

  list(options: InspectOptions = {}): Inspection {
    checkOptions('system.inspect', options, CHECKS)
    const { below = '/', depth = DEFAULT_DEPTH, limit = DEFAULT_LIMIT, busiest = false } = options
    const top = this.#cellAt(below)
    if (top === null) return { actors: [], next: null, complete: true }
    const walk = new Walk(top, depth)
    return busiest ? fullest(walk, limit) : page(walk, limit, options.after)
  }

  snapshot(cell: Cell, limits: StateLimits = {}): ActorSnapshot {
    checkOptions('system.snapshot', limits, STATE_CHECKS)
    try {
      return { ...cell.info, state: copyState(shownState(cell), limits, this.#clock), error: null }
    } catch (thrown) {
      return { ...cell.info, state: null, error: toError(thrown).message }
    }
  }
}

function page(walk: Walk, limit: number, after: string | undefined): Inspection {
  const actors: ActorInfo[] = []
  let last: Cell | null = null
  let cell = after === undefined ? walk.top : walk.behind(after)
  for (; cell !== null && actors.length < limit; cell = walk.following(cell)) {
    actors.push(cell.info)
    last = cell
  }
  return { actors, next: cell === null || last === null ? null : walk.positionOf(last), complete: true }
}

function fullest(walk: Walk, limit: number): Inspection {
  const found: Cell[] = []
  let visited = 0
  let cell: Cell | null = walk.top
  for (; cell !== null && visited < MAX_VISITED; cell = walk.following(cell)) {
    visited++
    const { queued } = cell
    if (queued === 0 || (found.length === limit && queued <= found[limit - 1]!.queued)) continue
    const at = found.findIndex((other) => other.queued < queued)
    found.splice(at === -1 ? found.length : at, 0, cell)
    if (found.length > limit) found.pop()
  }
  return { actors: found.map(({ info }) => info), next: null, complete: cell === null }
}

/** Walks a subtree of actors, parents before their children. */
class Walk {
  readonly top: Cell
  readonly #depth: number

  constructor(top: Cell, depth: number) {
    this.top = top
    this.#depth = depth
  }

  following(cell: Cell): Cell | null {
    const child = this.#levelOf(cell) < this.#depth ? cell.oldestChild : null
    return child ?? this.#beside(cell)
  }

  /** The next actor that is not below `cell`. */
  #beside(cell: Cell): Cell | null {
    for (let up: Cell | null = cell; up !== null && up !== this.top; up = up.parent) {
      if (up.younger !== null) return up.younger
    }
    return null
  }

  #levelOf(cell: Cell): number {
    let level = 0
    for (let up: Cell | null = cell; up !== null && up !== this.top; up = up.parent) level++
    return level
  }

  /** The first actor after a position. The actor at the position may have ended. */
  behind(position: string): Cell | null {
    const uids = position.split('.').map(Number)
    if (uids[0] !== this.top.uid || uids.some((uid) => !Number.isSafeInteger(uid))) {
      throw new InvalidOptionError(
        'system.inspect',
        'after',
        'the `next` value of an earlier response for the same `below` path',
        position,
      )
    }
    let cell = this.top
    for (const uid of uids.slice(1)) {
      // Children are in the order of their uids.
      let child = cell.oldestChild
      while (child !== null && child.uid < uid) child = child.younger
      if (child === null) return this.#beside(cell)
      if (child.uid > uid) return child
      cell = child
    }
    return this.following(cell)
  }

  positionOf(cell: Cell): string {
    const uids: number[] = []
    for (let up: Cell | null = cell; up !== null; up = up === this.top ? null : up.parent) uids.push(up.uid)
    return uids.reverse().join('.')
  }
}

/** Limits for the copy of a state. The copy marks what it leaves out. */
export interface StateLimits {
  /** Levels of objects within objects. Default 4. */
  readonly depth?: number
  /** Entries per array, object, map or set. Default 50. */
  readonly entries?: number
  /** Characters per string. Default 500. */
  readonly textLength?: number
  /** Values in all. Default 1,000. */
  readonly values?: number
  /** The time limit of the copy, in ms. Default 5, like any other turn. */
  readonly timeMs?: number
}

/** The number of values between two clock checks. */
const VALUES_PER_CHECK = 64

/**
 * Copies `state` as plain data within limits: strings, numbers, booleans, null, arrays and objects. Leaves out methods, and
 * calls no getter.
 */
export function copyState(state: unknown, limits: StateLimits, clock: Clock): unknown {
  return new StateCopy(limits, clock).copy(state, 0)
}

class StateCopy {
  readonly #limits: Required<StateLimits>
  readonly #clock: Clock
  readonly #endMs: number
  #values = 0
  #over = false

  constructor(limits: StateLimits, clock: Clock) {
    const { depth = 4, entries = 50, textLength = 500, values = 1_000, timeMs = 5 } = limits
    this.#limits = { depth, entries, textLength, values, timeMs }
    this.#clock = clock
    this.#endMs = clock.now() + timeMs
  }

  copy(value: unknown, depth: number): unknown {
    if (typeof value === 'string') return this.#text(value)
    if (typeof value === 'bigint') return this.#text(`${value}n`)
    if (typeof value === 'symbol' || typeof value === 'function') return `[${typeof value}]`
    if (value === undefined || (typeof value === 'number' && !Number.isFinite(value))) return `[${value}]`
    if (typeof value !== 'object' || value === null) return value
    if (value instanceof ActorRef) return `[ref ${value}]`
    if (value instanceof Error) return this.#text(`[${value.name}: ${value.message}]`)
    if (value instanceof Date) return `[${Number.isNaN(value.valueOf()) ? 'invalid date' : value.toISOString()}]`
    if (ArrayBuffer.isView(value)) return `[${nameOf(value)} of ${value.byteLength} bytes]`
    if (value instanceof Promise || depth > this.#limits.depth) return `[${nameOf(value)}]`
    if (value instanceof Map) return { '[Map]': value.size, entries: this.#list(value, value.size, depth) }
    if (value instanceof Set) return { '[Set]': value.size, entries: this.#list(value, value.size, depth) }
    return Array.isArray(value) ? this.#list(value, value.length, depth) : this.#fields(value, depth)
  }

  #list(values: Iterable<unknown>, size: number, depth: number): unknown[] {
    const copies: unknown[] = []
    for (const value of values) {
      if (copies.length >= this.#limits.entries || this.#full()) break
      copies.push(this.copy(value, depth + 1))
    }
    if (copies.length < size) copies.push(`[${size - copies.length} more]`)
    return copies
  }

  #fields(value: object, depth: number): Record<string, unknown> {
    const copies: Record<string, unknown> = {}
    let copied = 0
    let left = 0
    // Not by a list of keys, which may be a million for fifty copied ones.
    for (const key in value) {
      const property = Object.getOwnPropertyDescriptor(value, key)
      if (property === undefined || typeof property.value === 'function') continue
      if (copied >= this.#limits.entries || this.#full()) {
        if (++left >= this.#limits.values) break
        continue
      }
      const copy = property.get === undefined ? this.copy(property.value, depth + 1) : '[getter]'
      Object.defineProperty(copies, key, { value: copy, enumerable: true, configurable: true, writable: true })
      copied++
    }
    if (left > 0) copies['[more]'] = left >= this.#limits.values ? `at least ${left}` : left
    return copies
  }

  #full(): boolean {
    if (this.#over) return true
    const { values } = this.#limits
    if (++this.#values > values) this.#over = true
    else if (this.#values % VALUES_PER_CHECK === 0) this.#over = this.#clock.now() > this.#endMs
    return this.#over
  }

  #text(text: string): string {
    const { textLength } = this.#limits
    return text.length <= textLength ? text : `${text.slice(0, textLength)}[${text.length - textLength} more]`
  }
}

function nameOf(value: object): string {
  const type = value.constructor
  return typeof type === 'function' ? type.name : 'Object'
}
