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
