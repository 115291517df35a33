import { setTimeout as sleep } from 'node:timers/promises'

const DEADLINE_MS = 100_000

/** Waits for a state of other processes. */
export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + DEADLINE_MS
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`never: ${what}`)
    await sleep(20)
  }
}
