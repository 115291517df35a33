import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { unescape as percentDecoded } from 'node:querystring'
import { pipeline } from 'node:stream/promises'
import type { FileSystemStatus } from '../maintenance/status.ts'
import { pathOfName } from '../names/file-name.ts'
import type { FolderJson } from './folder-json.ts'

/** The `timeout` ends only idle connections. Without one, Node ignores the shorter time in a server's `Keep-Alive`. */
const KEPT = { keepAlive: true, timeout: 60_000 } as const

/** The gateway said no. */
export class GatewayError extends Error {
  override readonly name = 'GatewayError'
  readonly status: number
  readonly code: string
  readonly advice: string

  constructor(status: number, code: string, message: string, advice: string) {
    super(message)
    this.status = status
    this.code = code
    this.advice = advice
  }
}

/** The answer to a PUT. */
export interface Stored {
  readonly name: string
  readonly sizeBytes: number
  readonly sha256: string
}

/** Talks HTTP to a gateway, over connections that are kept. */
export class GatewayClient {
  /** Without credentials. */
  readonly url: string
  readonly #agent: Agent
  readonly #auth: string | undefined

  /** @param password used if the URL has none */
  constructor(url: string, password = '') {
    const parsed = new URL(url)
    const secret = percentDecoded(parsed.password) || password
    this.url = parsed.origin
    this.#agent = parsed.protocol === 'https:' ? new TlsAgent(KEPT) : new Agent(KEPT)
    this.#auth = secret === '' ? undefined : `${percentDecoded(parsed.username) || 'files'}:${secret}`
  }

  /** @param sizeBytes null when it is not known, or may change meanwhile */
  async put(
    name: string,
    content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    sizeBytes: number | null,
    modifiedMs?: number,
  ): Promise<Stored> {
    const response = await this.#send(
      'PUT',
      `${pathOfName(name)}?parents`,
      {
        ...(sizeBytes !== null && { 'Content-Length': sizeBytes }),
        ...(modifiedMs !== undefined && { 'X-OC-Mtime': modifiedMs / 1000 }),
      },
      content,
    )
    return this.#json(response, 'sha256')
  }

  /** Creates a folder if it is missing, and sets its time. */
  async putFolder(name: string, modifiedMs: number): Promise<void> {
    const seconds = modifiedMs / 1000
    try {
      await text(await this.#send('MKCOL', `${pathOfName(name)}?parents`, { 'X-OC-Mtime': seconds }))
    } catch (error) {
      if (!(error instanceof GatewayError) || error.code !== 'ALREADY_EXISTS') throw error
      const xml = `<propertyupdate xmlns="DAV:"><set><prop><lastmodified>${seconds}</lastmodified></prop></set></propertyupdate>`
      await text(await this.#send('PROPPATCH', pathOfName(name), {}, [Buffer.from(xml)]))
    }
  }

  /** @throws if the gateway serves no request now */
  async check(): Promise<void> {
    await this.#json<FolderJson>(await this.#send('GET', '/?json&limit=1'), 'entries')
  }

  /** @param range as in the header, `bytes=0-9` */
  get(name: string, range?: string): Promise<IncomingMessage> {
    return this.#send('GET', pathOfName(name), range === undefined ? {} : { Range: range })
  }

  async head(name: string): Promise<IncomingMessage['headers']> {
    const response = await this.#send('HEAD', pathOfName(name))
    response.resume()
    return response.headers
  }

  /** @param isRecursive whether it may be a folder with entries */
  async remove(name: string, isRecursive = false): Promise<void> {
    const response = await this.#send('DELETE', pathOfName(name), { Depth: isRecursive ? 'infinity' : '0' })
    response.resume()
  }

  /** @param folder as `docs/`; an empty string for the root */
  async list(folder: string): Promise<FolderJson> {
    return this.#json(await this.#send('GET', `${pathOfName(folder)}?json`), 'entries')
  }

  /** The storage nodes and their data. */
  async status(): Promise<FileSystemStatus> {
    return this.#json(await this.#send('GET', '/?cluster'), 'isWhole')
  }

  /** Has something done with the storage nodes, as `{ drain: 's1' }`. */
  async command<T>(command: Readonly<Record<string, unknown>>): Promise<T> {
    const headers = { 'Content-Type': 'application/json' }
    return this.#json(await this.#send('POST', '/?cluster', headers, [Buffer.from(JSON.stringify(command))]))
  }

  close(): void {
    this.#agent.destroy()
  }

  /** @param field one that the answer of a gateway has @throws {GatewayError} for the answer of another server */
  async #json<T>(response: IncomingMessage, field?: keyof T): Promise<T> {
    const answer = objectIn(await text(response))
    if (answer !== null && (field === undefined || field in answer)) return answer as T
    const advice = 'Set --gateway or FILES_GATEWAY to the URL that the node prints after "gateway:".'
    throw new GatewayError(502, 'NOT_A_GATEWAY', `${this.url} is not a gateway of the file system`, advice)
  }

  /** @throws {GatewayError} when the answer is no success */
  #send(
    method: string,
    path: string,
    headers: OutgoingHttpHeaders = {},
    content: AsyncIterable<Uint8Array> | Iterable<Uint8Array> = [],
  ): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const { protocol, hostname, port } = new URL(this.url)
      // The path as it is: a URL would resolve `..` in it, and the gateway could not refuse it.
      const host = hostname.replace(/^\[|\]$/g, '')
      const outgoing = request({
        protocol,
        host,
        port,
        path,
        method,
        headers: { Accept: 'application/json', ...headers },
        auth: this.#auth,
        agent: this.#agent,
      })
      let isAnswered = false
      outgoing.on('response', (response) => {
        isAnswered = true
        accepted(response, path).then(resolve, (error: unknown) => {
          // The rest of a refused upload is not sent.
          if (!outgoing.writableEnded) outgoing.destroy()
          reject(error)
        })
      })
      const fail = (error: Error): void => {
        // An answer that comes before all is sent is what counts, not that the rest could not be sent.
        if (isAnswered) return
        isAnswered = true
        // The gateway closes idle connections, this one perhaps just as the request was sent: RFC 9112, section 9.3.1.
        const isRetried = outgoing.reusedSocket && (method === 'GET' || method === 'HEAD')
        if (isRetried) this.#send(method, path, headers).then(resolve, reject)
        else reject(error)
      }
      outgoing.on('error', fail)
      pipeline(content, outgoing).catch(fail)
    })
  }
}

