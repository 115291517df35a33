import { type ActorSystem, type Cancellable, type Extension, extension } from '@troupe/core'

/**
 * The timers stop at the second check without work. So work that runs every second runs twice more: once to measure the last change,
 * and once to act on it. The margin is for timers that fire early.
 */
const IDLE_MS = 1_900
/** While the timers are stopped, one poll at this interval makes up for lost messages. */
export const POLL_MS = 30_000
const CHECK_MS = 1_000

/** The periodic work of an actor. */
export interface PeriodicWork {
  /** Starts the timers. */
  start(): readonly Cancellable[]
  /** Whether the timers are needed. It is called every second, so it must be cheap. */
  isBusy(): boolean
  /** Does the work of the timers once. */
  poll(): void
}

/**
 * Stops the timers of an actor while it has no work, so that idle keyspaces and entity types cost almost nothing. One timer per
 * node checks all of them, and wakes them when the cluster membership changes.
 */
export class Quiescence {
  readonly #system: ActorSystem
  readonly #work: PeriodicWork
  /** Null while the actor is quiescent. */
  #timers: readonly Cancellable[] | null
  /** The time of the latest work, or of the latest poll. */
  #sinceMs: number

  constructor(system: ActorSystem, work: PeriodicWork) {
    this.#system = system
    this.#work = work
    system.extension(watched).add(this)
    this.#timers = work.start()
    this.#sinceMs = system.clock.now()
  }

  wake(): void {
    this.#sinceMs = this.#system.clock.now()
    if (this.#timers !== null) return
    this.#timers = this.#work.start()
    this.#work.poll()
  }

  check(nowMs: number): void {
    if (this.#work.isBusy()) this.wake()
    else if (nowMs - this.#sinceMs >= (this.#timers === null ? POLL_MS : IDLE_MS)) {
      for (const timer of this.#timers ?? []) timer.cancel()
      this.#timers = null
      this.#sinceMs = nowMs
      this.#work.poll()
    }
  }

  /** Call it when the actor stops. */
  close(): void {
    this.#system.extension(watched).delete(this)
  }
}

const watched: Extension<Set<Quiescence>> = /* @__PURE__ */ extension('quiescence', (system) => {
  const all = new Set<Quiescence>()
  let known = ''
  let listed: unknown = null
  const check = (): void => {
    system.after(CHECK_MS, check)
    const list = system.members
    // A member table keeps its list until a member changes.
    const members =
      list === listed ? known : list.map(({ uid, state, reachable }) => `${uid} ${state} ${reachable}`).join()
    listed = list
    const nowMs = system.clock.now()
    for (const one of all) {
      if (members !== known) one.wake()
      one.check(nowMs)
    }
    known = members
  }
  system.after(CHECK_MS, check)
  return all
})
