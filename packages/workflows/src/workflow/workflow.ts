import type { MessageName, Payload, Protocol, Reply } from '@troupe/core'
import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'
import type { Omissible } from '../omissible.ts'
import type { Backoff } from '../options.ts'

/** The protocol of a workflow: `run` has the types of its input and result, and every other member is a signal. */
export interface WorkflowShape {
  run: (input: never) => unknown
}

export type Input<P extends WorkflowShape> = Payload<P, 'run'>[0]
export type Result<P extends WorkflowShape> = Reply<P, 'run'>
export type SignalName<P> = Exclude<MessageName<P>, 'run'>
type Signalled<T> = T extends undefined ? true : T
type Chosen<P, K extends SignalName<P>> = { [S in K]: { readonly signal: S; readonly payload: Payload<P, S>[0] } }[K]

/** The operations of a workflow. Each needs a name of 1 to 80 characters that is unique within its run. */
export interface WorkflowContext<P> {
  /** The id of the run. */
  readonly key: string
  /** The `version` of the workflow when the run started. */
  readonly version: number
  /** The time at which the function got its latest result, or the run started, in ms since 1970. Every replay reads the same time. */
  now(): number
  /** Adds a value of at most 16 KiB to the run's `output`, and makes it the run's `progress`. A replay does not add it again. */
  publish(value: unknown): void
  /** Runs `work` at least once, and saves its result once. @returns a copy of the result; rejects with a `WorkflowError` */
  step<T, Fake extends FakedWork<T> = (step: StepFields) => T>(
    name: string,
    work: ((step: StepFields) => T) & NoInfer<Fake>,
    options?: StepOptions<Awaited<T>>,
  ): Promise<Awaited<T>>
  /** Waits for a number of ms, or until a date. The run leaves memory meanwhile. */
  sleep(name: string, time: number | Date, options?: CallOptions): Promise<void>
  /**
   * Takes the oldest signal of that name, or waits for one. The `name` of the wait defaults to that of the signal.
   *
   * @returns the payload, or true if the signal has none; null after `timeoutMs`
   */
  waitFor<K extends SignalName<P>>(
    signal: K,
    options?: WaitOptions & { readonly timeoutMs?: never },
  ): Promise<Signalled<Payload<P, K>[0]>>
  waitFor<K extends SignalName<P>>(signal: K, options?: WaitOptions): Promise<Signalled<Payload<P, K>[0]> | null>
  /** Takes the oldest signal that has one of up to 16 names, and leaves the others to later waits. @returns null after `timeoutMs` */
  waitFor<K extends SignalName<P>>(
    signals: readonly K[],
    options?: WaitOptions & { readonly timeoutMs?: never },
  ): Promise<Chosen<P, K>>
  waitFor<K extends SignalName<P>>(signals: readonly K[], options?: WaitOptions): Promise<Chosen<P, K> | null>
  /** Runs another workflow. Every node must have called `workflows` for it. @returns its result; rejects with a `WorkflowError` */
  child<Q extends WorkflowShape>(
    name: string,
    protocol: Protocol<Q>,
    input: Input<Q>,
    options?: StepOptions<Result<Q>>,
  ): Promise<Result<Q>>
  /**
   * Starts the function again with an empty history, a new input and the current code. The run keeps its id, its output and the signals
   * that no wait has taken. Like a `return`, it first finishes the steps that were not awaited, and undoes nothing.
   */
  continueAsNew(...input: P extends WorkflowShape ? Payload<P, 'run'> : never): Promise<never>
}

export interface CallOptions {
  /** Marks a call that older code lacks. A run that is already past it makes the call, without checking that it is not a renamed one. */
  readonly added?: boolean
}

export interface WaitOptions extends CallOptions {
  readonly timeoutMs?: number
  /** The name of the call. Default: that of its signal, or those of its signals. */
  readonly name?: string
}

export interface StepFields {
  /** An idempotency key for outside systems, of at most 120 characters. All attempts and the undo of a step get the same one. */
  readonly id: string
  /** Starts at 1. A restart or a move repeats an attempt with the same number. */
  readonly attempt: number
  /** Aborts on a timeout, when the run fails or is cancelled, and when it moves to another node. */
  readonly signal: AbortSignal
  /** Like `ctx.publish`, but each attempt adds its own values. Resolves when the value is saved. */
  publish(value: unknown): Promise<void>
}

