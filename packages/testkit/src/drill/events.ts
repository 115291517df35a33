import { InvalidOptionError, is, requireOptions } from '@troupe/core'
import type { DrillEvent, DrillOptions } from './drill-options.ts'
import { type Platform, RESTART_MS } from './platform.ts'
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
/** `node.version` after an update. */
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
  | { readonly kind: 'fault'; readonly part: string; readonly downNode?: string }
  | { readonly kind: 'overload'; readonly capacityShare: number }

/** Each performs an event under load, and resolves when its cause has ended. */
export const SCRIPTS: Readonly<Record<DrillEvent, <App>(context: DrillContext<App>) => Promise<EventResult>>> = {
  'rolling-restart': (context) =>
    eachNode(context, async (name) => {
      await context.traffic.during(context.platform.stop(name))
      await context.traffic.run(RESTART_MS)
      return start(context, [name], NEW_VERSION)
    }),

  'surge-update': (context) =>
    eachNode(context, async (name) => {
      if (!(await start(context, [context.platform.add()], NEW_VERSION))) return false
      await retire(context, name)
      return true
    }),

  'replace-machines': (context) =>
    eachNode(context, async (name) => {
      await retire(context, name)
      await context.traffic.run(RESTART_MS)
      return start(context, [context.platform.add()])
    }),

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

async function retire<App>({ platform, traffic }: DrillContext<App>, name: string): Promise<void> {
  await traffic.during(platform.stop(name))
  platform.remove(name)
}

function victimOf<App>({ platform, options, busiest }: DrillContext<App>): string {
  const victim = options.victim === undefined ? busiest : options.victim(platform.ready[0]!.app)
  requireOptions('drill', { 'victim()': victim }, { 'victim()': is.oneOf(...platform.names) })
  return victim
}
