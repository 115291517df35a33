import { MalformedFrameError } from '../../host/errors.ts'
import type { Deadline } from '../../host/timer-queue.ts'
import { OwnMessage } from '../../kernel/ask/origin.ts'
import type { CellHost, LocalTarget } from '../../kernel/cell/cell-host.ts'
import { MAX_LANES, WINDOW_BYTES, WINDOW_MESSAGES } from '../outbound/lanes.ts'
import { CLIENT_BUDGET_BYTES, FINISH_FACTOR, NODE_BUDGET_BYTES, OVERHEAD_BYTES } from '../wire/budget.ts'
import { chosenKey, type Envelope, EVERYBODY, Kind } from '../wire/envelopes.ts'
import { type Inflow, RoomReports } from './room.ts'

/**
 * A marker is queued behind an eighth of a window, and behind the rest after a second. With larger steps, a sender that
 * waits for answers of the actor would run out of credit.
 */
const MARK_MESSAGES: number = WINDOW_MESSAGES / 8
const MARK_BYTES: number = WINDOW_BYTES / 8
const REST_MS = 1_000
/** A marker is also queued when so many actors have new messages, so that a sender may have many receivers. */
const MARK_ACCOUNTS: number = MAX_LANES / 8

/** Less credit than an eighth of a window, or for fewer actors than this, goes with the next frame. */
const WORTH_ACCOUNTS = 64

/** All accounts get a marker after so many bytes, overhead included, so that handled messages do not use up the sender's budget. */
const MARK_ALL_BYTES: number = CLIENT_BUDGET_BYTES / 8

/** The messages of a peer may exceed its budget by this much, because arrays and maps grow when they are decoded. */
const DECODING_BYTES = 32 * 1024 * 1024
/** Approximate memory of an array or a map, in bytes. An empty one is a byte on the wire. */
const OBJECT_BYTES = 64

/** Approximate memory of a message without its payload, in bytes. */
const MESSAGE_BYTES = 200

/** How long a client with the default `stopTimeoutMs` may take to send its last messages and to say goodbye. */
const CLIENT_FINISH_MS: number = (FINISH_FACTOR + 1) * 5_000

/** Flow control of the messages from one peer to one actor. */
export class Account implements Inflow {
  readonly to: number
  /** Messages without credit so far. */
  owed = 0
  owedBytes = 0
  /** The part that came since the last marker. */
  unmarked = 0
  unmarkedBytes = 0
  /** Memory of those without their payloads, in bytes. */
  unmarkedExtra = 0
  /** Memory of those in the mailbox, in bytes, if the peer is a client. */
  unmarkedLoad = 0
  /** Handled messages, whose credit is not sent yet. */
  free = 0
  freeBytes = 0
  /** The actor that got the last message. Null if none did. */
  target: LocalTarget | null = null
  waitingOffers = 0
  openUntilMs = 0

  constructor(to: number) {
    this.to = to
  }

  get isBackedUp(): boolean {
    return this.waitingOffers > 0 || this.owed >= WINDOW_MESSAGES / 2 || this.owedBytes >= WINDOW_BYTES / 2
  }
}

/** Shared by all peers that had no credit to get yet. */
const NONE: Set<Account> = new Set()

/**
 * Counts what a peer has sent to actors of this node, and gives credit back for handled messages. A marker behind the
 * messages in the mailbox tells when they are handled. So a message costs two additions, and one in 512 a marker.
 */
export class CreditLedger {
  readonly #host: Pick<CellHost, 'dispatcher' | 'timers'>
  readonly #onCredit: () => void
  readonly #probeCycle: () => boolean
  readonly #accounts = new Map<number | string, Account>()
  /** The first credits of the present connection, until they are sent. */
  #standing: Envelope[] = []
  /** Accounts with credit to send. */
  #due: Set<Account> = NONE
  /** Sum of that credit. */
  #free = 0
  #freeBytes = 0
  /** The first credits of the connection must not wait for another frame. */
  #isStandingUrgent = false
  /** The last account: messages come in bursts. */
  #last: Account | null = null
  #rest: Deadline | null = null
  /** Messages without credit, and their bytes, in all accounts. */
  #owed = 0
  #owedBytes = 0
  /** Memory of all waiting messages without their payloads, in bytes. */
  #extra = 0
  /** Number of accounts with messages since their last marker. */
  #unmarkedAccounts = 0
  /** The bytes that have arrived since all accounts were marked. */
  #sinceMarkAllBytes = 0
  /** Until then the peer may exceed its windows, in ms of the clock. Null unless it has announced its stop. */
  #finishesAtMs: number | null = null
  /** Counts the messages of all clients. Null if the peer is a node. */
  #clients: ClientLoad | null = null
  /** This run of the peer is down. */
  #isClosed = false
  /** Whether there is a link, and its peer reads reports of room. */
  #reportsRoom = false
  /** Null until this link needs a report. */
  #reports: RoomReports | null = null

