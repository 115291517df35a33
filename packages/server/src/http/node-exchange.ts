import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import { wrapEmit } from '@troupe/core/internal/network'
import { type Exchange, LINGER_MS, type ResponseHeaders, type ResponseStream } from './exchange.ts'

/** Answers a request, or calls `next` for a path that is not its own. It also takes the request and the reply of Fastify. */
export type NodeListener = (
  request: IncomingMessage | FastifyRequest,
  response: ServerResponse | FastifyReply,
  next?: () => void,
) => void

export interface FastifyRequest {
  readonly raw: IncomingMessage
}

export interface FastifyReply {
  readonly raw: ServerResponse
  hijack(): unknown
  getHeaders(): Record<string, number | string | string[] | undefined>
}

/**
 * Gives a listener some requests, of which the application's listeners hear nothing. They still pass through the server's `emit`,
 * which instrumentation such as OpenTelemetry wraps. So the listener takes the place of the others for the time of that call.
 */
export function mount(server: Server, isOwn: (url: string) => boolean, listener: NodeListener): void {
  wrapEmit(server, (event, [request], emit) => {
    if (event !== 'request' || !isOwn(urlOf(request as IncomingMessage))) return emit()
    const others = server.rawListeners('request') as NodeListener[]
    server.removeAllListeners('request').on('request', listener)
    try {
      return emit()
    } finally {
      server.off('request', listener)
      for (const other of others.reverse()) server.prependListener('request', other)
    }
  })
}

/** Express removes its mount path from `url`. */
export function urlOf(request: IncomingMessage | FastifyRequest): string {
  const { originalUrl, url } = request as { readonly originalUrl?: string; readonly url?: string }
  return originalUrl ?? url ?? ''
}

/** A request of `node:http`, or of the compatibility API of `node:http2`. */
export class NodeExchange implements Exchange {
  readonly method: string
  readonly url: string
  readonly headers: Exchange['headers']
  readonly address: string
  readonly request: IncomingMessage | FastifyRequest
  readonly #request: IncomingMessage
  readonly #response: ServerResponse

  constructor(given: IncomingMessage | FastifyRequest, reply: ServerResponse | FastifyReply) {
    const isFastify = 'hijack' in reply
    const request = isFastify ? (given as FastifyRequest).raw : (given as IncomingMessage)
    this.request = given
    this.method = request.method ?? ''
    this.url = urlOf(request)
    // Only `set-cookie` is an array, and that is a header of responses.
    this.headers = request.headers as Exchange['headers']
    this.address = request.socket.remoteAddress ?? ''
    this.#request = request
    this.#response = isFastify ? hijacked(reply) : reply
  }

  consumed(): Promise<unknown> | null {
    if (!this.#request.readableDidRead) return null
    // NestJS and cloud functions can keep the bytes too.
    const { rawBody, body } = this.request as { readonly rawBody?: unknown; readonly body?: unknown }
    return Promise.resolve(rawBody instanceof Uint8Array ? rawBody : body)
  }

  read(hasRoom: (bytes: number) => boolean): Promise<Uint8Array | null> {
    const request = this.#request
    // A small body arrives with its headers.
    if (request.readableLength === Number(this.headers['content-length'])) {
      const body: Uint8Array = request.read() ?? new Uint8Array()
      request.resume()
      return Promise.resolve(hasRoom(body.length) ? body : null)
    }
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = []
      const gone = (): void => {
        if (!request.readableEnded) reject(new Error('the client is gone'))
      }
      if (request.readableEnded) return resolve(new Uint8Array())
      if (request.destroyed) return gone()
      const take = (chunk: Buffer): void => {
        if (hasRoom(chunk.length)) return void chunks.push(chunk)
        // The rest keeps flowing, and is dropped: a closed connection could lose the response.
        request.off('data', take)
        chunks.length = 0
        resolve(null)
      }
      request.on('data', take)
      request.on('end', () => resolve(Buffer.concat(chunks.splice(0))))
      request.on('close', gone)
    })
  }

  respond(status: number, headers: ResponseHeaders, body: string | null): void {
    // Middleware, such as a timeout, may have answered meanwhile.
    if (this.#response.headersSent) return
    const list: string[] = body === null ? [] : ['content-length', String(Buffer.byteLength(body))]
    for (const name in headers) list.push(name, headers[name]!)
    const response = this.#response.writeHead(status, list)
    if (status < 400 || this.method === 'HEAD' || this.#request.complete !== false) response.end(body ?? undefined)
    else this.#endAfterRequest(body ?? '')
  }

  /** The end of a response may close the connection. A client that is still sending would then get a reset instead (RFC 9112, 9.6). */
  #endAfterRequest(body: string): void {
    const response = this.#response
    response.write(body)
    const timer = setTimeout(() => response.destroy(), LINGER_MS).unref()
    response.once('close', () => clearTimeout(timer))
    this.#request.once('end', () => response.end()).resume()
  }

  open(headers: ResponseHeaders): ResponseStream {
    const response = this.#response.writeHead(200, headers)
    let drained: (() => void) | null = null
    response.on('drain', () => {
      drained?.()
      drained = null
    })
    return {
      write: (text) =>
        new Promise((resolve) => {
          if (response.write(text)) resolve()
          else drained = resolve
        }),
      end: (last) => void (drained === null ? response.end(last) : response.destroy()),
    }
  }

  onClose(listener: () => void): void {
    if (this.#response.destroyed || this.#request.socket.destroyed) listener()
    else this.#response.once('close', listener)
  }
}

/** Takes a response from Fastify, with the headers that its hooks have set. */
function hijacked(reply: FastifyReply): ServerResponse {
  reply.hijack()
  for (const [name, value] of Object.entries(reply.getHeaders()))
    if (value !== undefined) reply.raw.setHeader(name, value)
  return reply.raw
}
