import type { Deadline } from '../../host/timer-queue.ts'
import { actor } from '../../kernel/actor/actor.ts'
import type { Logger } from '../../kernel/actor/logger.ts'
import { protocol } from '../../kernel/actor/protocol.ts'
import type { MemberSource } from '../../network/network.ts'
import { Quarantine } from '../../network/peers/runs.ts'
import type { Remoting } from '../../network/remoting.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import type { Member, MemberEvent, MemberEventType, MemberInfo } from '../../system/members.ts'
import type { Peer, PeerEvent } from '../../system/peers.ts'
import { isOlder } from './member.ts'
import type { Deferred, MemberChanges, MemberRow, MemberTable, Renewal } from './member-table.ts'
import type { MembershipSettings } from './options.ts'
import { Rejoining } from './rejoining.ts'
import { MEMBERSHIP_PATH } from './service.ts'
import { TableRegistry } from './table-registry.ts'
import { Renewals } from './table-renewals.ts'

/** How long a stopping node tries to mark its row as down. */
const LAST_RENEWAL_MS = 2_000
/** A node stays connected to this many older and younger members, in a ring. Without any link it could not notice its isolation. */
const NEIGHBOURS = 2
/** How long a stopping node waits for the links that its last messages need to open, and then to close. */
const FLUSH_MS = 1_000
const POLL_MS = 10

/** Makes a neighbour read new registrations before its next renewal is due. A lost message only delays them. */
interface Neighbour {
  registered: () => void
}

interface Entry {
  member: Member
  /** The time since which a needed connection is missing; null while there is one, or none is needed. */
  missingMs: number | null
  /** Whether a connection has ended unexpectedly, and no other has opened since. */
  isLost: boolean
  /** The reason why that connection ended; null if there is none. */
  lossReason: string | null
  isReported: boolean
}

/**
 * The membership of a node whose cluster is listed in a {@link MemberTable}. Only the table decides that a member is down, so one node
 * can outlive all others, and neither a partition nor an outage of the table stops a node.
 *
 * A node whose lease has run out cannot know whether it is down. It lists itself as unreachable, which suspends its singletons.
 *
 * Links open on demand, and a renewal reads only changes. So the work of an idle node does not depend on the number of members.
 */
export class TableMembership implements MemberSource {
  readonly #system: LocalSystem
  readonly #remoting: Remoting
  readonly #leaseMs: number
  readonly #removeAfterMs: number
  readonly #renewals: Renewals
  readonly #registry: TableRegistry
  readonly #log: Logger
  readonly #rejoining: Rejoining
  #self: Entry
  /** By uid, including this node. */
  readonly #entries = new Map<string, Entry>()
  /** The members in order, and the neighbours among them; null after a change. */
  #members: readonly Member[] | null = null
  #neighbours: readonly Member[] | null = null
  /** The entries that renewals check: those without a needed connection, and by time those that the table has lost or that are down. */
  readonly #missing = new Set<Entry>()
  readonly #unlisted = new Map<Entry, number>()
  readonly #downed = new Map<Entry, number>()
  /** The events of the answer that is being applied; null otherwise. Listeners often read all members, which are then sorted once. */
  #events: MemberEvent[] | null = null
  /** Members that are down. A table that was restored may list them again. */
  readonly #gone = new Quarantine()
  /** Peers that use the same table, but are not listed yet. Their links stay open, because the table may never report their end. */
  readonly #strangers = new Set<Peer>()
  /** The state that this node writes. */
  #state: Renewal['state'] = 'up'
  /** The version of the table that this node has read; 0 to read everything. */
  #version = 0
  #lapse: Deadline | null = null

  constructor(system: LocalSystem, remoting: Remoting, table: MemberTable, settings: MembershipSettings) {
    const { uid, name, address } = system
    const { roles, appVersion, removeAfterMs } = settings
    this.#system = system
    this.#remoting = remoting
    this.#leaseMs = table.leaseMs
    this.#removeAfterMs = removeAfterMs
    this.#log = system.logger(MEMBERSHIP_PATH)
    this.#renewals = new Renewals(system, table, this.#log, {
      request: () => ({ ...this.#self.member, ...this.#registry.request(), state: this.#state, since: this.#version }),
      answered: (renewal, changes) => this.#apply(renewal, changes),
      ended: () => this.#checkConnections(),
    })
    this.#registry = new TableRegistry(system.registry, remoting, () => this.#renewals.soon())
    this.#rejoining = new Rejoining(system, remoting, this.#log, () => this.#rejoin())
    this.#self = this.#add({ uid, name, address, roles, appVersion })
  }

