import { InvalidOptionError } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { WorkMeter } from './work-log.ts'

const PLANNED = ['rolling-restart', 'surge-update', 'replace-machines', 'scale', 'rush', 'batch'] as const
const UNPLANNED = ['crash', 'pause', 'slow-database', 'overload', 'full-disk'] as const
const DEPLOYMENTS = ['rollback', 'surge-rollback', 'canary', 'full-restart'] as const

/** A platform gives up on a rollout after ten minutes without a ready node. */
const MAX_RESTART_MS = 300_000

/** An event of an ordinary day. */
export type DrillEvent = (typeof PLANNED)[number] | (typeof UNPLANNED)[number]

/** An event that takes a program to its next version and back, or stops all nodes. */
export type DeploymentEvent = (typeof DEPLOYMENTS)[number]

export type AnyEvent = DrillEvent | DeploymentEvent

/** A cluster and its load. `App` is the result of `start` on one node, such as the handles that its HTTP routes would use. */
export interface DrillOptions<App> {
  /** The program of each node. It must call `node.createSystem`. `node.version` is `'1'`, or `'2'` for the next release. */
  start(node: SimulatedNode, meter: WorkMeter): App | Promise<App>
  /** Handles one request on a ready node. It has failed if it rejects, or takes over a minute. `index` counts from 0. */
  request(app: App, index: number): Promise<unknown>
  /** The usual requests per second. The cluster must carry them without one of its nodes. */
  readonly perSecond: number
  /** Default 3. */
  readonly nodes?: number
  /** Equal seeds give equal reports. Default 1. */
  readonly seed?: number | string
  /** Stores the initial data on one node, before the load starts and before `bytesPerSecond` applies. */
  prepare?(app: App): Promise<unknown>
  /** The bandwidth of each link. Lower it until the data take as long to copy as in production. Default: unlimited. */
  readonly bytesPerSecond?: number
  /** The time from the exit of a process to the start of the next one. Default 10,000. */
  readonly restartMs?: number
  /** The program's own check of readiness, in addition to those of `/readyz`. */
  isReady?(app: App): boolean | Promise<boolean>
  /** Counts the acknowledged writes that are missing in the end. It gets the indexes of the answered requests. */
  countLost?(app: App, answered: readonly number[], answeredInBatch: readonly number[]): number | Promise<number>
  /** The drill ends when the cluster has been normal for this long. Default 35,000. */
  readonly stableMs?: number
  /** The most requests per second that all nodes together can answer. `rush` and `overload` need it. */
  readonly capacity?: number
  /** The event `batch` sends `size` requests from one node, `inFlight` at a time. */
  readonly batch?: {
    readonly size: number
    readonly inFlight: number
    request(app: App, index: number): Promise<unknown>
  }
  /** Starts the event `slow-database`. @returns ends it */
  slowDatabase?(app: App): () => void
  /** Names the node that crashes, pauses or fills its disk. Default: the one that sends the most bytes, usually a leader. */
  victim?(app: App): string
  /**
   * Whether a request needs the failed part, and so may fail. The requests that a crashed or paused node has received always may.
   *
   * @param request `part` is the name of a node, or `database`. `afterMs` is the time from the fault to the request, and is negative
   *   for one that was in flight
   */
  mayFail?(request: { readonly index: number; readonly part: string; readonly afterMs: number }): boolean
}

export const EVENTS: readonly AnyEvent[] = [...PLANNED, ...UNPLANNED, ...DEPLOYMENTS]

/** The option without which an event cannot happen. */
export const NEEDS: Readonly<Partial<Record<AnyEvent, 'capacity' | 'batch' | 'slowDatabase'>>> = {
  rush: 'capacity',
  overload: 'capacity',
  batch: 'batch',
  'slow-database': 'slowDatabase',
}

/** @throws {UnknownOptionError | InvalidOptionError} */
export function checkDrill<App>(event: AnyEvent, options: DrillOptions<App>): void {
  requireOptions('drill', { event }, { event: is.oneOf(...EVENTS) })
  const required = { start: is.function, request: is.function, perSecond: is.number(1) }
  requireOptions('drill', options, required, {
    nodes: is.integer(1),
    seed: (value) => (typeof value === 'number' ? is.integer(0)(value) : is.string(value)),
    prepare: is.function,
    bytesPerSecond: is.integer(1),
    restartMs: is.integer(1, MAX_RESTART_MS),
    isReady: is.function,
    countLost: is.function,
    capacity: (value) => is.number(options.perSecond)(value),
    stableMs: is.number(1),
    batch: is.object,
    slowDatabase: is.function,
    victim: is.function,
    mayFail: is.function,
  })
  if (options.batch !== undefined)
    requireOptions('batch of drill', options.batch, {
      size: is.integer(1),
      inFlight: is.integer(1),
      request: is.function,
    })
  const needed = NEEDS[event]
  if (needed !== undefined && options[needed] === undefined)
    throw new InvalidOptionError('drill', needed, `set for the event "${event}"`, undefined)
}
