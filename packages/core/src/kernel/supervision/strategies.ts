import { backoffMs } from '../../host/backoff.ts'
import { isOverloaded, read } from '../../host/errors.ts'
import { checkOptions, defined, is } from '../../host/options.ts'
import type { Random } from '../../host/random.ts'
import { MIN_SETUP_BACKOFF_MS } from './judge.ts'
import {
  type Decision,
  type Directive,
  type Failure,
  type Scope,
  type Shutdown,
  STOP,
  type Supervision,
  type Supervisor,
} from './supervision.ts'

/** How often actors are restarted, after what wait, and for which errors. */
export interface SupervisionOptions {
  /**
   * Restarts allowed within `withinMs`. One more stops the actor, with an error in the log. `Infinity` sets no limit, as with
   * `alwaysRestart`. Default 5.
   */
  readonly maxRestarts?: number
  /**
   * The sliding window for `maxRestarts`, in ms. Default 10,000.
   *
   * If the restart delays add up to more than half of `withinMs`, the window is extended, so that backoff cannot hide a crash
   * loop. Each restart then counts towards the limit until the actor has run for another half of `withinMs`.
   */
  readonly withinMs?: number
  /** Waits between a failure and the restart. Messages wait in the mailbox meanwhile. Default: 100 ms, then longer. */
  readonly backoff?: BackoffOptions
  /** Returns what to do about an error. Default: restart on any. */
  readonly decide?: (error: Error) => Directive
  /**
   * Whether the parent stops in order once any, or the last, of the children spawned with `significant: true` has
   * stopped itself or failed for good. Default `never`.
   */
  readonly shutdown?: Shutdown
}

/**
 * The wait between a failure and the restart: `minMs` at first, then `factor` times as long each time, up to `maxMs`. It starts
 * at `minMs` again once the actor has run for `(minMs + maxMs) / 2` without a failure. A failed set-up is retried after at least
 * 100 ms.
 */
export interface BackoffOptions {
  /** First wait, in ms. Default 100. */
  readonly minMs?: number
  /** Longest wait, in ms. Default 10,000. */
  readonly maxMs?: number
  /** Growth from one wait to the next. Default 2. */
  readonly factor?: number
  /** Spread of each wait around its value, 0 to 1, so that children do not restart in step. Default 0.2. */
  readonly jitter?: number
}

/**
 * Restarts the child that failed and leaves its siblings alone. Each child has a count of restarts of its own.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function oneForOne(options: SupervisionOptions = {}): Supervision {
  return restarting('oneForOne', 'one-for-one', 'one', options)
}

/**
 * Restarts all children of one parent that were spawned with this same object when one of them fails. They stop one by one,
 * the last one spawned first. Then they start in the order they were spawned. Use it for actors that are useless to one
 * another once one has lost its state. They share one count of restarts. A `stop`, an `escalate` and the limit apply to all
 * of them too.
 *
 * ```ts
 * const together = oneForAll()
 * const connection = ctx.spawn(connector, { supervise: together })
 * const session = ctx.spawn(sessions, { supervise: together, args: connection })
 * ```
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function oneForAll(options: SupervisionOptions = {}): Supervision {
  return restarting('oneForAll', 'one-for-all', 'all', options)
}

/**
 * Restarts the child that failed and those spawned after it, among the children of one parent with this same object. They
 * stop one by one, the last one spawned first. Then they start in the order they were spawned. Use it for actors that each
 * build on those before. They share one count of restarts. A `stop`, an `escalate` and the limit apply to the same children.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function restForOne(options: SupervisionOptions = {}): Supervision {
  return restarting('restForOne', 'rest-for-one', 'rest', options)
}

function restarting(where: string, name: string, scope: Scope, options: SupervisionOptions): Supervision {
  const settings = restartSettings(where, options)
  return {
    name,
    scope,
    shutdown: settings.shutdown ?? 'never',
    supervise: () => new Restarts(settings),
  }
}

/** 5 restarts in 10 s forgive a burst. Waits of 100 ms to 10 s keep the load off a broken resource. */
const DEFAULTS = { maxRestarts: 5, withinMs: 10_000, minMs: 100, maxMs: 10_000, factor: 2, jitter: 0.2 } as const

