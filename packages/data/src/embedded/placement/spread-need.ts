import { type ActorSystem, type Extension, extension } from '@troupe/core'
import { COSTLY_CALL_MS, OWN_SHARE, SATURATED } from '../../shards/busy-time.ts'
import { BUSY, type BusyNode, callMsOf, callsOf, handlersOf } from '../../shards/offload.ts'

/** The load of a node's event loop, over the last second or more. */
export interface CpuLoad {
  /** The share of the time in which it was working, from 0 to 1. */
  readonly busy: number
  /** Its working time for each message of an actor. */
  readonly messageMs: number
}

/**
 * With cheaper messages most of the work is replication, and spreading multiplies that work by making batches smaller. In
 * `npm run bench -- entities --only=saved,busy`, a message takes about 0.015 ms, and 0.36 ms with busy handlers.
 */
const COSTLY_MESSAGE_MS = 0.1
/** From this number of nodes, a type with this many calls a second is spread. Fewer nodes would each still replicate most writes. */
const MANY_NODES = 6
const MANY_CALLS = 400
/** Another node has room for more work if it is less busy by this share. */
const ROOM = 0.25
/** A shorter overload is a burst, and ends before a move would pay off. */
const OVERLOAD_MS = 3_000

/** A node that could lead shards of a type, in the last second. */
export interface TypeLoad extends BusyNode {
  /** See `HandlerCost`. */
  readonly isCostly: boolean
  /** See `CpuLoad`. */
  readonly messageMs: number
}

/** Decides whether a type has to use all nodes: its handlers are costly, or cheaper ones get too many calls for one node. */
export class SpreadNeed {
  /** The time since which the load has called for more nodes; null while it does not. */
  #sinceMs: number | null = null

  /** Call it every second. @returns whether to spread the type */
  observe(nodes: readonly TypeLoad[], nowMs: number): boolean {
    if (nodes.some(({ isCostly }) => isCostly)) return true
    this.#sinceMs = isInDemand(nodes) ? (this.#sinceMs ?? nowMs) : null
    return this.#sinceMs !== null && nowMs - this.#sinceMs >= OVERLOAD_MS
  }
}

/** Whether the handlers of a type fill a node, or get so many calls that a large cluster should share them. */
function isInDemand(nodes: readonly TypeLoad[]): boolean {
  const calls = nodes.reduce((sum, node) => sum + callsOf(node), 0)
  if (nodes.length >= MANY_NODES && calls >= MANY_CALLS) return true
  const leastBusy = Math.min(...nodes.map(({ busy }) => busy))
  return nodes.length > 1 && nodes.some((node) => isFilled(node) || isOverloaded(node, leastBusy))
}

function isFilled(node: TypeLoad): boolean {
  return handlersOf(node) >= BUSY && callMsOf(node) >= COSTLY_CALL_MS
}

function isOverloaded(node: TypeLoad, leastBusy: number): boolean {
  const { busy, messageMs } = node
  return (
    busy >= SATURATED && busy - leastBusy >= ROOM && messageMs >= COSTLY_MESSAGE_MS && handlersOf(node) >= OWN_SHARE
  )
}

/** The load of this node; null if its runtime does not measure it. */
export function cpuLoadOf(system: ActorSystem): CpuLoad | null {
  return system.extension(cpuMeter)?.load ?? null
}

const cpuMeter: Extension<CpuMeter | null> = /* @__PURE__ */ extension('cpu-meter', (system) =>
  system.clock.busyMs === undefined ? null : new CpuMeter(system),
)

/** Slightly less than the interval of the hosts' polls, so that each poll gets a new measurement. */
const WINDOW_MS = 900

interface Counters {
  readonly atMs: number
  readonly busyMs: number
  readonly messages: number
}

/** Measures only when it is asked, so it needs no timer on an idle node. */
class CpuMeter {
  readonly #system: ActorSystem
  #last: Counters
  #load: CpuLoad = { busy: 0, messageMs: 0 }

  constructor(system: ActorSystem) {
    this.#system = system
    this.#last = this.#read()
  }

  get load(): CpuLoad {
    const last = this.#last
    if (this.#system.clock.now() - last.atMs < WINDOW_MS) return this.#load
    const next = this.#read()
    const busyMs = next.busyMs - last.busyMs
    this.#last = next
    this.#load = {
      busy: busyMs / (next.atMs - last.atMs),
      messageMs: busyMs / Math.max(1, next.messages - last.messages),
    }
    return this.#load
  }

  #read(): Counters {
    const { clock } = this.#system
    return { atMs: clock.now(), busyMs: clock.busyMs!(), messages: this.#system.stats().messagesHandled }
  }
}
