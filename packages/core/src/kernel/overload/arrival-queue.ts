import type { Slot } from './in-flight-limit.ts'

/** A binary heap. The next message of an actor may be older than those of all other actors. */
export class ArrivalQueue {
  #slots: Slot[] = []

  get size(): number {
    return this.#slots.length
  }

  /** Removes the slots that were granted out of order. A sorted array is a heap. */
  compact(): void {
    this.#slots = this.#slots.filter(({ phase }) => phase === 'waiting').sort((a, b) => a.arrival - b.arrival)
  }

  peek(): Slot | undefined {
    return this.#slots[0]
  }

  push(slot: Slot): void {
    const slots = this.#slots
    let at = slots.length
    for (let parent = (at - 1) >> 1; at > 0 && slot.arrival < slots[parent]!.arrival; parent = (at - 1) >> 1) {
      slots[at] = slots[parent]!
      at = parent
    }
    slots[at] = slot
  }

  shift(): Slot | undefined {
    const slots = this.#slots
    const first = slots[0]
    const last = slots.pop()
    if (last === undefined || last === first) return first
    let at = 0
    for (let child = 1; child < slots.length; child = 2 * at + 1) {
      if (child + 1 < slots.length && slots[child + 1]!.arrival < slots[child]!.arrival) child++
      if (last.arrival < slots[child]!.arrival) break
      slots[at] = slots[child]!
      at = child
    }
    slots[at] = last
    return first
  }
}
