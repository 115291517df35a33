import { toError } from '@troupe/core/internal/kernel'
import { callAny, countLost, remainingFaults } from './audit.ts'
import { DrillError } from './drill-error.ts'
import { checkDrill, type DeploymentEvent, type DrillEvent, type DrillOptions } from './drill-options.ts'
import { type DrillContext, type Script, type Stage, stagesOf } from './events.ts'
import { Platform } from './platform.ts'
import { countByReason, type DrillReport, type Evidence, longestWaitMs, overBudget, withStage } from './report.ts'
import { PROGRESS_DEADLINE_MS, type Request, Traffic } from './traffic.ts'

/** Shards may have to split and move before they carry the usual load. */
const MAX_WARM_UP_MS = 60_000
const ROUND_MS = 10_000
/** An answer within this time is normal, however quick the baseline was. */
const NORMAL_WAIT_MS = 1_000
/** The default of `stableMs`. It exceeds the budget of a recovery, so a relapse within that shows. */
const STABLE_MS = 35_000
/** A cluster needs an operator if it is ready, and still abnormal after this time. */
const GIVE_UP_MS = 150_000

/** The cluster under its usual load. */
interface Baseline {
  readonly normalWaitMs: number
  readonly bytesPerMs: number
  readonly busiest: string
}

/** The times since which all nodes are ready, and all answers are normal. `Infinity` comes with a problem. */
interface Recovery {
  readonly readyMs: number
  readonly answersMs: number
  readonly problems: readonly string[]
}

/**
 * Puts a simulated cluster through one event under load, and reports what that has cost.
 *
 * ```ts
 * const report = await drill('rollback', { start, request: (carts, i) => carts.get(`${i}`).ask('add'), perSecond: 10 })
 * t.deepEqual(report.overBudget, {})
 * ```
 * @returns rejects with {@link DrillError}, `InvalidOptionError`, `UnknownOptionError`, or a `ViolationError` for an uncaught error
 */
export async function drill<App>(
  event: DrillEvent | DeploymentEvent,
  options: DrillOptions<App>,
): Promise<DrillReport> {
  checkDrill(event, options)
  return runStages(stagesOf(event), options)
}

/** Ends after the first stage that needs an operator. */
export async function runStages<App>(stages: readonly Stage[], options: DrillOptions<App>): Promise<DrillReport> {
  const platform = new Platform(options)
  const traffic = new Traffic(platform, options)
  await deploy(platform, options)
  const baseline = await measureBaseline(platform, traffic)
  const context: DrillContext<App> = { platform, traffic, options, busiest: baseline.busiest }

  let report: DrillReport | null = null
  for (const { name, script, missesOf } of stages) {
    const found: DrillReport = await runStage(context, script, baseline, report !== null)
    const next = missesOf === undefined ? found : { ...found, overBudget: missesOf(found.overBudget) }
    const hasMissed = name !== undefined && Object.keys(next.overBudget).length > 0
    const named = hasMissed ? { ...next, overBudget: { stage: name, ...next.overBudget } } : next
    report = report === null ? named : withStage(report, named)
    if (next.overBudget.operator !== undefined) break
  }
  return report!
}

/** Performs one script, waits for the recovery, and judges both. @param followsAudit whether the load has paused */
async function runStage<App>(
  context: DrillContext<App>,
  script: Script,
  baseline: Baseline,
  followsAudit: boolean,
): Promise<DrillReport> {
  const { platform, traffic, options } = context
  const { world, work } = platform
  const countedMs = world.nowMs
  const earlierRequests = followsAudit ? traffic.requests.length : 0
  work.reset()
  platform.sentBytes.clear()
  // The script must meet work in progress, which an audit may have waited for.
  if (followsAudit) await traffic.run(2 * ROUND_MS)

  const startMs = world.nowMs
  const result = await script(context)
  const isStuck = 'isStuck' in result && result.isStuck
  const quietMs = 'quietMs' in result ? result.quietMs : 0
  const endMs = world.nowMs
  if (!isStuck) await traffic.until(() => platform.areAllReady)
  const { readyMs, answersMs, problems } = await watchRecovery(context, endMs, baseline)
  await traffic.drain()

  const interactive = traffic.requests.slice(earlierRequests).filter(({ endedMs }) => endedMs >= countedMs)
  const requests = [...interactive, ...traffic.batch]
  const failed = requests.filter(({ failure }) => failure !== null)
  const usualMs = Math.max(world.nowMs - countedMs - quietMs, (1_000 * requests.length) / options.perSecond)
  const copiedBytes = Math.max(0, Math.round(totalOf(platform.sentBytes) - baseline.bytesPerMs * usualMs))
  const { repeatedLoads } = work

  // The audit loads keys of its own, and may wait for steps that are yet to be repeated.
  platform.setLinksLimited(false)
  const audited = await countLost(context)
  const { needlessSteps, repeatedSteps } = work
  const status = await remainingFaults(platform, problems.length === 0)
  platform.setLinksLimited(true)

  // Later defects are probably consequences of the first one.
  const [defect] = platform.defects
  const evidence: Evidence = {
    result,
    startMs,
    failed,
    lost: audited.lost,
    unreadable: audited.unreadable ?? status.unreadable,
    killed: platform.killed,
    needlessSteps,
    recoveryMs: answersMs - endMs,
    problems: [...problems, defect, status.operator].filter((problem) => problem !== undefined),
  }
  return {
    requests: requests.length,
    failed: failed.length,
    failures: countByReason(failed),
    errors: Object.fromEntries(failed.map(({ failure, error }) => [failure, error])),
    longestWaitMs: Math.round(longestWaitMs(interactive)),
    lost: audited.lost,
    repeatedSteps,
    repeatedLoads,
    copiedBytes,
    normalAfterMs: Math.round(Math.max(readyMs, answersMs) - startMs - quietMs),
    capacityShare: result.kind === 'overload' ? result.capacityShare : null,
    overBudget: overBudget(evidence, options.mayFail),
  }
}

