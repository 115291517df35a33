import { fileURLToPath } from 'node:url'
import { simulateScenario } from '../../../packages/cli/src/simulation/explore.ts'
import { BROKEN, type Printer, UsageError } from '../../../packages/cli/src/simulation/printer.ts'
import { replayFailure } from '../../../packages/cli/src/simulation/replay.ts'
import type { Project } from '../../../packages/cli/src/simulation/scenario-file.ts'
import { CALLED_WRONGLY } from '../../../packages/cli/src/terminal.ts'
import { parseArguments, USAGE } from '../../shared/arguments.ts'
import { bundle } from '../../shared/bundle.ts'
import { calledFrom, simFrom } from '../../shared/called-from.ts'
import { findScenario, knownScenarios } from '../../shared/scenario-files.ts'
import { determinismCommand } from './determinism.ts'

/** Runs `npm run sim -- ARGS`. @returns the exit status */
export async function main(args: readonly string[], printer: Printer): Promise<number> {
  try {
    if (args[0] === 'mutants') {
      // Imported here only, because it loads all scenarios.
      const { mutantsCommand } = await import('../../tests/mutants/hunt.ts')
      return await mutantsCommand(args.slice(1), printer)
    }
    const options = parseArguments(args)
    const [word, ...more] = options.words
    if (word === undefined || options.help) {
      list(printer)
      return 0
    }
    const from = calledFrom()
    if (word === 'replay')
      return await replayFailure(only(more, 'replay takes one file'), options, project(from), printer)
    if (word === 'determinism') {
      const scenario = findScenario(only(more, 'determinism takes one scenario'), from)
      return await determinismCommand(scenario, options, printer)
    }
    if (more.length > 0) throw new UsageError(`one scenario at a time; leave out ${more.join(' ')}`)
    return await simulateScenario(word, options, project(from), printer)
  } catch (error) {
    if (!(error instanceof UsageError)) {
      // Not rethrown: Node would exit with 1, which means a safety violation here.
      printer.err(`${Error.isError(error) ? (error.stack ?? error.message) : String(error)}\n`)
      return BROKEN
    }
    printer.err(`${error.message}\n\n${USAGE}\n`)
    return CALLED_WRONGLY
  }
}

const FAILURES = fileURLToPath(new URL('../../../sim-failures', import.meta.url))

/** Folders and commands of this repository, relative to a folder. */
function project(folder: string): Project {
  const sim = simFrom(folder)
  return {
    folder,
    failures: FAILURES,
    commands: { sim, replay: `${sim} replay` },
    find: findScenario,
    program: (scenario) => bundle(scenario),
  }
}

function only(words: readonly string[], otherwise: string): string {
  if (words.length !== 1) throw new UsageError(otherwise)
  return words[0]!
}

function list({ out }: Printer): void {
  out(`${USAGE}\n`)
  const scenarios = knownScenarios()
  const width = Math.max(...scenarios.map(({ name }) => name.length))
  for (const { name, about } of scenarios) out(`  ${name.padEnd(width)}  ${about}`)
}
