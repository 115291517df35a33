import type { ClientRequest } from 'node:http'
import type { LookupFunction, Socket } from 'node:net'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { type Cancellable, DialError, type Scheduler } from '@troupe/core'
import { CertificateError, type CertificateRefusal } from '@troupe/core/internal/network'
import type { WebSocket } from 'ws'
import { dialOptionsOf, explained, isOwnRefused, outdatedIn, type TlsOptions } from './tls.ts'
import { wsPackage } from './ws-package.ts'

export interface DialOptions {
  /** Maximum size of a received frame. */
  readonly maxFrameBytes: number
  /** Maximum time until the other side answers. */
  readonly handshakeTimeoutMs: number
  /** For `wss://`. Null: trusts the roots of Node, and sends no certificate. */
  readonly tls: TlsOptions | null
  readonly lookup: LookupFunction
  /** Logs a failure that persists until an operator acts. `kind` groups the lines for the rate limit. */
  readonly warn: (kind: string, line: string) => void
}

/** Code, library, function and reason of an OpenSSL error. */
const OPENSSL_LINE = /:error:\w+:[^:]*:[^:]*:([^:]+):/

/** One attempt to connect. It ends with a socket, an error, a timeout or an abort. */
export class Dial {
  readonly #address: string
  readonly #signal: AbortSignal
  readonly #options: DialOptions
  readonly #scheduler: Scheduler
  #socket: WebSocket | null = null
  #timer: Cancellable | null = null
  /** The certificate that the other side has shown, with its issuers. */
  #shown: DetailedPeerCertificate | null = null
  /** The socket, once this side has finished the handshake of TLS. */
  #secured: TLSSocket | null = null
  #reject: (error: DialError) => void = () => {}
  readonly #onAbort = (): void => this.giveUp('the dial was aborted', this.#signal.reason)

  constructor(address: string, signal: AbortSignal, options: DialOptions, scheduler: Scheduler) {
    this.#address = address
    this.#signal = signal
    this.#options = options
    this.#scheduler = scheduler
  }

  /**
   * @param opened called inside the socket's `open` event, before anything is read, with the socket below
   * @returns the result of `opened`
   * @throws {DialError}
   */
  connect<T>(opened: (socket: WebSocket, wire: Socket) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#reject = reject
      if (this.#signal.aborted) return this.#onAbort()
      const { maxFrameBytes, handshakeTimeoutMs, tls, lookup } = this.#options
      const limits = { perMessageDeflate: false, maxPayload: maxFrameBytes, generateMask: unmasked }
      const { WebSocket } = wsPackage()
      const hooks = { lookup, finishRequest: (request: ClientRequest) => this.#send(request) }
      const socket = new WebSocket(this.#address, {
        ...(tls && dialOptionsOf(tls, this.#address)),
        ...limits,
        ...hooks,
      })
      this.#socket = socket
      // Wait one more turn, as the answer may have arrived while this process was busy.
      const late = (): void => this.giveUp(`no answer within ${handshakeTimeoutMs} ms`)
      this.#timer = this.#scheduler.after(handshakeTimeoutMs, () => this.#scheduler.yield(late))
      this.#signal.addEventListener('abort', this.#onAbort)
      // Never removed: a terminated socket reports an error, which would end the process without a listener.
      socket.on('error', (error) => this.#failed(error))
      socket.once('upgrade', ({ socket: wire }) => {
        socket.once('open', () => {
          this.#settle()
          resolve(opened(socket, wire))
        })
      })
    })
  }

  /** Node destroys a socket whose certificate it rejects, and its error lacks the certificate. */
  #send(request: ClientRequest): void {
    request.once('socket', (socket) =>
      socket.prependOnceListener('secure', () => {
        this.#secured = socket as TLSSocket
        this.#shown = this.#secured.getPeerCertificate(true)
      }),
    )
    request.end()
  }

  /** Ends the attempt, unless it is over. */
  giveUp(why: string, cause?: unknown): void {
    this.#end(new DialError(this.#address, why, { cause }))
  }

  #failed(cause: Error & { readonly code?: string }): void {
    const why = this.#wordsOf(cause)
    const whose = this.#refusedCertificate(cause.code ?? '')
    if (whose === null) this.giveUp(why, cause)
    else this.#end(new CertificateError({ address: this.#address, whose, why }, { cause }))
  }

  #refusedCertificate(code: string): CertificateRefusal['whose'] | null {
    // Despite its type, `authorizationError` is the code of the error.
    if (String(this.#secured?.authorizationError) === code) return 'remote'
    return isOwnRefused(code, this.#options.tls, this.#secured !== null) ? 'own' : null
  }

  #end(error: DialError): void {
    const socket = this.#socket
    this.#settle()
    this.#reject(error)
    socket?.terminate()
  }

  #wordsOf(error: Error & { readonly code?: string }): string {
    const { code = '', message, name } = error
    // If all addresses of a name fail, Node's error has a code and no message. That of OpenSSL is a line of its log.
    const words = OPENSSL_LINE.exec(message)?.[1] ?? (message || code || name)
    if (!/^wss:/i.test(this.#address)) return words
    const outdated = outdatedIn(code, this.#options.tls, this.#shown)
    if (outdated !== null)
      this.#options.warn(`dates ${this.#address}`, `cannot connect to ${this.#address}: ${outdated}`)
    const why = outdated ?? explained(code, this.#options.tls, this.#address)
    return why === null ? words : `${words}; ${why}`
  }

  #settle(): void {
    this.#socket = null
    this.#timer?.cancel()
    this.#signal.removeEventListener('abort', this.#onAbort)
  }
}

/**
 * Masks keep browser pages from writing chosen bytes through a proxy that takes them for HTTP (RFC 6455, 10.3). Nodes
 * dial only servers of their own choice. A mask of zeros saves a copy here, and a pass over all bytes on both sides.
 */
function unmasked(mask: Buffer): void {
  mask.fill(0)
}
