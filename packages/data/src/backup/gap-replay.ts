import type { Rows } from '../embedded/replication/multi-writer/machine.ts'
import type { Batch, RowOperation } from '../rows/operations.ts'

/**
 * Replays the operations of a shard whose log has a gap. After the gap, revisions differ from those that the writers saw. So the
 * outcome of a conditional write is unknown. Only the fenced writer of entities has no concurrent writer: its conditions just reject repeated attempts.
 */
export class GapReplay {
  /** The number of conditional writes that were left out. */
  skipped = 0
  isAfterGap = false
  /** Writes with a lower fence come from a deposed writer, and were rejected. */
  #leastFence = 0
  /** The latest revision that a fenced write has required, by key. */
  readonly #required = new Map<string, number>()

  around(rows: Rows): Rows {
    return {
      apply: (operation) => rows.apply(this.#adapted(operation)),
      query: (query) => rows.query(query),
      snapshot: () => rows.snapshot(),
      restore: (snapshot) => rows.restore(snapshot),
      restoreRows: (saved) => rows.restoreRows!(saved),
    }
  }

  #adapted(operation: RowOperation): RowOperation {
    if (operation.kind === 'claim') this.#leastFence++
    if (operation.kind !== 'write') return operation
    const { fence, ...write } = operation
    const batches = fence === undefined ? write.batches.filter(isUnconditional) : this.#acceptedOf(write.batches, fence)
    if (!this.isAfterGap) return operation
    this.skipped += write.batches.length - batches.length
    return { ...write, batches: batches.map((batch) => withoutConditions(batch, fence ?? 0)) }
  }

  #acceptedOf(batches: readonly Batch[], fence: number): readonly Batch[] {
    if (fence < this.#leastFence) return []
    this.#leastFence = fence
    const accepted: Batch[] = []
    for (const batch of batches) {
      if (batch.some(({ key, revision = Infinity }) => revision <= (this.#required.get(key) ?? -1))) continue
      accepted.push(batch)
      for (const { key, value, revision } of batch) {
        if (value === null) this.#required.delete(key)
        else if (revision !== undefined) this.#required.set(key, revision)
      }
    }
    return accepted
  }
}

function isUnconditional(batch: Batch): boolean {
  return batch.every(({ revision }) => revision === undefined)
}

/** Entities store fences in their rows, so the shard's revision, from which later fences come, must exceed them. */
function withoutConditions(batch: Batch, fence: number): Batch {
  return batch.map(({ revision, above = 0, ...change }) => ({ ...change, above: Math.max(above, fence) }))
}
