import type { Encoded } from '../../codec/encoded.ts'
import { MIN_UNDECODED_BYTES, type PlainBytes, plainBytesOf } from '../../codec/plain-bytes.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import type { DeadLetterReason } from '../../kernel/actor/dead-letter.ts'
import { type Caller, CallerTell } from '../../kernel/ask/caller.ts'
import { type OfferError, type OfferFailureReason, PendingOffer } from '../../kernel/ask/offer.ts'
import { type Envelope as LocalEnvelope, nameOf, type Origin, originOf } from '../../kernel/ask/origin.ts'
import { markReplied } from '../../kernel/ask/replied.ts'
import type { LocalTarget } from '../../kernel/cell/cell-host.ts'
import { onlyReads } from '../../kernel/cell/reads.ts'
import type { Session } from '../clients/session.ts'
import type { Association } from '../peers/association.ts'
import type { OpenLink } from '../peers/link.ts'
import { FromPeer } from '../peers/peer.ts'
import type { PeerScope } from '../peers/scope.ts'
import type { Remoting } from '../remoting.ts'
import { heldLimitsIn, isAbortable, tracksReads } from '../wire/ask-contexts.ts'
import { type Envelope, Kind, type To } from '../wire/envelopes.ts'
import { decodeBatch } from '../wire/read.ts'
import { hasCaller, readWithCaller } from '../wire/with-caller.ts'
import { AnswerRoute, failFromWire, RemoteReply } from './answers.ts'
import type { Account, CreditLedger } from './credit.ts'

/** Names that are no messages: methods of every object, and handlers with a special meaning. */
const RESERVED: ReadonlySet<string> = new Set([
  ...Object.getOwnPropertyNames(Object.prototype),
  'unhandled',
  'childFailed',
])

/** Messages of the runtime that a client may send: those of reliable delivery. */
const OF_DELIVERY: ReadonlySet<string> = new Set(['$hello', '$deliver', '$confirmed'])

/**
 * Handles the frames of one run of a peer: delivers messages to actors, and the rest to the parts of the association.
 */
export class Receiver {
  readonly #remoting: Remoting
  readonly #association: Association
  readonly #scope: PeerScope
  readonly #credit: CreditLedger
  /**
   * The receiver and the name of the last message, because messages come in bursts. Null when they may have changed.
   */
  #lastTo: number | null = null
  #lastTarget: LocalTarget | null = null
  #lastName: string | null = null

  constructor(remoting: Remoting, association: Association, scope: PeerScope, credit: CreditLedger) {
    this.#remoting = remoting
    this.#association = association
    this.#scope = scope
    this.#credit = credit
  }