  get members(): readonly Member[] {
    const isAfter = (a: Member, b: Member): boolean => a.upNumber === 0 || (b.upNumber !== 0 && isOlder(b, a))
    this.#members ??= Array.from(this.#entries.values(), ({ member }) => member).sort((a, b) =>
      isAfter(a, b) ? 1 : -1,
    )
    return this.#members
  }

  start(): void {
    this.#system.registry.table = this.#registry
    const neighbour = actor(protocol<Neighbour>('troupe.member-table'), () => ({
      registered: () => this.#renewals.soon(),
    }))
    this.#system.spawnInternal(neighbour, MEMBERSHIP_PATH.slice('/system/'.length))
    this.#system.onStop('before-stop', 'membership', () => {
      if (this.#state !== 'up' || this.#self.member.state !== 'up') return
      this.#state = 'leaving'
      this.#change(this.#self, 'member-leaving', { state: 'leaving' })
      void this.#renewals.now()
    })
    this.#change(this.#self, 'member-joined', {})
    void this.#renewals.now()
  }

  /** Forgets all members, and reads the table as a new one. */
  #rejoin(): void {
    const former = this.#self.member
    const uids = [...this.#entries.keys()]
    for (const known of [this.#entries, this.#missing, this.#unlisted, this.#downed, this.#strangers]) known.clear()
    this.#gone.add(former.uid)
    this.#self = this.#add({ ...former, uid: this.#system.uid })
    this.#change(this.#self, 'member-joined', {})
    for (const uid of uids) this.#system.registry.replace(uid, [])
    this.#registry.rewrite()
    this.#readAll()
  }

  /**
   * Closes the links, and marks the row of this node as down. Its actors have stopped by now. The row comes last, because a member that
   * reads it drops the messages of this node that are still in flight.
   */
  async close(): Promise<void> {
    this.#rejoining.close()
    await this.#openNeededLinks()
    this.#renewals.stop()
    this.#lapse?.cancel()
    const closed = this.#remoting.close()
    await this.#atMost(FLUSH_MS, closed)
    this.#state = 'down'
    await this.#atMost(LAST_RENEWAL_MS, this.#renewals.now())
    await closed
  }

  async #openNeededLinks(): Promise<void> {
    const untilMs = this.#nowMs + FLUSH_MS
    const isWaiting = (): boolean =>
      this.#remoting.runs.book.all.some(
        ({ peer, link, sender }) => sender.hasUnsent && link?.isHeld !== false && this.canDial(peer.uid),
      )
    while (this.#isLive(this.#system.uid) && this.#nowMs < untilMs && isWaiting())
      await new Promise<void>((resolve) => this.#system.timers.after(POLL_MS, resolve))
  }

  /** Waits until `work` has settled, or for `ms`. The caller handles a rejection of `work`. */
  #atMost(ms: number, work: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const limit = this.#system.timers.after(ms, resolve)
      const settled = (): void => {
        limit.cancel()
        resolve()
      }
      work.then(settled, settled)
    })
  }

  /** Whether `uid` is an unreachable member. */
  misses(uid: string): boolean {
    return this.#entries.get(uid)?.member.reachable === false
  }

  /** Whether `uid` is a member to which a link is expected to open on demand. */
  canDial(uid: string): boolean {
    const entry = this.#entries.get(uid)
    return this.#isLive(uid) && !entry!.isLost && entry!.member.reachable
  }

  /** Connects to a member that this node has no reason to miss. A failure is left to the node that needs that member. */
  dialOnce(uid: string): void {
    const address = this.canDial(uid) ? this.#entries.get(uid)!.member.address : ''
    if (address !== '')
      this.#remoting.dialer.dial(address).catch((error) => this.#log.debug(`cannot connect to ${address}`, error))
  }

  /** Whether the membership decides when that node is down. During an outage of the table, a stranger may be a new member. */
  judges(peer: Peer): boolean {
    const { isStopped, isOverdue } = this.#renewals
    if (!isStopped && this.#rejoining.isUnderWay && peer.address !== '') return true
    return !isStopped && (this.#isLive(peer.uid) || (isOverdue && this.#strangers.has(peer)))
  }

  refusedBy(uid: string): void {
    if (this.#isLive(uid)) this.#downSelf('another member refuses its connections')
  }

  peerChanged(event: PeerEvent): void {
    if (event.type !== 'peer-up' && event.type !== 'peer-lost' && event.type !== 'peer-down') return
    if (event.peer.role === 'client' || this.#renewals.isStopped) return
    const { uid } = event.peer
    const entry = this.#entries.get(uid)
    // The peer may be a new member, and its messages may refer to new registrations.
    if (event.type === 'peer-up') void this.#renewals.now()
    if (entry === undefined && this.#remoting.isTableMember(event.peer)) this.#strangers.add(event.peer)
    if (entry === undefined || !this.#isLive(uid)) return
    if (event.type === 'peer-down' && event.reason === 'left') return void this.#down(entry)
    entry.isLost = event.type !== 'peer-up'
    entry.lossReason = event.type === 'peer-lost' ? event.why : null
    if (entry.isLost) this.#miss(entry)
    else {
      this.#missing.delete(entry)
      entry.missingMs = null
      entry.isReported = false
      if (!entry.member.reachable) this.#change(entry, 'member-reachable', { reachable: true })
    }
    this.#system.registry.reachChanged(uid)
  }

  #isLive(uid: string): boolean {
    return (this.#entries.get(uid)?.member.state ?? 'down') !== 'down'
  }

  get #nowMs(): number {
    return this.#system.clock.now()
  }

  // Answers of the table

  #apply(renewal: Renewal, changes: MemberChanges | Deferred): void {
    if (changes === 'no-lease') return
    if (changes === 'lease-only') {
      if (this.#isLive(renewal.uid) && this.#self.member.state !== 'joining') this.#applyLease(this.#self.member)
      return
    }
    // The answer may be for the member that this node was before it rejoined.
    const own = changes.members.find(({ uid }) => uid === renewal.uid)!
    if (!this.#isLive(own.uid)) return
    if (own.state === 'down') return void this.#downSelf('it did not renew its lease in time')
    const isJoining = this.#self.member.state === 'joining'
    // A node is not up before it has read all the registrations that it follows.
    if (isJoining && this.#registry.resize(changes.members.filter(({ state }) => state !== 'down').length))
      return void this.#readAll()
    const events: MemberEvent[] = []
    this.#events = events
    this.#applyMembers(changes)
    this.#applyLease(own)
    this.#events = null
    this.#version = changes.version
    this.#registry.apply(renewal, changes, (uid) => (this.#isLive(uid) ? this.#entries.get(uid)!.member : undefined))
    for (const event of events) this.#emit(event)
    if (changes.isComplete && !isJoining) this.#registry.rewrite()
    if (this.#registry.resize(this.#entries.size - this.#downed.size)) this.#readAll()
    if (renewal.registered.length === 0) return
    for (const { uid } of this.#ring()) {
      const peer = this.#remoting.connectedPeer(uid)
      if (peer !== null) this.#remoting.serviceOf<Neighbour>(peer, MEMBERSHIP_PATH).tell('registered')
    }
  }

  #readAll(): void {
    this.#version = 0
    void this.#renewals.now()
  }

  #applyMembers({ isComplete, members }: MemberChanges): void {
    if (isComplete)
      for (const [uid, entry] of this.#entries)
        if (this.#isLive(uid) && !this.#unlisted.has(entry)) this.#unlisted.set(entry, this.#nowMs)
    this.#unlisted.delete(this.#self)
    for (const row of members) if (row.uid !== this.#system.uid) this.#applyRow(row)
    // The table has lost the rows of these members. A running member writes its row again.
    for (const [entry, sinceMs] of this.#unlisted)
      if (this.#nowMs - Math.max(sinceMs, this.#renewals.steadyMs) >= this.#leaseMs) this.#down(entry)
    for (const [entry, downMs] of this.#downed) {
      if (this.#nowMs - downMs < this.#removeAfterMs) break
      this.#downed.delete(entry)
      this.#entries.delete(entry.member.uid)
      this.#change(entry, 'member-removed', { state: 'removed' })
    }
  }

  #applyRow(row: MemberRow): void {
    const { uid, state, upNumber } = row
    let entry = this.#entries.get(uid)
    if (state === 'down') return void (entry !== undefined && this.#down(entry))
    if (this.#gone.has(uid)) return
    if (entry === undefined) {
      entry = this.#add(row)
      this.#change(entry, 'member-joined', { upNumber })
      this.#change(entry, 'member-up', { state: 'up' })
    }
    this.#unlisted.delete(entry)
    if (state === 'leaving' && entry.member.state === 'up') this.#change(entry, 'member-leaving', { state })
  }

  #applyLease({ upNumber }: Pick<MemberRow, 'upNumber'>): void {
    const remainingMs = this.#renewals.renewedMs + this.#leaseMs - this.#nowMs
    if (remainingMs <= 0) return
    const { state, reachable } = this.#self.member
    if (state === 'joining') this.#change(this.#self, 'member-up', { state: 'up', upNumber })
    this.#rejoining.up()
    if (!reachable) this.#change(this.#self, 'member-reachable', { reachable: true })
    this.#lapse?.cancel()
    this.#lapse = this.#system.timers.after(remainingMs, () =>
      this.#change(this.#self, 'member-unreachable', { reachable: false }),
    )
  }

  // Connections

  /** The members that this node stays connected to. A node without an address cannot be dialled, so it needs them all. */
  #ring(): readonly Member[] {
    if (this.#neighbours !== null) return this.#neighbours
    const { address } = this.#system
    const live = this.members.filter(({ state }) => state !== 'down')
    const place = live.indexOf(this.#self.member)
    const ring = [...live.slice(place + 1), ...live.slice(0, Math.max(0, place))]
    // A member with the address of this node is an earlier run.
    this.#neighbours = ring
      .filter((member) => member.address !== address)
      .filter((_, i, { length }) => address === '' || i < NEIGHBOURS || i >= length - NEIGHBOURS)
    return this.#neighbours
  }

  /** A member is unreachable once a needed connection has been missing for the period of renewals. */
  #checkConnections(): void {
    for (const peer of this.#strangers)
      if (this.#entries.has(peer.uid) || !this.#remoting.wantPeer(peer.uid, peer.address)) this.#strangers.delete(peer)
    for (const { uid, address } of this.#ring()) if (!this.#remoting.wantPeer(uid, address)) this.#missNode(uid)
    for (const { uid } of this.#remoting.runs.missing) this.#missNode(uid)
    const { periodMs, renewedMs, steadyMs } = this.#renewals
    for (const entry of this.#missing) {
      const { name, address, reachable } = entry.member
      if (reachable && this.#nowMs - entry.missingMs! >= periodMs)
        this.#change(entry, 'member-unreachable', { reachable: false })
      // A member that is not running would be down by now.
      if (entry.isReported || renewedMs - Math.max(entry.missingMs!, steadyMs) < 2 * this.#leaseMs) continue
      entry.isReported = true
      const cause = entry.lossReason === null ? '' : `: ${entry.lossReason}`
      this.#log.warn(
        `member "${name}" is running, but cannot be reached at ${address}${cause}; check that address and the network`,
      )
    }
  }

  #missNode(uid: string): void {
    if (this.#isLive(uid)) this.#miss(this.#entries.get(uid)!)
  }

  #miss(entry: Entry): void {
    entry.missingMs ??= this.#nowMs
    this.#missing.add(entry)
  }

  // Members

  #add({ uid, name, address, roles, appVersion }: MemberInfo): Entry {
    // biome-ignore format: one line
    const member: Member = { uid, name, address, roles, appVersion, state: 'joining', upNumber: 0, reachable: true, suspected: false }
    const entry = { member, missingMs: null, isLost: false, lossReason: null, isReported: false }
    this.#entries.set(uid, entry)
    return entry
  }

  #down(entry: Entry): void {
    const { uid } = entry.member
    if (!this.#isLive(uid)) return
    this.#gone.add(uid)
    this.#missing.delete(entry)
    this.#unlisted.delete(entry)
    this.#downed.set(entry, this.#nowMs)
    // The state comes first, because the end of the connection is reported to this object.
    entry.member = { ...entry.member, state: 'down' }
    this.#remoting.declareDown(uid)
    this.#system.registry.replace(uid, [])
    this.#change(entry, 'member-down', {})
  }

  #downSelf(why: string): void {
    if (this.#renewals.isStopped || !this.#isLive(this.#system.uid)) return
    this.#lapse?.cancel()
    this.#change(this.#self, 'member-down', { state: 'down' })
    this.#rejoining.down(`: ${why}`)
  }

  #change(entry: Entry, type: MemberEventType, change: Partial<Member>): void {
    const member = { ...entry.member, ...change }
    entry.member = member
    this.#members = this.#neighbours = null
    if (this.#events === null) this.#emit({ type, member })
    else this.#events.push({ type, member })
  }

  #emit(event: MemberEvent): void {
    this.#system.events.emit(event)
    // The registrations of a new member were reported when they were read.
    if (event.type === 'member-reachable' || event.type === 'member-unreachable')
      this.#system.registry.reachChanged(event.member.uid)
  }
}
