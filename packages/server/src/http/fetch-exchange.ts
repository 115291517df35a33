import { type Exchange, LINGER_MS, type ResponseHeaders, type ResponseStream } from './exchange.ts'

/** A body of at most this size is read whole. */
const SMALL_BYTES = 16 * 1024

const utf8 = new TextEncoder()

/** The `c.req` of Hono, which keeps a body that middleware has read. */
export interface HonoRequest {
  readonly raw: Request
  arrayBuffer(): Promise<ArrayBuffer>
}

/** The things that a server of the Fetch API knows besides the request. `address` and `context` go to `admit`. */
export interface FetchClient {
  readonly address?: string | undefined
  /** Any value, such as the user that middleware has found. */
  readonly context?: unknown
  /** Ignored. Hono's `serve({ fetch })` passes it, and compiles only if this type has one of its fields. */
  readonly incoming?: unknown
}

/** A `Request` of the Fetch API. */
export class FetchExchange implements Exchange {
  readonly method: string
  readonly url: string
  readonly headers: Exchange['headers']
  readonly address: string
  readonly request: Request | HonoRequest
  readonly context: unknown
  readonly #request: Request
  readonly #send: (response: Response) => void
  /** Servers report a lost client by the signal of the request, by cancelling the body of the response, or by both. */
  readonly #closeListeners: (() => void)[] = []

  constructor(given: Request | HonoRequest, client: FetchClient | undefined, send: (response: Response) => void) {
    const request = 'raw' in given ? given.raw : given
    const { pathname, search } = new URL(request.url)
    this.method = request.method
    this.url = pathname + search
    const headers: Record<string, string> = {}
    request.headers.forEach((value, name) => {
      headers[name] = value
    })
    this.headers = headers
    this.address = client?.address ?? ''
    this.request = given
    this.context = client?.context
    this.#request = request
    this.#send = send
  }

  consumed(): Promise<unknown> | null {
    if (!this.#request.bodyUsed) return null
    return this.request.arrayBuffer().then(
      (bytes) => new Uint8Array(bytes),
      () => undefined,
    )
  }

  async read(hasRoom: (bytes: number) => boolean): Promise<Uint8Array | null> {
    // The server holds a client to this length. A stream takes half the time of a request in the bench `handler`.
    if (Number(this.headers['content-length']) <= SMALL_BYTES) {
      const body = new Uint8Array(await this.#request.arrayBuffer())
      return hasRoom(body.length) ? body : null
    }
    const reader = this.#request.body?.getReader()
    const chunks: Uint8Array[] = []
    for (let next = await reader?.read(); next?.done === false; next = await reader!.read()) {
      // Cancelling the body would make some servers close the connection before the response.
      if (!hasRoom(next.value.length)) {
        reader!.releaseLock()
        return null
      }
      chunks.push(next.value)
    }
    return Buffer.concat(chunks)
  }

  respond(status: number, headers: ResponseHeaders, body: string | null): void {
    const response = new Response(this.method === 'HEAD' ? null : body, { status, headers })
    const isClosing = status >= 400 && this.headers.connection?.toLowerCase() === 'close'
    if (isClosing) void this.#dropBody().then(() => this.#send(response))
    else this.#send(response)
  }

  /** The response will close the connection. A client that is still sending would then get a reset instead (RFC 9112, 9.6). */
  async #dropBody(): Promise<void> {
    try {
      await this.#request.body?.pipeTo(new WritableStream(), { signal: AbortSignal.timeout(LINGER_MS) })
    } catch {
      // The body was already read, or the client is gone or too slow.
    }
  }

  open(headers: ResponseHeaders): ResponseStream {
    /** Null once the body is cancelled. */
    let body: ReadableStreamDefaultController<Uint8Array> | null = null
    let taken: (() => void) | null = null
    const stream = new ReadableStream<Uint8Array>({
      start: (controller) => {
        body = controller
      },
      pull: () => {
        taken?.()
        taken = null
      },
      cancel: () => {
        body = null
        this.#closed()
      },
    })
    this.#send(new Response(stream, { headers }))
    return {
      write: (text) =>
        new Promise((resolve) => {
          taken = resolve
          body?.enqueue(utf8.encode(text))
        }),
      end: (last) => {
        if (taken !== null) return body?.error(new Error('the client has stopped reading its events'))
        if (last !== '') body?.enqueue(utf8.encode(last))
        body?.close()
      },
    }
  }

  onClose(listener: () => void): void {
    const { signal } = this.#request
    if (signal.aborted) return void listener()
    this.#closeListeners.push(listener)
    signal.addEventListener('abort', () => this.#closed())
  }

  #closed(): void {
    for (const listener of this.#closeListeners.splice(0)) listener()
  }
}
