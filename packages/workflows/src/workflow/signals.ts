import { hash32 } from '@troupe/core'
import type { EntityContext } from '@troupe/data'
import { KeyReusedError } from '@troupe/data/internal'
import { hashOf } from '../codec.ts'
import type { Calls } from './calls.ts'
import { type RunError, runError, thrownError } from './errors.ts'
import { awaits, type Entry, signalKey } from './history.ts'
import type { RunMessages, RunState } from './messages.ts'
import { Replay } from './replay.ts'
import type { Run } from './run.ts'
import { isIgnored, wasAwaited } from './suppositions.ts'

/** The ids of this many signals that have left the history still prevent a duplicate. */
const KEPT_IDS = 1_000
/** A loop leaves a loser in each round. Between this many of the oldest and of the latest waits, all count as losers. */
const MAX_EXAMINED = 8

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
    const first = id === null ? undefined : await this.#hashOfFirst(signalKey(name, id))
    if (first === null) return null
    if (first !== undefined)
      return first === hashOf(value) ? null : (this.#ctx.replyError(new KeyReusedError('id')) as never)
    if (!this.#run.isActive) return runError('ended', `it has ended as ${status}, and takes no signal`)
    const waits = [...history.open].filter((entry) => awaits(entry, name))
    const refusal = (waits.length === 0 ? history.refusalOfEntry('signal') : null) ?? history.refusalOf(value)
    if (refusal !== null) return thrownError(refusal)
    const takers = await this.#withoutLosers(waits)
    await this.#run.turn(() => {
      const nowMs = this.#ctx.clock.wall()
      history.add('signal', name, nowMs, { status: 'completed', endedMs: nowMs, value, id })
      // A rollback may have removed an added wait.
      calls.takeSignals(
        takers.filter((wait) => !wait.isLate && (!wait.isAdded || calls.callOf(wait.number) !== undefined)),
      )
    })
    return null
  }

  /** Skips the oldest waits for a signal while they have lost a race. The last one takes the signal in any case, for the time being. */
  async #withoutLosers(waits: readonly Entry[]): Promise<readonly Entry[]> {
    const { program } = this.#run
    const { history } = this.#calls
    if (waits.length < 2 || program === null || !history.canReplay) return waits
    // A wait that has got its signal taken back is open again, out of order.
    const oldestFirst = waits.toSorted((a, b) => a.number - b.number)
    if (!history.calls.values().some(({ after }) => after > oldestFirst[0]!.after)) return oldestFirst
    const replay = this.#calls.replay ?? new Replay(program, history, { passed: Number.POSITIVE_INFINITY })
    if (replay !== this.#calls.replay) await replay.advance()
    for (const [i, wait] of oldestFirst.slice(0, -1).entries()) {
      const isExamined = i < MAX_EXAMINED || i >= waits.length - MAX_EXAMINED
      if (isExamined && !(await hasLost(replay, wait))) return oldestFirst.slice(i)
    }
    return oldestFirst.slice(-1)
  }

  /** Remembers the ids of signals that leave the history, by `continueAsNew` or a retry. */
  async keepIds(signals: readonly Entry[]): Promise<void> {
    const named = signals.filter(({ id }) => id !== null)
    if (named.length === 0) return
    const earlier = await this.#earlier()
    for (const { name, id, value } of named) earlier.set(signalKey(name, id), hashOf(value!))
    const kept = [...earlier].slice(-KEPT_IDS)
    const keys = kept.map(([key]) => key)
    this.#ctx.rows('signals').put('taken', keys)
    this.#ctx.rows('signals').put('hashes', new Map(kept.map(([key, hash]) => [hash32(key), hash])))
  }

  /** The hash of the first signal with a key. Undefined if there was none; null if 0.5.0 has kept only its key. */
  async #hashOfFirst(key: string): Promise<number | null | undefined> {
    const saved = this.#calls.history.signalWith(key)
    return saved === undefined ? (await this.#earlier()).get(key) : hashOf(saved.value!)
  }

  /** The keys of the signals that have left the history, with their hashes. 0.5.0 knows only the row of the keys. */
  async #earlier(): Promise<Map<string, number | null>> {
    if (this.#state.rewind === null) return new Map()
    const [keys = [], hashes] = await Promise.all([
      this.#ctx.rows<readonly string[], string>('signals').get('taken'),
      this.#ctx.rows<ReadonlyMap<number, number | null>, string>('signals').get('hashes'),
    ])
    return new Map(keys.map((key) => [key, hashes?.get(hash32(key)) ?? null]))
  }
}

/** The waits that have taken a signal after they had lost a race, if a fresh wait or the next generation of the run needs that signal. */
export async function losersWithSignals(replay: Replay): Promise<readonly Entry[]> {
  const { overtakenWaits, freshTimers, outcome } = replay
  const suspects = outcome === null ? [...freshTimers].flatMap((call) => replay.rivalsOf(call)) : overtakenWaits
  const losers: Entry[] = []
  for (const wait of new Set(suspects)) if (await hasLost(replay, wait)) losers.push(wait)
  return losers
}

async function hasLost(replay: Replay, { name }: Entry): Promise<boolean> {
  const call = replay.calls.get(name)
  return call !== undefined && (await isIgnored(replay, call)) && wasAwaited(replay, [call])
}