/** @throws {GatewayError} */
async function accepted(response: IncomingMessage, path: string): Promise<IncomingMessage> {
  const { statusCode: status = 0 } = response
  if (status < 300) return response
  const body = await text(response)
  if (status === 302) throw new GatewayError(status, 'IS_FOLDER', `${path} is a folder`, 'Put a slash at its end.')
  // The answer may be a proxy's.
  if (status === 401) {
    const advice = 'Set FILES_PASSWORD. If a proxy needs a user name, put it into the URL, before an @.'
    throw new GatewayError(status, 'UNAUTHORIZED', 'the password is wrong or missing', advice)
  }
  // An answer to HEAD has no body to say more.
  if (status === 404 && body === '')
    throw new GatewayError(status, 'NOT_FOUND', `there is no ${path}`, 'Look at the listing of its folder.')
  throw errorOf(status, body)
}

function errorOf(status: number, body: string): GatewayError {
  const { code, message, advice } = Object(objectIn(body)?.error)
  if (typeof advice === 'string') return new GatewayError(status, String(code), String(message), advice)
  const check = 'Check that the URL is that of a gateway, and the log of any proxy.'
  return new GatewayError(status, `HTTP_${status}`, `the gateway answered ${status}`, check)
}

/** @returns null unless the text is JSON */
function objectIn(body: string): Readonly<Record<string, unknown>> | null {
  try {
    return Object(JSON.parse(body))
  } catch {
    return null
  }
}

async function text(response: IncomingMessage): Promise<string> {
  const chunks: Uint8Array[] = []
  for await (const chunk of response) chunks.push(chunk)
  return Buffer.concat(chunks).toString('utf8')
}
