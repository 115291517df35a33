/** The workflows and queues of a cluster, for pages and other clients. */
import { AskError, type AskOptions, type Payload, type Protocol } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { onAbort, SystemStoppedError } from '@troupe/core/internal/kernel'
import { refuseWorkOptions } from '@troupe/core/internal/network'
import { checkSystem } from '@troupe/core/internal/operations'
import { type EntityAskOptions, entities, type FollowedRef, type Live } from '@troupe/data/client'
import type { RunInfo } from '../workflow/messages.ts'
import type { Result, SignalName, WorkflowShape } from '../workflow/workflow.ts'
import { type QueueClientMessages, queueType, type RunClientMessages, SIGNAL_PREFIX } from './messages.ts'

/** The runs of a workflow, as seen by a client. Requests reject with an `AskError`. */
export interface ClientWorkflows<P extends WorkflowShape> {
  /** Starts a run, unless one with that id exists. @returns whether the run is new, once it is saved */
  start(id: string, ...start: [...input: Payload<P, 'run'>, options?: AskOptions]): Promise<boolean>
  /** The run with an id, which need not exist. */
  get(id: string): ClientRun<P>
}

/** One run, as seen by a client. */
export interface ClientRun<P extends WorkflowShape> {
  /** @returns null if no run has this id */
  status(options?: AskOptions): Promise<RunInfo | null>
  /** Streams the `status`: the current one, and each later one. */
  follow(): Live<RunInfo | null>
  /** Yields the published values after a key, each once and in order, until the run has ended. */
  output(after?: number): AsyncGenerator<{ readonly key: number; readonly value: unknown }, void, undefined>
  /**
   * Waits until the run has ended, also through any time offline.
   *
   * @returns rejects with `RUN_FAILED`, `RUN_CANCELLED` or `RUN_NOT_FOUND` as `cause.causeCode`, or with the reason of the signal
   */
  result(options?: { readonly signal?: AbortSignal }): Promise<Result<P>>
  /** Saves a signal. With an `id` it is resent after a lost connection, and takes effect once. */
  signal<K extends SignalName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: EntityAskOptions]
  ): Promise<void>
  /** Stops the run, and undoes its steps. @returns false if it does not exist, has ended or is already undoing */
  cancel(options?: AskOptions): Promise<boolean>
}

/** A queue, as seen by a client. */
export interface ClientQueue<T> {
  /** Adds a job, and resolves once it is saved. With an `id` it is resent after a lost connection, and added once. */
  add(payload: T, options?: EntityAskOptions): Promise<{ readonly id: string; readonly isNew: boolean }>
}

/** Only a request with an id is resent after a lost connection. The server ignores the id of a message that is idempotent anyway. */
const REPEATABLE = { id: 'repeatable' } as const

const LATE: readonly AskError['reason'][] = ['timeout', 'link-lost', 'node-down']

/**
 * Accesses a workflow from a page or another client. A server must expose it with `workflowsOf`.
 *
 * ```ts
 * const refunds = workflows(system, Refund)
 * await refunds.start('ada/17', order)
 * refunds.get('ada/17').follow().subscribe(render)
 * ```
 * @param options `name`, if the workflow is not named after its protocol
 */
export function workflows<P extends WorkflowShape>(
  system: ClientSystem,
  protocol: Protocol<P>,
  options?: { readonly name?: string },
): ClientWorkflows<P> {
  checkSystem('workflows', system)
  const runs = entities<RunClientMessages>(system, { id: protocol.id }, options)
  return {
    async start(id, ...[input, waiting]) {
      refuseWorkOptions('start', waiting)
      return runs.get(id).ask('start', input, { ...(waiting as AskOptions), ...REPEATABLE })
    },
    get: (id) => runOf(system, runs.get(id)),
  }
}

/** Adds jobs to a queue from a page or another client. A server must expose it with `queueOf`. */
export function queue<T>(system: ClientSystem, name: string): ClientQueue<T> {
  checkSystem('queue', system)
  const ref = entities<QueueClientMessages>(system, { id: queueType(name) }).get('')
  return {
    async add(payload, options) {
      refuseWorkOptions('add', options)
      return ref.ask('add', payload, options)
    },
  }
}

function runOf<P extends WorkflowShape>(system: ClientSystem, ref: FollowedRef<RunClientMessages>): ClientRun<P> {
  const signals = ref as unknown as FollowedRef<Record<string, (payload: unknown) => void>>
  return {
    status: (options) => ref.ask('status', undefined, { ...options, ...REPEATABLE }),
    follow: () => ref.follow('status'),
    async *output(after = 0) {
      for await (const { key, value, isEnd } of ref.stream('output', after)) {
        if (isEnd) return
        yield { key, value }
      }
    },
    async result({ signal } = {}) {
      // An operator may retry the run between its end and the ask, and the page may go offline.
      for (;;) {
        await ended(system, ref, signal)
        const result = await ref.ask('result', undefined, REPEATABLE).catch(nullIfLate)
        if (result !== null) return result.value as Result<P>
      }
    },
    signal: (name, ...[payload, options]) => signals.ask(SIGNAL_PREFIX + name, payload, options as EntityAskOptions),
    cancel: (options) => ref.ask('cancel', undefined, { ...options, ...REPEATABLE }),
  }
}

function nullIfLate(error: unknown): null {
  if (error instanceof AskError && error.outcome !== 'failed' && LATE.includes(error.reason)) return null
  throw error
}

/** Resolves when a run has ended, or does not exist. */
function ended(system: ClientSystem, ref: FollowedRef<RunClientMessages>, signal?: AbortSignal): Promise<void> {
  signal?.throwIfAborted()
  let release: () => void
  return new Promise<void>((resolve, reject) => {
    const subscription = ref.follow('status').subscribe({
      next: (info) => {
        if (info === null || info.endedMs !== null) resolve()
      },
      error: reject,
      complete: () => reject(new SystemStoppedError(system.name, 'wait for a result')),
    })
    const unlisten = signal && onAbort(signal, () => reject(signal.reason))
    release = () => {
      subscription.unsubscribe()
      unlisten?.()
    }
  }).finally(() => release())
}
