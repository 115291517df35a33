import { MalformedFrameError } from '../../host/errors.ts'
import type { DeadLetterReason } from '../../kernel/actor/dead-letter.ts'
import type { Peer } from '../../system/peers.ts'
import { Session } from '../clients/session.ts'
import { Detour } from '../detours/detour.ts'
import type { Connection } from '../handshake/connection.ts'
import type { LinkTerms } from '../handshake/greeting.ts'
import type { Answer } from '../inbound/answers.ts'
import { CreditLedger } from '../inbound/credit.ts'
import { Receiver } from '../inbound/receiver.ts'
import type { OutgoingMessage, Question } from '../outbound/messages.ts'
import { Sender } from '../outbound/sender.ts'
import type { Remoting } from '../remoting.ts'
import { CLIENT_BUDGET_BYTES, NODE_BUDGET_BYTES, TRIFLE_BYTES } from '../wire/budget.ts'
import { DIALECT, LARGE_PORTIONS, NODE_FEATURES, SMALL_PORTIONS } from '../wire/dialect.ts'
import { IdleClosing } from './idle.ts'
import { LinkHistory, OpenLink } from './link.ts'
import { PeerScope } from './scope.ts'
import { RemoteWatches } from './watches.ts'

/** Another link has replaced this one, so its end is no loss. */
const SUPERSEDED = 'superseded'
/** Both sides have agreed to close the link. */
const IDLE = 'idle'

/** Approximate memory of a client whose link is lost, in bytes. It counts, because many clients never return. */
const LOST_CLIENT_BYTES = 10 * 1024

/** The budget for a client while all clients together use more than half of their memory. A burst must not get clients closed. */
const SCARCE_BUDGET_BYTES = 8 * 1024 * 1024

/**
 * One run of a peer: at most one open connection, and what outlives it. When that is lost, sent asks fail at once,
 * unsent messages wait, and system messages are sent again until they are acknowledged.
 */
export class Association {
  peer: Peer
  /** When this run was first heard of, in ms of the clock. */
  readonly sinceMs: number
  readonly links: LinkHistory
  readonly sender: Sender
  readonly watches: RemoteWatches
  readonly receiver: Receiver
  /** Set for a client of a node that has callers, rules or a rate limit. */
  session: Session | null = null
  readonly #remoting: Remoting
  /** Limits the actors and refs that the peer may use here. */
  readonly #scope: PeerScope
  readonly #credit: CreditLedger
  #link: OpenLink | null = null
  /** Null if the link stays open while it is idle. */
  #idleClosing: IdleClosing | null = null
  /** Whether the last link was closed as idle, and no other is needed yet. */
  #isIdle = false
  /** Null until a member has needed one. */
  #detour: Detour | null = null
  #down = false
  #hasFailedDial = false
  /** Ends the wait of {@link leave}. */
  #parted: (() => void) | null = null

