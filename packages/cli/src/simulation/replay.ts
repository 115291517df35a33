import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { formatRepro, parseRepro, type Repro, type Violation } from '@troupe/testkit'
import { ReproFormatError } from '@troupe/testkit/internal'
import { readTextFile, TextFileError } from '../text-file.ts'
import type { SimulationOptions } from './options.ts'
import { exitStatus, type Printer, UsageError } from './printer.ts'
import type { Project, ScenarioFile } from './scenario-file.ts'
import { isNondeterminism, type RunDetails } from './tasks.ts'
import { Worker } from './worker-process.ts'

/**
 * Saves a failure in its own folder: `repro.json`, `history.jsonl` and `space-time.html`.
 *
 * @returns the path of `repro.json`
 */
export function writeFailure(out: string, scenario: ScenarioFile, { repro, history, html }: RunDetails): string {
  // A seed may be any string.
  const folder = join(out, `${repro.scenario}-${repro.seed}`.replace(/[^\w.+-]/g, '_'))
  mkdirSync(folder, { recursive: true })
  const file: Partial<Repro> = scenario.isKnown ? {} : { file: relative(folder, scenario.path).replaceAll(sep, '/') }
  const path = join(folder, 'repro.json')
  writeFileSync(path, formatRepro({ ...repro, ...file }))
  // The first line states the format.
  writeFileSync(join(folder, 'history.jsonl'), history.replace('{', '{"format":1,'))
  writeFile(join(folder, 'space-time.html'), html)
  return path
}

/** Runs a recorded failure again, and says whether it is the same run. @returns the exit status */
export async function replayFailure(
  path: string,
  options: Pick<SimulationOptions, 'html' | 'json'>,
  project: Project,
  printer: Printer,
): Promise<number> {
  const file = fileOf(path, project.folder)
  const repro = readRepro(file)
  const program = await project.program(scenarioOf(repro, file, project))
  try {
    const worker = new Worker(program)
    try {
      await worker.ready()
      const report = await worker.perform({ task: 'replay', repro })
      if (report.report !== 'details') return exitStatus([])
      if (options.html !== null) writePage(resolve(project.folder, options.html), report.details.html)
      print(repro, report.details, options, printer)
      return exitStatus(report.details.violations)
    } finally {
      worker.close()
    }
  } finally {
    program.remove()
  }
}

/** Accepts the folder of a failure too. */
function fileOf(path: string, from: string): string {
  const file = resolve(from, path)
  return existsSync(join(file, 'repro.json')) ? join(file, 'repro.json') : file
}

function scenarioOf(repro: Repro, path: string, project: Project): ScenarioFile {
  try {
    return project.find(repro.file ?? repro.scenario, dirname(path))
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    throw new UsageError(
      `${path}: ${error.message}; the field "file" must be the path of the scenario, relative to the folder of the repro file`,
    )
  }
}

/** Writes a file, and the folders it is in. */
function writeFile(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

function writePage(path: string, html: string): void {
  try {
    writeFile(path, html)
  } catch (error) {
    throw new UsageError(`${path} cannot be written: ${Error.isError(error) ? error.message : String(error)}`)
  }
}

function readRepro(path: string): Repro {
  try {
    return parseRepro(readTextFile(path))
  } catch (error) {
    if (error instanceof TextFileError) throw new UsageError(error.message)
    if (error instanceof ReproFormatError) throw new UsageError(`${path}: ${error.message}`)
    throw new UsageError(`${path} cannot be read: ${Error.isError(error) ? error.message : String(error)}`)
  }
}

function print(
  repro: Repro,
  details: RunDetails,
  { html, json }: Pick<SimulationOptions, 'html' | 'json'>,
  { out }: Printer,
): void {
  const { violations, hash, timeline, events, simulatedMs } = details
  const isSame = hash === repro.hash
  if (json) {
    out(
      JSON.stringify({
        scenario: repro.scenario,
        seed: repro.seed,
        isSame,
        hash,
        events,
        simulatedMs,
        violations,
        html,
      }),
    )
    return
  }
  out(`${timeline}\n`)
  for (const violation of violations) out(`${violation.kind} violation ${violation.name}: ${violation.message}`)
  if (html !== null) out(`diagram: ${html}`)
  out(verdict(repro.violation, violations, isSame))
}

function verdict(violation: Violation, violations: readonly Violation[], isSame: boolean): string {
  const { kind, name } = violation
  const shown = violations.some((other) => other.kind === kind && other.name === name)
  if (isSame) return 'the same run, by its hash'
  if (shown && isNondeterminism(violation))
    return 'another run, by its hash: every replay differs, and this nondeterminism is the violation'
  if (shown) return 'another run, by its hash: the code has changed, but the run shows the same violation'
  return `another run, by its hash: the code has changed, and the run no longer shows ${kind} violation ${name}`
}
