import type { ActorInfo, MemberState, SystemStats } from '@troupe/core'
import type { Refusals } from '@troupe/core/internal/kernel'
import type { CertificateRefusal } from '@troupe/core/internal/network'
import type { PartRow } from './parts.ts'

/** The part of a node's report from which faults follow. It costs no measurement. */
export interface NodeHealth {
  readonly uid: string
  readonly name: string
  readonly address: string
  /** Whether it is about to stop. */
  readonly isStopping: boolean
  readonly uptimeMs: number
  /** The members of the cluster as it sees them. */
  readonly members: readonly MemberView[]
  /** The nodes that it is connected with or can dial on demand, by uid. */
  readonly peers: readonly string[]
  /** Those of the peers that it reaches only through a third node, with the name of that node. */
  readonly detours: readonly { readonly uid: string; readonly via: string }[]
  /** The addresses that it cannot connect to because of a certificate. */
  readonly certificateRefusals: readonly CertificateRefusal[]
  /** The protocols and entity types for which it keeps refusing asks. */
  readonly overloads: readonly Refusals[]
  /** Keyspaces and other parts that describe themselves. */
  readonly parts: readonly PartRow[]
  /** The parts that gave no status, as `keyspace NAME`. */
  readonly silentParts: readonly string[]
}

/** A node as it describes itself. Times are in ms, `atMs` by the wall clock of the node. */
export interface NodeReport extends NodeHealth {
  readonly atMs: number
  /** The version of Troupe. */
  readonly version: string
  /** As `Node 26.1.0`. */
  readonly runtime: string
  readonly process: ProcessFigures
  readonly messagesPerSecond: number
  readonly stats: SystemStats
  /** Number of connected browser tabs and other clients. */
  readonly clients: number
  /** The busiest actors, those with most messages, and those that were restarted most often. */
  readonly actors: readonly ActorRow[]
  /** The latest events of nodes and connections, the newest first. */
  readonly events: readonly EventRow[]
  /** Failures and lost messages of one kind each, the latest first. */
  readonly problems: readonly Problem[]
}

/** Figures of the operating system and of Node about the process. */
export interface ProcessFigures {
  /** CPU usage since the last report, from 0 to the number of cores. */
  readonly cpu: number
  readonly memoryBytes: number
  /** The 99th percentile of the event loop delay since the last report. */
  readonly delayMs: number
}

export interface MemberView {
  readonly uid: string
  readonly name: string
  readonly state: MemberState
  readonly isReachable: boolean
}

export interface ActorRow extends ActorInfo {
  /** Its path, or that of the entity which it runs. */
  readonly title: string
  /** Its protocol and role, such as `office balancer`. Absent for a named actor without a role. */
  readonly label?: string
  /**
   * Share of the time in which its handlers kept the thread busy since the last report. This estimate excludes work after a
   * handler's first `await`.
   */
  readonly load: number
  /** Whether the runtime has started it, and it has little to do. Lists leave it out at first. */
  readonly isBackground: boolean
}

/** An event of a node in one line. */
export interface EventRow {
  readonly id: number
  readonly atMs: number
  readonly type: string
  /** The actor, member or peer that it is about. */
  readonly subject: string
  readonly text: string
}

/** Failures or lost messages of one kind. */
export interface Problem {
  /** `actor-failed`, `dead-letter` and so on. */
  readonly type: string
  /** The reason of a dead letter, or the code of an error; empty if it has none. */
  readonly code: string
  /** The path of the actor; `/entities/NAME/KEY` for an entity. */
  readonly subject: string
  /** See `ActorRow`. Absent for a dead letter. */
  readonly label?: string
  readonly text: string
  /** The name of the message whose handler failed. */
  readonly message?: string
  /** The stack of the latest error, with its causes. Left out if a later problem of the node has the same one. */
  readonly stack?: string
  readonly count: number
  readonly lastMs: number
}
