// The contract between the parts of a program that describe themselves, and consoles. All statuses are plain data. Nodes of the first
// release leave out the optional fields.
import type { AnyRef } from '../actor/ref.ts'
import type { Extension } from './actor-system.ts'
import { extension } from './extensions.ts'

/** The status of each kind of part. */
export interface PartStatuses {
  readonly keyspace: KeyspaceView
  readonly entities: EntitiesView
  readonly workflows: WorkflowsView
  readonly queue: QueueView
}

/** A part of a program that describes itself to consoles. */
export type StatusPart = {
  readonly [Kind in keyof PartStatuses]: {
    readonly kind: Kind
    readonly name: string
    read(): PartStatuses[Kind] | Promise<PartStatuses[Kind]>
    /** For a part with an actor for each key. */
    readonly keyed?: KeyedPart
    /** Answers a query of the part's page in the dashboard, with plain data. @returns null if there is no such thing */
    inspect?(query: Readonly<Record<string, string>>, timeoutMs: number): Promise<unknown>
  }
}[keyof PartStatuses]

/** The status of a part at one moment. */
export type PartRow = {
  readonly [Kind in keyof PartStatuses]: {
    readonly kind: Kind
    readonly name: string
    readonly status: PartStatuses[Kind]
  }
}[keyof PartStatuses]

/** The parts of a program that describe themselves. */
export const statusParts: Extension<Set<StatusPart>> = extension('status-parts', () => new Set<StatusPart>())

export async function readPart(part: StatusPart): Promise<PartRow> {
  // The compiler does not see that the kind and the status belong together.
  return { kind: part.kind, name: part.name, status: await part.read() } as PartRow
}

/** The report of a node about a keyspace, or about the storage of an entity type. */
export interface KeyspaceView {
  /**
   * Whether this node has read its disk and has caught up, and the keyspace has shards or waits for a rolling update. A later failure
   * of the disk is a `problem`.
   */
  readonly isReady: boolean
  /** The work that keeps it from being ready; null for none, or if that is the `problem`. */
  readonly waiting?: string | null
  /** The problem that keeps this node from its part of the work; null for none. */
  readonly problem?: string | null
  /** Names the database that has the rows; absent for replicas. Then the only replica of a shard stands for its owner. */
  readonly engine?: string
  readonly missing: number
  /** Names of the nodes that a rolling update has yet to give the keyspace. */
  readonly waitingFor?: readonly string[]
  readonly moving: number
  /** The moves, splits and merges that have taken more than 10 s. Shard 0 is the shard map. */
  readonly moves?: readonly {
    readonly shard: number
    readonly phase: string
    readonly elapsedMs: number
    readonly error: string | null
  }[]
  readonly shards: readonly { readonly number: number; readonly copies: readonly ReplicaView[] }[]
  /** The replicas of the shard map. */
  readonly mapCopies?: readonly ReplicaView[]
  /** Splits and merges in progress. */
  readonly transfers?: readonly { readonly source: number; readonly target: number }[]
  /** The shards that this node leads. */
  readonly loads?: readonly ShardLoadView[]
  /** Shards that one more lost node would stop. */
  readonly atRisk?: number
  /** Shards that answer no requests, as most of their replicas are gone. */
  readonly withoutMajority?: number
  readonly nodes?: readonly KeyspaceNode[]
  /** The requests that were made on this node. */
  readonly requests?: Readonly<Record<'read' | 'write', RequestCounts>>
  /** The number of revisions by which the replicas on this node are behind those on others. */
  readonly lag?: number
  /** Null without a disk. Keyspaces on the same disk have the same figures. */
  readonly disk?: DiskView | null
}

export interface KeyspaceNode {
  readonly id: string
  /** The `uid` of its system; null while it is not there. */
  readonly uid?: string | null
  /** Null while it is not there. */
  readonly name: string | null
  /** Its name when it was there last. */
  readonly lastName?: string | null
  readonly copies: number
  /** Whether it is online and can hold replicas. */
  readonly holdsCopies?: boolean
  readonly isDraining?: boolean
  readonly problem?: string | null
}

export interface ReplicaView {
  /** The `id` of its node. */
  readonly node: string
  readonly isJoining?: boolean
  readonly isLeaving?: boolean
}

export interface ShardLoadView {
  readonly shard: number
  readonly rows: number
  readonly bytes: number
  readonly writesPerSecond: number
  readonly readsPerSecond: number
}

export interface DiskView {
  readonly syncs: Durations
  /** Null if the disk does not tell it. */
  readonly room: { readonly freeBytes: number; readonly totalBytes: number } | null
}

/** The report of a node about the entities of one type that it runs. */
export interface EntitiesView {
  /** Entities in memory. */
  readonly active?: number
  readonly overdueAlarms?: number
  /** Messages of `ctx.tell` that wait in outboxes. */
  readonly undelivered?: number
  /** Entities that cannot start. */
  readonly failing?: number
  /** At most 10. */
  readonly suspects?: readonly SuspectView[]
  /** The asks that were made on this node. */
  readonly requests?: Readonly<Record<'ask', RequestCounts>>
}

