import { InvalidOptionError } from '../../host/errors.ts'
import { checkOptions, is, type OptionCheck } from '../../host/options.ts'
import type { Runtime } from '../../host/runtime.ts'
import type { Supervision } from '../supervision/supervision.ts'
import type { Actor, AnyActor, Context } from './context.ts'
import type { ChildFailed, Handler, Handlers, MessageName, OnePayload, Protocol, ProtocolShape } from './protocol.ts'

/**
 * Defines an actor by a protocol token, or by a name with the protocol inferred from the handlers. With a name only,
 * the context does not know the messages: to tell or time itself, an actor needs a protocol.
 *
 * @param setup runs when an actor starts and again at each restart; `args` come from the options of spawn. It may be async:
 *   messages wait until it ends, a rejection is a failed setup, and a stop aborts `ctx.signal`
 * @throws {InvalidOptionError | UnknownOptionError} for options that are none
 */
export function actor<H extends object & ProtocolShape<H>, A = void>(
  id: string,
  setup: (context: Context<Record<never, never>>, args: A) => H & ChildFailures,
  options?: ActorOptions<NoInfer<H>>,
): Actor<H, A>
export function actor<H extends object & ProtocolShape<H>, A = void>(
  id: string,
  setup: (context: Context<Record<never, never>>, args: A) => Promise<H & ChildFailures>,
  options?: ActorOptions<NoInfer<H>>,
): Actor<H, A>
export function actor<P, A = void>(
  protocol: Protocol<P> | string,
  setup: (context: Context<P>, args: A) => SetUp<NoInfer<P>> | Promise<SetUp<NoInfer<P>>>,
  options?: ActorOptions<NoInfer<P>>,
): Actor<P, A>
export function actor(
  protocol: Protocol<unknown> | string,
  setup: (context: never, args: never) => object,
  options?: ActorOptions<Record<string, unknown>>,
): AnyActor {
  const id: unknown = typeof protocol === 'string' ? protocol : protocol?.id
  if (typeof id !== 'string' || id === '')
    throw new InvalidOptionError('actor', 'protocol', 'a name or a protocol', protocol)
  if (typeof setup !== 'function')
    throw new InvalidOptionError(`actor "${id}"`, 'setup', 'a function that returns the handlers', setup)
  return { id, setup, options: checkActorOptions(options) }
}

interface ChildFailures {
  childFailed?: (failed: ChildFailed) => unknown
}

/**
 * The result of a set-up. Compilers report the error of the last overload. If a name is given in place of a protocol, that
 * error must be about the handlers, not about the name.
 */
type SetUp<P> = WithThis<
  unknown extends P ? Readonly<Record<string, Handler<OnePayload>>> & ChildFailures : Handlers<P>
>

/** Without it, `this` in a handler could also be the promise of an async setup. */
type WithThis<H> = H & ThisType<H>

/** How the actors of one definition take their messages, and their failures: part of the behaviour, so its author decides. */
export interface ActorOptions<P> {
  /**
   * Messages that do not wait for a handler whose promise is pending: questions that only read. They may overtake
   * what was sent before them. A bounded or priority mailbox keeps back those that were queued in it before the handler
   * began. Default: none.
   *
   * After an await, `ctx.ask` cannot tell concurrent handlers apart, and works like `ref.ask`.
   * With a bounded mailbox, at most 128 messages can bypass a pending handler at once.
   */
  readonly interleave?: readonly MessageName<P>[]
  /**
   * Most messages set aside by `ctx.stash()` at a time; one more is a {@link StashFullError}. Default 1,000. Expired or aborted
   * asks do not count.
   */
  readonly stashCapacity?: number
  /**
   * How long a handler may go on after the ask that it handles has timed out or was aborted, in ms. If it still does and other
   * messages wait, the actor fails with a {@link HandlerOverdueError}. Infinity: for ever. Default: 30,000 for a service of
   * `node`, `pool` and `singleton`, otherwise Infinity. Checked every 5 s, and not in browsers.
   *
   * The limit does not apply to a handler that is processing a `tell`, or whose caller is still waiting.
   */
  readonly overdueHandlerMs?: number
  /**
   * The maximum number of pending handlers of all these actors on one node. Further messages wait in their mailboxes, in the order of
   * their arrival. Default: no limit.
   *
   * Choose the size of their database's pool, times the duration of a handler, divided by the time for which it holds a connection.
   *
   * A handler that waits for an ask lends its slot to the asks that such handlers cause, so these actors may ask each other.
   */
  readonly maxInFlight?: number
  /** Supervises actors that are spawned without `supervise`. Default: the option `supervise` of `createSystem`. */
  readonly supervise?: Supervision
}

