import type { NoteRef } from '../../codec/cbor.ts'
import type { Encoded } from '../../codec/encoded.ts'
import { encodePayload } from '../../codec/encoded.ts'
import {
  ActorFailedError,
  describe,
  isInstance,
  isRetryable,
  ReplyError,
  textsOf,
  unsentAnswer,
} from '../../host/errors.ts'
import { RenewedMap } from '../../host/renewed.ts'
import type { Cancellable, Clock } from '../../host/runtime.ts'
import type { DeadLetterReason } from '../../kernel/actor/dead-letter.ts'
import { AbortTasks } from '../../kernel/ask/abort-signals.ts'
import { ABANDONED, UNDELIVERED } from '../../kernel/ask/ask.ts'
import { abandonHandled } from '../../kernel/ask/ask-failure.ts'
import type { Caller } from '../../kernel/ask/caller.ts'
import type { AbandonReason, Origin } from '../../kernel/ask/origin.ts'
import { isDeclined, isReplied, markDeclined, markReplied } from '../../kernel/ask/replied.ts'
import { MARGIN } from '../../kernel/overload/admission.ts'
import type { AskLoad } from '../../kernel/overload/ask-load.ts'
import type { RemotingContext } from '../context.ts'
import type { Question } from '../outbound/messages.ts'
import type { Association } from '../peers/association.ts'
import type { OpenLink } from '../peers/link.ts'
import { packCauses, unpackCauses } from '../wire/causes.ts'
import { Feature } from '../wire/dialect.ts'
import { checkOfClient, chosenKey, type Envelope, Kind } from '../wire/envelopes.ts'

/** Says that an ask gets no answer. */
export type Failure = Extract<Envelope, readonly [typeof Kind.failure, ...unknown[]]>
/** An envelope that ends an ask. */
export type Answer = Extract<Envelope, readonly [typeof Kind.reply, ...unknown[]]> | Failure

/** Sends answers over the link of their asks. When that is lost, the asks have failed. */
export class AnswerRoute {
  readonly #remoting: RemotingContext
  readonly #association: Association
  readonly #link: OpenLink
  readonly #note: NoteRef | null
  /** The largest answer that the peer accepts. */
  readonly #maxBytes: number
  /** Whether the peer understands the flag `REPLIED`. */
  readonly #marksReplies: boolean
  /** Null until there is one. */
  #endListeners: Set<() => void> | null = null
  #abortable: AbortableAsks | null = null

  /** @param note called for the refs in answers */
  constructor(remoting: RemotingContext, association: Association, link: OpenLink, note: NoteRef | null) {
    this.#remoting = remoting
    this.#association = association
    this.#link = link
    this.#note = note
    this.#maxBytes = association.links.terms.messageBytes
    this.#marksReplies = (association.links.terms.features & Feature.repliedErrors) !== 0
  }

  get association(): Association {
    return this.#association
  }

  get abortable(): AbortableAsks {
    this.#abortable ??= new AbortableAsks()
    return this.#abortable
  }

