import { InvalidOptionError, SystemStoppedError, toError } from '../errors.ts'
import { checkOptions, is } from '../options.ts'
import type { TimerQueue } from '../runtime/timer-queue.ts'

/**
 * The phases of a stop.
 *
 * - `before-stop`: actors and connections still work, but `system.spawn` throws. Use it to leave registries, to refuse new
 *   work, and to complete the present work.
 * - `actors-stopped`: every actor below `/user` has ended; other nodes are still connected.
 * - `connections-closed`: this node has no connections. Use it for files and pools.
 */
export type StopPhase = 'before-stop' | 'actors-stopped' | 'connections-closed'

/** A step of the stop threw, rejected or exceeded its time limit. The stop has continued without it. */
export interface StopTaskFailed {
  readonly type: 'stop-task-failed'
  /** The phase, or the step of the runtime between two phases. */
  readonly phase: StopPhase | 'connections' | 'extensions'
  readonly task: string
  readonly error: Error
}

type Task = () => void | Promise<void>

const STOP_PHASES: readonly StopPhase[] = ['before-stop', 'actors-stopped', 'connections-closed']

/** The tasks of a system's stop, by phase. */
export class StopPhases {
  readonly #system: string
  readonly #timers: TimerQueue
  readonly #limitMs: number
  readonly #report: (event: StopTaskFailed) => void
  readonly #tasks = new Map<StopPhase, Set<{ readonly name: string; readonly task: Task; readonly limitMs: number }>>(
    STOP_PHASES.map((phase) => [phase, new Set()]),
  )
  readonly #over = new Set<StopPhase>()
  /** Set when the node counts as down. It can save no more work, so no task may extend the time limit. */
  isUrgent = false

  constructor(system: string, timers: TimerQueue, limitMs: number, report: (event: StopTaskFailed) => void) {
    this.#system = system
    this.#timers = timers
    this.#limitMs = limitMs
    this.#report = report
  }

  /** @returns removes the task */
  add(phase: StopPhase, name: string, task: Task, options: { readonly timeoutMs?: number } = {}): () => void {
    checkOptions('system.onStop', options, { timeoutMs: is.number(0, Number.POSITIVE_INFINITY) })
    const tasks = this.#tasks.get(phase)
    if (tasks === undefined)
      throw new InvalidOptionError('system.onStop', 'phase', `one of ${STOP_PHASES.join(', ')}`, phase)
    if (this.#over.has(phase)) throw new SystemStoppedError(this.#system, `run "${name}" in phase ${phase}`)
    const entry = { name, task, limitMs: options.timeoutMs ?? this.#limitMs }
    tasks.add(entry)
    return () => void tasks.delete(entry)
  }

  /** Runs the tasks of a phase concurrently. Resolves when all have ended or the time is over. Never rejects. */
  async run(phase: StopPhase): Promise<void> {
    const tasks = [...this.#tasks.get(phase)!]
    this.#over.add(phase)
    const maxMs = this.isUrgent ? this.#limitMs : Number.POSITIVE_INFINITY
    await Promise.all(tasks.map(({ name, task, limitMs }) => this.attempt(phase, name, task, Math.min(limitMs, maxMs))))
  }

  /** Runs one step within a time limit. Reports its failure, and never rejects. */
  attempt(phase: StopTaskFailed['phase'], name: string, task: Task, limitMs: number = this.#limitMs): Promise<void> {
    return new Promise((resolve) => {
      const giveUp = (error: Error): void => {
        this.#report({ type: 'stop-task-failed', phase, task: name, error })
        resolve()
      }
      let limit: { cancel(): void } | null = null
      const ended = async (): Promise<void> => {
        try {
          await task()
          resolve()
        } catch (thrown) {
          // Otherwise its timeout has been reported.
          if (limit !== null) giveUp(toError(thrown))
        } finally {
          limit?.cancel()
        }
      }
      limit = this.#timers.after(limitMs, () => {
        limit = null
        giveUp(new Error(`"${name}" took longer than ${limitMs} ms`))
      })
      void ended()
    })
  }
}
