import type { Cancellable, Context, Deferred, Forwarded, Ref } from '@troupe/core'
import type { Copy } from './copy.ts'
import { NotReplicatedError } from './errors.ts'
import { Follower } from './follower.ts'
import type { Answer, Append, ReplicaInner, View } from './replica-protocol.ts'
import type { Position } from './replication-log.ts'
import type { ReplicationStrategy } from './strategy.ts'
import { Transfer } from './transfer.ts'
import { estimateBytes, Joiner, split } from './value-parts.ts'

/** A snapshot is encoded in steps of about 2 MiB, so that the node handles heartbeats and queries in between. */
const PARTS_PER_TURN = 8

export interface Timing {
  readonly timeoutMs: number
  readonly retryMs: number
}

interface Waiting {
  readonly reply: Deferred<unknown>
  readonly timer: Cancellable
}

/** A primary. It orders writes, has its followers send them, and applies those that enough backups have. */
export class Primary {
  readonly followers: readonly Follower[]
  readonly #ctx: Context<ReplicaInner>
  readonly #strategy: ReplicationStrategy
  readonly #copy: Copy
  readonly #timeoutMs: number
  readonly #waiting = new Map<number, Waiting>()
  #isFlushDue = false
  #transfers = 0
  /** The snapshot that is being encoded. No entry is applied meanwhile, because it may share objects with the state. */
  #encoding: Transfer | null = null

  constructor(
    ctx: Context<ReplicaInner>,
    strategy: ReplicationStrategy,
    copy: Copy,
    backups: View['backups'],
    timing: Timing,
  ) {
    this.#ctx = ctx
    this.#strategy = strategy
    this.#copy = copy
    this.#timeoutMs = timing.timeoutMs
    const refs = backups as readonly Ref<ReplicaInner>[]
    this.followers = refs.map((ref, index) => new Follower(ctx, this, copy, { ref, index }, timing))
    this.flush()
  }

  /** @throws {NotSerializableError} before anything has changed */
  write(given: unknown): Deferred<unknown> | Forwarded {
    const backups = this.followers.length
    const needed = this.#needed()
    // There are too few backups, and nothing was done yet.
    if (needed > backups) {
      return this.#ctx.replyError(
        new NotReplicatedError(this.#strategy.name, needed, backups, 'not-sent', 'too few are available'),
      )
    }
    const { operation, bytes } = this.#prepare(given, needed)
    const sequence = this.#copy.position.sequence + 1
    const { remainingMs } = this.#ctx
    const reply = this.#ctx.reply<unknown>()
    const timer = this.#ctx.after(Math.min(this.#timeoutMs, remainingMs ?? this.#timeoutMs), '$overdue', sequence)
    this.#waiting.set(sequence, { reply, timer })
    const { log, epoch } = this.#copy
    log.append({ sequence, epoch, operation }, bytes)
    let dispensable = this.#copy.applied
    for (const follower of this.followers) {
      follower.entered(log.bytesAt(sequence))
      dispensable = Math.min(dispensable, follower.needsAfter)
    }
    log.compact(dispensable)
    this.#flushSoon()
    if (needed > 0) return reply
    // The write is acknowledged in this turn, and the replica may not get another one.
    for (const follower of this.followers) if (follower.isKeepingUp) follower.send()
    this.#advance()
    return reply
  }

  flush(): void {
    this.#isFlushDue = false
    for (const follower of this.followers) follower.send()
  }

  answered(answer: Answer): void {
    const follower = this.followers[answer.index]!
    follower.answered(answer)
    this.#advance()
    follower.send()
  }

