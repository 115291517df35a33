import { toError } from '../../host/errors.ts'
import type { Random } from '../../host/random.ts'
import type { Clock } from '../../host/runtime.ts'
import type { Cohort, Member } from './cohort.ts'
import { type EndingDetails, RESTARTING, STOPPING } from './states.ts'
import {
  checkDecision,
  type Decision,
  type Directive,
  type RestartPolicy,
  STOP,
  type SupervisionEvent,
  type Supervisor,
} from './supervision.ts'

/** How a failure came about. */
export interface Circumstances {
  /** Minimum wait before a restart, in ms. More than 0 if a set-up failed, of the actor or below it. */
  readonly minDelayMs: number
  /** Whether it is no failure, but a permanent actor that stopped by itself. */
  readonly ended: boolean
  /** How many levels below the actor the failure began. */
  readonly escalations: number
  /** Whether the handler of a message from others failed. Default false. */
  readonly byRequest?: boolean
  /** Whether a handler, a piped promise or a task failed. Default false. */
  readonly byWork?: boolean
  /** The name of the message whose handler failed. */
  readonly message?: string
}

/** The minimum wait after a failed set-up, in ms, whatever the backoff: the actor must not spin. */
export const MIN_SETUP_BACKOFF_MS = 100

export const IN_A_TURN: Circumstances = { minDelayMs: 0, ended: false, escalations: 0 }
// Not made of the one above: a bundler could not leave it out of a page.
export const BY_WORK: Circumstances = { minDelayMs: 0, ended: false, escalations: 0, byWork: true }
export const IN_A_SETUP: Circumstances = { minDelayMs: MIN_SETUP_BACKOFF_MS, ended: false, escalations: 0 }
export const BY_ITSELF: Circumstances = { minDelayMs: 0, ended: true, escalations: 0 }

/** The circumstances for the parent, when a failure escalates. */
function escalated({ minDelayMs, escalations }: Circumstances): Circumstances {
  return { minDelayMs, ended: false, escalations: escalations + 1 }
}

/** Whether the actor's own set-up has failed. */
export function isInSetup({ minDelayMs, ended, escalations }: Circumstances): boolean {
  return minDelayMs > 0 && !ended && escalations === 0
}

/** An actor that has failed, as `judge` needs it. The runtimes of nodes and pages each make their own. */
export interface Failed<C extends Member> {
  readonly member: C
  readonly standing: Standing
  readonly protocol: string
  readonly supervision: { supervise(): Supervisor }
  /** The siblings that restart or stop with it; null if there are none. */
  readonly cohort: Cohort<C> | null
  /** Messages that wait for it, including stashed ones. */
  readonly queued: number
  /** Keeps the supervisor, which counts the restarts. */
  readonly holder: SupervisorHolder
  readonly parent: { readonly keepsChildren: boolean; fail(error: Error, circumstances: Circumstances): void } | null
  readonly host: {
    readonly runtime: { readonly clock: Clock; readonly random: Random }
    report(event: SupervisionEvent): void
  }
  /** Begins the end of the actor, or of its incarnation. */
  windDown(towards: typeof RESTARTING | typeof STOPPING, reason: 'failed', details: EndingDetails): void
  /** Continues an end that was held. */
  release(): void
}

/** An actor, or a cohort. */
interface SupervisorHolder {
  supervisor: Supervisor | null
  /** When the last restart began, in monotonic ms. */
  restartedMs: number | undefined
}

/** The fields of an actor that has failed in events. */
interface Standing {
  readonly path: string
  /** The name of the supervision that decides. */
  readonly supervision: string
  readonly restarts: number
}

