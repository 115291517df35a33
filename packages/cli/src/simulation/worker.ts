import {
  fuzzed,
  type Repro,
  type Run,
  replay,
  type Scenario,
  type SimulateOptions,
  shrink,
  simulate,
  spaceTime,
  timeline,
  writeHistory,
} from '@troupe/testkit'
import { checkDeterminism, limitsFor, runSeed, simulateOptions, traitsOf } from '@troupe/testkit/internal'
import { isNondeterminism, type Report, type RunDetails, type Task } from './tasks.ts'

/** A worker is working if it has used this much CPU time in a period, in ms. */
const WORK_MS = 5
const WORK_PERIOD_MS = 500

/**
 * Performs the tasks of the parent process until that exits.
 *
 * @param load returns the exports of the scenario's file
 * @param name of the constant that is taken when it exports several
 * @param change transforms the scenario before it runs
 */
export async function work(
  load: () => Promise<Readonly<Record<string, unknown>>>,
  name: string,
  change: (scenario: Scenario) => Scenario = (scenario) => scenario,
): Promise<void> {
  // Ctrl-C reaches the whole group: the parent handles it.
  process.on('SIGINT', () => {})
  process.on('disconnect', () => process.exit())
  let scenario: Scenario | string
  try {
    const found = scenarioOf(await load(), name)
    scenario = typeof found === 'string' ? found : change(found)
  } catch (error) {
    scenario = `the scenario cannot be loaded: ${whyAndWhere(error)}`
  }
  if (typeof scenario === 'string') {
    send({ report: 'failed', message: scenario })
    return
  }
  const known = scenario
  let stop = new AbortController()
  process.on('message', (task: Task) => {
    if (task.task === 'stop') {
      stop.abort()
      return
    }
    stop = new AbortController()
    perform(known, task, stop.signal).then(send, (error: unknown) => {
      const message = Error.isError(error) ? (error.stack ?? error.message) : String(error)
      send({ report: 'failed', message })
    })
  })
  send({ report: 'ready', traits: traitsOf(scenario) })
  reportWork()
}

/** Lets the parent tell a slow machine from a worker that hangs. */
function reportWork(): void {
  let last = process.cpuUsage()
  const check = (): void => {
    const { user, system } = process.cpuUsage(last)
    last = process.cpuUsage()
    const cpuMs = (user + system) / 1_000
    if (cpuMs >= WORK_MS && process.connected) send({ report: 'working', cpuMs })
  }
  setInterval(check, WORK_PERIOD_MS).unref()
}

/** The message of an error, and the first line of its stack outside Troupe. */
function whyAndWhere(error: unknown): string {
  if (!Error.isError(error)) return String(error)
  const site = error.stack?.split('\n').find((line) => /^ +at /.test(line) && !/[/\\]packages[/\\]|node:/.test(line))
  return `${error.name}: ${error.message}${site === undefined ? '' : `\n${site}`}`
}

/** The scenario among the exports; or a string that says why there is none. */
export function scenarioOf(exported: Readonly<Record<string, unknown>>, name: string): Scenario | string {
  const found = Object.entries(exported).filter(([, value]) => isScenario(value))
  const [, only] = found.find(([key]) => key === name) ?? (found.length === 1 ? found[0]! : [])
  if (only !== undefined) return only as Scenario
  if (found.length === 0) return `the file exports no scenario; add: export const ${name} = scenario({ ... })`
  return `the file exports ${found.map(([key]) => key).join(' and ')}; rename one of them to ${name} to match the file name`
}

function isScenario(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'name' in value && 'start' in value
}

async function perform(
  scenario: Scenario,
  task: Exclude<Task, { task: 'stop' }>,
  signal: AbortSignal,
): Promise<Report> {
  switch (task.task) {
    case 'seed': {
      const limits = task.turnLimitMs === undefined ? {} : { turnLimitMs: task.turnLimitMs }
      const limited = (options: SimulateOptions): Promise<Run> => simulate({ ...options, ...limits })
      const run = await runSeed(scenario, task, task.mode, { simulate: limited })
      const { seed, events, simulatedMs, violations, coverage } = run
      return { report: 'seed', outcome: { seed, events, simulatedMs, violations, coverage } }
    }
    case 'shrink': {
      const { seed, mode, violation, budgetMs } = task
      const run = await simulate({ scenario, seed, mode, ...limitsFor(violation) })
      const repro = await shrink(run, scenario, { mode, violation, budgetMs, signal, onProgress: throttled() })
      const small = await replay(repro, scenario)
      // No run shows of itself that another one differs from it.
      const violations = isNondeterminism(violation) ? [...small.violations, violation] : small.violations
      return { report: 'details', details: detailsOf(repro, { ...small, violations }) }
    }
    case 'replay': {
      const { repro } = task
      const same = repro.scenario === fuzzed(scenario).name ? fuzzed(scenario) : scenario
      const run = await replay(repro, same)
      const options = { ...simulateOptions(same, repro.seed, repro), ...limitsFor(repro.violation), record: true }
      const difference = await checkDeterminism(run, options)
      const violations = difference === null ? run.violations : [...run.violations, difference]
      return { report: 'details', details: detailsOf(repro, { ...run, violations }) }
    }
  }
}

function detailsOf(repro: Repro, run: Run): RunDetails {
  const { events, simulatedMs, violations, coverage, hash } = run
  const history = writeHistory(run.history)
  return {
    seed: repro.seed,
    events,
    simulatedMs,
    violations,
    coverage,
    repro,
    hash,
    timeline: timeline(run),
    html: spaceTime(run),
    history,
  }
}

/** Reports progress now and then: a run may take a millisecond. */
function throttled(): (progress: Extract<Report, { report: 'progress' }>['progress']) => void {
  let saidMs = 0
  return (progress) => {
    if (progress.elapsedMs - saidMs < 100) return
    saidMs = progress.elapsedMs
    send({ report: 'progress', progress })
  }
}

function send(report: Report): void {
  process.send?.(report)
}
