import type { WorkAtHand } from '@troupe/core/testing'
import { LivelockError } from './simulation-error.ts'

/** Number of clock reads between two checks. A dispatcher reads the clock once per 64 messages. */
const READS_PER_CHECK = 1_024
/** Maximum number of clock reads in one turn. More mean that code waits for a clock that stands still during a turn. */
const MAX_READS = 200_000
/** Maximum number of messages at one instant. More mean that actors message one another for ever. */
const MAX_MESSAGES = 1_000_000

const NO_WORK = { handled: 0, turn: null } as const

/** Detects livelocks of a process by counting its clock reads, and knows its current actor and message. */
export class TurnWatch {
  /** Returns the current work of the system; null while there is none. */
  work: () => WorkAtHand | null = () => null
  readonly #instant: { readonly nowUs: number }
  #reads = 0
  #checkAt = READS_PER_CHECK
  #readsPerCheck = READS_PER_CHECK
  #isInJobs = false
  /** Number of messages handled before the current instant, and that instant. */
  #handledBefore = 0
  #sinceUs = -1
  #last: string | null = null

  constructor(instant: { readonly nowUs: number }) {
    this.#instant = instant
  }

  /** Reports the beginning of a turn. @param closely whether to check at each clock read */
  begin(closely: boolean): void {
    this.#reads = 0
    this.#readsPerCheck = closely ? 1 : READS_PER_CHECK
    this.#checkAt = this.#readsPerCheck
    this.#isInJobs = false
  }

  /** Reports that the promise jobs of the turn begin. */
  beginJobs(): void {
    this.#isInJobs = true
  }

  /** Reports a clock read. @throws {LivelockError} in a livelock */
  clockRead(): void {
    if (++this.#reads >= this.#checkAt) this.#check()
  }

  /** Actor and message of the current or last known turn: `/user/store with "put"`. Null if unknown. */
  get last(): string | null {
    const work = this.work()
    return work?.turn ?? work?.pending() ?? this.#last
  }

  #check(): void {
    const { handled, turn } = this.work() ?? NO_WORK
    this.#last = turn ?? this.#last
    if (this.#sinceUs !== this.#instant.nowUs) {
      this.#sinceUs = this.#instant.nowUs
      this.#handledBefore = handled
    }
    // In a promise job an error would end only that job. The next turn will report it.
    if (!this.#isInJobs && handled - this.#handledBefore > MAX_MESSAGES)
      throw new LivelockError(`${MAX_MESSAGES.toLocaleString('en')} messages were handled in a loop`, this.#last)
    // If the error is caught, for example by a supervisor, the next clock read throws again.
    if (this.#reads > MAX_READS)
      throw new LivelockError(`the clock was read ${MAX_READS.toLocaleString('en')} times without yielding`, this.#last)
    this.#checkAt = this.#reads + this.#readsPerCheck
  }
}
