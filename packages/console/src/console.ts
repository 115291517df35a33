import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, isIP } from 'node:net'
import { type ActorSystem, type AnyRef, AskError, InvalidOptionError, type Ref, TroupeError } from '@troupe/core'
import { checkOptions, is, nodeOf } from '@troupe/core/internal/kernel'
import { checkSystem, statusParts, statusVerdict, within } from '@troupe/core/internal/operations'
import type { Registry } from 'prom-client'
import { Actions } from './actions.ts'
import { ConsoleAgent, type NodeAgent, nodeAgent } from './agent.ts'
import { type Asset, assetAt, POLICY } from './assets.ts'
import { clusterView, faultsOf } from './cluster-view.ts'
import { dataMetrics } from './data-metrics.ts'
import { type EntityQuery, findEntities, listEntities, viewEntity } from './entities.ts'
import { followRequest } from './follow.ts'
import { Guard } from './guard.ts'
import type { Fault } from './health/fault.ts'
import { isHealthy } from './health/verdict.ts'
import { Live } from './live.ts'
import { explain } from './manual.ts'
import { faultMetrics, metricsOf } from './metrics.ts'
import { partsOf } from './parts.ts'
import { checkReadiness, type ReadinessCheck } from './readiness.ts'
import { isEntity } from './recorder.ts'
import { json, streamEvents, streamLatest, text } from './responses.ts'
import { makeUserToken } from './user-token.ts'

export interface ConsoleOptions {
  /** Default 0: any free port. */
  readonly port?: number
  /** The interface to listen on. Default 127.0.0.1. Others need a `token`. */
  readonly host?: string
  /**
   * All routes except `/livez` and `/readyz` require it as `Authorization: Bearer TOKEN`. In a browser, enter the token in the
   * form, or open `/?token=TOKEN` once. Default: the console makes one, which is in its `link`, and which the `troupe` command of
   * the same user finds. The status and the metrics then need none.
   */
  readonly token?: string
  /**
   * Checks that must pass before this node takes requests, by name. `/readyz` answers 503 as long as one of them fails. A check
   * fails if it returns a string or `false`, throws, or takes longer than 800 ms.
   */
  readonly checks?: Readonly<Record<string, ReadinessCheck>>
  /**
   * Whether users of consoles may send messages to the actors of this node, stop it, and read or restore all data of its store:
   * `troupe ask`, `tell`, `drain`, `backup` and so on. Users can also send messages to entities on any node. Internal `$`
   * messages are allowed too. Each action is logged at level `info`. Default false.
   */
  readonly allowActions?: boolean
}

/** An HTTP server that shows a cluster. */
export interface Console extends AsyncDisposable {
  /** As `http://127.0.0.1:9090`. */
  readonly url: string
  /** Opens the dashboard. It contains the token if the console has made that. */
  readonly link: string
  /** Closes the console before its system stops. */
  close(): Promise<void>
}

