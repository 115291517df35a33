import type { Runtime } from '../runtime.ts'
import { inFlight, lockstep } from './asks.ts'
import { create } from './create.ts'
import { fanIn } from './fan-in.ts'
import type { Kit } from './kit.ts'
import { pingpong } from './pingpong.ts'

/** Returns all workloads for a peer. */
export function workloadsOf<R>(kit: Kit<R>): Runtime['workloads'] {
  return {
    pingpong: pingpong(kit),
    create: create(kit),
    fanIn: fanIn(kit),
    ask: lockstep(kit),
    asks: inFlight(kit),
  }
}
