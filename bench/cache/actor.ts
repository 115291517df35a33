import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Bench, type Report, type RunOptions, ratiosOf, rotated, samplesReport } from '../bench.ts'
import { bundle, COMMIT } from '../bundle.ts'
import { type Case, measure } from './actor-program.ts'

const COUNTS: Readonly<Record<Case, number>> = { hit: 1_000_000, miss: 50_000, missWithSignal: 50_000 }

export const cacheActor: Bench = {
  name: 'cache-actor',
  about: 'the CPU time of a hit and a miss of a cache actor; --before=COMMIT compares HEAD with that commit',
  rounds: 15,
  extra: { before: COMMIT },
  async run({ rounds, quick, extra: { before } }: RunOptions): Promise<Report> {
    const programs = before === undefined ? [measure] : [await bundled('HEAD'), await bundled(before)]
    const samples: Record<string, number[]> = {}
    for (const [name, count] of Object.entries(COUNTS) as [Case, number][]) {
      const timesNs: number[][] = programs.map(() => [])
      // The first round warms up.
      for (let round = 0; round <= rounds; round++) {
        for (const [i, program] of rotated([...programs.entries()], round)) {
          const timeNs = await program(name, quick ? 1_000 : count)
          if (round > 0) timesNs[i]!.push(timeNs)
        }
      }
      samples[`${name}Ns`] = timesNs[0]!
      if (before !== undefined) samples[`${name}Ratio`] = ratiosOf(timesNs[0]!, timesNs[1]!)
    }
    return samplesReport(samples)
  },
}

/** Both sides of a comparison are bundles, so that they are compiled alike. */
async function bundled(commit: string): Promise<typeof measure> {
  const built = await bundle('cache/actor-program.ts', commit)
  try {
    return (await import(pathToFileURL(join(built.dir, 'actor-program.js')).href)).measure
  } finally {
    built.remove()
  }
}
