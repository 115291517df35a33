/*
 * Carries many subscriptions in one response. A balancer may send each request to another node, so no request can change an open
 * response. A new request lists all subscriptions instead, and each resumes after its last event.
 *
 * Each subscription needs a proof from a GET of its own route, so that it passes any guard of that path.
 */
import { Attempt, type Fields, isTransient } from './attempt.ts'

/** The wish to get the events of a route. */
export interface Subscription {
  /** Unique among all tabs. */
  id: string
  readonly path: string
  /** The id of its last event. */
  last: string | undefined
}

/** No entity type has this name. */
export const SHARED_PATH = '/entities/$events'
/** A GET that accepts this type gets a proof in the place of its events. */
export const PROOF_TYPE = 'application/troupe-proof'
/** Tells a subscriber to send a request of its own, because the server has refused the shared one. */
export const ALONE = 'alone'
/** The server sends a comment every 5 s. */
export const SHARED_SILENCE_MS = 15_000
/** Each subscription of a request defers the next full request by this time, which keeps them at half of the default `clientRate`. */
const RENEWAL_MS = 20
/** The shared route counts as blocked after so many failures in a row during which another route has answered. */
const MAX_BLOCKED = 2
/** A server accepts a proof for twice as long. */
const PROOF_MS = 30_000
/** A request gets at most so many proofs concurrently. */
const MAX_PROVING = 16
/** Tells a subscriber to come back after a delay. */
const LATER: Fields = { event: 'problem', data: '{"status":0}' }

/** The parts of a client that its connection uses. */
export interface Carrier {
  send(body: string, attempt: Attempt): Promise<Response>
  /** Gets the proof for the route of a subscription. */
  prove(path: string, attempt: Attempt): Promise<string>
  /** Whether the route of a subscription answers now. It never rejects. */
  isReachable(path: string): Promise<boolean>
  deliver(id: string, fields: Fields): void
}

interface Entry extends Subscription {
  /** The request that carries it. */
  request: Attempt | null
  proof?: string
}

/** One request carries all subscriptions. While they change quickly, a second one carries the latest additions. */
export class SharedConnection {
  readonly #carrier: Carrier
  #entries = new Map<string, Entry>()
  #main: Attempt | undefined
  #additions: Attempt | undefined
  /** The previous main request. It stays open until the next one has started, so that no entity sees its follower leave. */
  #retired: Attempt | undefined
  /** Whether the server still serves a subscription that was removed. */
  #hasRemovals = false
  #renewAtMs = 0
  #retryAtMs = 0
  #failures = 0
  /** Counts towards `MAX_BLOCKED`. */
  #blocked = 0
  /** By path. They outlast a request, so that quick changes repeat no GET. */
  readonly #proofs = new Map<string, Promise<string>>()
  #forgetProofsAtMs = 0
  /** The open GETs of proofs. */
  readonly #proving = new Set<Attempt>()
  /** Whether the server has refused a proof of the previous request. */
  #wasRefused = false
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(carrier: Carrier) {
    this.#carrier = carrier
  }

