import type { Random } from '@troupe/core'
import { DEFAULT_DISK_MODEL, type DiskModel } from '../simulation/disk/disk-model.ts'

const MAX_MEAN_MS = 100
const MAX_DELAY_MS = 2_000
const MILLION = 1_000_000

export type DiskFaultKind = 'slow-disk' | 'stalled-disk' | 'disk-errors' | 'disk-lies'

/** Draws the settings of a faulty disk: which faults of the given kind it has, and how often each occurs. */
export function diskFault(random: Random, kind: DiskFaultKind): Partial<DiskModel> {
  switch (kind) {
    case 'slow-disk':
      return {
        meanLatencyMs: 1 + random.below(MAX_MEAN_MS),
        meanSyncMs: 2 + random.below(MAX_MEAN_MS),
        delayedSync: { oneIn: 1 + random.below(20), maxMs: 1 + random.below(MAX_DELAY_MS) },
      }
    case 'stalled-disk':
      return { isStalled: true }
    case 'disk-errors':
      return some(random, ['failedSyncPerMillion', 'failedReadPerMillion', 'failedWritePerMillion'])
    case 'disk-lies':
      return some(random, [
        'lyingSyncPerMillion',
        'lyingNameSyncPerMillion',
        'corruptedReadPerMillion',
        'misdirectedWritePerMillion',
      ])
  }
}

/** Returns the changes that end a fault: the default values of all changed settings. */
export function defaultsOf(changes: Partial<DiskModel>): Partial<DiskModel> {
  const sound = Object.entries(DEFAULT_DISK_MODEL).filter(([key]) => Object.hasOwn(changes, key))
  return Object.fromEntries(sound)
}

type Chance = { [K in keyof DiskModel]: K extends `${string}PerMillion` ? K : never }[keyof DiskModel]

/** Chooses at least one fault, and a rate for each: from one call in a thousand to every call. */
function some(random: Random, names: readonly Chance[]): Partial<DiskModel> {
  const sure = random.below(names.length)
  const drawn = names.filter((_, i) => random.below(2) === 0 || i === sure)
  return Object.fromEntries(drawn.map((name) => [name, Math.floor(MILLION / (1 << random.below(11)))]))
}
