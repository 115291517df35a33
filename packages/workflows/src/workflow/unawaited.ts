import { functionError, unawaitedError, unhandledError } from './blocks.ts'
import type { Calls } from './calls.ts'
import type { RunError } from './errors.ts'
import { causalOrders } from './races.ts'
import { type Call, isTimer, type Replay } from './replay.ts'
import { endsWithout, leadsToWork, unhandledErrors, wasAwaited } from './suppositions.ts'

/** Beyond this number, the calls from one place in the source are examined together. */
const MAX_EXAMINED = 32

type Test = (some: readonly Call[]) => Promise<boolean>

/**
 * The calls that are unfinished when the function ends. The losers of races are cancelled. The run ends after the other steps and
 * children, and after the sleeps and waits that lead to one.
 */
export class Unawaited {
  readonly replay: Replay
  readonly #calls: Calls
  #hasBegun = false
  /** The latest call that was found to hold the run. */
  #holder: Call | undefined
  #failure: RunError | null = null

  constructor(calls: Calls, replay: Replay) {
    this.replay = replay
    this.#calls = calls
  }

  /** Whether the run must not end yet. */
  async remain(): Promise<boolean> {
    if (!this.#hasBegun && this.#unfinished.length > 0) await this.#cancelLosers()
    if (this.#failure === null && this.#mayIgnoreFailure) await this.#checkFailures()
    this.#hasBegun = true
    const { unhandled } = this.replay
    if (unhandled.length > 0) this.#failure ??= unhandledError(unhandled[0])
    // A branch may have made an invalid call when it got its error.
    if ('error' in this.replay.outcome!) this.#failure ??= functionError(this.replay.outcome.error, 'bug')
    const unfinished = this.#unfinished
    const work = unfinished.find((call) => !isTimer(call))
    if (work !== undefined) this.#holder = work
    else if (!unfinished.includes(this.#holder!)) [this.#holder] = await this.#leadingToWork(unfinished)
    return this.#holder !== undefined || this.#failure !== null
  }

  /** An unhandled failure blocks the run. So does a sleep or a wait, which may belong to a loop or never end. */
  get error(): RunError | null {
    return this.#failure ?? (isTimer(this.#holder!) ? unawaitedError(this.#holder!) : null)
  }

  get #unfinished(): readonly Call[] {
    const open = [...this.#calls.history.open].flatMap(({ number }) => this.#calls.callOf(number) ?? [])
    return [...open, ...this.replay.fresh]
  }

  /** The code has handled a failure if it has continued upon it. */
  get #mayIgnoreFailure(): boolean {
    if (this.replay.failedAfterEnd.size > 0) return true
    if (this.#hasBegun) return false
    const failed = [...this.#calls.history.calls.values()].filter(({ status }) => status === 'failed')
    if (failed.length === 0) return false
    const causal = causalOrders(this.replay)
    return failed.some(({ order }) => !causal.has(order))
  }

  async #checkFailures(): Promise<void> {
    const unhandled = await unhandledErrors(this.replay)
    if (unhandled.length > 0) this.#failure = unhandledError(unhandled[0])
    else await this.replay.deliverFailures()
  }

  async #leadingToWork(timers: readonly Call[]): Promise<readonly Call[]> {
    return select(timers, (some) => leadsToWork(this.replay, some))
  }

  async #cancelLosers(): Promise<void> {
    const { replay } = this
    const { work = [], timers = [] } = Object.groupBy(this.#unfinished, (call) => (isTimer(call) ? 'timers' : 'work'))
    const candidates = [...work, ...(await this.#leadingToWork(timers))]
    const haveLost: Test = (some) => wasAwaited(replay, some)
    const suspects = await select(candidates, haveLost)
    const losers = new Set(candidates.length > MAX_EXAMINED ? await narrow(suspects, haveLost) : suspects)
    const branches = Map.groupBy(new Set(candidates).difference(losers), ({ after }) => after)
    for (const calls of branches.values().take(MAX_EXAMINED))
      if (await this.#hasBranchLost(calls[0]!)) for (const call of calls) losers.add(call)

    for (const call of losers) {
      const entry = this.#calls.history.calls.get(call.name)
      if (entry?.status === 'running') this.#calls.stop(entry, false)
      replay.drop(call)
    }
  }

  /** A function that has lost a race continues, and may have made this call afterwards. */
  async #hasBranchLost(last: Call): Promise<boolean> {
    const { replay } = this
    const byOrder = new Map(this.#calls.history.calls.values().map((entry) => [entry.order, entry.name]))
    byOrder.delete(0)
    const callAt = (at: number): Call | undefined => replay.calls.get(byOrder.get(at)!)
    const causes = new Set<Call>()
    for (let call = callAt(last.after); call !== undefined && !causes.has(call); call = callAt(call.after))
      causes.add(call)

    // A binary search for the earliest cause that the function does not need.
    const latestFirst = [...causes]
    let low = 0
    let high = latestFirst.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (await endsWithout(replay, latestFirst[middle]!, last)) low = middle + 1
      else high = middle
    }
    return low > 0 && wasAwaited(replay, [latestFirst[low - 1]!])
  }
}

/** The calls that pass a test. If they pass only together, as in `Promise.allSettled`, all of them do. */
async function select(calls: readonly Call[], test: Test): Promise<readonly Call[]> {
  if (calls.length === 0 || !(await test(calls))) return []
  const sourceOf = (call: Call): unknown => (calls.length > MAX_EXAMINED ? `${call.kind} ${call.work ?? ''}` : call)
  const groups = Map.groupBy(calls, sourceOf)
  if (groups.size === 1) return calls
  const passed = await passing(groups.values(), test)
  return passed.length === 0 ? calls : passed.flat()
}

/** Bisects calls that have passed as groups. All children, and all steps of one helper, share a group although only one may pass. */
async function narrow(calls: readonly Call[], test: Test): Promise<readonly Call[]> {
  const queue = [calls]
  const kept: (readonly Call[])[] = []
  for (let splits = 0; splits < MAX_EXAMINED && queue.length > 0; splits++) {
    const group = queue.shift()!
    const middle = group.length >>> 1
    const halves = middle === 0 ? [] : await passing([group.slice(0, middle), group.slice(middle)], test)
    if (halves.length === 0) kept.push(group)
    else queue.push(...halves)
  }
  return [...kept, ...queue].flat()
}

async function passing(groups: Iterable<readonly Call[]>, test: Test): Promise<readonly (readonly Call[])[]> {
  const passed: (readonly Call[])[] = []
  for (const group of groups) if (await test(group)) passed.push(group)
  return passed
}