  /** @throws {MalformedFrameError} to close the link */
  receive(frame: Uint8Array): void {
    const { link } = this.#association
    if (link === null) return
    const { taskContext, tracing } = this.#remoting.node
    const receive = (): void => this.#receive(frame, link)
    // The socket may have been opened within a request or a trace.
    taskContext.run(tracing === null ? receive : () => tracing.outside(receive))
    if (this.#association.link === link) this.#association.weigh()
  }

  #receive(frame: Uint8Array, link: OpenLink): void {
    link.heard(frame.length)
    this.#forgetTarget()
    for (const envelope of decodeBatch(frame, link.names.received, this.#acknowledged, link.isSure)) {
      // An envelope may end the link. Later ones are ignored.
      if (!link.isOpen) return
      const whole = link.whole(envelope)
      if (whole !== null) this.#handle(whole, link)
    }
    if (link.isOpen) link.frameEnds()
  }

  readonly #acknowledged = (number: number): void => this.#association.sender.log.acknowledged(number)

  #handle(envelope: Envelope, link: OpenLink): void {
    const { sender, watches, isDown } = this.#association
    if (isDown && !this.#mayFollowGoodbye(envelope)) return
    if (envelope[0] !== Kind.tell) this.#forgetTarget()
    switch (envelope[0]) {
      case Kind.tell:
        return void this.#deliver(envelope[1], envelope[2], envelope[3], null, false, envelope[4])
      case Kind.offer:
        return void this.#deliver(envelope[1], envelope[2], envelope[3], null, true)
      case Kind.ask:
        return void this.#ask(envelope, link)
      case Kind.reply:
        return void this.#reply(sender.askOf(envelope[1]), envelope[2])
      case Kind.failure: {
        const pending = sender.askOf(envelope[1])
        if (pending) failFromWire(pending, pending.targetInCause, envelope)
        return
      }
      case Kind.onlyReads:
        return void sender.onlyReads(envelope[1])
      case Kind.abort:
        return void link.route?.abortable.abort(envelope[1])
      case Kind.watch:
        return void this.#once(envelope[4], () => watches.watchedBy(envelope[1], envelope[2], envelope[3]))
      case Kind.unwatch:
        return void this.#once(envelope[2], () => watches.unwatchedBy(envelope[1]))
      case Kind.terminated:
        return void this.#once(envelope[3], () => this.#inOrder(() => watches.terminated(envelope[1], envelope[2])))
      case Kind.finishing:
        return void this.#once(envelope[1], () => this.#credit.finishing())
      case Kind.ping:
        return void link.asked()
      case Kind.pong:
        return
      case Kind.probe:
        return void link.probed()
      case Kind.receipt:
        link.receipt(envelope[1])
        return void sender.measured()
      case Kind.ahead:
        return void this.#deliverAhead(envelope[1], envelope[2], envelope[3], link)
      case Kind.relay:
      case Kind.relayed:
        return void this.#remoting.tunnels.receive(this.#association, envelope)
      case Kind.bye:
        return void this.#association.goodbye(envelope[1])
      case Kind.idle:
        return void this.#association.idleSaid(envelope[1])
      case Kind.waits:
        return void sender.waits(envelope[1])
      case Kind.room:
        return void sender.room(envelope[1], envelope[2], envelope[3], envelope[4])
      case Kind.credit:
        return void sender.credit(envelope[1], envelope[2], envelope[3])
      default:
        throw new MalformedFrameError('received a chunk of a message that is already complete')
    }
  }

  /**
   * A node that has said goodbye may still answer, and name its last ask. A page may still tell: it leaves within several listeners,
   * one after the other.
   */
  #mayFollowGoodbye([kind]: Envelope): boolean {
    if (kind === Kind.tell) return this.#scope.isStranger
    return kind === Kind.reply || kind === Kind.failure || kind === Kind.bye
  }

