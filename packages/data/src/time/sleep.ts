import type { ActorSystem } from '@troupe/core'

/** Waits on the clock of a system. It never resolves once that system has stopped. */
export function sleep(system: Pick<ActorSystem, 'after'>, ms: number): Promise<void> {
  return new Promise((resolve) => void system.after(ms, resolve))
}
