import type { Deferred } from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import { spawnedActor } from '@troupe/core/internal/operations'
import type { Activation } from '../activation/activation.ts'
import { answerWhenSaved } from '../activation/commit.ts'
import type { Inbound } from '../activation/inbound.ts'
import { type Failure, failureOf, NO_ANSWER, type Outcome } from '../format/outcome.ts'
import { checkAnswer, encoded } from '../turn/limits.ts'
import type { Turn } from '../turn/turn.ts'
import type { Life } from './life.ts'

/** The deferred replies of one incarnation. */
export class Replies {
  /** Messages whose reply is deferred, and is not settled by an applied turn. */
  readonly deferred: Set<Inbound> = new Set()
  readonly #life: Life

  constructor(life: Life) {
    this.#life = life
  }

  /** Defers the answer to the current message. Settling it is part of the turn that runs then, or of a small turn. */
  defer(): Deferred<unknown> {
    const life = this.#life
    let message = life.message?.isAwaited === true ? life.decide('deferred') : null
    const settle = (outcomeOf: (message: Inbound) => Outcome): void => {
      const settled = message
      message = null
      if (settled === null || life.isOver) return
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

  applied(turn: Turn<Inbound>): void {
    for (const [message, result] of turn.results)
      if (result === 'deferred') this.deferred.add(message)
      else this.deferred.delete(message)
  }

  /** Drops the replies that no caller waits for. @param next the turn that is not applied yet */
  dropExpired(next: Turn<Inbound> | null): void {
    for (const message of this.deferred) {
      if (isNeeded(message) || next?.results.has(message) === true) continue
      this.deferred.delete(message)
      answerWhenSaved(message, null)
    }
  }
}

/** Whether the caller still waits for the outcome of a deferred reply, or may retry the request with its id. */
function isNeeded(message: Inbound): boolean {
  const { activation, receipt } = message
  const isKept = receipt?.kind === 'request' && receipt.idKeptUntilMs > activation.type.clock.now()
  return isKept || message.remainingMs() !== 0
}

/** The failure for an error that a handler has replied with. */
export function refusalOf(message: Inbound, error: unknown): Failure {
  return message.truthful(failureOf(error))
}

/** @throws {NotSerializableError | KeyspaceLimitError} */
export function encodeAnswer(activation: Activation, message: Inbound, answer: unknown): Uint8Array {
  // `() => ctx.after(...)` and `() => ctx.timer(...)` return a timer unintentionally.
  if (answer === undefined || !message.isAwaited || spawnedActor.isTimer(answer)) return NO_ANSWER
  const { type, row } = activation
  const bytes = encoded(row, 'the answer', () => type.codec.encode(answer, message.name))
  checkAnswer(row, bytes)
  return bytes
}
