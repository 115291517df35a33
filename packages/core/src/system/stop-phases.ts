import { InvalidOptionError, SystemStoppedError, toError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'
import type { TimerQueue } from '../host/timer-queue.ts'

/**
 * The phases of a stop.
 *
 * - `before-stop`: actors and connections still work, but `system.spawn` throws. Use it to leave registries, to refuse new
 *   work, and to complete the current work. Workers, jobs and shards stop after it.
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

/** The library's own parts of `before-stop`, from the outside in. The application's tasks run after `requests`. */
export type OwnPhase = 'requests' | 'workers' | 'jobs' | 'last-workers' | 'tells' | 'shards'

type Task = () => void | Promise<void>

const STOP_PHASES: readonly StopPhase[] = ['before-stop', 'actors-stopped', 'connections-closed']
const BEFORE_ACTORS = ['requests', 'before-stop', 'workers', 'jobs', 'tells', 'shards'] as const

/** The tasks of a system's stop, by phase. */
export class StopPhases {
  readonly #system: string
  readonly #timers: TimerQueue
  readonly #limitMs: number
  readonly #report: (event: StopTaskFailed) => void
  readonly #tasks = new Map<
    StopPhase | OwnPhase,
    Set<{ readonly name: string; readonly task: Task; readonly limitMs: number }>
  >([...BEFORE_ACTORS, 'last-workers' as const, ...STOP_PHASES].map((phase) => [phase, new Set()]))
  readonly #over = new Set<StopPhase | OwnPhase>()
  /** The number of completed phases before the actors stop; null until the stop begins. */
  passed: number | null = null
  /** The time at which the stop began. */
  startedMs = 0
  /** The time at which the actors began to finish their work; null before that. */
  actorsStartedMs: number | null = null
  /** Resolves when the other nodes that are stopping have completed a number of phases. */
  barrier: ((passed: number) => Promise<void>) | null = null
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
    if (!STOP_PHASES.includes(phase))
      throw new InvalidOptionError('system.onStop', 'phase', `one of ${STOP_PHASES.join(', ')}`, phase)
    return this.addOwn(phase, name, task, options.timeoutMs)
  }

  /** Like `add`, for the library. */
  addOwn(phase: StopPhase | OwnPhase, name: string, task: Task, limitMs: number = this.#limitMs): () => void {
    if (this.#over.has(phase)) throw new SystemStoppedError(this.#system, `run "${name}" in phase ${phase}`)
    const tasks = this.#tasks.get(phase)!
    const entry = { name, task, limitMs }
    tasks.add(entry)
    return () => void tasks.delete(entry)
  }

  /** Whether requests from outside may still be in progress. They need a system that works as before. */
  get isServing(): boolean {
    return (this.passed ?? 0) === 0 && this.#tasks.get('requests')!.size > 0
  }

  /** Whether the node is stopping, and still keeps its shards for its last requests and jobs. */
  get isFinishing(): boolean {
    return this.passed !== null && this.passed < BEFORE_ACTORS.indexOf('shards')
  }

  /** Runs all phases that precede the stop of the actors. Never rejects. */
  async runBeforeActors(nowMs: number): Promise<void> {
    this.startedMs = nowMs
    for (const [passed, phase] of BEFORE_ACTORS.entries()) {
      const { barrier } = this
      const isEmpty = this.#tasks.get(phase)!.size === 0
      this.passed = passed
      if (barrier !== null && passed > 0 && !isEmpty && !this.isUrgent)
        await this.attempt('before-stop', 'other nodes', () => barrier(passed), Number.POSITIVE_INFINITY)
      if (isEmpty) this.#over.add(phase)
      else await this.run(phase)
      // It counts as a part of `jobs`, because nodes of different releases compare the numbers of the phases.
      if (phase === 'jobs' && this.#tasks.get('last-workers')!.size > 0) await this.run('last-workers')
    }
    this.passed = BEFORE_ACTORS.length
  }

  /** Runs the tasks of a phase concurrently. Resolves when all have ended or the time is over. Never rejects. */
  async run(phase: StopPhase | OwnPhase): Promise<void> {
    const tasks = [...this.#tasks.get(phase)!]
    this.#over.add(phase)
    const maxMs = this.isUrgent ? this.#limitMs : Number.POSITIVE_INFINITY
    const reported = STOP_PHASES.find((one) => one === phase) ?? 'before-stop'
    await Promise.all(
      tasks.map(({ name, task, limitMs }) => this.attempt(reported, name, task, Math.min(limitMs, maxMs))),
    )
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
