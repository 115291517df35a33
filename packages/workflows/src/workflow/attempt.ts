import type { ActorSystem, Random } from '@troupe/core'
import { onAbort, toError, warnLimited, withSignal } from '@troupe/core/internal'
import type { JobContext } from '@troupe/data'
import { backoffMs } from '../options.ts'
import { type RunError, thrownError } from './errors.ts'
import { type Entry, encode } from './history.ts'
import type { StepContext, StepOptions } from './workflow.ts'

export const ATTEMPTS = 5
const TIMEOUT_MS = 10 * 60_000
/** A step that is interrupted more often may be the cause of the crashes. */
const PROMPT_RESTARTS = 3
const RESTART_BACKOFF = { minMs: 1_000, maxMs: 600_000 } as const

/** The end of an attempt. `retryMs` is the delay before the next one; null if there is none. */
export type Attempted = { readonly value: Uint8Array } | { readonly error: RunError; readonly retryMs: number | null }

/**
 * Runs one attempt of a step or of its undo.
 *
 * @param run names the run in the log
 * @param abort asks the work to stop. The attempt still waits for the work, so that an undo cannot overtake the step
 */
export async function attempt(
  system: ActorSystem,
  run: string,
  { kind, name, id, failures }: Entry,
  options: StepOptions<never>,
  work: (step: StepContext) => unknown,
  abort: AbortController,
  job: JobContext,
): Promise<Attempted> {
  const { timeoutMs = TIMEOUT_MS, attempts = ATTEMPTS, backoff, retryIf } = options
  let giveUp: (reason: unknown) => void
  const timer = system.after(timeoutMs, () =>
    giveUp(new DOMException(`it took more than ${timeoutMs} ms (timeoutMs)`, 'TimeoutError')),
  )
  let ignore = null as (() => void) | null
  let result: unknown
  try {
    result = await new Promise((resolve, reject) => {
      giveUp = (reason) => {
        reject(reason)
        abort.abort(reason)
      }
      const step = withSignal({ id: id!, attempt: failures + 1 }, () => {
        ignore ??= onAbort(job.signal, () => giveUp(job.signal.reason))
        return abort.signal
      })
      Promise.resolve(work(step)).then(resolve, reject)
    })
  } catch (thrown) {
    const subject = `${kind === 'undo' ? 'the undo of ' : ''}step "${name}"`
    const error = thrownError(thrown, `${subject} failed in attempt ${failures + 1}: `, name)
    if (abort.signal.reason?.name !== 'AbortError' && !job.signal.aborted)
      warnLimited(system, `${run}: ${error.message}`, toError(thrown), subject)
    try {
      if (kind === 'undo' || (failures + 1 < attempts && (retryIf?.(toError(thrown)) ?? true)))
        return { error, retryMs: backoffMs(backoff, failures) }
    } catch (mistake) {
      system.log.error(`${run}: retryIf of ${subject} threw an error, so the step is not retried`, mistake)
    }
    return { error, retryMs: null }
  } finally {
    timer.cancel()
    ignore?.()
  }
  try {
    return { value: encode('its result', kind === 'undo' ? undefined : result) }
  } catch (error) {
    return unsaved(system, run, name, error)
  }
}

/** Delays a step that keeps being interrupted. The delay is random, so that the other steps of a crashing node end without it. */
export async function delayRestart(system: ActorSystem, run: string, entry: Entry, random: Random): Promise<void> {
  const { name, restarts = 0 } = entry
  if (restarts <= PROMPT_RESTARTS) return
  const delayMs = random.below(backoffMs(RESTART_BACKOFF, restarts - PROMPT_RESTARTS))
  const line = `${run}: step "${name}" was interrupted ${restarts} times in a row, and starts again in ${delayMs} ms`
  warnLimited(
    system,
    `${line}; if it crashes its process, fix the code or cancel the run`,
    undefined,
    `restarts of ${name}`,
  )
  await new Promise<void>((resolve) => system.after(delayMs, resolve))
}

/** A result that cannot be saved is never retried: another attempt would repeat the effect, and fail in the same way. */
export function unsaved(system: ActorSystem, run: string, name: string, thrown: unknown): Attempted {
  const error = thrownError(thrown, `step "${name}" cannot be saved: `, name)
  warnLimited(system, `${run}: ${error.message}`, undefined, `result of step "${name}"`)
  return { error, retryMs: null }
}
