import type { ActorSystem, AskOutcome, Visitor } from '@troupe/core'
import type { AdmittedRequest, Arrival, RequestAdmission } from '@troupe/core/internal/network'
import { isShared, warnLimited } from '@troupe/core/internal/operations'
import { type ExposedType, exposedType, problemOf as invalidMessage, isFinal, type Update } from '@troupe/data/internal'
import { PROOF_TYPE } from '../http-client/shared-connection.ts'
import { toJson } from '../http-client/tagged-json.ts'
import { Bodies } from './bodies.ts'
import { type Chunk, chunkOf, EVENT_HEADERS, EventStream, hasEnded, retryLater, streamStartOf } from './events.ts'
import type { Claim, Exchange, ResponseHeaders } from './exchange.ts'
import { fingerprintOf, malformed, payloadOf, requestIdOf, tokenOf, waitMsOf } from './input.ts'
import { batchOf, checked, jobOf } from './jobs.ts'
import { corsHeaders, foreignOrigin, preflightHeaders } from './origins.ts'
import { headersFor, Problem, type ProblemDetails, problemOf } from './problems.ts'
import { subscriptionProofs } from './proofs.ts'
import { checkParameters, queryOf, type Route, routeOf } from './routes.ts'
import { SharedEvents, subscriptionsOf } from './shared-events.ts'
import { type OpenWatches, openWatches, type Watch, type Watched } from './watches.ts'

/** A subscription waits this long for its first value, before it has a status. */
const FIRST_VALUE_MS = 15_000
/** A request for a result waits this long by default, which is below the time limit of common proxies. */
const RESULT_MS = 25_000

/** All other requests count against the rate limit of subscriptions. */
const MESSAGE_MODES: readonly Route['mode'][] = ['ask', 'add', 'batch']

const SUBSCRIPTION_MODES: readonly Route['mode'][] = ['follow', 'stream', 'wait']

const COMMON_HEADERS: ResponseHeaders = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }

/** The function of `expose` for each collection, and the prefix of its entity types. */
const COLLECTIONS = {
  entities: { exposedBy: 'entitiesOf', prefix: '' },
  workflows: { exposedBy: 'workflowsOf', prefix: '' },
  queues: { exposedBy: 'queueOf', prefix: 'queue-' },
} as const

/** One request on its way through the service. */
interface Visit {
  readonly exchange: Exchange
  /** The headers of any response to it. */
  readonly headers: ResponseHeaders
  readonly arrival: Arrival
  isAdmitted: boolean
  /** The effect that it has had so far. */
  outcome: AskOutcome
}

/** A request that has a caller, and an exposed message. */
interface Admitted {
  readonly visit: Visit
  readonly route: Route
  readonly request: AdmittedRequest
  readonly type: ExposedType
}

class TrustedVisitor implements Visitor {
  readonly headers: Visitor['headers']
  readonly url: string
  readonly address: string
  readonly token: string | undefined
  readonly request: unknown
  readonly context: unknown

  constructor({ headers, url, address, request, context }: Exchange, token: string | undefined) {
    this.headers = headers
    this.url = url
    this.address = address
    this.token = token
    this.request = request
    this.context = context
  }

  /** `admit` may log its visitor, and a request has cycles. */
  toJSON(): Visitor {
    const { headers, url, address, token } = this
    return { headers, url, address, token }
  }
}

/** Handles each request in this order: origin, route, `admit`, proof or rate limit, body, `allow`, schema, and only then the entity. */
export class HttpService {
  readonly #system: ActorSystem
  readonly #admission: RequestAdmission
  readonly #path: string
  readonly #origins: ReadonlySet<string>
  readonly #bodies: Bodies
  readonly #watches: OpenWatches
  /** By name. Each reads the current rules of `expose`. */
  readonly #types = new Map<string, ExposedType>()

