import { type AnyRef, type DeadLetterReason, InvalidOptionError } from '@troupe/core'
import type { KeyedActor } from '@troupe/core/internal'
import type { StoredRow } from '../../rows/operations.ts'
import { plainId } from '../format/callers.ts'
import { type Failure, failureOf, NO_ANSWER, notKept, type Outcome } from '../format/outcome.ts'
import { pathOf, REMEMBERED_MS, type RosterReport, type Survivor } from '../format/region-protocol.ts'
import { slotOf } from '../format/row-format.ts'
import { stateRow } from '../format/row-keys.ts'
import { type Deduplication, pollSender } from '../row/deduplication.ts'
import { EntityRow } from '../row/entity-row.ts'
import { releaseMarks } from '../row/inbox.ts'
import { RequestId } from '../row/request-ids.ts'
import { Runner } from '../runner/runner.ts'
import { refusalAfter } from '../shard/backlog.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import { OutputGate, type Write } from '../shard/output-gate.ts'
import { commit, recordOutcome } from '../turn/commit.ts'
import { Turn } from '../turn/turn.ts'
import { CrashGuard } from './crash-guard.ts'
import { type Follower, Followers, Query } from './followers.ts'
import { Delivery, DueAlarm, type Inbound, JobTurn, Request } from './inbound.ts'
import type { Admission } from './mailbox.ts'
import { Presence } from './presence.ts'

/** State that few entities need. */
class Extras {
  followers: Followers | null = null
  presence: Presence | null = null
  guard: CrashGuard | null = null
  /** Requests and alarm wake-ups that arrived before the row was loaded. */
  early: (() => void)[] = []
  /** Messages to `ctx.self` that arrived before the row was loaded. */
  readonly starts: ((actor: AnyRef | null) => void)[] = []
  /** The slots of the alarms that are queued or running. */
  readonly firing: Set<string> = new Set()
  /** Whether a handler has listed the alarms, so that a followed answer may depend on them. */
  areAlarmsListed = false
  /** Requests without an outcome, by their id. */
  readonly ids: Map<string, Request> = new Map()
}

/**
 * An entity on the node that runs it. It decides which messages get a turn, and when their outcomes are released. It outlives
 * restarts of the actor.
 */
export class Activation {
  readonly shard: ClaimedShard
  readonly key: string
  /** Null until it is loaded. */
  row: EntityRow | null = null
  readonly runner: Runner = new Runner(this)
  /** The time of its last use, in ms of the system's clock. */
  usedMs: number
  /** The number of messages whose outcome is not yet released. */
  #open = 0
  /** Null before the first write. */
  #gate: OutputGate | null = null
  #extras: Extras | null = null

