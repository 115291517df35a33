import type { Logger } from '../../actor/logger.ts'
import type { Peer, PeerEvent } from '../../remoting/peers/peer.ts'
import { Quarantine } from '../../remoting/peers/runs.ts'
import type { Remoting } from '../../remoting/remoting.ts'
import type { Deadline } from '../../runtime/timer-queue.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { isOlder, type Member, type MemberEventType, type MemberInfo } from './member.ts'
import type { MemberRow, MemberTable, Renewal } from './member-table.ts'
import type { MembershipSettings } from './options.ts'
import { MEMBERSHIP_PATH } from './service.ts'

const RENEWALS_PER_LEASE = 5
/** The maximum delay after a failed renewal. The table adds its own backoff. */
const RETRY_MS = 100
/** How long a stopping node tries to mark its row as down. */
const LAST_RENEWAL_MS = 2_000

interface Entry {
  member: Member
  /** The last time at which the member was in the table, or the time at which it was marked as down. */
  listedMs: number
  /** The last time at which the member was connected. */
  connectedMs: number
  isReported: boolean
}

/**
 * The membership of a node whose cluster is listed in a {@link MemberTable}. Only the table decides that a member is down, so one node
 * can outlive all others, and neither a partition nor an outage of the table stops a node.
 *
 * A node whose lease has run out cannot know whether it is down. It lists itself as unreachable, which suspends its singletons.
 */
export class TableMembership {
  members: readonly Member[] = []
  readonly #system: LocalSystem
  readonly #remoting: Remoting
  readonly #leaseMs: number
  readonly #removeAfterMs: number
  readonly #renew: (renewal: Renewal) => Promise<readonly MemberRow[]>
  readonly #log: Logger
  readonly #self: Entry
  /** By uid, including this node. */
  readonly #entries = new Map<string, Entry>()
  /** Members that are down. A table that was restored may list them again. */
  readonly #gone = new Quarantine()
  /** The state that this node writes. */
  #state: Renewal['state'] = 'up'
  /** The time at which the last successful renewal was sent, and the time since which renewals have had no gap. */
  #renewedMs = Number.NEGATIVE_INFINITY
  #steadyMs = Number.POSITIVE_INFINITY
  #next: Deadline | null = null
  #lapse: Deadline | null = null
  /** The latest renewal, and the one that has yet to start. */
  #latest: Promise<void> = Promise.resolve()
  #queued: Promise<void> | null = null

  constructor(system: LocalSystem, remoting: Remoting, table: MemberTable, settings: MembershipSettings) {
    const { uid, name, address } = system
    const { roles, appVersion, removeAfterMs } = settings
    this.#system = system
    this.#remoting = remoting
    this.#leaseMs = table.leaseMs
    this.#removeAfterMs = removeAfterMs
    this.#renew = table.connect(system)
    this.#log = system.logger(MEMBERSHIP_PATH)
    this.#self = this.#add({ uid, name, address, roles, appVersion })
  }

