import {
  type ActorSystem,
  type Context,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Ref,
} from '@troupe/core'
import { internalsOf } from '@troupe/core/internal'
import { KeyspaceFolderError, KeyspaceOptionsError, notInitialized, titleOf } from '../../rows/errors.ts'
import { replyWith } from '../../shards/replies.ts'
import { type Group, groupName, isChanging, type ShardMap, withDraining, withLeaving } from '../../shards/shard-map.ts'
import { refusalOf, type Storage } from '../../shards/storage.ts'
import { POLL_MS } from '../../time/quiescence.ts'
import { Bootstrap, replaces } from '../control/bootstrap.ts'
import { type ClusterView, ControlledViews, changeMap, MapEditor } from '../control/control-group.ts'
import { Controller } from '../control/controller.ts'
import { type HostView, type MapVersion, versionOf } from '../control/hosts.ts'
import type { LedShard } from '../control/leader-placement.ts'
import { Feeds } from '../replicas/feeds.ts'
import { type EndedReplica, Replicas } from '../replicas/replicas.ts'
import { termsOf } from '../replication/replication.ts'
import { Identity, type Refusal } from './identity/identity.ts'
import { LocalMap } from './local-map.ts'
import { type Introduction, type Met, Peers } from './peers.ts'
import { Problems } from './problems.ts'
import type { DrainRequest, Host, HostListener, HostOptions, Inner } from './protocol.ts'
import { HostReport } from './report.ts'
import { Shutdown } from './shutdown.ts'

/** The interval for retrying a failed disk. */
const RETRY_MS = 1_000
/** A node that is not admitted after this time has a problem. */
const LATE_MS = 10_000
const REFUSED = 'this node is excluded from replication'

/** Drives the parts of a host: admits the node, exchanges the shard map with the other nodes, and runs the periodic work. */
export class HostNode {
  readonly peers: Peers
  readonly replicas: Replicas
  readonly feeds: Feeds
  readonly report: HostReport
  readonly #ctx: Context<Inner>
  readonly #system: ActorSystem
  readonly #options: HostOptions
  readonly #listener: HostListener
  readonly #identity: Identity
  readonly #map: LocalMap
  readonly #editor: MapEditor
  readonly #bootstrap: Bootstrap
  readonly #controller: Controller
  readonly #problems: Problems
  readonly #startedMs: number
  readonly #storage: Storage
  /** Null until the node is about to stop. */
  #shutdown: Shutdown | null = null

