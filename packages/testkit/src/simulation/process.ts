import type { Cancellable, Random } from '@troupe/core'
import type { EventQueue, Queued } from './event-queue.ts'
import type { VirtualClock } from './virtual-clock.ts'

/** Tie of overdue tasks and of calls from outside: they come first among the events of an instant. */
export const FIRST = 0
const ON_TIME = 1
/** The highest possible tie. */
export const LAST: number = 2 ** 32 - 1

/** One run of a program on a simulated machine, from its start to its crash. */
export class Process {
  readonly name: string
  /** Number in the trace; 0 for the process that represents calls from outside. */
  readonly number: number
  readonly clock: VirtualClock
  /** Draws the order of turns at one instant; null: first in, first out. */
  readonly #ties: Random | null
  /** False after its crash. Nothing of it runs any more. */
  isAlive = true
  /** While true, none of its tasks run. */
  isPaused = false
  /** Duration of each turn, in µs of world time. */
  turnUs = 0
  /** End of its previous turn. */
  busyUntilUs = 0
  /** Tasks that became due while it was paused, in order. */
  readonly backlog: Task[] = []

  constructor(name: string, number: number, clock: VirtualClock, ties: Random | null) {
    this.name = name
    this.number = number
    this.clock = clock
    this.#ties = ties
  }

  /** Whether it represents calls from outside of all machines. */
  get isOutside(): boolean {
    return this.number === 0
  }

  /** Returns the tie of its next turn among those of the same instant. */
  nextTie(): number {
    if (this.#ties !== null) return this.#ties.next()
    return this.isOutside ? FIRST : ON_TIME
  }
}

/** A scheduled turn of a process. */
export class Task implements Queued, Cancellable {
  slot = -1
  readonly process: Process
  /** Its tie if it runs late, after a pause or a computation. */
  readonly lateTie: number
  readonly #queue: EventQueue<Task>
  #run: (() => void) | null

  constructor(process: Process, queue: EventQueue<Task>, run: () => void, lateTie: number = FIRST) {
    this.process = process
    this.lateTie = lateTie
    this.#queue = queue
    this.#run = run
  }

  /** Runs, unless it was cancelled while its process was paused. */
  run(): void {
    const run = this.#run
    this.#run = null
    run?.()
  }

  cancel(): void {
    this.#run = null
    this.#queue.remove(this)
  }
}
