import {
  type MonoTypeOperatorFunction,
  Observable,
  type Observer,
  type Operator,
  type SchedulerAction,
  type SchedulerLike,
  type Subscriber,
  Subscription,
  type TeardownLogic,
} from 'rxjs'
import type { ClientSystem } from '../browser/create-system.ts'
import { toError } from '../host/errors.ts'
import type { Cancellable } from '../host/runtime.ts'
import type { Logger } from '../kernel/actor/logger.ts'
import { checkSystem } from '../system/awaited.ts'
import type { SystemEvent } from '../system/events.ts'
import type { Peer } from '../system/peers.ts'

/**
 * The events of a system from the subscription on. Listeners run at once, in the turn of the event, so keep them short.
 * Completes after `system-stopped`; never errors.
 *
 * ```ts
 * events(system, 'dead-letter').subscribe(({ reason, target }) => console.log(reason, target))
 * ```
 * @param types the types of the events. Default: all
 */
export function events<T extends SystemEvent['type'] = SystemEvent['type']>(
  system: ClientSystem,
  ...types: readonly T[]
): Observable<SystemEventOf<T>> {
  checkSystem('events', system)
  return new SystemObservable<SystemEventOf<T>>(system.log, (subscriber) =>
    system.events.subscribe((event) => {
      if (isOf(event, types)) subscriber.next(event)
    }),
  ).pipe(untilStopped(system))
}

/** The system events of one type: `SystemEventOf<'peer-up'>` has a `peer`. */
export type SystemEventOf<T extends SystemEvent['type']> = Extract<SystemEvent, { readonly type: T }>

function isOf<T extends SystemEvent['type']>(event: SystemEvent, types: readonly T[]): event is SystemEventOf<T> {
  return types.length === 0 || types.some((type) => type === event.type)
}

/**
 * The connected nodes: the present list at once, then a new list at every change. A node whose connection is lost leaves the
 * list, and may come back. When the system stops, the list becomes empty, and then the Observable completes. Never errors.
 */
export function peers(system: ClientSystem): Observable<readonly Peer[]> {
  checkSystem('peers', system)
  return new SystemObservable<readonly Peer[]>(system.log, (subscriber) => {
    let last = system.peers
    const changes = events(system, 'peer-up', 'peer-lost', 'peer-idle', 'peer-down').subscribe(() => {
      const present = system.peers
      if (sameNodes(last, present)) return
      last = present
      subscriber.next(present)
    })
    subscriber.next(last)
    return changes
  }).pipe(untilStopped(system))
}

function sameNodes(a: readonly Peer[], b: readonly Peer[]): boolean {
  return a.length === b.length && a.every((peer, i) => peer.uid === b[i]!.uid && peer.address === b[i]!.address)
}

/**
 * Completes an Observable when a system has stopped, or at once if it has already. What listeners throw goes to the system's
 * log. All Observables of this entry have this built in.
 *
 * ```ts
 * interval(1_000, systemScheduler(system)).pipe(untilStopped(system)).subscribe(report)
 * ```
 * Costs one listener of system events per subscription.
 */
export function untilStopped<T>(system: ClientSystem): MonoTypeOperatorFunction<T> {
  checkSystem('untilStopped', system)
  return (source) =>
    new SystemObservable<T>(system.log, (subscriber) => {
      if (system.stopped) return subscriber.complete()
      // The source subscribes first, so that it hears of the end before it is unsubscribed.
      source.subscribe(subscriber)
      return system.events.subscribe(({ type }) => {
        if (type === 'system-stopped') subscriber.complete()
      })
    })
}

/**
 * Runs operators of time (`interval`, `debounceTime`, `timeout`, `delay`, ...) on the clock and timers of a system. So they
 * run on virtual time in tests and simulations.
 *
 * ```ts
 * observe(system, sensor, 'celsius').pipe(debounceTime(200, systemScheduler(system)))
 * ```
 * `now()` is in ms since 1970 UTC. It is read once from the wall clock, and never goes backwards, even if that clock is set.
 * Delays are in ms; a delay of 0 still waits for a turn of the timers. `interval` counts each period from the tick before,
 * so it drifts. After the system has stopped nothing runs any more: add {@link untilStopped} to complete the Observable
 * then. Errors of scheduled work go to the system's log, and that work is not repeated.
 */
export function systemScheduler(system: ClientSystem): SchedulerLike {
  checkSystem('systemScheduler', system)
  return new SystemScheduler(system)
}