  /**
   * @param onCredit called when credit should be sent soon
   * @param probeCycle see {@link RoomReports}
   */
  constructor(host: Pick<CellHost, 'dispatcher' | 'timers'>, onCredit: () => void, probeCycle: () => boolean) {
    this.#host = host
    this.#onCredit = onCredit
    this.#probeCycle = probeCycle
  }

  /** Counts the messages of this peer, a client, with those of all clients. */
  countWith(clients: ClientLoad): void {
    this.#clients = clients
  }

  /** The peer is about to stop, and may exceed its windows. A client may do so only once, and for a limited time. */
  finishing(): void {
    const limitMs = this.#clients === null ? Number.POSITIVE_INFINITY : CLIENT_FINISH_MS
    this.#finishesAtMs ??= this.#host.timers.nowMs() + limitMs
  }

  get #isFinishing(): boolean {
    return this.#finishesAtMs !== null && this.#host.timers.nowMs() < this.#finishesAtMs
  }

  /** Whether the peer may be waiting for credit. Otherwise it goes with the next frame. */
  get isUrgent(): boolean {
    if (this.#isStandingUrgent || this.#reports?.isDue) return true
    return this.#free >= MARK_MESSAGES || this.#freeBytes >= MARK_BYTES || this.#due.size >= WORTH_ACCOUNTS
  }

  /**
   * Whether too many messages of the peer wait, or too many of all clients for this actor. Then new ones are dead
   * letters. A peer that keeps its budget gets there only if its payloads grow a lot when they are decoded.
   */
  isFullFor(to: number): boolean {
    const maxBytes = this.#budgetBytes + DECODING_BYTES
    if (this.#owed * OVERHEAD_BYTES > maxBytes || this.#owedBytes + this.#extra > maxBytes) return true
    return this.#clients?.isFull(to, this.#owedBytes, this.#isFinishing) === true
  }

  get #budgetBytes(): number {
    return this.#clients === null ? NODE_BUDGET_BYTES : CLIENT_BUDGET_BYTES
  }

  /**
   * Counts a message that is about to be queued.
   *
   * @throws {MalformedFrameError} if there was no credit for it
   */
  received(to: number, payloadBytes: number): Account {
    let account = this.#last
    if (account === null || account.to !== to) {
      account = this.#accounts.get(chosenKey(to)) ?? null
      if (account === null) {
        if (this.#accounts.size >= (this.#isFinishing ? this.#budgetBytes / OVERHEAD_BYTES : MAX_LANES)) {
          throw new MalformedFrameError(
            `the peer sent messages to more than ${MAX_LANES.toLocaleString('en')} actors without flow-control credit`,
          )
        }
        account = new Account(to)
        this.#accounts.set(chosenKey(to), account)
      }
      this.#last = account
    }
    if ((account.owed >= WINDOW_MESSAGES || account.owedBytes >= WINDOW_BYTES) && !this.#isFinishing) {
      throw new MalformedFrameError(`the peer sent a message to actor ${to} without flow-control credit`)
    }
    account.owed++
    account.owedBytes += payloadBytes
    this.#owed++
    this.#owedBytes += payloadBytes
    return account
  }

  /** The received message is an offer. It counts as waiting until `offerEnded`. */
  offerArrived(account: Account, target: LocalTarget | null): void {
    account.target = target ?? account.target
    account.waitingOffers++
    this.#room?.report(account, 1)
  }

  /** An offer is in the mailbox, or is a dead letter. */
  offerEnded(account: Account): void {
    account.waitingOffers--
    this.#room?.report(account)
  }

  get #room(): RoomReports | null {
    if (this.#reportsRoom) this.#reports ??= new RoomReports(this.#host.timers, this.#onCredit, this.#probeCycle)
    return this.#reports
  }

  #endReports(): void {
    this.#reports?.close()
    this.#reports = null
    this.#reportsRoom = false
  }

  /** Counts a message that waits for room in the mailbox. @returns ends that */
  waits({ to }: Account, payloadBytes: number, objects: number): () => void {
    const bytes = payloadBytes + OBJECT_BYTES * objects + MESSAGE_BYTES
    this.#clients?.add(to, bytes)
    return () => this.#clients?.add(to, -bytes)
  }

  /**
   * The message was queued, or is a dead letter.
   *
   * @param objects number of objects in its payload
   * @param isKept whether it was queued
   */
  queued(account: Account, payloadBytes: number, objects: number, target: LocalTarget | null, isKept: boolean): void {
    const extra = OBJECT_BYTES * objects
    if (isKept && this.#clients !== null) {
      const bytes = payloadBytes + extra + MESSAGE_BYTES
      account.unmarkedLoad += bytes
      this.#clients.add(account.to, bytes)
    }
    account.unmarkedExtra += extra
    this.#extra += extra
    // A dead letter does not show that earlier messages are handled.
    if (target !== null) account.target = target
    if (account.unmarked++ === 0) this.#unmarkedAccounts++
    account.unmarkedBytes += payloadBytes
    this.#sinceMarkAllBytes += payloadBytes + OVERHEAD_BYTES
    // An offer may be queued after the end of its peer, and then no later marker follows.
    const isDue = this.#isClosed || account.unmarked >= MARK_MESSAGES || account.unmarkedBytes >= MARK_BYTES
    if (isDue) this.#mark(account)
    else if (this.#unmarkedAccounts >= MARK_ACCOUNTS || this.#sinceMarkAllBytes >= MARK_ALL_BYTES) this.#markAll()
    else this.#rest ??= this.#host.timers.after(REST_MS, () => this.#markAll())
  }

  /** Takes the credits for the next frame. */
  take(): Envelope[] {
    // Reports go first: a credit may end the sender's lane, and the one for everybody ends the first reports of a link.
    const reports = this.#reports?.isDue ? this.#reports.take() : []
    if (this.#due.size === 0 && this.#standing.length === 0) return reports
    const credits = reports.concat(this.#standing)
    this.#standing = []
    for (const account of this.#due) {
      credits.push([Kind.credit, account.to, account.free, account.freeBytes])
      this.#settle(account)
    }
    this.#nothingDue()
    return credits
  }

  /** The connection is lost. The next one begins with the present state. */
  disconnected(): void {
    this.#endReports()
    for (const account of this.#due) this.#settle(account)
    this.#nothingDue()
    this.#standing = []
  }

  /**
   * A connection is open. Its first credits name the unhandled messages of earlier ones; all others are handled.
   *
   * @param isFirst whether the nodes had none before: then there is hardly anything to say
   * @param reportsRoom whether the peer reads reports of room
   */
  connected(isFirst: boolean, reportsRoom: boolean): void {
    this.#reportsRoom = reportsRoom
    for (const account of this.#accounts.values()) if (account.isBackedUp) this.#room?.report(account)
    // Nobody dials a client, so there was no other link.
    if (isFirst && this.#clients !== null) return
    const standing: Envelope[] = []
    for (const { to, owed, owedBytes } of this.#accounts.values()) standing.push([Kind.credit, to, -owed, -owedBytes])
    standing.push([Kind.credit, EVERYBODY, 0, 0])
    this.#standing = standing
    this.#isStandingUrgent = !isFirst
    // Two nodes that dialled each other had another link for a moment, which may have carried messages.
    if (isFirst) this.#rest ??= this.#host.timers.after(REST_MS, () => this.#markAll())
  }

  /** This run of the peer is down. */
  close(): void {
    this.#isClosed = true
    this.#endReports()
    this.#rest?.cancel()
    this.#rest = null
    // Messages of a client still wait, and count until they are handled.
    if (this.#clients !== null)
      for (const account of this.#accounts.values()) if (account.unmarked > 0) this.#mark(account)
    this.#accounts.clear()
    this.#nothingDue()
    this.#last = null
    this.#owed = 0
    this.#owedBytes = 0
    this.#extra = 0
    this.#unmarkedAccounts = 0
  }

  #nothingDue(): void {
    this.#due.clear()
    this.#free = 0
    this.#freeBytes = 0
    this.#isStandingUrgent = false
  }

  #settle(account: Account): void {
    this.#owed -= account.free
    this.#owedBytes -= account.freeBytes
    account.owed -= account.free
    account.owedBytes -= account.freeBytes
    account.free = 0
    account.freeBytes = 0
    if (account.owed > 0) return
    this.#accounts.delete(chosenKey(account.to))
    if (this.#last === account) this.#last = null
  }

  #mark(account: Account): void {
    const { target, unmarked, unmarkedBytes, unmarkedExtra, unmarkedLoad } = account
    if (account.isBackedUp) this.#room?.follow(account)
    this.#unmarkedAccounts--
    account.unmarked = 0
    account.unmarkedBytes = 0
    account.unmarkedExtra = 0
    account.unmarkedLoad = 0
    const passed = (): void => {
      if (unmarkedLoad > 0) this.#clients?.add(account.to, -unmarkedLoad)
      this.#passed(account, unmarked, unmarkedBytes, unmarkedExtra)
    }
    if (target === null) passed()
    else target.enqueue(new CreditMarker(this.#host, passed), undefined)
  }

  #markAll(): void {
    this.#rest?.cancel()
    this.#rest = null
    this.#sinceMarkAllBytes = 0
    for (const account of this.#accounts.values()) if (account.unmarked > 0) this.#mark(account)
    if (this.#standing.length === 0) return
    this.#isStandingUrgent = true
    this.#onCredit()
  }

  #passed(account: Account, messages: number, payloadBytes: number, extra: number): void {
    // The peer is down, and gets no credit.
    if (this.#accounts.get(chosenKey(account.to)) !== account) return
    this.#extra -= extra
    account.free += messages
    account.freeBytes += payloadBytes
    if (this.#due === NONE) this.#due = new Set()
    this.#due.add(account)
    this.#free += messages
    this.#freeBytes += payloadBytes
    if (this.isUrgent) this.#onCredit()
  }
}

/** Maximum of unhandled messages of all clients for one actor, in bytes. */
const MAX_CLIENT_BYTES = 64 * 1024 * 1024
/** A client with less than this waiting, in bytes, may still send when others have reached the maximum. */
const SMALL_BYTES = 64 * 1024

/**
 * Unhandled messages of all clients, also of those that have left. Each client has a window of its own, but may return
 * as another one when that is used up.
 */
export class ClientLoad {
  /** By uid of the actor. */
  readonly #bytes = new Map<number, number>()
  readonly #mostBytes: number
  #totalBytes = 0

  /** @param mostBytes for all actors; clients with little waiting may use as much again */
  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes
  }

  /** Whether a client with `ownBytes` waiting may send no more to that actor. One that is about to stop brings its whole budget. */
  isFull(to: number, ownBytes: number, isFinishing: boolean): boolean {
    if ((this.#bytes.get(to) ?? 0) >= (isFinishing ? CLIENT_BUDGET_BYTES : MAX_CLIENT_BYTES)) return true
    return this.#totalBytes >= (ownBytes < SMALL_BYTES ? 2 * this.#mostBytes : this.#mostBytes)
  }

  /** Adds waiting bytes. Negative for messages that were handled, or are dead letters. */
  add(to: number, bytes: number): void {
    const before = this.#bytes.get(to) ?? 0
    const left = Math.max(0, before + bytes)
    this.#totalBytes += left - before
    if (left > 0) this.#bytes.set(to, left)
    else this.#bytes.delete(to)
  }
}

/** Markers survive restarts, like the mailbox. */
const ALWAYS = { live: true } as const

/** Queued behind messages of another node. When its turn comes, they are handled. It is never handled itself. */
export class CreditMarker extends OwnMessage {
  readonly #host: Pick<CellHost, 'dispatcher'>
  readonly #onPassed: () => void

  constructor(host: Pick<CellHost, 'dispatcher'>, onPassed: () => void) {
    super('', ALWAYS)
    this.#host = host
    this.#onPassed = onPassed
  }

  get last(): boolean {
    return true
  }

  override begin(): boolean {
    this.#host.dispatcher.putAside()
    this.#onPassed()
    return false
  }

  /** The actor has ended, and its unhandled messages are dead letters. */
  override undelivered(): boolean {
    this.#onPassed()
    return false
  }
}
