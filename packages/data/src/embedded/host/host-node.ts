import type { ActorSystem, Context } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { groupName, nodesOf } from '../../shards/shard-map.ts'
import { Bootstrap } from '../control/bootstrap.ts'
import { ControlledViews, MapEditor } from '../control/control-group.ts'
import { Controller } from '../control/controller.ts'
import { KeyspaceUsage } from '../control/node-usage.ts'
import { nodeWitness } from '../folder/witness.ts'
import { Feeds } from '../replicas/feeds.ts'
import { Replicas } from '../replicas/replicas.ts'
import { termsOf } from '../replication/replication.ts'
import { Identity } from './identity/identity.ts'
import { LocalMap } from './local-map.ts'
import { Loss } from './loss.ts'
import { Peers } from './peers.ts'
import { Problems } from './problems.ts'
import type { HostListener, HostOptions, Inner } from './protocol.ts'
import { HostReport } from './report.ts'
import type { Shutdown } from './shutdown.ts'

/** Joins the parts of one keyspace on one node. `Startup`, `MapExchange` and `Upkeep` drive them. */
export class HostNode {
  readonly ctx: Context<Inner>
  readonly system: ActorSystem
  readonly options: HostOptions
  readonly listener: HostListener
  readonly identity: Identity
  readonly map: LocalMap
  readonly peers: Peers
  readonly editor: MapEditor
  readonly problems: Problems
  readonly replicas: Replicas
  readonly feeds: Feeds
  readonly bootstrap: Bootstrap
  readonly controller: Controller
  readonly usage: KeyspaceUsage
  readonly report: HostReport
  readonly loss: Loss
  /** Whether this node has yet to drain itself. See `HostOptions.startsDrained`. */
  awaitsDrain: boolean
  /** Null until the node is about to stop. */
  shutdown: Shutdown | null = null

  constructor(ctx: Context<Inner>, system: ActorSystem, options: HostOptions, listener: HostListener) {
    this.ctx = ctx
    this.system = system
    this.options = options
    this.listener = listener
    system.extension(nodeWitness).hasOpened ||= !options.isKept
    this.identity = new Identity(system, options)
    this.map = new LocalMap(ctx, this.identity, (map) => {
      if (nodesOf(map).has(this.identity.node)) networkOf(system).declareStore(true)
      this.replicas.follow(map, this.identity.node)
      this.editor.connect(groupName(options.name, map, 0))
    })
    this.peers = new Peers(ctx)
    this.editor = new MapEditor(ctx)
    this.problems = new Problems(ctx)
    this.loss = new Loss(ctx.clock)
    this.awaitsDrain = options.startsDrained
    this.replicas = new Replicas(
      ctx,
      options,
      this.identity.section,
      (group) => new ControlledViews(system, group, () => this.editor.client),
      (shard) => this.feeds.changed(shard),
    )
    const { section } = this.identity
    if (section !== null) section.tenant = { rewrite: (lost) => this.replicas.rewrite(system, lost) }
    this.feeds = new Feeds(ctx, this.replicas, options.revisions, options.diskMeter)
    this.bootstrap = new Bootstrap(system, options, options.disk !== null, ctx.log, {
      name: options.name,
      terms: termsOf(options.partition, options.replicate),
      shards: options.shards,
      startsWithOneShard: options.startsWithOneShard,
    })
    this.controller = new Controller(system, options, ctx.log)
    const isLoading = (): boolean => ['loading', 'waiting'].includes(this.identity.standing) || this.replicas.isStarting
    this.usage = new KeyspaceUsage(system, () => (isLoading() ? null : this.replicas.held), options.work)
    this.report = new HostReport(system, options, this)
    options.growth.view = () => ({ map: this.map.latest, hosts: this.report.hosts })
    const replicas = `${ctx.self.path}/copy-`
    const unsubscribe = system.events.subscribe((event) => {
      if (event.type !== 'actor-failed' || !event.path.startsWith(replicas)) return
      this.problems.record(event.error.message)
      if (event.directive === 'restart') this.replicas.restarts(event.path)
    })
    ctx.onStop(unsubscribe)
  }

  async close(): Promise<void> {
    this.usage.close()
    await this.identity.section?.close()
  }
}
