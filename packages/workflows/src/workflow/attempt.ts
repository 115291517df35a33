import type { ActorSystem, Random } from '@troupe/core'
import { type Attempt, NotSerializableError, resumeTrace, toError, type WorkSpan } from '@troupe/core/internal/kernel'
import { lostClassIn } from '@troupe/core/internal/network'
import { internalsOf, warnLimited } from '@troupe/core/internal/operations'
import type { JobContext } from '@troupe/data'
import { type Crashes, poisonError, RESUMED } from '@troupe/data/internal'
import { withoutFunctions } from '../codec.ts'
import { retryDelayMs } from '../options.ts'
import { errorOf, FinalError } from '../thrown.ts'
import { type RunError, thrownError } from './errors.ts'
import { type Entry, encode } from './history.ts'
import type { StepFields, StepOptions } from './workflow.ts'

/** The context of a job that a crash has interrupted. */
interface Resumable {
  /** Saves the name of the step for reports. @returns the crashes that have interrupted the job */
  readonly [RESUMED]?: (title: string) => Promise<Crashes>
}

export const ATTEMPTS = 5
const THREW = 'failed in attempt'
const TIMEOUT_MS = 10 * 60_000

/** The end of an attempt. */
export type Attempted = { readonly value: Uint8Array } | Failure

export interface Failure {
  readonly error: RunError
  /** The delay before the next attempt; null if there is none. */
  readonly retryMs: number | null
  /** Whether the code has declared the error as final. */
  readonly isFinal?: true
  /** Whether the step keeps crashing its process. */
  readonly isPoison?: true
}

/** The parts of a run that its attempts use. */
export interface StepHost {
  readonly system: ActorSystem
  /** The id of the protocol, and that of the run. */
  readonly workflow: string
  readonly key: string
  /** Names the run in the log. */
  readonly label: string
  readonly trace: string | undefined
  readonly random: () => Random
  readonly publish: (value: unknown, job: JobContext) => Promise<void>
}

/**
 * Runs one attempt of a step or of its undo.
 *
 * @param attempt aborting it asks the work to stop. The step still waits for the work, so that an undo cannot overtake the step
 */
export async function runStep(
  host: StepHost,
  entry: Entry,
  options: StepOptions<never>,
  work: (step: StepFields) => unknown,
  attempt: Attempt,
  job: JobContext,
): Promise<Attempted> {
  const { system, label: run } = host
  const { taskContext, tracing } = internalsOf(system)
  const { kind, name, id, failures } = entry
  const { timeoutMs = TIMEOUT_MS } = options
  const timeout = (): Error => new DOMException(`it took more than ${timeoutMs} ms (timeoutMs)`, 'TimeoutError')
  const publish = (value: unknown): Promise<void> => host.publish(value, job)
  const step = attempt.contextOf({ id: id!, attempt: failures + 1, publish }, job)
  let result: unknown
  try {
    const perform = (): Promise<unknown> => attempt.run(() => work(step), { timers: system, timeoutMs, error: timeout })
    result = await taskContext.run(() => tracing?.span(spanOf(host, entry), host.trace, perform) ?? perform())
  } catch (thrown) {
    const subject = subjectOf(kind, name)
    const error = thrownError(thrown, `${subject} ${THREW} ${failures + 1}: `, name)
    if (attempt.signal.reason?.name !== 'AbortError' && !job.signal.aborted)
      resumeTrace(tracing, host.trace, () => warnLimited(system, `${run}: ${error.message}`, toError(thrown), subject))
    return failureOf(host, entry, options, thrown, error)
  }
  try {
    if (kind === 'undo') return { value: encode('its result', undefined) }
    const value = encodeResult(result, publish)
    warnOfLostClass(host, name, result)
    return { value }
  } catch (error) {
    return unsaved(host, name, error)
  }
}

/** Decides whether a step or an undo is attempted again. */
function failureOf(
  host: StepHost,
  entry: Entry,
  options: StepOptions<never>,
  thrown: unknown,
  error: RunError,
): Failure {
  const { kind, name, failures } = entry
  const { attempts = ATTEMPTS, backoff, retryIf } = options
  const isLast = kind === 'step' && failures + 1 >= attempts
  // After the last attempt, `retryIf` still decides between a failure and a block.
  try {
    const isFinal = kind === 'step' && (thrown instanceof FinalError || !(retryIf?.(errorOf(thrown)) ?? true))
    if (isFinal) return { error, retryMs: null, isFinal: true }
  } catch (mistake) {
    host.system.log.error(
      `${host.label}: retryIf of step "${name}" threw an error, so the step is not retried`,
      mistake,
    )
    return { error, retryMs: null }
  }
  return { error, retryMs: isLast ? null : retryDelayMs(backoff, failures, host.random()) }
}

/** A step may return the rest of its context, which had no function before 0.1.0. */
function encodeResult(result: unknown, publish: unknown): Uint8Array {
  try {
    return encode('its result', result)
  } catch (error) {
    if (!(error instanceof NotSerializableError)) throw error
    return encode('its result', withoutFunctions(result, [publish]))
  }
}

/** The names of steps may contain ids, so they are too many for names of spans. */
function spanOf({ workflow, key }: StepHost, { kind, name, failures }: Entry): WorkSpan {
  const attributes = {
    'troupe.workflow': workflow,
    'troupe.run': key,
    'troupe.step': name,
    'troupe.attempt': String(failures + 1),
  }
  return { name: `${kind} ${workflow}`, attributes }
}

function warnOfLostClass({ system, label }: StepHost, name: string, result: unknown): void {
  const lost = lostClassIn(result)
  if (lost === null) return
  const what = `the result of step "${name}" contains an instance of ${lost}, which the workflow gets without its class`
  warnLimited(system, `${label}: ${what}; return plain data only`, undefined, `result with ${lost}`)
}

/** Names a step that a crash has interrupted. @returns its failure if it keeps crashing its process; null if it may run again */
export async function poisoned(
  { system, label: run }: StepHost,
  { kind, name, failures }: Entry,
  { attempts = ATTEMPTS }: StepOptions<never>,
  job: JobContext & Resumable,
): Promise<Attempted | null> {
  const crashes = await job[RESUMED]?.(subjectOf(kind, name))
  // An undo is never given up, so it stays held back.
  if (crashes === undefined || kind === 'undo') return null
  const poison = poisonError(crashes, attempts - failures)
  if (poison === null) return null
  const error = thrownError(poison, `step "${name}" is given up: `, name)
  system.log.warn(`${run}: ${error.message}`)
  return { error, retryMs: null, isPoison: true }
}

/** False after a crash, or a result that cannot be saved. In the entries of 0.2.0, only the message tells these apart. */
export function hasThrown({ kind, name, error }: Entry): boolean {
  return error?.message.startsWith(`${subjectOf(kind, name)} ${THREW}`) === true
}

function subjectOf(kind: Entry['kind'], name: string): string {
  return `${kind === 'undo' ? 'the undo of ' : ''}step "${name}"`
}

/** A result that cannot be saved is never retried: another attempt would repeat the effect, and fail in the same way. */
export function unsaved({ system, label: run }: StepHost, name: string, thrown: unknown): Attempted {
  const error = thrownError(thrown, `step "${name}" cannot be saved: `, name)
  warnLimited(system, `${run}: ${error.message}`, undefined, `result of step "${name}"`)
  return { error, retryMs: null }
}
