import { hash32 } from '@troupe/core'
import { mixed } from '@troupe/core/internal/network'
import type { BatchResult, Digest, DigestRequest, RowResult, StoredRow } from '../operations.ts'

/** A page takes about 3 ms. */
const PAGE_BYTES = 1024 * 1024
const PAGE_ROWS = 4_000

/** The latest checksum of a replica. Only requested checksums are computed, so replaying the log after a restart computes none. */
export class Digests {
  #round = ''
  #digest: Digest | null = null

  /** @returns null until the operation of that round is applied */
  read(round: string): Digest | null {
    if (round !== this.#round) this.#digest = null
    this.#round = round
    return this.#digest
  }

  /** @param entries the rows from the start key on */
  apply(
    { round, start }: DigestRequest,
    revision: number,
    entries: (start: string) => Iterable<readonly [string, StoredRow]>,
  ): void {
    if (round === this.#round) this.#digest = digestOf(entries(start), revision)
  }
}

/**
 * The checksum of an operation, which replicas compare after each entry. A change of it would stop replicas during a rolling update.
 *
 * @param totals of the state after the operation
 */
export function checksumOfResult(result: RowResult, totals: readonly number[]): number {
  let sum = totals.reduce(mixed, 1)
  if (typeof result === 'number') return mixed(sum, result)
  if (!Array.isArray(result)) return sum
  for (const batch of result as readonly BatchResult[]) {
    if ('deleted' in batch) sum = mixed(mixed(sum, batch.revision), batch.deleted)
    else sum = mixed(sum, 'conflict' in batch ? ~batch.conflict.revision : 0)
  }
  return sum
}

function digestOf(entries: Iterable<readonly [string, StoredRow]>, revision: number): Digest {
  let checksum = hash32(String(revision))
  let rows = 0
  let bytes = 0
  for (const [key, { value, revision, expiresAtMs }] of entries) {
    if (rows++ === PAGE_ROWS || bytes >= PAGE_BYTES) return { checksum, next: key }
    checksum = hash32(`${revision} ${expiresAtMs} ${key}`, checksum)
    // FNV-1a.
    for (let i = 0; i < value.length; i++) checksum = Math.imul(checksum ^ value[i]!, 0x01000193)
    bytes += value.length
  }
  return { checksum, next: null }
}
