import type { GroupView, RaftMachine } from '@troupe/strategies/consensus'
import type { Span } from '../rows/operations.ts'
import type { Terms } from '../rows/partition.ts'
import type { StoredRelease } from './cluster-release.ts'
import { releaseName, UNNAMED } from './versions.ts'

/** The placement of all shards and replicas: an immutable value that the control group replicates. */
export interface ShardMap {
  /** Identifies the keyspace permanently. Two keyspaces that were bootstrapped separately have different ids. */
  readonly id: string
  /** Increases with each change. */
  readonly epoch: number
  /** Options that all nodes must share. Read the strategy with `plainTerms`. */
  readonly terms: Terms
  /** The replicas of this map itself. */
  readonly control: Group
  readonly shards: readonly Shard[]
  /** The owner of each range of positions, in ascending order. The ranges cover all positions. */
  readonly ranges: readonly Range[]
  /** Spans that are being transferred between shards. */
  readonly transfers: readonly SpanTransfer[]
  /** The last number given to a group or a replica. Numbers are never reused. */
  readonly lastNumber: number
  /** Nodes that must hold no replicas. */
  readonly draining: readonly string[]
  /** The system names of the map's nodes, for reports about offline ones. Absent in preview 2. */
  readonly names?: readonly (readonly [node: string, name: string])[]
  /** The names that several running nodes have had at the same time. Such a name identifies no node. */
  readonly sharedNames?: readonly string[]
  /** Lost or stopped nodes whose replicas no other node could take. They count as missing until a node joins, or they are drained. */
  readonly unreplaced?: readonly string[]
  /** Stopped nodes of a small cluster whose place a new node has taken. 0.4.0 ignores it. See `Succession`. */
  readonly relieved?: readonly string[]
  /** Offline nodes whose replicas were replaced, and whose folders still have rows, until they return or are removed. 0.2.0 ignores it. */
  readonly departed?: readonly (readonly [node: string, name: string])[]
  /** The locations of the nodes that have replicas or can get them. Absent in preview 3. */
  readonly locations?: readonly Location[]
  /** Absent up to 0.2.0. See `ReleaseRaise`. */
  readonly release?: StoredRelease
  /** Whether it was created with one shard, and is to get its other first shards by splits. */
  readonly startedWithOneShard?: true
  /** The option `shards` for which shards were last split. Absent before that; 0.2.0 ignores it. */
  readonly askedShards?: number
  /** Whether its entities use all nodes. It is never taken back; 0.3.0 ignores it. See `SpreadNeed`. */
  readonly isSpread?: true
}

/** The place in which a node runs. Nodes in one zone, or on one machine, may fail together. */
export interface Location {
  readonly node: string
  /** Null unless the node has the option `zone`. */
  readonly zone: string | null
  /** The host name in its address; null if there is none. */
  readonly machine: string | null
}

/** The replicas of one state on several nodes. */
export interface Group {
  readonly number: number
  /** The initial members. Later replicas join them. */
  readonly founders: readonly string[]
  readonly copies: readonly Replica[]
}

export interface Replica {
  readonly node: string
  /** Never reused within its group. */
  readonly id: string
  /** Whether it is still catching up. */
  readonly isJoining?: boolean
  /** Whether it will be removed once the others have caught up. */
  readonly isLeaving?: boolean
  /** Whether it keeps its data, but has no vote until its node is back and the joining replicas have caught up. See `Shutdown`. */
  readonly isDemoted?: boolean
}

export interface Shard extends Group {
  /** Its initial span; null if it received all its positions from another shard. */
  readonly first: Span | null
}

/** The positions from `from` up to the next range belong to a shard. */
export interface Range {
  readonly from: string
  readonly shard: number
}

/** A part of a shard that another shard takes over. */
export interface SpanTransfer {
  /** Increases with each transfer. */
  readonly transfer: number
  readonly span: Span
  readonly source: number
  readonly target: number
}

/** Replaces the map if it still has that epoch. */
export interface MapOperation {
  readonly epoch: number
  readonly map: ShardMap
}

/** It has no map, because each snapshot contains the last result of every client. */
export interface MapResult {
  readonly isDone: boolean
}

/** Replaces the view of a group if it succeeds the current one. Returns the valid view; null if the group no longer exists. */
export interface ViewOperation {
  readonly group: number
  readonly view: GroupView
}

