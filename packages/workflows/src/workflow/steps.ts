import { Attempt } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import type { EntityContext, JobContext } from '@troupe/data'
import { PERMIT, type Permit, RESUMED, undoing } from '@troupe/data/internal'
import { type Attempted, poisoned, runStep, type StepHost, unsaved } from './attempt.ts'
import { stepError } from './blocks.ts'
import type { Calls } from './calls.ts'
import type { Entry } from './history.ts'
import type { RunHost } from './host.ts'
import type { RunMessages } from './messages.ts'
import { encodePublished } from './output.ts'
import type { Call } from './replay.ts'
import type { Run } from './run.ts'
import { SHARED } from './shared-job.ts'
import type { StepFields } from './workflow.ts'

/** A step that takes this long may have blocked its process until the shard moved. */
const SLOW_STEP_MS = 250
const HAND_IN_MS = 60_000

/** Runs the attempts of one run's steps and undos as jobs of its entity, and saves their results. */
export class Steps {
  readonly #ctx: EntityContext<RunMessages>
  readonly #host: RunHost
  readonly #run: Run
  readonly #calls: Calls

  constructor(ctx: EntityContext<RunMessages>, host: RunHost, run: Run, calls: Calls) {
    this.#ctx = ctx
    this.#host = host
    this.#run = run
    this.#calls = calls
  }

  get #stepHost(): StepHost {
    return {
      system: this.#host.system,
      workflow: this.#host.settings.id,
      key: this.#ctx.key,
      label: this.#run.label,
      trace: this.#run.state.trace,
      random: () => this.#ctx.random,
      publish: (value, job) => {
        const bytes = encodePublished(value)
        return job.commit(() => this.#run.publish(bytes))
      },
    }
  }

  /** The job of an attempt. @returns its last turn */
  async attempt(number: number, job: JobContext): Promise<(() => unknown) | undefined> {
    const calls = this.#calls
    if (number === SHARED) return this.#shared(job)
    if (calls.callOf(number) === undefined) await this.#resume(number, job)
    const failure = RESUMED in job ? await this.#poisoned(number, job) : null
    if (failure !== null) return () => this.#run.turn(({ entries }) => this.#attempted(entries.get(number)!, failure))
    return this.#perform(number, job, Reflect.get(job, PERMIT) as Permit)
  }

