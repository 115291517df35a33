import {
  type ActorSystem,
  AskError,
  type AskOptions,
  checkOptions,
  InvalidOptionError,
  is,
  type Payload,
  requireOptions,
} from '@troupe/core'
import { joinOnce, statusParts } from '@troupe/core/internal'
import {
  type Entities,
  type EntitiesOptions,
  type EntityAskOptions,
  type EntityListOptions,
  type EntityRef,
  entities,
  type Live,
} from '@troupe/data'
import { type EachOptions, each, type Progress } from '../bulk.ts'
import { isText, patientMs, STORAGE_OPTIONS } from '../options.ts'
import {
  SCHEDULE_ID,
  type Schedule,
  type ScheduleTimes,
  type StoredSchedule,
  scheduleOf,
  timesOf,
} from '../schedule.ts'
import type { WorkflowsView } from '../views.ts'
import { type RunError, runError, WorkflowError } from './errors.ts'
import { decode, encode, type HistoryEntry } from './history.ts'
import { RunHost } from './host.ts'
import {
  infoOf,
  KEEP_MS,
  POLL_MS,
  type RunInfo,
  type RunMessages,
  type RunState,
  type RunStatus,
  SCHEDULE_PREFIX,
  STATUSES,
} from './messages.ts'
import { workflowsPart } from './operations.ts'
import { isName, type Program } from './replay.ts'
import { runEntity, watchRetention } from './run-entity.ts'
import type { Input, Result, SignalName, Workflow, WorkflowShape } from './workflow.ts'

/** Most runs are either busy, or wait for a long time. */
const IDLE_MS = 5_000
const OWN_OPTIONS = { keepMs: is.number(1_000, Number.POSITIVE_INFINITY), concurrency: is.integer(1), name: is.string }
const FILTER = {
  status: is.oneOf(...STATUSES),
  sinceMs: is.number(0, Number.POSITIVE_INFINITY),
  untilMs: is.number(0, Number.POSITIVE_INFINITY),
  error: is.string,
  version: is.integer(1),
  limit: is.integer(0),
} as const
const SIGNAL_OPTIONS = { id: isText(128) }
const WAIT_OPTIONS = {
  timeoutMs: is.number(0, Number.POSITIVE_INFINITY),
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
} as const

type StartArguments<P extends WorkflowShape> = [...input: Payload<P, 'run'>, options?: AskOptions | undefined]

/** The options of `entities` apply, but `idleMs` defaults to 5,000. */
export interface WorkflowsOptions extends EntitiesOptions {
  /** The time after its end at which a run is removed, at least 1,000. A change also applies to the runs that have ended. Default 7 days. */
  readonly keepMs?: number
  /** Each node runs at most this many attempts of steps and undos concurrently. Default: no limit. */
  readonly concurrency?: number
}

/** Selects the runs that meet all conditions. `prefix`, `start` and `end` apply to their ids. */
export interface RunFilter extends Omit<EntityListOptions, 'where'> {
  readonly status?: RunStatus | undefined
  /** The run has started at or after `sinceMs`, and before `untilMs`. Both are in ms since 1970. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  /** A part of the message of its error. */
  readonly error?: string | undefined
  readonly version?: number | undefined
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
  checkOptions('workflows', options, { ...OWN_OPTIONS, ...STORAGE_OPTIONS })
  const { keepMs = KEEP_MS, concurrency = Number.POSITIVE_INFINITY, idleMs = IDLE_MS, ...storage } = options
  const { id, version, blockOnBugs = false } = definition
  const code = definition.code as Program['code']
  const { all } = joinOnce(
    system,
    `workflows ${options.name ?? id} ${id}`,
    () => join<P>(new RunHost(system, { id, version, code, blockOnBugs, keepMs, concurrency }), { ...storage, idleMs }),
    ({ host }) => {
      host.settings = { ...host.settings, version, code, blockOnBugs }
      // This restarts the runs, which replay with the new code.
      entities(system, runEntity(host), storage)
    },
  )
  return all
}

