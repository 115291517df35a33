/** A child process of `npm run drill`. It answers each task with its outcome. */
import type { DrillReport } from '@troupe/testkit'
import { CELLS, drillCell } from './cells.ts'

export interface Task {
  /** An index of `CELLS`. */
  readonly cell: number
  readonly seed: number | string
}

export type Outcome = { readonly report: DrillReport } | { readonly error: string }

process.on('disconnect', () => process.exit())
process.on('message', async ({ cell: index, seed }: Task) => {
  const outcome: Outcome = await drillCell(CELLS[index]!, seed).then(
    (report) => ({ report }),
    (error: Error) => ({ error: error.stack ?? String(error) }),
  )
  process.send!(outcome)
})