/**
 * Serves health checks, metrics and the dashboard of a node, and of all others that have a console or `appearInConsole`. It
 * answers until the system has stopped.
 *
 * Besides `/livez`, `/readyz`, `/metrics` and `/cluster/members`, the console has these routes:
 * - `/statusz`: the dashboard's data. The `verdict` field lists the faults, and `silent` the nodes that did not answer within 2 s.
 * - `/cluster/events`: this node's events, as server-sent events with a heartbeat every 10 s. `Last-Event-ID` resumes the stream,
 *   even after a restart.
 * - `/actors?below=PATH`, `/actor?path=PATH`: a paginated list of actors, or one actor with its state. `&node=UID` queries
 *   another node, and returns 504 if that node does not respond within 4 s.
 * - `/entities?name=NAME&prefix=PREFIX`: up to 50 active entities with that key prefix.
 * - `/entities/saved?name=NAME&prefix=PREFIX`: the first 50 keys of saved entities. `&index=INDEX&value=VALUE` searches an index.
 * - `/entity?name=NAME&key=KEY`: one entity with its state, alarms and last rows. The request does not activate the entity.
 * - `/part?kind=workflows&name=NAME`: the first 50 runs of a workflow, or `&limit=N`. The fields of a `RunFilter`, such as `&status=`,
 *   select runs, as does `&attribute.NAME=`, and `&show=counts` counts them. `&order=newest` lists the latest first, and
 *   `&before=STARTED_MS/ID` continues after a run. `&id=ID` returns one run with its last 500 entries. `&show=schedules` lists the
 *   schedules, also of a queue.
 * - `/part?kind=queue&name=NAME`: the status of a queue. `&show=jobs` lists the jobs that match a `JobFilter`, and `&id=ID` returns one.
 *   With a `status`, the list is sorted, and `&skip=N` leaves out its first jobs.
 * - `POST /part`: an action of `troupe workflows` or `troupe queues`, such as `{ "kind": "queue", "name": "mails", "action": "retry",
 *   "filter": { "status": "dead" } }`. The progress comes as server-sent events, and closing them ends the action. Requires `allowActions`.
 *   `{ "kind": "entities", "name": TYPE, "action": "discard", "message": NAME }` is the action of `troupe waiting --dead-letter`.
 * - `/explain?code=CODE`: the error reference for a code.
 * - `/follow?path=PATH`: a trace of the next request to an actor, as server-sent events that end with `"state":"over"`. Nodes
 *   record messages only while a trace is pending or in progress.
 * - `POST /restore-entity?type=NAME&key=KEY`: restores one entity from the backup in the request, or with `&before=TIME` from a
 *   scheduled one. Requires `allowActions`.
 * - `POST /stop`: stops a node. Requires `allowActions`.
 * - `POST /ask`, `POST /tell`: send a message such as `{ "path": "/user/stock", "message": "add", "payload": 3 }`. `"node": UID`
 *   targets another node, and `"id"` sets the idempotency key of an entity request. Both this node and the target node need
 *   `allowActions`.
 *
 * `/readyz` tells authorized callers which check failed. The dashboard adds no overhead while it is closed.
 *
 * A reverse proxy can serve the console under a path prefix, if the proxy strips the prefix. An esbuild bundle includes the
 * dashboard. An ESM bundle must define `require` for `prom-client`:
 * ```sh
 * esbuild server.ts --bundle --platform=node --format=esm \
 *   --banner:js="import { createRequire as cr } from 'node:module'; const require = cr(import.meta.url);"
 * ```
 *
 * @returns rejects with what `listen` says: EADDRINUSE, EACCES and so on
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export async function serveConsole(system: ActorSystem, options: ConsoleOptions = {}): Promise<Console> {
  checkSystem('serveConsole', system)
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
  if (token === '') throw new InvalidOptionError('serveConsole', 'token', 'a non-empty string', token)
  if (token === undefined && !isLoopback(host))
    throw new InvalidOptionError('serveConsole', 'token', `set, because other machines can reach ${host}`, token)
  const agent = system.extension(nodeAgent)
  const server = createServer()
  // The upload of a backup may take longer than the default of 5 min.
  if (allowActions) server.requestTimeout = 6 * 3_600_000
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, resolve)
  })
  const address = server.address() as AddressInfo
  const url = urlOf(address)
  const ownToken = token ?? makeUserToken(address.port)
  const guard = new Guard(ownToken, token === undefined ? address.port : null)
  const routes = new Routes(system, agent, checks, guard, new Actions(system, allowActions))
  server.on('request', (request, response) => void routes.answer(request, response))
  // Kubernetes asks until the end whether this node is ready.
  const forget = system.onStop('connections-closed', 'console', () => closed(server))
  const close = (): Promise<void> => {
    forget()
    return closed(server)
  }
  return { url, link: token === undefined ? `${url}/?token=${ownToken}` : url, close, [Symbol.asyncDispose]: close }
}

/** Shows this node in the consoles of other nodes, without one of its own. */
export function appearInConsole(system: ActorSystem): void {
  checkSystem('appearInConsole', system)
  system.extension(nodeAgent)
  system.extension(statusVerdict).read = async () => (await faultsOf(system)).filter((fault) => !isHealthy([fault]))
}

/**
 * Adds the faults that a part of the program finds to the cluster's list, and makes the node {@link appearInConsole}.
 *
 * @param read is called for each status and each scrape, so it should return a stored result. While it fails, the status lists the
 * node as not ready
 * @param options `refusesRemoval` returns the reason and the way out while the node has data outside its store, and otherwise null.
 * `troupe remove` fails with that text. `whyNotReady` returns the reason while the part keeps its node from being ready, and otherwise null
 */
