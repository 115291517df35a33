import { parseArgs } from 'node:util'
import {
  checkValue,
  SIMULATION_FORMS,
  simulationOptions,
  unknown,
} from '../../../packages/cli/src/simulation/options.ts'
import { type Printer, quoted, UsageError } from '../../../packages/cli/src/simulation/printer.ts'
import { CALLED_WRONGLY } from '../../../packages/cli/src/terminal.ts'
import { seedAt } from '../../../packages/testkit/src/explorer/seeds.ts'
import { CELLS, type Cell, changesOf, isForRelease, nameOf } from './cells.ts'
import { type Miss, readRecord, regressionsOf, worstOf, writeRecord } from './record.ts'
import { describe } from './releases/changes.ts'
import { type Row, tableOf } from './table.ts'
import type { Task } from './worker.ts'
import { runTasks } from './workers.ts'

const PROGRAMS: readonly string[] = [...new Set(CELLS.map(({ program }) => program))]
const EVENTS: readonly string[] = [...new Set(CELLS.map(({ event }) => event))]

const USAGE = `usage: npm run drill -- [PROGRAM...] [EVENT...] [options]

  --from S    the first seed, default 0: a number, or any text, say the hash of a commit
  --seeds N   how many seeds of each cell, default 1
  --jobs J    processes, default one for each core
  --verbose   also print the changes of a release, the reasons of failed requests, and the problems that need an operator
  --gate      leave out the costly cells that only a release needs
  --recorded  run only the cells of sim/commands/drills/over-budget.json
  --record    replace the lines of these cells in that file by their worst figures in this run

programs: ${PROGRAMS.join(', ')}
events:   ${EVENTS.join(', ')}

status: 0 no miss beyond the recorded ones, 1 a new or clearly worse miss, or an error, 2 wrong usage`

interface Arguments {
  readonly tasks: readonly Task[]
  readonly jobs: number
  readonly verbose: boolean
  readonly record: boolean
  readonly help: boolean
}

/** Runs `npm run drill -- ARGS`. @returns the exit status */
export async function main(
  args: readonly string[],
  recordFile: string,
  printer: Printer,
  runner: typeof runTasks = runTasks,
): Promise<number> {
  const record = readRecord(recordFile)
  let options: Arguments
  try {
    options = parseArguments(args, record)
  } catch (error) {
    printer.err(`${(error as Error).message}\n\n${USAGE}\n`)
    return CALLED_WRONGLY
  }
  if (options.help) {
    printer.out(USAGE)
    return 0
  }

  const rows = await run(options, printer, runner)
  printer.out(`${tableOf(rows)}\n`)
  const missed = rows.filter(({ report }) => report === null || Object.keys(report.overBudget).length > 0)
  if (options.verbose) for (const row of rows) explain(row, printer)
  if (options.record) {
    for (const { name, report } of rows) if (report !== null) record.delete(name)
    for (const { name, report } of missed)
      if (report !== null) record.set(name, worstOf(report.overBudget, record.get(name)))
    writeRecord(recordFile, record)
  }

  const passed = new Set(rows.map(({ name }) => name).filter((name) => !missed.some((row) => row.name === name)))
  const improved = [...passed].filter((name) => record.has(name))
  if (improved.length > 0) printer.out(`recorded, but within budget on these seeds: ${improved.join(', ')}`)
  const complaints = missed.flatMap((row) => complaintOf(row, record.get(row.name)) ?? [])
  for (const complaint of complaints) printer.out(complaint)
  printer.out(`${rows.length} drills, ${missed.length} over budget`)
  return complaints.length === 0 ? 0 : 1
}

function parseArguments(args: readonly string[], misses: ReadonlyMap<string, Miss>): Arguments {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean', default: false }] as const
  const options = {
    from: text,
    seeds: text,
    jobs: text,
    verbose: flag,
    record: flag,
    recorded: flag,
    gate: flag,
    help: flag,
  }
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true })
  const { verbose, record, recorded, gate, help, ...texts } = values
  const given = new Map(Object.entries({ seeds: '1', ...texts }))
  for (const [name, value] of given) checkValue(name, value, SIMULATION_FORMS.get(name)!)
  const { from, seeds, jobs } = simulationOptions(given)
  const cells = select(positionals).filter(
    (cell) => !(gate && isForRelease(cell)) && (!recorded || misses.has(nameOf(cell))),
  )
  const tasks = cells.flatMap((cell) =>
    Array.from({ length: seeds }, (_, i) => ({ cell: CELLS.indexOf(cell), seed: seedAt(from, i) })),
  )
  return { tasks, jobs, verbose, record, help }
}

/** Words that name no program select all programs, and likewise for events. */
function select(words: readonly string[]): readonly Cell[] {
  const known = [...PROGRAMS, ...EVENTS]
  for (const word of words) if (!known.includes(word)) throw new UsageError(unknown('program or event', word, known))
  const isSelected = (name: string, all: readonly string[]): boolean =>
    words.includes(name) || !all.some((one) => words.includes(one))
  const cells = CELLS.filter(({ program, event }) => isSelected(program, PROGRAMS) && isSelected(event, EVENTS))
  if (cells.length === 0)
    throw new UsageError(`there is no drill ${words.join(' ')}: the event does not apply to the program`)
  return cells
}

async function run({ tasks, jobs }: Arguments, printer: Printer, runner: typeof runTasks): Promise<readonly Row[]> {
  let done = 0
  const outcomes = await runner(tasks, jobs, () => {
    if (printer.isTerminal) printer.err(`\r${++done} of ${tasks.length} drills`)
  })
  if (printer.isTerminal) printer.err('\r\x1b[K')
  return outcomes.map((outcome, i) => {
    const { cell, seed } = tasks[i]!
    const name = nameOf(CELLS[cell]!)
    const changes = describe(changesOf(CELLS[cell]!, seed))
    if ('report' in outcome) return { name, seed, changes, report: outcome.report }
    printer.err(`${name}, seed ${seed}: ${outcome.error}\n`)
    return { name, seed, changes, report: null }
  })
}

function explain({ name, seed, changes, report }: Row, { out }: Printer): void {
  if (changes !== '') out(`${name}, seed ${seed}, changes: ${changes}`)
  if (report === null) return
  if (report.failed > 0) out(`${name}, seed ${seed}: ${JSON.stringify(report.failures)}`)
  for (const [what, text] of Object.entries(report.overBudget))
    if (typeof text === 'string' && what !== 'stage') out(`${name}, seed ${seed}, ${what}: ${text}`)
}

/** @returns null for a miss that is known */
function complaintOf({ name, seed, report }: Row, recorded: Miss | undefined): string | null {
  const worse = report === null ? ['error'] : regressionsOf(report.overBudget, recorded)
  if (worse.length === 0) return null
  const verdict = recorded === undefined ? 'a new miss' : `worse than the recorded ${JSON.stringify(recorded)}`
  return `FAILED ${name} (${worse.join(', ')}): ${verdict}; to repeat it: npm run drill -- ${name} --from ${quoted(String(seed))} --verbose`
}
