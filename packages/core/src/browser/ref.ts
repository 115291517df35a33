import type { Cancellable } from '../host/runtime.ts'
import { wrongName } from '../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef } from '../kernel/actor/ref.ts'
import type { Watcher } from '../kernel/actor/watcher.ts'
import { AbortTasks, onAbort } from '../kernel/ask/abort-signals.ts'
import type { UnawaitedAsks } from '../kernel/ask/answer.ts'
import {
  AskError,
  type AskFailureReason,
  type AskOptions,
  type AskOutcome,
  checkWaitOptions,
} from '../kernel/ask/ask.ts'
import { abandonHandled, endedWithAsker } from '../kernel/ask/ask-failure.ts'
import { OfferError, type OfferOptions } from '../kernel/ask/offer.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { asFailure, asRefusal } from '../kernel/ask/pending-ask.ts'
import type { Cell } from './cell.ts'
import type { Page } from './page.ts'
import { type Offer, offering, type QueuedMessage, queuedMessage } from './queue.ts'

/** Behind a message that somebody has asked. */
interface Asked extends Origin {
  isHandled?: boolean
}

/** A ref to an actor of this page or of another node. */
export class PageRef<P> extends ActorRef<P> {
  // Private, so that a printed ref does not show it.
  readonly #page: Page
  readonly #target: Target
  declare readonly path: string
  declare readonly uid: number
  declare readonly nodeUid: string
  declare readonly address: string

  constructor(page: Page, target: Target, path: string, uid: number, nodeUid: string = page.uid, address = '') {
    super()
    this.#page = page
    this.#target = target
    this.path = path
    this.uid = uid
    this.nodeUid = nodeUid
    this.address = address
  }

  get target(): Target {
    return this.#target
  }

  tell(name: string, payload?: unknown): boolean {
    if (typeof name !== 'string') throw wrongName('tell', name)
    return this.#target.put(queuedMessage(name, payload))
  }

  ask(name: string, ...[payload, options]: readonly unknown[]): Promise<never> {
    const answer = ask(this.#page, this, name, options as AskOptions | undefined, (origin) =>
      this.deliver(name, payload, origin),
    )
    return answer as Promise<never>
  }

  offer(name: string, ...[payload, options]: readonly unknown[]): Promise<void> {
    return offer(this.#page, this, name, options as OfferOptions | undefined, (waiting) =>
      this.#target.offer(queuedMessage(name, payload), waiting),
    )
  }

