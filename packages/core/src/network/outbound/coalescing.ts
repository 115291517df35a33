import type { Runtime } from '../../host/runtime.ts'

/** In a longer iteration, a frame leaves after this time, in ms, so that the peer can work meanwhile. */
const MAX_HOLD_MS = 5

/**
 * Lets the callbacks of one iteration of the event loop share a frame to one peer, because a write to a socket costs more than many
 * messages. The first frame leaves immediately, and later messages wait for the end of the iteration. While iterations have batches
 * and are short, their first frame waits too, because a batch that leaves in two frames stays split on every later hop.
 */
export class Coalescer {
  readonly #runtime: Runtime
  readonly #flush: () => void
  /**
   * - `idle`: the next frame leaves immediately, and opens the iteration.
   * - `answered`: the peer has sent the last frame. A lone message opens no iteration, which would slow it down.
   * - `busy`: messages were held in the last iteration, and not for long. A lone message leaves immediately, and a batch waits.
   * - `open`: a frame has left in this iteration.
   * - `holding`: messages also wait for its end.
   */
  #mode: 'idle' | 'answered' | 'busy' | 'open' | 'holding' = 'idle'
  /** When the last frame has left, or the first one of this iteration was held. */
  #sentMs = 0

  /** @param flush sends the messages that were held */
  constructor(runtime: Runtime, flush: () => void) {
    this.#runtime = runtime
    this.#flush = flush
  }

  /**
   * Call it before sending a frame.
   *
   * @param isBatch whether the frame has several messages
   * @returns true if the messages have to wait for `flush`
   */
  holds(isBatch: boolean): boolean {
    const { clock, scheduler } = this.#runtime
    if (scheduler.afterCallbacks === undefined) return false
    if (this.#mode === 'answered' && !isBatch) {
      this.#mode = 'idle'
      return false
    }
    const nowMs = clock.now()
    if (this.#mode !== 'open' && this.#mode !== 'holding') {
      this.#mode = this.#mode === 'busy' && isBatch ? 'holding' : 'open'
      this.#sentMs = nowMs
      scheduler.afterCallbacks(this.#endIteration)
      return this.#mode === 'holding'
    }
    if (nowMs - this.#sentMs < MAX_HOLD_MS) {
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

  readonly #endIteration = (): void => {
    const isBusy = this.#mode === 'holding' && this.#runtime.clock.now() - this.#sentMs < MAX_HOLD_MS
    this.release()
    this.#mode = isBusy ? 'busy' : 'idle'
  }
}
