/* Orders backups as they were made. A name has the date of its backup, which is wrong if the clock was. */
import { type BackupHead, idsOf } from '../format.ts'

export interface KeptBackup {
  readonly name: string
  /** The wall time at which it was started. */
  readonly atMs: number
}

/** The clocks of two nodes may differ by this much. */
const SKEW_MS = 60_000

export function isDatedAhead({ atMs }: KeptBackup, nowMs: number): boolean {
  return atMs > nowMs + SKEW_MS
}

/** Whether one cluster has made both backups. */
export function areOfOneCluster(a: BackupHead, b: BackupHead): boolean {
  const haveKeyspaces = a.keyspaces.length > 0 && b.keyspaces.length > 0
  const idsIn = (head: BackupHead): Set<string> => new Set(idsOf(haveKeyspaces ? head : { ...head, keyspaces: [] }))
  return !idsIn(a).isDisjointFrom(idsIn(b))
}

/**
 * A backup comes before those that its head says it follows. Otherwise the date decides.
 *
 * @param headOf returns null for a head that is unknown
 */
export function newestFirst(
  backups: readonly KeptBackup[],
  headOf: (kept: KeptBackup) => BackupHead | null,
  nowMs: number,
): readonly KeptBackup[] {
  const byDate = backups.toSorted((a, b) => b.atMs - a.atMs)
  const ahead = byDate.filter((kept) => isDatedAhead(kept, nowMs))
  const followedBy = (kept: KeptBackup): readonly number[] => {
    const head = headOf(kept)
    if (head?.follows !== undefined) return head.follows
    if (head === null || isDatedAhead(kept, nowMs)) return []
    return ahead.filter((other) => hasAllWrites(head, headOf(other))).map(({ atMs }) => atMs)
  }
  const ordered: KeptBackup[] = []
  for (const kept of byDate) {
    const followed = new Set(followedBy(kept))
    const first = followed.size === 0 ? -1 : ordered.findIndex(({ atMs }) => followed.has(atMs))
    ordered.splice(first === -1 ? ordered.length : first, 0, kept)
  }
  return ordered
}

/** A backup of 0.2.0 does not say which ones it follows, so the revisions have to tell. */
function hasAllWrites(head: BackupHead, other: BackupHead | null): boolean {
  if (other === null || !areOfOneCluster(head, other)) return false
  const revisions = new Map(other.keyspaces.map(({ name, revision }) => [name, revision]))
  return head.keyspaces.every(({ name, revision }) => revision >= (revisions.get(name) ?? 0))
}
