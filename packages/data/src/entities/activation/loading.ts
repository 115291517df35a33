import type { StoredRow } from '../../rows/operations.ts'
import { stateRow } from '../format/row-keys.ts'
import { EntityRow } from '../row/entity-row.ts'
import type { Load } from '../shard/claimed-shard.ts'
import type { Activation } from './activation.ts'
import { sweepRows } from './clean-up.ts'
import { guardOf } from './crash-guard.ts'
import { Delivery } from './delivery.ts'

/** The first phase of an activation. It waits for the entity's row, and then resumes the work that the row records. */
export class Loading implements Load {
  /** The key of that row. */
  readonly row: string
  readonly #activation: Activation
  /** Most loads have no tasks. */
  #afterLoad: (() => void)[] | null = null
  #atEnd: (() => void)[] | null = null

  constructor(activation: Activation) {
    this.row = stateRow(activation.key)
    this.#activation = activation
  }

  /** Whether a task waits for the row. A later request must not overtake it. */
  get hasTasks(): boolean {
    return this.#afterLoad !== null
  }

  /** Calls `task` when the row is loaded, after the earlier such tasks. */
  afterLoad(task: () => void): void {
    this.#afterLoad ??= []
    this.#afterLoad.push(task)
  }

  /** Calls `task` when the row is loaded, or when the claim ends first. */
  atEnd(task: () => void): void {
    this.#atEnd ??= []
    this.#atEnd.push(task)
  }

  loaded(stored: StoredRow | null): void {
    const activation = this.#activation
    const { key, shard, type, runner } = activation
    const row = new EntityRow(type, key, stored, shard.evicted.takeSideRow(key))
    row.requests = shard.evicted.takeRequests(key) ?? row.requests
    activation.activate(row)
    if (row.crashes !== null || row.isBusy) guardOf(activation).countInterrupted()
    for (const message of [...(row.inbox?.stashed ?? [])].reverse())
      runner.enqueue(new Delivery(activation, message), true)
    this.end()
    for (const task of this.#afterLoad ?? []) task()
    activation.audience?.followers?.changed('not-found')
    if (row.alarms.length > 0) activation.alarms.queueDue(type.clock.wall())
    void sweepRows(activation)
    runner.resume()
  }

  /** Called when the activation has left this phase. */
  end(): void {
    for (const task of this.#atEnd ?? []) task()
  }
}
