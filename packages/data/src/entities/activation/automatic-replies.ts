/** `ctx.forget` erases the replies that an entity has saved under ids that no user has chosen: for the typed HTTP client, or for a handler. */
import type { StoredRow } from '../../rows/operations.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import { withoutAutomaticReplies } from '../format/request-ids.ts'
import { idRows, keyOf } from '../format/row-keys.ts'
import { PAGE_ROWS } from '../row/collections.ts'
import type { Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'

interface Erasure {
  readonly saved: Promise<void>
  /** The rows of the replies since its turn. An entity that forgets often would otherwise list all its ids each time. */
  readonly laterRows: Set<string>
}

type Visit = (name: string, stored: StoredRow) => void

const latestErasures = /* @__PURE__ */ new WeakMap<Activation, Erasure>()

/**
 * Resolves when the erasure is saved.
 *
 * @param turn has called `ctx.forget`. Its own replies stay, because they may be the only copy of the data
 */
export function eraseAutomaticReplies(activation: Activation, turn: Turn): Promise<void> {
  const saved = erase(activation, turn, latestErasures.get(activation))
  latestErasures.set(activation, { saved, laterRows: new Set() })
  return saved
}

/** Notes the row of a reply for the next erasure. After more than a page of them, that erasure lists all rows. */
export function noteAutomaticReply(activation: Activation, row: string): void {
  const rows = latestErasures.get(activation)?.laterRows.add(row)
  if (rows !== undefined && rows.size > PAGE_ROWS) latestErasures.delete(activation)
}

async function erase(activation: Activation, turn: Turn, previous: Erasure | undefined): Promise<void> {
  // The gate is read at each use: `tidy` drops an open one, and two gates would reorder the writes of the row.
  const { shard, type, row, mailbox } = activation
  const forgottenMs = type.clock.latestWall()
  const own = new Set([...turn.results.keys()].map(({ receipt }) => receipt?.kind === 'request' && receipt.id?.row))
  const eraseRow: Visit = (name, { value }) => {
    const change = own.has(name) || shard.isOver ? null : withoutAutomaticReplies(name, value, forgottenMs)
    if (change === null) return
    const otherBytes = bytesOfChange(name, change.value!.length)
    activation.gate.writeFor({ rowBytes: row.bytes, otherBytes, messageBytes: 0 }).changes.push(change)
  }
  mailbox.opened()
  await whenSaved(activation)
  if (previous === undefined) await visitAll(activation, eraseRow)
  else
    await Promise.all([previous.saved, ...[...previous.laterRows].map((name) => visitOne(activation, name, eraseRow))])
  mailbox.closed()
}

async function visitAll(activation: Activation, visit: Visit): Promise<void> {
  const { shard, key } = activation
  const range = idRows(key)
  for (let start: string | null = range.start; start !== null;) {
    const page = await shard.listings.page(key, { ...range, start, reverse: false, limit: PAGE_ROWS })
    for (const [name, stored] of page.rows) if (keyOf(name) === key) visit(name, stored)
    await whenSaved(activation)
    start = page.next
  }
}

async function visitOne(activation: Activation, row: string, visit: Visit): Promise<void> {
  const stored = await new Promise<StoredRow | null>((loaded) => activation.shard.load({ row, loaded }))
  if (stored !== null) visit(row, stored)
  return whenSaved(activation)
}

async function whenSaved(activation: Activation): Promise<void> {
  if (!activation.isSaved) await new Promise<void>((resolve) => activation.gate.release(resolve))
}
