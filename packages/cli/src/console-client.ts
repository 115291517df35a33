import { type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { Socket } from 'node:net'
import { text as textOf } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterView, NodeReport } from '@troupe/console/internal'
import { consoleAddress, cookieFor, type NodeOptions } from './console-address.ts'
import { CommandError, FAILED, plain, type Terminal, UNREACHABLE } from './terminal.ts'

export type { NodeOptions }

/** A console that is silent for this long counts as unreachable. */
const SILENCE_MS = 20_000
/** The time beyond `--timeout` in which the node can report that timeout itself. */
const GRACE_MS = 3_000

/** A console has not answered in time. Unlike one that refuses the connection, its node may still run. */
export class SilenceError extends CommandError {}

interface Content {
  readonly type: string
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/**
 * Sends requests to the console of a node. It does not use `fetch`, which fails after 5 minutes without data. All methods reject
 * with a {@link CommandError} if the console is unreachable or refuses the request.
 */
export class ConsoleClient {
  readonly #url: string
  readonly #authorization: string | undefined
  readonly #silenceMs: number
  /** The time limit of an action. */
  readonly #actionMs: number

  /** @param timeoutMs the time that the node may take for an action, from `--timeout` */
  constructor(options: NodeOptions, { env }: Pick<Terminal, 'env'>, timeoutMs?: number) {
    const { url, authorization } = consoleAddress(options, env)
    this.#url = url
    this.#authorization = authorization
    this.#actionMs = timeoutMs === undefined ? SILENCE_MS : timeoutMs + GRACE_MS
    this.#silenceMs = Math.min(SILENCE_MS, this.#actionMs)
  }

  get(path: string, limitMs: number = this.#silenceMs): Promise<unknown> {
    return this.#json(path, null, limitMs)
  }

  /** Requests an action, which the node must allow. */
  post(path: string, body: unknown): Promise<unknown> {
    return this.#json(path, jsonOf(body), this.#actionMs)
  }

  /** Requests an action whose response may have any size or delay, and is read at the caller's pace. */
  download(path: string, body: unknown): Promise<IncomingMessage> {
    return this.#stream(path, jsonOf(body))
  }

  /** Requests an action with content of any size. Rejects with the error of `chunks` too. */
  async upload(path: string, chunks: Content['chunks']): Promise<unknown> {
    return this.#parsed(path, await this.#text(await this.#stream(path, { type: 'application/octet-stream', chunks })))
  }

  /** Opens a stream of server-sent events. */
  async events(path: string): Promise<IncomingMessage> {
    const response = await this.#stream(path, null)
    if (response.headers['content-type']?.startsWith('text/event-stream')) return response
    response.destroy()
    throw this.#noConsole(path)
  }

  async cluster(): Promise<ClusterView> {
    const view = (await this.get('/statusz')) as ClusterView
    if (Array.isArray(view.nodes)) return view
    throw this.#noConsole('/statusz')
  }

  /** The cluster with the loads of the next `forMs`. Nodes measure only between two requests. */
  async measured(forMs: number): Promise<ClusterView> {
    await this.cluster()
    await sleep(forMs)
    return this.cluster()
  }

  async #json(path: string, content: Content | null, limitMs: number): Promise<unknown> {
    const signal = AbortSignal.timeout(limitMs)
    try {
      const response = await this.#response(this.#open(path, content, signal), content)
      return this.#parsed(path, await this.#text(await this.#accepted(path, response)))
    } catch (error) {
      throw signal.aborted ? this.#silence(limitMs, content !== null) : error
    }
  }

