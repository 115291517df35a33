/** Sends the requests of an HTTP client, and repeats them through outages. Each POST has a key, so it takes effect once. */
import { Attempt, errorOf, type Fields, HttpError, isTransient, jsonOf, onAbort, randomId } from './attempt.ts'
import { fetchOverHttp1 } from './http1.ts'
import { PROOF_TYPE, SHARED_PATH, SHARED_SILENCE_MS } from './shared-connection.ts'
import { Subscriptions } from './subscriptions.ts'
import { revived, toJson } from './tagged-json.ts'

/** Options of `httpClient`. */
export interface HttpClientOptions {
  /** The credential for `admit`, sent as `Authorization: Bearer`. A function is called before each attempt. Default none. */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>) | undefined
  /**
   * Sends the requests, for example to add headers or `credentials`. Such a client shares no connection with other tabs. Default: the
   * global `fetch`, but `node:https` for HTTPS on Node.
   */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined
}

export interface HttpWaitOptions {
  /** Aborting it rejects the call with its reason. */
  readonly signal?: AbortSignal | undefined
}

export interface HttpRequestOptions extends HttpWaitOptions {
  /** The `Idempotency-Key`, 1 to 128 characters of ASCII. Default: a random key, which covers the attempts of this call. */
  readonly id?: string | undefined
  /** The time for all attempts together. Default 30,000. */
  readonly timeoutMs?: number | undefined
}

/** Whether a value can be the handler's answer. It is undefined for the status 204. */
type AnswerCheck = (answer: unknown) => boolean

/** A request without its credential. */
interface Outgoing {
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  /** Null for a POST without a body. Absent for a GET. */
  readonly body?: string | null
  /** Whether a successful response can be the handler's, by its status and its type. */
  isExpected(status: number, type: string): boolean
  readonly isAnswer?: AnswerCheck | undefined
}

const TIMEOUT_MS = 30_000
/** A server sends something at least every 25 s to a request that only waits. */
const SILENCE_MS = 45_000
/** A request without a response is also sent on another connection after this time, plus 10 ms for each kB of its body. */
const HEDGE_MS = 5_000
/** A server keeps a key with this prefix for 15 minutes, so a call repeats it for at most 10. */
const AUTOMATIC_PREFIX = 'troupe-auto-'
const AUTOMATIC_MS = 600_000
const EVENTS = { accept: 'text/event-stream, application/problem+json' }
const PROOF = { accept: `${PROOF_TYPE}, application/problem+json` }

const isJson = (status: number, type: string): boolean => status === 204 || type.startsWith('application/json')
const isEvents = (status: number, type: string): boolean => status === 200 && type.startsWith('text/event-stream')
const isProof = (_status: number, type: string): boolean => type.startsWith(PROOF_TYPE)

/** The address of a handler. */
export class Endpoint {
  readonly #url: string
  readonly #options: HttpClientOptions
  readonly #isPage = 'document' in globalThis && 'BroadcastChannel' in globalThis
  /** Created on first use, because some edge runtimes forbid random numbers at the start of a module. */
  #subscriptions: Subscriptions | undefined
  /** Whether a body parser in front of the handler takes only arrays and objects, as `express.json()` does. */
  #hasStrictParser = false

  constructor(url: string, options: HttpClientOptions) {
    const fault = faultOf(url, options.fetch !== undefined)
    if (fault !== null) throw invalidAddress(fault)
    this.#url = url.replace(/\/+$/, '')
    this.#options = options
  }

  get(path: string, options: HttpRequestOptions = {}, isAnswer?: AnswerCheck): Promise<unknown> {
    return this.#request({ path, headers: {}, isExpected: isJson, isAnswer }, options, Infinity)
  }

  /** @param inQuery the further options, which the caller has put into `path` */
  async post(
    path: string,
    payload: unknown,
    options: HttpRequestOptions = {},
    isAnswer?: AnswerCheck,
    inQuery: readonly string[] = [],
  ): Promise<unknown> {
    // With `idempotencyKey` in place of `id`, a retry would run twice.
    const known = ['id', 'timeoutMs', 'signal', ...inQuery]
    for (const name in options)
      if (!known.includes(name)) throw new TypeError(`unknown option "${name}"; use ${known.join(', ')}`)
    const { id = AUTOMATIC_PREFIX + randomId() } = options
    if (!/^[ -~]{1,128}$/.test(id)) throw new TypeError('"id" must be 1 to 128 characters of ASCII')
    const body = payload === undefined ? null : toJson(payload)
    // A header loses its outer spaces and quotes, so the id gets quotes of its own.
    const request = { path, body, headers: { 'idempotency-key': `"${id}"` }, isExpected: isJson, isAnswer }
    return this.#request(request, options, id === options.id ? Infinity : AUTOMATIC_MS)
  }

