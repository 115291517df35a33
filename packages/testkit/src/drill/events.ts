import { InvalidOptionError } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { AnyEvent, DrillOptions } from './drill-options.ts'
import type { Platform } from './platform.ts'
import type { DrillReport } from './report.ts'
import type { Traffic } from './traffic.ts'

/** The duration of a crash, a pause, a slow database and a full disk. */
const FAULT_MS = 30_000
/** The duration of a rush and of an overload. */
const PEAK_MS = 60_000
/** The share of the capacity that the manual plans for a peak. */
const RUSH_SHARE = 0.6
/** A cluster that answers this multiple of its stated capacity was hardly overloaded. */
const MAX_CAPACITY_SHARE = 1.5
const QUIET_MS = 3_600_000
const QUIET_PER_SECOND = 1 / 60
/** The time for which a cluster keeps its added nodes. */
const SCALED_MS = 120_000
/** The values of `node.version`. */
const OLD_VERSION = '1'
const NEW_VERSION = '2'

/** A cluster that is ready, and has served its usual load. */
export interface DrillContext<App> {
  readonly platform: Platform<App>
  readonly traffic: Traffic<App>
  readonly options: DrillOptions<App>
  /** The node that has sent the most bytes under that load. */
  readonly busiest: string
}

/** The facts of an event that decide its budget. */
export type EventResult =
  | { readonly kind: 'planned'; readonly isStuck?: boolean; readonly quietMs?: number }
  | { readonly kind: 'outage'; readonly isStuck: boolean; readonly untilMs: number }
  | { readonly kind: 'fault'; readonly part: string; readonly downNode?: string }
  | { readonly kind: 'overload'; readonly capacityShare: number }

/** Performs an event under load, and resolves when its cause has ended. */
export type Script = <App>(context: DrillContext<App>) => Promise<EventResult>

export type StageName = 'update' | 'rollback' | 'second-update'

/** A part of an event that is judged by itself. The only stage of an event has no name. */
export interface Stage {
  readonly name?: StageName
  readonly script: Script
  /** Returns the misses that count. By default all do. */
  readonly missesOf?: (overBudget: DrillReport['overBudget']) => DrillReport['overBudget']
}

export function stagesOf(event: AnyEvent): readonly Stage[] {
  if (!isRollback(event)) return [{ script: SCRIPTS[event] }]
  const { update, rollback } = ROLLBACKS[event]
  // Only the new version can tell whether its own data have survived the rollback.
  return [
    { name: 'update', script: update },
    { name: 'rollback', script: rollback },
    { name: 'second-update', script: restartAs(NEW_VERSION) },
  ]
}

type Rollback = 'rollback' | 'surge-rollback' | 'canary'

const ROLLBACKS: Readonly<Record<Rollback, { readonly update: Script; readonly rollback: Script }>> = {
  rollback: { update: restartAs(NEW_VERSION), rollback: restartAs(OLD_VERSION) },

  'surge-rollback': { update: replaceBy(NEW_VERSION), rollback: replaceBy(OLD_VERSION) },

  canary: {
    async update(context) {
      const isReady = await start(context, [context.platform.add()], NEW_VERSION)
      return { kind: 'planned', isStuck: !isReady }
    },
    async rollback(context) {
      await retire(context, context.platform.names.at(-1)!)
      return { kind: 'planned' }
    },
  },
}

