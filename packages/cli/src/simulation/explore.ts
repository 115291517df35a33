import { constants } from 'node:os'
import { relative, resolve } from 'node:path'
import type { Caveat, Failure, Outcome, Plan, Violation } from '@troupe/testkit'
import { caveatsOf, NO_COVERAGE, Sweep, type Traits } from '@troupe/testkit/internal'
import type { SimulationOptions } from './options.ts'
import { exitStatus, INTERRUPTED, NOTHING_TESTED, type Printer, quoted } from './printer.ts'
import { Progress } from './progress.ts'
import { writeFailure } from './replay.ts'
import type { Program, Project, ScenarioFile } from './scenario-file.ts'
import { isNondeterminism, type RunDetails } from './tasks.ts'
import { Worker, WorkerLostError } from './worker-process.ts'

/** A failure, and where it was written. */
interface Found {
  readonly seed: string
  readonly violation: Violation
  readonly details: RunDetails | null
  readonly repro: string | null
}

interface NumberedSeed {
  readonly index: number
  readonly seed: number | string
}

/** Runs seeds of a scenario, and saves the failures. @returns the exit status */
export async function simulateScenario(
  word: string,
  options: SimulationOptions,
  project: Project,
  printer: Printer,
): Promise<number> {
  const scenario = project.find(word, project.folder)
  const program = await project.program(scenario)
  try {
    return await new Explorer(program, scenario, options, project, printer).run()
  } finally {
    program.remove()
  }
}

/** Runs seeds of one scenario on several processes, and shrinks the failures. */
class Explorer {
  readonly #program: Program
  readonly #scenario: ScenarioFile
  readonly #options: SimulationOptions
  readonly #project: Project
  readonly #printer: Printer
  readonly #sweep: Sweep<Outcome>
  readonly #progress: Progress
  readonly #workers = new Set<Worker>()
  #interruptedMs: number | null = null
  #sweptMs = 0
  #traits: Traits | null = null

  constructor(
    program: Program,
    scenario: ScenarioFile,
    options: SimulationOptions,
    project: Project,
    printer: Printer,
  ) {
    this.#program = program
    this.#scenario = scenario
    this.#options = options
    this.#project = project
    this.#printer = printer
    this.#sweep = new Sweep(options.seeds, options.from, 'first-of-each-kind')
    this.#progress = new Progress(printer)
  }