  /** @param repeatsMs how long the request may be repeated after it may have been handled */
  async #request(request: Outgoing, options: HttpRequestOptions, repeatsMs: number): Promise<unknown> {
    const { timeoutMs = TIMEOUT_MS, signal } = options
    const untilMs = Date.now() + timeoutMs
    const safeUntilMs = Date.now() + repeatsMs
    /** The failure of an attempt that may have been handled. A later `not-sent` does not undo it. */
    let unknown: HttpError | undefined
    const send = async (attempt: Attempt): Promise<unknown> => {
      const prefer = timeoutMs === Infinity ? {} : { prefer: `wait=${Math.ceil((untilMs - Date.now()) / 1_000)}` }
      const timed = { ...request, headers: { ...request.headers, ...prefer } }
      const response = await this.#send(timed, attempt, untilMs - Date.now(), await this.#token())
      const text = await attempt.within(untilMs - Date.now(), () => response.text())
      attempt.isComplete = true
      const json = jsonOf(text)
      if ((json === undefined && response.status !== 204) || request.isAnswer?.(json) === false) throw errorOf(response)
      return revived(json)
    }
    const hedgeMs = HEDGE_MS + (request.body?.length ?? 0) / 100
    const mayHedge = (): boolean => {
      unknown ??= new HttpError(0, { detail: 'no response from the server in time' })
      return Date.now() < safeUntilMs
    }
    for (let failures = 0; ; failures++) {
      const attempt = new Attempt(signal)
      let waitMs: number
      try {
        return await hedged(send, attempt, hedgeMs, mayHedge)
      } catch (error) {
        if (!(error instanceof HttpError)) throw error
        if (error.outcome === 'unknown') unknown = error
        waitMs = attempt.delayMs(failures)
        const lastMs = unknown === undefined ? untilMs : Math.min(untilMs, safeUntilMs)
        if (!isTransient(error) || Date.now() + waitMs >= lastMs)
          throw ((error as HttpError).outcome === 'not-sent' && unknown) || error
      } finally {
        attempt.end()
      }
      await sleep(waitMs, signal)
    }
  }

  /** Waits for the result of a run or a job. */
  async result(path: string, options?: HttpWaitOptions): Promise<unknown> {
    for await (const value of this.events(path, options, true)) return value
    return undefined
  }

  /** Yields the values of a route. It reconnects with the last id, until the event `end` or a final error. */
  async *events(
    path: string,
    { signal }: HttpWaitOptions = {},
    isResult = false,
  ): AsyncGenerator<unknown, void, undefined> {
    const position: { last?: string | undefined } = {}
    for (let failures = 0; ;) {
      const attempt = new Attempt(signal)
      try {
        for await (const { event, id, data } of this.#eventsOf(path, position, attempt, isResult)) {
          signal?.throwIfAborted()
          if (event === 'end') return
          if (event === 'running') failures = 0
          if (data === undefined) continue
          const json = jsonOf(data)
          if (json === undefined) throw errorOf({ status: 200 })
          if (event === 'problem') throw errorOf({ status: (json as { readonly status: number }).status }, json)
          failures = 0
          position.last = id
          yield revived(json)
        }
      } catch (error) {
        if (!isTransient(error)) throw error
      } finally {
        attempt.end()
      }
      await sleep(attempt.delayMs(failures++), signal)
    }
  }

  /** The events of the shared connection, and then those of a request of its own. */
  async *#eventsOf(
    path: string,
    position: { readonly last?: string | undefined },
    attempt: Attempt,
    isResult: boolean,
  ): AsyncGenerator<Fields> {
    // Only a page is short of connections, so only there a result uses the shared one.
    if (!isResult || this.#isPage) yield* unlessRefused(this.#shared().events(path, position.last, attempt.signal))
    if (attempt.signal.aborted) return
    const headers = { ...EVENTS, ...(position.last !== undefined && { 'last-event-id': position.last }) }
    // A run that has ended answers a resumed request with 204.
    const mayHaveEnded = position.last !== undefined && path.startsWith('/workflows/')
    const isExpected = (status: number, type: string): boolean =>
      isResult ? isJson(status, type) : isEvents(status, type) || (status === 204 && mayHaveEnded)
    const response = await this.#send({ path, headers, isExpected }, attempt, SILENCE_MS, await this.#token())
    if (!isResult && response.status === 200) return yield* attempt.events(response, SILENCE_MS)
    const data = await attempt.within(SILENCE_MS, () => response.text())
    if (response.status === 200) yield { data }
    yield { event: response.status === 202 ? 'running' : 'end' }
  }

  #shared(): Subscriptions {
    this.#subscriptions ??= new Subscriptions({
      // A `fetch` of its own may add the credentials of another user.
      name: this.#isPage && this.#options.fetch === undefined ? this.#url : null,
      token: () => this.#token(),
      send: (body, attempt, token) =>
        this.#send(
          { path: SHARED_PATH, body, headers: EVENTS, isExpected: isEvents },
          attempt,
          SHARED_SILENCE_MS,
          token,
        ),
      prove: (path, attempt) => this.#prove(path, attempt),
      isReachable: (path) => this.#isReachable(path),
    })
    return this.#subscriptions
  }

  async #prove(path: string, attempt: Attempt): Promise<string> {
    const request = { path, headers: PROOF, isExpected: isProof }
    const response = await this.#send(request, attempt, SHARED_SILENCE_MS, await this.#token())
    return attempt.within(SHARED_SILENCE_MS, () => response.text())
  }

  async #isReachable(path: string): Promise<boolean> {
    const attempt = new Attempt()
    try {
      await this.#send({ path, headers: EVENTS, isExpected: isEvents }, attempt, HEDGE_MS, await this.#token())
      return true
    } catch (error) {
      return !isTransient(error)
    } finally {
      attempt.end()
    }
  }

  async #token(): Promise<string | undefined> {
    const { token } = this.#options
    return typeof token === 'function' ? token() : token
  }

  /** @returns a successful response of the handler */
  async #send(request: Outgoing, attempt: Attempt, timeoutMs: number, token: string | undefined): Promise<Response> {
    const { fetch: send = fetchOverHttp1 } = this.#options
    const { path, body } = request
    // The constructor must accept a path, because a server that renders a page also loads its modules.
    if (!/^http/i.test(this.#url) && this.#options.fetch === undefined && !('location' in globalThis))
      throw invalidAddress('is a path, which works only in a page')
    // An invalid token throws here, and does not count as an outage.
    const headers = new Headers({
      ...request.headers,
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    })
    const isPrimitive = /^[^[{]/.test(body ?? '')
    // Such a parser skips the second type. Fastify refuses any type without a body.
    const skipsParser = isPrimitive && this.#hasStrictParser
    if (body) headers.set('content-type', skipsParser ? 'application/troupe+json' : 'application/json')
    const init = { method: body === undefined ? 'GET' : 'POST', body: body ?? null, headers, signal: attempt.signal }
    const response = await attempt.within(timeoutMs, () => send(this.#url + path, init))
    const { ok, status } = response
    const type = response.headers.get('content-type') ?? ''
    if (ok && request.isExpected(status, type)) return response
    attempt.waitMs = 1_000 * Number(response.headers.get('retry-after')) || 0
    if (type.startsWith('application/problem+json'))
      throw errorOf(response, jsonOf(await attempt.within(timeoutMs, () => response.text())))
    if (isPrimitive && status === (skipsParser ? 415 : 400)) this.#hasStrictParser = !skipsParser
    if (isPrimitive && status === 400 && !skipsParser) return this.#send(request, attempt, timeoutMs, token)
    throw errorOf(response)
  }
}

/** @returns null unless the address can never work. The text omits the address, which may contain a password */
function faultOf(url: string, hasOwnFetch: boolean): string | null {
  if (!/^(https?:\/\/[^/]|\/)/i.test(url)) return 'must be an HTTP URL or a path'
  try {
    const { username, password } = new URL(url, 'http://page')
    // Another `fetch` may accept the rest.
    if (hasOwnFetch) return null
    if (username || password) return 'must have no user or password (use "token")'
    return /[?#]/.test(url) ? 'must have no query or fragment' : null
  } catch {
    return 'has an invalid host or port'
  }
}

function invalidAddress(fault: string): TypeError {
  return new TypeError(`httpClient: the address ${fault}; use https://HOST/troupe`)
}

/** Ends if the first event refuses the caller, because middleware or a cookie may admit it only on the subscription's own path. */
async function* unlessRefused(events: AsyncGenerator<Fields>): AsyncGenerator<Fields> {
  let isFirst = true
  for await (const fields of events) {
    if (isFirst && fields.event === 'problem' && [401, 403].includes(JSON.parse(fields.data!).status)) return
    isFirst = false
    yield fields
  }
}

/**
 * Sends a request, and a copy of it at each interval. The first one stays open, because a slow answer looks like a silent connection.
 * Each copy replaces the previous one, and counts only if it brings the outcome.
 */
function hedged(
  send: (attempt: Attempt) => Promise<unknown>,
  first: Attempt,
  intervalMs: number,
  mayHedge: () => boolean,
): Promise<unknown> {
  let timer: ReturnType<typeof setInterval> | undefined
  let copy: Attempt | undefined
  return new Promise((resolve, reject) => {
    send(first).then(resolve, reject)
    timer = setInterval(() => {
      copy?.end()
      if (first.signal.aborted || !mayHedge()) return
      copy = new Attempt(first.signal)
      send(copy).then(resolve, (error) => {
        if (error instanceof HttpError && error.outcome === 'failed') reject(error)
      })
    }, intervalMs)
  }).finally(() => {
    clearInterval(timer)
    copy?.end()
  })
}

/** Ends early if the signal aborts. */
function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      unlisten?.()
      resolve()
    }
    const timer = setTimeout(end, signal?.aborted ? 0 : ms)
    const unlisten = signal && onAbort(signal, end)
  })
}
