import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, isIP } from 'node:net'
import { type ActorSystem, type AnyRef, type Clock, checkOptions, InvalidOptionError, is, type Ref } from '@troupe/core'
import type { Registry } from 'prom-client'
import { Actions } from './actions.ts'
import { ConsoleAgent, type NodeAgent, nodeAgent } from './agent.ts'
import { type Asset, assetAt } from './assets.ts'
import { dataMetrics } from './data-metrics.ts'
import { type EntityQuery, findEntities, viewEntity } from './entities.ts'
import { followRequest } from './follow.ts'
import { cookieOf, Guard } from './guard.ts'
import { clusterView, Live } from './live.ts'
import { explain } from './manual.ts'
import { metricsOf } from './metrics.ts'
import { checkReadiness, type ReadinessCheck } from './readiness.ts'
import { isEntity } from './recorder.ts'
import { nodeOf } from './report.ts'

export interface ConsoleOptions {
  /** Default 0: any free port. */
  readonly port?: number
  /** The interface to listen on. Default 127.0.0.1. Others need a `token`. */
  readonly host?: string
  /** Everything but `/livez` and `/readyz` asks for it. Default: none. */
  readonly token?: string
  /** Checks that must pass before this node takes requests, by name. `/readyz` answers 503 as long as one of them fails. */
  readonly checks?: Readonly<Record<string, ReadinessCheck>>
  /**
   * Whether users of consoles may send messages to the actors of this node, stop it, and read or restore all data of its store:
   * `troupe ask`, `tell`, `drain`, `backup` and so on. Default false.
   */
  readonly allowActions?: boolean
}

/** An HTTP server that shows a cluster. */
export interface Console {
  /** As `http://127.0.0.1:9090`. */
  readonly url: string
  /** Ends it before its system. */
  close(): Promise<void>
}

/**
 * Serves health checks, metrics and the dashboard of a node, and of all others that have a console or `appearInConsole`. It
 * answers until the system has stopped.
 *
 * @returns rejects with what `listen` says: EADDRINUSE, EACCES and so on
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export async function serveConsole(system: ActorSystem, options: ConsoleOptions = {}): Promise<Console> {
  checkOptions('serveConsole', options, {
    port: is.integer(0, 65_535),
    host: is.string,
    token: is.string,
    checks: is.object,
    allowActions: is.boolean,
  })
  const { port = 0, host = '127.0.0.1', checks = {}, allowActions = false } = options
  // One that was read from a file ends with a line break, which no header can carry.
  const token = options.token?.trim()
  if (token === '') throw new InvalidOptionError('serveConsole', 'token', 'a text, or left out', token)
  if (token === undefined && !isLoopback(host))
    throw new InvalidOptionError('serveConsole', 'token', `given, as other machines can reach ${host}`, token)
  const agent = system.extension(nodeAgent)
  const routes = new Routes(system, agent, checks, new Guard(token), new Actions(system, allowActions))
  const server = createServer((request, response) => void routes.answer(request, response))
  // The upload of a backup may take longer than the default of 5 min.
  if (allowActions) server.requestTimeout = 6 * 3_600_000
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, resolve)
  })
  const close = (): Promise<void> => closed(server)
  // Kubernetes asks until the end whether this node is ready.
  const forget = system.onStop('connections-closed', 'console', close)
  return {
    url: urlOf(server.address() as AddressInfo),
    close() {
      forget()
      return close()
    },
  }
}

/** Shows this node in the consoles of other nodes, without one of its own. */
export function appearInConsole(system: ActorSystem): void {
  system.extension(nodeAgent)
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'))
}

function urlOf({ address, family, port }: AddressInfo): string {
  return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve())
    server.closeAllConnections()
  })
}

/** The page loads only its own files, and nothing else can show it in a frame. */
const HEADERS = {
  'content-security-policy': "default-src 'self'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-store',
}

class Routes {
  readonly #system: ActorSystem
  readonly #agent: NodeAgent
  readonly #checks: Readonly<Record<string, ReadinessCheck>>
  readonly #guard: Guard
  readonly #actions: Actions
  readonly #live: Live
  #metrics: Registry | null = null