  deliver(name: string, payload: unknown, origin: Origin | null): void {
    const sent = queuedMessage(name, payload, origin)
    // The sender of a forwarded message cannot handle a rejection.
    if (!this.#target.put(sent) && !this.reportsRejections) this.#page.undelivered('mailbox-full', this.path, sent)
  }

  override get reportsRejections(): boolean {
    return this.#target.reportsRejections === true
  }

  get unawaited(): UnawaitedAsks {
    return this.#page.unawaited
  }

  addWatcher(watcher: Watcher): void {
    this.#target.addWatcher(watcher)
  }

  removeWatcher(watcher: Watcher): void {
    this.#target.removeWatcher(watcher)
  }

  toWire(): [address: string, nodeUid: string, path: string, uid: number] {
    this.#target.exported?.()
    return [this.address, this.nodeUid, this.path, this.uid]
  }
}

/** Makes a ref to an actor of this page that has ended. */
export function goneRef(page: Page, path: string, uid: number): PageRef<never> {
  const target: Target = {
    put(sent) {
      page.undelivered('stale-ref', path, sent)
      return true
    },
    offer: (_, offer) => offer.end('stale-ref'),
    addWatcher: (watcher) => watcher.terminated('not-found'),
    removeWatcher() {},
  }
  return new PageRef(page, target, path, uid)
}

/** The receiver behind a ref: an actor of this page, one of another node, or none. */
export interface Target {
  /** Whether a message that `put` rejects is a dead letter already. */
  readonly reportsRejections?: boolean
  /** @returns false if the mailbox has rejected the message */
  put(queued: QueuedMessage): boolean
  /** Queues a message once there is room for it, behind earlier offers. */
  offer(queued: QueuedMessage, offer: Offer): void
  addWatcher(watcher: Watcher): void
  removeWatcher(watcher: Watcher): void
  /** The ref is sent to another node. */
  exported?(): void
  /** The cause of a timeout, if it is known. */
  whyLate?(): string | undefined
}

/** Added to errors that only have a reason. */
const MORE = 'see docs/errors.md'

/**
 * Asks an actor of this page or of another node. An ask of a running handler ends with its incarnation, and has no more
 * time than the ask that is being handled.
 *
 * @param send sends the message with its origin
 */
export function ask(
  page: Page,
  ref: AnyRef,
  message: string,
  options: AskOptions = {},
  send: (origin: Origin) => void,
): Promise<unknown> {
  const asker = page.running
  const timeoutMs = options.timeoutMs ?? page.askTimeoutMs
  /** When the ask that is being handled times out. */
  const limitMs = page.now() + (asker === null ? Infinity : timeLeft(asker, page.now()))
  /** When this ask times out, once its own time has begun. */
  let dueMs = limitMs
  let isSent = false
  let isOver = false
  let isAskers = false
  const outer = asker?.at?.asked
  const onAborted = new AbortTasks()
  let unfollow: (() => void) | undefined
  /** When it was given up without an answer. */
  let givenUpMs: number | null = null
  let stopWaiting = (): void => {}

  return page.unawaited.answer(asker?.ref.path ?? null, ref, String(message), (resolve, rejectWith) => {
    check('ask', message, options)
    const end = (): void => {
      isOver = true
      stopWaiting()
      asker?.life?.ends.delete(origin)
      unfollow?.()
    }
    const endWithAsker = (): void => {
      isAskers = true
      giveUp('aborted')
    }
    const reject = (outcome: AskOutcome, reason: AskFailureReason, cause?: unknown): void => {
      if (isOver) return
      const why = reason === 'timeout' ? (ref as PageRef<never>).target?.whyLate?.() : undefined
      const detail = cause instanceof Error ? cause.message : `${outcome}, ${reason}; ${why ?? MORE}`
      end()
      rejectWith(() => {
        const error = new AskError(String(ref), message, outcome, reason, detail, cause ? { cause } : {})
        isAskers ||= reason === 'timeout' && timeoutMs > 0 && limitMs < Infinity && dueMs === limitMs
        return isAskers ? endedWithAsker(error) : error
      })
    }
    const giveUp = (reason: AskFailureReason, cause?: unknown): void => {
      givenUpMs ??= page.now()
      reject(isSent ? 'unknown' : 'not-sent', reason, cause)
      if (reason === 'aborted') onAborted.run()
    }
    /** Reports a late answer. @returns whether the asker still waits */
    const isAwaited = (): boolean => {
      if (givenUpMs !== null)
        page.report({ type: 'late-reply', target: String(ref), message, lateMs: page.now() - givenUpMs })
      return !isOver
    }
    const origin: Asked = {
      isAbortable: options.signal !== undefined || outer?.isAbortable === true,
      whenAborted: (task) => onAborted.add(task),
      message,
      own: false,
      begin() {
        isSent = true
        return !isOver
      },
      settle(value) {
        if (!isAwaited()) return
        end()
        resolve(value)
      },
      fail(error, reason) {
        if (isAwaited()) reject('failed', reason, reason === 'handler' ? asFailure(ref.path, error) : asRefusal(error))
      },
      abandoned(reason, cause) {
        if (!cause || isAwaited()) reject('unknown', reason, cause && asRefusal(cause))
      },
      undelivered(reason, cause) {
        if (origin.isHandled) abandonHandled(origin, reason, cause)
        else reject('not-sent', reason, cause && asRefusal(cause))
        return true
      },
      markHandled() {
        origin.isHandled = true
      },
      remainingMs: () =>
        isOver ? (givenUpMs === null ? null : 0) : Math.max(0, Math.min(timeoutMs, dueMs - page.now())),
    }
    if (asker?.ref.id === ref.id) return giveUp('self-ask')
    if (timeoutMs <= 0 || dueMs <= page.now()) return giveUp('timeout')
    asker?.life?.ends.set(origin, () => giveUp('aborted'))
    unfollow = outer?.whenAborted?.(endWithAsker)
    stopWaiting = limited(page, options.signal, giveUp, () => {
      dueMs = Math.min(dueMs, page.now() + timeoutMs)
      return dueMs - page.now()
    })
    if (isOver) return stopWaiting()
    try {
      send(origin)
    } catch (thrown) {
      reject('not-sent', 'not-serializable', thrown)
    }
  })
}

/**
 * Offers a message, which waits until there is room for it.
 *
 * @param join adds the offer to the queue of its receiver
 */
export function offer(
  page: Page,
  ref: AnyRef,
  message: string,
  options: OfferOptions = {},
  join: (offer: Offer) => void,
): Promise<void> {
  const queued = page.unawaited.answer(page.running?.ref.path ?? null, ref, String(message), (resolve, rejectWith) => {
    check('offer', message, options)
    let stopWaiting = (): void => {}
    const offer = offering((reason, cause) => {
      stopWaiting()
      if (reason === null) return resolve(undefined)
      const detail = cause instanceof Error ? cause.message : `${reason}; ${MORE}`
      rejectWith(() => new OfferError(String(ref), message, reason, detail, { cause }))
    })
    const { signal, timeoutMs } = options
    const deadlineMs = page.now() + (timeoutMs ?? Infinity)
    const stallMs = Math.min(timeoutMs ?? Infinity, page.askTimeoutMs)
    const extraMs = (): number => {
      const untilStallMs = offer.line!.progressMs + stallMs - page.now()
      const isStuck = untilStallMs <= 0 && !offer.onStall?.(stallMs)
      if (offer.isOver || (isStuck && timeoutMs === undefined)) return 0
      const leftMs = deadlineMs - page.now()
      if (timeoutMs !== undefined && !offer.onStall) return leftMs
      return Math.min(leftMs, untilStallMs > 0 ? untilStallMs : stallMs)
    }
    stopWaiting = limited(page, signal, offer.end, () => stallMs, extraMs)
    if (offer.isOver) return stopWaiting()
    try {
      join(offer)
    } catch (thrown) {
      offer.end('not-serializable', thrown)
    }
  })
  return queued as Promise<void>
}

/** @throws {InvalidOptionError | UnknownOptionError} inside of a promise, which is rejected with it */
function check(where: 'ask' | 'offer', message: string, options: AskOptions): void {
  if (typeof message !== 'string') throw wrongName(where, message)
  checkWaitOptions(where, options)
}

/**
 * Calls `onEnd` after a timeout or an abort. The time begins when the message leaves, which may be long after the call.
 *
 * @param waitMs the timeout, read when the time begins
 * @param extraMs called when the time is up; a positive result extends it
 * @returns cancels both
 */
function limited(
  page: Page,
  signal: AbortSignal | undefined,
  onEnd: (reason: 'timeout' | 'aborted', cause?: unknown) => void,
  waitMs: () => number,
  extraMs?: () => number,
): () => void {
  let timer: Cancellable | undefined
  let isOver = false
  const expire = (): void => {
    const leftMs = extraMs?.() ?? 0
    if (leftMs > 0) timer = page.after(leftMs, expire)
    else onEnd('timeout')
  }
  page.runtime.scheduler.defer(() => {
    if (!isOver) timer = page.after(Math.max(0, waitMs()), expire)
  })
  const unlisten = signal && onAbort(signal, () => onEnd('aborted', signal.reason))
  return () => {
    isOver = true
    timer?.cancel()
    unlisten?.()
  }
}

/** Time left for the message at hand, or until the end of an actor that is stopping, in ms. */
function timeLeft({ at, ending }: Cell, nowMs: number): number {
  return Math.min(at?.asked?.remainingMs() ?? Infinity, ending === null ? Infinity : Math.max(0, ending.dueMs - nowMs))
}
