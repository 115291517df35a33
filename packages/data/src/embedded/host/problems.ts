import type { Context } from '@troupe/core'

/** A failure counts as resolved after this time, which is longer than the retry interval. */
const RESOLVED_AFTER_MS = 5_000

/** The failures of one keyspace on this node, for the log and for `problem` of the status. */
export class Problems {
  readonly #ctx: Pick<Context<object>, 'clock' | 'log'>
  /** The last failure that was logged. */
  #logged = ''
  #latest = { text: '', atMs: Number.NEGATIVE_INFINITY }

  constructor(ctx: Pick<Context<object>, 'clock' | 'log'>) {
    this.#ctx = ctx
  }

  /** The failure that is being retried; null when everything works. */
  get current(): string | null {
    return this.#ctx.clock.now() - this.#latest.atMs < RESOLVED_AFTER_MS ? this.#latest.text : null
  }

  /** Records a failure, and logs it once as long as it stays the same. Call it for each failed attempt. */
  report(what: string, error?: unknown): void {
    const text = error instanceof Error ? `${what}: ${error.message}` : what
    if (text !== this.#logged) this.#ctx.log.error(what, error)
    this.#logged = text
    this.record(text)
  }

  /** Records a failure that is already logged. */
  record(text: string): void {
    this.#latest = { text, atMs: this.#ctx.clock.now() }
  }

  /** An attempt has succeeded, so the next failure is logged again. */
  recovered(): void {
    this.#logged = ''
  }
}
