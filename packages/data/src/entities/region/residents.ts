import { asGrace } from '@troupe/core/internal/kernel'
import { internalsOf, type KeyedActor } from '@troupe/core/internal/operations'
import { BusyTime, type HotKey } from '../../shards/busy-time.ts'
import { type DeadLettersView, type SuspectView, sumWaiting, type WaitingView } from '../../shards/views.ts'
import { pause } from '../../time/sleep.ts'
import type { Activation } from '../activation/activation.ts'
import type { Runner } from '../runner/runner.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import type { ShardEntities } from './shard-entities.ts'
import type { UseOrder } from './use-order.ts'

export interface MemoryLimits {
  /** How long an idle entity stays in memory. */
  readonly idleMs: number
  /** The number of entities above which the least recently used ones are evicted. */
  readonly maxActive: number
}

/** The entities of one type on one node, for metrics. */
export interface EntityCounts {
  /** Entities in memory. */
  readonly active: number
  /** Alarms that have been due for more than 5 s. */
  readonly overdueAlarms: number
  /** The undelivered durable messages of these entities. */
  readonly undelivered: number
  /** Entities in memory whose latest start failed because of a newer state, `migrate` or the setup. */
  readonly failing: number
}

/** A node that stops waits this long for the last writes of its jobs. */
export const SAVE_MS = 2_000
const POLL_MS = 20
/** A stop gives up its wait after this real time, if a test does not advance its fake timers or its manual runtime. */
const MAX_STILL_MS = 1_000
/** How often expired requests and records are dropped. */
const TIDY_MS = 1_000
/** Entities that cannot be evicted this long after their last message are reported. */
const HELD_MS = 1_000
/** Above this share of the heap's limit, entities are evicted after `CROWDED_IDLE_MS`. */
const CROWDED_HEAP = 0.5
const CROWDED_IDLE_MS = 500
/** A decoded state may take ten times its stored size. Entities that store less than this share of the heap do not crowd it. */
const NEGLIGIBLE = 0.005
/** An active entity takes about as much memory as a state of this size. */
const ENTITY_BYTES = 200
const OVERDUE_MS = 5_000
const SHOWN_SUSPECTS = 10
const SHOWN_WAITING = 100

/** The entities of one type that are in the memory of this node, across its shards. */
export class Residents {
  readonly #type: HostedType
  readonly #shards: ReadonlyMap<number, ShardEntities>
  readonly #order: UseOrder
  readonly #limits: MemoryLimits
  #tidiedMs = 0

  constructor(type: HostedType, shards: ReadonlyMap<number, ShardEntities>, order: UseOrder, limits: MemoryLimits) {
    this.#order = order
    this.#type = type
    this.#shards = shards
    this.#limits = limits
  }

