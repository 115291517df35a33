import {
  type ActorSystem,
  AskError,
  type AskOptions,
  checkOptions,
  is,
  type Payload,
  requireOptions,
} from '@troupe/core'
import { copyState, statusParts } from '@troupe/core/internal'
import {
  type Entities,
  type EntitiesOptions,
  type EntityAskOptions,
  type EntityListOptions,
  type EntityRef,
  entities,
  type Live,
} from '@troupe/data'
import { isText, STORAGE_OPTIONS } from '../options.ts'
import type { RunView, WorkflowsView } from '../views.ts'
import { type RunError, runError, WorkflowError } from './errors.ts'
import { decode, encode, type HistoryEntry } from './history.ts'
import { infoOf, POLL_MS, type RunInfo, type RunMessages, type RunState, type RunStatus, STATUSES } from './messages.ts'
import { isName } from './replay.ts'
import { runEntity } from './run.ts'
import type { Result, SignalName, Workflow, WorkflowShape } from './workflow.ts'

const KEEP_MS = 7 * 24 * 3_600_000
/** Most runs are either busy, or wait for a long time. */
const IDLE_MS = 5_000
const SHOWN_RUNS = 50
const SHOWN_ENTRIES = 500
const SIGNAL_OPTIONS = { id: isText(128) }
const WAIT_OPTIONS = {
  timeoutMs: is.number(0, Number.POSITIVE_INFINITY),
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
} as const

type StartArguments<P extends WorkflowShape> = [...input: Payload<P, 'run'>, options?: AskOptions | undefined]

/** The options of `entities` apply, but `idleMs` defaults to 5,000. */
export interface WorkflowsOptions extends EntitiesOptions {
  /** The time after its end at which a run is removed, at least 1,000. Default 7 days. */
  readonly keepMs?: number
}

/**
 * Joins a workflow of a cluster. Call it on every node, with the same options.
 *
 * ```ts
 * const checkouts = workflows(system, checkout)
 * const receipt = await checkouts.run('order-1', order)
 * ```
 * @throws {InvalidOptionError | UnknownOptionError | NameTakenError}
 */
export function workflows<P extends WorkflowShape>(
  system: ActorSystem,
  definition: Workflow<P>,
  options: WorkflowsOptions = {},
): Workflows<P> {
  requireOptions('workflows', { definition }, { definition: is.objectWith('the result of workflow(...)', 'code') })
  checkOptions('workflows', options, { keepMs: is.number(1_000, Infinity), name: is.string, ...STORAGE_OPTIONS })
  const { keepMs = KEEP_MS, idleMs = IDLE_MS, ...storage } = options
  const counts = { started: 0, completed: 0, failed: 0, cancelled: 0, blocked: 0, steps: 0, failedAttempts: 0 }
  const runOf = (key: string): EntityRef<RunMessages> => runs.get(key)
  const allowsLargeValues = (): boolean => runs.allowsLargeValues
  const host = { ...definition, system, keepMs, counts, runOf, allowsLargeValues }
  const runs: Entities<RunMessages> = entities(system, runEntity(host), { ...storage, idleMs })
  const all = new Workflows<P>(system, runs)
  system.extension(statusParts).add({
    kind: 'workflows',
    name: runs.name,
    read: (): WorkflowsView => ({ ...counts }),
    inspect: (query, timeoutMs) => inspect(system, all, query, timeoutMs),
  })
  return all
}

/** The runs of one workflow. */
export class Workflows<P extends WorkflowShape> {
  readonly #system: ActorSystem
  /** The entities that store the runs, for `status`, `drain` and `undrain`. */
  readonly entities: Pick<Entities<unknown>, 'name' | 'status' | 'drain' | 'undrain'>
  readonly #runs: Entities<RunMessages>

  constructor(system: ActorSystem, runs: Entities<RunMessages>) {
    this.#system = system
    this.#runs = this.entities = runs
  }

  /**
   * Starts a run, unless one with that id exists. Repeat the call if its outcome is unknown.
   *
   * @returns whether the run is new, once it is saved
   */
  async start(id: string, ...[input, options]: StartArguments<P>): Promise<boolean> {
    return this.#runs.get(id).ask('$start', { input: encode('the input', input), parent: null }, options)
  }

  /** Starts a run like `start`, and waits for its result. `timeoutMs` applies to each of the two. */
  async run(id: string, ...start: StartArguments<P>): Promise<Result<P>> {
    await this.start(id, ...start)
    return this.get(id).result(start[1])
  }

  /** The run with an id, which need not exist. @throws {KeyspaceLimitError} */
  get(id: string): WorkflowRun<P> {
    return new WorkflowRun(this.#system, this.#runs.get(id))
  }

  /** Yields the runs in the order of their ids, and loads none of them into memory. */
  async *list({
    status,
    ...range
  }: Omit<EntityListOptions, 'where'> & { readonly status?: RunStatus } = {}): AsyncGenerator<
    RunInfo,
    void,
    undefined
  > {
    checkOptions('list', { status }, { status: is.oneOf(...STATUSES) })
    for await (const { key, state } of this.#runs.list<RunState>({ ...range, ...(status && { where: { status } }) })) {
      const info = state === undefined ? null : infoOf(key, state)
      if (info !== null) yield info
    }
  }
}

/** A handle to one run, which works on any node. */
export class WorkflowRun<P extends WorkflowShape> {
  readonly #system: ActorSystem
  readonly #ref: EntityRef<RunMessages>

