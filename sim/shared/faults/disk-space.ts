import type { Clock, Disk, Random } from '@troupe/core'
import type { SimulatedNode } from '@troupe/testkit'

/** By the true time. */
export interface FullPhase {
  readonly fromMs: number
  readonly untilMs: number
}

/** The latest start and the longest duration of a phase, in ms. */
const MAX_FREE_MS = 20_000
const MAX_FULL_MS = 4_000
const TOTAL_BYTES = 1e12

export function fullPhaseOf(random: Random): FullPhase {
  const fromMs = random.below(MAX_FREE_MS)
  return { fromMs, untilMs: fromMs + random.below(MAX_FULL_MS) }
}

/** The disk of a node. Three in four disks report no free space during the phase, so that the store refuses new data for a while. */
export function withFillingDisk({ disk, random }: SimulatedNode, clock: Clock, { fromMs, untilMs }: FullPhase): Disk {
  const fills = random.stream('full disk').below(4) > 0
  const room: Disk['room'] = async () => {
    const isFull = fills && clock.now() >= fromMs && clock.now() < untilMs
    return { freeBytes: isFull ? 0 : TOTAL_BYTES, totalBytes: TOTAL_BYTES }
  }
  return new Proxy(disk, { get: (_, call: keyof Disk) => (call === 'room' ? room : disk[call]?.bind(disk)) })
}
