import type { Origin } from '../actor/ask/origin.ts'
import type { AnyRef } from '../actor/ref.ts'
import { WINDOW_BYTES, WINDOW_MESSAGES } from '../remoting/outbound/lanes.ts'
import { hasNumber } from './inbox.ts'
import type { Page } from './page.ts'
import type { QueuedMessage } from './queue.ts'
import { CHUNK, type Envelope, EVERYBODY, encodePayload, JOIN } from './wire.ts'

/** A frame is sent when it has grown to this size, in bytes. */
const FRAME_BYTES = 64 * 1024
/** Larger payloads are sent in pieces, one in a frame. */
const MAX_WHOLE_BYTES = 128 * 1024
const PIECE_BYTES = 56 * 1024
/** Maximum of waiting messages for one server, for one of its actors, and of their bytes. */
const MAX_MESSAGES = 4_096
const MAX_OF_ONE = 2_048
const MAX_BYTES = 8 * 1024 * 1024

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
  /** @returns false if there is no room */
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
  let waiting: Outgoing[] = []
  /** The large message that is sent in pieces, and how much of it was sent. */
  let large: Outgoing | null = null
  let sentBytes = 0

  const count = (to: number, messages: number, bytes: number): void => {
    const account = accounts.get(to) ?? { messages: 0, bytes: 0 }
    accounts.set(to, account)
    account.messages += messages
    account.bytes += bytes
    if (account.messages <= 0) accounts.delete(to)
  }
  const hasCredit = (to: number): boolean => {
    const { messages, bytes } = accounts.get(to) ?? { messages: 0, bytes: 0 }
    return isSure && messages < WINDOW_MESSAGES && bytes < WINDOW_BYTES
  }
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

  return {
    push(item) {
      const { to, payload, asker } = item
      if (asker !== undefined) {
        const users = waiting.filter((other) => other.asker !== undefined)
        const bytes = users.reduce((sum, other) => sum + other.payload.length, payload.length)
        const isCrowded = users.length >= MAX_OF_ONE && users.filter((other) => other.to === to).length >= MAX_OF_ONE
        if (isCrowded || users.length >= MAX_MESSAGES || (users.length > 0 && bytes > MAX_BYTES)) return false
      }
      waiting.push(item)
      return true
    },
    take() {
      const envelopes: Envelope[] = []
      /** Messages behind one that has to wait for the same actor wait, too. */
      const held = new Set([large?.to])
      let bytes = 0
      waiting = waiting.filter((item) => {
        const { to, payload, asker } = item
        const isLarge = payload.length > MAX_WHOLE_BYTES
        const isUser = asker !== undefined
        if (bytes > FRAME_BYTES || held.has(to || -1) || (isUser && !hasCredit(to)) || (isLarge && large !== null)) {
          held.add(to)
          return true
        }
        if (asker?.begin() === false) return false
        if (isUser) count(to, 1, payload.length)
        item.leaves?.()
        if (isLarge) {
          large = item
          sentBytes = 0
          held.add(to)
        } else envelopes.push(item.envelope(payload))
        bytes += payload.length + 12
        return false
      })
      return large === null ? envelopes : [...envelopes, ...piece(large)]
    },
    credit(to, messages, bytes) {
      if (to === EVERYBODY) isSure = true
      else count(to, -messages, -bytes)
    },
    linkLost() {
      accounts.clear()
      isSure = false
      large?.lost?.('link-lost')
      large = null
    },
    drop(reason, isAll) {
      const dropped = waiting.filter(({ asker }) => isAll || asker)
      waiting = waiting.filter((item) => !dropped.includes(item))
      for (const item of dropped) item.lost?.(reason)
    },
  }
}

/** Maximum of asks without an answer. Most of so many have timed out. */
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

export function mailOf(page: Page): Mail {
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
          if (asks.size > MAX_ASKS) asks.delete(asks.keys().next().value!)
          asks.set(++lastId, [origin, ref])
          return [...told, lastId, Math.floor(origin.remainingMs() ?? 0)]
        },
        lost(reason) {
          if (reason === 'link-lost' && origin !== null) origin.abandoned(reason)
          else page.undelivered(reason, String(ref), queued)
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
