import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import type { Exchange, ResponseHeaders, ResponseStream } from './exchange.ts'

/** Answers a request, or calls `next` for a path that is not its own. */
export type NodeListener = (request: IncomingMessage, response: ServerResponse, next?: () => void) => void

/** Lets a listener see each request before the application. Wraps `emit`, because Node would call both listeners. */
export function mount(server: Server, listener: NodeListener): void {
  const { emit } = server
  server.emit = (event: string, ...args: unknown[]): boolean => {
    if (event !== 'request') return Reflect.apply(emit, server, [event, ...args])
    const [request, response] = args as [IncomingMessage, ServerResponse]
    listener(request, response, () => void Reflect.apply(emit, server, [event, ...args]))
    return true
  }
}

/** Express removes its mount path from `url`. */
export function urlOf(request: IncomingMessage): string {
  return (request as { readonly originalUrl?: string }).originalUrl ?? request.url ?? ''
}

/** A request of `node:http`, or of the compatibility API of `node:http2`. */
export class NodeExchange implements Exchange {
  readonly method: string
  readonly url: string
  readonly headers: Exchange['headers']
  readonly address: string
  readonly #request: IncomingMessage
  readonly #response: ServerResponse

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.method = request.method ?? ''
    this.url = urlOf(request)
    // Only `set-cookie` is an array, and that is a header of responses.
    this.headers = request.headers as Exchange['headers']
    this.address = request.socket.remoteAddress ?? ''
    this.#request = request
    this.#response = response
  }

  get isBodyUsed(): boolean {
    return this.#request.readableDidRead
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
    this.#response.writeHead(status, list).end(body ?? undefined)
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
