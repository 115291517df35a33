import { toError } from '../../host/errors.ts'
import { Attempt } from '../../kernel/ask/attempt.ts'
import type { Peer } from '../../system/peers.ts'
import { Association } from '../peers/association.ts'
import type { Remoting } from '../remoting.ts'
import { type CertificateRefusal, CertificateRefusals } from '../transport/certificate-refusals.ts'
import { RefusedError } from '../transport/link-errors.ts'
import type { Link, Transport } from '../transport/transport.ts'
import type { VersionRange } from '../wire/dialect.ts'
import { Connection } from './connection.ts'
import {
  decodeGreeting,
  encodeGreeting,
  type Hello,
  linkTerms,
  misplaced,
  ONE_SECRET,
  OTHER_SECRET,
  peerOf,
  type Refusal,
  type RefusalCode,
  refusal,
  type Welcome,
} from './greeting.ts'
import { mayRetry, TOKEN_MS } from './retry.ts'

/** Refusals that anyone may send, or that say nothing of the run of a node. */
const UNPROVEN: ReadonlySet<string> = new Set<RefusalCode>(['secret', 'busy', 'denied', 'role', 'misdirected'])

/**
 * Dials other nodes. It introduces this node, and handles the welcome or the refusal. The other end is an `Acceptor`.
 */
export class Dialer {
  readonly #transport: Transport
  readonly #remoting: Remoting
  readonly #refusals: CertificateRefusals
  /** By address. */
  readonly #attempts = new Map<string, Promise<Peer>>()
  readonly #introducing = new Set<string>()
  /** By address, the server that has let this client in last, and the hash of its caller there. */
  readonly #letIn = new Map<string, { readonly uid: string; callerHash: string | undefined }>()
  /** The `session` of the welcomes of each server. */
  readonly #sessions = new WeakMap<Association, string | undefined>()
  /** By address, the uid of the wrong process that has answered there last. It is reported once. */
  readonly #strays = new Map<string, string>()
  /** The message of the last failed attempt; null once an attempt has succeeded. */
  lastFailure: string | null = null

  constructor(transport: Transport, remoting: Remoting) {
    this.#transport = transport
    this.#remoting = remoting
    this.#refusals = new CertificateRefusals(remoting.node.runtime.clock)
  }

