import { nanoidFrom } from './ids.ts'
import { deferIsolated } from './isolation.ts'
import { SeededRandom } from './random.ts'
import type { Cancellable, Runtime } from './runtime.ts'

/** Taken once, because tests may replace the globals by fake timers. */
const { setImmediate, setInterval, clearInterval } = globalThis

/** A runtime with virtual time, which a test advances. */
export interface ManualRuntime extends Runtime {
  /**
   * Advances time by `ms`. Runs each task at its own instant and in order, and waits after each for the promises that it
   * has settled. Tasks that these schedule run too, if they are due by then.
   */
  advance(ms: number): Promise<void>
  /** Runs everything that is due now: deferred tasks, yielded tasks and promises. Does not advance time. */
  settle(): Promise<void>
  /**
   * Jumps ahead by `ms`, like a machine that was suspended. The overdue tasks then run late, so a periodic timer fires once, and a
   * month costs no more than a second does.
   */
  skip(ms: number): Promise<void>
}

/** @param seed for `random` and `ids`: equal seeds give equal runs */
export function manualRuntime(seed = 1): ManualRuntime {
  const random = new SeededRandom(seed)
  const agenda = new Agenda()
  return {
    clock: { now: () => agenda.nowMs, wall: () => WALL_START_MS + agenda.nowMs },
    scheduler: {
      defer: (task) => void Promise.resolve().then(task),
      detach: deferIsolated,
      yield: (task) => void agenda.add(0, task),
      after: (delayMs, task) => agenda.add(delayMs, task),
      afterStandstill: (realMs, task) => agenda.afterStandstill(realMs, task),
      advanceUntil: (work) => agenda.advanceUntil(work),
    },
    random,
    ids: nanoidFrom(random),
    isVirtual: true,
    advance: (ms) => agenda.advance(ms),
    settle: () => agenda.advance(0),
    async skip(ms) {
      await agenda.advance(0)
      agenda.nowMs += ms
      await agenda.advance(0)
    },
  }
}

/** 2020-01-01T00:00:00Z, which nobody takes for today. */
const WALL_START_MS = 1_577_836_800_000
const STILL_CHECKS = 10
const UNTIL_STEP_MS = 100

interface Entry extends Cancellable {
  readonly atMs: number
  readonly task: () => void
}

class Agenda {
  nowMs = 0
  /** Grows whenever the test lets time pass, or runs a task. */
  #steps = 0
  /** The next one last. Most are due soon, and so are added near the end: some tests have tens of thousands at once. */
  readonly #entries: Entry[] = []

  add(delayMs: number, task: () => void): Entry {
    const entries = this.#entries
    const atMs = this.nowMs + Math.max(0, delayMs)
    const cancel = (): void => {
      const place = entries.lastIndexOf(entry)
      if (place !== -1) entries.splice(place, 1)
    }
    const entry: Entry = { atMs, task, cancel }
    entries.splice(this.#placeFor(atMs), 0, entry)
    return entry
  }

  /** The place behind all that are due later. Of two at one instant, the one added first runs first. */
  #placeFor(atMs: number): number {
    let low = 0
    let high = this.#entries.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#entries[middle]!.atMs > atMs) low = middle + 1
      else high = middle
    }
    return low
  }

  async advance(ms: number): Promise<void> {
    const until = this.nowMs + ms
    await drainPromises()
    for (let due = this.#takeDue(until); due !== null; due = this.#takeDue(until)) {
      this.nowMs = Math.max(this.nowMs, due.atMs)
      await runOutside(due.task)
      await drainPromises()
    }
    // Another call may have advanced further meanwhile.
    this.nowMs = Math.max(this.nowMs, until)
  }

  async advanceUntil(work: Promise<void>): Promise<void> {
    let isOver = false
    const over = work.finally(() => {
      isOver = true
    })
    await this.advance(0)
    while (!isOver) await this.advance(UNTIL_STEP_MS)
    return over
  }

  /** It counts several checks, so that one pause of the process is no standstill. */
  afterStandstill(realMs: number, task: () => void): Cancellable {
    let steps = this.#steps
    let stillChecks = 0
    const timer = setInterval(() => {
      stillChecks = steps === this.#steps ? stillChecks + 1 : 0
      steps = this.#steps
      if (stillChecks < STILL_CHECKS) return
      clearInterval(timer)
      task()
    }, realMs / STILL_CHECKS)
    return { cancel: () => clearInterval(timer) }
  }

  #takeDue(until: number): Entry | null {
    this.#steps++
    const next = this.#entries.at(-1)
    if (next === undefined || next.atMs > until) return null
    this.#entries.pop()
    return next
  }
}

/** The caller of `advance` may be a request, whose context must not reach the timers of others. */
function runOutside(task: () => void): Promise<void> {
  return new Promise((resolve, reject) =>
    deferIsolated(() => {
      try {
        task()
        resolve()
      } catch (error) {
        reject(error)
      }
    }),
  )
}

/** Waits for a macrotask: all promise reactions run before it, however long their chains are. */
function drainPromises(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
