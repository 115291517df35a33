import { simulate, type Violation } from '@troupe/testkit'
import { type Printer, UsageError } from '../../../packages/cli/src/simulation/printer.ts'
import { type Arguments, parseArguments } from '../../shared/arguments.ts'
import { catalogue } from './catalogue.ts'
import type { Mutant } from './planting.ts'

/** Result of the search for one planted bug. */
export interface Hunt {
  readonly mutant: string
  readonly scenario: string
  /** Seeds run, including the one that found the bug. */
  readonly seeds: number
  /** The violation that showed it; null if it was not found. */
  readonly violation: Pick<Violation, 'kind' | 'name' | 'message'> | null
}

/** Runs the scenario of a planted bug with the seeds `from`, `from` + 1, ..., up to `most` of them, until one violates something. */
export async function hunt({ name, scenario, planted }: Mutant, most: number, from = 0): Promise<Hunt> {
  for (let seeds = 1; seeds <= most; seeds++) {
    const [first] = (await simulate({ scenario: planted, seed: from + seeds - 1 })).violations
    if (first === undefined) continue
    const { kind, name: law, message } = first
    return { mutant: name, scenario, seeds, violation: { kind, name: law, message } }
  }
  return { mutant: name, scenario, seeds: most, violation: null }
}

/**
 * `npm run sim -- mutants [NAME...]`: hunts planted bugs, one after the other.
 *
 * @param args names of bugs or scenarios, or their beginnings; `--only` before a name has no effect
 * @returns the exit status: 0 if all were found, else 1
 * @throws {UsageError}
 */
export async function mutantsCommand(args: readonly string[], printer: Printer): Promise<number> {
  const options = parseArguments(args.flatMap((arg) => (arg === '--only' ? [] : arg.replace(/^--only=/, ''))))
  const hunts: Hunt[] = []
  for (const mutant of chosen(options)) {
    const result = await hunt(mutant, options.seeds, Number(options.from))
    hunts.push(result)
    if (!options.json) printer.out(line(result))
  }
  const needed = hunts.filter(({ violation }) => violation !== null).map(({ seeds }) => seeds)
  const found = needed.length
  const medianSeeds = needed.sort((a, b) => a - b)[(found - 1) >> 1] ?? null
  const summary = `${found} of ${hunts.length} planted bugs found, median of seeds ${medianSeeds ?? '-'}`
  printer.out(options.json ? JSON.stringify({ mutants: hunts, found, of: hunts.length, medianSeeds }) : summary)
  return found === hunts.length ? 0 : 1
}

function chosen({ words, from }: Arguments): readonly Mutant[] {
  if (typeof from !== 'number') throw new UsageError('--from must be a number for mutants')
  const isMeant = ({ name, scenario }: Mutant): boolean =>
    words.length === 0 || words.some((word) => name.startsWith(word) || scenario.startsWith(word))
  const meant = catalogue.filter(isMeant)
  if (meant.length > 0) return meant
  const known = catalogue.map(({ name }) => name).join(', ')
  throw new UsageError(`there is no planted bug ${words.join(' or ')}; known: ${known}`)
}

function line({ mutant, scenario, seeds, violation }: Hunt): string {
  if (violation === null) return `${mutant}: NOT found by ${scenario} in ${seeds} seeds`
  return `${mutant}: found by ${scenario} after ${seeds} ${seeds === 1 ? 'seed' : 'seeds'} (${violation.kind}: ${violation.name})`
}
