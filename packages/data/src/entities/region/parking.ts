import { slotOf } from '@troupe/strategies/internal'
import type { WaitingView } from '../../shards/views.ts'
import type { Activation } from '../activation/activation.ts'
import { Delivery, type ParkedDelivery } from '../activation/delivery.ts'
import { DueAlarm } from '../activation/due-alarm.ts'
import { AT_CLAIM } from '../row/entity-row.ts'
import type { Runner } from '../runner/runner.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'

/** A durable message in the queue of its sender. */
interface Queued {
  /** Null for a message from the stash. Others have several copies if their sender has moved. */
  readonly id: string | null
  readonly name: string
}

/** The record of an entity that was evicted while its work waited for a handler. */
interface Parked {
  /** The messages from outboxes, in their order. The row has all other work. */
  readonly deliveries: readonly ParkedDelivery[]
  readonly queued: readonly Queued[]
  /** The number of its alarms that wait, without jobs. */
  readonly alarms: number
  /** Its rows in the alarm index, which stay due. */
  readonly indexTimes: readonly number[]
  /** The wall time of its first alarm that does not wait. */
  readonly wakeMs: number
}

/** Lets the entities of a shard leave memory while their work waits for a handler. The next activation tries that work again. */
export class Parking {
  readonly #shard: ClaimedShard
  readonly #runners: ReadonlyMap<string, Runner>
  readonly #parked = new Map<string, Parked>()

  constructor(shard: ClaimedShard, runners: ReadonlyMap<string, Runner>) {
    this.#shard = shard
    this.#runners = runners
  }

  /** Takes over the work of an entity, if all of it waits for a handler. @returns whether the entity must now be evicted */
  park(runner: Runner): boolean {
    const { activation } = runner
    const { waiting } = this.#shard
    if (!waiting.has(activation.key) || !activation.isLoaded) return false
    const { key, mailbox, row } = activation
    const queues = mailbox.blocked
    const isWaiting = queues.every(
      ([first]) => first?.phase === 'held' && first.mayBeParked && waiting.get(key, first.waitingId!)?.error === null,
    )
    const messages = queues.flat()
    if (!isWaiting || messages.length !== mailbox.open || mailbox.hasWork) return false
    const slots = new Set(messages.flatMap((message) => (message instanceof DueAlarm ? message.slot : [])))
    const others = row.alarms.filter((alarm) => !slots.has(slotOf(alarm)))
    const isBusy = row.collections?.hasGarbage === true || others.some(({ isRunning }) => isRunning)
    if (isBusy || !activation.isQuiet || !runner.mayStop()) return false
    this.#parked.set(key, {
      deliveries: messages.flatMap((message) => (message instanceof Delivery ? (message.parked() ?? []) : [])),
      queued: queuedIn(activation),
      alarms: row.alarms.filter((alarm) => !alarm.isRunning && slots.has(slotOf(alarm))).length,
      indexTimes: [AT_CLAIM, ...row.alarmTimes],
      wakeMs: others[0]?.atMs ?? Number.POSITIVE_INFINITY,
    })
    return true
  }

  /** Gives a new activation its parked messages, ahead of all others. */
  restore(activation: Activation): void {
    const parked = this.#parked.get(activation.key)
    if (parked === undefined) return
    this.#parked.delete(activation.key)
    for (const delivery of parked.deliveries) activation.runner.enqueue(Delivery.restored(activation, delivery))
  }

  /** Whether a due row of the alarm index stands only for parked work. The index is then read again for the entity's next alarm. */
  covers(key: string, atMs: number): boolean {
    const parked = this.#parked.get(key)
    if (parked === undefined || !parked.indexTimes.includes(atMs)) return false
    if (parked.wakeMs <= this.#shard.type.clock.wall()) return false
    this.#shard.alarms.set(parked.wakeMs)
    return true
  }

  /** The number of parked alarms. */
  get alarms(): number {
    let count = 0
    for (const { alarms } of this.#parked.values()) count += alarms
    return count
  }

  /** The waiting work, with a view for each entity, kind and name. */
  *views(): Generator<WaitingView> {
    const { type, waiting } = this.#shard
    const wallMs = type.clock.wall()
    for (const [key, work] of waiting.reported()) {
      const runner = this.#runners.get(key)
      const queued = distinct(this.#parked.get(key)?.queued ?? (runner ? queuedIn(runner.activation) : []))
      const names = new Set(work.flatMap(({ kind, name }) => (kind === 'message' ? name : [])))
      let behind = queued.filter(({ name }) => !names.has(name)).length
      for (const { kind, name, sinceMs, error } of work) {
        const view = { type: type.name, key, count: 1, behind: 0, ...(error !== null && { error }) }
        const ageMs = Math.max(0, Math.round(wallMs - sinceMs))
        if (kind !== 'message') yield { ...view, kind, message: name, ageMs }
        else if (names.delete(name)) {
          const count = Math.max(1, queued.filter((one) => one.name === name).length)
          yield { ...view, kind, message: name, ageMs, count, behind }
          behind = 0
        }
      }
    }
  }
}

function queuedIn({ mailbox }: Activation): readonly Queued[] {
  const deliveries = mailbox.blocked.flat().filter((message) => message instanceof Delivery)
  return deliveries.map(({ source, waitingId, name }) => ({ id: source === null ? null : waitingId, name }))
}

function distinct(queued: readonly Queued[]): readonly Queued[] {
  return [...new Map(queued.map((one) => [one.id ?? one, one])).values()]
}