  /** In whole ms. The links of clients are not measured. */
  get roundTripMs(): number {
    return Math.round(this.#link.meter?.roundTripMs ?? 0)
  }

  after(delayMs: number, task: () => void): Cancellable {
    return this.#remoting.node.timers.after(delayMs, task)
  }

  /** Calls `listener` when the link ends; immediately if it has ended. @returns removes the listener */
  onEnd(listener: () => void): () => void {
    this.#endListeners ??= new Set()
    if (this.#association.link === this.#link) this.#endListeners.add(listener)
    else listener()
    return () => void this.#endListeners?.delete(listener)
  }

  ended(): void {
    for (const listener of this.#endListeners ?? []) listener()
    this.#endListeners = null
  }

  /** Sends the result of a handler. If that has no CBOR form or is too large, the asker learns that the handler has run. */
  reply(correlation: number, value: unknown, question: Question): void {
    if (this.#association.answerNow(this.#link, correlation, value, question)) return
    const { cbor, node } = this.#remoting
    let encoded: Encoded
    try {
      encoded = encodePayload(cbor, value, 'reply', this.#note, this.#maxBytes)
      if (this.#remoting.settings.role === 'client') checkOfClient(encoded, 'reply')
    } catch (thrown) {
      node.logger('/').error('an answer cannot be sent', thrown)
      this.fail(correlation, 'abandoned:not-serializable', unsentAnswer(thrown), question)
      return
    }
    const answer = [Kind.reply, correlation, encoded] as const
    this.#association.answer(this.#link, answer, encoded.end - encoded.start, question)
  }

  /** @param marks further flags, which only members get */
  fail(correlation: number, reason: WireReason, error: Error | null, question: Question, marks = 0): void {
    const shown = error && this.#shown(error, question)
    const isMember = this.#association.peer.role !== 'client'
    const cause: Cause = shown === null ? ['', '', null] : causeOf(shown, reason, this.#marksReplies, isMember)
    if (marks !== 0 && isMember) cause[3] = (cause[3] ?? 0) | marks
    const [message, , , , causes = ''] = cause
    this.#association.answer(
      this.#link,
      [Kind.failure, correlation, reason, ...cause],
      message.length + causes.length,
      question,
    )
  }

  #shown(error: Error, { message, target }: Question): Error {
    if (this.#association.peer.role !== 'client') return error
    return this.#remoting.clients.hiddenErrors.forClient(error, `ask ${describe(message)} to ${target}`)
  }
}

/** The flags of a failure. */
const RETRYABLE = 1
const REPLIED = 2
const DECLINED = 4
/** See `hasRunNoHandler`. */
const NO_HANDLER_RAN = 8
/** See `hasRunHandler`. */
const HANDLER_RAN = 16

/** Maximum length of a text in a failure, in characters. Some errors contain whole responses. */
const MAX_TEXT = 16 * 1024

/** The time that the cause of a timeout gets to reach the asker, beyond a round trip, in ms. */
const EXPLANATION_MS = 50

/** The origin of an ask from another node. It sends the answer back over the same link. */
export class RemoteReply implements Origin, AskLoad, Question {
  message: string
  caller: Caller | null = null
  /** Decides whether the asker may still get a value, and otherwise gives the reason. Null for most asks. */
  guard: ((decided: (error?: Error) => void) => void) | null = null
  readonly route: AnswerRoute
  readonly timeoutMs: number
  heldLimits: readonly number[] | null = null
  waitLimit: Cancellable | null = null
  /** The asked actor, or a name. An actor builds its path only when that is read. */
  readonly #target: { readonly path: string } | string
  readonly #clock: Clock
  readonly #correlation: number
  #deadlineMs: number
  /** Null unless the caller may abort the ask. */
  #onAborted: AbortTasks | null = null
  #answered = false
  /** Sends the cause of the coming timeout. */
  #explanation: Cancellable | null = null
  #isHandled = false
  #hasRunNoHandler = false

  constructor(
    target: { readonly path: string } | string,
    message: string,
    route: AnswerRoute,
    clock: Clock,
    correlation: number,
    ttlMs: number,
  ) {
    this.#target = target
    this.message = message
    this.route = route
    this.#clock = clock
    this.#correlation = correlation
    this.timeoutMs = ttlMs
    this.#deadlineMs = clock.now() + ttlMs
  }

  get target(): string {
    return typeof this.#target === 'string' ? this.#target : this.#target.path
  }

  get own(): boolean {
    return false
  }

  get load(): AskLoad {
    return this
  }

  get isRefusable(): boolean {
    return true
  }

  get roundTripMs(): number {
    return this.route.roundTripMs
  }

  get isAbortable(): boolean {
    return this.#onAborted !== null
  }

  get acceptsUndecoded(): boolean {
    return this.guard === null
  }

  allowAbort(): void {
    this.#onAborted = new AbortTasks()
  }

  whenAborted(task: () => void): () => void {
    return this.#onAborted?.add(task) ?? noTask
  }

  abort(): void {
    this.#deadlineMs = Number.NEGATIVE_INFINITY
    this.#onAborted?.run()
  }

  get isHandled(): boolean {
    return this.#isHandled
  }

  markHandled(): void {
    this.#isHandled = true
  }

  markHandlerMissing(): void {
    this.#hasRunNoHandler = !this.#isHandled
  }

  /** The asker's node cannot know the cause, so the ask ends just before its deadline, as it would then. */
  heldUp(why: () => string | null): void {
    this.#explanation?.cancel()
    const marginMs = Math.min(EXPLANATION_MS, MARGIN * this.timeoutMs) + this.roundTripMs
    const delayMs = (this.remainingMs() ?? 0) - marginMs
    if (delayMs <= 0 || delayMs === Number.POSITIVE_INFINITY) return
    this.#explanation = this.route.after(delayMs, () => {
      const cause = why()
      if (cause !== null) this.abandoned('timeout', new Error(`no reply in time; ${cause}`))
    })
  }

  /** An ask that has timed out has failed on the asking side, and is not handled. */
  begin(): boolean {
    this.waitLimit?.cancel()
    return !this.#answered && this.#clock.now() < this.#deadlineMs
  }

  remainingMs(): number | null {
    return this.#answered ? null : Math.max(0, this.#deadlineMs - this.#clock.now())
  }

  settle(value: unknown): void {
    this.#end()
    if (this.guard === null) this.route.reply(this.#correlation, value, this)
    else this.guard(this.#sending(value))
  }

  /** A method of its own: a closure in `settle` would make each answer allocate its scope. */
  #sending(value: unknown): (error?: Error) => void {
    return (error) => (error ? this.fail(error, 'refused') : this.route.reply(this.#correlation, value, this))
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    this.#send(reason, error)
  }

  abandoned(reason: AbandonReason, cause: Error | null = null): void {
    this.#send(`abandoned:${reason}`, cause)
  }

  undelivered(reason: DeadLetterReason, cause: Error | null = null): boolean {
    if (this.#isHandled) abandonHandled(this, reason, cause)
    else this.#send(`undelivered:${reason}`, cause)
    return true
  }

  #send(reason: WireReason, error: Error | null): void {
    this.waitLimit?.cancel()
    this.#end()
    const isHandlersRefusal = reason === 'refused' && this.#isHandled
    const marks = (this.#hasRunNoHandler ? NO_HANDLER_RAN : 0) | (isHandlersRefusal ? HANDLER_RAN : 0)
    this.route.fail(this.#correlation, reason, error, this, marks)
  }

  #end(): void {
    this.#explanation?.cancel()
    this.#answered = true
    if (this.#onAborted !== null) this.route.abortable.answered(this.#correlation)
  }
}

function noTask(): void {}

/** Beyond this number, the oldest ask can no longer be aborted. A peer could otherwise fill the memory with asks that never end. */
const MAX_ABORTABLE = 65_536

/** The open asks of one link that their callers may abort, by correlation. */
class AbortableAsks {
  readonly #asks = new RenewedMap<number | string, RemoteReply>()

  add(correlation: number, ask: RemoteReply): void {
    // An ask that expires in a mailbox gets no answer, which would remove it.
    for (const [key, oldest] of this.#asks.entries()) {
      if (oldest.remainingMs() !== 0 && this.#asks.size < MAX_ABORTABLE) break
      this.#asks.delete(key)
    }
    ask.allowAbort()
    this.#asks.set(chosenKey(correlation), ask)
  }

  answered(correlation: number): void {
    this.#asks.delete(chosenKey(correlation))
  }

  abort(correlation: number): void {
    const ask = this.#asks.get(chosenKey(correlation))
    this.answered(correlation)
    ask?.abort()
  }
}

type Cause = [message: string, name: string, code: string | null, flags?: number, causes?: string]

function causeOf(error: Error, reason: WireReason, marksReplies: boolean, sendsCauses: boolean): Cause {
  const { message, name, code } = textsOf(error)
  // An actor in between has wrapped the error already. As within a node, the original one counts.
  const isWrapped = isInstance<ActorFailedError | ReplyError>(
    error,
    reason === 'handler' ? ActorFailedError : ReplyError,
  )
  const [causeName, causeCode] = isWrapped ? [error.causeName, error.causeCode] : [name, code]
  const texts = [cut(message), cut(causeName), causeCode === null ? null : cut(causeCode)] as const
  const isMeant = reason === 'handler' && marksReplies && isReplied(error)
  const flags = reason === 'refused' ? flagsOf(error, marksReplies) : isMeant ? REPLIED : 0
  const causes = sendsCauses ? packCauses(isWrapped ? error.cause : error) : null
  if (causes !== null) return [...texts, flags, causes]
  return flags === 0 ? [...texts] : [...texts, flags]
}

function flagsOf(error: Error, marksReplies: boolean): number {
  const marks = (isReplied(error) ? REPLIED : 0) | (isDeclined(error) ? DECLINED : 0)
  return (isRetryable(error) ? RETRYABLE : 0) | (marksReplies ? marks : 0)
}

function cut(text: string): string {
  return text.slice(0, MAX_TEXT)
}

/** Why an ask of another node gets no answer, as it is sent. */
export type WireReason = 'handler' | 'refused' | `abandoned:${AbandonReason}` | `undelivered:${DeadLetterReason}`

/** Fails an ask with a received failure. Unknown reasons of later versions count as `stopped`. */
export function failFromWire(origin: Origin, target: string, failure: Failure): void {
  const [, , reason, message, causeName, causeCode, flags = 0, causes] = failure
  const options = unpackCauses(causes)
  const detail = reason.slice(reason.indexOf(':') + 1)
  if (reason === 'handler') {
    const error = new ActorFailedError(target, message, causeName, causeCode, options)
    return void origin.fail((flags & REPLIED) === 0 ? error : markReplied(error), reason)
  }
  const cause = new ReplyError(message, causeName, causeCode, options, (flags & RETRYABLE) !== 0)
  if ((flags & REPLIED) !== 0) markReplied(cause)
  if ((flags & DECLINED) !== 0) markDeclined(cause)
  if ((flags & HANDLER_RAN) !== 0) origin.markHandled?.()
  if (reason === 'refused') return void origin.fail(cause, reason)
  // The failure of another ask, which the actor made for this one.
  const behind = causeName === '' ? undefined : cause
  if ((flags & NO_HANDLER_RAN) !== 0) origin.markHandlerMissing?.()
  if (isDeadLetterReason(detail) && reason.startsWith('undelivered:')) origin.undelivered(detail, behind)
  else origin.abandoned(isAbandonReason(detail) ? detail : 'stopped', behind)
}

function isAbandonReason(text: string): text is AbandonReason {
  return Object.hasOwn(ABANDONED, text)
}

function isDeadLetterReason(text: string): text is DeadLetterReason {
  return Object.hasOwn(UNDELIVERED, text)
}
