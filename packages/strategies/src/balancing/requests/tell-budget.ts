import { rejectTells } from '@troupe/core/internal/kernel'
import { type Reporter, warnOfTell } from '../../relay.ts'

/** Holds about a million small tells, or 128 MB of text. */
const MAX_BYTES = 256 * 2 ** 20
/** The memory of a queued tell besides its payload. */
const TELL_BYTES = 256

/**
 * Bounds the memory of the tells that wait in a balancer or a node. Beyond the budget, its ref rejects tells as a full mailbox does.
 * Tells that are in the mailbox by then were accepted, and are queued too: they already have their memory.
 */
export class TellBudget {
  readonly #ctx: Reporter
  #bytes = 0
  #isClosed = false

  constructor(ctx: Reporter) {
    this.#ctx = ctx
  }

  /** @param payloadBytes of a tell that begins to wait */
  take(payloadBytes: number): void {
    const hadRoom = this.#hasRoom
    this.#bytes += TELL_BYTES + payloadBytes
    if (hadRoom && !this.#hasRoom)
      this.#reject(new Error(`${MAX_BYTES / 2 ** 20} MiB of tells are waiting; send them with offer, or add capacity`))
  }

  release(payloadBytes: number): void {
    const hadRoom = this.#hasRoom
    this.#bytes -= TELL_BYTES + payloadBytes
    if (!hadRoom && this.#hasRoom) rejectTells(this.#ctx.self, null)
  }

  /** Rejects all further tells. */
  close(why: Error): void {
    this.#isClosed = true
    this.#reject(why)
  }

  get #hasRoom(): boolean {
    return this.#bytes < MAX_BYTES && !this.#isClosed
  }

  #reject(why: Error): void {
    rejectTells(this.#ctx.self, (name) => {
      const isControl = name.startsWith('$')
      if (!isControl) warnOfTell(this.#ctx, name, why)
      return !isControl
    })
  }
}