/** {@link SupervisionOptions}, checked and complete. */
interface RestartSettings
  extends Required<Omit<SupervisionOptions, 'backoff' | 'decide' | 'shutdown'>>,
    Required<BackoffOptions> {
  readonly decide?: (error: Error) => Directive
  readonly shutdown?: Shutdown
}

function restartSettings(where: string, options: SupervisionOptions): RestartSettings {
  checkOptions(where, options, {
    maxRestarts: (value) => (value === Infinity ? null : is.integer(0)(value)),
    withinMs: is.number(1),
    backoff: is.object,
    decide: is.function,
    shutdown: is.oneOf('never', 'any-significant', 'all-significant'),
  })
  checkOptions(`${where} backoff`, options.backoff, {
    minMs: is.number(0),
    maxMs: is.number(0),
    factor: is.number(1),
    jitter: is.number(0, 1),
  })
  return { ...DEFAULTS, ...defined(options), ...defined(options.backoff) }
}

/** Restarts while fewer than `maxRestarts` count, after waits that grow to `maxMs`. O(maxRestarts) per failure. */
class Restarts implements Supervisor {
  readonly #settings: RestartSettings
  /** Whether an actor that fails in each start would never reach its limit, because of the waits alone. */
  readonly #waitsHideLimit: boolean
  /** The restarts that count towards the limit, oldest first. */
  #restarts: Restart[] = []
  #nextDelayMs: number
  #lastFailureMs = Number.NEGATIVE_INFINITY
  #lastDelayMs = 0
  /** The sum of all waits before the last one. */
  #waitedMs = 0

  constructor(settings: RestartSettings) {
    this.#settings = settings
    this.#nextDelayMs = settings.minMs
    this.#waitsHideLimit = waitsOf(settings) > settings.withinMs / 2
  }

