import { median, spreadOf } from '../bench.ts'
import type { IdleFigures } from './pairs.ts'
import type { Measured } from './sample.ts'
import { WORKLOADS, type WorkloadName } from './workloads.ts'

/** Result of one workload in one runtime: medians of the samples. */
export interface Figure {
  /** Rate by wall-clock time. */
  readonly perSecond: number
  /** Rate by CPU time, of both processes together. */
  readonly perCpuSecond: number
  /** Largest minus smallest `perSecond`, over the median. */
  readonly spread: number
  readonly bytesPerMessage: number | null
  readonly p50Micros: number | null
  readonly p99Micros: number | null
}

export type Figures = Partial<Record<WorkloadName, Readonly<Record<string, Figure>>>> & {
  idle?: Readonly<Record<string, IdleFigures>>
}

/** Troupe's rate over those of others; null if a run lacks the columns or workloads. */
export interface Ratios {
  /** Tells of 64 bytes, over the ceiling. */
  readonly tellVsCeiling: number | null
  /** Tells of 1 KiB, over the ceiling. */
  readonly tell1kVsCeiling: number | null
  /** Asks one after the other, over a round trip of a raw socket. */
  readonly askVsRaw: number | null
  /** Asks in flight, over the same. */
  readonly asksVsRaw: number | null
  /** Tells of 64 bytes, over Erlang distribution. */
  readonly vsErlang: number | null
  /** Geometric mean of all workloads, over the same at another commit. */
  readonly vsBefore: number | null
  /** 256 asks in flight: Troupe over NATS, divided by Troupe over WebSockets. */
  readonly natsVsWs: number | null
}

export function figureOf(samples: readonly Measured[]): Figure {
  const rates = samples.map(({ operations, seconds }) => operations / seconds)
  const perSecond = median(rates)
  return {
    perSecond,
    perCpuSecond: median(samples.map(({ operations, cpuSeconds }) => operations / cpuSeconds)),
    spread: spreadOf(rates),
    bytesPerMessage: medianOf(samples.map(({ bytes, operations }) => (bytes === null ? null : bytes / operations))),
    p50Micros: medianOf(samples.map(({ p50Ms }) => (p50Ms === null ? null : p50Ms * 1e3))),
    p99Micros: medianOf(samples.map(({ p99Ms }) => (p99Ms === null ? null : p99Ms * 1e3))),
  }
}

/** @returns ratios by wall-clock time, and by the CPU time of both processes, which varies less on a busy machine */
export function summarize(figures: Figures): Ratios & { readonly byCpu: Ratios } {
  return { ...ratios(figures, 'perSecond'), byCpu: ratios(figures, 'perCpuSecond') }
}

function ratios(figures: Figures, what: 'perSecond' | 'perCpuSecond'): Ratios {
  const over = (workload: WorkloadName, other: string): number | null => {
    const own = figures[workload]?.troupe?.[what]
    const theirs = figures[workload]?.[other]?.[what]
    return own === undefined || theirs === undefined ? null : own / theirs
  }
  const overBefore = WORKLOADS.map((name) => over(name, 'before')).filter((ratio) => ratio !== null)
  const logs = overBefore.reduce((sum, ratio) => sum + Math.log(ratio), 0)
  const overNats = over('asks256', 'nats')
  return {
    tellVsCeiling: over('tell64', 'ceiling'),
    tell1kVsCeiling: over('tell1k', 'ceiling'),
    askVsRaw: over('ask', 'raw'),
    asksVsRaw: over('asks', 'raw'),
    vsErlang: over('tell64', 'erlang'),
    vsBefore: overBefore.length === 0 ? null : Math.exp(logs / overBefore.length),
    natsVsWs: overNats === null ? null : 1 / overNats,
  }
}

function medianOf(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null)
  return known.length === 0 ? null : median(known)
}
