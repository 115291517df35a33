import type { Clock } from '../../host/runtime.ts'

/** Misses belong to one overload if they are at most this far apart. */
const GAP_MS = 5_000
/** A shorter overload is a burst. */
const LASTING_MS = 10_000
/** Fewer asks a second that expire inside handlers are slow calls or long polls. */
const MIN_IN_HANDLERS_PER_S = 2
/** Programs may generate the ids of their protocols. Further ones are counted together. */
const MAX_KINDS = 1_000
/** A key is hot if it leads all others together by this many asks. A lead counts up to twice as many, so an old one soon ends. */
const HOT_LEAD = 32

/** The end of an ask that has got no answer in time. */
export type Miss = 'refused' | 'expired' | 'expired-in-handler'

/** The refused asks to the actors of one protocol, or to one entity type, on this node. */
export interface Refusals {
  readonly kind: string
  /** Since the start of the node. */
  readonly total: number
  /** Null unless asks have been refused or have expired for 10 s, and still do. */
  readonly lasting: Lasting | null
  /** The entity with most of the latest of those asks, if there is one. */
  readonly hotKey: string | null
}

interface Lasting {
  readonly forMs: number
  readonly count: number
  /** Whether most have expired inside handlers. */
  readonly isInHandlers: boolean
}

interface Series {
  total: number
  count: number
  inHandlers: number
  sinceMs: number
  lastMs: number
  /** The values of `isInHandlers` that have had their warning. */
  readonly warned: Set<boolean>
  /** The candidate of a Boyer-Moore majority vote, and its lead. */
  key: string | null
  lead: number
}

/** Counts the misses of each kind for the status and the metrics, and warns of a lasting overload. */
export class OverloadLog {
  readonly #clock: Clock
  readonly #warn: (line: string) => void
  readonly #series = new Map<string, Series>()

  constructor(clock: Clock, warn: (line: string) => void) {
    this.#clock = clock
    this.#warn = warn
  }

  count(id: string, miss: Miss, key: string | null): void {
    const kind = this.#series.size < MAX_KINDS || this.#series.has(id) ? id : 'other'
    const nowMs = this.#clock.now()
    let series = this.#series.get(kind)
    if (series === undefined || nowMs - series.lastMs > GAP_MS) {
      series = {
        total: series?.total ?? 0,
        count: 0,
        inHandlers: 0,
        sinceMs: nowMs,
        lastMs: nowMs,
        warned: new Set(),
        key,
        lead: 0,
      }
      this.#series.set(kind, series)
    }
    if (series.lead === 0) series.key = key
    series.lead = Math.min(2 * HOT_LEAD, series.lead + (series.key === key ? 1 : -1))
    series.count++
    if (miss === 'refused') series.total++
    if (miss === 'expired-in-handler') series.inHandlers++
    series.lastMs = nowMs
    if (!isLasting(series) || series.warned.has(isInHandlers(series))) return
    series.warned.add(isInHandlers(series))
    this.#warn(warningOf(kind, series))
  }

  get refusals(): readonly Refusals[] {
    return [...this.#series].map(([kind, series]) => {
      const { total, count, sinceMs, lastMs, key, lead } = series
      if (!isLasting(series) || this.#clock.now() - lastMs > GAP_MS) return { kind, total, lasting: null, hotKey: null }
      const lasting = { forMs: lastMs - sinceMs, count, isInHandlers: isInHandlers(series) }
      return { kind, total, lasting, hotKey: lead >= HOT_LEAD ? key : null }
    })
  }
}

function isLasting(series: Series): boolean {
  const forMs = series.lastMs - series.sinceMs
  return forMs >= LASTING_MS && (!isInHandlers(series) || series.count >= (MIN_IN_HANDLERS_PER_S * forMs) / 1_000)
}

function isInHandlers({ count, inHandlers }: Series): boolean {
  return inHandlers > count / 2
}

function warningOf(kind: string, series: Series): string {
  const what = `"${kind}" is overloaded, with ${series.count} asks refused or expired`
  if (!isInHandlers(series)) return `${what}; add capacity, or send fewer asks`
  return `${what}, most of them inside handlers; if those share a database or an actor, set or lower the option "maxInFlight" of "${kind}"`
}
