import type { ActorSystem } from '@troupe/core'
import { machineOf } from '@troupe/strategies/internal'
import { type ClusterRelease, clusterRelease } from '../../shards/cluster-release.ts'
import { nodesOf } from '../../shards/shard-map.ts'
import type { KeyspaceStatus } from '../../shards/status.ts'
import { CURRENT, UNNAMED } from '../../shards/versions.ts'
import { type Capacity, capacity } from '../capacity/capacity.ts'
import { type DiskSpace, diskSpaceOf } from '../capacity/disk-space.ts'
import { type HostFacts, type HostView, versionOf, withDisksOnly } from '../control/hosts.ts'
import { hasAbsentNodes, withStandIns } from '../control/stand-ins.ts'
import { type LiveNode, lagOf, statusOf } from '../control/status.ts'
import { type Catalog, catalog } from '../folder/catalog.ts'
import { type NodeWitness, nodeWitness } from '../folder/witness.ts'
import { isGettingShards } from '../placement/first-shards.ts'
import { cpuLoadOf } from '../placement/spread-need.ts'
import type { HostNode } from './host-node.ts'
import type { HostHealth, HostOptions } from './protocol.ts'
import { Readiness } from './readiness.ts'
import { GROWN_MS } from './succession.ts'

/** Describes a host to its peers, in the status, and to readiness probes. */
export class HostReport {
  readonly #system: ActorSystem
  readonly #options: HostOptions
  readonly #parts: HostNode
  readonly #readiness: Readiness
  readonly #release: ClusterRelease
  readonly #capacity: Capacity
  readonly #catalog: Catalog
  readonly #witness: NodeWitness
  readonly #diskSpace: DiskSpace | null

  constructor(system: ActorSystem, options: HostOptions, parts: HostNode) {
    this.#system = system
    this.#options = options
    this.#parts = parts
    this.#readiness = new Readiness(system, options.disk !== null, options.replicate.neededCopies)
    this.#release = system.extension(clusterRelease)
    this.#catalog = system.extension(catalog)
    this.#witness = system.extension(nodeWitness)
    this.#capacity = system.extension(capacity)
    this.#capacity.add(() => parts.replicas.footprint)
    this.#diskSpace = options.diskMeter === null ? null : diskSpaceOf(system, options.diskMeter)
    this.#diskSpace?.add(() => parts.replicas.diskNeed)
  }

