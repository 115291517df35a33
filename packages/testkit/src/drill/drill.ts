import { is, requireOptions } from '@troupe/core'
import { toError } from '@troupe/core/internal'
import { DrillError } from './drill-error.ts'
import { checkDrill, type DrillEvent, type DrillOptions } from './drill-options.ts'
import { SCRIPTS, type Site } from './events.ts'
import { Platform } from './platform.ts'
import { countByReason, type DrillReport, longestWaitMs, overBudget } from './report.ts'
import { PATIENCE_MS, type Request, Traffic } from './traffic.ts'

/** Shards may have to split and move before they carry the usual load. */
const MAX_WARM_UP_MS = 60_000
const ROUND_MS = 10_000
/** An answer within this time is normal, however quick the baseline was. */
const NORMAL_WAIT_MS = 1_000
/** The answers are normal once they have been so for this long. It exceeds the budget of a recovery, so a relapse within that shows. */
const CALM_MS = 35_000
/** The longest wait for that. */
const WATCH_MS = 180_000

/** The cluster under its usual load. */
interface Baseline {
  readonly normalWaitMs: number
  readonly bytesPerMs: number
  readonly busiest: string
}

/**
 * Puts a simulated cluster through one event under load, and reports what that has cost.
 *
 * ```ts
 * const report = await drill('rolling-restart', { start, request: (carts, i) => carts.get(`${i}`).ask('add'), perSecond: 10 })
 * t.deepEqual(report.overBudget, {})
 * ```
 * @returns rejects with {@link DrillError}, `InvalidOptionError`, `UnknownOptionError`, or a `ViolationError` for an uncaught error
 */
export async function drill<App>(event: DrillEvent, options: DrillOptions<App>): Promise<DrillReport> {
  checkDrill(event, options)
  const platform = new Platform(options)
  const traffic = new Traffic(platform, options)
  const { world, work } = platform
  await deploy(platform, options)
  const baseline = await measureBaseline(platform, traffic)
  const site: Site<App> = { platform, traffic, options, busiest: baseline.busiest }

  const startMs = world.nowMs
  work.reset()
  platform.sentBytes.clear()
  const cause = await SCRIPTS[event](site)
  const endMs = world.nowMs

  const isStuck = cause.kind === 'planned' && cause.isStuck === true
  const isReady = !isStuck && (await traffic.until(() => platform.areAllReady))
  const readyMs = isReady ? world.nowMs : Number.POSITIVE_INFINITY
  const problems = isReady ? [] : [platform.whyNotReady()]
  const calmMs = await watchAnswers(site, endMs, baseline)
  if (!Number.isFinite(calmMs)) problems.push('the answers do not return to normal')
  await traffic.drain()

  const interactive = traffic.requests.filter(({ endedMs }) => endedMs >= startMs)
  const requests = [...interactive, ...traffic.batch]
  const failed = requests.filter(({ failure }) => failure !== null)
  const usualBytes =
    baseline.bytesPerMs * Math.max(world.nowMs - startMs, (1_000 * requests.length) / options.perSecond)
  const copiedBytes = Math.max(0, Math.round(totalOf(platform.sentBytes) - usualBytes))
  const { repeatedLoads } = work

  // The audit loads keys of its own, and may wait for steps that are yet to be repeated.
  const lost = await audit(site, problems)
  const evidence = {
    cause,
    startMs,
    failed,
    lost,
    needlessSteps: work.needlessSteps,
    recoveryMs: calmMs - endMs,
    problems,
  }
  const quietMs = cause.kind === 'planned' ? (cause.quietMs ?? 0) : 0
  return {
    requests: requests.length,
    failed: failed.length,
    failures: countByReason(failed),
    longestWaitMs: Math.round(longestWaitMs(interactive)),
    lost,
    repeatedSteps: work.repeatedSteps,
    repeatedLoads,
    copiedBytes,
    normalAfterMs: Math.round(Math.max(readyMs, calmMs) - startMs - quietMs),
    capacityShare: cause.kind === 'overload' ? cause.capacityShare : null,
    overBudget: overBudget(evidence, options.mayFail),
  }
}

