import { median, spreadOf } from '../bench.ts'
import type { Measured } from './sample.ts'
import type { WorkloadName } from './workloads.ts'

/** Result of one workload in one runtime. */
export interface Figure {
  /** Median of the rounds. */
  readonly opsPerCpuSecond: number
  /** Largest minus smallest, over the median. */
  readonly spread: number
  /** Rate by wall-clock time. */
  readonly opsPerSecond: number
  readonly samples: readonly number[]
}

export type Figures = Partial<Record<WorkloadName, Readonly<Record<string, Figure>>>>

/** Other actor frameworks for JavaScript. The best of them is the alternative for a user. */
export const PEERS: readonly string[] = ['nact', 'comedy', 'xstate', 'effect']

export function figure(samples: readonly Measured[]): Figure {
  const rates = samples.map(({ operations, cpuSeconds }) => operations / cpuSeconds)
  const opsPerCpuSecond = median(rates)
  return {
    opsPerCpuSecond,
    spread: spreadOf(rates),
    opsPerSecond: median(samples.map(({ operations, seconds }) => operations / seconds)),
    samples: rates,
  }
}

/** Ratios of troupe to others. Null if a run lacks the columns or workloads. */
export interface Summary {
  /** Ratio to another commit. */
  readonly vsBefore: number | null
  readonly worstVsBefore: number | null
  readonly worstVsBeforeWorkload: string | null
  readonly vsBare: number | null
  readonly worstVsBare: number | null
  readonly worstVsBareWorkload: string | null
  readonly vsErlang: number | null
  readonly worstVsErlang: number | null
  readonly worstVsErlangWorkload: string | null
  readonly vsBestPeer: number | null
  readonly worstVsBestPeer: number | null
  readonly worstVsBestPeerWorkload: string | null
}

/** Returns troupe's rate over that of others: geometric means over common workloads, and the smallest ratio. */
export function summarize(figures: Figures): Summary {
  const [vsBefore, worstVsBefore, worstVsBeforeWorkload] = compare(figures, ({ before }) => before?.opsPerCpuSecond)
  const [vsBare, worstVsBare, worstVsBareWorkload] = compare(figures, ({ bare }) => bare?.opsPerCpuSecond)
  const [vsErlang, worstVsErlang, worstVsErlangWorkload] = compare(figures, ({ erlang }) => erlang?.opsPerCpuSecond)
  const [vsBestPeer, worstVsBestPeer, worstVsBestPeerWorkload] = compare(figures, bestPeer)
  return {
    vsBefore,
    worstVsBefore,
    worstVsBeforeWorkload,
    vsBare,
    worstVsBare,
    worstVsBareWorkload,
    vsErlang,
    worstVsErlang,
    worstVsErlangWorkload,
    vsBestPeer,
    worstVsBestPeer,
    worstVsBestPeerWorkload,
  }
}

type Row = Readonly<Record<string, Figure>>

/** Returns the rate of the best peer; undefined if none has the workload. */
export function bestPeer(row: Row): number | undefined {
  const rates = PEERS.map((peer) => row[peer]?.opsPerCpuSecond).filter((rate) => rate !== undefined)
  return rates.length === 0 ? undefined : Math.max(...rates)
}

function compare(
  figures: Figures,
  rateOf: (row: Row) => number | undefined,
): [mean: number | null, worst: number | null, workload: string | null] {
  let logs = 0
  let count = 0
  let worst: number | null = null
  let workload: string | null = null
  for (const [name, row] of Object.entries(figures)) {
    const rate = rateOf(row)
    if (row.troupe === undefined || rate === undefined) continue
    const ratio = row.troupe.opsPerCpuSecond / rate
    logs += Math.log(ratio)
    count++
    if (worst !== null && ratio >= worst) continue
    worst = ratio
    workload = name
  }
  return [count === 0 ? null : Math.exp(logs / count), worst, workload]
}
