import { type Bench, chosen, listOf, type Report, type RunOptions, rotated } from '../bench.ts'
import { COMMIT } from '../bundle.ts'
import { Samples } from './build.ts'
import { Results } from './results.ts'
import { runSample } from './run-sample.ts'
import { PEERS } from './summary.ts'
import { WORKLOADS } from './workloads.ts'

const COLUMNS: readonly string[] = ['troupe', 'bare', ...PEERS, 'erlang']
const ROWS = [...WORKLOADS, 'idle'] as const

/** Compares the same workloads in Troupe, a bare loop and other runtimes, by CPU time. */
export const actors: Bench = {
  name: 'actors',
  about:
    'Savina workloads beside a bare loop and other runtimes; [--only=WORKLOAD,...] [--runtimes=NAME,...] [--before=COMMIT]',
  rounds: 5,
  extra: { only: listOf(ROWS), runtimes: listOf(COLUMNS), before: COMMIT },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const rows = chosen(ROWS, extra.only)
    const runtimes = chosen(COLUMNS, extra.runtimes)
    const wanted = extra.before === undefined ? runtimes : ['before', ...runtimes]
    const results = new Results()
    const samples = await Samples.build(wanted.includes('erlang'), extra.before)
    const columns = wanted.filter((column) => column !== 'erlang' || samples.hasErlang)
    if (columns.length < wanted.length) results.note('erlang is skipped: there is no erl and erlc on the path')
    try {
      // Starting a process costs more than a quick sample, so one process runs all rows.
      const groups = quick ? [rows] : rows.map((row) => [row])
      for (let round = 0; round < rounds; round++) {
        for (const group of groups) {
          // Memory does not vary, so one round is enough.
          if (round > 0 && group[0] === 'idle') continue
          for (const column of rotated(columns, round)) {
            if (group.every((row) => results.lacks(column, row))) continue
            await take(column, () => runSample(samples.command(column, group, quick)), results)
          }
        }
      }
    } finally {
      samples.remove()
    }
    return results.report(chosen(WORKLOADS, extra.only), columns)
  },
}

async function take(column: string, run: () => ReturnType<typeof runSample>, results: Results): Promise<void> {
  try {
    results.add(column, await run())
  } catch (error) {
    // A sample of ours must not fail. If one of another runtime does, the table has fewer samples or a gap.
    if (column === 'troupe' || column === 'before' || column === 'bare') throw error
    results.note(`a sample failed: ${(error as Error).message.trim().split('\n').slice(0, 12).join('\n  ')}`)
  }
}
