/**
 * The subjects and messages of the transport.
 *
 * A node subscribes to `PREFIX.node.NAME`, and each end of a link to `PREFIX.link.ID`. Every message has its sender's link
 * subject as reply subject. The server answers there with status 503 if a message has no subscriber, which shows a dead
 * peer without a timeout.
 *
 * A message is one byte for its kind, a number, and a body. Integers have 32 bits, big-endian. On a link the number counts
 * the messages of one direction from 0. On a node's subject the number is the {@link VERSION}.
 */
import type { CloseCode } from '@troupe/core'

export const VERSION = 1
export const HEADER_BYTES = 5

export const Kind = {
  /** To a node: asks for a link. Body: the dialler's window. The answer is `credit` or `close`. */
  open: 1,
  /** To a node: asks whether its name is taken. The answer is `close`. */
  probe: 2,
  /** A chunk of a frame that continues. */
  chunk: 3,
  /** The last chunk of a frame, or a whole frame. */
  last: 4,
  /** Body: the cost of the chunks that were handled since the last credit, and the window from now on. */
  credit: 5,
  /** Body: one byte for the close code, and the reason in UTF-8. */
  close: 6,
} as const

export function encode(kind: number, number: number, body: Uint8Array): Uint8Array {
  const message = Buffer.allocUnsafe(HEADER_BYTES + body.length)
  message[0] = kind
  message.writeUInt32BE(number, 1)
  message.set(body, HEADER_BYTES)
  return message
}

export function integers(...values: readonly number[]): Uint8Array {
  const body = Buffer.allocUnsafe(4 * values.length)
  for (const [i, value] of values.entries()) body.writeUInt32BE(value, 4 * i)
  return body
}

/** Bytes after the end count as 0. */
export function integerAt(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0
}

export interface Ending {
  readonly code: CloseCode
  readonly reason: string
}

const CLOSE_CODES: readonly CloseCode[] = ['normal', 'protocol', 'lost']
const MAX_REASON_BYTES = 500

export function encodeEnding({ code, reason }: Ending): Uint8Array {
  const body = Buffer.allocUnsafe(1 + MAX_REASON_BYTES)
  body[0] = CLOSE_CODES.indexOf(code)
  return body.subarray(0, 1 + body.write(reason, 1))
}

export function decodeEnding(body: Uint8Array): Ending {
  const reason = new TextDecoder().decode(body.subarray(1, 1 + MAX_REASON_BYTES))
  return { code: CLOSE_CODES[body[0]!] ?? 'protocol', reason }
}

/** An escaped name, a prefix and a reply subject must fit the server's `max_control_line` of 4 KiB. */
export const MAX_NAME_LENGTH = 200

/** A name does not start with a slash, so that the URL of a server is never taken for the address of a node. */
export function isName(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && value.length <= MAX_NAME_LENGTH && !value.startsWith('/')
}

/** Escapes dots, wildcards, white space and all else that has a meaning in subjects. Different names stay different. */
export function nodeSubject(prefix: string, name: string): string {
  const escaped = name.replace(/[^\w-]/g, (unit) => `%${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return `${prefix}.node.${escaped}`
}

export function linkSubject(prefix: string, id: string): string {
  return `${prefix}.link.${id}`
}

export function isLinkSubject(prefix: string, subject: string): boolean {
  const start = linkSubject(prefix, '')
  return subject.startsWith(start) && /^[\w-]{1,64}$/.test(subject.slice(start.length))
}
