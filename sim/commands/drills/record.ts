/** The cells that are known to miss their budget, with the worst figures of the recorded seeds. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { DrillReport } from '@troupe/testkit'

/** The texts of problems vary with the seed, so they are recorded as `true`. */
export type Miss = Omit<DrillReport['overBudget'], Problem | 'stage'> & { readonly [Name in Problem]?: true }
type Problem = 'unreadable' | 'operator' | 'killed'
const PROBLEMS: readonly Problem[] = ['unreadable', 'operator', 'killed']

/** A recorded figure may grow by this factor plus its slack, because any change of the code shifts the timing of a run. */
const TOLERANCE = 1.25
const SLACK = { failed: 10, lost: 0, repeatedSteps: 5, recoveryMs: 5_000 } as const
const CAPACITY_SLACK = 0.1
const COSTS = Object.keys(SLACK) as readonly (keyof typeof SLACK)[]

export function readRecord(file: string): Map<string, Miss> {
  return new Map(Object.entries(JSON.parse(readFileSync(file, 'utf8'))))
}

export function writeRecord(file: string, record: ReadonlyMap<string, Miss>): void {
  const lines = [...record.keys()].sort().map((cell) => {
    const figures = Object.entries(record.get(cell)!).map(([name, figure]) => `"${name}": ${figure}`)
    return `  "${cell}": { ${figures.join(', ')} }`
  })
  writeFileSync(file, lines.length === 0 ? '{}\n' : `{\n${lines.join(',\n')}\n}\n`)
}

/** @returns the names of the figures that are not recorded, or are clearly worse */
export function regressionsOf(measured: DrillReport['overBudget'], recorded: Miss = {}): readonly string[] {
  const worse: string[] = COSTS.filter((name) => {
    const [figure, known] = [measured[name], recorded[name]]
    // A late recovery is better than none.
    if (figure === undefined || (name === 'recoveryMs' && recorded.operator)) return false
    return known === undefined || figure > TOLERANCE * known + SLACK[name]
  })
  const minShare = recorded.capacityShare === undefined ? 1 : recorded.capacityShare - CAPACITY_SLACK
  if (measured.capacityShare !== undefined && measured.capacityShare < minShare) worse.push('capacityShare')
  return [...worse, ...PROBLEMS.filter((name) => measured[name] !== undefined && !recorded[name])]
}

export function worstOf(measured: DrillReport['overBudget'], recorded: Miss = {}): Miss {
  const costs = COSTS.map((name) => [name, Math.max(measured[name] ?? 0, recorded[name] ?? 0)] as const)
  const capacityShare = Math.min(measured.capacityShare ?? 1, recorded.capacityShare ?? 1)
  return {
    ...Object.fromEntries(costs.filter(([, figure]) => figure > 0)),
    ...(capacityShare < 1 && { capacityShare }),
    ...Object.fromEntries(PROBLEMS.filter((name) => name in measured || name in recorded).map((name) => [name, true])),
  }
}
