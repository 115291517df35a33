import { type Context, type Deferred, relayed } from '@troupe/core'

/** The default timeout of an ask. */
const DEFAULT_MS = 5_000

/** The time that is left for the current message. Read it before the reply is deferred, which ends that message. */
export function timeLeftMs(ctx: Pick<Context<object>, 'remainingMs'>): number {
  return ctx.remainingMs ?? DEFAULT_MS
}

/** Answers the current message with the result of `work`. Meanwhile the actor handles other messages. */
export function replyWith<T>(ctx: Pick<Context<object>, 'reply'>, work: Promise<T>): Deferred<T> {
  const reply = ctx.reply<T>()
  work.then(reply.resolve, (error) => reply.reject(relayed(error)))
  return reply
}