  /**
   * Replaces the subscriptions. A known one keeps its position.
   *
   * @param isHandedOver whether another tab carries them now. Their GETs then continue, because tests of pages wait for the responses
   */
  carry(subscriptions: readonly Subscription[], isHandedOver = false): void {
    if (subscriptions.length === 0 && !isHandedOver) for (const request of this.#proving) request.end()
    const known = this.#entries
    this.#entries = new Map(subscriptions.map((one) => [one.id, known.get(one.id) ?? { ...one, request: null }]))
    for (const [id, entry] of known) {
      if (this.#entries.has(id)) continue
      this.#hasRemovals ||= entry.request !== null
      entry.request = null
    }
    this.#connect()
  }

  /** Sends the request that is due, or waits for its time. */
  #connect(): void {
    clearTimeout(this.#timer)
    const nowMs = performance.now()
    const all = [...this.#entries.values()]
    const others = all.filter(({ request }) => request !== this.#main)
    if (all.length === 0) {
      for (const request of [this.#main, this.#additions, this.#retired]) request?.end()
      this.#retryAtMs = this.#failures = this.#forgetProofsAtMs = 0
    } else if (others.length === 0 && !this.#hasRemovals) this.#additions?.end()
    else if (nowMs < this.#retryAtMs) this.#connectIn(this.#retryAtMs - nowMs)
    else if (nowMs >= this.#renewAtMs || others.length === all.length) {
      this.#additions?.end()
      this.#retired?.end()
      this.#retired = this.#main
      this.#main = this.#open(all)
      this.#hasRemovals = false
      this.#renewAtMs = nowMs + RENEWAL_MS * all.length
    } else {
      if (others.some(({ request }) => request === null)) {
        this.#additions?.end()
        this.#additions = this.#open(others)
      }
      this.#connectIn(this.#renewAtMs - nowMs)
    }
  }

  #connectIn(ms: number): void {
    this.#timer = setTimeout(() => this.#connect(), ms)
  }

  #open(entries: Entry[]): Attempt {
    const request = new Attempt()
    // The server starts them in this order, at the pace of its rate limit.
    entries.sort((a, b) => Number(a.request !== null) - Number(b.request !== null))
    for (const entry of entries) entry.request = request
    void this.#read(request, entries).then(
      () => this.#ended(request, entries, true),
      (error) => this.#ended(request, entries, this.#mayPass(error, request, entries[0]!.path)),
    )
    return request
  }

  /** A guard can look like an outage: a browser hides a refusal without CORS headers, and `admit` may throw for this path. */
  #mayPass(error: unknown, request: Attempt, path: string): boolean {
    if (!isTransient(error)) return false
    if (request.signal.aborted || (error.status !== 0 && error.code !== 'INTERNAL')) return true
    if (this.#blocked >= MAX_BLOCKED) return false
    void this.#carrier.isReachable(path).then((isReachable) => {
      this.#blocked = isReachable ? this.#blocked + 1 : 0
    })
    return true
  }

  /** @returns the entries that have a proof. The others leave, so that a guard of one path disturbs no other subscription */
  async #prove(request: Attempt, entries: readonly Entry[]): Promise<Entry[]> {
    if (performance.now() >= this.#forgetProofsAtMs) {
      this.#proofs.clear()
      this.#forgetProofsAtMs = performance.now() + PROOF_MS
    }
    const isCarried = (entry: Entry): boolean => entry.request === request
    const errors = new Map<Entry, unknown>()
    const waiting = entries.values()
    const work = async (): Promise<void> => {
      for (const entry of waiting) {
        try {
          if (isCarried(entry)) entry.proof = await this.#proofOf(entry.path)
        } catch (error) {
          errors.set(entry, error)
        }
      }
    }
    await Promise.all(Array.from({ length: MAX_PROVING }, work))
    // In an outage, all subscriptions retry together.
    if (errors.size === entries.length && [...errors.values()].every(isTransient)) throw errors.get(entries[0]!)
    for (const [entry, error] of errors)
      if (isCarried(entry)) this.#dismiss(entry, isTransient(error) ? LATER : { event: ALONE })
    return entries.filter(isCarried)
  }

  #proofOf(path: string): Promise<string> {
    const known = this.#proofs.get(path)
    if (known !== undefined) return known
    const attempt = new Attempt()
    this.#proving.add(attempt)
    const proof = this.#carrier.prove(path, attempt).finally(() => {
      this.#proving.delete(attempt)
      attempt.end()
    })
    this.#proofs.set(path, proof)
    proof.catch(() => this.#proofs.delete(path))
    return proof
  }

  async #read(request: Attempt, all: readonly Entry[]): Promise<void> {
    const entries = await this.#prove(request, all)
    if (entries.length === 0) return
    const body = JSON.stringify(entries.map(({ path, last, proof }) => ({ path, lastEventId: last, proof })))
    const response = await this.#carrier.send(body, request)
    const hasNewProofs = this.#wasRefused
    this.#wasRefused = false
    this.#blocked = 0
    const unstarted = new Set(entries)
    let entry: Entry | undefined
    for await (const fields of request.events(response, SHARED_SILENCE_MS)) {
      if (fields.for !== undefined) {
        entry = entries[Number(fields.for)]!
        unstarted.delete(entry)
      } else if (fields.retry === undefined) this.#failures = 0
      // A subscription may not start for long, so the first comment ends the wait too.
      const hasStarted = unstarted.size === 0 || Object.keys(fields).length === 0
      if (hasStarted && request === this.#main) this.#retired?.end()
      if (fields.data === undefined || entry?.request !== request) continue
      entry.last = fields.id ?? entry.last
      const isRefused = fields.event === 'problem' && JSON.parse(fields.data).code === 'INVALID_PROOF'
      // The caller has changed, or the issuer is gone. If a new proof fails too, the two routes differ in their caller or cluster.
      if (isRefused && !hasNewProofs) {
        this.#wasRefused = true
        this.#forgetProofsAtMs = 0
        return
      }
      // Both `end` and `problem` are its last event.
      if (fields.event !== undefined) this.#dismiss(entry, isRefused ? { event: ALONE } : fields)
      else this.#carrier.deliver(entry.id, fields)
    }
  }

  #ended(request: Attempt, entries: readonly Entry[], mayRetry: boolean): void {
    request.end()
    if (request === this.#main) this.#retired?.end()
    const lost = entries.filter((entry) => entry.request === request)
    if (lost.length === 0) return
    for (const entry of lost) {
      entry.request = null
      if (!mayRetry) this.#dismiss(entry, { event: ALONE })
    }
    if (mayRetry) this.#retryAtMs = performance.now() + request.delayMs(this.#failures++)
    this.#connect()
  }

  #dismiss(entry: Entry, last: Fields): void {
    entry.request = null
    this.#entries.delete(entry.id)
    this.#carrier.deliver(entry.id, last)
  }
}
