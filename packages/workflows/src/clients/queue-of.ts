import { type ActorSystem, AskError, type Caller, type Exposure, is, requireOptions } from '@troupe/core'
import { Attempt, type FacadeRequest, markReplied, type Schema } from '@troupe/core/internal'
import { entitiesOf } from '@troupe/data'
import { JobQueueFullError } from '../queue/errors.ts'
import { joinedQueues } from '../queue/queue.ts'
import { type QueueClientMessages, queueType } from './messages.ts'
import { isSchemaOrTrue } from './workflows-of.ts'

/** The rules for the jobs that clients add. */
export interface QueueRules<T> {
  /** The schema of a job's payload. The worker gets its output. `true` accepts any payload. */
  readonly add: true | Schema<T>
  /** Decides on each job. Any result but `true` rejects it. Requires `admit`. Default: all callers are allowed. */
  readonly allow?: (caller: Caller) => boolean | Promise<boolean>
}

/**
 * Lets clients add jobs to a queue, over HTTP and over WebSockets. They can neither read jobs nor set their options.
 *
 * ```ts
 * expose: [queueOf('mails', { add: Mail, allow: (caller) => caller.id === 'billing' })]
 * ```
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function queueOf<T>(name: string, rules: QueueRules<T>): Exposure {
  requireOptions('queueOf', { name, rules }, { name: is.string, rules: is.object })
  requireOptions('queueOf', rules, { add: isSchemaOrTrue }, { allow: is.function })
  const { add, allow } = rules
  return {
    ...entitiesOf({ id: queueType(name) }),
    rules: { messages: { add }, ...(allow && { allow: (caller: Caller) => allow(caller) }) },
    facade: { definedBy: 'queueOf', ask: (request) => addJob(name, request), viewOf: () => null },
  }
}

async function addJob(name: string, request: FacadeRequest): Promise<ReturnType<QueueClientMessages['add']>> {
  const { payload, id, timeoutMs } = request
  const system = request.system as ActorSystem
  const queue = system.extension(joinedQueues).get(name)!
  // `add` has a longer time limit of its own.
  const error = (): Error =>
    new AskError(`queue "${name}"`, 'add', 'unknown', 'timeout', `no answer within ${Math.ceil(timeoutMs)} ms`)
  try {
    const job = await new Attempt().run(() => queue.add(payload, { id }), { timers: system, timeoutMs, error })
    return { id: job.id, isNew: job.isNew }
  } catch (thrown) {
    throw thrown instanceof JobQueueFullError ? markReplied(thrown) : thrown
  }
}
