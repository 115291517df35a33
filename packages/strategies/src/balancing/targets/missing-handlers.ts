/** An actor can gain a handler with `become`, so the knowledge lasts only for this time, in ms. */
const KEEP_MS = 1_000
/** Callers may send any name. */
const MAX_NAMES = 64

/**
 * The messages for which a target has recently had no handler. The strategy still picks that target, but an ask that is passed on skips
 * it. So most asks take at most two hops, however few of the targets have a new handler.
 */
export class MissingHandlers {
  readonly #untilMs = new Map<string, number>()

  add(name: string, nowMs: number): void {
    if (this.#untilMs.size >= MAX_NAMES) this.#untilMs.clear()
    this.#untilMs.set(name, nowMs + KEEP_MS)
  }

  has(name: string, nowMs: number): boolean {
    return nowMs < (this.#untilMs.get(name) ?? Number.NEGATIVE_INFINITY)
  }
}
