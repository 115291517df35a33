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
  /** `sealed`: it has taken the changes of the row, and no turn can join it. */
  phase: 'open' | 'sealed' = 'open'
  /** Once the write is sealed, the change of the entity's own row comes first. */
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

  /** The write for a turn. Call it before the turn changes the row. @throws {KeyspaceLimitError} if the outbox is full */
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

  /** Saves the row without a turn: after a clean-up, or in the format that the cluster's members now allow. */
  saveAgain(): void {
    this.writeFor({ rowBytes: this.#row.bytes, otherBytes: 0, messageBytes: 0 })
  }

  /** Adds the messages of a turn to its write. The outbox sends them when that write is durable. */
  send(messages: readonly DurableMessage[]): void {
    const write = this.#last
    assert(write?.phase === 'open', 'messages join the write of their turn')
    const from = write.messages.length
    for (const message of messages) write.messages.push(message)
    write.outputs.push(() => this.#shard.outbox.saved(write.entries.slice(from, from + messages.length)))
  }

  /** Calls `output` when all turns so far are saved, unless the entity has moved by then. */
  release(output: () => void): void {
    const write = this.#last
    if (write === null) this.#shard.confirm(output)
    else if (write.phase === 'open') write.outputs.push(output)
    // That write may have succeeded before the current turn, and another node may have changed the entity since.
    else write.outputs.push(() => this.#shard.confirm(output))
  }

  #seal(write: PendingWrite): void {
    const row = this.#row
    const { outbox, type } = this.#shard
    const usedBytes = write.rowBytes + write.otherBytes
    const spareBytes = maxWriteBytes(row, usedBytes + RESERVED_BYTES) - usedBytes - RESERVED_BYTES / 2
    const changes = row.takeChanges(type.clock.wall(), spareBytes, type.oldMembers.mayExist)
    for (const change of write.changes) changes.push(change)
    write.entries = write.messages.map((message) => outbox.add(row.key, message, changes))
    write.changes = changes
    write.wakeMs = row.wakeMs
    write.phase = 'sealed'
  }

  /** The changes to save now. The row's revision keeps a delayed attempt from undoing a later write. */
  batch(): Batch {
    const write = this.#first
    assert(write !== null, 'only an entity with a write is saved')
    if (write.phase === 'open') this.#seal(write)
    const { key, value, expiresAtMs } = write.changes[0]!
    const { revision } = this.#row
    const batch = write.changes.slice()
    batch[0] = expiresAtMs === undefined ? { key, value, revision } : { key, value, revision, expiresAtMs }
    return batch
  }

  /** Called when the first write is durable. Its turns are committed now. */
  saved(revision: number): void {
    const write = this.#first
    assert(write?.phase === 'sealed', 'only a sealed write is saved')
    this.#row.revision = write.changes[0]!.value === null ? 0 : revision
    this.#first = write.next
    if (this.#first === null) this.#last = null
    else this.#shard.save(this)
    if (write.wakeMs !== undefined) this.#shard.alarms.set(write.wakeMs)
    for (const output of write.outputs) output()
    if (this.isOpen && (this.#row.log?.garbage.length ?? 0) > 0) this.saveAgain()
  }

  /** The row has another revision because an earlier attempt succeeded, or the row expired. There is no other writer. */
  conflicted(revision: number): void {
    this.#row.revision = revision
    this.#shard.save(this)
  }
}
