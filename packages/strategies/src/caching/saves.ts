import { type Actor, AskError, actor, type Cancellable, type Context, protocol, type Ref, relayed } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal'
import type { Cached } from './cached.ts'
import { CacheSaveTimeoutError, CacheWritesFullError } from './errors.ts'
import type { WriteStrategy } from './patterns/write-strategy.ts'

/** The timer messages of the actor. It passes `$save` to {@link Saves.due}, and calls the function in `$overdue`. */
export interface SaveTimer {
  $save: (key: string) => void
  $overdue: (giveUp: () => void) => void
}

/** A caller that waits until its write is saved. */
interface Writer {
  resolve(): void
  reject(error: unknown): void
}

/** The source of the cache. */
interface Source {
  /** @param signal aborted when the save has taken too long */
  save(key: string, cached: Cached, signal: AbortSignal): Promise<unknown>
  /** Called after each save. The write is acknowledged when this is done. */
  saved(key: string, cached: Cached): void | Promise<void>
  /** Called when a save succeeds that has counted as failed, because it took too long. */
  savedLate(key: string): void
  /** Called after each failed save, whether it is repeated or not. */
  failed(key: string, error: unknown): void
}

/** A write that is not saved yet. */
interface Write {
  readonly cached: Cached
  readonly writers: Writer[]
}

/** The writes of one key. */
interface Line {
  saving: Write | null
  /** The last write since then. Earlier ones need no save, because nobody could have read them. */
  next: Write | null
  timer: Cancellable | null
  failures: number
  /** Ends the save in progress as failed, because its answer may be lost. */
  giveUp: () => void
}

/** How often a save is tried while the actor stops, when there is no time for delays. */
const LAST_TRIES = 3

/** The time limit of the first save of a key while the actor stops, in ms. So a second one is within `stopTimeoutMs`. */
const LAST_TIMEOUT_MS = 1_000

/** The time limit of a save doubles up to this factor, so that a source that is always slow eventually gets the write. */
const MAX_GROWTH = 4

/** Writes that are not saved yet. The writes of a key are saved one after another, when the strategy says so. */
export class Saves {
  readonly #ctx: Context<SaveTimer>
  readonly #strategy: WriteStrategy
  readonly #source: Source
  readonly #timeoutMs: number
  readonly #alarm: Ref<Alarm>
  readonly #lines = new Map<string, Line>()
  /** Keys that are due, in order. */
  readonly #ready = new Set<string>()
  #inFlight = 0
  #ending = false

