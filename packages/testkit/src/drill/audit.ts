// Examines a cluster after an event, without load.
import { is, requireOptions, toError } from '@troupe/core/internal/kernel'
import { statusParts, statusVerdict } from '@troupe/core/internal/operations'
import type { DrillContext } from './events.ts'
import type { Instance } from './instance.ts'
import type { Platform } from './platform.ts'
import type { DrillReport } from './report.ts'
import { PROGRESS_DEADLINE_MS, type Request } from './traffic.ts'

const STATUS_EVERY_MS = 10_000
/** A fault has ended when this many reads in a row miss it. One that is repeated, such as a blocked run, may vanish from a single read. */
const HEALTHY_READS = 3
/** A report names this many faults, and counts the others. */
const MAX_FAULTS = 5

type Status = Pick<DrillReport['overBudget'], 'operator' | 'unreadable'>

export async function countLost<App>({
  platform,
  traffic,
  options,
}: DrillContext<App>): Promise<{ readonly lost: number | null; readonly unreadable?: string }> {
  const { countLost: count } = options
  if (count === undefined) return { lost: null }
  const answered = (requests: readonly Request[]): readonly number[] =>
    requests.filter(({ failure }) => failure === null).map(({ index }) => index)
  const counted = await callAny(platform, (app) => count(app, answered(traffic.requests), answered(traffic.batch)))
  if (counted.status === 'rejected') return { lost: null, unreadable: toError(counted.reason).message }
  requireOptions('drill', { 'countLost()': counted.value }, { 'countLost()': is.integer(0) })
  return { lost: counted.value }
}

/**
 * Names the faults of the status. Only the console judges what a fault is.
 *
 * @param waits whether they get ten minutes to end by themselves
 */
export async function remainingFaults<App>(platform: Platform<App>, waits: boolean): Promise<Status> {
  const { world } = platform
  const systems = platform.ready.map(({ node }) => node.system)
  if (systems.every((system) => system.extension(statusVerdict).read === null)) {
    if (systems.every((system) => system.extension(statusParts).size === 0)) return {}
    return { unreadable: 'the cluster shows no status; call appearInConsole(system) of troupe/console in "start"' }
  }

  const giveUpAtMs = world.nowMs + (waits ? PROGRESS_DEADLINE_MS : 0)
  let status = await readStatus(platform)
  if (status === null) return {}
  for (let healthyReads = 0; healthyReads < HEALTHY_READS;) {
    if (healthyReads === 0 && world.nowMs >= giveUpAtMs) return status
    await world.advance(STATUS_EVERY_MS)
    const next = await readStatus(platform)
    healthyReads = next === null ? healthyReads + 1 : 0
    status = next ?? status
  }
  return {}
}

/** Runs `work` on a ready node. */
export async function callAny<App, T>(
  platform: Platform<App>,
  work: (app: App) => T | Promise<T>,
): Promise<PromiseSettledResult<T>> {
  const [instance] = platform.ready
  if (instance === undefined) return { status: 'rejected', reason: new Error('no node is ready') }
  return settled(platform, instance.call(work, PROGRESS_DEADLINE_MS))
}

/** Asks each ready node, because the sides of a split cluster see different faults. @returns null if it is healthy */
async function readStatus<App>(platform: Platform<App>): Promise<Status | null> {
  const faultsOn = (instance: Instance<App>) =>
    instance.call(() => instance.node.system.extension(statusVerdict).read?.() ?? [], PROGRESS_DEADLINE_MS)
  if (platform.ready.length === 0) return { operator: platform.whyNotReady() }
  const read = await settled(platform, Promise.all(platform.ready.map(faultsOn)))
  if (read.status === 'rejected') return { unreadable: `the status has failed: ${toError(read.reason).message}` }

  const faults = read.value.reduce((most, faults) => (faults.length > most.length ? faults : most))
  if (faults.length === 0) return null
  const texts = faults.slice(0, MAX_FAULTS).map(({ kind, cause, remedy }) => `${kind}: ${cause} (${remedy})`)
  if (faults.length > MAX_FAULTS) texts.push(`and ${faults.length - MAX_FAULTS} more`)
  return { operator: texts.join('; ') }
}

async function settled<App, T>({ world }: Platform<App>, work: Promise<T>): Promise<PromiseSettledResult<T>> {
  const [result] = await world.during(Promise.allSettled([work]), 2 * PROGRESS_DEADLINE_MS)
  return result
}
