import { assert } from '../../rows/errors.ts'
import type { StoredRow } from '../../rows/operations.ts'
import { slotOf } from '../format/alarm.ts'
import { pathOf, type Survivor } from '../format/region-protocol.ts'
import { stateRow } from '../format/row-keys.ts'
import { EntityRow } from '../row/entity-row.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import { OutputGate } from '../shard/output-gate.ts'
import { commit } from '../turn/apply.ts'
import type { Turn } from '../turn/turn.ts'
import { releaseMarks, sweepRows } from './clean-up.ts'
import { CrashGuard } from './crash-guard.ts'
import { Delivery } from './delivery.ts'
import { DueAlarm } from './due-alarm.ts'
import { Followers } from './followers.ts'
import type { Inbound } from './inbound.ts'
import type { Jobs } from './jobs.ts'
import { Mailbox } from './mailbox.ts'
import { Presence } from './presence.ts'
import type { Request } from './request.ts'

/** Takes the messages of an activation, and runs the user's code for them. */
export interface Consumer {
  /** A message was added to the mailbox. */
  arrived(message: Inbound): void
  /** The mailbox may have a message that can run. */
  wake(): void
}

/** State that few entities need. */
class Extras {
  followers: Followers | null = null
  presence: Presence | null = null
  guard: CrashGuard | null = null
  /** The jobs of the current incarnation. */
  jobs: Jobs | null = null
  /** The tasks of `whenLoaded` and `whenLoadEnds`. */
  readonly afterLoad: (() => void)[] = []
  readonly atLoadEnd: (() => void)[] = []
  /** The slots of the alarms that are queued or running. */
  readonly firing: Set<string> = new Set()
  /** Requests without an outcome, by their id. */
  readonly ids: Map<string, Request> = new Map()
  /** Whether a handler has listed the alarms, so that a followed answer may depend on them. */
  areAlarmsListed = false
}

/**
 * An entity on the node that runs it: its row, its queued messages, and the outputs that wait for its writes. It outlives restarts
 * of the actor, and runs no code of the user.
 *
 * Invariants:
 * - No message has a turn before the row is loaded.
 * - An entity is evicted only without an open message and an unsaved write, and commits nothing afterwards.
 */
export class Activation {
  readonly shard: ClaimedShard
  readonly key: string
  /** The time of its last use, in ms of the system's clock. */
  usedMs: number
  readonly #consumer: Consumer
  /** `moved`: the claim has ended. */
  #phase: 'loading' | 'active' | 'evicted' | 'moved' = 'loading'
  #row: EntityRow | null = null
  /** The number of messages whose outcome is not yet released, and of clean-ups in progress. */
  #open = 0
  /** An idle entity has none of these. */
  #mailbox: Mailbox<Inbound> | null = null
  #gate: OutputGate | null = null
  #extras: Extras | null = null