/** The state of the control group: the map, and the views of groups that need an arbiter. A query for a view is its group number. */
export class MapMachine
  implements
    RaftMachine<MapOperation | ViewOperation, MapResult | GroupView | null, null | number, ShardMap | GroupView | null>
{
  #map: ShardMap
  /** By group. */
  #views = new Map<number, GroupView>()
  readonly #changed: (map: ShardMap) => void

  /** @param changed called on this node for each new map */
  constructor(first: ShardMap, changed: (map: ShardMap) => void) {
    this.#map = first
    this.#changed = changed
  }

  apply(operation: MapOperation | ViewOperation): MapResult | GroupView | null {
    if ('view' in operation) return this.#replaceView(operation)
    const { epoch, map } = operation
    const isDone = epoch === this.#map.epoch
    if (isDone) {
      this.#map = { ...map, epoch: epoch + 1 }
      const numbers = new Set(map.shards.map(({ number }) => number))
      for (const group of this.#views.keys()) if (!numbers.has(group)) this.#views.delete(group)
      this.#changed(this.#map)
    }
    return { isDone }
  }

  #replaceView({ group, view }: ViewOperation): GroupView | null {
    const present = this.#views.get(group)
    if (view.version !== (present?.version ?? 0) + 1) return present ?? null
    this.#views.set(group, view)
    return view
  }

  query(group: null | number): ShardMap | GroupView | null {
    return group === null ? this.#map : (this.#views.get(group) ?? null)
  }

  snapshot(): unknown {
    return { map: this.#map, views: [...this.#views] }
  }

  restore(snapshot: unknown): void {
    const { map, views } = snapshot as { readonly map: ShardMap; readonly views: readonly [number, GroupView][] }
    this.#map = map
    this.#views = new Map(views)
    this.#changed(this.#map)
  }
}

/** @param nodes the initial members of the control group */
export function firstMap(id: string, terms: Terms, nodes: readonly string[]): ShardMap {
  const copies = nodes.map((node, i): Replica => ({ node, id: replicaId(node, i + 1) }))
  const control: Group = { number: 0, founders: copies.map((replica) => replica.id), copies }
  return { id, epoch: 1, terms, control, shards: [], ranges: [], transfers: [], lastNumber: nodes.length, draining: [] }
}

export function replicaId(node: string, number: number): string {
  return `${node}.${number}`
}

export function leaving(replica: Replica): Replica {
  return { ...replica, isLeaving: true }
}

export function isVoter({ isJoining, isDemoted }: Replica): boolean {
  return !isJoining && !isDemoted
}

/** The demoted replicas that stay in their group without a vote, because their nodes are stopping or absent. */
export function restingOf({ copies }: Group, present: readonly string[]): readonly Replica[] {
  const staying = copies.filter(({ isLeaving }) => !isLeaving)
  const resting = staying.filter(({ node, isDemoted }) => isDemoted && !present.includes(node))
  return resting.length < staying.length ? resting : []
}

/** Marks the replicas of some groups on a node as leaving. @returns the same map if none is left to mark */
export function withLeaving(map: ShardMap, node: string, isMeant: (group: Group) => boolean): ShardMap {
  const isMarked = (group: Group): boolean =>
    isMeant(group) && group.copies.some((replica) => replica.node === node && !replica.isLeaving)
  if (!groupsOf(map).some(isMarked)) return map
  const marked = <G extends Group>(group: G): G =>
    isMarked(group)
      ? { ...group, copies: group.copies.map((replica) => (replica.node === node ? leaving(replica) : replica)) }
      : group
  return { ...map, control: marked(map.control), shards: map.shards.map(marked) }
}

export function withDraining(map: ShardMap, node: string, isDraining: boolean): ShardMap {
  const others = map.draining.filter((one) => one !== node)
  const unreplaced = map.unreplaced?.filter((one) => one !== node) ?? []
  const departed = map.departed?.filter(([one]) => one !== node)
  return { ...map, draining: isDraining ? [...others, node] : others, unreplaced, ...(departed && { departed }) }
}

export function releaseOf({ release }: ShardMap): StoredRelease {
  return release ?? { required: UNNAMED, enabled: UNNAMED }
}

const NEEDS = ' (needs Troupe '

/** A node of 0.2.0 ignores `release`. But it refuses a map with another strategy than its own, and its error quotes that name. */
export function withRelease(map: ShardMap, release: StoredRelease): ShardMap {
  const replicate = `${plainTerms(map).replicate}${NEEDS}${releaseName(release.required)} or later: update this node)`
  return { ...map, release, terms: { ...map.terms, replicate } }
}

/** The terms without the note of `withRelease`. */
export function plainTerms({ terms, release }: ShardMap): Terms {
  if (release === undefined) return terms
  return { ...terms, replicate: terms.replicate.slice(0, terms.replicate.lastIndexOf(NEEDS)) }
}

/** Whether a replica is joining, leaving or demoted. */
export function isMoving({ copies }: Group): boolean {
  return copies.some((replica) => !isVoter(replica) || replica.isLeaving)
}

/** Whether replicas or spans are moving. */
export function isChanging({ transfers, control, shards }: ShardMap): boolean {
  return transfers.length > 0 || isMoving(control) || shards.some(isMoving)
}

/** The nodes that have replicas. */
export function nodesOf(map: ShardMap): ReadonlySet<string> {
  return new Set(groupsOf(map).flatMap(({ copies }) => copies.map(({ node }) => node)))
}

/** The index of the range that contains a position. -1 only while there are no ranges. */
export function rangeAt({ ranges }: Pick<ShardMap, 'ranges'>, position: string): number {
  let low = 0
  let high = ranges.length - 1
  while (low < high) {
    const middle = (low + high + 1) >> 1
    if (ranges[middle]!.from <= position) low = middle
    else high = middle - 1
  }
  return high
}

/** The groups of a map: the control group first. */
export function groupsOf(map: ShardMap): readonly Group[] {
  return [map.control, ...map.shards]
}

/** @param name the name of the keyspace */
export function groupName(name: string, { id }: ShardMap, number: number): string {
  return `keyspace/${name}/${id}/${number}`
}
