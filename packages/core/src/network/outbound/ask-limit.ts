import type { Scheduler } from '../../host/runtime.ts'
import type { Lane } from './lanes.ts'
import type { OutgoingMessage } from './messages.ts'

/** The maximum weight of the queued asks to one actor. Those to one peer may have twice as much. */
const MAX_WEIGHT = 4 * 1024 * 1024
/** An ask weighs its payload within these bounds, in bytes. So the maximum is 8 to 2,048 asks. */
const LIGHTEST = MAX_WEIGHT / 2_048
const HEAVIEST = MAX_WEIGHT / 8

/**
 * Limits the queued asks to one peer. In an overload, a longer queue would only turn quick rejections into timeouts whose outcome is
 * unknown. A burst is no overload: the iteration of the event loop that reaches the limit may exceed it.
 */
export class AskLimit {
  readonly #scheduler: Pick<Scheduler, 'yield'>
  /** The weight of all lanes. Each counts with at most `MAX_WEIGHT`, so that a burst to one actor leaves room for others. */
  #weight = 0
  /** The lanes that have reached a limit in this iteration. Null stands for the peer. */
  #bursting: Set<Lane | null> | null = null

  constructor(scheduler: Pick<Scheduler, 'yield'>) {
    this.#scheduler = scheduler
  }

  /** @param lane null if nothing is queued for the actor */
  admits(lane: Lane | null): boolean {
    if (lane !== null && lane.askWeight >= MAX_WEIGHT && !this.#bursting?.has(lane)) return false
    return this.#weight < 2 * MAX_WEIGHT || this.#bursting?.has(null) === true
  }

  /** Counts a message that enters or leaves the queue. */
  count({ pending, payloadBytes }: OutgoingMessage, lane: Lane, sign: 1 | -1): void {
    if (pending === null) return
    const before = Math.min(lane.askWeight, MAX_WEIGHT)
    lane.askWeight += sign * Math.min(Math.max(payloadBytes, LIGHTEST), HEAVIEST)
    this.#weight += Math.min(lane.askWeight, MAX_WEIGHT) - before
    if (sign === -1) return
    if (lane.askWeight >= MAX_WEIGHT) this.#reached(lane)
    if (this.#weight >= 2 * MAX_WEIGHT) this.#reached(null)
  }

  #reached(lane: Lane | null): void {
    if (this.#bursting === null) {
      this.#bursting = new Set()
      this.#scheduler.yield(() => {
        this.#bursting = null
      })
    }
    this.#bursting.add(lane)
  }
}