/** A task of rxjs. `this` is the action, which may schedule itself again. */
type Work<T> = (this: SchedulerAction<T>, state: T) => void

class SystemScheduler implements SchedulerLike {
  readonly #system: ClientSystem
  readonly #startMs: number

  constructor(system: ClientSystem) {
    this.#system = system
    this.#startMs = system.clock.wall() - system.clock.now()
  }

  now(): number {
    return this.#startMs + this.#system.clock.now()
  }

  schedule<T>(work: Work<T>, delayMs?: number, state?: T): Subscription
  schedule(work: Work<unknown>, delayMs?: number, state?: unknown): Subscription {
    return new SystemAction(this.#system, work).schedule(state, delayMs)
  }
}

class SystemAction extends Subscription implements SchedulerAction<unknown> {
  readonly #system: ClientSystem
  readonly #work: Work<unknown>
  #timer: Cancellable | null = null

  constructor(system: ClientSystem, work: Work<unknown>) {
    super()
    this.#system = system
    this.#work = work
  }

  /** Replaces the timer if the action is scheduled again before it ran. */
  schedule(state?: unknown, delayMs: number = 0): Subscription {
    if (this.closed) return this
    this.#timer?.cancel()
    this.#timer = this.#system.after(delayMs, () => this.#run(state))
    return this
  }

  override unsubscribe(): void {
    this.#timer?.cancel()
    this.#timer = null
    super.unsubscribe()
  }

  #run(state: unknown): void {
    this.#timer = null
    let done = false
    try {
      this.#work(state)
      done = true
    } finally {
      if (!done) this.unsubscribe()
    }
  }
}

/**
 * An Observable whose listeners cannot end the process. rxjs rethrows errors of listeners, and errors without a listener, from
 * a timer. Here both go to the system's log, and the other listeners continue. Operators in a pipe return the same kind;
 * `merge`, `combineLatest` and the like return plain Observables.
 */
export class SystemObservable<T> extends Observable<T> {
  readonly #log: Logger

  constructor(log: Logger, subscribe?: (subscriber: Subscriber<T>) => TeardownLogic) {
    super(subscribe)
    this.#log = log
  }

  /** Called by rxjs for each operator in a pipe. */
  override lift<R>(operator?: Operator<T, R>): Observable<R> {
    const lifted = new SystemObservable<R>(this.#log)
    lifted.source = this
    lifted.operator = operator
    return lifted
  }

  override subscribe(
    observerOrNext?: Partial<Observer<T>> | ((value: T) => void) | null,
    error?: ((error: unknown) => void) | null,
    complete?: (() => void) | null,
  ): Subscription {
    // An operator in a pipe guards its own listeners, and a promise needs the error.
    if (isSubscriber(observerOrNext)) return super.subscribe(observerOrNext)
    const given =
      typeof observerOrNext === 'object' && observerOrNext !== null
        ? observerOrNext
        : { next: observerOrNext ?? ignore, error: error ?? undefined, complete: complete ?? undefined }
    return super.subscribe(new GuardedObserver(given, this.#log))
  }
}

interface Listener<T> {
  next?: ((value: T) => void) | undefined
  error?: ((error: unknown) => void) | undefined
  complete?: (() => void) | undefined
}

class GuardedObserver<T> implements Observer<T> {
  readonly #listener: Listener<T>
  readonly #log: Logger

  constructor(listener: Listener<T>, log: Logger) {
    this.#listener = listener
    this.#log = log
  }

  next(value: T): void {
    try {
      this.#listener.next?.(value)
    } catch (thrown) {
      this.#threw(thrown)
    }
  }

  error(error: unknown): void {
    if (this.#listener.error === undefined) {
      this.#log.error('an Observable failed and has no error handler', toError(error))
      return
    }
    try {
      this.#listener.error(error)
    } catch (thrown) {
      this.#threw(thrown)
    }
  }

  complete(): void {
    try {
      this.#listener.complete?.()
    } catch (thrown) {
      this.#threw(thrown)
    }
  }

  #threw(thrown: unknown): void {
    this.#log.error('a subscriber of an Observable threw an error', toError(thrown))
  }
}

/** Checks the shape, because another copy of rxjs may have made the object. */
function isSubscriber<T>(given: unknown): given is Subscriber<T> {
  if (typeof given !== 'object' || given === null) return false
  const parts = given as Partial<Subscriber<T>>
  return [parts.next, parts.error, parts.complete, parts.add, parts.remove, parts.unsubscribe].every(
    (part) => typeof part === 'function',
  )
}

function ignore(): void {}
