import { StaleEpochError } from '../failover/fence.ts'
import type { Append, Appended, Install, Part, View } from './replica-protocol.ts'
import { comparePositions, type LogEntry, type Position, type ReplicationLog, START } from './replication-log.ts'
import { type Group, joined, type Standing } from './standing.ts'
import type { StateMachine } from './state-machine.ts'
import { Joiner } from './value-parts.ts'

/** A copy of the replicated state: a state machine, its log and its epoch. */
export class Copy {
  readonly log: ReplicationLog
  readonly #path: string
  readonly #machine: StateMachine<unknown, unknown>
  /** The greatest epoch that it has adopted; 0 before the first. */
  epoch = 0
  #applied = 0
  #standing: Standing | null = null
  /** The unfinished transfer. The state and the position change only with its last part. */
  #incoming: { readonly transfer: number; readonly joiner: Joiner; count: number } | null = null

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

  /** Null until this copy has joined a group. */
  get standing(): Standing | null {
    return this.#standing
  }

  /** Joins the current epoch as its primary. */
  lead({ backups, group }: View): void {
    const remembered: Group = this.#standing ?? { origin: null, size: backups.length + 1, floor: START }
    this.#standing = { ...joined(this.#standing, this.epoch, group ?? remembered, this.position), hasLed: true }
  }

  /** Notes that the writes up to `floor` are acknowledged. */
  raiseFloor(floor: Position): void {
    const standing = this.#standing
    if (standing !== null && comparePositions(floor, standing.floor) > 0) this.#standing = { ...standing, floor }
  }

  /** Adopts an epoch, and drops the parts that an earlier primary has sent. */
  adopt(epoch: number): void {
    this.epoch = epoch
    this.#incoming = null
  }

  /** Applies the next entry. @returns its result @throws what the state machine throws, after counting it as applied */
  applyNext(): unknown {
    const entry = this.log.at(this.#applied + 1)
    if (entry === undefined) throw new RangeError(`cannot apply entry ${this.#applied + 1}, because it is missing`)
    this.#applied++
    return this.#machine.apply(entry.operation)
  }

  /** Appends and applies entries of the primary, if they follow the last entry of this copy. */
  append({ previous, entries, group, floor }: Append): Appended {
    if (group !== undefined && this.#standing?.epoch !== this.epoch)
      this.#standing = joined(this.#standing, this.epoch, group, previous)
    if (floor !== undefined) this.raiseFloor(floor)
    const { sequence, epoch } = this.position
    const fits = previous.sequence === sequence && previous.epoch === epoch
    if (fits) for (const entry of entries) this.#take(entry)
    if (group === undefined) return { fits, position: this.position }
    const received = this.#incoming && { transfer: this.#incoming.transfer, count: this.#incoming.count }
    return { fits, position: this.position, received }
  }

  /** Collects the parts of a request, and handles the request with the last one. */
  receive({ transfer, index, count, content }: Part): Appended {
    if (index === 0) this.#incoming = { transfer, joiner: new Joiner(), count: 0 }
    const incoming = this.#incoming
    if (incoming?.transfer !== transfer || incoming.count !== index) return { fits: false, position: this.position }
    incoming.joiner.add(content)
    incoming.count++
    if (incoming.count < count) return { fits: true, position: this.position }
    this.#incoming = null
    const request = incoming.joiner.value as Append | Install
    return 'snapshot' in request ? this.install(request) : this.append(request)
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
    this.log.append(entry)
    this.log.compact(this.#applied)
    try {
      this.applyNext()
    } catch {
      // The operation failed at the primary in the same way, and the caller got the error there.
    }
  }
}
