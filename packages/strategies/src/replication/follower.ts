import { AskError, type AskOptions, type Cancellable, type Context, type Ref } from '@troupe/core'
import { hasRoomFor } from '@troupe/core/hooks/internal'
import { nodeOf, overdueMs, toError, withLag } from '@troupe/core/internal'
import { refusalOf } from '../relay.ts'
import type { Copy } from './copy.ts'
import type { Primary, Timing } from './primary.ts'
import type { Answer, Appended, BackupKey, BackupStatus, Failure, ReplicaInner } from './replica-protocol.ts'
import { comparePositions, type Position } from './replication-log.ts'
import type { Transfer } from './transfer.ts'
import { PART_BYTES } from './value-parts.ts'

/** The unanswered messages to one backup, and their bytes. Remoting lets no more bytes travel to one actor. */
const MAX_IN_FLIGHT = 1_024
const MAX_IN_FLIGHT_BYTES = 4 * 1024 * 1024
const FEW_IN_FLIGHT = 8
/** A larger batch is sent in parts. A node may limit messages to 256 KiB, and the encoded size may be three times the estimate. */
const MAX_WHOLE_BYTES = 80 * 1024
/** The log keeps this much for a backup that lags, plus the size of the snapshot that it is getting. */
const MAX_BACKLOG_BYTES = 64 * 1024 * 1024
/** An interrupted transfer can resume for this long, and a rejected one is repeated at least this often. */
const MAX_PAUSE_MS = 30_000
/** On a narrow link, a message waits for all earlier ones. So a backup is judged by its silence, not by each ask. */
const PATIENT: AskOptions = { timeoutMs: 10 * 60_000 }

/**
 * - `probing`: one message without data asks for the backup's position.
 * - `streaming`: entries or parts are sent without waiting for answers.
 * - `paused`: nothing is sent after a failure, until the timer starts the next probe.
 */
type Mode = 'probing' | 'streaming' | 'paused'

/** The primary's stream to one backup. */
export class Follower {
  /** The last entry that the backup is known to share with the primary's log. */
  matched = 0
  readonly #ctx: Context<ReplicaInner>
  readonly #primary: Primary
  readonly #copy: Copy
  readonly #ref: Ref<ReplicaInner>
  readonly #timing: Timing
  readonly #key: BackupKey
  #mode: Mode = 'probing'
  /** Grows with each failure, which makes all outstanding answers obsolete. */
  #attempt = 0
  #timer: Cancellable | null = null
  /** Since when the next answer has been awaited. */
  #waitingSinceMs = -Infinity
  /** The position of the backup once it has handled all entries in flight. */
  #sent: Position
  #inFlight = 0
  #inFlightBytes = 0
  #sending: { readonly transfer: Transfer; next: number } | null = null
  /** False for a backup of 0.2.0, and for one on this node, which gets values without encoding. */
  #takesParts = false
  /** The entries that the log keeps for this backup: those after `sequence`, while `roomBytes` is not negative. */
  #backlog: { sequence: number; roomBytes: number } | null
  /** The backup has caught up when it has this entry. */
  #goal: number
  /** The failures since the backup last caught up. Each kind is logged once. */
  readonly #failures = new Map<Failure['kind'], number>()
  #problem: string | null = null

