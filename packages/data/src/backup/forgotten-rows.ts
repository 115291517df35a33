/*
 * `ctx.forget` only ends a generation of rows, and `sweepRows` deletes them later. A backup omits the rows that this sweep would delete
 * after a restore. Each shard is read in the order of its keys, so the row of an entity precedes those of its collections.
 */
import { DataCodec } from '@troupe/core'
import { userDataOf } from '../entities/format/row-format.ts'
import { byEntity, keyOf, partsOfRow, stateRow } from '../entities/format/row-keys.ts'
import { pagesOf, unpackPage } from '../local/backup-pages.ts'
import type { KeyedRow } from '../rows/row.ts'
import type { BackupHead } from './format.ts'

/** The current generation of each entity that has garbage, by its key. */
type Generations = Map<string, string | null>

/** The payload of an alarm may contain refs, which are not needed here. */
const codec = /* @__PURE__ */ new DataCodec((ref) => ref)

export async function* withoutForgottenRows(
  { keyspaces }: BackupHead,
  pages: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const types = new Map<string, Generations>()
  for (const { name, partition } of keyspaces) if (partition === byEntity.name) types.set(name, new Map())
  if (types.size === 0) return yield* pages
  for await (const page of pages) {
    const { keyspace, rows } = unpackPage(codec.decode(page))
    const generations = types.get(keyspace)
    const kept = generations === undefined ? rows : currentRows(rows, generations)
    if (kept.length === rows.length) yield page
    else yield* pagesOf(keyspace, new Map(kept.map((row) => [row.key, row])))
  }
}

/** Also adds the entities of these rows to `generations`. */
function currentRows(rows: readonly KeyedRow[], generations: Generations): readonly KeyedRow[] {
  for (const { key: row, value } of rows) if (row === stateRow(keyOf(row))) noteGarbage(keyOf(row), value, generations)
  return rows.filter(({ key: row }) => {
    const current = generations.get(keyOf(row))
    const parts = current === undefined ? null : partsOfRow(row)
    return parts === null || parts.generation === current
  })
}

function noteGarbage(key: string, saved: Uint8Array, generations: Generations): void {
  try {
    const { collections } = userDataOf(codec.decode(saved))
    if (collections?.hasGarbage === true) generations.set(key, collections.generation)
  } catch {
    // An unreadable entity must not prevent the backup, which keeps all its rows. Its activation reports the error.
  }
}