/** Starts all nodes together, and stores the initial data. */
async function deploy<App>(platform: Platform<App>, options: DrillOptions<App>): Promise<void> {
  const { nodes = 3, prepare, bytesPerSecond } = options
  const { world } = platform
  for (const name of Array.from({ length: nodes }, () => platform.add())) platform.start(name)
  await world.until(
    'the nodes did not start',
    () => platform.areAllReady || world.nowMs >= PATIENCE_MS,
    2 * PATIENCE_MS,
  )
  requireReady(platform, 'ten virtual minutes after its start')

  const prepared = prepare === undefined ? null : await callAny(platform, prepare)
  if (prepared?.status === 'rejected')
    throw new DrillError('not-prepared', `"prepare" has failed: ${toError(prepared.reason).message}`, prepared.reason)
  if (bytesPerSecond !== undefined) world.network.setModel({ bytesPerSecond })
}

function requireReady<App>(platform: Platform<App>, when: string): void {
  if (platform.areAllReady) return
  const message = `the cluster is not ready ${when}: ${platform.whyNotReady()}; check "start", its seeds and its minMembers`
  throw new DrillError('not-ready', message, platform.startError)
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
    const bytesOf = (name: string): number => sentBytes.get(name) ?? 0
    return {
      normalWaitMs: Math.max(NORMAL_WAIT_MS, 2 * waitMs),
      bytesPerMs: totalOf(sentBytes) / (world.nowMs - startMs),
      busiest: platform.names.reduce((most, name) => (bytesOf(name) > bytesOf(most) ? name : most)),
    }
  }
}

/** @returns the time from which all answers were normal, at least `fromMs`; `Infinity` if there is none */
async function watchAnswers<App>(
  { platform, traffic }: Site<App>,
  fromMs: number,
  baseline: Baseline,
): Promise<number> {
  const { world } = platform
  const { normalWaitMs } = baseline
  const isAbnormal = ({ sentMs, endedMs, failure }: Request): boolean =>
    failure !== null || Math.min(endedMs, world.nowMs) - sentMs > normalWaitMs
  const calmMs = (): number => Math.max(fromMs, traffic.requests.findLast(isAbnormal)?.sentMs ?? 0)
  // A node that has just become ready has yet to show its answers.
  const earliestMs = world.nowMs
  const isCalm = (): boolean => world.nowMs - normalWaitMs >= Math.max(earliestMs, calmMs()) + CALM_MS
  return (await traffic.until(isCalm, WATCH_MS + normalWaitMs)) ? calmMs() : Number.POSITIVE_INFINITY
}

/** Counts the lost writes. Adds to `problems` if they cannot be read. */
async function audit<App>({ platform, traffic, options }: Site<App>, problems: string[]): Promise<number | null> {
  const { countLost } = options
  if (countLost === undefined) return null
  const answered = traffic.requests.filter(({ failure }) => failure === null).map(({ index }) => index)
  const counted = await callAny(platform, (app) => countLost(app, answered))
  if (counted.status === 'rejected') {
    problems.push(`"countLost" has failed (${toError(counted.reason).message})`)
    return null
  }
  requireOptions('drill', { 'countLost()': counted.value }, { 'countLost()': is.integer(0) })
  return counted.value
}

/** Runs `work` on a ready node, without load. */
async function callAny<App, T>(
  platform: Platform<App>,
  work: (app: App) => T | Promise<T>,
): Promise<PromiseSettledResult<T>> {
  const [instance] = platform.ready
  if (instance === undefined) return { status: 'rejected', reason: new Error('no node is ready') }
  const [result] = await platform.world.during(Promise.allSettled([instance.call(work, PATIENCE_MS)]), 2 * PATIENCE_MS)
  return result
}

function totalOf(bytes: ReadonlyMap<string, number>): number {
  return [...bytes.values()].reduce((sum, each) => sum + each, 0)
}
