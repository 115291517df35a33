import { assert } from '../../rows/errors.ts'
import type { Batch, Change } from '../../rows/operations.ts'
import { MAX_WRITE_BYTES } from '../../shards/shards.ts'
import type { DurableMessage } from '../format/durable-message.ts'
import type { EntityRow } from '../row/entity-row.ts'
import type { Write } from '../turn/apply.ts'
import { checkOutbox, maxWriteBytes, RESERVED_BYTES, type TurnSize } from '../turn/limits.ts'
import type { ClaimedShard, Writer } from './claimed-shard.ts'
import type { OutboxEntry } from './outbox.ts'

/** A write that is not durable yet. */
class PendingWrite implements Write {
  /**
   * - `open`: turns can join it.
   * - `sealed`: it has taken the changes of the row.
   * - `in-flight`: the shard has sent it to the storage.
   */
  phase: 'open' | 'sealed' | 'in-flight' = 'open'
  /** The change to the entity's own row; null while the write is open. */
  rowChange: Change | null = null
  /** The changes to its other rows. */
  changes: Change[] = []
  readonly outputs: (() => void)[] = []
  rowBytes = 0
  otherBytes = 0
  readonly messages: DurableMessage[] = []
  /** The entries of the messages in the outbox, once the write is sealed. */
  entries: readonly OutboxEntry[] = []
  wakeMs: number | undefined
  next: PendingWrite | null = null
}

/**
 * Holds back the outputs of an entity until the state that they depend on is durable. The next turn does not wait: turns that end
 * during a write share the next write.
 *
 * Invariants:
 * - At most one write of an entity is in flight, and it is retried until it succeeds or the claim ends.
 * - An output is released after all earlier turns are saved, and after the fencing token was confirmed later than its turn.
 * - Outputs are released in the order of their turns.
 */
export class OutputGate implements Writer {
  readonly #shard: ClaimedShard
  readonly #row: EntityRow
  /** The unsaved writes. The first one is with the shard. */
  #first: PendingWrite | null = null
  #last: PendingWrite | null = null

  constructor(shard: ClaimedShard, row: EntityRow) {
    this.#shard = shard
    this.#row = row
  }

  get isOpen(): boolean {
    return this.#first === null
  }

  // The way there: `startCommit` calls the first three steps in one turn

  /**
   * The write for a turn, which is queued in the shard. Call it before the turn changes the row.
   *
   * @throws {KeyspaceLimitError} if the outbox is full
   */
  writeFor({ rowBytes, otherBytes, messageBytes }: TurnSize): Write {
    if (messageBytes > 0) checkOutbox(this.#row, this.#shard.outbox.bytesOf(this.#row.key) + messageBytes)
    let write = this.#last
    // Turns share a write of a row that is too large for an ordinary one, or each of them would write it again.
    const countedBytes = rowBytes + RESERVED_BYTES > MAX_WRITE_BYTES ? 0 : rowBytes
    if (write?.phase === 'open' && countedBytes + write.otherBytes + otherBytes + RESERVED_BYTES > MAX_WRITE_BYTES)
      this.#seal(write)
    if (write?.phase !== 'open') {
      write = new PendingWrite()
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

  /** Adds the messages of a turn to its write. The outbox sends them when that write is durable. */
  send(messages: readonly DurableMessage[]): void {
    const write = this.#last
    assert(write?.phase === 'open', 'messages join the write of their turn')
    const from = write.messages.length
    for (const message of messages) write.messages.push(message)
    write.outputs.push(() => this.#shard.outbox.saved(write.entries.slice(from, from + messages.length)))
  }

  /** Calls `output` when all turns so far are saved, unless the entity has moved by then. Control continues in `batch`. */
  release(output: () => void): void {
    const write = this.#last
    if (write === null) this.#shard.confirm(output)
    else if (write.phase === 'open') write.outputs.push(output)
    // That write may have succeeded before the current turn, and another node may have changed the entity since.
    else write.outputs.push(() => this.#shard.confirm(output))
  }

  /**
   * Hands the first write to the shard, which calls this in its next flush. Control continues in `saved` or `conflicted`, when the
   * storage has answered.
   */
  batch(): Batch {
    const write = this.#first
    assert(write !== null, 'only an entity with a write is saved')
    assert(write.phase !== 'in-flight', 'at most one write of an entity is in flight')
    const { key, value, expiresAtMs } = write.rowChange ?? this.#seal(write)
    write.phase = 'in-flight'
    // The revision keeps a delayed attempt from undoing a later write.
    const { revision } = this.#row
    const rowChange = expiresAtMs === undefined ? { key, value, revision } : { key, value, revision, expiresAtMs }
    return [rowChange, ...write.changes]
  }

  /** @returns the change to the entity's own row */
  #seal(write: PendingWrite): Change {
    const row = this.#row
    const { outbox, type } = this.#shard
    const usedBytes = write.rowBytes + write.otherBytes
    const spareBytes = maxWriteBytes(usedBytes + RESERVED_BYTES) - usedBytes - RESERVED_BYTES / 2
    const changes: Change[] = []
    write.rowChange = row.takeChanges(changes, type.clock.wall(), spareBytes)
    for (const change of write.changes) changes.push(change)
    write.entries = write.messages.map((message) => outbox.add(row.key, message, changes))
    write.changes = changes
    write.wakeMs = row.wakeMs
    write.phase = 'sealed'
    return write.rowChange
  }

  // The way back

  /** Called when the first write is durable. Its turns are committed now, so their outputs are released. An answer continues in `answerNow`. */
  saved(revision: number): void {
    const write = this.#first
    assert(write?.phase === 'in-flight', 'only a write in flight is saved')
    const isDeleted = write.rowChange?.value === null
    this.#row.revision = isDeleted ? 0 : revision
    this.#first = write.next
    if (this.#first === null) this.#last = null
    else this.#shard.save(this)
    if (write.wakeMs !== undefined) this.#shard.alarms.set(write.wakeMs)
    for (const output of write.outputs) output()
    if (this.isOpen && (this.#row.log?.garbage.length ?? 0) > 0) this.saveAgain()
  }

  /** The row has another revision because an earlier attempt succeeded, or the row expired. There is no other writer. */
  conflicted(revision: number): void {
    const write = this.#first
    assert(write?.phase === 'in-flight', 'only a write in flight has a conflict')
    write.phase = 'sealed'
    this.#row.revision = revision
    this.#shard.save(this)
  }

  // Writes without a turn

  /** Saves the row without a turn: after a clean-up, or in the format that the cluster's members now allow. */
  saveAgain(): void {
    this.writeFor({ rowBytes: this.#row.bytes, otherBytes: 0, messageBytes: 0 })
  }
}
