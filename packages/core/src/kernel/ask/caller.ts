import type { Envelope, Origin } from './origin.ts'

/**
 * The identity of a client, as `admit` has returned it: plain data of at most 16 KiB. Declare your own fields once:
 *
 * ```ts
 * declare module 'troupe' {
 *   interface Caller { readonly rooms: readonly string[] }
 * }
 * ```
 */
export interface Caller {
  /** Identifies the user, in 1 to 256 characters. Rate limits and request ids belong to it. */
  readonly id: string
  /** Identifies one sign-in of the user, so that `system.revoke` can end it alone. */
  readonly session?: string | undefined
  /** The time at which the connection closes, like `Date.now()`. The client then reconnects, and `admit` runs again. */
  readonly expiresAtMs?: number | undefined
}

/** Selects the connections of a caller, or those of one of its sessions. */
export type Revoked = { readonly id: string } | { readonly session: string }

/** The origin of a tell that has a caller, or an undecoded payload. Nobody waits for its answer. */
export class CallerTell implements Origin {
  message: string
  readonly caller: Caller | null

  constructor(message: string, caller: Caller | null) {
    this.message = message
    this.caller = caller
  }

  get own(): boolean {
    return false
  }

  begin(): boolean {
    return true
  }

  settle(): void {}
  fail(): void {}
  abandoned(): void {}

  undelivered(): boolean {
    return true
  }

  remainingMs(): null {
    return null
  }
}

/** The origin of a tell; null without a caller. */
export function tellBy(caller: Caller | null, name: string): Origin | null {
  return caller === null ? null : new CallerTell(name, caller)
}

/** An option of an ask that passes a client's message on. No decoded value has a symbol, so no client can set it. */
export const FOR_CALLER: unique symbol = /* @__PURE__ */ Symbol.for('troupe.forCaller')

/** The options of an ask that passes a message on, in the name of its caller. */
export function askingFor<O extends object>(caller: Caller | null, options: O): O {
  return caller === null ? options : { ...options, [FOR_CALLER]: caller }
}

export function callerIn(options: object | undefined): Caller | null {
  return (options as { readonly [FOR_CALLER]?: Caller } | undefined)?.[FOR_CALLER] ?? null
}

export function callerOf(envelope: Envelope | null): Caller | null {
  return envelope === null || typeof envelope === 'string' ? null : (envelope.caller ?? null)
}

/** Whether a message was sent with `tell`. */
export function isTold(envelope: Envelope): boolean {
  return typeof envelope === 'string' || envelope instanceof CallerTell
}
