/*
 * Holds a state machine's replica back if the replay of its log ends the process, or gives other results than the first run.
 *
 * Both are recorded in the file `replicas-NAME.replay`. A start raises the count of crashes before it applies an entry, and lowers it
 * afterwards. The results are saved beside the log, so no write waits for them. Without the file, a replay is trusted.
 */
import { type Context, type Disk, TroupeError } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import type { RaftCore } from '../consensus/raft/core/raft-core.ts'
import type { EntryId } from '../consensus/raft/core/raft-log.ts'
import type { RunningMember } from '../consensus/raft/raft.ts'
import { diskEntries } from '../replication/disk-entries.ts'
import { EntriesDamagedError } from '../replication/errors.ts'
import type { EntryStorage } from '../replication/kept-entries.ts'
import type { Digests, StateDigest } from './comparison/digests.ts'

/** The sum of the hashes of the results after the snapshot `after`, up to an entry. */
interface Results extends EntryId {
  readonly after: number
  readonly sum: number
  readonly state: StateDigest | null
}

interface Saved {
  /** The id of the replica. */
  readonly id: string
  /** The replays in a row that have not ended. */
  readonly crashes: number
  readonly results: Results | null
}

/** A replica is held back. Its files are intact. */
export class ReplayError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ReplayError')
  override readonly name = 'ReplayError'
  readonly code = 'RAFT_REPLAY'
}

/** One start of the member. */
interface Run {
  readonly core: RaftCore
  readonly digests: Digests
  readonly wake: () => void
  readonly signal: AbortSignal
  /** The replay ends with this entry. */
  readonly lastIndex: number
  /** The results of an earlier run, until the replay has passed them. */
  expected: Results | null
  /** `counting`: the count is being saved. `replaying`: a crash would count now. */
  phase: 'waiting' | 'counting' | 'replaying' | 'done'
  /** The running sum of the hashes at each entry from `first` on. */
  sums: number[]
  first: number
  last: EntryId
}

const KEY = 'replay'
/** A kill may hit a harmless replay too, but hardly so often in a row. */
const MAX_CRASHES = 3
const HOLD_MS = 600_000
const SAVE_MS = 1_000

export class ReplayGuard {
  readonly #ctx: Pick<Context<object>, 'clock' | 'log' | 'task'>
  readonly #disk: Disk
  readonly #file: string
  #storage: EntryStorage<Saved>
  #saved: Saved = { id: '', crashes: 0, results: null }
  #savedMs = Number.NEGATIVE_INFINITY
  #saves = 0
  #heldUntilMs = Number.NEGATIVE_INFINITY
  #run: Run | null = null

