// Decides whether a node can take requests. `/readyz` and the platform of a drill both ask here.
import type { ActorSystem, Extension } from '../system/actor-system.ts'
import { checkSystem } from '../system/awaited.ts'
import { extension } from '../system/extensions.ts'
import { internalsOf } from '../system/internals.ts'
import { within } from '../system/time-limit.ts'
import { statusParts } from './status-parts.ts'

/** Checks a dependency of the program. A string, an error or `false` means that it is unavailable. */
export type ReadinessCheck = () => boolean | string | undefined | Promise<boolean | string | undefined>

/** The result of one check. */
export interface CheckResult {
  readonly name: string
  readonly isReady: boolean
  /** Why it is not ready; empty if it is. */
  readonly reason: string
}

/** Rewrites the reason of a failed check. `kind` is `member`, or that of the status part whose `view` has failed. */
type Explain = (reason: string, kind: string, view?: unknown) => string

interface ReadinessState {
  /** Whether a probe has found this node ready. */
  hasPassed: boolean
  /** The checks that apply only until then, by name. They are listed only while they fail. */
  readonly startChecks: Map<string, ReadinessCheck>
}

export const readinessState: Extension<ReadinessState> = /* @__PURE__ */ extension(
  'readiness',
  (): ReadinessState => ({ hasPassed: false, startChecks: new Map() }),
)

/** How long a check may take, in ms. Kubernetes waits for 1 s by default. */
const CHECK_MS = 800

/**
 * Runs the checks of `/readyz`: those of the node, of its stores and groups, and the given ones. The node is ready if all pass.
 * In a simulation, pass the promise to `world.during`.
 *
 * ```ts
 * const isReady = (await readinessOf(system)).every((check) => check.isReady)
 * ```
 */
export async function readinessOf(
  system: ActorSystem,
  checks: Readonly<Record<string, ReadinessCheck>> = {},
): Promise<readonly CheckResult[]> {
  checkSystem('readinessOf', system)
  return explainedReadinessOf(system, checks, (reason) => reason)
}

export async function explainedReadinessOf(
  system: ActorSystem,
  checks: Readonly<Record<string, ReadinessCheck>>,
  explain: Explain,
): Promise<readonly CheckResult[]> {
  const own: Record<string, ReadinessCheck> = {
    running: () => internalsOf(system).stopPhases.passed === null || 'this node is stopping',
  }
  if (system.members.length > 0)
    own.member = () => {
      const state = system.members.find(({ uid }) => uid === system.uid)?.state ?? 'unknown'
      return state === 'up' || explain(`this node is not up in its cluster: its state is "${state}"`, 'member')
    }
  for (const part of system.extension(statusParts))
    own[`${part.kind} ${part.name}`] = async () => {
      if (part.whyNotReady === undefined) return true
      const view = await part.read()
      const reason = part.whyNotReady(view)
      return reason === null || explain(reason, part.kind, view)
    }
  const state = system.extension(readinessState)
  const runAll = (all: readonly (readonly [string, ReadinessCheck])[]): Promise<readonly CheckResult[]> =>
    Promise.all(all.map(([name, check]) => run(system, name, check)))
  const [lasting, starting] = await Promise.all([
    runAll(Object.entries({ ...own, ...checks })),
    runAll(state.hasPassed ? [] : [...state.startChecks]),
  ])
  const results = [...lasting, ...starting.filter(({ isReady }) => !isReady)]
  state.hasPassed ||= results.every(({ isReady }) => isReady)
  return results
}

async function run(system: ActorSystem, name: string, check: ReadinessCheck): Promise<CheckResult> {
  try {
    const result = await within(system, CHECK_MS, check(), () => `no answer within ${CHECK_MS} ms`)
    if (result === true || result === undefined) return { name, isReady: true, reason: '' }
    return { name, isReady: false, reason: result === false ? 'the check returned false' : result }
  } catch (error) {
    return { name, isReady: false, reason: error instanceof Error ? error.message : String(error) }
  }
}
