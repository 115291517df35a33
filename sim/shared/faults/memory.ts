import type { Memory, Runtime } from '@troupe/core'
import type { SimulatedNode } from '@troupe/testkit'

/** The longest phases, in ms. */
const MAX_FULL_MS = 3_000
const MAX_FREE_MS = 30_000
const UNLIMITED = { usedBytes: 0, limitBytes: Number.MAX_SAFE_INTEGER } as const
/** Any row fills it. */
const TINY = { usedBytes: 1, limitBytes: 1 } as const

/** The runtime of a node whose memory is full for one phase, so that the store refuses new data for a while. */
export function withFullMemory({ runtime, random }: SimulatedNode): Runtime {
  const dice = random.stream('full memory')
  const fromMs = runtime.clock.now() + dice.below(MAX_FREE_MS)
  const untilMs = fromMs + dice.below(MAX_FULL_MS)
  const memory = (): Memory => {
    const nowMs = runtime.clock.now()
    return { heap: nowMs >= fromMs && nowMs < untilMs ? TINY : null, resident: UNLIMITED }
  }
  return { ...runtime, memory }
}
