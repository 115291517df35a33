import {
  type AnyRef,
  type AskError,
  type Caller,
  type Context,
  type DeadLetterReason,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Ref,
  ReplyError,
  relayed,
} from '@troupe/core'
import { ActorRef, currentPayloadOf, deadLetter, isStopping, tellBy } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'

/** Any protocol. The types of relayed messages were checked where they were sent. */
export type AnyProtocol = Record<string, (payload: unknown) => unknown>

/** The parts of a context by which a router reports a lost tell. */
export type Reporter = Pick<Context<never>, 'clock' | 'log'> & { readonly self: AnyRef }

/** Forwards a tell. A message that cannot be sent must not fail the router. */
export function passOn(
  ctx: Reporter,
  to: Ref<AnyProtocol>,
  name: string,
  payload: unknown,
  caller: Caller | null = null,
): void {
  // The runtime makes a dead letter of it, but logs none for an actor that has ended.
  if (isStopping(to)) warnOfTell(ctx, name, new Error(`${to} is stopping or has ended`))
  try {
    // Unlike `tell`, `deliver` reports a message that a full mailbox rejects.
    if (to instanceof ActorRef) to.deliver(name, payload, tellBy(caller, name))
    else to.tell(name, payload)
  } catch (error) {
    warnLimited(ctx, `cannot forward "${name}"`, error, 'forward')
    deadLetter(ctx.self, 'not-serializable', name, payload)
  }
}

/** Logs a tell that a router does not pass on. */
export function warnOfTell(ctx: Reporter, name: string, error: unknown): void {
  warnLimited(ctx, `rejected "${name}", which was sent with tell`, error, 'rejected')
}

/** Reports a tell for which its sender has got true: in the log, and as a dead letter. */
export function dropTell(
  ctx: Reporter,
  { name, payload }: { readonly name: string; readonly payload: unknown },
  reason: DeadLetterReason,
  error: unknown,
): void {
  warnOfTell(ctx, name, error)
  deadLetter(ctx.self, reason, name, payload)
}

/** Rejects the present message. If its sender does not wait for an answer, the error is logged, and the message is a dead letter. */
export function refuse<P>(ctx: Context<P>, name: string, error: unknown): Forwarded {
  if (ctx.remainingMs === null) dropTell(ctx, { name, payload: currentPayloadOf(ctx.self) }, 'rejected', error)
  return ctx.replyError(error)
}

/**
 * Screens a message to a router for the request of `observe`, which would get the values of only one target.
 *
 * @returns null if the message is to be routed
 */
export function refuseObserver<P>(ctx: Context<P>, name: string, payload: unknown): Forwarded | null {
  const request = payload as { readonly step?: unknown; readonly observer?: unknown } | null | undefined
  if (request?.step !== 'join' || !(request.observer instanceof ActorRef)) return null
  const expected = 'one actor, because a router would show only the values of one target; observe each target'
  return ctx.replyError(new InvalidOptionError(`observe "${name}"`, 'ref', expected, ctx.self.path))
}

/** Gives an actor the role by which inspectors tell it from the others of its protocol. A pool behind a node stays a pool. */
export function withRole<A extends object>(role: string, definition: A): A {
  return { role, ...definition }
}

/** Runs `decide` for the present message. If it throws, the message is rejected, and the actor keeps running. */
export function orRefuse<P, R>(ctx: Context<P>, name: string, decide: () => R): R | Forwarded {
  try {
    return decide()
  } catch (error) {
    return refuse(ctx, name, error)
  }
}

/** The error code with which an actor has rejected an ask, or null. */
export function refusalOf(error: AskError): string | null {
  return error.cause instanceof ReplyError ? error.cause.causeCode : null
}

/** Answers the present message when `work` is done. Meanwhile the actor handles other messages. */
export function answerLater<P, R>(ctx: Context<P>, work: Promise<R>): Deferred<R> {
  const reply = ctx.reply<R>()
  work.then(
    (value) => reply.resolve(value),
    (error) => reply.reject(relayed(error)),
  )
  return reply
}