  constructor(
    system: ActorSystem,
    agent: NodeAgent,
    checks: Readonly<Record<string, ReadinessCheck>>,
    guard: Guard,
    actions: Actions,
  ) {
    this.#system = system
    this.#agent = agent
    this.#checks = checks
    this.#guard = guard
    this.#actions = actions
    this.#live = new Live(system, agent)
  }

  async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value)
    try {
      await this.#route(request, response)
    } catch (error) {
      this.#system.log.warn(`console: ${request.method} ${request.url} failed`, error)
      if (response.headersSent) response.destroy()
      else json(response, 500, { error: error instanceof Error ? error.message : String(error) })
    }
  }

  async #route(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://console')
    if (request.method === 'POST' && this.#actions.has(pathname)) {
      const refusal = this.#guard.refusal(request)
      if (refusal !== null) return json(response, 401, { error: refusal })
      const answer = await this.#actions.perform(pathname, request, response)
      return answer === null ? undefined : json(response, answer.status, answer.body)
    }
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      response.setHeader('allow', 'GET, HEAD')
      return json(response, 405, { error: 'The console only shows. Use GET.' })
    }
    if (pathname === '/livez') return text(response, 200, 'ok\n')
    const refusal = this.#guard.refusal(request)
    if (pathname === '/readyz') return this.#answerReadiness(response, refusal === null)
    const token = searchParams.get('token')
    if (pathname === '/' && token !== null && this.#guard.accepts(token)) {
      // Out of the address bar, and of the history.
      response.writeHead(303, { location: '/', 'set-cookie': cookieOf(token) })
      return void response.end()
    }
    if (refusal !== null) {
      const status = token === null ? 401 : 403
      const isPage = pathname === '/' && this.#guard.asksForToken && /\btext\/html\b/.test(request.headers.accept ?? '')
      return isPage
        ? text(response, status, LOGIN, 'text/html; charset=utf-8')
        : json(response, status, { error: refusal })
    }
    const asset = assetAt(pathname)
    if (asset !== null) return send(response, await asset)
    switch (pathname) {
      case '/metrics': {
        this.#metrics ??= metricsOf(this.#system)
        const parts = await Promise.all([this.#metrics.metrics(), dataMetrics(this.#system)])
        return text(response, 200, parts.join(''), this.#metrics.contentType)
      }
      case '/statusz':
        return json(response, 200, await clusterView(this.#system, this.#agent))
      case '/cluster/members':
        return json(response, 200, this.#system.members)
      case '/cluster/events':
        return this.#followEvents(request, response)
      case '/live':
        return showLatest(response, this.#system.clock, (show) => this.#live.subscribe(show))
      case '/actors':
        return this.#answerActors(response, searchParams)
      case '/actor':
        return this.#answerActor(response, searchParams)
      case '/entities':
        return json(response, 200, await findEntities(this.#agents, entityQuery(searchParams, 'prefix')))
      case '/entity':
        return this.#answerEntity(response, searchParams)
      case '/explain': {
        const { text, hint } = explain(searchParams.get('code') ?? '')
        return text === null ? json(response, 404, { error: hint }) : json(response, 200, { text })
      }
      case '/follow':
        return this.#followRequest(response, searchParams)
      default:
        return json(response, 404, { error: `There is no ${pathname} here.` })
    }
  }

  async #answerReadiness(response: ServerResponse, isTrusted: boolean): Promise<void> {
    const checks = await checkReadiness(this.#system, this.#checks, this.#agent.isStopping)
    const isReady = checks.every((check) => check.isReady)
    // The reasons may say more than a stranger should know.
    json(response, isReady ? 200 : 503, isTrusted ? { isReady, checks } : { isReady })
  }

  #followEvents(request: IncomingMessage, response: ServerResponse): void {
    const { history } = this.#agent
    const last = Number(request.headers['last-event-id'] ?? 0)
    stream(response, (send) => {
      for (const event of history.after(Number.isFinite(last) ? last : 0)) send(event, event.id)
      return history.subscribe((event) => send(event, event.id))
    })
  }

  async #answerActors(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const agent = this.#agentOf(query.get('node'))
    if (agent === null) return json(response, 404, { error: NO_NODE })
    const [below, after] = [query.get('below'), query.get('after')]
    const options = { ...(below !== null && { below }), ...(after !== null && { after }) }
    json(response, 200, await agent.ask('actors', options))
  }

  async #answerActor(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const agent = this.#agentOf(query.get('node'))
    if (agent === null) return json(response, 404, { error: NO_NODE })
    const actor = await agent.ask('actor', query.get('path') ?? '/')
    if (actor === null) return json(response, 404, { error: 'This actor has ended.' })
    json(response, 200, actor)
  }

  async #answerEntity(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const entity = await viewEntity(this.#system, this.#agents, entityQuery(query, 'key'))
    if (entity === null) return json(response, 404, { error: 'There is no state for this key.' })
    json(response, 200, entity)
  }

  get #agents(): readonly Ref<ConsoleAgent>[] {
    return this.#system.findAll(ConsoleAgent)
  }

  async #followRequest(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const agent = this.#agentOf(query.get('node'))
    if (agent === null) return json(response, 404, { error: NO_NODE })
    const path = query.get('path') ?? ''
    if (!isEntity(path) && (await agent.ask('actor', path)) === null)
      return json(response, 404, { error: 'This actor has ended.' })
    const target = { node: nodeOf(agent), path }
    showLatest(response, this.#system.clock, (show) => followRequest(this.#system, this.#agent, target, show))
  }

  #agentOf(node: string | null): Ref<ConsoleAgent> | null {
    const uid = node ?? this.#system.uid
    return this.#agents.find((ref: AnyRef) => nodeOf(ref) === uid) ?? null
  }
}

function entityQuery(query: URLSearchParams, prefix: string): EntityQuery {
  return { name: query.get('name') ?? '', prefix: query.get(prefix) ?? '' }
}

const NO_NODE = 'There is no such node with a console. "/statusz" lists them.'

const MOST_BUFFERED_BYTES = 1024 * 1024
/** A viewer that has read nothing for so long is gone, in ms. */
const STUCK_MS = 30_000

/**
 * Sends pictures, each of which takes the place of the one before. A slow viewer gets fewer of them: one is on its way, and the
 * latest one waits.
 *
 * @param subscribe returns what ends the subscription
 */
function showLatest(
  response: ServerResponse,
  clock: Clock,
  subscribe: (show: (picture: object) => void) => () => void,
): void {
  let latest: object | null = null
  let sinceMs = 0
  stream(response, (send) => {
    response.on('drain', () => {
      if (latest !== null) send(latest)
      latest = null
    })
    return subscribe((picture) => {
      if (!response.writableNeedDrain) return send(picture)
      if (latest === null) sinceMs = clock.now()
      else if (clock.now() - sinceMs > STUCK_MS) response.destroy()
      latest = picture
    })
  })
}

/** Sends messages as they come, until the viewer is gone. @param subscribe returns what ends the subscription */
function stream(
  response: ServerResponse,
  subscribe: (send: (message: unknown, id?: number) => void) => () => void,
): void {
  response.writeHead(200, { 'content-type': 'text/event-stream; charset=utf-8' })
  response.flushHeaders()
  const end = subscribe((message, id) => {
    // A viewer that does not keep up misses messages, instead of filling the memory of this node.
    if (response.writableLength > MOST_BUFFERED_BYTES) return
    response.write(`${id === undefined ? '' : `id: ${id}\n`}data: ${JSON.stringify(message)}\n\n`)
  })
  response.on('close', end)
}

/** For browsers, which send no header by themselves. */
const LOGIN = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Troupe</title>
<form action="/">
  <p><label>Token of this console: <input type="password" name="token" required autofocus></label> <button>Open</button></p>
</form>
</html>
`

function json(response: ServerResponse, status: number, value: unknown): void {
  text(response, status, `${JSON.stringify(value)}\n`, 'application/json; charset=utf-8')
}

function text(response: ServerResponse, status: number, content: string, type = 'text/plain; charset=utf-8'): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(content) })
  response.end(content)
}

function send(response: ServerResponse, { type, content }: Asset): void {
  response.writeHead(200, { 'content-type': type, 'content-length': content.length })
  response.end(content)
}
