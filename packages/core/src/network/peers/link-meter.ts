import { Ring } from '../../kernel/dispatch/ring.ts'
import { LARGE_PORTIONS, type Portions, SMALL_PORTIONS } from '../wire/dialect.ts'

/** Constant waits allow for a round trip of this length, in ms. Large messages may also delay other frames by about as much. */
const USUAL_MS = 50
/** A peer that is slower than this is treated like one that does not answer, in ms. */
const MAX_LAG_MS = 5_000
/** A link is assumed to carry 10 Mbit/s until it is measured, up to a window of `WIDE_BYTES`. */
const ASSUMED_BYTES_PER_MS = 1_250
/** A window that has been unused for this long is out of date, in ms. */
const IDLE_MS = 1_000
/** A queue that has lasted this long is left to drain, because a longer route looks the same, in ms. */
const DRAIN_AFTER_MS = 2_000
/** Below 5 Mbit/s, a message of ordinary size would delay heartbeats. */
const NARROW_BYTES_PER_MS = 625
/** From this window on, chunks have their full size. */
const WIDE_BYTES = 256 * 1024
/** A smaller frame takes little time on any usable link. */
const SUSPECT_BYTES = 4 * 1024
const SMALL_CHUNK_BYTES = SMALL_PORTIONS.pieceBytes
const SMALL_CHUNKS: Portions = { ...LARGE_PORTIONS, pieceBytes: SMALL_CHUNK_BYTES }
/** The smallest window holds three of these chunks, so a receipt that waits behind one of the peer does not leave the link idle. */
const NARROW_PORTIONS: Portions = { ...SMALL_PORTIONS, pieceBytes: SMALL_CHUNK_BYTES / 2 }

/** A probe without a receipt. */
interface Probe {
  readonly sentMs: number
  /** Its offset in the sent bytes. */
  readonly offset: number
  /** The bytes in flight when it was sent. */
  readonly aheadBytes: number
}

/**
 * Measures a link between two nodes, and limits the chunks in flight on it. Buffers of sockets and routers hold seconds of data on a
 * narrow link, and nothing can overtake that data. So chunks wait in the send queue, where other messages can.
 *
 * The peer answers each probe with a receipt, which has the time of its arrival. The difference between the two clocks is unknown,
 * but its growth is the time that the probe has spent in queues.
 *
 * @see RFC 6817, "Low Extra Delay Background Transport (LEDBAT)"
 */
export class LinkMeter {
  /** When a chunk last made progress in a transfer that had lasted for a while, in either direction. */
  carriedMs: number = Number.NEGATIVE_INFINITY
  readonly #probes = new Ring<Probe>()
  /** The last two round trips. The shorter one counts, so that one pause of a process lengthens no wait. */
  #lastTripMs = 0
  #previousTripMs: number | null = null
  /** A lower bound of the round trip of the oldest probe; 0 without one. It grows only while the peer is heard. */
  #pendingTripMs = 0
  #probedMs = Number.NEGATIVE_INFINITY
  /** The one-way delay without queues, plus the difference between the clocks. */
  #baseMs = Number.POSITIVE_INFINITY
  /** The round trip without the queues of both directions. */
  #pathMs = Number.POSITIVE_INFINITY
  /** When a frame of the size of a chunk last arrived. */
  #largeHeardMs = Number.NEGATIVE_INFINITY
  /** Offsets in the sent bytes: what has arrived, and the last probe. */
  #arrivedBytes = 0
  #probedBytes = 0
  /** Maximum bytes in flight before a chunk; null before the first measurement. */
  #windowBytes: number | null = null
  /** The rate of arrival in the last completed interval, in bytes per ms, and the start of the next one, on the peer's clock. */
  #rate = 0
  #rateSince = { arrivedMs: Number.NEGATIVE_INFINITY, offset: 0 }
  /** Since when chunks have found a queue; null while they find none. */
  #queuedSinceMs: number | null = null
  #isDraining = false
  #isNarrow = false
  /** The first and the latest chunk of the current transfer. */
  #transferSinceMs = 0
  #chunkMs = Number.NEGATIVE_INFINITY

