import type { Cancellable, Context } from '@troupe/core'
import { RenewedMap } from '@troupe/core/internal'
import type { Loader, RunningLoad } from '../cache-options.ts'
import { CacheLoadTimeoutError } from '../errors.ts'
import type { Finder } from './finder.ts'
import { Flight } from './flight.ts'

/** The timer message that the actor receives and passes to {@link Loads.check}. */
export interface LoadTimer {
  $check: (call: LoadCall) => void
}

interface LoadLimits {
  /** The longest time for a load. */
  readonly timeoutMs: number
  /** The time after which a fallback is the better answer. */
  readonly patienceMs: number
}

/** One call of a loader, for one key or several. */
export interface LoadCall extends RunningLoad {
  readonly flights: readonly Flight[]
  readonly loader: Loader
  readonly startedMs: number
  timer: Cancellable | null
  abandoned: boolean
  over: boolean
}

/**
 * The loads in progress, one for each key. A load is aborted when it takes too long, when all gets that wait have
 * timed out, and when the actor stops.
 */
export class Loads {
  readonly #ctx: Context<LoadTimer>
  readonly #finder: Finder
  readonly #limits: LoadLimits
  readonly #flights = new RenewedMap<string, Flight>()
  readonly #calls = new RenewedMap<LoadCall, AbortController>()

  constructor(ctx: Context<LoadTimer>, finder: Finder, limits: LoadLimits) {
    this.#ctx = ctx
    this.#finder = finder
    this.#limits = limits
    ctx.signal.addEventListener('abort', () => {
      for (const abort of this.#calls.values()) abort.abort()
    })
  }

  /** The pending value of a key, unless its loader was aborted. */
  under(key: string): Flight | null {
    const flight = this.#flights.get(key)
    return flight === undefined || flight.abandoned ? null : flight
  }

  /** @param behind whether it is loaded in the background, so that no get waits for it */
  begin(key: string, startedAtMs: number, behind = false): Flight {
    const before = this.#flights.get(key)
    if (before?.abandoned) {
      // The aborted loader may still return a value before the new call does. The first answer counts.
      before.abandoned = false
      return before
    }
    const flight = new Flight(key, startedAtMs, behind)
    if (behind) flight.untilMs = Number.POSITIVE_INFINITY
    this.#flights.set(key, flight)
    return flight
  }

  /** The key was invalidated. Its pending value only answers the gets that already wait. */
  forget(key: string): void {
    this.#flights.delete(key)
  }

  /** The pending values that may still be stored. */
  get flights(): Iterable<Flight> {
    return this.#flights.values()
  }

  /** Removes a pending value from the list. @returns whether it was still there, and not invalidated */
  land(flight: Flight): boolean {
    return this.#flights.get(flight.key) === flight && this.#flights.delete(flight.key)
  }

  /**
   * Calls a loader after the present message has been handled. Its asks serve all gets that wait, and must not end
   * with the deadline of that message.
   *
   * @param load returns the value of each flight
   */
  call(flights: readonly Flight[], loader: Loader, load: Load): void {
    const startedMs = this.#ctx.clock.now()
    const call: LoadCall = {
      flights,
      loader,
      abort: new AbortController(),
      startedMs,
      timer: null,
      abandoned: false,
      over: false,
    }
    this.#calls.set(call, call.abort)
    this.#arm(call)
    void this.#run(call, load)
  }

  async #run(call: LoadCall, load: Load): Promise<void> {
    let values: readonly unknown[]
    try {
      await this.#finder.beforeLoad(call.flights)
      if (call.over || call.abandoned || this.#ctx.signal.aborted) return void this.#failed(call, () => null)
      values = await load(call)
    } catch (error) {
      return void this.#failed(call, () => error)
    }
    if (this.#end(call)) this.#finder.loaded(call, values)
  }

  /** Checks a call for time-outs. */
  check(call: LoadCall): void {
    const now = this.#ctx.clock.now()
    const { timeoutMs, patienceMs } = this.#limits
    if (now >= call.startedMs + timeoutMs) {
      call.abort.abort()
      return void this.#failed(call, ({ key }) => new CacheLoadTimeoutError(key, timeoutMs))
    }
    if (now >= call.startedMs + patienceMs) {
      for (const flight of call.flights) if (isPatient(flight)) this.#impatient(flight)
    }
    if (!call.abandoned && call.flights.every(({ untilMs }) => untilMs <= now)) {
      call.abandoned = true
      for (const flight of call.flights) {
        flight.abandoned = true
        this.#finder.abandoned(flight)
      }
      call.abort.abort()
    }
    this.#arm(call)
  }

  #impatient(flight: Flight): void {
    flight.untilMs = Number.POSITIVE_INFINITY
    this.#finder.impatient(flight)
  }

  #arm(call: LoadCall): void {
    const { flights, startedMs } = call
    const { timeoutMs, patienceMs } = this.#limits
    let atMs = startedMs + timeoutMs
    const lastMs = flights.reduce((last, { untilMs }) => Math.max(last, untilMs), -Infinity)
    if (!call.abandoned) atMs = Math.min(atMs, lastMs)
    if (flights.some(isPatient)) atMs = Math.min(atMs, startedMs + patienceMs)
    call.timer = this.#ctx.after(atMs - this.#ctx.clock.now(), '$check', call)
  }

  #failed(call: LoadCall, errorOf: (flight: Flight) => unknown): void {
    if (!this.#end(call)) return
    // An aborted loader that has ended as requested.
    if (call.abandoned) {
      for (const flight of call.flights) if (flight.abandoned) this.land(flight)
      return
    }
    for (const flight of call.flights) {
      this.land(flight)
      if (!flight.isOver) this.#finder.failed(flight, errorOf(flight))
    }
  }

  #end(call: LoadCall): boolean {
    if (call.over || this.#ctx.signal.aborted) return false
    call.over = true
    call.timer?.cancel()
    this.#calls.delete(call)
    return true
  }
}

type Load = (load: RunningLoad) => Promise<readonly unknown[]>

function isPatient({ fallback, behind }: Flight): boolean {
  return fallback !== null && !behind
}
