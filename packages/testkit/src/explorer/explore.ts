import { type Clock, realRuntime, TroupeError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { Coverage } from '../simulation/coverage.ts'
import type { Run } from '../simulation/run.ts'
import type { Scenario } from '../simulation/scenario.ts'
import { simulate } from '../simulation/simulate.ts'
import { type Caveat, caveatsOf, traitsOf } from './caveats.ts'
import { checkDeterminism } from './determinism.ts'
import { parseSeed } from './seeds.ts'
import { type Failure, type StopAt, Sweep, type SweepProgress } from './sweep.ts'
import { timeline } from './timeline.ts'

/** Which seeds to run, and how. */
export interface ExploreOptions {
  /** How many seeds have to pass. A further seed replaces one in which no client got an answer. Default 100. */
  readonly seeds?: number
  /**
   * The first seed: a number, which is counted up, or any text, such as a commit hash, to which numbers are appended.
   * Default 0.
   */
  readonly from?: number | string
  /** `explore`: the seed also decides the order of events that are due at the same instant. Default `explore`. */
  readonly mode?: 'fifo' | 'explore'
  /** Default `first-of-each-kind`: a first failure after n seeds is followed by at most n more seeds. */
  readonly stopAt?: StopAt
  /** Runs every n-th seed twice, to check determinism. Default 20; 0: none. */
  readonly recheckOneIn?: number
  /** Ends the exploration after the current run, and returns the results so far. */
  readonly signal?: AbortSignal
  readonly onProgress?: (progress: SweepProgress) => void
  /** Clock for real time. Default: that of the host. */
  readonly clock?: Clock
  /** Runs a seed. Default: `simulate`. */
  readonly simulate?: typeof simulate
}

/** Result of the runs of many seeds. */
export interface Exploration {
  readonly scenario: string
  readonly mode: 'fifo' | 'explore'
  /** Seeds run, without the further ones that replace `unanswered` seeds. */
  readonly seeds: number
  /** Number of seeds that have no violation and are not `unanswered`. */
  readonly passed: number
  /** Seeds without a violation in which no client got an answer. They do not count as passed, and are replaced. */
  readonly unanswered: readonly string[]
  readonly simulatedMs: number
  readonly events: number
  /** In the order of the seeds: the first failure of each class, or all of them, as `stopAt` says. */
  readonly failures: readonly Failure<Run>[]
  /** Outcomes of client operations in all runs, and whether nodes were connected. */
  readonly coverage: Coverage
  /** Reasons why runs without a violation prove less than they seem to. Empty when the runs have tested something. */
  readonly caveats: readonly Caveat[]
  /** Duration in ms of real time. */
  readonly wallMs: number
}

/**
 * Runs a scenario with many seeds, one after the other, in this process.
 *
 * ```ts
 * test('no acknowledged write is lost, whatever crashes', async (t) => {
 *   assertNoViolations(await explore(counter, { seeds: 1_000 }))
 *   t.pass()
 * })
 * ```
 *
 * One seed in twenty is run twice. A difference is a violation of the kind `nondeterminism`, which names the first
 * event that differs. A run takes 5 to 60 ms for a cluster of three. Only failed runs are kept in memory.
 *
 * @returns rejects with {@link UnknownOptionError} or {@link InvalidOptionError}
 */
export async function explore(scenario: Scenario, options: ExploreOptions = {}): Promise<Exploration> {
  checkOptions('explore', options, EXPLORE_OPTIONS)
  const { seeds = 100, from = 0, mode = 'explore', stopAt = 'first-of-each-kind', signal, onProgress } = options
  const clock = options.clock ?? realRuntime().clock
  const startMs = clock.now()
  const sweep = new Sweep<Run>(seeds, from, stopAt)
  for (let next = sweep.next(); next !== null && signal?.aborted !== true; next = sweep.next()) {
    sweep.add(next.index, await runSeed(scenario, next, mode, options))
    onProgress?.(sweep.progress)
  }
  const { seeds: run, simulatedMs, events } = sweep.progress
  const wallMs = clock.now() - startMs
  const { passed, unanswered, failures, coverage } = sweep
  const caveats = run === 0 ? [] : caveatsOf(traitsOf(scenario), coverage, sweep)
  return {
    scenario: scenario.name,
    mode,
    seeds: run,
    passed,
    unanswered,
    simulatedMs,
    events,
    failures,
    coverage,
    caveats,
    wallMs,
  }
}

const EXPLORE_OPTIONS = {
  seeds: is.integer(1),
  from: (value: unknown): string | null => (typeof value === 'string' ? is.string(value) : is.integer(0)(value)),
  mode: is.oneOf('fifo', 'explore'),
  stopAt: is.oneOf('first-of-each-kind', 'never'),
  recheckOneIn: is.integer(0),
  signal: is.object,
  onProgress: is.function,
  clock: is.objectWith('a clock', 'now'),
  simulate: is.function,
}

/** Runs one seed of a sweep, and every `recheckOneIn`th seed twice. */
export async function runSeed(
  scenario: Scenario,
  { index, seed }: { readonly index: number; readonly seed: number | string },
  mode: 'fifo' | 'explore',
  options: Pick<ExploreOptions, 'recheckOneIn' | 'simulate'> = {},
): Promise<Run> {
  const { recheckOneIn = 20, simulate: run = simulate } = options
  const result = await run({ scenario, seed, mode })
  if (recheckOneIn === 0 || index % recheckOneIn !== 0) return result
  const difference = await checkDeterminism(result, { scenario, seed, mode }, run)
  return difference === null ? result : { ...result, violations: [...result.violations, difference] }
}

/** Some seeds of an exploration violated a property. */
export class ExplorationError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ExplorationError')
  override readonly name = 'ExplorationError'
  readonly code = 'VIOLATIONS_FOUND'
  readonly #exploration: Exploration

  constructor(exploration: Exploration) {
    super(report(exploration))
    this.#exploration = exploration
  }

  /** A getter and not a field: Node prints the fields of an uncaught error, and a run has thousands of lines. */
  get exploration(): Exploration {
    return this.#exploration
  }
}

