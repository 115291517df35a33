import type { ActorSystem, Logger, Member } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { bootstrapVotes, networkOf } from '@troupe/core/internal/network'
import { type Named, titleOf } from '../../rows/errors.ts'
import { firstMap, nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import { type Catalog, catalog, type StoredType } from '../folder/catalog.ts'
import { nodeWitness, OTHER_PROPOSAL, Witness, type WitnessReport, type WitnessRequest } from '../folder/witness.ts'
import { controlReplicas } from '../placement/rules/replicas.ts'
import { presentHosts } from './absences.ts'
import { creators, SEED_WAIT_MS } from './creators.ts'
import { type HostView, hasEnded, isMajority, liveMembers } from './hosts.ts'
import { Rollout } from './rollout.ts'

/*
 * A keyspace is bootstrapped exactly once, even if messages are lost and nodes crash:
 *
 * 1. The oldest member proposes a map without shards. Each node without a map adopts it, and keeps it.
 * 2. The first shards are created when a majority of the `Creators` has the same map, so no second map gets that far. Members
 *    that lack the keyspace count if they have promised that map: through their witness, or in a rolling update through a bootstrap vote for
 *    an in-memory keyspace.
 * 3. A map with shards replaces one without, in which nothing can have been stored.
 *
 * Steps 1 and 2 wait while a member may hold data of the keyspace, or lists it in its catalog.
 *
 * A promise stores no rows. So both steps also wait until a durable keyspace has hosts for its replicas, or on a majority of the nodes
 * that can hold it. If too few programs open it, it is planned in the catalog, and the other store nodes start hosts as stand-ins.
 */

/** How long to wait for members that have not joined the keyspace yet. */
const JOIN_WAIT_MS = 2_000
/** How long to wait for a member without a witness, which cannot be asked about its folders. */
const SILENT_MS = SEED_WAIT_MS
/** After this time the log names the members that the bootstrap is waiting for. */
const LATE_MS = 15_000
const WITNESS_TIMEOUT = { timeoutMs: 2_000 } as const

interface Testimony {
  readonly objection: string | null
  /** The id of the map that the member has promised. */
  readonly promised: string | null
  readonly mayStandIn: boolean
  readonly isBystander: boolean
}

/** Decides when a keyspace gets its first map and its first shards. */
export class Bootstrap {
  readonly rollout: Rollout
  readonly #system: ActorSystem
  readonly #keyspace: Named
  readonly #type: StoredType
  readonly #isDurable: boolean
  readonly #log: Logger
  readonly #startedMs: number
  /** The last time at which the bootstrap was not waiting for any member. */
  #completeMs: number
  /** The latest testimony of each member, by uid. */
  readonly #reports = new Map<string, Testimony>()
  /** The time since which each member has lacked the keyspace, by uid. */
  #lackingMs = new Map<string, number>()
  /** The members that may hold the data, by name, each with the time until which it blocks the bootstrap after it has left. */
  readonly #suspects = new Map<string, number>()
  /** The uids of the members at the last tick, including those that are down. */
  #known = new Set<string>()
  #isAsking = false
  readonly #catalog: Catalog
  /** The number of deletions of the keyspace at the last tick. */
  #deletions = 0

  constructor(system: ActorSystem, keyspace: Named, isDurable: boolean, log: Logger, type: StoredType) {
    this.#system = system
    this.#keyspace = keyspace
    this.#type = type
    this.#isDurable = isDurable
    this.#log = log
    this.#catalog = system.extension(catalog)
    this.rollout = new Rollout(system)
    this.#startedMs = system.clock.now()
    this.#completeMs = this.#startedMs
  }

  /** Call it on each tick. @returns the reason why the bootstrap is overdue; null if it is not */
  observe(hosts: readonly HostView[], map: ShardMap | null): string | null {
    const { rollout } = this
    const isDone = map !== null && map.shards.length > 0
    const wasDeferred = rollout.isDeferred
    const missingHolders = isDone ? null : this.#missingHolders(hosts)
    const isHeldUp = !isDone && (this.#isObjected(hosts) || missingHolders !== null)
    rollout.observe(hosts, isDone, isHeldUp || (!isDone && this.#offlineCreators(map, hosts) !== null))
    if (rollout.isDeferred !== wasDeferred)
      this.#log.info(
        `${titleOf(this.#keyspace)} is new: continue the rolling update with ${rollout.pending.join(', ')}`,
      )
    if (isDone) return null
    this.#forgetIfDeleted()
    const nowMs = this.#system.clock.now()
    const lacking = this.#lacking(hosts)
    this.#lackingMs = new Map(lacking.map(({ uid }) => [uid, this.#lackingMs.get(uid) ?? nowMs]))
    if (this.#isDurable) this.#noteSuspects(hosts, nowMs)
    if (lacking.length > 0) this.#askMembers(lacking, map)
    if (missingHolders !== null) this.#callStandIns(hosts)
    const overdue =
      this.#offlineCreators(map, hosts) ?? this.#existingData(hosts) ?? missingHolders ?? this.#lateMembers(lacking)
    if (overdue === null) this.#completeMs = nowMs
    return nowMs - this.#completeMs > LATE_MS ? overdue : null
  }

  /** Whether a node without the shards lists the keyspace, or has files of it. */
  isKnown(hosts: readonly HostView[]): boolean {
    return hosts.some(({ isListed }) => isListed) || this.#isObjected(hosts)
  }

  #isObjected(hosts: readonly HostView[]): boolean {
    return this.#lacking(hosts).some(({ uid }) => this.#reports.get(uid)?.objection != null)
  }

  /** A deletion also covers the data of members that have stopped. */
  #forgetIfDeleted(): void {
    const deletions = this.#catalog.deletions(this.#keyspace.name)
    if (deletions === this.#deletions) return
    this.#deletions = deletions
    this.#suspects.clear()
    this.#reports.clear()
  }

  /** A member must not clear the way for an empty keyspace by stopping. */
  #noteSuspects(hosts: readonly HostView[], nowMs: number): void {
    const { members } = this.#system
    // A member may join and leave between two ticks.
    for (const { uid, name } of members)
      if (!this.#known.has(uid) && !this.#suspects.has(name)) this.#suspects.set(name, nowMs + SILENT_MS)
    this.#known = new Set(members.map(({ uid }) => uid))
    for (const { uid, name } of liveMembers(members)) {
      const host = hosts.find((one) => one.uid === uid)
      const isAsked = this.#reports.get(uid)?.objection === null || this.rollout.pending.includes(name)
      if (host?.keyspace != null) this.#suspects.set(name, Number.POSITIVE_INFINITY)
      else if (host === undefined ? isAsked : host.standing !== 'loading') this.#suspects.delete(name)
      else this.#suspects.set(name, Math.max(this.#suspects.get(name) ?? 0, nowMs + SILENT_MS))
    }
    const { plain, workers } = this.#system.extension(creators).bystanders()
    for (const { uid, name } of members)
      if ((plain.has(uid) || workers.has(uid)) && !this.#hadData(name)) this.#suspects.delete(name)
  }

  #hadData(name: string): boolean {
    return this.#suspects.get(name) === Number.POSITIVE_INFINITY
  }

  /** The members without the keyspace, except those that are known to have no store. */
  #lacking(hosts: readonly HostView[]): readonly Member[] {
    const { plain } = this.#system.extension(creators).bystanders()
    return liveMembers(this.#system.members).filter(
      ({ uid, name }) => hosts.every((host) => host.uid !== uid) && (!plain.has(uid) || this.#hadData(name)),
    )
  }

  /** A witness stores only the first map. Its node cannot use the keyspace until it meets one of the initial members. */
  #offlineCreators(map: ShardMap | null, hosts: readonly HostView[]): string | null {
    if (map === null || hosts.some(({ node }) => nodesOf(map).has(node))) return null
    return `${titleOf(this.#keyspace)} was created on nodes that are offline: start those nodes with a program that uses this data. ${this.#advice}`
  }

  get #advice(): string {
    return `If the data is lost, run "troupe delete-type ${this.#keyspace.name} --yes" to start without data`
  }

  /** The members that lack the keyspace, and have a disk for its replicas. */
  #unusedStores(hosts: readonly HostView[]): readonly Member[] {
    if (!this.#isDurable) return []
    const { workers } = this.#system.extension(creators).bystanders()
    const stores = this.#lacking(hosts).filter(
      ({ uid }) => this.#reports.get(uid)?.mayStandIn === true && !workers.has(uid),
    )
    // A gateway is never the only stand-in of a single node: see `withStandIns`.
    const isPair = stores.length === 1 && hosts.filter(({ holdsCopies }) => holdsCopies).length === 1
    return isPair && this.#reports.get(stores[0]!.uid)!.isBystander ? [] : stores
  }

  /** Whether the first replicas may be on these nodes alone. */
  #areEnoughHolders(holders: readonly HostView[], hosts: readonly HostView[]): boolean {
    const { copies } = this.#type.terms
    // Without stand-ins, the other replicas may never come.
    const wanted = this.#allowsStandIns ? copies : Math.floor(copies / 2) + 1
    if (!this.#isDurable || holders.length >= wanted) return true
    const hosting = hosts.filter(({ holdsCopies, isArriving }) => holdsCopies || isArriving)
    return 2 * holders.length > hosting.length + this.#unusedStores(hosts).length
  }

  /** Names the members whose disks the keyspace waits for. @returns null if there are none */
  #missingHolders(hosts: readonly HostView[]): string | null {
    const names = this.#unusedStores(hosts).map(({ name }) => name)
    const holders = hosts.filter(({ holdsCopies }) => holdsCopies)
    if (names.length === 0 || this.#areEnoughHolders(holders, hosts)) return null
    const wayOut = `also call ${this.#keyspace.kind}(...) on ${names.sort().join(', ')}, or lower "copies"`
    return `${titleOf(this.#keyspace)} is not initialized, because too few nodes hold it: ${wayOut}`
  }

  get #allowsStandIns(): boolean {
    return this.#system.extension(nodeWitness).standIn?.canRun(this.#type.terms) === true
  }

  #callStandIns(hosts: readonly HostView[]): void {
    if (!this.#countsPromises || this.#catalog.idsOf(this.#type.name).length > 0 || !this.#isNew(hosts)) return
    const isWanted = hosts.some(({ holdsCopies, isKept }) => holdsCopies && !isKept)
    if (isWanted && this.#allowsStandIns) this.#catalog.plan(this.#type)
  }

  #lateMembers(lacking: readonly Member[]): string | null {
    const { workers } = this.#system.extension(creators).bystanders()
    const names = lacking.filter(({ uid, state }) => state === 'up' && !workers.has(uid)).map(({ name }) => name)
    if (names.length === 0 || this.rollout.isDeferred) return null
    return `${titleOf(this.#keyspace)} is not initialized: also call ${this.#keyspace.kind}(...) on ${names.sort().join(', ')}`
  }

  /** Describes a member that has data of the keyspace, or cannot tell yet. @returns null if there is none */
  #existingData(hosts: readonly HostView[]): string | null {
    const described = (name: string, why: string, advice: string): string =>
      `${titleOf(this.#keyspace)} cannot be created yet, because ${name} ${why}: ${advice}`
    for (const { name, standing, keyspace, elsewhere } of hosts) {
      if (standing === 'loading')
        return described(name, 'has not yet read its disk, which may contain existing data', 'see the log of that node')
      if (keyspace != null) return described(name, 'already has data under that name', 'see the log of that node')
      if (elsewhere != null)
        return described(
          name,
          `has ${elsewhere} in another folder`,
          'start that node with that folder, or delete the file to start without data',
        )
    }
    for (const { name, uid } of this.#lacking(hosts)) {
      const objection = this.#reports.get(uid)?.objection ?? null
      if (objection !== null)
        return described(
          name,
          `has ${objection}`,
          `start the nodes that stored the data, with a program that uses that data. ${this.#advice}`,
        )
    }
    const listing = hosts.find(({ isListed }) => isListed)
    if (listing !== undefined)
      return described(
        listing.name,
        'has it in its list of types',
        `start the nodes that stored the data. ${this.#advice}`,
      )
    const live = liveMembers(this.#system.members)
    for (const [name, untilMs] of this.#suspects)
      if (untilMs > this.#system.clock.now() && live.every((member) => member.name !== name))
        return described(name, 'has stopped, and may hold existing data', 'start that node, or restart this one')
    return null
  }

  /** Whether the members that lack the keyspace vote. In a new cluster they first get some time to open it. */
  get #countsPromises(): boolean {
    return this.rollout.isDeferred || (this.#isDurable && this.#system.clock.now() - this.#startedMs >= SILENT_MS)
  }

  #askMembers(lacking: readonly Member[], map: ShardMap | null): void {
    const isPromise = this.#countsPromises
    if (this.#isAsking || !(isPromise || this.#isDurable)) return
    this.#isAsking = true
    const request: WitnessRequest = { keyspace: this.#keyspace.name, map, isPromise }
    const reports = this.#isDurable
      ? this.#system.findAll(Witness).map((witness) => witness.ask('testify', request, WITNESS_TIMEOUT))
      : lacking.map(({ uid }) => this.#voteOf(uid, map))
    const answers = reports.map(async (answer) => {
      const report = await answer
      if (report === null) return
      const { uid, objection, mayStandIn = true, isBystander = false } = report
      const promised = isPromise && objection === null ? (map?.id ?? null) : null
      this.#reports.set(uid, { objection, promised, mayStandIn, isBystander })
    })
    // A member that does not answer is asked again.
    void Promise.allSettled(answers).then(() => {
      this.#isAsking = false
    })
  }

  /** An in-memory keyspace has no files to check, so any member can promise. The id of a map is the uid of its proposer. */
  async #voteOf(uid: string, map: ShardMap | null): Promise<WitnessReport | null> {
    const service = this.#system.extension(bootstrapVotes).serviceOf(uid)
    if (service === null) return null
    const isGranted = await service.ask('pledge', { topic: this.#keyspace.name, uid: map?.id ?? null }, WITNESS_TIMEOUT)
    return { uid, objection: isGranted ? null : OTHER_PROPOSAL }
  }

  /** Whether it is certain that no member holds data of the keyspace. */
  #isNew(hosts: readonly HostView[]): boolean {
    if (this.#existingData(hosts) !== null) return false
    if (!this.#isDurable) return true
    const nowMs = this.#system.clock.now()
    const witnesses = this.#system.findAll(Witness)
    return this.#lacking(hosts).every(({ uid, name, reachable }) => {
      if (this.#reports.has(uid)) return true
      if (!reachable || witnesses.some((witness) => nodeOf(witness) === uid)) return false
      return this.rollout.pending.includes(name) || nowMs - (this.#lackingMs.get(uid) ?? nowMs) >= SILENT_MS
    })
  }

  /**
   * Step 1, on a node without a map.
   *
   * @returns null if another node must propose the map, or members are missing
   */
  propose(hosts: readonly HostView[]): ShardMap | null {
    const { uid, members } = this.#system
    const counted = members.filter(({ state }) => state === 'up' || state === 'leaving')
    const joined = members.length === 0 ? hosts : counted.flatMap((one) => hosts.filter((host) => host.uid === one.uid))
    const holders = joined.filter(({ holdsCopies }) => holdsCopies)
    if (holders[0]?.uid !== uid || !this.#isNew(hosts) || !this.#areEnoughHolders(holders, hosts)) return null
    if (holders.length === 1 && networkOf(this.#system).census()?.awaitsDialers) return null
    const witnesses = this.#countsPromises ? this.#lacking(hosts).filter(({ uid }) => this.#reports.has(uid)) : []
    if (!this.#areEnough([...joined, ...witnesses], counted)) return null
    // An id is never reused, although the same run may create the keyspace again after its deletion.
    const deletions = this.#catalog.deletions(this.#keyspace.name)
    return firstMap(
      this.#catalog.isDeleted(this.#keyspace.name, uid) ? `${uid}-${deletions}` : uid,
      this.#type.terms,
      holders.slice(0, controlReplicas(holders.length)).map(({ node }) => node),
    )
  }

  /** Step 2: whether a map without shards may get its first shards. */
  isAccepted(map: ShardMap, hosts: readonly HostView[]): boolean {
    const { id, shards } = map
    if (shards.length > 0 || !this.#isNew(hosts)) return false
    if (!this.#areEnoughHolders(presentHosts(map, hosts), hosts)) return false
    const following = hosts.filter(({ version }) => version?.id === id)
    const witnesses = this.#lacking(hosts).filter(({ uid }) => this.#reports.get(uid)?.promised === id)
    return this.#areEnough([...following, ...witnesses], this.#system.members)
  }

  /** @param expected the members without which the bootstrap first waits for `JOIN_WAIT_MS` */
  #areEnough(supporters: readonly { readonly uid: string }[], expected: readonly Member[]): boolean {
    const uids = new Set(supporters.map(({ uid }) => uid))
    const awaited = new Set(expected.map(({ uid }) => uid))
    const voters = this.#system.extension(creators).members
    if (voters.every((member) => uids.has(member.uid) || !awaited.has(member.uid))) return true
    const votes = voters.filter(({ uid }) => uids.has(uid)).length
    return this.#system.clock.now() - this.#startedMs > JOIN_WAIT_MS && isMajority(votes, voters)
  }

  /** Whether most initial members of an in-memory keyspace stopped before they created its first shards. */
  isAbandoned({ shards, control }: ShardMap): boolean {
    if (this.#isDurable || shards.length > 0) return false
    return 2 * control.copies.filter(({ node }) => hasEnded(node, this.#system)).length >= control.copies.length
  }
}

/** Whether a node that has the map `old` adopts `next`. */
export function replaces(next: ShardMap, old: ShardMap | null): boolean {
  if (old === null) return true
  if (next.id === old.id) return next.epoch > old.epoch
  return old.shards.length === 0 && next.shards.length > 0
}
