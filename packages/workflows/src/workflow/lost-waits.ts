// Finds the runs that wait at a sleep or a wait which the code no longer has. No signal may ever come, so nothing else would wake them.

import type { Cancellable } from '@troupe/core'
import { internalsOf, logRetry } from '@troupe/core/internal'
import { History } from './history.ts'
import type { RunHost } from './host.ts'
import type { RunState } from './messages.ts'
import { isTimer, Replay } from './replay.ts'
import type { Run } from './run.ts'

/** A search starts when the cluster's code has not changed for this time. */
const QUIET_MS = 15_000
const RETRY_MS = 30_000
const CHECK = { timeoutMs: 30_000 } as const
/** A search reads this many runs a second, so that its cost on a node does not grow with their number. */
const PAGE_RUNS = 500
const PAGE_MS = 1_000
/** Of the runs at one wait, a search replays this many. It replays the others only if one of these is stranded. */
const SAMPLE_RUNS = 20
/** Waits with further names share one sample. */
const MAX_SAMPLES = 500

/**
 * Whether the run would continue or be blocked if it had a turn, because the code lacks its open sleep or wait. It changes nothing: a
 * turn would also start the steps that newer code has added to a healthy run.
 */
export async function isStranded({ ctx, host, state, calls, program }: Run): Promise<boolean> {
  if (state.status !== 'running') return false
  // During a rolling update, the node that has added the wait is still there, and this one is about to get its code.
  const { members, uid } = host.system
  if (members.some((member) => member.uid === state.addedBy && member.uid !== uid && member.state === 'up'))
    return false
  const history = calls.loaded ?? (await History.load(ctx.rows('history'), state.rewind))
  const timers = [...history.open].filter(isTimer)
  if (timers.length === 0 || !history.canReplay) return false
  if (program === null) return true

  const replay = new Replay(program, history, { passed: Number.POSITIVE_INFINITY })
  await replay.advance()
  const lost = timers.filter(({ name }) => !replay.calls.has(name))
  if (lost.length === 0) return false
  const missing = replay.missing()
  if (missing !== undefined && (await replay.unreachable(missing)) !== undefined) return true
  return lost.every((entry) => history.isOptional(entry)) && (replay.fresh.size > 0 || replay.outcome !== null)
}

/** Gives each stranded run a turn, after this node has started, and after another one has left with its code. */
export class LostWaits {
  readonly #host: RunHost
  #timer: Cancellable | null = null
  /** Null between searches. A change of the code replaces it. */
  #search: Search | null = null

  constructor(host: RunHost) {
    this.#host = host
    const { system, runs } = host
    system.events.subscribe((event) => {
      if (event.type === 'member-removed') this.codeChanged()
    })
    system.onStop('before-stop', `lost waits of ${runs.name}`, () => this.#cancel())
    this.codeChanged()
  }

  codeChanged(): void {
    this.#cancel()
    if (this.#host.system.stopped) return
    this.#search = new Search(this.#host)
    this.#continueAfter(QUIET_MS, this.#search)
  }

  #cancel(): void {
    this.#timer?.cancel()
    this.#search = null
  }

  #continueAfter(delayMs: number, search: Search): void {
    if (search !== this.#search) return
    const { scheduler } = internalsOf(this.#host.system).runtime
    this.#timer = scheduler.after(delayMs, () => void this.#continue(search), true)
  }

  async #continue(search: Search): Promise<void> {
    const { system, runs } = this.#host
    try {
      if (await search.nextPage()) this.#continueAfter(PAGE_MS, search)
    } catch (error) {
      if (search === this.#search) logRetry(system, error, { what: `cannot check the waiting runs of ${runs.name}` })
      this.#continueAfter(RETRY_MS, search)
    }
  }
}

/** One pass over the runs that have started before the change. */
class Search {
  readonly #host: RunHost
  readonly #changedMs: number
  /** By version and wait: the number of runs that are still to be replayed. */
  readonly #samples = new Map<string, number>()
  #start = ''

  constructor(host: RunHost) {
    this.#host = host
    this.#changedMs = host.system.clock.wall()
  }

  /** A page that fails is read again. @returns whether more runs may follow */
  async nextPage(): Promise<boolean> {
    const page: { readonly key: string; readonly state: RunState | undefined }[] = []
    const options = { where: { status: 'running' }, start: this.#start, limit: PAGE_RUNS }
    for await (const run of this.#host.runs.list<RunState>(options)) page.push(run)
    const suspects: string[] = []
    for (const { key, state } of page) {
      if (state === undefined || state.pending.length === 0 || state.startedMs >= this.#changedMs) continue
      const wait = this.#waitOf(state)
      const left = this.#samples.get(wait) ?? SAMPLE_RUNS
      if (left === Number.POSITIVE_INFINITY) suspects.push(key)
      else if (left > 0) this.#samples.set(wait, (await this.#check(key)) ? Number.POSITIVE_INFINITY : left - 1)
    }
    await Promise.all(suspects.map((key) => this.#check(key)))
    if (page.length < PAGE_RUNS) return false
    this.#start = page.at(-1)!.key
    return true
  }

  /** The names of a loop differ only in their counter. */
  #waitOf({ version, pending }: RunState): string {
    const wait = JSON.stringify([version, pending.map((name) => name.replace(/\d+/g, ''))])
    return this.#samples.has(wait) || this.#samples.size < MAX_SAMPLES ? wait : ''
  }

  /** @returns whether the run was stranded */
  async #check(key: string): Promise<boolean> {
    const run = this.#host.runs.get(key)
    if ((await run.ask('$times', 'stranded', CHECK)).isStranded !== true) return false
    await run.ask('$advance', undefined, CHECK)
    return true
  }
}
