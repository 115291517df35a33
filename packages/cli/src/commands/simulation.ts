import { existsSync } from 'node:fs'
import { extname, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HistoryError } from '@troupe/testkit/internal'
import { checkHistory, describe, type HistoryOptions } from '../histories/check-history.ts'
import { exactJson } from '../histories/edn.ts'
import { simulateScenario } from '../simulation/explore.ts'
import { checkValue, SIMULATION_FORMS, type SimulationOptions, simulationOptions } from '../simulation/options.ts'
import { INTERRUPTED, type Printer, quoted, UsageError } from '../simulation/printer.ts'
import { replayFailure } from '../simulation/replay.ts'
import type { Project, ScenarioFile } from '../simulation/scenario-file.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, type Terminal } from '../terminal.ts'
import { typescriptOptions } from '../typescript.ts'

/** Option values by name; `true` for an option without a value. */
export type GivenOptions = Readonly<Record<string, string | boolean>>

/** `troupe sim FILE`: a scenario of the project under simulated failures. */
export function sim(file: string, options: GivenOptions, terminal: Terminal): Promise<number> {
  return outcome(() => simulateScenario(file, read(options), projectAt(terminal.folder), printer(terminal)))
}

/** `troupe fuzz FILE`: a scenario of the project, with malformed frames sent to its nodes. */
export function fuzz(file: string, { messages, ...options }: GivenOptions, terminal: Terminal): Promise<number> {
  const names = typeof messages === 'string' ? messages.split(',').map((name) => name.trim()) : []
  return outcome(() => {
    if (names.includes('')) throw new UsageError('--messages must be a comma-separated list of message names')
    const again = names.length === 0 ? 'npx troupe fuzz' : `npx troupe fuzz --messages ${quoted(names.join(','))}`
    const project = projectAt(terminal.folder, again, ['fuzz', ...names])
    return simulateScenario(file, read(options), project, printer(terminal))
  })
}

/** `troupe replay FILE`: reruns a failure that `sim` has saved. */
export function replay(file: string, options: GivenOptions, terminal: Terminal): Promise<number> {
  return outcome(() => replayFailure(file, read(options), projectAt(terminal.folder), printer(terminal)))
}

/** `troupe check FILE`: checks a recorded history. */
export function check(
  file: string,
  { json, ...options }: HistoryOptions & { readonly json?: boolean },
  terminal: Terminal,
): Promise<number> {
  return outcome(async () => {
    const checked = checkHistory(resolve(terminal.folder, file), options)
    const { result, ...rest } = checked
    terminal.out(json ? exactJson({ ...result, ...rest }) : describe(checked))
    return result.verdict === 'ok' ? DONE : FAILED
  })
}

/** A source in a checkout, else JavaScript. */
const RUNNER = fileURLToPath(new URL(`../simulation/run-scenario${extname(import.meta.url)}`, import.meta.url))

/**
 * The project of a user, where scenarios are files.
 *
 * @param again the start of the shell command that repeats this run
 * @param change further arguments of the program that runs the scenario
 */
function projectAt(folder: string, again = 'npx troupe sim', change: readonly string[] = []): Project {
  return {
    folder,
    failures: 'sim-failures',
    commands: { sim: again, replay: 'npx troupe replay' },
    find,
    program: async ({ path }) => ({
      file: RUNNER,
      args: [path, ...change],
      nodeOptions: typescriptOptions(path),
      remove: () => {},
    }),
  }
}

function find(name: string, folder: string): ScenarioFile {
  const path = resolve(folder, name)
  if (!existsSync(path)) throw new UsageError(`file not found: ${name}`)
  return { name, path, isKnown: false }
}

function read(options: GivenOptions): SimulationOptions {
  const values = new Map(Object.entries(options).map(([name, value]) => [name, value === true ? '' : String(value)]))
  for (const [name, value] of values) checkValue(name, value, SIMULATION_FORMS.get(name)!)
  return simulationOptions(values)
}

function printer({ out, err, progress }: Terminal): Printer {
  const isTerminal = progress !== undefined
  return { out, err: progress ?? ((text) => err(text.trimEnd())), isTerminal }
}

/** Maps the statuses and errors of a simulation to those of the command. */
async function outcome(run: () => Promise<number>): Promise<number> {
  try {
    const status = await run()
    return status === DONE || status === INTERRUPTED ? status : FAILED
  } catch (error) {
    if (Error.isError(error) && 'path' in error && Reflect.get(error, 'code') === 'ENOENT')
      throw new CommandError(`File not found: ${error.path}`, CALLED_WRONGLY)
    const isWrongFile = error instanceof HistoryError || (Error.isError(error) && 'syscall' in error)
    if (error instanceof UsageError || isWrongFile) throw new CommandError(error.message, CALLED_WRONGLY)
    throw error
  }
}