  constructor(
    ctx: Context<ReplicaInner>,
    primary: Primary,
    copy: Copy,
    backup: { readonly ref: Ref<ReplicaInner>; readonly index: number },
    timing: Timing,
  ) {
    this.#ctx = ctx
    this.#primary = primary
    this.#copy = copy
    this.#ref = backup.ref
    this.#timing = timing
    this.#key = { epoch: copy.epoch, index: backup.index }
    this.#sent = copy.position
    this.#goal = copy.position.sequence
    this.#backlog = { sequence: this.#goal, roomBytes: MAX_BACKLOG_BYTES }
    // An idle primary sends nothing, and would not notice the loss.
    ctx.watch(this.#ref, '$ended', this.#key)
  }

  get isRemote(): boolean {
    return nodeOf(this.#ref) !== nodeOf(this.#ctx.self)
  }

  /** Whether so few messages are in flight that a write need not wait for a batch. */
  get isKeepingUp(): boolean {
    return this.#mode === 'streaming' && this.#inFlight < FEW_IN_FLIGHT
  }

  /** The log must keep the entries after this one. */
  get needsAfter(): number {
    return this.#backlog?.sequence ?? Infinity
  }

  get status(): BackupStatus {
    const backup = { id: this.#ref.id, behind: this.#copy.position.sequence - this.matched }
    if (this.#problem !== null) return { ...backup, state: 'lost', problem: this.#problem }
    return { ...backup, state: this.matched >= this.#goal ? 'following' : 'catching-up' }
  }

  /** The log has a new entry of that size. */
  entered(bytes: number): void {
    if (this.#backlog === null) return
    const isFull = this.#backlog.roomBytes + (this.#sending?.transfer.bytes ?? 0) < 0
    if (isFull) this.#backlog = null
    else this.#backlog.roomBytes -= bytes
  }

  /** Sends as much as the mode and the window allow. */
  send(): void {
    if (this.#mode === 'probing' && this.#inFlight === 0) this.#probe()
    try {
      while (this.#mode === 'streaming' && this.#hasRoom()) {
        const hasMore = this.#sending === null ? this.#sendEntries() : this.#sendPart(this.#sending)
        if (!hasMore) return
      }
    } catch (thrown) {
      this.#fail({ kind: 'unsendable', reason: toError(thrown).message })
    }
  }

  answered({ attempt, bytes, result }: Answer): void {
    if (attempt !== this.#attempt) return
    if ('kind' in result) return void this.#fail(result)
    this.#inFlight--
    this.#inFlightBytes -= bytes
    this.#waitingSinceMs = this.#ctx.clock.now()
    if (this.#mode === 'probing') this.#resume(result)
    else if (!result.fits) return void this.#fail({ kind: 'unreachable', reason: 'it has missed a message' })
    this.#reached(result.position)
  }

  /** The timer has fired: a pause is over, or an answer may be overdue. */
  tick(): void {
    this.#timer = null
    if (this.#mode === 'paused') {
      this.#mode = 'probing'
      return void this.send()
    }
    if (this.#mode === 'probing' || this.#inFlight === 0) return
    const { timeoutMs } = this.#timing
    const leftMs = overdueMs(this.#ref, this.#waitingSinceMs, timeoutMs) - this.#ctx.clock.now()
    if (leftMs > 0) this.#startTimer(leftMs)
    else this.#fail({ kind: 'unreachable', reason: `no answer within ${timeoutMs / 1000} s` })
  }

  /** The backup or its node has ended. Only the next probe reports that, so a system that stops logs nothing. */
  ended(): void {
    this.#pause(this.#timing.retryMs)
  }

  close(): void {
    this.#timer?.cancel()
    this.#ctx.unwatch(this.#ref)
  }

  #probe(): void {
    const { epoch, position, standing } = this.#copy
    const { origin, size, floor } = standing!
    const probe = { epoch, previous: position, entries: [], group: { origin, size, floor }, floor }
    this.#expect(this.#ref.ask('$append', probe, { timeoutMs: withLag(this.#ref, this.#timing.timeoutMs) }), 0)
  }

  /** Continues from the answer to a probe. */
  #resume({ position, received }: Appended): void {
    this.#mode = 'streaming'
    this.#problem = null
    this.#goal = this.#copy.applied
    // With the option `messages`, the limits of a message also apply within a node.
    this.#takesParts = received !== undefined && (this.isRemote || this.#failures.has('unsendable'))
    // Entries ahead of these may have been lost.
    if (this.#sending?.transfer.isSnapshot === false && received?.transfer !== this.#sending.transfer.id)
      this.#sending = null
    const sending = this.#sending
    this.#sent = sending?.transfer.end ?? position
    if (sending !== null) sending.next = received?.transfer === sending.transfer.id ? received.count : 0
    else this.#backlog ??= { sequence: position.sequence, roomBytes: MAX_BACKLOG_BYTES }
  }

  #reached(position: Position): void {
    const { log } = this.#copy
    const backlog = this.#backlog
    const transfer = this.#sending?.transfer
    if (transfer !== undefined && comparePositions(position, transfer.end) === 0) {
      this.#sending = null
      this.#goal = this.#copy.applied
      if (backlog !== null) backlog.roomBytes += transfer.bytes
    }
    if (!log.has(position)) return
    this.matched = position.sequence
    if (backlog !== null && backlog.sequence < this.matched) {
      const freedBytes = log.bytesBetween(backlog.sequence, this.matched)
      backlog.roomBytes = Math.min(MAX_BACKLOG_BYTES, backlog.roomBytes + freedBytes)
    }
    if (backlog !== null) backlog.sequence = this.matched
    if (this.matched < this.#goal) return
    // An answer to a probe does not show that the backup accepts the entries that it lacks.
    if (this.#failures.size > 0 && (this.matched > this.#goal || this.matched === log.last.sequence)) {
      this.#failures.clear()
      this.#ctx.log.info(`backup ${this.#ref} has caught up`)
    }
    if (this.matched === log.last.sequence) this.#backlog ??= { sequence: this.matched, roomBytes: MAX_BACKLOG_BYTES }
  }

  #hasRoom(): boolean {
    if (this.#inFlight === 0) return true
    return this.#inFlight < MAX_IN_FLIGHT && this.#inFlightBytes < MAX_IN_FLIGHT_BYTES && hasRoomFor(this.#ref, 0)
  }

  /** @returns false if there is nothing to send now */
  #sendEntries(): boolean {
    const { epoch, log, standing } = this.#copy
    const previous = this.#sent
    if (!log.has(previous)) return this.#inFlight === 0 && this.#sendSnapshot()
    const { entries, bytes } = log.batchAfter(previous.sequence, this.#takesParts ? 2 * PART_BYTES : MAX_WHOLE_BYTES)
    if (entries.length === 0) return false
    const request = { epoch, previous, entries, floor: standing!.floor }
    this.#sent = log.positionAt(previous.sequence + entries.length)
    if (bytes > MAX_WHOLE_BYTES && this.#takesParts)
      this.#sending = { transfer: this.#primary.transferOf(request, this.#sent), next: 0 }
    else this.#expect(this.#ref.ask('$append', request, PATIENT), bytes)
    return true
  }

  #sendSnapshot(): boolean {
    if (this.#backlog === null) {
      this.#fail({ kind: 'slow', reason: 'it needs a snapshot, because writes arrive faster than it receives them' })
      return false
    }
    const { applied, log } = this.#copy
    this.#goal = applied
    this.#backlog = { sequence: applied, roomBytes: MAX_BACKLOG_BYTES }
    this.#sent = log.positionAt(applied)
    if (this.#takesParts) this.#sending = { transfer: this.#primary.snapshot(), next: 0 }
    // Its size is unknown, so it fills the window.
    else this.#expect(this.#ref.ask('$install', this.#copy.snapshot(), PATIENT), MAX_IN_FLIGHT_BYTES)
    return true
  }

  #sendPart(sending: { readonly transfer: Transfer; next: number }): boolean {
    const part = sending.transfer.part(sending.next)
    if (part === null) return false
    sending.next++
    // Later entries follow immediately. Only a snapshot is worth keeping until the backup has confirmed it.
    if (sending.next === part.count && !sending.transfer.isSnapshot) this.#sending = null
    this.#expect(this.#ref.ask('$part', part, PATIENT), part.content.bytes.length)
    return true
  }

  #expect(ask: Promise<Appended>, bytes: number): void {
    if (this.#mode === 'streaming' && this.#inFlight === 0) {
      this.#waitingSinceMs = this.#ctx.clock.now()
      if (this.#timer === null) this.#startTimer(this.#timing.timeoutMs)
    }
    this.#inFlight++
    this.#inFlightBytes += bytes
    const { epoch, index } = this.#key
    const attempt = this.#attempt
    const answer = (result: Appended | Failure): Answer => ({ epoch, index, attempt, bytes, result })
    this.#ctx.pipe(
      ask.then(answer, (error) => answer(failureOf(error))),
      '$answered',
    )
  }

  #fail({ kind, reason, hasExpired }: Failure): void {
    // An ask from a writer's turn has ended with that writer's deadline, which says nothing about the backup.
    if (hasExpired && this.#mode === 'streaming') return void this.#pause(0)
    const before = this.#failures.get(kind) ?? 0
    this.#failures.set(kind, before + 1)
    this.#problem = reason
    if (before === 0) {
      const wayOut = kind === 'unreachable' ? '; if it was restarted or removed, call appoint again' : ''
      this.#ctx.log.warn(`cannot replicate to backup ${this.#ref}: ${reason}${wayOut}`)
    }
    const mayResume = kind === 'unreachable' && this.#ctx.clock.now() - this.#waitingSinceMs < MAX_PAUSE_MS
    if (!mayResume || this.#backlog === null) this.#sending = null
    const isCatchingUp = this.#sending !== null || this.matched < this.#goal
    if (!mayResume || !isCatchingUp) this.#backlog = null
    const { retryMs } = this.#timing
    // A probe costs nothing. After any other failure, each attempt may cost a snapshot.
    this.#pause(kind === 'unreachable' ? retryMs : Math.max(retryMs, Math.min(MAX_PAUSE_MS, retryMs * 2 ** before)))
  }

  #pause(delayMs: number): void {
    this.#mode = 'paused'
    this.#attempt++
    this.#inFlight = 0
    this.#inFlightBytes = 0
    this.#startTimer(delayMs)
  }

  #startTimer(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#ctx.after(delayMs, '$tick', this.#key)
  }
}

function failureOf(error: unknown): Failure {
  const reason = toError(error).message
  if (!(error instanceof AskError)) return { kind: 'unsendable', reason }
  if (refusalOf(error) === 'STALE_EPOCH') return { kind: 'stale', reason }
  const isRejected = error.reason === 'not-serializable' || error.outcome === 'failed'
  const hasExpired = error.reason === 'timeout' || error.reason === 'aborted'
  return { kind: isRejected ? 'unsendable' : 'unreachable', reason, hasExpired }
}
