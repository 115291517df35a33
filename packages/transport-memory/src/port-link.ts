import type { CloseCode, Link, LinkHandlers, Scheduler } from '@troupe/core'

/** The part of a `MessagePort` that Node and browsers share. */
export interface Port {
  postMessage(message: unknown, transfer?: readonly object[]): void
  addEventListener(type: 'message' | 'close', listener: (event: { readonly data?: unknown }) => void): void
  start(): void
  close(): void
}

interface Ending {
  readonly code: CloseCode
  readonly reason: string
}

/** A frame, the number of bytes that were delivered since the last such number, or the end. */
type Message = Uint8Array | number | Ending

/** The receiver acknowledges bytes in steps of this size, so that small frames cost no second message. */
const STEP_BYTES = 256 * 1024
const HIGH_WATER_BYTES = 4 * STEP_BYTES

/** One end of a link, over a `MessageChannel` of its own. */
export class PortLink implements Link {
  readonly peer: string
  readonly endsWithPeer = true
  readonly releasesFrames = true
  readonly #port: Port
  readonly #scheduler: Scheduler
  readonly #onEnd: () => void
  #handlers: LinkHandlers | null = null
  /** The frames that have arrived before the handlers could get them. Null from then on. */
  #early: Uint8Array[] | null = []
  #unacknowledgedBytes = 0
  #deliveredBytes = 0
  #isBlocked = false
  /** Null while the link is open. */
  #ending: Ending | null = null

  constructor(port: Port, peer: string, scheduler: Scheduler, onEnd: () => void) {
    this.peer = peer
    this.#port = port
    this.#scheduler = scheduler
    this.#onEnd = onEnd
  }

  get bufferedBytes(): number {
    return this.#ending === null ? Math.max(0, this.#unacknowledgedBytes - STEP_BYTES) : 0
  }

  open(handlers: LinkHandlers): void {
    this.#handlers = handlers
    this.#scheduler.yield(() => {
      // A handler that closes the link empties the list.
      for (const frame of this.#early ?? []) this.#deliver(frame)
      this.#early = null
      this.#finish()
    })
  }

  send(frame: Uint8Array): boolean {
    if (this.#ending !== null) return false
    // A clone would copy the whole buffer behind the frame.
    const copy = new Uint8Array(frame)
    this.#port.postMessage(copy, [copy.buffer])
    this.#unacknowledgedBytes += frame.length
    this.#isBlocked ||= this.#unacknowledgedBytes > HIGH_WATER_BYTES
    return !this.#isBlocked
  }

  close(code: CloseCode, reason: string): void {
    if (this.#early !== null) this.#early.length = 0
    if (this.#ending !== null) return
    this.#port.postMessage({ code, reason } satisfies Message)
    this.ended(code, reason)
  }

  /** Takes a message of the port. */
  receive(data: unknown): void {
    if (this.#ending !== null) return
    const message = data as Message
    if (typeof message === 'number') this.#acknowledged(message)
    else if (!ArrayBuffer.isView(message)) this.ended(message.code, message.reason)
    else if (this.#early === null) this.#deliver(message)
    else this.#early.push(message)
  }

  /** Ends this side. The frames that have arrived are still delivered. */
  ended(code: CloseCode, reason: string): void {
    if (this.#ending !== null) return
    this.#ending = { code, reason }
    this.#port.close()
    this.#onEnd()
    this.#scheduler.yield(() => this.#finish())
  }

  #deliver(frame: Uint8Array): void {
    this.#deliveredBytes += frame.length
    if (this.#deliveredBytes >= STEP_BYTES) {
      this.#port.postMessage(this.#deliveredBytes)
      this.#deliveredBytes = 0
    }
    this.#call((handlers) => handlers.frame(frame))
  }

  #acknowledged(bytes: number): void {
    this.#unacknowledgedBytes -= bytes
    if (!this.#isBlocked || this.#unacknowledgedBytes > HIGH_WATER_BYTES / 2) return
    this.#isBlocked = false
    this.#call((handlers) => handlers.drain())
  }

  #call(call: (handlers: LinkHandlers) => void): void {
    try {
      if (this.#handlers !== null) call(this.#handlers)
    } catch (thrown) {
      this.close('lost', `a handler threw: ${thrown instanceof Error ? thrown.message : String(thrown)}`)
    }
  }

  #finish(): void {
    const ending = this.#ending
    if (ending === null || this.#early !== null) return
    this.#call((handlers) => handlers.close(ending.code, ending.reason))
    this.#handlers = null
  }
}
