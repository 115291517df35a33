import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import { type AskOptions, wrongWaitOptions } from '../kernel/ask/ask.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import type { Cell } from '../kernel/cell/cell.ts'

/** A message for a thread. */
export interface Task {
  readonly name: string
  readonly payload: unknown
  readonly origin: Origin | null
  /** See `Tracing.save`. */
  readonly trace?: string | undefined
}

/** A task that any thread of a pool may take. */
export interface SharedTask extends Task {
  readonly isTell: boolean
  /** Its place in the order of arrival. */
  readonly sequence: number
  /** The time that a thread has to start it. */
  patienceMs: number
  /** Reports its time to admission control. */
  onEnd: (() => void) | null
}

export function isShared(task: Task): task is SharedTask {
  return 'sequence' in task
}

export function isAsk({ origin }: Task): boolean {
  return origin?.remainingMs() != null
}

/** False for an ask that has timed out or was aborted. */
export function isWanted({ origin }: Task): boolean {
  return origin?.remainingMs() !== 0
}

/** Whether any ref rejects the call without sending it. */
export function isRefused(name: unknown, options: AskOptions | undefined): boolean {
  if (typeof name !== 'string') return true
  return options !== undefined && (wrongWaitOptions('ask', options) !== null || options.signal?.aborted === true)
}

/** Reports that no handler will see the task. */
export function reject({ host, path }: Cell, task: Task, reason: DeadLetterReason, cause?: Error): void {
  const { name, payload, origin } = task
  // The sender of a tell learns the cause only from the log.
  if (cause !== undefined && !isAsk(task)) host.logger(path).warn(`"${name}" is a dead letter`, cause)
  const isFullForTell = reason === 'mailbox-full' && !isAsk(task)
  if (origin !== null && !origin.undelivered(reason, cause)) return
  if (isFullForTell) host.dropped(reason, path, name, payload, null)
  else host.undelivered(reason, path, name, payload, null)
}
