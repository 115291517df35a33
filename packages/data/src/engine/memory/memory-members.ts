import type { Deferred, MemberChanges, Renewal } from '@troupe/core/internal/network'
import { CURRENT, UNNAMED } from '../../shards/versions.ts'
import { AWAITED_MS, type Heartbeat, type Leases, type NodeLease } from '../engine.ts'

/** A lease that has ended this recently is still reported as the next expiry. */
const RECENT_MS = 100
/** A slow database holds the lock of changes for this time after each one. */
const LOCKED_US = 50_000

/** Rows in the order of their versions, so that a read of the changes takes time only for those. */
class VersionedRows<T> {
  readonly byKey: Map<string, T>
  readonly #log: { readonly version: number; readonly key: string; readonly row: T }[]

  constructor(original?: VersionedRows<T>) {
    this.byKey = new Map(original?.byKey)
    this.#log = original === undefined ? [] : [...original.#log]
  }

  set(key: string, row: T, version: number): void {
    this.byKey.set(key, row)
    this.#log.push({ version, key, row })
  }

  after(since: number): T[] {
    const changed = this.#log.slice(this.#log.findLastIndex(({ version }) => version <= since) + 1)
    return changed.filter(({ key, row }) => this.byKey.get(key) === row).map(({ row }) => row)
  }
}

/** The ends of the running leases, by uid. All leases have the same length, so the order of renewal is the order of expiry. */
class Expiries extends Map<string, number> {
  renew(uid: string, untilMs: number): void {
    this.delete(uid)
    this.set(uid, untilMs)
  }

  takeExpired(nowMs: number): readonly string[] {
    const expired: string[] = []
    for (const [uid, untilMs] of this) {
      if (untilMs > nowMs) break
      this.delete(uid)
      expired.push(uid)
    }
    return expired
  }

  nextMs(nowMs: number): number | null {
    for (const untilMs of this.values()) if (untilMs > nowMs - RECENT_MS) return untilMs - nowMs
    return null
  }
}

/** The time of the database: monotonic for leases, and the wall clock for versions. */
export interface Moment {
  readonly nowMs: number
  readonly nowUs: number
}

/** The tables of the engine in memory that list members, their registrations, and the leases of nodes. */
export class MemoryMembers {
  /** The release of the cluster. */
  release: number = UNNAMED
  /** The time of the latest heartbeat of each node that does not accept `CURRENT`, by uid. */
  #behind = new Map<string, number>()
  #members = new VersionedRows<MemberChanges['members'][number]>()
  #registrations = new VersionedRows<MemberChanges['registrations'][number]>()
  #nodes = new VersionedRows<NodeLease>()
  #memberLeases = new Expiries()
  #nodeLeases = new Expiries()
  /** The serial of each member's latest renewal. */
  #serials = new Map<string, number>()
  #versions = new Set<number>()
  #version = 0