  get roundTripMs(): number {
    return Math.min(this.#lastTripMs, this.#previousTripMs ?? this.#lastTripMs)
  }

  /** The part of the round trip that constant waits do not allow for. It is 0 on a fast link. */
  get lagMs(): number {
    return Math.min(MAX_LAG_MS, Math.max(0, Math.max(this.roundTripMs, this.#pendingTripMs) - USUAL_MS))
  }

  /** Whether the last round trip was much longer than the one before, so that only another probe can tell. */
  get isInDoubt(): boolean {
    return this.isIdle && this.#lastTripMs > this.roundTripMs + USUAL_MS
  }

  /** Whether all probes have their receipts. */
  get isIdle(): boolean {
    return this.#probes.size === 0
  }

  get portions(): Portions {
    if (this.#isNarrow) return NARROW_PORTIONS
    return this.#window < WIDE_BYTES ? SMALL_CHUNKS : LARGE_PORTIONS
  }

  get #window(): number {
    return this.#windowBytes ?? this.#assumedWindow
  }

  get #assumedWindow(): number {
    return Math.min(WIDE_BYTES, ASSUMED_BYTES_PER_MS * (Math.min(this.roundTripMs, this.#pathMs) + USUAL_MS))
  }

  /** Whether the last probe is old enough for another one behind a frame without a chunk. */
  isDue(nowMs: number): boolean {
    return nowMs - this.#probedMs >= USUAL_MS
  }

  /**
   * A frame has arrived. A large one after a silence may have taken all that time, and more of them may be ahead of any answer. That
   * counts as lag until a receipt disproves it, which takes a moment on a fast link.
   *
   * @returns whether it needs a probe
   */
  heard(nowMs: number, frameBytes: number, silentMs: number): boolean {
    if (frameBytes >= SUSPECT_BYTES) this.#largeHeardMs = nowMs
    const isSuspect = frameBytes >= SUSPECT_BYTES && silentMs > 2 * USUAL_MS
    if (isSuspect) this.#pendingTripMs = Math.max(this.#pendingTripMs, silentMs)
    if (this.isIdle) return isSuspect
    this.#pendingTripMs = Math.max(this.#pendingTripMs, nowMs - this.#probes.peek()!.sentMs)
    return false
  }

  /** Whether another chunk may be sent. If not, a receipt is due. */
  hasRoom(sentBytes: number): boolean {
    return this.isIdle || (!this.#isDraining && sentBytes - this.#arrivedBytes < this.#window)
  }

  /** Whether a probe must follow the chunk that was just sent. */
  needsProbe(sentBytes: number): boolean {
    // Each receipt releases a burst of chunks, which must not form a queue by itself.
    const burstBytes = (this.#window * Math.min(1, USUAL_MS / this.roundTripMs)) / 4
    return sentBytes - this.#probedBytes >= burstBytes || !this.hasRoom(sentBytes)
  }

  /** A chunk is about to be sent. */
  sendsChunk(nowMs: number): void {
    if (this.isIdle && nowMs - this.#chunkMs > IDLE_MS) this.#windowBytes = Math.min(this.#window, this.#assumedWindow)
    this.carried(nowMs, this.isIdle)
  }

  /** A chunk is sent or has arrived. @param isFirst whether no other one was under way */
  carried(nowMs: number, isFirst: boolean): void {
    if (isFirst && nowMs - this.#chunkMs > USUAL_MS + this.lagMs) this.#transferSinceMs = nowMs
    this.#chunkMs = nowMs
    if (nowMs - this.#transferSinceMs > USUAL_MS) this.carriedMs = nowMs
  }

  /** A probe is sent. @param frameBytes the size of the frame that it measures, if there is one */
  probed(nowMs: number, sentBytes: number, frameBytes: number): void {
    if (this.isIdle) this.#arrivedBytes = sentBytes - frameBytes
    this.#probedBytes = sentBytes
    this.#probedMs = nowMs
    this.#probes.push({ sentMs: nowMs, offset: sentBytes, aheadBytes: sentBytes - this.#arrivedBytes })
  }

  /** Handles the receipt of the oldest probe. @param arrivedMs on the peer's clock @returns false if there is no such probe */
  received(nowMs: number, arrivedMs: number): boolean {
    const probe = this.#probes.shift()
    if (probe === undefined) return false
    const { sentMs, offset, aheadBytes } = probe
    const tripMs = nowMs - sentMs
    const delayMs = arrivedMs - sentMs
    this.#previousTripMs = this.#previousTripMs === null ? tripMs : this.#lastTripMs
    this.#lastTripMs = tripMs
    // A long round trip counts until the probe after it is answered.
    this.#pendingTripMs = this.isIdle && !this.isInDoubt ? 0 : tripMs
    this.#arrivedBytes = offset
    this.#baseMs = aheadBytes === 0 ? delayMs : Math.min(this.#baseMs, delayMs)
    const queueMs = Math.min(tripMs, delayMs - this.#baseMs)
    // The receipt may have waited behind the peer's chunks. If that widened the window, the two queues would feed each other.
    this.#pathMs = this.#largeHeardMs > sentMs ? Math.min(this.#pathMs, tripMs - queueMs) : tripMs - queueMs
    this.#timeArrival(arrivedMs, offset)
    if (aheadBytes >= SMALL_CHUNK_BYTES) {
      // Ordinary frames on a fast link delay nothing, however many there are.
      if (tripMs > USUAL_MS) this.carried(nowMs, false)
      this.#resize(nowMs, aheadBytes, tripMs, queueMs)
    }
    if (this.isIdle) {
      this.#isDraining = false
      this.#queuedSinceMs = null
    }
    return true
  }

  #timeArrival(arrivedMs: number, offset: number): void {
    const tookMs = arrivedMs - this.#rateSince.arrivedMs
    if (tookMs < USUAL_MS) return
    this.#rate = (offset - this.#rateSince.offset) / tookMs
    this.#rateSince = { arrivedMs, offset }
  }

  #resize(nowMs: number, aheadBytes: number, tripMs: number, queueMs: number): void {
    if (queueMs < USUAL_MS / 2) {
      this.#queuedSinceMs = null
      // While receipts are delayed, the bytes ahead may have arrived long before, and prove no bandwidth.
      if (this.#isNarrow && nowMs - this.#largeHeardMs < IDLE_MS && aheadBytes / tripMs < NARROW_BYTES_PER_MS) return
      this.#windowBytes = Math.max(this.#window, 2 * aheadBytes)
      this.#isNarrow = false
      return
    }
    // Both rates are lower bounds of the bandwidth, because the link may have been idle for a part of their time.
    const rate = Math.max(this.#rate, aheadBytes / tripMs)
    if (queueMs > USUAL_MS) this.#isNarrow = rate < NARROW_BYTES_PER_MS
    const fittingBytes = rate * (this.#pathMs + USUAL_MS) + SMALL_CHUNK_BYTES
    this.#windowBytes = queueMs > USUAL_MS ? fittingBytes : Math.max(this.#window, fittingBytes)
    this.#queuedSinceMs = queueMs > 2 * USUAL_MS ? (this.#queuedSinceMs ?? nowMs) : null
    if (nowMs - (this.#queuedSinceMs ?? nowMs) > DRAIN_AFTER_MS + 4 * tripMs) this.#isDraining = true
  }
}
