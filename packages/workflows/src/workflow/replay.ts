import { type ActorSystem, extension, InvalidOptionError } from '@troupe/core'
import { checkOptions, is, type OptionCheck, requireOptions, toError } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import { checkBackoff, isText } from '../options.ts'
import { isFinal, type RunError, runError, thrownError, WorkflowError } from './errors.ts'
import { awaits, type Entry, encode, type History } from './history.ts'
import { encodePublished } from './output.ts'
import { placeholders, QuietPromise, QuietScope } from './placeholder.ts'
import type { StepFields, StepOptions, WaitOptions, WorkflowContext } from './workflow.ts'

const MAX_MS = Number.MAX_SAFE_INTEGER
/** A rehearsal gives up after this many added steps in a row, because a loop may wait for their results. */
const MAX_REHEARSED = 100
/** A replay passes at most this many saved results to the code before timers and sockets get a turn. */
const RESULTS_PER_WINDOW = 200
const MAX_NAME = 80
const MAX_CHOICES = 16
const BUGS = [TypeError, ReferenceError, RangeError, SyntaxError] as const
const CALL_OPTIONS = { added: is.boolean } as const

export const isName: OptionCheck = isText(MAX_NAME)

const WAIT_OPTIONS = { timeoutMs: is.number(0, MAX_MS), name: is.string, ...CALL_OPTIONS } as const

const STEP_OPTIONS = {
  attempts: (value: unknown) => (value === Number.POSITIVE_INFINITY ? null : is.integer(1)(value)),
  backoff: is.object,
  timeoutMs: is.number(1, Number.POSITIVE_INFINITY),
  retryIf: is.function,
  undo: is.function,
  formerly: isName,
  ...CALL_OPTIONS,
} as const

/** Two consecutive yields. Only promise reactions run between them, so no timer or I/O callback can wake a step there. */
interface Window {
  readonly opened: Promise<void>
  readonly closed: Promise<unknown>
}

const windows = /* @__PURE__ */ extension('workflow-windows', () => ({ next: null as Window | null }))

/** The arguments of an operation of the context. */
interface Operation {
  readonly kind: 'step' | 'sleep' | 'wait' | 'child'
  readonly target: string | null
  readonly options: StepOptions<never>
  readonly work?: (step: StepFields) => unknown
  /** The end of a sleep or a wait. */
  readonly time?: number | Date | undefined
  /** The signals of a wait that was given a list of them. */
  readonly choices?: readonly string[] | undefined
  input?: Uint8Array
}

export interface Call extends Operation {
  readonly name: string
  /** The highest `order` that the code had seen. */
  readonly after: number
  readonly resolve: (value: unknown) => void
  readonly reject: (error: Error) => void
}

/** The code of a workflow, bound to one run. */
export interface Program {
  readonly system: ActorSystem
  readonly key: string
  readonly version: number
  /** See `RunState`. */
  readonly hasLeftovers: boolean
  readonly code: (context: WorkflowContext<never>, input: never) => unknown
}

/**
 * The kind of an error that has ended the function.
 * - `final`: a `FinalError`, or the failure of a call.
 * - `undeclared`: any error that is none of the others.
 * - `bug`: an error that JavaScript throws for a mistake, an invalid call of `ctx`, or a limit.
 * - `regression`: any error at a place that the run has already passed.
 * - `stray`: the function awaits something other than a call of `ctx`.
 */
export type Fault = 'final' | 'undeclared' | 'bug' | 'regression' | 'stray'

export type Ending =
  | { readonly result: Uint8Array }
  /** The input for `continueAsNew`. */
  | { readonly next: Uint8Array }
  | { readonly error: RunError; readonly fault: Fault }

interface ReplayOptions {
  /** See `RunState`. */
  readonly passed: number
  /** The code does not get the results of these entries. */
  readonly withheld?: ReadonlySet<Entry>
  /** Called if the function ends while the replay is not running it. */
  readonly onStrayEnd?: () => void
  /** Gets each call first. @returns true to keep it from the history */
  readonly intercept?: (call: Call) => boolean
}