  decide(failure: Failure): Decision {
    const directive = failure.ended ? 'restart' : (this.#settings.decide?.(failure.error) ?? 'restart')
    if (directive !== 'restart') return { directive, delayMs: 0, limitReached: false }
    // A temporary actor is never restarted, so it must not use up the restarts of the others.
    if (failure.restart === 'temporary') return STOP
    const { minMs, maxMs } = this.#settings
    const { nowMs } = failure
    const upSinceMs = this.#endOfWait(failure)
    if (nowMs - upSinceMs > (minMs + maxMs) / 2) this.#nextDelayMs = minMs
    const waitedMs = this.#waitedMs + (upSinceMs > this.#lastFailureMs ? upSinceMs - this.#lastFailureMs : 0)
    // The overload of another actor passes, and must not stop this one permanently.
    const isCounted = !isOverloaded(read(failure.error, 'cause'))
    if (isCounted && this.#isLimitReached({ atMs: nowMs, ranMs: nowMs - waitedMs }))
      return { directive: 'stop', delayMs: 0, limitReached: true }
    this.#waitedMs = waitedMs
    this.#lastFailureMs = nowMs
    this.#lastDelayMs = this.#delay(failure.random)
    return { directive, delayMs: this.#lastDelayMs, limitReached: false }
  }

  /** When the last wait was over. A failed set-up, or slow clean-ups, make it longer than planned. */
  #endOfWait({ nowMs, restartedMs = Number.NEGATIVE_INFINITY }: Failure): number {
    const failedMs = this.#lastFailureMs
    if (failedMs === Number.NEGATIVE_INFINITY) return failedMs
    return restartedMs >= failedMs ? restartedMs : Math.min(nowMs, failedMs + this.#lastDelayMs)
  }

  /** Counts a restart, unless the limit is reached. */
  #isLimitReached(next: Restart): boolean {
    const { maxRestarts, withinMs } = this.#settings
    // Without a limit the list would grow for ever.
    if (maxRestarts === Number.POSITIVE_INFINITY) return false
    this.#restarts = this.#restarts.filter(
      ({ atMs, ranMs }) => next.atMs - atMs < withinMs || (this.#waitsHideLimit && next.ranMs - ranMs < withinMs / 2),
    )
    if (this.#restarts.length >= maxRestarts) return true
    this.#restarts.push(next)
    return false
  }

  #delay(random: Random): number {
    const { maxMs, factor, jitter } = this.#settings
    const baseMs = this.#nextDelayMs
    this.#nextDelayMs = backoffMs(baseMs, maxMs, 1, factor)
    const spread = (random.below(2001) - 1000) / 1000
    return baseMs * (1 + jitter * spread)
  }
}

/** The sum of the waits of an actor that fails in each start, until its limit, in ms. */
function waitsOf({ maxRestarts, withinMs, minMs, maxMs, factor }: RestartSettings): number {
  // A failed set-up waits for at least this long.
  const leastMs = Math.max(minMs, MIN_SETUP_BACKOFF_MS)
  let nextMs = leastMs
  let waitsMs = 0
  for (let i = 0; i < maxRestarts && waitsMs <= withinMs; i++) {
    waitsMs += nextMs
    nextMs = Math.max(leastMs, backoffMs(nextMs, maxMs, 1, factor))
  }
  return waitsMs
}

interface Restart {
  /** The time of the failure, in monotonic ms. */
  readonly atMs: number
  /** The same time on a clock that stands still during waits. */
  readonly ranMs: number
}

const withWaits: Supervision = /* @__PURE__ */ oneForOne({
  maxRestarts: Number.POSITIVE_INFINITY,
  // A fifth of the default time limit of an ask: an ask made during the wait still gets its answer.
  backoff: { maxMs: 1_000 },
})

// Until a message, and one waits: a timer takes 1 ms or more even for a delay of 0.
const RESTART: Decision = { directive: 'restart', delayMs: 0, limitReached: false, untilMessage: true }

/**
 * How often an actor restarts at once for waiting messages: 1,000 times a second, and as many in advance. An actor that sends a
 * failing message to itself again would spin otherwise.
 */
const RESTART_EVERY_MS = 1
const IN_ADVANCE_MS = 1_000

/**
 * Restarts an actor however often it fails: no request and no outage ends it. It restarts as soon as a message waits, so bad
 * requests do not delay others, unless there are more than 1,000 of them in a second. Otherwise it waits for 100 ms at first, and
 * for up to 1 s later. After the failure of a set-up, a tick or a task it always waits.
 *
 * ```ts
 * const system = await createSystem({ name: 'a', supervise: alwaysRestart })
 * ```
 */
export const alwaysRestart: Supervision = {
  name: 'one-for-one',
  supervise() {
    const restarts = withWaits.supervise()
    let paidUntilMs = Number.NEGATIVE_INFINITY
    return {
      decide(failure) {
        const { nowMs, queued = 0, byRequest = false } = failure
        // A task, a tick or a set-up that keeps failing takes no message from the queue, so it has to wait.
        if (!byRequest || queued === 0) return { ...restarts.decide(failure), untilMessage: byRequest }
        paidUntilMs = Math.max(paidUntilMs, nowMs) + RESTART_EVERY_MS
        const delayMs = paidUntilMs - nowMs - IN_ADVANCE_MS
        return delayMs <= 0 ? RESTART : { ...RESTART, delayMs, untilMessage: false }
      },
    }
  },
}

const RESUME: Decision = { directive: 'resume', delayMs: 0, limitReached: false }

/**
 * Resumes an actor with its next message and its present state, however often its handlers fail. A failed set-up or child
 * restarts it, as with {@link alwaysRestart}. Use it for handlers that have changed nothing by the time they throw.
 */
export const alwaysResume: Supervision = /* @__PURE__ */ resuming('always-resume', isByMessage)

/**
 * The default supervision. It restarts only an actor that cannot continue, as after a failed setup or an overdue handler, and one
 * that a link, a mailbox or a child's supervision is meant to fail. A restart after a failed request would block the mailbox until
 * all pending handlers have ended, and discard deferred replies and children.
 */
export const resumeAfterWork: Supervision = /* @__PURE__ */ resuming(
  'resume-after-work',
  ({ byWork }) => byWork === true,
)

function resuming(name: string, resumes: (failure: Failure) => boolean): Supervision {
  return {
    name,
    supervise() {
      const restarts = alwaysRestart.supervise()
      return { decide: (failure) => (resumes(failure) ? RESUME : restarts.decide(failure)) }
    },
  }
}

/** Whether the actor has handlers, and one of them has failed. */
function isByMessage({ ended, inSetup = false, escalations = 0 }: Failure): boolean {
  return !ended && !inSetup && escalations === 0
}

/** Stops an actor at its first failure. */
export const stopOnFailure: Supervision = {
  name: 'stop',
  supervise: () => ({ decide: () => STOP }),
}
