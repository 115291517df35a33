// Finds the runs that wait at a sleep or a wait which the code no longer has. No signal may ever come, so nothing else would wake them.

import type { Cancellable } from '@troupe/core'
import { internalsOf, logRetry, warnLimited } from '@troupe/core/internal/operations'
import { type Entry, History } from './history.ts'
import type { RunHost } from './host.ts'
import type { RunState } from './messages.ts'
import { isTimer, Replay } from './replay.ts'
import type { Run } from './run.ts'

/** A search starts this long after a node's start, when its shards have arrived. */
const START_MS = 15_000
/** A node that has been removed for this long is taken for a canary, and not for a slow restart. */
const ABSENCE_MS = 240_000
const RETRY_MS = 30_000
/** A run that keeps failing must not hide those on later pages. */
const PAGE_ATTEMPTS = 3
const CHECK = { timeoutMs: 30_000 } as const
/** A search reads this many runs a second, so that its cost on a node does not grow with their number. */
const PAGE_RUNS = 500
const PAGE_MS = 1_000
/** A search replays this many runs at each wait. It replays the others only if one of these is stranded. */
const SAMPLE_RUNS = 20
/** Waits with further names share one sample. */
const MAX_SAMPLES = 500

/**
 * Whether the run would continue or be blocked if it had a turn, because the code lacks its open sleep or wait. It changes nothing: a
 * turn would also start the steps that newer code has added to a healthy run.
 */
export async function isStranded({ ctx, host, state, calls, program }: Run): Promise<boolean> {
  if (state.status !== 'running') return false
  const history = calls.loaded ?? (await History.load(ctx.rows('history'), state.rewind))
  const timers = [...history.open].filter(isTimer)
  if (timers.length === 0 || !history.canReplay) return false
  // The `uid` of a run begins with that of the node which has started it. While that node is up, the update may still be under way.
  if (program === null)
    return !host.system.members.some(({ uid, state: own }) => own === 'up' && state.uid.startsWith(uid))

  const replay = new Replay(program, history, { passed: Number.POSITIVE_INFINITY })
  await replay.advance()
  const lost = timers.filter(({ name }) => !replay.calls.has(name))
  if (lost.length === 0) return false
  const missing = replay.missing()
  if (missing !== undefined && (await replay.unreachable(missing)) !== undefined) return true
  const canContinue = replay.fresh.size > 0 || replay.outcome !== null
  return canContinue && lost.every((entry) => history.isOptional(entry) && isRolledBack(host, state.addedBy, entry))
}

/**
 * Whether the code that has added a wait is gone. A node that is still to be updated lacks the wait too, and must not pass it.
 *
 * In a rollback, this node has started after the one that had the wait. After a canary, no node has.
 */
function isRolledBack({ system, codeSinceMs, joinedMs }: RunHost, addedBy: RunState['addedBy'], wait: Entry): boolean {
  const author = system.members.find(({ uid }) => uid === addedBy?.uid && uid !== system.uid)
  if (author?.state === 'up') return false
  // A run of 0.4.0 names no node.
  if (codeSinceMs > (addedBy?.sinceMs ?? wait.startedMs)) return true
  const hasLaterNode = [...joinedMs.values()].some((atMs) => atMs > wait.startedMs)
  return addedBy !== undefined && author === undefined && !hasLaterNode
}

/** Gives each stranded run a turn, after this node has started, and after another one has left with its code. */
export class LostWaits {
  readonly #host: RunHost
  #timer: Cancellable | null = null
  #absence: Cancellable | null = null
  /** A change of the code replaces it. */
  #search: Search | null = null

  constructor(host: RunHost) {
    this.#host = host
    const { system, runs } = host
    system.events.subscribe((event) => {
      if (event.type === 'member-up') host.joinedMs.set(event.member.uid, system.clock.wall())
      if (event.type !== 'member-removed') return
      host.joinedMs.delete(event.member.uid)
      this.#absence?.cancel()
      this.#absence = this.#after(ABSENCE_MS, () => this.codeChanged())
    })
    system.onStop('before-stop', `lost waits of ${runs.name}`, () => {
      this.#absence?.cancel()
      this.#cancel()
    })
    this.codeChanged()
  }

  codeChanged(): void {
    this.#cancel()
    if (this.#host.system.stopped) return
    this.#search = new Search(this.#host)
    this.#continueAfter(START_MS, this.#search)
  }

  #cancel(): void {
    this.#timer?.cancel()
    this.#search = null
  }

  #continueAfter(delayMs: number, search: Search): void {
    if (search === this.#search) this.#timer = this.#after(delayMs, () => void this.#continue(search))
  }

  /** It keeps no process alive. */
  #after(delayMs: number, task: () => void): Cancellable {
    return internalsOf(this.#host.system).runtime.scheduler.after(delayMs, task, true)
  }

  async #continue(search: Search): Promise<void> {
    const { system, runs } = this.#host
    try {
      if (await search.nextPage()) this.#continueAfter(PAGE_MS, search)
    } catch (error) {
      const what = `cannot check the waiting runs of ${runs.name}`
      if (search === this.#search) logRetry(system, error, { what, maxDelayMs: RETRY_MS + CHECK.timeoutMs })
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
  #attempts = 0

  constructor(host: RunHost) {
    this.#host = host
    this.#changedMs = host.system.clock.wall()
  }

  /** A page that fails is read again. @returns whether more runs may follow */
  async nextPage(): Promise<boolean> {
    const page: { readonly key: string; readonly state: RunState | undefined }[] = []
    const options = { where: { status: 'running' }, start: this.#start, limit: PAGE_RUNS }
    for await (const run of this.#host.runs.list<RunState>(options)) page.push(run)
    this.#attempts++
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
    this.#attempts = 0
    this.#start = page.at(-1)!.key
    return true
  }

  /** The names of one wait may differ in a counter or an id. */
  #waitOf({ version, pending }: RunState): string {
    const wait = JSON.stringify([version, pending.map((name) => name.replace(/[\w-]*\d[\w-]*/g, ''))])
    return this.#samples.has(wait) || this.#samples.size < MAX_SAMPLES ? wait : ''
  }

  /** @returns whether the run was stranded */
  async #check(key: string): Promise<boolean> {
    const { system, runs } = this.#host
    const run = runs.get(key)
    try {
      if ((await run.ask('$times', 'stranded', CHECK)).isStranded !== true) return false
      await run.ask('$advance', undefined, CHECK)
      return true
    } catch (error) {
      if (this.#attempts < PAGE_ATTEMPTS) throw error
      const line = `cannot check whether the code still has the wait of run "${key}" of ${runs.name}; call retry on it`
      warnLimited(system, line, error, `lost waits ${runs.name}`)
      return false
    }
  }
}
