import type { ActorSystem } from '@troupe/core'
import { renewed } from '@troupe/core/internal/kernel'
import { FORGET_MS, type Restart, restartScheduler, type Work } from '@troupe/data/internal'
import type { LeasedJob, Trial } from './messages.ts'

/** A job's place in the `RestartScheduler`. */
interface Entry {
  /** Null unless the job has stalled before. */
  restart: Restart | null
  /** Null until the job may start. */
  work: Work | null
  stopWaiting: (() => void) | null
}

/**
 * The jobs that a worker has from one partition. They start when the `RestartScheduler` admits them. The partition counts no stall for
 * a job that is reported as waiting, so such a job starts only after the partition has saved that, and whether it runs alone.
 */
export class Restarts {
  readonly #system: ActorSystem
  readonly #onChange: () => void
  /** By token. */
  #entries = new Map<number, Entry>()
  readonly #waiting = new Set<number>()
  #alone: number | null = null
  /** Callbacks that run when the partition has saved the current `trial`. */
  #unsaved: (() => void)[] = []

  /** @param onChange sends an exchange soon */
  constructor(system: ActorSystem, onChange: () => void) {
    this.#system = system
    this.#onChange = onChange
  }

  /** Call it for each leased job, and `leave` when its attempt ends. @returns whether the job starts now; otherwise `start` is called later */
  enter(job: LeasedJob, start: () => void): boolean {
    const { token, stalls = 0, isSuspect = false, isDecisive = false } = job
    const scheduler = this.#system.extension(restartScheduler)
    const entry: Entry = { restart: null, work: stalls === 0 ? scheduler.begin(null) : null, stopWaiting: null }
    this.#entries = renewed(this.#entries).set(token, entry)
    if (entry.work !== null) return true
    const begin = (isAlone: boolean): void => {
      entry.work = scheduler.begin(entry.restart)
      if (entry.work === null) entry.stopWaiting = scheduler.whenOpen(() => begin(isAlone))
      else if (this.#waiting.delete(token)) this.#save(token, isAlone, start)
      else start()
    }
    if (isSuspect || stalls === 0) this.#waiting.add(token)
    if (stalls === 0) {
      this.#onChange()
      begin(false)
      return false
    }
    const share = (saved: () => void): void => this.#save(token, false, saved)
    entry.restart = { crashes: stalls, isSuspect, isLastChance: isDecisive, start: begin, share }
    scheduler.enter(entry.restart)
    return false
  }

  #save(token: number, isAlone: boolean, saved: () => void): void {
    if (isAlone) this.#alone = token
    else if (this.#alone === token) this.#alone = null
    this.#unsaved.push(saved)
    this.#onChange()
  }

  leave(token: number): void {
    const entry = this.#entries.get(token)
    if (entry === undefined) return
    const scheduler = this.#system.extension(restartScheduler)
    this.#entries.delete(token)
    this.#waiting.delete(token)
    entry.stopWaiting?.()
    if (entry.work !== null) scheduler.end(entry.work)
    if (entry.restart !== null) scheduler.leave(entry.restart)
  }

  /** The tokens of the jobs that have stalled before, and have now run for `FORGET_MS`. */
  cleared(): number[] {
    const latestMs = this.#system.clock.now() - FORGET_MS
    const tokens: number[] = []
    for (const [token, { restart, work }] of this.#entries)
      if (restart !== null && work !== null && work.sinceMs <= latestMs) tokens.push(token)
    return tokens
  }

  /** The field of an exchange, and the function to call when that exchange has succeeded. */
  report(): { readonly trial: Trial; readonly saved: () => void } {
    const count = this.#unsaved.length
    const saved = (): void => {
      for (const task of this.#unsaved.splice(0, count)) task()
    }
    return { trial: [this.#alone, [...this.#waiting]], saved }
  }
}
