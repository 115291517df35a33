import { TroupeError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { HistoryEvent } from '../checkers/history.ts'

/** Options of a recorded operation. */
export interface OperationOptions {
  /** Operations on different keys are checked separately. */
  readonly key?: string
  /** Input of the operation. */
  readonly value?: unknown
  /** Whether it is read-only. Without an answer it then counts as failed, as it had no effect. */
  readonly read?: boolean
}

/** Checked at run time, as scenarios run with their types stripped. */
const CHECKS = {
  key: (value: unknown) => (typeof value === 'string' ? null : 'a string'),
  value: is.anything,
  read: is.boolean,
} as const

/** Receives the events of a history. */
export type Recorded = (event: HistoryEvent) => void

/**
 * Records the operations of one client as events of a history. A process of a history does one thing at a time, and
 * nothing after an unknown outcome. So a client uses as many processes as it needs: `c1`, `c1.2`, `c1.3`.
 */
export class Operations {
  /** Number of operations begun, including skipped ones. */
  count = 0
  /** Number of operations that succeeded. */
  ok = 0
  readonly #client: string
  readonly #nowMs: () => number
  readonly #record: Recorded
  readonly #isLeftOut: () => boolean
  /** Processes that are free to begin an operation. */
  readonly #idle: string[] = []
  #processes = 0

  /** @param isLeftOut called for each operation; true: skip it */
  constructor(client: string, nowMs: () => number, record: Recorded, isLeftOut: () => boolean) {
    this.#client = client
    this.#nowMs = nowMs
    this.#record = record
    this.#isLeftOut = isLeftOut
  }

  /**
   * Records an invoke, and then `ok` with the result of `run`, `fail` if it certainly had no effect, or `info` if it
   * may have had one.
   *
   * @returns the result of `run`; undefined when it rejects, and when the operation is skipped
   * @throws {UnknownOptionError | InvalidOptionError}
   */
  async operation<T>(f: string, options: OperationOptions, run: () => Promise<T>): Promise<T | undefined> {
    checkOptions(`operation "${f}"`, options, CHECKS)
    const { key, value, read } = options
    this.count++
    if (this.#isLeftOut()) return undefined
    const process = this.#idle.pop() ?? this.#newProcess()
    this.#add('invoke', process, f, key, value)
    try {
      const result = await run()
      this.ok++
      this.#add('ok', process, f, key, result)
      this.#idle.push(process)
      return result
    } catch (error) {
      const failed = read === true || isNotSent(error)
      this.#add(failed ? 'fail' : 'info', process, f, key, value, reasonOf(error))
      if (failed) this.#idle.push(process)
      return undefined
    }
  }

  /** Without object spread where possible, which is ten times slower. Called twice per operation. */
  #add(
    type: HistoryEvent['type'],
    process: string,
    f: string,
    key: string | undefined,
    value: unknown,
    error?: string,
  ): void {
    const at = this.#nowMs()
    if (error !== undefined) this.#record({ process, type, f, ...(key === undefined ? {} : { key }), value, at, error })
    else if (key === undefined) this.#record({ process, type, f, value, at })
    else this.#record({ process, type, f, key, value, at })
  }

  #newProcess(): string {
    return ++this.#processes === 1 ? this.#client : `${this.#client}.${this.#processes}`
  }
}

/** Whether an `AskError`, or an error of a strategy, says that nothing was sent. */
function isNotSent(error: unknown): boolean {
  return error instanceof TroupeError && 'outcome' in error && error.outcome === 'not-sent'
}

/** Returns the reason of an error. Never empty, as a `fail` without a reason would count as a regular answer. */
function reasonOf(error: unknown): string {
  if (!Error.isError(error)) return String(error) || 'rejected'
  return error.message || error.name || 'rejected'
}
