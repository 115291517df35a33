import { type ActorSystem, checkOptions, extension, InvalidOptionError, is, requireOptions } from '@troupe/core'
import { toError } from '@troupe/core/internal'
import { type RunError, runError, thrownError, WorkflowError } from './errors.ts'
import { type Entry, encode, type History } from './history.ts'
import type { StepContext, StepOptions, WorkflowContext } from './workflow.ts'

const MAX_NAME_LENGTH = 80
const MAX_MS = Number.MAX_SAFE_INTEGER
/** A rehearsal gives up after this many added steps in a row, because a loop may wait for their results. */
const MAX_REHEARSED = 100

const STEP_OPTIONS = {
  attempts: (value: unknown) => (value === Number.POSITIVE_INFINITY ? null : is.integer(1)(value)),
  backoff: is.object,
  timeoutMs: is.number(1, Number.POSITIVE_INFINITY),
  retryIf: is.function,
  undo: is.function,
  formerly: isName,
} as const

const yields = /* @__PURE__ */ extension('workflow-yields', () => ({ next: null as Promise<void> | null }))

/** The arguments of an operation of the context. */
interface Operation {
  readonly kind: 'step' | 'sleep' | 'wait' | 'child'
  readonly target: string | null
  readonly options: StepOptions<unknown>
  readonly work?: (step: StepContext) => unknown
  /** The end of a sleep or a wait. */
  readonly time?: number | Date | undefined
  readonly input?: Uint8Array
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
  readonly code: (context: WorkflowContext<never>, input: never) => unknown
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
  /** Null while the code runs. */
  outcome: { readonly result: Uint8Array } | { readonly error: RunError } | null = null
  thrown: Error | undefined
  readonly #program: Program
  readonly #history: History
  /** The entries that the code has not called. */
  readonly #missing: Set<Entry>
  /** The ended entries whose calls still wait, the earliest last. */
  readonly #ready: Entry[] = []
  /** The fresh and late calls that still wait. Only they can lead the code to the missing entries. */
  readonly #added = new Set<Call>()
  #seen = 0
  #phase: 'new' | 'advancing' | 'waiting' = 'new'
  /** The calls of the last rehearsal that reached all entries. */
  #rehearsed: ReadonlyMap<string, Call> | null = null
  /** An entry that the code has called as another kind. */
  #conflict: Entry | undefined

  constructor(program: Program, history: History) {
    this.#program = program
    this.#history = history
    this.#missing = new Set(history.calls.values())
  }

