/** An actor can gain a handler with `become`, so the knowledge lasts only for this time, in ms. */
const KEEP_MS = 1_000
/** A target that has had no handler for its latest ask gets no tells for this time, unless it answers another one. */
const NO_TELLS_MS = 30_000
/** Callers may send any name. */
const MAX_NAMES = 64

/**
 * The messages for which a target has recently had no handler. The strategy still picks that target, but an ask that is passed on skips
 * it. So most asks take at most two hops, however few of the targets have a new handler.
 */
export class MissingHandlers {
  readonly #untilMs = new Map<string, number>()
  #noTellsUntilMs = Number.NEGATIVE_INFINITY

  add(name: string, nowMs: number): void {
    if (this.#untilMs.size >= MAX_NAMES) this.#untilMs.clear()
    this.#untilMs.set(name, nowMs + KEEP_MS)
    this.#noTellsUntilMs = nowMs + NO_TELLS_MS
  }

  answered(): void {
    this.#noTellsUntilMs = Number.NEGATIVE_INFINITY
  }

  /** Whether it may be stuck in a state without handlers. A tell would be lost there, because no answer lets it be passed on. */
  mayLoseTells(nowMs: number): boolean {
    return nowMs < this.#noTellsUntilMs
  }

  has(name: string, nowMs: number): boolean {
    return nowMs < (this.#untilMs.get(name) ?? Number.NEGATIVE_INFINITY)
  }
}
