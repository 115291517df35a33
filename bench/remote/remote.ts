import { hasNatsServer } from '@troupe/test-tools/nats-server'
import { type Bench, chosen, listOf, type Report, type RunOptions, rotated } from '../bench.ts'
import { COMMIT } from '../bundle.ts'
import { type Figures, figureOf, summarize } from './figures.ts'
import { type IdleFigures, type Line, Pairs } from './pairs.ts'
import type { Measured } from './sample.ts'
import { table } from './table.ts'
import { WORKLOADS } from './workloads.ts'

const COLUMNS = ['troupe', 'nats', 'raw', 'ceiling', 'comedy', 'erlang'] as const
const ROWS = [...WORKLOADS, 'idle'] as const

/** Compares two processes on the loopback interface: Troupe, bare WebSockets and other runtimes. */
export const remote: Bench = {
  name: 'remote',
  about:
    'two processes, beside NATS, bare WebSockets, Erlang and comedy; [--only=WORKLOAD,...] [--runtimes=NAME,...] [--before=COMMIT]',
  rounds: 3,
  extra: { only: listOf(ROWS), runtimes: listOf(COLUMNS), before: COMMIT },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const rows = chosen(ROWS, extra.only)
    const runtimes = chosen(COLUMNS, extra.runtimes)
    const wanted = extra.before === undefined ? runtimes : ['before', ...runtimes]
    const results = new Results()
    const pairs = await Pairs.build(wanted.includes('erlang'), extra.before)
    const missing = new Map<string, string>()
    if (!pairs.hasErlang) missing.set('erlang', 'erl, erlc and epmd')
    if (!hasNatsServer) missing.set('nats', 'nats-server')
    const columns = wanted.filter((column) => !missing.has(column))
    for (const [column, programs] of missing)
      if (wanted.includes(column)) results.note(`${column} is skipped: there is no ${programs} on the path`)
    try {
      // Starting processes costs more than a quick sample, so one pair runs all rows.
      const groups = quick ? [rows] : rows.map((row) => [row])
      for (let round = 0; round < rounds; round++) {
        for (const group of groups) {
          // Memory does not vary, so one round is enough.
          if (round > 0 && group[0] === 'idle') continue
          for (const column of rotated(columns, round)) {
            await take(column, () => pairs.run(column, group, quick), results)
          }
        }
      }
    } finally {
      pairs.remove()
    }
    return results.report(columns)
  },
}

/** The samples of a run, and notes about them. */
class Results {
  readonly #samples = new Map<string, Measured[]>()
  readonly #idle = new Map<string, IdleFigures>()
  readonly #notes = new Set<string>()

  add(column: string, lines: readonly Line[]): void {
    for (const { name, measured, idle } of lines) {
      if (idle) this.#idle.set(column, idle)
      if (measured === undefined) continue
      const key = `${name}/${column}`
      this.#samples.getOrInsert(key, []).push(measured)
    }
  }

  /** Prints a note on stderr at once, outside of the object of `--json`. */
  note(line: string): void {
    if (!this.#notes.has(line)) console.error(line)
    this.#notes.add(line)
  }

  report(columns: readonly string[]): Report {
    const figures: Figures = {}
    for (const name of WORKLOADS) {
      const taken = columns.filter((column) => this.#samples.has(`${name}/${column}`))
      if (taken.length === 0) continue
      figures[name] = Object.fromEntries(
        taken.map((column) => [column, figureOf(this.#samples.get(`${name}/${column}`)!)]),
      )
    }
    if (this.#idle.size > 0) figures.idle = Object.fromEntries(this.#idle)
    const summary = summarize(figures)
    return { json: { workloads: figures, summary, notes: [...this.#notes] }, text: table(figures, summary) }
  }
}

async function take(column: string, run: () => Promise<Line[]>, results: Results): Promise<void> {
  try {
    results.add(column, await run())
  } catch (error) {
    // A sample of ours must not fail. If one of another runtime does, the table has fewer samples or a gap.
    if (column !== 'comedy' && column !== 'erlang') throw error
    results.note(`a sample failed: ${(error as Error).message.trim().split('\n').slice(0, 12).join('\n  ')}`)
  }
}
