/** Refs that a thread has got in its args or in a payload. Its proxy sends their messages. */

import { InvalidOptionError, toError } from '../host/errors.ts'
import type { ActorRef, AnyRef, Ref } from '../kernel/actor/ref.ts'
import { onAbort } from '../kernel/ask/abort-signals.ts'
import { refuse, relayed } from '../kernel/ask/ask-failure.ts'
import { askingFor, type Caller, callerOf, tellBy } from '../kernel/ask/caller.ts'
import { OfferError, type OfferFailureReason, type OfferOptions, PendingOffer } from '../kernel/ask/offer.ts'
import { type Envelope, nameOf, type Origin, originOf } from '../kernel/ask/origin.ts'
import type { CellHost, LocalTarget } from '../kernel/cell/cell-host.ts'
import { LocalRef } from '../kernel/cell/local-ref.ts'
import { type Call, conclude, type Outcome, PortOrigin, type RefAddress, type ToThread } from './messages.ts'
import { type Moved, movedWith, pack, unpack } from './payloads.ts'
import { isRefused } from './task.ts'

type Answer = Outcome | Extract<ToThread, { 0: 'offered' }>
type Post<Message> = (message: Message, moved?: Moved) => void

// The thread's side

export class OutsideRefs {
  readonly #host: CellHost
  readonly #post: Post<Call>
  readonly #abortOffer: (id: number) => void
  /** By id. The proxy answers each ask and offer, at the latest after its timeout. */
  readonly #asks = new Map<number, { readonly origin: Origin; readonly to: RefAddress }>()
  readonly #offers = new Map<number, (failure: OfferFailureReason | null) => void>()
  #lastId = 0

  constructor(host: CellHost, post: Post<Call>, abortOffer: (id: number) => void) {
    this.#host = host
    this.#post = post
    this.#abortOffer = abortOffer
  }

  readonly refTo = (to: RefAddress): AnyRef => {
    const ref: OutsideRef = new OutsideRef(this, to, {
      host: this.#host,
      path: to.path,
      uid: to.uid,
      capacity: Infinity,
      taken: 0,
      get ref() {
        return ref
      },
      enqueue: (envelope, payload) => this.#send(to, envelope, payload),
      offer: () => 'full',
      waitForRoom() {},
      addWatcher() {
        throw new InvalidOptionError('ctx.watch', 'ref', 'an actor of the same thread', to.path)
      },
      removeWatcher() {},
      fail() {},
      markKnown() {},
    })
    return ref
  }

  /** Only the proxy knows whether the message was queued before a timeout or an abort, so its answer settles the offer. */
  offer(ref: OutsideRef, name: string, payload: unknown, { timeoutMs, signal }: OfferOptions = {}): Promise<void> {
    const offer = new PendingOffer(ref, name, timeoutMs ?? this.#host.askTimeoutMs)
    try {
      const id = this.#call('offer', ref.to, name, payload, timeoutMs ?? null, null)
      const unlisten = signal && onAbort(signal, () => this.#abortOffer(id))
      this.#offers.set(id, (failure) => {
        unlisten?.()
        if (failure === null) offer.accept()
        else offer.reject(failure, failure === 'aborted' ? signal?.reason : undefined)
      })
    } catch (error) {
      offer.reject('not-serializable', error)
    }
    return offer.queued
  }

  answered(answer: Answer): void {
    const id = answer[1]
    if (answer[0] === 'offered') {
      this.#offers.get(id)!(answer[2])
      return void this.#offers.delete(id)
    }
    const { origin, to } = this.#asks.get(id)!
    this.#asks.delete(id)
    conclude(origin, answer, to, this.refTo)
  }

