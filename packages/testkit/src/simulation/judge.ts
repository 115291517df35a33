import type { Checker, CheckResult } from '../checkers/checker.ts'
import { stackOf } from './crash-class.ts'
import type { Scenario, Wrong } from './scenario.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'
import type { Violation } from './violation.ts'

/** Interval at which the invariant is checked, in virtual ms. */
const CHECK_INTERVAL_MS = 100

/** Judges a run: checks the invariant while it runs, and the history at the end. */
export class Judge {
  readonly #scenario: Scenario
  readonly #cluster: SimulatedCluster
  readonly #violate: (violation: Omit<Violation, 'atMs'>) => void
  /** Message of the first checker whose verdict was `unknown`. */
  undecided: string | null = null

  constructor(scenario: Scenario, cluster: SimulatedCluster, violate: (violation: Omit<Violation, 'atMs'>) => void) {
    this.#scenario = scenario
    this.#cluster = cluster
    this.#violate = violate
  }

  /** Checks the invariant at regular intervals from now on. */
  watchInvariant(): void {
    if (this.#scenario.invariant === undefined) return
    const { world } = this.#cluster
    const check = (): void => {
      this.checkInvariant()
      world.at(world.nowMs + CHECK_INTERVAL_MS, check)
    }
    world.at(CHECK_INTERVAL_MS, check)
  }

  /** Checks the invariant once. */
  checkInvariant(): void {
    const wrong: unknown = this.#scenario.invariant?.(this.#cluster) ?? null
    if (wrong === null) return
    if (typeof wrong === 'string') this.#violate({ kind: 'safety', name: 'invariant', message: wrong })
    else if (isWrong(wrong)) this.#violate({ kind: 'safety', name: 'invariant', ...wrong })
    else {
      const message =
        `the invariant returned ${String(wrong)}; an invariant must return null if it holds, and otherwise a string or { ` +
        'message, conflict }'
      this.#violate({ kind: 'crash', name: 'invariant: no message', message })
    }
  }

  /** Runs the checkers on the history. */
  checkHistory(): void {
    for (const checker of this.#scenario.checkers ?? []) {
      const result = this.#checked(checker)
      if (result === null) continue
      if (result.verdict === 'unknown') this.undecided ??= `${checker.name}: ${result.message}`
      if (result.verdict !== 'illegal') continue
      const { message, conflict } = result
      this.#violate({ kind: 'safety', name: checker.name, message, conflict })
    }
  }

  /** Runs a checker. It may be the user's own, so an error counts as a violation of this seed. */
  #checked(checker: Checker): CheckResult | null {
    try {
      return checker.check(this.#cluster.history)
    } catch (error) {
      this.#violate({ kind: 'crash', name: `checker ${checker.name} threw`, message: stackOf(error) })
      return null
    }
  }
}

function isWrong(value: unknown): value is Wrong {
  const { message, conflict } = value as Partial<Wrong>
  return typeof message === 'string' && Array.isArray(conflict)
}
