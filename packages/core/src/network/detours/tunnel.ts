import type { Scheduler } from '../../host/runtime.ts'
import type { CloseCode, Link, LinkHandlers } from '../transport/transport.ts'

/** The kinds of packets between the two ends of a detour. */
export const Step = {
  /** Asks whether the other end can be reached. It needs no tunnel, and neither does its answer. */
  knock: 0,
  answer: 1,
  /** A frame, with its offset. The first one opens a tunnel. */
  frame: 2,
  /** So many bytes have arrived. */
  arrived: 3,
  /** The tunnel has ended. The bytes are the reason. */
  close: 4,
} as const

/** The link to the third node, as a tunnel uses it. */
export interface Carrier {
  /** The name of the third node. */
  readonly via: string
  send(step: number, offset: number, bytes?: Uint8Array): void
  /** The tunnel takes no more packets. */
  release(): void
}

/** Maximum of bytes in flight; above it `send` returns false. So the third node buffers at most about as much. */
const WINDOW_BYTES = 1024 * 1024
/** Arrived bytes are reported in portions of this size. */
const REPORT_BYTES = 32 * 1024

/**
 * A link between two nodes whose frames a third node passes on. That node keeps no state, so the ends check that no frame is missing.
 * They introduce themselves to each other as on any link.
 */
export class Tunnel implements Link {
  readonly peer: string
  readonly #carrier: Carrier
  readonly #scheduler: Scheduler
  #handlers: LinkHandlers | null = null
  /** 0 <= arrived <= sent. */
  #sentBytes = 0
  #arrivedBytes = 0
  /** 0 <= reported <= received. */
  #receivedBytes = 0
  #reportedBytes = 0
  #state: 'open' | 'full' | 'closed' = 'open'

  /** Call `open` in the same turn, because earlier frames are not kept. */
  constructor(peer: string, carrier: Carrier, scheduler: Scheduler) {
    this.peer = peer
    this.#carrier = carrier
    this.#scheduler = scheduler
  }

  get via(): string {
    return this.#carrier.via
  }

  /** The last portion is never reported, so it does not count. */
  get bufferedBytes(): number {
    return this.#state === 'closed' ? 0 : Math.max(0, this.#sentBytes - this.#arrivedBytes - REPORT_BYTES)
  }

  open(handlers: LinkHandlers): void {
    this.#handlers = handlers
  }

  send(frame: Uint8Array): boolean {
    if (this.#state === 'closed') return false
    this.#carrier.send(Step.frame, this.#sentBytes, frame)
    this.#sentBytes += frame.length
    if (this.bufferedBytes > WINDOW_BYTES) this.#state = 'full'
    return this.#state === 'open'
  }

  close(code: CloseCode, reason: string): void {
    if (this.#state === 'closed') return
    this.#carrier.send(Step.close, 0, new TextEncoder().encode(reason))
    this.end(code, reason)
  }

  /** Ends the tunnel without a packet to the other end. */
  end(code: CloseCode, reason: string): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#carrier.release()
    this.#scheduler.defer(() => this.#handlers?.close(code, reason))
  }

  /** Handles a packet of the other end. */
  receive(step: number, offset: number, bytes: Uint8Array): void {
    if (step === Step.frame) this.#frame(offset, bytes)
    else if (step === Step.arrived) this.#arrived(offset)
    else if (step === Step.close) this.end('lost', new TextDecoder().decode(bytes))
  }

  #frame(offset: number, bytes: Uint8Array): void {
    if (offset !== this.#receivedBytes) return void this.close('lost', `frames were lost at "${this.via}"`)
    this.#receivedBytes += bytes.length
    if (this.#receivedBytes - this.#reportedBytes >= REPORT_BYTES) {
      this.#reportedBytes = this.#receivedBytes
      this.#carrier.send(Step.arrived, this.#receivedBytes)
    }
    this.#handlers?.frame(bytes)
  }

  #arrived(offset: number): void {
    this.#arrivedBytes = Math.min(offset, this.#sentBytes)
    if (this.#state !== 'full' || this.bufferedBytes > WINDOW_BYTES / 2) return
    this.#state = 'open'
    this.#handlers?.drain()
  }
}
