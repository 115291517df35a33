import type { ActorSystem } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal'

/** The pause between two checks of a condition. Unlike `sleep`, it also ends under the fake timers of a test. */
export function pause(system: ActorSystem, ms: number): Promise<void> {
  return new Promise((resolve) => {
    system.after(ms, resolve)
    internalsOf(system).runtime.scheduler.afterRealTime?.(ms, () => {
      if (!system.stopped) resolve()
    })
  })
}
