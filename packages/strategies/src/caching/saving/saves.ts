import { AskError, type Cancellable, type Context, type Ref, relayed } from '@troupe/core'
import { backoffMs, captureContext, RenewedMap, type RequestContext, runAsHandler } from '@troupe/core/internal/kernel'
import type { CacheTimer } from '../cache-protocol.ts'
import type { Cached } from '../cached.ts'
import type { Invalidation } from '../distributed/messages.ts'
import { CacheSaveTimeoutError, CacheWritesFullError } from '../errors.ts'
import type { WriteStrategy } from '../patterns/write-strategy.ts'
import { StopTimers } from '../stop-timers.ts'
import { type OverdueSave, OverdueSaves } from './overdue-saves.ts'
import type { Source } from './source.ts'

/** A caller that waits until its write is saved. */
interface Writer {
  resolve(): void
  reject(error: unknown): void
}

/** Delays the acknowledgement of a write-behind write until its save. */
export interface SaveFirst {
  readonly waitMs: number
  /** Whether the write fails if it is not saved in that time. */
  readonly isRequired: boolean
}

/** A write that is not saved yet. */
interface Write {
  readonly cached: Cached
  readonly writers: Writer[]
  /** It is saved in the context of its `set`. A repair has none. */
  readonly context: RequestContext
  /** It restores a value that an overdue save may have overwritten. */
  readonly isRepair: boolean
}

/** The writes of one key. */
interface Line {
  saving: Write | null
  /** The last write since then. Earlier ones need no save, because nobody could have read them. */
  next: Write | null
  /** The delay before the next save, or the time limit of the one in progress. */
  timer: Cancellable | null
  failures: number
  /** Stops waiting for the save in progress. `isSaved` says that an earlier call has saved the same value. */
  giveUp: (isSaved: boolean) => void
}

/** The time limit of a save doubles up to this factor, so that a source that is always slow eventually gets the write. */
const MAX_GROWTH = 4
/** A newer value waits for an overdue save for this multiple of `saveTimeoutMs`. */
const OVERDUE_FACTOR = 4
/** During a stop: the time after which a save without an answer is repeated, and the longest delay after a failure, in ms. */
const STOP_TIMEOUT_MS = 1_000
const STOP_RETRY_MS = 100
/** The last part of a stop, in which the unsaved writes are handed over. */
const HANDOVER_PART = 0.05

const TOO_SLOW = 'the stop has ended before these saves; raise stopTimeoutMs or maxInFlight'
const UNSAVED =
  'the write is not saved yet, and its owner knows no majority of the owners; start the missing ones, or omit their names'

/** Writes that are not saved yet. The writes of a key are saved one after another, when the strategy says so. */
export class Saves {
  readonly #ctx: Context<CacheTimer>
  readonly #strategy: WriteStrategy
  readonly #source: Source
  readonly #timeoutMs: number
  readonly #timers: StopTimers
  readonly #lines = new RenewedMap<string, Line>()
  readonly #overdue = new OverdueSaves()
  /** Keys that are due, in order. */
  #ready = new Set<string>()
  /** The calls of `save` that the end of a stop aborts. */
  readonly #calls = new Set<AbortController>()
  #inFlight = 0
  #phase: 'running' | 'stopping' | 'stopped' = 'running'
  /** A stop waits for overdue saves only until then, so that newer values still get their turn. */
  #patientUntilMs = Number.POSITIVE_INFINITY
  #endStop: () => void = () => {}
  #lastError: unknown