  constructor(system: ActorSystem, admission: RequestAdmission, path: string, origins: ReadonlySet<string>) {
    this.#system = system
    this.#admission = admission
    this.#path = path
    this.#origins = origins
    this.#bodies = new Bodies(admission.settings)
    this.#watches = system.extension(openWatches)
  }

  /** Always responds, and never rejects. */
  async serve(exchange: Exchange, arrival: Arrival = this.#admission.arrival()): Promise<void> {
    const { origin } = exchange.headers
    const isListed = origin !== undefined && this.#origins.has(origin)
    const headers = isListed ? { ...COMMON_HEADERS, ...corsHeaders(origin) } : COMMON_HEADERS
    const visit: Visit = { exchange, headers, arrival, isAdmitted: false, outcome: 'not-sent' }
    try {
      if (isListed && exchange.method === 'OPTIONS')
        return exchange.respond(204, { ...headers, ...preflightHeaders(exchange.headers) }, null)
      const visitor = this.#visitorOf(exchange)
      const route = routeOf(this.#path, exchange.method, exchange.url)
      const request = await this.#admit(visit, route, visitor)
      const { mode, collection } = route
      if (mode === 'shared') return await this.#share(visit, request)
      if (asksForProof(exchange, route)) return this.#prove(visit, route, request)
      const admitted = { visit, route, request, type: this.#typeOf(route) }
      if (mode === 'ask') await this.#ask(admitted)
      else if (mode === 'add' || mode === 'batch') await this.#add(admitted)
      else if (mode !== 'wait') await this.#follow(admitted)
      else if (collection === 'queues') await this.#awaitJob(admitted)
      else await this.#awaitResult(admitted)
    } catch (error) {
      const problem = this.#explain(visit, error)
      const own = { ...headersFor(problem, isFinal(error)), ...(error instanceof Problem && error.headers) }
      const retryAfter = own['retry-after']
      // An `EventSource` never reconnects after a status other than 200.
      if (retryAfter !== undefined && exchange.method === 'GET' && exchange.headers.accept === 'text/event-stream')
        return exchange.respond(200, { ...headers, ...EVENT_HEADERS }, retryLater(problem, Number(retryAfter)))
      const all = { ...headers, ...own, 'content-type': 'application/problem+json' }
      exchange.respond(problem.status, all, JSON.stringify(problem))
    }
  }

  #explain({ exchange, isAdmitted, outcome }: Visit, error: unknown): ProblemDetails {
    // The query may contain a credential. Strangers have no rate limit, so their paths must not make each error a new line.
    const path = JSON.stringify(exchange.url.split('?', 1)[0])
    const subject = isAdmitted ? `${exchange.method} ${path}` : 'the admission of an HTTP request'
    return problemOf(this.#system, error, subject, outcome)
  }

  async #admit(visit: Visit, route: Route, visitor: Visitor): Promise<AdmittedRequest> {
    const { url, inner } = visit.exchange
    // A shared response must not be a way around the rate limit of messages.
    if (inner !== undefined && !SUBSCRIPTION_MODES.includes(route.mode))
      throw malformed('a subscription must be a route with events, or a result')
    if (this.#system.stopped) throw new Problem('UNAVAILABLE', 'this node has stopped; retry')
    const request = await this.#admission.admit(visitor, visit.arrival).catch((cause) => {
      // As over WebSockets, the client may try again.
      throw Object.assign(new Error(`"admit" failed: ${cause?.message}`, { cause }), { retryable: true })
    })
    if (request === null)
      throw new Problem('UNAUTHENTICATED', 'the server did not admit this request; sign in, or send a valid token')
    visit.isAdmitted = true
    if (inner !== undefined) await this.#checkProof(inner, this.#subjectOf(url, route, request))
    // A subscription counts once, in its shared response. Its proof costs no more than a refusal would.
    const isCounted = inner === undefined && !asksForProof(visit.exchange, route)
    const excess = isCounted ? request.limit(!MESSAGE_MODES.includes(route.mode)) : null
    if (excess !== null) {
      const retryAfter = String(Math.max(1, Math.ceil(excess.waitMs / 1_000)))
      throw new Problem('RATE_LIMITED', excess.error.message, { headers: { 'retry-after': retryAfter } })
    }
    if (url.includes('?')) checkParameters(route, url)
    return request
  }

