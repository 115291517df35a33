import type { Runtime } from '../runtime.ts'
import { inFlight, lockstep } from './asks.ts'
import { create } from './create.ts'
import { fanIn } from './fan-in.ts'
import { pingpong } from './pingpong.ts'

/** The lower bound: the workloads on a bare loop that passes messages. */
export const runtime: Runtime = {
  workloads: {
    pingpong,
    create,
    fanIn,
    ask: lockstep,
    asks: inFlight,
  },
}
