import type { ActorSystem, TableMembershipOptions } from '@troupe/core'
import type { Deferred, MemberChanges, Renewal } from '@troupe/core/internal/network'
import type {
  Batch,
  BatchResult,
  Change,
  Changes,
  ChangesRequest,
  Listing,
  Settlement,
  StoredRow,
} from '../rows/operations.ts'
import type { GroupMark } from '../shards/group-marks.ts'
import type { OutboxBacklog } from '../shards/views.ts'
import type { Call, CallKind, WaitingCalls } from './outbox.ts'

/** A database that stores the entities and keyspaces of a cluster, such as `postgres(pool)`. Pass it to `store`. */
export interface Engine {
  /** Names the database in errors and statuses. */
  readonly name: string
  /** The time after its last heartbeat at which a node loses its shards. */
  readonly leaseMs: number
  /** The deadline of each query. */
  readonly timeoutMs: number
  /** The size of a node's pool of connections. Default 10. */
  readonly connections?: number | undefined
  /** The number of those that a node uses. Default: 1 to 4, by the number of nodes and the limit of the server. */
  readonly share?: number | undefined
  /** The time between two reads of an idle outbox. Absent if the engine has none. */
  readonly outboxPollMs?: number | undefined
  /**
   * For the option `membership` of `createSystem`: the database lists the members and their addresses, and the nodes need no seeds.
   * Each node reads only the changes to that list.
   */
  readonly membership: TableMembershipOptions
  /** Called once by each node. Applications do not call it. */
  connect(system: ActorSystem): Database
}

/**
 * The operations of an engine. Each one is atomic and durable, and has a deadline. Batching, retries and placement are decided above
 * this interface, so that the simulator runs the same code as a real cluster.
 *
 * An operation rejects with `EngineError`, and may then have taken effect, or may still do so. `NewerFormatError` is permanent.
 */
export interface Database {
  /** Creates the tables unless they exist, and acts as the `MemberTable`. */
  members(renewal: Renewal): Promise<MemberChanges | Deferred>
  /**
   * Creates the tables and the space, unless they exist. An existing space keeps its number of shards and its partition.
   *
   * @param takes the calls that an entity type takes, which decides on the view that shows it. Absent for a keyspace
   */
  open(name: string, shards: number, partition: string, takes?: CallKind): Promise<Space>
  /**
   * Renews the lease of a node, marks expired leases, and reads the changed nodes and the changed ones of `spaces`.
   *
   * It also raises the release of the cluster if all nodes accept that of this code. A node without a lease counts until a later one
   * with its name accepts the release, for at most {@link AWAITED_MS}.
   *
   * @param since the `version` of the last answer. Default 0, which reads all nodes
   */
  heartbeat(node: Heartbeat, spaces: readonly KnownSpace[], since?: number): Promise<Leases | Deferred>
  /** Ends the lease of a node, which frees its shards. */
  leave(uid: string): Promise<void>
  /**
   * Makes the lease of a node due, if all connections that have renewed it are closed. The next heartbeat of any node marks it as expired.
   *
   * @returns false also if that cannot be known, as behind a pooler
   */
  expireIfDisconnected?(uid: string): Promise<boolean>
  drain(uid: string, space: number, isDraining: boolean): Promise<void>
  /** Applies each move whose shard still belongs to `from`. */
  assign(space: number, moves: readonly Move[]): Promise<void>
  /**
   * Replaces a shard with its parts, if it is open and still belongs to `from`. That ends its claim, and the parts start above its
   * revision. Their rows stay under their root, as `splits.ts` describes, so a listing of a part also has the rows of the others.
   */
  split(space: number, shard: number, from: string, parts: readonly ShardPart[]): Promise<void>
  /**
   * Sets the fence and the revision of each shard to a number above its revision, and not below the database's time in µs. So fences
   * also grow after the database has lost its latest writes. Returns {@link CLOSED} for a closed shard, and leaves it so.
   * Returns 0 for a shard that was split, and for a part that the database has lost.
   *
   * @param claims in ascending order
   */
  claim(space: number, claims: readonly ShardClaim[]): Promise<readonly number[]>
  commit(space: number, commit: Commit): Promise<Committed>
  /**
   * Applies the commits of several spaces in one transaction.
   *
   * @param commits in ascending order of their spaces @param timeoutMs shortens the deadline
   */
  commitAll(commits: readonly SpaceCommit[], timeoutMs: number): Promise<readonly Committed[]>
  /** Reads the states of `shards`, and as many of the first keys as fit in `maxBytes`, but at least one. */
  read(space: number, shards: readonly number[], keys: readonly ShardKey[], maxBytes: number): Promise<Read>
  /**
   * Reads a page for each of the first listings, until the pages have about `maxBytes`. A page has rows in key order, and ends after
   * `limit` rows, or once it has `maxBytes` or those of its listing.
   */
  list(space: number, listings: readonly ShardListing[], maxBytes: number): Promise<readonly Listed[]>
  /** Reads the time at which the first row of each space expires; null if none does. */
  expiries(spaces: readonly number[]): Promise<readonly (number | null)[]>
  /** Deletes at most `limit` rows that have expired by `nowMs`, and returns their number. */
  expire(space: number, nowMs: number, limit: number): Promise<number>

