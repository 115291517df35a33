import { Deadline } from '../../host/timer-queue.ts'
import type { CellHost } from '../../kernel/cell/cell-host.ts'

/** A peer that was silent, or accepted nothing, for this many periods is disconnected. */
const MAX_PERIODS = 4

/** The link that a heartbeat watches. */
export interface Pulse {
  /** Sends a ping, before all waiting messages. */
  ping(): void
  /** Called after each period. */
  beat(): void
  /** Closes the link. */
  dead(why: string): void
  /** See `Link.endsWithPeer`. */
  readonly endsWithPeer: boolean
  /** Bytes that were sent so far. */
  readonly sentBytes: number
  /** Bytes of those that have left this process. */
  readonly takenBytes: number
  /** Received bytes, also of an incomplete frame. */
  readonly receivedBytes: number
}

/**
 * Watches an open link. It sends pings when the link is silent, and closes one that is silent or full for too long. A ping
 * bypasses queued messages, and its timeout starts only once it is sent. A congested link is therefore not mistaken for a dead
 * one.
 */
export class Heartbeat extends Deadline {
  readonly #node: Pick<CellHost, 'timers' | 'runtime'>
  readonly #periodMs: number
  readonly #pulse: Pulse
  readonly #startMs: number
  #lastHeardMs: number
  #lastBeatMs: number
  /** Since when the link is full. Null while it is not. */
  #fullMs: number | null = null
  #takenBytes = 0
  /** Received bytes at the last check, and when the last complete frame had arrived by then. */
  #receivedBytes = 0
  #lookedMs = 0
  /** Offset of the first unanswered ping in the sent bytes. 0 without one. */
  #askedBytes = 0

  constructor(node: Pick<CellHost, 'timers' | 'runtime'>, periodMs: number, pulse: Pulse) {
    super()
    this.#node = node
    this.#periodMs = periodMs
    this.#pulse = pulse
    this.#startMs = this.#lastHeardMs = this.#lastBeatMs = node.runtime.clock.now()
    node.timers.add(this, periodMs)
  }

  /** How long the link has been open. */
  get ageMs(): number {
    return this.#node.runtime.clock.now() - this.#startMs
  }

  get lastHeardMs(): number {
    return this.#lastHeardMs
  }

  heard(): void {
    this.#lastHeardMs = this.#node.runtime.clock.now()
    this.#askedBytes = 0
  }

  full(): void {
    this.#fullMs ??= this.#node.runtime.clock.now()
  }

  drained(): void {
    this.#fullMs = null
  }