  constructor(ctx: Context<Inner>, system: ActorSystem, options: HostOptions, listener: HostListener) {
    const { disk } = options
    this.#ctx = ctx
    this.#system = system
    this.#options = options
    this.#listener = listener
    this.#startedMs = ctx.clock.now()
    this.#storage = { node: system.name, uid: system.uid, sinceMs: ctx.clock.wall(), engine: null }
    this.#identity = new Identity(system, options)
    this.#map = new LocalMap(ctx, this.#identity, (map) => this.#applyMap(map))
    this.peers = new Peers(ctx)
    this.#editor = new MapEditor(ctx)
    this.#problems = new Problems(ctx)
    this.replicas = new Replicas(
      ctx,
      { ...options, disk: this.#identity.folder?.logDisk ?? null },
      (group) => new ControlledViews(group, () => this.#editor.client),
      (shard) => this.feeds.changed(shard),
    )
    this.feeds = new Feeds(ctx, this.replicas, options.revisions, options.diskMeter)
    this.#bootstrap = new Bootstrap(system, options, disk !== null, ctx.log)
    this.#controller = new Controller(system, options, ctx.log)
    this.report = new HostReport(system, options, {
      identity: this.#identity,
      map: this.#map,
      peers: this.peers,
      replicas: this.replicas,
      bootstrap: this.#bootstrap,
      controller: this.#controller,
      problems: this.#problems,
      isStopping: () => this.#shutdown !== null,
    })
    options.growth.view = () => ({ map: this.#map.latest, hosts: this.report.hosts })
    const replicas = `${ctx.self.path}/copy-`
    const unsubscribe = system.events.subscribe((event) => {
      if (event.type === 'actor-failed' && event.path.startsWith(replicas)) this.#problems.record(event.error.message)
    })
    ctx.onStop(unsubscribe)
  }

  // Start

  load(): void {
    this.#ctx.pipe(this.#identity.load(this.replicas, this.#ctx.log), '$loaded', '$notLoaded')
  }

  loaded(map: ShardMap | null): void {
    if (this.#identity.refusal !== null) return
    this.#map.stored = map
    this.#identity.loaded()
    if (map !== null) this.#bootstrap.rollout.firstMap(map)
    this.tick()
  }

  notLoaded(error: Error): void {
    if (error instanceof KeyspaceFolderError || error instanceof KeyspaceOptionsError) {
      this.#refuse(error)
      return
    }
    this.#problems.report('this node cannot load its replicas from disk; retrying every second', error)
    this.#ctx.after(RETRY_MS, '$load')
  }

  /** Starts the folder's replicas once the cluster has no rival keyspace, and stops them if one appears. */
  #checkIdentity(): void {
    const identity = this.#identity
    if (identity.standing === 'loading' || identity.standing === 'refused') return
    const hosts = this.report.hosts
    try {
      if (!identity.mayUse(hosts, this.#map.latest ?? this.#map.stored)) {
        const obstacle = identity.obstacle(hosts)
        if (obstacle !== null && this.#isLate) this.#problems.report(obstacle)
        return
      }
    } catch (error) {
      this.#refuse(error as Refusal)
      return
    }
    if (identity.standing === 'admitted') return
    identity.admit()
    this.#listener.admit()
    const { stored } = this.#map
    if (stored !== null) {
      this.#map.applySaved(stored)
      this.adopt(stored)
      this.#map.stored = null
      this.replicas.restarted()
    }
    this.#map.save()
  }

  /** Answers a node that keeps this keyspace in an engine. @returns null if this node does not use the keyspace */
  compareStorage(other: Storage): Storage | null {
    const refusal = refusalOf(this.#options, this.#storage, other)
    if (refusal !== null) this.#refuse(refusal)
    return this.#identity.refusal === null ? this.#storage : null
  }

  #refuse(refusal: Refusal): void {
    if (this.#identity.refusal !== null) return
    this.#identity.refuse(refusal)
    this.#map.forget()
    this.replicas.halt()
    this.#listener.refuse(refusal)
    this.#problems.report(REFUSED, refusal)
  }

  get #isAdmitted(): boolean {
    return this.#identity.standing === 'admitted'
  }

  get #isLate(): boolean {
    return this.#ctx.clock.now() - this.#startedMs > LATE_MS
  }

  async close(): Promise<void> {
    await this.#identity.folder?.close(this.#ctx.log)
  }

  // Maps

  update(refs: readonly Ref<Host>[]): void {
    this.peers.update(refs)
    this.peers.ask(versionOf(this.#map.latest))
  }

  introduce(known: MapVersion | null): Introduction {
    const map = this.#map.latest
    const isKnown = map === null || (known?.id === map.id && known.epoch >= map.epoch)
    return { ...this.report.facts, map: isKnown ? null : map }
  }

  /** @returns whether the host may have news for the controller */
  meet(host: Met): boolean {
    const wasCurrent = this.peers.isCurrent(host.ref, versionOf(this.#map.latest))
    this.peers.meet(host)
    if (this.#identity.standing === 'waiting' || host.node === this.#identity.node) this.#checkIdentity()
    if (host.map !== null) this.adopt(host.map)
    return !wasCurrent || host.map !== null
  }

  /** Adopts a newer map, and sends it to the other hosts if this one leads. */
  adopt(map: ShardMap): void {
    const old = this.#map.latest
    const { standing } = this.#identity
    if (standing === 'waiting' || standing === 'refused' || !replaces(map, old)) return
    try {
      this.#identity.accept(map)
    } catch (error) {
      this.#refuse(error as Refusal)
      return
    }
    if (old === null) this.#bootstrap.rollout.firstMap(map)
    this.#map.replace(map)
    this.#listener.follow(map)
    this.#map.save()
    if (this.replicas.leads(0)) this.peers.tell(map)
  }

  wasSaved(map: ShardMap): void {
    this.#map.endSave()
    if (!this.#isAdmitted) return
    this.#problems.recovered()
    this.#map.applySaved(map)
    this.#map.save()
  }

  /** The save is retried later. */
  notSaved(error: Error): void {
    this.#map.endSave()
    this.#problems.report('this node cannot apply the new shard map, because its disk is not writable', error)
  }

  #applyMap(map: ShardMap): void {
    this.replicas.follow(map, this.#identity.node)
    this.#editor.connect(groupName(this.#options.name, map, 0))
  }

  async ended(replica: EndedReplica): Promise<void> {
    await this.replicas.ended(replica)
    // A newer map may have brought another replica of its group here.
    if (this.#map.saved !== null) this.#applyMap(this.#map.saved)
  }

  // Periodic work

  /** Whether the polls are needed. If this host has work, it also wakes the other hosts, which learn its facts by polling. */
  isBusy(): boolean {
    const hasWork = this.replicas.hasWork(2 * POLL_MS) || !this.#isSteady
    if (hasWork) this.peers.wake()
    const hasWaiters = this.feeds.hasWaiters || this.#controller.isBusy || this.#bootstrap.rollout.isUndecided
    return hasWork || hasWaiters || this.peers.needPolling(versionOf(this.#map.latest))
  }

  /** Whether the next step should not wait for the next poll. Requests to rows alone never make it so. */
  get isSettling(): boolean {
    return !this.#isSteady || this.#controller.hasAbsentNodes || this.peers.isAnyDeciding
  }

  /** Whether this node runs with the newest map, in which nothing moves. */
  get #isSteady(): boolean {
    const { latest, saved } = this.#map
    if (latest === null || latest !== saved || isChanging(latest)) return false
    return this.report.isSteady && this.#shutdown === null
  }

  /** Takes the next step of the start, of the stop, and of the controller. */
  tick(): void {
    this.#stepShutdown()
    this.#checkIdentity()
    if (this.#identity.refusal !== null) this.#problems.report(REFUSED, this.#identity.refusal)
    const isWaiting = !this.#map.hasShards && this.#identity.refusal === null
    if (isWaiting || this.peers.isAnyDeciding) this.peers.ask(versionOf(this.#map.latest))
    if (this.#identity.standing === 'loading' && this.#isLate) {
      // A node with a failed disk still uses the replicas of the others.
      this.#listener.admit()
      if (this.#problems.current === null) this.#problems.record('this node is still reading its data folder')
    }
    if (!this.#isAdmitted) return
    const hosts = this.report.hosts
    const overdue = this.#bootstrap.observe(hosts, this.#map.latest)
    if (overdue !== null) this.#problems.report(overdue)
    this.report.checkReadiness()
    if (this.#map.latest !== null && this.#bootstrap.isAbandoned(this.#map.latest)) this.#forgetMap()
    const map = this.#map.latest
    if (map !== null) {
      this.#controller.place(this.#clusterView(map, hosts), this.#bootstrap.isAccepted(map, hosts))
      return
    }
    const first = this.#bootstrap.propose(hosts, termsOf(this.#options.partition, this.#options.replicate))
    if (first === null) return
    if (internalsOf(this.#system).missesSeeds)
      this.#system.log.warn(
        `${titleOf(this.#options)} is created on this node alone, because none of its seeds has responded; ` +
          'if the cluster already exists, this is a separate copy, so set membership.minMembers',
      )
    this.adopt(first)
  }

  /** Retries what has failed, measures the shards, and balances them. Call it every second while the host is busy. */
  poll(): void {
    const { replicas, peers } = this
    peers.ask(versionOf(this.#map.latest))
    this.#map.save()
    this.#replaceBroken()
    replicas.poll()
    this.feeds.poll()
    if (!this.replicas.isStarting) void replicas.checkBehind(this.#system)
    if (this.#map.latest === null || !this.#isAdmitted) return
    if (this.#options.diskMeter?.isStalled === true)
      this.#resign(this.#map.latest).catch((error) => this.#ctx.log.debug('retrying a leadership transfer', error))
    const loads = async (): Promise<readonly LedShard[]> => [
      ...replicas.loads.map((load) => ({ ...load, leader: this.#identity.node })),
      ...(await peers.loads()),
    ]
    const cluster = this.#clusterView(this.#map.latest, this.report.hosts)
    this.#controller.balance(cluster, (shard) => replicas.leaderOf(shard), loads)
    const current = (): ClusterView | null =>
      this.#map.latest === null ? null : this.#clusterView(this.#map.latest, this.report.hosts)
    const difference = this.#controller.checksums.check(current, (node, shard, round) =>
      node === this.#identity.node ? replicas.digest(shard, round) : peers.digest(node, shard, round),
    )
    if (difference !== null) this.#problems.report(difference)
  }

  /** The other hosts' facts must be fresh, because their disks may hang too. */
  async #resign(map: ShardMap): Promise<void> {
    const answered = await this.peers.refresh(versionOf(map))
    const fit = this.report.hosts.filter(
      ({ node, problem, isAvailable }) => answered.has(node) && problem === null && isAvailable,
    )
    await this.replicas.resign(
      this.#system,
      map,
      fit.map(({ node }) => node),
    )
  }

  #clusterView(map: ShardMap, hosts: readonly HostView[]): ClusterView {
    return { map, hosts, control: this.replicas.leads(0) ? this.#editor.client : null }
  }

  #forgetMap(): void {
    this.#map.forget()
    this.replicas.follow(null, this.#identity.node)
  }

  /** Requests replacements for replicas that cannot continue, for example because their storage is corrupt. */
  #replaceBroken(): void {
    const { broken } = this.replicas
    if (broken.length === 0 || !this.#isAdmitted) return
    const { node } = this.#identity
    this.#problems.record(
      `the replicas of groups ${broken.join(', ')} have stopped (see the log). ` +
        'They will be rebuilt if the other nodes have a quorum; otherwise restore the files, or use "troupe restore"',
    )
    const isBroken = ({ number, copies }: Group): boolean =>
      broken.includes(number) && copies.some((replica) => replica.node !== node && !replica.isLeaving)
    const replaced = (map: ShardMap): ShardMap => withLeaving(map, node, isBroken)
    if (this.#map.saved !== null && replaced(this.#map.saved) !== this.#map.saved)
      this.#editor.propose('rebuild', replaced)
  }

  // Operator requests

  drain({ node, isDraining }: DrainRequest): Deferred<void> | Forwarded {
    const control = this.#editor.client
    if (control === null || this.#identity.refusal !== null)
      return this.#ctx.replyError(this.#identity.refusal ?? notInitialized(this.#options))
    const ids = this.report.status().nodes.map(({ id }) => id)
    if (!ids.includes(node))
      return this.#ctx.replyError(
        new InvalidOptionError('drain', 'node', `a node id from status() (${ids.join(', ')})`, node),
      )
    return replyWith(
      this.#ctx,
      changeMap(control, (map) => withDraining(map, node, isDraining)),
    )
  }

  /** Answers when this node can stop. */
  leave(): Deferred<void> {
    const reply = this.#ctx.reply<void>()
    this.#shutdown = new Shutdown(reply, this.peers, this.#editor, this.#options.disk !== null)
    this.#stepShutdown()
    return reply
  }

  #stepShutdown(): void {
    this.#shutdown?.step(() => ({ map: this.replicas.size === 0 ? null : this.#map.latest, hosts: this.report.hosts }))
  }
}
