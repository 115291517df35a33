import { type Coverage, joined, NO_COVERAGE } from '../simulation/coverage.ts'
import type { Violation } from '../simulation/violation.ts'
import { seedAt } from './seeds.ts'

/** The part of a run that a sweep needs. */
export interface Outcome {
  readonly seed: string
  readonly events: number
  readonly simulatedMs: number
  readonly violations: readonly Violation[]
  readonly coverage: Coverage
}

/** A failed seed, with its first violation of a class that no earlier seed has shown. */
export interface Failure<R extends Outcome> {
  readonly seed: string
  readonly violation: Violation
  readonly run: R
}

/** Progress of a sweep. */
export interface SweepProgress {
  /** Seeds run, and seeds to run. Neither counts the further seeds that replace unanswered ones. */
  readonly seeds: number
  readonly of: number
  readonly events: number
  readonly simulatedMs: number
  /** Seeds with a violation. */
  readonly violations: number
}

/**
 * When to stop. `first-of-each-kind`: after a failure at seed n, run at most n more seeds, in case there is a failure
 * of another class. A broken cluster is reported at once, and a rare fault does not hide another one. `never`: run all
 * seeds.
 */
export type StopAt = 'first-of-each-kind' | 'never'

/** A sweep replaces this many unanswered seeds, and some more for each passed one. */
const SPARE_SEEDS = 10
const SPARE_SEEDS_PER_PASSED = 3

/**
 * Distributes the seeds of an exploration to one or many workers, and collects the outcomes. The result does not depend
 * on the number of workers. A further seed replaces each unanswered one, until the first violation.
 */
export class Sweep<R extends Outcome> {
  readonly #count: number
  readonly #from: number | string
  readonly #stopAt: StopAt
  readonly #failures: Failure<R>[] = []
  readonly #unanswered: string[] = []
  readonly #classes = new Set<string>()
  /** Outcomes that arrived before those of earlier seeds. */
  readonly #outOfOrder = new Map<number, R>()
  #handedOut = 0
  #seeds = 0
  #events = 0
  #simulatedMs = 0
  #violations = 0
  #coverage = NO_COVERAGE
  /** Number of further seeds. */
  #replacements = 0
  #end: number

  constructor(count: number, from: number | string, stopAt: StopAt) {
    this.#count = count
    this.#from = from
    this.#stopAt = stopAt
    this.#end = count
  }

  /** Returns the next seed to run, or null when there are no more. */
  next(): { readonly index: number; readonly seed: number | string } | null {
    if (this.#handedOut >= this.#end) return null
    const index = this.#handedOut++
    return { index, seed: seedAt(this.#from, index) }
  }

  /** Adds the outcome of seed number `index`. Outcomes may come in any order. */
  add(index: number, outcome: R): void {
    this.#outOfOrder.set(index, outcome)
    for (let next = this.#outOfOrder.get(this.#seeds); next !== undefined; next = this.#outOfOrder.get(this.#seeds)) {
      this.#outOfOrder.delete(this.#seeds)
      // Seeds past the end were already running when the end moved. Ignore them, as their number depends on timing.
      if (this.#seeds >= this.#end) return
      this.#seeds++
      this.#take(next)
    }
  }

  #take(run: R): void {
    this.#events += run.events
    this.#simulatedMs += run.simulatedMs
    this.#coverage = joined(this.#coverage, run.coverage)
    if (run.violations.length === 0) {
      if (run.coverage.unanswered > 0) this.#unanswered.push(run.seed)
      if (this.#violations > 0) return
      this.#replacements = Math.min(this.#unanswered.length, SPARE_SEEDS + SPARE_SEEDS_PER_PASSED * this.passed)
      this.#end = this.#count + this.#replacements
      return
    }
    this.#violations++
    const violation = run.violations.find((candidate) => !this.#classes.has(classOf(candidate)))
    if (violation === undefined) {
      if (this.#stopAt === 'never') this.#failures.push({ seed: run.seed, violation: run.violations[0]!, run })
      return
    }
    for (const each of run.violations) this.#classes.add(classOf(each))
    this.#failures.push({ seed: run.seed, violation, run })
    if (this.#stopAt === 'first-of-each-kind') this.#end = Math.min(this.#count + this.#replacements, this.#seeds * 2)
  }

  get failures(): readonly Failure<R>[] {
    return this.#failures
  }

  /** Seeds without a violation in which no client got an answer. */
  get unanswered(): readonly string[] {
    return this.#unanswered
  }

  /** Number of seeds that have no violation and are not {@link unanswered}. */
  get passed(): number {
    return this.#seeds - this.#violations - this.#unanswered.length
  }

  /** Number of passed seeds that are lacking at the end of a sweep without a violation. Above 0 the sweep has failed. */
  get lacking(): number {
    return this.isDone && this.#violations === 0 ? this.#count - this.passed : 0
  }

  /** Coverage of all seeds run. */
  get coverage(): Coverage {
    return this.#coverage
  }

  /** Whether the outcomes of all seeds that count have arrived. */
  get isDone(): boolean {
    return this.#seeds >= this.#end
  }

  get progress(): SweepProgress {
    return {
      seeds: Math.min(this.#seeds, this.#count),
      of: Math.min(this.#end, this.#count),
      events: this.#events,
      simulatedMs: this.#simulatedMs,
      violations: this.#violations,
    }
  }
}

/** Violations of the same class count as the same fault. */
function classOf({ kind, name }: Violation): string {
  return `${kind} ${name}`
}
