/** A shorter queue is normal for a batch of work. */
const MIN_MESSAGES = 4_000
/** Growth within this time is one burst. */
const BURST_MS = 1_000

/** Tells a mailbox that keeps growing from a burst: it still reaches higher marks a second after its first. It needs no timer. */
export class Backlogs {
  readonly #growths = new WeakMap<object, { readonly mark: number; readonly sinceMs: number }>()

  /** Records that the mailbox of an actor has reached a high-water mark. @returns whether it keeps growing */
  reached(actor: object, mark: number, nowMs: number): boolean {
    const last = this.#growths.get(actor)
    // A mark repeats only after the queue has shrunk.
    const sinceMs = last !== undefined && mark > last.mark ? last.sinceMs : nowMs
    this.#growths.set(actor, { mark, sinceMs })
    return mark >= MIN_MESSAGES && nowMs - sinceMs >= BURST_MS
  }
}
