import { toError, warnLimited } from '@troupe/core/internal'
import type { EntityContext } from '@troupe/data'
import { decode } from './history.ts'
import type { PlannedStart, RunMessages, RunState, Start, Started, StartPlan } from './messages.ts'
import type { Run } from './run.ts'

const MAX_ATTRIBUTE_LENGTH = 200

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

  async start({ input, parent }: Start): Promise<boolean> {
    if (this.#state.status !== null) return parent !== null && this.#run.retries.rejoin()
    this.#state.parent = parent
    return this.#create({ input, plan: {} })
  }

  async startPlanned(start: PlannedStart): Promise<Started> {
    const { status, endedMs, next } = this.#state
    if (start.plan.replace === true && endedMs !== null && next === undefined) {
      this.#ctx.forget()
      return 'removed'
    }
    const isNew =
      status === null ? await this.#create(start) : start.plan.replace === true && (await this.#replace(start))
    return { isNew, slot: this.#run.admission.request }
  }

  /** Replaces the run that has ended with its `next` one. That start replaces nothing, because any other one is newer. */
  async startNext(): Promise<void> {
    const ctx = this.#ctx
    const { next, endedMs } = this.#state
    if (next === undefined || endedMs === null) return
    const input = (await ctx.rows<Uint8Array, string>('next').get('input'))!
    ctx.forget()
    ctx.tell(this.#run.host.runs.get(ctx.key), '$startPlanned', { ...next, input })
  }

  async #create({ input, plan, sinceMs }: PlannedStart): Promise<boolean> {
    const { host, calls } = this.#run
    const nowMs = this.#ctx.clock.wall()
    host.counts.started++
    const { version } = host.settings
    Object.assign(this.#state, { status: 'running', uid: host.newUid(), version, startedMs: sinceMs ?? nowMs })
    const history = await calls.reload()
    history.add('input', 'input', nowMs, { status: 'completed', endedMs: nowMs, value: input })
    this.#setAttributes(input)
    this.#apply(plan)
    return this.#run.turn()
  }

  /** @returns whether the start leads to a further run */
  async #replace({ input, plan }: PlannedStart): Promise<boolean> {
    const state = this.#state
    const { waitsFor, round, error, next } = state
    if (waitsFor === undefined || round > 0 || error !== null) {
      const sinceMs = next?.sinceMs ?? this.#ctx.clock.wall()
      const { group, deadlineMs } = plan
      state.next = { sinceMs, plan: { group, deadlineMs, at: this.#dueMsOf(plan, sinceMs) ?? undefined } }
      this.#ctx.rows('next').put('input', input)
      return next === undefined
    }
    await this.#run.turn((history) => {
      history.update(history.entries.get(1)!, { value: input })
      this.#setAttributes(input)
      // A run that waits for a slot keeps its place.
      if (waitsFor === 'delay') this.#apply(plan)
    })
    return false
  }

  #apply(plan: StartPlan): void {
    const state = this.#state
    if (plan.group !== undefined) state.group = plan.group
    if (plan.deadlineMs !== undefined) state.deadlineMs = plan.deadlineMs
    this.#run.admission.enter(this.#dueMsOf(plan, state.startedMs))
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
