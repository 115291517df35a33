import { RenewedMap } from '../../runtime/renewed.ts'
import { chosenKey } from '../wire/envelopes.ts'

/** An ask of another node, whose caller has a signal. */
interface Abortable {
  remainingMs(): number | null
  allowAbort(): void
  abort(): void
}

/** Beyond this number, the oldest ask can no longer be aborted. A peer could otherwise fill the memory with asks that never end. */
const MAX_ABORTABLE = 65_536

/** The open asks of one link that their callers may abort, by correlation. */
export class AbortableAsks {
  readonly #asks = new RenewedMap<number | string, Abortable>()

  add(correlation: number, ask: Abortable): void {
    // An ask that expires in a mailbox gets no answer, which would remove it.
    for (const [key, oldest] of this.#asks.entries()) {
      if (oldest.remainingMs() !== 0 && this.#asks.size < MAX_ABORTABLE) break
      this.#asks.delete(key)
    }
    ask.allowAbort()
    this.#asks.set(chosenKey(correlation), ask)
  }

  answered(correlation: number): void {
    this.#asks.delete(chosenKey(correlation))
  }

  abort(correlation: number): void {
    const ask = this.#asks.get(chosenKey(correlation))
    this.answered(correlation)
    ask?.abort()
  }
}
