/** Lets clients use the runs of a workflow. The client's server translates their messages. */

import {
  type ActorSystem,
  type Caller,
  type ExposeOptions,
  type Exposure,
  InvalidOptionError,
  type Protocol,
  TroupeError,
} from '@troupe/core'
import { checkOptions, is, markReplied, requireOptions } from '@troupe/core/internal/kernel'
import { clientUid, type Facade, type FacadeRequest, networkOf, type Schema } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { type EntityRef, entitiesOf } from '@troupe/data'
import { AUTOMATIC_PREFIX } from '@troupe/data/internal'
import { type RunError, WorkflowError } from '../workflow/errors.ts'
import { decode, encode } from '../workflow/history.ts'
import { type OutputRow, type RunInfo, type RunMessages, traced } from '../workflow/messages.ts'
import type { Input, SignalName, WorkflowShape } from '../workflow/workflow.ts'
import { WorkflowRun } from '../workflow/workflows.ts'
import { type ClientOutputRow, SIGNAL_PREFIX } from './messages.ts'

/** The things that clients may do with the runs of a workflow. Whatever is left out is refused. */
export interface WorkflowRules<P extends WorkflowShape> {
  /** Clients may start runs. The workflow gets the output of the schema. `true` accepts any input. */
  readonly start?: true | Schema<Input<P>>
  /** The signals that clients may send: their names, or an object with a schema for each payload. */
  readonly signals?: ExposeOptions<Omit<P, 'run'>>['messages']
  /** Clients may read and follow the status, the output and the result. */
  readonly read?: boolean
  /** Clients may cancel runs. */
  readonly cancel?: boolean
  /**
   * Decides on each request, and on each value for a follower. Required with `admit`, and refused without it. `() => true` shares
   * all runs with all callers.
   */
  readonly allow?: (
    caller: Caller,
    id: string,
    action: 'start' | 'read' | 'cancel' | `signal:${SignalName<P> & string}`,
  ) => boolean | Promise<boolean>
}

const READS = ['status', 'result', 'output']

/**
 * Lets clients use a workflow, over HTTP and over WebSockets.
 *
 * ```ts
 * expose: [workflowsOf(Refund, { start: Order, signals: ['approve'], read: true, allow: (caller, id) => owns(caller, id) })]
 * ```
 * @param protocol the protocol of the workflow, or `protocol<P>(name)` if it has its own `name`
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function workflowsOf<P extends WorkflowShape>(
  protocol: Protocol<P>,
  rules: WorkflowRules<NoInfer<P>>,
): Exposure {
  requireOptions('workflowsOf', { protocol: protocol?.id, rules }, { protocol: is.string, rules: is.object })
  checkOptions('workflowsOf', rules, {
    start: isSchemaOrTrue,
    signals: (value: unknown) => (typeof value === 'object' && value !== null ? null : 'an array or an object'),
    read: is.boolean,
    cancel: is.boolean,
    allow: is.function,
  })
  const { start, signals = [], read = false, cancel = false, allow } = rules
  const messages: Record<string, unknown> = {}
  if (start !== undefined) messages.start = start
  if (cancel) messages.cancel = true
  if (read) for (const name of READS) messages[name] = true
  const schemas = Array.isArray(signals) ? signals.map((name) => [name, true]) : Object.entries(signals)
  for (const [name, schema] of schemas) messages[SIGNAL_PREFIX + name] = schema
  const allowMessage = (caller: Caller, id: string, name: string): unknown =>
    allow!(caller, id, (READS.includes(name) ? 'read' : name) as 'read')
  return { ...entitiesOf(protocol), rules: { messages, ...(allow && { allow: allowMessage }) }, facade }
}

export function isSchemaOrTrue(value: unknown): string | null {
  return value === true || (value as Partial<Schema<unknown>> | null)?.['~standard']?.version === 1
    ? null
    : 'true or a Standard Schema'
}

/** A run cannot do what a client has asked for. The client gets the code as `cause.causeCode`. */
class RunRefusedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.RunRefusedError')
  override readonly name = 'RunRefusedError'
  readonly code: 'RUN_NOT_FOUND' | 'RUN_ENDED' | 'RUN_FAILED' | 'RUN_CANCELLED'

  constructor(code: RunRefusedError['code'], message: string) {
    super(message)
    this.code = code
    markReplied(this)
  }
}

interface Source {
  readonly system: ActorSystem
  readonly entity: EntityRef<RunMessages>
}

type AnyShape = WorkflowShape & Record<string, (payload: unknown) => unknown>