  // Keyspaces

  /**
   * Applies batches in order, and records their changes. The revision of each is above the shard's, and not below the database's time
   * in µs. A repeated write returns its first results, and one that a later write has overtaken changes nothing.
   *
   * @returns null if the shard is closed
   */
  write(space: number, shard: number, write: Write): Promise<readonly BatchResult[] | null>
  /** Reads whole revisions, until it has scanned `limit` changes or `maxBytes`. A revision without a record is too old. */
  changes(space: number, shard: number, request: ChangesRequest, maxBytes: number): Promise<Changes>
  /** The latest recorded revision below a time of the database; 1, which no shard ever has, if there is none. */
  revisionAt(space: number, shard: number, timeUs: number): Promise<number>
  /** Deletes up to `limit` changes of each shard that are older than `historyMs`, and finds up to `limit` expired rows. */
  sweep(space: number, nowMs: number, historyMs: number, limit: number): Promise<Swept>

  // The outbox

  /**
   * Reads a page of the oldest waiting calls of each type, in the order in which they were made. It skips the lanes in `busy`, and
   * those with a call that is not due again yet.
   */
  calls(types: readonly string[], busy: readonly string[]): Promise<readonly Call[]>
  /** Like `calls`, for some lanes of one type. */
  laneCalls(type: string, lanes: readonly string[]): Promise<readonly Call[]>
  /** Finds the keys that have waiting calls, due or not. */
  waitingCalls(type: string, keys: readonly string[]): Promise<readonly WaitingCalls[]>
  /** Deletes handled calls, and gives failed ones their error and a new token. It ignores unknown tokens. */
  settle(settlements: readonly Settlement[]): Promise<void>
  /** Counts the calls by type, in the order of the names. */
  backlog(): Promise<readonly Backlog[]>

  // Dropped types

  /** Lists all spaces. `users` are the names of the nodes that offer a space, and whose lease has not ended. */
  spaces(): Promise<readonly { readonly name: string; readonly id: number; readonly users: readonly string[] }[]>
  /** Deletes up to `limit` rows and changes of a space, or else the space itself. @returns whether it is gone */
  erase(space: number, limit: number): Promise<boolean>

  // Replica groups

  /** Adds marks to the list of groups, unless it has them. @returns all its marks, perhaps without the added ones */
  markGroups(marks: readonly GroupMark[]): Promise<readonly GroupMark[]>

  // Backups

  /** Takes a snapshot of all spaces. It holds up no write. */
  freeze(): Promise<Snapshot>
  /**
   * Applies a step of a restore. The step `close` has the serial 1, and replaces any other restore. Each later step has the next
   * serial, and a retry the same one.
   */
  restore(id: string, serial: number, step: RestoreStep): Promise<Restored>

  /** Checks the server, its settings and the privileges of the user, for `troupe doctor`. It changes nothing. */
  diagnose(): Promise<readonly Finding[]>

  /**
   * Closes the connections that have received nothing since a time of the system's clock. Their queries fail, and are cancelled.
   *
   * @param which `requests` includes the idle connections, and spares those with a lease query
   */
  dropSilent?(sinceMs: number, which: 'idle' | 'requests' | 'all'): void
  /** From now on, closes each connection above this number when its query has ended. */
  keepConnections?(count: number): void
}

/** The result of one check. */
export interface Finding {
  readonly name: string
  readonly isGood: boolean
  readonly found: string
  /** The way out, unless the result is good. */
  readonly advice: string
}

/** The fence of a shard from the start of a restore until its end. Its rows may be incomplete, so nothing may use them. */
export const CLOSED = -1
/** A node that has stopped or is lost holds the release back for this long. The tables then forget it. */
export const AWAITED_MS = 3_600_000
/** Among the offers of a node, it says that the node can relay the calls of the outbox. */
export const RELAYS = -2
/** Likewise, it says that the database notices the end of the node's connections. Only the database itself uses it. */
export const IS_WATCHED = -3

export interface Backlog extends Omit<OutboxBacklog, 'hasRelay' | 'problem'> {
  /** The id of the type's space; null if no node has ever opened it. */
  readonly space: number | null
}

/** The rows of one entity type or keyspace. */
export interface Space {
  /** Differs from the id of any earlier space, also one with the same name. */
  readonly id: number
  /** The shards with which it was created are numbered from 1 to this. */
  readonly shards: number
  /** The name of its partition. */
  readonly partition: string
}

export interface Heartbeat {
  readonly uid: string
  readonly name: string
  readonly leaseMs: number
  /** The spaces whose shards the node accepts, and `RELAYS` and its `LoadReport` if there are any. */
  readonly offers: readonly number[]
  readonly problem: string | null
  /** See `ClusterRelease.accepted`. Default: 0.2. */
  readonly release?: number
}

export interface NodeLease extends Omit<Heartbeat, 'leaseMs' | 'release'> {
  /** An expired lease can be renewed. One that has been expired for an hour, and has no shards, counts as left. */
  readonly state: 'live' | 'expired' | 'left'
  /** The spaces from which the node is drained. */
  readonly drained: readonly number[]
}

