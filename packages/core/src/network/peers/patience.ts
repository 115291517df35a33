/*
 * For protocols between nodes that time out and retry. A constant timeout mistakes a slow link for a failure, and the retry then
 * makes the link slower. Each function here treats an actor of this node like one behind a fast link.
 */

import type { Deadline } from '../../host/timer-queue.ts'
import type { AnyRef } from '../../kernel/actor/ref.ts'
import type { AskOptions } from '../../kernel/ask/ask.ts'
import { RemoteRef } from './remote-ref.ts'

/** An ask that makes progress still ends after this time, in ms. */
const MAX_PATIENCE_MS = 10 * 60_000

/** The part of the measured round trip to an actor's node that constant waits do not allow for, in ms. It is 0 on a fast link. */
export function lagOf(ref: AnyRef | undefined): number {
  return ref instanceof RemoteRef ? (ref.connected?.link?.meter?.lagMs ?? 0) : 0
}

/** Lengthens a wait for an actor by the lag of its link. @param waitMs enough on a fast link */
export function withLag(ref: AnyRef | undefined, waitMs: number): number {
  return waitMs + 2 * lagOf(ref)
}

/** When a lasting transfer of large messages to or from an actor's node last made progress, in ms of the clock. */
export function carriedMsOf(ref: AnyRef | undefined): number {
  const meter = ref instanceof RemoteRef ? ref.connected?.link?.meter : undefined
  return meter?.carriedMs ?? Number.NEGATIVE_INFINITY
}

/**
 * When an answer of an actor is overdue, in ms of the clock. The time moves on while the link carries large messages, because the
 * request or its answer may be one of them, or wait behind one.
 *
 * @param waitMs enough on a fast link
 */
export function overdueMs(ref: AnyRef | undefined, sinceMs: number, waitMs: number): number {
  return Math.max(sinceMs, carriedMsOf(ref)) + withLag(ref, waitMs)
}

/** Makes an ask that ends only when its answer is {@link overdueMs overdue}. @param ask asks `ref` with these options */
export async function patiently<T>(ref: AnyRef, waitMs: number, ask: (options: AskOptions) => Promise<T>): Promise<T> {
  if (!(ref instanceof RemoteRef)) return ask({ timeoutMs: waitMs })
  const sinceMs = ref.nowMs()
  const abort = new AbortController()
  const check = (): void => {
    const leftMs = overdueMs(ref, sinceMs, waitMs) - ref.nowMs()
    if (leftMs > 0) timer = ref.timers.after(leftMs, check)
    else abort.abort(new Error(`no reply from ${ref} within ${Math.round(ref.nowMs() - sinceMs)} ms`))
  }
  let timer: Deadline = ref.timers.after(waitMs, check)
  try {
    return await ask({ timeoutMs: MAX_PATIENCE_MS, signal: abort.signal })
  } finally {
    timer.cancel()
  }
}

/**
 * Tells a small message ahead of the large ones that wait for the same actor, without flow control. Use it only for messages whose
 * order does not matter, and whose rate is limited.
 *
 * @returns false if nothing was sent, because the message has nothing to overtake, or the peer cannot take it: use `tell` then
 */
export function tellAhead(ref: AnyRef, name: string, payload: unknown): boolean {
  return ref instanceof RemoteRef && ref.connected?.sender.tellAhead(ref.uid, name, payload) === true
}

/** Whether the send queue has room for a message of that size, and keeps some for others. If not, the sender should wait. */
export function hasRoomFor(ref: AnyRef | undefined, payloadBytes: number): boolean {
  return !(ref instanceof RemoteRef) || (ref.connected?.sender.hasRoomFor(ref.uid, payloadBytes) ?? true)
}
