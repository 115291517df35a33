/*
 * `ctx.forget` only ends a generation of rows, and `sweepRows` deletes them later. The deletion of events may take several writes too.
 * A backup omits the rows that these would delete after a restore. Each shard is read in the order of its keys, so the row of an entity
 * precedes those of its collections and events.
 */
import { DataCodec } from '@troupe/core/internal/network'
import { userDataOf } from '../entities/format/row-format.ts'
import { byEntity, eventNumberOf, eventRow, keyOf, partsOfRow, stateRow } from '../entities/format/row-keys.ts'
import { EventLog } from '../entities/row/event-log.ts'
import { pagesOf, unpackPage } from '../local/backup-pages.ts'
import type { KeyedRow } from '../rows/row.ts'
import type { BackupHead } from './format.ts'

/** The rows of an entity that are not garbage. */
interface Current {
  readonly generation: string | null
  readonly events: EventLog
}

/** The entities that have garbage, by their keys. */
type Entities = Map<string, Current>

/** The payload of an alarm may contain refs, which are not needed here. */
const codec = /* @__PURE__ */ new DataCodec((ref) => ref)

export async function* withoutForgottenRows(
  { keyspaces }: BackupHead,
  pages: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const types = new Map<string, Entities>()
  for (const { name, partition } of keyspaces) if (partition === byEntity.name) types.set(name, new Map())
  if (types.size === 0) return yield* pages
  for await (const page of pages) {
    const { keyspace, rows } = unpackPage(codec.decode(page))
    const entities = types.get(keyspace)
    const kept = entities === undefined ? rows : currentRows(rows, entities)
    if (kept.length === rows.length) yield page
    else yield* pagesOf(keyspace, new Map(kept.map((row) => [row.key, row])))
  }
}

/** Also adds to `entities`. */
function currentRows(rows: readonly KeyedRow[], entities: Entities): readonly KeyedRow[] {
  for (const { key: row, value } of rows) if (row === stateRow(keyOf(row))) noteGarbage(keyOf(row), value, entities)
  return rows.filter(({ key: row }) => {
    const current = entities.get(keyOf(row))
    return current === undefined || isCurrent(row, current)
  })
}

function isCurrent(row: string, { generation, events }: Current): boolean {
  const parts = partsOfRow(row)
  if (parts !== null) return parts.generation === generation
  const number = eventNumberOf(row)
  return row !== eventRow(keyOf(row), number) || (number >= events.first && number <= events.last)
}

function noteGarbage(key: string, saved: Uint8Array, entities: Entities): void {
  try {
    const { collections, lastEvent, keptEvents, garbage } = userDataOf(codec.decode(saved))
    if (collections?.hasGarbage === true || garbage.length > 0)
      entities.set(key, { generation: collections?.generation ?? null, events: new EventLog(lastEvent, keptEvents) })
  } catch {
    // An unreadable entity must not prevent the backup, which keeps all its rows. Its activation reports the error.
  }
}
