import { type Actor, actor, oneForOne, protocol, type SpawnOptions, type SystemEvent } from '@troupe/core'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'

interface Level {
  fail: () => void
}
const Level = protocol<Level>('level')

/** Longer than any run, so that every restart counts against the limit. */
const WITHIN_MS = 1_000_000
/** Least time between two attempts of a set-up that fails, in ms. */
const SETUP_WAIT_MS = 100

/** Nests up to three actors with limited restarts, of which the innermost always fails. Counts its starts. */
class Workload {
  readonly #harness: Harness
  /** Restart limits, the outermost level first. */
  readonly #restarts: readonly number[]
  readonly #failsInSetUp: boolean
  readonly #expected: number
  #starts = 0
  #lastStartMs = Number.NEGATIVE_INFINITY

  constructor(harness: Harness) {
    this.#harness = harness
    this.#restarts = Array.from({ length: 1 + harness.random.below(3) }, () => harness.random.below(3))
    this.#failsInSetUp = harness.oneIn(2)
    this.#expected = this.#restarts.reduce((product, restarts) => product * (restarts + 1), 1)
    harness.began('end')
    harness.system.events.subscribe((event) => this.#seen(event))
    harness.system.spawn(this.#level(0), this.#options(0))
  }

  #options(depth: number): SpawnOptions {
    const minMs = this.#harness.random.below(4)
    const backoff = { minMs, maxMs: 2 * minMs, jitter: 0 }
    const supervise = oneForOne({ maxRestarts: this.#restarts[depth]!, withinMs: WITHIN_MS, backoff })
    return { name: `${depth}`, supervise, restart: 'permanent' }
  }

  #level(depth: number): Actor<Level> {
    const isLeaf = depth === this.#restarts.length - 1
    return actor(Level, (ctx) => {
      if (isLeaf) this.#leafStarts()
      else ctx.spawn(this.#level(depth + 1), this.#options(depth + 1))
      if (isLeaf && !this.#failsInSetUp) ctx.self.tell('fail')
      return {
        fail: () => {
          throw new Error('as always')
        },
      }
    })
  }

  #leafStarts(): void {
    const harness = this.#harness
    this.#starts++
    harness.expect(this.#starts <= this.#expected, `start ${this.#starts}, where at most ${this.#expected} are allowed`)
    if (!this.#failsInSetUp) return
    const waitMs = harness.nowMs - this.#lastStartMs
    harness.expect(waitMs >= SETUP_WAIT_MS, `a set-up that failed is tried again after ${waitMs} ms`)
    this.#lastStartMs = harness.nowMs
    throw new Error('as always')
  }

  #seen(event: SystemEvent): void {
    // The guardian is the top: a failure that reaches it ends the run.
    if (event.type !== 'actor-failed' || event.path !== '/user') return
    const { length } = this.#restarts
    const text = `given up after ${this.#starts} starts, where ${this.#expected} are allowed`
    this.#harness.expect(this.#starts === this.#expected, text)
    this.#harness.expect(event.escalations === length, `${event.escalations} escalations over ${length} levels`)
    this.#harness.ended('end')
  }
}

/**
 * Nested permanent actors: the innermost one always fails. The restart limits multiply, and a failing set-up waits
 * between attempts. Checks "Failure" of docs/actors.md.
 */
export const escalation: Scenario = scenario({
  name: 'escalation',
  nodes: 1,
  durationMs: 100,
  convergeMs: 10_000,
  faults: false,
  async start(node) {
    new Workload(await Harness.open(node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
