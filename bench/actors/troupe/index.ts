import type { Runtime } from '../runtime.ts'
import { inFlight, lockstep } from './asks.ts'
import { create } from './create.ts'
import { fanIn } from './fan-in.ts'
import { idle } from './idle.ts'
import { pingpong } from './pingpong.ts'

/** Troupe through its public API, as in a user's program. */
export const runtime: Runtime = {
  workloads: {
    pingpong,
    create,
    fanIn,
    ask: lockstep,
    asks: inFlight,
  },
  idle,
}