export interface Leases extends Pick<MemberChanges, 'version' | 'isComplete' | 'nextExpiryMs'> {
  /** The time of the database. */
  readonly nowUs: number
  /** The number of connections that the server accepts from all nodes and other clients together. */
  readonly maxConnections: number
  /** The release of the cluster, and the names of the nodes that hold it back. */
  readonly release: { readonly stored: number; readonly waitingFor: readonly string[] }
  /** The nodes that have changed after `since`. A renewed lease is not a change. */
  readonly nodes: readonly NodeLease[]
  /** The requested spaces whose digests differ from the known ones. A space that does not exist has no shards. */
  readonly spaces: readonly (KnownSpace & { readonly shards: readonly OwnedShard[] })[]
}

export interface KnownSpace {
  readonly id: number
  /** Changes with any field of any shard. Empty before the first read. */
  readonly digest: string
}

export interface ShardClaim {
  readonly shard: number
  /** Tells other nodes how to reach the claimant. */
  readonly holder?: string | undefined
}

export interface ShardListing {
  readonly shard: number
  readonly listing: Listing
}

export interface ShardState {
  readonly fence: number
  /** Increases with each claim and each commit. */
  readonly revision: number
}

export interface OwnedShard extends ShardState {
  readonly shard: number
  /** The uid of a node, which may have left. */
  readonly owner: string | null
  /** The `holder` of the latest claim. */
  readonly holder: string | null
}

export interface ShardPart {
  readonly shard: number
  readonly owner: string
}

export interface Move {
  readonly shard: number
  readonly from: string | null
  readonly to: string
}

/** The writes of one node to several shards. No key occurs twice in a shard. */
export interface Commit {
  /** Increases with each commit of the node. A shard refuses a commit that a later one of the same claim has overtaken. */
  readonly serial: number
  /** Rows that have expired by this time count as absent. */
  readonly nowMs: number
  /**
   * In ascending order. A shard accepts its batches if it has that fence, and at least that revision. Its revision then becomes at least
   * `next`, which differs for each attempt. So a delayed attempt cannot hide that the database has lost a later one.
   */
  readonly shards: readonly (ShardState & { readonly shard: number; readonly next?: number })[]
  /** Each batch is applied if its revisions match. That also settles the calls that its changes name. */
  readonly batches: readonly { readonly shard: number; readonly changes: readonly Change[] }[]
}

export interface SpaceCommit {
  readonly space: number
  readonly commit: Commit
}

export interface Committed {
  /** For each shard of the commit, the new revision of the shard and of the written rows; 0 if the shard refused. */
  readonly revisions: readonly number[]
  /** The rows whose revisions differ, each with the index of its batch. */
  readonly conflicts: readonly { readonly batch: number; readonly key: string; readonly revision: number }[]
}

export type ShardKey = readonly [shard: number, key: string]

export interface Read {
  /** In the order of the request. Null for a shard that does not exist. */
  readonly shards: readonly (ShardState | null)[]
  readonly rows: readonly (StoredRow | null)[]
}

export interface Listed extends ShardState {
  readonly rows: readonly (readonly [key: string, row: StoredRow])[]
  /** The key that follows the page; null for none. */
  readonly following: string | null
}

/** The writes of one node to a shard of a keyspace. */
export interface Write {
  /** The uid of the node. */
  readonly writer: string
  /** Increases with each write of the node to the shard, and stays the same in a retry. */
  readonly serial: number
  /** Rows that have expired by this time count as absent. */
  readonly nowMs: number
  readonly batches: readonly Batch[]
}

export interface Swept {
  /** The keys of expired rows. */
  readonly expired: readonly string[]
  /** False if a limit was reached. */
  readonly isDone: boolean
}

/** All spaces at one moment. */
export interface Snapshot {
  /** The release of the cluster at that moment. */
  readonly storedRelease: number
  readonly spaces: readonly (Space & { readonly name: string; readonly revision: number; readonly isClosed: boolean })[]
  list(space: number, shard: number, listing: Listing, maxBytes: number): Promise<Listed>
  release(): void
}

export type RestoreStep =
  /** Closes the shards of these spaces, unless any open space has rows. */
  | { readonly kind: 'close'; readonly spaces: readonly number[] }
  /** Deletes up to `limit` rows, and as many changes, of each closed space. */
  | { readonly kind: 'clear'; readonly limit: number }
  | { readonly kind: 'load'; readonly space: number; readonly rows: readonly RestoredRow[] }
  /** Opens all closed shards at once. Their revisions exceed `revision`, and are not below the database's time in µs. */
  | { readonly kind: 'open'; readonly revision: number }

export interface RestoredRow extends StoredRow {
  readonly shard: number
  readonly key: string
}

/**
 * - `more`: `clear` may have left something
 * - `replaced`: another restore has started, or the database has lost a step. Nothing has changed
 * - `used`: the name of a space with rows. Nothing has changed
 */
export type Restored = 'done' | 'more' | 'replaced' | { readonly used: string }
