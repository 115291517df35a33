import type { ActorSystem } from '@troupe/core'
import type { KeyspaceStatus } from '../../shards/status.ts'
import { type HostFacts, type HostView, versionOf } from '../control/hosts.ts'
import { type LiveNode, lagOf, statusOf } from '../control/status.ts'
import type { HostOptions } from './host.ts'
import type { HostNode } from './host-node.ts'
import { Readiness } from './readiness.ts'

export interface HostHealth {
  /** Whether this node's replicas are loaded and caught up, and the first shards exist or wait for a rolling update. */
  readonly isReady: boolean
  /** The work that keeps it from being ready; null for none. */
  readonly waiting: string | null
  /** The number of revisions by which its replicas lag behind others. */
  readonly lag: number
  /** See `NodeStatus`. */
  readonly problem: string | null
}

/** Describes a host to its peers, in the status, and to readiness probes. */
export class HostReport {
  readonly #system: ActorSystem
  readonly #options: HostOptions
  readonly #node: HostNode
  readonly #readiness: Readiness

  constructor(system: ActorSystem, options: HostOptions, node: HostNode) {
    this.#system = system
    this.#options = options
    this.#node = node
    this.#readiness = new Readiness(system, options.disk !== null)
  }

  get facts(): HostFacts {
    const { uid, name } = this.#system
    const { holdsCopies, priority, disk, replicate, diskMeter, revisions } = this.#options
    const { identity, isAdmitted, replicas, shutdown, controller, saved } = this.#node
    return {
      ...identity.facts,
      uid,
      name,
      holdsCopies: holdsCopies && isAdmitted,
      hasDisk: disk !== null,
      copies: replicate.copies,
      priority,
      isStarting: replicas.isStarting || !isAdmitted,
      isStopping: shutdown !== null,
      behind: replicas.behind,
      isStalled: diskMeter?.isStalled === true,
      revisions: revisions.latest,
      problem: this.#problem,
      moves: controller.slowMoves,
      version: versionOf(saved),
    }
  }

  /** The nodes that have the keyspace, this one first. */
  get hosts(): readonly HostView[] {
    return this.#node.peers.views(this.facts, this.#system.members)
  }

  status(): KeyspaceStatus {
    const node = this.#node
    // A node does not know its id before it has read its folder.
    const known = this.hosts.filter(({ standing, problem }, i) => i === 0 || standing !== 'loading' || problem !== null)
    const isDisconnected = (host: HostView): boolean =>
      !host.isConnected || !host.isReachable || host.standing === 'refused'
    const present = new Map<string, LiveNode>()
    for (const host of known.toSorted((a, b) => Number(a.standing === 'refused') - Number(b.standing === 'refused'))) {
      const live = { ...host, isDisconnected: isDisconnected(host) }
      if (!present.has(host.node)) present.set(host.node, live)
      // Its folder is a copy. It is listed under its uid, so that a `drain` or `remove` cannot hit the original.
      else if (host.standing === 'refused' && host.isConnected) present.set(host.uid, live)
    }
    const { pending, isDeferred } = node.bootstrap.rollout
    const waitingFor = node.isBootstrapped || isDeferred ? pending : []
    const map = node.map ?? node.stored
    const { neededCopies, copies } = this.#options.replicate
    const replicate = { ...(neededCopies !== undefined && { neededCopies }), copies: map?.terms.copies ?? copies }
    const status = statusOf(map, replicate, present, new Map(map?.names), waitingFor)
    return { ...status, isReady: node.isBootstrapped, moving: status.moving + node.replicas.leftBy(node.map) }
  }

  get health(): HostHealth {
    const { isAdmitted, isBootstrapped, replicas, bootstrap } = this.#node
    const { isDeferred } = bootstrap.rollout
    const isWhole = isAdmitted && !replicas.isStarting && replicas.broken.length === 0
    // A node that was ready before the bootstrap stays ready.
    const catchingUp = isDeferred ? null : this.#waiting()
    const waiting = replicas.isStarting ? 'this node is loading its replicas from disk' : catchingUp
    const lag = this.#options.replicate.revisionOf === undefined ? lagOf(this.hosts) : 0
    return {
      isReady: isWhole && (isBootstrapped || isDeferred) && waiting === null,
      waiting,
      lag,
      problem: this.#problem,
    }
  }

  /** Whether this node has caught up since its start, and has no problem. */
  get isSteady(): boolean {
    return this.#readiness.hasCaughtUp && this.#problem === null
  }

  /** Call it on each tick, so that the node is ready soon after it has caught up. */
  checkReadiness(): void {
    const { replicas } = this.#node
    if (replicas.isStarting || this.#readiness.hasCaughtUp) return
    void replicas.checkBehind(this.#system)
    this.#waiting()
  }

  #waiting(): string | null {
    const { isAdmitted, isBootstrapped, replicas, map } = this.#node
    return isAdmitted && isBootstrapped && !replicas.isStarting ? this.#readiness.waiting(map!, this.hosts) : null
  }

  get #problem(): string | null {
    return this.#node.problems.current ?? this.#options.diskMeter?.problem ?? this.#options.clock.problem
  }
}
