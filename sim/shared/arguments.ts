import {
  checkValue,
  type Form,
  SIMULATION_FORMS,
  type SimulationOptions,
  simulationOptions,
  unknown,
} from '../../packages/cli/src/simulation/options.ts'
import { UsageError } from '../../packages/cli/src/simulation/printer.ts'

export const USAGE = `usage: npm run sim -- SCENARIO | FILE.ts [options]
       npm run sim -- replay repro.json [--html FILE]
       npm run sim -- determinism SCENARIO [--seeds N] [--from S] [--jobs J]
       npm run sim -- mutants [NAME...] [--seeds N]

  --seeds N        how many seeds, default 100; after n seeds to the first failure, n more are run
  --from S         the first seed, default 0: a number, or any text, say the hash of a commit
  --jobs J         processes, default one for each core
  --mode M         explore (default): tasks due at one instant run in random order; fifo: in the order they became due
  --shrink SECONDS longest time to reduce a failure, default 60
  --out FOLDER     where failures are written, default sim-failures of this project
  --nodes LIST     for determinism: other releases of Node, which npx fetches, such as 27
  --json           one JSON object in place of the text

status: 0 no violations, 1 safety, 2 wrong usage, 3 liveness, 4 crash, 5 nondeterminism, 70 the command itself failed,
        130 interrupted`

/** Parsed arguments of the command. */
export interface Arguments extends SimulationOptions {
  readonly words: readonly string[]
  /** Releases of Node to compare with. */
  readonly releases: readonly string[]
  readonly help: boolean
}

/** Options that stand alone; all others take a value. */
const FLAGS: ReadonlySet<string> = new Set(['json', 'help'])

const FORMS: ReadonlyMap<string, Form> = new Map([
  ...SIMULATION_FORMS,
  ['nodes', [/^\d+(?:,\d+)*$/, 'releases of Node, such as 26,27']],
  ['help', [/^$/, 'given without a value']],
])

/** Reads `--name value`, `--name=value` and words. @throws {UsageError} */
export function parseArguments(args: readonly string[]): Arguments {
  const words: string[] = []
  const values = new Map<string, string>()
  for (let i = 0; i < args.length; i++) {
    const [, name, , inline] = /^--([^=]+)(=(.*))?$/s.exec(args[i]!) ?? []
    if (name === undefined) {
      words.push(args[i]!)
      continue
    }
    const form = FORMS.get(name)
    if (form === undefined) throw new UsageError(unknown('option', name, [...FORMS.keys()], '--'))
    const value = inline ?? (FLAGS.has(name) ? '' : (args[++i] ?? ''))
    checkValue(name, value, form)
    values.set(name, value)
  }
  return {
    ...simulationOptions(values),
    words,
    releases: values.get('nodes')?.split(',') ?? [],
    help: values.has('help'),
  }
}