  /**
   * Runs the code until it has ended, or waits only for calls without a result.
   *
   * @param isRehearsed whether calls have just been given stand-ins
   */
  async advance(isRehearsed = false): Promise<void> {
    const isNew = this.#phase === 'new'
    this.#phase = 'advancing'
    if (isNew) void this.#run()
    if (isNew || isRehearsed) await settled(this.#program.system)
    for (let entry = this.#next(); entry !== undefined; entry = this.#next()) {
      const call = this.calls.get(entry.name)!
      const { resolve, reject } = call
      this.#added.delete(call)
      this.#seen = Math.max(this.#seen, entry.order)
      if (entry.status === 'failed') reject(new WorkflowError(entry.error!))
      else if (entry.kind !== 'wait') resolve(this.#history.valueIn(entry))
      else resolve(entry.status === 'timed-out' ? null : orTrue(this.#history.valueIn(entry)))
      await settled(this.#program.system)
    }
    this.#phase = 'waiting'
  }

  /** Takes the earliest result. If added calls are in front of an even earlier one, their results go first. */
  #next(): Entry | undefined {
    const next = this.#ready.at(-1)
    if (next === undefined || next.isLate || this.#added.size === 0) return this.#ready.pop()
    for (const { after, order, isLate } of this.#missing) {
      if (after >= next.order) break
      if (isLate || order === 0 || order > next.order) continue
      const late = this.#ready.findLastIndex((entry) => entry.isLate)
      return late === -1 ? undefined : this.#ready.splice(late, 1)[0]
    }
    return this.#ready.pop()
  }

  async #run(): Promise<void> {
    try {
      const input = this.#history.valueIn(this.#history.entries.get(1)!)
      const result = encode('the result', await this.#program.code(this.#context(), input as never))
      this.outcome ??= { result }
    } catch (error) {
      this.thrown = toError(error)
      this.fail(thrownError(error))
    }
  }

  /** Ends the code with an error that it cannot catch. */
  fail(error: RunError): void {
    this.outcome ??= { error }
  }

  /** Queues the result of an entry that has ended, if the code has called it. */
  ended(entry: Entry): void {
    if (entry.kind === 'undo' || entry.phase === 'stopping' || this.#missing.has(entry)) return
    this.#ready.splice(this.#ready.findLastIndex(({ order }) => order > entry.order) + 1, 0, entry)
  }

  /** The first entry that the code has not called. A run that is undoing needs only the entries with an undo. */
  missing(isUndoing: boolean): Entry | undefined {
    for (const entry of this.#missing)
      if (isUndoing ? entry.hasUndo && this.#history.undos.get(entry.name)?.status !== 'completed' : !entry.isLate)
        return entry
    return isUndoing ? undefined : this.#conflict
  }

  /**
   * Decides whether the fresh calls were added in front of the missing entries. Otherwise they may be renamed steps, which must not
   * run a second time. A rehearsal finds out without running them: it replays the code with stand-ins for their results.
   *
   * @returns an entry that the code no longer reaches
   */
  async unreachable(missing: Entry): Promise<Entry | undefined> {
    if (this.outcome !== null || this.#added.size === 0) return this.#conflict ?? missing
    // A real result may lead to calls that its stand-in did not.
    if (this.#rehearsed !== null && [...this.fresh].every(({ name }) => this.#rehearsed!.has(name))) return undefined
    let entry: Entry | undefined
    for (const standIn of [anything, undefined]) {
      const rehearsal = new Replay(this.#program, this.#history)
      entry = await rehearsal.#rehearse(standIn)
      this.#rehearsed = entry === undefined ? rehearsal.calls : null
      if (entry === undefined) break
    }
    return entry
  }

  /** @returns the first entry that the code has not called */
  async #rehearse(standIn: unknown): Promise<Entry | undefined> {
    await this.advance()
    for (let stalls = 0; stalls < MAX_REHEARSED && this.#missing.size > 0 && this.#added.size > 0; ) {
      const { size } = this.#missing
      for (const { resolve } of this.#added) resolve(standIn)
      this.#added.clear()
      await this.advance(true)
      stalls = this.#missing.size < size ? 0 : stalls + 1
    }
    return this.#missing.values().next().value
  }

  #context(): WorkflowContext<never> {
    const { key, version } = this.#program
    const savedName = (name: string, options: StepOptions<never>): string =>
      options?.formerly !== undefined && this.#history.calls.has(options.formerly) ? options.formerly : name
    return {
      key,
      version,
      step: (name, work, options = {}) =>
        this.#call(savedName(name, options), () => {
          requireOptions('ctx.step', { work }, { work: is.function })
          return { kind: 'step', target: null, work, options: checked('ctx.step', options) }
        }),
      sleep: (name, time) =>
        this.#call(name, () => {
          const ms = time instanceof Date ? time.getTime() : time
          requireOptions('ctx.sleep', { time: ms }, { time: is.number(-MAX_MS, MAX_MS) })
          return { kind: 'sleep', target: null, time, options: {} }
        }),
      waitFor: (signal: string, options?: { readonly timeoutMs?: number; readonly name?: string }) =>
        this.#call(options?.name ?? signal, () => {
          requireOptions('ctx.waitFor', { signal }, { signal: isName })
          checkOptions('ctx.waitFor', options, { timeoutMs: is.number(0, MAX_MS), name: is.string })
          return { kind: 'wait', target: signal, time: options?.timeoutMs, options: {} }
        }),
      child: (name, protocol, input, options = {}) =>
        this.#call(savedName(name, options), () => {
          requireOptions('ctx.child', { protocol: protocol?.id }, { protocol: is.string })
          return {
            kind: 'child',
            target: protocol.id,
            input: encode('its input', input),
            options: checked('ctx.child', options),
          }
        }),
    }
  }

  #call(name: string, operationOf: () => Operation): Promise<never> {
    if (this.#phase !== 'advancing')
      throw new InvalidOptionError('workflow', 'step', 'called by the workflow itself, not by a step or a timer', name)
    const promise = new Promise<unknown>((resolve, reject) => {
      const wayOut = 'in a loop, add a counter to the name, or to the option "name" of waitFor'
      if (this.calls.has(name)) return this.fail(runError('failed', `two calls have the name "${name}"; ${wayOut}`))
      const expected = isName(name)
      if (expected !== null) return this.fail(thrownError(new InvalidOptionError('step', 'name', expected, name)))
      try {
        this.#match(Object.assign(operationOf(), { name, after: this.#seen, resolve, reject }))
      } catch (error) {
        this.fail(thrownError(error, `step "${name}" cannot start: `, name))
      }
    })
    // The code may await the call later, or never. The history has its failure.
    promise.catch(() => {})
    return promise as Promise<never>
  }

  #match(call: Call): void {
    const entry = this.#history.calls.get(call.name)
    if (entry !== undefined && (entry.kind !== call.kind || entry.target !== call.target)) {
      this.#conflict ??= entry
      this.fail(runError('blocked', `the code calls it as ${describe(call)}`, call.name))
      return
    }
    this.calls.set(call.name, call)
    if (entry?.isLate ?? true) this.#added.add(call)
    if (entry === undefined) this.fresh.add(call)
    else if (this.#missing.delete(entry) && entry.status !== 'running') this.ended(entry)
  }
}

/**
 * Waits for all promise reactions, however long their chains are. All runs of a node share one yield, so that their turns end together
 * and share a write.
 */
function settled(system: ActorSystem): Promise<void> {
  const shared = system.extension(yields)
  shared.next ??= system.yield().then(() => {
    shared.next = null
  })
  return shared.next
}

export function describe({ kind, target }: Pick<Entry, 'kind' | 'target'>): string {
  return target === null ? `a ${kind}` : `a ${kind} of "${target}"`
}

export function isName(name: unknown, maxLength: number = MAX_NAME_LENGTH): string | null {
  const isValid = is.string(name) === null && String(name).length <= maxLength && !/\p{Surrogate}/u.test(String(name))
  return isValid ? null : `a string of 1 to ${maxLength} characters`
}

function checked(where: string, options: StepOptions<never>): StepOptions<unknown> {
  checkOptions(where, options, STEP_OPTIONS)
  const { backoff } = options
  checkOptions(`backoff of ${where}`, backoff, {
    minMs: is.number(1, MAX_MS),
    maxMs: is.number(backoff?.minMs ?? 1, MAX_MS),
  })
  return options as StepOptions<unknown>
}

function orTrue(payload: unknown): unknown {
  return payload === undefined ? true : payload
}

/** A truthy value that can be read, called and iterated without an error. It has no `then`, so that it can be a result. */
const anything: unknown = /* @__PURE__ */ new Proxy(() => {}, {
  get: (_, key) =>
    key === 'then'
      ? undefined
      : key === Symbol.toPrimitive
        ? () => 0
        : key === Symbol.iterator
          ? () => [].values()
          : anything,
  apply: () => anything,
})
