import type { Disk } from './disk.ts'
import type { Ids } from './ids.ts'
import type { Memory } from './memory.ts'
import type { Random } from './random.ts'
import type { Signals } from './signals.ts'

/**
 * The only way from Troupe's code to the outside world. host.ts has the one of real systems, manual.ts one with virtual
 * time, and simulations bring their own. A test forbids clocks, random numbers and timers everywhere else.
 */
export interface Runtime {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly random: Random
  readonly ids: Ids
  /** Chooses which actor runs next, for simulations. Default: the one that has been ready longest. */
  readonly dispatch?: DispatchStrategy
  /** Keeps files that must survive a crash. Default none. See `nodeDisk` in `@troupe/core/node-disk`. */
  readonly disk?: Disk
  /** Signals of the operating system. Browsers have none. */
  readonly signals?: Signals
  /** Measures the memory of the process. Without it, a store cannot tell that its data outgrows the memory. */
  readonly memory?: () => Memory
  /** Whether `threaded` actors get worker threads. Default false: they run in this thread, as virtual time requires. */
  readonly hasThreads?: boolean
  /** Whether its time is virtual, as in tests. Replicas then need no disk. Default false. */
  readonly isVirtual?: boolean
}

/**
 * Chooses which actor runs next, for simulations. In real nodes actors run in the order in which they became ready, and code
 * may come to depend on that unnoticed. With a strategy every actor keeps its messages in a queue of its own, which costs
 * about twice as much per message.
 */
export interface DispatchStrategy {
  /** How many messages a chosen actor handles: 1 or more. */
  readonly quantum: number
  /**
   * Chooses among the ready actors. It must not throw.
   *
   * @param ready how many are ready, 2 or more
   * @returns 0 for the actor that has been ready longest, up to `ready - 1` for the newest
   */
  choose(ready: number): number
}

/** The only source of time in Troupe. */
export interface Clock {
  /** Milliseconds since an arbitrary start, with fractions. It never goes backwards. */
  now(): number
  /** Milliseconds since 1970 UTC. It may jump, so use it for people and files, never for deadlines. */
  wall(): number
  /**
   * Milliseconds that the event loop has spent working instead of waiting, since an arbitrary start. Optional: without it the load
   * of the node is unknown.
   */
  busyMs?(): number
}

/** A scheduled task. Cancelling it twice, or after it ran, does nothing. */
export interface Cancellable {
  cancel(): void
}

/** Schedules tasks on the host's event loop. */
export interface Scheduler {
  /** Runs `task` after the current JavaScript turn, before timers and I/O. It must not throw. */
  defer(task: () => void): void
  /** Like `defer`, but `task` runs outside of every asynchronous context. Optional: without it, such a task runs immediately. */
  detach?(task: () => void): void
  /**
   * Runs `task` when all promise reactions are done, however long their chains are, and before timers and I/O. Call it from a promise
   * reaction. Optional: without it only `yield` waits for them.
   */
  readonly afterReactions?: ((task: () => void) => void) | undefined
  /**
   * Runs `task` after the other callbacks of this iteration of the event loop, without waiting for I/O. It must not throw. Optional:
   * without it each callback sends its own frames to other nodes.
   */
  readonly afterCallbacks?: ((task: () => void) => void) | undefined
  /** Runs `task` after timers and I/O have had a turn. It must not throw. */
  yield(task: () => void): void
  /**
   * Runs `task` once, `delayMs` (0 or more) from now. It must not throw.
   *
   * @param background whether the process may end before, if it has nothing else to do
   */
  after(delayMs: number, task: () => void, background?: boolean): Cancellable
  /**
   * Runs `task` once all input that has arrived by now is read, which may take several turns of `yield`. It must not throw.
   * Optional: without it the wait is a guess.
   */
  afterInput?(task: () => void): void
  /**
   * Runs `task` after a short real delay if a test framework has replaced the host's timers, and otherwise never. It backs up a
   * timer that no test would think of advancing. Optional.
   */
  afterRealTime?(delayMs: number, task: () => void): void
  /** Runs `task` once a test has not advanced its virtual time for `realMs`. It ends the wait of a stop for jobs. Optional. */
  afterStandstill?(realMs: number, task: () => void): Cancellable
  /** Advances virtual time until `work` has ended, for the end of an `await using`, where a test cannot do that. Optional. */
  advanceUntil?(work: Promise<void>): Promise<void>
}

/** Starts work that does not belong to the caller's request. It runs immediately if the scheduler cannot detach it. */
export function runDetached(scheduler: Scheduler, task: () => void): void {
  if (scheduler.detach === undefined) task()
  else scheduler.detach(task)
}

/** In a busy process timers are late by up to two slices of the dispatcher. A later one, in ms, means that it was stalled. */
const HELD_UP_MS = 10
/** How long to read input after a stall, in ms: parts of a large message may still be with its sender. */
const READ_MS = 10

/**
 * Runs a task that was due `lateMs` ago. After a stall of the process it first reads the input that has arrived: hosts run
 * timers before they read, so an answer in a socket would count as missing.
 *
 * @returns cancels the task; null if it has run
 */
export function runDue({ clock, scheduler }: Timed, lateMs: number, task: () => void): Cancellable | null {
  if (lateMs < HELD_UP_MS) {
    task()
    return null
  }
  let isOff = false
  const run = (): void => {
    if (!isOff) task()
  }
  const endMs = clock.now() + READ_MS
  const turn = (): void => {
    if (isOff || clock.now() >= endMs) run()
    else scheduler.after(1, turn)
  }
  if (scheduler.afterInput === undefined) scheduler.yield(turn)
  else scheduler.afterInput(run)
  return {
    cancel() {
      isOff = true
    },
  }
}

interface Timed {
  readonly clock: Clock
  readonly scheduler: Scheduler
}
