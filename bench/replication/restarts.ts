import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { median, type Report, rotated } from '../bench.ts'
import { type Bundle, bundle } from '../bundle.ts'
import type { ContestOptions } from './contest.ts'
import { answerOf, killAll, start } from './processes.ts'
import type { Figures, Work } from './restart-main.ts'

export interface RestartOptions extends ContestOptions {
  readonly rows: number
  /** The starts of a round, in order, by the names of their figures. */
  readonly starts: Readonly<Record<string, Pick<Work, 'lists' | 'settles'>>>
}

/** Fills a keyspace of one node, and kills its process. Each start after that ends with a kill too. */
export async function restarts(name: string, { rounds, before, rows, starts }: RestartOptions): Promise<Report> {
  const bundles: Bundle[] = []
  /** The samples of each figure: for this checkout, and for the other commit. */
  const samples = new Map<string, number[][]>()
  try {
    for (const commit of before === undefined ? [undefined] : [undefined, before])
      bundles.push(await bundle('replication/restart-main.ts', commit))
    const measure = async (label: string, work: Work, round: number): Promise<void> => {
      for (const [column, { dir }] of rotated([...bundles.entries()], round))
        for (const [figure, value] of Object.entries(await run(dir, work))) {
          const columns = samples.get(`${label}.${figure}`) ?? bundles.map((): number[] => [])
          samples.set(`${label}.${figure}`, columns)
          columns[column]!.push(value)
        }
    }
    await measure('load', { kind: 'fill', rows }, 0)
    for (let round = 0; round < rounds; round++)
      for (const [label, work] of Object.entries(starts))
        await measure(label, { kind: 'restart', rows, ...work }, round)
  } finally {
    for (const built of bundles) built.remove()
  }
  const figures = [...samples].map(([figure, columns]) => [figure, columns.map(median)] as const)
  const line = (head: string, cells: readonly string[]): string =>
    head.padEnd(30) + cells.map((cell) => cell.padStart(14)).join('')
  const lines = figures.map(([figure, [now, old]]) =>
    line(figure, [now!.toFixed(0), ...(old === undefined ? [] : [old.toFixed(0), (now! / old).toFixed(2)])]),
  )
  const heads = before === undefined ? ['now'] : ['now', 'before', 'now / before']
  return {
    json: { [name]: Object.fromEntries(figures.map(([figure, [now, before]]) => [figure, { now, before }])) },
    text: [line(`one node, ${rows} rows`, heads), ...lines].join('\n'),
  }
}

async function run(dir: string, work: Work): Promise<Figures> {
  const folder = join(dir, 'data')
  mkdirSync(folder, { recursive: true })
  const child = await start(join(dir, 'restart-main.js'), folder)
  try {
    child.send(work)
    return await answerOf<Figures>(child)
  } finally {
    await killAll([child])
  }
}
