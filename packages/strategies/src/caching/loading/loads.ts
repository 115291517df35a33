import { AskError, type Cancellable, type Context } from '@troupe/core'
import {
  askTimeoutOf,
  captureContext,
  RenewedMap,
  RenewedSet,
  type RequestContext,
  reportingHeldUp,
  runAsHandler,
} from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { Loader, RunningLoad } from '../cache-options.ts'
import type { CacheTimer } from '../cache-protocol.ts'
import { CacheLoadTimeoutError } from '../errors.ts'
import { valuesOf } from '../ids.ts'
import { signalFor } from '../signal-for.ts'
import type { Finder } from './finder.ts'
import { Flight } from './flight.ts'
import { type LoadLimits, LoadQueue, type QueuedLoad } from './load-queue.ts'

/** The timer messages of loads. The actor passes `$check` to {@link Loads.check}. */
export interface LoadTimer extends CacheTimer {
  $check: (call: LoadCall) => void
}

/** One call of a loader, for one key or several. */
export interface LoadCall extends RunningLoad, QueuedLoad {
  flights: readonly Flight[]
  readonly loader: Loader
  /** That of the first get, because the end of another load may create or start this one. */
  readonly context: RequestContext
  readonly createdMs: number
  /** From then on, a fallback is the better answer. */
  readonly impatientAtMs: number
  /** Null while it waits in the queue. */
  startedMs: number | null
  timer: Cancellable | null
  abandoned: boolean
  over: boolean
}

/** Maximum number of hung calls whose result would still be stored. */
const MAX_HUNG = 1_000
/** The result of a hung call is not awaited beyond this multiple of `loadTimeoutMs`, because a shared store renews its version. */
const FORGET_FACTOR = 30
/** The default patience, as a part of a get's timeout. The rest is for the way of the answer. */
const PATIENT_PART = 0.9
const POOL_ADVICE = 'if loads queue in a connection pool, set maxLoadsInFlight to its size'

/**
 * The pending value of each key, and the calls that load it. A call is aborted when it takes too long, when all its gets have timed
 * out, and when the actor ends. Its flights stay until the loader returns, so a late result can be stored. A later get queues another
 * call, which reaches the source only if the first one fails or hangs.
 */
export class Loads {
  readonly #ctx: Context<LoadTimer>
  readonly #finder: Finder
  readonly #queue: LoadQueue
  readonly #patienceMs: number
  readonly #askTimeoutMs: number
  readonly #flights = new RenewedMap<string, Flight>()
  /** The flights whose first call is queued. No change of their key can outdate them yet. */
  readonly #unstarted = new RenewedMap<string, Flight>()
  /** The calls that are not over. */
  readonly #calls = new RenewedSet<LoadCall>()
  readonly #hung = new RenewedSet<LoadCall>()
  #sweepAtMs = 0

