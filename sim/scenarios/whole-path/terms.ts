/** The strategies and options that a seed draws. */
import type { Random } from '@troupe/core'
import * as balancing from '@troupe/strategies/balancing'
import {
  Grace,
  RefreshAhead,
  StaleWhileRevalidate,
  WriteAround,
  WriteBehind,
  WriteThrough,
} from '@troupe/strategies/caching'
import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'

export const NODES = ['n1', 'n2', 'n3', 'n4'] as const
export const DURATION_MS = 8_000
/** A low limit makes a large state cheap. It must exceed the 512 KiB of a chunk of a group's backup. */
export const MESSAGE_BYTES: number = 576 * 1024

export const BALANCING = {
  'round-robin': () => new balancing.RoundRobin(),
  'least-connections': () => new balancing.LeastConnections(),
  'least-loaded': () => new balancing.LeastLoaded(),
  'two-choices': () => new balancing.TwoChoices(),
  hash: () => new balancing.HashBalancing(),
  weighted: () => new balancing.Weighted(),
} satisfies Record<string, () => balancing.BalancingStrategy>

export const READS = {
  plain: () => [],
  'refresh-ahead': () => [new RefreshAhead()],
  'stale-while-revalidate': () => [new StaleWhileRevalidate({ staleMs: 60_000 })],
  grace: () => [new Grace({ graceMs: 60_000, patienceMs: 200 })],
}

export const WRITES = {
  through: () => new WriteThrough(),
  around: () => new WriteAround(),
  behind: () => new WriteBehind(),
}

export const GROUP_STRATEGIES = {
  'primary-backup': () => new PrimaryBackup(),
  synchronous: () => new Synchronous(),
  asynchronous: () => new Asynchronous(),
  majority: () => new Majority(),
  custom: () => ({ name: 'two-backups', guarantee: new Synchronous().guarantee, acknowledgements: () => 2 }),
}

export interface Terms {
  /** `shared` and `tiered` are plain caches on one Redis, the second with memory in front of it. */
  readonly layout: 'distributed' | 'shared' | 'tiered'
  readonly reads: keyof typeof READS
  readonly writes: keyof typeof WRITES
  readonly ttlMs: number
  /** The capacity of each store in memory. */
  readonly maxEntries: number
  readonly saveTimeoutMs: number
  readonly loadsAt: 'owners' | 'fronts' | 'both'
  readonly lendMs: number
  readonly nearAfter: number
  readonly failover: boolean
  readonly ownersChange: boolean
  readonly balancing: keyof typeof BALANCING
  readonly hedges: boolean
  /** Whether the replicated state is larger than a message may be. */
  readonly isLarge: boolean
  /** Whether all nodes also compete for three keys. */
  readonly hasHotKeys: boolean
  readonly groupStrategy: keyof typeof GROUP_STRATEGIES
  readonly hasGroupDisks: boolean
  /** The zone of each node, by its position; empty for none. */
  readonly groupZones: string
  readonly groupCode: 'machine' | 'actor'
  /** Whether the second release changes the group's code, and whether that has `downgrade`. */
  readonly groupUpdate: 'none' | 'one-way' | 'reversible'
  /** The nodes whose queries backups may answer. */
  readonly backupReaders: readonly string[]
  /** Only by reference do payloads and answers pass a node undecoded, as in production. */
  readonly messages: 'encoded' | 'by-reference'
}

export function drawTerms(random: Random): Terms {
  const layout = pick(random, ['distributed', 'distributed', 'distributed', 'shared', 'shared', 'tiered'])
  const isDistributed = layout === 'distributed'
  return {
    layout,
    reads: pickName(random, READS),
    writes: pickName(random, WRITES),
    ttlMs: pick(random, [2_000, 3_600_000, 3_600_000, 3_600_000]),
    maxEntries: pick(random, [4, 1_000, 1_000]),
    saveTimeoutMs: pick(random, [500, 10_000]),
    loadsAt: isDistributed ? pick(random, ['owners', 'fronts', 'both']) : 'owners',
    lendMs: isDistributed ? pick(random, [0, 200, 1_000]) : 0,
    nearAfter: pick(random, [1, 2]),
    failover: isDistributed && random.below(3) > 0,
    ownersChange: isDistributed && random.below(3) === 0,
    balancing: pickName(random, BALANCING),
    hedges: random.below(3) === 0,
    isLarge: random.below(4) === 0,
    hasHotKeys: random.below(3) === 0,
    groupStrategy: pickName(random, GROUP_STRATEGIES),
    hasGroupDisks: random.below(2) === 0,
    groupZones: pick(random, ['', 'xxyz', 'xyzz', 'xyxy']),
    groupCode: pick(random, ['machine', 'actor', 'actor']),
    groupUpdate: pick(random, ['none', 'one-way', 'reversible']),
    backupReaders: pick(random, [[], ['n2', 'n4'], NODES]),
    messages: pick(random, ['encoded', 'by-reference']),
  }
}

export function pick<const T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(choices.length)]!
}

export function pickName<K extends string>(random: Random, table: Readonly<Record<K, unknown>>): K {
  return pick(random, Object.keys(table) as K[])
}