  /** A turn gives a job of its own to each step that the shared one has left. */
  async #shared(job: JobContext): Promise<() => unknown> {
    const { shared } = this.#calls
    const turn = (): unknown => this.#run.turn()
    if (shared?.isScheduled !== true) return turn
    return shared.run(job, async (number, permit) => (await this.#perform(number, job, permit)) ?? turn)
  }

  async #perform(number: number, job: JobContext, permit: Permit): Promise<(() => unknown) | undefined> {
    const calls = this.#calls
    const call = calls.callOf(number)
    if (call === undefined) return undefined
    const entry = calls.history.entries.get(number)!
    const attempt = new Attempt()
    calls.attempts.set(number, attempt)
    const work = entry.kind === 'undo' ? this.#undoOf(call) : call.work!
    const { clock } = this.#host.system
    let startedMs = 0
    const start = (): Promise<Attempted> => {
      startedMs = clock.now()
      return runStep(this.#stepHost, entry, call.options, work, attempt, job)
    }
    let attempted: Attempted | null = null
    while (attempted === null) {
      const hasSlot =
        (permit.acquire() && this.#host.takeSlot()) ||
        (await this.#host.waitForSlot(permit, [attempt.signal, job.signal]))
      if (!hasSlot) job.signal.throwIfAborted()
      attempted = await this.#host.inTurn<Attempted>(hasSlot ? permit : null, start)
      if (hasSlot) this.#host.freeSlot()
    }
    if (entry.kind === 'step' && 'value' in attempted && clock.now() - startedMs >= SLOW_STEP_MS)
      this.#handIn(entry.id!, attempted.value)
    return () => this.#run.turn(() => this.#attempted(entry, attempted))
  }

  #undoOf({ name, options }: Call): (step: StepFields) => unknown {
    const { history } = this.#calls
    return (step) => {
      const result = history.resultOf(history.calls.get(name)!) as never
      return undoing(step.id, () => options.undo?.({ ...step, result }))
    }
  }

  /** Also sends a result to the current owner of the run. Otherwise a step that always blocks would never be saved on a cluster. */
  #handIn(id: string, value: Uint8Array): void {
    const { system, runs } = this.#host
    const run = runs.get(this.#ctx.key)
    system.after(0, () =>
      run
        .ask('$stepEnded', { id, value }, { timeoutMs: HAND_IN_MS })
        .catch((error) =>
          logRetry(system, error, { what: `cannot hand in the result of a step of ${runs.name}`, isExpected: true }),
        ),
    )
  }

  /** Takes a result that was handed in. An attempt that is running here saves its own result, because an undo must wait for it. */
  async handedIn(id: string, value: Uint8Array): Promise<void> {
    const entry = [...this.#calls.history.open].find((one) => one.kind === 'step' && one.id === id)
    if (entry === undefined || entry.phase === 'stopping' || this.#calls.attempts.has(entry.number)) return
    await this.#run.turn(() => {
      this.#ctx.cancel('$attempt', String(entry.number))
      this.#attempted(entry, { value })
    })
  }

  /** Replays the run, because only the code can provide the function of a step. */
  async #resume(number: number, job: JobContext): Promise<void> {
    const calls = this.#calls
    await job.commit(async () => {
      await this.#run.turn()
      const entry = calls.loaded?.entries.get(number)
      if (entry?.status !== 'running' || calls.callOf(number) !== undefined) return
      calls.history.update(entry, { phase: 'parked' })
      this.#ctx.cancel('$attempt', String(number))
    })
    job.signal.throwIfAborted()
  }

  /** @returns the failure of a step that keeps crashing its process */
  async #poisoned(number: number, job: JobContext): Promise<Attempted | null> {
    const call = this.#calls.callOf(number)
    if (call === undefined) return null
    const failure = await poisoned(this.#stepHost, this.#calls.history.entries.get(number)!, call.options, job)
    job.signal.throwIfAborted()
    return failure
  }

  #attempted({ number, name, kind }: Entry, attempted: Attempted): void {
    const { counts } = this.#host
    const calls = this.#calls
    // A retry may have loaded the history again during the attempt.
    const entry = calls.history.entries.get(number)!
    calls.attempts.delete(number)
    // The next attempt has a job of its own.
    if (entry.phase === 'parked') entry.phase = null
    const dueMs = calls.hurried.get(number)
    calls.hurried.delete(number)
    if ('value' in attempted) {
      const refusal = kind === 'step' ? calls.history.refusalOf(attempted.value) : null
      if (refusal !== null) return void this.#attempted(entry, unsaved(this.#stepHost, name, refusal))
      counts.steps++
      return void calls.end(entry, 'completed', attempted)
    }
    counts.failedAttempts++
    if (dueMs !== undefined && attempted.isFinal !== true && attempted.isPoison !== true) {
      calls.history.update(entry, { error: attempted.error })
      return void this.#ctx.alarm('$attempt', { at: dueMs, id: String(number) }, number)
    }
    const changes = { failures: entry.failures + 1, error: attempted.error }
    const blocks = attempted.isFinal !== true && entry.phase !== 'stopping'
    if (attempted.retryMs === null && blocks)
      return void calls.history.update(entry, { ...changes, error: stepError(attempted), phase: 'parked' })
    if (attempted.retryMs === null) return void calls.end(entry, 'failed', changes)
    calls.history.update(entry, changes)
    this.#ctx.alarm('$attempt', { afterMs: attempted.retryMs, id: String(number) }, number)
  }
}
