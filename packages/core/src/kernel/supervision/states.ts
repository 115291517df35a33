// The lifecycle of an actor in both runtimes, as supervision sees it. States are small integers, because each message compares one.

export const STARTING = 0
export const RUNNING = 1
/** An incarnation is ending, or the actor waits for the next one. */
export const RESTARTING = 2
export const STOPPING = 3
export const STOPPED = 4

/** A failure after which the actor is not restarted, and the supervisor's decision. */
export interface FinalFailure {
  readonly error: Error
  readonly directive: 'stop' | 'escalate'
}

/** The options of a stop or a restart. */
export interface EndingDetails {
  readonly failure?: FinalFailure | null
  /** The actor stopped itself, or failed permanently. */
  readonly byItself?: boolean
  readonly restartDelayMs?: number
  /** A message ends the restart delay. */
  readonly untilMessage?: boolean
  /** The actor waits until its cohort or parent releases it, or until it is stopped. */
  readonly held?: boolean
}