  constructor(ctx: Context<SaveTimer>, strategy: WriteStrategy, source: Source, timeoutMs: number) {
    this.#ctx = ctx
    this.#strategy = strategy
    this.#source = source
    this.#timeoutMs = timeoutMs
    this.#alarm = ctx.spawn(alarm, { name: 'alarm' })
    // The child started last is stopped first: while it saves the remaining writes, the alarm still works.
    ctx.spawn(
      atStop(() => this.#end()),
      { name: 'last-saves', stopTimeoutMs: LONGER_THAN_ANY_STOP_MS },
    )
    // If the actor is stopped before that child has started.
    ctx.onStop(() => this.#end())
  }

  /** Keys that are not saved yet. */
  get pending(): number {
    return this.#lines.size
  }

  /** The last write of a key, or null if it is saved. */
  latest(key: string): Cached | null {
    const line = this.#lines.get(key)
    return line === undefined ? null : (line.next ?? line.saving)!.cached
  }

  /** @throws {CacheWritesFullError} */
  write(key: string, cached: Cached, writer: Writer | null): void {
    const { maxPending = Number.POSITIVE_INFINITY, delayMs = 0 } = this.#strategy
    const line = this.#lines.get(key)
    const writers = line?.next?.writers ?? []
    if (writer !== null) writers.push(writer)
    if (line !== undefined) {
      line.next = { cached, writers }
      return
    }
    if (this.#lines.size >= maxPending) throw new CacheWritesFullError(key, maxPending)
    const started: Line = { saving: null, next: { cached, writers }, timer: null, failures: 0, giveUp: () => {} }
    this.#lines.set(key, started)
    this.#schedule(key, started, delayMs)
  }

  /** Saves all pending writes without their delay. @returns when all earlier writes are saved */
  async flush(): Promise<void> {
    await Promise.all(this.#hurry())
  }

  /** Starts all pending saves now. @returns a promise for each key, which settles with its last write */
  #hurry(): Promise<void>[] {
    return [...this.#lines].map(([key, line]) => {
      const last = new Promise<void>((resolve, reject) => (line.next ?? line.saving)!.writers.push({ resolve, reject }))
      if (line.timer !== null) this.due(key)
      return last
    })
  }

  /** The delay of a key has passed. */
  due(key: string): void {
    const line = this.#lines.get(key)
    // A timer message that arrives after a flush.
    if (line === undefined || line.next === null) return
    line.timer?.cancel()
    line.timer = null
    this.#ready.add(key)
    this.#work()
  }

  #schedule(key: string, line: Line, delayMs: number): void {
    if (delayMs === 0 || this.#ending) this.due(key)
    else line.timer = this.#ctx.after(delayMs, '$save', key)
  }

  #work(): void {
    const { maxInFlight = Number.POSITIVE_INFINITY } = this.#strategy
    for (const key of this.#ready) {
      if (this.#inFlight >= maxInFlight) return
      this.#ready.delete(key)
      this.#inFlight++
      void this.#run(key, this.#lines.get(key)!)
    }
  }

  async #run(key: string, line: Line): Promise<void> {
    const write = line.next!
    line.saving = write
    line.next = null
    try {
      // An ask in a handler inherits the deadline of the message. This save serves later writers and flushes too.
      await null
      await this.#save(key, line, write.cached)
      await this.#source.saved(key, write.cached)
      line.failures = 0
      for (const writer of write.writers) writer.resolve()
    } catch (error) {
      line.failures++
      this.#source.failed(key, error)
      if (this.#triesAgain(line)) line.next = after(write, line.next)
      else for (const writer of write.writers) writer.reject(error)
    }
    line.saving = null
    this.#inFlight--
    if (line.next === null) this.#lines.delete(key)
    else this.#schedule(key, line, this.#delayOf(line))
    this.#work()
  }

  /** Calls the source. Rejects after the time limit, as the answer may be lost. */
  #save(key: string, line: Line, cached: Cached): Promise<unknown> {
    const abort = new AbortController()
    const timeoutMs = this.#timeoutOf(line)
    return new Promise((resolve, reject) => {
      line.giveUp = () => {
        const error = new CacheSaveTimeoutError(key, timeoutMs)
        abort.abort(error)
        reject(this.#repeats ? error : unknownOutcome(this.#ctx.self, error))
      }
      const timer = this.#after(timeoutMs, line.giveUp)
      const saved = this.#source.save(key, cached, abort.signal).finally(() => timer?.cancel())
      saved.then(() => {
        if (abort.signal.aborted && !this.#ctx.signal.aborted) this.#source.savedLate(key)
        resolve(null)
      }, reject)
    })
  }

  /** @returns null while the actor stops: then the timer cannot be cancelled */
  #after(delayMs: number, task: () => void): Cancellable | null {
    if (!this.#ending) return this.#ctx.after(delayMs, '$overdue', task)
    this.#alarm.tell('set', { delayMs, task })
    return null
  }

  /** Whether failed saves are tried again. */
  get #repeats(): boolean {
    return this.#strategy.retryDelayMs !== undefined
  }

  #timeoutOf({ failures }: Line): number {
    if (!this.#repeats) return this.#timeoutMs
    const firstMs = this.#ending ? Math.min(LAST_TIMEOUT_MS, this.#timeoutMs) : this.#timeoutMs
    return backoffMs(firstMs, MAX_GROWTH * firstMs, failures)
  }

  #triesAgain(line: Line): boolean {
    if (!this.#repeats) return false
    if (!this.#ending) return true
    return line.failures < LAST_TRIES
  }

  #delayOf({ failures }: Line): number {
    const { delayMs = 0 } = this.#strategy
    return failures === 0 ? delayMs : (this.#strategy.retryDelayMs?.(failures) ?? 0)
  }

  /** Saves the remaining writes, because no timer will run. */
  async #end(): Promise<void> {
    if (this.#lines.size === 0) return
    this.#ending = true
    for (const line of this.#lines.values()) {
      line.failures = 0
      if (line.saving !== null && this.#repeats) this.#after(this.#timeoutOf(line), line.giveUp)
    }
    // Wait for all: one write that always fails must not end the others.
    const ends = await Promise.allSettled(this.#hurry())
    const lost = ends.filter((end) => end.status === 'rejected')
    if (lost.length === 0) return
    this.#ctx.log.error(
      `${lost.length} of ${ends.length} writes were lost because the source rejected them`,
      lost[0]!.reason,
    )
  }
}

/** Combines a failed write with the one after it, and the callers that wait for either. */
function after(failed: Write, next: Write | null): Write {
  return next === null ? failed : { cached: next.cached, writers: [...failed.writers, ...next.writers] }
}

/** The answer to a write whose save has taken too long: the source may have it, or get it yet. */
function unknownOutcome({ path }: Ref<unknown>, error: CacheSaveTimeoutError): AskError {
  return relayed(new AskError(path, 'set', 'unknown', 'timeout', error.message, { cause: error }), error)
}

/** Longer than the stop of the cache may take, whose own limit counts. */
const LONGER_THAN_ANY_STOP_MS = 2 ** 31 - 1

/** Runs `last` when its parent stops, before the children that were started earlier are stopped. */
function atStop(last: () => Promise<void>): Actor<object> {
  return actor(protocol<object>('last-saves'), (ctx) => {
    ctx.onStop(last)
    return {}
  })
}

interface Alarm {
  set: (alarm: { readonly delayMs: number; readonly task: () => void }) => void
  ring: (task: () => void) => void
}

/** Runs tasks later. An actor that stops gets no timer messages any more, but its child does. */
const alarm = actor(protocol<Alarm>('alarm'), (ctx) => ({
  set: ({ delayMs, task }) => void ctx.after(delayMs, 'ring', task),
  ring: (task) => task(),
}))
