import { type ActorSystem, type AskOptions, InvalidOptionError, type Payload } from '@troupe/core'
import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'
import { checkSystem, internalsOf, joinOnce, statusParts } from '@troupe/core/internal/operations'
import {
  type Entities,
  type EntitiesOptions,
  type EntityAskOptions,
  type EntityRef,
  entities,
  type Live,
} from '@troupe/data'
import { keyFor } from '@troupe/data/internal'
import { type EachOptions, each, type Progress } from '../bulk.ts'
import { withSchedules } from '../operations.ts'
import { isText, MAX_DELAY_MS, patientMs, STORAGE_OPTIONS, withoutDebounce } from '../options.ts'
import {
  type Overlap,
  SCHEDULE_ID,
  type Schedule,
  type ScheduleState,
  type ScheduleTimes,
  scheduleOf,
  timesOf,
} from '../schedule.ts'
import type { WorkflowsView } from '../views.ts'
import { pollUntilAnswered } from '../waiting.ts'
import { BulkCancel } from './bulk-cancel.ts'
import { type RunError, runError, WorkflowError } from './errors.ts'
import { decode, encode, type HistoryEntry } from './history.ts'
import { RunHost } from './host.ts'
import { listRuns, type RunFilter } from './listing.ts'
import { LostWaits } from './lost-waits.ts'
import {
  KEEP_MS,
  type RunInfo,
  type RunMessages,
  type RunStatus,
  SCHEDULE_PREFIX,
  type StartPlan,
  traced,
} from './messages.ts'
import { workflowsPart } from './operations.ts'
import { isName, type Program } from './replay.ts'
import { runEntity, watchRetention } from './run-entity.ts'
import type { Input, Result, SignalName, Workflow, WorkflowShape } from './workflow.ts'

/** Most runs are either busy, or wait for a long time. */
const IDLE_MS = 5_000
const isDeadline = is.number(1, MAX_DELAY_MS)
const GROUP = { group: isText(120) }
const OWN_OPTIONS = {
  keepMs: is.number(1_000, Number.POSITIVE_INFINITY),
  concurrency: is.integer(1),
  runConcurrency: is.integer(1),
  groupConcurrency: is.integer(1),
  deadlineMs: isDeadline,
  name: is.string,
}
const PLAN = {
  ...GROUP,
  delayMs: is.number(0, MAX_DELAY_MS),
  at: is.number(0, 8.64e15),
  replace: is.boolean,
  debounceMs: is.number(0, MAX_DELAY_MS),
  maxWaitMs: is.number(0, MAX_DELAY_MS),
  deadlineMs: isDeadline,
}
const SIGNAL_OPTIONS = { id: isText(128) }
const WAIT_OPTIONS = {
  timeoutMs: is.number(0, Number.POSITIVE_INFINITY),
  signal: is.objectWith('an AbortSignal', 'addEventListener'),
} as const

type StartArguments<P extends WorkflowShape, Options> = [...input: Payload<P, 'run'>, options?: Options | undefined]

export interface StartOptions extends AskOptions {
  /** The runs of a group begin in the order of their starts, by default one at a time. 1 to 120 characters. */
  readonly group?: string | undefined
  /** The run begins no earlier than this long after its start. Default 0. */
  readonly delayMs?: number | undefined
  /** The earliest time to begin, instead of `delayMs`: a date, or ms since 1970. */
  readonly at?: Date | number | undefined
  /** Replaces the run with the same id, instead of counting as a duplicate. A run that has begun ends first. Default false. */
  readonly replace?: boolean | undefined
  /** The run begins when it has not been started again for this long. It stands for `delayMs` with `replace`. */
  readonly debounceMs?: number | undefined
  /** With `debounceMs`: the run begins at the latest this long after the first of the starts that it replaces. Default: no limit. */
  readonly maxWaitMs?: number | undefined
  /** The run is cancelled if it has not ended this long after its delay. Waits for a slot do not count. Default: that of the workflow. */
  readonly deadlineMs?: number | undefined
}

interface RetryOptions extends AskOptions {
  /** A call to repeat, with the steps behind it. An open run first undoes those steps, and no others. */
  readonly from?: string | undefined
  /** After a rollback, gives the run the node's `version`, and skips the undos of added steps that the code lacks. Default false. */
  readonly downgrade?: boolean | undefined
}

