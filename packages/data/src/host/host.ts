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
  areSame,
  type Group,
  groupName,
  type ShardMap,
  type Terms,
  termsOf,
  withDraining,
  withLeaving,
} from '../control/shard-map.ts'
import { type KeyspaceStatus, type PresentNode, statusOf } from '../control/status.ts'
import { notBegun } from '../errors.ts'
import { Feeds } from './feeds.ts'
import { NodeRecordFile } from './node-record.ts'
import { type HostMessages, type Introduction, type Met, Peers } from './peers.ts'
import { Problems } from './problems.ts'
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
  /** Whether this node has read its replicas from its disk, and the first shards exist or wait for a rolling update. */
  readonly isReady: boolean
  /** See `NodeStatus`. */
  readonly problem: string | null
}

export interface DrainRequest {
  readonly node: string
  readonly isDraining: boolean
}

interface Inner extends Host {
  $load: () => void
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

const TICK_MS = 200
/** How often expired rows are deleted, and shards are measured. */
const LOOK_MS = 1_000
/** How often a disk that failed is tried again, and how often another host is asked for its map. */
const RETRY_MS = 1_000

export function hostProtocol(name: string): Protocol<Host> {
  return protocol<Host>(`keyspace-host/${name}`)
}

/**
 * Starts and ends the replicas of a node as the shard map says. On the leader of the control group it also changes that map.
 *
 * @param follow called on this node with each new map
 */
export function host(system: ActorSystem, options: HostOptions, follow: (map: ShardMap) => void): Actor<Host> {
  const token: Protocol<Inner> = { id: hostProtocol(options.name).id }
  return actor(
    token,
    (ctx) => {
      const node = new HostNode(ctx, system, options, follow)
      ctx.subscribe<Host>(token, '$hosts')
      ctx.subscribe<Host>(token, '$connected', { reachable: true })
      ctx.every(TICK_MS, '$tick')
      ctx.every(LOOK_MS, '$look')
      ctx.self.tell('$load')
      ctx.onStop(() => node.close())
      return {
        $load: async () => {
          if (!(await node.load())) return void ctx.after(RETRY_MS, '$load')
          ctx.register(token)
          node.tick()
        },
        drain: (request) => node.drain(request),
        leave: () => node.leave(),
        status: () => node.status(),
        health: () => node.health,
        leaders: () => node.replicas.leaders,
        $introduce: (known) => node.introduce(known),
        $map: (map) => node.adopt(map),
        $hosts: (refs) => node.update(refs),
        $connected: (refs) => node.peers.setConnected(refs),
        $met: (host) => node.meet(host),
        $saved: (map) => node.saved(map),
        $notSaved: (error) => node.notSaved(error),
        $ended: (copy) => node.ended(copy),
        $tick: () => node.tick(),
        $look: () => node.look(),
        $loads: () => node.replicas.loads,
        $changes: (request) => node.feeds.changes(request),
        $rows: (request) => node.feeds.rows(request),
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
  readonly #terms: Terms
  readonly #follow: (map: ShardMap) => void
  readonly #file: NodeRecordFile | null
  readonly #editor: MapEditor
  readonly #bootstrap: Bootstrap
  readonly #controller: Controller
  readonly #problems: Problems
  /** The names of the systems of nodes, by their names in the map. */
  readonly #names = new Map<string, string>()
  /** Names this node: permanently with a disk, otherwise for this run, because a restart loses its replicas. */
  #id: string
  /** The newest map. Clients on this node apply it immediately. */
  #map: ShardMap | null = null
  /** The map that the replicas here follow: it is on the disk. */
  #saved: ShardMap | null = null
  /** Null until the node is about to stop. */
  #shutdown: Shutdown | null = null
  #isLoaded = false
  /** Whether replicas are still reading their rows from the disk. They vote late meanwhile, and answer nothing. */
  #isStarting = false
  #isSaving = false
  /** The time of the next attempt on a disk that failed, and of the next question to another host. */
  #retryAtMs = 0

  constructor(ctx: Context<Inner>, system: ActorSystem, options: HostOptions, follow: (map: ShardMap) => void) {
    const { name, disk } = options
    this.#ctx = ctx
    this.#system = system
    this.#options = options
    this.#follow = follow
    this.#terms = termsOf(options.partition, options.replicate)
    this.#id = system.uid
    this.#file = disk === null ? null : new NodeRecordFile(disk, `keyspace-${name}.node`)
    this.peers = new Peers(ctx)
    this.#editor = new MapEditor(ctx)
    this.#problems = new Problems(ctx)
    this.replicas = new Replicas(
      ctx,
      options,
      (group) => new ControlledViews(group, () => this.#editor.client),
      (shard) => this.feeds.changed(shard),
    )
    this.feeds = new Feeds(ctx, (shard) => this.replicas.get(shard))
    this.#bootstrap = new Bootstrap(system, name, ctx.log)
    this.#controller = new Controller(system, options, disk !== null, ctx.log)
    const replicas = `${ctx.self.path}/copy-`
    const unsubscribe = system.events.subscribe((event) => {
      if (event.type === 'actor-failed' && event.path.startsWith(replicas)) this.#problems.record(event.error.message)
    })
    ctx.onStop(unsubscribe)
  }

  /** @returns false if the disk cannot be read now */
  async load(): Promise<boolean> {
    try {
      const record = (await this.#file?.open()) ?? null
      const map = record?.map ?? null
      if (map !== null) await this.replicas.sweep(map)
      if (record !== null) this.#id = record.node
      // Before others learn its name: if they put replicas on it and it came back as another node, these would be lost.
      else await this.#file?.write({ node: this.#id, map })
      if (map !== null) {
        this.#carryOut(map)
        this.adopt(map)
        this.#isStarting = true
        this.replicas.restarted()
        void this.replicas.loaded().then(() => {
          this.#isStarting = false
        })
      }
      this.#isLoaded = true
      this.#save()
      return true
    } catch (error) {
      this.#problems.report('this node holds no copies of the keyspace, and tries its disk again every second', error)
      return false
    }
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }

  // Status

  get #facts(): HostFacts {
    const { uid, name } = this.#system
    const { holdsCopies, priority } = this.#options
    return {
      node: this.#id,
      uid,
      name,
      holdsCopies: holdsCopies && this.#isLoaded,
      priority,
      isStarting: this.#isStarting,
      isStopping: this.#shutdown !== null,
      behind: this.replicas.behind,
      problem: this.#problems.current,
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
      this.#hosts.toReversed().map((host) => [host.node, { ...host, isDisconnected: !host.isConnected }]),
    )
    const { pending, isDeferred } = this.#bootstrap.rollout
    const waitingFor = this.#isBootstrapped || isDeferred ? pending : []
    const status = statusOf(this.#map, this.#options.replicate, present, this.#names, waitingFor)
    return { ...status, moving: status.moving + this.replicas.leftBy(this.#map) }
  }

  get health(): HostHealth {
    const isReady = this.#isLoaded && !this.#isStarting && (this.#isBootstrapped || this.#bootstrap.rollout.isDeferred)
    return { isReady, problem: this.#problems.current }
  }

  // Maps

  update(refs: readonly Ref<Host>[]): void {
    this.peers.update(refs)
    const listed = new Set(this.status().nodes.map(({ id }) => id))
    for (const node of this.#names.keys()) if (!listed.has(node)) this.#names.delete(node)
    this.peers.ask(versionOf(this.#map))
  }

  introduce(known: MapVersion | null): Introduction {
    const map = this.#map
    const isKnown = map === null || (known?.id === map.id && known.epoch >= map.epoch)
    return { ...this.#facts, map: isKnown ? null : map }
  }

  meet(host: Met): void {
    this.peers.meet(host)
    this.#names.set(host.node, host.name)
    if (host.map !== null) this.adopt(host.map)
  }

  /** Takes over a newer map, and tells the other hosts if this one leads. */
  adopt(map: ShardMap): void {
    const old = this.#map
    if (!replaces(map, old)) {
      if (map.id !== old?.id && map.shards.length > 0)
        this.#problems.report(
          `two keyspaces "${this.#options.name}" were founded apart, as when most nodes start with empty folders: stop the nodes that did, and start them with their real folders, or with empty ones after the others are up`,
        )
      return
    }
    if (old === null) this.#bootstrap.rollout.firstMap(map)
    this.#map = map
    this.#follow(map)
    this.#save()
    if (this.replicas.leads(0)) this.peers.tell(map)
  }

  /** Writes the map to the disk before the replicas follow it: a replica whose data is deleted must not start again. */
  #save(): void {
    const map = this.#map
    if (map === null || map === this.#saved || !this.#isLoaded || this.#isSaving) return
    if (!areSame(map.terms, this.#terms)) return
    if (this.#file === null) return void this.#carryOut(map)
    this.#isSaving = true
    const written = this.#file.write({ node: this.#id, map }).then(() => map)
    this.#ctx.pipe(written, '$saved', '$notSaved')
  }

  saved(map: ShardMap): void {
    this.#isSaving = false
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
    this.replicas.follow(map, this.#id)
    this.#editor.connect(groupName(this.#options.name, map, 0))
  }

  async ended(replica: EndedReplica): Promise<void> {
    await this.replicas.ended(replica)
    // A newer map may have brought another replica of its group here.
    if (this.#saved !== null) this.#carryOut(this.#saved)
  }

  // Periodic work

  tick(): void {
    this.#stepShutdown()
    const nowMs = this.#ctx.clock.now()
    if (!this.#isBootstrapped || nowMs >= this.#retryAtMs) {
      this.#retryAtMs = nowMs + RETRY_MS
      this.peers.ask(versionOf(this.#map))
      this.#save()
      this.#replaceBroken()
    }
    const hosts = this.#hosts
    const overdue = this.#bootstrap.observe(hosts, this.#isBootstrapped)
    if (overdue !== null) this.#problems.report(overdue)
    if (!this.#isLoaded) return
    if (this.#map !== null && this.#file === null && this.#bootstrap.isAbandoned(this.#map)) this.#forgetMap()
    const map = this.#map
    if (map !== null) {
      this.#controller.place(this.#situation(map, hosts), this.#bootstrap.isAccepted(map, hosts))
      return
    }
    const first = this.#bootstrap.propose(hosts, this.#terms)
    if (first !== null) this.adopt(first)
  }

  look(): void {
    const { replicas, peers } = this
    replicas.look()
    this.feeds.look()
    if (!this.#isStarting) void replicas.checkBehind(this.#system)
    if (this.#map === null) return
    const loads = async (): Promise<readonly LedShard[]> => [
      ...replicas.loads.map((load) => ({ ...load, leader: this.#id })),
      ...(await peers.loads()),
    ]
    this.#controller.balance(this.#situation(this.#map, this.#hosts), (shard) => replicas.leaderOf(shard), loads)
  }

  #situation(map: ShardMap, hosts: readonly HostView[]): Situation {
    return { map, hosts, control: this.replicas.leads(0) ? this.#editor.client : null }
  }

  #forgetMap(): void {
    this.#map = null
    this.#saved = null
    this.replicas.follow(null, this.#id)
  }

  /** Has replicas replaced that cannot continue: their storage is corrupt, say. */
  #replaceBroken(): void {
    const isBroken = ({ number }: Group): boolean => this.replicas.broken.includes(number)
    const replaced = (map: ShardMap): ShardMap => withLeaving(map, this.#id, isBroken)
    if (this.#saved !== null && replaced(this.#saved) !== this.#saved) this.#editor.propose('rebuild', replaced)
  }

  // Requests of the operator

  drain({ node, isDraining }: DrainRequest): Deferred<void> | Forwarded {
    const control = this.#editor.client
    if (control === null) return this.#ctx.replyError(notBegun(this.#options.name))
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
    this.#shutdown = new Shutdown(reply, this.peers, this.#editor, this.#file !== null)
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
