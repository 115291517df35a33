import { logRetry } from '@troupe/core/internal/operations'
import type { EntityContext, JobContext } from '@troupe/data'
import { PERMIT, type Permit } from '@troupe/data/internal'
import type { RunMessages } from './messages.ts'

/** The payload and the id of the job. No entry has this number. */
export const SHARED = 0

/** Runs an attempt. @returns its last turn */
type Perform = (number: number, permit: Permit) => Promise<() => unknown>

/**
 * One job for the first attempts of many parallel steps, because each write of an entity repeats all of its jobs.
 *
 * These steps are saved as `parked`. After a crash or a move, the job only starts a turn, which gives each of them a job of its own.
 * So further crashes are counted for each step.
 */
export class SharedJob {
  /** The entries whose attempts it has taken, and not ended. */
  readonly numbers: Set<number> = new Set()
  readonly #ctx: EntityContext<RunMessages>
  #unstarted: number[] = []
  #isScheduled = false
  #wake: () => void = () => {}

  constructor(ctx: EntityContext<RunMessages>) {
    this.#ctx = ctx
  }

  /** False for a job that an earlier incarnation has left. */
  get isScheduled(): boolean {
    return this.#isScheduled
  }

  /** Call it in the turn that adds the entry. */
  add(number: number): void {
    this.numbers.add(number)
    this.#unstarted.push(number)
    if (this.#isScheduled) this.#wake()
    else this.#schedule()
  }

  /** Aborts all attempts. Do not use the object afterwards. */
  cancel(): void {
    if (this.#isScheduled) this.#ctx.cancel('$attempt', String(SHARED))
  }

  /** The body of the job. @returns its last turn */
  async run(job: JobContext, perform: Perform): Promise<() => void> {
    const permit = Reflect.get(job, PERMIT) as Permit
    // A stop or a move waits for the attempts, and not for this loop.
    permit.release()
    let running = 0
    const attempt = async (number: number): Promise<void> => {
      const own = permit.share()
      running++
      try {
        const lastTurn = await perform(number, own)
        await job.commit(async () => {
          this.numbers.delete(number)
          await lastTurn()
        })
      } catch (error) {
        // A failed turn restarts the entity, which aborts the job.
        if (!job.signal.aborted) logRetry(this.#ctx, error, { what: 'cannot save the end of a step', isExpected: true })
      }
      own.revoke()
      if (--running === 0) this.#wake()
    }
    while (running > 0 || this.#unstarted.length > 0) {
      if (this.#unstarted.length === 0) await new Promise<void>((resolve) => (this.#wake = resolve))
      // The commit resolves when the entries are saved.
      else for (const number of await job.commit(() => this.#unstarted.splice(0))) void attempt(number)
      job.signal.throwIfAborted()
    }
    return () => {
      this.#isScheduled = false
      if (this.#unstarted.length > 0) this.#schedule()
    }
  }

  #schedule(): void {
    this.#isScheduled = true
    this.#ctx.job('$attempt', SHARED, { id: String(SHARED) })
  }
}
