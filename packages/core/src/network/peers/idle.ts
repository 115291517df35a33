import type { Clock } from '../../host/runtime.ts'
import type { Association } from './association.ts'
import type { OpenLink } from './link.ts'

/** The answers to a proposal, which is the number of frames that its sender has received. */
const AGREED = -1
const DECLINED = -2

/**
 * Closes an idle link between two members of a table, without losing a message.
 *
 * One side proposes it, and holds its messages until the answer. The proposal arrives after all earlier frames of that side. The
 * other side agrees only if it is idle too, and all its frames have arrived. So nothing is in flight when the link closes.
 */
export class IdleClosing {
  readonly #association: Association
  readonly #link: OpenLink
  readonly #clock: Clock
  readonly #idleMs: number
  /** The latest frame with messages at the last check, and the time since which the link is unused. */
  #lastFrame = 0
  #usedMs: number
  /** The earliest time for the next proposal. A peer that has declined makes its own when it is idle. */
  #proposalMs = 0

  constructor(association: Association, link: OpenLink, clock: Clock, idleMs: number) {
    this.#association = association
    this.#link = link
    this.#clock = clock
    this.#idleMs = idleMs
    this.#usedMs = clock.now()
  }

  /** Keeps the link open for another idle period. */
  keep(): void {
    this.#usedMs = this.#clock.now()
  }

  /** Called at each heartbeat. */
  beat(): void {
    if (!this.#isIdle() || this.#link.isFull || this.#clock.now() < this.#proposalMs) return
    this.#link.isHeld = true
    this.#link.sendIdle(this.#link.receivedFrames)
  }

  /** Handles a proposal of the peer, or its answer. */
  received(frames: number): void {
    const link = this.#link
    if (frames >= 0) {
      const agrees = this.#isIdle() && frames >= link.lastMessageFrame
      link.sendIdle(agrees ? AGREED : DECLINED)
      if (agrees) this.#association.closeIdle()
    } else if (link.isHeld && frames === AGREED) this.#association.closeIdle()
    else {
      this.#proposalMs = this.#clock.now() + this.#idleMs
      link.isHeld = false
      this.#association.sender.drained()
    }
  }

  #isIdle(): boolean {
    const { lastMessageFrame, isSilenceWatched } = this.#link
    if (lastMessageFrame !== this.#lastFrame || isSilenceWatched || !this.#association.sender.isIdle) this.keep()
    this.#lastFrame = lastMessageFrame
    return this.#clock.now() - this.#usedMs >= this.#idleMs
  }
}
