import type { Runtime } from '../../host/runtime.ts'

/** In a longer iteration, a frame leaves after this time, in ms, so that the peer can work meanwhile. */
const MAX_HOLD_MS = 5

/**
 * Lets the callbacks of one iteration of the event loop share a frame to one peer, because a write to a socket costs more than many
 * messages. The first frame leaves immediately, and later messages wait for the end of the iteration.
 */
export class Coalescer {
  readonly #runtime: Runtime
  readonly #flush: () => void
  /**
   * - `idle`: the next frame leaves immediately, and opens the iteration.
   * - `answered`: the peer has sent the last frame. The next one opens no iteration, which would slow down a lone ask.
   * - `busy`: like `idle`, whatever the peer sends, because messages were held in the last iteration.
   * - `open`: a frame has left in this iteration.
   * - `holding`: messages also wait for its end.
   */
  #mode: 'idle' | 'answered' | 'busy' | 'open' | 'holding' = 'idle'
  #sentMs = 0

  /** @param flush sends the messages that were held */
  constructor(runtime: Runtime, flush: () => void) {
    this.#runtime = runtime
    this.#flush = flush
  }

  /** Call it before sending a frame. @returns true if the messages have to wait for `flush` */
  holds(): boolean {
    const { clock, scheduler } = this.#runtime
    if (scheduler.afterCallbacks === undefined) return false
    if (this.#mode === 'answered') {
      this.#mode = 'idle'
      return false
    }
    const nowMs = clock.now()
    if (this.#mode === 'idle' || this.#mode === 'busy') {
      this.#mode = 'open'
      scheduler.afterCallbacks(() => this.#endIteration())
    } else if (nowMs - this.#sentMs < MAX_HOLD_MS) {
      this.#mode = 'holding'
      return true
    }
    this.#sentMs = nowMs
    return false
  }

  /** A frame has arrived from the peer. */
  heard(): void {
    if (this.#mode === 'idle') this.#mode = 'answered'
  }

  /** Sends the held messages early. */
  release(): void {
    if (this.#mode === 'holding') this.#flush()
  }

  #endIteration(): void {
    this.release()
    this.#mode = this.#mode === 'holding' ? 'busy' : 'idle'
  }
}
