import type { ChildProcess } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import pg from 'pg'
import { type Bench, chosen, listOf, median, type Report, type RunOptions, rotated } from '../bench.ts'
import { type Bundle, bundle, COMMIT } from '../bundle.ts'
import { answerOf, killAll, start } from '../replication/processes.ts'
import { closedLoop, openLoop } from './loads.ts'
import type { NodeOptions, Works } from './node-main.ts'

type Size = Omit<NodeOptions, 'folder'>
type Sample = Readonly<Record<string, number>>
type Column = 'now' | 'before' | 'PostgreSQL'

const ONE: Size = { types: 1, queues: 0, workflows: 0 }
const ONE_OF_EACH: Size = { types: 1, queues: 1, workflows: 1 }
const MANY: Size = { types: 30, queues: 10, workflows: 10 }
const LOAD_MS = 2_000
const PACED_MS = 300_000

/** Measures one checkout. Each call starts a process with a new folder, unless it restarts the last one. */
class Nodes {
  readonly column: Column
  readonly #built: Bundle
  readonly #running: ChildProcess[] = []
  #folders = 0

  constructor(column: Column, built: Bundle) {
    this.column = column
    this.#built = built
  }

  async start(size: Size, isRestart = false): Promise<Ask> {
    if (!isRestart) this.#folders++
    const options: NodeOptions = { ...size, folder: this.#folder(this.#folders) }
    const child = await start(join(this.#built.dir, 'node-main.js'), JSON.stringify(options))
    this.#running.push(child)
    return ((kind: keyof Works, work: unknown) => {
      const answer = answerOf(child)
      child.send([kind, work])
      return answer
    }) as Ask
  }

  #folder(number: number): string {
    return join(this.#built.dir, `data-${number}`)
  }

  kill(): Promise<void> {
    return killAll(this.#running.splice(0))
  }

  async remove(): Promise<void> {
    await this.kill()
    for (; this.#folders > 0; this.#folders--) rmSync(this.#folder(this.#folders), { recursive: true, force: true })
  }
}

type Ask = <K extends keyof Works>(kind: K, ...work: Parameters<Works[K]>) => ReturnType<Works[K]>

interface Run {
  readonly all: readonly Nodes[]
  readonly rounds: number
  readonly quick: boolean
  record(column: Column, sample: Sample): void
}

const PARTS = {
  /** The same requests on a node with one type of each kind, and on one with many. */
  async mix({ all, rounds, quick, record }: Run): Promise<void> {
    const forMs = quick ? 50 : LOAD_MS
    const pairs: { readonly column: Column; readonly few: Ask; readonly many: Ask }[] = []
    for (const nodes of all) {
      const pair = { column: nodes.column, few: await nodes.start(ONE_OF_EACH), many: await nodes.start(MANY) }
      await Promise.all([pair.few('start'), pair.many('start')])
      pairs.push(pair)
    }
    for (const what of ['changes', 'mix'] as const)
      for (let round = quick ? 0 : -2; round < rounds; round++)
        for (const { column, few, many } of rotated(pairs, round + 2)) {
          const one = await few('load', { what, forMs })
          const { perSecond, syncsPer1000 } = await many('load', { what, forMs })
          if (round < 0) continue
          record(column, {
            [`${what}PerSecond`]: perSecond,
            [`${what}SyncsPer1000`]: syncsPer1000,
            [`${what}RateVsOne`]: perSecond / one.perSecond,
            [`${what}SyncsVsOne`]: syncsPer1000 / one.syncsPer1000,
          })
        }
  },
  async disk({ all, quick, record }: Run): Promise<void> {
    for (const nodes of all) {
      const ask = await nodes.start({ ...ONE, types: MANY.types })
      record(nodes.column, await ask('overwrite', { rounds: quick ? 2 : 150 }))
      await nodes.remove()
    }
  },
  async start({ all, rounds, quick, record }: Run): Promise<void> {
    const sizes = { oneType: ONE, queues: { types: 0, queues: quick ? 3 : 100, workflows: 0 } }
    for (let round = 0; round < Math.ceil(rounds / 2); round++)
      for (const [name, size] of Object.entries(sizes))
        for (const nodes of rotated(all, round))
          for (const when of ['New', 'Restart']) {
            const ask = await nodes.start(size, when === 'Restart')
            record(nodes.column, { [`${name}${when}CpuMs`]: await ask('start') })
            await nodes.kill()
          }
  },
  /** Each column runs at a third of its own maximum. */
  async latency({ all: [now], quick, record }: Run): Promise<void> {
    const [loadMs, forMs] = quick ? [50, 100] : [3 * LOAD_MS, PACED_MS]
    const ask = await now!.start(ONE)
    await ask('load', { what: 'changes', forMs: loadMs })
    const perSecond = (await ask('load', { what: 'changes', forMs: loadMs })).perSecond / 3
    record('now', { pacedPerSecond: perSecond, ...(await ask('paced', { perSecond, forMs })) })
    await now!.remove()
    if (noPostgres === null) record('PostgreSQL', await pacedPostgres(loadMs, forMs))
    else console.error(`postgres is skipped: it ${noPostgres}`)
  },
}
const NAMES = Object.keys(PARTS) as (keyof typeof PARTS)[]

/** Measures what the number of entity types, queues and workflows costs one node with a disk. */
export const types: Bench = {
  name: 'types',
  about:
    '30 entity types, 10 queues and 10 workflows on one node: rates, syncs, disk, start, latency; [--only=NAME,...] [--before=COMMIT]',
  rounds: 5,
  extra: { only: listOf(NAMES), before: COMMIT },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const samples = new Map<string, Partial<Record<Column, number[]>>>()
    const record = (column: Column, sample: Sample): void => {
      for (const [figure, value] of Object.entries(sample))
        samples.set(figure, { ...samples.get(figure), [column]: [...(samples.get(figure)?.[column] ?? []), value] })
    }
    const bundles: Bundle[] = []
    const all: Nodes[] = []
    try {
      for (const commit of extra.before === undefined ? [undefined] : [undefined, extra.before]) {
        bundles.push(await bundle('types/node-main.ts', commit))
        all.push(new Nodes(commit === undefined ? 'now' : 'before', bundles.at(-1)!))
      }
      for (const name of chosen(NAMES, extra.only)) {
        await PARTS[name]({ all, rounds, quick, record })
        await Promise.all(all.map((nodes) => nodes.remove()))
      }
    } finally {
      await Promise.all(all.map((nodes) => nodes.kill()))
      for (const built of bundles) built.remove()
    }
    return reportOf(samples)
  },
}

/** Increments 1,000 rows with a prepared statement. The server makes a checkpoint each minute. */
async function pacedPostgres(loadMs: number, forMs: number): Promise<Sample> {
  const server = await PostgresServer.start()
  // The pool resolves before its connections have closed.
  const pool = new pg.Pool({ connectionString: server.url, max: 16 }).on('error', () => {})
  try {
    await pool.query('CREATE TABLE cells AS SELECT key, 0 AS n FROM generate_series(0, 999) key')
    await pool.query('ALTER TABLE cells ADD PRIMARY KEY (key)')
    await pool.query("ALTER SYSTEM SET checkpoint_timeout = '1min'")
    await pool.query('SELECT pg_reload_conf()')
    const text = 'UPDATE cells SET n = n + 1 WHERE key = $1 RETURNING n'
    const change = (n: number): Promise<unknown> => pool.query({ name: 'add', text, values: [n % 1_000] })
    await closedLoop(change, 64, loadMs)
    const perSecond = (await closedLoop(change, 64, loadMs)).perSecond / 3
    return { pacedPerSecond: perSecond, ...(await openLoop(change, perSecond, forMs)) }
  } finally {
    await pool.end()
    await server.stop()
  }
}

function reportOf(samples: ReadonlyMap<string, Partial<Record<Column, readonly number[]>>>): Report {
  const columns: readonly Column[] = ['now', 'before', 'PostgreSQL']
  const medians = [...samples].map(([figure, values]) => {
    const cells = columns.map((column) => values[column] && median(values[column]))
    return { figure, cells }
  })
  const line = (head: string, cells: readonly string[]): string =>
    (head.padEnd(24) + cells.map((cell) => cell.padStart(12)).join('')).trimEnd()
  const lines = medians.map(({ figure, cells }) =>
    line(
      figure,
      cells.map((cell) => cell?.toFixed(2) ?? ''),
    ),
  )
  const figuresOf = (i: number): object => Object.fromEntries(medians.map(({ figure, cells }) => [figure, cells[i]]))
  return {
    json: Object.fromEntries(columns.map((column, i) => [column, figuresOf(i)])),
    text: [line('', columns), ...lines].join('\n'),
  }
}
