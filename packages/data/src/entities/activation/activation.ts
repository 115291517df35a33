import { assert } from '../../rows/errors.ts'
import { pathOf, type Survivor } from '../format/region-protocol.ts'
import type { EntityRow } from '../row/entity-row.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import { OutputGate } from '../shard/output-gate.ts'
import { Alarms } from './alarms.ts'
import type { Audience } from './audience.ts'
import type { CrashGuard } from './crash-guard.ts'
import type { Inbound } from './inbound.ts'
import type { Jobs } from './jobs.ts'
import { Loading } from './loading.ts'
import { Mailbox } from './mailbox.ts'

/** Runs the user's code for the messages of an activation. The `Runner` of the floor above implements it. */
export interface MessageRunner {
  /** False until the setup has run. */
  isQuery(name: string): boolean
  /** Adds a message to the mailbox. @param isUrgent whether it goes before all queued messages */
  enqueue(message: Inbound, isUrgent?: boolean): void
  /** Called when waiting messages may be able to run. */
  resume(): void
  /** Called when the entity is used. It is then the last one to be evicted. */
  used(): void
  /** Makes the region tidy the entity each second, until it no longer `needsTidying`. */
  tidyLater(): void
}

/** `moved`: the claim has ended. */
type Phase = Loading | 'active' | 'evicted' | 'moved'

/**
 * An entity on the node that runs it, from its load until its eviction or move. It owns the entity's row and its other parts, which
 * outlive restarts of the actor. Each part is created when it is first needed, so an idle entity has few.
 *
 * Invariants:
 * - No message has a turn before the row is loaded.
 * - An entity is evicted only without an unsaved write and an open message that `Parking` lacks, and commits nothing afterwards.
 */
export class Activation {
  readonly shard: ClaimedShard
  readonly key: string
  readonly runner: MessageRunner
  /** Null if nothing of this entity was interrupted. `guardOf` creates it. */
  guard: CrashGuard | null = null
  /** Null if nothing has followed this entity. `audienceOf` creates it. */
  audience: Audience | null = null
  /** Counts its turns with effects, and the messages that it has sent outside of a commit. */
  changes = 0
  #usedMs: number
  #phase: Phase
  #row: EntityRow | null = null
  /** `tidy` drops these when they are empty. */
  #mailbox: Mailbox | null = null
  #gate: OutputGate | null = null
  #alarms: Alarms | null = null

  constructor(shard: ClaimedShard, key: string, runner: MessageRunner) {
    this.shard = shard
    this.key = key
    this.runner = runner
    this.#usedMs = shard.type.clock.now()
    this.#phase = new Loading(this)
    shard.load(this.#phase)
  }

  get type(): HostedType {
    return this.shard.type
  }

  get path(): string {
    return pathOf(this.type.name, this.key)
  }

  /** The time of its last use, in ms of the system's clock. */
  get usedMs(): number {
    return this.#usedMs
  }

  markUsed(nowMs: number): void {
    this.#usedMs = nowMs
    this.runner.used()
  }

  // The parts

  get row(): EntityRow {
    assert(this.#row !== null, 'the row of an entity is used after it is loaded')
    return this.#row
  }

  get mailbox(): Mailbox {
    this.#mailbox ??= this.#tidiedLater(new Mailbox())
    return this.#mailbox
  }

  get gate(): OutputGate {
    this.#gate ??= this.#tidiedLater(new OutputGate(this.shard, this.row))
    return this.#gate
  }

  get alarms(): Alarms {
    this.#alarms ??= this.#tidiedLater(new Alarms(this))
    return this.#alarms
  }

  #tidiedLater<T>(part: T): T {
    this.runner.tidyLater()
    return part
  }

  /** The jobs of the current incarnation; null if it has started none. */
  get jobs(): Jobs | null {
    return this.#alarms?.jobs ?? null
  }

  /** Whether all turns so far are saved. */
  get isSaved(): boolean {
    return this.#gate?.isOpen !== false
  }

  /** Whether it has a part that can expire. */
  get needsTidying(): boolean {
    const hasParts = this.#mailbox !== null || this.#gate !== null
    return hasParts || this.#row?.requests !== null || this.audience?.isEmpty === false
  }

  /** Drops expired requests and records, and empty parts. Called about once a second while it `needsTidying`. */
  tidy(nowMs: number, wallMs: number): void {
    const row = this.#row
    if (row === null) return
    row.requests?.prune(wallMs, this.shard.streams.settledOf)
    if (row.requests?.sessions.length === 0 && this.#mailbox?.isInUse !== true) row.requests = null
    if (this.#gate?.isOpen === true) this.#gate = null
    if (this.#alarms?.isInUse === false) this.#alarms = null
    this.audience?.expire(nowMs)
    if (this.#mailbox?.isInUse === true) this.#mailbox.dropExpired()
    else this.#mailbox = null
  }

  // The phases

  get loading(): Loading | null {
    return typeof this.#phase === 'string' ? null : this.#phase
  }

  get isLoaded(): boolean {
    return this.#row !== null
  }

  /** Calls `task` now if the row is loaded, and otherwise after the earlier such tasks. */
  whenLoaded(task: () => void): void {
    if (this.isLoaded) task()
    else this.loading?.afterLoad(task)
  }

  activate(row: EntityRow): void {
    assert(this.loading !== null, 'an activation loads its row once')
    this.#row = row
    this.#phase = 'active'
  }

  /** Whether the entity has no message, write, job or follower that an eviction would interrupt. */
  get isIdle(): boolean {
    return this.isQuiet && this.#mailbox?.isInUse !== true && !this.row.isBusy
  }

  /** Whether the entity has no write or follower. */
  get isQuiet(): boolean {
    return this.#phase === 'active' && this.audience?.isEmpty !== false && this.isSaved
  }

  get isEvicted(): boolean {
    return this.#phase === 'evicted'
  }

  /** @param defaults the fields of the state that are not saved */
  evict(defaults: Uint8Array | null): void {
    assert(
      this.isIdle || (this.isQuiet && this.shard.waiting.has(this.key)),
      'only an idle or parked entity is evicted',
    )
    this.#phase = 'evicted'
    this.shard.evicted.keep(this.row, defaults)
  }

  /**
   * Called when the claim has ended.
   * @param report reports the work that the storage may have as running, although this process has survived it
   */
  move(moved: Error, report: (survivors: readonly Survivor[]) => Promise<void>): void {
    const { loading } = this
    this.#phase = 'moved'
    this.audience?.followers?.end(moved)
    loading?.end()
    const survivors = new Map<string, Survivor>()
    for (const slot of this.jobs?.slots ?? []) survivors.set(slot, { slot, alone: 0 })
    for (const survivor of this.guard?.survivors() ?? []) survivors.set(survivor.slot, survivor)
    const reported = survivors.size === 0 ? null : report([...survivors.values()])
    this.guard?.end(reported ?? Promise.resolve())
  }
}
