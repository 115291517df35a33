import { type ActorSystem, type Cancellable, type Extension, extension } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal'
import { SUSPECT_CRASHES } from './poison.ts'

/** Other suspects wait this long for a running one. It doubles with each crash, until it covers the time that the crash needs. */
const MIN_PROBATION_MS = 15_000
const MAX_PROBATION_MS = 4 * 60_000
/** More suspects than this run in groups, so that the last one does not wait for hours. Each crash then narrows the group. */
const ROUNDS = 8
/** An unreachable store must not hold up the work of other stores. */
const SHARE_MS = 5_000

/** Interrupted work that is ready to start again. */
export interface Restart {
  readonly crashes: number
  readonly isSuspect: boolean
  /** Saves whether the work runs alone, and then starts it. */
  start(isAlone: boolean): void
  /** Saves that the work no longer runs alone, and then calls `saved`. */
  share(saved: () => void): void
}

interface Running {
  readonly sinceMs: number
  mode: 'alone' | 'sharing' | 'shared'
}

/**
 * Decides when the interrupted work of one process starts again.
 *
 * Invariant: while work is saved as running alone, no other interrupted work starts.
 */
export class RestartScheduler {
  readonly #system: ActorSystem
  /** In the order of arrival. */
  readonly #waiting = new Set<Restart>()
  readonly #running = new Map<Restart, Running>()
  /** The most suspects that have waited together, by their number of crashes. */
  readonly #peaks = new Map<number, number>()
  #timer: Cancellable | null = null

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Calls `restart.start` later. */
  enter(restart: Restart): void {
    this.#waiting.add(restart)
    this.#advanceIn(0)
  }

  /** Called when the work has ended, or no longer waits. */
  leave(restart: Restart): void {
    if (this.#waiting.delete(restart) || this.#running.delete(restart)) this.#advanceIn(0)
  }

  /** Called when the owner has lost the work. Its code may ignore the abort, so suspects still wait for the rest of its probation. */
  abandon(restart: Restart): void {
    const running = this.#running.get(restart)
    if (running === undefined) return void this.leave(restart)
    const leftMs = running.sinceMs + probationMs(restart) - this.#system.clock.now()
    running.mode = 'shared'
    this.#system.after(Math.max(0, leftMs), () => this.leave(restart))
    this.#advanceIn(0)
  }

  #advanceIn(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#waiting.size === 0 ? null : this.#system.after(delayMs, () => this.#advance())
    if (this.#waiting.size === 0) this.#peaks.clear()
  }

  #advance(): void {
    const nowMs = this.#system.clock.now()
    const hasOthers = [...this.#waiting].some(({ isSuspect }) => !isSuspect)
    for (const [restart, running] of this.#running) {
      if (running.mode === 'shared') continue
      if (running.mode === 'sharing') return
      const leftMs = running.sinceMs + (hasOthers ? MIN_PROBATION_MS : probationMs(restart)) - nowMs
      if (leftMs > 0) this.#advanceIn(leftMs)
      else this.#share(restart, running)
      return
    }
    for (const restart of [...this.#waiting]) if (!restart.isSuspect) this.#start(restart, false)
    let leftMs = 0
    for (const [restart, { sinceMs }] of this.#running)
      leftMs = Math.max(leftMs, sinceMs + probationMs(restart) - nowMs)
    if (leftMs <= 0) this.#startRound()
    this.#advanceIn(Math.max(0, leftMs))
  }

  #startRound(): void {
    const [first] = this.#waiting
    if (first === undefined) return
    const alike = [...this.#waiting].filter(({ crashes }) => crashes === first.crashes)
    const peak = Math.max(alike.length, this.#peaks.get(first.crashes) ?? 0)
    const group = alike.slice(0, Math.ceil(peak / ROUNDS))
    if (group.length === alike.length) this.#peaks.delete(first.crashes)
    else this.#peaks.set(first.crashes, peak)
    for (const restart of group) this.#start(restart, group.length === 1)
  }

  #start(restart: Restart, isAlone: boolean): void {
    this.#waiting.delete(restart)
    this.#running.set(restart, { sinceMs: this.#system.clock.now(), mode: isAlone ? 'alone' : 'shared' })
    restart.start(isAlone)
  }

  #share(restart: Restart, running: Running): void {
    const saved = (): void => {
      limit.cancel()
      running.mode = 'shared'
      this.#advanceIn(0)
    }
    const limit = this.#system.after(SHARE_MS, saved)
    running.mode = 'sharing'
    restart.share(saved)
  }
}

function probationMs({ crashes }: Restart): number {
  return backoffMs(MIN_PROBATION_MS, MAX_PROBATION_MS, crashes - SUSPECT_CRASHES)
}

export const restartScheduler: Extension<RestartScheduler> = /* @__PURE__ */ extension(
  'restart-scheduler',
  (system) => new RestartScheduler(system),
)
