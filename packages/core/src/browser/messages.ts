import { MailboxFullError, toError } from '../host/errors.ts'
import { CHILD_FAILED } from '../kernel/actor/protocol.ts'
import { failFor, interruptionOf } from '../kernel/ask/ask-failure.ts'
import { answerWith } from '../kernel/ask/late-answers.ts'
import { promiseOf } from '../kernel/cell/promise-of.ts'
import { RUNNING, STOPPING } from '../kernel/supervision/states.ts'
import type { Cell } from './cell.ts'
import { isNeeded, survivesErrors } from './finishing.ts'
import { discard, fail, failed, goOnEnding, NO_HANDLERS } from './life.ts'
import { join, next, type Offer, offering, type QueuedMessage, sift, takeBack } from './queue.ts'
import { cohortOf } from './supervision.ts'

/** Maximum of messages in `interleave` that pass a bounded mailbox. */
const MAX_BESIDE = 128
/** Members of a behaviour that are no messages. Members of every object are none either. */
const RESERVED: ReadonlySet<string> = new Set(['constructor', 'unhandled', CHILD_FAILED])

/** Turns that are scheduled for one actor, as on nodes. A restart or a pending handler wastes them all. */
const MAX_VISITS = 128

/**
 * Queues a message.
 *
 * @returns false if the mailbox has rejected it, and the sender has to handle that
 */
export function put(cell: Cell, queued: QueuedMessage, hasWaited = false): boolean {
  const { page, mailbox, beside, state } = cell
  const refused = (reason: 'stopping' | 'stopped' | 'mailbox-full'): true => {
    page.undelivered(reason, cell.ref.path, queued)
    return true
  }
  if (state >= STOPPING && !isNeeded(cell, queued)) return refused(state === STOPPING ? 'stopping' : 'stopped')
  // For their senders, offers of servers are queued already. So a watch notice or a drain follows them.
  if (queued.last && !hasWaited && [...cell.line.keys()].some((offer) => offer.isPromised)) {
    join(
      cell.line,
      offering(() => {}),
      () => put(cell, queued, true),
    )
    return true
  }
  if (queued.origin?.isHandled) cell.hasForwarded = true
  const isInterleaved = cell.actor.options?.interleave?.has(queued.message)
  if (isInterleaved && !cell.busy) cell.isMixed = true
  if (isInterleaved && cell.busy && (!mailbox || beside.length < MAX_BESIDE)) beside.push(queued)
  else if (!mailbox) cell.back.push(queued)
  else {
    const pushed = mailbox.push(queued, queued.payload)
    if (pushed === 'rejected' && !queued.origin) return false
    if (pushed === 'failed' && !cell.isFailing) {
      // Fails later, not inside the sender's `tell`, and once for any number of messages.
      cell.isFailing = true
      page.step(() => {
        cell.isFailing = false
        fail(cell, new MailboxFullError(cell.ref.path))
      })
    }
    if (pushed !== 'queued') return refused('mailbox-full')
  }
  goOn(cell)
  return true
}

export function offerTo(cell: Cell, queued: QueuedMessage, offer: Offer): void {
  if (cell.state >= STOPPING) offer.end(cell.state === STOPPING ? 'stopping' : 'stopped')
  else join(cell.line, offer, () => !cell.mailbox?.full && put(cell, queued))
}

/** Schedules a turn for each of the next messages that can be handled now. */
export function goOn(cell: Cell): void {
  // Not inside of the sender's `tell`.
  if (cell.isParked) cell.page.step(() => cohortOf(cell).wanted())
  if (!isUp(cell)) return
  const ready = cell.beside.length + (cell.busy ? 0 : cell.front.length + cell.back.length + (cell.mailbox?.size ?? 0))
  while (cell.visits < ready && cell.visits < MAX_VISITS) {
    cell.visits++
    cell.page.post(() => {
      cell.visits--
      const queued = isUp(cell) && next(cell, !cell.busy)
      if (!queued) return
      goOn(cell)
      goOnEnding(cell)
      if (cell.state === RUNNING || isNeeded(cell, queued)) handle(cell, queued)
      else discard(cell, queued)
    })
  }
}

function isUp({ state, life, ending }: Cell): boolean {
  return (state === RUNNING && !life!.isSettingUp) || ending?.nextCheck !== undefined
}

/** Puts the stashed messages before all others. */
export function unstash(cell: Cell): void {
  takeBack(cell)
  goOn(cell)
}

function handle(cell: Cell, queued: QueuedMessage): void {
  const { page } = cell
  if (queued.begin?.() === false || queued.origin?.begin() === false) return
  const outer = cell.at
  cell.at = queued
  let result: unknown
  let failure: Error | undefined
  queued.turn = ++cell.turns
  queued.asked = queued.origin
  cell.pending.add(queued)
  page.running = cell
  try {
    result = call(cell, queued)
  } catch (thrown) {
    failure = toError(thrown)
  }
  page.running = null
  const promise = promiseOf(result)
  // Null if the handler has stashed the message.
  const { at } = cell
  cell.at = outer
  if (!promise) return void ended(cell, queued, result, failure)
  if (!cell.busy) {
    cell.busy = queued
    cell.at = at
    sift(cell)
    goOn(cell)
  }
  promise.then(
    (value) => ended(cell, queued, value),
    (reason) => ended(cell, queued, undefined, toError(reason)),
  )
}

/** Calls the handler of a message. */
function call(cell: Cell, queued: QueuedMessage): unknown {
  const { handlers } = cell
  const { message, payload } = queued
  const handler = handlers[message]
  const isMessage = !RESERVED.has(message) && handler !== NO_HANDLERS[message]
  if (typeof handler === 'function' && (isMessage || queued.own)) return handler.call(handlers, payload)
  if (queued.own && message === CHILD_FAILED) return undefined
  if (typeof handlers.unhandled === 'function') return handlers.unhandled(message, payload)
  if (!queued.own) cell.page.undelivered('unhandled', cell.ref.path, queued)
  queued.origin = null
  return undefined
}

/** Handles the end of a handler. */
function ended(cell: Cell, queued: QueuedMessage, value: unknown, error?: Error): void {
  // The incarnation of the handler is over.
  if (!cell.pending.delete(queued)) return void cell.page.report({ type: 'stale-result', path: cell.ref.path })
  if (cell.busy === queued) cell.busy = cell.at = null
  const { late } = cell.life!
  try {
    if (!error) late.returned(queued, value)
  } catch (thrown) {
    error = toError(thrown)
  }
  const { origin } = queued
  queued.origin = null
  if (!error) {
    if (origin) answerWith(origin, value, cell.ref)
  } else {
    const interruption = interruptionOf(error, origin, cell.life?.abort.signal)
    if (interruption === null) {
      if (origin) failFor(origin, error)
      // A stashed message comes again.
      failed(cell, error, { byWork: true, byRequest: !queued.own && !cell.stash.length, message: queued.message })
      const failure = error
      if (survivesErrors(cell)) (queued.request ?? queued).endReply?.((owed) => failFor(owed, failure))
    } else origin?.abandoned(interruption, error)
  }
  const [oldest] = cell.pending
  late.sweep(oldest?.turn ?? Infinity)
  goOnEnding(cell)
  goOn(cell)
}
