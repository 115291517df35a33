// A node's reports to consoles about its keyspaces and entities. All views are plain data.
import type { HotKey } from './busy-time.ts'
import type { ReleaseStatus } from './status.ts'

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
  /** Its storage on this node; absent if the node holds no replicas. */
  readonly storage?: 'disk' | 'memory' | 'engine'
  /** The same for all keyspaces of a node; null until it has read the release. */
  readonly release?: ReleaseStatus | null
  /** Set if no running node has its data. It says where the data was. */
  readonly loss?: string | null
  /** Set if the program of this node has dropped it, and the store runs its replicas. */
  readonly isKept?: boolean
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
  /** Shards whose data is complete on at most one online node. */
  readonly unreplicated?: number
  /** Shards that answer no requests, as most of their replicas are gone. */
  readonly withoutMajority?: number
  /** The shards that the loss of each zone would stop. */
  readonly zones?: readonly { readonly name: string; readonly atRisk: number }[]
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
  readonly zone?: string | null
  readonly copies: number
  /** Its replicas that lag behind their leaders. */
  readonly lagging?: number
  /** Whether it is online and can hold replicas. */
  readonly holdsCopies?: boolean
  readonly isDraining?: boolean
  readonly problem?: string | null
  /** See `NodeStatus`. */
  readonly setAside?: { readonly isLoss: boolean; readonly cause: string }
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
  /** Present if the node holds back alarms, jobs and durable messages. */
  readonly isRehearsal?: boolean
  /** Entities in memory. */
  readonly active?: number
  readonly overdueAlarms?: number
  /** Messages of `ctx.tell` that wait in outboxes. */
  readonly undelivered?: number
  /** Entities that cannot start. */
  readonly failing?: number
  /** At most 100, the oldest first. */
  readonly waiting?: readonly WaitingView[]
  /** One for each shard that has any. */
  readonly deadLetters?: readonly DeadLettersView[]
  /** At most 10. */
  readonly suspects?: readonly SuspectView[]
  readonly hotKeys?: readonly HotKey[]
  /** Whether the node is saturated, although these entities take little of its time. */
  readonly isStarved?: boolean
  /** The asks that were made on this node. */
  readonly requests?: Readonly<Record<'ask', RequestCounts>>
}

/** The dead letters of a shard that no handler has refused. */
export interface DeadLettersView {
  /** At most 1,000 are counted. */
  readonly count: number
  /** False if an operator has given up all of them. The other fields describe the latest one, and prefer a failed one. */
  readonly hasFailed: boolean
  readonly message: string
  readonly error: string
  readonly ageMs: number
}

/** The durable messages, alarms or jobs with one name, for which no node has a handler, or whose handler keeps failing. */
export interface WaitingView {
  /** The entity type that lacks the handler. */
  readonly type: string
  readonly kind: 'message' | 'alarm' | 'job'
  readonly message: string
  /** An entity sees at most 256 messages of each sending shard, so more may wait. */
  readonly count: number
  /** The number of other durable messages that they hold up. */
  readonly behind: number
  /** The age of the oldest one. That of a message starts again when its shard moves. */
  readonly ageMs: number
  /** The entity of the oldest one. */
  readonly key: string
  /** The latest error of the oldest one; absent if the handler is missing. */
  readonly error?: string
}

/** Adds up the views of each type, kind and name. @returns the oldest first */
export function sumWaiting(views: Iterable<WaitingView>): readonly WaitingView[] {
  const sums = new Map<string, WaitingView>()
  for (const view of views) {
    const id = `${view.type}/${view.kind}/${view.message}`
    const sum = sums.get(id) ?? { ...view, count: 0, behind: 0 }
    const oldest = view.ageMs > sum.ageMs ? view : sum
    sums.set(id, { ...oldest, count: sum.count + view.count, behind: sum.behind + view.behind })
  }
  return [...sums.values()].sort((a, b) => b.ageMs - a.ageMs)
}

/** Requests since the start of the node. */
export interface RequestCounts {
  /** The durations of answered requests, including conflicts and errors of handlers. */
  readonly durations: Durations
  /** Those without an answer, by their outcome. */
  readonly failures: Readonly<Record<'not-sent' | 'unknown', number>>
  /** Present until 10 s after the last of a series of failures. */
  readonly failing?: {
    /** The time from the start of the first failed request to the last failure. */
    readonly forMs: number
    /** The part of that time after the last answer. */
    readonly allForMs: number
    /** The number of failures. */
    readonly count: number
    /** That of the last failure; null if an entity got the request, and did not answer in time. */
    readonly cause: string | null
  }
}

/** A histogram. `counts[i]` durations were in `(boundsMs[i - 1], boundsMs[i]]`; the last count is of longer ones. */
export interface Durations {
  readonly boundsMs: readonly number[]
  readonly counts: readonly number[]
  readonly sumMs: number
}

/** The calls to one entity type, workflow or queue that are in the outbox of an engine. */
export interface OutboxBacklog {
  /** The name of an entity type or a workflow, or `queue-` and the name of a queue. */
  readonly type: string
  readonly waiting: number
  /** These calls stay until an operator retries or deletes them. */
  readonly failed: number
  /** The age of the oldest waiting call; 0 for none. */
  readonly waitedMs: number
  /** The error of the latest call that has one. */
  readonly error: string | null
  /** False if no running node could deliver the calls: none has both joined the type and enabled the outbox. */
  readonly hasRelay: boolean
  /** The reason why an operator must act, with the way out; null if the calls are on their way. */
  readonly problem: string | null
}

/** The outbox of an engine, as of some seconds ago. Only one node of the cluster reports its calls. */
export interface OutboxView {
  readonly backlog: readonly OutboxBacklog[]
}

/** A keyspace or entity type that is stored, but that the program of a node does not open. */
export interface DroppedType {
  readonly name: string
  /** Why its data is neither repaired nor backed up; null if it is safe. */
  readonly risk: string | null
}

/** The dropped types of a node. */
export interface DroppedView {
  /** False until the node has started their replicas. */
  readonly isReady: boolean
  readonly types: readonly DroppedType[]
}

/** The scheduled backups of a cluster, as one node sees them. */
export interface BackupsView {
  /** The age of the newest backup. Without one, the time since this node has started the schedule. */
  readonly ageMs: number
  readonly hasBackup: boolean
  /** The end of a sentence about the backups; null if they work. */
  readonly problem: string | null
  /** Why the retention has left an outdated backup, as the end of a sentence about the backups; null if it has left none. */
  readonly undeleted: string | null
  /** The types that the newest backup lacks, each with the last backup that has it. The retention keeps that backup. */
  readonly lastCopies?: readonly { readonly type: string; readonly backup: string }[]
  /** Why the requests of this node wait; null unless they wait for the restore at the start. */
  readonly waiting: string | null
}

/** A job, step, alarm or message that was running in several crashes in a row. */
export interface SuspectView {
  readonly name: string
  readonly crashes: number
  /** False while it is held back; absent if that is unknown. */
  readonly isRunning?: boolean
}

/** The reason for which a keyspace keeps its node from taking requests, or null. */
export function whyNotReady({ isReady, problem, waiting, isKept }: KeyspaceView): string | null {
  // The program does not need a type that it has dropped, so the node only waits for replicas that catch up.
  if (isReady || (isKept && problem)) return null
  return problem ?? waiting ?? 'the keyspace is not ready yet'
}