  constructor(system: ActorSystem, ref: EntityRef<RunMessages>) {
    this.#system = system
    this.#ref = ref
  }

  /**
   * Waits until the run has ended, by default without a time limit. A timeout or an abort does not affect the run.
   *
   * @returns rejects with a {@link WorkflowError} if the run has failed, was cancelled, is blocked or does not exist
   */
  async result(options: AskOptions = {}): Promise<Result<P>> {
    checkOptions('result', options, WAIT_OPTIONS)
    const { timeoutMs = Number.POSITIVE_INFINITY, signal } = options
    const untilMs = this.#system.clock.now() + timeoutMs
    for (let leftMs = Math.max(1, timeoutMs); leftMs > 0; leftMs = untilMs - this.#system.clock.now()) {
      const poll = { ...options, timeoutMs: Math.min(leftMs, 2 * POLL_MS) }
      const outcome = await this.#ref.ask('$outcome', undefined, poll).catch((error) => {
        signal?.throwIfAborted()
        // A move or an outage loses the poll, but not the run.
        const isLost = error instanceof AskError && (error.outcome === 'unknown' || error.reason === 'timeout')
        if (isLost && error.reason !== 'aborted') return null
        throw error
      })
      if (outcome?.status === 'completed') return decode(outcome.result) as Result<P>
      if (outcome !== null) throw this.#error(outcome.error ?? runError('not-found', 'no run has this id'))
    }
    throw this.#error(runError('timeout', 'it has not ended within timeoutMs, and continues'))
  }

  /** @returns null if no run has this id */
  status(options?: AskOptions): Promise<RunInfo | null> {
    return this.#ref.ask('$info', undefined, options)
  }

  /** Streams the `status`: the current one, and each later one, also after the end. The run stays in memory meanwhile. */
  follow(): Live<RunInfo | null> {
    return this.#ref.follow('$info')
  }

  /** The input, the steps, the signals and the undos, in the order of their start. */
  async history(options?: AskOptions): Promise<HistoryEntry[]> {
    const earlier: HistoryEntry[] = []
    let page = await this.#ref.ask('$history', undefined, options)
    for (; !Array.isArray(page); page = await this.#ref.ask('$history', page.next, options))
      earlier.push(...page.entries)
    return earlier.concat(page)
  }

  /**
   * Saves a signal, which waits for a `ctx.waitFor`. With an `id`, repeating the call has no second effect.
   *
   * @returns rejects with a {@link WorkflowError} if the run does not exist, has ended or is full
   */
  async signal<K extends SignalName<P>>(
    name: K,
    ...[payload, options]: [...payload: Payload<P, K>, options?: EntityAskOptions]
  ): Promise<void> {
    const { id, ...waiting } = (options ?? {}) as EntityAskOptions
    requireOptions('signal', { name, id }, { name: isName }, SIGNAL_OPTIONS)
    const signal = { name, payload: encode(`the signal "${name}"`, payload), id: id ?? null }
    const refusal = await this.#ref.ask('$signal', signal, waiting)
    if (refusal !== null) throw this.#error(refusal)
  }

  /** Stops the run, and undoes its steps. @returns false if it does not exist, has ended or is already undoing */
  async cancel(reason = 'the run was cancelled', options?: AskOptions): Promise<boolean> {
    checkOptions('cancel', { reason }, { reason: is.string })
    return this.#ref.ask('$cancel', reason, options)
  }

  /** Continues a failed, cancelled or blocked run, and returns true. Any other open run is only checked against the current code. */
  retry(options?: AskOptions): Promise<boolean> {
    return this.#ref.ask('$retry', undefined, options)
  }

  #error(error: RunError): WorkflowError {
    return new WorkflowError({ ...error, message: `run "${this.#ref.key}" of ${this.#ref.type}: ${error.message}` })
  }
}

/** Answers the dashboard with the timeline of the run `id`. Without an `id`, lists the first runs with a `status` and a `prefix`. */
async function inspect<P extends WorkflowShape>(
  system: ActorSystem,
  all: Workflows<P>,
  { id, status, prefix = '' }: Readonly<Record<string, string>>,
  timeoutMs: number,
): Promise<RunView | RunInfo[] | null> {
  if (id === undefined) {
    const runs: RunInfo[] = []
    const filter = status === undefined ? {} : { status: status as RunStatus }
    for await (const run of all.list({ ...filter, prefix, limit: SHOWN_RUNS, timeoutMs })) runs.push(run)
    return runs
  }
  const run = all.get(id)
  const [info, history] = await Promise.all([run.status({ timeoutMs }), run.history({ timeoutMs })])
  const entries = history
    .slice(-SHOWN_ENTRIES)
    .map((one) => ({ ...one, value: one.value === undefined ? undefined : copyState(one.value, {}, system.clock) }))
  return info && { ...info, entries, omitted: history.length - entries.length, nowMs: system.clock.wall() }
}
