import { backoffMs } from '../../host/backoff.ts'
import { SystemStoppedError, toError } from '../../host/errors.ts'
import type { Random } from '../../host/random.ts'
import type { Cancellable, Clock } from '../../host/runtime.ts'
import type { Deadline } from '../../host/timer-queue.ts'
import type { Peer } from '../../system/peers.ts'
import type { Association } from '../peers/association.ts'
import type { Remoting } from '../remoting.ts'
import { DialError, ProtocolMismatchError, RefusedError } from '../transport/link-errors.ts'

/** Longest wait between two attempts of `connect`, in ms. */
const MAX_CONNECT_WAIT_MS = 1_000

/** One call of `connect`. It tries until it succeeds, the error is final, or the time is over. */
export class Connecting {
  readonly #outcome = Promise.withResolvers<Peer>()
  readonly done: Promise<Peer> = this.#outcome.promise
  readonly #remoting: Remoting
  readonly #address: string
  readonly #end: Deadline
  #waitMs: number
  #next: Deadline | null = null
  #lastError: Error | null = null

  constructor(remoting: Remoting, address: string, timeoutMs: number) {
    this.#remoting = remoting
    this.#address = address
    this.#waitMs = remoting.settings.reconnectMinMs
    this.#end = remoting.node.timers.after(timeoutMs, () => {
      this.fail(this.#lastError ?? new DialError(address, `no answer within ${timeoutMs} ms`))
    })
    this.#try()
  }

  /** Rejects the call. */
  fail(error: Error): void {
    this.#stop()
    this.#outcome.reject(error)
  }

  async #attempt(): Promise<Peer> {
    return this.#remoting.dialer.dial(this.#address)
  }

  #try(): void {
    this.#attempt().then(
      (peer) => {
        this.#stop()
        this.#outcome.resolve(peer)
      },
      (thrown) => {
        const error = toError(thrown)
        if (mayRetry(error) && !(error instanceof ProtocolMismatchError)) this.#later(error)
        else this.fail(error)
      },
    )
  }

  #later(error: Error): void {
    this.#lastError = error
    // The call has ended.
    if (this.#end.queue === null) return
    this.#next = this.#remoting.node.timers.after(this.#waitMs, () => this.#try())
    this.#waitMs = backoffMs(this.#waitMs, MAX_CONNECT_WAIT_MS)
  }

  #stop(): void {
    this.#end.cancel()
    this.#next?.cancel()
  }
}

/** Longest wait between two attempts to reconnect, in ms. */
const MAX_RECONNECT_WAIT_MS = 10_000
/** When the last attempt is due at the latest, as a share of the grace period. */
const LAST_ATTEMPT_SHARE = 0.95

/**
 * Reconnects to a peer. It dials at once, unless links to that peer end soon, and then after waits that double, with
 * jitter. If the grace period ends before, the peer counts as down.
 */
export class Reconnect {
  readonly #remoting: Remoting
  readonly #association: Association
  /** Where the peer is dialled; empty if only it can dial. */
  readonly #address: string
  readonly #maxWaitMs: number
  readonly #maxRestMs: number
  readonly #lastAttemptMs: number
  #graceMs: number
  #waitMs: number
  /** When the present piece of the grace period began. */
  #startMs = 0
  #grace: Deadline | null = null
  #next: Deadline | null = null
  #stopped = false

  constructor(remoting: Remoting, association: Association) {
    const { disconnectGraceMs, clientGraceMs, reconnectMinMs } = remoting.settings
    const { peer } = association
    const graceMs = peer.role === 'client' ? clientGraceMs : disconnectGraceMs
    this.#remoting = remoting
    this.#association = association
    // A client may be outside of the network where its server has the address that it announces.
    const isOutside = remoting.settings.role === 'client'
    this.#address = (isOutside && remoting.runs.book.addressesOf(peer).at(-1)) || peer.address
    this.#graceMs = graceMs
    this.#maxWaitMs = Math.max(reconnectMinMs, Math.min(MAX_RECONNECT_WAIT_MS, graceMs * MAX_WAIT_SHARE))
    this.#maxRestMs = graceMs * MAX_REST_SHARE
    this.#lastAttemptMs = graceMs * (1 - LAST_ATTEMPT_SHARE)
    this.#waitMs = reconnectMinMs
  }

