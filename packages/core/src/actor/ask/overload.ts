import { ReplyError } from '../../errors.ts'
import type { Admission } from '../../runtime/admission.ts'
import type { Dispatcher } from '../../runtime/dispatcher.ts'
import type { TimerQueue } from '../../runtime/timer-queue.ts'
import { OVERLOADED } from './ask.ts'
import type { Origin } from './origin.ts'

/** A refusal waits for up to this time, so that a caller who retries in a loop cannot occupy the thread. */
const PAUSE_MS = 20
/** An ask with less time left is refused without that pause. */
const MIN_PAUSED_MS = 5 * PAUSE_MS
/** Refusals belong to one overload if they are at most this far apart. */
const GAP_MS = 5_000
/** A shorter overload is a burst. */
const LASTING_MS = 10_000
/** Programs may generate the ids of their protocols. Further ones are counted together. */
const MAX_KINDS = 1_000
/** A key is hot if it leads all others together by this many asks. A lead counts up to twice as many, so an old one soon ends. */
const HOT_LEAD = 32

/** The refused asks to the actors of one protocol, or to one entity type, on this node. */
export interface Refusals {
  readonly kind: string
  /** Since the start of the node. */
  readonly total: number
  /** Null unless asks have been refused or have expired for 10 s, and still do. `count` includes both. */
  readonly lasting: { readonly forMs: number; readonly count: number } | null
  /** The entity with most of the latest of those asks, if there is one. */
  readonly hotKey: string | null
}

/** The mailbox of an actor or an entity. */
export interface AskQueue {
  /** Null until it has a backlog. */
  readonly admission: Admission | null
  readonly queued: number
}

interface Series {
  total: number
  count: number
  sinceMs: number
  lastMs: number
  /** The candidate of a Boyer-Moore majority vote, and its lead. */
  key: string | null
  lead: number
}

/**
 * Applies admission control to the two queues in which an ask waits on this node: its mailbox, and the lane of its kind. It also
 * sends and counts all refusals.
 */
export class Overload {
  readonly #dispatcher: Dispatcher
  readonly #timers: TimerQueue
  readonly #warn: (line: string) => void
  readonly #series = new Map<string, Series>()
  readonly #paused: (() => void)[] = []
  #cause: ReplyError | null = null

  constructor(dispatcher: Dispatcher, timers: TimerQueue, warn: (line: string) => void) {
    this.#dispatcher = dispatcher
    this.#timers = timers
    this.#warn = warn
  }

  /** False on a node that keeps up, which then reads no deadline. */
  mayRefuse({ admission }: AskQueue): boolean {
    return this.#dispatcher.hasLanes || admission?.isSlow === true
  }

  /** See `Admission.admitsArrival`. */
  admitsArrival(kind: string, { admission, queued }: AskQueue, remainingMs: number, afterMs = 0): boolean {
    const nowMs = this.#nowMs
    const lane = this.#dispatcher.lanes.of(kind)
    if (lane !== undefined) {
      // Each message before it passes through the whole lane, which stays this long only during an overload.
      const rounds = lane.admission.isOverloaded(nowMs) ? queued + 1 : 1
      if (!lane.admission.admitsArrival(nowMs, remainingMs, rounds * (lane.size + lane.expected), afterMs)) return false
    }
    if (admission?.admitsArrival(nowMs, remainingMs, queued, afterMs) === false) return false
    if (lane !== undefined && queued === 0) lane.expected++
    return true
  }

  /** See `Admission.admitsTurn`. */
  admitsTurn(kind: string, { admission, queued }: AskQueue, remainingMs: number, afterMs = 0): boolean {
    const nowMs = this.#nowMs
    const lane = this.#dispatcher.lanes.of(kind)
    const isAdmitted =
      admission?.admitsTurn(nowMs, remainingMs, queued, afterMs) !== false &&
      lane?.admission.admitsTurn(nowMs, remainingMs, lane.size, afterMs) !== false
    if (!isAdmitted) this.missed(kind)
    else if (lane !== undefined) lane.isSkipping = false
    return isAdmitted
  }

  /** An ask has run out of time before its turn. That counts for its lane too, although each single pass may have been short. */
  missed(kind: string): void {
    const lane = this.#dispatcher.lanes.of(kind)
    if (lane === undefined) return
    lane.isSkipping = true
    lane.admission.timedOut(this.#nowMs)
  }

  /**
   * Counts an ask that has expired in its queue, unless there is no backlog to blame, as behind one hanging handler.
   *
   * @param name of an entity type, which may differ from the kind of its lane
   */
  expired(kind: string, { admission }: AskQueue, key: string | null = null, name: string = kind): void {
    if (admission?.isSlow || this.#dispatcher.lanes.of(kind)?.admission.isSlow) this.#count(name, key)
  }

  /** The cause of each refusal. They share it, because an error costs microseconds. */
  get cause(): ReplyError {
    const text = 'it is overloaded and cannot answer within the timeout; retry later, or add capacity'
    this.#cause ??= new ReplyError(text, 'Overloaded', OVERLOADED, undefined, true)
    return this.#cause
  }

  refuse(kind: string, origin: Origin): void {
    this.answer(kind, origin.remainingMs() ?? 0, () => origin.undelivered('mailbox-full', this.cause))
  }

  /** Counts a refusal, and calls `send` soon. */
  answer(kind: string, remainingMs: number, send: () => void, key: string | null = null): void {
    this.#count(kind, key).total++
    if (remainingMs < MIN_PAUSED_MS) send()
    else if (this.#paused.push(send) === 1) this.#timers.after(PAUSE_MS, () => this.flush())
  }

  /** Sends the refusals that wait. */
  flush(): void {
    for (const send of this.#paused.splice(0)) send()
  }

  get refusals(): readonly Refusals[] {
    return [...this.#series].map(([kind, { total, count, sinceMs, lastMs, key, lead }]) => {
      const isLasting = lastMs - sinceMs >= LASTING_MS && this.#timers.nowMs() - lastMs <= GAP_MS
      const hotKey = isLasting && lead >= HOT_LEAD ? key : null
      return { kind, total, lasting: isLasting ? { forMs: lastMs - sinceMs, count } : null, hotKey }
    })
  }

  /** A busy dispatcher has looked at the clock a moment ago. */
  get #nowMs(): number {
    const { running, hasLanes, lastLookMs } = this.#dispatcher
    return running !== null || hasLanes ? lastLookMs : this.#timers.nowMs()
  }

  #count(id: string, key: string | null): Series {
    const kind = this.#series.size < MAX_KINDS || this.#series.has(id) ? id : 'other'
    const nowMs = this.#nowMs
    const series: Series = this.#series.get(kind) ?? { total: 0, count: 0, sinceMs: nowMs, lastMs: nowMs, key, lead: 0 }
    this.#series.set(kind, series)
    if (nowMs - series.lastMs > GAP_MS) {
      series.count = 0
      series.lead = 0
      series.sinceMs = nowMs
    }
    if (series.lead === 0) series.key = key
    series.lead = Math.min(2 * HOT_LEAD, series.lead + (series.key === key ? 1 : -1))
    series.count++
    const lastingAtMs = series.sinceMs + LASTING_MS
    if (series.lastMs < lastingAtMs && nowMs >= lastingAtMs)
      this.#warn(
        `"${kind}" is overloaded, with ${series.count} asks refused or expired; add capacity, or send fewer asks`,
      )
    series.lastMs = nowMs
    return series
  }
}
