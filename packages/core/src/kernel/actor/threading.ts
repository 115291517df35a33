/** The parts of threaded actors that routers use. Routers run in browsers too, so they cannot import `threads`. */
import type { Cell } from '../cell/cell.ts'
import type { LocalRef } from '../cell/local-ref.ts'
import type { AnyActor } from './context.ts'
import type { AnyRef } from './ref.ts'

/** Marks a threaded actor, or a router in front of such actors. */
export interface Threading {
  /** Creates the actor's ref, which copies each payload when it is sent. */
  refTo(cell: Cell): LocalRef<never>
  readonly ofRouter: Threading
  /** Creates the queue for a pool of this actor, in the pool's setup. Absent for routers. */
  queueFor?(pool: AnyRef): SharedQueue
}

/** The queue from which all threads of a pool take their tasks. It ends with the pool's incarnation. */
export interface SharedQueue {
  setRoutees(refs: readonly AnyRef[]): void
  /** Whether a message goes directly to a routee. An interleaved one must not wait for an idle thread. */
  bypasses(name: string): boolean
  /** Takes over the pool's current message, with its asker. */
  add(name: string, payload: unknown): void
  /** Calls `task` when the waiting messages have started, and before later ones do. */
  afterWaiting(task: () => void): void
  rejectWaiting(): void
}

/** The members of a threaded actor's ref that describe its thread. */
export interface ThreadLoad {
  /** The number of messages that the thread holds. */
  readonly load: number
  /** Whether a new message would wait behind work that nobody waits for. */
  readonly isStalled: boolean
  /** Whether its last thread or setup has failed to start. */
  readonly isFailingToStart: boolean
  /** Whether the thread holds a tell, or an ask whose caller waits. */
  readonly hasOpenWork: boolean
  /** Whether the thread holds a tell. */
  readonly holdsTells: boolean
  /** Calls `task` once, when the thread holds no message. It replaces an earlier task. */
  whenEmpty(task: () => void): void
}

/** @returns an object without these members, unless the actor is threaded */
export function threadLoadOf(ref: AnyRef): Partial<ThreadLoad> {
  return ref as Partial<ThreadLoad>
}

export function threadingOf(target: AnyActor | AnyRef): Threading | undefined {
  return definitionOf(target)?.threading
}

/** The protocol whose rules apply to the clients of an actor. @returns null if it is unknown, as for an actor of another node */
export function protocolOf(target: AnyActor | AnyRef): string | null {
  const definition = definitionOf(target)
  return definition?.protocol === undefined ? (definition?.id ?? null) : definition.protocol
}

function definitionOf(target: AnyActor | AnyRef): AnyActor | undefined {
  return 'setup' in target ? target : ((target as Partial<LocalRef<never>>).target as Partial<Cell> | undefined)?.actor
}

/** Gives a router what all its targets have in common: their protocol, and the copying of payloads when they are sent. */
export function inFrontOf<A extends AnyActor>(targets: readonly (AnyActor | AnyRef)[], router: A): A {
  const protocols = [...new Set(targets.map(protocolOf))]
  const front = { ...router, protocol: protocols.length === 1 ? protocols[0] : null }
  const all = targets.map(threadingOf)
  return all.length === 0 || all.includes(undefined) ? front : { ...front, threading: all[0]!.ofRouter }
}
