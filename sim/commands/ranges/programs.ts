import { Draw } from './draw.ts'
import { balancers } from './families/balancers.ts'
import { batches } from './families/batches.ts'
import { caches } from './families/caches.ts'
import { overloads } from './families/overloads.ts'
import { type Family, type Layout, Site } from './site.ts'

export const FAMILIES: Readonly<Record<string, Family>> = { overloads, batches, balancers, caches }

export interface Scored {
  readonly program: Layout
  /** From 0 to 1, in hundredths. */
  readonly score: number
}

/** Draws the program of a seed, and runs it on virtual time. */
export async function runProgram(name: string, seed: number): Promise<Scored> {
  const family = FAMILIES[name]!
  const program = family.draw(new Draw(seed, name))
  const score = await family.score(await Site.start(seed, program), program)
  return { program, score: Math.round(100 * Math.min(1, score)) / 100 }
}