/** An exploration found no violation because it tested nothing. */
export class NothingTestedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NothingTestedError')
  override readonly name = 'NothingTestedError'
  readonly code = 'NOTHING_TESTED'
  readonly #exploration: Exploration

  constructor(exploration: Exploration, { message }: Caveat) {
    super(`${exploration.scenario}, ${exploration.seeds} seeds: ${message}`)
    this.#exploration = exploration
  }

  /** A getter for the same reason as in {@link ExplorationError}. */
  get exploration(): Exploration {
    return this.#exploration
  }
}

/**
 * Throws unless an exploration found no violation.
 *
 * @throws {ExplorationError} whose message has the seeds, the violations, the events before them, and a line that
 *   replays each
 * @throws {NothingTestedError} when fewer seeds than asked for passed with answers, or there is a checker and no history
 */
export function assertNoViolations(exploration: Exploration): void {
  if (exploration.failures.length > 0) throw new ExplorationError(exploration)
  const fatal = exploration.caveats.find(({ isFatal }) => isFatal)
  if (fatal !== undefined) throw new NothingTestedError(exploration, fatal)
}

function report({ scenario, mode, seeds, failures }: Exploration): string {
  const parts = failures.map(({ seed, run, violation: { kind, name, message, atMs, node } }) => {
    const options = [
      `scenario: ${scenario}`,
      `seed: ${JSON.stringify(parseSeed(seed))}`,
      ...(mode === 'explore' ? [] : [`mode: '${mode}'`]),
    ]
    const where = `at ${atMs} ms${node === undefined ? '' : ` on ${node}`}`
    return [
      `seed ${seed}: ${kind} violation ${name} ${where}: ${message}`,
      `replay: await simulate({ ${options.join(', ')} })`,
      timeline(run, { maxLines: 12 }),
    ].join('\n')
  })
  return `${scenario} failed; showing ${failures.length} of the ${seeds} seeds that ran\n\n${parts.join('\n\n')}`
}
