import { groupsOf, nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import type { HostView } from '../control/hosts.ts'

/*
 * A cluster of one or two nodes gives a new node replicas of everything. If that node only replaces an old one, the cluster must not
 * expect the larger size afterwards. So an old node that stops gracefully soon after the arrival marks itself as `relieved`. It is
 * missing like any other node until it counts as lost, and then it is forgotten.
 */

const MAX_SMALL = 2
/** Two nodes that are alone for less than this only wait for a third one. */
const ESTABLISHED_MS = 10_000
/** A cluster has grown if its nodes stay for this long after the copy. */
export const GROWN_MS = 600_000

/** A time during which the cluster was small. */
interface Period {
  readonly nodes: readonly string[]
  readonly establishedMs: number
  /** Its end, or that of the copies since; null while it lasts. */
  endMs: number | null
}

/** Recognizes the replacement of a node in a small cluster. */
export class Succession {
  /** The latest period of each size. */
  readonly #periods = new Map<number, Period>()
  #map: ShardMap | null = null
  #isCopying = false

  /** Call it on each tick. */
  observe(map: ShardMap, nowMs: number): void {
    if (map === this.#map) return
    this.#map = map
    const { relieved = [] } = map
    const nodes = [...nodesOf(map)].filter((node) => !relieved.includes(node)).sort()
    for (const [size, period] of this.#periods) {
      if (period.endMs === null && period.nodes.join() === nodes.join()) continue
      const isOver = period.endMs === null ? nowMs < period.establishedMs : !this.#isRecent(period, nowMs)
      if (isOver || size === nodes.length) this.#periods.delete(size)
      else if (period.endMs === null || this.#isCopying) period.endMs = nowMs
    }
    this.#isCopying = groupsOf(map).some(({ copies }) => copies.some(({ isJoining }) => isJoining))
    if (nodes.length > MAX_SMALL || this.#periods.has(nodes.length)) return
    const establishedMs = nodes.length === 1 || relieved.length > 0 ? nowMs : nowMs + ESTABLISHED_MS
    this.#periods.set(nodes.length, { nodes, establishedMs, endMs: null })
  }

  /** Whether new nodes have taken the places of this node, and of those that have gone before it. @param hosts this node first */
  isReplaced([own, ...peers]: readonly HostView[], nowMs: number): boolean {
    const staying = peers.filter(({ isAvailable, isConnected }) => isAvailable && isConnected).map(({ node }) => node)
    return [...this.#periods.values()].some((period) => {
      const { nodes } = period
      const arrivals = staying.filter((node) => !nodes.includes(node)).length
      const isExchange = staying.length >= nodes.length && arrivals <= nodes.length
      return isExchange && nodes.includes(own!.node) && this.#isRecent(period, nowMs)
    })
  }

  #isRecent({ endMs }: Period, nowMs: number): boolean {
    return endMs === null || this.#isCopying || nowMs - endMs < GROWN_MS
  }
}

export function withRelieved(map: ShardMap, node: string): ShardMap {
  const { relieved = [] } = map
  return relieved.includes(node) ? map : { ...map, relieved: [...relieved, node] }
}

/** Drains the relieved nodes that are lost, and unmarks those that are gone or back. @returns the same map if there is none */
export function withoutRelieved(map: ShardMap, hosts: readonly HostView[]): ShardMap {
  const { relieved = [], unreplaced = [], draining } = map
  if (relieved.length === 0) return map
  const back = relieved.filter((node) =>
    hosts.some((host) => host.node === node && host.isAvailable && host.isConnected),
  )
  const lost = relieved.filter((node) => unreplaced.includes(node) && !back.includes(node))
  const listed = new Set([...nodesOf(map), ...unreplaced, ...draining])
  const marked = relieved.filter((node) => listed.has(node) && !back.includes(node))
  if (lost.length === 0 && marked.length === relieved.length) return map
  return {
    ...map,
    relieved: marked,
    unreplaced: unreplaced.filter((node) => !lost.includes(node)),
    draining: [...new Set([...draining.filter((node) => !back.includes(node)), ...lost])],
  }
}
