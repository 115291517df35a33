import {
  type Actor,
  actor,
  alwaysResume,
  type Cancellable,
  type Clock,
  type Context,
  type Handlers,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
  stopOnFailure,
  TroupeError,
} from '@troupe/core'
import { builtIn, inFrontOf, is, relay, requireOptions } from '@troupe/core/internal/kernel'
import { type AnyProtocol, refuse } from '../relay.ts'

export interface ActivePassiveOptions<P> {
  readonly lease: Ref<Lease>
  /** The name of this candidate, different from all others. */
  readonly owner: string
  /**
   * Makes the service that runs while this candidate is active. The service must send `epoch` with each request to a
   * resource, which checks it.
   */
  readonly service: (epoch: number) => Actor<P>
  /**
   * The length of a lease, in ms. When the active candidate stops, another takes over within 4/3 of it. Default 3,000.
   */
  readonly ttlMs?: number
}

/** The messages of a candidate besides those of its service. */
export interface CandidateControl {
  $status: () => { readonly active: boolean; readonly epoch: number }
}

/** This candidate is a standby. The message was not handled. */
export class NotActiveError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotActiveError')
  override readonly name = 'NotActiveError'
  readonly code = 'NOT_ACTIVE'
  override readonly retryable = true

  constructor(owner: string) {
    super(`"${owner}" is on standby; send the request to the active instance, or retry after a failover`)
  }
}

interface Inner extends CandidateControl {
  $tick: () => void
  $over: () => void
  $ended: () => void
}

/**
 * Creates a candidate. It runs its service while it holds the lease, and is a standby otherwise. It renews the lease
 * after each third of its length, and stops the service when the lease ends by its own clock, counted from its
 * request.
 *
 * Two candidates may be active for a moment, because clocks differ and a process may pause. Check the epoch at the
 * resource with `fenced` to make that harmless.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function activePassive<P>(options: ActivePassiveOptions<P>): Actor<P & CandidateControl>
export function activePassive(options: ActivePassiveOptions<AnyProtocol>): Actor<CandidateControl> {
  const required = { lease: is.object, owner: is.string, service: is.function }
  requireOptions('activePassive', options, required, { ttlMs: is.number(3) })
  const token: Protocol<Inner> = { id: 'candidate' }
  const definition = actor(
    token,
    (ctx) => {
      const candidate = new Candidate(ctx, options)
      ctx.every((options.ttlMs ?? DEFAULT_TTL_MS) / 3, '$tick')
      ctx.onStop(() => candidate.resign())
      candidate.$tick()
      return candidate.handlers
    },
    { supervise: alwaysResume },
  )
  // The service exists only while the candidate is active.
  return builtIn(inFrontOf([], definition))
}

/** Allows for the loss of two renewals in a row, and for a garbage collection of a second. */
const DEFAULT_TTL_MS = 3_000

class Candidate {
  readonly #ctx: Context<Inner>
  readonly #options: ActivePassiveOptions<AnyProtocol>
  readonly #ttlMs: number
  #service: Ref<AnyProtocol> | null = null
  #epoch = 0
  /** The end of the lease, by the monotonic clock. */
  #validUntilMs = 0
  #over: Cancellable | null = null
  #asking = false
  /** The handlers of the actor. A separate object, because `resign` is not a message. */
  readonly handlers: {
    [K in keyof Inner]: Inner[K]
  } & { unhandled: (name: string, payload: unknown) => unknown }

