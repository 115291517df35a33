import { decode } from '../codec/small-cbor.ts'
import {
  ActorFailedError,
  isInstance,
  isRetryable,
  MalformedFrameError,
  ReplyError,
  textsOf,
  unsentAnswer,
} from '../host/errors.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { AbortTasks } from '../kernel/ask/abort-signals.ts'
import { abandonHandled } from '../kernel/ask/ask-failure.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { STOPPING } from '../kernel/supervision/states.ts'
import { MAX_NAME_BYTES, MAX_NAMES } from '../network/wire/envelopes.ts'
import { GONE, POLL_MS, UNBOUNDED } from '../network/wire/offer-window.ts'
import type { Page } from './page.ts'
import { type OfferLine, offering, type QueuedMessage } from './queue.ts'
import { CREDIT, type Envelope, EVERYBODY, FAILURE, OFFER, REPLY, ROOM } from './wire.ts'

/** With so many messages or bytes outstanding, credit is sent in a frame of its own. Otherwise it goes with the next frame. */
const WORTH_MESSAGES = 512
const WORTH_BYTES = 512 * 1024

/** Whether a name that has just travelled in full is a number from then on. Both sides count, and must agree. */
export const hasNumber = (name: string, known: number): boolean =>
  known < MAX_NAMES && new TextEncoder().encode(name).length <= MAX_NAME_BYTES

/** The messages from one server that are not read or not handled. */
export interface Inbox {
  /**
   * A link is open.
   *
   * @param reportsRoom whether the server reads reports of room
   * @returns credits for the server: which messages of earlier links are here and not handled
   */
  opened(reportsRoom: boolean): readonly Envelope[]
  /**
   * @param said the name itself or its number
   * @throws {MalformedFrameError}
   */
  nameOf(said: unknown): string
  /** Adds a piece of a large payload. */
  add(stream: number, piece: Uint8Array): void
  /** The payload of the next envelope is the last piece of that stream. */
  join(stream: number): void
  /**
   * Decodes a payload, with the pieces before it.
   *
   * @throws {MalformedFrameError}
   */
  read(end: unknown): readonly [payload: unknown, bytes: number]
  deliver(kind: number, to: number, queued: QueuedMessage, bytes: number): void
  /** Reports of room, and credits for handled messages. */
  credits(): readonly Envelope[]
}

/**
 * @param refOf makes a ref of its parts
 * @param onWorth there is enough credit for a frame of its own
 */
export function inbox(page: Page, refOf: (pieces: unknown) => AnyRef, onWorth: () => void): Inbox {
  /** By actor: messages without credit, those of them that are handled, and offers in front of the mailbox. */
  const accounts = new Map<
    number,
    { messages: number; bytes: number; free: number; freeBytes: number; waiting: number }
  >()
  let names: string[] = []
  let streams: Uint8Array[][] = []
  let begun: readonly Uint8Array[] = []
  /** The actors whose room has to be reported, with the offers that have arrived since the last report. */
  let due: Map<number, number> | null = null
  const report = (to: number, arrived = 0): void => {
    if (due?.set(to, (due.get(to) ?? 0) + arrived)) onWorth()
  }
  /** Reports the progress that an actor makes with the offers of others, while offers of this server wait for it. */
  const followed = new Set<number>()
  const follow = (to: number, line: OfferLine): void => {
    if (followed.has(to) || !accounts.get(to)?.waiting) return
    const { progressMs } = line
    followed.add(to)
    page.after(POLL_MS, () => {
      followed.delete(to)
      if (line.progressMs !== progressMs) report(to)
      follow(to, line)
    })
  }
  const reports = (): Envelope[] => {
    const taken = Array.from(due ?? [], ([to, arrived]) => {
      const actor = page.known.get(to)
      const capacity = actor && actor.state < STOPPING ? (actor.mailbox?.capacity ?? UNBOUNDED) : GONE
      return [ROOM, to, arrived, accounts.get(to)?.waiting ?? 0, capacity]
    })
    due?.clear()
    return taken
  }
  return {
    opened(reportsRoom) {
      due = reportsRoom ? new Map() : null
      for (const to of accounts.keys()) report(to)
      names = []
      streams = []
      begun = []
      const unhandled = Array.from(accounts, ([to, { messages, bytes }]) => [CREDIT, to, -messages, -bytes])
      return [...reports(), ...unhandled, [CREDIT, EVERYBODY, 0, 0]]
    },
    nameOf(said) {
      const name = typeof said === 'string' ? said : names[said as number]
      if (name === undefined) throw new MalformedFrameError('unknown name index')
      if (name === said && hasNumber(name, names.length)) names.push(name)
      return name
    },
    add(stream, piece) {
      streams[stream] = [...(streams[stream] ?? []), piece]
    },
    join(stream) {
      begun = streams[stream] ?? []
      streams[stream] = []
    },
    read(end) {
      const parts = [...begun, end as Uint8Array]
      begun = []
      const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
      let at = 0
      for (const part of parts) {
        bytes.set(part, at)
        at += part.length
      }
      return [decode(bytes, refOf), at]
    },
    deliver(kind, to, queued, bytes) {
      const account = accounts.get(to) ?? { messages: 0, bytes: 0, free: 0, freeBytes: 0, waiting: 0 }
      accounts.set(to, account)
      account.messages++
      account.bytes += bytes
      let isTaken = false
      queued.taken = () => {
        if (isTaken) return
        isTaken = true
        account.free++
        account.freeBytes += bytes
        // With a backlog, offers may wait at the server. They time out without a sign of progress.
        if (account.messages >= WORTH_MESSAGES || account.bytes >= WORTH_BYTES) onWorth()
      }
      const actor = page.known.get(to)
      const lost = (reason: unknown): void => page.undelivered(reason as 'stopped', actor?.ref.path ?? `#${to}`, queued)
      if (kind === OFFER) report(to, 1)
      if (!actor) lost('stale-ref')
      else if (kind === OFFER) {
        const offer = offering((reason) => {
          account.waiting--
          report(to)
          if (reason) lost(reason)
        })
        offer.isPromised = true
        account.waiting++
        actor.offer(queued, offer)
        follow(to, actor.line)
      } else if (!actor.put(queued)) page.dropped('mailbox-full', actor.ref.path, queued)
    },
    credits() {
      const given = reports()
      for (const [to, account] of accounts) {
        const { free, freeBytes } = account
        if (free === 0) continue
        given.push([CREDIT, to, free, freeBytes])
        account.messages -= free
        account.bytes -= freeBytes
        account.free = account.freeBytes = 0
        if (account.messages === 0) accounts.delete(to)
      }
      return given
    },
  }
}

