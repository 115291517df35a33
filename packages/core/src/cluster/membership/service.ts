import type { Deadline } from '../../host/timer-queue.ts'
import { actor, urgent } from '../../kernel/actor/actor.ts'
import type { Logger } from '../../kernel/actor/logger.ts'
import { type Protocol, protocol } from '../../kernel/actor/protocol.ts'
import type { MemberSource } from '../../network/network.ts'
import { networkOf } from '../../network/network-of.ts'
import { overdueMs } from '../../network/peers/patience.ts'
import { FromPeer } from '../../network/peers/peer.ts'
import { GOODBYE_MS, Quarantine } from '../../network/peers/runs.ts'
import type { Remoting } from '../../network/remoting.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import type { Census, Member, MemberEvent } from '../../system/members.ts'
import type { Peer, PeerEvent } from '../../system/peers.ts'
import { LeaseKeeper } from '../split-brain/lease-keeper.ts'
import { isDefaultStrategy } from '../split-brain/split-brain.ts'
import { type BootstrapVoteRequest, type BootstrapVoter, bootstrapVotes } from './bootstrap-votes.ts'
import type { SelfDownReason } from './cluster-view.ts'
import type { MembershipEffect } from './dissemination.ts'
import { type Gossip, isGossip } from './gossip.ts'
import { ALIVE, DOWN, type MemberRecord } from './member.ts'
import { Membership } from './membership.ts'
import { bootstrapSize, type MembershipSettings } from './options.ts'
import { Rejoining } from './rejoining.ts'
import { PLAIN, type Quorum, stakeFor, WORKER } from './stake.ts'

/** The protocol between the memberships of all nodes. Each is reached by its path. */
interface MembershipGossip extends BootstrapVoter {
  gossip: (gossip: Gossip) => void
}

const MembershipGossip: Protocol<MembershipGossip> = protocol<MembershipGossip>('troupe.membership')

const NAME = 'membership'
export const MEMBERSHIP_PATH: string = `/system/${NAME}`

/** How long a node may wait for `minMembers` before its log has a warning, in ms. */
const WARN_AFTER_MS = 10_000

/** Members dial a missing seed every second. A first request, with its default timeout of 5 s, must outlast this time. */
const DIAL_WAIT_MS = 3_000

/** For the log of a node that is down. */
const SELF_DOWN: Readonly<Record<SelfDownReason, string>> = {
  partition: 'it is on the losing side of a network partition',
  'lease-refused': 'its side of a network partition did not acquire the lease',
  'lease-lost': 'it could not renew the cluster lease',
  'declared-down': 'the other members removed it',
  refused: 'another member refuses its connections',
  'gave-up-member': 'it quarantined another member',
  'not-admitted': 'members became unreachable while it was joining',
}

/** Runs the {@link Membership} of one node: gives it time and messages, and carries out its effects. */
export class MembershipService implements MemberSource {
  readonly #system: LocalSystem
  readonly #remoting: Remoting
  readonly #settings: MembershipSettings
  readonly #rejoining: Rejoining
  #machine: Membership
  readonly #log: Logger
  /** Null for a split-brain strategy without a lease. */
  #lease: LeaseKeeper | null
  readonly #effects: MembershipEffect[] = []
  /** Connected nodes that are no members yet, and since when. */
  readonly #strangers = new Map<string, number>()
  /** When to warn of missing members; infinite after the warning. */
  #warnAtMs: number
  /** Runs that were given up before they were known as members. They may be well. */
  readonly #givenUp = new Quarantine()
  /** The addresses of the members that this node knew when it was marked as down, until it is up again. */
  readonly #formerAddresses = new Set<string>()
  /** The members whose end is postponed. */
  readonly #postponed = new Set<string>()
  /** Whether a search for seeds decides when this node may begin a cluster. */
  #isSearching = false
  #isApplying = false
  #next: Deadline | null = null
  #nextMs = Number.POSITIVE_INFINITY
  #isClosed = false

  /** @param isAlone whether the node has no seeds to wait for */
  constructor(system: LocalSystem, remoting: Remoting, settings: MembershipSettings, isAlone: boolean) {
    this.#system = system
    this.#remoting = remoting
    this.#settings = settings
    this.#log = system.logger(MEMBERSHIP_PATH)
    this.#warnAtMs = this.#nowMs + WARN_AFTER_MS
    this.#rejoining = new Rejoining(system, remoting, this.#log, () => this.#rejoin())
    this.#machine = this.#newMachine(isAlone, null)
    this.#lease = this.#newLease(this.#machine)
  }