  start(): void {
    this.#countDown()
    // The node with the lower uid dials first, so that the two do not dial each other at the same time. With links on demand, the
    // other node usually has no reason to dial.
    const { node, settings } = this.#remoting
    if (this.#restMs === 0 && (node.uid < this.#association.peer.uid || settings.idleLinkMs !== null)) this.#attempt()
    else this.#later()
  }

  stop(): void {
    this.#stopped = true
    this.#grace?.cancel()
    this.#next?.cancel()
  }

  /** How long to leave the peer alone because links to it end soon, in ms. */
  get #restMs(): number {
    return Math.min(this.#remoting.runs.backoff.restMs(this.#address), this.#maxRestMs)
  }

  /** Whether the membership decides when the peer is down. Then attempts go on after the grace period. */
  get #isJudged(): boolean {
    return this.#remoting.settings.judge.judges(this.#association.peer)
  }

  /** Counts down the grace period. Stalls of this node do not count, because it received nothing meanwhile. */
  #countDown(): void {
    const { clock } = this.#remoting.node.runtime
    const pieceMs = this.#graceMs > 0 ? Math.min(GRACE_PIECE_MS, this.#graceMs) : GRACE_PIECE_MS
    this.#startMs = clock.now()
    this.#grace = this.#remoting.node.timers.after(pieceMs, () => {
      const tookMs = clock.now() - this.#startMs
      if (tookMs < pieceMs + GRACE_PIECE_MS) this.#graceMs -= tookMs
      if (this.#graceMs > 0 || this.#isJudged) this.#countDown()
      else this.#association.giveUp()
    })
  }

  #attempt(): void {
    if (this.#stopped || this.#address === '') return
    const failed = (error?: unknown): void => {
      if (this.#stopped) return
      // The other side is connecting, and waiting messages can use that link.
      if (!(error instanceof RefusedError && error.reason === 'duplicate')) this.#association.unreachable()
      this.#later()
    }
    // If it succeeds and this has not been stopped, another peer has answered there.
    this.#remoting.dialer.dial(this.#address).then(() => failed(), failed)
  }

  #later(): void {
    const { timers, runtime } = this.#remoting.node
    const waitMs = Math.max(this.#waitMs, this.#restMs) * jitter(runtime.random)
    const lastMs = this.#startMs + this.#graceMs - this.#lastAttemptMs - runtime.clock.now()
    this.#next = timers.after(lastMs > 0 ? Math.min(waitMs, lastMs) : waitMs, () => this.#attempt())
    this.#waitMs = backoffMs(this.#waitMs, this.#maxWaitMs)
  }
}

/** How often a seed is checked, in ms. */
const RETRY_MS = 1_000
/**
 * Longest wait before a seed that has rejected this node is dialled again, in ms. Only a restart of either side changes
 * that.
 */
const MAX_REFUSED_MS = 60_000
/** How often a seed is dialled that has led to this node, or to the node of another seed, in ms. Its name may have been stale. */
const RECHECK_MS = 10_000
/** Number of failed attempts before the log has a warning. Nodes that start together miss each other once or twice. */
const FAILURES_TO_WARN = 3

interface Seed {
  readonly address: string
  /** The wait after the next refusal. */
  refusedMs: number
  /** Number of failed attempts since the last connection. */
  failures: number
  /** Whether a dial has ever failed or was refused, other than for a moment. */
  hasFailed: boolean
}

