import type { RequestAdmission } from '@troupe/core/internal/network'
import { isPlain } from '../http-client/tagged-json.ts'
import type { Exchange } from './exchange.ts'
import { MAX_DEPTH, malformed } from './input.ts'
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
    const isJson = type !== undefined && JSON_TYPE.test(type) && !OTHER_CHARSET.test(type)
    // Many clients give an empty body the type of a form.
    if (!isJson && Number(length) > 0) throw wrongType()
    if (encoding !== undefined && encoding.toLowerCase() !== 'identity')
      throw new Problem('UNSUPPORTED_MEDIA_TYPE', 'the body must not be compressed; remove Content-Encoding')
    if (Number(length) > this.#maxBytes) throw this.#tooLarge()
    const consumed = exchange.consumed()
    if (consumed !== null) {
      const body = bytesOf(await consumed, length)
      if (body.length > this.#maxBytes) throw this.#tooLarge()
      if (!isJson && body.length > 0) throw wrongType()
      return body
    }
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
    if (!isJson && body.length > 0) throw wrongType()
    return body
  }

  /** Counts a body as unfinished while work keeps its content in memory. */
  async holding(caller: string, bytes: number, work: () => Promise<void>): Promise<void> {
    this.#hold(caller, bytes)
    await work().finally(() => this.#hold(caller, -bytes))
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

/** Turns the result of a body parser into JSON again, so that it passes the same checks as any body. @throws {Problem} */
function bytesOf(parsed: unknown, length: string | undefined): Uint8Array {
  if (length === '0') return new Uint8Array()
  if (parsed instanceof Uint8Array) return parsed
  if (parsed === undefined) throw unusable('other code has read the body of the request, and has not kept it')
  // A parser for text leaves the JSON as it is. A parsed string is shorter than its body, by its quotes at least.
  if (typeof parsed === 'string' && Buffer.byteLength(parsed) === Number(length)) return Buffer.from(parsed)
  checkParsed(parsed, 0)
  const json = Buffer.from(JSON.stringify(parsed))
  if (length !== undefined && !canHaveLength(parsed, json, Number(length)))
    throw unusable(`a body parser has left an object that is not the JSON of this body of ${Number(length)} bytes`)
  return json
}

/** A parser that skips a body may leave `{}`. A parser for forms makes the JSON the name of a field, which is longer than the body. */
function canHaveLength(parsed: unknown, json: Buffer, length: number): boolean {
  // Many encoders add a line break.
  if (json.length === 2 && isPlain(parsed)) return length >= 2 && length <= '{}\r\n'.length
  if (json.length <= length) return true
  // Only a number can have a shorter form, such as 1e9.
  return Buffer.byteLength(JSON.stringify(parsed, (_name, value) => (typeof value === 'number' ? 0 : value))) <= length
}

/** `JSON.stringify` would change any other value in silence. */
function checkParsed(value: unknown, depth: number): void {
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return
  if (typeof value === 'number') throw malformed('a number of the payload is too large; send it as a string')
  if (!Array.isArray(value) && !isPlain(value))
    throw unusable(
      `a body parser has turned a part of the JSON into ${(value as object | undefined)?.constructor?.name}`,
    )
  if (depth === MAX_DEPTH) throw malformed(`the payload is nested more than ${MAX_DEPTH} levels deep; flatten it`)
  for (const part of Object.values(value)) checkParsed(part, depth + 1)
}

function unusable(cause: string): Problem {
  const wayOut =
    'mount the handler of Troupe before any body parser, or behind a plain one for JSON; with Hono, pass it c.req'
  return new Problem('INTERNAL', `${cause}; ${wayOut}`)
}

function wrongType(): Problem {
  return new Problem('UNSUPPORTED_MEDIA_TYPE', 'the body must be JSON in UTF-8; send Content-Type: application/json')
}
