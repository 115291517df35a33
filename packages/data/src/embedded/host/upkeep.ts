import type { Deferred } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import { titleOf } from '../../rows/errors.ts'
import {
  type Group,
  groupName,
  isChanging,
  isVoter,
  nodesOf,
  type ShardMap,
  withDraining,
  withLeaving,
} from '../../shards/shard-map.ts'
import { POLL_MS } from '../../time/quiescence.ts'
import type { ClusterView } from '../control/control-group.ts'
import type { Nodes } from '../control/controller.ts'
import { type HostView, versionOf } from '../control/hosts.ts'
import { catalog } from '../folder/catalog.ts'
import { nodeWitness } from '../folder/witness.ts'
import { isDemoted } from '../replication/consensus.ts'
import { Compaction } from './compaction/compaction.ts'
import { compactor } from './compaction/compactor.ts'
import type { HostNode } from './host-node.ts'
import type { MapExchange } from './map-exchange.ts'
import { OPEN_MS } from './readiness.ts'
import { Shutdown } from './shutdown.ts'
import type { Startup } from './startup.ts'
import { Succession, withoutRelieved } from './succession.ts'

/** The other store nodes start their hosts of a new type within this time. */
const STAND_IN_MS = 4_000

/** The periodic work of a host. Each tick or poll lets the other parts take their next step. */
export class Upkeep {
  readonly #node: HostNode
  readonly #startup: Startup
  readonly #maps: MapExchange
  readonly #succession = new Succession()
  /** The last map in which nothing moved. */
  #calmMap: ShardMap | null = null
  /** The time at which this node first had a map with shards. */
  #shardsMs: number | null = null
  /** Whether this host has been the only stand-in of a single node. */
  #wasOnlyStandIn = false
  /** Null without a disk. */
  readonly #compaction: Compaction | null

  /** @param compactions those of the node's compactor, which this host joins */
  constructor(node: HostNode, startup: Startup, maps: MapExchange, compactions: Set<Compaction>) {
    this.#node = node
    this.#startup = startup
    this.#maps = maps
    const { section } = node.identity
    const compaction = section === null ? null : new Compaction(node, section)
    this.#compaction = compaction
    if (compaction === null) return
    compactions.add(compaction)
    node.ctx.onStop(() => void compactions.delete(compaction))
  }

  /** Whether the polls are needed. If this host has work, it also wakes the other hosts, which learn its facts by polling. */
  isBusy(): boolean {
    const { replicas, peers, feeds, controller, bootstrap, map, usage, loss } = this.#node
    const hasCalls = usage.hasCalls()
    const hasWork = replicas.hasWork(2 * POLL_MS) || hasCalls || !this.#isSteady
    if (hasWork) peers.wake()
    const hasWaiters =
      feeds.hasWaiters || controller.isBusy || controller.release.isBusy || bootstrap.rollout.isUndecided
    return hasWork || hasWaiters || loss.isSuspected || peers.needPolling(versionOf(map.latest))
  }

  /** Whether the next step should not wait for the next poll. Requests to rows alone never make it so. */
  get isSettling(): boolean {
    const { controller, peers, replicas } = this.#node
    return !this.#isSteady || (controller.hasAbsentNodes && replicas.leads(0)) || peers.isAnyDeciding
  }

  /** Whether this node runs with the newest map, in which nothing moves. */
  get #isSteady(): boolean {
    const { map, report, shutdown } = this.#node
    const { latest } = map
    if (latest === null || latest !== map.saved) return false
    if (latest !== this.#calmMap && isChanging(latest)) return false
    this.#calmMap = latest
    return report.isSteady && shutdown === null && !this.#node.awaitsDrain && !report.isRetiring
  }