/** Starts all nodes together, and stores the initial data. */
async function deploy<App>(platform: Platform<App>, options: DrillOptions<App>): Promise<void> {
  const { nodes = 3, prepare } = options
  const { world } = platform
  for (const name of Array.from({ length: nodes }, () => platform.add())) platform.start(name)
  await world.until(
    'the nodes did not start',
    () => platform.areAllReady || world.nowMs >= PROGRESS_DEADLINE_MS,
    2 * PROGRESS_DEADLINE_MS,
  )
  requireReady(platform, 'ten virtual minutes after its start')

  const prepared = prepare === undefined ? null : await callAny(platform, prepare)
  if (prepared?.status === 'rejected')
    throw new DrillError('not-prepared', `"prepare" has failed: ${toError(prepared.reason).message}`, prepared.reason)
  platform.setLinksLimited(true)
}

function requireReady<App>(platform: Platform<App>, when: string): void {
  if (platform.areAllReady) return
  const message = `the cluster is not ready ${when}: ${platform.whyNotReady()}; check "start" and "isReady"`
  throw new DrillError('not-ready', message, platform.startError)
}

/** Separate clusters would pass any event that one of them survives. */
function requireOneCluster<App>({ ready }: Platform<App>): void {
  if (ready.filter(({ node }) => node.system.members.length === 1).length < 2) return
  throw new DrillError(
    'not-ready',
    'the nodes have formed separate clusters; pass "seeds: node.others" to createSystem',
  )
}

/** Runs the usual load until one round is answered quickly, or the warm-up is over. */
async function measureBaseline<App>(platform: Platform<App>, traffic: Traffic<App>): Promise<Baseline> {
  const { world, sentBytes } = platform
  const warmAtMs = world.nowMs + MAX_WARM_UP_MS
  await traffic.run(ROUND_MS)
  for (;;) {
    const first = traffic.requests.length
    const startMs = world.nowMs
    sentBytes.clear()
    await traffic.run(ROUND_MS)
    const requests = traffic.requests.slice(first)
    await traffic.until(() => requests.every(({ endedMs }) => Number.isFinite(endedMs)))
    const failed = requests.filter(({ failure }) => failure !== null).length
    const waitMs = longestWaitMs(requests)
    if (startMs < warmAtMs && (failed > 0 || waitMs > NORMAL_WAIT_MS)) continue

    if (failed > 0) {
      const what = `${failed} of ${requests.length} requests fail before the event (${toError(traffic.lastError).message})`
      throw new DrillError('not-serving', `${what}; fix "request", or lower "perSecond"`, traffic.lastError)
    }
    requireReady(platform, 'under its usual load')
    requireOneCluster(platform)
    const bytesOf = (name: string): number => sentBytes.get(name) ?? 0
    return {
      normalWaitMs: Math.max(NORMAL_WAIT_MS, 2 * waitMs),
      bytesPerMs: totalOf(sentBytes) / (world.nowMs - startMs),
      busiest: platform.names.reduce((most, name) => (bytesOf(name) > bytesOf(most) ? name : most)),
    }
  }
}

/** Runs the usual load until the cluster is stable, or needs an operator. @param endMs the end of the event */
async function watchRecovery<App>(
  context: DrillContext<App>,
  endMs: number,
  { normalWaitMs }: Baseline,
): Promise<Recovery> {
  const { platform, traffic } = context
  const { stableMs = STABLE_MS } = context.options
  const { world } = platform
  const isAbnormal = ({ sentMs, endedMs, failure }: Request): boolean =>
    failure !== null || Math.min(endedMs, world.nowMs) - sentMs > normalWaitMs
  const giveUpAtMs = world.nowMs + Math.max(GIVE_UP_MS, stableMs)
  // The platform has already given up on a node that is not ready now.
  const isStuck = !platform.areAllReady
  let whyNotReady = platform.whyNotReady()
  let readyMs = world.nowMs
  let answersMs = endMs
  await traffic.until(
    () => {
      if (!isStuck && !platform.areAllReady) {
        readyMs = world.nowMs
        whyNotReady = platform.whyNotReady()
      }
      answersMs = Math.max(endMs, traffic.requests.findLast(isAbnormal)?.sentMs ?? 0)
      const normalMs = Math.max(readyMs, answersMs)
      return normalMs > giveUpAtMs || world.nowMs - normalWaitMs >= normalMs + stableMs
    },
    PROGRESS_DEADLINE_MS + 2 * stableMs,
  )

  const problems: string[] = []
  if (isStuck || readyMs > giveUpAtMs) {
    problems.push(whyNotReady)
    readyMs = Number.POSITIVE_INFINITY
  }
  if (answersMs > giveUpAtMs) {
    problems.push('the answers do not return to normal')
    answersMs = Number.POSITIVE_INFINITY
  }
  return { readyMs, answersMs, problems }
}

function totalOf(bytes: ReadonlyMap<string, number>): number {
  return [...bytes.values()].reduce((sum, each) => sum + each, 0)
}
