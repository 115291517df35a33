import { MalformedFrameError } from '../../host/errors.ts'
import type { Caller, Revoked } from '../../kernel/ask/caller.ts'
import { type Peer, returnedUid } from '../../system/peers.ts'
import { type Admit, admitted, isRevoked } from '../clients/admission.ts'
import { callerHashOf, signInOf } from '../clients/sign-in.ts'
import type { RemotingSettings } from '../context.ts'
import type { Association } from '../peers/association.ts'
import type { Remoting } from '../remoting.ts'
import type { LinkRequest } from '../transport/transport.ts'
import { commonFeatures, commonVersion, versionRange } from '../wire/dialect.ts'
import type { Connection, GreetingHandler } from './connection.ts'
import {
  decodeGreeting,
  encodeGreeting,
  type Hello,
  helloOver,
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
import { type AcceptorProofs, clientUid, type Guard } from './proofs.ts'

const NO_CLIENT = 'a node cannot authenticate with a client secret'
const ONLY_CLIENTS = "this address accepts only clients; a node must dial the port of the other node's transport"
const REVOKED = 'the session was revoked; sign in again'
/** Refusals that the refusing node does not report. */
const UNREPORTED: ReadonlySet<RefusalCode> = new Set(['duplicate', 'self', 'misdirected'])
const OTHER_CALLER = 'the client is now signed in as another caller'

/** An accepted link whose other side has not been introduced yet. */
class Introduction implements GreetingHandler {
  readonly connection: Connection
  readonly #acceptor: Acceptor
  /** Null before the challenge of the other side, and without a secret. */
  proofs: AcceptorProofs | null = null
  readonly request: LinkRequest | null
  /** The start of `admit` in ms of the clock, and the revocations since. Null before that. */
  admission: { readonly sinceMs: number; readonly revoked: Revoked[] } | null = null

  constructor(connection: Connection, acceptor: Acceptor) {
    this.connection = connection
    this.request = connection.takeRequest()
    this.#acceptor = acceptor
  }

  frame(bytes: Uint8Array): void {
    this.#acceptor.greeted(this, bytes)
  }

  ended(): void {}

  over(): void {
    this.#acceptor.over(this)
  }
}

/** Accepts links. It lets the other side introduce itself, and answers with a welcome or a refusal. */
export class Acceptor {
  readonly #remoting: Remoting
  readonly #settings: RemotingSettings
  /** Links without an introduction, the oldest first. */
  readonly #pending = new Set<Introduction>()

  #lastWelcome: Welcome | null = null
  #welcomeFrame: Uint8Array = new Uint8Array(0)

  constructor(remoting: Remoting) {
    this.#remoting = remoting
    this.#settings = remoting.settings
  }

  accept(connection: Connection): void {
    const introduction = new Introduction(connection, this)
    this.#pending.add(introduction)
    connection.greet(this.#settings.handshakeTimeoutMs, introduction)
    if (this.#pending.size > this.#settings.maxPendingHandshakes) this.#closeOne()
  }

  /**
   * Closes the oldest link of the host with most of them. An honest node needs a few round trips, and is done before so
   * many others come from its host. A flood of links closes only links of its own host.
   */
  #closeOne(): void {
    const hosts = Array.from(this.#pending, ({ connection }) => hostOf(connection.peer))
    const counts = new Map<string, number>()
    for (const host of hosts) counts.set(host, (counts.get(host) ?? 0) + 1)
    const most = Math.max(...counts.values())
    const { connection } = [...this.#pending][hosts.findIndex((host) => counts.get(host) === most)]!
    this.#emitRefused(connection.peer, this.#anonymous('busy', 'too many handshakes were in progress'))
    this.#refuse(connection, this.#anonymous('busy', 'too many handshakes are in progress'))
  }

  over(introduction: Introduction): void {
    this.#pending.delete(introduction)
  }

  /** A running `admit` may have read the session before it was revoked. */
  revoke(revoked: Revoked, atMs: number): void {
    for (const { admission } of this.#pending)
      if (admission !== null && admission.sinceMs <= atMs) admission.revoked.push(revoked)
  }

  /** Handles a frame of a link that is not open yet. */
  greeted(by: Introduction, bytes: Uint8Array): void {
    const { guard } = this.#settings
    if (by.admission !== null) throw new MalformedFrameError('received a frame before the handshake was answered')
    if (guard === null) return void this.#introduced(by, bytes)
    if (by.proofs === null) return void this.#challenged(by, bytes, guard)
    const hello = decodeGreeting(this.#remoting.cbor, bytes)
    if (hello.troupe !== 'proven') throw misplaced(hello, 'a proof')
    if (!by.proofs.accepts(hello)) return void this.#reject(by, 'secret', OTHER_SECRET)
    this.#introduced(by, hello.greeting)
  }

  #challenged(by: Introduction, bytes: Uint8Array, guard: Guard): void {
    const theirs = decodeGreeting(this.#remoting.cbor, bytes)
    if (theirs.troupe === 'hello') {
      const { admit, clientSecrets } = this.#settings
      const needsNoSecret = theirs.role === 'client' && admit !== undefined && clientSecrets.length === 0
      return void (needsNoSecret ? this.#introduced(by, bytes) : this.#reject(by, 'secret', ONE_SECRET))
    }
    if (theirs.troupe !== 'challenge') throw misplaced(theirs, 'a challenge')
    if (commonVersion(theirs, this.#settings.dialect.versions) === null)
      return void this.#reject(by, 'protocol', 'no common protocol version')
    by.proofs = guard.accept(bytes)
    by.connection.send(by.proofs.challenge)
  }

  #introduced(by: Introduction, bytes: Uint8Array): void {
    const { cbor } = this.#remoting
    const hello = decodeGreeting(cbor, bytes)
    if (hello.troupe === 'challenge' && this.#settings.guard === null)
      return void this.#reject(by, 'secret', ONE_SECRET)
    if (hello.troupe !== 'hello') throw misplaced(hello, 'a hello')
    if (by.proofs?.isClient && hello.role !== 'client') return void this.#reject(by, 'secret', NO_CLIENT)
    const { admit } = this.#settings
    // Only browsers send an origin. A page must not bypass `admit` on a node without a secret.
    const isForClients = by.connection.isForClients || (admit !== undefined && by.request?.headers.origin !== undefined)
    if (hello.role !== 'client' && isForClients) this.#answer(hello, by, this.#anonymous('role', ONLY_CLIENTS))
    else if (hello.role === 'client' && admit !== undefined) void this.#admit(admit, hello, by)
    else this.#answer(hello, by, this.#refusalFor(hello, by.connection))
  }

  /** Runs `admit` before all other checks, whose refusals name this node. */
  async #admit(admit: Admit, hello: Hello, by: Introduction): Promise<void> {
    const { node, runs, revokedClients } = this.#remoting
    const { clock } = node.runtime
    const refuse = (code: RefusalCode, why: string): void => {
      if (this.#pending.has(by)) this.#answer(hello, by, this.#anonymous(code, why))
    }
    const isProven = isProvenClient(hello)
    const admission = { sinceMs: clock.now(), revoked: [] as Revoked[] }
    by.admission = admission
    const request = by.request ?? { headers: {}, url: '', address: hostOf(by.connection.peer) }
    const visitor = { ...request, token: hello.token }
    let caller: Caller | null
    try {
      caller = await admitted(node, admit, visitor)
    } catch (thrown) {
      node.threw('"admit" failed, so a client was refused', thrown)
      return refuse('busy', 'the server could not check the client; see its log')
    }
    if (caller === null) {
      // An `admit` that began before the revocation says nothing about the time after it.
      if (isProven && admission.revoked.length === 0) revokedClients.signedOut(hello.uid)
      return refuse('denied', 'the server did not admit this client; sign in, and connect again')
    }
    if ((caller.expiresAtMs ?? Number.POSITIVE_INFINITY) <= clock.wall())
      return refuse('denied', 'the session has expired; sign in, and connect again')
    if (!this.#pending.has(by)) return
    const signIn = signInOf(caller, visitor)
    const staysOut = isProven ? revokedClients.refuses(hello.uid, signIn) : revokedClients.has(hello.uid)
    if (staysOut) return refuse('denied', REVOKED)
    if (admission.revoked.some((revoked) => isRevoked(caller, revoked))) return refuse('busy', REVOKED)
    if (this.#remoting.clients.rates?.rejections.isEmpty(caller.id))
      return refuse('busy', 'this caller repeatedly exceeded its rate limit')
    const known = isProven ? runs.book.byClient(hello.uid) : null
    // Another user must not inherit the refs and the queued messages of the client.
    if (known?.session?.caller != null && known.session.caller.id !== caller.id) known.end('node-down')
    const hash = callerHashOf(hello.key ?? '', caller)
    // The page still shows the data of the previous caller. One refusal lets it react, on any server and after any time.
    const isOther = isProven && hello.callerHash !== undefined && hello.callerHash !== hash
    const refused =
      this.#refusalFor(hello, by.connection) ?? (isOther ? this.#anonymous('quarantined', OTHER_CALLER) : null)
    this.#answer(hello, by, refused, hash)
    if (refused === null) runs.book.byClient(hello.uid)?.session?.renew(caller, signIn, admission.sinceMs)
  }

  /** @param refused null for a welcome */
  #answer(hello: Hello, by: Introduction, refused: Refusal | null, callerHash?: string): void {
    if (refused === null) return void this.#welcome(hello, by, callerHash)
    if (!UNREPORTED.has(refused.code)) this.#emitRefused(hello.name, refused)
    this.#refuse(by.connection, refused, this.#sealed(by, encodeGreeting(this.#remoting.cbor, refused)))
  }

  /** Rejects the other side without telling the name or uid of this node. */
  #reject(by: Introduction, code: RefusalCode, why: string): void {
    const answer = this.#anonymous(code, why)
    this.#emitRefused(by.connection.peer, answer)
    this.#refuse(by.connection, answer)
  }

  /** @returns the frame of an answer; with a proof, if the other side has given one */
  #sealed({ proofs }: Introduction, answer: Uint8Array): Uint8Array {
    return proofs === null ? answer : encodeGreeting(this.#remoting.cbor, proofs.answer(answer))
  }

  #welcome(said: Hello, by: Introduction, callerHash: string | undefined): void {
    const { connection } = by
    const hello = helloOver(connection.sureWire, said)
    const { dialect, rules } = this.#settings
    const { runs, introductions } = this.#remoting
    if (hello.role === 'client' && hello.down === introductions.self.uid) this.#known(hello)?.end('node-down')
    const known = this.#known(hello)
    const uid =
      known?.peer.uid ?? (runs.quarantine.has(hello.uid) ? returnedUid(hello.uid, connection.number) : hello.uid)
    const epoch = Math.max(known?.links.epoch ?? 0, hello.epoch) + 1
    // The address that a client announces is never dialled.
    const isClient = hello.role === 'client'
    const peer = peerOf({ ...hello, uid }, isClient ? '' : hello.address)
    const { versions, features } = dialect
    const { messageBytes, frameBytes } = isClient ? this.#remoting.clientLimits : dialect
    const welcome = this.#encoded({
      troupe: 'welcome',
      version: commonVersion(hello, versions) ?? 0,
      features: commonFeatures(hello, features),
      messageBytes,
      frameBytes,
      ...this.#selfFor(hello),
      ...(isClient ? {} : { rules: rules ?? '' }),
      ...(isClient && known === null && { isNew: true }),
      ...(uid !== hello.uid && { session: uid }),
      ...(callerHash !== undefined && { callerHash }),
      ...this.#remoting.reconciliation.answerTo(hello),
      epoch,
    })
    if (!isClient) this.#remoting.checkMembership(peer, hello.rules ?? '')
    connection.endGreeting()
    // More frames follow at once: a new peer gets the list of registered actors.
    connection.gather()
    connection.send(this.#sealed(by, welcome))
    const terms = linkTerms(hello, dialect, { epoch, dialler: uid })
    connection.open(runs.open(peer, connection, terms), isClient ? frameBytes : null)
  }

  /** This node as the sender of a hello may see it. A caller gets neither its address nor its name, which is often that of its host. */
  #selfFor({ role }: Hello): Peer {
    const { introductions, clients } = this.#remoting
    const { self } = introductions
    const isCaller = role === 'client' && this.#settings.admit !== undefined
    return isCaller ? { ...self, name: 'the server', address: clients.aliasOf(self.address) } : self
  }

  /** The association with the sender of a hello. */
  #known({ role, uid }: Hello): Association | null {
    const { book } = this.#remoting.runs
    return role === 'client' ? book.byClient(uid) : book.byUid(uid)
  }

  /** Encodes a welcome. Most clients without a caller get the same one as the client before, and then the same frame. */
  #encoded(welcome: Welcome): Uint8Array {
    const last = this.#lastWelcome
    const isSame =
      last !== null &&
      last.uid === welcome.uid &&
      last.epoch === welcome.epoch &&
      last.features === welcome.features &&
      last.frameBytes === welcome.frameBytes &&
      last.version === welcome.version &&
      last.rules === welcome.rules &&
      last.isNew === welcome.isNew &&
      last.session === welcome.session &&
      last.callerHash === welcome.callerHash &&
      last.peerCount === welcome.peerCount &&
      last.clientCount === welcome.clientCount &&
      last.address === welcome.address
    if (!isSame) {
      this.#lastWelcome = welcome
      this.#welcomeFrame = encodeGreeting(this.#remoting.cbor, welcome)
    }
    return this.#welcomeFrame
  }

  #refuse(connection: Connection, answer: Refusal, frame = encodeGreeting(this.#remoting.cbor, answer)): void {
    connection.send(frame)
    connection.end('normal', answer.code)
  }

  #emitRefused(peer: string, { code, message }: Refusal): void {
    this.#remoting.emit({ type: 'link-refused', peer, code, message })
  }

  /** The reason to reject a hello. Null to accept it. */
  #refusalFor(hello: Hello, connection: Connection): Refusal | null {
    const { cluster, dialect } = this.#settings
    const { uid, name, address } = this.#selfFor(hello)
    if (commonVersion(hello, dialect.versions) === null) {
      const ours = versionRange(dialect.versions)
      return this.#refusal('protocol', `${name} speaks protocol ${ours}, ${hello.name} speaks ${versionRange(hello)}`)
    }
    // A misdirected dial must not replace a link, or join two clusters. It may repair the link of a peer.
    if (
      hello.role !== 'client' &&
      address !== '' &&
      (hello.seeks ?? address) !== address &&
      this.#known(hello)?.connected !== false
    ) {
      const why = `${hello.seeks} leads to ${name}, which advertises ${address}; if this lasts, check the name server`
      return this.#refusal('misdirected', why)
    }
    if (this.#remoting.runs.closed) return this.#refusal('stopping', `${name} is stopping`)
    if (hello.uid === uid) return this.#refusal('self', `${name} dialled itself`)
    if (hello.role !== 'client' && hello.address !== '' && hello.address === address) {
      const why = `${name} and ${hello.name} both advertise ${address}; give each node its own address`
      return this.#refusal('address', why)
    }
    if (hello.role === 'client' && !isProvenClient(hello)) {
      return this.#refusal('identity', `${hello.name} could not authenticate as client ${hello.uid}`)
    }
    if (hello.role === 'client' && connection.isScarce) {
      return this.#refusal('busy', `${name} has reached its maximum number of clients`)
    }
    if (hello.cluster !== cluster) {
      return this.#refusal('cluster', `${name} belongs to cluster "${cluster}", not "${hello.cluster}"`)
    }
    const conflict = this.#remoting.introductions.rules.conflictWith(hello)
    if (conflict !== null) {
      const { own, other } = conflict
      const why = `${name} has different membership options (${own}) than ${hello.name} (${other})`
      return this.#refusal('membership', `${why}; set the same values in \`membership\` on both`)
    }
    const { reconciliation } = this.#remoting
    if (reconciliation.yieldsTo(hello)) return this.#refusal('busy', `${name} is rejoining`)
    if (hello.role !== 'client' && this.#remoting.runs.quarantine.has(hello.uid)) {
      const wayOut = hello.down === undefined ? `; restart ${hello.name}, unless it rejoins by itself` : ''
      const why = `${name} has marked ${hello.name} as down${wayOut}`
      const { rules } = this.#settings
      const membership = rules === null ? {} : { rules }
      return { ...this.#refusal('quarantined', why), ...membership, ...reconciliation.answerTo(hello) }
    }
    // If the run still exists, it tries again over a younger connection.
    if (hello.role !== 'client' && this.#remoting.runs.isOver(hello, connection)) {
      return this.#refusal('busy', `${hello.name} has restarted`)
    }
    const known = this.#known(hello)
    // A client that has marked this node as down has also closed its link, whether or not this node has noticed.
    const isGivenUp = hello.role === 'client' && hello.down === uid
    if (!isGivenUp && known?.isUnknownTo(hello)) return this.#refusal('duplicate', 'the nodes are already connected')
    if (!known?.connected && uid < hello.uid && this.#remoting.dialer.isIntroducing(hello.address)) {
      // Both nodes dial at the same time, and the link of the node with the lower uid is kept. A refusal is right only
      // while that link is being introduced: a dial without an answer must not keep the other side away.
      return this.#refusal('duplicate', 'a connection in the opposite direction is being established')
    }
    return null
  }

  #refusal(code: RefusalCode, message: string): Refusal {
    return refusal(this.#remoting.introductions.self.uid, code, message, this.#settings.dialect.versions)
  }

  /** A refusal without the uid of this node. */
  #anonymous(code: RefusalCode, message: string): Refusal {
    return refusal('', code, message, this.#settings.dialect.versions)
  }
}

function isProvenClient({ key = '', uid }: Hello): boolean {
  return clientUid(key) === uid
}

/** The host that a link comes from. Each link has its own port. */
function hostOf(peer: string): string {
  return peer.replace(/:\d+$/, '')
}
