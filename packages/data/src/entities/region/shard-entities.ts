import type { AnyRef } from '@troupe/core'
import type { ActorRef } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import type { Activation } from '../activation/activation.ts'
import type { SurvivalReport } from '../format/region-protocol.ts'
import { Addresses } from '../runner/addresses.ts'
import { Deadlocks } from '../runner/deadlocks.ts'
import { Runner, type RunnerHost } from '../runner/runner.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import { IndexFill } from './index-fill.ts'
import { Parking } from './parking.ts'
import type { UseOrder } from './use-order.ts'

const SIDE_ROWS_PER_TIDY = 100

/** The region's functions to spawn and stop actors, and its order of eviction. All its shards share them. */
export interface EntityActors extends Pick<RunnerHost, 'spawn' | 'stop'> {
  readonly order: UseOrder
}

/** The entities of one claimed shard that are in memory. */
export class ShardEntities implements RunnerHost {
  readonly shard: ClaimedShard
  readonly addresses: Addresses
  readonly deadlocks: Deadlocks = new Deadlocks()
  /** Null for a type without indexes. */
  readonly indexes: IndexFill | null
  readonly parking: Parking
  readonly spawn: (runner: Runner) => ActorRef<never>
  readonly stop: (actor: AnyRef) => void
  readonly #runners = new Map<string, Runner>()
  /** The entities that are in use, or were a moment ago. The others cost no work until their eviction. */
  readonly #untidy = new Set<Runner>()
  readonly #order: UseOrder

  constructor(shard: ClaimedShard, { spawn, stop, order }: EntityActors) {
    this.#order = order
    this.shard = shard
    this.spawn = spawn
    this.stop = stop
    this.parking = new Parking(shard, this.#runners)
    const { index = {} } = shard.type.definition
    this.indexes = Object.keys(index).length === 0 ? null : new IndexFill(shard, this, index)
    this.addresses = new Addresses(shard.type, this.#runners, (key, started) => {
      const runner = this.runnerOf(key)
      const { loading } = runner.activation
      if (loading === null) started(runner.start())
      else loading.atEnd(() => started(runner.start()))
    })
  }

  /** By key. */
  get runners(): ReadonlyMap<string, Runner> {
    return this.#runners
  }

  /** The entity with a key, which starts to load if it is not in memory. */
  activationOf(key: string): Activation {
    return this.runnerOf(key).activation
  }

  runnerOf(key: string): Runner {
    let runner = this.#runners.get(key)
    if (runner === undefined) {
      runner = new Runner(this, key)
      this.#runners.set(key, runner)
      this.#untidy.add(runner)
      if (!this.shard.isOver) this.#order.add(runner)
      this.parking.restore(runner.activation)
    }
    return runner
  }

  used(runner: Runner): void {
    this.#order.used(runner)
  }

  tidyLater(runner: Runner): void {
    this.#untidy.add(runner)
  }

  /** Whether the shard has entities in memory, work that waits, or something to clean up. */
  get hasWork(): boolean {
    return this.#runners.size > 0 || !this.shard.waiting.isEmpty || this.shard.evicted.needsTidying
  }

  /** Drops expired requests, records and streams, and the side rows of earlier versions. Checks the claim for waiting requests. */
  tidy(nowMs: number, wallMs: number): void {
    const { type, evicted, streams } = this.shard
    for (const runner of this.#untidy) {
      runner.activation.tidy(nowMs, wallMs)
      runner.life?.tidy()
      if (!runner.needsTidying) this.#untidy.delete(runner)
    }
    let left = SIDE_ROWS_PER_TIDY
    for (const key of evicted.sideRows.keys()) {
      if (left-- === 0) break
      const activation = this.activationOf(key)
      activation.whenLoaded(() => activation.gate.saveAgain())
    }
    this.shard.confirmIfWaiting(nowMs)
    evicted.prune(wallMs, streams.settledOf)
    streams.prune((client) => type.router.regionOf(client) === undefined)
  }

  /** Evicts an entity, unless that would be observable. */
  evict(runner: Runner): boolean {
    const { activation } = runner
    const mayLeave = activation.isIdle ? runner.mayStop() : this.parking.park(runner)
    if (!mayLeave) return false
    assert(this.#runners.get(activation.key) === runner, 'a key has one active entity in its shard')
    this.#runners.delete(activation.key)
    this.#untidy.delete(runner)
    this.#order.delete(runner)
    activation.evict(runner.life?.state?.unsavedFields(activation) ?? null)
    this.addresses.evicted(activation.key)
    runner.stop()
    return true
  }

  /** Stops all entities, because the claim has ended. @param send takes a report to their next owner */
  move(moved: Error, send: (report: SurvivalReport) => Promise<void>): void {
    for (const runner of this.#runners.values()) {
      const { activation } = runner
      this.#order.delete(runner)
      activation.move(moved, (survivors) => {
        const wasBlocked = activation.type.eventLoop.wasBlockedSince(activation.jobs?.sinceMs ?? activation.usedMs)
        return send({ key: activation.key, survivors, wasBlocked })
      })
      runner.stop()
    }
    this.#runners.clear()
    this.#untidy.clear()
    this.addresses.endAll()
  }
}