const SCRIPTS: Readonly<Record<Exclude<AnyEvent, Rollback>, Script>> = {
  'rolling-restart': restartAs(NEW_VERSION),

  'surge-update': (context) =>
    eachNode(context, async (name) => {
      if (!(await start(context, [context.platform.add()], NEW_VERSION))) return false
      await retire(context, name)
      return true
    }),

  'replace-machines': (context) =>
    eachNode(context, async (name) => {
      await retire(context, name)
      await context.traffic.run(context.platform.restartMs)
      return start(context, [context.platform.add()])
    }),

  async 'full-restart'({ platform, traffic }) {
    const { world, names, restartMs } = platform
    await traffic.during(Promise.all(names.map((name) => platform.stop(name))))
    await traffic.run(restartMs)
    // Machines do not start at the same instant, and a node that starts alone must wait for the data of the others.
    const random = world.random.stream('full-restart')
    for (const name of names) world.at(world.nowMs + random.below(restartMs + 1), () => platform.start(name))
    const isReady = await traffic.until(() => platform.areAllReady)
    return { kind: 'outage', isStuck: !isReady, untilMs: world.nowMs }
  },

  async scale(context) {
    const added = [context.platform.add(), context.platform.add()]
    if (!(await start(context, added))) return { kind: 'planned', isStuck: true }
    await context.traffic.run(SCALED_MS)
    for (const name of added.reverse()) {
      if (!(await context.traffic.until(() => context.platform.areAllReady))) return { kind: 'planned', isStuck: true }
      await retire(context, name)
    }
    return { kind: 'planned' }
  },

  async rush({ platform, traffic, options }) {
    platform.isQuiet = true
    await traffic.run(QUIET_MS, QUIET_PER_SECOND)
    platform.isQuiet = false
    // The usual traffic is known only for the usual load.
    platform.sentBytes.clear()
    await traffic.run(PEAK_MS, Math.max(options.perSecond, RUSH_SHARE * options.capacity!))
    return { kind: 'planned', quietMs: QUIET_MS }
  },

  async batch({ traffic, options }) {
    await traffic.during(traffic.sendBatch(options.batch!))
    return { kind: 'planned' }
  },

  async crash(context) {
    const part = victimOf(context)
    context.platform.kill(part)
    await context.traffic.run(FAULT_MS)
    context.platform.start(part)
    return { kind: 'fault', part, downNode: part }
  },

  async pause(context) {
    const part = victimOf(context)
    context.platform.world.pause(part)
    await context.traffic.run(FAULT_MS)
    context.platform.world.resume(part)
    return { kind: 'fault', part, downNode: part }
  },

  async 'slow-database'({ platform, traffic, options }) {
    const end = options.slowDatabase!(platform.ready[0]!.app)
    requireOptions('drill', { 'slowDatabase()': end }, { 'slowDatabase()': is.function })
    await traffic.run(FAULT_MS)
    end()
    return { kind: 'fault', part: 'database' }
  },

  async overload({ platform: { world }, traffic, options }) {
    const capacity = options.capacity!
    await traffic.run(PEAK_MS, 2 * capacity)
    // Only the second half counts: until the queues are full, even a cluster that collapses answers at its capacity.
    const measuredMs = PEAK_MS / 2
    const answers = traffic.requests.filter(
      ({ failure, endedMs }) => failure === null && endedMs > world.nowMs - measuredMs && endedMs <= world.nowMs,
    )
    const perSecond = (1_000 * answers.length) / measuredMs
    if (perSecond > MAX_CAPACITY_SHARE * capacity) {
      const expected = `at least the ${Math.floor(perSecond)} requests per second that the cluster has answered`
      throw new InvalidOptionError('drill', 'capacity', expected, capacity)
    }
    return { kind: 'overload', capacityShare: Math.floor((100 * perSecond) / capacity) / 100 }
  },

  async 'full-disk'(context) {
    const part = victimOf(context)
    context.platform.setDiskFull(part, true)
    await context.traffic.run(FAULT_MS)
    context.platform.setDiskFull(part, false)
    return { kind: 'fault', part }
  },
}

function isRollback(event: AnyEvent): event is Rollback {
  return Object.hasOwn(ROLLBACKS, event)
}

/** Restarts each node with its disk, as a StatefulSet of Kubernetes does. */
export function restartAs(version: string): Script {
  return (context) =>
    eachNode(context, async (name) => {
      await context.traffic.during(context.platform.stop(name))
      await context.traffic.run(context.platform.restartMs)
      return start(context, [name], version)
    })
}

/** Replaces each machine, as a Deployment of Kubernetes does: the next new one starts while the old one still stops. */
function replaceBy(version: string): Script {
  return async (context) => {
    const { platform, traffic } = context
    const retirements: Promise<void>[] = []
    const result = await eachNode(context, async (name) => {
      await traffic.run(platform.restartMs)
      if (!(await start(context, [platform.add()], version))) return false
      retirements.push(platform.retire(name))
      return true
    })
    await traffic.during(Promise.all(retirements))
    return result
  }
}

/** @param change resolves with false if the nodes have not become ready, which ends the rollout */
async function eachNode<App>(
  { platform }: DrillContext<App>,
  change: (name: string) => Promise<boolean>,
): Promise<EventResult> {
  for (const name of platform.names) if (!(await change(name))) return { kind: 'planned', isStuck: true }
  return { kind: 'planned' }
}

/** @returns whether all nodes have become ready */
function start<App>(
  { platform, traffic }: DrillContext<App>,
  names: readonly string[],
  version?: string,
): Promise<boolean> {
  for (const name of names) platform.start(name, version)
  return traffic.until(() => platform.areAllReady)
}

function retire<App>({ platform, traffic }: DrillContext<App>, name: string): Promise<void> {
  return traffic.during(platform.retire(name))
}

function victimOf<App>({ platform, options, busiest }: DrillContext<App>): string {
  const victim = options.victim === undefined ? busiest : options.victim(platform.ready[0]!.app)
  requireOptions('drill', { 'victim()': victim }, { 'victim()': is.oneOf(...platform.names) })
  return victim
}