/** The options of `entities` apply, but `idleMs` defaults to 5,000. */
export interface WorkflowsOptions extends EntitiesOptions {
  /** The time after its end at which a run is removed, at least 1,000. A change also applies to the runs that have ended. Default 7 days, but failed runs then stay. */
  readonly keepMs?: number
  /** Each node runs at most this many attempts of steps and undos concurrently. Default: no limit. */
  readonly concurrency?: number
  /** The maximum number of open runs in the cluster. Further ones wait in the order of their starts. Default: no limit. */
  readonly runConcurrency?: number
  /** The same for each `group`. Default 1. */
  readonly groupConcurrency?: number
  /** The default `deadlineMs` of all runs. Default: none. */
  readonly deadlineMs?: number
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
  checkSystem('workflows', system)
  requireOptions('workflows', { definition }, { definition: is.objectWith('the result of workflow(...)', 'code') })
  checkOptions('workflows', options, { ...OWN_OPTIONS, ...STORAGE_OPTIONS })
  const {
    keepMs = KEEP_MS,
    concurrency = Number.POSITIVE_INFINITY,
    runConcurrency = Number.POSITIVE_INFINITY,
    groupConcurrency = 1,
    deadlineMs = Number.POSITIVE_INFINITY,
    idleMs = IDLE_MS,
    ...storage
  } = options
  const { id, version, startVersion = version, attributes = {} } = definition
  const program = { version, startVersion, code: definition.code as Program['code'], attributes }
  const retention = { keepMs, keepsFailed: options.keepMs === undefined }
  const settings = { id, ...program, ...retention, concurrency, runConcurrency, groupConcurrency, deadlineMs }
  const { all } = joinOnce(
    system,
    `workflows ${options.name ?? id} ${id}`,
    () => join<P>(new RunHost(system, settings), { ...storage, idleMs }),
    ({ host, lostWaits }) => {
      host.reload(program)
      lostWaits?.codeChanged()
      // This restarts the runs, which replay with the new code.
      entities(system, runEntity(host), storage)
    },
  )
  return all
}

function join<P extends WorkflowShape>(
  host: RunHost,
  options: EntitiesOptions,
): { readonly host: RunHost; readonly all: Workflows<P>; readonly lostWaits: LostWaits | null } {
  const { system } = host
  const runs = entities(system, runEntity(host), options)
  host.runs = runs
  if (options.runsEntities !== false) watchRetention(host)
  const all = new Workflows<P>(host)
  system.extension(statusParts).add({
    kind: 'workflows',
    name: runs.name,
    read: (): WorkflowsView => ({ ...host.counts }),
    ...withSchedules(system, all, workflowsPart(host, all as never)),
  })
  return { host, all, lostWaits: options.runsEntities === false ? null : new LostWaits(host) }
}

/** The runs of one workflow. */
export class Workflows<P extends WorkflowShape> {
  readonly #host: RunHost
  readonly #system: ActorSystem
  /** The entities that store the runs, for `status`, `drain` and `undrain`. */
  readonly entities: Pick<Entities<unknown>, 'name' | 'status' | 'drain' | 'undrain'>
  readonly #runs: Entities<RunMessages>

  constructor(host: RunHost) {
    this.#host = host
    this.#system = host.system
    this.#runs = this.entities = host.runs
  }

