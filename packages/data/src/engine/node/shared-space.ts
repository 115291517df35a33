import type { ShardState } from '../engine.ts'
import { type ChangedShards, EngineSpace, type SpaceListener } from './engine-space.ts'
import type { Sweepable } from './sweeper.ts'

export interface SharedListener extends SpaceListener {
  /** Reports the shards after each heartbeat. */
  polled(shards: readonly ShardState[]): void
  /** Deletes some expired rows and old changes. One node calls it, and again while it returns true. */
  sweep(): Promise<boolean>
}

/** A keyspace in an engine. Every node reads and writes all of its shards, so they have no owners. */
export class SharedSpace extends EngineSpace {
  readonly kind = 'keyspace'
  protected listener: SharedListener | null = null

  /** Call it before the space is open. */
  start(listener: SharedListener): void {
    this.listener = listener
  }

  async apply(changed: ChangedShards): Promise<boolean> {
    this.record(changed)
    this.listener?.polled(this.shards)
    return false
  }

  /** The first candidate sweeps. */
  get sweepable(): Sweepable | null {
    const { id, digest, listener } = this
    if (listener === null || this.candidates[0] !== this.lease.system.uid) return null
    return { id, digest, hasHistory: true, sweep: () => listener.sweep() }
  }
}
