/** Admits clients that have no connection, such as those of HTTP. They share `admit`, the rules and the rate limits with all others. */

import { Attempt } from '../../kernel/ask/attempt.ts'
import type { Caller, Revoked } from '../../kernel/ask/caller.ts'
import { promiseOf } from '../../kernel/cell/promise-of.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { AccessError, type Call, type Check, type Verdict } from './access.ts'
import { type Admit, checkedCaller, isRevoked, refusalFor, type Visitor } from './admission.ts'
import type { Clients } from './clients.ts'
import { decide } from './session.ts'

/** The options of a node that apply to such clients. */
export interface RequestSettings {
  readonly admit: Admit
  readonly clientMessageBytes: number
  readonly clientMemoryBytes: number
  readonly handshakeTimeoutMs: number
  /** The secrets of the cluster's nodes. This node proves the first one, and accepts all. */
  readonly secrets: readonly Uint8Array[]
}

/** A node of the list of revocations. Each request holds the one that was last at its start, so the earlier ones are collected. */
interface Revocation {
  readonly revoked: Revoked | null
  /** It applies to the requests that were admitted until this time, in ms of the clock. */
  readonly atMs: number
  next: Revocation | null
}

/** The moment at which a client has presented its credentials. Each later revocation applies to them. */
export interface Arrival {
  readonly atMs: number
  readonly seen: Revocation
}

/** The admission of single requests on one node. */
export class RequestAdmission {
  readonly node: LocalSystem
  readonly clients: Clients
  readonly settings: RequestSettings
  /** Called after each revocation. */
  readonly listeners: Set<() => void> = new Set()
  #latest: Revocation = { revoked: null, atMs: 0, next: null }

  constructor(node: LocalSystem, clients: Clients, settings: RequestSettings) {
    this.node = node
    this.clients = clients
    this.settings = settings
  }

  arrival(): Arrival {
    return { atMs: this.node.runtime.clock.now(), seen: this.#latest }
  }

  /** @returns null if `admit` refuses the client, or its session has ended. Rejects if `admit` fails, or exceeds `handshakeTimeoutMs` */
  async admit(visitor: Visitor, { atMs, seen }: Arrival): Promise<AdmittedRequest | null> {
    let caller: Caller | null
    try {
      const answer = this.settings.admit(visitor)
      const pending = promiseOf(answer)
      caller = checkedCaller(pending === null ? answer : await this.#inTime(pending))
    } catch (thrown) {
      caller = refusalFor(this.node, thrown)
    }
    const request = caller && new AdmittedRequest(this, caller, atMs, seen)
    return request === null || request.isRevoked || request.leftMs <= 0 ? null : request
  }

  #inTime<T>(pending: Promise<T>): Promise<T> {
    const { handshakeTimeoutMs: timeoutMs } = this.settings
    const error = (): Error => new Error(`"admit" gave no result within ${timeoutMs} ms (handshakeTimeoutMs)`)
    return new Attempt().run(() => pending, { timers: this.node.timers, timeoutMs, error })
  }

  revoke(revoked: Revoked, atMs: number): void {
    const revocation = { revoked, atMs, next: null }
    this.#latest.next = revocation
    this.#latest = revocation
    for (const listener of this.listeners) listener()
  }
}

/** One request whose caller is known. */
export class AdmittedRequest {
  readonly caller: Caller
  readonly #admission: RequestAdmission
  readonly #admittedMs: number
  /** The last revocation that was compared with the caller. Null once one has matched. */
  #seen: Revocation | null

  constructor(admission: RequestAdmission, caller: Caller, admittedMs: number, seen: Revocation) {
    this.caller = caller
    this.#admission = admission
    this.#admittedMs = admittedMs
    this.#seen = seen
  }

  get isRevoked(): boolean {
    for (let next = this.#seen?.next; next != null; next = this.#seen?.next) {
      const applies = this.#admittedMs <= next.atMs && isRevoked(this.caller, next.revoked!)
      this.#seen = applies ? null : next
    }
    return this.#seen === null
  }

  /** The time until the caller's `expiresAtMs`. */
  get leftMs(): number {
    const { expiresAtMs } = this.caller
    return expiresAtMs === undefined ? Infinity : expiresAtMs - this.#admission.node.runtime.clock.wall()
  }

  /** Counts the request against the rate limit. @returns null if it may pass */
  limit(isSubscription: boolean): { readonly error: AccessError; readonly waitMs: number } | null {
    const { rates } = this.#admission.clients
    const rate = isSubscription ? rates?.polls : rates?.messages
    if (rate === undefined || rate.take(this.caller.id, 0)) return null
    return { error: rate.error, waitMs: rate.waitMs(this.caller.id) }
  }

  /** Counts the size of its payload, which is known only after `limit`. */
  charge(sizeBytes: number): void {
    this.#admission.clients.rates?.messages.charge(this.caller.id, sizeBytes)
  }

  /** Counts the further messages of a batch. They pass, and delay the caller's next request. */
  chargeMessages(count: number): void {
    for (let i = 0; i < count; i++) this.#admission.clients.rates?.messages.reserve(this.caller.id)
  }

  /** Counts a pushed value. @returns the time until the next one, in ms */
  pace(): number {
    return this.#admission.clients.rates?.pushes.reserve(this.caller.id) ?? 0
  }

  /** Applies the rules of a protocol. @returns the output of the schema. Rejects with {@link AccessError} */
  check(id: string, call: Call): Promise<unknown> {
    return this.#decide(() => this.#admission.clients.access.checkListed(this.caller, id, call))
  }

  /** Repeats the call of `allow`, because the caller may have lost access while it waited. Rejects with {@link AccessError} */
  async recheck(id: string, call: Call): Promise<void> {
    await this.#decide(() => this.#admission.clients.access.permits(this.caller, id, call))
  }

  #decide(check: Check): Promise<unknown> {
    return new Promise((resolve, reject) =>
      decide(this.#admission.node, check, (verdict: Verdict) => {
        if (this.isRevoked) reject(new AccessError('ACCESS_DENIED', 'the session was revoked'))
        else if (verdict.error === undefined) resolve(verdict.payload)
        else reject(verdict.error)
      }),
    )
  }
}
