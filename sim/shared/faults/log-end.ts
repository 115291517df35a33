import type { Random } from '@troupe/core'
import type { World } from '@troupe/testkit'

const BLOCK_BYTES = 4_096
/** A flipped bit hits one of the last few records. */
const LAST_BYTES = 200

export type LogDamage = 'flipped' | 'zeroed' | 'cut'

/** Crashes a machine, and damages the last records of its newest log file. */
export function damageLogEnd(world: World, name: string, damage: LogDamage, random: Random): void {
  world.crash(name)
  const files = new Map(world.files(name))
  const logs = [...files.keys()].filter((file) => /^store-log.*\.groups\.\d+$/.test(file))
  const newest = logs.sort((a, b) => numberOf(a) - numberOf(b)).at(-1)
  if (newest === undefined) return
  const bytes = files.get(newest)!
  // Prepared space may follow the records.
  const end = bytes.findLastIndex((byte) => byte !== 0) + 1
  const at = Math.max(0, end - 1 - random.below(damage === 'flipped' ? LAST_BYTES : BLOCK_BYTES))
  if (damage === 'flipped') bytes[at]! ^= 1 << random.below(8)
  else files.set(newest, damage === 'zeroed' ? bytes.fill(0, at) : bytes.subarray(0, at))
  world.setFiles(name, files)
  world.trace.add({ atMs: world.nowMs, node: name, kind: 'log', text: `${newest} is ${damage} at ${at} of ${end}` })
}

function numberOf(log: string): number {
  return Number(log.split('.').at(-1))
}
