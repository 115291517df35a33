/** The only part in which a real and a simulated thread differ. */
import type { Runtime } from '../host/runtime.ts'
import type { FromThread, ToThread } from './messages.ts'
import type { Moved } from './payloads.ts'

interface Port<Message> {
  /** @throws if the message cannot be cloned */
  post(message: Message, moved?: Moved): void
  /** Reads a monotonic clock that both sides share. */
  nowMs(): number
}

/** Gets one of these calls for each message, in order. */
export interface Receiver<Message> {
  received(message: Message): void
  unreadable(error: Error): void
}

/** The proxy's end. */
export interface Link extends Port<ToThread> {
  /** Passes a waiting message to the receiver. @returns false if there is none */
  poll(): boolean
  terminate(): void
}

export interface LinkListener extends Receiver<FromThread> {
  exited(status: number, crash: Error | null): void
}

export type StartLink = (progress: SharedArrayBuffer, listener: LinkListener) => Link

/** The thread's end. */
export interface ParentLink extends Port<FromThread> {
  readonly progress: SharedArrayBuffer
  /** The runtime of a simulated thread, which must not block. Null in a real one. */
  readonly runtime: Runtime | null
  exit(status: number): void
}