/**
 * Runs the code of a workflow against its history, and has no effects. A call is matched with its entry by name. The code gets one
 * result at a time, in the order in which the entries ended, so a race has the same winner in every replay.
 */
export class Replay {
  /** By name, in the order of the calls. */
  readonly calls: Map<string, Call> = new Map()
  /** The calls without an entry. */
  readonly fresh: Set<Call> = new Set()
  /** The sleeps and waits among them. */
  readonly freshTimers: Set<Call> = new Set()
  /** The calls that have failed after the function had ended. An error that the code does not handle would end the process. */
  readonly failedAfterEnd: Set<Call> = new Set()
  /** The waits that took a signal to no visible effect, after the code had continued without them. They may have lost a race. */
  readonly overtakenWaits: Set<Entry> = new Set()
  /** The values that the code has published since the place that the run had passed. */
  readonly published: Uint8Array[] = []
  /** Null while the code runs. */
  outcome: Ending | null = null
  /** The highest `order` that the code had seen when it ended. */
  endedAfter: number | null = null
  thrown: Error | undefined
  /**
   * It has to be repeated: a wait has had to give its signal back, or it has taken a new call for a renamed one. The history then no
   * longer offers that name.
   */
  isOutdated = false
  readonly #options: ReplayOptions
  readonly #program: Program
  readonly #history: History
  /** The entries that the code has not called. */
  readonly #missing: Set<Entry>
  /** The ended entries whose results the code has not received, the earliest last. */
  readonly #ready: Entry[] = []
  /** The fresh and late calls that have no result yet. Only their results can lead the code to the missing entries. */
  readonly #added = new Set<Call>()
  /** The highest `order` that the code has received. */
  #seen = 0
  /** The same without late entries, which the code receives out of order. */
  #reached = 0
  /** The value of `#seen` at the code's latest call. */
  #actedAfter = 0
  #lastDelivered: Entry | undefined
  /** Whether the code runs at a place that the run has already passed. */
  #isPassed: boolean
  #nowMs: number
  #isStarted = false
  /** Whether the workflow function is running. At any other time, a call comes from a step or a timer. */
  #isRunning = false
  #isRehearsal = false
  /** Null unless this replay is a rehearsal, or the code may run after the function's end. */
  #quiet: QuietScope | null
  /** The calls of the last rehearsal that reached all entries. */
  #rehearsed: ReadonlyMap<string, Call> | null = null
  /** The former names by which the code has called entries, by their saved names. */
  readonly #calledFormerly = new Map<string, string>()
  /** An entry that the code has called as another kind. */
  #conflict: Entry | undefined

  constructor(program: Program, history: History, options: ReplayOptions) {
    this.#options = options
    this.#isPassed = options.passed >= 0
    this.#nowMs = history.entries.get(1)!.endedMs!
    this.#program = program
    this.#quiet = program.hasLeftovers ? new QuietScope() : null
    this.#history = history
    this.#missing = new Set(history.calls.values())
  }

