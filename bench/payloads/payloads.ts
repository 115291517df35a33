import { isDeepStrictEqual } from 'node:util'
import { type Bench, listOf, median, type Report, type RunOptions, ratiosOf } from '../bench.ts'
import { type PayloadKey, payloadOf, SHAPES, SIZES, type Size } from './shapes.ts'
import { OPERATIONS, type Operation, type OperationName } from './way.ts'

const PLACES = ['codec', 'local', 'thread', 'node', 'page', 'http'] as const
const SIZE_NAMES = Object.keys(SIZES) as Size[]
/** Operations at once, by size. */
const IN_FLIGHT: Readonly<Record<Size, number>> = { '10B': 64, '1kB': 64, '100kB': 4, '10MB': 1 }

/** The CPU time of one operation with one payload, in µs. */
interface Cell {
  readonly place: string
  readonly operation: OperationName
  readonly key: PayloadKey
  readonly troupeUs: number
  readonly plainUs: number
  readonly ratio: number
}

/** Compares Troupe with the plain way, for payloads of many sizes and shapes. */
export const payloads: Bench = {
  name: 'payloads',
  about:
    'asks, tells, outputs and cache hits from 10 B to 10 MB: locally, in a thread, between nodes, from a page, over HTTP',
  rounds: 3,
  extra: { only: listOf([...PLACES, ...OPERATIONS, ...SHAPES, ...SIZE_NAMES]) },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const [troupe, plain] = await Promise.all([import('./troupe.ts'), import('./plain.ts')])
    const only = extra.only?.split(',') ?? []
    const sizes = selected(SIZE_NAMES, quick ? [...only, '1kB'] : only)
    const keys = sizes.flatMap((size) => selected(SHAPES, only).map((shape): PayloadKey => `${shape} ${size}`))
    const cells: Cell[] = []
    for (const place of selected(PLACES, only)) {
      const ways = [await troupe[place](), await plain[place]()]
      try {
        for (const key of keys)
          for (const operation of selected(OPERATIONS, only)) {
            const both = ways.flatMap(({ operations }) => operations[operation] ?? [])
            if (both.length === 2) cells.push({ place, operation, key, ...(await compare(both, key, rounds, quick)) })
          }
      } finally {
        for (const way of ways) await way.close()
      }
    }
    return { json: { cells }, text: tableOf(cells, sizes) }
  },
}

/** The names that `--only` lists; all if it lists none of them. */
function selected<T extends string>(names: readonly T[], only: readonly string[]): readonly T[] {
  const listed = names.filter((name) => only.includes(name))
  return listed.length > 0 ? listed : names
}

async function compare(
  both: readonly Operation[],
  key: PayloadKey,
  rounds: number,
  quick: boolean,
): Promise<Pick<Cell, 'troupeUs' | 'plainUs' | 'ratio'>> {
  const samples: [number[], number[]] = [[], []]
  for (const operation of both) {
    check(await operation(key, 1), key)
    if (!quick && !key.endsWith('10MB')) await cpuUsOf(operation, key, 100)
  }
  for (let round = 0; round < rounds; round++)
    for (const [i, operation] of both.entries()) samples[i]!.push(await cpuUsOf(operation, key, quick ? 0 : 25))
  return { troupeUs: median(samples[0]), plainUs: median(samples[1]), ratio: median(ratiosOf(...samples)) }
}

function check(arrived: unknown, key: PayloadKey): void {
  const value = arrived instanceof Uint8Array ? new Uint8Array(arrived) : arrived
  if (value !== undefined && !isDeepStrictEqual(value, payloadOf(key))) throw new Error(`"${key}" has arrived changed`)
}

/** Repeats an operation until all threads together have worked for `forMs`. */
async function cpuUsOf(operation: Operation, key: PayloadKey, forMs: number): Promise<number> {
  const inFlight = IN_FLIGHT[key.split(' ')[1] as Size]
  const start = process.cpuUsage()
  // The clock is read ever more rarely, because that costs as much as a small operation.
  for (let batches = 1, done = 0; ; batches = Math.ceil(done / 4)) {
    for (let i = 0; i < batches; i++, done++) await operation(key, inFlight)
    const { user, system } = process.cpuUsage(start)
    if (user + system > 1_000 * forMs) return (user + system) / (done * inFlight)
  }
}

function tableOf(cells: readonly Cell[], sizes: readonly Size[]): string {
  const line = (title: string, columns: readonly string[]): string =>
    title.padEnd(24) + columns.map((column) => column.padStart(20)).join('')
  const rows = Map.groupBy(cells, ({ place, operation, key }) => `${place} ${operation} ${key.split(' ')[0]}`)
  const figureOf = ({ troupeUs, ratio }: Cell): string =>
    `${troupeUs.toFixed(troupeUs < 100 ? 2 : 0)} ${`(${ratio.toFixed(2)})`.padStart(8)}`
  const lines = [...rows].map(([title, row]) => line(title, row.map(figureOf)))
  return ['CPU time in µs, and as a multiple of the plain way', line('', sizes), ...lines].join('\n')
}
