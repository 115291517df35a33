import { MalformedFrameError, toError } from '../../host/errors.ts'
import type { Deadline } from '../../host/timer-queue.ts'
import type { RemotingContext } from '../context.ts'
import { Tunnel } from '../detours/tunnel.ts'
import { DialError } from '../transport/link-errors.ts'
import type { CloseCode, Link, LinkHandlers, LinkRequest } from '../transport/transport.ts'
import { MAX_GREETING_BYTES } from './greeting.ts'

/** Maximum of received bytes before a link is open: two greetings, and what a transport adds. */
const STRANGER_BYTES = 3 * MAX_GREETING_BYTES

/** Handles the frames and the end of a link that is being introduced. */
export interface GreetingHandler {
  frame(bytes: Uint8Array): void
  ended(error: Error): void
  /** Called once when the introduction ends, before anything else. */
  over(): void
}

/** The members of an association that its open connection uses. */
export interface ConnectionOwner {
  readonly receiver: { receive(frame: Uint8Array): void }
  drained(): void
  closed(connection: Connection, why: string): void
}

interface ConnectionContext extends RemotingContext {
  readonly runs: { nextConnection(): number }
}

/** One link, from its first frame to its end. After the handshake its frames go to the receiver of an association. */
export class Connection implements LinkHandlers {
  /**
   * Number of the connection, from 1 in order of creation. The run on the other side existed after the connection
   * began.
   */
  readonly number: number
  readonly #link: Link
  readonly #remoting: ConnectionContext
  #greeting: GreetingHandler | null = null
  #deadline: Deadline | null = null
  #association: ConnectionOwner | null = null
  /** The largest frame that the other side may send. Null if only the transport limits it. */
  #mostBytes: number | null = null
  #closed = false

  constructor(link: Link, remoting: ConnectionContext) {
    this.#link = link
    this.#remoting = remoting
    this.number = remoting.runs.nextConnection()
  }

  get peer(): string {
    return this.#link.peer
  }

  /**
   * Name of the wire on this side. Null if frames need a checksum. Both sides must have the same name to leave it out.
   */
  get sureWire(): string | null {
    return this.#link.sureWire ?? null
  }

  /** The name of the node that passes on the frames; null for a direct link. */
  get via(): string | null {
    return this.#link instanceof Tunnel ? this.#link.via : null
  }

  /** Bytes given to `send` that are still in this process. */
  get bufferedBytes(): number {
    return this.#link.bufferedBytes
  }

  /** Whether the transport has room for nodes only. */
  get isScarce(): boolean {
    return this.#link.isScarce === true
  }

  get endsWithPeer(): boolean {
    return this.#link.endsWithPeer === true
  }

  get isForClients(): boolean {
    return this.#link.isForClients === true
  }

  /** @see Link.takeRequest */
  takeRequest(): LinkRequest | null {
    return this.#link.takeRequest?.() ?? null
  }

  /** Received bytes, as far as the transport reports them. */
  get receivedBytes(): number {
    return this.#link.receivedBytes ?? 0
  }

  /** Whether all frames have left, so that their memory may be written again. */
  get hasReleased(): boolean {
    return this.#link.releasesFrames === true && this.#link.bufferedBytes === 0
  }

  /** Sends the frames of this turn together. */
  gather(): void {
    this.#link.gather?.()
  }

  /** @returns false if the link is full: wait for `drained` */
  send(frame: Uint8Array): boolean {
    return this.#link.send(frame)
  }

  /** Closes the link from this side. Its association gets no more frames. */
  end(code: CloseCode, reason: string): void {
    this.#closed = true
    this.endGreeting()
    this.#link.close(code, reason)
  }

  /** Begins the introduction. */
  greet(timeoutMs: number, greeting: GreetingHandler): void {
    this.#greeting = greeting
    this.#link.limit?.(STRANGER_BYTES)
    this.#deadline = this.#remoting.node.timers.after(timeoutMs, () =>
      this.#break(new DialError(this.peer, `the handshake did not finish within ${timeoutMs} ms`)),
    )
    this.#link.open(this)
  }

  /** Ends the introduction. @returns its handler; null if it had ended */
  endGreeting(): GreetingHandler | null {
    const greeting = this.#greeting
    this.#greeting = null
    this.#deadline?.cancel()
    this.#deadline = null
    greeting?.over()
    return greeting
  }

  /**
   * Opens the link: frames go to `association` from now on.
   *
   * @param mostBytes the largest frame that is accepted of a client; null for a node
   */
  open(association: ConnectionOwner, mostBytes: number | null = null): void {
    this.endGreeting()
    this.#mostBytes = mostBytes
    this.#boundNext()
    this.#association = association
  }

  /** Limits the memory of an incomplete frame. It may arrive together with the end of the one before. */
  #boundNext(): void {
    this.#link.limit?.(this.#mostBytes === null ? null : 2 * this.#mostBytes)
  }

  // Handlers of the link

  frame(bytes: Uint8Array): void {
    if (this.#closed) return
    try {
      if (this.#association === null) return void this.#greeting?.frame(bytes)
      if (this.#mostBytes !== null) this.#checkSize(bytes.length, this.#mostBytes)
      this.#association.receiver.receive(bytes)
    } catch (thrown) {
      this.#break(toError(thrown))
    }
  }

  drain(): void {
    if (!this.#closed) this.#association?.drained()
  }

  close(_code: CloseCode, reason: string): void {
    const why = `the connection closed: ${reason || 'no reason given'}`
    this.#ended(new DialError(this.peer, why), why)
  }

  #checkSize(bytes: number, mostBytes: number): void {
    if (bytes > mostBytes) throw new MalformedFrameError(`the frame is too large (${bytes} bytes, limit ${mostBytes})`)
    this.#boundNext()
  }

  /** Closes the link because the other side broke the protocol, or was too slow. */
  #break(error: Error): void {
    if (this.#closed) return
    this.#remoting.emit({ type: 'link-broken', peer: this.peer, message: error.message })
    this.#link.close('protocol', error.message)
    this.#ended(error)
  }

  /** @param why reason for a link that was open; the error of a greeting says that there was none */
  #ended(error: Error, why = error.message): void {
    if (this.#closed) return
    this.#closed = true
    this.endGreeting()?.ended(error)
    this.#association?.closed(this, why)
  }
}