  /** Another period is over. */
  expire(): void {
    const nowMs = this.#node.runtime.clock.now()
    const { takenBytes } = this.#pulse
    const isTaking = takenBytes > this.#takenBytes
    this.#takenBytes = takenBytes
    // After a stall of this node silence does not count: received frames are still unread.
    const isStalled = nowMs - this.#lastBeatMs > 2 * this.#periodMs
    // Nor does it count while a slow link still sends the last ping.
    if (isStalled || (isTaking && takenBytes < this.#askedBytes)) this.#lastHeardMs = nowMs
    if ((isStalled || isTaking) && this.#fullMs !== null) this.#fullMs = nowMs
    this.#lastBeatMs = nowMs
    const quietMs = nowMs - this.#lastHeardMs
    if (quietMs >= this.#periodMs) this.#listen()
    const silentMs = nowMs - this.#lastHeardMs
    const fullMs = nowMs - (this.#fullMs ?? nowMs)
    const limitMs = this.#pulse.endsWithPeer ? Number.POSITIVE_INFINITY : MAX_PERIODS * this.#periodMs
    if (silentMs >= limitMs) return void this.#pulse.dead(`the peer was silent for ${Math.round(silentMs)} ms`)
    if (fullMs >= limitMs) return void this.#pulse.dead(`the peer accepted no data for ${Math.round(fullMs)} ms`)
    this.#node.timers.add(this, this.#periodMs)
    // Sent also while part of a frame arrives. The other side's own pings wait behind that frame, and it hears nothing
    // else.
    if (quietMs >= this.#periodMs / 2) this.#ping()
    this.#pulse.beat()
  }

  /** Counts an incomplete frame as a sign of life: on a slow link a large one takes longer than the limit. */
  #listen(): void {
    const { receivedBytes } = this.#pulse
    if (this.#lookedMs === this.#lastHeardMs && receivedBytes > this.#receivedBytes) this.heard()
    this.#lookedMs = this.#lastHeardMs
    this.#receivedBytes = receivedBytes
  }

  #ping(): void {
    this.#pulse.ping()
    if (this.#askedBytes === 0) this.#askedBytes = this.#pulse.sentBytes
  }
}

/** The link that is listened to. */
interface Line extends Pick<Pulse, 'ping' | 'receivedBytes'> {
  /** When the last frame arrived, in ms. */
  readonly lastHeardMs: number
  /** The part of the round trip that the listeners do not allow for, in ms. */
  readonly lagMs: number
}

/**
 * Tells listeners that the other side of a link has been silent for some time, or that the link has ended. It pings twice in the
 * shortest of these times, if nothing else is heard: once for all listeners. A slow link lengthens each time.
 */
export class SilenceWatch extends Deadline {
  readonly #node: Pick<CellHost, 'timers' | 'runtime'>
  readonly #line: Line
  /** By the silence that they wait for, in ms. */
  readonly #listeners = new Map<number, Set<() => void>>()
  /** Silence counts from here on at the earliest. */
  #sinceMs = 0
  /** Received bytes at the last look, and when the last frame had arrived by then. */
  #receivedBytes = 0
  #heardMs = 0
  #dueMs = 0

  constructor(node: Pick<CellHost, 'timers' | 'runtime'>, line: Line) {
    super()
    this.#node = node
    this.#line = line
  }

  get hasListeners(): boolean {
    return this.#listeners.size > 0
  }

  /** @param listener called once @returns ends the wait */
  add(limitMs: number, listener: () => void): () => void {
    const listeners = this.#listeners.getOrInsertComputed(limitMs, () => new Set())
    listeners.add(listener)
    const nowMs = this.#node.runtime.clock.now()
    if (this.queue === null) {
      this.#sinceMs = nowMs
      this.#isArriving()
    }
    if (this.queue === null || this.#dueMs > nowMs + limitMs / 2) this.#wait(nowMs, limitMs / 2)
    return () => {
      listeners.delete(listener)
      if (listeners.size === 0 && this.#listeners.get(limitMs) === listeners) this.#listeners.delete(limitMs)
      if (this.#listeners.size === 0) this.cancel()
    }
  }

  #wait(nowMs: number, delayMs: number): void {
    this.cancel()
    this.#dueMs = nowMs + delayMs
    this.#node.timers.add(this, delayMs)
  }

  expire(): void {
    const nowMs = this.#node.runtime.clock.now()
    const extraMs = 2 * this.#line.lagMs
    const leastMs = Math.min(...this.#listeners.keys()) + extraMs
    // After a stall of this node silence does not count, nor while a large frame arrives.
    if (this.#isArriving() || nowMs - this.#dueMs > leastMs / 4) this.#sinceMs = nowMs
    const quietMs = nowMs - Math.max(this.#sinceMs, this.#line.lastHeardMs)
    for (const [limitMs, listeners] of [...this.#listeners])
      if (quietMs >= limitMs + extraMs) this.#tell(limitMs, listeners)
    if (this.#listeners.size === 0) return
    const isAsked = quietMs >= leastMs / 3
    if (isAsked) this.#line.ping()
    const nextMs = Math.min(
      ...Array.from(this.#listeners.keys(), (limitMs) => Math.max(limitMs + extraMs - quietMs, 1)),
    )
    // The answer to a ping has half of the time.
    this.#wait(nowMs, Math.min(isAsked ? leastMs / 2 : leastMs / 2 - quietMs, nextMs))
  }

  /** Whether a part of a frame has arrived since the last look, and no whole one. */
  #isArriving(): boolean {
    const { receivedBytes, lastHeardMs } = this.#line
    const isArriving = receivedBytes > this.#receivedBytes && lastHeardMs === this.#heardMs
    this.#receivedBytes = receivedBytes
    this.#heardMs = lastHeardMs
    return isArriving
  }

  #tell(limitMs: number, listeners: ReadonlySet<() => void>): void {
    this.#listeners.delete(limitMs)
    for (const listener of listeners) listener()
  }

  /** The link has ended. */
  end(): void {
    this.cancel()
    for (const [limitMs, listeners] of [...this.#listeners]) this.#tell(limitMs, listeners)
  }
}
