import { type Actor, actor, alwaysResume, type Protocol, relayed, type Supervision, TroupeError } from '@troupe/core'
import { builtIn, checkOptions, is, relay } from '@troupe/core/internal/kernel'
import { checkActor, supervisionOf } from '../check-actor.ts'
import type { AnyProtocol } from '../relay.ts'

/**
 * Rejects requests with an epoch below the highest one so far. Use it at the resource: a lease alone cannot stop a
 * holder that was paused and does not know that its lease has ended.
 *
 * @see Kleppmann 2016, "How to do distributed locking"
 */
export class Fence {
  #highest: number

  /** @param highest the highest epoch so far, if the resource has stored it */
  constructor(highest = 0) {
    this.#highest = highest
  }

  get highest(): number {
    return this.#highest
  }

  /** @throws {StaleEpochError} when the epoch is below the highest one, or is not a safe integer */
  admit(epoch: number, what = 'request'): void {
    // After NaN, any other epoch would be admitted; after infinity, none.
    if (!Number.isSafeInteger(epoch) || epoch < this.#highest) throw new StaleEpochError(what, epoch, this.#highest)
    this.#highest = epoch
  }
}

/** A protocol whose messages include the epoch of their sender. */
export type Fenced<P> = {
  [K in keyof P]: P[K] extends (...args: infer A) => infer R ? (request: FencedRequest<A>) => R : never
}

export type FencedRequest<A extends readonly unknown[]> = [] extends A
  ? { readonly epoch: number; readonly payload?: A[0] }
  : { readonly epoch: number; readonly payload: A[0] }

/**
 * Puts a fence in front of an actor. Requests with an epoch below the highest one so far are rejected with
 * STALE_EPOCH.
 *
 * The highest epoch is lost when this actor stops. It is kept when the resource restarts.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function fenced<P>(resource: Actor<P>, options?: FencedOptions): Actor<Fenced<P>>
export function fenced(resource: Actor<AnyProtocol>, options: FencedOptions = {}): Actor<Fenced<Ended>> {
  checkActor('fenced', 'resource', resource)
  checkOptions('fenced', options, {
    highest: is.integer(0),
    supervise: is.objectWith('a strategy, such as oneForOne()', 'supervise'),
  })
  const token: Protocol<Fenced<Ended>> = { id: resource.id }
  const definition = actor(
    token,
    (ctx) => {
      const fence = new Fence(options.highest)
      const ref = ctx.spawn(resource, {
        name: 'resource',
        supervise: supervisionOf(resource, options.supervise),
      })
      ctx.watch(ref, '$ended', { epoch: 0 })
      return {
        $ended: () => ctx.stop(),
        unhandled: (name: string, request: unknown) => {
          try {
            const { epoch, payload } = opened(request)
            fence.admit(epoch, `"${name}"`)
            return relay(ctx, ref, name, payload)
          } catch (error) {
            return ctx.replyError(relayed(error))
          }
        },
      }
    },
    { supervise: alwaysResume },
  )
  return builtIn(definition)
}

export interface FencedOptions {
  /** The highest epoch so far, if the resource has stored it. Default 0. */
  readonly highest?: number
  /** The supervision of the resource. Default: its own, or it resumes after a failure. This actor stops when the resource does. */
  readonly supervise?: Supervision
}

interface Ended {
  $ended: () => void
}

/** Reads a request. One without an epoch counts as older than any other. */
function opened(request: unknown): { epoch: number; payload: unknown } {
  const { epoch, payload } = Object(request) as { epoch?: unknown; payload?: unknown }
  return { epoch: typeof epoch === 'number' ? epoch : -1, payload }
}

/** The epoch of a request is over, because another owner has a higher one. */
export class StaleEpochError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.StaleEpochError')
  override readonly name = 'StaleEpochError'
  readonly code = 'STALE_EPOCH'
  readonly epoch: number
  readonly current: number

  constructor(what: string, epoch: number, current: number) {
    super(`${what}: epoch ${epoch} is stale, the current epoch is ${current}; stop using the old epoch`)
    this.epoch = epoch
    this.current = current
  }
}