/** Actor options once checked, whatever the protocol. */
export interface AnyActorOptions {
  readonly interleave: ReadonlySet<string> | null
  readonly stashCapacity: number
  readonly overdueHandlerMs?: number | undefined
  readonly maxInFlight?: number | undefined
  readonly supervise?: Supervision | undefined
}

/** A stash that grows beyond this is most likely one that nobody empties. */
const DEFAULT_STASH_CAPACITY = 1_000

/** The options of actors that were given none. */
export const DEFAULT_ACTOR_OPTIONS: AnyActorOptions = {
  interleave: null,
  stashCapacity: DEFAULT_STASH_CAPACITY,
  supervise: undefined,
}

/** Checks an option `supervise`. */
export const isSupervision: OptionCheck = is.objectWith('a strategy, such as oneForOne()', 'supervise')

const CHECKS = {
  interleave: (value: unknown) =>
    Array.isArray(value) && value.every((name) => typeof name === 'string' && name !== '')
      ? null
      : 'a list of messages',
  stashCapacity: is.integer(1),
  overdueHandlerMs: is.number(0, Infinity),
  maxInFlight: is.integer(1),
  supervise: isSupervision,
} as const

/** @throws {InvalidOptionError | UnknownOptionError} */
export function checkActorOptions(options: ActorOptions<Record<string, unknown>> | undefined): AnyActorOptions {
  if (options === undefined) return DEFAULT_ACTOR_OPTIONS
  checkOptions('actor', options, CHECKS)
  const { interleave = [], stashCapacity = DEFAULT_STASH_CAPACITY, overdueHandlerMs, maxInFlight, supervise } = options
  const names = interleave.length === 0 ? null : new Set(interleave)
  return { interleave: names, stashCapacity, overdueHandlerMs, maxInFlight, supervise }
}

/** The default `overdueHandlerMs` of services that the library runs for users. */
const HOSTED_OVERDUE_MS = 30_000

/**
 * The definition of a service that the library runs for a user: a reply that never comes must not silence it for good.
 *
 * @internal
 */
export function hosted<A extends AnyActor>(service: A): A {
  const options = service.options ?? DEFAULT_ACTOR_OPTIONS
  const { overdueHandlerMs = HOSTED_OVERDUE_MS } = options
  return { ...service, options: { ...options, overdueHandlerMs } }
}

/**
 * Marks an actor that handles heartbeats. On a busy node it gets a turn in each time slice, however many other actors are ready.
 *
 * @internal
 */
export function urgent<A extends AnyActor>(definition: A): A {
  return { ...definition, isUrgent: true }
}

/**
 * Exempts an actor of the store and its descendants from admission control. They finish work that was admitted elsewhere.
 *
 * @internal
 */
export function neverRefused<A extends AnyActor>(definition: A): A {
  return { ...definition, isNeverRefused: true }
}

/**
 * Marks an actor whose handlers are Troupe's. An ask that it forwards or stashes can still end as `not-sent`. Its stop does not wait
 * for deferred replies: its cleanups finish them, or their callers turn to another node.
 *
 * @internal
 */
export function builtIn<A extends AnyActor>(definition: A): A {
  return { ...definition, isBuiltIn: true }
}

/** Makes `spawn` throw if an actor must not run on its runtime. A failed setup would only be logged and retried. */
export function withRuntimeCheck<A extends AnyActor>(definition: A, checkRuntime: (runtime: Runtime) => void): A {
  return { ...definition, checkRuntime }
}

/** Names the messages that change nothing, so that an asker may repeat them. */
export function withReads<A extends AnyActor>(definition: A, reads: readonly string[]): A {
  return { ...definition, reads }
}
