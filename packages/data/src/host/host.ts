import {
  type Actor,
  type ActorSystem,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { Bootstrap, replaces } from '../control/bootstrap.ts'
import { ControlledViews, changeMap, MapEditor } from '../control/control-group.ts'
import { Controller, type ControllerOptions, type Situation } from '../control/controller.ts'
import type { HostFacts, HostView, MapVersion } from '../control/hosts.ts'
import type { LedShard } from '../control/leads.ts'
import {
  type Group,
  groupName,
  isChanging,
  type ShardMap,
  termsOf,
  withDraining,
  withLeaving,
} from '../control/shard-map.ts'
import { type KeyspaceStatus, lagOf, type PresentNode, statusOf } from '../control/status.ts'
import { KeyspaceFolderError, KeyspaceOptionsError, notBegun } from '../errors.ts'
import type { Digest } from '../rows/digest.ts'
import { Feeds } from './feeds.ts'
import { Identity, type Refusal } from './identity.ts'
import { type HostMessages, type Introduction, type Met, Peers } from './peers.ts'
import { Problems } from './problems.ts'
import { POLL_MS, Quiescence } from './quiescence.ts'
import { Readiness } from './readiness.ts'
import { type EndedReplica, Replicas, type ReplicasOptions } from './replicas.ts'
import { Shutdown } from './shutdown.ts'

/** The messages of the actor that holds the replicas of one node. */
export interface Host extends HostMessages {
  /** Records whether the replicas of a node are to move to others. */
  drain: (request: DrainRequest) => void
  /** Moves the replicas of this node to others, before it stops. */
  leave: () => void
  status: () => KeyspaceStatus
  /** How this node itself is doing. */
  health: () => HostHealth
  /** The replicas on this node that lead their shards. */
  leaders: () => Replicas['leaders']
}

export interface HostHealth {
  /** Whether this node has read its replicas from its disk and they have caught up, and the first shards exist or wait for a rolling update. */
  readonly isReady: boolean
  /** The work that keeps it from being ready; null for none. */
  readonly waiting: string | null
  /** The number of revisions by which its replicas are behind others. */
  readonly lag: number
  /** See `NodeStatus`. */
  readonly problem: string | null
}

export interface DrainRequest {
  readonly node: string
  readonly isDraining: boolean
}

interface Inner extends Host {
  $load: () => void
  $loaded: (map: ShardMap | null) => void
  $notLoaded: (error: Error) => void
  $hosts: (refs: readonly Ref<Host>[]) => void
  $connected: (refs: readonly Ref<Host>[]) => void
  $met: (host: Met) => void
  $saved: (map: ShardMap) => void
  $notSaved: (error: Error) => void
  $ended: (copy: EndedReplica) => void
  $tick: () => void
  $look: () => void
}

export interface HostOptions extends ControllerOptions, ReplicasOptions {
  readonly holdsCopies: boolean
}

/** Tells the other actors of this node about the keyspace. */
export interface HostListener {
  /** Called with each new map. */
  readonly follow: (map: ShardMap) => void
  /** This node takes no part in the keyspace from now on. */
  readonly refuse: (refusal: Refusal) => void
}

const TICK_MS = 200
/** How often expired rows are deleted, and shards are measured. */
const LOOK_MS = 1_000
/** How often a disk that failed is tried again, and how often another host is asked for its map. */
const RETRY_MS = 1_000
/** A node that is not admitted after this time has a problem. */
const LATE_MS = 10_000
const REFUSED = 'this node takes no part in the keyspace'

export function hostProtocol(name: string): Protocol<Host> {
  return protocol<Host>(`keyspace-host/${name}`)
}

/** Starts and ends the replicas of a node as the shard map says. On the leader of the control group it also changes that map. */
export function host(system: ActorSystem, options: HostOptions, listener: HostListener): Actor<Host> {
  const token: Protocol<Inner> = { id: hostProtocol(options.name).id }
  return actor(
    token,
    (ctx) => {
      const node = new HostNode(ctx, system, options, listener)
      ctx.subscribe<Host>(token, '$hosts')
      ctx.subscribe<Host>(token, '$connected', { reachable: true })
      const quiescence = new Quiescence(system, {
        start: () => (ctx.signal.aborted ? [] : [ctx.every(TICK_MS, '$tick'), ctx.every(LOOK_MS, '$look')]),
        isBusy: () => node.isBusy(),
        poll: () => ctx.self.tell('$tick') && ctx.self.tell('$look'),
      })
      const waking =
        <T, R>(handle: (payload: T) => R) =>
        (payload: T): R => {
          quiescence.wake()
          return handle(payload)
        }
      ctx.onStop(() => quiescence.close())
      ctx.register(token)
      ctx.self.tell('$load')
      ctx.onStop(() => node.close())
      return {
        $load: () => node.load(),
        $loaded: (map) => node.loaded(map),
        $notLoaded: (error) => node.notLoaded(error),
        drain: (request) => node.drain(request),
        leave: () => {
          quiescence.wake()
          return node.leave()
        },
        status: () => node.status(),
        health: () => node.health,
        leaders: () => node.replicas.leaders,
        $introduce: (known) => node.introduce(known),
        $map: waking((map: ShardMap) => node.adopt(map)),
        $hosts: waking((refs: readonly Ref<Host>[]) => node.update(refs)),
        $connected: waking((refs: readonly Ref<Host>[]) => node.peers.setConnected(refs)),
        $met: (host) => node.meet(host),
        $saved: (map) => node.saved(map),
        $notSaved: (error) => node.notSaved(error),
        $ended: (copy) => node.ended(copy),
        $tick: () => node.tick(),
        $look: () => node.look(),
        $wake: () => quiescence.wake(),
        $loads: () => node.replicas.loads,
        $digest: ({ shard, round }) => {
          const reply = ctx.reply<Digest | null>()
          node.replicas.digest(shard, round).then(reply.resolve, (error) => reply.reject(relayed(error)))
          return reply
        },
        $changes: (request) => node.feeds.changes(request),
        $rows: (request) => node.feeds.rows(request),
        $marks: ({ shard, ageMs }) => (node.isStarting ? null : options.revisions.marks(shard, ageMs)),
        $sourceOf: (transfer) => options.revisions.sourceOf(transfer),
      }
    },
    // A restart would end the replicas in memory.
    { supervise: alwaysResume },
  )
}

/** Exchanges the shard map with other nodes, saves it, and runs the replicas that it names. */
class HostNode {
  readonly peers: Peers
  readonly replicas: Replicas
  readonly feeds: Feeds
  readonly #ctx: Context<Inner>
  readonly #system: ActorSystem
  readonly #options: HostOptions
  readonly #listener: HostListener
  readonly #identity: Identity
  readonly #editor: MapEditor
  readonly #bootstrap: Bootstrap
  readonly #controller: Controller
  readonly #problems: Problems
  readonly #readiness: Readiness
  readonly #startedMs: number
  #refusal: Refusal | null = null
  /** The map that the folder had at the start, until this node is admitted. */
  #stored: ShardMap | null = null
  /** The newest map. Clients on this node apply it immediately. */
  #map: ShardMap | null = null
  /** The map that the replicas here follow: it is on the disk. */
  #saved: ShardMap | null = null
  /** Null until the node is about to stop. */
  #shutdown: Shutdown | null = null
  /** Whether replicas are still reading their rows from the disk. They vote late meanwhile, and answer nothing. */
  #isStarting = false
  #isSaving = false
  /** The time of the next attempt on a disk that failed, and of the next question to another host. */
  #retryAtMs = 0

  constructor(ctx: Context<Inner>, system: ActorSystem, options: HostOptions, listener: HostListener) {
    const { name, disk } = options
    this.#ctx = ctx
    this.#system = system
    this.#options = options
    this.#listener = listener
    this.#startedMs = ctx.clock.now()
    this.#identity = new Identity(system, options)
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
    this.#readiness = new Readiness(system, disk !== null)
    this.#bootstrap = new Bootstrap(system, name, disk !== null, ctx.log)
    this.#controller = new Controller(system, options, ctx.log)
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
    if (this.#refusal !== null) return
    this.#stored = map
    this.#identity.standing = 'waiting'
    if (map !== null) this.#bootstrap.rollout.firstMap(map)
    this.tick()
  }

  notLoaded(error: Error): void {
    if (error instanceof KeyspaceFolderError || error instanceof KeyspaceOptionsError) {
      this.#refuse(error)
      return
    }
    this.#problems.report('this node holds no copies of the keyspace, and tries its disk again every second', error)
    this.#ctx.after(RETRY_MS, '$load')
  }

  /** Starts the replicas of the folder once the cluster has no other keyspace, and stops them if it turns out to have one. */
  #checkIdentity(): void {
    const identity = this.#identity
    if (identity.standing === 'loading' || identity.standing === 'refused') return
    const hosts = this.#hosts
    try {
      if (!identity.isAdmitted(hosts)) {
        const obstacle = identity.obstacle(hosts)
        if (obstacle !== null && this.#isLate) this.#problems.report(obstacle)
        return
      }
    } catch (error) {
      this.#refuse(error as Refusal)
      return
    }
    if (identity.standing === 'admitted') return
    identity.standing = 'admitted'
    if (this.#stored !== null) {
      this.#carryOut(this.#stored)
      this.adopt(this.#stored)
      this.#stored = null
      this.#isStarting = true
      this.replicas.restarted()
      void this.replicas.loaded().then(() => {
        this.#isStarting = false
      })
    }
    this.#save()
  }

  #refuse(refusal: Refusal): void {
    if (this.#refusal !== null) return
    this.#refusal = refusal
    this.#identity.standing = 'refused'
    this.#map = null
    this.#saved = null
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
    await this.#identity.folder?.close()
  }

  // Status

  get isStarting(): boolean {
    return this.#isStarting
  }

  get #problem(): string | null {
    return this.#problems.current ?? this.#options.diskMeter?.problem ?? this.#options.clock.problem
  }

  get #facts(): HostFacts {
    const { uid, name } = this.#system
    const { holdsCopies, priority, disk, replicate } = this.#options
    return {
      ...this.#identity.facts,
      uid,
      name,
      holdsCopies: holdsCopies && this.#isAdmitted,
      hasDisk: disk !== null,
      copies: replicate.copies,
      priority,
      isStarting: this.#isStarting || !this.#isAdmitted,
      isStopping: this.#shutdown !== null,
      behind: this.replicas.behind,
      isStalled: this.#options.diskMeter?.isStalled === true,
      revisions: this.#options.revisions.latest,
      problem: this.#problem,
      moves: this.#controller.slowMoves,
      version: versionOf(this.#saved),
    }
  }

  /** The nodes that have the keyspace, this one first. */
  get #hosts(): readonly HostView[] {
    return this.peers.views(this.#facts, this.#system.members)
  }

  get #isBootstrapped(): boolean {
    return this.#map !== null && this.#map.shards.length > 0
  }

  status(): KeyspaceStatus {
    const present = new Map<string, PresentNode>(
      this.#hosts
        // A node does not know its id before it has read its folder.
        .filter(({ standing, problem }, i) => i === 0 || standing !== 'loading' || problem !== null)
        .toReversed()
        .map((host) => [
          host.node,
          { ...host, isDisconnected: !host.isConnected || !host.isReachable || host.standing === 'refused' },
        ]),
    )
    const { pending, isDeferred } = this.#bootstrap.rollout
    const waitingFor = this.#isBootstrapped || isDeferred ? pending : []
    const map = this.#map ?? this.#stored
    const { neededCopies, copies } = this.#options.replicate
    const replicate = { ...(neededCopies !== undefined && { neededCopies }), copies: map?.terms.copies ?? copies }
    const status = statusOf(map, replicate, present, new Map(map?.names), waitingFor)
    return { ...status, isReady: this.#isBootstrapped, moving: status.moving + this.replicas.leftBy(this.#map) }
  }

  get health(): HostHealth {
    const isWhole = this.#isAdmitted && !this.#isStarting && this.replicas.broken.length === 0
    const isReady = isWhole && (this.#isBootstrapped || this.#bootstrap.rollout.isDeferred)
    const hosts = this.#hosts
    const waiting = this.#isStarting ? 'this node is reading its replicas from its disk' : this.#waiting(hosts)
    const lag = this.#options.replicate.revisionOf === undefined ? lagOf(hosts) : 0
    return { isReady: isReady && waiting === null, waiting, lag, problem: this.#problem }
  }

  #waiting(hosts: readonly HostView[]): string | null {
    // A node that was ready before the bootstrap stays so.
    if (!this.#isAdmitted || !this.#isBootstrapped || this.#bootstrap.rollout.isDeferred) return null
    return this.#readiness.waiting(this.#map!, hosts)
  }

  // Maps

  update(refs: readonly Ref<Host>[]): void {
    this.peers.update(refs)
    this.peers.ask(versionOf(this.#map))
  }

  introduce(known: MapVersion | null): Introduction {
    const map = this.#map
    const isKnown = map === null || (known?.id === map.id && known.epoch >= map.epoch)
    return { ...this.#facts, map: isKnown ? null : map }
  }

  meet(host: Met): void {
    this.peers.meet(host)
    if (this.#identity.standing === 'waiting') this.#checkIdentity()
    if (host.map !== null) this.adopt(host.map)
  }

  /** Takes over a newer map, and tells the other hosts if this one leads. */
  adopt(map: ShardMap): void {
    const old = this.#map
    const { standing } = this.#identity
    if (standing === 'waiting' || standing === 'refused' || !replaces(map, old)) return
    try {
      this.#identity.accept(map)
    } catch (error) {
      this.#refuse(error as Refusal)
      return
    }
    if (old === null) this.#bootstrap.rollout.firstMap(map)
    this.#map = map
    this.#listener.follow(map)
    this.#save()
    if (this.replicas.leads(0)) this.peers.tell(map)
  }

  /** Writes the map to the disk before the replicas follow it: a replica whose data is deleted must not start again. */
  #save(): void {
    const map = this.#map
    const { folder } = this.#identity
    if (map === null || map === this.#saved || !this.#isAdmitted || this.#isSaving) return
    if (folder === null) {
      this.#carryOut(map)
      return
    }
    this.#isSaving = true
    const written = folder.save(map).then(() => map)
    this.#ctx.pipe(written, '$saved', '$notSaved')
  }

  saved(map: ShardMap): void {
    this.#isSaving = false
    if (!this.#isAdmitted) return
    this.#problems.recovered()
    this.#carryOut(map)
    this.#save()
  }

  /** The next attempt follows a while later. */
  notSaved(error: Error): void {
    this.#isSaving = false
    this.#problems.report('this node cannot follow changes of the keyspace: its disk cannot be written', error)
  }

  #carryOut(map: ShardMap): void {
    this.#saved = map
    this.replicas.follow(map, this.#identity.node)
    this.#editor.connect(groupName(this.#options.name, map, 0))
  }

  async ended(replica: EndedReplica): Promise<void> {
    await this.replicas.ended(replica)
    // A newer map may have brought another replica of its group here.
    if (this.#saved !== null) this.#carryOut(this.#saved)
  }

  // Periodic work

  /** Whether the periodic work is needed. Then the other hosts are woken too, which learn the facts of this one by asking. */
  isBusy(): boolean {
    const map = this.#map
    const isSteady = map !== null && map === this.#saved && this.#readiness.hasCaughtUp && this.#problem === null
    const hasWork = this.replicas.hasWork(2 * POLL_MS) || !isSteady || this.#shutdown !== null || isChanging(map)
    if (hasWork) this.peers.wake()
    return hasWork || this.feeds.hasWaiters || this.#controller.isBusy || this.peers.hasOldHosts
  }

  tick(): void {
    this.#stepShutdown()
    this.#checkIdentity()
    if (this.#refusal !== null) this.#problems.report(REFUSED, this.#refusal)
    const nowMs = this.#ctx.clock.now()
    const isWaiting = !this.#isBootstrapped && this.#refusal === null
    if (isWaiting || this.peers.isAnyDeciding || nowMs >= this.#retryAtMs) {
      this.#retryAtMs = nowMs + RETRY_MS
      this.peers.ask(versionOf(this.#map))
      this.#save()
      this.#replaceBroken()
    }
    if (this.#identity.standing === 'loading' && this.#isLate && this.#problems.current === null)
      this.#problems.record('this node is still reading its folder')
    if (!this.#isAdmitted) return
    const hosts = this.#hosts
    const overdue = this.#bootstrap.observe(hosts, this.#map)
    if (overdue !== null) this.#problems.report(overdue)
    if (!this.#isStarting && !this.#readiness.hasCaughtUp) {
      void this.replicas.checkBehind(this.#system)
      this.#waiting(hosts)
    }
    if (this.#map !== null && this.#bootstrap.isAbandoned(this.#map)) this.#forgetMap()
    const map = this.#map
    if (map !== null) {
      this.#controller.place(this.#situation(map, hosts), this.#bootstrap.isAccepted(map, hosts))
      return
    }
    const first = this.#bootstrap.propose(hosts, termsOf(this.#options.partition, this.#options.replicate))
    if (first !== null) this.adopt(first)
  }

  look(): void {
    const { replicas, peers } = this
    replicas.look()
    this.feeds.look()
    if (!this.#isStarting) void replicas.checkBehind(this.#system)
    if (this.#map === null || !this.#isAdmitted) return
    if (this.#options.diskMeter?.isStalled === true)
      this.#resign(this.#map).catch((error) => this.#ctx.log.debug('a transfer of leadership is tried again', error))
    const loads = async (): Promise<readonly LedShard[]> => [
      ...replicas.loads.map((load) => ({ ...load, leader: this.#identity.node })),
      ...(await peers.loads()),
    ]
    const situation = this.#situation(this.#map, this.#hosts)
    this.#controller.balance(situation, (shard) => replicas.leaderOf(shard), loads)
    const current = (): Situation | null => (this.#map === null ? null : this.#situation(this.#map, this.#hosts))
    const difference = this.#controller.checksums.check(current, (node, shard, round) =>
      node === this.#identity.node ? replicas.digest(shard, round) : peers.digest(node, shard, round),
    )
    if (difference !== null) this.#problems.report(difference)
  }

  /** The facts of the others have to be fresh: their disks may hang too. */
  async #resign(map: ShardMap): Promise<void> {
    const answered = await this.peers.refresh(versionOf(map))
    const fit = this.#hosts.filter(
      ({ node, problem, isAvailable }) => answered.has(node) && problem === null && isAvailable,
    )
    await this.replicas.resign(
      this.#system,
      map,
      fit.map(({ node }) => node),
    )
  }

  #situation(map: ShardMap, hosts: readonly HostView[]): Situation {
    return { map, hosts, control: this.replicas.leads(0) ? this.#editor.client : null }
  }

  #forgetMap(): void {
    this.#map = null
    this.#saved = null
    this.replicas.follow(null, this.#identity.node)
  }

  /** Has replicas replaced that cannot continue: their storage is corrupt, say. */
  #replaceBroken(): void {
    const { broken } = this.replicas
    if (broken.length === 0 || !this.#isAdmitted) return
    const { node } = this.#identity
    this.#problems.record(
      `the replicas of groups ${broken.join(', ')} have stopped, and the log says why. Other nodes rebuild them if they have a majority; otherwise put the files back, or use "troupe restore"`,
    )
    const isBroken = ({ number, copies }: Group): boolean =>
      broken.includes(number) && copies.some((copy) => copy.node !== node && !copy.isLeaving)
    const replaced = (map: ShardMap): ShardMap => withLeaving(map, node, isBroken)
    if (this.#saved !== null && replaced(this.#saved) !== this.#saved) this.#editor.propose('rebuild', replaced)
  }

  // Requests of the operator

  drain({ node, isDraining }: DrainRequest): Deferred<void> | Forwarded {
    const control = this.#editor.client
    if (control === null || this.#refusal !== null)
      return this.#ctx.replyError(this.#refusal ?? notBegun(this.#options.name))
    const ids = this.status().nodes.map(({ id }) => id)
    if (!ids.includes(node))
      return this.#ctx.replyError(new InvalidOptionError('drain', 'node', `an id of status(): ${ids.join(', ')}`, node))
    const reply = this.#ctx.reply<void>()
    changeMap(control, (map) => withDraining(map, node, isDraining)).then(reply.resolve, (error) =>
      reply.reject(relayed(error)),
    )
    return reply
  }

  /** Answers when this node can stop. */
  leave(): Deferred<void> {
    const reply = this.#ctx.reply<void>()
    this.#shutdown = new Shutdown(reply, this.peers, this.#editor, this.#options.disk !== null)
    this.#stepShutdown()
    return reply
  }

  #stepShutdown(): void {
    this.#shutdown?.step(() => ({ map: this.replicas.size === 0 ? null : this.#map, hosts: this.#hosts }))
  }
}

function versionOf(map: ShardMap | null): MapVersion | null {
  return map === null ? null : { id: map.id, epoch: map.epoch }
}