  /** The names of the nodes that offer a space, and whose lease has not ended. */
  usersOf(space: number, { nowMs }: Moment): readonly string[] {
    const isUser = ({ uid, state, offers }: NodeLease): boolean =>
      state === 'live' && (this.#nodeLeases.get(uid) ?? 0) > nowMs && offers.includes(space)
    return [...this.#nodes.byKey.values()].filter(isUser).map(({ name }) => name)
  }

  copy(): MemoryMembers {
    const copy = new MemoryMembers()
    copy.#members = new VersionedRows(this.#members)
    copy.#registrations = new VersionedRows(this.#registrations)
    copy.#nodes = new VersionedRows(this.#nodes)
    copy.#memberLeases = new Expiries(this.#memberLeases)
    copy.#nodeLeases = new Expiries(this.#nodeLeases)
    copy.#serials = new Map(this.#serials)
    copy.#versions = new Set(this.#versions)
    copy.#version = this.#version
    copy.release = this.release
    copy.#behind = new Map(this.#behind)
    return copy
  }

  /** Renews only the lease of a member. @returns null if a slow database would apply the whole renewal */
  deferRenewal({ uid, state, serial, leaseMs }: Renewal, moment: Moment): Deferred | null {
    if (!this.#isLocked(moment) || state === 'down' || serial <= (this.#serials.get(uid) ?? 0)) return null
    return extend(this.#memberLeases, uid, moment.nowMs + leaseMs)
  }

  /** Renews only the lease of a node. @returns null if a slow database would apply the whole heartbeat */
  deferHeartbeat({ uid, leaseMs }: Heartbeat, moment: Moment): Deferred | null {
    return this.#isLocked(moment) ? extend(this.#nodeLeases, uid, moment.nowMs + leaseMs) : null
  }

  #isLocked({ nowUs }: Moment): boolean {
    return Math.abs(nowUs - this.#version) < LOCKED_US
  }

  renew(renewal: Renewal, moment: Moment): MemberChanges {
    const { uid, serial, followed, added } = renewal
    const members = this.#members
    if (members.byKey.get(uid)?.state !== 'down' && serial > (this.#serials.get(uid) ?? 0)) this.#write(renewal, moment)
    const isComplete = !this.#versions.has(renewal.since)
    const since = isComplete ? 0 : renewal.since
    const changed = members.after(since).filter((row) => row.uid !== uid && !(isComplete && row.state === 'down'))
    const registrations = new Set([
      ...this.#registrations.after(since).filter(({ protocol }) => followed?.includes(protocol) ?? true),
      ...(added.length === 0 ? [] : this.#registrations.after(0).filter(({ protocol }) => added.includes(protocol))),
    ])
    return {
      version: this.#version,
      isComplete,
      nextExpiryMs: this.#memberLeases.nextMs(moment.nowMs),
      members: [...changed, members.byKey.get(uid)!],
      registrations: [...registrations].filter(
        (row) => row.uid !== uid && members.byKey.get(row.uid)!.state !== 'down',
      ),
    }
  }

  #write(renewal: Renewal, moment: Moment): void {
    const { uid, name, address, roles, appVersion, state, leaseMs } = renewal
    const members = this.#members
    const leases = this.#memberLeases
    const own = members.byKey.get(uid)
    const downsExpired = renewal.downsExpired && (leases.get(uid) ?? 0) - moment.nowMs > leaseMs / 2
    this.#serials.set(uid, renewal.serial)
    if (state === 'down') leases.delete(uid)
    else leases.renew(uid, moment.nowMs + leaseMs)
    if (own?.state !== state) {
      const highest = (): number => Math.max(0, ...Array.from(members.byKey.values(), (row) => row.upNumber))
      const upNumber = own?.upNumber ?? (renewal.upNumber || 1 + highest())
      members.set(uid, { uid, name, address, roles, appVersion, state, upNumber }, this.#next(moment))
    }
    for (const other of downsExpired ? leases.takeExpired(moment.nowMs) : [])
      members.set(other, { ...members.byKey.get(other)!, state: 'down' }, this.#next(moment))
    const replaced = renewal.replacesAll ? this.#registrations.after(0).filter((row) => row.uid === uid) : []
    for (const row of [...replaced.map((row) => ({ ...row, actors: [] })), ...renewal.registered])
      this.#registrations.set(`${uid} ${row.protocol}`, { ...row, uid }, this.#next(moment))
  }

  heartbeat(
    { leaseMs, release = UNNAMED, ...node }: Heartbeat,
    since: number,
    moment: Moment,
  ): Omit<Leases, 'spaces' | 'maxConnections'> {
    const { uid, offers, problem } = node
    const nodes = this.#nodes
    const own = nodes.byKey.get(uid)
    this.#nodeLeases.renew(uid, moment.nowMs + leaseMs)
    if (own?.state !== 'live' || own.problem !== problem || own.offers.join() !== offers.join())
      nodes.set(uid, { ...node, state: 'live', drained: own?.drained ?? [] }, this.#next(moment))
    for (const other of this.#nodeLeases.takeExpired(moment.nowMs))
      this.changeNode(other, () => ({ state: 'expired' }), moment)
    const isComplete = !this.#versions.has(since)
    return {
      version: this.#version,
      isComplete,
      nextExpiryMs: this.#nodeLeases.nextMs(moment.nowMs),
      nowUs: moment.nowUs,
      release: this.#raiseRelease(node, release, moment),
      nodes: nodes.after(isComplete ? 0 : since).filter(({ state }) => !isComplete || state !== 'left'),
    }
  }

  #raiseRelease(node: Pick<Heartbeat, 'uid' | 'name'>, accepted: number, { nowMs }: Moment): Leases['release'] {
    if (this.release === CURRENT) return { stored: CURRENT, waitingFor: [] }
    if (accepted < CURRENT) this.#behind.set(node.uid, nowMs)
    const waitingFor: string[] = []
    for (const [uid, seenMs] of this.#behind) {
      const { name, state } = this.#nodes.byKey.get(uid)!
      const isReplaced = name === node.name && accepted >= CURRENT
      if (state !== 'live' && (isReplaced || nowMs - seenMs > AWAITED_MS)) this.#behind.delete(uid)
      else waitingFor.push(name)
    }
    if (waitingFor.length === 0) this.release = CURRENT
    return { stored: this.release, waitingFor }
  }

  changeNode(uid: string, change: (node: NodeLease) => Partial<NodeLease>, moment: Moment): void {
    const node = this.#nodes.byKey.get(uid)
    if (node === undefined) return
    const changed = { ...node, ...change(node) }
    if (changed.state !== 'live') this.#nodeLeases.delete(uid)
    this.#nodes.set(uid, changed, this.#next(moment))
  }

  /** Versions follow the clock, so that none is used again after a rewind. */
  #next({ nowUs }: Moment): number {
    this.#version = Math.max(this.#version + 1, nowUs)
    this.#versions.add(this.#version)
    return this.#version
  }
}

function extend(leases: Expiries, uid: string, untilMs: number): Deferred {
  if (!leases.has(uid)) return 'no-lease'
  leases.renew(uid, untilMs)
  return 'lease-only'
}
