import { actor, type Handlers, protocol } from '@troupe/core'
import type { Pass } from '../runtime.ts'
import { IN_FLIGHT, type Size } from '../workloads.ts'
import { system } from './system.ts'

interface Echo {
  echo: (number: number) => number
  /** Returns how often `echo` was asked since the last call. */
  count: () => number
}

class EchoActor implements Handlers<Echo> {
  #asked = 0

  echo(number: number): number {
    this.#asked++
    return number
  }

  count(): number {
    const asked = this.#asked
    this.#asked = 0
    return asked
  }
}

const echo = actor(protocol<Echo>('echo'), () => new EchoActor())

export function lockstep({ each }: Size): Pass {
  const ref = system.spawn(echo)
  return async () => {
    for (let i = 0; i < each; i++) if ((await ref.ask('echo', i)) !== i) return Number.NaN
    return ref.ask('count')
  }
}

export function inFlight({ each }: Size): Pass {
  const ref = system.spawn(echo)
  return async () => {
    for (let asked = 0; asked < each; asked += IN_FLIGHT) {
      const answers = await Promise.all(Array.from({ length: IN_FLIGHT }, (_, i) => ref.ask('echo', i)))
      if (answers.some((answer, i) => answer !== i)) return Number.NaN
    }
    return ref.ask('count')
  }
}
