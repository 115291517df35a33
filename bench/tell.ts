import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import {
  type Bench,
  interleave,
  median,
  type Report,
  type RunOptions,
  rowsOf,
  rowsReport,
  samplesReport,
  type Variant,
} from './bench.ts'
import { bundle, COMMIT } from './bundle.ts'
import { BURST, Stage } from './tell-stage.ts'

/** Measures a local tell to a synchronous handler: its time, promises and allocated bytes. */
export const tell: Bench = {
  name: 'tell',
  about:
    'a message to a sync handler: time, promises and bytes; asks and other nodes for comparison; [--before=COMMIT]',
  rounds: 11,
  extra: { before: COMMIT },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const scaled = (count: number): number => Math.max(BURST, Math.round(count * (quick ? 0.02 : 1)))
    if (extra.before !== undefined) return compareWith(extra.before, scaled, rounds)
    const stage = await Stage.open()
    try {
      const variants = stage.variants(scaled)
      const times = await interleave(variants, rounds)
      const names = variants.map(({ name }) => name)
      const rows = rowsOf(
        names,
        times.map((list) => list.map((ms) => ms * 1e6)),
      )
      return rowsReport('ns', rows, await stage.count(quick ? 50_000 : 1_000_000))
    } finally {
      await stage.close()
    }
  },
}

/** Runs a bundle of the stage for each side. A row is the speed over that of `commit`, by the medians. */
async function compareWith(commit: string, scaled: (count: number) => number, rounds: number): Promise<Report> {
  await using resources = new AsyncDisposableStack()
  const sides: Variant[][] = []
  for (const before of [commit, undefined]) {
    const { dir } = resources.adopt(await bundle('tell-stage.ts', before), (built) => built.remove())
    const bundled: { Stage: typeof Stage } = await import(pathToFileURL(join(dir, 'tell-stage.js')).href)
    sides.push(resources.adopt(await bundled.Stage.open(), (stage) => stage.close()).variants(scaled))
  }
  const pairs = sides[0]!.map((variant, i) => [variant, sides[1]![i]!])
  const times = (await interleave(pairs.flat(), rounds)).map(median)
  return samplesReport(Object.fromEntries(pairs.map(([one], i) => [one!.name, [times[2 * i]! / times[2 * i + 1]!]])))
}
