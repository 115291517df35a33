import { type Clock, realRuntime } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { Run } from '../simulation/run.ts'
import type { Scenario } from '../simulation/scenario.ts'
import { simulate } from '../simulation/simulate.ts'
import { LIVELOCK, type Violation } from '../simulation/violation.ts'
import { ddmin } from './ddmin.ts'
import {
  closer,
  operationsOf,
  type Plan,
  planOf,
  scaled,
  withOperations,
  withoutClients,
  withoutNodes,
} from './plan.ts'
import { limitsFor, type Repro, shows, simulateOptions } from './repro.ts'

/** Progress of a shrinker. */
export interface ShrinkProgress {
  /** The part that it is reducing; `again`: it repeats the unchanged run. */
  readonly step: 'again' | 'horizon' | 'nodes' | 'clients' | 'operations' | 'nemesis' | 'message faults' | 'delays'
  /** Runs so far, and how many of them showed the violation. */
  readonly tried: number
  readonly kept: number
  /** The smallest plan so far. */
  readonly plan: Plan
  readonly elapsedMs: number
}

/** Options of {@link shrink}. */
export interface ShrinkOptions {
  /** Real time to spend, in ms. Default 60,000. */
  readonly budgetMs?: number
  /** The violation to keep. Default: the first of the run. */
  readonly violation?: Violation
  /** Mode in which the run was made. Default `explore`. */
  readonly mode?: 'fifo' | 'explore'
  /** Ends the search early, and returns the best result so far. */
  readonly signal?: AbortSignal
  readonly onProgress?: (progress: ShrinkProgress) => void
  /** Clock for real time. Default: that of the host. */
  readonly clock?: Clock
  /** Runs a candidate. Default: `simulate`. */
  readonly simulate?: typeof simulate
}

/**
 * Makes a run with a violation as small as possible. Reduces the horizon, the nodes, the clients and the operations;
 * then applies `ddmin` to nemesis operations, to faults of single messages and to single operations; then tries
 * constant latencies and round times. Repeats that until nothing gets smaller or the budget is spent. The result shows
 * a violation of the same class (kind and name). Takes some hundred runs, each shorter than the first.
 *
 * @param run what `simulate` returned for `scenario`, with at least one violation
 * @returns rejects with a {@link RangeError} when the run has no violation; with {@link UnknownOptionError} or {@link
 *   InvalidOptionError}
 */
export async function shrink(run: Run, scenario: Scenario, options: ShrinkOptions = {}): Promise<Repro> {
  checkOptions('shrink', options, SHRINK_OPTIONS)
  const violation = options.violation ?? run.violations[0]
  if (violation === undefined) throw new RangeError(`seed ${run.seed} has no violation: there is nothing to shrink`)
  const search = new Search(run, scenario, violation, options)
  const original = search.best
  await search.reduce()
  return violation.name === LIVELOCK ? ((await search.confirmed(violation)) ?? original) : search.best
}

const SHRINK_OPTIONS = {
  budgetMs: is.number(0, Number.POSITIVE_INFINITY),
  violation: is.object,
  mode: is.oneOf('fifo', 'explore'),
  signal: is.object,
  onProgress: is.function,
  clock: is.objectWith('a clock', 'now'),
  simulate: is.function,
}

/** Link model in which every frame takes the same time. */
const STEADY = { minLatencyMs: 1, meanLatencyMs: 1 } as const
/** Units to which times are rounded, for readability; coarsest first. */
const ROUND_MS = [1_000, 100, 10, 1] as const
/** Maximum number of faults whose pauses are shortened one by one. */
const MAX_FAULTS_ONE_BY_ONE = 12
/** A candidate with a longer turn, in ms of CPU time, counts as hanging, and is discarded. */
const TURN_LIMIT_MS = 1_000
/** The same for the candidates of a livelock, which must end before they have filled the memory or used up the budget. */
const LIVELOCK_LIMIT_MS = 500
/** A candidate that takes this many times as long as the best run so far is not smaller. */
const MAX_SLOWDOWN = 2
/** Minimum time limit of a run, in ms of real time, as the machine may be busy. */
const MIN_RUN_LIMIT_MS = 1_000
/** Maximum number of rounds over all steps. Later rounds would hardly reduce anything. */
const MAX_ROUNDS = 5

