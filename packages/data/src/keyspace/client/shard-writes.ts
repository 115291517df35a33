import type { Clock } from '@troupe/core'
import { MAX_BATCH_BYTES } from '../../rows/limits.ts'
import type { Batch } from '../../rows/operations.ts'
import { type QueuedWrite, WINDOW, WriteWindow } from '../../shards/write-window.ts'

interface Write extends QueuedWrite {
  readonly batch: Batch
}

/** A write with the size that it counts as in a window. */
interface Weighed<W> extends QueuedWrite {
  readonly write: W
}

/**
 * The writes of this node to one shard. A large write takes many round trips, so it moves to a second window, where it holds up only
 * other large writes and later writes to its keys. So the writes to each key stay in order.
 */
export class ShardWrites<W extends Write> {
  readonly #send: (writes: readonly W[]) => Promise<boolean>
  /** All writes pass it in order. */
  readonly #window: WriteWindow<Weighed<W>>
  readonly #slowWindow: WriteWindow<Weighed<W>>
  /** The number of writes to each key that wait or are in flight in the second window. */
  readonly #slowKeys = new Map<string, number>()

  /** @param send sends writes as one operation, and resolves with whether it was answered. It never rejects */
  constructor(clock: Clock, send: (writes: readonly W[]) => Promise<boolean>, reject: (writes: readonly W[]) => void) {
    this.#send = send
    this.#window = new WriteWindow(
      clock,
      (some) => this.#sendOrDivert(writesOf(some)),
      (late) => reject(writesOf(late)),
    )
    this.#slowWindow = new WriteWindow(
      clock,
      (some) => send(writesOf(some)).finally(() => this.#release(some)),
      (late) => reject(this.#release(late)),
    )
  }

  /** While it is true, call `advance` every few ms. */
  get isFull(): boolean {
    return this.#window.isFull || this.#slowWindow.isFull
  }

  add(writes: readonly W[]): void {
    this.#window.add(writes.map((write) => weighed(write, 0)))
  }

  advance(): void {
    this.#window.advance()
    this.#slowWindow.advance()
  }

  /** Removes the queued writes, because their keys may now belong to another shard. */
  takeWaiting(): readonly W[] {
    return [...this.#release(this.#slowWindow.takeWaiting()), ...writesOf(this.#window.takeWaiting())]
  }

  #sendOrDivert(writes: readonly W[]): Promise<boolean> {
    if (this.#slowKeys.size === 0 && !writes.some(isLarge)) return this.#send(writes)
    const fast: W[] = []
    const slow: Weighed<W>[] = []
    for (const write of writes) {
      if (isLarge(write) || write.batch.some(({ key }) => this.#slowKeys.has(key))) {
        for (const { key } of write.batch) this.#slowKeys.set(key, (this.#slowKeys.get(key) ?? 0) + 1)
        // A large write fills the window, so the next write waits for its outcome.
        slow.push(weighed(write, WINDOW))
      } else fast.push(write)
    }
    const answered = fast.length === 0 ? Promise.resolve(false) : this.#send(fast)
    this.#slowWindow.add(slow)
    return answered
  }

  #release(some: readonly Weighed<W>[]): readonly W[] {
    const writes = writesOf(some)
    for (const { key } of writes.flatMap(({ batch }) => batch)) {
      const left = this.#slowKeys.get(key)! - 1
      if (left === 0) this.#slowKeys.delete(key)
      else this.#slowKeys.set(key, left)
    }
    return writes
  }
}

function isLarge({ bytes }: Write): boolean {
  return bytes > MAX_BATCH_BYTES
}

/** @param largeBytes the size that a large write counts as */
function weighed<W extends Write>(write: W, largeBytes: number): Weighed<W> {
  return { write, bytes: isLarge(write) ? largeBytes : write.bytes, untilMs: write.untilMs }
}

function writesOf<W>(some: readonly Weighed<W>[]): readonly W[] {
  return some.map(({ write }) => write)
}
