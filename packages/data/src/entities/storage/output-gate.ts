import { assert } from '../../errors.ts'
import type { Batch, Change } from '../../rows/operations.ts'
import type { ClaimedShard } from '../region/claimed-shard.ts'
import type { EntityRow } from './entity-row.ts'
import type { DurableMessage, OutboxEntry } from './outbox.ts'
import { MAX_WRITE_BYTES } from './shards.ts'

/** One atomic write of an entity: one or more turns, and the outputs that wait for them. */
export class Write {
  /** Rows beside those of the `EntityRow`. Once it is sealed: all. */
  changes: Change[] = []
  readonly messages: DurableMessage[] = []
  /** The size of the row after the last turn, and that of all else. */
  rowBytes = 0
  otherBytes = 0
  /** Null until it is sealed. Then no turn can join it. */
  entries: readonly OutboxEntry[] | null = null
  wakeMs: number | undefined
  readonly outputs: (() => void)[] = []
  next: Write | null = null
}

/** Room in each write for the key and the fields of the row, the index of alarms, and for the deletion of some old events. */
export const RESERVED_BYTES: number = 64 * 1024

/**
 * Holds back the outputs of an entity until what they rest on is durable. The next turn does not wait: turns that end during a write
 * share the next one.
 *
 * Invariants:
 * - At most one write of an entity is on its way, and it is repeated until it succeeds or the claim ends.
 * - An output leaves after all earlier turns are saved, and after the fence was found valid at a moment after its turn.
 * - Outputs leave in the order of their turns.
 */
export class OutputGate {
  readonly #shard: ClaimedShard
  readonly #key: string
  readonly #row: EntityRow
  /** The writes that are not saved. The shard has the first one. */
  #first: Write | null = null
  #last: Write | null = null

  constructor(shard: ClaimedShard, key: string, row: EntityRow) {
    this.#shard = shard
    this.#key = key
    this.#row = row
  }

  get isOpen(): boolean {
    return this.#first === null
  }

  /**
   * The write for a turn. Call it before the turn changes the row.
   *
   * @param rowBytes the size of the row after the turn
   * @param otherBytes that of the turn's other changes
   */
  writeFor(rowBytes: number, otherBytes: number): Write {
    let write = this.#last
    if (write?.entries === null && rowBytes + write.otherBytes + otherBytes + RESERVED_BYTES > MAX_WRITE_BYTES)
      this.#seal(write)
    if (write === null || write.entries !== null) {
      write = new Write()
      if (this.#last === null) {
        this.#first = write
        this.#shard.save(this)
      } else this.#last.next = write
      this.#last = write
    }
    write.rowBytes = rowBytes
    write.otherBytes += otherBytes
    return write
  }

  /** Calls `output` when all turns up to now are saved, unless the entity runs elsewhere by then. */
  release(output: () => void): void {
    const write = this.#last
    if (write === null) this.#shard.confirm(output)
    else if (write.entries === null) write.outputs.push(output)
    // That write may have succeeded before the current turn, and another node may have changed the entity since.
    else write.outputs.push(() => this.#shard.confirm(output))
  }

  #seal(write: Write): void {
    const { outbox, region } = this.#shard
    const spareBytes = MAX_WRITE_BYTES - write.rowBytes - write.otherBytes - RESERVED_BYTES / 2
    const changes = this.#row.takeChanges(this.#key, region.types, spareBytes, region.claims.hasOldMembers)
    for (const change of write.changes) changes.push(change)
    write.entries = write.messages.map((message) => outbox.add(this.#key, message, changes))
    write.changes = changes
    write.wakeMs = this.#row.wakeMs
  }

  /** The changes to be saved now. The revision of the row keeps a delayed attempt from undoing a later write. */
  batch(): Batch {
    const write = this.#first
    assert(write !== null, 'only an entity with a write is saved')
    if (write.entries === null) this.#seal(write)
    const { key, value, expiresAtMs } = write.changes[0]!
    const { revision } = this.#row
    const batch = write.changes.slice()
    batch[0] = expiresAtMs === undefined ? { key, value, revision } : { key, value, revision, expiresAtMs }
    return batch
  }

  saved(revision: number): void {
    const write = this.#first
    assert(write?.entries != null, 'only a sealed write is saved')
    this.#row.revision = write.changes[0]!.value === null ? 0 : revision
    this.#first = write.next
    if (this.#first === null) this.#last = null
    else this.#shard.save(this)
    if (write.wakeMs !== undefined) this.#shard.alarms.set(write.wakeMs)
    for (const output of write.outputs) output()
    if (this.#first === null && (this.#row.log?.garbage.length ?? 0) > 0) this.writeFor(write.rowBytes, 0)
  }

  /** The row has another revision: an earlier attempt has succeeded, or the row has expired. Nobody else writes it. */
  conflicted(revision: number): void {
    this.#row.revision = revision
    this.#shard.save(this)
  }
}
