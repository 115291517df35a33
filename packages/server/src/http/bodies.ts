import type { RequestAdmission } from '@troupe/core/internal'
import type { Exchange } from './exchange.ts'
import { malformed } from './input.ts'
import { Problem } from './problems.ts'

const JSON_TYPE = /^application\/(?:[\w.-]+\+)?json\s*(?:;|$)/i
const OTHER_CHARSET = /;\s*charset\s*=\s*"?(?!utf-?8\b)\w/i

/** Reads the bodies of requests. It bounds the size of each, and the memory that a caller holds by not finishing them. */
export class Bodies {
  readonly #maxBytes: number
  readonly #maxOfCaller: number
  /** The bytes of the unfinished bodies, by the id of the caller. */
  readonly #held = new Map<string, number>()

  constructor({ clientMessageBytes, clientMemoryBytes }: RequestAdmission['settings']) {
    this.#maxBytes = clientMessageBytes
    this.#maxOfCaller = Math.max(clientMessageBytes, clientMemoryBytes / 4)
  }

  /** @returns the bytes of a JSON body, which may be empty. Rejects with a {@link Problem} */
  async read(exchange: Exchange, caller: string): Promise<Uint8Array> {
    const { 'content-type': type, 'content-encoding': encoding, 'content-length': length } = exchange.headers
    if (type !== undefined && (!JSON_TYPE.test(type) || OTHER_CHARSET.test(type))) throw wrongType()
    if (encoding !== undefined && encoding.toLowerCase() !== 'identity')
      throw new Problem('UNSUPPORTED_MEDIA_TYPE', 'the body must not be compressed; remove Content-Encoding')
    if (Number(length) > this.#maxBytes) throw this.#tooLarge()
    if (exchange.isBodyUsed)
      throw new Error('other code has read the body of the request; mount the handler of Troupe before any body parser')
    let size = 0
    const hasRoom = (bytes: number): boolean => {
      size += bytes
      return this.#hold(caller, bytes) <= this.#maxOfCaller && size <= this.#maxBytes
    }
    let body: Uint8Array | null
    try {
      body = await exchange.read(hasRoom)
    } catch {
      throw malformed('the body is incomplete; send the request again')
    } finally {
      this.#hold(caller, -size)
    }
    if (size > this.#maxBytes) throw this.#tooLarge()
    if (body === null) throw new Problem('RATE_LIMITED', 'this caller is sending too many large bodies at once; retry')
    if (type === undefined && body.length > 0) throw wrongType()
    return body
  }

  /** @returns the bytes that the caller now holds */
  #hold(caller: string, bytes: number): number {
    const held = (this.#held.get(caller) ?? 0) + bytes
    if (held === 0) this.#held.delete(caller)
    else this.#held.set(caller, held)
    return held
  }

  #tooLarge(): Problem {
    const detail = `the body exceeds ${this.#maxBytes} bytes (clientMessageBytes); send it in parts`
    return new Problem('PAYLOAD_TOO_LARGE', detail)
  }
}

function wrongType(): Problem {
  return new Problem('UNSUPPORTED_MEDIA_TYPE', 'the body must be JSON in UTF-8; send Content-Type: application/json')
}