  /** Starts to encode the current state, unless that is already in progress for another backup. */
  snapshot(): Transfer {
    if (this.#encoding !== null) return this.#encoding
    const request = this.#copy.snapshot()
    const transfer = new Transfer(++this.#transfers, request, request.position)
    this.#encode(transfer)
    return transfer
  }

  /** Continues with the snapshot, and then with the work that has waited for it. */
  encodeMore(): void {
    this.#encode(this.#encoding!)
    this.#advance()
    this.flush()
  }

  /** Encodes entries that may be too large for one message. */
  transferOf(request: Append, end: Position): Transfer {
    const transfer = new Transfer(++this.#transfers, request, end)
    transfer.encode(Infinity)
    return transfer
  }

  /** A write has waited for `timeoutMs`. It does not fail if it waits only for the encoding of a snapshot. */
  overdue(sequence: number): void {
    if (sequence > this.#replicated()) this.#fail(sequence, `too few answered within ${this.#timeoutMs / 1000} s`)
    else this.#advance()
  }

  /** Another primary was appointed. The outcome of the writes in progress is unknown. */
  stepDown(): void {
    for (const follower of this.followers) follower.close()
    for (const sequence of [...this.#waiting.keys()]) this.#fail(sequence, 'another primary was appointed')
  }

  #needed(): number {
    return this.#strategy.acknowledgements(this.followers.length)
  }

  /**
   * Returns an operation as the log keeps it, with its size. Throws for one that the required backups cannot get: it would block
   * all later writes.
   */
  #prepare(operation: unknown, needed: number): { readonly operation: unknown; readonly bytes: number } {
    try {
      const bytes = estimateBytes(operation)
      if (bytes < Infinity || !this.followers.some(({ isRemote }) => isRemote)) return { operation, bytes }
      // Encoding uses up an iterator, so all replicas apply the decoded operation.
      const parts = [...split(operation, 'write')]
      const joiner = new Joiner()
      for (const part of parts) joiner.add(part)
      return { operation: joiner.value, bytes: parts.reduce((sum, part) => sum + part.bytes.length, 0) }
    } catch (error) {
      if (needed > this.followers.filter(({ isRemote }) => !isRemote).length) throw error
      return { operation, bytes: Infinity }
    }
  }

  /** Sends in a later turn, so that queued writes share a message, and no ask inherits the deadline of a writer. */
  #flushSoon(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    this.#ctx.pipe(Promise.resolve(this.#copy.epoch), '$flush')
  }

  #encode(transfer: Transfer): void {
    transfer.encode(PARTS_PER_TURN)
    this.#encoding = transfer.isEncoding ? transfer : null
    if (transfer.isEncoding) this.#ctx.after(0, '$encode', this.#copy.epoch)
  }

  /** The last entry that enough backups have. */
  #replicated(): number {
    const needed = this.#needed()
    if (needed === 0) return this.#copy.position.sequence
    return this.followers.map(({ matched }) => matched).sort((a, b) => b - a)[needed - 1] ?? 0
  }

  /** Applies the entries that enough backups have, in order, and answers their writes. */
  #advance(): void {
    const upTo = this.#replicated()
    if (this.#encoding !== null || upTo <= this.#copy.applied) return
    // An asynchronous group gives up its latest writes rather than wait for a lost primary.
    if (this.#needed() > 0 || this.followers.length === 0) this.#copy.raiseFloor(this.#copy.log.positionAt(upTo))
    while (this.#copy.applied < upTo) {
      const waiting = this.#waiting.get(this.#copy.applied + 1)
      this.#waiting.delete(this.#copy.applied + 1)
      waiting?.timer.cancel()
      try {
        const result = this.#copy.applyNext()
        waiting?.reply.resolve(result)
      } catch (error) {
        waiting?.reply.reject(error)
      }
    }
  }

  #fail(sequence: number, why: string): void {
    const waiting = this.#waiting.get(sequence)
    if (waiting === undefined) return
    this.#waiting.delete(sequence)
    waiting.timer.cancel()
    const backups = this.followers.length
    waiting.reply.reject(new NotReplicatedError(this.#strategy.name, this.#needed(), backups, 'unknown', why))
  }
}
