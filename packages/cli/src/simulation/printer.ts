import type { Violation } from '@troupe/testkit'

/** The output of a simulation, for the command `troupe` and for `npm run sim`. */
export interface Printer {
  /** Prints a line of the result. */
  out(line: string): void
  /** Prints progress and errors, which include their line ends. */
  err(text: string): void
  /** Whether progress may go back to the start of its line. */
  readonly isTerminal: boolean
}

/** The command was called wrongly: exit status 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** Quotes a word for a shell. */
export function quoted(word: string): string {
  return /^[\w./:+@%-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}

const STATUS: Readonly<Record<Violation['kind'], number>> = { safety: 1, liveness: 3, crash: 4, nondeterminism: 5 }

/** There is no violation, but too few seeds have tested something. */
export const NOTHING_TESTED = 6
/** The command itself has failed, and says nothing of the scenario. EX_SOFTWARE of sysexits.h. */
export const BROKEN = 70
export const INTERRUPTED = 130

/** The status of a command that has found these violations: the lowest one, which is the most severe. */
export function exitStatus(violations: readonly Violation[]): number {
  return violations.length === 0 ? 0 : Math.min(...violations.map(({ kind }) => STATUS[kind]))
}
