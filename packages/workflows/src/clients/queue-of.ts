import { type ActorSystem, AskError, type Caller, type Exposure, InvalidOptionError, TroupeError } from '@troupe/core'
import { Attempt, is, isReplied, markReplied, requireOptions } from '@troupe/core/internal/kernel'
import {
  type FacadeRequest,
  JOB_OPTIONS,
  networkOf,
  type RequestedJob,
  type Schema,
} from '@troupe/core/internal/network'
import { entitiesOf } from '@troupe/data'
import { JobError, JobQueueFullError } from '../queue/errors.ts'
import { joinedQueues, type Queue } from '../queue/queue.ts'
import { OPTION_PREFIX, type QueueClientMessages, queueType } from './messages.ts'
import { isSchemaOrTrue } from './workflows-of.ts'

type JobOption = 'delayMs' | 'at' | 'priority' | 'group'
type AddedJob = ReturnType<QueueClientMessages['add']>

/** The rules for the jobs that clients add. */
export interface QueueRules<T> {
  /** The schema of a job's payload. The worker gets its output. `true` accepts any payload. */
  readonly add: true | Schema<T>
  /** The options of a job that HTTP clients may set. Default: none. */
  readonly options?: readonly JobOption[]
  /** HTTP clients may wait for the results of their own jobs. The queue needs `keepMs`. Default false. */
  readonly result?: boolean
  /**
   * Decides on each job, and on each request for a result. Any result but `true` rejects it. Required with `admit`, and refused
   * without it. `() => true` lets all callers add jobs.
   */
  readonly allow?: (caller: Caller) => boolean | Promise<boolean>
}

/**
 * Lets clients add jobs to a queue, over HTTP and over WebSockets. They can set options and read results only if the rules say so.
 *
 * ```ts
 * expose: [queueOf('mails', { add: Mail, allow: (caller) => caller.id === 'billing' })]
 * ```
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function queueOf<T>(name: string, rules: QueueRules<T>): Exposure {
  requireOptions('queueOf', { name, rules }, { name: is.string, rules: is.object })
  requireOptions(
    'queueOf',
    rules,
    { add: isSchemaOrTrue },
    { allow: is.function, options: areJobOptions, result: is.boolean },
  )
  const { add, options = [], result = false, allow } = rules
  const messages: Record<string, unknown> = { add, ...(result && { result }) }
  for (const option of options) messages[OPTION_PREFIX + option] = true
  const joined = (system: unknown): Queue<unknown> => (system as ActorSystem).extension(joinedQueues).get(name)!
  return {
    ...entitiesOf({ id: queueType(name) }),
    rules: { messages, ...(allow && { allow: (caller: Caller) => allow(caller) }) },
    facade: {
      definedBy: 'queueOf',
      ask: (request) => ask(joined(request.system), request),
      addJobs: (system, jobs, timeoutMs) => addJobs(system as ActorSystem, joined(system), jobs, timeoutMs),
      viewOf: () => null,
    },
  }
}

function areJobOptions(value: unknown): string | null {
  return Array.isArray(value) && value.every((one) => JOB_OPTIONS.includes(one))
    ? null
    : `an array with some of ${JOB_OPTIONS.join(', ')}`
}

/** A job has no result for a client. */
class NoResultError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoResultError')
  override readonly name = 'NoResultError'
  readonly code: 'JOB_NOT_FOUND' | 'JOB_FAILED' | 'JOB_CANCELLED'

  constructor(code: NoResultError['code'], message: string) {
    super(message)
    this.code = code
    markReplied(this)
  }
}

async function ask(queue: Queue<unknown>, request: FacadeRequest): Promise<unknown> {
  const { name, payload, id, timeoutMs } = request
  const system = request.system as ActorSystem
  if (name === 'add') return (await addJobs(system, queue, [{ payload, id, options: {} }], timeoutMs))[0]
  if (name === 'result') return resultOf(system, queue, request)
  throw markReplied(new InvalidOptionError('ask', 'name', 'a message of a queue', name))
}

async function addJobs(
  system: ActorSystem,
  queue: Queue<unknown>,
  jobs: readonly RequestedJob[],
  timeoutMs: number,
): Promise<AddedJob[]> {
  const add = async (): Promise<AddedJob[]> => {
    const adds = jobs.map(({ payload, id, fingerprint, isAutomatic, options }) => {
      const request = fingerprint === undefined ? null : { fingerprint, ...(isAutomatic && { isAutomatic }) }
      return queue.prepare(payload, { ...options, id }, request)
    })
    // The jobs of a batch share the fingerprint of its key, so the first one reveals a reused key.
    const first = jobs[0]?.fingerprint !== undefined && !jobs[0].isAutomatic ? [await adds.shift()!()] : []
    const rest = await Promise.allSettled(adds.map((one) => one()))
    const added = [...first, ...rest.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))]
    const failure = rest.find((one) => one.status === 'rejected')?.reason
    if (failure !== undefined) throw added.length > 0 ? Object.assign(failure, { isPartial: true }) : failure
    return added.map(({ id, isNew }) => ({ id, isNew }))
  }
  // `add` has a longer time limit of its own.
  const error = (): Error =>
    new AskError(`queue "${queue.name}"`, 'add', 'unknown', 'timeout', `no answer within ${Math.ceil(timeoutMs)} ms`)
  try {
    return await new Attempt().run(add, { timers: system, timeoutMs, error })
  } catch (thrown) {
    throw thrown instanceof JobQueueFullError || thrown instanceof InvalidOptionError ? markReplied(thrown) : thrown
  }
}

/** The id is unique to the caller, who thus reaches no job of another one. The payload is the group. @returns null until the job has ended */
async function resultOf(
  system: ActorSystem,
  queue: Queue<unknown>,
  request: FacadeRequest,
): Promise<{ readonly value: unknown } | null> {
  const { id, payload, timeoutMs, signal } = request
  try {
    const job = { id: id!, group: payload as string | undefined }
    return { value: await queue.result(job, { timeoutMs, ...(signal && { signal }) }) }
  } catch (error) {
    if (signal?.aborted) return null
    if (!(error instanceof JobError)) throw error instanceof InvalidOptionError ? markReplied(error) : error
    if (error.reason === 'timeout') return null
    // The reason is an operator's note, and no message to the client.
    if (error.reason === 'cancelled') throw new NoResultError('JOB_CANCELLED', 'the job is cancelled')
    if (error.reason !== 'failed') throw new NoResultError('JOB_NOT_FOUND', error.message)
    const thrown = isReplied(error.cause) ? (error.cause as Error) : error
    const shown = networkOf(system).clients.hiddenErrors.forClient(thrown, `a job of queue "${queue.name}"`)
    throw new NoResultError('JOB_FAILED', `the job is a dead letter: ${shown.message}`)
  }
}