  constructor(ctx: Context<CacheTimer>, strategy: WriteStrategy, source: Source, timeoutMs: number) {
    this.#ctx = ctx
    this.#strategy = strategy
    this.#source = source
    this.#timeoutMs = timeoutMs
    this.#timers = new StopTimers(ctx, {
      stopping: (leftMs) => this.#stop(leftMs),
      stopped: () => void this.#handOver(),
    })
  }

  /** Keys that are not saved yet. */
  get pending(): number {
    return this.#lines.size
  }

  /** The last write of a key, or null if it is saved. */
  latest(key: string): Cached | null {
    const line = this.#lines.get(key)
    return line === undefined ? null : lastOf(line).cached
  }

  /** @throws {CacheWritesFullError} */
  write(key: string, cached: Cached, writer: Writer | null): void {
    const { maxPending = Number.POSITIVE_INFINITY, delayMs = 0 } = this.#strategy
    const line = this.#lines.get(key)
    if (line === undefined && this.#lines.size >= maxPending) throw new CacheWritesFullError(key, maxPending)
    const writers = line?.next?.writers ?? []
    if (writer !== null) writers.push(writer)
    this.#enqueue(key, { cached, writers, context: captureContext(this.#ctx), isRepair: false }, delayMs)
  }

  /** Saves pending writes without their delay, by default all. @returns when the earlier writes of these keys are saved */
  async flush(pendingKeys: readonly string[] = [...this.#lines.keys()]): Promise<void> {
    const saved = pendingKeys.map((key) => {
      const line = this.#lines.get(key)!
      const last = new Promise<void>((resolve, reject) => lastOf(line).writers.push({ resolve, reject }))
      this.#due(key)
      return last
    })
    await Promise.all(saved)
  }

  /** Saves a pending write without its delay. @returns when it is saved, or after the wait. Rejects then if the save is required */
  async hurry(key: string, { waitMs, isRequired }: SaveFirst): Promise<void> {
    const line = this.#lines.get(key)
    if (line === undefined || (line.failures > 0 && !isRequired)) return
    const isSaved = await new Promise<boolean>((resolve) => {
      const timer = this.#timers.after(waitMs, () => resolve(false))
      const ended = (isSaved: boolean): void => {
        timer.cancel()
        resolve(isSaved)
      }
      lastOf(line).writers.push({ resolve: () => ended(true), reject: () => ended(false) })
      this.#due(key)
    })
    if (isSaved || !isRequired) return
    throw relayed(new AskError(this.#ctx.self.path, 'set', 'unknown', 'timeout', UNSAVED))
  }

  /** Whether the last save of a pending key has failed. */
  hasFailed(key: string): boolean {
    return (this.#lines.get(key)?.failures ?? 0) > 0
  }

  /** Repeats the failed saves of some keys without their delay. @returns the keys of those saves */
  retryFailed(isWanted: (key: string) => boolean): string[] {
    const keys = [...this.#lines.entries()]
      .filter(([key, { failures }]) => failures > 0 && isWanted(key))
      .map(([key]) => key)
    for (const key of keys) this.#due(key)
    return keys
  }

  /** Somebody else has changed these values in the source, so no repair may restore them. */
  invalidated(invalidation: Invalidation): void {
    this.#overdue.cancelRepairs(invalidation)
  }

  /** Hurries the writes of keys that another cache takes over. @returns the keys of which a save may still reach the source */
  release(isReleased: (key: string) => boolean): ReadonlySet<string> {
    const overdue = this.#overdue.awaited(this.#ctx.clock.now()).map(({ key }) => key)
    const busy = new Set([...this.#lines.keys(), ...overdue].filter(isReleased))
    for (const key of busy) if (this.#lines.get(key)?.failures === 0) this.#due(key)
    // Requests wait for these keys, so they go before a backlog.
    if (busy.size > 0) this.#ready = new Set([...[...busy].filter((key) => this.#ready.has(key)), ...this.#ready])
    // A repair would overwrite the values of the other cache.
    this.#overdue.forget((key) => isReleased(key) && !busy.has(key))
    return busy
  }

  #enqueue(key: string, write: Write, delayMs: number): void {
    const known = this.#lines.get(key)
    if (known !== undefined) {
      known.next = write
      return
    }
    const line: Line = { saving: null, next: write, timer: null, failures: 0, giveUp: nothing }
    this.#lines.set(key, line)
    this.#schedule(key, line, delayMs)
  }

  #schedule(key: string, line: Line, delayMs: number): void {
    if (delayMs === 0) this.#due(key)
    else this.#setTimer(line, delayMs, () => this.#due(key))
  }

  #setTimer(line: Line, delayMs: number, task: () => void): void {
    line.timer?.cancel()
    line.timer = this.#timers.after(delayMs, task)
  }

  #due(key: string): void {
    const line = this.#lines.get(key)
    if (line === undefined || line.saving !== null) return
    line.timer?.cancel()
    this.#ready.add(key)
    this.#work()
  }

  #work(): void {
    const { maxInFlight = Number.POSITIVE_INFINITY } = this.#strategy
    const now = this.#ctx.clock.now()
    for (const key of this.#ready) {
      if (this.#inFlight >= maxInFlight) return
      this.#ready.delete(key)
      const line = this.#lines.get(key)!
      const untilMs = Math.min(this.#overdue.blocksUntilMs(key, line.next!.cached), this.#patientUntilMs)
      if (untilMs > now) this.#schedule(key, line, untilMs - now)
      else runAsHandler(this.#ctx, () => line.next!.context(() => void this.#run(key, line)))
    }
    this.#endStopIfDone()
  }

  async #run(key: string, line: Line): Promise<void> {
    const write = line.next!
    line.saving = write
    line.next = null
    this.#inFlight++
    try {
      await this.#save(key, line, write.cached)
      this.#overdue.overtake(key, write.cached)
      await this.#source.saved(key, write.isRepair ? null : write.cached)
      line.failures = 0
      for (const writer of write.writers) writer.resolve()
    } catch (error) {
      this.#failed(key, line, write, error)
    }
    if (this.#phase === 'stopped') return
    line.saving = null
    this.#inFlight--
    if (line.next === null) this.#lines.delete(key)
    else this.#schedule(key, line, this.#delayOf(line))
    this.#work()
  }

  /** Calls the source. Rejects after the time limit, as the answer may be lost. */
  #save(key: string, line: Line, cached: Cached): Promise<void> {
    const abort = new AbortController()
    let overdue: OverdueSave | null = null
    this.#calls.add(abort)
    return new Promise((resolve, reject) => {
      const stopWaiting = (): void => {
        line.timer?.cancel()
        line.giveUp = nothing
      }
      line.giveUp = (isSaved) => {
        stopWaiting()
        overdue = { key, cached, lostAtMs: this.#ctx.clock.now() + OVERDUE_FACTOR * this.#timeoutMs, overtakenBy: null }
        this.#overdue.add(overdue)
        const error = new CacheSaveTimeoutError(key, this.#timeoutOf(line))
        // A stop has no time to start over: a slow save of the latest value continues beside its repetition.
        if (this.#phase === 'running' || line.next !== null || isSaved) {
          this.#calls.delete(abort)
          abort.abort(error)
        }
        if (isSaved) resolve()
        else reject(this.#repeats ? error : unknownOutcome(this.#ctx.self, error))
      }
      this.#setTimer(line, this.#timeoutOf(line), () => line.giveUp(false))
      const ended = (isSaved: boolean, error?: unknown): void => {
        this.#calls.delete(abort)
        if (overdue !== null) return void this.#endedLate(overdue, isSaved)
        if (this.#phase === 'stopped') return
        stopWaiting()
        if (isSaved) resolve()
        else reject(error)
      }
      this.#source.save(key, cached, abort).then(
        () => ended(true),
        (error) => ended(false, error),
      )
    })
  }

  #failed(key: string, line: Line, write: Write, error: unknown): void {
    line.failures++
    this.#lastError = error
    this.#source.failed(key, error)
    if (this.#repeats) {
      line.next = line.next === null ? write : { ...line.next, writers: [...write.writers, ...line.next.writers] }
      return
    }
    for (const writer of write.writers) writer.reject(error)
    if (line.next?.isRepair && line.next.cached === write.cached && line.next.writers.length === 0) line.next = null
    if (line.next === null && this.#isAcknowledged(write)) void this.#source.lost([[key, write.cached]], error)
  }

  #endedLate(save: OverdueSave, isSaved: boolean): void {
    const { key, cached, overtakenBy } = save
    if (!this.#overdue.delete(save)) return
    if (this.#phase === 'stopped') {
      if (isSaved && overtakenBy !== null) void this.#source.lost([[key, overtakenBy]], this.#lastError)
      return
    }
    this.#source.endedLate(key)
    const line = this.#lines.get(key)
    const next = line?.next ?? null
    const latest = line?.saving?.cached ?? overtakenBy
    if (isSaved && this.#ctx.clock.now() > save.lostAtMs) this.#source.savedTooLate(key)
    if (isSaved && latest === cached) line?.giveUp(true)
    else if (isSaved && latest !== null && next === null)
      this.#enqueue(key, { cached: latest, writers: [], context: (task) => task(), isRepair: true }, 0)
    else if (next !== null && next.cached !== cached) this.#due(key)
    this.#endStopIfDone()
  }

  /** Whether failed saves are tried again. */
  get #repeats(): boolean {
    return this.#strategy.retryDelayMs !== undefined
  }

  #isAcknowledged({ isRepair }: Write): boolean {
    return isRepair || this.#strategy.acknowledges === 'taken'
  }

  #timeoutOf({ failures }: Line): number {
    if (!this.#repeats) return this.#timeoutMs
    const firstMs = this.#phase === 'running' ? this.#timeoutMs : Math.min(STOP_TIMEOUT_MS, this.#timeoutMs)
    return backoffMs(firstMs, MAX_GROWTH * firstMs, failures)
  }

  #delayOf({ failures, next }: Line): number {
    const isRunning = this.#phase === 'running'
    const isHurried = this.#strategy.acknowledges === 'taken' && next!.writers.length > 0
    if (failures === 0) return isRunning && !isHurried ? (this.#strategy.delayMs ?? 0) : 0
    const delayMs = this.#strategy.retryDelayMs?.(failures) ?? 0
    return isRunning ? delayMs : Math.min(Math.max(delayMs, 1), STOP_RETRY_MS)
  }

  // Stop

  /** Saves the remaining writes until the time is nearly over, and hands over the rest. */
  async #stop(leftMs: number): Promise<void> {
    if (this.#phase === 'stopped') return
    this.#phase = 'stopping'
    this.#patientUntilMs = this.#ctx.clock.now() + leftMs / 2
    if (!this.#isDone) {
      await new Promise<void>((resolve) => {
        this.#endStop = resolve
        this.#timers.after(leftMs * (1 - HANDOVER_PART), resolve)
        for (const [key, line] of this.#lines.entries()) {
          line.failures = 0
          if (line.saving === null) this.#due(key)
          else this.#setTimer(line, this.#timeoutOf(line), () => line.giveUp(false))
        }
      })
    }
    await this.#handOver()
  }

  /** Whether no save can still reach the source, where it could replace a value of the next owner. */
  get #isDone(): boolean {
    return this.#lines.size === 0 && this.#overdue.awaited(this.#ctx.clock.now()).length === 0
  }

  #endStopIfDone(): void {
    if (this.#phase === 'stopping' && this.#isDone) this.#endStop()
  }

  async #handOver(): Promise<void> {
    this.#phase = 'stopped'
    const unsaved: [string, Cached][] = []
    for (const [key, line] of this.#lines.entries()) {
      line.timer?.cancel()
      if (this.#isAcknowledged(lastOf(line))) unsaved.push([key, lastOf(line).cached])
    }
    this.#lines.clear()
    for (const abort of this.#calls) abort.abort()
    if (unsaved.length > 0) await this.#source.lost(unsaved, this.#lastError ?? new Error(TOO_SLOW))
  }
}

function lastOf({ next, saving }: Line): Write {
  return (next ?? saving)!
}

/** The answer to a write that cannot be acknowledged in time: the source may have it, or get it yet. */
export function unknownOutcome({ path }: Ref<unknown>, error: Error): AskError {
  return relayed(new AskError(path, 'set', 'unknown', 'timeout', error.message, { cause: error }), error)
}

function nothing(): void {}
