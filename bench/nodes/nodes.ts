import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { noPostgres } from '@troupe/test-tools/postgres-server'
import type { Bench, Report, RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'
import { runProcesses } from './processes.ts'
import type { Figures } from './work.ts'

/** The idle rates of the largest simulated cluster may be this many times those of the smallest. */
const MAX_GROWTH = 2
const RATES = ['messages', 'mostMessages', 'queries', 'rows'] as const

/** Measures the idle cost and the recovery of clusters with an engine's membership, by their size. */
export const nodes: Bench = {
  name: 'nodes',
  about:
    'idle cost and failover by number of nodes on an engine; [--simulated=10,200,1000] [--processes=20] [--wave=N]',
  rounds: 1,
  extra: { simulated: /^\d+(,\d+)*$/, processes: /^\d+$/, wave: /^[1-9]\d*$/ },
  async run({ quick, extra }: RunOptions): Promise<Report> {
    const [simulation, node] = await Promise.all([bundle('nodes/simulated-main.ts'), bundle('nodes/node-main.ts')])
    try {
      const simulated: Figures[] = []
      for (const size of (extra.simulated ?? (quick ? '10,60' : '10,200,1000')).split(',')) {
        const program = ['--max-old-space-size=8192', join(simulation.dir, 'simulated-main.js'), size]
        simulated.push(JSON.parse((await promisify(execFile)(process.execPath, program)).stdout))
      }
      const size = Number(extra.processes ?? (quick ? 0 : 20))
      const wave = Math.min(size, Number(extra.wave ?? size))
      const isSkipped = size < 2 || noPostgres !== null
      const real = isSkipped ? [] : [await runProcesses(join(node.dir, 'node-main.js'), size, wave, quick)]
      const lines = [HEADS, ...simulated.map(rowOf('simulated')), ...real.map(rowOf('processes'))]
      const text = lines.map((row) => row.map((cell) => cell.padStart(11)).join('')).join('\n')
      const report = {
        json: { simulated, real },
        text: noPostgres === null ? text : `${text}\nprocesses: ${noPostgres}`,
      }
      const grown = RATES.filter((rate) => simulated.at(-1)![rate] > MAX_GROWTH * simulated[0]![rate])
      return grown.length === 0 ? report : { ...report, failed: `these idle rates have more than doubled: ${grown}` }
    } finally {
      simulation.remove()
      node.remove()
    }
  },
}

// biome-ignore format: one line
const HEADS = ['', 'nodes', 'msgs/s', 'most/s', 'queries/s', 'rows/s', 'links', 'hosts', 'start s', 'failover s', 'join s', 'conns', 'peak conns']

function rowOf(kind: string): (figures: Figures) => readonly string[] {
  return (figures) => [
    kind,
    String(figures.nodes),
    ...RATES.map((rate) => figures[rate].toFixed(1)),
    String(figures.links),
    String(figures.hosts),
    ...[figures.startMs, figures.failoverMs, figures.joinMs].map((ms) => (ms / 1_000).toFixed(2)),
    String(figures.connections?.idle ?? '-'),
    String(figures.connections?.peak ?? '-'),
  ]
}
