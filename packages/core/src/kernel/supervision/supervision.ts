import { InvalidOptionError } from '../../host/errors.ts'
import type { Random } from '../../host/random.ts'

/**
 * How a parent supervises children: given at spawn, and shared by any number of them. Siblings with the same object are a
 * cohort.
 */
export interface Supervision {
  /** For events: `one-for-all`. */
  readonly name: string
  /** Default `one`. Every directive but `resume` applies to the whole scope, except to temporary children. */
  readonly scope?: Scope
  /** Default `never`. */
  readonly shutdown?: Shutdown
  /** Makes a supervisor with its own count of restarts, for one child or for a cohort of one parent. */
  supervise(): Supervisor
}

/** Which actors of a cohort the failure of one affects. */
export type Scope =
  /** That actor alone. Each child has a count of restarts of its own. */
  | 'one'
  /** The whole cohort, which has one count of restarts. */
  | 'all'
  /** That actor and those of the cohort that were spawned after it. The cohort has one count of restarts. */
  | 'rest'

/** When the end of significant children stops their parent. */
export type Shutdown = 'never' | 'any-significant' | 'all-significant'

/** Decides for one child or one cohort. A pure state machine: the time and random numbers come with the failure. */
export interface Supervisor {
  /** Returns what to do. If it throws, that is reported and the actor stops. */
  decide(failure: Failure): Decision
}

/** A failure of an actor, as its supervisor sees it. */
export interface Failure {
  /** For a permanent actor that stopped by itself, an {@link UnexpectedStopError}. */
  readonly error: Error
  /** Monotonic ms. */
  readonly nowMs: number
  /** When the last restart of the actor or its cohort began, after the wait, in monotonic ms. Undefined before the first. */
  readonly restartedMs?: number | undefined
  readonly random: Random
  /** The actor's policy. A temporary actor is not restarted, whatever is decided. */
  readonly restart: RestartPolicy
  /** Whether the actor did not fail, but is permanent and stopped by itself. It can be restarted, and not resumed. */
  readonly ended: boolean
  /** Whether the set-up threw, so that there are no handlers to resume with. Undefined is false. */
  readonly inSetup?: boolean | undefined
  /** How many levels below the actor the failure began. More than 0 is a child's failure that escalated. Default 0. */
  readonly escalations?: number | undefined
  /** Messages that wait for the actor, including stashed ones. Undefined if not known. */
  readonly queued?: number | undefined
  /**
   * Whether the handler of a message from others failed, and not a tick, a task or the like. That message is not handled again,
   * so such failures are never more than the messages that others send. Undefined is false.
   */
  readonly byRequest?: boolean | undefined
  /**
   * Whether a handler, a piped promise or a task failed. Undefined is false, as for a setup, a child, a link or an overdue handler.
   */
  readonly byWork?: boolean | undefined
}

/** A decision about a failure. */
export interface Decision {
  readonly directive: Directive
  /** Wait before a restart, in ms; 0 for any other directive. */
  readonly delayMs: number
  /** True if a restart was due but the limit is used up. */
  readonly limitReached: boolean
  /** Whether a message ends the wait before a restart. Default false. */
  readonly untilMessage?: boolean | undefined
}

/** The effect on an actor whose handler or set-up threw. */
export type Directive =
  /** It continues with the next message and keeps its state. */
  | 'resume'
  /** Its set-up runs again. It keeps its ref, name, mailbox and watchers. */
  | 'restart'
  /** It stops. Its parent and its watchers are told that it failed. */
  | 'stop'
  /** It stops and its parent fails with the same error. */
  | 'escalate'

/** When an actor is started again. */
export type RestartPolicy =
  /** When it fails or stops by itself. If the limit forbids a restart, its parent fails too. */
  | 'permanent'
  /** When it fails. */
  | 'transient'
  /** Never. It stops when it fails, and when its cohort restarts. */
  | 'temporary'

/** To stop, and not for a limit. */
export const STOP: Decision = { directive: 'stop', delayMs: 0, limitReached: false }

const DIRECTIVES: readonly Directive[] = ['resume', 'restart', 'stop', 'escalate']

/**
 * Checks the decision of a supervisor, which may be code of the user's.
 *
 * @throws {InvalidOptionError}
 */
export function checkDecision(decision: Decision): Decision {
  const { directive, delayMs, limitReached, untilMessage } = (decision ?? {}) as Partial<Decision>
  if (!DIRECTIVES.includes(directive as Directive))
    throw new InvalidOptionError('decide', 'directive', DIRECTIVES.join(', '), directive)
  if (directive === 'restart' && (typeof delayMs !== 'number' || Number.isNaN(delayMs)))
    throw new InvalidOptionError('decide', 'delayMs', 'a number of ms', delayMs)
  return {
    directive: directive as Directive,
    delayMs: delayMs ?? 0,
    limitReached: limitReached === true,
    untilMessage: untilMessage === true,
  }
}

/** System events about failures and decisions. */
export type SupervisionEvent =
  /** A handler or set-up threw, a child escalated, or a permanent actor stopped by itself. */
  | {
      readonly type: 'actor-failed'
      readonly path: string
      /** The id of the actor's protocol. */
      readonly protocol?: string
      readonly error: Error
      /** The name of the message whose handler failed. Undefined for other failures. */
      readonly message?: string | undefined
      /** Set if the setup failed. */
      readonly inSetup?: true
      readonly directive: Directive
      /** Name of the supervision that decided. */
      readonly supervision: string
      /** How often the actor has been restarted so far. */
      readonly restarts: number
      /** Wait before the restart, in ms, once all that must end has ended; 0 for any other directive. */
      readonly delayMs: number
      /** How many levels below the actor the failure began: 0 for its own, more if children escalated. */
      readonly escalations: number
    }
  | { readonly type: 'actor-restarted'; readonly path: string; readonly restarts: number }
  /** A restart was due, but the limit is used up. */
  | {
      readonly type: 'restart-limit'
      readonly path: string
      readonly error: Error
      readonly supervision: string
      readonly restarts: number
    }
  /** A failure at `path` restarts or stops `members` actors of its cohort, itself included. */
  | {
      readonly type: 'cohort-restarting' | 'cohort-stopping'
      readonly path: string
      readonly supervision: string
      readonly members: number
    }
  /** The actor stops because `child`, a significant one, has ended by itself. */
  | { readonly type: 'auto-shutdown'; readonly path: string; readonly child: string }