const facade: Facade = {
  definedBy: 'workflowsOf',
  ask: (request) => ask(request as FacadeRequest & Source),
  viewOf(name, isStream) {
    if (name === 'output' && isStream) return { name: '$output', show: (rows) => (rows as OutputRow[]).map(shownRow) }
    if (name !== 'status' || isStream) return null
    return { name: '$info', show: (info, source) => shownInfo(info as RunInfo | null, source as Source) }
  },
}

async function ask(request: FacadeRequest & Source): Promise<unknown> {
  const { system, entity, name, payload, id, fingerprint, isAutomatic, timeoutMs } = request
  const { key } = entity
  if (key.startsWith('$troupe/'))
    throw markReplied(new InvalidOptionError('workflows', 'id', 'an id that does not start with $troupe/', key))
  const run = new WorkflowRun<AnyShape>(system, entity)
  // A run knows the ids of starts and signals, but not their requests. The entity compares those, in an ask without other effects.
  const isCompared = fingerprint !== undefined && !isAutomatic
  const infoAtFirst = isCompared
    ? await entity.askRequested('$info', undefined, { id: clientUid(`${name} ${id}`), fingerprint, timeoutMs })
    : undefined
  // A repeated start or cancel has no effect anyway, but its answer would be false.
  const once = isAutomatic ? { timeoutMs, id: AUTOMATIC_PREFIX + id } : { timeoutMs }
  if (name === 'start') {
    const trace = traced(internalsOf(system).tracing?.save(`step ${entity.type}`))
    const started = entity.ask('$start', { input: encode('the input', payload), parent: null, ...trace }, once)
    // A POST without a key is not compared, and neither is the repetition of the one that has started the run.
    return id === undefined || infoAtFirst === null ? started.catch(asDuplicate) : started
  }
  if (name === 'cancel') return run.cancel(undefined, once)
  if (name === 'status') return shownInfo(await run.status({ timeoutMs }), request)
  if (name === 'result') return resultOf(run, request)
  if (!name.startsWith(SIGNAL_PREFIX))
    throw markReplied(new InvalidOptionError('ask', 'name', 'a message that is not streamed', name))
  const options = id === undefined ? { timeoutMs } : { timeoutMs, id }
  return run.signal(name.slice(SIGNAL_PREFIX.length), payload, options).catch((error) => {
    if (!(error instanceof WorkflowError) && fingerprint !== undefined) return void asDuplicate(error)
    if (!(error instanceof WorkflowError)) throw error
    if (error.reason === 'not-found') throw new RunRefusedError('RUN_NOT_FOUND', error.message)
    throw error.reason === 'ended' ? new RunRefusedError('RUN_ENDED', error.message) : markReplied(error)
  })
}

/** A schema may give the same request another output, for example by a default. */
function asDuplicate(error: unknown): false {
  const cause = (error as { readonly cause?: { readonly code?: unknown; readonly causeCode?: unknown } }).cause
  if ((cause?.causeCode ?? cause?.code) === 'IDEMPOTENCY_KEY_REUSED') return false
  throw error
}

async function resultOf(run: WorkflowRun<AnyShape>, request: FacadeRequest & Source): Promise<unknown> {
  const { entity, timeoutMs } = request
  const label = `run "${entity.key}" of ${entity.type}`
  const info = shownInfo(await run.status({ timeoutMs }), request)
  if (info === null) throw new RunRefusedError('RUN_NOT_FOUND', `${label}: no run has this id`)
  if (info.endedMs === null) return null
  if (info.status === 'completed') return { value: await run.result({ timeoutMs }) }
  const code = info.status === 'cancelled' ? 'RUN_CANCELLED' : 'RUN_FAILED'
  throw new RunRefusedError(code, `${label}: ${info.error?.message}`)
}

function shownRow({ key, value }: OutputRow): ClientOutputRow {
  return value === null ? { key, value, isEnd: true } : { key, value: decode(value) }
}

function shownInfo(info: RunInfo | null, source: Source): RunInfo | null {
  return info?.error == null ? info : { ...info, error: shownError(info.error, source) }
}

/** A run fails only by a thrown error. The reason of a cancellation was given on purpose. */
function shownError(error: RunError, { system, entity }: Source): RunError {
  if (error.reason === 'cancelled' && error.cause === null) return error
  const subject = `run ${JSON.stringify(entity.key)} of ${entity.type}`
  const { hiddenErrors } = networkOf(system).clients
  if (hiddenErrors.showsAll) return error
  const failure = new WorkflowError(error)
  if (error.cause?.isForClients !== true)
    return { ...error, message: hiddenErrors.forClient(failure, subject).message, cause: null }
  // The message of the run also quotes the causes of the marked error.
  const { message } = hiddenErrors.forClient(failure.cause as Error, subject)
  return { ...error, message, cause: { name: error.cause.name, message, code: error.cause.code } }
}
