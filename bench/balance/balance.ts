import type { Random } from '@troupe/core'
import type { Bench, Report, RunOptions } from '../bench.ts'
import { runActors } from './actors.ts'
import { type Farm, runFarm } from './farm.ts'
import { timePicks } from './picks.ts'
import { POLICIES } from './policies.ts'

/** Three situations with 20 nodes, each with a limit for the 99th percentile of the default strategy, in ms. */
const FARMS = {
  oneCaller: { callers: 1, slowNodes: 0, barMs: 53 },
  manyCallers: { callers: 20, slowNodes: 0, barMs: 90 },
  slowNodes: { callers: 20, slowNodes: 4, barMs: 100 },
} as const
type FarmName = keyof typeof FARMS
const NAMES = Object.keys(FARMS) as FarmName[]

/** The strategy that the docs recommend for many callers. It must stay within the limits. */
const DEFAULT = 'least-loaded'

/** Latencies and costs for callers, averaged over the seeds. */
interface Figure {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  /** Additional round trips per request. */
  readonly probes: number
  readonly turnedDown: number
}

export const balance: Bench = {
  name: 'balance',
  about: 'latencies with each balancing strategy, on virtual time, and the CPU time of a pick',
  rounds: 5,
  extra: { link: /^\d+(\.\d+)?$/ },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const linkMs = Number(extra.link ?? 0.1)
    const requests = quick ? 50_000 : 200_000
    const workloads = Object.fromEntries(
      NAMES.map((farm) => [farm, figuresOf({ ...FARMS[farm], requests, linkMs }, rounds)]),
    ) as Record<FarmName, Record<string, Figure>>
    const actors = await throughActors({ ...FARMS.slowNodes, requests: quick ? 2_000 : 40_000, linkMs, seed: 1 }, quick)
    const nsPerPick = timePicks(quick ? 10_000 : 1_000_000)
    const summary = {
      strategy: DEFAULT,
      p99Ms: Object.fromEntries(NAMES.map((farm) => [farm, workloads[farm][DEFAULT]!.p99Ms])),
      barMs: Object.fromEntries(NAMES.map((farm) => [farm, FARMS[farm].barMs])),
    }
    const over = NAMES.filter((farm) => workloads[farm][DEFAULT]!.p99Ms > FARMS[farm].barMs)
    // A quick run is too short to judge.
    const failed = quick || over.length === 0 ? {} : { failed: `${DEFAULT} exceeds its limit in: ${over.join(', ')}` }
    return { json: { workloads, actors, nsPerPick, summary }, text: textOf(workloads, actors, nsPerPick), ...failed }
  },
}

function figuresOf(farm: Omit<Farm, 'seed'>, seeds: number): Record<string, Figure> {
  return Object.fromEntries(
    Object.entries(POLICIES).map(([name, policy]) => {
      const runs = Array.from({ length: seeds }, (_, i) => runFarm({ ...farm, seed: i + 1 }, policy))
      const mean = (figure: (run: (typeof runs)[number]) => number): number =>
        Number((runs.reduce((sum, run) => sum + figure(run), 0) / seeds).toFixed(2))
      const quantile = (part: number): number => mean(({ latenciesMs }) => quantileOf(latenciesMs, part))
      const p50Ms = quantile(0.5)
      const p99Ms = quantile(0.99)
      const p999Ms = quantile(0.999)
      return [
        name,
        { p50Ms, p99Ms, p999Ms, probes: mean(({ probes }) => probes), turnedDown: mean((run) => run.turnedDown) },
      ]
    }),
  )
}

/** Runs real actors with the default strategy, and with the one for a single caller. Returns 99th percentiles in ms. */
async function throughActors(farm: Farm, quick: boolean): Promise<Record<string, number>> {
  const p99Ms: Record<string, number> = {}
  for (const name of [DEFAULT, 'least-connections']) {
    const strategyOf = (random: Random) => POLICIES[name]!(random, [])
    const size = quick ? { callers: 5, nodes: 5, slowNodes: 1 } : { nodes: 20 }
    p99Ms[name] = Number(quantileOf(await runActors({ ...farm, ...size }, strategyOf), 0.99).toFixed(2))
  }
  return p99Ms
}

function quantileOf(sorted: Float64Array, part: number): number {
  return sorted[Math.floor(part * sorted.length)]!
}

function textOf(
  workloads: Readonly<Record<FarmName, Readonly<Record<string, Figure>>>>,
  actors: Readonly<Record<string, number>>,
  nsPerPick: Readonly<Record<string, number>>,
): string {
  const width = Math.max(...Object.keys({ ...POLICIES, ...nsPerPick }).map(({ length }) => length))
  const cell = ({ p50Ms, p99Ms, p999Ms }: Figure): string =>
    [p50Ms, p99Ms, p999Ms].map((ms) => ms.toFixed(0).padStart(7)).join('')
  const rows = Object.keys(POLICIES).map((name) => {
    const figures = NAMES.map((farm) => workloads[farm][name]!)
    const { probes, turnedDown } = figures.at(-1)!
    return `${name.padEnd(width)}${figures.map(cell).join('  ')}${(probes + turnedDown).toFixed(1).padStart(8)}`
  })
  return [
    `ms, averages over the rounds, each with a seed of its own: 50th, 99th and 99.9th percentile; more: additional round trips per request`,
    `${''.padEnd(width)}${['one caller', '20 callers', '... 4 slow nodes'].map((head) => head.padStart(21)).join('  ')}    more`,
    ...rows,
    '',
    `99th percentile of the last with real actors: ${Object.entries(actors)
      .map(([name, ms]) => `${name} ${ms.toFixed(0)}`)
      .join(', ')}`,
    '',
    'ns of CPU for a pick of 20 targets',
    ...Object.entries(nsPerPick).map(([name, ns]) => `${name.padEnd(width)}${ns.toFixed(0).padStart(7)}`),
  ].join('\n')
}
