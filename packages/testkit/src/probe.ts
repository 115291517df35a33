import {
  type AnyRef,
  type MessageName,
  type Payload,
  type Ref,
  type Reply,
  type Terminated,
  TroupeError,
} from '@troupe/core'

/** A probe did not receive an expected message, or received an unexpected one. */
export class ProbeError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ProbeError')
  override readonly name = 'ProbeError'
  readonly code = 'PROBE_FAILED'
}

/** Advances time in steps while a test waits. A manual runtime is one. */
export interface Stepper {
  advance(ms: number): Promise<void>
}

/** The default protocol of a probe: any message, with any payload. */
export type Anything = Record<never, never>

/** Names of the messages of a protocol; any name if the protocol is unknown. */
export type NameOf<P> = [MessageName<P>] extends [never] ? string : MessageName<P>

/** A message that a probe has received, with the payload type of its name. */
export type Received<P = Anything, K extends string = NameOf<P>> = K extends string
  ? { readonly name: K; readonly payload: K extends keyof P ? Payload<P, K>[0] : unknown }
  : never

/** The type of the answer to a message. */
export type ReplyTo<P, K> = K extends keyof P ? Reply<P, K> : unknown

/**
 * An actor that belongs to the test. Pass its `ref` to the code under test, then check which messages arrive. Methods
 * that wait advance time in steps of 1 ms, and no further than needed.
 */
export interface Probe<P = Anything> extends AsyncDisposable {
  readonly ref: Ref<P>
  /** Messages that have arrived and were not expected yet, oldest first. */
  readonly pending: readonly Received<P>[]
  /**
   * Waits for the next message, which must be called `name` if that is given, for up to `withinMs` (default 1,000).
   *
   * @returns rejects with {@link ProbeError} when none arrives in time, or the next one has another name
   */
  expect(): Promise<Received<P>>
  expect<K extends NameOf<P>>(name: K, withinMs?: number): Promise<Received<P, K>>
  /**
   * Waits for as many messages as there are names, in any order.
   *
   * @param names a name given twice is expected twice
   * @param withinMs time limit for all of them together. Default 1,000
   * @returns them in the order of `names`; rejects with {@link ProbeError} when one does not arrive in time, or another
   *   one arrives
   */
  expectAll<const N extends readonly NameOf<P>[]>(
    names: N,
    withinMs?: number,
  ): Promise<{ -readonly [I in keyof N]: Received<P, N[I]> }>
  /**
   * Waits for `forMs` (default 100), and expects no message.
   *
   * @returns rejects with {@link ProbeError} when a message arrives in that time, or is already pending
   */
  expectNone(forMs?: number): Promise<void>
  /** Ignores messages of these names, including pending ones. Requests among them are still answered. */
  ignore(...names: readonly NameOf<P>[]): void
  /**
   * Answers a request, if the probe has no automatic answer. Only the first answer counts. For a tell it has no effect.
   */
  reply<R extends Received<P>>(received: R, value: ReplyTo<P, R['name']>): void
  /** Answers a request with an error. */
  replyError(received: Received<P>, error: unknown): void
  /** Watches an actor, so that {@link expectTerminated} can report why it stopped. */
  watch(ref: AnyRef): Promise<void>
  /**
   * Waits until an actor has stopped. If it was gone before it was watched, the reason is `not-found`.
   *
   * @param withinMs time limit. Default 1,000
   * @returns rejects with {@link ProbeError} when it has not stopped in time
   */
  expectTerminated(ref: AnyRef, withinMs?: number): Promise<Terminated>
  /** Stops the probe, to test how others react. The end of `await using` stops it too. */
  stop(): Promise<void>
  /** Makes the probe fail, so it stops with the reason `failed`. If it replaces a child with `supervise`, that decides instead. */
  fail(error: Error): Promise<void>
}

/** Answers requests to a probe. It may return a promise, like any handler. */
export type ProbeAnswer = (name: string, payload: unknown) => unknown