  /** Leaves out the peers that have since connected directly from their side. */
  get certificateRefusals(): readonly CertificateRefusal[] {
    return this.#refusals.current.filter(({ address }) => {
      const known = this.#remoting.runs.book.byAddress(address)
      return !known?.connected || known.link!.connection.via !== null
    })
  }

  /** Whether a link to that address is being introduced. */
  isIntroducing(address: string): boolean {
    return this.#introducing.has(address)
  }

  /**
   * Makes one attempt per address at a time. Further calls for that address join it.
   *
   * @returns the peer, also if its own dial was faster, or if it is connected under another address
   */
  async dial(address: string): Promise<Peer> {
    const stopped = this.#remoting.stoppedError(address)
    if (stopped !== null) throw stopped
    const connected = this.#remoting.peerAt(address)
    if (connected !== null) return connected
    const underWay = this.#attempts.get(address)
    if (underWay !== undefined) return underWay
    const attempt = this.#attempt(address).finally(() => this.#attempts.delete(address))
    this.#attempts.set(address, attempt)
    attempt.then(
      () => (this.lastFailure = null),
      (thrown) => (this.lastFailure = toError(thrown).message),
    )
    return attempt
  }

  /**
   * Makes an attempt beside any other, which may wait on a broken link. Its link replaces a tunnel. A failure is only logged,
   * because the caller tries again until the peer has a direct link.
   *
   * @param tunnel is used instead of the transport
   */
  dialAgain(address: string, tunnel?: Link): void {
    const attempt = async (): Promise<void> => {
      const link = tunnel ?? (await this.#link(address))
      if (this.#introducing.has(address)) return link.close('normal', 'another connection is being established')
      this.#introducing.add(address)
      await this.#introduce(link, address, undefined).finally(() => this.#introducing.delete(address))
    }
    attempt().catch((error) => this.#remoting.node.logger('/').debug(`cannot connect to ${address}`, error))
  }

  async #attempt(address: string): Promise<Peer> {
    const { token } = this.#remoting.settings
    const credential = typeof token === 'function' ? await this.#token(token) : token
    const link = await this.#link(address)
    this.#introducing.add(address)
    const callerHash = this.#letIn.get(address)?.callerHash
    try {
      return await this.#introduce(link, address, credential)
    } catch (error) {
      // The next attempt of a client that has become another caller succeeds, so it does not wait.
      const livedMs = callerHash === this.#letIn.get(address)?.callerHash ? 0 : Number.POSITIVE_INFINITY
      // A duplicate is rejected because there is a link.
      if (!(error instanceof RefusedError && error.reason === 'duplicate'))
        this.#remoting.runs.backoff.ended(address, livedMs)
      throw error
    } finally {
      this.#introducing.delete(address)
    }
  }

  #token(read: () => string | undefined | Promise<string | undefined>): Promise<string | undefined> {
    const { timers } = this.#remoting.node
    return new Attempt().run(read, { timers, timeoutMs: TOKEN_MS, error: () => new Error('`token` timed out') })
  }

  async #link(address: string): Promise<Link> {
    const { node, settings } = this.#remoting
    const abort = new AbortController()
    const deadline = node.timers.after(settings.handshakeTimeoutMs, () => abort.abort())
    try {
      const link = await this.#transport.dial(address, abort.signal)
      this.#refusals.record(address, null)
      return link
    } catch (error) {
      this.#refusals.record(address, error)
      throw error
    } finally {
      deadline.cancel()
    }
  }

  #introduce(link: Link, address: string, token: string | undefined): Promise<Peer> {
    const { runs, introductions } = this.#remoting
    const stopped = this.#remoting.stoppedError(address)
    if (stopped !== null) {
      link.close('normal', stopped.message)
      return Promise.reject(stopped)
    }
    const known = runs.book.byAddress(address)
    if (known?.connected && known.link!.connection.via === null) {
      // The other side was faster. A hello that knows its link would replace that, and lose what is on its way.
      link.close('normal', 'the nodes are already connected')
      return Promise.resolve(known.peer)
    }
    const connection = new Connection(link, this.#remoting)
    const hello = {
      ...introductions.hello(known?.links.epoch ?? 0, connection.sureWire, token),
      ...(this.#isClient ? this.#lastVisit(address) : this.#remoting.reconciliation.helloTo(address)),
      ...(!this.#isClient && known?.peer.address === address && { seeks: address }),
    }
    return new Promise((resolve, reject) => {
      const onAnswer = (answer: Welcome | Refusal): Association | Error => {
        if (runs.isDropped(connection)) return new RefusedError(address, 'busy', 'this node has a new uid')
        if (answer.troupe === 'refusal') {
          const other = answer.code === 'duplicate' ? this.#otherName(address, answer.uid) : null
          if (other !== null) resolve(other.peer)
          return this.#refused(answer, address, known)
        }
        const opened = this.#welcomed(answer, hello, connection, address)
        if (opened instanceof Association) resolve(opened.peer)
        return opened
      }
      introduce(this.#remoting, connection, hello, onAnswer, reject)
    })
  }

  /** The fields of a hello by which a client returns to a server. */
  #lastVisit(address: string): Pick<Hello, 'down' | 'callerHash'> {
    const { uid = '', callerHash } = this.#letIn.get(address) ?? {}
    return { down: this.#remoting.runs.quarantine.has(uid) ? uid : '', ...(callerHash !== undefined && { callerHash }) }
  }

  #welcomed(welcome: Welcome, hello: Hello, connection: Connection, address: string): Association | Error {
    const { runs, introductions } = this.#remoting
    const own = introductions.self.uid
    const { uid, name, version, epoch } = welcome
    if (!introductions.understands(welcome)) return this.#mismatch({ min: version, max: version }, address)
    const stopped = this.#remoting.stoppedError(address)
    if (stopped !== null) return stopped
    if (uid === own) return new RefusedError(address, 'self', `${name} has the same uid as this node`)
    if (this.#isClient) this.#letInAt(address, welcome)
    const known = runs.book.byUid(uid)
    if (runs.quarantine.has(uid)) {
      // Behind a balancer, the hello has named another server. The next one makes this server start a new session.
      if (this.#isClient && hello.down !== uid) return new RefusedError(address, 'busy', `${name} has an old session`)
      if (this.#remoting.reconciliation.resolve(welcome, address))
        return new RefusedError(address, 'busy', `this node had marked ${name} as down`)
      const error = new RefusedError(address, 'quarantined', `this node has marked ${name} as down; restart ${name}`)
      // The server runs a release that cannot start a new session.
      if (this.#isClient) this.#emitRefused(address, error.reason, error.message)
      return error
    }
    // A peer that only dials has no address. One that is dialled under another name has its own as well.
    const peer = peerOf(welcome, welcome.address || address)
    if (runs.isOver(peer, connection)) return new RefusedError(address, 'busy', `${name} has restarted`)
    runs.book.answersAt(address, uid, peer.address)
    const terms = linkTerms(welcome, introductions.dialect, { epoch, dialler: own })
    if (known?.links.prefers(terms)) return new RefusedError(address, 'duplicate', 'the nodes are already connected')
    if (welcome.rules !== undefined) this.#remoting.checkMembership(peer, welcome.rules)
    const association = runs.open(peer, connection, terms)
    this.#sessions.set(association, welcome.session)
    this.#strays.delete(address)
    return association
  }

  /** Records a client's welcome. If that starts a session, the previous one ends, and the server no longer counts as down. */
  #letInAt(address: string, { uid, isNew, session, callerHash }: Welcome): void {
    const { book, quarantine } = this.#remoting.runs
    this.#letIn.set(address, { uid, callerHash })
    const known = book.byUid(uid)
    const hasSession = known !== null && this.#sessions.has(known)
    if (!isNew && !(hasSession && this.#sessions.get(known) !== session)) return
    if (hasSession) known.end('node-down')
    quarantine.lift(uid)
  }

  #refused(answer: Refusal, address: string, known: Association | null): Error {
    if (answer.code === 'protocol') return this.#mismatch(answer, address)
    const letIn = this.#letIn.get(address)
    if (answer.code === 'quarantined' && letIn !== undefined) letIn.callerHash = undefined
    if (answer.code === 'quarantined' && this.#remoting.reconciliation.resolve(answer, address)) {
      this.#emitRefused(address, answer.code, answer.message)
      return new RefusedError(address, 'busy', answer.message)
    }
    if (answer.code !== 'duplicate') {
      // A member that resumes after a pause gives up the healthy ones, and its advice to restart them is wrong.
      const isMutual =
        answer.code === 'quarantined' && !this.#isClient && this.#remoting.runs.quarantine.has(answer.uid)
      const mutual = 'the two nodes have marked each other as down; restart the one that was paused or partitioned'
      if (!this.#isKnownStray(answer, address, known))
        this.#emitRefused(address, answer.code, isMutual ? mutual : answer.message)
      if (answer.code === 'quarantined') this.#remoting.settings.judge.refusedBy(answer.uid)
      // A balancer or a stale name may lead to another process, whose refusal says nothing about the known one.
      const isAnonymous = !answer.uid && known?.peer.address === address
      const refusing = isAnonymous ? known : this.#remoting.runs.book.byUid(answer.uid)
      if (!UNPROVEN.has(answer.code)) refusing?.end(answer.code === 'stopping' ? 'left' : 'node-down')
    }
    return new RefusedError(address, answer.code, answer.message)
  }

  /** Records a refusal by another process than the one that was meant. @returns whether that process has refused there before */
  #isKnownStray({ code, uid }: Refusal, address: string, known: Association | null): boolean {
    const isStray = code === 'self' || (!this.#isClient && Boolean(uid) && known !== null && known.peer.uid !== uid)
    if (!isStray) return false
    if (this.#strays.get(address) === uid) return true
    this.#strays.set(address, uid)
    return false
  }

  #mismatch(theirs: VersionRange, address: string): Error {
    const error = this.#remoting.introductions.mismatch(theirs, address)
    this.#emitRefused(address, 'protocol', error.message)
    return error
  }

  get #isClient(): boolean {
    return this.#remoting.settings.role === 'client'
  }

  #emitRefused(address: string, code: string, message: string): void {
    // Only a new client gets what has changed since this one was let in.
    const isOver = this.#letIn.has(address) && code !== 'denied' && !mayRetry(new RefusedError(address, code, message))
    this.#remoting.emit({ type: 'link-refused', peer: address, code: isOver ? 'quarantined' : code, message })
  }

  /** Finds the association with a node that says it is connected. It is known under another address. */
  #otherName(address: string, uid: string): Association | null {
    const { book } = this.#remoting.runs
    const other = book.byUid(uid)
    if (!other?.connected) return null
    book.answersAt(address, uid, other.peer.address)
    return other
  }
}

/**
 * Introduces this node over a connection that it has dialled.
 *
 * @param onAnswer returns the association that gets all further frames, or the reason to close the link. It is called while the
 *   frame is delivered, so that no later frame is missed. A refusal without a proof has no text and no uid
 * @param onFailure gets that reason, or an earlier error; the link is closed
 */
function introduce(
  { cbor, settings }: Remoting,
  connection: Connection,
  hello: Hello,
  onAnswer: (answer: Welcome | Refusal) => Association | Error,
  onFailure: (error: Error) => void,
): void {
  const { guard } = settings
  const answered = (answer: Welcome | Refusal): void => {
    const next = onAnswer(answer)
    if (next instanceof Error) {
      connection.end('normal', next.message)
      onFailure(next)
    } else if (answer.troupe === 'welcome') {
      connection.open(next)
    }
  }
  const decoded = (bytes: Uint8Array): void => {
    const answer = decodeGreeting(cbor, bytes)
    if (answer.troupe !== 'welcome' && answer.troupe !== 'refusal') throw misplaced(answer, 'an answer')
    answered(answer)
  }
  if (guard === null) {
    connection.greet(settings.handshakeTimeoutMs, { frame: decoded, ended: onFailure, over: () => {} })
    connection.send(encodeGreeting(cbor, hello))
    return
  }
  const proofs = guard.dial()
  const proven = (bytes: Uint8Array): void => {
    const answer = decodeGreeting(cbor, bytes)
    if (answer.troupe === 'refusal') return void answered(unproven(answer, OTHER_SECRET))
    if (answer.troupe !== 'proven') throw misplaced(answer, 'a proof')
    if (proofs.accepts(answer)) decoded(answer.greeting)
    else answered(refusal('', 'secret', OTHER_SECRET, settings.dialect.versions))
  }
  const challenged = (bytes: Uint8Array): void => {
    const answer = decodeGreeting(cbor, bytes)
    if (answer.troupe === 'refusal') return void answered(unproven(answer, ONE_SECRET))
    if (answer.troupe !== 'challenge') throw misplaced(answer, 'a challenge')
    onFrame = proven
    connection.send(encodeGreeting(cbor, proofs.hello(bytes, encodeGreeting(cbor, hello))))
  }
  let onFrame = challenged
  connection.greet(settings.handshakeTimeoutMs, { frame: (bytes) => onFrame(bytes), ended: onFailure, over: () => {} })
  connection.send(proofs.challenge)
}

/** Removes uid and text of a refusal without a proof. It may still keep this node away. */
function unproven(answer: Refusal, why: string): Refusal {
  const { code } = answer
  if (code === 'protocol' || code === 'busy') return refusal('', code, 'the secret does not match', answer)
  return refusal('', 'secret', why, answer)
}
