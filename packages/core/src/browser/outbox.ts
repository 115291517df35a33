import type { AnyRef } from '../kernel/actor/ref.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { Ring } from '../kernel/dispatch/ring.ts'
import { MAX_LANES, WINDOW_BYTES, WINDOW_MESSAGES } from '../network/outbound/lanes.ts'
import { BACKLOG_SHARE, CLIENT_BUDGET_BYTES, OVERHEAD_BYTES } from '../network/wire/budget.ts'
import { hasNumber } from './inbox.ts'
import type { Page } from './page.ts'
import type { QueuedMessage } from './queue.ts'
import { ABORTABLE, CHUNK, type Envelope, EVERYBODY, encodePayload, JOIN } from './wire.ts'

/** A frame is sent when it has grown to this size, in bytes. */
const FRAME_BYTES = 64 * 1024
/** Larger payloads are sent in pieces, one in a frame. */
const MAX_WHOLE_BYTES = 128 * 1024
const PIECE_BYTES = 56 * 1024

/** Why a message was not sent. */
export type Lost = 'link-lost' | 'outbound-full' | 'unreachable' | 'node-down'

/** A message on its way to a server. */
export interface Outgoing {
  /** Uid of the receiving actor: all earlier messages for it are sent first. 0 for none. */
  readonly to: number
  readonly payload: Uint8Array
  /** The envelope with that part of the payload. */
  envelope(payload: Uint8Array): Envelope
  /** The origin of an ask, and null for a tell. Absent for messages of the system, which need no room and no credit. */
  readonly asker?: Origin | null
  /** The message leaves the outbox. */
  leaves?(): void
  /** The message was not sent, or not completely. */
  lost?(reason: Lost): void
}

/** The messages that wait for one server, in order. An actor that does not keep up delays only its own. */
export interface Outbox {
  /** The part of the budget that is in use: by waiting messages, and by sent ones that are not handled. */
  usedBytes: number
  /** Set once the server has been told that this page is about to stop. */
  ignoresCredit?: boolean
  readonly isEmpty: boolean
  /** @returns false if the message exceeds the budget */
  push(item: Outgoing): boolean
  /** Takes the messages for the next frame. */
  take(): Envelope[]
  /**
   * Handles a credit of the server. Negative numbers name messages of earlier links that have arrived and are not
   * handled.
   */
  credit(to: number, messages: number, bytes: number): void
  /** The connection to the server is lost. */
  linkLost(): void
  /** Removes the waiting messages, or only the asks, and reports why. */
  drop(reason: Lost, isAll: boolean): void
}

