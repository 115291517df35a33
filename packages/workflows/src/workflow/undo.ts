import { ATTEMPTS } from './attempt.ts'
import type { Calls } from './calls.ts'
import type { RunError } from './errors.ts'
import type { Entry } from './history.ts'
import type { Call, Replay } from './replay.ts'

/** Undoes all steps of a run, or those that a retry repeats. An undo starts only when none of these is open. */
export class Undo {
  /** Whether it covers the whole run. */
  readonly isWhole: boolean
  readonly #numbers: ReadonlySet<number> | null
  readonly #calls: Calls
  /** The calls that remain to be undone, the next one last. */
  #remaining: Call[] | null = null

  /** @param numbers the entries to undo; null for all */
  constructor(calls: Calls, numbers: readonly number[] | null) {
    this.isWhole = numbers === null
    this.#numbers = numbers && new Set(numbers)
    this.#calls = calls
  }

  readonly covers = ({ kind, number }: Entry): boolean => kind === 'undo' || (this.#numbers?.has(number) ?? true)

  /** Stops the open entries, and then starts the undos one at a time. @returns the error of an undo that keeps failing */
  advance(replay: Replay, nowMs: number): 'done' | RunError | null {
    const calls = this.#calls
    const { history } = calls
    for (const entry of history.open) if (this.covers(entry)) calls.stop(entry, true)
    const open = [...history.open].find(this.covers)
    if (open !== undefined) {
      const isStuck = open.kind === 'undo' && open.failures >= (calls.callOf(open.number)?.options.attempts ?? ATTEMPTS)
      return isStuck ? { ...open.error!, reason: 'blocked' } : null
    }
    this.#remaining ??= [...replay.calls.values()].filter(({ name, options }) => {
      const entry = history.calls.get(name)
      return options.undo !== undefined && entry !== undefined && this.covers(entry) && !history.undos.has(name)
    })
    const next = this.#remaining.pop()
    if (next === undefined) return 'done'
    calls.schedule(history.add('undo', next.name, nowMs, { id: history.calls.get(next.name)!.id }))
    return null
  }
}
