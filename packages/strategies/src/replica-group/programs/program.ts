import { DataCodec } from '@troupe/core/internal'
import type { AnyMachine } from '../../consensus/raft/sessions.ts'
import type { Feeds, SavedFeed } from '../outputs/feeds.ts'

/** The user's code in a group: a state machine or a replicated actor. */
export interface Program {
  readonly facade: Facade
  /** The version of the code. */
  readonly version: number
  /** Whether it can convert its state for older code. */
  readonly canDowngrade: boolean
  /** Whether a start runs the user's code on the log again. */
  readonly replays: boolean
  /** Makes a new, empty state. */
  machine(): AnyMachine
  /** Completes an operation on the primary, or rejects it by throwing. */
  prepare(operation: unknown): unknown
  /** Names an operation in the log of a node. */
  describe(operation: unknown): string
  /** The parts of a machine's state that replicas compare, with their names; null if it cannot be read in one piece. */
  partsOf(machine: AnyMachine): readonly (readonly [name: string, value: unknown])[] | null
  /** The values that a replicated actor has published. */
  feedsOf?(machine: AnyMachine): Feeds
}

/** The messages of the ref of a group. */
export interface Facade {
  /** The id of their protocol. */
  readonly id: string
  readonly kinds: ReadonlyMap<string, 'write' | 'read' | 'status'>
  /** The option `replay` of each output. */
  readonly outputs: ReadonlyMap<string, number>
  /** Makes the operation or the query of a message. @param id only for a write of a replicated actor */
  wrap(message: string, payload: unknown, id?: string): unknown
}

/** The snapshot of a replicated actor. */
export type ActorSnapshot = CallSnapshot | ChangeSnapshot

/** Format 1. */
export interface CallSnapshot {
  readonly state: Record<string, unknown>
  /** The fields of the initial state that a handler has deleted. */
  readonly deleted: readonly string[]
  readonly wallMs: number
  readonly seed: number
  /** The same state with its shared objects, in the chunks of format 2, until the first write. 0.5.0 ignores it. */
  readonly initial?: readonly Uint8Array[]
}

export interface ChangeSnapshot {
  readonly format: number
  readonly chunks: readonly Uint8Array[]
  readonly wallMs: number
  readonly feeds?: readonly SavedFeed[]
}

export function isActorSnapshot(snapshot: unknown): snapshot is ActorSnapshot {
  const { state, deleted, wallMs, seed, format, chunks } = Object(snapshot) as Partial<CallSnapshot & ChangeSnapshot>
  const isOfCalls = typeof state === 'object' && Array.isArray(deleted) && typeof seed === 'number'
  return typeof wallMs === 'number' && (isOfCalls || (typeof format === 'number' && Array.isArray(chunks)))
}

export const codec: DataCodec = /* @__PURE__ */ new DataCodec()

/**
 * A result may be a part of the state. Without a copy, later writes would change it while it waits for backups, and a local caller
 * could change the state.
 */
export function copyOf(result: unknown): unknown {
  if (typeof result !== 'object' || result === null) return result
  const copy = plainCopy(result, { objects: MAX_PLAIN_OBJECTS })
  return copy === NOT_PLAIN ? codec.decode(codec.encode(result).slice()) : copy
}

const NOT_PLAIN = Symbol('not plain')
/** The codec copies values with more objects or levels, so that it alone enforces its limits. */
const MAX_PLAIN_OBJECTS = 1_000
const MAX_PLAIN_DEPTH = 16

/**
 * Makes the same copy as the codec, several times faster: see `read64` of `npm run bench -- path --setups=colocated`.
 *
 * @param left counts down the objects that may still be copied
 * @returns {@link NOT_PLAIN} unless the value has only plain objects, arrays, strings, numbers, booleans, null and undefined
 */
function plainCopy(value: unknown, left: { objects: number }, depth = 0): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || value === undefined) return value
  // The codec turns -0 into 0.
  if (typeof value === 'number') return value === 0 ? 0 : value
  if (typeof value !== 'object' || depth > MAX_PLAIN_DEPTH || --left.objects < 0) return NOT_PLAIN
  if (Array.isArray(value)) {
    const items: unknown[] = []
    for (let i = 0; i < value.length; i++) {
      const item = plainCopy(value[i], left, depth + 1)
      if (item === NOT_PLAIN) return NOT_PLAIN
      items.push(item)
    }
    return items
  }
  const original = value as Record<string, unknown>
  if (Object.getPrototypeOf(original) !== Object.prototype || original.toJSON !== undefined) return NOT_PLAIN
  const fields: Record<string, unknown> = {}
  for (const key of Object.keys(original)) {
    const field = plainCopy(original[key], left, depth + 1)
    // An assignment to `__proto__` would change the prototype of the copy.
    if (field === NOT_PLAIN || key === '__proto__') return NOT_PLAIN
    fields[key] = field
  }
  return fields
}
