import type { CloseCode } from '@troupe/core'

/** Normal closure, protocol error and unexpected condition (RFC 6455, 7.4.1). */
export const SOCKET_CODES = { normal: 1000, protocol: 1002, lost: 1011 } as const

/** The same codes for pages, which may only use 1000 and 3000 to 4999. */
export const PAGE_CODES = { normal: 1000, protocol: 4002, lost: 4011 } as const

/**
 * Returns the meaning of a received code. 1002 is a protocol error, 1003 data of an unsupported type, and 1009 a
 * message that is too large. Uses no `SOCKET_CODES`, which pages would then have to load.
 */
export function closeCode(socketCode: number): CloseCode {
  if (socketCode === PAGE_CODES.normal) return 'normal'
  return BREACHES.has(socketCode) ? 'protocol' : 'lost'
}

const BREACHES: ReadonlySet<number> = new Set([1002, 1003, 1009, PAGE_CODES.protocol])

/** The reason for a close without one. */
export function wordsFor(socketCode: number): string {
  return socketCode === 1006 ? 'the connection was lost' : `closed with code ${socketCode}`
}

/** Cuts a reason to the 123 bytes of a close frame, without splitting a character. */
export function cut(reason: string): string {
  const bytes = new Uint8Array(123)
  return new TextDecoder().decode(bytes.subarray(0, new TextEncoder().encodeInto(reason, bytes).written))
}

/** Whether an address can be dialled: `ws:` or `wss:`, without a fragment. */
export function isWebSocketUrl(value: unknown): boolean {
  return typeof value === 'string' && /^wss?:\/\/[^#]*$/.test(value) && URL.canParse(value)
}
