import type { ActorSystem } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'

/** Waits on the clock of a system. It never resolves once that system has stopped. */
export function sleep(system: Pick<ActorSystem, 'after'>, ms: number): Promise<void> {
  return new Promise((resolve) => void system.after(ms, resolve))
}

/** The pause between two checks of a condition. Unlike `sleep`, it also ends under the fake timers of a test. @returns false if those have stood still */
export function pause(system: ActorSystem, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    system.after(ms, () => resolve(true))
    internalsOf(system).runtime.scheduler.afterRealTime?.(ms, () => {
      if (!system.stopped) resolve(false)
    })
  })
}
