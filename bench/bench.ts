/** A variant that is compared with others of the same bench. */
export interface Variant {
  readonly name: string
  /** Number of operations per round. */
  readonly count: number
  /** Runs `count` operations. */
  run(count: number): void | Promise<void>
}

/** Result of one variant, per operation. */
export interface Row {
  readonly name: string
  readonly median: number
  readonly min: number
  readonly max: number
  /** Median over that of the first row. */
  readonly ratio: number
}

/** Result of a bench, as an object and as text. */
export interface Report {
  readonly json: object
  readonly text: string
  /** Limits that were exceeded. The exit status is 1 then. */
  readonly failed?: string
}

export interface RunOptions {
  readonly rounds: number
  /** Few operations per round, to test the bench. */
  readonly quick: boolean
  /** Options `--NAME=VALUE` that the bench lists in `extra`. */
  readonly extra: Readonly<Record<string, string>>
}

/** A bench, which `npm run bench -- NAME` runs. */
export interface Bench {
  readonly name: string
  /** Description for the list, in one line. */
  readonly about: string
  readonly rounds: number
  /** Its own options, each with the pattern of its value. */
  readonly extra?: Readonly<Record<string, RegExp>>
  run(options: RunOptions): Promise<Report>
}

/** Times each variant once per round, in turn, so that a slow moment of the machine affects all of them. */
export async function interleave(variants: readonly Variant[], rounds: number): Promise<number[][]> {
  const timesMs: number[][] = variants.map(() => [])
  // The first round warms up and does not count.
  for (let round = -1; round < rounds; round++) {
    for (const [i, { run, count }] of variants.entries()) {
      const startMs = performance.now()
      await run(count)
      if (round >= 0) timesMs[i]!.push((performance.now() - startMs) / count)
    }
  }
  return timesMs
}

/** @param times a list for each name; the others are compared with the first */
export function rowsOf(names: readonly string[], times: readonly (readonly number[])[]): Row[] {
  const first = median(times[0] ?? [])
  return names.map((name, i) => {
    const list = times[i]!
    return { name, median: median(list), min: Math.min(...list), max: Math.max(...list), ratio: median(list) / first }
  })
}

/** @param counted figures that are counted and not timed: they are the same on every machine */
export function rowsReport(
  unit: 'ns' | 'ms',
  rows: readonly Row[],
  counted: Readonly<Record<string, number>> = {},
): Report {
  const width = Math.max(...rows.map(({ name }) => name.length))
  const lines = [
    `${''.padEnd(width)} ${['median', 'least', 'most', 'ratio'].map((head) => head.padStart(10)).join('')}`,
  ]
  for (const { name, median, min, max, ratio } of rows) {
    const figures = [median, min, max].map((figure) => `${figure.toFixed(1)} ${unit}`.padStart(10))
    lines.push(`${name.padEnd(width)} ${figures.join('')}${ratio.toFixed(1).padStart(10)}`)
  }
  if (Object.keys(counted).length > 0) lines.push('')
  for (const [figure, value] of Object.entries(counted)) lines.push(`${figure} ${Number(value.toFixed(4))}`)
  return { json: { unit, rows, counted }, text: lines.join('\n') }
}

export function median(list: readonly number[]): number {
  const sorted = list.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

/** The largest sample minus the smallest, divided by their median. */
export function spreadOf(list: readonly number[]): number {
  const width = Math.max(...list) - Math.min(...list)
  return width === 0 ? 0 : width / median(list)
}

/** The samples of each figure, by its name. */
export type Samples = Readonly<Record<string, readonly number[]>>

/** Reports the median of each figure, and its spread if it has several samples. */
export function samplesReport(samples: Samples): Report {
  const figures = Object.entries(samples)
  const spreads = Object.fromEntries(
    figures.flatMap(([name, list]) => (list.length > 1 ? [[name, spreadOf(list)]] : [])),
  )
  const line = (value: string, spread: string, name: string): string =>
    `${value.padStart(8)}${spread.padStart(8)}  ${name}`.trimEnd()
  const lines = figures.map(([name, list]) => {
    const value = median(list)
    return line(value.toFixed(value < 100 ? 2 : 0), spreads[name]?.toFixed(2) ?? '', name)
  })
  return {
    json: { ...Object.fromEntries(figures.map(([name, list]) => [name, median(list)])), spreads },
    text: [line('median', 'spread', ''), ...lines].join('\n'),
  }
}

/** Divides the sample of each round by that of another variant in the same round. */
export function ratiosOf(own: readonly number[], other: readonly number[]): number[] {
  return own.map((sample, round) => sample / other[round]!)
}

/** Rotates the list, so that each column is first once: the first one after a pause finds a cooler machine. */
export function rotated<T>(list: readonly T[], by: number): T[] {
  return list.map((_, i) => list[(i + by) % list.length]!)
}

/** Pattern of a list of names, as in `--only=ring,bank`. */
export function listOf(names: readonly string[]): RegExp {
  const one = `(?:${names.join('|')})`
  return new RegExp(`^${one}(?:,${one})*$`)
}

/** Returns the names that a list contains; all without a list. */
export function chosen<T extends string>(names: readonly T[], list: string | undefined): T[] {
  const wanted = list?.split(',')
  return names.filter((name) => wanted === undefined || wanted.includes(name))
}
