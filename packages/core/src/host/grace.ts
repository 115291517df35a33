import type { Clock } from './runtime.ts'

/** By clock, the number of stops that wait for running jobs. */
const waiting = /* @__PURE__ */ new WeakMap<Clock, number>()

/** Marks a wait of a stop for running jobs. A test on virtual time does not count it against its time limit. */
export async function asGrace(clock: Clock, wait: () => Promise<void>): Promise<void> {
  waiting.set(clock, (waiting.get(clock) ?? 0) + 1)
  try {
    await wait()
  } finally {
    waiting.set(clock, waiting.get(clock)! - 1)
  }
}

export function isInGrace(clock: Clock): boolean {
  return (waiting.get(clock) ?? 0) > 0
}
