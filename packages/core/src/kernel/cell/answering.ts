// The ways in which a handler answers other than by its result: `ctx.reply`, `replyError`, `forward` and `stash`.
import { NoMessageError, StaleContextError } from '../../host/errors.ts'
import { Forwarded } from '../actor/protocol.ts'
import { type ActorRef, type AnyRef, asActorRef } from '../actor/ref.ts'
import { Undecoded } from '../actor/undecoded.ts'
import { callerOf, tellBy } from '../ask/caller.ts'
import type { EndedMessage } from '../ask/late-answers.ts'
import { type Envelope, nameOf } from '../ask/origin.ts'
import { markHandledBy } from './built-in.ts'
import type { Cell } from './cell.ts'
import { expectForwarded } from './finishing.ts'
import { GoneTarget, LocalRef } from './local-ref.ts'

/** A message whose handler has begun. Code that takes over its answer clears `origin`. */
export interface Message extends EndedMessage {
  /** Null outside of a handler, and once the message is stashed. */
  envelope: Envelope | null
  readonly payload: unknown
}

/** Takes over the answer to the current message. */
export function takeCurrent(cell: Cell): Message {
  return { envelope: cell.current, payload: cell.currentPayload, origin: cell.takeOrigin(), turn: cell.pendingTurn }
}

/** The number of handlers that are awaiting something. */
export function countPending({ waiting, isSettingUp }: Cell): number {
  if (waiting === null || isSettingUp) return 0
  return Number(waiting.busy) + (waiting.interleavedTurns?.size ?? 0)
}

/** Call it after each handler that has awaited something. */
export function sweepLateAnswers(cell: Cell): void {
  const late = cell.incarnation?.lateAnswers
  if (late == null) return
  const [interleaved] = cell.waiting?.interleavedTurns ?? []
  late.sweep(Math.min(cell.pendingOwn?.number ?? Infinity, interleaved?.number ?? Infinity))
}

/** `ctx.forward`. The user's handler has run, so the ask can no longer end as `not-sent`. */
export function forward(cell: Cell, message: Message, to: ActorRef<never>, name?: string, payload?: unknown): void {
  markHandledBy(cell, message.origin)
  passOn(cell, message, to, name, payload)
}

/** `ctx.forward` for a router that does nothing else with the message. An ask that its target refuses stays `not-sent`. */
export function relay(ctx: { readonly self: AnyRef }, to: AnyRef, name?: string, payload?: unknown): Forwarded {
  const { target } = ctx.self as LocalRef<never>
  if (target instanceof GoneTarget) throw new StaleContextError(target.path, 'forward')
  const receiver = asActorRef(to)
  passOn(target as Cell, takeCurrent(target as Cell), receiver, name, payload)
  return Forwarded.instance
}

function passOn(cell: Cell, message: Message, to: ActorRef<never>, name: string | undefined, payload: unknown): void {
  const { envelope, origin: taken } = message
  if (name === undefined && envelope === null) throw new NoMessageError(cell.path, 'forward')
  const sentName = name ?? nameOf(envelope!)
  message.origin = null
  // The other actor takes over an ask. A timer or notice of this actor becomes a plain message there.
  const origin = taken?.remainingMs() == null ? tellBy(callerOf(envelope), sentName) : taken
  if (origin?.isHandled === true && to instanceof LocalRef) expectForwarded(to)
  const sent = name === undefined ? message.payload : payload
  const isPlainLocalTell = origin === null && to instanceof LocalRef
  const mustDecode = sent instanceof Undecoded && (isPlainLocalTell || !takesUndecoded(to, sentName))
  to.deliver(sentName, mustDecode ? sent.decode() : sent, origin)
}

/** Whether a message to an actor may have an `Undecoded` payload. A local one also needs an origin. */
export function takesUndecoded(to: AnyRef, name: string): boolean {
  if (!(to instanceof LocalRef)) return 'acceptsUndecoded' in to && to.acceptsUndecoded === true
  // A subclass may read the payload before it queues the message.
  return to.deliver === LocalRef.prototype.deliver && to.target.acceptsUndecoded?.(name) === true
}
