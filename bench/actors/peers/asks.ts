import type { Pass, Prepare } from '../runtime.ts'
import { IN_FLIGHT, type Size } from '../workloads.ts'
import { type Behaviour, type Kit, spawn } from './kit.ts'

class Echo implements Behaviour<never> {
  asked = 0

  receive(): void {}

  answer(value: number): number {
    this.asked++
    return value
  }
}

export function lockstep<R>(kit: Kit<R>): Prepare {
  return async ({ each }: Size): Promise<Pass> => {
    const echo = new Echo()
    const ref = await spawn(kit, echo)
    return async () => {
      echo.asked = 0
      for (let i = 0; i < each; i++) if ((await kit.ask(ref, i)) !== i) return Number.NaN
      return echo.asked
    }
  }
}

export function inFlight<R>(kit: Kit<R>): Prepare {
  return async ({ each }: Size): Promise<Pass> => {
    const echo = new Echo()
    const ref = await spawn(kit, echo)
    return async () => {
      echo.asked = 0
      for (let asked = 0; asked < each; asked += IN_FLIGHT) {
        const answers = await Promise.all(Array.from({ length: IN_FLIGHT }, (_, i) => kit.ask(ref, i)))
        if (answers.some((answer, i) => answer !== i)) return Number.NaN
      }
      return echo.asked
    }
  }
}