export function reportFaults(
  system: ActorSystem,
  name: string,
  read: () => readonly Fault[] | Promise<readonly Fault[]>,
  options: { readonly refusesRemoval?: () => string | null; readonly whyNotReady?: () => string | null } = {},
): void {
  checkOptions('reportFaults', options, { refusesRemoval: is.function, whyNotReady: is.function })
  appearInConsole(system)
  system.extension(statusParts).add({
    kind: 'faults',
    name,
    read: async () => ({ faults: await read(), removalRefusal: options.refusesRemoval?.() ?? null }),
    ...(options.whyNotReady && { whyNotReady: options.whyNotReady }),
  })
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

const HEADERS = {
  'content-security-policy': POLICY,
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-store',
}

/** How long a node may take to answer a query, in ms. */
const QUERY_MS = 4_000
const QUERY = { timeoutMs: QUERY_MS } as const

/** The routes that show no state and no payload, beside the dashboard's files. */
const STATUS_ROUTES = new Set(['/metrics', '/statusz', '/live', '/cluster/members', '/cluster/events', '/explain'])

const NO_NODE = 'No node with that uid has a console. "/statusz" lists the nodes.'
const NO_ACTOR = 'This actor has stopped, or never existed.'

class Routes {
  readonly #system: ActorSystem
  readonly #agent: NodeAgent
  readonly #checks: Readonly<Record<string, ReadinessCheck>>
  readonly #guard: Guard
  readonly #actions: Actions
  readonly #live: Live
  readonly #refusals = new Map([['denied', 0]])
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
    this.#live = new Live(system)
    system.events.subscribe((event) => {
      if (event.type === 'link-refused') this.#refusals.set(event.code, (this.#refusals.get(event.code) ?? 0) + 1)
    })
    // A large cluster sends registrations only to nodes that have looked them up.
    system.findAll(ConsoleAgent)
  }

  async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value)
    try {
      await this.#route(request, response)
    } catch (error) {
      const isUnanswered = error instanceof AskError && error.outcome !== 'failed'
      // The query may contain the token.
      if (!isUnanswered) this.#system.log.warn(`console: ${request.method} ${request.url?.split('?')[0]} failed`, error)
      if (response.headersSent) response.destroy()
      else if (isUnanswered) json(response, 504, { error: `The node did not answer (${error.reason}).` })
      else json(response, 500, { error: error instanceof Error ? error.message : String(error) })
    }
  }

  async #route(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A proxy that strips a prefix may leave two slashes, which would start a host name.
    const { pathname, searchParams } = new URL((request.url ?? '/').replace(/^\/+/, '/'), 'http://console')
    const access = this.#guard.accessOf(request)
    if (request.method === 'POST' && this.#actions.has(pathname)) {
      if (access !== 'all') return json(response, 401, { error: this.#guard.refusal(access) })
      const answer = await this.#actions.perform(pathname, request, response)
      return answer === null ? undefined : json(response, answer.status, answer.body)
    }
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      response.setHeader('allow', 'GET, HEAD')
      return json(response, 405, { error: `${pathname} is read-only. Use GET.` })
    }
    if (pathname === '/livez') return text(response, 200, 'ok\n')
    if (pathname === '/readyz') return this.#answerReadiness(response, access !== 'probes')
    const token = searchParams.get('token')
    if (pathname === '/' && token !== null && this.#guard.accepts(token)) {
      // Removes the token from the address bar and the history.
      response.writeHead(303, { location: './', 'set-cookie': this.#guard.cookieOf(token) })
      return void response.end()
    }
    const asset = assetAt(pathname)
    const isOfStatus = asset !== null || STATUS_ROUTES.has(pathname)
    if (access === 'probes' || (access === 'status' && !isOfStatus)) {
      const refusal = this.#guard.refusal(access)
      const status = token === null ? 401 : 403
      const isPage = pathname === '/' && this.#guard.isConfigured && /\btext\/html\b/.test(request.headers.accept ?? '')
      return isPage ? sendAsset(response, status, assetAt('/login.html')!) : json(response, status, { error: refusal })
    }
    if (asset !== null) return sendAsset(response, 200, asset)
    switch (pathname) {
      case '/metrics': {
        this.#metrics ??= metricsOf(this.#system, this.#refusals)
        const parts = await Promise.all([
          this.#metrics.metrics(),
          dataMetrics(this.#system),
          faultsOf(this.#system).then(faultMetrics),
        ])
        return text(response, 200, parts.join(''), this.#metrics.contentType)
      }
      case '/statusz':
        return json(response, 200, await clusterView(this.#system))
      case '/cluster/members':
        return json(response, 200, this.#system.members)
      case '/cluster/events':
        return streamEvents(response, this.#system, this.#agent.history, Number(request.headers['last-event-id']))
      case '/live':
        return streamLatest(response, this.#system, (show) => this.#live.subscribe(show))
      case '/actors':
        return this.#answerActors(response, searchParams)
      case '/actor':
        return this.#answerActor(response, searchParams)
      case '/entities':
        return json(response, 200, await findEntities(this.#agents, entityQuery(searchParams, 'prefix')))
      case '/entities/saved':
        return this.#answerSaved(response, searchParams)
      case '/entity':
        return this.#answerEntity(response, searchParams)
      case '/part':
        return this.#answerPart(response, searchParams)
      case '/explain': {
        const { text, hint } = explain(searchParams.get('code') ?? '')
        return text === null ? json(response, 404, { error: hint }) : json(response, 200, { text })
      }
      case '/follow':
        return this.#followRequest(response, searchParams)
      default:
        return json(response, 404, { error: `The console has no route ${pathname}.` })
    }
  }

  async #answerReadiness(response: ServerResponse, isTrusted: boolean): Promise<void> {
    const checks = await checkReadiness(this.#system, this.#checks)
    const isReady = checks.every((check) => check.isReady)
    // The reasons may say more than a stranger should know.
    json(response, isReady ? 200 : 503, isTrusted ? { isReady, checks } : { isReady })
  }

  async #answerActors(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const agent = this.#agentOf(query.get('node'))
    if (agent === null) return json(response, 404, { error: NO_NODE })
    const below = query.get('below')
    const after = query.get('after')
    const options = { ...(below !== null && { below }), ...(after !== null && { after }) }
    json(response, 200, await agent.ask('actors', options, QUERY))
  }

  async #answerActor(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const agent = this.#agentOf(query.get('node'))
    if (agent === null) return json(response, 404, { error: NO_NODE })
    const actor = await agent.ask('actor', query.get('path') ?? '/', QUERY)
    if (actor === null) return json(response, 404, { error: NO_ACTOR })
    json(response, 200, actor)
  }

  async #answerSaved(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const search = entityQuery(query, 'prefix')
    const value = query.get('value') ?? ''
    if (value.length > 256) return json(response, 400, { error: 'The index value must be at most 256 characters.' })
    const saved = await listEntities(this.#system, search, query.get('index'), value)
    if (saved === undefined) return json(response, 504, { error: 'A shard of this entity type did not answer.' })
    if (saved === null) return json(response, 404, { error: 'This node has no such entity type or index.' })
    json(response, 200, saved)
  }

  async #answerEntity(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const view = viewEntity(this.#system, this.#agents, entityQuery(query, 'key'))
    const entity = await within(this.#system, QUERY_MS, view, () => undefined)
    if (entity === undefined) return json(response, 504, { error: 'The shard of this entity did not answer.' })
    if (entity === null) return json(response, 404, { error: 'No entity with this key has a saved state.' })
    json(response, 200, entity)
  }

  async #answerPart(response: ServerResponse, search: URLSearchParams): Promise<void> {
    const { kind, name, ...query } = Object.fromEntries(search)
    const part = partsOf(this.#system).find((one) => one.kind === kind && one.name === name)
    if (part?.inspect === undefined)
      return json(response, 404, { error: 'This node has no component with that "kind" and "name".' })
    try {
      const answer = await part.inspect(query, QUERY_MS)
      json(
        response,
        answer === null ? 404 : 200,
        answer ?? { error: 'No item with this id exists. It may have been removed.' },
      )
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error
      if (error.code === 'KEYSPACE_UNAVAILABLE' || (error instanceof AskError && error.outcome !== 'failed'))
        json(response, 504, { error: 'A shard did not answer.' })
      else if (['INVALID_OPTION', 'KEYSPACE_LIMIT'].includes(error.code)) json(response, 400, { error: error.message })
      else throw error
    }
  }

  get #agents(): readonly Ref<ConsoleAgent>[] {
    return this.#system.findAll(ConsoleAgent)
  }

  async #followRequest(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const agent = this.#agentOf(query.get('node'))
    if (agent === null) return json(response, 404, { error: NO_NODE })
    const path = query.get('path') ?? ''
    if (!isEntity(path) && (await agent.ask('actor', path, QUERY)) === null)
      return json(response, 404, { error: NO_ACTOR })
    const target = { node: nodeOf(agent), path }
    streamLatest(response, this.#system, (show) => followRequest(this.#system, this.#agent, target, show))
  }

  #agentOf(node: string | null): Ref<ConsoleAgent> | null {
    const uid = node ?? this.#system.uid
    return this.#agents.find((ref: AnyRef) => nodeOf(ref) === uid) ?? null
  }
}

function entityQuery(query: URLSearchParams, prefix: string): EntityQuery {
  return { name: query.get('name') ?? '', prefix: query.get(prefix) ?? '' }
}

function sendAsset(response: ServerResponse, status: number, { type, content }: Asset): void {
  text(response, status, content, type)
}