  /** Runs the code until it has ended, or waits only for calls without a result. */
  async advance(): Promise<void> {
    if (this.isOutdated) return
    if (!this.#isStarted) await this.#resume(() => void this.#run())
    for (let entry = this.#next(); entry !== undefined; entry = this.#next()) {
      const ended = entry
      await this.#resume(() => this.#deliver(ended))
    }
  }

  /** Calls `wake`, and lets the code run until all its promise reactions are done, however long their chains are. */
  async #resume(wake: () => void): Promise<void> {
    const { opened, closed } = nextWindow(this.#program.system)
    await opened
    this.#isRunning = true
    this.#quiet?.open()
    try {
      if (this.#quiet === null) wake()
      else this.#quiet.run(wake)
      if (!this.#isRehearsal && this.#missing.size + this.#ready.length > 0) await this.#deliverSaved()
      await closed
    } finally {
      this.#quiet?.close()
    }
    this.#isRunning = false
    if (this.outcome !== null) this.endedAfter ??= this.#seen
  }

  /** Passes further results in the same window, if the host can tell when the reactions to each are done. */
  async #deliverSaved(): Promise<void> {
    const { afterReactions } = internalsOf(this.#program.system).runtime.scheduler
    if (afterReactions === undefined) return
    for (let count = 0; count < RESULTS_PER_WINDOW; count++) {
      await new Promise<void>(afterReactions)
      const entry = this.outcome === null ? this.#next() : undefined
      if (entry === undefined) return
      this.#deliver(entry)
    }
  }

  #deliver(entry: Entry): void {
    const call = this.calls.get(entry.name)!
    this.#added.delete(call)
    this.#seen = Math.max(this.#seen, entry.order)
    if (!entry.isLate) {
      this.#reached = Math.max(this.#reached, entry.order)
      this.#nowMs = Math.max(this.#nowMs, entry.endedMs!)
    }
    this.#isPassed = (entry.isLate ? entry.order : this.#reached) <= this.#options.passed
    this.#lastDelivered = entry
    if (entry.signal !== null && call.after < this.#actedAfter) this.overtakenWaits.add(entry)
    if (entry.status !== 'failed') call.resolve(this.#history.resultOf(entry, call.choices !== undefined))
    else if (this.#hasSucceeded && !this.#isRehearsal) this.failedAfterEnd.add(call)
    else call.reject(new WorkflowError(entry.error!))
  }

  /** Gives the code the errors of `failedAfterEnd`. */
  async deliverFailures(): Promise<void> {
    for (const call of this.failedAfterEnd) {
      this.failedAfterEnd.delete(call)
      await this.#resume(() => call.reject(new WorkflowError(this.#history.calls.get(call.name)!.error!)))
    }
  }

  /** The errors that the code has not handled. Without a `QuietScope`, the first one ends the process. */
  get unhandled(): readonly unknown[] {
    return this.#quiet?.unhandled ?? []
  }

  get #hasSucceeded(): boolean {
    return this.outcome !== null && !('error' in this.outcome)
  }

  /** Notes that the latest result has had an effect. */
  #acted(): void {
    this.#actedAfter = this.#seen
    if (this.overtakenWaits.size > 0) this.overtakenWaits.delete(this.#lastDelivered!)
  }

  /**
   * Takes the earliest result. If the code has not yet called an entry that ended even earlier, the added calls in front of that entry
   * get their results first.
   */
  #next(): Entry | undefined {
    const next = this.#ready.at(-1)
    if (next === undefined || next.isLate || this.#added.size === 0) return this.#ready.pop()
    for (const missing of this.#missing) {
      const { after, order } = missing
      if (after >= next.order) break
      if (!this.#isExpected(missing) || order === 0 || order > next.order) continue
      const late = this.#ready.findLastIndex((entry) => entry.isLate)
      return late === -1 ? undefined : this.#ready.splice(late, 1)[0]
    }
    return this.#ready.pop()
  }

  async #run(): Promise<void> {
    this.#isStarted = true
    try {
      const input = this.#history.resultOf(this.#history.entries.get(1)!)
      const result = await this.#program.code(this.#context(), input as never)
      this.#guarded('', null, () => {
        this.outcome ??= { result: encode('the result', result) }
      })
    } catch (error) {
      this.thrown = toError(error)
      if (this.#isRunning) this.#threw(thrownError(error), this.#faultOf(error))
      else this.failAsStray()
    }
    if (!this.#isRunning) this.#options.onStrayEnd?.()
  }

  #faultOf(thrown: unknown): Fault {
    const isBug =
      thrown instanceof WorkflowError
        ? thrown.reason === 'limit' && this.#history.calls.get(thrown.step!)?.kind === 'step'
        : BUGS.some((type) => thrown instanceof type)
    if (isBug) return 'bug'
    return isFinal(thrown) ? 'final' : 'undeclared'
  }

  #threw(error: RunError, fault: Fault): void {
    // After a retry, the run has also passed the places in front of the calls that it has kept.
    const isBeforeKept = fault === 'bug' && [...this.#missing].some(({ isLate, isAdded }) => !isLate && !isAdded)
    // A branch that the function has not awaited may make an invalid call after its end.
    if (this.#hasSucceeded) this.outcome = null
    this.fail(error, this.#isPassed || isBeforeKept ? 'regression' : fault)
  }

  /** Ends the code if `work` throws, because the code has passed something invalid. */
  #guarded(prefix: string, name: string | null, work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#threw(thrownError(error, prefix, name), 'bug')
    }
  }

  /** Ends the code with an error that it cannot catch. */
  fail(error: RunError, fault: Fault): void {
    this.outcome ??= { error, fault }
  }

  failAsStray(): void {
    const message = 'the workflow awaits something other than a step; move that work into ctx.step'
    this.fail(runError('failed', message), 'stray')
  }

  /** Called when a call has got its entry, or has lost a race. */
  drop(call: Call): void {
    this.fresh.delete(call)
    this.freshTimers.delete(call)
    if (call.kind === 'wait') for (const wait of this.rivalsOf(call)) this.overtakenWaits.delete(wait)
  }

  /** The overtaken waits that have taken a signal which this wait would take. */
  rivalsOf(call: Call): readonly Entry[] {
    return [...this.overtakenWaits].filter(({ signal }) => awaits(call, this.#history.entries.get(signal!)!.name))
  }

  /** Queues the result of an entry that has ended, if the code has called it. */
  ended(entry: Entry): void {
    if (entry.kind === 'undo' || entry.phase === 'stopping' || this.#missing.has(entry)) return
    if (this.#options.withheld?.has(entry) === true) return
    // A binary search, because the replay of parallel steps queues thousands of results at once.
    let low = 0
    let high = this.#ready.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#ready[middle]!.order > entry.order) low = middle + 1
      else high = middle
    }
    this.#ready.splice(low, 0, entry)
  }

  /** The first entry that the code has not called. @param isUndone if the run is undoing, it needs only these entries with an undo */
  missing(isUndone: ((entry: Entry) => boolean) | null = null): Entry | undefined {
    for (const entry of this.#missing)
      if (isUndone === null ? this.#isExpected(entry) : isUndone(entry) && this.#history.needsUndo(entry)) return entry
    return isUndone === null ? this.#conflict : undefined
  }

  /** An added call keeps its place behind a call that has been added even later, although a rollback may have removed it. */
  #isExpected(entry: Entry): boolean {
    if (!this.#history.isOptional(entry)) return true
    if (!entry.isAdded || entry.isLate || this.outcome !== null) return false
    for (const { options } of this.#added) if (options.added === true) return true
    return false
  }

  /**
   * Decides whether the fresh calls were added in front of the missing entries. Otherwise they may be renamed steps, which must not
   * run a second time. Unless all are marked as added, a rehearsal finds out: it replays the code with placeholders for their results.
   *
   * @returns an entry that the code no longer reaches
   */
  async unreachable(missing: Entry): Promise<Entry | undefined> {
    if (this.outcome !== null || this.#added.size === 0) return this.#conflict ?? missing
    // A real result may lead to calls that its placeholder did not.
    if ([...this.#added].every(({ name, options }) => options.added === true || this.#rehearsed?.has(name)))
      return undefined
    let entry: Entry | undefined
    for (const placeholder of placeholders()) {
      const rehearsal = this.#rehearsal()
      entry = await rehearsal.#rehearse(placeholder)
      this.#rehearsed = entry === undefined ? rehearsal.calls : null
      if (entry === undefined) break
    }
    return entry
  }

  /** Replays the code with invented results. @param atEnd may settle intercepted calls, after all saved results */
  async rehearseWith(intercept: (call: Call) => boolean, atEnd: () => void): Promise<Replay> {
    const rehearsal = this.#rehearsal({ intercept })
    await rehearsal.advance()
    await rehearsal.#resume(atEnd)
    return rehearsal
  }

  #rehearsal(options?: Pick<ReplayOptions, 'intercept'>): Replay {
    const rehearsal = new Replay(this.#program, this.#history, { passed: Number.POSITIVE_INFINITY, ...options })
    rehearsal.#isRehearsal = true
    rehearsal.#quiet = new QuietScope()
    return rehearsal
  }

  /** @returns the first entry that the code has not called */
  async #rehearse(placeholder: unknown): Promise<Entry | undefined> {
    await this.advance()
    for (let stalls = 0; stalls < MAX_REHEARSED && this.#missing.size > 0 && this.#added.size > 0;) {
      const { size } = this.#missing
      await this.#resume(() => {
        for (const { resolve } of this.#added) resolve(placeholder)
        this.#added.clear()
      })
      await this.advance()
      stalls = this.#missing.size < size ? 0 : stalls + 1
    }
    return [...this.#missing].find((entry) => entry.isLate || !this.#history.isOptional(entry))
  }

  #context(): WorkflowContext<never> {
    const { key, version } = this.#program
    const context: WorkflowContext<{ run: (input: unknown) => unknown }> = {
      key,
      version,
      now: () => this.#nowMs,
      publish: (value) => {
        this.#requireRunning('publish')
        this.#acted()
        if (!this.#isPassed && !this.#isRehearsal && this.outcome === null)
          this.#guarded('', null, () => this.published.push(encodePublished(value)))
      },
      continueAsNew: (...[input]) => {
        this.#requireRunning('continueAsNew')
        this.#acted()
        this.#guarded('', null, () => {
          this.outcome ??= { next: encode('the input of continueAsNew', input) }
        })
        return new Promise(() => {})
      },
      step: (name, work, options = {}) =>
        this.#call(this.#savedName(name, options), { kind: 'step', target: null, work, options }, () => {
          requireOptions('ctx.step', { work }, { work: is.function })
          checkStepOptions('ctx.step', options)
        }),
      sleep: (name, time, options = {}) =>
        this.#call(name, { kind: 'sleep', target: null, time, options }, () => {
          checkOptions('ctx.sleep', options, CALL_OPTIONS)
          const ms = time instanceof Date ? time.getTime() : time
          requireOptions('ctx.sleep', { time: ms }, { time: is.number(-MAX_MS, MAX_MS) })
        }),
      waitFor: (signal: string | readonly string[], options?: WaitOptions) => this.#wait(signal, options),
      child: (name, protocol, input, options = {}) =>
        this.#call(this.#savedName(name, options), { kind: 'child', target: protocol?.id, options }, (operation) => {
          requireOptions('ctx.child', { protocol: protocol?.id }, { protocol: is.string })
          checkStepOptions('ctx.child', options)
          operation.input = encode('its input', input)
        }),
    }
    return context as never
  }

  /** The name under which the history has a call. Older code may have saved its former name, and newer code a later one. */
  #savedName(name: string, options: StepOptions<never>): string {
    const { calls, renamed } = this.#history
    if (this.#calledFormerly.has(name)) this.isOutdated = renamed.delete(this.#calledFormerly.get(name)!)
    if (calls.has(name)) return name
    if (options?.formerly !== undefined && calls.has(options.formerly)) return options.formerly
    const later = renamed.get(name)
    // Code that has called the renamed step uses its former name for another one.
    if (later === undefined || !this.#missing.has(later)) return name
    this.#calledFormerly.set(later.name, name)
    return later.name
  }

  #wait(signal: string | readonly string[], options: WaitOptions | undefined): Promise<never> {
    const choices = Array.isArray(signal) ? signal.map(String).sort() : undefined
    const target = choices?.join(' or ') ?? (signal as string)
    const added = options?.added === true
    const operation: Operation = { kind: 'wait', target, choices, time: options?.timeoutMs, options: { added } }
    const name = choices === undefined ? target : target.slice(0, MAX_NAME) || 'no signal'
    return this.#call(options?.name ?? name, operation, () => {
      requireOptions('ctx.waitFor', { signal }, { signal: choices === undefined ? isName : areNames })
      checkOptions('ctx.waitFor', options, WAIT_OPTIONS)
    })
  }

  #requireRunning(name: string): void {
    if (this.#isRunning) return
    const wayOut = 'use ctx only in the workflow function, and await only its promises there'
    throw new WorkflowError(runError('failed', `"${name}" was called by a step or a timer; ${wayOut}`))
  }

  /** @param prepare checks and encodes the arguments. A rehearsal skips it, because the arguments may contain placeholders */
  #call(name: string, operation: Operation, prepare: (operation: Operation) => void): Promise<never> {
    this.#requireRunning(name)
    this.#acted()
    const promise = new (this.#isRehearsal ? QuietPromise : Promise)<unknown>((resolve, reject) => {
      const call: Call = Object.assign(operation, { name, after: this.#seen, resolve, reject })
      if (this.#options.intercept?.(call) === true) return
      const wayOut = 'in a loop, add a counter to the name, or to the option "name" of waitFor'
      if (this.calls.has(name))
        return this.#threw(runError('failed', `two calls have the name "${name}"; ${wayOut}`), 'bug')
      const expected = isName(name)
      if (expected !== null)
        return this.#threw(thrownError(new InvalidOptionError('step', 'name', expected, name)), 'bug')
      this.#guarded(`step "${name}" cannot start: `, name, () => {
        if (!this.#isRehearsal) prepare(operation)
        this.#match(call)
      })
    })
    // The code may await the call later, or never. The history has its failure.
    Promise.prototype.then.call(promise, undefined, () => {})
    return promise as Promise<never>
  }

  #match(call: Call): void {
    const entry = this.#history.calls.get(call.name)
    if (entry !== undefined && (entry.kind !== call.kind || entry.target !== call.target)) {
      this.#conflict ??= entry
      this.fail(runError('blocked', `the code calls it as ${describe(call)}`, call.name), 'regression')
      return
    }
    this.calls.set(call.name, call)
    if (entry?.isLate ?? true) this.#added.add(call)
    if (entry === undefined && isTimer(call)) this.freshTimers.add(call)
    if (entry !== undefined && this.overtakenWaits.size > 0) this.drop(call)
    if (entry === undefined) this.fresh.add(call)
    else if (this.#missing.delete(entry) && entry.status !== 'running') this.ended(entry)
  }
}

/** All runs of a node share a window, so that their turns end together and share a write. */
function nextWindow(system: ActorSystem): Window {
  const shared = system.extension(windows)
  if (shared.next === null) {
    // A simulation may run the two yields in either order.
    const yields = [system.yield(), system.yield()]
    const opened = Promise.race(yields).then(() => {
      shared.next = null
    })
    shared.next = { opened, closed: Promise.all(yields) }
  }
  return shared.next
}

export function isTimer({ kind }: Pick<Entry, 'kind'>): boolean {
  return kind === 'sleep' || kind === 'wait'
}

export function describe({ kind, target }: Pick<Entry, 'kind' | 'target'>): string {
  return target === null ? `a ${kind}` : `a ${kind} of "${target}"`
}

function checkStepOptions(where: string, options: StepOptions<never>): void {
  checkOptions(where, options, STEP_OPTIONS)
  checkBackoff(where, options.backoff)
}

function areNames(value: unknown): string | null {
  const names = value as readonly unknown[]
  const isValid = names.length > 0 && names.length <= MAX_CHOICES && names.every((name) => isName(name) === null)
  return isValid ? null : `a list of 1 to ${MAX_CHOICES} strings, each of 1 to ${MAX_NAME} characters`
}