  runnerOf(key: string): Runner | undefined {
    for (const { runners } of this.#shards.values()) if (runners.has(key)) return runners.get(key)
    return undefined
  }

  *#runners(): Generator<Runner> {
    for (const { runners } of this.#shards.values()) yield* runners.values()
  }

  // Eviction

  /** How often `sweep` must be called while `hasWork` is true. */
  get sweepMs(): number {
    return Math.min(this.#limits.idleMs / 4, TIDY_MS)
  }

  get hasWork(): boolean {
    for (const { hasWork } of this.#shards.values()) if (hasWork) return true
    return false
  }

  /** Evicts idle entities, and the least recently used ones if there are too many. */
  sweep(): void {
    const { clock, eventLoop } = this.#type
    const nowMs = clock.now()
    eventLoop.tick()
    // The timer may be a little early.
    const isTidying = nowMs - this.#tidiedMs >= TIDY_MS - 10
    if (isTidying) this.#tidiedMs = nowMs
    if (isTidying) for (const entities of this.#shards.values()) entities.tidy(nowMs, clock.wall())
    for (const { shard } of this.#shards.values()) shard.busy.age(nowMs)
    const idleMs = this.#crowdHeap() ? Math.min(CROWDED_IDLE_MS, this.#limits.idleMs) : this.#limits.idleMs
    this.#evictOldest(nowMs - idleMs, nowMs)
  }

  /** Whether these entities take a part of a heap that is filling up. `maxActive` cannot tell, because states differ in size. */
  #crowdHeap(): boolean {
    const heap = internalsOf(this.#type.system).runtime.memory?.().heap ?? null
    if (heap === null || heap.usedBytes < CROWDED_HEAP * heap.limitBytes) return false
    let bytes = 0
    for (const { activation } of this.#order) {
      bytes += ENTITY_BYTES + (activation.isLoaded ? (activation.row.state?.length ?? 0) : 0)
      if (bytes >= NEGLIGIBLE * heap.limitBytes) return true
    }
    return false
  }

  /** Evicts the entities that were last used up to a time, and further ones while there are too many. */
  #evictOldest(idleSinceMs: number, nowMs: number): void {
    const held: Activation[] = []
    for (const runner of this.#order) {
      const { activation } = runner
      if (activation.usedMs > idleSinceMs && this.#order.size <= this.#limits.maxActive) return
      const isEvicted = this.#shards.get(activation.shard.number)?.evict(runner) === true
      // An entity that is only busy with messages can be evicted soon.
      if (!isEvicted && activation.usedMs <= nowMs - HELD_MS) held.push(activation)
    }
    if (held.length <= this.#limits.maxActive) return
    const why = 'they cannot be evicted while they use tasks, jobs, followers, timers, children, watches or ctx.become'
    const way = 'release these resources, use ctx.alarm and ctx.state instead, or raise maxActive'
    this.#type.warn(
      `${held.length} idle entities such as ${held[0]!.path} keep this node above maxActive: ${why}; ${way}`,
      'maxActive',
    )
  }

  // Stopping

  /** Lets the running jobs and requests finish, and leaves longer jobs to the next owner, which then does not count a crash. */
  async stopJobs(): Promise<void> {
    const timeoutMs = this.#type.stopTimeoutMs
    this.#type.startsJobs = false
    for (const { shard } of this.#shards.values()) shard.drain.handlers.recordReplies()
    const working = [...this.#runners()].map(({ activation }) => activation).filter(({ jobs }) => jobs !== null)
    const haveEnded = (): boolean =>
      working.every(({ jobs }) => jobs?.isWorking !== true) &&
      Array.from(this.#shards.values(), ({ shard }) => shard.drain.handlers.poll(true)).every(Boolean)
    await asGrace(internalsOf(this.#type.system).runtime.clock, () => this.#until(timeoutMs, haveEnded))
    for (const { jobs } of working) jobs?.interrupt(timeoutMs)
    // A job that was due meanwhile has saved that it is not running.
    const saving = [...this.#runners()].filter(({ activation }) => activation.jobs !== null)
    await this.#until(SAVE_MS, () => saving.every(({ activation }) => activation.jobs === null || activation.isSaved))
  }

  async #until(timeoutMs: number, isDone: () => boolean): Promise<void> {
    const { system } = this.#type
    if (isDone()) return
    const untilMs = system.clock.now() + timeoutMs
    const poll = async (): Promise<void> => {
      for (let stillMs = 0; !isDone() && system.clock.now() < untilMs && stillMs < MAX_STILL_MS;)
        stillMs = (await pause(system, POLL_MS)) ? 0 : stillMs + POLL_MS
    }
    await new Promise<void>((resolve, reject) => {
      const standstill = internalsOf(system).runtime.scheduler.afterStandstill?.(MAX_STILL_MS, resolve)
      void poll()
        .then(resolve, reject)
        .finally(() => standstill?.cancel())
    })
  }

  // Reports

  counts(): EntityCounts {
    const counts = { active: this.#order.size, overdueAlarms: 0, undelivered: 0, failing: 0 }
    const overdueMs = this.#type.clock.wall() - OVERDUE_MS
    for (const { shard } of this.#shards.values()) counts.undelivered += shard.outbox.size
    for (const { parking } of this.#shards.values()) counts.overdueAlarms += parking.alarms
    // Any other entity with a due alarm is in memory.
    for (const { activation, isFailing } of this.#runners()) {
      if (isFailing) counts.failing++
      if (!activation.isLoaded) continue
      for (const { atMs, isRunning } of activation.row.alarms)
        if (atMs < overdueMs && !isRunning) counts.overdueAlarms++
    }
    return counts
  }

  deadLetters(): readonly DeadLettersView[] {
    return [...this.#shards.values()].flatMap(({ shard }) => shard.deadLetters.view ?? [])
  }

  /** The work for which no node has a handler, or whose handler keeps failing. */
  waiting(): readonly WaitingView[] {
    const all = [...this.#shards.values()].flatMap(({ parking, shard }) => [
      ...parking.views(),
      ...shard.outbox.waiting(),
    ])
    return sumWaiting(all).slice(0, SHOWN_WAITING)
  }

  hotKeys(): readonly HotKey[] {
    return [...this.#shards.values()].flatMap(({ shard }) => shard.busy.hotKeys)
  }

  isStarved(): boolean {
    return BusyTime.isStarved([...this.#shards.values()].map(({ shard }) => shard.busy))
  }

  /** The jobs, alarms and messages that were running in the most crashes. */
  suspects(): readonly SuspectView[] {
    const all: SuspectView[] = []
    for (const { activation } of this.#runners()) all.push(...(activation.guard?.suspects() ?? []))
    return all.sort((a, b) => b.crashes - a.crashes).slice(0, SHOWN_SUSPECTS)
  }

  /** The entities with a key prefix, for consoles. It keeps few at a time, because there may be 100,000. */
  find(prefix: string, limit: number): readonly KeyedActor[] {
    const found: Runner[] = []
    for (const runner of this.#runners()) {
      const { key, usedMs } = runner.activation
      if (!key.startsWith(prefix) || key === prefix) continue
      if (found.length >= limit && usedMs <= found.at(-1)!.activation.usedMs) continue
      const at = found.findIndex(({ activation }) => activation.usedMs < usedMs)
      found.splice(at < 0 ? found.length : at, 0, runner)
      if (found.length > limit) found.pop()
    }
    const exact = this.runnerOf(prefix)
    if (exact !== undefined) found.unshift(exact)
    const nowMs = this.#type.clock.now()
    return found.slice(0, limit).map(({ activation, actor }) => ({
      key: activation.key,
      path: actor === null ? null : activation.path,
      shard: activation.shard.number,
      idleMs: Math.round(nowMs - activation.usedMs),
      waiting: activation.mailbox.open,
    }))
  }
}
