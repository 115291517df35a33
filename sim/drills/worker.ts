/** A child process of `npm run drill`. It answers each task with its outcome. */
import { type DrillReport, drill } from '@troupe/testkit'
import { CELLS, changesOf, missesOf } from './cells.ts'

export interface Task {
  /** An index of `CELLS`. */
  readonly cell: number
  readonly seed: number | string
}

export type Outcome = { readonly report: DrillReport } | { readonly error: string }

process.on('disconnect', () => process.exit())
process.on('message', async ({ cell: index, seed }: Task) => {
  const cell = CELLS[index]!
  const { event, create } = cell
  const outcome: Outcome = await drill(event, { ...create(event, changesOf(cell, seed)), seed }).then(
    (report) => ({ report: { ...report, overBudget: missesOf(cell, report) } }),
    (error: Error) => ({ error: error.stack ?? String(error) }),
  )
  process.send!(outcome)
})
