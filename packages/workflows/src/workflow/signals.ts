import type { EntityContext } from '@troupe/data'
import type { Calls } from './calls.ts'
import { type RunError, runError, thrownError } from './errors.ts'
import { awaits, type Entry, signalKey } from './history.ts'
import type { RunMessages, RunState } from './messages.ts'
import type { Run } from './run.ts'

/** The ids of this many signals that have left the history still prevent a duplicate. */
const KEPT_IDS = 1_000

/** Saves the signals of one run. The history keeps their ids: an entity's request id would expire before the run ends. */
export class Signals {
  readonly #ctx: EntityContext<RunMessages>
  readonly #run: Run
  readonly #state: RunState
  readonly #calls: Calls

  constructor(run: Run) {
    this.#ctx = run.ctx
    this.#run = run
    this.#state = run.state
    this.#calls = run.calls
  }

  /** @returns the reason for a rejection */
  async save(name: string, value: Uint8Array, id: string | null): Promise<RunError | null> {
    const { status } = this.#state
    const calls = this.#calls
    if (status === null) return runError('not-found', 'no run has this id')
    const history = await calls.load()
    if (history.hasSignal(name, id)) return null
    if (id !== null && (await this.#earlierKeys()).includes(signalKey(name, id))) return null
    if (!this.#run.isActive) return runError('ended', `it has ended as ${status}, and takes no signal`)
    const waits = [...history.open].filter((entry) => awaits(entry, name))
    const refusal = (waits.length === 0 ? history.refusalOfEntry('signal') : null) ?? history.refusalOf(value)
    if (refusal !== null) return thrownError(refusal)
    await this.#run.turn(() => {
      const nowMs = this.#ctx.clock.wall()
      history.add('signal', name, nowMs, { status: 'completed', endedMs: nowMs, value, id })
      // A rollback may have removed an added wait.
      calls.takeSignals(
        waits.filter((wait) => !wait.isLate && (!wait.isAdded || calls.callOf(wait.number) !== undefined)),
      )
    })
    return null
  }

  /** Remembers the ids of signals that leave the history, by `continueAsNew` or a retry. */
  async keepIds(signals: readonly Entry[]): Promise<void> {
    const keys = signals.flatMap(({ name, id }) => (id === null ? [] : [signalKey(name, id)]))
    if (keys.length === 0) return
    this.#ctx.rows('signals').put('taken', [...(await this.#earlierKeys()), ...keys].slice(-KEPT_IDS))
  }

  async #earlierKeys(): Promise<readonly string[]> {
    if (this.#state.rewind === null) return []
    return (await this.#ctx.rows<readonly string[], string>('signals').get('taken')) ?? []
  }
}
