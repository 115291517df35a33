import { crashClass, stackOf } from './crash-class.ts'
import type { Process } from './process.ts'
import { AmbientCallError, LivelockError, ViolationError } from './simulation-error.ts'
import { LIVELOCK, type Violation } from './violation.ts'

/** Collects the violations of a run. */
export class Findings {
  /** In the order in which they were found. */
  readonly violations: Violation[] = []
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Reports a call whose result does not depend on the seed. */
  ambient({ call, message }: AmbientCallError, process: Process | null): void {
    this.#add('nondeterminism', `ambient: ${call}`, message, process)
  }

  /** Reports an uncaught error. @param what how it surfaced, such as `uncaught-exception` */
  faulted(thrown: unknown, what: string, process: Process | null): void {
    // An ambient call was already reported, and errors of a process that has ended do not count.
    if (thrown instanceof AmbientCallError || process?.isAlive === false) return
    const name = thrown instanceof LivelockError ? LIVELOCK : crashClass(what, thrown)
    // The stack of a livelock is that of the check. It only helps if the actor is unknown.
    const message = thrown instanceof LivelockError && thrown.last !== null ? thrown.message : stackOf(thrown)
    const turnLimitMs = thrown instanceof LivelockError ? thrown.turnLimitMs : null
    this.#add('crash', name, message, process, turnLimitMs === null ? {} : { turnLimitMs })
  }

  #add(
    kind: Violation['kind'],
    name: string,
    message: string,
    process: Process | null,
    more: Partial<Violation> = {},
  ): void {
    const where = process === null || process.isOutside ? {} : { node: process.name }
    this.violations.push({ kind, name, message, atMs: this.#nowMs(), ...where, ...more })
  }

  /** @throws {ViolationError} with the first violation found during `run` */
  async check(run: () => Promise<void>): Promise<void> {
    const before = this.violations.length
    await run()
    const violation = this.violations[before]
    if (violation !== undefined) throw new ViolationError(violation)
  }
}