  /** @param lastMet number of the last connection before this run was heard of */
  constructor(remoting: Remoting, peer: Peer, lastMet: number) {
    this.#remoting = remoting
    this.sinceMs = remoting.node.runtime.clock.now()
    this.links = new LinkHistory(lastMet)
    this.peer = peer
    this.#scope = new PeerScope(remoting, peer)
    this.#credit = new CreditLedger(
      remoting.node,
      () => this.sender.creditDue(),
      () => this.sender.probeCycle(),
    )
    this.sender = new Sender(remoting, this, this.#scope, this.#credit)
    this.watches = new RemoteWatches(this.sender, this.#scope.local)
    this.receiver = new Receiver(remoting, this, this.#scope, this.#credit)
  }

  /** Null without a connection. */
  get link(): OpenLink | null {
    return this.#link
  }

  get connected(): boolean {
    return this.#link !== null
  }

  /** Whether an ask may still be answered over the open link. */
  get awaitsAnswers(): boolean {
    return this.#link !== null && this.sender.hasOpenAsks
  }

  /** Number and payload bytes of waiting user messages. */
  get queued(): { readonly messages: number; readonly bytes: number } {
    return this.sender.queued
  }

  /** Whether a dialler that knows `epoch` links does not know the present one. */
  isUnknownTo({ epoch }: { readonly epoch: number }): boolean {
    if (this.#link === null || epoch >= this.links.epoch) return false
    // If it dialled that one itself, the welcome is lost, and so is the link.
    return this.links.terms.dialler !== this.peer.uid || epoch === 0
  }

  /** Whether the peer is being dialled, or has a link. Otherwise its link was closed as idle. */
  get isWanted(): boolean {
    return !this.#isIdle
  }

  get isDown(): boolean {
    return this.#down
  }

  /** Whether the first attempt to connect is in progress. */
  get isConnecting(): boolean {
    return this.links.epoch === 0 && !this.#hasFailedDial && !this.#down && this.peer.address !== ''
  }

  /** The maximum of unhandled messages to the peer, in bytes. */
  get budgetBytes(): number {
    const { settings, clientMemory } = this.#remoting
    if (this.peer.role === 'client') return clientMemory.isScarce ? SCARCE_BUDGET_BYTES : CLIENT_BUDGET_BYTES
    return settings.role === 'client' ? CLIENT_BUDGET_BYTES : NODE_BUDGET_BYTES
  }

  get isUnreachable(): boolean {
    return this.#link === null && this.links.epoch === 0 && this.peer.address === ''
  }

  // The connection

  /** Takes over an open connection. */
  attach(connection: Connection, terms: LinkTerms, peer: Peer): void {
    this.#detach(SUPERSEDED)
    this.peer = peer
    this.links.begins(terms, connection.number)
    this.#scope.introduced(peer)
    const { clientLimits, clientLoad } = this.#remoting
    if (peer.role === 'client') this.#credit.countWith(clientLoad)
    if (peer.role === 'client' && this.#remoting.screensClients) this.session ??= new Session(this.#remoting, this)
    const { messageBytes } = peer.role === 'client' ? clientLimits : DIALECT
    const { node, settings } = this.#remoting
    const hasClient = peer.role === 'client' || settings.role === 'client'
    const features = hasClient ? terms.features & ~NODE_FEATURES : terms.features
    const link = new OpenLink(this.#remoting, this, connection, features, messageBytes)
    this.#link = link
    if (connection.via !== null) this.#detour ??= new Detour(this.#remoting, this)
    this.#detour?.connected(connection.via)
    link.measure()
    // Either side must be able to dial again.
    const mayClose = this.#remoting.isTableMember(peer) && peer.address !== '' && node.address !== ''
    this.#idleClosing = mayClose ? new IdleClosing(this, link, node.runtime.clock, settings.idleLinkMs!) : null
    this.#isIdle = false
    this.#remoting.emit({ type: 'peer-up', peer })
    // A listener may have ended the association.
    if (this.#link !== link) return
    this.sender.open(link, terms, peer.role === 'client' ? SMALL_PORTIONS : LARGE_PORTIONS)
  }

  /** Looks for a way through a third member, while the peer is dialled. */
  seekDetour(): void {
    if (this.#remoting.settings.rules === null || this.peer.address === '') return
    this.#detour ??= new Detour(this.#remoting, this)
    this.#detour.wanted()
  }

  /** Writes an answer into the next frame. @returns false if it has to be encoded first, or if `link` is lost */
  answerNow(link: OpenLink, correlation: number, value: unknown, question: Question): boolean {
    return link === this.#link && this.sender.answerNow(correlation, value, question)
  }

  /** Queues an answer for the link of its ask. On a later link nobody waits for it. */
  answer(link: OpenLink, answer: Answer, sizeBytes: number, question: Question): void {
    if (link !== this.#link) return void this.#lateReply(question, link.endedMs)
    this.sender.answer(answer, sizeBytes, question)
    this.weigh()
  }

  /** Called at each heartbeat. */
  beat(): void {
    this.sender.beat()
    this.weigh()
    if (this.#link !== null) this.#idleClosing?.beat()
  }

  /** Keeps the link open, or opens one again after the last was closed as idle. */
  want(): void {
    this.#idleClosing?.keep()
    if (!this.#isIdle || this.#down) return
    this.#isIdle = false
    this.#remoting.runs.wantConnection(this)
  }

  /** @throws {MalformedFrameError} on a link that never closes as idle */
  idleSaid(frames: number): void {
    if (this.#idleClosing === null) throw new MalformedFrameError('unknown envelope kind')
    this.#idleClosing.received(frames)
  }

  /** Both sides have agreed that the link is idle. Watches and the order of messages outlive it. */
  closeIdle(): void {
    this.#detach(IDLE)
    this.#detour?.stop()
    this.#isIdle = true
    this.#remoting.emit({ type: 'peer-idle', peer: this.peer })
    if (!this.sender.isIdle) this.want()
  }

  drained(): void {
    this.#link?.drained()
    this.sender.drained()
    this.weigh()
  }

  /** The connection has ended, or the other side is silent, or accepts nothing. */
  closed(connection: Connection, why: string): void {
    if (connection !== this.#link?.connection) return
    // After a goodbye of either side, the end of the link is no loss.
    const isParting = this.#down || this.#parted !== null
    this.#detach(why)
    if (isParting) return
    this.sender.outage()
    this.#remoting.emit({ type: 'peer-lost', peer: this.peer, why })
    // A listener may have ended the association.
    if (this.#down) return
    this.#remoting.runs.wantConnection(this)
    this.weigh()
  }

  /** @see whenSilent */
  whenSilent(limitMs: number, listener: () => void): () => void {
    if (this.#link !== null) return this.#link.whenSilent(limitMs, listener)
    listener()
    return () => {}
  }

  /** An attempt to connect has failed: unsent asks and offers fail without waiting for the next one. */
  unreachable(): void {
    this.#hasFailedDial = true
    this.sender.unreachable()
  }

  #detach(why: string): void {
    const link = this.#link
    if (link === null) return
    this.#link = null
    if (this.#down) this.session?.end()
    this.#parted?.()
    if (why !== SUPERSEDED && why !== IDLE) this.#remoting.runs.linkEnded(this, link.ageMs)
    link.end(why)
    link.route?.ended()
    const { messages, questions } = this.sender.linkLost()
    for (const question of questions) this.#lateReply(question, link.endedMs)
    this.sender.abandonAsks()
    for (const message of messages) if (message.pending === null) this.undelivered('link-lost', message)
  }

  /** The grace period has ended without a connection. */
  giveUp(): void {
    // It was never connected, so no death is reported, and it may still start.
    if (this.links.epoch === 0 && !this.watches.watching) this.#end('unreachable', false)
    else this.end('node-down', this.#adviceAfterGrace())
  }

  /** Members and clients have their own reports. */
  #adviceAfterGrace(): string | undefined {
    const { role, rules, disconnectGraceMs } = this.#remoting.settings
    if (role === 'client' || this.peer.role === 'client' || rules !== null) return undefined
    const what = `node ${this.peer.name || this.peer.address} was unreachable for ${disconnectGraceMs} ms, and is marked as down`
    return `${what}. If it is still running, one of the two rejoins at their next connection, or they log why not. To wait longer, raise disconnectGraceMs`
  }

  undelivered(reason: DeadLetterReason, { target, name, payload, pending }: OutgoingMessage): void {
    this.#remoting.node.dropped(reason, target.toString(), name, payload, pending)
  }

  /** The peer has too many unacknowledged system messages. */
  fellBehind(messages: number): void {
    if (this.#down) return
    this.#remoting.emit({ type: 'system-backlog', peer: this.peer, messages })
    this.end('node-down')
  }

  /** Too many bytes of answers wait for the peer. */
  answersOverflow(): void {
    if (this.#link !== null)
      this.closed(this.#link.connection, 'the queue of replies to the peer exceeded its size limit')
  }

  /** Ends this run of the peer for good, and tells all who wait for it. */
  end(reason: 'node-down' | 'node-restarted' | 'left', advice?: string): void {
    if (this.#down) return
    this.#detach(reason)
    this.#over(reason, advice)
  }

  #over(reason: 'node-down' | 'node-restarted' | 'left', advice?: string): void {
    this.#end('node-down', true)
    this.watches.end(reason === 'left' ? 'node-down' : reason)
    this.weigh()
    if (this.#parted !== null) return
    this.#remoting.emit({ type: 'peer-down', peer: this.peer, reason, ...(advice === undefined ? {} : { advice }) })
  }

  #end(reason: 'node-down' | 'unreachable', forGood: boolean): void {
    this.#down = true
    this.#detour?.stop()
    if (this.#link === null) this.session?.end()
    this.#remoting.runs.forget(this, forGood)
    this.sender.end(reason)
  }

  /**
   * Sends a goodbye, so the peer does not wait for this node to return. Resolves when the peer has answered with its own: all
   * that it sent before has arrived then, and its asks have been refused. A lost connection would leave them in doubt.
   */
  async leave(): Promise<void> {
    const { promise: parted, resolve } = Promise.withResolvers<void>()
    this.#parted = resolve
    this.sender.leave()
    this.#detour?.stop()
    // For this node the peer is gone already.
    this.#remoting.runs.forget(this, true)
    this.#remoting.emit({ type: 'peer-down', peer: this.peer, reason: 'left' })
    if (this.#link !== null) await parted
    this.sender.beforeClose(null)
    this.end('left')
  }

  /** Ends {@link leave} if the peer has not returned the goodbye. A stalled peer learns later which asks were not received. */
  endLeave(): void {
    if (this.#link !== null) this.sender.beforeClose(this.#link.lastAsk)
    this.end('left')
  }

  /**
   * A goodbye has arrived. Nothing is sent to that node any more. Its last answers may still come before it closes the link.
   *
   * @param lastAsk set if that node has stopped reading: see {@link endLeave}
   */
  goodbye(lastAsk?: number): void {
    if (this.#parted !== null) this.#parted()
    else if (!this.#down) {
      this.sender.leave()
      this.#over('left')
    }
    if (lastAsk === undefined) return
    this.sender.failUnreceived(lastAsk)
    this.#detach('left')
  }

  // Memory for a client

  /** A message was queued. It counts only if the link does not take it, or in a burst, as most leave at the end of the turn. */
  queuedMore(): void {
    if (this.#link === null || this.#link.isFull || this.sender.keptBytes > TRIFLE_BYTES) this.weigh()
  }

  /** Closes this client: all clients together use too much memory, and it uses most. Only its end frees that. */
  overLimit(): void {
    this.expel('the memory limit for clients was exceeded, and this client uses the most memory')
  }

  /** Closes the connection of a client, and marks the client as down. */
  expel(why: string): void {
    if (this.#link !== null) {
      this.#detach(why)
      this.#remoting.emit({ type: 'peer-lost', peer: this.peer, why })
    }
    this.end('node-down')
  }

  /** Payloads that this client and others wait for, in bytes. They are kept once. */
  get sharedBytes(): number {
    return this.sender.sharedBytes
  }

  /** Reports the memory that is used for this client. */
  weigh(): void {
    if (this.peer.role !== 'client') return
    const linkBytes = this.#link?.heldBytes ?? LOST_CLIENT_BYTES
    const heldBytes = this.sender.keptBytes + this.watches.heldBytes + linkBytes
    this.#remoting.clientMemory.keeps(this, this.#down ? 0 : heldBytes)
  }

  /** Reports an answer whose asker lost its connection at `endedMs`. */
  #lateReply({ target, message }: Question, endedMs: number): void {
    this.#remoting.node.answeredLate(target, message, endedMs)
  }
}

/** Share of the memory that is freed in addition. */
const SPARE_SHARE = 1 / 64

/** A client, with its waiting messages, incomplete messages and watches. */
type Client = Pick<Association, 'sharedBytes' | 'overLimit'>

/** Limits the memory for all clients of a node. Above the maximum, the clients with most of it are closed. */
export class ClientMemory {
  readonly #mostBytes: number
  readonly #bytes = new Map<Client, number>()
  readonly #common: { readonly sharedBytes: number }
  #ownBytes = 0

  /**
   * @param mostBytes for all clients together
   * @param common has the size of payloads that are kept once for many clients
   */
  constructor(mostBytes: number, common: { readonly sharedBytes: number }) {
    this.#mostBytes = mostBytes
    this.#common = common
  }

  get #totalBytes(): number {
    return this.#ownBytes + this.#common.sharedBytes
  }

  get isScarce(): boolean {
    return 2 * this.#totalBytes > this.#mostBytes
  }

  /** Sets the memory of a client. O(1), except for the rare case that clients have to be closed. */
  keeps(client: Client, bytes: number): void {
    this.#ownBytes += bytes - (this.#bytes.get(client) ?? 0)
    if (bytes === 0) this.#bytes.delete(client)
    else this.#bytes.set(client, bytes)
    if (this.#totalBytes > this.#mostBytes) this.#endGreatest()
  }

  #endGreatest(): void {
    // Frees a little more than needed. If all clients are small, the next one would otherwise need another pass.
    const enoughBytes = this.#mostBytes * (1 - SPARE_SHARE)
    const weights = Array.from(this.#bytes, ([client, bytes]) => [client, bytes, bytes + client.sharedBytes] as const)
    for (const [client, bytes] of weights.sort(([, , a], [, , b]) => b - a)) {
      if (this.#totalBytes <= enoughBytes) return
      // Removed first, because `overLimit` may call `keeps`.
      if (!this.#bytes.delete(client)) continue
      this.#ownBytes -= bytes
      client.overLimit()
    }
  }
}