/** Connects to the seeds, again after each lost connection. */
export class Seeds {
  readonly #remoting: Remoting
  readonly #seeds = new Map<string, Seed>()
  /** Where a client has called `connect`. */
  readonly #kept = new Set<string>()
  #configured: readonly string[] = []
  /** The members that this node knew before it was marked as down. Its seeds may all be gone. */
  #former: readonly string[] = []
  readonly #waiting = new Map<Seed, Cancellable>()
  /** Addresses that lead back to this node. */
  readonly #selves = new Set<string>()
  #stopped = false

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  /** Sets the seeds. */
  follow(addresses: readonly string[]): void {
    this.#configured = addresses
    const wanted = new Set([...addresses, ...this.#kept, ...this.#former])
    for (const [address, seed] of this.#seeds) {
      if (wanted.has(address)) continue
      this.#seeds.delete(address)
      this.#waiting.get(seed)?.cancel()
      this.#waiting.delete(seed)
    }
    for (const address of wanted) {
      if (this.#seeds.has(address) || this.#stopped) continue
      const seed = { address, refusedMs: RETRY_MS, failures: 0, hasFailed: false }
      this.#seeds.set(address, seed)
      this.#try(seed)
    }
  }

  /** Keeps a connection that a client has asked for. Nobody else makes it again. */
  keep(address: string): void {
    if (this.#seeds.has(address)) return
    this.#kept.add(address)
    this.follow(this.#configured)
  }

  followFormer(addresses: readonly string[]): void {
    this.#former = addresses
    this.follow(this.#configured)
  }

  /** Ends the backoff after refusals, which were meant for an earlier uid of this node. */
  retry(): void {
    for (const seed of this.#seeds.values()) seed.refusedMs = RETRY_MS
    for (const [seed, waiting] of [...this.#waiting]) {
      waiting.cancel()
      this.#later(seed, 0)
    }
  }

  get configured(): readonly string[] {
    return this.#configured
  }

  get unfailed(): readonly string[] {
    return this.#configured.filter((address) => this.#seeds.get(address)?.hasFailed === false)
  }

  /** Whether an address leads back to this node. */
  isSelf(address: string): boolean {
    return this.#selves.has(address)
  }

  stop(): void {
    this.#stopped = true
    for (const deadline of this.#waiting.values()) deadline.cancel()
    this.#waiting.clear()
  }

  /** Connects to an address, unless that is being done already. @returns whether it is connected */
  async #connect(address: string): Promise<boolean> {
    const { runs, dialer } = this.#remoting
    const known = runs.book.byAddress(address)
    // A known node without a connection is being dialled already.
    if (known !== null) return known.connected
    // Its links end soon, so it is checked again after a while.
    if (runs.backoff.restMs(address) > 0) return false
    await dialer.dial(address)
    return true
  }

  #try(seed: Seed): void {
    if (this.#isDoubtful(seed)) this.#remoting.runs.book.forgetAlias(seed.address)
    this.#connect(seed.address).then(
      (isConnected) => {
        if (isConnected) this.#reached(seed)
        this.#later(seed, this.#isDoubtful(seed) ? RECHECK_MS : RETRY_MS)
      },
      (error) => {
        seed.hasFailed ||= !(error instanceof RefusedError && PASSING.has(error.reason))
        if (error instanceof RefusedError && error.reason === 'self') {
          this.#selves.add(seed.address)
          return this.#later(seed, RECHECK_MS)
        }
        if (isRefusal(error)) {
          this.#later(seed, seed.refusedMs)
          // A sign-in may end a denial at any time, so only `DialBackoff` delays the next attempt.
          const isDenied = error instanceof RefusedError && error.reason === 'denied'
          seed.refusedMs = isDenied ? RETRY_MS : backoffMs(seed.refusedMs, MAX_REFUSED_MS)
          return
        }
        // A duplicate is connected the other way.
        if (!(error instanceof RefusedError)) this.#missed(seed, toError(error))
        seed.refusedMs = RETRY_MS
        this.#later(seed, RETRY_MS)
      },
    )
  }

  /** Whether a seed is only an alias of a connected node, to which another seed leads too. */
  #isDoubtful({ address }: Seed): boolean {
    const { runs, settings } = this.#remoting
    const known = settings.role === 'client' ? null : runs.book.byAddress(address)
    if (!known?.connected || known.peer.address === address) return false
    return runs.book.addressesOf(known.peer).some((other) => other !== address && this.#seeds.has(other))
  }

  /** Warns once of a seed that does not answer. Refusals do not count, because each is logged already. */
  #missed(seed: Seed, error: Error): void {
    if (this.#isOver(seed) || ++seed.failures !== FAILURES_TO_WARN) return
    this.#remoting.node
      .logger('/')
      .warn(`seed ${seed.address} is unreachable, retrying every ${RETRY_MS} ms: ${error.message}`)
  }

  /**
   * Says that a seed is connected after a warning. It is a warning too, because the default log shows nothing below.
   */
  #reached(seed: Seed): void {
    this.#selves.delete(seed.address)
    seed.refusedMs = RETRY_MS
    if (seed.failures >= FAILURES_TO_WARN) {
      this.#remoting.node.logger('/').warn(`connected to seed ${seed.address} after ${seed.failures} failed attempts`)
    }
    seed.failures = 0
  }

  #later(seed: Seed, waitMs: number): void {
    if (this.#isOver(seed)) return
    const { timers, runtime } = this.#remoting.node
    const again = (): void => {
      this.#waiting.delete(seed)
      this.#try(seed)
    }
    // A process that has only called `connect` may end when its server has.
    const isKept = this.#kept.has(seed.address)
    this.#waiting.set(seed, isKept ? runtime.scheduler.after(waitMs, again, true) : timers.after(waitMs, again))
  }

  #isOver(seed: Seed): boolean {
    return this.#stopped || this.#seeds.get(seed.address) !== seed
  }
}

/** Whether the seed has rejected this node, and only a restart of either side changes that. */
function isRefusal(error: unknown): boolean {
  return error instanceof ProtocolMismatchError || (error instanceof RefusedError && !PASSING.has(error.reason))
}

/** Refusals that the next attempt may not get. */
const PASSING: ReadonlySet<string> = new Set(['duplicate', 'busy', 'misdirected'])

// When to dial again, on nodes and pages.

/** Longest wait between two attempts to reconnect, as a share of the grace period: a link that is repaired early has to be found. */
export const MAX_WAIT_SHARE = 0.1
/** Longest rest of an address whose links end soon, as a share of the grace period: another link has to be possible within it. */
export const MAX_REST_SHARE = 0.4
/** The grace period is counted in pieces of this size, in ms. One that took much longer was a stall of this node. */
export const GRACE_PIECE_MS = 1_000

/** A factor for waits: 0.8 to 1.2. */
export function jitter(random: Random): number {
  return 0.8 + random.below(401) / 1_000
}

/** An address has one attempt at a time, so a `token` function that hangs would block all later ones. */
export const TOKEN_MS = 30_000

/** Whether another attempt to connect may succeed. */
export function mayRetry(error: Error): boolean {
  if (error instanceof RefusedError) return ['duplicate', 'stopping', 'busy', 'misdirected'].includes(error.reason)
  if (error instanceof DialError) return error.retryable
  return !(error instanceof SystemStoppedError)
}

/** After a link that lasted this long, in ms, the waits begin anew. */
const LASTING_MS = 10_000
/** After the first link that lasted this long, in ms, the next one is dialled at once. */
const BAD_LUCK_MS = 1_000
const MAX_WAIT_MS = 10_000
/** Maximum of remembered addresses; then the one with the oldest link is forgotten. */
const MAX_ADDRESSES = 1_000

/** Links to one address that ended soon after each other. */
interface Streak {
  readonly waitMs: number
  readonly endedMs: number
}

/**
 * Delays dials to addresses whose links end soon. That may be due to refusals, a proxy, or a node that keeps
 * restarting. The wait doubles with each link, up to 10 s, and is reset by a link that lasts.
 */
export class DialBackoff {
  readonly #clock: Clock
  readonly #minMs: number
  readonly #streaks = new Map<string, Streak>()

  /** @param minMs the first wait */
  constructor(clock: Clock, minMs: number) {
    this.#clock = clock
    this.#minMs = minMs
  }

  /** A link to `address` has ended. @param livedMs 0 for a rejected one */
  ended(address: string, livedMs: number): void {
    const before = this.#streaks.get(address)
    // Inserted again, it is the last one in order.
    this.#streaks.delete(address)
    if (livedMs >= LASTING_MS) return
    const firstMs = livedMs >= BAD_LUCK_MS ? 0 : this.#minMs
    const waitMs = before === undefined ? firstMs : Math.max(this.#minMs, Math.min(MAX_WAIT_MS, 2 * before.waitMs))
    this.#streaks.set(address, { waitMs, endedMs: this.#clock.now() })
    if (this.#streaks.size > MAX_ADDRESSES) this.#streaks.delete(this.#streaks.keys().next().value!)
  }

  /** Time until `address` may be dialled again, in ms. 0 for now. */
  restMs(address: string): number {
    const streak = this.#streaks.get(address)
    return streak === undefined ? 0 : Math.max(0, streak.endedMs + streak.waitMs - this.#clock.now())
  }
}
