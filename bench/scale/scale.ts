import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { PostgresServer } from '@troupe/test-tools/postgres-server'
import { type Bench, chosen, listOf, type Report, type RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'
import type { Commands } from './node-main.ts'
import type { Experiment } from './simulated.ts'
import { type Figures, KINDS, type Kind, type Setup, STORES } from './work.ts'

type Part = Experiment | keyof Commands

interface Plan {
  readonly kinds: readonly Kind[]
  readonly nodes: readonly number[]
  readonly handlerMs: number
}

interface Point extends Setup {
  readonly part: Part
  readonly figures: Figures
}

const PLANS: Readonly<Record<Part, Plan>> = {
  nodes: { kinds: ['entities', 'zipf', 'workflow', 'queue', 'balancer'], nodes: [3, 6, 12, 24, 48], handlerMs: 20 },
  load: { kinds: ['entities', 'zipf', 'balancer', 'actor'], nodes: [3], handlerMs: 20 },
  doubling: { kinds: ['entities', 'workflow', 'queue'], nodes: [12], handlerMs: 20 },
  rush: { kinds: ['entities', 'workflow'], nodes: [3, 6, 12], handlerMs: 20 },
  quiet: { kinds: ['entities', 'workflow', 'queue'], nodes: [3], handlerMs: 10 },
  placement: { kinds: ['entities'], nodes: [24], handlerMs: 20 },
  cheap: { kinds: ['entities'], nodes: [3, 12, 24], handlerMs: 0.1 },
  real: { kinds: ['entities'], nodes: [3, 6, 12], handlerMs: 20 },
  'real-rush': { kinds: ['entities'], nodes: [3, 6, 12], handlerMs: 20 },
}
const PARTS = Object.keys(PLANS) as Part[]
const QUICK = { only: 'nodes,load', kinds: 'entities', nodes: '2', stores: 'engine', handler: '200' }
const BAR_WIDTH = 48

/** Draws the answers of a cluster against its nodes and against the offered load, beside the ideal. */
export const scale: Bench = {
  name: 'scale',
  about: 'answers by nodes and by offered load; [--only=nodes,load] [--kinds=queue] [--nodes=3,12] [--stores=engine]',
  rounds: 1,
  extra: {
    only: listOf(PARTS),
    kinds: listOf(KINDS),
    stores: listOf(STORES),
    nodes: /^[1-9]\d*(,[1-9]\d*)*$/,
    handler: /^[1-9]\d*$/,
  },
  async run({ quick, extra }: RunOptions): Promise<Report> {
    const options = { ...(quick && QUICK), ...extra }
    const points: Point[] = []
    for (const part of chosen(PARTS, options.only)) {
      const isReal = part === 'real' || part === 'real-rush'
      const program = await bundle(isReal ? 'scale/node-main.ts' : 'scale/simulated-main.ts')
      try {
        for (const setup of setupsOf(PLANS[part], options)) {
          const rows = await (isReal ? runProcesses(program.dir, part, setup) : simulate(program.dir, part, setup))
          const measured = rows.map((figures) => ({ part, ...setup, figures }))
          if (!quick) for (const point of measured) console.error(`${titleOf(point)}: ${lineOf(point, null)}`)
          points.push(...measured)
        }
      } finally {
        program.remove()
      }
    }
    return { json: { points }, text: chartsOf(points) }
  },
}

function* setupsOf(plan: Plan, options: Partial<typeof QUICK>): Generator<Setup> {
  const handlerMs = Number(options.handler ?? plan.handlerMs)
  for (const kind of options.kinds === undefined ? plan.kinds : chosen(KINDS, options.kinds)) {
    const stores = chosen(STORES, options.stores)
    for (const store of usesStore(kind) ? stores : stores.slice(0, 1))
      for (const nodes of options.nodes?.split(',').map(Number) ?? plan.nodes) yield { kind, store, nodes, handlerMs }
  }
}

function usesStore(kind: Kind): boolean {
  return kind !== 'balancer' && kind !== 'actor'
}

async function simulate(folder: string, experiment: Experiment, setup: Setup): Promise<readonly Figures[]> {
  const flags = ['--max-old-space-size=8192', '--max-semi-space-size=64']
  const program = [join(folder, 'simulated-main.js'), experiment, JSON.stringify(setup)]
  return JSON.parse((await promisify(execFile)(process.execPath, [...flags, ...program])).stdout)
}

/** Runs a part on processes with WebSockets, and with disks or a default PostgreSQL. */
async function runProcesses(folder: string, part: keyof Commands, setup: Setup): Promise<readonly Figures[]> {
  const server = setup.store === 'engine' ? await PostgresServer.start() : null
  try {
    const args = [JSON.stringify(setup), ...(server === null ? [] : [server.url])]
    const cluster = await startProcesses(join(folder, 'node-main.js'), setup.nodes, { args, execArgv: [], log: false })
    try {
      const rows = await commandRunner<Commands>()(await cluster.add('front'), part)
      if (cluster.crashes.length > 0) throw cluster.crashes[0]
      return rows
    } finally {
      await cluster.stop()
    }
  } finally {
    await server?.stop()
  }
}

function chartsOf(points: readonly Point[]): string {
  const charts = [...new Set(points.map(titleOf))].map((title) => {
    const curve = points.filter((point) => titleOf(point) === title)
    const largest = Math.max(...curve.map(({ figures }) => figures.ideal ?? 0))
    return [title, ...curve.map((point) => lineOf(point, largest))].join('\n')
  })
  return ['█ answers a second, ░ up to the ideal', ...charts].join('\n\n')
}

function titleOf({ part, kind, store, handlerMs }: Point): string {
  return `${part}: ${kind}${usesStore(kind) ? `, ${store}` : ''}, handlers of ${handlerMs} ms`
}

/** @param largest the rate of a full bar; null draws no bar */
function lineOf({ nodes, figures }: Point, largest: number | null): string {
  const { ideal, answers, times, ...others } = figures
  const cells = [`${String(nodes).padStart(3)} nodes${times === undefined ? '' : `, ${times}×`}`.padEnd(15)]
  if (ideal !== undefined && answers !== undefined) {
    if (largest !== null) {
      const width = (rate: number): number => Math.round((BAR_WIDTH * rate) / largest)
      cells.push('█'.repeat(width(answers)).padEnd(width(ideal), '░').padEnd(BAR_WIDTH))
    }
    cells.push(`${answers.toFixed(0).padStart(4)} of ${ideal.toFixed(0).padStart(4)}`, (answers / ideal).toFixed(2))
  }
  for (const [name, value] of Object.entries(others)) cells.push(`${name} ${Math.round(100 * value) / 100}`)
  return cells.join('  ')
}