  /**
   * Starts a run, unless one with that id exists. Repeat the call if its outcome is unknown.
   *
   * @returns whether the run is new, once it is saved. Rejects with an `AskError` if that run has another input
   */
  async start(id: string, ...[input, options]: StartArguments<P, StartOptions>): Promise<boolean> {
    const { plan, waiting } = planOf(options as StartOptions | undefined)
    const run = this.#runs.get(id)
    const bytes = encode('the input', input)
    const trace = traced(internalsOf(this.#host.system).tracing?.save(`step ${this.#host.settings.id}`))
    if (plan === null && this.#host.settings.runConcurrency === Number.POSITIVE_INFINITY)
      return run.ask('$start', { input: bytes, parent: null, ...trace }, waiting)
    const started = await run.ask('$startPlanned', { input: bytes, plan: plan ?? {}, ...trace }, waiting)
    // The run has sent the same request, but that of the caller's next run could overtake it.
    if (started.slot !== null)
      await this.#runs
        .get(started.slot.semaphore)
        .ask('$acquire', started.slot, waiting)
        .catch((error) => this.#system.log.debug(`run "${id}" is saved, but may lose its place in line`, error))
    return started.isNew
  }

  /** Starts a run like `start`, and waits for its result. `timeoutMs` applies to each of the two. */
  async run(
    id: string,
    ...start: StartArguments<P, Omit<StartOptions, 'replace' | 'debounceMs' | 'maxWaitMs'>>
  ): Promise<Result<P>> {
    const { plan, waiting } = planOf(start[1] as StartOptions | undefined)
    if (plan?.replace === true)
      throw new InvalidOptionError(
        'run',
        'replace',
        'left out, because the result could be that of the replaced run',
        true,
      )
    await this.start(id, ...start)
    return this.get(id).result(waiting)
  }

  /** The run with an id, which need not exist. @throws {KeyspaceLimitError} */
  get(id: string): WorkflowRun<P> {
    return new WorkflowRun(this.#system, this.#runs.get(id))
  }

  /** Yields the runs, by default in the order of their ids, and loads none of them into memory. */
  list(filter: RunFilter = {}): AsyncGenerator<RunInfo, void, undefined> {
    return listRuns(this.#host, filter)
  }

  /** Counts the runs by status. It reads each of them, so pass a `status` if only one matters. */
  async counts(filter?: RunFilter): Promise<Record<RunStatus, number>> {
    const counts = { running: 0, undoing: 0, blocked: 0, completed: 0, failed: 0, cancelled: 0 }
    for await (const { status } of this.list(filter)) counts[status]++
    return counts
  }

  /**
   * Calls an action for each run that matches, at a limited rate. Runs that hold a slot come last, so a cancel begins no waiting run.
   *
   * ```ts
   * await checkouts.each({ status: 'failed', error: 'timeout' }, (run) => run.retry())
   * ```
   */
  each(filter: RunFilter, action: (run: WorkflowRun<P>) => unknown, options?: EachOptions): Promise<Progress> {
    requireOptions('each', { action }, { action: is.function })
    const isLimited = this.#host.settings.runConcurrency !== Number.POSITIVE_INFINITY
    const holdsSlot = ({ endedMs, waitsFor, group }: RunInfo): boolean =>
      endedMs === null && waitsFor === undefined && (isLimited || group !== undefined)
    const bulk = new BulkCancel(this.#host, options?.perSecond)
    const act = ({ id }: RunInfo): unknown => {
      bulk.renew()
      return action(new WorkflowRun(this.#system, this.#runs.get(id), () => bulk.begin()))
    }
    return each(this.#system, this.list(filter), act, options, (run) => Number(holdsSlot(run))).finally(() =>
      bulk.end(),
    )
  }

  /** Starts a run at each time of a cron pattern or an interval. It replaces the schedule with the same id, which has 1 to 100 characters. */
  async schedule(
    id: string,
    input: Input<P>,
    options: ScheduleTimes & Overlap & Pick<StartOptions, 'group'>,
  ): Promise<void> {
    const times = timesOf(options, GROUP)
    const { group } = options
    const schedule = { ...times, job: encode('the input', input), ...(group !== undefined && { group }) }
    const expected = await this.#scheduleOf(id).ask('$schedule', schedule, { timeoutMs: patientMs(this.#system) })
    if (expected !== null) throw new InvalidOptionError('schedule', 'cron', expected, schedule.cron)
  }

  /** Deletes a schedule, but not the runs that it has started. @returns whether there was one */
  async unschedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('$unschedule')
  }

  /** A paused schedule starts no run, also after a restart or another `schedule`. @returns false if it is missing or paused already */
  async pauseSchedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('$pauseSchedule', true)
  }

  /** Continues a paused schedule at its next time. @returns false if it is missing or not paused */
  async resumeSchedule(id: string): Promise<boolean> {
    return this.#scheduleOf(id).ask('$pauseSchedule', false)
  }

  #scheduleOf(id: string): EntityRef<RunMessages> {
    requireOptions('schedule', { id }, SCHEDULE_ID)
    return this.#runs.get(SCHEDULE_PREFIX + id)
  }

  /** Yields the schedules, in the order of their ids. */
  async *schedules(): AsyncGenerator<Schedule> {
    for await (const { key, state } of this.#runs.list<ScheduleState<unknown>>(SCHEDULE_PREFIX))
      yield scheduleOf(key.slice(SCHEDULE_PREFIX.length), state)
  }
}

/** Separates the options of a start from those of its request. @returns a `plan` of null if there are none */
function planOf(options: StartOptions | undefined): {
  readonly plan: StartPlan | null
  readonly waiting: AskOptions | undefined
} {
  if (typeof options !== 'object' || options === null) return { plan: null, waiting: options }
  const { group, delayMs, at, replace, debounceMs, maxWaitMs, deadlineMs, ...waiting } = options
  const plan = {
    group,
    delayMs,
    at: at instanceof Date ? at.getTime() : at,
    replace,
    debounceMs,
    maxWaitMs,
    deadlineMs,
  }
  checkOptions('start', plan, PLAN)
  if (at !== undefined && delayMs !== undefined)
    throw new InvalidOptionError('start', 'at', 'left out if you pass "delayMs"', at)
  return {
    plan: Object.values(plan).some((value) => value !== undefined) ? withoutDebounce('start', plan) : null,
    waiting,
  }
}

/** A handle to one run, which works on any node. */
export class WorkflowRun<P extends WorkflowShape> {
  readonly #system: ActorSystem
  readonly #ref: EntityRef<RunMessages>
  readonly #beforeCancel: (() => Promise<void>) | undefined

  constructor(system: ActorSystem, ref: EntityRef<RunMessages>, beforeCancel?: () => Promise<void>) {
    this.#beforeCancel = beforeCancel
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
    const outcome = await pollUntilAnswered(this.#system, options, (poll) => this.#ref.ask('$outcome', undefined, poll))
    if (outcome === null) throw this.#error(runError('timeout', 'it has not ended within timeoutMs, and continues'))
    if (outcome.status === 'completed') return decode(outcome.result) as Result<P>
    throw this.#error(outcome.error ?? runError('not-found', 'no run has this id'))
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
   * Saves a signal, which waits for a `ctx.waitFor`. With an `id`, repeating the call has no second effect, and another payload
   * is refused with an `AskError`.
   *
   * @returns rejects with a {@link WorkflowError} if the run does not exist, has ended or is full
   */
  async signal<K extends SignalName<P>>(
    name: K,
    ...[payload, options]: [...payload: Payload<P, K>, options?: EntityAskOptions]
  ): Promise<void> {
    const { id, ...waiting } = (options ?? {}) as EntityAskOptions
    requireOptions('signal', { name, id }, { name: isName }, SIGNAL_OPTIONS)
    const signal = { name, payload: encode(`the signal "${name}"`, payload), id: keyFor(id) ?? null }
    const refusal = await this.#ref.ask('$signal', signal, waiting)
    if (refusal !== null) throw this.#error(refusal)
  }

  /** Stops the run, and undoes its steps. @returns false if it does not exist, has ended or is already undoing */
  async cancel(reason = 'the run was cancelled', options?: AskOptions): Promise<boolean> {
    checkOptions('cancel', { reason }, { reason: is.string })
    if (this.#beforeCancel !== undefined) await this.#beforeCancel()
    return this.#ref.ask('$cancel', reason, options)
  }

  /** Ends the run and its children immediately as `cancelled`, and undoes nothing. It cannot be retried. @returns false unless it was open */
  async terminate(reason = 'the run was terminated', options?: AskOptions): Promise<boolean> {
    checkOptions('terminate', { reason }, { reason: is.string })
    if (this.#beforeCancel !== undefined) await this.#beforeCancel()
    return this.#ref.ask('$terminate', reason, options)
  }

  /** Deletes a run that has ended, and frees its id. @returns whether there was one */
  remove(options?: AskOptions): Promise<boolean> {
    return this.#ref.ask('$remove', undefined, options)
  }

  /**
   * Continues a failed, cancelled or blocked run, or repeats a failing step now. Any other open run is only checked against the current
   * code.
   *
   * @returns false if there was nothing to repeat, or if the run is a child that its parent has undone
   */
  async retry(options: RetryOptions = {}): Promise<boolean> {
    const { from, downgrade, ...waiting } = options
    checkOptions('retry', { from, downgrade }, { from: isName, downgrade: is.boolean })
    if (from !== undefined && downgrade === true)
      throw new InvalidOptionError('retry', 'from', 'left out until the run is downgraded', from)
    const answer = await (from === undefined
      ? this.#ref.ask(downgrade === true ? '$downgrade' : '$retry', undefined, waiting)
      : this.#ref.ask('$retryFrom', from, waiting))
    if (typeof answer !== 'boolean') throw this.#error(answer)
    return answer
  }

  #error(error: RunError): WorkflowError {
    return new WorkflowError({ ...error, message: `run "${this.#ref.key}" of ${this.#ref.type}: ${error.message}` })
  }
}