  #prove({ exchange, headers }: Visit, route: Route, request: AdmittedRequest): void {
    const proof = this.#system.extension(subscriptionProofs).issue(this.#subjectOf(exchange.url, route, request))
    exchange.respond(200, { ...headers, 'content-type': PROOF_TYPE, vary: 'accept' }, proof)
  }

  async #checkProof(claim: Claim, subject: string): Promise<void> {
    const proofs = this.#system.extension(subscriptionProofs)
    if (claim.proven === subject || (await proofs.accepts(claim.proof, subject, claim.arrivedAtMs))) {
      claim.proven = subject
      return
    }
    const wayOut = `get one with a GET of its path that accepts ${PROOF_TYPE}`
    throw new Problem('INVALID_PROOF', `the subscription has no valid proof; ${wayOut}`)
  }

  /** The subject of a proof has the decoded URL, because `fetch` and proxies change the encoding of a GET. */
  #subjectOf(url: string, route: Route, { caller }: AdmittedRequest): string {
    return JSON.stringify([caller.id, this.#path, route, [...queryOf(url)]])
  }

  /** A browser adds its cookies to the requests of any page, so those of a foreign page count for nothing, nor does what middleware has made of them. */
  #visitorOf(exchange: Exchange): Visitor {
    const { headers, url, address } = exchange
    const token = tokenOf(headers)
    const origin = foreignOrigin(headers, this.#origins)
    if (origin === null) return new TrustedVisitor(exchange, token)
    if (token !== undefined) return { headers: { ...headers, cookie: undefined }, url, address, token }
    const refusal = `refused a request from the origin ${JSON.stringify(origin.slice(0, 200))}`
    const line = `${refusal}; if you trust this origin, add it to "origins" (ORIGIN for startServer)`
    warnLimited(this.#system, line, undefined, 'origin')
    throw new Problem('ORIGIN_REFUSED', line)
  }

  #typeOf(route: Route): ExposedType {
    const { exposedBy, prefix } = COLLECTIONS[route.collection]
    const name = prefix + route.type
    const type = this.#types.get(name) ?? exposedType(this.#system, name)
    const isExposed = type !== null && (type.facade?.definedBy ?? 'entitiesOf') === exposedBy
    if (!isExposed || !type.isListed(route.name)) {
      const what = JSON.stringify((isExposed ? route.name : route.type).slice(0, 100))
      const wayOut = `check the name, and ${exposedBy} in the server's "expose"`
      const restart = isShared(this.#system) ? '; a change needs a restart, unless sharedSystem gets "expose"' : ''
      throw new Problem('NOT_FOUND', `${what} is not exposed; ${wayOut}${restart}`)
    }
    this.#types.set(name, type)
    const invalid = invalidMessage(route.collection === 'queues' ? { key: '', name: route.name } : route)
    if (invalid !== null) throw malformed(invalid.message)
    if (type.feeds === null)
      throw new Problem('UNAVAILABLE', `this node has not joined "${route.type}" yet; retry, or check its program`)
    return type
  }

  async #ask({ visit, route, request, type }: Admitted): Promise<void> {
    const { exchange } = visit
    const { key, name } = route
    const isPost = route.method === 'POST'
    const id = isPost ? requestIdOf(exchange.headers) : undefined
    const body = isPost ? await this.#bodies.read(exchange, request.caller.id) : ''
    request.charge(body.length)
    const sent = payloadOf(body)
    // The output of a schema may differ between attempts, for example by a default.
    const fingerprint = id && fingerprintOf(sent)
    const payload = await request.check(type.id, { key, name, payload: sent })
    visit.outcome = 'unknown'
    const answer = await type.ask({ key, name, payload, id, fingerprint }, request.caller, timeoutOf(exchange))
    if (route.collection === 'entities') respond(visit, 200, answer)
    else if (name === 'start') respond(visit, answer ? 201 : 200, { id: key, isNew: answer })
    else if (answer === null) throw noRun(visit)
    else respond(visit, 200, answer)
  }

  async #add({ visit, route, request, type }: Admitted): Promise<void> {
    const { exchange } = visit
    const key = requestIdOf(exchange.headers)
    const body = await this.#bodies.read(exchange, request.caller.id)
    request.charge(body.length)
    const isBatch = route.mode === 'batch'
    const sent = isBatch ? batchOf(payloadOf(body), key) : [jobOf(payloadOf(body), queryOf(exchange.url), key)]
    request.chargeMessages(sent.length - 1)
    const jobs = await checked(sent, type, request)
    visit.outcome = 'unknown'
    const added = await type.addJobs(jobs, request.caller, timeoutOf(exchange))
    const shown = type.isListed('result')
      ? jobs.map(({ id, options }, index) => ({ ...added[index], key: id, group: options.group }))
      : added
    respond(visit, added.some(({ isNew }) => isNew) ? 201 : 200, isBatch ? shown : shown[0])
  }

  async #awaitJob({ visit, route, request, type }: Admitted): Promise<void> {
    const { exchange } = visit
    const call = { key: '', name: route.name, payload: queryOf(exchange.url).get('group') ?? undefined }
    await request.check(type.id, call)
    const waiting = new AbortController()
    const end = (): void => waiting.abort()
    exchange.onClose(end)
    const wait = (): Promise<unknown> =>
      type.ask({ ...call, id: route.key, signal: waiting.signal }, request.caller, timeoutOf(exchange) ?? RESULT_MS)
    const result = await this.#watches.wait({ request, type, call }, end, wait)
    await request.recheck(type.id, call)
    if (result !== null) respond(visit, 200, (result as { readonly value: unknown }).value)
    else respondLater(visit, { key: route.key })
  }

  async #share(visit: Visit, request: AdmittedRequest): Promise<void> {
    const { exchange } = visit
    const body = await this.#bodies.read(exchange, request.caller.id)
    const subscriptions = subscriptionsOf(payloadOf(body))
    const server = {
      system: this.#system,
      prefix: this.#path,
      // A subscription may start much later, and `admit` then still sees the user that middleware has put on this request.
      serve: (inner: Exchange) => this.serve(inner, visit.arrival),
      limit: () => {
        const excess = request.limit(true)
        return excess === null ? 0 : Math.max(1, Math.ceil(excess.waitMs))
      },
    }
    const shared = new SharedEvents(server, exchange, exchange.open({ ...visit.headers, ...EVENT_HEADERS }))
    // The client reconnects with a fresh credential.
    const expiry = request.leftMs === Infinity ? null : this.#system.after(Math.max(0, request.leftMs), shared.end)
    const run = (): Promise<void> => this.#watches.endingAtStop(shared.end, () => shared.run(subscriptions))
    await this.#bodies.holding(request.caller.id, body.length, run)
    expiry?.cancel()
  }

  /** Follows the status, so that the limits of subscriptions apply to the wait. */
  async #awaitResult(admitted: Admitted): Promise<void> {
    const { visit, route, request, type } = admitted
    const call = { key: route.key, name: route.name, payload: undefined }
    await request.check(type.id, call)
    const { position, show } = type.viewOf({ ...call, name: 'status', isStream: false, cursor: null })
    const watch = this.#watch(visit, { request, type, call, position, payloadBytes: 0 })
    let latest = await this.#firstOf(watch)
    const limit = this.#system.after(waitMsOf(visit.exchange.headers) ?? RESULT_MS, () => watch.end())
    try {
      while (latest.answer !== null && !hasEnded(latest.answer) && !watch.isOver)
        latest = (await watch.next()) ?? latest
    } finally {
      limit.cancel()
      watch.end()
    }
    if (latest.answer === null) throw noRun(visit)
    const result = hasEnded(latest.answer) ? await type.ask(call, request.caller) : null
    await request.recheck(type.id, call)
    if (result !== null) respond(visit, 200, (result as { readonly value: unknown }).value)
    else respondLater(visit, show!(latest.answer))
  }

  async #follow({ visit, route, request, type }: Admitted): Promise<void> {
    const { exchange } = visit
    const { key, name } = route
    const query = queryOf(exchange.url)
    const lastEventId = exchange.headers['last-event-id']
    const isStream = route.mode === 'stream'
    const start = isStream
      ? streamStartOf(lastEventId, query.get('after'))
      : { payload: payloadOf(query.get('payload') ?? ''), cursor: null }
    const call = { key, name, payload: start.payload }
    const payload = await request.check(type.id, call)
    // The output of a run that has not started looks like that of an ended one, so this check must precede the subscription.
    if (route.collection === 'workflows' && isStream && !lastEventId) {
      const status = await type.ask({ key, name: 'status', payload: undefined }, request.caller)
      if (status === null) throw noRun(visit)
    }
    const { position, show } = type.viewOf({ key, name, payload, isStream, cursor: start.cursor })
    const watch = this.#watch(visit, { request, type, call, position, payloadBytes: exchange.url.length })
    const next = async (): Promise<Chunk | null> => {
      const update = await watch.next()
      return update && chunkOf(update, route, show)
    }
    try {
      const update = await this.#firstOf(watch)
      const chunk = chunkOf(update, route, show)
      const isKnown = !isStream && update.position.cursor!.digest === lastEventId
      const first = isKnown ? { ...chunk, text: '' } : chunk
      // This status ends the reconnections of an `EventSource`.
      if (lastEventId && first.isLast && first.text === '') return exchange.respond(204, visit.headers, null)
      if (exchange.method === 'HEAD') return exchange.respond(200, { ...visit.headers, ...EVENT_HEADERS }, null)
      const stream = new EventStream(this.#system, watch, exchange.open({ ...visit.headers, ...EVENT_HEADERS }))
      await stream.run(first, next, (error) => this.#explain(visit, error))
    } finally {
      watch.end()
    }
  }

  #watch({ exchange }: Visit, watched: Watched): Watch {
    const watch = this.#watches.add(watched)
    exchange.onClose(() => watch.end())
    return watch
  }

  /** The response waits for the first value, so that its status can report a failure. The subscription ends if there is none. */
  async #firstOf(watch: Watch): Promise<Update> {
    const limit = this.#system.after(FIRST_VALUE_MS, () => watch.end())
    try {
      const update = await watch.next()
      if (update !== null) return update
      throw new Problem('UNAVAILABLE', 'the entity has not answered yet; retry')
    } catch (error) {
      watch.end()
      throw error
    } finally {
      limit.cancel()
    }
  }
}

function asksForProof({ headers }: Exchange, { mode }: Route): boolean {
  return SUBSCRIPTION_MODES.includes(mode) && headers.accept?.startsWith(PROOF_TYPE) === true
}

function respond({ exchange, headers }: Visit, status: number, value: unknown): void {
  if (value === undefined) exchange.respond(204, headers, null)
  else exchange.respond(status, { 'content-type': 'application/json', ...headers }, toJson(value))
}

/** A run or a job has not ended yet. */
function respondLater(visit: Visit, value: unknown): void {
  respond({ ...visit, headers: { ...visit.headers, 'retry-after': '1' } }, 202, value)
}

function timeoutOf({ headers }: Exchange): number | undefined {
  const waitMs = waitMsOf(headers)
  return waitMs === undefined ? undefined : Math.max(1_000, waitMs)
}

function noRun(visit: Visit): Problem {
  visit.outcome = 'failed'
  return new Problem('RUN_NOT_FOUND', 'no run has this id')
}
