import type { MessageFault } from '@troupe/transport-memory/simulated'
import type { HistoryEvent } from '../checkers/history.ts'
import type { NemesisOperation } from '../nemesis/nemesis.ts'
import type { Coverage } from './coverage.ts'
import type { Scenario } from './scenario.ts'
import type { RunLimitError } from './simulation-error.ts'
import type { TraceEvent } from './trace.ts'
import type { Violation } from './violation.ts'

/** Options of {@link simulate}. */
export interface SimulateOptions {
  readonly scenario: Scenario
  /** Determines the run. A text, such as a commit hash, is hashed, unless it consists of digits. */
  readonly seed: number | string
  /**
   * Order of events that are due at the same instant: `explore` is random, `fifo` as they became due. Default
   * `explore`.
   */
  readonly mode?: 'fifo' | 'explore'
  /** Replaces the nemesis operations drawn from the seed. */
  readonly nemesis?: readonly NemesisOperation[]
  /** Replaces the faults of single frames drawn from the seed. */
  readonly messageFaults?: readonly MessageFault[]
  /** Replaces the value of the scenario. */
  readonly durationMs?: number
  /** Number of nodes. Replaces the value of the scenario or the seed. */
  readonly nodes?: number
  /** Number of clients. Replaces the value of the scenario. */
  readonly clients?: number
  /** Maximum number of operations of all clients together. */
  readonly operations?: number
  /**
   * Numbers of client operations to skip, from 1 in the order in which they begin. They are neither run nor recorded,
   * and `client.operation` returns undefined as after an error.
   */
  readonly leftOut?: readonly number[]
  /** Whether to record all events, for diagrams. Default false. */
  readonly record?: boolean
  /** Whether calls whose results do not depend on the seed are violations. Default true. */
  readonly trap?: boolean
  /** Maximum CPU time of one turn, in ms. A longer turn is cut off, and counts as a livelock. Default 10,000. */
  readonly turnLimitMs?: number
  /** Time limit of the run, in ms of real time. Then `simulate` rejects with a {@link RunLimitError}. Default: none. */
  readonly runLimitMs?: number
}

/** The result of a run. It is plain data, which can be written to a file and replayed from it. */
export interface Run {
  readonly scenario: string
  readonly seed: string
  /** Empty if the run is correct. */
  readonly violations: readonly Violation[]
  readonly history: readonly HistoryEvent[]
  /** Hash of all events, 16 hexadecimal digits. Equal for equal runs, on every engine. */
  readonly hash: string
  /** The hash after each 1,024 events. */
  readonly checkpoints: readonly string[]
  readonly events: number
  readonly simulatedMs: number
  /** Nemesis operations that were applied. */
  readonly nemesis: readonly NemesisOperation[]
  readonly messageFaults: readonly MessageFault[]
  readonly nodes: readonly string[]
  /** All events in order; empty without `record`. */
  readonly trace: readonly TraceEvent[]
  /** Outcomes of client operations, and whether nodes were connected. */
  readonly coverage: Coverage
  /** Size of the run. */
  readonly draws: {
    readonly nodes: number
    readonly clients: number
    readonly durationMs: number
    /** Includes skipped ones. */
    readonly operations: number
  }
}
