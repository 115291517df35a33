import type { Deferred } from '@troupe/core'
import { spawnedActor, toError } from '@troupe/core/internal'
import type { Activation } from '../activation/activation.ts'
import { type Inbound, Request } from '../activation/inbound.ts'
import { type Failure, failureOf, NO_ANSWER, type Outcome, UnencodedAnswer } from '../format/outcome.ts'
import { copyOf } from '../format/values.ts'
import { checkAnswer, encoded } from '../turn/limits.ts'
import type { Turn } from '../turn/turn.ts'
import type { Life } from './life.ts'

/** The deferred replies of one incarnation. */
export class Replies {
  /** Messages whose reply is deferred, and is not settled by a committed turn. */
  readonly deferred: Set<Inbound> = new Set()
  readonly #life: Life

  constructor(life: Life) {
    this.#life = life
  }

  /** Defers the answer to the current message. Settling it is part of the turn that runs then, or of a small turn. */
  defer(): Deferred<unknown> {
    const life = this.#life
    let message = life.message !== null && isAwaited(life.message) ? life.decide('deferred') : null
    const settle = (outcomeOf: (message: Inbound) => Outcome): void => {
      const settled = message
      message = null
      if (settled === null || life.phase === 'over') return
      if (settled !== life.message && !this.deferred.has(settled)) return
      const turn = life.turnFor('a reply')
      try {
        turn.results.set(settled, outcomeOf(settled))
      } catch (error) {
        turn.error ??= toError(error)
      }
    }
    return {
      resolve: (answer) => settle((settled) => encodeAnswer(life.activation, settled, answer)),
      reject: (error) => settle((settled) => refusalOf(settled, error)),
    }
  }

  committed(turn: Turn): void {
    for (const [message, result] of turn.results)
      if (result === 'deferred') this.deferred.add(message)
      else this.deferred.delete(message)
  }

  /** Drops the replies that no caller waits for. @param next the turn that is not committed yet */
  dropExpired(next: Turn | null): void {
    const { ctx, activation } = this.#life
    for (const message of this.deferred) {
      // Retries of a request with an id need its outcome too.
      if (message instanceof Request && message.idKeptUntilMs > ctx.clock.now()) continue
      if (message.remainingMs() !== 0 || next?.results.has(message) === true) continue
      this.deferred.delete(message)
      activation.respond(message, null)
    }
  }
}

/** @throws {NotSerializableError | KeyspaceLimitError} unless the caller is on this node, and can get the value itself */
export function encodeAnswer(activation: Activation, message: Inbound, answer: unknown): Outcome {
  // `() => ctx.after(...)` and `() => ctx.timer(...)` return a timer unintentionally.
  if (answer === undefined || !isAwaited(message) || spawnedActor.isTimer(answer)) return NO_ANSWER
  const { region } = activation.shard
  try {
    const bytes = encoded(activation, 'the answer', () => region.types.encode(answer, message.name))
    checkAnswer(activation, bytes)
    return bytes
  } catch (thrown) {
    // A message with a caller comes from a client.
    if (message.isRemote || message.caller(region.types) !== null) throw thrown
    const error = toError(thrown)
    region.warn(
      `"${message.name}" works only for callers on the entity's node: ${error.message}`,
      `answer ${message.name}`,
    )
    return new UnencodedAnswer(copyOf(answer), error)
  }
}

export function isAwaited(message: Inbound): boolean {
  return message instanceof Request ? !message.isTell : message.remainingMs() !== null
}

/** `not-sent` would tell the caller that nothing was done, although a turn of its request has been saved. */
export function refusalOf(message: Inbound, error: unknown): Failure {
  const failure = failureOf(error)
  const isSaved = message instanceof Request && message.record?.isDurable === true
  return failure.outcome === 'not-sent' && isSaved ? { ...failure, outcome: 'failed', reason: 'refused' } : failure
}
