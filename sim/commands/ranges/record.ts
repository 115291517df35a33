/** The scores of the pinned seeds, by family. The index of a score is its seed. */
import { readFileSync, writeFileSync } from 'node:fs'

export type Scores = Readonly<Record<string, readonly number[]>>

/** Any change of the code shifts the timing of a run, so a score may fall by this much. */
const PROGRAM_SLACK = 0.1
const MEAN_SLACK = 0.02
/** The mean of fewer programs says no more than their own scores. */
const MIN_PROGRAMS_OF_MEAN = 10
/** Scores are in hundredths, whose differences are not exact. */
const ROUNDING = 1e-9

export function readScores(file: string): Scores {
  return JSON.parse(readFileSync(file, 'utf8'))
}

export function writeScores(file: string, scores: Scores): void {
  const lines = Object.entries(scores).map(([family, own]) => `  "${family}": [${own.join(', ')}]`)
  writeFileSync(file, `{\n${lines.join(',\n')}\n}\n`)
}

/** @param measured by seed; a seed without a recorded score is not judged. @returns a line for each score that is clearly worse */
export function regressionsOf(
  family: string,
  measured: ReadonlyMap<number, number>,
  recorded: readonly number[],
): readonly string[] {
  const pinned = [...measured].filter(([seed]) => seed < recorded.length)
  const lines = pinned
    .filter(([seed, score]) => recorded[seed]! - score > PROGRAM_SLACK + ROUNDING)
    .map(([seed, score]) => {
      const repeat = `npm run ranges -- ${family} --from ${seed} --seeds 1`
      return `FAILED ${family}, seed ${seed}: ${score}, recorded ${recorded[seed]}; to repeat it: ${repeat}`
    })
  const mean = meanOf(pinned.map(([, score]) => score))
  const recordedMean = meanOf(pinned.map(([seed]) => recorded[seed]!))
  if (pinned.length >= MIN_PROGRAMS_OF_MEAN && recordedMean - mean > MEAN_SLACK + ROUNDING)
    lines.push(`FAILED ${family}: a mean of ${mean.toFixed(3)}, recorded ${recordedMean.toFixed(3)}`)
  return lines
}

export function meanOf(scores: readonly number[]): number {
  return scores.reduce((sum, score) => sum + score, 0) / scores.length
}
