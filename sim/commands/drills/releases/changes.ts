/** The ordinary changes between two releases of a program, as a seed draws them. */
import { SeededRandom } from '@troupe/core'
import type { SimulatedNode } from '@troupe/testkit'
import { seedOf } from '../../../../packages/testkit/src/simulation/seed.ts'

export type Part = 'message' | 'field' | 'index' | 'job' | 'step' | 'type' | 'strategy' | 'rule'
export type Change = 'added' | 'renamed' | 'removed'
/** A part that is not listed is absent from both releases. A strategy or a rule that is renamed is replaced by another one. */
export type Changes = Readonly<Partial<Record<Part, Change>>>

/** The name of a part in one release, or null if that lacks it. */
export type Name = 'old' | 'new' | null

const NAMES: Readonly<Record<Change, readonly [before: Name, after: Name]>> = {
  added: [null, 'new'],
  renamed: ['old', 'new'],
  removed: ['old', null],
}
const CHANGES = Object.keys(NAMES) as readonly Change[]

/** Draws a change of each part. The seeds 0 to 2 give each part all its changes, and so do 3 to 5, in other combinations. */
export function drawChanges(parts: readonly Part[], seed: number | string): Changes {
  const number = seedOf(seed)
  const random = new SeededRandom(Math.floor(number / CHANGES.length))
  const changeOf = (part: Part): Change =>
    CHANGES[(number + random.stream(part).below(CHANGES.length)) % CHANGES.length]!
  return Object.fromEntries(parts.map((part) => [part, changeOf(part)]))
}

/** The name of a part in the release that a node runs. */
export function nameOn({ version }: Pick<SimulatedNode, 'version'>, change: Change | undefined): Name {
  if (change === undefined) return null
  const [before, after] = NAMES[change]
  return version === '1' ? before : after
}

export function describe(changes: Changes): string {
  return Object.entries(changes)
    .map(([part, change]) => `${part} ${change}`)
    .join(', ')
}