  constructor(ctx: Context<Inner>, options: ActivePassiveOptions<AnyProtocol>) {
    this.#ctx = ctx
    this.#options = options
    this.#ttlMs = options.ttlMs ?? DEFAULT_TTL_MS
    this.handlers = {
      $tick: () => this.$tick(),
      $over: () => this.#deactivate(),
      $ended: () => this.resign(),
      $status: () => ({ active: this.#service !== null, epoch: this.#epoch }),
      unhandled: (name) => {
        const inTime = this.#ctx.clock.now() < this.#validUntilMs
        if (this.#service === null || !inTime || name.startsWith('$'))
          return refuse(this.#ctx, name, new NotActiveError(this.#options.owner))
        return relay(this.#ctx, this.#service)
      },
    }
  }

  $tick(): void {
    if (this.#asking) return
    const { lease, owner } = this.#options
    const ttlMs = this.#ttlMs
    const askedAtMs = this.#ctx.clock.now()
    const held = this.#service !== null
    const ask = held
      ? lease.ask('renew', { owner, epoch: this.#epoch, ttlMs }, { timeoutMs: ttlMs / 3 })
      : lease.ask('acquire', { owner, ttlMs }, { timeoutMs: ttlMs / 3 })
    this.#asking = true
    ask.then(
      (grant) => this.#answered(grant, askedAtMs, held),
      () => {
        // The lease actor did not answer. The present lease is valid until its end.
        this.#asking = false
      },
    )
  }

  /** Stops the service and releases the lease, so that a standby need not wait. */
  resign(): void {
    const epoch = this.#epoch
    const held = this.#service !== null
    this.#deactivate()
    if (held) this.#options.lease.tell('release', { owner: this.#options.owner, epoch })
  }

  #answered(grant: Grant, askedAtMs: number, renewed: boolean): void {
    this.#asking = false
    if (this.#ctx.signal.aborted) return
    if (!grant.granted || (renewed && this.#service === null)) {
      if (renewed) this.#deactivate()
      return
    }
    const validUntilMs = askedAtMs + this.#ttlMs
    if (validUntilMs <= this.#ctx.clock.now()) return
    this.#validUntilMs = validUntilMs
    this.#over?.cancel()
    this.#over = this.#ctx.after(validUntilMs - this.#ctx.clock.now(), '$over')
    if (!renewed) this.#activate(grant.epoch)
  }

  #activate(epoch: number): void {
    this.#epoch = epoch
    try {
      // Do not restart the service here: another candidate may succeed, and each start needs its own epoch.
      this.#service = this.#ctx.spawn(this.#options.service(epoch), { supervise: stopOnFailure })
    } catch (error) {
      this.#ctx.log.error(`the service for epoch ${epoch} could not be created`, error)
      this.#options.lease.tell('release', { owner: this.#options.owner, epoch })
      return
    }
    this.#ctx.watch(this.#service, '$ended')
    this.#ctx.log.info(`became active in epoch ${epoch}`)
  }

  #deactivate(): void {
    this.#over?.cancel()
    if (this.#service === null) return
    const service = this.#service
    this.#service = null
    if (this.#ctx.signal.aborted) return
    this.#ctx.unwatch(service)
    this.#ctx.stop(service)
    this.#ctx.log.info(`returned to standby after epoch ${this.#epoch}`)
  }
}

/** Grants one owner at a time the right to act, for a limited time. Each grant has a higher epoch than all before. */
export interface Lease {
  acquire: (request: { readonly owner: string; readonly ttlMs: number }) => Grant
  /** Extends the latest grant by `ttlMs` from now. A late renewal succeeds if there was no other grant meanwhile. */
  renew: (request: { readonly owner: string; readonly epoch: number; readonly ttlMs: number }) => Grant
  /** Ends a grant before its time. */
  release: (request: { readonly owner: string; readonly epoch: number }) => void
}

export const Lease: Protocol<Lease> = protocol<Lease>('lease')

export interface Grant {
  readonly granted: boolean
  /** The present owner, or null. */
  readonly owner: string | null
  readonly epoch: number
  /** The time until it ends, in ms, by the clock of the lease. */
  readonly remainingMs: number
}

/** Stores the last epoch. Without a storage, a restarted lease begins at 0 again, and fences reject its grants. */
export interface EpochStorage {
  load(): number
  /** Returns when the epoch is durable. Only then is the lease granted. */
  save(epoch: number): void
}

/**
 * Creates a lease. It is a single point of failure: without it there are no grants, and the present owner stops at the
 * end of its lease.
 *
 * @param storage default: memory only, for a lease that lives as long as the resource
 */
export function lease(storage: EpochStorage = { load: () => 0, save: () => {} }): Actor<Lease> {
  return actor(Lease, (ctx) => new LeaseState(ctx.clock, storage), { supervise: alwaysResume })
}

class LeaseState implements Handlers<Lease> {
  readonly #clock: Clock
  readonly #storage: EpochStorage
  #owner: string | null = null
  #epoch: number
  #expiresAtMs = 0

  constructor(clock: Clock, storage: EpochStorage) {
    this.#clock = clock
    this.#storage = storage
    this.#epoch = storage.load()
  }

  // The same owner gets a new epoch too, because it may be a new run while the old one is still active.
  acquire({ owner, ttlMs }: { owner: string; ttlMs: number }): Grant {
    checkTtl(ttlMs)
    const now = this.#clock.now()
    if (this.#owner !== null && this.#owner !== owner && now < this.#expiresAtMs) return this.#grant(false)
    this.#storage.save(this.#epoch + 1)
    this.#epoch++
    this.#owner = owner
    this.#expiresAtMs = now + ttlMs
    return this.#grant(true)
  }

  renew({ owner, epoch, ttlMs }: { owner: string; epoch: number; ttlMs: number }): Grant {
    checkTtl(ttlMs)
    if (this.#owner !== owner || this.#epoch !== epoch) return this.#grant(false)
    this.#expiresAtMs = this.#clock.now() + ttlMs
    return this.#grant(true)
  }

  release({ owner, epoch }: { owner: string; epoch: number }): void {
    // A late release must not end the grant of the next owner.
    if (this.#owner === owner && this.#epoch === epoch) this.#owner = null
  }

  #grant(granted: boolean): Grant {
    const remainingMs = Math.max(0, this.#expiresAtMs - this.#clock.now())
    return { granted, owner: this.#owner, epoch: this.#epoch, remainingMs: this.#owner === null ? 0 : remainingMs }
  }
}

/** Rejects NaN, with which another candidate would get the lease at once, and infinity, which would never end. */
function checkTtl(ttlMs: number): void {
  const expected = is.number(0)(ttlMs)
  if (expected !== null) throw new InvalidOptionError('lease', 'ttlMs', expected, ttlMs)
}
