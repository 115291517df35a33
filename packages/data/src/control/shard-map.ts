import type { GroupView, RaftMachine } from '@troupe/strategies/consensus'
import type { Replication } from '../replication/replication.ts'
import type { Span } from '../rows/operations.ts'
import type { Partition } from '../rows/partition.ts'

/** Where everything lies: an immutable value that the control group replicates. */
export interface ShardMap {
  /** Names the keyspace for good. Two that were founded apart have different ones. */
  readonly id: string
  /** Grows with each change. */
  readonly epoch: number
  /** Options that all nodes have to share. */
  readonly terms: Terms
  /** The replicas of this map itself. */
  readonly control: Group
  readonly shards: readonly Shard[]
  /** Which shard owns which positions, in ascending order. Together they cover all. */
  readonly ranges: readonly Range[]
  /** Spans on their way from one shard to another. */
  readonly transfers: readonly SpanTransfer[]
  /** The last number given to a group or a copy. None is given twice. */
  readonly lastNumber: number
  /** Nodes that are to hold nothing. */
  readonly draining: readonly string[]
  /** The names of the systems of the nodes above, for those that are away. Absent in the first release. */
  readonly names?: readonly (readonly [node: string, name: string])[]
  /** Lost or stopped nodes whose replicas no other node could take. They count as missing until one joins, or they are drained. */
  readonly unreplaced?: readonly string[]
}

/** The options that decide where rows are and how copies agree. Nodes that differ would undo what others do. */
export interface Terms {
  readonly partition: string
  readonly replicate: string
  readonly copies: number
}

/** Copies of one state on several nodes. */
export interface Group {
  readonly number: number
  /** The copies that it began with. Later ones join them. */
  readonly founders: readonly string[]
  readonly copies: readonly Copy[]
}

export interface Copy {
  readonly node: string
  /** Unique for good within its group. */
  readonly id: string
  /** Whether it does not have everything yet. */
  readonly isJoining?: boolean
  /** Whether it is to go, once the others have everything. */
  readonly isLeaving?: boolean
}

export interface Shard extends Group {
  /** The span that it owned when it began; null if it has received everything from another shard. */
  readonly first: Span | null
}

/** The positions from `from` up to the next range belong to a shard. */
export interface Range {
  readonly from: string
  readonly shard: number
}

/** A part of a shard that another one takes over. */
export interface SpanTransfer {
  /** Grows with each transfer. */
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

export interface MapResult {
  readonly isDone: boolean
  /** The present map. */
  readonly map: ShardMap
}

/** Replaces the view of a group if it follows the present one. Answered with the valid view; null if the group has ended. */
export interface ViewOperation {
  readonly group: number
  readonly view: GroupView
}

/** The state of the control group: the map, and the views of groups that need an arbiter. A question about a view is its group. */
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
    return { isDone, map: this.#map }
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

/** @param nodes the first to hold the control group */
export function firstMap(id: string, terms: Terms, nodes: readonly string[]): ShardMap {
  const copies = nodes.map((node, i): Copy => ({ node, id: copyId(node, i + 1) }))
  const control: Group = { number: 0, founders: copies.map((copy) => copy.id), copies }
  return { id, epoch: 1, terms, control, shards: [], ranges: [], transfers: [], lastNumber: nodes.length, draining: [] }
}

export function termsOf(partition: Partition, replicate: Replication): Terms {
  return { partition: partition.name, replicate: replicate.name, copies: replicate.copies }
}

/** Whether a node with the terms `own` may take part. The number of replicas may differ, so that a rolling update can change it. */
export function areCompatible(terms: Terms, own: Terms, { hasFixedCopies = false }: Replication): boolean {
  const isSame = terms.partition === own.partition && terms.replicate === own.replicate
  return isSame && (!hasFixedCopies || terms.copies === own.copies)
}

export function copyId(node: string, number: number): string {
  return `${node}.${number}`
}

export function leaving(copy: Copy): Copy {
  return { ...copy, isLeaving: true }
}

/** Marks the replicas of some groups on a node as leaving. @returns the same map if none is left to mark */
export function withLeaving(map: ShardMap, node: string, isMeant: (group: Group) => boolean): ShardMap {
  const isMarked = (group: Group): boolean =>
    isMeant(group) && group.copies.some((copy) => copy.node === node && !copy.isLeaving)
  if (!groupsOf(map).some(isMarked)) return map
  const marked = <G extends Group>(group: G): G =>
    isMarked(group)
      ? { ...group, copies: group.copies.map((copy) => (copy.node === node ? leaving(copy) : copy)) }
      : group
  return { ...map, control: marked(map.control), shards: map.shards.map(marked) }
}

export function withDraining(map: ShardMap, node: string, isDraining: boolean): ShardMap {
  const others = map.draining.filter((one) => one !== node)
  const unreplaced = map.unreplaced?.filter((one) => one !== node) ?? []
  return { ...map, draining: isDraining ? [...others, node] : others, unreplaced }
}

/** Whether replicas or spans are moving. */
export function isChanging({ transfers, control, shards }: ShardMap): boolean {
  const isMoving = ({ copies }: Group): boolean => copies.some(({ isJoining, isLeaving }) => isJoining || isLeaving)
  return transfers.length > 0 || isMoving(control) || shards.some(isMoving)
}

/** The nodes that have replicas. */
export function nodesOf(map: ShardMap): ReadonlySet<string> {
  return new Set(groupsOf(map).flatMap(({ copies }) => copies.map(({ node }) => node)))
}

/** The index of the range with a position. -1 only while there are none. */
export function rangeAt({ ranges }: Pick<ShardMap, 'ranges'>, position: string): number {
  let [low, high] = [0, ranges.length - 1]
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

/** @param name of the keyspace */
export function groupName(name: string, { id }: ShardMap, number: number): string {
  return `keyspace/${name}/${id}/${number}`
}