  constructor(shard: ClaimedShard, key: string, consumer: Consumer) {
    this.shard = shard
    this.key = key
    this.#consumer = consumer
    this.usedMs = shard.type.clock.now()
    shard.load({ row: stateRow(key), loaded: (stored) => this.#loaded(stored) })
  }

  get type(): HostedType {
    return this.shard.type
  }

  get path(): string {
    return pathOf(this.type.name, this.key)
  }

  get #ownExtras(): Extras {
    this.#extras ??= new Extras()
    return this.#extras
  }

  // Loading

  get isLoaded(): boolean {
    return this.#row !== null
  }

  get row(): EntityRow {
    assert(this.#row !== null, 'the row of an entity is used after it is loaded')
    return this.#row
  }

  #loaded(stored: StoredRow | null): void {
    assert(this.#phase === 'loading', 'an activation loads its row once')
    const { key, shard } = this
    const row = new EntityRow(this.type, key, stored, shard.evicted.takeSideRow(key))
    row.requests = shard.evicted.takeRequests(key) ?? row.requests
    this.#row = row
    this.#phase = 'active'
    if (row.crashes !== null || row.isBusy) this.guard.countInterrupted()
    for (const message of [...(row.inbox?.stashed ?? [])].reverse()) this.enqueue(new Delivery(this, message), true)
    for (const task of this.#extras?.atLoadEnd.splice(0) ?? []) task()
    for (const task of this.#extras?.afterLoad.splice(0) ?? []) task()
    this.#extras?.followers?.changed('not-found')
    this.#queueAlarms(this.type.clock.wall())
    void sweepRows(this)
    this.#consumer.wake()
  }

  /** Calls `task` now if the row is loaded, and otherwise after the earlier such tasks. */
  whenLoaded(task: () => void): void {
    if (this.isLoaded) task()
    else this.#ownExtras.afterLoad.push(task)
  }

  /** Like `whenLoaded`, but `task` is also called if the claim ends first. */
  whenLoadEnds(task: () => void): void {
    if (this.#phase === 'loading') this.#ownExtras.atLoadEnd.push(task)
    else task()
  }

  /** Whether a task waits for the row. A later request must not overtake it. */
  get hasEarlyTasks(): boolean {
    return (this.#extras?.afterLoad.length ?? 0) > 0
  }

  // Messages

  get mailbox(): Mailbox<Inbound> {
    this.#mailbox ??= new Mailbox()
    return this.#mailbox
  }

  /** Whether the mailbox may have a message that can run. */
  get hasWork(): boolean {
    return this.#mailbox?.hasWork === true
  }

  get openMessages(): number {
    return this.#open
  }

  /** Keeps the entity in memory until `closed` is called. */
  opened(): void {
    this.#open++
  }

  closed(): void {
    assert(this.#open > 0, 'only an open message is closed')
    this.#open--
  }

  enqueue(message: Inbound, isUrgent = false): void {
    if (isUrgent) this.mailbox.pushFront(message)
    else this.mailbox.push(message)
    this.#consumer.arrived(message)
  }

  /** Called when blocked messages may be able to run. */
  resume(): void {
    this.#mailbox?.resume()
    this.#consumer.wake()
  }

  unstash(): void {
    this.#mailbox?.unstash()
  }

  dropExpired(): void {
    this.#mailbox?.removeAll((message) => {
      if (!message.isDone && message.remainingMs() === 0) message.complete(null)
      return message.isDone
    })
  }

  /** Requests without an outcome, by their id. */
  get ids(): Map<string, Request> {
    return this.#ownExtras.ids
  }

  // Commits

  /**
   * Applies a turn to the row, and queues its outputs behind its write.
   *
   * @throws {KeyspaceLimitError} and then changes nothing
   */
  commit(turn: Turn<Inbound>): void {
    assert(this.#phase !== 'evicted', 'an evicted entity commits nothing')
    const { row, type } = this
    const { exists: existed, alarms } = row
    const now = { wallMs: type.clock.wall(), latestWallMs: type.clock.latestWall() }
    commit(row, turn, now, (size) => this.#ownGate.writeFor(size))

    // The messages are the first output, so that on one node the caller's next request finds them handled.
    if (turn.messages !== null) this.#ownGate.send(turn.messages)
    if (turn.tells !== null) for (const tell of turn.tells) this.release(tell)
    if (turn.forward !== null) this.release(turn.forward)
    for (const [message, result] of turn.results) message.committed(result)

    const isChanged = turn.isStateChanged || turn.isForgotten || turn.events !== null || turn.rows !== null
    const isListChanged = alarms !== row.alarms && this.#extras?.areAlarmsListed === true
    if (isChanged || isListChanged || existed !== row.exists) this.#extras?.followers?.changed('stopped')
    if (turn.isForgotten) void sweepRows(this)
    if (alarms === row.alarms) return
    this.knownGuard?.alarmsChanged(alarms, row.alarms)
    this.jobs?.changed(row.alarms)
    this.startJobs()
  }

  get #ownGate(): OutputGate {
    this.#gate ??= new OutputGate(this.shard, this.row)
    return this.#gate
  }

  /** Whether all turns so far are saved. */
  get isSaved(): boolean {
    return this.#gate?.isOpen !== false
  }

  /** Calls `output` when all turns so far are saved, unless the entity has moved by then. */
  release(output: () => void): void {
    if (this.#gate === null) this.shard.confirm(output)
    else this.#gate.release(output)
  }

  /** Saves the row without a turn: after a clean-up, or in the format that the cluster's members now allow. */
  saveAgain(): void {
    this.whenLoaded(() => this.#ownGate.saveAgain())
  }

  // Alarms and jobs

  /** Called when this entity's row in the alarm index is due. @returns whether it must be called again */
  fire(atMs: number): boolean {
    if (!this.isLoaded) {
      this.whenLoaded(() => this.fire(atMs))
      return true
    }
    this.#queueAlarms(this.type.clock.wall())
    // A write in progress may be deleting that row.
    if (!this.isSaved) return true
    if (this.row.indexedAt(atMs)) {
      // The write deletes old events and index rows.
      this.saveAgain()
      void releaseMarks(this)
    }
    return this.row.alarmTimes.includes(atMs)
  }

  /** Queues the jobs that the current incarnation does not run. */
  startJobs(): void {
    this.#queueAlarms(Number.NEGATIVE_INFINITY)
  }

  /** Queues the alarms that are due at a time, and the jobs that the current incarnation does not run. */
  #queueAlarms(wallMs: number): void {
    for (const alarm of this.row.alarms) {
      const isDue = alarm.isRunning ? this.jobs?.runs(alarm) !== true : alarm.atMs <= wallMs
      if (!isDue || this.#ownExtras.firing.has(slotOf(alarm))) continue
      this.#ownExtras.firing.add(slotOf(alarm))
      this.enqueue(new DueAlarm(this, alarm))
    }
  }

  /** Called when a due alarm has its outcome, so that its slot can be queued again. */
  fired(slot: string): void {
    this.#ownExtras.firing.delete(slot)
  }

  listedAlarms(): void {
    this.#ownExtras.areAlarmsListed = true
  }

  /** The jobs of the current incarnation; null if it has started none. */
  get jobs(): Jobs | null {
    return this.#extras?.jobs ?? null
  }

  set jobs(jobs: Jobs | null) {
    this.#ownExtras.jobs = jobs
  }

  /** Aborts the jobs of the incarnation that has ended, and drops its callbacks. */
  endIncarnation(): void {
    const extras = this.#extras
    if (extras === null) return
    const { jobs } = extras
    extras.jobs = null
    jobs?.end()
    extras.presence?.dropListeners()
  }

  get guard(): CrashGuard {
    this.#ownExtras.guard ??= new CrashGuard(this)
    return this.#ownExtras.guard
  }

  /** Null if nothing of this entity was interrupted. */
  get knownGuard(): CrashGuard | null {
    return this.#extras?.guard ?? null
  }

  // Followers

  get followers(): Followers {
    this.#ownExtras.followers ??= new Followers(this)
    return this.#ownExtras.followers
  }

  get presence(): Presence {
    this.#ownExtras.presence ??= new Presence(this)
    return this.#ownExtras.presence
  }

  /** Re-evaluates the followed messages, if there are any. */
  presenceChanged(): void {
    this.#extras?.followers?.changed('not-found')
  }

  /** Whether the entity was forgotten while it was followed: its row is empty, and an earlier follower awaits an evaluation. */
  get isFollowedAfterEnd(): boolean {
    return this.row.isEmpty && this.#extras?.followers?.isRepeating === true
  }

  // Memory

  /** Drops expired requests and records. Called about once a second. */
  tidy(nowMs: number, wallMs: number): void {
    const row = this.#row
    if (row === null) return
    row.requests?.prune(wallMs, this.shard.streams.settledOf)
    if (row.requests?.sessions.length === 0 && this.#open === 0) row.requests = null
    if (this.#gate?.isOpen === true) this.#gate = null
    this.#extras?.followers?.expire(nowMs)
    this.#extras?.presence?.expire(nowMs)
    if (this.#open > 0) this.dropExpired()
    else this.#mailbox = null
  }

  /** Whether the entity has no message, write, job or follower that an eviction would interrupt. */
  get isIdle(): boolean {
    const isFollowed = this.#extras?.followers?.isEmpty === false || (this.#extras?.presence?.size ?? 0) > 0
    return this.#phase === 'active' && this.#open === 0 && this.isSaved && !isFollowed && !this.row.isBusy
  }

  /** @param defaults the fields of the state that are not saved */
  evict(defaults: Uint8Array | null): void {
    assert(this.isIdle, 'only an idle entity is evicted')
    this.#phase = 'evicted'
    this.shard.evicted.keep(this.row, defaults)
  }

  /** Called when the claim has ended. @returns the work that the storage may have as running, although this process has survived it */
  move(moved: Error): readonly Survivor[] {
    this.#phase = 'moved'
    this.#extras?.followers?.end(moved)
    for (const task of this.#extras?.atLoadEnd.splice(0) ?? []) task()
    const survivors = new Map<string, Survivor>()
    for (const slot of this.jobs?.slots ?? []) survivors.set(slot, { slot, count: 0, alone: 0 })
    for (const survivor of this.knownGuard?.end() ?? []) survivors.set(survivor.slot, survivor)
    return [...survivors.values()]
  }
}
