import type { SimulatedCluster } from '@troupe/testkit'
import { FileSystemError } from '../../../packages/files/src/model/file-system-error.ts'

const REPAIR_MS = 90_000
/** The collector frees a block two minutes after its deletion. */
export const COLLECT_MS = 200_000

/** Waits until a law of the scenario `files` holds. */
export async function until(
  cluster: SimulatedCluster,
  law: string,
  holds: () => boolean | Promise<boolean>,
  withinMs = REPAIR_MS,
): Promise<void> {
  let failure = ''
  for (const endMs = cluster.nowMs + withinMs; cluster.nowMs < endMs; await cluster.sleep(2_000)) {
    try {
      if (await holds()) return
    } catch (error) {
      if (!(error instanceof FileSystemError)) throw error
      failure = `: ${error.message}`
    }
  }
  throw new Error(`after ${withinMs} ms it is not true that ${law}${failure}`)
}