  constructor(shard: ClaimedShard, key: string) {
    this.shard = shard
    this.key = key
    this.usedMs = shard.region.clock.now()
    shard.load({ row: stateRow(key), loaded: (row) => this.#loaded(row) })
  }

  get path(): string {
    return pathOf(this.shard.region.type, this.key)
  }

  /** False after its eviction, and after the end of its claim. */
  get isActive(): boolean {
    return this.shard.activations.get(this.key) === this
  }

  get #ownExtras(): Extras {
    this.#extras ??= new Extras()
    return this.#extras
  }

  /** Use it only once the row is loaded. */
  get guard(): CrashGuard {
    this.#ownExtras.guard ??= new CrashGuard(this)
    return this.#ownExtras.guard
  }

  /** Null if nothing of this entity was interrupted. */
  get knownGuard(): CrashGuard | null {
    return this.#extras?.guard ?? null
  }

  /** Whether all turns so far are saved. */
  get isSaved(): boolean {
    return this.#gate?.isOpen !== false
  }

  #loaded(stored: StoredRow | null): void {
    const { evicted, region, sideRows } = this.shard
    const row = new EntityRow(stored, region.types, sideRows.get(this.key))
    sideRows.delete(this.key)
    row.requests = evicted.get(this.key) ?? row.requests
    evicted.delete(this.key)
    this.row = row
    if (row.crashes !== null || row.isBusy) this.guard.countInterrupted()
    for (const message of [...(row.inbox?.stashed ?? [])].reverse()) this.enqueue(new Delivery(message, null), true)
    for (const started of this.#extras?.starts.splice(0) ?? []) this.start(started)
    for (const task of this.#extras?.early.splice(0) ?? []) task()
    this.#extras?.followers?.changed('not-found')
    this.#fireDue()
    void row.collections?.sweep(this)
    this.runner.wake()
  }

  // Arrival

  /** @param isRepeated whether it may have been handled before */
  request(request: Request, isRepeated: boolean, id: string | null, refusal: Failure | null = null): void {
    const { row } = this
    request.isRepeated = isRepeated
    // These requests must be checked against the row first. The mailbox keeps all others in order.
    if (row === null && (isRepeated || id !== null || refusal !== null || (this.#extras?.early.length ?? 0) > 0)) {
      this.#ownExtras.early.push(() => this.request(request, isRepeated, id, refusal))
      return
    }
    const first = isRepeated ? row?.requests?.outcomeOf(request.sender, request.number) : undefined
    if (first !== undefined) {
      this.#open++
      this.respond(request, first ?? notKept())
    } else if (refusal !== null) {
      // Record the rejection: if it is lost, the retried request must not run after a later one.
      this.#open++
      this.fail(request, refusal)
    } else if (id === null || this.#identify(request, id)) this.enqueue(request)
  }

  /** Looks up the id of a request. @returns false if another request with that id is in progress */
  #identify(request: Request, id: string): boolean {
    const { ids } = this.#ownExtras
    const { clock, types } = this.shard.region
    const duplicate = ids.get(id)
    if (duplicate !== undefined) {
      if (duplicate.name !== request.name) request.respond(reused(id, duplicate.name), types)
      else if (duplicate.duplicates === null) duplicate.duplicates = [request]
      else duplicate.duplicates.push(request)
      return false
    }
    ids.set(id, request)
    const row = new RequestId(this.key, id)
    request.id = row
    request.idKeptUntilMs = clock.now() + REMEMBERED_MS
    const loaded = (stored: StoredRow | null): void => {
      const first = row.loaded(stored, clock.wall())
      if (first !== null && !request.isDone)
        this.respond(request, first.name === request.name ? (first.outcome ?? notKept()) : reused(id, first.name))
      this.runner.resume()
    }
    this.shard.load({ row: row.row, loaded })
    return true
  }

  enqueue(message: Inbound, isUrgent = false): void {
    this.#open++
    this.runner.receive(message, isUrgent)
  }

  /** Starts the actor for a message to `ctx.self`. @param started gets null if it cannot start */
  start(started: (actor: AnyRef | null) => void): void {
    if (this.row === null) this.#ownExtras.starts.push(started)
    else started(this.runner.start())
  }

  /** Counts a message that arrived through the actor's own mailbox. */
  opened(): void {
    this.#open++
  }

  follow(follower: Follower): void {
    this.usedMs = this.shard.region.clock.now()
    this.#ownExtras.followers ??= new Followers(this)
    this.#ownExtras.followers.add(follower)
  }

  get presence(): Presence {
    this.#ownExtras.presence ??= new Presence()
    return this.#ownExtras.presence
  }

  /** Applies the changes to the followers on one node. @returns the number of followers there, and in all */
  report(roster: string, changes: RosterReport[4]): readonly [own: number, all: number] {
    const { presence } = this
    this.usedMs = this.shard.region.clock.now()
    presence.apply(roster, changes, this.usedMs)
    if (changes.length > 0) this.#presenceChanged()
    return [presence.sizeOf(roster), presence.size]
  }

  #presenceChanged(): void {
    if (this.presence.isRead) this.#ownExtras.followers?.changed('not-found')
  }

  /** Whether the entity was forgotten while it was followed: its row is empty, and an earlier follower awaits an evaluation. */
  get isFollowedAfterEnd(): boolean {
    return this.row!.isEmpty && this.#extras?.followers?.isRepeating === true
  }

  /** Called when this entity's row in the alarm index is due. @returns whether it must be called again */
  fire(atMs: number): boolean {
    const { row } = this
    if (row === null) {
      this.#ownExtras.early.push(() => this.fire(atMs))
      return true
    }
    this.#fireDue()
    // A write in progress may be deleting that row.
    if (this.#gate?.isOpen === false) return true
    if (row.indexedAt(atMs)) void this.#cleanUp(row)
    return row.alarmTimes.includes(atMs)
  }

  /** Queues the due alarms, and the jobs that the current incarnation does not run. */
  #fireDue(wallMs: number = this.shard.region.clock.wall()): void {
    for (const alarm of this.row!.alarms) {
      if (alarm.isRunning ? this.runner.life?.knownBackground?.jobs?.runs(alarm) === true : alarm.atMs > wallMs)
        continue
      const { firing } = this.#ownExtras
      if (firing.has(slotOf(alarm))) continue
      firing.add(slotOf(alarm))
      this.enqueue(new DueAlarm(alarm))
    }
  }

  /** Queues the jobs that the current incarnation does not run. */
  startJobs(): void {
    this.#fireDue(Number.NEGATIVE_INFINITY)
  }

  /** Called when the previous owner reports that its process has survived these jobs or messages. */
  acquit(survivors: readonly Survivor[], wasBlocked: boolean): void {
    if (this.row === null) this.#ownExtras.early.push(() => this.acquit(survivors, wasBlocked))
    else this.knownGuard?.acquit(survivors, wasBlocked)
  }

  listedAlarms(): void {
    this.#ownExtras.areAlarmsListed = true
  }

  // Turns

  /** Decides whether the next message of a sender runs. */
  admit(message: Inbound): Admission {
    if (message.isDone) return 'skip'
    if (message.isHeld) return 'wait'
    const row = this.row!
    if (message.remainingMs() === 0) return this.#skip(message, null)
    if (message instanceof Request) {
      if (message.isAdmitted) return 'run'
      if (message.id?.isLoaded === false) return 'wait'
      row.requests?.sessionOf(message.sender)?.acknowledge(message.answered)
      if (row.requests?.isFull(message.sender) === true && !this.#makeRoom(row.requests, message.sender)) return 'wait'
      if (this.#rejectIfOverloaded(message)) return 'skip'
      message.isAdmitted = true
    } else if (message instanceof Delivery) {
      if (message.source === null || row.inbox?.has(message.source) !== true) return this.#guarded(message)
      this.knownGuard?.survived(message)
      return this.#skip(message, NO_ANSWER)
    } else if (message instanceof DueAlarm) {
      // The alarm may have been changed meanwhile.
      const alarm = row.alarms.find((one) => slotOf(one) === message.slot)
      const isDue = alarm !== undefined && (alarm.isRunning || alarm.atMs <= this.shard.region.clock.wall())
      if (!isDue) return this.#skip(message, null)
      message.alarm = alarm
      return this.#guarded(message)
    } else if (message instanceof JobTurn) {
      if (!message.isWanted) return this.#skip(message, null)
    } else if (message instanceof Query) this.#ownExtras.followers!.begin(message)
    return 'run'
  }

  /** A handler that lists rows cannot be undone, so an ask is rejected before its turn if a listing would take too long. */
  #rejectIfOverloaded(request: Request): boolean {
    const backlogMs = this.shard.region.shards.listBacklogMs?.(this.shard.number) ?? 0
    if (backlogMs === 0 || request.isTell || request.isRepeated) return false
    const refusal = refusalAfter(backlogMs, request.remainingMs() ?? Number.POSITIVE_INFINITY)
    if (refusal !== null) this.fail(request, refusal)
    return refusal !== null
  }

  #guarded(message: DueAlarm | Delivery): Admission {
    return this.knownGuard !== null || CrashGuard.mayBeRepeated(message, this) ? this.guard.admit(message) : 'run'
  }

  #skip(message: Inbound, outcome: Outcome | null): 'skip' {
    this.respond(message, outcome)
    return 'skip'
  }

  /** @throws {KeyspaceLimitError} and then changes nothing */
  commit(turn: Turn): void {
    const row = this.row!
    const { exists: existed, alarms } = row
    commit(this, turn)
    const isChanged = turn.isStateChanged || turn.isForgotten || turn.events !== null || turn.rows !== null
    const isListChanged = alarms !== row.alarms && this.#extras?.areAlarmsListed === true
    if (isChanged || isListChanged || existed !== row.exists) this.#extras?.followers?.changed('stopped')
    if (turn.isForgotten) void row.collections?.sweep(this)
    if (alarms === row.alarms) return
    this.knownGuard?.alarmsChanged(alarms, row.alarms)
    this.runner.life?.knownBackground?.jobs?.changed(row.alarms)
    this.startJobs()
  }

  /** Completes a message with a turn that has no other effects. */
  settle(message: Inbound, outcome: Outcome): void {
    if (this.shard.isOver) return
    const turn = new Turn()
    turn.results.set(message, outcome)
    try {
      this.commit(turn)
    } catch (error) {
      this.fail(message, { ...failureOf(error), outcome: 'unknown', reason: 'not-serializable' })
    }
  }

  /** Fails a message whose turn was not committed. A request with an id can be retried. */
  fail(message: Inbound, failure: Failure): void {
    if (message instanceof Request) recordOutcome(this, message, failure, false)
    this.respond(message, failure)
  }

  // Outputs

  writeFor(rowBytes: number, otherBytes: number): Write {
    this.#gate ??= new OutputGate(this.shard, this.key, this.row!)
    return this.#gate.writeFor(rowBytes, otherBytes)
  }

  /** Calls `output` when all turns so far are saved, unless the entity has moved by then. */
  release(output: () => void): void {
    if (this.#gate === null) this.shard.confirm(output)
    else this.#gate.release(output)
  }

  /** Answers a message when all turns so far are saved. @param outcome null if the sender no longer waits */
  respond(message: Inbound, outcome: Outcome | null): void {
    message.isDone = true
    if (message instanceof DueAlarm) this.#ownExtras.firing.delete(message.slot)
    const isDeadLetter = message instanceof Delivery && outcome !== null && !(outcome instanceof Uint8Array)
    // Report before the save, so that a crash repeats the report instead of losing it.
    if (isDeadLetter) this.#reportDeadLetter(message, outcome)
    this.release(() => {
      this.#open--
      this.usedMs = this.shard.confirmedMs
      if (message instanceof Request && message.id !== null) {
        this.#ownExtras.ids.delete(message.id.id)
        // These duplicates arrived after the earlier callers had given up.
        if (outcome === null)
          for (const duplicate of message.duplicates?.splice(0) ?? []) this.request(duplicate, false, message.id.id)
      }
      message.respond(isDeadLetter ? NO_ANSWER : outcome, this.shard.region.types)
    })
  }

  #reportDeadLetter(delivery: Delivery, { reason, cause }: Failure): void {
    const { region } = this.shard
    const { name: message, failures } = delivery
    const why: DeadLetterReason = reason === 'unhandled' ? reason : 'rejected'
    const after = failures > 1 ? ` after ${failures} attempts` : ''
    const line = `"${message}" from ${delivery.from ?? 'the stash'} to ${this.path} is a dead letter${after}: ${cause.message}`
    // A program may reject many messages deliberately, so those warnings are rate-limited. Every other dead letter is a loss.
    if (failures === 0) region.warn(line, `rejected ${message}`)
    else region.types.system.log.warn(line)
    region.types.carrier.deadLetter({
      reason: why,
      target: this.path,
      message,
      payload: delivery.payload(region.types),
    })
  }

  // Records

  /** Drops unneeded records, and polls the senders about the rest. @returns whether the sender can continue now */
  #makeRoom(requests: Deduplication, sender: string): boolean {
    requests.prune(this.shard.region.clock.wall(), this.shard.settledOf)
    if (!requests.isFull(sender)) return true
    for (const session of requests.sessions) pollSender(this, session, true)
    return false
  }

  /** Saves the row without a turn: after a sweep, or in the format that the cluster's members now allow. */
  saveAgain(): void {
    if (this.row === null) this.#ownExtras.early.push(() => this.saveAgain())
    else this.writeFor(this.row.bytes, 0)
  }

  /** Saves the row again, which deletes old events and index rows. An entity without a state may no longer need its marks. */
  async #cleanUp(row: EntityRow): Promise<void> {
    this.writeFor(row.bytes, 0)
    if (!row.isEmpty) return
    this.#open++
    const isChanged = await releaseMarks(this)
    this.#open--
    if (isChanged && !this.shard.isOver) this.writeFor(row.bytes, 0)
  }

