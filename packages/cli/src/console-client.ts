import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { text as textOf } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterView, NodeReport } from '@troupe/console'
import { CALLED_WRONGLY, CommandError, FAILED, type Terminal, UNREACHABLE } from './terminal.ts'

/** Options of commands that ask a running node. */
export interface NodeOptions {
  readonly url?: string
  readonly token?: string
}

/** Asks the console of a node. */
export class ConsoleClient {
  readonly #url: string
  readonly #headers: Readonly<Record<string, string>>

  constructor({ url, token }: NodeOptions, { env }: Terminal) {
    const given = url ?? env.TROUPE_CONSOLE
    if (given === undefined)
      throw new CommandError(
        'Which node? Give the address of its console as --url or TROUPE_CONSOLE. `serveConsole(system)` starts one.',
        UNREACHABLE,
      )
    const address = given.includes('://') ? given : `http://${given}`
    if (!URL.canParse(address))
      throw new CommandError(`A console has an address as http://127.0.0.1:9001, not ${given}`, CALLED_WRONGLY)
    this.#url = address.replace(/\/+$/, '')
    const secret = token ?? env.TROUPE_TOKEN
    this.#headers = secret === undefined ? {} : { authorization: `Bearer ${secret}` }
  }

  /** @throws {CommandError} when there is no answer, or a refusal */
  get(path: string): Promise<Response> {
    return this.#request(path, { headers: this.#headers })
  }

  /** Asks for an action, which the node must allow. @throws {CommandError} when there is no answer, or a refusal */
  async post(path: string, body: unknown): Promise<unknown> {
    const headers = { ...this.#headers, 'content-type': 'application/json' }
    return (await this.#request(path, { method: 'POST', headers, body: JSON.stringify(body) })).json()
  }

  /** The same for an answer of any size or delay, which is read at the caller's pace. */
  download(path: string, body: unknown): Promise<AsyncIterable<Uint8Array>> {
    return this.#stream(path, 'application/json', [Buffer.from(JSON.stringify(body))])
  }

  /** The same for a content of any size. Rejects with the error of `chunks` too. */
  async upload(path: string, chunks: AsyncIterable<Uint8Array>): Promise<unknown> {
    return JSON.parse(await textOf(await this.#stream(path, 'application/octet-stream', chunks)))
  }

  /** Not by `fetch`, which gives up on an answer after 5 min. */
  async #stream(
    path: string,
    type: string,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  ): Promise<IncomingMessage> {
    const send = this.#url.startsWith('https:') ? httpsRequest : httpRequest
    const headers = { ...this.#headers, 'content-type': type }
    const request = send(`${this.#url}${path}`, { method: 'POST', headers, agent: false })
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request.on('response', resolve)
      request.on('error', (error) => reject(this.#unreachable(error)))
      pipeline(chunks, request).catch(reject)
    })
    if (response.statusCode === 200) return response
    const refusal = this.#refusal(path, response.statusCode ?? 0, await textOf(response))
    request.destroy()
    throw refusal
  }

  async #request(path: string, init: RequestInit): Promise<Response> {
    let response: Response
    try {
      response = await fetch(`${this.#url}${path}`, init)
    } catch (error) {
      const { cause } = error as Error
      throw this.#unreachable(cause instanceof Error ? cause : error)
    }
    if (response.ok) return response
    throw this.#refusal(path, response.status, await response.text())
  }

  #unreachable(error: unknown): CommandError {
    const why = error instanceof Error ? error.message || String(Reflect.get(error, 'code')) : String(error)
    return new CommandError(`No console answers at ${this.#url}: ${why}`, UNREACHABLE)
  }

  #refusal(path: string, status: number, text: string): CommandError {
    // Upgrade Required: the answer of a port for WebSockets.
    if (status === 426)
      return new CommandError(`${this.#url} is the port for other nodes. Give that of \`serveConsole\`.`, UNREACHABLE)
    // The commands send POST to actions only.
    if (status === 405)
      return new CommandError(`The version of Troupe at ${this.#url} has no ${path}. Update the node.`, FAILED)
    return new CommandError(errorIn(text) ?? `${this.#url}${path} answers ${status}`, FAILED)
  }

  async cluster(): Promise<ClusterView> {
    return (await (await this.get('/statusz')).json()) as ClusterView
  }

  /** The cluster with the loads of the next `forMs`. Nodes measure only between two requests. */
  async measured(forMs: number): Promise<ClusterView> {
    await this.cluster()
    await sleep(forMs)
    return this.cluster()
  }
}

/** @throws {CommandError} if no node with a console has the name */
export function nodeNamed({ nodes }: ClusterView, name: string): NodeReport {
  const found = nodes.find((node) => node.name === name)
  if (found !== undefined) return found
  const names = nodes.map((node) => node.name).join(', ')
  throw new CommandError(`There is no node "${name}" with a console, only: ${names}`)
}

function errorIn(text: string): string | null {
  try {
    const { error } = JSON.parse(text)
    return typeof error === 'string' ? error : null
  } catch {
    return null
  }
}
