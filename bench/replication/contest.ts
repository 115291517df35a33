import { type ChildProcess, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathOf } from '@troupe/test-tools/postgres-server'
import { median, spreadOf } from '../bench.ts'
import { type Bundle, bundle } from '../bundle.ts'
import { CONTESTANTS, type ContestantName } from './contestants/index.ts'
import type { Load, Sample } from './load.ts'
import { answerOf, start } from './processes.ts'

export const IN_FLIGHT = [1, 16, 64, 256] as const
export const KINDS = ['writes', 'reads'] as const

type Kind = Load['kind']
/** A contestant, or `before`: the first one with the packages of another commit. */
export type Column = ContestantName | 'before'

/** Medians over the rounds. */
export interface Figure extends Sample {
  /** Largest minus smallest of `perSecond`, over the median. */
  readonly spread: number
}

export interface ContestOptions {
  readonly rounds: number
  readonly quick: boolean
  readonly before: string | undefined
  /** Default: `KINDS` and `IN_FLIGHT`. */
  readonly kinds?: readonly Kind[]
  readonly inFlight?: readonly number[]
}

/** Runs all contestants on one disk, and asks them in turn. */
export async function contest(names: readonly ContestantName[], options: ContestOptions): Promise<Results> {
  const { rounds, quick, before, kinds = KINDS, inFlight = IN_FLIGHT } = options
  const results = new Results(kinds, inFlight)
  const bundles: Bundle[] = []
  const clients = new Map<Column, ChildProcess>()
  const enter = async (column: Column, name: ContestantName, { dir }: Bundle): Promise<void> => {
    const folder = join(dir, 'data', name)
    mkdirSync(folder, { recursive: true })
    results.columns.push(column)
    clients.set(column, await start(join(dir, 'process-main.js'), 'client', name, folder))
  }
  try {
    const built = await bundle('replication/process-main.ts')
    bundles.push(built)
    for (const name of names) {
      const { program } = CONTESTANTS[name]
      if (program === null || spawnSync(pathOf(program) ?? program, ['--version']).status === 0)
        await enter(name, name, built)
      else results.note(`${name} is skipped: there is no ${program} on the path`)
    }
    if (before !== undefined) {
      bundles.push(await bundle('replication/process-main.ts', before))
      await enter('before', names[0]!, bundles[1]!)
    }
    for (let round = -1; round < rounds; round++) await measure(round, clients, quick ? 50 : 1_000, results)
  } finally {
    await Promise.all([...clients.values()].map(stopClient))
    for (const each of bundles) each.remove()
  }
  return results
}

/** Applies each load once to each contestant in turn. The first round warms up and does not count. */
async function measure(
  round: number,
  clients: ReadonlyMap<Column, ChildProcess>,
  forMs: number,
  results: Results,
): Promise<void> {
  // Another contestant is first each time.
  const columns = results.columns.map((_, i, all) => all[(i + round + 1) % all.length]!)
  for (const kind of results.kinds) {
    for (const inFlight of results.inFlight) {
      for (const column of columns) {
        const client = clients.get(column)!
        const load: Load = { kind, inFlight, forMs }
        client.send(load)
        const sample = await answerOf<Sample>(client)
        if (round >= 0) results.add(column, load, sample)
      }
    }
  }
}

export async function stopClient(client: ChildProcess): Promise<void> {
  if (client.exitCode !== null || client.signalCode !== null) return
  client.send('stop')
  await once(client, 'exit')
}

export class Results {
  readonly #samples = new Map<string, Sample[]>()
  /** Contestants that take part. The first one is compared with the others. */
  readonly columns: Column[] = []
  readonly notes: string[] = []
  readonly kinds: readonly Kind[]
  readonly inFlight: readonly number[]

  constructor(kinds: readonly Kind[], inFlight: readonly number[]) {
    this.kinds = kinds
    this.inFlight = inFlight
  }

  add(column: Column, { kind, inFlight }: Load, sample: Sample): void {
    const key = `${kind}/${inFlight}/${column}`
    this.#samples.getOrInsert(key, []).push(sample)
  }

  /** Prints a note on stderr at once, outside of the object of `--json`. */
  note(line: string): void {
    console.error(line)
    this.notes.push(line)
  }

  figure(kind: Kind, inFlight: number, column: Column): Figure | null {
    const samples = this.#samples.get(`${kind}/${inFlight}/${column}`)
    if (samples === undefined) return null
    const of = (name: keyof Sample): number => median(samples.map((sample) => sample[name]))
    return {
      perSecond: of('perSecond'),
      spread: spreadOf(samples.map(({ perSecond }) => perSecond)),
      p50Ms: of('p50Ms'),
      p99Ms: of('p99Ms'),
      clientCores: of('clientCores'),
    }
  }

  /** Returns the requests per second of `one` over those of `other`; null if one was skipped. */
  ratio(kind: Kind, inFlight: number, one: Column, other: Column): number | null {
    const a = this.figure(kind, inFlight, one)
    const b = this.figure(kind, inFlight, other)
    return a === null || b === null ? null : a.perSecond / b.perSecond
  }

  /** Figures by kind, requests in flight and column. */
  get workloads(): Record<string, Record<string, Record<string, Figure>>> {
    const columnsOf = (kind: Kind, inFlight: number): [string, Figure][] =>
      this.columns.map((column) => [column, this.figure(kind, inFlight, column)!])
    return Object.fromEntries(
      this.kinds.map((kind) => [
        kind,
        Object.fromEntries(this.inFlight.map((inFlight) => [inFlight, Object.fromEntries(columnsOf(kind, inFlight))])),
      ]),
    )
  }

  /** A table for each kind, with the ratios of the first column to the others. */
  get table(): string {
    const [first, ...others] = this.columns as [Column, ...Column[]]
    const ratios = others.map((other) => `${first}/${other}`)
    const head = [
      'in flight',
      ...this.columns,
      `${first} spread`,
      ...ratios,
      ...this.columns.map((column) => `${column} p99`),
    ]
    const blocks = this.kinds.map((kind) => {
      const lines = this.inFlight.map((inFlight) => {
        const figures = this.columns.map((column) => this.figure(kind, inFlight, column)!)
        return [
          String(inFlight),
          ...figures.map(({ perSecond }) => perSecond.toFixed(0)),
          figures[0]!.spread.toFixed(2),
          ...others.map((other) => this.ratio(kind, inFlight, first, other)!.toFixed(2)),
          ...figures.map(({ p99Ms }) => `${p99Ms.toFixed(1)} ms`),
        ]
      })
      const rows = [head, ...lines].map((cells) => cells.map((cell) => cell.padStart(18)).join(''))
      return [`${kind} a second`, ...rows].join('\n')
    })
    return blocks.join('\n\n')
  }
}