  get facts(): HostFacts {
    const { uid, name, address } = this.#system
    const holdsCopies = this.#options.holdsCopies && !this.#parts.awaitsDrain
    const { isKept, zone, priority, disk, replicate, diskMeter, revisions } = this.#options
    const { identity, replicas, controller, map, shutdown } = this.#parts
    const isAdmitted = this.#isAdmitted
    return {
      uid,
      name,
      holdsCopies: holdsCopies && isAdmitted,
      isArriving: holdsCopies && !isAdmitted && identity.refusal === null && this.#parts.problems.current === null,
      hasDisk: disk !== null,
      isListed: !map.hasShards && disk !== null && this.#catalog.has(this.#options.name),
      isKept,
      isBystander: this.#isBystander,
      zone,
      machine: machineOf(address),
      keepsDemotions: true,
      release: this.#release.accepted,
      savedRelease: map.saved?.release?.required ?? UNNAMED,
      awaitsRelease: this.#awaitsRelease,
      copies: replicate.copies,
      priority,
      isStarting: replicas.isStarting || !isAdmitted,
      replaces: this.#readiness.replaces,
      isStopping: shutdown !== null,
      behind: replicas.behind,
      broken: replicas.broken,
      leading: replicas.leading,
      leaderless: replicas.leaderless,
      lagging: replicas.lagging,
      isStalled: diskMeter?.isStalled === true,
      revisions: revisions.latest,
      problem: this.#problem,
      setAside: identity.section?.folder.asides.status ?? null,
      shortage: this.#capacity.shortage,
      diskShortage: this.#diskSpace?.shortage ?? null,
      controllerProblem: controller.problem,
      moves: controller.slowMoves,
      cpu: cpuLoadOf(this.#system),
      version: versionOf(map.saved),
      // Last, because V8 is slow to add properties to a spread object.
      ...identity.facts,
    }
  }

  /** A new node may replace a single one, with a program that has dropped all types. That one stops within `GROWN_MS`. */
  get #isBystander(): boolean {
    if (this.#witness.hasOpened) return false
    const { map, identity } = this.#parts
    const known = map.latest ?? map.stored
    const { caughtUpMs } = this.#readiness
    // A node that has witnessed the creation of the type, or has given its replicas up, is not new.
    if (!map.wasEmpty && known !== null && !nodesOf(known).has(identity.node)) return true
    return caughtUpMs !== null && this.#system.clock.now() - caughtUpMs >= GROWN_MS
  }

  /** Whether this node still has replicas that it should give up. The controller learns that only while the hosts poll. */
  get isRetiring(): boolean {
    const { map, identity } = this.#parts
    if (map.latest === null || !this.#isBystander || !nodesOf(map.latest).has(identity.node)) return false
    return this.hosts[0]!.spared === 'all'
  }

  /** The nodes that have the keyspace, this one first. */
  get hosts(): readonly HostView[] {
    return withStandIns(this.#parts.map.latest, this.#candidates)
  }

  /** The same, as if each node that could stand in were needed. */
  get #candidates(): readonly HostView[] {
    const { map, peers } = this.#parts
    return withDisksOnly(map.latest, peers.views(this.facts, this.#system.members))
  }

  status(): KeyspaceStatus {
    const { bootstrap, replicas } = this.#parts
    const { latest, stored, hasShards } = this.#parts.map
    const { hosts } = this
    // A node does not know its id before it has read its folder.
    const known = hosts.filter(({ standing, problem }, i) => i === 0 || standing !== 'loading' || problem !== null)
    const isDisconnected = (host: HostView): boolean =>
      !host.isConnected || !host.isReachable || host.standing === 'refused'
    const present = new Map<string, LiveNode>()
    for (const host of known.toSorted((a, b) => Number(a.standing === 'refused') - Number(b.standing === 'refused'))) {
      const live = {
        ...host,
        problem: host.problem ?? host.controllerProblem,
        isDisconnected: isDisconnected(host),
      }
      if (!present.has(host.node)) present.set(host.node, live)
      // Its folder is a copy. It is listed under its uid, so that a `drain` or `remove` cannot hit the original.
      else if (host.standing === 'refused' && host.isConnected) present.set(host.uid, live)
    }
    const { awaited, isDeferred } = bootstrap.rollout
    const waitingFor = hasShards || isDeferred ? awaited : []
    const map = latest ?? stored
    const { neededCopies, copies } = this.#options.replicate
    const replicate = { ...(neededCopies !== undefined && { neededCopies }), copies: map?.terms.copies ?? copies }
    const arriving = hosts.filter((host) => host.isArriving && !isDisconnected(host)).length
    const status = statusOf(map, replicate, present, new Map(map?.names), waitingFor, arriving)
    // Replicas move only after these splits, and an operator must not take the rebalancing for finished before.
    // A raised `shards` does not count: it waits until a rolling update has reached the controller.
    const splitting =
      latest?.startedWithOneShard === true &&
      latest.ranges.length < (latest.askedShards ?? Infinity) &&
      isGettingShards(latest, this.#options)
        ? 1
        : 0
    const { disk } = this.#options
    const holdsCopies = this.#options.holdsCopies && (disk !== null || !hosts.some(({ hasDisk }) => hasDisk))
    return {
      ...status,
      ...(holdsCopies && { storage: disk === null ? 'memory' : 'disk' }),
      isReady: hasShards,
      moving: status.moving + replicas.leftBy(latest) + splitting,
    }
  }

  get health(): HostHealth {
    const { map, replicas, bootstrap } = this.#parts
    const loss = this.#parts.loss.cause
    // A node that waits for lost data would stop a rolling update, and the other types would lose their nodes.
    const isDeferred = bootstrap.rollout.isDeferred || loss !== null
    const isWhole = this.#isAdmitted && !replicas.isStarting && replicas.broken.length === 0
    // A node that was ready before the bootstrap stays ready.
    const catchingUp = isDeferred ? null : this.#waiting()
    const waiting = replicas.isStarting ? 'this node is loading its replicas from disk' : catchingUp
    const lag = this.#options.replicate.revisionOf === undefined ? lagOf(this.hosts) : 0
    return {
      isReady: isWhole && (map.hasShards || isDeferred) && waiting === null,
      waiting,
      lag,
      loss,
      problem: this.#problem ?? this.#parts.controller.problem,
    }
  }

  /** Whether this node has caught up since its start, and has no problem. An idle node asks every second, so it measures nothing. */
  get isSteady(): boolean {
    const isShort = this.#capacity.wasShort || this.isShortOfDisk
    return this.#readiness.hasCaughtUp && !isShort && this.#failure === null
  }

  get isShortOfDisk(): boolean {
    return this.#diskSpace?.wasShort === true
  }

  /** Call it on each tick, so that the node is ready soon after it has caught up. */
  checkReadiness(): void {
    const { replicas } = this.#parts
    if (replicas.isStarting || this.#readiness.hasCaughtUp) return
    void replicas.checkBehind(this.#system)
    this.#waiting()
  }

  #waiting(): string | null {
    const { replicas, map } = this.#parts
    if (!this.#isAdmitted || !map.hasShards || replicas.isStarting) return null
    // A new node waits until the replicas of absent nodes are rebuilt, also if other nodes get them.
    const candidates = this.#candidates
    const hosts = hasAbsentNodes(map.latest!, candidates) ? candidates : this.hosts
    return this.#readiness.waiting(map.latest!, hosts, this.#parts.peers.hasMetAll, map.wasEmpty)
  }

  get #awaitsRelease(): boolean {
    const release = this.#release
    if (release.required === CURRENT) return false
    return release.isWaiting || (release.isLoading && this.#parts.identity.section?.wasUnused !== true)
  }

  get #isAdmitted(): boolean {
    return this.#parts.identity.standing === 'admitted'
  }

  get #problem(): string | null {
    const shortages = [this.#capacity.shortage, this.#diskSpace?.shortage ?? null].filter((one) => one !== null)
    const shortage = shortages.find(({ isFull }) => isFull) ?? shortages[0] ?? null
    return this.#failure ?? (shortage === null ? null : `this node ${shortage.text}`)
  }

  get #failure(): string | null {
    const { diskMeter, clock } = this.#options
    const { identity, problems } = this.#parts
    return identity.section?.folder.watch.problem ?? problems.current ?? diskMeter?.problem ?? clock.problem
  }
}
