import { StaleEpochError } from '../failover/fence.ts'
import type { Append, Appended, Install } from './replica-protocol.ts'
import type { LogEntry, Position, ReplicationLog } from './replication-log.ts'
import type { StateMachine } from './state-machine.ts'

/** A copy of the replicated state: a state machine, its log and its epoch. */
export class Copy {
  readonly log: ReplicationLog
  readonly #path: string
  readonly #machine: StateMachine<unknown, unknown>
  /** The greatest epoch that it has adopted; 0 before the first. */
  epoch = 0
  #applied = 0

  constructor(path: string, machine: StateMachine<unknown, unknown>, log: ReplicationLog) {
    this.#path = path
    this.#machine = machine
    this.log = log
  }

  /** The position of the last entry. */
  get position(): Position {
    return this.log.last
  }

  /** The sequence number of the last applied entry. */
  get applied(): number {
    return this.#applied
  }

  /** Appends an entry to the log, which is applied later. */
  enter(entry: LogEntry): void {
    this.log.append(entry, this.#applied)
  }

  /** Applies the next entry. @returns its result @throws what the state machine throws, after counting it as applied */
  applyNext(): unknown {
    const entry = this.log.at(this.#applied + 1)
    if (entry === undefined) throw new RangeError(`cannot apply entry ${this.#applied + 1}, because it is missing`)
    this.#applied++
    return this.#machine.apply(entry.operation)
  }

  /** Appends and applies entries of the primary, if they follow the last entry of this copy. */
  append({ previous, entries }: Append): Appended {
    const { sequence, epoch } = this.position
    const fits = previous.sequence === sequence && previous.epoch === epoch
    if (fits) for (const entry of entries) this.#take(entry)
    return { fits, position: this.position }
  }

  install({ position, snapshot }: Install): Appended {
    this.#machine.restore(snapshot)
    this.log.reset(position)
    this.#applied = position.sequence
    return { fits: true, position: this.position }
  }

  /** Returns the state with its position. It does not include entries that are not applied yet. */
  snapshot(): Install {
    return { epoch: this.epoch, position: this.log.positionAt(this.#applied), snapshot: this.#machine.snapshot() }
  }

  /** Drops entries that a former primary has not replicated to enough backups. */
  forgetUnapplied(): void {
    this.log.truncate(this.#applied)
  }

  stale(epoch: number): StaleEpochError {
    return new StaleEpochError(this.#path, epoch, this.epoch)
  }

  #take(entry: LogEntry): void {
    this.enter(entry)
    try {
      this.applyNext()
    } catch {
      // The operation failed at the primary in the same way, and the caller got the error there.
    }
  }
}
