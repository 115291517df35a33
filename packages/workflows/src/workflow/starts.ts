import { toError } from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import type { EntityContext } from '@troupe/data'
import { KeyReusedError } from '@troupe/data/internal'
import { areEqual, hashOf } from '../codec.ts'
import { decode, type EntryRow, entryOf, type History } from './history.ts'
import { MAX_ATTRIBUTE_LENGTH } from './listing.ts'
import {
  newRunState,
  type PlannedStart,
  type RunMessages,
  type RunState,
  type Start,
  type Started,
  type StartPlan,
  traced,
} from './messages.ts'
import { clearOutput } from './output.ts'
import type { Run } from './run.ts'

/** Creates the run of one id, and replaces it for a start with `replace`. */
export class Starts {
  readonly #ctx: EntityContext<RunMessages>
  readonly #run: Run
  readonly #state: RunState

  constructor(run: Run) {
    this.#ctx = run.ctx
    this.#run = run
    this.#state = run.state
  }

  async start({ input, parent, trace }: Start): Promise<boolean> {
    const state = this.#state
    if (state.status !== null && parent === null) return (await this.#isRepeated(input)) ? false : this.#refuse()
    state.parent = parent
    return state.status === null ? this.#create({ input, plan: {}, ...traced(trace) }) : this.#run.retries.rejoin()
  }

  async startPlanned(start: PlannedStart): Promise<Started> {
    let isNew = false
    if (this.#state.status === null) isNew = await this.#create(start)
    else if (start.plan.replace === true) isNew = await this.#replace(start)
    else if (!(await this.#isRepeated(start.input))) return this.#refuse()
    return { isNew, slot: this.#run.limiter.request }
  }

  /** Whether the run, or the replacement that waits for its end, was started with this input. True if that is unknown. */
  async #isRepeated(input: Uint8Array): Promise<boolean> {
    const { next, generationStart, inputHash } = this.#state
    const hash = hashOf(input)
    if (next !== undefined && hash === hashOf((await this.#ctx.rows<Uint8Array, string>('next').get('input'))!))
      return true
    if (generationStart !== undefined) return (inputHash ?? hash) === hash
    const row = await this.#ctx.rows<EntryRow, number>('history').get(1)
    return row === undefined || hash === hashOf(entryOf(row).value!)
  }

  #refuse(): never {
    return this.#ctx.replyError(new KeyReusedError('id')) as never
  }

  /** Replaces the run that has ended with its `next` one. */
  async startNext(): Promise<void> {
    const { next, endedMs } = this.#state
    if (next === undefined || endedMs === null) return
    const input = (await this.#ctx.rows<Uint8Array, string>('next').get('input'))!
    await this.#renew({ input, plan: next.plan, ...traced(next.trace) }, next.sinceMs)
  }

  /** Discards the start that waits for the end of the run. @returns whether there was one */
  dropNext(): boolean {
    if (this.#state.next === undefined) return false
    delete this.#state.next
    this.#ctx.rows('next').delete('input')
    return true
  }

  async #create(start: PlannedStart): Promise<boolean> {
    const nowMs = this.#ctx.clock.wall()
    const history = await this.#run.calls.reload()
    history.add('input', 'input', nowMs, { status: 'completed', endedMs: nowMs, value: start.input })
    return this.#begin(start, nowMs)
  }

  /** Replaces a run that has ended, in one turn, so that no request finds its id free. */
  async #renew(start: PlannedStart, sinceMs: number): Promise<boolean> {
    const ctx = this.#ctx
    const state = this.#state
    const history = await this.#run.calls.load()
    history.restart(start.input, ctx.clock.wall(), new Set())
    await clearOutput(ctx.rows('output'))
    await this.#run.signals.keepIds([...history.entries.values()].filter(({ kind }) => kind === 'signal'))
    ctx.rows('next').delete('input')
    ctx.cancel('$expire')
    const { lastNumber } = history
    const rewind = { lastNumber, obsolete: state.rewind?.obsolete ?? [] }
    const fresh = { ...newRunState(), rewind, generationStart: lastNumber + 1, inputHash: hashOf(start.input) }
    for (const name of Object.keys(state)) if (!Object.hasOwn(fresh, name)) Reflect.deleteProperty(state, name)
    Object.assign(state, fresh)
    await this.#run.calls.reload()
    return this.#begin(start, sinceMs)
  }

  #begin({ input, plan, trace }: PlannedStart, startedMs: number): Promise<boolean> {
    const { host } = this.#run
    host.counts.started++
    Object.assign(this.#state, {
      status: 'running',
      uid: host.newUid(),
      version: host.settings.startVersion,
      startedMs,
    })
    Object.assign(this.#state, traced(trace))
    this.#setAttributes(input)
    this.#apply(plan)
    return this.#run.turn()
  }

  /** @returns whether the start leads to a further run */
  async #replace(start: PlannedStart): Promise<boolean> {
    const { input, plan } = start
    const state = this.#state
    const { next, endedMs } = state
    const nowMs = this.#ctx.clock.wall()
    if (endedMs !== null && next === undefined) return this.#renew(start, nowMs)
    if (!(await this.#hasBegun())) {
      this.dropNext()
      await this.#dropSignals(input)
      await this.#run.turn((history) => this.#replaceWaiting(start, history))
      return false
    }
    const sinceMs = next?.sinceMs ?? nowMs
    const { group, deadlineMs } = plan
    state.next = {
      sinceMs,
      plan: { group, deadlineMs, at: this.#dueMsOf(plan, sinceMs) ?? undefined },
      ...traced(start.trace),
    }
    this.#ctx.rows('next').put('input', input)
    return next === undefined
  }

  /** A run that waits after a retry or a block may have made calls before. */
  async #hasBegun(): Promise<boolean> {
    const { waitsFor, error, hasYielded } = this.#state
    if (waitsFor === undefined || error !== null || hasYielded) return true
    return (await this.#run.calls.load()).lastOrder > 0
  }

  /** An approval of one input must not approve another, even if it is repeated with its id. */
  async #dropSignals(input: Uint8Array): Promise<void> {
    const { calls, signals, host, label } = this.#run
    const { history } = calls
    if (history.signals.size === 0) return
    if (areEqual(history.entries.get(1)!.value!, input)) return
    const text = `${label} is replaced with another input, which does not get its ${history.signals.size} signals`
    warnLimited(host.system, text, undefined, `replaced signals ${host.settings.id}`)
    await signals.keepIds([...history.signals])
    history.restart(input, this.#ctx.clock.wall(), new Set())
    this.#state.rewind = { lastNumber: history.lastNumber, obsolete: this.#state.rewind?.obsolete ?? [] }
    await calls.reload()
  }

  /** A run that waits for a slot keeps its place, unless the new options need another one. */
  #replaceWaiting({ input, plan, trace }: PlannedStart, history: History): void {
    const state = this.#state
    delete state.trace
    Object.assign(state, traced(trace))
    history.update(history.entries.get(1)!, { value: input })
    if (state.generationStart !== undefined) state.inputHash = hashOf(input)
    this.#setAttributes(input)
    const isDue = (this.#dueMsOf(plan, state.startedMs) ?? 0) <= this.#ctx.clock.wall()
    if (state.waitsFor === 'slot' && isDue && plan.group === state.group && plan.deadlineMs === state.deadlineMs) return
    this.#run.limiter.leave()
    // The ticket of its next request contains the uid.
    state.uid = this.#run.host.newUid()
    delete state.group
    delete state.deadlineMs
    this.#apply(plan)
  }

  #apply(plan: StartPlan): void {
    const state = this.#state
    if (plan.group !== undefined) state.group = plan.group
    if (plan.deadlineMs !== undefined) state.deadlineMs = plan.deadlineMs
    this.#run.limiter.enter(this.#dueMsOf(plan, state.startedMs))
  }

  #dueMsOf({ at, delayMs, maxWaitMs = Number.POSITIVE_INFINITY }: StartPlan, sinceMs: number): number | null {
    if (at === undefined && delayMs === undefined) return null
    return Math.min(at ?? this.#ctx.clock.wall() + delayMs!, sinceMs + maxWaitMs)
  }

  /** A faulty attribute must not lose the run, so it is left out with a warning. */
  #setAttributes(input: Uint8Array): void {
    const { system, settings } = this.#run.host
    const readers = Object.entries(settings.attributes)
    if (readers.length === 0) return
    const decoded = decode(input)
    const attributes: Record<string, string> = {}
    for (const [name, read] of readers) {
      try {
        const value = read(decoded as never)
        if (value !== null && value !== undefined) attributes[name] = attributeOf(value)
      } catch (error) {
        const text = `${this.#run.label} lacks the attribute "${name}": ${toError(error).message}`
        warnLimited(system, text, undefined, `attribute ${name} of ${settings.id}`)
      }
    }
    this.#state.attributes = attributes
  }
}

function attributeOf(value: unknown): string {
  if (typeof value === 'object' || String(value).length > MAX_ATTRIBUTE_LENGTH)
    throw new RangeError(`return a number, a boolean or a string of at most ${MAX_ATTRIBUTE_LENGTH} characters`)
  return String(value)
}
