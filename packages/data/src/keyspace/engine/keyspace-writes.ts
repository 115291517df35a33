import { retry } from '@troupe/core/internal/operations'
import type { Database } from '../../engine/engine.ts'
import type { EngineSpace } from '../../engine/node/engine-space.ts'
import type { Lease } from '../../engine/node/lease.ts'
import { Queue } from '../../engine/queue.ts'
import { overloadOf } from '../../engine/scheduler.ts'
import { EngineError, isOverload } from '../../rows/errors.ts'
import type { Batch, BatchResult } from '../../rows/operations.ts'
import { bytesOfChange, MAX_WRITE_BYTES } from '../../shards/shards.ts'

interface PendingWrite {
  readonly batches: readonly Batch[]
  readonly nowMs: number
  /** Its deadline, in ms of the system's clock. */
  readonly untilMs: number
  resolve(results: readonly BatchResult[]): void
  reject(error: unknown): void
}

/** Retries a query after each `EngineError` except an overload, until a time of the system's clock. */
export function retried<T>(lease: Lease, untilMs: number, query: () => Promise<T>): Promise<T> {
  let restoring: EngineError | null = null
  const attempt = (): Promise<T> =>
    query().catch((error) => {
      if (error instanceof EngineError && error.reason === 'restoring') restoring = error
      // The last attempt has little time left, so even a short queue refuses it. That must not hide why it was repeated.
      throw restoring !== null && isOverload(error) ? restoring : error
    })
  return retry(lease.system, attempt, {
    what: 'the database did not answer a query',
    untilMs,
    isFinal: (error) => !(error instanceof EngineError) || isOverload(error),
    // The circuit breakers log the error.
    isExpected: true,
  })
}

/** Sends the writes of this node to one shard of a keyspace: in order, batched, and each applied at most once however often it is retried. */
export class ShardWriter {
  readonly #lease: Lease
  readonly #space: EngineSpace
  readonly #shard: number
  readonly #written: (revision: number) => void
  readonly #queue: Queue<PendingWrite>
  #serial = 0

  /** @param written called with the shard's revision after each change */
  constructor(space: EngineSpace, shard: number, written: (revision: number) => void) {
    this.#lease = space.lease
    this.#space = space
    this.#shard = shard
    this.#written = written
    this.#queue = new Queue(space.lease, (writes) => this.#send(writes))
  }

  write(batches: readonly Batch[], nowMs: number, untilMs: number): Promise<readonly BatchResult[]> {
    return new Promise((resolve, reject) => this.#queue.add({ batches, nowMs, untilMs, resolve, reject }))
  }

  /** @returns the writes that did not fit in the query */
  async #send(all: readonly PendingWrite[]): Promise<readonly PendingWrite[]> {
    const { breakers, clock, system, engine } = this.#lease
    const writes: PendingWrite[] = []
    let taken = 0
    let bytes = 0
    let nowMs = 0
    let untilMs = 0
    for (; taken < all.length && bytes < MAX_WRITE_BYTES; taken++) {
      const write = all[taken]!
      if (write.untilMs <= clock.now()) {
        write.reject(breakers.failure ?? overloadOf(engine))
        continue
      }
      writes.push(write)
      for (const { key, value } of write.batches.flat()) bytes += bytesOfChange(key, value?.length ?? 0)
      nowMs = Math.max(nowMs, write.nowMs)
      untilMs = Math.max(untilMs, write.untilMs)
    }
    if (writes.length === 0) return []
    const write = {
      writer: system.uid,
      serial: ++this.#serial,
      nowMs,
      batches: writes.flatMap(({ batches }) => batches),
    }
    let isSent = false
    const send = (database: Database): ReturnType<Database['write']> => {
      isSent = true
      return database.write(this.#space.id, this.#shard, write)
    }
    try {
      const results = await retried(this.#lease, untilMs, async () => {
        const wasSent = isSent
        const results = await breakers.call('write', send, untilMs).catch((error) => {
          // An earlier attempt may have taken effect.
          throw isSent && isOverload(error)
            ? new EngineError('timeout', `${engine.name} is too busy to repeat a write`)
            : error
        })
        if (results !== null) return results
        // A closed shard has ignored this attempt.
        isSent = wasSent
        throw this.#space.closed()
      })
      let next = 0
      for (const { batches, resolve } of writes) {
        resolve(results.slice(next, next + batches.length))
        next += batches.length
      }
      const last = results.findLast((result) => 'revision' in result)
      if (last !== undefined) this.#written(last.revision)
    } catch (error) {
      for (const { reject } of writes) reject(error)
    }
    return all.slice(taken)
  }
}