/** Asks the supervisor about a failure, and carries out its decision. */
export function judge<C extends Member>(failed: Failed<C>, error: Error, circumstances: Circumstances): void {
  const { member, standing, cohort, parent, host } = failed
  const { restart } = member.options
  const underWay = cohort === null ? null : cohort.concerns(member)
  const decision = underWay === null ? decide(failed, error, circumstances) : { ...STOP, directive: underWay }
  const { limitReached } = decision
  const isPermanent = limitReached && concerned(failed).some(({ options }) => options.restart === 'permanent')
  const directive = directiveFor(decision, circumstances, restart, isPermanent)
  const restarting = directive === 'restart'
  const delayMs = restarting ? Math.max(decision.delayMs, circumstances.minDelayMs) : 0
  const untilMessage = decision.untilMessage === true && circumstances.minDelayMs === 0
  reportFailure(failed, error, directive, delayMs, circumstances)
  if (limitReached) host.report({ type: 'restart-limit', error, ...standing })
  if (directive === 'resume') return
  // The failure of a temporary child does not affect its cohort.
  const takesCohort = cohort !== null && underWay === null && restart !== 'temporary'
  // Its end is held: other members of the cohort, or other children of the parent, may have to end first.
  const held = takesCohort || underWay !== null || directive === 'escalate'
  if (restarting) failed.windDown(RESTARTING, 'failed', { restartDelayMs: delayMs, untilMessage, held })
  else failed.windDown(STOPPING, 'failed', { failure: { error, directive }, byItself: true, held })
  if (directive === 'escalate') parent?.fail(error, escalated(circumstances))
  // A parent or a cohort that is ending its actors releases this one in its turn.
  if (parent?.keepsChildren !== true || underWay !== null) return
  if (takesCohort) takeDown(failed, cohort, restarting, delayMs, untilMessage)
  else failed.release()
}

/** Asks the supervisor. It may be code of the user's: if it throws, that is reported and the actor stops. */
function decide<C extends Member>(failed: Failed<C>, error: Error, circumstances: Circumstances): Decision {
  const { holder, member, host } = failed
  const { restart = 'transient' } = member.options
  const { clock, random } = host.runtime
  try {
    holder.supervisor ??= failed.supervision.supervise()
    const { supervisor } = holder
    const failure = {
      error,
      nowMs: clock.now(),
      restartedMs: holder.restartedMs,
      random,
      restart,
      ended: circumstances.ended,
      inSetup: isInSetup(circumstances),
      escalations: circumstances.escalations,
      queued: failed.queued,
      byRequest: circumstances.byRequest,
      byWork: circumstances.byWork,
    }
    return checkDecision(supervisor.decide(failure))
  } catch (thrown) {
    reportFailure(failed, toError(thrown), 'stop', 0, IN_A_TURN)
    return STOP
  }
}

function takeDown<C extends Member>(
  failed: Failed<C>,
  cohort: Cohort<C>,
  restarting: boolean,
  delayMs: number,
  untilMessage: boolean,
): void {
  const { path, supervision } = failed.standing
  const members = concerned(failed).length
  const type = restarting ? 'cohort-restarting' : 'cohort-stopping'
  if (members > 1) failed.host.report({ type, path, supervision, members })
  cohort.begin(failed.member, restarting, delayMs, untilMessage)
}

function concerned<C extends Member>({ cohort, member }: Failed<C>): readonly C[] {
  return cohort === null ? [member] : cohort.concernedBy(member)
}

export function reportFailure(
  { host, standing, protocol }: Pick<Failed<Member>, 'host' | 'standing' | 'protocol'>,
  error: Error,
  directive: Directive,
  delayMs: number,
  circumstances: Circumstances,
): void {
  const { escalations, message } = circumstances
  const event = {
    type: 'actor-failed',
    error,
    directive,
    delayMs,
    escalations,
    protocol,
    message,
    ...standing,
  } as const
  host.report(isInSetup(circumstances) ? { ...event, inSetup: true } : event)
}

/**
 * The directive to carry out, which may differ from the decision.
 *
 * @param permanent whether it affects a permanent actor
 */
function directiveFor(
  { directive, limitReached }: Decision,
  circumstances: Circumstances,
  restart: RestartPolicy | undefined,
  permanent: boolean,
): Directive {
  // The end of a permanent actor must not pass unnoticed.
  if (limitReached && permanent) return 'escalate'
  if (directive === 'restart' && restart === 'temporary') return 'stop'
  // Without handlers there is nothing to resume.
  const nothingLeft = circumstances.ended || isInSetup(circumstances)
  return directive === 'resume' && nothingLeft ? 'stop' : directive
}