export interface ServersAsk extends Origin {
  isAbortable?: boolean
  abort(): void
}

/**
 * Makes the origin of an ask from a server.
 *
 * @param encode encodes the answer. @throws if it has no CBOR form, or is too large
 * @param send sends the answer, unless the link of the ask is lost
 */
export function answering(
  page: Page,
  message: string,
  id: number,
  leftMs: number,
  encode: (answer: unknown) => Uint8Array,
  send: (envelope: (payload: Uint8Array) => Envelope, payload?: Uint8Array) => void,
): ServersAsk {
  let dueMs = page.now() + leftMs
  const onAborted = new AbortTasks()
  let isOver = false
  const fail = (reason: string, cause: Envelope = ['', '', null]): void => {
    isOver = true
    send(() => [FAILURE, id, reason, ...cause])
  }
  let isHandled = false
  return {
    message,
    own: false,
    get isHandled() {
      return isHandled
    },
    markHandled() {
      isHandled = true
    },
    whenAborted: (task) => onAborted.add(task),
    abort() {
      dueMs = -Infinity
      onAborted.run()
    },
    begin: () => page.now() < dueMs,
    settle(value) {
      try {
        send((payload) => [REPLY, id, payload], encode(value))
        isOver = true
      } catch (thrown) {
        page.log('/').error('an answer cannot be sent', thrown)
        fail('abandoned:not-serializable', causeOf(unsentAnswer(thrown)))
      }
    },
    fail: (error, reason) => fail(reason, causeOf(error)),
    abandoned: (reason, cause) => fail(`abandoned:${reason}`, cause && causeOf(cause)),
    undelivered(reason, cause) {
      if (isHandled) abandonHandled(this, reason, cause)
      else fail(`undelivered:${reason}`, cause && causeOf(cause))
      return true
    },
    remainingMs: () => (isOver ? null : Math.max(0, dueMs - page.now())),
  }
}

/** The fields of a failure. For an error that another actor passed on, the original one. */
function causeOf(error: Error): Envelope {
  const { message, name, code } = textsOf(error)
  const isWrapped = isInstance(error, ActorFailedError) || isInstance(error, ReplyError)
  const [causeName, causeCode] = isWrapped ? [error.causeName, error.causeCode] : [name, code]
  return [message, causeName, causeCode, +isRetryable(error)]
}

/** Fails an ask with the fields of a failure. */
export function failWith(origin: Origin, asked: string, failure: Envelope): void {
  const [reason, message, name, code, retryable] = failure as [string, string, string, string | null, number?]
  const [how, why] = reason.split(':') as [string, never]
  const cause = name ? new ReplyError(message, name, code, undefined, !!retryable) : undefined
  if (how === 'handler') origin.fail(new ActorFailedError(asked, message, name, code), how)
  else if (how === 'refused') origin.fail(cause ?? new ReplyError(message, name, code), how)
  else if (how === 'undelivered') origin.undelivered(why, cause)
  else origin.abandoned(why, cause)
}
