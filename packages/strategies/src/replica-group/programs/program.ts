import { DataCodec } from '@troupe/core'
import type { AnyMachine } from '../../consensus/raft/sessions.ts'

/** The user's code in a group: a state machine or a replicated actor. */
export interface Program {
  readonly facade: Facade
  /** The version of the code. */
  readonly version: number
  /** Whether it can convert its state for older code. */
  readonly canDowngrade: boolean
  /** Makes a new, empty state. */
  machine(): AnyMachine
  /** Completes an operation on the primary, or rejects it by throwing. */
  prepare(operation: unknown): unknown
  /** Names an operation in the log of a node. */
  describe(operation: unknown): string
  /** The parts of a machine's state that replicas compare, with their names; null if it cannot be read in one piece. */
  partsOf(machine: AnyMachine): readonly (readonly [name: string, value: unknown])[] | null
  /** Programs of 0.4.0 have state machines, so the stricter rules apply to those only with the defaults of 0.5. */
  readonly isStateMachine: boolean
}

/** The messages of the ref of a group. */
export interface Facade {
  /** The id of their protocol. */
  readonly id: string
  readonly kinds: ReadonlyMap<string, 'write' | 'read' | 'status'>
  /** Makes the operation or the query of a message. */
  wrap(message: string, payload: unknown): unknown
}

/** The snapshot of a replicated actor. */
export interface ActorSnapshot {
  readonly state: Record<string, unknown>
  /** The fields of the initial state that a handler has deleted. */
  readonly deleted: readonly string[]
  readonly wallMs: number
  readonly seed: number
}

export function isActorSnapshot(snapshot: unknown): snapshot is ActorSnapshot {
  const { state, deleted, wallMs, seed } = Object(snapshot) as Partial<ActorSnapshot>
  return typeof state === 'object' && Array.isArray(deleted) && typeof wallMs === 'number' && typeof seed === 'number'
}

export const codec: DataCodec = /* @__PURE__ */ new DataCodec()

/**
 * A result may be a part of the state. Without a copy, later writes would change it while it waits for backups, and a local caller
 * could change the state.
 */
export function copyOf(result: unknown): unknown {
  return typeof result === 'object' && result !== null ? codec.decode(codec.encode(result).slice()) : result
}