  constructor(ctx: Pick<Context<object>, 'clock' | 'log' | 'task' | 'onStop'>, disk: Disk, file: string) {
    this.#ctx = ctx
    this.#disk = disk
    this.#file = file
    this.#storage = diskEntries(disk, file)
    ctx.onStop(() => this.#storage.close?.())
  }

  /** Call it before the first start of a replica that was on the disk. */
  async load(id: string): Promise<void> {
    try {
      const saved = new Map(await this.#storage.load()).get(KEY)
      if (saved?.id === id) this.#saved = saved
    } catch (error) {
      if (!(error instanceof EntriesDamagedError)) throw error
      this.#ctx.log.warn(`the file ${this.#file} is corrupt, so the next replay is not checked; check the disk`)
      this.#storage = diskEntries(this.#disk, this.#file)
    }
    if (this.#saved.crashes < MAX_CRASHES) return
    // The next start may have other code, and tries once more.
    this.#saved = { ...this.#saved, crashes: MAX_CRASHES - 1 }
    await this.#storage.save(KEY, this.#saved)
    this.#heldUntilMs = this.#ctx.clock.now() + HOLD_MS
  }

  /** Why a replica must not start now; null if it may. */
  holdOf(id: string): ReplayError | null {
    if (id !== this.#saved.id || this.#ctx.clock.now() >= this.#heldUntilMs) return null
    return new ReplayError(
      `the process has ended ${MAX_CRASHES} times in a row while it applied the log, so it waits 10 minutes for the next attempt; ` +
        'fix the state machine or give it more memory, and restart the node',
    )
  }

  started(id: string, { core, wake, signal }: RunningMember, digests: Digests): void {
    if (id !== this.#saved.id) this.#saved = { id, crashes: 0, results: null }
    const { applied, lastIndex, last } = core.log
    const hasOperations = core.log.from(applied + 1, Infinity)?.some(({ data }) => data.length > 0) === true
    if (!hasOperations) this.#saved = { ...this.#saved, crashes: 0 }
    const phase = hasOperations ? 'waiting' : 'done'
    this.#run = {
      core,
      digests,
      wake,
      signal,
      lastIndex,
      expected: this.#saved.results,
      phase,
      sums: [0],
      first: applied,
      last,
    }
  }

  /** The last entry that the member may apply. No later write is answered while a crash would count. */
  applyLimit(): number {
    const run = this.#run!
    if (run.phase === 'waiting') this.#count(run, this.#saved.crashes + 1, 'replaying')
    if (run.phase === 'counting') return 0
    return run.phase === 'done' ? Number.POSITIVE_INFINITY : run.lastIndex
  }

  #count(run: Run, crashes: number, next: Run['phase']): void {
    run.phase = 'counting'
    this.#save({ ...this.#saved, crashes }, () => {
      run.phase = next
      if (!run.signal.aborted) run.wake()
    })
  }

  /** @param hash that of the entry's result @throws {ReplayError} */
  applied(entry: EntryId, hash: number): void {
    const run = this.#run!
    // A snapshot has replaced the entries before this one.
    if (entry.index !== run.first + run.sums.length) {
      run.first = entry.index - 1
      run.sums = [0]
    }
    run.sums.push((run.sums.at(-1)! + hash) | 0)
    run.last = entry
    if (run.expected !== null) this.#compare(run, run.expected)
    if (run.phase === 'replaying' && entry.index >= run.lastIndex) this.#finish(run)
    // A short log is covered early, and a long one by the ticks.
    const { after = 0, index = 0 } = this.#saved.results ?? {}
    const hasDoubled = entry.index - index > index - after
    if (hash !== 0 && hasDoubled) this.#saveResults(run)
  }

  #finish(run: Run): void {
    this.#saved = { ...this.#saved, crashes: 0 }
    this.#count(run, 0, 'done')
  }

  #compare(run: Run, { after, index, term, sum, state }: Results): void {
    const { last, first, sums, digests } = run
    if (last.index >= index) run.expected = null
    const hasOtherState = last.index === state?.index && last.term === state.term && digests.differsFrom(state)
    const isComparable = last.index === index && last.term === term && after === first
    if (!hasOtherState && (!isComparable || sums.at(-1) === sum)) return
    run.expected = this.#saved.results
    throw new ReplayError(
      `the state machine has replayed the writes up to entry ${last.index} with other results than it had before; ` +
        'start the code that has run them, and update that gracefully or with a higher version. ' +
        `To accept the other results, stop the node and delete ${this.#file}`,
    )
  }

  /** Call it on each tick of the host. @param isRunning false if the member has ended, which the process has survived */
  tick(isRunning: boolean): void {
    const run = this.#run
    if (run === null) return
    const { applied, committed } = run.core.log
    const isPaused = applied >= committed || !isRunning
    // A snapshot may have ended the replay.
    if (run.phase === 'replaying' && applied >= run.lastIndex) this.#finish(run)
    else if (run.phase === 'replaying' && isPaused) this.#count(run, this.#saved.crashes, 'waiting')
    if (isRunning && this.#ctx.clock.now() - this.#savedMs >= SAVE_MS) this.#saveResults(run)
  }

  #saveResults(run: Run): void {
    if (run.expected !== null || run.phase !== 'done' || this.#saves > 0) return
    const after = run.core.snapshot.index
    if (after > run.first && after < run.first + run.sums.length) {
      run.sums = run.sums.slice(after - run.first)
      run.first = after
    }
    const { last, first, sums, digests } = run
    const before = this.#saved.results
    const results = { index: last.index, term: last.term, after: first, sum: (sums.at(-1)! - sums[0]!) | 0 }
    const state = digests.lastState
    const isNew = results.sum !== (before?.sum ?? 0) || state?.index !== before?.state?.index
    if (!isNew || sums.length === 1) return
    this.#saved = { ...this.#saved, results: { ...results, state } }
    this.#savedMs = this.#ctx.clock.now()
    this.#save(this.#saved)
  }

  /** The replica also runs if this fails. */
  #save(saved: Saved, then?: () => void): void {
    this.#saves++
    this.#ctx.task(async () => {
      try {
        await this.#storage.save(KEY, saved)
      } catch (error) {
        logRetry(this.#ctx, error, { what: `cannot save ${this.#file}`, isExpected: true })
      }
      this.#saves--
      then?.()
    })
  }
}
