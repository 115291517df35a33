/** The results of a run, and their table. */
export interface Report {
  readonly phases: readonly Phase[]
  readonly acknowledged: number
  /** Acknowledged writes that the replicas lack in the end. */
  readonly lost: number
}

export interface Phase {
  readonly title: string
  /** One for each request that succeeded. */
  readonly latenciesMs: number[]
  /** The number of answers of each server that runs at the end of the phase. */
  readonly answers: Map<string, number>
  failed: number
  hits: number
  misses: number
}

export function newPhase(title: string): Phase {
  return { title, latenciesMs: [], answers: new Map(), failed: 0, hits: 0, misses: 0 }
}

export function formatReport({ phases, acknowledged, lost }: Report): string {
  const head = formatRow('', ['requests', 'failed', 'hit rate', 'p50 ms', 'p99 ms'], 'shares')
  return [head, ...phases.map(formatPhase), '', `lost writes: ${lost} of ${acknowledged} acknowledged`].join('\n')
}

function formatPhase({ title, latenciesMs, answers, failed, hits, misses }: Phase): string {
  const sorted = latenciesMs.toSorted((a, b) => a - b)
  const percentiles = [0.5, 0.99].map((part) => sorted[Math.floor(part * sorted.length)]?.toFixed(1) ?? '-')
  const total = [...answers.values()].reduce((sum, count) => sum + count, 0)
  const shares = [...answers].map(([name, count]) => `${name} ${percent(count, total)}`).sort()
  const figures = [sorted.length + failed, failed, percent(hits, hits + misses), ...percentiles]
  return formatRow(title, figures, shares.join('  '))
}

function formatRow(title: string, figures: readonly (string | number)[], shares: string): string {
  return `${title.padEnd(13)}${figures.map((figure) => `${figure}`.padStart(10)).join('')}   ${shares}`
}

function percent(part: number, whole: number): string {
  return whole === 0 ? '-' : `${Math.round((100 * part) / whole)}%`
}