  /** @param patienceMs the time after which a fallback is the better answer; infinite for the default */
  constructor(ctx: Context<LoadTimer>, finder: Finder, limits: LoadLimits, patienceMs: number) {
    this.#ctx = ctx
    this.#finder = finder
    this.#queue = new LoadQueue(ctx, limits)
    this.#patienceMs = patienceMs
    this.#askTimeoutMs = askTimeoutOf(ctx) ?? 5_000
    finder.signal.addEventListener('abort', () => {
      for (const { abort } of this.#calls) abort.abort()
    })
  }

  /** The pending value of a key. */
  pending(key: string): Flight | null {
    return this.#flights.get(key) ?? null
  }

  /** The pending value of a key, unless its loader was aborted. */
  under(key: string): Flight | null {
    const flight = this.#flights.get(key)
    return flight === undefined || flight.abandoned ? null : flight
  }

  /** @param behind whether it is loaded in the background, so that no get waits for it */
  begin(key: string, startedAtMs: number, behind = false): Flight {
    const flight = this.#flights.get(key) ?? this.#unstarted.get(key) ?? new Flight(key, startedAtMs, behind)
    flight.abandoned = false
    flight.behind = behind
    flight.fallback = null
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

  /** The pending values, including invalidated ones that are still loaded. */
  get unfinished(): readonly Flight[] {
    return [...this.flights, ...[...this.#calls].flatMap(({ flights }) => flights)]
  }

  /** Removes a pending value from the list. @returns whether it was still there, and not invalidated */
  land(flight: Flight): boolean {
    return this.#flights.get(flight.key) === flight && this.#flights.delete(flight.key)
  }

  /** Loads the flights that have no call yet, with several in one call if the loader can. */
  load(wanted: readonly Flight[], loader: Loader): void {
    if (loader.request === undefined && loader.loadMany === undefined) {
      for (const flight of wanted) if (flight.call === null) this.#call([flight], loader)
      return
    }
    const flights = wanted.filter(({ call }) => call === null)
    // Free keys must not wait for the earlier loads of others.
    const busy = flights.filter(({ key }) => this.#queue.isBusy(key))
    const free = flights.filter(({ key }) => !this.#queue.isBusy(key))
    for (const batch of [free, busy]) if (batch.length > 0) this.#call(batch, loader)
  }

  /** Whether the loads of a key are expected to exceed `loadTimeoutMs`. */
  isSlow(key: string): boolean {
    return this.#queue.lateness.isSlow(key)
  }

  /** Checks a call for time-outs. */
  check(call: LoadCall): void {
    if (call.over) return
    const nowMs = this.#ctx.clock.now()
    if (nowMs >= this.#timeoutAtMs(call)) return void this.#timeOut(call)
    if (nowMs >= call.impatientAtMs) {
      for (const flight of servedBy(call)) if (isPatient(flight)) this.#finder.impatient(flight)
    }
    if (nowMs >= abandonAtMs(call)) this.#abandon(call)
    if (!call.over) this.#arm(call, nowMs)
  }

  #call(flights: readonly Flight[], loader: Loader): void {
    let byKey: ReadonlyMap<string, Flight> | undefined
    const nowMs = this.#ctx.clock.now()
    const call: LoadCall = {
      flights,
      keys: flights.map(({ key }) => key),
      loader,
      context: flights[0]!.context ?? captureContext(this.#ctx),
      abort: new AbortController(),
      budgetMs: (flights[0]!.dueAtMs ?? nowMs + this.#askTimeoutMs) - nowMs,
      createdMs: nowMs,
      impatientAtMs: nowMs + Math.min(this.#patienceFor(flights, nowMs), this.#queue.timeoutMs),
      startedMs: null,
      timer: null,
      abandoned: false,
      over: false,
      start: (startedMs) => this.#start(call, startedMs),
      hung: () => this.#rememberHung(call),
      covers: (key) => {
        byKey ??= new Map(call.flights.map((flight) => [flight.key, flight]))
        return byKey.get(key) === this.pending(key)
      },
    }
    for (const flight of flights) flight.call = call
    this.#calls.add(call)
    // A reader's request goes to an owner, which protects the source itself.
    if (loader.request === undefined) this.#queue.add(call, nowMs)
    else this.#start(call, nowMs)
    if (call.startedMs === null) for (const flight of flights) this.#queued(flight)
    this.#arm(call, nowMs)
    if (nowMs >= this.#sweepAtMs) this.#sweepHung(nowMs)
  }

  /** A shorter timeout does not count, because the readers of a distributed cache poll with short ones. */
  #patienceFor(flights: readonly Flight[], nowMs: number): number {
    if (Number.isFinite(this.#patienceMs)) return this.#patienceMs
    let timeoutMs = this.#askTimeoutMs
    for (const { untilMs } of flights) if (Number.isFinite(untilMs)) timeoutMs = Math.max(timeoutMs, untilMs - nowMs)
    return PATIENT_PART * timeoutMs
  }

  #queued(flight: Flight): void {
    if (flight.loaders === 0 && !flight.isLoaded) this.#unstarted.set(flight.key, flight)
    if (isPatient(flight) && this.#queue.hasOverdue) this.#finder.impatient(flight)
  }

  #start(call: LoadCall, nowMs: number): void {
    const hasWaited = call.timer !== null
    call.startedMs = nowMs
    call.flights = servedBy(call)
    for (const flight of call.flights) {
      flight.loaders++
      // Its gets may have little time left. If they could abort it, an overloaded cache would never get warm.
      if (hasWaited) flight.untilMs = Number.POSITIVE_INFINITY
      this.#finder.started(flight, this.#dequeue(flight))
    }
    runAsHandler(this.#ctx, () => call.context(() => void this.#run(call)))
  }

  /** @returns whether the flight was waiting for its first call */
  #dequeue(flight: Flight): boolean {
    return this.#unstarted.get(flight.key) === flight && this.#unstarted.delete(flight.key)
  }

  async #run(call: LoadCall): Promise<void> {
    let values: readonly unknown[] | null = null
    let error: unknown
    try {
      // The await also leaves the present message, whose deadline must not end the asks of the loader.
      await this.#finder.beforeLoad(call.flights)
      const isWanted = call.flights.length > 0 && !call.over && !call.abandoned && !this.#finder.signal.aborted
      if (isWanted && isLone(call)) values = [await loadOne(call)]
      else if (isWanted) values = await loadMany(call)
    } catch (thrown) {
      error = thrown
    }
    if (this.#finder.signal.aborted || (call.over && call.loader.request !== undefined)) return
    this.#hung.delete(call)
    this.#end(call)
    for (const flight of call.flights) flight.loaders--
    if (values === null) this.#failed(call, error)
    else this.#loaded(call, values)
    this.#queue.ended(call)
  }

  #loaded(call: LoadCall, values: readonly unknown[]): void {
    if (call.loader.request !== undefined) return void this.#finder.loaded(call, values, 0)
    this.#queue.answered(call)
    const lateMs = this.#ctx.clock.now() - call.startedMs! - this.#queue.timeoutMs
    this.#finder.loaded(call, values, Math.max(0, lateMs))
    if (lateMs <= 0) return
    // A value that was too old has answered nobody. Its gets still wait for it if the timer of the call has not fired yet.
    for (const flight of servedBy(call)) {
      this.#finder.failed(flight, new CacheLoadTimeoutError(flight.key, this.#queue.timeoutMs))
      this.#detach(flight)
    }
    for (const flight of call.flights) this.#landIfIdle(flight)
  }

  /** The error of an aborted loader reaches no get. */
  #failed(call: LoadCall, error: unknown): void {
    const mayStillRun = error instanceof AskError && error.outcome === 'unknown' && error.reason === 'timeout'
    if (mayStillRun && call.loader.request === undefined)
      warnLimited(
        this.#ctx,
        `the ask of a load has timed out, so its result is lost; raise its timeoutMs, and ${POOL_ADVICE}`,
        error,
      )
    for (const flight of servedBy(call)) {
      this.#finder.failed(flight, error)
      this.#detach(flight)
    }
    for (const flight of call.flights) this.#landIfIdle(flight)
  }

  #timeOut(call: LoadCall): void {
    const { timeoutMs } = this.#queue
    call.abort.abort()
    this.#end(call)
    for (const flight of servedBy(call)) {
      this.#finder.failed(flight, new CacheLoadTimeoutError(flight.key, timeoutMs))
      this.#detach(flight)
    }
    if (call.loader.request !== undefined) {
      // A reader may have missed a change meanwhile, so only the owner keeps a late result.
      for (const flight of call.flights) if (flight.abandoned) this.land(flight)
      return
    }
    if (call.startedMs === null) return
    for (const flight of call.flights) {
      flight.isOverdue = true
      if (flight.waiting > 0 && isPatient(flight)) this.#finder.impatient(flight)
    }
    warnLimited(this.#ctx, `a load takes longer than ${timeoutMs} ms (loadTimeoutMs); ${POOL_ADVICE}`)
    this.#queue.check()
  }

  #abandon(call: LoadCall): void {
    call.abandoned = true
    for (const flight of servedBy(call)) {
      this.#finder.abandoned(flight)
      this.#detach(flight)
    }
    if (call.startedMs === null) this.#end(call)
    else call.abort.abort()
  }

  /** The next get of the flight makes a new call. */
  #detach(flight: Flight): void {
    flight.call = null
    flight.abandoned = true
    flight.untilMs = 0
    this.#dequeue(flight)
    this.#landIfIdle(flight)
  }

  #landIfIdle(flight: Flight): void {
    if (flight.abandoned && flight.loaders === 0 && !flight.isLoaded) this.land(flight)
  }

  #rememberHung(call: LoadCall): void {
    this.#hung.add(call)
    if (this.#hung.size <= MAX_HUNG) return
    const [oldest] = this.#hung
    this.#forgetHung(oldest!)
  }

  /** Frees the hung calls whose keys are not read again. */
  #sweepHung(nowMs: number): void {
    const { timeoutMs } = this.#queue
    this.#sweepAtMs = nowMs + timeoutMs
    this.#queue.check()
    for (const call of this.#hung) if (nowMs >= call.startedMs! + FORGET_FACTOR * timeoutMs) this.#forgetHung(call)
  }

  #forgetHung(call: LoadCall): void {
    this.#hung.delete(call)
    for (const flight of call.flights) if (flight.abandoned) this.land(flight)
  }

  #timeoutAtMs({ startedMs, createdMs, flights }: LoadCall): number {
    const { timeoutMs, answeredAtMs } = this.#queue
    if (startedMs !== null) return startedMs + timeoutMs
    if (flights.some(({ loaders }) => loaders > 0)) return createdMs + timeoutMs
    // The wait for a slot does not count while the source answers.
    return Math.max(createdMs, answeredAtMs) + timeoutMs
  }

  #arm(call: LoadCall, nowMs: number): void {
    let atMs = Math.min(this.#timeoutAtMs(call), abandonAtMs(call))
    if (servedBy(call).some(isPatient)) atMs = Math.min(atMs, call.impatientAtMs)
    call.timer = this.#ctx.after(Math.max(0, atMs - nowMs), '$check', call)
  }

  #end(call: LoadCall): void {
    call.over = true
    call.timer?.cancel()
    this.#calls.delete(call)
    if (call.startedMs === null) this.#queue.cancel(call)
  }
}

/** The flights whose gets wait for this call. */
function servedBy(call: LoadCall): readonly Flight[] {
  const isServed = (flight: Flight): boolean => flight.call === call && !flight.isLoaded
  return call.flights.every(isServed) ? call.flights : call.flights.filter(isServed)
}

/** When the last get of a call times out. A queued call with a fallback stays, so that later gets receive that fallback. */
function abandonAtMs({ abandoned, startedMs, flights }: LoadCall): number {
  if (abandoned || (startedMs === null && flights.some(isPatient))) return Number.POSITIVE_INFINITY
  return flights.reduce((lastMs, { untilMs }) => Math.max(lastMs, untilMs), 0)
}

function isPatient({ fallback, behind }: Flight): boolean {
  return fallback !== null && !behind
}

function isLone({ loader, flights }: LoadCall): boolean {
  if (loader.request !== undefined) return false
  return loader.loadMany === undefined || (flights.length === 1 && loader.load !== undefined)
}

function loadOne(call: LoadCall): unknown {
  const load = call.loader.load!
  return reportingHeldUp(heldUpOf(call), () => load(call.flights[0]!.key, signalFor(load, 1, call.abort)))
}

/** @returns the value of each flight */
async function loadMany(call: LoadCall): Promise<readonly unknown[]> {
  const { loadMany: load, request } = call.loader
  const keys = call.flights.map(({ key }) => key)
  if (request !== undefined) return valuesOf(keys, await request(keys, call))
  return valuesOf(keys, await reportingHeldUp(heldUpOf(call), () => load!(keys, signalFor(load!, 1, call.abort))))
}

function heldUpOf(call: LoadCall): (why: () => string | null) => void {
  return (why) => {
    for (const flight of call.flights) flight.heldUp(why)
  }
}
