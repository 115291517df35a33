import { parseArgs } from 'node:util'
import { unknown } from '../../../packages/cli/src/simulation/options.ts'
import { type Printer, UsageError } from '../../../packages/cli/src/simulation/printer.ts'
import { CALLED_WRONGLY } from '../../../packages/cli/src/terminal.ts'
import { FAMILIES, runProgram } from './programs.ts'
import { meanOf, readScores, regressionsOf, writeScores } from './record.ts'

const NAMES: readonly string[] = Object.keys(FAMILIES)
const PINNED_SEEDS = 100
const GATE_SEEDS = 30

const USAGE = `usage: npm run ranges -- [FAMILY...] [options]

  --from S    the first seed, default 0; also prints each program
  --seeds N   how many programs of each family, default ${PINNED_SEEDS}
  --gate      only the first ${GATE_SEEDS}
  --record    run all pinned seeds, and write their scores to sim/commands/ranges/scores.json

families: ${NAMES.join(', ')}

status: 0 no score is clearly below the recorded one, 1 some are, 2 wrong usage`

interface Arguments {
  readonly families: readonly string[]
  readonly seeds: readonly number[]
  readonly printsPrograms: boolean
  readonly record: boolean
  readonly help: boolean
}

/** Runs `npm run ranges -- ARGS`. @returns the exit status */
export async function main(
  args: readonly string[],
  recordFile: string,
  { out, err }: Pick<Printer, 'out' | 'err'>,
  run: typeof runProgram = runProgram,
): Promise<number> {
  let options: Arguments
  try {
    options = parseArguments(args)
  } catch (error) {
    err(`${(error as Error).message}\n\n${USAGE}\n`)
    return CALLED_WRONGLY
  }
  if (options.help) {
    out(USAGE)
    return 0
  }

  const recorded = { ...readScores(recordFile) }
  const regressions: string[] = []
  for (const family of options.families) {
    const measured = new Map<number, number>()
    for (const seed of options.seeds) {
      const { program, score } = await run(family, seed)
      measured.set(seed, score)
      if (options.printsPrograms) out(`${family} ${seed}: ${score} ${JSON.stringify(program)}`)
    }
    const scores = [...measured.values()]
    out(`${family}: ${scores.length} programs, mean ${meanOf(scores).toFixed(3)}, lowest ${Math.min(...scores)}`)
    regressions.push(...regressionsOf(family, measured, recorded[family] ?? []))
    recorded[family] = scores
  }
  for (const line of regressions) out(line)
  if (options.record) writeScores(recordFile, recorded)
  return options.record || regressions.length === 0 ? 0 : 1
}

function parseArguments(args: readonly string[]): Arguments {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean', default: false }] as const
  const options = { from: text, seeds: text, gate: flag, record: flag, help: flag }
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true })
  const { from, seeds, gate, record, help } = values
  for (const word of positionals) if (!NAMES.includes(word)) throw new UsageError(unknown('family', word, NAMES))
  if (record && (gate || from !== undefined || seeds !== undefined))
    throw new UsageError('--record runs all pinned seeds; omit --from, --seeds and --gate')
  const first = from === undefined ? 0 : integerOf('from', from, 0)
  const pinned = gate ? GATE_SEEDS : PINNED_SEEDS
  const length = seeds === undefined ? pinned : integerOf('seeds', seeds, 1)
  return {
    families: NAMES.filter((name) => positionals.length === 0 || positionals.includes(name)),
    seeds: Array.from({ length }, (_, i) => first + i),
    printsPrograms: from !== undefined,
    record,
    help,
  }
}

function integerOf(option: string, text: string, min: number): number {
  if (/^\d{1,9}$/.test(text) && Number(text) >= min) return Number(text)
  throw new UsageError(`--${option} must be a whole number of at least ${min}`)
}
