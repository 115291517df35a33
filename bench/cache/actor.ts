import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { releasedProgram } from '@troupe/test-tools/released-program'
import { type Bench, type Report, type RunOptions, ratiosOf, rotated, samplesReport } from '../bench.ts'
import { type Case, measure } from './actor-program.ts'

const COUNTS: Readonly<Record<Case, number>> = { hit: 1_000_000, miss: 50_000, missWithSignal: 50_000 }

export const cacheActor: Bench = {
  name: 'cache-actor',
  about: 'the CPU time of a hit and a miss of a cache actor; --before=COMMIT compares HEAD with that commit',
  rounds: 15,
  extra: { before: /^[0-9a-f]{7,40}$/ },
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
  const folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  try {
    const file = await releasedProgram(fileURLToPath(new URL('actor-program.ts', import.meta.url)), folder, commit)
    return (await import(pathToFileURL(file).href)).measure
  } finally {
    rmSync(folder, { recursive: true })
  }
}