/** The argument of a step. A unit test that makes one by hand may leave out `publish`, and a step still calls it without `?.`. */
export type StepContext = Omissible<StepFields, 'publish'>

/**
 * The function of a step, as a test's fake of `ctx.step` sees it: the fake may leave out `publish`. An implementation gets the constraint of
 * the type parameter `Fake`, and a caller gets its default. That default meets the constraint only as a method, which is bivariant.
 */
type FakedWork<T> = { work(step: StepContext): T }['work']

export interface StepOptions<T> extends CallOptions {
  /** The step blocks its run after this many failed attempts. It may be `Infinity`. Default 5. */
  readonly attempts?: number
  /** The delay after a failure doubles from `minMs` (default 1,000) up to `maxMs` (default one hour), with up to 20 % of jitter. */
  readonly backoff?: Backoff
  /** An attempt fails after this time. Default 10 minutes. */
  readonly timeoutMs?: number
  /** Whether an error may be retried. Return false to declare it as final. Default: every error but a `FinalError`. */
  readonly retryIf?: (error: Error) => boolean
  /** The name of this step in older code. A run continues under either name, also after a rollback. */
  readonly formerly?: string
  /**
   * Reverts the step if the run fails or is cancelled, and is retried until it succeeds. It also runs for a step that failed or was
   * interrupted, because such a step may have had an effect. Then `result` is undefined. `id` is that of the step. An ask to an
   * entity, a job or a signal that the undo sends with this id is no duplicate of the step's.
   */
  readonly undo?: (step: StepContext & { readonly result: T | undefined }) => unknown
}

/** A workflow definition: a protocol and its code. */
export interface Workflow<P extends WorkflowShape> {
  /** The id of the protocol. */
  readonly id: string
  readonly version: number
  readonly startVersion?: number
  readonly attributes?: WorkflowOptions<never>['attributes']
  readonly code: (context: WorkflowContext<P>, input: Input<P>) => Promise<Result<P>>
}

export interface WorkflowOptions<I = unknown> {
  /** An increasing integer. A run keeps the version that it started with, as `ctx.version`. Default 1. */
  readonly version?: number
  /**
   * The version that new runs get; at most `version`, which is its default. Deploy the code of a new version with the previous one here,
   * and remove the option in the next release. Each of the two releases can then be rolled back.
   */
  readonly startVersion?: number
  /**
   * At most 8 values to find runs by, which are computed from the input at the start: `{ customer: (order) => order.customer }`. Each is
   * saved as a string of at most 200 characters.
   */
  readonly attributes?: Readonly<Record<string, (input: I) => string | number | boolean | null | undefined>> | undefined
}

const MAX_ATTRIBUTES = 8
const MAX_ATTRIBUTE_NAME = 40

/**
 * Defines a workflow: an async function that survives crashes. The function is replayed with the saved results of its steps, so all
 * I/O, clocks and random numbers belong in steps.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function workflow<P extends WorkflowShape>(
  protocol: Protocol<P>,
  code: Workflow<P>['code'],
  options?: WorkflowOptions<NoInfer<Input<P>>>,
): Workflow<P> {
  requireOptions('workflow', { protocol: protocol?.id, code }, { protocol: is.string, code: is.function })
  const checks = {
    version: is.integer(1),
    startVersion: is.integer(1, options?.version ?? 1),
    attributes: areAttributes,
  }
  checkOptions('workflow', options, checks)
  const { version = 1, startVersion, attributes } = options ?? {}
  return {
    id: protocol.id,
    version,
    ...(startVersion !== undefined && { startVersion }),
    ...(attributes !== undefined && { attributes }),
    code,
  }
}

function areAttributes(value: unknown): string | null {
  const all = is.object(value) === null ? Object.entries(value as object) : null
  const isValid = all?.every(
    ([name, read]) => /^[a-z]\w*$/i.test(name) && name.length <= MAX_ATTRIBUTE_NAME && typeof read === 'function',
  )
  if (isValid === true && all!.length <= MAX_ATTRIBUTES) return null
  return `an object with at most ${MAX_ATTRIBUTES} functions, whose names are identifiers of at most ${MAX_ATTRIBUTE_NAME} characters`
}
