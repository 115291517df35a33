import { InvalidOptionError } from '../../host/errors.ts'
import type { inspect } from '../diagnostics/inspect.ts'
import type { AnyRef } from './ref.ts'

/**
 * The shape of a protocol: names of messages with at most one payload each. Any interface of functions fits. Write its
 * members as arrow properties if you pass refs on with a narrower payload, because TypeScript compares method shorthand
 * loosely.
 */
export type ProtocolShape<P> = { [K in keyof P]: Handler<OnePayload> }

/** The compiler prints the type argument if a function has more parameters. */
export type Handler<_Rule> = (payload: never) => unknown
export type OnePayload = 'a handler takes one payload: pass several values in an object'

/** Members of a behaviour that the runtime calls: no messages. */
type Reserved = 'unhandled' | 'childFailed'

/** The names of a protocol's messages. */
export type MessageName<P> = Exclude<keyof P & string, Reserved>

/** For callers without type checks: a message whose name is no text would close the connection that it is sent over. */
export function wrongName(where: string, name: unknown): InvalidOptionError {
  return new InvalidOptionError(where, 'name', 'a message name', name)
}

/** @throws {InvalidOptionError} for a function, say, as `setTimeout` takes one: an actor sends itself a message instead */
export function checkName(where: string, name: unknown): void {
  if (typeof name !== 'string') throw wrongName(where, name)
}

/** The payload of a message as the rest of an argument list: nothing, optional, or one value. */
export type Payload<P, K extends keyof P> = P[K] extends (...args: infer A) => unknown
  ? A extends []
    ? [payload?: undefined]
    : A extends [infer X]
      ? [payload: X]
      : A extends [(infer X)?]
        ? [payload?: X]
        : never
  : never

/** The type of the answer to an ask of the message. */
export type Reply<P, K extends keyof P> = P[K] extends (...args: never) => infer R ? Answered<R> : never

/** A message of `P` with its payload: what `watch`, `after` and `every` will send to the actor itself. */
export type Message<P> = { [K in MessageName<P>]: [name: K, ...payload: Payload<P, K>] }[MessageName<P>]

/** The names of messages that take a `T`, or no payload at all. */
export type NameAccepting<P, T> = {
  [K in MessageName<P>]: P[K] extends (payload: T) => unknown ? K : never
}[MessageName<P>]

/** The value behind a handler's return type, be it given at once, promised or deferred. */
export type Answered<R> = Given<Awaited<R>>

type Given<R> = R extends Forwarded ? never : R extends Deferred<infer T> ? T : R

/**
 * One function per message. It may answer at once, with a native promise (the mailbox waits for it), or with
 * `ctx.reply()` (the mailbox goes on). Every method of the object is a message: keep helpers `#private`.
 */
export type Handlers<P> = {
  // `unknown`, because with `never` the parameters of the members below would have to be annotated.
  [K in keyof P]: P[K] extends (...args: infer A) => infer R ? (...args: A) => Answer<R> : unknown
} & {
  /** Gets every message that no other handler is named after. For generic actors: a balancer, a proxy. */
  unhandled?: (name: string, payload: unknown) => unknown
  /** The state that inspectors see. */
  [inspect]?: () => unknown
  /**
   * Called when a child has failed, was not restarted and is gone, so that its name is free. It waits its turn like
   * a message, and is none: nobody can send it.
   */
  childFailed?: (failed: ChildFailed) => unknown
}

/**
 * The results that a handler may return for a reply of type `R`. A `void` handler may return anything. `R` itself is included
 * for generic actors, because TypeScript cannot resolve the other types for a type parameter.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: a handler without an answer returns `void`
export type Answer<R> = [Answered<R>] extends [void]
  ? unknown
  : R | Answered<R> | Promise<Answered<R> | Deferred<Answered<R>> | Forwarded> | Deferred<Answered<R>> | Forwarded

/** Phantom of `P` with method shorthand made strict: lets refs narrow, never widen. */
export type Strict<P> = { [K in keyof P]: P[K] extends (...args: infer A) => infer R ? (...args: A) => R : never }

/** The contract of an actor as a value: shareable between client and server, no implementation inside. */
export interface Protocol<P> {
  readonly id: string
  /** Exists for the type checker only. */
  readonly shape?: Strict<P>
}

/** @throws {InvalidOptionError} for what is no protocol, or topic: a name alone, say, which only `actor` takes */
export function idOf(where: string, named: { readonly id: string }, kind: 'protocol' | 'topic' = 'protocol'): string {
  const id: unknown = Object(named).id
  if (typeof id === 'string') return id
  throw new InvalidOptionError(where, kind, `created by ${kind}(...)`, named)
}

/**
 * Names a protocol.
 *
 * @param id the same on every node; actors are registered and found under it
 * @throws {InvalidOptionError} for an empty id
 */
export function protocol<P extends ProtocolShape<P>>(id: string): Protocol<P> {
  if (typeof id !== 'string' || id === '') throw new InvalidOptionError('protocol', 'id', 'a non-empty string', id)
  return { id }
}

/**
 * A reply given later. Return it from the handler: the mailbox goes on, the asker keeps waiting. One that is never
 * settled, and lost, leaves its asker to the deadline: `unknown`, `timeout`.
 */
export interface Deferred<T> {
  /** Answers the ask. Only the first answer counts; answering a `tell` does nothing. */
  resolve(value: T): void
  /** Answers the ask with an error, without failing this actor. A client reads it only if it is marked with `forClients`. */
  reject(error: unknown): void
}

/** A result of `ctx` that stands for one message's answer, and so is never an answer itself. */
export class StandsForAnswer {}

/** The result of a handler that has not answered: it has forwarded, refused or stashed the message. */
export class Forwarded extends StandsForAnswer {
  static readonly instance: Forwarded = new Forwarded()
  /** No plain {} is of this type. Public, because a private member would keep out the type of another copy of Troupe. */
  readonly isForwarded: true = true
}

/** A child has failed, was not restarted, and is gone: what the handler `childFailed` of its parent gets. */
export interface ChildFailed {
  readonly ref: AnyRef
  readonly error: Error
  /** The decision of the supervision: `escalate` if this actor failed too and has resumed. */
  readonly directive: 'stop' | 'escalate'
}

/** Name of that handler. Nobody else can send such a message: a name among the reserved ones. */
export const CHILD_FAILED = 'childFailed'