function join<P extends WorkflowShape>(
  host: RunHost,
  options: EntitiesOptions,
): { readonly host: RunHost; readonly all: Workflows<P> } {
  const { system } = host
  const runs = entities(system, runEntity(host), options)
  host.runs = runs
  if (options.runsEntities !== false) watchRetention(host)
  const all = new Workflows<P>(system, runs)
  system.extension(statusParts).add({
    kind: 'workflows',
    name: runs.name,
    read: (): WorkflowsView => ({ ...host.counts }),
    ...workflowsPart(system, all as never),
  })
  return { host, all }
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
  async *list(filter: RunFilter = {}): AsyncGenerator<RunInfo, void, undefined> {
    const { status, sinceMs, untilMs, error, version, limit, ...range } = filter
    checkOptions('list', { status, sinceMs, untilMs, error, version, limit }, FILTER)
    const matches = (run: RunInfo): boolean =>
      run.startedMs >= (sinceMs ?? 0) &&
      run.startedMs < (untilMs ?? Number.POSITIVE_INFINITY) &&
      run.version === (version ?? run.version) &&
      (error === undefined || run.error?.message.includes(error) === true)
    let left = limit ?? Number.POSITIVE_INFINITY
    if (left === 0) return
    for await (const { key, state } of this.#runs.list<RunState>({ ...range, ...(status && { where: { status } }) })) {
      const run = state === undefined ? null : infoOf(key, state)
      if (run === null || !matches(run)) continue
      yield run
      if (--left === 0) return
    }
  }

  /** Counts the runs by status. It reads each of them, so pass a `status` if only one matters. */
  async counts(filter?: RunFilter): Promise<Record<RunStatus, number>> {
    const counts = { running: 0, undoing: 0, blocked: 0, completed: 0, failed: 0, cancelled: 0 }
    for await (const { status } of this.list(filter)) counts[status]++
    return counts
  }

  /**
   * Calls an action for each run that matches, at a limited rate.
   *
   * ```ts
   * await checkouts.each({ status: 'failed', error: 'timeout' }, (run) => run.retry())
   * ```
   */
  each(filter: RunFilter, action: (run: WorkflowRun<P>) => unknown, options?: EachOptions): Promise<Progress> {
    requireOptions('each', { action }, { action: is.function })
    return each(this.#system, this.list(filter), ({ id }) => action(this.get(id)), options)
  }

  /** Starts a run at each time of a cron pattern or an interval. It replaces the schedule with the same id, which has 1 to 100 characters. */
  async schedule(id: string, input: Input<P>, options: ScheduleTimes): Promise<void> {
    const schedule = { ...timesOf(options, {}), job: encode('the input', input) }
    const expected = await this.#scheduleOf(id).ask('$schedule', schedule, { timeoutMs: patientMs(this.#system) })
    if (expected !== null) throw new InvalidOptionError('schedule', 'cron', expected, schedule.cron)
  }

  /** Deletes a schedule, but not the runs that it has started. @returns whether there was one */
  async unschedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('$unschedule')
  }

  #scheduleOf(id: string): EntityRef<RunMessages> {
    requireOptions('schedule', { id }, SCHEDULE_ID)
    return this.#runs.get(SCHEDULE_PREFIX + id)
  }

  /** Yields the schedules, in the order of their ids. */
  async *schedules(): AsyncGenerator<Schedule> {
    for await (const { key, state } of this.#runs.list<{ schedule: StoredSchedule<unknown> }>(SCHEDULE_PREFIX))
      yield scheduleOf(key.slice(SCHEDULE_PREFIX.length), state.schedule)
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

  /** Yields the published values after a key, each once and in order, until the run has ended. The run stays in memory meanwhile. */
  async *output(after = 0): AsyncGenerator<{ readonly key: number; readonly value: unknown }, void, undefined> {
    let last = after
    for await (const { key, value } of this.#ref.stream('$output', after)) {
      if (value === null) break
      last = key
      yield { key, value: decode(value) }
    }
    if (last === after && (await this.status()) === null) throw this.#error(runError('not-found', 'no run has this id'))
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

  /** Ends the run and its children immediately as `cancelled`, and undoes nothing. It cannot be retried. @returns false unless it was open */
  async terminate(reason = 'the run was terminated', options?: AskOptions): Promise<boolean> {
    checkOptions('terminate', { reason }, { reason: is.string })
    return this.#ref.ask('$terminate', reason, options)
  }

  /** Deletes a run that has ended, and frees its id. @returns whether there was one */
  remove(options?: AskOptions): Promise<boolean> {
    return this.#ref.ask('$remove', undefined, options)
  }

  /**
   * Continues a failed, cancelled or blocked run, and returns true. Any other open run is only checked against the current code.
   *
   * @param options `from` names a further call that a failed or cancelled run repeats
   */
  async retry(options: AskOptions & { readonly from?: string | undefined } = {}): Promise<boolean> {
    const { from, ...waiting } = options
    checkOptions('retry', { from }, { from: isName })
    if (from === undefined) return this.#ref.ask('$retry', undefined, waiting)
    const answer = await this.#ref.ask('$retryFrom', from, waiting)
    if (typeof answer !== 'boolean') throw this.#error(answer)
    return answer
  }

  #error(error: RunError): WorkflowError {
    return new WorkflowError({ ...error, message: `run "${this.#ref.key}" of ${this.#ref.type}: ${error.message}` })
  }
}
