import type { Encoded } from '../../codec/encoded.ts'
import { checkDecodable, FEW_NUMBERS_BYTES, MAX_MESSAGE_BYTES } from '../../codec/well-formed.ts'
import { MalformedFrameError } from '../../host/errors.ts'

/** The versions of the wire protocol that this node speaks, both ends included. */
export const PROTOCOL_VERSIONS = { min: 1, max: 1 } as const

export { MAX_MESSAGE_BYTES }

/** The first element of each envelope. Numbers are never used again for another kind. */
export const Kind = {
  tell: 0,
  ask: 1,
  reply: 2,
  failure: 3,
  watch: 4,
  unwatch: 5,
  terminated: 6,
  ping: 7,
  pong: 8,
  bye: 9,
  /** A tell that waits for room in the mailbox. */
  offer: 10,
  /** A piece of a large payload. */
  chunk: 11,
  /** The payload of the next envelope is the last piece of a large one. */
  join: 12,
  /** The receiver has handled so many messages, and the sender may send as many again. */
  credit: 13,
  /** Proposes to close an idle link, or answers that. Only members of a table send it, and only to each other. */
  idle: 14,
  /** Asks for a receipt, which has the time of the probe's arrival. */
  probe: 15,
  receipt: 16,
  /** A tell that overtakes large messages to the same actor, and needs no credit. */
  ahead: 17,
  /** A packet of a tunnel, on its way to the third node, and from there. */
  relay: 18,
  relayed: 19,
  /** The state of the sender's offers to one actor. */
  room: 20,
  /** The peers that the offers of the sending node wait for. */
  waits: 21,
  /** The message of an ask changes nothing in its actor. It precedes the answer, and only an ask that tracks reads gets it. */
  onlyReads: 22,
  /** The sender is about to stop, and sends its waiting messages without credit. It repeats this behind the last one. */
  finishing: 23,
  /** The caller has aborted an ask that was sent as abortable. Clients only send it. */
  abort: 24,
} as const

/** The receiver of a message: the uid of an actor, or a path. */
export type To = number | string

/**
 * One message of the protocol, as an array in fixed order. Payloads are encoded apart, so that routing does not decode
 * them. On the wire, a name or path that was sent before over the same connection is a number (`SentNames`). So a
 * recorded connection can only be decoded from its beginning. A frame is CBOR of `[checksum, [acknowledged, [envelope,
 * ...]]]`.
 */
export type Envelope =
  | readonly [kind: typeof Kind.tell, to: To, name: string, payload: Encoded, contexts?: Encoded]
  | readonly [
      kind: typeof Kind.ask,
      to: To,
      name: string,
      payload: Encoded,
      correlation: number,
      ttlMs: number,
      /** Contexts of traces, for nodes that trace. Absent without any. */
      contexts?: Encoded,
    ]
  | readonly [kind: typeof Kind.reply, correlation: number, payload: Encoded]
  | OnlyReads
  | Abort
  | readonly [
      kind: typeof Kind.failure,
      correlation: number,
      reason: string,
      message: string,
      causeName: string,
      causeCode: string | null,
      /** The sum of the flags in inbound/answers.ts. */
      flags?: number,
      /** See causes.ts. */
      causes?: string,
    ]
  | SystemEnvelope
  | readonly [kind: typeof Kind.ping]
  | readonly [kind: typeof Kind.pong]
  /**
   * A node that closes the link without the peer's goodbye repeats its own with `lastAsk`, the highest correlation that it has
   * received over that link. Pages ignore the second goodbye.
   */
  | readonly [kind: typeof Kind.bye, lastAsk?: number]
  | readonly [kind: typeof Kind.idle, frames: number]
  | readonly [kind: typeof Kind.probe]
  | readonly [kind: typeof Kind.receipt, arrivedMs: number]
  | readonly [kind: typeof Kind.ahead, to: number, name: string, payload: Encoded]
  | Packet
  | readonly [kind: typeof Kind.offer, to: To, name: string, payload: Encoded]
  | readonly [kind: typeof Kind.chunk, stream: number, totalBytes: number, offset: number, piece: Encoded]
  | readonly [kind: typeof Kind.join, stream: number]
  /**
   * Credit for messages to the actor `to`. Negative numbers name messages of earlier connections that have arrived and
   * are not handled. {@link EVERYBODY} comes behind those.
   */
  | readonly [kind: typeof Kind.credit, to: number, messages: number, payloadBytes: number]
  /** `arrived` counts the offers since the last report of this link, and `waiting` all that are in front of the mailbox now. */
  | readonly [kind: typeof Kind.room, to: number, arrived: number, waiting: number, capacity: number]
  /** `uids` has one uid on each line. @see WaitGraph */
  | readonly [kind: typeof Kind.waits, uids: string]

/** `uid` names the other end of the tunnel. @see Tunnels */
export type Packet = readonly [
  kind: typeof Kind.relay | typeof Kind.relayed,
  uid: string,
  tunnel: number,
  step: number,
  offset: number,
  bytes: Encoded,
]

export type Abort = readonly [kind: typeof Kind.abort, correlation: number]
export type OnlyReads = readonly [kind: typeof Kind.onlyReads, correlation: number]
export type Tell = Extract<Envelope, readonly [typeof Kind.tell, ...unknown[]]>
export type Ask = Extract<Envelope, readonly [typeof Kind.ask, ...unknown[]]>

