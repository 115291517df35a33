import type { Cancellable, Runtime } from '../host/runtime.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import type { Logger } from '../kernel/actor/logger.ts'
import type { UnawaitedAsks } from '../kernel/ask/answer.ts'
import type { Supervision } from '../kernel/supervision/supervision.ts'
import type { MistakeKind } from '../system/actor-log.ts'
import type { SystemEvent } from '../system/events.ts'
import type { Cell } from './cell.ts'
import type { QueuedMessage } from './queue.ts'
import type { Registry } from './registry.ts'

/** The parts that all actors of a page share. */
export interface Page extends Turns {
  readonly uid: string
  readonly runtime: Runtime
  readonly askTimeoutMs: number
  /** When the stop of the whole system has begun. */
  stoppingSinceMs?: number
  /** Tells that stop of the end of a handler or a deferred reply. */
  onProgress?: () => void
  readonly stopTimeoutMs: number
  readonly supervise: Supervision
  readonly registry: Registry
  /** Actors that other nodes have a ref of, by uid. Other nodes reach only these. */
  readonly known: Map<number, Cell>
  /** `Server.lent` of the server for which a payload was encoded last. */
  lent?: WeakSet<Cell>
  /** The actor whose handler is running. */
  running: Cell | null
  /** Reports failed asks that nobody awaits. */
  readonly unawaited: UnawaitedAsks
  nextUid(): number
  now(): number
  /**
   * Starts a timer that ends with the system.
   *
   * @param delayMs Infinity for a timer that never fires
   */
  after(delayMs: number, task: () => void): Cancellable
  log(path: string): Logger
  /** Logs a warning, once for the same actor and `mistake`. Default: the message */
  warnOnce(kind: MistakeKind, path: string, message: string, mistake?: string): void
  report(event: SystemEvent): void
  /** Reports a message that reached no handler: to the asker of an ask, else as a dead letter. */
  undelivered(reason: DeadLetterReason, target: string, queued: QueuedMessage): void
  /** Like `undelivered`, for a message that the runtime drops on its way to a running actor. The loss of a tell is logged. */
  dropped(reason: DeadLetterReason, target: string, queued: QueuedMessage): void
}

/** How long actors may run before timers and sockets have their turn, in ms. */
const BURST_MS = 5

type Task = () => void

/** Runs the tasks of all actors in order. Steps of starts and ends come before messages. */
export interface Turns {
  /** Adds a step of a start or an end, which runs before all messages. */
  step(task: Task): void
  /** Adds the handling of a message, or a first start. */
  post(task: Task): void
}

export function turns({ clock, scheduler }: Runtime): Turns {
  const steps: Task[] = []
  /** The current list and the next position in it; new tasks go to `later`. */
  let tasks: Task[] = []
  let at = 0
  let later: Task[] = []
  let isDue = false
  /** When the present burst has to end. 0 between bursts. */
  let endMs = 0

  const run = (): void => {
    isDue = false
    if (steps.length + tasks.length - at + later.length === 0) return
    if (endMs === 0) {
      endMs = clock.now() + BURST_MS
      // The burst is over when the host has had its turn, whatever settled promises do meanwhile.
      scheduler.yield(() => {
        endMs = 0
        run()
      })
    }
    while (clock.now() < endMs) {
      if (at === tasks.length) {
        tasks = later
        later = []
        at = 0
      }
      const task = steps.shift() ?? (at < tasks.length ? tasks[at++] : undefined)
      if (task === undefined) return
      task()
    }
  }
  const wake = (): void => {
    if (!isDue) scheduler.defer(run)
    isDue = true
  }
  return {
    step(task) {
      steps.push(task)
      wake()
    },
    post(task) {
      later.push(task)
      wake()
    },
  }
}
