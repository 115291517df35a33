import { TroupeError } from '@troupe/core'
import type { Violation } from './violation.ts'

/**
 * Code in a simulation used a clock, random numbers, a timer or a file of the host, whose results do not depend on the
 * seed.
 */
export class AmbientCallError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.AmbientCallError')
  override readonly name = 'AmbientCallError'
  readonly code = 'AMBIENT_CALL'
  /** The call, such as `Date.now()`. */
  readonly call: string
  /** File, line and column of the call. */
  readonly site: string

  constructor(call: string, site: string, wayOut: string) {
    super(`${call} at ${site}: its result does not depend on the seed, so a replay would differ; ${wayOut}`)
    this.call = call
    this.site = site
  }
}

/** Virtual time does not advance, as turns at one instant follow one another without end. */
export class LivelockError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.LivelockError')
  override readonly name = 'LivelockError'
  readonly code = 'LIVELOCK'
  /** Actor and message of the last turn: `/user/store with "put"`. Null if unknown. */
  readonly last: string | null
  /** The time limit that has ended the turns. Null if a count of turns, messages or clock reads has. */
  readonly turnLimitMs: number | null

  constructor(what: string, last: string | null, turnLimitMs: number | null = null) {
    const who = last === null ? '' : ` (last active: ${last})`
    super(`${what}${who}: virtual time cannot advance; check for an actor that sends itself messages without a delay`)
    this.last = last
    this.turnLimitMs = turnLimitMs
  }
}

/** A run took longer than `runLimitMs`, and was abandoned. */
export class RunLimitError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.RunLimitError')
  override readonly name = 'RunLimitError'
  readonly code = 'RUN_LIMIT'
  readonly limitMs: number

  constructor(limitMs: number) {
    super(
      `the run did not finish within ${limitMs} ms of real time and was aborted; raise runLimitMs, or shorten the run`,
    )
    this.limitMs = limitMs
  }
}

/** A turn was cut off while the machine gave it too little CPU time. That says nothing about the program. */
export class MachineStalledError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.MachineStalledError')
  override readonly name = 'MachineStalledError'
  readonly code = 'MACHINE_STALLED'
  /** The virtual time of the turn. */
  readonly atMs: number

  constructor(waitedMs: number, cpuMs: number, atMs: number) {
    super(
      `a turn got only ${Math.round(cpuMs)} ms of CPU time in ${waitedMs} ms, because this machine is overloaded or was paused; ` +
        'run the test again, or raise turnLimitMs',
    )
    this.atMs = atMs
  }
}

/** An expected event did not happen within a limit of virtual time. */
export class NotInTimeError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotInTimeError')
  override readonly name = 'NotInTimeError'
  readonly code = 'NOT_IN_TIME'
  readonly withinMs: number

  constructor(what: string, withinMs: number) {
    super(
      `${what} within ${withinMs} ms of virtual time; raise withinMs, or set record: true and inspect world.trace.events`,
    )
    this.withinMs = withinMs
  }
}

/** `advance`, `during`, `until` or `run` of a world was called while another of them was running. */
export class SimulationRunningError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.SimulationRunningError')
  override readonly name = 'SimulationRunningError'
  readonly code = 'SIMULATION_RUNNING'

  constructor() {
    super(
      'the simulation is already running; await the current step before the next, and do not advance time from code that runs on a simulated node',
    )
  }
}

/** A simulated machine does not exist, exists already, or has no system. */
export class NoNodeError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoNodeError')
  override readonly name = 'NoNodeError'
  readonly code = 'NO_NODE'

  constructor(message: string) {
    super(message)
  }
}

/** A run has violated a property. */
export class ViolationError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ViolationError')
  override readonly name = 'ViolationError'
  readonly code = 'VIOLATION'
  readonly violation: Violation

  constructor(violation: Violation) {
    const { kind, name, message, atMs, node } = violation
    super(`${kind} violation "${name}" at ${atMs} ms${node === undefined ? '' : ` on ${node}`}: ${message}`)
    this.violation = violation
  }
}
