import { type ActorSystem, type Extension, extension, type Memory, type MemoryUse } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal/operations'
import type { MemoryBudget } from '../../rows/files/memory-budget.ts'
import { type Footprint, sumOf } from './footprint.ts'

/** A node is running out of memory. */
export interface Shortage {
  /** Whether the node must not get more data. Otherwise the shortage is a warning. */
  readonly isFull: boolean
  /** The measurement and the way out, as the rest of a sentence about the node. */
  readonly text: string
}

/** Shares of a limit. V8 may give up on a heap that stays fuller than 80 %. */
const HEAP = { low: 0.6, full: 0.75 } as const
const RESIDENT = { low: 0.75, full: 0.9 } as const
/** Data below this share of a limit is not what fills the memory, so refusing it would not help. */
const SIGNIFICANT = 0.1
/** A node stays full until it is this far below the threshold, so that the refusals do not flap. */
const HYSTERESIS = 0.95
/** A measurement is used for this long. */
export const MEASURE_MS = 50

/** The same on a node with many keyspaces. A measurement visits all of them, and must not take a growing share of the time. */
export function measureMsFor(keyspaces: number): number {
  return Math.max(MEASURE_MS, 5 * keyspaces)
}

export const capacity: Extension<Capacity> = /* @__PURE__ */ extension('capacity', (system) => new Capacity(system))

/** Compares the data of all keyspaces of a node with the limits of its memory. It measures on demand, and has no timer. */
export class Capacity {
  /** Null unless rows are in files. */
  budget: MemoryBudget | null = null
  readonly #system: ActorSystem
  readonly #readMemory: (() => Memory) | undefined
  readonly #footprints: (() => Footprint)[] = []
  #shortage: Shortage | null = null
  #measuredMs = Number.NEGATIVE_INFINITY
  /** The heap and the data at the last full garbage collection. */
  #collected = { usedBytes: 0, dataBytes: 0 }
  #peakBytes = 0

  constructor(system: ActorSystem) {
    this.#system = system
    this.#readMemory = internalsOf(system).runtime.memory
  }

  add(footprint: () => Footprint): void {
    this.#footprints.push(footprint)
  }

  /** Whether the last measurement has found a shortage. */
  get wasShort(): boolean {
    return this.#shortage !== null
  }

  /** The worst shortage of this node; null without one. */
  get shortage(): Shortage | null {
    const nowMs = this.#system.clock.now()
    if (nowMs - this.#measuredMs < measureMsFor(this.#footprints.length)) return this.#shortage
    this.#measuredMs = nowMs
    const all = this.#measure()
    this.#changeTo(all.find(({ isFull }) => isFull) ?? all[0] ?? null)
    return this.#shortage
  }

  #changeTo(next: Shortage | null): void {
    const last = this.#shortage
    const { log } = this.#system
    this.#shortage = next
    if (next?.isFull === last?.isFull) return
    if (next === null) log.info('this node has enough memory again')
    else if (next.isFull) log.error(`this node ${next.text}`)
    else log.warn(`this node ${next.text}`)
  }

  #measure(): readonly Shortage[] {
    if (this.#readMemory === undefined) return []
    const { heap, resident } = this.#readMemory()
    const { heapBytes, memoryBytes } = sumOf(this.#footprints.map((footprint) => footprint()))
    const all = [heap && this.#ofHeap(heap, heapBytes), resident && this.#ofResident(resident, memoryBytes)]
    return all.filter((shortage) => shortage !== null)
  }

  /** The next full collection may come too late, and after deletes it may never come. So the data's change since the last one counts. */
  #ofHeap({ usedBytes, limitBytes }: MemoryUse, dataBytes: number): Shortage | null {
    if (usedBytes !== this.#collected.usedBytes) this.#collected = { usedBytes, dataBytes }
    const use = { usedBytes: usedBytes + dataBytes - this.#collected.dataBytes, limitBytes }
    return this.#ofUse('its heap', use, dataBytes, HEAP, 'a higher --max-old-space-size')
  }

  /** A process rarely returns the memory of deleted data to the system, but it uses that memory again. */
  #ofResident({ usedBytes, limitBytes }: MemoryUse, dataBytes: number): Shortage | null {
    this.#peakBytes = Math.max(this.#peakBytes, dataBytes)
    const use = { usedBytes: usedBytes - (this.#peakBytes - dataBytes), limitBytes }
    return this.#ofUse('its process', use, dataBytes, RESIDENT, 'more memory')
  }

  #ofUse(
    user: string,
    { usedBytes, limitBytes }: MemoryUse,
    dataBytes: number,
    thresholds: { readonly low: number; readonly full: number },
    remedy: string,
  ): Shortage | null {
    const share = usedBytes / limitBytes / (this.#shortage === null ? 1 : HYSTERESIS)
    const significantBytes = SIGNIFICANT * limitBytes
    if (share < thresholds.low || dataBytes + (this.budget?.neededBytes ?? 0) < significantBytes) return null
    const isAbove = (this.#shortage?.isFull === true ? share : usedBytes / limitBytes) >= thresholds.full
    // The budget alone causes only a warning: it does not grow with the data, so a refusal would free nothing.
    const isFull = isAbove && dataBytes >= significantBytes
    const state = isFull ? 'is out of memory for data' : 'is low on memory'
    const wayOut = `delete data, add nodes, or restart the node with ${remedy}`
    return {
      isFull,
      text: `${state}: ${user} uses ${mib(usedBytes)} of ${mib(limitBytes)} MiB; ${wayOut}`,
    }
  }
}

function mib(bytes: number): number {
  return Math.round(bytes / (1024 * 1024))
}