  #newMachine(isAlone: boolean, quorum: Quorum | null): Membership {
    const { uid, name, address, runtime } = this.#system
    const { roles, appVersion } = this.#settings
    const self = { uid, name, address, roles, appVersion }
    const settings: MembershipSettings = {
      ...this.#settings,
      overdueMs: (member, sinceMs, waitMs) => {
        const peer = this.#remoting.connectedPeer(member)
        return overdueMs(peer === null ? undefined : this.#remoting.serviceOf(peer, MEMBERSHIP_PATH), sinceMs, waitMs)
      },
      awaitsSeeds: () =>
        this.#remoting.unfailedSeeds.some((seed) => {
          const peer = this.#remoting.peerAt(seed)
          return peer === null || !this.knows(peer.uid)
        }),
      lacksSeeds: (uids) => this.#lackingSeeds(uids).length > 0,
    }
    return new Membership(self, settings, runtime.random.stream('membership'), this.#nowMs, isAlone, quorum)
  }

  /** The founding seeds that lead to none of these nodes. Empty if a majority does. An alias of this node counts once it was dialled. */
  #lackingSeeds(uids: readonly string[]): readonly string[] {
    const { foundingSeeds = [], seedMajority } = this.#settings
    const lacking = foundingSeeds.filter(
      (seed) => !this.#remoting.isSelf(seed) && !uids.includes(this.#remoting.peerAt(seed)?.uid ?? ''),
    )
    return foundingSeeds.length - lacking.length < (seedMajority ?? 0) ? lacking : []
  }

  #newLease(machine: Membership): LeaseKeeper | null {
    const { lease } = this.#settings.splitBrain
    if (lease === undefined) return null
    return new LeaseKeeper(lease, {
      uid: this.#system.uid,
      timers: this.#system.timers,
      log: this.#log,
      claimed: (isGranted) => this.#apply(machine.claimed(isGranted, this.#nowMs)),
      lost: (wasStalled) => this.#apply(machine.lostLease(wasStalled, this.#nowMs)),
    })
  }

  /** Begins to take part in the cluster. Called once, when the node listens. */
  start(): void {
    const system = this.#system
    system.spawnInternal(urgent(this.#receiver()), NAME)
    system.extension(bootstrapVotes).serviceOf = (uid) => {
      const peer = this.#remoting.connectedPeer(uid)
      return peer === null ? null : this.#remoting.serviceOf<BootstrapVoter>(peer, MEMBERSHIP_PATH)
    }
    system.onStop('before-stop', NAME, () => this.#apply(this.#machine.leave(this.#nowMs)))
    this.stakeChanged()
    // Some peers connected before this.
    for (const peer of this.#remoting.peers) this.peerChanged({ type: 'peer-up', peer })
  }

  #rejoin(): void {
    const former = this.#machine
    this.#lease?.close()
    this.#machine = this.#newMachine(false, former.quorumToRejoin)
    this.#lease = this.#newLease(this.#machine)
    this.#givenUp.clearNodes()
    this.#strangers.clear()
    this.#warnAtMs = this.#nowMs + WARN_AFTER_MS
    this.#emit({ type: 'member-joined', member: this.#machine.self })
    if (this.#isSearching) this.mayFound(false)
    this.stakeChanged()
    for (const { address } of former.members) this.#formerAddresses.add(address)
    this.#remoting.followFormerMembers([...this.#formerAddresses])
  }

  stakeChanged(): void {
    this.#apply(this.#machine.declare(stakeFor(networkOf(this.#system)), this.#nowMs))
  }

  /** The connections are about to close: later messages and timeouts are ignored. */
  close(): void {
    this.#isClosed = true
    this.#next?.cancel()
    this.#rejoining.close()
    this.#lease?.close()
  }

  get members(): readonly Member[] {
    return this.#machine.members
  }

  /** Whether this node belongs to a cluster. */
  get isUp(): boolean {
    return this.#machine.self.state !== 'joining'
  }

  /** Null until this node is up. */
  census(): Census | null {
    if (!this.isUp) return null
    const { aloneAfterMs } = this.#settings
    const runningMs = this.#nowMs - this.#system.startedMs
    const others = this.#remoting.seeds.filter((seed) => !this.#remoting.isSelf(seed))
    const reached = others.flatMap((seed) => this.#remoting.peerAt(seed)?.uid ?? [])
    return {
      plain: this.#machine.withStake(PLAIN),
      workers: this.#machine.withStake(WORKER),
      seeds: new Set(reached),
      missesMostSeeds: 2 * (reached.length + 1) < others.length + 1,
      awaitsDialers: others.length === 0 && runningMs < Math.min(DIAL_WAIT_MS, aloneAfterMs),
    }
  }

  /** Whether `uid` is an unreachable member. */
  misses(uid: string): boolean {
    return this.#machine.member(uid)?.reachable === false
  }

  /** Whether `uid` is or was a member. */
  knows(uid: string): boolean {
    return this.#machine.knows(uid)
  }

  /** Says whether this node may begin a cluster. Without a call the lowest uid begins it. */
  mayFound(may: boolean): void {
    this.#isSearching = true
    this.#apply(this.#machine.mayFound(may, this.#nowMs))
  }

  // Reports of the connections

  /**
   * Whether the membership decides when that node is down. It does for nodes that listen, also before they are members. But
   * a node that never becomes a member is not dialled for ever.
   */
  judges({ uid, address }: Peer): boolean {
    if (this.#isClosed) return false
    if (this.#rejoining.isUnderWay && address !== '') return true
    if (this.#machine.knows(uid) || address === '') {
      this.#strangers.delete(uid)
      return this.#machine.judges(uid)
    }
    const sinceMs = this.#strangers.get(uid) ?? this.#nowMs
    this.#strangers.set(uid, sinceMs)
    if (this.#nowMs - sinceMs < this.#settings.removeAfterMs) return true
    this.#strangers.delete(uid)
    return false
  }

  refusedBy(uid: string): void {
    this.#apply(this.#machine.refusedBy(uid, this.#nowMs))
  }

  peerChanged(event: PeerEvent): void {
    // Clients are no members.
    if ('peer' in event && typeof event.peer === 'object' && event.peer.role === 'client') return
    if (event.type === 'peer-up') this.#apply(this.#machine.connected(event.peer.uid, this.#nowMs))
    else if (event.type === 'peer-down') {
      if (event.reason === 'node-down' && !this.knows(event.peer.uid)) this.#givenUp.add(event.peer.uid)
      this.#apply(this.#machine.ended(event.peer.uid, this.#nowMs, event.reason === 'left'))
    }
  }

  /** The actor that receives gossip, and requests for bootstrap votes. */
  #receiver() {
    return actor(MembershipGossip, () => ({
      gossip: (sent: unknown) => {
        // A node sends gossip in its own name only.
        if (!(sent instanceof FromPeer) || !isGossip(sent.payload) || sent.payload.from !== sent.uid) return
        this.#apply(this.#machine.receive(sent.payload, this.#nowMs, (record) => this.#postpone(record, sent.uid)))
      },
      pledge: (sent: unknown) =>
        sent instanceof FromPeer &&
        this.knows(sent.uid) &&
        this.#system.extension(bootstrapVotes).grant(sent.payload as BootstrapVoteRequest),
    }))
  }

  /**
   * Gossip of a member's stop may overtake the last answers of that member, and would close their link. So it is postponed while asks
   * are open on that link. A member's own news overtakes nothing, and an unreachable member has not stopped in order.
   *
   * @returns whether the record is learned later
   */
  #postpone(record: MemberRecord, from: string): boolean {
    const { uid } = record.info
    if (record.state < DOWN || record.opinion !== ALIVE || uid === from) return false
    if (this.#remoting.runs.book.byUid(uid)?.awaitsAnswers !== true) return false
    if (this.#postponed.has(uid)) return true
    this.#postponed.add(uid)
    const machine = this.#machine
    this.#system.timers.after(GOODBYE_MS, () => {
      this.#postponed.delete(uid)
      this.#apply(machine.learn(record, this.#nowMs))
    })
    return true
  }

  // Effects

  get #nowMs(): number {
    return this.#system.clock.now()
  }

  #apply(effects: readonly MembershipEffect[]): void {
    this.#effects.push(...effects)
    // An effect may cause more input. Its effects come after those that wait already.
    if (this.#isApplying) return
    this.#isApplying = true
    for (let effect = this.#effects.shift(); effect !== undefined; effect = this.#effects.shift()) {
      if (!this.#isClosed) this.#do(effect)
    }
    this.#isApplying = false
    this.#schedule()
  }

  #do(effect: MembershipEffect): void {
    switch (effect.type) {
      case 'send':
        return void this.#send(effect.to, effect.message)
      case 'event':
        if (effect.event.member.uid === this.#system.uid) return void this.#selfChanged(effect.event)
        return void this.#memberChanged(effect.event)
      case 'claim':
        if (this.#lease === null) this.#apply(this.#machine.claimed(false, this.#nowMs))
        return void this.#lease?.claim()
      case 'unclaim':
        return void this.#lease?.giveUp()
    }
  }

  /** Drops the message without a connection: a queued one would be outdated when it arrives. */
  #send(uid: string, message: Gossip): void {
    const peer = this.#remoting.connectedPeer(uid)
    if (peer !== null) this.#remoting.serviceOf<MembershipGossip>(peer, MEMBERSHIP_PATH).tell('gossip', message)
  }

  #selfChanged(event: MemberEvent): void {
    this.#emit(event)
    if (event.type === 'member-up') {
      this.#rejoining.up()
      this.#formerAddresses.clear()
      this.#remoting.followFormerMembers([])
    }
    if (event.type !== 'member-down') return
    const { downReason } = this.#machine
    const why = downReason === null ? '' : `: ${SELF_DOWN[downReason]}`
    const missed = this.members.filter(({ reachable, state }) => !reachable && state !== 'down').map(({ name }) => name)
    const whom = missed.length === 0 ? '' : `; it could not reach ${missed.join(', ')}`
    // Members without a store keep their votes, but their loss must not end the processes that have the data.
    const isOutvoted = downReason === 'partition' && isDefaultStrategy(this.#settings.splitBrain)
    this.#rejoining.down(`${why}${whom}`, !(isOutvoted && this.#machine.isWithData))
  }

  #memberChanged(event: MemberEvent): void {
    const { type, member } = event
    const { uid, address } = member
    if (type === 'member-down') this.#remoting.declareDown(uid)
    this.#emit(event)
    if (type !== 'member-joined' || member.state === 'down') return
    // Connects at once: probes need a connection. A former run at the address of this node is over.
    if (address !== this.#system.address && this.#remoting.wantPeer(uid, address)) return
    if (address === '' && this.#system.address === '')
      this.#log.warn(
        `neither this node nor the member "${member.name}" has an address, so they cannot connect, and this node marks ` +
          'that member as down; give the transport a `port` (0 picks a free one)',
      )
    const isGivenUp = this.#givenUp.has(uid)
    this.#apply(isGivenUp ? this.#machine.givenUp(uid, this.#nowMs) : this.#machine.ended(uid, this.#nowMs))
  }

  #emit(event: MemberEvent): void {
    this.#system.events.emit(event)
    this.#system.registry.reachChanged(event.member.uid)
  }

  // Time

  #schedule(): void {
    const { nextMs } = this.#machine
    // A timer that is due earlier schedules the next one.
    if (this.#isClosed || nextMs === Number.POSITIVE_INFINITY || this.#nextMs <= nextMs) return
    this.#next?.cancel()
    this.#nextMs = nextMs
    this.#next = this.#system.timers.after(Math.max(0, nextMs - this.#nowMs), () => {
      this.#nextMs = Number.POSITIVE_INFINITY
      this.#apply(this.#machine.nextMs <= this.#nowMs ? this.#machine.tick(this.#nowMs) : [])
      if (this.#nowMs >= this.#warnAtMs) this.#warn()
    })
  }

  /** Warns once if this node still waits for `minMembers`. */
  #warn(): void {
    this.#warnAtMs = Number.POSITIVE_INFINITY
    const { length } = this.members
    const minMembers = bootstrapSize(this.#settings)
    if (this.members.some(({ state }) => state !== 'joining')) return
    const lacking = this.#lackingSeeds(this.members.map(({ uid }) => uid))
    if (this.#rejoining.isUnderWay)
      this.#log.warn(
        'waiting to rejoin: this node reaches neither its cluster nor enough of the former members to create it again; ' +
          'check the network, or start those nodes',
      )
    else if (length < minMembers)
      this.#log.warn(
        `waiting to form a cluster: ${length} of the ${minMembers} nodes required by minMembers are connected`,
      )
    else if (lacking.length > 0)
      this.#log.warn(
        `waiting to form a cluster: this node needs a majority of its seeds, and does not reach ${lacking.join(', ')}; ` +
          'start those nodes, or remove retired ones from SEEDS. A node that starts a cluster alone lists only its own address',
      )
  }
}