  /** Takes the next step of the start, of the stop, and of the controller. */
  tick(): void {
    const { identity, map, peers, report, bootstrap, controller, problems } = this.#node
    this.#stepShutdown()
    this.#maps.startIfAdmitted()
    const isWaiting = !map.hasShards && identity.refusal === null
    if (isWaiting || peers.isAnyDeciding) peers.ask(versionOf(map.latest))
    this.#startup.reportProblem()
    controller.release.observe(map.latest ?? map.stored, () => report.hosts)
    if (identity.standing !== 'admitted') return
    const { hosts } = report
    const overdue = bootstrap.observe(hosts, map.latest)
    if (overdue !== null) problems.report(overdue)
    this.#node.loss.observe(map.latest, hosts, !map.hasShards && bootstrap.isKnown(hosts))
    this.#node.listener.noteLoss(this.#node.loss.cause)
    this.#drainIfAwaited()
    report.checkReadiness()
    if (map.latest !== null && bootstrap.isAbandoned(map.latest)) this.#maps.forget()
    const { latest } = map
    if (latest === null) return void this.#proposeFirstMap(hosts)
    controller.place(this.#clusterView(latest, hosts), bootstrap.isAccepted(latest, hosts))
    this.#followSuccession(latest, hosts)
    this.#warnOfOnlyStandIn()
  }

  /** A crash of one of two nodes stops all writes, which nobody expects of a node that does not open the type. */
  #warnOfOnlyStandIn(): void {
    if (this.#wasOnlyStandIn || !this.#isOnlyStandIn) return
    this.#wasOnlyStandIn = true
    const { ctx, system, options } = this.#node
    ctx.task(async () => {
      await ctx.sleep(OPEN_MS)
      this.#wasOnlyStandIn = this.#isOnlyStandIn
      if (!this.#wasOnlyStandIn) return
      system.log.warn(
        `this node holds one of the two replicas of ${titleOf(options)} without opening it, so a crash of this node stops its writes; ` +
          `add a third node, or run "troupe drain ${system.name}"`,
      )
    })
  }

  get #isOnlyStandIn(): boolean {
    const { system, options, map, identity, report } = this.#node
    // A node without any type gives its replicas up by itself.
    if (!options.isKept || map.latest === null || !system.extension(nodeWitness).hasOpened) return false
    const holders = nodesOf(map.latest)
    const opens = ({ node, isKept }: HostView): boolean => holders.has(node) && !isKept
    return holders.size === 2 && holders.has(identity.node) && report.hosts.some(opens)
  }

  #followSuccession(map: ShardMap, hosts: readonly HostView[]): void {
    const { system, replicas, editor } = this.#node
    this.#succession.observe(map, system.clock.now())
    if (replicas.leads(0) && withoutRelieved(map, hosts) !== map)
      editor.propose('succession', (latest) => withoutRelieved(latest, hosts))
  }