class Search {
  best: Repro
  readonly #run: Run
  readonly #scenario: Scenario
  readonly #options: ShrinkOptions
  readonly #clock: Clock
  readonly #startMs: number
  /** Plans tried. Later rounds propose many of them again. */
  readonly #tried = new Set<string>()
  #step: ShrinkProgress['step'] = 'again'
  #kept = 0
  /** Duration of the best run so far, in ms of real time; null if not measured yet. */
  #bestMs: number | null = null

  constructor(run: Run, scenario: Scenario, violation: Violation, options: ShrinkOptions) {
    const { nemesis, messageFaults, seed, hash } = run
    const plan: Plan = { ...run.draws, nemesis, messageFaults, mode: options.mode ?? 'explore' }
    this.best = { format: 1, scenario: scenario.name, seed, ...plan, violation, hash }
    this.#run = run
    this.#scenario = scenario
    this.#options = options
    this.#clock = options.clock ?? realRuntime().clock
    this.#startMs = this.#clock.now()
  }

  async reduce(): Promise<void> {
    // Repeat the run with its faults as a list instead of drawn from the seed, as a replay does.
    await this.#try({})
    for (let round = 0; round < MAX_ROUNDS && !this.#isOver; round++) {
      const before = this.#kept
      await this.#horizon()
      await this.#nodes()
      await this.#clients()
      await this.#operations()
      await this.#faults()
      await this.#singleOperations()
      await this.#delays()
      if (this.#kept === before) return
    }
  }

  /** Repeats the best run with the limits of the original livelock. @returns null if only the shorter limit has cut it off */
  async confirmed(original: Violation): Promise<Repro | null> {
    if (this.#kept === 0) return null
    const options = { ...simulateOptions(this.#scenario, this.best.seed, this.best), ...limitsFor(original) }
    // A run that cannot finish confirms nothing, and the caller keeps the original repro.
    const run = await (this.#options.simulate ?? simulate)(options).catch(() => null)
    if (run === null) return null
    const violation = shows(run, original)
    return violation === undefined ? null : { ...this.best, violation, hash: run.hash }
  }

  async #horizon(): Promise<void> {
    this.#step = 'horizon'
    const { violation } = this.best
    // Checkers report at the end of a run. The violation was complete when the last operation of the conflict ended.
    const seenMs = violation.conflict?.reduce((latest, { at = violation.atMs }) => Math.max(latest, at), 0)
    const neededMs = Math.ceil(seenMs ?? violation.atMs) + 1
    if (neededMs < this.best.durationMs) await this.#try(this.#endingAt(neededMs))
    await this.#bisect(1, this.best.durationMs, (durationMs) => this.#endingAt(durationMs))
    await this.#shortenPauses()
  }

  #endingAt(durationMs: number): Partial<Plan> {
    return { durationMs, nemesis: this.best.nemesis.filter(({ atMs }) => atMs < durationMs) }
  }

  /** Compresses all times, then shortens the pause before each fault. Clients do less in the meantime. */
  async #shortenPauses(): Promise<void> {
    for (const part of [0.25, 0.5, 0.75]) while (await this.#try(scaled(this.best, part)));
    // With many faults this would take long, and the next round removes most of them.
    for (let i = 0; i < this.best.nemesis.length && this.best.nemesis.length <= MAX_FAULTS_ONE_BY_ONE; i++) {
      for (const part of [0.25, 0.5]) while (await this.#try(closer(this.best, i, part)));
    }
  }

  async #nodes(): Promise<void> {
    this.#step = 'nodes'
    await this.#bisect(1, this.best.nodes, (nodes) => withoutNodes(this.best, this.#run.nodes, nodes))
  }

  async #clients(): Promise<void> {
    this.#step = 'clients'
    await this.#bisect(0, this.best.clients, (clients) => withoutClients(this.best, clients))
  }

  async #operations(): Promise<void> {
    this.#step = 'operations'
    await this.#bisect(0, this.best.operations, (operations) => ({ operations }))
  }

  /**
   * Removes earlier operations that have nothing to do with the violation. Runs after `#faults`, when a run is short.
   */
  async #singleOperations(): Promise<void> {
    this.#step = 'operations'
    await ddmin(operationsOf(this.best), (kept) => this.#try(withOperations(kept)))
  }

  async #faults(): Promise<void> {
    this.#step = 'nemesis'
    await ddmin(this.best.nemesis, (nemesis) => this.#try({ nemesis }))
    this.#step = 'message faults'
    await ddmin(this.best.messageFaults, (messageFaults) => this.#try({ messageFaults }))
  }

  async #delays(): Promise<void> {
    this.#step = 'delays'
    if (this.best.mode === 'explore') await this.#try({ mode: 'fifo' })
    const { kind = 'ordered' } = this.#scenario.network ?? {}
    if (this.best.network === undefined) await this.#try({ network: { kind, ...STEADY } })
    for (const unit of ROUND_MS) {
      const { nemesis } = this.best
      if (
        await this.#try({ nemesis: nemesis.map((operation) => ({ ...operation, atMs: round(operation.atMs, unit) })) })
      )
        break
    }
    for (const unit of ROUND_MS) {
      const messageFaults = this.best.messageFaults.map((fault) =>
        fault.delayMs === undefined ? fault : { ...fault, delayMs: Math.max(round(fault.delayMs, unit), unit) },
      )
      if (await this.#try({ messageFaults })) break
    }
  }

  /** Finds the least value that still shows the violation: tries `least` first, then bisects. */
  async #bisect(least: number, most: number, change: (value: number) => Partial<Plan>): Promise<void> {
    if (most <= least || (await this.#try(change(least)))) return
    let low = least
    let high = most
    // Stop at a precision of a twentieth: the last milliseconds of a horizon are not worth their runs.
    while (high - low > Math.max(1, high / 20)) {
      const middle = Math.floor((low + high) / 2)
      if (await this.#try(change(middle))) high = middle
      else low = middle
    }
  }

  /** Runs the best plan so far with a change. @returns whether it is now the best */
  async #try(change: Partial<Plan>): Promise<boolean> {
    const plan = planOf({ ...this.best, ...change })
    const key = JSON.stringify(plan)
    if (this.#isOver || this.#tried.has(key)) return false
    this.#tried.add(key)
    const startMs = this.#clock.now()
    const run = await this.#simulate(plan)
    const violation = run === null ? undefined : shows(run, this.best.violation)
    if (run !== null && violation !== undefined) {
      const { format, scenario, seed } = this.best
      this.best = { format, scenario, seed, ...plan, violation, hash: run.hash }
      this.#bestMs = this.#clock.now() - startMs
      this.#kept++
    }
    this.#options.onProgress?.({
      step: this.#step,
      tried: this.#tried.size,
      kept: this.#kept,
      plan: planOf(this.best),
      elapsedMs: this.#clock.now() - this.#startMs,
    })
    return violation !== undefined
  }

  async #simulate(plan: Plan): Promise<Run | null> {
    try {
      const options = simulateOptions(this.#scenario, this.best.seed, plan)
      const { name, turnLimitMs: foundMs = TURN_LIMIT_MS } = this.best.violation
      const turnLimitMs = name === LIVELOCK ? Math.min(foundMs, LIVELOCK_LIMIT_MS) : TURN_LIMIT_MS
      const limits = { turnLimitMs, runLimitMs: this.#runLimitMs }
      return await (this.#options.simulate ?? simulate)({ ...options, ...limits })
    } catch {
      // It took too long, or the scenario rejects so small a plan. Either is not the violation we look for.
      return null
    }
  }

  /** Time limit for the next run, in ms of real time. */
  get #runLimitMs(): number {
    const most = this.#bestMs === null ? Number.POSITIVE_INFINITY : this.#bestMs * MAX_SLOWDOWN
    return Math.min(this.#leftMs, Math.max(MIN_RUN_LIMIT_MS, most))
  }

  get #leftMs(): number {
    const { budgetMs = 60_000 } = this.#options
    return budgetMs - (this.#clock.now() - this.#startMs)
  }

  get #isOver(): boolean {
    return this.#options.signal?.aborted === true || this.#leftMs <= 0
  }
}

function round(ms: number, unit: number): number {
  return Math.round(ms / unit) * unit
}
