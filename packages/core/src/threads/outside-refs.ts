/** Refs that a thread has got in its args or in a payload. Its proxy sends their messages. */
import { refuse, relayed } from '../actor/ask/ask-failure.ts'
import { OfferError, type PendingOffer } from '../actor/ask/offer.ts'
import { type Head, nameOf, type Origin, originOf } from '../actor/ask/origin.ts'
import type { CellHost, LocalTarget } from '../actor/cell/cell-host.ts'
import { LocalRef } from '../actor/cell/local-ref.ts'
import type { ActorRef, AnyRef, Ref } from '../actor/ref.ts'
import { InvalidOptionError, toError } from '../errors.ts'
import { type Call, conclude, type Outcome, PortOrigin, type RefAddress, type ToThread } from './messages.ts'
import { type Moved, movedWith, pack, unpack } from './payloads.ts'

type Answer = Outcome | Extract<ToThread, { 0: 'offered' }>
type Post<Message> = (message: Message, moved?: Moved) => void

// The thread's side

export class OutsideRefs {
  readonly #host: CellHost
  readonly #post: Post<Call>
  /** By id. The proxy answers each ask and offer, at the latest after its timeout. */
  readonly #asks = new Map<number, { readonly origin: Origin; readonly to: RefAddress }>()
  readonly #offers = new Map<number, PendingOffer>()
  #lastId = 0

  constructor(host: CellHost, post: Post<Call>) {
    this.#host = host
    this.#post = post
  }

  readonly refTo = (to: RefAddress): AnyRef => {
    const ref: OutsideRef = new OutsideRef(to, {
      host: this.#host,
      path: to.path,
      uid: to.uid,
      capacity: Infinity,
      taken: 0,
      get ref() {
        return ref
      },
      enqueue: (head, payload) => this.#send(to, head, payload),
      offer: () => 'full',
      waitForRoom: (offer, payload) => this.#offer(to, offer, payload),
      addWatcher() {
        throw new InvalidOptionError('ctx.watch', 'ref', 'an actor of the same thread', to.path)
      },
      removeWatcher() {},
      fail() {},
      markKnown() {},
    })
    return ref
  }

  answered(answer: Answer): void {
    const id = answer[1]
    if (answer[0] === 'offered') {
      const [, , failure] = answer
      const offer = this.#offers.get(id)!
      this.#offers.delete(id)
      if (failure === null) offer.accept()
      else offer.reject(failure)
      return
    }
    const { origin, to } = this.#asks.get(id)!
    this.#asks.delete(id)
    conclude(origin, answer, to, this.refTo)
  }

  /** @throws if the payload of a tell cannot be cloned */
  #send(to: RefAddress, head: Head, payload: unknown): true {
    const origin = originOf(head)
    const timeoutMs = origin?.remainingMs() ?? null
    if (origin === null || timeoutMs === null) this.#call('tell', to, nameOf(head), payload, 0)
    else if (origin.begin()) {
      try {
        this.#asks.set(this.#call('ask', to, origin.message, payload, timeoutMs), { origin, to })
      } catch (error) {
        origin.undelivered('not-serializable', toError(error))
      }
    }
    return true
  }

  #offer(to: RefAddress, offer: PendingOffer, payload: unknown): void {
    try {
      this.#offers.set(this.#call('offer', to, offer.message, payload, offer.timeoutMs), offer)
      // Only the proxy knows whether the message was queued in time.
      offer.cancel()
    } catch (error) {
      offer.reject('not-serializable', error)
    }
  }

  /** @returns the id of the call */
  #call(kind: Call[0], to: RefAddress, name: string, payload: unknown, timeoutMs: number): number {
    const id = ++this.#lastId
    this.#post([kind, id, to, name, pack(payload, outsideAddressOf), Math.max(1, timeoutMs)], movedWith(payload))
    return id
  }
}

class OutsideRef extends LocalRef<never> {
  readonly to: RefAddress

  constructor(to: RefAddress, target: LocalTarget) {
    super(target)
    this.to = to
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
export function makeCall(call: Call, refTo: (address: RefAddress) => AnyRef, post: Post<Answer>): void {
  const [kind, id, to, name, parcel, timeoutMs] = call
  const ref = refTo(to) as Ref<Record<string, (payload: unknown) => unknown>>
  const payload = unpack(parcel, refTo)
  // Unlike `tell`, `deliver` reports a message that a full mailbox rejects.
  if (kind === 'tell') return void (ref as ActorRef<unknown>).deliver(name, payload, null)
  if (kind === 'offer')
    return void ref.offer(name, payload, { timeoutMs }).then(
      () => post(['offered', id, null]),
      (error) => post(['offered', id, error instanceof OfferError ? error.reason : 'stopped']),
    )
  const asker = new ThreadAsker(id, name, post)
  ref.ask(name, payload, { timeoutMs }).then(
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