  /** @throws if the payload of a tell cannot be cloned */
  #send(to: RefAddress, envelope: Envelope, payload: unknown): true {
    const origin = originOf(envelope)
    const timeoutMs = origin?.remainingMs() ?? null
    const caller = callerOf(envelope)
    if (origin === null || timeoutMs === null) this.#call('tell', to, nameOf(envelope), payload, null, caller)
    else if (origin.begin()) {
      try {
        this.#asks.set(this.#call('ask', to, origin.message, payload, timeoutMs, caller), { origin, to })
      } catch (error) {
        origin.undelivered('not-serializable', toError(error))
      }
    }
    return true
  }

  /** @returns the id of the call */
  #call(
    kind: Call[0],
    to: RefAddress,
    name: string,
    payload: unknown,
    timeoutMs: number | null,
    caller: Caller | null,
  ): number {
    const id = ++this.#lastId
    const trace = this.#host.tracing?.save()
    this.#post([kind, id, to, name, pack(payload, outsideAddressOf), timeoutMs, trace, caller], movedWith(payload))
    return id
  }
}

class OutsideRef extends LocalRef<never> {
  readonly to: RefAddress
  readonly #refs: OutsideRefs

  constructor(refs: OutsideRefs, to: RefAddress, target: LocalTarget) {
    super(target)
    this.#refs = refs
    this.to = to
  }

  override offer(name: string, ...rest: readonly unknown[]): Promise<void> {
    const [payload, options] = rest as [unknown, OfferOptions | undefined]
    if (isRefused(name, options)) return super.offer(name, payload, options)
    return this.#refs.offer(this, name, payload, options)
  }

  override get id(): string {
    return this.to.id
  }

  override get address(): string {
    return this.to.address
  }
}

/** @throws {TypeError} for an actor of the thread's own system */
export function outsideAddressOf(ref: AnyRef): RefAddress {
  if (ref instanceof OutsideRef) return { ...ref.to }
  throw new TypeError('a ref to an actor inside a thread cannot leave it; use the ref that spawn has returned')
}

// The proxy's side

export function addressOf(ref: AnyRef): RefAddress {
  const [address, nodeUid, path, uid] = (ref as ActorRef<never>).toWire()
  return { id: ref.id, address, nodeUid, path, uid }
}

/** Sends the message of a thread, and posts the answer. @throws as `tell` does */
export function makeCall(
  call: Call,
  refTo: (address: RefAddress) => AnyRef,
  offers: Map<number, AbortController>,
  post: Post<Answer>,
): void {
  const [kind, id, to, name, parcel, timeoutMs, , caller] = call
  const ref = refTo(to) as Ref<Record<string, (payload: unknown) => unknown>>
  const payload = unpack(parcel, refTo)
  // Unlike `tell`, `deliver` reports a message that a full mailbox rejects.
  if (kind === 'tell') return void (ref as ActorRef<unknown>).deliver(name, payload, tellBy(caller, name))
  const options = timeoutMs === null ? {} : { timeoutMs: Math.max(1, timeoutMs) }
  if (kind === 'offer') {
    const abort = new AbortController()
    offers.set(id, abort)
    const answer = (failure: OfferFailureReason | null): void => {
      offers.delete(id)
      post(['offered', id, failure])
    }
    return void ref.offer(name, payload, { ...options, signal: abort.signal }).then(
      () => answer(null),
      (error) => answer(error instanceof OfferError ? error.reason : 'stopped'),
    )
  }
  const asker = new ThreadAsker(id, name, post)
  ref.ask(name, payload, askingFor(caller, options)).then(
    (value) => asker.settle(value),
    (error) => refuse(asker, relayed(error)),
  )
}

class ThreadAsker extends PortOrigin {
  readonly #post: Post<Answer>

  constructor(id: number, name: string, post: Post<Answer>) {
    super(id, name)
    this.#post = post
  }

  begin(): boolean {
    return true
  }

  remainingMs(): null {
    return null
  }

  protected addressOf(ref: AnyRef): RefAddress {
    return addressOf(ref)
  }

  protected end(outcome: Outcome, moved?: Moved): void {
    this.#post(outcome, moved)
  }
}
