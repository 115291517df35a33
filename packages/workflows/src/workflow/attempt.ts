import type { ActorSystem } from '@troupe/core'
import { onAbort, toError, warnLimited } from '@troupe/core/internal'
import { type RunError, thrownError } from './errors.ts'
import { type Entry, encode } from './history.ts'
import type { StepContext, StepOptions } from './workflow.ts'

export const ATTEMPTS = 5
const TIMEOUT_MS = 10 * 60_000
const MIN_BACKOFF_MS = 1_000
const MAX_BACKOFF_MS = 60 * 60_000

/** The end of an attempt. `retryMs` is the delay before the next one; null if there is none. */
export type Attempted = { readonly value: Uint8Array } | { readonly error: RunError; readonly retryMs: number | null }

/** One attempt of a step or of its undo. */
export class Attempt {
  readonly #system: ActorSystem
  readonly #entry: Entry
  readonly #options: StepOptions<unknown>
  readonly #abort = new AbortController()

  constructor(system: ActorSystem, entry: Entry, options: StepOptions<unknown>) {
    this.#system = system
    this.#entry = entry
    this.#options = options
  }

  /** Asks the work to stop. The attempt still waits for it, so that an undo cannot overtake it. */
  interrupt(): void {
    this.#abort.abort(new DOMException('the run is ending', 'AbortError'))
  }

  /** @param job the signal of the attempt's job */
  async run(work: (step: StepContext) => unknown, job: AbortSignal): Promise<Attempted> {
    const { kind, name, failures } = this.#entry
    const subject = `${kind === 'undo' ? 'the undo of ' : ''}step "${name}"`
    let result: unknown
    try {
      result = await this.#limited(work, job)
    } catch (thrown) {
      const error = thrownError(thrown, `${subject} failed in attempt ${failures + 1}: `, name)
      const isInterrupted = this.#abort.signal.reason?.name === 'AbortError'
      if (!isInterrupted) warnLimited(this.#system, error.message, toError(thrown), subject)
      return { error, retryMs: this.#retryMs(toError(thrown)) }
    }
    try {
      return { value: encode('its result', kind === 'undo' ? undefined : result) }
    } catch (error) {
      return unsaved(name, error)
    }
  }

  #limited(work: (step: StepContext) => unknown, job: AbortSignal): Promise<unknown> {
    const { timeoutMs = TIMEOUT_MS } = this.#options
    const { id, failures } = this.#entry
    const abort = this.#abort
    return new Promise((resolve, reject) => {
      const end = (): void => {
        timer.cancel()
        ignore?.()
      }
      const giveUp = (reason: unknown): void => {
        end()
        reject(reason)
        abort.abort(reason)
      }
      const timer = this.#system.after(timeoutMs, () =>
        giveUp(new DOMException(`it took more than ${timeoutMs} ms (timeoutMs)`, 'TimeoutError')),
      )
      const ignore = onAbort(job, () => giveUp(job.reason))
      const step = {
        id: id!,
        attempt: failures + 1,
        // Node creates a signal at its first use, which many steps never make.
        get signal(): AbortSignal {
          return abort.signal
        },
      }
      const working = async (): Promise<unknown> => work(step)
      void working().then(resolve, reject).then(end)
    })
  }

  #retryMs(error: Error): number | null {
    const { kind, failures } = this.#entry
    const { attempts = ATTEMPTS, backoff = {}, retryIf } = this.#options
    const { minMs = MIN_BACKOFF_MS, maxMs = Math.max(minMs, MAX_BACKOFF_MS) } = backoff
    try {
      const isRetried = kind === 'undo' || (failures + 1 < attempts && (retryIf?.(error) ?? true))
      return isRetried ? Math.min(maxMs, minMs * 2 ** failures) : null
    } catch (thrown) {
      this.#system.log.error('retryIf threw an error, so the step is not retried', thrown)
      return null
    }
  }
}

/** A result that cannot be saved is never retried: another attempt would repeat the effect, and fail in the same way. */
export function unsaved(name: string, error: unknown): Attempted {
  return { error: thrownError(error, `step "${name}" cannot be saved: `, name), retryMs: null }
}