  /** A stream has no deadline. While it is idle, requests to `/livez` tell a quiet node from a frozen or lost one. */
  async #stream(path: string, content: Content | null): Promise<IncomingMessage> {
    const request = this.#open(path, content)
    let response: IncomingMessage | null = null
    const idleMs = Math.ceil(this.#silenceMs / 4)
    const probe = async (socket: Socket): Promise<void> => {
      const bytes = socket.bytesRead
      const isAlive = await this.#isAlive(this.#silenceMs - idleMs)
      if (socket.destroyed) return
      // Unread data means that the caller is slow, not the node.
      if (isAlive || socket.bytesRead > bytes || response?.readableLength) socket.setTimeout(idleMs)
      else (response ?? request).destroy(this.#silence(this.#silenceMs, content !== null))
    }
    request.on('socket', (socket) => socket.setTimeout(idleMs).on('timeout', () => void probe(socket)))
    response = await this.#response(request, content)
    try {
      return await this.#accepted(path, response)
    } catch (error) {
      request.destroy()
      throw error
    }
  }

  #isAlive(limitMs: number): Promise<boolean> {
    return this.#response(this.#open('/livez', null, AbortSignal.timeout(limitMs)), null).then(
      (response) => !isGatewayError(response.destroy()),
      // The caller reports the silence.
      () => false,
    )
  }

  #open(path: string, content: Content | null, signal?: AbortSignal): ClientRequest {
    const send = this.#url.startsWith('https:') ? httpsRequest : httpRequest
    const cookie = cookieFor(this.#url)
    const headers = {
      ...(this.#authorization !== undefined && { authorization: this.#authorization }),
      ...(cookie !== undefined && { cookie }),
      ...(content !== null && { 'content-type': content.type }),
    }
    return send(`${this.#url}${path}`, { method: content === null ? 'GET' : 'POST', headers, agent: false, signal })
  }

  #response(request: ClientRequest, content: Content | null): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      request.on('response', resolve)
      request.on('error', (error) => reject(this.#unreachable(error)))
      if (content === null) request.end()
      else pipeline(content.chunks, request).catch(reject)
    })
  }

  /** @returns the response, if it reports success */
  async #accepted(path: string, response: IncomingMessage): Promise<IncomingMessage> {
    const { statusCode: status = 0, headers } = response
    if (status >= 200 && status < 300) return response
    const error = Reflect.get(objectIn(await this.#text(response)) ?? {}, 'error')
    // Upgrade Required: the answer of a port for WebSockets.
    if (status === 426)
      throw new CommandError(
        `${this.#url} is a cluster port, not a console. Use the port of \`serveConsole\`.`,
        UNREACHABLE,
      )
    // The commands send POST to actions only.
    if (status === 405)
      throw new CommandError(`The version of Troupe at ${this.#url} does not support ${path}. Update the node.`)
    // A console also answers 401 to a host name that it does not know.
    if (status === 401 && typeof error === 'string' && /^(Send the token|States and actions)/.test(error)) {
      const problem = this.#authorization?.startsWith('Bearer ') ? 'rejected the token' : 'needs a token'
      throw new CommandError(`The console at ${this.#url} ${problem}. Pass its token with --token or in TROUPE_TOKEN.`)
    }
    if (typeof error === 'string') throw new CommandError(error)
    const answer = `${this.#url}${path} returned HTTP status ${status}`
    if (headers.location !== undefined)
      throw new CommandError(`${answer}, a redirect to ${headers.location}. Pass the console's own address as --url.`)
    if (!isGatewayError(response)) throw new CommandError(`${answer}.`, FAILED)
    const message = `${answer}: the proxy cannot reach the console.`
    throw status === 504 ? new SilenceError(message, UNREACHABLE) : new CommandError(message, UNREACHABLE)
  }

  #text(response: IncomingMessage): Promise<string> {
    return textOf(response).catch((error) => Promise.reject(this.#unreachable(error)))
  }

  #parsed(path: string, text: string): object {
    const value = objectIn(text)
    if (value !== null) return value
    throw this.#noConsole(path)
  }

  #noConsole(path: string): CommandError {
    return new CommandError(
      `${this.#url} is not a Troupe console: ${path} returned an unexpected response.`,
      UNREACHABLE,
    )
  }

  #unreachable(error: Error): CommandError {
    if (error instanceof CommandError) return error
    const why = error.message || String(Reflect.get(error, 'code'))
    return new CommandError(`Cannot reach the console at ${this.#url}: ${why}`, UNREACHABLE)
  }

  #silence(limitMs: number, isAction: boolean): SilenceError {
    const outcome = isAction ? ' The request may still take effect.' : ''
    const silence = `The console at ${this.#url} did not respond within ${Math.round(limitMs / 1_000)} s.`
    return new SilenceError(`${silence} Its process may be frozen or overloaded.${outcome}`, UNREACHABLE)
  }
}

/**
 * Finds a node by its name or uid.
 *
 * @throws {CommandError} if several nodes have the name, or if no node with a console has it
 */
export function nodeNamed({ nodes, silent = [] }: ClusterView, name: string): NodeReport {
  const byUid = nodes.find(({ uid }) => uid === name)
  if (byUid !== undefined) return byUid
  // A member without a console, or a frozen one, may be the node that was meant.
  const members = nodes.flatMap(({ members }) => members).filter(({ state }) => state !== 'down' && state !== 'removed')
  const named = new Set([...members, ...silent, ...nodes].filter((node) => node.name === name).map(({ uid }) => uid))
  if (named.size > 1) {
    const choices = [...named].map((uid) => {
      return plain(`${uid} (${nodes.find((node) => node.uid === uid)?.address ?? 'no report'})`)
    })
    throw new CommandError(`${named.size} nodes are named "${name}". Specify one by its uid: ${choices.join(', ')}`)
  }
  const found = nodes.find((node) => node.name === name)
  if (found !== undefined) return found
  if (silent.some((node) => node.name === name || node.uid === name))
    throw new CommandError(`The node "${name}" does not respond. Its process may be frozen or overloaded.`)
  const names = nodes.map((node) => plain(node.name)).join(', ')
  throw new CommandError(`There is no node named "${name}". Known nodes: ${names}`)
}

function jsonOf(body: unknown): Content {
  return { type: 'application/json', chunks: [Buffer.from(JSON.stringify(body))] }
}

function isGatewayError({ statusCode }: IncomingMessage): boolean {
  return statusCode === 502 || statusCode === 503 || statusCode === 504
}

/** @returns null unless the text is a JSON object */
function objectIn(text: string): object | null {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' ? value : null
  } catch {
    return null
  }
}