export function outbox(): Outbox {
  /** By actor: messages that were sent and are not handled. */
  const accounts = new Map<number, { messages: number; bytes: number }>()
  /** Whether the server has said which messages of earlier links have arrived. */
  let isSure = true
  const waiting = new Ring<Outgoing>()
  /** By actor: messages that could not leave in their turn, and those behind them. */
  const held = new Map<number, Ring<Outgoing>>()
  /** The large message that is sent in pieces, and how much of it was sent. */
  let large: Outgoing | null = null
  let sentBytes = 0

  const count = (to: number, messages: number, bytes: number): void => {
    const account = accounts.get(to) ?? { messages: 0, bytes: 0 }
    accounts.set(to, account)
    account.messages += messages
    account.bytes += bytes
    out.usedBytes += bytes + OVERHEAD_BYTES * messages
    if (account.messages <= 0) accounts.delete(to)
  }
  const hasCredit = (to: number): boolean => {
    const { messages, bytes } = accounts.get(to) ?? { messages: 0, bytes: 0 }
    const hasWindow = messages > 0 ? messages < WINDOW_MESSAGES && bytes < WINDOW_BYTES : accounts.size < MAX_LANES
    return isSure && (hasWindow || !!out.ignoresCredit)
  }
  const mayLeave = ({ to, payload, asker }: Outgoing): boolean => {
    const isBehindLarge = large !== null && (payload.length > MAX_WHOLE_BYTES || (to > 0 && to === large.to))
    return !isBehindLarge && (asker === undefined || hasCredit(to))
  }
  const sizeOf = ({ payload, asker }: Outgoing): number => (asker === undefined ? 0 : payload.length + OVERHEAD_BYTES)
  /** The next piece of the large message. The last one comes with the envelope. */
  const piece = (item: Outgoing): Envelope[] => {
    const { length } = item.payload
    const at = sentBytes
    sentBytes += PIECE_BYTES
    const part = item.payload.subarray(at, sentBytes)
    if (sentBytes < length) return [[CHUNK, 0, length, at, part]]
    large = null
    return [[JOIN, 0], item.envelope(part)]
  }

  const out: Outbox = {
    usedBytes: 0,
    get isEmpty() {
      return waiting.size + held.size === 0 && large === null
    },
    push(item) {
      const maxBytes = CLIENT_BUDGET_BYTES * (held.has(item.to) ? BACKLOG_SHARE : 1)
      if (item.asker !== undefined && out.usedBytes + sizeOf(item) > maxBytes) return false
      out.usedBytes += sizeOf(item)
      waiting.push(item)
      return true
    },
    take() {
      const envelopes: Envelope[] = []
      let bytes = 0
      const send = (item: Outgoing): void => {
        const { to, payload, asker } = item
        out.usedBytes -= sizeOf(item)
        if (asker?.begin() === false) return
        if (asker !== undefined) count(to, 1, payload.length)
        item.leaves?.()
        bytes += payload.length + 12
        if (payload.length > MAX_WHOLE_BYTES) {
          large = item
          sentBytes = 0
        } else envelopes.push(item.envelope(payload))
      }
      while (bytes <= FRAME_BYTES && waiting.size > 0) {
        const item = waiting.shift()!
        const { to } = item
        const lane = held.get(to) ?? new Ring()
        // Answers and messages of the system have no order among each other.
        if ((to === 0 || lane.size === 0) && mayLeave(item)) send(item)
        else {
          held.set(to, lane)
          lane.push(item)
        }
      }
      for (const [to, lane] of held) {
        while (bytes <= FRAME_BYTES && lane.size > 0 && mayLeave(lane.peek()!)) send(lane.shift()!)
        if (lane.size === 0) held.delete(to)
        if (bytes > FRAME_BYTES) break
      }
      return large === null ? envelopes : [...envelopes, ...piece(large)]
    },
    credit(to, messages, bytes) {
      if (to === EVERYBODY) isSure = true
      else count(to, -messages, -bytes)
    },
    linkLost() {
      for (const [to, { messages, bytes }] of accounts) count(to, -messages, -bytes)
      isSure = false
      large?.lost?.('link-lost')
      large = null
    },
    drop(reason, isAll) {
      const lanes = [...held.values(), waiting]
      for (const item of lanes.flatMap((lane) => lane.takeOut(({ asker }) => isAll || !!asker))) {
        out.usedBytes -= sizeOf(item)
        item.lost?.(reason)
      }
    },
  }
  return out
}

/** With more asks without an answer, those that have timed out are forgotten. */
const MAX_ASKS = 65_536

/** Encodes the messages of users for one server, and remembers the asks among them. */
export interface Mail {
  /**
   * @param mostBytes the largest message that the server accepts
   * @throws {NotSerializableError | FrameTooLargeError}
   */
  outgoing(to: number, ref: AnyRef, queued: QueuedMessage, kind: number, mostBytes: number): Outgoing
  /** Calls `answer` if that ask is known. */
  answered(id: number, answer: (origin: Origin, asked: AnyRef) => void): void
  /** Fails the sent asks. Names have no numbers on the next link. */
  linkLost(): void
}

/** @param abort tells the server that an ask was aborted */
export function mailOf(page: Page, abort: (id: number) => void): Mail {
  const names = new Map<string, number>()
  const asks = new Map<number, readonly [origin: Origin, asked: AnyRef]>()
  let lastId = 0
  return {
    outgoing(to, ref, queued, kind, mostBytes) {
      const { origin, message, payload } = queued
      return {
        to,
        asker: origin,
        payload: encodePayload(payload, message, mostBytes),
        envelope(part) {
          const number = names.get(message)
          if (number === undefined && hasNumber(message, names.size)) names.set(message, names.size)
          const told = [kind, to, number ?? message, part]
          if (origin === null) return told
          // An ask that has timed out is kept, as its answer may still come and is reported then.
          // Two are checked for each new one, so that the map shrinks although some still wait.
          for (let left = 2; left > 0 && asks.size > MAX_ASKS; left--) {
            const [id, first] = asks.entries().next().value!
            asks.delete(id)
            if (first[0].remainingMs()) asks.set(id, first)
          }
          const id = ++lastId
          asks.set(id, [origin, ref])
          const asked = [...told, id, Math.floor(origin.remainingMs() ?? 0)]
          if (!origin.isAbortable) return asked
          origin.whenAborted!(() => asks.has(id) && abort(id))
          return [...asked, Uint8Array.of(ABORTABLE, 0, 0)]
        },
        lost(reason) {
          if (reason === 'link-lost' && origin !== null) origin.abandoned(reason)
          else page.dropped(reason, String(ref), queued)
        },
      }
    },
    answered(id, answer) {
      const ask = asks.get(id)
      asks.delete(id)
      if (ask) answer(...ask)
    },
    linkLost() {
      names.clear()
      for (const [origin] of asks.values()) origin.abandoned('link-lost')
      asks.clear()
    },
  }
}
