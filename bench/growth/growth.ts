import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Bench, chosen, listOf, median, type RunOptions, rotated } from '../bench.ts'
import { bundle } from '../bundle.ts'
import { answerOf, killAll, start } from '../replication/processes.ts'
import type { Data, Usage, Work } from './node-main.ts'

type Figures = Record<string, number>

const MIB = 2 ** 20
const COUNTS = { rows: 5_000_000, jobs: 1_000_000, runs: 500_000 } as const
/** A small row with its key, and its share of the large values. */
const BYTES_PER_ROW = 100 + 14 + 100_000 / 125

/** Starts nodes in the folders of one run. */
class Nodes {
  readonly root: string = mkdtempSync(join(tmpdir(), 'troupe-growth-'))
  readonly #program: string
  readonly #started: ChildProcess[] = []

  constructor(program: string) {
    this.#program = program
  }

  async start(folder: string, ...rowsIn: readonly 'memory'[]): Promise<ChildProcess> {
    const node = await start(this.#program, join(this.root, folder), ...rowsIn)
    this.#started.push(node)
    return node
  }

  async clear(): Promise<void> {
    await killAll(this.#started)
    for (const name of readdirSync(this.root)) rmSync(join(this.root, name), { recursive: true })
  }
}

type Measurement = (nodes: Nodes, options: RunOptions) => Promise<Figures>

const MEASUREMENTS: Readonly<Record<string, Measurement>> = {
  rows,
  jobs: async (nodes, options) => (await grow(await nodes.start('jobs'), 'jobs', options)).figures,
  runs: async (nodes, options) => (await grow(await nodes.start('runs'), 'runs', options)).figures,
  hot,
}

export const growth: Bench = {
  name: 'growth',
  about: 'memory, disk space and restarts of one node with much data, on Linux; [--only=NAME,...] [--percent=N]',
  rounds: 3,
  extra: { only: listOf(Object.keys(MEASUREMENTS)), percent: /^[1-9]\d*$/ },
  async run(options) {
    const { dir, remove } = await bundle('growth/node-main.ts')
    const nodes = new Nodes(join(dir, 'node-main.js'))
    const figures: Figures = {}
    try {
      for (const name of chosen(Object.keys(MEASUREMENTS), options.extra.only)) {
        Object.assign(figures, await MEASUREMENTS[name]!(nodes, options))
        await nodes.clear()
      }
    } finally {
      await nodes.clear()
      rmSync(nodes.root, { recursive: true })
      remove()
    }
    const lines = Object.entries(figures).map(([name, value]) => `${name.padEnd(28)}${value.toFixed(2).padStart(12)}`)
    return { json: figures, text: lines.join('\n') }
  },
}

function countOf(data: Data, { quick, extra }: RunOptions): number {
  return quick ? 1_000 : (COUNTS[data] * Number(extra.percent ?? 100)) / 100
}

/** Fills a node with a tenth of the data, and then with the rest. The memory is measured when the node has settled. */
async function grow(
  node: ChildProcess,
  data: Data,
  options: RunOptions,
): Promise<{ readonly figures: Figures; readonly usage: Usage }> {
  const count = countOf(data, options)
  await ask(node, { kind: 'fill', data, from: 0, to: count / 10 })
  const tenth = await ask<Usage>(node, { kind: 'settle' })
  const startMs = performance.now()
  await ask(node, { kind: 'fill', data, from: count / 10, to: count })
  const filledMs = performance.now()
  const usage = await ask<Usage>(node, { kind: 'settle' })
  const figures = {
    [`${data}FillSeconds`]: (filledMs - startMs) / 1_000,
    [`${data}SettleSeconds`]: (performance.now() - filledMs) / 1_000,
    [`${data}TenthMiB`]: tenth.memoryBytes / MIB,
    [`${data}MiB`]: usage.memoryBytes / MIB,
    [`${data}VsTenth`]: usage.memoryBytes / tenth.memoryBytes,
    [`${data}PeakMiB`]: usage.peakBytes / MIB,
  }
  return { figures, usage }
}

async function rows(nodes: Nodes, options: RunOptions): Promise<Figures> {
  const count = countOf('rows', options)
  const node = await nodes.start('full')
  const { figures, usage } = await grow(node, 'rows', options)
  const dataBytes = count * BYTES_PER_ROW
  const diskVsData = sizeOf(join(nodes.root, 'full')) / dataBytes
  await stop(node)
  await stop(await probed(nodes, 'empty', 0, []))

  const startsMs = { empty: [] as number[], stopped: [] as number[], killed: [] as number[] }
  for (let round = 0; round < options.rounds; round++) {
    await stop(await probed(nodes, 'empty', 0, startsMs.empty))
    await stop(await probed(nodes, 'full', count, startsMs.stopped))
  }
  for (let round = 0, loaded = await probed(nodes, 'full', count, []); round < options.rounds; round++) {
    loaded.send({ kind: 'fill', data: 'rows', from: 0, to: count } satisfies Work)
    await sleep(options.quick ? 20 : 10_000)
    await killAll([loaded])
    loaded = await probed(nodes, 'full', count, startsMs.killed)
  }
  const emptyStartMs = median(startsMs.empty)
  return {
    ...figures,
    diskVsData,
    writtenVsData: usage.writtenBytes / dataBytes,
    emptyStartMs,
    startAfterStopVsEmpty: median(startsMs.stopped) / emptyStartMs,
    startAfterKillVsEmpty: median(startsMs.killed) / emptyStartMs,
  }
}

/** Starts a node, and adds the time until it has answered to a list. */
async function probed(nodes: Nodes, folder: string, count: number, timesMs: number[]): Promise<ChildProcess> {
  const node = await nodes.start(folder)
  timesMs.push(await ask(node, { kind: 'probe', count }))
  return node
}

/** Compares writes to 1,000 keys, by default and with all rows in memory. */
async function hot(nodes: Nodes, { rounds, quick }: RunOptions): Promise<Figures> {
  const columns = [await nodes.start('files'), await nodes.start('memory', 'memory')]
  const figures: Figures = {}
  for (const data of ['rows', 'entities'] as const) {
    const rates = new Map(columns.map((node) => [node, [] as number[]]))
    // The first round warms up.
    for (let round = 0; round <= rounds; round++)
      for (const node of rotated(columns, round))
        rates.get(node)!.push(await ask(node, { kind: 'hot', data, forMs: quick ? 20 : 3_000 }))
    const [inFiles, inMemory] = columns.map((node) => median(rates.get(node)!.slice(1)))
    const name = data === 'rows' ? 'hotRows' : 'hotEntities'
    figures[`${name}PerSecond`] = inFiles!
    figures[`${name}VsMemory`] = inFiles! / inMemory!
  }
  return figures
}

async function stop(node: ChildProcess): Promise<void> {
  await ask(node, { kind: 'stop' })
  await killAll([node])
}

function ask<T>(node: ChildProcess, work: Work): Promise<T> {
  node.send(work)
  return answerOf(node)
}

function sizeOf(folder: string): number {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  return names.reduce((sum, name) => sum + 512 * statSync(join(folder, name)).blocks, 0)
}
