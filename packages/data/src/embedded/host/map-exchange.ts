import type { Ref } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { KeyspaceOptionsError } from '../../rows/errors.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { describeOutdated, hasJoinedBefore, isOutdatedHost } from '../../shards/versions.ts'
import { replaces } from '../control/bootstrap.ts'
import { type MapVersion, versionOf } from '../control/hosts.ts'
import { catalog } from '../folder/catalog.ts'
import type { EndedReplica } from '../replicas/replicas.ts'
import type { HostNode } from './host-node.ts'
import type { Refusal } from './identity/identity.ts'
import type { Introduction, Met } from './peers.ts'
import type { Host } from './protocol.ts'
import type { Startup } from './startup.ts'

/** Exchanges the shard map with the other hosts, and passes each newer map to the disk and the replicas of this node. */
export class MapExchange {
  readonly #node: HostNode
  readonly #startup: Startup

  constructor(node: HostNode, startup: Startup) {
    this.#node = node
    this.#startup = startup
  }

  /** Checks the admission of this node. A node that has just been admitted starts the replicas in its folder. */
  startIfAdmitted(): void {
    if (!this.#startup.check()) return
    const { map, replicas } = this.#node
    const { stored } = map
    if (stored !== null) {
      map.applySaved(stored)
      this.adopt(stored)
      map.stored = null
      replicas.restarted()
    }
    const { system, options } = this.#node
    if (options.disk !== null && map.latest !== null) system.extension(catalog).add(options.name, map.latest)
    map.save()
  }

  /** Called when the list of hosts has changed. */
  update(refs: readonly Ref<Host>[]): void {
    const { peers, map } = this.#node
    peers.update(refs)
    peers.ask(versionOf(map.latest))
  }

  introduce(known: MapVersion | null): Introduction {
    const { latest } = this.#node.map
    const isKnown = latest === null || (known?.id === latest.id && known.epoch >= latest.epoch)
    const { report } = this.#node
    const { facts } = report
    const isArriving = facts.isKept ? report.hosts[0]!.isArriving : facts.isArriving
    return { ...facts, isArriving, map: isKnown ? null : latest }
  }

  /** @returns whether the host may have news for the controller */
  meet(host: Met): boolean {
    const { peers, map, identity } = this.#node
    if (isOutdatedHost(host)) {
      if (identity.refusal === null) this.#refuseLater(host)
      return false
    }
    const wasCurrent = peers.isCurrent(host.ref, versionOf(map.latest))
    peers.meet(host)
    if (identity.standing === 'waiting' || host.node === identity.node) this.startIfAdmitted()
    if (host.map !== null) this.adopt(host.map)
    return !wasCurrent || host.map !== null
  }

  /** Refuses this node or an outdated host. That host cannot refuse itself, so this node marks it as down. */
  #refuseLater({ uid, name }: Met): void {
    const { system, options } = this.#node
    const what = describeOutdated(options, name)
    if (!hasJoinedBefore(system, uid)) return void this.#startup.refuse(new KeyspaceOptionsError(what))
    system.log.error(`${what}. That node has joined later, and is marked as down`)
    networkOf(system).declareDown(uid)
  }

  /** Adopts a newer map, and sends it to the other hosts if this one leads. */
  adopt(next: ShardMap): void {
    const { system, options, map, identity, bootstrap, listener, replicas, peers, controller, report } = this.#node
    const listed = system.extension(catalog)
    if (listed.isDeleted(options.name, next.id)) return
    const old = map.latest
    if (identity.standing === 'waiting' || identity.standing === 'refused' || !replaces(next, old)) return
    try {
      identity.accept(next)
    } catch (error) {
      this.#startup.refuse(error as Refusal)
      return
    }
    if (old === null) bootstrap.rollout.firstMap(next)
    map.replace(next)
    if (options.disk !== null && identity.standing === 'admitted') listed.add(options.name, next)
    controller.release.observe(next, () => report.hosts)
    listener.follow(next)
    map.save()
    if (replicas.leads(0)) peers.tell(next)
  }

  wasSaved(saved: ShardMap): void {
    const { map, identity, problems } = this.#node
    map.endSave()
    if (identity.standing !== 'admitted') return
    problems.recovered()
    map.applySaved(saved)
    map.save()
  }

  /** The save is retried later. */
  notSaved(error: Error): void {
    const { map, problems } = this.#node
    map.endSave()
    problems.report('this node cannot apply the new shard map, because its disk is not writable', error)
  }

  async ended(replica: EndedReplica): Promise<void> {
    const { replicas, map } = this.#node
    await replicas.ended(replica)
    // A newer map may have brought another replica of its group here.
    if (map.saved !== null) map.applySaved(map.saved)
  }

  forget(): void {
    const { map, replicas, identity } = this.#node
    map.forget()
    replicas.follow(null, identity.node)
  }
}
