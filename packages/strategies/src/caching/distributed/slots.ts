import { hash32 } from '@troupe/core'

/** Keys are grouped into slots by hash. Owners are chosen and changed for whole slots. */
export const SLOTS = 1_024

export function slotOf(key: string): number {
  return hash32(key) % SLOTS
}
