import type { DrillReport } from '@troupe/testkit'

export interface Row {
  readonly name: string
  readonly seed: number | string
  /** The changes of its next release, which the seed has drawn; empty if it has none. */
  readonly changes: string
  /** Null if the drill has failed with an error. */
  readonly report: DrillReport | null
}

const seconds = (ms: number): string => (Number.isFinite(ms) ? (ms / 1_000).toFixed(1) : 'never')

const FIGURES: Readonly<Record<string, (report: DrillReport) => string | number>> = {
  requests: ({ requests }) => requests,
  failed: ({ failed }) => failed,
  lost: ({ lost }) => lost ?? '-',
  'wait s': ({ longestWaitMs }) => seconds(longestWaitMs),
  steps: ({ repeatedSteps }) => repeatedSteps,
  loads: ({ repeatedLoads }) => repeatedLoads,
  'copied MB': ({ copiedBytes }) => (copiedBytes / 1e6).toFixed(1),
  'normal s': ({ normalAfterMs }) => seconds(normalAfterMs),
  capacity: ({ capacityShare }) => capacityShare?.toFixed(2) ?? '-',
}

export function tableOf(rows: readonly Row[]): string {
  const header = ['drill', 'seed', ...Object.keys(FIGURES), 'over budget']
  const lines = [header, ...rows.map(textsOf)]
  const widths = header.map((_, column) => Math.max(...lines.map((line) => line[column]!.length)))
  const aligned = (text: string, column: number): string =>
    column === 0 || column === header.length - 1 ? text.padEnd(widths[column]!) : text.padStart(widths[column]!)
  return lines.map((line) => line.map(aligned).join('  ').trimEnd()).join('\n')
}

function textsOf({ name, seed, report }: Row): readonly string[] {
  const figures = Object.values(FIGURES).map((figureOf) => (report === null ? '-' : String(figureOf(report))))
  const misses = Object.entries(report?.overBudget ?? {}).map(([what, figure]) =>
    typeof figure === 'string' && what !== 'stage' ? what : `${what} ${figure}`,
  )
  return [name, String(seed), ...figures, report === null ? 'error' : misses.join(', ')]
}
