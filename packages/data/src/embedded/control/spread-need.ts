import { type ActorSystem, type Extension, extension } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal'
import { BUSY, type BusyNode, callMsOf, callsOf, handlersOf } from '../../shards/relief.ts'

/** The load of a node's event loop, over the last second or more. */
export interface CpuLoad {
  /** The share of the time in which it was working, from 0 to 1. */
  readonly busy: number
  /** Its working time for each message of an actor. */
  readonly messageMs: number
}

/** A node that is busy for this share of the time is limited by its CPU. */
const SATURATED = 0.8
/**
 * With cheaper messages most of the work is replication, and spreading multiplies that work by making batches smaller. In
 * `npm run bench -- entities --only=saved,busy`, a message takes about 0.015 ms, and 0.36 ms with busy handlers.
 */
const COSTLY_MESSAGE_MS = 0.1
const COSTLY_CALL_MS = 1
/** From this number of nodes, a type with this many calls a second is spread. Fewer nodes would each still replicate most writes. */
const MANY_NODES = 6
const MANY_CALLS = 400
/** Another node has room for more work if it is less busy by this share. */
const ROOM = 0.25
/** A shorter overload is a burst, and ends before a move would pay off. */
const OVERLOAD_MS = 3_000
/**
 * The leaders fit on one node if their nodes together are less busy than this. Spread leaders take more CPU time than gathered
 * ones, so the same load cannot saturate that node afterwards.
 */
const LIGHT = 0.5
/** The load must stay light for this long. The time doubles each time that the overload returns within `MAX_CALM_MS`. */
const MIN_CALM_MS = 30_000
const MAX_CALM_MS = 16 * 60_000

/** Decides whether the leaders of a keyspace have to be spread. */
export class SpreadNeed {
  #isSpread = false
  /** The time since which the load has called for the other placement; null while it does not. */
  #sinceMs: number | null = null
  #calmMs = MIN_CALM_MS
  #gatheredMs = Number.NEGATIVE_INFINITY

  get isSpread(): boolean {
    return this.#isSpread
  }

  /** Adopts the decision of the controller, so that the next controller continues with it. */
  follow(isSpread: boolean): void {
    this.#isSpread = isSpread
    this.#sinceMs = null
  }

  /**
   * @param leaders the nodes that lead shards
   * @param others the other nodes that could
   * @param isUsed whether the keyspace gets requests; otherwise something else keeps the nodes busy
   * @param isInDemand whether its own handlers call for more nodes; see `isInDemand`
   */
  observe(
    leaders: readonly CpuLoad[],
    others: readonly CpuLoad[],
    isUsed: boolean,
    nowMs: number,
    isInDemand = false,
  ): void {
    const isHeavy = this.#isSpread ? !fitOnOneNode(leaders) : isOverloaded(leaders, others)
    if ((isInDemand || (isUsed && isHeavy)) === this.#isSpread) {
      this.#sinceMs = null
      return
    }
    this.#sinceMs ??= nowMs
    if (nowMs - this.#sinceMs < (this.#isSpread ? this.#calmMs : OVERLOAD_MS)) return
    if (this.#isSpread) this.#gatheredMs = nowMs
    else if (nowMs - this.#gatheredMs < MAX_CALM_MS) this.#calmMs = backoffMs(this.#calmMs, MAX_CALM_MS)
    else this.#calmMs = MIN_CALM_MS
    this.follow(!this.#isSpread)
  }
}

/** Whether the handlers of a type fill a node, or get so many calls that a large cluster should share them. */
export function isInDemand(nodes: readonly BusyNode[], isSpread: boolean): boolean {
  const calls = nodes.reduce((sum, node) => sum + callsOf(node), 0)
  if (nodes.length >= MANY_NODES && calls >= (isSpread ? MANY_CALLS / 2 : MANY_CALLS)) return true
  return nodes.length > 1 && nodes.some((node) => handlersOf(node) >= BUSY && callMsOf(node) >= COSTLY_CALL_MS)
}

function isOverloaded(leaders: readonly CpuLoad[], others: readonly CpuLoad[]): boolean {
  const leastBusy = Math.min(...[...leaders, ...others].map(({ busy }) => busy))
  return leaders.some(
    ({ busy, messageMs }) => busy >= SATURATED && messageMs >= COSTLY_MESSAGE_MS && busy - leastBusy >= ROOM,
  )
}

function fitOnOneNode(leaders: readonly CpuLoad[]): boolean {
  return leaders.reduce((sum, { busy }) => sum + busy, 0) < LIGHT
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