  #drainIfAwaited(): void {
    const { awaitsDrain, identity, map, editor } = this.#node
    if (!awaitsDrain || map.saved === null) return
    if (map.saved.draining.includes(identity.node)) this.#node.awaitsDrain = false
    else editor.propose('drain', (latest) => withDraining(latest, identity.node, true))
  }

  #proposeFirstMap(hosts: readonly HostView[]): void {
    const { system, options, bootstrap } = this.#node
    const first = bootstrap.propose(hosts)
    if (first === null) return
    if (networkOf(system).missesSeeds)
      system.log.warn(
        `${titleOf(options)} is created on this node alone, because none of its seeds has responded; ` +
          'if the cluster already exists, this is a separate copy, so set membership.minMembers',
      )
    this.#maps.adopt(first)
  }

  /** Retries what has failed, measures the shards, and balances them. Call it every second while the host is busy. */
  poll(): void {
    const { ctx, system, options, identity, map, replicas, feeds, peers, report, controller, problems } = this.#node
    peers.ask(versionOf(map.latest))
    map.save()
    this.#replaceBroken()
    replicas.poll()
    feeds.poll()
    if (!replicas.isStarting) void replicas.checkBehind(system)
    if (map.latest === null || identity.standing !== 'admitted') return
    const present = report.hosts.filter(({ isConnected, isReachable }) => isConnected && isReachable)
    void replicas.checkLag(system, map.latest, new Set(present.map(({ node }) => node)))
    if (options.diskMeter?.isStalled === true)
      this.#resign(map.latest).catch((error) =>
        logRetry(ctx, error, { what: 'cannot transfer a leadership', isExpected: true }),
      )
    controller.balance(this.#clusterView(map.latest, report.hosts), (shard) => replicas.leaderOf(shard), this.#nodes)
    const current = (): ClusterView | null => (map.latest === null ? null : this.#clusterView(map.latest, report.hosts))
    const difference = controller.checksums.check(current, (node, shard, round) =>
      node === identity.node ? replicas.digest(shard, round) : peers.digest(node, shard, round),
    )
    if (difference !== null) problems.report(difference)
    this.#reportDisputes(map.latest)
    if (report.isShortOfDisk && identity.section !== null) system.extension(compactor).makeRoom(identity.section.folder)
    if ((this.#compaction?.progress ?? 0) >= 1) system.extension(compactor).schedule()
  }

  get #nodes(): Nodes {
    const { identity, replicas, usage, peers } = this.#node
    return {
      measure: async (request) => [
        { node: identity.node, loads: replicas.loads, usage: usage.read(request) },
        ...(await peers.measure(request)),
      ],
      reserve: async (node, reservation) =>
        node === identity.node ? usage.reserve(reservation) : peers.reserve(node, reservation),
    }
  }

  #reportDisputes(map: ShardMap): void {
    const [first] = this.#node.replicas.disputedIn(map)
    if (first === undefined) return
    this.#node.problems.report(
      `the replicas of shard ${first.shard} on this node and on ${new Map(map.names).get(first.node) ?? first.node} ` +
        'have applied a write with different results, and no majority agrees; ' +
        'compare their folders with "troupe export", and remove the node with the wrong data',
    )
  }

  /** The other hosts' facts must be fresh, because their disks may hang too. */
  async #resign(map: ShardMap): Promise<void> {
    const { system, peers, report, replicas } = this.#node
    const answered = await peers.refresh(versionOf(map))
    const fit = report.hosts
      .filter(({ node, problem, isAvailable }) => answered.has(node) && problem === null && isAvailable)
      .map(({ node }) => node)
    await replicas.resign(system, map, fit)
  }

  #clusterView(map: ShardMap, hosts: readonly HostView[]): ClusterView {
    const { replicas, editor } = this.#node
    return { map, hosts, control: replicas.leads(0) ? editor.client : null }
  }

  /** Requests replacements for replicas that cannot continue, for example because their storage is corrupt. */
  #replaceBroken(): void {
    const { replicas, identity, problems, map, editor } = this.#node
    const { broken } = replicas
    if (broken.length === 0 || identity.standing !== 'admitted') return
    const { node } = identity
    problems.record(
      `the replicas of groups ${broken.join(', ')} have stopped (see the log). ` +
        'They will be rebuilt if the other nodes have a quorum; otherwise restore the files, or use "troupe recover" or "troupe restore"',
    )
    const isBroken = ({ number, copies }: Group): boolean =>
      broken.includes(number) && copies.some((replica) => replica.node !== node && !replica.isLeaving)
    const replaced = (old: ShardMap): ShardMap => withLeaving(old, node, isBroken)
    if (map.saved !== null && replaced(map.saved) !== map.saved) editor.propose('rebuild', replaced)
  }

  /** Makes the ticks move this node's replicas away. Answers when this node can stop. */
  leave(): Deferred<boolean> {
    const { ctx, system, peers, editor, options, replicas } = this.#node
    const reply = ctx.reply<boolean>()
    this.#node.shutdown = new Shutdown(reply, peers, editor, ctx.clock, options, {
      stepDown: (map, staying, isLate) => replicas.stepDown(system, map, this.#heirsAmong(staying), isLate),
      isReplaced: (hosts) => this.#succession.isReplaced(hosts, ctx.clock.now()),
      members: () => system.members,
      hasNoVote: (map, number, id) => isDemoted(system, groupName(options.name, map, number), id),
    })
    this.#stepShutdown()
    return reply
  }

  /** A stand-in runs no entities, so it gets no leadership while it stands in for a node that stays. */
  #heirsAmong(staying: readonly string[]): readonly string[] {
    const { hosts } = this.#node.report
    const own = staying.filter((node) => hosts.some((host) => host.node === node && !host.isKept))
    const hasAll = ({ copies }: Group): boolean =>
      copies.some((replica) => isVoter(replica) && own.includes(replica.node))
    return this.#node.map.latest?.shards.every(hasAll) === true ? own : staying
  }

  /** Whether other store nodes are about to learn of a new type, whose only replicas may be on this node. */
  get #awaitsStandIns(): boolean {
    const { ctx, system, options, map, report } = this.#node
    const ageMs = ctx.clock.now() - (this.#shardsMs ?? Number.NEGATIVE_INFINITY)
    if (options.disk === null || !map.wasEmpty || ageMs >= STAND_IN_MS) return false
    const { hosts } = report
    if (hosts.some(({ isAvailable }) => isAvailable)) return false
    const stores = system.extension(catalog).nodes
    const isLate = (uid: string): boolean =>
      hosts.every((host) => host.uid !== uid || (host.version === null && !host.isStopping))
    return system.members.some(({ uid, state }) => state === 'up' && stores.has(uid) && isLate(uid))
  }

  #stepShutdown(): void {
    const { shutdown, replicas, map, report } = this.#node
    if (map.hasShards) this.#shardsMs ??= this.#node.ctx.clock.now()
    if (shutdown === null || this.#awaitsStandIns) return
    shutdown.step(() => ({ map: replicas.size === 0 ? null : map.latest, hosts: report.hosts }))
  }
}
