import { type ActorSystem, type Cancellable, type Extension, extension } from '@troupe/core'
import { backoffMs, renewed } from '@troupe/core/internal/kernel'
import { PROVEN_MS, SUSPECT_CRASHES } from './poison.ts'

/** Other suspects wait this long for a running one. It doubles with each crash, until it covers the time that the crash needs. */
const MIN_PROBATION_MS = 15_000
const MAX_PROBATION_MS = 4 * 60_000
/** More suspects than this run in groups, so that the last one does not wait for hours. Each crash then narrows the group. */
const ROUNDS = 8
/** An unreachable store must not hold up the work of other stores. */
const SHARE_MS = 5_000
/** After a last-chance run more is at stake, so the wait outlasts a failover. */
const LAST_CHANCE_SHARE_MS = 60_000

/** Interrupted work that is ready to start again. */
export interface Restart {
  readonly crashes: number
  readonly isSuspect: boolean
  /** Whether a crash of its next isolated run may give it up. */
  readonly isLastChance: boolean
  /** Saves whether the work runs alone, and then starts it. */
  start(isAlone: boolean): void
  /** Saves that the work no longer runs alone, has ended or was abandoned, and then calls `saved`. */
  share(saved: () => void): void
}

/** A job or a step whose code is running, whether or not a crash has interrupted it before. */
export interface Work {
  readonly sinceMs: number
}

interface Running {
  readonly sinceMs: number
  mode: 'alone' | 'sharing' | 'shared'
}

/**
 * Decides when the interrupted work of one process starts again.
 *
 * Invariants, unless a store stays unreachable:
 * - While work is saved as running alone, no other interrupted work starts.
 * - While a last-chance run is saved as alone, no work at all begins, and all other work has run for `PROVEN_MS`.
 */
export class RestartScheduler {
  readonly #system: ActorSystem
  /** In the order of arrival. */
  readonly #waiting = new Set<Restart>()
  readonly #running = new Map<Restart, Running>()
  /** The most suspects that have waited together, by their number of crashes. */
  readonly #peaks = new Map<number, number>()
  #working = new Set<Work>()
  /** The suspect that waits for its last-chance run, or has it. */
  #lastChance: Restart | null = null
  /** The callbacks of the work that waits for the end of that run. */
  readonly #held = new Set<() => void>()
  #timer: Cancellable | null = null

  constructor(system: ActorSystem) {
    this.#system = system
  }

  // All work

  /** Call it before the code of a job or a step starts. @returns null if the work must wait, with `whenOpen` */
  begin(restart: Restart | null): Work | null {
    if (this.#lastChance !== null && this.#lastChance !== restart) return null
    const work = { sinceMs: this.#system.clock.now() }
    this.#working = renewed(this.#working).add(work)
    return work
  }

  end(work: Work): void {
    this.#working.delete(work)
    if (this.#lastChance !== null) this.#advanceIn(0)
  }

  /** Calls `retry` once, when the current last-chance run is over. @returns cancels that */
  whenOpen(retry: () => void): () => void {
    this.#held.add(retry)
    if (this.#held.size === 1) this.#advanceIn(0)
    return () => void this.#held.delete(retry)
  }

  #open(restart: Restart): void {
    if (this.#lastChance !== restart) return
    this.#lastChance = null
    const held = [...this.#held]
    this.#held.clear()
    for (const retry of held) retry()
  }

  // Interrupted work

  /** Calls `restart.start` later. */
  enter(restart: Restart): void {
    this.#waiting.add(restart)
    this.#advanceIn(0)
  }

  /** Called when the work has ended, or no longer waits. */
  leave(restart: Restart): void {
    const running = this.#running.get(restart)
    // Until its end is saved, a crash by new work would count as its own.
    if (running !== undefined && restart === this.#lastChance)
      this.#share(restart, running, () => this.#remove(restart))
    else this.#remove(restart)
  }

  #remove(restart: Restart): void {
    if (this.#waiting.delete(restart) || this.#running.delete(restart)) this.#advanceIn(0)
    this.#open(restart)
  }

  /** Called when the owner has lost the work. Its code may ignore the abort, so suspects still wait for the rest of its probation. */
  abandon(restart: Restart): void {
    const running = this.#running.get(restart)
    if (running === undefined) return void this.leave(restart)
    const leftMs = running.sinceMs + probationMs(restart) - this.#system.clock.now()
    this.#system.after(Math.max(0, leftMs), () => this.leave(restart))
    // The work is still saved as running alone, so a crash by other work would count as its own.
    if (running.mode === 'alone') this.#share(restart, running, () => this.#open(restart))
  }

  #advanceIn(delayMs: number): void {
    this.#timer?.cancel()
    const isIdle = this.#waiting.size + this.#held.size === 0
    this.#timer = isIdle ? null : this.#system.after(delayMs, () => this.#advance())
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
      else this.#share(restart, running, () => this.#open(restart))
      return
    }
    if (this.#lastChance !== null) return void this.#startLastChance(this.#lastChance, nowMs)
    for (const restart of [...this.#waiting]) if (!restart.isSuspect) this.#start(restart, false)
    const [first] = this.#waiting
    // New work still begins during this wait, so an endless job does not hold it up.
    const minMs = first?.isLastChance === true ? PROVEN_MS : 0
    let leftMs = 0
    for (const [restart, { sinceMs }] of this.#running)
      leftMs = Math.max(leftMs, sinceMs + Math.max(minMs, probationMs(restart)) - nowMs)
    if (leftMs <= 0) this.#startRound()
    this.#advanceIn(Math.max(0, leftMs))
  }

  #startLastChance(restart: Restart, nowMs: number): void {
    let leftMs = 0
    for (const { sinceMs } of this.#working) leftMs = Math.max(leftMs, sinceMs + PROVEN_MS - nowMs)
    if (leftMs === 0) this.#start(restart, true)
    this.#advanceIn(leftMs)
  }

  #startRound(): void {
    const [first] = this.#waiting
    if (first === undefined) return
    const alike = [...this.#waiting].filter(({ crashes }) => crashes === first.crashes)
    const peak = Math.max(alike.length, this.#peaks.get(first.crashes) ?? 0)
    const group = alike.slice(0, Math.ceil(peak / ROUNDS))
    if (group.length === alike.length) this.#peaks.delete(first.crashes)
    else this.#peaks.set(first.crashes, peak)
    if (group.length === 1 && first.isLastChance) this.#lastChance = first
    else for (const restart of group) this.#start(restart, group.length === 1)
  }

  #start(restart: Restart, isAlone: boolean): void {
    this.#waiting.delete(restart)
    this.#running.set(restart, { sinceMs: this.#system.clock.now(), mode: isAlone ? 'alone' : 'shared' })
    restart.start(isAlone)
  }

  #share(restart: Restart, running: Running, then: () => void): void {
    const saved = (): void => {
      limit.cancel()
      running.mode = 'shared'
      this.#advanceIn(0)
      then()
    }
    const limit = this.#system.after(restart === this.#lastChance ? LAST_CHANCE_SHARE_MS : SHARE_MS, saved)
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