  get #isInterrupted(): boolean {
    return this.#interruptedMs !== null
  }

  get #isUntested(): boolean {
    return this.#sweep.lacking > 0
  }

  /** @returns the exit status */
  async run(): Promise<number> {
    const { seeds, from, jobs, json } = this.#options
    const count = Math.min(jobs, seeds)
    const interrupt = (): void => this.#interrupt()
    process.on('SIGINT', interrupt)
    this.#printer.err(`${this.#scenario.name}: ${seeds} seeds from ${from}, on ${count} processes\n`)
    for (const signal of ENDING) process.on(signal, end)
    try {
      const startMs = performance.now()
      await Promise.all(Array.from({ length: count }, () => this.#work(startMs)))
      this.#sweptMs = performance.now() - startMs
      const found = await this.#shrinkAll()
      this.#progress.clear()
      if (json) this.#printJson(found)
      else this.#print(found)
      if (found.length === 0 && this.#isInterrupted) return INTERRUPTED
      if (found.length === 0 && this.#isUntested) return NOTHING_TESTED
      return exitStatus(found.map(({ violation }) => violation))
    } finally {
      process.off('SIGINT', interrupt)
      for (const signal of ENDING) process.off(signal, end)
      for (const worker of this.#workers) worker.close()
    }
  }

  /** The first interrupt reports the results so far. The second one exits. */
  #interrupt(): void {
    const nowMs = performance.now()
    if (this.#interruptedMs !== null) {
      // One Ctrl-C may come twice, from the terminal and from npm. Workers that hang end with us.
      if (nowMs - this.#interruptedMs > SAME_MS) process.exit(INTERRUPTED)
      return
    }
    this.#interruptedMs = nowMs
    for (const worker of this.#workers) worker.stop()
  }

  async #work(startMs: number): Promise<void> {
    let worker = await this.#start()
    for (let next = this.#sweep.next(); next !== null && !this.#isInterrupted; next = this.#sweep.next()) {
      const { index, seed } = next
      try {
        const report = await worker.perform({ task: 'seed', index, seed, mode: this.#options.mode })
        if (report.report === 'seed') {
          this.#sweep.add(index, report.outcome)
          worker = await this.#after(report.outcome, worker)
        }
      } catch (error) {
        // A worker that hung until it was interrupted does not prove a fault of the seed.
        if (this.#isInterrupted && error instanceof WorkerLostError) return
        const hasDied = worker.isLost
        const livelock = hasDied ? await this.#findLivelock(next) : null
        worker = await this.#inPlaceOf(worker)
        this.#sweep.add(index, livelock ?? lost(seed, error))
      }
      const { seeds, of, simulatedMs, violations } = this.#sweep.progress
      const speed = simulatedMs / Math.max(1, performance.now() - startMs)
      const words = `${seeds} of ${of} seeds, ${violations} violations, ${speed.toFixed(1)} sim-s/s`
      this.#progress.show(seeds / of, words)
    }
  }

  /** A loop that fills the memory ends its process before it is cut off. With less time it may not, and is a violation like any other. */
  async #findLivelock(seed: NumberedSeed): Promise<Outcome | null> {
    const short = await this.#rerun(seed, SHORT_TURN_MS)
    const long = await this.#rerun(seed, LONG_TURN_MS)
    // If they differ, the short limit has cut off a turn that is only slow.
    return long === null || long.violations[0]?.atMs === short?.violations[0]?.atMs ? short : long
  }

  /** Uses a process of its own, which the seed may end again. @returns null unless the run reports a violation */
  async #rerun(seed: NumberedSeed, turnLimitMs: number): Promise<Outcome | null> {
    if (this.#isInterrupted) return null
    const worker = await this.#start()
    const task = { task: 'seed', ...seed, mode: this.#options.mode, turnLimitMs } as const
    const report = await worker.perform(task, () => {}, SUSPECT_MS).catch(() => null)
    worker.close()
    this.#workers.delete(worker)
    return report?.report === 'seed' && report.outcome.violations.length > 0 ? report.outcome : null
  }

  async #start(): Promise<Worker> {
    const worker = new Worker(this.#program)
    this.#workers.add(worker)
    this.#traits = await worker.ready()
    return worker
  }

  /** A turn that was cut off ran no `finally`, and may have left any state in module variables. */
  async #after({ violations }: Outcome, worker: Worker): Promise<Worker> {
    if (!violations.some(({ name }) => name === LIVELOCK)) return worker
    worker.close()
    this.#workers.delete(worker)
    return this.#start()
  }

  /** Another worker, when that one is lost. */
  async #inPlaceOf(worker: Worker): Promise<Worker> {
    if (!worker.isLost) return worker
    this.#workers.delete(worker)
    return this.#start()
  }

  async #shrinkAll(): Promise<Found[]> {
    const failures = [...this.#sweep.failures]
    const found: Found[] = []
    const workers = [...this.#workers].slice(0, failures.length)
    await Promise.all(
      workers.map(async (first) => {
        let worker = first
        for (let next = failures.shift(); next !== undefined; next = failures.shift()) {
          worker = await this.#inPlaceOf(worker)
          found.push(await this.#shrink(worker, next))
        }
      }),
    )
    const order = this.#sweep.failures.map(({ seed }) => seed)
    return found.sort((a, b) => order.indexOf(a.seed) - order.indexOf(b.seed))
  }

  async #shrink(worker: Worker, { seed, violation }: Failure<Outcome>): Promise<Found> {
    const budgetMs = this.#isInterrupted ? 0 : this.#options.shrinkMs
    const { mode, out } = this.#options
    const folder = resolve(this.#project.folder, out ?? this.#project.failures)
    const unknown = { seed, violation, details: null, repro: null }
    // A run that kills its process leaves nothing to shrink, and a nondeterministic one cannot be compared.
    if (violation.name === PROCESS_LOST) return unknown
    const shrunk = isNondeterminism(violation) ? 0 : budgetMs
    try {
      const report = await worker.perform(
        { task: 'shrink', seed, mode, violation, budgetMs: shrunk },
        ({ progress: { step, tried, plan, elapsedMs } }) => {
          const left = `${plan.nemesis.length} faults, ${countOf(plan)} operations left`
          this.#progress.show(elapsedMs / budgetMs, `shrinking seed ${seed}: ${step}, ${tried} runs, ${left}`)
        },
        budgetMs + SHRINK_GRACE_MS,
      )
      if (report.report !== 'details') return unknown
      const repro = writeFailure(folder, this.#scenario, report.details)
      return { seed, violation, details: report.details, repro: relative(this.#project.folder, repro) }
    } catch (error) {
      this.#progress.clear()
      this.#printer.err(`seed ${seed} could not be shrunk: ${Error.isError(error) ? error.message : error}\n`)
      return unknown
    }
  }

  #print(found: readonly Found[]): void {
    const { out } = this.#printer
    const { commands } = this.#project
    for (const { seed, violation, details, repro } of found) {
      const { kind, name, message } = details?.repro.violation ?? violation
      out(`\nseed ${seed}: ${kind} violation ${name}\n${message}`)
      if (details === null || repro === null) {
        const mode = this.#options.mode === 'fifo' ? ' --mode fifo' : ''
        out(`again: ${commands.sim} ${quoted(this.#scenario.name)} --from ${quoted(seed)} --seeds 1${mode}`)
        continue
      }
      const { nodes, clients, durationMs, nemesis, messageFaults } = details.repro
      const operations = countOf(details.repro)
      const how = isNondeterminism(violation) ? 'not shrunk, because the run is not deterministic' : 'shrunk to'
      out(
        `${how}: ${nodes} nodes, ${clients} clients, ${operations} operations, ${nemesis.length} faults, ` +
          `${messageFaults.length} message faults, ${durationMs} ms`,
      )
      out(`\n${details.timeline}\n`)
      out(`diagram: ${repro.replace(/repro\.json$/, 'space-time.html')}`)
      out(`again: ${commands.replay} ${quoted(repro)}`)
    }
    if (found.length > 0) out('')
    if (this.#isInterrupted) out('interrupted')
    for (const { message } of this.#caveats()) out(`note: ${message}`)
    const { passed, unanswered, progress } = this.#sweep
    const counts = `${passed} of ${progress.seeds} seeds passed, ${unanswered.length} unanswered`
    if (this.#isUntested) out(`failed: ${counts}`)
    else if (unanswered.length > 0 && found.length === 0) out(this.#isInterrupted ? counts : `${counts} and replaced`)
    out(this.#summary())
  }

  /** A run that ends early says little; one that was at work and never connected its nodes says much. */
  #caveats(): Caveat[] {
    const { coverage, progress } = this.#sweep
    if (this.#traits === null || progress.seeds === 0) return []
    return caveatsOf(this.#traits, coverage, this.#sweep).filter(
      ({ name }) => progress.violations === 0 || (name === 'unlinked' && coverage.ok > 0),
    )
  }

  #summary(): string {
    const { seeds, simulatedMs, events, violations } = this.#sweep.progress
    const simulatedS = simulatedMs / 1_000
    const speed = simulatedS / Math.max(0.001, this.#sweptMs / 1_000)
    return `${seeds} seeds, ${simulatedS.toFixed(0)} simulated seconds, ${events} events, ${violations} violations, ${speed.toFixed(1)} sim-s/s`
  }

  #printJson(found: readonly Found[]): void {
    const { seeds, simulatedMs, events, violations } = this.#sweep.progress
    const failures = found.map(({ seed, violation, details, repro }) => {
      const { kind, name, message, atMs } = details?.repro.violation ?? violation
      return {
        seed,
        kind,
        name,
        message,
        atMs,
        repro,
        hash: details?.hash ?? null,
        nemesis: details?.repro.nemesis ?? null,
      }
    })
    const { mode, from } = this.#options
    const scenario = this.#scenario.name
    const wallMs = Math.round(this.#sweptMs)
    const { passed, unanswered, coverage } = this.#sweep
    const caveats = this.#caveats().map(({ message }) => message)
    const rest = { passed, unanswered, coverage, caveats, isInterrupted: this.#isInterrupted, wallMs, failures }
    this.#printer.out(JSON.stringify({ scenario, mode, from, seeds, simulatedMs, events, violations, ...rest }))
  }
}

const SAME_MS = 500
/** Signals that end it immediately: by an exit, so that its workers and its bundle go too. */
const ENDING = ['SIGTERM', 'SIGHUP'] as const

function end(signal: NodeJS.Signals): void {
  process.exit(128 + constants.signals[signal])
}
/** Beyond its budget a shrinker finishes a run, and draws it. */
const SHRINK_GRACE_MS = 120_000
const LIVELOCK = 'livelock'
const PROCESS_LOST = 'process-lost'
/** Time for a seed that has ended a process before. */
const SUSPECT_MS = 30_000
/** Time for each turn of that seed. A loop must not fill the memory in three times that, which it may get on a busy machine. */
const SHORT_TURN_MS = 200
/** A second run with this time tells a slow turn from a loop. */
const LONG_TURN_MS = 500

/** The outcome of a seed whose run ended its process, or gave no result. */
function lost(seed: number | string, error: unknown): Outcome {
  const message = Error.isError(error) ? error.message : String(error)
  const name = error instanceof WorkerLostError ? PROCESS_LOST : 'no-result'
  const violations = [{ kind: 'crash', name, message, atMs: 0 } as const]
  return { seed: String(seed), events: 0, simulatedMs: 0, violations, coverage: NO_COVERAGE }
}

/** Operations that are done. */
function countOf({ operations, leftOut = [] }: Plan): number {
  return operations - leftOut.length
}