/** In a credit: all other messages of earlier connections are handled or lost. */
export const EVERYBODY: number = -1

/** System messages arrive exactly once. Each has a number, from 1, and is sent until that is acknowledged. */
export type SystemEnvelope =
  /** `by` is the uid of the watching actor, or 0. */
  | readonly [kind: typeof Kind.watch, to: To, watch: number, by: number, number?: number]
  | readonly [kind: typeof Kind.unwatch, watch: number, number?: number]
  | readonly [kind: typeof Kind.terminated, watch: number, reason: string, number?: number]
  | readonly [kind: typeof Kind.finishing, number?: number]

/** Approximate size of an envelope without its payload, in bytes. */
export const ENVELOPE_BYTES = 12

/** Applies the limits of clients to a payload that a client sends. @throws {NotSerializableError} */
export function checkOfClient({ bytes, start, end }: Encoded, name: string): void {
  if (end - start > FEW_NUMBERS_BYTES) checkDecodable(bytes.subarray(start, end), name, true)
}

/** The payload of an envelope. Null for kinds without one. */
export function payloadOf(envelope: Envelope): Encoded | null {
  switch (envelope[0]) {
    case Kind.tell:
    case Kind.offer:
    case Kind.ask:
      return envelope[3]
    case Kind.reply:
      return envelope[2]
    default:
      return null
  }
}

/** @param contexts of traces; absent on the wire if undefined */
export function tellOf(to: To, name: string, payload: Encoded, contexts?: Encoded): Tell {
  return contexts === undefined ? [Kind.tell, to, name, payload] : [Kind.tell, to, name, payload, contexts]
}

/** @param contexts of traces; absent on the wire if undefined */
export function askOf(
  to: To,
  name: string,
  payload: Encoded,
  correlation: number,
  ttlMs: number,
  contexts?: Encoded,
): Ask {
  return contexts === undefined
    ? [Kind.ask, to, name, payload, correlation, ttlMs]
    : [Kind.ask, to, name, payload, correlation, ttlMs, contexts]
}

/** The same envelope with another payload. Kinds without one stay as they are. */
export function withPayload(envelope: Envelope, payload: Encoded): Envelope {
  switch (envelope[0]) {
    case Kind.tell:
      return tellOf(envelope[1], envelope[2], payload, envelope[4])
    case Kind.offer:
      return [Kind.offer, envelope[1], envelope[2], payload]
    case Kind.ask:
      return askOf(envelope[1], envelope[2], payload, envelope[4], envelope[5], envelope[6])
    case Kind.reply:
      return [Kind.reply, envelope[1], payload]
    default:
      return envelope
  }
}

/** Too few smaller numbers have the same hash to do harm: 128 in a map of 200,000. */
const MIN_CHOSEN = 16_777_216

/**
 * The key for a number that a peer has chosen, in a map that the peer may fill. The engine's hash of a number is
 * public, and each number with the same hash costs as much as all before it: 30,000 of them block a node for seconds.
 * The hash of a text is secret.
 */
export function chosenKey(number: number): number | string {
  return number >>> 0 === number && number < MIN_CHOSEN ? number : `#${number}`
}

/** Maximum of numbered names in each direction of a connection. */
export const MAX_NAMES = 256
/** Longest name that gets a number, in bytes. */
export const MAX_NAME_BYTES = 64

/**
 * Numbers for names of messages and paths. A name is sent in full for the first time. Both sides count, and later send
 * its number. Frames that are encoded with it must be sent over that connection, in the same order.
 */
export class SentNames {
  readonly #numbers = new Map<string, number>()
  #last: string | null = null
  #lastNumber = -1

  /** @returns undefined for a name that must be sent in full */
  get(name: string): number | undefined {
    return this.#numbers.get(name)
  }

  /** A faster `get` for messages, which come in bursts of one name. @returns -1 for a name that must be sent in full */
  numberOf(name: string): number {
    if (name !== this.#last) {
      const number = this.#numbers.get(name)
      if (number === undefined) return -1
      this.#last = name
      this.#lastNumber = number
    }
    return this.#lastNumber
  }

  /** The table of the other side, once it has read all frames. */
  mirrored(): ReceivedNames {
    return new ReceivedNames([...this.#numbers.keys()])
  }

  /** The name was just written in full, in so many bytes. */
  wrote(name: string, bytes: number): void {
    if (this.#numbers.size < MAX_NAMES && bytes <= MAX_NAME_BYTES) this.#numbers.set(name, this.#numbers.size)
  }
}

/** The other end of {@link SentNames}. */
export class ReceivedNames {
  readonly #names: string[]

  constructor(names: string[] = []) {
    this.#names = names
  }

  /** @throws {MalformedFrameError} for an unknown number */
  get(number: number): string {
    const name = this.#names[number]
    if (name === undefined) throw new MalformedFrameError(`unknown name index ${number}`)
    return name
  }

  /** The name was just read in full, in so many bytes. */
  read(name: string, bytes: number): void {
    if (this.#names.length < MAX_NAMES && bytes <= MAX_NAME_BYTES) this.#names.push(name)
  }
}

/** The names of one connection, in both directions. */
export class LinkNames {
  readonly sent: SentNames = new SentNames()
  readonly received: ReceivedNames = new ReceivedNames()
}
