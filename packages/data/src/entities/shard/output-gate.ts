import { assert } from '../../rows/errors.ts'
import type { Batch, Change } from '../../rows/operations.ts'
import { MAX_WRITE_BYTES } from '../../shards/shards.ts'
import type { EntityRow } from '../row/entity-row.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import type { DurableMessage, OutboxEntry } from './outbox.ts'

/** One atomic write of an entity: one or more turns, and the outputs that wait for them. */
export class Write {
  /** Changes other than those of the `EntityRow`. Once the write is sealed, all changes. */
  changes: Change[] = []
  readonly messages: DurableMessage[] = []
  /** The size of the row after the last turn, and the size of all other changes. */
  rowBytes = 0
  otherBytes = 0
  /** Null until the write is sealed. After that no turn can join it. */
  entries: readonly OutboxEntry[] | null = null
  wakeMs: number | undefined
  readonly outputs: (() => void)[] = []
  next: Write | null = null
}

/** Room in each write for the row's key and fields, the alarm index, and the deletion of some old events. */
export const RESERVED_BYTES: number = 64 * 1024

/**
 * Holds back the outputs of an entity until the state that they depend on is durable. The next turn does not wait: turns that end
 * during a write share the next write.
 *
 * Invariants:
 * - At most one write of an entity is in flight, and it is retried until it succeeds or the claim ends.
 * - An output is released after all earlier turns are saved, and after the fencing token was confirmed later than its turn.
 * - Outputs are released in the order of their turns.
 */
export class OutputGate {
  readonly #shard: ClaimedShard
  readonly #key: string
  readonly #row: EntityRow
  /** The unsaved writes. The first one is with the shard. */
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
   * @param otherBytes the size of the turn's other changes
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

  /** Calls `output` when all turns so far are saved, unless the entity has moved by then. */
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

  /** The changes to save now. The row's revision keeps a delayed attempt from undoing a later write. */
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

  /** The row has another revision because an earlier attempt succeeded, or the row expired. There is no other writer. */
  conflicted(revision: number): void {
    this.#row.revision = revision
    this.#shard.save(this)
  }
}