  start(): void {
    this.#system.onStop('before-stop', 'membership', () => {
      if (this.#state !== 'up' || this.#self.member.state !== 'up') return
      this.#state = 'leaving'
      this.#change(this.#self, 'member-leaving', { state: 'leaving' })
      void this.#refresh()
    })
    this.#change(this.#self, 'member-joined', {})
    void this.#refresh()
  }

  /** Marks the row of this node as down. Its actors have stopped by now. */
  close(): Promise<void> {
    this.#state = 'down'
    this.#lapse?.cancel()
    return new Promise((resolve) => {
      const limit = this.#system.timers.after(LAST_RENEWAL_MS, resolve)
      void this.#refresh().then(() => {
        limit.cancel()
        resolve()
      })
    })
  }

  /** Whether `uid` is an unreachable member. */
  misses(uid: string): boolean {
    return this.#entries.get(uid)?.member.reachable === false
  }

  /** Whether the membership decides when that node is down. */
  judges({ uid }: Peer): boolean {
    return this.#state !== 'down' && this.#isLive(uid)
  }

  refusedBy(uid: string): void {
    if (this.#isLive(uid)) this.#stopSelf('another member refuses its connections')
  }

  peerChanged(event: PeerEvent): void {
    if ((event.type !== 'peer-up' && event.type !== 'peer-down') || event.peer.role === 'client') return
    if (this.#state === 'down') return
    const entry = this.#entries.get(event.peer.uid)
    // A new member connects right after its first renewal.
    if (entry === undefined) void this.#refresh()
    else if (event.type === 'peer-up') this.#checkConnection(entry)
    else if (event.reason === 'left') this.#down(entry)
  }

  #isLive(uid: string): boolean {
    return (this.#entries.get(uid)?.member.state ?? 'down') !== 'down'
  }

  get #nowMs(): number {
    return this.#system.clock.now()
  }

  // Renewals

  #refresh(): Promise<void> {
    this.#queued ??= this.#latest.then(() => {
      this.#queued = null
      return this.#round()
    })
    this.#latest = this.#queued
    return this.#queued
  }

  async #round(): Promise<void> {
    this.#next?.cancel()
    const [leaseMs, sentMs] = [this.#leaseMs, this.#nowMs]
    const downsExpired = sentMs - this.#steadyMs >= leaseMs
    let waitMs = leaseMs / RENEWALS_PER_LEASE
    try {
      const rows = await this.#renew({ ...this.#self.member, state: this.#state, leaseMs, downsExpired })
      // After a gap, the other members get a whole lease to reach the table too.
      if (this.#nowMs - this.#renewedMs > leaseMs / 2) this.#steadyMs = this.#nowMs
      this.#renewedMs = sentMs
      if (this.#state !== 'down') this.#apply(rows)
      for (const { remainingMs } of rows) if (remainingMs > 0) waitMs = Math.min(waitMs, remainingMs + 1)
    } catch (error) {
      this.#log.debug('the membership of this node was not renewed; retrying', error)
      waitMs = Math.min(waitMs, RETRY_MS)
    }
    if (this.#state === 'down') return
    for (const entry of this.#entries.values()) this.#checkConnection(entry)
    this.#next = this.#system.timers.after(waitMs, () => void this.#refresh())
  }

  #apply(rows: readonly MemberRow[]): void {
    const own = rows.find(({ uid }) => uid === this.#system.uid)!
    if (!this.#isLive(own.uid)) return
    if (own.state === 'down') return void this.#stopSelf('it did not renew its lease in time')
    // This node comes last, so that it is never up without knowing the older members.
    for (const row of rows) if (row !== own) this.#applyRow(row)
    const listed = new Set(rows.map(({ uid }) => uid))
    for (const [uid, entry] of this.#entries) {
      if (listed.has(uid) && this.#isLive(uid)) entry.listedMs = this.#nowMs
      // The table has lost the row of a missing member. A running member writes its row again.
      else if (this.#isLive(uid)) {
        if (this.#nowMs - Math.max(entry.listedMs, this.#steadyMs) >= this.#leaseMs) this.#down(entry)
      } else if (this.#nowMs - entry.listedMs >= this.#removeAfterMs) {
        this.#entries.delete(uid)
        this.#change(entry, 'member-removed', { state: 'removed' })
      }
    }
    const remainingMs = this.#renewedMs + this.#leaseMs - this.#nowMs
    if (remainingMs <= 0) return
    const { state, reachable } = this.#self.member
    if (state === 'joining') this.#change(this.#self, 'member-up', { state: 'up', upNumber: own.upNumber })
    if (!reachable) this.#change(this.#self, 'member-reachable', { reachable: true })
    this.#lapse?.cancel()
    this.#lapse = this.#system.timers.after(remainingMs, () =>
      this.#change(this.#self, 'member-unreachable', { reachable: false }),
    )
  }

  #applyRow(row: MemberRow): void {
    const { uid, address, state, upNumber, remainingMs } = row
    let entry = this.#entries.get(uid)
    if (state === 'down') return void (entry !== undefined && this.#down(entry))
    if (this.#gone.has(uid)) return
    if (entry === undefined) {
      entry = this.#add(row)
      this.#change(entry, 'member-joined', { upNumber })
      this.#change(entry, 'member-up', { state: 'up' })
      // A member with the address of this node is an earlier run.
      if (address !== this.#system.address) this.#remoting.wantPeer(uid, address)
    }
    if (state === 'leaving' && entry.member.state === 'up') this.#change(entry, 'member-leaving', { state })
    if (entry.isReported || remainingMs <= 0 || this.#nowMs - entry.connectedMs < 2 * this.#leaseMs) return
    entry.isReported = true
    this.#log.warn(
      `member "${row.name}" is running, but cannot be reached at ${address}; check that address and the network`,
    )
  }

  // Members

  #add({ uid, name, address, roles, appVersion }: MemberInfo): Entry {
    const info = { uid, name, address, roles, appVersion }
    const member: Member = { ...info, state: 'joining', upNumber: 0, reachable: true, suspected: false }
    const entry = { member, listedMs: this.#nowMs, connectedMs: this.#nowMs, isReported: false }
    this.#entries.set(uid, entry)
    return entry
  }

  /** A member is unreachable once it has had no connection for the period of renewals. */
  #checkConnection(entry: Entry): void {
    const { uid, reachable } = entry.member
    if (entry === this.#self || !this.#isLive(uid)) return
    if (this.#remoting.connectedPeer(uid) !== null) {
      entry.connectedMs = this.#nowMs
      entry.isReported = false
      if (!reachable) this.#change(entry, 'member-reachable', { reachable: true })
    } else if (reachable && this.#nowMs - entry.connectedMs >= this.#leaseMs / RENEWALS_PER_LEASE)
      this.#change(entry, 'member-unreachable', { reachable: false })
  }

  #down(entry: Entry): void {
    const { uid } = entry.member
    if (!this.#isLive(uid)) return
    this.#gone.add(uid)
    entry.listedMs = this.#nowMs
    // The state comes first, because the end of the connection is reported to this object.
    entry.member = { ...entry.member, state: 'down' }
    this.#remoting.declareDown(uid)
    this.#change(entry, 'member-down', {})
  }

  #stopSelf(why: string): void {
    if (this.#state === 'down' || !this.#isLive(this.#system.uid)) return
    this.#lapse?.cancel()
    this.#change(this.#self, 'member-down', { state: 'down' })
    this.#log.error(`this node is marked as down in its cluster: ${why}. It is stopping; restart it to rejoin`)
    this.#system.stopAsDown()
  }

  #change(entry: Entry, type: MemberEventType, change: Partial<Member>): void {
    const member = { ...entry.member, ...change }
    entry.member = member
    const isAfter = (a: Member, b: Member): boolean => a.upNumber === 0 || (b.upNumber !== 0 && isOlder(b, a))
    this.members = [...this.#entries.values()].map(({ member }) => member).sort((a, b) => (isAfter(a, b) ? 1 : -1))
    this.#system.events.emit({ type, member })
    this.#system.registry.reachChanged(member.uid)
  }
}