  /** Handles a system message, unless it has come over an earlier link. */
  #once(number: number | undefined, act: () => void): void {
    const { sender } = this.#association
    const isNew = sender.log.received(number)
    sender.acknowledge()
    if (isNew) act()
  }

  /** A notice must not overtake messages that wait for `allow`. */
  #inOrder(task: () => void): void {
    const { session } = this.#association
    if (session === null) task()
    else session.inOrder(task)
  }

  #reply(pending: Origin | null, encoded: Encoded): void {
    if (pending === null) return
    const { isStranger, resolveRef } = this.#scope
    const plain = pending.acceptsUndecoded === true && !isStranger ? plainBytesOf(encoded) : null
    pending.settle(plain ?? this.#remoting.cbor.decodePart(encoded, resolveRef, isStranger))
  }

  /** The payload of a member in its bytes, if its actor does not read it. */
  #undecoded(to: To, name: string, encoded: Encoded): PlainBytes | null {
    if (encoded.end - encoded.start < MIN_UNDECODED_BYTES || typeof to !== 'number' || this.#scope.isStranger)
      return null
    if (this.#targetOf(to)?.acceptsUndecoded?.(name) !== true) return null
    return plainBytesOf(encoded)?.compacted() ?? null
  }

  #ask(envelope: Extract<Envelope, readonly [typeof Kind.ask, ...unknown[]]>, link: OpenLink): void {
    const [, to, name, encoded, correlation, ttlMs, contexts] = envelope
    const { clock } = this.#remoting.node.runtime
    if (correlation > link.lastAsk) link.lastAsk = correlation
    link.route ??= new AnswerRoute(this.#remoting, this.#association, link, this.#scope.note)
    const target = this.#targetOf(to)
    const isTracked = contexts !== undefined && !this.#scope.isStranger && tracksReads(contexts)
    if (isTracked && target !== null && onlyReads(target.ref, name))
      this.#association.sender.answer([Kind.onlyReads, correlation], 0, null)
    const origin = new RemoteReply(target ?? this.#scope.nameOf(to), name, link.route, clock, correlation, ttlMs)
    if (contexts !== undefined && isAbortable(contexts)) link.route.abortable.add(correlation, origin)
    this.#deliver(to, name, encoded, origin, false, contexts)
  }

  #deliver(
    to: To,
    name: string,
    encoded: Encoded,
    origin: RemoteReply | null,
    isOffered: boolean,
    contexts?: Encoded,
  ): void {
    const { node, cbor, traffic } = this.#remoting
    const { session } = this.#association
    if (origin !== null || typeof to === 'number') traffic.received++
    if (session !== null) return void this.#screen(session, to, name, encoded, origin, isOffered)
    const plain = isOffered ? null : this.#undecoded(to, name, encoded)
    let payload = plain ?? cbor.decodePart(encoded, this.#scope.resolveRef, this.#scope.isStranger)
    const { objects } = plain ?? cbor
    const sizeBytes = encoded.end - encoded.start
    const account = typeof to === 'number' ? this.#credit.received(to, sizeBytes) : null
    let sent: LocalEnvelope = origin ?? (plain === null ? name : new CallerTell(name, null))
    // Strangers may neither name a caller nor fill the records of traces.
    const trusted = contexts === undefined || this.#scope.isStranger ? undefined : contexts
    if (trusted !== undefined && origin !== null) origin.heldLimits = heldLimitsIn(trusted)
    if (trusted !== undefined && hasCaller(name, trusted)) {
      let caller: Caller
      ;[caller, name, payload] = readWithCaller(payload)
      sent = envelopeBy(caller, name, origin)
    }
    const isMessage = this.#isMessage(name)
    const target = isMessage ? this.#targetOf(to) : null
    const local =
      trusted === undefined || node.tracing === null
        ? sent
        : node.tracing.arrived(
            sent,
            target ?? { path: this.#scope.nameOf(to) },
            trusted.bytes.subarray(trusted.start, trusted.end),
          )
    if (isOffered && account !== null) this.#credit.offerArrived(account, target)
    if (target === null) {
      this.#noTarget(isMessage, to, name, payload, originOf(local))
      this.#dropped(account, isOffered, sizeBytes, objects)
    } else if (account !== null) this.#enqueue(target, local, payload, isOffered, account, sizeBytes, objects)
    // Services of the runtime get the uid of the sending node with each message.
    else if (!target.enqueue(local, new FromPeer(this.#scope.peerUid, payload)))
      node.undelivered('mailbox-full', target.path, name, payload, originOf(local))
  }

  #deliverAhead(to: number, name: string, encoded: Encoded, link: OpenLink): void {
    if (link.meter === null) throw new MalformedFrameError('unknown envelope kind')
    const { node, cbor, traffic } = this.#remoting
    traffic.received++
    const payload = cbor.decodePart(encoded, this.#scope.resolveRef, false)
    const isMessage = this.#isMessage(name)
    const target = isMessage ? this.#targetOf(to) : null
    if (target === null) this.#noTarget(isMessage, to, name, payload, null)
    else if (!target.enqueue(name, payload)) node.undelivered('mailbox-full', target.path, name, payload, null)
  }

  /** Delivers a client's message with its caller, if it is within the rate limit and passes the rules of `expose`. */
  #screen(
    session: Session,
    to: To,
    name: string,
    encoded: Encoded,
    origin: RemoteReply | null,
    isOffered: boolean,
  ): void {
    const { node, cbor } = this.#remoting
    const sizeBytes = encoded.end - encoded.start
    const account = typeof to === 'number' ? this.#credit.received(to, sizeBytes) : null
    const isMessage = this.#isMessage(name)
    const target = isMessage ? this.#targetOf(to) : null
    const relay = target === null ? null : this.#remoting.clients.access.relayOf(target)
    const isPoll = origin !== null && relay?.poll === name
    if (isOffered && account !== null) this.#credit.offerArrived(account, target)
    const drop = (objects: number): void => this.#dropped(account, isOffered, sizeBytes, objects)
    const reject = (error: Error, payload: unknown): void => {
      if (origin === null) session.notify(error)
      else origin.fail(markReplied(error), 'refused')
      node.undelivered('denied', target?.path ?? this.#scope.nameOf(to), name, payload, null)
    }
    // A flood is not even decoded.
    const excess = session.limit(isPoll, sizeBytes)
    if (excess !== null) {
      reject(excess, undefined)
      return void session.withhold(() => drop(0))
    }
    const payload = cbor.decodePart(encoded, this.#scope.resolveRef, true)
    const { objects } = cbor
    if (target === null || account === null || this.#credit.isFullFor(account.to)) {
      if (target === null) this.#noTarget(isMessage, to, name, payload, origin)
      else node.dropped('mailbox-full', this.#scope.nameOf(to), name, payload, origin)
      return void drop(objects)
    }
    const local = session.caller === null ? (origin ?? name) : envelopeBy(session.caller, name, origin)
    const sent = { name, payload }
    const stopsWaiting = this.#credit.waits(account, sizeBytes, objects)
    session.screen(target, relay, sent, (verdict) => {
      stopsWaiting()
      if (verdict.error !== undefined) {
        reject(verdict.error, payload)
        return void drop(objects)
      }
      if (isPoll) session.guard(origin, target, relay, sent)
      this.#enqueue(target, local, verdict.payload, isOffered, account, sizeBytes, objects)
    })
  }

  #dropped(account: Account | null, isOffered: boolean, sizeBytes: number, objects: number): void {
    if (account === null) return
    if (isOffered) this.#credit.offerEnded(account)
    this.#credit.queued(account, sizeBytes, objects, null, false)
  }

  #enqueue(
    target: LocalTarget,
    local: LocalEnvelope,
    payload: unknown,
    isOffered: boolean,
    account: Account,
    sizeBytes: number,
    objects: number,
  ): void {
    const hasRoom = !this.#credit.isFullFor(account.to)
    if (hasRoom && isOffered) return void this.#offer(target, local, payload, account, sizeBytes, objects)
    if (isOffered) this.#credit.offerEnded(account)
    const isKept = hasRoom && target.enqueue(local, payload)
    if (!isKept) this.#remoting.node.dropped('mailbox-full', target.path, nameOf(local), payload, originOf(local))
    this.#credit.queued(account, sizeBytes, objects, target, isKept)
  }

  /** Queues a message once there is room for it. Waiting messages count, and there is no credit for more. */
  #offer(
    target: LocalTarget,
    local: LocalEnvelope,
    payload: unknown,
    account: Account,
    sizeBytes: number,
    objects: number,
  ): void {
    const { node } = this.#remoting
    const name = nameOf(local)
    const ended = (isKept: boolean): void => {
      this.#credit.offerEnded(account)
      this.#credit.queued(account, sizeBytes, objects, target, isKept)
    }
    const refused = (reason: OfferFailureReason): void => {
      node.undelivered(reason as DeadLetterReason, target.path, name, payload, null)
      ended(false)
    }
    const obstacle = target.offer(local, payload)
    if (obstacle === null) return void ended(true)
    if (obstacle !== 'full') return void refused(obstacle)
    const offer = new PendingOffer(target.ref, name, Number.POSITIVE_INFINITY)
    offer.isPromised = true
    const stopsWaiting = this.#credit.waits(account, sizeBytes, objects)
    offer.queued.finally(stopsWaiting).then(
      () => ended(true),
      (error: OfferError) => refused(error.reason),
    )
    target.waitForRoom(offer, payload, local)
  }

  #isMessage(name: string): boolean {
    if (name === this.#lastName) return true
    if (RESERVED.has(name)) return false
    // These messages control an actor, such as the targets of a balancer. A client could make itself a target, and read
    // the asks of others.
    if (name.startsWith('$') && this.#scope.isStranger && !OF_DELIVERY.has(name)) return false
    this.#lastName = name
    return true
  }

  #targetOf(to: To): LocalTarget | null {
    if (to === this.#lastTo) return this.#lastTarget
    const target = this.#scope.local(to)
    if (typeof to === 'number') {
      this.#lastTo = to
      this.#lastTarget = target
    }
    return target
  }

  /** A tell is logged if the stop of this node has ended its receiver. */
  #noTarget(isMessage: boolean, to: To, name: string, payload: unknown, origin: Origin | null): void {
    const { node } = this.#remoting
    const reason = !isMessage ? 'unhandled' : typeof to === 'string' ? 'not-found' : 'stale-ref'
    if (reason === 'stale-ref' && node.isStopping) node.dropped(reason, this.#scope.nameOf(to), name, payload, origin)
    else node.undelivered(reason, this.#scope.nameOf(to), name, payload, origin)
  }

  /** Actors may end between two frames, so the next target is looked up again. */
  #forgetTarget(): void {
    this.#lastTo = null
    this.#lastTarget = null
  }
}

/** The envelope of a message with a caller. */
function envelopeBy(caller: Caller, name: string, origin: RemoteReply | null): LocalEnvelope {
  if (origin === null) return new CallerTell(name, caller)
  origin.caller = caller
  origin.message = name
  return origin
}