/** A job, step, alarm or message that was running in several crashes in a row. */
export interface SuspectView {
  readonly name: string
  readonly crashes: number
  /** False while it is held back; absent if that is unknown. */
  readonly isRunning?: boolean
}

/** The events of one workflow on a node, since its start. A failover may count an event twice. */
export interface WorkflowsView {
  readonly started: number
  readonly completed: number
  readonly failed: number
  readonly cancelled: number
  /** The checks that found a run blocked. Each blocked run is checked at least once a minute. */
  readonly blocked: number
  /** Successful attempts of steps and undos. */
  readonly steps: number
  readonly failedAttempts: number
}

/** The progress of a run of a workflow. */
export interface RunRow {
  readonly id: string
  readonly status: string
  readonly startedMs: number
  readonly endedMs: number | null
  readonly steps: number
  readonly pending: readonly string[]
  readonly error: { readonly message: string } | null
}

/** A run with the last entries of its history. */
export interface RunView extends RunRow {
  readonly entries: readonly {
    readonly kind: string
    readonly name: string
    readonly target: string | null
    readonly id: string | null
    readonly status: string
    readonly startedMs: number
    readonly endedMs: number | null
    readonly failures: number
    readonly error: { readonly message: string } | null
    readonly value: unknown
  }[]
  /** The number of earlier entries. */
  readonly omitted: number
  readonly nowMs: number
}

/** The workers of one queue on a node. */
export interface QueueView {
  readonly workers: number
  /** The attempts that have ended since the node's start, and their total duration. */
  readonly attempts: { readonly completed: number; readonly failed: number; readonly sumMs: number }
  /** Those of the partitions on this node. */
  readonly suspects?: readonly SuspectView[]
}

/** The jobs of a queue in the whole cluster: the answer of its part to `inspect`. */
export interface QueueTotals {
  /** The jobs by status. `completed` counts all jobs that were ever completed. */
  readonly counts: Readonly<Record<'waiting' | 'delayed' | 'active' | 'dead' | 'completed', number>>
  /** The job that has waited longest for a worker. */
  readonly oldest: { readonly id: string; readonly waitedMs: number } | null
  /** The last 10 failed or stalled attempts, the latest first. */
  readonly failures: readonly {
    readonly id: string
    readonly group: string | null
    readonly error: string
    readonly atMs: number
    /** Whether the job became a dead letter. */
    readonly isDead: boolean
  }[]
}

/** Requests since the start of the node. */
export interface RequestCounts {
  /** The durations of answered requests, including conflicts and errors of handlers. */
  readonly durations: Durations
  /** Those without an answer, by their outcome. */
  readonly failures: Readonly<Record<'not-sent' | 'unknown', number>>
}

/** A histogram. `counts[i]` durations were in `(boundsMs[i - 1], boundsMs[i]]`; the last count is of longer ones. */
export interface Durations {
  readonly boundsMs: readonly number[]
  readonly counts: readonly number[]
  readonly sumMs: number
}

/** Finds actors by key. */
export interface KeyedPart {
  /**
   * The actors of this node with keys that begin with `prefix`: the one whose key it is, and then the most recently used ones.
   *
   * @param limit maximum of their number
   */
  find(prefix: string, limit: number): Promise<readonly KeyedActor[]>
  /** The names of the declared indexes. */
  readonly indexes: readonly string[]
  /** Yields the keys that have saved something, in their order, whether or not they have an actor now. */
  list(query: {
    readonly prefix: string
    readonly where?: Readonly<Record<string, string | number | boolean>>
    readonly limit: number
    readonly timeoutMs: number
  }): AsyncIterable<{ readonly key: string }>
  /** The saved data of a key, whether or not it has an actor now. Null if there is none. */
  saved(key: string, options: { readonly timeoutMs: number }): Promise<SavedActor | null>
  /** The ref that reaches a key, wherever it runs. */
  refOf(key: string): AnyRef
}

export interface KeyedActor {
  readonly key: string
  /** Null while it has no actor, but only a state. */
  readonly path: string | null
  readonly shard: number
  /** Time since its last request, in ms. */
  readonly idleMs: number
  /** Requests without an answer. */
  readonly waiting: number
}

export interface SavedActor {
  /** Undefined if there is none. */
  readonly state: unknown
  readonly alarms: readonly {
    readonly name: string
    readonly id: string | null
    readonly payload: unknown
    readonly atMs: number
    readonly cron: string | null
    readonly failures: number
    readonly isRunning: boolean
  }[]
  /** The first collections, each with its last rows. */
  readonly collections: readonly {
    readonly name: string
    readonly rows: readonly { readonly key: string | number; readonly value: unknown }[]
  }[]
}