  // Memory

  /** Drops expired requests and records. Called about once a second. */
  tidy(nowMs: number, wallMs: number): void {
    const { row } = this
    if (row === null) return
    row.requests?.prune(wallMs, this.shard.settledOf)
    if (row.requests?.sessions.length === 0 && this.#open === 0) row.requests = null
    if (this.#gate?.isOpen === true) this.#gate = null
    this.#extras?.followers?.expire(nowMs)
    if (this.#extras?.presence?.expire(nowMs) === true) this.#presenceChanged()
    this.runner.tidy(this.#open > 0)
  }

  /** Evicts the entity, unless that would be observable. */
  evict(): boolean {
    const { row, shard } = this
    const isFollowed = this.#extras?.followers?.isEmpty === false || (this.#extras?.presence?.size ?? 0) > 0
    const isQuiet = this.#open === 0 && this.isSaved && !isFollowed
    if (row === null || !isQuiet || row.isBusy || !this.runner.mayStop()) return false
    shard.activations.delete(this.key)
    if (row.requests?.hasUnsaved === true) shard.evicted.set(this.key, row.requests)
    if (row.side !== null) shard.sideRows.set(this.key, row.side)
    shard.evictionCache.keep(this.key, this.runner.life?.state?.unsavedFields(this) ?? null)
    this.runner.stop()
    return true
  }

  /** The claim has ended. */
  end(moved: Error): void {
    this.#extras?.followers?.end(moved)
    for (const started of this.#extras?.starts.splice(0) ?? []) started(null)
    const jobs = this.runner.life?.knownBackground?.jobs
    const survivors = new Map<string, Survivor>(jobs?.slots.map((slot) => [slot, [slot, 0, 0]]))
    for (const survivor of this.knownGuard?.end() ?? []) survivors.set(survivor[0], survivor)
    if (survivors.size > 0)
      void this.shard.region.jobs.acquit(this.shard, this.key, [...survivors.values()], jobs?.sinceMs ?? this.usedMs)
    this.runner.stop()
  }

  /** For consoles. */
  seenAt(nowMs: number): KeyedActor {
    const { key, shard, usedMs } = this
    const path = this.runner.actor === null ? null : this.path
    return { key, path, shard: shard.number, idleMs: Math.round(nowMs - usedMs), waiting: this.#open }
  }
}

function reused(id: string, name: string): Failure {
  return failureOf(
    new InvalidOptionError('ask', 'id', `unique, but this id was already used for a "${name}" request`, plainId(id)),
  )
}
