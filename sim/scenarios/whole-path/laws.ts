/** The violations by name. A run notes them in its history and continues, so one seed can show several. */
import type { Checker } from '@troupe/testkit'

/** An acknowledged change has ended the old value this long after the nodes are connected again, plus `lendMs`. */
export const STALE_MS = 2_000

const VIOLATIONS = [
  // The source
  'older-write-lands-later',
  'unsent-write-lands',
  'source-lacks-write',
  // Readers
  'stale-after-healing',
  'reader-goes-back',
  'row-reported-absent',
  'value-never-written',
  'unrelated-invalidation-discards',
  // A shared Redis
  'shared-tag-is-stale',
  'shared-key-is-stale',
  'failing-store-is-silent',
  'failing-store-floods-log',
  'failing-store-is-not-bypassed',
  'unknown-redis-command',
  // Write-behind
  'stop-gives-up-early',
  'unsaved-write-not-handed-over',
  // The replica group
  'replica-with-data-outvoted',
  'entry-applied-twice',
  'lost-backup-fails-writes',
  'lost-backup-is-silent',
  'lost-backup-is-not-replaced',
  'distance-limits-throughput',
  'group-not-linearizable',
  'group-answers-other-write',
  'group-reorders',
  'group-reader-goes-back',
  'group-read-too-old',
  'group-write-changes',
  'group-replicas-differ',
  'group-time-goes-back',
  'group-state-differs',
  'group-alarm-misfires',
  'group-output-skips',
  'group-runs-older-code',
  'group-loses-replicated-write',
  'group-never-heals',
  'group-operation-fails',
  // The balancer
  'failing-node-not-ejected',
  'refusal-ejects-node',
  'ejections-do-not-grow',
] as const

export type Violate = (name: (typeof VIOLATIONS)[number], message: string) => void

export const checkers: readonly Checker[] = VIOLATIONS.map((name) => ({
  name,
  check(history) {
    const note = history.find(({ f }) => f === name)
    if (note === undefined) return { verdict: 'ok' }
    return { verdict: 'illegal', message: String(note.value), conflict: [note] }
  },
}))
