import { type Protocol, protocol, type Ref } from '@troupe/core'
import type { ShardWork } from '../../shards/busy-time.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import type { KeyspaceStatus } from '../../shards/status.ts'
import type { StorageCheck } from '../../shards/storage.ts'
import { hostProtocolId } from '../../shards/storage.ts'
import type { ControllerOptions } from '../control/controller.ts'
import type { EndedReplica, Replicas, ReplicasOptions } from '../replicas/replicas.ts'
import type { Growth } from './growth.ts'
import type { Refusal } from './identity/identity.ts'
import type { HostMessages, Met } from './peers.ts'

/** The messages of the actor that holds the replicas of one node. */
export interface Host extends HostMessages {
  /** Records whether the replicas of a node must move to other nodes. */
  drain: (request: DrainRequest) => void
  /** Moves the replicas of this node to other nodes, before it stops. @returns false if they cannot take over */
  leave: () => boolean
  status: () => KeyspaceStatus
  /** The health of this node itself. */
  health: () => HostHealth
  /** The replicas on this node that lead their shards. */
  leaders: () => Replicas['leaders']
}

export interface DrainRequest {
  readonly node: string
  readonly isDraining: boolean
}

export interface HostHealth {
  /** Whether this node's replicas are loaded and caught up, and the first shards exist or wait for a rolling update. */
  readonly isReady: boolean
  /** The work that keeps it from being ready; null for none. */
  readonly waiting: string | null
  /** The number of revisions by which its replicas lag behind others. */
  readonly lag: number
  /** See `NodeStatus`. */
  readonly problem: string | null
  /** See `Loss.cause`. */
  readonly loss: string | null
}

export interface Inner extends Host, StorageCheck {
  $load: () => void
  $loaded: (map: ShardMap | null) => void
  $notLoaded: (error: Error) => void
  $hosts: (refs: readonly Ref<Host>[]) => void
  $connected: (refs: readonly Ref<Host>[]) => void
  $met: (host: Met) => void
  $saved: (map: ShardMap) => void
  $notSaved: (error: Error) => void
  $ended: (replica: EndedReplica) => void
  $tick: () => void
  $poll: () => void
}

export interface HostOptions extends ControllerOptions, ReplicasOptions {
  readonly holdsCopies: boolean
  /** Whether the node was drained before it got this host. It then drains itself in this keyspace too. */
  readonly startsDrained: boolean
  readonly zone: string | null
  readonly growth: Growth
  /** See `ShardListener.work`. */
  readonly work: (withCuts: boolean) => readonly ShardWork[]
  /** Resolves when an earlier host of this keyspace on this node has released the folder; null if there was none. */
  readonly predecessor: Promise<unknown> | null
}

/** Notifies the other actors of this node about the keyspace. */
export interface HostListener {
  /** Called with each new map. */
  readonly follow: (map: ShardMap) => void
  /** Called when this node's folder is accepted, or has been unreadable for a long time. A refusal may follow. May be called again. */
  readonly admit: (node: string) => void
  /** Called when this node is excluded from the keyspace. */
  readonly refuse: (refusal: Refusal) => void
  /** Called on each tick with `Loss.cause`. */
  readonly noteLoss: (cause: string | null) => void
}

export function hostProtocol(name: string): Protocol<Host> {
  return protocol<Host>(hostProtocolId(name))
}
