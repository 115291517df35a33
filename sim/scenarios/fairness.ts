import { type Actor, actor, protocol, type Ref } from '@troupe/core'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'
import { WorkingTime } from '../shared/faults/working-time.ts'

interface Flood {
  again: () => void
}
const Flood = protocol<Flood>('flood')

interface Step {
  step: (number: number) => void
}
const Step = protocol<Step>('step')

/** Time that each handler takes, in ms. A run uses one of these. */
const COSTS_MS = [0.02, 0.1, 0.3, 1, 4] as const
/** Longest slice of the dispatcher, in ms. */
const SLICE_MS = 5
/** The dispatcher reads the clock after several short handlers: they may exceed the slice by this, in ms. */
const FEW_SHORT_MS = 0.2
const PLAY_MS = 100
/** Handlers that run before the dispatcher measures their length: set-ups were fast, so it reads the clock seldom. */
const UNMEASURED_HANDLERS = 10
/** Number of messages that one turn of an actor handles at most. */
const BURST = 100
/** Virtual time has whole us. */
const SLACK_MS = 0.05

/** Actors that send themselves messages for 100 ms, and timers that must not be late. */
class Floods {
  readonly #harness: Harness
  readonly #time: WorkingTime
  readonly #costMs: number
  readonly #count: number
  /** Whether handlers work after an await. */
  readonly #worksAfterAwait: boolean
  #timers = 0

  constructor(harness: Harness, time: WorkingTime) {
    this.#harness = harness
    this.#time = time
    this.#costMs = harness.pick(...COSTS_MS)
    this.#count = 1 + harness.random.below(3)
    this.#worksAfterAwait = harness.oneIn(2)
    for (let left = this.#count; left > 0; left--) harness.system.spawn(this.#flood()).tell('again')
    // Set now, because floods may delay the driver below until they are over.
    for (let left = 3; left > 0; left--) this.#setTimer(UNMEASURED_HANDLERS)
    harness.drive(12, PLAY_MS / 12, () => this.#setTimer())
  }

  #flood(): Actor<Flood> {
    const endMs = this.#harness.nowMs + PLAY_MS
    return actor(Flood, (ctx) => {
      const again = (): void => {
        this.#time.work(this.#costMs)
        if (this.#harness.nowMs < endMs) ctx.self.tell('again')
      }
      return { again: this.#worksAfterAwait ? () => Promise.resolve().then(again) : again }
    })
  }

  /**
   * Sets a timer and checks its delay. No timer runs between continuations of promises that are ready together.
   *
   * @param handlers how many handlers may exceed the slice
   */
  #setTimer(handlers = this.#worksAfterAwait ? this.#count + 1 : 2): void {
    const harness = this.#harness
    const delayMs = harness.random.below(8)
    const dueMs = harness.nowMs + delayMs
    const name = `timer ${++this.#timers}`
    harness.began(name)
    harness.after(delayMs, () => {
      const mostMs = SLICE_MS + Math.max(handlers * this.#costMs, FEW_SHORT_MS)
      const lateMs = harness.nowMs - dueMs
      harness.expect(
        lateMs <= mostMs + SLACK_MS,
        `a timer is ${lateMs} ms late, where handlers take ${this.#costMs} ms`,
      )
      harness.ended(name)
    })
  }
}

/** Sends bursts of messages to synchronous handlers. No promise settles between two of them. */
class Bursts {
  readonly #harness: Harness
  readonly #refs: readonly Ref<Step>[]
  #steps = 0
  /** A promise that was created in the first handler of the burst has settled. */
  #hasPromiseSettled = false

  constructor(harness: Harness) {
    this.#harness = harness
    this.#refs = Array.from({ length: 1 + harness.random.below(3) }, () => harness.system.spawn(this.#actor()))
    harness.drive(10, 5, () => this.#burst())
  }

  #burst(): void {
    this.#harness.began('burst')
    for (let number = 1; number <= BURST; number++) {
      this.#refs[this.#harness.random.below(this.#refs.length)]!.tell('step', number)
    }
  }

  #actor(): Actor<Step> {
    const harness = this.#harness
    let handled = 0
    return actor(Step, () => ({
      step: (number) => {
        if (this.#steps++ === 0) {
          this.#hasPromiseSettled = false
          void Promise.resolve().then(() => {
            this.#hasPromiseSettled = true
          })
        }
        const text = `a promise settles before message ${number} of a burst, after ${handled} messages of this actor`
        harness.expect(!this.#hasPromiseSettled, text)
        handled++
        if (this.#steps < BURST) return
        this.#steps = 0
        harness.ended('burst')
      },
    }))
  }
}

/**
 * Actors that flood themselves: handlers of 0.02 to 4 ms. A timer is late by one slice at most, and a synchronous
 * handler creates no promise. Checks "Turns" and "Fairness" of docs/actors.md.
 */
export const fairness: Scenario = scenario({
  name: 'fairness',
  nodes: 1,
  durationMs: 200,
  convergeMs: 1_000,
  faults: false,
  async start(node) {
    const time = new WorkingTime(node.runtime)
    const harness = await Harness.open(node, time.runtime)
    harness.began('start')
    // Starts when the system is idle: fast handlers of the system among slow ones make the dispatcher read the clock
    // less often.
    harness.after(10, () => {
      if (harness.oneIn(3)) new Bursts(harness)
      else new Floods(harness, time)
      harness.ended('start')
    })
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
